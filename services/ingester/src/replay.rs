//! Keeps a replay from repeating the spans that a flush took beyond its watermark.
//!
//! The flush lists their traces in the log once its object is registered, so a list is always true.
//! If the leader fails just before that, the spans are replayed, and treated like a sender's retry.

mod lists;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use clew_block::SpanBatch;
use clew_engine::{decode_ids, encode_ids};
use clew_model::{TraceId, inject_bug};
use clew_proto::shard::v1::{FlushedTraces, LogEntry};
use prost::Message as _;

use crate::head::HeadSegment;

/// The most traces in one list, which then fits into the smallest `entry_bytes_max`.
const LIST_TRACES_MAX: usize = 4_000;

/// The spans above the watermark that are already in objects.
#[derive(Debug, Default)]
pub(crate) struct ReplayFilter {
    /// By tenant, and by the log index up to which they are flushed.
    traces: BTreeMap<String, BTreeMap<u64, BTreeSet<TraceId>>>,
}

impl ReplayFilter {
    /// Ignores damage, which the head reports when it reads the same entry.
    pub(crate) fn add_entry(&mut self, data: Bytes) {
        for list in LogEntry::decode(data).unwrap_or_default().flushed {
            let traces =
                self.traces.entry(list.tenant).or_default().entry(list.through).or_default();
            traces.extend(decode_ids(&list.trace_ids).unwrap_or_default());
        }
    }

    /// Removes what is flushed from a batch of the entry at `index`.
    pub(crate) fn remove_flushed(&self, tenant: &str, index: u64, batch: &mut SpanBatch<'_>) {
        inject_bug!("bug::replay_skips_traces", let index = 0);
        for (_, traces) in
            self.traces.get(tenant).into_iter().flat_map(|lists| lists.range(index..))
        {
            batch.extract_traces(|id| traces.contains(&id));
        }
    }
}

/// The log entries that list the traces of which a segment has spans beyond its last entry.
pub(crate) fn flushed_trace_entries(segment: &HeadSegment, bytes_max: usize) -> Vec<Bytes> {
    let mut entries: Vec<Vec<u8>> = Vec::new();
    for (tenant, table) in segment.tables() {
        for ids in table.traces_after(segment.through()).chunks(LIST_TRACES_MAX) {
            let list = FlushedTraces {
                tenant: tenant.to_string(),
                through: segment.drained_through(),
                trace_ids: encode_ids(ids).into(),
            };
            let encoded = LogEntry { flushed: vec![list], ..LogEntry::default() }.encode_to_vec();
            match entries.last_mut() {
                // Concatenating protobuf messages joins their repeated fields.
                Some(entry) if entry.len() + encoded.len() <= bytes_max => entry.extend(encoded),
                _ => entries.push(encoded),
            }
        }
    }
    entries.into_iter().map(Bytes::from).collect()
}
