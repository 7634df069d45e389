//! The bucket: what the rest of Clew stores objects in.

use std::ops::Range;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use clew_model::{UnixNanos, inject_bug};
use clew_runtime::{Deps, TaskSpawner};
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};

use crate::backend::{
    CreateOutcome, ListedObject, ListingPage, ObjectBytes, ReadRange, StorageBackend,
};
use crate::config::{BucketConfig, BucketUrl};
use crate::connect::{DiskOpenMode, connect};
use crate::disk::DiskBackend;
use crate::error::{BucketError, BucketOperation};
use crate::hedge::Hedger;
use crate::listing::ListingCursor;
use crate::metrics::StorageMetrics;
use crate::outage::{self, OutageDetector};
use crate::owner::OwnershipCheck;
use crate::retry::{Retrier, RetryPolicy};
use crate::server_time::ServerTime;
use crate::write_failures::WriteFailure;
use crate::{key, ranges};

/// The largest object that can be put, and the longest range that can be read, in bytes.
pub const OBJECT_BYTES_MAX: u64 = 1 << 30;

/// The concurrency of one [`Bucket::get_ranges`].
const PARALLEL_READS: usize = 8;

/// How much of an existing object is compared at a time, in bytes.
const COMPARE_BYTES: u64 = 8 << 20;

/// A page of a listing gets the timeout of a transfer of this size, because a directory on a slow
/// disk is listed in one page.
const LISTING_BYTES: u64 = 60 << 20;

/// The result of a successful put.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PutOutcome {
    /// The object is new.
    Created,
    /// The object was there already, with the same bytes.
    AlreadyExists,
}

/// The end of an object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObjectTail {
    /// Its last bytes: as many as asked for, or all of a shorter object.
    pub bytes: Bytes,
    /// The size of the whole object in bytes.
    pub object_size: u64,
}

/// A write-once store of objects. Cheap to clone; clones share the retry budget.
#[derive(Clone)]
pub struct Bucket {
    backend: Arc<dyn StorageBackend>,
    retrier: Retrier,
    /// `None` if reads are not hedged.
    hedger: Option<Hedger>,
    /// Runs before every change; without one, all changes are allowed.
    owner: Option<Arc<dyn OwnershipCheck>>,
    /// The clock of a remote store, from its responses.
    time: Option<ServerTime>,
    tasks: TaskSpawner,
    probe_id: Arc<OnceLock<u64>>,
}

impl std::fmt::Debug for Bucket {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Bucket")
    }
}

impl Bucket {
    /// Opens the bucket that the settings describe. A local directory is created if missing; a
    /// remote bucket is not contacted. Touches the disk, so call it at start-up.
    ///
    /// # Errors
    /// [`BucketError::Config`] names the setting that is wrong.
    pub fn open(config: &BucketConfig, deps: &Deps) -> Result<Bucket, BucketError> {
        Bucket::open_with(config, deps, DiskBackend::open)
    }

    /// Like [`Bucket::open`], to inspect the bucket of another process: does not create a missing
    /// local directory, and changes nothing in an existing one.
    ///
    /// # Errors
    /// As [`Bucket::open`], and for a local directory that does not exist.
    pub fn open_existing(config: &BucketConfig, deps: &Deps) -> Result<Bucket, BucketError> {
        Bucket::open_with(config, deps, DiskBackend::open_existing)
    }

    fn open_with(
        config: &BucketConfig,
        deps: &Deps,
        open_disk: DiskOpenMode,
    ) -> Result<Bucket, BucketError> {
        let time = ServerTime::new(&deps.clock);
        let backend = connect(config, deps, open_disk, &time)?;
        let is_remote = !matches!(config.parse_url()?, BucketUrl::Disk(_) | BucketUrl::Memory);
        let time = is_remote.then_some(time);
        let bucket = Bucket { time, ..Bucket::with_backend(backend, deps) };
        let after = config.hedge_after.0;
        Ok(if is_remote && !after.is_zero() { bucket.with_hedging(after) } else { bucket })
    }

    /// An empty bucket in memory, for tests.
    pub fn memory(deps: &Deps) -> Bucket {
        let store = Arc::new(object_store::memory::InMemory::new());
        Bucket::with_backend(Arc::new(crate::remote::RemoteBackend::new(store)), deps)
    }

