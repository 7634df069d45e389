//! Lists fragments of traces from the indexes, so that the root finds the traces whose log records
//! and spans are in different sources.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_proto::query::v1::extents_request::Traces;
use clew_proto::query::v1::{ExtentsRequest, ExtentsResponse};
use clew_runtime::memory_budget;
use clew_traceql::plan::Prefilter;
use futures::stream::{self, StreamExt};

use super::ranking::SplitExtents;
use super::split_set::{SplitSet, decode_ids};
use crate::engine::{LeafOutcome, QueryEngine, failures};
use crate::select::candidates::{CandidateTrace, TraceSelection};
use crate::{LogPlan, QueryError, SpanSource};

impl QueryEngine {
    /// The extents of the requested traces, as far as they are in these sources.
    ///
    /// # Errors
    /// [`QueryError`] if the request is invalid. Sources that cannot be read are reported in the
    /// outcome.
    pub async fn extents(
        &self,
        sources: &[Arc<dyn SpanSource>],
        request: &ExtentsRequest,
    ) -> Result<LeafOutcome<ExtentsResponse>, QueryError> {
        let (ids, logs) = &match &request.traces {
            Some(Traces::TraceIds(ids)) => (SplitSet::from_iter(decode_ids(ids)?), None),
            Some(Traces::LoggedForQuery(query)) => {
                (SplitSet::default(), LogPlan::new(&clew_traceql::parse(query)?))
            }
            None => return Err(QueryError::bad_request("extents", "no traces are named")),
        };
        let mut lists = stream::iter(0..sources.len())
            .map(|at| async move {
                (at, list_fragments(sources[at].as_ref(), ids, logs.as_deref()).await)
            })
            .buffer_unordered(self.limits.probes_at_once(sources));
        let (mut extents, mut failed) = (SplitExtents::default(), BTreeMap::new());
        let mut reservation = memory_budget::new_reservation();
        while let Some((at, list)) = lists.next().await {
            match list {
                Ok(list) => list.iter().for_each(|fragment| extents.add_fragment(fragment, 0)),
                Err(error) => drop(failed.insert(at, error.into_source_error()?)),
            }
            reservation.set(extents.memory_bytes() as u64).await?;
        }
        let response = ExtentsResponse { extents: extents.into_messages() };
        Ok(LeafOutcome { response, failed: failures(sources, failed) })
    }
}

async fn list_fragments(
    source: &dyn SpanSource,
    ids: &SplitSet,
    logs: Option<&LogPlan>,
) -> Result<Vec<CandidateTrace>, QueryError> {
    let selection = match logs {
        Some(logs) => logs.fragments(source.split_ids().await?.into_iter().collect()),
        None => TraceSelection::fragments(source.possible_traces(ids).await?, Prefilter::All),
    };
    if selection.split.is_empty() {
        return Ok(Vec::new());
    }
    Ok(source.select(&Arc::new(selection)).await?.split)
}
