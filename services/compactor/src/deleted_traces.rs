//! The traces that pending deletions remove from the inputs of a job.

use clew_catalog::{DeletionId, JobSpec, ObjectKey};
use clew_model::{TenantId, TraceId};

/// Deleted trace IDs in ascending order, each with its deletion.
pub(crate) type DeletedTraces = Vec<(TraceId, DeletionId)>;

/// The traces of `tenant` that are deleted in an input.
pub(crate) fn deleted_traces(spec: &JobSpec, tenant: &TenantId, input: ObjectKey) -> DeletedTraces {
    let revision = spec.inputs.iter().find(|of| of.key == input).map_or(0, |of| of.revision);
    let concerning =
        spec.deletions.iter().filter(|d| d.tenant == *tenant && d.applies_to(revision));
    let mut deleted_traces: DeletedTraces = concerning
        .flat_map(|deletion| deletion.ids().iter().map(|id| (*id, deletion.id)))
        .collect();
    deleted_traces.sort_unstable();
    deleted_traces.dedup_by_key(|(id, _)| *id);
    deleted_traces
}

/// The deletion that removes a trace, if any.
pub(crate) fn find_deletion(deleted: &DeletedTraces, trace: &TraceId) -> Option<DeletionId> {
    deleted.binary_search_by_key(trace, |(id, _)| *id).ok().map(|at| deleted[at].1)
}
