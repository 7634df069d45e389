//! `clew fsck`: compares the catalog with the bucket, verifies checksums, and repairs what is safe.
//!
//! Three repairs are safe: deleting objects that the metastore declares dead, quarantining damaged
//! blocks, which queries then report as missing, and releasing quarantined blocks that are intact.
//! A block counts as damaged if reading it twice gave wrong data. If a block cannot be read at all,
//! nothing is known about it, and nothing is repaired.

mod findings;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use clew_catalog::{BackupKey, BucketMarker, ObjectKey, ObjectMeta, QuarantineBlock};
use clew_model::ErrorKind;
use clew_net::rpc::MESSAGE_BYTES_MAX;
use clew_proto::metastore::v1::CheckRequest;
use clew_proto::metastore::v1::compaction_service_client::CompactionServiceClient;
use clew_runtime::ServiceError;
use clew_storage::Bucket;
use futures::TryStreamExt;

use self::findings::{BrokenObject, Damage, FsckReport, SuspectBlock};
use crate::blocks::{
    BlockReadError, bucket_and_metastore, every_object, lift_one, quarantined, verify, view,
};
use crate::cli::FsckArgs;
use crate::cluster::apply;
use crate::metastore::MetastoreConnection;

/// Number of objects in one request to the metastore.
const ASKED_AT_ONCE: usize = 2_000;

type ListedObjects = BTreeMap<ObjectKey, Arc<ObjectMeta>>;

/// Runs `clew fsck`.
pub async fn run(fsck: FsckArgs, print: &mut dyn FnMut(&str)) -> Result<(), String> {
    let FsckArgs { member, verify: deep, repair: repairs, adopt: adopts, options } = fsck;
    let (bucket, metastore) = bucket_and_metastore(options, member)?;
    if adopts {
        return adopt(&bucket, &metastore, print).await;
    }
    let mut found = FsckReport::default();
    // List the bucket before reading the catalog: objects that are missing from the catalog were
    // then already dead when they were listed.
    let listed: Vec<_> = bucket.list("").try_collect().await.map_err(|e| e.to_string())?;
    let mut listed: BTreeMap<String, u64> =
        listed.into_iter().map(|object| (object.key, object.size)).collect();
    listed.retain(|name, _| !BucketMarker::is_about_bucket(name));
    found.listed = listed.len();
    let seen = view(&metastore, None).await?;
    let objects = every_object(&seen);
    found.live = objects.len();
    found.unsound = seen.invariant_violations();
    let suspects = quarantined(&metastore).await?;
    found.suspects = suspects.into_iter().map(SuspectBlock::new).collect();
    check_live_objects(&bucket, &objects, &listed, deep, &mut found).await?;
    check_quarantined(&bucket, &listed, deep, &mut found).await?;
    let unknown = sort_unknown(&objects, listed.into_keys(), &mut found);
    find_orphans(&metastore, unknown, &mut found).await?;
    // Compactions may have replaced objects in the meantime, and their deletion is no fault.
    let now = view(&metastore, None).await?;
    let suspects: BTreeSet<_> =
        quarantined(&metastore).await?.iter().map(|q| (q.object, q.block.tenant.clone())).collect();
    found.keep_known(&every_object(&now), &suspects);
    found.report(print);
    if repairs {
        found.check_repairable()?;
        repair(&bucket, &metastore, &objects, &found, print).await?;
        return found.verdict_of_repair();
    }
    found.verdict()
}

/// Marks the bucket as the cluster's.
async fn adopt(
    bucket: &Bucket,
    metastore: &MetastoreConnection,
    print: &mut dyn FnMut(&str),
) -> Result<(), String> {
    let cluster = view(metastore, None).await?.cluster;
    let cluster =
        cluster.ok_or_else(|| format!("{}: the cluster does not exist yet", metastore.addr))?;
    let mark = BucketMarker { cluster }.encode().into();
    match bucket.put_new(BucketMarker::KEY, mark).await {
        Ok(_) => print(&format!("cluster {cluster} now uses this bucket\n")),
        Err(clew_storage::BucketError::Conflict { key }) => {
            return Err(format!(
                "the bucket belongs to another cluster; if that cluster is gone, delete {key} from \
                 the bucket first"
            ));
        }
        Err(error) => return Err(error.to_string()),
    }
    Ok(())
}

