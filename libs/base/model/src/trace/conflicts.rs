//! Span ID conflicts: different spans with the same identity, of which a merge keeps only one.
//!
//! The kept span gets an attribute, which blocks, exports and all APIs carry like any other. It is
//! a flag, because a count would grow with every retry of a span that was already dropped.

use std::collections::BTreeMap;

use super::{SpanRecord, Trace};
use crate::otlp::{AnyValueView, SpanView};
use crate::{TimeInterval, TraceId};

/// The attribute of a span that has displaced a different one.
pub const SPAN_ID_CONFLICT: &str = "clew.span_id_conflict";

/// That attribute with the value `true`, as a field of a `Span`. It is always appended.
const MARK: &[u8] = b"\x4a\x1b\x0a\x15clew.span_id_conflict\x12\x02\x10\x01";

/// Whether spans with the same identity and these times are different spans.
///
/// Only the start tells, because a collector or the end of a span may change everything else. Some
/// protocols cut it to microseconds. Unfinished spans and log records have no duration, and may be
/// sent again with another time.
pub fn is_conflict(one: TimeInterval, other: TimeInterval) -> bool {
    one.nanos() > 0 && other.nanos() > 0 && one.start / 1_000 != other.start / 1_000
}

/// Whether a span has displaced a different one.
pub fn has_conflict(span: &SpanView<'_>) -> bool {
    span.attributes()
        .map_while(Result::ok)
        .any(|pair| pair.key == SPAN_ID_CONFLICT && pair.value == AnyValueView::Bool(true))
}

/// [`Trace::merge_marking_conflicts`] for the fragments of many traces, in ascending order of IDs.
pub fn merge_traces_marking_conflicts(fragments: impl IntoIterator<Item = Trace>) -> Vec<Trace> {
    let mut by_id: BTreeMap<TraceId, Vec<Trace>> = BTreeMap::new();
    for fragment in fragments {
        by_id.entry(fragment.id).or_default().push(fragment);
    }
    by_id.into_values().filter_map(Trace::merge_marking_conflicts).collect()
}

/// An encoded span as it was sent, and whether a merge has marked it.
pub(super) fn split_mark(span: &[u8]) -> (&[u8], bool) {
    span.strip_suffix(MARK).map_or((span, false), |sent| (sent, true))
}

pub(super) fn mark(span: &mut SpanRecord) {
    let is_marked = span.bytes.ends_with(MARK)
        || SpanView::parse(&span.bytes).is_ok_and(|view| has_conflict(&view));
    if !is_marked {
        span.bytes = [&span.bytes[..], MARK].concat().into();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::otlp::writer::SpanWriter;
    use crate::trace::{ResourceRecord, ScopeRecord};
    use crate::translated::zipkin;

    fn span(start: u64, end: u64) -> SpanRecord {
        let bytes = SpanWriter::new([1; 16], [2; 8]).kind(3).times(start, end).finish().into();
        SpanRecord { resource: Arc::default(), scope: Arc::default(), bytes }
    }

    fn enrich(span: SpanRecord) -> SpanRecord {
        let resource = ResourceRecord { bytes: vec![0x10_u8, 1].into(), ..Default::default() };
        SpanRecord { resource: Arc::new(resource), ..span }
    }

    fn merge(one: &SpanRecord, other: &SpanRecord) -> SpanRecord {
        let trace = Trace { id: TraceId([1; 16]), spans: vec![one.clone(), other.clone()] };
        Trace::merge_marking_conflicts([trace]).unwrap().spans.remove(0)
    }

    fn is_marked(span: &SpanRecord) -> bool {
        has_conflict(&SpanView::parse(&span.bytes).unwrap())
    }

    #[test]
    fn a_conflict_is_marked_once_and_does_not_change_which_version_stays() {
        let (failed, retried) = (span(1_000, 2_000), span(3_000, 4_000));
        let kept = merge(&failed, &retried);
        assert!(is_marked(&kept));
        assert_eq!(split_mark(&kept.bytes).0, &retried.bytes[..]);
        for again in [&failed, &retried, &kept] {
            assert_eq!(merge(&kept, again), kept);
            assert_eq!(merge(again, &kept), kept);
        }
        let enriched = merge(&kept, &enrich(retried));
        assert_eq!(enriched, enrich(kept));
    }

    #[test]
    fn versions_of_one_span_are_no_conflict() {
        let done = span(1_500, 9_000);
        let (open, running, rounded) = (span(1_500, 0), span(1_500, 4_000), span(1_000, 9_000));
        for version in [done.clone(), enrich(done.clone()), open, running, rounded, span(0, 0)] {
            assert!(!is_marked(&merge(&done, &version)));
        }
    }

    #[test]
    fn zipkin_parts_and_log_records_are_no_conflict() {
        let scope =
            Arc::new(ScopeRecord { schema_url: zipkin::SCHEMA_URL.into(), ..Default::default() });
        let part = |start| SpanRecord { scope: Arc::clone(&scope), ..span(start, 9_000) };
        assert!(!is_marked(&merge(&part(1_000), &part(3_000))));
        assert!(!is_marked(&merge(&span(1_000, 1_000), &span(3_000, 3_000))));
    }
}
