//! Split traces that are evaluated from the indexes.

use std::sync::Arc;

use clew_block::SpanTable;
use clew_model::TraceId;
use clew_proto::query::v1::Piece;
use clew_proto::query::v1::piece::{Passing, Shown};
use clew_query::{
    BlockCache, BlockReader, QueryEngine, QueryLimits, SearchPlan, SpanSource, TableSource,
    evaluate_split_traces,
};
use clew_runtime::Deps;
use clew_storage::Bucket;
use proptest::prelude::*;

use super::failures::plan;
use super::run;
use super::spans::{AttributeValue, Resource, SpanModel, TraceModel, encode, later_span};
use super::world::put_block;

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
    let mut table = SpanTable::new(3);
    let trace = TraceModel { id: TRACE, spans };
    for span in &trace.spans {
        for ordinal in table.push(&encode(&trace, span)).unwrap().new_traces {
            table.mark_split(ordinal);
        }
    }
    table
}

/// A trace in two blocks and a head.
struct SplitTraceFixture {
    engine: QueryEngine,
    sources: Vec<Arc<dyn SpanSource>>,
}

impl SplitTraceFixture {
    async fn build(blocks: [Vec<SpanModel>; 2], head: Vec<SpanModel>) -> SplitTraceFixture {
        let deps = Deps::system(2);
        let bucket = Bucket::memory(&deps);
        let tasks = deps.tasks;
        let reader = BlockReader::new(bucket.clone(), BlockCache::new(1 << 20), tasks.clone());
        let mut sources: Vec<Arc<dyn SpanSource>> = Vec::new();
        for (at, spans) in blocks.into_iter().enumerate() {
            let block = put_block(&bucket, &format!("block-{at}"), &table(spans)).await;
            sources.push(Arc::new(reader.source(block)));
        }
        let table = table(head);
        let rows = table.row_count();
        sources.push(Arc::new(TableSource::sealed("head", Arc::new(table), rows, tasks.clone())));
        SplitTraceFixture { engine: QueryEngine::new(tasks, QueryLimits::default()), sources }
    }

    async fn partial_matches(&self, plan: &SearchPlan) -> (Vec<Piece>, Vec<TraceId>) {
        let partial = self.engine.partial_matches(&self.sources, plan, &[id()]).await.unwrap();
        assert!(partial.failed.is_empty(), "{:?}", partial.failed);
        (partial.response.pieces, partial.response.unjudged)
    }
}

fn id() -> TraceId {
    TraceId([TRACE; 16])
}

fn shop() -> SplitTraceFixture {
    run(SplitTraceFixture::build(
        [
            vec![span(1, 0, "shop", 0), span(2, 1, "cart", 0)],
            vec![span(3, 2, "db", 2), span(4, 3, "db", 0), span(9, 8, "gone", 2)],
        ],
        vec![span(5, 4, "db", 2), span(6, 1, "cart", 0)],
    ))
}

#[test]
fn partial_matches_agree_with_decoded_spans() {
    let shop = shop();
    run(async {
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
            ("{ status != error } >> { resource.service.name !~ `shop|cart` }", true),
        ] {
            let plan = plan(query, 20);
            assert!(plan.supports_partial_matches(), "{query}");
            let (pieces, unjudged) = shop.partial_matches(&plan).await;
            assert_eq!((pieces.len(), unjudged.len()), (3, 0), "{query}");
            let (partial, undecided) = evaluate_split_traces(pieces, &plan);
            assert_eq!(undecided, [], "{query}");
            let whole = shop.engine.fetch_traces(&shop.sources, &[id()]).await.unwrap();
            let traces = whole.response.traces;
            let whole = shop.engine.search_traces(traces, &plan).await.unwrap();
            assert_eq!(partial.traces, whole.traces, "{query}");
            assert_eq!(partial.traces.len(), usize::from(found), "{query}");
        }
    });
}

