//! Backups of the catalog in the bucket. The leader writes one regularly if something has changed,
//! and at once after a deletion or a change to the settings of a tenant (which must not be undone),
//! when a shard gets a new log, and when an operator asks for it.
//!
//! Every backup has its own name and is never overwritten. So an old leader cannot harm a newer
//! backup, because its own has a lower revision. Only the leader deletes old backups, and only
//! those that are older than its own catalog.

use std::ops::RangeInclusive;
use std::time::Duration;

use bytes::Bytes;
use clew_bucket::Bucket;
use clew_catalog::{BackupKey, CatalogBackup, CatalogState, ConfirmBackupsPruned};
use clew_proto::metastore::v1::BackupResponse;
use clew_runtime::Backoff;
use futures::TryStreamExt;

use crate::MetastoreError;
use crate::backup_scheduler::LastBackup;
use crate::member::Metastore;

/// How often the leader checks whether a backup is due.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Retry delays, capped at the backup interval. The first is short, because nodes with an old
/// catalog only learn of a restore from the first backup after it.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(30));

/// The backups in the bucket, oldest first, with their sizes.
pub(crate) async fn list(bucket: &Bucket) -> Result<Vec<(BackupKey, u64)>, MetastoreError> {
    let listed = bucket.list(BackupKey::PREFIX).try_collect::<Vec<_>>().await?;
    let backup =
        |object: clew_bucket::ListedObject| Some((BackupKey::parse(&object.key)?, object.size));
    let mut backups: Vec<_> = listed.into_iter().filter_map(backup).collect();
    backups.sort_unstable();
    Ok(backups)
}

/// The revision of the newest backup in the bucket; 0 if there is none.
pub(crate) async fn newest_revision(bucket: &Bucket) -> Result<u64, MetastoreError> {
    Ok(list(bucket).await?.last().map_or(0, |(key, _)| key.revision))
}

impl Metastore {
    /// Writes backups whenever they are due. Runs while this member leads.
    pub(crate) async fn back_up_forever(&self) {
        let inner = &self.0;
        let clock = &inner.deps.clock;
        if inner.backups.interval.is_zero() {
            return std::future::pending().await;
        }
        // Another member may have led meanwhile.
        *inner.backups.last.lock() = None;
        let mut failures = 0u32;
        loop {
            let pause = match self.back_up_if_due().await {
                Ok(()) => {
                    failures = 0;
                    POLL_INTERVAL
                }
                Err(error) => {
                    inner.backups.failures.inc();
                    tracing::warn!(%error, "cannot back up the catalog");
                    failures = failures.saturating_add(1);
                    BACKOFF.delay(failures - 1)
                }
            };
            clock.sleep(pause.min(inner.backups.interval)).await;
        }
    }

    /// Makes the [final backup](CatalogBackup::encode_final) of a single node that has flushed all
    /// its shards and takes no more spans, unless backups are turned off.
    ///
    /// # Errors
    /// [`MetastoreError`] if this member does not lead, or the bucket fails.
    pub async fn back_up_after_final_flush(&self) -> Result<(), MetastoreError> {
        if !self.0.backups.interval.is_zero() {
            Box::pin(self.write_backup(true)).await?;
        }
        Ok(())
    }

    async fn back_up_if_due(&self) -> Result<(), MetastoreError> {
        let inner = &self.0;
        let known = *inner.backups.last.lock();
        let last = match known {
            Some(last) => last,
            None => {
                let newest = newest_revision(&inner.bucket).await?;
                let found = LastBackup { revision: newest, incarnation: None, at: None };
                *inner.backups.last.lock() = Some(found);
                found
            }
        };
        let (revision, requested, incarnation) = inner.inspect(|state| {
            let deletion = state.deletions().next_back().map_or(0, |deletion| deletion.id.0);
            (state.revision(), deletion.max(state.settings_revision()), state.last_incarnation())
        });
        if revision <= last.revision {
            if revision == last.revision {
                let now = inner.deps.clock.now_unix().as_seconds();
                inner.backups.timestamp.set(i64::try_from(now).unwrap_or(i64::MAX));
            }
            return Ok(());
        }
        let now = inner.deps.clock.monotonic();
        let is_old = last.at.is_none_or(|at| now.saturating_sub(at) >= inner.backups.interval);
        // A restore would undo the deletion or the setting, or could bring back a log that was
        // given up.
        let is_urgent = requested > last.revision || last.incarnation != Some(incarnation);
        if is_old || is_urgent {
            self.back_up().await?;
        }
        Ok(())
    }

