//! An object that is recognised by its keys: a span of Zipkin, Python or Go, a span or a trace of Jaeger,
//! a row of a table, or a data frame.

use std::collections::BTreeMap;

use serde_json::Value;

use super::raw::{RawJson, VALUE_BYTES_MAX, without_position};
use super::{elasticsearch, go, jaeger, python};
use crate::collector::SpanCollector;
use crate::error::ReadError;
use crate::grafana;
use crate::signature::SpanSignature;
use crate::table::{TableLayout, TableRow};

/// The memory that a member takes besides its text.
const MEMBER_OVERHEAD_BYTES: usize = 128;

/// What a record may have been meant as, if no reader takes it.
const SIGNATURES: [SpanSignature; 6] = [
    SpanSignature {
        description: "a span of Zipkin",
        required: &["traceId", "id"],
        optional: &[
            "parentId",
            "name",
            "kind",
            "timestamp",
            "duration",
            "localEndpoint",
            "remoteEndpoint",
            "annotations",
            "tags",
        ],
    },
    SpanSignature {
        description: "a span of Jaeger",
        required: &["traceID", "spanID", "operationName"],
        optional: &[
            "references",
            "flags",
            "startTime",
            "duration",
            "tags",
            "tag",
            "logs",
            "process",
            "processID",
        ],
    },
    SpanSignature {
        description: "a trace of Jaeger",
        required: &["spans"],
        optional: &["traceID", "processes", "warnings"],
    },
    SpanSignature {
        description: "a span of Python's console exporter",
        required: &["context", "start_time"],
        optional: &[
            "name",
            "kind",
            "parent_id",
            "end_time",
            "status",
            "attributes",
            "events",
            "links",
            "resource",
        ],
    },
    SpanSignature {
        description: "a span of Go's stdout exporter",
        required: &["SpanContext", "Name"],
        optional: &[
            "Parent",
            "SpanKind",
            "StartTime",
            "EndTime",
            "Attributes",
            "Events",
            "Links",
            "Status",
            "Resource",
            "ChildSpanCount",
            "InstrumentationScope",
        ],
    },
    SpanSignature {
        description: "a span of OTLP outside of a request",
        required: &["resourceSpans"],
        optional: &[
            "traceId",
            "spanId",
            "parentSpanId",
            "traceState",
            "name",
            "kind",
            "startTimeUnixNano",
            "endTimeUnixNano",
            "attributes",
            "events",
            "links",
            "status",
        ],
    },
];

/// The members of an object that were not streamed.
#[derive(Default)]
pub(super) struct JsonRecord {
    /// The text of each value, which may be invalid.
    pub(super) members: BTreeMap<String, String>,
    bytes: usize,
    pub(super) is_too_large: bool,
    /// Whether it also had a member that was streamed.
    pub(super) is_wrapper: bool,
}

impl JsonRecord {
    /// Whether a normalised key is that of metrics or profiles, which the collector may write
    /// into the same file as spans.
    pub(super) fn is_other_signal(name: &str) -> bool {
        let signal = name.strip_prefix("resource").or_else(|| name.strip_prefix("scope"));
        matches!(signal, Some("metrics" | "profiles"))
    }

    pub(super) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// `value` is `None` if it did not fit into the `room` that is left.
    pub(super) fn add(&mut self, key: String, value: Option<String>, room: usize) {
        match value.filter(|_| room > 0) {
            Some(value) => {
                self.bytes += key.len() + value.len() + MEMBER_OVERHEAD_BYTES;
                self.members.insert(key, value);
            }
            None => self.is_too_large = true,
        }
    }

