//! Searches the blocks in the trace horizon before and after a range. One of them may have the only
//! matching span of a trace that reaches into the range. But few traces do, and filters tell which.

use clew_engine::{SplitSet, encode_ids, merge_search};
use clew_model::TimeRange;
use clew_proto::query::v1::{SearchRequest, SearchResponse};

use super::scan::{SearchScan, leaf_cost};
use super::{has_newest, page_start};
use crate::error::ReadResult;
use crate::fanout::leaf_query::SearchLeafQuery;
use crate::fanout::scope::QueryScope;
use crate::fanout::slow_blocks::EARLY_STEP_SHARE;
use crate::partial::missing::MissingSources;
use crate::snapshot::block_ref::BlockRef;

/// Fewer blocks on one side are not worth the round trips of a separate step.
const SEPARATE_BLOCKS_MIN: usize = 4;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum HorizonSide {
    Before,
    After,
}

impl HorizonSide {
    fn has(self, block: &BlockRef, range: TimeRange) -> bool {
        match self {
            HorizonSide::Before => block.block.time_bound() < range.start,
            HorizonSide::After => block.block.min_time > range.end,
        }
    }

    /// The blocks that can have the next fragment of a trace which goes on from this side.
    fn blocks_beyond(self, scope: QueryScope<'_>, missing: &MissingSources) -> Vec<BlockRef> {
        let edge = if self == HorizonSide::Before { scope.range.start } else { scope.range.end };
        let mut near = scope.with_range(TimeRange { start: edge, end: edge }).blocks(true, missing);
        near.retain(|block| !self.has(block, scope.range));
        near
    }
}

/// The blocks on one side of a range.
pub(super) struct HorizonBlocks {
    side: HorizonSide,
    blocks: Vec<BlockRef>,
}

impl HorizonBlocks {
    /// Takes the sides that have many blocks out of `all`.
    pub(super) fn extract(all: &mut Vec<BlockRef>, range: TimeRange) -> Vec<HorizonBlocks> {
        let extract = |side: HorizonSide| {
            let count = all.iter().filter(|block| side.has(block, range)).count();
            (count >= SEPARATE_BLOCKS_MIN).then(|| {
                let blocks = all.extract_if(.., |block| side.has(block, range)).collect();
                HorizonBlocks { side, blocks }
            })
        };
        [HorizonSide::After, HorizonSide::Before].into_iter().filter_map(extract).collect()
    }
}

impl SearchScan {
    /// Adds the split traces that may match in `horizon` to what was `found` in the range. `deferred`
    /// traces may have fragments that the scope does not see.
    pub(super) async fn search_horizon(
        &self,
        scope: QueryScope<'_>,
        HorizonBlocks { side, blocks }: HorizonBlocks,
        split: &SplitSet,
        deferred: &SplitSet,
        found: SearchResponse,
        missing: &mut MissingSources,
    ) -> ReadResult<SearchResponse> {
        let is_cut_short = found.searched_after_unix_nanos != 0;
        if side == HorizonSide::Before
            && (is_cut_short || has_newest(&found, &self.plan, scope.range))
        {
            return Ok(found);
        }
        let crossing = match page_start(&found, &self.plan) {
            // Only a trace that starts in the period of the page can still get onto it.
            Some(start) if scope.range.overlaps(start, start) => {
                let page = scope.with_range(TimeRange { start, ..scope.range });
                page.traces_with_spans(split, missing).await?
            }
            _ => scope.possible_traces(&side.blocks_beyond(scope, missing), split, missing).await?,
        };
        let crossing = crossing.union(deferred);
        if crossing.is_empty() {
            return Ok(found);
        }
        let plan = &self.plan.with_split(crossing.ids().iter().copied());
        let request =
            &SearchRequest { split_ids: encode_ids(crossing.ids()).into(), ..self.request.clone() };
        let query = SearchLeafQuery { request, plan, deadline: None };
        let responses = scope.query_blocks(&blocks, &query, EARLY_STEP_SHARE, missing);
        let (responses, nanos) = scope.context.timed(responses).await;
        let responses = responses?;
        scope.record(leaf_cost("search the trace horizon", blocks.len(), nanos, &responses));
        Ok(merge_search([found].into_iter().chain(responses), plan))
    }
}
