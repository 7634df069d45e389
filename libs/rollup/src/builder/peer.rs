//! Names the servers and queues that have no spans of their own, from the attributes of the spans
//! that use them.

use crate::options::RollupOptions;
use crate::series::ConnectionType;

/// The attributes that may name a peer, in the order of the constants below.
pub const PEER_ATTRIBUTES: [&str; 14] = [
    "service.peer.name",
    "peer.service",
    "db.namespace",
    "db.name",
    "db.system.name",
    "db.system",
    "messaging.destination.template",
    "messaging.destination.name",
    "messaging.system",
    "server.address",
    "net.peer.name",
    "messaging.destination.temporary",
    "messaging.destination.anonymous",
    "messaging.temp_destination",
];

const EXPLICIT: &[usize] = &[0, 1];
const DATABASE: &[usize] = &[2, 3];
const DATABASE_SYSTEM: &[usize] = &[4, 5];
const TEMPLATE: &[usize] = &[6];
const DESTINATION: &[usize] = &[7];
const MESSAGING_SYSTEM: &[usize] = &[8];
const ADDRESS: &[usize] = &[9, 10];

/// These are booleans. They have a value if they are true.
pub(super) const TEMPORARY_FLAGS: &[usize] = &[11, 12, 13];

/// The attributes that count in the legacy format, by priority.
const LEGACY_ORDER: [(&[usize], ConnectionType); 3] = [
    (&[2, 3, 4, 5], ConnectionType::Database),
    (&[7, 8], ConnectionType::Messaging),
    (&[1, 9], ConnectionType::Virtual),
];

/// The name of all temporary queues, as in the semantic conventions.
pub(super) const TEMPORARY_QUEUE: &str = "(temporary)";

/// How RabbitMQ, NATS, ActiveMQ and Spring name the queues that they generate.
const TEMPORARY_PREFIXES: [&str; 6] = [
    "amq.gen-",
    "amq.rabbitmq.reply-to",
    "_INBOX.",
    "temp-queue://",
    "temp-topic://",
    "spring.gen-",
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PeerName {
    /// The value of the attribute at this position in [`PEER_ATTRIBUTES`].
    Attribute(usize),
    TemporaryQueue,
}

/// Chooses the name of the peer of a span of `service`. `value` has the attributes of the span.
#[inline]
pub(super) fn choose_peer<'a>(
    value: impl Fn(usize) -> Option<&'a str>,
    service: &str,
    options: &RollupOptions,
) -> Option<(ConnectionType, PeerName)> {
    let first = |keys: &[usize]| keys.iter().copied().find(|key| value(*key).is_some());
    if options.is_legacy() {
        let named = |(keys, connection)| Some((connection, PeerName::Attribute(first(keys)?)));
        return LEGACY_ORDER.into_iter().find_map(named);
    }
    let (database, system) = (first(DATABASE), first(DATABASE_SYSTEM));
    let (connection, name) = if database.or(system).is_some() {
        // Redis numbers its databases, and many services have a database of the same name.
        let is_vague =
            |name: &str| name == service || name.bytes().all(|byte| byte.is_ascii_digit());
        let name = match database.and_then(&value) {
            Some(name) if is_vague(name) => first(ADDRESS).or(system).or(database),
            _ if options.prefers_address => first(ADDRESS).or(database).or(system),
            _ => database.or(system),
        };
        (ConnectionType::Database, name.map(PeerName::Attribute))
    } else if let Some(queue) = first(TEMPLATE).or(first(DESTINATION)).or(first(MESSAGING_SYSTEM)) {
        let is_generated =
            |name: &str| TEMPORARY_PREFIXES.iter().any(|start| name.starts_with(start));
        let is_temporary = first(TEMPLATE).is_none()
            && (first(TEMPORARY_FLAGS).is_some() || value(queue).is_some_and(is_generated));
        let name = if is_temporary { PeerName::TemporaryQueue } else { PeerName::Attribute(queue) };
        (ConnectionType::Messaging, Some(name))
    } else {
        (ConnectionType::Virtual, first(ADDRESS).map(PeerName::Attribute))
    };
    Some((connection, first(EXPLICIT).map(PeerName::Attribute).or(name)?))
}

/// The name that the service graph gives, by default, to the peer of a span of `service`. `values`
/// are those of the span's [`PEER_ATTRIBUTES`].
pub fn peer_name<'a>(
    values: &[Option<&'a str>; PEER_ATTRIBUTES.len()],
    service: &str,
) -> Option<&'a str> {
    match choose_peer(|key| values[key], service, &RollupOptions::DEFAULT)?.1 {
        PeerName::Attribute(key) => values[key],
        PeerName::TemporaryQueue => Some(TEMPORARY_QUEUE),
    }
}

#[cfg(test)]
mod tests {
    use ConnectionType::{Database, Messaging, Virtual};

    use super::*;

    /// The peer of a span of the service `orders`, whose attributes are given as `key=value`.
    fn peer<'a>(attributes: &'a str, options: &RollupOptions) -> Option<(ConnectionType, &'a str)> {
        let value = |key: usize| {
            let mut pairs = attributes.split(' ').filter_map(|pair| pair.split_once('='));
            pairs.find(|(name, _)| *name == PEER_ATTRIBUTES[key]).map(|(_, value)| value)
        };
        choose_peer(value, "orders", options).map(|(connection, name)| match name {
            PeerName::Attribute(key) => (connection, value(key).unwrap()),
            PeerName::TemporaryQueue => (connection, TEMPORARY_QUEUE),
        })
    }

    #[test]
    fn peers_get_the_most_specific_name() {
        for (attributes, connection, name) in [
            ("db.system=redis db.namespace=0 server.address=cache-a", Database, "cache-a"),
            ("db.system=redis db.namespace=0 net.peer.name=cache-b", Database, "cache-b"),
            ("db.system=redis db.namespace=0", Database, "redis"),
            ("db.name=orders server.address=pg-1", Database, "pg-1"),
            ("db.name=orders server.address=pg-1 peer.service=orders-db", Database, "orders-db"),
            ("db.name=stock server.address=pg-1", Database, "stock"),
            ("db.system.name=mongodb server.address=m-1", Database, "mongodb"),
            ("peer.service=old service.peer.name=new server.address=host", Virtual, "new"),
            ("net.peer.name=host", Virtual, "host"),
            ("messaging.destination.name=u.7 messaging.destination.template=u.*", Messaging, "u.*"),
            ("messaging.destination.name=amq.gen-Xa2", Messaging, TEMPORARY_QUEUE),
            (
                "messaging.destination.name=r7 messaging.temp_destination=true",
                Messaging,
                TEMPORARY_QUEUE,
            ),
        ] {
            let found = peer(attributes, &RollupOptions::DEFAULT);
            assert_eq!(found, Some((connection, name)), "{attributes}");
        }
        assert_eq!(peer("http.method=GET", &RollupOptions::DEFAULT), None);
    }

    #[test]
    fn options_select_the_order_of_tempo_or_of_the_legacy_format() {
        let tempo = RollupOptions { prefers_address: true, ..RollupOptions::DEFAULT };
        assert_eq!(peer("db.name=stock server.address=pg-1", &tempo), Some((Database, "pg-1")));
        let attributes = "db.namespace=0 server.address=cache peer.service=redis";
        assert_eq!(peer(attributes, &RollupOptions::legacy(false)), Some((Database, "0")));
    }
}