    pub(crate) fn with_backend(backend: Arc<dyn StorageBackend>, deps: &Deps) -> Bucket {
        let metrics = StorageMetrics::new(&deps.metrics);
        Bucket {
            backend,
            retrier: Retrier::new(deps.clock.clone(), deps.rng.clone(), metrics),
            hedger: None,
            owner: None,
            time: None,
            tasks: deps.tasks.clone(),
            probe_id: Arc::default(),
        }
    }

    /// Whether the store is reached over the network, and so has a clock of its own.
    pub fn is_remote(&self) -> bool {
        self.time.is_some()
    }

    /// The time by the store's clock; `None` if it has none, or has not responded yet.
    pub fn time(&self) -> Option<UnixNanos> {
        self.time.as_ref()?.now()
    }

    /// Hedges reads that take longer than `after`.
    #[must_use]
    pub fn with_hedging(mut self, after: Duration) -> Bucket {
        let hedger = Hedger::new(after, self.retrier.clock.clone(), self.retrier.metrics.clone());
        self.hedger = Some(hedger);
        self
    }

    #[must_use]
    pub fn with_retry_policy(mut self, policy: RetryPolicy) -> Bucket {
        self.retrier.policy = policy;
        self
    }

    /// Sets [`RetryPolicy::throttled_time_max`], for callers with a deadline.
    #[must_use]
    pub fn with_throttled_time_max(mut self, time_max: Duration) -> Bucket {
        self.retrier.policy.throttled_time_max = time_max;
        self
    }

    /// For callers that can do without the store. If it has not responded for `patience`, and does
    /// not answer a read of `key` either, all requests fail at once until it does. The object need
    /// not exist.
    #[must_use]
    pub fn with_outage_detection(mut self, patience: Duration, key: &str) -> Bucket {
        inject_bug!("bug::wait_for_bucket", return self);
        // A busy disk is slow for all requests, but not down.
        if !self.is_local() {
            let (backend, clock) = (Arc::clone(&self.backend), self.retrier.clock.clone());
            let detector =
                OutageDetector::new(backend, clock, self.tasks.clone(), patience, key.to_owned());
            self.retrier.outages = Some(Arc::new(detector));
        }
        self
    }

    /// Whether the store answers one read of `key` in time. The object need not exist.
    pub async fn responds(&self, key: &str, timeout: Duration) -> bool {
        outage::ping(&*self.backend, &self.retrier.clock, key, timeout).await.is_ok()
    }

    /// Refuses all changes unless `owner` allows them.
    #[must_use]
    pub fn owned_by(mut self, owner: Arc<dyn OwnershipCheck>) -> Bucket {
        self.owner = Some(owner);
        self
    }

    /// Whether this process may change the bucket now.
    ///
    /// # Errors
    /// As [`OwnershipCheck::check`].
    pub async fn check_owner(&self) -> Result<(), BucketError> {
        inject_bug!("bug::any_bucket", return Ok(()));
        match &self.owner {
            Some(owner) => owner.check().await,
            None => Ok(()),
        }
    }

    /// Why the store has recently refused a put or a delete, unless one has succeeded since.
    pub fn write_failure(&self) -> Option<WriteFailure> {
        self.retrier.write_failures.current(self.retrier.clock.monotonic())
    }

    /// All probes of a process use one object, so that failed ones do not pile up.
    pub(crate) fn probe_id(&self) -> u64 {
        *self.probe_id.get_or_init(|| self.retrier.rng.next_u64())
    }

    pub(crate) async fn pause(&self, pause: Duration) {
        self.retrier.clock.sleep(pause).await;
    }

    #[cfg(any(test, feature = "test-support"))]
    pub(crate) fn map_backend(
        mut self,
        wrap: impl FnOnce(Arc<dyn StorageBackend>) -> Arc<dyn StorageBackend>,
    ) -> Bucket {
        self.backend = wrap(self.backend);
        self
    }

    /// Stores a new object, durably when this returns. The store has then reported its size,
    /// because the caller may delete the only other copy of the data next. Repeating this with the
    /// same bytes is safe, even after an error.
    ///
    /// # Errors
    /// [`BucketError::Conflict`] if the key exists with other bytes; [`BucketError::Invalid`] for
    /// an empty body or one above [`OBJECT_BYTES_MAX`]; [`BucketError::Refused`] if this is the
    /// wrong bucket. After [`BucketError::Unavailable`] the object may exist.
    pub async fn put_new(&self, key: &str, body: Bytes) -> Result<PutOutcome, BucketError> {
        key::check(key)?;
        let length = body.len() as u64;
        if length == 0 || length > OBJECT_BYTES_MAX {
            let reason = format!("an object must have 1 to {OBJECT_BYTES_MAX} bytes: {length}");
            return Err(BucketError::Invalid { reason });
        }
        // Checked each time, because a bucket that comes back after an outage may be another one.
        let attempt = || async {
            self.check_owner().await?;
            self.backend.create(key, body.clone()).await
        };
        let creation =
            self.retrier.run(BucketOperation::Put, key, length, |_| length, attempt).await?;
        let put = match creation {
            CreateOutcome::Created => self.verify_upload(key, length).await,
            CreateOutcome::Existed => self.compare_existing(key, &body).await,
        };
        // The volume may have been swapped during the upload, so that the object went to another
        // bucket.
        self.check_owner().await?;
        put
    }

