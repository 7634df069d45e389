//! A metrics function with its pipeline, compiled once.

use std::sync::Arc;

use clew_block::{BlockError, RowColumns, RowSet, StepGrid, StoredAttribute};
use clew_model::otlp::round_weight;
use clew_model::{TimeRange, TraceId, UnixNanos};
use clew_proto::query::v1::MetricsRequest;
use clew_rollup::{RollupFilter, RollupSelection};
use clew_traceql::ast::{MetricsExpr, MetricsFunction, MetricsQuery, QueryBody};
use clew_traceql::eval::SpanExpression;
use clew_traceql::plan::{AttributeScope, Intrinsic};
use clew_traceql::{FieldExpr, FieldRef, ParsedQuery, Prefilter};

use super::accumulator::{SeriesAccumulator, SeriesLimits};
use super::compare::selection::CompareSelection;
use super::group_series::FoldOp;
use super::partition::GroupPartition;
use super::rollup_selection::select_block_rollup;
use crate::eval::pipeline::{CompiledPipeline, FragmentCondition, as_single_filter};
use crate::eval::sample_weights::{SampleWeightSource, SampleWeights};
use crate::eval::trace_view::SpanRef;
use crate::projection::Projection;
use crate::select::candidates::TraceSelection;
use crate::split::split_set::{SplitSet, decode_ids, encode_ids};
use crate::{LogPlan, QueryError};

/// A field that spans are grouped by or that is measured.
#[derive(Debug)]
pub(super) struct MetricsField {
    pub(super) field: FieldRef,
    /// Evaluates the field on a decoded span.
    pub(super) value: SpanExpression,
}

impl MetricsField {
    fn is_column(&self) -> bool {
        match self.field.innermost() {
            FieldRef::Attribute { scope, .. } => *scope == Some(AttributeScope::Resource),
            FieldRef::Intrinsic { intrinsic, .. } => {
                matches!(intrinsic, Intrinsic::Duration | Intrinsic::Kind | Intrinsic::Status)
            }
            _ => false,
        }
    }

    fn new(field: &FieldRef) -> MetricsField {
        MetricsField {
            field: field.clone(),
            value: SpanExpression::new(&FieldExpr::Field(field.clone())),
        }
    }
}

/// A compiled metrics query of one function. Cheap to clone.
#[derive(Debug, Clone)]
pub struct MetricsPlan {
    compiled: Arc<CompiledMetricsQuery>,
    selection: Arc<TraceSelection>,
    /// Traces whose spans are counted where they are stored, and whose span IDs are reported.
    reported_traces: SplitSet,
    /// The groups to count. With `None`, all are counted and the limit on series applies.
    partition: Option<GroupPartition>,
    without_rollups: bool,
}

#[derive(Debug)]
struct CompiledMetricsQuery {
    pipeline: Arc<CompiledPipeline>,
    projection: Option<Arc<Projection>>,
    reads_outside_steps: bool,
    /// Whether a span's contribution is independent of the rest of its trace.
    local: bool,
    query: MetricsQuery,
    by: Vec<MetricsField>,
    measured: Option<MetricsField>,
    selected: Option<CompareSelection>,
    /// The part of a block's rollup that answers the query, if one does.
    rollup_selection: Option<RollupSelection>,
    /// `None` if the query counts in a way that rollups do not.
    rollup_filter: Option<RollupFilter>,
    /// The request without its steps, split set and partition.
    cache_key: String,
    exemplars_only: bool,
    decoded_one_in: u32,
    /// Whether the filter is just `status = error`.
    selects_errors: bool,
    grid: StepGrid,
    bounds: SeriesLimits,
    exemplars: usize,
    as_stored: bool,
    by_end: bool,
    weight_source: SampleWeightSource,
}

impl MetricsPlan {
    /// Parses and compiles a request from another process.
    ///
    /// # Errors
    /// [`QueryError`] if the request is invalid.
    pub fn from_request(
        request: &MetricsRequest,
        samples_max: usize,
    ) -> Result<MetricsPlan, QueryError> {
        MetricsPlan::new(&request.query.as_str().into(), request, samples_max)
    }

