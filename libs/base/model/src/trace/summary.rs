//! Trace summaries, as searches return them and the trace table stores them.

use std::collections::BTreeMap;
use std::sync::Arc;

use rustc_hash::FxHashMap;

use super::{ResourceRecord, Trace};
use crate::otlp::view::{AnyValueView, SpanView, resource_attributes, status};
use crate::semconv::SERVICE_NAME;
use crate::time::TimeInterval;
use crate::{TraceId, UnixNanos};

/// Spans of one service in a trace.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceStats {
    /// `service.name` of the resource; empty when it has none.
    pub name: Arc<str>,
    /// How many spans it reported.
    pub spans: u32,
    /// How many of them have status error.
    pub errors: u32,
}

/// The time range, root and span counts of a trace.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TraceSummary {
    pub id: TraceId,
    /// The earliest start of spans that have one; zero if none has.
    pub start: UnixNanos,
    /// The latest end. A span whose clock ran backwards ends when it starts, so this is never
    /// before `start`.
    pub end: UnixNanos,
    /// Service of the root span, empty when it names none; `None` while no root has arrived.
    pub root_service: Option<Arc<str>>,
    /// Name of the root span; `None` while no root has arrived.
    pub root_name: Option<Arc<str>>,
    /// How many spans there are, saturating.
    pub span_count: u32,
    /// How many of them have status error, saturating.
    pub error_count: u32,
    /// By service, in the order of their names.
    pub services: Vec<ServiceStats>,
}

impl TraceSummary {
    /// End minus start in nanoseconds.
    pub const fn duration_nanos(&self) -> u64 {
        self.end.0.saturating_sub(self.start.0)
    }
}

/// The order in which the root is chosen among the spans without a parent; the least is the root. A
/// span whose links name a parent comes last, and one without times comes after those with times.
/// Then the earliest start, the smallest ID and the smallest kind decide.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct RootRank {
    is_linked_child: bool,
    start: u64,
    id: [u8; 8],
    kind: i32,
}

impl RootRank {
    /// The rank of a span without a parent.
    pub const fn new(
        is_linked_child: bool,
        period: TimeInterval,
        id: [u8; 8],
        kind: i32,
    ) -> RootRank {
        let start = if period.is_known() { period.start } else { u64::MAX };
        RootRank { is_linked_child, start, id, kind }
    }

    /// `None` if the span has a parent.
    pub fn from_span(span: &SpanView<'_>) -> Option<RootRank> {
        span.parent().is_none().then(|| {
            let id = span.span().map_or([0; 8], |id| id.0);
            RootRank::new(span.is_linked_child(), span.period(), id, span.kind)
        })
    }
}

/// The best root so far.
struct RootCandidate<'a> {
    rank: RootRank,
    name: &'a str,
    service: Arc<str>,
}

impl Trace {
    /// Summarises the trace. The root is the parentless span with the lowest [`RootRank`]. Spans
    /// that do not parse are only counted.
    pub fn summary(&self) -> TraceSummary {
        let mut names = ServiceNameCache::default();
        let mut services: BTreeMap<Arc<str>, (u32, u32)> = BTreeMap::new();
        let (mut period, mut errors) = (TimeInterval::default(), 0u32);
        let mut root: Option<RootCandidate<'_>> = None;
        for record in &self.spans {
            let service = names.name_for(&record.resource);
            let counts = services.entry(Arc::clone(&service)).or_default();
            counts.0 = counts.0.saturating_add(1);
            let Ok(span) = SpanView::parse(&record.bytes) else { continue };
            let failed = u32::from(span.status_code == status::ERROR);
            counts.1 = counts.1.saturating_add(failed);
            errors = errors.saturating_add(failed);
            period = period.covering(span.period());
            if let Some(rank) = RootRank::from_span(&span)
                && root.as_ref().is_none_or(|best| rank < best.rank)
            {
                root = Some(RootCandidate { rank, name: span.name, service });
            }
        }
        let (root_name, root_service) =
            root.map(|root| (Arc::from(root.name), root.service)).unzip();
        TraceSummary {
            id: self.id,
            start: UnixNanos(period.start),
            end: UnixNanos(period.end),
            root_service,
            root_name,
            span_count: u32::try_from(self.spans.len()).unwrap_or(u32::MAX),
            error_count: errors,
            services: services
                .into_iter()
                .map(|(name, (spans, errors))| ServiceStats { name, spans, errors })
                .collect(),
        }
    }
}

impl ResourceRecord {
    /// The text of `service.name`, if the resource has one.
    pub fn service_name(&self) -> Option<&str> {
        resource_attributes(&self.bytes)
            .map_while(Result::ok)
            .filter(|attribute| attribute.key == SERVICE_NAME)
            .find_map(|attribute| match attribute.value {
                AnyValueView::String(name) => Some(name),
                _ => None,
            })
    }
}

/// Reads the name of a resource once for all spans that share it. The spans of several resources
/// may be interleaved, and a resource may have thousands of attributes.
#[derive(Default)]
struct ServiceNameCache(FxHashMap<*const ResourceRecord, Arc<str>>);

