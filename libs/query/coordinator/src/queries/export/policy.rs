//! How an export that only needs a sample differs from one that needs every span.

use clew_bucket::bucket_failure_cause;
use clew_model::hash::hash;
use clew_model::{ErrorKind, TraceId};
use clew_runtime::ServiceError;
use parking_lot::Mutex;

use crate::partial::missing::MissingSources;

/// Differs from the seeds of shards and of downsampling, so that samples are independent of both.
const SAMPLE_SEED: u64 = 0x5a3e_91c7_04bd_62f8;

/// Number of adjacent traces that are kept or dropped together.
const RUN_TRACES: usize = 16;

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

/// Drops about half of the sorted `ids`. Each `round` makes an independent choice.
///
/// Adjacent IDs are usually in the same page, so sampling them in runs reads fewer pages. One run of
/// each pair is kept, which keeps the sample size stable. Leftover IDs are sampled one by one.
pub(super) fn halve_sample(ids: &mut Vec<TraceId>, round: u32) {
    let toss = |id: &TraceId| hash(SAMPLE_SEED + u64::from(round), &id.0).is_multiple_of(2);
    let (pairs, rest) = ids.as_chunks::<{ 2 * RUN_TRACES }>();
    let runs = pairs
        .iter()
        .flat_map(|pair| &pair[usize::from(toss(&pair[0])) * RUN_TRACES..][..RUN_TRACES]);
    *ids = runs.chain(rest.iter().filter(|id| toss(id))).copied().collect();
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn a_sample_is_even_and_needs_few_pages() {
        const PAGE_TRACES: u128 = 64;
        let mut ids = Vec::from_iter((0..64_000u128).map(|at| TraceId(at.to_be_bytes())));
        (1..=5).for_each(|round| halve_sample(&mut ids, round));
        let numbers = || ids.iter().map(|id| u128::from_be_bytes(id.0));
        assert!(ids.is_sorted() && ids.len().abs_diff(2_000) < 20, "{}", ids.len());
        assert!(numbers().filter(|at| *at < 16_000).count().abs_diff(500) <= 2 * RUN_TRACES);
        let pages = BTreeSet::from_iter(numbers().map(|at| at / PAGE_TRACES));
        assert!(pages.len() < 150, "{} of 1,000 pages", pages.len());
    }
}
