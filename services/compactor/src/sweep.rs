//! Deletes objects that nobody reads from the bucket: dead objects whose grace period is over, and
//! objects that no command can ever register.

use std::collections::BTreeSet;

use clew_catalog::{ConfirmDeleted, EvidenceKey, ForgetEvidence, ObjectKey, PayloadKey};
use clew_runtime::StopToken;
use futures::{StreamExt, TryStreamExt, stream};

use crate::compactor::CompactionWorker;
use crate::{CompactorError, crash_point};

/// The number of dead objects that are deleted per confirmation to the catalog.
const DELETE_BATCH_SIZE: u32 = 256;

/// Objects that are deleted at the same time. Each distributor uploads several payloads a second.
const DELETES_AT_ONCE: usize = 32;

/// The number of listed objects per liveness request to the metastore.
const CHECK_BATCH_SIZE: usize = 2_000;

impl CompactionWorker {
    /// Collects garbage until `stop`.
    pub(crate) async fn sweep(&self, stop: StopToken) {
        let interval = self.config.orphan_interval.0;
        // Jitter, so that compactors that started together do not list the bucket at the same time.
        let first = self.deps.rng.below(1_000);
        let share = interval.mul_f64(f64::from(u32::try_from(first).unwrap_or(0)) / 1_000.0);
        let mut next_orphans = self.deps.clock.monotonic().saturating_add(share);
        while !stop.is_stopped() {
            let swept = self.delete_dead().await;
            if let Err(error) = &swept {
                tracing::warn!(%error, "cannot delete replaced objects now");
            }
            if self.deps.clock.monotonic() >= next_orphans {
                if let Err(error) = self.collect_orphans().await {
                    tracing::warn!(%error, "cannot search for orphans now");
                }
                next_orphans = self.deps.clock.monotonic().saturating_add(interval);
            }
            if !matches!(swept, Ok(count) if count > 0) {
                let pause = self.config.poll_interval.0.min(interval);
                if stop.run_until_stopped(self.deps.clock.sleep(pause)).await.is_none() {
                    return;
                }
            }
        }
    }

    /// Deletes a batch of dead objects, and returns their number.
    async fn delete_dead(&self) -> Result<usize, CompactorError> {
        let names = self.metastore.garbage(self.config.grace.0, DELETE_BATCH_SIZE).await?;
        let gone = self.delete(names, "dead").await;
        let count = gone.len();
        if count > 0 {
            crash_point("sweep::deleted");
            let objects = gone.iter().filter_map(|name| ObjectKey::parse(name).ok()).collect();
            self.metastore.apply(ConfirmDeleted { objects }).await?;
            let keys = Vec::from_iter(gone.iter().filter_map(|name| EvidenceKey::parse(name)));
            if !keys.is_empty() {
                self.metastore.apply(ForgetEvidence { keys }).await?;
            }
            crash_point("sweep::confirmed");
            tracing::info!(count, "deleted replaced and expired objects");
        }
        Ok(count)
    }

    /// Deletes objects, and returns those for which it succeeded.
    pub(crate) async fn delete(&self, mut keys: Vec<String>, reason: &'static str) -> Vec<String> {
        keys.retain(|key| is_own_object(key));
        let mut deletes = Vec::new();
        for key in keys {
            deletes.push(async move {
                match self.bucket.delete(&key).await {
                    Ok(()) => Some(key),
                    Err(error) => {
                        self.metrics.delete_failures.inc();
                        tracing::warn!(object = %key, %error, "cannot delete an object");
                        None
                    }
                }
            });
        }
        let done = stream::iter(deletes).buffer_unordered(DELETES_AT_ONCE);
        let gone: Vec<String> = done.filter_map(std::future::ready).collect().await;
        self.metrics.deleted_objects.with_label_values(&[reason]).inc_by(gone.len() as u64);
        gone
    }

    /// Deletes the objects of the bucket that can never be registered. Returns whether none is left.
    pub(crate) async fn collect_orphans(&self) -> Result<bool, CompactorError> {
        let mut names = BTreeSet::new();
        for prefix in [ObjectKey::FLUSH_PREFIX, ObjectKey::COMPACTED_PREFIX] {
            let listed = self.bucket.list(prefix).map_ok(|object| object.key);
            names.extend(listed.try_collect::<Vec<String>>().await?);
        }
        // Credentials from before there was evidence may not reach it, which must not stop the rest.
        let evidence = self.bucket.list(EvidenceKey::PREFIX).map_ok(|object| object.key);
        match evidence.try_collect::<Vec<String>>().await {
            Ok(evidence) => names.extend(evidence),
            Err(error) => tracing::warn!(%error, "cannot search for orphans among the evidence"),
        }
        // The catalog is asked only now: an object that it does not know by now was already dead
        // when it was listed.
        let (mut dead, mut ahead, mut registered) = (Vec::new(), None, 0);
        let names: Vec<String> = names.into_iter().collect();
        for chunk in names.chunks(CHECK_BATCH_SIZE) {
            let response = self.metastore.check(chunk.to_vec()).await?;
            ahead = ahead.or(Some(response.ahead).filter(|object| !object.is_empty()));
            registered += response.registered.len();
            dead.extend(response.dead);
        }
        if let Some(object) = ahead {
            if self.metrics.orphan_collection_stopped.get() == 0 {
                tracing::error!(
                    object,
                    "not deleting orphans: the bucket has objects that are newer than the \
                     catalog, or the catalog is still incomplete after a restore"
                );
            }
            self.metrics.orphan_collection_stopped.set(1);
            return Ok(registered == names.iter().filter(|name| is_own_object(name)).count());
        }
        self.metrics.orphan_collection_stopped.set(0);
        let found = dead.len();
        if found > 0 {
            crash_point("sweep::orphans_found");
        }
        let gone = self.delete(dead, "orphan").await.len();
        if found > 0 {
            tracing::info!(found, gone, "deleted orphans");
        }
        Ok(gone == found)
    }
}

fn is_own_object(name: &str) -> bool {
    ObjectKey::parse(name).is_ok()
        || EvidenceKey::parse(name).is_some()
        || PayloadKey::parse(name).is_some()
}
