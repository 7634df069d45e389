//! Computes rollups from the index of a source. Only failed spans are decoded, for their errors.

use std::sync::Arc;

use clew_block::{BlockError, RollupColumns, RollupRow, RowColumns, RowSet};
use clew_model::TraceId;
use clew_model::otlp::view::status;
use clew_model::semconv::{PeerRole, SERVICE_NAME};
use clew_rollup::{
    FamilySet, Rollup, RollupBuilder, RollupField, RollupParent, RollupSelection, RollupSpan,
    SeriesFamily, ServiceSet, TEXT_BYTES_MAX,
};
use clew_traceql::plan::{AttributeScope, FieldCondition, Intrinsic, ScopedField, ValuePredicate};
use clew_traceql::value::{SpanStatus, Static};

use super::failures::read_indexed_errors;
use super::plan::RollupPlan;
use super::spans::to_rollup_parent;
use crate::select::candidate_trace::CandidateTrace;
use crate::select::{IndexReader, RowIndex, TraceRows};

/// The builder is emptied at this size, so that a service with too many names is limited early.
const BUILDER_CELLS_MAX: usize = 200_000;

/// With more selected services, reading all rows is quicker than looking up each service.
const LOOKED_UP_SERVICES_MAX: usize = 16;

/// The number of traces that are counted in one step of an [`IndexReader`].
const TRACES_PER_STEP: usize = 128;

/// The result from the index of one source.
#[derive(Debug, Default)]
pub struct IndexRollup {
    pub(crate) rollup: Rollup,
    /// See [`PartialRollup::retracted`](super::PartialRollup::retracted).
    pub(crate) retracted: Rollup,
    /// Ordinals of the traces that have to be decoded. They were not counted.
    pub(crate) undecided: Vec<u32>,
    /// Split traces with spans that may count.
    pub(crate) split: Vec<TraceId>,
    /// Number of spans that were looked at.
    pub(crate) spans: usize,
}

/// Counts the traces of a source.
pub(crate) fn roll_up(
    reader: &impl IndexReader,
    plan: &RollupPlan,
) -> Result<IndexRollup, BlockError> {
    roll_up_traces(reader, plan, 0..reader.read(|index| index.trace_count()))
}

/// The same for some traces, whose ordinals are in ascending order.
pub(crate) fn roll_up_traces(
    reader: &impl IndexReader,
    plan: &RollupPlan,
    ordinals: impl Iterator<Item = u32>,
) -> Result<IndexRollup, BlockError> {
    let (mut split, mut traces) = (Vec::new(), Vec::new());
    reader.read(|index| {
        for candidate in ordinals.filter_map(|ordinal| index.candidate(ordinal)) {
            match plan.split().contains(&candidate.id) {
                _ if !is_near(plan, &candidate) => {}
                true => split.push(candidate.id),
                false => traces.push(candidate.ordinal),
            }
        }
    });
    // Without families, the caller only wants to know whether there are spans.
    if plan.selection().families == FamilySet::NONE || traces.is_empty() {
        return Ok(IndexRollup { split, spans: traces.len(), ..IndexRollup::default() });
    }
    // The caller adds usage.
    let families = plan.selection().families.without(SeriesFamily::Usage);
    let counted = match families == FamilySet::NONE.with(SeriesFamily::Operations) {
        true => count_operations(reader, plan, &traces)?,
        false if families.without(SeriesFamily::Failures) == FamilySet::NONE => {
            reader.read(|index| find_failed_traces(index, plan, &traces))?
        }
        false => count(reader, plan, &traces)?,
    };
    Ok(IndexRollup { split, ..counted })
}

/// Whether spans of the trace can count. Each counts at its own start or end, so their fragment must
/// overlap the time range.
fn is_near(plan: &RollupPlan, candidate: &CandidateTrace) -> bool {
    plan.range().overlaps(candidate.start, candidate.end)
}

