//! What users feel behind a proxy, and faults that only look related.

use super::recorder::{MinuteRecorder, ONSET, diagnose_hour};
use super::*;
use crate::diagnosis::UserEffect;

impl MinuteRecorder<'_> {
    /// Requests that `proxy` passes on to `app`, which asks its cache.
    fn forward(&mut self, count: u64, cache_ms: u64) {
        self.requests("proxy", "GET /items", count, 12 + cache_ms);
        self.whole_calls(["proxy", "app"], count, (1, 6 + cache_ms), false);
        self.visits("app", count, 5);
        self.whole_calls(["app", "cache"], count, (cache_ms, cache_ms), false);
    }

    /// Calls with their time on the way, and in all.
    fn whole_calls(&mut self, ends: [&str; 2], count: u64, (gap_ms, ms): (u64, u64), failed: bool) {
        for side in [CallSide::Client, CallSide::Server] {
            self.count(&call_series(ends, ConnectionType::Direct, side), count, ms, failed);
        }
        self.count(&gap_series(&self.class, ends, "work"), count, gap_ms, failed);
    }

    /// Requests whose call to `app` is refused.
    fn refuse(&mut self, count: u64) {
        self.class = endpoint("proxy", "GET /items");
        self.count(&request_series(self.class.clone()), count, 2, true);
        self.visits("proxy", count, 1);
        self.whole_calls(["proxy", "app"], count, (1, 1), true);
    }

    /// Requests for which `proxy` has no route. They fail, or are rejected.
    fn answer_unrouted(&mut self, count: u64, effect: UserEffect) {
        let class = endpoint("proxy", "GET");
        for series in [visit_series(&class, "proxy", "GET"), request_series(class)] {
            self.count(&series, count, 1, effect == UserEffect::Failed);
            if effect == UserEffect::Rejected {
                self.rollup.stats_mut(self.minute, &series).rejected += count;
            }
        }
    }
}

#[test]
fn an_outage_has_the_same_verdict_at_whatever_second_it_begins() {
    for effect in [UserEffect::Failed, UserEffect::Rejected] {
        for (second, refused_seconds) in (0..60).step_by(10).flat_map(|at| [(at, 0), (at, 20)]) {
            // A request a second. The cache hangs for 25 seconds, and then the application stops.
            let found = diagnose_hour(|minute| {
                let start = (i64::from(minute.minute) - i64::from(ONSET)) * 60 - second;
                let count = |ages: Range<i64>| {
                    (start..start + 60).filter(|age| ages.contains(age)).count() as u64
                };
                minute.forward(count(i64::MIN..0), 1);
                minute.forward(count(0..25), 5_900);
                minute.refuse(count(25..25 + refused_seconds));
                minute.answer_unrouted(count(25 + refused_seconds..i64::MAX), effect);
            });
            let case =
                format!("{effect:?} at {second} after {refused_seconds}: {}", found.verdict());
            let causes = Vec::from_iter(found.causes.iter().map(|of| (of.kind, &*of.service)));
            let blamed = if refused_seconds > 0 { "app" } else { "proxy" };
            assert_eq!(causes, [(CauseKind::Error, blamed), (CauseKind::Call, "cache")], "{case}");
            assert_eq!(found.causes[0].stopped.as_deref(), Some("app"), "{case}");
            let impact = found.causes[0].impact.as_ref().unwrap();
            assert_eq!(
                (&*impact.service.name, impact.effect, impact.share),
                ("proxy", effect, 1.0),
                "{case}"
            );
        }
    }
}

#[test]
fn a_service_that_still_serves_some_requests_has_not_stopped() {
    let found = diagnose_hour(|minute| {
        let refused = if minute.minute < ONSET { 0 } else { 40 };
        minute.forward(60 - refused, 1);
        minute.refuse(refused);
    });
    assert_eq!((&*found.causes[0].service, &found.causes[0].stopped), ("app", &None));
}

#[test]
fn a_cohort_has_its_own_duration_although_all_others_drift() {
    let found = diagnose_hour(|minute| match minute.minute < ONSET {
        true => minute.forward(100, 3),
        false => {
            [(95, 5), (5, 1_500)].into_iter().for_each(|(count, ms)| minute.forward(count, ms))
        }
    });
    let tail = found.causes[0].slow_tail.unwrap();
    assert!((tail.share - 0.05).abs() < 1e-9 && (tail.ms - 1_500.0).abs() < 30.0, "{tail:?}");
}

#[test]
fn a_few_milliseconds_now_and_then_are_no_cause() {
    let causes = |slow_ms| {
        let found = diagnose_hour(|minute| {
            let slow = if minute.minute < ONSET { 0 } else { 15 };
            minute.forward(100 - slow, 13);
            minute.forward(slow, slow_ms);
        });
        found.causes.len()
    };
    assert_eq!([causes(36), causes(236)], [0, 1]);
}

#[test]
fn two_slow_dependencies_are_not_their_callers_fault_if_they_began_apart() {
    let found = diagnose_hour(|minute| {
        let [cache, stock] = [ONSET - 10, ONSET].map(|at| if minute.minute < at { 2 } else { 400 });
        minute.forward(60, cache);
        minute.whole_calls(["app", "stock"], 60, (stock, stock), false);
    });
    let mut causes = Vec::from_iter(found.causes.iter().map(|of| &*of.service));
    causes.sort_unstable();
    assert_eq!(causes, ["cache", "stock"]);
    assert!(found.causes.iter().map(|of| of.exclusive_share).sum::<f64>() <= 1.0 + 1e-9);
}
