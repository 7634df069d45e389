//! What is known about the spans of a trace while it is counted.

use super::calls::NormalizedTrace;
use super::idle::IdlePeriods;
use crate::span::{RollupParent, RollupSpan};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct RequestClassId(pub(super) u32);

/// Working memory for the current trace. It is reused, because most traces are small.
#[derive(Debug, Default)]
pub(crate) struct TraceWalker {
    /// The visit that each span belongs to, or one of the marks below.
    pub(super) visit_of: Vec<u32>,
    pub(super) visits: Vec<SpanVisit>,
    /// One entry for each span.
    pub(super) callers: Vec<CallerState>,
    /// When visits waited for calls: the number of the visit, start and end.
    pub(super) waits: Vec<(u32, u64, u64)>,
    /// The messages that visits sent: the number of the visit, the producer and the consumer.
    pub(super) deliveries: Vec<(u32, usize, usize)>,
    pub(super) idle: IdlePeriods,
    pub(super) path: Vec<usize>,
    /// The positions of the roots in ascending order, with the classes of their requests.
    pub(super) roots: Vec<(usize, RequestClassId)>,
    pub(super) normalized: NormalizedTrace,
}

/// Not visited yet.
pub(super) const UNSEEN: u32 = u32::MAX;
/// On the path from the current span to its root.
pub(super) const ON_PATH: u32 = u32::MAX - 1;
/// The parents form a cycle, so the span does not belong to any visit.
pub(super) const ASTRAY: u32 = u32::MAX - 2;

#[derive(Debug, Clone, Copy)]
pub(super) struct SpanVisit {
    pub(super) entry: usize,
    pub(super) class: RequestClassId,
    pub(super) call_failed: bool,
    /// Whether a server rejected one of its calls.
    pub(super) call_rejected: bool,
}

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct CallerState {
    /// Number of entry spans directly below.
    pub(super) servers: u32,
    /// Total duration of these entry spans, except consumers, which the caller does not wait for.
    pub(super) served: u64,
    /// What there is further down in the same visit: some of the flags below.
    pub(super) below: u8,
    /// Whether this span or one above it in the same visit is a call to a database.
    pub(super) in_database_call: bool,
}

/// Any call, whether or not its server is instrumented.
pub(super) const CALL_BELOW: u8 = 1;
/// A call that is counted even within a call to a database: to an instrumented server, or to a
/// database again.
pub(super) const DISTINCT_CALL_BELOW: u8 = 2;
/// A consumer's span, such as one that processes what the span above it has received.
pub(super) const CONSUMER_BELOW: u8 = 4;
/// A span that sends a message, or the consumer of one.
pub(super) const MESSAGE_BELOW: u8 = 8;

impl TraceWalker {
    /// The visit of a span, unless its parents form a cycle.
    pub(super) fn visit(&self, at: usize) -> Option<u32> {
        self.visit_of.get(at).copied().filter(|visit| *visit < ASTRAY)
    }

    /// Marks a span and its ancestors in the same visit with what is below them.
    pub(super) fn mark_ancestors(&mut self, spans: &[RollupSpan], from: usize, flags: u8) {
        let mut at = from;
        while self.callers[at].below & flags != flags {
            self.callers[at].below |= flags;
            match spans[at].parent {
                RollupParent::Span(above) if self.visit(above as usize) == self.visit(from) => {
                    at = above as usize;
                }
                _ => return,
            }
        }
    }
}
