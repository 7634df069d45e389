//! Long scenarios with many faults, for a watcher.

use super::{RandomSystem, Scenario, ScenarioFault};
use crate::WorkloadRng;

/// A day of a busier system takes too long to simulate.
const REQUESTS_PER_SECOND_MAX: f64 = 3.0;

/// Faults come in series, which begin this many minutes apart.
const SERIES_MINUTES: u32 = 180;

impl Scenario {
    /// A system that has a series of up to five unrelated faults every three hours. These are sudden,
    /// in different nodes, begin five to ten minutes apart, and last for six to forty.
    pub fn generate_hours(seed: u64, hours: u32) -> Scenario {
        let rng = &mut WorkloadRng::new(seed, 0);
        let mut system = RandomSystem::generate(rng);
        system.requests_per_second = system.requests_per_second.min(REQUESTS_PER_SECOND_MAX);
        let mut faults = Vec::<ScenarioFault>::new();
        for series in 0..hours * 60 / SERIES_MINUTES {
            let (first, mut start) = (faults.len(), 60.0 * f64::from(series * SERIES_MINUTES + 60));
            for _ in 0..rng.between(1, 5) {
                let fault = ScenarioFault::generate(rng, &system, &(0..SERIES_MINUTES));
                if faults[first..].iter().all(|other| other.node != fault.node) {
                    start += 300.0 * (1.0 + rng.unit());
                    let seconds = start..start + 60.0 * (6.0 + 34.0 * rng.unit());
                    faults.push(ScenarioFault { seconds, is_gradual: false, ..fault });
                }
            }
        }
        Scenario { seed, system, faults, window: 0..hours * 60 }
    }
}
