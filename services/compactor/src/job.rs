//! One job from its lease to its commit.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use clew_block::{CompactionMeta, ShardLogRange};
use clew_bucket::{Bucket, BucketError};
use clew_catalog::{
    AbandonJob, CommitJob, DeletionCounts, DeletionId, FAILURE_COUNT_MAX, FAILURE_WEIGHT_ERROR,
    Incarnation, InputFailure, JobOutcome, JobSpec, ObjectMeta, ROLLUP_LEVEL, RenewJob, RequestId,
    SharedTopology, TenantBlock,
};
use clew_model::{ErrorKind, TenantId, UnixNanos};
use clew_runtime::{Backoff, StopToken};

use crate::compactor::CompactionWorker;
use crate::context::MergeContext;
use crate::merge::{TenantMerge, needs_rewrite};
use crate::orphan_logs::OrphanLogs;
use crate::output::OutputWriter;
use crate::pages::InputBlock;
use crate::rollups::keep_rollups;
use crate::{CompactorError, crash_point};

/// The delay between attempts to reach the metastore.
const RETRY_DELAY: Duration = Duration::from_millis(300);

/// Maximum delay after a failed job, in poll intervals. It starts with one, and doubles.
const BACKOFF_POLLS_MAX: u32 = 16;

/// After this many jobs in a row have failed, the cause is no longer taken to be transient. With the
/// default poll interval, that takes about a day.
const TRANSIENT_FAILURES_MAX: u32 = 1_000;

/// Expired spans wait at least this long for a job that keeps their rollups.
const ROLLUP_WAIT_MIN: Duration = Duration::from_secs(3_600);

impl CompactionWorker {
    /// Runs a job until the catalog knows the result or the lease expires. Returns whether it
    /// failed with a transient error. `failures` counts the preceding jobs that did.
    pub(crate) async fn run_job(
        &self,
        spec: JobSpec,
        request: RequestId,
        failures: u32,
        stop: &StopToken,
    ) -> bool {
        let started = self.deps.clock.monotonic();
        self.metrics.running.inc();
        let done = tokio::select! {
            biased;
            () = stop.stopped() => Err(CompactorError::Stopping),
            lost = self.renew_lease(&spec) => Err(lost),
            done = Box::pin(self.merge_and_commit(&spec, request)) => done,
        };
        self.metrics.running.dec();
        if let Err(reason @ CompactorError::Outdated) = &done {
            tracing::debug!(job = %spec.job, %reason, "a compaction is postponed");
            self.abandon_job(&spec, reason).await;
            return false;
        }
        let taken = self.deps.clock.monotonic().saturating_sub(started);
        self.metrics.job_seconds.observe(taken.as_secs_f64());
        let outcome = match &done {
            Ok(()) => "ok",
            Err(error) => error.kind().as_str(),
        };
        self.metrics.jobs.with_label_values(&[outcome]).inc();
        let Err(error) = done else { return false };
        let error = self.check_bucket_ownership(error).await;
        let is_transient = error.kind().is_retryable();
        if is_transient {
            tracing::warn!(job = %spec.job, %error, "a compaction failed");
            self.back_off(&spec, failures, stop).await;
        }
        let is_full = matches!(error, CompactorError::Bucket(BucketError::Full { .. }));
        match is_transient && (is_full || failures >= TRANSIENT_FAILURES_MAX) {
            true => self.park_overdue_inputs(&spec, &error).await,
            false => self.abandon_job(&spec, &error).await,
        }
        is_transient
    }

    /// Returns a job to the catalog, and parks the inputs whose spans should be gone by now. Retention
    /// then drops them together with their rollups. Otherwise, it would wait for this job for ever,
    /// and a full bucket would stay full.
    async fn park_overdue_inputs(&self, spec: &JobSpec, error: &CompactorError) {
        let now = self.deps.clock.now_unix();
        let mut failures = Vec::new();
        for input in spec.inputs.iter().filter(|input| is_overdue(spec, input, now)) {
            let (object, reason) = (input.key, error.to_string());
            failures.push(InputFailure { object, count: FAILURE_COUNT_MAX, reason });
        }
        if !failures.is_empty() {
            tracing::warn!(job = %spec.job, objects = failures.len(), %error, "cannot keep the \
                metrics of expired spans, so they are deleted with the spans");
        }
        self.return_job(spec, failures).await;
    }

