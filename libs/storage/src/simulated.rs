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

/// What goes wrong, in thousandths of the requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StorageFaultRates {
    /// The shortest time of a request.
    pub delay_min: Duration,
    /// The longest.
    pub delay_max: Duration,
    /// Fails and has no effect.
    pub fails_before: u64,
    /// Takes effect and fails all the same.
    pub fails_after: u64,
    /// Is not answered within [`StorageFaultRates::stall`].
    pub stalls: u64,
    /// How long that is.
    pub stall: Duration,
    /// Reads that end before they should.
    pub truncates: u64,
}

impl StorageFaultRates {
    /// Nothing goes wrong.
    pub const FINE: StorageFaultRates = StorageFaultRates {
        delay_min: Duration::from_millis(2),
        delay_max: Duration::from_millis(30),
        fails_before: 0,
        fails_after: 0,
        stalls: 0,
        stall: Duration::from_secs(20),
        truncates: 0,
    };
}

/// The objects of all simulated processes. Cheap to clone; clones are the same store.
#[derive(Clone)]
pub struct SimulatedStore(Arc<Mutex<SimulatedStoreState>>);

struct SimulatedStoreState {
    objects: BTreeMap<String, (Bytes, UnixNanos)>,
    /// Keys of objects that were there once.
    deleted: BTreeSet<String>,
    /// Reads of those.
    missed: Vec<(String, String)>,
    /// Who has stored an object last.
    created: watch::Sender<String>,
    weather: StorageFaultRates,
    /// Where processes find the bucket that do not find it here.
    places: BTreeMap<String, WrongBucket>,
}

/// What a process finds instead of the bucket.
#[derive(Clone)]
enum WrongBucket {
    /// Nothing that answers.
    Away,
    /// Another one.
    Other(SimulatedStore),
}

impl Default for SimulatedStore {
    fn default() -> SimulatedStore {
        SimulatedStore(Arc::new(Mutex::new(SimulatedStoreState {
            objects: BTreeMap::new(),
            deleted: BTreeSet::new(),
            missed: Vec::new(),
            created: watch::Sender::default(),
            weather: StorageFaultRates::FINE,
            places: BTreeMap::new(),
        })))
    }
}

impl SimulatedStore {
    /// Changes what goes wrong from now on.
    pub fn set_weather(&self, weather: StorageFaultRates) {
        self.0.lock().weather = weather;
    }

    /// From now on the process `name` has no answer from the bucket.
    pub fn hide_from(&self, name: &str) {
        self.0.lock().places.insert(name.to_owned(), WrongBucket::Away);
    }

    /// From now on the process `name` finds `other` where the bucket should be. Requests that are
    /// under way end there, so hide the bucket before.
    pub fn mislead(&self, name: &str, other: &SimulatedStore) {
        self.0.lock().places.insert(name.to_owned(), WrongBucket::Other(other.clone()));
    }

    /// From now on the process `name` finds the bucket.
    pub fn show_to(&self, name: &str) {
        self.0.lock().places.remove(name);
    }

    /// From now on everybody finds the bucket.
    pub fn show_to_all(&self) {
        self.0.lock().places.clear();
    }

    /// Puts an object there, whoever's it is.
    pub fn insert(&self, key: &str, body: Bytes) {
        self.0.lock().objects.insert(key.to_owned(), (body, UnixNanos(0)));
    }

    /// The keys of all objects and their sizes.
    pub fn sizes(&self) -> BTreeMap<String, u64> {
        let content = self.0.lock();
        content.objects.iter().map(|(key, (body, _))| (key.clone(), body.len() as u64)).collect()
    }

    /// The size of an object, if it is there.
    pub fn size_of(&self, key: &str) -> Option<u64> {
        self.0.lock().objects.get(key).map(|(body, _)| body.len() as u64)
    }

    /// Tells of every object that is stored by whom, at the moment that it is there: its creator
    /// may not know yet.
    pub fn created(&self) -> watch::Receiver<String> {
        self.0.lock().created.subscribe()
    }

