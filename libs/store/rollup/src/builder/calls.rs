//! Leaves one span for each query and each message.
//!
//! Instrumentations also give the kind `client` to spans that get a connection, that fetch or
//! acknowledge messages, or that repeat what another library reports. These get the kind that they
//! stand for, before calls are counted. Operations still count all spans as they were sent.

use std::cmp::Reverse;

use clew_model::semconv::{
    CountingRules, MYSQL_CONNECT_NAME, MYSQL_DRIVER_SCOPE, MYSQL_QUERY_PREFIX, SpanPurpose,
};

use super::RollupBuilder;
use super::layers::calls_of_several_libraries;
use super::names::NameCategory;
use crate::selection::service_hash;
use crate::series::ConnectionType;
use crate::span::{
    CLIENT, CONSUMER, ERROR, INTERNAL, RollupParent, RollupSpan, ancestors, parent_of,
};

/// A query is compared with at most this many siblings that began before it and are still running.
const OPEN_QUERIES_MAX: usize = 256;

/// The spans of a trace as they count. All numbers are positions among them.
#[derive(Debug, Default)]
pub(super) struct NormalizedTrace {
    pub(super) spans: Vec<RollupSpan>,
    /// The spans that get a connection, in ascending order.
    pub(super) connects: Vec<usize>,
    /// Spans that repeat a query, each with the sibling that counts instead.
    pub(super) duplicates: Vec<(usize, usize)>,
    /// Client spans that only carried a call, each with the span of the server that answered it.
    pub(super) transports: Vec<(usize, usize)>,
    queries: Vec<usize>,
    open: Vec<usize>,
}

impl RollupBuilder {
    pub(super) fn normalize(&mut self, sent: &[RollupSpan], trace: &mut NormalizedTrace) {
        sent.clone_into(&mut trace.spans);
        trace.connects.clear();
        trace.duplicates.clear();
        trace.transports.clear();
        trace.queries.clear();
        if self.trace_rules < CountingRules::V2 {
            return;
        }
        let is_v3 = self.trace_rules >= CountingRules::V3;
        let driver = is_v3.then(|| service_hash(MYSQL_DRIVER_SCOPE));
        let (mut has_messaging_steps, mut failed_queries) = (false, Vec::new());
        for (at, span) in trace.spans.iter_mut().enumerate() {
            match span.peer.map(|peer| peer.connection) {
                Some(ConnectionType::Messaging) => {
                    has_messaging_steps |= span.traits.purpose != SpanPurpose::Ordinary
                }
                Some(ConnectionType::Database) if Some(span.traits.library) == driver => {
                    let parent = parent_of(sent, at);
                    match parent.filter(|parent| sent[*parent].calls_database()) {
                        Some(query) => {
                            span.kind = INTERNAL;
                            failed_queries.extend(span.failed().then_some(query));
                        }
                        None => match &**self.resolve_text(span.name) {
                            MYSQL_CONNECT_NAME => trace.connects.push(at),
                            name if name.starts_with(MYSQL_QUERY_PREFIX) => trace.queries.push(at),
                            _ => span.traits.purpose = SpanPurpose::Auxiliary,
                        },
                    }
                }
                _ if span.kind == CLIENT
                    && self.name_category(span.name) == NameCategory::CallStep
                    && parent_of(sent, at).is_some_and(|parent| sent[parent].is_call()) =>
                {
                    span.kind = INTERNAL
                }
                Some(ConnectionType::Database) | None if span.kind == CLIENT => {
                    match self.name_category(span.name) {
                        NameCategory::Connect => trace.connects.push(at),
                        _ if span.traits.purpose == SpanPurpose::Validation => {
                            trace.connects.push(at)
                        }
                        NameCategory::QueryPart => span.traits.purpose = SpanPurpose::Auxiliary,
                        _ if span.peer.is_some() && span.parent != RollupParent::Root => {
                            trace.queries.push(at)
                        }
                        _ => {}
                    }
                }
                _ => {}
            }
        }
        failed_queries.into_iter().for_each(|query| trace.spans[query].status = ERROR);
        if is_v3 {
            self.remove_own_peers(&mut trace.spans);
        }
        let is_v5 = self.trace_rules >= CountingRules::V5;
        if is_v5 {
            trace.queries.extend(calls_of_several_libraries(&trace.spans));
        }
        self.remove_duplicates(sent, trace);
        trace.remove_connects(sent);
        if is_v5 {
            self.remove_transports(trace);
        }
        if has_messaging_steps {
            normalize_messaging(sent, &mut trace.spans);
        }
    }

    /// A span that names its own service as its peer is that service's work, unless a server answers.
    fn remove_own_peers(&self, spans: &mut [RollupSpan]) {
        let names_itself = |span: &RollupSpan| {
            span.kind == CLIENT
                && span.peer.is_some_and(|peer| {
                    peer.connection == ConnectionType::Virtual
                        && peer.name == self.service_names(span.service).0
                })
        };
        if !spans.iter().any(names_itself) {
            return;
        }
        let mut is_answered = vec![false; spans.len()];
        for at in 0..spans.len() {
            if let Some(parent) = parent_of(spans, at) {
                is_answered[parent] |= spans[parent].starts_new_visit(&spans[at]);
            }
        }
        for (span, is_answered) in spans.iter_mut().zip(is_answered) {
            if !is_answered && names_itself(span) {
                span.kind = INTERNAL;
            }
        }
    }

