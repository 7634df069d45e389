//! Finds the requests that suffer most from a cause, and the figure that shows it.

use std::ops::Range;
use std::sync::Arc;

use clew_api::figure::LinkedCount;
use clew_rollup::{Minute, OVERFLOW_NAME};

use super::figures::uncounted;
use super::requests::RequestSelector;
use crate::detect::CauseCandidate;
use crate::diagnosis::{
    AffectedRequests, CauseKind, CauseUnit, RequestMetric, RequestMetricSeries, TrafficLoss,
};
use crate::stats::{FaultPeriod, largest, ratio, to_count};
use crate::table::{
    BadOutcome, DiagnosisTable, EntryEndpoint, FaultSite, SeriesTotals, StepStats, added_failures,
    durations,
};
use crate::thresholds::{DRASTIC_TRACES_MIN, HALF_FAILURE_MS, INDIRECT_HARM, VISIBLE_GROWTH};

/// From this factor on, growth is plain to see in a chart.
const CLEAR_GROWTH: f64 = 1.5;

/// Rejections make requests fail if this share of the unsuccessful ones failed.
const FAILED_SHARE_MIN: f64 = 0.4;

/// Requests notice a cause if they have gained this share of what it added.
const NOTICED_SHARE_MIN: f64 = 0.02;

/// The harm to an endpoint with fewer requests is not rated.
const ENDPOINT_REQUESTS_MIN: f64 = 10.0;

/// Maximum number of values in a series.
const POINTS_MAX: u32 = 120;

/// Maximum number of endpoints, and of operations, that are listed for a cause.
pub(crate) const ENDPOINTS_MAX: usize = 10;

/// A series begins at least this many minutes before the onset, so that the change is visible.
const LEAD_MINUTES: u32 = 15;

/// Figures of durations, each with the number of requests that it needs in both periods. The first
/// that has clearly grown is shown, because it speaks for most requests.
const DURATION_FIGURES: [(RequestMetric, f64); 4] = [
    (RequestMetric::P50, 1.0),
    (RequestMetric::P90, 10.0),
    (RequestMetric::P99, 100.0),
    (RequestMetric::Mean, 1.0),
];

/// A figure, with its value before and during a fault.
type FigureChange = (RequestMetric, (f64, f64));

/// Some requests, visits or calls.
pub(super) struct RequestGroup<'a> {
    table: &'a DiagnosisTable<'a>,
    by_step: Vec<Vec<&'a StepStats<'a>>>,
    /// Only whole requests have one. TraceQL cannot measure the own time of a visit, or a lag.
    selector: Option<RequestSelector>,
}

impl<'a> RequestGroup<'a> {
    pub(super) fn new(
        table: &'a DiagnosisTable<'a>,
        cells: impl IntoIterator<Item = &'a StepStats<'a>>,
    ) -> Self {
        let mut by_step = vec![Vec::new(); table.timeline.len()];
        cells.into_iter().for_each(|cell| by_step[cell.step].push(cell));
        RequestGroup { table, by_step, selector: None }
    }

    fn of_endpoint(table: &'a DiagnosisTable<'a>, endpoint: &'a EntryEndpoint<'a>) -> Self {
        let identity = table.identity(endpoint.service);
        let mut namesakes = table.services.iter().filter(|of| of.identity.name == identity.name);
        let is_ambiguous = table.query.scope.environment.is_some() || namesakes.nth(1).is_some();
        let is_called =
            table.services[endpoint.service].callers.iter().any(|at| table.is_traced(*at));
        let selector = (*endpoint.operation != *OVERFLOW_NAME)
            .then(|| RequestSelector::new(identity, is_ambiguous, &endpoint.operation, is_called));
        RequestGroup { selector, ..RequestGroup::new(table, &endpoint.requests) }
    }

    /// A series without an onset. `None` if the window has no requests.
    pub(super) fn overview(&self, figure: RequestMetric) -> Option<RequestMetricSeries> {
        let period = self.table.timeline.window();
        let now = self.value(figure, period.steps.clone())?;
        let baseline = self.value(figure, period.baseline()).unwrap_or(now);
        Some(chart(self.table, (figure, baseline), None, 1, |minutes| {
            self.value_in(figure, minutes)
        }))
    }

