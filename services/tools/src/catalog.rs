//! `clew catalog`: backs up the catalog, and restores it after a loss.

use std::fmt::Write as _;
use std::path::Path;

use bytes::Bytes;
use clew_bucket::Bucket;
use clew_catalog::{
    AcceptGap, BACKUP_HEAD_BYTES, BackupKey, BackupSummary, CatalogView, ForgetGaps, GapOutcome,
    ResumeRetention, ShardId,
};
use clew_model::ErrorKind;
use clew_model::time::format_rfc3339;
use clew_net::rpc::{Channel, MESSAGE_BYTES_MAX};
use clew_proto::metastore::v1::catalog_service_client::CatalogServiceClient;
use clew_proto::metastore::v1::restore_request::Source;
use clew_proto::metastore::v1::{BackupRequest, Rebuild, ReplicaReport, RestoreRequest};
use clew_runtime::ServiceError;
use clew_status::{fetch_status, fetch_topology};
use futures::TryStreamExt;
use serde_json::{Value, json};

use crate::blocks::bucket;
use crate::cli::{CatalogArgs, CatalogSubcommand, ConfigArgs, RestoreArgs};
use crate::metastore::{MetastoreConnection, apply, catalog};

/// Size of the chunks in which a backup is copied.
const COPY_BYTES: u64 = 64 << 20;

/// Runs `clew catalog`.
pub async fn run(catalog: CatalogArgs, print: &mut dyn FnMut(&str)) -> Result<(), String> {
    let CatalogArgs { member, command } = catalog;
    let MetastoreConnection { addr, channel, .. } = member.connect()?;
    let at = |error: ServiceError| format!("{addr}: {error}");
    match command {
        CatalogSubcommand::Backup => print(&back_up(channel).await.map_err(at)?),
        CatalogSubcommand::List { json, options } => print(&list(options, json).await?),
        CatalogSubcommand::Export { backup, file, options } => {
            export(&bucket(&options.settings()?)?, &backup, &file).await?;
        }
        CatalogSubcommand::Restore { from, file, restoring } => {
            let source = match file {
                Some(path) => Source::Content(read(&path)?),
                None => Source::Backup(from.unwrap_or_default()),
            };
            restore(channel, source, restoring, print).await.map_err(at)?;
        }
        CatalogSubcommand::Rebuild { shards, restoring } => {
            let source = Source::Rebuild(Rebuild { shards: shards.unwrap_or(0) });
            restore(channel, source, restoring, print).await.map_err(at)?;
        }
        CatalogSubcommand::Recover { restoring } => {
            restore(channel, Source::OwnDisk(true), restoring, print).await.map_err(at)?;
        }
        CatalogSubcommand::Resume => print(resume(&channel).await.map_err(at)?),
        CatalogSubcommand::Gaps { json } => print(&gaps(&channel, json).await.map_err(at)?),
        CatalogSubcommand::Accept { shard } => {
            print(&accept(&channel, ShardId(shard)).await.map_err(at)?);
        }
        CatalogSubcommand::Forget { shard } => {
            let forgotten = apply(&channel, ForgetGaps { shard: shard.map(ShardId) }).await;
            print(match forgotten.map_err(at)? {
                GapOutcome::Done => "done: queries no longer report the lost data\n",
                GapOutcome::None => "no lost data is known\n",
            });
        }
    }
    Ok(())
}

async fn back_up(channel: Channel) -> Result<String, ServiceError> {
    let made = CatalogServiceClient::new(channel).backup(BackupRequest {}).await?.into_inner();
    Ok(format!("{}: revision {}, {} bytes\n", made.key, made.revision, made.bytes))
}

/// A backup in the bucket and its summary.
struct SummarizedBackup {
    key: BackupKey,
    bytes: u64,
    summary: Result<BackupSummary, String>,
}

