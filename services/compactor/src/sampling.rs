//! Thins out the traces of a tenant while its blocks are merged.
//!
//! A trace goes or stays as a whole. The first job that applies a rule to one of its parts decides
//! for all of them, after looking at the parts in other blocks. The merged block names the traces
//! that went, and the jobs that hold the other parts follow that. What stays knows how many traces it
//! stands for, and rollups still have those that went.
//!
//! All decisions are made before the merge begins.

mod budget;
mod decisions;
mod fetch;
mod head;
mod neighbours;
mod other_shards;
mod rollups;
mod rule_evaluator;
mod rules;
mod traces;

use std::collections::BTreeMap;

use clew_block::{BlockError, MergedTrace, RemovedTraces};
use clew_catalog::{JobSpec, SharedTopology, TenantJobSpec};
use clew_model::Trace;
use clew_sampling::TenantSamplingRules;

use self::decisions::{SamplingOutcome, TraceDecision, decide};
pub(crate) use self::other_shards::SplitLists;
use self::rollups::SampledRollups;
pub use self::rule_evaluator::{RuleEvaluator, SamplingDecision};
pub(crate) use self::rules::ConfiguredRules;
use self::rules::TenantRules;
use self::traces::read_traces;
use crate::CompactorError;
use crate::merge::MergeContext;
use crate::metrics::CompactorMetrics;
use crate::pages::InputBlock;

/// What metrics show in the place of a rule for spans that went because the rest of their trace had
/// gone.
const LATE: &str = "late spans";

/// How the traces of a tenant are thinned out in a job.
pub(crate) struct TenantSampler {
    rules: TenantSamplingRules,
    /// For each trace of the inputs, ascending by ID.
    decisions: Vec<TraceDecision>,
    /// Traces that are marked as split stay, because their other parts would not follow them.
    keeps_split_traces: bool,
    pub(crate) rollups: SampledRollups,
    /// The traces that went, now and earlier.
    pub(crate) removed: RemovedTraces,
    /// What became of the traces of each rule, by its text.
    counts: BTreeMap<String, SamplingStats>,
    waiting: u64,
    /// What a span takes in the bucket, on average.
    bytes_per_span: f64,
}

/// The part of a job that concerns one tenant whose rules apply.
struct TenantJob<'a> {
    context: &'a MergeContext<'a>,
    spec: &'a JobSpec,
    topology: &'a SharedTopology,
    terms: &'a TenantJobSpec,
    rules: &'a TenantSamplingRules,
    bytes_per_day: u64,
    inputs: &'a [InputBlock],
    /// The traces that were removed from the inputs.
    removed: &'a RemovedTraces,
}

#[derive(Default)]
struct SamplingStats {
    kept: TraceSpanCounts,
    dropped: TraceSpanCounts,
}

#[derive(Default)]
struct TraceSpanCounts {
    traces: u64,
    spans: u64,
}

impl TenantSampler {
    /// What thinning out the inputs takes; nothing if no trace goes and none ever went.
    pub(crate) async fn prepare(
        context: &MergeContext<'_>,
        spec: &JobSpec,
        topology: &SharedTopology,
        terms: &TenantJobSpec,
        inputs: &[InputBlock],
    ) -> Result<Option<Box<TenantSampler>>, CompactorError> {
        let TenantRules { rules, bytes_per_day } = context.rules.for_tenant(spec, &terms.tenant);
        let is_due = rules.ages().first().is_some_and(|first| *first <= spec.age);
        if !is_due && !inputs.iter().any(InputBlock::is_thinned) {
            return Ok(None);
        }
        let (mut rollups, mut removed) = (SampledRollups::default(), RemovedTraces::default());
        for input in inputs {
            rollups.add(input.rollup(context.bucket).await?, input)?;
            removed.merge(&input.removed(context.bucket).await?);
        }
        let traces = read_traces(context, spec, inputs).await?;
        let mut decisions = traces.iter().map(TraceDecision::unjudged).collect();
        if is_due {
            let (rules, removed) = (&rules, &removed);
            let job =
                TenantJob { context, spec, topology, terms, rules, bytes_per_day, inputs, removed };
            match Box::pin(decide(&job, traces)).await? {
                Some(decided) => decisions = decided,
                None => tracing::warn!(job = %spec.job, tenant = %terms.tenant, "no traces are \
                    removed: it is not known which of them have parts in other blocks"),
            }
        }
        let sum = |of: fn(&InputBlock) -> u64| inputs.iter().map(of).sum::<u64>();
        #[allow(clippy::cast_precision_loss, reason = "an estimate")]
        let bytes_per_span =
            sum(|input| input.place.length) as f64 / sum(|input| input.place.spans).max(1) as f64;
        Ok(Some(Box::new(TenantSampler {
            rules,
            decisions,
            keeps_split_traces: terms.pending.is_none(),
            rollups,
            removed,
            counts: BTreeMap::new(),
            waiting: 0,
            bytes_per_span,
        })))
    }

