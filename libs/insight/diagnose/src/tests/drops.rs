//! Drops in traffic, backlogs and affected requests in a simulated shop, and what only looks like
//! them.

use super::recorder::{MinuteRecorder, ONSET, WINDOW, causes_from, diagnose_hour, sentences};
use super::*;

#[test]
fn only_the_topmost_service_of_a_drop_is_named() {
    let found = causes_from(ONSET, |minute, load| minute.shop(load, load / 5));
    assert_eq!(sentences(&found), ["cart gets fewer requests from web"]);
    assert_eq!((found[0].minutes.clone(), found[0].exclusive_share), (ONSET..WINDOW.end, 1.0));
    let series = found[0].series.as_ref().unwrap();
    assert_eq!((series.onset, series.values.last()), (Some(ONSET), Some(&None)));
    let found = causes_from(ONSET, |minute, load| minute.shop(load / 4, load / 4));
    assert_eq!(sentences(&found), ["web gets fewer requests"]);
    // Few requests are left, and by chance none of them has a cart.
    let found = diagnose_hour(|minute| match minute.minute < WINDOW.end - 2 {
        true => minute.shop(60, 20),
        false => minute.shop(10, 0),
    });
    assert_eq!(sentences(&found.causes), ["web gets fewer requests"]);
}

#[test]
fn a_service_that_refuses_calls_has_vanished_at_once() {
    for address in ["cart", "cart.shop:80"] {
        let found = causes_from(WINDOW.end - 1, |minute, load| {
            minute.shop(load * 3, 0);
            minute.gaps(["web", address], load * 3, true);
        });
        assert_eq!((&*found[0].service, found.len()), ("cart", 2));
        assert!(sentences(&found).contains(&"cart has vanished: calls to it fail".to_owned()));
    }
}

#[test]
fn late_spans_are_no_drop_but_missing_ones_are() {
    let unmatched = |minute: &mut MinuteRecorder<'_>, load| {
        minute.shop(load, 0);
        minute.gaps(["web", "cart"], load, false);
    };
    assert_eq!(causes_from(WINDOW.end - 3, unmatched), []);
    assert_eq!(sentences(&causes_from(WINDOW.end - 4, unmatched)), ["spans of cart are missing"]);
    let uncalled = causes_from(ONSET, |minute, load| minute.shop(load, 0));
    assert_eq!(uncalled[0].headline(), "cart is no longer called");
}

#[test]
fn a_drop_that_follows_from_failures_or_a_new_name_is_no_cause() {
    let failing = causes_from(ONSET, |minute, load| {
        minute.shop(load, 0);
        minute.gaps(["web", "login"], load, true);
    });
    let renamed = causes_from(ONSET, |minute, load| {
        minute.shop(load, 0);
        minute.calls(["web", "basket"], load);
        minute.calls(["basket", "stock"], load);
    });
    assert_eq!(sentences(&failing), ["calls to login from web fail"]);
    assert_eq!(renamed, []);
}

#[test]
fn growth_peaks_jobs_and_evenings_are_no_drops() {
    let loads: [fn(u64) -> u64; 5] = [
        |at| if at < 50 { 60 } else { 200 },
        |at| if (35..50).contains(&at) { 200 } else { 60 },
        |at| if at % 25 < 15 { 100 } else { 0 },
        |at| 300 - 4 * at,
        |at| if at == 59 { 3 } else { 60 },
    ];
    for (number, load) in loads.iter().enumerate() {
        let found = diagnose_hour(|minute| {
            minute.shop(60, 60);
            minute.requests("job", "run", load(u64::from(minute.minute - WINDOW.start)), 40);
        });
        assert_eq!(found.causes, [], "load {number}");
    }
}

#[test]
fn none_of_a_thousand_services_drops_by_chance() {
    let state = std::cell::Cell::new(0);
    let found = diagnose_hour(|minute| {
        for number in 0..1_000 {
            state.set(state.get() + 1);
            // Binomial, with a mean of 8.
            let bits =
                [0, 1 << 40, 2 << 40].map(|salt| clew_model::hash::splitmix64(state.get() + salt));
            let count = (bits[0] & bits[1] & bits[2]).count_ones();
            minute.visits(&format!("service-{number}"), count.into(), 5);
        }
    });
    assert_eq!(found.causes, []);
}

#[test]
fn the_end_of_all_traffic_is_stated_plainly() {
    let found = diagnose_hour(|minute| match minute.minute {
        ..ONSET => minute.shop(60, 60),
        ONSET => minute.shop(20, 10),
        _ => {}
    });
    let verdict = found.verdict();
    assert!(
        verdict.starts_with("all traffic stopped, and no spans have arrived for 9 minutes"),
        "{verdict}"
    );
    let empty = diagnose_hour(|_| {});
    assert_eq!((empty.changed.minutes.clone(), &empty.overview.series), (WINDOW, &None));
    assert!(empty.verdict().contains("check the time range"));
}