async fn list(options: ConfigArgs, as_json: bool) -> Result<String, String> {
    let bucket = bucket(&options.settings()?)?;
    let objects = bucket.list(BackupKey::PREFIX).try_collect::<Vec<_>>().await;
    let objects = objects.map_err(|error| error.to_string())?;
    let mut backups = Vec::new();
    for object in objects {
        let Some(key) = BackupKey::parse(&object.key) else { continue };
        let head = bucket.get_range(&object.key, 0..object.size.min(BACKUP_HEAD_BYTES)).await;
        let summary = match head {
            Ok(head) => BackupSummary::decode(&head).map_err(|error| error.to_string()),
            Err(error) => Err(error.to_string()),
        };
        backups.push(SummarizedBackup { key, bytes: object.size, summary });
    }
    backups.sort_by_key(|backup| std::cmp::Reverse(backup.key));
    Ok(match as_json {
        true => format!("{:#}\n", Value::Array(backups.iter().map(backup_json).collect())),
        false => backups_text(&backups),
    })
}

fn backups_text(backups: &[SummarizedBackup]) -> String {
    let mut text = String::from("BACKUP\tREVISION\tTAKEN\tOBJECTS\tBYTES\tCLUSTER\n");
    for SummarizedBackup { key, bytes, summary } in backups {
        // Writing into a string does not fail.
        let _ = match summary {
            Ok(summary) => writeln!(
                text,
                "{key}\t{}\t{}\t{}\t{bytes}\t{}",
                summary.revision,
                format_rfc3339(summary.at),
                summary.objects,
                summary.cluster
            ),
            Err(why) => writeln!(text, "{key}\t{}\tunreadable: {why}", key.revision),
        };
    }
    text
}

fn backup_json(backup: &SummarizedBackup) -> Value {
    let SummarizedBackup { key, bytes, summary } = backup;
    let named = json!({
        "backup": key.to_string(),
        "revision": key.revision,
        "bytes": bytes,
    });
    let details = match summary {
        Ok(summary) => json!({
            "takenUnixNano": summary.at.0.to_string(),
            "objects": summary.objects,
            "cluster": summary.cluster.to_string(),
            "incarnation": summary.incarnation,
            "watermarks": summary.watermarks.iter().map(|(shard, incarnation, point)| json!({
                "shard": shard.0,
                "incarnation": incarnation.0,
                "index": point.index,
            })).collect::<Vec<_>>(),
        }),
        Err(why) => json!({ "unreadable": why }),
    };
    let mut all = named;
    if let (Value::Object(all), Value::Object(details)) = (&mut all, details) {
        all.extend(details);
    }
    all
}

async fn export(bucket: &Bucket, name: &str, file: &Path) -> Result<(), String> {
    use std::io::Write as _;
    let key = BackupKey::parse(name)
        .ok_or_else(|| format!("invalid backup name {name:?}: see `clew catalog list`"))?;
    let key = key.to_string();
    let size = bucket.head(&key).await.map_err(|error| error.to_string())?;
    let failed = |error: std::io::Error| format!("{}: {error}", file.display());
    let mut out = std::fs::File::create_new(file).map_err(failed)?;
    let mut start = 0;
    while start < size {
        let end = size.min(start + COPY_BYTES);
        let bytes = bucket.get_range(&key, start..end).await.map_err(|error| error.to_string())?;
        out.write_all(&bytes).map_err(failed)?;
        start = end;
    }
    out.sync_all().map_err(failed)
}

fn read(path: &Path) -> Result<Bytes, String> {
    let bytes = std::fs::read(path).map_err(|error| format!("{}: {error}", path.display()))?;
    // Leave room for the rest of the message.
    if bytes.len() > MESSAGE_BYTES_MAX - 4_096 {
        return Err(format!(
            "{} is too large to send: copy it to the bucket as {}<revision>-<random>.backup, with \
             20 digits for its revision and 16 hexadecimal digits, and select it with --from",
            path.display(),
            BackupKey::PREFIX
        ));
    }
    Ok(Bytes::from(bytes))
}

