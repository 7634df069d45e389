//! Generates the traces of a fleet, together with the calls that the service map must show.

use clew_model::otlp::view::{kind, status};
use clew_model::{SpanId, TraceId};
use clew_workload::{GeneratedLink, GeneratedSpan, WorkloadRng};

use super::spec::FleetSpec;
use super::topology::{
    FleetDependency, FleetPeer, ID_SERVICES, database_peer, external_peer, has_http_database,
    operation_name, queue_peer, service_name,
};

/// Span names with IDs are this prefix and a number.
pub(super) const ID_NAME_PREFIX: &str = "GET /item/";
pub(super) const MILLISECOND: u64 = 1_000_000;
/// Root durations just below and above the thresholds of the SLOs, as timeouts cause them.
const NEAR_THRESHOLD_NANOS: [u64; 4] = [299_500_000, 300_500_000, 499_500_000, 500_500_000];
const MESSAGING: &str = "messaging_system";

/// A generated span with the service and trace that it belongs to.
#[derive(Debug, PartialEq)]
pub(super) struct FleetSpan {
    pub(super) trace_id: TraceId,
    pub(super) service: u64,
    /// An index into `ENVIRONMENTS`.
    pub(super) environment: usize,
    /// Whether it is held back for a later request, which splits its trace.
    pub(super) is_late: bool,
    pub(super) span: GeneratedSpan<'static>,
}

/// A call that the service map must count.
#[derive(Debug, PartialEq)]
pub(super) struct FleetCall {
    pub(super) client: String,
    pub(super) server: String,
    /// The label `connection_type`; empty for a direct call.
    pub(super) connection_type: &'static str,
    pub(super) failed: bool,
    /// The time that a message waited, if its consumer is a child of its producer.
    pub(super) wait_nanos: Option<u64>,
}

/// The traces that start at one service in one round.
#[derive(Debug, Default, PartialEq)]
pub(super) struct ServiceTraffic {
    pub(super) spans: Vec<FleetSpan>,
    pub(super) calls: Vec<FleetCall>,
}

/// Generates one trace for each operation of `service`, which together call each dependency once.
pub(super) fn generate_traffic(
    spec: &FleetSpec,
    round: u64,
    service: u64,
    dependencies: &[FleetDependency],
) -> ServiceTraffic {
    let mut generator = TrafficGenerator {
        spec,
        service,
        minute_start: spec.round_start(round) * 1000 * MILLISECOND,
        rng: WorkloadRng::new(spec.seed, round << 32 | service),
        traffic: ServiceTraffic::default(),
    };
    for operation in 0..spec.operations {
        let numbered = (round..).zip(dependencies);
        let own = numbered.filter(|(number, _)| number % spec.operations == operation);
        generator.add_trace(operation_name(operation), own.map(|(_, dependency)| *dependency));
    }
    if service < ID_SERVICES {
        for id in round * spec.id_names..(round + 1) * spec.id_names {
            generator.add_trace(format!("{ID_NAME_PREFIX}{}", 100_000 + id), std::iter::empty());
        }
    }
    generator.traffic
}

struct TrafficGenerator<'a> {
    spec: &'a FleetSpec,
    service: u64,
    minute_start: u64,
    rng: WorkloadRng,
    traffic: ServiceTraffic,
}

