//! Probes the former homes of [moved traces](crate::moved), and marks those that they may have.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use clew_catalog::{CatalogView, Generation};
use clew_cluster_client::{ProbeDepth, TraceProbe};
use clew_model::{TenantId, TimeInterval, TraceId};

use crate::IngesterError;
use crate::head::{HeadSegment, TenantTable};
use crate::moved::MovedTraceDetector;
use crate::shard::Shard;

/// For about this long, queries treat a new moved trace as split.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// The traces of one table in a round of probes.
struct ProbedTable {
    tenant: TenantId,
    table: Arc<TenantTable>,
    ids: Vec<TraceId>,
    /// The probes cover the spans below this row.
    rows: u32,
}

impl ProbedTable {
    fn new(tenant: TenantId, table: Arc<TenantTable>, depth: ProbeDepth) -> Option<ProbedTable> {
        let ids = table.moved.read().to_probe(depth);
        if ids.is_empty() {
            return None;
        }
        let rows = table.table.read().row_count();
        Some(ProbedTable { tenant, table, ids, rows })
    }

    fn probes(&self, detector: &MovedTraceDetector) -> Vec<TraceProbe> {
        let (homes, spans) = (detector.homes(&self.tenant), self.table.table.read());
        let mut probes = Vec::new();
        for extent in
            self.ids.iter().filter_map(|id| spans.trace_extent(spans.find(id)?, self.rows))
        {
            let (id, period) = (extent.id, TimeInterval { start: extent.start, end: extent.end });
            for shard in homes.former(id).collect::<BTreeSet<_>>() {
                probes.push(TraceProbe { shard, tenant: self.tenant.clone(), id, period });
            }
        }
        probes
    }
}

impl Shard {
    pub(crate) fn moved_trace_detector(&self) -> Option<MovedTraceDetector> {
        let topology = self.topology.borrow().clone();
        self.map_history.detector(self.shard, &topology.generations, &self.recent, &self.deps.clock)
    }

    /// Waits until this node knows the shard map of a view. A new leader has to mark every trace
    /// that the last one would have marked, because others rely on its responses to their probes.
    pub(crate) async fn confirm_shard_map(&self, view: &CatalogView) -> Result<(), IngesterError> {
        self.map_history.set_guessed(view.map_guessed);
        self.wait_for_generation(newest(&view.generations)).await
    }

    pub(crate) async fn wait_for_generation(&self, generation: u64) -> Result<(), IngesterError> {
        let mut topology = self.topology.clone();
        let known = topology.wait_for(|now| newest(&now.generations) >= generation);
        self.wait_for_read("the shard map", known).await
    }

    /// Rules out new moved traces, so that queries do not treat the whole head as split.
    pub(crate) async fn run_probe_loop(&self) -> Infallible {
        let mut topology = self.topology.clone();
        let mut confirmed = topology.borrow().generations.clone();
        // It only fails when the process ends.
        drop(topology.wait_for(|now| now.generations.len() > 1).await);
        loop {
            // Only a view tells whether a restore has guessed the new generations.
            let has_changed = topology.borrow().generations != confirmed;
            if has_changed && let Ok(view) = self.metastore.shards().await {
                self.map_history.set_guessed(view.map_guessed);
                confirmed = view.generations;
            }
            if let Err(error) = self.probe_homes(self.head.unflushed(), ProbeDepth::Memory).await {
                tracing::warn!(shard = self.shard.0, %error, "cannot check moved traces");
            }
            self.deps.clock.sleep(PROBE_INTERVAL).await;
        }
    }

    /// Marks the traces of a sealed segment that may have spans in a former home.
    pub(crate) async fn mark_moved_traces(
        &self,
        segment: &Arc<HeadSegment>,
    ) -> Result<(), IngesterError> {
        self.probe_homes(vec![segment.clone()], ProbeDepth::Bucket).await?;
        for (_, table) in segment.tables() {
            let ids: Vec<TraceId> = table.moved.read().undecided().collect();
            self.mark_split(&table, &ids);
        }
        Ok(())
    }

    async fn probe_homes(
        &self,
        segments: Vec<Arc<HeadSegment>>,
        depth: ProbeDepth,
    ) -> Result<(), IngesterError> {
        let Some(detector) = self.moved_trace_detector() else { return Ok(()) };
        let generation = detector.generation;
        let plan = move || {
            let tables = segments.iter().flat_map(|segment| segment.tables());
            let tables: Vec<_> = tables
                .filter_map(|(tenant, table)| ProbedTable::new(tenant, table, depth))
                .collect();
            let probes: Vec<_> = tables.iter().flat_map(|table| table.probes(&detector)).collect();
            (tables, probes)
        };
        let (tables, probes) = self.deps.tasks.urgent().compute(plan).await?;
        let found = self.peers.probe(probes, generation, depth).await;
        for ProbedTable { tenant, table, ids, rows } in tables {
            let mut moved = table.moved.write();
            for id in ids {
                moved.record_probe(id, rows, found.contains(&(tenant.clone(), id)));
            }
        }
        Ok(())
    }
}

fn newest(generations: &[Generation]) -> u64 {
    generations.last().map_or(0, |newest| newest.map.generation())
}
