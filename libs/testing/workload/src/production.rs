//! How spans arrive in production: every pod exports on a timer of its own, a collector combines
//! these exports, and some of its requests arrive twice.

use std::collections::BTreeMap;

use clew_model::time::SECOND_NANOS;
use clew_model::wire;
use serde::{Deserialize, Serialize};

use super::DataSet;
use super::rng::WorkloadRng;
use super::span::{GeneratedSpan, GeneratedTrace};
use super::topology::ServiceTopology;
use super::wave::{REQUEST_SPANS_MAX, TraceWave};

/// The default of the batch span processor in OpenTelemetry's SDKs.
const EXPORT_INTERVAL: u64 = 5 * SECOND_NANOS;
/// The default of the batch processor in the OpenTelemetry Collector.
const COLLECTOR_TIMEOUT: u64 = SECOND_NANOS / 5;
const CONTINUED_PER_MILLE: u64 = 20;
const QUEUE_WAIT_NANOS_MIN: u64 = 60 * SECOND_NANOS;
/// The longest time after which a trace continues.
pub const QUEUE_WAIT_NANOS_MAX: u64 = 600 * SECOND_NANOS;
/// One in this many requests is sent again, as if its response was lost.
const RETRY_EVERY: u64 = 100;
const RETRY_DELAY_MAX: u64 = 30 * SECOND_NANOS;
/// Waves use the RNG streams from zero upwards.
const RETRY_STREAM: u64 = u64::MAX - 2;

/// The parameters that only a data set of the profile `production` has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ProductionTraffic {
    pub pods: usize,
    /// No trace continues and no retry is due after this time, so that a run can end then.
    pub end_unix_nanos: Option<u64>,
}

impl ProductionTraffic {
    /// The time after which a trace continues, if it does.
    pub(crate) fn draw_queue_wait(self, rng: &mut WorkloadRng, start: u64) -> Option<u64> {
        rng.chance(CONTINUED_PER_MILLE)
            .then(|| rng.between(QUEUE_WAIT_NANOS_MIN, QUEUE_WAIT_NANOS_MAX))
            .filter(|wait| self.end_unix_nanos.is_none_or(|end| start + wait < end))
    }
}

/// When the collector sends a span on, in nanoseconds since the epoch.
fn arrival_time(topology: &ServiceTopology, span: &GeneratedSpan<'_>) -> u64 {
    let end = span.end.saturating_add_signed(-topology.resources[span.resource].clock_skew);
    let phase = (span.resource as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15) % EXPORT_INTERVAL;
    let exported = (end + phase).next_multiple_of(EXPORT_INTERVAL) - phase;
    exported.next_multiple_of(COLLECTOR_TIMEOUT)
}

/// The positions of the spans that a pod exports together, in the order in which they arrive.
pub(crate) fn group_by_export(
    topology: &ServiceTopology,
    traces: &[GeneratedTrace<'_>],
) -> Vec<Vec<(usize, usize)>> {
    let mut exports: BTreeMap<(u64, usize), Vec<_>> = BTreeMap::new();
    for (index, trace) in traces.iter().enumerate() {
        for (position, span) in trace.spans.iter().enumerate() {
            let export = (arrival_time(topology, span), span.resource);
            exports.entry(export).or_default().push((index, position));
        }
    }
    exports.values().flat_map(|spans| spans.chunks(REQUEST_SPANS_MAX)).map(Vec::from).collect()
}

/// The spans of one wave that a pod exports together.
#[derive(Debug)]
pub struct PodExport<T> {
    arrival: u64,
    resource: usize,
    spans: usize,
    scope_spans: Vec<u8>,
    metadata: T,
}

impl<T> PodExport<T> {
    /// Encodes a request of a wave. `metadata` is passed on to its [`CollectorRequest`].
    pub fn new(
        topology: &ServiceTopology,
        wave: &TraceWave<'_>,
        request: usize,
        metadata: T,
    ) -> PodExport<T> {
        let positions = &wave.requests[request];
        let (trace, span) = positions[0];
        let first = &wave.traces[trace].spans[span];
        let mut scope_spans = Vec::new();
        wave.put_scope_spans(&mut scope_spans, positions);
        let (arrival, resource) = (arrival_time(topology, first), first.resource);
        PodExport { arrival, resource, spans: positions.len(), scope_spans, metadata }
    }
}

/// An OTLP request with the exports of several pods.
#[derive(Debug)]
pub struct CollectorRequest<T> {
    pub arrival_unix_nanos: u64,
    pub tenant: u64,
    pub body: Vec<u8>,
    /// The number of new spans; zero in a retry.
    pub spans: usize,
    /// The metadata of its exports; empty in a retry.
    pub exports: Vec<T>,
}

/// Turns the exports of successive waves into requests, in the order of their arrival.
pub struct SimulatedCollector<'a, T> {
    topology: &'a ServiceTopology,
    data_set: &'a DataSet,
    /// By time of arrival and tenant.
    pending: BTreeMap<(u64, u64), PendingExports<T>>,
    requests: u64,
    rng: WorkloadRng,
}

