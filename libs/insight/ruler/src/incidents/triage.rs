//! Reads what the [triage](Incident::triage) of faults needs: their owners and their error groups.

use std::collections::BTreeSet;

use clew_analysis::error_groups::{ErrorsRequest, group_errors};
use clew_analysis::services::list_services;
use clew_api::diagnose::Symptom;
use clew_diagnose::is_significant_rise;
use clew_incident::{FaultDescription, Incident, MuteRule, TrackedFault, TriagePolicy};
use clew_model::TenantId;
use clew_model::time::DAY_MINUTES;
use clew_rollup::{ServiceIdentity, ServiceScope};
use clew_runtime::ServiceError;

use super::source::WatcherReader;
use crate::ruler::Ruler;

/// The error groups of a fault are those of so many of its latest minutes.
const LATEST_MINUTES: u32 = 5;

/// A group belongs to a fault if it has this share of the additional failures, or has risen by itself.
const GROUP_SHARE_MIN: f64 = 0.1;

/// The number of groups of a service that are compared.
const GROUPS_MAX: usize = 50;

impl Ruler {
    pub fn triage_policy<'a>(&'a self, mutes: &'a [MuteRule]) -> TriagePolicy<'a> {
        TriagePolicy { mutes, ticket_environments: &self.config.incidents.ticket_environments }
    }

    /// Sets the error groups of an incident's faults, if a rule names any. If they cannot be read, the
    /// known ones stay.
    pub(crate) async fn find_error_groups(
        &self,
        tenant: &TenantId,
        incident: &mut Incident,
        mutes: &[MuteRule],
    ) {
        let is_needed = mutes.iter().any(|rule| rule.filter.error_group.is_some());
        let source = WatcherReader { ruler: self, tenant, allows_partial: true, sampling: None };
        for fault in incident.faults.iter_mut().filter(|fault| fault.needs_triage()) {
            if !is_needed || fault.symptom != Symptom::Errors {
                fault.error_groups.clear();
                continue;
            }
            let read = source.run(Box::pin(read_error_groups(&source, fault))).await;
            match read {
                Ok(groups) => fault.error_groups = groups,
                Err(error) => {
                    tracing::warn!(%tenant, incident = %incident.id, reason = error.message, "cannot tell whether the errors of an incident are muted");
                }
            }
        }
    }
}

async fn read_error_groups(
    source: &WatcherReader<'_>,
    fault: &TrackedFault,
) -> Result<Vec<String>, ServiceError> {
    let window = fault.minutes.end.saturating_sub(LATEST_MINUTES).max(fault.minutes.start)
        ..fault.minutes.end;
    let [before, now] =
        [&fault.baseline, &window].map(|minutes| 60.0 * minutes.len().max(1) as f64);
    let FaultDescription { service, caller, .. } = &fault.description;
    let mut groups = Vec::new();
    // The failure of a call begins in its caller's span.
    for service in BTreeSet::from([service, caller]).into_iter().filter(|name| !name.is_empty()) {
        let request = ErrorsRequest {
            window: window.clone(),
            baseline: Some(fault.baseline.clone()),
            scope: ServiceScope {
                environment: Some(fault.environment.as_str().into()),
                namespace: None,
            },
            service: Some(service.clone()),
            limit: GROUPS_MAX,
            ..ErrorsRequest::default()
        };
        let found = group_errors(source.reader(), &request).await?.value.groups;
        groups.extend(found.iter().filter(|of| !of.is_ordinary).map(|reported| {
            let (count, usual) =
                (reported.group.stats.count(), reported.group.stats.baseline_count);
            // With far more trials than hits, the test compares failures per second.
            let trials = 1.0 + count + usual;
            let has_risen = is_significant_rise((usual, trials * before), (count, trials * now), 1);
            (reported.id(), (count - usual * now / before).max(0.0), has_risen)
        }));
    }
    let total: f64 = groups.iter().map(|(_, added, _)| added).sum();
    groups.retain(|(_, added, has_risen)| *has_risen || *added > GROUP_SHARE_MIN * total);
    Ok(groups.iter().map(|(id, ..)| format!("{id:016x}")).collect())
}

/// Sets the owners that are not known yet. One that cannot be read stays unknown, so that every owner is told.
pub(super) async fn add_owners(
    source: &WatcherReader<'_>,
    incident: &mut Incident,
) -> Result<(), ServiceError> {
    let is_unknown =
        |of: &&mut TrackedFault| of.owner.is_none() && of.needs_triage() && !of.is_silence();
    for fault in incident.faults.iter_mut().filter(is_unknown) {
        let owner = read_owner(source, fault).await?;
        let may_be_unread = owner.is_empty()
            && !source.ruler.config.incidents.owner_attribute.is_empty()
            && source.ruler.coordinator.is_bucket_down().await;
        fault.owner = (!may_be_unread).then_some(owner);
    }
    Ok(())
}

/// The owner of a fault's service or, as for a database, of its caller.
async fn read_owner(
    source: &WatcherReader<'_>,
    fault: &TrackedFault,
) -> Result<String, ServiceError> {
    let FaultDescription { service, namespace, caller, .. } = &fault.description;
    // A service that has vanished only has spans in the baseline.
    let (end, environment) = (fault.minutes.end, fault.environment.as_str());
    let minutes = fault.baseline.start.max(end.saturating_sub(DAY_MINUTES))..end;
    let mut candidates =
        vec![ServiceIdentity::new(service.as_str(), namespace.as_str(), environment)];
    if !caller.is_empty() {
        let all =
            source.run(Box::pin(list_services(source.reader(), minutes.clone()))).await?.value;
        if !all.contains(&candidates[0]) {
            let is_caller =
                |of: &ServiceIdentity| *of.name == **caller && *of.environment == *environment;
            candidates = all.into_iter().filter(is_caller).collect();
        }
    }
    let read = source.ruler.read_owners(source.tenant, candidates.into_iter().collect(), minutes);
    Ok(source.run(Box::pin(read)).await?.into_values().next().unwrap_or_default())
}
