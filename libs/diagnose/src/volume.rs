//! Detects requests that got slower although no operation did: because services are called more
//! often, or because the mix shifted to expensive requests.

use std::collections::{BTreeMap, BTreeSet};

use clew_rollup::ServiceIdentity;

use crate::blame::mean_ms;
use crate::growth::{evidence_score, to_f64, z_score};
use crate::table::{DiagnosisTable, PeriodStats};
use crate::votes::VoteSubject;

/// Less evidence does not count, because the number of calls and the mix of requests change all the
/// time.
const EVIDENCE_MIN: f64 = 4.0;

/// The added time must be at least this share of the previous duration of requests.
const SHARE_MIN: f64 = 0.1;

/// Minimum number of visits or requests in either period.
const COUNT_MIN: u64 = 10;

/// The kind of traffic that increased.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TrafficKind {
    /// Calls per visit of the caller, to the component with this ordinal.
    Calls(u32),
    /// Requests of the class with this number.
    Class(u32),
}

/// A component or class that got busier.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TrafficIncrease {
    pub(crate) what: TrafficKind,
    pub(crate) evidence: f64,
    pub(crate) ms_per_request: f64,
    /// Calls per visit, or share of the requests, before and now.
    pub(crate) each: (f64, f64),
}

/// All significant increases in traffic, by descending evidence.
pub(crate) fn traffic_increases(
    table: &DiagnosisTable<'_>,
    before: &PeriodStats,
    now: &PeriodStats,
    risen: &BTreeSet<VoteSubject>,
) -> Vec<TrafficIncrease> {
    let request_ms = mean_ms(&before.all_requests());
    let has_more_calls = risen.iter().any(|subject| matches!(subject, VoteSubject::Calls(..)));
    let mut found = if has_more_calls { call_increases(table, before, now) } else { Vec::new() };
    found.extend(class_increases(before, now));
    let has_risen = |what: TrafficKind| match what {
        TrafficKind::Class(class) => risen.contains(&VoteSubject::Class(class)),
        TrafficKind::Calls(component) => match table.endpoints[component as usize] {
            (service, Some(caller), _) => risen.contains(&VoteSubject::Calls(caller, service)),
            _ => false,
        },
    };
    found.retain(|more| {
        more.evidence >= EVIDENCE_MIN
            && more.ms_per_request >= SHARE_MIN * request_ms
            && has_risen(more.what)
    });
    found.sort_by(|a, b| b.evidence.total_cmp(&a.evidence));
    found
}

/// Number of visits by class and service.
fn visits<'a>(
    table: &'a DiagnosisTable<'_>,
    period: &PeriodStats,
) -> BTreeMap<(u32, &'a ServiceIdentity), u64> {
    let mut visits = BTreeMap::new();
    for ((component, class), count) in period.times.entries() {
        let component = &table.components[*component as usize];
        if component.is_visit {
            *visits.entry((*class, &component.service)).or_default() += count;
        }
    }
    visits
}

/// Calls from one service to another, over all classes of requests.
#[derive(Debug, Default)]
struct EdgeCalls {
    before: f64,
    now: f64,
    /// Number of calls now if every visit of the caller made as many as before.
    expected: f64,
    /// The component with most of the additional calls, and their number.
    most: Option<(u32, f64)>,
}

