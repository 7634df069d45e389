//! The clocks of the cluster, as the leader sees them: its own, those of the nodes that send
//! heartbeats, and that of the bucket.

use std::time::Duration;

use clew_catalog::{NodeId, agreed_time};
use clew_model::UnixNanos;

use crate::heartbeats::HEARTBEAT_TIMEOUT;
use crate::member::MetastoreInner;

/// Clocks read at one moment.
#[derive(Debug, Clone)]
pub(crate) struct ClockReadings {
    pub(crate) own: UnixNanos,
    /// Of other nodes.
    pub(crate) nodes: Vec<(NodeId, UnixNanos)>,
    pub(crate) bucket: Option<UnixNanos>,
    /// The time on which a majority of the clocks agree.
    pub(crate) agreed: Option<UnixNanos>,
    /// Whether there is neither another node nor a bucket with a clock.
    pub(crate) alone: bool,
}

impl ClockReadings {
    /// How far a clock is ahead of the best estimate of the time, in nanoseconds.
    pub(crate) fn ahead(&self, clock: UnixNanos) -> i64 {
        let best = self.agreed.unwrap_or(self.own);
        let apart = i64::try_from(clock.0.abs_diff(best.0)).unwrap_or(i64::MAX);
        if clock < best { -apart } else { apart }
    }

    /// The owner and the offset of every clock. `own` is the name of this node.
    pub(crate) fn offsets(&self, own: &str) -> Vec<(String, i64)> {
        let nodes = self.nodes.iter().map(|(node, clock)| (node.to_string(), *clock));
        let bucket = self.bucket.map(|clock| ("the bucket".to_owned(), clock));
        let all = std::iter::once((own.to_owned(), self.own)).chain(nodes).chain(bucket);
        all.map(|(owner, clock)| (owner, self.ahead(clock))).collect()
    }
}

impl MetastoreInner {
    /// Reads all clocks. Only the leader sees those of other nodes; followers use its result.
    pub(crate) fn clocks(&self) -> ClockReadings {
        let clock = &self.deps.clock;
        let (own, now) = (clock.now_unix(), clock.monotonic());
        let is_leader = self.is_leader();
        let heard = if is_leader { self.heartbeats.others(now) } else { Vec::new() };
        let has_heard = !heard.is_empty();
        let reported = |(node, clock): (NodeId, Option<UnixNanos>)| Some((node, clock?));
        let nodes: Vec<_> = heard.into_iter().filter_map(reported).collect();
        let bucket = self.bucket.time();
        let mut all = vec![own];
        all.extend(nodes.iter().map(|(_, clock)| *clock).chain(bucket));
        let agreed = if is_leader { agreed_time(&all) } else { self.time.leader_time(now) };
        let has_other = has_heard
            || self.members.len() > 1
            || self.bucket.is_remote()
            || self.may_hear_others(now);
        ClockReadings { own, nodes, bucket, agreed, alone: is_leader && !has_other }
    }

    /// Whether other nodes exist that have not had time to send a heartbeat yet.
    fn may_hear_others(&self, now: Duration) -> bool {
        let knows_others =
            || self.inspect(|state| state.nodes().any(|info| info.addr != self.addr));
        now.saturating_sub(self.leader_since()) <= HEARTBEAT_TIMEOUT && knows_others()
    }
}
