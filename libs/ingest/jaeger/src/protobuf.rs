//! Decodes `PostSpansRequest` of `jaeger.api_v2`.

use clew_model::otlp::RejectReason;
use clew_model::otlp::view::messages;
use clew_model::otlp::writer::OtlpRequest;
use clew_model::wire::ProtobufReader;

use crate::JaegerError;
use crate::model::{
    DecodedLog, DecodedProcess, DecodedReference, DecodedSpan, DecodedTag, PartCounter,
    ReferenceType, TagValue,
};
use crate::to_otlp::OtlpBuilder;

/// Translates a `PostSpansRequest`. The process of a span takes precedence over that of its batch.
///
/// # Errors
/// The request is malformed, or has more than about `bytes_max` bytes as OTLP.
pub fn protobuf_to_otlp(request: &[u8], bytes_max: usize) -> Result<OtlpRequest, JaegerError> {
    let mut builder = OtlpBuilder::new(bytes_max);
    for batch in messages(request, 1) {
        let batch = batch?;
        let batch_process = builder.add_process(&read_process(find_process(batch, 2)?)?)?;
        for raw in messages(batch, 1) {
            let raw = raw?;
            let process = match find_process(raw, 10)? {
                [] => batch_process,
                own => builder.add_process(&read_process(own)?)?,
            };
            match read_span(raw)? {
                Some(span) => builder.add_span(process, &span)?,
                None => {
                    builder.reject(RejectReason::InvalidLink, "an ID of a reference is too long")
                }
            }
        }
    }
    Ok(builder.finish())
}

/// The process in the field `number`; empty if there is none.
fn find_process(message: &[u8], number: u32) -> Result<&[u8], JaegerError> {
    Ok(messages(message, number).try_fold(&[][..], |_, process| process)?)
}

fn read_process(raw: &[u8]) -> Result<DecodedProcess<'_>, JaegerError> {
    let (mut process, mut parts) = (DecodedProcess::default(), PartCounter::default());
    for field in ProtobufReader::new(raw) {
        let field = field?;
        match field.number {
            1 => process.service_name = field.bytes()?,
            2 => parts.push(&mut process.tags, read_tag(field.bytes()?)?)?,
            _ => {}
        }
    }
    Ok(process)
}

/// `None` if a reference is invalid.
fn read_span(raw: &[u8]) -> Result<Option<DecodedSpan<'_>>, JaegerError> {
    let (mut span, mut parts) = (DecodedSpan::default(), PartCounter::default());
    for field in ProtobufReader::new(raw) {
        let field = field?;
        match field.number {
            1 => span.trace_id = pad_id(field.bytes()?).map_or(0, u128::from_be_bytes),
            2 => span.span_id = pad_id(field.bytes()?).map_or(0, u64::from_be_bytes),
            3 => span.operation_name = field.bytes()?,
            4 => match read_reference(field.bytes()?)? {
                Some(reference) => parts.push(&mut span.references, reference)?,
                None => return Ok(None),
            },
            5 => span.flags = field.varint()?,
            6 => span.start_nanos = read_nanos(field.bytes()?)?,
            7 => span.duration_nanos = read_nanos(field.bytes()?)?,
            8 => parts.push(&mut span.tags, read_tag(field.bytes()?)?)?,
            9 => {
                let log = read_log(field.bytes()?, &mut parts)?;
                parts.push(&mut span.logs, log)?;
            }
            _ => {}
        }
    }
    Ok(Some(span))
}

/// `None` if an ID is too long.
fn read_reference(raw: &[u8]) -> Result<Option<DecodedReference>, JaegerError> {
    let (mut trace_id, mut span_id, mut ref_type) = (Some(0), Some(0), ReferenceType::ChildOf);
    for field in ProtobufReader::new(raw) {
        let field = field?;
        match field.number {
            1 => trace_id = pad_id(field.bytes()?).map(u128::from_be_bytes),
            2 => span_id = pad_id(field.bytes()?).map(u64::from_be_bytes),
            3 => ref_type = ReferenceType::from_number(field.varint()?),
            _ => {}
        }
    }
    let ids = trace_id.zip(span_id);
    Ok(ids.map(|(trace_id, span_id)| DecodedReference { ref_type, trace_id, span_id }))
}

fn read_log<'a>(raw: &'a [u8], parts: &mut PartCounter) -> Result<DecodedLog<'a>, JaegerError> {
    let mut log = DecodedLog::default();
    for field in ProtobufReader::new(raw) {
        let field = field?;
        match field.number {
            1 => log.time_nanos = read_nanos(field.bytes()?)?,
            2 => parts.push(&mut log.fields, read_tag(field.bytes()?)?)?,
            _ => {}
        }
    }
    Ok(log)
}

/// The numbers of the types differ from those in Thrift.
fn read_tag(raw: &[u8]) -> Result<DecodedTag<'_>, JaegerError> {
    let (mut key, mut text, mut binary): (&[u8], &[u8], &[u8]) = Default::default();
    let (mut value_type, mut boolean, mut long, mut double) = (0, false, 0, 0.0);
    for field in ProtobufReader::new(raw) {
        let field = field?;
        match field.number {
            1 => key = field.bytes()?,
            2 => value_type = field.varint()?,
            3 => text = field.bytes()?,
            4 => boolean = field.varint()? != 0,
            5 => long = field.varint()?.cast_signed(),
            6 => double = f64::from_bits(field.fixed64()?),
            7 => binary = field.bytes()?,
            _ => {}
        }
    }
    let value = match value_type {
        0 => TagValue::String(text.into()),
        1 => TagValue::Bool(boolean),
        2 => TagValue::Int(long),
        3 => TagValue::Double(double),
        4 => TagValue::Binary(binary.into()),
        other => TagValue::unknown(other),
    };
    Ok(DecodedTag { key, value })
}

/// A `google.protobuf.Timestamp` or `Duration`.
fn read_nanos(raw: &[u8]) -> Result<i128, JaegerError> {
    let (mut seconds, mut nanos) = (0, 0);
    for field in ProtobufReader::new(raw) {
        let field = field?;
        match field.number {
            1 => seconds = field.varint()?.cast_signed(),
            2 => nanos = field.varint()?.cast_signed(),
            _ => {}
        }
    }
    Ok(i128::from(seconds) * 1_000_000_000 + i128::from(nanos))
}

/// Adds leading zeros, as a trace ID of 64 bits needs them. `None` if the ID is too long.
fn pad_id<const N: usize>(id: &[u8]) -> Option<[u8; N]> {
    let mut padded = [0; N];
    padded[N.checked_sub(id.len())?..].copy_from_slice(id);
    Some(padded)
}
