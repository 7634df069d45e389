//! Where the readers of all formats deliver their spans and problems.

use std::fmt::{self, Display};
use std::ops::ControlFlow;

use bytes::Bytes;
use clew_logs::LogRecordView;
use clew_model::TimeInterval;
use clew_model::otlp::Signal;
use clew_model::otlp::envelope::{
    CHILDREN, MESSAGE, RESOURCES, SCHEMA_URL, put_message, put_schema_url,
};
use clew_model::otlp::request::VALUE_DEPTH_MAX;
use clew_model::otlp::view::{last_field, messages};
use clew_model::otlp::{RejectReason, Rejections, ScanLimits, SpanView, repair_utf8, scan};
use clew_model::wire::WireError;

use crate::batch::{BatchedSpan, EnvelopeFields};
use crate::error::ReadError;
use crate::{FileReport, ImportLimits, SpanBatch, TimeShift};

/// The server applies its own limits.
pub(crate) const NO_SCAN_LIMITS: ScanLimits = ScanLimits {
    request_bytes_max: usize::MAX,
    span_bytes_max: usize::MAX,
    attributes_max: usize::MAX,
    events_max: usize::MAX,
    links_max: usize::MAX,
    depth_max: VALUE_DEPTH_MAX,
};

/// The place in a file that is being read. Both numbers count from 1, and are 0 if they do not apply.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct FilePosition {
    /// The length-prefixed message.
    pub(crate) message: u64,
    pub(crate) line: u64,
}

impl Display for FilePosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.message, self.line) {
            (0, 0) => Ok(()),
            (0, line) => write!(f, "line {line}: "),
            (message, _) => write!(f, "message {message}: "),
        }
    }
}

/// Checks, shifts and batches the spans of one file.
pub(crate) struct SpanCollector<'a> {
    pub(crate) limits: ImportLimits,
    pub(crate) position: FilePosition,
    pub(crate) is_cancelled: &'a dyn Fn() -> bool,
    shift: TimeShift,
    send: &'a mut dyn FnMut(SpanBatch) -> ControlFlow<()>,
    spans: SpanBatch,
    logs: SpanBatch,
    report: FileReport,
}

