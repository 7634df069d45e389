//! Counts the spans that arrive, by tenant and minute. They tell the watcher of incidents which
//! sums are worth reading, so an idle tenant costs it nothing.

use std::collections::BTreeMap;

use clew_model::{TenantId, UnixNanos};
use clew_proto::shard::v1::{ArrivalsResponse, TenantArrivals};
use clew_rollup::{Minute, to_minute};

/// Older spans are not counted, so this is how far back incidents are found.
const HISTORY_MINUTES: u32 = 120;

/// Further tenants are only counted once the others have been taken, or have expired.
const TENANTS_MAX: usize = 10_000;

#[derive(Debug, Default)]
pub(crate) struct ArrivalCounts(BTreeMap<TenantId, BTreeMap<Minute, u64>>);

impl ArrivalCounts {
    /// Counts spans by their start times.
    pub(super) fn add(
        &mut self,
        tenant: &TenantId,
        starts: impl Iterator<Item = u64>,
        now: UnixNanos,
    ) {
        if self.0.len() >= TENANTS_MAX && !self.0.contains_key(tenant) {
            return;
        }
        let now = to_minute(now.0);
        let recent = now.saturating_sub(HISTORY_MINUTES)..=now;
        let counts = self.0.entry(tenant.clone()).or_default();
        let mut minutes = starts.map(to_minute).filter(|minute| recent.contains(minute)).peekable();
        while let Some(minute) = minutes.next() {
            let repeats = std::iter::from_fn(|| minutes.next_if_eq(&minute)).count();
            *counts.entry(minute).or_default() += 1 + repeats as u64;
        }
        while counts.len() > HISTORY_MINUTES as usize + 1 {
            counts.pop_first();
        }
    }

    /// With `take`, counting starts again.
    pub(super) fn report(&mut self, take: bool, now: UnixNanos) -> ArrivalsResponse {
        let first = to_minute(now.0).saturating_sub(HISTORY_MINUTES);
        let mut response = ArrivalsResponse::default();
        self.0.retain(|tenant, counts| {
            counts.retain(|minute, _| *minute >= first);
            if !counts.is_empty() {
                let (tenant, spans) = (tenant.to_string(), counts.clone());
                response.tenants.push(TenantArrivals { tenant, spans });
            }
            !take && !counts.is_empty()
        });
        response
    }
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
}
