//! A span that was sent to two shards counts once in the rollups that outlive it.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clew_block::SpanTable;
use clew_catalog::{CompactionOptions, FeatureRange, RaiseFeatureLevel, Retention, ShardId};
use clew_compactor::CompactorConfig;
use clew_model::otlp::view::kind;
use clew_model::otlp::writer::{SpanWriter, encode_request};
use clew_model::{TenantId, TraceId, UnixNanos};
use clew_ring::Ring;
use clew_runtime::units::HumanDuration;

use crate::faulty_bucket::{Fixture, options, read_bucket};

const HOUR: Duration = Duration::from_secs(3_600);
const HOME: ShardId = ShardId(1);
const FALLBACK: ShardId = ShardId(0);

/// One span of each trace.
fn span_table(traces: &[TraceId], start: UnixNanos, is_marked: bool) -> SpanTable {
    let spans = traces.iter().map(|id| {
        SpanWriter::new(id.0, [1; 8])
            .name("op")
            .kind(kind::SERVER)
            .times(start.0, start.0 + 1_000)
            .finish()
    });
    let mut table = SpanTable::new(1);
    let pushed = table.push(&Bytes::from(encode_request(&[], spans))).unwrap();
    for trace in pushed.new_traces.filter(|_| is_marked) {
        table.mark_split(trace);
    }
    table
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_retry_counts_once_whichever_shard_flushes_first() {
    for order in [[FALLBACK, HOME], [HOME, FALLBACK]] {
        let retention = Retention { age: Some(HOUR), bytes: None };
        let options = CompactionOptions { retention, rollups: Some(1_000 * HOUR), ..options() };
        let mut fixture = Fixture::with_shards(options, 2);
        fixture.metastore.propose(RaiseFeatureLevel { to: FeatureRange::SUPPORTED.newest });
        fixture.generations = fixture.metastore.state.lock().generations().to_vec();
        let ring =
            Ring::new(Arc::clone(&fixture.generations[0].map)).tenant(&TenantId::single(), 0);
        let ids = (1..=u8::MAX).map(|byte| TraceId([byte; 16]));
        let ids = Vec::from_iter(ids.filter(|id| ring.candidate_shards(*id).home == HOME).take(3));
        let (retried, start) = (ids[0], fixture.deps.clock.now_unix());
        for (shard, other) in order.into_iter().zip(&ids[1..]) {
            let table = span_table(&[retried, *other], start, shard == FALLBACK);
            fixture.flush_table(shard, &table).await;
        }

        fixture.metastore.set_age(2 * HOUR);
        // Replaced objects are deleted at once here, so a second job would take one from the first.
        let stop = fixture.start(CompactorConfig {
            jobs_max: 1,
            poll_interval: HumanDuration::millis(2),
            ..CompactorConfig::default()
        });
        fixture.settle().await;
        stop.stop();
        assert!(fixture.metastore.state.lock().objects().all(|object| object.is_rollup_only()));
        assert_eq!(read_bucket(&fixture).await.counted, 3, "{order:?}");
    }
}