impl TrafficGenerator<'_> {
    fn add_trace(&mut self, name: String, dependencies: impl Iterator<Item = FleetDependency>) {
        // All spans of the trace start well inside the minute.
        let start = self.minute_start + self.rng.between(1000, 55_000) * MILLISECOND;
        let duration = match self.rng.chance(200) {
            true => *self.rng.pick(&NEAR_THRESHOLD_NANOS),
            // An odd number is never equal to a threshold.
            false => self.rng.between(5 * MILLISECOND, 600 * MILLISECOND) | 1,
        };
        let root = FleetSpan {
            trace_id: TraceId(self.rng.id()),
            service: self.service,
            environment: usize::from(self.rng.chance(250)),
            is_late: false,
            span: self.new_span(name, kind::SERVER, start, duration),
        };
        self.add_call("user".to_owned(), service_name(self.service), "virtual_node", &[&root]);
        let first = self.traffic.spans.len();
        for dependency in dependencies {
            self.add_dependency(&root, dependency);
        }
        self.traffic.spans.push(root);
        // In a split trace, either the spans below the calls arrive late, or all others do.
        let (is_split, root_is_late) = (self.rng.chance(100), self.rng.chance(500));
        for span in &mut self.traffic.spans[first..] {
            span.is_late = is_split && span.is_late != root_is_late;
        }
    }

    fn add_dependency(&mut self, root: &FleetSpan, dependency: FleetDependency) {
        let (service, client) = (self.service, service_name(self.service));
        match dependency {
            FleetDependency::Service(callee) => {
                let call = self.new_child(root, "GET", kind::CLIENT);
                let name = operation_name(self.rng.below(self.spec.operations));
                let handler =
                    FleetSpan { service: callee, ..self.new_child(&call, &name, kind::SERVER) };
                self.add_call(client, service_name(callee), "", &[&call, &handler]);
                self.add_pair(call, handler);
            }
            FleetDependency::Database => {
                let peer = database_peer(service);
                let query = self.add_peer_call(root, "query", kind::CLIENT, peer, "database");
                if has_http_database(service) {
                    let mut request = self.new_child(&query, "POST", kind::CLIENT);
                    request.span.status = query.span.status;
                    request.span.attributes = vec![
                        ("http.request.method", "POST".into()),
                        ("server.address", "search.db.internal".into()),
                    ];
                    self.add_pair(query, request);
                } else {
                    self.traffic.spans.push(query);
                }
            }
            FleetDependency::QueueWithChildConsumer(receiver) => {
                let mut producer = self.new_child(root, "send", kind::PRODUCER);
                producer.span.attributes = queue_peer(service).attributes;
                let consumer = self.new_consumer(&producer, receiver);
                let wait_nanos = Some(consumer.span.start - producer.span.end);
                let sides = [&producer, &consumer];
                self.add_call(client, service_name(receiver), MESSAGING, &sides);
                if let Some(call) = self.traffic.calls.last_mut() {
                    call.wait_nanos = wait_nanos;
                }
                self.add_pair(producer, consumer);
            }
            FleetDependency::QueueWithLinkedConsumer(receiver) => {
                let peer = queue_peer(service);
                let queue = peer.node.clone();
                let producer = self.add_peer_call(root, "send", kind::PRODUCER, peer, MESSAGING);
                let mut consumer = self.new_consumer(&producer, receiver);
                consumer.trace_id = TraceId(self.rng.id());
                consumer.span.parent = None;
                consumer.span.links.push(GeneratedLink {
                    trace_id: producer.trace_id,
                    span_id: producer.span.span_id,
                    attributes: Vec::new(),
                });
                self.add_call(queue, service_name(receiver), MESSAGING, &[&consumer]);
                self.add_pair(producer, consumer);
            }
            FleetDependency::QueueWithoutConsumer => {
                let peer = queue_peer(service);
                let producer = self.add_peer_call(root, "send", kind::PRODUCER, peer, MESSAGING);
                self.traffic.spans.push(producer);
            }
            FleetDependency::ExternalApi => {
                let peer = external_peer(service);
                let call = self.add_peer_call(root, "POST", kind::CLIENT, peer, "virtual_node");
                self.traffic.spans.push(call);
            }
        }
    }

    /// Records a call to an uninstrumented server, and returns its span.
    fn add_peer_call(
        &mut self,
        root: &FleetSpan,
        name: &str,
        kind: i32,
        peer: FleetPeer,
        connection_type: &'static str,
    ) -> FleetSpan {
        let mut call = self.new_child(root, name, kind);
        call.span.attributes = peer.attributes;
        self.add_call(service_name(self.service), peer.node, connection_type, &[&call]);
        call
    }

    /// Records a call, which has failed if one of its `sides` has.
    fn add_call(
        &mut self,
        client: String,
        server: String,
        connection_type: &'static str,
        sides: &[&FleetSpan],
    ) {
        let failed = sides.iter().any(|side| side.span.status == status::ERROR);
        let call = FleetCall { client, server, connection_type, failed, wait_nanos: None };
        self.traffic.calls.push(call);
    }

    /// Adds two spans that end up in different requests if their trace is split.
    fn add_pair(&mut self, caller: FleetSpan, callee: FleetSpan) {
        self.traffic.spans.extend([caller, FleetSpan { is_late: true, ..callee }]);
    }

    fn new_consumer(&mut self, producer: &FleetSpan, service: u64) -> FleetSpan {
        let mut consumer = self.new_child(producer, "process", kind::CONSUMER);
        let span = &mut consumer.span;
        let duration = span.end - span.start;
        span.start = producer.span.end + self.rng.between(1, 80) * MILLISECOND;
        span.end = span.start + duration;
        span.attributes.clone_from(&producer.span.attributes);
        FleetSpan { service, ..consumer }
    }

    /// A child in the same service that covers the middle of its parent.
    fn new_child(&mut self, parent: &FleetSpan, name: &str, kind: i32) -> FleetSpan {
        let duration = parent.span.end - parent.span.start;
        let start = parent.span.start + duration / 8;
        let mut span = self.new_span(name.to_owned(), kind, start, (duration * 3 / 4) | 1);
        span.parent = Some(parent.span.span_id);
        FleetSpan { span, is_late: false, ..*parent }
    }

    fn new_span(
        &mut self,
        name: String,
        kind: i32,
        start: u64,
        duration: u64,
    ) -> GeneratedSpan<'static> {
        GeneratedSpan {
            span_id: SpanId(self.rng.id()),
            parent: None,
            name: name.into(),
            kind,
            start,
            end: start + duration,
            attributes: Vec::new(),
            events: Vec::new(),
            links: Vec::new(),
            status: match self.rng.below(100) {
                0..4 => status::ERROR,
                4..8 => status::OK,
                _ => status::UNSET,
            },
            status_message: "".into(),
            resource: 0,
            scope: 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::spec::tests::small_spec;
    use super::super::topology::dependencies;
    use super::*;

    #[test]
    fn traffic_is_determined_by_seed_round_and_service() {
        let generate = |seed, round| {
            let spec = FleetSpec { seed, ..small_spec(20) };
            generate_traffic(&spec, round, 5, &dependencies(&spec)[5])
        };
        assert_eq!(generate(1, 0), generate(1, 0));
        assert_ne!(generate(1, 0), generate(2, 0));
        assert_ne!(generate(1, 0), generate(1, 1));
    }

    #[test]
    fn some_traces_are_split_between_requests() {
        let spec = small_spec(100);
        let is_split = |(service, own): &(u64, Vec<FleetDependency>)| {
            let spans = generate_traffic(&spec, 0, *service, own).spans;
            let has_early_part = |late: &FleetSpan| {
                spans.iter().any(|span| span.trace_id == late.trace_id && !span.is_late)
            };
            spans.iter().filter(|span| span.is_late).any(has_early_part)
        };
        assert!((0..).zip(dependencies(&spec)).filter(is_split).count() > 10);
    }
}
