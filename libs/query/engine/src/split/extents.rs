//! Lists fragments of traces from the indexes, so that the root finds the traces whose log records
//! and spans are in different sources, and those that go on after a pause.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_block::TraceExtent;
use clew_model::{TraceId, UnixNanos};
use clew_proto::query::v1::extents_request::Traces;
use clew_proto::query::v1::{ExtentsRequest, ExtentsResponse};
use clew_runtime::memory_budget;
use clew_traceql::plan::Prefilter;
use futures::stream::{self, StreamExt};

use super::ranking::SplitExtents;
use super::split_set::{SplitSet, decode_ids, encode_ids};
use crate::engine::{LeafOutcome, QueryEngine, failures};
use crate::select::candidate_trace::CandidateTrace;
use crate::select::candidates::TraceSelection;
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
        let mut failed = BTreeMap::new();
        let (selections, continue_after) = match &request.traces {
            Some(Traces::TraceIds(ids)) => {
                let ids = SplitSet::decode(ids)?;
                let selection = match request.rootless_since {
                    Some(since) => ExtentSelection::Rootless(UnixNanos(since)),
                    None if request.with_root => ExtentSelection::WithRoot(ids),
                    None if request.by_filter => ExtentSelection::Possible(ids),
                    None => ExtentSelection::Traces(ids),
                };
                (selection, None)
            }
            Some(Traces::LoggedForQuery(query)) => match LogPlan::new(&clew_traceql::parse(query)?)
            {
                Some(plan) => {
                    let (ids, last) = self.detached_page(sources, request, &mut failed).await?;
                    (ExtentSelection::Logged(plan, ids), last)
                }
                None => (ExtentSelection::Traces(SplitSet::default()), None),
            },
            None => return Err(QueryError::bad_request("extents", "no traces are named")),
        };
        let selections = &selections;
        let mut lists = stream::iter(0..sources.len())
            .map(|at| async move { (at, selections.list(at, sources[at].as_ref()).await) })
            .buffer_unordered(self.limits.probes_at_once(sources));
        let mut extents = SplitExtents::default();
        let mut reservation = memory_budget::new_reservation();
        while let Some((at, list)) = lists.next().await {
            match list {
                Ok(list) => list.iter().for_each(|fragment| extents.add_fragment(fragment, 0)),
                Err(error) => drop(failed.insert(at, error.into_source_error()?)),
            }
            reservation.set(extents.memory_bytes() as u64).await?;
            if request.rootless_since.is_some() && extents.len() > request.limit as usize {
                break;
            }
        }
        let continue_after = encode_ids(&continue_after).into();
        let response = ExtentsResponse { extents: extents.into_messages(), continue_after };
        Ok(LeafOutcome { response, failed: failures(sources, failed) })
    }

    /// The detached traces of each source that are on the requested page, and the last ID of the
    /// page if more follow.
    async fn detached_page(
        &self,
        sources: &[Arc<dyn SpanSource>],
        request: &ExtentsRequest,
        failed: &mut BTreeMap<usize, QueryError>,
    ) -> Result<(Vec<Vec<TraceId>>, Option<TraceId>), QueryError> {
        let after = decode_ids(&request.after)?.pop();
        let limit = if request.limit == 0 { usize::MAX } else { request.limit as usize };
        let mut lists = stream::iter(0..sources.len())
            .map(|at| async move { (at, sources[at].split_ids().await) })
            .buffer_unordered(self.limits.probes_at_once(sources));
        let mut pages = vec![Vec::new(); sources.len()];
        while let Some((at, list)) = lists.next().await {
            match list {
                Ok(ids) => {
                    let rest = &ids[ids.partition_point(|id| Some(*id) <= after)..];
                    // One more shows that the page is not the last.
                    pages[at] = rest[..rest.len().min(limit.saturating_add(1))].to_vec();
                }
                Err(error) => drop(failed.insert(at, error.into_source_error()?)),
            }
        }
        let all = SplitSet::from_iter(pages.iter().flatten().copied());
        let last = all.ids().get(limit).map(|_| all.ids()[limit - 1]);
        if let Some(last) = last {
            pages.iter_mut().for_each(|ids| ids.retain(|id| *id <= last));
        }
        Ok((pages, last))
    }
}

/// The traces to list.
enum ExtentSelection {
    Traces(SplitSet),
    /// The same, but blocks list all that pass their filters, without extents.
    Possible(SplitSet),
    /// Those of the traces whose root is in the source.
    WithRoot(SplitSet),
    /// The traces whose root is not, if they end at or after this time.
    Rootless(UnixNanos),
    /// For each source, some traces. Only those with a record that the plan depends on are listed.
    Logged(Arc<LogPlan>, Vec<Vec<TraceId>>),
}

impl ExtentSelection {
    /// `source` is at position `at` among the sources.
    async fn list(
        &self,
        at: usize,
        source: &dyn SpanSource,
    ) -> Result<Vec<CandidateTrace>, QueryError> {
        let ids = match self {
            ExtentSelection::Possible(ids) if source.as_block().is_some() => {
                let without_extent =
                    |&id| CandidateTrace::new(0, &TraceExtent { id, start: 0, end: 0, spans: 0 });
                return Ok(source
                    .possible_traces(ids)
                    .await?
                    .ids()
                    .iter()
                    .map(without_extent)
                    .collect());
            }
            &ExtentSelection::Rootless(since) => {
                return source.rootless_traces(Arc::new(move |trace| trace.end >= since)).await;
            }
            ExtentSelection::WithRoot(ids) => {
                let possible = source.possible_traces(ids).await?;
                if possible.is_empty() {
                    return Ok(Vec::new());
                }
                let wanted = possible.clone();
                let rootless = source.rootless_traces(Arc::new(move |it| wanted.contains(&it.id)));
                let rootless = SplitSet::from_iter(rootless.await?.iter().map(|trace| trace.id));
                possible.ids().iter().copied().filter(|id| !rootless.contains(id)).collect()
            }
            ExtentSelection::Traces(ids) | ExtentSelection::Possible(ids) => {
                source.possible_traces(ids).await?
            }
            ExtentSelection::Logged(plan, ids) => {
                return select_fragments(source, plan.fragments(ids[at].iter().copied().collect()))
                    .await;
            }
        };
        let Some(block) = source.as_block() else {
            return select_fragments(source, TraceSelection::fragments(ids, Prefilter::All)).await;
        };
        let mut fragments = Box::pin(block.stored_fragments(ids)).await?;
        fragments.retain(|fragment| !block.is_deleted(&fragment.id));
        Ok(fragments)
    }
}

async fn select_fragments(
    source: &dyn SpanSource,
    selection: TraceSelection,
) -> Result<Vec<CandidateTrace>, QueryError> {
    if selection.split.is_empty() {
        return Ok(Vec::new());
    }
    Ok(source.select(&Arc::new(selection)).await?.split)
}
