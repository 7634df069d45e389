//! Changes that look like a fault of their own, but are none.

use clew_rollup::OVERFLOW_NAME;

use super::recorder::{ONSET, WINDOW, causes_from, diagnose_hour, sentences};
use super::*;

#[test]
fn users_who_wait_send_fewer_requests() {
    let found = causes_from(ONSET, |minute, load| {
        minute.requests("web", "buy", load / 5, 1_040);
        minute.calls(["web", "cart"], load / 5);
        minute.gaps(["cart", "stock"], load / 5, false);
        minute.visits("stock", load / 5, 1_005);
    });
    assert_eq!(sentences(&found), ["stock itself got slower"]);
}

#[test]
fn long_requests_that_have_not_ended_are_no_drop() {
    let causes = |ms: u64| {
        let found = diagnose_hour(|minute| {
            minute.shop(60, 60);
            let ended = if minute.minute < WINDOW.end - 5 { 40 } else { 0 };
            minute.requests("reports", "build", ended, ms);
        });
        found.causes.len()
    };
    assert_eq!([causes(50), causes(300_000)], [1, 0]);
}

#[test]
fn expensive_requests_are_no_cause_if_only_the_others_got_fewer() {
    let found = diagnose_hour(|minute| {
        minute.requests("web", "export", 40, 2_000);
        minute.requests("web", "buy", if minute.minute < ONSET { 400 } else { 40 }, 20);
    });
    assert_eq!(sentences(&found.causes), ["web gets fewer requests"]);
}

#[test]
fn a_cache_that_takes_the_quick_calls_makes_no_service_slower() {
    let found = diagnose_hour(|minute| {
        minute.requests("web", "buy", 100, 100);
        minute.calls(["web", "cart"], if minute.minute < ONSET { 70 } else { 0 });
        minute.gaps(["web", "cart"], 30, false);
        minute.visits("cart", 30, 200);
        minute.requests("web", "browse", 300, 20);
        minute.calls(["web", "cart"], 300);
    });
    assert_eq!(sentences(&found.causes), [""; 0]);
}

#[test]
fn an_operation_that_loses_its_name_to_a_limit_is_no_slower() {
    let found = diagnose_hour(|minute| {
        minute.shop(60, 60);
        let slow = if minute.minute < ONSET { "report" } else { OVERFLOW_NAME };
        for (operation, ms) in [(OVERFLOW_NAME, 5), (slow, 300)] {
            minute.count(&visit_series(&minute.class, "stock", operation), 30, ms, false);
        }
    });
    assert_eq!(sentences(&found.causes), [""; 0]);
}

#[test]
fn a_backlog_comes_before_the_slow_consumer_even_while_it_is_short() {
    let found = diagnose_hour(|minute| {
        minute.shop(60, 60);
        match minute.minute < ONSET {
            true => minute.messages(5, |_, _| 0),
            false => minute.messages(5_000, |_, number| 3_000 + number * 300),
        }
    });
    assert_eq!(found.causes[0].kind, CauseKind::Queue);
}

#[test]
fn messages_that_are_always_late_are_no_backlog_when_the_first_arrive() {
    let found = diagnose_hour(|minute| {
        let Some(age) = minute.minute.checked_sub(WINDOW.end - 24) else { return };
        minute.shop(60, 60);
        minute.messages(5, |_, number| if age >= 9 && number < 4 { 540_000 } else { 0 });
    });
    assert_eq!(sentences(&found.causes), [""; 0]);
}

#[test]
fn messages_that_await_their_consumer_are_no_additional_calls() {
    let has_more_calls = |delivered_at_the_end: u64| {
        let found = diagnose_hour(|minute| {
            let is_last = minute.minute == WINDOW.end - 1;
            let (delivered, queued) = if is_last { (delivered_at_the_end, 30) } else { (60, 0) };
            minute.requests("web", "buy", 60, if is_last { 80 } else { 40 });
            minute.visits("mailer", 60, 5);
            minute.gaps(["web", "mails"], queued, false);
            for (receiver, count) in [("mailer", delivered), ("mails", queued)] {
                let series =
                    call_series(["web", receiver], ConnectionType::Messaging, CallSide::Client);
                minute.count(&series, count, 30, false);
            }
        });
        found.causes.iter().any(|cause| cause.kind == CauseKind::MoreCalls)
    };
    assert!(!has_more_calls(30));
    assert!(has_more_calls(60), "these messages are sent in addition");
}

#[test]
fn a_few_requests_that_repeat_a_failure_are_no_outage() {
    let causes = |repeated: u64| {
        let found = diagnose_hour(|minute| {
            minute.shop(60, 60);
            let series = visit_series(&minute.class, "audit", "work");
            minute.count(&series, 9, 5, false);
            minute.count(&series, 1, 5, true);
            if minute.minute >= WINDOW.end - 3 {
                minute.count(&series, 90, 5, false);
                minute.count(&series, 50, 5, true);
                minute.rollup.stats_mut(minute.minute, &series).repeated += repeated;
            }
        });
        found.causes.len()
    };
    assert_eq!([causes(0), causes(138)], [1, 0]);
}

#[test]
fn one_request_that_repeats_a_failure_in_a_rare_operation_is_no_outage() {
    let causes = |repeated: u64| {
        let found = diagnose_hour(|minute| {
            minute.shop(60, 60);
            let [common, rare] =
                ["list", "get"].map(|operation| visit_series(&minute.class, "audit", operation));
            minute.count(&common, 50, 5, false);
            minute.count(&common, 1, 5, true);
            minute.count(&rare, 2, 5, false);
            if minute.minute == WINDOW.end - 1 {
                minute.count(&rare, 15, 5, true);
                minute.rollup.stats_mut(minute.minute, &rare).repeated += repeated;
            }
        });
        found.causes.len()
    };
    assert_eq!([causes(0), causes(14)], [1, 0]);
}

#[test]
fn retries_that_a_consumer_schedules_are_no_backlog() {
    let kinds = |sends_to_itself: bool| {
        let found = diagnose_hour(|minute| {
            let failed = if minute.minute < ONSET { 0 } else { 20 };
            minute.shop(60, 60);
            minute.messages(5, |_, number| if number < failed { 30_000 + number * 900 } else { 0 });
            minute.gaps(["mailer", "hook"], 30 - failed, false);
            minute.gaps(["mailer", "hook"], failed, true);
            if sends_to_itself {
                // The source of its messages.
                minute.edge(["mailer", "web"], ConnectionType::Messaging, 5, false);
            }
        });
        Vec::from_iter(found.causes.into_iter().map(|of| of.kind))
    };
    assert_eq!(kinds(true), [CauseKind::Error]);
    assert!(kinds(false).contains(&CauseKind::Queue));
}