    /// Pairs each query of a driver with at most one of a library above it, so that parallel
    /// queries stay apart. As with nested spans, the inner one counts.
    fn remove_duplicates(&self, sent: &[RollupSpan], trace: &mut NormalizedTrace) {
        let NormalizedTrace { spans, duplicates, queries, open, .. } = trace;
        let group =
            |at: usize| (sent[at].parent, sent[at].service, sent[at].peer.map(|peer| peer.name));
        let order = |at: usize| {
            let span = &sent[at];
            let dimensions = span.dimensions.map(|text| self.resolve_text(text));
            (
                span.start,
                Reverse((span.nanos, self.resolve_text(span.name))),
                span.traits.library,
                span.status,
                dimensions,
            )
        };
        queries.sort_unstable_by(|a, b| {
            group(*a).cmp(&group(*b)).then_with(|| order(*a).cmp(&order(*b)))
        });
        for siblings in queries.chunk_by(|a, b| group(*a) == group(*b)) {
            open.clear();
            for &inner in siblings {
                open.retain(|outer| sent[*outer].end() >= sent[inner].start);
                let candidates =
                    (0..open.len()).filter(|at| self.repeats(&sent[open[*at]], &sent[inner]));
                match candidates.min_by_key(|at| sent[open[*at]].end()) {
                    Some(at) => {
                        let outer = open.remove(at);
                        spans[outer].kind = INTERNAL;
                        if sent[outer].failed() {
                            spans[inner].status = ERROR;
                        }
                        duplicates.push((outer, inner));
                    }
                    None if open.len() < OPEN_QUERIES_MAX => open.push(inner),
                    None => {}
                }
            }
        }
    }

    /// Whether a span reports the same query as a sibling that starts no earlier.
    fn repeats(&self, outer: &RollupSpan, inner: &RollupSpan) -> bool {
        let [outer_name, inner_name] = [outer, inner].map(|span| &**self.resolve_text(span.name));
        match (outer.traits.library, inner.traits.library) {
            _ if outer.end() < inner.end() => false,
            // Two libraries may well call one address at once, but hardly for the same time.
            _ if outer.has_connection(ConnectionType::Virtual) && inner.nanos < outer.nanos / 2 => {
                false
            }
            // Without scopes, only the names show two libraries: `SELECT shop` and `SELECT`.
            (0, 0) => outer.peer.is_some_and(|peer| {
                outer_name.split_once(' ') == Some((inner_name, &**self.resolve_text(peer.name)))
            }),
            (one, other) => {
                one != other
                    && verb(outer_name)
                        .zip(verb(inner_name))
                        .is_none_or(|(one, other)| one == other)
            }
        }
    }
}

/// The command with which a name such as `SELECT shop` begins.
fn verb(name: &str) -> Option<&str> {
    name.split(' ').next().filter(|word| word.bytes().all(|byte| byte.is_ascii_uppercase()))
}

impl NormalizedTrace {
    /// The wait for a connection is the caller's own time. But if it fails, there may be no query
    /// that would show the failure.
    fn remove_connects(&mut self, sent: &[RollupSpan]) {
        for &at in &self.connects {
            let local = ancestors(sent, at).take_while(|above| {
                sent[*above].service == sent[at].service && sent[*above].kind == CLIENT
            });
            let call =
                local.enumerate().find(|(_, above)| self.connects.binary_search(above).is_err());
            if call.is_some() || !sent[at].failed() {
                self.spans[at].kind = INTERNAL;
            }
            if let Some((0, query)) = call
                && sent[query].calls_database()
                && !sent[at].failed()
            {
                self.spans[query].nanos = self.spans[query].nanos.saturating_sub(sent[at].nanos);
            }
        }
    }
}

/// A message counts where it is created and where it is processed. Sending and receiving, which may
/// be of batches, only count if the trace lacks these.
fn normalize_messaging(sent: &[RollupSpan], spans: &mut [RollupSpan]) {
    let steps = sent.iter().enumerate().filter_map(|(at, span)| {
        let queue = span.peer.filter(|peer| peer.connection == ConnectionType::Messaging)?;
        let purpose = match span.traits.purpose {
            SpanPurpose::Ordinary if span.kind == CONSUMER => SpanPurpose::Process,
            purpose => purpose,
        };
        Some((at, purpose, (span.service, queue.name)))
    });
    let (mut created, mut processed, mut enclosing) = (Vec::new(), Vec::new(), Vec::new());
    for (at, purpose, queue) in steps.clone() {
        match purpose {
            SpanPurpose::Create => created.push(queue),
            SpanPurpose::Process => {
                processed.push(queue);
                enclosing.extend(
                    ancestors(sent, at)
                        .find(|above| sent[*above].traits.purpose == SpanPurpose::Receive),
                );
            }
            _ => {}
        }
    }
    created.sort_unstable();
    processed.sort_unstable();
    enclosing.sort_unstable();
    for (at, purpose, queue) in steps {
        spans[at].kind = match purpose {
            SpanPurpose::Auxiliary => INTERNAL,
            SpanPurpose::Ordinary
                if sent[at].kind == CLIENT && created.binary_search(&queue).is_ok() =>
            {
                INTERNAL
            }
            SpanPurpose::Receive
                if processed.binary_search(&queue).is_ok()
                    && enclosing.binary_search(&at).is_err() =>
            {
                INTERNAL
            }
            SpanPurpose::Receive | SpanPurpose::Process => CONSUMER,
            _ => continue,
        };
        // Below the producer's span, it would still be a call from that.
        if spans[at].kind == INTERNAL
            && parent_of(sent, at).is_some_and(|parent| sent[parent].service != sent[at].service)
        {
            spans[at].parent = RollupParent::Missing;
        }
    }
}
