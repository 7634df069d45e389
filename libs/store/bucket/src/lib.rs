//! The object store behind one narrow, write-once interface.
//!
//! A [`Bucket`] stores immutable objects. [`Bucket::put_new`] never overwrites, and can safely be
//! repeated if its result is unknown. A read returns exactly the requested bytes, or an error. A
//! successful upload is durable: on a local disk, the file and every directory above it are synced.
//!
//! The `object_store` crate does the work, but its types stay inside this crate. Retries, time
//! limits, metrics and the rules above are here, so that they are the same for every provider. The
//! URL in a [`BucketConfig`] selects the provider: a path or `file://`, `memory://`, `s3://`,
//! `gs://`, `az://`. Slow reads from remote buckets are repeated, within a budget.
//!
//! For errors, see [`BucketError::kind`]. After a failed [`Bucket::put_new`], the object may or may
//! not exist: repeat it with the same bytes, or leave an orphan that its key identifies.

mod backend;
mod bucket;
mod budget;
mod cause;
mod config;
mod connect;
mod disk;
mod error;
mod error_response;
mod hedge;
mod http_client;
mod key;
mod listing;
mod metrics;
mod outage;
mod owner;
mod probe;
mod ranges;
mod remote;
mod retry;
mod server_time;
mod throttle;
mod write_failures;

#[cfg(any(test, feature = "test-support"))]
pub mod conformance;
#[cfg(any(test, feature = "test-support"))]
pub mod faults;
#[cfg(any(test, feature = "test-support"))]
pub mod simulated;

pub use backend::ListedObject;
pub use bucket::{Bucket, OBJECT_BYTES_MAX, ObjectTail, PutOutcome};
pub use budget::RetryBudget;
pub use cause::bucket_failure_cause;
pub use config::{BucketConfig, BucketConfigError, Encryption};
pub use error::{BucketError, BucketOperation};
pub use key::{BucketKeyError, KEY_BYTES_MAX};
pub use owner::OwnershipCheck;
pub use retry::RetryPolicy;
pub use write_failures::WriteFailure;
