//! What the clients of a cluster know: what they sent, what was acknowledged, what was deleted, and
//! what is uncertain. A failed call stays unknown for ever, because it may take effect later.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;

/// The tenant with sampling rules. The other checks leave it out.
pub(crate) const SAMPLED_TENANT: usize = 2;
/// The number of spans in a trace: two halves of two.
pub(crate) const SPANS_PER_TRACE: usize = 4;

/// Traces that one search looks for.
const TRACES_PER_GROUP: usize = 48;

/// A trace, by its index in the ledger.
pub(crate) type TraceIndex = usize;

/// Traces of one tenant that are searched for together, by their index in the ledger.
pub(crate) type GroupIndex = usize;

/// Whether a span was sent and acknowledged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SpanAckState {
    /// Never sent.
    Unsent,
    /// In flight or given up on, so it may be stored.
    Unknown,
    /// Acknowledged.
    Acked,
}

/// What is known of a trace's deletion.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DeletionState {
    /// Not requested.
    None,
    /// Requested, and possibly applied in whole or in part.
    Unknown,
    /// Accepted.
    Done,
}

/// A trace as its sender knows it.
#[derive(Debug, Clone)]
pub(crate) struct LedgerTrace {
    pub(crate) id: u128,
    pub(crate) tenant: usize,
    pub(crate) deletion: DeletionState,
    /// When its last span was sent, by the sender's clock; `None` while spans remain to be sent.
    pub(crate) ended_unix_nanos: Option<u64>,
    pub(crate) spans: [u64; SPANS_PER_TRACE],
    pub(crate) ack_states: [SpanAckState; SPANS_PER_TRACE],
    /// When it began, by the sender's clock.
    pub(crate) began_unix_nanos: u64,
}

impl LedgerTrace {
    /// The trace ID in hex.
    pub(crate) fn hex(&self) -> String {
        format!("{:032x}", self.id)
    }

    fn count(&self, ack_state: SpanAckState) -> usize {
        self.ack_states.iter().filter(|known| **known >= ack_state).count()
    }

    /// Whether every span was acknowledged, and none may be deleted.
    pub(crate) fn is_whole(&self) -> bool {
        self.count(SpanAckState::Acked) == SPANS_PER_TRACE && self.deletion == DeletionState::None
    }

    /// Whether every span was sent at least.
    pub(crate) fn was_sent_whole(&self) -> bool {
        self.count(SpanAckState::Unknown) == SPANS_PER_TRACE
    }

    /// The spans that have to be there.
    pub(crate) fn acked_spans(&self) -> BTreeSet<u64> {
        if self.deletion != DeletionState::None {
            return BTreeSet::new();
        }
        let spans = self.spans.iter().zip(self.ack_states);
        spans
            .filter(|(_, ack_state)| *ack_state == SpanAckState::Acked)
            .map(|(span, _)| *span)
            .collect()
    }
}

/// Traces of one tenant that are searched for together.
#[derive(Debug, Clone)]
pub(crate) struct TraceGroup {
    pub(crate) tenant: usize,
    pub(crate) traces: Vec<TraceIndex>,
}

/// Everything that was ever sent. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct SimLedger(Arc<Mutex<SimLedgerState>>);

#[derive(Default)]
struct SimLedgerState {
    traces: Vec<LedgerTrace>,
    groups: Vec<TraceGroup>,
    /// The group of each trace.
    trace_groups: Vec<GroupIndex>,
}

impl SimLedger {
    /// Records a trace of which nothing was sent yet.
    pub(crate) fn add(&self, trace: LedgerTrace) -> TraceIndex {
        let mut state = self.0.lock();
        let index = state.traces.len();
        let tenant = trace.tenant;
        state.traces.push(trace);
        let open = state.groups.iter().rposition(|group| group.tenant == tenant);
        let group = open.filter(|group| state.groups[*group].traces.len() < TRACES_PER_GROUP);
        let group = group.unwrap_or_else(|| {
            state.groups.push(TraceGroup { tenant, traces: Vec::new() });
            state.groups.len() - 1
        });
        state.groups[group].traces.push(index);
        state.trace_groups.push(group);
        index
    }

    /// Records that spans are on their way, or acknowledged. A retry takes no acknowledgement back.
    pub(crate) fn record_spans(&self, span_refs: &[(TraceIndex, usize)], ack_state: SpanAckState) {
        let mut state = self.0.lock();
        for (trace, span) in span_refs {
            let known = &mut state.traces[*trace].ack_states[*span];
            *known = ack_state.max(*known);
        }
    }

    pub(crate) fn trace(&self, index: TraceIndex) -> LedgerTrace {
        self.0.lock().traces[index].clone()
    }

    pub(crate) fn find(&self, id: u128) -> Option<TraceIndex> {
        self.0.lock().traces.iter().position(|trace| trace.id == id)
    }

    /// How many traces there are.
    pub(crate) fn len(&self) -> usize {
        self.0.lock().traces.len()
    }

    /// How many search groups there are.
    pub(crate) fn groups(&self) -> usize {
        self.0.lock().groups.len()
    }

    /// The tenant of a search group.
    pub(crate) fn group_tenant(&self, group: GroupIndex) -> usize {
        self.0.lock().groups[group].tenant
    }

    /// The search group of a trace.
    pub(crate) fn trace_group(&self, trace: TraceIndex) -> GroupIndex {
        self.0.lock().trace_groups[trace]
    }

    /// The traces of a search group.
    pub(crate) fn group(&self, group: GroupIndex) -> Vec<LedgerTrace> {
        let state = self.0.lock();
        state.groups[group].traces.iter().map(|index| state.traces[*index].clone()).collect()
    }

    /// The traces of a tenant.
    pub(crate) fn tenant_traces(&self, tenant: usize) -> Vec<LedgerTrace> {
        let state = self.0.lock();
        state.traces.iter().filter(|trace| trace.tenant == tenant).cloned().collect()
    }

    /// Records that nothing more of a trace will be sent.
    pub(crate) fn record_ended(&self, trace: TraceIndex, now_unix_nanos: u64) {
        self.0.lock().traces[trace].ended_unix_nanos = Some(now_unix_nanos);
    }

    /// Traces of a tenant that ended before a time, all of them acknowledged: what may be deleted
    /// without a late copy bringing it back. At most `count`, beginning with the one at `from`.
    pub(crate) fn settled_traces(
        &self,
        tenant: usize,
        before_unix_nanos: u64,
        from: TraceIndex,
        count: usize,
    ) -> Vec<TraceIndex> {
        let state = self.0.lock();
        let is_settled = |trace: &LedgerTrace| {
            trace.tenant == tenant
                && trace.is_whole()
                && trace.ended_unix_nanos.is_some_and(|ended| ended < before_unix_nanos)
        };
        let traces = state.traces.iter().enumerate().skip(from);
        traces.filter(|(_, trace)| is_settled(trace)).map(|(at, _)| at).take(count).collect()
    }

    /// Records what is known of the deletion of traces.
    pub(crate) fn record_deletion(&self, traces: &[TraceIndex], deletion: DeletionState) {
        let mut state = self.0.lock();
        for trace in traces {
            state.traces[*trace].deletion = deletion;
        }
    }

    /// How many spans were acknowledged.
    pub(crate) fn acked_spans(&self) -> usize {
        self.0.lock().traces.iter().map(|trace| trace.count(SpanAckState::Acked)).sum()
    }
}
