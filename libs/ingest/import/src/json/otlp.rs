//! OTLP in JSON. It is transcoded span by span, so that a request of any size can be read, and an
//! invalid span is skipped alone. Log records are read in the same way.

use bytes::Bytes;
use clew_logs::LogRecordView;
use clew_model::otlp::envelope::CHILDREN;
use clew_model::otlp::{Signal, scan, transcode_json};
use clew_model::wire::{ProtobufReader, begin_message, end_message, put_bytes_field};
use serde_json::{Map, Value};

use super::raw::parse_value;
use super::record::JsonRecord;
use super::scanner::{OTLP_LINE, RESOURCE_LINE};
use super::transcode::{describe_error, pad_id, transcode_request};
use super::{JsonReader, normalize_key};
use crate::collector::{NO_SCAN_LIMITS, SpanCollector};
use crate::error::ReadError;

const FORMAT: &str = "OTLP JSON";

/// Spans wait for the end of their resource, because its other fields may follow them, until they
/// take this many bytes.
const PENDING_BYTES_MAX: usize = 16 << 20;

/// The fields of a `ResourceSpans` or `ScopeSpans` that were read so far, in protobuf.
#[derive(Default)]
struct PendingEnvelope {
    fields: Vec<u8>,
    children: Vec<u8>,
    /// Why its spans cannot be imported.
    defect: Option<String>,
    /// Whether some of its spans have been delivered.
    is_flushed: bool,
}

#[derive(Default)]
struct PendingResource {
    signal: Signal,
    resource: PendingEnvelope,
    scope: PendingEnvelope,
    /// Spans in the children of `scope`, and in those of both envelopes.
    scope_spans: u64,
    spans: u64,
}

impl PendingResource {
    /// Adds the only span or log record of a request.
    fn push(&mut self, request: &[u8]) {
        self.scope.children.extend_from_slice(first_field(first_field(request)));
        self.scope_spans += 1;
        self.spans += 1;
    }

    fn close_scope(&mut self, collector: &mut SpanCollector<'_>) {
        let spans = std::mem::take(&mut self.scope_spans);
        let children = std::mem::take(&mut self.scope.children);
        match &self.scope.defect {
            _ if spans == 0 => {}
            Some(defect) => {
                self.spans -= spans;
                collector.skip_items(self.signal, "malformed_scope", spans, defect);
            }
            None => {
                let out = &mut self.resource.children;
                let start = begin_message(out, CHILDREN);
                out.extend_from_slice(&self.scope.fields);
                out.extend_from_slice(&children);
                end_message(out, start);
            }
        }
    }

    fn flush(&mut self, collector: &mut SpanCollector<'_>) -> Result<(), ReadError> {
        self.close_scope(collector);
        (self.resource.is_flushed, self.scope.is_flushed) = (true, true);
        let spans = std::mem::take(&mut self.spans);
        let mut content = std::mem::take(&mut self.resource.children);
        match &self.resource.defect {
            _ if spans == 0 => Ok(()),
            Some(defect) => {
                collector.skip_items(self.signal, "malformed_resource", spans, defect);
                Ok(())
            }
            None => {
                content.extend_from_slice(&self.resource.fields);
                let mut request = Vec::new();
                put_bytes_field(&mut request, 1, &content);
                match self.signal {
                    Signal::Traces => collector.add_request(FORMAT, request.into()),
                    Signal::Logs => collector.add_logs(FORMAT, &request),
                }
            }
        }
    }
}

/// The message in which a piece of JSON belongs.
#[derive(Clone, Copy)]
enum OtlpLevel {
    ResourceSpans,
    ScopeSpans,
}

