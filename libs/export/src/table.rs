//! Spans as the rows of a table, which Parquet, JSON lines and CSV have in common.

use std::borrow::Cow;

use chrono::{DateTime, Datelike, Timelike};
use clew_model::TenantId;
use clew_model::id::to_hex;
use clew_model::otlp::view::{
    AnyValueView, ScopeView, SpanView, kind, resource_attributes, status,
};
use clew_model::trace::SpanRecord;
use clew_model::wire::WireError;

use crate::plain_json;

/// A span, with its values for the [`ExtraColumns`].
#[derive(Debug, Clone)]
pub struct SpanRow {
    pub span: SpanRecord,
    /// The number of spans that it stands for after sampling.
    pub weight: f64,
    /// Whether the query matched it, and not only its trace.
    pub matched: bool,
    /// An encoded `AnyValue` for each selected field. Empty if the span has no value.
    pub selected: Vec<Vec<u8>>,
}

/// The columns after those that every table has.
#[derive(Debug, Clone, Default)]
pub struct ExtraColumns {
    pub weight: bool,
    pub matched: bool,
    /// The names of the selected fields.
    pub selected: Vec<String>,
}

/// What a column holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ColumnType {
    Text,
    Json,
    Int,
    Double,
    Bool,
    /// Nanoseconds since the Unix epoch.
    Timestamp,
}

#[derive(Debug, Clone)]
pub(crate) struct ExportColumn {
    pub(crate) name: String,
    /// `None` if it depends on the values.
    pub(crate) column_type: Option<ColumnType>,
    pub(crate) is_nullable: bool,
}

/// The value of a row in a column.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum ExportValue<'a> {
    Null,
    Text(Cow<'a, str>),
    Json(String),
    Int(i64),
    Double(f64),
    Bool(bool),
    Timestamp(i64),
}

/// Name, type, and whether it is nullable. Documented in docs/guides/export.md.
const SPAN_COLUMNS: [(&str, ColumnType, bool); 17] = [
    ("tenant", ColumnType::Text, false),
    ("trace_id", ColumnType::Text, false),
    ("span_id", ColumnType::Text, false),
    ("parent_span_id", ColumnType::Text, true),
    ("service", ColumnType::Text, true),
    ("name", ColumnType::Text, false),
    ("kind", ColumnType::Text, false),
    ("status", ColumnType::Text, false),
    ("status_message", ColumnType::Text, true),
    ("start", ColumnType::Timestamp, false),
    ("duration_nanos", ColumnType::Int, false),
    ("trace_state", ColumnType::Text, true),
    ("scope", ColumnType::Text, true),
    ("attributes", ColumnType::Json, false),
    ("resource_attributes", ColumnType::Json, false),
    ("events", ColumnType::Json, false),
    ("links", ColumnType::Json, false),
];

/// All columns of a table.
pub(crate) fn columns(extra: &ExtraColumns) -> Vec<ExportColumn> {
    let weight = extra.weight.then_some(("weight", ColumnType::Double, false));
    let matched = extra.matched.then_some(("matched", ColumnType::Bool, false));
    let fixed = SPAN_COLUMNS.into_iter().chain(weight).chain(matched);
    let fixed = fixed.map(|(name, column_type, is_nullable)| ExportColumn {
        name: name.to_owned(),
        column_type: Some(column_type),
        is_nullable,
    });
    let selected = extra.selected.iter().map(|name| ExportColumn {
        name: name.clone(),
        column_type: None,
        is_nullable: true,
    });
    fixed.chain(selected).collect()
}

