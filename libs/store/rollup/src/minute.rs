//! The unit of time in rollups.

pub use clew_model::time::MINUTE_NANOS;

/// Minutes since 1970. Like the steps of TraceQL metrics, they include their end but not their
/// beginning.
pub type Minute = u32;

/// The minute of a time in nanoseconds since 1970.
#[inline]
pub fn to_minute(nanos: u64) -> Minute {
    Minute::try_from(nanos.saturating_sub(1) / MINUTE_NANOS).unwrap_or(Minute::MAX)
}
