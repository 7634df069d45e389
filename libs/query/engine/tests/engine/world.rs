//! Scatters the spans of some traces over heads and blocks, with a minimal root that queries
//! leaves.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use clew_block::{Block, BlockMerger, BlockWriter, MergeStep, SpanTable, TraceFlags};
use clew_bucket::Bucket;
use clew_engine::{
    BlockCache, BlockReader, FetchedTraces, MetricsPlan, PartialMetrics, PartialRollup, Projection,
    QueryEngine, QueryError, QueryLimits, RollupPlan, SearchPlan, SpanSource, SplitCandidateQueue,
    TableSource, count_span_trees, decode_ids, encode_ids, encode_rollup_options,
    merge_projections, merge_search,
};
use clew_model::{Trace, TraceId};
use clew_proto::query::v1::{FetchRequest, MetricsRequest, SearchRequest, SearchResponse};
use clew_rollup::{Rollup, RollupFormat, RollupSelection};
use clew_runtime::Deps;
use clew_traceql::series::StepSeries;
use parking_lot::RwLock;
use proptest::prelude::*;

use super::fixture::{complete, encode_block, meta, options, put_block, put_bytes};
use super::spans::{SpanModel, TraceModel, encode, later_span, traces};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SourceModel {
    Sealed,
    Active,
    Block,
    /// A block that was merged from two.
    Merged,
}

/// Traces, sources, and how often each span is stored where.
#[derive(Debug, Clone)]
pub struct Layout {
    pub traces: Vec<TraceModel>,
    pub source_models: Vec<(SourceModel, usize)>,
    /// For each trace and span, the number of copies in each source.
    copies: Vec<Vec<Vec<u8>>>,
    /// Whether blocks have rollups, except for one. Those of earlier releases have none.
    pub rollups: bool,
}

/// Number of leaves that the sources are spread over.
const LEAVES: usize = 2;

pub fn layouts() -> impl Strategy<Value = Layout> {
    let source =
        vec![SourceModel::Sealed, SourceModel::Active, SourceModel::Block, SourceModel::Merged];
    let source = prop::sample::select(source);
    let source_models = prop::collection::vec((source, 0..LEAVES), 1..5);
    (traces(), source_models).prop_flat_map(|(traces, source_models)| {
        let count = source_models.len();
        // Most spans are stored once, in the home source of their trace. The others are anywhere,
        // some of them twice.
        let stray = prop_oneof![4 => Just(0u8), 2 => Just(1), 1 => Just(2)];
        let stray = prop::collection::vec(stray, count);
        let copies: Vec<_> = traces
            .iter()
            .map(|trace| {
                let stays = prop::bool::weighted(0.6);
                (0..count, prop::collection::vec((stays, stray.clone()), trace.spans.len()))
                    .prop_map(move |(home, spans)| {
                        let source = |(stays, stray): (bool, Vec<u8>)| {
                            let mut copies = if stays { vec![0; count] } else { stray };
                            if copies.iter().all(|copies| *copies == 0) {
                                copies[home] = 1;
                            }
                            copies
                        };
                        spans.into_iter().map(source).collect::<Vec<_>>()
                    })
            })
            .collect();
        (Just(traces), Just(source_models), copies).prop_map(|(traces, source_models, copies)| {
            Layout { traces, source_models, copies, rollups: true }
        })
    })
}

impl Layout {
    /// The spans in a source, trace by trace. Spans that were sent twice are listed twice.
    fn spans_in(&self, source: usize) -> Vec<(&TraceModel, &SpanModel)> {
        let mut found = Vec::new();
        for (trace, copies) in self.traces.iter().zip(&self.copies) {
            for (span, copies) in trace.spans.iter().zip(copies) {
                found.extend((0..copies[source]).map(|_| (trace, span)));
            }
        }
        found
    }

