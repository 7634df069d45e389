//! Fetches the fragments of traces by ID, from every source that may have one.

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::Arc;

use clew_model::trace::merge_traces_marking_conflicts;
use clew_model::{Trace, TraceId};
use clew_proto::query::v1::{FetchRequest, FetchResponse, Inspected, TraceWeight};
use clew_rollup::SpanTrees;
use futures::FutureExt;
use futures::stream::{self, StreamExt};

use super::split_set::{SplitSet, decode_ids, encode_ids, trace_ids};
use crate::QueryError;
use crate::engine::{LeafOutcome, QueryEngine, QueryMeter, failures, trace_bytes};
use crate::memory_size::{envelope_bytes, traces_bytes};
use crate::projection::Projection;
use crate::source::{SpanSource, downsampling_weights};

/// The result of a fetch by ID, and its read statistics.
#[derive(Debug, Clone, Default)]
pub struct FetchedTraces {
    /// The traces, merged from all sources, in ascending order of their IDs. Projections are not merged.
    pub traces: Vec<Trace>,

    /// Span trees, if the request asked for them.
    pub span_trees: Vec<Arc<SpanTrees>>,
    /// Traces whose span trees are not sufficient.
    pub unjudged: Vec<TraceId>,
    /// The weights of traces that were kept by downsampling.
    pub weights: BTreeMap<TraceId, u64>,
    pub inspected: Inspected,
}

impl FetchedTraces {
    pub fn encode(self) -> FetchResponse {
        let mut traces = Vec::new();
        self.traces.iter().for_each(|trace| trace.encode_into(&mut traces));
        FetchResponse {
            traces: traces.into(),
            inspected: Some(self.inspected),

            span_trees: self.span_trees.iter().map(|of_source| of_source.encode().into()).collect(),
            unjudged: encode_ids(&self.unjudged).into(),
            weights: self.weights.iter().map(weight_message).collect(),
        }
    }

    /// Decodes a response.
    ///
    /// # Errors
    /// [`QueryError`] if the response is malformed.
    pub fn decode(response: FetchResponse) -> Result<FetchedTraces, QueryError> {
        let unreadable = |error: &dyn Error| {
            QueryError::bad_request("the response of a leaf", error.to_string())
        };
        let span_trees =
            response.span_trees.iter().map(|bytes| SpanTrees::decode(bytes).map(Arc::new));
        Ok(FetchedTraces {
            traces: Trace::decode(&response.traces).map_err(|error| unreadable(&error))?,
            span_trees: span_trees.collect::<Result<_, _>>().map_err(|error| unreadable(&error))?,

            unjudged: decode_ids(&response.unjudged)?,
            weights: response.weights.iter().filter_map(parse_weight).collect(),
            inspected: response.inspected.unwrap_or_default(),
        })
    }
}

fn weight_message((id, weight): (&TraceId, &u64)) -> TraceWeight {
    TraceWeight { trace_id: id.0.to_vec().into(), weight: *weight }
}

fn parse_weight(message: &TraceWeight) -> Option<(TraceId, u64)> {
    Some((TraceId::from_wire(&message.trace_id)?, message.weight))
}

/// Merges the weights from another source. The maximum wins, because a source with only late spans
/// of a trace does not know its weight.
pub fn add_weights(
    weights: &mut BTreeMap<TraceId, u64>,
    more: impl IntoIterator<Item = (TraceId, u64)>,
) {
    for (id, weight) in more {
        let current = weights.entry(id).or_insert(weight);
        *current = weight.max(*current);
    }
}

/// Approximate size in memory.
pub fn fetched_bytes(fetched: &FetchedTraces) -> u64 {
    let span_trees = fetched.span_trees.iter().map(|of_source| of_source.bytes() as u64).sum();
    let traces = traces_bytes(&fetched.traces) + envelope_bytes(&fetched.traces);
    traces.saturating_add(span_trees)
}

impl QueryEngine {
    /// Fetches the traces with these IDs from the sources.
    ///
    /// # Errors
    /// [`QueryError::LimitExceeded`] if the limit on fetched bytes is exceeded. Sources that cannot be
    /// read are reported in the outcome.
    pub async fn fetch_traces(
        &self,
        sources: &[Arc<dyn SpanSource>],
        ids: &[TraceId],
    ) -> Result<LeafOutcome<FetchedTraces>, QueryError> {
        self.project_traces(sources, ids, None).await
    }

