//! Finds the traces without any span whose log records match a deletion. No search returns them.
//! Each record is judged as its carrier: a span with its resource, and itself as the only event.

use std::collections::BTreeSet;

use async_trait::async_trait;
use clew_engine::SearchPage;
use clew_model::{TenantId, TimeRange, TraceId};
use clew_runtime::ServiceError;

use super::deletion::BATCH_TRACES;
use crate::coordinator::QueryCoordinator;
use crate::error::ReadResult;
use crate::fanout::leaf_query::{FetchDetail, FetchLeafQuery, SplitIdsLeafQuery};
use crate::fanout::scope::QueryScope;
use crate::partial::missing::{MissingSources, require_complete};
use crate::progress::SearchProgress;
use crate::queries::search::SearchRead;
use crate::request::SearchRequest;
use crate::run::SnapshotRead;
use crate::snapshot::selection::ShardSelection;

/// The number of traces whose spans are looked for at once.
const FETCH_TRACES: usize = 256;

impl QueryCoordinator {
    /// At least a batch of these traces, if there are that many. Those `with_spans` need no check.
    pub(super) async fn find_orphan_logs(
        &self,
        tenant: &TenantId,
        search: &SearchRequest,
        with_spans: &[TraceId],
    ) -> Result<Vec<TraceId>, ServiceError> {
        let read = OrphanLogSearch { search, with_spans };
        let range = search.range.unwrap_or(TimeRange::ALL);
        let (found, missing) = self.run(std::slice::from_ref(tenant), range, &read).await?;
        require_complete(&missing)?;
        Ok(found.concat())
    }
}

struct OrphanLogSearch<'a> {
    search: &'a SearchRequest,
    with_spans: &'a [TraceId],
}

#[async_trait]
impl SnapshotRead for OrphanLogSearch<'_> {
    type Value = Vec<TraceId>;

    async fn read(
        &self,
        scope: QueryScope<'_>,
        missing: &mut MissingSources,
    ) -> ReadResult<Vec<TraceId>> {
        let logs = scope.snapshot.logs();
        let of_logs = scope.with_snapshot(&logs);
        let lists =
            of_logs.query_leaves(&of_logs.marked_blocks(), &SplitIdsLeafQuery, missing).await?;
        let mut detached: BTreeSet<TraceId> = lists.into_iter().flatten().collect();
        for id in self.with_spans {
            detached.remove(id);
        }
        let (mut orphans, mut page) = (Vec::new(), SearchPage::default());
        let limit = u32::try_from(BATCH_TRACES).unwrap_or(u32::MAX);
        while !detached.is_empty() && orphans.len() < BATCH_TRACES {
            let search = &SearchRequest {
                limit,
                spans_per_spanset: 1,
                page: Some(page),
                ..self.search.clone()
            };
            let plan = &search.plan(&scope.context.config.query)?;
            if plan.is_empty() {
                break;
            }
            let read = SearchRead {
                selectors: &[],
                time_limit: None,
                plan,
                search,
                progress: &SearchProgress::default(),
                shards: ShardSelection::All,
            };
            let remaining = of_logs.with_range(search.remaining_range());
            let found = read.read(remaining, missing).await?.response.traces;
            let ids = found.iter().filter_map(|trace| TraceId::from_wire(&trace.trace_id));
            let mut ids: Vec<TraceId> = ids.filter(|id| detached.remove(id)).collect();
            ids.sort_unstable();
            for ids in ids.chunks(FETCH_TRACES) {
                let fetch = FetchLeafQuery { ids, detail: FetchDetail::Spans };
                let spans = scope.with_range(TimeRange::ALL).gather_fragments(fetch, missing);
                let spans = spans.await?.traces;
                orphans.extend(ids.iter().filter(|id| spans.iter().all(|trace| trace.id != **id)));
            }
            page.after = found.get(BATCH_TRACES - 1).and_then(|last| page.order.position(last));
            if page.after.is_none() {
                break;
            }
        }
        Ok(orphans)
    }
}
