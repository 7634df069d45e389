//! Removes the changes that merely follow from others. Each rule relates two concurrent changes.

use std::collections::{BTreeMap, BTreeSet};

use super::blame::is_alike;
use super::drops::mentions;
use super::{accounts_for, failed_calls};
use crate::detect::CauseCandidate;
use crate::diagnosis::{CauseKind, CauseUnit, TrafficLoss};
use crate::stats::ratio;
use crate::table::{BadOutcome, CallCells, DiagnosisTable, FaultSite, added_failures, added_ms};
use crate::thresholds::{
    BRIEF_STEPS, HALF_FAILURE_MS, NOTICEABLE_MS, OCCUPIED_WORKERS_MIN, STORM_GROWTH, TIMEOUT_MS_MIN,
};

/// Two changes meet in the same requests if this share of the effect is in their common classes.
const SHARED_REQUESTS_MIN: f64 = 0.6;

/// Failures explain missing requests if they are this share of them.
const CUT_OFF_SHARE_MIN: f64 = 0.25;

/// Whole requests are missing if they account for this share of a service's lost visits.
const MISSING_REQUESTS_SHARE_MIN: f64 = 0.4;

/// A circuit breaker opens when this share of the calls fails.
const BREAKER_FAILURE_RATE_MIN: f64 = 0.4;

/// An open breaker explains a caller's failures if it has prevented this many calls per failure.
const BREAKER_SHARE_MIN: f64 = 0.4;

/// Fewer retries than a storm still count if they multiply both the calls and the time by this.
const COSTLY_RETRIES_GROWTH: f64 = 1.5;

/// Retries succeed if less than this share of the failures reaches users.
const RETRIED_IMPACT_MAX: f64 = 0.25;

/// Hanging calls explain a caller's failures if this many calls hang per failure.
const CANCELLED_SHARE_MIN: f64 = 0.4;

/// Calls may time out if their mean has grown by this factor.
const TIMEOUT_GROWTH_MIN: f64 = 1.25;

/// A delay explains that if it has this share of their number, and of their added time.
const TIMEOUT_SHARE_MIN: f64 = 0.25;

/// A delay can make others queue up if it is this share of their wait.
const SATURATING_DELAY_SHARE_MIN: f64 = 0.25;

/// Additional calls explain a delay if they take this share of its time.
const CALL_TIME_SHARE_MIN: f64 = 0.25;

const MS_PER_MINUTE: f64 = 60_000.0;

/// What a change is to its cause.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ConsequenceKind {
    /// It is left out.
    SideEffect,
    /// It is left out, and its harm counts for the cause.
    Symptom,
    /// It is how the requests that meet the cause end. It is left out, and adds no harm.
    Outcome,
    /// It is worth knowing, or may be a fault of its own. It is ranked after the cause.
    Secondary,
}

struct CandidatePair<'a> {
    table: &'a DiagnosisTable<'a>,
    downstream: &'a BTreeMap<usize, BTreeSet<usize>>,
    all: &'a [CauseCandidate],
    cause: &'a CauseCandidate,
    effect: &'a CauseCandidate,
}