    /// Compiles a request, including the split set. `parsed` stands for its text. Its series may have
    /// `samples_max` values.
    ///
    /// # Errors
    /// [`QueryError`] if the request is invalid.
    pub fn new(
        parsed: &ParsedQuery,
        request: &MetricsRequest,
        samples_max: usize,
    ) -> Result<MetricsPlan, QueryError> {
        let written = parsed.tree()?;
        let (logs, normal) = (LogPlan::new(written), written.normalized());
        let (named_fields, normal_text) = (normal.fields(), normal.to_string());
        let (
            QueryBody::Metrics(MetricsExpr::Query(written)),
            QueryBody::Metrics(MetricsExpr::Query(query)),
        ) = (&written.body, normal.body)
        else {
            return Err(QueryError::bad_request("query", "expected one metrics function"));
        };
        let MetricsRequest { after_unix_nanos, step_nanos, steps, .. } = *request;
        let grid = StepGrid::new(after_unix_nanos, step_nanos, steps).ok_or_else(|| {
            QueryError::bad_request(
                "step",
                "it is zero, or the steps exceed the range of timestamps",
            )
        })?;
        let pipeline = Arc::new(CompiledPipeline::new(&written.pipeline));
        let selected = CompareSelection::from_function(&query.function, request.series_max);
        let weight_source = SampleWeightSource::with_attribute(&request.weight_attribute);
        // A comparison counts all attributes.
        let projection =
            Projection::new(&named_fields, &weight_source).filter(|_| selected.is_none());
        let selection = Arc::new(TraceSelection {
            logs,
            projection: projection.as_deref().map(Projection::with_pages),
            ..selection(&pipeline, grid, request.split_by_result)
        });
        let single_filter = as_single_filter(&query.pipeline);
        let mut fields = query.by.iter().chain(query.function.field());
        let selects_alone = match &query.function {
            MetricsFunction::Compare { selection, .. } => is_local_filter(selection),
            _ => true,
        };
        let filtered_alone = selects_alone && single_filter.is_some_and(is_local_filter);
        let rollup_filter =
            single_filter.filter(|_| !request.as_stored && !request.by_end).map(RollupFilter::new);
        let timeless = MetricsRequest {
            // Otherwise, the spelling decides which split traces a source reports.
            query: if request.split_by_result { normal_text } else { parsed.text().to_owned() },
            after_unix_nanos: 0,
            step_nanos: 0,
            steps: 0,
            split_ids: Default::default(),
            counts_split: false,
            partition: None,
            ..request.clone()
        };
        let compiled = Arc::new(CompiledMetricsQuery {
            projection,
            reads_outside_steps: single_filter.is_none() && !request.split_by_result,
            local: filtered_alone && !fields.any(FieldRef::is_trace_level),
            by: query.by.iter().map(MetricsField::new).collect(),
            measured: query.function.field().map(MetricsField::new),
            bounds: SeriesLimits {
                // A comparison limits its series itself.
                series: match selected {
                    Some(_) => usize::MAX,
                    None => usize::try_from(request.series_max).unwrap_or(usize::MAX),
                },
                cells: samples_max,
                steps: grid.count(),
            },
            selected,
            rollup_selection: rollup_filter
                .as_ref()
                .filter(|_| request.exemplars == 0)
                .and_then(|filter| select_block_rollup(filter, &query, grid)),
            rollup_filter,
            cache_key: format!("{timeless:?}"),
            exemplars_only: request.exemplars_only,
            decoded_one_in: request.decoded_one_in.max(1),
            selects_errors: single_filter
                .is_some_and(|filter| filter.to_string() == "status = error"),
            as_stored: request.as_stored,
            by_end: request.by_end,
            weight_source,
            exemplars: usize::try_from(request.exemplars).unwrap_or(usize::MAX),
            query: *query,
            pipeline,
            grid,
        });
        let partition = request.partition.map(GroupPartition::decode).transpose()?;
        let plan = MetricsPlan {
            compiled,
            selection,
            reported_traces: SplitSet::default(),
            partition,
            without_rollups: request.without_rollups,
        };
        let split = decode_ids(&request.split_ids)?;
        Ok(if request.counts_split {
            plan.reporting_span_ids(split)
        } else {
            plan.with_split(split)
        })
    }

    /// The same query without the traces of the split set, which is known only after the cut.
    #[must_use]
    pub fn with_split(&self, ids: impl IntoIterator<Item = TraceId>) -> MetricsPlan {
        let split = ids.into_iter().collect();
        let selection =
            Arc::new(TraceSelection { split, ..TraceSelection::clone(&self.selection) });
        MetricsPlan { selection, reported_traces: SplitSet::default(), ..self.clone() }
    }

