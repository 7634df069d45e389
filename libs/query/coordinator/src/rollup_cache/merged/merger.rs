//! Writes the merged rollups that are missing, and deletes those that are out of date.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use clew_catalog::CatalogView;
use clew_engine::{PartialRollup, RollupPlan};
use clew_model::time::{DAY_MINUTES, HOUR_MINUTES};
use clew_model::{TenantId, TimeRange};
use clew_rollup::{FamilySet, Minute, RollupOptions, RollupSelection, to_minute};
use clew_runtime::{ServiceError, StopToken};

use super::fingerprint::PeriodInputs;
use super::key::{MergedRollupKey, PREFIX, parse_listing};
use super::period::RollupPeriod;
use crate::fanout::scope::QueryScope;
use crate::partial::missing::MissingSources;
use crate::rollup_cache::RollupCacheWriter;
use crate::rollup_cache::RollupReader;
use crate::rollup_cache::encode::{SumSpec, require_complete, select_all};
use crate::snapshot::selection::ShardSelection;
use crate::snapshot::tenant::TenantSnapshot;

/// The pause between two rounds. A period is merged once its blocks are the same in both.
const ROUND_INTERVAL: Duration = Duration::from_secs(5);

/// An hour is divided into quarters if its blocks have this many bytes, and a day leaves the hours to
/// their own objects if these have as many. An object is held in memory until it is uploaded.
const LARGE_PERIOD_BYTES: u64 = 128 << 20;

/// A busy hour is merged this many minutes before it begins to leave the checkpoint, from whose runs it is
/// added up. Earlier, it would be stored twice, and merged again after each compaction of its blocks.
const CHECKPOINT_MARGIN: u32 = 30;

/// A round starts no further merge after this time.
const ROUND_DURATION_MAX: Duration = Duration::from_secs(10);

/// How often the bucket is listed although the catalog has not changed.
const LISTING_INTERVAL: Duration = Duration::from_secs(60);

/// How long a period is left alone after its merge has failed.
const RETRY_DELAY: Duration = Duration::from_secs(60);

/// How far back hours and days are merged, in minutes.
const HOURS_AGE_MAX: u32 = 7 * DAY_MINUTES;
const DAYS_AGE_MAX: u32 = 100 * DAY_MINUTES;

/// The periods that should have a merged rollup, with their tenants.
type WantedRollups = BTreeMap<MergedRollupKey, TenantId>;

pub(crate) struct RollupMerger<'a> {
    writer: &'a RollupCacheWriter<'a>,
    /// What the previous round wanted.
    wanted: WantedRollups,
    /// When the bucket was last found to have exactly those.
    complete_at: Option<Duration>,
    failed_at: BTreeMap<MergedRollupKey, Duration>,
    /// The partitions that the last period of each tenant and length needed.
    partitions: BTreeMap<(TenantId, u32), u32>,
}

