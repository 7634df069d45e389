//! The OTLP messages as tables, so that the checker of requests, the JSON reader and the
//! JSON writer agree on field numbers, names and types.
//!
//! Source: `opentelemetry-proto` 1.x. Field tables are in the order of field numbers, which is also
//! the order in which the JSON writer prints.

/// A message type.
pub(crate) struct MessageDef {
    /// Its name in the .proto file, for error messages.
    pub(crate) name: &'static str,
    /// Whether this is `AnyValue`: the only message with a `oneof` (members are printed also when
    /// zero, the last one sent wins) and the only one that can nest recursively.
    pub(crate) any_value: bool,
    /// The number of the member message that Tempo writes even if it is empty, or 0. Clients
    /// written in Go read it through a pointer without checking.
    pub(crate) always_written: u32,
    /// Its fields by ascending number.
    pub(crate) fields: &'static [FieldDef],
}

impl MessageDef {
    /// The field with that number, and its position in the table.
    #[inline]
    pub(crate) fn field(&self, number: u32) -> Option<(usize, &'static FieldDef)> {
        // Numbers are dense from 1 in most messages, so the guess is nearly always right.
        let guess = (number as usize).wrapping_sub(1);
        match self.fields.get(guess) {
            Some(field) if field.number == number => Some((guess, field)),
            _ => self.fields.iter().enumerate().find(|(_, field)| field.number == number),
        }
    }

    /// Finds a field by its JSON name: lowerCamelCase or the original name, in any case, or a
    /// former name.
    pub(crate) fn field_by_name(&self, name: &str) -> Option<&'static FieldDef> {
        let exact = self.fields.iter().find(|field| field.json == name || field.name == name);
        exact.or_else(|| {
            let current = OLD_NAMES.iter().find(|(old, _)| is_same_name(old, name));
            let name = current.map_or(name, |(_, current)| current);
            self.fields.iter().find(|field| is_same_name(field.json, name))
        })
    }
}

/// Former JSON names, from before OTLP 0.15 and from Tempo's responses, with the current ones.
const OLD_NAMES: [(&str, &str); 2] =
    [("instrumentationLibrary", "scope"), ("batches", "resourceSpans")];

/// Whether two names are equal, ignoring case and underscores.
fn is_same_name(one: &str, other: &str) -> bool {
    normalized_name_bytes(one).eq(normalized_name_bytes(other))
}

fn normalized_name_bytes(name: &str) -> impl Iterator<Item = u8> {
    name.bytes().filter(|byte| *byte != b'_').map(|byte| byte.to_ascii_lowercase())
}

pub(crate) struct FieldDef {
    pub(crate) number: u32,
    /// The name in the .proto file.
    pub(crate) name: &'static str,
    /// The name in JSON.
    pub(crate) json: &'static str,
    /// Whether it may occur several times.
    pub(crate) repeated: bool,
    /// The type of one value.
    pub(crate) kind: FieldKind,
}

/// The type of a field.
#[derive(Clone, Copy)]
pub(crate) enum FieldKind {
    Text,
    Bytes,
    /// `bytes` that hold 16 bytes or none; hexadecimal in OTLP/JSON.
    TraceId,
    /// `bytes` that hold 8 bytes or none; hexadecimal in OTLP/JSON.
    SpanId,
    Bool,
    Int64,
    Uint32,
    Fixed32,
    Fixed64,
    Double,
    /// An enum with its names.
    Enum(&'static [(&'static str, i32)]),
    Message(&'static MessageDef),
}

const fn singular_field(
    number: u32,
    name: &'static str,
    json: &'static str,
    kind: FieldKind,
) -> FieldDef {
    FieldDef { number, name, json, repeated: false, kind }
}

const fn repeated_field(
    number: u32,
    name: &'static str,
    json: &'static str,
    kind: FieldKind,
) -> FieldDef {
    FieldDef { number, name, json, repeated: true, kind }
}

const fn message(name: &'static str, fields: &'static [FieldDef]) -> MessageDef {
    MessageDef { name, any_value: false, always_written: 0, fields }
}

/// A message with a field that Tempo writes even if it is empty.
const fn message_with_required_field(
    name: &'static str,
    always_written: u32,
    fields: &'static [FieldDef],
) -> MessageDef {
    MessageDef { name, any_value: false, always_written, fields }
}