/// The cells of a row, in the order of [`columns`].
pub(crate) fn cells<'a>(
    tenant: &'a TenantId,
    row: &'a SpanRow,
    extra: &ExtraColumns,
) -> Result<Vec<ExportValue<'a>>, WireError> {
    let record = &row.span;
    let span = SpanView::parse(&record.bytes)?;
    let resource = plain_json::attributes(resource_attributes(&record.resource.bytes))?;
    let mut cells = vec![
        ExportValue::Text(tenant.as_str().into()),
        ExportValue::Text(to_hex(span.trace_id).into()),
        ExportValue::Text(to_hex(span.span_id).into()),
        span.parent()
            .map_or(ExportValue::Null, |parent| ExportValue::Text(parent.to_string().into())),
        non_empty_cell(record.resource.service_name().unwrap_or_default()),
        ExportValue::Text(span.name.into()),
        ExportValue::Text(kind_name(span.kind).into()),
        ExportValue::Text(status_name(span.status_code).into()),
        non_empty_cell(span.status_message),
        ExportValue::Timestamp(clamp(span.start_unix_nanos)),
        ExportValue::Int(clamp(span.duration_nanos())),
        non_empty_cell(span.trace_state),
        non_empty_cell(ScopeView::parse(&record.scope.bytes)?.name),
        ExportValue::Json(plain_json::attributes(span.attributes())?.to_string()),
        ExportValue::Json(resource.to_string()),
        ExportValue::Json(plain_json::events(&span)?.to_string()),
        ExportValue::Json(plain_json::links(&span)?.to_string()),
    ];
    cells.extend(extra.weight.then_some(ExportValue::Double(row.weight)));
    cells.extend(extra.matched.then_some(ExportValue::Bool(row.matched)));
    for at in 0..extra.selected.len() {
        let encoded = row.selected.get(at).map_or(&[][..], Vec::as_slice);
        cells.push(match AnyValueView::parse(encoded)? {
            AnyValueView::Empty => ExportValue::Null,
            AnyValueView::String(text) => ExportValue::Text(text.into()),
            AnyValueView::Bool(truth) => ExportValue::Bool(truth),
            AnyValueView::Int(number) => ExportValue::Int(number),
            AnyValueView::Double(number) => ExportValue::Double(number),
            other => ExportValue::Json(plain_json::value(other)?.to_string()),
        });
    }
    Ok(cells)
}

impl ExportValue<'_> {
    /// The value in JSON. Infinities and NaN become strings.
    pub(crate) fn to_json(&self) -> Cow<'_, str> {
        let quote = |text: &str| serde_json::Value::from(text).to_string().into();
        match self {
            ExportValue::Null => "null".into(),
            ExportValue::Text(text) => quote(text),
            ExportValue::Json(json) => json.into(),
            ExportValue::Int(number) => number.to_string().into(),
            ExportValue::Double(number) if number.is_finite() => {
                serde_json::Value::from(*number).to_string().into()
            }
            ExportValue::Double(number) => quote(&number.to_string()),
            ExportValue::Bool(truth) => truth.to_string().into(),
            ExportValue::Timestamp(nanos) => quote(&format_timestamp(*nanos)),
        }
    }
}

/// RFC 3339 with all nine decimals, so that times sort as text.
pub(crate) fn format_timestamp(nanos: i64) -> String {
    let at = DateTime::from_timestamp_nanos(nanos);
    let (year, month, day) = (at.year(), at.month(), at.day());
    let (hour, minute, second, nanos) = (at.hour(), at.minute(), at.second(), at.nanosecond());
    format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{nanos:09}Z")
}

fn non_empty_cell(text: &str) -> ExportValue<'_> {
    if text.is_empty() { ExportValue::Null } else { ExportValue::Text(text.into()) }
}

fn clamp(value: u64) -> i64 {
    i64::try_from(value).unwrap_or(i64::MAX)
}

fn kind_name(number: i32) -> String {
    let name = match number {
        kind::UNSPECIFIED => "unspecified",
        kind::INTERNAL => "internal",
        kind::SERVER => "server",
        kind::CLIENT => "client",
        kind::PRODUCER => "producer",
        kind::CONSUMER => "consumer",
        other => return other.to_string(),
    };
    name.to_owned()
}

fn status_name(number: i32) -> String {
    let name = match number {
        status::UNSET => "unset",
        status::OK => "ok",
        status::ERROR => "error",
        other => return other.to_string(),
    };
    name.to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plain_json::tests::span;

    fn row(span: SpanRecord) -> SpanRow {
        SpanRow { span, weight: 1.0, matched: true, selected: Vec::new() }
    }

    #[test]
    fn an_unknown_kind_is_its_number() {
        let (tenant, row) = (TenantId::single(), row(span()));
        let cells = cells(&tenant, &row, &ExtraColumns::default()).unwrap();
        assert_eq!(cells[6..8], [ExportValue::Text("9".into()), ExportValue::Text("unset".into())]);
    }

    #[test]
    fn a_damaged_span_is_an_error_and_not_a_row() {
        let whole = span();
        let damaged = SpanRecord { bytes: whole.bytes.slice(..whole.bytes.len() - 1), ..whole };
        assert!(cells(&TenantId::single(), &row(damaged), &ExtraColumns::default()).is_err());
    }
}