    fn totals(&self, period: &FaultPeriod) -> [SeriesTotals; 2] {
        period.totals(self.by_step.iter().flatten().copied())
    }

    fn describe(
        &self,
        service: usize,
        operation: &str,
        (figure, (before, now)): FigureChange,
        period: &FaultPeriod,
    ) -> AffectedRequests {
        let [_, totals] = self.totals(period);
        let minutes = self.table.timeline.minutes_of(&period.steps);
        let counted = |q: String, count: f64| LinkedCount {
            count: Some(to_count(count)),
            ..uncounted(q, &minutes)
        };
        let bad_spans = self.selector.as_ref().and_then(|selector| match figure {
            RequestMetric::ErrorRate => Some(counted(selector.failed(), totals.errors)),
            RequestMetric::RejectedRate => Some(counted(selector.rejected(), totals.rejected)),
            _ => None,
        });
        AffectedRequests {
            service: Arc::clone(&self.table.identity(service).name),
            operation: if operation == OVERFLOW_NAME { "" } else { operation }.into(),
            figure,
            before,
            now,
            requests: to_count(totals.count),
            failed: (figure == RequestMetric::ErrorRate).then(|| to_count(totals.errors)),
            spans: self.selector.as_ref().map(|selector| counted(selector.all(), totals.count)),
            bad_spans,
        }
    }

    fn value_in(&self, figure: RequestMetric, minutes: &Range<Minute>) -> Option<f64> {
        let steps = &self.table.timeline.steps;
        self.value(figure, (0..steps.len()).filter(|at| minutes.contains(&steps[*at].start)))
    }

    fn value(
        &self,
        figure: RequestMetric,
        steps: impl Iterator<Item = usize> + Clone,
    ) -> Option<f64> {
        // The last step is probably incomplete.
        let steps =
            steps.filter(|at| figure != RequestMetric::PerMinute || at + 1 < self.by_step.len());
        let cells = steps.clone().flat_map(|at| self.by_step[at].iter().copied());
        let (totals, minutes) =
            (SeriesTotals::of(cells.clone()), self.table.timeline.count_minutes(steps));
        match figure {
            RequestMetric::P50 | RequestMetric::Lag => durations(cells).quantile_ms(0.5),
            RequestMetric::P90 => durations(cells).quantile_ms(0.9),
            RequestMetric::P99 => durations(cells).quantile_ms(0.99),
            RequestMetric::Mean => (totals.count > 0.0).then(|| totals.mean_ms()),
            RequestMetric::ErrorRate => (totals.count > 0.0).then(|| totals.failures().rate()),
            RequestMetric::RejectedRate => {
                (totals.count > 0.0).then(|| totals.rejected / totals.count)
            }
            RequestMetric::PerMinute => (minutes > 0.0).then(|| totals.count / minutes),
        }
    }

    fn growth(&self, figure: RequestMetric, period: &FaultPeriod) -> Option<FigureChange> {
        // What did not exist did not fail.
        let before = self
            .value(figure, period.baseline())
            .or((figure.unit() == CauseUnit::Rate).then_some(0.0))?;
        let now = self.value(figure, period.steps.clone())?;
        (now > before * VISIBLE_GROWTH).then_some((figure, (before, now)))
    }

    /// The figure that shows a cause best, if any has moved.
    fn moved_figure(&self, cause: &CauseCandidate) -> Option<FigureChange> {
        if cause.kind == CauseKind::Error {
            let is_passed_on = is_passed_on(cause, self.totals(&cause.period));
            let figure =
                if is_passed_on { RequestMetric::RejectedRate } else { RequestMetric::ErrorRate };
            return self.growth(figure, &cause.period);
        }
        let [before, now] = self.totals(&cause.period);
        let known = DURATION_FIGURES
            .into_iter()
            .filter(|(_, needs)| before.samples.min(now.samples) >= *needs);
        let grown =
            Vec::from_iter(known.filter_map(|(figure, _)| self.growth(figure, &cause.period)));
        let factor = |(_, (before, now)): &FigureChange| now / before;
        grown
            .iter()
            .copied()
            .find(|grown| factor(grown) >= CLEAR_GROWTH)
            .or_else(|| largest(grown, factor))
    }
}

