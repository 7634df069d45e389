//! From an encoded `TracesData` to traces that share its memory.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use super::{ResourceRecord, ScopeRecord, SpanRecord, Trace};
use crate::otlp::envelope::{CHILDREN, Envelope, shared_slice};
use crate::otlp::view::{SpanView, messages};
use crate::wire::WireError;
use crate::{ModelError, TraceId};

impl Trace {
    /// Groups the spans of an encoded `TracesData` (or `ExportTraceServiceRequest`) by trace, in
    /// the order in which traces and spans first occur.
    ///
    /// Nothing is copied: spans are slices of `traces_data` and keep it alive. The spans were
    /// checked when they were accepted; what is needed to read them later (IDs, UTF-8 of scalar
    /// fields) is checked again here, because stored bytes may be damaged.
    ///
    /// # Errors
    /// [`ModelError::Damaged`] or [`ModelError::DamagedId`].
    pub fn decode(traces_data: &Bytes) -> Result<Vec<Trace>, ModelError> {
        let mut traces: Vec<Trace> = Vec::new();
        // An ordered map: trace IDs are chosen by senders, who must not be able to choose
        // collisions.
        let mut positions = BTreeMap::new();
        for resource_spans in messages(traces_data, 1) {
            let raw = resource_spans.map_err(ModelError::Damaged)?;
            let (bytes, schema_url) = decode_envelope(traces_data, raw)?;
            let resource = Arc::new(ResourceRecord { bytes, schema_url });
            for scope_spans in messages(raw, CHILDREN) {
                let raw = scope_spans.map_err(ModelError::Damaged)?;
                let (bytes, schema_url) = decode_envelope(traces_data, raw)?;
                let scope = Arc::new(ScopeRecord { bytes, schema_url });
                for span in messages(raw, CHILDREN) {
                    let raw = span.map_err(ModelError::Damaged)?;
                    let id = checked_trace_id(raw)?;
                    let at = *positions.entry(id).or_insert_with(|| {
                        traces.push(Trace { id, spans: Vec::new() });
                        traces.len() - 1
                    });
                    traces[at].spans.push(SpanRecord {
                        resource: Arc::clone(&resource),
                        scope: Arc::clone(&scope),
                        bytes: shared_slice(traces_data, raw),
                    });
                }
            }
        }
        Ok(traces)
    }
}

fn decode_envelope(body: &Bytes, raw: &[u8]) -> Result<(Bytes, Arc<str>), ModelError> {
    let envelope = Envelope::read(body, raw).map_err(ModelError::Damaged)?;
    let schema_url = std::str::from_utf8(&envelope.schema_url)
        .map_err(|_| ModelError::Damaged(WireError::NotUtf8(3)))?;
    Ok((envelope.message, Arc::from(schema_url)))
}

/// The trace ID of a span that parses and has both of its IDs.
fn checked_trace_id(span: &[u8]) -> Result<TraceId, ModelError> {
    let view = SpanView::parse(span).map_err(ModelError::Damaged)?;
    view.span().and(view.trace()).ok_or(ModelError::DamagedId)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ErrorKind;
    use crate::wire::bytes_field;

    #[test]
    fn spans_without_ids_are_damage() {
        let out = bytes_field(1, &bytes_field(2, &bytes_field(2, b"")));
        let error = Trace::decode(&Bytes::from(out)).unwrap_err();
        assert_eq!(error, ModelError::DamagedId);
        assert_eq!(error.kind(), ErrorKind::Corrupt);
        let error = Trace::decode(&Bytes::from_static(b"\x0a\x09x")).unwrap_err();
        assert_eq!(error, ModelError::Damaged(WireError::Truncated));
    }

    #[test]
    fn nothing_is_copied() {
        let span = [bytes_field(1, &[1; 16]), bytes_field(2, &[1; 8])].concat();
        let scope_spans = [bytes_field(1, b"\x0a\x01n"), bytes_field(2, &span)].concat();
        let resource_spans = [bytes_field(1, b"\x10\x07"), bytes_field(2, &scope_spans)].concat();
        let body = Bytes::from(bytes_field(1, &resource_spans));
        let trace = Trace::decode(&body).unwrap().remove(0);
        let record = &trace.spans[0];
        assert_eq!(record.bytes, span);
        let memory = body.as_ptr_range();
        for part in [&record.bytes, &record.resource.bytes, &record.scope.bytes] {
            assert!(!part.is_empty() && memory.contains(&part.as_ptr()));
        }
    }

    #[test]
    fn empty_input_has_no_traces() {
        assert_eq!(Trace::decode(&Bytes::new()), Ok(Vec::new()));
    }
}
