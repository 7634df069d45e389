//! The records of incidents, in commands and snapshots.

use clew_model::TenantId;

use super::adapters::{KeyedValue, fixed};
use super::{get, messages, put};
use crate::incident::{IncidentRecord, PutIncident, StoredIncident};

messages! {
    IncidentRecord {
        1: tenant,
        2: id with fixed,
        3: bytes,
        4: is_open,
        5: sequence,
        6: name_hashes,
    }
    PutIncident { 1: record, 2: revision }
    StoredIncident { 1: record, 2: revision, 3: written_at }
}

impl KeyedValue for StoredIncident {
    type Key = (TenantId, u64);

    fn key(&self) -> Self::Key {
        (self.record.tenant.clone(), self.record.id)
    }
}
