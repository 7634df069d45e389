//! Commands about compactions and dead objects.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use clew_model::{TenantId, inject_bug};

use super::{CatalogState, CompactionJob, DeadObject, FailureCount, remove_block, truncate_text};
use crate::changes::ChangeKind;
use crate::command::{
    AbandonJob, BeginJob, CommitJob, ConfirmDeleted, DropBlocks, InputFailure, RenewJob, Unpark,
};
use crate::compaction::{FAILURE_COUNT_MAX, FAILURE_WEIGHT_TIMEOUT, JOB_INPUTS_MAX};
use crate::ids::JobId;
use crate::key::ObjectKey;
use crate::object::{LEVEL_MAX, ObjectMeta, ROLLUP_LEVEL};
use crate::outcome::{CommandError, CommandOutcome, JobOutcome};

/// Number of committed jobs that are remembered, for workers that repeat a commit.
const FINISHED_MAX: usize = 1_024;

/// Maximum number of jobs at a time.
const JOBS_MAX: usize = 16_384;

impl CatalogState {
    pub(super) fn begin_job(&mut self, command: BeginJob) -> Result<CommandOutcome, CommandError> {
        let BeginJob { mut inputs, level, worker, request, expires_at } = command;
        if let Some(job) = self.jobs.values().find(|job| job.request == request) {
            return Ok(CommandOutcome::Job(JobOutcome::Begun { job: job.job }));
        }
        inputs.sort_unstable();
        let unique = inputs.windows(2).all(|pair| pair[0] != pair[1]);
        let Some(shard) = inputs.first().map(ObjectKey::shard) else {
            return Err(CommandError::invalid("the job has no inputs"));
        };
        if !unique || inputs.len() > JOB_INPUTS_MAX {
            return Err(CommandError::invalid(format!(
                "a job must have 1 to {JOB_INPUTS_MAX} different inputs"
            )));
        }
        if !(1..=LEVEL_MAX).contains(&level) && level != ROLLUP_LEVEL {
            return Err(CommandError::invalid(format!(
                "invalid level {level}: use 1 to {LEVEL_MAX}"
            )));
        }
        if inputs.iter().any(|key| key.shard() != shard) {
            return Err(CommandError::invalid("all inputs must belong to the same shard"));
        }
        let conflict = Ok(CommandOutcome::Job(JobOutcome::Superseded));
        if inputs.iter().any(|key| !self.objects.contains_key(key) || self.is_parked(key)) {
            return conflict;
        }
        let holders: BTreeSet<JobId> =
            inputs.iter().filter_map(|key| self.busy.get(key)).copied().collect();
        let has_job_expired =
            |job: &JobId| self.jobs.get(job).is_none_or(|job| self.has_job_expired(job));
        if !holders.iter().all(has_job_expired) {
            return conflict;
        }
        if self.jobs.len() >= JOBS_MAX {
            return Err(CommandError::full("compaction jobs", JOBS_MAX));
        }
        for job in holders {
            self.expire_job(job);
        }
        let job = JobId(self.revision);
        self.busy.extend(inputs.iter().map(|key| (*key, job)));
        let worker = truncate_text(worker);
        self.jobs
            .insert(job, CompactionJob { job, worker, request, shard, level, inputs, expires_at });
        Ok(CommandOutcome::Job(JobOutcome::Begun { job }))
    }

    /// Whether the lease of a job has ended.
    pub(crate) fn has_job_expired(&self, job: &CompactionJob) -> bool {
        job.expires_at < self.now
    }

    /// Whether compaction skips the object.
    pub(crate) fn is_parked(&self, key: &ObjectKey) -> bool {
        self.failures.get(key).is_some_and(FailureCount::is_parked)
    }

    /// Ends a job whose compactor has stopped responding.
    fn expire_job(&mut self, job: JobId) {
        let Some(job) = self.end_job(job) else { return };
        for key in job.inputs {
            // Part of the replicated state: every release has to write the same text.
            let reason = format!("a compaction by {} ended without a word", job.worker);
            self.record_failure(key, FAILURE_WEIGHT_TIMEOUT, reason);
        }
    }

    fn end_job(&mut self, job: JobId) -> Option<CompactionJob> {
        let job = self.jobs.remove(&job)?;
        for key in &job.inputs {
            self.busy.remove(key);
        }
        Some(job)
    }

    fn record_failure(&mut self, key: ObjectKey, count: u32, reason: String) {
        if !self.objects.contains_key(&key) {
            return;
        }
        let before = self.failures.get(&key).map_or(0, |failures| failures.count);
        let count = before.saturating_add(count).min(FAILURE_COUNT_MAX);
        self.failures
            .insert(key, FailureCount { count, reason: truncate_text(reason), at: self.now });
    }