#[test]
fn partial_matches_read_no_pages() {
    let shop = shop();
    run(async {
        let plan = plan("{ resource.service.name = `shop` } >> { status = error }", 20);
        let before: u64 = shop.sources.iter().map(|source| source.reads()).sum();
        shop.partial_matches(&plan).await;
        let read: u64 = shop.sources.iter().map(|source| source.reads()).sum();
        // Of each block, only its tail, its trace table and its index are read.
        assert!(read - before <= 6, "{} reads", read - before);
        let (pieces, _) = shop.partial_matches(&plan).await;
        assert_eq!(shop.sources.iter().map(|source| source.reads()).sum::<u64>(), read);
        assert_eq!(pieces.len(), 3);
    });
}

#[test]
fn ambiguous_partial_matches_fall_back_to_decoding() {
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
    run(async {
        let plan = plan(query, 20);
        for scattered in [two_versions.await, two_roots.await, shared.await] {
            let (pieces, unjudged) = scattered.partial_matches(&plan).await;
            assert_eq!((pieces.len(), unjudged.len()), (3, 0));
            let (partial, undecided) = evaluate_split_traces(pieces, &plan);
            assert_eq!((partial.traces.len(), undecided), (0, vec![id()]));
        }
    });
}

#[test]
fn inexact_searches_do_not_use_partial_matches() {
    for query in
        ["{ } | by(name)", "{ !(span.a = 3) }", "{ trace:rootName = `x` }", "{ link.a = `x` }"]
    {
        assert!(!plan(query, 20).supports_partial_matches(), "{query}");
    }
}

/// A change that makes a partial match malformed.
#[derive(Debug, Clone)]
enum Corruption {
    Parents(Vec<u32>),
    Absent(Vec<u8>),
    Ids(Vec<u8>),
    Starts(Vec<u64>),
    Durations(Vec<u64>),
    Passing(Vec<(bool, Vec<u32>)>),
    Shown(Vec<u32>),
}

fn corruptions() -> impl Strategy<Value = (usize, Corruption)> {
    let place = || prop_oneof![0u32..6, any::<u32>()];
    let places = move || prop::collection::vec(place(), 0..5);
    let corruption = prop_oneof![
        places().prop_map(Corruption::Parents),
        prop::collection::vec(any::<u8>(), 0..20).prop_map(Corruption::Absent),
        prop::collection::vec(0u8..4, 0..40).prop_map(Corruption::Ids),
        prop::collection::vec(any::<u64>(), 0..4).prop_map(Corruption::Starts),
        prop::collection::vec(any::<u64>(), 0..4).prop_map(Corruption::Durations),
        prop::collection::vec((any::<bool>(), places()), 0..4).prop_map(Corruption::Passing),
        places().prop_map(Corruption::Shown),
    ];
    (0usize..3, corruption)
}

proptest! {
    /// Partial matches from another release, or corrupted in transit, must never crash the root.
    #[test]
    fn corrupt_partial_matches_do_not_panic(
        corruptions in prop::collection::vec(corruptions(), 1..4),
    ) {
        let shop = shop();
        let plan = plan("{ resource.service.name = `shop` } >> { status = error }", 20);
        let (mut pieces, _) = run(shop.partial_matches(&plan));
        for (at, corruption) in corruptions {
            let piece = &mut pieces[at];
            match corruption {
                Corruption::Parents(parents) => piece.parents = parents,
                Corruption::Absent(ids) => piece.absent_parents = ids.into(),
                Corruption::Ids(ids) => piece.span_ids = ids.into(),
                Corruption::Starts(starts) => piece.starts = starts,
                Corruption::Durations(durations) => piece.durations = durations,
                Corruption::Passing(passing) => {
                    let passing = passing.into_iter();
                    piece.passing = passing.map(|(all, spans)| Passing { all, spans }).collect();
                }
                Corruption::Shown(places) => {
                    let places = places.into_iter();
                    piece.shown = places.map(|place| Shown { place, span: None }).collect();
                }
            }
        }
        let (partial, undecided) = evaluate_split_traces(pieces, &plan);
        prop_assert!(partial.traces.len() + undecided.len() <= 1);
    }
}
