//! Ordinary weeks of a small random system, with what should and should not page somebody.
//!
//! Each minute is a [`Scenario`] of its own. Minute 0 is Monday 00:00.

mod calendar;
mod plan;

use std::ops::Range;

use clew_rollup::{Minute, Rollup};

use self::calendar::TrafficCalendar;
use self::plan::WeekPlanner;
use super::{
    FaultEffect, FaultTarget, RandomSystem, Scenario, ScenarioFault, SkeletonSpan, count_traffic,
};
use crate::WorkloadRng;

/// Whether an event should page somebody.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PageExpectation {
    /// At the latest so many minutes after it begins.
    Required {
        within_minutes: u32,
    },
    Allowed,
    Unwanted,
}

/// Something that happens in [`RandomWeeks`].
#[derive(Debug, Clone, PartialEq)]
pub struct WeekEvent {
    pub name: String,
    pub minutes: Range<u32>,
    pub expectation: PageExpectation,
    effect: EventEffect,
    /// Whether the effect grows from nothing until the end.
    is_gradual: bool,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum EventEffect {
    Delay {
        node: usize,
        ms: f64,
    },
    /// This share of the visits fails.
    Failures {
        node: usize,
        share: f64,
    },
    /// The traffic is multiplied by this factor.
    Traffic(f64),
    /// It only names a part of the [`TrafficCalendar`].
    Calendar,
}

/// A system and its days. Even seeds are open around the clock, and odd ones have office hours.
#[derive(Debug, Clone)]
pub struct RandomWeeks {
    /// In the order of their first minutes. They may overlap.
    pub events: Vec<WeekEvent>,
    seed: u64,
    system: RandomSystem,
    calendar: TrafficCalendar,
}

impl RandomWeeks {
    pub fn generate(seed: u64, days: u32) -> RandomWeeks {
        let mut rng = WorkloadRng::new(seed, 0);
        let calendar = TrafficCalendar::generate(&mut rng, days, !seed.is_multiple_of(2));
        let (system, events) = WeekPlanner::new(rng, &calendar, days).plan();
        RandomWeeks { events, seed, system, calendar }
    }

    /// The sums of one minute, counted at `start + minute`. They do not depend on other calls. All requests
    /// begin with the minute, so that they also end in it, unless they take longer than that.
    pub fn sums(&self, minute: u32, start: Minute) -> Rollup {
        let scenario = self.scenario(minute);
        if scenario.system.requests_per_second <= 0.0 {
            return Rollup::default();
        }
        let begin_together = |trace: &[SkeletonSpan]| {
            let first = trace.first()?.start;
            // The very first instant of a minute belongs to the one before.
            Some(Vec::from_iter(
                trace.iter().map(|span| SkeletonSpan { start: span.start - first + 1, ..*span }),
            ))
        };
        count_traffic(&scenario, start + minute, begin_together).0
    }

    fn scenario(&self, minute: u32) -> Scenario {
        let mut requests = self.calendar.requests_in(minute);
        let (mut faults, mut delays) = (Vec::new(), vec![0.0; self.system.nodes.len()]);
        for event in self.events.iter().filter(|event| event.minutes.contains(&minute)) {
            let Range { start, end } = event.minutes;
            let progress = f64::from(minute + 1 - start) / f64::from(end - start);
            let strength = if event.is_gradual { progress } else { 1.0 };
            match event.effect {
                EventEffect::Delay { node, ms } => delays[node] += strength * ms,
                EventEffect::Failures { node, share } => {
                    faults.push(constant_fault(node, FaultEffect::FailsAtOnce, strength * share));
                }
                EventEffect::Traffic(factor) => requests *= factor,
                EventEffect::Calendar => {}
            }
        }
        // Only the first fault that hits a visit acts on it. So delays are added up, and come last.
        let delays = delays.into_iter().enumerate().filter(|(_, ms)| *ms > 0.0);
        faults.extend(
            delays.map(|(node, ms)| constant_fault(node, FaultEffect::SlowerByMs(ms), 1.0)),
        );
        Scenario {
            seed: WorkloadRng::new(self.seed, 1 + u64::from(minute)).bits(),
            system: RandomSystem { requests_per_second: requests / 60.0, ..self.system.clone() },
            faults,
            window: 0..1,
        }
    }
}

/// A fault that hits a `share` of the visits throughout a scenario.
fn constant_fault(node: usize, effect: FaultEffect, share: f64) -> ScenarioFault {
    ScenarioFault {
        node,
        is_on_link: false,
        effect,
        target: FaultTarget::Visits(share),
        seconds: 0.0..f64::MAX,
        is_gradual: false,
    }
}

/// A number from `low` up to, not including, `high`.
fn uniform(rng: &mut WorkloadRng, low: f64, high: f64) -> f64 {
    low + (high - low) * rng.unit()
}

/// A number in a range that is not empty.
fn draw(rng: &mut WorkloadRng, range: Range<u32>) -> u32 {
    range.start + u32::try_from(rng.below(u64::from(range.end - range.start))).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use clew_model::time::DAY_MINUTES;

    use super::*;

    const START: Minute = 30_000_000;

    #[test]
    fn a_seed_gives_the_same_weeks() {
        for seed in 0..2 {
            let [first, second] = [(); 2].map(|()| RandomWeeks::generate(seed, 14));
            assert_eq!(first.events, second.events);
            let minute = 10 * 60;
            second.sums(minute + 1, START);
            let sums = first.sums(minute, START);
            assert_eq!(sums, second.sums(minute, START));
            assert_eq!(Vec::from_iter(sums.minutes().map(|(at, _)| at)), [START + minute]);
        }
    }

    #[test]
    fn faults_are_hours_apart_and_have_traffic() {
        for seed in 0..20 {
            let weeks = RandomWeeks::generate(seed, 14);
            let is_required =
                |event: &&WeekEvent| matches!(event.expectation, PageExpectation::Required { .. });
            let faults = Vec::from_iter(weeks.events.iter().filter(is_required));
            assert!(faults.len() >= 7, "seed {seed}: {faults:?}");
            assert!(faults[0].minutes.start >= DAY_MINUTES);
            for pair in faults.windows(2) {
                assert!(
                    pair[0].minutes.end + 180 <= pair[1].minutes.start,
                    "seed {seed}: {pair:?}"
                );
            }
            for fault in faults {
                assert!(
                    weeks.calendar.requests_in(fault.minutes.end - 1) >= 15.0,
                    "seed {seed}: {fault:?}"
                );
            }
        }
    }
}
