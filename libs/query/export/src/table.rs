//! Spans as the rows of a table, which Parquet, JSON lines and CSV have in common.

use std::borrow::Cow;

use clew_model::TenantId;
use clew_model::id::to_hex;
use clew_model::otlp::plain_json::{format_attributes, format_value};
use clew_model::otlp::view::{
    AnyValueView, EXACT_INTEGER_MAX, ScopeView, SpanView, kind, resource_attributes, status,
};
use clew_model::trace::SpanRecord;
use clew_model::wire::WireError;
use jiff::{SignedDuration, Timestamp};

use crate::options::{TableOptions, TimestampUnit};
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
    Timestamp(TimestampUnit),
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
    /// Nanoseconds since the Unix epoch, and the unit in which they are written.
    Timestamp(i64, TimestampUnit),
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
    ("start", ColumnType::Timestamp(TimestampUnit::Nanos), false),
    ("duration_nanos", ColumnType::Int, false),
    ("trace_state", ColumnType::Text, true),
    ("scope", ColumnType::Text, true),
    ("attributes", ColumnType::Json, false),
    ("resource_attributes", ColumnType::Json, false),
    ("events", ColumnType::Json, false),
    ("links", ColumnType::Json, false),
];

/// All columns of a table.
pub(crate) fn columns(extra: &ExtraColumns, options: &TableOptions) -> Vec<ExportColumn> {
    let weight = extra.weight.then_some(("weight", ColumnType::Double, false));
    let matched = extra.matched.then_some(("matched", ColumnType::Bool, false));
    let fixed = SPAN_COLUMNS.into_iter().chain(weight).chain(matched);
    let fixed = fixed.map(|(name, column_type, is_nullable)| ExportColumn {
        name: name.to_owned(),
        column_type: Some(match column_type {
            ColumnType::Timestamp(_) => ColumnType::Timestamp(options.timestamp_unit),
            other => other,
        }),
        is_nullable,
    });
    let selected = extra.selected.iter().map(|name| ExportColumn {
        name: name.clone(),
        column_type: options.column_type(name),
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
    let resource = format_attributes(resource_attributes(&record.resource.bytes))?;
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
        ExportValue::Timestamp(clamp(span.start_unix_nanos), TimestampUnit::Nanos),
        ExportValue::Int(clamp(span.duration_nanos())),
        non_empty_cell(span.trace_state),
        non_empty_cell(ScopeView::parse(&record.scope.bytes)?.name),
        ExportValue::Json(format_attributes(span.attributes())?),
        ExportValue::Json(resource),
        ExportValue::Json(plain_json::events(&span)?),
        ExportValue::Json(plain_json::links(&span)?),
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
            other => ExportValue::Json(format_value(other)?),
        });
    }
    Ok(cells)
}

impl ExportValue<'_> {
    /// Gives the value the type of its column. `None` if that would change its meaning.
    pub(crate) fn cast(&mut self, column_type: ColumnType) -> Option<()> {
        use ExportValue::{Bool, Double, Int, Json, Null, Text, Timestamp};
        *self = match (column_type, &*self) {
            (_, Null)
            | (ColumnType::Text, Text(_))
            | (ColumnType::Json, Json(_))
            | (ColumnType::Int, Int(_))
            | (ColumnType::Double, Double(_))
            | (ColumnType::Bool, Bool(_)) => return Some(()),
            (ColumnType::Timestamp(unit), Timestamp(nanos, _)) => Timestamp(*nanos, unit),
            (ColumnType::Json, value) => Json(value.to_json().into_owned()),
            // Bytes, infinities and NaN are strings in JSON, which have no escapes.
            (ColumnType::Text, value) => Text(value.to_json().trim_matches('"').to_owned().into()),
            (ColumnType::Int, Text(text)) => Int(text.parse().ok()?),
            (ColumnType::Int, Double(number)) if number.abs() <= EXACT_INTEGER_MAX as f64 => {
                Int(number.to_string().parse().ok()?)
            }
            (ColumnType::Double, Text(text)) => Double(text.parse().ok()?),
            (ColumnType::Double, Int(number)) if number.unsigned_abs() <= EXACT_INTEGER_MAX => {
                Double(*number as f64)
            }
            (ColumnType::Bool, Text(text)) => Bool(text.to_ascii_lowercase().parse().ok()?),
            _ => return None,
        };
        Some(())
    }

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
            ExportValue::Timestamp(nanos, unit) => quote(&format_timestamp(*nanos, *unit)),
        }
    }
}

/// RFC 3339 with all decimals of the unit, so that times sort as text.
pub(crate) fn format_timestamp(nanos: i64, unit: TimestampUnit) -> String {
    let decimals = unit.decimals() as usize;
    format!("{:.decimals$}", Timestamp::UNIX_EPOCH + SignedDuration::from_nanos(nanos))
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