impl<'a> RollupMerger<'a> {
    pub(crate) fn new(writer: &'a RollupCacheWriter<'a>) -> RollupMerger<'a> {
        RollupMerger {
            writer,
            wanted: WantedRollups::new(),
            complete_at: None,
            failed_at: BTreeMap::new(),
            partitions: BTreeMap::new(),
        }
    }

    pub(crate) async fn run(mut self, stop: StopToken) {
        let (clock, metrics) = (&self.writer.context.clock, &self.writer.context.metrics);
        let mut pause = ROUND_INTERVAL;
        while stop.run_until_stopped(clock.sleep(pause)).await.is_some() {
            let began = clock.monotonic();
            match stop.run_until_stopped(Box::pin(self.round())).await {
                Some(Ok(unmerged)) => {
                    metrics.unmerged_periods.set(i64::try_from(unmerged).unwrap_or(i64::MAX));
                    metrics.merge_rounds.inc();
                }
                Some(Err(error)) => tracing::debug!(problem = %error, "cannot merge rollups"),
                None => return,
            }
            // Queries get at least half of the time.
            pause = ROUND_INTERVAL.max(clock.monotonic().saturating_sub(began));
        }
    }

    /// Returns the number of periods that are still to be merged.
    async fn round(&mut self) -> Result<usize, ServiceError> {
        let context = self.writer.context;
        let options = context.rollup_options();
        let Some(view) = self.writer.view_for_sums().await? else {
            *self = RollupMerger::new(self.writer);
            return Ok(0);
        };
        let (wanted, began) = (self.wanted_rollups(&view, &options), context.clock.monotonic());
        let before = std::mem::replace(&mut self.wanted, wanted);
        let is_listed = self.complete_at.is_some_and(|at| began < at + LISTING_INTERVAL);
        if is_listed && before == self.wanted {
            return Ok(0);
        }
        self.complete_at = None;
        let mut stored = self.delete_all_but(&self.wanted).await?;
        self.partitions.retain(|(tenant, _), _| view.tenants().any(|known| known == tenant));
        self.failed_at.retain(|_, at| began < *at + RETRY_DELAY);
        let mut missing: Vec<_> =
            self.wanted.iter().filter(|(key, _)| !stored.contains_key(*key)).collect();
        // Recent periods are queried most, and longer ones are computed from shorter ones.
        missing.sort_by_key(|(key, _)| (key.period.length, std::cmp::Reverse(key.period.start)));
        let mut unmerged = missing.len();
        for (key, tenant) in missing {
            if !before.contains_key(key) || self.failed_at.contains_key(key) {
                continue;
            }
            if context.clock.monotonic() > began + ROUND_DURATION_MAX {
                break;
            }
            let parts = Vec::from_iter(key.parts_among(&self.wanted));
            // It would be computed from blocks, and that is wasted if a part is still changing.
            let Some(parts_bytes) = parts.iter().map(|part| stored.get(part)).sum::<Option<u64>>()
            else {
                continue;
            };
            let is_large = match key.period.length {
                DAY_MINUTES => parts_bytes >= LARGE_PERIOD_BYTES,
                _ => !parts.is_empty(),
            };
            let partitions =
                self.partitions.entry((tenant.clone(), key.period.length)).or_insert(1);
            let steps = key.period.steps(is_large);
            match self.writer.merge_period(tenant, *key, steps, &options, partitions).await {
                Ok(Some(size)) => {
                    stored.insert(*key, size);
                    unmerged -= 1;
                }
                Ok(None) => {}
                Err(error) => {
                    tracing::warn!(%tenant, %key, problem = %error, "cannot merge rollups");
                    self.failed_at.insert(*key, context.clock.monotonic());
                }
            }
        }
        self.complete_at = (unmerged == 0).then_some(began);
        Ok(unmerged)
    }

    /// Deletes the merged rollups that were not computed from the blocks of `view`.
    pub(crate) async fn delete_outdated(
        &self,
        view: &Arc<CatalogView>,
    ) -> Result<(), ServiceError> {
        let wanted = self.wanted_rollups(view, &self.writer.context.rollup_options());
        self.delete_all_but(&wanted).await.map(drop)
    }

    /// Returns the merged rollups that were stored, with their sizes.
    async fn delete_all_but(
        &self,
        wanted: &WantedRollups,
    ) -> Result<BTreeMap<MergedRollupKey, u64>, ServiceError> {
        let stored = parse_listing(&self.writer.store.list(PREFIX).await?);
        for key in stored.keys().filter(|key| !wanted.contains_key(key)) {
            self.writer.store.delete(&key.to_string()).await?;
        }
        Ok(stored)
    }

    fn wanted_rollups(&self, view: &Arc<CatalogView>, options: &RollupOptions) -> WantedRollups {
        let (context, mut wanted) = (self.writer.context, WantedRollups::new());
        let bytes_min = context.config.merge_rollups_above.0;
        if bytes_min == 0 {
            return wanted;
        }
        let periods = recent_periods(to_minute(context.clock.now_unix().0));
        for tenant in view.tenants() {
            let snapshot = TenantSnapshot::without_heads(view, tenant);
            if !snapshot.has_block_bytes(TimeRange::ALL, bytes_min) {
                continue;
            }
            let inputs_of = |periods: Vec<RollupPeriod>| {
                self.writer.store.fingerprints.inputs(
                    &snapshot,
                    periods,
                    options,
                    context.horizon(),
                )
            };
            let mut inputs = inputs_of(periods.clone());
            let is_busy = |inputs: &PeriodInputs| inputs.block_bytes >= large_hour_bytes(bytes_min);
            let due_until = context
                .checkpoint_start(&snapshot)
                .map_or(Minute::MAX, |start| start + CHECKPOINT_MARGIN + HOUR_MINUTES);
            inputs.retain(|period, of| {
                of.block_bytes >= bytes_min && (period.minutes().end <= due_until || !is_busy(of))
            });
            let large_hours =
                inputs.iter().filter(|(period, of)| period.length == HOUR_MINUTES && is_busy(of));
            let quarters = large_hours.flat_map(|(hour, _)| hour.parts()).collect();
            for (period, PeriodInputs { fingerprint, .. }) in
                inputs_of(quarters).iter().chain(&inputs)
            {
                wanted.insert(MergedRollupKey::new(tenant, *period, *fingerprint), tenant.clone());
            }
        }
        wanted
    }
}

