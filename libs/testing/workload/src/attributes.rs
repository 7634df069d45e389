//! Generates the content of spans: attributes by the OpenTelemetry semantic conventions, some of
//! them unique per span, and events, links and status.

use clew_model::otlp::view::{kind, status};
use clew_model::{SpanId, TraceId};

use super::rng::WorkloadRng;
use super::shape::{PlannedSpan, SpanRole};
use super::span::{
    GeneratedAttribute, GeneratedEvent, GeneratedLink, GeneratedSpan, GeneratedValue,
};
use super::topology::{
    Database, SCOPES, ServiceRoute, ServiceTopology, SimulatedService, Statement, uuid,
};
use super::vocabulary::{ACCEPT_LANGUAGES, EXCEPTIONS, EXTERNALS, LANGUAGES, NOTES, USER_AGENTS};

/// The number of users. The first ones are the busiest.
pub(crate) const USERS: usize = 10_000;

/// The size of an instance's thread pool.
const THREADS: u64 = 4;
/// How many connections an instance keeps open to another service.
const CONNECTIONS: u64 = 4;
/// The first ephemeral port.
const FIRST_PORT: u64 = 32_768;

/// Generates the attributes of one trace, and holds the values that its spans share.
pub(crate) struct AttributeGenerator<'w, 'd> {
    pub(crate) topology: &'w ServiceTopology,
    pub(crate) rng: &'d mut WorkloadRng,
    trace_id: TraceId,
    user: String,
    session: String,
    client: String,
    order: String,
    /// The ID of the requested entity, which appears in paths and statements.
    entity: u64,
    tier: &'static str,
    /// Chooses the instances, threads and connections that serve this trace.
    salt: u64,
}

/// Positions of a language's instrumentation scopes.
mod scope {
    pub(super) const SERVER: usize = 0;
    pub(super) const CLIENT: usize = 1;
    pub(super) const RPC: usize = 2;
    pub(super) const DATABASE: usize = 3;
    pub(super) const OWN: usize = 4;
}

impl<'w, 'd> AttributeGenerator<'w, 'd> {
    pub(crate) fn new(
        topology: &'w ServiceTopology,
        rng: &'d mut WorkloadRng,
        trace_id: TraceId,
    ) -> Self {
        let user = user_name(rng.skewed(USERS));
        let session = format!("{:012x}", rng.below(1 << 48));
        let client = format!("203.0.113.{}", rng.below(256));
        let order = format!("ord-{:08}", rng.below(100_000_000));
        let entity = rng.below(1_000_000);
        let tier = *rng.pick(&["free", "plus", "business"]);
        let salt = rng.bits();
        AttributeGenerator {
            topology,
            rng,
            trace_id,
            user,
            session,
            client,
            order,
            entity,
            tier,
            salt,
        }
    }

