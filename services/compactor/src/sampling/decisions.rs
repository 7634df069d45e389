//! Decides about every trace of a job: finds its other parts, then its rule, then its share.

use std::sync::Arc;

use clew_model::{Trace, TraceId};
use clew_sampling::{
    FloorCandidate, KeepRatio, SamplingBudget, SamplingFloor, TenantSamplingRules, TraceClass,
    TraceHash,
};

use super::budget::allot_spans;
use super::fetch::fetch_parts;
use super::neighbours::{NeighbourParts, search_neighbours};
use super::rule_evaluator::{AgeRules, RuleVerdict};
use super::traces::{TraceRecord, TraceStatus};
use super::{TenantJob, compute};
use crate::CompactorError;

/// About how many spans are in memory for rules that need them.
const BATCH_SPANS: u64 = 100_000;

/// The lowest part of `rare_kinds_max` that a shard gets. Every shard sees the frequent kinds.
const SHARD_KINDS_MIN: usize = 16;

/// What becomes of a trace.
#[derive(Debug, Clone, Copy)]
pub(super) struct TraceDecision {
    pub(super) id: TraceId,
    /// How many traces it stood for before.
    pub(super) weight: f32,
    pub(super) outcome: SamplingOutcome,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum SamplingOutcome {
    /// It stays as it is.
    Unjudged,
    /// See [`TraceStatus::Waiting`].
    Waiting,
    /// See [`TraceStatus::RemovedElsewhere`].
    RemovedElsewhere,
    /// The rule with this number applies, or none. The trace stays with this weight, or goes.
    Judged { rule: Option<u16>, weight: Option<f32> },
}

impl TraceDecision {
    pub(super) fn unjudged(trace: &TraceRecord) -> TraceDecision {
        TraceDecision { id: trace.id, weight: trace.weight, outcome: SamplingOutcome::Unjudged }
    }
}

/// A decision for each of the traces; nothing if their other parts cannot be known.
pub(super) async fn decide(
    job: &TenantJob<'_>,
    traces: Vec<TraceRecord>,
) -> Result<Option<Vec<TraceDecision>>, CompactorError> {
    let Some(around) = &job.spec.around else { return Ok(None) };
    let decided = async {
        let mut traces = traces;
        let neighbours = search_neighbours(job, around, &mut traces).await?;
        let (traces, verdicts) = find_rules(job, &neighbours, traces).await?;
        let (rules, floor) = (job.rules.clone(), sampling_floor(job));
        let spans = allot_spans(job, &neighbours.usage);
        compute(job.context, move || choose(&traces, &verdicts, &rules, floor, spans)).await
    };
    match decided.await {
        // It is damaged, or was replaced long ago. That must not keep the inputs from being merged.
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
    let shards = usize::try_from(job.terms.shards).unwrap_or(usize::MAX).max(1);
    let of_shard = config.rare_kinds_max.div_ceil(shards).max(SHARD_KINDS_MIN);
    SamplingFloor {
        traces_per_class: config.traces_per_hour_min,
        classes_per_service: of_shard.min(config.rare_kinds_max),
    }
}

/// The traces again, and the verdict on each. Only those are decoded whose records are not enough.
async fn find_rules(
    job: &TenantJob<'_>,
    neighbours: &NeighbourParts,
    traces: Vec<TraceRecord>,
) -> Result<(Vec<TraceRecord>, Vec<RuleVerdict>), CompactorError> {
    let judge = Arc::new(AgeRules::new(job.rules.clone(), job.spec.age));
    let by_records = {
        let judge = Arc::clone(&judge);
        move || {
            let verdict = |trace: &TraceRecord| match trace.is_judged() && !trace.has_several_roots
            {
                true => judge.judge_facts(&trace.facts()),
                false => RuleVerdict::Unknown,
            };
            let verdicts: Vec<RuleVerdict> = traces.iter().map(verdict).collect();
            (traces, verdicts)
        }
    };
    let (mut traces, mut verdicts) = compute(job.context, by_records).await?;
    for batch in batches_to_decode(&traces, &verdicts) {
        let ids: Vec<TraceId> = batch.iter().map(|index| traces[*index].id).collect();
        let mut parts = Vec::new();
        for block in job.inputs.iter().chain(&neighbours.blocks) {
            parts.extend(fetch_parts(job.context, block, &ids).await?);
        }
        let judge = Arc::clone(&judge);
        let by_spans = move || {
            parts.sort_by_key(|part| part.id);
            let mut parts = parts.into_iter().peekable();
            for (index, id) in batch.into_iter().zip(ids) {
                let of_trace = std::iter::from_fn(|| parts.next_if(|part| part.id == id));
                let Some(trace) = Trace::merge(of_trace) else { continue };
                traces[index].correct(trace.summary());
                verdicts[index] = judge.judge_spans(&traces[index].facts(), &trace);
            }
            (traces, verdicts)
        };
        (traces, verdicts) = compute(job.context, by_spans).await?;
    }
    Ok((traces, verdicts))
}

/// The indexes of the traces whose spans are needed, in batches that fit into memory.
fn batches_to_decode(traces: &[TraceRecord], verdicts: &[RuleVerdict]) -> Vec<Vec<usize>> {
    let mut batches: Vec<Vec<usize>> = Vec::new();
    let mut spans = 0;
    for (index, (trace, verdict)) in traces.iter().zip(verdicts).enumerate() {
        if !trace.is_judged() || *verdict != RuleVerdict::Unknown {
            continue;
        }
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

/// Chooses the traces that stay. `spans` may stay, if a rule leaves its share to the budget.
fn choose(
    traces: &[TraceRecord],
    verdicts: &[RuleVerdict],
    rules: &TenantSamplingRules,
    floor: SamplingFloor,
    spans: f64,
) -> Vec<TraceDecision> {
    let rule_of = |verdict: &RuleVerdict| match verdict {
        RuleVerdict::Rule(rule) => rule.and_then(|number| rules.get(number)),
        RuleVerdict::Unknown => None,
    };
    let mut budget = SamplingBudget::default();
    for (trace, verdict) in traces.iter().zip(verdicts) {
        if trace.status != TraceStatus::RemovedElsewhere {
            budget.add(rule_of(verdict), trace.spans, trace.weight);
        }
    }
    let of_budget = budget.share(spans);
    let share_of = |(trace, verdict): (&TraceRecord, &RuleVerdict)| match rule_of(verdict) {
        Some(rule) if rule.removes() && trace.status == TraceStatus::ProbablyRemoved => {
            KeepRatio::NONE
        }
        Some(rule) if rule.is_budgeted => of_budget,
        Some(rule) => rule.share,
        None => KeepRatio::ALL,
    };
    let mut shares: Vec<KeepRatio> = traces.iter().zip(verdicts).map(share_of).collect();
    let candidate = |(index, (trace, share)): (usize, (&TraceRecord, &KeepRatio))| {
        if !trace.is_judged() || *share == KeepRatio::NONE {
            return None;
        }
        let (class, draw) =
            (TraceClass::from_trace(&trace.facts())?, TraceHash::from_trace_id(&trace.id));
        Some(FloorCandidate { index, class, draw, share: *share, weight: trace.weight })
    };
    let mut candidates: Vec<FloorCandidate> =
        traces.iter().zip(&shares).enumerate().filter_map(candidate).collect();
    floor.raise_shares(&mut candidates);
    for candidate in candidates {
        shares[candidate.index] = candidate.share;
    }
    let decision = |((trace, verdict), share): ((&TraceRecord, &RuleVerdict), KeepRatio)| {
        let outcome = match (trace.status, verdict) {
            (TraceStatus::RemovedElsewhere, _) => SamplingOutcome::RemovedElsewhere,
            (TraceStatus::Waiting, _) => SamplingOutcome::Waiting,
            (_, RuleVerdict::Unknown) => SamplingOutcome::Unjudged,
            (_, RuleVerdict::Rule(rule)) => {
                let draw = TraceHash::from_trace_id(&trace.id);
                let weight = share.keeps(draw).then(|| trace.weight.max(share.weight(draw)));
                SamplingOutcome::Judged {
                    rule: rule.and_then(|number| number.try_into().ok()),
                    weight,
                }
            }
        };
        TraceDecision { outcome, ..TraceDecision::unjudged(trace) }
    };
    traces.iter().zip(verdicts).zip(shares).map(decision).collect()
}
