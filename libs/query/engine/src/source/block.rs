//! A block in the bucket as a source. Nothing is read before it is needed. What was read and
//! verified once is shared through the cache in memory and, if there is one, the cache on disk.

mod cache;
mod candidate_spans;
mod counted_spans;
mod disk_cache;
mod fetch;
mod fragment_cache;
mod fragment_columns;
mod index;
mod logs;
mod metrics_cache;
mod open;
mod packed_pages;
mod page_budget;
mod pages;
mod projection;
mod read_ahead;
mod reader;
mod reads;
mod resources;
mod rollup;
mod rows;
mod rule_out;
mod scan;
mod scan_plan;
mod search_results;
mod shown_rows;
mod span_trees;
mod stored_values;
mod verified;

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use async_trait::async_trait;
use clew_block::{Block, BlockError, BlockSearcher, RowSet, SpanPage};
use clew_model::{TimeInterval, Trace, TraceId};
use clew_proto::query::v1::FoundTrace;
use clew_rollup::RollupOptions;
use clew_runtime::memory_budget;
use clew_traceql::plan::{AttributeScope, ScopedField};
use clew_traceql::value::Static;

pub use self::cache::BlockCache;
use self::cache::CachedPartKind;
pub use self::disk_cache::{DiskCache, DiskCacheOptions};
pub(crate) use self::metrics_cache::MetricsCacheSlot;
pub use self::reader::{BlockLocation, BlockReader, BlockSource};
use self::rows::BlockIndex;
use self::verified::VerifiedRowsCache;
use super::info::SourceInfo;
use crate::metrics::{MetricsPlan, SourceMetrics, StoredColumn, aggregate_source};
use crate::plan::SearchPlan;
use crate::projection::Projection;
use crate::rollup::{IndexRollup, RollupPlan, RollupSum, SourceSpanTrees, roll_up};
use crate::select::candidate_trace::CandidateTrace;
use crate::select::candidates::{SelectedTraces, TraceSelection, TraceTest};
use crate::select::{exact_rows, select};
use crate::source::SpanSource;
use crate::tags::{TagField, collect_long_values};
use crate::{QueryError, SplitSet};

/// Maximum number of values of one field that are read from the pages of a block.
const VALUES_MAX: usize = 100_000;

/// Removes the rows of deleted traces from `rows`, or from all rows if there are none given. `None`
/// if all rows remain.
fn without_deleted(
    index: &BlockSearcher,
    deleted: &[TraceId],
    rows: Option<RowSet>,
) -> Option<RowSet> {
    if deleted.is_empty() {
        return rows;
    }
    let traces = index.traces();
    let mut gone = RowSet::new();
    for id in deleted {
        if let Some(trace) = traces.find(id).and_then(|ordinal| traces.get(ordinal)) {
            gone.insert_range(trace.rows());
        }
    }
    if gone.is_empty() {
        return rows;
    }
    let mut rows = rows.unwrap_or_else(|| RowSet::from_range(0..traces.row_count()));
    rows.subtract(&gone);
    Some(rows)
}

#[async_trait]
impl SpanSource for BlockSource {
    fn info(&self) -> &SourceInfo {
        &self.info
    }

    fn as_block(&self) -> Option<&BlockSource> {
        Some(self)
    }

    fn reads(&self) -> u64 {
        self.reads.load(Ordering::Relaxed)
    }

    fn read_bytes(&self) -> u64 {
        self.read_bytes.load(Ordering::Relaxed)
    }

    async fn select(&self, selection: &Arc<TraceSelection>) -> Result<SelectedTraces, QueryError> {
        if Box::pin(self.is_ruled_out(selection)).await? {
            return Ok(SelectedTraces::default());
        }
        let index = self.borrow_index().await?;
        let verified = self.verify_conditions(&index, selection, selection.limit).await?;
        let (selection, deleted) = (Arc::clone(selection), Arc::clone(&self.block.deleted));
        let is_in_range = self.info.overlaps(selection.range);
        let chosen = move |index: &BlockSearcher| {
            let index = BlockIndex::verified(index, &verified, &deleted).with_overlap(is_in_range);
            select(&index, &selection)
        };
        self.look_up(&index, chosen).await
    }

    async fn build_results(
        &self,
        plan: &SearchPlan,
        matches: &Arc<RowSet>,
        ordinals: &[u32],
    ) -> Result<Vec<FoundTrace>, QueryError> {
        self.read_search_results(plan, matches, ordinals).await
    }

