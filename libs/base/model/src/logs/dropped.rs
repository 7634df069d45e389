//! Which records a trace drops, and what stays of them.

use std::cmp::Reverse;

use super::{DROPPED_COUNT_MAX, EVENTS, SEVERITY_NUMBER, Severity, is_error, is_sampled};
use crate::Trace;
use crate::otlp::view::{AnyValueView, SpanView, status};
use crate::wire::{ProtobufReader, put_bytes_field, put_fixed64_field};

/// The name of the event that a trace has in the place of one of its dropped records, so that indexes
/// find such traces. Readers do not get it.
pub const DROPPED_MARK: &str = "clew.dropped_logs";

/// What stays of a carrier whose record is dropped: its IDs and its time. Unlike a counter, that
/// counts a retry once.
pub fn empty_carrier(carrier: &[u8]) -> &[u8] {
    let (mut reader, mut length) = (ProtobufReader::new(carrier), 0);
    while matches!(reader.next_field(), Ok(Some(field)) if field.number != EVENTS) {
        length = carrier.len() - reader.rest().len();
    }
    &carrier[..length]
}

/// A carrier with the [`DROPPED_MARK`] instead of its record. That is shorter than any record, so a
/// merge prefers a copy that still has the record.
pub fn marked_carrier(carrier: &[u8]) -> Vec<u8> {
    const TIME: u32 = 1;
    const NAME: u32 = 2;
    let (mut event, mut marked) = (Vec::new(), empty_carrier(carrier).to_vec());
    put_fixed64_field(
        &mut event,
        TIME,
        SpanView::parse(carrier).map_or(0, |it| it.start_unix_nanos),
    );
    put_bytes_field(&mut event, NAME, DROPPED_MARK.as_bytes());
    put_bytes_field(&mut marked, EVENTS, &event);
    marked
}

/// Whether a carrier has no record any more.
pub(super) fn is_dropped(carrier: &SpanView<'_>) -> bool {
    // A record with the name of the mark has attributes.
    let event = carrier.events().next().and_then(Result::ok);
    event.is_none_or(|event| event.name == DROPPED_MARK && event.attributes().next().is_none())
}

/// The level of a record, which decides what the cap keeps. A record without one counts as `INFO`.
pub fn priority(carrier: &SpanView<'_>) -> Severity {
    let number = carrier.events().next().and_then(Result::ok).and_then(|event| {
        event.attributes().map_while(Result::ok).find_map(|pair| match pair.value {
            AnyValueView::Int(number) if pair.key == SEVERITY_NUMBER => u64::try_from(number).ok(),
            _ => None,
        })
    });
    let level = number.and_then(Severity::from_number).map_or(Severity::INFO, Severity::of_level);
    if carrier.status_code == status::ERROR { level.max(Severity::ERROR) } else { level }
}

/// Drops the records of merged carriers that exceed a limit. The highest levels stay and, within a
/// level, the first and the last: how a job began and how it ended.
pub fn cap_records(carriers: &mut Trace, mut records_max: usize, mut bytes_max: usize) {
    let mut records = Vec::new();
    for (at, carrier) in carriers.spans.iter().enumerate() {
        let view = SpanView::parse(&carrier.bytes).ok().filter(|view| !is_dropped(view));
        records.extend(view.map(|view| (Reverse(priority(&view)), at)));
    }
    records.sort_unstable();
    let mut is_kept = vec![false; carriers.spans.len()];
    for level in records.chunk_by(|a, b| a.0 == b.0) {
        let from_both_ends = level.iter().zip(level.iter().rev()).flat_map(<[_; 2]>::from);
        for &(_, at) in from_both_ends.take(level.len()) {
            let size = carriers.spans[at].bytes.len();
            if records_max > 0 && size <= bytes_max {
                (records_max, bytes_max, is_kept[at]) = (records_max - 1, bytes_max - size, true);
            }
        }
    }
    let (mut is_kept, mut dropped) = (is_kept.into_iter(), 0u32);
    carriers.spans.retain_mut(|carrier| {
        if is_kept.next() == Some(true) {
            return true;
        }
        let length = empty_carrier(&carrier.bytes).len();
        carrier.bytes.truncate(length);
        dropped = dropped.saturating_add(1);
        dropped <= DROPPED_COUNT_MAX
    });
}

/// Gives the first of the carriers without a record the [`DROPPED_MARK`].
pub fn mark_dropped(carriers: &mut Trace) {
    let mut all = carriers.spans.iter_mut();
    if let Some(first) = all.find(|it| empty_carrier(&it.bytes).len() == it.bytes.len()) {
        first.bytes = marked_carrier(&first.bytes).into();
    }
}

/// Drops the records of a trace without spans, unless they are errors or their sender has sampled the
/// trace. Their carriers stay, one of them [marked](mark_dropped), in case a span comes after all. Returns
/// how many were dropped.
pub fn drop_orphans(carriers: &mut Trace) -> usize {
    let mut dropped = 0;
    for carrier in carriers.spans.iter_mut().filter(|it| !is_error(it) && !is_sampled(it)) {
        if SpanView::parse(&carrier.bytes).is_ok_and(|view| !is_dropped(&view)) {
            let length = empty_carrier(&carrier.bytes).len();
            carrier.bytes.truncate(length);
            dropped += 1;
        }
    }
    if dropped > 0 {
        mark_dropped(carriers);
    }
    dropped
}
