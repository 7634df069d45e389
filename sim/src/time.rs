//! Virtual time: tokio's paused clock, which jumps to the next timer when nothing is left to do.
//! Each node sees it through its own wall clock, which may be wrong.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use clew_model::UnixNanos;
use clew_runtime::Clock;
use clew_runtime::clock::TimeSource;
use clew_runtime::cpu::ThreadClock;
use futures::future::BoxFuture;

/// When every simulation begins.
const EPOCH: u64 = 1_800_000_000_000_000_000;

/// How far a node's wall clock is off, in nanoseconds. Clones are the same clock.
#[derive(Debug, Clone, Default)]
pub(crate) struct ClockSkew(Arc<AtomicI64>);

impl ClockSkew {
    pub(crate) fn set(&self, nanos: i64) {
        self.0.store(nanos, Ordering::Relaxed);
    }

    fn get(&self) -> i64 {
        self.0.load(Ordering::Relaxed)
    }
}

struct NodeTime {
    began: tokio::time::Instant,
    skew: ClockSkew,
}

/// The clock of a node; made inside of the simulation's runtime.
pub(crate) fn clock(began: tokio::time::Instant, skew: ClockSkew) -> Clock {
    Clock::new(NodeTime { began, skew })
}

impl TimeSource for NodeTime {
    fn now_unix(&self) -> UnixNanos {
        let passed = u64::try_from(self.began.elapsed().as_nanos()).unwrap_or(u64::MAX);
        UnixNanos((EPOCH + passed).saturating_add_signed(self.skew.get()))
    }

    fn monotonic(&self) -> Duration {
        self.began.elapsed()
    }

    #[allow(clippy::disallowed_methods, reason = "where virtual time comes from")]
    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()> {
        Box::pin(tokio::time::sleep(duration))
    }
}

/// Reports no CPU time, which would not be deterministic.
pub(crate) struct ZeroThreadClock;

impl ThreadClock for ZeroThreadClock {
    fn thread_time(&self) -> Duration {
        Duration::ZERO
    }
}

/// Makes up to `attempts` numbered attempts until one gives a value, and pauses after each failure.
pub(crate) async fn retry<T, F: Future<Output = Option<T>>>(
    clock: &Clock,
    attempts: usize,
    pause: Duration,
    attempt: impl Fn(usize) -> F,
) -> Option<T> {
    for number in 0..attempts {
        if let Some(value) = attempt(number).await {
            return Some(value);
        }
        clock.sleep(pause).await;
    }
    None
}
