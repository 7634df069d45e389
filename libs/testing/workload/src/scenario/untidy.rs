//! Scenarios as real telemetry has them: with work that no user waits for, requests that wait for
//! tasks, rejections, endpoints that lose their users, and senders that sample.
//!
//! All of this comes from random numbers of its own, so the users' requests are those of the tidy
//! scenario with the same system and faults.

use std::ops::Range;

use clew_model::otlp::view::kind;
use clew_rollup::{MINUTE_NANOS, Minute, Rollup};

use super::rollup::count_traces;
use super::traffic::to_nanos;
use super::{
    FaultEffect, FaultImpact, NodeKind, ProgramHabits, Scenario, SkeletonSpan, log_uniform,
};
use crate::WorkloadRng;

/// The streams of random numbers. Those of requests count up from 3.
const PLAN_STREAM: u64 = u64::MAX - 1;
const BACKGROUND_STREAM: u64 = u64::MAX - 2;
const SAMPLER_STREAM: u64 = u64::MAX - 3;
const HABITS_STREAM: u64 = u64::MAX - 4;

/// Quieter systems are not sampled.
const SAMPLED_REQUESTS_PER_SECOND_MIN: f64 = 8.0;

/// A tail sampler keeps all traces that take longer.
const TAIL_NANOS: u64 = 1_000_000_000;

/// Traces that are no requests of users, or that are always rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BackgroundWork {
    /// Has the name of an endpoint, and takes five to ten minutes. It is only sent once it has ended.
    Watch,
    LoneInternalSpan,
    /// A program calls itself.
    Loopback,
    ProbeBelowClient,
    /// Its route is a regular expression.
    PatternProbe,
    /// Asks for pages that do not exist.
    Crawler,
}

impl BackgroundWork {
    pub const ALL: [BackgroundWork; 6] = [
        BackgroundWork::Watch,
        BackgroundWork::LoneInternalSpan,
        BackgroundWork::Loopback,
        BackgroundWork::ProbeBelowClient,
        BackgroundWork::PatternProbe,
        BackgroundWork::Crawler,
    ];

    /// One trace in a service. Work other than watches gets twenty times as slow if it `is_loaded`.
    fn trace(
        self,
        rng: &mut WorkloadRng,
        node: usize,
        start: u64,
        is_loaded: bool,
    ) -> Vec<SkeletonSpan> {
        let ms = match self {
            BackgroundWork::Watch => 300_000.0 * (1.0 + rng.unit()),
            BackgroundWork::Crawler => log_uniform(rng, 0.5, 2.0),
            _ => log_uniform(rng, 1.0, 10.0) * if is_loaded { 20.0 } else { 1.0 },
        };
        let span = |kind, name, parent| SkeletonSpan {
            parent,
            node,
            target: (node, 0),
            kind,
            start,
            nanos: to_nanos(ms),
            is_error: false,
            is_rejected: self == BackgroundWork::Crawler,
            is_sent: true,
            weight: 1,
            name,
            is_hit: false,
            replica: 0,
            customer: 0,
        };
        let client = span(kind::CLIENT, Some("HTTP GET"), None);
        match self {
            BackgroundWork::Watch => vec![span(kind::SERVER, None, None)],
            BackgroundWork::LoneInternalSpan => vec![span(kind::INTERNAL, Some("refresh"), None)],
            BackgroundWork::Loopback => vec![client, span(kind::SERVER, None, Some(0))],
            BackgroundWork::ProbeBelowClient => {
                vec![client, span(kind::SERVER, Some("GET /readyz"), Some(0))]
            }
            BackgroundWork::PatternProbe => {
                vec![span(kind::SERVER, Some("GET ^healthcheck/$"), None)]
            }
            BackgroundWork::Crawler => vec![span(kind::SERVER, Some("GET"), None)],
        }
    }
}

/// Which spans are kept: one in so many traces. All of them carry their weight.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TraceSampler {
    Head(u8),
    /// Also keeps all traces that fail or are slow.
    Tail(u8),
    /// Keeps all traces before the window.
    HeadFromWindow(u8),
    /// One node samples, and the others do not.
    OneService(usize, u8),
}

impl TraceSampler {
    const fn weight_max(self) -> u8 {
        let (TraceSampler::Head(weight)
        | TraceSampler::Tail(weight)
        | TraceSampler::HeadFromWindow(weight)
        | TraceSampler::OneService(_, weight)) = self;
        weight
    }

    /// `randomness` is that of the trace, from 0 to 1.
    fn sample(self, trace: &mut [SkeletonSpan], randomness: f64, window_start: u64) {
        let is_bad = trace[0].nanos > TAIL_NANOS || trace.iter().any(|span| span.is_error);
        let is_early = trace[0].start < window_start;
        for span in trace {
            span.weight = match self {
                TraceSampler::Tail(_) if is_bad => 1,
                TraceSampler::HeadFromWindow(_) if is_early => 1,
                TraceSampler::OneService(node, _) if node != span.node => 1,
                _ => self.weight_max(),
            };
            span.is_sent &= randomness * f64::from(span.weight) < 1.0;
        }
    }
}

#[derive(Debug, Clone)]
pub struct UntidyScenario {
    pub scenario: Scenario,
    pub background: Vec<BackgroundWork>,
    pub sampler: Option<TraceSampler>,
    /// An endpoint, and the seconds in which it gets no requests. There is no other fault then.
    pub idle_endpoint: Option<(usize, Range<f64>)>,
    pub habits: ProgramHabits,
}

