//! Fault injection for tests of code that uses a bucket.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use clew_runtime::Clock;
use parking_lot::Mutex;

use crate::backend::{CreateOutcome, ListingPage, ObjectBytes, ReadRange, StorageBackend};
use crate::bucket::Bucket;
use crate::error::{BucketError, BucketOperation};

/// A fault that affects one attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StorageFault {
    /// It fails and has no effect.
    FailBefore,
    /// It takes effect, but reports a failure.
    FailAfter,
    /// The store asks for fewer requests.
    Throttle,
    /// The store denies access.
    Deny,
    /// The bucket has no room.
    Full,
    /// A read returns only this many bytes. Other operations are unaffected.
    Truncate(usize),
    /// A read returns a wrong first byte. Other operations are unaffected.
    Garble,
    /// The response is delayed by this time, on the injected clock.
    Stall(Duration),
    /// A write is acknowledged, but not stored. Other operations are unaffected.
    Forget,
}

/// Queued faults, by operation. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct FaultPlan {
    faults: Arc<Mutex<BTreeMap<BucketOperation, VecDeque<StorageFault>>>>,
}

impl FaultPlan {
    pub fn new() -> FaultPlan {
        FaultPlan::default()
    }

    /// Queues a fault for an attempt of `operation`.
    pub fn inject(&self, operation: BucketOperation, fault: StorageFault) {
        self.faults.lock().entry(operation).or_default().push_back(fault);
    }

    /// How many faults have not happened yet.
    pub fn pending(&self) -> usize {
        self.faults.lock().values().map(VecDeque::len).sum()
    }

    fn take_lost_write(&self) -> bool {
        let mut faults = self.faults.lock();
        let puts = faults.entry(BucketOperation::Put).or_default();
        let is_lost = puts.front() == Some(&StorageFault::Forget);
        is_lost && puts.pop_front().is_some()
    }

    fn next(&self, operation: BucketOperation) -> Option<StorageFault> {
        self.faults.lock().get_mut(&operation)?.pop_front()
    }
}

impl Bucket {
    /// Injects the faults of `plan` below the retry layer. Stalls sleep on `clock`.
    #[must_use]
    pub fn with_faults(self, plan: &FaultPlan, clock: &Clock) -> Bucket {
        let (plan, clock) = (plan.clone(), clock.clone());
        self.map_backend(|backend| Arc::new(FaultyBackend { backend, plan, clock }))
    }
}

struct FaultyBackend {
    backend: Arc<dyn StorageBackend>,
    plan: FaultPlan,
    clock: Clock,
}

impl FaultyBackend {
    /// Runs `action` with the next fault of `operation`, and also returns that fault.
    async fn run<T>(
        &self,
        operation: BucketOperation,
        key: &str,
        action: impl Future<Output = Result<T, BucketError>>,
    ) -> (Option<StorageFault>, Result<T, BucketError>) {
        let fault = self.plan.next(operation);
        let (key, message) = (key.to_owned(), "an injected fault".to_owned());
        let result = match fault {
            Some(StorageFault::FailBefore) => {
                Err(BucketError::Unavailable { operation, key, message })
            }
            Some(StorageFault::FailAfter) => {
                action.await.and(Err(BucketError::Unavailable { operation, key, message }))
            }
            Some(StorageFault::Throttle) => Err(BucketError::Throttled { operation, key, message }),
            Some(StorageFault::Deny) => Err(BucketError::Denied { operation, key, message }),
            Some(StorageFault::Full) => Err(BucketError::Full { key, message }),
            Some(StorageFault::Stall(duration)) => {
                self.clock.sleep(duration).await;
                action.await
            }
            Some(StorageFault::Truncate(_) | StorageFault::Garble | StorageFault::Forget)
            | None => action.await,
        };
        (fault, result)
    }
}

#[async_trait]
impl StorageBackend for FaultyBackend {
    async fn create(&self, key: &str, body: Bytes) -> Result<CreateOutcome, BucketError> {
        if self.plan.take_lost_write() {
            return Ok(CreateOutcome::Created);
        }
        self.run(BucketOperation::Put, key, self.backend.create(key, body)).await.1
    }

    async fn read(&self, key: &str, extent: ReadRange) -> Result<ObjectBytes, BucketError> {
        let (fault, read) =
            self.run(BucketOperation::Get, key, self.backend.read(key, extent)).await;
        let ObjectBytes { bytes, size } = read?;
        let bytes = match fault {
            Some(StorageFault::Truncate(length)) => bytes.slice(..length.min(bytes.len())),
            Some(StorageFault::Garble) => {
                let garbled = bytes.iter().enumerate();
                garbled.map(|(at, byte)| if at == 0 { byte ^ 0xff } else { *byte }).collect()
            }
            _ => bytes,
        };
        Ok(ObjectBytes { bytes, size })
    }

    async fn size(&self, key: &str) -> Result<u64, BucketError> {
        self.run(BucketOperation::Head, key, self.backend.size(key)).await.1
    }

    async fn list(&self, prefix: &str, next: Option<String>) -> Result<ListingPage, BucketError> {
        self.run(BucketOperation::List, prefix, self.backend.list(prefix, next)).await.1
    }

    async fn delete(&self, key: &str) -> Result<(), BucketError> {
        self.run(BucketOperation::Delete, key, self.backend.delete(key)).await.1
    }
}
