//! Updates the [head sums](super::head_sums) of a tenant.
//!
//! A *full* update sums all that the latest checkpoint lacks. An *incremental* one adds a run for the
//! traces that have changed since the previous update.

use std::sync::Arc;
use std::time::Duration;

use clew_model::{TenantId, inject_bug};
use clew_proto::query::v1::{Cut, HeadSums, RollupCheckpoint};
use clew_rollup::{FamilySet, Minute};
use clew_runtime::ServiceError;

use super::head_sums::has_families;
use super::head_sums_runs::{HeadSumsRuns, SummedSnapshot};
use crate::fanout::scope::QueryScope;
use crate::partial::missing::MissingSources;
use crate::rollup_cache::RollupCacheWriter;
use crate::rollup_cache::encode::require_complete;
use crate::rollup_cache::merged::period::time_range;
use crate::rollup_cache::store::merge_error;
use crate::snapshot::selection::ShardSelection;
use crate::snapshot::tenant::TenantSnapshot;

/// An update is planned to end this long before the sums get too old.
const UPDATE_MARGIN: Duration = Duration::from_secs(4);

/// After an update that fails, or whose sums are too old at once, there is a pause of this many times its
/// length. Otherwise there is none, because requests that read the heads meanwhile would cost more.
const PAUSE_FACTOR: u32 = 2;

/// A single failure is usual when a shard changes its leader. So many in a row are logged.
const LOGGED_FAILURES: u32 = 3;

/// An update is incremental if the heads have at least this many times the entries that are new. With fewer, a
/// full one is as cheap, because it uses the rollups of settled traces.
const HEAD_ENTRIES_PER_NEW_ENTRY: u64 = 3;

/// So few new entries always make an increment, also just after a flush.
const FEW_ENTRIES: u64 = 32;

/// Keeps the head sums of one tenant up to date.
#[derive(Default)]
pub(super) struct HeadSumsWriter {
    /// The cuts of the latest sums.
    cuts: Vec<Cut>,
    /// Present if the next update is to be incremental.
    summed: Option<SummedSnapshot>,
    runs: HeadSumsRuns,
    /// How long the last full update and the last incremental one took.
    full_duration: Duration,
    incremental_duration: Duration,
    paused_until: Duration,
    failures: u32,
}

impl HeadSumsWriter {
    /// Updates the sums, if requests would soon find them too old.
    pub(super) async fn attempt(
        &mut self,
        writer: &RollupCacheWriter<'_>,
        tenant: &TenantId,
        manifest: &Arc<RollupCheckpoint>,
    ) {
        let Err(error) = Box::pin(self.update(writer, tenant, manifest)).await else { return };
        writer.context.metrics.sum_failures.with_label_values(&["head_sums"]).inc();
        self.close_cuts();
        self.failures = self.failures.saturating_add(1);
        if self.failures >= LOGGED_FAILURES
            && (self.failures - LOGGED_FAILURES + 1).is_power_of_two()
        {
            tracing::warn!(%tenant, problem = %error, "cannot sum the heads, so requests with max_age read them");
        }
    }

    /// Lets ingesters drop what they have flushed since the last update. The next one is then a full one.
    pub(super) fn close_cuts(&mut self) {
        self.summed = None;
    }

    async fn update(
        &mut self,
        writer: &RollupCacheWriter<'_>,
        tenant: &TenantId,
        manifest: &Arc<RollupCheckpoint>,
    ) -> Result<(), ServiceError> {
        let (context, directory) = (writer.context, &writer.store.head_sums);
        let began = context.clock.monotonic();
        let Some((families, max_age)) = directory.demand(tenant, began) else {
            directory.publish(tenant, None);
            *self = HeadSumsWriter::default();
            return Ok(());
        };
        let latest = directory.latest(tenant).filter(|(sums, _)| has_families(sums, families));
        let expected = match self.summed {
            Some(_) => self.incremental_duration,
            None => self.full_duration,
        };
        if latest.as_ref().is_some_and(|(_, at)| began + expected + UPDATE_MARGIN < *at + max_age) {
            return Ok(());
        }
        let snapshot = context.snapshots.take(tenant, ShardSelection::All).await?;
        let missing = &snapshot.missing;
        inject_bug!("bug::head_sums_without_shard", let missing = &MissingSources::default());
        require_complete(Ok(()), missing)?;
        let latest = latest.map(|(sums, _)| sums);
        if let Some(sums) = latest.clone().filter(|_| self.runs.is_based_on(manifest))
            && snapshot.cuts == self.cuts
        {
            directory.publish(tenant, Some((sums, began)));
            self.failures = 0;
            return Ok(());
        }
        if began < self.paused_until {
            return Ok(());
        }
        let sums = Box::pin(self.sum(writer, snapshot, manifest, latest, families, began)).await;
        let ended = context.clock.monotonic();
        let duration = ended.saturating_sub(began);
        if sums.is_err() || duration > max_age && self.summed.is_none() {
            self.paused_until = ended + duration * PAUSE_FACTOR;
        }
        directory.publish(tenant, Some((Arc::new(sums?), began)));
        self.failures = 0;
        context.metrics.head_sum_updates.inc();
        Ok(())
    }