    /// Like [`Bucket::put_new`], but with a single request to a remote store. The caller has just
    /// [checked the owner](Bucket::check_owner), and the object is read before anything relies on it.
    ///
    /// # Errors
    /// After [`BucketError::Unavailable`] the object may exist.
    pub async fn put_unverified(&self, key: &str, body: Bytes) -> Result<(), BucketError> {
        // A volume can be unmounted at any moment, and checking it costs little.
        if self.is_local() {
            return Box::pin(self.put_new(key, body)).await.map(drop);
        }
        key::check(key)?;
        let (length, attempt) = (body.len() as u64, || self.backend.create(key, body.clone()));
        self.retrier.run(BucketOperation::Put, key, length, |_| length, attempt).await.map(drop)
    }

    /// Checks that an acknowledged object exists and has the right size.
    async fn verify_upload(&self, key: &str, length: u64) -> Result<PutOutcome, BucketError> {
        let not_stored =
            |message: &str| BucketError::unavailable(BucketOperation::Put, key, message);
        match self.head(key).await {
            Ok(size) if size == length => Ok(PutOutcome::Created),
            Ok(size) => Err(not_stored(&format!("it accepted {length} bytes, but stored {size}"))),
            Err(BucketError::NotFound { .. }) => {
                Err(not_stored("it accepted the object, but did not store it"))
            }
            // A policy may grant only write permission, so the acknowledgement has to do.
            Err(BucketError::Denied { .. }) => Ok(PutOutcome::Created),
            Err(error) => Err(error),
        }
    }

    /// Checks that the existing object has the same bytes as `body`.
    async fn compare_existing(&self, key: &str, body: &Bytes) -> Result<PutOutcome, BucketError> {
        let conflict = || BucketError::Conflict { key: key.to_owned() };
        let length = body.len() as u64;
        let size = match self.head(key).await {
            Err(BucketError::NotFound { .. }) => {
                let message = "it reports that the object exists, but does not have it";
                return Err(BucketError::unavailable(BucketOperation::Put, key, message));
            }
            size => size?,
        };
        if size != length {
            return Err(conflict());
        }
        let mut rest = body.as_ref();
        let mut start = 0;
        while start < length {
            let end = length.min(start + COMPARE_BYTES);
            let stored = self.get_range(key, start..end).await?;
            rest = rest.strip_prefix(stored.as_ref()).ok_or_else(conflict)?;
            start = end;
        }
        Ok(PutOutcome::AlreadyExists)
    }

    /// The bytes of an object in `range`, all of them.
    ///
    /// # Errors
    /// [`BucketError::TooShort`] if the object ends before the range does;
    /// [`BucketError::Truncated`] if the store keeps sending less than the object has.
    pub async fn get_range(&self, key: &str, range: Range<u64>) -> Result<Bytes, BucketError> {
        key::check(key)?;
        check_range(&range)?;
        let wanted = range.end - range.start;
        if wanted == 0 {
            return Ok(Bytes::new());
        }
        let read = || async {
            let read = self.backend.read(key, ReadRange::Range(range.clone())).await;
            self.check_read(key, &range, read).await
        };
        let attempt = || self.read_hedged(wanted, &read);
        self.retrier
            .run(BucketOperation::Get, key, wanted, |bytes| bytes.len() as u64, attempt)
            .await
    }

    /// The last `length` bytes of an object, or all of a shorter one.
    ///
    /// # Errors
    /// As [`Bucket::get_range`]; [`BucketError::Invalid`] for a length of 0.
    pub async fn get_tail(&self, key: &str, length: u64) -> Result<ObjectTail, BucketError> {
        key::check(key)?;
        if length == 0 || length > OBJECT_BYTES_MAX {
            let reason = format!("a tail must have 1 to {OBJECT_BYTES_MAX} bytes: {length}");
            return Err(BucketError::Invalid { reason });
        }
        let read = || async {
            let ObjectBytes { bytes, size } =
                self.backend.read(key, ReadRange::Tail(length)).await?;
            let wanted = length.min(size);
            let bytes = check_length(key, bytes, wanted)?;
            Ok(ObjectTail { bytes, object_size: size })
        };
        let attempt = || self.read_hedged(length, &read);
        let measure = |tail: &ObjectTail| tail.bytes.len() as u64;
        self.retrier.run(BucketOperation::Get, key, length, measure, attempt).await
    }