type ConsequenceRule = fn(&CandidatePair<'_>) -> Option<ConsequenceKind>;

/// What one rule has removed explains nothing in the next, so two changes never cancel each other.
const RULES: [ConsequenceRule; 12] = [
    idle_endpoint,
    lost_routes,
    lost_traffic,
    circuit_breaker,
    retries,
    time_to_fail,
    timeouts,
    delayed_retries,
    saturation,
    time_to_call,
    missing_requests,
    slow_consumer,
];

pub(super) fn remove_consequences(
    table: &DiagnosisTable<'_>,
    candidates: &mut Vec<CauseCandidate>,
) {
    let ends =
        BTreeSet::from_iter(candidates.iter().flat_map(|of| [of.site.service, of.site.observer()]));
    let downstream =
        &ends.into_iter().map(|service| (service, table.downstream([service]))).collect();
    let minutes = |of: &CauseCandidate| table.timeline.count_minutes(of.period.steps.clone());
    for rule in RULES {
        for at in (0..candidates.len()).rev() {
            let (all, effect) = (&**candidates, &candidates[at]);
            let found = all.iter().enumerate().find_map(|(other, cause)| {
                let pair = CandidatePair { table, downstream, all, cause, effect };
                (other != at && pair.is_concurrent()).then(|| Some((other, rule(&pair)?)))?
            });
            let Some((cause, consequence)) = found else { continue };
            if matches!(consequence, ConsequenceKind::Symptom | ConsequenceKind::Secondary) {
                let scale = (minutes(&all[cause]) / minutes(effect)).max(1.0);
                let inherited = scale * effect.harm * unharmed_share(&all[cause], effect, scale);
                candidates[cause].harm += inherited;
            }
            if matches!(consequence, ConsequenceKind::Symptom | ConsequenceKind::Outcome) {
                let mut symptom = candidates[at].clone();
                candidates[cause].symptoms.append(&mut symptom.symptoms);
                candidates[cause].symptoms.push(symptom);
            }
            if consequence != ConsequenceKind::Secondary {
                candidates.remove(at);
            }
        }
    }
}

/// The share of an effect's requests, which are `scale` times as many in the time of the cause, that
/// can still be harmed. A request that fails is no worse off for also being slow, or missing further on.
fn unharmed_share(cause: &CauseCandidate, effect: &CauseCandidate, scale: f64) -> f64 {
    if cause.kind != CauseKind::Error || effect.kind == CauseKind::Error {
        return 1.0;
    }
    (1.0 - ratio(cause.harm, scale * effect.requests)).max(0.0)
}

impl CandidatePair<'_> {
    /// What outlasts its supposed cause is the next fault.
    fn is_concurrent(&self) -> bool {
        let [cause, effect] = [self.cause, self.effect].map(|of| &of.period.steps);
        let environments =
            [self.cause, self.effect].map(|of| &self.table.identity(of.culprit).environment);
        // Messages only show their lag when a consumer that had stopped is back.
        let margin = if self.cause.kind == CauseKind::Queue { BRIEF_STEPS } else { 0 };
        cause.start < effect.end + margin
            && effect.start < cause.end
            && effect.end <= cause.end + BRIEF_STEPS
            && (environments[0] == environments[1] || self.is_below_effect())
            && !self.ended_with_service()
    }

    /// Whether the cause was seen in or below a service that has stopped since. It may be why that
    /// stopped, but requests now fail for lack of the service.
    fn ended_with_service(&self) -> bool {
        self.cause.kind != CauseKind::Traffic
            && self.effect.stopped.is_some_and(|stopped| {
                self.table.downstream([stopped]).contains(&self.cause.site.observer())
            })
    }

    /// Faults that begin at different times are two.
    fn began_together(&self) -> bool {
        self.cause.period.begins_with(&self.effect.period)
    }

    fn cause_began_first(&self) -> bool {
        self.cause.period.steps.start < self.effect.period.steps.start + BRIEF_STEPS
    }

    fn depends_on(&self, service: usize, other: usize) -> bool {
        self.downstream[&service].contains(&other)
    }

    /// Whether the service of the effect has to wait for the site of the cause.
    fn is_below_effect(&self) -> bool {
        self.depends_on(self.effect.site.service, self.cause.site.observer())
    }

    /// Whether the effect, in its operation, is mostly in classes of requests that also pass `site`.
    /// Where sums have no classes, this is assumed.
    fn shares_requests(&self, site: FaultSite) -> bool {
        let CandidatePair { table, effect, .. } = *self;
        let classes = BTreeSet::from_iter(table.cells(site).map(|cell| cell.class));
        let added = if effect.kind == CauseKind::Error { added_failures } else { added_ms };
        let cells = table.sites.get(&effect.site).and_then(|of| of.get(&effect.operation));
        let (mut shared, mut all) = (0.0, 0.0);
        for cells in cells.into_iter().flat_map(|of| of.chunk_by(|a, b| a.class == b.class)) {
            let (class, amount) = (cells[0].class, added(effect.period.totals(cells)).max(0.0));
            shared += if class.is_none() || classes.contains(&class) { amount } else { 0.0 };
            all += amount;
        }
        classes.contains(&None) || shared >= SHARED_REQUESTS_MIN * all
    }

    fn kinds(&self) -> (CauseKind, CauseKind) {
        (self.cause.kind, self.effect.kind)
    }
}

