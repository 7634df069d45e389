//! Compares the attributes of resources. Rows are counted once, by resource. The count of a value
//! is the sum of the resources that have it.

use std::collections::BTreeMap;

use clew_block::BorrowedValue;
use clew_model::otlp::view::{AnyValueView, KeyValueView, messages};
use clew_traceql::plan::AttributeScope;
use clew_traceql::series::LabelValue;
use clew_traceql::value::Static;
use hashbrown::HashMap;

use super::attribute::AttributeCounts;
use super::attribute_label;
use super::cells::CompareCells;
use super::counter::{CellCounts, CompareCellId};
use crate::columns::SelectedRows;
use crate::eval::trace_view::to_static;

/// Maximum size of the table of counts by resource and cell. Beyond it, rows are sorted instead.
const TABLE_MAX: usize = 8 << 20;

/// The protobuf field number of `Resource.attributes` in OTLP.
const ATTRIBUTES_FIELD: u32 = 1;

/// The number of rows of a resource in one cell.
type ResourceCellCount = (u32, (CompareCellId, u32));

/// The values of one attribute in all resources.
#[derive(Default)]
struct ResourceAttribute<'a> {
    name: &'a str,
    last_resource: Option<u32>,
    /// One entry per distinct encoding, with the position of its last counts.
    values: Vec<(AnyValueView<'a>, Option<u32>)>,
    /// The counts of its resources. Each has the position of the previous one of the same value.
    counts: Vec<((CompareCellId, u32), Option<u32>)>,
}

impl ResourceAttribute<'_> {
    fn add(&mut self, resource: u32, value: usize, counts: &[ResourceCellCount]) {
        // If a resource repeats a key, the first value counts.
        if self.last_resource.replace(resource) != Some(resource) {
            for (_, count) in counts {
                let position = u32::try_from(self.counts.len()).ok();
                self.counts.push((*count, std::mem::replace(&mut self.values[value].1, position)));
            }
        }
    }

    fn counts_from(&self, last: Option<u32>) -> impl Iterator<Item = (CompareCellId, u32)> {
        let entry = |position: Option<u32>| self.counts.get(position? as usize);
        std::iter::successors(entry(last), move |(_, before)| entry(*before)).map(|entry| entry.0)
    }

    fn count(&self, cells: &mut CompareCells, found: &mut AttributeCounts) -> AttributeCounts {
        let mut elements = BTreeMap::<_, Vec<_>>::new();
        for (value, last) in &self.values {
            if matches!(value, AnyValueView::Array(_)) {
                for element in distinct_elements(value) {
                    elements.entry(element).or_default().extend(self.counts_from(*last));
                }
            } else {
                cells.counter.sum(self.counts_from(*last));
                cells.add_counted(&|| scalar_value(value), found);
            }
        }
        for (element, counts) in elements {
            add_value(cells, Some(&element), &counts, found);
        }
        // A resource may have several values or none, so their sum is not the total.
        cells.take_all();
        add_value(cells, None, &Vec::from_iter(self.counts.iter().map(|entry| entry.0)), found);
        found.take(cells.take_all())
    }
}

/// Counts the values of all resource attributes. `found` is scratch space.
pub(super) fn count_resource_attributes(
    cells: &mut CompareCells,
    rows: SelectedRows<'_>,
    found: &mut AttributeCounts,
) -> Vec<(Static, AttributeCounts)> {
    let counts = count_by_resource(cells, rows);
    let mut attributes = Vec::<ResourceAttribute<'_>>::new();
    // Thousands of pods have the same pairs of key and value, so each pair is only decoded once.
    let mut by_pair = HashMap::with_capacity(rows.columns.resource_count() as usize);
    let mut by_name = HashMap::new();
    for counts in counts.chunk_by(|a, b| a.0 == b.0) {
        let resource = counts[0].0;
        let pairs = messages(rows.columns.resource_message(resource), ATTRIBUTES_FIELD);
        for encoded in pairs.filter_map(Result::ok) {
            let position = *by_pair.entry(encoded).or_insert_with(|| {
                let KeyValueView { key: name, value } = KeyValueView::parse(encoded).ok()?;
                let attribute = *by_name.entry(name).or_insert_with(|| {
                    attributes.push(ResourceAttribute { name, ..Default::default() });
                    attributes.len() - 1
                });
                let values = &mut attributes[attribute].values;
                values.push((value, None));
                u32::try_from(attribute).ok().zip(u32::try_from(values.len() - 1).ok())
            });
            if let Some((attribute, value)) = position {
                attributes[attribute as usize].add(resource, value as usize, counts);
            }
        }
    }
    attributes.sort_unstable_by_key(|attribute| attribute.name);
    let count = |attribute: &ResourceAttribute<'_>| {
        (attribute_label(AttributeScope::Resource, attribute.name), attribute.count(cells, found))
    };
    attributes.iter().map(count).collect()
}

fn add_value(
    cells: &mut CompareCells,
    value: Option<&LabelValue>,
    counts: &CellCounts,
    found: &mut AttributeCounts,
) {
    cells.counter.sum(counts.iter().copied());
    cells.add_counted(&|| Some((&value?.0).into()), found);
}

fn scalar_value<'a>(value: &AnyValueView<'a>) -> Option<BorrowedValue<'a>> {
    match value {
        AnyValueView::String(text) => Some(BorrowedValue::Text(text)),
        other => match to_static(other).ok()?? {
            Static::Array(_) => None,
            scalar => Some(BorrowedValue::Other(scalar)),
        },
    }
}

fn distinct_elements(array: &AnyValueView<'_>) -> Vec<LabelValue> {
    let Ok(Some(Static::Array(elements))) = to_static(array) else { return Vec::new() };
    let mut elements = Vec::from_iter(elements.into_iter().map(LabelValue));
    elements.sort();
    elements.dedup();
    elements
}

/// The cells that are not empty, ordered by resource.
fn count_by_resource(cells: &CompareCells, rows: SelectedRows<'_>) -> Vec<ResourceCellCount> {
    let (count, size) = (rows.columns.resource_count() as usize, cells.size());
    let (resources, row_cells) = (rows.columns.resources(rows.rows), cells.counter.cells());
    let locate = |(resource, row): (&u32, &u32)| (*resource, row_cells[*row as usize]);
    let located = resources.iter().zip(rows.rows).map(locate);
    let counted = located
        .filter(|(resource, cell)| (*resource as usize) < count && usize::from(*cell) < size);
    if count.saturating_mul(size) <= TABLE_MAX {
        let mut table = vec![0u32; count * size];
        for (resource, cell) in counted {
            let total =
                &mut table[(resource as usize).wrapping_mul(size).wrapping_add(cell.into())];
            *total = total.wrapping_add(1);
        }
        let all = (0..).zip(table.chunks(size)).flat_map(|(resource, counts)| {
            (0..).zip(counts).map(move |(cell, count)| (resource, (cell, *count)))
        });
        return all.filter(|(_, (_, count))| *count > 0).collect();
    }
    let mut counted = Vec::from_iter(counted);
    counted.sort_unstable();
    let total = |same: &[(u32, CompareCellId)]| {
        (same[0].0, (same[0].1, u32::try_from(same.len()).unwrap_or(u32::MAX)))
    };
    counted.chunk_by(|a, b| a == b).map(total).collect()
}
