//! A data set that is close to the worst case for rollups: each round of its traffic visits every
//! operation and every edge of the service map, within one minute.
//!
//! Every service is called by users, has a database, a cache and a topic, and calls other services
//! directly. So it has the same traffic in fleets of every size.

use std::ops::Range;

use clew_model::TraceId;
use clew_model::otlp::writer::encode_resource;
use clew_model::time::{MINUTE_NANOS, SECOND_NANOS};

use super::DataSet;
use super::attributes::AttributeGenerator;
use super::rng::WorkloadRng;
use super::shape::{self, SpanRole};
use super::span::{GeneratedAttribute, GeneratedTrace};
use super::topology::{
    InstanceResource, PRODUCTION_ENVIRONMENT, ServiceRoute, ServiceTopology, SimulatedService,
    TOPOLOGY_STREAM, Topic, make_database,
};
use super::vocabulary::{LANGUAGES, NOUNS};

/// So many of the first services have IDs in their span names.
pub const ID_SERVICES: usize = 3;
/// Span names with IDs are this prefix and a number.
pub const ID_NAME_PREFIX: &str = "GET /item/";
/// The edges of a service that are not direct calls: from users, and to its database, its cache and
/// the consumer of its topic.
pub const INDIRECT_EDGES: u64 = 4;
const ENVIRONMENTS: [&str; 2] = [PRODUCTION_ENVIRONMENT, "staging"];

/// Spans of a wave, as positions of trace and span.
type SpanPositions = Vec<(usize, usize)>;

/// The parameters that only the data set of a fleet has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FleetTraffic {
    /// Server operations per service.
    pub operations: u64,
    /// Distinct edges of the service map: from [`INDIRECT_EDGES`] per service to the square of the
    /// number of services.
    pub edges: u64,
    /// Distinct span names per round of each service that has IDs in its names.
    pub id_names: u64,
    pub rounds: u64,
    /// The rounds are spread evenly over this many minutes.
    pub minutes: u64,
}

impl FleetTraffic {
    pub fn data_set(self, seed: u64, services: u64, base_unix_nanos: u64) -> DataSet {
        const WAVE_SPANS: u64 = 1000;
        let trace_spans = 1 + 2 * self.edges / (services * self.operations);
        let round_traces = self.round_traces(services);
        DataSet {
            seed,
            base_unix_nanos,
            services: to_index(services),
            concurrent_traces: (WAVE_SPANS / trace_spans).clamp(1, round_traces),
            fleet: Some(self),
            ..DataSet::reference(self.rounds * round_traces)
        }
    }

    fn round_traces(self, services: u64) -> u64 {
        services * self.operations + ID_SERVICES as u64 * self.id_names
    }

    /// The waves that begin in a round.
    pub fn round_waves(self, data_set: &DataSet, round: u64) -> Range<u64> {
        let traces = self.round_traces(data_set.services as u64);
        let first_wave = |round: u64| (round * traces).div_ceil(data_set.concurrent_traces);
        first_wave(round)..first_wave(round + 1)
    }

    pub(crate) fn topology(self, seed: u64, count: usize) -> ServiceTopology {
        let mut rng = WorkloadRng::new(seed, TOPOLOGY_STREAM);
        // All services call others at the same distances, so each is called about equally often.
        // Distance 1 is reserved for topics.
        let mut distances: Vec<usize> = (2..count).collect();
        rng.shuffle(&mut distances);
        let direct_edges = to_index(self.edges - INDIRECT_EDGES * count as u64);
        let (mut services, mut resources) = (Vec::new(), Vec::new());
        for index in 0..count {
            let (name, noun) = (fleet_service_name(index), NOUNS[index % NOUNS.len()]);
            let callees = direct_edges / count + usize::from(index < direct_edges % count);
            resources.extend((0..ENVIRONMENTS.len()).map(|at| make_resource(&name, index, at)));
            services.push(SimulatedService {
                host: format!("{name}.svc"),
                name,
                language: index % LANGUAGES.len(),
                grpc: false,
                first_resource: index * ENVIRONMENTS.len(),
                instances: 1,
                routes: (0..self.operations).map(make_route).collect(),
                callees: distances[..callees].iter().map(|by| (index + by) % count).collect(),
                database: Some(make_database(&mut rng, noun, "fleet")),
                cache: true,
                topic: Some(Topic::new(format!("{noun}.jobs"), (index + 1) % count)),
            });
        }
        ServiceTopology { services, resources, entries: Vec::new() }
    }

