//! Which reads a query makes, and what happens if they fail.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use clew_block::{BlockFooter, SectionKind, SpanTable};
use clew_bucket::faults::{FaultPlan, StorageFault};
use clew_bucket::{Bucket, BucketOperation};
use clew_engine::{
    BlockCache, BlockLocation, BlockReader, QueryError, QueryLimits, SpanSource, decode_ids,
    encode_ids,
};
use clew_model::{ErrorKind, TenantBlock, Trace, TraceId};
use clew_proto::query::v1::{FetchRequest, TagNamesRequest};
use clew_runtime::Deps;

use super::counting_source::CountingSource;
use super::fixture::{Fixture, plan, put_block};
use super::spans::{AttributeValue, Resource, SpanModel, TraceModel, later_span, span_table};

/// A table of traces with one span each. The number is used as ID and start.
pub fn table(ids: impl IntoIterator<Item = u8>, mark: bool) -> SpanTable {
    let trace = |id| {
        let span = SpanModel { id: 1, start: u64::from(id) * 1000, duration: 10, ..later_span() };
        TraceModel { id, spans: vec![span] }
    };
    let mut table = span_table(&Vec::from_iter(ids.into_iter().map(trace)));
    if mark {
        (0..table.trace_count()).for_each(|ordinal| table.mark_split(ordinal));
    }
    table
}

fn setup() -> Fixture {
    setup_with(&BlockCache::new(1 << 20))
}

fn setup_with(cache: &BlockCache) -> Fixture {
    Fixture::with(cache, QueryLimits { sources_at_once: 1, ..QueryLimits::default() })
}

pub fn ids(response: &clew_proto::query::v1::SearchResponse) -> Vec<u8> {
    response.traces.iter().map(|found| found.trace_id[0]).collect()
}

#[tokio::test]
async fn old_blocks_are_not_opened_when_new_ones_have_enough() {
    let fixture = setup();
    let old = CountingSource::new(fixture.block("old", &table(1..40, false)).await);
    let new = CountingSource::new(fixture.block("new", &table(50..150, false)).await);
    let sources: [Arc<dyn SpanSource>; 2] = [old.clone(), new.clone()];
    let outcome = fixture.engine.search(&sources, &plan("{}", 3)).await.unwrap();
    assert_eq!(ids(&outcome.response), [149, 148, 147]);
    let counts = |source: &CountingSource| {
        (source.selects.load(Ordering::Relaxed), source.fetched.load(Ordering::Relaxed))
    };
    assert_eq!((counts(&old), old.reads()), ((0, 0), 0));
    assert_eq!(counts(&new), (1, 3));
    // The tail, the trace table, and all parts of the index together.
    assert_eq!(outcome.response.inspected.unwrap().reads, 3);

    // If the new source does not have enough matches, the old one is searched as well.
    let outcome = fixture.engine.search(&sources, &plan("{ name != nil }", 120)).await.unwrap();
    assert_eq!(ids(&outcome.response).len(), 120);
    assert_eq!(ids(&outcome.response)[99..102], [50, 39, 38]);
}

#[tokio::test]
async fn a_spans_own_value_hides_that_of_its_resource_also_among_alternatives() {
    let fixture = setup();
    let resource = Resource { a: Some(AttributeValue::Int(0)), ..later_span().resource };
    let span = SpanModel {
        id: 1,
        a: Some(AttributeValue::Text("y".to_owned())),
        resource,
        ..later_span()
    };
    let table = span_table([&TraceModel { id: 1, spans: vec![span] }]);
    let sources = [fixture.block("block", &table).await];
    for (query, expected) in [
        ("{ .a >= 0 }", &[][..]),
        ("{ .a >= 0 || .b < 2 }", &[]),
        ("{ .b < 2 || .a >= 0 || .a = `x` }", &[]),
        ("{ .a = `y` || .b < 2 }", &[1]),
        ("{ resource.a >= 0 || .b < 2 }", &[1]),
    ] {
        let outcome = fixture.engine.search(&sources, &plan(query, 5)).await.unwrap();
        assert_eq!(ids(&outcome.response), expected, "{query}");
    }
}

