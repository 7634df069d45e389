//! Borrowed views of spans and their parts.
//!
//! A view is made by one shallow pass over the message; repeated parts (attributes, events, links)
//! are visited lazily, straight from the bytes. Strings were checked for UTF-8 when the span was
//! accepted; a view checks again, because stored bytes may be damaged.

use crate::time::TimeInterval;
use crate::wire::{ProtobufField, ProtobufReader, WireError, WireValue};
use crate::{SpanId, TraceId};

/// The link attribute in which OpenTracing bridges store the reference type.
pub const LINK_TYPE: &str = "opentracing.ref_type";
/// Its value for a link from a child to its parent.
pub const LINK_TO_PARENT: &str = "child_of";

/// A double holds all integers up to this magnitude exactly.
pub const EXACT_INTEGER_MAX: u64 = 1 << f64::MANTISSA_DIGITS;

/// Span kinds as OTLP numbers them.
pub mod kind {
    pub const UNSPECIFIED: i32 = 0;
    /// Internal operation.
    pub const INTERNAL: i32 = 1;
    /// Server side of a call.
    pub const SERVER: i32 = 2;
    /// Client side of a call.
    pub const CLIENT: i32 = 3;
    /// Sends a message.
    pub const PRODUCER: i32 = 4;
    /// Receives a message.
    pub const CONSUMER: i32 = 5;
}

/// Status codes as OTLP numbers them.
pub mod status {
    /// Not set.
    pub const UNSET: i32 = 0;
    /// Validated as successful.
    pub const OK: i32 = 1;
    /// Failed.
    pub const ERROR: i32 = 2;
}

/// One span, read from its encoded bytes.
#[derive(Debug, Clone, Copy, Default)]
pub struct SpanView<'a> {
    /// The whole encoded message.
    pub raw: &'a [u8],
    /// Field 1, as it came: check with [`TraceId::from_wire`].
    pub trace_id: &'a [u8],
    /// Field 2, as it came.
    pub span_id: &'a [u8],
    /// Field 4; empty for a root span.
    pub parent_span_id: &'a [u8],
    /// Field 3, W3C trace state.
    pub trace_state: &'a str,
    /// Field 5.
    pub name: &'a str,
    /// Field 6, see [`kind`].
    pub kind: i32,
    /// Field 7, nanoseconds since the epoch.
    pub start_unix_nanos: u64,
    /// Field 8, nanoseconds since the epoch.
    pub end_unix_nanos: u64,
    /// Field 15.3, see [`status`].
    pub status_code: i32,
    /// Field 15.2.
    pub status_message: &'a str,
}

impl<'a> SpanView<'a> {
    /// Field numbers of the repeated parts.
    const ATTRIBUTES: u32 = 9;
    const EVENTS: u32 = 11;
    const LINKS: u32 = 13;

