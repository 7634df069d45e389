//! Counts the spans of one trace.
//!
//! A **visit** is what a service does for one call: its spans from the entry span down to the calls
//! that it makes. Own time is computed per visit and not per span, because gateways report the
//! handler's span and that of the outgoing call as overlapping siblings.

use clew_model::semconv::{CountingRules, SpanPurpose};

use super::counter::EventOutcome;
use super::walker::{
    ASTRAY, CALL_BELOW, CONSUMER_BELOW, CallerState, DISTINCT_CALL_BELOW, MESSAGE_BELOW, ON_PATH,
    RequestClassId, SpanVisit, TraceWalker, UNSEEN,
};
use super::{InternedSeries, RollupBuilder};
use crate::families::{FamilySet, SeriesFamily};
use crate::series::{CallSide, ConnectionType, USER_SERVICE};
use crate::span::{CONSUMER, PRODUCER, RollupParent, RollupSpan, SERVER, ServiceId, parent_of};

impl RollupBuilder {
    /// Counts a whole trace. The spans may be in any order, but there must be no duplicates.
    pub fn add_trace(&mut self, spans: &[RollupSpan]) {
        self.add_trace_by_rules(spans, self.options.rules);
    }

    /// Counts `span` as a call between two services, whatever its place in its trace.
    pub fn add_call(&mut self, client: &str, server: &str, span: &RollupSpan) {
        let between = (self.service(client, ""), self.service(server, ""));
        self.count_call(between, ConnectionType::Direct, span, span);
    }

    /// `rules` decide which calls count. The spans already have their peers.
    pub(crate) fn add_trace_by_rules(&mut self, spans: &[RollupSpan], rules: CountingRules) {
        self.trace += 1;
        if self.is_selected(SeriesFamily::Operations) {
            spans.iter().for_each(|span| self.count_operation(span));
        }
        if self.selection.families.without(SeriesFamily::Operations) == FamilySet::NONE {
            return;
        }
        let mut walk = std::mem::take(&mut self.walk);
        self.trace_rules = rules;
        let orphans = self.classify_requests(spans, &mut walk.roots);
        let mut normalized = std::mem::take(&mut walk.normalized);
        self.normalize(spans, &mut normalized);
        let spans = &normalized.spans;
        RollupBuilder::find_visits(spans, orphans, &mut walk);
        self.count_calls(spans, &mut walk);
        self.count_awaited_tasks(spans, &mut walk);
        self.count_gaps(spans, &walk);
        self.count_own_times(spans, &mut walk);
        self.walk = TraceWalker { normalized, ..walk };
    }

    /// Finds the visit of every span, by walking up to the first span whose visit is known.
    fn find_visits(spans: &[RollupSpan], orphans: RequestClassId, walk: &mut TraceWalker) {
        walk.visits.clear();
        walk.visit_of.clear();
        walk.visit_of.resize(spans.len(), UNSEEN);
        walk.callers.clear();
        walk.callers.resize(spans.len(), CallerState::default());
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
                let Some(parent) = parent_of(spans, at) else { break };
                at = parent;
            }
            while let Some(at) = walk.path.pop() {
                walk.visit_of[at] = match above {
                    None => {
                        let root = walk.roots.binary_search_by_key(&at, |(root, _)| *root);
                        let class = root.map_or(orphans, |root| walk.roots[root].1);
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
                let inherits = above.is_some_and(|above| {
                    walk.callers[above].in_database_call
                        && walk.visit_of[above] == walk.visit_of[at]
                });
                walk.callers[at].in_database_call = inherits || spans[at].calls_database();
                above = Some(at);
            }
        }
    }

