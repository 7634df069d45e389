//! Decodes `Batch` of `jaeger.thrift`, and the call `emitBatch` of `agent.thrift`.
//!
//! As in Thrift's generated code, a field with an unknown ID or an unexpected type is skipped.

mod reader;

use clew_model::otlp::writer::OtlpRequest;

use self::reader::ThriftType::{self, Binary, Bool, Double, I32, I64, InlineBool, List, Struct};
use self::reader::{ThriftProtocol, ThriftReader};
use crate::JaegerError;
use crate::model::{
    DecodedLog, DecodedProcess, DecodedReference, DecodedSpan, DecodedTag, PartCounter,
    ReferenceType, TagValue,
};
use crate::to_otlp::OtlpBuilder;

/// Translates a `Batch` in the binary protocol, as clients send it over HTTP.
///
/// # Errors
/// The batch is malformed, or has more than about `bytes_max` bytes as OTLP.
pub fn thrift_to_otlp(body: &[u8], bytes_max: usize) -> Result<OtlpRequest, JaegerError> {
    let mut builder = OtlpBuilder::new(bytes_max);
    let mut reader = ThriftReader::new(body, ThriftProtocol::Binary);
    read_batch(&mut reader, &mut builder)?;
    if !reader.is_empty() {
        return Err(JaegerError::malformed("there are bytes after the batch"));
    }
    Ok(builder.finish())
}

/// Translates a call of `emitBatch` in the compact or the binary protocol, as clients send it over
/// UDP. Whatever follows the call is ignored, because clients may send a padded buffer.
///
/// # Errors
/// As for [`thrift_to_otlp`].
pub fn datagram_to_otlp(datagram: &[u8], bytes_max: usize) -> Result<OtlpRequest, JaegerError> {
    let (method, mut reader) = ThriftReader::open_call(datagram)?;
    if method != b"emitBatch" {
        return Err(JaegerError::malformed("only the method emitBatch is supported"));
    }
    let mut builder = OtlpBuilder::new(bytes_max);
    reader.read_struct(|reader, id, field_type| match (id, field_type) {
        (1, Struct) => read_batch(reader, &mut builder),
        _ => reader.skip(field_type),
    })?;
    Ok(builder.finish())
}

fn read_batch(reader: &mut ThriftReader<'_>, builder: &mut OtlpBuilder) -> Result<(), JaegerError> {
    let mut process = None;
    // Spans that come before the process are read afterwards.
    let mut early_spans = None;
    let read_spans = |reader: &mut ThriftReader<'_>, builder: &mut OtlpBuilder, process| {
        reader.read_struct_list(|reader| builder.add_span(process, &read_span(reader)?))
    };
    reader.read_struct(|reader, id, field_type| {
        match (id, field_type, process) {
            (1, Struct, _) => process = Some(builder.add_process(&read_process(reader)?)?),
            (2, List, Some(process)) => read_spans(reader, builder, process)?,
            (2, List, None) => {
                early_spans = Some(reader.clone());
                reader.skip(List)?;
            }
            _ => reader.skip(field_type)?,
        }
        Ok(())
    })?;
    let process = process.ok_or_else(|| JaegerError::malformed("the batch has no process"))?;
    early_spans.map_or(Ok(()), |mut reader| read_spans(&mut reader, builder, process))
}

fn read_process<'a>(reader: &mut ThriftReader<'a>) -> Result<DecodedProcess<'a>, JaegerError> {
    let (mut process, mut parts) = (DecodedProcess::default(), PartCounter::default());
    reader.read_struct(|reader, id, field_type| {
        match (id, field_type) {
            (1, Binary) => process.service_name = reader.read_binary()?,
            (2, List) => read_tags(reader, &mut process.tags, &mut parts)?,
            _ => reader.skip(field_type)?,
        }
        Ok(())
    })?;
    Ok(process)
}