    /// A missing object proves nothing if the bucket belongs to another cluster or does not
    /// respond.
    async fn check_bucket_ownership(&self, error: CompactorError) -> CompactorError {
        if !matches!(error, CompactorError::Input { .. } | CompactorError::Bucket(_)) {
            return error;
        }
        match self.bucket.check_owner().await {
            Ok(()) => error,
            Err(refused) => CompactorError::Bucket(refused),
        }
    }

    /// Holds on to a failed job for a while, twice as long after each failure. If it were returned
    /// at once, another compactor would take it at once, and each round would cost the metastore
    /// two commands: while the bucket is down, the compactors must not flood the metastore.
    /// Meanwhile, other compactors get other jobs.
    async fn back_off(&self, spec: &JobSpec, failures: u32, stop: &StopToken) {
        let poll_interval = self.config.poll_interval.0;
        let backoff = Backoff::new(poll_interval, poll_interval.saturating_mul(BACKOFF_POLLS_MAX));
        tokio::select! {
            biased;
            () = stop.stopped() => {}
            _ = self.renew_lease(spec) => {}
            () = self.deps.clock.sleep(backoff.delay(failures)) => {}
        }
    }

    async fn merge_and_commit(
        &self,
        spec: &JobSpec,
        request: RequestId,
    ) -> Result<(), CompactorError> {
        crash_point("compact::leased");
        self.flush_head(spec).await?;
        let topology = self.topology.borrow().clone();
        let orphans = Box::pin(self.find_orphan_logs(spec, &topology)).await?;
        let commit = self.build_outputs(spec, request, &topology, &orphans).await?;
        let CommitJob { outputs, kept, .. } = &commit;
        let (objects, bytes) = (outputs.len(), outputs.iter().map(|o| o.size).sum::<u64>());
        let spans: u64 = outputs.iter().map(ObjectMeta::spans).sum();
        let replaced = spec.inputs.iter().filter(|input| !kept.contains(&input.key));
        let replaced: Vec<u64> = replaced.map(|input| input.size).collect();
        crash_point("compact::made");
        self.commit(commit).await?;
        crash_point("compact::committed");
        self.metrics.input_objects.inc_by(replaced.len() as u64);
        self.metrics.input_bytes.inc_by(replaced.iter().sum());
        if spec.level == ROLLUP_LEVEL {
            let expired = spec.inputs.iter().filter(|input| !input.is_rollup_only());
            self.metrics.dropped_blocks.inc_by(expired.count() as u64);
        }
        tracing::info!(
            job = %spec.job,
            shard = spec.shard.0,
            level = spec.level,
            inputs = replaced.len(),
            kept = spec.inputs.len() - replaced.len(),
            objects,
            spans,
            bytes,
            "compacted"
        );
        Ok(())
    }

