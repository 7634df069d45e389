//! The simulated system: services with their routes, databases and instances, and the call graph.
//! It depends only on the seed and the number of services.

use clew_model::otlp::writer::{encode_resource, encode_scope};

use super::rng::WorkloadRng;
use super::span::{GeneratedAttribute, GeneratedValue};
use super::vocabulary::{LANGUAGES, NAMESPACES, NOUNS, REGIONS, ROLES, ZONES};

/// The RNG stream of the topology. Waves use the streams from zero upwards.
pub(crate) const TOPOLOGY_STREAM: u64 = u64::MAX;
const PODS_STREAM: u64 = u64::MAX - 3;
/// The environment of all instances, except some of a fleet.
pub const PRODUCTION_ENVIRONMENT: &str = "production";

/// A system of services.
#[derive(Debug)]
pub struct ServiceTopology {
    /// The services; calls go from lower positions to higher ones only.
    pub services: Vec<SimulatedService>,
    /// One per instance of a service.
    pub resources: Vec<InstanceResource>,
    /// Positions of the services where traces begin.
    pub entries: Vec<usize>,
}

#[derive(Debug)]
pub struct SimulatedService {
    /// `service.name`.
    pub name: String,
    /// Its host name.
    pub host: String,
    /// Which of [`LANGUAGES`] it is written in.
    pub language: usize,
    /// Whether it is called over gRPC rather than HTTP.
    pub grpc: bool,
    /// Position of the resource of its first instance.
    pub first_resource: usize,
    /// How many instances it has.
    pub instances: usize,
    /// Its operations; never empty.
    pub routes: Vec<ServiceRoute>,
    /// Positions of the services it calls.
    pub callees: Vec<usize>,
    /// Its database, if it has one.
    pub database: Option<Database>,
    /// Whether it uses a cache.
    pub cache: bool,
    /// The topic that it publishes to, if any.
    pub topic: Option<Topic>,
}

/// An operation of a service.
#[derive(Debug, Default)]
pub struct ServiceRoute {
    /// The HTTP method.
    pub method: &'static str,
    /// The path with `{id}` in it.
    pub template: String,
    /// Method and path: the name of the server span.
    pub span_name: String,
    /// The function that handles it, with its module.
    pub function: String,
    /// The gRPC service.
    pub rpc_service: String,
    /// The gRPC method.
    pub rpc_method: String,
    /// `service/method`: the name of the spans of a gRPC call.
    pub rpc_name: String,
}

/// A database and the statements that it receives.
#[derive(Debug)]
pub struct Database {
    /// `db.system`.
    pub system: &'static str,
    /// `db.name`.
    pub name: String,
    pub host: String,
    pub port: i64,
    /// Never empty.
    pub statements: Vec<Statement>,
}

/// A statement, as an instrumentation prints it.
#[derive(Debug)]
pub struct Statement {
    /// `db.operation`.
    pub operation: &'static str,
    /// The table or collection.
    pub table: String,
    /// The text with placeholders.
    pub text: String,
    /// Whether it returns many rows rather than one.
    pub lists: bool,
    /// The operation, database and table.
    pub span_name: String,
}

/// A message queue between two services.
#[derive(Debug)]
pub struct Topic {
    pub name: String,
    /// `publish` and its name.
    pub publish_name: String,
    /// `process` and its name.
    pub process_name: String,
    /// Position of the service that reads it.
    pub consumer: usize,
}

impl Topic {
    pub(crate) fn new(name: String, consumer: usize) -> Topic {
        let (publish_name, process_name) = (format!("publish {name}"), format!("process {name}"));
        Topic { name, publish_name, process_name, consumer }
    }
}

/// The resource of one instance of a service.
#[derive(Debug)]
pub struct InstanceResource {
    /// Position of the service.
    pub service: usize,
    pub environment: &'static str,
    pub attributes: Vec<GeneratedAttribute<'static>>,
    /// The encoded `Resource` message.
    pub bytes: Vec<u8>,
    /// How far its clock is ahead of the others, in nanoseconds.
    pub clock_skew: i64,
}

