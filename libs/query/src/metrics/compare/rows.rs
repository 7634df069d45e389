//! Compares the rows of a source by its index: counts the rows of every value without decoding a
//! span.

use std::collections::BTreeMap;

use clew_block::{BlockError, Grid, NO_STEP, RowSet, ValueRows};
use clew_model::otlp::view::resource_attributes;
use clew_traceql::FieldRef;
use clew_traceql::plan::Scope;
use clew_traceql::series::Exact;
use clew_traceql::value::Static;

use super::attribute::{Attribute, Sides, extend};
use super::counter::CellCounter;
use super::{INTRINSICS, Selected, attribute_of, is_said};
use crate::QueryError;
use crate::metrics::cells::extent;
use crate::metrics::columns::Rows;
use crate::metrics::tally::Tally;
use crate::select::{RowIndex, rows_passing};
use crate::view::static_of;

/// Maximum size of the table of counts by value and cell. Beyond it, cells are sorted and counted.
const TABLE_MAX: usize = 8 << 20;

/// If less than one in this many rows counts, it pays to skip the others.
const FEW: usize = 8;

/// Counts the attributes of a source's rows, or returns `None` if its index cannot tell which spans
/// are selected.
pub(in crate::metrics) fn compare_rows(
    index: &impl RowIndex,
    selected: &Selected,
    rows: Rows<'_>,
    grid: &Grid,
    tally: &mut Tally,
) -> Result<Option<Result<(), QueryError>>, BlockError> {
    let steps = &rows.columns.steps(rows.rows, grid);
    // Blocks overlap in time, so a short range may leave few of the rows.
    let inside = || rows.rows.iter().zip(steps).filter(|(_, step)| **step != NO_STEP);
    let are_few = inside().count() < rows.columns.row_count() as usize / FEW;
    let few =
        are_few.then(|| RowSet::from_ascending(&Vec::from_iter(inside().map(|(row, _)| *row))));
    if inside().next().is_none() {
        return Ok(Some(Ok(())));
    }
    index.require(rows.rows);
    rows.columns.require_values();
    rows.columns.require_narrow(grid, true, false);
    if index.lacks_parts() {
        return Ok(Some(Ok(())));
    }
    let rows = Rows { within: few.as_ref(), ..rows };
    let Some(mut cells) = Cells::new(index, selected, rows, steps)? else { return Ok(None) };
    let mut attributes: Vec<(Static, Attribute)> = Vec::new();
    for name in rows.columns.attribute_names() {
        if rows.within.map_or(Ok(true), |within| rows.columns.may_have(&name, within))? {
            attributes.push((attribute_of(Scope::Span, &name), cells.of_attribute(rows, &name)?));
        }
    }
    attributes.extend(cells.of_resources(rows));
    for (intrinsic, name) in INTRINSICS {
        let Some(coded) = rows.coded(&FieldRef::intrinsic(intrinsic))? else { continue };
        let mut found = Attribute::new(selected.top);
        let values = coded.names.values;
        let counts = cells.by_code(&coded.codes, values.len());
        for (value, sides) in values.into_iter().zip(counts) {
            if is_said(&value.0) {
                extend(&mut found.all, &sides);
                found.add(&value.0, sides);
            }
        }
        attributes.push((Static::string(name), found));
    }
    let put = attributes.into_iter().try_for_each(|(name, found)| found.put(&name, tally));
    Ok(Some(put))
}

/// Assigns each row to a cell: its step, offset by the number of steps if the span is selected.
struct Cells {
    /// The cell of each selected row, or [`NO_STEP`] if it does not count.
    cells: Vec<u32>,
    first: u32,
    width: usize,
    /// Number of values of each attribute in the response.
    shown: usize,
    /// Counts the current value.
    counter: CellCounter,
    /// Counts of all values since the last [`Cells::take_all`].
    all: Vec<u64>,
}

impl Cells {
    fn new(
        index: &impl RowIndex,
        selected: &Selected,
        rows: Rows<'_>,
        steps: &[u32],
    ) -> Result<Option<Cells>, BlockError> {
        let passing = match selected.indexed {
            true => rows_passing(index, &selected.filter)?,
            false => None,
        };
        let Some(passing) = passing else { return Ok(None) };
        let passing = rows.within.map(|within| passing.intersection(within)).unwrap_or(passing);
        let mut passes = vec![false; rows.columns.row_count() as usize];
        ValueRows::Set(&passing).for_each(|row| passes[row as usize] = true);
        let window = selected.window.and_then(|(from, to)| {
            let after = from.saturating_sub(1);
            Grid::new(after, to.saturating_sub(after), 1)
        });
        let inside = match (selected.window, window) {
            (None, _) => Vec::new(),
            (Some(_), Some(window)) => rows.columns.steps(rows.rows, &window),
            // Nothing can start in an empty window.
            (Some(_), None) => vec![NO_STEP; rows.rows.len()],
        };
        let (first, width) = extent(steps).map_or((0, 1), |all| (all.start, all.end - all.start));
        let mut of_row = vec![NO_STEP; rows.columns.row_count() as usize];
        let mut cells = vec![NO_STEP; rows.rows.len()];
        for (at, (row, step)) in rows.rows.iter().zip(steps).enumerate() {
            if *step == NO_STEP {
                continue;
            }
            let is_selected =
                inside.get(at).is_none_or(|step| *step != NO_STEP) && passes[*row as usize];
            cells[at] = step - first + if is_selected { width } else { 0 };
            of_row[*row as usize] = cells[at];
        }
        let width = width as usize;
        let (counter, all) = (CellCounter::new(of_row, width * 2), vec![0; width * 2]);
        Ok(Some(Cells { cells, first, width, shown: selected.top, counter, all }))
    }

