//! A row of the table `otel_traces` in ClickHouse as an OTLP span.

use std::str::Chars;

use bytes::Bytes;
use serde_json::{Map, Value, json};

use super::row::{TableRow, as_map, parse_nested, to_request};
use crate::collector::SpanCollector;
use crate::json::plain::{
    as_list, parse_span_kind, parse_status_code, parse_time, to_id, to_key_values, to_text,
};
use crate::json::raw::parse_value;
use crate::signature::SpanSignature;

pub(super) const SIGNATURE: SpanSignature = SpanSignature {
    description: "ClickHouse's otel_traces",
    required: &["TraceId", "SpanId", "SpanName", "Timestamp", "Duration"],
    optional: &[
        "ParentSpanId",
        "TraceState",
        "SpanKind",
        "ServiceName",
        "ResourceAttributes",
        "ScopeName",
        "ScopeVersion",
        "SpanAttributes",
        "StatusCode",
        "StatusMessage",
        "Events",
        "Events.Timestamp",
        "Events.Name",
        "Events.Attributes",
        "Links",
        "Links.TraceId",
        "Links.SpanId",
        "Links.TraceState",
        "Links.Attributes",
    ],
};

pub(super) const EXPECTED_COLUMNS: [&str; 5] =
    ["ParentSpanId", "SpanKind", "StatusCode", "SpanAttributes", "ResourceAttributes"];

pub(super) fn to_otlp(row: &TableRow, collector: &mut SpanCollector<'_>) -> Result<Bytes, String> {
    let to_event = |event: &Value| {
        let time = parse_time(&event["Timestamp"], "Events.Timestamp")?;
        let attributes =
            to_key_values(&parse_attributes(&event["Attributes"], "Events.Attributes")?);
        Ok(
            json!({ "timeUnixNano": time, "name": to_text(&event["Name"]), "attributes": attributes }),
        )
    };
    let to_link = |link: &Value| {
        let attributes = to_key_values(&parse_attributes(&link["Attributes"], "Links.Attributes")?);
        Ok(json!({
            "traceId": to_id(&link["TraceId"], 32),
            "spanId": to_id(&link["SpanId"], 16),
            "traceState": to_text(&link["TraceState"]),
            "attributes": attributes,
        }))
    };
    let events =
        nested_rows(row, "Events")?.iter().map(to_event).collect::<Result<Value, String>>()?;
    let links =
        nested_rows(row, "Links")?.iter().map(to_link).collect::<Result<Value, String>>()?;
    let (start, end) = row.parse_times("Timestamp", "Duration")?;
    if row
        .text("Timestamp")
        .split_once(':')
        .is_some_and(|(_, rest)| !rest.contains(['Z', '+', '-']))
    {
        let message = "Timestamp has no time zone, and is read as UTC. If ClickHouse has another, \
            set date_time_output_format = 'iso'";
        collector.warn("no_time_zone", message);
    }
    let attributes_in = |column: &str| parse_attributes(row.cell(column), column);
    let attributes = to_key_values(&attributes_in("SpanAttributes")?);
    let kind = row.parse_enum("SpanKind", parse_span_kind, collector);
    let code = row.parse_enum("StatusCode", parse_status_code, collector);
    let span = json!({
        "traceId": row.id("TraceId", 32),
        "spanId": row.id("SpanId", 16),
        "parentSpanId": row.id("ParentSpanId", 16),
        "traceState": row.text("TraceState"),
        "name": row.text("SpanName"),
        "kind": kind,
        "startTimeUnixNano": start,
        "endTimeUnixNano": end,
        "attributes": attributes,
        "events": events,
        "links": links,
        "status": { "code": code, "message": row.text("StatusMessage") },
    });
    let scope = json!({ "name": row.text("ScopeName"), "version": row.text("ScopeVersion") });
    to_request(row.text("ServiceName"), attributes_in("ResourceAttributes")?, &scope, &span)
}

/// The objects in a column of the type `Nested`, which usually comes as an array for each of its fields.
fn nested_rows(row: &TableRow, name: &str) -> Result<Vec<Value>, String> {
    let mut objects = as_list(&parse_nested(row.cell(name), name, parse_literal)?, name)?.to_vec();
    for (column, cell) in &row.0 {
        let Some((_, field)) = column.split_once('.').filter(|(of, _)| *of == name) else {
            continue;
        };
        let values = parse_nested(cell, column, parse_literal)?;
        let values = as_list(&values, column)?;
        objects.resize(objects.len().max(values.len()), json!({}));
        for (object, value) in objects.iter_mut().filter_map(Value::as_object_mut).zip(values) {
            object.insert(field.to_owned(), value.clone());
        }
    }
    Ok(objects)
}

/// A column of the type `JSON` has an object for each dot in a name, and one of the type `Map` has only text.
fn parse_attributes(cell: &Value, name: &str) -> Result<Map<String, Value>, String> {
    fn flatten(prefix: &str, members: Map<String, Value>, flat: &mut Map<String, Value>) {
        for (key, value) in members {
            match value {
                Value::Object(inner) => flatten(&format!("{prefix}{key}."), inner, flat),
                value => drop(flat.insert(format!("{prefix}{key}"), value)),
            }
        }
    }
    let value = parse_nested(cell, name, parse_literal)?;
    let mut flat = Map::new();
    flatten("", as_map(value, name)?, &mut flat);
    Ok(flat)
}

/// JSON, or an array or a map as in SQL: `[{'key':'value'}]`.
fn parse_literal(text: &str) -> Result<Value, String> {
    parse_value(text).or_else(|_| {
        let (mut json, mut characters) = (String::new(), text.chars());
        while let Some(character) = characters.next() {
            match character {
                '\'' => {
                    json += &Value::from(unescape_until(Some('\''), &mut characters)).to_string()
                }
                other => json.push(other),
            }
        }
        parse_value(&json)
    })
}

/// A cell of the format `TabSeparated`, which has escapes instead of quotes.
pub(super) fn unescape_cell(column: &str, text: &str) -> String {
    // A spreadsheet that saves the file again quotes the cells that contain a quote.
    let inside = text.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
    let inside = inside.filter(|it| it.contains('"') && !it.replace("\"\"", "").contains('"'));
    let text = inside.map_or_else(|| text.to_owned(), |it| it.replace("\"\"", "\""));
    let is_nested = column.contains('.') || column.ends_with("Attributes");
    // The texts in an array or a map are escaped only once.
    match is_nested && !text.starts_with("{\"") {
        true => text,
        false => unescape_until(None, &mut text.chars()),
    }
}

fn unescape_until(end: Option<char>, characters: &mut Chars<'_>) -> String {
    let mut text = String::new();
    while let Some(character) = characters.next().filter(|next| Some(*next) != end) {
        text.push(match (character == '\\').then(|| characters.next()).flatten() {
            None => character,
            Some('0') => '\0',
            Some('b') => '\u{8}',
            Some('f') => '\u{c}',
            Some('n') => '\n',
            Some('r') => '\r',
            Some('t') => '\t',
            Some(same) => same,
        });
    }
    text
}
