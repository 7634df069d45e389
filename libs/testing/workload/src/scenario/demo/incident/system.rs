//! The systems of an incident: the demo's shop with a sharded index, and unrelated ones.

use super::super::shop::{self, position};
use crate::WorkloadRng;
use crate::scenario::system::{LatencyModel, NodeOperation, OutgoingCall};
use crate::scenario::{NodeKind, RandomSystem, SystemNode};

/// A call to this node is an internal span of the caller.
pub(super) const WORK: &str = "work";
/// A call to this node takes time, but has no span.
pub(super) const WAIT: &str = "wait";
/// Each of its replicas is a shard.
pub(super) const INDEX: &str = "index";

const CUSTOMER: &str = "SELECT name, currency FROM customers WHERE id = $1";
const PODS: u64 = 6;
const SHARDS: u8 = 4;

pub(super) fn build_shop() -> RandomSystem {
    let mut shop = RandomSystem { host_noise: 0.0, ..shop::build() };
    shop.nodes.iter_mut().for_each(|node| node.replicas = PODS);
    for (name, kind) in [(WORK, NodeKind::Host), (WAIT, NodeKind::Host), (INDEX, NodeKind::Service)]
    {
        let node = SystemNode {
            name: name.to_owned(),
            kind,
            replicas: SHARDS.into(),
            error_rate: 0.0,
            not_found_rate: 0.0,
            operations: Vec::new(),
        };
        // Nothing calls the entry, so it can move.
        shop.nodes.insert(shop.entry(), node);
    }
    let query = add_operation(&mut shop, INDEX, "shop.Index/Query", 14.0);
    call_first(&mut shop, "search", &vec![query; SHARDS.into()]);
    // Only with a second query can a wait for connections be told from slower code.
    let customer = add_operation(&mut shop, "ordersdb", CUSTOMER, 4.0);
    call_first(&mut shop, "orders", &[customer]);
    for (service, name, ms) in [
        ("frontend", "load session", 4.0),
        ("recommendations", "rank products", 7.0),
        ("notifications", "render email", 5.0),
    ] {
        let work = add_operation(&mut shop, WORK, name, ms);
        call_first(&mut shop, service, &[work]);
    }
    shop
}

/// Adds an operation that calls nothing, and returns a call to it.
pub(super) fn add_operation(
    system: &mut RandomSystem,
    node: &str,
    name: &str,
    median_ms: f64,
) -> OutgoingCall {
    let node = position(system, node);
    let operations = &mut system.nodes[node].operations;
    operations.push(NodeOperation {
        name: name.to_owned(),
        own_time: LatencyModel::typical(median_ms),
        stages: Vec::new(),
        expected_spans: 0.0,
        slow_ms: 0.0,
    });
    OutgoingCall::plain(node, operations.len() - 1)
}

/// Makes every operation of a service begin with these calls, in parallel.
pub(super) fn call_first(system: &mut RandomSystem, service: &str, calls: &[OutgoingCall]) {
    let node = position(system, service);
    for operation in &mut system.nodes[node].operations {
        operation.stages.insert(0, calls.to_vec());
    }
}

/// The shop whose users call only this endpoint.
pub(super) fn with_endpoint(shop: &RandomSystem, endpoint: &str) -> RandomSystem {
    let mut system = shop.clone();
    system.nodes[shop.entry()].operations.retain(|operation| operation.name == endpoint);
    system
}

/// Random systems that together have at least so many services.
pub(super) fn build_others(rng: &mut WorkloadRng, services: usize) -> Vec<RandomSystem> {
    let (mut systems, mut count) = (Vec::new(), 0);
    while count < services {
        let mut system = RandomSystem { host_noise: 0.0, ..RandomSystem::generate(rng) };
        // Nodes that no request reaches have no spans.
        count += system.reachable().iter().filter(|at| system.nodes[**at].kind.is_traced()).count();
        for node in &mut system.nodes {
            node.name = format!("system{}-{}", systems.len(), node.name);
            node.not_found_rate = 0.0;
            let verb = if node.kind == NodeKind::Database { "SELECT * FROM " } else { "GET /" };
            node.operations.iter_mut().for_each(|operation| operation.name.insert_str(0, verb));
        }
        systems.push(system);
    }
    systems
}
