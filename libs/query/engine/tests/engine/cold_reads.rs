//! How many reads and sequential round trips a search takes with empty caches, and what a scan
//! decodes. Time is simulated: every read takes the same time, and nothing else takes any.

use std::ops::Range;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use clew_block::{BlockOptions, SpanTable};
use clew_bucket::faults::{FaultPlan, StorageFault};
use clew_bucket::simulated::{SimulatedStore, StorageFaultRates};
use clew_bucket::{Bucket, BucketOperation};
use clew_engine::{
    BlockCache, BlockLocation, BlockReader, MetricsPlan, QueryEngine, QueryLimits, SearchPlan,
    SpanSource,
};
use clew_model::TraceId;
use clew_model::otlp::SpanView;
use clew_model::otlp::writer::{SpanWriter, encode_request, encode_resource};
use clew_proto::query::v1::{Inspected, MetricsRequest, SearchRequest};
use clew_runtime::{Deps, Process, Rng};
use tokio::time::Instant;

use super::fixture::{complete, encode_block, plan, put_bytes};

const ROUND_TRIP: Duration = Duration::from_millis(200);
const TRACE_SPANS: u64 = 4;
const BLOCKS: u64 = 64;
/// Enough for `request.id` to have rare values.
const BLOCK_SPANS: u64 = 1_200;
const LARGE_SPANS: u64 = 40_000;

/// Random hexadecimal digits, 16 for each word.
fn digits(seed: u64, words: usize) -> String {
    let rng = Rng::seeded(seed);
    (0..words).map(|_| format!("{:016x}", rng.next_u64())).collect()
}

fn request_id(n: u64) -> String {
    digits(n, 14)
}

/// Span number `n` starts at `n + 1`.
fn span(n: u64) -> Vec<u8> {
    let id = u128::from((n / TRACE_SPANS + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15));
    let mut span = SpanWriter::new(id.to_be_bytes(), (n + 1).to_be_bytes());
    span.name(if n.is_multiple_of(10_000) { "seldom" } else { "often" })
        .times(n + 1, n + 1)
        .attribute("request.id", request_id(n));
    if n.is_multiple_of(100) {
        span.event(n + 1, "", [("stack", format!("{} order {n}.", "at Frame ".repeat(40)))]);
    }
    span.finish()
}

fn block(spans: Range<u64>) -> Vec<u8> {
    block_from_request(encode_request(&[], spans.map(span)))
}

fn block_from_request(request: Vec<u8>) -> Vec<u8> {
    let mut table = SpanTable::new(1);
    table.push(&request.into()).unwrap();
    let options = BlockOptions { page_bytes: 64 << 10, rollup: None, ..BlockOptions::default() };
    encode_block(&table, &options)
}

static MANY: LazyLock<Vec<Vec<u8>>> = LazyLock::new(|| {
    (0..BLOCKS).map(|at| block(at * BLOCK_SPANS..(at + 1) * BLOCK_SPANS)).collect()
});

/// Each block has a late trace, which is among the newest of the next block.
static OVERLAPPING: LazyLock<Vec<Vec<u8>>> = LazyLock::new(|| {
    let spans = |at: u64| {
        let (start, late) = (at * BLOCK_SPANS, (at + 2) * BLOCK_SPANS - 3 * TRACE_SPANS);
        let own = (start..start + BLOCK_SPANS).filter(|n| n % BLOCK_SPANS / TRACE_SPANS != 297);
        own.chain((late..late + TRACE_SPANS).filter(move |_| at < 15))
    };
    (0..16).map(|at| block_from_request(encode_request(&[], spans(at).map(span)))).collect()
});

static LARGE: LazyLock<Vec<Vec<u8>>> = LazyLock::new(|| vec![block(0..LARGE_SPANS)]);

/// Every span has a large resource of its own, so the tail is mostly resources.
static MANY_PODS: LazyLock<Vec<Vec<u8>>> = LazyLock::new(|| {
    let of_pod = |n| encode_request(&encode_resource([("pod", digits(n, 64))]), [span(n)]);
    vec![block_from_request((0..400).flat_map(of_pod).collect())]
});

struct SlowBucket {
    deps: Deps,
    bucket: Bucket,
    faults: FaultPlan,
    blocks: Vec<BlockLocation>,
    engine: QueryEngine,
    cache: BlockCache,
}

/// What a search found, and what it cost.
#[derive(Debug)]
struct SearchCost {
    /// The number of the first span of each trace.
    found: Vec<u64>,
    round_trips: u128,
    inspected: Inspected,
    /// The reads of each block.
    reads: Vec<u64>,
}

