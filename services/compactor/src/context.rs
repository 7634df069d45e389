//! The settings, services and caches that the steps of a job share.

use clew_block::{BlockOptions, CompactionMeta};
use clew_bucket::Bucket;
use clew_catalog::{FeatureLevel, Generation, Topology};
use clew_cluster_client::ShardClient;
use clew_model::semconv::CountingRules;
use clew_rollup::{Rollup, RollupOptions, RollupSelection};
use clew_runtime::Deps;

use crate::metrics::CompactorMetrics;
use crate::orphan_logs::OrphanLogs;
use crate::pages::InputBlock;
use crate::sampling::ConfiguredRules;
use crate::shard_rings::ShardRings;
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
    pub(crate) shards: &'a ShardClient,
    /// All generations under which the inputs may have been marked, or none if they are unknown.
    pub(crate) generations: &'a [Generation],
    pub(crate) rules: &'a ConfiguredRules,
    pub(crate) splits: &'a SplitIdCache,
    pub(crate) orphan_logs: &'a OrphanLogs,
    /// The metadata for all blocks that the job writes.
    pub(crate) compaction_meta: &'a CompactionMeta,
    /// The cluster, as far as this node knew it when the job began.
    pub(crate) topology: &'a Topology,
}

impl MergeContext<'_> {
    /// The options for the rollups of the blocks that replace `inputs`. An input proves that
    /// the cluster supports its rules, even if this node has not heard of that yet.
    pub(crate) fn rollup_options(&self, inputs: &[InputBlock]) -> RollupOptions {
        let of_inputs = inputs.iter().filter_map(|input| input.rules);
        self.config
            .rollups
            .with_rules(of_inputs.fold(self.topology.feature_level.counting_rules(), Ord::max))
    }

    /// How the outputs are written.
    pub(crate) fn block_options(&self, rollup: RollupOptions) -> BlockOptions {
        BlockOptions {
            page_level: self.config.zstd_level,
            rollup: Some(rollup),
            span_types: self.topology.feature_level >= FeatureLevel::SPAN_TYPES,
            ..BlockOptions::default()
        }
    }

    /// The usage of some inputs, which their spans do not tell.
    pub(crate) async fn read_usage(&self, inputs: &[InputBlock]) -> Result<Rollup, CompactorError> {
        let mut sum = Rollup::default();
        for input in inputs.iter().filter(|input| input.rules >= Some(CountingRules::V2)) {
            let usage = input.read_usage(self.bucket, self.throttle).await?;
            let add = move || {
                sum.add_usage(usage);
                sum.limit_cardinality();
                sum
            };
            sum = self.throttle.compute(add).await?;
        }
        Ok(sum)
    }

    pub(crate) async fn read_rollup(
        &self,
        input: &InputBlock,
        selection: RollupSelection,
    ) -> Result<Option<(Rollup, RollupOptions)>, CompactorError> {
        input.read_rollup(self.bucket, self.throttle, selection).await
    }
}
