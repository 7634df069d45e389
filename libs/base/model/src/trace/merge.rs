//! Merges fragments into one trace, by the rules in [`crate::trace`].

use super::conflicts::{is_conflict, mark, split_mark};
use super::span_parts::join_span_parts;
use super::{ResourceRecord, ScopeRecord, SpanRecord, Trace};
use crate::TraceId;
use crate::otlp::view::SpanView;
use crate::time::TimeInterval;

impl Trace {
    /// Joins fragments of one trace; `None` if there are none.
    ///
    /// The result holds one span per identity (span ID, kind), sorted by (start, span ID, kind); a
    /// span without times comes as if it started with the trace. Merging is associative,
    /// commutative and idempotent. A span that does not parse has no identity but its bytes: it is
    /// kept once, after the others of that start. The parts of a Zipkin span are joined, and spans
    /// of different Zipkin endpoints all stay.
    pub fn merge(fragments: impl IntoIterator<Item = Trace>) -> Option<Trace> {
        Trace::merge_with(fragments, false)
    }

    /// Like [`Trace::merge`], which only keeps existing marks, but also marks each span that displaces
    /// a different one with [`SPAN_ID_CONFLICT`](super::SPAN_ID_CONFLICT).
    pub fn merge_marking_conflicts(fragments: impl IntoIterator<Item = Trace>) -> Option<Trace> {
        Trace::merge_with(fragments, true)
    }

    /// [`Trace::merge`] or [`Trace::merge_marking_conflicts`].
    pub fn merge_with(
        fragments: impl IntoIterator<Item = Trace>,
        marks_conflicts: bool,
    ) -> Option<Trace> {
        let mut fragments = fragments.into_iter();
        let mut merged = fragments.next()?;
        for fragment in fragments {
            debug_assert_eq!(merged.id, fragment.id, "fragments of one trace");
            merged.id = merged.id.min(fragment.id);
            merged.spans.extend(fragment.spans);
        }
        let mut keyed: Vec<KeyedSpan> = merged.spans.into_iter().map(with_sort_key).collect();
        let parts = take_span_parts(&mut keyed);
        keyed.extend(join_span_parts(parts).into_iter().map(with_sort_key));
        keyed.sort_unstable_by(|(a, x), (b, y)| {
            let preferred =
                || (b.end, SpanVersion::from_span(y)).cmp(&(a.end, SpanVersion::from_span(x)));
            a.identity.cmp(&b.identity).then_with(preferred)
        });
        keyed.dedup_by(|(later, x), (kept, y)| {
            // Zipkin's spans that were not joined are different spans, whatever their IDs.
            let is_version = || {
                later.identity != SpanIdentity::Damaged
                    && !(x.scope.is_zipkin() && y.scope.is_zipkin())
            };
            let is_dropped = later.identity == kept.identity && (is_version() || x == y);
            if is_dropped && !x.scope.is_zipkin() && !y.scope.is_zipkin() {
                let (_, was_marked) = split_mark(&x.bytes);
                if was_marked || marks_conflicts && is_conflict(later.period, kept.period) {
                    mark(y);
                }
            }
            is_dropped
        });
        merged.spans = sort_by_start(keyed);
        Some(merged)
    }

    /// Like [`Trace::merge`], for spans that lack some of their fields. `None` if these fields could
    /// change the result or its root: different spans have the same ID, or several have no parent.
    pub fn merge_projected(id: TraceId, spans: Vec<SpanRecord>) -> Option<Trace> {
        let mut keyed: Vec<KeyedSpan> = spans.into_iter().map(with_sort_key).collect();
        let has_distinct_ids = |keyed: &[KeyedSpan]| {
            let mut ids = Vec::from_iter(keyed.iter().filter_map(|(key, _)| key.span_id()));
            ids.sort_unstable();
            ids.dedup();
            ids.len() == keyed.len()
        };
        if !has_distinct_ids(&keyed) {
            // Of two copies that look the same, it does not matter which one counts.
            keyed.sort_unstable_by_key(|(key, _)| key.span_id());
            keyed.dedup_by(|(_, one), (_, other)| one == other);
            has_distinct_ids(&keyed).then_some(())?;
        }
        let roots = keyed.iter().filter(|(key, _)| key.is_root).count();
        (roots <= 1).then(|| Trace { id, spans: sort_by_start(keyed) })
    }
}

