//! The state that all queries share.

use std::sync::Arc;
use std::time::Duration;

use clew_catalog::CatalogView;
use clew_metastore_client::MetastoreClient;
use clew_net::rpc::Channel;
use clew_query::DiskCache;
use clew_rollup::RollupOptions;
use clew_runtime::{Clock, Deps, MemoryBudget, Rng, ServiceError};
use clew_storage::Bucket;
use futures::future::BoxFuture;

use crate::checkpoints::store::CheckpointStore;
use crate::config::{CoordinatorConfig, QueryConfig};
use crate::fanout::block_placer::BlockPlacer;
use crate::fanout::local_blocks::BlockExecutor;
use crate::fanout::shard_clients::{ReadRouter, ShardClients};
use crate::merged_rollups::store::MergedRollupStore;
use crate::metrics::CoordinatorMetrics;
use crate::partial::quarantine::{DamageReporter, DamageReports};
use crate::snapshot::catalog_view::CatalogViewCache;
use crate::snapshot::open_cuts::OpenCuts;
use crate::snapshot::rings::GenerationRings;
use crate::trace_index::TraceIndexReader;

/// The caches for merged rollups get the process's memory divided by this.
const MERGED_ROLLUPS_CACHE_SHARE: u64 = 64;

/// The same for the manifests of checkpoints.
const CHECKPOINTS_CACHE_SHARE: u64 = 128;

/// A read waits for a store that throttles or is silent for the query timeout divided by this. A
/// query may try a block twice, and still needs time to respond.
const BUCKET_PATIENCE_DIVISOR: u32 = 3;

/// Checkpoints and merged rollups are a cache, so queries soon go on without them.
const CACHE_PATIENCE: Duration = Duration::from_secs(2);

/// The object that is read to check the health of the bucket. It does not exist, and lies where
/// queriers may read.
const HEALTH_CHECK_KEY: &str = "merged-rollups/health-check";

/// Runs queries over the whole cluster, and holds the caches and connections that they share.
pub struct QueryCoordinator {
    pub(crate) config: CoordinatorConfig,
    pub(crate) views: CatalogViewCache,
    pub(crate) router: Arc<dyn ReadRouter>,
    pub(crate) shards: ShardClients,
    pub(crate) open_cuts: OpenCuts,
    pub(crate) blocks: BlockExecutor,
    pub(crate) bucket: Bucket,
    pub(crate) merged_rollups: MergedRollupStore,
    pub(crate) checkpoints: CheckpointStore,
    /// The catalog of all tenants, if this querier sums their rollups.
    pub(crate) cluster_view: tokio::sync::Mutex<Option<Arc<CatalogView>>>,
    pub(crate) trace_indexes: TraceIndexReader,
    pub(crate) placer: BlockPlacer,
    pub(crate) rings: GenerationRings,
    pub(crate) reports: DamageReports,
    pub(crate) catalog: MetastoreClient,
    pub(crate) metastore: Channel,
    pub(crate) clock: Clock,
    pub(crate) rng: Rng,
    pub(crate) reads: MemoryBudget,
    pub(crate) metrics: Arc<CoordinatorMetrics>,
}

impl QueryCoordinator {
    pub fn new(
        config: CoordinatorConfig,
        deps: &Deps,
        metastore: Channel,
        router: Arc<dyn ReadRouter>,
        bucket: Bucket,
        disk: Option<DiskCache>,
    ) -> (QueryCoordinator, DamageReporter) {
        let patience = config.query_timeout.0 / BUCKET_PATIENCE_DIVISOR;
        let bucket = bucket.with_throttled_time_max(patience);
        let cache_bucket =
            bucket.clone().with_outage_detection(CACHE_PATIENCE.min(patience), HEALTH_CHECK_KEY);
        let bucket = bucket.with_outage_detection(patience, HEALTH_CHECK_KEY);
        let metrics = Arc::new(CoordinatorMetrics::new(&deps.metrics));
        let catalog = MetastoreClient::new(metastore.clone(), deps.clock.clone());
        let (reports, reporter) = DamageReports::new(deps, catalog.clone(), Arc::clone(&metrics));
        let coordinator = QueryCoordinator {
            views: CatalogViewCache::new(
                catalog.clone(),
                deps.clock.clone(),
                config.leader_wait.0,
                config.view_age_max.0,
                config.cached_objects_max,
            ),
            shards: ShardClients::new(
                Arc::clone(&router),
                deps.clock.clone(),
                config.leader_wait.0,
            ),
            open_cuts: OpenCuts::new(deps.rng.next_u64(), config.query_timeout.0),
            router,
            merged_rollups: MergedRollupStore::new(
                cache_bucket.clone(),
                deps.clock.clone(),
                deps.memory / MERGED_ROLLUPS_CACHE_SHARE,
            ),
            checkpoints: CheckpointStore::new(
                cache_bucket,
                deps.clock.clone(),
                deps.memory / CHECKPOINTS_CACHE_SHARE,
            ),
            cluster_view: Default::default(),
            trace_indexes: TraceIndexReader::new(bucket.clone(), deps),
            blocks: BlockExecutor::new(bucket.clone(), disk, deps, &config),
            bucket,
            placer: BlockPlacer::new(deps.clock.clone(), config.hedge_after.0),
            rings: GenerationRings::default(),
            reports,
            catalog,
            metastore,
            clock: deps.clock.clone(),
            rng: deps.rng.clone(),
            reads: deps.reads.clone(),
            config,
            metrics,
        };
        (coordinator, reporter)
    }

    /// Reads the catalog, on which queries fall back while the metastore is unavailable.
    ///
    /// # Errors
    /// [`ServiceError`] if the metastore is unavailable.
    pub fn preload_catalog(&self) -> BoxFuture<'_, Result<(), ServiceError>> {
        Box::pin(async move { self.views.preload().await })
    }

    /// Whether the bucket fails to answer two reads in a row.
    pub async fn is_bucket_down(&self) -> bool {
        let responds = || self.bucket.responds(HEALTH_CHECK_KEY, CACHE_PATIENCE / 2);
        !self.bucket.is_local() && !responds().await && !responds().await
    }

    /// The limits of a request, unless its tenant has its own.
    pub fn query_limits(&self) -> &QueryConfig {
        &self.config.query
    }

    /// How long a request may take.
    pub const fn query_timeout(&self) -> Duration {
        self.config.query_timeout.0
    }

    pub const fn clock(&self) -> &Clock {
        &self.clock
    }

    /// How spans are counted in rollups at the present feature level of the cluster.
    pub fn rollup_options(&self) -> RollupOptions {
        self.config.rollups.with_rules(self.router.feature_level().counting_rules())
    }

    /// Runs CPU-heavy work, such as encoding a large response, outside of the async threads.
    pub async fn compute<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, ServiceError> {
        self.blocks.compute(work).await
    }

    /// The maximum distance between fragments of one trace, in nanoseconds.
    pub(crate) fn horizon(&self) -> u64 {
        u64::try_from(self.config.trace_horizon.0.as_nanos()).unwrap_or(u64::MAX)
    }
}
