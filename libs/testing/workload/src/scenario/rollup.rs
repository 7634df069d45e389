//! Counts the traffic of a scenario in a rollup, without encoding its spans.

use clew_model::otlp::view::{kind, status};
use clew_rollup::SeriesFamily::{Calls, Gaps, OwnTimes, Requests};
use clew_rollup::{
    ConnectionType, FamilySet, MINUTE_NANOS, Minute, Rollup, RollupBuilder, RollupParent,
    RollupSelection, RollupSpan, SpanTraits, UninstrumentedPeer,
};

use super::{FaultImpact, NodeKind, Scenario, SkeletonSpan};

/// The series that diagnoses read, for a scenario that begins at the minute `start`. `change` may
/// replace a trace.
pub fn count_traffic(
    scenario: &Scenario,
    start: Minute,
    change: impl Fn(&[SkeletonSpan]) -> Option<Vec<SkeletonSpan>>,
) -> (Rollup, FaultImpact) {
    count_traces(scenario, start, |record| {
        scenario.run(|trace| record(change(trace).as_deref().unwrap_or(trace)))
    })
}

/// The same for the traces that `run` records.
#[expect(clippy::cast_possible_truncation, reason = "kinds fit a byte, and a trace has few spans")]
pub(super) fn count_traces(
    scenario: &Scenario,
    start: Minute,
    run: impl FnOnce(&mut dyn FnMut(&[SkeletonSpan])) -> FaultImpact,
) -> (Rollup, FaultImpact) {
    let nodes = &scenario.system.nodes;
    let families = FamilySet::from_slice(&[Requests, OwnTimes, Gaps, Calls]);
    let mut builder = RollupBuilder::new(RollupSelection {
        families,
        histograms: families,
        weights: true,
        ..RollupSelection::ALL
    });
    let services = Vec::from_iter(nodes.iter().map(|node| builder.service(&node.name, "")));
    let addresses = Vec::from_iter(nodes.iter().map(|node| builder.intern_text(&node.name)));
    let names =
        Vec::from_iter(nodes.iter().map(|node| {
            Vec::from_iter(node.operation_names().map(|name| builder.operation(name)))
        }));
    let weights = Vec::from_iter((0..=u8::MAX).map(|of| builder.dimensions_for_weight(of.into())));
    let queue = builder.intern_text("events");
    let peer_of = |span: &SkeletonSpan| {
        let (connection, name) = match (span.kind, nodes[span.target.0].kind) {
            (kind::SERVER | kind::INTERNAL, _) => return None,
            (kind::PRODUCER | kind::CONSUMER, _) => (ConnectionType::Messaging, queue),
            (_, NodeKind::Database | NodeKind::Cache) => {
                (ConnectionType::Database, addresses[span.target.0])
            }
            _ => (ConnectionType::Virtual, addresses[span.target.0]),
        };
        Some(UninstrumentedPeer { connection, name })
    };
    let (mut spans, mut parents) = (Vec::new(), Vec::new());
    let impact =
        run(&mut |trace| {
            spans.clear();
            parents.clear();
            for span in trace {
                parents.push(match span.is_sent {
                    true => RollupParent::Span(spans.len() as u32),
                    false => RollupParent::Missing,
                });
                spans.extend(span.is_sent.then(|| RollupSpan {
                    service: services[span.node],
                    name: span.name.map_or(names[span.target.0][span.target.1], |name| {
                        builder.operation(name)
                    }),
                    kind: span.kind as u8,
                    status: if span.is_error { status::ERROR as u8 } else { 0 },
                    start: u64::from(start) * MINUTE_NANOS + span.start,
                    nanos: span.nanos,
                    bytes: 0,
                    parent: span.parent.map_or(RollupParent::Root, |at| parents[at]),
                    peer: peer_of(span),
                    dimensions: (span.weight > 1).then(|| weights[usize::from(span.weight)]),
                    traits: SpanTraits { is_rejected: span.is_rejected, ..SpanTraits::default() },
                }));
            }
            builder.add_trace(&spans);
        });
    (builder.take(), impact)
}
