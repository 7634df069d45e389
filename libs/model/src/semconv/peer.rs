//! Names the servers and queues that have no spans of their own, from the attributes of the spans
//! that use them.

use PeerRole::{
    Address, Database, DatabaseSystem, MessagingSystem, Queue, QueueTemplate, Service,
    TemporaryFlag,
};

use super::AttributeList;
use super::CountingRules::{self, V0, V1, V2};
use crate::otlp::{AnyValueView, SpanView};

/// The span attributes that describe a peer. Within a role, earlier ones have priority. A new line
/// names rules that are not released yet.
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
];

/// These tell where a call went that has no peer. They have too many values for rollups.
pub const URL_ATTRIBUTES: &[&str] =
    &["url.full", "http.url", "http.host", "network.peer.address", "net.peer.ip"];

/// The attributes, with their values, by which a client span says that it sends a message.
pub const SEND_OPERATIONS: &[(&str, &str)] =
    &[("messaging.operation.type", "send"), ("messaging.operation", "publish")];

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
}

impl PeerRole {
    /// The roles that name a queue, the most specific first.
    pub const QUEUE_NAMES: [PeerRole; 3] = [QueueTemplate, Queue, MessagingSystem];

    const COUNT: usize = TemporaryFlag as usize + 1;

    /// The names of the attributes that have this role under some rules, by priority.
    pub fn attributes(self, rules: CountingRules) -> impl Iterator<Item = &'static str> + Clone {
        self.positions(rules).map(|at| PEER_ATTRIBUTES[at].name)
    }

    #[inline]
    fn positions(self, rules: CountingRules) -> PositionSet {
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
    /// The text that a value of this attribute stands for, or `None` if it says nothing.
    pub fn text<'a>(&self, value: AnyValueView<'a>) -> Option<&'a str> {
        match (self.role, value) {
            (TemporaryFlag, AnyValueView::Bool(true) | AnyValueView::String("true")) => {
                Some(TEMPORARY_QUEUE)
            }
            (TemporaryFlag, _) => None,
            (_, AnyValueView::String(text)) if !text.is_empty() => Some(text),
            _ => None,
        }
    }
}

/// Positions in [`PEER_ATTRIBUTES`], as bits.
#[derive(Clone, Copy)]
struct PositionSet(u64);

impl Iterator for PositionSet {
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
    by_name_length: [PositionSet; 64],
    by_role: [[PositionSet; PeerRole::COUNT]; CountingRules::ALL.len()],
}

static INDEX: PeerAttributeIndex = {
    let mut index = PeerAttributeIndex {
        by_name_length: [PositionSet(0); _],
        by_role: [[PositionSet(0); _]; _],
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
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PeerName {
    /// The value of the attribute at this position in [`PEER_ATTRIBUTES`].
    Attribute(usize),
    TemporaryQueue,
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
            let name = match database.and_then(&value) {
                Some(name) if is_vague(name) => first(Address).or(system).or(database),
                _ if self.prefers_address => first(Address).or(database).or(system),
                _ => database.or(system),
            };
            (PeerKind::Database, name.map(PeerName::Attribute))
        } else if let Some(queue) = queue() {
            let is_generated =
                |name: &str| TEMPORARY_PREFIXES.iter().any(|start| name.starts_with(start));
            let is_temporary = PEER_ATTRIBUTES[queue].role != QueueTemplate
                && (first(TemporaryFlag).is_some() || value(queue).is_some_and(is_generated));
            let name =
                if is_temporary { PeerName::TemporaryQueue } else { PeerName::Attribute(queue) };
            (PeerKind::Queue, Some(name))
        } else {
            (PeerKind::Host, first(Address).map(PeerName::Attribute))
        };
        Some((kind, first(Service).map(PeerName::Attribute).or(name)?))
    }
}

/// The values that a span has for the [`PEER_ATTRIBUTES`].
#[derive(Debug, Clone)]
pub struct PeerAttributes<'a>([Option<&'a str>; PEER_ATTRIBUTES.len()]);

impl<'a> PeerAttributes<'a> {
    /// Of several values of a key, the smallest counts, because an index does not know their order.
    pub fn read(span: &SpanView<'a>) -> PeerAttributes<'a> {
        let mut values = [None; PEER_ATTRIBUTES.len()];
        for pair in span.attributes().map_while(Result::ok) {
            if let Some(at) = peer_attribute_position(pair.key.as_bytes()) {
                let text = PEER_ATTRIBUTES[at].text(pair.value);
                values[at] = text.into_iter().chain(values[at]).min();
            }
        }
        PeerAttributes(values)
    }

    /// The values of the attributes with a role, by priority.
    pub fn values(&self, role: PeerRole) -> impl Iterator<Item = &'a str> {
        role.positions(CountingRules::LATEST).filter_map(|at| self.0[at])
    }

    /// The peer as the service map has it, if the span belongs to `service`.
    pub fn peer(&self, service: &str, naming: PeerNaming) -> Option<(PeerKind, &'a str)> {
        match naming.choose(|at| self.0[at], service)? {
            (kind, PeerName::Attribute(at)) => Some((kind, self.0[at]?)),
            (kind, PeerName::TemporaryQueue) => Some((kind, TEMPORARY_QUEUE)),
        }
    }

    /// The most specific name that a consumer or its producer gives their queue, and the consumer's
    /// attribute with that name, if it has one.
    pub fn queue(&self, producer: Option<&Self>) -> Option<(&'a str, Option<&'static str>)> {
        let roles = PeerRole::QUEUE_NAMES.into_iter();
        let mut positions = roles.flat_map(|role| role.positions(CountingRules::LATEST));
        let name = positions.clone().find_map(|at| self.0[at].or_else(|| producer?.0[at]))?;
        let own = positions.find(|at| self.0[*at] == Some(name));
        Some((name, own.map(|at| PEER_ATTRIBUTES[at].name)))
    }
}

/// The host and port in the [`URL_ATTRIBUTES`] of a span, without credentials.
pub fn url_authority<'a>(span: &SpanView<'a>) -> Option<&'a str> {
    let url = AttributeList::new(span.attributes()).first_string(URL_ATTRIBUTES)?;
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    rest.split(['/', '?', '#']).next()?.rsplit('@').next().filter(|host| !host.is_empty())
}
