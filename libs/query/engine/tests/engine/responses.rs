//! What a response looks like, and which requests are rejected.

use std::sync::Arc;

use clew_engine::{
    QueryEngine, QueryError, QueryLimits, SearchPlan, SpanSource, SplitCandidateQueue, TableSource,
    decode_ids,
};
use clew_model::{ErrorKind, TraceId};
use clew_proto::common::v1::KeyValue;
use clew_proto::common::v1::any_value::Value;
use clew_proto::query::v1::{SearchRequest, TagValuesRequest};
use clew_proto::tempopb::TraceSearchMetadata;
use clew_runtime::TaskSpawner;

use super::fixture::complete;
use super::run;
use super::spans::{AttributeValue, Event, Resource, SpanModel, TraceModel, span_table};

fn span(id: u8) -> SpanModel {
    SpanModel {
        id,
        parent: 1,
        kind: 2,
        status: 2,
        start: 5_000_000 * u64::from(id),
        duration: 7_000_000,
        name: format!("op{id}"),
        a: Some(AttributeValue::Int(id.into())),
        b: None,
        resource: Resource {
            service: Some("shop".to_owned()),
            a: Some(AttributeValue::Text("r".to_owned())),
        },
        events: vec![Event { name: "e1".to_owned(), e: Some("x".to_owned()) }],
        weight: 0,
    }
}

fn engine(limits: QueryLimits) -> QueryEngine {
    QueryEngine::new(TaskSpawner::new(1), limits)
}

fn source(traces: &[TraceModel]) -> Vec<Arc<dyn SpanSource>> {
    let table = Arc::new(span_table(traces));
    vec![Arc::new(TableSource::sealed("a head", table, u32::MAX, TaskSpawner::new(1)))]
}

fn request(query: &str) -> SearchRequest {
    SearchRequest {
        query: query.to_owned(),
        limit: 20,
        spans_per_spanset: 3,
        ..SearchRequest::default()
    }
}

fn search(query: &str, traces: &[TraceModel]) -> Result<Vec<TraceSearchMetadata>, QueryError> {
    let plan = SearchPlan::from_request(&request(query))?;
    let response = complete(run(engine(QueryLimits::default()).search(&source(traces), &plan))?);
    Ok(response.traces.into_iter().filter_map(|found| Some(*found.metadata?)).collect())
}

fn attributes(pairs: &[KeyValue]) -> Vec<(&str, Value)> {
    let value = |pair: &KeyValue| pair.value.clone().unwrap().value.unwrap();
    pairs.iter().map(|pair| (pair.key.as_str(), value(pair))).collect()
}

fn text(text: &str) -> Value {
    Value::StringValue(text.to_owned())
}

#[test]
fn spans_show_what_the_query_mentions() {
    let trace = TraceModel { id: 9, spans: vec![span(2), span(3)] };
    let query = "{ span.a >= 2 && .a != nil && resource.service.name = `shop` && name =~ `op.*` \
                 && status = error && kind = server && duration > 1ms && event.e = `x` \
                 && event:name = `e1` && span.b = nil && rootName != `z` || trace:id != `1` \
                 && span:id != `1` && span:parentID != `1` && nestedSetParent < 5 }";
    let found = search(query, &[trace]).unwrap();
    let metadata = &found[0];
    assert_eq!(metadata.trace_id, "9".to_owned() + &"09".repeat(15));
    assert_eq!(metadata.root_service_name, "<root span not yet received>");
    assert_eq!(metadata.root_trace_name, "");
    assert_eq!((metadata.start_time_unix_nano, metadata.duration_ms), (10_000_000, 12));
    let shop = metadata.service_stats.iter().find(|entry| &*entry.name == "shop");
    let stats = shop.unwrap().stats;
    assert_eq!((stats.span_count, stats.error_count), (2, 2));
    let [set] = &metadata.span_sets[..] else { panic!("{:?}", metadata.span_sets) };
    assert_eq!(metadata.span_set, None, "the API layer repeats the set");
    assert_eq!(set.matched, 2);
    let shown = &set.spans[0];
    assert_eq!((shown.span_id.as_str(), shown.name.as_str()), ("0202020202020202", "op2"));
    assert_eq!((shown.start_time_unix_nano, shown.duration_nanos), (10_000_000, 7_000_000));
    assert_eq!(
        attributes(&shown.attributes),
        [
            ("a", Value::IntValue(2)),
            ("a", Value::IntValue(2)),
            ("service.name", text("shop")),
            ("status", text("error")),
            ("kind", text("server")),
            ("e", text("x")),
            ("event:name", text("e1")),
            ("b", text("nil")),
            ("span:parentID", text("0101010101010101")),
            ("nestedSetParent", Value::IntValue(0)),
        ]
    );
}

