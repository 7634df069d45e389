//! Reads and changes the incidents and the routines in the catalog.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use clew_catalog::{INCIDENT_BYTES_MAX, IncidentRecord, PutIncident};
use clew_diagnose::Cause;
use clew_engine::DeletedNames;
use clew_incident::{Incident, IncidentId, MuteRule, RoutineLog};
use clew_model::{ErrorKind, TenantId};
use clew_proto::metastore::v1::IncidentsRequest;
use clew_runtime::ServiceError;

use crate::ruler::Ruler;

/// How often a write is tried while others are first.
pub(super) const WRITE_ATTEMPTS: usize = 5;

/// The ID of the record with a tenant's routines. Those of incidents are random.
const ROUTINES_ID: u64 = 0;

/// Some incidents of a tenant at one revision of the catalog.
pub(crate) struct IncidentSnapshot {
    pub(crate) incidents: Vec<Incident>,
    pub(crate) routines: RoutineLog,
    pub(crate) mutes: Vec<MuteRule>,
    pub(super) revision: u64,
    /// The revision of the tenant's latest deletion.
    pub(super) last_deletion: u64,
}

pub(super) fn conflict_error() -> ServiceError {
    ServiceError::new(
        ErrorKind::Unavailable,
        "incident_changed",
        "the incident was changed at the same time: try again",
    )
}

fn decode(record: &[u8]) -> Result<Incident, ServiceError> {
    Incident::decode(record).ok_or_else(|| {
        ServiceError::new(
            ErrorKind::Internal,
            "incident",
            "this release cannot read the record of an incident",
        )
    })
}

/// All of these fail if the metastore is unavailable.
impl Ruler {
    /// The incidents of a tenant, the most urgent first.
    pub async fn incidents(&self, tenant: &TenantId) -> Result<Vec<Incident>, ServiceError> {
        Ok(self.incidents_and_routines(tenant).await?.0)
    }

    pub async fn incidents_and_routines(
        &self,
        tenant: &TenantId,
    ) -> Result<(Vec<Incident>, RoutineLog), ServiceError> {
        let IncidentSnapshot { mut incidents, routines, .. } =
            self.incident_snapshot(tenant, None).await?;
        incidents.sort_by_key(|incident| Reverse(incident.urgency()));
        Ok((incidents, routines))
    }

    /// For each cause of a diagnosis, whether it is muted or a routine.
    pub async fn find_expected(
        &self,
        tenant: &TenantId,
        causes: &[Cause],
    ) -> Result<Vec<bool>, ServiceError> {
        let IncidentSnapshot { incidents, routines, mutes, .. } =
            self.incident_snapshot(tenant, None).await?;
        let (policy, now) = (self.triage_policy(&mutes), self.deps.clock.now_unix());
        Ok(Vec::from_iter(causes.iter().map(|of| policy.expects(of, &incidents, &routines, now))))
    }

    /// The tenants that have an open incident, or a routine that goes on.
    pub(super) async fn followed_tenants(&self) -> Result<BTreeSet<TenantId>, ServiceError> {
        let stored =
            self.coordinator.stored_incidents(IncidentsRequest::default()).await?.incidents;
        let open = stored.iter().filter(|of| {
            Incident::decode(&of.record).is_some_and(|incident| incident.is_open())
                || RoutineLog::decode(&of.record).is_some_and(|log| log.next_due().is_some())
        });
        Ok(open.filter_map(|of| TenantId::parse(&of.tenant).ok()).collect())
    }

    pub async fn incident(
        &self,
        tenant: &TenantId,
        id: IncidentId,
    ) -> Result<Option<Incident>, ServiceError> {
        Ok(self.incident_snapshot(tenant, Some(id)).await?.incidents.pop())
    }

