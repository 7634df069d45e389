//! Pairs the spans of a head with its log records.

use std::sync::Arc;

use clew_block::SpanTable;
use clew_model::TraceId;

use super::{TableSnapshot, TableSource};
use crate::QueryError;
use crate::logs::LogMatches;
use crate::select::candidates::TraceSelection;

impl TableSource {
    /// Adds the table with the carriers from the same entries.
    #[must_use]
    pub fn with_logs(self, logs: TableSource) -> TableSource {
        let logs = TableSource { spans: Some(Arc::new(self.clone())), ..logs };
        TableSource { logs: Some(Arc::new(logs)), ..self }
    }

    /// See [`SpanSource::logs`](crate::SpanSource::logs).
    pub fn log_source(&self) -> Option<&Arc<TableSource>> {
        self.logs.as_ref()
    }

    /// `None` if there are no records, or the selection depends on none.
    pub(super) async fn match_logs(
        &self,
        selection: &TraceSelection,
    ) -> Result<Option<LogMatches>, QueryError> {
        let Some((logs, plan)) = self.logs.as_ref().zip(selection.logs.clone()) else {
            return Ok(None);
        };
        let find = move |table: &SpanTable, rows_max| {
            let parent = |row| Some(table.row_summary(row)?.parent_id);
            LogMatches::find(&TableSnapshot::new(table, rows_max), &plan, parent)
        };
        logs.compute(find).await.map(Some)
    }

    /// The traces of these carriers that are not in `spans`, ascending.
    pub(super) async fn detached_ids(
        &self,
        spans: &TableSource,
    ) -> Result<Vec<TraceId>, QueryError> {
        let list = |table: &SpanTable, rows_max| {
            let is_visible = |trace: &u32| table.rows_of_trace(*trace, rows_max).next().is_some();
            let traces = (0..table.trace_count()).take_while(is_visible);
            Ok(Vec::from_iter(traces.filter_map(|trace| table.trace_id(trace))))
        };
        let mut ids = self.compute(list).await?;
        let without_spans = move |table: &SpanTable, rows_max| {
            ids.retain(|id| !table.has_trace(id, rows_max));
            ids.sort_unstable();
            Ok(ids)
        };
        spans.compute(without_spans).await
    }
}
