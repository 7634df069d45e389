//! Finds out why requests got slower, or fail, from the [rollups](clew_rollup) of some minutes.
//!
//! 1. Each place where requests spend time (in a service, or on the way between two) is compared
//!    with earlier minutes, within the same class of requests. Whole spans are not compared,
//!    because a slow callee also makes all its callers slow.
//! 2. The [minutes of the fault](period) are searched around those that the caller gave.
//! 3. The service with most of the evidence comes first ([`blame`]). Apart from slow places, there
//!    may be [more calls, or more expensive requests](volume), and [failures] that start somewhere.
//! 4. If a change is no larger than [the usual differences between minutes](votes), or there is too
//!    little evidence, no service is blamed.
//!
//! The thresholds were chosen with recordings of two real systems, to which faults were added by
//! calculation. `loadtest/diagnose/score.py` measures how well all of this works.

mod blame;
mod diagnosis;
mod failures;
mod growth;
mod latency;
mod period;
mod signals;
mod slots;
mod summary;
mod sums;
mod table;
mod volume;
mod votes;

use std::ops::Range;

use clew_rollup::{FamilySet, Minute, Rollup, RollupSelection, SeriesFamily};

use crate::period::{ChangePointSearch, PeriodSplit};
use crate::table::{DiagnosisTable, PeriodStats};

pub use diagnosis::{
    Cause, CauseKind, CauseUnit, Diagnosis, DistinguishingAttribute, RequestChange, SpanEvidence,
    Symptom,
};

/// With less evidence, no service is blamed.
const EVIDENCE_MIN: f64 = 2.0;

/// The same if there are only a few minutes to compare with.
const EVIDENCE_MIN_OF_FEW: f64 = 1.6;

/// Windows of up to this many minutes need more evidence, because a single odd minute is not
/// unusual.
const EVIDENCE_MIN_OF_SHORT: (usize, f64) = (2, 5.0);

/// Number of minutes needed to know how much minutes usually differ.
const MINUTES_ENOUGH: usize = 12;

/// Number of requests needed before the window and in it, if there are fewer minutes.
const REQUESTS_MIN: (u64, u64) = (100, 50);

/// What to diagnose.
#[derive(Debug, Clone, PartialEq)]
pub struct DiagnosisQuery {
    /// The approximate minutes of the fault.
    pub window: Range<Minute>,
    /// The minutes to compare with. By default, all that the rollup has before the window.
    pub baseline: Option<Range<Minute>>,
    /// What to explain. By default, whatever got worse.
    pub about: Option<Symptom>,
    /// The quantile of durations that says how slow requests are.
    pub quantile: f64,
    /// If set, only calls of this service count, and what they lead to.
    pub service: Option<String>,
}

/// What a diagnosis needs of the rollups of some minutes. The durations of calls only matter if the
/// question is about one service.
pub fn rollup_selection(minutes: Range<Minute>, has_service: bool) -> RollupSelection {
    let families = FamilySet::ALL.without(SeriesFamily::Operations);
    let histograms = if has_service { families } else { families.without(SeriesFamily::Calls) };
    RollupSelection { minutes, step: 1, families, histograms }
}

/// Diagnoses a fault from the rollup of its window and of the minutes before it.
pub fn diagnose(rollup: &Rollup, question: &DiagnosisQuery) -> Diagnosis {
    let mut table = DiagnosisTable::new(rollup, question.service.as_deref());
    let baseline = question.baseline.clone().unwrap_or(0..question.window.start);
    let has_enough = |range: &Range<Minute>, requests: u64| {
        table.minutes_in(range).iter().map(|(_, period)| period.all_requests().count).sum::<u64>()
            >= requests
    };
    table.has_few_minutes = table.minutes_in(&baseline).len() < MINUTES_ENOUGH
        && has_enough(&baseline, REQUESTS_MIN.0)
        && has_enough(&question.window, REQUESTS_MIN.1);
    let (base, window) = (table.minutes_in(&baseline), table.minutes_in(&question.window));
    let (start, is_base_fixed) = (question.window.start, question.baseline.is_some());
    let search = ChangePointSearch::new(base, window, start, is_base_fixed);
    let is_short = question.window.len() <= EVIDENCE_MIN_OF_SHORT.0;
    let needed = match table.has_few_minutes {
        _ if is_short => EVIDENCE_MIN_OF_SHORT.1,
        true => EVIDENCE_MIN_OF_FEW,
        false => EVIDENCE_MIN,
    };
    let answer = |about: Symptom| {
        let judge = |before: &PeriodStats, now: &PeriodStats| match about {
            Symptom::Latency => latency::evidence(&table, before, now),
            Symptom::Errors => diagnosis::failure_evidence(before, now),
        };
        let split = search.as_ref().and_then(|search| search.run(&judge));
        let PeriodSplit { before, now, range, .. } = split.unwrap_or_default();
        let (causes, explained) = match about {
            Symptom::Latency => latency::causes(&table, &before, &now, needed),
            Symptom::Errors => diagnosis::failure_causes(&table, &before, &now, needed),
        };
        let changed = RequestChange::new(&table, about, question.quantile, range, &before, &now);
        Diagnosis { changed, causes, explained }
    };
    if let Some(about) = question.about {
        return answer(about);
    }
    // Usually failures have not risen, and that is quick to see without the other figures.
    let [base, window] = [base, window].map(|minutes| {
        Vec::from_iter(minutes.iter().map(|(minute, period)| (*minute, period.only_requests())))
    });
    let split = ChangePointSearch::new(&base, &window, start, is_base_fixed)
        .and_then(|search| search.run(&diagnosis::failure_evidence));
    if split.is_none_or(|split| split.evidence < needed) {
        return answer(Symptom::Latency);
    }
    // Whoever waits for a failing service is also slow, so failures are the better lead.
    let failures = answer(Symptom::Errors);
    let latency = failures.causes.is_empty().then(|| answer(Symptom::Latency));
    latency.filter(|latency| !latency.causes.is_empty()).unwrap_or(failures)
}

#[cfg(test)]
mod tests;
