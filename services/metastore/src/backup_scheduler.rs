//! The state that decides when the next backup of the catalog is due.

use std::time::Duration;

use clew_catalog::Incarnation;
use parking_lot::Mutex;
use prometheus::{IntCounter, IntGauge};

/// The schedule and the metrics of backups.
#[derive(Debug)]
pub(crate) struct BackupScheduler {
    pub(crate) interval: Duration,
    pub(crate) kept: usize,
    /// The last one known.
    pub(crate) last: Mutex<Option<LastBackup>>,
    pub(crate) timestamp: IntGauge,
    pub(crate) failures: IntCounter,
    pub(crate) bytes: IntGauge,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct LastBackup {
    pub(crate) revision: u64,
    /// The last incarnation issued then; `None` if another leader made it.
    pub(crate) incarnation: Option<Incarnation>,
    /// On the monotonic clock; `None` if another leader made it.
    pub(crate) at: Option<Duration>,
}

impl BackupScheduler {
    pub(crate) fn new(
        interval: Duration,
        kept: u32,
        metrics: &clew_runtime::MetricsRegistry,
    ) -> BackupScheduler {
        BackupScheduler {
            interval,
            kept: usize::try_from(kept.max(1)).unwrap_or(usize::MAX),
            last: Mutex::default(),
            timestamp: metrics.gauge(
                "clew_metastore_backup_timestamp_seconds",
                "Unix time when the last backup of the catalog was known to be up to date. 0 on \
                 members that have not led.",
            ),
            failures: metrics
                .counter("clew_metastore_backup_failures_total", "Failed backups of the catalog."),
            bytes: metrics
                .gauge("clew_metastore_backup_bytes", "Size of the last backup by this member."),
        }
    }
}
