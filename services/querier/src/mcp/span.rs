//! The tool `span_details`.

use std::time::Duration;

use clew_model::otlp::view::{KeyValueView, SpanView, resource_attributes};
use clew_model::time::format_rfc3339_with;
use clew_model::trace::SpanRecord;
use clew_model::wire::WireError;
use clew_model::{SpanId, Trace, TraceId, UnixNanos};
use serde_json::{Value, json};

use super::arguments::invalid;
use super::call::ToolCall;
use super::report::{ReportList, ToolReport, millis, without};
use super::tokens::prefix_within;
use super::trace::{damaged, describe_traces, span_not_found};
use crate::http::error::ApiError;
use crate::tempo::encode::{kind_name, status_name, value_json};

/// The part of a long value that one call returns.
const EXCERPT_TOKENS_MAX: usize = 5_000;

/// Values with their names, such as `span.http.route` or `event.0.exception.type`.
type NamedValues = Vec<(String, Value)>;

/// Which span to show, and which part of it.
struct SpanSelection {
    id: SpanId,
    kind: Option<String>,
    attribute: Option<String>,
    offset: usize,
}

pub(super) async fn show_span(call: &ToolCall) -> Result<ToolReport, ApiError> {
    let (arguments, trace_id) = (&call.arguments, call.arguments.trace_id("trace_id")?);
    let selection = SpanSelection {
        id: arguments.span_id()?.ok_or_else(|| ApiError::bad_request("span_id is required"))?,
        kind: arguments.text("kind").map(str::to_owned),
        attribute: arguments.text("attribute").map(str::to_owned),
        offset: arguments.offset(),
    };
    let link = call.link(&format!("trace/{trace_id}"), None, &[("span", selection.id.to_string())]);
    describe_traces(call, "trace_v2", [trace_id], move |[trace]| describe(trace, &selection, link))
        .await
}

fn describe(
    trace: &Trace,
    selection: &SpanSelection,
    link: String,
) -> Result<ToolReport, ApiError> {
    let mut matches = Vec::new();
    for record in &trace.spans {
        let span = SpanView::parse(&record.bytes).map_err(damaged)?;
        if span.span() == Some(selection.id) {
            matches.push((record, span));
        }
    }
    // With Zipkin's conventions, the client and the server of a call share an ID.
    let kinds = Vec::from_iter(matches.iter().map(|(_, span)| kind_name(span.kind))).join(", ");
    let shared = (matches.len() > 1)
        .then(|| format!("Spans of the kinds {kinds} have this ID. Choose one with kind."));
    let kind = selection.kind.as_deref();
    let chosen = matches.iter().find(|(_, span)| kind.is_none_or(|it| it == kind_name(span.kind)));
    let (record, span) = chosen.ok_or_else(|| match kind.filter(|_| !matches.is_empty()) {
        Some(kind) => invalid("kind", kind, &format!("this span has the kind {kinds}")),
        None => span_not_found(trace, selection.id),
    })?;
    let sections = read_sections(record, span).map_err(damaged)?;
    if let Some(name) = &selection.attribute {
        let own = [("name", span.name), ("status_message", span.status_message)];
        let own = own.map(|(name, text)| (name.to_owned(), text.into()));
        let values = own.into_iter().chain(sections.into_iter().flat_map(|(_, values)| values));
        return excerpt_value(&values.collect(), name, selection.offset, link);
    }
    let fields = json!({
        "trace_id": trace.id.to_string(),
        "span_id": selection.id.to_string(),
        "parent_span_id": span.parent().map(|id| id.to_string()),
        "service": record.resource.service_name(),
        "name": span.name,
        "kind": kind_name(span.kind),
        "status": status_name(span.status_code),
        "status_message": span.status_message,
        "start": format_nanos(span.start_unix_nanos),
        "duration_ms": millis(span.duration_nanos()),
    });
    let report = ToolReport::new(without(&fields, &[]), link)
        .with_notes(shared)
        .with_notes(["To read a value that is cut with …, pass its name as attribute."]);
    Ok(sections.iter().filter(|(_, values)| !values.is_empty()).fold(
        report,
        |report, (list, values)| {
            let row = |(name, value): &(String, Value)| json!({ name: value });
            report.with_list(ReportList::page(list, values, selection.offset, row))
        },
    ))
}

fn read_sections(
    record: &SpanRecord,
    span: &SpanView<'_>,
) -> Result<[(&'static str, NamedValues); 4], WireError> {
    let (mut events, mut links) = (Vec::new(), Vec::new());
    for (at, event) in span.events().enumerate() {
        let event = event?;
        events.push((format!("event.{at}:name"), event.name.into()));
        events.push((format!("event.{at}:time"), format_nanos(event.time_unix_nanos).into()));
        events.extend(name_values(&format!("event.{at}"), event.attributes())?);
    }
    for (at, link) in span.links().enumerate() {
        let link = link?;
        let trace_id = TraceId::from_wire(link.trace_id).map(|id| id.to_string());
        let span_id = SpanId::from_wire(link.span_id).map(|id| id.to_string());
        links.push((format!("link.{at}"), json!({ "trace_id": trace_id, "span_id": span_id })));
        links.extend(name_values(&format!("link.{at}"), link.attributes())?);
    }
    Ok([
        ("attributes", name_values("span", span.attributes())?),
        ("events", events),
        ("resource", name_values("resource", resource_attributes(&record.resource.bytes))?),
        ("links", links),
    ])
}

fn name_values<'a>(
    scope: &str,
    attributes: impl Iterator<Item = Result<KeyValueView<'a>, WireError>>,
) -> Result<NamedValues, WireError> {
    let name_value = |pair: Result<KeyValueView<'a>, WireError>| {
        let pair = pair?;
        Ok((format!("{scope}.{}", pair.key), value_json(pair.value)?))
    };
    attributes.map(name_value).collect()
}

/// One value as text, from the character at `offset` on. Its scope may be left out of `wanted`.
fn excerpt_value(
    values: &NamedValues,
    wanted: &str,
    offset: usize,
    link: String,
) -> Result<ToolReport, ApiError> {
    let suffix = format!(".{wanted}");
    let exact = values.iter().find(|(name, _)| name == wanted);
    let Some((name, value)) = exact.or_else(|| values.iter().find(|(it, _)| it.ends_with(&suffix)))
    else {
        return Err(invalid(
            "attribute",
            wanted,
            "the span has none of this name; leave it out to list them",
        ));
    };
    let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let rest = text.char_indices().nth(offset).map_or("", |(at, _)| &text[at..]);
    let excerpt = prefix_within(rest, EXCERPT_TOKENS_MAX);
    let more = (excerpt.len() < rest.len()).then(|| {
        format!("For more, repeat the call with offset={}.", offset + excerpt.chars().count())
    });
    let fields = json!({ "attribute": name, "characters": text.chars().count(), "offset": offset });
    Ok(ToolReport::new(fields, link).with_excerpt(excerpt).with_notes(more))
}

/// A time in RFC 3339, with all digits.
fn format_nanos(nanos: u64) -> String {
    format_rfc3339_with(UnixNanos(nanos), Duration::from_nanos(1))
}
