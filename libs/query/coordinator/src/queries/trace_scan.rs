//! Reads many whole traces by their IDs, in bounded memory. They are examples, so of a trace that a
//! failover has divided, the part in its home shard may have to do.

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use clew_model::{TenantId, TimeRange, Trace, TraceId};
use clew_runtime::ServiceError;

use crate::coordinator::QueryCoordinator;
use crate::error::ReadResult;
use crate::fanout::scope::QueryScope;
use crate::partial::missing::MissingSources;
use crate::run::SnapshotRead;
use crate::snapshot::selection::ShardSelection;
use crate::split::batches::PendingSplitTraces;
use crate::split::logs::LogAttachment;

/// Fetches traces a batch at a time, and keeps only what `extract` returns for each.
struct TraceScan<F> {
    ids: Vec<TraceId>,
    range: TimeRange,
    extract: Arc<F>,
    logs: Option<LogAttachment>,
    is_homes_only: bool,
}

/// What was extracted for one tenant, and the traces that other shards may have.
type ScannedTraces<T> = (Vec<T>, BTreeSet<TraceId>);

#[async_trait]
impl<T, F> SnapshotRead for TraceScan<F>
where
    T: Send + 'static,
    F: Fn(&Trace) -> Vec<T> + Send + Sync + 'static,
{
    type Value = ScannedTraces<T>;

    fn shards(&self) -> ShardSelection<'_> {
        match self.is_homes_only {
            true => ShardSelection::Homes(&self.ids, self.range),
            false => ShardSelection::All,
        }
    }

    async fn read(
        &self,
        scope: QueryScope<'_>,
        missing: &mut MissingSources,
    ) -> ReadResult<ScannedTraces<T>> {
        let mut elsewhere =
            BTreeSet::from_iter(scope.snapshot.shards.iter().flat_map(|_| &self.ids).copied());
        let (mut pending, mut found) =
            (PendingSplitTraces::new(&self.ids).with_logs(self.logs), Vec::new());
        while let Some(batch) = scope.next_whole_traces(&mut pending, missing).await? {
            batch.traces.iter().for_each(|trace| _ = elsewhere.remove(&trace.id));
            let extract = Arc::clone(&self.extract);
            let scan = move || {
                // The closure owns the reservations of the traces, too.
                let batch = &batch;
                batch.traces.iter().flat_map(|trace| extract(trace)).collect::<Vec<T>>()
            };
            found.extend(scope.context.compute(scan).await?);
        }
        Ok((found, elsewhere))
    }
}

impl QueryCoordinator {
    /// What `extract` returns for each of some traces. Those that cannot be read are left out.
    pub async fn scan_traces<T: Send + 'static>(
        &self,
        tenants: &[TenantId],
        ids: Vec<TraceId>,
        range: TimeRange,
        extract: impl Fn(&Trace) -> Vec<T> + Send + Sync + 'static,
    ) -> Result<Vec<T>, ServiceError> {
        self.run_trace_scan(tenants, ids, range, None, extract).await
    }

    /// The same, with the log records of each trace as events.
    pub async fn scan_traces_with_logs<T: Send + 'static>(
        &self,
        tenants: &[TenantId],
        ids: Vec<TraceId>,
        range: TimeRange,
        extract: impl Fn(&Trace) -> Vec<T> + Send + Sync + 'static,
    ) -> Result<Vec<T>, ServiceError> {
        self.run_trace_scan(tenants, ids, range, Some(LogAttachment::ForReaders), extract).await
    }

    async fn run_trace_scan<T: Send + 'static>(
        &self,
        tenants: &[TenantId],
        mut ids: Vec<TraceId>,
        range: TimeRange,
        logs: Option<LogAttachment>,
        extract: impl Fn(&Trace) -> Vec<T> + Send + Sync + 'static,
    ) -> Result<Vec<T>, ServiceError> {
        ids.sort_unstable();
        ids.dedup();
        let (extract, mut found) = (Arc::new(extract), Vec::new());
        let mut scan = TraceScan { ids, range, logs, extract, is_homes_only: tenants.len() == 1 };
        while !scan.ids.is_empty() {
            let (of_tenants, _missing) = self.run(tenants, range, &scan).await?;
            (scan.ids, scan.is_homes_only) = (Vec::new(), false);
            for (extracted, elsewhere) in of_tenants {
                found.extend(extracted);
                scan.ids.extend(elsewhere);
            }
        }
        Ok(found)
    }
}
