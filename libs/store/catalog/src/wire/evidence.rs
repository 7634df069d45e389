//! The encoding of evidence and of its commands.

use super::{MessageFields, MessageWriter, Result, WireField, get, messages, put};
use crate::evidence::{
    BeginEvidence, CommitEvidence, ConfirmBackupsPruned, DropEvidence, EvidenceIndex,
    EvidenceObject, ForgetEvidence, PendingEvidence,
};

messages! {
    BeginEvidence { 1: key }
    CommitEvidence { 1: key, 2: size, 3: quota }
    DropEvidence { 1: keys, 2: uploads_of }
    ForgetEvidence { 1: keys }
    ConfirmBackupsPruned { 1: before }
    EvidenceObject { 1: key, 2: size, 3: kept_at }
    PendingEvidence { 2: is_uploading, 3: is_dead, 4: at }
}

impl WireField for EvidenceIndex {
    fn put(&self, out: &mut MessageWriter, number: u32) {
        self.objects().for_each(|object| object.put(out, number));
    }

    fn get(found: MessageFields<'_>) -> Result<Self> {
        let mut index = EvidenceIndex::default();
        for object in found.occurrences() {
            index.insert(EvidenceObject::get(object)?);
        }
        Ok(index)
    }
}
