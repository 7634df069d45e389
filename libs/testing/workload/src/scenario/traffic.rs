//! Runs the requests of a scenario, and measures what its faults do to them.

use std::collections::BTreeMap;

use clew_model::otlp::view::kind;

use super::system::OutgoingCall;
use super::{FaultEffect, Scenario};
use crate::WorkloadRng;

const HANG_MS: f64 = 10_000.0;

/// A circuit breaker opens after this many failures in a row, for this many seconds.
const BREAKER_FAILURES: u32 = 5;
const BREAKER_SECONDS: f64 = 5.0;

/// What a rollup needs to know of a span.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SkeletonSpan {
    /// The position of its parent in the trace, which may be one that was not [sent](Self::is_sent).
    pub parent: Option<usize>,
    /// The node that has the span.
    pub node: usize,
    /// The node that does the work, and the position of the operation there. For a call, the server.
    pub target: (usize, usize),
    /// As in OTLP.
    pub kind: i32,
    /// Nanoseconds from the start of the scenario.
    pub start: u64,
    pub nanos: u64,
    pub is_error: bool,
    /// Whether it has the status code of a rejection.
    pub is_rejected: bool,
    pub is_sent: bool,
    /// How many spans it stands for.
    pub weight: u8,
    /// Its name, unless that is the one of its operation.
    pub name: Option<&'static str>,
    /// Whether a fault has acted on this very span.
    pub is_hit: bool,
    /// The replica of its node.
    pub replica: u64,
    /// Who sent the request, in thousandths of all requests.
    pub customer: u16,
}

/// What the faults did to users, compared with the same requests without them.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct FaultImpact {
    /// The requests that got slower or failed.
    pub requests_hit: u64,
    /// The greatest factor by which the p50 or the p99 of an endpoint grew.
    pub latency_growth: f64,
    /// The greatest share of an endpoint's requests that failed in addition.
    pub failed_share: f64,
}

impl FaultImpact {
    /// Whether an engineer would expect an explanation.
    pub fn is_noticeable(&self) -> bool {
        self.requests_hit >= 20 && (self.latency_growth >= 1.1 || self.failed_share >= 0.01)
    }

    /// `requests` has the outcomes without and with the faults.
    fn add_endpoint(&mut self, requests: &[[CallOutcome; 2]]) {
        let is_failed = |[usual, now]: &&[CallOutcome; 2]| now.is_error && !usual.is_error;
        let is_hit = |pair: &&[CallOutcome; 2]| is_failed(pair) || pair[1].ms > pair[0].ms + 1.0;
        self.requests_hit += requests.iter().filter(is_hit).count() as u64;
        let failed = requests.iter().filter(is_failed).count() as f64;
        self.failed_share = self.failed_share.max(failed / requests.len() as f64);
        let [usual, now] = [0, 1].map(|side| {
            let mut times = Vec::from_iter(requests.iter().map(|pair| pair[side].ms));
            times.sort_by(f64::total_cmp);
            times
        });
        for rank in [requests.len() / 2, requests.len() * 99 / 100] {
            self.latency_growth = self.latency_growth.max(now[rank] / usual[rank]);
        }
    }
}

#[derive(Debug, Clone, Copy)]
struct CallOutcome {
    ms: f64,
    is_error: bool,
}

/// By caller and server: the failures in a row, and the second until which calls are not made.
type CircuitBreakers = BTreeMap<(usize, usize), (u32, f64)>;

/// One request on its way through the system.
struct SimulatedRequest<'a> {
    scenario: &'a Scenario,
    /// Faults have their own numbers, so that a request is otherwise the same without them.
    rng: WorkloadRng,
    fault_rng: Option<&'a mut WorkloadRng>,
    second: f64,
    customer: f64,
    size: f64,
    speeds: &'a [f64],
    breakers: &'a mut CircuitBreakers,
    spans: &'a mut Vec<SkeletonSpan>,
    is_hit: bool,
}

