//! The metrics of Jaeger's Monitor tab, from rollups. Quantiles come from their histograms, which
//! are much finer than the buckets that PromQL shows.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use axum::response::Response;
use clew_coordinator::{MissingSources, PartialResult, TenantLimit};
use clew_model::time::format_rfc3339;
use clew_model::{TimeRange, UnixNanos};
use clew_rollup::{
    DurationHistogram, FamilySet, MINUTE_NANOS, Minute, Rollup, RollupSelection, RollupSeries,
    SeriesFamily, SeriesStats, ServiceSet, to_minute,
};
use clew_runtime::ServiceError;
use clew_runtime::memory_budget::{MemoryReservation, new_reservation};
use clew_traceql::SpanKind;
use serde::{Serialize, Serializer};
use serde_json::json;

use super::params::{JaegerParams, required};
use super::v1::encode;
use super::{shown_service, stored_service};
use crate::http::error::{ApiError, QueryOutcome};
use crate::http::query_string::saturating_nanos;
use crate::trace_reader::TraceReader;

/// Jaeger's defaults.
const DEFAULT_LOOKBACK: Duration = Duration::from_secs(3_600);
const DEFAULT_STEP: Duration = Duration::from_secs(5);
const DEFAULT_WINDOW: Duration = Duration::from_secs(600);

/// Maximum number of steps, as in Prometheus.
const STEPS_MAX: u64 = 11_000;

/// Maximum number of minutes in the windows of all points, which is a few seconds of work.
const SUMMED_MINUTES_MAX: u64 = 50_000_000;

/// A request that ends at most this long ago is for the current time.
const PRESENT_NANOS: u64 = 1_000_000_000;

/// The size of a point in the response.
const POINT_BYTES: u64 = 100;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MonitorMetric {
    /// A quantile of the durations, in milliseconds.
    Latencies,
    /// Spans per second.
    Calls,
    /// The fraction of spans that failed.
    Errors,
}

/// A validated request. Times are in nanoseconds.
#[derive(Debug)]
struct MonitorQuery {
    metric: MonitorMetric,
    quantile: f64,
    services: Vec<Arc<str>>,
    kinds: Vec<SpanKind>,
    by_operation: bool,
    /// The end of each point's window.
    times: Vec<u64>,
    window: u64,
    now: u64,
}

/// The stats by minute, and by the bits of their sampling weight.
type MinuteStats = BTreeMap<(Minute, u64), SeriesStats>;

/// By service and, if the query asks for that, by operation.
type MonitorSeries = BTreeMap<(Arc<str>, Option<Arc<str>>), MinuteStats>;

/// `GET /api/metrics/{latencies,calls,errors}`
pub(super) async fn metric(
    reader: &TraceReader<'_>,
    parameters: &JaegerParams,
    metric: MonitorMetric,
) -> QueryOutcome<Response> {
    let query =
        Arc::new(MonitorQuery::parse(parameters, metric, reader.api.deps.clock.now_unix())?);
    let PartialResult { value: (series, reservation), missing } =
        read_series(reader, &query).await?;
    let points = check_size(reader, &query, series.len())?;
    let is_pretty = parameters.is_pretty();
    let expected = points * POINT_BYTES * if is_pretty { 2 } else { 1 };
    let response = reader.api.encode_json(expected, move |out| {
        let _until_the_end = &reservation;
        encode(&query.to_family(&series), is_pretty, out)
    });
    Ok(PartialResult { value: response.await?, missing })
}

async fn read_series(
    reader: &TraceReader<'_>,
    query: &Arc<MonitorQuery>,
) -> QueryOutcome<(MonitorSeries, MemoryReservation)> {
    let families = FamilySet::from_slice(&[SeriesFamily::Operations]);
    let mut pending = vec![RollupSelection {
        minutes: reader.checked_minutes(query.range())?,
        families,
        histograms: if query.metric == MonitorMetric::Latencies {
            families
        } else {
            FamilySet::NONE
        },
        services: ServiceSet::Named(query.services.clone()),
        names: query.by_operation,
        weights: true,
        ..RollupSelection::ALL
    }];
    let (mut series, mut reservation) = (MonitorSeries::new(), new_reservation());
    let (coordinator, mut missing) = (&reader.api.coordinator, MissingSources::default());
    while let Some((_, part)) = coordinator.next_rollups(&reader.tenants, &mut pending).await? {
        missing.merge(part.missing);
        let (query, rollups) = (Arc::clone(query), part.value);
        reservation.grow(rollups.rollup.bytes() as u64).await.map_err(ServiceError::from)?;
        let add = move || {
            // The closure owns the reservation of the rollup, too.
            let rollups = rollups;
            query.add_rollup(&rollups.rollup, &mut series);
            series
        };
        series = coordinator.compute(add).await?;
    }
    Ok(PartialResult { value: (series, reservation), missing })
}

