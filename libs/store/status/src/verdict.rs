//! The one definition of a cluster's health: whether writes and queries work, whether spans are
//! safe, how many more failures it survives, and what to do.

mod problems;
mod quorum;
#[cfg(test)]
mod tests;

use std::fmt::Write as _;
use std::time::Duration;

use clew_api::cluster::{
    Availability, ClusterHealth, ClusterVerdict, Durability, HealthResponse, ShardHealth,
};
use clew_api::text::escape_controls;
use clew_catalog::RoleSet;
use clew_model::time::format_rfc3339;
use clew_runtime::units::HumanDuration;

use self::quorum::{Quorum, ShardQuorum};
use crate::cluster;
use crate::survey::{ClusterSurvey, SurveyedNode};

/// A survey, with what the rules need to know about its raft groups.
struct QuorumSurvey<'a> {
    survey: &'a ClusterSurvey,
    metastore: Quorum,
    shards: Vec<ShardQuorum>,
}

/// The response of `/status/health`.
pub fn health_report(survey: &ClusterSurvey) -> HealthResponse {
    let cluster = cluster::report(&survey.topology, &survey.status);
    HealthResponse { verdict: verdict(survey), cluster }
}

pub fn verdict(survey: &ClusterSurvey) -> ClusterVerdict {
    let assessment = QuorumSurvey {
        survey,
        metastore: Quorum::of_metastore(survey),
        shards: ShardQuorum::all(survey),
    };
    let problems = assessment.problems();
    let (writes, queries) = (assessment.writes(), assessment.queries());
    let (health, state) = match (writes, queries) {
        (Availability::None, _) | (_, Availability::None) => (ClusterHealth::Down, "down"),
        (Availability::Partial, _) => (ClusterHealth::Down, "partly down"),
        _ if problems.is_empty() => (ClusterHealth::Healthy, "healthy"),
        _ => (ClusterHealth::Degraded, "degraded"),
    };
    let headline = match problems.first() {
        Some(problem) => format!("Clew is {state}: {}.", problem.summary),
        None => format!("Clew is {state}."),
    };
    let mut verdict = ClusterVerdict {
        health,
        headline,
        writes,
        queries,
        durability: assessment.durability(),
        failures_tolerated: match health {
            ClusterHealth::Down => 0,
            _ => assessment.failures_tolerated(),
        },
        effects: Vec::new(),
        problems,
        observer: survey.observer.clone(),
        checked_at: format_rfc3339(survey.time),
        topology_age_seconds: survey.topology_age.map(|age| age.as_secs()),
    };
    verdict.effects = describe_effects(&verdict);
    verdict
}

