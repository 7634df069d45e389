//! Chooses the system of some weeks, and what happens to it.

use std::ops::Range;

use clew_model::time::{DAY_MINUTES, HOUR_MINUTES};

use super::calendar::{REQUESTS_MIN, TrafficCalendar, is_weekend};
use super::{EventEffect, PageExpectation, WeekEvent, constant_fault, draw, uniform};
use crate::WorkloadRng;
use crate::scenario::{FaultEffect, RandomSystem, Scenario, log_uniform};

const NODES: Range<usize> = 3..9;

/// Larger traces take too long to simulate, and slower requests would hide a delay of half a second.
const TRACE_SPANS_MAX: f64 = 12.0;
const SLOW_REQUEST_MS_MAX: f64 = 1_000.0;

/// The least that a fault which must page does.
const FAILED_SHARE_MIN: f64 = 0.3;
const DELAY_MS_MIN: f64 = 500.0;

/// Between two faults that must page.
const FAULT_GAP_MINUTES: u32 = 3 * HOUR_MINUTES;
/// Between such a fault and a deploy or a peak, so that it is clear what a page was for.
const NOISE_GAP_MINUTES: u32 = HOUR_MINUTES;

/// An event for which no time is found in so many attempts is left out.
const ATTEMPTS_MAX: usize = 200;

pub(super) struct WeekPlanner<'a> {
    rng: WorkloadRng,
    calendar: &'a TrafficCalendar,
    days: u32,
    system: RandomSystem,
    /// The nodes whose faults users notice. There is at least one.
    critical_nodes: Vec<usize>,
    events: Vec<WeekEvent>,
    /// The minutes of the faults that must page.
    faults: Vec<Range<u32>>,
}

impl<'a> WeekPlanner<'a> {
    pub(super) fn new(mut rng: WorkloadRng, calendar: &'a TrafficCalendar, days: u32) -> Self {
        loop {
            let system = RandomSystem {
                requests_per_second: REQUESTS_MIN / 60.0,
                ..RandomSystem::generate(&mut rng)
            };
            if !is_small(&system) {
                continue;
            }
            let mut critical_nodes = system.reachable();
            critical_nodes.retain(|node| is_critical(&system, *node));
            if !critical_nodes.is_empty() {
                let (events, faults) = (Vec::new(), Vec::new());
                return WeekPlanner { rng, calendar, days, system, critical_nodes, events, faults };
            }
        }
    }

    /// Faults that can only happen at few times choose first.
    pub(super) fn plan(mut self) -> (RandomSystem, Vec<WeekEvent>) {
        self.add_jobs();
        if self.calendar.is_office() {
            self.add_office_days();
        }
        self.add_outages();
        self.add_creeping_faults();
        self.add_sudden_faults();
        self.add_noise();
        self.events.retain(|event| event.minutes.start < self.days * DAY_MINUTES);
        self.events.sort_by_key(|event| event.minutes.start);
        (self.system, self.events)
    }

    /// A nightly and an hourly job, and a fault during the nightly one if there is traffic at night.
    fn add_jobs(&mut self) {
        let node = *self.rng.pick(&self.critical_nodes);
        let usual_ms = log_uniform(&mut self.rng, 20.0, 600.0);
        let time = draw(&mut self.rng, HOUR_MINUTES + 10..4 * HOUR_MINUTES);
        let length = draw(&mut self.rng, 30..60);
        let fault_day = draw(&mut self.rng, 2..self.days.max(3));
        for day in 0..self.days {
            let start = self.calendar.minute_at(day, time) + draw(&mut self.rng, 0..3);
            let end = start + length + draw(&mut self.rng, 0..8);
            let ms = usual_ms * uniform(&mut self.rng, 0.85, 1.15);
            self.add_unwanted("nightly job", start..end, EventEffect::Delay { node, ms });
            let minutes = start + 10..end;
            if day == fault_day && self.fits(&minutes) {
                // A delay must stand out from that of the job.
                let effect = self.sudden_effect(node, DELAY_MS_MIN.max(3.0 * usual_ms));
                self.add_fault("fault during the nightly job", minutes, 15, effect, false);
            }
        }
        let node = *self.rng.pick(&self.system.reachable());
        let usual_ms = log_uniform(&mut self.rng, 10.0, 100.0);
        let (offset, length) = (draw(&mut self.rng, 0..HOUR_MINUTES), draw(&mut self.rng, 2..7));
        for start in (0..24 * self.days).map(|hour| hour * HOUR_MINUTES + offset) {
            let ms = usual_ms * uniform(&mut self.rng, 0.85, 1.15);
            self.add_unwanted("hourly job", start..start + length, EventEffect::Delay { node, ms });
        }
    }

