//! Decides when a merged trace is no longer marked as split: once no other source can have spans of
//! it.
//!
//! A fragment is marked if other spans of its trace were written earlier or elsewhere. Later
//! fragments have marks of their own. So a joined trace is complete if this shard is its home, no
//! other block of the shard from about the same time contains it, and neither does a shard that was
//! or became its home at about that time. If anything is unknown, the mark stays.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use clew_block::{SplitIds, TraceFilter};
use clew_catalog::{Generation, JobSpec};
use clew_cluster_client::{ProbeDepth, TraceProbe};
use clew_model::{TenantId, TimeInterval, TraceId, inject_bug};
use clew_ring::{ShardId, TenantRing};

use crate::CompactorError;
use crate::compactor::CompactionWorker;
use crate::context::MergeContext;
use crate::pages::InputBlock;

impl CompactionWorker {
    /// The generations of the shard map, if the job may clear marks. The topology may lack the one
    /// because of which a trace was marked.
    pub(crate) async fn confirmed_generations(&self, spec: &JobSpec) -> Vec<Generation> {
        let has_marks = spec.inputs.iter().flat_map(|input| &input.tenants).any(|b| b.splits > 0);
        if !has_marks || spec.neighbours.is_none() {
            return Vec::new();
        }
        let view = self.metastore.catalog().shards().await;
        view.map(|view| view.generations).unwrap_or_else(|error| {
            tracing::info!(job = %spec.job, %error, "cannot read the shard map, so all marks stay");
            Vec::new()
        })
    }
}

/// Tells whether a tenant's marked traces may have spans outside of the job's inputs.
#[derive(Default)]
pub(crate) struct SplitTraceDetector {
    /// The marked traces that have none.
    complete: BTreeSet<TraceId>,
}

impl SplitTraceDetector {
    /// Looks for the marked traces in the blocks around the inputs, and in their other homes.
    pub(crate) async fn load(
        context: &MergeContext<'_>,
        spec: &JobSpec,
        tenant: &TenantId,
        inputs: &[InputBlock],
    ) -> Result<SplitTraceDetector, CompactorError> {
        let has_marks = inputs.iter().any(|input| input.entry.splits > 0);
        let Some(newest) = context.generations.last().filter(|_| has_marks) else {
            return Ok(SplitTraceDetector::default());
        };
        let Some(filters) = neighbour_filters(context, spec, tenant).await else {
            return Ok(SplitTraceDetector::default());
        };
        let marks = InputMarks::new(context, spec, tenant, inputs);
        let plan = move || {
            let mut ids = marks.traces_at_home();
            ids.retain(|id| !filters.iter().any(|filter| filter.contains(id)));
            (marks.probes(&ids), ids)
        };
        let (probes, mut complete) = context.throttle.compute(plan).await?;
        inject_bug!("bug::merge_without_probe", let probes = Vec::new());
        let generation = newest.map.generation();
        for (_, id) in context.shards.probe(probes, generation, ProbeDepth::Bucket).await {
            complete.remove(&id);
        }
        Ok(SplitTraceDetector { complete })
    }

    /// Whether there may be spans of a marked trace elsewhere.
    pub(crate) fn may_hold(&self, id: &TraceId) -> bool {
        !self.complete.contains(id)
    }
}

async fn neighbour_filters(
    context: &MergeContext<'_>,
    spec: &JobSpec,
    tenant: &TenantId,
) -> Option<Vec<Arc<TraceFilter>>> {
    let mut filters = Vec::new();
    for object in spec.neighbours.as_ref()? {
        let Some(entry) = object.block(tenant) else { continue };
        match InputBlock::open(context.bucket, object.key, entry.clone()).await {
            Ok(opened) => filters.push(Arc::clone(opened.block.filter())),
            Err(error) => {
                tracing::info!(object = %object.key, %error, "cannot read a neighbouring block");
                return None;
            }
        }
    }
    Some(filters)
}

/// The marks in a tenant's input blocks, and the homes that their traces have had.
struct InputMarks {
    shard: ShardId,
    tenant: TenantId,
    /// Covers the spans of all blocks.
    period: TimeInterval,
    /// The marks of each block, and the time of its last span.
    blocks: Vec<(Arc<SplitIds>, u64)>,
    /// The ring of each generation that matters, and the time until which it was in use.
    rings: Vec<(TenantRing, u64)>,
}

impl InputMarks {
    fn new(
        context: &MergeContext<'_>,
        spec: &JobSpec,
        tenant: &TenantId,
        inputs: &[InputBlock],
    ) -> InputMarks {
        let entries = || inputs.iter().map(|input| &input.entry).filter(|entry| entry.spans > 0);
        let period = TimeInterval {
            start: entries().map(|entry| entry.min_time.0).min().unwrap_or(0),
            end: entries().map(|entry| entry.time_bound().0).max().unwrap_or(0),
        };
        // The clocks of senders may be ahead.
        let oldest = spec.inputs.iter().map(|input| input.data_at.0).fold(period.start, u64::min);
        let (mut rings, mut used_until) = (Vec::new(), u64::MAX);
        for generation in context.generations.iter().rev() {
            rings.push((
                context.rings.for_generation(&generation.map).tenant(tenant, 0),
                used_until,
            ));
            if generation.switched_by(context.config.trace_horizon.0).0 < oldest {
                break;
            }
            used_until = generation.switched_by(Duration::ZERO).0;
        }
        let marks =
            |input: &InputBlock| (Arc::clone(input.block.split_ids()), input.entry.time_bound().0);
        let blocks = inputs.iter().map(marks).collect();
        InputMarks { shard: spec.shard, tenant: tenant.clone(), period, blocks, rings }
    }

    /// The traces whose home was this shard at the time of their marked spans. For all others, a
    /// later fragment in their home would not look here.
    fn traces_at_home(&self) -> BTreeSet<TraceId> {
        let (mut at_home, mut away) = (BTreeSet::new(), BTreeSet::new());
        for (marks, end) in &self.blocks {
            for id in marks.ids() {
                let mut rings = self.rings.iter().filter(|(_, used_until)| end <= used_until);
                if rings.any(|(ring, _)| ring.candidate_shards(*id).home == self.shard) {
                    at_home.insert(*id);
                } else {
                    away.insert(*id);
                }
            }
        }
        &at_home - &away
    }

    /// A probe for each other home of the traces.
    fn probes(&self, ids: &BTreeSet<TraceId>) -> Vec<TraceProbe> {
        let mut probes = Vec::new();
        for &id in ids {
            let homes = self.rings.iter().map(|(ring, _)| ring.candidate_shards(id).home);
            for shard in homes.filter(|home| *home != self.shard).collect::<BTreeSet<_>>() {
                probes.push(TraceProbe {
                    shard,
                    tenant: self.tenant.clone(),
                    id,
                    period: self.period,
                });
            }
        }
        probes
    }
}
