//! How fast an error budget burns.
//!
//! An alert needs two windows: the long one shows that the problem matters, the short one that it
//! still goes on (Google's SRE Workbook, chapter 5; the factors are those of Sloth).

use crate::counts::RequestCounts;
use crate::definition::Slo;
use crate::history::SloHistory;

/// A window with its name and length in minutes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BurnWindow {
    /// The name that Sloth uses for it.
    pub name: &'static str,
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

/// The indexes in [`WINDOWS`] of an alert's long and short window, and the burn rate that both have
/// to exceed.
pub type BurnRateRule = (usize, usize, f64);

pub const PAGE: [BurnRateRule; 2] = [(2, 0, 14.4), (4, 1, 6.0)];
pub const TICKET: [BurnRateRule; 2] = [(5, 3, 3.0), (6, 4, 1.0)];

/// Burn rates are rounded to fractions of this size.
const PRECISION: f64 = 1e9;

/// The severities at which an SLO's alerts fire.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AlertSeverities {
    /// Needs attention now.
    pub page: bool,
    /// Needs attention within the next few days.
    pub ticket: bool,
}

/// The error budget, burn rates and alerts of an SLO at one time.
#[derive(Debug, Clone, PartialEq)]
pub struct BudgetState {
    /// The requests in the window of the SLO.
    pub window_counts: RequestCounts,
    /// The share of the error budget that is left; below 0 if more than all of it was used.
    pub budget_left: f64,
    /// For each of [`WINDOWS`] the requests and the burn rate. At 1, the budget lasts for exactly
    /// the window of the SLO.
    pub rates: [(RequestCounts, f64); WINDOWS.len()],
    pub burning: AlertSeverities,
}

impl BudgetState {
    /// The state of `slo` at the end of its history.
    pub fn from_history(slo: &Slo, history: &SloHistory) -> BudgetState {
        let burn_rate = |counts: RequestCounts| {
            let rate = counts.error_ratio().unwrap_or(0.0) / slo.budget();
            // Round off floating-point error, so that a budget that is used up exactly does not
            // look exceeded.
            (rate * PRECISION).round() / PRECISION
        };
        let rates = WINDOWS.map(|window| {
            let counts = history.last(window.minutes);
            (counts, burn_rate(counts))
        });
        let burns = |(long, short, factor): &BurnRateRule| {
            let (counts, rate) = rates[*long];
            counts.total >= slo.requests_min && rate > *factor && rates[*short].1 > *factor
        };
        let window_counts = history.last(slo.minutes());
        BudgetState {
            window_counts,
            budget_left: 1.0 - burn_rate(window_counts),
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

    use super::*;
    use crate::history::tests::{slo, update_history};

    /// A day with 60 requests per minute. In the last `minutes`, `bad_filter` of them fail.
    fn state(bad: u64, minutes: u32, slo: &Slo) -> BudgetState {
        // The end of a day, so that every window ends with whole steps.
        let until = 1_000 * 1_440;
        let requests = |minute| (minute, (60, if until - minute <= minutes { bad } else { 0 }));
        let mut history = SloHistory::default();
        update_history(&mut history, &(until - 1_440..until).map(requests).collect(), until);
        BudgetState::from_history(slo, &history)
    }

    #[test]
    fn budgets_burn() {
        let slo = slo(99.9);
        let calm = state(0, 0, &slo);
        assert_eq!((calm.budget_left, calm.burning.page, calm.burning.ticket), (1.0, false, false));
        assert_eq!(calm.window_counts, RequestCounts { good: 86_400, total: 86_400 });
        // Half of all requests fail for ten minutes: 500 times too fast in the last five minutes.
        let fault = state(30, 10, &slo);
        assert!((fault.rates[0].1 - 500.0).abs() < 1e-6 && (fault.rates[2].1 - 83.3).abs() < 0.1);
        assert!(fault.burning.page && fault.burning.ticket);
        assert!((fault.budget_left - (1.0 - 300.0 / 86.4)).abs() < 1e-6);
        // A single failure does not page.
        assert!(!state(1, 1, &slo).burning.page);
        let quiet = Slo { requests_min: 100_000, ..slo };
        assert!(!state(30, 10, &quiet).burning.page);
    }
}
