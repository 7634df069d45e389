//! The state that all queries share.

use std::sync::Arc;
use std::time::Duration;

use clew_bucket::Bucket;
use clew_catalog::CatalogRequest;
use clew_cluster_client::MetastoreClient;
use clew_engine::DiskCache;
use clew_net::rpc::{Channel, MESSAGE_BYTES_MAX};
use clew_proto::metastore::v1::compaction_service_client::CompactionServiceClient;
use clew_rollup::RollupOptions;
use clew_runtime::{Clock, Deps, Rng, ServiceError};
use futures::future::BoxFuture;

use crate::cache::CacheBudget;
use crate::config::{CoordinatorConfig, QueryConfig};
use crate::fanout::context::QueryContext;
use crate::lease::TaskLease;
use crate::partial::quarantine::DamageReporter;
use crate::rollup_cache::{RollupCacheWriter, RollupStore};
use crate::routing::ReadRouter;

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
    pub(crate) context: QueryContext,
    pub(crate) bucket: Bucket,
    pub(crate) rollup_store: RollupStore,
    pub(crate) catalog: MetastoreClient,
    pub(crate) metastore: Channel,
    pub(crate) rng: Rng,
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
        let catalog = MetastoreClient::new(metastore.clone(), deps.clock.clone());
        let (context, reporter) =
            QueryContext::new(config, deps, &catalog, router, bucket.clone(), disk);
        let coordinator = QueryCoordinator {
            rollup_store: RollupStore::new(cache_bucket, deps.clock.clone(), &context.caches),
            context,
            bucket,
            catalog,
            metastore,
            rng: deps.rng.clone(),
        };
        (coordinator, reporter)
    }

    /// The background task that keeps the sums of rollups in the bucket up to date.
    pub fn rollup_cache_writer(&self) -> RollupCacheWriter<'_> {
        RollupCacheWriter::new(&self.context, &self.rollup_store, &self.catalog, &self.rng)
    }

    pub const fn caches(&self) -> &CacheBudget {
        &self.context.caches
    }

    /// A lease that lasts for `duration`, and is renewed once it is `renew_after` old.
    pub fn lease(&self, name: &str, duration: Duration, renew_after: Duration) -> TaskLease {
        TaskLease::new(&self.context, &self.catalog, name, duration, renew_after)
    }

    /// Proposes a change to the catalog. If the metastore rejects it, the error has the reason
    /// `refused`.
    pub(crate) async fn propose<R: CatalogRequest>(
        &self,
        request: R,
        refused: &'static str,
    ) -> Result<R::Response, ServiceError> {
        let applied = self.catalog.apply(request).await;
        applied.map_err(|error| error.into_service_error(refused))
    }

    pub(crate) fn compaction_client(&self) -> CompactionServiceClient<Channel> {
        CompactionServiceClient::new(self.metastore.clone())
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
    }

    /// Reads the catalog, on which queries fall back while the metastore is unavailable.
    ///
    /// # Errors
    /// [`ServiceError`] if the metastore is unavailable.
    pub fn preload_catalog(&self) -> BoxFuture<'_, Result<(), ServiceError>> {
        Box::pin(async move { self.context.snapshots.views.preload().await })
    }

    /// Whether the bucket fails to answer two reads in a row.
    pub async fn is_bucket_down(&self) -> bool {
        let responds = || self.bucket.responds(HEALTH_CHECK_KEY, CACHE_PATIENCE / 2);
        !self.bucket.is_local() && !responds().await && !responds().await
    }

    /// The limits of a request, unless its tenant has its own.
    pub fn query_limits(&self) -> &QueryConfig {
        &self.context.config.query
    }

    /// How long a request may take.
    pub const fn query_timeout(&self) -> Duration {
        self.context.config.query_timeout.0
    }

    pub const fn clock(&self) -> &Clock {
        &self.context.clock
    }

    /// How spans are counted in rollups at the present feature level of the cluster.
    pub fn rollup_options(&self) -> RollupOptions {
        self.context.rollup_options()
    }

    /// Runs CPU-heavy work, such as encoding a large response, outside of the async threads.
    pub async fn compute<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, ServiceError> {
        self.context.compute(work).await
    }
}
