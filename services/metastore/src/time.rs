//! The time by which the leader decides: see [`Timeline`]. Every member keeps one, so that any of
//! them can lead.

use std::time::Duration;

use clew_catalog::{CLOCKS_APART_MAX, Timeline};
use clew_model::UnixNanos;
use clew_proto::metastore::v1::ClockStatus;
use clew_runtime::StopToken;
use clew_runtime::disk::write_synced;

use crate::MetastoreError;
use crate::clocks::ClockReadings;
use crate::member::{Metastore, MetastoreInner};

/// How often the timeline is updated.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// How often it is written to the disk.
const SAVE_INTERVAL: Duration = Duration::from_secs(30);

/// If there is only one clock, a downtime up to this long is counted without confirmation.
const RESTART_MAX: Duration = Duration::from_secs(300);

/// How long a clock has to be wrong before it is reported, because the last report of a paused node
/// is old.
const WRONG_FOR: Duration = Duration::from_secs(15);

/// How often a wrong clock is logged.
const LOG_INTERVAL: Duration = Duration::from_secs(600);

/// The time information on which the leader bases deletions.
pub(crate) struct TrustedTime {
    pub(crate) timeline: Timeline,
    pub(crate) clocks: ClockReadings,
    /// Whether retention may delete anything now.
    pub(crate) is_confirmed: bool,
}

impl MetastoreInner {
    /// Reads all clocks and updates the timeline.
    pub(crate) fn trusted_time(&self) -> TrustedTime {
        let clocks = self.clocks();
        let (revision, latest) =
            self.inspect(|state| (state.revision(), state.cluster().map(|_| state.now())));
        let mut state = self.time.state.lock();
        let now = self.deps.clock.monotonic();
        let passed = now.saturating_sub(state.updated_at);
        state.updated_at = state.updated_at.max(now);
        let mut timeline = match (state.timeline.take(), latest) {
            (Some(mut timeline), _) => {
                timeline.advance(passed);
                timeline
            }
            (None, latest) => Timeline::begin(latest.unwrap_or_default(), clocks.own),
        };
        if let Some(latest) = latest.filter(|_| revision > state.revision) {
            timeline.observe_stamp(latest);
        }
        state.revision = revision;
        if let Some(agreed) = clocks.agreed {
            timeline.observe_agreed_time(agreed);
            state.is_trusted = false;
        } else if clocks.alone && timeline.uncounted(clocks.own) <= RESTART_MAX {
            timeline.count_until(clocks.own);
        }
        state.timeline = latest.map(|_| timeline.clone());
        let is_confirmed = clocks.agreed.is_some() || clocks.alone || state.is_trusted;
        TrustedTime { timeline, clocks, is_confirmed }
    }

    /// The timestamp for a command. No single clock decides it, unless there is no other.
    pub(crate) fn stamp(&self) -> UnixNanos {
        let TrustedTime { timeline, clocks, is_confirmed } = self.trusted_time();
        let stamp = match clocks.agreed {
            Some(agreed) => timeline.stamp(agreed),
            None if is_confirmed => timeline.stamp(clocks.own),
            None => timeline.next_stamp(),
        };
        if let Some(timeline) = &mut self.time.state.lock().timeline {
            timeline.observe_issued_stamp(stamp);
        }
        stamp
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
        let mut state = self.time.state.lock();
        state.is_trusted = true;
        if let Some(timeline) = &mut state.timeline {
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
        let mut state = self.time.state.lock();
        let now = self.deps.clock.monotonic();
        if worst <= CLOCKS_APART_MAX {
            (state.logged_at, state.wrong_since) = (None, None);
            return;
        }
        if now.saturating_sub(*state.wrong_since.get_or_insert(now)) < WRONG_FOR {
            return;
        }
        if state.logged_at.is_some_and(|at| now.saturating_sub(at) < LOG_INTERVAL) {
            return;
        }
        state.logged_at = Some(now);
        let is_wrong = |ahead: &i64| Duration::from_nanos(ahead.unsigned_abs()) > CLOCKS_APART_MAX;
        for (whose, ahead) in offsets.into_iter().filter(|(_, ahead)| is_wrong(ahead)) {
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
    pub(crate) async fn maintain_timeline(&self, stop: &StopToken) {
        let inner = &self.0;
        while stop.run_until_stopped(inner.deps.clock.sleep(POLL_INTERVAL)).await.is_some() {
            let time = inner.trusted_time();
            if inner.is_leader() {
                inner.log_wrong_clocks(&time.clocks);
            }
            let now = inner.deps.clock.monotonic();
            // The first one is saved at once: without it, a restart has to believe the clock.
            let saved = inner.time.state.lock().saved;
            if saved.is_none_or(|saved| now.saturating_sub(saved) >= SAVE_INTERVAL) {
                self.save_time().await;
            }
        }
        inner.trusted_time();
        self.save_time().await;
    }

    async fn save_time(&self) {
        let inner = &self.0;
        let timeline = inner.time.state.lock().timeline.as_ref().map(Timeline::encode);
        let Some(bytes) = timeline else { return };
        inner.time.state.lock().saved = Some(inner.deps.clock.monotonic());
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
