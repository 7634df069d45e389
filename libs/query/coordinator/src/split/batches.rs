//! Fetches split traces from all sources, in batches.

use std::sync::Arc;

use clew_engine::{LogPlan, Projection, QueryError};
use clew_model::{ErrorKind, Trace, TraceId};
use clew_runtime::ServiceError;

use super::fetch::{FetchedFragments, exceeds_fetch_limit};
use super::logs::LogAttachment;
use crate::error::{ReadError, ReadResult};
use crate::fanout::scope::QueryScope;
use crate::partial::missing::MissingSources;

/// Maximum number of traces in a batch. Batches with large traces are halved until they fit.
const FETCH_BATCH_IDS: usize = 256;
/// Projections are far smaller, and each batch of them reads the posting lists of their fields again.
const PROJECTED_BATCH_IDS: usize = 2_048;

/// Batches of split traces that have not been fetched yet.
pub(crate) struct PendingSplitTraces {
    batches: Vec<TraceBatch>,
    logs: Option<LogAttachment>,
}

struct TraceBatch {
    ids: Vec<TraceId>,
    /// `None` for all fields.
    projection: Option<Arc<Projection>>,
}

impl TraceBatch {
    fn divide(
        ids: &[TraceId],
        projection: Option<&Arc<Projection>>,
    ) -> impl Iterator<Item = TraceBatch> {
        let len = if projection.is_some() { PROJECTED_BATCH_IDS } else { FETCH_BATCH_IDS };
        ids.chunks(len).map(move |ids| {
            let mut ids = ids.to_vec();
            ids.sort_unstable();
            TraceBatch { ids, projection: projection.cloned() }
        })
    }
}

impl PendingSplitTraces {
    /// Divides `ids` into batches. The last batch is fetched first.
    pub(crate) fn new(ids: &[TraceId]) -> PendingSplitTraces {
        PendingSplitTraces::for_query(ids, None, None)
    }

    /// Traces on which a query is evaluated, which may depend on their log records.
    pub(crate) fn for_query(
        ids: &[TraceId],
        logs: Option<&LogPlan>,
        projection: Option<&Arc<Projection>>,
    ) -> PendingSplitTraces {
        let batches = TraceBatch::divide(ids, projection).collect();
        PendingSplitTraces { batches, logs: logs.map(|_| LogAttachment::ForFilters) }
    }

    pub(crate) fn with_logs(self, logs: Option<LogAttachment>) -> PendingSplitTraces {
        PendingSplitTraces { logs, ..self }
    }

    /// Number of batches, unless some have to be halved or repeated.
    pub(crate) fn steps(&self) -> usize {
        self.batches.len()
    }
}

/// Runs `count` on whole traces. Damaged ones are reported as missing, and do not affect the
/// others.
pub(crate) async fn count_skipping_damaged<T, F: Future<Output = Result<T, QueryError>>>(
    traces: Vec<Trace>,
    missing: &mut MissingSources,
    count: impl Fn(Vec<Trace>) -> F,
) -> Result<Vec<T>, ServiceError> {
    match count(traces.clone()).await {
        Ok(part) => return Ok(vec![part]),
        Err(error) if error.kind() != ErrorKind::Corrupt => return Err(error.into()),
        Err(_) => {}
    }
    let mut parts = Vec::new();
    for trace in traces {
        let id = trace.id;
        match count(vec![trace]).await {
            Ok(part) => parts.push(part),
            Err(error) if error.kind() == ErrorKind::Corrupt => {
                missing.add("trace", format!("trace {id}"), error.to_string());
            }
            Err(error) => return Err(error.into()),
        }
    }
    Ok(parts)
}

impl QueryScope<'_> {
    /// The next batch of traces with their fragments merged, or `None` if all were fetched. A trace
    /// that is too large for a response is reported as missing. After an error, the batch stays
    /// pending.
    pub(crate) async fn next_whole_traces(
        self,
        pending: &mut PendingSplitTraces,
        missing: &mut MissingSources,
    ) -> ReadResult<Option<FetchedFragments>> {
        while let Some(TraceBatch { ids, projection }) = pending.batches.pop() {
            let mut batch_missing = MissingSources::default();
            match self
                .gather_traces(&ids, projection.as_ref(), pending.logs, &mut batch_missing)
                .await
            {
                Ok(fragments) => {
                    missing.merge(batch_missing);
                    pending.batches.extend(TraceBatch::divide(&fragments.unevaluated, None));
                    return Ok(Some(fragments));
                }
                Err(ReadError::Failed(error)) if exceeds_fetch_limit(&error) => {
                    match ids.as_slice() {
                        [id] => {
                            missing.add("trace_too_large", format!("trace {id}"), error.message)
                        }
                        _ => {
                            let halves = ids.chunks(ids.len().div_ceil(2));
                            pending.batches.extend(halves.map(|ids| TraceBatch {
                                ids: ids.to_vec(),
                                projection: projection.clone(),
                            }));
                        }
                    }
                }
                Err(error) => {
                    pending.batches.push(TraceBatch { ids, projection });
                    return Err(error);
                }
            }
        }
        Ok(None)
    }
}
