//! The shares of a tree follow the critical path, and add up.

use clew_model::TraceId;
use clew_model::otlp::writer::{SpanWriter, encode_resource};
use clew_model::trace::{ResourceRecord, SpanRecord};
use clew_workload::scenario::{Scenario, ScenarioEncoder};

use super::*;

/// The service, the name, the kind, the position of the parent, and the milliseconds.
type Row = (&'static str, &'static str, i32, Option<u8>, Range<u64>);

fn trace(rows: &[Row]) -> Trace {
    let span = |(at, (service, name, kind, parent, ms)): (u8, &Row)| {
        let bytes = encode_resource([("service.name", *service)]).into();
        let mut writer = SpanWriter::new([1; 16], [at + 1; 8]);
        writer.parent([parent.map_or(0, |at| at + 1); 8]).name(name).kind(*kind);
        SpanRecord {
            resource: Arc::new(ResourceRecord { bytes, ..ResourceRecord::default() }),
            scope: Arc::default(),
            bytes: writer
                .times((1 + ms.start) * 1_000_000, (1 + ms.end) * 1_000_000)
                .finish()
                .into(),
        }
    };
    Trace { id: TraceId([1; 16]), spans: (0..).zip(rows).map(span).collect() }
}

fn new_tree(service: &str, operation: &str) -> OperationTree {
    let (service, operation) = (service.into(), operation.into());
    OperationTree::new(EndpointSelector { service, scope: ServiceScope::ALL, operation })
}

fn add(tree: &mut OperationTree, trace: &Trace, is_baseline: bool) {
    tree.add(trace, 1.0, &all_time(is_baseline), &RollupOptions::DEFAULT);
}

fn all_time(is_baseline: bool) -> SampledPeriod {
    SampledPeriod { is_baseline, is_served: false, starts: 0..u64::MAX, nanos_min: 0, policy: None }
}

#[test]
fn only_what_a_request_waits_for_is_on_the_critical_path() {
    let rows = [
        ("web", "buy", kind::SERVER, None, 0..100),
        ("web", "query", kind::CLIENT, Some(0), 0..10),
        ("web", "query", kind::CLIENT, Some(0), 10..20),
        ("web", "ads", kind::CLIENT, Some(0), 25..40),
        ("web", "call", kind::CLIENT, Some(0), 25..90),
        // Its clock is a second ahead.
        ("pay", "charge", kind::SERVER, Some(4), 1_030..1_085),
        ("web", "send", kind::PRODUCER, Some(0), 90..92),
        ("mail", "process", kind::CONSUMER, Some(6), 91..500),
    ];
    let mut tree = new_tree("web", "buy");
    add(&mut tree, &trace(&rows), false);
    add(&mut tree, &trace(&rows[..2]), true);
    let nodes = tree.to_nodes();
    let found = nodes.iter().map(|node| {
        let calls = [node.figures, node.baseline.unwrap()].map(|of| of.calls_per_request);
        (&*node.operation, (node.depth, calls, node.figures.critical_ms))
    });
    let expected = [
        ("buy", (0, [1.0, 1.0], 13.0)),
        ("query", (1, [2.0, 1.0], 20.0)),
        ("ads", (1, [1.0, 0.0], 0.0)),
        ("call", (1, [1.0, 0.0], 10.0)),
        ("charge", (2, [1.0, 0.0], 55.0)),
        ("send", (1, [1.0, 0.0], 2.0)),
        ("process", (2, [1.0, 0.0], 0.0)),
    ];
    assert_eq!(BTreeMap::from_iter(found), BTreeMap::from(expected));
    assert_eq!((nodes[0].figures.subtree_share, tree.requests(false)), (1.0, (1, 100.0)));
}

#[test]
fn the_shares_of_any_system_add_up_to_all_time() {
    let quiet = (0..).map(Scenario::generate).filter(|of| of.system.requests_per_second < 1.5);
    for scenario in quiet.take(6) {
        let entry = scenario.system.nodes.last().unwrap();
        let mut tree = new_tree(&entry.name, entry.operation_names().next().unwrap());
        let (mut encoder, mut count) = (ScenarioEncoder::new(&scenario, 1), 0);
        scenario.run(|spans| {
            count += 1;
            if count % 20 == 0 {
                add(&mut tree, &encoder.encode(spans), false);
            }
        });
        let sum: f64 = tree.to_nodes().iter().map(|node| node.figures.critical_share).sum();
        assert!((sum - 1.0).abs() < 0.005, "seed {}: {sum}", scenario.seed);
    }
}

#[test]
fn spans_beyond_the_limits_count_for_their_parents() {
    let chain = (0..200u8).map(|at| {
        ("web", if at == 0 { "buy" } else { "step" }, kind::INTERNAL, at.checked_sub(1), 0..100)
    });
    let mut tree = new_tree("web", "buy");
    add(&mut tree, &trace(&Vec::from_iter(chain)), false);
    let nodes = tree.to_nodes();
    assert_eq!((nodes.len(), tree.is_truncated), (DEPTH_MAX + 1, true));
    assert_eq!(nodes[DEPTH_MAX].figures.critical_share, 1.0);
}

