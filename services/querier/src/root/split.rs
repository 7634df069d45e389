//! Evaluates the traces in F for a search: from the indexes of all places or, if these are not
//! sufficient, from their spans.

use std::collections::BTreeSet;

use clew_model::{ErrorKind, Trace, TraceId};
use clew_node::Problem;
use clew_node::reads::Hold;
use clew_proto::query::v1::{self as query, Inspected, Piece};
use clew_query::{
    QueryError, SearchPlan, answer_bytes, merge_search, merge_traces, multiply_weights,
};

use super::blocks::problem_of;
use super::gather::{Fragments, is_too_much};
use super::missing::Missing;
use super::question::{Detail, Fetch, Search};
use super::run::Step;
use super::search::request_of;
use super::snapshot::Snapshot;
use super::whole::ToGather;
use super::{Root, SearchProgress, StepCost};
use crate::ask::{SearchAsk, TimeRange};

/// Number of traces for which pieces are requested in one step. This is large, because each step
/// looks up the filters in every place again.
const PIECES_IDS: usize = 8192;

/// A search that has reached its split traces.
pub(super) struct SplitSearch<'a> {
    pub(super) root: &'a Root,
    pub(super) snapshot: &'a Snapshot,
    pub(super) range: TimeRange,
    pub(super) last: bool,
    pub(super) plan: &'a SearchPlan,
    pub(super) progress: &'a SearchProgress,
    /// The result so far.
    pub(super) merged: query::SearchResponse,
    /// The memory reserved for it.
    pub(super) hold: Hold,
}

impl SplitSearch<'_> {
    /// Evaluates traces by their pieces, and returns those for which these are not sufficient.
    pub(super) async fn judge_pieces(
        &mut self,
        ids: Vec<TraceId>,
        ask: &SearchAsk,
        missing: &mut Missing,
        costs: &mut Vec<StepCost>,
    ) -> Result<Step<Vec<TraceId>>, Problem> {
        if !self.plan.takes_pieces() || ids.is_empty() {
            return Ok(Step::Done(ids));
        }
        let tenant = self.snapshot.tenant.to_string();
        let request = query::SearchRequest { tenant, ..request_of(ask, &self.root.config.query) };
        let mut cost = StepCost::new("judge split traces by index", ids.len());
        let mut rest = Vec::new();
        for ids in ids.chunks(PIECES_IDS) {
            let wanted = Fetch {
                ids,
                detail: Detail::Pieces(Search { request: &request, plan: self.plan }),
            };
            let mut lacks = Missing::default();
            let told = self.root.gather_fragments(
                self.snapshot,
                wanted,
                self.range,
                self.last,
                &mut lacks,
            );
            let (told, nanos) = self.root.timed(told).await;
            cost.nanos = cost.nanos.saturating_add(nanos);
            match told {
                Ok(Step::Done(told)) => {
                    missing.merge(lacks);
                    let (judged, unjudged) = self.root.judge_told(told, self.plan).await?;
                    cost.add(judged.traces.len(), judged.inspected.as_ref());
                    rest.extend(unjudged);
                    self.add(judged);
                    self.hold.set(answer_bytes(&self.merged)).await?;
                }
                Ok(Step::Moved) => return Ok(Step::Moved),
                // The traces are gathered instead, in smaller steps.
                Err(problem) if is_too_much(&problem) => rest.extend_from_slice(ids),
                Err(problem) => return Err(problem),
            }
        }
        costs.push(cost);
        Ok(Step::Done(rest))
    }

    /// Evaluates traces by their spans.
    pub(super) async fn judge_gathered(
        &mut self,
        ids: &[TraceId],
        missing: &mut Missing,
        costs: &mut Vec<StepCost>,
    ) -> Result<Step<()>, Problem> {
        let (root, plan) = (self.root, self.plan);
        let mut waiting = ToGather::new(ids);
        self.progress.expect(waiting.steps());
        let mut cost = StepCost::new("gather split traces", ids.len());
        loop {
            let next =
                root.next_fragments(self.snapshot, &mut waiting, self.range, self.last, missing);
            let (next, nanos) = root.timed(next).await;
            cost.nanos = cost.nanos.saturating_add(nanos);
            let fragments = match next? {
                Step::Done(Some(fragments)) => fragments,
                Step::Done(None) => break,
                Step::Moved => return Ok(Step::Moved),
            };
            let Fragments { traces, inspected, weights, .. } = fragments;
            let mut judged = root.judge(merge_traces(traces), plan, missing).await?;
            judged.iter_mut().for_each(|part| multiply_weights(part, &weights));
            let Inspected { reads, read_bytes, .. } = inspected;
            let inspected = Some(Inspected { reads, read_bytes, ..Inspected::default() });
            self.add(query::SearchResponse { inspected, ..Default::default() });
            judged.iter().for_each(|part| cost.add(part.traces.len(), part.inspected.as_ref()));
            root.check_cost(&cost.inspected)?;
            judged.into_iter().for_each(|part| self.add(part));
            self.hold.set(answer_bytes(&self.merged)).await?;
            self.progress.report(1, &self.merged);
        }
        costs.push(cost);
        Ok(Step::Done(()))
    }

    fn add(&mut self, more: query::SearchResponse) {
        self.merged = merge_search([more, std::mem::take(&mut self.merged)], self.plan);
    }
}