fn sort_by_start(mut keyed: Vec<KeyedSpan>) -> Vec<SpanRecord> {
    let periods = keyed.iter().map(|(key, _)| key.period);
    let whole = periods.fold(TimeInterval::default(), TimeInterval::covering);
    // The sort is stable, for spans with the same identity.
    keyed.sort_by_key(|(key, _)| (key.period.within(whole).start, key.identity));
    keyed.into_iter().map(|(_, span)| span).collect()
}

type KeyedSpan = (SpanSortKey, SpanRecord);

fn with_sort_key(span: SpanRecord) -> KeyedSpan {
    (SpanSortKey::from_span(&span), span)
}

/// Removes the spans from Zipkin that have the same ID as another one.
fn take_span_parts(spans: &mut Vec<KeyedSpan>) -> Vec<SpanRecord> {
    let zipkin_id = |(key, span): &KeyedSpan| match key.identity {
        SpanIdentity::Span { id, .. } if span.scope.is_zipkin() => Some(id),
        _ => None,
    };
    let mut ids: Vec<[u8; 8]> = spans.iter().filter_map(zipkin_id).collect();
    ids.sort_unstable();
    let repeated: Vec<[u8; 8]> =
        ids.windows(2).filter(|pair| pair[0] == pair[1]).map(|pair| pair[0]).collect();
    let is_part = |span: &mut KeyedSpan| {
        zipkin_id(span).is_some_and(|id| repeated.binary_search(&id).is_ok())
    };
    spans.extract_if(.., is_part).map(|(_, span)| span).collect()
}

/// What a span is sorted by.
#[derive(Debug, Clone, Copy)]
struct SpanSortKey {
    period: TimeInterval,
    /// The end as it was sent: zero while a span is not finished.
    end: u64,
    identity: SpanIdentity,
    is_root: bool,
}

/// The key by which spans are deduplicated.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum SpanIdentity {
    Span { id: [u8; 8], kind: i32 },
    Damaged,
}

impl SpanSortKey {
    const fn span_id(&self) -> Option<u64> {
        match self.identity {
            SpanIdentity::Span { id, .. } => Some(u64::from_ne_bytes(id)),
            SpanIdentity::Damaged => None,
        }
    }

    fn from_span(span: &SpanRecord) -> SpanSortKey {
        let parsed = SpanView::parse(&span.bytes).ok();
        match parsed.and_then(|view| Some((view.span()?, view))) {
            Some((id, view)) => SpanSortKey {
                period: view.period(),
                end: view.end_unix_nanos,
                identity: SpanIdentity::Span { id: id.0, kind: view.kind },
                is_root: view.parent().is_none(),
            },
            None => SpanSortKey {
                period: TimeInterval::default(),
                end: 0,
                identity: SpanIdentity::Damaged,
                is_root: false,
            },
        }
    }
}

/// Whether a merge keeps `a` when `b` is another version of the same span.
pub fn is_preferred(a: &SpanVersion<'_>, b: &SpanVersion<'_>) -> bool {
    let end = |version: &SpanVersion<'_>| {
        SpanView::parse(version.bytes).map_or(0, |view| view.end_unix_nanos)
    };
    (end(a), a) > (end(b), b)
}

/// One of several versions of a span. Among those with the same end time, the greatest is kept: the
/// largest in bytes, with ties broken by an arbitrary but fixed order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct SpanVersion<'a> {
    content: usize,
    bytes: &'a [u8],
    resource: &'a ResourceRecord,
    scope: &'a ScopeRecord,
    /// Comes last, so that the mark of a conflict only decides between equal copies.
    is_marked: bool,
}

