//! What rules would keep of a sample.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use clew_api::sampling::{SamplingStage, ServiceSpans, TraceCounts};

use crate::keep_ratio::TraceHash;
use crate::rules::TenantSamplingRules;
use crate::sample::{TraceCategory, TraceSample};

/// The number of services whose losses are listed.
const SERVICES_MAX: usize = 10;

/// It leaves out what the [floor](crate::SamplingFloor) adds, which is a number of traces per hour and
/// cannot be scaled to a sample. What a budget may remove counts as kept.
#[derive(Debug, Clone, PartialEq)]
pub struct SampleForecast {
    pub all: TraceCounts,
    /// One for each age at which rules remove traces, ascending.
    pub stages: Vec<SamplingStage>,
    /// Those that lose the most spans in the end.
    pub services: Vec<ServiceSpans>,
}

impl SampleForecast {
    /// The share of the stored bytes that stays at the highest age.
    pub fn stored_share(&self) -> f64 {
        self.stages.last().map_or(1.0, |stage| stage.stored_share)
    }
}

impl TraceSample<'_> {
    pub fn forecast(&mut self, rules: &TenantSamplingRules) -> SampleForecast {
        let matches =
            Vec::from_iter(rules.iter().map(|rule| Some(self.matches(rule.when.as_ref()?))));
        let mut stays = vec![true; self.traces.len()];
        let all = self.count(&stays);
        let mut stages = Vec::new();
        for age in rules.ages() {
            for (at, trace) in self.traces.iter().enumerate() {
                let rule = rules.first_match(age, trace.summary.error_count > 0, |rule, _| {
                    matches[rule].as_ref().and_then(|matches| matches[at]).ok_or(())
                });
                // Compactors keep a trace on which a query fails.
                let keep_ratio = rules.keep_ratio(rule.unwrap_or(None));
                stays[at] &= keep_ratio.keeps(TraceHash::from_trace_id(&trace.summary.id));
            }
            let kept = self.count(&stays);
            let removed = (all.bytes - kept.bytes) as f64 / all.bytes.max(1) as f64;
            let stored_share = 1.0 - removed * (1.0 - self.fixed_share);
            stages.push(SamplingStage { after_seconds: age.as_secs(), kept, stored_share });
        }
        SampleForecast { all, stages, services: self.largest_losses(&stays) }
    }

    fn count(&self, stays: &[bool]) -> TraceCounts {
        let mut counts = TraceCounts::default();
        let traces = self.traces.iter().zip(&self.categories).zip(stays);
        for ((trace, category), _) in traces.filter(|(_, stays)| **stays) {
            counts.traces += 1;
            counts.spans += u64::from(trace.summary.span_count);
            counts.bytes += trace.bytes;
            counts.failed_traces += u64::from(trace.summary.error_count > 0);
            counts.slow_traces += u64::from(*category == TraceCategory::Slow);
            counts.rare_traces += u64::from(*category == TraceCategory::Rare);
            counts.background_traces += u64::from(*category == TraceCategory::Background);
        }
        counts
    }

    fn largest_losses(&self, stays: &[bool]) -> Vec<ServiceSpans> {
        let mut services = BTreeMap::<&str, (u64, u64)>::new();
        for (trace, stays) in self.traces.iter().zip(stays) {
            for service in &trace.summary.services {
                let (spans, kept_spans) = services.entry(&service.name).or_default();
                *spans += u64::from(service.spans);
                *kept_spans += if *stays { u64::from(service.spans) } else { 0 };
            }
        }
        let mut losers = Vec::from_iter(services.into_iter().filter(|(_, (all, kept))| kept < all));
        losers.sort_by_key(|(_, (spans, kept_spans))| Reverse(spans - kept_spans));
        let describe = |(service, (spans, kept_spans)): (&str, _)| ServiceSpans {
            service: service.to_owned(),
            spans,
            kept_spans,
        };
        losers.into_iter().take(SERVICES_MAX).map(describe).collect()
    }
}
