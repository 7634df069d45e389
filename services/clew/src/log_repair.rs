//! `clew log`: the ways out for a node whose log database is damaged. Neither deletes a byte that it
//! has not saved first.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, Subcommand};
use clew_catalog::{FeatureLevel, Incarnation, RecordGap, ShardId};
use clew_cluster_client::MetastoreClient;
use clew_ingester::DISK_ID_FILE;
use clew_raft::{DamagedLog, DroppedTail, GroupId, RaftGroupError};
use clew_runtime::disk::write_synced;
use clew_runtime::{Clock, Deps};
use clew_wiring::PublicServices;
use serde::{Deserialize, Serialize};

/// Where the log database is in the data directory.
pub(crate) const LOG_DIRECTORY: &str = "raft";

/// Lists the logs that a repair has cut, until the next start has recorded their gaps.
const CUT_LOGS_FILE: &str = "cut-logs.json";

const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The log of a shard that may have lost the entries after `last_index`.
#[derive(Serialize, Deserialize)]
struct CutLog {
    shard: u32,
    incarnation: u64,
    last_index: u64,
}

#[derive(Debug, Args)]
pub(crate) struct LogArgs {
    #[command(subcommand)]
    command: LogCommand,
}

#[derive(Debug, Subcommand)]
enum LogCommand {
    /// On a single node: drop the log from the damaged record on, and say what that is
    Repair(RepairOptions),
    /// In a cluster: set the log aside, so that the node recovers from the others before it votes
    Reset(RepairOptions),
}

#[derive(Debug, Args)]
struct RepairOptions {
    /// Directory with the data of the node, which must not be running
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// Only say what would happen
    #[arg(long)]
    dry_run: bool,
    /// Repair a log that has other replicas, or reset one that may have none. This can lose
    /// acknowledged spans
    #[arg(long)]
    force: bool,
}

#[derive(Debug, thiserror::Error)]
enum RepairError {
    #[error("there is no log in {0}: check --data-dir")]
    NoLog(PathBuf),
    #[error(
        "this log has replicas on other nodes, which rely on its votes and entries. Run `clew log \
         reset` to recover from them. Use --force only if a majority of the replicas is damaged"
    )]
    Replicated,
    #[error(
        "this may be the only replica of a log, which no other node could fill again. Run `clew log \
         repair`, or use --force to give it up"
    )]
    OnlyReplica,
    #[error(
        "{0}. Dropping the end of the log does not help. `clew log reset --force` gives it up: a \
         node of a cluster recovers from the others, and a single node loses the spans that were \
         not flushed, and needs `clew catalog restore`"
    )]
    BeyondRepair(RaftGroupError),
    #[error(transparent)]
    Log(RaftGroupError),
    #[error("cannot save the damaged files: {0}")]
    Save(#[from] io::Error),
}

impl From<RaftGroupError> for RepairError {
    fn from(error: RaftGroupError) -> RepairError {
        match error {
            RaftGroupError::Corrupt { .. } => RepairError::BeyondRepair(error),
            _ => RepairError::Log(error),
        }
    }
}

const INTACT: &str = "the log is not damaged; nothing was changed\n";
const DRY_RUN: &str = "dry run; nothing was changed\n";

pub(crate) fn run(args: LogArgs, out: &mut dyn FnMut(&str)) -> Result<(), String> {
    let outcome = match args.command {
        LogCommand::Repair(options) => repair(&options, out),
        LogCommand::Reset(options) => reset(&options, out),
    };
    outcome.map(|last_line| out(&last_line)).map_err(|error| error.to_string())
}

fn inspect(data_dir: &Path) -> Result<Option<DamagedLog>, RepairError> {
    let directory = data_dir.join(LOG_DIRECTORY);
    if !directory.join("CURRENT").exists() {
        return Err(RepairError::NoLog(directory));
    }
    Ok(DamagedLog::inspect(&directory, &Deps::system(1))?)
}