    /// Who read what had been deleted, since this was asked last: name and key.
    pub fn take_missed(&self) -> Vec<(String, String)> {
        std::mem::take(&mut self.0.lock().missed)
    }
}

impl std::fmt::Debug for SimulatedStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("SimulatedStore")
    }
}

impl Bucket {
    /// The way of the process `name` to a shared store, with the process's clock and chance.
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
    /// Does `work` at some moment of a request, unless the weather is against it.
    async fn request<T>(
        &self,
        operation: BucketOperation,
        key: &str,
        work: impl FnOnce(&mut SimulatedStoreState) -> Result<T, BucketError> + Send,
    ) -> Result<T, BucketError> {
        let weather = self.store.0.lock().weather;
        let failure = || Err(BucketError::unavailable(operation, key, "503 slow down"));
        self.clock.sleep(self.between(weather.delay_min, weather.delay_max) / 2).await;
        let lot = self.rng.below(1_000);
        if lot < weather.fails_before {
            return failure();
        }
        let place = self.store.0.lock().places.get(&self.name).cloned();
        let done = match place {
            None => work(&mut self.store.0.lock()),
            Some(WrongBucket::Other(other)) => work(&mut other.0.lock()),
            Some(WrongBucket::Away) => return failure(),
        };
        if (weather.fails_before..weather.fails_before + weather.fails_after).contains(&lot) {
            return failure();
        }
        if self.rng.below(1_000) < weather.stalls {
            self.clock.sleep(weather.stall).await;
        }
        self.clock.sleep(self.between(weather.delay_min, weather.delay_max) / 2).await;
        done
    }

    fn between(&self, min: Duration, max: Duration) -> Duration {
        let more = u64::try_from(max.saturating_sub(min).as_nanos()).unwrap_or(u64::MAX);
        min + Duration::from_nanos(self.rng.below(more.saturating_add(1)))
    }
}

fn missing(key: &str) -> BucketError {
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
        let truncates = self.rng.below(1_000) < self.store.0.lock().weather.truncates;
        let read = self.request(BucketOperation::Get, key, |content| {
            let Some((body, _)) = content.objects.get(key) else {
                if content.deleted.contains(key) {
                    content.missed.push((self.name.clone(), key.to_owned()));
                }
                return Err(missing(key));
            };
            let size = body.len() as u64;
            let (start, end) = match extent {
                ReadRange::Range(range) => (range.start.min(size), range.end.min(size)),
                ReadRange::Tail(length) => (size.saturating_sub(length), size),
            };
            let place = |at: u64| usize::try_from(at).unwrap_or(usize::MAX);
            let bytes = body.slice(place(start)..place(end.max(start)));
            Ok(ObjectBytes { bytes, size })
        });
        let ObjectBytes { bytes, size } = read.await?;
        let bytes = if truncates { bytes.slice(..bytes.len() / 2) } else { bytes };
        Ok(ObjectBytes { bytes, size })
    }

    async fn size(&self, key: &str) -> Result<u64, BucketError> {
        self.request(BucketOperation::Head, key, |content| {
            let (body, _) = content.objects.get(key).ok_or_else(|| missing(key))?;
            Ok(body.len() as u64)
        })
        .await
    }

    async fn list(&self, prefix: &str, _: Option<String>) -> Result<ListingPage, BucketError> {
        let below = if prefix.is_empty() { String::new() } else { format!("{prefix}/") };
        self.request(BucketOperation::List, prefix, |content| {
            let there = content.objects.iter().filter(|(key, _)| key.starts_with(&below));
            let listed = |(key, (body, modified)): (&String, &(Bytes, UnixNanos))| ListedObject {
                key: key.clone(),
                size: body.len() as u64,
                modified: *modified,
            };
            Ok(ListingPage { objects: there.map(listed).collect(), next: None })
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
