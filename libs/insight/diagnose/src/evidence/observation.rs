//! Measures, in one trace, the visits or calls that a cause is about.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use clew_api::diagnose::AttributeOwner;
use clew_model::Trace;
use clew_model::otlp::view::kind;
use clew_model::semconv::ErrorDescription;
use clew_rollup::{OVERFLOW_NAME, RollupOptions, stands_for, without_ids};
use clew_traceql::AttributeScope;

use super::attributes::{AttributeReader, AttributeValue};
use super::failure::{SpanFailure, logged_records};
use super::findings::SpanLocation;
use super::slices::{TimeSlice, own_time_slices, transit_slices};
use super::sql::{statement_start, table_names};
use super::tree::SpanTree;
use crate::diagnosis::{Cause, CauseKind, CauseUnit, EndpointName};
use crate::stats::to_f64;

/// Maximum number of visits or calls that are measured in a trace, and that are kept of these.
const MEASURED_MAX: usize = 256;
const OBSERVATIONS_MAX: usize = 24;

/// Calls of one operation to at least this many servers are a fan-out to shards.
const SHARDS_MIN: usize = 3;

/// Maximum number of spans above a visit whose attributes count.
const ANCESTORS_MAX: usize = 16;

/// Only observations of the same kind of request and the same operation are compared.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RequestStratum {
    pub(super) endpoint: EndpointName,
    pub(super) operation: Arc<str>,
}

/// The ends of a call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct CallEdge {
    pub(super) caller: Arc<str>,
    pub(super) callee: Arc<str>,
    /// The name of the server's span if there is one, and otherwise that of the client's.
    pub(super) operation: Arc<str>,
    pub(super) has_server_span: bool,
}

/// A visit or a call in a sampled trace.
#[derive(Debug, Clone)]
pub struct SpanObservation {
    pub(super) location: SpanLocation,
    pub(super) stratum: RequestStratum,
    /// What the cause has increased: nanoseconds, a number of calls, or 1 for a failure.
    pub(super) value: f64,
    /// The nearest thing to it that TraceQL can filter by: the duration or the number of spans.
    pub(super) searchable: u64,
    /// Whether the root span has arrived.
    pub(super) is_complete: bool,
    pub(super) request_failed: bool,
    pub(super) request_nanos: u64,
    pub(super) namespace: Arc<str>,
    pub(super) statement: Option<Arc<str>>,
    /// The tables that the statement names.
    pub(super) tables: Vec<Arc<str>>,
    /// How often its visit ran each step, in the order of their first runs. Only for additional calls.
    pub(super) steps: Vec<(Arc<str>, u64)>,
    /// What its visit logged, the most severe first. Only for failures of visits.
    pub(super) logs: Vec<ErrorDescription>,
    /// Sorted.
    pub(super) attributes: Vec<Arc<AttributeValue>>,
    /// The values of the spans that had ended well before it failed.
    pub(super) before_failure: Vec<Arc<AttributeValue>>,
    pub(super) slices: Vec<TimeSlice>,
    pub(super) edge: Option<CallEdge>,
    pub(super) failure: Option<SpanFailure>,
    /// Whether the caller made the same call again after this one had ended.
    pub(super) is_repeated: bool,
}

impl SpanObservation {
    pub(super) fn has(&self, value: &AttributeValue) -> bool {
        self.attributes.binary_search_by(|own| (**own).cmp(value)).is_ok()
    }

    /// Whether it has any value of that attribute. Otherwise, every attribute of a span that
    /// only affected requests have would look like a cause.
    pub(super) fn could_have(&self, value: &AttributeValue) -> bool {
        (value.owner != AttributeOwner::Trace && value.scope != AttributeScope::Event)
            || self.attributes.iter().any(|own| own.is_same_attribute(value))
    }