impl<'a> SpanCollector<'a> {
    pub(crate) fn new(
        limits: ImportLimits,
        shift: TimeShift,
        is_cancelled: &'a dyn Fn() -> bool,
        send: &'a mut dyn FnMut(SpanBatch) -> ControlFlow<()>,
    ) -> SpanCollector<'a> {
        let (position, report) = Default::default();
        let [spans, logs] = [Signal::Traces, Signal::Logs].map(SpanBatch::new);
        SpanCollector { limits, position, is_cancelled, shift, send, spans, logs, report }
    }

    /// For loops over a record in memory. Reads from the file check this by themselves.
    pub(crate) fn check_cancelled(&self) -> Result<(), ReadError> {
        if (self.is_cancelled)() { Err(ReadError::Stopped) } else { Ok(()) }
    }

    /// Adds the spans of an `ExportTraceServiceRequest` that was converted from `format`.
    pub(crate) fn add_request(
        &mut self,
        format: &'static str,
        request: Bytes,
    ) -> Result<(), ReadError> {
        let scanned = scan(&request, &NO_SCAN_LIMITS).and_then(|scanned| {
            match scanned.rejected.count_for(RejectReason::NotUtf8) {
                0 => Ok(scanned),
                _ => scan(&repair_utf8(&request).into(), &NO_SCAN_LIMITS),
            }
        });
        let scanned = match scanned {
            Ok(scanned) => scanned,
            Err(error) => {
                self.skip("malformed", 0, error);
                return Ok(());
            }
        };
        self.skip_rejected(&scanned.rejected);
        if let Some(warning) = scanned.ignored.warning(Signal::Traces) {
            self.skip("unknown_fields", 0, warning);
        }
        let resources =
            scanned.resources.iter().map(|r| encode_envelope(&r.message, &r.schema_url));
        let scopes = scanned.scopes.iter().map(|s| encode_envelope(&s.message, &s.schema_url));
        let (resources, scopes): (Vec<_>, Vec<_>) = (resources.collect(), scopes.collect());
        for span in &scanned.spans {
            let bytes = self.shift.apply(Signal::Traces, scanned.span_bytes(span));
            let interval = SpanView::parse(&bytes).map(|view| view.period()).unwrap_or_default();
            let batched = BatchedSpan { trace_id: span.trace_id, interval, bytes };
            let (resource, scope) = (span.resource as usize, span.scope as usize);
            self.spans.push(&resources[resource], &scopes[scope], batched);
            self.after_push(format, Signal::Traces)?;
        }
        Ok(())
    }

    /// Adds those records of an `ExportLogsServiceRequest` that belong to a trace.
    pub(crate) fn add_logs(
        &mut self,
        format: &'static str,
        request: &[u8],
    ) -> Result<(), ReadError> {
        let envelope = |raw| encode_envelope(last_field(raw, MESSAGE), last_field(raw, SCHEMA_URL));
        for raw in messages(request, RESOURCES) {
            let Some(raw) = self.check_logs(raw) else { continue };
            let resource = envelope(raw);
            for raw in messages(raw, CHILDREN) {
                let Some(raw) = self.check_logs(raw) else { continue };
                let scope = envelope(raw);
                for raw in messages(raw, CHILDREN) {
                    if let Some(record) = self.check_logs(raw).and_then(|raw| self.read_record(raw))
                    {
                        self.logs.push(&resource, &scope, record);
                        self.after_push(format, Signal::Logs)?;
                    }
                }
            }
        }
        Ok(())
    }

    fn read_record(&mut self, raw: &[u8]) -> Option<BatchedSpan> {
        let Some(trace_id) = self.check_logs(LogRecordView::parse(raw))?.trace() else {
            // Most files have such records, and they are not meant for a trace store.
            let message = format_args!("{}it has no valid trace ID", self.position);
            self.report.warnings.add_log_records("no_trace_id", 1, message);
            return None;
        };
        let bytes = self.shift.apply(Signal::Logs, raw);
        Some(BatchedSpan { trace_id, interval: TimeInterval::default(), bytes })
    }

    fn check_logs<T>(&mut self, parsed: Result<T, WireError>) -> Option<T> {
        parsed.map_err(|error| self.skip_items(Signal::Logs, "malformed_record", 1, error)).ok()
    }

    /// Notes the format, and sends a full batch.
    fn after_push(&mut self, format: &'static str, signal: Signal) -> Result<(), ReadError> {
        if !self.report.formats.contains(&format) {
            self.report.formats.push(format);
        }
        if self.batch(signal).is_full() { self.send_batch(signal) } else { Ok(()) }
    }

    /// Adds a request with a single span, or reports why that could not be converted.
    pub(crate) fn add_span(
        &mut self,
        format: &'static str,
        request: Result<Bytes, String>,
    ) -> Result<(), ReadError> {
        match request {
            Ok(request) => self.add_request(format, request)?,
            Err(message) => self.skip("malformed_span", 1, message),
        }
        Ok(())
    }

    /// Reports a loss. `spans` is 0 if they cannot be counted.
    pub(crate) fn skip(&mut self, reason: &str, spans: u64, message: impl Display) {
        self.report.skipped.add(reason, spans, format_args!("{}{message}", self.position));
    }

    /// Reports lost spans for the given `reason`, or lost log records. These have a reason of their
    /// own, so that they are not counted together with spans.
    pub(crate) fn skip_items(
        &mut self,
        signal: Signal,
        reason: &str,
        count: u64,
        message: impl Display,
    ) {
        match signal {
            Signal::Traces => self.skip(reason, count, message),
            Signal::Logs => self.report.skipped.add_log_records(
                "malformed_record",
                count.max(1),
                format_args!("{}{message}", self.position),
            ),
        }
    }

    pub(crate) fn skip_rejected(&mut self, rejected: &Rejections) {
        for (reason, spans, example) in rejected.iter() {
            let message = format_args!("{}{example}", self.position);
            self.report.skipped.add_repeated(reason.as_str(), spans, spans, &message);
        }
    }

    pub(crate) fn skip_too_large(&mut self, spans: u64, what: &str) {
        let bytes_max = self.limits.record_bytes_max;
        self.skip("too_large", spans, format_args!("{what} has more than {bytes_max} bytes"));
    }

    pub(crate) fn warn(&mut self, reason: &str, message: impl Display) {
        self.report.warnings.add(reason, 0, format_args!("{}{message}", self.position));
    }

    /// Sends the last spans.
    pub(crate) fn finish(mut self, result: Result<(), ReadError>) -> FileReport {
        match self.check_cancelled().and(result) {
            Err(ReadError::Stopped) => return self.report,
            Err(error) => self.skip(error.reason(), 0, error),
            Ok(()) => {}
        }
        if self.report.formats.is_empty() && self.report.skipped.is_empty() {
            self.report.skipped.add("no_spans", 0, "the file has no spans");
        }
        // There is nothing left to stop.
        let _ = self.send_batch(Signal::Traces).and_then(|()| self.send_batch(Signal::Logs));
        self.report
    }

    fn batch(&mut self, signal: Signal) -> &mut SpanBatch {
        match signal {
            Signal::Traces => &mut self.spans,
            Signal::Logs => &mut self.logs,
        }
    }

    fn send_batch(&mut self, signal: Signal) -> Result<(), ReadError> {
        let batch = std::mem::replace(self.batch(signal), SpanBatch::new(signal));
        if batch.span_count() == 0 {
            return Ok(());
        }
        match (self.send)(batch) {
            ControlFlow::Continue(()) => Ok(()),
            ControlFlow::Break(()) => Err(ReadError::Stopped),
        }
    }
}

fn encode_envelope(message: &[u8], schema_url: &[u8]) -> EnvelopeFields {
    let mut fields = Vec::new();
    put_message(&mut fields, message);
    put_schema_url(&mut fields, schema_url);
    fields.into()
}
