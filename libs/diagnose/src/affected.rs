//! Finds the requests that suffer most from a cause, and the figure that shows it.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

pub use clew_api::diagnose::RequestMetric;
use clew_rollup::{DurationHistogram, Minute, RequestClass, RollupSeries, without_ids};

use crate::DiagnosisQuery;
use crate::diagnosis::{Cause, CauseKind, CauseUnit};
use crate::growth::to_f64;
use crate::series_index::SeriesIndex;
use crate::sums::SeriesTotals;

const NANOS_PER_MS: f64 = 1e6;

/// Maximum number of values in a series.
const POINTS_MAX: u32 = 120;

/// A series begins at least this many minutes before the onset, so that the change is visible.
const LEAD_MINUTES: u32 = 15;

/// Unless the query has a baseline, figures are compared with this many minutes before the onset.
const BASELINE_MINUTES: usize = 60;

/// A figure has moved if it grew by this factor.
const GROWTH_MIN: f64 = 1.1;

/// The lowest percentile that grew by this factor is shown, because it speaks for most requests.
const GROWTH_CLEAR: f64 = 1.5;

/// Percentiles, each with the number of requests that it needs in both periods.
const PERCENTILES: [(RequestMetric, u64); 3] =
    [(RequestMetric::P50, 1), (RequestMetric::P90, 10), (RequestMetric::P99, 100)];

/// The requests that suffer most from a cause.
#[derive(Debug, Clone, PartialEq)]
pub struct AffectedRequests {
    /// The service in which they enter. If no whole request shows the cause, the cause's service.
    pub service: Arc<str>,
    /// Empty for all requests of the service.
    pub operation: Arc<str>,
    pub figure: RequestMetric,
    pub before: f64,
    pub now: f64,
    /// Number of these requests while the cause lasted.
    pub requests: u64,
}

/// A figure over time.
#[derive(Debug, Clone, PartialEq)]
pub struct RequestMetricSeries {
    pub figure: RequestMetric,
    pub start: Minute,
    /// Number of minutes per value.
    pub step: u32,
    /// `None` where there is no data.
    pub values: Vec<Option<f64>>,
    /// The normal value.
    pub baseline: f64,
    pub onset: Option<Minute>,
}

/// The minutes that a series shows: those of the window that are not before or after all `data`.
pub(crate) fn chart_minutes(
    window: &Range<Minute>,
    data: &Range<Minute>,
    onset: Option<Minute>,
) -> Range<Minute> {
    let lead = onset.map_or(window.start, |onset| onset.saturating_sub(LEAD_MINUTES));
    window.start.min(lead).max(data.start)..window.end.min(data.end)
}

impl RequestMetricSeries {
    /// Computes each value from the minutes of its step, so that percentiles are never averaged.
    pub(crate) fn new(
        figure: RequestMetric,
        minutes: Range<Minute>,
        step_min: u32,
        (baseline, onset): (f64, Option<Minute>),
        value: impl Fn(&Range<Minute>) -> Option<f64>,
    ) -> RequestMetricSeries {
        let Range { start, end } = minutes;
        let step = end.saturating_sub(start).div_ceil(POINTS_MAX).max(step_min).max(1);
        let steps = minutes.step_by(step as usize);
        let values = steps.map(|from| value(&(from..from.saturating_add(step).min(end)))).collect();
        RequestMetricSeries { figure, start, step, values, baseline, onset }
    }
}

/// Series whose sum is one kind of request.
struct RequestKindSeries {
    service: Arc<str>,
    operation: Arc<str>,
    series: Vec<usize>,
}

/// Computes the figures of one diagnosis.
pub(crate) struct RequestMetricCalculator<'a> {
    pub(crate) index: &'a SeriesIndex<'a>,
    pub(crate) query: &'a DiagnosisQuery,
    /// Whether the rollup is that of a sample, whose counts per minute say nothing.
    pub(crate) is_sample: bool,
}