    /// Its approximate size in memory.
    pub fn memory_bytes(&self) -> u64 {
        let share = |value: &Arc<AttributeValue>| value.bytes() / Arc::strong_count(value) + 16;
        let attributes: usize = self.attributes.iter().map(share).sum();
        let logs: usize = self.logs.iter().map(|record| 512 + record.message.len()).sum();
        let parts = self.slices.len() + self.steps.len() + self.tables.len();
        (3072 + attributes + logs + parts * 256 + self.before_failure.len() * 8) as u64
    }
}

impl Cause {
    /// The kind that decides what is measured. A consumer that has stopped has no lag to measure.
    pub(super) fn sampled_kind(&self) -> CauseKind {
        match (self.kind, self.unit) {
            (CauseKind::Queue, CauseUnit::PerMinute) => CauseKind::Traffic,
            (kind, _) => kind,
        }
    }
}

/// Whether the operation of a cause, in which `*` may stand for IDs, covers a name.
fn is_operation(operation: &str, name: &str) -> bool {
    matches!(operation, "" | OVERFLOW_NAME) || stands_for(operation, name)
}

/// Whether the cause is about calls, as opposed to visits.
pub(super) fn is_about_calls(cause: &Cause) -> bool {
    match cause.sampled_kind() {
        CauseKind::Call => true,
        CauseKind::Error => !cause.caller.is_empty() || cause.is_server_unknown,
        CauseKind::Traffic => !cause.is_traced,
        _ => false,
    }
}

/// Measures the visits or calls of a cause that start in a range of nanoseconds since 1970.
pub fn observe(
    cause: &Cause,
    trace: &Trace,
    starts: &Range<u64>,
    options: &RollupOptions,
) -> Vec<SpanObservation> {
    let tree = SpanTree::new(trace, options).with_addresses(&cause.addresses, &cause.service);
    let request = &tree.request;
    if crate::is_background(request) && !cause.background_kinds.contains(&request.kind)
        || cause.endpoint.as_ref().is_some_and(|endpoint| !endpoint.names(request))
    {
        return Vec::new();
    }
    let observer = TraceObserver { cause, tree: &tree };
    let mut subjects = observer.subjects();
    subjects.retain(|at| {
        let mut ends = tree.servers(*at).chain([*at]);
        starts.contains(&tree.spans[*at].period.start)
            && ends.all(|at| cause.admits(&tree.spans[at].identity))
    });
    let step = subjects.len().div_ceil(MEASURED_MAX).max(1);
    let measure = |at: usize| Some((at, observer.measure(at)?));
    let measured = Vec::from_iter(subjects.into_iter().step_by(step).filter_map(measure));
    // The worst one is always kept, because it may be the only slow call of a fan-out.
    let worst = measured.iter().max_by(|a, b| a.1.value.total_cmp(&b.1.value)).map(|worst| worst.0);
    let step = measured.len().div_ceil(OBSERVATIONS_MAX).max(1);
    let mut reader = AttributeReader::new(&tree);
    let mut kept = Vec::new();
    for (number, (at, mut observation)) in measured.into_iter().enumerate() {
        if number % step == 0 || Some(at) == worst {
            observer.read_attributes(at, &mut reader, &mut observation);
            kept.push(observation);
        }
    }
    kept
}

struct TraceObserver<'a> {
    cause: &'a Cause,
    tree: &'a SpanTree<'a>,
}