    /// The incidents of all tenants that are open, or were written in the last hour.
    pub(crate) async fn recent_incidents(&self) -> Result<Vec<(TenantId, Incident)>, ServiceError> {
        let stored =
            self.coordinator.stored_incidents(IncidentsRequest::default()).await?.incidents;
        // A record that cannot be read fails only the requests of its own tenant.
        Ok(stored
            .iter()
            .filter_map(|of| TenantId::parse(&of.tenant).ok().zip(Incident::decode(&of.record)))
            .collect())
    }

    /// Changes an incident by compare-and-set, and returns the result. `change` may run repeatedly.
    pub async fn update_incident(
        &self,
        tenant: &TenantId,
        id: IncidentId,
        change: impl Fn(&mut Incident) + Send + Sync,
    ) -> Result<Option<Incident>, ServiceError> {
        for _ in 0..WRITE_ATTEMPTS {
            let snapshot = self.incident_snapshot(tenant, Some(id)).await?;
            let Some(stored) = snapshot.incidents.first() else { return Ok(None) };
            let mut incident = stored.clone();
            change(&mut incident);
            if incident == *stored
                || self.put_incident(tenant, &incident, snapshot.revision).await?
            {
                return Ok(Some(incident));
            }
        }
        Err(conflict_error())
    }

    pub(crate) async fn incident_snapshot(
        &self,
        tenant: &TenantId,
        id: Option<IncidentId>,
    ) -> Result<IncidentSnapshot, ServiceError> {
        let request = IncidentsRequest {
            tenant: tenant.to_string(),
            id: id.map(|id| id.0),
            mutes_only: false,
        };
        let response = self.coordinator.stored_incidents(request).await?;
        let (routines, incidents): (Vec<_>, Vec<_>) =
            response.incidents.iter().partition(|of| RoutineLog::is_in(&of.record));
        Ok(IncidentSnapshot {
            incidents: incidents.iter().map(|of| decode(&of.record)).collect::<Result<_, _>>()?,
            routines: routines
                .first()
                .and_then(|of| RoutineLog::decode(&of.record))
                .unwrap_or_default(),
            mutes: self.decode_mutes(tenant, &response.mutes),
            revision: response.revision,
            last_deletion: response.last_deletion,
        })
    }

    /// Returns `false` if it conflicts with a change since `revision`.
    pub(super) async fn put_incident(
        &self,
        tenant: &TenantId,
        incident: &Incident,
        revision: u64,
    ) -> Result<bool, ServiceError> {
        let (name_hashes, bytes_max) = hash_names(incident.names());
        let bytes = incident.encode(bytes_max);
        // JSON has no infinite numbers, and such a record would stay for months.
        decode(&bytes)?;
        let (tenant, is_open, sequence) = (tenant.clone(), incident.is_open(), incident.sequence());
        let record =
            IncidentRecord { tenant, id: incident.id.0, bytes, is_open, sequence, name_hashes };
        self.coordinator.put_incident(PutIncident { record, revision }).await
    }

    /// Returns `false` if it conflicts with a change since `revision`.
    pub(super) async fn put_routines(
        &self,
        tenant: &TenantId,
        routines: &RoutineLog,
        revision: u64,
    ) -> Result<bool, ServiceError> {
        let (name_hashes, bytes_max) = hash_names(routines.names());
        let record = IncidentRecord {
            tenant: tenant.clone(),
            id: ROUTINES_ID,
            bytes: routines.encode(bytes_max),
            is_open: routines.next_due().is_some(),
            sequence: 0,
            name_hashes,
        };
        self.coordinator.put_incident(PutIncident { record, revision }).await
    }
}

/// Also returns the bytes that they leave for the record.
fn hash_names(names: BTreeSet<&String>) -> (Vec<u64>, usize) {
    let hashes = Vec::from_iter(names.into_iter().map(|name| DeletedNames::hash_name(name)));
    let bytes_left = INCIDENT_BYTES_MAX.saturating_sub(size_of_val(hashes.as_slice()));
    (hashes, bytes_left)
}
