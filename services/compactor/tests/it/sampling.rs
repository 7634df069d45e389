//! Sampling keeps or drops each trace as a whole, and rollups count all of them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use clew_block::{
    Block, BlockMeta, BlockOptions, BlockWriter, SpanTable, TablePrefix, TraceFlags, write_block,
};
use clew_catalog::*;
use clew_compactor::{CompactorConfig, SamplingConfig};
use clew_model::otlp::view::{kind, status};
use clew_model::otlp::writer::{SpanWriter, encode_request};
use clew_model::semconv::CountingRules;
use clew_model::{TenantId, TimeInterval, TraceId, UnixNanos};
use clew_rollup::{RollupOptions, RollupSelection};
use clew_runtime::Rng;
use clew_runtime::units::HumanDuration;
use clew_sampling::{KeepRatio, TraceHash};

use crate::faulty_bucket::{Fixture, options, read_bucket};

const HOUR: Duration = Duration::from_secs(3_600);
const FLUSHES: usize = 7;
const TRACES: usize = 120;

/// The second rule needs all spans of a trace.
const RULES: [&str; 4] = [
    "keep all when { status = error }",
    "keep all when { name = `first` } >> { name = `last` }",
    "keep 10% after 24h",
    "keep 40% after 6h",
];

/// A span, and the flush that brings it.
struct TestSpan {
    id: u64,
    parent: u64,
    name: &'static str,
    fails: bool,
    flush: usize,
}

/// A trace of up to five spans, of which some come with later flushes.
fn trace(rng: &Rng) -> Vec<TestSpan> {
    let count = 1 + rng.below(5);
    let mut flush = usize::try_from(rng.below(FLUSHES as u64)).unwrap();
    let mut spans: Vec<TestSpan> = Vec::new();
    for at in 0..count {
        if rng.below(5) == 0 {
            flush = (flush + 1).min(FLUSHES - 1);
        }
        let is_last = at + 1 == count && rng.below(4) == 0;
        let name = if at == 0 {
            "first"
        } else if is_last {
            "last"
        } else {
            "middle"
        };
        let parent = spans.last().map_or(0, |span| span.id);
        let fails = rng.below(30) == 0;
        spans.push(TestSpan { id: rng.next_u64().max(1), parent, name, fails, flush });
    }
    spans
}

fn is_kept(spans: &[TestSpan]) -> bool {
    spans.iter().any(|span| span.fails || span.name == "last")
}

fn encode_span(id: &TraceId, span: &TestSpan, now: UnixNanos) -> Vec<u8> {
    SpanWriter::new(id.0, span.id.to_be_bytes())
        .parent(span.parent.to_be_bytes())
        .name(span.name.as_bytes())
        .kind(kind::SERVER)
        .times(now.0, now.0 + 1_000)
        .status(if span.fails { status::ERROR } else { status::UNSET }, "")
        .finish()
}

/// Flushes spans that happened a day ago.
async fn flush<'a>(
    fixture: &mut Fixture,
    spans: impl IntoIterator<Item = (&'a TraceId, &'a TestSpan)>,
) {
    let day = u64::try_from((24 * HOUR).as_nanos()).unwrap();
    let at = UnixNanos(fixture.deps.clock.now_unix().0 - day);
    let spans = spans.into_iter().map(|(id, span)| encode_span(id, span, at));
    fixture.flush_data(&Bytes::from(encode_request(&[], spans))).await;
}

