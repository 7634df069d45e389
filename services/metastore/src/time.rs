//! The time by which the leader decides: see [`Timeline`]. Every member keeps one, so that any of
//! them can lead.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clew_catalog::{CLOCKS_APART_MAX, Timeline};
use clew_model::UnixNanos;
use clew_proto::metastore::v1::ClockStatus;
use clew_runtime::disk::write_synced;
use clew_runtime::{MetricsRegistry, StopToken};
use parking_lot::Mutex;
use prometheus::{Gauge, IntGauge};

use crate::MetastoreError;
use crate::clocks::ClockReadings;
use crate::heartbeats::SILENT_MAX;
use crate::service::{Metastore, MetastoreInner};

/// How often the timeline is updated.
const LOOK: Duration = Duration::from_secs(5);

/// How often it is written to the disk.
const SAVE: Duration = Duration::from_secs(30);

/// If there is only one clock, a downtime up to this long is counted without confirmation.
const RESTART_MAX: Duration = Duration::from_secs(300);

/// How long a clock has to be wrong before it is reported, because the last report of a paused node
/// is old.
const WRONG_FOR: Duration = Duration::from_secs(15);

/// How often a wrong clock is logged.
const COMPLAIN: Duration = Duration::from_secs(600);

/// The file in the data directory with the timeline.
const TIMELINE_FILE: &str = "metastore-time";

/// A member's knowledge of the time.
pub(crate) struct ClusterTime {
    path: PathBuf,
    kept: Mutex<ClusterTimeState>,
    offset: Gauge,
    held: IntGauge,
}

#[derive(Default)]
struct ClusterTimeState {
    /// `None` before there is a catalog.
    timeline: Option<Timeline>,
    /// On the monotonic clock.
    looked: Duration,
    saved: Option<Duration>,
    complained: Option<Duration>,
    wrong_since: Option<Duration>,
    /// The revision of the catalog at the last update.
    revision: u64,
    /// The agreed time that the leader last reported, and when that was.
    heard: Option<(UnixNanos, Duration)>,
    /// An operator has confirmed the clock of the leader. This is valid until other clocks agree.
    is_trusted: bool,
}

/// The time information on which the leader bases deletions.
pub(crate) struct TrustedTime {
    pub(crate) timeline: Timeline,
    pub(crate) clocks: ClockReadings,
    /// Whether retention may delete anything now.
    pub(crate) is_sure: bool,
}

impl ClusterTime {
    /// Loads the timeline from the data directory.
    pub(crate) fn open(data_dir: &Path, now: Duration, metrics: &MetricsRegistry) -> ClusterTime {
        let path = data_dir.join(TIMELINE_FILE);
        let read = std::fs::read(&path).ok();
        let timeline = read.and_then(|bytes| match Timeline::decode(&bytes) {
            Ok(mut timeline) => {
                timeline.resume();
                Some(timeline)
            }
            Err(error) => {
                let path = path.display();
                tracing::warn!(%path, %error, "starting a new count of the time that has passed");
                None
            }
        });
        let kept = ClusterTimeState { timeline, looked: now, ..ClusterTimeState::default() };
        ClusterTime {
            path,
            kept: Mutex::new(kept),
            offset: metrics.float_gauge(
                "clew_metastore_clock_offset_seconds",
                "Largest difference between a clock and the time on which most nodes agree. \
                 Reported by the leader; 0 on other members.",
            ),
            held: metrics.gauge(
                "clew_metastore_drops_held",
                "Objects and blocks that have expired according to the clock of the leader, and \
                 are kept because nothing confirms this clock.",
            ),
        }
    }

    /// Records the agreed time that the leader reported.
    pub(crate) fn record_leader_time(&self, agreed: Option<u64>, now: Duration) {
        self.kept.lock().heard = agreed.map(|agreed| (UnixNanos(agreed), now));
    }

    /// The current time, extrapolated from a recent report of the leader.
    pub(crate) fn leader_time(&self, now: Duration) -> Option<UnixNanos> {
        let (agreed, at) = self.kept.lock().heard?;
        let since = now.saturating_sub(at);
        let nanos = u64::try_from(since.as_nanos()).unwrap_or(u64::MAX);
        (since <= SILENT_MAX).then(|| UnixNanos(agreed.0.saturating_add(nanos)))
    }

    /// Records how many expired objects and blocks retention holds back.
    pub(crate) fn record_held_back(&self, held: usize) {
        let before = self.held.get();
        self.held.set(i64::try_from(held).unwrap_or(i64::MAX));
        if held > 0 && before == 0 {
            tracing::error!(
                held,
                "blocks have expired according to the clock of this node, but nothing confirms it, \
                 so retention keeps them: check the clocks of all nodes, and if this one is right, \
                 run `clew cluster trust-clock`"
            );
        }
    }

    /// Forgets what only a leader knows.
    pub(crate) fn clear_leader_state(&self) {
        self.offset.set(0.0);
        self.held.set(0);
        self.kept.lock().is_trusted = false;
    }
}

