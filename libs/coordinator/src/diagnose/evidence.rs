//! Looks for evidence of the first cause in spans: attribute values that only slow or failed ones
//! have, exceptions, and example traces.

use std::collections::BTreeMap;

use clew_diagnose::{Cause, CauseKind, Diagnosis, DistinguishingAttribute};
use clew_model::{TenantId, TraceId, UnixNanos};
use clew_rollup::{FamilySet, MINUTE_NANOS, Minute, Rollup, RollupSelection};
use clew_runtime::ServiceError;
use clew_traceql::series::StepSeries;

use super::filters::{CauseFilters, counts_per_minute};
use super::request::DiagnoseRequest;
use crate::coordinator::QueryCoordinator;
use crate::partial::missing::MissingSources;
use crate::progress::{SearchProgress, SeriesProgress};
use crate::request::metrics::MetricsParams;
use crate::request::{RequestRange, SearchRequest};

/// Number of traces of each kind in the response.
const TRACES: u32 = 3;

/// Approximate number of an operation's spans in the first sample.
const SPANS_INITIAL: u64 = 200;

/// If this many sampled spans match a filter, the shares of their values are precise enough.
const SPANS_ENOUGH: f64 = 60.0;

/// Otherwise, the sample grows up to this many spans.
const SPANS_MAX: u64 = 20_000;

/// The maximum sample size if whole traces have to be evaluated.
const TRACES_MAX: u64 = 1_000;

/// With fewer spans, a common value may be a coincidence.
const SPANS_MIN: f64 = 8.0;

/// With fewer requests, a common value may be a coincidence, however many spans they have.
const REQUESTS_MIN: f64 = 5.0;

/// The more common a value is, the more requests must have it. This is the accepted probability
/// that all of them have it by chance.
const FALSE_POSITIVE_RATE: f64 = 1e-4;

/// Maximum number of values that are checked this way.
const CHECKS_MAX: usize = 10;

/// A value is distinguishing if its share among slow spans exceeds its share among the others by
/// the first number, and by the second as a fraction of the largest possible difference. If one of
/// two pods is slow, half of the other spans are from it as well.
const LIFT_MIN: (f64, f64) = (0.25, 0.6);

/// Maximum number of values in the response.
const VALUES_MAX: usize = 5;

/// Attributes that help most to locate a fault, in this order. All others come after them.
const PREFERRED_ATTRIBUTES: [&str; 12] = [
    "resource.service.version",
    "resource.k8s.pod.name",
    "resource.service.instance.id",
    "resource.host.name",
    "resource.k8s.node.name",
    "resource.cloud.availability_zone",
    "resource.cloud.region",
    "resource.deployment.environment.name",
    "resource.k8s.cluster.name",
    "span.tenant",
    "span.tenant.id",
    "span.customer.id",
];

/// Attributes that describe the failure itself, or the operation, which is already known.
const IGNORED_ATTRIBUTES: [&str; 6] =
    ["name", "status", "statusMessage", "kind", "resource.service.name", "span.error"];

/// Attributes that describe a failure, apart from events.
const STATUSES: [&str; 4] = [
    "statusMessage",
    "span.http.response.status_code",
    "span.rpc.grpc.status_code",
    "span.http.status_code",
];

const EXCEPTIONS: [&str; 2] = ["span.exception.type", "span.error.type"];

/// Share of the spans with each value, by attribute and value.
#[derive(Debug, Default)]
struct ValueShares {
    spans: f64,
    values: BTreeMap<(String, String), f64>,
    /// The same values in TraceQL syntax.
    literals: BTreeMap<(String, String), String>,
}

impl ValueShares {
    /// Computes the shares from the series of a comparison that selects all spans.
    fn from_series(series: &[StepSeries]) -> ValueShares {
        let mut shares = ValueShares::default();
        for series in series {
            let [(_, kind), (attribute, value)] = &*series.labels else { continue };
            let count = series.values.first().copied().unwrap_or(0.0);
            match &*kind.text() {
                "selection" => {
                    let key = (attribute.to_string(), value.text().to_string());
                    shares.literals.insert(key.clone(), value.0.to_string());
                    shares.values.insert(key, count);
                }
                // Every span has a name, so this is the number of spans.
                "selection_total" if **attribute == *"name" => shares.spans = count,
                _ => {}
            }
        }
        shares.values.values_mut().for_each(|count| *count /= shares.spans.max(1.0));
        shares
    }

