//! What every step of a query uses: the settings, snapshots, and the means to reach the leaves.

use std::sync::Arc;

use clew_bucket::Bucket;
use clew_cluster_client::MetastoreClient;
use clew_engine::{DiskCache, QueryError};
use clew_proto::query::v1::Inspected;
use clew_rollup::RollupOptions;
use clew_runtime::{Clock, Deps, MemoryBudget, ServiceError, TaskSpawner};

use super::block_placer::BlockPlacer;
use super::join_cache::JoinCache;
use super::local_blocks::BlockExecutor;
use crate::cache::CacheBudget;
use crate::config::CoordinatorConfig;
use crate::metrics::CoordinatorMetrics;
use crate::partial::quarantine::{DamageReporter, DamageReports};
use crate::routing::{ReadRouter, ShardClients};
use crate::skip_index::SkipIndexReader;
use crate::snapshot::catalog_view::CatalogViewCache;
use crate::snapshot::open_cuts::OpenCuts;
use crate::snapshot::rings::GenerationRings;
use crate::snapshot::tenant::SnapshotSource;

pub(crate) struct QueryContext {
    pub(crate) config: CoordinatorConfig,
    pub(crate) router: Arc<dyn ReadRouter>,
    pub(crate) snapshots: SnapshotSource,
    pub(crate) shards: ShardClients,
    pub(crate) blocks: BlockExecutor,
    pub(crate) indexes: SkipIndexReader,
    pub(crate) placer: BlockPlacer,
    pub(crate) joins: JoinCache,
    pub(crate) caches: CacheBudget,
    pub(super) reports: DamageReports,
    pub(crate) clock: Clock,
    tasks: TaskSpawner,
    pub(crate) reads: MemoryBudget,
    pub(crate) metrics: Arc<CoordinatorMetrics>,
}

impl QueryContext {
    pub(crate) fn new(
        config: CoordinatorConfig,
        deps: &Deps,
        catalog: &MetastoreClient,
        router: Arc<dyn ReadRouter>,
        bucket: Bucket,
        disk: Option<DiskCache>,
    ) -> (QueryContext, DamageReporter) {
        let (clock, metrics) = (&deps.clock, Arc::new(CoordinatorMetrics::new(&deps.metrics)));
        let (reports, reporter) = DamageReports::new(deps, catalog.clone(), Arc::clone(&metrics));
        let shards = ShardClients::new(Arc::clone(&router), clock.clone(), config.leader_wait.0);
        let snapshots = SnapshotSource {
            views: CatalogViewCache::new(
                catalog.clone(),
                clock.clone(),
                config.leader_wait.0,
                config.view_age_max.0,
                config.cached_objects_max,
            ),
            shards: shards.clone(),
            open_cuts: OpenCuts::new(deps.rng.next_u64(), config.query_timeout.0),
            rings: GenerationRings::default(),
        };
        let caches = CacheBudget::new(deps, config.filter_cache_bytes.0);
        let context = QueryContext {
            indexes: SkipIndexReader::new(bucket.clone(), deps, &caches),
            router,
            snapshots,
            shards,
            blocks: BlockExecutor::new(bucket, disk, deps, &config, &caches),
            placer: BlockPlacer::new(clock.clone(), config.hedge_after.0),
            joins: JoinCache::new(&caches),
            caches,
            reports,
            clock: clock.clone(),
            tasks: deps.tasks.clone(),
            reads: deps.reads.clone(),
            metrics,
            config,
        };
        (context, reporter)
    }

    /// The maximum distance between fragments of one trace, in nanoseconds.
    pub(crate) fn horizon(&self) -> u64 {
        u64::try_from(self.config.trace_horizon.0.as_nanos()).unwrap_or(u64::MAX)
    }

    pub(crate) fn rollup_options(&self) -> RollupOptions {
        self.config.rollups.with_rules(self.router.feature_level().counting_rules())
    }

    /// Runs CPU-heavy work outside of the async threads.
    pub(crate) async fn compute<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, ServiceError> {
        Ok(self.tasks.compute(work).await.map_err(QueryError::from)?)
    }

    /// Runs a step, and measures its duration in nanoseconds.
    pub(crate) async fn timed<T>(&self, step: impl Future<Output = T>) -> (T, u64) {
        let began = self.clock.monotonic();
        let output = step.await;
        let took = self.clock.monotonic().saturating_sub(began);
        (output, u64::try_from(took.as_nanos()).unwrap_or(u64::MAX))
    }

    /// Checks the limits of the whole query, towards which fetched traces count as well.
    pub(crate) fn check_cost(&self, inspected: &Inspected) -> Result<(), ServiceError> {
        let limits = &self.config.query;
        let limit_error = |what, limit| Err(QueryError::LimitExceeded { what, limit }.into());
        if inspected.bytes > limits.inspected_bytes_max.0 {
            return limit_error("bytes of spans", limits.inspected_bytes_max.0);
        }
        if inspected.spans > limits.inspected_spans_max {
            return limit_error("spans", limits.inspected_spans_max);
        }
        Ok(())
    }
}
