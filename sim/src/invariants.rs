//! Invariants that hold under all faults, each with an ID. The actors check the promises that clients
//! can observe (P1 to P4, P9).

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use clew_catalog::{CatalogState, ObjectKey, SkipIndexKey};
use clew_ring::ShardId;
use clew_wiring::Role;

use crate::cluster::SimCluster;
use crate::network::HostName;

/// Commands within [`WINDOW`]: several times what a cluster of this size needs on its worst days.
const COMMANDS_MAX: u64 = 600;

const WINDOW: Duration = Duration::from_secs(60);

/// The error describes a violation.
type CheckResult = Result<(), String>;

/// What the invariants remember of earlier steps.
#[derive(Default)]
pub(crate) struct InvariantChecker {
    newest: u64,
    /// The revision that each member had when it was seen last.
    seen: BTreeMap<HostName, u64>,
    /// The hash of the catalog, by revision.
    hashes: BTreeMap<u64, u64>,
    /// By shard and incarnation: the watermarks seen, by revision.
    watermarks: BTreeMap<(u32, u64), BTreeMap<u64, u64>>,
    /// The spans of every flush that was seen.
    flushed: BTreeMap<ObjectKey, u64>,
    /// When each of the last revisions was seen first.
    recent_revisions: VecDeque<(Duration, u64)>,
    /// The leader of each term that was seen, by shard and incarnation.
    leaders: BTreeMap<(u32, u64, u64), u64>,
}

impl InvariantChecker {
    /// Checks every invariant on every member that runs.
    pub(crate) fn check(&mut self, cluster: &SimCluster) {
        let members = cluster.members();
        for (_, member) in &members {
            self.newest = self.newest.max(member.inspect(CatalogState::revision));
        }
        // A restarted member may have a different state at the same revision.
        self.seen.retain(|name, _| members.iter().any(|(here, _)| here == name));
        let mut wanted = Some(self.newest);
        for (name, member) in members {
            member.inspect(|state| {
                let revision = state.revision();
                // Only the first member with the highest revision ever seen: others at that revision
                // are identical (I1).
                let is_newest = wanted.take_if(|newest| *newest == revision).is_some();
                // What depends only on the catalog needs no new check at an unchanged revision.
                let has_changed = self.seen.insert(name.clone(), revision) != Some(revision);
                let results = [
                    ("I1", has_changed.then(|| self.check_history(state))),
                    ("I2", has_changed.then(|| self.check_watermarks(state))),
                    ("I3", has_changed.then(|| check_flushes(state))),
                    ("P5", is_newest.then(|| check_listed_objects(state, cluster))),
                    ("I4", is_newest.then(|| check_purges(state, cluster))),
                    ("Y1", is_newest.then(|| check_needed_payloads(state, cluster))),
                    ("I5", Some(check_read_objects(cluster))),
                    ("I6", has_changed.then(|| self.check_span_counts(state, is_newest))),
                    ("I8", is_newest.then(|| self.check_command_rate(state, cluster))),
                    ("I10", is_newest.then(|| self.check_leaders(cluster))),
                ];
                for (id, result) in results {
                    if let Some(Err(what)) = result {
                        cluster.journal.violation(id, format_args!("{name}: {what}"));
                    }
                }
            });
        }
    }

    /// I1: one history of commands gives one state. Members that have applied the same revision have
    /// the same catalog.
    fn check_history(&mut self, state: &CatalogState) -> CheckResult {
        let revision = state.revision();
        let hash = state.state_hash();
        match *self.hashes.entry(revision).or_insert(hash) {
            known if known == hash => Ok(()),
            known => Err(format!("revision {revision} is {hash:x}, elsewhere it was {known:x}")),
        }
    }

    /// I2: the watermark of a shard's log only grows, and a log that was opened anew starts over.
    fn check_watermarks(&mut self, state: &CatalogState) -> CheckResult {
        let revision = state.revision();
        for (shard, log) in state.shard_logs() {
            let seen = self.watermarks.entry((shard.0, log.incarnation.0)).or_default();
            let now = log.watermark.index;
            let before = seen.range(..=revision).next_back().map_or(0, |(_, known)| *known);
            let after = seen.range(revision..).next().map_or(u64::MAX, |(_, known)| *known);
            if now < before || now > after {
                return Err(format!(
                    "shard {} is at {now} in revision {revision}, between {before} and {after}",
                    shard.0
                ));
            }
            if now > before {
                seen.insert(revision, now);
            }
        }
        Ok(())
    }

    /// I6: a span is in one live object of its shard. What a shard's live objects hold together is at
    /// most what was ever flushed: a compaction that is committed twice shows up as more.
    fn check_span_counts(&mut self, state: &CatalogState, is_newest: bool) -> CheckResult {
        let dead = state.dead().map(|dead| &dead.object);
        for object in state.objects().chain(dead) {
            if matches!(object.key, ObjectKey::Flush(_)) {
                self.flushed.insert(object.key, object.spans());
            }
        }
        if !is_newest {
            return Ok(());
        }
        let mut left: BTreeMap<u32, u64> = BTreeMap::new();
        for (key, spans) in &self.flushed {
            *left.entry(key.shard().0).or_default() += spans;
        }
        for object in state.objects() {
            let left = left.entry(object.shard().0).or_default();
            *left = left.checked_sub(object.spans()).ok_or_else(|| {
                format!("shard {} holds more than was flushed to it", object.shard().0)
            })?;
        }
        Ok(())
    }

