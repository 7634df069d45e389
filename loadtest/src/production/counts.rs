//! What the generated spans of the first tenant add to span metrics, the service map and SLOs.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::RangeInclusive;

use clew_model::otlp::view::{kind, status};
use clew_model::time::MINUTE_NANOS;
use clew_workload::{
    GeneratedSpan, GeneratedValue, InstanceResource, PRODUCTION_ENVIRONMENT, ServiceTopology,
    TraceWave,
};

use super::slos::{LATE_MINUTES_MAX, SLO_SERVICES, THRESHOLD_MILLIS};
use crate::check::promql::TotalsByLabels;

/// The minute since the epoch that contains a time. It is named after its end, which it includes.
pub(super) fn minute_of(unix_nanos: u64) -> u64 {
    unix_nanos.div_ceil(MINUTE_NANOS)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum CountedMetric {
    Spans,
    FailedSpans,
    RootSpans,
    FailedRootSpans,
    Calls,
    FailedCalls,
    Requests(RequestClass),
}

/// The requests that an SLO counts. Each class is a subset of the one before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum RequestClass {
    All,
    Successful,
    Fast,
}

/// A service or an edge. Services are positions in the topology.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum CountedSeries {
    Service(usize),
    FromUser(usize),
    ToService { client: usize, server: usize, connection_type: &'static str },
    ToPeer { client: usize, server: String, connection_type: &'static str },
}

impl CountedSeries {
    fn labels(&self, topology: &ServiceTopology) -> Vec<String> {
        let name = |service: &usize| topology.services[*service].name.clone();
        match self {
            Self::Service(service) => vec![name(service)],
            Self::FromUser(server) => vec!["user".into(), name(server), "virtual_node".into()],
            Self::ToService { client, server, connection_type } => {
                vec![name(client), name(server), (*connection_type).into()]
            }
            Self::ToPeer { client, server, connection_type } => {
                vec![name(client), server.clone(), (*connection_type).into()]
            }
        }
    }
}

/// One span, call or request.
#[derive(Debug, Clone)]
pub(crate) struct CountIncrement {
    metric: CountedMetric,
    series: CountedSeries,
    /// The first and last minute in which it may count: a call has two sides, and a long span may
    /// count at its end.
    minutes: (u64, u64),
    /// The first request of the wave that has one of its spans.
    first_request: usize,
}

/// For each request of a wave, what counts once it has arrived after all earlier ones.
pub(crate) fn increments_by_request(
    topology: &ServiceTopology,
    wave: &TraceWave<'_>,
) -> Vec<Vec<CountIncrement>> {
    let mut requests: Vec<_> = wave.traces.iter().map(|trace| vec![0; trace.spans.len()]).collect();
    for (request, positions) in wave.requests.iter().enumerate() {
        positions.iter().for_each(|&(trace, span)| requests[trace][span] = request);
    }
    let mut increments = vec![Vec::new(); wave.requests.len()];
    for (trace, requests) in wave.traces.iter().zip(requests) {
        let spans = &trace.spans;
        let positions: BTreeMap<_, _> = spans.iter().map(|span| span.span_id).zip(0..).collect();
        let parents: BTreeSet<_> = spans.iter().filter_map(|span| span.parent).collect();
        let service_at = |at: usize| topology.resources[spans[at].resource].service;
        for (at, span) in spans.iter().enumerate() {
            let mut add = |metric, series, other_side: usize| {
                let [own, other] = [span, &spans[other_side]].map(possible_minutes);
                increments[requests[at].max(requests[other_side])].push(CountIncrement {
                    metric,
                    series,
                    minutes: (own.0.min(other.0), own.1.max(other.1)),
                    first_request: requests[at].min(requests[other_side]),
                });
            };
            let service = service_at(at);
            for metric in service_metrics(&topology.resources[span.resource], span) {
                add(metric, CountedSeries::Service(service), at);
            }
            let parent = span.parent.and_then(|parent| positions.get(&parent).copied());
            let (edge, caller) = match (span.kind, parent) {
                (kind::SERVER, None) => (CountedSeries::FromUser(service), at),
                (kind::SERVER | kind::CONSUMER, Some(parent)) => {
                    let connection_type =
                        if span.kind == kind::CONSUMER { "messaging_system" } else { "" };
                    let (client, server) = (service_at(parent), service);
                    (CountedSeries::ToService { client, server, connection_type }, parent)
                }
                (kind::CLIENT, _) if !parents.contains(&span.span_id) => {
                    (peer_edge(service, span), at)
                }
                _ => continue,
            };
            if span.status == status::ERROR || spans[caller].status == status::ERROR {
                add(CountedMetric::FailedCalls, edge.clone(), caller);
            }
            add(CountedMetric::Calls, edge, caller);
        }
    }
    increments
}

fn possible_minutes(span: &GeneratedSpan<'_>) -> (u64, u64) {
    let last = if span.end - span.start > MINUTE_NANOS { span.end } else { span.start };
    (minute_of(span.start), minute_of(last))
}

fn service_metrics(
    resource: &InstanceResource,
    span: &GeneratedSpan<'_>,
) -> impl Iterator<Item = CountedMetric> {
    let failed = span.status == status::ERROR;
    let is_request = resource.service < SLO_SERVICES
        && matches!(span.kind, kind::SERVER | kind::CONSUMER)
        && resource.environment == PRODUCTION_ENVIRONMENT;
    let is_fast = span.end - span.start < THRESHOLD_MILLIS * 1_000_000;
    let metrics = [
        (CountedMetric::Spans, true),
        (CountedMetric::FailedSpans, failed),
        (CountedMetric::RootSpans, span.parent.is_none()),
        (CountedMetric::FailedRootSpans, span.parent.is_none() && failed),
        (CountedMetric::Requests(RequestClass::All), is_request),
        (CountedMetric::Requests(RequestClass::Successful), is_request && !failed),
        (CountedMetric::Requests(RequestClass::Fast), is_request && !failed && is_fast),
    ];
    metrics.into_iter().filter_map(|(metric, counts)| counts.then_some(metric))
}

/// The edge to a database, a cache or an external service.
fn peer_edge(client: usize, span: &GeneratedSpan<'_>) -> CountedSeries {
    let keys = ["db.name", "server.address"];
    let server = match keys.iter().find_map(|key| span.attribute(key)) {
        Some(GeneratedValue::Text(name)) => name.to_string(),
        _ => String::new(),
    };
    let connection_type = span.attribute("db.system").map_or("virtual_node", |_| "database");
    CountedSeries::ToPeer { client, server, connection_type }
}

/// Counts by metric, possible minutes and series.
#[derive(Debug, Default)]
struct MinuteCounts(BTreeMap<(CountedMetric, (u64, u64)), BTreeMap<CountedSeries, u64>>);

impl MinuteCounts {
    fn add(&mut self, CountIncrement { metric, series, minutes, .. }: CountIncrement) {
        *self.0.entry((metric, minutes)).or_default().entry(series).or_default() += 1;
    }

    fn append(&mut self, other: MinuteCounts) {
        for (key, counts) in other.0 {
            let own = self.0.entry(key).or_default();
            counts.into_iter().for_each(|(series, count)| *own.entry(series).or_default() += count);
        }
    }

    fn totals(
        &self,
        topology: &ServiceTopology,
        metric: CountedMetric,
        includes: impl Fn(u64, u64) -> bool,
    ) -> TotalsByLabels {
        let mut totals: BTreeMap<&CountedSeries, u64> = BTreeMap::new();
        for (&(counted, (first, last)), counts) in &self.0 {
            if counted == metric && includes(first, last) {
                counts.iter().for_each(|(series, n)| *totals.entry(series).or_default() += n);
            }
        }
        totals.into_iter().map(|(series, total)| (series.labels(topology), total as f64)).collect()
    }
}

/// What a server must count, and what it may count.
#[derive(Debug, Default)]
pub struct CountBounds {
    acked: MinuteCounts,
    sent: MinuteCounts,
}

impl CountBounds {
    /// Counts a wave that was sent. `is_acked` is given the position of a request.
    pub(crate) fn add_wave(
        &mut self,
        topology: &ServiceTopology,
        wave: &TraceWave<'_>,
        is_acked: impl Fn(usize) -> bool,
    ) {
        for (request, increments) in increments_by_request(topology, wave).into_iter().enumerate() {
            for increment in increments {
                if is_acked(request) && is_acked(increment.first_request) {
                    self.acked.add(increment.clone());
                }
                self.sent.add(increment);
            }
        }
    }

    pub(crate) fn append(&mut self, other: CountBounds) {
        self.acked.append(other.acked);
        self.sent.append(other.sent);
    }

    /// All calls that were sent, by edge.
    pub(crate) fn edges(&self, topology: &ServiceTopology) -> TotalsByLabels {
        self.upper(topology, CountedMetric::Calls, &(0..=u64::MAX))
    }

    pub(super) fn lower(
        &self,
        topology: &ServiceTopology,
        metric: CountedMetric,
        minutes: &RangeInclusive<u64>,
    ) -> TotalsByLabels {
        let is_within = |first, last| minutes.contains(&first) && minutes.contains(&last);
        self.acked.totals(topology, metric, is_within)
    }

    pub(super) fn upper(
        &self,
        topology: &ServiceTopology,
        metric: CountedMetric,
        minutes: &RangeInclusive<u64>,
    ) -> TotalsByLabels {
        let overlaps = |first, last| first <= *minutes.end() && last >= *minutes.start();
        self.sent.totals(topology, metric, overlaps)
    }
}

/// The bounds while requests are being sent. Requests are numbered in the order of their arrival,
/// and enter both bounds in this order, because a call needs the spans of two of them.
#[derive(Debug, Default)]
pub(crate) struct LiveCounts {
    pub(super) bounds: CountBounds,
    /// The latest minute of a span that was sent.
    pub(super) last_minute: Option<u64>,
    /// The requests from number `ended` on.
    open: VecDeque<OpenRequest>,
    ended: usize,
    sent: usize,
    /// After a failed request, any later call may lack one of its sides.
    has_failed: bool,
}

#[derive(Debug)]
struct OpenRequest {
    increments: Vec<CountIncrement>,
    acked: Option<bool>,
}

impl LiveCounts {
    /// Adds the next request, and returns its number.
    pub(crate) fn enqueue(&mut self, increments: Vec<CountIncrement>) -> usize {
        self.open.push_back(OpenRequest { increments, acked: None });
        self.ended + self.open.len() - 1
    }

    /// Records that a request is about to be sent.
    pub(crate) fn begin(&mut self, number: usize) {
        while self.sent <= number {
            for increment in &self.open[self.sent - self.ended].increments {
                self.last_minute = self.last_minute.max(Some(increment.minutes.1));
                self.bounds.sent.add(increment.clone());
            }
            self.sent += 1;
        }
    }

    /// Records the final result of a request.
    pub(crate) fn end(&mut self, number: usize, acked: bool, now_unix_nanos: u64) {
        self.open[number - self.ended].acked = Some(acked);
        let ended = self.open.iter().take_while(|request| request.acked.is_some()).count();
        self.ended += ended;
        for request in self.open.drain(..ended) {
            if request.acked == Some(false) {
                self.has_failed = true;
                continue;
            }
            for increment in request.increments {
                let must_count = match increment.metric {
                    CountedMetric::Spans
                    | CountedMetric::FailedSpans
                    | CountedMetric::RootSpans
                    | CountedMetric::FailedRootSpans => true,
                    CountedMetric::Calls | CountedMetric::FailedCalls => !self.has_failed,
                    CountedMetric::Requests(_) => {
                        increment.minutes.0 + LATE_MINUTES_MAX > minute_of(now_unix_nanos) + 1
                    }
                };
                if must_count {
                    self.bounds.acked.add(increment);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_must_count_once_all_earlier_ones_have_ended() {
        let (topology, metric) = (ServiceTopology::new(1, 2), CountedMetric::Spans);
        let series = CountedSeries::Service(0);
        let increment = CountIncrement { metric, series, minutes: (5, 6), first_request: 0 };
        let bounds = |LiveCounts { bounds, .. }: &LiveCounts, minutes| {
            [bounds.lower(&topology, metric, &minutes), bounds.upper(&topology, metric, &minutes)]
                .map(|totals| totals.values().sum::<f64>())
        };
        let mut live = LiveCounts::default();
        let [a, b, c] = [1, 10, 100].map(|count| live.enqueue(vec![increment.clone(); count]));
        live.begin(b);
        live.end(b, true, 0);
        assert_eq!(bounds(&live, 5..=6), [0.0, 11.0]);
        live.begin(a);
        live.end(a, true, 0);
        assert_eq!(bounds(&live, 5..=6), [11.0, 11.0]);
        live.begin(c);
        live.end(c, false, 0);
        assert_eq!(bounds(&live, 5..=6), [11.0, 111.0]);
        assert_eq!(bounds(&live, 6..=7), [0.0, 111.0]);
        assert_eq!(bounds(&live, 7..=8), [0.0, 0.0]);
    }
}
