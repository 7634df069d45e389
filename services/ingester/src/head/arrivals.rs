//! Counts the spans that arrive, by tenant and minute. They tell the watcher of incidents which
//! sums are worth reading, so an idle tenant costs it nothing. They also tell a new watcher which
//! tenants had live traffic under the previous one.

use std::collections::BTreeMap;
use std::time::Duration;

use clew_model::{TenantId, UnixNanos};
use clew_proto::shard::v1::{ArrivalsResponse, TenantArrivals};
use clew_rollup::{Minute, to_minute};

/// Older spans are not counted, so this is how far back incidents are found.
const HISTORY_MINUTES: u32 = 120;

/// Further tenants are only counted once the others have been taken, or have expired.
const TENANTS_MAX: usize = 10_000;

/// Live arrivals are remembered for so many minutes.
const LIVE_HISTORY_MINUTES: u32 = 15;

/// After a longer time without a watcher, all of Clew may have been down, so earlier traffic says
/// nothing about what should arrive now.
const WATCHER_GAP_MAX: Duration = Duration::from_secs(120);

#[derive(Debug, Default)]
pub(crate) struct ArrivalCounts {
    /// By the minute in which the spans start.
    untaken: BTreeMap<TenantId, BTreeMap<Minute, u64>>,
    /// The spans that arrived in the minute of their start or in the next, by the minute of arrival.
    live: BTreeMap<TenantId, BTreeMap<Minute, u64>>,
    taken_at: Option<UnixNanos>,
}

impl ArrivalCounts {
    /// Counts spans by their start times.
    pub(super) fn add(
        &mut self,
        tenant: &TenantId,
        starts: impl Iterator<Item = u64>,
        now: UnixNanos,
    ) {
        if self.untaken.len() >= TENANTS_MAX && !self.untaken.contains_key(tenant) {
            return;
        }
        let (is_watched, now) = (self.is_watched(now), to_minute(now.0));
        let recent = now.saturating_sub(HISTORY_MINUTES)..=now;
        let counts = self.untaken.entry(tenant.clone()).or_default();
        let mut live_spans = 0;
        let mut minutes = starts.map(to_minute).filter(|minute| recent.contains(minute)).peekable();
        while let Some(minute) = minutes.next() {
            let repeats = std::iter::from_fn(|| minutes.next_if_eq(&minute)).count();
            let spans = 1 + repeats as u64;
            *counts.entry(minute).or_default() += spans;
            if minute + 1 >= now {
                live_spans += spans;
            }
        }
        while counts.len() > HISTORY_MINUTES as usize + 1 {
            counts.pop_first();
        }
        let has_room = self.live.len() < TENANTS_MAX || self.live.contains_key(tenant);
        if is_watched && has_room && live_spans > 0 {
            *self.live.entry(tenant.clone()).or_default().entry(now).or_default() += live_spans;
        }
    }

    fn is_watched(&self, now: UnixNanos) -> bool {
        self.taken_at.is_some_and(|at| now.since(at) <= WATCHER_GAP_MAX)
    }

    /// With `take`, counting starts again.
    pub(super) fn report(&mut self, take: bool, now: UnixNanos) -> ArrivalsResponse {
        if !self.is_watched(now) {
            self.live.clear();
        }
        let minute = to_minute(now.0);
        forget_before(&mut self.untaken, minute.saturating_sub(HISTORY_MINUTES));
        forget_before(&mut self.live, minute.saturating_sub(LIVE_HISTORY_MINUTES));
        let tenants = list_tenants(&self.untaken);
        if !take {
            return ArrivalsResponse { tenants, live: list_tenants(&self.live) };
        }
        self.untaken.clear();
        self.taken_at = Some(now);
        ArrivalsResponse { tenants, live: Vec::new() }
    }
}

fn forget_before(counts: &mut BTreeMap<TenantId, BTreeMap<Minute, u64>>, first: Minute) {
    counts.retain(|_, spans| {
        spans.retain(|minute, _| *minute >= first);
        !spans.is_empty()
    });
}

fn list_tenants(counts: &BTreeMap<TenantId, BTreeMap<Minute, u64>>) -> Vec<TenantArrivals> {
    counts
        .iter()
        .map(|(tenant, spans)| TenantArrivals { tenant: tenant.to_string(), spans: spans.clone() })
        .collect()
}

#[cfg(test)]
mod tests {
    use clew_rollup::MINUTE_NANOS;

    use super::*;

    #[test]
    fn recent_spans_are_reported_until_they_are_taken() {
        let at = |minute: u64| minute * MINUTE_NANOS + 1;
        let (mut counts, now) = (ArrivalCounts::default(), UnixNanos(at(500)));
        counts.add(&TenantId::single(), [500, 500, 3, 400, 900, 500].into_iter().map(at), now);
        for take in [false, true] {
            assert_eq!(
                counts.report(take, now).tenants[0].spans,
                BTreeMap::from([(400, 1), (500, 3)])
            );
        }
        assert!(counts.report(true, now).tenants.is_empty());
    }

    #[test]
    fn live_arrivals_outlast_a_failover_but_not_a_long_time_without_a_watcher() {
        let at = |minute: u64| minute * MINUTE_NANOS + 1;
        let mut counts = ArrivalCounts::default();
        for minute in 500..503 {
            let (starts, now) = ([minute, minute - 1, minute - 9], UnixNanos(at(minute)));
            counts.add(&TenantId::single(), starts.into_iter().map(at), now);
            counts.report(true, now);
        }
        let response = counts.report(false, UnixNanos(at(503)));
        assert!(response.tenants.is_empty());
        assert_eq!(response.live[0].spans, BTreeMap::from([(501, 2), (502, 2)]));
        assert!(counts.report(false, UnixNanos(at(505))).live.is_empty());
    }
}
