//! The outline of a trace: what a waterfall chart needs of each span, without attributes, as
//! columns.
//!
//! Spans are in depth-first order, with siblings ordered by start. If the trace has more spans than
//! requested, the outline has those nearest to the root, and each says how many spans below it are
//! hidden.

use std::collections::HashMap;
use std::sync::Arc;

use clew_model::trace::ResourceRecord;
use clew_model::wire::WireError;
use clew_model::{SpanId, Trace};

use super::endpoints::{host_name, span_peer};
use super::log_list::log_severity;
use crate::eval::trace_view::{TraceView, span_values};

/// Marks the end of a list of siblings.
const NONE: u32 = u32::MAX;

/// The parent of a root.
const ROOT: i64 = -1;
/// The parent of a span whose parent did not arrive or is not in the outline.
const ELSEWHERE: i64 = -2;

/// Part of a trace, or all of it. Times are in nanoseconds since `start`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TraceOutline {
    /// Start of the whole trace, in Unix nanoseconds.
    pub start: u64,
    /// Duration of the whole trace.
    pub duration: u64,
    /// Number of spans in the whole trace.
    pub span_count: usize,
    /// Names of services, which `service` refers to.
    pub services: Vec<String>,
    /// Names of spans, events, peers and hosts, which the columns of these refer to.
    pub names: Vec<String>,
    /// The position of each span in the trace.
    pub place: Vec<usize>,
    pub id: Vec<SpanId>,
    /// The position of the parent in these lists: -1 if the span has none, -2 if it is not here.
    pub parent: Vec<i64>,
    /// Number of spans below this one that are hidden.
    pub hidden: Vec<u32>,
    pub service: Vec<u32>,
    pub name: Vec<u32>,
    /// What a client, producer or consumer span talks to, by its attributes; -1 if unknown.
    pub peer: Vec<i64>,
    /// The host, pod or instance whose clock timed the span; -1 if unknown.
    pub host: Vec<i64>,
    /// The OTLP span kind.
    pub kind: Vec<i32>,
    /// The OTLP status code.
    pub status: Vec<i32>,
    pub begin: Vec<u64>,
    pub length: Vec<u64>,
    /// The span of each event.
    pub event_span: Vec<u32>,
    pub event_name: Vec<u32>,
    /// Never before the start of the trace.
    pub event_time: Vec<u64>,
    /// The severity number of a log record; -1 for other events.
    pub event_severity: Vec<i32>,
    /// The span of each link to another trace.
    pub link_span: Vec<u32>,
}

impl TraceOutline {
    /// The outline of the whole trace or, if `top` is given, of that span and those below it. It
    /// has up to `limit` spans, and as many events and links. If the span does not exist, the
    /// outline is empty.
    ///
    /// # Errors
    /// [`WireError`] if the bytes of a span are damaged.
    pub fn new(
        trace: &Trace,
        top: Option<SpanId>,
        limit: usize,
    ) -> Result<TraceOutline, WireError> {
        let view = TraceView::new(trace)?;
        let forest = SpanForest::from_trace(&view);
        let tops = match top {
            None => forest.roots.clone(),
            Some(id) => {
                view.spans().iter().position(|span| span.span() == Some(id)).into_iter().collect()
            }
        };
        let summary = view.summary();
        let mut outline = TraceOutline {
            start: summary.start.0,
            duration: summary.duration_nanos(),
            span_count: trace.spans.len(),
            ..TraceOutline::default()
        };
        let mut writer = OutlineBuilder { limit, ..OutlineBuilder::default() };
        for (span, parent, hidden) in forest.rows(&tops, limit) {
            writer.add(&mut outline, &view, span, parent, hidden)?;
        }
        outline.services = writer.services.list;
        outline.names = writer.names.list;
        view.check()?;
        Ok(outline)
    }
}

/// Interns repeated strings.
#[derive(Default)]
struct OutlineStringTable {
    list: Vec<String>,
    ordinals: HashMap<String, u32>,
}

impl OutlineStringTable {
    fn intern(&mut self, name: &str) -> u32 {
        if let Some(number) = self.ordinals.get(name) {
            return *number;
        }
        let number = u32::try_from(self.list.len()).unwrap_or(NONE);
        self.list.push(name.to_owned());
        self.ordinals.insert(name.to_owned(), number);
        number
    }

    fn intern_optional(&mut self, name: Option<&str>) -> i64 {
        name.map_or(-1, |name| i64::from(self.intern(name)))
    }
}

#[derive(Default)]
struct OutlineBuilder {
    limit: usize,
    /// The service and host of each resource, which is read once: it may have thousands of
    /// attributes.
    resources: HashMap<*const ResourceRecord, (u32, i64)>,
    services: OutlineStringTable,
    names: OutlineStringTable,
}

