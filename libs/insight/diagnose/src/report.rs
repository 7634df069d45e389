//! The last stage: gives the causes their names and figures, and puts them into words.

mod abbreviation;
mod affected;
mod evidence;
mod extent;
pub(crate) mod figures;
mod headline;
mod measurement;
pub(crate) mod requests;
mod sentences;
mod verdict;
mod wording;

use std::ops::Range;
use std::sync::Arc;

use clew_rollup::{Minute, OVERFLOW_NAME};

pub(crate) use self::affected::ENDPOINTS_MAX;
use self::affected::RequestGroup;
use self::figures::CauseFigures;
pub use self::headline::headline_of;
use self::measurement::{Measurement, measure};
use crate::account::{AccountedRequests, ChangeLedger};
use crate::detect::CauseCandidate;
use crate::detect::failures::lasting_failures;
use crate::detect::requests::find_request_slowdowns;
use crate::detect::traffic::SystemActivity;
use crate::diagnosis::{
    Cause, CauseKind, ChangeBreakdown, Diagnosis, RequestChange, RequestMetric, RequestOverview,
    Symptom,
};
use crate::evidence::findings::SpanEvidence;
use crate::input::DiagnosisInput;
use crate::parallel::join;
use crate::segments::COARSE_BASELINE_STEPS;
use crate::stats::{FaultPeriod, largest, median, poisson_deviance, ratio, score_needed, to_count};
use crate::table::{
    BadOutcome, DiagnosisTable, SelectedRequests, SeriesTotals, added_ms, durations,
};
use crate::thresholds::{
    BRIEF_STEPS, CLEAR_SCORE, DRASTIC_TRACES_MIN, SIGNIFICANCE, STEPS_ENOUGH, VISIBLE_GROWTH,
};

/// A service with a smaller share is left out of a breakdown.
const BREAKDOWN_SHARE_MIN: f64 = 0.02;

/// The traffic of a slow site is mentioned if it has grown by this factor.
const LOAD_GROWTH_MIN: f64 = 1.5;

/// Slow calls hang if this share of them has no span of the server.
const UNANSWERED_SHARE_MIN: f64 = 0.4;

/// Without a cause, the verdict is about failures if their rate has grown by this factor.
const FAILURE_GROWTH_MIN: f64 = 1.5;

/// The failures of a site that was never healthy are those of the requests if each number is at least this share of the other.
const FELT_SHARE_MIN: f64 = 0.25;

/// Normal traces come from at most this many steps before a fault.
const NORMAL_STEPS_MAX: usize = 30;

/// Maximum number of services among which a change is divided.
const BREAKDOWN_SERVICES_MAX: usize = 5;

pub(crate) fn report(
    table: &DiagnosisTable<'_>,
    input: &DiagnosisInput,
    ranked: &[CauseCandidate],
) -> Diagnosis {
    let (query, timeline) = (table.query, &table.timeline);
    let busiest =
        largest(&table.environments, |(_, of)| timeline.window().sum_steps(&of.by_step)[1].count);
    let environment = ranked
        .first()
        .map(|first| &table.identity(first.culprit).environment)
        .or(busiest.map(|of| of.0));
    let none = SelectedRequests { cells: Vec::new(), by_step: timeline.by_step([]) };
    let requests = environment.map_or(&none, |environment| &table.environments[environment]);
    let causes = Vec::from_iter(ranked.iter().map(|cause| describe(table, input, cause, ranked)));
    let lead = ranked.iter().find(|of| {
        !matches!(of.kind, CauseKind::Queue | CauseKind::Traffic)
            && Some(&table.identity(of.culprit).environment) == environment
    });
    let accounted = environment.and_then(|name| AccountedRequests::in_environment(table, name));
    let (about, period, is_significant) = match lead {
        Some(lead) => (lead.kind.symptom(), lead.period.clone(), true),
        None => unexplained_change(table, requests, accounted.clone()),
    };
    let figure = match query.quantile {
        _ if query.about == Some(Symptom::Traffic) && input.now.is_some() => {
            RequestMetric::PerMinute
        }
        _ if about == Symptom::Errors => RequestMetric::ErrorRate,
        ..0.7 => RequestMetric::P50,
        ..0.95 => RequestMetric::P90,
        _ => RequestMetric::P99,
    };
    let measure_change = || {
        let mut changed =
            RequestChange { is_significant, ..request_change(table, requests, about, &period) };
        if changed
            .now
            .zip(changed.before)
            .is_some_and(|(now, before)| now > VISIBLE_GROWTH * before)
        {
            changed.breakdown = accounted.map(|of| break_down(table, &of, about, &period));
        }
        changed
    };
    let draw =
        || causes.is_empty().then(|| RequestGroup::new(table, &requests.cells).overview(figure));
    let (changed, series) = join(table.is_large, measure_change, draw);
    let silence = input
        .now
        .and_then(|now| SystemActivity::new(table).silence_before(query.window.end.min(now)));
    let has_several = table.environments.values().filter(|of| !of.cells.is_empty()).count() > 1;
    let overview = RequestOverview {
        window: query.window.clone(),
        about: query.about,
        environment: environment.filter(|of| has_several && !of.is_empty()).cloned(),
        series: series.flatten(),
        // The minutes between a given baseline and the window have not been read.
        silence: silence.filter(|of| query.baseline.is_none() || of.start > query.window.start),
        always_failing: environment
            .filter(|_| causes.is_empty())
            .and_then(|of| always_failing(table, of)),
        is_empty: input.now.is_some() && timeline.steps.is_empty(),
        is_weighted: table.has_weights,
        suggestion: None,
        compared_days_ago: None,
        causes_left_out: 0,
    };
    let explaining = causes.iter().filter(|of| of.about() == about && of.kind != CauseKind::Queue);
    let explained = explaining.fold(0.0, |sum, of| sum + of.exclusive_share);
    Diagnosis { changed, causes, explained, overview }
}

