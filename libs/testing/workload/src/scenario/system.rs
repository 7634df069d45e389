//! The services of a random system, and how they call each other.

use super::log_uniform;
use crate::WorkloadRng;

/// An operation makes no further calls once its trace is expected to have this many spans.
const OPERATION_SPANS_MAX: f64 = 30.0;

/// What a node is. Only services and proxies send spans.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeKind {
    Service,
    Proxy,
    Database,
    Cache,
    /// A service without spans.
    Host,
}

impl NodeKind {
    pub const fn is_traced(self) -> bool {
        matches!(self, NodeKind::Service | NodeKind::Proxy)
    }
}

/// A service, or something that services call.
#[derive(Debug, Clone)]
pub struct SystemNode {
    pub name: String,
    pub kind: NodeKind,
    pub(super) replicas: u64,
    /// The share of its visits that always fail.
    pub(super) error_rate: f64,
    /// The share of calls to it that get a 404, which only the client takes for a failure.
    pub(super) not_found_rate: f64,
    pub(super) operations: Vec<NodeOperation>,
}

impl SystemNode {
    pub fn operation_names(&self) -> impl Iterator<Item = &str> {
        self.operations.iter().map(|operation| operation.name.as_str())
    }
}

#[derive(Debug, Clone)]
pub(super) struct NodeOperation {
    pub(super) name: String,
    pub(super) own_time: LatencyModel,
    /// The calls of a stage run in parallel, and the stages one after the other.
    pub(super) stages: Vec<Vec<OutgoingCall>>,
    pub(super) expected_spans: f64,
    /// A rough duration of a slow visit, by which callers choose their timeouts.
    pub(super) slow_ms: f64,
}

/// Log-normal, with a heavy tail for some operations.
#[derive(Debug, Clone, Copy)]
pub(super) struct LatencyModel {
    median_ms: f64,
    sigma: f64,
    /// The share of samples that are multiplied by a Pareto variable.
    tail_share: f64,
    /// How much the size of a request matters. All spans of a trace share that size.
    correlation: f64,
}

impl LatencyModel {
    pub(super) const fn typical(median_ms: f64) -> LatencyModel {
        LatencyModel { median_ms, sigma: 0.3, tail_share: 0.003, correlation: 0.15 }
    }

    fn generate(rng: &mut WorkloadRng, low_ms: f64, high_ms: f64) -> LatencyModel {
        LatencyModel {
            median_ms: log_uniform(rng, low_ms, high_ms),
            sigma: 0.15 + 0.55 * rng.unit(),
            tail_share: *rng.pick(&[0.0, 0.0, 0.003, 0.02]),
            correlation: *rng.pick(&[0.0, 0.0, 0.3, 0.6]),
        }
    }

    /// `request_size` is normally distributed.
    pub(super) fn sample_ms(&self, rng: &mut WorkloadRng, request_size: f64) -> f64 {
        let usual = (self.sigma * rng.normal() + self.correlation * request_size).exp();
        let draw = rng.unit();
        let tail =
            if draw < self.tail_share { 2.0 * (self.tail_share / draw).powf(0.6) } else { 1.0 };
        self.median_ms * usual * tail.min(200.0)
    }
}

#[derive(Debug, Clone)]
pub(super) struct OutgoingCall {
    pub(super) node: usize,
    pub(super) operation: usize,
    /// Below 1 behind a cache or a condition.
    pub(super) probability: f64,
    /// It is made this often in a row.
    pub(super) repeats: u64,
    pub(super) retries: u64,
    /// The pause before the first retry. Each further one is twice as long.
    pub(super) retry_pause_ms: f64,
    pub(super) timeout_ms: f64,
    pub(super) has_circuit_breaker: bool,
    /// Whether the caller goes on after a failure.
    pub(super) is_optional: bool,
    /// Whether it goes through a queue, so that the caller does not wait.
    pub(super) is_message: bool,
    /// Whether the caller waits for the consumer of its message after all, without a span for that.
    pub(super) is_awaited: bool,
}

/// Nodes that only call those before them. Users call the last.
#[derive(Debug, Clone)]
pub struct RandomSystem {
    pub nodes: Vec<SystemNode>,
    pub requests_per_second: f64,
    /// How much the speed of each node varies from minute to minute: the deviation of its logarithm.
    pub host_noise: f64,
}

impl RandomSystem {
    pub(super) fn generate(rng: &mut WorkloadRng) -> RandomSystem {
        let mut nodes = Vec::new();
        for _ in 0..rng.between(1, 5) {
            let kinds = [NodeKind::Database, NodeKind::Database, NodeKind::Cache, NodeKind::Host];
            let kind = *rng.pick(&kinds);
            nodes.push(generate_node(rng, kind, &nodes));
        }
        for _ in 0..rng.between(1, 15) {
            nodes.push(generate_node(rng, NodeKind::Service, &nodes));
        }
        if rng.chance(300) {
            nodes.push(generate_proxy(rng, &nodes));
        }
        RandomSystem {
            nodes,
            // From 1 to 1,000. Busy systems take long to simulate, and are easy to diagnose.
            requests_per_second: 1_000f64.powf(rng.unit().powi(2)),
            host_noise: *rng.pick(&[0.0, 0.03, 0.03, 0.1]),
        }
    }

