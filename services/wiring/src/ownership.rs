//! Whether the bucket belongs to this cluster. Checked when a process starts, and before it changes
//! anything in the bucket.
//!
//! After a flush, the log drops the spans. So if the object goes to the directory below a missing
//! mount, or to the bucket of another cluster, the spans are lost. For this reason, a bucket
//! contains a marker with the ID of its cluster, which the first member of the metastore writes
//! when the cluster is new. An older bucket without a marker is recognised by the objects in the
//! catalog or by the backups of the catalog, and then gets one.
//!
//! Before the first flush, the catalog does not show that the cluster already has a bucket. So
//! nodes keep a copy of the marker in their data directory, and then refuse an empty bucket.
//!
//! When a process starts, it also checks that bucket and catalog are up to date with each other
//! ([`freshness`]).
//!
//! Only a response counts. As long as the store does not respond, nothing is known and nothing is
//! changed. A denial is a response: it keeps a starting process unready.

mod freshness;
mod marker_check;

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use clew_bucket::{Bucket, BucketError, OwnershipCheck, RetryPolicy, WriteFailure};
use clew_catalog::{BucketMarker, CatalogView, ClusterId, ObjectKey, SharedTopology};
use clew_net::rpc::{Channel, MESSAGE_BYTES_MAX};
use clew_proto::metastore::v1::ViewRequest;
use clew_proto::metastore::v1::metastore_service_client::MetastoreServiceClient;
use clew_runtime::{Clock, Deps, ServiceError, StopToken, TaskSpawner};
use futures::TryStreamExt;
use futures::future::join_all;
use parking_lot::Mutex;
use tokio::sync::watch;
use tonic::Code;

use self::freshness::ListedBackup;
pub(crate) use self::marker_check::MarkerCheck;
use crate::data_dir::DataDir;

const LOG_TARGET: &str = "clew::ownership";

/// The number of the catalog's objects that are looked up in an unmarked bucket.
const SAMPLE_SIZE: usize = 16;

/// The delay between checks at startup.
const STARTUP_CHECK_DELAY: Duration = Duration::from_millis(200);

/// The delay between checks while a bucket that has moved does not respond.
const MOVED_CHECK_DELAY: Duration = Duration::from_secs(1);

/// The delay between checks after startup.
const CHECK_DELAY: Duration = Duration::from_secs(5);

/// The timeout of requests to the metastore.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);

/// How often a refusal is logged.
const REFUSAL_LOG_INTERVAL: Duration = Duration::from_secs(60);

/// What to do about a wrong bucket.
const ADVICE: &str = "check bucket.url, and whether the volume is mounted. To use this bucket from \
                      now on, run `clew fsck --adopt`";

const DENIAL_ADVICE: &str =
    "check the credentials, the permissions and the encryption key of the bucket";

/// How a process uses the bucket.
pub(crate) struct BucketAccess {
    pub(crate) writes: bool,
    /// Whether this is the first member of the metastore, which chooses the bucket of a new
    /// cluster. The leader cannot do that: the next leader may have another bucket.
    pub(crate) claims_new_bucket: bool,
    pub(crate) runs_metastore: bool,
    /// Where the settings say that the bucket is.
    pub(crate) location: String,
    /// `None` if the process keeps nothing on disk.
    pub(crate) data_dir: Option<DataDir>,
}

/// Verifies that the bucket belongs to this cluster. Cheap to clone.
#[derive(Clone)]
pub(crate) struct BucketOwnership(Arc<BucketOwnershipInner>);

struct BucketOwnershipInner {
    /// Has no ownership check of its own.
    bucket: Bucket,
    clock: Clock,
    tasks: TaskSpawner,
    usage: BucketAccess,
    /// Where the bucket was when this node last ran, if it has recorded that.
    previous_location: Option<String>,
    topology: watch::Receiver<SharedTopology>,
    metastore: OnceLock<Channel>,
    /// Held during a check, so that only one runs at a time.
    check_lock: tokio::sync::Mutex<OneTimeSteps>,
    state: Mutex<OwnershipState>,
}

/// The result of the latest check.
#[derive(Default)]
struct OwnershipState {
    /// The start time of the check, and its verdict.
    found: Option<(Duration, OwnershipVerdict)>,
    refusal_logged_at: Option<Duration>,
    /// The start time and the summary of the latest check that the store denied.
    denial: Option<(Duration, String)>,
    /// Why the latest probe has failed. Nothing is written before one has passed.
    probe_error: Option<String>,
}

