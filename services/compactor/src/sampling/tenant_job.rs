//! The inputs of one tenant's sampling decisions.

use clew_block::RemovedTraces;
use clew_catalog::{JobSpec, TenantJobSpec};
use clew_sampling::TenantSamplingRules;

use crate::context::MergeContext;
use crate::pages::InputBlock;

/// The part of a job that concerns one tenant whose rules apply.
pub(super) struct TenantJob<'a> {
    pub(super) context: &'a MergeContext<'a>,
    pub(super) spec: &'a JobSpec,
    pub(super) tenant_spec: &'a TenantJobSpec,
    pub(super) rules: &'a TenantSamplingRules,
    pub(super) bytes_per_day: u64,
    pub(super) inputs: &'a [InputBlock],
    /// The traces that were removed from the inputs.
    pub(super) removed: &'a RemovedTraces,
}