    /// The bytes of an object in each of `ranges`, in their order. Near ranges are fetched
    /// together.
    ///
    /// # Errors
    /// As [`Bucket::get_range`], of the first range that fails.
    pub async fn get_ranges(
        &self,
        key: &str,
        ranges: &[Range<u64>],
    ) -> Result<Vec<Bytes>, BucketError> {
        key::check(key)?;
        ranges.iter().try_for_each(check_range)?;
        let reads = self.plan_reads(ranges);
        let fetched = self.get_each(key, &reads).await?;
        let slice = |range: &Range<u64>| {
            let Some(index) = ranges::containing_read(&reads, range) else {
                return Some(Bytes::new());
            };
            let (read, bytes) = (reads.get(index)?, fetched.get(index)?);
            let start = usize::try_from(range.start - read.start).ok()?;
            let end = usize::try_from(range.end - read.start).ok()?;
            (end <= bytes.len()).then(|| bytes.slice(start..end))
        };
        let slices: Option<Vec<Bytes>> = ranges.iter().map(slice).collect();
        slices.ok_or_else(|| BucketError::Invalid {
            reason: "a range does not fit into memory".to_owned(),
        })
    }

    /// Whether the bucket is a local directory, where a read costs little more than its bytes.
    pub fn is_local(&self) -> bool {
        self.backend.is_local()
    }

    /// The reads that [`Bucket::get_ranges`] makes.
    pub fn plan_reads(&self, wanted: &[Range<u64>]) -> Vec<Range<u64>> {
        let gap_max = if self.is_local() { ranges::LOCAL_GAP_MAX } else { ranges::GAP_MAX };
        ranges::coalesce_ranges(gap_max, wanted)
    }

    async fn get_each(&self, key: &str, reads: &[Range<u64>]) -> Result<Vec<Bytes>, BucketError> {
        if self.backend.is_local() && !reads.is_empty() {
            let bytes: u64 = reads.iter().map(|read| read.end - read.start).sum();
            let attempt = || async {
                if let Some(all) = self.backend.read_all(key, reads).await {
                    return Ok(all);
                }
                let mut all = Vec::new();
                for range in reads {
                    let read = self.backend.read(key, ReadRange::Range(range.clone())).await;
                    all.push(self.check_read(key, range, read).await?);
                }
                Ok(all)
            };
            return self.retrier.run(BucketOperation::Get, key, bytes, |_| bytes, attempt).await;
        }
        let fetches: Vec<_> = reads.iter().map(|read| self.get_range(key, read.clone())).collect();
        stream::iter(fetches).buffered(PARALLEL_READS).try_collect().await
    }

    /// The size of an object in bytes.
    ///
    /// # Errors
    /// [`BucketError::NotFound`] if there is none.
    pub async fn head(&self, key: &str) -> Result<u64, BucketError> {
        key::check(key)?;
        self.retrier.run(BucketOperation::Head, key, 0, |_| 0, || self.backend.size(key)).await
    }

