//! Describes failures: the exception that grew, timeouts and retries.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use clew_model::semconv::{ErrorDescription, is_connect_name};
use clew_rollup::truncate_text;
use clew_traceql::conditions::all_of;

use super::failure::{RECORDS_MAX, SpanFailure};
use super::observation::SpanObservation;
use super::sample::{EvidenceSample, SampleGroups, percentile, share, worst_per_request};
use crate::diagnosis::{Cause, CauseKind};
use crate::stats::{NANOS_PER_MS, to_f64};
use crate::thresholds::TIMEOUT_MS_MIN;

/// A server does not answer if it has no span for this share of the failed calls.
const UNANSWERED_SHARE_MIN: f64 = 0.4;

/// A message tells the reason if this share of the failed requests logs it.
const LOGGED_SHARE_MIN: f64 = 0.4;

/// No more than this share of the other requests may log it.
const NORMALLY_LOGGED_SHARE_MAX: f64 = 0.02;

/// Most spans that time out are within this factor of each other. The second is for calls whose
/// failure does not mention a timeout.
const TIMEOUT_SPREAD: (f64, f64) = (1.25, 1.02);

/// Minimum number of failed requests from which a timeout is inferred.
const TIMEOUTS_MIN: usize = 4;

/// Calls are retried if this share of the failed ones is repeated, and at most the second share of
/// the others.
const REPEATED_SHARES: (f64, f64) = (0.4, 0.15);

/// Failed observations, each with its weight in the failure rate of its period.
struct PeriodFailures<'a> {
    failures: Vec<&'a SpanObservation>,
    weight: f64,
}

impl<'a> PeriodFailures<'a> {
    fn new(
        observations: impl Iterator<Item = &'a SpanObservation>,
        rate: f64,
    ) -> PeriodFailures<'a> {
        let failures = Vec::from_iter(observations.filter(|each| each.failure.is_some()));
        PeriodFailures { weight: rate / to_f64(failures.len().max(1) as u64), failures }
    }
}

/// Keeps only the failures with the key whose rate has grown most, if that has at least the given
/// share of the growth.
fn keep_most_grown(
    periods: &mut [PeriodFailures<'_>; 2],
    key: fn(&SpanFailure) -> String,
    share_min: f64,
) {
    let key = |observation: &SpanObservation| observation.failure.as_ref().map(key);
    let mut growth: BTreeMap<Option<String>, f64> = BTreeMap::new();
    for (period, sign) in periods.iter().zip([-1.0, 1.0]) {
        for failure in &period.failures {
            *growth.entry(key(failure)).or_default() += sign * period.weight;
        }
    }
    let total: f64 = growth.values().map(|growth| growth.max(0.0)).sum();
    if let Some((most, growth)) = growth.into_iter().max_by(|a, b| a.1.total_cmp(&b.1))
        && growth > share_min * total
    {
        periods.iter_mut().for_each(|of| of.failures.retain(|failure| key(failure) == most));
    }
}

/// Fills in how the spans of a cause fail. Failures of the kinds that have always occurred no
/// longer count as affected.
pub(super) fn describe_failures<'a>(
    cause: &mut Cause,
    sample: &'a EvidenceSample,
    groups: &mut SampleGroups<'a>,
) {
    let repeated = |group: &[&SpanObservation]| {
        share(group.iter().filter(|each| each.is_repeated).count(), group.len())
    };
    let rates = match cause.kind {
        CauseKind::Error => cause.each,
        CauseKind::MoreCalls if repeated(&groups.affected) >= REPEATED_SHARES.0 => (0.0, 1.0),
        _ => return,
    };
    let mut periods = [
        PeriodFailures::new(sample.baseline.iter().chain(&sample.baseline_suspects), rates.0),
        PeriodFailures::new(groups.affected.iter().copied(), rates.1),
    ];
    keep_most_grown(&mut periods, SpanFailure::kind, 0.0);
    keep_most_grown(&mut periods, |failure| failure.template.clone(), 0.5);
    let [_, PeriodFailures { failures, .. }] = periods;
    let requests = worst_per_request(&failures);
    let described = Vec::from_iter(requests.iter().filter_map(|each| each.failure.as_ref()));
    let Some(typical) = described.first() else { return };
    let found = &mut cause.found;
    let endpoints = BTreeSet::from_iter(requests.iter().map(|of| &of.stratum.endpoint));
    found.failed_endpoints = endpoints.into_iter().cloned().collect();
    found.exception = typical.exception.to_string();
    found.message = typical.message.to_string();
    // A wrapper often repeats the message of what it wraps.
    let root_cause = typical.root_cause.as_ref().filter(|(class, message)| {
        *class != typical.exception
            && (message.is_empty() || !typical.message.starts_with(&**message))
    });
    found.root_cause = root_cause.map(|(class, message)| (class.to_string(), message.to_string()));
    found.frame.clone_from(&typical.frame);
    found.status = typical.status.to_string();
    found.code = typical.code.to_string();
    found.reason.clone_from(&typical.reason);
    found.reason_condition = reason_condition(typical, &failures, &groups.affected);
    found.reason_is_on_inner_span = typical.is_on_inner_span;
    if found.exception.is_empty() && found.message.is_empty() {
        found.message = telling_message(&requests, &groups.comparable_normal()).unwrap_or_default();
    }
    let unanswered =
        requests.iter().filter(|of| of.edge.as_ref().is_some_and(|edge| !edge.has_server_span));
    // A status of HTTP is an answer, if only from a proxy.
    found.is_unanswered = cause.is_traced
        && !cause.is_rejection
        && !found.code.starts_with("HTTP")
        && share(unanswered.count(), requests.len()) >= UNANSWERED_SHARE_MIN;
    found.timeout_ms = timeout_nanos(&described).map(|nanos| nanos / 1e6);
    found.retried = cause.kind == CauseKind::MoreCalls
        || (repeated(&failures) >= REPEATED_SHARES.0
            && repeated(&groups.comparable_normal()) <= REPEATED_SHARES.1);
    groups.affected = failures;
}