/// Compares calls within the same class of requests, so that a change in the mix of requests does
/// not count as more calls.
fn call_increases(
    table: &DiagnosisTable<'_>,
    before: &PeriodStats,
    now: &PeriodStats,
) -> Vec<TrafficIncrease> {
    let requests = to_f64(now.all_requests().count.max(1));
    let visits = (visits(table, before), visits(table, now));
    let mut callers: BTreeMap<&ServiceIdentity, (f64, f64)> = BTreeMap::new();
    for ((class, caller), count) in &visits.0 {
        if *count >= COUNT_MIN {
            let sum = callers.entry(*caller).or_default();
            sum.0 += to_f64(*count);
            sum.1 += to_f64(visits.1.get(&(*class, *caller)).copied().unwrap_or(0));
        }
    }
    let mut pairs: BTreeMap<(&ServiceIdentity, &ServiceIdentity), EdgeCalls> = BTreeMap::new();
    for ((number, class), counts) in before.times.zip_by_key(&now.times) {
        let component = &table.components[number as usize];
        let Some(caller) = &component.caller else { continue };
        let visits_before = visits.0.get(&(class, caller)).copied().unwrap_or(0);
        let visits_now = visits.1.get(&(class, caller)).copied().unwrap_or(0);
        if visits_before < COUNT_MIN {
            continue;
        }
        let [calls_before, calls_now] = counts.map(to_f64);
        let expected = calls_before * to_f64(visits_now) / to_f64(visits_before);
        let more = calls_now - expected;
        let calls = pairs.entry((caller, &component.service)).or_default();
        calls.before += calls_before;
        calls.now += calls_now;
        calls.expected += expected;
        if calls.most.is_none_or(|(_, most)| more > most) {
            calls.most = Some((number, more));
        }
    }
    let compare =
        |((caller, service), calls): ((&ServiceIdentity, &ServiceIdentity), EdgeCalls)| {
            let (visits_before, visits_now) = callers.get(caller).copied()?;
            if visits_now < to_f64(COUNT_MIN) {
                return None;
            }
            let each = (calls.expected / visits_now, calls.now / visits_now);
            // Calls come in groups: one visit makes many, another makes none.
            let mean = (calls.before + calls.now) / (visits_before + visits_now);
            let spread = (mean + mean * mean) * (1.0 / visits_before + 1.0 / visits_now);
            let moved = (each.1 - each.0) / spread.sqrt();
            // Assume at least half a call before, so that a first call is not an infinite increase.
            let grown = (calls.now / calls.expected.max(0.5)).ln();
            let more = (calls.now - calls.expected) / requests;
            Some(TrafficIncrease {
                what: TrafficKind::Calls(calls.most?.0),
                evidence: evidence_score(moved, grown),
                ms_per_request: more * call_ms(table, before, now, (caller, service)),
                each,
            })
        };
    pairs.into_iter().filter_map(compare).collect()
}

/// Duration of a call between two services, from a period that has any.
fn call_ms(
    table: &DiagnosisTable<'_>,
    before: &PeriodStats,
    now: &PeriodStats,
    between: (&ServiceIdentity, &ServiceIdentity),
) -> f64 {
    let numbers = table.service_ordinal(between.0).zip(table.service_ordinal(between.1));
    let find = |period: &PeriodStats| period.calls.get(&numbers?).map(mean_ms);
    find(before).or_else(|| find(now)).unwrap_or(0.0)
}

fn class_increases(before: &PeriodStats, now: &PeriodStats) -> Vec<TrafficIncrease> {
    let (all_before, all_now) = (before.all_requests(), now.all_requests());
    if all_before.count < COUNT_MIN || all_now.count < COUNT_MIN {
        return Vec::new();
    }
    let (total_before, total_now) = (to_f64(all_before.count), to_f64(all_now.count));
    let usual_ms = mean_ms(&all_before);
    let mut found = Vec::new();
    for (class, in_now) in now.requests.entries() {
        let in_before = before.requests.get(class);
        let shares = (
            in_before.map_or(0.0, |stats| to_f64(stats.count)) / total_before,
            to_f64(in_now.count) / total_now,
        );
        // Requests come in sessions, so they are not independent: halve the sample size.
        let moved = z_score((shares.0, total_before / 2.0), (shares.1, total_now / 2.0));
        let grown = (shares.1 / shares.0.max(0.5 / total_before)).ln();
        let class_ms = mean_ms(in_before.unwrap_or(in_now));
        found.push(TrafficIncrease {
            what: TrafficKind::Class(*class),
            evidence: evidence_score(moved, grown),
            ms_per_request: (shares.1 - shares.0) * (class_ms - usual_ms),
            each: shares,
        });
    }
    found
}