impl OwnershipState {
    fn should_log_refusal(&mut self, now: Duration) -> bool {
        let is_due =
            self.refusal_logged_at.is_none_or(|at| now.saturating_sub(at) >= REFUSAL_LOG_INTERVAL);
        if is_due {
            self.refusal_logged_at = Some(now);
        }
        is_due
    }
}

/// Steps that run only once, after the bucket has passed its first check.
#[derive(Default)]
struct OneTimeSteps {
    has_checked_freshness: bool,
    has_probed_store: bool,
}

#[derive(Clone)]
enum OwnershipVerdict {
    Owned,
    Refused(String),
    Unknown(String),
}

impl BucketOwnership {
    pub(crate) fn new(
        bucket: &Bucket,
        deps: &Deps,
        usage: BucketAccess,
        topology: watch::Receiver<SharedTopology>,
    ) -> BucketOwnership {
        // Callers retry, so keep the number of attempts low.
        let policy = RetryPolicy {
            attempts_max: 2,
            throttled_time_max: Duration::ZERO,
            ..RetryPolicy::default()
        };
        BucketOwnership(Arc::new(BucketOwnershipInner {
            bucket: bucket.clone().with_retry_policy(policy),
            clock: deps.clock.clone(),
            tasks: deps.tasks.limited(1),
            previous_location: usage.data_dir.as_ref().and_then(DataDir::bucket_location),
            usage,
            topology,
            metastore: OnceLock::new(),
            check_lock: tokio::sync::Mutex::default(),
            state: Mutex::default(),
        }))
    }

    /// Connects the metastore. Until then, an unmarked bucket cannot be identified.
    pub(crate) fn set_metastore(&self, metastore: Channel) {
        // Set once, when the process is wired.
        let _ = self.0.metastore.set(metastore);
    }

    /// Checks the bucket when a process starts. This may take a while, because the bucket may be
    /// created or mounted at the same time.
    ///
    /// # Errors
    /// [`BucketError::Refused`] if the bucket is the wrong one, or its store lacks a feature. No
    /// response is not an error, but if the bucket has moved, this waits for one. It also waits
    /// for as long as the store denies access, so that a rolling restart stops at the first node.
    pub(crate) async fn check_at_startup(&self, timeout: Duration) -> Result<(), BucketError> {
        let clock = &self.0.clock;
        if let Some(previous) = self.0.moved_from() {
            // A rolling restart must stop at the first node if the new location is wrong.
            while let Err(error) = self.check().await {
                if let BucketError::Refused { .. } = error {
                    break;
                }
                tracing::warn!(target: LOG_TARGET, %error, previous, "waiting for the new bucket");
                clock.sleep(MOVED_CHECK_DELAY).await;
            }
        }
        let last = self.0.cached_verdict(Duration::ZERO).and_then(Result::err);
        let mut last = last.unwrap_or_else(|| undecided_error("no answer"));
        loop {
            let began = clock.monotonic();
            let checks = async {
                while let Err(error) = self.check().await {
                    last = error;
                    clock.sleep(STARTUP_CHECK_DELAY).await;
                }
            };
            if clock.timeout(timeout, checks).await.is_some() {
                return Ok(());
            }
            let is_denied = self.0.state.lock().denial.as_ref().is_some_and(|(at, _)| *at >= began);
            if !is_denied || matches!(last, BucketError::Refused { .. }) {
                break;
            }
        }
        if let BucketError::Refused { .. } = last {
            return Err(last);
        }
        tracing::warn!(target: LOG_TARGET, error = %last, "the bucket has not been checked yet");
        Ok(())
    }

    /// Why the store has denied access, unless a check has succeeded since.
    pub(crate) fn denial(&self) -> Option<String> {
        let state = self.0.state.lock();
        state.denial.as_ref().map(|(_, summary)| format!("{summary}: {DENIAL_ADVICE}"))
    }