#[allow(clippy::disallowed_methods, reason = "the time of the runtime is simulated")]
fn now() -> Instant {
    Instant::now()
}

/// The longest chain of reads since then.
fn round_trips_since(start: Instant) -> u128 {
    (now() - start).as_millis() / ROUND_TRIP.as_millis()
}

/// Runs a test in a simulated process, whose CPU work takes no time.
fn simulate<F>(blocks: &'static [Vec<u8>], test: fn(SlowBucket) -> F)
where
    F: Future<Output = ()> + Send + 'static,
{
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_time().start_paused(true).build().unwrap().block_on(async {
        let process = Process::new(Rng::seeded(1));
        process.spawn(async move { test(SlowBucket::new(blocks).await).await }).await.unwrap();
    });
}

impl SlowBucket {
    async fn new(stored: &[Vec<u8>]) -> SlowBucket {
        let (deps, store, faults) = (Deps::system(2), SimulatedStore::default(), FaultPlan::new());
        let (delay_min, delay_max) = (ROUND_TRIP, ROUND_TRIP);
        store.set_fault_rates(StorageFaultRates {
            delay_min,
            delay_max,
            ..StorageFaultRates::NONE
        });
        let bucket = Bucket::simulated(&store, "querier", &deps).with_faults(&faults, &deps.clock);
        let mut blocks = Vec::new();
        for (at, block) in stored.iter().enumerate() {
            blocks.push(put_bytes(&bucket, &format!("block-{at}"), block).await);
        }
        let engine = QueryEngine::new(deps.tasks.clone(), QueryLimits::default());
        SlowBucket { deps, bucket, faults, blocks, engine, cache: BlockCache::new(1 << 30) }
    }

    fn sources(&self) -> Vec<Arc<dyn SpanSource>> {
        let reader =
            BlockReader::new(self.bucket.clone(), self.cache.clone(), self.deps.tasks.clone());
        let reader = reader.with_parts_above(0).with_read_memory(self.deps.reads.limit());
        reader.sources(self.blocks.iter().cloned()).map(|source| Arc::new(source) as _).collect()
    }

    async fn search_cold(&mut self, query: &str) -> SearchCost {
        self.cache = BlockCache::new(1 << 30);
        self.search(&plan(query, 20)).await
    }

    async fn search(&self, plan: &SearchPlan) -> SearchCost {
        let (sources, start) = (self.sources(), now());
        let search = Box::pin(self.engine.search(&sources, plan));
        let response = complete(self.deps.reads.run_root("tenant", search).await.unwrap());
        SearchCost {
            found: response.traces.iter().map(|found| found.start_unix_nanos - 1).collect(),
            round_trips: round_trips_since(start),
            inspected: response.inspected.unwrap(),
            reads: sources.iter().map(|source| source.reads()).collect(),
        }
    }
}

fn part_of_id(n: u64) -> String {
    format!("span.request.id =~ `.*{}.*`", &request_id(n)[5..21])
}

#[test]
fn a_selective_search_of_64_blocks_takes_few_round_trips() {
    simulate(&MANY, |mut bucket| async move {
        let newest = BLOCKS * BLOCK_SPANS - TRACE_SPANS;
        let by_id = |n| format!("{{ span.request.id = `{}` }}", request_id(n));
        for (query, found) in [
            (by_id(8), vec![8]),
            (by_id(newest), vec![newest]),
            (by_id(u64::MAX), vec![]),
            ("{ event.stack =~ `.*NoSuchThing.*` }".to_owned(), vec![]),
        ] {
            let cost = bucket.search_cold(&query).await;
            assert_eq!(cost.found, found, "{query}");
            // The root may need one more, for the split set.
            assert!((3..=7).contains(&cost.round_trips), "{query}: {cost:?}");
            assert!(cost.reads.iter().all(|reads| (1..=10).contains(reads)), "{query}: {cost:?}");
        }
    });
}

#[test]
fn a_search_with_enough_new_matches_leaves_old_blocks_alone() {
    simulate(&MANY, |mut bucket| async move {
        // A condition that could have been selective costs the tails.
        for (query, reads) in [("{ name = `often` }", 0), ("{ span.request.id != nil }", 1)] {
            let cost = bucket.search_cold(query).await;
            assert_eq!(cost.found.len(), 20);
            assert_eq!(cost.reads[..60], [reads; 60], "{query}");
        }
    });
}

#[test]
fn a_search_with_enough_matches_only_waits_for_the_blocks_that_overlap_them() {
    simulate(&OVERLAPPING, |bucket| async move {
        let cost = bucket.search(&plan("{ name = `often` }", 5)).await;
        let newest = (1..=5).map(|traces| 16 * BLOCK_SPANS - traces * TRACE_SPANS);
        assert_eq!(cost.found, Vec::from_iter(newest));
        assert_eq!(cost.reads[..14], [0; 14]);
    });
}

#[test]
fn a_block_with_hardly_any_spans_in_the_range_does_not_widen_the_next_wave() {
    simulate(&OVERLAPPING, |bucket| async move {
        // The range has one trace of the last block.
        let end = 15 * BLOCK_SPANS + TRACE_SPANS;
        let request = SearchRequest {
            query: "{ name = `often` }".to_owned(),
            end_unix_nanos: end,
            limit: 5,
            spans_per_spanset: 1,
            ..SearchRequest::default()
        };
        let cost = bucket.search(&SearchPlan::from_request(&request).unwrap()).await;
        assert_eq!(cost.found, Vec::from_iter((1..=5).map(|traces| end - traces * TRACE_SPANS)));
        assert_eq!(cost.reads[..13], [0; 13]);
    });
}

#[test]
fn a_lookup_by_id_opens_64_blocks_at_once() {
    simulate(&MANY, |bucket| async move {
        let id = TraceId(u128::from(0x9e37_79b9_7f4a_7c15_u64).to_be_bytes());
        let start = now();
        let outcome = bucket.engine.fetch_traces(&bucket.sources(), &[id]).await.unwrap();
        assert_eq!(outcome.response.traces.len(), 1);
        assert_eq!(round_trips_since(start), 2);
    });
}

#[test]
fn a_scan_reads_large_ranges_at_once_and_decodes_no_trace() {
    simulate(&LARGE, |mut bucket| async move {
        let stack = "event.stack =~ `.*order 700[.].*`";
        for (query, found) in [
            (format!("{{ {} }}", part_of_id(4_000)), vec![4_000]),
            (format!("{{ {stack} }}"), vec![700]),
            (format!("{{ {stack} || {} }}", part_of_id(4_000)), vec![4_000, 700]),
        ] {
            let cost = bucket.search_cold(&query).await;
            let Inspected { reads, read_bytes, spans, .. } = cost.inspected;
            assert_eq!((&cost.found, spans), (&found, 0), "{query}");
            assert!(read_bytes > 4 << 20 && reads <= 10 + (read_bytes >> 20), "{query}: {cost:?}");
            assert!(cost.round_trips <= 9, "{query}: {cost:?}");
            let again = bucket.search(&plan(&query, 20)).await;
            assert_eq!((again.found, again.inspected.reads), (found, 0), "{query}");
        }
    });
}

#[test]
fn after_a_scan_without_a_match_other_blocks_are_not_sampled() {
    simulate(&LARGE, |mut bucket| async move {
        let older = put_bytes(&bucket.bucket, "copy", &LARGE[0]).await;
        bucket.blocks.push(older);
        let cost = bucket.search_cold("{ event.stack =~ `.*order 701[.].*` }").await;
        // Tails; terms, lists, rows, sample and scan of one block; four of these for the other.
        assert_eq!((cost.found.len(), cost.round_trips), (0, 10), "{cost:?}");
    });
}

#[test]
fn a_scan_skips_the_pages_that_the_rest_of_the_query_rules_out() {
    simulate(&LARGE, |mut bucket| async move {
        let part = part_of_id(10_000);
        for (query, start_unix_nanos, end_unix_nanos) in [
            (format!("{{ name = `seldom` && {part} }}"), 0, 0),
            (format!("{{ name = `seldom` }} && {{ {part} }}"), 0, 0),
            (format!("{{ {part} }}"), 10_000, 10_008),
        ] {
            let request =
                SearchRequest { query, start_unix_nanos, end_unix_nanos, ..Default::default() };
            bucket.cache = BlockCache::new(1 << 30);
            let plan = SearchPlan::from_request(&SearchRequest { limit: 20, ..request }).unwrap();
            assert_eq!(bucket.search(&plan).await.found, [10_000]);
            // Nearly adjacent pages are read together, so the cache shows best which were scanned.
            assert!(bucket.cache.bytes() < 3 << 20, "{plan:?}: {}", bucket.cache.bytes());
        }
    });
}

#[test]
fn common_matches_are_found_without_a_scan() {
    simulate(&LARGE, |mut bucket| async move {
        let cost = bucket.search_cold("{ span.request.id =~ `.*a.*` }").await;
        let newest = (1..=20).map(|at| LARGE_SPANS - at * TRACE_SPANS);
        assert_eq!(cost.found, Vec::from_iter(newest));
        assert!(cost.inspected.read_bytes < 3 << 20, "{cost:?}");
    });
}

#[test]
fn inequalities_are_decided_without_decoding_spans() {
    simulate(&LARGE, |mut bucket| async move {
        let seldom = [30_000, 20_000, 10_000, 0];
        for (filter, found) in [
            ("name != `often`", &seldom[..]),
            ("name !~ `of.*` && status != error && kind != server", &seldom),
            ("status != unset || kind != unspecified || span.request.id != 1", &[]),
        ] {
            let cost = bucket.search_cold(&format!("{{ {filter} }}")).await;
            assert_eq!((&*cost.found, cost.inspected.spans), (found, 0), "{filter}");
        }
    });
}

/// Rare texts are not sorted, so only decoding decides a range of them.
fn range_of_id(n: u64) -> String {
    format!("span.request.id >= `{0}` && span.request.id <= `{0}`", request_id(n))
}

#[test]
fn a_search_that_decodes_everything_reads_each_page_about_once() {
    simulate(&LARGE, |mut bucket| async move {
        // The cache holds the index, but only a few pages.
        bucket.cache = BlockCache::new(4 << 20);
        let query = format!("{{ {} }}", range_of_id(4_000));
        let cost = bucket.search(&plan(&query, 20)).await;
        assert_eq!((&*cost.found, cost.inspected.spans), (&[4_000][..], LARGE_SPANS));
        assert!(cost.inspected.read_bytes < 5 * bucket.blocks[0].place.length, "{cost:?}");
    });
}

#[test]
fn metrics_read_ahead_if_they_decode_spans_and_scan_if_they_can() {
    simulate(&LARGE, |mut bucket| async move {
        for (filter, decoded) in
            [(range_of_id(4_000), LARGE_SPANS / TRACE_SPANS), (part_of_id(4_000), 0)]
        {
            bucket.cache = BlockCache::new(1 << 30);
            let request = MetricsRequest {
                query: format!("{{ {filter} }} | count_over_time()"),
                step_nanos: LARGE_SPANS,
                steps: 1,
                series_max: 10,
                ..MetricsRequest::default()
            };
            let plan = MetricsPlan::from_request(&request, 1_000).unwrap();
            let counted = bucket.engine.metrics(&bucket.sources(), &plan).await.unwrap().response;
            let Inspected { reads, read_bytes, traces, .. } = counted.inspected;
            assert_eq!(counted.finish(LARGE_SPANS).unwrap()[0].values, [1.0], "{filter}");
            assert_eq!(traces, decoded, "{filter}");
            assert!(reads <= 10 + (read_bytes >> 20), "{filter}: {reads} for {read_bytes}");
        }
    });
}

#[test]
fn a_scan_repeats_a_garbled_read_and_does_not_cache_it() {
    simulate(&LARGE, |mut bucket| async move {
        let query = format!("{{ {} }}", part_of_id(4_000));
        let sound = bucket.search_cold(&query).await.inspected.reads;
        for skipped in 0..sound {
            for _ in 0..skipped {
                bucket.faults.inject(BucketOperation::Get, StorageFault::Stall(Duration::ZERO));
            }
            bucket.faults.inject(BucketOperation::Get, StorageFault::Garble);
            assert_eq!(bucket.search_cold(&query).await.found, [4_000], "{skipped}");
            assert_eq!(bucket.faults.pending(), 0);
            assert_eq!(bucket.search(&plan(&query, 20)).await.found, [4_000], "{skipped}");
        }
    });
}

#[test]
fn a_block_outside_of_the_range_is_only_opened_for_its_split_traces() {
    simulate(&MANY_PODS, |bucket| async move {
        let request = SearchRequest {
            query: "{}".to_owned(),
            start_unix_nanos: 1_000,
            end_unix_nanos: 2_000,
            limit: 20,
            ..Default::default()
        };
        let later = SearchPlan::from_request(&request).unwrap();
        let tail = u64::from(bucket.blocks[0].place.tail_length);
        let absent = bucket.search(&later.with_split([TraceId([7; 16])])).await;
        assert!(absent.reads == [1] && absent.inspected.read_bytes < tail / 10, "{absent:?}");
        let own = SpanView::parse(&span(0)).unwrap().trace();
        assert_eq!(bucket.search(&later.with_split(own)).await.inspected.candidates, 1);
    });
}
