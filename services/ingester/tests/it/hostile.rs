//! Corrupt log entries are counted and skipped, and never cause a panic.

#[path = "../../../../fuzz/src/ingester.rs"]
mod entry;

use bytes::Bytes;
use clew_ingester::read_entry;
use clew_model::otlp::writer::{SpanWriter, encode_request};
use clew_proto::shard::v1::{Batch, LogEntry};
use proptest::prelude::*;
use prost::Message;

/// An entry with `count` batches of compressed traces, each of which claims `raw_bytes`.
fn encode_entry(traces: &[u8], raw_bytes: u64, count: usize) -> Vec<u8> {
    let traces = Bytes::from(zstd::bulk::compress(traces, 1).unwrap());
    let batch = Batch { tenant: "a".to_owned(), raw_bytes, traces, ..Batch::default() };
    LogEntry { batches: vec![batch; count], ..LogEntry::default() }.encode_to_vec()
}

fn good_entry() -> Vec<u8> {
    let traces = encode_request(&[], [SpanWriter::new([7; 16], [8; 8]).finish()]);
    encode_entry(&traces, traces.len() as u64, 2)
}

#[test]
fn a_good_entry_is_read() {
    assert_eq!(read_entry(&Bytes::from(good_entry())), (2, 0));
}

#[test]
fn a_batch_that_claims_to_be_huge_is_refused_before_it_is_decompressed() {
    let bomb = vec![0; 64 << 20];
    for raw_bytes in [u64::MAX, 1 << 40, 64] {
        let entry = encode_entry(&bomb, raw_bytes, 1);
        assert_eq!(read_entry(&Bytes::from(entry)), (0, 1));
    }
}

#[test]
fn an_entry_cut_at_any_byte_is_no_panic() {
    let entry = good_entry();
    for end in 0..entry.len() {
        entry::log_entry(&entry[..end]);
    }
}

proptest! {
    #[test]
    fn any_bytes_are_passed_over(data: Vec<u8>) {
        entry::log_entry(&data);
    }

    #[test]
    fn a_changed_byte_is_passed_over(at: prop::sample::Index, to: u8) {
        let mut entry = good_entry();
        let at = at.index(entry.len());
        entry[at] = to;
        entry::log_entry(&entry);
    }
}
