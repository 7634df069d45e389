//! `clew fsck`: compares the catalog with the bucket, verifies checksums, and repairs what is safe.
//!
//! Three repairs are safe: deleting objects that the metastore declares dead, quarantining damaged
//! blocks, which queries then report as missing, and releasing quarantined blocks that are intact.
//! A block counts as damaged if reading it twice gave wrong data. If a block cannot be read at all,
//! nothing is known about it, and nothing is repaired.

mod evidence;
mod findings;
mod payloads;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::sync::Arc;

use clew_bucket::Bucket;
use clew_catalog::{BackupKey, BucketMarker, EvidenceKey, ObjectKey, ObjectMeta, QuarantineBlock};
use clew_model::ErrorKind;
use clew_proto::metastore::v1::CheckRequest;
use futures::TryStreamExt;

use self::findings::{BrokenObject, FsckReport, ObjectDamage, QuarantineFinding};
use crate::blocks::{
    BlockReadError, all_objects, bucket_and_metastore, fetch_view, lift_one, quarantined, verify,
};
use crate::cli::FsckArgs;
use crate::metastore::MetastoreConnection;

/// Number of objects in one request to the metastore.
const CHECK_BATCH_SIZE: usize = 2_000;

/// For people who find the record of an adoption. Only its name matters.
const ADOPTION_NOTE: &str = "`clew fsck --adopt` accepted that this bucket may lack objects.\n";

type ListedObjects = BTreeMap<ObjectKey, Arc<ObjectMeta>>;

/// Runs `clew fsck`.
pub async fn run(fsck: FsckArgs, print: &mut dyn FnMut(&str)) -> Result<(), String> {
    let FsckArgs { member, verify: deep, repair: repairs, adopt: adopts, options } = fsck;
    let (bucket, metastore) = bucket_and_metastore(options, member)?;
    if adopts {
        return adopt(&bucket, &metastore, print).await;
    }
    let mut report = FsckReport::default();
    // List the bucket before reading the catalog: objects that are missing from the catalog were
    // then already dead when they were listed.
    let listed: Vec<_> = bucket.list("").try_collect().await.map_err(|e| e.to_string())?;
    let mut listed: BTreeMap<String, u64> =
        listed.into_iter().map(|object| (object.key, object.size)).collect();
    listed.retain(|name, _| !BucketMarker::is_reserved(name));
    // Queriers manage this cache themselves.
    listed.retain(|name, _| !name.starts_with(ObjectKey::MERGED_ROLLUPS_PREFIX));
    // And compactors this one.
    listed.retain(|name, _| !name.starts_with(clew_catalog::SkipIndexKey::PREFIX));
    report.payloads = payloads::check(&bucket, &metastore, &mut listed).await?;
    report.listed = listed.len();
    let seen = fetch_view(&metastore, None).await?;
    let objects = all_objects(&seen);
    report.live = objects.len();
    report.violations = seen.invariant_violations();
    let suspects = quarantined(&metastore).await?;
    report.suspects = suspects.into_iter().map(QuarantineFinding::new).collect();
    check_live_objects(&bucket, &objects, &listed, deep, &mut report).await?;
    check_quarantined(&bucket, &listed, deep, &mut report).await?;
    evidence::check(&bucket, &seen.evidence, &mut listed, deep, &mut report).await?;
    let unknown = classify_unlisted(&objects, listed.into_keys(), &mut report);
    find_orphans(&metastore, unknown, &mut report).await?;
    // Compactions may have replaced objects in the meantime, and their deletion is not an error.
    let now = fetch_view(&metastore, None).await?;
    let suspects: BTreeSet<_> =
        quarantined(&metastore).await?.iter().map(|q| (q.object, q.block.tenant.clone())).collect();
    report.drop_stale_findings(&all_objects(&now), &suspects);
    report.broken_evidence.retain(|(key, _)| now.evidence.contains(key));
    report.report(print);
    if repairs {
        report.check_repairable()?;
        repair(&bucket, &metastore, &objects, &report, print).await?;
        return report.verdict_after_repair();
    }
    report.verdict()
}

/// Marks the bucket as the cluster's, and accepts that it may lack the objects written so far.
async fn adopt(
    bucket: &Bucket,
    metastore: &MetastoreConnection,
    print: &mut dyn FnMut(&str),
) -> Result<(), String> {
    let view = fetch_view(metastore, None).await?;
    let cluster = view
        .cluster
        .ok_or_else(|| format!("{}: the cluster does not exist yet", metastore.addr))?;
    let mark = BucketMarker { cluster }.encode().into();
    match bucket.put_new(BucketMarker::KEY, mark).await {
        Ok(_) => {}
        Err(clew_bucket::BucketError::Conflict { key }) => {
            return Err(format!(
                "the bucket belongs to another cluster; if that cluster is gone, delete {key} from \
                 the bucket first"
            ));
        }
        Err(error) => return Err(error.to_string()),
    }
    let key = BucketMarker::adoption_key(view.revision);
    bucket.put_new(&key, ADOPTION_NOTE.into()).await.map_err(|error| error.to_string())?;
    print(&format!("cluster {cluster} now uses this bucket\n"));
    Ok(())
}

