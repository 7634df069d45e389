//! Counts the spans of one trace.
//!
//! A **visit** is what a service does for one call: its spans from the entry span down to the calls
//! that it makes. Own time is computed per visit and not per span, because gateways report the
//! handler's span and that of the outgoing call as overlapping siblings.

use clew_model::otlp::view::{kind, status};

use crate::builder::{InternedSeries, RequestClassId};
use crate::{ConnectionType, RollupBuilder, SeriesFamily, ServiceId, StringId};

/// Attributes of a client's span that may name a server which is not instrumented. The first one
/// with a string that is not empty counts. If a span has the same attribute several times, the
/// smallest value counts.
pub const PEER_ATTRIBUTES: [(&str, ConnectionType); 8] = [
    ("db.namespace", ConnectionType::Database),
    ("db.name", ConnectionType::Database),
    ("db.system.name", ConnectionType::Database),
    ("db.system", ConnectionType::Database),
    ("messaging.destination.name", ConnectionType::Messaging),
    ("messaging.system", ConnectionType::Messaging),
    ("peer.service", ConnectionType::Virtual),
    ("server.address", ConnectionType::Virtual),
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RollupParent {
    /// The span has no parent.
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

/// The properties of a span that rollups depend on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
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
    /// Only for spans that [call](RollupSpan::is_call) a service.
    pub peer: Option<UninstrumentedPeer>,
}

impl RollupSpan {
    /// Whether the span stands for a call to another service, or for sending a message.
    pub const fn is_call(&self) -> bool {
        RollupSpan::is_call_kind(self.kind as u32)
    }

    /// The same for a span kind as a number of OTLP.
    pub const fn is_call_kind(kind: u32) -> bool {
        kind == CLIENT as u32 || kind == PRODUCER as u32
    }

    const fn failed(&self) -> bool {
        self.status == ERROR
    }

    pub(crate) const fn end(&self) -> u64 {
        self.start.saturating_add(self.nanos)
    }

    /// Whether `child` begins another visit.
    fn starts_new_visit(&self, child: &RollupSpan) -> bool {
        let is_served = child.kind == SERVER || child.kind == CONSUMER;
        self.service != child.service || (self.is_call() && is_served)
    }
}

const SERVER: u8 = number(kind::SERVER);
const CLIENT: u8 = number(kind::CLIENT);
const PRODUCER: u8 = number(kind::PRODUCER);
const CONSUMER: u8 = number(kind::CONSUMER);
const ERROR: u8 = number(status::ERROR);

#[allow(clippy::cast_possible_truncation, reason = "OTLP's numbers are below ten")]
const fn number(number: i32) -> u8 {
    number.cast_unsigned() as u8
}

/// Working memory for the current trace. It is reused, because most traces are small.
#[derive(Debug, Default)]
pub(crate) struct TraceWalker {
    /// The visit that each span belongs to, or one of the marks below.
    visit_of: Vec<u32>,
    visits: Vec<SpanVisit>,
    /// One entry for each span.
    callers: Vec<CallerState>,
    /// When visits waited for calls: the number of the visit, start and end.
    waits: Vec<(u32, u64, u64)>,
    path: Vec<usize>,
}

/// Not visited yet.
const UNSEEN: u32 = u32::MAX;
/// On the path from the current span to its root.
const ON_PATH: u32 = u32::MAX - 1;
/// The parents form a cycle, so the span does not belong to any visit.
const ASTRAY: u32 = u32::MAX - 2;

#[derive(Debug, Clone, Copy)]
struct SpanVisit {
    entry: usize,
    class: RequestClassId,
    call_failed: bool,
}

#[derive(Debug, Clone, Copy, Default)]
struct CallerState {
    /// Number of entry spans directly below.
    servers: u32,
    /// Total duration of those that the caller waited for.
    served: u64,
    /// Whether there is another call further down in the same visit.
    covers: bool,
}

impl TraceWalker {
    /// The visit of a span, unless its parents form a cycle.
    fn visit(&self, at: usize) -> Option<u32> {
        self.visit_of.get(at).copied().filter(|visit| *visit < ASTRAY)
    }

    /// Marks a span and its ancestors in the same visit as having a call below them.
    fn cover(&mut self, spans: &[RollupSpan], from: usize) {
        let mut at = from;
        while !std::mem::replace(&mut self.callers[at].covers, true) {
            match spans[at].parent {
                RollupParent::Span(above) if self.visit(above as usize) == self.visit(from) => {
                    at = above as usize;
                }
                _ => return,
            }
        }
    }
}

impl RollupBuilder {
    /// Counts a whole trace. The spans may be in any order, but there must be no duplicates.
    pub fn add_trace(&mut self, spans: &[RollupSpan]) {
        self.trace += 1;
        if self.is_wanted(SeriesFamily::Operations) {
            for span in spans {
                let RollupSpan { service, name, kind, status, start, nanos, bytes, .. } = *span;
                let series = InternedSeries::Operation { service, name, kind, status };
                self.count(start, series, nanos, span.failed(), bytes);
            }
        }
        let more = [
            SeriesFamily::Calls,
            SeriesFamily::Requests,
            SeriesFamily::OwnTimes,
            SeriesFamily::Gaps,
        ];
        if !more.into_iter().any(|family| self.is_wanted(family)) {
            return;
        }
        let mut walk = std::mem::take(&mut self.walk);
        self.find_visits(spans, &mut walk);
        self.count_calls(spans, &mut walk);
        self.count_gaps(spans, &walk);
        self.count_own_times(spans, &mut walk);
        self.walk = walk;
    }

    /// Finds the visit of every span, by walking up to the first span whose visit is known.
    fn find_visits(&mut self, spans: &[RollupSpan], walk: &mut TraceWalker) {
        walk.visits.clear();
        walk.visit_of.clear();
        walk.visit_of.resize(spans.len(), UNSEEN);
        let orphans = self.main_class(spans);
        for first in 0..spans.len() {
            let (mut at, mut above) = (first, None);
            loop {
                match walk.visit_of[at] {
                    UNSEEN => {}
                    ON_PATH => {
                        walk.path.drain(..).for_each(|at| walk.visit_of[at] = ASTRAY);
                        break;
                    }
                    _ => {
                        above = Some(at);
                        break;
                    }
                }
                walk.visit_of[at] = ON_PATH;
                walk.path.push(at);
                match spans[at].parent {
                    RollupParent::Span(parent) if (parent as usize) < spans.len() => {
                        at = parent as usize
                    }
                    _ => break,
                }
            }
            while let Some(at) = walk.path.pop() {
                walk.visit_of[at] = match above {
                    None => {
                        let class = match spans[at].parent {
                            RollupParent::Root => self.class(spans[at].service, spans[at].name),
                            _ => orphans,
                        };
                        begin_visit(&mut walk.visits, at, class)
                    }
                    Some(above) => match walk.visit(above) {
                        None => ASTRAY,
                        Some(visit) if spans[above].starts_new_visit(&spans[at]) => {
                            let class = walk.visits[visit as usize].class;
                            begin_visit(&mut walk.visits, at, class)
                        }
                        Some(visit) => visit,
                    },
                };
                above = Some(at);
            }
        }
    }

    /// The class of spans that no root leads to: that of the trace's first root.
    fn main_class(&mut self, spans: &[RollupSpan]) -> RequestClassId {
        let roots = spans.iter().filter(|span| span.parent == RollupParent::Root);
        let order = |a: &&RollupSpan, b: &&RollupSpan| {
            a.start.cmp(&b.start).then_with(|| self.root_names(a).cmp(&self.root_names(b)))
        };
        let first = roots.min_by(order).copied();
        match first {
            Some(root) => self.class(root.service, root.name),
            None => self.no_class(),
        }
    }

    fn root_names(&self, root: &RollupSpan) -> (&str, &str) {
        (self.resolve_text(self.service_names(root.service).0), self.resolve_text(root.name))
    }

    /// Counts requests and calls, and records how long visits waited.
    fn count_calls(&mut self, spans: &[RollupSpan], walk: &mut TraceWalker) {
        walk.waits.clear();
        walk.callers.clear();
        walk.callers.resize(spans.len(), CallerState::default());
        for (at, span) in spans.iter().enumerate() {
            let Some(visit) = walk.visit(at) else { continue };
            let is_entry = walk.visits[visit as usize].entry == at;
            match span.parent {
                RollupParent::Root if self.is_wanted(SeriesFamily::Requests) => {
                    let series = InternedSeries::Request(walk.visits[visit as usize].class);
                    self.count(span.start, series, span.nanos, span.failed(), 0);
                }
                RollupParent::Span(caller) if is_entry && (caller as usize) < spans.len() => {
                    self.count_served_call(spans, caller as usize, at, walk);
                }
                RollupParent::Span(above) if !is_entry && span.is_call() => {
                    walk.cover(spans, above as usize);
                }
                _ => {}
            }
            if span.is_call() {
                walk.waits.push((visit, span.start, span.end()));
                walk.visits[visit as usize].call_failed |= span.failed();
            }
        }
    }

    /// Counts a call to an instrumented server.
    fn count_served_call(
        &mut self,
        spans: &[RollupSpan],
        caller: usize,
        server: usize,
        walk: &mut TraceWalker,
    ) {
        let (client, served) = (&spans[caller], &spans[server]);
        let is_message = served.kind == CONSUMER || client.kind == PRODUCER;
        let visit = walk.visit_of[caller];
        // If only the server's span reports a call, it also counts for the client's side.
        let call = if client.is_call() { client } else { served };
        if client.is_call() {
            let caller = &mut walk.callers[caller];
            caller.servers += 1;
            if !is_message {
                caller.served = caller.served.saturating_add(served.nanos);
            }
        } else if !is_message {
            walk.waits.push((visit, served.start, served.end()));
        }
        if !is_message {
            walk.visits[visit as usize].call_failed |= served.failed();
        }
        walk.cover(spans, caller);
        let connection =
            if is_message { ConnectionType::Messaging } else { ConnectionType::Direct };
        let failed = call.failed() || served.failed();
        let between = (client.service, served.service);
        self.count_call(call.start, between, connection, (call.nanos, served.nanos), failed);
    }

    /// Counts the part of calls that is not spent in the servers, and calls to servers that are not
    /// instrumented.
    fn count_gaps(&mut self, spans: &[RollupSpan], walk: &TraceWalker) {
        if !self.is_wanted(SeriesFamily::Calls) && !self.is_wanted(SeriesFamily::Gaps) {
            return;
        }
        for (at, span) in spans.iter().enumerate() {
            let Some(visit) = walk.visit(at) else { continue };
            let SpanVisit { entry, .. } = walk.visits[visit as usize];
            if let RollupParent::Span(caller) = span.parent
                && entry == at
                && let Some(client) = spans.get(caller as usize).filter(|client| client.is_call())
                && let Some(visit) = walk.visit(caller as usize)
            {
                let CallerState { servers, served, .. } = walk.callers[caller as usize];
                // If a call has several servers, they share the remaining time.
                let gap = client.nanos.saturating_sub(served) / u64::from(servers.max(1));
                let failed = client.failed() && !span.failed();
                let class = walk.visits[visit as usize].class;
                self.count_gap(client, class, span.service, span.name, gap, failed);
            }
            let CallerState { servers, covers, .. } = walk.callers[at];
            if span.is_call() && servers == 0 && !covers {
                let peer = span.peer.map(|peer| (peer, self.service_named(peer.name)));
                if let Some((peer, server)) = peer {
                    let (between, sides) = ((span.service, server), (span.nanos, span.nanos));
                    self.count_call(span.start, between, peer.connection, sides, span.failed());
                }
                let server = peer.map(|(_, server)| server);
                let server = server.unwrap_or_else(|| self.service("", ""));
                let class = walk.visits[visit as usize].class;
                self.count_gap(span, class, server, span.name, span.nanos, span.failed());
            }
        }
    }

    fn count_gap(
        &mut self,
        client: &RollupSpan,
        class: RequestClassId,
        server: ServiceId,
        operation: StringId,
        nanos: u64,
        failed: bool,
    ) {
        if self.is_wanted(SeriesFamily::Gaps) {
            let series = InternedSeries::Gap { class, client: client.service, server, operation };
            self.count(client.start, series, nanos, failed, 0);
        }
    }

    /// Counts the time of each visit during which it did not wait for a call.
    fn count_own_times(&mut self, spans: &[RollupSpan], walk: &mut TraceWalker) {
        if !self.is_wanted(SeriesFamily::OwnTimes) {
            return;
        }
        walk.waits.sort_unstable();
        let mut waits = walk.waits.as_slice();
        for (number, visit) in (0u32..).zip(&walk.visits) {
            let entry = &spans[visit.entry];
            let (here, rest) =
                waits.split_at(waits.partition_point(|(visit, ..)| *visit <= number));
            waits = rest;
            let (mut waited, mut until) = (0, entry.start);
            for (_, start, end) in here {
                let (start, end) = ((*start).max(until), (*end).min(entry.end()));
                if end > start {
                    waited += end - start;
                    until = end;
                }
            }
            let series = InternedSeries::Own {
                class: visit.class,
                service: entry.service,
                operation: entry.name,
            };
            let failed = entry.failed() && !visit.call_failed;
            self.count(entry.start, series, entry.nanos.saturating_sub(waited), failed, 0);
        }
    }
}

/// Adds a visit, and returns its number.
fn begin_visit(visits: &mut Vec<SpanVisit>, entry: usize, class: RequestClassId) -> u32 {
    visits.push(SpanVisit { entry, class, call_failed: false });
    u32::try_from(visits.len() - 1).unwrap_or(ASTRAY)
}

#[cfg(test)]
mod tests;
