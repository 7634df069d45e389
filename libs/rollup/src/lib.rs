//! Rollups: the number of spans, calls and requests in each minute, how long they took and how many
//! failed, without the spans themselves.
//!
//! - [`RollupBuilder`] computes a rollup from the spans of traces. It sees each trace as a whole, and
//!   decides what is a call, a request, or a visit to a service. The spans may come from an index
//!   or be decoded.
//! - [`Rollup`] has the figures. The rollup of two sets of traces is the sum of their rollups. So
//!   places can be asked one by one. A trace with spans in several places is left out everywhere,
//!   and counted once as a whole, from its [`SpanTrees`].
//! - [`Rollup::encode`] converts it for storage and messages.

mod bound;
mod buckets;
mod builder;
mod cells;
mod codec;
mod families;
mod histogram;
mod ids;
mod interner;
mod keys;
mod rollup;
mod series;
mod span_trees;
mod stats;
mod trace;

pub use self::bound::SERIES_MAX;
pub use self::codec::RollupDecodeError;
pub use self::families::{FamilySet, SeriesFamily};
pub use self::ids::{id_pattern, without_ids};
pub use self::rollup::Rollup;
pub use self::series::{CallSide, ConnectionType, RequestClass, RollupSeries, ServiceIdentity};
pub use self::trace::{PEER_ATTRIBUTES, RollupParent, RollupSpan, UninstrumentedPeer};
pub use builder::{RollupBuilder, RollupSelection, ServiceId, StringId, TEXT_BYTES_MAX};
pub use histogram::DurationHistogram;
pub use interner::Interner;
pub use span_trees::{LinkedSpan, SpanTrees};
pub use stats::SeriesStats;

/// Minutes since 1970. Like the steps of TraceQL metrics, they include their end but not their
/// beginning.
pub type Minute = u32;

/// The minute of a time in nanoseconds since 1970.
#[inline]
pub fn to_minute(nanos: u64) -> Minute {
    Minute::try_from(nanos.saturating_sub(1) / MINUTE_NANOS).unwrap_or(Minute::MAX)
}

pub const MINUTE_NANOS: u64 = 60_000_000_000;
