//! Feature levels let releases run in one cluster although some understand more than others.
//!
//! A release supports a range of levels. The catalog stores the level of the cluster, which only
//! rises, and only when every node supports the next one. Whatever older releases would misread or
//! refuse (a command, a field that changes the effect of a command, a message between nodes)
//! belongs to a level, and is not used below it. So during a rolling upgrade, all replicas of the
//! catalog agree, and the upgrade can be undone until the level has risen.
//!
//! No role works below [`FeatureLevel::OLDEST`]. The catalog still knows the earlier levels, because
//! an old log must replay with the same refusals.
//!
//! | level | since then |
//! |---|---|
//! | 1 to 7 | see [`crate::CatalogCommand::feature_level`] |
//! | 8 | what release 0.5.0 stores and sends; the counting rules V4 |
//! | 9 | the name by which senders call the single tenant; [`crate::ConfirmErased`]; [documents](crate::Document) other than the texts of SLOs; deletions that spare some texts of incidents; log records keep the flag `sampled`, and dropped ones leave a mark; the counting rules V5; span types; [payloads](crate::PayloadKey) |

use clew_model::semconv::CountingRules;

/// A feature level, starting at 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FeatureLevel(pub u32);

impl FeatureLevel {
    /// The level of an empty catalog.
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
    /// No node records the values in the query of a deletion.
    pub const MASKED_DELETION_QUERIES: FeatureLevel = FeatureLevel(5);
    /// The catalog stores incidents, and shards report which tenants have new spans.
    pub const INCIDENTS: FeatureLevel = FeatureLevel(6);
    /// Shards take log records. Earlier releases would read them as spans, or drop them in merges.
    pub const LOGS: FeatureLevel = FeatureLevel(6);
    /// Deletions can leave the texts of incidents alone. Earlier releases would drop them.
    pub const KEPT_TEXTS: FeatureLevel = FeatureLevel(7);
    /// The catalog stores mute rules, and every querier knows the events that they add to incidents.
    pub const MUTES: FeatureLevel = FeatureLevel(7);
    /// The topology tells distributors of deletions.
    pub const DELETIONS_IN_TOPOLOGY: FeatureLevel = FeatureLevel(7);
    /// The lowest level that this release supports. The metastore raises older catalogs to it.
    pub const OLDEST: FeatureLevel = FeatureLevel(8);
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
    /// A change of sampling rules can name the version that it replaces.
    pub const CONDITIONAL_SETTINGS: FeatureLevel = FeatureLevel(9);
    /// The catalog stores alert rules, boards, markers and failure rules. All documents have an author and earlier
    /// versions, and a change can name the version that it replaces.
    pub const DOCUMENTS: FeatureLevel = FeatureLevel(9);
    /// Every node knows version 5 of the counting rules.
    pub const COUNTING_RULES_V5: FeatureLevel = FeatureLevel(9);
    /// Blocks have span types, and thus format 4.
    pub const SPAN_TYPES: FeatureLevel = FeatureLevel(9);
    /// Log entries may refer to batches in the bucket. Earlier releases would not see those.
    pub const PAYLOADS: FeatureLevel = FeatureLevel(9);

    /// The latest rules by which all nodes of a cluster at this level can count spans.
    pub fn counting_rules(self) -> CountingRules {
        if self >= FeatureLevel::COUNTING_RULES_V5 { CountingRules::V5 } else { CountingRules::V4 }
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
        FeatureRange { oldest: FeatureLevel::OLDEST, newest: FeatureLevel(9) };

    /// Whether a node with this range can be part of a cluster of that level.
    pub fn contains(&self, level: FeatureLevel) -> bool {
        self.oldest <= level && level <= self.newest
    }
}

impl Default for FeatureRange {
    /// The levels of a node that has not reported any, as in the oldest logs.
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
