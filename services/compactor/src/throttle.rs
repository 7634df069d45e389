//! Keeps a job from taking the CPU away from ingest and queries. After each step, it sleeps long
//! enough to stay within its share.

use std::time::Duration;

use clew_runtime::{Clock, Deps, TaskSpawner};

use crate::CompactorError;

/// Limits a job to a share of a core.
pub(crate) struct CpuThrottle {
    clock: Clock,
    tasks: TaskSpawner,
    share: f64,
}

impl CpuThrottle {
    pub(crate) fn new(deps: &Deps, share: f64) -> CpuThrottle {
        CpuThrottle { clock: deps.clock.clone(), tasks: deps.tasks.clone(), share }
    }

    /// Runs `work` off the async threads, then sleeps in proportion to the time it took.
    pub(crate) async fn compute<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, CompactorError> {
        let began = self.clock.monotonic();
        let output = self.tasks.compute(work).await;
        let rest = pause_for(self.clock.monotonic().saturating_sub(began), self.share);
        if !rest.is_zero() {
            self.clock.sleep(rest).await;
        }
        Ok(output?)
    }
}

fn pause_for(worked: Duration, share: f64) -> Duration {
    worked.mul_f64(((1.0 - share) / share).clamp(0.0, 1_000.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pause_matches_the_cpu_share() {
        let rest = |share| pause_for(Duration::from_millis(100), share);
        assert_eq!(rest(1.0), Duration::ZERO);
        assert_eq!(rest(0.5), Duration::from_millis(100));
        assert_eq!(rest(0.25), Duration::from_millis(300));
    }
}