#[tokio::test]
async fn trace_level_conditions_do_not_exclude_fragments() {
    let child = TraceModel { id: 9, spans: vec![span(2)] };
    let root = SpanModel { parent: 0, name: "root".to_owned(), ..span(1) };
    let root = TraceModel { id: 9, spans: vec![root] };
    let sources = [source(&[child]), source(&[root])].concat();
    let plan = SearchPlan::from_request(&request("{ rootName = `root` && name = `op2` }")).unwrap();
    let plan = plan.with_split([TraceId([9; 16])]);
    let engine = engine(QueryLimits::default());
    let outcome = engine.search(&sources, &plan).await.unwrap();
    assert_eq!(outcome.response.traces, []);
    let ids = decode_ids(&outcome.response.split_candidates).unwrap();
    assert_eq!(ids, [TraceId([9; 16])]);
    let gathered = engine.fetch_traces(&sources, &ids).await.unwrap();
    let evaluated = engine.search_traces(gathered.response.traces, &plan).await.unwrap();
    assert_eq!(evaluated.traces[0].metadata.as_ref().unwrap().root_trace_name, "root");
}

#[tokio::test]
async fn split_traces_are_evaluated_newest_first_and_only_until_the_page_is_full() {
    let fragment = |id: u8| TraceModel {
        id,
        spans: vec![SpanModel { start: u64::from(id) * 1_000, duration: 1, ..span(2) }],
    };
    let sources = source(&Vec::from_iter((1..=50).map(fragment)));
    let plan = SearchPlan::from_request(&SearchRequest { limit: 2, ..request("{}") }).unwrap();
    let plan = plan.with_split((1..=50).map(|id| TraceId([id; 16])));
    let engine = engine(QueryLimits::default());
    let found = engine.search(&sources, &plan).await.unwrap().response;
    let candidates = decode_ids(&found.split_candidates).unwrap();
    let mut queue = SplitCandidateQueue::new(candidates, found.split_extents.clone(), &plan);
    let ids = queue.next_batch(&found, &plan);
    assert_eq!(ids, [49, 50].map(|id| TraceId([id; 16])));
    let gathered = engine.fetch_traces(&sources, &ids).await.unwrap().response.traces;
    let page = engine.search_traces(gathered, &plan).await.unwrap();
    assert_eq!(queue.next_batch(&page, &plan), []);
}

#[test]
fn the_name_is_shown_only_when_asked_for() {
    let trace = TraceModel { id: 9, spans: vec![span(2)] };
    let found = search("{ }", &[trace]).unwrap();
    let shown = &found[0].span_sets[0].spans[0];
    assert_eq!((shown.name.as_str(), shown.attributes.len()), ("", 0));
}

#[test]
fn constants_are_filters() {
    let traces = [TraceModel { id: 9, spans: vec![span(2)] }];
    for (query, found) in [("{}", 1), ("{ true }", 1), ("{ false }", 0), ("{ 1 = 2 }", 0)] {
        assert_eq!(search(query, &traces).unwrap().len(), found, "{query}");
    }
    assert!(SearchPlan::from_request(&request("{ false }")).unwrap().is_empty());
}

