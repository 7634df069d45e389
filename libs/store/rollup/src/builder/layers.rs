//! Leaves one span for a call that several layers of a client describe. This is part of the rules from
//! V5 on.
//!
//! Usually the innermost client span passes its context on, and counts. But a protocol such as MCP
//! carries the context in its own messages. The server's span is then the child of an outer layer, and
//! the HTTP request below that layer looks like a second call that nobody answered.

use std::cmp::Reverse;

use super::RollupBuilder;
use super::calls::NormalizedTrace;
use crate::series::ConnectionType;
use crate::span::{
    CLIENT, CONSUMER, ERROR, INTERNAL, RollupParent, RollupSpan, ancestors, parent_of,
};

/// The innermost calls to addresses, if they come from several libraries. One of these may report
/// the call of another as its sibling.
pub(super) fn calls_of_several_libraries(spans: &[RollupSpan]) -> Vec<usize> {
    let is_candidate = |span: &RollupSpan| {
        span.kind == CLIENT
            && span.traits.library != 0
            && span.has_connection(ConnectionType::Virtual)
            && matches!(span.parent, RollupParent::Span(_))
    };
    let mut libraries = spans.iter().filter(|of| is_candidate(of)).map(|of| of.traits.library);
    if libraries.next().is_none_or(|first| libraries.all(|other| other == first)) {
        return Vec::new();
    }
    let wraps_call = find_wrappers(spans);
    Vec::from_iter((0..spans.len()).filter(|at| is_candidate(&spans[*at]) && !wraps_call[*at]))
}

/// For each span, whether it has a call below it in the same visit.
fn find_wrappers(spans: &[RollupSpan]) -> Vec<bool> {
    let mut wraps_call = vec![false; spans.len()];
    for call in (0..spans.len()).filter(|at| spans[*at].is_call()) {
        for above in ancestors_in_visit(spans, call) {
            wraps_call[above] = true;
        }
    }
    wraps_call
}

fn ancestors_in_visit(spans: &[RollupSpan], at: usize) -> impl Iterator<Item = usize> {
    let below = std::iter::once(at).chain(ancestors(spans, at));
    let steps = ancestors(spans, at).zip(below);
    steps.map_while(|(above, below)| {
        (!spans[above].starts_new_visit(&spans[below])).then_some(above)
    })
}

/// The client span of which a span is the answer.
fn caller_of(spans: &[RollupSpan], at: usize) -> Option<usize> {
    parent_of(spans, at).filter(|parent| {
        spans[*parent].kind == CLIENT
            && spans[at].kind != CONSUMER
            && spans[*parent].starts_new_visit(&spans[at])
    })
}

/// The second numbers of those sorted pairs that begin with `first`.
fn paired_with(pairs: &[(usize, usize)], first: usize) -> impl Iterator<Item = usize> {
    let rest = &pairs[pairs.partition_point(|pair| pair.0 < first)..];
    rest.iter().take_while(move |pair| pair.0 == first).map(|pair| pair.1)
}

impl RollupBuilder {
    /// Each answer to an outer layer came over one of the calls below it. The others are attempts that
    /// reached no server, and stay calls.
    pub(super) fn remove_transports(&self, trace: &mut NormalizedTrace) {
        let NormalizedTrace { spans, transports, .. } = trace;
        let is_inner = |at: &usize| {
            spans[*at].kind == CLIENT
                && !spans[*at].has_connection(ConnectionType::Messaging)
                && ancestors_in_visit(spans, *at).any(|above| spans[above].kind == CLIENT)
        };
        let inner = Vec::from_iter((0..spans.len()).filter(is_inner));
        if inner.is_empty() {
            return;
        }
        let mut answers =
            Vec::from_iter((0..spans.len()).filter_map(|at| Some((caller_of(spans, at)?, at))));
        answers.sort_unstable();
        let wraps_call = find_wrappers(spans);
        let is_answered = |at: &usize| paired_with(&answers, *at).next().is_some();
        let mut layers = Vec::from_iter(
            inner
                .into_iter()
                .filter(|at| !wraps_call[*at])
                .filter_map(|at| Some((ancestors_in_visit(spans, at).find(is_answered)?, at))),
        );
        layers.sort_unstable();
        // All are chosen before any span changes, so that the order of the spans does not matter.
        let mut chosen = Vec::new();
        for of_call in layers.chunk_by(|a, b| a.0 == b.0) {
            let (call, inner) = (of_call[0].0, of_call.iter().map(|pair| pair.1));
            chosen.push((call, self.choose_transports(spans, &answers, call, inner)));
        }
        for (call, pairs) in chosen {
            let is_only_answer = paired_with(&answers, call).count() == 1;
            for (transport, server) in pairs {
                let carrier = spans[transport];
                spans[transport].kind = INTERNAL;
                transports.push((transport, server));
                // A server that reports both layers has still been visited once.
                for twin in paired_with(&answers, transport) {
                    spans[twin].parent =
                        u32::try_from(server).map_or(RollupParent::Missing, RollupParent::Span);
                }
                if is_only_answer {
                    let call = &mut spans[call];
                    call.peer = call.peer.or(carrier.peer);
                    call.traits.is_rejected |= carrier.traits.is_rejected;
                    call.status = if carrier.failed() { ERROR } else { call.status };
                }
            }
        }
    }

    /// Pairs some of the `inner` calls below `call` with its servers.
    fn choose_transports(
        &self,
        spans: &[RollupSpan],
        answers: &[(usize, usize)],
        call: usize,
        inner: impl Iterator<Item = usize>,
    ) -> Vec<(usize, usize)> {
        let order = |at: usize| {
            let span = &spans[at];
            let texts = [span.peer.map(|peer| peer.name), Some(span.name), span.dimensions];
            let texts = texts.map(|text| text.map(|text| self.resolve_text(text)));
            (span.start, span.nanos, span.status, span.traits.is_rejected, texts)
        };
        let mut servers = Vec::from_iter(paired_with(answers, call));
        servers.sort_unstable_by_key(|at| Reverse(order(*at)));
        let (Some(last), Some(first)) = (servers.first(), servers.last()) else {
            return Vec::new();
        };
        let (last, first) = (&spans[*last], &spans[*first]);
        let is_meanwhile =
            |span: &RollupSpan| span.start <= last.end() && first.start <= span.end();
        let may_carry = |at: &usize| {
            let (span, outer) = (&spans[*at], &spans[call]);
            if let Some(twin) = paired_with(answers, *at).next() {
                return servers.len() == 1
                    && paired_with(answers, *at).count() == 1
                    && spans[twin].service == last.service
                    && spans[twin].overlaps(last);
            }
            // The clock of the server may be off, so times only decide if the addresses do not.
            match (outer.peer, span.peer) {
                (Some(outer), Some(inner)) if outer == inner => true,
                _ if span.has_connection(ConnectionType::Database) => false,
                (Some(_), Some(_)) => is_meanwhile(span),
                _ => true,
            }
        };
        let mut inner = Vec::from_iter(inner.filter(may_carry));
        inner.sort_unstable_by_key(|at| {
            Reverse((is_meanwhile(&spans[*at]), !spans[*at].failed(), order(*at)))
        });
        inner.into_iter().zip(servers).collect()
    }
}
