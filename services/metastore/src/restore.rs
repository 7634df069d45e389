//! Gives a member a catalog: from a backup, from the objects in the bucket, or from what its own
//! disk still has after the group has lost its majority.
//!
//! `clew_catalog` decides what the restored catalog contains; this module reads the bucket and
//! writes the result to disk. The member creates its group alone, and the others join with empty
//! disks.

use std::collections::BTreeSet;
use std::path::Path;

use clew_bucket::{Bucket, BucketError, ListedObject};
use clew_catalog::{
    BackupKey, BucketListing, BucketMarker, CatalogBackup, CatalogState, ClusterId, EvidenceKey,
    EvidenceObject, ObjectKey, RebuildOptions, RestoredCatalog, restore,
};
use clew_proto::metastore::v1::restore_request::Source;
use clew_proto::metastore::v1::{RestoreRequest, RestoreResponse};
use clew_raft::{GroupId, LogStore, NodeAddr, ReplicaId};
use clew_runtime::Deps;
use clew_runtime::disk::write_synced;
use futures::{StreamExt, TryStreamExt, stream};

use crate::{MetastoreError, backup, blocks};

/// Objects that are read at the same time.
const READS_AT_ONCE: usize = 16;

/// How many bytes of a backup are read at once.
const READ_BYTES: u64 = 64 << 20;

/// The file in the data directory with a recovered catalog, which the next start installs.
const RECOVERED_FILE: &str = "catalog.recovered";

/// Reads the inputs of a restore from the bucket.
#[derive(Clone)]
pub(crate) struct RestoreSource {
    pub(crate) deps: Deps,
    pub(crate) bucket: Bucket,
}

impl RestoreSource {
    /// Computes the restored catalog without installing it. `own` is the one on this member's disk.
    pub(crate) async fn plan_restore(
        &self,
        request: &RestoreRequest,
        own: Option<CatalogState>,
    ) -> Result<RestoredCatalog, MetastoreError> {
        let base = self.base(request, own).await?;
        let listing = self.listing(base.as_ref().ok()).await?;
        let at = self.deps.clock.now_unix();
        let restored = self.deps.tasks.compute(move || restore(base, &listing, at)).await?;
        Ok(restored?)
    }

    async fn base(
        &self,
        request: &RestoreRequest,
        own: Option<CatalogState>,
    ) -> Result<Result<CatalogState, RebuildOptions>, MetastoreError> {
        let name = match &request.source {
            Some(Source::Rebuild(rebuild)) => {
                let shard_count = (rebuild.shards > 0).then_some(rebuild.shards);
                // The cluster keeps the ID in the bucket marker.
                let cluster = match read_marker(&self.bucket).await? {
                    Some(mark) => mark.cluster,
                    None => ClusterId(random_id(&self.deps)),
                };
                return Ok(Err(RebuildOptions { cluster, shard_count }));
            }
            Some(Source::OwnDisk(_)) => {
                let nothing = "this member has no catalog on its disk";
                return own.map(Ok).ok_or_else(|| MetastoreError::BadRequest(nothing.to_owned()));
            }
            Some(Source::Content(content)) => {
                return Ok(Ok(self.decode("the file", content.to_vec()).await?));
            }
            Some(Source::Backup(name)) => name.as_str(),
            None => "",
        };
        let backups = backup::list(&self.bucket).await?;
        let (key, size) = if name.is_empty() {
            let newest = backups.last().copied();
            newest.ok_or_else(|| MetastoreError::NoBackup("the bucket has no backup".to_owned()))?
        } else {
            let found = backups.into_iter().find(|(key, _)| key.to_string() == name);
            found.ok_or_else(|| MetastoreError::NoBackup(format!("no such backup: {name}")))?
        };
        let mut bytes = Vec::new();
        while (bytes.len() as u64) < size {
            let start = bytes.len() as u64;
            let range = start..size.min(start.saturating_add(READ_BYTES));
            bytes.extend_from_slice(&self.bucket.get_range(&key.to_string(), range).await?);
        }
        Ok(Ok(self.decode(&key.to_string(), bytes).await?))
    }

    async fn decode(&self, what: &str, bytes: Vec<u8>) -> Result<CatalogState, MetastoreError> {
        let decoded = self.deps.tasks.compute(move || CatalogBackup::decode(&bytes)).await?;
        let backup =
            decoded.map_err(|error| MetastoreError::Unreadable { what: what.to_owned(), error })?;
        Ok(backup.state)
    }

    /// Lists the bucket, and reads the footers of the objects that `base` does not know.
    async fn listing(&self, base: Option<&CatalogState>) -> Result<BucketListing, MetastoreError> {
        let objects = objects(&self.bucket).await?;
        let present: BTreeSet<ObjectKey> = objects.iter().map(|(key, _)| *key).collect();
        let is_wanted = |key: &ObjectKey| base.is_none_or(|state| state.needs_footer_read(key));
        let reads = objects.into_iter().filter(|(key, _)| is_wanted(key)).map(|(key, listed)| {
            let bucket = self.bucket.clone();
            async move { (key, blocks::read(&bucket, key, &listed).await) }
        });
        let newest_backup = backup::newest_revision(&self.bucket).await?;
        let evidence = evidence(&self.bucket).await?;
        let mut listing =
            BucketListing { present, newest_backup, evidence, ..BucketListing::default() };
        let mut reads = stream::iter(reads.collect::<Vec<_>>()).buffer_unordered(READS_AT_ONCE);
        while let Some((key, read)) = reads.next().await {
            match read {
                Ok(found) => listing.found.push(found),
                Err(why) => listing.unreadable.push((key, why)),
            }
        }
        listing.found.sort_by_key(|found| found.object.key);
        listing.unreadable.sort();
        Ok(listing)
    }
}

