//! Keeps a job from taking the CPU away from ingest and queries. After each step, it sleeps long
//! enough to stay within its share.

use std::time::Duration;

use clew_runtime::Clock;

/// Limits a job to a share of a core.
#[derive(Debug, Clone)]
pub(crate) struct CpuThrottle {
    clock: Clock,
    share: f64,
}

impl CpuThrottle {
    pub(crate) fn new(clock: Clock, share: f64) -> CpuThrottle {
        CpuThrottle { clock, share }
    }

    fn pause_for(&self, worked: Duration) -> Duration {
        let ratio = (1.0 - self.share) / self.share;
        worked.mul_f64(ratio.clamp(0.0, 1_000.0))
    }

    /// Runs `work`, then sleeps in proportion to the time it took.
    pub(crate) async fn paced<T>(&self, work: impl Future<Output = T>) -> T {
        let began = self.clock.monotonic();
        let output = work.await;
        let worked = self.clock.monotonic().saturating_sub(began);
        let rest = self.pause_for(worked);
        if !rest.is_zero() {
            self.clock.sleep(rest).await;
        }
        output
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pause_matches_the_cpu_share() {
        let rest =
            |share| CpuThrottle::new(Clock::system(), share).pause_for(Duration::from_millis(100));
        assert_eq!(rest(1.0), Duration::ZERO);
        assert_eq!(rest(0.5), Duration::from_millis(100));
        assert_eq!(rest(0.25), Duration::from_millis(300));
    }
}