    /// Lunches and evenings, and two bad mornings in the second week.
    fn add_office_days(&mut self) {
        let calendar = self.calendar;
        for office in (0..self.days).filter_map(|day| calendar.office_day(day)) {
            self.add_unwanted("lunch", office.lunch.clone(), EventEffect::Calendar);
            let evening = office.open.end - office.ramp_minutes..office.open.end + HOUR_MINUTES;
            self.add_unwanted("evening", evening, EventEffect::Calendar);
        }
        let mut days = [7, 8, 9, 10, 11];
        self.rng.shuffle(&mut days);
        if let Some(office) = calendar.office_day(days[0]) {
            let node = *self.rng.pick(&self.critical_nodes);
            let effect = EventEffect::Failures { node, share: self.failed_share() };
            let minutes = office.open.start..office.open.start + 3 * HOUR_MINUTES;
            self.add_fault("failures from the first request", minutes, 120, effect, false);
        }
        if let Some(office) = calendar.office_day(days[1]) {
            let minutes = office.open.start..calendar.minute_at(days[1], 12 * HOUR_MINUTES);
            // After a change to summer time, last week's office opened an hour later.
            self.add_fault("no traffic until noon", minutes, 150, EventEffect::Traffic(0.0), false);
        }
    }

    /// The first outage must not become an excuse for the second.
    fn add_outages(&mut self) {
        for _ in 0..ATTEMPTS_MAX {
            let start = draw(&mut self.rng, DAY_MINUTES..self.days.max(2) * DAY_MINUTES);
            let [first, second] = [start, start + DAY_MINUTES]
                .map(|start| start..start + draw(&mut self.rng, 25..60));
            if self.fits(&first) && self.fits(&second) {
                let effect = EventEffect::Traffic(0.0);
                self.add_fault("total outage", first, 10, effect, false);
                self.add_fault("total outage, next day too", second, 10, effect, false);
                return;
            }
        }
    }

    fn add_creeping_faults(&mut self) {
        for is_delay in [true, false] {
            let node = *self.rng.pick(&self.critical_nodes);
            let (name, effect) = match is_delay {
                true => (
                    "creeping delay",
                    EventEffect::Delay { node, ms: uniform(&mut self.rng, 1_000.0, 3_000.0) },
                ),
                false => (
                    "creeping failures",
                    EventEffect::Failures {
                        node,
                        share: uniform(&mut self.rng, FAILED_SHARE_MIN, 0.5),
                    },
                ),
            };
            // An office is closed for a part of it, but somebody must be there to see the worst.
            let found = self.find_time(
                1..self.days,
                12 * HOUR_MINUTES..30 * HOUR_MINUTES,
                |planner, minutes| {
                    planner.is_apart(minutes, FAULT_GAP_MINUTES)
                        && planner.has_traffic(minutes.end - 2 * HOUR_MINUTES..minutes.end)
                },
            );
            if let Some(minutes) = found {
                let within_minutes = minutes.end - minutes.start;
                self.add_fault(name, minutes, within_minutes, effect, true);
            }
        }
    }

    /// One on each day on which no other fault begins.
    fn add_sudden_faults(&mut self) {
        for day in 1..self.days {
            if self.faults.iter().all(|fault| fault.start / DAY_MINUTES != day)
                && let Some(minutes) = self.find_time(day..day + 1, 25..60, Self::fits)
            {
                let node = *self.rng.pick(&self.critical_nodes);
                let effect = self.sudden_effect(node, DELAY_MS_MIN);
                self.add_fault("sudden fault", minutes, 15, effect, false);
            }
        }
    }

    /// Deploys, peaks of traffic, and a small change that stays.
    fn add_noise(&mut self) {
        let is_free = |planner: &Self, minutes: &Range<u32>| {
            planner.has_traffic(minutes.clone()) && planner.is_apart(minutes, NOISE_GAP_MINUTES)
        };
        let mut services = self.system.reachable();
        services.retain(|node| self.system.nodes[*node].kind.is_traced());
        for day in 0..self.days {
            let deploys = if is_weekend(day) { 0 } else { draw(&mut self.rng, 1..5) };
            for _ in 0..deploys {
                if let Some(minutes) = self.find_time(day..day + 1, 2..6, is_free) {
                    let (node, ms) =
                        (*self.rng.pick(&services), uniform(&mut self.rng, 60.0, 140.0));
                    self.add_unwanted(
                        "warm-up after a deploy",
                        minutes,
                        EventEffect::Delay { node, ms },
                    );
                }
            }
            if let Some(minutes) = self.find_time(day..day + 1, 20..80, is_free) {
                let effect = EventEffect::Traffic(uniform(&mut self.rng, 1.5, 3.0));
                self.add_unwanted("traffic peak", minutes, effect);
            }
        }
        if let Some(Range { start, .. }) = self.find_time(1..self.days, 30..31, is_free) {
            let (node, ms) = (*self.rng.pick(&services), uniform(&mut self.rng, 20.0, 60.0));
            let (minutes, effect) =
                (start..self.days * DAY_MINUTES, EventEffect::Delay { node, ms });
            self.add("permanent change", minutes, PageExpectation::Allowed, effect, false);
        }
    }

