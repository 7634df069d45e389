//! Samples the traces of a tenant while its blocks are merged.
//!
//! A trace is kept or dropped as a whole. The first job that applies a rule to one of its fragments
//! decides for all of them, after looking at the fragments in other blocks. The merged block lists
//! the dropped traces, and the jobs with the other fragments follow that list. A kept trace stores
//! how many traces it stands for, and rollups still count the dropped ones.
//!
//! All decisions are made before the merge begins.

mod budget;
mod contention;
mod decisions;
mod fetch;
mod head;
mod logs;
mod neighbours;
mod other_shards;
mod rollups;
mod rule_evaluator;
mod rules;
mod split_traces;
mod tenant_job;
mod traces;

use std::collections::BTreeMap;

use clew_block::{BlockError, MergedTrace, RemovedTraces};
use clew_catalog::{JobSpec, TenantJobSpec};
use clew_sampling::TenantSamplingRules;

use self::decisions::{SamplingOutcome, TraceDecision, decide};
pub(crate) use self::fetch::fetch_fragments;
use self::rollups::SampledRollups;
pub use self::rule_evaluator::{RuleEvaluator, SamplingDecision};
pub(crate) use self::rules::ConfiguredRules;
use self::rules::TenantRules;
use self::split_traces::SplitTraceCounts;
use self::tenant_job::TenantJob;
use self::traces::read_traces;
use crate::CompactorError;
use crate::context::MergeContext;
use crate::metrics::CompactorMetrics;
use crate::pages::InputBlock;

/// The `rule` label for spans that were dropped because the rest of their trace had been.
const LATE_SPANS_LABEL: &str = "late spans";

/// Applies a job's sampling decisions to the traces of one tenant.
pub(crate) struct TenantSampler {
    rules: TenantSamplingRules,
    /// For each trace of the inputs, ascending by ID.
    decisions: Vec<TraceDecision>,
    /// Traces marked as split are kept, because their other fragments would not be dropped with
    /// them.
    keeps_split_traces: bool,
    pub(crate) rollups: SampledRollups,
    /// The traces dropped by this job and earlier ones.
    pub(crate) removed: RemovedTraces,
    /// Kept and dropped traces, by the text of their rule.
    counts: BTreeMap<String, SamplingStats>,
    waiting: u64,
    /// The average stored size of a span.
    bytes_per_span: f64,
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
    /// Decides about all traces of the inputs; `None` if no rule is due and no input was sampled
    /// before.
    pub(crate) async fn prepare(
        context: &MergeContext<'_>,
        spec: &JobSpec,
        tenant_spec: &TenantJobSpec,
        inputs: &[InputBlock],
    ) -> Result<Option<Box<TenantSampler>>, CompactorError> {
        let TenantRules { rules, bytes_per_day } =
            context.rules.for_tenant(spec, &tenant_spec.tenant);
        let is_due = rules.ages().first().is_some_and(|first| *first <= spec.age);
        if !is_due && !inputs.iter().any(InputBlock::is_sampled) {
            return Ok(None);
        }
        let mut removed = RemovedTraces::default();
        for input in inputs {
            removed.merge(&input.removed(context.bucket).await?);
        }
        let traces = read_traces(context, spec, inputs).await?;
        let mut decisions = traces.iter().map(TraceDecision::unevaluated).collect();
        let mut split = SplitTraceCounts::default();
        if is_due {
            let (rules, removed) = (&rules, &removed);
            let job =
                TenantJob { context, spec, tenant_spec, rules, bytes_per_day, inputs, removed };
            match Box::pin(decide(&job, traces)).await? {
                Some(decided) => (decisions, split) = decided,
                None => {
                    tracing::warn!(job = %spec.job, tenant = %tenant_spec.tenant, "no traces are \
                    removed: it is not known which of them have parts in other blocks")
                }
            }
        }
        removed.merge_counted_spans(&split.counted_ahead);
        let rollups = Box::pin(SampledRollups::load(context, inputs, split)).await?;
        let sum = |field: fn(&InputBlock) -> u64| inputs.iter().map(field).sum::<u64>();
        #[allow(clippy::cast_precision_loss, reason = "an estimate")]
        let bytes_per_span =
            sum(|input| input.entry.length) as f64 / sum(|input| input.entry.spans).max(1) as f64;
        Ok(Some(Box::new(TenantSampler {
            rules,
            decisions,
            keeps_split_traces: tenant_spec.pending.is_none(),
            rollups,
            removed,
            counts: BTreeMap::new(),
            waiting: 0,
            bytes_per_span,
        })))
    }

    /// The new weight of a trace; `None` if it is dropped. `split` is whether it stays marked as
    /// split.
    pub(crate) fn decide(
        &mut self,
        merged: &MergedTrace,
        logs: Option<&MergedTrace>,
        split: bool,
    ) -> Result<Option<f32>, BlockError> {
        self.rollups.add_trace(merged, logs)?;
        let found = self.decisions.binary_search_by_key(&merged.id, |decision| decision.id);
        let Some(decision) = found.ok().and_then(|at| self.decisions.get(at)) else {
            return Ok(Some(1.0));
        };
        let has_to_wait = split && self.keeps_split_traces;
        let (rule, weight) = match decision.outcome {
            SamplingOutcome::Unevaluated => return Ok(Some(decision.weight)),
            SamplingOutcome::Evaluated { rule, weight } if !has_to_wait => {
                let rule = rule.and_then(|number| self.rules.get(number.into()));
                (rule.map_or("", |rule| rule.text()), weight)
            }
            SamplingOutcome::Evaluated { .. } | SamplingOutcome::Waiting => {
                self.waiting += 1;
                return Ok(Some(decision.weight));
            }
            SamplingOutcome::RemovedElsewhere => (LATE_SPANS_LABEL, None),
        };
        count(&mut self.counts, rule, merged.spans, weight.is_some());
        if weight.is_none() {
            self.removed.add(&merged.id);
        }
        Ok(weight)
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
                let labels = [rule.as_str(), outcome];
                metrics.sampled_traces.with_label_values(&labels).inc_by(*traces);
                metrics.sampled_bytes.with_label_values(&labels).inc_by(bytes);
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
