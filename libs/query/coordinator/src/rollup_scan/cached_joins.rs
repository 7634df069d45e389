//! Joins the split traces that a checkpoint lacks once, and not once per query.
//!
//! A shard's traces are joined with all details, and each query selects from the result. If some have
//! continued since, they are joined at the new cut, and their join at the earlier cut is undone.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_engine::{PartialRollup, RollupPlan, SplitSet};
use clew_model::{TimeRange, TraceId, UnixNanos};
use clew_proto::query::v1::{Cut, Inspected};
use clew_rollup::{FamilySet, RollupSelection, SeriesFamily};
use clew_runtime::memory_budget;
use futures::stream::{self, StreamExt};

use super::split_traces::SplitTraceCounter;
use super::trace_versions::differing;
use crate::error::{ReadError, ReadResult};
use crate::fanout::join_cache::{JoinKey, JoinedTraces};
use crate::fanout::scope::QueryScope;
use crate::partial::missing::MissingSources;

/// Number of shards whose traces are joined concurrently. With fewer, a cold query of many shards is slow.
const SHARDS_AT_ONCE: usize = 16;

/// The plan whose result is cached. Most queries share one, but operations alone need fewer sources,
/// and failures need decoded traces.
fn with_all_details(plan: &RollupPlan) -> RollupPlan {
    let families = match plan.selection() {
        selection if selection.is_span_local() || plan.counts_failures() => selection.families,
        _ => FamilySet::OF_TRACES.without(SeriesFamily::Failures),
    };
    plan.with_selection(RollupSelection { families, ..RollupSelection::STORED }).with_split([])
}

impl SplitTraceCounter<'_> {
    /// Counts the split traces that lie within one shard, and removes them from `partial.split`.
    pub(super) async fn add_cached_joins(
        self,
        mut partial: PartialRollup,
        deferred: &SplitSet,
    ) -> ReadResult<PartialRollup> {
        let joins = self.traces_by_shard(&partial.split, deferred).await?.into_iter();
        let joins = Vec::from_iter(joins.map(|(cut, ids)| {
            Box::pin(async move { (self.select_from_shard(cut, &ids).await, ids) })
        }));
        let mut joins = stream::iter(joins).buffer_unordered(SHARDS_AT_ONCE);
        let (mut joined, mut reservation) = (Vec::new(), memory_budget::new_reservation());
        while let Some((part, ids)) = joins.next().await {
            let Some(part) = part? else { continue };
            joined.extend(ids.ids());
            let add = move || {
                partial.merge(part);
                (partial.bytes(), partial)
            };
            let bytes;
            (bytes, partial) = self.scope.context.compute(add).await?;
            reservation.set(bytes).await?;
        }
        let joined = SplitSet::from_iter(joined);
        partial.split.retain(|id| !joined.contains(id));
        Ok(partial)
    }

    /// Those of the traces that are only in their home shard, by the cut through that.
    async fn traces_by_shard(
        self,
        ids: &[TraceId],
        deferred: &SplitSet,
    ) -> ReadResult<Vec<(Cut, SplitSet)>> {
        let QueryScope { context, snapshot, .. } = self.scope;
        if ids.is_empty() || snapshot.cuts.is_empty() {
            return Ok(Vec::new());
        }
        let missing = &mut MissingSources::default();
        let away = self.scope.cross_shard_traces(missing).await?.union(deferred);
        let (generations, now) = (&snapshot.view.generations, UnixNanos(u64::MAX));
        let ring = context.snapshots.rings.in_use_since(generations, &snapshot.tenant, now).pop();
        let Some(ring) = ring.filter(|_| missing.is_empty()) else { return Ok(Vec::new()) };
        let mut homes: BTreeMap<u32, Vec<TraceId>> = BTreeMap::new();
        for id in ids.iter().filter(|id| !away.contains(id)) {
            homes.entry(ring.candidate_shards(*id).home.0).or_default().push(*id);
        }
        let with_traces = |cut: &Cut| Some((*cut, homes.remove(&cut.shard)?.into_iter().collect()));
        Ok(snapshot.cuts.iter().filter_map(with_traces).collect())
    }

    /// What the plan selects of the join. `None` if that is incomplete, or too large with all details.
    async fn select_from_shard(
        self,
        cut: Cut,
        ids: &SplitSet,
    ) -> ReadResult<Option<PartialRollup>> {
        let QueryScope { context, snapshot, .. } = self.scope;
        let mut blocks = snapshot.blocks_with_spans_or_logs(TimeRange::ALL);
        blocks.retain(|block| block.object.shard().0 == cut.shard);
        let plan = &with_all_details(self.plan);
        let key = JoinKey::new(&snapshot.tenant, plan, cut, &blocks);
        let shard = snapshot.with_sources(blocks, |shard| shard == cut.shard);
        let scope = self.scope.with_snapshot(&shard).with_range(TimeRange::ALL);
        let updated = SplitTraceCounter { scope, plan }.update(key, cut, ids).await;
        let (joined, inspected) = match updated {
            Ok(Some(joined)) => joined,
            Err(ReadError::Failed(error)) if memory_budget::is_too_large(&error) => {
                return Ok(None);
            }
            other => return other.map(|_| None),
        };
        let selection = self.plan.selection().clone();
        let select = move || PartialRollup {
            rollup: joined.change.rollup.select(&selection),
            retracted: joined.change.retracted.select(&selection),
            split: Vec::new(),
            inspected,
        };
        Ok(Some(context.compute(select).await?))
    }

    /// Updates the cached join of one shard to `cut`. Returns it, and how much was read for it.
    async fn update(
        self,
        key: JoinKey,
        cut: Cut,
        ids: &SplitSet,
    ) -> ReadResult<Option<(Arc<JoinedTraces>, Inspected)>> {
        let QueryScope { context, snapshot, .. } = self.scope;
        let missing = &mut MissingSources::default();
        let versions = self.versions(ids, missing).await?;
        let known = context.joins.get(&key).filter(|_| missing.is_empty());
        if let Some(known) = known.as_ref().filter(|known| known.versions == versions) {
            return Ok(Some((Arc::clone(known), Inspected::default())));
        }
        // Undoing a join costs as much as the join.
        let known = known
            .map(|known| (differing(&known.versions, &versions), known))
            .filter(|(outdated, known)| 2 * outdated.ids().len() < known.versions.len());
        let new = differing(&versions, known.as_ref().map_or(&[], |(_, known)| &known.versions));
        let (mut change, mut reservation) = self.join(&new, missing).await?;
        if let Some((outdated, known)) = known {
            let earlier = snapshot.with_cuts(vec![known.cut]);
            let earlier = SplitTraceCounter { scope: self.scope.with_snapshot(&earlier), ..self };
            let (mut undone, _reservation) = earlier.join(&outdated, missing).await?;
            reservation.grow(known.change.bytes()).await?;
            let add = move || {
                std::mem::swap(&mut undone.rollup, &mut undone.retracted);
                change.merge(undone);
                // First, so that failures which stay as they were keep their exemplars.
                change.rollup.cancel_equal_cells(&mut change.retracted);
                change.merge(PartialRollup {
                    inspected: Inspected::default(),
                    ..known.change.clone()
                });
                change
            };
            change = context.compute(add).await?;
        }
        if !missing.is_empty() {
            return Ok(None);
        }
        let inspected = change.inspected;
        let joined = Arc::new(JoinedTraces { cut, versions, change });
        context.joins.insert(key, Arc::clone(&joined));
        Ok(Some((joined, inspected)))
    }
}
