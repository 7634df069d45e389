//! Stored protobuf bytes to protobuf-JSON, as the Tempo API prints traces: lowerCamelCase names,
//! 64-bit integers as strings, enums by name, zero values left out, bytes in base64.

use std::fmt::Write as _;
use std::io;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use smallvec::SmallVec;

use super::request::VALUE_DEPTH_MAX;
use super::schema::{FieldDef, FieldKind, MessageDef, RESOURCE, SCOPE, SPAN};
use crate::ModelError;
use crate::id::to_hex;
use crate::trace::{ResourceGroup, ScopeGroup, Trace, group_spans};
use crate::wire::{ProtobufField, ProtobufReader, WireError, WireValue};

/// The JSON dialect, which decides how trace and span IDs are printed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum IdStyle {
    /// Base64, like all bytes in protobuf JSON and as in the Tempo API. As in Tempo, each
    /// `ResourceSpans` has one scope, and span statuses and attribute values are present even if
    /// they are empty.
    #[default]
    Base64,
    /// Lower-case hexadecimal, as in OTLP/JSON. Only fields that were sent are printed.
    Hex,
    /// The same with numbers for enums, which OTLP/JSON requires and strict readers insist on.
    HexWithEnumNumbers,
}

/// Appends the trace's `ResourceSpans` as a JSON array, grouped as [`Trace::encode`] does.
///
/// `resource` and `scope` are always present, since Tempo clients rely on that.
///
/// # Errors
/// [`ModelError::Damaged`] when stored bytes do not parse; `out` is then incomplete.
pub fn write_resource_spans_json_as(
    trace: &Trace,
    ids: IdStyle,
    out: &mut String,
) -> Result<(), ModelError> {
    out.push('[');
    let written =
        OtlpJsonWriter { ids, out }.write_resource_spans(&group_spans(&trace.spans), |_| Ok(()));
    out.push(']');
    written.map_err(ModelError::Damaged)
}

/// Writes the elements of that array, a span at a time. Resources and scopes may be repeated, so
/// the size of a trace does not bound that of its JSON.
///
/// # Errors
/// If stored bytes do not parse, or `sink` fails.
pub fn stream_resource_spans_json(
    trace: &Trace,
    ids: IdStyle,
    sink: &mut dyn io::Write,
) -> io::Result<()> {
    let mut drain = |text: &mut String| sink.write_all(text.as_bytes()).map(|()| text.clear());
    let out = &mut String::new();
    OtlpJsonWriter { ids, out }.write_resource_spans(&group_spans(&trace.spans), &mut drain)?;
    drain(out)
}

fn non_finite_name(value: f64) -> &'static str {
    if value.is_nan() {
        "NaN"
    } else if value > 0.0 {
        "Infinity"
    } else {
        "-Infinity"
    }
}

/// Known fields of a message with their positions in its table.
type KnownFields<'a> = SmallVec<(usize, ProtobufField<'a>), 16>;

struct OtlpJsonWriter<'o> {
    ids: IdStyle,
    out: &'o mut String,
}