impl Scenario {
    /// Passes each trace to `record`. Parents come before their children.
    pub fn run(&self, mut record: impl FnMut(&[SkeletonSpan])) -> FaultImpact {
        let system = &self.system;
        let [mut arrivals, mut fault_rng] =
            [1, 2].map(|stream| WorkloadRng::new(self.seed, stream));
        let (mut breakers, mut spans, mut stream) = (CircuitBreakers::new(), Vec::new(), 2);
        let endpoints = system.nodes[system.entry()].operations.len();
        let mut outcomes = vec![Vec::new(); endpoints];
        for minute in 0..self.window.end {
            let speeds = system.nodes.iter().map(|_| (system.host_noise * arrivals.normal()).exp());
            let speeds = &Vec::from_iter(speeds);
            let rate = system.requests_per_second * (0.05 * arrivals.normal()).exp();
            let mut second = 60.0 * f64::from(minute);
            loop {
                second -= (1.0 - arrivals.unit()).ln() / rate;
                if second >= 60.0 * f64::from(minute + 1) {
                    break;
                }
                stream += 1;
                let (endpoint, customer, size) =
                    (arrivals.skewed(endpoints), arrivals.unit(), arrivals.normal());
                let run = |fault_rng: Option<&mut WorkloadRng>,
                           breakers: &mut CircuitBreakers,
                           spans: &mut Vec<SkeletonSpan>| {
                    spans.clear();
                    let mut request = SimulatedRequest {
                        scenario: self,
                        rng: WorkloadRng::new(self.seed, stream),
                        fault_rng,
                        second,
                        customer,
                        size,
                        speeds,
                        breakers,
                        spans,
                        is_hit: false,
                    };
                    let (target, replica) =
                        ((system.entry(), endpoint), request.choose_replica(system.entry()));
                    let outcome = request.visit(target, replica, None, kind::SERVER, 0.0);
                    (outcome, request.is_hit)
                };
                let (now, is_hit) = run(Some(&mut fault_rng), &mut breakers, &mut spans);
                record(&spans);
                if self.faults.iter().any(|fault| fault.seconds.contains(&second)) {
                    let usual = if is_hit {
                        run(None, &mut CircuitBreakers::new(), &mut spans).0
                    } else {
                        now
                    };
                    outcomes[endpoint].push([usual, now]);
                }
            }
        }
        let mut impact = FaultImpact::default();
        outcomes.iter().filter(|of| !of.is_empty()).for_each(|of| impact.add_endpoint(of));
        impact
    }
}

