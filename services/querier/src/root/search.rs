//! Runs searches. Leaves evaluate traces that are in one place, and the root evaluates split
//! traces. The response has the newest matches of both.

use async_trait::async_trait;
use clew_model::TenantId;
use clew_node::Problem;
use clew_node::reads::{self, Hold};
use clew_proto::query::v1::{self as query, Inspected, SearchRequest};
use clew_proto::tempopb;
use clew_query::{SearchPlan, SplitSet, answer_bytes, decode_ids, encode_ids, merge_search};

use super::blocks::problem_of;
use super::heads::sift;
use super::missing::Missing;
use super::question::{Search, SplitIds};
use super::run::{Read, Step, bounds};
use super::snapshot::{BlockRef, Snapshot};
use super::split::SplitSearch;
use super::{Answer, Root, SearchProgress, StepCost};
use crate::ask::{SearchAsk, TimeRange};
use crate::config::QueryConfig;

/// The result of a search for one tenant.
struct Searched {
    response: query::SearchResponse,
    hold: Hold,
    reach: Reach,
    costs: Vec<StepCost>,
}

/// A compiled search.
struct Searching<'a> {
    plan: &'a SearchPlan,
    ask: &'a SearchAsk,
    progress: &'a SearchProgress,
}

#[async_trait]
impl Read for Searching<'_> {
    type Value = Searched;

    async fn read(
        &self,
        root: &Root,
        snapshot: &Snapshot,
        last: bool,
        missing: &mut Missing,
    ) -> Result<Step<Self::Value>, Problem> {
        let Searching { plan, ask, progress } = self;
        let range = ask.range.unwrap_or(TimeRange::ALL);
        snapshot.miss_known(range, missing);
        let mut costs = Vec::new();
        let (split, nanos) = root.timed(root.split_set(snapshot, range, missing)).await;
        let split = split?;
        let named = split.ids().len() as u64;
        costs.push(StepCost { kept: named, nanos, ..StepCost::new("list split traces", 0) });
        let plan = plan.with_split(split.ids().iter().copied());
        let wide = !split.is_empty() && !ask.examples_only;
        let blocks = snapshot.blocks_left(range, root.horizon(), wide, missing);
        let request = SearchRequest {
            tenant: snapshot.tenant.to_string(),
            split_ids: encode_ids(split.ids()).into(),
            ..request_of(ask, &root.config.query)
        };
        let leaves = blocks.len() + snapshot.cuts.len();
        progress.expect(leaves);
        let work = Search { request: &request, plan: &plan };
        let ((of_blocks, blocks_nanos), (heads, heads_nanos)) = futures::join!(
            root.timed(root.ask_blocks(snapshot, &blocks, &work, missing)),
            root.timed(root.ask_heads(snapshot, &work))
        );
        let mut responses = of_blocks?;
        let mut cost = StepCost::new("search blocks", blocks.len());
        cost.nanos = blocks_nanos;
        responses.iter().for_each(|part| cost.add(part.traces.len(), part.inspected.as_ref()));
        root.check_cost(&cost.inspected)?;
        costs.push(cost);
        let Step::Done(heads) = sift(heads, last, missing)? else { return Ok(Step::Moved) };
        let heads: Vec<_> = heads.into_iter().map(|(_, response)| response).collect();
        let mut cost = StepCost::new("search heads", heads.len());
        cost.nanos = heads_nanos;
        heads.iter().for_each(|part| cost.add(part.traces.len(), part.inspected.as_ref()));
        costs.push(cost);
        responses.extend(heads);
        let mut hold = reads::hold();
        hold.grow(responses.iter().map(answer_bytes).sum()).await?;
        let mut merged = merge_search(responses, &plan);
        hold.shrink(answer_bytes(&merged));
        let candidates = std::mem::take(&mut merged.split_candidates);
        let candidates = decode_ids(&candidates).map_err(problem_of)?;
        progress.report(leaves, &merged);
        let plan = &plan;
        let mut split = SplitSearch { root, snapshot, range, last, plan, progress, merged, hold };
        let rest = match split.judge_pieces(candidates, ask, missing, &mut costs).await? {
            Step::Done(rest) => rest,
            Step::Moved => return Ok(Step::Moved),
        };
        match split.judge_gathered(&rest, missing, &mut costs).await? {
            Step::Done(()) => {}
            Step::Moved => return Ok(Step::Moved),
        }
        let SplitSearch { merged: response, hold, .. } = split;
        Ok(Step::Done(Searched { response, hold, reach: Reach::of(&blocks), costs }))
    }
}

