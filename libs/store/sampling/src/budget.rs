//! Chooses a keep ratio so that the kept traces of a day fit into a number of bytes.
//!
//! Traces are sampled in batches. [`DailyUsage`] allots a batch its part of the day's bytes, and
//! [`SamplingBudget`] turns that into a keep ratio.

use crate::keep_ratio::KeepRatio;
use crate::rule::SamplingRule;

/// The smallest keep ratio in percent. Below it, weights would be meaningless.
const PERCENT_MIN: f64 = 0.01;

/// A batch gets at least this fraction of its fair share, even if earlier ones have used up the
/// budget. Otherwise, hardly any trace would be kept for hours after a sudden rise in traffic.
const FAIR_PART_MIN: f64 = 0.25;

/// What arrived in the 24 hours around a batch of traces, including the batch.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct DailyUsage {
    /// All traces that arrived, including those that were removed since.
    pub traces: f64,
    /// The traces that have not been sampled yet.
    pub pending_traces: f64,
    /// The bytes that were kept of the traces that have been sampled.
    pub kept_bytes: f64,
}

impl DailyUsage {
    /// The part of `bytes_per_day` that goes to a batch of this many `traces`.
    pub fn allot(&self, bytes_per_day: f64, traces: f64) -> f64 {
        let fair = bytes_per_day * traces / self.traces.max(1.0);
        // Earlier batches got too much if they were sampled before the traffic rose.
        let left = (bytes_per_day - self.kept_bytes) * traces / self.pending_traces.max(1.0);
        left.min(fair).max(FAIR_PART_MIN * fair)
    }
}

/// Counts the spans of a batch by kind of rule, including spans that were dropped earlier.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct SamplingBudget {
    /// Spans kept by rules with a fixed ratio.
    kept: f64,
    /// Spans whose keep ratio the budget decides.
    budgeted_spans: f64,
}

impl SamplingBudget {
    /// Adds a trace and the rule that applies to it, if any. The trace stands for `weight` traces.
    pub fn add(&mut self, rule: Option<&SamplingRule>, spans: u32, weight: f32) {
        let (stored, arrived) = (f64::from(spans), f64::from(spans) * f64::from(weight.max(1.0)));
        match rule {
            Some(rule) if rule.is_budgeted => self.budgeted_spans += arrived,
            Some(rule) => self.kept += stored.min(arrived * rule.keep_ratio.ratio()),
            None => self.kept += stored,
        }
    }

    /// The keep ratio for budgeted rules, if `spans` may be kept in total.
    pub fn keep_ratio(&self, spans: f64) -> KeepRatio {
        if self.budgeted_spans <= 0.0 {
            return KeepRatio::ALL;
        }
        let ratio = (spans - self.kept) / self.budgeted_spans;
        KeepRatio::percent((100.0 * ratio).clamp(PERCENT_MIN, 100.0)).unwrap_or(KeepRatio::ALL)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kept_spans_fit_the_budget() {
        let rules = ["keep all", "keep 50% after 6h", "keep some after 6h"];
        let [all, half, some] = rules.map(|rule| SamplingRule::parse(rule).unwrap());
        let mut budget = SamplingBudget::default();
        budget.add(Some(&all), 100, 1.0);
        budget.add(Some(&half), 100, 1.0);
        budget.add(None, 50, 1.0);
        // Three in four of these were dropped earlier.
        budget.add(Some(&some), 200, 4.0);
        let percent = |spans| budget.keep_ratio(spans).ratio() * 100.0;
        for (spans, expected) in [(2e3, 100.0), (600.0, 50.0), (280.0, 10.0), (100.0, PERCENT_MIN)]
        {
            assert!((percent(spans) - expected).abs() < 1e-6, "{spans}: {}", percent(spans));
        }
        assert_eq!(SamplingBudget::default().keep_ratio(1.0), KeepRatio::ALL);
    }

    /// The bytes kept of each hour, with one byte per trace and rules that apply after 6h.
    fn keep_by_hour(arrivals: &[f64], bytes_per_day: f64) -> Vec<f64> {
        let mut kept: Vec<f64> = Vec::new();
        for (hour, traces) in arrivals.iter().enumerate() {
            let (from, to) = (hour.saturating_sub(17), arrivals.len().min(hour + 7));
            let usage = DailyUsage {
                traces: arrivals[from..to].iter().sum(),
                pending_traces: arrivals[hour..to].iter().sum(),
                kept_bytes: kept[from..].iter().sum(),
            };
            kept.push(usage.allot(bytes_per_day, *traces).min(*traces));
        }
        kept
    }

    #[test]
    fn peaks_and_nights_get_the_same_ratio() {
        let traffic = |hour: usize| if (9..17).contains(&(hour % 24)) { 1_000.0 } else { 125.0 };
        let arrivals: Vec<f64> = (0..6 * 24).map(traffic).collect();
        let kept = keep_by_hour(&arrivals, 1_000.0);
        let first_day: f64 = kept[..24].iter().sum();
        assert!(first_day < 1_400.0, "{first_day}");
        for hour in 4 * 24..5 * 24 {
            let keep_ratio = kept[hour] / arrivals[hour];
            assert!((0.08..0.101).contains(&keep_ratio), "{keep_ratio} in hour {hour}");
        }
    }

    #[test]
    fn a_burst_gets_the_budget_of_its_day() {
        assert_eq!(keep_by_hour(&[0.0, 9_000.0, 0.0, 0.0], 1_000.0), [0.0, 1_000.0, 0.0, 0.0]);
        assert_eq!(keep_by_hour(&[900.0], 1_000.0), [900.0]);
    }
}