    fn place(&self, cell: usize) -> (usize, u32) {
        let side = usize::from(cell >= self.width);
        (side, self.first + u32::try_from(cell - side * self.width).unwrap_or(0))
    }

    /// Counts the rows of a value, and adds them to its attribute.
    fn add(
        &mut self,
        value: &dyn Fn() -> Option<Static>,
        rows: ValueRows<'_>,
        found: &mut Attribute,
    ) {
        self.counter.count(rows);
        let mut spans = [0u64; 2];
        for (cell, count) in self.counter.counts() {
            spans[usize::from(cell >= self.width)] += count;
            self.all[cell] += count;
        }
        // If an attribute has very many values, most of them need no list.
        let wanted = [0, 1].map(|side| found.wants(side, spans[side]));
        if wanted.contains(&true)
            && let Some(value) = value()
        {
            let cells = self.counter.counts().len();
            let mut sides = wanted.map(|is| Vec::with_capacity(usize::from(is) * cells));
            for (cell, count) in self.counter.counts() {
                let (side, step) = self.place(cell);
                if wanted[side] {
                    sides[side].push((step, count));
                }
            }
            found.add(&value, sides);
        }
    }

    /// The counts of all values.
    fn take_all(&mut self) -> Sides {
        let mut sides = Sides::default();
        for cell in 0..self.all.len() {
            let count = std::mem::take(&mut self.all[cell]);
            if count > 0 {
                let (side, step) = self.place(cell);
                sides[side].push((step, count));
            }
        }
        sides
    }

    /// Counts the values of a span attribute.
    fn of_attribute(&mut self, rows: Rows<'_>, name: &str) -> Result<Attribute, BlockError> {
        let mut found = Attribute::new(self.shown);
        let within = rows.within;
        let several = rows.columns.each_value(name, &mut |value, rows| match (rows, within) {
            (ValueRows::Set(rows), Some(within)) => {
                self.add(value, ValueRows::Set(&rows.intersection(within)), &mut found);
            }
            _ => self.add(value, rows, &mut found),
        })?;
        found.all = self.take_all();
        if several {
            let mut has = vec![false; rows.columns.row_count() as usize];
            rows.columns.each_value(name, &mut |_, rows| {
                rows.for_each(|row| {
                    has.get_mut(row as usize).into_iter().for_each(|has| *has = true)
                });
            })?;
            let having: Vec<u32> =
                (0..).zip(has).filter_map(|(row, has)| has.then_some(row)).collect();
            self.add(&|| None, ValueRows::List(&having), &mut found);
            found.all = self.take_all();
        }
        Ok(found)
    }

    /// Counts the values of all resource attributes.
    fn of_resources(&self, rows: Rows<'_>) -> Vec<(Static, Attribute)> {
        let count = rows.columns.resource_count();
        let counts = self.by_code(&rows.columns.resources(rows.rows), count as usize);
        let mut values: BTreeMap<&str, BTreeMap<Exact, Sides>> = BTreeMap::new();
        let mut found: BTreeMap<&str, Attribute> = BTreeMap::new();
        for (ordinal, sides) in (0..count).zip(counts) {
            if sides.iter().all(Vec::is_empty) {
                continue;
            }
            let mut seen = std::collections::BTreeSet::new();
            let message = rows.columns.resource_message(ordinal);
            for pair in resource_attributes(message).filter_map(Result::ok) {
                if !seen.insert(pair.key) {
                    continue;
                }
                let attribute = found.entry(pair.key).or_insert_with(|| Attribute::new(self.shown));
                extend(&mut attribute.all, &sides);
                let mut each = match static_of(&pair.value).ok().flatten() {
                    Some(Static::Array(elements)) => elements.into_iter().map(Exact).collect(),
                    scalar => scalar.map(Exact).into_iter().collect::<Vec<_>>(),
                };
                each.sort();
                each.dedup();
                for value in each {
                    let known = values.entry(pair.key).or_default();
                    extend(known.entry(value).or_default(), &sides);
                }
            }
        }
        for (name, values) in values {
            let attribute = found.entry(name).or_default();
            values.into_iter().for_each(|(value, sides)| attribute.add(&value.0, sides));
        }
        let named = |(name, found): (&str, _)| (attribute_of(Scope::Resource, name), found);
        found.into_iter().map(named).collect()
    }

    /// Counts the selected rows by their codes, which are less than `count`.
    fn by_code(&self, codes: &[u32], count: usize) -> Vec<Sides> {
        let mut found = vec![Sides::default(); count];
        let size = self.width * 2;
        let known = self.cells.iter().zip(codes).filter(|(cell, _)| **cell != NO_STEP);
        let places = known.map(|(cell, code)| *code as usize * size + *cell as usize);
        let mut put = |place: usize, count: u64| {
            let (side, step) = self.place(place % size);
            if let Some(sides) = found.get_mut(place / size) {
                sides[side].push((step, count));
            }
        };
        if count.saturating_mul(size) <= TABLE_MAX {
            let mut table = vec![0u32; count * size];
            // Rows that do not count end up beyond the table.
            for (cell, code) in self.cells.iter().zip(codes) {
                let place = (*code as usize).wrapping_mul(size).wrapping_add(*cell as usize);
                if let Some(count) = table.get_mut(place) {
                    *count = count.wrapping_add(1);
                }
            }
            let seen = table.into_iter().enumerate().filter(|(_, count)| *count > 0);
            seen.for_each(|(place, count)| put(place, count.into()));
        } else {
            let mut places: Vec<usize> = places.collect();
            places.sort_unstable();
            for same in places.chunk_by(|a, b| a == b) {
                put(same[0], same.len() as u64);
            }
        }
        found
    }
}