/// The number of points, unless the response or the work for it would exceed a limit.
fn check_size(
    reader: &TraceReader<'_>,
    query: &MonitorQuery,
    series: usize,
) -> Result<u64, ApiError> {
    let (series, series_max) = (series as u64, reader.limits.promql_series_max());
    if series > u64::from(series_max) {
        let limit = TenantLimit::Series;
        let message = format!("the query has {series} series, the limit is {series_max} ({limit})");
        return Err(ApiError::bad_request(message).with_limit(limit));
    }
    let points = series * query.times.len() as u64;
    let summed = points.saturating_mul(query.window / MINUTE_NANOS + 1);
    if points > reader.limits.samples_max as u64 || summed > SUMMED_MINUTES_MAX {
        return Err(ApiError::bad_request(format!(
            "the query is too large, with {points} points: use a longer step, or a shorter lookback or ratePer"
        )));
    }
    Ok(points)
}

impl MonitorQuery {
    fn parse(
        parameters: &JaegerParams,
        metric: MonitorMetric,
        now: UnixNanos,
    ) -> Result<MonitorQuery, ApiError> {
        parameters.require("service")?;
        let mut services: Vec<Arc<str>> =
            parameters.all("service").map(|name| stored_service(name).into()).collect();
        services.sort_unstable();
        services.dedup();
        let quantile = match metric {
            MonitorMetric::Latencies => {
                let parse =
                    |text: &str| text.parse().ok().filter(|value| (0.0..=1.0).contains(value));
                let quantile = parameters.parse("quantile", "use a number from 0 to 1", parse)?;
                quantile.ok_or_else(|| required("quantile"))?
            }
            MonitorMetric::Calls | MonitorMetric::Errors => 0.0,
        };
        let nanos = |name, default| {
            let duration = parameters.duration_in_millis(name)?.unwrap_or(default);
            Ok::<_, ApiError>(saturating_nanos(duration))
        };
        let (lookback, step) = (nanos("lookback", DEFAULT_LOOKBACK)?, nanos("step", DEFAULT_STEP)?);
        let end = parameters.time_in_millis("endTs")?.unwrap_or(now).0;
        let steps = lookback.min(end) / step;
        if steps >= STEPS_MAX {
            let least = lookback.min(end) / (STEPS_MAX - 1) / 1_000_000 + 1;
            return Err(ApiError::bad_request(format!(
                "there are more than {STEPS_MAX} steps in the lookback: use a step of at least {least}"
            )));
        }
        let kinds = Some(parameters.span_kinds()?).filter(|kinds| !kinds.is_empty());
        Ok(MonitorQuery {
            metric,
            quantile,
            services,
            kinds: kinds.unwrap_or_else(|| vec![SpanKind::Server]),
            by_operation: parameters.flag("groupByOperation")?,
            times: (0..=steps).rev().map(|back| end - back * step).collect(),
            window: nanos("ratePer", DEFAULT_WINDOW)?,
            // The last point has to count all of the current minute, although some time has passed
            // since the request was sent.
            now: if now.0.saturating_sub(end) <= PRESENT_NANOS { now.0.min(end) } else { now.0 },
        })
    }

    /// The time that all windows cover.
    fn range(&self) -> TimeRange {
        let [first, last] =
            [self.times.first(), self.times.last()].map(|time| time.copied().unwrap_or(0));
        TimeRange { start: UnixNanos(first.saturating_sub(self.window)), end: UnixNanos(last) }
    }

    fn add_rollup(&self, rollup: &Rollup, all: &mut MonitorSeries) {
        for (minute, cells) in rollup.minutes() {
            for (series, stats) in cells {
                let RollupSeries::Operation { service, name, kind, .. } = series else { continue };
                let kind = SpanKind::ALL.get(usize::from(*kind)).unwrap_or(&SpanKind::Unspecified);
                if stats.count > 0 && self.kinds.contains(kind) {
                    let key =
                        (Arc::clone(&service.name), self.by_operation.then(|| Arc::clone(name)));
                    let cell = (minute, series.multiplier().to_bits());
                    all.entry(key).or_default().entry(cell).or_default().merge(stats);
                }
            }
        }
    }

