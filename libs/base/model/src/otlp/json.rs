//! OTLP/JSON to protobuf.
//!
//! The mapping is the JSON mapping of protobuf with the changes of OTLP: IDs are hexadecimal, and
//! enums are numbers. The reader is lenient, as the specification requires: it skips unknown
//! fields, and accepts the original names of fields and enums, 64-bit integers as numbers or
//! strings, IDs in base64 as in other protobuf JSON, and text that is not UTF-8.
//!
//! The body is read as a stream and written as protobuf in one pass. An ID in neither form is
//! written unchanged, so that the scan rejects that span, and not the whole request. JSON that is
//! nested deeper than 127 levels is refused (about 29 levels of attribute values).

mod message;
mod number;
mod presence;
mod request;
mod text;

use serde::de::{Deserializer as _, IgnoredAny};

use self::message::TranscodeOutput;
use self::request::{JsonEnvelope, RequestSeed};
use super::request::ScanLimits;
use super::{IgnoredFields, Signal};
use crate::text::truncate_bytes;
use crate::{ModelError, utf8};

pub use self::text::quoted_excerpt;

/// The longest error message; parser messages may quote the input.
const MESSAGE_BYTES_MAX: usize = 300;

/// Rewrites an OTLP/JSON export request as protobuf bytes. Checking the spans is left
/// to [`super::request::scan`]. Also returns the unknown fields that may have had spans.
///
/// # Errors
/// [`ModelError::TooLarge`]; [`ModelError::Json`] with line and column when the body is not JSON or
/// a known field has a value of another type; [`ModelError::OtherFormat`] for a well-known format
/// that is not this signal.
pub fn transcode_json(
    signal: Signal,
    body: &[u8],
    limits: &ScanLimits,
) -> Result<(Vec<u8>, IgnoredFields), ModelError> {
    let bytes_max = limits.request_bytes_max;
    if body.len() > bytes_max {
        return Err(ModelError::TooLarge { bytes: body.len(), bytes_max });
    }
    // The parser would only call the NUL of unmarked UTF-16 an unexpected character.
    if matches!(body, [b'{', 0, ..] | [0, b'{', ..]) {
        return Err(ModelError::OtherFormat(utf8::UNKNOWN_ENCODING.to_owned()));
    }
    let text = utf8::decode_lossy(body, bytes_max)
        .ok_or(ModelError::TooLarge { bytes: body.len().saturating_mul(3), bytes_max })?;
    let body = text.as_bytes();
    // Protobuf is shorter than the JSON of the same data.
    let mut out = TranscodeOutput {
        signal,
        bytes: Vec::with_capacity(body.len() / 2),
        ..TranscodeOutput::default()
    };
    match transcode_requests(body, &mut out).map_err(|error| json_error(&error))? {
        JsonEnvelope::Other(advice) => Err(ModelError::OtherFormat(advice.to_owned())),
        JsonEnvelope::Otlp | JsonEnvelope::Unknown => Ok((out.bytes, out.ignored)),
    }
}

/// An upper bound for the size of the copy that [`transcode_json`] makes of a body that is not UTF-8.
pub fn json_copy_len(body: &[u8], limits: &ScanLimits) -> usize {
    match str::from_utf8(body) {
        Ok(_) => 0,
        // A replaced byte becomes three; two of UTF-16 become three at most.
        Err(_) => body.len().saturating_mul(3).min(limits.request_bytes_max),
    }
}

/// A file of the collector has a request per line, and in protobuf they add up to one.
fn transcode_requests(body: &[u8], out: &mut TranscodeOutput) -> serde_json::Result<JsonEnvelope> {
    let mut parser = serde_json::Deserializer::from_slice(body);
    let mut format = parser.deserialize_any(RequestSeed { out })?;
    if parser.end().is_ok() {
        return Ok(format);
    }
    // A second parser finds the end, because each failure of `end` counts all lines before it.
    let mut documents = serde_json::Deserializer::from_slice(body).into_iter::<IgnoredAny>();
    documents.next().transpose()?;
    for document in documents {
        document?;
        match (format, parser.deserialize_any(RequestSeed { out })?) {
            (JsonEnvelope::Otlp, _) | (_, JsonEnvelope::Unknown) => {}
            (_, next) => format = next,
        }
    }
    Ok(format)
}

/// Like [`transcode_json`] for traces, without the ignored fields.
///
/// # Errors
/// Those of [`transcode_json`].
pub fn json_to_protobuf(body: &[u8], limits: &ScanLimits) -> Result<Vec<u8>, ModelError> {
    transcode_json(Signal::Traces, body, limits).map(|(protobuf, _)| protobuf)
}

fn json_error(error: &serde_json::Error) -> ModelError {
    let (line, column) = (error.line(), error.column());
    let mut message = error.to_string();
    // The error has separate fields for the position.
    let suffix = format!(" at line {line} column {column}");
    if let Some(stripped) = message.strip_suffix(&suffix) {
        message.truncate(stripped.len());
    }
    if message.len() > MESSAGE_BYTES_MAX {
        message.truncate(truncate_bytes(&message, MESSAGE_BYTES_MAX).len());
        message.push('…');
    }
    ModelError::Json { message, line, column }
}

#[cfg(test)]
mod tests;
