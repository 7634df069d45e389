//! Names the servers and queues that have no spans of their own, from the attributes of the spans
//! that use them.

use std::borrow::Cow;

use PeerRole::{
    Address, BatchSize, ConnectionString, Database, DatabaseSystem, HttpStatus, JsonRpcError,
    MessagingOperation, MessagingSystem, Path, Port, Queue, QueueTemplate, Route, RpcMethod,
    RpcService, RpcStatus, Service, SocketAddress, SocketPort, Statement, TemporaryFlag, Url,
};

use super::CountingRules::{self, V0, V1, V2, V3, V4, V5};
use super::address::{
    LOCAL_HOSTS, authority, indexed_prefix, jdbc_database, join_authority, split_authority,
};
use super::failure_rule::FAILURE_RULE;
use super::purpose::{is_catch_all, is_health_check};
use super::rejection::{http_rejection, json_rpc_rejection, rpc_rejection};
use crate::otlp::{AnyValueView, SpanView};

/// The span attributes that say where a call goes, and how it was answered. Within a role, earlier ones have priority. A
/// role comes after those that [make it unnecessary](PeerRole::is_needed). A new line names rules
/// that are not released yet.
pub const PEER_ATTRIBUTES: &[PeerAttribute] = &[
    attribute("service.peer.name", Service, V1),
    attribute("peer.service", Service, V0),
    attribute("db.namespace", Database, V0),
    attribute("db.name", Database, V0),
    attribute("db.system.name", DatabaseSystem, V0),
    attribute("db.system", DatabaseSystem, V0),
    attribute("messaging.destination.template", QueueTemplate, V1),
    attribute("messaging.destination.name", Queue, V0),
    attribute("messaging.source.name", Queue, V2),
    attribute("messaging.destination", Queue, V2),
    attribute("message_bus.destination", Queue, V2),
    attribute("messaging.system", MessagingSystem, V0),
    attribute("server.address", Address, V0),
    attribute("net.peer.name", Address, V1),
    attribute("messaging.destination.temporary", TemporaryFlag, V1),
    attribute("messaging.destination.anonymous", TemporaryFlag, V1),
    attribute("messaging.temp_destination", TemporaryFlag, V1),
    attribute("server.port", Port, V2),
    attribute("net.peer.port", Port, V2),
    attribute("url.full", Url, V2),
    attribute("http.url", Url, V2),
    attribute("http.host", Url, V2),
    attribute("rpc.service", RpcService, V2),
    attribute("network.peer.address", SocketAddress, V2),
    attribute("net.sock.peer.addr", SocketAddress, V2),
    attribute("net.peer.ip", SocketAddress, V2),
    attribute("network.peer.port", SocketPort, V2),
    attribute("net.sock.peer.port", SocketPort, V2),
    attribute("messaging.operation.type", MessagingOperation, V2),
    attribute("messaging.operation", MessagingOperation, V2),
    attribute("messaging.operation.name", MessagingOperation, V2),
    attribute("messaging.batch.message_count", BatchSize, V2),
    attribute("db.query.text", Statement, V2),
    attribute("db.statement", Statement, V2),
    attribute("http.route", Route, V2),
    attribute("url.path", Path, V2),
    attribute("http.target", Path, V2),
    attribute("db.connection_string", ConnectionString, V3),
    attribute("server.service.name", Service, V4),
    attribute("messaging.system.name", MessagingSystem, V4),
    attribute("rpc.method", RpcMethod, V4),
    attribute("http.response.status_code", HttpStatus, V4),
    attribute("http.status_code", HttpStatus, V4),
    attribute("rpc.status_code", RpcStatus, V4),
    attribute("rpc.response.status_code", RpcStatus, V4),
    attribute("rpc.grpc.status_code", RpcStatus, V4),
    attribute("rpc.connect_rpc.error_code", RpcStatus, V5),
    attribute("grpc.status_code", RpcStatus, V5),
    attribute("rpc.jsonrpc.error_code", JsonRpcError, V5),
    attribute(FAILURE_RULE, PeerRole::FailureRule, V5),
];