#[tokio::test]
async fn fragments_too_old_for_the_response_are_not_candidates() {
    let fixture = setup();
    let sources = [fixture.block("block", &table(1..40, false)).await];
    let split = [35u8, 30].map(|id| TraceId([id; 16]));
    let plan = plan("{}", 5).with_split(split);
    let outcome = fixture.engine.search(&sources, &plan).await.unwrap();
    assert_eq!(ids(&outcome.response), [39, 38, 37, 36, 34]);
    let named = decode_ids(&outcome.response.split_candidates).unwrap();
    assert_eq!(named, [TraceId([35; 16])]);
}

#[tokio::test]
async fn traces_of_one_start_are_ordered_by_id_over_all_sources() {
    let fixture = setup();
    // Blocks that end as early as possible.
    let span = SpanModel { id: 1, duration: 0, ..later_span() };
    let mut sources = Vec::new();
    for id in [9u8, 3, 6] {
        let table = span_table([&TraceModel { id, spans: vec![span.clone()] }]);
        let block = put_block(&fixture.bucket, &format!("block-{id}"), &table).await;
        assert_eq!(block.place.max_time.0, span.start);
        sources.push(fixture.open(block));
    }
    let outcome = fixture.engine.search(&sources, &plan("{}", 2)).await.unwrap();
    assert_eq!(ids(&outcome.response), [3, 6]);
}

#[tokio::test]
async fn a_second_fetch_is_served_from_the_cache() {
    let fixture = setup();
    let block = put_block(&fixture.bucket, "block", &table(1..40, false)).await;
    let request =
        FetchRequest { trace_ids: encode_ids(&[TraceId([7; 16])]).into(), ..Default::default() };
    let mut reads = Vec::new();
    for _ in 0..2 {
        let sources = [fixture.open(block.clone())];
        let outcome = fixture.engine.fetch(&sources, &request).await.unwrap();
        let traces = Trace::decode(&outcome.response.traces).unwrap();
        assert_eq!((traces.len(), traces[0].id), (1, TraceId([7; 16])));
        reads.push(outcome.response.inspected.unwrap().reads);
    }
    // The tail, and one page with its columns, which are close to it.
    assert_eq!(reads, [2, 0]);
}

/// Searches, fetches all traces eight times, and searches again. Returns the number of reads of
/// each fetch, and of the last search.
async fn reads_of_pages_and_index(cache: &BlockCache) -> (Vec<u64>, u64) {
    let fixture = setup_with(cache);
    let sources = [fixture.block("block", &table(1..200, false)).await];
    let all: Vec<_> = (1..200).map(|id| TraceId([id; 16])).collect();
    let all = FetchRequest { trace_ids: encode_ids(&all).into(), ..Default::default() };
    let none = plan("{ name = `never` }", 5);
    fixture.engine.search(&sources, &none).await.unwrap();
    let mut reads = Vec::new();
    for _ in 0..8 {
        let outcome = fixture.engine.fetch(&sources, &all).await.unwrap();
        reads.push(outcome.response.inspected.unwrap().reads);
    }
    let found = fixture.engine.search(&sources, &none).await.unwrap();
    (reads, found.response.inspected.unwrap().reads)
}

#[tokio::test]
async fn pages_do_not_evict_indexes() {
    let ample = BlockCache::new(1 << 30);
    reads_of_pages_and_index(&ample).await;
    let (pages, index) = reads_of_pages_and_index(&BlockCache::new(ample.bytes() * 9 / 10)).await;
    assert!(pages.iter().all(|reads| *reads > 0), "all pages fit: {pages:?}");
    assert_eq!(index, 0);
}

#[tokio::test]
async fn split_ids_cost_no_read_when_the_catalog_knows_of_none() {
    let fixture = setup();
    let source = fixture.block("none", &table(1..9, false)).await;
    assert_eq!((source.split_ids().await.unwrap().len(), source.reads()), (0, 0));
    let source = fixture.block("all", &table(1..9, true)).await;
    assert_eq!((source.split_ids().await.unwrap().len(), source.reads()), (8, 1));
}