/// Like [`count`], but span by span, and only in the selected services.
fn count_operations(
    reader: &impl IndexReader,
    plan: &RollupPlan,
    traces: &[u32],
) -> Result<IndexRollup, BlockError> {
    let (mut counted, mut builder) = (RowSet::from_ascending(traces), plan.new_builder());
    let mut rows = reader.read(|index| service_rows(index, &plan.selection().services))?;
    rows.intersect(&reader.read(|index| covering_rows(index, traces)));
    let values = SourceRows::from_index(reader, rows, plan.selection(), &mut builder)?;
    let (mut undecided, row_traces) = reader.read(|index| {
        let mut undecided = index.traces_with_rows(&values.unknown);
        undecided.union_with(&index.repeated().iter().copied().collect());
        (undecided, index.columns().traces(&values.rows))
    });
    undecided.intersect(&counted);
    counted.subtract(&undecided);
    let mut found = IndexRollup { undecided: undecided.to_vec(), ..IndexRollup::default() };
    for (at, trace) in row_traces.into_iter().enumerate() {
        if counted.contains(trace)
            && let Some(span) = values.span_at(&mut builder, at, RollupParent::Missing)
        {
            found.spans += 1;
            builder.add_trace(&[span]);
            if builder.len() > BUILDER_CELLS_MAX {
                drain(&mut builder, &mut found.rollup);
            }
        }
    }
    drain(&mut builder, &mut found.rollup);
    Ok(found)
}

/// Leaves the traces undecided in which a selected service has a failed span. Others have no failures.
fn find_failed_traces(
    index: &dyn RowIndex,
    plan: &RollupPlan,
    traces: &[u32],
) -> Result<IndexRollup, BlockError> {
    let field = ScopedField::Intrinsic(Intrinsic::Status);
    let test = ValuePredicate::Equals(Static::Status(SpanStatus::Error));
    let mut rows = index.lookup(&FieldCondition { field, test })?.rows;
    rows.intersect(&service_rows(index, &plan.selection().services)?);
    let mut failed = index.traces_with_rows(&rows);
    failed.intersect(&RowSet::from_ascending(traces));
    Ok(IndexRollup { undecided: failed.to_vec(), ..IndexRollup::default() })
}

/// A superset of the rows of some services.
fn service_rows(index: &dyn RowIndex, services: &ServiceSet) -> Result<RowSet, BlockError> {
    // Empty and truncated names stand for more than one value.
    let is_whole = |name: &Arc<str>| (1..TEXT_BYTES_MAX / 2).contains(&name.len());
    let names = match services {
        ServiceSet::Named(names)
            if names.len() <= LOOKED_UP_SERVICES_MAX && names.iter().all(is_whole) =>
        {
            names
        }
        _ => return Ok(RowSet::from_range(0..index.row_count())),
    };
    let mut rows = RowSet::new();
    for name in names {
        let field = ScopedField::Attribute(AttributeScope::Resource, SERVICE_NAME.into());
        let test = ValuePredicate::Equals(Static::String(Arc::clone(name)));
        rows.union_with(&index.lookup(&FieldCondition { field, test })?.rows);
    }
    Ok(rows)
}

/// A superset of the rows of some traces.
fn covering_rows(index: &dyn RowIndex, traces: &[u32]) -> RowSet {
    // Reading a few rows too many is cheaper than listing the right ones.
    if traces.len() > index.trace_count() as usize / 2 {
        return RowSet::from_range(0..index.row_count());
    }
    let mut rows = RowSet::new();
    traces.iter().for_each(|trace| index.add_rows(*trace, &mut rows));
    rows
}

fn drain(builder: &mut RollupBuilder, rollup: &mut Rollup) {
    rollup.merge(builder.take());
    rollup.limit_cardinality();
}