    async fn build_outputs(
        &self,
        spec: &JobSpec,
        request: RequestId,
        topology: &SharedTopology,
        orphan_logs: &OrphanLogs,
    ) -> Result<CommitJob, CompactorError> {
        let mut kept = Vec::new();
        // An object that stays on its level is only checked because something in it may have to be
        // deleted.
        if spec.inputs.iter().all(|input| input.level == spec.level) {
            for input in &spec.inputs {
                let is_sampled = self.has_rules_for(spec, input);
                if !is_sampled
                    && !orphan_logs.objects.contains(&input.key)
                    && !needs_rewrite(&self.bucket, spec, input).await?
                    && !self.has_deleted_names(spec, input).await?
                {
                    kept.push(input.key);
                }
            }
        }
        let inputs: Vec<&Arc<ObjectMeta>> =
            spec.inputs.iter().filter(|input| !kept.contains(&input.key)).collect();
        let compaction_meta = compaction_meta(&self.bucket, spec, &inputs).await?;
        let generations = self.confirmed_generations(spec).await;
        let context = MergeContext {
            config: &self.config,
            deps: &self.deps,
            bucket: &self.bucket,
            throttle: &self.throttle,
            metrics: &self.metrics,
            rings: &self.rings,
            rules: &self.rules,
            shards: &self.shards,
            generations: &generations,
            splits: &self.splits,
            orphan_logs,
            compaction_meta: &compaction_meta,
            topology,
        };
        let mut removed = BTreeMap::new();
        let mut output = OutputWriter::new(&context, spec);
        let mut current = Cow::Borrowed(spec);
        for tenant_spec in &spec.tenants {
            if spec.level == ROLLUP_LEVEL {
                keep_rollups(&context, spec, tenant_spec, &inputs, &mut output).await?;
                continue;
            }
            let (tenant, output, removed) = (&tenant_spec.tenant, &mut output, &mut removed);
            while let Err(error) =
                merge_tenant(&context, &current, tenant, &inputs, output, removed).await
            {
                let CompactorError::Contended { object } = error else { return Err(error) };
                current = Cow::Owned(self.wait_for_earlier_job(spec, request, object).await?);
            }
        }
        let outputs = output.finish().await?;
        let sampled = if spec.level == ROLLUP_LEVEL { Duration::ZERO } else { spec.age };
        let (removed, orphan_check) = (removed.into_values().collect(), orphan_logs.check);
        Ok(CommitJob { job: spec.job, outputs, kept, removed, sampled, orphan_check })
    }

    /// Whether rules may remove traces of an object now.
    fn has_rules_for(&self, spec: &JobSpec, input: &ObjectMeta) -> bool {
        let is_due = |block: &TenantBlock| {
            let ages = self.rules.for_tenant(spec, &block.tenant).rules.ages();
            block.spans > 0 && ages.first().is_some_and(|first| *first <= spec.age)
        };
        input.tenants.iter().any(is_due)
            && !spec.orphan_check.as_ref().is_some_and(|check| check.is_sampling_done)
    }