impl SimulatedRequest<'_> {
    fn effect(&mut self, node: usize, replica: u64, is_on_link: bool) -> Option<FaultEffect> {
        let (rng, second, customer) = (self.fault_rng.as_deref_mut()?, self.second, self.customer);
        let faults = self.scenario.faults.iter().filter(|of| of.is_on_link == is_on_link);
        let effect = faults
            .filter(|fault| fault.node == node && fault.seconds.contains(&second))
            .find_map(|fault| fault.effect_on(rng, replica, second, customer));
        self.is_hit |= effect.is_some();
        effect
    }

    fn choose_replica(&mut self, node: usize) -> u64 {
        self.rng.below(self.scenario.system.nodes[node].replicas)
    }

    /// `at_ms` counts from the start of the request.
    fn open(
        &mut self,
        node: usize,
        target: (usize, usize),
        parent: Option<usize>,
        kind: i32,
        at_ms: f64,
    ) -> usize {
        let start = to_nanos(1_000.0 * self.second + at_ms);
        let is_sent = parent.is_none_or(|at| self.spans[at].node != node || self.spans[at].is_sent);
        let (nanos, is_error, is_hit) = (0, false, false);
        let replica = parent.map_or(0, |at| self.spans[at].replica);
        #[allow(clippy::cast_possible_truncation, reason = "it is below 1,000")]
        let customer = (1_000.0 * self.customer) as u16;
        self.spans.push(SkeletonSpan {
            parent,
            node,
            target,
            kind,
            start,
            nanos,
            is_error,
            is_rejected: false,
            is_sent,
            weight: 1,
            name: None,
            is_hit,
            replica,
            customer,
        });
        self.spans.len() - 1
    }

    fn close(&mut self, span: usize, outcome: CallOutcome) -> CallOutcome {
        let span = &mut self.spans[span];
        (span.nanos, span.is_error) = (to_nanos(outcome.ms).max(1), outcome.is_error);
        outcome
    }

    fn visit(
        &mut self,
        target: (usize, usize),
        replica: u64,
        parent: Option<usize>,
        kind: i32,
        at_ms: f64,
    ) -> CallOutcome {
        let node = &self.scenario.system.nodes[target.0];
        let (operation, effect) =
            (&node.operations[target.1], self.effect(target.0, replica, false));
        if let Some(call) = parent.filter(|_| effect.is_some()) {
            self.spans[call].is_hit = true;
        }
        let own_ms = self.speeds[target.0] * operation.own_time.sample_ms(&mut self.rng, self.size);
        let mut is_error = self.rng.unit() < node.error_rate;
        let mut ms = match effect {
            Some(FaultEffect::Absent) => return CallOutcome { ms: 0.1, is_error: true },
            Some(FaultEffect::FailsAtOnce | FaultEffect::Rejects) => 0.1 * own_ms,
            Some(FaultEffect::SlowerByMs(ms) | FaultEffect::FailsAfterMs(ms)) => own_ms + ms,
            Some(FaultEffect::Hangs) => own_ms + HANG_MS,
            Some(FaultEffect::WithoutTelemetry) | None => own_ms,
        };
        let fails_late = matches!(effect, Some(FaultEffect::FailsAfterMs(_)));
        let rejects = effect == Some(FaultEffect::Rejects);
        is_error |= rejects || effect == Some(FaultEffect::FailsAtOnce);
        if let Some(call) = parent.filter(|_| rejects && kind == kind::SERVER) {
            self.spans[call].is_rejected = true;
        }
        if !node.kind.is_traced() {
            return CallOutcome { ms, is_error: is_error || fails_late };
        }
        let span = self.open(target.0, target, parent, kind, at_ms);
        let SkeletonSpan { is_sent, is_hit, replica: own, .. } = &mut self.spans[span];
        (*is_sent, *is_hit, *own) =
            (effect != Some(FaultEffect::WithoutTelemetry), effect.is_some(), replica);
        for stage in &operation.stages {
            if is_error {
                break;
            }
            let began = ms;
            for call in stage {
                let outcome = self.repeat_call(span, call, at_ms + began);
                ms = ms.max(began + outcome.ms);
                is_error |= outcome.is_error && !call.is_optional;
            }
        }
        let outcome = self.close(span, CallOutcome { ms, is_error: is_error || fails_late });
        if rejects && kind == kind::SERVER {
            (self.spans[span].is_error, self.spans[span].is_rejected) = (false, true);
        }
        outcome
    }

    /// All repetitions of a call, each with its retries.
    fn repeat_call(&mut self, parent: usize, call: &OutgoingCall, at_ms: f64) -> CallOutcome {
        let repeats = if self.rng.unit() < call.probability { call.repeats } else { 0 };
        let mut ms = 0.0;
        for _ in 0..repeats {
            let mut pause_ms = 0.0;
            let has_succeeded = (0..=call.retries).any(|_| {
                ms += pause_ms;
                pause_ms = call.retry_pause_ms.max(2.0 * pause_ms);
                let outcome = self.call_through_breaker(parent, call, at_ms + ms);
                ms += outcome.ms;
                !outcome.is_error
            });
            if !has_succeeded {
                return CallOutcome { ms, is_error: true };
            }
        }
        CallOutcome { ms, is_error: false }
    }

    fn call_through_breaker(
        &mut self,
        parent: usize,
        call: &OutgoingCall,
        at_ms: f64,
    ) -> CallOutcome {
        if !call.has_circuit_breaker {
            return self.call(parent, call, at_ms);
        }
        let edge = (self.spans[parent].node, call.node);
        let (failures, open_until) = self.breakers.get(&edge).copied().unwrap_or_default();
        if self.second < open_until {
            self.is_hit = true;
            return CallOutcome { ms: 0.0, is_error: true };
        }
        let outcome = self.call(parent, call, at_ms);
        let failures = if outcome.is_error { failures + 1 } else { 0 };
        let open_until =
            if failures >= BREAKER_FAILURES { self.second + BREAKER_SECONDS } else { 0.0 };
        self.breakers.insert(edge, (failures, open_until));
        outcome
    }

    fn call(&mut self, parent: usize, call: &OutgoingCall, at_ms: f64) -> CallOutcome {
        let (caller, target) = (self.spans[parent].node, (call.node, call.operation));
        let (mut network_ms, replica) =
            (0.2 + 0.6 * self.rng.unit(), self.choose_replica(call.node));
        if call.is_message {
            let span = self.open(caller, target, Some(parent), kind::PRODUCER, at_ms);
            let waited_ms = 2.0 + 20.0 * self.rng.unit();
            let task = self.visit(target, replica, Some(span), kind::CONSUMER, at_ms + waited_ms);
            let sent = self.close(span, CallOutcome { ms: network_ms, is_error: false });
            return CallOutcome {
                ms: if call.is_awaited { waited_ms + task.ms } else { sent.ms },
                ..sent
            };
        }
        let span = self.open(caller, target, Some(parent), kind::CLIENT, at_ms);
        let on_link = self.effect(call.node, replica, true);
        self.spans[span].is_hit = on_link.is_some();
        if let Some(FaultEffect::SlowerByMs(ms)) = on_link {
            network_ms += ms;
        }
        let served = match on_link {
            Some(FaultEffect::Hangs) => CallOutcome { ms: HANG_MS, is_error: true },
            _ => self.visit(target, replica, Some(span), kind::SERVER, at_ms + network_ms / 2.0),
        };
        let ms = served.ms + network_ms;
        let is_error =
            served.is_error || ms > call.timeout_ms || on_link == Some(FaultEffect::FailsAtOnce);
        let outcome = self.close(span, CallOutcome { ms: ms.min(call.timeout_ms), is_error });
        let not_found_rate = self.scenario.system.nodes[call.node].not_found_rate;
        if self.rng.unit() < not_found_rate && !is_error {
            (self.spans[span].is_error, self.spans[span].is_rejected) = (true, true);
        }
        outcome
    }
}

#[allow(clippy::cast_possible_truncation, reason = "it saturates")]
pub(super) fn to_nanos(ms: f64) -> u64 {
    (ms * 1e6) as u64
}
