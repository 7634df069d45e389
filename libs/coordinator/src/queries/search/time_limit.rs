//! Ends a search shortly before its request times out, so that the client gets what was found.

use std::time::Duration;

use clew_model::UnixNanos;
use clew_proto::query::v1::{FoundTrace, SearchResponse};
use clew_query::{SearchDeadline, SearchPlan};
use clew_runtime::Clock;

/// The leaves stop after this share of the timeout. That leaves time for the split traces that they found.
const LEAF_SHARE: f64 = 0.75;

/// The root stops after this share, and has to send the response.
const ROOT_SHARE: f64 = 0.92;

/// When the steps of a search stop.
#[derive(Debug, Clone)]
pub struct SearchTimeLimit {
    pub(super) of_leaves: SearchDeadline,
    pub(super) of_root: SearchDeadline,
}

impl SearchTimeLimit {
    /// For a request that has just arrived.
    pub fn new(clock: &Clock, timeout: Duration) -> SearchTimeLimit {
        let after = |share| SearchDeadline::after(clock, timeout.mul_f64(share));
        SearchTimeLimit { of_leaves: after(LEAF_SHARE), of_root: after(ROOT_SHARE) }
    }
}

/// If the time ran out before the page was certain, removes the traces that the next page will find, and
/// returns the time after which all were searched.
pub(super) fn cut_short(
    response: &mut SearchResponse,
    plan: &SearchPlan,
    horizon: u64,
) -> Option<UnixNanos> {
    let after = Some(response.searched_after_unix_nanos).filter(|after| *after != 0)?;
    let is_newer = |found: &FoundTrace| found.start_unix_nanos > after;
    if response.traces.get(plan.limit() - 1).is_some_and(is_newer) {
        return None;
    }
    // The next page only looks one horizon beyond its range.
    let is_long = |found: &FoundTrace| {
        found.start_unix_nanos.saturating_add(found.duration_nanos) > after.saturating_add(horizon)
    };
    response.traces.retain(|found| is_newer(found) || is_long(found));
    Some(UnixNanos(after))
}
