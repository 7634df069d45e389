//! Measures what users notice of a cause, at the requests themselves. Its site cannot tell if the
//! harm is done by its symptoms, or if the requests that fail have lost their names.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::detect::CauseCandidate;
use crate::diagnosis::{CauseKind, UserEffect, UserImpact};
use crate::harm::delay_harm;
use crate::stats::{FaultPeriod, largest, ratio};
use crate::table::{
    BadOutcome, DiagnosisTable, EntryEndpoint, SeriesTotals, StepStats, added_failures, added_ms,
    durations,
};
use crate::thresholds::{DILUTION_MIN, NARROW_FIGURE_SHARE, TRACES_MIN};

/// `None` if the cause's own figure says it, or if users notice nothing.
pub(crate) fn user_impact(
    table: &DiagnosisTable<'_>,
    cause: &CauseCandidate,
) -> Option<UserImpact> {
    let failing = failing_requests(table, cause);
    let slow = slow_requests(table, cause);
    // Retries may fail some requests and delay many more, or only delay those that fail anyway.
    let harm = |impact: &UserImpact| match impact.effect {
        UserEffect::Slow { usual_ms, ms, .. } => impact.share * delay_harm(1.0, ms - usual_ms),
        _ => impact.share,
    };
    let own = match cause.kind {
        CauseKind::Error => failures_per_request(table, cause),
        _ => 0.0,
    };
    largest(failing.into_iter().chain(slow.filter(|slow| harm(slow) > 2.0 * own)), harm)
}

/// The endpoints whose requests pass the sites of some changes.
fn endpoints_of<'a>(
    table: &'a DiagnosisTable<'a>,
    changes: &[&CauseCandidate],
) -> Vec<&'a EntryEndpoint<'a>> {
    let cells = changes.iter().flat_map(|change| table.cells(change.site));
    let classes = BTreeSet::from_iter(cells.filter_map(|cell| cell.class));
    classes.into_iter().map(|class| &table.classes[class as usize]).collect()
}

/// The share of failed requests that a cause adds to the endpoint with most of them.
fn failures_per_request(table: &DiagnosisTable<'_>, cause: &CauseCandidate) -> f64 {
    let totals =
        endpoints_of(table, &[cause]).into_iter().map(|of| cause.period.totals(&of.requests));
    largest(totals, |totals| added_failures(*totals))
        .map_or(0.0, |totals| ratio(added_failures(totals), totals[1].count))
}

/// A fault begins within its first step, so the later ones say better how bad it is.
fn settled(period: &FaultPeriod, has_enough: impl Fn(&FaultPeriod) -> bool) -> FaultPeriod {
    let rest = period.without_first_step();
    if has_enough(&rest) { rest } else { period.clone() }
}

fn failing_requests(table: &DiagnosisTable<'_>, cause: &CauseCandidate) -> Option<UserImpact> {
    let all = [cause].into_iter().chain(&cause.symptoms);
    let failures = Vec::from_iter(all.filter(|of| of.kind == CauseKind::Error));
    let period = &largest(&failures, |of| of.requests * of.impact)?.period;
    let added = |of: &EntryEndpoint<'_>| added_failures(period.totals(&of.requests));
    let endpoints = endpoints_of(table, &failures);
    let worst = largest(endpoints.iter().copied(), |of| added(of))?;
    let is_renamed =
        period.totals(&worst.requests)[0].errors >= period.totals(&worst.requests)[0].count;
    if !is_renamed
        && cause.stopped.is_none()
        && cause.symptoms.iter().all(|of| of.kind != CauseKind::Error)
    {
        return None;
    }
    // Other faults may fail the other requests of the service.
    let of_service = table.classes.iter().filter(|of| of.service == worst.service);
    let own: f64 = failures.iter().map(|of| of.requests).sum();
    let whole: f64 = of_service.clone().map(added).sum();
    let is_whole = is_renamed
        || added(worst) < NARROW_FIGURE_SHARE * whole && own >= NARROW_FIGURE_SHARE * whole;
    let cells: Vec<StepStats<'_>> = match is_whole {
        true => of_service.flat_map(|of| &of.requests).copied().collect(),
        false => worst.requests.clone(),
    };
    let gained = |outcome, totals: [SeriesTotals; 2]| {
        added_failures(totals.map(|of| of.only(outcome))) / totals[1].mean_weight()
    };
    let outcomes = [BadOutcome::Rejected, BadOutcome::Failed];
    let outcome = largest(outcomes, |outcome| gained(*outcome, period.totals(&cells)))?;
    let has_enough = |period: &FaultPeriod| gained(outcome, period.totals(&cells)) >= TRACES_MIN;
    let period = Some(settled(period, has_enough)).filter(has_enough)?;
    Some(UserImpact {
        service: table.identity(worst.service).clone(),
        operation: if is_whole { Arc::default() } else { Arc::clone(&worst.operation) },
        minutes: table.timeline.minutes_of(&period.steps),
        share: period.totals(&cells)[1].only(outcome).failures().rate(),
        effect: if outcome == BadOutcome::Failed {
            UserEffect::Failed
        } else {
            UserEffect::Rejected
        },
    })
}

/// The requests that wait while failed calls are repeated.
fn slow_requests(table: &DiagnosisTable<'_>, cause: &CauseCandidate) -> Option<UserImpact> {
    let delays = Vec::from_iter(cause.symptoms.iter().filter(|of| of.delays_requests()));
    let delay = largest(&delays, |of| of.added_ms).filter(|_| cause.kind == CauseKind::Error)?;
    let endpoints = endpoints_of(table, &delays);
    let worst = largest(endpoints, |of| added_ms(delay.period.totals(&of.requests)))?;
    let measure = |period: &FaultPeriod| {
        let [before, now] = period.cells(&worst.requests).map(durations);
        let totals = period.totals(&worst.requests)[1];
        let part = now.delayed_part(&before, TRACES_MIN * totals.mean_weight())?;
        let effect = UserEffect::Slow {
            limit_ms: part.limit_ms,
            usual_ms: before.quantile_ms(0.5)?,
            ms: part.ms,
        };
        (part.share * totals.samples >= TRACES_MIN && part.growth() >= DILUTION_MIN)
            .then_some((part.share, effect))
    };
    let period = settled(&delay.period, |period| measure(period).is_some());
    let (share, effect) = measure(&period)?;
    Some(UserImpact {
        service: table.identity(worst.service).clone(),
        operation: Arc::clone(&worst.operation),
        minutes: table.timeline.minutes_of(&period.steps),
        share,
        effect,
    })
}