    pub(super) const fn entry(&self) -> usize {
        self.nodes.len() - 1
    }

    /// The nodes that requests reach without a queue.
    pub(super) fn reachable(&self) -> Vec<usize> {
        let mut reached = vec![(self.entry(), None)];
        let mut next = 0;
        while let Some(&(node, only)) = reached.get(next) {
            let operations = self.nodes[node].operations.iter().enumerate();
            let operations = operations.filter(|(at, _)| only.is_none_or(|only| only == *at));
            for call in operations.flat_map(|(_, operation)| operation.stages.iter().flatten()) {
                if !call.is_message && !reached.contains(&(call.node, Some(call.operation))) {
                    reached.push((call.node, Some(call.operation)));
                }
            }
            next += 1;
        }
        let mut nodes = Vec::from_iter(reached.into_iter().map(|(node, _)| node));
        nodes.sort_unstable();
        nodes.dedup();
        nodes
    }
}

fn generate_node(rng: &mut WorkloadRng, kind: NodeKind, below: &[SystemNode]) -> SystemNode {
    let (prefix, low_ms, high_ms) = match kind {
        NodeKind::Database => ("db", 0.5, 20.0),
        NodeKind::Cache => ("cache", 0.2, 1.0),
        NodeKind::Host => ("host", 5.0, 200.0),
        NodeKind::Service | NodeKind::Proxy => ("service", 0.5, 40.0),
    };
    let operations = (b'a'..).take(1 + rng.index(4)).map(|letter| {
        let own_time = LatencyModel::generate(rng, low_ms, high_ms);
        let mut operation = NodeOperation {
            name: format!("operation-{}", char::from(letter)),
            own_time,
            stages: Vec::new(),
            expected_spans: 1.0,
            slow_ms: 5.0 * own_time.median_ms,
        };
        if kind.is_traced() {
            (0..rng.between(1, 4)).for_each(|_| operation.add_call(rng, below));
        }
        operation
    });
    SystemNode {
        operations: operations.collect(),
        name: format!("{prefix}-{}", below.len()),
        kind,
        replicas: *rng.pick(&[1, 2, 3, 5, 10]),
        error_rate: *rng.pick(&[0.0, 0.0, 0.0, 0.0005, 0.005]),
        not_found_rate: if kind == NodeKind::Service && rng.chance(100) { 0.05 } else { 0.0 },
    }
}

/// Passes each request on to the last node.
fn generate_proxy(rng: &mut WorkloadRng, below: &[SystemNode]) -> SystemNode {
    let (node, own_time) = (below.len() - 1, LatencyModel::generate(rng, 0.2, 1.0));
    let forward = |(operation, behind): (usize, &NodeOperation)| {
        let call = OutgoingCall { timeout_ms: 15_000.0, ..OutgoingCall::plain(node, operation) };
        NodeOperation { own_time, stages: vec![vec![call]], ..behind.clone() }
    };
    SystemNode {
        name: "proxy".to_owned(),
        kind: NodeKind::Proxy,
        replicas: 2,
        error_rate: 0.0,
        not_found_rate: 0.0,
        operations: below[node].operations.iter().enumerate().map(forward).collect(),
    }
}

impl OutgoingCall {
    pub(super) const fn plain(node: usize, operation: usize) -> OutgoingCall {
        OutgoingCall {
            node,
            operation,
            probability: 1.0,
            repeats: 1,
            retries: 0,
            retry_pause_ms: 0.0,
            timeout_ms: f64::INFINITY,
            has_circuit_breaker: false,
            is_optional: false,
            is_message: false,
            is_awaited: false,
        }
    }
}

impl NodeOperation {
    fn add_call(&mut self, rng: &mut WorkloadRng, below: &[SystemNode]) {
        // Near nodes are more likely, which makes some systems deep.
        let distance =
            if rng.chance(400) { rng.skewed(below.len()) } else { rng.index(below.len()) };
        let node = below.len() - 1 - distance;
        let operation = rng.index(below[node].operations.len());
        let (is_traced, callee) =
            (below[node].kind.is_traced(), &below[node].operations[operation]);
        let mut call = OutgoingCall {
            probability: *rng.pick(&[1.0, 1.0, 1.0, 0.5, 0.1]),
            repeats: *rng.pick(if is_traced { &[1, 1, 1, 1, 3] } else { &[1, 1, 2, 4, 9] }),
            retries: *rng.pick(&[0, 0, 0, 1, 2]),
            has_circuit_breaker: rng.chance(100),
            is_optional: rng.chance(100),
            is_message: is_traced && rng.chance(80),
            ..OutgoingCall::plain(node, operation)
        };
        if rng.chance(400) {
            call.timeout_ms = f64::max(250.0, callee.slow_ms * log_uniform(rng, 3.0, 20.0));
        }
        let count = call.probability * call.repeats as f64;
        let spans = count * (callee.expected_spans + f64::from(is_traced));
        if self.expected_spans + spans > OPERATION_SPANS_MAX {
            return;
        }
        self.expected_spans += spans;
        self.slow_ms += call.repeats as f64 * callee.slow_ms;
        match self.stages.last_mut().filter(|_| rng.chance(300)) {
            Some(stage) => stage.push(call),
            None => self.stages.push(vec![call]),
        }
    }
}
