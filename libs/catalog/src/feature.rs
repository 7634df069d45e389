//! Feature levels let releases run in one cluster although some understand more than others.
//!
//! A release supports a range of levels. The catalog stores the level of the cluster, which only
//! rises, and only when every node supports the next one. Whatever older releases would misread or
//! refuse (a command, a field that changes the effect of a command, a message between nodes)
//! belongs to a level, and is not used below it. So during a rolling upgrade, all replicas of the
//! catalog agree, and the upgrade can be undone until the level has risen.
//!
//! | level | since then |
//! |---|---|
//! | 1 | what there was before there were levels |
//! | 2 | nodes that do not support the cluster's level are refused; [`crate::ForgetNode`], [`crate::Unpark`] |
//! | 3 | [`crate::LiftQuarantine`], and damaged blocks in objects that compactions write anew |
//! | 4 | one request for everything that a query asks of heads and blocks; objects that keep rollups alone; [`crate::AcquireLease`]; traces that are sampled by age; [`crate::SetTenantLimits`]; [`crate::SetSlo`]; [`crate::RecordSlo`]; [`crate::SetSampling`]; flushes fill gaps |
//! | 5 | the current format of rollups, and merged rollups; sampling evaluates traces with parts in several blocks; [`crate::ResumeRetention`]; [`crate::DeleteSeries`]; the queries in the records of earlier deletions are erased; phrases and wildcards in TraceQL; the text index; partitions of groups in metrics; sorted searches; trace indexes |
//! | 6 | block format 3; blocks store the size of each span; flushes wait for the rest of their traces; shards probe each other for moved traces; groups of shards; checkpoints of rollups; sampled metrics; the counting rules V2; [`crate::PutIncident`] |
//! | 7 | sampling counts a trace with parts in several blocks as a whole; deletions that keep the texts of incidents; the counting rules V3; [`crate::SetMute`] |
//! | 8 | blocks say whether their spans without a parent ID are roots; metrics queries find split traces by the spans that count; routines among a tenant's incidents; recurring mute rules; the counting rules V4 |
//! | 9 | the name by which senders call the single tenant; [`crate::ConfirmErased`]; deletions that spare some texts of incidents; log records keep the flag `sampled`, and dropped ones leave a mark; the counting rules V5 |

use clew_model::semconv::CountingRules;

/// A feature level, starting at 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FeatureLevel(pub u32);

