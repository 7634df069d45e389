//! Split traces are evaluated on projections, which blocks build without reading pages.

use std::sync::Arc;

use clew_block::SpanTable;
use clew_engine::{FetchedTraces, QueryEngine, SearchPlan, SpanSource, merge_projections};
use clew_model::TraceId;

use super::fixture::{Fixture, complete, plan};
use super::spans::{AttributeValue, Resource, SpanModel, TraceModel, later_span, span_table};

const TRACE: u8 = 7;

fn span(id: u8, parent: u8, service: &str, status: u8) -> SpanModel {
    SpanModel {
        id,
        parent,
        status,
        start: u64::from(id) * 10,
        duration: u64::from(id),
        name: format!("span {id}"),
        a: Some(AttributeValue::Int(i64::from(id))),
        resource: Resource { service: Some(service.to_owned()), a: None },
        ..later_span()
    }
}

fn table(spans: Vec<SpanModel>) -> SpanTable {
    let mut table = span_table([&TraceModel { id: TRACE, spans }]);
    table.mark_split(0);
    table
}

/// A trace in two blocks and a head.
struct SplitTraceFixture {
    engine: QueryEngine,
    sources: Vec<Arc<dyn SpanSource>>,
}

impl SplitTraceFixture {
    async fn build(blocks: [Vec<SpanModel>; 2], head: Vec<SpanModel>) -> SplitTraceFixture {
        let (fixture, mut sources) = (Fixture::new(), Vec::new());
        for (at, spans) in blocks.into_iter().enumerate() {
            sources.push(fixture.block(&format!("block-{at}"), &table(spans)).await);
        }
        sources.push(fixture.head(table(head)));
        SplitTraceFixture { engine: fixture.engine, sources }
    }

    async fn project(&self, plan: &SearchPlan) -> FetchedTraces {
        let ids = [id()];
        let projected = self.engine.project_traces(&self.sources, &ids, plan.projection()).await;
        let projected = complete(projected.unwrap());
        let (traces, unjudged) = merge_projections(projected.traces);
        FetchedTraces { traces, unjudged, ..projected }
    }

    fn reads(&self) -> u64 {
        self.sources.iter().map(|source| source.reads()).sum()
    }
}

fn id() -> TraceId {
    TraceId([TRACE; 16])
}

async fn shop() -> SplitTraceFixture {
    let blocks = [
        vec![span(1, 0, "shop", 0), span(2, 1, "cart", 0)],
        vec![span(3, 2, "db", 2), span(4, 3, "db", 0), span(9, 8, "gone", 2)],
    ];
    SplitTraceFixture::build(blocks, vec![span(5, 4, "db", 2), span(6, 1, "cart", 0)]).await
}

#[tokio::test]
async fn projections_give_the_same_results_as_whole_spans() {
    let shop = shop().await;
    for (query, found) in [
        ("{ resource.service.name = `shop` } >> { status = error }", true),
        ("{ resource.service.name = `shop` } > { resource.service.name = `cart` }", true),
        ("{ resource.service.name = `shop` } > { status = error }", false),
        ("{ resource.service.name = `cart` } &>> { status = error }", true),
        ("{ resource.service.name = `db` } ~ { resource.service.name = `shop` }", false),
        ("{ resource.service.name = `cart` } ~ { resource.service.name = `cart` }", true),
        ("{ resource.service.name = `shop` } !>> { status = error }", true),
        ("{ status = error } | count() > 2 | avg(duration) > 1ns", true),
        ("{ status = error } | count() > 3", false),
        ("{ status = error } && { resource.service.name = `shop` }", true),
        ("{ resource.service.name = `nobody` } || { name = `span 5` }", true),
        ("{ span.a = 3 && resource.service.name = `db` }", true),
        ("{ duration > 4ns } | select(span.a, name)", true),
        ("{ } | count() = 7", true),
        ("{ } >> { }", true),
        ("{ } | by(name)", true),
        ("{ !(span.a = 3) }", true),
        ("{ trace:rootName = `span 1` }", true),
        ("{ link.a = `x` }", false),
        ("{ status != error } >> { resource.service.name !~ `shop|cart` }", true),
    ] {
        let plan = plan(query, 20);
        let projected = shop.project(&plan).await;
        assert_eq!(projected.unjudged, [], "{query}");
        let projected = shop.engine.search_traces(projected.traces, &plan).await.unwrap();
        let whole = shop.engine.fetch_traces(&shop.sources, &[id()]).await.unwrap();
        let traces = whole.response.traces;
        let whole = shop.engine.search_traces(traces, &plan).await.unwrap();
        assert_eq!(projected.traces, whole.traces, "{query}");
        assert_eq!(projected.traces.len(), usize::from(found), "{query}");
    }
}

#[tokio::test]
async fn projections_have_only_the_named_attributes() {
    let shop = shop().await;
    let bytes = async |query| shop.project(&plan(query, 20)).await.inspected.bytes;
    assert!(bytes("{ } >> { status = error }").await < bytes("{ } >> { span.a = 3 }").await);
}

#[tokio::test]
async fn projections_read_no_pages() {
    let shop = shop().await;
    let plan = plan("{ resource.service.name = `shop` } >> { status = error }", 20);
    let before = shop.reads();
    shop.project(&plan).await;
    let read = shop.reads();
    // Of each block, only its tail, its trace table and its index are read.
    assert!(read - before <= 6, "{} reads", read - before);
    let projected = shop.project(&plan).await;
    assert_eq!(shop.reads(), read);
    assert_eq!(projected.traces[0].spans.len(), 7);
}

#[tokio::test]
async fn conflicting_fragments_need_whole_spans() {
    let query = "{ resource.service.name = `shop` } >> { status = error }";
    let two_versions = SplitTraceFixture::build(
        [vec![span(1, 0, "shop", 0)], vec![span(2, 1, "db", 2)]],
        vec![SpanModel { status: 0, ..span(2, 1, "db", 0) }],
    );
    let two_roots = SplitTraceFixture::build(
        [vec![span(1, 0, "shop", 0)], vec![span(2, 0, "shop", 0)]],
        vec![span(3, 2, "db", 2)],
    );
    // Both sides of a call with the same ID, and a child of it elsewhere.
    let client = SpanModel { kind: 3, ..span(2, 1, "shop", 0) };
    let server = SpanModel { kind: 2, ..span(2, 1, "db", 0) };
    let shared = SplitTraceFixture::build(
        [vec![span(1, 0, "shop", 0)], vec![client, server]],
        vec![span(3, 2, "db", 2)],
    );
    let plan = plan(query, 20);
    for scattered in [two_versions.await, two_roots.await, shared.await] {
        let projected = scattered.project(&plan).await;
        assert_eq!((projected.traces.len(), projected.unjudged), (0, vec![id()]));
    }
}