    /// Reads the scalar fields of the encoded span in `raw`.
    ///
    /// # Errors
    /// [`WireError`] if the bytes are not a span.
    pub fn parse(raw: &'a [u8]) -> Result<SpanView<'a>, WireError> {
        SpanView::parse_with(raw, |_| Ok(()))
    }

    /// Like [`SpanView::parse`], and passes every other field to `visit` in the same pass.
    ///
    /// # Errors
    /// [`WireError`] if the bytes are not a span, or the error of `visit`.
    #[inline]
    pub fn parse_with(
        raw: &'a [u8],
        mut visit: impl FnMut(&ProtobufField<'a>) -> Result<(), WireError>,
    ) -> Result<SpanView<'a>, WireError> {
        let mut span = SpanView { raw, ..SpanView::default() };
        let mut reader = ProtobufReader::new(raw);
        while let Some(field) = reader.next_field()? {
            match field.number {
                1 => span.trace_id = field.bytes()?,
                2 => span.span_id = field.bytes()?,
                3 => span.trace_state = field.text()?,
                4 => span.parent_span_id = field.bytes()?,
                5 => span.name = field.text()?,
                6 => span.kind = enum_value(&field)?,
                7 => span.start_unix_nanos = field.fixed64()?,
                8 => span.end_unix_nanos = field.fixed64()?,
                15 => span.read_status(field.bytes()?)?,
                _ => visit(&field)?,
            }
        }
        Ok(span)
    }

    fn read_status(&mut self, bytes: &'a [u8]) -> Result<(), WireError> {
        let mut reader = ProtobufReader::new(bytes);
        while let Some(field) = reader.next_field()? {
            match field.number {
                2 => self.status_message = field.text()?,
                3 => self.status_code = enum_value(&field)?,
                _ => {}
            }
        }
        Ok(())
    }

    /// The checked trace ID.
    pub fn trace(&self) -> Option<TraceId> {
        TraceId::from_wire(self.trace_id)
    }

    /// The checked span ID.
    pub fn span(&self) -> Option<SpanId> {
        SpanId::from_wire(self.span_id)
    }

    /// The parent's ID; `None` for a root span (empty or all zero).
    pub fn parent(&self) -> Option<SpanId> {
        SpanId::from_wire(self.parent_span_id)
    }

    /// The time range of the span, normalised by [`TimeInterval::from_span_times`].
    pub const fn period(&self) -> TimeInterval {
        TimeInterval::from_span_times(self.start_unix_nanos, self.end_unix_nanos)
    }

    /// How long it took in nanoseconds; zero when a time is missing or the clock ran backwards.
    pub const fn duration_nanos(&self) -> u64 {
        self.period().nanos()
    }

    /// Whether the span has an OpenTracing `child_of` link.
    pub fn is_linked_child(&self) -> bool {
        let says_parent = |pair: &KeyValueView<'_>| {
            pair.key == LINK_TYPE && pair.value == AnyValueView::String(LINK_TO_PARENT)
        };
        self.links()
            .map_while(Result::ok)
            .any(|link| link.attributes().map_while(Result::ok).any(|pair| says_parent(&pair)))
    }

    /// The span's attributes in stored order.
    pub fn attributes(
        &self,
    ) -> impl Iterator<Item = Result<KeyValueView<'a>, WireError>> + use<'a> {
        messages(self.raw, Self::ATTRIBUTES).map(|m| KeyValueView::parse(m?))
    }

    /// The span's events in stored order.
    pub fn events(&self) -> impl Iterator<Item = Result<EventView<'a>, WireError>> + use<'a> {
        messages(self.raw, Self::EVENTS).map(|m| EventView::parse(m?))
    }

    /// The span's links in stored order.
    pub fn links(&self) -> impl Iterator<Item = Result<LinkView<'a>, WireError>> + use<'a> {
        messages(self.raw, Self::LINKS).map(|m| LinkView::parse(m?))
    }
}

fn enum_value(field: &ProtobufField<'_>) -> Result<i32, WireError> {
    // Enums are int32 varints; numbers beyond it are truncated as protobuf decoders do.
    #[allow(clippy::cast_possible_truncation, reason = "protobuf truncates enums to 32 bits")]
    field.varint().map(|value| value as i32)
}

/// The encoded messages under field `number` of the message `raw`.
pub fn messages(raw: &[u8], number: u32) -> impl Iterator<Item = Result<&[u8], WireError>> {
    MessageIter { fields: ProtobufReader::new(raw), number }
}

/// Unlike an adapter, this is compiled once, and not again in every crate that reads a message.
struct MessageIter<'a> {
    fields: ProtobufReader<'a>,
    number: u32,
}

impl<'a> Iterator for MessageIter<'a> {
    type Item = Result<&'a [u8], WireError>;

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        loop {
            match self.fields.next()? {
                Ok(field) if field.number == self.number => return Some(field.bytes()),
                Ok(_) => {}
                Err(error) => return Some(Err(error)),
            }
        }
    }
}

/// The content of a singular length-delimited field, of which the last occurrence counts. It is
/// empty if there is none before the end of the message or its first defect.
pub fn last_field(message: &[u8], number: u32) -> &[u8] {
    messages(message, number).map_while(Result::ok).last().unwrap_or_default()
}

#[derive(Debug, Clone, Copy)]
pub struct KeyValueView<'a> {
    /// The attribute's name.
    pub key: &'a str,
    /// Its value; [`AnyValueView::Empty`] when none was sent.
    pub value: AnyValueView<'a>,
}