impl FeatureLevel {
    /// The initial level of every cluster.
    pub const FIRST: FeatureLevel = FeatureLevel(1);
    /// Nodes of other levels are refused, and nodes can be forgotten.
    pub const LEVEL_ENFORCEMENT: FeatureLevel = FeatureLevel(2);
    /// Quarantines can be lifted, and compactions carry quarantined blocks over as they are.
    pub const QUARANTINE_LIFTING: FeatureLevel = FeatureLevel(3);
    /// Rollups are kept after their spans have expired.
    pub const ROLLUP_RETENTION: FeatureLevel = FeatureLevel(4);
    /// Nodes can hold [leases](crate::AcquireLease).
    pub const LEASES: FeatureLevel = FeatureLevel(4);
    /// Compactions sample traces by age.
    pub const AGE_SAMPLING: FeatureLevel = FeatureLevel(4);
    /// Every compactor removes the rest of a trace of which another job has removed a part.
    pub const SAMPLING_ACROSS_BLOCKS: FeatureLevel = FeatureLevel(5);
    /// Tenants can have limit overrides.
    pub const TENANT_LIMITS: FeatureLevel = FeatureLevel(4);
    /// SLOs can be set by API.
    pub const SLO_API: FeatureLevel = FeatureLevel(4);
    /// The catalog stores the request counts of SLOs.
    pub const SLO_RECORDS: FeatureLevel = FeatureLevel(4);
    /// Sampling rules can be set by API.
    pub const SAMPLING_API: FeatureLevel = FeatureLevel(4);
    /// A gap is cleared when its missing entries are flushed again.
    pub const GAP_FILLING: FeatureLevel = FeatureLevel(4);
    /// Members of the metastore honour a [`crate::RetentionPause`].
    pub const RETENTION_PAUSE: FeatureLevel = FeatureLevel(5);
    /// Series of rollups can be deleted by name.
    pub const SERIES_DELETION: FeatureLevel = FeatureLevel(5);
    /// Rollups are stored in chunks, with dimensions, and leaves select services and details.
    pub const PARTITIONED_ROLLUPS: FeatureLevel = FeatureLevel(5);
    /// No node records the values in the query of a deletion.
    pub const MASKED_DELETION_QUERIES: FeatureLevel = FeatureLevel(5);
    /// Compactors write trace indexes, and every tool knows them.
    pub const TRACE_INDEX: FeatureLevel = FeatureLevel(5);
    /// A flush takes later spans of its traces. Earlier releases would replay these a second time.
    pub const DRAINING_SEGMENTS: FeatureLevel = FeatureLevel(6);
    /// Shards mark the traces that have moved away from them, and respond to probes.
    pub const TRACE_PROBES: FeatureLevel = FeatureLevel(6);
    /// The catalog stores incidents, and shards report which tenants have new spans.
    pub const INCIDENTS: FeatureLevel = FeatureLevel(6);
    /// Merges wait for checkpoints of rollups, and record the deletions that they apply.
    pub const ROLLUP_CHECKPOINTS: FeatureLevel = FeatureLevel(6);
    /// All queriers write the runs of checkpoints, and there are head sums.
    pub const DIVIDED_CHECKPOINTS: FeatureLevel = FeatureLevel(7);
    /// Shards take log records. Earlier releases would read them as spans, or drop them in merges.
    pub const LOGS: FeatureLevel = FeatureLevel(6);
    /// Rollups and span trees record the version of the rules by which they were counted.
    pub const COUNTING_RULES_V2: FeatureLevel = FeatureLevel(6);
    /// Blocks list the spans of other blocks that sampling has counted. Earlier releases would count
    /// them again.
    pub const JOINED_SAMPLING: FeatureLevel = FeatureLevel(7);
    /// Deletions can leave the texts of incidents alone. Earlier releases would drop them.
    pub const KEPT_TEXTS: FeatureLevel = FeatureLevel(7);
    /// The catalog stores mute rules, and every querier knows the events that they add to incidents.
    pub const MUTES: FeatureLevel = FeatureLevel(7);
    /// The topology tells distributors of deletions.
    pub const DELETIONS_IN_TOPOLOGY: FeatureLevel = FeatureLevel(7);
    /// Usage counts the log records that were filtered out. Earlier releases cannot read these series.
    pub const FILTERED_LOGS: FeatureLevel = FeatureLevel(7);
    /// Every node knows version 3 of the counting rules.
    pub const COUNTING_RULES_V3: FeatureLevel = FeatureLevel(7);
    /// Leaves of a metrics query report the split traces that have a span to count.
    pub const SPLIT_TRACES_BY_RESULT: FeatureLevel = FeatureLevel(8);
    /// Queriers store a tenant's routines among its incidents, and know recurring mute rules.
    pub const ROUTINES: FeatureLevel = FeatureLevel(8);
    /// Compactors write value indexes, and delete them with their blocks.
    pub const VALUE_INDEX: FeatureLevel = FeatureLevel(8);
    /// Every node knows version 4 of the counting rules, and reads the rejections in rollups.
    pub const COUNTING_RULES_V4: FeatureLevel = FeatureLevel(8);
    /// Heads can count just the traces that have changed since an earlier cut.
    pub const INCREMENTAL_HEAD_SUMS: FeatureLevel = FeatureLevel(8);
    /// A log that is given up, and a damaged entry, leave a gap.
    pub const LOG_GAPS: FeatureLevel = FeatureLevel(9);
    /// The catalog keeps the name by which senders call the single tenant.
    pub const TENANT_ALIAS: FeatureLevel = FeatureLevel(9);
    /// Replicas erase deleted values from their disks, and deletions wait for that.
    pub const ERASURE: FeatureLevel = FeatureLevel(9);
    /// Log records keep the flag `sampled`, and dropped ones leave a mark. Earlier releases would
    /// ignore the flag, and show the mark as a record.
    pub const DROPPED_LOG_MARKS: FeatureLevel = FeatureLevel(9);
    /// A deletion of traces names the texts of incidents that stay. Earlier releases would drop them.
    pub const SPARED_TEXTS: FeatureLevel = FeatureLevel(9);
    /// A change of an SLO or of sampling rules can name the version that it replaces.
    pub const CONDITIONAL_SETTINGS: FeatureLevel = FeatureLevel(9);
    /// Every node knows version 5 of the counting rules.
    pub const COUNTING_RULES_V5: FeatureLevel = FeatureLevel(9);

    /// The latest rules by which all nodes of a cluster at this level can count spans.
    pub fn counting_rules(self) -> CountingRules {
        if self >= FeatureLevel::COUNTING_RULES_V5 {
            CountingRules::V5
        } else if self >= FeatureLevel::COUNTING_RULES_V4 {
            CountingRules::V4
        } else if self >= FeatureLevel::COUNTING_RULES_V3 {
            CountingRules::V3
        } else if self >= FeatureLevel::COUNTING_RULES_V2 {
            CountingRules::V2
        } else if self >= FeatureLevel::PARTITIONED_ROLLUPS {
            CountingRules::V1
        } else {
            CountingRules::V0
        }
    }
}

impl Default for FeatureLevel {
    fn default() -> Self {
        FeatureLevel::FIRST
    }
}

impl std::fmt::Display for FeatureLevel {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)
    }
}

/// The levels that a release supports.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct FeatureRange {
    pub oldest: FeatureLevel,
    pub newest: FeatureLevel,
}

impl FeatureRange {
    /// What this release supports.
    pub const SUPPORTED: FeatureRange =
        FeatureRange { oldest: FeatureLevel::FIRST, newest: FeatureLevel(9) };

    /// Whether a node with this range can be part of a cluster of that level.
    pub fn contains(&self, level: FeatureLevel) -> bool {
        self.oldest <= level && level <= self.newest
    }
}

impl Default for FeatureRange {
    /// The levels of a release that does not report them, because it is older than feature levels.
    fn default() -> Self {
        FeatureRange { oldest: FeatureLevel::FIRST, newest: FeatureLevel::FIRST }
    }
}

impl std::fmt::Display for FeatureRange {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let FeatureRange { oldest, newest } = self;
        if oldest == newest { oldest.fmt(f) } else { write!(f, "{oldest} to {newest}") }
    }
}