#[test]
fn a_consumer_that_stops_leaves_messages_in_its_queue() {
    let consumed = |sent: u64| {
        let record = |minute: &mut MinuteRecorder<'_>| {
            let (sent, consumed) = if minute.minute < ONSET { (60, 60) } else { (sent, 0) };
            minute.shop(60, 60);
            minute.edge(["web", "mails"], ConnectionType::Messaging, sent, false);
            minute.requests("mailer", "send", consumed, 9);
            minute.edge(["mails", "mailer"], ConnectionType::Messaging, consumed, false);
        };
        sentences(&diagnose_hour(record).causes)
    };
    assert_eq!(
        consumed(60),
        ["messages wait in queue mails for consumer mailer, which has stopped consuming"]
    );
    assert!(!consumed(0).iter().any(|sentence| sentence.contains("wait")));
}

/// The cause if the message with each number in each minute waits `lag_ms(minute, number)`.
fn backlog(lag_ms: impl Fn(Minute, u64) -> u64) -> Option<Cause> {
    let record = |minute: &mut MinuteRecorder<'_>| {
        minute.shop(60, 60);
        minute.messages(5, &lag_ms);
    };
    diagnose_hour(record).causes.pop()
}

#[test]
fn a_growing_lag_is_found_even_in_one_partition() {
    let growing = |minute: Minute, number: u64| {
        minute.checked_sub(ONSET).map_or(0, |late| 4_000 + u64::from(late) * 10_000 + number * 300)
    };
    let found = backlog(growing).unwrap();
    assert_eq!((found.minutes, found.affected.unwrap().requests), (ONSET..WINDOW.end, 300));
    assert!((13.0..16.0).contains(&found.each.0) && (96e3..101e3).contains(&found.each.1));
    let partial =
        backlog(|minute, number| if number % 5 == 0 { growing(minute, number) } else { 0 });
    assert!(partial.unwrap().each.1 > 90e3);
}

#[test]
fn skew_batches_and_delayed_messages_are_no_lag() {
    let lags: [fn(Minute, u64) -> u64; 6] = [
        |_, _| 40_000,
        |minute, _| if minute >= ONSET { 1_500 } else { 0 },
        |minute, _| if minute >= ONSET { 6_000 } else { 0 },
        |minute, number| if minute % 15 < 2 { number * 2_000 } else { 0 },
        |minute, number| (u64::from(minute) * 7 + number * 13) % 30 * 1_000,
        |minute, number| if minute == ONSET && number < 3 { 60_000 } else { 0 },
    ];
    for (number, lag) in lags.iter().enumerate() {
        assert_eq!(backlog(lag), None, "lag {number}");
    }
}

#[test]
fn the_affected_endpoint_is_the_one_that_the_cause_slows_down() {
    let found = diagnose_hour(|minute| {
        let added = if minute.minute < ONSET { 0 } else { 200 };
        // The slowest requests got faster at the same time.
        minute.requests("web", "export", 5, 3_000 - 10 * added);
        minute.visits("cart", 1, 5);
        minute.requests("web", "buy", 40, 40);
        minute.requests("web", "buy", 20, 40 + added);
        minute.visits("cart", 20, 5 + added);
        // No request waits for this service.
        minute.requests("web", "browse", 60, 30);
        minute.visits("audit", 15, 5 + added);
    });
    let affected = Vec::from_iter(found.causes.iter().map(|cause| cause.affected.clone().unwrap()));
    let names = Vec::from_iter(affected.iter().map(|of| (&*of.service, &*of.operation, of.figure)));
    assert_eq!(names, [("web", "buy", RequestMetric::P90), ("audit", "work", RequestMetric::P50)]);
    assert!(affected[0].now > 5.0 * affected[0].before && affected[0].requests == 600);
    let series = found.causes[0].series.as_ref().unwrap();
    assert_eq!((series.start, series.step, series.values.len()), (WINDOW.start, 1, 60));
    assert_eq!(
        (series.values[49], series.values[50]),
        (Some(series.baseline), Some(affected[0].now))
    );
    let sum: f64 = found.causes.iter().map(|cause| cause.exclusive_share).sum();
    assert!((sum - 1.0).abs() < 1e-9);
    assert_eq!(found.verdict(), "cart itself got slower; audit itself got slower");
}