impl JsonReader<'_, '_, '_> {
    /// Reads the array `resourceSpans` or `resourceLogs`.
    pub(super) fn read_resources(&mut self, signal: Signal) -> Result<(), ReadError> {
        self.scanner.next_request = Some(OTLP_LINE);
        self.read_objects(|reader| reader.deliver_resource(signal, Self::read_resource))
    }

    /// Reads the rest of a `ResourceSpans` outside of a request, as Java logs it, from its array
    /// `scopeSpans` on. `record` has the members before that.
    pub(super) fn read_bare_resource(
        &mut self,
        signal: Signal,
        record: JsonRecord,
    ) -> Result<(), ReadError> {
        self.is_log = true;
        self.scanner.next_request = Some(RESOURCE_LINE);
        self.deliver_resource(signal, |reader, pending| {
            pending.resource.defect =
                record.is_too_large.then(|| "its resource is too large".to_owned());
            for (key, value) in record.members {
                if let name @ ("resource" | "schemaurl") = &*normalize_key(&key) {
                    reader.add_field(
                        OtlpLevel::ResourceSpans,
                        name,
                        Some(value),
                        &mut pending.resource,
                    );
                }
            }
            reader.read_objects(|reader| reader.read_scope(pending))?;
            reader.read_resource(pending)
        })?;
        self.scanner.next_request = None;
        Ok(())
    }

    fn deliver_resource(
        &mut self,
        signal: Signal,
        read: impl FnOnce(&mut Self, &mut PendingResource) -> Result<(), ReadError>,
    ) -> Result<(), ReadError> {
        let mut pending = PendingResource { signal, ..PendingResource::default() };
        let result = read(self, &mut pending);
        // The spans before an error are kept, unless their resource would have followed.
        let is_complete = result.is_ok() || !pending.resource.fields.is_empty();
        if is_complete && !matches!(result, Err(ReadError::Stopped)) {
            pending.flush(self.collector)?;
        }
        result
    }

    fn read_resource(&mut self, pending: &mut PendingResource) -> Result<(), ReadError> {
        while let Some(key) = self.scanner.next_key()? {
            match (pending.signal, &*normalize_key(&key)) {
                (Signal::Traces, "scopespans" | "instrumentationlibraryspans")
                | (Signal::Logs, "scopelogs") => {
                    self.read_objects(|reader| reader.read_scope(pending))?;
                }
                (_, name @ ("resource" | "schemaurl")) => {
                    self.read_field(OtlpLevel::ResourceSpans, name, &mut pending.resource)?;
                }
                (signal, _) => self.skip_unknown_field(signal, &key)?,
            }
        }
        Ok(())
    }

    fn read_scope(&mut self, pending: &mut PendingResource) -> Result<(), ReadError> {
        pending.scope = PendingEnvelope::default();
        while let Some(key) = self.scanner.next_key()? {
            match (pending.signal, &*normalize_key(&key)) {
                (Signal::Traces, "spans") if self.scanner.enter(b'[')? => {
                    while self.scanner.next_element()? {
                        self.read_span(pending)?;
                    }
                }
                (Signal::Logs, "logrecords") if self.scanner.enter(b'[')? => {
                    while self.scanner.next_element()? {
                        self.read_log_record(pending)?;
                    }
                }
                (_, name @ ("scope" | "instrumentationlibrary" | "schemaurl")) => {
                    self.read_field(OtlpLevel::ScopeSpans, name, &mut pending.scope)?;
                }
                (signal, _) => self.skip_unknown_field(signal, &key)?,
            }
        }
        pending.close_scope(self.collector);
        self.flush_if_full(pending)
    }

    fn read_span(&mut self, pending: &mut PendingResource) -> Result<(), ReadError> {
        let Some(span) = self.read_text(self.collector.limits.record_bytes_max)? else {
            self.collector.skip_too_large(1, "a span");
            return Ok(());
        };
        let transcode = |span: &str| {
            let request = transcode_field(OtlpLevel::ScopeSpans, "spans", &format!("[{span}]"))?;
            let rejected = scan(&request, &NO_SCAN_LIMITS).map_err(describe_error)?.rejected;
            Ok::<_, String>((request, rejected))
        };
        let mut result = transcode(&span);
        if !result.as_ref().is_ok_and(|(_, rejected)| rejected.is_empty())
            && let Some(repaired) = repair(&span)
        {
            result = transcode(&repaired);
        }
        match result {
            Err(message) => self.collector.skip("malformed_span", 1, message),
            Ok((_, rejected)) if !rejected.is_empty() => self.collector.skip_rejected(&rejected),
            Ok((request, _)) => pending.push(&request),
        }
        self.flush_if_full(pending)
    }

    fn read_log_record(&mut self, pending: &mut PendingResource) -> Result<(), ReadError> {
        let text = self.read_text(self.collector.limits.record_bytes_max)?;
        let transcoded = text.ok_or_else(|| "it is too large".to_owned()).and_then(|record| {
            let result = transcode_log_record(&record);
            let repaired = (!result.as_deref().is_ok_and(has_valid_ids)).then(|| repair(&record));
            repaired.flatten().map_or(result, |repaired| transcode_log_record(&repaired))
        });
        match transcoded {
            Ok(request) => pending.push(&request),
            Err(message) => self.collector.skip_items(Signal::Logs, "malformed_record", 1, message),
        }
        self.flush_if_full(pending)
    }

    fn flush_if_full(&mut self, pending: &mut PendingResource) -> Result<(), ReadError> {
        let bytes = pending.resource.children.len() + pending.scope.children.len();
        match bytes > self.collector.limits.record_bytes_max.min(PENDING_BYTES_MAX) {
            true => pending.flush(self.collector),
            false => Ok(()),
        }
    }

    /// Reads a field of an envelope other than its children.
    fn read_field(
        &mut self,
        level: OtlpLevel,
        name: &str,
        envelope: &mut PendingEnvelope,
    ) -> Result<(), ReadError> {
        let room = self.collector.limits.record_bytes_max.saturating_sub(envelope.fields.len());
        self.read_text(room).map(|value| self.add_field(level, name, value, envelope))
    }

    /// `value` is `None` if it was too large.
    fn add_field(
        &mut self,
        level: OtlpLevel,
        name: &str,
        value: Option<String>,
        envelope: &mut PendingEnvelope,
    ) {
        let transcoded = match value {
            None => Err(format!("its {name} is too large")),
            Some(value) => transcode_field(level, name, &value)
                .or_else(|message| transcode_field(level, name, &repair(&value).ok_or(message)?)),
        };
        let request = match transcoded {
            Ok(request) => request,
            Err(message) => {
                envelope.defect = Some(message);
                return;
            }
        };
        let field = match level {
            OtlpLevel::ResourceSpans => first_field(&request),
            OtlpLevel::ScopeSpans => first_field(first_field(&request)),
        };
        envelope.fields.extend_from_slice(field);
        if envelope.is_flushed && !field.is_empty() {
            let message = "comes after so many spans that the first ones were imported without it";
            match name {
                "schemaurl" => self.collector.warn("late_field", format!("a schemaUrl {message}")),
                _ => self.collector.skip("late_field", 0, format!("a resource or scope {message}")),
            }
        }
    }

    /// OTLP ignores unknown fields, but a list next to `scopeSpans` or `spans` may have spans.
    fn skip_unknown_field(&mut self, signal: Signal, key: &str) -> Result<(), ReadError> {
        if self.scanner.peek()? == b'[' {
            self.collector.position.line = self.scanner.line;
            self.collector.skip_items(
                signal,
                "unknown_fields",
                0,
                format!("OTLP has no list {key:?} here"),
            );
        }
        self.scanner.skip_value()
    }

    /// Calls `read` after the opening brace of each object in an array, which may be null.
    fn read_objects(
        &mut self,
        mut read: impl FnMut(&mut Self) -> Result<(), ReadError>,
    ) -> Result<(), ReadError> {
        if !self.scanner.enter(b'[')? {
            return self.skip_null("an array");
        }
        while self.scanner.next_element()? {
            match self.scanner.enter(b'{')? {
                true => read(self)?,
                false => self.skip_null("an object")?,
            }
        }
        Ok(())
    }

    fn skip_null(&mut self, expected: &str) -> Result<(), ReadError> {
        match self.scanner.peek()? {
            b'n' => self.scanner.skip_value(),
            _ => Err(self.scanner.unexpected(expected)),
        }
    }
}

