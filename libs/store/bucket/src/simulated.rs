//! A store that many simulated processes share. Requests take time and overtake each other, fail
//! before or after they take effect, hang, or are interrupted. It never loses what it has
//! acknowledged.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use clew_model::UnixNanos;
use clew_runtime::{Clock, Deps, Rng};
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::backend::{
    CreateOutcome, ListedObject, ListingPage, ObjectBytes, ReadRange, StorageBackend,
};
use crate::bucket::Bucket;
use crate::error::{BucketError, BucketOperation};

/// The latencies of a simulated store, and its fault rates per thousand requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StorageFaultRates {
    pub delay_min: Duration,
    pub delay_max: Duration,
    /// Fails and has no effect.
    pub fails_before: u64,
    /// Takes effect, but reports a failure.
    pub fails_after: u64,
    /// Is delayed by [`StorageFaultRates::stall`].
    pub stalls: u64,
    /// The length of a stall.
    pub stall: Duration,
    /// Reads that return too few bytes.
    pub truncates: u64,
}

impl StorageFaultRates {
    /// No faults.
    pub const NONE: StorageFaultRates = StorageFaultRates {
        delay_min: Duration::from_millis(2),
        delay_max: Duration::from_millis(30),
        fails_before: 0,
        fails_after: 0,
        stalls: 0,
        stall: Duration::from_secs(20),
        truncates: 0,
    };
}

impl Default for StorageFaultRates {
    fn default() -> StorageFaultRates {
        StorageFaultRates::NONE
    }
}

/// The objects of all simulated processes. Cheap to clone; clones are the same store.
#[derive(Clone, Default)]
pub struct SimulatedStore(Arc<Mutex<SimulatedStoreState>>);

#[derive(Default)]
struct SimulatedStoreState {
    objects: BTreeMap<String, (Bytes, UnixNanos)>,
    /// The keys of deleted objects.
    deleted: BTreeSet<String>,
    /// Reads of deleted objects: process name and key.
    missed: Vec<(String, String)>,
    /// The process that stored the latest object.
    created: watch::Sender<String>,
    fault_rates: StorageFaultRates,
    /// Processes that reach something else than this store, by name.
    overrides: BTreeMap<String, BucketOverride>,
}

/// What a process finds instead of the bucket.
#[derive(Clone)]
enum BucketOverride {
    /// Every request fails.
    Unreachable,
    /// Requests go to another store.
    Other(SimulatedStore),
}

impl SimulatedStore {
    pub fn set_fault_rates(&self, fault_rates: StorageFaultRates) {
        self.0.lock().fault_rates = fault_rates;
    }

    /// Makes the store unreachable for the process `name`.
    pub fn hide_from(&self, name: &str) {
        self.0.lock().overrides.insert(name.to_owned(), BucketOverride::Unreachable);
    }

    /// Redirects the process `name` to `other`. Requests in flight end up there too, so hide the
    /// store first.
    pub fn redirect(&self, name: &str, other: &SimulatedStore) {
        self.0.lock().overrides.insert(name.to_owned(), BucketOverride::Other(other.clone()));
    }

    /// Lets the process `name` reach the store again.
    pub fn show_to(&self, name: &str) {
        self.0.lock().overrides.remove(name);
    }

    /// Lets all processes reach the store again.
    pub fn show_to_all(&self) {
        self.0.lock().overrides.clear();
    }

    /// Stores an object directly, without faults or ownership checks.
    pub fn insert(&self, key: &str, body: Bytes) {
        self.0.lock().objects.insert(key.to_owned(), (body, UnixNanos(0)));
    }

    /// The keys of all objects and their sizes.
    pub fn sizes(&self) -> BTreeMap<String, u64> {
        let content = self.0.lock();
        content.objects.iter().map(|(key, (body, _))| (key.clone(), body.len() as u64)).collect()
    }

    /// The size of an object, if it is there.
    pub fn object_size(&self, key: &str) -> Option<u64> {
        self.0.lock().objects.get(key).map(|(body, _)| body.len() as u64)
    }

    /// Reports the name of the writer the moment an object is stored, which may be before the
    /// writer knows.
    pub fn created(&self) -> watch::Receiver<String> {
        self.0.lock().created.subscribe()
    }

    /// The reads of deleted objects since the last call: process name and key.
    pub fn take_reads_of_deleted(&self) -> Vec<(String, String)> {
        std::mem::take(&mut self.0.lock().missed)
    }
}

impl std::fmt::Debug for SimulatedStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("SimulatedStore")
    }
}

impl Bucket {
    /// Connects the process `name` to a shared store, with the process's clock and RNG.
    pub fn simulated(store: &SimulatedStore, name: &str, deps: &Deps) -> Bucket {
        let (store, name) = (store.clone(), name.to_owned());
        let (clock, rng) = (deps.clock.clone(), deps.rng.clone());
        Bucket::with_backend(Arc::new(SimulatedBackend { store, name, clock, rng }), deps)
    }
}

