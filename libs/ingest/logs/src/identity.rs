//! Gives each record an ID that its retries get, too, so that it is stored once like a span.
//!
//! The ID is a hash of `log.record.uid`, or else of the record with its resource and scope. That
//! content is hashed after redaction, because a short secret can be guessed from its hash. The
//! hash must not change between releases: a retry can reach another distributor.

use clew_model::otlp::envelope::{CHILDREN, MESSAGE, RESOURCES};
use clew_model::otlp::view::{last_field, messages};
use twox_hash::XxHash64;

use crate::record::LogRecordView;

/// Fields of a `Span`.
const SPAN_ID: u32 = 2;
const EVENT: u32 = 11;

/// The event of a carrier starts with its time, a tag and eight bytes.
const EVENT_TIME_BYTES: usize = 9;

/// What identifies each record of a request and cannot be read from its redacted carrier.
#[derive(Debug, Default)]
pub struct RecordKeys(Vec<RecordKey>);

#[derive(Debug, Clone, Copy)]
enum RecordKey {
    /// The hash of the sender's own ID.
    Uid(u64),
    /// The hash of its trace, its span and its time as it was sent. Without a time, the carriers of
    /// two attempts have different ones.
    Context(u64),
}

impl RecordKeys {
    pub(crate) fn push(&mut self, record: &LogRecordView<'_>) {
        self.0.push(match record.uid {
            b"" => RecordKey::Context(XxHash64::oneshot(
                XxHash64::oneshot(record.time, record.trace_id),
                record.span_id,
            )),
            uid => RecordKey::Uid(XxHash64::oneshot(0, uid)),
        });
    }

    /// Sets the span IDs in the carriers that these keys came with.
    pub fn assign_ids(self, carriers: &mut [u8]) {
        let mut ids = Vec::with_capacity(self.0.len());
        let (mut keys, mut hashes) = (self.0.into_iter(), Vec::new());
        for resource in messages(carriers, RESOURCES).flatten() {
            let seed = hash_envelope(0, resource);
            for scope in messages(resource, CHILDREN).flatten() {
                let seed = hash_envelope(seed, scope);
                for (carrier, key) in messages(scope, CHILDREN).flatten().zip(&mut keys) {
                    let Some(Ok(blank)) = messages(carrier, SPAN_ID).next() else { continue };
                    let offset = blank.as_ptr().addr() - carriers.as_ptr().addr();
                    match key {
                        RecordKey::Uid(hash) => ids.push((hash, offset)),
                        RecordKey::Context(hash) => {
                            hashes.push((hash_event(seed ^ hash, carrier), offset))
                        }
                    }
                }
                number_repetitions(&mut hashes);
                ids.append(&mut hashes);
            }
        }
        for (id, offset) in ids {
            carriers[offset..offset + 8].copy_from_slice(&id.max(1).to_be_bytes());
        }
    }
}

/// Makes equal hashes consecutive. A loop can log the same line twice in one tick of the clock. Unlike
/// a retry, the second one is in the same list, even after a collector has combined requests.
fn number_repetitions(hashes: &mut [(u64, usize)]) {
    hashes.sort_unstable();
    let mut unused = 0;
    for (hash, _) in hashes {
        *hash = unused.max(*hash);
        unused = hash.wrapping_add(1);
    }
}

/// Hashes everything but its time.
fn hash_event(seed: u64, carrier: &[u8]) -> u64 {
    XxHash64::oneshot(seed, last_field(carrier, EVENT).get(EVENT_TIME_BYTES..).unwrap_or_default())
}

fn hash_envelope(seed: u64, envelope: &[u8]) -> u64 {
    messages(envelope, MESSAGE).flatten().fold(seed, XxHash64::oneshot)
}