/// Counts traces by their ordinals, which are in ascending order.
fn count(
    reader: &impl IndexReader,
    plan: &RollupPlan,
    traces: &[u32],
) -> Result<IndexRollup, BlockError> {
    let (mut found, mut builder) = (IndexRollup::default(), plan.new_builder());
    let rows = reader.read(|index| covering_rows(index, traces));
    let values = SourceRows::from_index(reader, rows, plan.selection(), &mut builder)?;
    let unknown = reader.read(|index| index.traces_with_rows(&values.unknown));
    let failed = match plan.counts_failures() {
        true => reader.read(|index| index.traces_with_rows(&values.failed_rows())),
        false => RowSet::new(),
    };
    let mut spans = Vec::new();
    let mut count_trace = |index: &dyn RowIndex, trace: u32| {
        // The order of spans decides between equally likely origins of a failure.
        let has_failed = failed.contains(trace);
        let of_trace =
            if has_failed { index.ordered_trace_rows(trace) } else { index.trace_rows(trace) };
        let Some(of_trace) = of_trace.filter(|_| !unknown.contains(trace)) else {
            return found.undecided.push(trace);
        };
        spans.clear();
        spans.extend(
            (0..of_trace.count()).filter_map(|at| values.span(&mut builder, of_trace.as_ref(), at)),
        );
        if builder.needs_error_details(&spans) {
            let Some((ids, mut errors)) =
                read_indexed_errors(index, trace, of_trace.as_ref(), &spans, &builder)
            else {
                return found.undecided.push(trace);
            };
            reader.log_carriers(&errors.trace_id).inspect(|carriers| errors.add_carriers(carriers));
            builder.add_failed_trace(&spans, &ids, &errors);
        } else {
            builder.add_trace(&spans);
        }
        found.spans += spans.len();
        if builder.len() > BUILDER_CELLS_MAX {
            drain(&mut builder, &mut found.rollup);
        }
    };
    for step in traces.chunks(TRACES_PER_STEP) {
        reader.read(|index| step.iter().for_each(|trace| count_trace(index, *trace)));
    }
    drain(&mut builder, &mut found.rollup);
    Ok(found)
}

/// Some rows of a source. Each list has one entry per row.
pub(super) struct SourceRows {
    /// In ascending order.
    rows: Vec<u32>,
    /// For every row of the source, its position in `rows`, or `u32::MAX`.
    positions: Vec<u32>,
    starts: Vec<u64>,
    durations: Vec<u64>,
    /// Empty unless operations are counted.
    sizes: Vec<u64>,
    kinds: Vec<u32>,
    statuses: Vec<u32>,
    resources: Vec<u32>,
    columns: RollupColumns,
    /// Rows with a text that the index does not have.
    pub(super) unknown: RowSet,
}

impl SourceRows {
    pub(super) fn from_index(
        reader: &impl IndexReader,
        set: RowSet,
        selection: &RollupSelection,
        builder: &mut RollupBuilder,
    ) -> Result<SourceRows, BlockError> {
        let rows = set.to_vec();
        let mut values = reader
            .read(|index| Self::read_fixed(index.columns().as_ref(), rows, selection, builder));
        if selection.names || !selection.is_span_local() {
            let is_subset = set.len() < u64::from(reader.read(|index| index.row_count()));
            values.read_field(reader, None, is_subset.then_some(&set), builder)?;
        }
        values.read_attributes(reader, &set, builder)?;
        Ok(values)
    }

    /// Reads the fields that every span has, except its name.
    fn read_fixed(
        columns: &dyn RowColumns,
        rows: Vec<u32>,
        selection: &RollupSelection,
        builder: &mut RollupBuilder,
    ) -> SourceRows {
        // A few rows need few of perhaps 10,000 resources.
        let (resources, mut services) =
            (columns.resources(&rows), vec![None; columns.resource_count() as usize]);
        for resource in &resources {
            if let Some(service) = services.get_mut(*resource as usize) {
                service
                    .get_or_insert_with(|| builder.resource(columns.resource_message(*resource)));
            }
        }
        let mut positions = vec![u32::MAX; rows.last().map_or(0, |last| *last as usize + 1)];
        rows.iter().zip(0..).for_each(|(row, at)| positions[*row as usize] = at);
        SourceRows {
            positions,
            starts: columns.starts(&rows),
            durations: columns.durations(&rows),
            sizes: if selection.families.contains(SeriesFamily::Operations) {
                columns.sizes(&rows)
            } else {
                Vec::new()
            },
            kinds: columns.kinds(&rows),
            statuses: columns.statuses(&rows),
            resources,
            columns: RollupColumns::new(rows.len(), services, builder),
            unknown: RowSet::new(),
            rows,
        }
    }