    /// Makes a backup, on the leader.
    pub(crate) async fn back_up(&self) -> Result<BackupResponse, MetastoreError> {
        self.write_backup(false).await
    }

    async fn write_backup(&self, is_final: bool) -> Result<BackupResponse, MetastoreError> {
        let inner = &self.0;
        // A leader that was replaced must not believe that it backs up the current catalog.
        inner.group.read_index().await?;
        // A copy shares the objects: applying must not wait until everything is encoded.
        let state = inner.inspect(|state| state.clone());
        let (revision, at) = (state.revision(), inner.deps.clock.now_unix());
        let incarnation = Some(state.last_incarnation());
        // Until an operator has accepted a restore, any earlier backup may still be needed.
        let oldest = state.retention_pause().map_or(0, |pause| pause.revision);
        let newest = newest_revision(&inner.bucket).await?;
        if newest > revision {
            return Err(MetastoreError::HasCatalog(format!(
                "the bucket has a backup of revision {newest}, and this catalog is at {revision}: it \
                 is older, or of another cluster"
            )));
        }
        let encode = move || match is_final {
            true => CatalogBackup::encode_final(state, at),
            false => CatalogBackup::encode(&state, at),
        };
        let encoded = inner.deps.tasks.compute(encode).await?;
        let encoded = encoded.ok_or(clew_catalog::CommandError::NoCluster)?;
        // Among the backups of one revision, the final one has to be the newest.
        let random = (u64::from(is_final) << 63) | (inner.deps.rng.next_u64() >> 1);
        let key = BackupKey { revision, random };
        let bytes = encoded.len() as u64;
        inner.bucket.put_new(&key.to_string(), Bytes::from(encoded)).await?;
        let last = LastBackup { revision, incarnation, at: Some(inner.deps.clock.monotonic()) };
        *inner.backups.last.lock() = Some(last);
        inner.backups.timestamp.set(i64::try_from(at.as_seconds()).unwrap_or(i64::MAX));
        inner.backups.bytes.set(i64::try_from(bytes).unwrap_or(i64::MAX));
        tracing::info!(%key, bytes, "backed up the catalog");
        self.prune_backups(oldest..=revision).await;
        Ok(BackupResponse { key: key.to_string(), revision, bytes })
    }

    /// Deletes the backups whose incidents may have deleted names, but never the only one.
    pub(crate) async fn prune_backups_for_deletions(&self) -> Result<(), MetastoreError> {
        let Some(before) = self.inspect(CatalogState::deletion_awaiting_backups) else {
            return Ok(());
        };
        let backups = list(&self.0.bucket).await?;
        let (earlier, later) =
            backups.split_at(backups.partition_point(|(key, _)| key.revision < before.0));
        if !earlier.is_empty() && later.is_empty() {
            self.back_up().await?;
        }
        for (key, _) in earlier {
            self.0.bucket.delete(&key.to_string()).await?;
            tracing::info!(%key, deletion = before.0, "deleted a backup that may have deleted names");
        }
        self.0.propose(ConfirmBackupsPruned { before }, true).await
    }

    /// Deletes all but the newest of the backups of these revisions.
    async fn prune_backups(&self, revisions: RangeInclusive<u64>) {
        let pruned = async {
            let mut backups = list(&self.0.bucket).await?;
            backups.retain(|(key, _)| revisions.contains(&key.revision));
            let old = backups.len().saturating_sub(self.0.backups.kept);
            for (key, _) in backups.iter().take(old) {
                self.0.bucket.delete(&key.to_string()).await?;
            }
            Ok::<(), MetastoreError>(())
        };
        if let Err(error) = pruned.await {
            tracing::warn!(%error, "cannot delete old backups of the catalog");
        }
    }
}
