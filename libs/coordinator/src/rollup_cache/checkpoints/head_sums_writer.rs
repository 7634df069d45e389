//! Updates the [head sums](super::head_sums) of a tenant.

use std::sync::Arc;
use std::time::Duration;

use clew_model::{TenantId, TimeRange, inject_bug};
use clew_proto::query::v1::{Cut, HeadSums, RollupCheckpoint};
use clew_rollup::{FamilySet, Minute};
use clew_runtime::ServiceError;

use super::head_sums::has_families;
use super::manifest::MatchedCheckpoint;
use super::runs::{RunHistory, RunInput, RunSpec, RunWriter};
use crate::fanout::scope::QueryScope;
use crate::partial::missing::MissingSources;
use crate::request::encode_range;
use crate::rollup_cache::encode::require_complete;
use crate::rollup_cache::merged::period::time_range;
use crate::rollup_cache::store::merge_error;
use crate::rollup_cache::{RollupCacheWriter, RollupReader};
use crate::snapshot::selection::ShardSelection;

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
    inputs: Option<(Arc<RollupCheckpoint>, Vec<Cut>)>,
    /// The size of the run that the last update wrote, and how long that update took.
    bytes: u64,
    duration: Duration,
    paused_until: Duration,
    failures: u32,
    history: RunHistory,
}

impl HeadSumsWriter {
    /// Sums what `manifest` lacks, if requests would soon find the latest sums too old.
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
            return Ok(());
        };
        let latest = directory.latest(tenant).filter(|(sums, _)| has_families(sums, families));
        let lead = self.duration + UPDATE_MARGIN;
        if latest.as_ref().is_some_and(|(_, at)| began + lead < *at + max_age) {
            return Ok(());
        }
        let snapshot = context.snapshots.take(tenant, ShardSelection::All).await?;
        let missing = &snapshot.missing;
        inject_bug!("bug::head_sums_without_shard", let missing = &MissingSources::default());
        require_complete(Ok(()), missing)?;
        let inputs = Some((Arc::clone(manifest), snapshot.cuts.clone()));
        if let Some((sums, _)) = latest.filter(|_| inputs == self.inputs) {
            directory.publish(tenant, Some((sums, began)));
            self.failures = 0;
            return Ok(());
        }
        if began < self.paused_until {
            return Ok(());
        }
        let range = time_range(&(manifest.from_minute..Minute::MAX));
        let scope = QueryScope::new(context, &snapshot, range, false);
        let matched =
            scope.match_checkpoint(Arc::clone(manifest), &context.rollup_options()).await?;
        let matched = matched.ok_or_else(|| merge_error("the checkpoint is out of date"))?;
        let sums = Box::pin(self.write(writer, scope, &matched, families)).await;
        let ended = context.clock.monotonic();
        self.duration = ended.saturating_sub(began);
        if sums.is_err() || self.duration > max_age {
            self.paused_until = ended + self.duration * PAUSE_FACTOR;
        }
        directory.publish(tenant, Some((Arc::new(sums?), began)));
        (self.inputs, self.failures) = (inputs, 0);
        context.metrics.head_sum_updates.inc();
        Ok(())
    }

    async fn write(
        &mut self,
        writer: &RollupCacheWriter<'_>,
        scope: QueryScope<'_>,
        matched: &MatchedCheckpoint,
        families: FamilySet,
    ) -> Result<HeadSums, ServiceError> {
        let mut missing = MissingSources::default();
        let heads = scope.snapshot.with_sources(Vec::new(), |_| true);
        let read = async {
            let strays = scope.continued_strays(matched, &mut missing).await?;
            let of_spans = scope.with_snapshot(&heads).copy_period(&mut missing).await?;
            let of_logs = scope.with_snapshot(&heads.logs()).copy_period(&mut missing).await?;
            Ok((strays, of_spans.into_iter().chain(of_logs).reduce(TimeRange::covering)))
        };
        let (strays, head_period) = require_complete(read.await, &missing)?;
        let reader =
            RollupReader { store: writer.store, scope: scope.with_snapshot(&matched.sources) };
        let (input, minutes) = (RunInput::Sources(&strays), matched.from..Minute::MAX);
        let spec = RunSpec { input, minutes, families, level: 0, bytes: self.bytes };
        let runs = RunWriter { reader, rng: writer.rng }.write(spec, &self.history).await?;
        self.bytes = runs.iter().map(|run| run.added_bytes).sum();
        Ok(HeadSums {
            fingerprint: matched.manifest.fingerprint,
            revision: matched.manifest.revision,
            families: families.bits(),
            from_minute: matched.from,
            runs: [matched.manifest.runs.as_slice(), &runs].concat(),
            head_period: head_period.map(encode_range),
        })
    }
}