use FieldKind::{
    Bool, Bytes, Double, Enum, Fixed32, Fixed64, Int64, Message, SpanId, Text, TraceId, Uint32,
};

/// `TracesData`, which has the same form as `ExportTraceServiceRequest`.
pub(crate) static TRACES_DATA: MessageDef = message(
    "TracesData",
    &[repeated_field(1, "resource_spans", "resourceSpans", Message(&RESOURCE_SPANS))],
);

pub(crate) static RESOURCE_SPANS: MessageDef = message(
    "ResourceSpans",
    &[
        singular_field(1, "resource", "resource", Message(&RESOURCE)),
        repeated_field(2, "scope_spans", "scopeSpans", Message(&SCOPE_SPANS)),
        singular_field(3, "schema_url", "schemaUrl", Text),
        // The name of scopes until OTLP 0.15. Its messages have the same fields.
        repeated_field(
            INSTRUMENTATION_LIBRARY_SPANS,
            "instrumentation_library_spans",
            "instrumentationLibrarySpans",
            Message(&SCOPE_SPANS),
        ),
    ],
);

/// The last field number of this deprecated field of `ResourceSpans`.
pub(crate) const INSTRUMENTATION_LIBRARY_SPANS: u32 = 1000;

pub(crate) static SCOPE_SPANS: MessageDef = message(
    "ScopeSpans",
    &[
        singular_field(1, "scope", "scope", Message(&SCOPE)),
        repeated_field(2, "spans", "spans", Message(&SPAN)),
        singular_field(3, "schema_url", "schemaUrl", Text),
    ],
);

/// `LogsData`, which has the same form as `ExportLogsServiceRequest`.
pub(crate) static LOGS_DATA: MessageDef = message(
    "LogsData",
    &[repeated_field(1, "resource_logs", "resourceLogs", Message(&RESOURCE_LOGS))],
);

pub(crate) static RESOURCE_LOGS: MessageDef = message(
    "ResourceLogs",
    &[
        singular_field(1, "resource", "resource", Message(&RESOURCE)),
        repeated_field(2, "scope_logs", "scopeLogs", Message(&SCOPE_LOGS)),
        singular_field(3, "schema_url", "schemaUrl", Text),
    ],
);

pub(crate) static SCOPE_LOGS: MessageDef = message(
    "ScopeLogs",
    &[
        singular_field(1, "scope", "scope", Message(&SCOPE)),
        repeated_field(2, "log_records", "logRecords", Message(&LOG_RECORD)),
        singular_field(3, "schema_url", "schemaUrl", Text),
    ],
);

pub(crate) static LOG_RECORD: MessageDef = message(
    "LogRecord",
    &[
        singular_field(1, "time_unix_nano", "timeUnixNano", Fixed64),
        singular_field(2, "severity_number", "severityNumber", Enum(SEVERITY_NUMBERS)),
        singular_field(3, "severity_text", "severityText", Text),
        singular_field(5, "body", "body", Message(&ANY_VALUE)),
        repeated_field(6, "attributes", "attributes", Message(&KEY_VALUE)),
        singular_field(7, "dropped_attributes_count", "droppedAttributesCount", Uint32),
        singular_field(8, "flags", "flags", Fixed32),
        singular_field(9, "trace_id", "traceId", TraceId),
        singular_field(10, "span_id", "spanId", SpanId),
        singular_field(11, "observed_time_unix_nano", "observedTimeUnixNano", Fixed64),
        singular_field(12, "event_name", "eventName", Text),
    ],
);

pub(crate) static RESOURCE: MessageDef = message(
    "Resource",
    &[
        repeated_field(1, "attributes", "attributes", Message(&KEY_VALUE)),
        singular_field(2, "dropped_attributes_count", "droppedAttributesCount", Uint32),
        repeated_field(3, "entity_refs", "entityRefs", Message(&ENTITY_REF)),
    ],
);

static ENTITY_REF: MessageDef = message(
    "EntityRef",
    &[
        singular_field(1, "schema_url", "schemaUrl", Text),
        singular_field(2, "type", "type", Text),
        repeated_field(3, "id_keys", "idKeys", Text),
        repeated_field(4, "description_keys", "descriptionKeys", Text),
    ],
);

