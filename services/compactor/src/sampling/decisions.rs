//! Decides about every trace of a job: finds its other fragments, its rule, and its keep ratio.

use std::sync::Arc;

use clew_model::{Trace, TraceId};
use clew_sampling::{
    FloorCandidate, KeepRatio, SamplingBudget, SamplingFloor, TenantSamplingRules, TraceHash,
};

use super::budget::allot_spans;
use super::fetch::fetch_fragments;
use super::logs::{fetch_logs, open_log_blocks};
use super::neighbours::{NeighbourFindings, search_neighbours};
use super::rule_evaluator::{RuleEvaluator, RuleVerdict};
use super::split_traces::{SplitTraceCounts, count_split_traces};
use super::tenant_job::TenantJob;
use super::traces::{RootNames, TraceRecord, TraceStatus};
use crate::CompactorError;

/// About how many spans are in memory for rules that need them.
const BATCH_SPANS: u64 = 100_000;

/// The lowest part of `rare_kinds_max` that a shard gets. Every shard sees the frequent kinds.
const SHARD_KINDS_MIN: usize = 16;

/// The sampling decision for one trace.
#[derive(Debug, Clone, Copy)]
pub(super) struct TraceDecision {
    pub(super) id: TraceId,
    /// Its weight before this job.
    pub(super) weight: f32,
    pub(super) outcome: SamplingOutcome,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum SamplingOutcome {
    /// No rule was evaluated, and the trace is kept unchanged.
    Unevaluated,
    /// See [`TraceStatus::Waiting`].
    Waiting,
    /// See [`TraceStatus::RemovedElsewhere`].
    RemovedElsewhere,
    /// The index of the rule that applies, if any, and the new weight, which is `None` for a
    /// dropped trace.
    Evaluated { rule: Option<u16>, weight: Option<f32> },
}

impl TraceDecision {
    pub(super) fn unevaluated(trace: &TraceRecord) -> TraceDecision {
        TraceDecision { id: trace.id, weight: trace.weight, outcome: SamplingOutcome::Unevaluated }
    }
}

/// A decision for each trace, and the counts of the dropped split traces. `None` if their other
/// fragments cannot be determined.
pub(super) async fn decide(
    job: &TenantJob<'_>,
    traces: Vec<TraceRecord>,
) -> Result<Option<(Vec<TraceDecision>, SplitTraceCounts)>, CompactorError> {
    let Some(around) = &job.spec.around else { return Ok(None) };
    let decided = async {
        let mut traces = traces;
        let neighbours = search_neighbours(job, around, &mut traces).await?;
        let (traces, verdicts) = find_rules(job, &neighbours, traces).await?;
        let (rules, floor) = (job.rules.clone(), sampling_floor(job));
        let spans = allot_spans(job, &neighbours.usage);
        let select = move || (select_traces(&traces, &verdicts, &rules, floor, spans), traces);
        let (decisions, traces) = job.context.throttle.compute(select).await?;
        let counts = Box::pin(count_split_traces(job, neighbours, &traces, &decisions)).await?;
        Ok((decisions, counts))
    };
    match decided.await {
        // A neighbour is damaged, or was replaced long ago. That must not keep the inputs from
        // being merged.
        Err(CompactorError::Input { object, reason })
            if job.inputs.iter().all(|input| input.object != object) =>
        {
            tracing::info!(%object, reason, "cannot read a block from the same time");
            Ok(None)
        }
        decided => decided.map(Some),
    }
}

fn sampling_floor(job: &TenantJob<'_>) -> SamplingFloor {
    let config = &job.context.config.sampling;
    let shards = usize::try_from(job.tenant_spec.shards).unwrap_or(usize::MAX).max(1);
    let per_shard = config.rare_kinds_max.div_ceil(shards).max(SHARD_KINDS_MIN);
    SamplingFloor {
        traces_per_class: config.traces_per_hour_min,
        classes_per_service: per_shard.min(config.rare_kinds_max),
    }
}

/// Returns the traces and the rule for each. Spans are decoded only where the record is not enough.
async fn find_rules(
    job: &TenantJob<'_>,
    neighbours: &NeighbourFindings,
    traces: Vec<TraceRecord>,
) -> Result<(Vec<TraceRecord>, Vec<RuleVerdict>), CompactorError> {
    let evaluator = Arc::new(RuleEvaluator::new(job.rules, job.spec.age));
    let by_records = {
        let evaluator = Arc::clone(&evaluator);
        move || {
            let verdict =
                |trace: &TraceRecord| match trace.should_evaluate() && !trace.has_several_roots {
                    true => evaluator.evaluate_facts(&trace.facts()),
                    false => RuleVerdict::Unknown,
                };
            let verdicts: Vec<RuleVerdict> = traces.iter().map(verdict).collect();
            (traces, verdicts)
        }
    };
    let (mut traces, mut verdicts) = job.context.throttle.compute(by_records).await?;
    let log_blocks = open_log_blocks(job, &neighbours.blocks, &traces).await?;
    let has_floor = sampling_floor(job).traces_per_class > 0;
    let needs_spans = |at: &usize| match verdicts[*at] {
        _ if !traces[*at].should_evaluate() => false,
        RuleVerdict::Unknown => true,
        // The floor needs a name for the request, and trace tables only have those of roots.
        RuleVerdict::Rule(rule) => {
            let rule = rule.and_then(|number| job.rules.get(number));
            let keeps_a_share =
                rule.is_some_and(|rule| rule.removes() && rule.keep_ratio != KeepRatio::NONE);
            has_floor && keeps_a_share && !traces[*at].has_root()
        }
    };
    for batch in into_batches(&traces, (0..traces.len()).filter(needs_spans)) {
        let ids: Vec<TraceId> = batch.iter().map(|index| traces[*index].id).collect();
        let mut parts = Vec::new();
        for block in job.inputs.iter().chain(&neighbours.blocks) {
            parts.extend(fetch_fragments(job.context, block, &ids).await?);
        }
        let evaluator = Arc::clone(&evaluator);
        let logs = fetch_logs(job, &log_blocks, &ids).await?;
        let by_spans = move || {
            parts.sort_by_key(|part| part.id);
            let mut parts = parts.into_iter().peekable();
            let mut names = RootNames::default();
            for (index, id) in batch.into_iter().zip(ids) {
                let fragments = std::iter::from_fn(|| parts.next_if(|part| part.id == id));
                let Some(mut trace) = Trace::merge(fragments) else { continue };
                traces[index].find_top_span(&trace, &mut names);
                if let Some(carriers) = logs.get(&id) {
                    trace.append_logs(carriers);
                }
                traces[index].apply_summary(trace.summary());
                verdicts[index] = evaluator.evaluate_spans(&traces[index].facts(), &trace);
            }
            (traces, verdicts)
        };
        (traces, verdicts) = job.context.throttle.compute(by_spans).await?;
    }
    Ok((traces, verdicts))
}

/// Divides some indexes of `traces` into batches whose spans fit into memory.
pub(super) fn into_batches(
    traces: &[TraceRecord],
    indexes: impl Iterator<Item = usize>,
) -> Vec<Vec<usize>> {
    let mut batches: Vec<Vec<usize>> = Vec::new();
    let mut spans = 0;
    for index in indexes {
        let trace = &traces[index];
        spans += u64::from(trace.total_spans);
        match batches.last_mut() {
            Some(batch) if spans <= BATCH_SPANS => batch.push(index),
            _ => {
                batches.push(vec![index]);
                spans = u64::from(trace.total_spans);
            }
        }
    }
    batches
}

/// Chooses the traces to keep. `spans` is the budget for the job.
fn select_traces(
    traces: &[TraceRecord],
    verdicts: &[RuleVerdict],
    rules: &TenantSamplingRules,
    floor: SamplingFloor,
    spans: f64,
) -> Vec<TraceDecision> {
    let matched_rule = |verdict: &RuleVerdict| match verdict {
        RuleVerdict::Rule(rule) => rule.and_then(|number| rules.get(number)),
        RuleVerdict::Unknown => None,
    };
    let mut budget = SamplingBudget::default();
    for (trace, verdict) in traces.iter().zip(verdicts) {
        if trace.status != TraceStatus::RemovedElsewhere {
            budget.add(matched_rule(verdict), trace.spans, trace.weight);
        }
    }
    let budget_ratio = budget.keep_ratio(spans);
    let rule_ratio = |(trace, verdict): (&TraceRecord, &RuleVerdict)| match matched_rule(verdict) {
        Some(rule) if rule.removes() && trace.status == TraceStatus::ProbablyRemoved => {
            KeepRatio::NONE
        }
        Some(rule) if rule.is_budgeted => budget_ratio,
        Some(rule) => rule.keep_ratio,
        None => KeepRatio::ALL,
    };
    let mut keep_ratios: Vec<KeepRatio> = traces.iter().zip(verdicts).map(rule_ratio).collect();
    let candidate = |(index, (trace, keep_ratio)): (usize, (&TraceRecord, &KeepRatio))| {
        if !trace.should_evaluate() || *keep_ratio == KeepRatio::NONE {
            return None;
        }
        let (class, hash) = (trace.class()?, TraceHash::from_trace_id(&trace.id));
        Some(FloorCandidate { index, class, hash, keep_ratio: *keep_ratio, weight: trace.weight })
    };
    let mut candidates: Vec<FloorCandidate> =
        traces.iter().zip(&keep_ratios).enumerate().filter_map(candidate).collect();
    floor.raise_keep_ratios(&mut candidates);
    for candidate in candidates {
        keep_ratios[candidate.index] = candidate.keep_ratio;
    }
    let decision = |((trace, verdict), keep_ratio): ((&TraceRecord, &RuleVerdict), KeepRatio)| {
        let outcome = match (trace.status, verdict) {
            (TraceStatus::RemovedElsewhere, _) => SamplingOutcome::RemovedElsewhere,
            (TraceStatus::Waiting, _) => SamplingOutcome::Waiting,
            (_, RuleVerdict::Unknown) => SamplingOutcome::Unevaluated,
            (_, RuleVerdict::Rule(rule)) => {
                let hash = TraceHash::from_trace_id(&trace.id);
                let weight =
                    keep_ratio.keeps(hash).then(|| trace.weight.max(keep_ratio.weight(hash)));
                SamplingOutcome::Evaluated {
                    rule: rule.and_then(|number| number.try_into().ok()),
                    weight,
                }
            }
        };
        TraceDecision { outcome, ..TraceDecision::unevaluated(trace) }
    };
    traces.iter().zip(verdicts).zip(keep_ratios).map(decision).collect()
}
