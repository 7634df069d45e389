//! Decides when a fault has done enough harm for a page: a large one at once, and a small one only if
//! it lasts.

use clew_diagnose::thresholds::UNHEALTHY_RATE;
use clew_diagnose::{Cause, HarmLevel, Symptom, UserHarm};
use clew_rollup::Minute;
use serde::{Deserialize, Serialize};

/// Harm is clearly worse than another if it is greater by this factor. Less does not change a headline, end
/// a mute or an acceptance, or call for a new diagnosis.
pub(crate) const CLEARLY_WORSE: f64 = 2.0;

/// The present state of a fault is that of at least so many of its latest minutes.
pub(crate) const PRESENT_MINUTES: u32 = 3;

/// Growth counts from so many standard deviations on.
const DEVIATIONS_MIN: f64 = 6.0;

/// Like a burn rate alert: harm below `tolerated` never pages, and the excess adds up to `size`.
struct BudgetLimits {
    tolerated: f64,
    size: f64,
}

/// 10 % of failures page in three minutes, 5 % in seven, and 2 % in half an hour.
const FAILURE_LIMITS: BudgetLimits = BudgetLimits { tolerated: UNHEALTHY_RATE, size: 0.26 };

/// A second pages in three minutes, 300 ms in eight, and 100 ms never. Deploys and autoscaling stay
/// below that.
const DELAY_LIMITS: BudgetLimits = BudgetLimits { tolerated: 0.05, size: 0.6 };

const fn limits_of(symptom: Symptom) -> BudgetLimits {
    match symptom {
        Symptom::Errors => FAILURE_LIMITS,
        Symptom::Latency | Symptom::Traffic | Symptom::Tokens => DELAY_LIMITS,
    }
}

/// The share of a budget that a minute spends by one symptom. It is negative if that is tolerated.
fn excess(harm: UserHarm, symptom: Symptom) -> f64 {
    let BudgetLimits { tolerated, size } = limits_of(symptom);
    (harm.of(symptom) - tolerated) / size
}

/// The same by the worse symptom. `None` if both are tolerated.
fn spending(harm: UserHarm) -> Option<f64> {
    Some(excess(harm, Symptom::Errors).max(excess(harm, Symptom::Latency))).filter(|of| *of > 0.0)
}

/// Whether a cause may page if it lasts.
pub(crate) fn is_harmful(cause: &Cause) -> bool {
    spending(cause.possible_harm()).is_some() || cause.has_stopped()
}

/// Whether harm has grown by `factor`, and by more than chance.
pub(crate) fn has_grown(before: HarmLevel, now: HarmLevel, factor: f64) -> bool {
    let by_chance =
        1.0 + DEVIATIONS_MIN / (f64::from(PRESENT_MINUTES) * before.per_minute).max(1.0).sqrt();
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
    pub(crate) fn charge(&mut self, symptom: Symptom, minute: Minute, harm: UserHarm) {
        // An outage lasts until its traffic is back.
        if minute < self.counted_until || symptom == Symptom::Traffic {
            return;
        }
        let BudgetLimits { tolerated, size } = limits_of(symptom);
        let leaked = f64::from(minute - self.counted_until) * tolerated;
        self.spent = (self.spent - leaked / size).max(0.0);
        self.is_exhausted &= self.spent > 0.0;
        let spending = spending(harm);
        self.spent = (self.spent + spending.unwrap_or(excess(harm, symptom))).clamp(0.0, 1.0);
        self.is_exhausted = self.spent >= 1.0 || self.is_exhausted && self.spent > 0.0;
        self.counted_until = minute + 1;
        if spending.is_some() {
            self.harmful_until = minute + 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use clew_diagnose::delay_harm;

    use super::*;

    #[test]
    fn large_harm_pages_at_once_and_small_harm_only_if_it_lasts_whatever_its_cause() {
        for cause in [Symptom::Errors, Symptom::Latency] {
            let minutes_to_page = |harm| {
                let mut budget = HarmBudget::default();
                (1..=1_000).find(|minute| {
                    budget.charge(cause, *minute, harm);
                    budget.is_exhausted
                })
            };
            let failing = |share| minutes_to_page(UserHarm::new(Symptom::Errors, share));
            assert_eq!([0.5, 0.1, 0.05, 0.01].map(failing), [Some(1), Some(3), Some(7), None]);
            let slow = |ms| minutes_to_page(UserHarm::new(Symptom::Latency, delay_harm(1.0, ms)));
            assert_eq!([1_000.0, 300.0, 100.0].map(slow), [Some(3), Some(8), None]);
        }
    }

    #[test]
    fn a_page_ends_when_the_budget_is_whole_again() {
        let (mut budget, slight) =
            (HarmBudget::exhausted(0), UserHarm::new(Symptom::Latency, 0.01));
        budget.charge(Symptom::Latency, 5, slight);
        assert!(budget.is_exhausted);
        budget.charge(Symptom::Latency, 20, slight);
        assert!(!budget.is_exhausted);
    }
}
