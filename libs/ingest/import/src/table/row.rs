//! The cells of a row, whose types depend on the file: CSV has only text.

use std::collections::BTreeMap;

use bytes::Bytes;
use clew_model::semconv::SERVICE_NAME;
use serde_json::{Map, Value, json};

use super::TableLayout;
use crate::collector::SpanCollector;
use crate::json::plain::{parse_time, to_id, to_key_values, to_text};
use crate::json::transcode::transcode_request;

/// The cells of a row by column.
pub(crate) struct TableRow(pub(crate) BTreeMap<&'static str, Value>);

impl TableRow {
    /// Keeps the cells of the layout's columns.
    pub(crate) fn new<'a>(
        layout: TableLayout,
        cells: impl IntoIterator<Item = (&'a str, Value)>,
    ) -> TableRow {
        let known = |(name, cell)| Some((layout.signature().find_key(name)?, cell));
        TableRow(cells.into_iter().filter_map(known).collect())
    }

    pub(crate) fn cell(&self, column: &str) -> &Value {
        self.0.get(column).unwrap_or(&Value::Null)
    }

    pub(crate) fn text(&self, column: &str) -> String {
        to_text(self.cell(column))
    }

    pub(crate) fn id(&self, column: &str, digits: usize) -> String {
        to_id(self.cell(column), digits)
    }

    /// An unknown value is reported and left unset, because the span is worth more than the cell.
    pub(crate) fn parse_enum(
        &self,
        column: &str,
        parse: fn(&Value) -> Option<u8>,
        collector: &mut SpanCollector<'_>,
    ) -> u8 {
        let cell = self.cell(column);
        parse(cell).unwrap_or_else(|| {
            let message = format_args!("{column} {cell} is unknown, so the span has none");
            collector.warn(&format!("unknown_{}", column.to_ascii_lowercase()), message);
            0
        })
    }

    /// The start and the end of the span.
    pub(super) fn parse_times(&self, start: &str, duration: &str) -> Result<(u64, u64), String> {
        let (start, text) = (parse_time(self.cell(start), start)?, self.text(duration));
        // A column becomes one of decimals in pandas. Other separators may stand for thousands.
        let nanos = text.trim().trim_end_matches(".0").parse::<u64>();
        let nanos = nanos.map_err(|_| format!("{duration} is {text:?}, not whole nanoseconds"))?;
        Ok((start, start.saturating_add(nanos)))
    }
}

/// A cell with a list or a map. If it is text, `parse` reads it. `name` is for the error.
pub(crate) fn parse_nested(
    cell: &Value,
    name: &str,
    parse: fn(&str) -> Result<Value, String>,
) -> Result<Value, String> {
    match cell {
        Value::String(text) if text.trim().is_empty() => Ok(Value::Null),
        Value::String(text) => parse(text).map_err(|error| format!("{name}: {error}")),
        cell => Ok(cell.clone()),
    }
}

/// The members of an object that may be missing. `name` is for the error.
pub(super) fn as_map(value: Value, name: &str) -> Result<Map<String, Value>, String> {
    match value {
        Value::Null => Ok(Map::new()),
        Value::Object(members) => Ok(members),
        _ => Err(format!("{name} is not a map")),
    }
}

/// A request with one span. `service` counts if the resource names none.
pub(super) fn to_request(
    service: String,
    mut resource: Map<String, Value>,
    scope: &Value,
    span: &Value,
) -> Result<Bytes, String> {
    if !service.is_empty() {
        resource.entry(SERVICE_NAME).or_insert(service.into());
    }
    let request = json!({ "resourceSpans": [{
        "resource": { "attributes": to_key_values(&resource) },
        "scopeSpans": [{ "scope": scope, "spans": [span] }],
    }] });
    transcode_request(&request.to_string())
}
