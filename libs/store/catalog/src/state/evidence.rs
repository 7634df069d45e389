//! Commands about evidence, and what deletions and a restore do to it.

use std::collections::BTreeSet;
use std::mem::discriminant;

use clew_model::{TenantId, inject_bug};

use super::{CatalogState, ObjectLiveness};
use crate::changes::{ChangeKind, EvidenceChange};
use crate::deletion::{Deletion, DeletionScope};
use crate::evidence::{
    BeginEvidence, CommitEvidence, DropEvidence, EvidenceIndex, EvidenceKey, EvidenceObject,
    EvidenceOutcome, EvidenceSubject, ForgetEvidence, PendingEvidence,
};
use crate::outcome::{CommandError, CommandOutcome};

/// Maximum number of live and pending objects of all tenants.
const OBJECTS_MAX: usize = 100_000;

/// Maximum number of a tenant's objects that are being uploaded or wait to be deleted.
const TENANT_PENDING_MAX: usize = 10_000;

/// How many subjects of a kind a tenant may have, and what errors call them.
fn tenant_limit(subject: EvidenceSubject) -> (usize, &'static str) {
    match subject {
        EvidenceSubject::TracePin(_) => (1_000, "pinned traces"),
        EvidenceSubject::IncidentPin(_) => (100, "pinned incidents"),
        EvidenceSubject::Example { .. } => (8_000, "example traces of incidents"),
        EvidenceSubject::Texts(_) => (1_000, "incidents with texts"),
    }
}

impl CatalogState {
    /// The live evidence.
    pub fn evidence(&self) -> &EvidenceIndex {
        &self.evidence
    }

    pub fn is_incident_pinned(&self, tenant: &TenantId, incident: u64) -> bool {
        self.evidence.tenant(tenant).is_incident_pinned(incident)
    }

    /// Like [`CatalogState::liveness`]. An object is announced before it is uploaded, so an unknown
    /// one is dead, unless this catalog is older.
    pub fn evidence_liveness(&self, key: &EvidenceKey) -> ObjectLiveness {
        if self.evidence.contains(key) || self.pending_evidence.contains_key(key) {
            ObjectLiveness::Registered
        } else if key.revision > self.revision {
            ObjectLiveness::MayRegister
        } else {
            ObjectLiveness::Dead
        }
    }

    pub(super) fn begin_evidence(
        &mut self,
        BeginEvidence { key }: BeginEvidence,
    ) -> Result<EvidenceOutcome, CommandError> {
        if self.has_deletion_since(&key) {
            return Ok(EvidenceOutcome::Cancelled);
        }
        if self.evidence_liveness(&key) != ObjectLiveness::Registered {
            self.check_room_for_evidence(&key)?;
            let upload = PendingEvidence { is_uploading: true, is_dead: false, at: self.now };
            self.pending_evidence.insert(key, upload);
        }
        Ok(EvidenceOutcome::Accepted)
    }

    fn has_deletion_since(&self, key: &EvidenceKey) -> bool {
        key.revision < self.last_deletion_revision(&key.tenant)
    }

    fn check_room_for_evidence(&self, key: &EvidenceKey) -> Result<(), CommandError> {
        if self.evidence.objects().count() + self.pending_evidence.len() >= OBJECTS_MAX {
            return Err(CommandError::full("objects of evidence", OBJECTS_MAX));
        }
        if self.pending_evidence_of(&key.tenant).count() >= TENANT_PENDING_MAX {
            let what = "objects of a tenant's evidence that wait to be deleted";
            return Err(CommandError::full(what, TENANT_PENDING_MAX));
        }
        let own = self.evidence.tenant(&key.tenant);
        let uploads = self.pending_evidence_of(&key.tenant).filter(|(_, state)| !state.is_dead);
        let keys = own.objects().map(|object| &object.key).chain(uploads.map(|(key, _)| key));
        let others = keys.filter(|other| {
            other.subject != key.subject
                && discriminant(&other.subject) == discriminant(&key.subject)
        });
        let (limit, what) = tenant_limit(key.subject);
        if others.count() >= limit {
            let reason = format!("a tenant can have at most {limit} {what}");
            return Err(CommandError::Invalid { reason });
        }
        Ok(())
    }

    fn pending_evidence_of(
        &self,
        tenant: &TenantId,
    ) -> impl Iterator<Item = (&EvidenceKey, &PendingEvidence)> {
        self.pending_evidence.iter().filter(move |(key, _)| key.tenant == *tenant)
    }

