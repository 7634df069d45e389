//! Ends a search shortly before its request times out, so that the client gets what was found.

use std::time::Duration;

use clew_engine::{SearchDeadline, SearchPlan};
use clew_model::UnixNanos;
use clew_proto::query::v1::{FoundTrace, SearchResponse};
use clew_runtime::Clock;

use crate::partial::missing::MissingSources;

/// The root stops after this share of the timeout, and has to send the response.
const ROOT_SHARE: f64 = 0.92;

/// When a search stops.
#[derive(Debug, Clone)]
pub struct SearchTimeLimit(pub(super) SearchDeadline);

impl SearchTimeLimit {
    /// For a request that has just arrived.
    pub fn new(clock: &Clock, timeout: Duration) -> SearchTimeLimit {
        SearchTimeLimit(SearchDeadline::after(clock, timeout.mul_f64(ROOT_SHARE)))
    }
}

/// The output of `step`, or `None` if there is a deadline and it comes first.
pub(super) async fn within<T>(
    deadline: Option<SearchDeadline>,
    step: impl Future<Output = T>,
) -> Option<T> {
    match deadline {
        Some(deadline) => deadline.run(step).await,
        None => Some(step.await),
    }
}

/// Whether a next page would get stuck at the same blocks, and never reach traces that were found.
pub(super) fn has_traces_behind_slow_blocks(response: &SearchResponse) -> bool {
    let is_behind =
        |found: &FoundTrace| found.start_unix_nanos <= response.searched_after_unix_nanos;
    response.lacks_only_slow_blocks && response.traces.iter().any(is_behind)
}

/// If the time ran out before the page was certain, removes the traces that the next page will find, and
/// returns the time after which all were searched.
pub(super) fn cut_short(
    response: &mut SearchResponse,
    plan: &SearchPlan,
    missing: &mut MissingSources,
) -> Option<UnixNanos> {
    let after = Some(response.searched_after_unix_nanos).filter(|after| *after != 0)?;
    let is_newer = |found: &FoundTrace| found.start_unix_nanos > after;
    if response.traces.get(plan.limit() - 1).is_some_and(is_newer) {
        return None;
    }
    if has_traces_behind_slow_blocks(response) {
        let why = "they did not answer in time, and all others were searched";
        missing.add("timeout", "slow blocks".to_owned(), why);
        return None;
    }
    response.traces.retain(is_newer);
    Some(UnixNanos(after))
}
