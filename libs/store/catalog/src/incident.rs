//! The records of incidents. The catalog keeps them as bytes, and queriers know what they mean. See
//! `docs/design/incidents.md`.

use clew_model::{TenantId, UnixNanos};

/// Maximum size of a record, with its hashes.
pub const INCIDENT_BYTES_MAX: usize = 64 << 10;

/// An encoded incident, and what the catalog has to know about it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IncidentRecord {
    pub tenant: TenantId,
    pub id: u64,
    pub bytes: Vec<u8>,
    /// An open incident is never evicted.
    pub is_open: bool,
    /// The number of its latest event. When that changes, the catalog is backed up.
    pub sequence: u32,
    /// A deletion of series with one of these names removes the record.
    pub name_hashes: Vec<u64>,
}

impl IncidentRecord {
    pub(crate) fn size(&self) -> usize {
        self.bytes.len() + size_of_val(self.name_hashes.as_slice())
    }
}

/// A record, and when it was last written.
#[derive(Debug, Clone)]
pub(crate) struct StoredIncident {
    pub(crate) record: IncidentRecord,
    pub(crate) revision: u64,
    pub(crate) written_at: UnixNanos,
}

/// Creates or replaces a record by compare-and-set, and responds whether it has.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PutIncident {
    pub record: IncidentRecord,
    /// The revision that the writer has read. Nothing is stored if the record has changed since, or
    /// the tenant has had a deletion. A new record also conflicts with changes to all others of its
    /// tenant, so that two watchers cannot both open an incident for one fault.
    pub revision: u64,
}
