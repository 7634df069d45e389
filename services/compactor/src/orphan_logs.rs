//! Finds the log records whose trace has no spans: they never arrived, or sampling has removed
//! them.
//!
//! Spans are in the home shard of their trace, or marked as split. Those that no listed object has
//! are above the watermark of a home or a fallback. If anything cannot be read, records stay.
//! They also stay while their trace goes on logging, because a span is only sent when it ends.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use clew_catalog::{JobSpec, ObjectKey, ObjectMeta, OrphanCheckSpec, SharedTopology};
use clew_cluster_client::{PROBE_TRACES_MAX, ProbeDepth, TraceProbe};
use clew_model::logs::pause_max;
use clew_model::{OrphanCheck, TenantId, TimeInterval, TraceId, inject_bug};
use clew_ring::ShardId;

use crate::CompactorError;
use crate::compactor::CompactionWorker;
use crate::pages::InputBlock;

/// With more neighbours, only those in home shards are read for traces that sampling has removed.
const REMOVAL_LISTS_MAX: usize = 512;

/// How many trace tables of neighbours a check reads for a tenant. After that, it trusts their filters.
const TRACE_TABLES_MAX: usize = 8;

/// Why the records of a trace have no spans.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OrphanCause {
    /// Errors stay, and so do the records of traces that their senders have sampled.
    NeverArrived,
    Sampled,
}

pub(crate) type OrphanTraces = BTreeMap<TraceId, OrphanCause>;

/// What a job knows about the detached records in its inputs.
#[derive(Default)]
pub(crate) struct OrphanLogs {
    pub(crate) check: Option<OrphanCheck>,
    pub(crate) traces: BTreeMap<TenantId, Arc<OrphanTraces>>,
    /// The inputs that lose records.
    pub(crate) objects: BTreeSet<ObjectKey>,
}

/// The records of a trace in an input that has none of its spans.
struct DetachedTrace {
    id: TraceId,
    object: ObjectKey,
    has_only_errors: bool,
}

/// Trace IDs by shard.
type ShardTraces = BTreeMap<ShardId, Arc<[TraceId]>>;

impl CompactionWorker {
    pub(crate) async fn find_orphan_logs(
        &self,
        spec: &JobSpec,
        topology: &SharedTopology,
    ) -> Result<OrphanLogs, CompactorError> {
        let mut found = OrphanLogs::default();
        let Some(check) = &spec.orphan_check else { return Ok(found) };
        let objects = check.objects.as_deref().filter(|_| !topology.generations.is_empty());
        let mut is_complete = objects.is_some();
        for tenant_spec in &spec.tenants {
            let (Some(objects), tenant) = (objects, &tenant_spec.tenant) else { break };
            let search = SpanSearch { worker: self, spec, check, objects, topology, tenant };
            let detached = search.detached_traces().await?;
            let (orphans, is_final) = search.orphans_among(&detached).await.unwrap_or_else(|error| {
                tracing::info!(job = %spec.job, %tenant, %error, "cannot check for orphan logs");
                (OrphanTraces::new(), false)
            });
            is_complete &= is_final;
            // What a complete check has left of a trace without spans stays.
            let is_repetition = search.is_repetition();
            let loses_records = |trace: &&DetachedTrace| match orphans.get(&trace.id) {
                Some(OrphanCause::Sampled) => true,
                Some(OrphanCause::NeverArrived) => !is_repetition && !trace.has_only_errors,
                None => false,
            };
            found.objects.extend(detached.iter().filter(loses_records).map(|trace| trace.object));
            found.traces.insert(tenant.clone(), Arc::new(orphans));
        }
        Ok(OrphanLogs { check: Some(OrphanCheck { age: check.age, is_complete }), ..found })
    }
}

/// Looks for the spans of one tenant's detached records.
struct SpanSearch<'a> {
    worker: &'a CompactionWorker,
    spec: &'a JobSpec,
    check: &'a OrphanCheckSpec,
    objects: &'a [Arc<ObjectMeta>],
    topology: &'a SharedTopology,
    tenant: &'a TenantId,
}

