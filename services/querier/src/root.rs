//! The root of a query: takes a consistent cut through the catalog and the heads, asks every place,
//! and merges the responses.
//!
//! No wall clock decides where data is read. A query reads the objects of one view of the catalog.
//! From every shard's log, it reads exactly the entries after the view's watermark, up to the index
//! that the leader returned ([`snapshot`]). Whatever could not be read is in [`Missing`]. So a
//! response is either complete or says what is missing.

mod block_set;
mod blocks;
mod cost;
mod cut;
mod deletion;
mod duty;
mod earlier;
mod filters;
mod gather;
mod heads;
mod homes;
mod leaf;
mod metrics;
mod missing;
mod patience;
mod progress;
mod quarantine;
mod question;
mod rollups;
mod run;
mod sampling;
mod search;
mod series_deletion;
mod shards;
mod slos;
mod snapshot;
mod split;
mod spread;
mod tags;
mod trace;
mod unreadable;
mod view;
mod whole;

use std::sync::Arc;

use clew_metastore_client::MetastoreClient;
use clew_node::rpc::Channel;
use clew_node::{Clock, Deps, Problem, ReadBudget, Rng};
use clew_query::DiskCache;
use clew_storage::Bucket;

use self::blocks::Blocks;
pub(crate) use self::cost::StepCost;
pub(crate) use self::deletion::Deleted;
use self::homes::Homes;
pub(crate) use self::metrics::Counted;
pub(crate) use self::missing::Missing;
pub(crate) use self::progress::{Found, SearchProgress, SeriesProgress};
pub(crate) use self::quarantine::Reporter;
use self::quarantine::Reports;
pub(crate) use self::search::{Explanation, FoundTraces, metrics_of};
pub(crate) use self::series_deletion::SeriesDeletionRequest;
use self::shards::Shards;
pub use self::shards::{Leader, Router};
pub(crate) use self::slos::{Extent, StoredRecords};
pub use self::spread::Peer;
use self::spread::Spread;
pub(crate) use self::tags::{TagNames, TagValues};
pub(crate) use self::trace::FoundTrace;
use self::view::Views;
use crate::Config;
use crate::metrics::QuerierMetrics;

/// A response, and what is missing from it.
#[derive(Debug, Clone)]
pub(crate) struct Answer<T> {
    pub(crate) value: T,
    pub(crate) missing: Missing,
}

/// State that all queries share.
pub(crate) struct Root {
    config: Config,
    views: Views,
    router: Arc<dyn Router>,
    shards: Shards,
    blocks: Blocks,
    spread: Spread,
    homes: Homes,
    reports: Reports,
    catalog: MetastoreClient,
    metastore: Channel,
    clock: Clock,
    rng: Rng,
    reads: ReadBudget,
    metrics: Arc<QuerierMetrics>,
}

impl Root {
    pub(crate) fn new(
        config: Config,
        deps: &Deps,
        metastore: Channel,
        router: Arc<dyn Router>,
        bucket: Bucket,
        disk: Option<DiskCache>,
        metrics: Arc<QuerierMetrics>,
    ) -> (Root, Reporter) {
        let catalog = MetastoreClient::new(metastore.clone(), deps.clock.clone());
        let (reports, reporter) = Reports::new(deps, catalog.clone(), Arc::clone(&metrics));
        let root = Root {
            views: Views::new(catalog.clone(), deps.clock.clone(), &config),
            shards: Shards::new(Arc::clone(&router), deps.clock.clone(), config.leader_wait.0),
            router,
            blocks: Blocks::new(bucket, disk, deps, &config),
            spread: Spread::new(deps.clock.clone(), config.hedge_after.0),
            homes: Homes::default(),
            reports,
            catalog,
            metastore,
            clock: deps.clock.clone(),
            rng: deps.rng.clone(),
            reads: deps.reads.clone(),
            config,
            metrics,
        };
        (root, reporter)
    }

    /// Runs CPU-heavy work, such as encoding a large response, outside of the async threads.
    pub(crate) async fn compute<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Problem> {
        self.blocks.compute(work).await
    }

    /// The maximum distance between fragments of one trace, in nanoseconds.
    fn horizon(&self) -> u64 {
        u64::try_from(self.config.trace_horizon.0.as_nanos()).unwrap_or(u64::MAX)
    }
}