    /// Whether the bucket responds, and is still the same. Unlike a check, this changes nothing and
    /// waits for no other caller, so it may be cancelled.
    pub(crate) async fn ping(&self) -> Result<(), BucketError> {
        let inner = &self.0;
        let found = inner.state.lock().found.clone().map(|(_, found)| found);
        let expects_marker = inner.usage.writes && matches!(found, Some(OwnershipVerdict::Owned));
        let cluster = inner.topology.borrow().cluster;
        match inner.bucket.get_range(BucketMarker::KEY, 0..BucketMarker::HEAD_BYTES).await {
            Ok(head) => match BucketMarker::decode(&head).zip(cluster) {
                Some((mark, own)) if mark.cluster != own => {
                    Err(foreign_bucket_error(mark.cluster, own))
                }
                _ => Ok(()),
            },
            Err(BucketError::NotFound { .. }) => match found {
                Some(OwnershipVerdict::Refused(reason)) => Err(BucketError::Refused { reason }),
                _ if expects_marker => Err(BucketError::Refused {
                    reason: format!("{} is gone: is the volume mounted?", BucketMarker::KEY),
                }),
                _ => Ok(()),
            },
            Err(error) => Err(error),
        }
    }

    /// Why this process cannot change the bucket, although it may be able to read it.
    pub(crate) fn write_failure(&self) -> Option<WriteFailure> {
        let probe_error = self.0.state.lock().probe_error.clone();
        let of_probe = probe_error.map(|message| WriteFailure { is_full: false, message });
        // A querier may have read-only credentials.
        self.0.bucket.write_failure().or(of_probe).filter(|_| self.0.usage.writes)
    }

    /// Keeps the report on the bucket true even if nothing is written: checks until the bucket is known
    /// to be the right one, and probes it for as long as it refuses changes.
    pub(crate) async fn run(self, stop: StopToken) {
        let watch = async {
            while self.check().await.is_err() {
                self.0.clock.sleep(CHECK_DELAY).await;
            }
            loop {
                self.0.clock.sleep(CHECK_DELAY).await;
                if self.write_failure().is_some() && self.check().await.is_ok() {
                    // The bucket records the result.
                    drop(Box::pin(self.0.bucket.probe(BucketMarker::PROBE_PREFIX)).await);
                }
            }
        };
        stop.run_until_stopped(watch).await;
    }
}

#[tonic::async_trait]
impl OwnershipCheck for BucketOwnership {
    async fn check(&self) -> Result<(), BucketError> {
        let inner = &self.0;
        let requested_at = inner.clock.monotonic();
        let mut done = inner.check_lock.lock().await;
        // Another caller may have run a check while this one waited.
        if let Some(found) = inner.cached_verdict(requested_at) {
            return found;
        }
        let began = inner.clock.monotonic();
        let found = async {
            let cluster = inner.topology.borrow().cluster;
            let cluster = cluster.ok_or_else(|| undecided_error("the cluster is not known yet"))?;
            Box::pin(inner.check_marker(cluster)).await?;
            if !done.has_checked_freshness {
                Box::pin(inner.check_freshness()).await?;
                inner.record_bucket(cluster).await;
                done.has_checked_freshness = true;
            }
            if inner.usage.writes && !done.has_probed_store {
                Box::pin(inner.probe_store()).await?;
                done.has_probed_store = true;
            }
            Ok(())
        };
        let found = found.await;
        inner.store_verdict(began, &found);
        found
    }
}

impl BucketOwnershipInner {
    async fn probe_store(&self) -> Result<(), BucketError> {
        match self.bucket.probe(BucketMarker::PROBE_PREFIX).await {
            // Deletes have to go on, because they are what makes room.
            Ok(()) | Err(BucketError::Full { .. }) => Ok(()),
            Err(error) => {
                self.state.lock().probe_error = Some(error.to_string());
                Err(error)
            }
        }
    }

    /// The result of another caller's check, if that began at or after `requested_at`.
    fn cached_verdict(&self, requested_at: Duration) -> Option<Result<(), BucketError>> {
        let (began, found) = self.state.lock().found.clone()?;
        // An older result is worthless, since a volume can be unmounted at any time.
        if began < requested_at {
            return None;
        }
        Some(match found {
            OwnershipVerdict::Owned => Ok(()),
            OwnershipVerdict::Refused(reason) => Err(BucketError::Refused { reason }),
            OwnershipVerdict::Unknown(reason) => Err(BucketError::Unchecked { reason }),
        })
    }

