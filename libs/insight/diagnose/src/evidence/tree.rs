//! A decoded trace, divided into visits and calls by the rules of rollups.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use clew_model::otlp::view::{kind, status};
use clew_model::otlp::{AnyValueView, SpanView};
use clew_model::semconv::{ResourceAttributes, STATEMENT_ATTRIBUTES};
use clew_model::trace::SpanRecord;
use clew_model::{SpanId, TimeInterval, Trace, TraceId};
use clew_rollup::{
    IdlePeriods, RequestClass, RollupOptions, ServiceIdentity, TraceRoles, truncate_text,
};

use super::findings::SpanLocation;

/// Maximum number of nested client spans that stand for one call.
const WRAPPERS_MAX: usize = 4;

/// A span with its place in the trace. Other spans are given by their positions.
pub(crate) struct SpanNode<'a> {
    pub(crate) view: SpanView<'a>,
    pub(crate) record: &'a SpanRecord,
    pub(crate) service: &'a str,
    pub(crate) identity: ServiceIdentity,
    /// Whether it gets a connection.
    pub(crate) is_connect: bool,
    /// Whether it has the status code of a rejection.
    pub(crate) is_rejected: bool,
    pub(crate) is_call: bool,
    /// For a consumer, the time in which the visit of its producer waited for it.
    pub(crate) awaited: Option<Range<u64>>,
    pub(crate) period: TimeInterval,
    pub(crate) parent: Option<usize>,
    pub(crate) children: Vec<usize>,
    /// The first span of its visit.
    pub(crate) entry: usize,
    /// The name that rollups give to the server of a call if it sends no spans.
    peer: Arc<str>,
    pub(crate) id: SpanId,
}

impl SpanNode<'_> {
    pub(crate) const fn failed(&self) -> bool {
        self.view.status_code == status::ERROR
    }

    pub(crate) fn name(&self) -> &str {
        truncate_text(self.view.name)
    }
}

pub(crate) struct SpanTree<'a> {
    pub(crate) trace_id: TraceId,
    pub(crate) request: RequestClass,
    /// By start time.
    pub(crate) spans: Vec<SpanNode<'a>>,
    /// The spans of each visit by start time, at the position of its entry span.
    visits: Vec<Vec<usize>>,
}

