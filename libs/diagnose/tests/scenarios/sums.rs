//! Counts the traffic of a scenario in a rollup. The tests of `clew-incident` include this file, too.

use clew_model::otlp::view::{kind, status};
use clew_rollup::SeriesFamily::{self, Calls, Gaps, OwnTimes, Requests};
use clew_rollup::{
    ConnectionType, FamilySet, MINUTE_NANOS, Minute, Rollup, RollupBuilder, RollupParent,
    RollupSelection, RollupSpan, ServiceSet, SpanTraits, UninstrumentedPeer,
};
use clew_workload::scenario::{FaultImpact, NodeKind, Scenario, SkeletonSpan};

pub(crate) fn select(families: &[SeriesFamily], services: ServiceSet) -> RollupSelection {
    let families = FamilySet::from_slice(families);
    RollupSelection { families, histograms: families, services, ..RollupSelection::ALL }
}

/// `change` may replace a trace. The scenario begins at the minute `start`.
pub(crate) fn count_traffic(
    scenario: &Scenario,
    start: Minute,
    change: impl Fn(&[SkeletonSpan]) -> Option<Vec<SkeletonSpan>>,
) -> (Rollup, FaultImpact) {
    let nodes = &scenario.system.nodes;
    let mut builder =
        RollupBuilder::new(select(&[Requests, OwnTimes, Gaps, Calls], ServiceSet::All));
    let services = Vec::from_iter(nodes.iter().map(|node| builder.service(&node.name, "")));
    let addresses = Vec::from_iter(nodes.iter().map(|node| builder.intern_text(&node.name)));
    let names =
        Vec::from_iter(nodes.iter().map(|node| {
            Vec::from_iter(node.operation_names().map(|name| builder.operation(name)))
        }));
    let queue = builder.intern_text("events");
    let peer_of = |span: &SkeletonSpan| {
        let (connection, name) = match (span.kind, nodes[span.target.0].kind) {
            (kind::SERVER, _) => return None,
            (kind::PRODUCER | kind::CONSUMER, _) => (ConnectionType::Messaging, queue),
            (_, NodeKind::Database | NodeKind::Cache) => {
                (ConnectionType::Database, addresses[span.target.0])
            }
            _ => (ConnectionType::Virtual, addresses[span.target.0]),
        };
        Some(UninstrumentedPeer { connection, name })
    };
    let (mut spans, mut parents) = (Vec::new(), Vec::new());
    let impact = scenario.run(|trace| {
        spans.clear();
        parents.clear();
        for span in change(trace).as_deref().unwrap_or(trace) {
            parents.push(match span.is_sent {
                true => RollupParent::Span(u32::try_from(spans.len()).unwrap()),
                false => RollupParent::Missing,
            });
            spans.extend(span.is_sent.then(|| RollupSpan {
                service: services[span.node],
                name: names[span.target.0][span.target.1],
                kind: u8::try_from(span.kind).unwrap(),
                status: u8::try_from(if span.is_error { status::ERROR } else { 0 }).unwrap(),
                start: u64::from(start) * MINUTE_NANOS + span.start,
                nanos: span.nanos,
                bytes: 0,
                parent: span.parent.map_or(RollupParent::Root, |at| parents[at]),
                peer: peer_of(span),
                dimensions: None,
                traits: SpanTraits::default(),
            }));
        }
        builder.add_trace(&spans);
    });
    (builder.take(), impact)
}