/// A request that has nothing but this field.
fn transcode_field(level: OtlpLevel, name: &str, value: &str) -> Result<Bytes, String> {
    transcode_request(&match level {
        OtlpLevel::ResourceSpans => format!(r#"{{"resourceSpans":[{{"{name}":{value}}}]}}"#),
        OtlpLevel::ScopeSpans => {
            format!(r#"{{"resourceSpans":[{{"scopeSpans":[{{"{name}":{value}}}]}}]}}"#)
        }
    })
}

/// A request that has nothing but this record.
fn transcode_log_record(record: &str) -> Result<Vec<u8>, String> {
    let json = format!(r#"{{"resourceLogs":[{{"scopeLogs":[{{"logRecords":[{record}]}}]}}]}}"#);
    let transcoded = transcode_json(Signal::Logs, json.as_bytes(), &NO_SCAN_LIMITS);
    transcoded.map(|(request, _)| request).map_err(describe_error)
}

fn has_valid_ids(request: &[u8]) -> bool {
    let record = LogRecordView::parse(first_field(first_field(first_field(request))));
    record.is_ok_and(|record| {
        matches!((record.trace_id.len(), record.span_id.len()), (0 | 16, 0 | 8))
    })
}

/// The content of the first field of a message.
fn first_field(message: &[u8]) -> &[u8] {
    let field = ProtobufReader::new(message).next_field().ok().flatten();
    field.and_then(|field| field.bytes().ok()).unwrap_or_default()
}

/// Corrects what Grafana writes into its downloads, although OTLP does not allow it.
fn repair(json: &str) -> Option<String> {
    let mut value = parse_value(json).ok()?;
    repair_value(&mut value);
    Some(value.to_string())
}

fn repair_value(value: &mut Value) {
    match value {
        Value::Array(elements) => elements.iter_mut().for_each(repair_value),
        Value::Object(members) => repair_object(members),
        _ => {}
    }
}

fn repair_object(members: &mut Map<String, Value>) {
    // JavaScript takes any number without a fraction for an integer, even 1e300.
    if members.get("intValue").is_some_and(|value| value.is_number() && !value.is_i64())
        && let Some(value) = members.remove("intValue")
    {
        members.insert("doubleValue".to_owned(), value);
    }
    for (key, value) in members {
        match (&*normalize_key(key), &*value) {
            ("traceid", Value::String(id)) => *value = pad_id(id, 32).into(),
            ("spanid" | "parentspanid", Value::String(id)) => *value = pad_id(id, 16).into(),
            ("stringvalue", Value::Null | Value::String(_)) => {}
            ("stringvalue", other) => *value = other.to_string().into(),
            _ => repair_value(value),
        }
    }
}