    /// Whether an earlier source has a span of the trace. Then the fragment here is marked as
    /// split.
    fn is_split(&self, trace: &TraceModel, source: usize) -> bool {
        let at = self.traces.iter().position(|other| other.id == trace.id).unwrap();
        self.copies[at].iter().any(|copies| copies[..source].iter().any(|copies| *copies > 0))
    }

    /// The traces of which a source has a span twice.
    pub fn traces_with_duplicates(&self) -> BTreeSet<u8> {
        let has_duplicate = |copies: &[Vec<u8>]| copies.iter().flatten().any(|copies| *copies > 1);
        let traces = self.traces.iter().zip(&self.copies);
        traces.filter(|(_, copies)| has_duplicate(copies)).map(|(trace, _)| trace.id).collect()
    }

    /// The fragments of all traces in a source.
    pub fn fragments(&self, source: usize) -> Vec<TraceModel> {
        let mut fragments = Vec::new();
        for (trace, copies) in self.traces.iter().zip(&self.copies) {
            let here = trace.spans.iter().zip(copies).filter(|(_, copies)| copies[source] > 0);
            let spans: Vec<SpanModel> = here.map(|(span, _)| span.clone()).collect();
            if !spans.is_empty() {
                fragments.push(TraceModel { id: trace.id, spans });
            }
        }
        fragments
    }

    /// The time range that a source reports. An active head includes the spans after the cut, which
    /// can have any time here. `None` for an empty source.
    pub fn bounds(&self, source: usize) -> Option<(u64, u64)> {
        if self.source_models[source].0 == SourceModel::Active {
            return Some((0, u64::MAX));
        }
        let fragments = self.fragments(source);
        let start = fragments.iter().map(TraceModel::start).min()?;
        Some((start, fragments.iter().map(TraceModel::end).max()?))
    }

    /// A table of some spans in a source, selected by their numbers.
    fn table(&self, source: usize, takes: impl Fn(usize) -> bool) -> SpanTable {
        let mut table = SpanTable::new(7);
        let spans = self.spans_in(source).into_iter().enumerate();
        for (_, (trace, span)) in spans.filter(|(at, _)| takes(*at)) {
            let pushed = table.push(&encode(trace.id, span)).unwrap();
            assert_eq!(pushed.rejected, 0);
            for ordinal in pushed.new_traces {
                if self.is_split(trace, source) {
                    table.mark_split(ordinal);
                }
            }
        }
        table
    }
}

/// The sources of a layout by leaf.
pub struct World {
    pub engine: QueryEngine,
    pub leaves: Vec<Vec<Arc<dyn SpanSource>>>,
    pub all: Vec<Arc<dyn SpanSource>>,
}

impl World {
    pub async fn build(layout: &Layout, limits: QueryLimits) -> World {
        let deps = Deps::system(2);
        let bucket = Bucket::memory(&deps);
        let tasks = deps.tasks;
        let reader = |cache_bytes| {
            BlockReader::new(bucket.clone(), BlockCache::new(cache_bytes), tasks.clone())
        };
        // Indexes are read whole or in parts, and one reader has a cache that holds nothing.
        let in_parts = |reader: BlockReader| reader.with_parts_above(0);
        let readers = [in_parts(reader(1)), reader(1 << 20), in_parts(reader(1 << 20))];
        let mut leaves: Vec<Vec<Arc<dyn SpanSource>>> = vec![Vec::new(); LEAVES];
        let mut all = Vec::new();
        for (at, (model, leaf)) in layout.source_models.iter().enumerate() {
            let mut table = layout.table(at, |_| true);
            let rows = table.row_count();
            let name = format!("source {at}");
            let has_rollup = layout.rollups && at != 1;
            let source: Arc<dyn SpanSource> = match model {
                SourceModel::Sealed => {
                    Arc::new(TableSource::sealed(&name, Arc::new(table), rows, tasks.clone()))
                }
                SourceModel::Active => {
                    push_spans_after_cut(&mut table);
                    let table = Arc::new(RwLock::new(table));
                    Arc::new(TableSource::active(&name, table, rows, tasks.clone()))
                }
                SourceModel::Block | SourceModel::Merged if rows == 0 => continue,
                SourceModel::Block => {
                    let writer = if has_rollup { "new" } else { "old" };
                    let block = put_block(&bucket, &format!("block-{at}-{writer}"), &table).await;
                    Arc::new(readers[at % readers.len()].source(block))
                }
                SourceModel::Merged => {
                    let halves = [0, 1].map(|half| layout.table(at, |span| span % 2 == half));
                    let halves = halves.iter().filter(|half| half.row_count() > 0);
                    let merged = merge_blocks(halves, has_rollup);
                    let block = put_bytes(&bucket, &format!("block-{at}"), &merged).await;
                    Arc::new(readers[at % readers.len()].source(block))
                }
            };
            leaves[*leaf].push(Arc::clone(&source));
            all.push(source);
        }
        World { engine: QueryEngine::new(tasks, limits), leaves, all }
    }