impl Root {
    /// Evaluates traces by the responses of all places, and returns those for which these are not
    /// sufficient.
    async fn judge_told(
        &self,
        told: Fragments,
        plan: &SearchPlan,
    ) -> Result<(query::SearchResponse, Vec<TraceId>), Problem> {
        let Fragments { traces, mut pieces, unjudged, inspected, .. } = told;
        // Places that run an earlier release respond with spans.
        let mut rest: BTreeSet<TraceId> = unjudged.into_iter().collect();
        rest.extend(traces.iter().map(|trace| trace.id));
        if !rest.is_empty() {
            let is_told = |piece: &Piece| {
                TraceId::from_wire(&piece.trace_id).is_some_and(|id| !rest.contains(&id))
            };
            pieces.retain(is_told);
        }
        let plan = plan.clone();
        let judge = move || clew_query::judge_pieces(pieces, &plan);
        let (mut judged, untold) = self.blocks.compute(judge).await?;
        judged.inspected = Some(inspected);
        rest.extend(untold);
        Ok((judged, rest.into_iter().collect()))
    }

    /// Gathered traces count towards the limits of the whole query.
    pub(super) fn check_cost(&self, inspected: &Inspected) -> Result<(), Problem> {
        let limits = &self.config.query;
        let too_much = |what, limit| Err(problem_of(QueryError::TooMuch { what, limit }));
        if inspected.bytes > limits.inspected_bytes_max.0 {
            return too_much("bytes of spans", limits.inspected_bytes_max.0);
        }
        if inspected.spans > limits.inspected_spans_max {
            return too_much("spans", limits.inspected_spans_max);
        }
        Ok(())
    }

    /// Evaluates whole traces. Damaged ones are reported as missing, and do not affect the others.
    async fn judge(
        &self,
        traces: Vec<Trace>,
        plan: &SearchPlan,
        missing: &mut Missing,
    ) -> Result<Vec<query::SearchResponse>, Problem> {
        let engine = self.blocks.engine();
        match engine.search_traces(traces.clone(), plan).await {
            Ok(response) => return Ok(vec![response]),
            Err(error) if error.kind() != ErrorKind::Corrupt => return Err(problem_of(error)),
            Err(_) => {}
        }
        let mut responses = Vec::new();
        for trace in traces {
            let id = trace.id;
            match engine.search_traces(vec![trace], plan).await {
                Ok(response) => responses.push(response),
                Err(error) if error.kind() == ErrorKind::Corrupt => {
                    missing.add("trace", format!("trace {id}"), error.to_string());
                }
                Err(error) => return Err(problem_of(error)),
            }
        }
        Ok(responses)
    }
}
