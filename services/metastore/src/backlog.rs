//! How long compaction and the sums of rollups have been behind, in the memory of the leader.

use std::time::Duration;

use clew_catalog::{CatalogState, Lease};
use clew_model::UnixNanos;
use clew_runtime::MetricsRegistry;
use parking_lot::Mutex;
use prometheus::IntGauge;

pub(crate) struct Backlog {
    state: Mutex<BacklogState>,
    compaction_lag: IntGauge,
    checkpoint_lag: IntGauge,
}

/// Times are on the monotonic clock.
#[derive(Default)]
struct BacklogState {
    /// When a compactor last found nothing to do, or this member began to lead.
    idle_at: Option<Duration>,
    /// The progress of the sums when it last changed.
    summed: Option<CheckpointProgress>,
    /// When the first flush after that was seen.
    unsummed_since: Option<Duration>,
}

/// How far flushes are summed, and how far they have come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct CheckpointProgress {
    revision: u64,
    /// The sum of all watermarks, which every flush changes.
    flushed: u64,
}

impl CheckpointProgress {
    /// `None` if nobody sums, because no tenant is large enough.
    pub(crate) fn read(state: &CatalogState, now: UnixNanos) -> Option<CheckpointProgress> {
        let (_, lease) = state.leases().find(|(name, _)| *name == Lease::ROLLUP_CHECKPOINTS)?;
        let watermarks = state.shard_logs().map(|(_, log)| log.watermark.index);
        let flushed = watermarks.fold(0, u64::wrapping_add);
        (lease.until > now).then_some(CheckpointProgress { revision: lease.progress, flushed })
    }
}

impl Backlog {
    pub(crate) fn new(metrics: &MetricsRegistry) -> Backlog {
        Backlog {
            state: Mutex::default(),
            compaction_lag: metrics.gauge(
                "clew_metastore_compaction_lag_seconds",
                "How long compaction has been behind: the time since a compactor last found \
                 nothing to do. Reported by the leader; 0 on other members.",
            ),
            checkpoint_lag: metrics.gauge(
                "clew_metastore_checkpoint_lag_seconds",
                "How long the sums of rollups have been behind: the time for which a flush has \
                 waited for them to advance. Reported by the leader; 0 on other members.",
            ),
        }
    }

    pub(crate) fn record_idle_compactor(&self, now: Duration) {
        self.state.lock().idle_at = Some(now);
    }

    pub(crate) fn update(&self, now: Duration, progress: Option<CheckpointProgress>) {
        let mut state = self.state.lock();
        match state.summed.zip(progress).filter(|(old, new)| old.revision == new.revision) {
            Some((old, new)) if old.flushed == new.flushed => {}
            Some(_) => state.unsummed_since = state.unsummed_since.or(Some(now)),
            None => (state.summed, state.unsummed_since) = (progress, None),
        }
        let age = |since| i64::try_from(now.saturating_sub(since).as_secs()).unwrap_or(i64::MAX);
        self.compaction_lag.set(age(*state.idle_at.get_or_insert(now)));
        self.checkpoint_lag.set(state.unsummed_since.map_or(0, age));
    }

    pub(crate) fn compaction_lag_seconds(&self) -> u64 {
        self.compaction_lag.get().unsigned_abs()
    }

    pub(crate) fn checkpoint_lag_seconds(&self) -> u64 {
        self.checkpoint_lag.get().unsigned_abs()
    }

    /// For a member that no longer leads.
    pub(crate) fn clear(&self) {
        *self.state.lock() = BacklogState::default();
        self.compaction_lag.set(0);
        self.checkpoint_lag.set(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compaction_is_behind_until_a_compactor_finds_nothing_to_do() {
        let backlog = Backlog::new(&MetricsRegistry::new());
        let lag_at = |seconds| {
            backlog.update(Duration::from_secs(seconds), None);
            backlog.compaction_lag_seconds()
        };
        assert_eq!([lag_at(100), lag_at(4_100)], [0, 4_000]);
        backlog.record_idle_compactor(Duration::from_secs(4_105));
        assert_eq!(lag_at(4_110), 5);
        backlog.clear();
        assert_eq!(lag_at(9_000), 0, "another member has led meanwhile");
    }

    #[test]
    fn sums_are_behind_from_the_first_flush_until_they_advance() {
        let backlog = Backlog::new(&MetricsRegistry::new());
        let lag_at = |seconds, progress: Option<(u64, u64)>| {
            let progress =
                progress.map(|(revision, flushed)| CheckpointProgress { revision, flushed });
            backlog.update(Duration::from_secs(seconds), progress);
            backlog.checkpoint_lag_seconds()
        };
        assert_eq!([lag_at(0, Some((1, 10))), lag_at(900, Some((1, 10)))], [0, 0], "no flush");
        assert_eq!([lag_at(910, Some((1, 20))), lag_at(1_700, Some((1, 30)))], [0, 790]);
        assert_eq!(lag_at(1_710, Some((2, 30))), 0);
        assert_eq!([lag_at(1_720, Some((2, 40))), lag_at(5_000, None)], [0, 0], "nobody sums");
    }
}
