//! The traces that pending deletions remove from the inputs of a job.

use clew_catalog::{DeletionId, JobSpec};
use clew_model::{TenantId, TraceId};

/// Deleted trace IDs in ascending order, each with its deletion.
pub(crate) type DeletedTraces = Vec<(TraceId, DeletionId)>;

/// The traces of `tenant` that are deleted in an object of that revision.
pub(crate) fn deleted_traces(spec: &JobSpec, tenant: &TenantId, revision: u64) -> DeletedTraces {
    let concerning =
        spec.deletions.iter().filter(|d| d.tenant == *tenant && d.applies_to(revision));
    let mut deleted_traces: DeletedTraces = concerning
        .flat_map(|deletion| deletion.ids().iter().map(|id| (*id, deletion.id)))
        .collect();
    deleted_traces.sort_unstable();
    deleted_traces.dedup_by_key(|(id, _)| *id);
    deleted_traces
}
