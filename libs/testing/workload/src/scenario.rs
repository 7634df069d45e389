//! Random systems with random faults, to score diagnoses on cases that nobody has designed.
//!
//! A seed gives a [`RandomSystem`], up to two [`ScenarioFault`]s and the traffic. Spans are only
//! skeletons, without IDs and attributes, so that a thousand cases take minutes. A
//! [`ScenarioEncoder`] turns those that are needed into OTLP.

mod day;
pub mod demo;
mod encoder;
mod fault;
mod habits;
mod rollup;
mod system;
mod traffic;
mod untidy;
mod weeks;

use std::ops::Range;

pub use self::encoder::ScenarioEncoder;
pub use self::fault::{FaultEffect, FaultTarget, ScenarioFault};
pub use self::habits::{ClientLayers, ProgramHabits};
pub use self::rollup::count_traffic;
pub use self::system::{NodeKind, RandomSystem, SystemNode};
pub use self::traffic::{FaultImpact, SkeletonSpan};
pub use self::untidy::{BackgroundWork, TraceSampler, UntidyScenario};
pub use self::weeks::{PageExpectation, RandomWeeks, WeekEvent};
use crate::WorkloadRng;

/// The history of a busy system is shortened to about this many requests.
const BASELINE_REQUESTS: f64 = 40_000.0;

/// A system, and what happens to it. Minutes count from 0.
#[derive(Debug, Clone)]
pub struct Scenario {
    pub seed: u64,
    pub system: RandomSystem,
    /// Empty for a healthy system.
    pub faults: Vec<ScenarioFault>,
    /// The last minutes, which somebody asks about. All faults begin in them.
    pub window: Range<u32>,
}

impl Scenario {
    /// One in five is healthy, and one in ten has a second fault.
    pub fn generate(seed: u64) -> Scenario {
        let rng = &mut WorkloadRng::new(seed, 0);
        let system = RandomSystem::generate(rng);
        let affordable = BASELINE_REQUESTS / (60.0 * system.requests_per_second);
        let baseline = (8..60).find(|minutes| f64::from(*minutes) >= affordable).unwrap_or(60);
        let window = baseline..baseline + *rng.pick(&[5, 15, 15, 30]).min(&baseline);
        let count = *rng.pick(&[0, 0, 1, 1, 1, 1, 1, 1, 1, 2]);
        let faults = (0..count).map(|_| ScenarioFault::generate(rng, &system, &window)).collect();
        Scenario { seed, system, faults, window }
    }
}

/// A number between `low` and `high` whose logarithm is uniform.
fn log_uniform(rng: &mut WorkloadRng, low: f64, high: f64) -> f64 {
    low * (high / low).powf(rng.unit())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_gives_the_same_well_formed_traces() {
        let quiet = (0..).map(Scenario::generate).filter(|of| of.system.requests_per_second < 2.0);
        for scenario in quiet.take(8) {
            let run = || {
                let mut all = Vec::new();
                scenario.run(|trace| {
                    for (at, span) in trace.iter().enumerate() {
                        assert!(span.parent.is_none_or(|parent| parent < at) && span.nanos > 0);
                    }
                    all.extend(trace.iter().map(|span| (span.node, span.start, span.nanos)));
                });
                all
            };
            let spans = run();
            assert!(spans.len() > 1_000 && spans == run(), "seed {}", scenario.seed);
        }
    }
}