    /// The most common value of the first of these attributes that any span has.
    fn most_common(&self, attributes: &[&str]) -> Option<&str> {
        attributes.iter().find_map(|wanted| {
            let values = self.values.iter().filter(|((attribute, _), _)| attribute == wanted);
            let most = values.max_by(|a, b| a.1.total_cmp(b.1));
            most.map(|((_, value), _)| value.as_str())
        })
    }
}

/// Values that are much more common on slow spans than on the others.
fn distinguishing_values(slow: &ValueShares, others: &ValueShares) -> Vec<DistinguishingAttribute> {
    if slow.spans < SPANS_MIN || others.spans < SPANS_MIN {
        return Vec::new();
    }
    let mut found: Vec<DistinguishingAttribute> = slow
        .values
        .iter()
        .filter(|((attribute, _), _)| !IGNORED_ATTRIBUTES.contains(&attribute.as_str()))
        .map(|(key, share)| DistinguishingAttribute {
            attribute: key.0.clone(),
            value: key.1.clone(),
            on: clew_diagnose::AttributeOwner::Span,
            service: "".into(),
            frequency: None,
            lift: share - others.values.get(key).copied().unwrap_or(0.0),
        })
        .filter(|only| {
            let others = others.values.get(&(only.attribute.clone(), only.value.clone()));
            let possible = 1.0 - others.copied().unwrap_or(0.0);
            only.lift >= LIFT_MIN.0 && only.lift >= LIFT_MIN.1 * possible
        })
        .collect();
    let rank = |only: &DistinguishingAttribute| {
        PREFERRED_ATTRIBUTES.iter().position(|telling| *telling == only.attribute)
    };
    found.sort_by(|a, b| {
        let telling = rank(a)
            .unwrap_or(PREFERRED_ATTRIBUTES.len())
            .cmp(&rank(b).unwrap_or(PREFERRED_ATTRIBUTES.len()));
        telling.then(b.lift.total_cmp(&a.lift)).then_with(|| a.attribute.cmp(&b.attribute))
    });
    found
}

/// Number of requests that must have a value in common if others have it with the probability
/// `usual`.
#[allow(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "a few dozen at most, as the probability is kept in range"
)]
fn requests_needed(usual: f64) -> u32 {
    (FALSE_POSITIVE_RATE.ln() / usual.clamp(0.001, 0.8).ln()).max(REQUESTS_MIN).ceil() as u32
}

/// Reads spans to find evidence for the first cause.
pub(super) struct EvidenceCollector<'a> {
    pub(super) coordinator: &'a QueryCoordinator,
    pub(super) tenants: &'a [TenantId],
    pub(super) rollup: &'a Rollup,
    pub(super) request: &'a DiagnoseRequest,
}

