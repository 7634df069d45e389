//! Chooses a share so that what stays of a day fits into a number of bytes.
//!
//! Traces are judged in batches. [`DailyUsage`] gives a batch its part of the day's bytes, and
//! [`SamplingBudget`] turns that into a share.

use crate::keep_ratio::KeepRatio;
use crate::rule::SamplingRule;

/// The smallest share in percent: with less, weights would say nothing.
const PERCENT_MIN: f64 = 0.01;

/// A batch gets at least this much of its fair part, even if earlier ones have used up the budget.
/// Otherwise, hardly a trace would stay for hours after a sudden rise in traffic.
const FAIR_PART_MIN: f64 = 0.25;

/// What arrived in the 24 hours around a batch of traces, including the batch.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct DailyUsage {
    /// All traces that arrived, including those that were removed since.
    pub traces: f64,
    /// Those that are yet to be judged.
    pub pending_traces: f64,
    /// The bytes that stayed of the others.
    pub kept_bytes: f64,
}

impl DailyUsage {
    /// How many of `bytes_per_day` go to a batch for which that many `traces` arrived.
    pub fn allot(&self, bytes_per_day: f64, traces: f64) -> f64 {
        let fair = bytes_per_day * traces / self.traces.max(1.0);
        // Earlier batches got too much if they were judged before the traffic rose.
        let left = (bytes_per_day - self.kept_bytes) * traces / self.pending_traces.max(1.0);
        left.min(fair).max(FAIR_PART_MIN * fair)
    }
}

/// The spans of a batch, by how much of them stays. Those that were removed earlier count, too.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct SamplingBudget {
    /// Those that stay by rules with a share.
    kept: f64,
    /// Those of which the budget decides.
    open: f64,
}

impl SamplingBudget {
    /// Notes a trace to which `rule` applies, if one does. It stands for `weight` traces.
    pub fn add(&mut self, rule: Option<&SamplingRule>, spans: u32, weight: f32) {
        let (stored, arrived) = (f64::from(spans), f64::from(spans) * f64::from(weight.max(1.0)));
        match rule {
            Some(rule) if rule.is_budgeted => self.open += arrived,
            Some(rule) => self.kept += stored.min(arrived * rule.share.ratio()),
            None => self.kept += stored,
        }
    }

    /// The share of the traces of which the budget decides, if that many `spans` may stay in all.
    pub fn share(&self, spans: f64) -> KeepRatio {
        if self.open <= 0.0 {
            return KeepRatio::ALL;
        }
        let ratio = (spans - self.kept) / self.open;
        KeepRatio::percent((100.0 * ratio).clamp(PERCENT_MIN, 100.0)).unwrap_or(KeepRatio::ALL)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_stays_fits() {
        let rules = ["keep all", "keep 50% after 6h", "keep some after 6h"];
        let [all, half, some] = rules.map(|rule| SamplingRule::parse(rule).unwrap());
        let mut budget = SamplingBudget::default();
        budget.add(Some(&all), 100, 1.0);
        budget.add(Some(&half), 100, 1.0);
        budget.add(None, 50, 1.0);
        // Three of four of these went before.
        budget.add(Some(&some), 200, 4.0);
        let percent = |spans| budget.share(spans).ratio() * 100.0;
        for (spans, expected) in [(2e3, 100.0), (600.0, 50.0), (280.0, 10.0), (100.0, PERCENT_MIN)]
        {
            assert!((percent(spans) - expected).abs() < 1e-6, "{spans}: {}", percent(spans));
        }
        assert_eq!(SamplingBudget::default().share(1.0), KeepRatio::ALL);
    }

    /// The bytes that stay of each hour, with a byte for each trace and rules that apply after 6h.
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
    fn peaks_and_nights_get_the_same_share() {
        let traffic = |hour: usize| if (9..17).contains(&(hour % 24)) { 1_000.0 } else { 125.0 };
        let arrivals: Vec<f64> = (0..6 * 24).map(traffic).collect();
        let kept = keep_by_hour(&arrivals, 1_000.0);
        let first_day: f64 = kept[..24].iter().sum();
        assert!(first_day < 1_400.0, "{first_day}");
        for hour in 4 * 24..5 * 24 {
            let share = kept[hour] / arrivals[hour];
            assert!((0.08..0.101).contains(&share), "{share} in hour {hour}");
        }
    }

    #[test]
    fn a_burst_gets_the_budget_of_its_day() {
        assert_eq!(keep_by_hour(&[0.0, 9_000.0, 0.0, 0.0], 1_000.0), [0.0, 1_000.0, 0.0, 0.0]);
        assert_eq!(keep_by_hour(&[900.0], 1_000.0), [900.0]);
    }
}
