//! What can go wrong in an incident of the shop.

use serde::Deserialize;

use super::super::shop::position;
use super::system::{WAIT, WORK, add_operation, call_first};
use crate::scenario::{
    FaultEffect, FaultTarget, RandomSystem, Scenario, ScenarioFault, SkeletonSpan,
};

/// A release replaces one pod after the other, at this interval.
pub(super) const ROLLOUT_SECONDS: f64 = 20.0;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum ShopEffect {
    /// The service takes `amount` ms longer.
    Slow,
    /// The service waits about `amount` ms for a lock, in a span of its own.
    Lock,
    /// The service throws `exception`.
    Fail,
    /// Calls to the node take `amount` ms longer.
    SlowCall,
    /// Calls to the node fail with `exception`, and never arrive.
    FailCall,
    /// Calls to the node begin with a lookup of `amount` ms, in a span of its own.
    Dns,
    /// The same with a handshake.
    Tls,
    /// Calls to the node are given up after `amount` ms with `exception`, and tried up to three times.
    Timeout,
    /// Callers wait about `amount` ms before each call to the node.
    Wait,
    /// Each call to the node is made `amount` more times.
    Repeat,
    /// Calls to the node that depend on a condition or a cache are made with `probability`.
    Condition,
    /// The lag of the consumer grows steadily, to `amount` ms at the end.
    Lag,
    /// The shop gets `amount` times as many requests.
    Traffic,
    /// One customer sends `amount` more requests a minute.
    Customer,
    /// The clocks of `pods` are `amount` ms ahead.
    Skew,
    /// `pods` are replaced with a new version. Other faults of the service begin in each with it.
    Release,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ShopFault {
    pub(super) effect: ShopEffect,
    /// A service, or something that services call.
    pub(super) node: String,
    pub(super) amount: f64,
    probability: f64,
    /// Only the first so many pods are hit.
    pub(super) pods: u8,
    /// Whether only the requests of [`ShopEffect::Customer`] are hit.
    pub(super) is_of_customer: bool,
    pub(super) exception: Option<ExceptionTemplate>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ExceptionTemplate {
    #[serde(rename = "type")]
    pub(super) class: String,
    /// Each `{number}` and `{id}` in it is replaced with a random one.
    pub(super) message: String,
    pub(super) frames: Vec<String>,
}

impl ShopFault {
    /// Changes a scenario that begins at the onset. `all` are its faults.
    pub(super) fn apply(&self, scenario: &mut Scenario, all: &[&ShopFault]) {
        let ShopFault { amount, probability, .. } = *self;
        let system = &mut scenario.system;
        let (effect, is_on_link) = match self.effect {
            ShopEffect::Slow => (FaultEffect::SlowerByMs(amount), false),
            ShopEffect::Fail => (FaultEffect::FailsAtOnce, false),
            ShopEffect::FailCall => (FaultEffect::Absent, false),
            ShopEffect::SlowCall | ShopEffect::Dns | ShopEffect::Tls => {
                (FaultEffect::SlowerByMs(amount), true)
            }
            _ => return self.change_system(system),
        };
        let node = position(system, &self.node);
        let is_released =
            all.iter().any(|of| of.effect == ShopEffect::Release && of.node == self.node);
        let first = if is_released { 1 } else { self.pods };
        scenario.faults.extend((first..=self.pods).map(|pods| {
            let start = f64::from(pods - first) * ROLLOUT_SECONDS;
            ScenarioFault {
                node,
                is_on_link,
                effect,
                target: FaultTarget::VisitsOfReplicas(pods.into(), probability),
                seconds: start..if pods < self.pods { start + ROLLOUT_SECONDS } else { f64::MAX },
                is_gradual: false,
            }
        }));
    }

    #[allow(clippy::cast_possible_truncation, reason = "repetitions are a small whole number")]
    fn change_system(&self, system: &mut RandomSystem) {
        let node = position(system, &self.node);
        let wait = add_operation(system, WAIT, "wait", self.amount);
        if self.effect == ShopEffect::Traffic {
            system.requests_per_second *= self.amount;
        }
        if self.effect == ShopEffect::Lock {
            let mut lock = add_operation(system, WORK, "acquire lock", self.amount);
            lock.probability = self.probability;
            call_first(system, &self.node, &[lock]);
        }
        for operation in system.nodes.iter_mut().flat_map(|caller| &mut caller.operations) {
            for mut stage in std::mem::take(&mut operation.stages) {
                for call in stage.iter_mut().filter(|call| call.node == node) {
                    match self.effect {
                        ShopEffect::Timeout => {
                            (call.timeout_ms, call.retries, call.retry_pause_ms) =
                                (self.amount, 2, 20.0);
                        }
                        ShopEffect::Wait => operation.stages.push(vec![wait.clone()]),
                        ShopEffect::Repeat => call.repeats += self.amount as u64,
                        ShopEffect::Condition if call.probability < 1.0 => {
                            call.probability = self.probability
                        }
                        _ => {}
                    }
                }
                operation.stages.push(stage);
            }
        }
    }

    /// Whether it takes requests away from its node, so that no span shows its effect.
    pub(super) fn is_loss(&self) -> bool {
        match self.effect {
            ShopEffect::Traffic => self.amount < 1.0,
            ShopEffect::Condition => self.probability == 0.0,
            _ => false,
        }
    }

    /// Whether the span shows the effect. For a loss, whether it is like those that are lost.
    pub(super) fn shows_in(&self, span: &SkeletonSpan, system: &RandomSystem) -> bool {
        let target = &system.nodes[span.target.0];
        match self.effect {
            ShopEffect::Lock => target.operations[span.target.1].name == "acquire lock",
            ShopEffect::Lag => target.name == self.node && span.node == span.target.0,
            ShopEffect::Slow
            | ShopEffect::Fail
            | ShopEffect::FailCall
            | ShopEffect::SlowCall
            | ShopEffect::Dns
            | ShopEffect::Tls => target.name == self.node && span.is_hit,
            _ => target.name == self.node,
        }
    }
}