    /// The value for the window that ends at `time`. Without spans there is only a rate.
    #[allow(clippy::cast_precision_loss, reason = "the values are floats")]
    fn evaluate(&self, stats: &MinuteStats, time: u64) -> Option<f64> {
        let window = time.saturating_sub(self.window)..time;
        let (first, last) = (to_minute(window.start.saturating_add(1)), to_minute(window.end));
        let cells = stats.range((first.min(last), 0)..=(last, u64::MAX));
        let minutes =
            cells.map(|((minute, weight), stats)| (*minute, f64::from_bits(*weight), stats));
        let sum = |count: fn(&SeriesStats) -> u64| -> f64 {
            let shares = minutes.clone().map(|(minute, weight, stats)| {
                count(stats) as f64 * weight * self.overlap(minute, &window)
            });
            // The sum of no floats would be -0.
            shares.fold(0.0, |sum, share| sum + share)
        };
        match self.metric {
            MonitorMetric::Calls => Some(sum(|stats| stats.count) / (self.window as f64 / 1e9)),
            MonitorMetric::Errors => {
                let calls = sum(|stats| stats.count);
                (calls > 0.0).then(|| sum(|stats| stats.errors) / calls)
            }
            MonitorMetric::Latencies => {
                let mut by_weight = BTreeMap::<u64, Vec<&DurationHistogram>>::new();
                for (_, weight, stats) in minutes.clone() {
                    by_weight.entry(weight.to_bits()).or_default().push(&stats.durations);
                }
                let sums = Vec::from_iter(by_weight.into_iter().map(|(weight, parts)| {
                    (DurationHistogram::sum(parts.into_iter()), f64::from_bits(weight))
                }));
                let parts = sums.iter().map(|(sum, weight)| (sum, *weight));
                DurationHistogram::weighted_quantile(parts, self.quantile)
                    .map(|nanos| nanos as f64 / 1e6)
            }
        }
    }

    /// The fraction of a minute's spans that are in a window. As in PromQL, they are taken to be
    /// spread evenly over the minute, or over as much of it as has passed.
    #[allow(clippy::cast_precision_loss, reason = "both are a minute at most")]
    fn overlap(&self, minute: Minute, window: &Range<u64>) -> f64 {
        let start = u64::from(minute).saturating_mul(MINUTE_NANOS);
        let end = start.saturating_add(MINUTE_NANOS);
        let end = if self.now > start { end.min(self.now) } else { end };
        let common = end.min(window.end).saturating_sub(start.max(window.start));
        common as f64 / (end - start).max(1) as f64
    }

    fn to_family<'a>(&'a self, all: &'a MonitorSeries) -> MetricFamily<'a> {
        let (name, help) = match self.metric {
            MonitorMetric::Latencies => {
                ("latencies", format!("{:.2}th quantile latency", self.quantile))
            }
            MonitorMetric::Calls => ("call_rate", "calls/sec".to_owned()),
            MonitorMetric::Errors => (
                "error_rate",
                "error rate, computed as a fraction of errors/sec over calls/sec".to_owned(),
            ),
        };
        let (prefix, groups) = match self.by_operation {
            true => ("service_operation", "service & operation"),
            false => ("service", "service"),
        };
        let metrics = all.iter().map(|((service, operation), stats)| {
            let service = json!({"name": "service_name", "value": shown_service(service)});
            let operation =
                operation.as_deref().map(|name| json!({"name": "operation", "value": name}));
            let labels = std::iter::once(service).chain(operation).collect();
            MetricSeries { labels, metric_points: LazyMetricPoints { query: self, stats } }
        });
        MetricFamily {
            name: format!("{prefix}_{name}"),
            r#type: "GAUGE",
            help: format!("{help}, grouped by {groups}"),
            metrics: metrics.collect(),
        }
    }
}

#[derive(Serialize)]
struct MetricFamily<'a> {
    name: String,
    r#type: &'static str,
    help: String,
    metrics: Vec<MetricSeries<'a>>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct MetricSeries<'a> {
    labels: Vec<serde_json::Value>,
    metric_points: LazyMetricPoints<'a>,
}

/// Points that are computed while they are written.
struct LazyMetricPoints<'a> {
    query: &'a MonitorQuery,
    stats: &'a MinuteStats,
}

impl Serialize for LazyMetricPoints<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.query.times.iter().filter_map(|time| {
            let value = self.query.evaluate(self.stats, *time)?;
            Some(json!({"gaugeValue": {"doubleValue": value}, "timestamp": format_time(*time)}))
        }))
    }
}

/// RFC 3339, with milliseconds if there are any.
fn format_time(nanos: u64) -> String {
    let seconds = format_rfc3339(UnixNanos(nanos));
    match nanos / 1_000_000 % 1_000 {
        0 => seconds,
        millis => format!("{}.{millis:03}Z", seconds.trim_end_matches('Z')),
    }
}