impl<'a> KeyValueView<'a> {
    /// Reads an encoded `KeyValue`.
    ///
    /// # Errors
    /// [`WireError`] when the bytes are not such a message.
    #[inline]
    pub fn parse(raw: &'a [u8]) -> Result<KeyValueView<'a>, WireError> {
        if let Some((key, value)) = parse_short_key_value(raw)
            && let Some(value) = AnyValueView::plain(value)
            && let Ok(key) = std::str::from_utf8(key)
        {
            return Ok(KeyValueView { key, value });
        }
        KeyValueView::parse_any(raw)
    }

    fn parse_any(raw: &'a [u8]) -> Result<KeyValueView<'a>, WireError> {
        let mut pair = KeyValueView { key: "", value: AnyValueView::Empty };
        let mut reader = ProtobufReader::new(raw);
        while let Some(field) = reader.next_field()? {
            match field.number {
                1 => pair.key = field.text()?,
                2 => pair.value = AnyValueView::parse(field.bytes()?)?,
                _ => {}
            }
        }
        Ok(pair)
    }
}

/// An attribute's value.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum AnyValueView<'a> {
    /// Nothing was sent.
    Empty,
    String(&'a str),
    Bool(bool),
    Int(i64),
    Double(f64),
    /// An encoded `ArrayValue`; see [`array_elements`].
    Array(&'a [u8]),
    /// An encoded `KeyValueList`; see [`list_entries`].
    KeyValueList(&'a [u8]),
    /// Raw bytes.
    Bytes(&'a [u8]),
}

/// The key and the encoded value of a `KeyValue` in its usual form: first the key, then the value,
/// both shorter than 128 bytes and in their shortest encoding. Attributes make up most of a span,
/// so this form has a fast path. `None` means that the general parser is needed.
#[inline]
pub fn parse_short_key_value(raw: &[u8]) -> Option<(&[u8], &[u8])> {
    let [0x0a, key_length @ ..0x80, rest @ ..] = raw else { return None };
    let (key, rest) = rest.split_at_checked(usize::from(*key_length))?;
    let [0x12, value_length @ ..0x80, value @ ..] = rest else { return None };
    (value.len() == usize::from(*value_length)).then_some((key, value))
}

/// A scalar in an encoded `AnyValue`.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum ScalarValueView<'a> {
    /// Text, not checked for UTF-8.
    Text(&'a [u8]),
    Bool(bool),
    Int(i64),
    /// The bits of a double.
    Double(u64),
}

/// The value of an encoded `AnyValue`, if it is one scalar shorter than 128 bytes in the encoding
/// of least size, as nearly all are.
#[inline]
pub fn parse_short_scalar(raw: &[u8]) -> Option<ScalarValueView<'_>> {
    match raw {
        [0x0a, length @ ..0x80, text @ ..] if text.len() == usize::from(*length) => {
            Some(ScalarValueView::Text(text))
        }
        [0x10, truth @ ..2] => Some(ScalarValueView::Bool(*truth == 1)),
        [0x18, number @ ..0x80] => Some(ScalarValueView::Int(i64::from(*number))),
        [0x18, number @ ..] if !number.is_empty() && number.len() <= 9 => {
            let (last, others) = number.split_last()?;
            if !matches!(last, 1..0x80) || others.iter().any(|byte| *byte < 0x80) {
                return None;
            }
            let digits = number.iter().rev();
            let value = digits.fold(0, |sum: u64, byte| sum << 7 | u64::from(byte & 0x7f));
            Some(ScalarValueView::Int(value.cast_signed()))
        }
        [0x21, bits @ ..] => {
            let bits = <[u8; 8]>::try_from(bits).ok()?;
            Some(ScalarValueView::Double(u64::from_le_bytes(bits)))
        }
        _ => None,
    }
}

/// Whether the bytes are UTF-8. Most text is ASCII, which is quicker to check.
#[inline]
pub fn is_utf8(bytes: &[u8]) -> bool {
    is_ascii(bytes) || std::str::from_utf8(bytes).is_ok()
}

/// Tests whole words, of which the last may overlap. The standard library tests up to 31 bytes one
/// by one, and most attributes are that short.
#[inline(always)]
fn is_ascii(mut bytes: &[u8]) -> bool {
    let is_ascii_word = |word: &[u8; 8]| u64::from_ne_bytes(*word) & 0x8080_8080_8080_8080 == 0;
    let Some(last) = bytes.last_chunk() else { return bytes.is_ascii() };
    while let Some((word, rest)) = bytes.split_first_chunk() {
        if !is_ascii_word(word) {
            return false;
        }
        bytes = rest;
    }
    is_ascii_word(last)
}

impl<'a> AnyValueView<'a> {
    /// The fast path for a short scalar in its canonical encoding.
    #[inline]
    fn plain(raw: &'a [u8]) -> Option<AnyValueView<'a>> {
        Some(match parse_short_scalar(raw)? {
            ScalarValueView::Text(text) => AnyValueView::String(std::str::from_utf8(text).ok()?),
            ScalarValueView::Bool(truth) => AnyValueView::Bool(truth),
            ScalarValueView::Int(number) => AnyValueView::Int(number),
            ScalarValueView::Double(bits) => AnyValueView::Double(f64::from_bits(bits)),
        })
    }

    /// Reads an encoded `AnyValue`. Nested values are not visited.
    ///
    /// # Errors
    /// [`WireError`] when the bytes are not such a message.
    pub fn parse(raw: &'a [u8]) -> Result<AnyValueView<'a>, WireError> {
        let mut value = AnyValueView::Empty;
        let mut reader = ProtobufReader::new(raw);
        while let Some(field) = reader.next_field()? {
            value = match (field.number, field.value) {
                (1, _) => AnyValueView::String(field.text()?),
                (2, _) => AnyValueView::Bool(field.varint()? != 0),
                #[allow(clippy::cast_possible_wrap, reason = "int64 is sent as its bit pattern")]
                (3, _) => AnyValueView::Int(field.varint()? as i64),
                (4, WireValue::Fixed64(bits)) => AnyValueView::Double(f64::from_bits(bits)),
                (4, _) => return Err(WireError::WrongType(4)),
                (5, _) => AnyValueView::Array(field.bytes()?),
                (6, _) => AnyValueView::KeyValueList(field.bytes()?),
                (7, _) => AnyValueView::Bytes(field.bytes()?),
                _ => continue,
            };
        }
        Ok(value)
    }
}

/// The elements of an encoded `ArrayValue`.
pub fn array_elements(raw: &[u8]) -> impl Iterator<Item = Result<AnyValueView<'_>, WireError>> {
    messages(raw, 1).map(|m| AnyValueView::parse(m?))
}

/// The entries of an encoded `KeyValueList`.
pub fn list_entries(raw: &[u8]) -> impl Iterator<Item = Result<KeyValueView<'_>, WireError>> {
    messages(raw, 1).map(|m| KeyValueView::parse(m?))
}

/// The attributes of an encoded `Resource` (field 1).
pub fn resource_attributes(
    raw: &[u8],
) -> impl Iterator<Item = Result<KeyValueView<'_>, WireError>> {
    messages(raw, 1).map(|m| KeyValueView::parse(m?))
}

/// One event of a span.
#[derive(Debug, Clone, Copy)]
pub struct EventView<'a> {
    /// The whole encoded message.
    pub raw: &'a [u8],
    /// Field 1, nanoseconds since the epoch.
    pub time_unix_nanos: u64,
    /// Field 2.
    pub name: &'a str,
}

impl<'a> EventView<'a> {
    /// Reads an encoded `Span.Event`.
    ///
    /// # Errors
    /// [`WireError`] when the bytes are not such a message.
    pub fn parse(raw: &'a [u8]) -> Result<EventView<'a>, WireError> {
        let mut event = EventView { raw, time_unix_nanos: 0, name: "" };
        let mut reader = ProtobufReader::new(raw);
        while let Some(field) = reader.next_field()? {
            match field.number {
                1 => event.time_unix_nanos = field.fixed64()?,
                2 => event.name = field.text()?,
                _ => {}
            }
        }
        Ok(event)
    }

    /// The event's attributes.
    pub fn attributes(
        &self,
    ) -> impl Iterator<Item = Result<KeyValueView<'a>, WireError>> + use<'a> {
        messages(self.raw, 3).map(|m| KeyValueView::parse(m?))
    }
}

/// One link of a span.
#[derive(Debug, Clone, Copy)]
pub struct LinkView<'a> {
    /// The whole encoded message.
    pub raw: &'a [u8],
    /// Field 1.
    pub trace_id: &'a [u8],
    /// Field 2.
    pub span_id: &'a [u8],
}

impl<'a> LinkView<'a> {
    /// Reads an encoded `Span.Link`.
    ///
    /// # Errors
    /// [`WireError`] when the bytes are not such a message.
    pub fn parse(raw: &'a [u8]) -> Result<LinkView<'a>, WireError> {
        let mut link = LinkView { raw, trace_id: &[], span_id: &[] };
        let mut reader = ProtobufReader::new(raw);
        while let Some(field) = reader.next_field()? {
            match field.number {
                1 => link.trace_id = field.bytes()?,
                2 => link.span_id = field.bytes()?,
                _ => {}
            }
        }
        Ok(link)
    }

    /// The link's attributes.
    pub fn attributes(
        &self,
    ) -> impl Iterator<Item = Result<KeyValueView<'a>, WireError>> + use<'a> {
        messages(self.raw, 4).map(|m| KeyValueView::parse(m?))
    }
}

/// The scalar fields of an encoded `InstrumentationScope`.
#[derive(Debug, Clone, Copy)]
pub struct ScopeView<'a> {
    /// The whole encoded message.
    pub raw: &'a [u8],
    /// Field 1.
    pub name: &'a str,
    /// Field 2.
    pub version: &'a str,
}

impl<'a> ScopeView<'a> {
    /// Reads an encoded `InstrumentationScope`.
    ///
    /// # Errors
    /// [`WireError`] when the bytes are not such a message.
    pub fn parse(raw: &'a [u8]) -> Result<ScopeView<'a>, WireError> {
        let mut scope = ScopeView { raw, name: "", version: "" };
        let mut reader = ProtobufReader::new(raw);
        while let Some(field) = reader.next_field()? {
            match field.number {
                1 => scope.name = field.text()?,
                2 => scope.version = field.text()?,
                _ => {}
            }
        }
        Ok(scope)
    }

    /// The scope's attributes.
    pub fn attributes(
        &self,
    ) -> impl Iterator<Item = Result<KeyValueView<'a>, WireError>> + use<'a> {
        messages(self.raw, 3).map(|m| KeyValueView::parse(m?))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::wire::{put_bytes_field, put_fixed64_field, put_varint_field};

    /// Encoded pairs as senders write them, and the same with a byte changed.
    fn pair() -> impl Strategy<Value = Vec<u8>> {
        let value = prop_oneof![
            "[a-z\u{80}-\u{ffff}]{0,140}".prop_map(|text| {
                let mut out = Vec::new();
                put_bytes_field(&mut out, 1, text.as_bytes());
                out
            }),
            (2u32..4, prop_oneof![any::<u64>(), 0u64..300]).prop_map(|(number, value)| {
                let mut out = Vec::new();
                put_varint_field(&mut out, number, value);
                out
            }),
            any::<u64>().prop_map(|bits| {
                let mut out = Vec::new();
                put_fixed64_field(&mut out, 4, bits);
                out
            }),
            proptest::collection::vec(any::<u8>(), 0..12),
        ];
        ("[a-z.]{0,20}", value, any::<bool>(), any::<(prop::sample::Index, u8)>()).prop_map(
            |(key, value, damaged, (at, byte))| {
                let mut out = Vec::new();
                put_bytes_field(&mut out, 1, key.as_bytes());
                put_bytes_field(&mut out, 2, &value);
                if damaged {
                    let at = at.index(out.len());
                    out[at] = byte;
                }
                out
            },
        )
    }

    #[test]
    fn an_invalid_byte_is_found_at_every_position() {
        for length in 0..40 {
            assert!(is_ascii(&vec![0x7f; length]));
            for at in 0..length {
                let mut text = vec![b'a'; length];
                text[at] = 0x80;
                assert!(!is_utf8(&text), "{length} bytes, position {at}");
            }
        }
    }

    proptest! {
        #[test]
        fn the_usual_form_is_read_as_the_general_way_does(raw in pair()) {
            let (quick, general) = (KeyValueView::parse(&raw), KeyValueView::parse_any(&raw));
            prop_assert_eq!(format!("{quick:?}"), format!("{general:?}"));
        }
    }
}