#[tokio::test]
async fn a_search_of_a_small_block_costs_three_reads() {
    let fixture = setup();
    let sources = [fixture.block("block", &table(1..9, false)).await];
    let found = fixture.engine.search(&sources, &plan("{ name = `never` }", 5)).await.unwrap();
    // The tail, the traces, and all sections of the index together.
    assert_eq!(found.response.inspected.unwrap().reads, 3);
}

#[tokio::test]
async fn a_catalog_that_knows_a_shorter_tail_costs_one_more_read() {
    let fixture = setup();
    let block = put_block(&fixture.bucket, "block", &table(1..9, true)).await;
    let source = fixture
        .open(BlockLocation { place: TenantBlock { tail_length: 30, ..block.place }, ..block });
    assert_eq!(source.split_ids().await.unwrap().len(), 8);
    // The trailer has the footer's length, and the footer that of the tail.
    assert!((2..=3).contains(&source.reads()));
}

#[tokio::test]
async fn a_corrupt_block_is_reported_and_the_others_are_searched() {
    let fixture = setup();
    let good = put_block(&fixture.bucket, "good", &table(50..60, false)).await;
    let block = put_block(&fixture.bucket, "old", &table(1..9, false)).await;
    let object =
        fixture.bucket.get_range("old", 0..block.place.offset + block.place.length).await.unwrap();
    // A search in a small block does not read the narrow columns.
    let footer = BlockFooter::parse(&object).unwrap();
    let range = |kind| footer.section_range(kind).unwrap();
    let narrow = range(SectionKind::Seconds).start..range(SectionKind::QuantizedDurations).end;
    for at in (0..block.place.length).filter(|at| !narrow.contains(at)) {
        let mut damaged = object.to_vec();
        damaged[usize::try_from(block.place.offset + at).unwrap()] ^= 0x10;
        let key = format!("damaged-{at}");
        fixture.bucket.put_new(&key, damaged.into()).await.unwrap();
        let damaged = BlockLocation { object: Arc::from(key.as_str()), ..block.clone() };
        let sources = [fixture.open(good.clone()), fixture.open(damaged.clone())];
        // Only pages have links.
        let outcome =
            fixture.engine.search(&sources, &plan("{ !(link.a = 1) }", 100)).await.unwrap();
        let [failure] = &outcome.failed[..] else { panic!("byte {at}: {:?}", outcome.failed) };
        assert_eq!(failure.error.kind(), ErrorKind::Corrupt, "byte {at}: {}", failure.error);
        assert_eq!(&*failure.source, format!("{key}@{}", block.place.offset));
        assert!(failure.error.to_string().starts_with(&format!("{key}@")));
        assert_eq!(ids(&outcome.response), [59, 58, 57, 56, 55, 54, 53, 52, 51, 50]);
    }
}

/// A fault that changes nothing, to let a read pass.
const NO_FAULT: StorageFault = StorageFault::Truncate(usize::MAX);

/// A reader with empty caches over a bucket with faulty reads.
fn faulty_reader(bucket: &Bucket, plan: &FaultPlan) -> BlockReader {
    let deps = Deps::system(2);
    let bucket = bucket.clone().with_faults(plan, &deps.clock);
    BlockReader::new(bucket, BlockCache::new(1 << 20), deps.tasks)
}