pub(crate) static SCOPE: MessageDef = message(
    "InstrumentationScope",
    &[
        singular_field(1, "name", "name", Text),
        singular_field(2, "version", "version", Text),
        repeated_field(3, "attributes", "attributes", Message(&KEY_VALUE)),
        singular_field(4, "dropped_attributes_count", "droppedAttributesCount", Uint32),
    ],
);

/// Field numbers of [`SPAN`] that the checker handles specially.
pub(crate) mod span_field {
    pub(crate) const TRACE_ID: u32 = 1;
    pub(crate) const SPAN_ID: u32 = 2;
    pub(crate) const PARENT_SPAN_ID: u32 = 4;
    pub(crate) const ATTRIBUTES: u32 = 9;
    pub(crate) const EVENTS: u32 = 11;
    pub(crate) const LINKS: u32 = 13;
}

pub(crate) static SPAN: MessageDef = message_with_required_field(
    "Span",
    15,
    &[
        singular_field(1, "trace_id", "traceId", TraceId),
        singular_field(2, "span_id", "spanId", SpanId),
        singular_field(3, "trace_state", "traceState", Text),
        singular_field(4, "parent_span_id", "parentSpanId", SpanId),
        singular_field(5, "name", "name", Text),
        singular_field(6, "kind", "kind", Enum(SPAN_KINDS)),
        singular_field(7, "start_time_unix_nano", "startTimeUnixNano", Fixed64),
        singular_field(8, "end_time_unix_nano", "endTimeUnixNano", Fixed64),
        repeated_field(9, "attributes", "attributes", Message(&KEY_VALUE)),
        singular_field(10, "dropped_attributes_count", "droppedAttributesCount", Uint32),
        repeated_field(11, "events", "events", Message(&EVENT)),
        singular_field(12, "dropped_events_count", "droppedEventsCount", Uint32),
        repeated_field(13, "links", "links", Message(&LINK)),
        singular_field(14, "dropped_links_count", "droppedLinksCount", Uint32),
        singular_field(15, "status", "status", Message(&STATUS)),
        singular_field(16, "flags", "flags", Fixed32),
    ],
);

static EVENT: MessageDef = message(
    "Event",
    &[
        singular_field(1, "time_unix_nano", "timeUnixNano", Fixed64),
        singular_field(2, "name", "name", Text),
        repeated_field(3, "attributes", "attributes", Message(&KEY_VALUE)),
        singular_field(4, "dropped_attributes_count", "droppedAttributesCount", Uint32),
    ],
);

static LINK: MessageDef = message(
    "Link",
    &[
        singular_field(1, "trace_id", "traceId", TraceId),
        singular_field(2, "span_id", "spanId", SpanId),
        singular_field(3, "trace_state", "traceState", Text),
        repeated_field(4, "attributes", "attributes", Message(&KEY_VALUE)),
        singular_field(5, "dropped_attributes_count", "droppedAttributesCount", Uint32),
        singular_field(6, "flags", "flags", Fixed32),
    ],
);

static STATUS: MessageDef = message(
    "Status",
    &[
        singular_field(2, "message", "message", Text),
        singular_field(3, "code", "code", Enum(STATUS_CODES)),
    ],
);

pub(crate) static KEY_VALUE: MessageDef = message_with_required_field(
    "KeyValue",
    2,
    &[
        singular_field(1, "key", "key", Text),
        singular_field(2, "value", "value", Message(&ANY_VALUE)),
    ],
);

pub(crate) static ANY_VALUE: MessageDef = MessageDef {
    name: "AnyValue",
    any_value: true,
    always_written: 0,
    fields: &[
        singular_field(1, "string_value", "stringValue", Text),
        singular_field(2, "bool_value", "boolValue", Bool),
        singular_field(3, "int_value", "intValue", Int64),
        singular_field(4, "double_value", "doubleValue", Double),
        singular_field(5, "array_value", "arrayValue", Message(&ARRAY_VALUE)),
        singular_field(6, "kvlist_value", "kvlistValue", Message(&KEY_VALUE_LIST)),
        singular_field(7, "bytes_value", "bytesValue", Bytes),
    ],
};

static ARRAY_VALUE: MessageDef =
    message("ArrayValue", &[repeated_field(1, "values", "values", Message(&ANY_VALUE))]);

static KEY_VALUE_LIST: MessageDef =
    message("KeyValueList", &[repeated_field(1, "values", "values", Message(&KEY_VALUE))]);