    pub(super) fn renew_job(&mut self, command: &RenewJob) -> CommandOutcome {
        let Some(job) = self.jobs.get_mut(&command.job) else {
            inject_bug!(
                "bug::commit_without_lease",
                return CommandOutcome::Job(JobOutcome::Renewed)
            );
            return CommandOutcome::Job(JobOutcome::Superseded);
        };
        job.expires_at = job.expires_at.max(command.expires_at);
        CommandOutcome::Job(JobOutcome::Renewed)
    }

    pub(super) fn commit_job(
        &mut self,
        command: CommitJob,
    ) -> Result<CommandOutcome, CommandError> {
        let CommitJob { job: id, outputs, kept, removed, sampled, orphan_check } = command;
        let Some(job) = self.jobs.get(&id) else {
            inject_bug!(
                "bug::commit_without_lease",
                if !self.finished.contains(&id) {
                    return Ok(self.commit_without_lease(id, outputs));
                }
            );
            return Ok(CommandOutcome::Job(match self.finished.contains(&id) {
                true => JobOutcome::Committed,
                false => JobOutcome::Superseded,
            }));
        };
        self.check_outputs(job, &outputs, &kept)?;
        let readable = |key: &ObjectKey| {
            self.objects.get(key).is_some_and(|object| !self.has_quarantined_block(object))
        };
        if !job.inputs.iter().all(readable) {
            self.end_job(id);
            return Ok(CommandOutcome::Job(JobOutcome::Superseded));
        }
        let inputs = job.inputs.clone();
        let data_at = inputs.iter().filter_map(|key| self.objects.get(key)).map(|o| o.data_at);
        let data_at = data_at.max().unwrap_or_default();
        self.end_job(id);
        let mut changed = Vec::new();
        for key in inputs {
            self.failures.remove(&key);
            if !kept.contains(&key) {
                self.mark_dead(&key);
                changed.push(key);
            } else if let Some(object) = self.objects.get(&key).cloned() {
                let mut clean = ObjectMeta { revision: id.0, ..ObjectMeta::clone(&object) };
                clean.record_orphan_check(orphan_check);
                changed.push(self.insert_object(clean).key);
                self.record_sampled(key, sampled);
            }
        }
        for mut object in outputs {
            object.created_at = self.now;
            object.data_at = data_at;
            object.revision = id.0;
            object.record_orphan_check(orphan_check);
            // A tenant that was removed while the job ran must not come back.
            object.tenants.retain(|block| !self.was_removed_since(&block.tenant, id.0));
            for block in &mut object.tenants {
                block.max_time = block.max_time.max(block.min_time);
            }
            if object.tenants.is_empty() {
                let object = Arc::new(object);
                self.dead.insert(object.key, DeadObject { object, at: self.now });
            } else {
                self.record_sampled(object.key, sampled);
                changed.push(self.insert_object(object).key);
            }
        }
        self.record_change(ChangeKind::Objects(changed));
        self.count_removed(&removed);
        self.finished.push_back(id);
        while self.finished.len() > FINISHED_MAX {
            self.finished.pop_front();
        }
        self.complete_deletions();
        Ok(CommandOutcome::Job(JobOutcome::Committed))
    }

    fn record_sampled(&mut self, key: ObjectKey, age: Duration) {
        if !age.is_zero() {
            self.sampled.insert(key, age);
        }
    }

    /// An injected bug: accepts the outputs of a compactor that has lost its job.
    fn commit_without_lease(&mut self, job: JobId, outputs: Vec<ObjectMeta>) -> CommandOutcome {
        let (created_at, revision) = (self.now, job.0);
        let live = |object| ObjectMeta { created_at, data_at: created_at, revision, ..object };
        let added =
            outputs.into_iter().map(|object| self.insert_object(live(object)).key).collect();
        self.record_change(ChangeKind::Objects(added));
        self.finished.push_back(job);
        CommandOutcome::Job(JobOutcome::Committed)
    }