impl OtlpJsonWriter<'_> {
    /// `drain` may take the text after each span.
    fn write_resource_spans<E: From<WireError>>(
        &mut self,
        groups: &[ResourceGroup<'_>],
        mut drain: impl FnMut(&mut String) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut first = true;
        for group in groups {
            // Kiali looks at the first scope only.
            let scopes_max = if self.ids == IdStyle::Base64 { 1 } else { usize::MAX };
            for scopes in group.scopes.chunks(scopes_max) {
                self.out.push_str(if first { "{\"resource\":" } else { ",{\"resource\":" });
                first = false;
                self.write_message(&group.resource.bytes, &RESOURCE, VALUE_DEPTH_MAX)?;
                self.out.push_str(",\"scopeSpans\":[");
                for (at, scope) in scopes.iter().enumerate() {
                    self.out.push_str(if at == 0 { "" } else { "," });
                    self.write_scope_spans(scope, &mut drain)?;
                }
                self.out.push(']');
                self.write_schema_url(&group.resource.schema_url);
                self.out.push('}');
            }
        }
        Ok(())
    }

    fn write_scope_spans<E: From<WireError>>(
        &mut self,
        group: &ScopeGroup<'_>,
        mut drain: impl FnMut(&mut String) -> Result<(), E>,
    ) -> Result<(), E> {
        self.out.push_str("{\"scope\":");
        self.write_message(&group.scope.bytes, &SCOPE, VALUE_DEPTH_MAX)?;
        self.out.push_str(",\"spans\":[");
        for (at, span) in group.spans.iter().enumerate() {
            self.out.push_str(if at == 0 { "" } else { "," });
            self.write_message(&span.bytes, &SPAN, VALUE_DEPTH_MAX)?;
            drain(self.out)?;
        }
        self.out.push(']');
        self.write_schema_url(&group.scope.schema_url);
        self.out.push('}');
        Ok(())
    }

    fn write_schema_url(&mut self, url: &str) {
        if !url.is_empty() {
            self.out.push_str(",\"schemaUrl\":");
            self.write_text(url);
        }
    }

    /// Appends an encoded message as an object. Recursion ends after `depth_left` values.
    fn write_message(
        &mut self,
        raw: &[u8],
        def: &'static MessageDef,
        depth_left: u32,
    ) -> Result<(), WireError> {
        let depth_left = match (def.any_value, depth_left.checked_sub(1)) {
            (true, None) => return Err(WireError::TooDeep),
            (true, Some(left)) => left,
            (false, _) => depth_left,
        };
        let mut fields = known_fields(raw, def)?;
        if self.ids == IdStyle::Base64 {
            add_always_written_field(&mut fields, def);
        }
        self.out.push('{');
        let mut first = true;
        for run in fields.chunk_by(|(a, _), (b, _)| a == b) {
            let Some((at, last)) = run.last() else { continue };
            let field = &def.fields[*at];
            if !field.repeated && !def.any_value && is_zero(last, field) {
                continue;
            }
            self.out.push_str(if first { "\"" } else { ",\"" });
            self.out.push_str(field.json);
            self.out.push_str("\":");
            first = false;
            match field.kind {
                _ if field.repeated => self.write_array(run, field, depth_left)?,
                FieldKind::Message(inner) if run.len() > 1 => {
                    self.write_message(&concat_occurrences(run)?, inner, depth_left)?;
                }
                _ => self.write_value(last, field, depth_left)?,
            }
        }
        self.out.push('}');
        Ok(())
    }

    fn write_array(
        &mut self,
        run: &[(usize, ProtobufField<'_>)],
        field: &FieldDef,
        depth_left: u32,
    ) -> Result<(), WireError> {
        self.out.push('[');
        for (at, (_, element)) in run.iter().enumerate() {
            self.out.push_str(if at == 0 { "" } else { "," });
            self.write_value(element, field, depth_left)?;
        }
        self.out.push(']');
        Ok(())
    }

    fn write_value(
        &mut self,
        value: &ProtobufField<'_>,
        field: &FieldDef,
        depth_left: u32,
    ) -> Result<(), WireError> {
        // Writing to a string does not fail.
        let _ = match field.kind {
            FieldKind::Message(inner) => {
                return self.write_message(value.bytes()?, inner, depth_left);
            }
            FieldKind::Text => {
                self.write_text(value.text()?);
                Ok(())
            }
            FieldKind::Bytes => {
                self.write_base64(value.bytes()?);
                Ok(())
            }
            FieldKind::TraceId | FieldKind::SpanId => {
                match self.ids {
                    IdStyle::Base64 => self.write_base64(value.bytes()?),
                    IdStyle::Hex | IdStyle::HexWithEnumNumbers => {
                        self.write_text(&to_hex(value.bytes()?))
                    }
                }
                Ok(())
            }
            FieldKind::Bool => write!(self.out, "{}", value.varint()? != 0),
            FieldKind::Int64 => write!(self.out, "\"{}\"", value.varint()?.cast_signed()),
            #[allow(clippy::cast_possible_truncation, reason = "protobuf truncates to 32 bits")]
            FieldKind::Uint32 => write!(self.out, "{}", value.varint()? as u32),
            FieldKind::Fixed32 => write!(self.out, "{}", value.fixed32()?),
            FieldKind::Fixed64 => write!(self.out, "\"{}\"", value.fixed64()?),
            FieldKind::Double => {
                self.write_double(f64::from_bits(value.fixed64()?));
                Ok(())
            }
            FieldKind::Enum(names) => {
                #[allow(clippy::cast_possible_truncation, reason = "enums are 32 bits")]
                let number = value.varint()? as i32;
                match names.iter().find(|(_, value)| *value == number) {
                    Some((name, _)) if self.ids != IdStyle::HexWithEnumNumbers => {
                        write!(self.out, "\"{name}\"")
                    }
                    _ => write!(self.out, "{number}"),
                }
            }
        };
        Ok(())
    }

    fn write_base64(&mut self, bytes: &[u8]) {
        self.out.push('"');
        BASE64.encode_string(bytes, self.out);
        self.out.push('"');
    }

    /// As Go prints doubles: shortest digits, an exponent only for the very large and very small.
    fn write_double(&mut self, value: f64) {
        let _ = if !value.is_finite() {
            write!(self.out, "\"{}\"", non_finite_name(value))
        } else if value == 0.0 || (1e-6..1e21).contains(&value.abs()) {
            write!(self.out, "{value}")
        } else {
            write!(self.out, "{value:e}")
        };
    }

    fn write_text(&mut self, text: &str) {
        self.out.push('"');
        let mut plain = 0;
        for (at, byte) in text.bytes().enumerate() {
            if byte >= b' ' && byte != b'"' && byte != b'\\' {
                continue;
            }
            self.out.push_str(&text[plain..at]);
            plain = at + 1;
            let _ = match byte {
                b'"' | b'\\' => write!(self.out, "\\{}", char::from(byte)),
                b'\n' => write!(self.out, "\\n"),
                b'\r' => write!(self.out, "\\r"),
                b'\t' => write!(self.out, "\\t"),
                _ => write!(self.out, "\\u{byte:04x}"),
            };
        }
        self.out.push_str(&text[plain..]);
        self.out.push('"');
    }
}

/// The known fields in schema order. For an `AnyValue`, only the last one that was sent.
fn known_fields<'a>(raw: &'a [u8], def: &'static MessageDef) -> Result<KnownFields<'a>, WireError> {
    let mut fields = KnownFields::new();
    let mut reader = ProtobufReader::new(raw);
    while let Some(field) = reader.next_field()? {
        if let Some((at, _)) = def.field(field.number) {
            if def.any_value {
                fields.clear();
            }
            fields.push((at, field));
        }
    }
    if !fields.is_sorted_by_key(|(at, _)| *at) {
        fields.sort_by_key(|(at, _)| *at);
    }
    Ok(fields)
}

/// Adds the field that Tempo always writes, if it was not sent.
fn add_always_written_field(fields: &mut KnownFields<'_>, def: &'static MessageDef) {
    if let Some((at, _)) = def.field(def.always_written)
        && !fields.iter().any(|(known, _)| *known == at)
    {
        let position = fields.partition_point(|(known, _)| *known < at);
        fields.insert(
            position,
            (at, ProtobufField { number: def.always_written, value: WireValue::Bytes(&[]) }),
        );
    }
}

/// Concatenates the occurrences of a singular message field, which protobuf merges.
fn concat_occurrences(run: &[(usize, ProtobufField<'_>)]) -> Result<Vec<u8>, WireError> {
    let mut bytes = Vec::new();
    for (_, occurrence) in run {
        bytes.extend_from_slice(occurrence.bytes()?);
    }
    Ok(bytes)
}

/// Whether a field has its default value. Messages never do, since their presence matters.
pub(super) fn is_zero(value: &ProtobufField<'_>, field: &FieldDef) -> bool {
    match value.value {
        WireValue::Bytes(bytes) => bytes.is_empty() && !matches!(field.kind, FieldKind::Message(_)),
        WireValue::Varint(bits) => bits == 0,
        WireValue::Fixed64(bits) => bits == 0,
        WireValue::Fixed32(bits) => bits == 0,
    }
}

#[cfg(test)]
mod tests;
