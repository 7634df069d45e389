//! Gives each record an ID that its retries get, too, so that it is stored once like a span.
//!
//! The ID is a hash of `log.record.uid`, or else of the record with its resource and scope. That
//! content is hashed after redaction, because a short secret can be guessed from its hash. The
//! hash must not change between releases: a retry can reach another distributor.

use std::collections::HashMap;

use clew_model::otlp::view::messages;
use clew_model::wire::ProtobufReader;
use twox_hash::XxHash64;

use crate::envelope::{CHILDREN, HEADER, RESOURCES};
use crate::record::LogRecordView;

/// Fields of a `Span`.
const TRACE_ID: u32 = 1;
const SPAN_ID: u32 = 2;
const PARENT_ID: u32 = 4;
const EVENT: u32 = 11;

/// What identifies each record of a request and cannot be read from its redacted carrier.
#[derive(Debug, Default)]
pub struct RecordKeys(Vec<RecordKey>);

#[derive(Debug, Clone, Copy)]
enum RecordKey {
    /// The hash of the sender's own ID.
    Uid(u64),
    /// The time as it was sent. Without one, the carriers of two attempts have different times.
    Time(u64),
}

impl RecordKeys {
    pub(crate) fn push(&mut self, record: &LogRecordView<'_>) {
        self.0.push(match record.uid {
            b"" => RecordKey::Time(record.time),
            uid => RecordKey::Uid(XxHash64::oneshot(0, uid)),
        });
    }

    /// Sets the span IDs in the carriers that these keys came with.
    pub fn assign_ids(self, carriers: &mut [u8]) {
        let mut ids = Vec::with_capacity(self.0.len());
        let mut keys = self.0.into_iter();
        for resource in messages(carriers, RESOURCES).flatten() {
            let seed = hash_field(0, resource, HEADER);
            for scope in messages(resource, CHILDREN).flatten() {
                let seed = hash_field(seed, scope, HEADER);
                // A loop can log the same line twice in one tick of the clock. Unlike a retry, the
                // second one is in the same list, even after a collector has combined requests.
                let mut occurrences: HashMap<u64, u64> = HashMap::new();
                for (carrier, key) in messages(scope, CHILDREN).flatten().zip(&mut keys) {
                    let id = match key {
                        RecordKey::Uid(hash) => hash,
                        RecordKey::Time(time) => {
                            let hash = hash_content(seed ^ time, carrier);
                            let occurrence = occurrences.entry(hash).or_default();
                            *occurrence += 1;
                            hash.wrapping_add(*occurrence)
                        }
                    };
                    let blank = messages(carrier, SPAN_ID).flatten().next();
                    ids.extend(
                        blank.map(|blank| (blank.as_ptr().addr() - carriers.as_ptr().addr(), id)),
                    );
                }
            }
        }
        for (offset, id) in ids {
            carriers[offset..offset + 8].copy_from_slice(&id.max(1).to_be_bytes());
        }
    }
}

/// Hashes everything but the times.
fn hash_content(seed: u64, carrier: &[u8]) -> u64 {
    let ids = hash_field(hash_field(seed, carrier, TRACE_ID), carrier, PARENT_ID);
    let fields = messages(carrier, EVENT).flatten().flat_map(ProtobufReader::new).flatten();
    fields.filter_map(|field| field.bytes().ok()).fold(ids, XxHash64::oneshot)
}

fn hash_field(seed: u64, message: &[u8], number: u32) -> u64 {
    messages(message, number).flatten().fold(seed, XxHash64::oneshot)
}
