//! Counts the bytes between this node and the others by zone, because clouds charge for those that leave one.

use std::time::Duration;

use clew_catalog::{SharedTopology, Topology};
use clew_net::rpc::TrafficMeter;
use clew_runtime::Deps;
use tokio::sync::watch;

const INTERVAL: Duration = Duration::from_secs(1);

/// The values of the label `zone`.
const SAME: &str = "same";
const OTHER: &str = "other";
const UNKNOWN: &str = "unknown";

/// Never returns. Each connection counts at the node that has opened it, so the sum over all nodes has
/// every byte once.
pub(crate) async fn count(
    meter: TrafficMeter,
    zone: String,
    topology: watch::Receiver<SharedTopology>,
    deps: Deps,
) {
    let bytes = deps.metrics.counters(
        "clew_rpc_bytes_total",
        "Bytes in both directions of the connections that this node has opened to others, by whether their \
         zone is the same, another or unknown.",
        &["zone"],
    );
    for label in [SAME, OTHER, UNKNOWN] {
        bytes.with_label_values(&[label]).inc_by(0);
    }
    loop {
        deps.clock.sleep(INTERVAL).await;
        let topology = topology.borrow().clone();
        for (addr, count) in meter.take() {
            bytes.with_label_values(&[zone_label(&topology, &zone, &addr)]).inc_by(count);
        }
    }
}

fn zone_label(topology: &Topology, own: &str, addr: &str) -> &'static str {
    let node =
        topology.nodes.iter().filter(|node| node.addr == addr).max_by_key(|node| node.last_seen);
    match node.map_or("", |node| &node.zone) {
        zone if zone.is_empty() || own.is_empty() => UNKNOWN,
        zone if zone == own => SAME,
        _ => OTHER,
    }
}
