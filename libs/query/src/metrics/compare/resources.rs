//! Compares the attributes of resources. Rows are counted once, by resource. The count of a value
//! is the sum of the resources that have it.

use std::collections::BTreeMap;

use clew_model::otlp::view::{KeyValueView, messages};
use clew_traceql::plan::AttributeScope;
use clew_traceql::series::LabelValue;
use clew_traceql::value::Static;
use hashbrown::HashMap;

use super::attribute::AttributeCounts;
use super::attribute_label;
use super::cells::CompareCells;
use super::counter::{CellCounts, CompareCellId, used_cells};
use crate::columns::SelectedRows;
use crate::eval::trace_view::to_static;

/// Maximum size of the table of counts by resource and cell. Beyond it, rows are sorted instead.
const TABLE_MAX: usize = 8 << 20;

/// The protobuf field number of `Resource.attributes` in OTLP.
const ATTRIBUTES_FIELD: u32 = 1;

/// The counts of the resources that have an attribute.
#[derive(Default)]
struct ResourceAttributeCounts<'a> {
    name: &'a str,
    last_resource: Option<u32>,
    /// One entry per distinct encoding of a value, with the span counts of the resources that have it.
    values: Vec<(Option<Static>, Vec<&'a CellCounts>)>,
}

/// Counts the values of all resource attributes. `found` is scratch space.
pub(super) fn count_resource_attributes(
    cells: &mut CompareCells,
    rows: SelectedRows<'_>,
    found: &mut AttributeCounts,
) -> Vec<(Static, AttributeCounts)> {
    let counts = count_by_resource(cells, rows);
    let mut attributes = Vec::<ResourceAttributeCounts<'_>>::new();
    // Thousands of pods have the same pairs of key and value, so each pair is only decoded once.
    let (mut by_name, mut by_pair) = (HashMap::new(), HashMap::new());
    for (ordinal, counts) in (0..).zip(&counts).filter(|(_, counts)| !counts.is_empty()) {
        let pairs = messages(rows.columns.resource_message(ordinal), ATTRIBUTES_FIELD);
        for encoded in pairs.filter_map(Result::ok) {
            let position = *by_pair.entry(encoded).or_insert_with(|| {
                let KeyValueView { key: name, value } = KeyValueView::parse(encoded).ok()?;
                let attribute = *by_name.entry(name).or_insert_with(|| {
                    attributes.push(ResourceAttributeCounts { name, ..Default::default() });
                    attributes.len() - 1
                });
                let values = &mut attributes[attribute].values;
                values.push((to_static(&value).ok().flatten(), Vec::new()));
                Some((attribute, values.len() - 1))
            });
            let Some((attribute, value)) = position else { continue };
            let having = &mut attributes[attribute];
            // If a resource repeats a key, the first value counts.
            if having.last_resource.replace(ordinal) != Some(ordinal) {
                having.values[value].1.push(counts);
            }
        }
    }
    attributes.sort_unstable_by_key(|having| having.name);
    let count = |having: ResourceAttributeCounts<'_>| {
        let label = attribute_label(AttributeScope::Resource, having.name);
        (label, count_attribute(cells, having, found))
    };
    attributes.into_iter().map(count).collect()
}

/// A value, or the distinct elements of an array.
fn distinct_values(value: Option<Static>) -> Vec<LabelValue> {
    let mut each: Vec<LabelValue> = match value {
        Some(Static::Array(elements)) => elements.into_iter().map(LabelValue).collect(),
        scalar => scalar.map(LabelValue).into_iter().collect(),
    };
    each.sort();
    each.dedup();
    each
}

fn count_attribute(
    cells: &mut CompareCells,
    having: ResourceAttributeCounts<'_>,
    found: &mut AttributeCounts,
) -> AttributeCounts {
    let (mut any_value, mut by_value) = (Vec::new(), BTreeMap::<_, Vec<&CellCounts>>::new());
    for (value, counts) in having.values.into_iter().filter(|(_, counts)| !counts.is_empty()) {
        for value in distinct_values(value) {
            by_value.entry(value).or_default().extend_from_slice(&counts);
        }
        any_value.extend(counts);
    }
    for (value, counts) in by_value {
        cells.counter.sum(counts.into_iter().flatten().copied());
        cells.add_counted(&|| Some((&value.0).into()), found);
    }
    // A resource may have several values or none, so their sum is not the total.
    cells.take_all();
    cells.counter.sum(any_value.into_iter().flatten().copied());
    cells.add_counted(&|| None, found);
    found.take(cells.take_all())
}

fn count_by_resource(
    cells: &CompareCells,
    rows: SelectedRows<'_>,
) -> Vec<Vec<(CompareCellId, u32)>> {
    let (count, size) = (rows.columns.resource_count() as usize, cells.size());
    let (resources, row_cells) = (rows.columns.resources(rows.rows), cells.counter.cells());
    let locate = |(resource, row): (&u32, &u32)| (*resource as usize, row_cells[*row as usize]);
    let located = resources.iter().zip(rows.rows).map(locate);
    let counted = located.filter(|(resource, cell)| *resource < count && usize::from(*cell) < size);
    if count.saturating_mul(size) <= TABLE_MAX {
        let mut table = vec![0u32; count * size];
        for (resource, cell) in counted {
            let total = &mut table[resource.wrapping_mul(size).wrapping_add(cell.into())];
            *total = total.wrapping_add(1);
        }
        return table.chunks(size).map(used_cells).collect();
    }
    let (mut counted, mut found) = (Vec::from_iter(counted), vec![Vec::new(); count]);
    counted.sort_unstable();
    for same in counted.chunk_by(|a, b| a == b) {
        found[same[0].0].push((same[0].1, u32::try_from(same.len()).unwrap_or(u32::MAX)));
    }
    found
}