    /// How many traces this one stands for from now on; nothing if it goes. `split` tells whether
    /// it stays marked as split.
    pub(crate) fn decide(
        &mut self,
        merged: &MergedTrace,
        split: bool,
    ) -> Result<Option<f32>, BlockError> {
        self.rollups.count(merged)?;
        let found = self.decisions.binary_search_by_key(&merged.id, |decision| decision.id);
        let Some(decision) = found.ok().and_then(|at| self.decisions.get(at)) else {
            return Ok(Some(1.0));
        };
        let has_to_wait = split && self.keeps_split_traces;
        let (rule, weight) = match decision.outcome {
            SamplingOutcome::Unjudged => return Ok(Some(decision.weight)),
            SamplingOutcome::Judged { rule, weight } if !has_to_wait => {
                let rule = rule.and_then(|number| self.rules.get(number.into()));
                (rule.map_or("", |rule| rule.text()), weight)
            }
            SamplingOutcome::Judged { .. } | SamplingOutcome::Waiting => {
                self.waiting += 1;
                return Ok(Some(decision.weight));
            }
            SamplingOutcome::RemovedElsewhere => (LATE, None),
        };
        count(&mut self.counts, rule, merged.spans, weight.is_some());
        if weight.is_none() {
            self.removed.add(&merged.id);
        }
        Ok(weight)
    }

    /// Takes a deleted trace out, as far as an input has it.
    pub(crate) fn forget(&mut self, input: usize, piece: Trace) {
        self.rollups.forget(input, piece);
    }

    pub(crate) fn record_metrics(&self, metrics: &CompactorMetrics) {
        metrics.waiting_traces.inc_by(self.waiting);
        for (rule, SamplingStats { kept, dropped }) in &self.counts {
            for (outcome, TraceSpanCounts { traces, spans }) in
                [("kept", kept), ("dropped", dropped)]
            {
                #[allow(
                    clippy::cast_possible_truncation,
                    clippy::cast_precision_loss,
                    clippy::cast_sign_loss,
                    reason = "an estimate, and never negative"
                )]
                let bytes = (*spans as f64 * self.bytes_per_span) as u64;
                metrics.sampled_traces.with_label_values(&[rule, outcome]).inc_by(*traces);
                metrics.sampled_bytes.with_label_values(&[rule, outcome]).inc_by(bytes);
            }
            metrics.dropped_traces.with_label_values(&["sampling"]).inc_by(dropped.traces);
        }
    }
}

fn count(counts: &mut BTreeMap<String, SamplingStats>, rule: &str, spans: usize, stays: bool) {
    if !counts.contains_key(rule) {
        counts.insert(rule.to_owned(), SamplingStats::default());
    }
    if let Some(SamplingStats { kept, dropped }) = counts.get_mut(rule) {
        let counts = if stays { kept } else { dropped };
        counts.traces += 1;
        counts.spans += spans as u64;
    }
}

/// Does a piece of work outside of the async threads, within the job's share of the CPU.
async fn compute<T: Send + 'static>(
    context: &MergeContext<'_>,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, CompactorError> {
    Ok(context.throttle.paced(context.deps.tasks.compute(work)).await?)
}