    fn failed_share(&mut self) -> f64 {
        log_uniform(&mut self.rng, FAILED_SHARE_MIN, 1.0)
    }

    fn sudden_effect(&mut self, node: usize, delay_ms_min: f64) -> EventEffect {
        match self.rng.chance(500) {
            true => EventEffect::Failures { node, share: self.failed_share() },
            false => {
                EventEffect::Delay { node, ms: delay_ms_min * log_uniform(&mut self.rng, 1.0, 4.0) }
            }
        }
    }

    /// Random minutes that begin on one of some days, and that `is_suitable` accepts.
    fn find_time(
        &mut self,
        days: Range<u32>,
        lengths: Range<u32>,
        is_suitable: impl Fn(&Self, &Range<u32>) -> bool,
    ) -> Option<Range<u32>> {
        if days.is_empty() {
            return None;
        }
        (0..ATTEMPTS_MAX).find_map(|_| {
            let start = draw(&mut self.rng, days.start * DAY_MINUTES..days.end * DAY_MINUTES);
            let minutes = start..start + draw(&mut self.rng, lengths.clone());
            is_suitable(self, &minutes).then_some(minutes)
        })
    }

    /// Whether a sudden fault can take these minutes. There must be traffic before it to compare with.
    fn fits(&self, minutes: &Range<u32>) -> bool {
        self.is_apart(minutes, FAULT_GAP_MINUTES)
            && self.has_traffic(minutes.start.saturating_sub(30)..minutes.end)
    }

    fn has_traffic(&self, mut minutes: Range<u32>) -> bool {
        minutes.end <= self.days * DAY_MINUTES
            && minutes.all(|minute| self.calendar.requests_in(minute) >= REQUESTS_MIN)
    }

    fn is_apart(&self, minutes: &Range<u32>, gap: u32) -> bool {
        self.faults
            .iter()
            .all(|fault| fault.end + gap <= minutes.start || minutes.end + gap <= fault.start)
    }

    fn add_fault(
        &mut self,
        name: &str,
        minutes: Range<u32>,
        within_minutes: u32,
        effect: EventEffect,
        is_gradual: bool,
    ) {
        self.faults.push(minutes.clone());
        self.add(name, minutes, PageExpectation::Required { within_minutes }, effect, is_gradual);
    }

    fn add_unwanted(&mut self, name: &str, minutes: Range<u32>, effect: EventEffect) {
        self.add(name, minutes, PageExpectation::Unwanted, effect, false);
    }

    fn add(
        &mut self,
        name: &str,
        minutes: Range<u32>,
        expectation: PageExpectation,
        effect: EventEffect,
        is_gradual: bool,
    ) {
        let nodes = &self.system.nodes;
        let name = match effect {
            EventEffect::Delay { node, ms } => {
                format!("{name}: {} takes {ms:.0} ms longer", nodes[node].name)
            }
            EventEffect::Failures { node, share } => {
                format!("{name}: {} fails {:.0} %", nodes[node].name, 100.0 * share)
            }
            EventEffect::Traffic(_) | EventEffect::Calendar => name.to_owned(),
        };
        self.events.push(WeekEvent { name, minutes, expectation, effect, is_gradual });
    }
}

fn is_small(system: &RandomSystem) -> bool {
    NODES.contains(&system.nodes.len())
        && system.nodes[system.entry()].operations.iter().all(|operation| {
            operation.expected_spans <= TRACE_SPANS_MAX && operation.slow_ms <= SLOW_REQUEST_MS_MAX
        })
}

/// Whether five requests a minute wait for a node at the quietest time, and users notice its least faults.
fn is_critical(system: &RandomSystem, node: usize) -> bool {
    const MINUTES: u32 = 20;
    let impact = |effect, share| {
        let faults = vec![constant_fault(node, effect, share)];
        Scenario { seed: 0, system: system.clone(), faults, window: 0..MINUTES }.run(|_| {})
    };
    let delay = impact(FaultEffect::SlowerByMs(DELAY_MS_MIN), 1.0);
    let failures = impact(FaultEffect::FailsAtOnce, FAILED_SHARE_MIN);
    delay.requests_hit >= u64::from(5 * MINUTES)
        && delay.latency_growth >= 2.0
        && failures.requests_hit >= u64::from(2 * MINUTES)
        && failures.failed_share >= FAILED_SHARE_MIN * 0.75
}