impl Root {
    /// The newest matching traces of `tenants`.
    ///
    /// # Errors
    /// [`Problem`] if the query is invalid, or if nothing can be read.
    pub(crate) async fn search(
        &self,
        tenants: &[TenantId],
        ask: &SearchAsk,
        progress: &SearchProgress,
    ) -> Result<Answer<FoundTraces>, Problem> {
        let request = request_of(ask, &self.config.query);
        let plan = &SearchPlan::from_request(&request).map_err(problem_of)?;
        if plan.is_empty() {
            let response = tempopb::SearchResponse {
                metrics: Some(tempopb::SearchMetrics::default()),
                ..tempopb::SearchResponse::default()
            };
            let explanation = Explanation { plan: plan.explain(), steps: Vec::new() };
            let value = FoundTraces { response, explanation, holds: Vec::new() };
            return Ok(Answer { value, missing: Missing::default() });
        }
        let (found, missing) = self.run(tenants, &Searching { plan, ask, progress }).await?;
        let mut blocks = Reach::default();
        let mut explanation = Explanation { plan: plan.explain(), steps: Vec::new() };
        let (mut responses, mut holds) = (Vec::new(), Vec::new());
        for Searched { response, hold, reach, costs } in found {
            blocks.add(reach);
            responses.push(response);
            holds.push(hold);
            explanation.steps.extend(costs);
        }
        let response = answer_of(merge_search(responses, plan), blocks);
        Ok(Answer { value: FoundTraces { response, explanation, holds }, missing })
    }

    /// F: the traces that may have spans in several places, and may overlap `range`.
    pub(super) async fn split_set(
        &self,
        snapshot: &Snapshot,
        range: TimeRange,
        missing: &mut Missing,
    ) -> Result<SplitSet, Problem> {
        let blocks: Vec<_> = snapshot
            .blocks_in(range, self.horizon(), true)
            .into_iter()
            .filter(|block| block.block.splits > 0)
            .collect();
        let lists = self.ask_blocks(snapshot, &blocks, &SplitIds, missing).await?;
        let ids = lists.into_iter().flatten().chain(snapshot.head_split_ids.iter().copied());
        Ok(ids.collect())
    }
}

pub(super) fn request_of(ask: &SearchAsk, config: &QueryConfig) -> SearchRequest {
    let (start_unix_nanos, end_unix_nanos) = bounds(ask.range);
    SearchRequest {
        tenant: String::new(),
        query: ask.query.clone(),
        tags: ask.tags.clone(),
        min_duration_nanos: ask.min_duration_nanos,
        max_duration_nanos: ask.max_duration_nanos,
        start_unix_nanos,
        end_unix_nanos,
        limit: ask.limit,
        spans_per_spanset: ask.spans_per_spanset,
        split_ids: bytes::Bytes::new(),
        weight_attribute: config.weight_attribute.clone(),
    }
}

/// The result of a search.
#[derive(Debug, Default)]
pub(crate) struct FoundTraces {
    pub(crate) response: tempopb::SearchResponse,
    pub(crate) explanation: Explanation,
    /// The memory reserved for it.
    pub(crate) holds: Vec<Hold>,
}

/// How a search ran.
#[derive(Debug, Clone, Default)]
pub(crate) struct Explanation {
    /// The plan, one line per step.
    pub(crate) plan: Vec<String>,
    /// The cost of each step, for one tenant after the other.
    pub(crate) steps: Vec<StepCost>,
}

/// How much data a search could have read, for the metrics in its response.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Reach {
    pub(crate) blocks: u64,
    pub(crate) bytes: u64,
}

impl Reach {
    pub(super) fn of(blocks: &[BlockRef]) -> Reach {
        let bytes = blocks.iter().map(|block| block.block.length).sum();
        Reach { blocks: blocks.len() as u64, bytes }
    }

    pub(super) fn add(&mut self, other: Reach) {
        self.blocks += other.blocks;
        self.bytes += other.bytes;
    }
}

/// How much data a query read, as a message.
pub(crate) fn metrics_of(inspected: Inspected, reach: Reach) -> tempopb::SearchMetrics {
    let Inspected { traces, spans, bytes, reads, read_bytes, .. } = inspected;
    let small = |number: u64| u32::try_from(number).unwrap_or(u32::MAX);
    tempopb::SearchMetrics {
        inspected_traces: small(traces),
        inspected_bytes: bytes,
        inspected_spans: spans,
        total_blocks: small(reach.blocks),
        total_block_bytes: reach.bytes,
        backend_reads: reads,
        backend_bytes: read_bytes,
        // Grafana shows the share of completed jobs, so a finished query reports one of one.
        completed_jobs: 1,
        total_jobs: 1,
        ..tempopb::SearchMetrics::default()
    }
}

fn answer_of(response: query::SearchResponse, reach: Reach) -> tempopb::SearchResponse {
    let metrics = metrics_of(response.inspected.unwrap_or_default(), reach);
    let traces = response.traces.into_iter().filter_map(|found| found.metadata).collect();
    tempopb::SearchResponse { traces, metrics: Some(metrics), ..Default::default() }
}