#[tokio::test]
async fn a_corrupt_read_is_retried_once() {
    let fixture = setup();
    let block = put_block(&fixture.bucket, "block", &table(1..9, true)).await;
    let all: Vec<TraceId> = (1..9).map(|id| TraceId([id; 16])).collect();
    let mut garbled = 0;
    for whole in 0..20 {
        for times in [1, 2] {
            let faults = FaultPlan::new();
            for _ in 0..whole {
                faults.inject(BucketOperation::Get, NO_FAULT);
            }
            for _ in 0..times {
                faults.inject(BucketOperation::Get, StorageFault::Garble);
            }
            let reader = faulty_reader(&fixture.bucket, &faults);
            let sources: [Arc<dyn SpanSource>; 1] = [Arc::new(reader.source(block.clone()))];
            let found =
                fixture.engine.search(&sources, &plan("{ name != nil }", 50)).await.unwrap();
            let fetched = fixture.engine.fetch_traces(&sources, &all).await.unwrap();
            if faults.pending() > 0 {
                continue;
            }
            garbled += 1;
            let failed = found.failed.iter().chain(&fetched.failed);
            let kinds: Vec<ErrorKind> = failed.map(|failure| failure.error.kind()).collect();
            match times {
                1 => {
                    assert!(kinds.is_empty(), "read {whole}: {kinds:?}");
                    assert_eq!(ids(&found.response).len(), 8, "read {whole}");
                    assert_eq!(fetched.response.traces.len(), 8, "read {whole}");
                }
                // Parts that are read concurrently share the two faults.
                _ => {
                    assert!(kinds.iter().all(|kind| *kind == ErrorKind::Corrupt), "{kinds:?}");
                    assert!(whole > 0 || !kinds.is_empty(), "the tail was damaged twice");
                }
            }
        }
    }
    assert!(garbled >= 6, "the tail, the traces, the index and the pages: {garbled}");
}

#[tokio::test]
async fn a_block_that_differs_from_the_catalog_is_corrupt() {
    let fixture = setup();
    let one = put_block(&fixture.bucket, "one", &table(1..9, false)).await;
    let other = put_block(&fixture.bucket, "other", &table(11..19, false)).await;
    assert_eq!((one.place.traces, one.place.spans), (other.place.traces, other.place.spans));
    let (min_time, max_time) = (one.place.min_time, one.place.max_time);
    let swapped =
        BlockLocation { place: TenantBlock { min_time, max_time, ..other.place }, ..other };
    let flushed = BlockLocation { flush: Some((1, 77)), ..one };
    for wrong in [swapped, flushed] {
        let sources = [fixture.open(wrong)];
        let found = fixture.engine.search(&sources, &plan("{}", 50)).await.unwrap();
        let [failure] = &found.failed[..] else { panic!("{:?}", found.response) };
        assert_eq!(failure.error.kind(), ErrorKind::Corrupt, "{}", failure.error);
    }
}

#[tokio::test]
async fn a_missing_object_is_named_in_every_kind_of_query() {
    let fixture = setup();
    let block = put_block(&fixture.bucket, "block", &table(1..9, true)).await;
    let gone = BlockLocation { object: Arc::from("gone"), ..block };
    let sources = [fixture.open(gone)];
    let names = fixture.engine.tag_names(&sources, &TagNamesRequest::default()).await.unwrap();
    let found = fixture.engine.search(&sources, &plan("{}", 5)).await.unwrap();
    let fetched = fixture.engine.fetch_traces(&sources, &[TraceId([1; 16])]).await.unwrap();
    for failed in [names.failed, found.failed, fetched.failed] {
        assert_eq!(failed.len(), 1);
        assert_eq!(&*failed[0].source, "gone@22");
        assert_eq!(failed[0].error.kind(), ErrorKind::NotFound);
    }
    assert!(sources[0].split_ids().await.is_err());
}

#[tokio::test]
async fn a_fetch_is_bounded() {
    let limits = QueryLimits { fetched_bytes_max: 10, ..QueryLimits::default() };
    let fixture = Fixture::with(&BlockCache::new(1 << 20), limits);
    let sources = [fixture.block("block", &table(1..9, true)).await];
    let error = fixture.engine.fetch_traces(&sources, &[TraceId([1; 16])]).await.unwrap_err();
    assert!(matches!(error, QueryError::LimitExceeded { limit: 10, .. }), "{error}");
}

#[test]
fn queries_can_be_run_on_any_thread() {
    fn check<T: Send>(_: &T) {}
    let fixture = setup();
    let sources = Vec::new();
    let plan = plan("{}", 1);
    check(&fixture.engine.search(&sources, &plan));
    check(&fixture.engine.fetch_traces(&sources, &[]));
    check(&fixture.engine.tag_names(&sources, &TagNamesRequest::default()));
    let request = clew_proto::query::v1::TagValuesRequest::default();
    check(&fixture.engine.tag_values(&sources, &request));
}