impl UntidyScenario {
    pub fn generate(seed: u64) -> UntidyScenario {
        let (mut scenario, rng) =
            (Scenario::generate(seed), &mut WorkloadRng::new(seed, PLAN_STREAM));
        let background =
            Vec::from_iter(BackgroundWork::ALL.into_iter().filter(|_| rng.chance(400)));
        let nodes = &mut scenario.system.nodes;
        if rng.chance(200) {
            let services = Vec::from_iter(nodes.iter().map(|node| node.kind == NodeKind::Service));
            let operations = nodes.iter_mut().flat_map(|node| &mut node.operations);
            let calls = operations.flat_map(|operation| operation.stages.iter_mut().flatten());
            for call in
                calls.filter(|call| services[call.node] && !call.is_message && rng.chance(300))
            {
                (call.is_message, call.is_awaited) = (true, true);
            }
        }
        let (entry, mut idle_endpoint) = (nodes.len() - 1, None);
        let endpoints = nodes[entry].operations.len();
        if let [fault] = &mut scenario.faults[..] {
            let answers_http =
                nodes[fault.node].kind.is_traced() || nodes[fault.node].kind == NodeKind::Host;
            match rng.below(10) {
                0 if answers_http => {
                    (fault.effect, fault.is_on_link) = (FaultEffect::Rejects, false)
                }
                1 if endpoints > 1 => {
                    idle_endpoint = Some((rng.index(endpoints), fault.seconds.clone()))
                }
                _ => {}
            }
        }
        if idle_endpoint.is_some() {
            scenario.faults.clear();
        }
        let weight = *rng.pick(&[2, 4, 8]);
        let samplers = [
            TraceSampler::Head(weight),
            TraceSampler::Tail(weight),
            TraceSampler::HeadFromWindow(weight),
            TraceSampler::OneService(*rng.pick(&scenario.system.reachable()), weight),
        ];
        let is_busy = scenario.system.requests_per_second >= SAMPLED_REQUESTS_PER_SECOND_MIN;
        let sampler = (is_busy && rng.chance(600)).then(|| *rng.pick(&samplers));
        UntidyScenario {
            scenario,
            background,
            sampler,
            idle_endpoint,
            habits: ProgramHabits::default(),
        }
    }

    /// The same, in programs that have some of the habits of real ones.
    pub fn generate_with_habits(seed: u64) -> UntidyScenario {
        let mut case = UntidyScenario::generate(seed);
        let rng = &mut WorkloadRng::new(seed, HABITS_STREAM);
        case.habits = ProgramHabits::generate(rng, &mut case.scenario);
        case
    }

    /// Passes each trace to `record`. Of the requests that were hit, the impact counts only as many as
    /// the sampler is sure to keep. Those that an idle endpoint misses count as failed.
    pub fn run(&self, record: &mut dyn FnMut(&[SkeletonSpan])) -> FaultImpact {
        let Scenario { seed, ref window, .. } = self.scenario;
        let (mut rng, mut spans, mut missing) =
            (WorkloadRng::new(seed, SAMPLER_STREAM), Vec::new(), 0);
        let mut send = |trace: &[SkeletonSpan]| {
            let Some(sampler) = self.sampler else { return record(trace) };
            trace.clone_into(&mut spans);
            sampler.sample(&mut spans, rng.unit(), u64::from(window.start) * MINUTE_NANOS);
            if spans.iter().any(|span| span.is_sent) {
                record(&spans);
            }
        };
        let mut reported = Vec::new();
        let mut impact = self.habits.pause_retries(&self.scenario).run(|trace| {
            let is_missing = self.idle_endpoint.as_ref().is_some_and(|(endpoint, seconds)| {
                trace[0].target.1 == *endpoint && seconds.contains(&(trace[0].start as f64 / 1e9))
            });
            self.habits.report(&self.scenario, trace, &mut reported);
            if is_missing { missing += 1 } else { send(&reported) }
        });
        self.run_background(&mut send);
        if missing > 0 {
            (impact.requests_hit, impact.failed_share) = (missing, 1.0);
        }
        impact.requests_hit /= u64::from(self.sampler.map_or(1, TraceSampler::weight_max));
        impact
    }

    /// Each kind has 3 to 60 traces a minute in the entry service, and gets slow during the window.
    fn run_background(&self, send: &mut dyn FnMut(&[SkeletonSpan])) {
        let Scenario { seed, ref system, ref window, .. } = self.scenario;
        let rng = &mut WorkloadRng::new(seed, BACKGROUND_STREAM);
        let [loaded_from, end] =
            [window.start + 1, window.end].map(|minute| u64::from(minute) * MINUTE_NANOS);
        for work in &self.background {
            let interval = MINUTE_NANOS / rng.between(3, 60);
            for start in (0..end / interval).map(|number| number * interval + 1) {
                let trace = work.trace(rng, system.entry(), start, start >= loaded_from);
                if start + trace[0].nanos < end {
                    send(&trace);
                }
            }
        }
    }

    /// The series that diagnoses read, if it begins at the minute `start`.
    pub fn count(&self, start: Minute) -> (Rollup, FaultImpact) {
        count_traces(&self.scenario, start, |record| self.run(record))
    }
}
