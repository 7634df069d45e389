//! How an export that only needs a sample differs from one that needs every span.

use clew_bucket::bucket_failure_cause;
use clew_model::{ErrorKind, TraceId};
use clew_runtime::ServiceError;
use parking_lot::Mutex;

use crate::partial::missing::MissingSources;

/// Differs from the seeds of shards and of downsampling, so that samples are independent of both.
const SAMPLE_SEED: u64 = 0x5a3e_91c7_04bd_62f8;

#[derive(Debug)]
pub(super) enum ExportPolicy {
    /// All traces are read, or the export fails.
    Complete,
    /// At most `traces_max` traces of a tenant are read, and unreadable sources are only noted.
    Sample { traces_max: usize, missing: Mutex<MissingSources> },
}

impl ExportPolicy {
    pub(super) const fn traces_max(&self) -> Option<usize> {
        match self {
            ExportPolicy::Complete => None,
            ExportPolicy::Sample { traces_max, .. } => Some(*traces_max),
        }
    }

    /// Fails if a needed source is missing, with an error that says whether a retry can help.
    pub(super) fn check_sources(&self, missing: &MissingSources) -> Result<(), ServiceError> {
        let Some(why) = missing.causes() else { return Ok(()) };
        if let ExportPolicy::Sample { missing: noted, .. } = self {
            noted.lock().merge(missing.clone());
            return Ok(());
        }
        let kind = match missing.is_temporary() {
            true => ErrorKind::Unavailable,
            false => ErrorKind::Corrupt,
        };
        Err(ServiceError::new(
            kind,
            "not_all_readable",
            format!("{why}, so not all spans can be read"),
        ))
    }

    /// Fails with `error`, unless a sample can do without `source`.
    pub(super) fn skip_source(
        &self,
        reason: &'static str,
        source: String,
        error: ServiceError,
    ) -> Result<(), ServiceError> {
        match self {
            ExportPolicy::Sample { missing, .. } if error.kind != ErrorKind::Overloaded => {
                missing.lock().add(reason, source, error.message);
                Ok(())
            }
            _ => Err(match bucket_failure_cause(&error.message) {
                Some(cause) => ServiceError { message: format!("{cause} ({source})"), ..error },
                None => error,
            }),
        }
    }

    pub(super) fn take_missing(&self) -> MissingSources {
        match self {
            ExportPolicy::Complete => MissingSources::default(),
            ExportPolicy::Sample { missing, .. } => std::mem::take(&mut missing.lock()),
        }
    }
}

/// Whether a trace is in the sample of one in `one_in`. Doubling that number leaves a subset.
pub(super) fn is_in_sample(id: TraceId, one_in: u64) -> bool {
    one_in == 1 || clew_model::hash::hash(SAMPLE_SEED, &id.0).is_multiple_of(one_in)
}
