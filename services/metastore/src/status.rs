//! The status of the cluster, as the leader sees it.

use clew_proto::metastore::v1::{NodeStatus, ShardStatus, StatusResponse};

use crate::heartbeats::HEARTBEAT_TIMEOUT;
use crate::levels::encode_feature_range;
use crate::member::MetastoreInner;

impl MetastoreInner {
    /// The response for `clew cluster status` and `/status/cluster`.
    pub(crate) fn status(&self) -> StatusResponse {
        let now = self.deps.clock.monotonic();
        let seen = self.heartbeats.all();
        let clocks = self.clocks();
        let (topology, revision, watermarks) = self.inspect(|state| {
            let watermarks: Vec<_> = state
                .shard_logs()
                .map(|(shard, log)| ShardStatus { shard: shard.0, watermark: log.watermark.index })
                .collect();
            (state.topology(), state.revision(), watermarks)
        });
        let node = |info: &clew_catalog::NodeInfo| {
            let seen = seen.get(&info.node);
            let silent = seen.map(|seen| now.saturating_sub(seen.at));
            NodeStatus {
                node: info.node.to_string(),
                silent_millis: silent
                    .map(|silent| u64::try_from(silent.as_millis()).unwrap_or(u64::MAX)),
                leaving: seen.is_some_and(|seen| seen.leaving),
                alive: silent.is_some_and(|silent| silent <= HEARTBEAT_TIMEOUT),
                replicas: seen.map(|seen| seen.replicas.clone()).unwrap_or_default(),
                features: seen.map(|seen| encode_feature_range(seen.features)),
                disk: seen.and_then(|seen| seen.disk),
                refusals: seen.map(|seen| seen.refusals.clone()).unwrap_or_default(),
                clock_ahead_nanos: if info.addr == self.addr {
                    Some(clocks.ahead(clocks.own))
                } else {
                    let reported = clocks.nodes.iter().find(|(node, _)| *node == info.node);
                    reported.map(|(_, clock)| clocks.ahead(*clock))
                },
            }
        };
        let pause = self.inspect(|state| state.retention_pause());
        let (quarantined, gaps) =
            self.inspect(|state| (state.quarantined().count(), state.gaps().len()));
        let plan = self.level_plan(&topology);
        StatusResponse {
            feature_level: topology.feature_level.0,
            feature_level_next: self.level_max().max(topology.feature_level).0,
            held_by: plan.held_by,
            leader: self.addr.clone(),
            term: self.group.leadership().borrow().term,
            revision,
            voters: self.group.members().voters.into_values().map(|addr| addr.0).collect(),
            nodes: topology.nodes.iter().map(node).collect(),
            shards: watermarks,
            clocks: Some(self.clock_status()),
            retention_paused_unix_nanos: pause.map(|pause| pause.since.0),
            compaction_lag_seconds: self.backlog.compaction_lag_seconds(),
            checkpoint_lag_seconds: self.backlog.checkpoint_lag_seconds(),
            quarantined_blocks: quarantined as u64,
            data_gaps: gaps as u64,
        }
    }
}
