//! Remembers that the store has refused a put or a delete. Health checks only read, and would miss it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use crate::error::{BucketError, BucketOperation};

/// Failed work is retried far more often than this, unless another node has taken it over.
const AGE_MAX: Duration = Duration::from_secs(120);

/// A refusal that lasts until an operator acts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WriteFailure {
    pub is_full: bool,
    pub message: String,
}

#[derive(Debug)]
struct RecordedFailure {
    failure: WriteFailure,
    at: Duration,
    /// A smaller object may still fit, which proves nothing.
    needed_bytes: u64,
}

/// The latest refusal of each operation, unless it has succeeded since. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct WriteFailures(Arc<Mutex<BTreeMap<BucketOperation, RecordedFailure>>>);

impl WriteFailures {
    pub(crate) fn record(
        &self,
        operation: BucketOperation,
        bytes: u64,
        error: Option<&BucketError>,
        now: Duration,
    ) {
        if !matches!(operation, BucketOperation::Put | BucketOperation::Delete) {
            return;
        }
        let mut failures = self.0.lock();
        let (error, is_full) = match error {
            None => {
                return failures.retain(|of, known| *of != operation || bytes < known.needed_bytes);
            }
            Some(error @ BucketError::Full { .. }) => (error, true),
            // The read of the ownership check may have failed instead.
            Some(error @ BucketError::Denied { operation: denied, .. }) if *denied == operation => {
                (error, false)
            }
            Some(_) => return,
        };
        let failure = WriteFailure { is_full, message: error.to_string() };
        let needed_bytes = if is_full { bytes } else { 0 };
        failures.insert(operation, RecordedFailure { failure, at: now, needed_bytes });
    }

    pub(crate) fn current(&self, now: Duration) -> Option<WriteFailure> {
        self.0
            .lock()
            .values()
            .find(|known| now < known.at + AGE_MAX)
            .map(|known| known.failure.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bucket_is_full_until_as_large_an_object_fits() {
        let (failures, now) = (WriteFailures::default(), Duration::ZERO);
        let full = BucketError::Full { key: "a".to_owned(), message: "quota".to_owned() };
        failures.record(BucketOperation::Put, 100, Some(&full), now);
        failures.record(BucketOperation::Put, 99, None, now);
        failures.record(BucketOperation::Delete, 0, None, now);
        assert!(failures.current(now).unwrap().is_full);
        assert_eq!(failures.current(AGE_MAX), None);
        failures.record(BucketOperation::Put, 100, None, now);
        assert_eq!(failures.current(now), None);
    }
}