    /// Like [`QueryEngine::fetch_traces`], but spans may lack the fields that are not in the projection.
    /// Such fragments are left for the root to [merge](crate::merge_projections).
    ///
    /// # Errors
    /// The same.
    pub async fn project_traces(
        &self,
        sources: &[Arc<dyn SpanSource>],
        ids: &[TraceId],
        projection: Option<&Arc<Projection>>,
    ) -> Result<LeafOutcome<FetchedTraces>, QueryError> {
        let ids: &SplitSet = &ids.iter().copied().collect();
        let mut meter = QueryMeter::new(&self.limits, sources);
        let mut failed = BTreeMap::new();
        let (mut fragments, mut weights) = (Vec::new(), BTreeMap::new());
        let mut bytes = 0u64;
        let mut reservation = clew_runtime::memory_budget::new_reservation();
        self.prefetch_filters(sources, ids).await;
        let mut fetched = stream::iter(0..sources.len())
            .map(|at| async move {
                (at, fetch_from_source(sources[at].as_ref(), ids, projection).await)
            })
            .buffer_unordered(self.limits.sources_at_once.max(1));
        while let Some((at, traces)) = fetched.next().await {
            match traces {
                Ok((traces, stored)) => {
                    add_weights(&mut weights, stored);
                    reservation.grow(traces_bytes(&traces)).await?;
                    bytes += traces.iter().map(trace_bytes).sum::<u64>();
                    fragments.extend(traces);
                }
                Err(error) => {
                    failed.insert(at, error.into_source_error()?);
                }
            }
            let limit = self.limits.fetched_bytes_max;
            if bytes > limit {
                return Err(QueryError::LimitExceeded { what: "bytes of traces", limit });
            }
        }

        meter.record_decoded(&fragments)?;
        let traces = match projection {
            Some(_) => fragments,
            None => self.tasks.compute(move || merge_traces_marking_conflicts(fragments)).await?,
        };
        let response =
            FetchedTraces { traces, weights, inspected: meter.finish(), ..Default::default() };
        Ok(LeafOutcome { response, failed: failures(sources, failed) })
    }

    /// Reads the filters of more sources at once than may be decoded at once. They rule out most
    /// sources. If one fails, the fetch tries again and reports the error.
    async fn prefetch_filters(&self, sources: &[Arc<dyn SpanSource>], ids: &SplitSet) {
        if sources.len() > self.limits.sources_at_once {
            let sources = sources.iter().take(self.limits.probes_at_once(sources));
            futures::future::join_all(sources.map(|source| source.possible_traces(ids))).await;
        }
    }

    /// Handles the same request from another process.
    ///
    /// # Errors
    /// Those of [`QueryEngine::fetch_traces`], or an error if the request is malformed.
    pub async fn fetch(
        &self,
        sources: &[Arc<dyn SpanSource>],
        request: &FetchRequest,
    ) -> Result<LeafOutcome<FetchResponse>, QueryError> {
        let ids = decode_ids(&request.trace_ids)?;
        let projection =
            request.projection.as_ref().map(|fields| Arc::new(Projection::decode(fields)));
        let LeafOutcome { response, failed } = if request.span_trees {
            let options = crate::rollup::decode_rollup_options(&request.rollup_options)?;
            self.span_trees(sources, &ids, &options).await?
        } else {
            self.project_traces(sources, &ids, projection.as_ref()).await?
        };
        let mut reservation = clew_runtime::memory_budget::new_reservation();
        reservation.grow(envelope_bytes(&response.traces)).await?;
        let response = self.tasks.compute(move || response.encode()).await?;
        Ok(LeafOutcome { response, failed })
    }
}

/// The fragments in a source, and those of their downsampling weights that are above 1.
async fn fetch_from_source(
    source: &dyn SpanSource,
    ids: &SplitSet,
    projection: Option<&Arc<Projection>>,
) -> Result<(Vec<Trace>, Vec<(TraceId, u64)>), QueryError> {
    let traces = match (projection, source.as_block()) {
        (Some(projection), Some(block)) => block.project_fragments(ids, projection).boxed().await?,
        _ => {
            let ordinals = Vec::from_iter(source.find(ids.ids()).await?.into_iter().flatten());
            match projection {
                _ if ordinals.is_empty() => Vec::new(),
                Some(projection) => source.project(&ordinals, projection).await?,
                None => source.fetch(&ordinals).await?,
            }
        }
    };
    let weights = downsampling_weights(source, &traces).await?;
    let weighted = trace_ids(&traces).into_iter().zip(weights).filter(|(_, weight)| *weight > 1);
    Ok((traces, weighted.collect()))
}