    /// Commits the job, retrying while the outcome is unknown.
    async fn commit(&self, commit: CommitJob) -> Result<(), CompactorError> {
        loop {
            match self.metastore.apply(commit.clone()).await {
                Ok(JobOutcome::Committed) => return Ok(()),
                Ok(_) => return Err(CompactorError::Superseded),
                Err(error) if error.kind() == ErrorKind::Unavailable => {
                    tracing::warn!(job = %commit.job, %error, "cannot commit a compaction yet, \
                                                               trying again");
                    self.deps.clock.sleep(RETRY_DELAY).await;
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Renews the lease until it is lost.
    async fn renew_lease(&self, spec: &JobSpec) -> CompactorError {
        let lease = self.config.lease.0;
        loop {
            self.deps.clock.sleep(lease / 3).await;
            let expires_at = self.deps.clock.now_unix().saturating_add(lease);
            match self.metastore.apply(RenewJob { job: spec.job, expires_at }).await {
                Ok(JobOutcome::Renewed) => {}
                // The job may just have been committed, with the response still on its way. If not,
                // the lease is lost.
                Ok(_) => {
                    self.deps.clock.sleep(RETRY_DELAY * 10).await;
                    return CompactorError::Superseded;
                }
                Err(error) if error.kind() == ErrorKind::Unavailable => {}
                Err(error) => return error,
            }
        }
    }

    /// Returns a job to the catalog, with the inputs that may have caused its failure.
    pub(crate) async fn abandon_job(&self, spec: &JobSpec, error: &CompactorError) {
        let mut failures = Vec::new();
        match error {
            CompactorError::Superseded => {
                tracing::info!(job = %spec.job, "a compaction was discarded: {error}");
                return;
            }
            CompactorError::Stopping | CompactorError::Outdated => {}
            CompactorError::Input { object, .. } => {
                tracing::warn!(job = %spec.job, %object, %error, "cannot merge a block");
                let (object, reason) = (*object, error.to_string());
                failures.push(InputFailure { object, count: FAILURE_WEIGHT_ERROR, reason });
            }
            // The cause is unknown, but the job must not repeat for ever, so blame every input.
            error if !error.kind().is_retryable() => {
                tracing::warn!(job = %spec.job, %error, "a compaction failed");
                failures.extend(spec.inputs.iter().map(|input| InputFailure {
                    object: input.key,
                    count: FAILURE_WEIGHT_ERROR,
                    reason: error.to_string(),
                }));
            }
            // Nothing is wrong with the inputs.
            _ => {}
        }
        self.return_job(spec, failures).await;
    }

    async fn return_job(&self, spec: &JobSpec, failures: Vec<InputFailure>) {
        let abandoned = self.metastore.apply(AbandonJob { job: spec.job, failures }).await;
        if let Err(error) = abandoned {
            tracing::info!(job = %spec.job, %error, "the lease of a failed job is expiring");
        }
    }
}

/// Whether all spans of an input expired at least [`ROLLUP_WAIT_MIN`] ago.
fn is_overdue(spec: &JobSpec, input: &ObjectMeta, now: UnixNanos) -> bool {
    let age = now.since(input.data_at);
    let is_block_overdue = |block: &TenantBlock| {
        let tenant = spec.tenants.iter().find(|of| of.tenant == block.tenant);
        let retention = tenant.map(|of| of.class).filter(|retention| !retention.is_zero());
        retention.is_some_and(|retention| age >= retention.saturating_add(ROLLUP_WAIT_MIN))
    };
    !input.is_rollup_only() && input.tenants.iter().all(is_block_overdue)
}

/// The compaction metadata of the objects that replace `inputs`. One block of each input is enough,
/// because all outputs of a merge have the same.
async fn compaction_meta(
    bucket: &Bucket,
    spec: &JobSpec,
    inputs: &[&Arc<ObjectMeta>],
) -> Result<CompactionMeta, CompactorError> {
    let mut covers = Vec::new();
    for input in inputs {
        if let Some(Incarnation(incarnation)) = input.incarnation() {
            covers.push(ShardLogRange {
                incarnation,
                from: input.from,
                through: input.through.index,
            });
        } else if let Some(entry) = input.tenants.first() {
            let opened = InputBlock::open(bucket, input.key, entry.clone()).await?;
            covers.extend(opened.block.footer().compaction_meta.covers.iter().copied());
        }
    }
    let arrived = inputs.iter().map(|input| input.data_at.0).max().unwrap_or(0);
    let covers = CompactionMeta::coalesce_ranges(covers);
    Ok(CompactionMeta { level: spec.level, arrived, covers, ..CompactionMeta::default() })
}

/// Writes nothing if it fails with [`CompactorError::Contended`].
async fn merge_tenant(
    context: &MergeContext<'_>,
    spec: &JobSpec,
    tenant: &TenantId,
    inputs: &[&Arc<ObjectMeta>],
    output: &mut OutputWriter<'_>,
    removed: &mut BTreeMap<DeletionId, DeletionCounts>,
) -> Result<(), CompactorError> {
    let position = spec.tenants.binary_search_by(|known| known.tenant.cmp(tenant));
    let tenant_spec = &spec.tenants[position.map_err(|_| CompactorError::Outdated)?];
    let opened = InputBlock::open_all(context.bucket, inputs, tenant).await?;
    if opened.is_empty() {
        return Ok(());
    }
    let mut merge = TenantMerge::open(context, spec, tenant_spec, opened).await?;
    while let Some(block) = Box::pin(merge.next(context, removed)).await? {
        output.put(tenant_spec, block).await?;
    }
    Ok(())
}
