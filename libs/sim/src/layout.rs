//! The nodes that a simulated cluster consists of, and their settings.

use clew_compactor::SamplingConfig;
use clew_model::planted;
use clew_node::config::{AutoBytes, Bytes, HumanDuration};
use clew_wiring::{Config, Role};

/// How the roles are spread over processes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Layout {
    /// Each process has one role.
    Separate,
    /// Three processes have all roles, and a few others have one.
    Combined,
    /// One process has all roles.
    Single,
}

/// Nodes with the same roles.
pub(crate) struct Group {
    pub(crate) name: &'static str,
    pub(crate) roles: &'static [Role],
    pub(crate) count: usize,
    /// Further nodes, which may join later on.
    pub(crate) spares: usize,
}

impl Layout {
    /// The layout that a seed has by default.
    pub fn of(seed: u64) -> Layout {
        match seed % 8 {
            3 | 7 => Layout::Combined,
            5 => Layout::Single,
            _ => Layout::Separate,
        }
    }

    pub(crate) fn groups(self) -> &'static [Group] {
        match self {
            Layout::Separate => &[
                Group { name: "meta", roles: &[Role::Metastore], count: 3, spares: 0 },
                Group { name: "ing", roles: &[Role::Ingester], count: 4, spares: 1 },
                Group { name: "dist", roles: &[Role::Distributor], count: 2, spares: 0 },
                Group { name: "query", roles: &[Role::Querier], count: 2, spares: 0 },
                Group { name: "comp", roles: &[Role::Compactor], count: 2, spares: 1 },
            ],
            Layout::Combined => &[
                Group { name: "all", roles: &Role::ALL, count: 3, spares: 0 },
                Group { name: "ing", roles: &[Role::Ingester], count: 1, spares: 1 },
                Group { name: "query", roles: &[Role::Querier], count: 1, spares: 0 },
            ],
            Layout::Single => &[Group { name: "all", roles: &Role::ALL, count: 1, spares: 0 }],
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

/// The settings of a simulated cluster: what takes an hour in production takes a minute here. How
/// often raft's leaders show that they are alive is production's, or the least that it allows.
pub(crate) fn settings(layout: Layout, shards: u32, heartbeat: HumanDuration) -> Config {
    let metastore = clew_metastore::Config {
        members: layout.members(),
        shards,
        snapshot_commands: 60,
        raft_heartbeat: heartbeat,
        dead_after: HumanDuration::seconds(20),
        ..clew_metastore::Config::default()
    };
    let mut ingester = clew_ingester::Config::default();
    ingester.flush.spans_max = 400;
    ingester.flush.age_max = HumanDuration::seconds(12);
    ingester.flush.zstd_level = 1;
    ingester.raft_heartbeat = heartbeat;
    let querier = clew_querier::Config {
        view_age_max: HumanDuration::seconds(10),
        query_timeout: HumanDuration::seconds(20),
        concurrent_queries_max: crate::noisy::AT_ONCE,
        cache_bytes: AutoBytes::Bytes(64 << 20),
        filter_cache_bytes: Bytes::mebi(64),
        ..clew_querier::Config::default()
    };
    let compactor = clew_compactor::Config {
        poll_interval: HumanDuration::seconds(2),
        lease: HumanDuration::seconds(10),
        fan_in: 4,
        window: HumanDuration::seconds(40),
        settle: HumanDuration::seconds(5),
        grace: HumanDuration::seconds(if planted("bug::no_grace") { 0 } else { 60 }),
        orphan_interval: HumanDuration::seconds(20),
        zstd_level: 1,
        sampling: SamplingConfig {
            rules: crate::sampled::RULES.map(str::to_owned).to_vec(),
            traces_per_hour_min: 0,
            ..SamplingConfig::default()
        },
        ..clew_compactor::Config::default()
    };
    Config {
        multitenancy_enabled: true,
        trace_horizon: Some(HumanDuration(crate::outage::HORIZON)),
        metastore,
        ingester,
        querier,
        compactor,
        ..Config::default()
    }
}
