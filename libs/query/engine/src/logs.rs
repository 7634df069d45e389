//! Lets queries see log records as events of their spans (docs/design/read-path.md).
//!
//! A source looks up the conditions on events in the index of its records, and [joins](join) the
//! results to the rows of its spans. Traces that are decoded get their records appended. Queries
//! that read neither events nor phrases do none of this.

mod join;
mod matches;
mod plan;

use std::sync::Arc;

use clew_model::Trace;
use clew_runtime::memory_budget;

pub(crate) use self::matches::{JoinedLogs, LogMatches};
pub use self::plan::LogPlan;
use crate::memory_size::traces_bytes;
use crate::select::candidates::TraceSelection;
use crate::source::SpanSource;
use crate::split::split_set::trace_ids;
use crate::{QueryEngine, QueryError};

/// The number of spans of a trace says nothing about its records, so they are read in small steps.
const TRACES_AT_ONCE: usize = 32;

impl QueryEngine {
    /// The traces with these ordinals, with their log records if the selection depends on them.
    pub(crate) async fn fetch_for_evaluation(
        &self,
        source: &dyn SpanSource,
        ordinals: &[u32],
        selection: &TraceSelection,
    ) -> Result<Vec<Trace>, QueryError> {
        let traces = match &selection.projection {
            Some(projection) => source.project(ordinals, projection).await?,
            None => source.fetch(ordinals).await?,
        };
        match selection.logs.as_ref().and_then(|_| source.logs()) {
            Some(logs) => Box::pin(self.append_logs(traces, logs)).await,
            None => Ok(traces),
        }
    }

    async fn append_logs(
        &self,
        mut traces: Vec<Trace>,
        logs: Arc<dyn SpanSource>,
    ) -> Result<Vec<Trace>, QueryError> {
        traces.sort_unstable_by_key(|trace| trace.id);
        let mut reservation = memory_budget::new_reservation();
        for ids in trace_ids(&traces).chunks(TRACES_AT_ONCE) {
            let ordinals = Vec::from_iter(logs.find(ids).await?.into_iter().flatten());
            if ordinals.is_empty() {
                continue;
            }
            let carriers = logs.fetch(&ordinals).await?;
            reservation.grow(traces_bytes(&carriers)).await?;
            let append = move || {
                for carriers in &carriers {
                    if let Ok(at) = traces.binary_search_by_key(&carriers.id, |trace| trace.id) {
                        traces[at].append_logs(carriers);
                    }
                }
                traces
            };
            traces = self.tasks.compute(append).await?;
        }
        Ok(traces)
    }
}
