//! Probes the features of a store before anything depends on them.

use std::time::Duration;

use bytes::Bytes;
use futures::TryStreamExt;

use crate::backend::ListedObject;
use crate::bucket::Bucket;
use crate::error::BucketError;

/// The size of the test object. Less than half of it is read, so a store that returns whole objects
/// fails the test.
const OBJECT_BYTES: usize = 4_096;

/// The range that is read.
const PART: std::ops::Range<usize> = 1_000..1_100;

/// The number of listings to try, because some stores list new objects late.
const LISTINGS_MAX: usize = 5;

/// The delay between two listings.
const LISTING_DELAY: Duration = Duration::from_secs(1);

/// Older probe objects were left by processes that died.
const STALE_PROBE_NANOS: u64 = 3_600_000_000_000;

impl Bucket {
    /// Writes an object below `prefix`, reads a part of it, lists it and deletes it.
    ///
    /// # Errors
    /// [`BucketError::Refused`] if the store responds, but misbehaves; [`BucketError::Denied`] or
    /// [`BucketError::Full`] if it refuses the write; any other error if it does not respond.
    pub async fn probe(&self, prefix: &str) -> Result<(), BucketError> {
        let key = format!("{prefix}/{:016x}", self.probe_id());
        let body: Bytes = (0..OBJECT_BYTES).map(|at| (at * 7 % 251).to_le_bytes()[0]).collect();
        let put = self.put_new(&key, body.clone()).await;
        put.map_err(|error| match error {
            // These say nothing about the store's features.
            BucketError::Denied { .. } | BucketError::Full { .. } => error,
            error => unsupported("does not accept objects")(error),
        })?;
        let range = PART.start as u64..PART.end as u64;
        let read = self
            .get_range(&key, range)
            .await
            .map_err(unsupported("does not return parts of objects"))?;
        if read != body.slice(PART) {
            return Err(refused("returns the wrong part of an object"));
        }
        self.find(prefix, &key).await?;
        self.delete(&key).await.map_err(unsupported("does not delete objects"))
    }

    /// Looks for the object in a listing, and deletes stale objects of earlier probes.
    async fn find(&self, prefix: &str, key: &str) -> Result<(), BucketError> {
        for attempt in 0..LISTINGS_MAX {
            if attempt > 0 {
                self.pause(LISTING_DELAY).await;
            }
            let listed: Vec<ListedObject> = self
                .list(prefix)
                .try_collect()
                .await
                .map_err(unsupported("does not list objects"))?;
            let Some(own) = listed.iter().find(|object| object.key == key) else { continue };
            // Both times are the store's.
            let is_stale =
                |o: &&ListedObject| o.modified.0.saturating_add(STALE_PROBE_NANOS) < own.modified.0;
            for object in listed.iter().filter(is_stale) {
                self.delete(&object.key).await.map_err(unsupported("does not delete objects"))?;
            }
            return Ok(());
        }
        Err(refused("does not list an object that it has accepted"))
    }
}

fn refused(what: &str) -> BucketError {
    BucketError::Refused { reason: format!("the object store {what}") }
}

/// Turns a permanent error into a refusal of the store.
fn unsupported(what: &'static str) -> impl Fn(BucketError) -> BucketError {
    move |error| match error {
        error @ (BucketError::Refused { .. } | BucketError::Task { .. }) => error,
        error if error.is_transient() => error,
        error => refused(&format!("{what}: {error}")),
    }
}
