//! The querier as a component: its construction, routes and background work.

use std::sync::Arc;

use clew_node::rpc::Channel;
use clew_node::{Deps, Stop};
use clew_proto::query::v1::block_service_server::BlockServiceServer;
use clew_proto::tempopb::streaming_querier_server::{
    SERVICE_NAME as STREAMING, StreamingQuerierServer,
};
use clew_query::{DiskCache, DiskCacheOptions};
use clew_storage::Bucket;
use parking_lot::Mutex;

use crate::config::{BuildError, Config, DiskCacheConfig};
use crate::http::{self, Api};
use crate::leaf::Leaf;
use crate::limits::Limits;
use crate::metrics::QuerierMetrics;
use crate::outside::Outside;
use crate::remote_write;
use crate::root::{Reporter, Root, Router};
use crate::slo::{self, Slos};
use crate::stream::Streaming;

/// Version information for `/api/status/buildinfo`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct VersionInfo {
    pub version: String,
    /// The commit that it was built from.
    pub revision: String,
    pub build_date: String,
}

/// What a querier needs apart from [`Deps`].
pub struct Parts {
    /// A channel to the leader of the metastore.
    pub metastore: Channel,
    /// Finds the leaders of shards.
    pub shards: Arc<dyn Router>,
    /// The bucket with the blocks.
    pub bucket: Bucket,
    pub version: VersionInfo,
    /// Sends requests to servers outside of the cluster. `None` if there are none.
    pub outside: Option<Arc<dyn Outside>>,
}

/// Answers queries. Cheap to clone.
#[derive(Clone)]
pub struct Querier {
    api: Arc<Api>,
    background: Arc<Mutex<Option<Background>>>,
}

/// Parts that are moved into the background work.
struct Background {
    outside: Option<Arc<dyn Outside>>,
    reporter: Reporter,
    disk: Option<DiskCache>,
}

impl Config {
    /// Creates a querier with these settings.
    ///
    /// # Errors
    /// [`BuildError`] if a setting is invalid.
    pub fn build(self, deps: Deps, parts: Parts) -> Result<Querier, BuildError> {
        self.validate()?;
        let metrics = Arc::new(QuerierMetrics::new(&deps.metrics));
        let Parts { metastore, shards, bucket, version, outside } = parts;
        let disk = self.open_disk_cache(&deps)?;
        let limits = Limits::new(&self, Arc::clone(&shards), &deps.metrics);
        let cached = disk.clone();
        let (root, reporter) =
            Root::new(self.clone(), &deps, metastore, shards, bucket, cached, Arc::clone(&metrics));
        let gate = http::Gate::new(
            self.concurrent_queries_max,
            self.queued_queries_max,
            self.query_timeout.0,
            &deps.clock,
        );
        let api = Arc::new(Api {
            config: self,
            deps,
            root,
            metrics,
            version,
            gate,
            limits,
            slos: Slos::default(),
        });
        let background = Background { outside, reporter, disk };
        Ok(Querier { api, background: Arc::new(Mutex::new(Some(background))) })
    }

    /// Opens the disk cache, if there is one.
    fn open_disk_cache(&self, deps: &Deps) -> Result<Option<DiskCache>, BuildError> {
        let DiskCacheConfig { path, bytes, age_max } = &self.disk_cache;
        if path.is_empty() {
            return Ok(None);
        }
        let options =
            DiskCacheOptions { folder: path.into(), bytes_max: bytes.0, age_max: age_max.0 };
        let opened = DiskCache::open(options, deps);
        opened.map(Some).map_err(|error| BuildError::DiskCache {
            path: path.clone(),
            message: error.to_string(),
        })
    }
}

impl Querier {
    /// The Tempo-compatible API below the configured prefix, and its streaming form over HTTP/2 at
    /// its own path.
    pub fn router(&self) -> axum::Router {
        let path = format!("/{STREAMING}/{{*method}}");
        http::router(Arc::clone(&self.api)).route_service(&path, self.server())
    }

    /// The streaming form of the API, for a gRPC port.
    pub fn server(&self) -> StreamingQuerierServer<Streaming> {
        Streaming::new(Arc::clone(&self.api)).server()
    }

    /// Reads blocks for other queriers. For the internal port.
    pub fn block_server(&self) -> BlockServiceServer<Leaf> {
        Leaf::new(Arc::clone(&self.api)).server()
    }

    /// Runs background work until `stop`: reports damaged blocks to the metastore, removes old
    /// files from the disk cache, sends metrics, and looks after SLOs. Only the first call has an
    /// effect.
    pub async fn run(&self, stop: Stop) {
        let background = self.background.lock().take();
        let Some(Background { outside, reporter, disk }) = background else {
            return stop.stopped().await;
        };
        let upkeep = async {
            if let Some(disk) = disk {
                disk.run(stop.clone()).await;
            }
        };
        let remote_write = remote_write::run(&self.api, outside.clone(), &stop);
        let slos = slo::watch(&self.api, outside, &stop);
        let records = slo::record(&self.api, &stop);
        futures::join!(reporter.run(stop.clone()), upkeep, remote_write, slos, records);
    }
}

impl std::fmt::Debug for Querier {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Querier")
    }
}
