//! Describes failures: the exception that grew, timeouts and retries.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use clew_model::SpanId;
use clew_model::semconv::{
    CountingRules, ErrorDescription, ErrorField, ErrorValue, LogRecordDigest, SpanError,
    SpanErrorDigest, is_connect_name, message_template,
};
use clew_rollup::{RollupBuilder, truncate_text};

use super::observation::SpanObservation;
use super::sample::{EvidenceSample, SampleGroups, percentile, share, worst_per_request};
use super::tree::SpanTree;
use crate::diagnosis::{Cause, CauseKind, EndpointName};
use crate::stats::{NANOS_PER_MS, to_f64};
use crate::thresholds::TIMEOUT_MS_MIN;

/// A server does not answer if it has no span for this share of the failed calls.
const UNANSWERED_SHARE_MIN: f64 = 0.4;

/// A message tells the reason if this share of the failed requests logs it.
const LOGGED_SHARE_MIN: f64 = 0.4;

/// No more than this share of the other requests may log it.
const NORMALLY_LOGGED_SHARE_MAX: f64 = 0.02;

const TIMEOUT_WORDS: [&str; 4] = ["timeout", "timed out", "timedout", "deadline"];

/// Most spans that time out are within this factor of each other. The second is for calls whose
/// failure does not mention a timeout.
const TIMEOUT_SPREAD: (f64, f64) = (1.25, 1.02);

/// Minimum number of failed requests from which a timeout is inferred.
const TIMEOUTS_MIN: usize = 4;

/// Calls are retried if this share of the failed ones is repeated, and at most the second share of
/// the others.
const REPEATED_SHARES: (f64, f64) = (0.4, 0.15);

/// Maximum number of log records of a visit that are read, and that are kept.
const RECORDS_MAX: (usize, usize) = (200, 12);

/// The log records of the visit of a span, the most telling first.
pub(super) fn logged_records(
    tree: &SpanTree<'_>,
    at: usize,
) -> Vec<(LogRecordDigest, ErrorDescription)> {
    let events =
        tree.visit(at).iter().flat_map(|at| tree.spans[*at].view.events().map_while(Result::ok));
    let mut records = Vec::from_iter(
        events
            .filter_map(|event| LogRecordDigest::describe(&event, CountingRules::LATEST))
            .take(RECORDS_MAX.0),
    );
    records.sort_by_key(|(digest, _)| std::cmp::Reverse(*digest));
    records.dedup_by(|a, b| a.1.fingerprint == b.1.fingerprint);
    records.truncate(RECORDS_MAX.1);
    records
}

/// How a span failed. Unknown texts are empty.
#[derive(Debug, Clone)]
pub(super) struct SpanFailure {
    pub(super) exception: Arc<str>,
    /// The attribute of the failed span itself that has the exception.
    pub(super) exception_field: Option<ErrorField>,
    /// The TraceQL condition for its status code.
    pub(super) code_condition: Option<String>,
    /// The span that recorded the exception.
    pub(super) span_id: SpanId,
    message: Arc<str>,
    /// The type and the message of the innermost exception that it wraps.
    root_cause: Option<(Arc<str>, Arc<str>)>,
    frame: Option<String>,
    status: Arc<str>,
    code: Arc<str>,
    nanos: u64,
    is_call: bool,
}

impl SpanFailure {
    /// Reads a failed span. If it has no exception, one of the `inner` spans may.
    pub(super) fn read(
        tree: &SpanTree<'_>,
        at: usize,
        inner: impl Iterator<Item = usize>,
    ) -> SpanFailure {
        let span = &tree.spans[at];
        let mut failed = std::iter::once(at).chain(inner.filter(|at| tree.spans[*at].failed()));
        let error = |at: usize| SpanError::read(&tree.spans[at].view);
        let thrower = failed.find(|at| error(*at).exception().is_some()).unwrap_or(at);
        let thrown = error(thrower);
        let exception = thrown.exception();
        let text = |value: Option<ErrorValue<'_>>| {
            value.map_or_else(Arc::default, |value| Arc::<str>::from(truncate_text(&value.text)))
        };
        let code = error(at).status_code().map(|code| match code.text.parse::<u16>() {
            Ok(400..600) => ErrorValue { text: format!("HTTP {}", code.text).into(), ..code },
            _ => code,
        });
        let code_condition = code.as_ref().and_then(|code| {
            Some(format!("{} = {}", code.field, RollupBuilder::scalar(code.stored)?))
        });
        let mut failure = SpanFailure {
            code_condition,
            code: text(code),
            exception_field: exception.as_ref().map(|of| of.field).filter(|_| thrower == at),
            root_cause: thrown.root_cause().map(|(class, message)| {
                (truncate_text(class).into(), truncate_text(message).into())
            }),
            frame: thrown.describe().locations.into_iter().next(),
            exception: text(exception),
            span_id: tree.spans[thrower].id(),
            message: text(thrown.message().filter(|of| of.field != ErrorField::StatusMessage)),
            status: match span.view.status_message {
                "" => text(error(at).status_code()),
                message => truncate_text(message).into(),
            },
            nanos: span.period.nanos(),
            is_call: span.is_call(),
        };
        if failure.exception.is_empty()
            && let Some((digest, record)) = logged_records(tree, at).into_iter().next()
            && let Some(exception) = record.error_type
            && SpanErrorDigest::describe(&span.view, CountingRules::LATEST)
                .0
                .yields_to(&digest, false)
        {
            (failure.exception, failure.message) =
                (exception.into(), truncate_text(&record.message).into());
            failure.frame = record.locations.into_iter().next();
        }
        failure
    }

    /// The type, or without one the status, which may have IDs in it.
    fn kind(&self) -> String {
        match &*self.exception {
            "" => format!("{} {}", self.code, message_template(&self.status)),
            exception => exception.to_owned(),
        }
    }

    /// The message without the numbers that vary from one failure to the next.
    fn message_pattern(&self) -> String {
        message_template(&self.message)
    }

    fn mentions_timeout(&self) -> bool {
        let text = format!("{} {} {}", self.exception, self.message, self.status).to_lowercase();
        TIMEOUT_WORDS.iter().any(|word| text.contains(word))
    }
}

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
    keep_most_grown(&mut periods, SpanFailure::message_pattern, 0.5);
    let [_, PeriodFailures { failures, .. }] = periods;
    let requests = worst_per_request(&failures);
    let described = Vec::from_iter(requests.iter().filter_map(|each| each.failure.as_ref()));
    let Some(typical) = described.first() else { return };
    let found = &mut cause.found;
    let endpoints = requests.iter().map(|of| (&of.stratum.root_service, &of.stratum.root_name));
    found.failed_endpoints =
        Vec::from_iter(BTreeSet::from_iter(endpoints).into_iter().map(|(service, operation)| {
            EndpointName { service: Arc::clone(service), operation: Arc::clone(operation) }
        }));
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
