//! Stores the records of incidents, and bounds their number, size and age.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use clew_model::TenantId;

use super::CatalogState;
use crate::incident::{INCIDENT_BYTES_MAX, IncidentRecord, PutIncident, StoredIncident};
use crate::outcome::{CommandError, CommandOutcome};

/// Maximum number of incidents of a tenant.
const TENANT_INCIDENTS_MAX: usize = 200;

/// Maximum size of the records of all tenants.
const TOTAL_BYTES_MAX: usize = 16 << 20;

/// How long a record stays after it was last written.
const RETENTION: Duration = Duration::from_secs(90 * 86_400);

/// For this long after it was last written, a record may have notifications to deliver.
const RECENT: Duration = Duration::from_secs(3_600);

impl CatalogState {
    pub(super) fn put_incident(
        &mut self,
        PutIncident { record, revision }: PutIncident,
    ) -> Result<CommandOutcome, CommandError> {
        if record.size() > INCIDENT_BYTES_MAX {
            let reason = format!("an incident has more than {INCIDENT_BYTES_MAX} bytes");
            return Err(CommandError::Invalid { reason });
        }
        let key = (record.tenant.clone(), record.id);
        let known = self.incidents.get(&key);
        let changed_at = match known {
            Some(known) => known.revision,
            None => self.stored_incidents(&key.0).map(|other| other.revision).max().unwrap_or(0),
        };
        if revision < changed_at.max(self.last_deletion_revision(&key.0)) {
            return Ok(CommandOutcome::IncidentPut(false));
        }
        let has_new_event = known.is_none_or(|known| known.record.sequence != record.sequence);
        for evicted in self.incidents_to_evict(&record)? {
            self.incidents.remove(&evicted);
        }
        let stored = StoredIncident { record, revision: self.revision, written_at: self.now };
        self.incidents.insert(key, stored);
        self.record_settings_change(has_new_event);
        Ok(CommandOutcome::IncidentPut(true))
    }

    /// The expired records, and those that have to make room: the oldest of the tenant with most.
    fn incidents_to_evict(
        &self,
        new: &IncidentRecord,
    ) -> Result<Vec<(TenantId, u64)>, CommandError> {
        let (mut counts, mut bytes) = (BTreeMap::from([(&new.tenant, 1)]), new.size());
        let (mut evicted, mut evictable) = (Vec::new(), BTreeMap::new());
        for (key, stored) in &self.incidents {
            if self.is_incident_expired(stored) {
                evicted.push(key.clone());
            } else if (&key.0, key.1) != (&new.tenant, new.id) {
                *counts.entry(&key.0).or_default() += 1;
                bytes += stored.record.size();
                if !stored.record.is_open && !self.is_incident_pinned(&key.0, key.1) {
                    evictable.insert(key, stored);
                }
            }
        }
        loop {
            let is_tenant_full = counts[&new.tenant] > TENANT_INCIDENTS_MAX;
            if !is_tenant_full && bytes <= TOTAL_BYTES_MAX {
                return Ok(evicted);
            }
            let (&key, &stored) = evictable
                .iter()
                .filter(|(key, _)| !is_tenant_full || key.0 == new.tenant)
                .max_by_key(|(key, stored)| (counts[&key.0], Reverse(stored.revision)))
                .ok_or_else(|| match is_tenant_full {
                    true => CommandError::full("incidents of a tenant", TENANT_INCIDENTS_MAX),
                    false => CommandError::full("bytes of incidents", TOTAL_BYTES_MAX),
                })?;
            counts.entry(&key.0).and_modify(|count| *count -= 1);
            bytes -= stored.record.size();
            evictable.remove(key);
            evicted.push(key.clone());
        }
    }

    pub(super) fn remove_incidents_naming(&mut self, tenant: &TenantId, name_hashes: &[u64]) {
        self.incidents.retain(|(owner, _), stored| {
            owner != tenant || !stored.record.name_hashes.iter().any(|of| name_hashes.contains(of))
        });
    }

    fn is_incident_expired(&self, stored: &StoredIncident) -> bool {
        self.now.since(stored.written_at) > RETENTION
            && !self.is_incident_pinned(&stored.record.tenant, stored.record.id)
    }