fn break_down(
    table: &DiagnosisTable<'_>,
    requests: &AccountedRequests<'_>,
    about: Symptom,
    period: &FaultPeriod,
) -> ChangeBreakdown {
    let mut shares = ChangeLedger::new(table, requests, about, period).by_service();
    shares.retain(|(_, share)| *share >= BREAKDOWN_SHARE_MIN);
    shares.truncate(BREAKDOWN_SERVICES_MAX);
    // Other services may have got faster.
    let placed: f64 = shares.iter().map(|(_, share)| share).sum();
    let named =
        |(at, share): (usize, f64)| (Arc::clone(&table.identity(at).name), share / placed.max(1.0));
    ChangeBreakdown {
        services: shares.into_iter().map(named).collect(),
        unplaced: (1.0 - placed).max(0.0),
    }
}

/// The traces per minute that visit the site of a delay before and during it, if they have clearly
/// grown.
fn grown_load(table: &DiagnosisTable<'_>, delay: &CauseCandidate) -> Option<(f64, f64)> {
    let totals = table.site_totals(delay.site);
    let rate = |at: usize| totals[at].traces / table.timeline.count_minutes([at]);
    let before = median(delay.period.baseline().map(rate));
    let now = median(delay.period.steps.clone().map(rate));
    let is_grown =
        now >= LOAD_GROWTH_MIN * before && poisson_deviance(now, before) >= 2.0 * CLEAR_SCORE;
    (before > 0.0 && is_grown).then_some((before, now))
}

/// Whether the slow calls to a service that sends spans are those for which it has sent none.
fn is_unanswered(table: &DiagnosisTable<'_>, cause: &CauseCandidate) -> bool {
    let calls = table.calls(cause.site).filter(|_| cause.kind == CauseKind::Call);
    calls.is_some_and(|calls| {
        let [before, now] = cause.period.totals(&calls.unanswered);
        table.is_traced(cause.site.service)
            && before.count < cause.period.totals(&calls.answered)[0].count
            && now.count >= UNANSWERED_SHARE_MIN * cause.affected
    })
}

