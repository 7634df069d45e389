//! What a restore did, for the operator.

use std::fmt;

use clew_model::UnixNanos;
use clew_ring::ShardId;

use crate::gap::DataGap;
use crate::ids::{Incarnation, JobId};
use crate::key::ObjectKey;

/// Maximum number of gaps, objects and jobs that the report lists individually.
const LISTED_MAX: usize = 100;

/// A shard after a restore.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShardRestoreReport {
    pub shard: ShardId,
    /// The incarnation of its log; 0 if none is known.
    pub incarnation: Incarnation,
    /// The watermark in the backup, 0 if that has another log.
    pub before: u64,
    /// The watermark now.
    pub watermark: u64,
}

/// The changes that a restore made, and the data that it found missing.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RestoreReport {
    /// Revision and time of the backup; `None` if there was none.
    pub from: Option<(u64, UnixNanos)>,
    /// The revision of the restored catalog.
    pub revision: u64,
    /// Objects that the backup lacks and that are read now.
    pub adopted: u64,
    /// How many spans they hold.
    pub adopted_spans: u64,
    /// Objects of the backup that others have replaced.
    pub replaced: u64,
    /// Objects that were checked but are not read, because they were merged or never registered.
    pub left: u64,
    /// Shards that the map of the backup lacks.
    pub shards_added: u32,
    /// Every shard of the map.
    pub shards: Vec<ShardRestoreReport>,
    /// Lost data.
    pub gaps: Vec<DataGap>,
    /// Objects that cannot be read; each is a gap, too.
    pub unreadable: Vec<(ObjectKey, String)>,
    /// Compactions of which both inputs and outputs are read: spans may show twice.
    pub doubtful: Vec<JobId>,
}

impl RestoreReport {
    /// Whether data is lost or may be duplicated, so that an operator has to confirm the restore.
    pub fn needs_consent(&self) -> bool {
        !self.gaps.is_empty() || !self.doubtful.is_empty()
    }
}

impl fmt::Display for RestoreReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.from {
            Some((revision, at)) => {
                writeln!(f, "backup of revision {revision}, last changed at {}", at.as_seconds())?;
            }
            None => writeln!(f, "no backup, only the objects in the bucket")?,
        }
        writeln!(
            f,
            "added {} objects with {} spans; {} were replaced, and {} were checked and left out",
            self.adopted, self.adopted_spans, self.replaced, self.left
        )?;
        if self.shards_added > 0 {
            writeln!(f, "added {} shards", self.shards_added)?;
        }
        for ShardRestoreReport { shard, incarnation, before, watermark } in &self.shards {
            if before != watermark {
                writeln!(
                    f,
                    "shard {shard}, incarnation {incarnation}: watermark {before} -> {watermark}"
                )?;
            }
        }
        for (key, why) in self.unreadable.iter().take(LISTED_MAX) {
            writeln!(f, "unreadable: {key}: {why}")?;
        }
        for job in self.doubtful.iter().take(LISTED_MAX) {
            writeln!(
                f,
                "it is unknown whether compaction {job} was committed: its spans may appear twice"
            )?;
        }
        for gap in self.gaps.iter().take(LISTED_MAX) {
            writeln!(f, "gap: {gap}")?;
        }
        let hidden = self.gaps.len().saturating_sub(LISTED_MAX);
        if hidden > 0 {
            writeln!(f, "and {hidden} more gaps")?;
        }
        let settings = match self.from {
            Some(_) => "may have changed since the backup",
            None => "are lost without a backup",
        };
        writeln!(
            f,
            "retention and sampling are paused after the restore, because the settings of tenants \
             {settings}: check `clew tenant list` and GET /api/sampling, set again what is missing, \
             and then run `clew catalog resume`"
        )
    }
}
