//! Fetches listed traces from the sources that have them now.

use clew_catalog::{ObjectKey, ShardId};
use clew_engine::DeletedNames;
use clew_model::TimeRange;
use clew_runtime::ServiceError;

use super::listing::{TraceListing, TraceOrigin};
use super::{SNAPSHOTS_MAX, flushed_too_often};
use crate::coordinator::QueryCoordinator;
use crate::error::{ReadResult, unless_restarted};
use crate::fanout::leaf_query::{FetchDetail, FetchLeafQuery};
use crate::fanout::scope::QueryScope;
use crate::partial::missing::MissingSources;
use crate::snapshot::block_ref::BlockRef;
use crate::snapshot::selection::ShardSelection;
use crate::snapshot::tenant::TenantSnapshot;
use crate::split::fetch::FetchedFragments;

impl QueryCoordinator {
    /// The fragments of the next `count` listed traces. Deleted and expired traces have none.
    pub(super) async fn fetch_listed(
        &self,
        listing: &TraceListing,
        count: usize,
    ) -> Result<FetchedFragments, ServiceError> {
        let Some(group) = listing.next_group() else { return Ok(FetchedFragments::default()) };
        let fetch =
            FetchLeafQuery { ids: &listing.next_ids()[..count], detail: FetchDetail::Spans };
        let shard = match group.origin {
            TraceOrigin::Block(object) => {
                match self.fetch_from_live_block(listing, object, fetch).await? {
                    Some(fragments) => return Ok(fragments),
                    None => Some(object.shard()),
                }
            }
            TraceOrigin::Head(shard) => Some(shard),
            TraceOrigin::Split => None,
        };
        // If all traces are in one shard, only those that may have the first need a cut.
        let mut sample = shard.and(fetch.ids.first().copied());
        for _ in 0..SNAPSHOTS_MAX {
            let mut snapshot = self
                .context
                .snapshots
                .take(
                    &listing.snapshot.tenant,
                    sample.map_or(ShardSelection::All, ShardSelection::Trace),
                )
                .await?;
            let has_shard = snapshot.cuts.iter().any(|cut| Some(ShardId(cut.shard)) == shard);
            if !has_shard && sample.take().is_some() {
                continue;
            }
            let mut missing = std::mem::take(&mut snapshot.missing);
            snapshot.report_known_missing(group.range, &mut missing);
            listing.policy.check_sources(&missing)?;
            let (range, missing) = (group.range, &mut missing);
            let step = match shard {
                Some(shard) => self.fetch_from_shard(snapshot, shard, fetch, range, missing).await,
                None => {
                    QueryScope::new(&self.context, &snapshot, range, false)
                        .gather_fragments(fetch, missing)
                        .await
                }
            };
            if let Some(fragments) = unless_restarted(step)? {
                listing.policy.check_sources(missing)?;
                return Ok(fragments);
            }
            self.context.metrics.restarts.inc();
        }
        Err(flushed_too_often())
    }

    /// The carriers of the same traces. They may be in any source, wherever the spans are.
    pub(super) async fn fetch_listed_logs(
        &self,
        listing: &TraceListing,
        count: usize,
    ) -> Result<FetchedFragments, ServiceError> {
        let Some(group) = listing.next_group().filter(|_| listing.has_logs) else {
            return Ok(FetchedFragments::default());
        };
        for _ in 0..SNAPSHOTS_MAX {
            let mut snapshot =
                self.context.snapshots.take(&listing.snapshot.tenant, ShardSelection::All).await?;
            let mut missing = std::mem::take(&mut snapshot.missing);
            let scope = QueryScope::new(&self.context, &snapshot, group.range, false);
            if let Some(carriers) = unless_restarted(
                scope.gather_logs(&listing.next_ids()[..count], &mut missing).await,
            )? {
                listing.policy.check_sources(&missing)?;
                return Ok(carriers);
            }
            self.context.metrics.restarts.inc();
        }
        Err(flushed_too_often())
    }

    /// Reads a block with the deletions that apply now. `None` if the catalog no longer lists it.
    async fn fetch_from_live_block(
        &self,
        TraceListing { snapshot, policy, .. }: &TraceListing,
        key: ObjectKey,
        fetch: FetchLeafQuery<'_>,
    ) -> Result<Option<FetchedFragments>, ServiceError> {
        let (tenant, mut missing) = (&snapshot.tenant, MissingSources::default());
        let view = self.context.snapshots.views.fresh_view(tenant, &mut missing).await?;
        let live =
            view.object(tenant, &key).and_then(|object| Some((object, object.block(tenant)?)));
        let live = live.filter(|(_, block)| block.spans > 0);
        let Some((object, block)) = live else { return Ok(None) };
        let blocks = [BlockRef {
            object: key,
            block: block.clone(),
            deleted: view.deleted(tenant, object.revision).into(),
            // Only rollups have names.
            deleted_names: DeletedNames::default(),
            is_rollup_only: false,
            is_summed: false,
        }];
        let fragments = QueryScope::new(&self.context, snapshot, TimeRange::ALL, false)
            .fragments_from_blocks(&blocks, fetch, &mut missing)
            .await?;
        policy.check_sources(&missing)?;
        Ok(Some(fragments))
    }

    /// Reads the head of a shard and its blocks in `range`. Flushes and merges keep traces in their
    /// shard.
    async fn fetch_from_shard(
        &self,
        mut snapshot: TenantSnapshot,
        shard: ShardId,
        fetch: FetchLeafQuery<'_>,
        range: TimeRange,
        missing: &mut MissingSources,
    ) -> ReadResult<FetchedFragments> {
        snapshot.cuts.retain(|cut| cut.shard == shard.0);
        snapshot.shards = Some([shard].into());
        let scope = QueryScope::new(&self.context, &snapshot, range, false);
        let mut fragments = scope.fragments_from_heads(fetch, missing).await?;
        let blocks = snapshot.blocks_in(range, 0, false);
        fragments.add(scope.fragments_from_blocks(&blocks, fetch, missing).await?);
        Ok(fragments)
    }
}