pub(crate) fn describe(
    table: &DiagnosisTable<'_>,
    input: &DiagnosisInput,
    candidate: &CauseCandidate,
    all: &[CauseCandidate],
) -> Cause {
    let CauseCandidate { kind, site, culprit, ref period, unit, ref queues, .. } = *candidate;
    let Measurement { each, endpoint, is_diluted } = measure(table, candidate);
    let (timeline, identity) = (&table.timeline, table.identity(culprit));
    let name = |service: Option<usize>| {
        service.map(|at| Arc::clone(&table.identity(at).name)).unwrap_or_default()
    };
    let caller = site
        .caller
        .filter(|at| (*at != culprit || site.service == culprit) && !queues.contains(at));
    let is_ambiguous = |at: &usize| {
        let namesakes =
            table.services.iter().filter(|of| of.identity.name == table.identity(*at).name);
        table.is_traced(*at) && (table.query.scope.environment.is_some() || namesakes.count() > 1)
    };
    let has_twin = |at: usize| {
        let own = table.identity(at);
        table
            .services
            .iter()
            .any(|of| of.identity.name == own.name && of.identity.namespace != own.namespace)
    };
    let ends = [culprit].into_iter().chain(caller);
    let shares: f64 = all
        .iter()
        .filter(|of| of.kind.symptom() == kind.symptom())
        .map(|of| share(table, of, all))
        .sum();
    let share = share(table, candidate, all);
    let ms_per_request =
        if candidate.delays_requests() { per_request(table, candidate) } else { 0.0 };
    let is_sample = input.now.is_none();
    let (mut affected, series) = affected::find_affected(table, candidate, is_sample).unzip();
    let mut extent = extent::measure_extent(table, candidate);
    // No query finds the requests of a sample again.
    for requests in affected.iter_mut().chain(&mut extent.endpoints).filter(|_| is_sample) {
        (requests.spans, requests.bad_spans) = (None, None);
    }
    Cause {
        namespace: Arc::clone(&identity.namespace),
        environment: Arc::clone(&identity.environment),
        ambiguous: ends.filter(is_ambiguous).map(|at| table.identity(at).clone()).collect(),
        shows_namespaces: has_twin(culprit) || caller.is_some_and(has_twin),
        addresses: caller
            .iter()
            .flat_map(|at| input.peers.addresses(table.identity(*at), identity))
            .cloned()
            .collect(),
        is_traced: table.is_traced(culprit),
        is_server_unknown: site.is_call && site.caller.is_none(),
        background_kinds: table.filter.background_kinds(table.identity(site.observer())),
        is_rejection: candidate.outcome == BadOutcome::Rejected,
        operation: if *candidate.operation == *OVERFLOW_NAME {
            Arc::default()
        } else {
            Arc::clone(&candidate.operation)
        },
        caller: name(caller),
        queue: name(queues.first().copied()),
        other_queues: queues.iter().skip(1).map(|at| name(Some(*at))).collect(),
        minutes: timeline.minutes_of(&period.steps),
        normal_minutes: normal_minutes(table, period),
        is_over: timeline.is_over(period),
        harm: candidate.harm / timeline.count_minutes(period.steps.clone()),
        ms_per_request,
        share,
        exclusive_ms_per_request: ms_per_request / shares.max(1.0),
        exclusive_share: share / shares.max(1.0),
        affected,
        series,
        each,
        endpoint,
        is_diluted,
        unit,
        slow_tail: candidate.slow_tail,
        site_share: ratio(candidate.affected, period.totals(table.cells(site))[1].count).min(1.0),
        load: (candidate.is_slowdown() && input.now.is_some())
            .then(|| grown_load(table, candidate))
            .flatten(),
        is_faint: candidate.is_faint,
        is_overshadowed: candidate.is_overshadowed,
        loss: candidate.loss,
        impact: crate::account::user_impact(table, candidate),
        stopped: candidate.stopped.map(|at| name(Some(at))),
        found: SpanEvidence {
            is_unanswered: is_unanswered(table, candidate),
            figures: CauseFigures { added_failures: candidate.affected, ..CauseFigures::default() },
            ..SpanEvidence::default()
        },
        extent,
        ..Cause::new(kind, name(Some(culprit)))
    }
}

/// The milliseconds or failures that a cause adds to a request, or the requests that are missing.
fn per_request(table: &DiagnosisTable<'_>, cause: &CauseCandidate) -> f64 {
    let [_, requests] = cause.period.sum_steps(&table.requests(cause.culprit).by_step);
    let is_time = cause.delays_requests() || cause.backlog.is_some();
    (if is_time { cause.added_ms } else { cause.affected }) / requests.count.max(1.0)
}

/// The share of the change in its environment.
fn share(table: &DiagnosisTable<'_>, cause: &CauseCandidate, all: &[CauseCandidate]) -> f64 {
    let neighbours = all.iter().filter(|of| {
        of.kind.symptom() == cause.kind.symptom()
            && table.identity(of.culprit).environment == table.identity(cause.culprit).environment
    });
    // No request waits for a queue, so queues have a share only if nothing else got slower.
    let has_delays = neighbours.clone().any(CauseCandidate::delays_requests);
    let amount = |of: &CauseCandidate| {
        if has_delays == of.delays_requests() { per_request(table, of) } else { 0.0 }
    };
    let requests = cause.period.sum_steps(&table.requests(cause.culprit).by_step);
    let whole = if has_delays { ratio(added_ms(requests), requests[1].count) } else { 0.0 };
    // Concurrent calls may have added more time than the requests.
    ratio(amount(cause), whole.max(neighbours.map(amount).sum()))
}