    /// Checks that the outputs and the kept inputs are plausible for the job.
    fn check_outputs(
        &self,
        job: &CompactionJob,
        outputs: &[ObjectMeta],
        kept: &[ObjectKey],
    ) -> Result<(), CommandError> {
        let mut keys = BTreeSet::new();
        for object in outputs {
            object.validate().map_err(CommandError::invalid)?;
            let ObjectKey::Compacted(key) = object.key else {
                return Err(CommandError::invalid("a compaction cannot register a flush"));
            };
            if key.job != job.job || key.shard != job.shard || object.level != job.level {
                return Err(CommandError::invalid(format!(
                    "the object belongs to another job: {}",
                    object.key
                )));
            }
            if !keys.insert(object.key) || object.tenants.is_empty() {
                return Err(CommandError::invalid("an object is listed twice or is empty"));
            }
        }
        if !kept.iter().all(|key| job.inputs.contains(key)) {
            return Err(CommandError::invalid("an object to keep is not an input of the job"));
        }
        let spans = |keys: &mut dyn Iterator<Item = u64>| keys.fold(0, u64::saturating_add);
        let made = spans(&mut outputs.iter().map(ObjectMeta::spans));
        let replaced = job.inputs.iter().filter(|key| !kept.contains(key));
        let had = spans(&mut replaced.filter_map(|key| self.objects.get(key)).map(|o| o.spans()));
        // If the inputs have lost blocks in the meantime, the job fails for another reason.
        let whole = job.inputs.iter().all(|key| self.objects.contains_key(key));
        if whole && made > had && !self.has_recent_removal(job.job.0) {
            return Err(CommandError::invalid(format!(
                "the outputs have {made} spans, but the inputs only {had}"
            )));
        }
        Ok(())
    }

    /// Whether any tenant lost blocks, by a removal or its retention, after that revision.
    fn has_recent_removal(&self, revision: u64) -> bool {
        self.dropped_at > revision
    }

    pub(super) fn abandon_job(&mut self, command: AbandonJob) -> CommandOutcome {
        let Some(job) = self.end_job(command.job) else {
            return CommandOutcome::Job(JobOutcome::Superseded);
        };
        for InputFailure { object, count, reason } in command.failures {
            if job.inputs.contains(&object) {
                self.record_failure(object, count, reason);
            }
        }
        CommandOutcome::Job(JobOutcome::Abandoned)
    }

    pub(super) fn unpark(&mut self, command: &Unpark) -> CommandOutcome {
        let cleared = command.objects.iter().filter(|key| self.failures.remove(key).is_some());
        CommandOutcome::Unparked(cleared.count() as u64)
    }

    pub(super) fn drop_blocks(&mut self, command: DropBlocks) -> CommandOutcome {
        let mut changed = BTreeSet::new();
        for key in command.objects {
            if self.mark_dead(&key) {
                changed.insert(key);
            }
        }
        for (key, tenant) in command.blocks {
            if self.drop_block(&key, &tenant) {
                changed.insert(key);
            }
        }
        self.record_replaced(changed);
        self.complete_deletions();
        CommandOutcome::Dropped
    }

    /// Records for readers that these objects were dropped or changed.
    pub(super) fn record_replaced(&mut self, keys: BTreeSet<ObjectKey>) {
        if keys.is_empty() {
            return;
        }
        self.dropped_at = self.revision;
        self.record_change(ChangeKind::Objects(keys.into_iter().collect()));
    }

    /// Takes a tenant's block out of an object; the object dies with its last block.
    pub(super) fn drop_block(&mut self, key: &ObjectKey, tenant: &TenantId) -> bool {
        let Some(object) = self.objects.get(key) else { return false };
        if object.block(tenant).is_none() {
            return false;
        }
        if object.tenants.len() == 1 {
            return self.mark_dead(key);
        }
        let mut rest = ObjectMeta::clone(object);
        rest.tenants.retain(|block| block.tenant != *tenant);
        remove_block(&mut self.by_tenant, tenant, key);
        self.quarantined.remove(&(tenant.clone(), *key));
        self.insert_object(rest);
        true
    }

    /// Makes an object dead: no query that begins from now on reads it.
    pub(crate) fn mark_dead(&mut self, key: &ObjectKey) -> bool {
        let Some(object) = self.objects.remove(key) else { return false };
        for block in &object.tenants {
            remove_block(&mut self.by_tenant, &block.tenant, key);
            self.quarantined.remove(&(block.tenant.clone(), *key));
        }
        self.failures.remove(key);
        self.sampled.remove(key);
        // A job that has lost an input cannot commit, and its outputs are dead.
        if let Some(job) = self.busy.get(key).copied() {
            self.end_job(job);
        }
        self.dead.insert(*key, DeadObject { object, at: self.now });
        true
    }

    pub(super) fn confirm_deleted(&mut self, command: &ConfirmDeleted) -> CommandOutcome {
        for key in &command.objects {
            self.dead.remove(key);
        }
        self.complete_deletions();
        CommandOutcome::Dropped
    }

    /// Whether a block of the object is known to be damaged.
    pub(crate) fn has_quarantined_block(&self, object: &ObjectMeta) -> bool {
        !self.quarantined.is_empty()
            && object
                .tenants
                .iter()
                .any(|block| self.quarantined.contains_key(&(block.tenant.clone(), object.key)))
    }
}
