//! Grafana's data frames of traces: tables with a row per span, in JSON or CSV.

mod csv_file;
mod row;

use std::collections::BTreeMap;

pub(crate) use self::csv_file::{is_csv, read_csv};
use self::row::{COLUMNS, FrameRow};
use crate::collector::SpanCollector;
use crate::error::ReadError;
use crate::json::raw::RawJson;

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
        if let Some((name, values)) = name.and_then(find_column).zip(values) {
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
        add_row(FORMAT, row.collect::<Result<_, String>>().map(FrameRow), collector)?;
    }
}

fn find_column(name: &str) -> Option<&'static str> {
    let name = name.replace([' ', '_', '"'], "");
    COLUMNS.into_iter().find(|known| known.eq_ignore_ascii_case(&name))
}

/// Whether a frame is a trace. The table of a search has IDs, too, but no operations.
fn has_spans(has_column: impl Fn(&str) -> bool) -> bool {
    has_column("operationName") && (has_column("traceID") || has_column("spanID"))
}

fn add_row(
    format: &'static str,
    row: Result<FrameRow, String>,
    collector: &mut SpanCollector<'_>,
) -> Result<(), ReadError> {
    let request = row.and_then(|row| row.to_otlp(collector));
    collector.add_span(format, request)
}
