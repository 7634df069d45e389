//! Evidence: copies of traces and the texts of incidents, in objects of their own that sampling does
//! not touch. The catalog only lists them, because its log and its backups keep what was deleted.
//!
//! A trace is copied, not exempted in its block. So retention still drops whole blocks, and sampling
//! weights stay unbiased. Each trace is one object, so a deletion rewrites none. Keys name the tenant,
//! the subject and a revision, so a restore finds all evidence by listing the bucket.
//!
//! A querier announces a key, uploads the object, and commits it. The command that records a deletion
//! drops the copies of its traces, and cancels the tenant's uploads. So a pin is either committed
//! before the deletion and dropped by it, or reads the trace again and finds nothing. A deletion by
//! query cancels the uploads before it evaluates the query on the copies.
//!
//! The catalog cannot read texts, so the querier does, and names in the command those that stay. All
//! others go, so a querier that fails at any point leaves no deleted text behind.
//!
//! If the store completes a cancelled upload only after the grace period, the object is an orphan. No
//! query reads it, but it can outlast the deletion by `compactor.orphan_interval`.

mod key;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use clew_model::hash::hash;
use clew_model::{TenantId, TraceId, UnixNanos};

pub use self::key::{EvidenceKey, EvidenceSubject};
use crate::changes::EvidenceChange;
use crate::ids::DeletionId;

/// After this time, an upload counts as abandoned. Its writer gives up much earlier.
pub const EVIDENCE_UPLOAD_LEASE: Duration = Duration::from_secs(120);

/// Announces an object before it is uploaded, so that a deletion can cancel it and wait for it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BeginEvidence {
    pub key: EvidenceKey,
}

/// Makes an uploaded object live, in place of the one with the same subject.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommitEvidence {
    pub key: EvidenceKey,
    pub size: u64,
    /// The number of bytes that the tenant may have pinned.
    pub quota: u64,
}

/// Makes live objects dead, and cancels uploads.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DropEvidence {
    pub keys: Vec<EvidenceKey>,
    /// Also cancels all uploads of this tenant.
    pub uploads_of: Option<TenantId>,
}

/// Confirms that objects are not in the bucket: they were deleted, or never sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ForgetEvidence {
    pub keys: Vec<EvidenceKey>,
}

/// Confirms that the bucket has no backup of the catalog from before a deletion.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ConfirmBackupsPruned {
    pub before: DeletionId,
}

/// The outcome of [`BeginEvidence`] and [`CommitEvidence`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EvidenceOutcome {
    Accepted,
    /// The content may have been deleted since it was read.
    Cancelled,
    /// The tenant's pins would take this many bytes.
    OverQuota {
        needed: u64,
    },
}

/// A live object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EvidenceObject {
    pub key: EvidenceKey,
    pub size: u64,
    /// When its subject was first kept. Retention counts from here.
    pub kept_at: UnixNanos,
}

impl EvidenceObject {
    const MAGIC: &[u8; 8] = b"ClewEvi1";

    /// The number of bytes before the content.
    pub const HEADER_BYTES: usize = 16;

    /// The bytes in the bucket: magic (8 bytes) | hash of the content (8, little-endian) | content.
    pub fn frame(content: &[u8]) -> Vec<u8> {
        [Self::MAGIC.as_slice(), &hash(0, content).to_le_bytes(), content].concat()
    }

    /// The content of a frame; `None` if it is damaged.
    pub fn content(frame: &[u8]) -> Option<&[u8]> {
        let (checksum, content) = frame.strip_prefix(Self::MAGIC)?.split_first_chunk()?;
        (u64::from_le_bytes(*checksum) == hash(0, content)).then_some(content)
    }
}

/// An object that may be in the bucket, and that nobody reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct PendingEvidence {
    /// Whether its writer may still be sending it.
    pub(crate) is_uploading: bool,
    /// Whether it can never become live.
    pub(crate) is_dead: bool,
    /// When the upload began or, after the upload, when the object died.
    pub(crate) at: UnixNanos,
}

/// The live evidence of a tenant.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TenantEvidence(BTreeMap<EvidenceSubject, EvidenceObject>);

impl TenantEvidence {
    pub fn objects(&self) -> impl ExactSizeIterator<Item = &EvidenceObject> {
        self.0.values()
    }

    pub fn get(&self, subject: EvidenceSubject) -> Option<&EvidenceObject> {
        self.0.get(&subject)
    }