/// The system whose consumers append their queue to the destination `exchange:key`.
pub const RABBITMQ: &str = "rabbitmq";

/// Stands for the paths of all health checks.
const HEALTH_CHECK_PATH: &str = "/health";

/// The name of all temporary queues, as in the semantic conventions.
pub const TEMPORARY_QUEUE: &str = "(temporary)";

/// How RabbitMQ, NATS, ActiveMQ and Spring name the queues that they generate. The list is part of
/// the rules from [`V1`] on.
pub const TEMPORARY_PREFIXES: &[&str] = &[
    "amq.gen-",
    "amq.rabbitmq.reply-to",
    "_INBOX.",
    "temp-queue://",
    "temp-topic://",
    "spring.gen-",
];

/// What an attribute says about a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PeerRole {
    /// The name that the sender chose. It overrides all others.
    Service,
    Database,
    DatabaseSystem,
    QueueTemplate,
    Queue,
    MessagingSystem,
    Address,
    /// A boolean: the queue is temporary.
    TemporaryFlag,
    Port,
    /// Only its host and port count.
    Url,
    RpcService,
    /// The IP address of the connection. Some drivers of databases tell nothing else.
    SocketAddress,
    SocketPort,
    MessagingOperation,
    BatchSize,
    /// It only counts if it is empty, which is how a pool tests a connection.
    Statement,
    Route,
    /// It only counts if it is that of a health check.
    Path,
    /// Only the database in a URL of JDBC counts. A driver that is still connecting tells no more.
    ConnectionString,
    /// Only the service in a qualified name such as `shop.Cart/Get` counts.
    RpcMethod,
    /// It overrules the status codes.
    FailureRule,
    /// These three only count if they are a [rejection](super::HTTP_REJECTIONS).
    HttpStatus,
    JsonRpcError,
    RpcStatus,
}

impl PeerRole {
    /// The roles that name a queue, the most specific first.
    pub const QUEUE_NAMES: [PeerRole; 3] = [QueueTemplate, Queue, MessagingSystem];

    /// The roles that tell whether a request was rejected. Both clients and servers have them.
    pub const STATUS_CODES: [PeerRole; 3] = [HttpStatus, RpcStatus, JsonRpcError];

    const COUNT: usize = RpcStatus as usize + 1;

