//! Fetches the fragments of traces by ID, from every source that may have one.

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::Arc;

use clew_model::{Trace, TraceId};
use clew_proto::query::v1::{FetchRequest, FetchResponse, Inspected, Piece, TraceWeight};
use clew_rollup::Skeletons;
use futures::stream::{self, StreamExt};

use crate::QueryError;
use crate::engine::{Engine, Meter, Outcome, failures, trace_bytes};
use crate::ids::{SplitSet, decode_ids, encode_ids, ids_of};
use crate::merge::merge_traces;
use crate::plan::SearchPlan;
use crate::source::SpanSource;
use crate::weight::{piece_bytes, traces_bytes};

/// Traces that were looked up by ID, and what this read.
#[derive(Debug, Clone, Default)]
pub struct Fetched {
    /// The traces, merged from all sources, in ascending order of their IDs.
    pub traces: Vec<Trace>,
    /// Pieces of traces, if the request asked for them.
    pub pieces: Vec<Piece>,
    /// Skeletons, if the request asked for them.
    pub skeletons: Vec<Arc<Skeletons>>,
    /// Traces of which a source has spans, but could not create a piece or skeleton.
    pub unjudged: Vec<TraceId>,
    /// The number of traces that each trace stands for, if others were removed with age.
    pub weights: BTreeMap<TraceId, u64>,
    pub inspected: Inspected,
}

impl Fetched {
    pub fn encode(self) -> FetchResponse {
        let mut traces = Vec::new();
        self.traces.iter().for_each(|trace| trace.encode_into(&mut traces));
        FetchResponse {
            traces: traces.into(),
            inspected: Some(self.inspected),
            pieces: self.pieces,
            skeletons: self.skeletons.iter().map(|of_source| of_source.encode().into()).collect(),
            unjudged: encode_ids(&self.unjudged).into(),
            weights: self.weights.iter().map(weight_message).collect(),
        }
    }

    /// Decodes a response.
    ///
    /// # Errors
    /// [`QueryError`] if the response is malformed.
    pub fn decode(response: FetchResponse) -> Result<Fetched, QueryError> {
        let unreadable =
            |error: &dyn Error| QueryError::bad("the response of a leaf", error.to_string());
        let skeletons =
            response.skeletons.iter().map(|bytes| Skeletons::decode(bytes).map(Arc::new));
        Ok(Fetched {
            traces: Trace::decode(&response.traces).map_err(|error| unreadable(&error))?,
            skeletons: skeletons.collect::<Result<_, _>>().map_err(|error| unreadable(&error))?,
            pieces: response.pieces,
            unjudged: decode_ids(&response.unjudged)?,
            weights: response.weights.iter().filter_map(weight_of).collect(),
            inspected: response.inspected.unwrap_or_default(),
        })
    }
}

fn weight_message((id, weight): (&TraceId, &u64)) -> TraceWeight {
    TraceWeight { trace_id: id.0.to_vec().into(), weight: *weight }
}

fn weight_of(message: &TraceWeight) -> Option<(TraceId, u64)> {
    Some((TraceId::from_wire(&message.trace_id)?, message.weight))
}

/// Adds what another place says of traces. One that has only late spans of a trace does not know.
pub fn add_weights(
    weights: &mut BTreeMap<TraceId, u64>,
    more: impl IntoIterator<Item = (TraceId, u64)>,
) {
    for (id, weight) in more {
        let known = weights.entry(id).or_insert(weight);
        *known = weight.max(*known);
    }
}

/// Approximate size in memory.
pub fn fetched_bytes(fetched: &Fetched) -> u64 {
    let pieces = fetched.pieces.iter().map(piece_bytes).sum::<u64>();
    let skeletons = fetched.skeletons.iter().map(|of_source| of_source.bytes() as u64).sum();
    traces_bytes(&fetched.traces).saturating_add(pieces).saturating_add(skeletons)
}

impl Engine {
    /// Fetches the traces with these IDs from the sources.
    ///
    /// # Errors
    /// [`QueryError::TooMuch`] if the limit on fetched bytes is exceeded. Sources that cannot be
    /// read are reported in the outcome.
    pub async fn fetch_traces(
        &self,
        sources: &[Arc<dyn SpanSource>],
        ids: &[TraceId],
    ) -> Result<Outcome<Fetched>, QueryError> {
        let ids: SplitSet = ids.iter().copied().collect();
        let meter = Meter::new(&self.limits, sources);
        let mut failed = BTreeMap::new();
        let (mut fragments, mut weights) = (Vec::new(), BTreeMap::new());
        let mut bytes = 0u64;
        let mut hold = clew_node::reads::hold();
        {
            let wanted = ids.ids();
            let mut fetched = stream::iter(0..sources.len())
                .map(|at| async move { (at, of_source(sources[at].as_ref(), wanted).await) })
                .buffer_unordered(self.limits.sources_at_once.max(1));
            while let Some((at, traces)) = fetched.next().await {
                match traces {
                    Ok((traces, stored)) => {
                        add_weights(&mut weights, stored);
                        hold.grow(traces_bytes(&traces)).await?;
                        bytes += traces.iter().map(trace_bytes).sum::<u64>();
                        fragments.extend(traces);
                    }
                    Err(error) => {
                        failed.insert(at, error.of_source()?);
                    }
                }
                let limit = self.limits.fetched_bytes_max;
                if bytes > limit {
                    return Err(QueryError::TooMuch { what: "bytes of traces", limit });
                }
            }
        }
        let mut meter = meter;
        meter.decoded(&fragments)?;
        let traces = self.tasks.compute(move || merge_traces(fragments)).await?;
        Ok(Outcome {
            response: Fetched { traces, weights, inspected: meter.finish(), ..Fetched::default() },
            failed: failures(sources, failed),
        })
    }

    /// Handles the same request from another process.
    ///
    /// # Errors
    /// Those of [`Engine::fetch_traces`], or an error if the request is malformed.
    pub async fn fetch(
        &self,
        sources: &[Arc<dyn SpanSource>],
        request: &FetchRequest,
    ) -> Result<Outcome<FetchResponse>, QueryError> {
        let ids = decode_ids(&request.trace_ids)?;
        let Outcome { response, failed } = match &request.judge {
            Some(search) => self.pieces(sources, &SearchPlan::from_request(search)?, &ids).await?,
            None if request.skeletons => self.skeletons(sources, &ids).await?,
            None => self.fetch_traces(sources, &ids).await?,
        };
        let response = self.tasks.compute(move || response.encode()).await?;
        Ok(Outcome { response, failed })
    }
}

/// The traces of a source, and how many those stand for that stand for others.
async fn of_source(
    source: &dyn SpanSource,
    ids: &[TraceId],
) -> Result<(Vec<Trace>, Vec<(TraceId, u64)>), QueryError> {
    let ordinals: Vec<u32> = source.find(ids).await?.into_iter().flatten().collect();
    if ordinals.is_empty() {
        return Ok((Vec::new(), Vec::new()));
    }
    let traces = source.fetch(&ordinals).await?;
    let ids = ids_of(&traces);
    let weights = source.weights(&ids).await?;
    let weighted = ids.into_iter().zip(weights).filter(|(_, weight)| *weight > 1);
    Ok((traces, weighted.collect()))
}