impl RequestMetricCalculator<'_> {
    /// Sets [`Cause::affected`] and [`Cause::series`], if a figure has moved.
    pub(crate) fn add_to(&self, cause: &mut Cause) {
        let baseline = self.baseline(cause.minutes.start);
        let periods = [&baseline, &cause.minutes];
        let Some((group, figure, values)) = self.choose(cause, periods) else { return };
        cause.series =
            Some(self.series(&group.series, figure, values.0, Some(cause.minutes.start)));
        cause.affected = Some(AffectedRequests {
            requests: self.index.totals(&group.series, &cause.minutes).count,
            service: group.service,
            operation: group.operation,
            figure,
            before: values.0,
            now: values.1,
        });
    }

    /// The series of all requests that the query is about, if there are any.
    pub(crate) fn series_of_all(&self, figure: RequestMetric) -> Option<RequestMetricSeries> {
        let index = self.index;
        let series: Vec<usize> = match self.query.service.as_deref().map(|name| index.service(name))
        {
            // Calls from users repeat requests, so only one of the two may count.
            Some(service) if service.incoming_calls.is_empty() => service.requests.clone(),
            Some(service) => service.incoming_calls.clone(),
            None => index.services.values().flat_map(|of| &of.requests).copied().collect(),
        };
        let window = &self.query.window;
        let now = self.value(&series, figure, window)?;
        let baseline = self.value(&series, figure, &self.baseline(window.start)).unwrap_or(now);
        Some(self.series(&series, figure, baseline, None))
    }

    fn baseline(&self, onset: Minute) -> Range<Minute> {
        self.query.baseline.clone().unwrap_or_else(|| {
            let earlier = self.index.minutes.partition_point(|minute| *minute < onset);
            let first = self.index.minutes.get(earlier.saturating_sub(BASELINE_MINUTES));
            first.map_or(onset, |first| onset.min(*first))..onset
        })
    }

    fn choose(
        &self,
        cause: &Cause,
        periods: [&Range<Minute>; 2],
    ) -> Option<(RequestKindSeries, RequestMetric, (f64, f64))> {
        let service = self.index.service(&cause.service);
        let group = |operation: &Arc<str>, series: Vec<usize>| RequestKindSeries {
            service: Arc::clone(&cause.service),
            operation: Arc::clone(operation),
            series,
        };
        if cause.unit == CauseUnit::PerMinute {
            let visits = group(&Arc::default(), service.visits.clone());
            return Some((visits, RequestMetric::PerMinute, cause.each));
        }
        let moved = |figure: Option<RequestMetric>, group: RequestKindSeries| {
            let (figure, values) = match figure {
                Some(figure) => (figure, self.growth(&group.series, figure, periods)?),
                None => self.moved_duration(&group.series, periods)?,
            };
            Some((group, figure, values))
        };
        if cause.kind == CauseKind::Mix {
            // These requests are as fast as ever. There are only more of them.
            let class = self.requests_of(&cause.service, &cause.operation);
            let more = moved(Some(RequestMetric::PerMinute), class).filter(|_| !self.is_sample);
            return more.or_else(|| moved(None, group(&Arc::default(), service.requests.clone())));
        }
        let figure = (cause.kind == CauseKind::Error).then_some(RequestMetric::ErrorRate);
        let parts = self.components_of(cause);
        let entry = self.worst_endpoint(&parts, figure.is_some(), periods);
        // Callers may tolerate the failures, or not wait for the service at all.
        entry.and_then(|entry| moved(figure, entry)).or_else(|| {
            let is_own = cause.caller.is_empty() && cause.kind != CauseKind::Call;
            let is_named = |at: &usize| match &self.index.series[*at] {
                RollupSeries::Own { operation, .. } if is_own => {
                    without_ids(operation) == *cause.operation
                }
                RollupSeries::Gap { operation, .. } if !is_own => {
                    without_ids(operation) == *cause.operation
                }
                _ => false,
            };
            moved(figure, group(&cause.operation, parts.into_iter().filter(is_named).collect()))
        })
    }

    /// The series of visits and gaps in which a cause shows.
    fn components_of(&self, cause: &Cause) -> Vec<usize> {
        let service = self.index.service(&cause.service);
        let is_from_caller =
            |at: &&usize| cause.caller.is_empty() || self.index.endpoints(**at).0 == &*cause.caller;
        let incoming = service.incoming_gaps.iter().filter(is_from_caller);
        let outgoing = service.outgoing_gaps.iter().filter(|at| {
            let server = self.index.endpoints(**at).1;
            let is_all = cause.kind == CauseKind::Call && cause.caller.is_empty();
            server != &*cause.service && (is_all || server.is_empty())
        });
        service.visits.iter().chain(incoming).chain(outgoing).copied().collect()
    }

    fn requests_of(&self, service: &Arc<str>, operation: &str) -> RequestKindSeries {
        let is_class = |at: &usize| match &self.index.series[*at] {
            RollupSeries::Request(class) => without_ids(&class.operation) == *operation,
            _ => false,
        };
        let series =
            self.index.service(service).requests.iter().copied().filter(is_class).collect();
        RequestKindSeries { service: Arc::clone(service), operation: operation.into(), series }
    }

    /// The entry endpoint to which `components` add most time or failures.
    fn worst_endpoint(
        &self,
        components: &[usize],
        is_errors: bool,
        periods: [&Range<Minute>; 2],
    ) -> Option<RequestKindSeries> {
        let mut by_class = BTreeMap::<RequestClass, Vec<usize>>::new();
        for at in components {
            if let RollupSeries::Own { class, .. } | RollupSeries::Gap { class, .. } =
                &self.index.series[*at]
            {
                let operation = without_ids(&class.operation).into();
                let class = RequestClass { service: Arc::clone(&class.service), operation };
                by_class.entry(class).or_default().push(*at);
            }
        }
        let amount = |of: SeriesTotals| to_f64(if is_errors { of.errors } else { of.nanos });
        let harm = |(class, components): (RequestClass, Vec<usize>)| {
            let group = self.requests_of(&class.service, &class.operation);
            let [before, now] = periods.map(|period| self.index.totals(&group.series, period));
            let scale = to_f64(now.count) / to_f64(before.count.max(1));
            let parts = periods.map(|period| amount(self.index.totals(&components, period)));
            let (whole, part) = (amount(now) - amount(before) * scale, parts[1] - parts[0] * scale);
            // The requests may suffer from another cause as well, or not notice this one.
            (before.count > 0 && whole > 0.0 && part > 0.0).then(|| (whole.min(part), part, group))
        };
        let all = by_class.into_iter().filter_map(harm);
        let (harm, added, group) = all.max_by(|a, b| a.0.total_cmp(&b.0))?;
        // Concurrent calls add less to a request than their sum, but not next to nothing.
        (harm >= 0.02 * added).then_some(group)
    }

    /// The figure that shows best that durations grew.
    fn moved_duration(
        &self,
        series: &[usize],
        periods: [&Range<Minute>; 2],
    ) -> Option<(RequestMetric, (f64, f64))> {
        let counts = periods.map(|period| self.index.totals(series, period).count);
        let known = PERCENTILES.into_iter().filter(|(_, needs)| counts[0].min(counts[1]) >= *needs);
        let figures = known.map(|(figure, _)| figure).chain([RequestMetric::Mean]);
        let grown = Vec::from_iter(
            figures.filter_map(|figure| Some((figure, self.growth(series, figure, periods)?))),
        );
        let factor = |(_, (before, now)): &&(RequestMetric, (f64, f64))| now / before;
        let clear = grown.iter().find(|grown| factor(grown) >= GROWTH_CLEAR);
        clear.or_else(|| grown.iter().max_by(|a, b| factor(a).total_cmp(&factor(b)))).copied()
    }

    /// The values before and now, if the figure grew.
    fn growth(
        &self,
        series: &[usize],
        figure: RequestMetric,
        periods: [&Range<Minute>; 2],
    ) -> Option<(f64, f64)> {
        let [before, now] = periods.map(|period| self.value(series, figure, period));
        // What did not exist did not fail.
        let before = before.or((figure == RequestMetric::ErrorRate).then_some(0.0));
        before.zip(now).filter(|(before, now)| *now > before * GROWTH_MIN)
    }

    fn value(
        &self,
        series: &[usize],
        figure: RequestMetric,
        minutes: &Range<Minute>,
    ) -> Option<f64> {
        let quantile = |quantile: f64| {
            let cells = self.index.cells(series, minutes).map(|(_, stats)| &stats.durations);
            Some(to_f64(DurationHistogram::sum(cells).quantile(quantile)?) / NANOS_PER_MS)
        };
        let per_request = |amount: fn(SeriesTotals) -> u64| {
            let totals = self.index.totals(series, minutes);
            (totals.count > 0).then(|| to_f64(amount(totals)) / to_f64(totals.count))
        };
        match figure {
            RequestMetric::P50 | RequestMetric::Lag => quantile(0.5),
            RequestMetric::P90 => quantile(0.9),
            RequestMetric::P99 => quantile(0.99),
            RequestMetric::Mean => Some(per_request(|totals| totals.nanos)? / NANOS_PER_MS),
            RequestMetric::ErrorRate => per_request(|totals| totals.errors),
            RequestMetric::PerMinute => {
                // The last minute is probably incomplete.
                let complete = minutes.start..minutes.end.min(*self.index.minutes.last()?);
                let position = |end| self.index.minutes.partition_point(|minute| *minute < end);
                let count = position(complete.end).saturating_sub(position(complete.start));
                let requests = to_f64(self.index.totals(series, &complete).count);
                (count > 0).then(|| requests / to_f64(count as u64))
            }
        }
    }

    fn series(
        &self,
        series: &[usize],
        figure: RequestMetric,
        baseline: f64,
        onset: Option<Minute>,
    ) -> RequestMetricSeries {
        let minutes = chart_minutes(&self.query.window, &self.index.extent(), onset);
        let value = |step: &Range<Minute>| self.value(series, figure, step);
        RequestMetricSeries::new(figure, minutes, 1, (baseline, onset), value)
    }
}