    /// The traces of a wave and its two requests. The second has the spans that are held back.
    pub(crate) fn generate_wave<'w>(
        self,
        topology: &'w ServiceTopology,
        data_set: &DataSet,
        wave: u64,
    ) -> (Vec<GeneratedTrace<'w>>, [SpanPositions; 2]) {
        let rng = &mut WorkloadRng::new(data_set.seed, wave);
        let (services, operations) = (data_set.services as u64, self.operations);
        let round_traces = self.round_traces(services);
        let (mut traces, mut requests) = (Vec::new(), [Vec::new(), Vec::new()]);
        for number in data_set.wave_traces(wave) {
            // A round has a trace for each operation, followed by those with IDs in their names.
            let (round, position) = (number / round_traces, number % round_traces);
            let (service, operation, item) = match position.checked_sub(services * operations) {
                None => (position / operations, position % operations, None),
                Some(at) => {
                    (at / self.id_names, 0, Some(round * self.id_names + at % self.id_names))
                }
            };
            // All spans of the trace start well inside the minute.
            let start = data_set.base_unix_nanos
                + round * self.minutes / self.rounds * MINUTE_NANOS
                + rng.between(SECOND_NANOS, 45 * SECOND_NANOS);
            // The operations of a service take turns in calling its dependencies.
            let is_called =
                |dependency| item.is_none() && (round + dependency) % operations == operation;
            let (service, route) = (to_index(service), to_index(operation));
            let nodes = shape::draw_visit(topology, rng, service, route, start, is_called);
            let id = TraceId(rng.id());
            let mut spans =
                AttributeGenerator::new(topology, rng, id).generate_spans(&nodes, &mut None);
            if let Some(item) = item {
                spans[0].name = format!("{ID_NAME_PREFIX}{}", 100_000 + item).into();
                spans[0].attributes.retain(|(key, _)| *key != "http.route");
            }
            let environment = usize::from(rng.chance(250));
            spans.iter_mut().for_each(|span| span.resource += environment);
            // In a split trace, either the spans below the calls arrive late, or all others do.
            let (is_split, is_root_late) = (rng.chance(100), rng.chance(500));
            for (at, node) in nodes.iter().enumerate() {
                let is_callee =
                    at > 0 && matches!(node.role, SpanRole::Server | SpanRole::Consumer);
                requests[usize::from(is_split && is_callee != is_root_late)]
                    .push((traces.len(), at));
            }
            traces.push(GeneratedTrace { id, spans });
        }
        (traces, requests)
    }
}

/// Names have a fixed width, so that none is a prefix of another.
pub fn fleet_service_name(position: usize) -> String {
    format!("service-{position:04}")
}

fn to_index(number: u64) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}

/// Paths have neither digits nor hexadecimal letters, so that they never look like IDs.
fn make_route(number: u64) -> ServiceRoute {
    let letter = |digit: u64| char::from(b'g' + u8::try_from(digit % 20).unwrap_or(0));
    let template =
        format!("/api/{}{}{}", letter(number / 400), letter(number / 20), letter(number));
    let span_name = format!("GET {template}");
    ServiceRoute { method: "GET", template, span_name, ..ServiceRoute::default() }
}

/// Staging runs a newer version than production.
fn make_resource(name: &str, service: usize, environment: usize) -> InstanceResource {
    let version = format!("1.{}.{environment}", service % 7);
    let environment = ENVIRONMENTS[environment];
    let key =
        if service % 3 == 1 { "deployment.environment" } else { "deployment.environment.name" };
    let attributes: Vec<GeneratedAttribute<'static>> = vec![
        ("service.name", name.to_owned().into()),
        ("service.version", version.into()),
        (key, environment.into()),
    ];
    let bytes = encode_resource(&attributes);
    InstanceResource { service, environment, attributes, bytes, clock_skew: 0 }
}