/// Checks that live objects exist, and with `deep` that their blocks are intact.
async fn check_live_objects(
    bucket: &Bucket,
    objects: &ListedObjects,
    listed: &BTreeMap<String, u64>,
    deep: bool,
    found: &mut FsckReport,
) -> Result<(), String> {
    for object in objects.values() {
        if let Some(harm) = check_object(bucket, object.key, object.size, listed).await? {
            found.present += usize::from(harm != Damage::Missing);
            found.broken.push(BrokenObject { key: object.key, tenant: None, harm });
            continue;
        }
        found.present += 1;
        for place in object.tenants.iter().filter(|_| deep) {
            // Quarantined blocks are checked separately.
            if found.is_suspect(object.key, &place.tenant) {
                continue;
            }
            if let Err(fault) = verify(bucket, object.key, place).await {
                let harm = classify_damage(object.key, &fault)?;
                // Report a missing object once, not for each of its blocks.
                let tenant = (harm != Damage::Missing).then(|| place.tenant.clone());
                let is_all = tenant.is_none();
                found.broken.push(BrokenObject { key: object.key, tenant, harm });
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
    found: &mut FsckReport,
) -> Result<(), String> {
    for suspect in &mut found.suspects {
        let (key, size) = (suspect.known.object, suspect.known.size);
        let harm = check_object(bucket, key, size, listed).await?;
        found.present += usize::from(harm != Some(Damage::Missing));
        if deep && harm.is_none() {
            match verify(bucket, key, &suspect.known.block).await {
                Ok(()) => suspect.is_whole = true,
                // Only errors that say nothing about the block matter.
                Err(fault) => drop(classify_damage(key, &fault)?),
            }
        }
    }
    Ok(())
}

/// Checks the existence and size of an object.
async fn check_object(
    bucket: &Bucket,
    key: ObjectKey,
    registered: u64,
    listed: &BTreeMap<String, u64>,
) -> Result<Option<Damage>, String> {
    let size = match listed.get(&key.to_string()) {
        Some(size) => Ok(*size),
        // It may have been written while the bucket was listed.
        None => bucket.head(&key.to_string()).await,
    };
    match size {
        Ok(size) if size == registered => Ok(None),
        Ok(size) => {
            Ok(Some(Damage::Damaged(format!("it has {size} bytes, expected {registered}"))))
        }
        Err(error) => classify_damage(key, &BlockReadError::Storage(error)).map(Some),
    }
}

/// What an error says about the block.
///
/// # Errors
/// The block cannot be checked, so nothing is known about it.
fn classify_damage(key: ObjectKey, fault: &BlockReadError) -> Result<Damage, String> {
    match fault.kind() {
        ErrorKind::Corrupt => Ok(Damage::Damaged(fault.to_string())),
        ErrorKind::NotFound => Ok(Damage::Missing),
        _ => Err(format!("cannot check {key}, so nothing is repaired: {fault}")),
    }
}

/// The objects in the bucket that only the metastore can classify.
fn sort_unknown(
    objects: &ListedObjects,
    names: impl Iterator<Item = String>,
    found: &mut FsckReport,
) -> Vec<String> {
    let mut unknown = Vec::new();
    for name in names {
        match ObjectKey::parse(&name) {
            Ok(key) if objects.contains_key(&key) || found.has_suspect_in(key) => {}
            Ok(_) => unknown.push(name),
            // Backups are not in the catalog, but they are not orphans either.
            Err(_) if BackupKey::parse(&name).is_some() => found.backups += 1,
            Err(_) => found.foreign.push(name),
        }
    }
    unknown
}

/// Asks the metastore which of these objects can never enter the catalog.
async fn find_orphans(
    metastore: &MetastoreConnection,
    unknown: Vec<String>,
    found: &mut FsckReport,
) -> Result<(), String> {
    let MetastoreConnection { addr, channel } = metastore;
    let mut client =
        CompactionServiceClient::new(channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX);
    // Ask at least once: the answer also says whether the catalog is complete.
    let mut chunks: Vec<&[String]> = unknown.chunks(ASKED_AT_ONCE).collect();
    if chunks.is_empty() {
        chunks.push(&[]);
    }
    for chunk in chunks {
        let answer = client.check(CheckRequest { objects: chunk.to_vec() }).await;
        let answer = answer.map_err(|s| format!("{addr}: {}", ServiceError::from(s)))?.into_inner();
        found.waiting += chunk.len() - answer.dead.len();
        found.orphans.extend(answer.dead);
        if !answer.ahead.is_empty() {
            found.ahead = Some(answer.ahead);
        }
    }
    Ok(())
}

/// Deletes orphans, quarantines damaged blocks and releases intact ones.
async fn repair(
    bucket: &Bucket,
    metastore: &MetastoreConnection,
    objects: &ListedObjects,
    found: &FsckReport,
    print: &mut dyn FnMut(&str),
) -> Result<(), String> {
    let MetastoreConnection { addr, channel } = metastore;
    for name in &found.orphans {
        bucket.delete(name).await.map_err(|error| error.to_string())?;
    }
    let mut damaged = 0;
    for (key, tenant, reason) in found.damaged() {
        damaged += 1;
        let blocks = objects.get(&key).map(|o| o.tenants.as_slice()).unwrap_or_default();
        for block in blocks.iter().filter(|block| tenant.is_none_or(|only| *only == block.tenant)) {
            let (object, tenant, reason) = (key, block.tenant.clone(), reason.to_owned());
            let quarantine = QuarantineBlock { object, tenant, reason };
            apply(channel, quarantine).await.map_err(|problem| format!("{addr}: {problem}"))?;
        }
    }
    let mut lifted = 0;
    for suspect in found.suspects.iter().filter(|suspect| suspect.is_whole) {
        lifted += usize::from(lift_one(metastore, &suspect.known).await?);
    }
    print(&format!(
        "repaired: {} orphans deleted, {damaged} damaged objects or blocks quarantined, {lifted} \
         intact blocks released\n",
        found.orphans.len(),
    ));
    Ok(())
}
