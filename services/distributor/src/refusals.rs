//! Remembers whose spans Clew has lately refused through no fault of their senders. Heartbeats report
//! these tenants, so that the watcher does not take their missing spans for an outage.

use std::collections::BTreeMap;
use std::time::Duration;

use clew_model::TenantId;
use clew_proto::metastore::v1::TenantRefusals;
use parking_lot::Mutex;

/// The current minute and the five before it.
const WINDOW_MINUTES: usize = 6;

/// Tenant IDs come from clients. Further tenants are not counted until others have gone quiet.
const TENANTS_MAX: usize = 10_000;

/// Heartbeats are sent every second, and must stay small.
const REPORTED_TENANTS_MAX: usize = 256;

#[derive(Debug, Clone, Copy, Default)]
struct MinuteExports {
    minute: u64,
    accepted: u64,
    refused: u64,
}

/// Counts the recent export requests of each tenant. All times are on the monotonic clock.
#[derive(Debug, Default)]
pub(crate) struct RefusalTracker {
    tenants: Mutex<BTreeMap<TenantId, [MinuteExports; WINDOW_MINUTES]>>,
}

impl RefusalTracker {
    pub(crate) fn record(&self, tenant: &TenantId, is_refused: bool, now: Duration) {
        let mut tenants = self.tenants.lock();
        if tenants.len() >= TENANTS_MAX && !tenants.contains_key(tenant) {
            return;
        }
        let minute = now.as_secs() / 60;
        let slot = (minute % WINDOW_MINUTES as u64) as usize;
        let exports = &mut tenants.entry(tenant.clone()).or_default()[slot];
        if exports.minute != minute {
            *exports = MinuteExports { minute, ..MinuteExports::default() };
        }
        exports.accepted += u64::from(!is_refused);
        exports.refused += u64::from(is_refused);
    }

    /// The tenants with refusals, those with the largest share first. Forgets idle tenants.
    pub(crate) fn report(&self, now: Duration) -> Vec<TenantRefusals> {
        let oldest = (now.as_secs() / 60).saturating_sub(WINDOW_MINUTES as u64 - 1);
        let mut report = Vec::new();
        self.tenants.lock().retain(|tenant, minutes| {
            let recent = || minutes.iter().filter(|exports| exports.minute >= oldest);
            let refused: u64 = recent().map(|exports| exports.refused).sum();
            let requests = refused + recent().map(|exports| exports.accepted).sum::<u64>();
            if refused > 0 {
                report.push(TenantRefusals { tenant: tenant.to_string(), requests, refused });
            }
            requests > 0
        });
        let share = |of: &TenantRefusals| of.refused as f64 / of.requests as f64;
        report.sort_by(|a, b| share(b).total_cmp(&share(a)));
        report.truncate(REPORTED_TENANTS_MAX);
        report
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tenant(name: &str) -> TenantId {
        TenantId::parse(name).unwrap()
    }

    #[test]
    fn refusals_are_reported_for_five_minutes() {
        let (tracker, at) = (RefusalTracker::default(), Duration::from_secs);
        tracker.record(&tenant("healthy"), false, at(10));
        tracker.record(&tenant("shop"), true, at(50));
        tracker.record(&tenant("shop"), false, at(70));
        let expected = TenantRefusals { tenant: "shop".to_owned(), requests: 2, refused: 1 };
        assert_eq!(tracker.report(at(350)), [expected]);
        tracker.record(&tenant("shop"), false, at(360));
        assert!(tracker.report(at(360)).is_empty());
        assert_eq!(tracker.tenants.lock().len(), 1);
    }

    #[test]
    fn tenants_are_limited_and_the_worst_are_reported() {
        let tracker = RefusalTracker::default();
        tracker.record(&tenant("worst"), true, Duration::ZERO);
        for number in 0..TENANTS_MAX {
            for is_refused in [false, true] {
                tracker.record(&tenant(&format!("t{number}")), is_refused, Duration::ZERO);
            }
        }
        assert_eq!(tracker.tenants.lock().len(), TENANTS_MAX);
        let report = tracker.report(Duration::ZERO);
        assert_eq!((report.len(), report[0].tenant.as_str()), (REPORTED_TENANTS_MAX, "worst"));
    }
}