static SPAN_KINDS: &[(&str, i32)] = &[
    ("SPAN_KIND_UNSPECIFIED", 0),
    ("SPAN_KIND_INTERNAL", 1),
    ("SPAN_KIND_SERVER", 2),
    ("SPAN_KIND_CLIENT", 3),
    ("SPAN_KIND_PRODUCER", 4),
    ("SPAN_KIND_CONSUMER", 5),
];

static STATUS_CODES: &[(&str, i32)] =
    &[("STATUS_CODE_UNSET", 0), ("STATUS_CODE_OK", 1), ("STATUS_CODE_ERROR", 2)];

static SEVERITY_NUMBERS: &[(&str, i32)] = &[
    ("SEVERITY_NUMBER_UNSPECIFIED", 0),
    ("SEVERITY_NUMBER_TRACE", 1),
    ("SEVERITY_NUMBER_TRACE2", 2),
    ("SEVERITY_NUMBER_TRACE3", 3),
    ("SEVERITY_NUMBER_TRACE4", 4),
    ("SEVERITY_NUMBER_DEBUG", 5),
    ("SEVERITY_NUMBER_DEBUG2", 6),
    ("SEVERITY_NUMBER_DEBUG3", 7),
    ("SEVERITY_NUMBER_DEBUG4", 8),
    ("SEVERITY_NUMBER_INFO", 9),
    ("SEVERITY_NUMBER_INFO2", 10),
    ("SEVERITY_NUMBER_INFO3", 11),
    ("SEVERITY_NUMBER_INFO4", 12),
    ("SEVERITY_NUMBER_WARN", 13),
    ("SEVERITY_NUMBER_WARN2", 14),
    ("SEVERITY_NUMBER_WARN3", 15),
    ("SEVERITY_NUMBER_WARN4", 16),
    ("SEVERITY_NUMBER_ERROR", 17),
    ("SEVERITY_NUMBER_ERROR2", 18),
    ("SEVERITY_NUMBER_ERROR3", 19),
    ("SEVERITY_NUMBER_ERROR4", 20),
    ("SEVERITY_NUMBER_FATAL", 21),
    ("SEVERITY_NUMBER_FATAL2", 22),
    ("SEVERITY_NUMBER_FATAL3", 23),
    ("SEVERITY_NUMBER_FATAL4", 24),
];

#[cfg(test)]
mod tests {
    use super::*;

    /// lowerCamelCase of a snake_case name.
    fn to_camel_case(name: &str) -> String {
        let mut out = String::new();
        let mut upper = false;
        for c in name.chars() {
            match c {
                '_' => upper = true,
                c if upper => {
                    out.push(c.to_ascii_uppercase());
                    upper = false;
                }
                c => out.push(c),
            }
        }
        out
    }

    #[test]
    fn tables_are_ordered_and_names_agree() {
        let all = [
            &TRACES_DATA,
            &RESOURCE_SPANS,
            &SCOPE_SPANS,
            &LOGS_DATA,
            &RESOURCE_LOGS,
            &SCOPE_LOGS,
            &LOG_RECORD,
            &RESOURCE,
            &ENTITY_REF,
            &SCOPE,
            &SPAN,
            &EVENT,
            &LINK,
            &STATUS,
            &KEY_VALUE,
            &ANY_VALUE,
            &ARRAY_VALUE,
            &KEY_VALUE_LIST,
        ];
        for message in all {
            assert!(message.fields.is_sorted_by(|a, b| a.number < b.number), "{}", message.name);
            for (at, field) in message.fields.iter().enumerate() {
                assert_eq!(field.json, to_camel_case(field.name));
                assert_eq!(message.field(field.number).unwrap().0, at);
                assert_eq!(message.field_by_name(field.json).unwrap().number, field.number);
                assert_eq!(message.field_by_name(field.name).unwrap().number, field.number);
            }
            assert!(message.field(2000).is_none() && message.field(0).is_none());
        }
        assert_eq!(SPAN.field_by_name("TraceID").unwrap().number, 1);
        assert_eq!(SCOPE_SPANS.field_by_name("instrumentation_library").unwrap().number, 1);
        assert!(
            SPAN.field_by_name("trace").is_none()
                && SPAN.field_by_name("instrumentationLibrary").is_none()
        );
    }
}