    /// Counts requests and calls, and records how long visits waited.
    fn count_calls(&mut self, spans: &[RollupSpan], walk: &mut TraceWalker) {
        walk.waits.clear();
        walk.deliveries.clear();
        for (at, span) in spans.iter().enumerate() {
            let Some(visit) = walk.visit(at) else { continue };
            let is_entry = walk.visits[visit as usize].entry == at;
            match span.parent {
                RollupParent::Root => {
                    if self.is_selected(SeriesFamily::Requests) {
                        let class = walk.visits[visit as usize].class;
                        let series =
                            InternedSeries::Request { class, weight: self.weight_dimension(span) };
                        let (service, ..) = self.classes[class.0];
                        let outcome = EventOutcome::of_request(span);
                        self.count(span.start, service, series, span.nanos, outcome, 0);
                    }
                    if span.kind == SERVER && self.trace_rules >= CountingRules::V1 {
                        let name = self.intern_text(USER_SERVICE);
                        let user = self.peer_service(name, span.service);
                        self.count_call((user, span.service), ConnectionType::Virtual, span, span);
                    }
                }
                RollupParent::Span(caller) if is_entry && (caller as usize) < spans.len() => {
                    self.count_served_call(spans, caller as usize, at, walk);
                }
                RollupParent::Span(above) if !is_entry && span.is_call() => {
                    let distinct = match span.peer.map(|peer| peer.connection) {
                        Some(ConnectionType::Database) => DISTINCT_CALL_BELOW,
                        Some(ConnectionType::Messaging) => MESSAGE_BELOW,
                        _ => 0,
                    };
                    walk.mark_ancestors(spans, above as usize, CALL_BELOW | distinct);
                }
                RollupParent::Span(above)
                    if !is_entry
                        && span.kind == CONSUMER
                        && span.has_connection(ConnectionType::Messaging) =>
                {
                    walk.mark_ancestors(spans, above as usize, CONSUMER_BELOW);
                }
                _ => {}
            }
            if span.is_call() {
                walk.waits.push((visit, span.start, span.end()));
                walk.visits[visit as usize].call_failed |= span.failed();
                walk.visits[visit as usize].call_rejected |= span.traits.is_rejected;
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
        let served = &if is_message { *served } else { self.weigh_as_call(client, served) };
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
            walk.visits[visit as usize].call_rejected |= served.traits.is_rejected;
        } else if client.is_call() && self.trace_rules >= CountingRules::V4 {
            walk.deliveries.push((visit, caller, server));
        }
        walk.mark_ancestors(spans, caller, CALL_BELOW | DISTINCT_CALL_BELOW);
        let connection =
            if is_message { ConnectionType::Messaging } else { ConnectionType::Direct };
        self.count_call((client.service, served.service), connection, call, served);
        if is_message {
            walk.mark_ancestors(spans, caller, MESSAGE_BELOW);
            self.count_delivery(client, served, walk.callers[caller].servers == 1);
        }
        if client.kind == PRODUCER {
            // The time for which the message waited for its consumer, which cannot fail.
            let nanos = served.start.saturating_sub(client.end());
            let wait = RollupSpan { nanos, status: 0, ..*served };
            self.count_message((client.service, served.service), CallSide::Queue, &wait);
        }
        if let Some(peer) = client.peer.filter(|peer| peer.connection == ConnectionType::Virtual)
            && !is_message
            && self.trace_rules >= CountingRules::V2
            && self.is_selected(SeriesFamily::Peers)
        {
            let series = InternedSeries::Peer {
                client: client.service,
                server: served.service,
                address: peer.name,
            };
            self.count(client.start, client.service, series, 0, false, 0);
        }
    }

    /// Counts the part of calls that is not spent in the servers, and calls to servers that are not
    /// instrumented.
    fn count_gaps(&mut self, spans: &[RollupSpan], walk: &TraceWalker) {
        if !self.is_selected(SeriesFamily::Calls) && !self.is_selected(SeriesFamily::Gaps) {
            return;
        }
        for (at, span) in spans.iter().enumerate() {
            let Some(visit) = walk.visit(at) else { continue };
            let SpanVisit { entry, .. } = walk.visits[visit as usize];
            if let RollupParent::Span(caller) = span.parent
                && entry == at
                && let Some(client) = spans.get(caller as usize).filter(|client| client.is_call())
                && let Some(of_client) = walk.visit(caller as usize)
            {
                let CallerState { servers, served, .. } = walk.callers[caller as usize];
                // If a call has several servers, they share the remaining time.
                let gap = client.nanos.saturating_sub(served) / u64::from(servers.max(1));
                // A rejection counts where it began, and not in each proxy that passes it on.
                let is_passed_on = self.trace_rules >= CountingRules::V4
                    && span.traits.is_rejected
                    && walk.visits[visit as usize].call_rejected;
                let outcome = match span.failed() || is_passed_on {
                    true => EventOutcome::default(),
                    false => EventOutcome::of_call(client, span),
                };
                let class = walk.visits[of_client as usize].class;
                let served =
                    if span.kind == CONSUMER { *span } else { self.weigh_as_call(client, span) };
                self.count_gap(client, class, span.service, &served, gap, outcome);
            }
            let CallerState { servers, below, in_database_call, .. } = walk.callers[at];
            if let Some(queue) =
                span.peer.filter(|_| span.kind == CONSUMER && self.trace_rules >= CountingRules::V1)
            {
                // If the producer is in this trace, the message was counted as a call from it.
                let entry = &spans[entry];
                let has_producer =
                    entry.kind == CONSUMER && matches!(entry.parent, RollupParent::Span(_));
                if queue.connection == ConnectionType::Messaging
                    && !has_producer
                    && below & CONSUMER_BELOW == 0
                {
                    let between = (self.peer_service(queue.name, span.service), span.service);
                    self.count_call(between, ConnectionType::Messaging, span, span);
                    self.count_unpaired_message(between, CallSide::Consumed, span);
                }
            }
            // Of nested spans for one call, the innermost counts. But the HTTP request by which a
            // driver reaches its database is part of the call to the database.
            let stands_for_call = match in_database_call && self.trace_rules >= CountingRules::V1 {
                true => span.calls_database() && below & DISTINCT_CALL_BELOW == 0,
                false => below & CALL_BELOW == 0,
            };
            // A message is sent even if the call to its broker has a span, as with Celery on Redis.
            let sends_message = self.trace_rules >= CountingRules::V2
                && span.has_connection(ConnectionType::Messaging)
                && below & MESSAGE_BELOW == 0;
            if span.is_call() && servers == 0 && (stands_for_call || sends_message) {
                let name = span.peer.map_or_else(|| self.intern_text(""), |peer| peer.name);
                let server = self.peer_service(name, span.service);
                // The time of a part of a query is the database's, but it is no further call.
                if let Some(peer) = span.peer
                    && (span.traits.purpose != SpanPurpose::Auxiliary || span.failed())
                {
                    self.count_call((span.service, server), peer.connection, span, span);
                    if peer.connection == ConnectionType::Messaging {
                        self.count_unpaired_message((span.service, server), CallSide::Sent, span);
                    }
                }
                if stands_for_call {
                    let class = walk.visits[visit as usize].class;
                    let outcome = EventOutcome::of_call(span, span);
                    self.count_gap(span, class, server, span, span.nanos, outcome);
                }
            }
        }
    }

    fn count_gap(
        &mut self,
        client: &RollupSpan,
        class: RequestClassId,
        server: ServiceId,
        served: &RollupSpan,
        nanos: u64,
        outcome: EventOutcome,
    ) {
        if self.is_selected(SeriesFamily::Gaps) {
            let (operation, weight) = (served.name, self.weight_dimension(served));
            let series =
                InternedSeries::Gap { class, client: client.service, server, operation, weight };
            self.count(client.start, client.service, series, nanos, outcome, 0);
        }
    }

    /// Counts the time of each visit during which it did not wait for a call.
    fn count_own_times(&mut self, spans: &[RollupSpan], walk: &mut TraceWalker) {
        if !self.is_selected(SeriesFamily::OwnTimes) {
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
                weight: self.weight_dimension(entry),
            };
            // If the client marks a rejection as a failure, it counts in the gap.
            let client_failed = || {
                parent_of(spans, visit.entry)
                    .is_some_and(|at| spans[at].is_call() && spans[at].failed())
            };
            let EventOutcome { failed, rejected } = EventOutcome::of_request(entry);
            let outcome = EventOutcome {
                failed: failed && !visit.call_failed,
                rejected: rejected && !visit.call_rejected && !client_failed(),
            };
            self.count(
                entry.start,
                entry.service,
                series,
                entry.nanos.saturating_sub(waited),
                outcome,
                0,
            );
        }
    }
}

/// Adds a visit, and returns its number.
fn begin_visit(visits: &mut Vec<SpanVisit>, entry: usize, class: RequestClassId) -> u32 {
    visits.push(SpanVisit { entry, class, call_failed: false, call_rejected: false });
    u32::try_from(visits.len() - 1).unwrap_or(ASTRAY)
}

#[cfg(test)]
mod tests;
