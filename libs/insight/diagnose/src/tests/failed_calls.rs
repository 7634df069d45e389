//! The harm of failed calls is what the requests that made them suffered.

use super::recorder::{MinuteRecorder, ONSET, diagnose_hour};
use super::*;
use crate::diagnosis::UserEffect;

impl MinuteRecorder<'_> {
    /// Requests that `web` fails or rejects. With `is_origin`, its visits count so, too.
    fn unsuccessful_requests(&mut self, count: u64, ms: u64, effect: UserEffect, is_origin: bool) {
        let (class, visits) = (self.class.clone(), visit_series(&self.class, "web", "work"));
        for (series, ms, is_bad) in [(request_series(class), ms, true), (visits, 5, is_origin)] {
            self.count(&series, count, ms, is_bad && effect == UserEffect::Failed);
            if is_bad && effect == UserEffect::Rejected {
                self.rollup.stats_mut(self.minute, &series).rejected += count;
            }
        }
    }
}

/// From the onset, half of the calls to the database time out, and their requests have this effect.
fn timeout_causes(effect: UserEffect) -> Vec<Cause> {
    let found = diagnose_hour(|minute| {
        let timeouts = if minute.minute < ONSET { 0 } else { 30 };
        minute.requests("web", "buy", 60 - timeouts, 40);
        minute.gaps(["web", "db"], 60 - timeouts, false);
        minute.unsuccessful_requests(timeouts, 3_040, effect, effect == UserEffect::Rejected);
        minute.count(&gap_series(&minute.class, ["web", "db"], "work"), timeouts, 3_001, true);
        minute.edge(["web", "db"], ConnectionType::Direct, timeouts, true);
    });
    found.causes
}

#[test]
fn the_rejection_that_answers_a_timeout_is_no_second_cause() {
    let causes = timeout_causes(UserEffect::Rejected);
    let [cause] = &causes[..] else { panic!("{causes:#?}") };
    assert_eq!((cause.kind, &*cause.service), (CauseKind::Error, "db"));
    assert_eq!(cause.impact.as_ref().map(|of| of.effect), Some(UserEffect::Rejected));
}

#[test]
fn a_request_that_fails_slowly_counts_as_one_failure() {
    let harm = timeout_causes(UserEffect::Failed)[0].extent.harm.per_request;
    assert!((harm - 0.5).abs() < 0.05, "{harm}");
}

#[test]
fn failures_behind_a_queue_fail_no_requests() {
    let found = diagnose_hour(|minute| {
        let failed = if minute.minute < ONSET { 0 } else { 10 };
        minute.requests("web", "buy", 60 - failed, 40);
        minute.unsuccessful_requests(failed, 40, UserEffect::Failed, true);
        minute.messages(5, |_, _| 0);
        minute.gaps(["mailer", "hook"], 30, minute.minute >= ONSET);
    });
    let [web, hook] = &found.causes[..] else { panic!("{:#?}", found.causes) };
    assert_eq!([&*web.service, &*hook.service], ["web", "hook"]);
    assert_eq!([web, hook].map(|of| of.extent.endpoints.len()), [1, 0]);
    assert_eq!([web, hook].map(|of| of.extent.requests.round()), [100.0, 300.0]);
}