/// Users whose requests fail or hang do not get to their next step. And an endpoint without users
/// leaves the services idle that only it calls. But a gateway's route stands for its service.
fn idle_endpoint(pair: &CandidatePair<'_>) -> Option<ConsequenceKind> {
    let CandidatePair { table, cause, effect, .. } = *pair;
    let stops_users = cause.kind == CauseKind::Error
        && cause.affected >= CUT_OFF_SHARE_MIN * effect.affected
        || cause.is_slowdown() && cause.delay_ms() >= HALF_FAILURE_MS;
    match (cause.loss, effect.loss) {
        (TrafficLoss::NotCalled, TrafficLoss::IdleEndpoint) if is_route(table, effect, cause) => {
            Some(ConsequenceKind::Secondary)
        }
        (TrafficLoss::IdleEndpoint, TrafficLoss::NotCalled) if !is_route(table, cause, effect) => {
            (effect.impact >= MISSING_REQUESTS_SHARE_MIN).then_some(ConsequenceKind::Secondary)
        }
        (TrafficLoss::Refused | TrafficLoss::SpansMissing, TrafficLoss::IdleEndpoint) => {
            Some(ConsequenceKind::SideEffect)
        }
        (_, TrafficLoss::IdleEndpoint) if stops_users && pair.cause_began_first() => {
            Some(ConsequenceKind::SideEffect)
        }
        _ => None,
    }
}

/// Whether the idle endpoint is a gateway's route to the idle service, judging by their names.
fn is_route(table: &DiagnosisTable<'_>, endpoint: &CauseCandidate, drop: &CauseCandidate) -> bool {
    drop.site.caller == Some(endpoint.culprit)
        && mentions(&endpoint.operation, &table.identity(drop.culprit).name)
}

/// A proxy drops the routes to a service that has stopped, and then refuses its requests itself.
fn lost_routes(pair: &CandidatePair<'_>) -> Option<ConsequenceKind> {
    let CandidatePair { cause, effect, .. } = *pair;
    let follows = cause.site.caller == Some(effect.culprit)
        && !effect.site.is_call
        && effect.stopped.is_some()
        && effect.stopped == cause.stopped;
    follows.then_some(ConsequenceKind::Symptom)
}

/// A request that fails early does not make its later calls, and users who wait send fewer.
fn lost_traffic(pair: &CandidatePair<'_>) -> Option<ConsequenceKind> {
    let CandidatePair { table, cause, effect, .. } = *pair;
    if effect.kind != CauseKind::Traffic
        || cause.unit == CauseUnit::PerMinute
        || !pair.cause_began_first()
    {
        return None;
    }
    let is_failure = cause.kind == CauseKind::Error;
    if is_failure && is_refused(table, cause, effect) {
        return (cause.culprit == effect.culprit).then_some(ConsequenceKind::Secondary);
    }
    // Callers stop calling what hangs.
    let hangs = cause.culprit == effect.culprit && cause.delay_ms() >= HALF_FAILURE_MS;
    let is_cut_off = is_failure
        && cause.affected >= CUT_OFF_SHARE_MIN * effect.affected
        && !table.is_named(effect.culprit)
        && pair.depends_on(cause.site.observer(), effect.culprit);
    // Users have not left if only one caller has stopped calling.
    let is_held_up = effect.each.1 > 0.0
        && effect.impact >= MISSING_REQUESTS_SHARE_MIN
        && pair.depends_on(effect.site.observer(), cause.culprit);
    (hangs || is_cut_off || is_held_up).then_some(ConsequenceKind::SideEffect)
}

/// Whether the calls that fail are meant for the service that lost its traffic.
fn is_refused(table: &DiagnosisTable<'_>, failing: &CauseCandidate, drop: &CauseCandidate) -> bool {
    let [address, name] = [failing, drop].map(|of| &table.identity(of.culprit).name);
    failing.culprit == drop.culprit
        || (!table.is_traced(failing.culprit) && mentions(address, name))
}

/// A service whose calls keep failing may stop making them, and fail at once instead.
fn circuit_breaker(pair: &CandidatePair<'_>) -> Option<ConsequenceKind> {
    let CandidatePair { table, cause, effect, .. } = *pair;
    if effect.kind != CauseKind::Error || effect.site.is_call || cause.culprit == effect.culprit {
        return None;
    }
    let visits = effect.period.totals(table.cells(effect.site));
    let is_cut_off = |(server, calls): (&usize, &CallCells<'_>)| {
        let [before, now] = effect.period.totals(calls.sent());
        let missing = ratio(before.count, visits[0].count) * visits[1].count - now.count;
        now.unsuccessful().failures().rate() >= BREAKER_FAILURE_RATE_MIN
            && missing >= BREAKER_SHARE_MIN * effect.affected
            && table.downstream([*server]).contains(&cause.culprit)
            && pair.shares_requests(FaultSite::calls(effect.site.service, *server))
    };
    let follows = (cause.kind == CauseKind::Error
        || cause.is_slowdown() && cause.delay_ms() >= TIMEOUT_MS_MIN)
        && pair.cause_began_first()
        && table.services[effect.site.service].calls.iter().any(is_cut_off);
    follows.then_some(ConsequenceKind::Symptom)
}

