//! What rollups need to know of a span.

use clew_model::otlp::view::{kind, status};
use clew_model::semconv::SpanPurpose;

use crate::series::ConnectionType;

/// The number that a [`RollupBuilder`](crate::RollupBuilder) gives to a string.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct StringId(pub(crate) u32);

/// The number that a [`RollupBuilder`](crate::RollupBuilder) gives to a service.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ServiceId(pub(crate) u32);

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum RollupParent {
    /// The span has no parent.
    #[default]
    Root,
    /// The parent did not arrive.
    Missing,
    /// The position of the parent among the spans.
    Span(u32),
}

/// A server that is not instrumented, as described by the client's span.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UninstrumentedPeer {
    pub connection: ConnectionType,
    pub name: StringId,
}

/// What the rules from V2 on know of a span in addition.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SpanTraits {
    pub purpose: SpanPurpose,
    /// For a call to a database, and from V5 on to an address, the hash of the name of its
    /// instrumentation scope. 0 if that has none.
    pub library: u32,
    /// The route of a server span.
    pub route: Option<StringId>,
    /// Whether it has the status code of a rejection. From V4 on.
    pub is_rejected: bool,
}

/// The properties of a span that rollups depend on.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RollupSpan {
    pub service: ServiceId,
    pub name: StringId,
    /// The kind, as a number of OTLP.
    pub kind: u8,
    /// The status code, as a number of OTLP.
    pub status: u8,
    /// Nanoseconds since 1970.
    pub start: u64,
    /// Duration in nanoseconds.
    pub nanos: u64,
    /// Size encoded as OTLP.
    pub bytes: u64,
    pub parent: RollupParent,
    /// The server of a span that [calls](RollupSpan::is_call) one, or the queue of a consumer.
    pub peer: Option<UninstrumentedPeer>,
    pub dimensions: Option<StringId>,
    pub traits: SpanTraits,
}

impl RollupSpan {
    /// Whether the span stands for a call to another service, or for sending a message.
    pub const fn is_call(&self) -> bool {
        self.kind == CLIENT || self.kind == PRODUCER
    }

    /// Whether spans of a kind, as a number of OTLP, can have a [peer](RollupSpan::peer).
    pub(crate) const fn kind_has_peer(kind: u32) -> bool {
        kind == CLIENT as u32 || kind == PRODUCER as u32 || kind == CONSUMER as u32
    }

    pub(crate) fn has_connection(&self, connection: ConnectionType) -> bool {
        self.peer.is_some_and(|peer| peer.connection == connection)
    }

    pub(crate) fn calls_database(&self) -> bool {
        self.is_call() && self.has_connection(ConnectionType::Database)
    }

    pub(crate) const fn failed(&self) -> bool {
        self.status == ERROR
    }

    pub(crate) const fn overlaps(&self, other: &RollupSpan) -> bool {
        self.start <= other.end() && other.start <= self.end()
    }

    pub(crate) const fn end(&self) -> u64 {
        self.start.saturating_add(self.nanos)
    }

    /// Whether `child` begins another visit.
    pub(crate) fn starts_new_visit(&self, child: &RollupSpan) -> bool {
        let is_served = child.kind == SERVER || child.kind == CONSUMER;
        self.service != child.service || (self.is_call() && is_served)
    }
}

/// No search for an ancestor goes further. This also ends cycles.
const ANCESTORS_MAX: usize = 64;

#[inline]
pub(crate) fn parent_of(spans: &[RollupSpan], at: usize) -> Option<usize> {
    match spans[at].parent {
        RollupParent::Span(parent) => Some(parent as usize).filter(|at| *at < spans.len()),
        RollupParent::Root | RollupParent::Missing => None,
    }
}

/// The positions of the spans above one, from its parent on.
pub(crate) fn ancestors(spans: &[RollupSpan], at: usize) -> impl Iterator<Item = usize> {
    std::iter::successors(parent_of(spans, at), |at| parent_of(spans, *at)).take(ANCESTORS_MAX)
}

pub(crate) const INTERNAL: u8 = number(kind::INTERNAL);
pub(crate) const SERVER: u8 = number(kind::SERVER);
pub(crate) const CLIENT: u8 = number(kind::CLIENT);
pub(crate) const PRODUCER: u8 = number(kind::PRODUCER);
pub(crate) const CONSUMER: u8 = number(kind::CONSUMER);
pub(crate) const ERROR: u8 = number(status::ERROR);

#[allow(clippy::cast_possible_truncation, reason = "OTLP's numbers are below ten")]
pub(crate) const fn number(number: i32) -> u8 {
    number.cast_unsigned() as u8
}
