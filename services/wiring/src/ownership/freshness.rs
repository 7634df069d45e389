//! Whether a bucket and a catalog are up to date with each other. The marker cannot show this: a
//! copy of the bucket has it too, and a restored catalog keeps the ID of its cluster.

use std::collections::BTreeMap;

use clew_bucket::{Bucket, BucketError};
use clew_catalog::{
    BACKUP_HEAD_BYTES, BackupKey, BackupSummary, BucketMarker, CatalogView, ClusterId, ObjectKey,
    is_restored_since,
};
use futures::TryStreamExt;

/// A backup of a catalog in the bucket.
pub(super) struct ListedBackup {
    pub(super) key: BackupKey,
    size: u64,
}

impl ListedBackup {
    pub(super) async fn newest(bucket: &Bucket) -> Result<Option<ListedBackup>, BucketError> {
        let listed: Vec<_> = bucket.list(BackupKey::PREFIX).try_collect().await?;
        let backups = listed.iter().filter_map(|o| Some((BackupKey::parse(&o.key)?, o.size)));
        Ok(backups.max().map(|(key, size)| ListedBackup { key, size }))
    }

    /// The cluster that wrote it; `None` if it is damaged.
    pub(super) async fn cluster(&self, bucket: &Bucket) -> Result<Option<ClusterId>, BucketError> {
        let range = 0..self.size.min(BACKUP_HEAD_BYTES);
        let head = bucket.get_range(&self.key.to_string(), range).await?;
        Ok(BackupSummary::decode(&head).ok().map(|summary| summary.cluster))
    }

    /// Refuses a catalog at `revision` if this is a backup of one that was restored in its place.
    pub(super) fn check_not_superseded(&self, revision: u64) -> Result<(), BucketError> {
        if !is_restored_since(self.key.revision, revision) {
            return Ok(());
        }
        let reason = format!(
            "the catalog of this metastore is out of date: another metastore has taken over the \
             bucket with `clew catalog restore`, and has written {}. Go back to the settings of \
             that metastore, or see \"Settings that Clew refuses\" in \
             docs/operations/troubleshooting.md",
            self.key
        );
        Err(BucketError::Refused { reason })
    }
}

/// Refuses a bucket that lacks any object of the catalog. For a node that used `previous` before.
pub(super) async fn check_all_objects(
    bucket: &Bucket,
    view: &CatalogView,
    previous: &str,
) -> Result<(), BucketError> {
    let mut missing = objects_after(view, adopted_revision(bucket).await?);
    let expected = missing.len();
    for prefix in [ObjectKey::FLUSH_PREFIX, ObjectKey::COMPACTED_PREFIX] {
        let mut listed = bucket.list(prefix);
        while let Some(object) = listed.try_next().await? {
            if let Ok(key) = ObjectKey::parse(&object.key) {
                missing.remove(&key);
            }
        }
    }
    let Some(example) = missing.keys().next() else { return Ok(()) };
    let reason = format!(
        "this is an outdated or incomplete copy of the cluster's bucket: it lacks {} of {expected} \
         objects, such as {example}. Go back to {previous}, or copy the objects from there. If \
         they are lost, run `clew fsck --adopt`",
        missing.len()
    );
    Err(BucketError::Refused { reason })
}

/// Refuses a bucket that has neither the newest object of the catalog nor a later backup. For a node
/// that does not know which bucket was in use, and must still start if some objects are lost.
pub(super) async fn check_newest_object(
    bucket: &Bucket,
    view: &CatalogView,
    backup_revision: u64,
) -> Result<(), BucketError> {
    let newest = objects_after(view, backup_revision).into_iter().max_by_key(|(_, at)| *at);
    let Some((key, revision)) = newest else { return Ok(()) };
    match bucket.head(&key.to_string()).await {
        Err(BucketError::NotFound { .. }) => {}
        found => return found.map(drop),
    }
    if revision <= adopted_revision(bucket).await? {
        return Ok(());
    }
    let reason = format!(
        "this is an outdated copy of the cluster's bucket: it lacks the newest object, {key}. Check \
         bucket.url and bucket.endpoint. If they are right and the object is lost, run `clew \
         catalog backup`"
    );
    Err(BucketError::Refused { reason })
}

/// The objects that the catalog registered after `revision`, with their revisions.
fn objects_after(view: &CatalogView, revision: u64) -> BTreeMap<ObjectKey, u64> {
    let blocks = view.tenants().flat_map(|tenant| view.blocks(tenant));
    let objects = blocks.map(|(object, _)| (object.key, object.revision));
    objects.filter(|(_, registered)| *registered > revision).collect()
}

/// The revision up to which an operator has accepted that objects are missing; 0 if none has.
async fn adopted_revision(bucket: &Bucket) -> Result<u64, BucketError> {
    let listed: Vec<_> = bucket.list(BucketMarker::ADOPTION_PREFIX).try_collect().await?;
    let revisions = listed.iter().filter_map(|object| BucketMarker::adopted_revision(&object.key));
    Ok(revisions.max().unwrap_or(0))
}