#[test]
fn a_request_waits_for_its_task_and_for_a_handler_that_outlives_its_middleware() {
    let rows = [
        ("web", "buy", kind::SERVER, None, 0..300),
        ("web", "middleware", kind::INTERNAL, Some(0), 1..3),
        ("web", "handler", kind::INTERNAL, Some(1), 2..299),
        ("web", "query", kind::CLIENT, Some(2), 5..95),
        ("web", "send", kind::PRODUCER, Some(2), 96..98),
        ("worker", "task", kind::CONSUMER, Some(4), 100..290),
        ("worker", "insert", kind::CLIENT, Some(5), 110..260),
    ];
    let mut tree = new_tree("web", "buy");
    add(&mut tree, &trace(&rows), false);
    let nodes = tree.to_nodes();
    let found =
        BTreeMap::from_iter(nodes.iter().map(|of| (&*of.operation, of.figures.critical_ms)));
    assert_eq!([found["query"], found["task"], found["insert"]], [90.0, 40.0, 150.0]);
    assert_eq!(nodes[0].figures.subtree_share, 1.0);
}

/// The row, the offset and the duration of each part, in milliseconds.
fn path(rows: &[Row], shown: usize) -> Vec<(u32, u64, u64)> {
    let path = outline_path(&trace(rows), &Vec::from_iter(0..shown));
    let part =
        |at: usize| (path.span[at], path.offset[at] / 1_000_000, path.duration[at] / 1_000_000);
    (0..path.span.len()).map(part).collect()
}

#[test]
fn the_path_of_an_outline_covers_its_root_once() {
    let rows = [
        ("web", "buy", kind::SERVER, None, 0..100),
        ("web", "ads", kind::CLIENT, Some(0), 30..50),
        ("web", "call", kind::CLIENT, Some(0), 30..80),
        ("pay", "charge", kind::SERVER, Some(2), 1_000..1_040),
    ];
    assert_eq!(path(&rows, 4), [(0, 0, 30), (2, 0, 5), (3, 0, 40), (2, 45, 5), (0, 80, 20)]);
    assert_eq!(path(&rows, 3), [(0, 0, 30), (2, 0, 50), (0, 80, 20)]);
}

#[test]
fn a_locked_query_is_on_the_path_although_times_are_rounded() {
    let rows = [
        ("web", "buy", kind::SERVER, None, 0..1_520),
        ("web", "insert orders", kind::INTERNAL, Some(0), 10..1_510),
        // It seems to outlive the span of its library, and to overlap the next query.
        ("web", "INSERT", kind::CLIENT, Some(1), 10..1_511),
        ("web", "GET", kind::CLIENT, Some(0), 1_508..1_509),
        ("web", "COMMIT", kind::CLIENT, Some(0), 1_509..1_515),
    ];
    assert_eq!(path(&rows, 5), [(0, 0, 10), (2, 0, 1_499), (4, 0, 6), (0, 1_515, 5)]);
}

#[test]
fn a_handler_beside_its_queries_does_not_hide_them() {
    let rows = [
        ("web", "buy", kind::SERVER, None, 0..1_000),
        ("web", "handler", kind::INTERNAL, Some(0), 5..1_000),
        ("web", "INSERT", kind::CLIENT, Some(0), 10..990),
    ];
    assert_eq!(path(&rows, 3), [(0, 0, 5), (1, 0, 5), (2, 0, 980), (1, 985, 10)]);
}

#[test]
fn a_request_counts_with_its_recorded_or_estimated_weight() {
    let policy = TailSamplingPolicy {
        rates: BTreeMap::from([(0, 0.25)]),
        slow_nanos: Some(100_000_000),
        services: BTreeMap::from([("web".into(), 1.0)]),
        ..TailSamplingPolicy::default()
    };
    let fast = trace(&[("web", "buy", kind::SERVER, None, 0..10)]);
    let slow = trace(&[
        ("web", "buy", kind::SERVER, None, 0..110),
        ("web", "query", kind::CLIENT, Some(0), 0..100),
    ]);
    let policy = Some(Arc::new(policy));
    for (weight, policy) in [(4.0, None), (1.0, policy.clone()), (4.0, policy)] {
        let mut tree = new_tree("web", "buy");
        let period = SampledPeriod { policy, ..all_time(false) };
        tree.add(&fast, weight, &period, &RollupOptions::DEFAULT);
        tree.add(&slow, 1.0, &period, &RollupOptions::DEFAULT);
        assert_eq!(tree.requests(false), (2, 30.0));
        assert_eq!(tree.to_nodes()[1].figures.calls_per_request, 0.2);
    }
}
