//! Object stores that misbehave on request, for tests of whatever depends on one.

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

/// What goes wrong in one attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StorageFault {
    /// It fails and has no effect.
    FailBefore,
    /// It takes effect and fails all the same: the caller cannot know.
    FailAfter,
    /// The store denies access.
    Deny,
    /// A read returns only this many bytes; on other operations nothing is wrong.
    Truncate(usize),
    /// A read returns bytes of which the first is changed; on other operations nothing is wrong.
    Garble,
    /// It is answered only after this time, by the injected clock.
    Stall(Duration),
    /// A write is answered well and keeps nothing; on other operations nothing is wrong.
    Forget,
}

/// Faults to come, by operation. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct FaultPlan {
    faults: Arc<Mutex<BTreeMap<BucketOperation, VecDeque<StorageFault>>>>,
}

impl FaultPlan {
    /// No faults yet.
    pub fn new() -> FaultPlan {
        FaultPlan::default()
    }

    /// Lets the next attempt of `operation` that has no fault yet go wrong.
    pub fn inject(&self, operation: BucketOperation, fault: StorageFault) {
        self.faults.lock().entry(operation).or_default().push_back(fault);
    }

    /// How many faults have not happened yet.
    pub fn pending(&self) -> usize {
        self.faults.lock().values().map(VecDeque::len).sum()
    }

    fn is_forgotten(&self) -> bool {
        let mut faults = self.faults.lock();
        let Some(next) = faults.get_mut(&BucketOperation::Put) else { return false };
        if next.front() != Some(&StorageFault::Forget) {
            return false;
        }
        next.pop_front();
        true
    }

    fn next(&self, operation: BucketOperation) -> Option<StorageFault> {
        self.faults.lock().get_mut(&operation)?.pop_front()
    }
}

impl Bucket {
    /// The same bucket with the faults of `plan`, which happen below the retries. `clock` is what
    /// stalls wait by.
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
    /// Runs `action` with the next fault of `operation`, and tells which one it was.
    async fn run<T>(
        &self,
        operation: BucketOperation,
        key: &str,
        action: impl Future<Output = Result<T, BucketError>>,
    ) -> (Option<StorageFault>, Result<T, BucketError>) {
        let fault = self.plan.next(operation);
        let failure = || Err(BucketError::unavailable(operation, key, "an injected fault"));
        let result = match fault {
            Some(StorageFault::FailBefore) => failure(),
            Some(StorageFault::FailAfter) => match action.await {
                Ok(_) => failure(),
                Err(error) => Err(error),
            },
            Some(StorageFault::Deny) => {
                let (key, message) = (key.to_owned(), "an injected fault".to_owned());
                Err(BucketError::Denied { operation, key, message })
            }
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
        if self.plan.is_forgotten() {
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