impl EvidenceCollector<'_> {
    /// Adds the evidence to the response.
    pub(super) async fn add_to(
        &self,
        diagnosis: &mut Diagnosis,
        missing: &mut MissingSources,
    ) -> Result<(), ServiceError> {
        let minutes = diagnosis.changed.minutes.clone();
        let Some(cause) = diagnosis.causes.first_mut() else { return Ok(()) };
        let counts = counts_per_minute(self.rollup, cause);
        let filters = self.filters(cause, &counts, minutes.start, missing).await?;
        let during = time_range(minutes.start, minutes.end);
        let before = self.baseline_range(minutes.start);
        cause.found.slow_traces =
            self.find_trace_ids(&filters.with, during, TRACES, missing).await?;
        let mut normal = self.find_trace_ids(&filters.without, before, TRACES, missing).await?;
        if normal.is_empty() {
            normal = self.find_trace_ids(&filters.without, during, TRACES, missing).await?;
        }
        cause.found.normal_traces = normal;
        // If a request is merely made more often, its spans look like all others.
        if matches!(cause.kind, CauseKind::MoreCalls | CauseKind::Mix) {
            return Ok(());
        }
        let wanted = if filters.need_traces() { TRACES_MAX } else { SPANS_MAX };
        let busiest = counts.iter().map(|(_, count)| *count).max().unwrap_or(0);
        let slow = self.value_shares(&filters.with, (during, busiest), wanted, missing).await?;
        let others =
            self.value_shares(&filters.without, (before, busiest), wanted, missing).await?;
        for only in distinguishing_values(&slow, &others).into_iter().take(CHECKS_MAX) {
            if self.has_enough_requests(&filters.with, &only, &slow, during, missing).await? {
                let service = cause.service.clone();
                cause.found.only.push(DistinguishingAttribute { service, ..only });
            }
            if cause.found.only.len() == VALUES_MAX {
                break;
            }
        }
        if cause.kind == CauseKind::Error {
            let exception = match self.most_common_exception(&filters.with, during, missing).await?
            {
                Some(exception) => Some(exception),
                None => slow.most_common(&EXCEPTIONS).map(str::to_owned),
            };
            cause.found.exception = exception.unwrap_or_default();
            cause.found.status = slow.most_common(&STATUSES).unwrap_or_default().to_owned();
        }
        Ok(())
    }

    /// Builds the filters for a cause. Their duration threshold comes from the last normal minutes.
    async fn filters(
        &self,
        cause: &Cause,
        counts: &[(Minute, u64)],
        since: Minute,
        missing: &mut MissingSources,
    ) -> Result<CauseFilters, ServiceError> {
        let normal = counts.iter().rev().filter(|(minute, _)| self.is_baseline(*minute, since));
        let last = normal.clone().next().map(|(minute, _)| *minute);
        // The rollup of a sample has all families.
        let (Some(family), Some(last), None) =
            (CauseFilters::family(cause), last, &self.request.query)
        else {
            return Ok(CauseFilters::for_cause(cause, self.rollup, since));
        };
        let (mut minutes, mut spans) = (last..last + 1, 0);
        for (minute, count) in normal {
            (minutes.start, spans) = (*minute, spans + count);
            if spans >= SPANS_INITIAL {
                break;
            }
        }
        let wanted = RollupSelection {
            minutes,
            families: FamilySet::from_slice(&[family]),
            ..RollupSelection::ALL
        };
        let response = self.coordinator.rollups(self.tenants, &wanted).await?;
        missing.merge(response.missing);
        Ok(CauseFilters::for_cause(cause, &response.value.rollup, last + 1))
    }

    fn is_baseline(&self, minute: Minute, since: Minute) -> bool {
        self.request.baseline.as_ref().map_or(minute < since, |baseline| baseline.contains(&minute))
    }

    /// The last few minutes of the baseline that have data.
    fn baseline_range(&self, since: Minute) -> RequestRange {
        let is_baseline = |minute: &Minute| self.is_baseline(*minute, since);
        let minutes: Vec<Minute> =
            self.rollup.minutes().map(|(minute, _)| minute).filter(is_baseline).collect();
        let end = minutes.last().map_or(since, |last| last + 1);
        let start = minutes.iter().rev().take(10).next_back().copied();
        time_range(start.unwrap_or(since.saturating_sub(1)), end)
    }

    async fn find_trace_ids(
        &self,
        query: &str,
        range: RequestRange,
        limit: u32,
        missing: &mut MissingSources,
    ) -> Result<Vec<TraceId>, ServiceError> {
        let request = SearchRequest {
            query: query.to_owned(),
            range: Some(range),
            limit,
            spans_per_spanset: 1,
            exemplars_only: true,
            ..SearchRequest::default()
        };
        let response =
            self.coordinator.search(self.tenants, &request, &SearchProgress::default()).await?;
        missing.merge(response.missing);
        let traces = response.value.response.traces.into_iter();
        Ok(traces.filter_map(|trace| TraceId::parse_padded(&trace.trace_id).ok()).collect())
    }

    /// Whether enough requests have matching spans with this value. A single request can have
    /// hundreds of them.
    async fn has_enough_requests(
        &self,
        filter: &str,
        only: &DistinguishingAttribute,
        shares: &ValueShares,
        range: RequestRange,
        missing: &mut MissingSources,
    ) -> Result<bool, ServiceError> {
        let key = (only.attribute.clone(), only.value.clone());
        let value = shares.literals.get(&key).zip(shares.values.get(&key));
        let Some((spans, (literal, share))) = filter.strip_suffix(" }").zip(value) else {
            return Ok(false);
        };
        let query = format!("{spans} && {} = {literal} }}", only.attribute);
        // Some names and values cannot be written in TraceQL, so they cannot be checked.
        if clew_traceql::parse(&query).is_err() {
            return Ok(false);
        }
        let needed = requests_needed(share - only.lift);
        let traces = self.find_trace_ids(&query, range, needed, missing).await?;
        Ok(traces.len() >= needed as usize)
    }

    async fn series(
        &self,
        query: String,
        range: RequestRange,
        missing: &mut MissingSources,
    ) -> Result<Vec<StepSeries>, ServiceError> {
        let request = MetricsParams {
            query,
            start: Some(range.start.0),
            end: Some(range.end.0),
            instant: true,
            ..MetricsParams::default()
        };
        let now = self.coordinator.clock.now_unix();
        let request = request.check(&self.coordinator.config.query, now)?;
        let response =
            self.coordinator.metrics(self.tenants, &request, &SeriesProgress::default()).await?;
        missing.merge(response.missing);
        Ok(response.value.series)
    }

    /// Reads ever longer parts of the range, until the sample has enough spans.
    async fn value_shares(
        &self,
        filter: &str,
        (range, per_minute): (RequestRange, u64),
        spans_max: u64,
        missing: &mut MissingSources,
    ) -> Result<ValueShares, ServiceError> {
        let (query, mut spans) = (format!("{filter} | compare({{ }}, 20)"), SPANS_INITIAL);
        loop {
            let part = shorten_range(range, spans.min(spans_max), per_minute);
            let shares =
                ValueShares::from_series(&self.series(query.clone(), part, missing).await?);
            if shares.spans >= SPANS_ENOUGH || part.start == range.start || spans >= spans_max {
                return Ok(shares);
            }
            spans *= 6;
        }
    }

    /// The exception type that most of the spans recorded.
    async fn most_common_exception(
        &self,
        filter: &str,
        range: RequestRange,
        missing: &mut MissingSources,
    ) -> Result<Option<String>, ServiceError> {
        let query = format!("{filter} | count_over_time() by (event.exception.type)");
        let series = self.series(query, range, missing).await?;
        let count = |series: &StepSeries| series.values.first().copied().unwrap_or(0.0);
        let most = series
            .iter()
            .filter(|series| series.labels.iter().any(|(_, value)| !value.0.is_nil()))
            .max_by(|a, b| count(a).total_cmp(&count(b)));
        Ok(most.and_then(|most| most.labels.first()).map(|(_, value)| value.text().to_string()))
    }
}