/// One process's connection to the store.
#[derive(Clone)]
struct SimulatedBackend {
    store: SimulatedStore,
    name: String,
    clock: Clock,
    rng: Rng,
}

impl SimulatedBackend {
    /// Runs `work` in the middle of a simulated request, subject to the fault rates.
    async fn request<T>(
        &self,
        operation: BucketOperation,
        key: &str,
        work: impl FnOnce(&mut SimulatedStoreState) -> Result<T, BucketError> + Send,
    ) -> Result<T, BucketError> {
        let fault_rates = self.store.0.lock().fault_rates;
        let failure = || Err(BucketError::unavailable(operation, key, "503 slow down"));
        self.clock.sleep(self.random_delay(fault_rates.delay_min, fault_rates.delay_max) / 2).await;
        let roll = self.rng.below(1_000);
        if roll < fault_rates.fails_before {
            return failure();
        }
        let target = self.store.0.lock().overrides.get(&self.name).cloned();
        let done = match target {
            None => work(&mut self.store.0.lock()),
            Some(BucketOverride::Other(other)) => work(&mut other.0.lock()),
            Some(BucketOverride::Unreachable) => return failure(),
        };
        if (fault_rates.fails_before..fault_rates.fails_before + fault_rates.fails_after)
            .contains(&roll)
        {
            return failure();
        }
        if self.rng.below(1_000) < fault_rates.stalls {
            self.clock.sleep(fault_rates.stall).await;
        }
        self.clock.sleep(self.random_delay(fault_rates.delay_min, fault_rates.delay_max) / 2).await;
        done
    }

    fn random_delay(&self, min: Duration, max: Duration) -> Duration {
        let more = u64::try_from(max.saturating_sub(min).as_nanos()).unwrap_or(u64::MAX);
        min + Duration::from_nanos(self.rng.below(more.saturating_add(1)))
    }
}

fn not_found_error(key: &str) -> BucketError {
    BucketError::NotFound { key: key.to_owned() }
}

#[async_trait]
impl StorageBackend for SimulatedBackend {
    async fn create(&self, key: &str, body: Bytes) -> Result<CreateOutcome, BucketError> {
        let now = self.clock.now_unix();
        self.request(BucketOperation::Put, key, move |content| {
            if content.objects.contains_key(key) {
                return Ok(CreateOutcome::Existed);
            }
            content.objects.insert(key.to_owned(), (body, now));
            content.created.send_replace(self.name.clone());
            Ok(CreateOutcome::Created)
        })
        .await
    }

    async fn read(&self, key: &str, extent: ReadRange) -> Result<ObjectBytes, BucketError> {
        let truncates = self.rng.below(1_000) < self.store.0.lock().fault_rates.truncates;
        let read = self.request(BucketOperation::Get, key, |content| {
            let Some((body, _)) = content.objects.get(key) else {
                if content.deleted.contains(key) {
                    content.missed.push((self.name.clone(), key.to_owned()));
                }
                return Err(not_found_error(key));
            };
            let size = body.len() as u64;
            let (start, end) = match extent {
                ReadRange::Range(range) => (range.start.min(size), range.end.min(size)),
                ReadRange::Tail(length) => (size.saturating_sub(length), size),
            };
            let target = |at: u64| usize::try_from(at).unwrap_or(usize::MAX);
            let bytes = body.slice(target(start)..target(end.max(start)));
            Ok(ObjectBytes { bytes, size })
        });
        let ObjectBytes { bytes, size } = read.await?;
        let bytes = if truncates { bytes.slice(..bytes.len() / 2) } else { bytes };
        Ok(ObjectBytes { bytes, size })
    }

    async fn size(&self, key: &str) -> Result<u64, BucketError> {
        self.request(BucketOperation::Head, key, |content| {
            let (body, _) = content.objects.get(key).ok_or_else(|| not_found_error(key))?;
            Ok(body.len() as u64)
        })
        .await
    }

    async fn list(&self, prefix: &str, _: Option<String>) -> Result<ListingPage, BucketError> {
        let below = if prefix.is_empty() { String::new() } else { format!("{prefix}/") };
        self.request(BucketOperation::List, prefix, |content| {
            let matching = content.objects.iter().filter(|(key, _)| key.starts_with(&below));
            let listed = |(key, (body, modified)): (&String, &(Bytes, UnixNanos))| ListedObject {
                key: key.clone(),
                size: body.len() as u64,
                modified: *modified,
            };
            Ok(ListingPage { objects: matching.map(listed).collect(), next: None })
        })
        .await
    }

    async fn delete(&self, key: &str) -> Result<(), BucketError> {
        self.request(BucketOperation::Delete, key, |content| {
            if content.objects.remove(key).is_some() {
                content.deleted.insert(key.to_owned());
            }
            Ok(())
        })
        .await
    }
}