pub(crate) fn random_id(deps: &Deps) -> [u8; 16] {
    (u128::from(deps.rng.next_u64()) << 64 | u128::from(deps.rng.next_u64())).to_be_bytes()
}

/// Lists the objects with valid keys.
async fn objects(bucket: &Bucket) -> Result<Vec<(ObjectKey, ListedObject)>, MetastoreError> {
    let mut objects = Vec::new();
    for prefix in [ObjectKey::FLUSH_PREFIX, ObjectKey::COMPACTED_PREFIX] {
        let mut listed = bucket.list(prefix);
        while let Some(object) = listed.try_next().await? {
            if let Ok(key) = ObjectKey::parse(&object.key) {
                objects.push((key, object));
            }
        }
    }
    Ok(objects)
}

async fn evidence(bucket: &Bucket) -> Result<Vec<EvidenceObject>, MetastoreError> {
    let listed: Vec<ListedObject> = bucket.list(EvidenceKey::PREFIX).try_collect().await?;
    let object = |ListedObject { key, size, modified }| {
        Some(EvidenceObject { key: EvidenceKey::parse(&key)?, size, kept_at: modified })
    };
    Ok(listed.into_iter().filter_map(object).collect())
}

/// Reads the marker that names the owner of the bucket, if there is one.
async fn read_marker(bucket: &Bucket) -> Result<Option<BucketMarker>, MetastoreError> {
    match bucket.get_range(BucketMarker::KEY, 0..BucketMarker::HEAD_BYTES).await {
        Ok(head) => Ok(BucketMarker::decode(&head)),
        Err(BucketError::NotFound { .. } | BucketError::TooShort { .. }) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// Whether the bucket is another cluster's, or this one's from before its catalog was lost.
pub(crate) async fn is_bucket_in_use(bucket: &Bucket) -> Result<bool, MetastoreError> {
    if read_marker(bucket).await?.is_some() {
        return Ok(true);
    }
    for prefix in [ObjectKey::FLUSH_PREFIX, ObjectKey::COMPACTED_PREFIX, BackupKey::PREFIX] {
        let mut listed = bucket.list(prefix);
        while let Some(object) = listed.try_next().await? {
            if ObjectKey::parse(&object.key).is_ok() || BackupKey::parse(&object.key).is_some() {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

pub(crate) fn restore_response(
    restored: &RestoredCatalog,
    is_done: bool,
    restarts: bool,
) -> RestoreResponse {
    RestoreResponse {
        report: restored.report.to_string(),
        done: is_done,
        needs_consent: restored.report.needs_consent(),
        restarts,
        revision: restored.report.revision,
    }
}

/// Whether to apply the restore, rather than only report it.
pub(crate) fn may_apply(request: &RestoreRequest, restored: &RestoredCatalog) -> bool {
    !request.dry_run && (request.accept_gaps || !restored.report.needs_consent())
}

/// Seeds the raft group of the metastore on this disk, with this member as its only voter.
pub(crate) async fn seed_group(
    deps: &Deps,
    store: &LogStore,
    addr: &str,
    state: &CatalogState,
) -> Result<(), MetastoreError> {
    let replica = ReplicaId(deps.rng.next_u64().max(2));
    let (group, addr) = (GroupId::metastore(), NodeAddr(addr.to_owned()));
    store.seed_group(group, replica, addr, state.revision(), &state.encode()).await?;
    Ok(())
}

/// Saves a catalog for the next start of this process, because the group cannot use it while it is
/// open.
pub(crate) fn save_for_restart(
    data_dir: &Path,
    deps: &Deps,
    state: &CatalogState,
) -> Result<(), MetastoreError> {
    let path = data_dir.join(RECOVERED_FILE);
    let bytes = CatalogBackup::encode(state, deps.clock.now_unix());
    let bytes = bytes.ok_or(clew_catalog::CommandError::NoCluster)?;
    write_synced(&path, &bytes).map_err(|source| disk_error(&path, source))
}

/// Uses what [`save_for_restart`] saved. A crash in between repeats this, because nobody has seen
/// the catalog by then.
pub(crate) async fn install_recovered(
    data_dir: &Path,
    deps: &Deps,
    store: &LogStore,
    addr: &str,
) -> Result<(), MetastoreError> {
    let path = data_dir.join(RECOVERED_FILE);
    let bytes = match std::fs::read(&path) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(()),
        Err(source) => return Err(disk_error(&path, source)),
    };
    let unreadable = |error| MetastoreError::Unreadable { what: path.display().to_string(), error };
    let backup = CatalogBackup::decode(&bytes).map_err(unreadable)?;
    seed_group(deps, store, addr, &backup.state).await?;
    std::fs::remove_file(&path).map_err(|source| disk_error(&path, source))?;
    tracing::warn!(
        revision = backup.state.revision(),
        "the metastore starts with the recovered catalog"
    );
    Ok(())
}

fn disk_error(path: &Path, source: std::io::Error) -> MetastoreError {
    MetastoreError::Disk { path: path.display().to_string(), source }
}
