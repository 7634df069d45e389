//! Gathers traces with spans in several places, a few at a time.

use clew_model::{ErrorKind, Trace, TraceId};
use clew_query::{QueryError, decode_ids, merge_traces};
use clew_runtime::ServiceError;

use super::fetch::{FetchedFragments, is_too_much};
use crate::QueryCoordinator;
use crate::fanout::leaf_query::{FetchDetail, FetchLeafQuery};
use crate::fanout::local_blocks::to_service_error;
use crate::fanout::run::ReadStep;
use crate::partial::missing::MissingSources;
use crate::request::RequestRange;
use crate::snapshot::tenant::TenantSnapshot;

/// Maximum number of traces that are gathered in one step. Large traces are gathered in smaller
/// steps.
const GATHER_IDS: usize = 256;

/// Traces that have not been gathered yet.
pub(crate) struct PendingSplitTraces(Vec<Vec<TraceId>>);

impl PendingSplitTraces {
    /// These traces, starting with the last.
    pub(crate) fn new(ids: &[TraceId]) -> PendingSplitTraces {
        PendingSplitTraces(ids.chunks(GATHER_IDS).map(<[TraceId]>::to_vec).collect())
    }

    /// The traces in lists of IDs from leaves.
    pub(crate) fn from_id_lists<'a>(
        lists: impl IntoIterator<Item = &'a [u8]>,
    ) -> Result<PendingSplitTraces, ServiceError> {
        let mut ids: Vec<TraceId> = Vec::new();
        for list in lists {
            ids.extend(decode_ids(list).map_err(to_service_error)?);
        }
        ids.sort_unstable();
        ids.dedup();
        Ok(PendingSplitTraces::new(&ids))
    }

    /// Number of steps, unless there are large traces.
    pub(crate) fn steps(&self) -> usize {
        self.0.len()
    }
}

/// Runs `count` on whole traces. Damaged ones are reported as missing, and do not affect the
/// others.
pub(crate) async fn count_sound<T, F: Future<Output = Result<T, QueryError>>>(
    traces: Vec<Trace>,
    missing: &mut MissingSources,
    count: impl Fn(Vec<Trace>) -> F,
) -> Result<Vec<T>, ServiceError> {
    match count(traces.clone()).await {
        Ok(part) => return Ok(vec![part]),
        Err(error) if error.kind() != ErrorKind::Corrupt => return Err(to_service_error(error)),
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
            Err(error) => return Err(to_service_error(error)),
        }
    }
    Ok(parts)
}

impl QueryCoordinator {
    /// The next few traces as a whole, or `None` if all were gathered.
    pub(crate) async fn next_whole_traces(
        &self,
        snapshot: &TenantSnapshot,
        waiting: &mut PendingSplitTraces,
        range: RequestRange,
        last: bool,
        missing: &mut MissingSources,
    ) -> Result<ReadStep<Option<FetchedFragments>>, ServiceError> {
        let whole = |fragments: FetchedFragments| FetchedFragments {
            traces: merge_traces(fragments.traces),
            ..fragments
        };
        Ok(match self.next_fragments(snapshot, waiting, range, last, missing).await? {
            ReadStep::Done(fragments) => ReadStep::Done(fragments.map(whole)),
            ReadStep::Moved => ReadStep::Moved,
        })
    }

    /// All fragments of the next few traces, or `None` if all were gathered. A trace that is too
    /// large for a response is reported as missing.
    pub(crate) async fn next_fragments(
        &self,
        snapshot: &TenantSnapshot,
        waiting: &mut PendingSplitTraces,
        range: RequestRange,
        last: bool,
        missing: &mut MissingSources,
    ) -> Result<ReadStep<Option<FetchedFragments>>, ServiceError> {
        while let Some(ids) = waiting.0.pop() {
            let mut lacks = MissingSources::default();
            let wanted = FetchLeafQuery { ids: &ids, detail: FetchDetail::Spans };
            match self.gather_fragments(snapshot, wanted, range, last, &mut lacks).await {
                Ok(ReadStep::Done(fragments)) => {
                    missing.merge(lacks);
                    return Ok(ReadStep::Done(Some(fragments)));
                }
                Ok(ReadStep::Moved) => return Ok(ReadStep::Moved),
                Err(problem) if is_too_much(&problem) => match ids.as_slice() {
                    [id] => {
                        missing.add("trace_too_large", format!("trace {id}"), problem.message);
                    }
                    _ => {
                        let (left, right) = ids.split_at(ids.len() / 2);
                        waiting.0.extend([left.to_vec(), right.to_vec()]);
                    }
                },
                Err(problem) => return Err(problem),
            }
        }
        Ok(ReadStep::Done(None))
    }
}