struct PendingExports<T> {
    exports: Vec<PodExport<T>>,
    retries: Vec<Vec<u8>>,
}

impl<'a, T> SimulatedCollector<'a, T> {
    pub fn new(topology: &'a ServiceTopology, data_set: &'a DataSet) -> Self {
        let rng = WorkloadRng::new(data_set.seed, RETRY_STREAM);
        SimulatedCollector { topology, data_set, pending: BTreeMap::new(), requests: 0, rng }
    }

    /// Adds the next wave, and returns the requests that no later wave can precede.
    pub fn add_wave(&mut self, wave: u64, exports: Vec<PodExport<T>>) -> Vec<CollectorRequest<T>> {
        let data_set = self.data_set;
        for export in exports {
            self.pending_at(export.arrival, data_set.wave_tenant(wave)).exports.push(export);
        }
        let next_trace = data_set.wave_traces(wave).end;
        self.take_before(data_set.base_unix_nanos + next_trace * data_set.interval_nanos)
    }

    /// The remaining requests.
    pub fn finish(mut self) -> Vec<CollectorRequest<T>> {
        self.take_before(u64::MAX)
    }

    fn pending_at(&mut self, arrival: u64, tenant: u64) -> &mut PendingExports<T> {
        let empty = || PendingExports { exports: Vec::new(), retries: Vec::new() };
        self.pending.entry((arrival, tenant)).or_insert_with(empty)
    }

    fn take_before(&mut self, time: u64) -> Vec<CollectorRequest<T>> {
        let mut requests = Vec::new();
        while let Some(entry) = self.pending.first_entry().filter(|entry| entry.key().0 < time) {
            let ((arrival_unix_nanos, tenant), mut pending) = entry.remove_entry();
            let new_request = |body, spans, exports| CollectorRequest {
                arrival_unix_nanos,
                tenant,
                body,
                spans,
                exports,
            };
            requests.extend(pending.retries.into_iter().map(|body| new_request(body, 0, vec![])));
            pending.exports.sort_by_key(|export| export.resource);
            let mut exports = pending.exports.into_iter().peekable();
            while exports.peek().is_some() {
                let (mut batch, mut spans) = (Vec::new(), 0);
                while let Some(export) =
                    exports.next_if(|export| spans + export.spans <= REQUEST_SPANS_MAX)
                {
                    spans += export.spans;
                    batch.push(export);
                }
                let body = self.encode(&batch);
                let metadata = batch.into_iter().map(|export| export.metadata).collect();
                let request = new_request(body, spans, metadata);
                self.schedule_retry(&request);
                requests.push(request);
            }
        }
        requests
    }

    fn schedule_retry(&mut self, request: &CollectorRequest<T>) {
        if self.requests.is_multiple_of(RETRY_EVERY) {
            let first = request.arrival_unix_nanos;
            let end = self.data_set.production.and_then(|traffic| traffic.end_unix_nanos);
            let again = first + self.rng.between(SECOND_NANOS, RETRY_DELAY_MAX);
            let again = again.min(end.unwrap_or(u64::MAX)).max(first);
            self.pending_at(again, request.tenant).retries.push(request.body.clone());
        }
        self.requests += 1;
    }