    /// The same query for all traces, but reporting the span IDs of those in the set. Only for
    /// queries that [count spans one by one](MetricsPlan::is_local).
    #[must_use]
    pub fn reporting_span_ids(&self, ids: impl IntoIterator<Item = TraceId>) -> MetricsPlan {
        MetricsPlan { reported_traces: ids.into_iter().collect(), ..self.with_split([]) }
    }

    /// Whether a span's contribution is independent of the rest of its trace, so that fragments can
    /// be counted where they are stored.
    pub fn is_local(&self) -> bool {
        self.compiled.local
    }

    /// The same query for a partition of its groups, or for all of them.
    #[must_use]
    pub fn with_partition(&self, partition: Option<GroupPartition>) -> MetricsPlan {
        MetricsPlan { partition, ..self.clone() }
    }

    /// The same query with a share of the memory for its partition, if it has one.
    #[must_use]
    pub fn with_memory_share(&self, shares: usize) -> MetricsPlan {
        self.with_partition(self.partition.map(|partition| partition.divide_memory(shares)))
    }

    pub(super) const fn partition(&self) -> Option<GroupPartition> {
        self.partition
    }

    /// How many things to read at a time: `max`, or one for every `bytes_each` of the memory of the
    /// partition, but at least one.
    pub(crate) fn concurrency(&self, bytes_each: usize, max: usize) -> usize {
        let fitting = self.partition.map_or(max, |partition| partition.bytes_max() / bytes_each);
        fitting.min(max).max(1)
    }

    /// Whether the value of this attribute is the whole group of the spans that have it.
    pub(super) fn groups_only_by(&self, attribute: &StoredAttribute) -> bool {
        let [FieldRef::Attribute { parent: false, scope, name }] = &*self.query().by else {
            return false;
        };
        let has_scope = match attribute.in_event {
            true => *scope == Some(AttributeScope::Event),
            false => matches!(scope, None | Some(AttributeScope::Span)),
        };
        has_scope && *name == attribute.name && !self.has_buckets()
    }

    /// `None` if the result depends on no log record.
    pub fn log_plan(&self) -> Option<&LogPlan> {
        self.selection.logs.as_deref()
    }

    /// Whether sources outside of the steps may have log records of split traces that count.
    pub fn needs_logs_of_split_traces(&self) -> bool {
        self.log_plan().is_some() && !(self.split().is_empty() && self.reported_traces.is_empty())
    }

    /// The traces that are left out.
    pub fn split(&self) -> &SplitSet {
        &self.selection.split
    }

    /// Adapts the request that the plan was made from to its current split traces and partition.
    pub fn request(&self, request: &MetricsRequest) -> MetricsRequest {
        let counts_split = !self.reported_traces.is_empty();
        let split = if counts_split { &self.reported_traces } else { &self.selection.split };
        MetricsRequest {
            split_ids: encode_ids(split.ids()).into(),
            counts_split,
            without_rollups: self.without_rollups,
            partition: self.partition.map(GroupPartition::encode),
            ..request.clone()
        }
    }

    /// The part of a block's rollup that answers the query, if one does.
    pub(crate) fn rollup_selection(&self) -> Option<&RollupSelection> {
        self.compiled.rollup_selection.as_ref().filter(|_| !self.without_rollups)
    }

    pub(super) fn rollup_filter(&self) -> Option<&RollupFilter> {
        self.compiled.rollup_filter.as_ref().filter(|_| !self.without_rollups)
    }

    /// Whether thinned blocks answer from their rollups if they can.
    pub fn uses_rollups(&self) -> bool {
        self.rollup_selection().is_some()
    }

    /// The same query, for which all blocks count their spans.
    #[must_use]
    pub fn without_rollups(&self) -> MetricsPlan {
        MetricsPlan { without_rollups: true, ..self.clone() }
    }

    /// What the result of a source depends on, apart from the steps and the split set.
    pub(crate) fn cache_key(&self) -> String {
        let MetricsPlan { compiled, partition, without_rollups, .. } = self;
        format!("{} {partition:?} {without_rollups}", compiled.cache_key)
    }

    pub(super) fn is_exemplars_only(&self) -> bool {
        self.compiled.exemplars_only
    }

    /// One in this many of the traces that an index cannot evaluate is decoded.
    pub(super) fn decoded_one_in(&self) -> u32 {
        self.compiled.decoded_one_in
    }

    pub(super) fn selects_errors(&self) -> bool {
        self.compiled.selects_errors
    }

