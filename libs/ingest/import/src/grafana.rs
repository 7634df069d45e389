//! Grafana's data frames of traces: tables with a row per span, in JSON or as a [table](crate::table) in CSV.

mod row;

use std::collections::BTreeMap;

use self::row::FrameRow;
pub(crate) use self::row::SIGNATURE;
use crate::collector::SpanCollector;
use crate::error::ReadError;
use crate::json::raw::RawJson;
use crate::table::TableRow;

const FORMAT: &str = "Grafana data frame";

/// Reads a frame whose `fields` each have a name. The values are in `columns`, as in responses, or
/// else in the fields, as in the data of a panel. Other frames, such as the node graph that comes
/// with a trace, have no spans.
pub(crate) fn read_frame(
    fields: RawJson<'_>,
    columns: Option<RawJson<'_>>,
    collector: &mut SpanCollector<'_>,
) -> Result<(), ReadError> {
    let mut separate = columns.into_iter().flat_map(RawJson::elements);
    let mut columns = BTreeMap::new();
    for field in fields.elements() {
        let values = separate.next().or_else(|| field.get("values"));
        let name = field.get("name").and_then(RawJson::as_name);
        if let Some((name, values)) = name.and_then(|name| SIGNATURE.find_key(name)).zip(values) {
            columns.insert(name, values.elements());
        }
    }
    if !has_spans(|name| columns.contains_key(name)) {
        return Ok(());
    }
    loop {
        collector.check_cancelled()?;
        let cells = columns.iter_mut().filter_map(|(name, values)| Some((*name, values.next()?)));
        let cells: Vec<_> = cells.collect();
        if cells.is_empty() {
            return Ok(());
        }
        let row = cells.into_iter().map(|(name, cell)| Ok((name, cell.parse()?)));
        add_row(FORMAT, row.collect::<Result<_, String>>().map(TableRow), collector)?;
    }
}

/// Whether a frame is a trace. The table of a search has IDs, too, but no operations.
fn has_spans(has_column: impl Fn(&str) -> bool) -> bool {
    has_column("operationName") && (has_column("traceID") || has_column("spanID"))
}

pub(crate) fn add_row(
    format: &'static str,
    row: Result<TableRow, String>,
    collector: &mut SpanCollector<'_>,
) -> Result<(), ReadError> {
    let request = row.and_then(|row| FrameRow(row).to_otlp(collector));
    collector.add_span(format, request)
}
