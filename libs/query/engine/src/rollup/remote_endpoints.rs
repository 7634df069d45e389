//! The calls that Zipkin derives from the remote endpoints of spans, and the service map does not:
//!
//! - from the caller that a server names, if that sent no span;
//! - from a span without a kind to the service that it names;
//! - from a producer to its broker, and from a broker to its consumer, in place of one call from
//!   the producer to the consumer.

use std::collections::BTreeSet;

use clew_model::Trace;
use clew_model::otlp::view::kind;
use clew_model::otlp::{AnyValueView, SpanView};
use clew_model::wire::WireError;
use clew_rollup::{Rollup, RollupBuilder, RollupParent, RollupSpan};

use super::spans::rollup_spans;
use crate::eval::trace_view::TraceView;

/// How many local spans may be above a server that has no caller. This also ends cycles.
const LOCAL_ANCESTORS_MAX: usize = 64;

/// The calls of some traces, counted in both ways.
#[derive(Debug)]
pub struct RecountedCalls {
    pub in_service_map: Rollup,
    pub with_remote_endpoints: Rollup,
}

/// Counts whole, merged traces. The first of `attributes` that a span has names its remote endpoint.
///
/// # Errors
/// [`WireError`] if a span is damaged.
pub fn recount_calls(
    traces: &[Trace],
    attributes: &[String],
    mut builder: RollupBuilder,
) -> Result<RecountedCalls, WireError> {
    let mut counted = Vec::new();
    for trace in traces {
        let view = TraceView::new(trace)?;
        let spans = rollup_spans(trace, &view, &mut builder);
        builder.add_trace(&spans);
        view.check()?;
        counted.push(spans);
    }
    let in_service_map = builder.take();
    for (trace, spans) in traces.iter().zip(counted) {
        let endpoints = trace.spans.iter().map(|record| {
            let remote = remote_name(&SpanView::parse(&record.bytes)?, attributes);
            Ok(SpanEndpoints { local: record.resource.service_name().unwrap_or_default(), remote })
        });
        count_with_endpoints(
            spans,
            &endpoints.collect::<Result<Vec<_>, WireError>>()?,
            &mut builder,
        );
    }
    Ok(RecountedCalls { in_service_map, with_remote_endpoints: builder.take() })
}

/// The names of the services on both sides of a span.
struct SpanEndpoints<'a> {
    local: &'a str,
    remote: Option<&'a str>,
}

fn remote_name<'a>(span: &SpanView<'a>, attributes: &[String]) -> Option<&'a str> {
    let find = |key: &String| span.attributes().map_while(Result::ok).find(|pair| pair.key == key);
    match attributes.iter().find_map(find)?.value {
        AnyValueView::String(name) if !name.is_empty() => Some(name),
        _ => None,
    }
}

fn count_with_endpoints(
    mut spans: Vec<RollupSpan>,
    endpoints: &[SpanEndpoints<'_>],
    builder: &mut RollupBuilder,
) {
    // The service map already has the call of a span whose remote service answers below it.
    let answered = BTreeSet::from_iter(spans.iter().zip(endpoints).filter_map(|(span, child)| {
        parent(span).filter(|at| {
            endpoints[*at].remote == Some(child.local) && spans[*at].service != span.service
        })
    }));
    for (at, &SpanEndpoints { local, remote }) in endpoints.iter().enumerate() {
        let span = spans[at];
        let names_broker = |at: usize| {
            i32::from(spans[at].kind) == kind::PRODUCER && endpoints[at].remote.is_some()
        };
        if i32::from(span.kind) == kind::CONSUMER
            && (remote.is_some() || parent(&span).is_some_and(names_broker))
        {
            spans[at].parent = RollupParent::Missing;
        }
        let Some(remote) = remote.filter(|_| !local.is_empty()) else { continue };
        let (client, server) = match i32::from(span.kind) {
            kind::PRODUCER => (local, remote),
            kind::CONSUMER => (remote, local),
            kind::SERVER if !has_caller(&spans, &span) => (remote, local),
            kind::UNSPECIFIED | kind::INTERNAL if !answered.contains(&at) => (local, remote),
            _ => continue,
        };
        spans[at].peer = None;
        builder.add_call(client, server, &span);
    }
    builder.add_trace(&spans);
}

/// Whether there is more above a server than local spans of its own service.
fn has_caller(spans: &[RollupSpan], server: &RollupSpan) -> bool {
    let ancestors = std::iter::successors(Some(server), |span| spans.get(parent(span)?));
    ancestors
        .skip(1)
        .take(LOCAL_ANCESTORS_MAX)
        .any(|span| span.service != server.service || i32::from(span.kind) > kind::INTERNAL)
}

const fn parent(span: &RollupSpan) -> Option<usize> {
    match span.parent {
        RollupParent::Span(at) => Some(at as usize),
        RollupParent::Root | RollupParent::Missing => None,
    }
}
