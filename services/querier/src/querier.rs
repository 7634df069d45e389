//! The querier as a component: its construction, routes and background work.

use std::sync::Arc;

use axum::Router;
use clew_analysis::usage::UsageSampleCache;
use clew_bucket::Bucket;
use clew_coordinator::{CacheKind, DamageReporter, LeafService, QueryCoordinator, ReadRouter};
use clew_engine::{DiskCache, DiskCacheOptions};
use clew_net::rpc::Channel;
use clew_proto::query::v1::block_service_server::BlockServiceServer;
use clew_proto::tempopb::streaming_querier_server::StreamingQuerierServer;
use clew_ruler::Ruler;
use clew_ruler::http_client::HttpClient;
use clew_runtime::{Deps, ServiceError, StopToken};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tower_http::compression::CompressionLayer;

use crate::config::{DiskCacheConfig, QuerierBuildError, QuerierConfig};
use crate::http::limiter::QueryLimiter;
use crate::http::results_cache::ResultsCache;
use crate::jaeger::JaegerUi;
use crate::limits::TenantQueryLimits;
use crate::metrics::QuerierMetrics;
use crate::state::{QuerierState, VersionInfo};
use crate::tempo::grpc::StreamingService;

/// What a querier needs apart from [`Deps`].
pub struct QuerierDeps {
    /// A channel to the leader of the metastore.
    pub metastore: Channel,
    /// Finds the leaders of shards.
    pub shards: Arc<dyn ReadRouter>,
    /// The bucket with the blocks.
    pub bucket: Bucket,
    pub version: VersionInfo,
    /// Sends requests to servers outside of the cluster. `None` if there are none.
    pub http_client: Option<Arc<dyn HttpClient>>,
}

/// Serves the query APIs. Cheap to clone.
#[derive(Clone)]
pub struct Querier {
    api: Arc<QuerierState>,
    background: Arc<Mutex<Option<BackgroundTasks>>>,
}

/// What [`Querier::run`] takes ownership of.
struct BackgroundTasks {
    http_client: Option<Arc<dyn HttpClient>>,
    reporter: DamageReporter,
    disk: Option<DiskCache>,
}

impl QuerierConfig {
    /// Creates a querier with these settings.
    ///
    /// # Errors
    /// [`QuerierBuildError`] if a setting is invalid.
    pub fn build(self, deps: Deps, parts: QuerierDeps) -> Result<Querier, QuerierBuildError> {
        self.validate()?;
        let metrics = Arc::new(QuerierMetrics::new(&deps.metrics));
        let QuerierDeps { metastore, shards, bucket, version, http_client } = parts;
        let disk = self.open_disk_cache(&deps)?;
        let limits = TenantQueryLimits::new(&self, Arc::clone(&shards), &deps.metrics);
        let config = self.coordinator_config();
        let (coordinator, reporter) =
            QueryCoordinator::new(config, &deps, metastore, shards, bucket, disk.clone());
        let coordinator = Arc::new(coordinator);
        let ruler_config = self.ruler_config(&version.version);
        let ruler = Arc::new(Ruler::new(ruler_config, deps.clone(), Arc::clone(&coordinator)));
        let limiter = QueryLimiter::new(
            self.concurrent_queries_max,
            self.queued_queries_max,
            self.query_timeout.0,
            &deps.clock,
        );
        let caches = coordinator.caches();
        let api = Arc::new(QuerierState {
            results: ResultsCache::new(caches, CacheKind::Responses),
            diagnoses: ResultsCache::new(caches, CacheKind::Diagnoses),
            graphs: ResultsCache::new(caches, CacheKind::Graphs),
            samplers: ResultsCache::new(caches, CacheKind::Samplers),
            usage_samples: UsageSampleCache::new(caches),
            config: self,
            deps,
            coordinator,
            metrics,
            version,
            limiter,
            limits,
            ruler,
        });
        let background = BackgroundTasks { http_client, reporter, disk };
        Ok(Querier { api, background: Arc::new(Mutex::new(Some(background))) })
    }

    /// Opens the disk cache, if there is one.
    fn open_disk_cache(&self, deps: &Deps) -> Result<Option<DiskCache>, QuerierBuildError> {
        let DiskCacheConfig { path, bytes, age_max } = &self.disk_cache;
        if path.is_empty() {
            return Ok(None);
        }
        let options =
            DiskCacheOptions { directory: path.into(), bytes_max: bytes.0, age_max: age_max.0 };
        let opened = DiskCache::open(options, deps);
        opened.map(Some).map_err(|error| QuerierBuildError::DiskCache {
            path: path.clone(),
            message: error.to_string(),
        })
    }
}

impl Querier {
    /// The Tempo-compatible API below the configured prefix, and its streaming form over HTTP/2 at
    /// its own path.
    pub fn router(&self) -> Router {
        crate::routes::router(&self.api)
    }

    /// Jaeger's query API, for a port of its own. Without `ui`, the pages of Jaeger's UI redirect
    /// to Clew's, which is on `http_port`.
    pub fn jaeger_router(&self, ui: Option<JaegerUi>, http_port: u16) -> Router {
        crate::jaeger::router(&self.api, ui, http_port).layer(CompressionLayer::new())
    }

    /// Zipkin's query API.
    pub fn zipkin_router(&self) -> Router {
        crate::zipkin::router(&self.api)
    }

    /// The streaming form of the API, for a gRPC port.
    pub fn server(&self) -> StreamingQuerierServer<StreamingService> {
        StreamingService::new(Arc::clone(&self.api)).server()
    }

    /// Reads blocks for other queriers. For the internal port.
    pub fn block_server(&self) -> BlockServiceServer<LeafService> {
        LeafService::new(Arc::clone(&self.api.coordinator)).server()
    }

    /// See [`QueryCoordinator::preload_catalog`].
    ///
    /// # Errors
    /// [`ServiceError`] if the catalog cannot be read.
    pub async fn preload_catalog(&self) -> Result<(), ServiceError> {
        self.api.coordinator.preload_catalog().await
    }

    /// Runs background work until `stop`: reports damaged blocks to the metastore, removes old
    /// files from the disk cache, merges rollups, erases deleted values, and runs the ruler. Only the first call has an
    /// effect.
    pub fn run(&self, stop: StopToken) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let background = self.background.lock().take();
            let Some(BackgroundTasks { http_client, reporter, disk }) = background else {
                return stop.stopped().await;
            };
            let upkeep = async {
                if let Some(disk) = &disk {
                    disk.run(stop.clone()).await;
                }
            };
            let sums = self.api.coordinator.rollup_cache_writer();
            futures::join!(
                reporter.run(stop.clone()),
                upkeep,
                self.api.coordinator.follow_erasures(disk.as_ref(), &stop),
                sums.run(stop.clone()),
                self.api.ruler.run(http_client, &stop)
            );
        })
    }

    /// The part of [`Querier::run`] that writes checkpoints of rollups.
    pub async fn sum_rollups(&self, stop: StopToken) {
        self.api.coordinator.rollup_cache_writer().run_checkpoints(stop).await;
    }
}

impl std::fmt::Debug for Querier {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Querier")
    }
}