    /// All copies of a trace.
    pub fn copies(&self, trace: TraceId) -> impl Iterator<Item = &EvidenceObject> {
        let example = |incident| EvidenceSubject::Example { trace, incident };
        let examples = self.0.range(example(0)..=example(u64::MAX)).map(|(_, object)| object);
        self.get(EvidenceSubject::TracePin(trace)).into_iter().chain(examples)
    }

    /// The examples, the texts and the pin of an incident.
    pub fn of_incident(&self, incident: u64) -> impl Iterator<Item = &EvidenceObject> {
        self.objects().filter(move |object| object.key.subject.incident() == Some(incident))
    }

    /// The traces that are kept for an incident.
    pub fn examples(&self, incident: u64) -> impl Iterator<Item = TraceId> {
        self.of_incident(incident).filter_map(|object| object.key.subject.trace())
    }

    pub fn is_incident_pinned(&self, incident: u64) -> bool {
        self.0.contains_key(&EvidenceSubject::IncidentPin(incident))
    }

    /// Whether the subject outlives retention, and counts towards the quota.
    pub fn is_pinned(&self, subject: EvidenceSubject) -> bool {
        subject.is_pin() || subject.incident().is_some_and(|id| self.is_incident_pinned(id))
    }

    pub fn pinned_bytes(&self) -> u64 {
        total_size(self.objects().filter(|object| self.is_pinned(object.key.subject)))
    }

    /// Whether an object fits. One that adds no pinned bytes always does, even if the quota has been
    /// lowered.
    pub fn check_quota(&self, subject: EvidenceSubject, size: u64, quota: u64) -> EvidenceOutcome {
        let added = match (self.get(subject), subject) {
            _ if !self.is_pinned(subject) => 0,
            (Some(replaced), _) => size.saturating_sub(replaced.size),
            (None, EvidenceSubject::IncidentPin(incident)) => {
                size.saturating_add(total_size(self.of_incident(incident)))
            }
            (None, _) => size,
        };
        match self.pinned_bytes().saturating_add(added) {
            needed if added > 0 && needed > quota => EvidenceOutcome::OverQuota { needed },
            _ => EvidenceOutcome::Accepted,
        }
    }
}

fn total_size<'a>(objects: impl Iterator<Item = &'a EvidenceObject>) -> u64 {
    objects.map(|object| object.size).fold(0, u64::saturating_add)
}

/// The live evidence by tenant. Clones share their memory.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct EvidenceIndex(BTreeMap<TenantId, Arc<TenantEvidence>>);

impl EvidenceIndex {
    pub fn tenant(&self, tenant: &TenantId) -> Arc<TenantEvidence> {
        self.0.get(tenant).cloned().unwrap_or_default()
    }

    pub fn objects(&self) -> impl Iterator<Item = &EvidenceObject> {
        self.0.values().flat_map(|evidence| evidence.objects())
    }

    pub fn contains(&self, key: &EvidenceKey) -> bool {
        self.tenant(&key.tenant).get(key.subject).is_some_and(|object| object.key == *key)
    }

    pub(crate) fn tenants(&self) -> impl Iterator<Item = (&TenantId, &Arc<TenantEvidence>)> {
        self.0.iter()
    }

    pub(crate) fn filtered(&self, is_covered: impl Fn(&TenantId) -> bool) -> EvidenceIndex {
        let covered = self.0.iter().filter(|(tenant, _)| is_covered(tenant));
        EvidenceIndex(covered.map(|(tenant, own)| (tenant.clone(), Arc::clone(own))).collect())
    }

    pub(crate) fn insert(&mut self, object: EvidenceObject) {
        let own = self.0.entry(object.key.tenant.clone()).or_default();
        Arc::make_mut(own).0.insert(object.key.subject, object);
    }

    pub(crate) fn remove(&mut self, key: &EvidenceKey) {
        let Some(own) = self.0.get_mut(&key.tenant) else { return };
        Arc::make_mut(own).0.remove(&key.subject);
        if own.0.is_empty() {
            self.0.remove(&key.tenant);
        }
    }

    pub(crate) fn apply(&mut self, change: &EvidenceChange) {
        match change {
            EvidenceChange::Added(object) => self.insert(object.clone()),
            EvidenceChange::Removed(key) => self.remove(key),
        }
    }
}
