//! Rollups: the number of spans, calls and requests in each minute, how long they took and how many
//! failed, without the spans themselves.
//!
//! - [`Counter`] computes a rollup from the spans of traces. It sees each trace as a whole, and
//!   decides what is a call, a request, or a visit to a service. The spans may come from an index
//!   or be decoded.
//! - [`Rollup`] has the figures. The rollup of two sets of traces is the sum of their rollups. So
//!   places can be asked one by one. A trace with spans in several places is left out everywhere,
//!   and counted once as a whole, from its [`Skeletons`].
//! - [`Rollup::encode`] converts it for storage and messages.

mod bound;
mod buckets;
mod cells;
mod codec;
mod counter;
mod durations;
mod families;
mod figures;
mod ids;
mod keys;
mod numbers;
mod rollup;
mod series;
mod skeletons;
mod trace;

pub use self::bound::SERIES_MAX;
pub use self::codec::Damaged;
pub use self::counter::{Counter, ServiceNumber, TEXT_BYTES_MAX, TextNumber, Wanted};
pub use self::durations::Durations;
pub use self::families::{Families, Family};
pub use self::figures::Figures;
pub use self::ids::{pattern_of, without_ids};
pub use self::numbers::Numbers;
pub use self::rollup::Rollup;
pub use self::series::{Class, Connection, Series, Service, Side};
pub use self::skeletons::{LinkedSpan, Skeletons};
pub use self::trace::{PEER_ATTRIBUTES, Parent, Peer, Span};

/// Minutes since 1970. Like the steps of TraceQL metrics, they include their end but not their
/// beginning.
pub type Minute = u32;

/// The minute of a time in nanoseconds since 1970.
#[inline]
pub fn minute_of(nanos: u64) -> Minute {
    Minute::try_from(nanos.saturating_sub(1) / MINUTE_NANOS).unwrap_or(Minute::MAX)
}

pub const MINUTE_NANOS: u64 = 60_000_000_000;
