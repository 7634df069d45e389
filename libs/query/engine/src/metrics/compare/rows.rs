//! Compares the rows of a source by its index: counts the rows of every value without decoding a
//! span.

use std::cell::OnceCell;

use clew_block::{BlockError, BorrowedValue, NO_STEP, RowBitmap, RowSet, StepGrid, ValueRows};
use clew_traceql::plan::{AttributeScope, ScopedField};
use clew_traceql::value::Static;

use super::attribute::AttributeCounts;
use super::cells::CompareCells;
use super::pending::PendingComparisons;
use super::resources::count_resource_attributes;
use super::selection::CompareSelection;
use super::unindexed_texts::UnindexedTexts;
use super::{INTRINSICS, attribute_label, is_intrinsic_set};
use crate::columns::SelectedRows;
use crate::metrics::stored_values::StoredValues;
use crate::select::RowIndex;

/// If fewer than one in this many rows count, it pays to skip the others.
const FEW: usize = 8;

/// Counts the attributes of a source's rows, of which those in `passing` match the selection's
/// filter. Returns `None` if the index is not sufficient.
pub(crate) fn compare_rows(
    index: &impl RowIndex,
    selected: &CompareSelection,
    passing: RowSet,
    rows: SelectedRows<'_>,
    stored: &StoredValues<'_>,
    grid: &StepGrid,
) -> Result<Option<PendingComparisons>, BlockError> {
    let steps = &rows.columns.steps(rows.rows, grid);
    // Blocks overlap in time, so a short range may leave few of the rows.
    let count = steps.iter().filter(|step| **step != NO_STEP).count();
    if count == 0 {
        return Ok(Some(PendingComparisons::default()));
    }
    let few =
        (count < rows.columns.row_count() as usize / FEW).then(|| rows_in_range(rows.rows, steps));
    let few = few.as_deref().map(RowSet::from_ascending);
    let rows = SelectedRows { within: few.as_ref(), ..rows };
    let chosen = selected_rows(selected, passing, rows);
    rows.columns.require_values();
    rows.columns.require_narrow(grid, true, false);
    if index.is_missing_index_parts() {
        return Ok(Some(PendingComparisons::default()));
    }
    let Some(mut cells) = CompareCells::new(rows, steps, &chosen) else { return Ok(None) };
    let mut fields = Vec::new();
    for name in rows.columns.attribute_names() {
        if rows.within.map_or(Ok(true), |within| rows.columns.may_have_attribute(&name, within))? {
            let label = attribute_label(AttributeScope::Span, &name);
            fields.push((label, ScopedField::Attribute(AttributeScope::Span, name)));
        }
    }
    fields.extend(INTRINSICS.map(|(of, name)| (Static::string(name), ScopedField::Intrinsic(of))));
    let (counted, chosen) = (OnceCell::new(), RowSet::from_ascending(&chosen));
    let counted = |some: RowSet| {
        some.intersection(
            counted.get_or_init(|| RowSet::from_ascending(&rows_in_range(rows.rows, steps))),
        )
    };
    let chosen = |some: RowSet| some.intersection(&chosen);
    let read = |(_, field): &(_, _)| UnindexedTexts::read(rows, stored, field, [&counted, &chosen]);
    let unindexed_texts = fields.iter().map(read).collect::<Result<Vec<_>, _>>()?;
    if stored.is_missing_values() {
        return Ok(Some(PendingComparisons::default()));
    }
    let found = &mut AttributeCounts::new(selected.top);
    let mut attributes = count_resource_attributes(&mut cells, rows, found);
    let within = rows.within.map(RowBitmap::from);
    for ((label, field), unindexed) in fields.into_iter().zip(unindexed_texts) {
        for (text, rows) in &unindexed.rows {
            cells.add(&|| Some(BorrowedValue::Text(text)), ValueRows::List(rows), found);
        }
        // The index has these rows too, and they count towards the total there.
        cells.take_all();
        let mut counts = count_field(&mut cells, rows, within.as_ref(), &field, found)?;
        counts.has_too_many |= unindexed.is_incomplete;
        attributes.push((label, counts));
    }
    Ok(Some(PendingComparisons::from_source(cells.layout, attributes)))
}

/// The rows that have a step.
fn rows_in_range(rows: &[u32], steps: &[u32]) -> Vec<u32> {
    rows.iter().zip(steps).filter(|(_, step)| **step != NO_STEP).map(|(row, _)| *row).collect()
}

/// The rows in `passing` that start in the window of the selection.
fn selected_rows(
    selected: &CompareSelection,
    mut passing: RowSet,
    rows: SelectedRows<'_>,
) -> Vec<u32> {
    rows.within.inspect(|within| passing.intersect(within));
    let passing = passing.to_vec();
    let Some((from, to)) = selected.window else { return passing };
    let after = from.saturating_sub(1);
    // Nothing can start in an empty window.
    let window = StepGrid::new(after, to.saturating_sub(after), 1);
    let steps = window.map(|window| rows.columns.steps(&passing, &window)).unwrap_or_default();
    rows_in_range(&passing, &steps)
}

/// Counts the values of a span attribute or an intrinsic. `found` is scratch space.
fn count_field(
    cells: &mut CompareCells,
    rows: SelectedRows<'_>,
    within: Option<&RowBitmap>,
    field: &ScopedField,
    found: &mut AttributeCounts,
) -> Result<AttributeCounts, BlockError> {
    let is_intrinsic = matches!(field, ScopedField::Intrinsic(_));
    // In a head, the spans of a short time range are close to each other.
    let extent = rows.within.map_or(0..0, RowSet::extent);
    let several =
        rows.columns.visit_every_value(field, &mut |value, rows| match (rows, within) {
            _ if is_intrinsic && value().is_some_and(|value| !is_intrinsic_set(&value)) => {}
            (ValueRows::Bits(rows), Some(within)) => {
                cells.add(value, ValueRows::Bits(&rows.intersection(within)), found);
            }
            (_, Some(_)) => cells.add(value, rows.trim_to_range(&extent), found),
            (_, None) => cells.add(value, rows, found),
        })?;
    let mut all = cells.take_all();
    if several {
        let mut has = vec![false; rows.columns.row_count() as usize];
        rows.columns.visit_every_value(field, &mut |_, rows| {
            rows.for_each(|row| has.get_mut(row as usize).into_iter().for_each(|has| *has = true));
        })?;
        let having: Vec<u32> = (0..).zip(has).filter_map(|(row, has)| has.then_some(row)).collect();
        cells.add(&|| None, ValueRows::List(&having), found);
        all = cells.take_all();
    }
    Ok(found.take(all))
}