    /// The names of the attributes that have this role under some rules, by priority.
    pub fn attributes(self, rules: CountingRules) -> impl Iterator<Item = &'static str> + Clone {
        self.positions(rules).map(|at| PEER_ATTRIBUTES[at].name)
    }

    /// Whether its value can be the name of a peer.
    pub const fn is_name(self) -> bool {
        matches!(
            self,
            Service
                | Database
                | DatabaseSystem
                | QueueTemplate
                | Queue
                | MessagingSystem
                | Address
                | RpcService
                | SocketAddress
        )
    }

    /// Whether it is only read for some spans, because nearly every span may have another value. An
    /// index need not keep these values, but only their [text](PeerAttribute::text).
    pub const fn is_fallback(self) -> bool {
        matches!(self, Url | SocketAddress | SocketPort | Statement | Path)
    }

    /// Whether it can matter for a span, given which other roles that span has.
    #[inline]
    pub fn is_needed(self, has: impl Fn(PeerRole) -> bool) -> bool {
        match self {
            Url => !has(Address),
            SocketAddress | SocketPort => !has(Address) && (has(DatabaseSystem) || has(Database)),
            Path => !has(Route),
            ConnectionString => has(DatabaseSystem) && !has(Database),
            _ => true,
        }
    }

    /// The same as [`PeerRole::attributes`], as positions in [`PEER_ATTRIBUTES`].
    #[inline]
    pub fn positions(self, rules: CountingRules) -> impl Iterator<Item = usize> + Clone {
        INDEX.by_role[rules as usize][self as usize]
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PeerAttribute {
    pub name: &'static str,
    pub role: PeerRole,
    /// The first rules that read it.
    pub since: CountingRules,
}

const fn attribute(name: &'static str, role: PeerRole, since: CountingRules) -> PeerAttribute {
    PeerAttribute { name, role, since }
}

impl PeerAttribute {
    /// The text that a value of this attribute stands for, or `None` if it says nothing. The text of a
    /// [fallback](PeerRole::is_fallback) stands for itself.
    pub fn text<'a>(&self, value: AnyValueView<'a>) -> Option<Cow<'a, str>> {
        let text = match (self.role, value) {
            (TemporaryFlag, AnyValueView::Bool(true) | AnyValueView::String("true")) => {
                TEMPORARY_QUEUE
            }
            (TemporaryFlag, _) => return None,
            (Port | SocketPort | BatchSize, AnyValueView::Int(number)) => {
                return Some(number.to_string().into());
            }
            (HttpStatus, code) => http_rejection(code)?,
            (JsonRpcError, code) => json_rpc_rejection(code)?,
            (RpcStatus, code) => rpc_rejection(code)?,
            (RpcMethod, AnyValueView::String(method)) => {
                let (service, _) =
                    indexed_prefix(method).trim_start_matches('/').split_once('/')?;
                service
            }
            (Statement, AnyValueView::String("")) => "",
            (Statement, _) => return None,
            (Url, AnyValueView::String(url)) => authority(url)?,
            (Path, AnyValueView::String(path)) => {
                is_health_check(indexed_prefix(path)).then_some(HEALTH_CHECK_PATH)?
            }
            (Route, AnyValueView::String(route)) if is_catch_all(route) => return None,
            (_, AnyValueView::String(text)) if !text.is_empty() => text,
            _ => return None,
        };
        Some(text.into())
    }
}

/// Positions in [`PEER_ATTRIBUTES`], as bits.
#[derive(Clone, Copy)]
struct PeerAttributeSet(u64);

impl Iterator for PeerAttributeSet {
    type Item = usize;

    #[inline]
    fn next(&mut self) -> Option<usize> {
        let first = self.0.trailing_zeros() as usize;
        self.0 &= self.0.checked_sub(1)?;
        Some(first)
    }
}

/// Built at compile time, so that no span pays for a search through the table.
struct PeerAttributeIndex {
    by_name_length: [PeerAttributeSet; 64],
    by_role: [[PeerAttributeSet; PeerRole::COUNT]; CountingRules::ALL.len()],
}

static INDEX: PeerAttributeIndex = {
    let mut index = PeerAttributeIndex {
        by_name_length: [PeerAttributeSet(0); _],
        by_role: [[PeerAttributeSet(0); _]; _],
    };
    assert!(PEER_ATTRIBUTES.len() <= u64::BITS as usize);
    let mut at = 0;
    while at < PEER_ATTRIBUTES.len() {
        let PeerAttribute { name, role, since } = PEER_ATTRIBUTES[at];
        index.by_name_length[name.len()].0 |= 1 << at;
        let mut rules = since as usize;
        while rules < CountingRules::ALL.len() {
            index.by_role[rules][role as usize].0 |= 1 << at;
            rules += 1;
        }
        at += 1;
    }
    index
};

/// The position of an attribute in [`PEER_ATTRIBUTES`].
#[inline]
pub fn peer_attribute_position(name: &[u8]) -> Option<usize> {
    let mut candidates = *INDEX.by_name_length.get(name.len())?;
    candidates.find(|at| PEER_ATTRIBUTES[*at].name.as_bytes() == name)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PeerKind {
    Database,
    Queue,
    /// Any other server.
    Host,
}

/// Where the name of a peer comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PeerName {
    /// The value of the attribute at this position in [`PEER_ATTRIBUTES`].
    Attribute(usize),
    TemporaryQueue,
    /// Made from parts of values.
    Derived(String),
}