/// The time range from the start of minute `from` to the start of minute `to`.
pub(super) fn time_range(from: Minute, to: Minute) -> RequestRange {
    let nanos = |minute: Minute| u64::from(minute) * MINUTE_NANOS;
    RequestRange { start: UnixNanos(nanos(from) + 1), end: UnixNanos(nanos(to)) }
}

/// Shortens a range to its last part, with approximately the wanted number of spans.
fn shorten_range(range: RequestRange, wanted: u64, per_minute: u64) -> RequestRange {
    let length = MINUTE_NANOS.saturating_mul(wanted) / per_minute.max(1);
    let start = range.end.0.saturating_sub(length.max(1_000_000_000));
    RequestRange { start: UnixNanos(start.max(range.start.0)), ..range }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value_shares(spans: f64, values: &[(&str, &str, f64)]) -> ValueShares {
        let values = values.iter();
        let key = |attribute: &str, value: &str| (attribute.to_owned(), value.to_owned());
        ValueShares {
            spans,
            values: values.map(|(name, value, share)| (key(name, value), *share)).collect(),
            ..ValueShares::default()
        }
    }

    #[test]
    fn distinguishing_values_are_found_and_ranked() {
        let slow = value_shares(
            100.0,
            &[
                ("name", "buy", 1.0),
                ("resource.host.name", "h7", 1.0),
                ("resource.k8s.pod.name", "cart-7", 1.0),
                ("span.size", "9", 0.9),
                ("span.user", "u1", 0.1),
            ],
        );
        let others = value_shares(
            100.0,
            &[("resource.host.name", "h7", 0.3), ("resource.k8s.pod.name", "cart-7", 0.3)],
        );
        let found = distinguishing_values(&slow, &others);
        let names: Vec<&str> = found.iter().map(|only| &*only.attribute).collect();
        assert_eq!(names, ["resource.k8s.pod.name", "resource.host.name", "span.size"]);
        assert!((found[0].lift - 0.7).abs() < 1e-9);
        assert!(distinguishing_values(&slow, &slow).is_empty());
        assert_eq!((requests_needed(0.0), requests_needed(0.5)), (5, 14));
        assert!(distinguishing_values(&ValueShares { spans: 3.0, ..slow }, &others).is_empty());
    }
}