/// Each retry or fallback follows a failed call. If they multiply the calls or the time, they are still
/// reported, and come first if they succeed: users then only notice that they take time.
fn retries(pair: &CandidatePair<'_>) -> Option<ConsequenceKind> {
    let CandidatePair { table, cause, effect, .. } = *pair;
    let is_storm = |more: &CauseCandidate| {
        let growth = ratio(more.each.1, more.each.0);
        let takes_time = 1.0 + more.impact >= COSTLY_RETRIES_GROWTH
            && more.added_ms >= NOTICEABLE_MS * more.affected;
        (growth >= STORM_GROWTH || growth >= COSTLY_RETRIES_GROWTH && takes_time)
            && pair.all.iter().any(|of| (of.kind, of.culprit) == (CauseKind::Error, more.culprit))
    };
    match pair.kinds() {
        (CauseKind::Error, CauseKind::MoreCalls) if !is_storm(effect) => {
            let failed = failed_calls(table, effect.site.observer(), &effect.period);
            accounts_for(failed, effect.affected).then_some(ConsequenceKind::SideEffect)
        }
        (CauseKind::MoreCalls, CauseKind::Error)
            if is_storm(cause) && cause.culprit == effect.culprit =>
        {
            (effect.impact < RETRIED_IMPACT_MAX).then_some(ConsequenceKind::Secondary)
        }
        _ => None,
    }
}

/// It takes time to fail, and to back off before a retry.
fn time_to_fail(pair: &CandidatePair<'_>) -> Option<ConsequenceKind> {
    let CandidatePair { table, cause, effect, .. } = *pair;
    if cause.kind != CauseKind::Error
        || !effect.is_slowdown()
        || !(cause.site == effect.site || pair.is_below_effect())
        || !pair.shares_requests(cause.site)
        || !pair.began_together()
    {
        return None;
    }
    let mut failed = added_failures(effect.period.totals(table.cells(effect.site)));
    if !effect.site.is_call {
        failed += failed_calls(table, effect.culprit, &effect.period);
    }
    accounts_for(failed, effect.affected.min(effect.delayed)).then_some(ConsequenceKind::Symptom)
}

/// A call that times out is the fault of whatever its server was waiting for.
fn timeouts(pair: &CandidatePair<'_>) -> Option<ConsequenceKind> {
    let CandidatePair { table, cause, effect, .. } = *pair;
    let delays_requests = cause.is_slowdown() || cause.kind == CauseKind::Error;
    let is_on_path =
        (pair.is_below_effect() || cause.site == effect.site) && pair.shares_requests(cause.site);
    if effect.kind != CauseKind::Error
        || !delays_requests
        || !is_on_path
        || cause.delay_ms() < TIMEOUT_MS_MIN
    {
        return None;
    }
    if !effect.site.is_call {
        // A caller may cancel a call that hangs, and not mark it as failed.
        let gives_up = cause.site.caller == Some(effect.culprit)
            && cause.delay_ms() >= HALF_FAILURE_MS
            && cause.affected >= CANCELLED_SHARE_MIN * effect.affected;
        // Or it answers a call that failed with a 4xx, which is as bad as any handled failure.
        let is_answer = cause.kind == CauseKind::Error
            && effect.outcome == BadOutcome::Rejected
            && accounts_for(cause.affected, effect.affected);
        let kind = if is_answer { ConsequenceKind::Outcome } else { ConsequenceKind::Secondary };
        return gives_up.then_some(kind);
    }
    let [before, now] = effect.period.totals(table.calls(effect.site)?.sent());
    let follows = before.count > 0.0
        && now.mean_ms() >= TIMEOUT_GROWTH_MIN * before.mean_ms()
        && cause.affected >= TIMEOUT_SHARE_MIN * effect.affected
        && cause.delay_ms() >= TIMEOUT_SHARE_MIN * ratio(added_ms([before, now]), now.count);
    follows.then_some(if cause.culprit == effect.culprit {
        ConsequenceKind::Secondary
    } else {
        ConsequenceKind::Symptom
    })
}

/// A consumer that retries a failed call sends itself a message, which is meant to wait.
fn delayed_retries(pair: &CandidatePair<'_>) -> Option<ConsequenceKind> {
    let CandidatePair { table, cause, effect, .. } = *pair;
    let (consumer, source) = (effect.culprit, effect.site.caller?);
    let follows = cause.kind == CauseKind::Error
        && effect.backlog.is_some()
        && cause.site.observer() == consumer
        && table.services[consumer].calls.contains_key(&source)
        && accounts_for(cause.affected, effect.affected);
    follows.then_some(ConsequenceKind::Symptom)
}