/// With `is_merged`, jobs join most fragments. Otherwise, each flush stays a block of its own.
async fn check_traces_are_kept_or_dropped_whole(seed: u64, is_merged: bool) {
    let sampling = SamplingAges { common: vec![6 * HOUR, 24 * HOUR], ..SamplingAges::default() };
    let input_bytes_max = if is_merged { options().input_bytes_max } else { 1 };
    let mut fixture = Fixture::with(CompactionOptions { sampling, input_bytes_max, ..options() });
    let rng = Rng::seeded(seed);
    let id =
        || TraceId((u128::from(rng.next_u64()) << 64 | u128::from(rng.next_u64())).to_be_bytes());
    let traces: BTreeMap<TraceId, Vec<TestSpan>> =
        (0..TRACES).map(|_| (id(), trace(&rng))).collect();
    for flush in 0..FLUSHES {
        let spans = traces.iter().flat_map(|(id, spans)| spans.iter().map(move |span| (id, span)));
        self::flush(&mut fixture, spans.filter(|(_, span)| span.flush == flush)).await;
    }
    // A deleted trace is removed from the rollups, too.
    let deleted = *traces.keys().next().unwrap();
    fixture.metastore.propose(DeleteTraces {
        tenant: TenantId::single(),
        ids: vec![deleted],
        query: String::new(),
        request: RequestId([9; 16]),
        keeps_texts: false,
        spared_texts: Vec::new(),
    });
    let rules = RULES.map(str::to_owned).to_vec();
    let stop = fixture.start(CompactorConfig {
        jobs_max: 3,
        poll_interval: HumanDuration::millis(2),
        sampling: SamplingConfig { rules, traces_per_hour_min: 0, ..SamplingConfig::default() },
        ..CompactorConfig::default()
    });
    let all: u64 = traces.values().map(|spans| spans.len() as u64).sum();
    let expected = all - traces[&deleted].len() as u64;
    let mut left = TRACES;
    for (hours, percent) in [(0, 100.0), (7, 40.0), (25, 10.0)] {
        let keep_ratio = KeepRatio::percent(percent).unwrap();
        fixture.metastore.set_age(hours * HOUR);
        fixture.settle().await;
        let found = read_bucket(&fixture).await;
        assert_eq!(found.counted, expected, "seed {seed}: rollups after {hours} hours");
        assert!(!found.options.iter().any(RollupOptions::is_legacy), "inputs were not legacy");
        for (id, spans) in traces.iter().filter(|(id, _)| **id != deleted) {
            let hash = TraceHash::from_trace_id(id);
            let weight = if is_kept(spans) { 1.0 } else { keep_ratio.weight(hash) };
            let expected = (is_kept(spans) || keep_ratio.keeps(hash)).then_some(weight);
            assert_eq!(found.weights.get(id).copied(), expected, "seed {seed}: {id}, {hours}h");
            let Some(stored) = found.spans.get(id) else {
                assert!(hours > 0 && !is_kept(spans), "seed {seed}: {id} went after {hours} hours");
                continue;
            };
            let sent: BTreeSet<u64> = spans.iter().map(|span| span.id).collect();
            assert_eq!(*stored, sent, "seed {seed}: {id} is torn after {hours} hours");
            assert!(
                !is_kept(spans) || found.weights[id] == 1.0,
                "seed {seed}: {id} stands for others"
            );
        }
        assert!(found.spans.len() <= left && !found.spans.contains_key(&deleted));
        assert!(hours == 0 || found.spans.len() < left, "seed {seed}: nothing went");
        left = found.spans.len();
    }
    // These late spans would be kept on their own, but are dropped if the rest of their trace was.
    let before = read_bucket(&fixture).await.spans;
    for id in [1, 2, 3] {
        let late = TestSpan { id, parent: 7, name: "middle", fails: true, flush: FLUSHES };
        let ids = traces.keys().filter(|trace| **trace != deleted);
        flush(&mut fixture, ids.map(|trace| (trace, &late))).await;
    }
    fixture.settle().await;
    let found = read_bucket(&fixture).await;
    assert_eq!(found.counted, expected + 3 * (TRACES as u64 - 1), "seed {seed}: late spans count");
    assert!(found.spans.keys().eq(before.keys()), "seed {seed}: late spans do not follow");
    for (id, spans) in &found.spans {
        assert_eq!(spans.len(), before[id].len() + 3, "seed {seed}: {id} is torn by late spans");
    }
    stop.stop();
    fixture.deps.tasks.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_trace_is_kept_or_dropped_whole() {
    for seed in 0..6 {
        check_traces_are_kept_or_dropped_whole(seed, seed % 2 == 0).await;
    }
}

/// With a new number, it would wait for the jobs that wait for it.
#[tokio::test(start_paused = true)]
async fn a_job_keeps_its_number_while_it_waits_for_an_earlier_one() {
    let sampling = SamplingAges { common: vec![6 * HOUR], ..SamplingAges::default() };
    let mut fixture = Fixture::with(CompactionOptions { sampling, ..options() });
    let metastore = fixture.metastore.clone();
    for id in 1..=4 {
        let span = TestSpan { id, parent: id - 1, name: "middle", fails: false, flush: 0 };
        flush(&mut fixture, [(&TraceId([1; 16]), &span)]).await;
    }
    metastore.set_age(7 * HOUR);
    let inputs = vec![metastore.state.lock().objects().next().unwrap().key];
    metastore.begin_job(PlannedJob { inputs, level: 1 }, RequestId([9; 16]));
    let rules = vec!["keep none after 6h".to_owned()];
    let _stop = fixture.start(CompactorConfig {
        poll_interval: HumanDuration::seconds(1),
        sampling: SamplingConfig { rules, ..SamplingConfig::default() },
        ..CompactorConfig::default()
    });
    let jobs_after = async |seconds| {
        fixture.deps.clock.sleep(Duration::from_secs(seconds)).await;
        Vec::from_iter(metastore.state.lock().jobs().map(|job| job.job))
    };
    let [earlier, waiting] = jobs_after(1).await[..] else { panic!("two jobs must be running") };
    assert_eq!(jobs_after(30).await, [earlier, waiting]);

    metastore.propose(AbandonJob { job: earlier, failures: Vec::new() });
    fixture.settle().await;
    let found = read_bucket(&fixture).await;
    assert_eq!((found.spans.len(), found.counted), (0, 4));
}

#[tokio::test]
async fn traces_are_counted_again_if_the_options_of_rollups_change() {
    let sampling = SamplingAges { common: vec![24 * HOUR], ..SamplingAges::default() };
    let mut fixture = Fixture::with(CompactionOptions { sampling, ..options() });
    // A block as release 0.1.0 has sampled it: 70 traces are left, and its rollup counts 100.
    let legacy = RollupOptions::legacy(false);
    let root = TestSpan { id: 1, parent: 0, name: "first", fails: false, flush: 0 };
    let start = fixture.deps.clock.now_unix().0 - u64::try_from((24 * HOUR).as_nanos()).unwrap();
    let spans = (1..=100).map(|id| encode_span(&TraceId([id; 16]), &root, UnixNanos(start)));
    let mut table = SpanTable::new(1);
    table.push(&Bytes::from(encode_request(&[], spans))).unwrap();
    let rows = [TablePrefix { table: &table, rows_max: u32::MAX }];
    let old = BlockOptions { rollup: Some(legacy.clone()), ..BlockOptions::default() };
    let write_sampled = |mut meta: BlockMeta| {
        let bytes = Bytes::from(write_block(&rows, &old, meta.clone()).unwrap());
        let at = |range: &Range<u64>| {
            bytes.slice(usize::try_from(range.start).unwrap()..usize::try_from(range.end).unwrap())
        };
        let whole = Block::open(&bytes).unwrap();
        let section = at(&whole.rollup_range().unwrap());
        let (rollup, _) = whole.read_rollup(&section, &RollupSelection::ALL).unwrap();
        let entry = &whole.pages().entries()[0];
        let page = whole.page(0, &at(&entry.bytes), &at(&entry.columns)).unwrap();
        meta.compaction_meta.is_downsampled = true;
        let mut writer = BlockWriter::new(&old, meta, 0).unwrap();
        for trace in page.all_traces(whole.records()).unwrap().into_iter().take(70) {
            writer.push_trace(&trace, TraceFlags::default()).unwrap();
        }
        writer.keep_rollup(&rollup, TimeInterval { start, end: start + 1_000 }).unwrap();
        writer.finish().unwrap()
    };
    fixture.flush_block(ShardId(0), write_sampled).await;
    let before = read_bucket(&fixture).await;
    assert_eq!((before.counted, before.calls, &before.options), (100, 0, &vec![legacy]));

    fixture.metastore.set_age(25 * HOUR);
    let rules = vec!["keep 20% after 24h".to_owned()];
    let _stop = fixture.start(CompactorConfig {
        poll_interval: HumanDuration::millis(2),
        sampling: SamplingConfig { rules, traces_per_hour_min: 0, ..SamplingConfig::default() },
        block_spans_max: 5,
        ..CompactorConfig::default()
    });
    fixture.settle().await;
    let after = read_bucket(&fixture).await;
    assert!(after.options.len() > 1 && after.spans.len() < before.spans.len());
    assert!(after.options.iter().all(|options| options.rules == CountingRules::V4));
    // The traces that were still there are now calls from `user`.
    assert_eq!((after.counted, after.calls), (100, 2 * 70));
}

#[tokio::test]
async fn spans_of_a_block_without_a_rollup_are_counted_before_they_expire() {
    let retention = Retention { age: Some(HOUR), bytes: None };
    let rollups = Some(48 * HOUR);
    let mut fixture = Fixture::with(CompactionOptions { retention, rollups, ..options() });
    // Most traces take several pages.
    fixture.blocks = BlockOptions { rollup: None, page_bytes: 100, ..BlockOptions::default() };
    let rng = Rng::seeded(1);
    let traces: Vec<_> = (1..30).map(|id| (TraceId([id; 16]), trace(&rng))).collect();
    let spans = traces.iter().flat_map(|(id, spans)| spans.iter().map(move |span| (id, span)));
    flush(&mut fixture, spans.clone()).await;
    fixture.metastore.set_age(HOUR);
    let _stop = fixture.start_compactor(HumanDuration::millis(2));
    fixture.settle().await;
    let found = read_bucket(&fixture).await;
    assert_eq!((found.spans.len(), found.counted), (0, spans.count() as u64));
    assert_eq!(found.options, [RollupOptions::DEFAULT.with_rules(CountingRules::V4)]);
}

#[tokio::test]
async fn rare_requests_stay_with_and_without_roots() {
    const RARE: [&str; 5] = ["refund", "export", "reset", "invite", "close"];
    let mut kept = Vec::new();
    for parent in [0, 9] {
        let sampling = SamplingAges { common: vec![6 * HOUR], ..SamplingAges::default() };
        let mut fixture = Fixture::with(CompactionOptions { sampling, ..options() });
        let mut spans = Vec::new();
        for (id, name) in (1..=100).zip(RARE.into_iter().chain(std::iter::repeat("browse"))) {
            let top = TestSpan { id: 2, parent, name, fails: false, flush: 0 };
            let child = TestSpan { id: 1, parent: 2, name: "middle", ..top };
            spans.extend([top, child].map(|span| (TraceId([id; 16]), span)));
        }
        flush(&mut fixture, spans.iter().map(|pair| (&pair.0, &pair.1))).await;
        fixture.metastore.set_age(7 * HOUR);
        let rules = vec!["keep 5% after 6h".to_owned()];
        let stop = fixture.start(CompactorConfig {
            poll_interval: HumanDuration::millis(2),
            sampling: SamplingConfig { rules, ..SamplingConfig::default() },
            ..CompactorConfig::default()
        });
        fixture.settle().await;
        stop.stop();
        let weights = read_bucket(&fixture).await.weights;
        assert!((1..=5).all(|id| weights.contains_key(&TraceId([id; 16]))), "parent {parent}");
        assert!(weights.len() < 30, "{weights:?}");
        kept.push(weights);
    }
    assert_eq!(kept[0], kept[1]);
}
