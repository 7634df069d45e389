//! A trace in Jaeger's JSON. It is converted in chunks of spans, because its values take many times
//! its size in memory.

use std::collections::BTreeMap;

use super::raw::{RawJson, VALUE_BYTES_MAX, without_position};
use crate::collector::SpanCollector;
use crate::error::ReadError;

/// Limits the memory for the processes of a trace.
const PROCESSES_MAX: usize = 100_000;

/// Spans of one process that are converted together.
#[derive(Default)]
struct SpanChunk {
    /// The member of `processes`, if the spans refer to one.
    process: String,
    /// With commas between them.
    spans: String,
    span_count: u64,
}

pub(super) fn convert_trace(
    trace_id: Option<RawJson<'_>>,
    spans: RawJson<'_>,
    processes: Option<RawJson<'_>>,
    collector: &mut SpanCollector<'_>,
) -> Result<(), ReadError> {
    let trace_id = trace_id.map(RawJson::text).filter(|id| id.len() < 64).unwrap_or("null");
    let processes = processes.into_iter().flat_map(RawJson::members).take(PROCESSES_MAX);
    let mut chunks = BTreeMap::from_iter(processes.map(|(id, process)| {
        (id, SpanChunk { process: format!("\"{id}\":{}", process.text()), ..SpanChunk::default() })
    }));
    let mut without_process = SpanChunk::default();
    for span in spans.elements() {
        collector.check_cancelled()?;
        let id = span.get("processID").and_then(RawJson::as_name);
        if id.is_some() && chunks.len() == PROCESSES_MAX {
            collector.skip("too_large", 1, "a trace has too many processes");
            continue;
        }
        let chunk = id.and_then(|id| chunks.get_mut(id)).unwrap_or(&mut without_process);
        chunk.add(span, collector);
        // Every chunk converts its process again. This keeps that work linear in the file's size.
        if chunk.spans.len() >= chunk.process.len() / 2 {
            chunk.flush(trace_id, collector)?;
        }
    }
    chunks.values_mut().try_for_each(|chunk| chunk.flush(trace_id, collector))
}

impl SpanChunk {
    /// A span that would fail the whole chunk is skipped alone.
    fn add(&mut self, span: RawJson<'_>, collector: &mut SpanCollector<'_>) {
        if span.text().len() + self.process.len() > VALUE_BYTES_MAX {
            let message = format_args!("a span has more than {VALUE_BYTES_MAX} bytes");
            collector.skip("too_large", 1, message);
        } else if let Err(message) = span.parse() {
            collector.skip("malformed_span", 1, message);
        } else {
            self.spans.extend([if self.span_count == 0 { "" } else { "," }, span.text()]);
            self.span_count += 1;
        }
    }

    fn flush(
        &mut self,
        trace_id: &str,
        collector: &mut SpanCollector<'_>,
    ) -> Result<(), ReadError> {
        let span_count @ 1.. = std::mem::take(&mut self.span_count) else { return Ok(()) };
        let (spans, process) = (std::mem::take(&mut self.spans), &self.process);
        let json =
            format!(r#"{{"traceID":{trace_id},"spans":[{spans}],"processes":{{{process}}}}}"#);
        convert_json(Ok(json), span_count, collector)
    }
}

/// Converts a trace with this many spans, or skips them.
pub(super) fn convert_json(
    json: Result<String, String>,
    span_count: u64,
    collector: &mut SpanCollector<'_>,
) -> Result<(), ReadError> {
    let bytes_max = collector.limits.record_bytes_max;
    let to_otlp = |json: String| {
        clew_jaeger::json_to_otlp(json.as_bytes(), bytes_max).map_err(|error| error.to_string())
    };
    match json.and_then(to_otlp) {
        Ok(request) => {
            collector.skip_rejected(&request.rejected);
            collector.add_request("Jaeger JSON", request.bytes.into())
        }
        Err(error) => {
            collector.skip("malformed_span", span_count, without_position(&error));
            Ok(())
        }
    }
}