impl SpanSearch<'_> {
    async fn detached_traces(&self) -> Result<Vec<DetachedTrace>, CompactorError> {
        let (bucket, mut detached) = (&self.worker.bucket, Vec::new());
        for object in &self.spec.inputs {
            let logs = object.block(self.tenant).and_then(|block| block.log_block());
            let Some(logs) = logs.filter(|logs| logs.splits > 0) else { continue };
            let input = InputBlock::open(bucket, object.key, logs).await?;
            let table = input.trace_table(bucket).await?;
            let list = move || {
                let ids = input.block.split_ids().ids().iter();
                detached.extend(ids.filter_map(|id| table.get(table.find(id)?)).map(|trace| {
                    DetachedTrace {
                        id: trace.id(),
                        object: input.object,
                        has_only_errors: trace.errors() == trace.extent().spans,
                    }
                }));
                detached
            };
            detached = self.worker.throttle.compute(list).await?;
        }
        Ok(detached)
    }

    /// The orphans, and whether no other trace is waiting for its first span.
    async fn orphans_among(
        &self,
        detached: &[DetachedTrace],
    ) -> Result<(OrphanTraces, bool), CompactorError> {
        let mut orphans: OrphanTraces =
            detached.iter().map(|trace| (trace.id, OrphanCause::NeverArrived)).collect();
        let (homes, candidates) = self.place(orphans.keys().copied().collect()).await?;
        // This comes first, while the flushes since the watermarks are still recent.
        let mut running = BTreeSet::new();
        for (shard, watermark) in &self.check.watermarks {
            let Some(ids) = candidates.get(shard) else { continue };
            let active = self.probe(*shard, ProbeDepth::AfterWithLogs(*watermark), ids).await?;
            for id in self.probe(*shard, ProbeDepth::After(*watermark), &active).await? {
                orphans.remove(&id);
            }
            running.extend(active);
        }
        inject_bug!("bug::detached_is_orphan", return Ok((orphans, true)));
        // A repetition would confirm the same matches again.
        let mut tables_left = if self.is_repetition() { 0 } else { TRACE_TABLES_MAX };
        for object in self.objects {
            if let Some(ids) = candidates.get(&object.shard()).filter(|_| !orphans.is_empty()) {
                let is_home = homes.contains(&object.shard());
                running.extend(self.recently_logged(object, Arc::clone(ids)).await?);
                orphans = self
                    .search_object(object, is_home, Arc::clone(ids), orphans, &mut tables_left)
                    .await?;
            }
        }
        let count = orphans.len();
        orphans.retain(|id, cause| *cause == OrphanCause::Sampled || !running.contains(id));
        let is_final = orphans.len() == count;
        Ok((orphans, is_final))
    }

    /// Those of the traces that have detached records in `object`, if it is recent.
    async fn recently_logged(
        &self,
        object: &ObjectMeta,
        ids: Arc<[TraceId]>,
    ) -> Result<Vec<TraceId>, CompactorError> {
        let last_arrival = self.spec.inputs.iter().map(|input| input.data_at).max();
        let age =
            self.check.age.saturating_sub(object.data_at.since(last_arrival.unwrap_or_default()));
        let is_recent = age < pause_max(self.worker.config.trace_horizon.0);
        let logs = object.block(self.tenant).and_then(|block| block.log_block());
        let Some(logs) = logs.filter(|logs| is_recent && logs.splits > 0) else {
            return Ok(Vec::new());
        };
        let input = InputBlock::open(&self.worker.bucket, object.key, logs).await?;
        let detached = Arc::clone(input.block.split_ids());
        self.worker
            .throttle
            .compute(move || ids.iter().copied().filter(|id| detached.contains(id)).collect())
            .await
    }

    /// Whether all detached records have been through a complete check.
    fn is_repetition(&self) -> bool {
        let logs =
            self.spec.inputs.iter().filter_map(|input| input.block(self.tenant)?.logs.as_deref());
        logs.filter(|logs| logs.detached > 0)
            .all(|logs| logs.orphan_check.is_some_and(|last| last.is_complete))
    }

    /// The homes of the traces under any generation, and the traces that each shard may have.
    async fn place(
        &self,
        ids: Vec<TraceId>,
    ) -> Result<(BTreeSet<ShardId>, ShardTraces), CompactorError> {
        let rings = self.worker.rings.for_tenant(&self.topology.generations, self.tenant);
        // A restored catalog may not know the map by which the records were placed.
        let mut homes = BTreeSet::from([self.spec.shard]);
        let (own, mut candidates) = (self.spec.shard, BTreeMap::<ShardId, Vec<TraceId>>::new());
        self.worker
            .throttle
            .compute(move || {
                for id in ids {
                    for shards in rings.iter().map(|ring| ring.candidate_shards(id)) {
                        homes.insert(shards.home);
                        for shard in shards.all().iter().chain([&own]) {
                            candidates.entry(*shard).or_default().push(id);
                        }
                    }
                }
                candidates.values_mut().for_each(Vec::dedup);
                (homes, candidates.into_iter().map(|(shard, ids)| (shard, ids.into())).collect())
            })
            .await
    }

    /// Those of the traces that the shard may have.
    async fn probe(
        &self,
        shard: ShardId,
        depth: ProbeDepth,
        ids: &[TraceId],
    ) -> Result<Vec<TraceId>, CompactorError> {
        let period = TimeInterval::default();
        let generation = self.topology.generations.last().map_or(0, |last| last.map.generation());
        let mut found = Vec::new();
        for ids in ids.chunks(PROBE_TRACES_MAX) {
            let probe = |&id| TraceProbe { shard, tenant: self.tenant.clone(), id, period };
            let probes: Vec<_> = ids.iter().map(probe).collect();
            let probed = self.worker.shards.probe_shard(shard, &probes, generation, depth).await;
            let may_hold = probed.map_err(|error| CompactorError::Shard { shard, error })?;
            found.extend(ids.iter().zip(may_hold).filter_map(|(id, is)| is.then_some(*id)));
        }
        Ok(found)
    }

    /// Drops the traces that have spans in `object` from `orphans`, and marks those that were
    /// sampled out of it.
    async fn search_object(
        &self,
        object: &ObjectMeta,
        is_home: bool,
        ids: Arc<[TraceId]>,
        mut orphans: OrphanTraces,
        tables_left: &mut usize,
    ) -> Result<OrphanTraces, CompactorError> {
        let entry = object.block(self.tenant).filter(|block| !block.has_only_logs());
        let (Some(entry), bucket) = (entry, &self.worker.bucket) else {
            return Ok(orphans);
        };
        let may_be_sampled = object.level > 0 && !self.spec.age.is_zero();
        if is_home || may_be_sampled && self.objects.len() <= REMOVAL_LISTS_MAX {
            let input = InputBlock::open(bucket, object.key, entry.clone()).await?;
            let removed = input.removed(bucket).await?;
            let filter = move || {
                let mut candidates = Vec::new();
                for id in ids.iter() {
                    let Some(cause) = orphans.get_mut(id) else { continue };
                    if removed.contains(id) {
                        *cause = OrphanCause::Sampled;
                    }
                    if input.may_hold(id) {
                        candidates.push(*id);
                    }
                }
                (input, candidates, orphans)
            };
            let (input, candidates, mut orphans) = self.worker.throttle.compute(filter).await?;
            if candidates.is_empty() || entry.spans == 0 {
                return Ok(orphans);
            }
            // A false positive of the filter would keep the same records in every check.
            let mut table = None;
            if *tables_left > 0 {
                *tables_left -= 1;
                self.worker.metrics.orphan_check_tables.inc();
                table = Some(input.trace_table(bucket).await?);
            }
            let confirm = move || {
                let has_spans =
                    |id: &&TraceId| table.as_ref().is_none_or(|table| table.find(id).is_some());
                for id in candidates.iter().filter(has_spans) {
                    orphans.remove(id);
                }
                orphans
            };
            return self.worker.throttle.compute(confirm).await;
        }
        if entry.splits > 0 {
            for id in self.worker.splits.split_ids(bucket, object.key, entry).await?.iter() {
                orphans.remove(id);
            }
        }
        Ok(orphans)
    }
}