#[test]
fn a_backlog_and_its_slow_consumer_are_both_named() {
    let found = diagnose_hour(|minute| {
        minute.shop(60, 60);
        match minute.minute < ONSET {
            true => minute.messages(5, |_, _| 0),
            false => minute.messages(2_000, |_, number| 20_000 + number * 900),
        }
    });
    let expected = ["messages wait in a queue for consumer mailer", "mailer itself got slower"];
    assert_eq!(sentences(&found.causes), expected);
    assert_eq!(found.causes.iter().map(|cause| cause.exclusive_share).sum::<f64>(), 1.0);
}

#[test]
fn a_few_failing_requests_come_before_many_messages_that_are_minutes_late() {
    let found = diagnose_hour(|minute| {
        let (failed, lag_ms) = if minute.minute < ONSET { (0, 0) } else { (10, 200_000) };
        minute.shop(50, 50);
        minute.messages(5, |_, number| lag_ms + number * lag_ms / 100);
        let class = minute.class.clone();
        minute.count(&request_series(class.clone()), failed, 40, true);
        minute.count(&visit_series(&class, "web", "work"), failed, 5, true);
    });
    let kinds = Vec::from_iter(found.causes.iter().map(|cause| cause.kind));
    assert_eq!(kinds, [CauseKind::Error, CauseKind::Queue]);
    assert!(found.causes[0].harm > found.causes[1].harm);
}

#[test]
fn what_failed_requests_no_longer_reach_has_not_vanished() {
    let services = |fails: bool| {
        let found = diagnose_hour(|minute| {
            minute.shop(60, 60);
            minute.gaps(["web", "bank"], 20, fails && minute.minute >= ONSET);
            minute.calls(["stock", "mail"], if minute.minute < ONSET { 20 } else { 0 });
        });
        Vec::from_iter(found.causes.into_iter().map(|of| of.service))
    };
    assert_eq!(services(false), ["mail".into()]);
    assert_eq!(services(true), ["bank".into()]);
}

#[test]
fn a_service_whose_quick_requests_stay_away_is_not_slower() {
    let services = |ms_now: u64| {
        let found = diagnose_hour(|minute| {
            let (load, is_before) = (minute.load(), minute.minute < ONSET);
            minute.shop(load, if is_before { load } else { 0 });
            minute.gaps(["web", "stock"], load, false);
            minute.visits("stock", load, if is_before { 30 } else { ms_now });
        });
        Vec::from_iter(found.causes.into_iter().map(|of| of.service))
    };
    assert_eq!(services(30), ["cart".into()]);
    assert_eq!(services(90), ["cart".into(), "stock".into()]);
}

#[test]
fn failing_health_checks_are_no_cause() {
    for (kind, causes) in
        [(RequestKind::HealthCheck, 0), (RequestKind::Polling, 0), (RequestKind::User, 1)]
    {
        let found = diagnose_hour(|minute| {
            minute.shop(60, 60);
            minute.class.kind = kind;
            minute.gaps(["cart", "redis"], 60, minute.minute >= ONSET);
        });
        assert_eq!(found.causes.len(), causes, "{kind:?}");
    }
}

#[test]
fn a_node_that_the_upgrade_renames_is_no_cause_until_it_changes() {
    let causes = |old_kind: RequestKind, outage: Minute| {
        let found = diagnose_hour(|minute| {
            let (kind, name) = if minute.minute < ONSET {
                (old_kind, "redis")
            } else {
                (RequestKind::User, "cache")
            };
            minute.class = RequestClass { kind, ..endpoint("web", "buy") };
            minute.count(&request_series(minute.class.clone()), 60, 40, false);
            minute.visits("web", 60, 5);
            minute.gaps(["web", name], 55, minute.minute >= outage);
            minute.gaps(["web", name], 5, true);
        });
        Vec::from_iter(found.causes.into_iter().map(|of| of.minutes.start))
    };
    assert_eq!(causes(RequestKind::User, Minute::MAX), [ONSET]);
    assert_eq!(causes(RequestKind::Unclassified, Minute::MAX), [0; 0]);
    assert_eq!(causes(RequestKind::Unclassified, ONSET + 6), [ONSET + 6]);
}

#[test]
fn what_lasts_comes_before_what_is_over() {
    let found = diagnose_hour(|minute| {
        minute.shop(60, 60);
        minute.gaps(["web", "login"], 60, (1_020..1_035).contains(&minute.minute));
        minute.gaps(["cart", "redis"], 10, minute.minute >= ONSET);
    });
    let expected =
        "calls to redis from cart fail; calls to login from web failed from 17:00 to 17:15 UTC";
    assert_eq!(found.verdict(), expected);
}
