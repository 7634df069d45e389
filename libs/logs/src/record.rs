//! Reads a `LogRecord`, and writes it as the event of a span.

use clew_model::logs::{
    DEFAULT_EVENT_NAME, ERROR_SEVERITY, LEVEL, LOGGER, MESSAGE, SEVERITY_NUMBER,
};
use clew_model::otlp::AnyValueView;
use clew_model::otlp::view::messages;
use clew_model::otlp::writer::{EncodeValue, RawString};
use clew_model::translated::logs::{DISPLACED_PREFIX, SEVERITY_TEXT};
use clew_model::wire::{
    ProtobufReader, WireError, begin_message, end_message, put_bytes_field, put_fixed64_field,
    put_varint_field,
};

use crate::severity::Severity;

const RECORD_ATTRIBUTES: u32 = 6;
const EVENT_ATTRIBUTES: u32 = 3;

/// The fields of a `LogRecord`. Those that were not sent are empty or zero.
#[derive(Default)]
pub(crate) struct LogRecordView<'a> {
    raw: &'a [u8],
    pub(crate) trace_id: &'a [u8],
    pub(crate) span_id: &'a [u8],
    /// When it was logged, or else when it was observed.
    pub(crate) time: u64,
    pub(crate) severity: Option<Severity>,
    /// The string in `log.record.uid`.
    pub(crate) uid: &'a [u8],
    severity_text: &'a [u8],
    event_name: &'a [u8],
    /// An encoded `AnyValue`.
    body: &'a [u8],
    dropped_attributes: u64,
    has_exception: bool,
}

impl<'a> LogRecordView<'a> {
    pub(crate) fn parse(raw: &'a [u8]) -> Result<LogRecordView<'a>, WireError> {
        let mut record = LogRecordView { raw, ..LogRecordView::default() };
        let mut observed = 0;
        for field in ProtobufReader::new(raw) {
            let field = field?;
            match field.number {
                1 => record.time = field.fixed64()?,
                2 => record.severity = Severity::from_number(field.varint()?),
                3 => record.severity_text = field.bytes()?,
                5 => record.body = field.bytes()?,
                RECORD_ATTRIBUTES => match split_attribute(field.bytes()?)? {
                    (b"log.record.uid", value) => record.uid = last_bytes(value, 1)?,
                    (key, _) => record.has_exception |= key.starts_with(b"exception."),
                },
                7 => record.dropped_attributes = field.varint()?,
                9 => record.trace_id = field.bytes()?,
                10 => record.span_id = field.bytes()?,
                11 => observed = field.fixed64()?,
                12 => record.event_name = field.bytes()?,
                _ => {}
            }
        }
        if record.time == 0 {
            record.time = observed;
        }
        record.severity = record.severity.or_else(|| Severity::from_name(record.severity_text));
        Ok(record)
    }

    pub(crate) fn is_error(&self) -> bool {
        self.severity.map_or(self.has_exception, |severity| severity.number() >= ERROR_SEVERITY)
    }

    /// Appends the content of a `Span.Event`.
    pub(crate) fn encode_event(&self, time: u64, logger: &[u8], out: &mut Vec<u8>) {
        put_fixed64_field(out, 1, time);
        let name = match self.event_name {
            b"" if self.has_exception => b"exception",
            b"" => DEFAULT_EVENT_NAME.as_bytes(),
            name => name,
        };
        put_bytes_field(out, 2, name);

        let level = self.severity.map_or(self.severity_text, |known| known.level().as_bytes());
        let has_own_text =
            !self.severity_text.is_empty() && !self.severity_text.eq_ignore_ascii_case(level);
        let number = AnyValueView::Int(self.severity.map_or(0, Severity::number).into());
        let fields: [(&str, &dyn EncodeValue, bool); 5] = [
            (MESSAGE, &EncodedValue(self.body), !self.body.is_empty()),
            (LEVEL, &RawString(level), !level.is_empty()),
            (SEVERITY_NUMBER, &number, true),
            (SEVERITY_TEXT, &RawString(self.severity_text), has_own_text),
            (LOGGER, &RawString(logger), !logger.is_empty()),
        ];
        let present = || fields.iter().filter(|(.., is_present)| *is_present);
        for (key, value, _) in present() {
            put_attribute(out, key.as_bytes(), *value);
        }
        for attribute in messages(self.raw, RECORD_ATTRIBUTES).flatten() {
            match split_attribute(attribute) {
                Ok((key, value)) if present().any(|(taken, ..)| taken.as_bytes() == key) => {
                    put_attribute(
                        out,
                        &[DISPLACED_PREFIX.as_bytes(), key].concat(),
                        &EncodedValue(value),
                    );
                }
                _ => put_bytes_field(out, EVENT_ATTRIBUTES, attribute),
            }
        }
        if self.dropped_attributes > 0 {
            put_varint_field(out, 4, self.dropped_attributes);
        }
    }
}

/// The content of an `AnyValue`.
struct EncodedValue<'a>(&'a [u8]);

impl EncodeValue for EncodedValue<'_> {
    fn encode_value(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(self.0);
    }
}

fn put_attribute(out: &mut Vec<u8>, key: &[u8], value: &dyn EncodeValue) {
    let pair = begin_message(out, EVENT_ATTRIBUTES);
    put_bytes_field(out, 1, key);
    let start = begin_message(out, 2);
    value.encode_value(out);
    end_message(out, start);
    end_message(out, pair);
}

/// The key and the encoded value of a `KeyValue`.
fn split_attribute(raw: &[u8]) -> Result<(&[u8], &[u8]), WireError> {
    Ok((last_bytes(raw, 1)?, last_bytes(raw, 2)?))
}

/// The content of a singular field, of which the last occurrence counts.
pub(crate) fn last_bytes(message: &[u8], number: u32) -> Result<&[u8], WireError> {
    messages(message, number).try_fold(&[][..], |_, next| next)
}