impl OutlineBuilder {
    fn add(
        &mut self,
        outline: &mut TraceOutline,
        view: &TraceView<'_>,
        at: usize,
        parent: i64,
        hidden: u32,
    ) -> Result<(), WireError> {
        let Some(values) = span_values(view, at) else { return Ok(()) };
        let (span, period) = (values.span(), values.period());
        let row = u32::try_from(outline.id.len()).unwrap_or(NONE);
        let since = |time: u64| time.saturating_sub(outline.start);
        let resource = &view.trace().spans[at].resource;
        let read = || {
            let service = self.services.intern(resource.service_name().unwrap_or_default());
            (service, self.names.intern_optional(host_name(resource)))
        };
        let (service, host) = *self.resources.entry(Arc::as_ptr(resource)).or_insert_with(read);
        let peer = span_peer(span, &self.services.list[service as usize]);
        outline.place.push(at);
        outline.id.push(span.span().unwrap_or(SpanId([0; 8])));
        outline.parent.push(parent);
        outline.hidden.push(hidden);
        outline.service.push(service);
        outline.name.push(self.names.intern(span.name));
        outline.peer.push(self.names.intern_optional(peer));
        outline.host.push(host);
        outline.kind.push(span.kind);
        outline.status.push(span.status_code);
        outline.begin.push(since(period.start));
        outline.length.push(period.nanos());
        for event in span.events() {
            if outline.event_span.len() == self.limit {
                break;
            }
            let event = event?;
            outline.event_span.push(row);
            outline.event_severity.push(log_severity(&event).unwrap_or(-1));
            outline.event_name.push(self.names.intern(event.name));
            outline.event_time.push(since(event.time_unix_nanos));
        }
        for link in span.links() {
            if outline.link_span.len() == self.limit {
                break;
            }
            if link?.trace_id != span.trace_id {
                outline.link_span.push(row);
            }
        }
        Ok(())
    }
}

/// The spans as trees. Every span is in one of them. Spans whose parent did not arrive are roots,
/// and so is the first span of each cycle of parents.
struct SpanForest {
    roots: Vec<usize>,
    has_parent: Vec<bool>,
    first_child: Vec<u32>,
    next_sibling: Vec<u32>,
}

impl SpanForest {
    fn from_trace(view: &TraceView<'_>) -> SpanForest {
        let count = view.spans().len();
        let start = |at: usize| span_values(view, at).map_or(0, |span| span.period().start);
        let mut order: Vec<usize> = (0..count).collect();
        order.sort_by_cached_key(|at| start(*at));
        let mut forest = SpanForest {
            roots: Vec::new(),
            has_parent: view.spans().iter().map(|span| span.parent().is_some()).collect(),
            first_child: vec![NONE; count],
            next_sibling: vec![NONE; count],
        };
        // In reverse, because each span is inserted before its siblings.
        for at in order.iter().rev() {
            if let Some(parent) = view.structure().parent(*at) {
                forest.next_sibling[*at] = forest.first_child[parent];
                forest.first_child[parent] = u32::try_from(*at).unwrap_or(NONE);
            }
        }
        let is_root = |at: &&usize| view.structure().parent(**at).is_none();
        forest.roots = order.iter().filter(is_root).copied().collect();
        let reached = forest.breadth_first(&forest.roots);
        if reached.len() < count {
            forest.break_cycles(view, &order, &reached);
        }
        forest
    }

    /// Breaks each cycle, and makes its first span a root.
    fn break_cycles(&mut self, view: &TraceView<'_>, order: &[usize], reached: &[usize]) {
        let mut seen = vec![false; order.len()];
        reached.iter().for_each(|at| seen[*at] = true);
        for at in order {
            if seen[*at] {
                continue;
            }
            if let Some(parent) = view.structure().parent(*at) {
                self.unlink(parent, *at);
            }
            self.roots.push(*at);
            for below in self.breadth_first(&[*at]) {
                seen[below] = true;
            }
        }
    }

    fn unlink(&mut self, parent: usize, child: usize) {
        let after = self.next_sibling[child];
        let before = self.children(parent).take_while(|at| *at != child).last();
        match before {
            Some(before) => self.next_sibling[before] = after,
            None => self.first_child[parent] = after,
        }
        self.next_sibling[child] = NONE;
    }

    fn children(&self, at: usize) -> impl Iterator<Item = usize> {
        let next = |at: u32| (at != NONE).then_some(at);
        let first = next(self.first_child[at]);
        std::iter::successors(first, move |at| next(self.next_sibling[*at as usize]))
            .map(|at| at as usize)
    }

    /// All spans from `tops` down, level by level.
    fn breadth_first(&self, tops: &[usize]) -> Vec<usize> {
        let mut found = tops.to_vec();
        let mut next = 0;
        while let Some(at) = found.get(next).copied() {
            found.extend(self.children(at));
            next += 1;
        }
        found
    }

