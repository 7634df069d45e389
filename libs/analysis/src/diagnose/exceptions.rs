//! Reads the failures of services whose failure rate rose too little to be sure.

use clew_coordinator::MissingSources;
use clew_diagnose::{Diagnosis, FailureSuspect};
use clew_runtime::ServiceError;

use crate::error_groups::{ErrorsRequest, group_errors};
use crate::reader::TenantReader;

/// Number of groups of a service's failures that are tested.
const GROUPS_MAX: usize = 20;

/// Adds the first suspect in which one kind of failure became clearly more frequent.
pub(super) async fn confirm_suspects(
    reader: TenantReader<'_>,
    suspects: &[FailureSuspect],
    diagnosis: &mut Diagnosis,
    missing: &mut MissingSources,
) -> Result<(), ServiceError> {
    for suspect in suspects {
        let window = suspect.minutes();
        let request = ErrorsRequest {
            baseline: Some(window.start..window.start),
            window,
            service: Some(suspect.service().to_owned()),
            query: None,
            limit: GROUPS_MAX,
        };
        let report = group_errors(reader, &request).await?;
        // With failures missing, any group may look new.
        if report.value.is_sampled {
            continue;
        }
        let is_complete = report.missing.message().is_none();
        missing.merge(report.missing);
        let groups = report.value.groups.iter().map(|reported| &reported.group);
        if is_complete && diagnosis.confirm(suspect, groups) {
            break;
        }
    }
    Ok(())
}