impl ServiceNameCache {
    fn name_for(&mut self, resource: &Arc<ResourceRecord>) -> Arc<str> {
        let read = || Arc::from(resource.service_name().unwrap_or_default());
        Arc::clone(self.0.entry(Arc::as_ptr(resource)).or_insert_with(read))
    }
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::otlp::writer::{SpanWriter, encode_resource};
    use crate::trace::SpanRecord;

    fn resource(service: &str) -> Arc<ResourceRecord> {
        let bytes = encode_resource([(SERVICE_NAME, service)]).into();
        Arc::new(ResourceRecord { bytes, ..Default::default() })
    }

    struct SpanSpec {
        id: u8,
        parent: u8,
        times: (u64, u64),
        error: bool,
    }

    fn span(part: SpanSpec, resource: &Arc<ResourceRecord>) -> SpanRecord {
        let bytes = SpanWriter::new([1; 16], [part.id; 8])
            .parent([part.parent; 8])
            .name(format!("op{}", part.id))
            .times(part.times.0, part.times.1)
            .status(if part.error { status::ERROR } else { status::UNSET }, "")
            .finish();
        SpanRecord { resource: Arc::clone(resource), ..SpanRecord::bare(bytes) }
    }

    fn root(id: u8, start: u64) -> SpanRecord {
        span(SpanSpec { id, parent: 0, times: (start, 9), error: false }, &resource("a"))
    }

    fn trace(spans: Vec<SpanRecord>) -> Trace {
        Trace { id: TraceId([1; 16]), spans }
    }

    #[test]
    fn counts_times_and_root() {
        let (a, b) = (resource("a"), resource("b"));
        let summary = trace(vec![
            span(SpanSpec { id: 2, parent: 1, times: (20, 90), error: true }, &b),
            span(SpanSpec { id: 1, parent: 0, times: (10, 50), error: false }, &a),
            span(SpanSpec { id: 3, parent: 0, times: (11, 12), error: false }, &b),
            span(SpanSpec { id: 4, parent: 9, times: (99, 3), error: true }, &Arc::default()),
        ])
        .summary();
        assert_eq!((summary.start, summary.end), (UnixNanos(10), UnixNanos(99)));
        assert_eq!(summary.duration_nanos(), 89);
        assert_eq!(summary.root_service.as_deref(), Some("a"));
        assert_eq!(summary.root_name.as_deref(), Some("op1"));
        assert_eq!((summary.span_count, summary.error_count), (4, 2));
        let services: Vec<_> =
            summary.services.iter().map(|s| (&*s.name, s.spans, s.errors)).collect();
        assert_eq!(services, [("", 1, 1), ("a", 1, 0), ("b", 2, 1)]);
    }

    #[test]
    fn the_root_is_the_earliest_then_the_smallest_id() {
        let name = |spans| trace(spans).summary().root_name;
        assert_eq!(name(vec![root(1, 5), root(2, 4)]).as_deref(), Some("op2"));
        assert_eq!(name(vec![root(2, 5), root(1, 5)]).as_deref(), Some("op1"));
    }

    #[test]
    fn spans_without_times_do_not_move_the_trace() {
        let a = resource("a");
        let part = |id, parent, times| span(SpanSpec { id, parent, times, error: false }, &a);
        let summary = trace(vec![
            part(1, 0, (0, 0)),
            part(2, 0, (100, 300)),
            part(3, 2, (0, 400)),
            part(4, 2, (150, 0)),
        ])
        .summary();
        assert_eq!((summary.start, summary.end), (UnixNanos(100), UnixNanos(400)));
        assert_eq!(summary.root_name.as_deref(), Some("op2"));
        let unknown = trace(vec![part(1, 0, (0, 0))]).summary();
        assert_eq!((unknown.start, unknown.end), (UnixNanos(0), UnixNanos(0)));
        assert_eq!(unknown.root_name.as_deref(), Some("op1"));
    }

    #[test]
    fn a_link_to_the_parent_is_no_root_if_there_is_another() {
        let linked = |id, start, kind: &str| {
            let bytes = SpanWriter::new([1; 16], [id; 8])
                .name(format!("op{id}"))
                .times(start, 9)
                .link([1; 16], [9; 8], [("opentracing.ref_type", kind)])
                .finish();
            SpanRecord { bytes: bytes.into(), ..root(id, start) }
        };
        let name = |spans| trace(spans).summary().root_name;
        assert_eq!(name(vec![linked(1, 4, "child_of"), root(2, 5)]).as_deref(), Some("op2"));
        assert_eq!(name(vec![linked(1, 4, "follows_from"), root(2, 5)]).as_deref(), Some("op1"));
        assert_eq!(name(vec![linked(2, 4, "child_of")]).as_deref(), Some("op2"));
    }

    #[test]
    fn no_root_and_no_span() {
        let child =
            span(SpanSpec { id: 1, parent: 2, times: (7, 7), error: false }, &resource("a"));
        let summary = trace(vec![child]).summary();
        assert_eq!((summary.root_service, summary.root_name), (None, None));
        let empty = trace(Vec::new()).summary();
        assert_eq!((empty.start, empty.end, empty.span_count), (UnixNanos(0), UnixNanos(0), 0));
    }
}
