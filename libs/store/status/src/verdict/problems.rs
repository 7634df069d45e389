//! What is wrong with a cluster, and what to do about it. Each problem names the alert that has its
//! runbook. Advice that gives up data comes last, and says what is lost.

use std::time::Duration;

use clew_api::cluster::{ClusterProblem, ShardHealth};
use clew_catalog::RoleSet;
use clew_proto::metastore::v1::NodeStatus;
use clew_runtime::units::HumanDuration;

use super::QuorumSurvey;
use crate::clocks;

/// The limits of the alerts ClewCompactionStuck, ClewSumsBehind and ClewDiskAlmostFull.
const COMPACTION_LAG_SECONDS_MAX: u64 = 3_600;
const CHECKPOINT_LAG_SECONDS_MAX: u64 = 600;
const FREE_DISK_PERCENT_MIN: u64 = 10;

/// A sentence lists at most this many nodes.
const NAMES_MAX: usize = 5;

impl QuorumSurvey<'_> {
    /// Causes come before their effects, and what stops Clew before what only threatens to.
    pub(super) fn problems(&self) -> Vec<ClusterProblem> {
        let silent = self.silent_nodes();
        // While the others have their majorities, a silent node does not explain an outage.
        let (cause, other) = match self.lacks_majority() {
            true => (silent, None),
            false => (None, silent),
        };
        let outage = cause.or_else(|| self.missing_leader());
        let problems = [
            outage,
            self.missing_role(RoleSet::DISTRIBUTOR, "distributor"),
            self.missing_role(RoleSet::QUERIER, "querier"),
            self.unreadable_payloads(),
            self.failing_bucket().or_else(|| self.unwritable_bucket()),
            self.stopped(),
            self.full_heads(),
            other,
            self.starting_nodes(),
            self.shards_at_risk(),
            self.unreported_nodes(),
            self.full_disks(),
            self.late_flushes(),
            self.failing_transfers(),
            self.missing_compactor(),
        ];
        problems.into_iter().flatten().chain(self.upkeep()).collect()
    }

    fn lacks_majority(&self) -> bool {
        self.metastore.spare().is_none()
            || self.shards.iter().any(|shard| shard.quorum.spare().is_none())
    }

    fn silent_nodes(&self) -> Option<ClusterProblem> {
        let silent = non_empty(self.names(|node| !node.is_alive))?;
        let (verb, they_run) =
            if silent.len() == 1 { ("does", "it runs") } else { ("do", "they run") };
        let summary =
            format!("{} of {} nodes {verb} not answer", silent.len(), self.survey.nodes.len());
        let is_enough = |node: &&str| {
            let mut quorums =
                self.shards.iter().map(|shard| &shard.quorum).chain([&self.metastore]);
            quorums.all(|quorum| quorum.is_restored_by(node))
        };
        let enough = Vec::from_iter(silent.iter().copied().filter(is_enough));
        let start = match self.lacks_majority() && !enough.is_empty() {
            true => list(&enough, "or"),
            false => list(&silent, "and"),
        };
        let observer = &self.survey.observer;
        let mut advice = format!("Start {start}. If {they_run}, check the network to {observer}.");
        let empty = self.names(|node| !node.is_alive && !node.has_data);
        if let Some(node) = empty.first() {
            advice += &format!(" If {node} is gone for good, run `clew cluster forget {node}`.");
        }
        if self.survey.has_leader() && self.shards.iter().any(|shard| shard.awaits_leader) {
            advice.extend(self.recovery_advice().map(|recovery| format!(" {recovery}")));
        }
        let runbook = if self.count_shards(ShardHealth::Lost) > 0 {
            "ClewShardLost"
        } else if !self.survey.has_leader() {
            "ClewMetastoreNoLeader"
        } else if self.count_shards(ShardHealth::AtRisk) > 0 {
            "ClewShardAtRisk"
        } else if !self.metastore.missing.is_empty() {
            "ClewMetastoreAtRisk"
        } else {
            "ClewProcessDown"
        };
        Some(problem(summary, advice, runbook))
    }

    fn missing_leader(&self) -> Option<ClusterProblem> {
        let advice = "An election takes a few seconds. If this lasts, read the logs of the nodes, \
                      and check that they reach each other.";
        let lost = self.count_shards(ShardHealth::Lost);
        let starting = self.count_shards(ShardHealth::Starting);
        if !self.survey.has_leader() {
            Some(problem("the metastore has no leader", advice, "ClewMetastoreNoLeader"))
        } else if self.shards.is_empty() {
            let advice = "Start the ingesters, and wait a few seconds.";
            Some(problem("the shards are not placed yet", advice, "ClewNotReady"))
        } else if lost > 0 {
            let verb = if lost == 1 { "has" } else { "have" };
            let summary = format!("{lost} of {} shards {verb} no leader", self.shards.len());
            let advice = match self.recovery_advice() {
                Some(recovery) => format!(
                    "A majority of the replicas is missing, so there can be no election. Start \
                     the nodes with the disks that have them. {recovery}"
                ),
                None => advice.to_owned(),
            };
            Some(problem(summary, advice, "ClewShardLost"))
        } else if starting > 0 {
            let verb = if starting == 1 { "is" } else { "are" };
            let summary = format!("{starting} of {} shards {verb} starting", self.shards.len());
            Some(problem(summary, advice, "ClewNotReady"))
        } else {
            None
        }
    }

    /// What to do about the shards that no election can bring back.
    fn recovery_advice(&self) -> Option<String> {
        let lost = self.shards.iter().filter(|shard| {
            shard.health == ShardHealth::Lost
                && (shard.awaits_leader || shard.quorum.spare().is_none())
        });
        let numbers = Vec::from_iter(lost.map(|shard| shard.shard.to_string()));
        let numbers = non_empty(numbers.iter().map(String::as_str).collect())?;
        Some(format!(
            "If the disks are gone for good, run `clew cluster recover SHARD` for shard {}. That \
             gives up the spans that were not flushed.",
            list(&numbers, "and")
        ))
    }

    fn missing_role(&self, role: RoleSet, name: &str) -> Option<ClusterProblem> {
        let is_known = self.survey.topology.cluster.is_some();
        let running = self.names(|node| node.is_alive && node.roles.contains(role));
        let starting = self.names(|node| node.roles.contains(role) && node.report.starting);
        if !is_known || self.serving(role) > 0 {
            None
        } else if running.is_empty() {
            let advice = format!("Start a process with the role {name}.");
            Some(problem(format!("no {name} is running"), advice, "ClewProcessDown"))
        } else {
            let advice = format!("If this lasts, read the log of {}.", list(&starting, "or"));
            Some(problem(format!("no {name} is ready yet"), advice, "ClewNotReady"))
        }
    }

    fn unreadable_payloads(&self) -> Option<ClusterProblem> {
        let nodes = non_empty(self.names(|node| !node.report.payload_error.is_empty()))?;
        let mut errors = self.survey.nodes.iter().map(|node| &node.report.payload_error);
        let error = errors.find(|error| !error.is_empty()).cloned();
        let summary =
            format!("shards on {} wait for recent spans from the bucket", list(&nodes, "and"));
        let advice = "Repair the bucket, or restore the object. Until then, these shards take new \
                      spans, but answer no queries.";
        Some(ClusterProblem { error, ..problem(summary, advice, "ClewPayloadUnreadable") })
    }

    fn failing_bucket(&self) -> Option<ClusterProblem> {
        let mut errors = self.survey.nodes.iter().map(|node| &node.report.bucket_error);
        let error = errors.find(|error| !error.is_empty()).cloned();
        let nodes = non_empty(self.names(|node| !node.report.bucket_error.is_empty()))?;
        let summary = format!("the bucket fails for {}", list(&nodes, "and"));
        let advice = "Repair the bucket, or the access to it. Until then, new spans wait in the \
                      logs, and are refused once the memory for them is full.";
        Some(ClusterProblem { error, ..problem(summary, advice, "ClewBucketErrors") })
    }

    fn unwritable_bucket(&self) -> Option<ClusterProblem> {
        let nodes = non_empty(self.names(|node| !node.report.bucket_write_error.is_empty()))?;
        let reports = self.survey.nodes.iter().map(|node| &node.report);
        let report = reports
            .max_by_key(|report| (report.bucket_full, !report.bucket_write_error.is_empty()))?;
        let (summary, advice) = match report.bucket_full {
            true => (
                "the bucket is full".to_owned(),
                "Raise its quota, or enlarge its volume. Do not delete objects by hand. Until there is \
                 room, new spans wait in the logs, and are refused once the memory for them is full.",
            ),
            false => (
                format!("the bucket refuses puts or deletes from {}", list(&nodes, "and")),
                "Check the permissions, and the policies of the bucket.",
            ),
        };
        let error = Some(report.bucket_write_error.clone());
        Some(ClusterProblem { error, ..problem(summary, advice, "ClewBucketErrors") })
    }

    /// Only the leader of the metastore hears from a compactor without other roles.
    fn missing_compactor(&self) -> Option<ClusterProblem> {
        let running = self.names(|node| node.is_alive && node.roles.contains(RoleSet::COMPACTOR));
        let advice = "Start a process with the role compactor. Until then, no block is merged, \
                      expired or deleted.";
        (self.survey.has_leader() && running.is_empty())
            .then(|| problem("no compactor is running", advice, "ClewCompactionStuck"))
    }

    fn failing_transfers(&self) -> Option<ClusterProblem> {
        let nodes = non_empty(self.names(|node| node.report.failing_transfers))?;
        let summary = format!("hand-overs of shards keep failing on {}", list(&nodes, "and"));
        let advice = "Each attempt delays writes. The log of the node names the replica that does \
                      not take over: check its disk and its network.";
        Some(problem(summary, advice, "ClewIngestSlowBurnFast"))
    }

    fn stopped(&self) -> Option<ClusterProblem> {
        let nodes = non_empty(self.names(|node| node.report.stopped_shards > 0))?;
        let summary = format!(
            "shards on {} have stopped, because the catalog is older than their logs",
            list(&nodes, "and")
        );
        let advice = "Run `clew catalog gaps` to see what is missing.";
        Some(problem(summary, advice, "ClewRegisteringStopped"))
    }

    fn full_heads(&self) -> Option<ClusterProblem> {
        let nodes = non_empty(self.names(|node| node.report.head_full))?;
        let summary = format!("the memory for recent spans is full on {}", list(&nodes, "and"));
        let advice = "If flushes fail, repair that. Otherwise add ingesters, or raise \
                      `ingester.head_bytes_max` together with the memory limit.";
        Some(problem(summary, advice, "ClewHeadsFull"))
    }

    fn starting_nodes(&self) -> Option<ClusterProblem> {
        let nodes = non_empty(self.names(|node| node.has_data && node.report.starting))?;
        let verb = if nodes.len() == 1 { "is" } else { "are" };
        let summary = format!("{} {verb} not ready yet", list(&nodes, "and"));
        Some(problem(summary, "If this lasts, the log says what it waits for.", "ClewNotReady"))
    }

    /// For replicas that are missing although their nodes run, as after the loss of a disk.
    fn shards_at_risk(&self) -> Option<ClusterProblem> {
        let explained = self.names(|node| !node.is_alive || node.report.starting);
        let at_risk = self.shards.iter().filter(|shard| {
            let mut missing = shard.quorum.missing.iter();
            shard.health == ShardHealth::AtRisk
                && missing.any(|node| !explained.contains(&node.as_str()))
        });
        let count = Some(at_risk.count()).filter(|count| *count > 0)?;
        let verb = if count == 1 { "is" } else { "are" };
        let summary = format!("{count} of {} shards {verb} at risk", self.shards.len());
        let advice = "Clew replaces the missing replicas. Do not restart nodes until it is done.";
        Some(problem(summary, advice, "ClewShardAtRisk"))
    }

    fn unreported_nodes(&self) -> Option<ClusterProblem> {
        let nodes = non_empty(self.names(|node| node.is_unreported))?;
        let summary = format!("the state of the replicas on {} is unknown", list(&nodes, "and"));
        let advice = "They count as missing, but may work. A node of an earlier release reports \
                      them only while the metastore has a leader.";
        Some(problem(summary, advice, "ClewNotReady"))
    }

    /// Includes silent nodes, because a process exits when its disk is full.
    fn full_disks(&self) -> Option<ClusterProblem> {
        let is_full = |status: &NodeStatus| {
            status.disk.is_some_and(|disk| {
                disk.available_bytes < disk.size_bytes / 100 * FREE_DISK_PERCENT_MIN
            })
        };
        let statuses = &self.survey.status.nodes;
        let nodes = non_empty(self.names(|node| {
            node.has_data && statuses.iter().any(|it| it.node == node.name && is_full(it))
        }))?;
        let summary = format!("the disk is almost full on {}", list(&nodes, "and"));
        let advice = "Enlarge the volume. Do not delete Clew's files by hand.";
        Some(problem(summary, advice, "ClewDiskAlmostFull"))
    }

    fn late_flushes(&self) -> Option<ClusterProblem> {
        let nodes = non_empty(self.names(|node| node.report.late_flush_seconds > 0))?;
        let longest = self.survey.nodes.iter().map(|node| node.report.late_flush_seconds).max()?;
        let summary = format!(
            "spans on {} have waited {} for a flush",
            list(&nodes, "and"),
            whole_minutes(longest)
        );
        let advice = "The log of the node says whether the bucket or the metastore is the cause.";
        Some(problem(summary, advice, "ClewWatermarkStuck"))
    }

    /// What only the leader of the metastore knows.
    fn upkeep(&self) -> impl Iterator<Item = ClusterProblem> {
        let status = &self.survey.status;
        let (compaction, sums) = (status.compaction_lag_seconds, status.checkpoint_lag_seconds);
        let held = status.clocks.as_ref().map_or(0, |clocks| clocks.held);
        let wrong_clocks = clocks::describe_wrong_clocks(status);
        let rules = [
            (
                status.quarantined_blocks > 0,
                "some blocks are damaged, and queries leave them out".to_owned(),
                "Run `clew block quarantined` to list them.",
                "ClewDamagedBlocks",
            ),
            (
                status.data_gaps > 0,
                "some spans were lost, and queries that may need them say so or fail".to_owned(),
                "Run `clew catalog gaps` to see which, and `clew catalog forget` to accept the loss.",
                "ClewRegisteringStopped",
            ),
            (
                compaction > COMPACTION_LAG_SECONDS_MAX,
                format!("compaction has been behind for {}", whole_minutes(compaction)),
                "Check that compactors run, and read their logs. If they are busy, add more.",
                "ClewCompactionStuck",
            ),
            (
                sums > CHECKPOINT_LAG_SECONDS_MAX,
                format!("the sums of rollups have been behind for {}", whole_minutes(sums)),
                "Read the logs of the queriers. If they are busy, give them more CPU.",
                "ClewSumsBehind",
            ),
            (
                !wrong_clocks.is_empty(),
                list(&Vec::from_iter(wrong_clocks.iter().map(String::as_str)), "and"),
                "Synchronise the clocks. Clew needs no restart.",
                "ClewClockWrong",
            ),
            (
                held > 0,
                format!("retention holds {held} blocks back until the time is confirmed"),
                "Run `clew cluster trust-clock`, which shows the time and changes nothing.",
                "ClewRetentionHeld",
            ),
            (
                status.retention_paused_unix_nanos.is_some(),
                format!(
                    "retention and sampling are paused since the catalog was restored at {}",
                    crate::cluster::paused_since(status).unwrap_or_default()
                ),
                "Check the settings of tenants, and then run `clew catalog resume`.",
                "ClewRetentionPaused",
            ),
        ];
        rules
            .into_iter()
            .filter(|rule| rule.0)
            .map(|(_, what, advice, alert)| problem(what, advice, alert))
    }
}

fn problem(summary: impl Into<String>, advice: impl Into<String>, runbook: &str) -> ClusterProblem {
    let (summary, advice) = (summary.into(), advice.into());
    ClusterProblem { summary, advice, runbook: runbook.to_owned(), error: None }
}

fn non_empty(names: Vec<&str>) -> Option<Vec<&str>> {
    (!names.is_empty()).then_some(names)
}

/// Such as "a, b or c".
fn list(names: &[&str], conjunction: &str) -> String {
    match names {
        [] => String::new(),
        [only] => (*only).to_owned(),
        [first @ .., last] if names.len() <= NAMES_MAX => {
            format!("{} {conjunction} {last}", first.join(", "))
        }
        _ => {
            let (first, rest) = names.split_at(NAMES_MAX - 1);
            format!("{} {conjunction} {} others", first.join(", "), rest.len())
        }
    }
}

fn whole_minutes(seconds: u64) -> HumanDuration {
    HumanDuration(Duration::from_secs(seconds / 60 * 60))
}
