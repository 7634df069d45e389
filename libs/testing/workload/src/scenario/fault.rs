//! Faults are combinations of a node, an effect, the visits that are hit, and a course in time.

use std::ops::Range;

use super::{RandomSystem, log_uniform};
use crate::WorkloadRng;

/// What happens to a visit that is hit.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum FaultEffect {
    SlowerByMs(f64),
    /// Takes ten seconds, unless its caller gives up before.
    Hangs,
    FailsAtOnce,
    /// Fails after its work and this many milliseconds.
    FailsAfterMs(f64),
    /// Answers at once with 429, which only the client's span marks as a failure.
    Rejects,
    /// The connection is refused, so there is no server span.
    Absent,
    /// Works, but sends no spans.
    WithoutTelemetry,
}

impl FaultEffect {
    pub const fn name(self) -> &'static str {
        match self {
            FaultEffect::SlowerByMs(_) => "slow",
            FaultEffect::Hangs => "hanging",
            FaultEffect::FailsAtOnce => "failing at once",
            FaultEffect::FailsAfterMs(_) => "failing late",
            FaultEffect::Rejects => "rejecting",
            FaultEffect::Absent => "absent",
            FaultEffect::WithoutTelemetry => "without telemetry",
        }
    }
}

/// Which visits are hit.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum FaultTarget {
    /// Each visit with this probability.
    Visits(f64),
    /// All visits of this share of the requests, as for one customer.
    Customer(f64),
    /// Each visit to the first so many replicas, with this probability.
    VisitsOfReplicas(u64, f64),
    /// The visits to the first so many replicas.
    Replicas(u64),
    /// The same, because these get a new version when the fault begins.
    Version(u64),
}

#[derive(Debug, Clone, PartialEq)]
pub struct ScenarioFault {
    /// The position of the culprit among the nodes.
    pub node: usize,
    /// Whether it is on the way to the node. A call that hangs there never arrives, and one that fails
    /// there loses its response.
    pub is_on_link: bool,
    pub effect: FaultEffect,
    pub target: FaultTarget,
    /// From the start of the scenario.
    pub seconds: Range<f64>,
    /// Whether a delay, or else the share of visits, grows until the end.
    pub is_gradual: bool,
}

impl ScenarioFault {
    pub(super) fn generate(
        rng: &mut WorkloadRng,
        system: &RandomSystem,
        window: &Range<u32>,
    ) -> ScenarioFault {
        let node = *rng.pick(&system.reachable());
        let is_inner = node != system.entry();
        let effect = match rng.below(12) {
            0 | 1 => FaultEffect::Hangs,
            2 | 3 => FaultEffect::FailsAtOnce,
            4 => FaultEffect::FailsAfterMs(log_uniform(rng, 10.0, 5_000.0)),
            5 | 6 if is_inner => FaultEffect::Absent,
            7 if is_inner && system.nodes[node].kind.is_traced() => FaultEffect::WithoutTelemetry,
            _ => FaultEffect::SlowerByMs(log_uniform(rng, 5.0, 3_000.0)),
        };
        let is_traced = system.nodes[node].kind.is_traced();
        let is_on_link = is_inner
            && is_traced
            && matches!(
                effect,
                FaultEffect::SlowerByMs(_) | FaultEffect::Hangs | FaultEffect::FailsAtOnce
            )
            && rng.chance(300);
        let replicas = rng.between(1, system.nodes[node].replicas.div_ceil(2));
        let target = match rng.below(7) {
            0 => FaultTarget::Customer(log_uniform(rng, 0.01, 0.3)),
            1 => FaultTarget::Replicas(replicas),
            3 if is_traced && !is_on_link => FaultTarget::Version(replicas),
            2 => FaultTarget::Visits(1.0),
            _ => FaultTarget::Visits(log_uniform(rng, 0.01, 1.0)),
        };
        let [first, end] = [window.start, window.end].map(|minute| 60.0 * f64::from(minute));
        let start = first + rng.unit() * (end - first - 180.0);
        let end = if rng.chance(250) { end.min(start + 300.0) } else { end };
        ScenarioFault {
            node,
            is_on_link,
            effect,
            target,
            seconds: start..end,
            is_gradual: rng.chance(200),
        }
    }

    /// The effect on a visit to a `replica` at `second`, of a request whose `customer` is a number from 0 to 1.
    pub(super) fn effect_on(
        &self,
        rng: &mut WorkloadRng,
        replica: u64,
        second: f64,
        customer: f64,
    ) -> Option<FaultEffect> {
        let Range { start, end } = self.seconds;
        let is_hit = match self.target {
            FaultTarget::Visits(share) => rng.unit() < share,
            FaultTarget::VisitsOfReplicas(count, share) => replica < count && rng.unit() < share,
            FaultTarget::Customer(share) => customer < share,
            FaultTarget::Replicas(count) | FaultTarget::Version(count) => replica < count,
        };
        let strength = if self.is_gradual { (second - start) / (end - start) } else { 1.0 };
        match self.effect {
            _ if !is_hit => None,
            FaultEffect::SlowerByMs(ms) => Some(FaultEffect::SlowerByMs(ms * strength)),
            effect => (rng.unit() < strength).then_some(effect),
        }
    }
}
