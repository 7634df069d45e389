//! Finds where failures start: visits that failed although none of their calls did, and calls that
//! failed although the called service did not.

use crate::growth::{evidence_score, float, z_score};
use crate::sums::SeriesTotals;
use crate::table::{DiagnosisTable, PeriodStats};
use crate::votes::VoteSubject;

/// With fewer failures now, there is nothing to look for.
const COUNT_MIN: u64 = 3;

/// Below this rate, nobody notices if failures double.
const NOTICEABLE: f64 = 0.005;

/// A place with a higher failure rate than before.
#[derive(Debug, Clone, Copy)]
pub(crate) struct FailureIncrease {
    pub(crate) place: u32,
    pub(crate) evidence: f64,
    /// Number of additional failures per request.
    pub(crate) per_request: f64,
    /// The failure rate before and now.
    pub(crate) rates: (f64, f64),
}

/// The evidence for a higher failure rate, and both rates.
pub(crate) fn compare(before: &SeriesTotals, now: &SeriesTotals) -> (f64, (f64, f64)) {
    let rate = |totals: &SeriesTotals| float(totals.errors) / float(totals.count.max(1));
    let rates = (rate(before), rate(now));
    if now.errors < COUNT_MIN || before.count == 0 || rates.1 - rates.0 < NOTICEABLE {
        return (0.0, rates);
    }
    let moved = z_score((rates.0, float(before.count)), (rates.1, float(now.count)));
    let grown = ((rates.1 + NOTICEABLE) / (rates.0 + NOTICEABLE)).ln();
    (evidence_score(moved, grown), rates)
}

/// Places with a higher failure rate than before, those with most failures first.
pub(crate) fn failure_increases(
    table: &DiagnosisTable<'_>,
    before: &PeriodStats,
    now: &PeriodStats,
) -> Vec<FailureIncrease> {
    let requests = float(now.all_requests().count.max(1));
    let failing = |subject: VoteSubject| {
        let VoteSubject::FailuresAt(place) = subject else { return None };
        let [mut before, now] = [before, now].map(|period| period.totals(table.times_at(place)));
        // If it was never called before, it did not fail either.
        if before.count == 0 {
            before.count = now.count;
        }
        let (evidence, rates) = compare(&before, &now);
        let per_request = (rates.1 - rates.0) * float(now.count) / requests;
        (evidence > 0.0).then_some(FailureIncrease { place, evidence, per_request, rates })
    };
    let risen = now.poll.risen_since(&before.poll);
    let mut found: Vec<FailureIncrease> = risen.into_iter().filter_map(failing).collect();
    found.sort_by(|a, b| b.per_request.total_cmp(&a.per_request));
    found
}
