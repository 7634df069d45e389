//! Tells which split traces have changed between two cuts, so that only these are joined again.

use clew_engine::SplitSet;
use clew_model::{TraceId, inject_bug};

use super::split_traces::SplitTraceCounter;
use crate::error::ReadResult;
use crate::fanout::join_cache::TraceVersion;
use crate::partial::missing::MissingSources;

/// The traces that have another version in `others`, or none.
pub(super) fn differing(versions: &[TraceVersion], others: &[TraceVersion]) -> SplitSet {
    let differs = |version: &&TraceVersion| others.binary_search(version).is_err();
    versions.iter().filter(differs).map(|(id, _)| *id).collect()
}

impl SplitTraceCounter<'_> {
    /// Those of the traces that have new spans or log records in an increment.
    pub(super) async fn changed_traces(
        self,
        ids: &SplitSet,
        missing: &mut MissingSources,
    ) -> ReadResult<SplitSet> {
        let Some(summed) = self.scope.snapshot.summed_sources().filter(|_| !ids.is_empty()) else {
            return Ok(ids.clone());
        };
        let earlier = SplitTraceCounter { scope: self.scope.with_snapshot(&summed), ..self };
        Ok(differing(&self.versions(ids, missing).await?, &earlier.versions(ids, missing).await?))
    }

    pub(super) async fn versions(
        self,
        ids: &SplitSet,
        missing: &mut MissingSources,
    ) -> ReadResult<Vec<TraceVersion>> {
        let mut versions = Vec::from_iter(ids.ids().iter().map(|id| (*id, 0)));
        inject_bug!("bug::joined_for_ever", return Ok(versions));
        let spans = self.scope.snapshot.with_sources(Vec::new(), |_| true);
        let logs = self.plan.counts_failures().then(|| spans.logs());
        for head in [spans].iter().chain(&logs) {
            for extent in self.scope.with_snapshot(head).extents(&[], ids.ids(), missing).await? {
                let id = TraceId::from_wire(&extent.trace_id);
                if let Some(at) = id.and_then(|id| ids.ids().binary_search(&id).ok()) {
                    versions[at].1 += u64::from(extent.spans_max);
                }
            }
        }
        Ok(versions)
    }
}