    /// The split set.
    pub async fn split(&self) -> BTreeSet<TraceId> {
        let mut split = BTreeSet::new();
        for source in &self.all {
            split.extend(source.split_ids().await.unwrap());
        }
        split
    }

    /// Gathers whole traces, given a list of IDs from a message.
    pub async fn gather(&self, ids: &[u8]) -> Vec<Trace> {
        let ids = decode_ids(ids).unwrap();
        complete(self.engine.fetch_traces(&self.all, &ids).await.unwrap()).traces
    }

    /// Gathers the projections of traces like a root, and whole traces where fragments conflict.
    async fn gather_projections(
        &self,
        ids: &[TraceId],
        projection: Option<&Arc<Projection>>,
    ) -> Vec<Trace> {
        let request = FetchRequest {
            trace_ids: encode_ids(ids).into(),
            projection: projection.map(|projection| projection.encode()),
            ..FetchRequest::default()
        };
        let mut fragments = Vec::new();
        for sources in &self.leaves {
            let response = complete(self.engine.fetch(sources, &request).await.unwrap());
            fragments.extend(FetchedTraces::decode(response).unwrap().traces);
        }
        let (mut traces, conflicting) = merge_projections(fragments);
        traces.extend(self.gather(&encode_ids(&conflicting)).await);
        traces
    }

    /// Searches like the root of a query.
    pub async fn search(&self, request: &SearchRequest) -> Result<SearchResponse, QueryError> {
        let plan = SearchPlan::from_request(request)?.with_split(self.split().await);
        let mut responses = Vec::new();
        for sources in &self.leaves {
            responses.push(complete(self.engine.search(sources, &plan).await?));
        }
        let mut merged = merge_search(responses, &plan);
        let candidates = decode_ids(&merged.split_candidates)?;
        let extents = std::mem::take(&mut merged.split_extents);
        let mut queue = SplitCandidateQueue::new(candidates, extents, &plan);
        loop {
            let candidates = queue.next_batch(&merged, &plan);
            if candidates.is_empty() {
                return Ok(merged);
            }
            let traces = self.gather(&encode_ids(&candidates)).await;
            let whole = self.engine.search_traces(traces, &plan).await?;
            let projected = self.gather_projections(&candidates, plan.projection()).await;
            let projected = self.engine.search_traces(projected, &plan).await?;
            assert_eq!(projected.traces, whole.traces, "from projections and from whole spans");
            merged = merge_search([merged, whole], &plan);
        }
    }

    /// Runs a metrics query with one function like its root.
    pub async fn metrics(&self, request: &MetricsRequest) -> Result<Vec<StepSeries>, QueryError> {
        let (plan, split) = (MetricsPlan::from_request(request, 1_000_000)?, self.split().await);
        let mut measured = if plan.is_local() {
            let mut measured = self.leaf_metrics(&plan.reporting_span_ids(split)).await?;
            match measured.take_double_counted_traces() {
                repeated if repeated.is_empty() => measured,
                repeated => self.leaf_metrics(&plan.with_split(repeated)).await?,
            }
        } else {
            self.leaf_metrics(&plan.with_split(split)).await?
        };
        let split: BTreeSet<TraceId> = std::mem::take(&mut measured.split).into_iter().collect();
        let traces = self.gather_projections(&Vec::from_iter(split), plan.projection()).await;
        measured.merge(self.engine.metrics_from_traces(traces, &BTreeMap::new(), &plan).await?)?;
        measured.finish(request.step_nanos)
    }