impl<'a> SpanTree<'a> {
    /// Damaged spans are left out.
    pub(crate) fn new(trace: &'a Trace, options: &RollupOptions) -> SpanTree<'a> {
        let mut services = BTreeMap::new();
        let mut spans = Vec::new();
        for record in &trace.spans {
            let Ok(view) = SpanView::parse(&record.bytes) else { continue };
            let Some(id) = view.span() else { continue };
            let (service, identity) = services
                .entry(Arc::as_ptr(&record.resource))
                .or_insert_with(|| {
                    let attributes = ResourceAttributes::read(&record.resource.bytes);
                    let name = record.resource.service_name().unwrap_or_default();
                    (truncate_text(name), ServiceIdentity::from_resource(&attributes))
                })
                .clone();
            spans.push(SpanNode {
                view,
                record,
                service,
                identity,
                is_connect: false,
                is_rejected: false,
                awaited: None,
                is_call: matches!(view.kind, kind::CLIENT | kind::PRODUCER),
                period: view.period(),
                parent: None,
                children: Vec::new(),
                entry: 0,
                peer: Arc::default(),
                id,
            });
        }
        spans.sort_by_key(|span| (span.period.start, span.id));
        let mut tree = SpanTree {
            trace_id: trace.id,
            request: RequestClass::default(),
            spans,
            visits: Vec::new(),
        };
        tree.link_spans();
        let roles =
            TraceRoles::read(tree.spans.iter().map(|span| (span.record, span.parent)), options);
        for (at, span) in tree.spans.iter_mut().enumerate() {
            (span.is_call, span.is_connect) = (roles.is_call(at), roles.is_connect(at));
            span.is_rejected = roles.is_rejected(at);
            if let Some((_, peer)) = roles.peer(at) {
                span.peer = Arc::clone(peer);
            }
        }
        tree.find_awaited_tasks();
        SpanTree { request: roles.request().clone(), ..tree }
    }

    fn find_awaited_tasks(&mut self) {
        let mut idle = IdlePeriods::default();
        for entry in 0..self.spans.len() {
            let messages = Vec::from_iter(self.messages(entry));
            if messages.is_empty() {
                continue;
            }
            let range = |at: usize| self.spans[at].period.start..self.spans[at].period.end;
            idle.reset(range(entry), self.waits(entry).into_iter().map(range));
            for (producer, consumer) in messages {
                let TimeInterval { start, end } = self.spans[consumer].period;
                self.spans[consumer].awaited =
                    idle.wait_for(self.spans[producer].period.end, &(start..end));
            }
        }
    }

    /// The producers among the spans of a visit, each with one of its consumers.
    fn messages(&self, entry: usize) -> impl Iterator<Item = (usize, usize)> {
        let calls = self.visits[entry].iter().copied().filter(|at| self.spans[*at].is_call);
        let served = calls.flat_map(|call| self.servers(call).map(move |server| (call, server)));
        served.filter(|(call, server)| {
            self.spans[*call].view.kind == kind::PRODUCER
                || self.spans[*server].view.kind == kind::CONSUMER
        })
    }

    /// The consumers that a visit waited for, each with that time.
    pub(crate) fn awaited_tasks(&self, entry: usize) -> impl Iterator<Item = (usize, Range<u64>)> {
        self.messages(entry).filter_map(|(_, at)| Some((at, self.spans[at].awaited.clone()?)))
    }

    /// Gives the calls to some addresses the name of the service that usually answers there.
    pub(crate) fn with_addresses(mut self, addresses: &[Arc<str>], service: &Arc<str>) -> Self {
        for span in self.spans.iter_mut().filter(|span| addresses.contains(&span.peer)) {
            span.peer = Arc::clone(service);
        }
        self
    }

    /// Walks down from the spans without a parent. Spans whose parents form a cycle stay unlinked.
    fn link_spans(&mut self) {
        let spans = &mut self.spans;
        let positions = BTreeMap::from_iter(spans.iter().map(|span| span.id).zip(0usize..));
        let (mut children, mut pending) = (vec![Vec::new(); spans.len()], Vec::new());
        for (at, span) in spans.iter_mut().enumerate() {
            span.entry = at;
            match span.view.parent().and_then(|parent| positions.get(&parent)) {
                Some(parent) => children[*parent].push(at),
                None => pending.push(at),
            }
        }
        while let Some(at) = pending.pop() {
            for &child in &children[at] {
                let is_served = matches!(spans[child].view.kind, kind::SERVER | kind::CONSUMER);
                if spans[child].identity == spans[at].identity && !(spans[at].is_call && is_served)
                {
                    spans[child].entry = spans[at].entry;
                }
                spans[child].parent = Some(at);
                pending.push(child);
            }
            spans[at].children = std::mem::take(&mut children[at]);
        }
        self.visits = vec![Vec::new(); spans.len()];
        for (at, span) in spans.iter().enumerate() {
            self.visits[span.entry].push(at);
        }
    }

    pub(crate) fn location(&self, at: usize) -> SpanLocation {
        SpanLocation { trace_id: self.trace_id, span_id: self.spans[at].id }
    }

    pub(crate) fn is_entry(&self, at: usize) -> bool {
        self.spans[at].entry == at
    }

    /// The spans of the visit that a span belongs to.
    pub(crate) fn visit(&self, at: usize) -> &[usize] {
        &self.visits[self.spans[at].entry]
    }

    /// The parent of a span, its parent, and so on.
    pub(crate) fn ancestors(&self, at: usize) -> impl Iterator<Item = usize> {
        std::iter::successors(self.spans[at].parent, |at| self.spans[*at].parent)
    }

    /// The entry spans directly below a span.
    pub(crate) fn servers(&self, at: usize) -> impl Iterator<Item = usize> {
        self.spans[at].children.iter().copied().filter(|child| self.is_entry(*child))
    }

    /// The service that a call goes to, and the operation. The first is empty if it is unknown.
    pub(crate) fn call_target(&self, call: usize) -> (&str, &str) {
        let mut at = call;
        // A library may wrap the span that has the peer in one of its own.
        for _ in 0..WRAPPERS_MAX {
            match self.spans[at].children[..] {
                [only] if self.spans[at].peer.is_empty() && self.spans[only].is_call => at = only,
                _ => break,
            }
        }
        match self.servers(at).next().map(|server| &self.spans[server]) {
            Some(server) => (server.service, server.name()),
            None => (&self.spans[at].peer, self.spans[at].name()),
        }
    }

    /// The text of a call to a database.
    pub(crate) fn statement(&self, call: usize) -> Option<&str> {
        self.spans[call].view.attributes().map_while(Result::ok).find_map(|pair| match pair.value {
            AnyValueView::String(text) if STATEMENT_ATTRIBUTES.contains(&pair.key) => Some(text),
            _ => None,
        })
    }

    /// Whether a span only repeats the query of a driver below it, as that of a query builder does.
    /// The inner one counts, as in rollups.
    pub(crate) fn wraps_query(&self, at: usize) -> bool {
        let is_query = |at: usize| self.spans[at].is_call && self.statement(at).is_some();
        let children = &self.spans[at].children;
        !children.is_empty() && is_query(at) && children.iter().any(|child| is_query(*child))
    }

    /// Whether two calls go to the same place. One that timed out may have no span of the server.
    pub(crate) fn is_same_target(&self, a: usize, b: usize) -> bool {
        let has_server = |at| self.servers(at).next().is_some();
        self.spans[a].peer == self.spans[b].peer
            && (has_server(a) != has_server(b) || self.call_target(a) == self.call_target(b))
    }

    /// The spans during which a visit waits for other services, by start time. If only the server
    /// reports a call, its span stands for it.
    pub(crate) fn waits(&self, entry: usize) -> Vec<usize> {
        let mut waits = Vec::new();
        for &at in self.visit(entry) {
            if self.spans[at].is_call {
                waits.push(at);
            } else {
                let is_awaited = |server: &usize| self.spans[*server].view.kind != kind::CONSUMER;
                waits.extend(self.servers(at).filter(is_awaited));
            }
        }
        waits.sort_unstable();
        waits
    }

    /// The service and the operation that one of the [waits](Self::waits) of a visit is for.
    pub(crate) fn wait_target(&self, wait: usize) -> (&str, &str) {
        let span = &self.spans[wait];
        if span.is_call { self.call_target(wait) } else { (span.service, span.name()) }
    }
}