impl<'a> SpanVersion<'a> {
    /// The encoded span with the resource and the scope that reported it.
    pub fn new(
        bytes: &'a [u8],
        resource: &'a ResourceRecord,
        scope: &'a ScopeRecord,
    ) -> SpanVersion<'a> {
        let (bytes, is_marked) = split_mark(bytes);
        let content = bytes.len() + resource.bytes.len() + scope.bytes.len();
        SpanVersion { content, bytes, resource, scope, is_marked }
    }

    fn from_span(span: &'a SpanRecord) -> SpanVersion<'a> {
        SpanVersion::new(&span.bytes, &span.resource, &span.scope)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bytes::Bytes;

    use super::*;
    use crate::trace::{ResourceRecord, ScopeRecord};
    use crate::wire::{put_bytes_field, put_fixed64_field, put_varint_field};

    const ID: TraceId = TraceId([1; 16]);

    fn span(id: u8, kind: u64, start: u64, name: &str) -> SpanRecord {
        let mut bytes = Vec::new();
        put_bytes_field(&mut bytes, 1, &ID.0);
        put_bytes_field(&mut bytes, 2, &[id; 8]);
        put_bytes_field(&mut bytes, 5, name.as_bytes());
        put_varint_field(&mut bytes, 6, kind);
        put_fixed64_field(&mut bytes, 7, start);
        SpanRecord::bare(bytes)
    }

    fn merge(spans: Vec<SpanRecord>) -> Vec<SpanRecord> {
        Trace::merge(spans.into_iter().map(|span| Trace { id: ID, spans: vec![span] }))
            .unwrap()
            .spans
    }

    #[track_caller]
    fn assert_wins(winner: &SpanRecord, loser: &SpanRecord) {
        for pair in [[winner, loser], [loser, winner]] {
            assert_eq!(merge(pair.map(SpanRecord::clone).into()), std::slice::from_ref(winner));
        }
    }

    fn with_resource(bytes: &'static [u8]) -> SpanRecord {
        let resource = ResourceRecord { bytes: Bytes::from_static(bytes), ..Default::default() };
        SpanRecord { resource: Arc::new(resource), ..span(1, 1, 5, "a") }
    }

    #[test]
    fn the_version_that_ends_later_wins() {
        let ends = |end, name| {
            let mut bytes = span(1, 1, 5, name).bytes.to_vec();
            put_fixed64_field(&mut bytes, 8, end);
            SpanRecord::bare(bytes)
        };
        assert_wins(&ends(9, "a"), &span(1, 1, 5, "with a long name while it lasts"));
        assert_wins(&ends(10, ""), &ends(9, "a"));
    }

    #[test]
    fn at_a_tie_the_one_with_more_content_wins_then_the_greater() {
        assert_wins(&span(1, 1, 9, "ab"), &span(1, 1, 5, "a"));
        assert_wins(&span(1, 1, 5, "b"), &span(1, 1, 5, "a"));
    }

    #[test]
    fn equal_spans_of_two_resources_keep_the_greater_resource() {
        assert_wins(&with_resource(b"\x10\x01"), &span(1, 1, 5, "a"));
    }

    #[test]
    fn what_a_collector_added_to_the_resource_is_content() {
        assert_wins(&with_resource(b"\x10\x01\x10\x01"), &with_resource(b"\x10\x7f"));
    }

    #[test]
    fn equal_spans_of_two_scopes_keep_the_greater_scope() {
        let small = span(1, 1, 5, "a");
        let scope = ScopeRecord { bytes: Bytes::from_static(b"\x0a\x01n"), ..Default::default() };
        let great = SpanRecord { scope: Arc::new(scope), ..small.clone() };
        assert_wins(&great, &small);
    }

    #[test]
    fn kind_is_part_of_the_identity_and_order_is_by_start() {
        let (client, server, late) = (span(9, 3, 5, "c"), span(9, 2, 5, "s"), span(1, 1, 6, "l"));
        assert_eq!(
            merge(vec![late.clone(), client.clone(), server.clone()]),
            [server, client, late]
        );
    }

    #[test]
    fn spans_without_a_start_come_as_if_they_started_with_the_trace() {
        let (none, first, last) = (span(5, 1, 0, "n"), span(3, 1, 7, "f"), span(9, 1, 7, "l"));
        assert_eq!(merge(vec![last.clone(), none.clone(), first.clone()]), [first, none, last]);
    }

    #[test]
    fn damaged_spans_are_kept_once_each() {
        let [a, b] = [0xff, 0x0a].map(|byte| SpanRecord::bare(vec![byte]));
        let fine = span(1, 1, 0, "x");
        let one = merge(vec![a.clone(), b.clone(), a.clone(), fine.clone()]);
        assert_eq!(one.len(), 3);
        assert_eq!(one[0], fine);
        assert_eq!(one, merge(vec![fine, a.clone(), b, a]));
    }

    #[test]
    fn merging_empty_inputs_gives_no_spans() {
        assert_eq!(Trace::merge([]), None);
        let empty = Trace { id: ID, spans: Vec::new() };
        assert_eq!(Trace::merge([empty.clone(), empty.clone()]), Some(empty));
    }
}
