//! Rebuilds a catalog from a backup and the objects in the bucket, or from the objects alone.
//!
//! A backup is older than the catalog that was lost. The bucket shows what happened since: the name
//! of a flush tells which log entries it contains, and a merged block tells what it replaces and
//! which entries it covers. From this follows which objects queries have to read, so that they find
//! every span exactly once; [`merges`] and [`ranges`] explain why. Whatever remains unclear is
//! listed in the [`RestoreReport`].
//!
//! All numbers (revisions, and with them jobs and deletions, incarnations, and replica IDs) jump
//! ahead of everything that the lost catalog may have issued. The new catalog does not know where
//! the logs of the shards are. Each shard waits ([`crate::ShardPlacement::awaits_leader`]) for the leader
//! of its log, and stops if that log was purged beyond the watermark.
//!
//! The bucket does not show which settings have changed since the backup, so the restored catalog
//! begins with a [`RetentionPause`].
//!
//! These designs were rejected:
//!
//! - The backup as a raft command: that would limit its size, and its revision would start at 1.
//! - A manifest object for each job: it would be one more kind of object to look after.
//! - Listing all ancestors of an object: the list would grow with every merge.
//! - Guessing the times of a gap: spans arrive late and with wrong clocks, so a guess could hide a loss.
//! - Asking the ingesters first: they report anyway when they lead, and some may be down.

mod listing;
mod lost_merges;
mod merges;
mod ranges;
mod report;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use clew_model::{UnixNanos, inject_bug};
use clew_ring::{MapGeneration, ShardId};

use self::listing::producing_job;
pub use self::listing::{BucketListing, DiscoveredObject, LogRange};
use self::merges::{MergeResolution, is_merged};
pub use self::report::{RestoreReport, ShardRestoreReport};
use crate::changes::ChangeLog;
use crate::compaction::DeadObject;
use crate::gap::DataGap;
use crate::generation::Generation;
use crate::ids::{ClusterId, Incarnation, LogPosition, RequestId};
use crate::key::ObjectKey;
use crate::outcome::CommandError;
use crate::shard::ShardLog;
use crate::state::{CatalogState, ObjectLiveness, RetentionPause};

/// How far revisions jump: more than any catalog uses between two backups.
const REVISION_JUMP: u64 = 1 << 32;

/// How far incarnations and replica IDs jump.
const ID_JUMP: u64 = 1 << 20;

/// Whether `revision` belongs to a catalog that was restored after another one had reached `earlier`.
pub fn is_restored_since(revision: u64, earlier: u64) -> bool {
    // The jump starts at a backup, which the earlier catalog may have passed since.
    revision.saturating_sub(earlier) > REVISION_JUMP / 2
}

/// Parameters for rebuilding a catalog without a backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RebuildOptions {
    /// The cluster's new ID.
    pub cluster: ClusterId,
    /// How many shards it always had, if the operator knows.
    pub shard_count: Option<u32>,
}

/// A restored catalog.
#[derive(Debug, Clone)]
pub struct RestoredCatalog {
    /// The state with which a new metastore starts.
    pub state: CatalogState,
    /// What was done, and what is missing.
    pub report: RestoreReport,
}

impl CatalogState {
    /// Whether a catalog that is restored from this one has to read an object in the bucket,
    /// because it does not know the object, but the lost catalog may have.
    pub fn needs_footer_read(&self, key: &ObjectKey) -> bool {
        self.liveness(key) == ObjectLiveness::MayRegister
    }
}

/// Restores the catalog of `base`, or builds a new one, from the objects that are in the bucket at
/// `at`.
///
/// # Errors
/// [`CommandError::Invalid`] when the number of shards is impossible or cannot be known.
pub fn restore(
    base: Result<CatalogState, RebuildOptions>,
    listing: &BucketListing,
    at: UnixNanos,
) -> Result<RestoredCatalog, CommandError> {
    let resolution = merges::resolve_merges(listing);
    let (state, is_rebuilt) = match base {
        Ok(state) => (state, false),
        Err(options) => (initial_state(options, listing, at)?, true),
    };
    let mut report = RestoreReport {
        from: (!is_rebuilt).then_some((state.revision, state.now)),
        doubtful: resolution.doubtful.clone(),
        unreadable: listing.unreadable.clone(),
        ..RestoreReport::default()
    };
    let mut restorer = CatalogRestorer { state, listing, is_rebuilt, at, gaps: Vec::new() };
    restorer.skip_issued_ids();
    restorer.grow_shard_map(&mut report)?;
    let logs = restorer.restore_logs(&resolution);
    restorer.remove_replaced(&resolution, &logs, &mut report);
    restorer.adopt_objects(&resolution, &logs, &mut report);
    restorer.open_shard_logs(&logs, &mut report);
    Ok(restorer.finish(report))
}