impl TraceObserver<'_> {
    /// The entry spans or client spans to measure.
    fn subjects(&self) -> Vec<usize> {
        let TraceObserver { cause, tree } = *self;
        if is_about_calls(cause) {
            return self.calls();
        }
        let entries = (0..tree.spans.len()).filter(|at| tree.is_entry(*at));
        let is_subject = |at: &usize| {
            let span = &tree.spans[*at];
            match cause.sampled_kind() {
                CauseKind::MoreCalls => *span.service == *cause.caller,
                CauseKind::Mix => {
                    tree.request.service.name == cause.service && span.view.parent().is_none()
                }
                _ => *span.service == *cause.service && is_operation(&cause.operation, span.name()),
            }
        };
        let found = Vec::from_iter(entries.clone().filter(is_subject));
        if found.is_empty() && cause.sampled_kind() == CauseKind::Traffic {
            // A request that no longer reaches the service.
            let caller = entries.clone().find(|at| *tree.spans[*at].service == *cause.caller);
            return Vec::from_iter(caller.or(entries.clone().next()));
        }
        found
    }

    fn calls(&self) -> Vec<usize> {
        let TraceObserver { cause, tree } = *self;
        let calls =
            (0..tree.spans.len()).filter(|at| tree.spans[*at].is_call && !tree.wraps_query(*at));
        let goes_to_service = |at: &usize| *tree.call_target(*at).0 == *cause.service;
        // A call without an answer goes by the name of its own span.
        let is_named = |at: &usize| {
            [tree.call_target(*at).1, tree.spans[*at].name()]
                .iter()
                .any(|name| is_operation(&cause.operation, name))
        };
        if cause.caller.is_empty() {
            let is_outgoing = |at: &usize| *tree.spans[*at].service == *cause.service;
            return match cause.is_server_unknown {
                true => calls.filter(|at| is_outgoing(at) && is_named(at)).collect(),
                false => calls.filter(|at| is_outgoing(at) || goes_to_service(at)).collect(),
            };
        }
        let calls = Vec::from_iter(
            calls.filter(|at| *tree.spans[*at].service == *cause.caller && is_named(at)),
        );
        // Rollups take each shard for a server of its own. Only the others show what is special.
        let servers = BTreeSet::from_iter(calls.iter().map(|at| tree.call_target(*at).0));
        let is_fan_out =
            !cause.is_traced && servers.len() >= SHARDS_MIN && servers.contains(&*cause.service);
        calls.into_iter().filter(|at| is_fan_out || goes_to_service(at)).collect()
    }

    fn root(&self, at: usize) -> usize {
        self.tree.ancestors(at).last().unwrap_or(at)
    }

    /// Everything but the attributes. `None` if the span says nothing about the cause.
    fn measure(&self, at: usize) -> Option<SpanObservation> {
        let TraceObserver { cause, tree } = *self;
        let (span, root) = (&tree.spans[at], &tree.spans[self.root(at)]);
        let edge = is_about_calls(cause).then(|| self.edge(at));
        let operation = edge
            .as_ref()
            .filter(|_| cause.kind != CauseKind::Error)
            .map_or(span.name(), |edge| &edge.operation);
        let statement = edge.as_ref().and_then(|_| tree.statement(at));
        let endpoint = EndpointName {
            service: Arc::clone(&tree.request.service.name),
            operation: without_ids(&tree.request.operation).into(),
        };
        let mut observation = SpanObservation {
            location: tree.location(at),
            stratum: RequestStratum { endpoint, operation: without_ids(operation).into() },
            value: 0.0,
            searchable: span.period.nanos(),
            is_complete: root.view.parent().is_none(),
            request_failed: root.failed(),
            request_nanos: root.period.nanos(),
            namespace: Arc::clone(&span.identity.namespace),
            statement: statement.map(statement_start),
            tables: statement.map(table_names).unwrap_or_default(),
            steps: Vec::new(),
            before_failure: Vec::new(),
            logs: Vec::new(),
            attributes: Vec::new(),
            slices: Vec::new(),
            edge,
            failure: None,
            is_repeated: false,
        };
        match cause.sampled_kind() {
            CauseKind::OwnTime | CauseKind::Wait | CauseKind::Call => {
                let slices = if is_about_calls(cause) { transit_slices } else { own_time_slices };
                let (nanos, slices) = slices(tree, at);
                (observation.value, observation.slices) = (to_f64(nanos), slices);
            }
            CauseKind::MoreCalls => self.count_calls(at, &mut observation),
            CauseKind::Mix => {
                observation.value = is_operation(&cause.operation, &tree.request.operation).into()
            }
            CauseKind::Traffic => {
                observation.value = (cause.is_traced && *span.service != *cause.service).into();
            }
            CauseKind::Queue => {
                let producer =
                    &tree.spans[span.parent.filter(|_| span.view.kind == kind::CONSUMER)?];
                observation.value = to_f64(span.period.start.saturating_sub(producer.period.end));
            }
            CauseKind::Error => self.record_failure(at, &mut observation)?,
            CauseKind::MoreTokens => return None,
        }
        Some(observation)
    }

    fn edge(&self, call: usize) -> CallEdge {
        let tree = self.tree;
        let ((callee, operation), span) = (tree.wait_target(call), &tree.spans[call]);
        let client = if span.is_call { call } else { span.parent.unwrap_or(call) };
        CallEdge {
            caller: tree.spans[client].service.into(),
            callee: callee.into(),
            operation: operation.into(),
            has_server_span: tree.servers(client).next().is_some(),
        }
    }

    /// The calls of a visit to the service of the cause. Of nested spans, the outermost counts, but for
    /// layers of one query.
    fn calls_of_visit(&self, entry: usize) -> Vec<usize> {
        let TraceObserver { cause, tree } = *self;
        let is_counted =
            |at: usize| *tree.wait_target(at).0 == *cause.service && !tree.wraps_query(at);
        let is_nested = |at: usize| {
            let parent = tree.spans[at].parent;
            parent.is_some_and(|parent| tree.spans[parent].is_call && is_counted(parent))
        };
        tree.waits(entry).into_iter().filter(|at| is_counted(*at) && !is_nested(*at)).collect()
    }

    fn count_calls(&self, entry: usize, observation: &mut SpanObservation) {
        let TraceObserver { cause, tree } = *self;
        let calls = self.calls_of_visit(entry);
        let is_named = |at: &usize| is_operation(&cause.operation, tree.wait_target(*at).1);
        let named = Vec::from_iter(calls.iter().copied().filter(is_named));
        observation.value = to_f64(calls.len() as u64);
        observation.searchable = named.len() as u64;
        observation.edge = named.first().map(|at| self.edge(*at));
        let middle = named.get(named.len() / 2);
        observation.statement = middle.and_then(|at| tree.statement(*at)).map(statement_start);
        observation.steps = self.count_steps(entry);
        if let Some(&failed) = calls.iter().find(|at| tree.spans[**at].failed()) {
            observation.failure = Some(SpanFailure::read(tree, failed, tree.servers(failed)));
            observation.is_repeated = self.is_repeated(failed);
        }
    }

    /// The steps of a visit are its internal spans, and the operations that it asks other services for.
    fn count_steps(&self, entry: usize) -> Vec<(Arc<str>, u64)> {
        let TraceObserver { cause, tree } = *self;
        let mut steps: Vec<(Arc<str>, u64)> = Vec::new();
        for &at in tree.visit(entry).iter().filter(|at| **at != entry) {
            let span = &tree.spans[at];
            let is_internal = span.view.kind != kind::CLIENT && !span.is_call && !span.is_connect;
            let servers = tree.servers(at).map(|server| &tree.spans[server]);
            let others = servers.filter(|server| *server.service != *cause.service);
            for step in is_internal.then_some(span).into_iter().chain(others) {
                let name = without_ids(step.name());
                match steps.iter().position(|(known, _)| **known == *name) {
                    Some(known) => steps[known].1 += 1,
                    None if steps.len() < MEASURED_MAX => steps.push((name.into(), 1)),
                    None => {}
                }
            }
        }
        steps
    }

    /// Returns `None` for a failure that began further down.
    fn record_failure(&self, at: usize, observation: &mut SpanObservation) -> Option<()> {
        let tree = self.tree;
        let (span, is_call) = (&tree.spans[at], is_about_calls(self.cause));
        let call = if is_call { Some(at) } else { span.parent };
        observation.is_repeated = call.is_some_and(|call| self.is_repeated(call));
        if !is_call {
            observation.logs =
                logged_records(tree, at).into_iter().map(|(_, record)| record).collect();
        }
        let is_rejected = match is_call {
            true => {
                span.failed() && tree.servers(at).chain([at]).any(|at| tree.spans[at].is_rejected)
            }
            false => !span.failed() && span.is_rejected,
        };
        let is_affected =
            if self.cause.is_rejection { is_rejected } else { span.failed() && !is_rejected };
        if !is_affected {
            return Some(());
        }
        let below = if is_call { tree.servers(at).collect() } else { tree.waits(at) };
        if below.iter().any(|at| tree.spans[*at].failed()) {
            return None;
        }
        let inner = if is_call { &span.children[..] } else { tree.visit(at) };
        observation.failure = Some(SpanFailure::read(tree, at, inner.iter().copied()));
        observation.value = 1.0;
        Some(())
    }

    fn is_repeated(&self, call: usize) -> bool {
        let tree = self.tree;
        let span = &tree.spans[call];
        let is_later = |other: &usize| {
            let other_span = &tree.spans[*other];
            *other != call
                && other_span.is_call
                && other_span.period.start >= span.period.end
                && other_span.view.name == span.view.name
                && tree.is_same_target(call, *other)
        };
        span.is_call && tree.visit(call).iter().any(is_later)
    }

    fn read_attributes(
        &self,
        at: usize,
        reader: &mut AttributeReader<'_>,
        observation: &mut SpanObservation,
    ) {
        let TraceObserver { cause, tree } = *self;
        let mut subjects = vec![at];
        if is_about_calls(cause) {
            subjects.extend(tree.servers(at).next());
        }
        // Additional calls bring their attributes with them, which explains nothing.
        let counted = if cause.sampled_kind() == CauseKind::MoreCalls {
            self.calls_of_visit(at)
        } else {
            Vec::new()
        };
        let is_other = |other: &usize| {
            counted.binary_search(other).is_err()
                && !tree.wraps_query(*other)
                && !(tree.spans[at].is_call
                    && tree.spans[*other].view.name == tree.spans[at].view.name)
        };
        let visit = tree.visit(at).iter().copied().filter(is_other);
        let visit = visit.flat_map(|other| std::iter::once(other).chain(tree.servers(other)));
        // However deep the span is, the entries of the services above it say who is asking.
        let far = tree.ancestors(at).skip(ANCESTORS_MAX).filter(|other| tree.is_entry(*other));
        let ancestors = Vec::from_iter(tree.ancestors(at).take(ANCESTORS_MAX).chain(far));
        // Middleware records who the user is on a span beside the path.
        let above = ancestors
            .iter()
            .filter(|other| tree.is_entry(**other) && **other != tree.spans[at].entry)
            .flat_map(|entry| tree.visit(*entry));
        let beside = above.copied().filter(|at| !tree.spans[*at].is_call);
        // What begins after a failure handles it, like a rollback or a fallback.
        let failed_at = observation.failure.as_ref().map(|failure| failure.end);
        let is_in_time = |other: &usize| {
            !ancestors.contains(other)
                && failed_at.is_none_or(|end| tree.spans[*other].period.start < end)
        };
        let others = Vec::from_iter(visit.chain(beside).filter(is_in_time).take(MEASURED_MAX));
        let neighbours = ancestors.iter().chain(&others).copied();
        observation.attributes = reader.read(&subjects, self.root(at), neighbours);
        if let Some(end) = failed_at {
            let earlier = others.iter().copied().filter(|other| {
                let span = &tree.spans[*other];
                span.period.end < end && !span.failed() && !subjects.contains(other)
            });
            observation.before_failure = reader.read_neighbours(earlier);
        }
    }
}