impl ServiceTopology {
    /// Generates a topology with `services` services, at least 2.
    pub fn new(seed: u64, services: usize) -> ServiceTopology {
        let services = services.max(2);
        let mut rng = WorkloadRng::new(seed, TOPOLOGY_STREAM);
        let mut topology =
            ServiceTopology { services: Vec::new(), resources: Vec::new(), entries: Vec::new() };
        for index in 0..services {
            let service = make_service(&mut rng, index, services, topology.resources.len());
            for instance in 0..service.instances {
                let resource = make_resource(&mut rng, &service, index, instance);
                topology.resources.push(resource);
            }
            topology.services.push(service);
        }
        topology.entries = (0..(services / 10).max(2)).collect();
        topology
    }

    /// Lets traces begin at every service and continue through a queue, and replaces the instances
    /// with `pods` pods. Services have more of them the more traces begin there.
    pub(super) fn scale_out(&mut self, seed: u64, pods: usize) {
        let (mut rng, count) = (WorkloadRng::new(seed, PODS_STREAM), self.services.len());
        let mut instances = vec![1; count];
        (count..pods).for_each(|_| instances[rng.skewed(count)] += 1);
        self.entries = (0..count).collect();
        self.resources.clear();
        for (index, service) in self.services.iter_mut().enumerate() {
            service.first_resource = self.resources.len();
            service.instances = instances[index];
            let jobs = || Topic::new(format!("{}.jobs", service.name), (index + 1) % count);
            service.topic.get_or_insert_with(jobs);
            for instance in 0..service.instances {
                self.resources.push(make_resource(&mut rng, service, index, instance));
            }
        }
    }

    /// Adds an instance of a service that differs from the first one by an attribute of its
    /// resource.
    pub(super) fn deploy(&mut self, service: &str, (key, value): GeneratedAttribute<'static>) {
        let Some(service) = self.services.iter().find(|candidate| candidate.name == service) else {
            return;
        };
        let first = &self.resources[service.first_resource];
        let mut attributes = first.attributes.clone();
        attributes.retain(|(name, _)| *name != key);
        attributes.push((key, value));
        let bytes = encode_resource(&attributes);
        let resource = InstanceResource { attributes, bytes, ..*first };
        self.resources.push(resource);
    }

    /// The instrumentation scope at `position`: name and version.
    pub fn scope(position: usize) -> (&'static str, &'static str) {
        let language = &LANGUAGES[(position / SCOPES) % LANGUAGES.len()];
        language.scopes[position % SCOPES]
    }

    /// The name of the service that reported under `resource`.
    pub fn service_name(&self, resource: usize) -> &str {
        &self.services[self.resources[resource].service].name
    }
}

/// How many instrumentation scopes a language has.
pub(crate) const SCOPES: usize = 5;

fn make_service(
    rng: &mut WorkloadRng,
    index: usize,
    count: usize,
    first_resource: usize,
) -> SimulatedService {
    let noun = NOUNS[index % NOUNS.len()];
    let generation = index / NOUNS.len();
    let name = match generation {
        0 => noun.to_owned(),
        1..=10 => format!("{noun}-{}", ROLES[generation - 1]),
        _ => format!("{noun}-{}-{}", ROLES[generation % ROLES.len()], generation / ROLES.len()),
    };
    let namespace = NAMESPACES[index % NAMESPACES.len()];
    let language = rng.index(LANGUAGES.len());
    // The last third of the services only call databases and caches.
    let callees = if index < count * 2 / 3 { make_callees(rng, index, count) } else { Vec::new() };
    let database = rng.chance(750).then(|| make_database(rng, noun, namespace));
    let consumer = index + 1 + rng.index((count - index).saturating_sub(1).max(1));
    let topic = (index + 1 < count && rng.chance(350)).then(|| {
        let topic = format!("{noun}.{}", rng.pick(&["created", "changed", "requested"]));
        Topic::new(topic, consumer)
    });
    SimulatedService {
        host: format!("{name}.{namespace}.svc"),
        language,
        // Entry services are called by browsers, so they use HTTP.
        grpc: index > 1 && rng.chance(300),
        first_resource,
        instances: rng.index(2) + 1,
        routes: make_routes(rng, index, LANGUAGES[language].package),
        callees,
        database,
        cache: rng.chance(400),
        topic,
        name,
    }
}

