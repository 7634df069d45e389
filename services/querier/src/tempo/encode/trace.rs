//! A trace, for both versions of the endpoint.

use std::io::{self, Write};

use clew_model::Trace;
use clew_model::otlp::{IdStyle, encode_for_clients, stream_resource_spans_json};
use clew_model::wire::put_len_header;
use clew_proto::tempopb::TraceByIdResponse;
use prost::Message as _;

use super::PARTIAL;
use crate::http::reserved_body::ResponseBuffer;

/// The number of the field `trace` in a [`TraceByIdResponse`].
const TRACE_FIELD: u32 = 1;

/// Version 1: `{"batches":[…]}`.
pub(crate) fn trace_v1_json(trace: &Trace, out: &mut impl Write) -> io::Result<()> {
    out.write_all(b"{\"batches\":[")?;
    stream_resource_spans_json(trace, IdStyle::Base64, out)?;
    out.write_all(b"]}")
}

/// Version 2: the trace, its weight, the cost of reading it, and what is missing. If it was not
/// found, the trace is empty.
pub(crate) fn trace_v2_json(
    trace: Option<&Trace>,
    weight: u64,
    inspected_bytes: u64,
    missing: Option<&str>,
    out: &mut impl Write,
) -> io::Result<()> {
    out.write_all(b"{\"trace\":{")?;
    // Tempo leaves out an empty list, and Perses tells an unknown trace by that.
    if let Some(trace) = trace {
        out.write_all(b"\"resourceSpans\":[")?;
        stream_resource_spans_json(trace, IdStyle::Base64, out)?;
        out.write_all(b"]")?;
    }
    out.write_all(b"},\"metrics\":{")?;
    if inspected_bytes != 0 {
        write!(out, "\"inspectedBytes\":\"{inspected_bytes}\"")?;
    }
    out.write_all(b"}")?;
    if weight > 1 {
        write!(out, ",\"weight\":{weight}")?;
    }
    if let Some(message) = missing {
        let message = serde_json::Value::from(message);
        write!(out, ",\"status\":\"{PARTIAL}\",\"message\":{message}")?;
    }
    out.write_all(b"}")
}

/// Version 2 in protobuf. `rest` has the fields other than the trace.
pub(crate) fn trace_v2_protobuf(
    trace: Option<&Trace>,
    rest: &TraceByIdResponse,
    out: &mut ResponseBuffer,
) -> io::Result<()> {
    if let Some(trace) = trace {
        encode_for_clients(trace, out)?;
    }
    let mut header = Vec::new();
    put_len_header(&mut header, TRACE_FIELD, out.length());
    out.prepend(&header)?;
    out.write_all(&rest.encode_to_vec())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tempo::encode::assert_reads_as;

    #[test]
    fn a_trace_that_was_not_found_is_empty_in_version_2() {
        let encode = |weight, inspected_bytes, missing| {
            let mut out = Vec::new();
            trace_v2_json(None, weight, inspected_bytes, missing, &mut out).unwrap();
            assert_reads_as::<clew_api::trace::TraceResponse>(&out);
            String::from_utf8(out).unwrap()
        };
        assert_eq!(encode(1, 0, None), r#"{"trace":{},"metrics":{}}"#);
        assert_eq!(
            encode(10, 9, Some("a \"b\"")),
            concat!(
                r#"{"trace":{},"metrics":{"inspectedBytes":"9"},"weight":10,"#,
                r#""status":"PARTIAL","message":"a \"b\""}"#
            )
        );
    }
}
