//! What the libraries and proxies of real programs do: they describe a call in several spans, rename
//! spans when an upstream is gone, and pause between retries.

use clew_model::otlp::view::kind;

use super::{FaultEffect, FaultTarget, NodeKind, Scenario, SkeletonSpan, log_uniform};
use crate::WorkloadRng;

/// A proxy drops its routes to an upstream that has been gone for so long.
const ROUTES_KEPT_SECONDS: f64 = 30.0;

/// How two client spans describe one call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientLayers {
    /// A library wraps the span of its driver, which passes the context on.
    Wrapper,
    /// The outer span passes the context on in its message, so the server is not below the inner one.
    Transport,
}

#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct ProgramHabits {
    pub layers: Option<ClientLayers>,
    /// Whether a proxy names its spans after the method alone if its upstream does not answer.
    pub has_renaming_proxy: bool,
    /// The pause before the first retry. Each further one is twice as long.
    pub retry_pause_ms: f64,
}

impl ProgramHabits {
    /// Also makes the upstream of some proxies the faulty node, which chance rarely does.
    pub(super) fn generate(rng: &mut WorkloadRng, scenario: &mut Scenario) -> ProgramHabits {
        let layers = [None, None, Some(ClientLayers::Wrapper), Some(ClientLayers::Transport)];
        let (layers, entry) = (*rng.pick(&layers), scenario.system.entry());
        let retry_pause_ms = if rng.chance(500) { log_uniform(rng, 50.0, 2_000.0) } else { 0.0 };
        let has_renaming_proxy =
            scenario.system.nodes[entry].kind == NodeKind::Proxy && rng.chance(600);
        if let [fault] = &mut scenario.faults[..]
            && has_renaming_proxy
            && rng.chance(300)
        {
            (fault.node, fault.is_on_link, fault.is_gradual) = (entry - 1, false, false);
            (fault.effect, fault.target) = (FaultEffect::Absent, FaultTarget::Visits(1.0));
        }
        ProgramHabits { layers, has_renaming_proxy, retry_pause_ms }
    }

    /// The scenario whose callers pause between their retries.
    pub(super) fn pause_retries(self, scenario: &Scenario) -> Scenario {
        let mut paused = scenario.clone();
        let operations = paused.system.nodes.iter_mut().flat_map(|node| &mut node.operations);
        for call in operations.flat_map(|operation| operation.stages.iter_mut().flatten()) {
            call.retry_pause_ms = self.retry_pause_ms;
        }
        paused
    }

    /// Replaces `reported` with the spans that programs with these habits have for a trace.
    pub(super) fn report(
        self,
        scenario: &Scenario,
        trace: &[SkeletonSpan],
        reported: &mut Vec<SkeletonSpan>,
    ) {
        let is_unanswered = self.has_renaming_proxy
            && matches!(trace, [root, call] if root.is_error && call.is_hit);
        let is_unrouted = is_unanswered && has_lost_routes(scenario, &trace[1]);
        let mut positions: Vec<usize> = Vec::with_capacity(trace.len());
        reported.clear();
        for span in if is_unrouted { &trace[..1] } else { trace } {
            let name = if is_unanswered { Some("GET") } else { span.name };
            let span = SkeletonSpan { parent: span.parent.map(|at| positions[at]), name, ..*span };
            let below = Some(reported.len());
            match self.layers.filter(|_| span.kind == kind::CLIENT) {
                None => {
                    positions.push(reported.len());
                    reported.push(span);
                }
                Some(ClientLayers::Wrapper) => {
                    positions.push(reported.len() + 1);
                    reported.push(SkeletonSpan { name: Some("call"), ..span });
                    reported.push(SkeletonSpan { parent: below, ..span });
                }
                Some(ClientLayers::Transport) => {
                    let is_traced = scenario.system.nodes[span.target.0].kind.is_traced();
                    let name = if is_traced { Some("POST") } else { name };
                    positions.push(reported.len());
                    reported.extend([span, SkeletonSpan { parent: below, name, ..span }]);
                }
            }
        }
    }
}

/// Whether the server of a call has been gone altogether for a while.
fn has_lost_routes(scenario: &Scenario, call: &SkeletonSpan) -> bool {
    scenario.faults.iter().any(|fault| {
        let unrouted = fault.seconds.start + ROUTES_KEPT_SECONDS..fault.seconds.end;
        (fault.node, fault.effect, fault.target)
            == (call.target.0, FaultEffect::Absent, FaultTarget::Visits(1.0))
            && !fault.is_gradual
            && unrouted.contains(&(call.start as f64 / 1e9))
    })
}
