//! Reads a `LogRecord`, and writes it as the event of a span.

use clew_model::TraceId;
use clew_model::logs::{
    DEFAULT_EVENT_NAME, ERROR_SEVERITY, EVENT_NAME_ATTRIBUTES, LEVEL, LOGGER, MESSAGE,
    SEVERITY_NUMBER, Severity,
};
use clew_model::otlp::AnyValueView;
use clew_model::otlp::view::{last_field, messages, parse_short_key_value};
use clew_model::otlp::writer::{EncodeValue, RawString, put_attributes};
use clew_model::translated::logs::{DISPLACED_PREFIX, SEVERITY_TEXT};
use clew_model::wire::{
    ProtobufReader, WireError, put_bytes_field, put_fixed64_field, put_varint_field,
};

const TIME: u32 = 1;
const OBSERVED_TIME: u32 = 11;
const RECORD_ATTRIBUTES: u32 = 6;
const EVENT_ATTRIBUTES: u32 = 3;

/// The fields of a `LogRecord`. Those that were not sent are empty or zero.
#[derive(Default)]
pub struct LogRecordView<'a> {
    raw: &'a [u8],
    pub trace_id: &'a [u8],
    pub span_id: &'a [u8],
    /// When it was logged, or else when it was observed.
    pub(crate) time: u64,
    pub(crate) severity: Option<Severity>,
    /// The string in `log.record.uid`.
    pub(crate) uid: &'a [u8],
    severity_text: &'a [u8],
    event_name: &'a [u8],
    /// The strings in the [`EVENT_NAME_ATTRIBUTES`].
    name_attributes: [&'a [u8]; EVENT_NAME_ATTRIBUTES.len()],
    /// An encoded `AnyValue`.
    body: &'a [u8],
    dropped_attributes: u64,
    has_exception: bool,
    /// Whether its trace flags say that the sender has sampled the trace.
    pub(crate) is_sampled: bool,
}

impl<'a> LogRecordView<'a> {
    /// The numbers of the fields with its times.
    pub const TIMES: [u32; 2] = [TIME, OBSERVED_TIME];

    /// # Errors
    /// [`WireError`] if the bytes are not a log record.
    pub fn parse(raw: &'a [u8]) -> Result<LogRecordView<'a>, WireError> {
        let mut record = LogRecordView { raw, ..LogRecordView::default() };
        let mut observed = 0;
        let mut fields = ProtobufReader::new(raw);
        while let Some(field) = fields.next_field()? {
            match field.number {
                TIME => record.time = field.fixed64()?,
                2 => record.severity = Severity::from_number(field.varint()?),
                3 => record.severity_text = field.bytes()?,
                5 => record.body = field.bytes()?,
                RECORD_ATTRIBUTES => match split_attribute(field.bytes()?) {
                    (b"log.record.uid", value) => record.uid = last_field(value, 1),
                    (key, value) => {
                        record.has_exception |= key.starts_with(b"exception.");
                        let mut names = EVENT_NAME_ATTRIBUTES.iter();
                        if let Some(at) = names.position(|name| name.as_bytes() == key) {
                            record.name_attributes[at] = last_field(value, 1);
                        }
                    }
                },
                7 => record.dropped_attributes = field.varint()?,
                8 => record.is_sampled = field.fixed32().is_ok_and(|flags| flags & 1 == 1),
                9 => record.trace_id = field.bytes()?,
                10 => record.span_id = field.bytes()?,
                OBSERVED_TIME => observed = field.fixed64()?,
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

    /// The checked trace ID.
    pub fn trace(&self) -> Option<TraceId> {
        TraceId::from_wire(self.trace_id)
    }

    /// Whether it has a field that no span or metric could have. Protobuf does not name its types.
    pub fn is_unambiguous(&self) -> bool {
        self.time != 0 || self.severity.is_some() || self.trace().is_some()
    }

    pub(crate) fn is_error(&self) -> bool {
        self.severity.map_or(self.has_exception, |severity| severity.number() >= ERROR_SEVERITY)
    }

    /// Appends the content of a `Span.Event`.
    pub(crate) fn encode_event(&self, time: u64, logger: &[u8], out: &mut Vec<u8>) {
        put_fixed64_field(out, 1, time);
        let name = match self.event_name {
            b"" if self.has_exception => b"exception",
            b"" => {
                let mut names = self.name_attributes.into_iter();
                names.find(|name| !name.is_empty()).unwrap_or(DEFAULT_EVENT_NAME.as_bytes())
            }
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
        let present = fields.iter().filter(|(.., is_present)| *is_present);
        put_attributes(out, EVENT_ATTRIBUTES, present.map(|&(key, value, _)| (key, value)));
        for attribute in messages(self.raw, RECORD_ATTRIBUTES).flatten() {
            let (key, value) = split_attribute(attribute);
            if fields.iter().any(|(taken, _, is_present)| *is_present && taken.as_bytes() == key) {
                let key = [DISPLACED_PREFIX.as_bytes(), key].concat();
                put_attributes(out, EVENT_ATTRIBUTES, [(key, EncodedValue(value))]);
            } else {
                put_bytes_field(out, EVENT_ATTRIBUTES, attribute);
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

/// The key and the encoded value of a `KeyValue`. The scan rejects the carrier of a broken one.
fn split_attribute(raw: &[u8]) -> (&[u8], &[u8]) {
    parse_short_key_value(raw).unwrap_or_else(|| (last_field(raw, 1), last_field(raw, 2)))
}