/// Whether some requests are rejected because of a cause, rather than fail.
fn is_passed_on(cause: &CauseCandidate, requests: [SeriesTotals; 2]) -> bool {
    let failed = added_failures(requests.map(|of| of.only(BadOutcome::Failed)));
    cause.outcome == BadOutcome::Rejected && failed < FAILED_SHARE_MIN * added_failures(requests)
}

/// Computes each value from the minutes of its step, so that percentiles are never averaged.
fn chart(
    table: &DiagnosisTable<'_>,
    (figure, baseline): (RequestMetric, f64),
    onset: Option<Minute>,
    step_min: u32,
    value: impl Fn(&Range<Minute>) -> Option<f64>,
) -> RequestMetricSeries {
    let window = &table.query.window;
    let from =
        onset.map_or(window.start, |onset| onset.saturating_sub(LEAD_MINUTES).min(window.start));
    let shown =
        table.timeline.steps.iter().filter(|step| from < step.end && step.start < window.end);
    let unit = shown.clone().map(|step| step.end - step.start).max().unwrap_or(1);
    let start = shown.clone().map(|step| step.start).min().unwrap_or(from) / unit * unit;
    let end = shown.map(|step| step.end).max().unwrap_or(start);
    let step = (end - start).div_ceil(POINTS_MAX).max(step_min).max(1).next_multiple_of(unit);
    let values = (start..end)
        .step_by(step as usize)
        .map(|from| value(&(from..from.saturating_add(step).min(end))));
    RequestMetricSeries { figure, start, step, values: values.collect(), baseline, onset }
}

/// The counts per minute of a sample say nothing.
pub(super) fn find_affected(
    table: &DiagnosisTable<'_>,
    cause: &CauseCandidate,
    is_sample: bool,
) -> Option<(AffectedRequests, RequestMetricSeries)> {
    let onset = Some(table.timeline.minutes_of(&cause.period.steps).start);
    let describe = |service: usize,
                    operation: &str,
                    group: RequestGroup<'_>,
                    change: Option<FigureChange>| {
        let (figure, (before, now)) = change.or_else(|| group.moved_figure(cause))?;
        let affected = group.describe(service, operation, (figure, (before, now)), &cause.period);
        let series = match &cause.backlog {
            Some(backlog) => chart(table, (figure, before), onset, backlog.history.step, |of| {
                backlog.lag_ms_in(of)
            }),
            None => chart(table, (figure, before), onset, 1, |of| group.value_in(figure, of)),
        };
        Some((affected, series))
    };
    if cause.loss == TrafficLoss::IdleEndpoint {
        let is_own = |of: &&EntryEndpoint<'_>| {
            of.service == cause.culprit && of.operation == cause.operation
        };
        let requests = RequestGroup::of_endpoint(table, table.classes.iter().find(is_own)?);
        let change = Some((RequestMetric::PerMinute, cause.each));
        return describe(cause.culprit, &cause.operation, requests, change);
    }
    if cause.unit == CauseUnit::PerMinute {
        let visits = RequestGroup::new(table, table.cells(FaultSite::visits(cause.culprit)));
        return describe(cause.culprit, "", visits, Some((RequestMetric::PerMinute, cause.each)));
    }
    if cause.kind == CauseKind::Queue {
        let messages = RequestGroup::new(table, table.calls(cause.site)?.consumed());
        return describe(cause.culprit, "", messages, Some((RequestMetric::Lag, cause.each)));
    }
    if cause.kind == CauseKind::Mix {
        // These requests are as fast as ever. There are only more of them.
        let own = table.classes.iter().filter(|class| class.service == cause.culprit);
        let endpoint = own.clone().find(|class| class.operation == cause.operation)?;
        let class = RequestGroup::of_endpoint(table, endpoint);
        return match class.growth(RequestMetric::PerMinute, &cause.period).filter(|_| !is_sample) {
            None => describe(
                cause.culprit,
                "",
                RequestGroup::new(table, own.flat_map(|of| &of.requests)),
                None,
            ),
            more => describe(cause.culprit, &cause.operation, class, more),
        };
    }
    let of_endpoint = harmed_endpoints(table, cause).pop().and_then(|(of, _)| {
        describe(of.service, &of.operation, RequestGroup::of_endpoint(table, of), None)
    });
    // Callers may tolerate the failures, or not wait for the service at all.
    of_endpoint.or_else(|| {
        let cells = table.sites.get(&cause.site)?.get(&cause.operation)?;
        describe(cause.site.service, &cause.operation, RequestGroup::new(table, cells), None)
    })
}

