//! Computes the histories of SLOs from rollups.

use std::collections::{BTreeMap, HashMap};

use clew_coordinator::{MissingSources, RecountBounds};
use clew_model::TenantId;
use clew_rollup::{RollupSelection, ServiceSet};
use clew_runtime::ServiceError;
use clew_slo::{MinuteRange, RollupBySeries, RollupIndicator, Slo};

use super::state::{CachedSloHistory, SloHistories};
use crate::ruler::Ruler;

/// Maximum number of SLOs whose rollups are in memory at the same time.
const SLOS_AT_ONCE: usize = 128;

/// A history that is being updated.
struct HistoryUpdate {
    key: u64,
    indicator: RollupIndicator,
    cached: CachedSloHistory,
}

/// One SLO for each key: that with the longest window.
pub(super) fn by_key(slos: &[Slo]) -> BTreeMap<u64, &Slo> {
    let mut slos: Vec<&Slo> = slos.iter().collect();
    slos.sort_by_key(|slo| slo.window);
    let mut by_key = BTreeMap::new();
    by_key.extend(slos.into_iter().map(|slo| (slo.key(), slo)));
    by_key
}

impl Ruler {
    /// Updates and returns the histories of those `slos` whose fields rollups have.
    pub(super) async fn update_histories(
        &self,
        tenant: &TenantId,
        slos: &[Slo],
        bounds: RecountBounds,
        missing: &mut MissingSources,
    ) -> Result<SloHistories, ServiceError> {
        let (until, now) = (self.next_minute(), self.deps.clock.monotonic());
        // SLOs that need the same details of the same minutes are read together.
        let (mut updates, mut numbers) = (Vec::new(), HashMap::new());
        let mut reads: BTreeMap<(usize, MinuteRange), Vec<usize>> = BTreeMap::new();
        for (key, slo) in by_key(slos) {
            let Some(indicator) = self.rollup_indicator(slo) else { continue };
            let mut cached = self.slos.cached_history(tenant, key, slo.minutes(), bounds, now);
            let next = numbers.len();
            let detail = (indicator.selection(), indicator.services() == ServiceSet::All);
            let number = *numbers.entry(detail).or_insert(next);
            for part in cached.history.advance(slo, until) {
                reads.entry((number, part)).or_default().push(updates.len());
            }
            updates.push(HistoryUpdate { key, indicator, cached });
        }
        for ((_, part), positions) in reads {
            for positions in positions.chunks(SLOS_AT_ONCE) {
                updates = self.count_rollups(tenant, updates, &part, positions.to_vec()).await?;
            }
        }
        let mut histories = SloHistories::new();
        for HistoryUpdate { key, cached, .. } in &updates {
            missing.merge(cached.missing.clone());
            histories.insert(*key, cached.history.clone());
        }
        self.slos.cache(tenant, updates.into_iter().map(|one| (one.key, one.cached)), now);
        Ok(histories)
    }

    /// Adds the rollups of a range to the histories at `positions`, which need the same details.
    async fn count_rollups(
        &self,
        tenant: &TenantId,
        mut updates: Vec<HistoryUpdate>,
        part: &MinuteRange,
        positions: Vec<usize>,
    ) -> Result<Vec<HistoryUpdate>, ServiceError> {
        let Some(first) = positions.first() else { return Ok(updates) };
        let services = positions.iter().map(|at| updates[*at].indicator.services());
        let selection = RollupSelection {
            minutes: part.start..part.end,
            step: part.step,
            services: services.reduce(ServiceSet::union).unwrap_or_default(),
            ..updates[*first].indicator.selection()
        };
        let response = self.coordinator.rollups(std::slice::from_ref(tenant), &selection).await?;
        let (read, missing, part) = (response.value, response.missing, part.clone());
        let count = move || {
            // The closure owns the reservation of the rollup, too.
            let read = &read;
            let rollup = RollupBySeries::from_rollup(&read.rollup);
            for at in positions {
                let HistoryUpdate { indicator, cached, .. } = &mut updates[at];
                cached.history.count(indicator, &part, &rollup);
                cached.missing.merge(missing.clone());
            }
            updates
        };
        self.coordinator.compute(count).await
    }
}
