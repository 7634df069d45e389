//! Which requests count, and how they end.

use super::recorder::{MinuteRecorder, ONSET, diagnose_hour, sentences};
use super::*;

impl MinuteRecorder<'_> {
    /// Requests that `web` serves alone, of which some are rejected.
    fn serve(&mut self, operation: &str, kind: RequestKind, count: u64, ms: u64, rejected: u64) {
        let class = RequestClass { kind, ..endpoint("web", operation) };
        for series in [visit_series(&class, "web", operation), request_series(class)] {
            self.count(&series, count, ms, false);
            let stats = self.rollup.stats_mut(self.minute, &series);
            stats.rejected += rejected;
            stats.classified += count;
            stats.since_v5 += count;
        }
    }
}

#[test]
fn a_rise_in_rejections_is_a_cause_and_their_usual_share_is_none() {
    let diagnose = |usual, now| {
        diagnose_hour(|minute| {
            let rejected = if minute.minute < ONSET { usual } else { now };
            minute.serve("list", RequestKind::User, 100, 20, rejected);
        })
    };
    assert_eq!(diagnose(23, 23).causes, []);
    let found = diagnose(1, 23);
    assert_eq!(found.headline(), "23 % of list requests are rejected in web");
    assert_eq!(sentences(&found.causes), ["web rejects list"]);
    assert_eq!(found.changed.now, Some(0.0), "a rejection is no failure");
}

#[test]
fn rejections_are_faint_if_as_many_requests_are_served_as_ever() {
    let is_faint = |requests| {
        let found = diagnose_hour(|minute| match minute.minute < ONSET {
            true => minute.serve("list", RequestKind::User, 100, 20, 0),
            false => minute.serve("list", RequestKind::User, requests, 20, 30),
        });
        found.causes[0].is_faint
    };
    assert_eq!([is_faint(100), is_faint(130)], [false, true]);
}

#[test]
fn a_crawler_is_no_cause() {
    let found = diagnose_hour(|minute| {
        let crawled = if minute.minute < ONSET { 2 } else { 300 };
        minute.serve("list", RequestKind::User, 100, 20, 0);
        minute.serve("GET", RequestKind::User, crawled, 1, crawled);
    });
    assert_eq!(found.causes, []);
}

#[test]
fn the_first_rejections_that_are_counted_after_an_upgrade_are_no_cause() {
    for knew_rejections in [false, true] {
        let found = diagnose_hour(|minute| {
            let is_upgraded = minute.minute >= ONSET;
            minute.serve("list", RequestKind::User, 100, 20, if is_upgraded { 23 } else { 0 });
            let visits = visit_series(&endpoint("web", "list"), "web", "list");
            let stats = minute.rollup.stats_mut(minute.minute, &visits);
            stats.classified *= u64::from(is_upgraded || knew_rejections);
            stats.since_v5 *= u64::from(is_upgraded && knew_rejections);
        });
        assert_eq!(found.causes, []);
    }
}

#[test]
fn requests_that_take_minutes_only_count_if_they_are_new() {
    let diagnose = |long: Range<Minute>| {
        diagnose_hour(|minute| {
            minute.serve("list", RequestKind::User, 100, 20, 0);
            if long.contains(&minute.minute) {
                minute.serve("list", RequestKind::LongRunning, 20, 400_000, 0);
            }
        })
    };
    // The watches of the last minutes have not ended yet.
    assert_eq!(diagnose(0..ONSET).verdict(), diagnose(0..0).verdict());
    assert_eq!(sentences(&diagnose(ONSET..Minute::MAX).causes), ["web itself got slower"]);
}

#[test]
fn internal_work_only_counts_in_a_service_without_users() {
    let causes = |name: &'static str| {
        let found = diagnose_hour(|minute| {
            minute.serve("list", RequestKind::User, 100, 20, 0);
            let class = RequestClass { kind: RequestKind::Internal, ..endpoint(name, "refresh") };
            let ms = if minute.minute < ONSET { 5 } else { 900 };
            minute.count(&visit_series(&class, name, "refresh"), 60, ms, false);
        });
        found.causes.len()
    };
    assert_eq!([causes("web"), causes("batch")], [0, 1]);
}

#[test]
fn an_endpoint_that_loses_its_users_is_a_cause_unless_it_was_renamed() {
    let causes = |renamed: u64| {
        let found = diagnose_hour(|minute| {
            minute.serve("sync", RequestKind::User, 200 + minute.load(), 20, 0);
            match minute.minute < ONSET {
                true => minute.serve("list", RequestKind::User, minute.load(), 20, 0),
                false if renamed > 0 => minute.serve("index", RequestKind::User, renamed, 20, 0),
                false => {}
            }
        });
        sentences(&found.causes)
    };
    assert_eq!(causes(0), ["list of web has lost its users"]);
    assert_eq!(causes(60), [""; 0]);
}

#[test]
fn a_figure_that_holds_for_one_endpoint_names_it() {
    let found = diagnose_hour(|minute| {
        for (class, count) in [("browse", 300), ("buy", 60)] {
            let calls = if class == "buy" && minute.minute >= ONSET { 20 } else { 1 };
            minute.requests("web", class, count, 10 + 9 * calls);
            minute.calls(["web", "cart"], count * calls);
            let series = call_series(["web", "cart"], ConnectionType::Direct, CallSide::Client);
            minute.count(&series, count * calls, 9, false);
        }
    });
    assert_eq!(found.headline(), "web calls cart 20.0 times per buy, up from 1.0");
}

#[test]
fn a_consumer_that_stops_is_behind_on_all_of_its_queues() {
    let found = diagnose_hour(|minute| {
        minute.requests("web", "buy", 60, 40);
        if minute.minute < ONSET {
            minute.edge(["web", "mailer"], ConnectionType::Messaging, 90, false);
            minute.visits("mailer", 90, 5);
        } else {
            for queue in ["mail", "hooks", "push"] {
                minute.edge(["web", queue], ConnectionType::Messaging, 30, false);
            }
        }
    });
    assert_eq!(found.headline(), "mailer has stopped consuming 3 queues");
}