/// The entry endpoints whose figures show a cause, the worst first.
pub(super) fn affected_endpoints(
    table: &DiagnosisTable<'_>,
    cause: &CauseCandidate,
) -> Vec<AffectedRequests> {
    let worst = harmed_endpoints(table, cause).into_iter().rev().take(ENDPOINTS_MAX);
    let moved = worst.filter_map(|(of, _)| {
        let group = RequestGroup::of_endpoint(table, of);
        Some(group.describe(of.service, &of.operation, group.moved_figure(cause)?, &cause.period))
    });
    moved.collect()
}

/// The harm for each request to the entry endpoint that suffers most.
pub(super) fn endpoint_harm(table: &DiagnosisTable<'_>, cause: &CauseCandidate) -> f64 {
    let harm_of = |amount: f64| match cause.kind {
        // Beside failures that callers tolerate, an endpoint may have one or two of its own.
        CauseKind::Error if amount < DRASTIC_TRACES_MIN => 0.0,
        CauseKind::Error => amount,
        _ => amount / (cause.delay_ms() + HALF_FAILURE_MS),
    };
    let per_request = |(endpoint, amount): (&EntryEndpoint<'_>, f64)| {
        let totals @ [_, requests] = cause.period.totals(&endpoint.requests);
        let weight = if is_passed_on(cause, totals) { INDIRECT_HARM } else { 1.0 };
        if requests.samples >= ENDPOINT_REQUESTS_MIN {
            weight * harm_of(amount) / requests.count
        } else {
            0.0
        }
    };
    match cause.kind {
        CauseKind::Queue => 0.0,
        CauseKind::Traffic => INDIRECT_HARM * (1.0 - ratio(cause.each.1, cause.each.0)),
        _ => harmed_endpoints(table, cause).into_iter().map(per_request).fold(0.0, f64::max),
    }
}

/// The entry endpoints with the time or the failures that a cause adds to them, the worst last.
fn harmed_endpoints<'a>(
    table: &'a DiagnosisTable<'a>,
    cause: &CauseCandidate,
) -> Vec<(&'a EntryEndpoint<'a>, f64)> {
    let amount = |of: SeriesTotals| match (cause.kind, cause.outcome) {
        (CauseKind::Error, BadOutcome::Failed) => of.errors,
        (CauseKind::Error, BadOutcome::Rejected) => of.unsuccessful().errors,
        _ => of.ms,
    };
    // If callers sample more than this site, most of its spans lack the root that names their class.
    let has_root = |cell: &&StepStats<'_>| {
        cell.class.is_none_or(|class| !table.classes[class as usize].requests.is_empty())
    };
    let [_, all] = cause.period.totals(table.cells(cause.site));
    let [_, rooted] = cause.period.totals(table.cells(cause.site).filter(has_root));
    let harmed = table.cells_by_class(cause.site).into_iter().filter_map(|(class, cells)| {
        let endpoint = &table.classes[class? as usize];
        let requests = cause.period.totals(&endpoint.requests);
        let scale = ratio(requests[1].count, requests[0].count);
        let own = cause.period.totals(&cells);
        let added = |[before, now]: [SeriesTotals; 2]| amount(now) - scale * amount(before);
        // The cells of calls only have their gaps, but an additional call costs all of its time.
        let part = match cause.kind {
            CauseKind::MoreCalls => (own[1].count - scale * own[0].count) * cause.delay_ms(),
            _ => added(own),
        };
        let whole = added(requests);
        // The requests may suffer from another cause as well, or not notice this one. Concurrent
        // calls add less to a request than their sum, but not next to nothing.
        let is_noticed = scale > 0.0
            && part > 0.0
            && whole >= NOTICED_SHARE_MIN * part
            && !(cause.kind == CauseKind::Error && table.is_behind_queue(cause.site, class?));
        is_noticed.then(|| (endpoint, whole.min(part * ratio(all.count, rooted.count))))
    });
    let mut harmed = Vec::from_iter(harmed);
    harmed.sort_by(|a, b| a.1.total_cmp(&b.1));
    harmed
}
