//! The services of a fleet and their dependencies.
//!
//! Every service is called by users, has a database, has a queue or an external API, and calls
//! other services directly. Its index determines the kinds of these dependencies, so it has the
//! same traffic in fleets of every size.

use clew_workload::{GeneratedAttribute, WorkloadRng};

use super::spec::FleetSpec;

/// The services with the first indexes have IDs in their span names.
pub(super) const ID_SERVICES: u64 = 3;
/// The service that single-service queries and SLOs select. It has a queue with a child consumer.
pub(super) const SAMPLE_SERVICE: u64 = 4;
pub(super) const ENVIRONMENTS: [&str; 2] = ["production", "staging"];
/// Traces use the RNG streams from zero upwards.
const TOPOLOGY_STREAM: u64 = u64::MAX;

/// Something that a service calls.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FleetDependency {
    /// An instrumented service.
    Service(u64),
    Database,
    /// A queue whose consumer span is a child of the producer span.
    QueueWithChildConsumer(u64),
    /// A queue whose consumer starts a new trace, with a link to the producer span.
    QueueWithLinkedConsumer(u64),
    /// A queue without an instrumented consumer.
    QueueWithoutConsumer,
    /// An uninstrumented HTTP server.
    ExternalApi,
}

/// The dependencies of each service. Together with the calls from users, they are `spec.edges`
/// distinct edges.
pub(super) fn dependencies(spec: &FleetSpec) -> Vec<Vec<FleetDependency>> {
    let count = spec.services;
    let indirect = |service: u64| match service % 4 {
        0 => FleetDependency::QueueWithChildConsumer((service + 1) % count),
        1 => FleetDependency::QueueWithLinkedConsumer((service + 1) % count),
        2 => FleetDependency::QueueWithoutConsumer,
        _ => FleetDependency::ExternalApi,
    };
    let mut all: Vec<_> =
        (0..count).map(|service| vec![FleetDependency::Database, indirect(service)]).collect();
    // A linked consumer has an edge of its own, from the queue.
    let has_linked_consumer = |service: u64| service % 4 == 1;
    let direct_total = spec.edges - 3 * count;
    // All services call others at the same distances, so each is called about equally often.
    // Distance 1 is reserved for queues.
    let mut distances: Vec<u64> = (2..count).collect();
    WorkloadRng::new(spec.seed, TOPOLOGY_STREAM).shuffle(&mut distances);
    for (service, own) in (0..).zip(&mut all) {
        let share = direct_total / count + u64::from(service < direct_total % count);
        let direct = share - u64::from(has_linked_consumer(service));
        let callees = (0..direct).zip(&distances).map(|(_, distance)| (service + distance) % count);
        own.extend(callees.map(FleetDependency::Service));
    }
    all
}

/// Names have a fixed width, so that none is a prefix of another.
pub(super) fn service_name(service: u64) -> String {
    format!("service-{service:04}")
}

/// The names have neither digits nor hexadecimal letters, so that they never look like IDs.
pub(super) fn operation_name(operation: u64) -> String {
    let letter = |digit: u64| char::from(b'g' + u8::try_from(digit % 20).unwrap_or(0));
    format!("GET /api/{}{}{}", letter(operation / 400), letter(operation / 20), letter(operation))
}

/// Staging runs a newer version than production.
pub(super) fn service_version(service: u64, environment: usize) -> String {
    format!("1.{}.{environment}", service % 7)
}

pub(super) fn resource_attributes(
    service: u64,
    environment: usize,
) -> Vec<GeneratedAttribute<'static>> {
    let environment_key = match service % 3 {
        1 => "deployment.environment",
        _ => "deployment.environment.name",
    };
    vec![
        ("service.name", service_name(service).into()),
        ("service.version", service_version(service, environment).into()),
        (environment_key, ENVIRONMENTS[environment].into()),
    ]
}

/// An uninstrumented server: how spans describe it, and the name that it must have in the map.
pub(super) struct FleetPeer {
    pub(super) node: String,
    pub(super) attributes: Vec<GeneratedAttribute<'static>>,
}

/// Whether the database client of the service sends HTTP requests that have spans of their own.
pub(super) fn has_http_database(service: u64) -> bool {
    service % 6 == 5
}

/// The database of a service. The variants cover each way in which a database gets its name.
pub(super) fn database_peer(service: u64) -> FleetPeer {
    let own = service_name(service);
    let (name, host) = (format!("{own}-db"), format!("{own}.db.internal"));
    let (node, attributes): (&str, &[(&'static str, &str)]) = match service % 6 {
        0 => (&name, &[("db.system", "mysql"), ("db.name", &name), ("server.address", &host)]),
        1 => (
            &host,
            &[("db.system.name", "redis"), ("db.namespace", "0"), ("server.address", &host)],
        ),
        2 => (&host, &[("db.system", "mysql"), ("db.name", &own), ("net.peer.name", &host)]),
        3 => (
            &name,
            &[("db.system.name", "postgresql"), ("db.namespace", &own), ("peer.service", &name)],
        ),
        4 => (
            &name,
            &[
                ("db.system.name", "mongodb"),
                ("db.namespace", "main"),
                ("service.peer.name", &name),
            ],
        ),
        _ => (&name, &[("db.system.name", "elasticsearch"), ("db.namespace", &name)]),
    };
    peer(node, attributes)
}

/// The queue that a service publishes to. Half of the queues have a template.
pub(super) fn queue_peer(service: u64) -> FleetPeer {
    let name = format!("{}.events.eu", service_name(service));
    let template = format!("{}.events.{{region}}", service_name(service));
    let attributes = [
        ("messaging.system", "kafka"),
        ("messaging.destination.name", &name),
        ("messaging.destination.template", &template),
    ];
    if service % 8 < 4 { peer(&template, &attributes) } else { peer(&name, &attributes[..2]) }
}

pub(super) fn external_peer(service: u64) -> FleetPeer {
    let name = format!("{}-partner", service_name(service));
    peer(&name, &[("peer.service", &name), ("server.address", "api.partner.example")])
}

fn peer(node: &str, attributes: &[(&'static str, &str)]) -> FleetPeer {
    let attributes = attributes.iter().map(|(key, value)| (*key, (*value).to_owned().into()));
    FleetPeer { node: node.to_owned(), attributes: attributes.collect() }
}
