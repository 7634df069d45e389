//! Looks up a trace by ID: all of its fragments, wherever they are stored and however far apart in
//! time.

use async_trait::async_trait;
use clew_model::{TenantId, Trace, TraceId};
use clew_node::Problem;
use clew_node::reads::Hold;
use clew_query::{Prune, Senders};

use super::blocks::problem_of;
use super::gather::{Fragments, is_too_much};
use super::missing::Missing;
use super::question::{Detail, Fetch};
use super::run::{Read, Step};
use super::snapshot::Snapshot;
use super::{Answer, Root};
use crate::ask::TimeRange;

/// The result of a look-up.
#[derive(Debug, Default)]
pub(crate) struct FoundTrace {
    /// `None` if no place has any of its spans.
    pub(crate) trace: Option<Trace>,
    /// The number of traces that it stands for, if others were removed or never sent.
    pub(crate) weight: u64,
    /// Whether the trace is too large, so that `trace` only has some of its spans.
    pub(crate) too_large: bool,
    /// Size of the spans that were read.
    pub(crate) inspected_bytes: u64,
    /// Number of spans that a filter removed.
    pub(crate) left_out: usize,
    /// The memory reserved for the trace.
    pub(crate) holds: Vec<Hold>,
}

/// A look-up by ID.
struct Finding {
    id: TraceId,
    range: TimeRange,
}

#[async_trait]
impl Read for Finding {
    type Value = Fragments;

    fn trace(&self) -> Option<TraceId> {
        Some(self.id)
    }

    async fn read(
        &self,
        root: &Root,
        snapshot: &Snapshot,
        last: bool,
        missing: &mut Missing,
    ) -> Result<Step<Fragments>, Problem> {
        snapshot.miss_known(self.range, missing);
        let blocks = snapshot.blocks_in(self.range, 0, false);
        let wanted = Fetch { ids: &[self.id], detail: Detail::Spans };
        let mut of_heads = Missing::default();
        let (heads, of_blocks) = futures::join!(
            root.fragments_of_heads(snapshot, wanted, last, &mut of_heads),
            root.fragments_of_blocks(snapshot, &blocks, wanted, missing),
        );
        missing.merge(of_heads);
        let heads = match heads {
            Ok(Step::Moved) => return Ok(Step::Moved),
            Ok(Step::Done(heads)) => Ok(heads),
            Err(problem) => Err(problem),
        };
        let mut fragments = or_too_large(heads)?;
        fragments.add(or_too_large(of_blocks)?);
        Ok(Step::Done(fragments))
    }
}

impl Root {
    /// Looks up a trace of `tenants`. If `prune` is set, only some of its spans are kept. `range`
    /// limits the blocks to search.
    ///
    /// # Errors
    /// [`Problem`] if nothing can be read.
    pub(crate) async fn trace(
        &self,
        tenants: &[TenantId],
        id: TraceId,
        range: Option<TimeRange>,
        prune: Option<Prune>,
    ) -> Result<Answer<FoundTrace>, Problem> {
        let range = range.unwrap_or(TimeRange::ALL);
        let (found, missing) = self.run(tenants, &Finding { id, range }).await?;
        let mut fragments = Fragments::default();
        for found in found {
            fragments.add(found);
        }
        let limit = self.config.query.trace_bytes_max.0;
        let senders = Senders::naming(&self.config.query.weight_attribute);
        let inspected_bytes = fragments.inspected.bytes;
        let finish = move || {
            let mut trace = Trace::merge(fragments.traces.into_iter().filter(|t| t.id == id))
                .filter(|trace| !trace.spans.is_empty());
            let (mut too_large, mut left_out) = (fragments.too_large, 0);
            let mut weight = fragments.weights.get(&id).copied().unwrap_or(1);
            if let Some(trace) = &mut trace {
                weight = weight.saturating_mul(senders.of_spans(trace));
                trace.unshare_span_ids();
                if let Some(prune) = prune {
                    left_out = prune.apply(trace)?;
                }
                too_large |= limit > 0 && cut_to(trace, limit);
            }
            let holds = fragments.holds;
            Ok(FoundTrace { trace, weight, too_large, inspected_bytes, left_out, holds })
        };
        let value = self.blocks.compute(finish).await?.map_err(problem_of)?;
        Ok(Answer { value, missing })
    }
}

/// A trace that is too large for a response is not an error. The response tells the client.
fn or_too_large(fetched: Result<Fragments, Problem>) -> Result<Fragments, Problem> {
    match fetched {
        Err(problem) if is_too_much(&problem) => {
            Ok(Fragments { too_large: true, ..Fragments::default() })
        }
        other => other,
    }
}

/// Removes spans from the end until at most `limit` bytes are left. Returns whether any were
/// removed.
fn cut_to(trace: &mut Trace, limit: u64) -> bool {
    let mut bytes = 0u64;
    let fitting = trace.spans.iter().take_while(|span| {
        bytes = bytes.saturating_add(span.bytes.len() as u64);
        bytes <= limit
    });
    let fitting = fitting.count();
    let too_large = fitting < trace.spans.len();
    trace.spans.truncate(fitting);
    too_large
}
