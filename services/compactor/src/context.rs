//! The settings, services and caches that the steps of a job share.

use clew_block::CompactionMeta;
use clew_runtime::Deps;
use clew_storage::Bucket;

use crate::metrics::CompactorMetrics;
use crate::sampling::ConfiguredRules;
use crate::split_flags::ShardRings;
use crate::split_id_cache::SplitIdCache;
use crate::throttle::CpuThrottle;
use crate::{CompactorConfig, CompactorError};

/// What the merges of one job share.
pub(crate) struct MergeContext<'a> {
    pub(crate) config: &'a CompactorConfig,
    pub(crate) deps: &'a Deps,
    pub(crate) bucket: &'a Bucket,
    pub(crate) throttle: &'a CpuThrottle,
    pub(crate) metrics: &'a CompactorMetrics,
    pub(crate) rings: &'a ShardRings,
    pub(crate) rules: &'a ConfiguredRules,
    pub(crate) splits: &'a SplitIdCache,
    /// The metadata for all blocks that the job writes.
    pub(crate) compaction_meta: &'a CompactionMeta,
}

/// Runs CPU-bound work off the async threads, within the job's share of the CPU.
pub(crate) async fn compute<T: Send + 'static>(
    context: &MergeContext<'_>,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, CompactorError> {
    Ok(context.throttle.paced(context.deps.tasks.compute(work)).await?)
}