fn make_callees(rng: &mut WorkloadRng, index: usize, count: usize) -> Vec<usize> {
    let below = count - index - 1;
    let mut callees: Vec<usize> =
        (0..rng.between(2, 5)).map(|_| index + 1 + rng.skewed(below)).collect();
    callees.sort_unstable();
    callees.dedup();
    callees
}

fn make_routes(rng: &mut WorkloadRng, index: usize, package: &str) -> Vec<ServiceRoute> {
    const SHAPES: [(&str, &str, &str); 10] = [
        ("GET", "", "List"),
        ("POST", "", "Create"),
        ("GET", "/{id}", "Get"),
        ("GET", "/{id}/items", "ListItems"),
        ("PUT", "/{id}", "Replace"),
        ("GET", "/search", "Search"),
        ("POST", "/{id}/confirm", "Confirm"),
        ("DELETE", "/{id}", "Delete"),
        ("PATCH", "/{id}/status", "SetStatus"),
        ("GET", "/{id}/history", "History"),
    ];
    let noun = NOUNS[index % NOUNS.len()];
    let version = rng.between(1, 3);
    let mut title = noun.to_owned();
    title[..1].make_ascii_uppercase();
    let count = 4 + rng.index(SHAPES.len() - 5);
    SHAPES[..count]
        .iter()
        .map(|(method, tail, verb)| {
            let template = format!("/api/v{version}/{noun}{tail}");
            let rpc_service = format!("shop.{noun}.v{version}.{title}Service");
            ServiceRoute {
                method,
                span_name: format!("{method} {template}"),
                template,
                function: format!("{package}{title}Controller.{}{}", verb.to_lowercase(), title),
                rpc_name: format!("{rpc_service}/{verb}"),
                rpc_service,
                rpc_method: (*verb).to_owned(),
            }
        })
        .collect()
}

pub(crate) fn make_database(rng: &mut WorkloadRng, noun: &str, namespace: &str) -> Database {
    let (system, port) = *rng.pick(&[
        ("postgresql", 5432),
        ("postgresql", 5432),
        ("postgresql", 5432),
        ("mysql", 3306),
        ("mongodb", 27017),
    ]);
    let name = format!("{noun}_prod");
    let tables = [noun.to_owned(), format!("{noun}_items")];
    let mut statements = Vec::new();
    for table in tables {
        let texts = [
            ("SELECT", format!("SELECT id, status, total, updated_at FROM {table} WHERE id = $1")),
            (
                "SELECT",
                format!(
                    "SELECT id, status FROM {table} WHERE owner = $1 ORDER BY id DESC LIMIT $2"
                ),
            ),
            ("INSERT", format!("INSERT INTO {table} (owner, status, total) VALUES ($1, $2, $3)")),
            ("UPDATE", format!("UPDATE {table} SET status = $2, updated_at = $3 WHERE id = $1")),
            ("DELETE", format!("DELETE FROM {table} WHERE updated_at < $1")),
        ];
        for (operation, text) in texts {
            statements.push(Statement {
                operation,
                table: table.clone(),
                lists: text.contains("LIMIT"),
                text,
                span_name: format!("{operation} {name}.{table}"),
            });
        }
    }
    Database { system, host: format!("{noun}-db.{namespace}.internal"), name, port, statements }
}

