//! A catalog with its bucket and its backup, and the steps that a cluster takes before it is lost.

use std::collections::{BTreeMap, BTreeSet};

use clew_catalog::*;
use clew_model::{TenantId, UnixNanos};
use proptest::prelude::*;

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
    pub(crate) backup: Option<CatalogState>,
}

pub(crate) fn next_timestamp(state: &CatalogState) -> UnixNanos {
    UnixNanos(state.now().0 + 1)
}

impl RestoreModel {
    pub(crate) fn new() -> RestoreModel {
        let mut model = RestoreModel {
            state: CatalogState::new(),
            bucket: BTreeMap::new(),
            random: 0,
            backup: None,
        };
        let node = NodeId::parse("node-0").unwrap();
        let create = CreateCluster { cluster: ClusterId([1; 16]), shard_count: SHARDS };
        model.apply(CatalogCommand::CreateCluster(create));
        model.apply(CatalogCommand::RegisterNode(RegisterNode {
            node: node.clone(),
            addr: "127.0.0.1:9095".to_owned(),
            zone: String::new(),
            capacity: 1,
            roles: RoleSet::ALL,
            features: FeatureRange::SUPPORTED,
        }));
        let disk = DiskId([1; 16]);
        model.apply(CatalogCommand::IssueReplicaId(IssueReplicaId { disk, node, holds: None }));
        for shard in 0..SHARDS {
            model.open(ShardId(shard));
        }
        model
    }

    pub(crate) fn apply(&mut self, command: CatalogCommand) -> CommandOutcome {
        let index = self.state.revision() + 1;
        self.state.apply(index, &command.encode(next_timestamp(&self.state)))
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
        let outcome = self.apply(CatalogCommand::OpenShardLog(open));
        assert!(
            matches!(outcome, CommandOutcome::Open(OpenLogOutcome::Opened { .. })),
            "{outcome:?}"
        );
    }

    pub(crate) fn store(
        &mut self,
        object: &ObjectMeta,
        found: DiscoveredObject,
        entries: BTreeSet<LogEntryId>,
    ) {
        self.bucket.insert(object.key, StoredObject { found, entries });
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
            let random = self.next_random();
            let object = ObjectMeta {
                key: ObjectKey::flush(shard, log.incarnation, through, random),
                size: 100,
                from,
                through: LogPosition { term: 1, leader: 1, index: through },
                level: 0,
                created_at: UnixNanos(0),
                data_at: UnixNanos(7),
                revision: 0,
                tenants: vec![block(length)],
            };
            let mut described = object.clone();
            described.through = LogPosition { index: through, ..LogPosition::default() };
            let (replaces, covers) = Default::default();
            let found =
                DiscoveredObject { object: described, replaces, covers, merge_output_count: 0 };
            let entries = (from + 1..=through).map(|n| (shard, log.incarnation, n)).collect();
            self.store(&object, found, entries);
            if registers {
                let outcome = self.apply(CatalogCommand::CommitFlush(CommitFlush { object }));
                assert_eq!(outcome, CommandOutcome::Flush(FlushOutcome::Applied));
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
        let CommandOutcome::Job(JobOutcome::Begun { job }) =
            self.apply(CatalogCommand::BeginJob(begin))
        else {
            return;
        };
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
            let random = self.next_random();
            let object = ObjectMeta {
                key: ObjectKey::compacted(shard, job, random),
                size: 100,
                from: 0,
                through: LogPosition::default(),
                level: 1,
                created_at: UnixNanos(0),
                data_at: arrived.unwrap(),
                revision: 0,
                tenants: vec![block(part.len() as u64)],
            };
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
            self.store(&object, found, part);
            made.push(object);
        }
        if how == MergeStage::Commits || how == MergeStage::Deletes {
            let (kept, removed) = (vec![], vec![]);
            let commit = CommitJob {
                job,
                outputs: made,
                kept,
                removed,
                sampled: std::time::Duration::ZERO,
                orphan_check: None,
            };
            let outcome = self.apply(CatalogCommand::CommitJob(commit));
            assert_eq!(outcome, CommandOutcome::Job(JobOutcome::Committed));
        }
        if how == MergeStage::Deletes {
            let dead: Vec<ObjectKey> = self.state.dead().map(|dead| dead.object.key).collect();
            for key in &dead {
                self.bucket.remove(key);
            }
            self.apply(CatalogCommand::ConfirmDeleted(ConfirmDeleted { objects: dead }));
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
        let base = self.backup.clone().unwrap();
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

pub(crate) fn block(spans: u64) -> TenantBlock {
    TenantBlock {
        tenant: TenantId::parse("anvil").unwrap(),
        offset: 0,
        length: 100,
        tail_length: 10,
        min_time: UnixNanos(5),
        max_time: UnixNanos(9),
        spans,
        traces: 1,
        splits: 0,
        ids: None,
        logs: None,
    }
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
    model.backup = Some(model.state.clone());
    for step in steps {
        match *step {
            RestoreStep::Flush(shard, length, orphan) => {
                model.flush(ShardId(shard), length, orphan)
            }
            RestoreStep::Merge(shard, count, outputs, how) => {
                model.merge(ShardId(shard), count, outputs, how);
            }
            RestoreStep::Reopen(shard) => model.open(ShardId(shard)),
            RestoreStep::BackUp => model.backup = Some(model.state.clone()),
        }
    }
    model
}
