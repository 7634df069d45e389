//! `clew cluster scale`: prepares a cluster for a new number of pods in a StatefulSet.
//!
//! Kubernetes removes the pods with the highest ordinals first. Their replicas are moved to other
//! nodes in advance, so that no shard loses a copy. Nodes that were drained for an earlier, smaller
//! number can hold replicas again.

use std::fmt::Write as _;

use clew_catalog::{NodeState, Topology};
use clew_net::rpc::Channel;
use clew_runtime::{Clock, ServiceError};
use clew_status::fetch_topology;

use crate::drain::drain;
use crate::metastore::{set_state, with_retries};

/// The new number of pods of a StatefulSet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ScaleTarget {
    name: String,
    count: u32,
}

/// Parses `NAME=COUNT`.
pub(crate) fn target(text: &str) -> Result<ScaleTarget, String> {
    let parsed = text.rsplit_once('=').and_then(|(name, count)| Some((name, count.parse().ok()?)));
    match parsed {
        Some((name, count)) if !name.is_empty() => Ok(ScaleTarget { name: name.to_owned(), count }),
        _ => Err("use NAME=COUNT, such as clew-ingester=3".to_owned()),
    }
}

/// Undrains the nodes that stay, then drains those that will go.
pub(crate) async fn run(
    channel: &Channel,
    targets: &[ScaleTarget],
) -> Result<String, ServiceError> {
    let clock = Clock::system();
    let topology = with_retries(&clock, async || fetch_topology(channel).await).await?;
    let mut output = String::new();
    let (leaving, staying) = partition_nodes(&topology, targets);
    for node in staying {
        with_retries(&clock, async || set_state(channel, &node, NodeState::Active).await).await?;
        let _ = writeln!(output, "{node} can hold replicas again");
    }
    // Mark all of them first, so that no replica moves to another node that will go.
    for node in &leaving {
        with_retries(&clock, async || set_state(channel, node, NodeState::Draining).await).await?;
    }
    for node in &leaving {
        output += &drain(channel, node, true).await?;
    }
    if output.is_empty() {
        output.push_str("nothing to do\n");
    }
    Ok(output)
}

/// The nodes that will go, and the drained ones that stay.
fn partition_nodes(topology: &Topology, targets: &[ScaleTarget]) -> (Vec<String>, Vec<String>) {
    let (mut leaving, mut staying) = (Vec::new(), Vec::new());
    for info in topology.nodes.iter().filter(|info| info.replica.is_some()) {
        let name = info.node.as_str();
        let found = targets.iter().find_map(|target| Some((target, ordinal(name, &target.name)?)));
        match found {
            Some((target, ordinal)) if ordinal >= target.count => leaving.push(name.to_owned()),
            Some(_) if info.state == NodeState::Draining => staying.push(name.to_owned()),
            _ => {}
        }
    }
    (leaving, staying)
}

/// The ordinal of a node of the set `name`: 4 of `clew-ingester-4`.
fn ordinal(node: &str, name: &str) -> Option<u32> {
    node.strip_prefix(name)?.strip_prefix('-')?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_target_is_a_name_and_a_number() {
        let expected = ScaleTarget { name: "clew-ingester-eu-1a".to_owned(), count: 3 };
        assert_eq!(target("clew-ingester-eu-1a=3"), Ok(expected));
        for wrong in ["", "clew", "=3", "clew=", "clew=-1", "clew=three"] {
            assert!(target(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn only_nodes_of_the_set_have_an_ordinal() {
        assert_eq!(ordinal("clew-ingester-4", "clew-ingester"), Some(4));
        assert_eq!(ordinal("clew-ingester-eu-1a-4", "clew-ingester"), None);
        assert_eq!(ordinal("other-4", "clew-ingester"), None);
    }
}
