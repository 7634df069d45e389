//! A tenant whose traces are downsampled with age. Half of the traces have a root that a rule
//! keeps, and the others are removed, each as a whole. For some, the second half arrives when the
//! first may be gone, and must be removed too, although a rule would keep it. Others continue long
//! after the trace horizon, with a second half that keeps the whole trace.

use std::time::Duration;

use crate::actors::{ClientActors, RESPONSE_TIMEOUT, list_spans};
use crate::counts::CountQuery;
use crate::http_client::{SimHttpResponse, percent_encode};
use crate::ledger::{LedgerTrace, SAMPLED_TENANT, SPANS_PER_TRACE, SpanAckState, TraceIndex};

/// Only the first part of a trace has the root, so evaluating the fragments one by one tears traces
/// apart. The first rule keeps second halves that are evaluated alone.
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
        self.tenant == SAMPLED_TENANT
            && (self.spans[0] >> 63 == 1 || !self.acked_spans().contains(&self.spans[0]))
    }

    /// Whether its second half happens long after the first, and makes a rule keep both.
    fn is_continued(&self) -> bool {
        self.tenant == SAMPLED_TENANT && self.spans[2] >> 63 == 0
    }

    /// When the half with that span happened.
    pub(crate) fn half_began_unix_nanos(&self, span: usize) -> u64 {
        let is_early = span < SPANS_PER_TRACE / 2 && self.is_continued();
        self.began_unix_nanos - if is_early { PAUSE_NANOS } else { 0 }
    }

    fn ended_in_time(&self) -> bool {
        let taken = |ended: u64| Duration::from_nanos(ended.saturating_sub(self.began_unix_nanos));
        self.ended_unix_nanos.is_some_and(|ended| taken(ended) < IN_TIME)
    }
}

impl ClientActors {
    /// Checks a response about a trace that rules may remove. Returns whether it was complete.
    ///
    /// Each half is removed when it reaches the age, so only a half is atomic at all times.
    pub(crate) fn check_sampled(
        &self,
        trace: &LedgerTrace,
        response: Option<&SimHttpResponse>,
    ) -> bool {
        let Some(found) = count_spans(response) else { return false };
        if found == 0 && trace.is_whole() {
            self.stats.lock().sampled += 1;
        }
        // In a burst, even the spans of a half arrive one by one.
        if !self.bursts && !found.is_multiple_of(SPANS_PER_TRACE / 2) {
            self.journal.violation("S1", format_args!("{found} spans of {} stayed", trace.hex()));
        }
        true
    }

    /// The continued traces whose second half has not been sent yet.
    pub(crate) fn find_open_traces(&self) -> Vec<TraceIndex> {
        let is_open = |index: &TraceIndex| {
            let trace = self.ledger.trace(*index);
            trace.is_continued() && trace.ack_states[2] == SpanAckState::Unsent
        };
        (0..self.ledger.len()).filter(is_open).collect()
    }

    /// A count that lacks removed traces says so.
    pub(crate) async fn check_sampled_counts(&self) {
        let is_sampled = |group: &_| self.ledger.group_tenant(*group) == SAMPLED_TENANT;
        if let Some(group) = (0..self.ledger.groups()).find(is_sampled) {
            self.check_count(group, CountQuery::Group, self.pick(&self.queriers)).await;
        }
    }

    /// When rules have been applied to all parts, each trace is there as a whole or gone. Those
    /// that were `continued` in time and without faults are there.
    pub(crate) async fn check_sampled_traces(&self, continued: &[TraceIndex]) {
        for index in 0..self.ledger.len() {
            let trace = self.ledger.trace(index);
            if trace.tenant != SAMPLED_TENANT || !trace.is_whole() {
                continue;
            }
            let (id, querier) = (trace.hex(), self.pick(&self.queriers));
            let path = format!("/api/v2/traces/{id}");
            let response = self.client.get(querier, &path, SAMPLED_TENANT, RESPONSE_TIMEOUT).await;
            match count_spans(response.as_ref()) {
                Some(SPANS_PER_TRACE) if continued.contains(&index) && trace.ended_in_time() => {
                    self.check_search_across_pause(&trace, querier).await;
                }
                None | Some(SPANS_PER_TRACE) => {}
                Some(0) if continued.contains(&index) && trace.ended_in_time() => {
                    let what = format_args!("{id} went, although its second half keeps it");
                    self.journal.violation("S2", what);
                }
                Some(0) => {}
                Some(found) => {
                    let what = format_args!("{found} of {SPANS_PER_TRACE} spans of {id} stayed");
                    self.journal.violation("S1", what);
                }
            }
        }
    }

    /// A structural operator relates the two halves of a continued trace.
    async fn check_search_across_pause(&self, trace: &LedgerTrace, querier: &str) {
        let id = trace.hex();
        let query = format!("{{ trace:id = `{id}` && name = `root` }} >> {{ .at = 3 }}");
        let path = format!("/api/search?q={}", percent_encode(&query));
        let response = self.client.get(querier, &path, SAMPLED_TENANT, RESPONSE_TIMEOUT).await;
        let complete = response.filter(|it| it.status == 200 && it.partial.is_none());
        if complete.is_some_and(|response| response.json()["traces"][0].is_null()) {
            self.journal
                .violation("P9", format_args!("{id} has a pause, and is missed by {query}"));
        }
    }
}

/// How many spans a response has, if it is complete.
fn count_spans(response: Option<&SimHttpResponse>) -> Option<usize> {
    let response = response.filter(|response| response.partial.is_none())?;
    match response.status {
        404 => Some(0),
        200 => Some(list_spans(&response.json()).len()),
        _ => None,
    }
}
