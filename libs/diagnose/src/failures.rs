//! Finds where failures start: visits that failed although none of their calls did, and calls that
//! failed although the called service did not.

use crate::growth::{evidence_score, to_f64, z_score};
use crate::sums::SeriesTotals;
use crate::table::{DiagnosisTable, PeriodStats};
use crate::votes::VoteSubject;

/// Minimum number of failures in the current period.
const COUNT_MIN: u64 = 3;

/// Minimum increase of the failure rate. Below it, even a doubling goes unnoticed.
const RATE_INCREASE_MIN: f64 = 0.005;

/// A component with a higher failure rate than before.
#[derive(Debug, Clone, Copy)]
pub(crate) struct FailureIncrease {
    pub(crate) component: u32,
    pub(crate) evidence: f64,
    /// Number of additional failures per request.
    pub(crate) per_request: f64,
    /// The failure rate before and now.
    pub(crate) rates: (f64, f64),
}

/// The evidence for a higher failure rate, and both rates.
pub(crate) fn compare_failure_rates(
    before: &SeriesTotals,
    now: &SeriesTotals,
) -> (f64, (f64, f64)) {
    let rate = |totals: &SeriesTotals| to_f64(totals.errors) / to_f64(totals.count.max(1));
    let rates = (rate(before), rate(now));
    if now.errors < COUNT_MIN || before.count == 0 || rates.1 - rates.0 < RATE_INCREASE_MIN {
        return (0.0, rates);
    }
    let moved = z_score((rates.0, to_f64(before.count)), (rates.1, to_f64(now.count)));
    let grown = ((rates.1 + RATE_INCREASE_MIN) / (rates.0 + RATE_INCREASE_MIN)).ln();
    (evidence_score(moved, grown), rates)
}

/// Components with a higher failure rate than before, by descending number of additional failures.
pub(crate) fn failure_increases(
    table: &DiagnosisTable<'_>,
    before: &PeriodStats,
    now: &PeriodStats,
) -> Vec<FailureIncrease> {
    let requests = to_f64(now.all_requests().count.max(1));
    let failing = |subject: VoteSubject| {
        let VoteSubject::FailuresAt(component) = subject else { return None };
        let [mut before, now] =
            [before, now].map(|period| period.totals(table.times_at(component)));
        // If it was never called before, it did not fail either.
        if before.count == 0 {
            before.count = now.count;
        }
        let (evidence, rates) = compare_failure_rates(&before, &now);
        let per_request = (rates.1 - rates.0) * to_f64(now.count) / requests;
        (evidence > 0.0).then_some(FailureIncrease { component, evidence, per_request, rates })
    };
    let risen = now.votes.risen_since(&before.votes);
    let mut found: Vec<FailureIncrease> = risen.into_iter().filter_map(failing).collect();
    found.sort_by(|a, b| b.per_request.total_cmp(&a.per_request));
    found
}
