//! A catalog with its bucket and its backup, and the steps that a cluster takes before it is lost.

use std::collections::{BTreeMap, BTreeSet};

use clew_catalog::*;
use clew_model::UnixNanos;
use proptest::prelude::*;

use crate::fixtures::*;

pub(crate) const SHARDS: u32 = 2;

/// An entry of a log.
type LogEntryId = (ShardId, Incarnation, u64);

/// An object in the simulated bucket.
#[derive(Debug, Clone)]
pub(crate) struct StoredObject {
    pub(crate) found: DiscoveredObject,
    /// The log entries in it.
    pub(crate) entries: BTreeSet<LogEntryId>,
}

/// A cluster: its catalog, its bucket, and what its logs have purged.
#[derive(Debug, Clone)]
pub(crate) struct RestoreModel {
    pub(crate) state: CatalogState,
    pub(crate) bucket: BTreeMap<ObjectKey, StoredObject>,
    pub(crate) random: u64,
    pub(crate) backup: CatalogState,
}

pub(crate) fn next_timestamp(state: &CatalogState) -> UnixNanos {
    UnixNanos(state.now().0 + 1)
}

pub(crate) fn propose<R: CatalogRequest>(
    state: &mut CatalogState,
    request: R,
) -> Result<R::Response, CommandError> {
    R::response(apply_at(state, &request.into_command(), next_timestamp(state)))
}

impl RestoreModel {
    pub(crate) fn new() -> RestoreModel {
        let state = catalog_with_open_logs(SHARDS);
        RestoreModel { backup: state.clone(), state, bucket: BTreeMap::new(), random: 0 }
    }

    pub(crate) fn apply<R: CatalogRequest>(&mut self, request: R) -> R::Response {
        propose(&mut self.state, request).unwrap()
    }

    pub(crate) fn next_random(&mut self) -> u64 {
        self.random += 1;
        self.random
    }

    pub(crate) fn open(&mut self, shard: ShardId) {
        let replaces = self.state.shard_log(shard).map(|log| log.incarnation);
        let request = RequestId([u8::try_from(self.next_random() % 250).unwrap() + 1; 16]);
        let replicas = vec![ReplicaId(1)];
        let open = OpenShardLog { shard, replicas, replaces, request };
        let outcome = self.apply(open);
        assert!(matches!(outcome, OpenLogOutcome::Opened { .. }), "{outcome:?}");
    }

    /// Flushes `length` entries. If `orphan` is not zero, a deposed leader first uploads an object
    /// of that length, which is never registered.
    pub(crate) fn flush(&mut self, shard: ShardId, length: u64, orphan: u64) {
        let log = self.state.shard_log(shard).unwrap().clone();
        let from = log.watermark.index;
        for (length, registers) in [(orphan, false), (length, true)] {
            if length == 0 {
                continue;
            }
            let through = from + length;
            let key = ObjectKey::flush(shard, log.incarnation, through, self.next_random());
            let object = ObjectMeta { data_at: UnixNanos(7), ..object(key, from, blocks(length)) };
            let mut described = object.clone();
            described.through = LogPosition { index: through, ..LogPosition::default() };
            let (replaces, covers) = Default::default();
            let found =
                DiscoveredObject { object: described, replaces, covers, merge_output_count: 0 };
            let entries = (from + 1..=through).map(|n| (shard, log.incarnation, n)).collect();
            self.bucket.insert(object.key, StoredObject { found, entries });
            if registers {
                assert_eq!(self.apply(CommitFlush { object }), FlushOutcome::Applied);
            }
        }
    }

    /// Compacts some objects of a shard, up to the stage `how`.
    pub(crate) fn merge(&mut self, shard: ShardId, count: usize, outputs: u64, how: MergeStage) {
        let shard_items = self.state.objects().filter(|object| object.shard() == shard);
        let inputs: Vec<ObjectKey> = shard_items.map(|object| object.key).take(count).collect();
        self.merge_these(shard, inputs, outputs, how);
    }