    async fn leaf_metrics(&self, plan: &MetricsPlan) -> Result<PartialMetrics, QueryError> {
        let mut measured = PartialMetrics::empty(plan);
        for (at, sources) in self.leaves.iter().enumerate() {
            let response = complete(self.engine.metrics(sources, plan).await?);
            // Some leaves are on other nodes.
            measured.merge(match at % 2 {
                0 => PartialMetrics::decode(plan, response.encode()?)?,
                _ => response,
            })?;
        }
        Ok(measured)
    }

    /// Computes the rollup of all traces like the root of a query.
    pub async fn rollup(&self, wanted: &RollupSelection) -> Rollup {
        let request = RollupPlan::new(wanted.clone()).with_split(self.split().await).request();
        let plan = RollupPlan::from_request(&request).unwrap();
        let mut sum = PartialRollup::default();
        for sources in &self.leaves {
            let response = complete(self.engine.roll_up(sources, &plan).await.unwrap());
            sum.merge(PartialRollup::decode(&response.encode(RollupFormat::Current)).unwrap());
        }
        let trace_ids = encode_ids(&sum.split).into();
        let request = FetchRequest {
            trace_ids,
            span_trees: true,
            rollup_options: encode_rollup_options(plan.options()),
            ..FetchRequest::default()
        };
        let found = self.engine.fetch(&self.all, &request).await.unwrap().response;
        let FetchedTraces { span_trees, unjudged, .. } = FetchedTraces::decode(found).unwrap();
        let (joined, unjoined) = count_span_trees(&span_trees, &plan, |id| !unjudged.contains(id));
        sum.rollup.merge(joined);
        let traces = self.gather(&encode_ids(unjudged.iter().chain(&unjoined))).await;
        sum.merge(self.engine.rollup_from_traces(traces, &plan).await.unwrap());
        sum.rollup
    }
}

/// Spans that arrive after the cut, both of new traces and of existing ones.
fn push_spans_after_cut(table: &mut SpanTable) {
    for id in [1u8, 2, 3, 201, 202] {
        table.push(&encode(id, &later_span())).unwrap();
    }
}

/// Merges the blocks of some tables like the compactor.
fn merge_blocks<'a>(tables: impl Iterator<Item = &'a SpanTable>, rollup: bool) -> Vec<u8> {
    let blocks: Vec<Bytes> =
        tables.map(|table| encode_block(table, &options(rollup)).into()).collect();
    let slice = |block: &Bytes, range: &Range<u64>| {
        block.slice(usize::try_from(range.start).unwrap()..usize::try_from(range.end).unwrap())
    };
    let mut merge =
        BlockMerger::new(blocks.iter().map(|block| Block::open(block).unwrap()).collect());
    let mut writer = BlockWriter::new(&options(rollup), meta(), 7).unwrap();
    loop {
        match merge.step().unwrap() {
            MergeStep::End => return writer.finish().unwrap(),
            MergeStep::Trace(merged) => {
                let marks = TraceFlags { split: merged.split, ..TraceFlags::default() };
                writer.push_merged(&merged, marks).unwrap();
            }
            MergeStep::Pages(wanted) => {
                for address in wanted {
                    let (bytes, block) =
                        (&blocks[address.input], merge.block(address.input).unwrap());
                    let entry = &block.pages().entries()[address.page];
                    let (packed, columns) =
                        (slice(bytes, &entry.bytes), slice(bytes, &entry.columns));
                    let page = block.page(address.page, &packed, &columns).unwrap();
                    merge.supply(address.input, page, |_, _| true).unwrap();
                }
            }
        }
    }
}