    async fn aggregate_metrics(&self, plan: &MetricsPlan) -> Result<SourceMetrics, QueryError> {
        if let Some(stored) = self.metrics_from_rollup(plan).await? {
            return Ok(stored);
        }
        let index = self.borrow_index().await?;
        let verified =
            Arc::new(self.verify_conditions(&index, plan.selection(), usize::MAX).await?);
        let counted_spans = self.counted_span_ids(plan).await?;
        let aggregate = |stored: Option<Vec<StoredColumn>>| {
            let (plan, deleted) = (plan.clone(), Arc::clone(&self.block.deleted));
            let (verified, counted_spans) = (Arc::clone(&verified), counted_spans.clone());
            self.look_up(&index, move |index: &BlockSearcher| {
                let index = BlockIndex::verified(index, &verified, &deleted);
                aggregate_source(&index, &plan, counted_spans.clone(), stored.as_deref())
            })
        };
        let metrics = aggregate(None).await??;
        if metrics.missing.is_empty() {
            return Ok(metrics);
        }
        let mut reservation = memory_budget::new_reservation();
        let stored = self.read_stored_values(&index.block, plan, metrics.missing, &mut reservation);
        aggregate(Some(stored.await?)).await?
    }

    async fn has_span_parts(&self) -> Result<bool, QueryError> {
        Ok(self.open_block().await?.has_zipkin_spans())
    }

    async fn roll_up(&self, plan: &RollupPlan, sum: &RollupSum) -> Result<IndexRollup, QueryError> {
        if let Some(stored) = self.add_stored_rollup(plan, sum).await? {
            return Ok(stored);
        }
        let usage = Box::pin(self.stored_usage(plan)).await?;
        let index = self.borrow_index().await?;
        let (plan, deleted) = (plan.clone(), Arc::clone(&self.block.deleted));
        let counted = move |index: &BlockSearcher| {
            let mut counted = roll_up(
                &BlockIndex::verified(index, &VerifiedRowsCache::default(), &deleted),
                &plan,
            )?;
            counted.rollup.add_usage(usage.clone());
            Ok(counted)
        };
        self.look_up(&index, counted).await
    }

    async fn span_trees(
        &self,
        ids: &SplitSet,
        options: &RollupOptions,
    ) -> Result<SourceSpanTrees, QueryError> {
        let block = self.open_block().await?;
        let ids = Vec::from_iter(ids.ids().iter().filter(|id| !self.is_deleted(id)));
        let fragments = self.find_fragments(&block, ids, None).await?;
        let stored = match fragments.is_empty() {
            true => None,
            false => self.stored_rollup_options(&block).await?,
        };
        match stored {
            // The root would count undecided traces by its own rules.
            Some(stored) if stored.rules != options.rules => {
                self.read_all_span_trees(&fragments, stored).await
            }
            _ => self.read_span_trees(&fragments, stored.as_ref().unwrap_or(options)).await,
        }
    }

    async fn fetch(&self, ordinals: &[u32]) -> Result<Vec<Trace>, QueryError> {
        self.fetch_traces(ordinals, None).await
    }

    async fn project(
        &self,
        ordinals: &[u32],
        projection: &Arc<Projection>,
    ) -> Result<Vec<Trace>, QueryError> {
        self.project_traces(ordinals, projection).await
    }

    async fn possible_traces(&self, ids: &SplitSet) -> Result<SplitSet, QueryError> {
        self.filter_traces(ids).await
    }

    async fn find(&self, ids: &[TraceId]) -> Result<Vec<Option<u32>>, QueryError> {
        self.find_traces(ids).await
    }

    fn logs(&self) -> Option<Arc<dyn SpanSource>> {
        Some(Arc::new(self.log_source()?))
    }

    async fn split_ids(&self) -> Result<Vec<TraceId>, QueryError> {
        if self.block.place.splits == 0 {
            return Ok(Vec::new());
        }
        let split = self.trace_ids().await?.split;
        let marked = split.ids().iter().copied();
        Ok(marked.filter(|id| !self.is_deleted(id)).collect())
    }

    async fn rootless_traces(
        &self,
        is_wanted: TraceTest,
    ) -> Result<Vec<CandidateTrace>, QueryError> {
        let list = move |index: &BlockSearcher| {
            let rootless =
                (0..).zip(index.traces().entries()).filter(|(_, it)| it.root().is_none());
            let traces = rootless.map(|(ordinal, it)| CandidateTrace::new(ordinal, &it.extent()));
            Ok(Box::<[CandidateTrace]>::from_iter(traces))
        };
        // Cached, because most searches ask, however little else they read.
        let read = async {
            let traces = self.look_up(&self.borrow_trace_table().await?, list).await?;
            let bytes = size_of_val(&*traces);
            Ok((traces, bytes))
        };
        let traces = self.get_or_load_part(CachedPartKind::RootlessTraces, read).await?;
        let is_listed = |trace: &&CandidateTrace| is_wanted(trace) && !self.is_deleted(&trace.id);
        Ok(traces.iter().filter(is_listed).copied().collect())
    }

    async fn tag_names(
        &self,
        scope: Option<AttributeScope>,
    ) -> Result<Vec<(AttributeScope, Arc<str>)>, QueryError> {
        let read = async {
            let names =
                self.look_up(&self.borrow_index().await?, |index| index.tag_names(None)).await?;
            let bytes = names.iter().map(|name| size_of_val(name) + name.name.len()).sum();
            Ok((names.into_boxed_slice(), bytes))
        };
        let names = self.get_or_load_part(CachedPartKind::TagNames, read).await?;
        let of_scope = names.iter().filter(|name| scope.is_none_or(|scope| name.scope == scope));
        Ok(of_scope.map(|name| (name.scope, Arc::clone(&name.name))).collect())
    }