    /// I8: the command rate of the catalog is bounded. Failed work is retried after a pause, so even
    /// with the bucket down or half of the nodes gone, the metastore is not flooded.
    fn check_command_rate(&mut self, state: &CatalogState, cluster: &SimCluster) -> CheckResult {
        let now = cluster.clock.monotonic();
        while self.recent_revisions.front().is_some_and(|(at, _)| *at + WINDOW < now) {
            self.recent_revisions.pop_front();
        }
        self.recent_revisions.push_back((now, state.revision()));
        let first = self.recent_revisions.front().map_or(0, |(_, revision)| *revision);
        match state.revision().saturating_sub(first) {
            commands if commands > COMMANDS_MAX => {
                Err(format!("{commands} commands within a minute"))
            }
            _ => Ok(()),
        }
    }

    /// I10: each term of a log has one leader. A replica that forgets its vote could elect a second.
    fn check_leaders(&mut self, cluster: &SimCluster) -> CheckResult {
        let reports =
            cluster.nodes_with_role(Role::Ingester).flat_map(|node| cluster.replica_reports(node));
        for report in reports.filter(|report| report.leads) {
            let (shard, term) = (report.shard, report.term);
            let leader =
                self.leaders.entry((shard, report.incarnation, term)).or_insert(report.replica);
            if *leader != report.replica {
                let replica = report.replica;
                return Err(format!(
                    "shard {shard} has two leaders in term {term}: {leader}, {replica}"
                ));
            }
        }
        Ok(())
    }
}

/// I3: the flushes of a log do not overlap, and none goes beyond its watermark: an entry is in one
/// flushed object, or in none yet.
fn check_flushes(state: &CatalogState) -> CheckResult {
    let mut borders: BTreeMap<(u32, u64), u64> = BTreeMap::new();
    for object in state.objects() {
        let ObjectKey::Flush(key) = &object.key else { continue };
        let log = (key.shard.0, key.incarnation.0);
        let border = borders.entry(log).or_default();
        if object.from < *border {
            return Err(format!("{} begins at {} before {border}", object.key, object.from));
        }
        *border = object.through.index;
        let open = state.shard_log(key.shard).filter(|open| open.incarnation == key.incarnation);
        if let Some(open) = open
            && object.through.index > open.watermark.index
        {
            return Err(format!("{} is beyond the watermark", object.key));
        }
    }
    Ok(())
}

/// P5: what the catalog lists is in the bucket, whole. That nothing else is there can only hold in
/// the end, and is checked then. A lagging member lists objects that may have been deleted since.
fn check_listed_objects(state: &CatalogState, cluster: &SimCluster) -> CheckResult {
    let store = &cluster.env.store;
    let blocks = state.objects().map(|object| (object.key.to_string(), object.size));
    let evidence = state.evidence().objects().map(|kept| (kept.key.to_string(), kept.size));
    for (key, wanted) in blocks.chain(evidence) {
        let size = store.object_size(&key);
        if size != Some(wanted) {
            return Err(format!("{key} has {wanted} bytes, in the bucket {size:?}"));
        }
    }
    Ok(())
}

/// I4: no replica purges an entry that is not in a registered object. Its watermark is at or below
/// that of the catalog.
fn check_purges(state: &CatalogState, cluster: &SimCluster) -> CheckResult {
    // Members that are down may have a higher revision than the running ones.
    let all_here = cluster.members().len() == cluster.nodes_with_role(Role::Metastore).count();
    if !all_here {
        return Ok(());
    }
    for node in cluster.nodes_with_role(Role::Ingester) {
        for report in cluster.replica_reports(node) {
            let log = state.shard_log(ShardId(report.shard));
            let log = log.filter(|log| log.incarnation.0 == report.incarnation);
            if let Some(log) = log
                && report.watermark > log.watermark.index
            {
                return Err(format!(
                    "{} takes shard {} for flushed up to {}, it is up to {}",
                    node.name, report.shard, report.watermark, log.watermark.index
                ));
            }
        }
    }
    Ok(())
}

/// I5: nothing is deleted that a query may still read.
fn check_read_objects(cluster: &SimCluster) -> CheckResult {
    let missed = cluster.env.store.take_reads_of_deleted();
    // A compactor that lost its job may read objects that its successor has replaced.
    let queriers = |name: &str| {
        cluster
            .nodes_with_role(Role::Querier)
            .any(|node| *node.name == *name && !node.runs(Role::Compactor))
    };
    // Queries do not depend on skip indexes.
    let is_needed = |key: &str| !key.starts_with(SkipIndexKey::PREFIX);
    match missed.iter().find(|(name, key)| queriers(name) && is_needed(key)) {
        Some((name, key)) => Err(format!("{name} reads {key}, which was deleted")),
        None => Ok(()),
    }
}

/// Y1. A replica that lags behind may know of entries that are flushed by now.
fn check_needed_payloads(state: &CatalogState, cluster: &SimCluster) -> Result<(), String> {
    // Members that are down may have a higher revision than the running ones.
    if cluster.members().len() < cluster.nodes_with_role(Role::Metastore).count() {
        return Ok(());
    }
    for node in cluster.nodes_with_role(Role::Ingester) {
        let Some(server) = cluster.running(node).and_then(|running| running.server()) else {
            continue;
        };
        for (shard, log) in state.shard_logs() {
            let known = server.ingester().into_iter().flat_map(|it| it.known_payloads(shard));
            let mut needed = known.filter(|(_, index)| *index > log.watermark.index);
            if let Some((key, index)) =
                needed.find(|(key, _)| cluster.env.store.object_size(&key.to_string()).is_none())
            {
                return Err(format!(
                    "entry {index} of shard {shard} is not flushed, but {key} is gone"
                ));
            }
        }
    }
    Ok(())
}