    /// Whether the query reads wide columns of a block for all selected spans, as opposed to only
    /// the narrow ones.
    pub(super) fn reads_columns(&self) -> bool {
        let is_wide =
            |of: &MetricsField| of.is_column() && matches!(of.field, FieldRef::Intrinsic { .. });
        self.is_by_end()
            || !self.uses_quantized_durations()
                && self.by().iter().chain(self.value_field()).any(is_wide)
    }

    /// Whether this is a histogram or quantile of durations that a [scan](super::scan) can answer.
    pub(super) fn uses_quantized_durations(&self) -> bool {
        use MetricsFunction::{HistogramOverTime, QuantileOverTime};
        let (HistogramOverTime(field) | QuantileOverTime(field, _)) = &self.query().function else {
            return false;
        };
        matches!(field, FieldRef::Intrinsic { intrinsic: Intrinsic::Duration, .. })
            && matches!(
                *Vec::from_iter(self.query().by.iter().map(FieldRef::innermost)),
                [] | [FieldRef::Attribute { scope: Some(AttributeScope::Resource), .. }]
            )
    }

    pub(super) fn reads_resources(&self) -> bool {
        self.weight_source().attribute().is_some()
            || self.by().iter().chain(self.value_field()).any(|of| {
                matches!(
                    of.field.innermost(),
                    FieldRef::Attribute { scope: None | Some(AttributeScope::Resource), .. }
                        | FieldRef::AnySpan(_)
                )
            })
    }

    /// Whether columns have all values that the query groups by or measures.
    pub(super) fn needs_only_columns(&self) -> bool {
        let mut fields = self.by().iter().chain(self.value_field());
        self.compare_selection().is_none() && fields.all(MetricsField::is_column)
    }

    pub(crate) fn reported_traces(&self) -> &SplitSet {
        &self.reported_traces
    }

    /// Whether no span can match, so that no source has to be read.
    pub fn is_empty(&self) -> bool {
        self.compiled.pipeline.is_never()
    }

    /// Whether a source outside of the steps may be the one to report a split trace.
    pub fn reads_outside_steps(&self) -> bool {
        self.compiled.reads_outside_steps
    }

    /// The fields that a trace needs in order to be counted. `None` for all.
    pub fn projection(&self) -> Option<&Arc<Projection>> {
        self.compiled.projection.as_ref()
    }

    pub(crate) fn pipeline(&self) -> &CompiledPipeline {
        &self.compiled.pipeline
    }

    pub(crate) fn selection(&self) -> &Arc<TraceSelection> {
        &self.selection
    }

    pub(super) fn query(&self) -> &MetricsQuery {
        &self.compiled.query
    }

    pub(super) fn by(&self) -> &[MetricsField] {
        &self.compiled.by
    }

    pub(super) fn value_field(&self) -> Option<&MetricsField> {
        self.compiled.measured.as_ref()
    }

    /// The selection of `compare()`.
    pub(super) fn compare_selection(&self) -> Option<&CompareSelection> {
        self.compiled.selected.as_ref()
    }

    pub fn grid(&self) -> &StepGrid {
        &self.compiled.grid
    }

    /// Whether every span counts once, regardless of its sample weight.
    pub(super) fn is_as_stored(&self) -> bool {
        self.compiled.as_stored
    }

    /// Whether spans count when they end, instead of when they start.
    pub(super) fn is_by_end(&self) -> bool {
        self.compiled.by_end
    }

    /// The step in which each row counts.
    pub(super) fn steps(&self, columns: &dyn RowColumns, rows: &[u32]) -> Vec<u32> {
        if !self.is_by_end() {
            return columns.steps(rows, self.grid());
        }
        let spans = columns.starts(rows).into_iter().zip(columns.durations(rows));
        spans.map(|(start, nanos)| self.grid().step_at(start.saturating_add(nanos))).collect()
    }

    pub(crate) fn weight_source(&self) -> &SampleWeightSource {
        &self.compiled.weight_source
    }

    /// Whether some spans may have a weight above 1. `first` is one of the rows, if there are any.
    pub(super) fn is_weighted(&self, columns: &dyn RowColumns, first: &[u32]) -> bool {
        let sampling_weights = || self.weight_source().has_weights(columns);
        !self.is_as_stored() && (!columns.weights(first).is_empty() || sampling_weights())
    }