#[test]
fn requests_that_cannot_be_run_say_why() {
    let refused = |request: SearchRequest| {
        let error = SearchPlan::from_request(&request).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Invalid);
        error.to_string()
    };
    let parse = refused(request("{ .a = }"));
    assert!(parse.starts_with("invalid TraceQL query: parse error at line 1, col 8"), "{parse}");
    assert_eq!(
        refused(request("{} | rate()")),
        "invalid q: this is a metrics query, which returns time series: use /api/metrics/query_range"
    );
    assert_eq!(
        refused(SearchRequest { limit: 0, ..request("{}") }),
        "invalid limit: must be greater than zero"
    );
    let late = SearchRequest { start_unix_nanos: 5, end_unix_nanos: 4, ..request("{}") };
    assert_eq!(refused(late), "invalid time range: end is before start");
    let durations = SearchRequest { min_duration_nanos: 5, max_duration_nanos: 4, ..request("{}") };
    assert_eq!(refused(durations), "invalid maxDuration: is less than minDuration");
    let split = SearchRequest { split_ids: vec![1; 17].into(), ..request("{}") };
    assert_eq!(refused(split), "invalid trace ids: 17 bytes is not a multiple of 16");
    let tags = |key: &str, query: &str| SearchRequest {
        tags: [(key.to_owned(), "x".to_owned())].into(),
        ..request(query)
    };
    assert_eq!(refused(tags("a", "{}")), "invalid search: use either tags or a query, not both");
    assert_eq!(
        refused(tags("status.code", "")),
        "invalid tags: unknown status.code x: use ok, error or unset"
    );
}

#[test]
fn a_query_that_does_not_fit_the_data_fails() {
    let traces = [TraceModel {
        id: 9,
        spans: vec![SpanModel { b: Some(AttributeValue::Int(0)), ..span(2) }],
    }];
    let error = search("{ 1 / span.b > 0 }", &traces).unwrap_err();
    assert!(matches!(error, QueryError::Evaluate(_)), "{error}");
    assert_eq!(error.kind(), ErrorKind::Invalid);
}

#[test]
fn work_is_bounded() {
    let traces: Vec<_> = (1..40).map(|id| TraceModel { id, spans: vec![span(2)] }).collect();
    let plan = SearchPlan::from_request(&request("{ !(link.a = 1) }")).unwrap();
    let of = |limits| run(engine(limits).search(&source(&traces), &plan)).unwrap_err();
    let error = of(QueryLimits { inspected_spans_max: 5, ..QueryLimits::default() });
    assert!(error.to_string().contains("more than 5 spans"), "{error}");
    let error = of(QueryLimits { inspected_bytes_max: 99, ..QueryLimits::default() });
    assert!(error.to_string().contains("more than 99 bytes of spans"), "{error}");
    assert_eq!(error.kind(), ErrorKind::Invalid);
}

fn values(tag: &str, bytes_max: u64, traces: &[TraceModel]) -> Result<Vec<String>, QueryError> {
    let request =
        TagValuesRequest { tag: tag.to_owned(), bytes_max, ..TagValuesRequest::default() };
    let outcome = run(engine(QueryLimits::default()).tag_values(&source(traces), &request))?;
    Ok(outcome.response.values.into_iter().map(|value| value.value).collect())
}

#[test]
fn tag_values_are_whole_and_bounded_by_bytes() {
    let long = "y".repeat(1000);
    let with = |id, text: &str| {
        let a = Some(AttributeValue::Text(text.to_owned()));
        TraceModel { id, spans: vec![SpanModel { a, ..span(2) }] }
    };
    let traces = [with(1, "bb"), with(2, "a"), with(3, &long)];
    assert_eq!(values("span.a", 0, &traces).unwrap(), ["a", "bb", &long]);
    assert_eq!(values("span.a", 10, &traces).unwrap(), ["a", "bb"]);
    assert_eq!(values("span.a", 2, &traces).unwrap(), ["a"]);
}

