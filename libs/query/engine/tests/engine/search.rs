//! Searches with TraceQL filters and legacy tags.

use clew_engine::QueryLimits;
use clew_proto::query::v1::{FoundTrace, SearchRequest, SearchResponse};
use clew_test_features::sampled_cases;
use proptest::prelude::*;

use super::filters::{FilterModel, filters};
use super::run;
use super::spans::{AttributeValue, SpanModel, TraceModel};
use super::world::{Layout, World, layouts};

/// The parts of a found trace that tests compare.
#[derive(Debug, Clone, PartialEq)]
pub struct TraceEntry {
    id: u8,
    start: u64,
    duration_ms: u32,
    root_service: String,
    root_name: String,
    /// The number of matched spans, and the IDs of those shown.
    matched: Option<(u32, Vec<String>)>,
    services: Vec<(String, u32, u32)>,
    weight: u64,
}

/// With `small_steps`, the limits are so small that every search takes many steps.
pub fn limits(small_steps: bool) -> QueryLimits {
    let limits = QueryLimits::default();
    match small_steps {
        true => {
            QueryLimits { sources_at_once: 1, batch_traces_max: 2, batch_spans_max: 3, ..limits }
        }
        false => limits,
    }
}

/// The traces within the time range and the durations of a request, newest first.
pub fn admitted_traces<'a>(layout: &'a Layout, request: &SearchRequest) -> Vec<&'a TraceModel> {
    let or_all = |bound: u64| if bound == 0 { u64::MAX } else { bound };
    let (end, max) = (or_all(request.end_unix_nanos), or_all(request.max_duration_nanos));
    let mut traces = Vec::from_iter(layout.traces.iter().filter(|trace| {
        let inside = trace.start() <= end && trace.end() >= request.start_unix_nanos;
        inside && (request.min_duration_nanos..=max).contains(&(trace.end() - trace.start()))
    }));
    traces.sort_by_key(|trace| (std::cmp::Reverse(trace.start()), trace.id));
    traces
}

fn expected(
    layout: &Layout,
    request: &SearchRequest,
    matches: impl Fn(&TraceModel) -> Option<Vec<&SpanModel>>,
    spansets: bool,
) -> Vec<TraceEntry> {
    let mut entries = Vec::new();
    for trace in admitted_traces(layout, request) {
        let Some(spans) = matches(trace) else { continue };
        let shown = spans.iter().take(request.spans_per_spanset as usize);
        let ids = shown.map(|span| format!("{:02x}", span.id).repeat(8)).collect();
        entries.push(TraceEntry {
            id: trace.id,
            start: trace.start(),
            duration_ms: 0,
            root_service: trace
                .root()
                .map_or_else(|| "<root span not yet received>".to_owned(), SpanModel::service),
            root_name: trace.root().map(|root| root.name.clone()).unwrap_or_default(),
            matched: spansets.then(|| (u32::try_from(spans.len()).unwrap(), ids)),
            services: services(trace),
            weight: trace.weight(&request.weight_attribute),
        });
    }
    entries.truncate(request.limit as usize);
    entries
}

fn services(trace: &TraceModel) -> Vec<(String, u32, u32)> {
    let mut services = std::collections::BTreeMap::<String, (u32, u32)>::new();
    for span in &trace.spans {
        let counts = services.entry(span.service()).or_default();
        counts.0 += 1;
        counts.1 += u32::from(span.status == 2);
    }
    services.into_iter().map(|(name, (spans, errors))| (name, spans, errors)).collect()
}

fn entry(found: &FoundTrace) -> TraceEntry {
    let metadata = found.metadata.as_ref().unwrap();
    assert_eq!(metadata.start_time_unix_nano, found.start_unix_nanos);
    assert_eq!(metadata.span_set, None);
    let id = found.trace_id[0];
    assert_eq!(metadata.trace_id, format!("{id:02x}").repeat(16).trim_start_matches('0'));
    TraceEntry {
        id,
        start: found.start_unix_nanos,
        duration_ms: metadata.duration_ms,
        root_service: metadata.root_service_name.clone(),
        root_name: metadata.root_trace_name.clone(),
        matched: metadata
            .span_sets
            .first()
            .map(|set| (set.matched, set.spans.iter().map(|span| span.span_id.clone()).collect())),
        services: metadata
            .service_stats
            .iter()
            .map(|entry| (entry.name.to_string(), entry.stats.span_count, entry.stats.error_count))
            .collect(),
        weight: metadata.weight.max(1),
    }
}

