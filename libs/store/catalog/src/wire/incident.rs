//! The records of incidents and the rules that mute them, in commands and snapshots.

use clew_model::TenantId;

use super::adapters::{KeyedValue, fixed};
use super::{get, messages, put};
use crate::incident::{IncidentRecord, PutIncident, StoredIncident};
use crate::mute::SetMute;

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
    SetMute { 1: tenant, 2: id with fixed, 3: document, 4: expires_at }
}

impl KeyedValue for StoredIncident {
    type Key = (TenantId, u64);

    fn key(&self) -> Self::Key {
        (self.record.tenant.clone(), self.record.id)
    }
}

impl KeyedValue for SetMute {
    type Key = (TenantId, u64);

    fn key(&self) -> Self::Key {
        (self.tenant.clone(), self.id)
    }
}
