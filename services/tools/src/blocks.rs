//! `clew block` and `clew analyse`: inspect the blocks in the bucket.

mod analyse;
mod export;
mod listing;
mod parked;
pub(crate) mod quarantined;
mod read;
pub(crate) mod sampling;

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_bucket::Bucket;
use clew_catalog::{CatalogView, ObjectKey, ObjectMeta, TenantBlock};
use clew_model::{ErrorKind, TenantId};
use clew_runtime::Deps;
use clew_wiring::Config;

pub use self::analyse::analyse;
use self::listing::all_blocks;
pub(crate) use self::quarantined::{QuarantineRow, lift_one, quarantined};
pub(crate) use self::read::{BlockReadError, verify};
use self::read::{BlockReader, object_error};
use crate::cli::{BlockArgs, BlockCommand};
use crate::metastore::{MetastoreArgs, MetastoreConnection, catalog};

/// Number of threads for decoding.
const COMPUTE_THREADS: usize = 2;

/// Runs `clew block` and writes its output to `sink` in chunks.
pub async fn run(blocks: BlockArgs, sink: &mut dyn FnMut(&[u8])) -> Result<(), String> {
    let BlockArgs { member, command } = blocks;
    let print = &mut |text: &str| sink(text.as_bytes());
    match command {
        BlockCommand::List { tenant, json } => {
            let view = fetch_view(&member.connect()?, tenant.as_deref()).await?;
            print(&if json { listing::json(&view) } else { listing::text(&view) });
        }
        BlockCommand::Show { object, options } => {
            let (bucket, object) = open_object(options, member, &object).await?;
            for block_meta in &object.tenants {
                let reader = BlockReader::open(&bucket, object.key, block_meta).await;
                let reader = reader.map_err(|error| object_error(object.key, &error))?;
                print(&format!("{:#}\n", listing::describe(&object, block_meta, &reader.block)));
            }
        }
        BlockCommand::Verify { objects, options } => {
            let (bucket, metastore) = bucket_and_metastore(options, member)?;
            let view = fetch_view(&metastore, None).await?;
            let all = all_objects(&view);
            let selected = |key: &ObjectKey| {
                objects.is_empty() || objects.iter().any(|name| *name == key.to_string())
            };
            let mut blocks = BTreeMap::new();
            for object in all.values() {
                for block in &object.tenants {
                    blocks.insert((object.key, &block.tenant), block);
                }
            }
            // The view leaves out quarantined blocks, which are the likeliest to be damaged.
            let suspects = quarantined(&metastore).await?;
            for row in &suspects {
                blocks.insert((row.object, &row.block.tenant), &row.block);
            }
            blocks.retain(|(key, _), _| selected(key));
            let (checked, mut damaged) = (blocks.len(), 0);
            for ((key, tenant), block) in blocks {
                match verify(&bucket, key, block).await {
                    Ok(()) => {}
                    Err(error) if is_block_damage(&error) => {
                        damaged += 1;
                        print(&format!("{key} {tenant}: {error}\n"));
                    }
                    Err(error) => return Err(object_error(key, &error)),
                }
            }
            print(&format!("checked {checked} blocks, {damaged} damaged\n"));
            if damaged > 0 {
                return Err(format!("{damaged} blocks are damaged"));
            }
        }
        BlockCommand::Parked { json } => print(&parked::list(&member.connect()?, json).await?),
        BlockCommand::Unpark { objects, .. } => {
            print(&parked::unpark(&member.connect()?, objects).await?)
        }
        BlockCommand::Quarantined { json } => {
            print(&quarantined::list(&member.connect()?, json).await?)
        }
        BlockCommand::Lift { objects, tenant, .. } => {
            let tenant = tenant.as_deref().map(parse_tenant).transpose()?;
            print(&quarantined::lift(&member.connect()?, &objects, tenant.as_ref()).await?);
        }
        BlockCommand::Export { object, tenant, format, options } => {
            let (bucket, object) = open_object(options, member, &object).await?;
            let tenant = tenant.as_deref().map(parse_tenant).transpose()?;
            let selected = |block_meta: &&TenantBlock| {
                tenant.as_ref().is_none_or(|tenant| *tenant == block_meta.tenant)
            };
            let block_metas: Vec<&TenantBlock> = object.tenants.iter().filter(selected).collect();
            if let Some(tenant) = tenant.filter(|_| block_metas.is_empty()) {
                return Err(format!("{} has no block of tenant {tenant}", object.key));
            }
            export::run(&bucket, object.key, block_metas, format, sink).await?;
        }
    }
    Ok(())
}

/// Whether the error is about the block itself, not about access to it.
fn is_block_damage(error: &BlockReadError) -> bool {
    matches!(error.kind(), ErrorKind::Corrupt | ErrorKind::NotFound)
}

fn parse_tenant(tenant: &str) -> Result<TenantId, String> {
    TenantId::parse(tenant).map_err(|error| format!("--tenant {tenant}: {error}"))
}

/// The blocks of one tenant, or of all.
pub(crate) async fn fetch_view(
    metastore: &MetastoreConnection,
    tenant: Option<&str>,
) -> Result<CatalogView, String> {
    let MetastoreConnection { addr, channel, .. } = metastore;
    catalog(channel).view(tenant).await.map_err(|error| format!("{addr}: {error}"))
}

/// Opens the bucket and connects to the metastore, as the settings say.
pub(crate) fn bucket_and_metastore(
    options: crate::cli::ConfigArgs,
    member: MetastoreArgs,
) -> Result<(Bucket, MetastoreConnection), String> {
    connect_from_settings(options.settings()?, member)
}

fn connect_from_settings(
    config: Config,
    member: MetastoreArgs,
) -> Result<(Bucket, MetastoreConnection), String> {
    Ok((bucket(&config)?, member.connect_with(config.rpc.tls)?))
}

/// Opens the bucket of the settings without creating anything.
pub(crate) fn bucket(config: &Config) -> Result<Bucket, String> {
    let deps = Deps::system(COMPUTE_THREADS);
    Bucket::open_existing(&config.bucket(), &deps).map_err(|error| match error {
        clew_bucket::BucketError::Config(_) if config.bucket.url.is_empty() => {
            format!("no bucket at {}: use --config or --data-dir", config.redacted_bucket_url())
        }
        other => other.to_string(),
    })
}

/// Every live object in the view, with its blocks.
pub(crate) fn all_objects(view: &CatalogView) -> BTreeMap<ObjectKey, Arc<ObjectMeta>> {
    all_blocks(view).into_iter().map(|(_, object)| (object.key, object)).collect()
}

async fn open_object(
    options: crate::cli::ConfigArgs,
    member: MetastoreArgs,
    name: &str,
) -> Result<(Bucket, Arc<ObjectMeta>), String> {
    let (bucket, metastore) = bucket_and_metastore(options, member)?;
    let key = ObjectKey::parse(name).map_err(|error| error.to_string())?;
    let view = fetch_view(&metastore, None).await?;
    let object = all_objects(&view).remove(&key);
    let object = object.ok_or_else(|| format!("no object {name} in the catalog"))?;
    Ok((bucket, object))
}