fn run_search(layout: &Layout, request: &SearchRequest, limits: QueryLimits) -> Vec<TraceEntry> {
    let response: SearchResponse =
        run(async { World::build(layout, limits).await.search(request).await.unwrap() });
    response.traces.iter().map(entry).collect()
}

prop_compose! {
    pub fn requests()(
        limit in 1u32..8,
        spans_per_spanset in 0u32..4,
        range in prop::option::of((0u64..110, 0u64..60)),
        min in prop_oneof![3 => Just(0u64), 1 => 1u64..40],
        max in prop_oneof![3 => Just(0u64), 1 => 40u64..100],
        attribute in prop::sample::select(vec!["", "b"]),
    ) -> SearchRequest {
        let (start, end) = range.map_or((0, 0), |(start, length)| (start, start + length));
        SearchRequest {
            limit,
            spans_per_spanset,
            start_unix_nanos: start,
            end_unix_nanos: end,
            min_duration_nanos: min,
            max_duration_nanos: max,
            weight_attribute: attribute.to_owned(),
            ..SearchRequest::default()
        }
    }
}

fn matching<'a>(filter: &FilterModel, trace: &'a TraceModel) -> Option<Vec<&'a SpanModel>> {
    let spans: Vec<_> = trace.spans.iter().filter(|span| filter.matches(trace, span)).collect();
    (!spans.is_empty()).then_some(spans)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(sampled_cases(400)))]

    #[test]
    fn filters_agree_with_the_model(
        layout in layouts(),
        filter in filters(),
        request in requests(),
        small_steps: bool,
    ) {
        let request = SearchRequest { query: format!("{{ {} }}", filter.text()), ..request };
        let expected = expected(&layout, &request, |trace| matching(&filter, trace), true);
        prop_assert_eq!(run_search(&layout, &request, limits(small_steps)), expected, "{}", request.query);
    }

    #[test]
    fn legacy_tags_hold_somewhere_in_the_trace(
        layout in layouts(),
        request in requests(),
        tags in prop::collection::btree_map(
            prop::sample::select(vec!["a", "b", "name", "service.name", "root.name",
                "root.service.name", "status.code"]),
            prop::sample::select(vec!["x", "y", "1", "true"]),
            0..3,
        ),
    ) {
        let value = |key: &str, value: &str| match (key, value) {
            ("status.code", "x") => "ok".to_owned(),
            ("status.code", _) => "error".to_owned(),
            (_, value) => value.to_owned(),
        };
        let tags: std::collections::BTreeMap<String, String> =
            tags.into_iter().map(|(key, wanted)| (key.to_owned(), value(key, wanted))).collect();
        let request = SearchRequest { tags: tags.clone(), ..request };
        let holds = |trace: &TraceModel| {
            tags.iter().all(|(key, value)| trace.spans.iter().any(|span| tag(trace, span, key, value)))
        };
        let expected = expected(&layout, &request, |trace| holds(trace).then(Vec::new), false);
        prop_assert_eq!(run_search(&layout, &request, QueryLimits::default()), expected);
    }
}

fn tag(trace: &TraceModel, span: &SpanModel, key: &str, wanted: &str) -> bool {
    let root = trace.root();
    let equal = |value: &Option<AttributeValue>| match value {
        Some(AttributeValue::Text(text)) => text == wanted,
        Some(AttributeValue::Int(number)) => number.to_string() == wanted,
        Some(AttributeValue::Truth(truth)) => truth.to_string() == wanted,
        Some(AttributeValue::Texts(texts)) => texts.iter().any(|text| text == wanted),
        None => false,
    };
    match key {
        "a" => equal(&span.a) || equal(&span.resource.a),
        "b" => equal(&span.b),
        "name" => span.name.contains(wanted),
        "service.name" => span.service().contains(wanted),
        "root.name" => root.is_some_and(|root| root.name.contains(wanted)),
        "root.service.name" => root.is_some_and(|root| root.service().contains(wanted)),
        "status.code" => span.status == if wanted == "ok" { 1 } else { 2 },
        other => unreachable!("{other}"),
    }
}
