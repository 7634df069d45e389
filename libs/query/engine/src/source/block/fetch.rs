//! Reads traces from the pages of a block, a few at a time, so that a query does not hold more of
//! them than it needs.

use std::collections::BTreeSet;
use std::sync::Arc;

use clew_block::{AttributeSelection, Block};
use clew_model::{Trace, TraceId};

use super::pages::{first_trace_page, group_for_decoding, ordinal_in_page, trace_in_page};
use super::reader::BlockSource;
use crate::QueryError;
use crate::projection::Projection;

impl BlockSource {
    /// The traces with these ordinals, and with all attributes unless there is a projection.
    pub(super) async fn fetch_traces(
        &self,
        ordinals: &[u32],
        projection: Option<&Arc<Projection>>,
    ) -> Result<Vec<Trace>, QueryError> {
        let block = self.open_with_resources().await?.block;
        let first = |ordinal: &u32| Some((*ordinal, first_trace_page(block.pages(), *ordinal)?));
        let firsts: Vec<(u32, usize)> = ordinals.iter().filter_map(first).collect();
        let mut traces = Vec::with_capacity(ordinals.len());
        for group in group_for_decoding(&firsts.iter().map(|(_, page)| *page).collect()) {
            let of_group = firsts.iter().filter(|(_, page)| group.contains(page)).copied();
            traces.append(
                &mut self
                    .fetch_group(&block, of_group.collect(), group, projection.cloned())
                    .await?,
            );
        }
        Ok(traces)
    }

    /// The ordinal of each trace, or `None` if it has no spans in the block.
    pub(super) async fn find_traces(
        &self,
        ids: &[TraceId],
    ) -> Result<Vec<Option<u32>>, QueryError> {
        if self.cached_filter().is_some_and(|filter| !ids.iter().any(|id| filter.contains(id))) {
            return Ok(vec![None; ids.len()]);
        }
        let block = self.open_block().await?;
        let first_page = |id: &TraceId| {
            let possible = !self.is_deleted(id) && block.filter().contains(id);
            possible.then(|| block.pages().pages_for_trace(id).next()).flatten()
        };
        let firsts: Vec<Option<usize>> = ids.iter().map(first_page).collect();
        let mut found = vec![None; ids.len()];
        for group in group_for_decoding(&firsts.iter().flatten().copied().collect()) {
            let block = self.open_with_resources().await?.block;
            let _room = self.reserve_for_pages(&block, &group).await?;
            let pages = self.pages(&block, group).await?;
            for ((id, number), found) in ids.iter().zip(&firsts).zip(&mut found) {
                if let Some((number, page)) = number.and_then(|number| pages.get_key_value(&number))
                {
                    *found = ordinal_in_page(block.pages(), *number, page, id);
                }
            }
        }
        Ok(found)
    }

    /// The traces with these ordinals, given with their first pages, which are all in `group`.
    async fn fetch_group(
        &self,
        block: &Arc<Block>,
        firsts: Vec<(u32, usize)>,
        group: BTreeSet<usize>,
        projection: Option<Arc<Projection>>,
    ) -> Result<Vec<Trace>, QueryError> {
        let _room = self.reserve_for_pages(block, &group).await?;
        let mut pages = self.pages(block, group).await?;
        let id = |(ordinal, number): &(u32, usize)| {
            trace_in_page(block.pages(), *number, pages.get(number)?, *ordinal)
        };
        let ids: Vec<TraceId> = firsts.iter().filter_map(id).collect();
        let further: BTreeSet<usize> = ids
            .iter()
            .flat_map(|id| block.pages().pages_for_trace(id))
            .filter(|number| !pages.contains_key(number))
            .collect();
        let _more_room = self.reserve_for_pages(block, &further).await?;
        if !further.is_empty() {
            pages.append(&mut self.pages(block, further).await?);
        }
        let block = Arc::clone(block);
        self.compute(move || {
            let attributes =
                projection.as_ref().map_or(AttributeSelection::All, |of| of.attribute_selection());
            let mut traces = Vec::with_capacity(ids.len());
            for id in ids {
                let pages =
                    block.pages().pages_for_trace(&id).filter_map(|number| pages.get(&number));
                let trace = block.project_trace(&id, pages.map(Arc::as_ref), attributes)?;
                traces.extend(trace);
            }
            Ok(traces)
        })
        .await
    }
}