impl MetastoreInner {
    /// Reads all clocks and updates the timeline.
    pub(crate) fn trusted_time(&self) -> TrustedTime {
        let clocks = self.clocks();
        let (revision, latest) = self.group.with_state(|machine| {
            let state = &machine.state;
            (state.revision(), state.cluster().map(|_| state.now()))
        });
        let mut kept = self.time.kept.lock();
        let now = self.deps.clock.monotonic();
        let passed = now.saturating_sub(kept.looked);
        kept.looked = kept.looked.max(now);
        let mut timeline = match (kept.timeline.take(), latest) {
            (Some(mut timeline), _) => {
                timeline.advance(passed);
                timeline
            }
            (None, latest) => Timeline::begin(latest.unwrap_or_default(), clocks.own),
        };
        if let Some(latest) = latest.filter(|_| revision > kept.revision) {
            timeline.observe_stamp(latest);
        }
        kept.revision = revision;
        if let Some(agreed) = clocks.agreed {
            timeline.observe_agreed_time(agreed);
            kept.is_trusted = false;
        } else if clocks.alone && timeline.uncounted(clocks.own) <= RESTART_MAX {
            timeline.count_until(clocks.own);
        }
        kept.timeline = latest.map(|_| timeline.clone());
        let is_sure = clocks.agreed.is_some() || clocks.alone || kept.is_trusted;
        TrustedTime { timeline, clocks, is_sure }
    }

    /// The timestamp for a command. No single clock decides it, unless there is no other.
    pub(crate) fn stamp(&self) -> UnixNanos {
        let TrustedTime { timeline, clocks, is_sure } = self.trusted_time();
        match clocks.agreed {
            Some(agreed) => timeline.stamp(agreed),
            None if is_sure => timeline.stamp(clocks.own),
            None => timeline.next_stamp(),
        }
    }

    /// The status of the clocks, for operators.
    pub(crate) fn clock_status(&self) -> ClockStatus {
        let TrustedTime { timeline, clocks, .. } = self.trusted_time();
        let uncounted = timeline.uncounted(clocks.own).as_nanos();
        ClockStatus {
            agreed: clocks.agreed.is_some(),
            alone: clocks.alone,
            uncounted_nanos: u64::try_from(uncounted).unwrap_or(u64::MAX),
            held: u64::try_from(self.time.held.get()).unwrap_or(0),
            own_unix_nanos: clocks.own.0,
            bucket_ahead_nanos: clocks.bucket.map(|clock| clocks.ahead(clock)),
        }
    }

    /// Trusts the local clock, on an operator's request.
    pub(crate) fn trust_clock(&self) -> ClockStatus {
        let before = self.clock_status();
        let mut kept = self.time.kept.lock();
        kept.is_trusted = true;
        if let Some(timeline) = &mut kept.timeline {
            timeline.count_until(UnixNanos(before.own_unix_nanos));
        }
        tracing::warn!(?before, "an operator has confirmed the clock of this node");
        before
    }

    /// Updates the offset metric, and logs clocks that stay wrong.
    fn log_wrong_clocks(&self, clocks: &ClockReadings) {
        let offsets = clocks.offsets(&self.addr);
        let worst = offsets.iter().map(|(_, ahead)| ahead.unsigned_abs()).max().unwrap_or(0);
        let worst = Duration::from_nanos(worst);
        self.time.offset.set(worst.as_secs_f64());
        let mut kept = self.time.kept.lock();
        let now = self.deps.clock.monotonic();
        if worst <= CLOCKS_APART_MAX {
            (kept.complained, kept.wrong_since) = (None, None);
            return;
        }
        if now.saturating_sub(*kept.wrong_since.get_or_insert(now)) < WRONG_FOR {
            return;
        }
        if kept.complained.is_some_and(|at| now.saturating_sub(at) < COMPLAIN) {
            return;
        }
        kept.complained = Some(now);
        let apart_max = i64::try_from(CLOCKS_APART_MAX.as_nanos()).unwrap_or(i64::MAX);
        for (whose, ahead) in
            offsets.into_iter().filter(|(_, a)| !(-apart_max..=apart_max).contains(a))
        {
            let seconds = ahead / 1_000_000_000;
            match clocks.agreed {
                Some(_) => {
                    tracing::error!(whose, seconds, "a clock is ahead of the others, or behind")
                }
                None => tracing::error!(
                    whose,
                    seconds,
                    "the clocks disagree and there is no majority, so retention deletes nothing"
                ),
            }
        }
    }
}

impl Metastore {
    /// Updates and saves the timeline periodically, until `stop`.
    pub(crate) async fn keep_time(&self, stop: &StopToken) {
        let inner = &self.0;
        while stop.run_until_stopped(inner.deps.clock.sleep(LOOK)).await.is_some() {
            let moment = inner.trusted_time();
            if inner.is_leader() {
                inner.log_wrong_clocks(&moment.clocks);
            }
            let now = inner.deps.clock.monotonic();
            // The first one is saved at once: without it, a restart has to believe the clock.
            let saved = inner.time.kept.lock().saved;
            if saved.is_none_or(|saved| now.saturating_sub(saved) >= SAVE) {
                self.save_time().await;
            }
        }
        inner.trusted_time();
        self.save_time().await;
    }

    async fn save_time(&self) {
        let inner = &self.0;
        let timeline = inner.time.kept.lock().timeline.as_ref().map(Timeline::encode);
        let Some(bytes) = timeline else { return };
        inner.time.kept.lock().saved = Some(inner.deps.clock.monotonic());
        let path = inner.time.path.clone();
        let written = inner.deps.tasks.compute(move || write_synced(&path, &bytes)).await;
        let written = written.map_err(MetastoreError::from).and_then(|written| {
            let path = inner.time.path.display().to_string();
            written.map_err(|source| MetastoreError::Disk { path, source })
        });
        if let Err(error) = written {
            tracing::warn!(%error, "cannot save the time that has passed");
        }
    }
}