    /// Without a field, reads the names.
    fn read_field(
        &mut self,
        reader: &impl IndexReader,
        field: Option<&RollupField>,
        within: Option<&RowSet>,
        builder: &mut RollupBuilder,
    ) -> Result<(), BlockError> {
        let span_of = |row| position_in(&self.positions, row);
        let unknown = reader.read(|index| {
            index.columns().rollup_values(field, within, &mut |value, rows| {
                self.columns.set(field, value, rows, span_of, builder);
            })
        })?;
        self.unknown.union_with(&unknown);
        Ok(())
    }

    fn read_attributes(
        &mut self,
        reader: &impl IndexReader,
        all: &RowSet,
        builder: &mut RollupBuilder,
    ) -> Result<(), BlockError> {
        // Most roles are read for the same rows: those that can have a peer.
        let mut row_sets: Vec<(_, RowSet)> = Vec::new();
        for field in builder.fields() {
            let group = field
                .role()
                .filter(|role| {
                    !PeerRole::STATUS_CODES.contains(role) && *role != PeerRole::FailureRule
                })
                .map(|role| (role.is_fallback() || role.is_of_server()).then_some(role));
            if group.is_some() && row_sets.iter().all(|(known, _)| *known != group) {
                let spans = self.rows.iter().zip(&self.kinds).enumerate();
                let needed = spans.filter(|(at, (_, kind))| {
                    field.applies_to(**kind) && self.columns.needs(&field, *at)
                });
                row_sets.push((
                    group,
                    RowSet::from_ascending(&Vec::from_iter(needed.map(|(_, (row, _))| *row))),
                ));
            }
            let within =
                row_sets.iter().find(|(known, _)| *known == group).map_or(all, |(_, rows)| rows);
            if !within.is_empty() {
                self.read_field(reader, Some(&field), Some(within), builder)?;
            }
        }
        if let Some((_, with_peer)) =
            row_sets.first().filter(|(_, rows)| builder.reads_traits() && !rows.is_empty())
        {
            reader.read(|index| {
                index.columns().visit_scopes(&mut |scope, mut rows| {
                    rows.intersect(with_peer);
                    let rows = rows.to_vec().into_iter();
                    let spans = rows.filter_map(|row| position_in(&self.positions, row));
                    self.columns.attributes.set_scope(scope, spans);
                })
            })?;
        }
        Ok(())
    }

    fn failed_rows(&self) -> RowSet {
        let has_failed = |(_, code): &(&u32, &u32)| i32::try_from(**code) == Ok(status::ERROR);
        let rows = self.rows.iter().zip(&self.statuses).filter(has_failed).map(|(row, _)| *row);
        RowSet::from_ascending(&Vec::from_iter(rows))
    }

    /// The span at a position in a trace.
    #[inline]
    pub(super) fn span(
        &self,
        builder: &mut RollupBuilder,
        of_trace: &dyn TraceRows,
        position: u32,
    ) -> Option<RollupSpan> {
        let at = position_in(&self.positions, of_trace.row(position))?;
        self.span_at(builder, at, to_rollup_parent(of_trace.parent(position)))
    }

    /// The span of an entry of the lists.
    #[inline]
    fn span_at(
        &self,
        builder: &mut RollupBuilder,
        at: usize,
        parent: RollupParent,
    ) -> Option<RollupSpan> {
        let row = RollupRow {
            resource: *self.resources.get(at)?,
            kind: u8::try_from(*self.kinds.get(at)?).ok()?,
            status: u8::try_from(*self.statuses.get(at)?).ok()?,
            start: self.starts[at],
            nanos: *self.durations.get(at)?,
            bytes: self.sizes.get(at).copied().unwrap_or(0),
            parent,
        };
        self.columns.span(at, row, builder)
    }
}

fn position_in(positions: &[u32], row: u32) -> Option<usize> {
    positions.get(row as usize).filter(|at| **at != u32::MAX).map(|at| *at as usize)
}
