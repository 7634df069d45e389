//! Processor time by phase of the hot path: what receiving, logging, indexing and flushing cost on
//! the threads that do it.
//!
//! This is measured per batch, never per span, because reading the clock of a thread is a system
//! call. Everything else (network, async runtime, consensus) is the total of the process minus the
//! sum of the phases.

use std::marker::PhantomData;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use prometheus::Counter;

use crate::MetricsRegistry;

/// A phase of the ingest path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CpuPhase {
    /// Decompress, check, limit, divide by shard and pack a request.
    Receive,
    /// Put batches into the log and sync it.
    Log,
    /// Take committed batches into the head.
    Index,
    /// Turn a sealed head into blocks.
    Build,
    /// Hand a built object to the bucket.
    Upload,
}

impl CpuPhase {
    const ALL: [CpuPhase; 5] =
        [CpuPhase::Receive, CpuPhase::Log, CpuPhase::Index, CpuPhase::Build, CpuPhase::Upload];

    /// The value of the label `phase`.
    pub const fn as_str(self) -> &'static str {
        match self {
            CpuPhase::Receive => "receive",
            CpuPhase::Log => "log",
            CpuPhase::Index => "index",
            CpuPhase::Build => "build",
            CpuPhase::Upload => "upload",
        }
    }
}

/// Tells how long the current thread has been running on a processor.
pub trait ThreadClock: Send + Sync + 'static {
    /// Time in user and kernel mode since the thread began.
    fn thread_time(&self) -> Duration;
}

/// A cheap handle that adds up processor time by [`CpuPhase`].
#[derive(Clone)]
pub struct CpuTime {
    clock: Arc<dyn ThreadClock>,
    /// In the order of [`CpuPhase::ALL`].
    seconds: [Counter; CpuPhase::ALL.len()],
}

impl CpuTime {
    /// Adds up what `clock` tells, in `metrics`.
    pub fn new(clock: impl ThreadClock, metrics: &MetricsRegistry) -> CpuTime {
        let seconds = metrics.float_counters(
            "clew_cpu_seconds_total",
            "CPU time of ingest, by phase. process_cpu_seconds_total has the CPU time of the whole \
             process.",
            &["phase"],
        );
        let seconds = CpuPhase::ALL.map(|phase| seconds.with_label_values(&[phase.as_str()]));
        CpuTime { clock: Arc::new(clock), seconds }
    }

    /// Adds up the operating system's thread times.
    pub fn system(metrics: &MetricsRegistry) -> CpuTime {
        CpuTime::new(SystemThreadClock, metrics)
    }

    /// Counts from now until the result is dropped, on this thread.
    pub fn measure(&self, phase: CpuPhase) -> CpuTimer<'_> {
        CpuTimer { time: self, phase, started: self.clock.thread_time(), same_thread: PhantomData }
    }

    /// Counts every poll of `future`, on whatever thread.
    pub async fn measure_future<F: Future>(&self, phase: CpuPhase, future: F) -> F::Output {
        let mut future = pin!(future);
        std::future::poll_fn(|context| {
            let _timer = self.measure(phase);
            future.as_mut().poll(context)
        })
        .await
    }
}

impl std::fmt::Debug for CpuTime {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("CpuTime")
    }
}

/// Measures CPU time until it is dropped. It is not `Send`, so a task that may change threads
/// cannot hold it across an `await`.
#[must_use = "the time is counted when this is dropped"]
pub struct CpuTimer<'a> {
    time: &'a CpuTime,
    phase: CpuPhase,
    started: Duration,
    same_thread: PhantomData<*const ()>,
}

impl Drop for CpuTimer<'_> {
    fn drop(&mut self) {
        let taken = self.time.clock.thread_time().saturating_sub(self.started);
        self.time.seconds[self.phase as usize].inc_by(taken.as_secs_f64());
    }
}

/// The operating system's thread times.
struct SystemThreadClock;

impl ThreadClock for SystemThreadClock {
    fn thread_time(&self) -> Duration {
        let time = rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime);
        let seconds = u64::try_from(time.tv_sec).unwrap_or(0);
        Duration::new(seconds, u32::try_from(time.tv_nsec).unwrap_or(0))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::*;

    /// A thread that uses a second between any two looks at its clock.
    #[derive(Default)]
    struct TickingThreadClock(AtomicU64);

    impl ThreadClock for TickingThreadClock {
        fn thread_time(&self) -> Duration {
            Duration::from_secs(self.0.fetch_add(1, Ordering::Relaxed))
        }
    }

    fn is_counted(metrics: &MetricsRegistry, phase: &str) -> bool {
        metrics
            .render()
            .unwrap()
            .contains(&format!("clew_cpu_seconds_total{{phase=\"{phase}\"}} 1"))
    }

    #[test]
    fn a_timer_is_counted_when_dropped() {
        let metrics = MetricsRegistry::new();
        let time = CpuTime::new(TickingThreadClock::default(), &metrics);
        let timer = time.measure(CpuPhase::Index);
        assert!(!is_counted(&metrics, "index"));
        drop(timer);
        assert!(is_counted(&metrics, "index") && !is_counted(&metrics, "log"));
    }

    #[tokio::test]
    async fn a_future_is_counted_while_it_is_polled() {
        let metrics = MetricsRegistry::new();
        let time = CpuTime::new(TickingThreadClock::default(), &metrics);
        assert_eq!(time.measure_future(CpuPhase::Upload, std::future::ready(5)).await, 5);
        assert!(is_counted(&metrics, "upload"));
    }

    #[test]
    fn the_system_knows_the_time_of_a_thread() {
        let before = SystemThreadClock.thread_time();
        let sum = (0..1_000_000u64).fold(0, |sum: u64, at| std::hint::black_box(sum ^ at));
        std::hint::black_box(sum);
        assert!(SystemThreadClock.thread_time() > before);
    }
}
