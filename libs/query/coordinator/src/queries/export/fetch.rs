//! Fetches listed traces from the sources that have them now.

use clew_catalog::{ObjectKey, ShardId};
use clew_engine::{CandidateRows, DeletedNames, PartialTraces, QueryError, traces_bytes};
use clew_model::TimeRange;
use clew_runtime::ServiceError;

use super::listing::{TraceListing, TraceOrigin};
use crate::coordinator::QueryCoordinator;
use crate::error::ReadResult;
use crate::fanout::leaf_query::{FetchDetail, FetchLeafQuery};
use crate::fanout::scope::QueryScope;
use crate::partial::missing::MissingSources;
use crate::snapshot::block_ref::BlockRef;
use crate::snapshot::selection::ShardSelection;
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
        self.retry_after_flushes(|| self.fetch_from_snapshot(listing, shard, fetch, group.range))
            .await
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
        let (tenant, ids) = (&listing.snapshot.tenant, &listing.next_ids()[..count]);
        let attempt = || async move {
            let mut snapshot = self.context.snapshots.take(tenant, ShardSelection::All).await?;
            let mut missing = std::mem::take(&mut snapshot.missing);
            let scope = QueryScope::new(&self.context, &snapshot, group.range, false);
            let carriers = scope.gather_logs(ids, &mut missing).await?;
            listing.policy.check_sources(&missing)?;
            Ok(carriers)
        };
        self.retry_after_flushes(attempt).await
    }

    /// Reads a block with the deletions that apply now. `None` if the catalog no longer lists it.
    async fn fetch_from_live_block(
        &self,
        listing: &TraceListing,
        key: ObjectKey,
        fetch: FetchLeafQuery<'_>,
    ) -> Result<Option<FetchedFragments>, ServiceError> {
        let TraceListing { snapshot, policy, .. } = listing;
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
        let fragments = match listing.next_group().and_then(|group| group.rows.as_ref()) {
            Some(rows) => {
                Box::pin(self.fetch_rows(listing, &blocks, rows, fetch.ids.len())).await?
            }
            None => {
                let scope = QueryScope::new(&self.context, snapshot, TimeRange::ALL, false);
                scope.fragments_from_blocks(&blocks, fetch, &mut missing).await?
            }
        };
        policy.check_sources(&missing)?;
        Ok(Some(fragments))
    }

    /// Reads the `rows` of the next `count` traces. This querier does that itself, as it has listed them.
    async fn fetch_rows(
        &self,
        listing: &TraceListing,
        blocks: &[BlockRef; 1],
        rows: &CandidateRows,
        count: usize,
    ) -> Result<FetchedFragments, ServiceError> {
        let source = self.context.blocks.sources(blocks).remove(0);
        let positions = listing.position..listing.position + count;
        let read = listing.plan.fetch_candidate_rows(source.as_ref(), rows, positions).await;
        let PartialTraces { traces, summaries, weights } =
            listing.unless_unreadable(blocks[0].object, read)?;
        let limit = self.context.config.query.fetched_bytes_max.0;
        if traces_bytes(&traces) > limit {
            return Err(QueryError::LimitExceeded { what: "bytes of traces", limit }.into());
        }
        Ok(FetchedFragments { traces, summaries, weights, ..FetchedFragments::default() })
    }

    /// Reads the heads and the blocks in `range` of a new snapshot. Flushes and merges keep traces in their
    /// `shard`, so if that is known, no other is read.
    async fn fetch_from_snapshot(
        &self,
        listing: &TraceListing,
        shard: Option<ShardId>,
        fetch: FetchLeafQuery<'_>,
        range: TimeRange,
    ) -> ReadResult<FetchedFragments> {
        let take = |shards| self.context.snapshots.take(&listing.snapshot.tenant, shards);
        // If all traces are in one shard, only those that may have the first need a cut.
        let first = shard.and(fetch.ids.first().copied());
        let mut snapshot = take(first.map_or(ShardSelection::All, ShardSelection::Trace)).await?;
        if first.is_some() && snapshot.cuts.iter().all(|cut| Some(ShardId(cut.shard)) != shard) {
            snapshot = take(ShardSelection::All).await?;
        }
        let missing = &mut std::mem::take(&mut snapshot.missing);
        snapshot.report_known_missing(range, missing);
        listing.policy.check_sources(missing)?;
        if let Some(shard) = shard {
            snapshot.cuts.retain(|cut| cut.shard == shard.0);
            snapshot.shards = Some([shard].into());
        }
        let scope = QueryScope::new(&self.context, &snapshot, range, false);
        let fragments = if shard.is_some() {
            let mut fragments = scope.fragments_from_heads(fetch, missing).await?;
            let blocks = snapshot.blocks_in(range);
            fragments.add(scope.fragments_from_blocks(&blocks, fetch, missing).await?);
            fragments
        } else {
            scope.gather_fragments(fetch, missing).await?
        };
        listing.policy.check_sources(missing)?;
        Ok(fragments)
    }
}
