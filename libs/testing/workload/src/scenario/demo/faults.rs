//! What goes wrong in the demo's shop, and when. The history ends with minute 60.

use std::ops::Range;

use super::super::FaultEffect::{self, FailsAtOnce, SlowerByMs};
use super::super::FaultTarget::{self, Replicas, Visits};
use super::super::{RandomSystem, ScenarioFault};
use super::shop::position;

/// Each fault returns after this many minutes. After an hour, it would be taken for a routine job.
const PERIOD_MINUTES: u64 = 100;

/// While `catalog` has a slow release.
const BAD_RELEASE: Range<u64> = 42..82;

/// While `notifications` is behind its queue.
const BACKLOG: Range<u64> = 51..75;

/// They overlap, so that an incident is open at any time.
const FAULTS: [(Range<u64>, &str, FaultEffect, FaultTarget); 6] = [
    (20..27, "cartstore", SlowerByMs(400.0), Visits(1.0)),
    (BAD_RELEASE, "catalog", SlowerByMs(140.0), Visits(1.0)),
    (48..93, "payments", FailsAtOnce, Visits(0.25)),
    (85..115, "search", SlowerByMs(900.0), Replicas(1)),
    (107..136, "api.carrier.example", FailsAtOnce, Visits(0.3)),
    (128..150, "ordersdb", SlowerByMs(250.0), Visits(1.0)),
];

/// How often a fault has returned by `minute`, and the minutes since it last began.
fn occurrence(first: &Range<u64>, minute: u64) -> Option<(u64, u64)> {
    minute.checked_sub(first.start).map(|since| (since / PERIOD_MINUTES, since % PERIOD_MINUTES))
}

/// The minutes since a fault began, unless it is over.
fn age(first: &Range<u64>, minute: u64) -> Option<u64> {
    occurrence(first, minute).map(|(_, age)| age).filter(|age| first.start + age < first.end)
}

pub(super) fn active_in(minute: u64, shop: &RandomSystem) -> Vec<ScenarioFault> {
    let active = FAULTS.into_iter().filter(|(first, ..)| age(first, minute).is_some());
    Vec::from_iter(active.map(|(_, node, effect, target)| ScenarioFault {
        node: position(shop, node),
        is_on_link: false,
        effect,
        target,
        seconds: 0.0..60.0,
        is_gradual: false,
    }))
}

/// Each slow release of `catalog` is followed by one that fixes it.
pub(super) fn version(service: &str, minute: u64) -> String {
    match (service, occurrence(&BAD_RELEASE, minute)) {
        ("catalog", None) => "2.2.4".to_owned(),
        ("catalog", Some((returns, _))) => {
            format!("2.{}.{}", 3 + returns, u8::from(age(&BAD_RELEASE, minute).is_none()))
        }
        _ => format!("1.{}.{}", service.len(), service.bytes().map(u32::from).sum::<u32>() % 7),
    }
}

/// How long a message waits that was sent so many nanoseconds into `minute`. The backlog grows
/// slowly, and is worked off quickly.
pub(super) fn backlog_nanos(consumer: &str, minute: u64, nanos: u64) -> u64 {
    let Some(age) = age(&BACKLOG, minute).filter(|_| consumer == "notifications") else { return 0 };
    let since = age * super::MINUTE_NANOS + nanos;
    let left = ((BACKLOG.end - BACKLOG.start) * super::MINUTE_NANOS).saturating_sub(since);
    (since / 8).min(left / 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn from_the_end_of_the_history_on_some_fault_is_old_enough_for_an_incident() {
        for minute in 60..2_000 {
            let mut ages = FAULTS.iter().filter_map(|(first, ..)| age(first, minute));
            assert!(ages.any(|age| age >= 8), "minute {minute}");
        }
    }

    #[test]
    fn catalog_gets_ever_newer_versions() {
        let versions = [41, 42, 82, 142, 182].map(|minute| version("catalog", minute));
        assert_eq!(versions, ["2.2.4", "2.3.0", "2.3.1", "2.4.0", "2.4.1"]);
    }
}
