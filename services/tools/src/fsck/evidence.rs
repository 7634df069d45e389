//! Checks the copies of traces and the texts of incidents.

use std::collections::BTreeMap;

use clew_bucket::Bucket;
use clew_catalog::{EvidenceIndex, EvidenceObject};

use super::findings::{FsckReport, ObjectDamage};
use super::{check_object, classify_damage};
use crate::blocks::BlockReadError;

/// Checks that live evidence exists, and with `deep` that it is intact. Takes it out of `listed`.
pub(super) async fn check(
    bucket: &Bucket,
    evidence: &EvidenceIndex,
    listed: &mut BTreeMap<String, u64>,
    deep: bool,
    report: &mut FsckReport,
) -> Result<(), String> {
    for EvidenceObject { key, size, .. } in evidence.objects() {
        let name = key.to_string();
        let mut damage = check_object(bucket, key, *size, listed).await?;
        if deep && damage.is_none() {
            damage = match bucket.get_range(&name, 0..*size).await {
                Ok(frame) if EvidenceObject::content(&frame).is_some() => None,
                Ok(_) => Some(ObjectDamage::Damaged("its checksum is wrong".to_owned())),
                Err(error) => Some(classify_damage(key, &BlockReadError::Storage(error))?),
            };
        }
        listed.remove(&name);
        report.live += 1;
        report.present += usize::from(damage != Some(ObjectDamage::Missing));
        report.broken_evidence.extend(damage.map(|damage| (key.clone(), damage)));
    }
    Ok(())
}