/// Checks that live objects exist, and with `deep` that their blocks are intact.
async fn check_live_objects(
    bucket: &Bucket,
    objects: &ListedObjects,
    listed: &BTreeMap<String, u64>,
    deep: bool,
    report: &mut FsckReport,
) -> Result<(), String> {
    for object in objects.values() {
        if let Some(damage) = check_object(bucket, object.key, object.size, listed).await? {
            report.present += usize::from(damage != ObjectDamage::Missing);
            report.broken.push(BrokenObject { key: object.key, tenant: None, damage });
            continue;
        }
        report.present += 1;
        for block_meta in object.tenants.iter().filter(|_| deep) {
            // Quarantined blocks are checked separately.
            if report.is_suspect(object.key, &block_meta.tenant) {
                continue;
            }
            if let Err(error) = verify(bucket, object.key, block_meta).await {
                let damage = classify_damage(object.key, &error)?;
                // Report a missing object once, not for each of its blocks.
                let tenant = (damage != ObjectDamage::Missing).then(|| block_meta.tenant.clone());
                let is_all = tenant.is_none();
                report.broken.push(BrokenObject { key: object.key, tenant, damage });
                if is_all {
                    break;
                }
            }
        }
    }
    Ok(())
}

/// Checks that the objects of quarantined blocks exist, and with `deep` that the blocks are intact.
async fn check_quarantined(
    bucket: &Bucket,
    listed: &BTreeMap<String, u64>,
    deep: bool,
    report: &mut FsckReport,
) -> Result<(), String> {
    for suspect in &mut report.suspects {
        let (key, size) = (suspect.row.object, suspect.row.size);
        let damage = check_object(bucket, key, size, listed).await?;
        report.present += usize::from(damage != Some(ObjectDamage::Missing));
        if deep && damage.is_none() {
            match verify(bucket, key, &suspect.row.block).await {
                Ok(()) => suspect.is_intact = true,
                // Only errors that say nothing about the block matter.
                Err(error) => drop(classify_damage(key, &error)?),
            }
        }
    }
    Ok(())
}

/// Checks the existence and size of an object.
async fn check_object(
    bucket: &Bucket,
    key: impl Display,
    registered: u64,
    listed: &BTreeMap<String, u64>,
) -> Result<Option<ObjectDamage>, String> {
    let size = match listed.get(&key.to_string()) {
        Some(size) => Ok(*size),
        // It may have been written while the bucket was listed.
        None => bucket.head(&key.to_string()).await,
    };
    match size {
        Ok(size) if size == registered => Ok(None),
        Ok(size) => {
            Ok(Some(ObjectDamage::Damaged(format!("it has {size} bytes, expected {registered}"))))
        }
        Err(error) => classify_damage(key, &BlockReadError::Storage(error)).map(Some),
    }
}

/// What an error says about the block.
///
/// # Errors
/// The block cannot be checked, so nothing is known about it.
fn classify_damage(key: impl Display, error: &BlockReadError) -> Result<ObjectDamage, String> {
    match error.kind() {
        ErrorKind::Corrupt => Ok(ObjectDamage::Damaged(error.to_string())),
        ErrorKind::NotFound => Ok(ObjectDamage::Missing),
        _ => Err(format!("cannot check {key}, so nothing is repaired: {error}")),
    }
}

/// The objects in the bucket that only the metastore can classify.
fn classify_unlisted(
    objects: &ListedObjects,
    names: impl Iterator<Item = String>,
    report: &mut FsckReport,
) -> Vec<String> {
    let mut unknown = Vec::new();
    for name in names {
        match ObjectKey::parse(&name) {
            Ok(key) if objects.contains_key(&key) || report.has_suspect_in(key) => {}
            Ok(_) => unknown.push(name),
            Err(_) if EvidenceKey::parse(&name).is_some() => unknown.push(name),
            // Backups are not in the catalog, but they are not orphans either.
            Err(_) if BackupKey::parse(&name).is_some() => report.backups += 1,
            Err(_) => report.foreign.push(name),
        }
    }
    unknown
}

/// Asks the metastore which of these objects can never enter the catalog.
async fn find_orphans(
    metastore: &MetastoreConnection,
    unknown: Vec<String>,
    report: &mut FsckReport,
) -> Result<(), String> {
    // Ask at least once: the response also says whether the catalog is complete.
    let mut chunks: Vec<&[String]> = unknown.chunks(CHECK_BATCH_SIZE).collect();
    if chunks.is_empty() {
        chunks.push(&[]);
    }
    for chunk in chunks {
        let response = metastore.compaction().check(CheckRequest { objects: chunk.to_vec() }).await;
        let response = response.map_err(|status| metastore.with_address(status))?.into_inner();
        report.waiting += chunk.len() - response.dead.len();
        report.orphans.extend(response.dead);
        if !response.ahead.is_empty() {
            report.ahead = Some(response.ahead);
        }
    }
    Ok(())
}

/// Deletes orphans, quarantines damaged blocks and releases intact ones.
async fn repair(
    bucket: &Bucket,
    metastore: &MetastoreConnection,
    objects: &ListedObjects,
    report: &FsckReport,
    print: &mut dyn FnMut(&str),
) -> Result<(), String> {
    for name in &report.orphans {
        bucket.delete(name).await.map_err(|error| error.to_string())?;
    }
    let mut damaged = 0;
    for (key, tenant, reason) in report.damaged() {
        damaged += 1;
        let blocks = objects.get(&key).map(|o| o.tenants.as_slice()).unwrap_or_default();
        for block in blocks.iter().filter(|block| tenant.is_none_or(|only| *only == block.tenant)) {
            let (object, tenant, reason) = (key, block.tenant.clone(), reason.to_owned());
            metastore.apply(QuarantineBlock { object, tenant, reason }).await?;
        }
    }
    let mut lifted = 0;
    for suspect in report.suspects.iter().filter(|suspect| suspect.is_intact) {
        lifted += usize::from(lift_one(metastore, &suspect.row).await?);
    }
    print(&format!(
        "repaired: {} orphans deleted, {damaged} damaged objects or blocks quarantined, {lifted} \
         intact blocks released\n",
        report.orphans.len(),
    ));
    Ok(())
}
