//! Finds the traces whose failures may be named by a log record in another source than their spans.
//! They are counted like split traces.

use clew_engine::{RollupPlan, SplitSet};
use clew_model::TimeRange;

use crate::error::ReadResult;
use crate::fanout::scope::QueryScope;
use crate::partial::missing::MissingSources;

impl QueryScope<'_> {
    pub(super) async fn traces_with_detached_errors(
        self,
        plan: &RollupPlan,
        missing: &mut MissingSources,
    ) -> ReadResult<SplitSet> {
        let Some(plan) = plan.log_plan().filter(|_| self.has_logs()) else {
            return Ok(SplitSet::default());
        };
        if !self.snapshot.has_summed_blocks() {
            return Ok(self.detached_traces(Some(plan), missing).await?.ids);
        }
        // The sums of a checkpoint are right unless either the records or the spans came after
        // them.
        let [summed, newer] = [true, false].map(|is_summed| self.snapshot.with_summed(is_summed));
        let late = self.find_detached(&newer.logs(), plan, missing).await?.ids;
        let newer = self.with_snapshot(&newer);
        let Some(period) = newer.copy_period(missing).await? else {
            return Ok(late);
        };
        let near = summed.with_sources(summed.blocks_with_spans_or_logs(period), |_| false);
        let early =
            newer.with_range(TimeRange::ALL).find_detached(&near.logs(), plan, missing).await?.ids;
        Ok(late.union(&early))
    }
}