/// The initial state for a rebuild without a backup.
fn initial_state(
    options: RebuildOptions,
    listing: &BucketListing,
    at: UnixNanos,
) -> Result<CatalogState, CommandError> {
    let RebuildOptions { cluster, shard_count } = options;
    let seen = observed_shard_count(listing);
    let Some(count) = shard_count.or((seen > 0).then_some(seen)) else {
        let reason = "the bucket has no objects: specify the number of shards".to_owned();
        return Err(CommandError::Invalid { reason });
    };
    if count < seen {
        let reason =
            format!("{count} shards are too few: the bucket has objects of shard {}", seen - 1);
        return Err(CommandError::Invalid { reason });
    }
    let now = listing.found.iter().map(|found| found.object.data_at).max().unwrap_or(at);
    let mut state = CatalogState { cluster: Some(cluster), now, ..CatalogState::new() };
    // With two generations, nobody assumes that a trace can only be in its current home shard.
    state.map_guessed = shard_count.is_none();
    let generations = if shard_count.is_some() { 1 } else { 2 };
    for number in 1..=generations {
        state.generations.push(generation(number, count, at)?);
    }
    Ok(state)
}

fn generation(number: u64, count: u32, at: UnixNanos) -> Result<Generation, CommandError> {
    let map = MapGeneration::uniform(number, count).map_err(CommandError::invalid)?;
    Ok(Generation { map: Arc::new(map), created_at: at })
}

/// One more than the highest shard that has objects.
fn observed_shard_count(listing: &BucketListing) -> u32 {
    listing.present.iter().map(|key| key.shard().0 + 1).max().unwrap_or(0)
}

/// The reconstructed state of one shard log.
struct RestoredLog<'a> {
    /// Flushes that are read from now on.
    flushes: Vec<&'a crate::DiscoveredObject>,
    /// The log ranges that objects cover, coalesced and ascending.
    covered: Vec<(u64, u64)>,
    /// Entries that should be in objects, and are not.
    holes: Vec<(u64, u64)>,
}

type RestoredLogs<'a> = BTreeMap<(ShardId, Incarnation), RestoredLog<'a>>;

struct CatalogRestorer<'a> {
    state: CatalogState,
    listing: &'a BucketListing,
    is_rebuilt: bool,
    at: UnixNanos,
    gaps: Vec<DataGap>,
}

impl<'a> CatalogRestorer<'a> {
    /// Moves all counters past every ID that the lost catalog may have issued.
    fn skip_issued_ids(&mut self) {
        let state = &mut self.state;
        let jobs =
            self.listing.present.iter().filter_map(producing_job).max().map_or(0, |job| job.0);
        // A catalog refuses to back itself up while the bucket has a backup of a later revision.
        let known = state.revision.max(jobs).max(self.listing.newest_backup);
        let evidence = self.listing.evidence.iter().map(|object| object.key.revision);
        state.revision = evidence.fold(known, u64::max).saturating_add(REVISION_JUMP);
        state.incarnation = state.incarnation.saturating_add(1);
        let replicas = state.replica_disks.last_key_value().map_or(0, |(replica, _)| replica.0);
        state.replica_floor = state.replica_floor.max(replicas).saturating_add(ID_JUMP);
        // Workers on jobs of the lost catalog will find them superseded.
        state.jobs.clear();
        state.busy.clear();
        state.finished.clear();
    }

