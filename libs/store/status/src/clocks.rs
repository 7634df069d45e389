//! What operators see of the clocks in the cluster.

use std::time::Duration;

use clew_api::cluster::ClusterClocks;
use clew_catalog::CLOCKS_APART_MAX;
use clew_model::UnixNanos;
use clew_model::time::format_rfc3339;
use clew_proto::metastore::v1::{ClockStatus, NodeStatus, StatusResponse};
use clew_runtime::units::HumanDuration;

/// A clause for each clock that is far from the others, and for what that does to retention.
pub(crate) fn describe_wrong_clocks(cluster_status: &StatusResponse) -> Vec<String> {
    let Some(clocks) = &cluster_status.clocks else { return Vec::new() };
    let nodes = cluster_status.nodes.iter().map(|it| (it.node.as_str(), it.clock_ahead_nanos));
    let describe = |(owner, ahead): (&str, Option<i64>)| {
        Some(format!("the clock of {owner} is {}", format_offset(ahead?)?))
    };
    let all = nodes.chain([("the bucket", clocks.bucket_ahead_nanos)]);
    let mut clauses = Vec::from_iter(all.filter_map(describe));
    if !clauses.is_empty() && !clocks.agreed {
        clauses.push("retention deletes nothing until most clocks agree".to_owned());
    }
    clauses
}

/// The offset of a node's clock; `None` if it is small or not reported.
pub(crate) fn describe_offset(status: &NodeStatus) -> Option<String> {
    status.clock_ahead_nanos.and_then(format_offset)
}

fn format_offset(ahead: i64) -> Option<String> {
    let apart = Duration::from_nanos(ahead.unsigned_abs());
    let way = if ahead > 0 { "ahead" } else { "behind" };
    (apart > CLOCKS_APART_MAX).then(|| format!("{} {way}", whole_seconds(apart)))
}

fn whole_seconds(duration: Duration) -> HumanDuration {
    HumanDuration(Duration::from_secs(duration.as_secs()))
}

/// The state of the clocks, as the API has it.
pub(crate) fn report(cluster_status: &StatusResponse) -> Option<ClusterClocks> {
    cluster_status.clocks.as_ref().map(|clocks| ClusterClocks {
        agreed: clocks.agreed,
        alone: clocks.alone,
        uncounted_seconds: clocks.uncounted_nanos / 1_000_000_000,
        held: clocks.held,
        bucket_ahead_seconds: clocks.bucket_ahead_nanos.map(seconds),
    })
}

/// Nanoseconds as seconds.
pub(crate) fn seconds(nanos: i64) -> f64 {
    Duration::from_nanos(nanos.unsigned_abs()).as_secs_f64().copysign(nanos as f64)
}

/// What an operator confirms by trusting the clock of the leader.
pub fn describe_status(clocks: &ClockStatus) -> String {
    let now = format_rfc3339(UnixNanos(clocks.own_unix_nanos));
    let uncounted = whole_seconds(Duration::from_nanos(clocks.uncounted_nanos));
    format!(
        "According to the leader of the metastore, it is {now}, and no node was running for \
         {uncounted}. Retention does not count this time, and holds {} blocks back.",
        clocks.held
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clock_offsets_show_their_direction() {
        let node = |clock_ahead_nanos| NodeStatus { clock_ahead_nanos, ..NodeStatus::default() };
        let seconds = |seconds: i64| Some(seconds * 1_000_000_000);
        assert_eq!(describe_offset(&node(None)), None);
        assert_eq!(describe_offset(&node(seconds(-59))), None);
        assert_eq!(describe_offset(&node(seconds(20 * 86_400))).unwrap(), "20d ahead");
        assert_eq!(describe_offset(&node(seconds(-3_725))).unwrap(), "1h2m5s behind");
    }
}
