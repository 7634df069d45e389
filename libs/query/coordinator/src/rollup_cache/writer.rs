//! The background task that keeps the sums up to date.
//!
//! Of the queriers that respond, the one with the lowest name runs it. Nothing goes wrong if two do for a while: they write the
//! same counts, and what one deletes by mistake is written again.

use std::sync::Arc;
use std::time::Duration;

use clew_catalog::CatalogView;
use clew_cluster_client::{MetastoreClient, ViewScope};
use clew_proto::query::v1::HeadSumsRequest;
use clew_runtime::{Rng, ServiceError};
use tokio::sync::Mutex;

use super::store::{RollupStore, merge_error};
use crate::fanout::block_placer::BlockClient;
use crate::fanout::context::QueryContext;
use crate::routing::PeerQuerier;
use crate::timeout::with_timeout;

const VIEW_TIMEOUT: Duration = Duration::from_secs(30);
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

pub struct RollupCacheWriter<'a> {
    pub(super) context: &'a QueryContext,
    pub(super) store: &'a RollupStore,
    pub(super) catalog: &'a MetastoreClient,
    pub(super) rng: &'a Rng,
    /// The catalog of all tenants, while this querier is the writer.
    cluster_view: Mutex<Option<Arc<CatalogView>>>,
}

impl<'a> RollupCacheWriter<'a> {
    pub(crate) fn new(
        context: &'a QueryContext,
        store: &'a RollupStore,
        catalog: &'a MetastoreClient,
        rng: &'a Rng,
    ) -> RollupCacheWriter<'a> {
        RollupCacheWriter { context, store, catalog, rng, cluster_view: Mutex::default() }
    }

    /// The catalog of all tenants, or `None` if it is not up to this querier to sum their rollups.
    pub(super) async fn view_for_sums(&self) -> Result<Option<Arc<CatalogView>>, ServiceError> {
        let other = self.find_other_writer().await;
        let is_writer = other.is_none();
        *self.store.head_sums.writer.lock() = other;
        let mut known = self.cluster_view.lock().await;
        if !is_writer {
            *known = None;
            return Ok(None);
        }
        let view = Box::pin(self.catalog.current_view(ViewScope::default(), known.clone()));
        let view = with_timeout(&self.context.clock, VIEW_TIMEOUT, view).await;
        *known = Some(view.ok_or_else(|| merge_error("the metastore does not respond"))??);
        Ok(known.clone())
    }

    /// The first querier before this one that responds. A node with a disk stays in the topology while
    /// it is down.
    async fn find_other_writer(&self) -> Option<PeerQuerier> {
        let mut queriers = self.context.router.queriers().to_vec();
        queriers.sort_by(|a, b| a.node.cmp(&b.node));
        for querier in queriers {
            let mut client = BlockClient::new(querier.channel.clone()?);
            let probe = Box::pin(client.head_sums(HeadSumsRequest::default()));
            if let Some(Ok(_)) = with_timeout(&self.context.clock, PROBE_TIMEOUT, probe).await {
                return Some(querier);
            }
        }
        None
    }
}
