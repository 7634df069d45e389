//! Inspects how the spans of a trace fit together.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_model::otlp::view::{AnyValueView, KeyValueView, ScopeView, kind, status};
use clew_model::semconv::{CountingRules, PeerAttributes, PeerNaming, PeerRole, is_health_check};
use clew_model::trace::SpanParent;
use clew_rollup::{ConnectionType, ServiceIdentity, TraceRoles, truncate_text};

use super::{FaultCount, InspectedSpan, UsageSample, entry};

/// For this long after its latest span, more spans of a trace may arrive.
const SETTLING_NANOS: u64 = 30_000_000_000;

/// Clocks that NTP keeps in step differ by less, even if an SDK only has milliseconds.
const SKEW_NANOS_MIN: u64 = 20_000_000;

/// The calls from one service to another whose times contradict each other.
#[derive(Debug, Default)]
pub(crate) struct ClockComparison {
    pub(crate) calls: FaultCount,
    /// The sum of the nanoseconds by which the server's clock is ahead in these.
    pub(crate) offsets: i128,
}

/// What the sample shows of the calls between all services, including those outside of the scope.
#[derive(Debug, Default)]
pub(crate) struct CallSample {
    /// By client and server.
    pub(crate) clocks: BTreeMap<[Arc<ServiceIdentity>; 2], ClockComparison>,
    /// Who listens at an address in an environment, or `None` if several services do.
    pub(crate) servers: BTreeMap<[Arc<str>; 2], Option<Arc<ServiceIdentity>>>,
}

impl CallSample {
    fn add_server(&mut self, address: &Arc<str>, server: &Arc<ServiceIdentity>) {
        let key = [address, &server.environment].map(Arc::clone);
        let known = self.servers.entry(key).or_insert_with(|| Some(Arc::clone(server)));
        known.take_if(|known| known != server);
    }

    /// A server cannot start before its caller, nor after a successful call has returned.
    fn compare_clocks(&mut self, caller: &InspectedSpan<'_>, server: &InspectedSpan<'_>) {
        let (outer, inner) = (caller.view.period(), server.view.period());
        if !outer.is_known() || !inner.is_known() {
            return;
        }
        let has_waited =
            caller.view.kind == kind::CLIENT && caller.view.status_code != status::ERROR;
        let is_skewed = outer.start.saturating_sub(inner.start) > SKEW_NANOS_MIN
            || has_waited && inner.start.saturating_sub(outer.end) > SKEW_NANOS_MIN;
        let edge =
            self.clocks.entry([&caller.service, &server.service].map(Arc::clone)).or_default();
        edge.calls.add(server, is_skewed);
        if is_skewed {
            edge.offsets += i128::from(inner.start.midpoint(inner.end))
                - i128::from(outer.start.midpoint(outer.end));
        }
    }
}