/// The last steps of the baseline, after any earlier fault.
fn normal_minutes(table: &DiagnosisTable<'_>, period: &FaultPeriod) -> Range<Minute> {
    let timeline = &table.timeline;
    let given = table.query.baseline.as_ref().map(|_| timeline.window_start).filter(|end| *end > 0);
    let end =
        period.baseline().rfind(|at| given.is_none_or(|end| *at < end)).map_or(0, |last| last + 1);
    let count =
        (0..end).rev().take_while(|at| period.is_baseline(*at)).take(NORMAL_STEPS_MAX).count();
    // The fault may have begun shortly before the first step in which it shows.
    timeline.minutes_of(&(end - count..end - usize::from(count > BRIEF_STEPS)))
}

/// What to compare if no cause says so, and whether that has changed by more than chance.
fn unexplained_change(
    table: &DiagnosisTable<'_>,
    requests: &SelectedRequests<'_>,
    accounted: Option<AccountedRequests<'_>>,
) -> (Symptom, FaultPeriod, bool) {
    let (query, timeline) = (table.query, &table.timeline);
    let failures = Vec::from_iter(requests.by_step.iter().map(SeriesTotals::failures));
    let risen =
        timeline.search(score_needed(1, SIGNIFICANCE)).run(&failures, |_| 1.0).pop().filter(
            |risen| {
                let [before, now] = risen.period.split(&failures);
                query.about != Some(Symptom::Latency)
                    && now.rate() >= FAILURE_GROWTH_MIN * before.rate()
            },
        );
    if let Some(risen) = risen {
        return (Symptom::Errors, risen.period, true);
    }
    let slower = accounted.filter(|_| query.is_about(Symptom::Latency));
    if let Some(slow) = find_request_slowdowns(table, slower.as_slice()).into_iter().next() {
        return (Symptom::Latency, slow.period, true);
    }
    let mut period = timeline.window();
    let earlier = period.baseline().count();
    let is_brief = earlier < COARSE_BASELINE_STEPS as usize
        || timeline.count_minutes(period.baseline()) < STEPS_ENOUGH as f64;
    if earlier == 0 || (is_brief && query.baseline.is_none() && !timeline.is_short()) {
        period.steps.start = timeline.baseline_start.midpoint(timeline.len());
    }
    // Error groups call these new, so they are not passed over in silence.
    let [before, now] = period.sum_steps(&requests.by_step);
    let has_first_failures =
        before.count > 0.0 && before.errors == 0.0 && now.failed_samples >= DRASTIC_TRACES_MIN;
    let is_about_errors = query.about.map_or(has_first_failures, |of| of == Symptom::Errors);
    (if is_about_errors { Symptom::Errors } else { Symptom::Latency }, period, false)
}

fn request_change(
    table: &DiagnosisTable<'_>,
    requests: &SelectedRequests<'_>,
    about: Symptom,
    period: &FaultPeriod,
) -> RequestChange {
    let (quantile, totals) = (table.query.quantile, period.sum_steps(&requests.by_step));
    let [before, now] = match about {
        Symptom::Errors => totals.map(|all| (all.count > 0.0).then(|| all.failures().rate())),
        _ => period.cells(&requests.cells).map(|cells| durations(cells).quantile_ms(quantile)),
    };
    let minutes = if period.steps.is_empty() {
        table.query.window.clone()
    } else {
        table.timeline.minutes_of(&period.steps)
    };
    let (requests, is_over) = (to_count(totals[1].count), table.timeline.is_over(period));
    RequestChange {
        about,
        minutes,
        quantile,
        before,
        now,
        requests,
        is_over,
        is_significant: false,
        breakdown: None,
    }
}

/// The service with most failures of those that were never seen healthy, and its failure rate.
fn always_failing(table: &DiagnosisTable<'_>, environment: &str) -> Option<(Arc<str>, f64)> {
    let sites = table
        .selected_sites()
        .filter(|site| *table.identity(site.service).environment == *environment);
    let failing = sites.filter_map(|site| Some((site, lasting_failures(table, site)?)));
    let (site, failures) = largest(failing, |(_, of)| of.hits)?;
    let [_, requests] = table.timeline.window().sum_steps(&table.requests(site.service).by_step);
    let is_felt = failures.hits >= FELT_SHARE_MIN * requests.errors
        && requests.errors >= FELT_SHARE_MIN * failures.hits;
    (is_felt && table.query.is_about(Symptom::Errors))
        .then(|| (Arc::clone(&table.identity(site.service).name), failures.rate()))
}