/// How peers get their names.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PeerNaming {
    pub rules: CountingRules,
    /// Whether a database is named after its address, even if it has a name.
    pub prefers_address: bool,
}

impl PeerNaming {
    /// Chooses the peer of a span of `service`. `value` returns the [text](PeerAttribute::text) of
    /// the attribute at a position in [`PEER_ATTRIBUTES`].
    #[inline]
    pub fn choose<'a>(
        self,
        value: impl Fn(usize) -> Option<&'a str>,
        service: &str,
    ) -> Option<(PeerKind, PeerName)> {
        let first = |role: PeerRole| role.positions(self.rules).find(|at| value(*at).is_some());
        let (database, system) = (first(Database), first(DatabaseSystem));
        let queue = || PeerRole::QUEUE_NAMES.into_iter().find_map(first);
        if self.rules == V0 {
            let named = |kind, at: Option<usize>| Some((kind, PeerName::Attribute(at?)));
            return named(PeerKind::Database, database.or(system))
                .or_else(|| named(PeerKind::Queue, queue()))
                .or_else(|| named(PeerKind::Host, first(Service).or(first(Address))));
        }
        let (kind, name) = if database.or(system).is_some() {
            // Redis numbers its databases, and many services have a database of the same name.
            let is_vague =
                |name: &str| name == service || name.bytes().all(|byte| byte.is_ascii_digit());
            let host = || self.host(&value, PeerKind::Database);
            let named = |at: Option<usize>| at.map(PeerName::Attribute);
            let in_url = || jdbc_database(value(first(ConnectionString)?)?);
            let name = match database.and_then(&value) {
                Some(name) if is_vague(name) => host().or_else(|| named(system.or(database))),
                None if self.rules >= V2 => in_url()
                    .filter(|name| !is_vague(name) && !self.prefers_address)
                    .map(|name| PeerName::Derived(name.to_owned()))
                    .or_else(host)
                    .or_else(|| named(system)),
                _ if self.prefers_address => host().or_else(|| named(database.or(system))),
                _ => named(database.or(system)),
            };
            (PeerKind::Database, name)
        } else if let Some(queue) = queue() {
            let is_generated =
                |name: &str| TEMPORARY_PREFIXES.iter().any(|start| name.starts_with(start));
            let is_temporary = PEER_ATTRIBUTES[queue].role != QueueTemplate
                && (first(TemporaryFlag).is_some() || value(queue).is_some_and(is_generated));
            let is_rabbitmq = self.rules >= V2
                && PEER_ATTRIBUTES[queue].role == Queue
                && first(MessagingSystem).and_then(&value) == Some(RABBITMQ);
            let name = match value(queue).filter(|_| is_rabbitmq).and_then(rabbitmq_destination) {
                Some(destination) => PeerName::Derived(destination.to_owned()),
                None if is_temporary => PeerName::TemporaryQueue,
                None => PeerName::Attribute(queue),
            };
            (PeerKind::Queue, Some(name))
        } else {
            let host = self.host(&value, PeerKind::Host);
            let service = || first(RpcService).or_else(|| first(RpcMethod));
            (PeerKind::Host, host.or_else(|| service().map(PeerName::Attribute)))
        };
        Some((kind, first(Service).map(PeerName::Attribute).or(name)?))
    }

    /// Names a peer after its host. A database on the caller's machine is named like `redis:6379`,
    /// however its clients spell that machine.
    #[inline]
    fn host<'a>(
        self,
        value: &impl Fn(usize) -> Option<&'a str>,
        kind: PeerKind,
    ) -> Option<PeerName> {
        let first =
            |role: PeerRole| role.positions(self.rules).find_map(|at| Some((at, value(at)?)));
        let fallback = if kind == PeerKind::Database { SocketAddress } else { Url };
        let (at, text) = first(Address).or_else(|| first(fallback))?;
        let role = PEER_ATTRIBUTES[at].role;
        let (host, port_of_url) = if role == Url { split_authority(text) } else { (text, None) };
        let port = || match role {
            Url => port_of_url,
            SocketAddress => Some(first(SocketPort).or_else(|| first(Port))?.1),
            _ => Some(first(Port)?.1),
        };
        Some(match LOCAL_HOSTS.contains(&host).then(port).flatten() {
            Some(port) => {
                let label = first(DatabaseSystem).map_or(host, |(_, system)| system);
                PeerName::Derived(join_authority(label, port))
            }
            None if host.len() == text.len() => PeerName::Attribute(at),
            None => PeerName::Derived(host.to_owned()),
        })
    }
}