fn make_resource(
    rng: &mut WorkloadRng,
    service: &SimulatedService,
    index: usize,
    instance: usize,
) -> InstanceResource {
    let language = &LANGUAGES[service.language];
    let region = *rng.pick(&REGIONS);
    let suffix = rng.below(1 << 20);
    let node = rng.below(64);
    // However many pods a service has, they run at most two versions.
    let patch = instance / 2 % 2;
    let mut attributes: Vec<GeneratedAttribute<'static>> = vec![
        ("service.name", service.name.clone().into()),
        ("service.namespace", NAMESPACES[index % NAMESPACES.len()].into()),
        ("service.version", format!("{}.{}.{}", index % 4 + 1, index % 17, patch).into()),
        ("service.instance.id", uuid(rng).into()),
        ("deployment.environment.name", PRODUCTION_ENVIRONMENT.into()),
        ("k8s.pod.name", format!("{}-{suffix:05x}-{instance}", service.name).into()),
        ("k8s.node.name", format!("node-{node:02}.{region}").into()),
        ("host.name", format!("ip-10-3-{node}-{}", 10 + instance).into()),
        ("telemetry.sdk.language", language.name.into()),
        ("telemetry.sdk.name", "opentelemetry".into()),
        ("telemetry.sdk.version", language.sdk_version.into()),
        ("cloud.region", region.into()),
    ];
    if index.is_multiple_of(3) {
        let zone = format!("{region}{}", rng.pick(&ZONES));
        attributes.push(("cloud.availability_zone", GeneratedValue::from(zone)));
    }
    if index.is_multiple_of(4) {
        #[allow(clippy::cast_possible_wrap, reason = "a small number")]
        attributes.push(("process.pid", GeneratedValue::Int(rng.between(1, 40_000) as i64)));
    }
    let bytes = encode_resource(&attributes);
    // One instance in ten has a clock that is off by up to 5 ms.
    #[allow(clippy::cast_possible_wrap, reason = "at most ten million")]
    let off = rng.below(10_000_001) as i64 - 5_000_000;
    let clock_skew = if rng.chance(100) { off } else { 0 };
    InstanceResource {
        service: index,
        environment: PRODUCTION_ENVIRONMENT,
        attributes,
        bytes,
        clock_skew,
    }
}

/// A version 4 UUID.
pub(crate) fn uuid(rng: &mut WorkloadRng) -> String {
    let (high, low) = (rng.bits(), rng.bits());
    format!(
        "{:08x}-{:04x}-4{:03x}-{:04x}-{:012x}",
        high >> 32,
        high >> 16 & 0xffff,
        high & 0xfff,
        low >> 48 & 0x3fff | 0x8000,
        low & 0xffff_ffff_ffff
    )
}

/// The encoded `InstrumentationScope` at `position`.
pub(crate) fn scope_bytes(position: usize) -> Vec<u8> {
    let (name, version) = ServiceTopology::scope(position);
    encode_scope(name, version)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn a_topology_is_determined_by_its_seed() {
        let print = |seed| format!("{:?}", ServiceTopology::new(seed, 50));
        assert_eq!(print(1), print(1));
        assert_ne!(print(1), print(2));
    }

    #[test]
    fn calls_go_down_only_and_names_are_unique() {
        for count in [10, 20, 333, 2000] {
            let topology = ServiceTopology::new(5, count);
            let names: BTreeSet<_> = topology.services.iter().map(|s| &s.name).collect();
            assert_eq!(names.len(), count);
            for (index, service) in topology.services.iter().enumerate() {
                assert!(service.callees.iter().all(|&to| to > index && to < count));
                assert!(service.topic.as_ref().is_none_or(|t| t.consumer > index));
                assert!(service.topic.as_ref().is_none_or(|t| t.consumer < count));
                let instances = service.first_resource..service.first_resource + service.instances;
                assert!(instances.into_iter().all(|r| topology.resources[r].service == index));
            }
        }
    }

    #[test]
    fn resources_have_about_twelve_attributes() {
        let topology = ServiceTopology::new(5, 20);
        let total: usize = topology.resources.iter().map(|r| r.attributes.len()).sum();
        let mean = total as f64 / topology.resources.len() as f64;
        assert!((12.0..13.0).contains(&mean), "{mean}");
    }
}