    async fn tag_values(
        &self,
        field: &TagField,
        within: Option<&Arc<TraceSelection>>,
    ) -> Result<Option<Vec<Static>>, QueryError> {
        let index = self.borrow_index().await?;
        let (fields, within) = (field.fields(), within.cloned());
        let deleted = Arc::clone(&self.block.deleted);
        let values = move |index: &BlockSearcher| {
            let rows = match &within {
                None => None,
                Some(selection) => match exact_rows(&BlockIndex::stored(index), selection)? {
                    None => return Ok(None),
                    rows => rows,
                },
            };
            let rows = without_deleted(index, &deleted, rows);
            let mut values = Vec::new();
            let mut long = Vec::new();
            for field in &fields {
                let end = index.tag_values(field, rows.as_ref(), &mut |found| {
                    values.push(found.value);
                    ControlFlow::Continue(())
                })?;
                long.push((field.clone(), end.long_values));
            }
            Ok(Some((values, long)))
        };
        let found = self.look_up(&index, values).await?;
        let Some((mut values, long)) = found else { return Ok(None) };
        for (field, rows) in long {
            self.long_values(&field, &rows, &mut values).await?;
        }
        Ok(Some(values))
    }
}

impl BlockSource {
    pub(crate) fn is_open(&self) -> bool {
        self.is_cached(CachedPartKind::Block)
    }

    /// Reads what [selecting](SpanSource::select) traces begins with. This is only an optimization.
    pub(crate) async fn open(&self, selection: &TraceSelection) {
        // The operation that needs the block tries again, and reports the error.
        match selection.needs_span_values() {
            true => drop(self.open_around_resources().await),
            false => drop(self.open_block().await),
        }
    }

    /// The period from which sampling may have removed traces, if the block was sampled.
    ///
    /// # Errors
    /// [`QueryError`] if its footer cannot be read.
    pub async fn thinned_period(&self) -> Result<Option<TimeInterval>, QueryError> {
        // Only merges sample.
        if self.block.flush.is_some() {
            return Ok(None);
        }
        let block = self.open_block().await?;
        let meta = &block.footer().compaction_meta;
        Ok(meta.is_downsampled.then(|| self.block.place.period_until(meta.arrived)))
    }

    /// The downsampling weight of each trace. Empty if all are 1.
    pub(super) async fn weights(&self, ids: Vec<TraceId>) -> Result<Vec<u64>, QueryError> {
        if ids.is_empty() || !self.open_block().await?.footer().compaction_meta.is_downsampled {
            return Ok(Vec::new());
        }
        let index = self.borrow_index().await?;
        let weights = move |index: &BlockSearcher| {
            let table = index.traces();
            let weight = |id| table.find(id).map_or(1, |ordinal| table.weight(ordinal));
            Ok(ids.iter().map(weight).collect())
        };
        self.look_up(&index, weights).await
    }

    /// Values that are too long or too rare to be in the index.
    async fn long_values(
        &self,
        field: &ScopedField,
        rows: &RowSet,
        values: &mut Vec<Static>,
    ) -> Result<(), QueryError> {
        let block = self.open_with_resources().await?.block;
        let mut wanted = BTreeSet::new();
        let mut next = rows.first_at_or_after(0);
        while let Some(row) = next {
            let Some(page) = block.pages().page_of_row(row) else { break };
            wanted.insert(page);
            let entry = &block.pages().entries()[page];
            next = rows.first_at_or_after(entry.first_row.saturating_add(entry.rows.max(1)));
        }
        for page in wanted {
            // A response holds fewer values than this, so the caller truncates the list anyway.
            if values.len() >= VALUES_MAX {
                return Ok(());
            }
            let pages = self.pages(&block, BTreeSet::from([page])).await?;
            let (block, rows, field) = (Arc::clone(&block), rows.clone(), field.clone());
            let of_pages = move || {
                let mut values = Vec::new();
                for page in pages.values() {
                    values_in_page(&block, page, &rows, &field, &mut values)?;
                }
                Ok(values)
            };
            values.append(&mut self.compute(of_pages).await?);
        }
        Ok(())
    }
}

/// The distinct values of a field on some rows of a page.
fn values_in_page(
    block: &Block,
    page: &SpanPage,
    rows: &RowSet,
    field: &ScopedField,
    values: &mut Vec<Static>,
) -> Result<(), BlockError> {
    if let ScopedField::Attribute(AttributeScope::Span, name) = field {
        let mut texts = BTreeSet::new();
        page.visit_texts(name, rows, block.records(), |text| {
            if !texts.contains(text) {
                texts.insert(Arc::<str>::from(text));
            }
        });
        values.extend(texts.into_iter().map(Static::String));
        return Ok(());
    }
    for span in page.spans(rows.range(page.rows()), block.records())? {
        // Only the span matters: its values do not depend on the trace ID.
        collect_long_values(&Trace { id: TraceId([0; 16]), spans: vec![span] }, field, values);
    }
    Ok(())
}