    /// For each span, its position, that of its parent, and the number of hidden spans below it, in
    /// depth-first order.
    fn rows(&self, tops: &[usize], limit: usize) -> Vec<(usize, i64, u32)> {
        let all = self.breadth_first(tops);
        let kept = all.len().min(limit);
        let mut is_kept = vec![false; self.first_child.len()];
        all[..kept].iter().for_each(|at| is_kept[*at] = true);
        let left_out = self.hidden_counts(&all[kept..], &all, &is_kept);
        let mut rows = Vec::with_capacity(kept);
        let mut stack: Vec<(usize, i64)> = Vec::new();
        for top in tops.iter().rev().filter(|top| is_kept[**top]) {
            stack.push((*top, if self.has_parent[*top] { ELSEWHERE } else { ROOT }));
        }
        while let Some((at, parent)) = stack.pop() {
            let row = i64::try_from(rows.len()).unwrap_or(i64::MAX);
            rows.push((at, parent, left_out[at]));
            let first = stack.len();
            stack.extend(
                self.children(at).filter(|child| is_kept[*child]).map(|child| (child, row)),
            );
            stack[first..].reverse();
        }
        rows
    }

    /// For each span that is kept, the number of spans below it that are not.
    fn hidden_counts(&self, missing: &[usize], all: &[usize], is_kept: &[bool]) -> Vec<u32> {
        let mut below = vec![0u32; is_kept.len()];
        if missing.is_empty() {
            return below;
        }
        // In `all`, children come after their parents. So in reverse order, every sum is complete
        // when it is used.
        for at in all.iter().rev() {
            let of_child = |child: usize| match is_kept[child] {
                true => 0,
                false => below[child].saturating_add(1),
            };
            below[*at] = self.children(*at).map(of_child).fold(0, u32::saturating_add);
        }
        below
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bytes::Bytes;
    use clew_model::otlp::writer::SpanWriter;
    use clew_model::trace::{ResourceRecord, ScopeRecord, SpanRecord};

    use super::*;

    /// Creates a trace from (ID, parent, start) of each span.
    fn trace(spans: &[(u8, u8, u64)]) -> Trace {
        let (bytes, schema_url): (Bytes, Arc<str>) = (Bytes::new(), Arc::from(""));
        let resource = ResourceRecord { bytes: bytes.clone(), schema_url: Arc::clone(&schema_url) };
        let (resource, scope) = (Arc::new(resource), Arc::new(ScopeRecord { bytes, schema_url }));
        let record = |(id, parent, start): &(u8, u8, u64)| {
            let span = SpanWriter::new([1; 16], [*id; 8])
                .parent([*parent; 8])
                .name(format!("span {id}"))
                .times(*start, start + 10)
                .finish();
            let (resource, scope) = (Arc::clone(&resource), Arc::clone(&scope));
            SpanRecord { resource, scope, bytes: span.into() }
        };
        Trace { id: clew_model::TraceId([1; 16]), spans: spans.iter().map(record).collect() }
    }

    /// Lists an outline as (ID, parent, hidden).
    fn rows(outline: &TraceOutline) -> Vec<(u8, i64, u32)> {
        let ids = outline.id.iter().map(|id| id.0[0]);
        let places = outline.parent.iter().zip(&outline.hidden);
        ids.zip(places).map(|(id, (parent, hidden))| (id, *parent, *hidden)).collect()
    }

    #[test]
    fn spans_come_depth_first_and_siblings_by_start() {
        let trace = trace(&[(4, 2, 130), (3, 1, 110), (2, 1, 120), (1, 0, 100)]);
        let outline = TraceOutline::new(&trace, None, 10).unwrap();
        assert_eq!(rows(&outline), [(1, -1, 0), (3, 0, 0), (2, 0, 0), (4, 2, 0)]);
        assert_eq!((outline.start, outline.duration, outline.span_count), (100, 40, 4));
        assert_eq!(outline.begin, [0, 10, 20, 30]);
        assert_eq!(outline.names[outline.name[3] as usize], "span 4");
    }

    #[test]
    fn a_large_trace_is_truncated_and_subtrees_load_separately() {
        let spans = [(1, 0, 1), (2, 1, 2), (3, 2, 3), (4, 3, 4), (5, 1, 5), (6, 5, 6)];
        let trace = trace(&spans);
        let top = TraceOutline::new(&trace, None, 3).unwrap();
        assert_eq!(rows(&top), [(1, -1, 0), (2, 0, 2), (5, 0, 1)]);
        assert_eq!(top.span_count, 6);
        let part = TraceOutline::new(&trace, Some(SpanId([2; 8])), 10).unwrap();
        assert_eq!(rows(&part), [(2, -2, 0), (3, 0, 0), (4, 1, 0)]);
        assert_eq!(part.begin, [1, 2, 3]);
        assert_eq!(rows(&TraceOutline::new(&trace, Some(SpanId([9; 8])), 10).unwrap()), []);
    }

    #[test]
    fn unreachable_spans_appear_once() {
        let lost = [(1, 0, 1), (2, 9, 2), (3, 2, 3), (4, 5, 4), (5, 4, 5), (6, 6, 6)];
        let outline = TraceOutline::new(&trace(&lost), None, 10).unwrap();
        let expected = [(1, -1, 0), (2, -2, 0), (3, 1, 0), (6, -2, 0), (4, -2, 0), (5, 4, 0)];
        assert_eq!(rows(&outline), expected);
    }
}
