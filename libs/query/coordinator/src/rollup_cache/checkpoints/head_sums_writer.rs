//! Updates the [head sums](super::head_sums) of a tenant: it sums all that the latest checkpoint lacks.

use std::sync::Arc;
use std::time::Duration;

use clew_model::{TenantId, TimeRange, inject_bug};
use clew_proto::query::v1::{Cut, HeadSums, RollupCheckpoint};
use clew_rollup::{FamilySet, Minute};
use clew_runtime::ServiceError;

use super::head_sums::has_families;
use super::runs::{RunHistory, RunInput, RunSpec, RunWriter};
use crate::fanout::scope::QueryScope;
use crate::partial::missing::MissingSources;
use crate::request::encode_range;
use crate::rollup_cache::encode::require_complete;
use crate::rollup_cache::merged::period::time_range;
use crate::rollup_cache::plan::HEAD_SUMS_LEVEL;
use crate::rollup_cache::store::merge_error;
use crate::rollup_cache::{RollupCacheWriter, RollupReader};
use crate::snapshot::selection::ShardSelection;
use crate::snapshot::tenant::TenantSnapshot;

/// An update is planned to end this long before the sums get too old.
const UPDATE_MARGIN: Duration = Duration::from_secs(4);

/// After an update that fails, or whose sums are too old at once, there is a pause of this many times its
/// length. Otherwise there is none, because requests that read the heads meanwhile would cost more.
const PAUSE_FACTOR: u32 = 2;

/// A single failure is usual when a shard changes its leader. So many in a row are logged.
const LOGGED_FAILURES: u32 = 3;

/// Keeps the head sums of one tenant up to date.
#[derive(Default)]
pub(super) struct HeadSumsWriter {
    /// What the latest sums were made from.
    inputs: Option<(Vec<Cut>, Arc<RollupCheckpoint>)>,
    /// The size of the last run, and how long its update took.
    bytes: u64,
    duration: Duration,
    history: RunHistory,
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
        self.failures = self.failures.saturating_add(1);
        if self.failures >= LOGGED_FAILURES
            && (self.failures - LOGGED_FAILURES + 1).is_power_of_two()
        {
            tracing::warn!(%tenant, problem = %error, "cannot sum the heads, so requests with max_age read them");
        }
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
        let next_end = began + self.duration + UPDATE_MARGIN;
        if latest.as_ref().is_some_and(|(_, at)| next_end < *at + max_age) {
            return Ok(());
        }
        let snapshot = context.snapshots.take(tenant, ShardSelection::All).await?;
        let missing = &snapshot.missing;
        inject_bug!("bug::head_sums_without_shard", let missing = &MissingSources::default());
        require_complete(Ok(()), missing)?;
        let inputs = Some((snapshot.cuts.clone(), Arc::clone(manifest)));
        let sums = match latest.filter(|_| inputs == self.inputs) {
            Some((sums, _)) => sums,
            None if began < self.paused_until => return Ok(()),
            None => {
                let sums = Box::pin(self.sum(writer, &snapshot, manifest, families)).await;
                let ended = context.clock.monotonic();
                self.duration = ended.saturating_sub(began);
                if sums.is_err() || self.duration > max_age {
                    self.paused_until = ended + self.duration * PAUSE_FACTOR;
                }
                Arc::new(sums.inspect(|_| context.metrics.head_sum_updates.inc())?)
            }
        };
        directory.publish(tenant, Some((sums, began)));
        (self.inputs, self.failures) = (inputs, 0);
        Ok(())
    }

    /// The runs of the checkpoint, and one for all other sources of the snapshot.
    async fn sum(
        &mut self,
        writer: &RollupCacheWriter<'_>,
        snapshot: &TenantSnapshot,
        manifest: &Arc<RollupCheckpoint>,
        families: FamilySet,
    ) -> Result<HeadSums, ServiceError> {
        let (context, mut missing) = (writer.context, MissingSources::default());
        let range = time_range(&(manifest.from_minute..Minute::MAX));
        let scope = QueryScope::new(context, snapshot, range, false);
        let matched =
            scope.match_checkpoint(Arc::clone(manifest), &context.rollup_options()).await?;
        let matched = matched.ok_or_else(|| merge_error("the checkpoint is out of date"))?;
        let heads = snapshot.with_sources(Vec::new(), |_| true);
        let read = async {
            let of_spans = scope.with_snapshot(&heads).copy_period(&mut missing).await?;
            let of_logs = scope.with_snapshot(&heads.logs()).copy_period(&mut missing).await?;
            let head_period = of_spans.into_iter().chain(of_logs).reduce(TimeRange::covering);
            Ok((head_period, scope.continued_strays(&matched, &mut missing).await?))
        };
        let (head_period, strays) = require_complete(read.await, &missing)?;
        let reader = RollupReader::new(writer.store, scope.with_snapshot(&matched.sources));
        let (input, minutes) = (RunInput::Sources(&strays), matched.from..Minute::MAX);
        let spec = RunSpec { input, minutes, families, level: HEAD_SUMS_LEVEL, bytes: self.bytes };
        let runs = RunWriter { reader, rng: writer.rng }.write(spec, &self.history).await?;
        self.bytes = runs.iter().map(|run| run.added_bytes + run.retracted_bytes).sum();
        Ok(HeadSums {
            fingerprint: manifest.fingerprint,
            revision: manifest.revision,
            families: families.bits(),
            from_minute: matched.from,
            runs: [manifest.runs.as_slice(), &runs].concat(),
            head_period: head_period.map(encode_range),
        })
    }
}