    pub(crate) fn merge_these(
        &mut self,
        shard: ShardId,
        inputs: Vec<ObjectKey>,
        outputs: u64,
        how: MergeStage,
    ) {
        if inputs.is_empty() {
            return;
        }
        let request = RequestId(self.next_random().to_be_bytes().repeat(2).try_into().unwrap());
        let begin = BeginJob {
            inputs: inputs.clone(),
            level: 1,
            worker: "compactor".to_owned(),
            request,
            expires_at: UnixNanos(0),
        };
        let JobOutcome::Begun { job } = self.apply(begin) else { return };
        let arrived = inputs.iter().map(|key| self.state.object(key).unwrap().data_at).max();
        let mut entries = BTreeSet::new();
        let mut covers = Vec::new();
        for input in &inputs {
            let stored = self.bucket.get(input).unwrap();
            entries.extend(stored.entries.iter().copied());
            covers.extend(stored.found.covers.iter().copied());
            if let Some(incarnation) = input.incarnation() {
                let object = &stored.found.object;
                let (from, through) = (object.from, object.through.index);
                covers.push(LogRange { incarnation, from, through });
            }
        }
        // Entries go to the objects in turn, as the traces of a tenant do.
        let outputs = outputs.min(entries.len() as u64);
        let mut made = Vec::new();
        for number in 0..outputs {
            let part =
                entries.iter().zip(0u64..).filter(|(_, position)| position % outputs == number);
            let part: BTreeSet<LogEntryId> = part.map(|(entry, _)| *entry).collect();
            let key = ObjectKey::compacted(shard, job, self.next_random());
            let object = object(key, 0, blocks(part.len() as u64));
            let object = ObjectMeta { data_at: arrived.unwrap(), ..object };
            let is_last = number + 1 == outputs;
            let found = DiscoveredObject {
                object: object.clone(),
                replaces: inputs.iter().copied().collect(),
                covers: covers.clone(),
                merge_output_count: if is_last { u32::try_from(outputs).unwrap() } else { 0 },
            };
            if is_last && how == MergeStage::Dies {
                break;
            }
            self.bucket.insert(object.key, StoredObject { found, entries: part });
            made.push(object);
        }
        if how == MergeStage::Commits || how == MergeStage::Deletes {
            assert_eq!(self.apply(job_commit(job, made)), JobOutcome::Committed);
        }
        if how == MergeStage::Deletes {
            let dead: Vec<ObjectKey> = self.state.dead().map(|dead| dead.object.key).collect();
            for key in &dead {
                self.bucket.remove(key);
            }
            self.apply(ConfirmDeleted { objects: dead });
        }
    }

    pub(crate) fn last_object(&self) -> ObjectKey {
        self.state.objects().last().unwrap().key
    }

    /// Deletes the objects that can never be registered, as compactors do periodically.
    pub(crate) fn collect_orphans(&mut self) {
        let state = &self.state;
        self.bucket.retain(|key, _| state.liveness(key) != ObjectLiveness::Dead);
    }

    pub(crate) fn listing(&self, base: Option<&CatalogState>) -> BucketListing {
        let wanted = |key: &ObjectKey| base.is_none_or(|state| state.needs_footer_read(key));
        let found = self.bucket.iter().filter(|(key, _)| wanted(key));
        BucketListing {
            present: self.bucket.keys().copied().collect(),
            found: found.map(|(_, stored)| stored.found.clone()).collect(),
            ..BucketListing::default()
        }
    }

    pub(crate) fn restored(&self) -> RestoredCatalog {
        let base = self.backup.clone();
        let listing = self.listing(Some(&base));
        restore(Ok(base), &listing, next_timestamp(&self.state)).unwrap()
    }

    pub(crate) fn rebuilt(&self) -> RestoredCatalog {
        let options = RebuildOptions { cluster: ClusterId([2; 16]), shard_count: Some(SHARDS) };
        restore(Err(options), &self.listing(None), next_timestamp(&self.state)).unwrap()
    }

    /// How often each entry is read, by a catalog.
    pub(crate) fn read(&self, state: &CatalogState) -> BTreeMap<LogEntryId, usize> {
        let mut read = BTreeMap::new();
        for object in state.objects() {
            let stored = self.bucket.get(&object.key);
            for entry in stored.into_iter().flat_map(|stored| &stored.entries) {
                *read.entry(*entry).or_default() += 1;
            }
        }
        read
    }
}

fn blocks(spans: u64) -> Vec<TenantBlock> {
    vec![TenantBlock { spans, ..block(tenant(0), 5, 9) }]
}

/// How far a compaction gets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MergeStage {
    /// The last output is never uploaded.
    Dies,
    /// All outputs are uploaded, but the job is not committed.
    Stops,
    Commits,
    /// The job is committed, and its inputs are deleted.
    Deletes,
}

#[derive(Debug, Clone)]
pub(crate) enum RestoreStep {
    Flush(u32, u64, u64),
    Merge(u32, usize, u64, MergeStage),
    Reopen(u32),
    BackUp,
}

pub(crate) fn any_step() -> impl Strategy<Value = RestoreStep> {
    let how = prop_oneof![
        Just(MergeStage::Dies),
        Just(MergeStage::Stops),
        Just(MergeStage::Commits),
        Just(MergeStage::Deletes)
    ];
    prop_oneof![
        6 => (0..SHARDS, 1..9u64, prop_oneof![Just(0), 0..9u64])
            .prop_map(|(shard, length, orphan)| RestoreStep::Flush(shard, length, orphan)),
        4 => (0..SHARDS, 1..5usize, 1..4u64, how)
            .prop_map(|(shard, count, outputs, how)| RestoreStep::Merge(shard, count, outputs, how)),
        1 => (0..SHARDS).prop_map(RestoreStep::Reopen),
        1 => Just(RestoreStep::BackUp),
    ]
}

pub(crate) fn run_steps(steps: &[RestoreStep]) -> RestoreModel {
    let mut model = RestoreModel::new();
    for step in steps {
        match *step {
            RestoreStep::Flush(shard, length, orphan) => {
                model.flush(ShardId(shard), length, orphan)
            }
            RestoreStep::Merge(shard, count, outputs, how) => {
                model.merge(ShardId(shard), count, outputs, how);
            }
            RestoreStep::Reopen(shard) => model.open(ShardId(shard)),
            RestoreStep::BackUp => model.backup = model.state.clone(),
        }
    }
    model
}