    /// Stores the result of a check that started at `began`.
    fn store_verdict(&self, began: Duration, found: &Result<(), BucketError>) {
        let mut state = self.state.lock();
        match found {
            Ok(()) => {
                *state = OwnershipState {
                    found: Some((began, OwnershipVerdict::Owned)),
                    ..OwnershipState::default()
                }
            }
            Err(BucketError::Refused { reason }) => {
                state.found = Some((began, OwnershipVerdict::Refused(reason.clone())));
                if state.should_log_refusal(self.clock.monotonic()) {
                    tracing::error!(target: LOG_TARGET, reason, "not writing to this bucket");
                }
            }
            Err(error) => {
                state.found = Some((began, OwnershipVerdict::Unknown(error.to_string())));
                let Some(summary) = error.denial_summary() else { return };
                state.denial = Some((began, summary));
                if state.should_log_refusal(self.clock.monotonic()) {
                    tracing::error!(target: LOG_TARGET, %error, "{DENIAL_ADVICE}");
                }
            }
        }
    }

    async fn check_marker(&self, cluster: ClusterId) -> Result<(), BucketError> {
        match self.bucket.get_range(BucketMarker::KEY, 0..BucketMarker::HEAD_BYTES).await {
            Ok(head) => match BucketMarker::decode(&head) {
                Some(mark) if mark.cluster == cluster => Ok(()),
                Some(mark) => Err(foreign_bucket_error(mark.cluster, cluster)),
                None => Err(unreadable_marker_error()),
            },
            Err(BucketError::TooShort { .. }) => Err(unreadable_marker_error()),
            Err(BucketError::NotFound { .. }) => self.identify_unmarked_bucket(cluster).await,
            Err(error) => Err(error),
        }
    }

    /// Identifies a bucket without a marker by its contents, and marks it if it is this cluster's.
    async fn identify_unmarked_bucket(&self, cluster: ClusterId) -> Result<(), BucketError> {
        let view = self.view().await?.ok_or_else(|| undecided_error("the catalog is too large"))?;
        let (sampled, present) = self.count_objects(&view).await?;
        if sampled > 0 {
            // Some objects may be lost, and some may be in the directory below a missing mount.
            if 2 * present <= sampled {
                let found = format!("it has only {present} of {sampled} objects of this cluster");
                return Err(refusal_error(&found));
            }
            return self.mark(cluster).await;
        }
        match self.backed_up_cluster().await? {
            Some(backed_up) if backed_up == cluster => return self.mark(cluster).await,
            Some(other) => return Err(foreign_bucket_error(other, cluster)),
            None => {}
        }
        if self.holds_objects().await? {
            return Err(refusal_error("it has objects that this cluster does not know"));
        }
        if view.shards.values().any(|shard| shard.watermark.index > 0) || self.has_copy(cluster) {
            return Err(refusal_error(
                "it is empty, but this cluster has written to its bucket before",
            ));
        }
        if self.usage.claims_new_bucket {
            return self.mark(cluster).await;
        }
        Err(undecided_error(
            "the first member of the metastore has not marked the bucket yet: check that it is \
             running, and that bucket.url is the same on all nodes",
        ))
    }

    /// The previous location of the bucket, if the settings name another one now.
    fn moved_from(&self) -> Option<&str> {
        self.previous_location.as_deref().filter(|previous| *previous != self.usage.location)
    }

    async fn check_freshness(&self) -> Result<(), BucketError> {
        let backup = ListedBackup::newest(&self.bucket).await?;
        if let Some(backup) = &backup {
            backup.check_not_superseded(self.topology.borrow().revision)?;
        }
        let moved_from = self.moved_from();
        // If a member refused because an object is lost, nobody could make the backup that says so.
        let is_trusted = self.previous_location.is_some() || self.usage.runs_metastore;
        if is_trusted && moved_from.is_none() {
            return Ok(());
        }
        let Some(view) = self.view().await? else {
            tracing::warn!(target: LOG_TARGET, "the catalog is too large to compare with the bucket");
            return Ok(());
        };
        match moved_from {
            Some(previous) => freshness::check_all_objects(&self.bucket, &view, previous).await,
            None => {
                let backup_revision = backup.map_or(0, |backup| backup.key.revision);
                freshness::check_newest_object(&self.bucket, &view, backup_revision).await
            }
        }
    }

    /// Whether this node has seen a bucket with the marker of the cluster.
    fn has_copy(&self, cluster: ClusterId) -> bool {
        self.usage.data_dir.as_ref().and_then(DataDir::cluster) == Some(cluster)
    }