/// The producer's `exchange:key` in a consumer's `exchange:key:queue`.
pub fn rabbitmq_destination(name: &str) -> Option<&str> {
    let (end, _) = indexed_prefix(name).match_indices(':').nth(1)?;
    Some(&name[..end])
}

/// The values that a span has for the [`PEER_ATTRIBUTES`].
#[derive(Debug, Clone)]
pub struct PeerAttributes<'a>([Option<Cow<'a, str>>; PEER_ATTRIBUTES.len()]);

impl<'a> PeerAttributes<'a> {
    /// Of several values of a key, the smallest counts, because an index does not know their order.
    pub fn read(span: &SpanView<'a>) -> PeerAttributes<'a> {
        let mut values = [const { None }; PEER_ATTRIBUTES.len()];
        for pair in span.attributes().map_while(Result::ok) {
            if let Some(at) = peer_attribute_position(pair.key.as_bytes()) {
                let text = PEER_ATTRIBUTES[at].text(pair.value);
                values[at] = text.into_iter().chain(values[at].take()).min();
            }
        }
        PeerAttributes(values)
    }

    /// The values of the attributes with a role, by priority.
    pub fn values(&self, role: PeerRole) -> impl Iterator<Item = &'a str> {
        role.positions(CountingRules::LATEST).filter_map(|at| self.string(at))
    }

    /// The value at a position, unless it is a number.
    fn string(&self, at: usize) -> Option<&'a str> {
        match self.0[at] {
            Some(Cow::Borrowed(text)) => Some(text),
            _ => None,
        }
    }

    /// The peer as the service map has it, if the span belongs to `service`.
    pub fn peer(&self, service: &str, naming: PeerNaming) -> Option<(PeerKind, Cow<'a, str>)> {
        match naming.choose(|at| self.0[at].as_deref(), service)? {
            (kind, PeerName::Attribute(at)) => Some((kind, self.0[at].clone()?)),
            (kind, PeerName::Derived(name)) => Some((kind, name.into())),
            (kind, PeerName::TemporaryQueue) => Some((kind, TEMPORARY_QUEUE.into())),
        }
    }

    /// The most specific name that a consumer or its producer gives their queue, and the consumer's
    /// attribute with that name, if it has one.
    pub fn queue(&self, producer: Option<&Self>) -> Option<(&'a str, Option<&'static str>)> {
        let roles = PeerRole::QUEUE_NAMES.into_iter();
        let mut positions = roles.flat_map(|role| role.positions(CountingRules::LATEST));
        let name =
            positions.clone().find_map(|at| self.string(at).or_else(|| producer?.string(at)))?;
        let own = positions.find(|at| self.string(*at) == Some(name));
        Some((name, own.map(|at| PEER_ATTRIBUTES[at].name)))
    }
}

/// The host and port in the URL of a span, without credentials, or else the address of its socket.
pub fn url_authority<'a>(span: &SpanView<'a>) -> Option<&'a str> {
    let attributes = PeerAttributes::read(span);
    attributes.values(Url).chain(attributes.values(SocketAddress)).next()
}