impl UsageSample {
    pub(super) fn inspect_calls(&mut self, spans: &[InspectedSpan<'_>]) {
        let roles = TraceRoles::read(
            spans.iter().map(|it| (it.record, it.parent_position())),
            &self.options,
        );
        let address =
            |at| roles.peer(at).filter(|peer| peer.0 == ConnectionType::Virtual).map(|peer| peer.1);
        let end = spans.iter().map(|span| span.view.end_unix_nanos).max().unwrap_or(0);
        let is_settled = end.saturating_add(SETTLING_NANOS) < self.now.0;
        let is_whole = is_settled && spans.iter().all(|span| span.parent != SpanParent::Missing);
        // For each span, the children that pass its request on or take it.
        let mut continuations = vec![0u32; spans.len()];
        for (at, span) in spans.iter().enumerate() {
            let is_server = span.view.kind == kind::SERVER;
            let Some(parent) = span.parent_position() else {
                if is_server && let Some(address) = own_address(span) {
                    self.calls.add_server(&address, &span.service);
                }
                continue;
            };
            let is_remote = spans[parent].service != span.service;
            continuations[parent] += u32::from(is_remote || is_server || roles.is_call(at));
            if is_remote && is_server {
                self.calls.compare_clocks(&spans[parent], span);
                address(parent).into_iter().for_each(|it| self.calls.add_server(it, &span.service));
            }
        }
        for (at, span) in spans.iter().enumerate().filter(|(_, span)| span.is_in_range) {
            let Some(service) = self.services.get_mut(&*span.service) else { continue };
            let local_parent =
                span.parent_position().filter(|at| spans[*at].service == span.service);
            if is_settled && local_parent.is_none() {
                service.missing_parents.add(span, span.parent == SpanParent::Missing);
            }
            if is_whole
                && roles.is_call(at)
                && expects_server_span(span)
                && let Some(calls) = address(at).and_then(|it| entry(&mut service.calls, it))
            {
                calls.add(span, continuations[at] == 0);
            }
            let outer = local_parent.filter(|parent| {
                let [outer, inner] = [*parent, at].map(|at| roles.peer(at));
                continuations[*parent] == 1
                    && (span.view.kind == kind::SERVER || roles.is_call(at) && outer == inner)
                    && wraps(&spans[*parent], span)
            });
            let twin = at.checked_sub(1).filter(|before| {
                roles.duplicate_of(*before).is_none() && are_twins(&spans[*before], span)
            });
            let query = local_parent.filter(|parent| {
                roles.is_query_step(at) && library(&spans[*parent]) != library(span)
            });
            if let Some(other) = roles.duplicate_of(at).or(outer).or(twin).or(query) {
                let mut names = [library(span), library(&spans[other])];
                names.sort_unstable();
                let repeated = entry(&mut service.repeated_spans, &names.join(" and "));
                repeated.into_iter().for_each(|count| count.add(span, true));
            }
        }
    }
}

/// The address at which a server was called, as its client would name it.
fn own_address(span: &InspectedSpan<'_>) -> Option<Arc<str>> {
    let attributes = PeerAttributes::read(&span.view);
    // Without these, the peer of a server is its client.
    attributes.values(PeerRole::Address).chain(attributes.values(PeerRole::Url)).next()?;
    let naming = PeerNaming { rules: CountingRules::LATEST, prefers_address: false };
    Some(truncate_text(&attributes.peer(&span.service.name, naming)?.1).into())
}

/// A failed call may not have arrived, and many servers do not trace health checks.
fn expects_server_span(span: &InspectedSpan<'_>) -> bool {
    let is_probe = |pair: KeyValueView<'_>| match pair.value {
        AnyValueView::String(text) if text.contains('/') => {
            let path = text.split_once("://").and_then(|(_, rest)| Some(&rest[rest.find('/')?..]));
            is_health_check(path.unwrap_or(text))
        }
        _ => false,
    };
    span.view.kind == kind::CLIENT
        && span.view.status_code != status::ERROR
        && !is_health_check(span.view.name)
        && !span.view.attributes().map_while(Result::ok).any(is_probe)
}

fn library<'a>(span: &InspectedSpan<'a>) -> &'a str {
    let name = ScopeView::parse(&span.record.scope.bytes).map_or("", |scope| scope.name);
    if name.is_empty() { "an unnamed library" } else { name }
}

/// Whether a span adds nothing to its child. Two libraries may name a request differently, but begin
/// with the same verb.
fn wraps(outer: &InspectedSpan<'_>, inner: &InspectedSpan<'_>) -> bool {
    let [one, other] =
        [outer, inner].map(|span| span.view.name.trim_start_matches("HTTP ").split(' ').next());
    outer.view.kind == inner.view.kind
        && outer.record.resource.bytes == inner.record.resource.bytes
        && inner.view.duration_nanos() >= outer.view.duration_nanos() / 2
        && (outer.view.name == inner.view.name || one == other && library(outer) != library(inner))
}

/// Whether two libraries report siblings of the same name, at nearly the same times.
fn are_twins(first: &InspectedSpan<'_>, second: &InspectedSpan<'_>) -> bool {
    let (one, other) = (&first.view, &second.view);
    let distance = one
        .start_unix_nanos
        .abs_diff(other.start_unix_nanos)
        .max(one.end_unix_nanos.abs_diff(other.end_unix_nanos));
    (one.name, one.kind, first.parent, &first.service)
        == (other.name, other.kind, second.parent, &second.service)
        && distance <= one.duration_nanos() / 10
        && library(first) != library(second)
}
