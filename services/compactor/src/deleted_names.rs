//! Carries out deletions of series.
//!
//! Only what outlives spans needs this: usage, the rollups of sampled blocks, and those that are all
//! that is left of a block. The rest is computed from the spans of its block, and a deletion of
//! series is refused as long as spans have the name. Usage also has the keys of attributes, which go
//! with the last trace that has them.

use clew_block::BlockWriter;
use clew_catalog::{JobSpec, ObjectMeta};
use clew_engine::{DELETED_NAME, DeletedNames};
use clew_model::TenantId;
use clew_rollup::{FamilySet, OVERFLOW_NAME, Rollup, RollupSelection, RollupSeries, UsageItem};

use crate::CompactorError;
use crate::compactor::CompactionWorker;
use crate::pages::InputBlock;

/// Selects every stored series with all its dimensions, in as few cells as possible.
const ALL_SERIES: RollupSelection = {
    let mut selection = RollupSelection::STORED;
    selection.step = RollupSelection::WHOLE_RANGE;
    selection.histograms = FamilySet::NONE;
    selection
};

/// The names that a job has to erase from the rollups of a tenant.
pub(crate) fn deleted_names(spec: &JobSpec, tenant: &TenantId) -> DeletedNames {
    let own = spec.deletions.iter().filter(|deletion| deletion.tenant == *tenant);
    own.flat_map(|deletion| deletion.name_hashes()).copied().collect()
}

/// Renames the attributes in `usage` that no span or record of a block has, after traces were deleted
/// from its inputs. A key can be personal data, such as `acl.jo@example.org`.
pub(crate) fn erase_absent_keys(usage: &mut Rollup, writer: &mut BlockWriter) {
    let keys = writer.attribute_keys();
    let erase = |series: &RollupSeries| match series {
        RollupSeries::Usage { service, item: item @ UsageItem::Attribute(owner), key }
            if ![OVERFLOW_NAME, DELETED_NAME].contains(&&**key) && !keys.contains(*owner, key) =>
        {
            RollupSeries::Usage { service: service.clone(), item: *item, key: DELETED_NAME.into() }
        }
        other => other.clone(),
    };
    if usage.series().iter().any(|series| erase(series) != *series) {
        usage.rename(erase);
        drop(keys);
        writer.mark_recounted();
    }
}

impl CompactionWorker {
    /// Whether an input has to be rewritten, because one of its rollups has a deleted name.
    pub(crate) async fn has_deleted_names(
        &self,
        spec: &JobSpec,
        input: &ObjectMeta,
    ) -> Result<bool, CompactorError> {
        for entry in &input.tenants {
            let names = deleted_names(spec, &entry.tenant);
            if names.is_empty() {
                continue;
            }
            let opened = InputBlock::open(&self.bucket, input.key, entry.clone()).await?;
            let rollup = if entry.spans > 0 && !opened.is_sampled() {
                opened.read_usage(&self.bucket, &self.throttle).await?
            } else {
                let stored = opened.read_rollup(&self.bucket, &self.throttle, ALL_SERIES).await?;
                stored.map(|(rollup, _)| rollup).unwrap_or_default()
            };
            let replaces_ids = self.config.rollups.replace_ids;
            let search =
                move || rollup.series().iter().any(|series| names.matches(series, replaces_ids));
            if self.throttle.compute(search).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
