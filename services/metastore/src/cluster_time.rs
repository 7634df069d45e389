//! The [`Timeline`] of a member, with what it knows about the clocks of the cluster.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clew_catalog::Timeline;
use clew_model::UnixNanos;
use clew_runtime::MetricsRegistry;
use parking_lot::Mutex;
use prometheus::{Gauge, IntGauge};

use crate::heartbeats::HEARTBEAT_TIMEOUT;

/// The file in the data directory with the timeline.
const TIMELINE_FILE: &str = "metastore-time";

/// A member's knowledge of the time.
pub(crate) struct ClusterTime {
    pub(crate) path: PathBuf,
    pub(crate) state: Mutex<ClusterTimeState>,
    pub(crate) offset: Gauge,
    pub(crate) held: IntGauge,
}

#[derive(Default)]
pub(crate) struct ClusterTimeState {
    /// `None` before there is a catalog.
    pub(crate) timeline: Option<Timeline>,
    /// On the monotonic clock.
    pub(crate) updated_at: Duration,
    pub(crate) saved: Option<Duration>,
    pub(crate) logged_at: Option<Duration>,
    pub(crate) wrong_since: Option<Duration>,
    /// The revision of the catalog at the last update.
    pub(crate) revision: u64,
    /// The agreed time that the leader last reported, and when that was.
    pub(crate) heard: Option<(UnixNanos, Duration)>,
    /// An operator has confirmed the clock of the leader. This is valid until other clocks agree.
    pub(crate) is_trusted: bool,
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
        let state = ClusterTimeState { timeline, updated_at: now, ..ClusterTimeState::default() };
        ClusterTime {
            path,
            state: Mutex::new(state),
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
        self.state.lock().heard = agreed.map(|agreed| (UnixNanos(agreed), now));
    }

    /// The current time, extrapolated from a recent report of the leader.
    pub(crate) fn leader_time(&self, now: Duration) -> Option<UnixNanos> {
        let (agreed, at) = self.state.lock().heard?;
        let since = now.saturating_sub(at);
        (since <= HEARTBEAT_TIMEOUT).then(|| agreed.saturating_add(since))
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
        self.state.lock().is_trusted = false;
    }
}