fn repair(options: &RepairOptions, out: &mut dyn FnMut(&str)) -> Result<String, RepairError> {
    let Some(log) = inspect(&options.data_dir)? else { return Ok(INTACT.to_owned()) };
    if !options.force && log.groups.iter().any(|group| group.has_peers) {
        return Err(RepairError::Replicated);
    }
    for DroppedTail { file, offset, bytes, trailing_zeros } in &log.dropped {
        out(&format!(
            "drops {bytes} bytes of {} from byte {offset} on; the last {trailing_zeros} are zeros\n",
            file.display()
        ));
    }
    for kept in &log.groups {
        out(&match kept.last_index {
            Some(index) => format!("keeps {} up to entry {index}\n", kept.group),
            None => format!("keeps no entry of {}\n", kept.group),
        });
    }
    out(
        "The dropped bytes are the node's last writes: spans, and changes to the catalog. Those that \
         a power cut interrupted were never acknowledged. Any that the disk had synced are lost, so \
         queries for earlier times will name a gap until you run `clew catalog forget`.\n",
    );
    if options.dry_run {
        return Ok(DRY_RUN.to_owned());
    }
    let saved = create_backup_directory(&options.data_dir)?;
    for DroppedTail { file, .. } in &log.dropped {
        write_synced(&saved.join(file.file_name().unwrap_or_default()), &fs::read(file)?)?;
    }
    let mut cut = read_cut_logs(&options.data_dir)?;
    cut.extend(log.groups.iter().filter_map(|kept| match kept.group {
        GroupId::Shard { shard, incarnation } => {
            Some(CutLog { shard, incarnation, last_index: kept.last_index.unwrap_or(0) })
        }
        GroupId::Metastore => None,
    }));
    let list = serde_json::to_vec(&cut).map_err(io::Error::from)?;
    write_synced(&options.data_dir.join(CUT_LOGS_FILE), &list)?;
    log.truncate()?;
    Ok(format!("repaired; the damaged files are in {}. Start the node\n", saved.display()))
}

fn read_cut_logs(data_dir: &Path) -> io::Result<Vec<CutLog>> {
    match fs::read(data_dir.join(CUT_LOGS_FILE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        read => Ok(serde_json::from_slice(&read?)?),
    }
}

/// Records a gap for each log that a repair has cut. Waits for the metastore.
pub(crate) async fn record_gaps(
    data_dir: &Path,
    services: &PublicServices,
    clock: &Clock,
) -> io::Result<()> {
    let logs = read_cut_logs(data_dir)?;
    if logs.is_empty() || services.topology.borrow().feature_level < FeatureLevel::LOG_GAPS {
        return Ok(());
    }
    let catalog = MetastoreClient::new(services.metastore.clone(), clock.clone());
    for CutLog { shard, incarnation, last_index } in logs {
        let (shard, incarnation) = (ShardId(shard), Incarnation(incarnation));
        let gap = RecordGap { shard, incarnation, from: last_index, through: None };
        while let Err(error) = catalog.apply(gap).await {
            tracing::warn!(%error, "cannot record the gap of a repaired log yet");
            clock.sleep(RETRY_DELAY).await;
        }
    }
    fs::remove_file(data_dir.join(CUT_LOGS_FILE))
}

fn reset(options: &RepairOptions, out: &mut dyn FnMut(&str)) -> Result<String, RepairError> {
    let data_dir = &options.data_dir;
    match inspect(data_dir) {
        Ok(None) => return Ok(INTACT.to_owned()),
        Ok(Some(_)) | Err(RepairError::BeyondRepair(_)) if options.force => {}
        Ok(Some(log)) if is_replicated(&log) => {}
        Ok(Some(_)) => return Err(RepairError::OnlyReplica),
        Err(error) => return Err(error),
    }
    out(
        "The node gives up its log and joins as a new replica, which votes once it has caught up. \
         This needs a majority of intact replicas.\n",
    );
    if options.dry_run {
        return Ok(DRY_RUN.to_owned());
    }
    let saved = create_backup_directory(data_dir)?;
    // The log goes last: until then the node does not start, and this command can be repeated.
    for name in [DISK_ID_FILE, LOG_DIRECTORY] {
        if data_dir.join(name).try_exists()? {
            fs::rename(data_dir.join(name), saved.join(name))?;
            File::open(data_dir)?.sync_all()?;
        }
    }
    Ok(format!("reset; the damaged log is in {}. Start the node\n", saved.display()))
}

/// Whether other nodes have all groups. One without entries has nothing to lose.
fn is_replicated(log: &DamagedLog) -> bool {
    log.groups.iter().any(|group| group.has_peers)
        && log.groups.iter().all(|group| group.has_peers || group.last_index.is_none())
}

fn create_backup_directory(data_dir: &Path) -> io::Result<PathBuf> {
    let mut number = 1;
    loop {
        let path = data_dir.join(format!("{}{number}", clew_raft::DAMAGED_COPY_PREFIX));
        match fs::create_dir(&path) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => number += 1,
            created => return created.map(|()| path),
        }
    }
}
