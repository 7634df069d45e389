//! Where the readers of all formats deliver their spans and problems.

use std::fmt::{self, Display};
use std::ops::ControlFlow;

use bytes::Bytes;
use clew_model::TimeInterval;
use clew_model::otlp::Signal;
use clew_model::otlp::request::VALUE_DEPTH_MAX;
use clew_model::otlp::{RejectReason, Rejections, ScanLimits, SpanView, repair_utf8, scan};
use clew_model::wire::put_bytes_field;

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
    batch: SpanBatch,
    report: FileReport,
}

impl<'a> SpanCollector<'a> {
    pub(crate) fn new(
        limits: ImportLimits,
        shift: TimeShift,
        is_cancelled: &'a dyn Fn() -> bool,
        send: &'a mut dyn FnMut(SpanBatch) -> ControlFlow<()>,
    ) -> SpanCollector<'a> {
        let (position, batch, report) = Default::default();
        SpanCollector { limits, position, is_cancelled, shift, send, batch, report }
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
        if !scanned.spans.is_empty() && !self.report.formats.contains(&format) {
            self.report.formats.push(format);
        }
        let resources =
            scanned.resources.iter().map(|r| encode_envelope(&r.message, &r.schema_url));
        let scopes = scanned.scopes.iter().map(|s| encode_envelope(&s.message, &s.schema_url));
        let (resources, scopes): (Vec<_>, Vec<_>) = (resources.collect(), scopes.collect());
        for span in &scanned.spans {
            let bytes = self.shift.apply(scanned.span_bytes(span));
            let interval = SpanView::parse(&bytes).map_or_else(
                |_| TimeInterval::default(),
                |view| TimeInterval::from_span_times(view.start_unix_nanos, view.end_unix_nanos),
            );
            let batched = BatchedSpan { trace_id: span.trace_id, interval, bytes };
            let (resource, scope) = (span.resource as usize, span.scope as usize);
            self.batch.push(&resources[resource], &scopes[scope], batched);
            if self.batch.is_full() {
                self.send_batch()?;
            }
        }
        Ok(())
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
        if self.batch.span_count() > 0 {
            // There is nothing left to stop.
            let _ = self.send_batch();
        }
        self.report
    }

    fn send_batch(&mut self) -> Result<(), ReadError> {
        match (self.send)(std::mem::take(&mut self.batch)) {
            ControlFlow::Continue(()) => Ok(()),
            ControlFlow::Break(()) => Err(ReadError::Stopped),
        }
    }
}

fn encode_envelope(message: &[u8], schema_url: &[u8]) -> EnvelopeFields {
    let mut fields = Vec::new();
    for (number, bytes) in [(1, message), (3, schema_url)] {
        if !bytes.is_empty() {
            put_bytes_field(&mut fields, number, bytes);
        }
    }
    fields.into()
}