    /// A failure does not stop flushes, because they are what frees a full disk.
    async fn record_bucket(&self, cluster: ClusterId) {
        let Some(data_dir) = self.usage.data_dir.clone() else { return };
        let location = self.usage.location.clone();
        let write = move || data_dir.set_bucket(cluster, &location);
        if let Ok(Err(error)) = self.tasks.compute(write).await {
            tracing::warn!(target: LOG_TARGET, %error, "cannot record the bucket in data_dir");
        }
    }

    /// Looks up a sample of the catalog's objects. Returns the size of the sample, and how many of
    /// them exist.
    async fn count_objects(&self, view: &CatalogView) -> Result<(usize, usize), BucketError> {
        let blocks = view.tenants().flat_map(|tenant| view.blocks(tenant));
        let objects: BTreeSet<ObjectKey> = blocks.map(|(object, _)| object.key).collect();
        let step = objects.len().div_ceil(SAMPLE_SIZE).max(1);
        let names = objects.iter().step_by(step).map(ToString::to_string);
        let heads = join_all(names.map(|name| async move { self.bucket.head(&name).await })).await;
        let sampled = heads.len();
        let mut present = 0;
        for head in heads {
            match head {
                Ok(_) => present += 1,
                Err(BucketError::NotFound { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok((sampled, present))
    }

    /// The cluster of the newest backup of a catalog in the bucket.
    async fn backed_up_cluster(&self) -> Result<Option<ClusterId>, BucketError> {
        let Some(backup) = ListedBackup::newest(&self.bucket).await? else { return Ok(None) };
        backup.cluster(&self.bucket).await
    }

    async fn holds_objects(&self) -> Result<bool, BucketError> {
        for prefix in [ObjectKey::FLUSH_PREFIX, ObjectKey::COMPACTED_PREFIX] {
            let mut listed = self.bucket.list(prefix);
            while let Some(object) = listed.try_next().await? {
                if ObjectKey::parse(&object.key).is_ok() {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    /// Marks the bucket as this cluster's.
    async fn mark(&self, cluster: ClusterId) -> Result<(), BucketError> {
        if !self.usage.writes {
            return Ok(());
        }
        let mark = Bytes::from(BucketMarker { cluster }.encode());
        match self.bucket.put_new(BucketMarker::KEY, mark).await {
            Ok(_) => {
                tracing::info!(
                    target: LOG_TARGET,
                    %cluster,
                    "the bucket now belongs to this cluster"
                );
                Ok(())
            }
            Err(BucketError::Conflict { .. }) => {
                Err(undecided_error("another node is marking the bucket"))
            }
            Err(error) => Err(error),
        }
    }

    /// The catalog of all tenants; `None` if it does not fit in a message.
    async fn view(&self) -> Result<Option<CatalogView>, BucketError> {
        let metastore = self.metastore.get().cloned();
        let metastore =
            metastore.ok_or_else(|| undecided_error("the metastore has not started yet"))?;
        let mut client =
            MetastoreServiceClient::new(metastore).max_decoding_message_size(MESSAGE_BYTES_MAX);
        let response =
            self.clock.timeout(RESPONSE_TIMEOUT, client.view(ViewRequest::default())).await;
        let response = response.ok_or_else(|| undecided_error("the metastore does not answer"))?;
        if response.as_ref().is_err_and(|status| status.code() == Code::OutOfRange) {
            return Ok(None);
        }
        let response = response.map_err(|status| {
            undecided_error(&format!("the metastore: {}", ServiceError::from(status)))
        })?;
        CatalogView::decode(&response.into_inner().view)
            .map(Some)
            .map_err(|error| undecided_error(&format!("the metastore: {error}")))
    }
}

/// The owner of the bucket cannot be determined now.
fn undecided_error(why: &str) -> BucketError {
    BucketError::Unchecked { reason: why.to_owned() }
}

fn refusal_error(why: &str) -> BucketError {
    BucketError::Refused { reason: format!("this is not the cluster's bucket: {why}; {ADVICE}") }
}

fn foreign_bucket_error(other: ClusterId, own: ClusterId) -> BucketError {
    refusal_error(&format!("it belongs to cluster {other}, but this node belongs to cluster {own}"))
}

fn unreadable_marker_error() -> BucketError {
    let key = BucketMarker::KEY;
    BucketError::Refused {
        reason: format!(
            "cannot read {key}, which says which cluster the bucket belongs to: it is damaged, or \
             from a later release. If it is damaged, delete it, and Clew writes it again"
        ),
    }
}

#[cfg(test)]
mod tests;