    fn stored_incidents(&self, tenant: &TenantId) -> impl Iterator<Item = &StoredIncident> {
        let own = self.incidents.range((tenant.clone(), 0)..=(tenant.clone(), u64::MAX));
        own.map(|(_, stored)| stored).filter(|stored| !self.is_incident_expired(stored))
    }

    pub fn incidents(&self, tenant: &TenantId) -> impl Iterator<Item = &IncidentRecord> {
        self.stored_incidents(tenant).map(|stored| &stored.record)
    }

    /// The incidents of all tenants that are open, or were written in the last hour.
    pub fn recent_incidents(&self) -> impl Iterator<Item = &IncidentRecord> {
        self.incidents
            .values()
            .filter(|stored| stored.record.is_open || self.now.since(stored.written_at) <= RECENT)
            .map(|stored| &stored.record)
    }

    /// The revision of the tenant's latest deletion, or 0.
    pub fn last_deletion_revision(&self, tenant: &TenantId) -> u64 {
        let last = self.deletions.values().rfind(|deletion| deletion.tenant == *tenant);
        last.map_or(0, |deletion| deletion.id.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::DeleteSeries;
    use crate::ids::RequestId;

    fn record(tenant: &str, id: u64) -> IncidentRecord {
        let (tenant, name_hashes) = (TenantId::parse(tenant).unwrap(), vec![id]);
        IncidentRecord { tenant, id, bytes: vec![1], is_open: false, sequence: 1, name_hashes }
    }

    /// Writes as somebody who has missed this many revisions.
    fn put(state: &mut CatalogState, record: IncidentRecord, missed: u64) -> bool {
        let revision = state.revision - missed;
        state.revision += 1;
        state.put_incident(PutIncident { record, revision })
            == Ok(CommandOutcome::IncidentPut(true))
    }

    fn ids(state: &CatalogState, tenant: &str) -> Vec<u64> {
        state.incidents(&TenantId::parse(tenant).unwrap()).map(|record| record.id).collect()
    }

    #[test]
    fn a_stale_writer_neither_overwrites_nor_opens_a_second_incident() {
        let state = &mut CatalogState::new();
        assert!(put(state, record("a", 1), 0));
        assert!(!put(state, record("a", 1), 1));
        assert!(!put(state, record("a", 2), 2));
        assert!(put(state, record("b", 2), 3));
    }

    #[test]
    fn only_events_ask_for_a_backup() {
        let state = &mut CatalogState::new();
        for (sequence, backup) in [(1, 1), (1, 1), (2, 3)] {
            assert!(put(state, IncidentRecord { sequence, ..record("a", 1) }, 0));
            assert_eq!(state.settings_revision(), backup);
        }
    }

    #[test]
    fn a_deleted_name_takes_its_incidents_for_good() {
        let state = &mut CatalogState::new();
        for (tenant, id) in [("a", 1), ("a", 2), ("b", 1)] {
            assert!(put(state, record(tenant, id), 0));
        }
        let IncidentRecord { tenant, name_hashes, .. } = record("a", 1);
        state.revision += 1;
        let request = RequestId([1; 16]);
        state
            .delete_series(DeleteSeries { tenant, name_hashes, request, keeps_texts: false })
            .unwrap();
        assert!(!put(state, record("a", 1), 1));
        assert_eq!((ids(state, "a"), ids(state, "b")), (vec![2], vec![1]));
    }

    #[test]
    fn the_oldest_ended_incidents_of_the_largest_tenant_give_way() {
        let state = &mut CatalogState::new();
        let large = |tenant, id| IncidentRecord {
            bytes: vec![0; 60_000],
            is_open: id == 0,
            ..record(tenant, id)
        };
        assert!(put(state, record("small", 1), 0));
        assert!((0..=200).all(|id| put(state, large("a", id), 0)));
        assert_eq!(ids(state, "a")[..2], [0, 2]);
        assert!((0..100).all(|id| put(state, large("b", id), 0)));
        assert_eq!(["small", "a", "b"].map(|tenant| ids(state, tenant).len()), [1, 179, 100]);
        state.now.0 += 91 * 86_400 * 1_000_000_000;
        assert!(put(state, record("small", 2), 0));
        assert_eq!(state.incidents.len(), 1);
    }
}
