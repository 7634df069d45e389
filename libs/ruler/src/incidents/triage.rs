//! Reads what the [triage](Incident::triage) of an incident needs: its owner and its error groups.

use std::collections::BTreeSet;

use clew_analysis::error_groups::{ErrorsRequest, ReportedGroup, group_errors};
use clew_analysis::services::list_services;
use clew_api::diagnose::{CauseKind, CauseReport};
use clew_incident::{Incident, MuteRule};
use clew_model::TenantId;
use clew_rollup::{ServiceIdentity, ServiceScope};
use clew_runtime::ServiceError;

use super::source::WatcherReader;
use crate::ruler::Ruler;

/// The error groups of an incident are those of so many of its latest minutes.
const LATEST_MINUTES: u32 = 3;

/// A group belongs to an incident if it has this share of the additional failures.
const GROUP_SHARE_MIN: f64 = 0.1;

/// The number of groups of a service that are compared.
const GROUPS_MAX: usize = 20;

impl Ruler {
    /// `stored` is the sequence number of its last stored event, or 0.
    pub(crate) fn triage(&self, incident: &mut Incident, stored: u32, mutes: &[MuteRule]) {
        // Earlier releases cannot read the events that it adds if there are no others.
        if self.coordinator.supports_mutes() || incident.sequence() > stored {
            let now = self.deps.clock.now_unix();
            let severity = incident.assess(|name| self.config.incidents.may_page(name));
            incident.triage(stored, severity, incident.find_mute(mutes, now), now);
        }
    }

    /// Sets the error groups of an incident, if a rule names any. If they cannot be read, the known
    /// ones stay.
    pub(crate) async fn find_error_groups(
        &self,
        tenant: &TenantId,
        incident: &mut Incident,
        mutes: &[MuteRule],
    ) {
        let is_needed = mutes.iter().any(|rule| rule.filter.error_group.is_some());
        let lead = incident.causes.first().filter(|of| is_needed && of.kind == CauseKind::Error);
        let Some(lead) = lead else { return incident.error_groups.clear() };
        let source = WatcherReader { ruler: self, tenant, allows_partial: true };
        match source.run(Box::pin(read_error_groups(&source, incident, lead))).await {
            Ok(groups) => incident.error_groups = groups,
            Err(error) => {
                tracing::warn!(%tenant, incident = %incident.id, reason = error.message, "cannot tell whether the errors of an incident are muted");
            }
        }
    }
}

async fn read_error_groups(
    source: &WatcherReader<'_>,
    incident: &Incident,
    lead: &CauseReport,
) -> Result<Vec<String>, ServiceError> {
    let end = incident.bad_until();
    let window = end.saturating_sub(LATEST_MINUTES).max(incident.onset)..end;
    let scale = window.len() as f64 / incident.baseline.len().max(1) as f64;
    let mut added = Vec::new();
    // The failure of a call begins in its caller's span.
    let service = if lead.caller.is_empty() { &lead.service } else { &lead.caller };
    for service in BTreeSet::from([service, &lead.service]) {
        let request = ErrorsRequest {
            window: window.clone(),
            baseline: Some(incident.baseline.clone()),
            scope: ServiceScope {
                environment: Some(incident.environment.as_str().into()),
                namespace: None,
            },
            service: Some(service.clone()),
            limit: GROUPS_MAX,
            ..ErrorsRequest::default()
        };
        let groups = group_errors(source.reader(), &request).await?.value.groups;
        added.extend(groups.iter().filter(|of| !of.is_ordinary).map(|reported| {
            let ReportedGroup { group, .. } = reported;
            (reported.id(), (group.stats.count() - scale * group.stats.baseline_count).max(0.0))
        }));
    }
    let total: f64 = added.iter().map(|(_, count)| count).sum();
    added.retain(|(_, count)| *count > GROUP_SHARE_MIN * total);
    Ok(added.iter().map(|(id, _)| format!("{id:016x}")).collect())
}

/// Sets the owner of the first cause's service or, as for a database, of its caller.
pub(super) async fn add_owner(
    source: &WatcherReader<'_>,
    incident: &mut Incident,
) -> Result<(), ServiceError> {
    let Some(CauseReport { service, caller, scope, .. }) = incident.causes.first() else {
        return Ok(());
    };
    // A service that has vanished only has spans in the baseline.
    let minutes = incident.baseline.start..incident.bad_until();
    let environment = incident.environment.as_str();
    let mut candidates =
        vec![ServiceIdentity::new(service.as_str(), &*scope.namespace, environment)];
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
    incident.owner = source.run(Box::pin(read)).await?.into_values().next().unwrap_or_default();
    Ok(())
}
