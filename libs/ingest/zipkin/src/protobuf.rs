//! Reads the `ListOfSpans` of `zipkin.proto`.

use std::net::{Ipv4Addr, Ipv6Addr};

use clew_model::id::to_hex;
use clew_model::otlp::writer::OtlpRequest;
use clew_model::utf8;
use clew_model::wire::{ProtobufField, ProtobufReader, WireError};

use crate::span::{KINDS, PARTS_MAX, ZipkinAnnotation, ZipkinEndpoint, ZipkinSpan};
use crate::to_otlp::{RequestBuilder, ZipkinError};

/// Translates an encoded `ListOfSpans`.
///
/// # Errors
/// [`ZipkinError`] if the bytes are something else, or the result would exceed `bytes_max`.
pub fn protobuf_to_otlp(list: &[u8], bytes_max: usize) -> Result<OtlpRequest, ZipkinError> {
    let mut builder = RequestBuilder::new(bytes_max);
    for field in ProtobufReader::new(list) {
        let field = field?;
        // Otherwise any message would pass for an empty list.
        if field.number != 1 {
            return Err(ZipkinError::Malformed(format!("unknown field {}", field.number)));
        }
        let mut texts = TextBudget { bytes_left: builder.bytes_left() };
        builder.add(read_span(field.bytes()?, &mut texts)?)?;
    }
    Ok(builder.finish())
}

fn read_span(raw: &[u8], texts: &mut TextBudget) -> Result<ZipkinSpan, ZipkinError> {
    let mut span = ZipkinSpan::default();
    for field in ProtobufReader::new(raw) {
        let field = field?;
        match field.number {
            1 => span.trace_id = Some(read_id(&field)?),
            2 => span.parent_id = Some(read_id(&field)?),
            3 => span.id = Some(read_id(&field)?),
            4 => {
                let number = field.varint()?;
                let found = (1..).zip(KINDS).find(|(known, _)| *known == number);
                span.kind = found.map(|(_, (name, _))| name.to_owned());
            }
            5 => span.name = Some(texts.read(&field)?),
            6 => span.timestamp = field.fixed64()?,
            7 => span.duration = field.varint()?,
            8 => span.local_endpoint = Some(read_endpoint(field.bytes()?, texts)?),
            9 => span.remote_endpoint = Some(read_endpoint(field.bytes()?, texts)?),
            10 if span.annotations.len() <= PARTS_MAX => {
                span.annotations.push(read_annotation(field.bytes()?, texts)?);
            }
            11 if span.tags.len() <= PARTS_MAX => {
                span.tags.extend([read_tag(field.bytes()?, texts)?])
            }
            12 => span.debug = Some(field.varint()? != 0),
            13 => span.shared = Some(field.varint()? != 0),
            _ => {}
        }
    }
    Ok(span)
}

fn read_endpoint(raw: &[u8], texts: &mut TextBudget) -> Result<ZipkinEndpoint, ZipkinError> {
    let mut endpoint = ZipkinEndpoint::default();
    for field in ProtobufReader::new(raw) {
        let field = field?;
        match field.number {
            1 => endpoint.service_name = Some(texts.read(&field)?),
            2 => {
                let octets = <[u8; 4]>::try_from(field.bytes()?).ok();
                endpoint.ipv4 = octets.map(|octets| Ipv4Addr::from(octets).to_string());
            }
            3 => {
                let octets = <[u8; 16]>::try_from(field.bytes()?).ok();
                endpoint.ipv6 = octets.map(|octets| Ipv6Addr::from(octets).to_string());
            }
            4 => endpoint.port = u16::try_from(field.varint()?).unwrap_or(0),
            _ => {}
        }
    }
    Ok(endpoint)
}

fn read_annotation(raw: &[u8], texts: &mut TextBudget) -> Result<ZipkinAnnotation, ZipkinError> {
    let mut annotation = ZipkinAnnotation::default();
    for field in ProtobufReader::new(raw) {
        let field = field?;
        match field.number {
            1 => annotation.timestamp = field.fixed64()?,
            2 => annotation.value = texts.read(&field)?,
            _ => {}
        }
    }
    Ok(annotation)
}

fn read_tag(raw: &[u8], texts: &mut TextBudget) -> Result<(String, String), ZipkinError> {
    let (mut key, mut value) = Default::default();
    for field in ProtobufReader::new(raw) {
        let field = field?;
        match field.number {
            1 => key = texts.read(&field)?,
            2 => value = texts.read(&field)?,
            _ => {}
        }
    }
    Ok((key, value))
}

/// An ID that is too long is cut where it is still invalid.
fn read_id(field: &ProtobufField<'_>) -> Result<String, WireError> {
    let id = field.bytes()?;
    Ok(to_hex(id.get(..=size_of::<u128>()).unwrap_or(id)))
}

/// Limits the copies of the strings of one span.
struct TextBudget {
    bytes_left: usize,
}

impl TextBudget {
    fn read(&mut self, field: &ProtobufField<'_>) -> Result<String, ZipkinError> {
        let text = utf8::repair(field.bytes()?, self.bytes_left).ok_or(ZipkinError::TooLarge)?;
        self.bytes_left = self.bytes_left.checked_sub(text.len()).ok_or(ZipkinError::TooLarge)?;
        Ok(text.into_owned())
    }
}
