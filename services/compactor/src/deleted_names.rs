//! Carries out deletions of series.
//!
//! Only rollups that outlive spans need this: those of sampled blocks, and those that are all that
//! is left of a block. Any other rollup is computed from the spans of its block, and a deletion of
//! series is refused as long as spans have the name.

use clew_catalog::{JobSpec, ObjectMeta};
use clew_model::TenantId;
use clew_query::DeletedNames;
use clew_rollup::{FamilySet, Rollup, RollupSelection};

use crate::CompactorError;
use crate::compactor::CompactionWorker;
use crate::pages::{InputBlock, damaged};

/// Selects every series, with as few cells as possible.
const SERIES: RollupSelection =
    RollupSelection { step: 24 * 60, histograms: FamilySet::NONE, ..RollupSelection::ALL };

/// The names that a job has to erase from the rollups of a tenant.
pub(crate) fn deleted_names(spec: &JobSpec, tenant: &TenantId) -> DeletedNames {
    let own = spec.deletions.iter().filter(|deletion| deletion.tenant == *tenant);
    own.flat_map(|deletion| deletion.name_hashes()).copied().collect()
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
            if entry.spans > 0 && !opened.is_sampled() {
                continue;
            }
            let Some(stored) = opened.rollup(&self.bucket).await? else { continue };
            let replaces_ids = self.config.replace_ids;
            let search = move || {
                let rollup = Rollup::decode(&stored, &SERIES)?;
                let found =
                    rollup.series().iter().any(|series| names.matches(series, replaces_ids));
                Ok::<_, clew_rollup::RollupDecodeError>(found)
            };
            let found = self.throttle.paced(self.deps.tasks.compute(search)).await?;
            if found.map_err(|error| damaged(input.key, &error.to_string()))? {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