    /// Adds a map generation if there are objects of more shards than the map has.
    fn grow_shard_map(&mut self, report: &mut RestoreReport) -> Result<(), CommandError> {
        let seen = observed_shard_count(self.listing);
        let newest = self.state.generations.last();
        let (number, count) =
            newest.map_or((0, 0), |newest| (newest.map.generation(), newest.map.shards().len()));
        if usize::try_from(seen).unwrap_or(usize::MAX) > count {
            self.state.map_guessed = true;
            report.shards_added = seen - u32::try_from(count).unwrap_or(seen);
            self.state.generations.push(generation(number.saturating_add(1), seen, self.at)?);
        }
        Ok(())
    }

    /// Works out, log by log, which flushes are read and what is missing.
    fn restore_logs(&self, resolution: &MergeResolution<'a>) -> RestoredLogs<'a> {
        let mut candidates: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for found in &self.listing.found {
            let ObjectKey::Flush(key) = found.object.key else { continue };
            let log = candidates.entry((key.shard, key.incarnation)).or_default();
            if !resolution.replaced.contains(&found.object.key) {
                log.push(found);
            }
        }
        for log in resolution.covered.keys() {
            candidates.entry(*log).or_default();
        }
        let mut logs = RestoredLogs::new();
        for (log_id, flushes) in candidates {
            let mut fixed = resolution.covered.get(&log_id).cloned().unwrap_or_default();
            let open = self.state.shards.get(&log_id.0);
            let open = open.filter(|log| log.incarnation == log_id.1);
            fixed.extend(open.map(|log| (0, log.watermark.index)));
            let fixed = ranges::coalesce(fixed);
            let flushes = ranges::choose_flushes(flushes, &fixed);
            let chosen = flushes.iter().map(|f| (f.object.from, f.object.through.index));
            let covered = ranges::coalesce(fixed.iter().copied().chain(chosen).collect());
            // Logs that were closed in the backup have no holes to report. Without a backup, the
            // oldest entries are assumed to have expired.
            let is_new = log_id.1.0 > self.state.last_incarnation;
            let start = match (self.is_rebuilt, open.is_some() || is_new) {
                (true, _) => covered.first().map(|(from, _)| *from),
                (false, true) => Some(0),
                (false, false) => None,
            };
            let holes =
                start.map_or_else(Vec::new, |start| ranges::uncovered_ranges(start, &covered));
            logs.insert(log_id, RestoredLog { flushes, covered, holes });
        }
        logs
    }

    /// Takes objects out of the catalog that others have replaced, or that are gone.
    fn remove_replaced(
        &mut self,
        resolution: &MergeResolution<'_>,
        logs: &RestoredLogs<'_>,
        report: &mut RestoreReport,
    ) {
        let unseen = lost_merges::merged_objects(&self.state, self.listing, resolution);
        let keys: Vec<ObjectKey> = self.state.objects.keys().copied().collect();
        for key in keys {
            let is_present = self.listing.present.contains(&key);
            let is_replaced = resolution.replaced.contains(&key);
            if is_present && !is_replaced {
                continue;
            }
            let Some(object) = self.state.objects.get(&key).cloned() else { continue };
            self.state.mark_dead(&key);
            if !is_present {
                self.state.dead.remove(&key);
            }
            if is_replaced || unseen.contains(&key) || is_merged(&object, resolution) {
                report.replaced += 1;
                continue;
            }
            let times = || object.tenants.iter().map(crate::TenantBlock::times_with_logs);
            self.gaps.push(DataGap {
                shard: key.shard(),
                incarnation: key.incarnation().unwrap_or(Incarnation(0)),
                from: object.from,
                through: object.through.index,
                object: Some(key),
                min_time: times().map(|(min, _)| min).min().unwrap_or_default(),
                max_time: times().map(|(_, max)| max).max().unwrap_or_default(),
                at: self.at,
            });
        }
        for ((shard, incarnation), log) in logs {
            for hole in &log.holes {
                self.gaps.push(DataGap::in_log(*shard, *incarnation, *hole, self.at));
            }
        }
        for (key, _) in &self.listing.unreadable {
            let gap = DataGap::in_log(key.shard(), Incarnation(0), (0, 0), self.at);
            self.gaps.push(DataGap { object: Some(*key), ..gap });
        }
    }

    /// Registers the objects that the backup lacks.
    fn adopt_objects(
        &mut self,
        resolution: &MergeResolution<'_>,
        logs: &RestoredLogs<'_>,
        report: &mut RestoreReport,
    ) {
        let flushes = logs.values().flat_map(|log| &log.flushes).copied();
        let adopted: Vec<_> = resolution.adopted.iter().copied().chain(flushes).collect();
        for found in &adopted {
            let mut object = found.object.clone();
            let revision = match object.key {
                ObjectKey::Flush(_) => self.state.revision,
                ObjectKey::Compacted(key) => key.job.0,
            };
            (object.revision, object.created_at) = (revision, object.data_at);
            object.tenants.retain(|block| !self.state.was_removed_since(&block.tenant, revision));
            for block in &mut object.tenants {
                block.max_time = block.max_time.max(block.min_time);
            }
            if object.tenants.is_empty() {
                let at = self.state.now;
                let object = Arc::new(object);
                self.state.dead.insert(object.key, DeadObject { object, at });
                continue;
            }
            report.adopted += 1;
            report.adopted_spans = report.adopted_spans.saturating_add(object.spans());
            self.state.insert_object(object);
        }
        report.left = self.listing.found.len().saturating_sub(adopted.len()) as u64;
    }

    /// Opens a log for every shard: the latest known incarnation, with its watermark after the
    /// entries in objects.
    fn open_shard_logs(&mut self, logs: &RestoredLogs<'_>, report: &mut RestoreReport) {
        let shards = self.state.generations.iter().flat_map(|generation| generation.map.shards());
        let shards: BTreeSet<ShardId> = shards.map(|shard| shard.shard).collect();
        for shard in shards {
            let before = self.state.shards.get(&shard).cloned();
            let shard_items = logs.range((shard, Incarnation(0))..=(shard, Incarnation(u64::MAX)));
            let latest = shard_items.last().map(|((_, incarnation), log)| (*incarnation, log));
            let known = before.as_ref().map_or(Incarnation(0), |log| log.incarnation);
            let incarnation = latest.map_or(known, |(incarnation, _)| incarnation.max(known));
            let end = latest.filter(|(of, _)| *of == incarnation);
            let end = end.and_then(|(_, log)| log.covered.last()).map_or(0, |(_, end)| *end);
            let kept = before.as_ref().filter(|log| log.incarnation == incarnation);
            let watermark = match kept {
                Some(log) if log.watermark.index >= end => log.watermark,
                // The term is not in the bucket; the log that has the entry knows it.
                _ => LogPosition { index: end, ..LogPosition::default() },
            };
            report.shards.push(ShardRestoreReport {
                shard,
                incarnation,
                before: kept.map_or(0, |log| log.watermark.index),
                watermark: watermark.index,
            });
            let log = ShardLog {
                incarnation,
                watermark,
                replicas: Vec::new(),
                opened_at: kept.map_or(self.at, |log| log.opened_at),
                opened_by: kept.map_or(RequestId([0; 16]), |log| log.opened_by),
                placed: Vec::new(),
                lead: None,
                awaits_leader: true,
                ahead: None,
                // A later flush shows that the node ran again after the backup.
                is_flushed: kept.is_some_and(|log| log.is_flushed && log.watermark.index >= end),
            };
            self.state.shards.insert(shard, log);
        }
    }

    fn finish(mut self, mut report: RestoreReport) -> RestoredCatalog {
        let state = &mut self.state;
        let seen = self.listing.present.iter().filter_map(ObjectKey::incarnation);
        let open = state.shards.values().map(|log| log.incarnation);
        let last = seen.chain(open).map(|incarnation| incarnation.0).max().unwrap_or(0);
        state.last_incarnation = state.last_incarnation.max(last).saturating_add(ID_JUMP);
        state.restore_evidence(&self.listing.evidence);
        state.complete_deletions();
        state.add_gaps(self.gaps);
        let pause = RetentionPause { revision: state.revision, since: self.at };
        state.retention_pause = Some(pause);
        inject_bug!("bug::restore_without_pause", state.retention_pause = None);
        // Readers of the lost catalog take a new view.
        state.changes = ChangeLog::starting_after(state.revision);
        state.topology_revision = state.revision;
        state.mark_documents_changed();
        report.revision = state.revision;
        report.gaps.clone_from(&state.gaps);
        RestoredCatalog { state: self.state, report }
    }
}