    /// The objects below the path `prefix` (`a/b` has `a/b/c`, not `a/bc`), in no order; an empty
    /// prefix lists all. After an error, start again.
    pub fn list(&self, prefix: &str) -> BoxStream<'static, Result<ListedObject, BucketError>> {
        let prefix = prefix.trim_end_matches('/').to_owned();
        if !prefix.is_empty()
            && let Err(error) = key::check(&prefix)
        {
            return stream::once(std::future::ready(Err(error.into()))).boxed();
        }
        let bucket = self.clone();
        let pages = stream::try_unfold(Some(ListingCursor::default()), move |cursor| {
            let (bucket, prefix) = (bucket.clone(), prefix.clone());
            async move {
                let Some(cursor) = cursor else { return Ok::<_, BucketError>(None) };
                let page = bucket.page(&prefix, cursor.token.clone()).await?;
                let next = cursor.advance(&page)?;
                Ok(Some((page.objects, next)))
            }
        });
        pages.map_ok(|objects| stream::iter(objects.into_iter().map(Ok))).try_flatten().boxed()
    }

    /// Fetches one page of a listing.
    async fn page(&self, prefix: &str, next: Option<String>) -> Result<ListingPage, BucketError> {
        let attempt = || self.backend.list(prefix, next.clone());
        self.retrier.run(BucketOperation::List, prefix, LISTING_BYTES, |_| 0, attempt).await
    }

    /// Deletes an object; no error if there is none.
    ///
    /// # Errors
    /// After [`BucketError::Unavailable`] the object may be gone.
    pub async fn delete(&self, key: &str) -> Result<(), BucketError> {
        key::check(key)?;
        let attempt = || async {
            self.check_owner().await?;
            self.backend.delete(key).await
        };
        self.retrier.run(BucketOperation::Delete, key, 0, |()| 0, attempt).await
    }

    /// One attempt at a read, which is two requests if it is hedged.
    async fn read_hedged<T, F>(&self, bytes: u64, read: &impl Fn() -> F) -> Result<T, BucketError>
    where
        F: Future<Output = Result<T, BucketError>>,
    {
        match self.hedger.as_ref().filter(|_| !self.retrier.reads.is_limiting()) {
            // Boxed, because two requests make a large future, which would be inlined into those of
            // all callers.
            Some(hedger) => Box::pin(hedger.run(bytes, read)).await,
            None => read().await,
        }
    }

    /// The bytes of a read, if they are exactly those of `range`.
    async fn check_read(
        &self,
        key: &str,
        range: &Range<u64>,
        read: Result<ObjectBytes, BucketError>,
    ) -> Result<Bytes, BucketError> {
        let size = match read {
            Ok(ObjectBytes { bytes, size }) if range.end <= size => {
                return check_length(key, bytes, range.end - range.start);
            }
            Ok(ObjectBytes { size, .. }) => size,
            Err(error @ BucketError::Throttled { .. }) => return Err(error),
            // Stores report a range past the end with many different errors, so check the size.
            Err(error) if error.is_transient() => match self.backend.size(key).await {
                Ok(size) if size < range.end => size,
                Err(BucketError::NotFound { key }) => return Err(BucketError::NotFound { key }),
                Ok(_) | Err(_) => return Err(error),
            },
            Err(error) => return Err(error),
        };
        Err(BucketError::TooShort { key: key.to_owned(), size, wanted: range.end })
    }
}

fn check_range(range: &Range<u64>) -> Result<(), BucketError> {
    let length = range.end.checked_sub(range.start);
    if length.is_some_and(|length| length <= OBJECT_BYTES_MAX) {
        return Ok(());
    }
    let (start, end) = (range.start, range.end);
    let reason = format!("a range must have 0 to {OBJECT_BYTES_MAX} bytes: {start} to {end}");
    Err(BucketError::Invalid { reason })
}

fn check_length(key: &str, bytes: Bytes, wanted: u64) -> Result<Bytes, BucketError> {
    let got = bytes.len() as u64;
    if got == wanted {
        return Ok(bytes);
    }
    Err(BucketError::Truncated { key: key.to_owned(), got, wanted })
}

#[cfg(test)]
mod tests {
    use clew_runtime::units::HumanDuration;

    use super::*;

    #[test]
    fn open_existing_does_not_create_the_directory() {
        let (deps, directory) = (Deps::system(1), tempfile::tempdir().unwrap());
        let root = directory.path().join("bucket");
        let config = BucketConfig::from_url(root.display().to_string());
        let refused = Bucket::open_existing(&config, &deps).unwrap_err();
        assert!(refused.to_string().contains("a directory that exists"), "{refused}");
        assert!(!root.exists());
        std::fs::create_dir(&root).unwrap();
        Bucket::open_existing(&config, &deps).unwrap();
        assert_eq!(std::fs::read_dir(&root).unwrap().count(), 0);
    }

    #[test]
    fn only_remote_reads_are_hedged() {
        let (deps, directory) = (Deps::system(1), tempfile::tempdir().unwrap());
        let hedges = |url: &str, after| {
            let config = BucketConfig { hedge_after: after, ..BucketConfig::from_url(url) };
            Bucket::open(&config, &deps).unwrap().hedger.is_some()
        };
        let after = BucketConfig::default().hedge_after;
        assert!(hedges("s3://traces", after) && hedges("gs://traces", after));
        assert!(!hedges("s3://traces", HumanDuration::seconds(0)));
        assert!(!hedges(&directory.path().display().to_string(), after));
        assert!(!hedges("memory://", after));
    }
}