async fn restore(
    channel: Channel,
    source: Source,
    restoring: RestoreArgs,
    print: &mut dyn FnMut(&str),
) -> Result<(), ServiceError> {
    let RestoreArgs { dry_run, accept_gaps } = restoring;
    let mut client =
        CatalogServiceClient::new(channel).max_encoding_message_size(MESSAGE_BYTES_MAX);
    let request = RestoreRequest { source: Some(source), dry_run, accept_gaps };
    let response = client.restore(request).await?.into_inner();
    print(&response.report);
    if response.done {
        print(&format!("restored: revision {}\n", response.revision));
        if response.restarts {
            print(
                "the process is exiting: restart it, and start the other members with empty disks\n",
            );
        }
        return Ok(());
    }
    if dry_run {
        print("nothing was changed\n");
        return Ok(());
    }
    let message = "some data is missing, see above: --accept-gaps restores the rest, and queries \
                   report what is missing";
    Err(ServiceError::new(ErrorKind::Conflict, "gaps", message))
}

async fn resume(channel: &Channel) -> Result<&'static str, ServiceError> {
    if fetch_status(channel.clone()).await?.retention_paused_unix_nanos.is_none() {
        return Ok("retention and sampling are not paused\n");
    }
    apply(channel, ResumeRetention).await?;
    Ok("resumed retention and sampling\n")
}

/// The stopped shards: shard, incarnation, position in the catalog, and position that the log was
/// purged to.
fn stalled_shards(reports: &[ReplicaReport], view: &CatalogView) -> Vec<(u32, u64, u64, u64)> {
    let ahead = reports.iter().filter_map(|report| {
        let known = view.shards.get(&ShardId(report.shard))?;
        let is_ahead = report.leads
            && known.incarnation.0 == report.incarnation
            && report.watermark > known.watermark.index;
        let (shard, incarnation) = (report.shard, report.incarnation);
        is_ahead.then_some((shard, incarnation, known.watermark.index, report.watermark))
    });
    ahead.collect()
}

async fn gaps(channel: &Channel, as_json: bool) -> Result<String, ServiceError> {
    let (view, cluster_status) =
        (catalog(channel).shards().await?, fetch_status(channel.clone()).await?);
    let reports: Vec<ReplicaReport> =
        cluster_status.nodes.into_iter().flat_map(|node| node.replicas).collect();
    let stalled = stalled_shards(&reports, &view);
    if as_json {
        let gaps = view.gaps.iter().map(|gap| {
            json!({
                "shard": gap.shard.0,
                "incarnation": gap.incarnation.0,
                "from": gap.from,
                "through": gap.through,
                "object": gap.object.map(|object| object.to_string()),
                "foundUnixNano": gap.at.0.to_string(),
            })
        });
        let stalled = stalled.iter().map(|(shard, incarnation, from, through)| {
            json!({ "shard": shard, "incarnation": incarnation, "from": from, "through": through })
        });
        let all = json!({
            "gaps": gaps.collect::<Vec<_>>(),
            "standing": stalled.collect::<Vec<_>>(),
        });
        return Ok(format!("{all:#}\n"));
    }
    let mut text = String::new();
    for (shard, incarnation, from, through) in stalled {
        // Writing into a string does not fail.
        let _ = writeln!(
            text,
            "stopped: shard {shard}, incarnation {incarnation}: entries {} to {through} were \
             flushed, but are not in the catalog",
            from + 1
        );
    }
    for gap in &view.gaps {
        let _ = writeln!(text, "gap: {gap}");
    }
    if text.is_empty() {
        text.push_str("no lost data is known\n");
    }
    Ok(text)
}

async fn accept(channel: &Channel, shard: ShardId) -> Result<String, ServiceError> {
    let topology = fetch_topology(channel).await?;
    let Some(placement) = topology.shards.get(&shard) else {
        let message = format!("there is no shard {shard}");
        return Err(ServiceError::new(ErrorKind::NotFound, "shard", message));
    };
    match apply(channel, AcceptGap { shard, incarnation: placement.incarnation }).await? {
        GapOutcome::Done => {
            Ok(format!("shard {shard} continues; `clew catalog gaps` lists what it lost\n"))
        }
        GapOutcome::None => {
            let message = format!("shard {shard} is not stopped");
            Err(ServiceError::new(ErrorKind::Conflict, "no_gap", message))
        }
    }
}
