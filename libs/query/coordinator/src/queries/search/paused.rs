//! Corrects the result of a search for the [paused traces](crate::split::paused), of which leaves have
//! only seen parts.

use clew_engine::SortOrder;
use clew_model::{TraceId, UnixNanos};
use clew_proto::query::v1::SearchResponse;
use clew_runtime::memory_budget::MemoryReservation;

use super::SearchExtent;
use super::scan::PartialSearch;
use super::slices::SlicedSearch;
use super::split_traces::SplitSearch;
use super::time_limit::{has_traces_behind_slow_blocks, within};
use crate::admin::deletion::BATCH_TRACES;
use crate::error::ReadResult;
use crate::fanout::resumable::ResumableScope;
use crate::partial::missing::MissingSources;
use crate::snapshot::selection::ShardSelection;
use crate::split::paused::{PauseQuery, PausedTraces, report_unjoined};

/// How often a search runs if paused traces have taken places on its full page.
const ROUNDS_MAX: usize = 4;

/// The share of the remaining time for finding them. The rest is for gathering them.
const FINDING_SHARE: f64 = 0.6;

const OUT_OF_TIME: &str = "the search ran out of time";

impl SlicedSearch<'_> {
    /// `is_resumed` says that an earlier page ran out of time, so that the range has lost its end.
    pub(super) async fn run_with_paused_traces(
        mut self,
        is_resumed: bool,
        missing: &mut MissingSources,
    ) -> ReadResult<(PartialSearch, SearchExtent, MemoryReservation)> {
        let (mut paused, mut round) = (PausedTraces::default(), 1);
        let (mut found, extent, reservation) = loop {
            let (mut found, extent, reservation) = Box::pin(self.run(missing)).await?;
            if self.scan.exemplars_only {
                return Ok((found, extent, reservation));
            }
            self.set_range(self.sources.current().range)?;
            let response = &mut found.response;
            let mut more = self.find_paused(response, round, is_resumed, missing).await?;
            more.0.retain(|id, _| !self.scan.skipped.contains(id));
            let (before, limit) = (response.traces.len(), self.scan.plan.limit());
            response.traces.retain(|found| {
                TraceId::from_wire(&found.trace_id).is_none_or(|id| !more.0.contains_key(&id))
            });
            self.scan.skipped = self.scan.skipped.union(&more.ids());
            paused.0.append(&mut more.0);
            let has_free_places = before >= limit && response.traces.len() < limit;
            if has_free_places && round < ROUNDS_MAX && response.searched_after_unix_nanos == 0 {
                round += 1;
                continue;
            }
            // A deletion takes any batch of matches, and then searches again.
            if has_free_places && limit < BATCH_TRACES {
                report_unjoined("too many of them match", missing);
            }
            break (found, extent, reservation);
        };
        let Some(scope) = paused.scope(self.sources.current()) else {
            return Ok((found, extent, reservation));
        };
        let mut split = SplitSearch {
            sources: ResumableScope::new(scope, ShardSelection::All),
            scan: &self.scan,
            merged: found.response,
            reservation,
            large: found.large,
        };
        let ids = paused.ids();
        let gather = Box::pin(split.evaluate_gathered(ids.ids(), scope.range.end, missing));
        if within(self.deadline.cloned(), gather).await.transpose()?.is_none() {
            report_unjoined(OUT_OF_TIME, missing);
        }
        found = PartialSearch { response: split.merged, large: split.large };
        Ok((found, extent, split.reservation))
    }

    async fn find_paused(
        &mut self,
        found: &SearchResponse,
        round: usize,
        is_resumed: bool,
        missing: &mut MissingSources,
    ) -> ReadResult<PausedTraces> {
        let plan = self.scan.plan.clone();
        // A trace starts no later than any of its fragments. After the first round, the end of the page
        // is likely to move again.
        let is_bounded = round == 1 && plan.page().order == SortOrder::NEWEST_FIRST;
        let last = found.traces.get(plan.limit() - 1).filter(|_| is_bounded);
        let unsearched = match found.searched_after_unix_nanos {
            after if after == 0 || has_traces_behind_slow_blocks(found) => 0,
            after => after.saturating_add(1),
        };
        let since = UnixNanos(last.map_or(0, |last| last.start_unix_nanos).max(unsearched));
        let query = PauseQuery {
            since: since.max(plan.range().start),
            selectors: self.selectors,
            is_local: plan.is_local() && !is_resumed,
            reads_logs: plan.log_plan().is_some(),
            found: &found.traces,
            limit: plan.limit(),
        };
        loop {
            let step = Box::pin(self.sources.current().paused_traces(query, missing));
            let deadline = self.deadline.map(|deadline| deadline.share(FINDING_SHARE));
            let Some(step) = within(deadline, step).await else {
                report_unjoined(OUT_OF_TIME, missing);
                return Ok(PausedTraces::default());
            };
            if let Some(paused) = self.sources.finish_step(step, missing).await? {
                return Ok(paused);
            }
        }
    }
}
