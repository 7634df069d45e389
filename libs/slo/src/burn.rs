//! How fast an error budget burns.
//!
//! An alert needs two windows: the long one shows that the problem matters, the short one that it
//! still goes on (Google's SRE Workbook, chapter 5; the factors are those of Sloth).

use crate::definition::Slo;
use crate::history::{RequestCounts, SloHistory};

/// A window with its name and length in minutes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BurnWindow {
    /// As Sloth calls it.
    pub name: &'static str,
    /// How many minutes it has.
    pub minutes: u32,
}

const fn window(name: &'static str, minutes: u32) -> BurnWindow {
    BurnWindow { name, minutes }
}

/// The windows, the shortest first.
pub const WINDOWS: [BurnWindow; 8] = [
    window("5m", 5),
    window("30m", 30),
    window("1h", 60),
    window("2h", 120),
    window("6h", 360),
    window("1d", 1_440),
    window("3d", 4_320),
    window("30d", 43_200),
];

/// The long and the short window of an alert by their places in [`WINDOWS`], and how fast both have
/// to burn.
pub type BurnRateRule = (usize, usize, f64);

pub const PAGE: [BurnRateRule; 2] = [(2, 0, 14.4), (4, 1, 6.0)];
pub const TICKET: [BurnRateRule; 2] = [(5, 3, 3.0), (6, 4, 1.0)];

/// Burn rates are rounded to fractions of this size.
const PRECISION: f64 = 1e9;

/// Whose attention an SLO needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AlertSeverities {
    /// Somebody has to look now.
    pub page: bool,
    /// Somebody has to look in the next days.
    pub ticket: bool,
}

/// How an SLO is doing.
#[derive(Debug, Clone, PartialEq)]
pub struct BudgetState {
    /// The requests in the window of the SLO.
    pub promised: RequestCounts,
    /// The share of the error budget that is left; below 0 if more than all of it was used.
    pub budget_left: f64,
    /// For each of [`WINDOWS`] the requests and the burn rate. At 1, the budget lasts for exactly
    /// the window of the SLO.
    pub rates: [(RequestCounts, f64); WINDOWS.len()],
    /// Whose attention it needs.
    pub burning: AlertSeverities,
}

impl BudgetState {
    /// How `slo` is doing at the end of its history.
    pub fn from_history(slo: &Slo, history: &SloHistory) -> BudgetState {
        let burn_rate = |outcome: RequestCounts| {
            let rate = outcome.error_ratio().unwrap_or(0.0) / slo.budget();
            // Doubles are a little off: a budget that is used up exactly must not look exceeded.
            (rate * PRECISION).round() / PRECISION
        };
        let rates = WINDOWS.map(|window| {
            let outcome = history.last(window.minutes);
            (outcome, burn_rate(outcome))
        });
        let burns = |(long, short, factor): &BurnRateRule| {
            let (outcome, rate) = rates[*long];
            outcome.total >= slo.requests_min && rate > *factor && rates[*short].1 > *factor
        };
        let promised = history.last(slo.minutes());
        BudgetState {
            promised,
            budget_left: 1.0 - burn_rate(promised),
            rates,
            burning: AlertSeverities {
                page: PAGE.iter().any(burns),
                ticket: TICKET.iter().any(burns),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use clew_rollup::{Rollup, RollupSeries, ServiceIdentity};
    use serde_json::json;

    use super::*;
    use crate::history::RollupBySeries;

    fn slo() -> Slo {
        let document = json!({"slos": [{"name": "a", "service": "shop", "target": 99.9}]});
        crate::read(&[document]).unwrap().remove(0)
    }

    /// A day with 60 requests per minute. In the last `minutes`, `bad` of them fail.
    fn state(bad: u64, minutes: u32, slo: &Slo) -> BudgetState {
        // The end of a day, so that every window ends with whole steps.
        let until = 1_000 * 1_440;
        let mut history = SloHistory::default();
        for part in history.advance(slo, until) {
            let mut rollup = Rollup::default();
            for minute in part.start.max(until - 1_440)..part.end {
                let failed = if until - minute <= minutes { bad } else { 0 };
                for (status, count) in [(0, 60 - failed), (2, failed)] {
                    let service = ServiceIdentity { name: "shop".into(), namespace: "".into() };
                    let series =
                        RollupSeries::Operation { service, name: "x".into(), kind: 2, status };
                    let stats = rollup.stats_mut(minute - minute % part.step, &series);
                    (0..count).for_each(|_| stats.count(1_000, status == 2, 0));
                }
            }
            history.count(slo, &part, &RollupBySeries::from_rollup(&rollup));
        }
        BudgetState::from_history(slo, &history)
    }

    #[test]
    fn budgets_burn() {
        let slo = slo();
        let calm = state(0, 0, &slo);
        assert_eq!((calm.budget_left, calm.burning.page, calm.burning.ticket), (1.0, false, false));
        assert_eq!(calm.promised, RequestCounts { good: 86_400, total: 86_400 });
        // Half of all requests fail for ten minutes: 500 times too fast in the last five minutes.
        let fault = state(30, 10, &slo);
        assert!((fault.rates[0].1 - 500.0).abs() < 1e-6 && (fault.rates[2].1 - 83.3).abs() < 0.1);
        assert!(fault.burning.page && fault.burning.ticket);
        assert!((fault.budget_left - (1.0 - 300.0 / 86.4)).abs() < 1e-6);
        // A single one does not wake anybody.
        assert!(!state(1, 1, &slo).burning.page);
        let quiet = Slo { requests_min: 100_000, ..slo };
        assert!(!state(30, 10, &quiet).burning.page);
    }
}