    /// The weight of each row (empty if all are 1), and the rows whose weight is known only after
    /// decoding. `rows` are in ascending order.
    pub(super) fn weights(
        &self,
        columns: &dyn RowColumns,
        rows: &[u32],
    ) -> Result<(Vec<u64>, RowSet), BlockError> {
        if self.is_as_stored() {
            return Ok((Vec::new(), RowSet::new()));
        }
        let stored = columns.weights(rows);
        let SampleWeights { weights, unknown } = self.weight_source().row_weights(columns, rows)?;
        if weights.is_empty() {
            return Ok((stored, unknown));
        }
        let stored = stored.into_iter().chain(std::iter::repeat(1));
        let sampling_weights = weights.into_iter().zip(columns.starts(rows));
        let sampling_weights = sampling_weights.map(|(weight, start)| round_weight(weight, start));
        Ok((sampling_weights.zip(stored).map(|(a, b)| a.saturating_mul(b)).collect(), unknown))
    }

    /// The total weight of a span, given the downsampling `weight` of its trace.
    pub(super) fn span_weight(&self, span: &SpanRef<'_, '_>, weight: u64) -> u64 {
        if self.is_as_stored() {
            return 1;
        }
        let sampling_weight =
            round_weight(self.weight_source().span_weight(span), span.period().start);
        sampling_weight.saturating_mul(weight)
    }

    /// Maximum number of exemplars.
    pub(super) fn exemplars(&self) -> usize {
        self.compiled.exemplars
    }

    /// Number of values that identify a group.
    pub(super) fn group_width(&self) -> usize {
        match self.compare_selection() {
            Some(_) => 3,
            None => self.by().len() + usize::from(self.has_buckets()),
        }
    }

    pub(super) fn has_buckets(&self) -> bool {
        matches!(self.compiled.query.function, MetricsFunction::HistogramOverTime(_))
    }

    /// How many series each group becomes.
    pub(super) fn series_per_group(&self) -> usize {
        match &self.query().function {
            MetricsFunction::QuantileOverTime(_, shares) => shares.len(),
            _ => 1,
        }
    }

    pub(super) fn new_accumulator(&self) -> SeriesAccumulator {
        let fold = match self.compiled.query.function {
            MetricsFunction::Rate
            | MetricsFunction::CountOverTime
            | MetricsFunction::HistogramOverTime(_)
            | MetricsFunction::Compare { .. } => FoldOp::Count,
            MetricsFunction::MinOverTime(_) => FoldOp::Min,
            MetricsFunction::MaxOverTime(_) => FoldOp::Max,
            MetricsFunction::AvgOverTime(_) | MetricsFunction::SumOverTime(_) => FoldOp::Sum,
            MetricsFunction::QuantileOverTime(..) => FoldOp::Sketch,
        };
        SeriesAccumulator::new(fold, self.compiled.bounds, self.partition, self.query().fallbacks)
    }
}

/// Whether the field is a duration in nanoseconds, which series show in seconds.
pub(super) fn is_duration(field: &FieldRef) -> bool {
    let FieldRef::Intrinsic { intrinsic, .. } = field else { return false };
    matches!(
        intrinsic,
        Intrinsic::Duration | Intrinsic::TraceDuration | Intrinsic::EventTimeSinceStart
    )
}

/// Whether a filter can be evaluated on a span without the rest of its trace. That includes the
/// root test, because a root has no parent ID.
pub(crate) fn is_local_filter(filter: &FieldExpr) -> bool {
    match filter {
        _ if filter.is_root_test() => true,
        FieldExpr::Not(inner) => is_local_filter(inner),
        FieldExpr::And(terms) | FieldExpr::Or(terms) => terms.iter().all(is_local_filter),
        other => !other.fields().iter().any(FieldRef::is_trace_level),
    }
}

/// The traces to look at in a source: those that overlap the steps.
fn selection(
    pipeline: &Arc<CompiledPipeline>,
    grid: StepGrid,
    split_by_result: bool,
) -> TraceSelection {
    let range = TimeRange {
        start: UnixNanos(grid.after().saturating_add(1)),
        end: UnixNanos(grid.until()),
    };
    let mut selection = TraceSelection::for_pipeline(Arc::clone(pipeline), range);
    if split_by_result {
        // The part of a span that has its time may not be the one that passes a filter.
        selection.fragment =
            FragmentCondition { spans: pipeline.result_prefilter(), span_parts: Prefilter::All };
    }
    selection
}