impl QuorumSurvey<'_> {
    /// The nodes that can do the work of a role now.
    fn serving(&self, role: RoleSet) -> usize {
        let serves = |node: &&SurveyedNode| {
            node.is_alive && node.roles.contains(role) && !node.report.starting
        };
        self.survey.nodes.iter().filter(serves).count()
    }

    fn names(&self, condition: impl Fn(&SurveyedNode) -> bool) -> Vec<&str> {
        let nodes = self.survey.nodes.iter().filter(|node| condition(node));
        nodes.map(|node| node.name.as_str()).collect()
    }

    fn count_shards(&self, health: ShardHealth) -> usize {
        self.shards.iter().filter(|shard| shard.health == health).count()
    }

    fn stopped_shards(&self) -> usize {
        self.survey.nodes.iter().map(|node| node.report.stopped_shards as usize).sum()
    }

    fn writes(&self) -> Availability {
        let full = self.names(|node| node.report.head_full);
        let refuses = |shard: &&ShardQuorum| {
            matches!(shard.health, ShardHealth::Lost | ShardHealth::Starting)
                || shard.leader.as_ref().is_some_and(|leader| full.contains(&leader.as_str()))
        };
        // Writers use added shards only once all of them have had a leader.
        let used = Vec::from_iter(self.shards.iter().filter(|shard| shard.is_writable));
        let refusing = used.iter().copied().filter(refuses).count() + self.stopped_shards();
        if refusing >= used.len() || self.serving(RoleSet::DISTRIBUTOR) == 0 {
            Availability::None
        } else if refusing > 0 {
            Availability::Partial
        } else {
            Availability::Full
        }
    }

    fn queries(&self) -> Availability {
        let ClusterSurvey { status, .. } = self.survey;
        let lacks_bucket = self.names(|node| {
            node.roles.contains(RoleSet::QUERIER) && !node.report.bucket_error.is_empty()
        });
        let lacks_spans = !self.survey.has_leader()
            || self.count_shards(ShardHealth::Lost) + self.stopped_shards() > 0
            || self.count_shards(ShardHealth::Starting) > 0
            || status.quarantined_blocks + status.data_gaps > 0
            || !self.names(|node| !node.report.payload_error.is_empty()).is_empty()
            || !lacks_bucket.is_empty();
        match (self.serving(RoleSet::QUERIER), lacks_spans) {
            (0, _) => Availability::None,
            (_, true) => Availability::Partial,
            (_, false) => Availability::Full,
        }
    }

    fn durability(&self) -> Durability {
        let quorums = || self.shards.iter().map(|shard| &shard.quorum);
        if self.shards.is_empty() || quorums().any(|quorum| quorum.spare().is_none()) {
            Durability::Unconfirmed
        } else if quorums().any(|quorum| quorum.voters == 1) {
            Durability::SingleCopy
        } else {
            Durability::Replicated
        }
    }

    fn failures_tolerated(&self) -> u32 {
        let quorums = self.shards.iter().map(|shard| &shard.quorum).chain([&self.metastore]);
        let roles = [RoleSet::DISTRIBUTOR, RoleSet::QUERIER];
        let spares = quorums
            .map(|quorum| quorum.spare().unwrap_or(0))
            .chain(roles.map(|role| self.serving(role).saturating_sub(1)));
        u32::try_from(spares.min().unwrap_or(0)).unwrap_or(u32::MAX)
    }
}

fn describe_effects(verdict: &ClusterVerdict) -> Vec<String> {
    let writes = match verdict.writes {
        Availability::Full => "New spans are accepted.",
        Availability::Partial => "Some new spans may be refused, and their senders have to retry.",
        Availability::None => "New spans are refused, and their senders have to retry.",
    };
    let queries = match verdict.queries {
        Availability::Full => "Queries work.",
        Availability::Partial => "Queries may fail, or say that their results are incomplete.",
        Availability::None => "Queries fail.",
    };
    let durability = match verdict.durability {
        Durability::Replicated => {
            "Accepted spans are safe: they are in the bucket or on several disks."
        }
        Durability::SingleCopy => {
            "Accepted spans are on a single disk until they reach the bucket."
        }
        Durability::Unconfirmed => {
            "Accepted spans are safe as long as the disks of the nodes are intact. Keep these disks."
        }
    };
    let mut effects = Vec::from([writes, queries, durability].map(str::to_owned));
    match verdict.failures_tolerated {
        _ if verdict.health == ClusterHealth::Down => {}
        0 => effects.push("The failure of one node can stop Clew.".to_owned()),
        1 => effects.push("Clew survives the failure of one node.".to_owned()),
        count => effects.push(format!("Clew survives the failure of {count} nodes.")),
    }
    if let Some(seconds) = verdict.topology_age_seconds {
        let age = HumanDuration(Duration::from_secs(seconds));
        effects.push(format!("The list of nodes and shards was last confirmed {age} ago."));
    }
    effects
}

/// The verdict for a terminal.
pub fn text(verdict: &ClusterVerdict) -> String {
    let mut lines = vec![verdict.headline.clone()];
    for (index, problem) in verdict.problems.iter().enumerate() {
        // The headline has the first summary.
        if index > 0 {
            lines.push(format!("Also, {}.", problem.summary));
        }
        lines.extend(problem.error.iter().map(|error| format!("  Error: {error}")));
        lines.push(format!("  {}", problem.advice));
        lines.push(format!("  Runbook: docs/runbooks.md#{}", problem.runbook.to_lowercase()));
    }
    lines.extend(verdict.effects.iter().cloned());
    lines.push(format!("Checked by {} at {}.", verdict.observer, verdict.checked_at));
    lines.iter().fold(String::new(), |mut out, line| {
        // Writing into a string does not fail.
        let _ = writeln!(out, "{}", escape_controls(line));
        out
    })
}
