//! Gathers traces with spans in several places, a few at a time.

use clew_model::{ErrorKind, Trace, TraceId};
use clew_node::Problem;
use clew_query::{QueryError, decode_ids, merge_traces};

use super::Root;
use super::blocks::problem_of;
use super::gather::{Fragments, is_too_much};
use super::missing::Missing;
use super::question::{Detail, Fetch};
use super::run::Step;
use super::snapshot::Snapshot;
use crate::ask::TimeRange;

/// Maximum number of traces that are gathered in one step. Large traces are gathered in smaller
/// steps.
const GATHER_IDS: usize = 256;

/// Traces that have not been gathered yet.
pub(super) struct ToGather(Vec<Vec<TraceId>>);

impl ToGather {
    /// These traces, starting with the last.
    pub(super) fn new(ids: &[TraceId]) -> ToGather {
        ToGather(ids.chunks(GATHER_IDS).map(<[TraceId]>::to_vec).collect())
    }

    /// The traces in lists of IDs from leaves.
    pub(super) fn named_by<'a>(
        lists: impl IntoIterator<Item = &'a [u8]>,
    ) -> Result<ToGather, Problem> {
        let mut ids: Vec<TraceId> = Vec::new();
        for list in lists {
            ids.extend(decode_ids(list).map_err(problem_of)?);
        }
        ids.sort_unstable();
        ids.dedup();
        Ok(ToGather::new(&ids))
    }

    /// Number of steps, unless there are large traces.
    pub(super) fn steps(&self) -> usize {
        self.0.len()
    }
}

/// Runs `count` on whole traces. Damaged ones are reported as missing, and do not affect the
/// others.
pub(super) async fn count_sound<T, F: Future<Output = Result<T, QueryError>>>(
    traces: Vec<Trace>,
    missing: &mut Missing,
    count: impl Fn(Vec<Trace>) -> F,
) -> Result<Vec<T>, Problem> {
    match count(traces.clone()).await {
        Ok(part) => return Ok(vec![part]),
        Err(error) if error.kind() != ErrorKind::Corrupt => return Err(problem_of(error)),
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
            Err(error) => return Err(problem_of(error)),
        }
    }
    Ok(parts)
}

impl Root {
    /// The next few traces as a whole, or `None` if all were gathered.
    pub(super) async fn next_whole(
        &self,
        snapshot: &Snapshot,
        waiting: &mut ToGather,
        range: TimeRange,
        last: bool,
        missing: &mut Missing,
    ) -> Result<Step<Option<Fragments>>, Problem> {
        let whole = |fragments: Fragments| Fragments {
            traces: merge_traces(fragments.traces),
            ..fragments
        };
        Ok(match self.next_fragments(snapshot, waiting, range, last, missing).await? {
            Step::Done(fragments) => Step::Done(fragments.map(whole)),
            Step::Moved => Step::Moved,
        })
    }

    /// All fragments of the next few traces, or `None` if all were gathered. A trace that is too
    /// large for a response is reported as missing.
    pub(super) async fn next_fragments(
        &self,
        snapshot: &Snapshot,
        waiting: &mut ToGather,
        range: TimeRange,
        last: bool,
        missing: &mut Missing,
    ) -> Result<Step<Option<Fragments>>, Problem> {
        while let Some(ids) = waiting.0.pop() {
            let mut lacks = Missing::default();
            let wanted = Fetch { ids: &ids, detail: Detail::Spans };
            match self.gather_fragments(snapshot, wanted, range, last, &mut lacks).await {
                Ok(Step::Done(fragments)) => {
                    missing.merge(lacks);
                    return Ok(Step::Done(Some(fragments)));
                }
                Ok(Step::Moved) => return Ok(Step::Moved),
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
        Ok(Step::Done(None))
    }
}
