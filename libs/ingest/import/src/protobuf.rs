//! OTLP in protobuf: a request, several of them one after another, or a response of Tempo.

use std::io::{self, BufReader, Read};

use clew_logs::LogRecordView;
use clew_model::otlp::envelope::{CHILDREN, RESOURCES};
use clew_model::otlp::unwrap_trace_response;
use clew_model::otlp::view::messages;
use clew_model::wire::put_len_header;

use crate::collector::SpanCollector;
use crate::container::read_first_byte;
use crate::error::ReadError;

const FORMAT: &str = "OTLP protobuf";

const VARINT: u64 = 0;
const LENGTH_DELIMITED: u64 = 2;

/// Reads the outermost message field by field, because each resource is a request of its own.
pub(crate) fn read_request(
    input: &mut dyn Read,
    collector: &mut SpanCollector<'_>,
) -> Result<(), ReadError> {
    let input = &mut BufReader::new(input);
    while let Some(tag) = read_varint(input)? {
        // A response of Tempo has three more fields.
        let (number @ 1..=4, wire_type @ (VARINT | LENGTH_DELIMITED)) = (tag >> 3, tag & 7) else {
            return Err(ReadError::Malformed("the rest is not OTLP protobuf".to_owned()));
        };
        let length = read_varint(input)?.ok_or(ReadError::Truncated)?;
        if wire_type == VARINT {
            continue;
        }
        let mut field = input.by_ref().take(length);
        let mut request = Vec::new();
        match usize::try_from(length) {
            _ if number != 1 => drop(io::copy(&mut field, &mut io::sink())?),
            Ok(length) if length <= collector.limits.record_bytes_max => {
                put_len_header(&mut request, 1, length);
                field.read_to_end(&mut request)?;
            }
            _ => {
                collector.skip_too_large(0, "a resource with its spans");
                io::copy(&mut field, &mut io::sink())?;
            }
        }
        if field.limit() > 0 {
            return Err(ReadError::Truncated);
        }
        match has_log_records(&request) {
            true => collector.add_logs(FORMAT, &request)?,
            false => collector.add_request(FORMAT, unwrap_trace_response(request.into()))?,
        }
    }
    Ok(())
}

fn has_log_records(request: &[u8]) -> bool {
    let children = |raw| messages(raw, CHILDREN).flatten();
    let mut items = messages(request, RESOURCES).flatten().flat_map(children).flat_map(children);
    items.any(|item| LogRecordView::parse(item).is_ok_and(|record| record.is_unambiguous()))
}

/// Returns `None` at the end of the input.
fn read_varint(input: &mut dyn Read) -> Result<Option<u64>, ReadError> {
    let (mut value, mut byte) = (0, 0);
    for shift in (0..u64::BITS).step_by(7) {
        if !read_first_byte(input, &mut byte)? {
            return if shift == 0 { Ok(None) } else { Err(ReadError::Truncated) };
        }
        value |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Ok(Some(value));
        }
    }
    Err(ReadError::Malformed("the rest is not OTLP protobuf".to_owned()))
}