/// TraceQL that tells the `kept` failures from the rest of `all`. The message only counts if the type
/// does not suffice.
fn reason_condition(
    typical: &SpanFailure,
    kept: &[&SpanObservation],
    all: &[&SpanObservation],
) -> String {
    let with_type = |group: &[&SpanObservation]| {
        let failures = group.iter().filter_map(|each| each.failure.as_ref());
        let has_type = |of: &&SpanFailure| {
            typical.type_condition.is_none() || of.type_condition == typical.type_condition
        };
        failures.filter(has_type).count()
    };
    let message = typical.message_condition.clone().filter(|_| with_type(kept) < with_type(all));
    match Vec::from_iter(typical.type_condition.clone().into_iter().chain(message)) {
        conditions if conditions.is_empty() => String::new(),
        conditions => all_of(conditions),
    }
}

/// Fills in how long calls wait that get no answer.
pub(super) fn describe_hangs(cause: &mut Cause, affected: &[&SpanObservation]) {
    if cause.kind == CauseKind::Call && cause.found.is_unanswered {
        let mut durations = Vec::from_iter(affected.iter().map(|call| call.value));
        cause.found.timeout_ms = percentile(&mut durations, 50).map(|nanos| nanos / NANOS_PER_MS);
    }
}

/// The most severe message that failing requests log, and others do not.
fn telling_message(failed: &[&SpanObservation], normal: &[&SpanObservation]) -> Option<String> {
    let frequency = |record: &ErrorDescription, group: &[&SpanObservation]| {
        let with =
            group.iter().filter(|each| each.logs.iter().any(|own| own.template == record.template));
        share(with.count(), group.len())
    };
    let mut records = failed.iter().flat_map(|each| &each.logs).take(RECORDS_MAX.0);
    let telling = records.find(|of| {
        frequency(of, failed) >= LOGGED_SHARE_MIN
            && frequency(of, normal) <= NORMALLY_LOGGED_SHARE_MAX
    })?;
    Some(truncate_text(&telling.message).to_owned())
}

/// A connection that cannot be had counts against the database, unless the pool says that it is full.
pub(super) fn blame_pool(cause: &mut Cause, typical: &SpanObservation) {
    let Some(failure) = typical.failure.as_ref().filter(|_| cause.kind == CauseKind::Error) else {
        return;
    };
    let mentions_pool = [&failure.exception, &failure.message, &failure.status]
        .iter()
        .any(|text| text.to_lowercase().contains("pool"));
    if is_connect_name(&cause.operation)
        && !cause.caller.is_empty()
        && mentions_pool
        && failure.mentions_timeout()
    {
        cause.callee = Arc::clone(&cause.service);
        cause.blame_caller(&typical.namespace);
    }
}

/// The duration at which spans give up, if most failures have the same.
fn timeout_nanos(failures: &[&SpanFailure]) -> Option<f64> {
    let mut durations = Vec::from_iter(failures.iter().map(|failure| to_f64(failure.nanos)));
    let [low, median, high] = [20, 50, 80].map(|percent| percentile(&mut durations, percent));
    let (first, median) = (failures.first()?, median?);
    let spread = match first.mentions_timeout() {
        true => TIMEOUT_SPREAD.0,
        // Refused connections all take as long, too.
        false if first.is_call && median >= TIMEOUT_MS_MIN * NANOS_PER_MS => TIMEOUT_SPREAD.1,
        false => return None,
    };
    (failures.len() >= TIMEOUTS_MIN && high? < low? * spread).then_some(median)
}