#[test]
fn invalid_and_unlistable_fields_have_no_values() {
    for tag in ["", "span", "trace:name", ".a = 1", ".a != nil } || { .b"] {
        let error = values(tag, 0, &[]).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Invalid, "{tag}: {error}");
    }
    for tag in ["duration", "span:id", "trace:duration", "nestedSetLeft", "link:spanID"] {
        let traces = [TraceModel { id: 9, spans: vec![span(2)] }];
        assert_eq!(values(tag, 0, &traces).unwrap(), [""; 0], "{tag}");
    }
}

fn tree() -> TraceModel {
    let node = |id: u8, parent: u8, service: Option<&str>| SpanModel {
        parent,
        resource: Resource { service: service.map(str::to_owned), a: None },
        events: Vec::new(),
        ..span(id)
    };
    let spans =
        vec![node(1, 0, Some("web")), node(2, 1, Some("shop")), node(3, 1, None), node(4, 2, None)];
    TraceModel { id: 9, spans }
}

#[test]
fn each_spanset_shows_its_groups_and_aggregates() {
    let query =
        "{} | by(resource.service.name) | count() >= 1 | avg(duration) > 1ms | max(span.a) > 0";
    let found = search(query, &[tree()]).unwrap();
    let sets = &found[0].span_sets;
    assert_eq!(sets.iter().map(|set| set.matched).collect::<Vec<_>>(), [1, 1, 2]);
    assert_eq!(
        attributes(&sets[2].attributes),
        [
            ("by(resource.service.name)", text("nil")),
            ("count()", Value::IntValue(2)),
            ("avg(duration)", text("7ms")),
            ("max(span.a)", Value::IntValue(4)),
        ]
    );
    assert_eq!(attributes(&sets[0].attributes)[0], ("by(resource.service.name)", text("web")));
}

#[test]
fn structure_and_the_parent_are_shown_when_mentioned() {
    let query = "{ parent.a = 2 } | select(nestedSetLeft, nestedSetParent, span:childCount, \
                 parent.resource.service.name)";
    let found = search(query, &[tree()]).unwrap();
    let span = &found[0].span_sets[0].spans[0];
    assert_eq!(
        attributes(&span.attributes),
        [
            ("parent.a", Value::IntValue(2)),
            ("nestedSetLeft", Value::IntValue(3)),
            ("nestedSetParent", Value::IntValue(2)),
            ("span:childCount", Value::IntValue(0)),
            ("parent.service.name", text("shop")),
        ]
    );
}

#[test]
fn several_spansets_on_a_side_of_a_structural_operator_are_an_error() {
    let error = search("({} | by(name)) >> {}", &[tree()]).unwrap_err();
    assert!(error.to_string().contains("coalesce()"), "{error}");
    assert_eq!(error.kind(), ErrorKind::Invalid);
    assert_eq!(
        search("({} | by(name) | coalesce()) > { name = `op4` }", &[tree()]).unwrap().len(),
        1
    );
    // Each group is a spanset of its own.
    assert!(search("{} | by(name) | { name = `op1` } > {}", &[tree()]).unwrap().is_empty());
}

#[test]
fn division_by_zero_in_a_scalar_fails_and_nil_compares_with_nothing() {
    let error = search("{} | count() / 0 > 1", &[tree()]).unwrap_err();
    assert!(error.to_string().contains("division by zero"), "{error}");
    assert!(search("{} | avg(span.nothing) != 1", &[tree()]).unwrap().is_empty());
}

#[test]
fn unsatisfiable_queries_have_empty_plans() {
    for query in
        ["{ false } >> {}", "{} && { false }", "{} | { 1 = 2 }", "({ false } | count()) >= 0"]
    {
        assert!(SearchPlan::from_request(&request(query)).unwrap().is_empty(), "{query}");
    }
    for query in ["{ false } !>> {}", "{} || { false }", "{} | by(name)", "count() > 1"] {
        assert!(!SearchPlan::from_request(&request(query)).unwrap().is_empty(), "{query}");
    }
}