    pub(super) fn commit_evidence(&mut self, command: CommitEvidence) -> EvidenceOutcome {
        let CommitEvidence { key, size, quota } = command;
        let outcome = match self.pending_evidence.get(&key) {
            None if self.evidence.contains(&key) => return EvidenceOutcome::Accepted,
            Some(state) if !state.is_uploading => return EvidenceOutcome::Cancelled,
            Some(state) if !state.is_dead => {
                self.evidence.tenant(&key.tenant).check_quota(key.subject, size, quota)
            }
            _ => EvidenceOutcome::Cancelled,
        };
        if outcome == EvidenceOutcome::Accepted {
            self.insert_evidence(EvidenceObject { key, size, kept_at: self.now });
        } else {
            self.mark_evidence_dead(key);
        }
        outcome
    }

    fn insert_evidence(&mut self, mut object: EvidenceObject) {
        let replaced = self.evidence.tenant(&object.key.tenant).get(object.key.subject).cloned();
        if let Some(replaced) = replaced {
            object.kept_at = replaced.kept_at;
            self.mark_evidence_dead(replaced.key);
        }
        self.pending_evidence.remove(&object.key);
        self.evidence.insert(object.clone());
        self.record_change(ChangeKind::Evidence(EvidenceChange::Added(object)));
    }

    fn mark_evidence_dead(&mut self, key: EvidenceKey) {
        if self.evidence.contains(&key) {
            self.evidence.remove(&key);
            // Without a new backup, a restore would bring the pin back.
            self.record_settings_change(key.subject.is_pin());
            self.record_change(ChangeKind::Evidence(EvidenceChange::Removed(key.clone())));
        }
        let dead = PendingEvidence { is_uploading: false, is_dead: true, at: self.now };
        self.pending_evidence.insert(key, dead);
    }

    pub(super) fn drop_evidence(&mut self, command: DropEvidence) -> CommandOutcome {
        let DropEvidence { keys, uploads_of } = command;
        for key in keys {
            if let Some(state) = self.pending_evidence.get_mut(&key) {
                state.is_dead = true;
            } else if self.evidence.contains(&key) {
                self.mark_evidence_dead(key);
            }
        }
        for (key, state) in &mut self.pending_evidence {
            state.is_dead |= uploads_of.as_ref() == Some(&key.tenant);
        }
        CommandOutcome::Dropped
    }

    pub(super) fn forget_evidence(&mut self, command: &ForgetEvidence) -> CommandOutcome {
        for key in &command.keys {
            self.pending_evidence.remove(key);
        }
        self.complete_deletions();
        CommandOutcome::Dropped
    }

    /// Drops all evidence that may hold what a new deletion removes. Only its sender can read
    /// texts, and `spares` those that it does not concern.
    pub(super) fn delete_evidence(
        &mut self,
        deletion: &Deletion,
        spares: impl Fn(&EvidenceKey) -> bool,
    ) {
        inject_bug!("bug::deletion_spares_evidence", return);
        let own = self.evidence.tenant(&deletion.tenant);
        let keys = own.objects().map(|object| &object.key);
        let keys =
            keys.filter(|key| may_hold_deleted_data(key, deletion, spares(key))).cloned().collect();
        self.drop_evidence(DropEvidence { keys, uploads_of: Some(deletion.tenant.clone()) });
    }

    /// Whether the bucket may still have evidence with what a deletion removes.
    pub(super) fn has_deleted_evidence(&self, deletion: &Deletion) -> bool {
        // Dead copies of other traces count, too: the query of the deletion has not seen them.
        self.pending_evidence_of(&deletion.tenant).any(|(key, _)| deletion.applies_to(key.revision))
    }

    /// Makes a restored catalog list the evidence that is in the bucket.
    pub(crate) fn restore_evidence(&mut self, present: &[EvidenceObject]) {
        let keys: BTreeSet<&EvidenceKey> = present.iter().map(|object| &object.key).collect();
        let known = self.evidence.clone();
        let mut unknown =
            Vec::from_iter(present.iter().filter(|object| !known.contains(&object.key)));
        unknown.sort_by_key(|object| (object.key.revision, object.key.random));
        for object in unknown {
            let is_dead = self.pending_evidence.get(&object.key).is_some_and(|state| state.is_dead);
            if is_dead || self.has_deletion_since(&object.key) {
                self.mark_evidence_dead(object.key.clone());
            } else {
                self.insert_evidence(object.clone());
            }
        }
        for gone in known.objects().filter(|object| !keys.contains(&object.key)) {
            self.mark_evidence_dead(gone.key.clone());
        }
        // A deletion that was lost with the catalog may have cancelled these uploads.
        self.pending_evidence.values_mut().for_each(|state| state.is_dead = true);
    }
}

fn may_hold_deleted_data(key: &EvidenceKey, deletion: &Deletion, is_spared: bool) -> bool {
    key.subject.is_texts() && !is_spared
        || deletion.scope == DeletionScope::Tenant
        || key.subject.trace().is_some_and(|id| deletion.ids().binary_search(&id).is_ok())
}