fn read_span<'a>(reader: &mut ThriftReader<'a>) -> Result<DecodedSpan<'a>, JaegerError> {
    let (mut span, mut parts) = (DecodedSpan::default(), PartCounter::default());
    reader.read_struct(|reader, id, field_type| {
        match (id, field_type) {
            (1, I64) => span.trace_id |= u128::from(read_unsigned(reader, I64)?),
            (2, I64) => span.trace_id |= u128::from(read_unsigned(reader, I64)?) << 64,
            (3, I64) => span.span_id = read_unsigned(reader, I64)?,
            (4, I64) => span.parent_span_id = read_unsigned(reader, I64)?,
            (5, Binary) => span.operation_name = reader.read_binary()?,
            (6, List) => reader.read_struct_list(|reader| {
                parts.push(&mut span.references, read_reference(reader)?)
            })?,
            (7, I32) => span.flags = read_unsigned(reader, I32)?,
            (8, I64) => span.start_nanos = read_micros_as_nanos(reader)?,
            (9, I64) => span.duration_nanos = read_micros_as_nanos(reader)?,
            (10, List) => read_tags(reader, &mut span.tags, &mut parts)?,
            (11, List) => reader.read_struct_list(|reader| {
                let log = read_log(reader, &mut parts)?;
                parts.push(&mut span.logs, log)
            })?,
            _ => reader.skip(field_type)?,
        }
        Ok(())
    })?;
    Ok(span)
}

fn read_reference(reader: &mut ThriftReader<'_>) -> Result<DecodedReference, JaegerError> {
    let mut reference = DecodedReference::default();
    reader.read_struct(|reader, id, field_type| {
        match (id, field_type) {
            (1, I32) => {
                reference.ref_type = ReferenceType::from_number(read_unsigned(reader, I32)?);
            }
            (2, I64) => reference.trace_id |= u128::from(read_unsigned(reader, I64)?),
            (3, I64) => reference.trace_id |= u128::from(read_unsigned(reader, I64)?) << 64,
            (4, I64) => reference.span_id = read_unsigned(reader, I64)?,
            _ => reader.skip(field_type)?,
        }
        Ok(())
    })?;
    Ok(reference)
}

fn read_log<'a>(
    reader: &mut ThriftReader<'a>,
    parts: &mut PartCounter,
) -> Result<DecodedLog<'a>, JaegerError> {
    let mut log = DecodedLog::default();
    reader.read_struct(|reader, id, field_type| {
        match (id, field_type) {
            (1, I64) => log.time_nanos = read_micros_as_nanos(reader)?,
            (2, List) => read_tags(reader, &mut log.fields, parts)?,
            _ => reader.skip(field_type)?,
        }
        Ok(())
    })?;
    Ok(log)
}

fn read_tags<'a>(
    reader: &mut ThriftReader<'a>,
    tags: &mut Vec<DecodedTag<'a>>,
    parts: &mut PartCounter,
) -> Result<(), JaegerError> {
    reader.read_struct_list(|reader| parts.push(tags, read_tag(reader)?))
}

/// Clients may set the fields of all types, so only `vType` tells which one counts.
fn read_tag<'a>(reader: &mut ThriftReader<'a>) -> Result<DecodedTag<'a>, JaegerError> {
    let (mut key, mut text, mut binary): (&[u8], &[u8], &[u8]) = Default::default();
    let (mut value_type, mut double, mut boolean, mut long) = (0, 0.0, false, 0);
    reader.read_struct(|reader, id, field_type| {
        match (id, field_type) {
            (1, Binary) => key = reader.read_binary()?,
            (2, I32) => value_type = reader.read_integer(I32)?,
            (3, Binary) => text = reader.read_binary()?,
            (4, Double) => double = reader.read_double()?,
            (5, Bool) => boolean = reader.read_bool()?,
            (5, InlineBool(value)) => boolean = value,
            (6, I64) => long = reader.read_integer(I64)?,
            (7, Binary) => binary = reader.read_binary()?,
            _ => reader.skip(field_type)?,
        }
        Ok(())
    })?;
    let value = match value_type {
        0 => TagValue::String(text.into()),
        1 => TagValue::Double(double),
        2 => TagValue::Bool(boolean),
        3 => TagValue::Int(long),
        4 => TagValue::Binary(binary.into()),
        other => TagValue::unknown(other),
    };
    Ok(DecodedTag { key, value })
}

fn read_unsigned(reader: &mut ThriftReader<'_>, width: ThriftType) -> Result<u64, JaegerError> {
    reader.read_integer(width).map(i64::cast_unsigned)
}

fn read_micros_as_nanos(reader: &mut ThriftReader<'_>) -> Result<i128, JaegerError> {
    Ok(i128::from(reader.read_integer(I64)?) * 1_000)
}
