//! Looks up the log records of a block, which are in a nested block.

use std::sync::Arc;

use clew_block::BlockSearcher;

use super::index::BorrowedIndex;
use super::reader::BlockSource;
use super::rows::BlockIndex;
use super::verified::VerifiedRowsCache;
use crate::logs::{JoinedLogs, LogMatches};
use crate::{LogPlan, QueryError};

impl BlockSource {
    /// `None` if the block has no records. The caller needs only `limit` matching traces.
    pub(super) async fn join_logs(
        &self,
        spans: &BorrowedIndex,
        plan: &Arc<LogPlan>,
        limit: usize,
    ) -> Result<Option<Arc<JoinedLogs>>, QueryError> {
        let Some(logs) = self.log_source() else { return Ok(None) };
        let (index, selection) = (logs.borrow_index().await?, Arc::new(plan.selection()));
        let known =
            logs.scan_conditions(&index, &selection, VerifiedRowsCache::default(), limit).await?;
        let (plan, deleted) = (Arc::clone(plan), Arc::clone(&self.block.deleted));
        let find = move |index: &BlockSearcher| {
            let parent = |row| index.columns().absent_parent(row);
            LogMatches::find(&BlockIndex::verified(index, &known, &deleted), &plan, parent)
        };
        let matches = logs.look_up(&index, find).await?;
        self.look_up(spans, move |spans| {
            Ok(Some(Arc::new(matches.join(&BlockIndex::stored(spans)))))
        })
        .await
    }
}