    /// Generates the spans for `nodes`. `last_producer` is a producer span of an earlier trace, for
    /// consumers to link to, and is updated to the last producer of this trace.
    pub(crate) fn generate_spans(
        &mut self,
        nodes: &[PlannedSpan],
        last_producer: &mut Option<(TraceId, SpanId)>,
    ) -> Vec<GeneratedSpan<'w>> {
        let mut spans: Vec<GeneratedSpan<'w>> = Vec::with_capacity(nodes.len());
        for node in nodes {
            let parent = node.parent.map(|index| spans[index].span_id);
            let mut span = self.span(node, parent);
            match (node.role, parent) {
                (SpanRole::Producer, _) => *last_producer = Some((self.trace_id, span.span_id)),
                (SpanRole::Consumer, Some(sender)) => {
                    let own = (self.trace_id, sender);
                    let (trace_id, span_id) =
                        last_producer.filter(|_| self.rng.chance(300)).unwrap_or(own);
                    let attributes =
                        vec![("messaging.batch.message_count", GeneratedValue::Int(1))];
                    span.links.push(GeneratedLink { trace_id, span_id, attributes });
                }
                _ => {}
            }
            spans.push(span);
        }
        spans
    }

    fn span(&mut self, node: &PlannedSpan, parent: Option<SpanId>) -> GeneratedSpan<'w> {
        let service = &self.topology.services[node.service];
        let resource = service.first_resource + self.instance(node.service, service.instances);
        let skew = self.topology.resources[resource].clock_skew;
        let language = service.language * SCOPES;
        let mut attributes: Vec<GeneratedAttribute<'w>> = Vec::with_capacity(18);
        let (name, kind, scope) = match node.role {
            SpanRole::Server => self.describe_server(node, service, &mut attributes),
            SpanRole::Client => self.describe_client(node, &mut attributes),
            SpanRole::External => self.describe_external(node, &mut attributes),
            SpanRole::Database => self.describe_database(node, service, &mut attributes),
            SpanRole::Cache => self.describe_cache(node, &mut attributes),
            SpanRole::Internal => self.describe_internal(service, &mut attributes),
            SpanRole::Producer => self.describe_message(service, true, &mut attributes),
            SpanRole::Consumer => {
                let sender = &self.topology.services[node.peer];
                self.describe_message(sender, false, &mut attributes)
            }
        };
        self.add_identity(node, service, &mut attributes);
        let mut span = GeneratedSpan {
            span_id: SpanId(self.rng.id()),
            parent,
            name: name.into(),
            kind,
            start: node.start.saturating_add_signed(skew),
            end: node.end.saturating_add_signed(skew),
            attributes,
            events: Vec::new(),
            links: Vec::new(),
            status: status::UNSET,
            status_message: "".into(),
            resource,
            scope: language + scope,
        };
        self.set_outcome(node, service, &mut span);
        span
    }

    /// The instance of a service that handles this trace.
    #[allow(clippy::cast_possible_truncation, reason = "a remainder of a small number")]
    fn instance(&self, service: usize, instances: usize) -> usize {
        self.sticky_choice(service, instances as u64) as usize
    }

    /// A number below `count` that is constant for a service within a trace, like the choice of a
    /// thread or a pooled connection.
    fn sticky_choice(&self, service: usize, count: u64) -> u64 {
        let mixed = (self.salt ^ service as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        (mixed >> 32) % count
    }

    fn describe_server(
        &mut self,
        node: &PlannedSpan,
        service: &'w SimulatedService,
        out: &mut Vec<GeneratedAttribute<'w>>,
    ) -> (&'w str, i32, usize) {
        let route = &service.routes[node.choice];
        let rpc = service.grpc;
        if rpc {
            self.add_rpc(route, node.failed, out);
        } else {
            self.add_http(route, node.failed, out);
            out.push(("http.route", route.template.as_str().into()));
            out.push(("url.scheme", "https".into()));
            out.push(("http.response.body.size", self.size(32, 170)));
        }
        out.push(("server.address", service.host.as_str().into()));
        out.push(("server.port", GeneratedValue::Int(if rpc { 9000 } else { 8080 })));
        out.push(("code.function", route.function.as_str().into()));
        if node.parent.is_none() {
            out.push(("user_agent.original", (*self.rng.pick(&USER_AGENTS)).into()));
            let languages = *self.rng.pick(&ACCEPT_LANGUAGES);
            out.push(("http.request.header.accept-language", GeneratedValue::Texts(languages)));
        }
        if !rpc {
            out.push(("url.path", self.path(route).into()));
        }
        let caller = match node.parent {
            None => self.client.clone().into(),
            Some(_) => self.address(node.peer),
        };
        out.push(("client.address", caller));
        out.push(("net.peer.port", self.port(node.service)));
        let name = if rpc { &route.rpc_name } else { &route.span_name };
        (name, kind::SERVER, if rpc { scope::RPC } else { scope::SERVER })
    }

    fn describe_client(
        &mut self,
        node: &PlannedSpan,
        out: &mut Vec<GeneratedAttribute<'w>>,
    ) -> (&'w str, i32, usize) {
        let topology = self.topology;
        let peer = &topology.services[node.peer];
        let route = &peer.routes[node.choice];
        if peer.grpc {
            self.add_rpc(route, node.failed, out);
        } else {
            self.add_http(route, node.failed, out);
            out.push(("network.protocol.version", "1.1".into()));
        }
        out.push(("server.address", peer.host.as_str().into()));
        out.push(("server.port", GeneratedValue::Int(if peer.grpc { 9000 } else { 8080 })));
        if !peer.grpc {
            let path = self.path(route);
            out.push(("url.full", format!("http://{}:8080{path}", peer.host).into()));
        }
        out.push(("network.peer.address", self.address(node.peer)));
        out.push(("net.peer.port", self.port(node.peer)));
        match peer.grpc {
            true => (&route.rpc_name, kind::CLIENT, scope::RPC),
            false => (route.method, kind::CLIENT, scope::CLIENT),
        }
    }

    fn describe_external(
        &mut self,
        node: &PlannedSpan,
        out: &mut Vec<GeneratedAttribute<'w>>,
    ) -> (&'w str, i32, usize) {
        let host = *self.rng.pick(&EXTERNALS);
        let code = if node.failed { 503 } else { 200 };
        out.push(("http.request.method", "POST".into()));
        out.push(("http.response.status_code", GeneratedValue::Int(code)));
        out.push(("server.address", host.into()));
        out.push(("server.port", GeneratedValue::Int(443)));
        out.push(("url.full", format!("https://{host}/v1/calls/{}", self.entity).into()));
        out.push(("net.peer.port", self.port(node.service)));
        out.push(("network.protocol.version", "2".into()));
        out.push(("http.request.body.size", self.size(16, 90)));
        out.push(("peer.service", host.into()));
        ("POST", kind::CLIENT, scope::CLIENT)
    }

    fn describe_database(
        &mut self,
        node: &PlannedSpan,
        service: &'w SimulatedService,
        out: &mut Vec<GeneratedAttribute<'w>>,
    ) -> (&'w str, i32, usize) {
        let Some(Database { system, name, host, port, statements }) = &service.database else {
            return ("query", kind::CLIENT, scope::DATABASE);
        };
        let statement = &statements[node.choice % statements.len()];
        out.push(("db.system", (*system).into()));
        out.push(("db.name", name.as_str().into()));
        out.push(("db.operation", statement.operation.into()));
        out.push(("db.sql.table", statement.table.as_str().into()));
        out.push(("db.statement", statement.text.as_str().into()));
        out.push(("server.address", host.as_str().into()));
        out.push(("server.port", GeneratedValue::Int(*port)));
        out.push(("db.response.returned_rows", self.rows(statement)));
        out.push(("db.query.parameter.0", int(self.entity)));
        out.push(("net.peer.port", self.port(node.service)));
        (&statement.span_name, kind::CLIENT, scope::DATABASE)
    }

    fn describe_cache(
        &mut self,
        node: &PlannedSpan,
        out: &mut Vec<GeneratedAttribute<'w>>,
    ) -> (&'w str, i32, usize) {
        let operation = *self.rng.pick(&["GET", "GET", "MGET", "SET", "EXPIRE"]);
        out.push(("db.system", "redis".into()));
        out.push(("db.operation", operation.into()));
        out.push(("db.statement", format!("{operation} session:{}", self.session).into()));
        out.push(("db.redis.database_index", GeneratedValue::Int(0)));
        out.push(("cache.hit", self.rng.chance(870).into()));
        out.push(("cache.load_factor", GeneratedValue::Double(self.rng.below(32) as f64 / 32.0)));
        out.push(("server.address", "cache-main.core.internal".into()));
        out.push(("server.port", GeneratedValue::Int(6379)));
        out.push(("net.peer.port", self.port(node.service)));
        out.push(("network.peer.address", self.address(7)));
        out.push(("network.transport", "tcp".into()));
        (operation, kind::CLIENT, scope::DATABASE)
    }

    fn describe_internal(
        &mut self,
        service: &'w SimulatedService,
        out: &mut Vec<GeneratedAttribute<'w>>,
    ) -> (&'w str, i32, usize) {
        let choice = self.rng.skewed(service.routes.len().min(4));
        let route = &service.routes[choice];
        let language = &LANGUAGES[service.language];
        out.push(("code.function", route.function.as_str().into()));
        out.push(("code.namespace", language.package.into()));
        out.push(("code.lineno", int(31 + 47 * choice as u64)));
        let retries = if self.rng.chance(40) { self.number(1, 3) } else { GeneratedValue::Int(0) };
        out.push(("app.retries", retries));
        out.push(("app.ratio", GeneratedValue::Double(self.rng.between(0, 8) as f64 / 8.0)));
        out.push(("app.dry_run", self.rng.chance(30).into()));
        out.push(("app.tier", self.tier.into()));
        out.push(("order.id", self.order.clone().into()));
        (&route.rpc_method, kind::INTERNAL, scope::OWN)
    }

    /// Describes the producer or consumer span of a message on the topic of `sender`.
    fn describe_message(
        &mut self,
        sender: &'w SimulatedService,
        sent: bool,
        out: &mut Vec<GeneratedAttribute<'w>>,
    ) -> (&'w str, i32, usize) {
        let Some(topic) = &sender.topic else {
            return ("message", kind::INTERNAL, scope::OWN);
        };
        out.push(("messaging.system", "kafka".into()));
        out.push(("messaging.destination.name", topic.name.as_str().into()));
        out.push(("messaging.operation.type", if sent { "publish" } else { "process" }.into()));
        out.push(("messaging.message.id", uuid(self.rng).into()));
        out.push(("messaging.message.body.size", self.size(32, 110)));
        out.push(("messaging.destination.partition.id", self.number(0, 7)));
        out.push(("messaging.kafka.offset", self.number(1_000_000, 900_000_000)));
        out.push(("messaging.client.id", sender.name.as_str().into()));
        out.push(("server.address", "kafka-0.kafka.core.svc.cluster.local".into()));
        out.push(("server.port", GeneratedValue::Int(9092)));
        if !sent {
            out.push(("messaging.consumer.group.name", "main".into()));
        }
        let name = if sent { &topic.publish_name } else { &topic.process_name };
        (name, if sent { kind::PRODUCER } else { kind::CONSUMER }, scope::OWN)
    }

    fn add_http(
        &mut self,
        route: &'w ServiceRoute,
        failed: bool,
        out: &mut Vec<GeneratedAttribute<'w>>,
    ) {
        let code = if failed {
            *self.rng.pick(&[500, 500, 502, 503, 504])
        } else if self.rng.chance(30) {
            *self.rng.pick(&[400, 401, 404, 404, 409])
        } else if route.method == "POST" {
            201
        } else if route.method == "DELETE" {
            204
        } else {
            200
        };
        out.push(("http.request.method", route.method.into()));
        out.push(("http.response.status_code", GeneratedValue::Int(code)));
    }

    fn add_rpc(
        &mut self,
        route: &'w ServiceRoute,
        failed: bool,
        out: &mut Vec<GeneratedAttribute<'w>>,
    ) {
        let code = if failed { *self.rng.pick(&[4, 13, 14]) } else { 0 };
        out.push(("rpc.system", "grpc".into()));
        out.push(("rpc.service", route.rpc_service.as_str().into()));
        out.push(("rpc.method", route.rpc_method.as_str().into()));
        out.push(("rpc.grpc.status_code", GeneratedValue::Int(code)));
    }

    /// Adds the thread, the user and session of the trace, and an ID that is unique to the span.
    fn add_identity(
        &mut self,
        node: &PlannedSpan,
        service: &'w SimulatedService,
        out: &mut Vec<GeneratedAttribute<'w>>,
    ) {
        let number = self.sticky_choice(node.service, THREADS);
        out.push(("thread.id", int(number + 20)));
        let name = format!("{}{number}", LANGUAGES[service.language].thread);
        out.push(("thread.name", name.into()));
        if !matches!(node.role, SpanRole::Database | SpanRole::Cache) {
            out.push(("user.id", self.user.clone().into()));
            out.push(("session.id", self.session.clone().into()));
        }
        out.push(("request.id", self.unique_value()));
    }

    /// Sets the status, and adds the exception of a failed span and an occasional other event.
    fn set_outcome(
        &mut self,
        node: &PlannedSpan,
        service: &'w SimulatedService,
        span: &mut GeneratedSpan<'w>,
    ) {
        let middle = span.start + (span.end - span.start) / 2;
        if self.rng.chance(25) {
            let name = *self.rng.pick(&NOTES);
            let attributes = vec![("note.attempt", self.number(1, 3))];
            span.events.push(GeneratedEvent { time: middle, name, attributes });
        }
        if !node.failed {
            if self.rng.chance(50) {
                span.status = status::OK;
            }
            return;
        }
        let (exception, message) = *self.rng.pick(&EXCEPTIONS);
        span.status = status::ERROR;
        span.status_message = message.into();
        let route = &service.routes[node.choice % service.routes.len()];
        span.events.push(GeneratedEvent {
            time: span.end,
            name: "exception",
            attributes: vec![
                ("exception.type", exception.into()),
                ("exception.message", message.into()),
                ("exception.stacktrace", stack_trace(route, exception, message).into()),
                ("exception.escaped", false.into()),
            ],
        });
    }

    fn number(&mut self, low: u64, high: u64) -> GeneratedValue<'w> {
        int(self.rng.between(low, high))
    }

    /// A body size from a small set, because services often send the same response.
    fn size(&mut self, count: usize, step: u64) -> GeneratedValue<'w> {
        int(step * (self.rng.skewed(count) as u64 + 1))
    }

    /// The caller's end of a pooled connection to a service, or from it to a database.
    fn port(&self, service: usize) -> GeneratedValue<'w> {
        int(FIRST_PORT
            + service as u64 % 400 * CONNECTIONS
            + self.sticky_choice(service, CONNECTIONS))
    }

    /// The number of rows that a statement returns: one, unless it is a list query.
    fn rows(&mut self, statement: &Statement) -> GeneratedValue<'w> {
        int(if statement.lists { self.rng.skewed(50) as u64 } else { 1 })
    }

    /// A practically unique value.
    fn unique_value(&mut self) -> GeneratedValue<'w> {
        format!("{:010x}", self.rng.below(1 << 40)).into()
    }

    fn address(&self, host: usize) -> GeneratedValue<'w> {
        format!("10.3.{}.{}", host % 250, self.sticky_choice(host, 4) + 10).into()
    }

    /// The path of a request, its `{id}` filled in.
    fn path(&self, route: &ServiceRoute) -> String {
        match route.template.split_once("{id}") {
            Some((before, after)) => format!("{before}{}{after}", self.entity),
            None => route.template.clone(),
        }
    }
}

fn int(number: u64) -> GeneratedValue<'static> {
    GeneratedValue::Int(i64::try_from(number).unwrap_or(i64::MAX))
}

/// The name of the user at `position`.
pub fn user_name(position: usize) -> String {
    format!("user-{position:05}")
}

fn stack_trace(route: &ServiceRoute, exception: &str, message: &str) -> String {
    let function = &route.function;
    format!(
        "{exception}: {message}\n    at {function} (line 88)\n    at retry ({function}:41)\n    at \
         {}.{} (generated:1207)\n    at Executor.run (pool:319)",
        route.rpc_service, route.rpc_method
    )
}