    /// Brings the sums up to `snapshot`, incrementally if that is possible and cheaper.
    async fn sum(
        &mut self,
        writer: &RollupCacheWriter<'_>,
        snapshot: TenantSnapshot,
        manifest: &Arc<RollupCheckpoint>,
        latest: Option<Arc<HeadSums>>,
        families: FamilySet,
        began: Duration,
    ) -> Result<HeadSums, ServiceError> {
        let context = writer.context;
        let range = time_range(&(manifest.from_minute..Minute::MAX));
        let scope = QueryScope::new(context, &snapshot, range, false);
        let matched =
            scope.match_checkpoint(Arc::clone(manifest), &context.rollup_options()).await?;
        let matched = matched.ok_or_else(|| merge_error("the checkpoint is out of date"))?;
        let prefers_increments = has_few_new_entries(&self.cuts, &snapshot.cuts);
        let mut sums = None;
        if let Some((summed, latest)) = self.summed.take().zip(latest)
            && prefers_increments
            && latest.from_minute <= matched.from
        {
            match Box::pin(self.runs.add_increment(writer, scope, &summed, &latest)).await {
                Ok(added) => sums = added,
                Err(error) => tracing::debug!(problem = %error, "cannot add to the head sums"),
            }
        }
        let elapsed = || context.clock.monotonic().saturating_sub(began);
        let sums = match sums {
            Some(sums) => {
                self.incremental_duration = elapsed();
                context.metrics.head_sum_increments.inc();
                sums
            }
            None => {
                let sums = Box::pin(self.runs.sum_all(writer, scope, &matched, families)).await;
                self.full_duration = elapsed();
                sums?
            }
        };
        self.cuts.clone_from(&snapshot.cuts);
        self.runs.set_checkpoint(Arc::clone(manifest));
        if prefers_increments && self.runs.has_room_for_increments() {
            self.summed = Some(SummedSnapshot::new(context, snapshot, matched));
        }
        Ok(sums)
    }
}

/// Whether an increment on top of the `earlier` cuts is cheaper than a full update.
fn has_few_new_entries(earlier: &[Cut], later: &[Cut]) -> bool {
    let new = earlier.iter().zip(later).map(|(from, to)| to.upto.saturating_sub(from.upto));
    let in_heads = later.iter().map(|cut| cut.upto.saturating_sub(cut.watermark));
    new.sum::<u64>() <= FEW_ENTRIES.max(in_heads.sum::<u64>() / HEAD_ENTRIES_PER_NEW_ENTRY)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn young_heads_are_summed_as_a_whole() {
        let cuts = |shards: [(u64, u64); 2]| {
            shards.map(|(watermark, upto)| Cut { watermark, upto, ..Cut::default() })
        };
        let earlier = cuts([(0, 1_000), (0, 1_000)]);
        assert!(has_few_new_entries(&[], &earlier));
        assert!(has_few_new_entries(&earlier, &cuts([(0, 1_100), (0, 1_100)])));
        assert!(has_few_new_entries(&earlier, &cuts([(1_050, 1_100), (0, 1_100)])));
        assert!(!has_few_new_entries(&earlier, &cuts([(1_050, 1_100), (900, 1_100)])));
        assert!(has_few_new_entries(&earlier, &cuts([(1_010, 1_010), (1_010, 1_010)])));
    }
}
