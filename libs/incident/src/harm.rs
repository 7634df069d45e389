//! Decides when a fault has done enough harm for a page: a large one at once, and a small one only if
//! it lasts. Harm is the share of an endpoint's requests whose failure would be as bad.

use clew_diagnose::{Cause, CauseKind, CauseUnit, HALF_FAILURE_MS, HarmLevel, Symptom};
use clew_rollup::Minute;
use serde::{Deserialize, Serialize};

/// Messages that are this late count as half a failure.
const HALF_FAILURE_LAG_MS: f64 = 3_600_000.0;

/// With at most this share of its traffic left, a service may be down.
pub(crate) const OUTAGE_REMAINING_MAX: f64 = 0.2;

/// Harm is measured in so many minutes. Growth counts from so many standard deviations on.
const MEASURED_MINUTES: f64 = 3.0;
const DEVIATIONS_MIN: f64 = 6.0;

/// Like a burn rate alert: harm below `tolerated` never pages, and the excess adds up to `size`.
struct BudgetLimits {
    tolerated: f64,
    size: f64,
}

/// 10 % of failures page in three minutes, 5 % in seven, and 2 % in half an hour.
const FAILURE_LIMITS: BudgetLimits = BudgetLimits { tolerated: 0.01, size: 0.26 };

/// A second pages in three minutes, 300 ms in eight, and 100 ms never. Deploys and autoscaling stay
/// below that.
const DELAY_LIMITS: BudgetLimits = BudgetLimits { tolerated: 0.05, size: 0.6 };

const fn limits_of(symptom: Symptom) -> BudgetLimits {
    match symptom {
        Symptom::Errors => FAILURE_LIMITS,
        Symptom::Latency | Symptom::Traffic => DELAY_LIMITS,
    }
}

/// Whether nearly all visits or messages have stopped.
pub(crate) fn has_stopped(cause: &Cause) -> bool {
    cause.unit == CauseUnit::PerMinute && cause.each.1 <= OUTAGE_REMAINING_MAX * cause.each.0
}

/// Lost traffic is none, because only history tells an outage from a quiet hour.
pub(crate) fn harm_to_users(cause: &Cause) -> f64 {
    match (cause.kind, cause.unit) {
        (CauseKind::Traffic, _) => 0.0,
        (CauseKind::Queue, CauseUnit::Ms) => cause.each.1 / (cause.each.1 + HALF_FAILURE_LAG_MS),
        (CauseKind::Queue, _) => f64::from(u8::from(has_stopped(cause))),
        _ => cause.extent.harm.per_endpoint_request,
    }
}

/// The same, but where the endpoints are unknown, the worst is assumed: that one of them depends on it.
pub(crate) fn possible_harm(cause: &Cause) -> f64 {
    let added = (cause.each.1 - cause.each.0).max(0.0);
    match (cause.kind, cause.unit) {
        _ if cause.extent.has_endpoints => harm_to_users(cause),
        (CauseKind::Error, _) => added,
        (CauseKind::OwnTime | CauseKind::Call | CauseKind::Wait, CauseUnit::Ms) => {
            added / (added + HALF_FAILURE_MS)
        }
        (CauseKind::MoreCalls, _) => cause.extent.harm.per_request,
        _ => harm_to_users(cause),
    }
}

/// Whether a cause may page if it lasts.
pub(crate) fn is_harmful(cause: &Cause) -> bool {
    possible_harm(cause) > limits_of(cause.about()).tolerated || has_stopped(cause)
}

/// Whether harm has grown by `factor`, and by more than chance.
pub(crate) fn has_grown(before: HarmLevel, now: HarmLevel, factor: f64) -> bool {
    let by_chance = 1.0 + DEVIATIONS_MIN / (MEASURED_MINUTES * before.per_minute).max(1.0).sqrt();
    now.per_request > factor.max(by_chance) * before.per_request
}

/// A leaky bucket. Once it is full, it stays exhausted until it is empty again, so a fault near the
/// limit does not page again and again.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub struct HarmBudget {
    /// The share of it that is spent.
    spent: f64,
    counted_until: Minute,
    /// The end of the last minute with more harm than is tolerated.
    pub(crate) harmful_until: Minute,
    pub(crate) is_exhausted: bool,
}

impl HarmBudget {
    /// For an outage that is known at `minute`.
    pub(crate) const fn exhausted(minute: Minute) -> HarmBudget {
        HarmBudget { spent: 1.0, counted_until: minute, harmful_until: minute, is_exhausted: true }
    }

    /// Counts the harm of a minute, unless it was counted before. The minutes in between had none.
    pub(crate) fn charge(&mut self, symptom: Symptom, minute: Minute, harm: f64) {
        // An outage lasts until its traffic is back.
        if minute < self.counted_until || symptom == Symptom::Traffic {
            return;
        }
        let BudgetLimits { tolerated, size } = limits_of(symptom);
        let leaked = f64::from(minute - self.counted_until) * tolerated;
        self.spent = (self.spent - leaked / size).max(0.0);
        self.is_exhausted &= self.spent > 0.0;
        self.spent = (self.spent + (harm - tolerated) / size).clamp(0.0, 1.0);
        self.is_exhausted = self.spent >= 1.0 || self.is_exhausted && self.spent > 0.0;
        self.counted_until = minute + 1;
        if harm > tolerated {
            self.harmful_until = minute + 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_harm_pages_at_once_and_small_harm_only_if_it_lasts() {
        let minutes_to_page = |symptom, harm| {
            let mut budget = HarmBudget::default();
            (1..=1_000).find(|minute| {
                budget.charge(symptom, *minute, harm);
                budget.is_exhausted
            })
        };
        let failing = [0.5, 0.1, 0.05, 0.01].map(|share| minutes_to_page(Symptom::Errors, share));
        assert_eq!(failing, [Some(1), Some(3), Some(7), None]);
        let slow = |ms: f64| minutes_to_page(Symptom::Latency, ms / (ms + 2_000.0));
        assert_eq!([1_000.0, 300.0, 100.0].map(slow), [Some(3), Some(8), None]);
    }

    #[test]
    fn a_page_ends_when_the_budget_is_whole_again() {
        let mut budget = HarmBudget::exhausted(0);
        budget.charge(Symptom::Latency, 5, 0.01);
        assert!(budget.is_exhausted);
        budget.charge(Symptom::Latency, 20, 0.01);
        assert!(!budget.is_exhausted);
    }
}