/// A low `querier.merge_rollups_above` also lowers this limit, so that small data sets have all layouts.
fn large_hour_bytes(bytes_min: u64) -> u64 {
    LARGE_PERIOD_BYTES.min(bytes_min.saturating_mul(1 << 15))
}

/// The hours that have begun and the days that are over, as far back as they are merged.
fn recent_periods(now: Minute) -> Vec<RollupPeriod> {
    let periods = |length: u32, ages: std::ops::Range<u32>| {
        let minutes = ages.step_by(length as usize).filter_map(move |age| now.checked_sub(age));
        minutes.map(move |minute| RollupPeriod::containing(minute, length))
    };
    periods(HOUR_MINUTES, 0..HOURS_AGE_MAX)
        .chain(periods(DAY_MINUTES, DAY_MINUTES..DAYS_AGE_MAX))
        .collect()
}

impl RollupCacheWriter<'_> {
    fn reader<'a>(&'a self, snapshot: &'a TenantSnapshot, plan: &RollupPlan) -> RollupReader<'a> {
        RollupReader::new(self.store, QueryScope::new(self.context, snapshot, plan.range(), true))
    }

    /// Computes and stores a merged rollup. Returns its size, or `None` if it is too early for that.
    async fn merge_period(
        &self,
        tenant: &TenantId,
        key: MergedRollupKey,
        steps: &[u32],
        options: &RollupOptions,
        partitions: &mut u32,
    ) -> Result<Option<u64>, ServiceError> {
        let (period, mut snapshot) =
            (key.period, self.context.snapshots.take(tenant, ShardSelection::All).await?);
        let selection = RollupSelection {
            step: steps[0],
            families: FamilySet::ALL,
            ..select_all(period.minutes(), options)
        };
        let plan = RollupPlan::new(selection).with_options(options.clone());
        let inputs =
            self.store.fingerprints.inputs(&snapshot, [period], options, self.context.horizon());
        let is_current = inputs
            .values()
            .all(|inputs| MergedRollupKey::new(tenant, period, inputs.fingerprint) == key);
        // A shard that did not respond may have spans of the period, which would outdate the sum.
        let has_all_heads = snapshot.cuts.len() == snapshot.view.shards.len();
        if !is_current
            || !has_all_heads
            || self.reader(&snapshot, &plan).has_head_spans(&plan, period.minutes()).await
        {
            return Ok(None);
        }
        snapshot.cuts.clear();
        snapshot.head_split_ids.clear();
        let snapshot = &snapshot;
        let read = |plan: RollupPlan| async move {
            let mut missing = MissingSources::default();
            let step = self.reader(snapshot, &plan).read(&plan, &mut missing).await;
            let (PartialRollup { rollup, .. }, _reservation) = require_complete(step, &missing)?;
            Ok(PartialRollup { rollup, ..PartialRollup::default() })
        };
        let blocks = &snapshot.select_blocks(plan.range(), |_| true);
        let spec = SumSpec { tenant, plan: &plan, steps, blocks };
        let sum = self.context.encode_sum(spec, partitions, &|plan| Box::pin(read(plan))).await?;
        let size = sum.added.len() as u64;
        self.store.put(&key.to_string(), sum.added).await.map(|()| Some(size))
    }
}
