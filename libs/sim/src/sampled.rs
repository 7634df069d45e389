//! A tenant whose traces are thinned out with age. One half has a root that a rule keeps, and has
//! to stay; the others go, each as a whole. Of some, the second half only comes when the first one
//! may be gone: it has to follow, although a rule would keep it. Others are continued long after the
//! trace horizon, by a second half that keeps the whole trace.

use std::time::Duration;

use crate::actors::{ANSWER_MAX, Actors, list_spans};
use crate::http_client::SimHttpResponse;
use crate::ledger::{LedgerTrace, SPANS, SpanAckState, TraceIndex};

/// The tenant, which no other rule of a run is about.
pub(crate) const SAMPLED: usize = 2;

/// Only the first part of a trace has the root, so judging the parts one by one tears traces apart.
/// The first rule keeps second halves that are judged alone.
pub(crate) const RULES: [&str; 4] = [
    "keep all for tenant-2 when { name = `root` } !> { name = `second` }",
    "keep all for tenant-2 when { name = `root` && span:id =~ `[0-7].*` }",
    "keep all for tenant-2 when { name = `second` && span:id =~ `[0-7].*` }",
    "keep none after 100s for tenant-2",
];

/// How long before its second half the first half of a continued trace happened.
const PAUSE_NANOS: u64 = 90 * 60 * 1_000_000_000;

/// Without faults, a second half that is sent within this time is stored before the rules apply.
const IN_TIME: Duration = Duration::from_secs(80);

impl LedgerTrace {
    /// Whether the rules remove the trace, or cannot tell because its root may never have arrived.
    pub(crate) fn may_be_sampled(&self) -> bool {
        self.tenant == SAMPLED
            && (self.spans[0] >> 63 == 1 || !self.acked_spans().contains(&self.spans[0]))
    }

    /// Whether its second half happens long after the first, and makes a rule keep both.
    fn is_continued(&self) -> bool {
        self.tenant == SAMPLED && self.spans[2] >> 63 == 0
    }

    /// When the half with that span happened.
    pub(crate) fn half_began_unix_nanos(&self, span: usize) -> u64 {
        let is_early = span < SPANS / 2 && self.is_continued();
        self.began_unix_nanos - if is_early { PAUSE_NANOS } else { 0 }
    }

    fn ended_in_time(&self) -> bool {
        let taken = |ended: u64| Duration::from_nanos(ended.saturating_sub(self.began_unix_nanos));
        self.ended_unix_nanos.is_some_and(|ended| taken(ended) < IN_TIME)
    }
}

impl Actors {
    /// Checks a response about a trace that rules may remove. Returns whether it was complete.
    ///
    /// The halves go when each has reached the age, so only a half is indivisible at all times.
    pub(crate) fn check_sampled(
        &self,
        trace: &LedgerTrace,
        reply: Option<&SimHttpResponse>,
    ) -> bool {
        let Some(found) = count_spans(reply) else { return false };
        if found == 0 && trace.is_whole() {
            self.tally.lock().sampled += 1;
        }
        if !found.is_multiple_of(SPANS / 2) {
            self.journal.violation("S1", format_args!("{found} spans of {} stayed", trace.hex()));
        }
        true
    }

    /// The continued traces whose second half has not been sent yet.
    pub(crate) fn find_open_traces(&self) -> Vec<TraceIndex> {
        let is_open = |index: &TraceIndex| {
            let trace = self.ledger.trace(*index);
            trace.is_continued() && trace.fates[2] == SpanAckState::Unsent
        };
        (0..self.ledger.len()).filter(is_open).collect()
    }

    /// When rules have been applied to all parts, each trace is there as a whole or gone. Those
    /// that were `continued` in time and without faults are there.
    pub(crate) async fn check_sampled_traces(&self, continued: &[TraceIndex]) {
        for index in 0..self.ledger.len() {
            let trace = self.ledger.trace(index);
            if trace.tenant != SAMPLED || !trace.is_whole() {
                continue;
            }
            let (id, querier) = (trace.hex(), self.pick(&self.queriers));
            let path = format!("/api/v2/traces/{id}");
            let reply = self.client.get(querier, &path, SAMPLED, ANSWER_MAX).await;
            match count_spans(reply.as_ref()) {
                None | Some(SPANS) => {}
                Some(0) if continued.contains(&index) && trace.ended_in_time() => {
                    let what = format_args!("{id} went, although its second half keeps it");
                    self.journal.violation("S2", what);
                }
                Some(0) => {}
                Some(found) => {
                    let what = format_args!("{found} of {SPANS} spans of {id} stayed");
                    self.journal.violation("S1", what);
                }
            }
        }
    }
}

/// How many spans a response has, if it is complete.
fn count_spans(reply: Option<&SimHttpResponse>) -> Option<usize> {
    let reply = reply.filter(|reply| reply.partial.is_none())?;
    match reply.status {
        404 => Some(0),
        200 => Some(list_spans(&reply.json()).len()),
        _ => None,
    }
}