/// While its workers or connections wait for something slow, all requests to a service queue up.
fn saturation(pair: &CandidatePair<'_>) -> Option<ConsequenceKind> {
    let CandidatePair { table, cause, effect, all, .. } = *pair;
    let delays_requests = |of: &CauseCandidate| of.is_slowdown() || of.kind == CauseKind::Error;
    if !delays_requests(cause)
        || !delays_requests(effect)
        || cause.culprit == effect.culprit
        || !pair.is_below_effect()
    {
        return None;
    }
    let workers = |of: &CauseCandidate| {
        of.added_ms / MS_PER_MINUTE / table.timeline.count_minutes(of.period.steps.clone())
    };
    // If a service is short of CPU or has a slow network, its calls look slow, too.
    let may_be_callers_fault = cause.kind == CauseKind::Call
        && cause.site.caller == Some(effect.culprit)
        && (table.is_traced(cause.culprit)
            || (effect.is_slowdown() && !is_alike(effect, cause))
            || all.iter().any(|of| of.site.caller == cause.site.caller && is_alike(cause, of)));
    let follows = !may_be_callers_fault
        && pair.cause_began_first()
        && workers(cause) >= OCCUPIED_WORKERS_MIN
        && cause.delay_ms() >= SATURATING_DELAY_SHARE_MIN * effect.delay_ms()
        && (effect.is_slowdown() || workers(effect) >= OCCUPIED_WORKERS_MIN);
    follows.then_some(if effect.site.is_call {
        ConsequenceKind::Symptom
    } else {
        ConsequenceKind::Secondary
    })
}

/// It takes time to make more calls, and to process their results.
fn time_to_call(pair: &CandidatePair<'_>) -> Option<ConsequenceKind> {
    let CandidatePair { cause, effect, .. } = *pair;
    let follows = cause.kind == CauseKind::MoreCalls
        && effect.is_slowdown()
        && [cause.site, FaultSite::visits(cause.site.observer())].contains(&effect.site)
        && cause.added_ms >= CALL_TIME_SHARE_MIN * effect.added_ms;
    follows.then_some(ConsequenceKind::Symptom)
}

/// Requests that stay away change what the remaining ones look like.
fn missing_requests(pair: &CandidatePair<'_>) -> Option<ConsequenceKind> {
    let CandidatePair { table, cause, effect, .. } = *pair;
    match pair.kinds() {
        // If the quick calls stay away, the rest look slow, but take no more time in all.
        (CauseKind::Traffic, CauseKind::OwnTime | CauseKind::Call) => {
            let (timeline, period) = (&table.timeline, &effect.period);
            let [before, now] = period.totals(table.cells(effect.site));
            let is_remainder = cause.culprit != effect.culprit
                && pair.cause_began_first()
                && pair.depends_on(cause.culprit, effect.culprit)
                && ratio(now.ms, timeline.count_minutes(period.steps.clone()))
                    <= ratio(before.ms, timeline.count_minutes(period.baseline()));
            is_remainder.then_some(ConsequenceKind::SideEffect)
        }
        // A service's name says more than the address at which it no longer answers.
        (CauseKind::Traffic, CauseKind::Error) if cause.culprit != effect.culprit => {
            is_refused(table, effect, cause).then_some(ConsequenceKind::Secondary)
        }
        _ => None,
    }
}

/// A backlog is what users notice of a consumer that is slow, or takes fewer messages. But if the
/// consumer waits for a dependency, that comes first, because it is what has to be fixed.
fn slow_consumer(pair: &CandidatePair<'_>) -> Option<ConsequenceKind> {
    let CandidatePair { cause, effect, .. } = *pair;
    let holds_up = |slow: &CauseCandidate, queue: &CauseCandidate| {
        slow.kind == CauseKind::Call
            && slow.site.caller == Some(queue.culprit)
            && queue.backlog.is_some()
    };
    if holds_up(cause, effect) {
        return Some(ConsequenceKind::Secondary);
    }
    cause.backlog.as_ref()?;
    match effect.unit {
        _ if holds_up(effect, cause) => None,
        CauseUnit::PerMinute if effect.culprit == cause.culprit => Some(ConsequenceKind::Symptom),
        _ => (effect.is_slowdown() && effect.site.observer() == cause.culprit)
            .then_some(ConsequenceKind::Secondary),
    }
}
