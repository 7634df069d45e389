//! The nodes that a simulated cluster consists of, and their settings.

use std::time::Duration;

use clew_compactor::SamplingConfig;
use clew_model::is_bug_injected;
use clew_runtime::units::{AutoBytes, ByteSize, HumanDuration};
use clew_wiring::{Config, Role};

/// The trace horizon of simulated clusters. Some second halves of traces arrive later.
pub(crate) const HORIZON: Duration = Duration::from_secs(30);

/// How the roles are spread over processes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum ClusterLayout {
    /// Each process has one role.
    Separate,
    /// Three processes have all roles, and a few others have one.
    Combined,
    /// One process has all roles.
    Single,
}

/// Nodes with the same roles.
pub(crate) struct NodeGroup {
    pub(crate) name: &'static str,
    pub(crate) roles: &'static [Role],
    pub(crate) count: usize,
    /// Further nodes, which may join later on.
    pub(crate) spares: usize,
}

impl ClusterLayout {
    /// The layout that a seed has by default.
    pub fn for_seed(seed: u64) -> ClusterLayout {
        match seed % 8 {
            3 | 7 => ClusterLayout::Combined,
            5 => ClusterLayout::Single,
            _ => ClusterLayout::Separate,
        }
    }

    pub(crate) fn groups(self) -> &'static [NodeGroup] {
        match self {
            ClusterLayout::Separate => &[
                NodeGroup { name: "meta", roles: &[Role::Metastore], count: 3, spares: 0 },
                NodeGroup { name: "ing", roles: &[Role::Ingester], count: 4, spares: 1 },
                NodeGroup { name: "dist", roles: &[Role::Distributor], count: 2, spares: 0 },
                NodeGroup { name: "query", roles: &[Role::Querier], count: 2, spares: 0 },
                NodeGroup { name: "comp", roles: &[Role::Compactor], count: 2, spares: 1 },
            ],
            ClusterLayout::Combined => &[
                NodeGroup { name: "all", roles: &Role::ALL, count: 3, spares: 0 },
                NodeGroup { name: "ing", roles: &[Role::Ingester], count: 1, spares: 1 },
                NodeGroup { name: "query", roles: &[Role::Querier], count: 1, spares: 0 },
            ],
            ClusterLayout::Single => {
                &[NodeGroup { name: "all", roles: &Role::ALL, count: 1, spares: 0 }]
            }
        }
    }

    /// The addresses of the metastore's members.
    fn members(self) -> Vec<String> {
        let groups = self.groups().iter().filter(|group| group.roles.contains(&Role::Metastore));
        groups
            .flat_map(|group| (0..group.count).map(|at| format!("{}-{at}:9095", group.name)))
            .collect()
    }
}

/// The settings of a simulated cluster, in which an hour of production takes a minute. `heartbeat`
/// is Raft's interval: the production value, or the longest allowed.
pub(crate) fn settings(layout: ClusterLayout, shards: u32, heartbeat: HumanDuration) -> Config {
    let metastore = clew_metastore::MetastoreConfig {
        members: layout.members(),
        shards,
        snapshot_commands: 60,
        raft_heartbeat: heartbeat,
        dead_after: HumanDuration::seconds(20),
        ..clew_metastore::MetastoreConfig::default()
    };
    let mut ingester = clew_ingester::IngesterConfig::default();
    ingester.flush.spans_max = 400;
    ingester.flush.age_max = HumanDuration::seconds(12);
    // Segments with some traffic drain for their last four seconds.
    ingester.flush.age_target = HumanDuration::seconds(8);
    ingester.flush.spans_min = 8;
    ingester.flush.zstd_level = 1;
    ingester.raft_heartbeat = heartbeat;
    let mut querier = clew_querier::QuerierConfig {
        view_age_max: HumanDuration::seconds(10),
        query_timeout: HumanDuration::seconds(20),
        concurrent_queries_max: crate::noisy_tenant::CONCURRENT_QUERIES,
        cache_bytes: AutoBytes::Bytes(64 << 20),
        // So small that look-ups by ID use trace indexes.
        filter_cache_bytes: ByteSize(8 << 10),
        merge_rollups_above: ByteSize(1),
        // So that some queries run shard by shard, and others do not.
        split_set_max: 8,
        ..clew_querier::QuerierConfig::default()
    };
    querier.incidents.pinned_bytes_max = ByteSize::mebi(1);
    let compactor = clew_compactor::CompactorConfig {
        poll_interval: HumanDuration::seconds(2),
        lease: HumanDuration::seconds(10),
        fan_in: 4,
        window: HumanDuration::seconds(40),
        settle: HumanDuration::seconds(5),
        grace: HumanDuration::seconds(if is_bug_injected("bug::no_grace") { 0 } else { 60 }),
        deletion_delay: HumanDuration::seconds(30),
        orphan_interval: HumanDuration::seconds(20),
        zstd_level: 1,
        sampling: SamplingConfig {
            rules: crate::sampling::RULES
                .into_iter()
                .chain(crate::log_records::RULES)
                .chain([crate::pins::RULE, crate::sampled_calls::RULE])
                .map(str::to_owned)
                .collect(),
            traces_per_hour_min: 0,
            ..SamplingConfig::default()
        },
        ..clew_compactor::CompactorConfig::default()
    };
    Config {
        multitenancy_enabled: true,
        trace_horizon: HumanDuration(HORIZON),
        metastore,
        ingester,
        querier,
        compactor,
        ..Config::default()
    }
}