    pub(super) fn convert(self, collector: &mut SpanCollector<'_>) -> Result<(), ReadError> {
        if self.is_too_large {
            collector.skip_too_large(0, "a trace or a data frame");
            return Ok(());
        }
        if python::is_span(&self.members) {
            return collector.add_span(python::FORMAT, python::to_otlp(&self.members));
        }
        if go::is_span(&self.members) {
            return collector.add_span(go::FORMAT, go::to_otlp(&self.members));
        }
        let members = self.members.iter().map(|(key, text)| Ok((&**key, RawJson::new(text)?)));
        let members: BTreeMap<&str, RawJson<'_>> = match members.collect::<Result<_, String>>() {
            Ok(members) => members,
            Err(message) => {
                collector.skip("malformed", 0, message);
                return Ok(());
            }
        };
        let get = |key: &str| members.get(key).copied();
        let has = |key: &str| members.contains_key(key);
        if has("traceId") && has("id") {
            return convert_zipkin_span(&members, collector);
        }
        if let Some(spans) = get("spans").filter(|_| has("traceID") || has("processes")) {
            return jaeger::convert_trace(get("traceID"), spans, get("processes"), collector);
        }
        if elasticsearch::is_span(&members) {
            return jaeger::convert_json(elasticsearch::to_jaeger_trace(&members), 1, collector);
        }
        if let Some(fields) = get("schema").and_then(|schema| schema.get("fields")) {
            let columns = get("data").and_then(|data| data.get("values"));
            return grafana::read_frame(fields, columns, collector);
        }
        if let Some(fields) = get("fields") {
            return grafana::read_frame(fields, None, collector);
        }
        let names = Vec::from_iter(members.keys().copied());
        let table =
            TableLayout::closest(&names).filter(|(layout, _)| *layout != TableLayout::Grafana);
        match table {
            Some((layout, _)) if layout.signature().check(&names).is_ok() => {
                self.convert_row(layout, &members, collector)?
            }
            _ => self.report(&members, table, collector),
        }
        Ok(())
    }

    fn convert_row(
        &self,
        layout: TableLayout,
        members: &BTreeMap<&str, RawJson<'_>>,
        collector: &mut SpanCollector<'_>,
    ) -> Result<(), ReadError> {
        let row = layout
            .check_columns(&Vec::from_iter(members.keys().copied()), collector)
            .and_then(|()| {
                if self.bytes > VALUE_BYTES_MAX {
                    return Err(format!("a row has more than {VALUE_BYTES_MAX} bytes"));
                }
                let cells = members.iter().map(|(name, cell)| Ok((*name, cell.parse()?)));
                Ok(TableRow::new(layout, cells.collect::<Result<Vec<_>, String>>()?))
            });
        layout.add_row(row, collector)
    }

    /// Reports what an object without spans of its own says, or what it seems to be.
    fn report(
        &self,
        members: &BTreeMap<&str, RawJson<'_>>,
        table: Option<(TableLayout, usize)>,
        collector: &mut SpanCollector<'_>,
    ) {
        let text = |key: &str| members.get(key).map(|value| value.text());
        let has = |key: &str| members.contains_key(key);
        let is_python_log = has("body") && has("severity_number");
        let mut errors = ["errors", "error"].into_iter().filter_map(text);
        if let Some(error) = errors.find(|error| !matches!(*error, "null" | "[]" | "{}" | "\"\"")) {
            collector.skip("error_response", 0, format_args!("the download has an error: {error}"));
        } else if text("status") == Some("\"PARTIAL\"") {
            let message = text("message").unwrap_or("the server says so");
            collector.warn("partial", format_args!("the downloaded trace is partial: {message}"));
        } else if let Some(cause) = elasticsearch::missing_hits(members) {
            collector.warn("partial", format_args!("the download lacks spans: {cause}"));
        } else if is_python_log
            || members.keys().any(|key| Self::is_other_signal(&super::normalize_key(key)))
        {
            collector
                .warn("other_signal", "metrics, profiles, and logs that are not OTLP are left out");
        } else if has("traceID") && (has("rootServiceName") || has("startTimeUnixNano")) {
            let message = "this is the result of a search: download the traces themselves";
            collector.skip("search_result", 0, message);
        } else if let Some(message) = missing_keys(members, table).filter(|_| !self.is_wrapper) {
            collector.skip("missing_key", 0, message);
        } else if !self.is_wrapper && members.values().any(|value| value.text() != "null") {
            let keys = members.keys().take(5).copied().collect::<Vec<_>>().join(", ");
            let formats = "OTLP, Tempo, Grafana, Jaeger or Zipkin";
            let message = format_args!("an object with the keys {keys} is not from {formats}");
            collector.skip("unknown_format", 0, message);
        }
    }
}

/// Names what an object lacks to be a span in the format that it resembles most. `table` is the closest table.
fn missing_keys(
    members: &BTreeMap<&str, RawJson<'_>>,
    table: Option<(TableLayout, usize)>,
) -> Option<String> {
    let names = Vec::from_iter(members.keys().copied());
    let others = SIGNATURES.iter().filter_map(|it| Some((it, it.resemblance(&names)?)));
    let table = table.map(|(layout, shared)| (layout.signature(), shared));
    let (closest, _) = others.chain(table).max_by_key(|(_, shared)| *shared)?;
    closest.check(&names).err()
}

fn convert_zipkin_span(
    members: &BTreeMap<&str, RawJson<'_>>,
    collector: &mut SpanCollector<'_>,
) -> Result<(), ReadError> {
    let members =
        members.iter().map(|(key, value)| format!("{}:{}", Value::from(*key), value.text()));
    let json = format!("[{{{}}}]", members.collect::<Vec<_>>().join(","));
    match clew_zipkin::json_to_otlp(json.as_bytes(), collector.limits.record_bytes_max) {
        Ok(request) => {
            collector.skip_rejected(&request.rejected);
            collector.add_request("Zipkin JSON", request.bytes.into())
        }
        Err(error) => {
            collector.skip("malformed_span", 1, without_position(&error.to_string()));
            Ok(())
        }
    }
}