    fn encode(&self, exports: &[PodExport<T>]) -> Vec<u8> {
        let (mut body, mut resource_spans) = (Vec::new(), Vec::new());
        for of_pod in exports.chunk_by(|a, b| a.resource == b.resource) {
            resource_spans.clear();
            let resource = &self.topology.resources[of_pod[0].resource];
            wire::put_bytes_field(&mut resource_spans, 1, &resource.bytes);
            of_pod.iter().for_each(|export| resource_spans.extend(&export.scope_spans));
            wire::put_bytes_field(&mut body, 1, &resource_spans);
        }
        body
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use clew_model::Trace;

    use super::*;

    fn data_set(traces: u64, services: usize, end_unix_nanos: Option<u64>) -> DataSet {
        let production = Some(ProductionTraffic { pods: 10 * services, end_unix_nanos });
        DataSet { services, production, ..DataSet::reference(traces) }
    }

    #[test]
    fn traffic_is_skewed_and_some_traces_continue_minutes_later() {
        let data_set = data_set(10_000, 1000, None);
        let topology = data_set.topology();
        assert_eq!(topology.resources.len(), 10_000);
        let (mut by_service, mut pods, mut continued) = (vec![0; 1000], BTreeSet::new(), 0);
        for number in 0..data_set.waves() {
            for trace in TraceWave::new(&topology, &data_set, number).traces {
                let duration = trace.end() - trace.start();
                assert!(duration < 610 * SECOND_NANOS);
                continued += u32::from(duration > 60 * SECOND_NANOS);
                for span in trace.spans {
                    by_service[topology.resources[span.resource].service] += 1;
                    pods.insert(span.resource);
                }
            }
        }
        by_service.sort_unstable();
        assert!(by_service[5] > 0 && by_service[999] > 30 * by_service[500], "{by_service:?}");
        assert!(pods.len() > 8000, "{}", pods.len());
        assert!((160..240).contains(&continued), "{continued}");
    }

    #[test]
    fn spans_arrive_on_the_timers_of_their_pods_and_some_arrive_twice() {
        let end = DataSet::reference(1).base_unix_nanos + 200 * SECOND_NANOS;
        let data_set = data_set(2000, 20, Some(end));
        let topology = data_set.topology();
        let mut collector = SimulatedCollector::new(&topology, &data_set);
        let (mut requests, mut generated) = (Vec::new(), 0);
        for number in 0..data_set.waves() {
            let wave = TraceWave::new(&topology, &data_set, number);
            generated += wave.span_count();
            let exports = wave.requests.iter().enumerate().map(|(index, positions)| {
                let spans = positions.iter().map(|&(trace, span)| &wave.traces[trace].spans[span]);
                let spans: Vec<_> = spans.map(|span| (span.resource, span.end)).collect();
                PodExport::new(&topology, &wave, index, spans)
            });
            requests.extend(collector.add_wave(number, exports.collect()));
        }
        requests.extend(collector.finish());
        assert!(requests.is_sorted_by_key(|request| request.arrival_unix_nanos));
        assert!(requests.last().unwrap().arrival_unix_nanos < end + 10 * SECOND_NANOS);

        let (retries, first): (Vec<_>, Vec<_>) = requests.iter().partition(|r| r.spans == 0);
        assert_eq!(retries.len(), first.len().div_ceil(100));
        assert!(retries.iter().all(|retry| first.iter().any(|r| r.body == retry.body)));
        assert_eq!(first.iter().map(|request| request.spans).sum::<usize>(), generated);
        let mut phases = BTreeMap::new();
        for request in first {
            let traces = Trace::decode(&request.body.clone().into()).unwrap();
            assert_eq!(traces.iter().map(|trace| trace.spans.len()).sum::<usize>(), request.spans);
            let arrival = request.arrival_unix_nanos;
            for (pod, end) in request.exports.iter().flatten() {
                assert!((end - SECOND_NANOS / 100..end + 5_210_000_000).contains(&arrival));
                let phase = arrival % (5 * SECOND_NANOS);
                assert_eq!(*phases.entry(pod).or_insert(phase), phase);
            }
        }
        assert_eq!(phases.values().collect::<BTreeSet<_>>().len(), 25);
    }
}
