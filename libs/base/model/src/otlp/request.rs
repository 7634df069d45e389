//! The scan of an `ExportTraceServiceRequest`: finds the valid spans and their byte ranges for a
//! distributor, without building a single owned span.
//!
//! Spans that can never be stored are counted with their reason and left out. The request as a
//! whole is an error only if the structure around the spans is broken, so that they cannot be told
//! apart.
//!
//! Text that is not UTF-8 is rejected too; [`repair_utf8()`] fixes it for a second scan.
//!
//! Every view in [`crate::otlp::view`] can read what passes here, and so can the strict decoders of
//! other clients. Grafana refuses a whole trace because of one link ID with the wrong length.

mod check;
mod limits;
mod rejection;
pub(crate) mod repair_utf8;

use bytes::Bytes;

use self::check::{SpanDefect, check_resource_or_scope, check_span};
pub use self::limits::{ScanLimits, VALUE_DEPTH_MAX};
pub use self::rejection::{RejectReason, Rejections};
pub use self::repair_utf8::{repair_exceeds, repair_utf8};
use super::IgnoredFields;
use super::envelope::{CHILDREN, Envelope, RESOURCES};
use super::schema::{self, MessageDef};
use super::view::messages;
use crate::wire::{ProtobufReader, WireError};
use crate::{ModelError, TraceId};

/// A resource or a scope of the request, of which at least one span was accepted.
#[derive(Debug, Clone)]
pub struct ScannedEnvelope {
    /// The encoded `Resource` or `InstrumentationScope`; empty when none was sent.
    pub message: Bytes,
    /// The schema URL, valid UTF-8.
    pub schema_url: Bytes,
}

/// An accepted span.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ScannedSpan {
    /// The trace it belongs to.
    pub trace_id: TraceId,
    /// Index into [`ScannedRequest::resources`].
    pub resource: u32,
    /// Index into [`ScannedRequest::scopes`].
    pub scope: u32,
    /// Where its encoded bytes start in the request.
    start: u32,
    /// Where they end.
    end: u32,
}

impl ScannedSpan {
    /// The position of the encoded span in the request.
    pub fn range(&self) -> std::ops::Range<usize> {
        self.start as usize..self.end as usize
    }
}

/// The accepted and rejected spans of a request.
#[derive(Debug, Clone)]
pub struct ScannedRequest {
    pub body: Bytes,
    /// Its resources, in the order sent.
    pub resources: Vec<ScannedEnvelope>,
    /// Its scopes, in the order sent. A scope lies under one resource.
    pub scopes: Vec<ScannedEnvelope>,
    /// The accepted spans, in the order sent, so spans of a scope are adjacent.
    pub spans: Vec<ScannedSpan>,
    /// The rejected spans, counted by reason.
    pub rejected: Rejections,
    /// Unknown fields that may have had spans.
    pub ignored: IgnoredFields,
}

impl ScannedRequest {
    /// The encoded bytes of an accepted span.
    pub fn span_bytes(&self, span: &ScannedSpan) -> &[u8] {
        self.body.get(span.range()).unwrap_or_default()
    }
}

/// Scans the encoded request (or `TracesData`) in `body`.
///
/// # Errors
/// [`ModelError::TooLarge`], or [`ModelError::Request`] when the messages around the spans do not
/// parse; [`ModelError::OtherFormat`] when there are no spans and the rest is not OTLP either. Bad
/// spans are not an error; see [`ScannedRequest::rejected`].
pub fn scan(body: &Bytes, limits: &ScanLimits) -> Result<ScannedRequest, ModelError> {
    // Positions are kept as 32 bits.
    let bytes_max = limits.request_bytes_max.min(u32::MAX as usize);
    if body.len() > bytes_max {
        return Err(ModelError::TooLarge { bytes: body.len(), bytes_max });
    }
    let mut scanner = RequestScanner {
        limits,
        scan: ScannedRequest {
            body: body.clone(),
            resources: Vec::new(),
            scopes: Vec::new(),
            spans: Vec::new(),
            rejected: Rejections::default(),
            ignored: IgnoredFields::default(),
        },
        spans_seen: 0,
        malformed: None,
    };
    for resource_spans in messages(body, RESOURCES) {
        resource_spans
            .and_then(|raw| scanner.scan_resource_spans(raw))
            .map_err(ModelError::Request)?;
    }
    if scanner.spans_seen == 0 {
        if let Some(defect) = scanner.malformed {
            return Err(ModelError::OtherFormat(defect.to_string()));
        }
        scanner.note_unknown_fields(body, &schema::TRACES_DATA);
    }
    Ok(scanner.scan)
}

/// The request inside a `TraceByIDResponse` of the Tempo API, which has it as its first field. Any
/// other body is returned as it is.
///
/// The two cannot be confused: where a response has its spans, a request has a number.
pub fn unwrap_trace_response(body: Bytes) -> Bytes {
    fn first(raw: &[u8], number: u32) -> Option<&[u8]> {
        messages(raw, number).next()?.ok()
    }
    let has_spans = |resource_spans: &[u8]| {
        let mut scopes = messages(resource_spans, CHILDREN).flatten();
        scopes.any(|scope| first(scope, CHILDREN).is_some())
    };
    let trace = first(&body, RESOURCES)
        .filter(|trace| first(trace, CHILDREN).is_none())
        .filter(|trace| messages(trace, RESOURCES).flatten().any(has_spans))
        .filter(|_| messages(&body, RESOURCES).count() == 1);
    match trace {
        Some(trace) => body.slice_ref(trace),
        None => body,
    }
}

/// A validated resource or scope. It gets its ordinal with its first accepted span, so that empty
/// envelopes cost no memory.
struct CheckedEnvelope {
    envelope: Envelope,
    defect: Option<SpanDefect>,
    ordinal: Option<u32>,
}

impl CheckedEnvelope {
    /// Its index in `accepted`, to which the first call adds it.
    fn ordinal_in(&mut self, accepted: &mut Vec<ScannedEnvelope>) -> u32 {
        *self.ordinal.get_or_insert_with(|| {
            let Envelope { message, schema_url, .. } = self.envelope.clone();
            accepted.push(ScannedEnvelope { message, schema_url });
            // There are fewer envelopes than bytes in the body.
            offset_to_u32(accepted.len() - 1)
        })
    }
}

struct RequestScanner<'l> {
    limits: &'l ScanLimits,
    scan: ScannedRequest,
    /// Accepted and rejected spans.
    spans_seen: u64,
    /// The defect of the first resource or scope that does not parse.
    malformed: Option<SpanDefect>,
}

impl RequestScanner<'_> {
    /// Notes the unknown fields of a message that has no spans.
    fn note_unknown_fields(&mut self, raw: &[u8], def: &'static MessageDef) {
        let mut fields = ProtobufReader::new(raw).flatten();
        if let Some(field) = fields.find(|field| def.field(field.number).is_none()) {
            self.scan.ignored.add(def.name, format_args!("field {}", field.number));
        }
    }

    fn check_envelope(
        &mut self,
        raw: &[u8],
        def: &'static MessageDef,
    ) -> Result<CheckedEnvelope, WireError> {
        let envelope = Envelope::read(&self.scan.body, raw)?;
        let defect =
            check_resource_or_scope(&envelope.message, &envelope.schema_url, def, self.limits)
                .err();
        let malformed = defect.filter(|defect| defect.reason() == RejectReason::Malformed);
        self.malformed = self.malformed.or(malformed);
        Ok(CheckedEnvelope { envelope, defect, ordinal: None })
    }

    fn scan_resource_spans(&mut self, raw: &[u8]) -> Result<(), WireError> {
        let mut resource = self.check_envelope(raw, &schema::RESOURCE)?;
        let seen_before = self.spans_seen;
        for scope_spans in messages(raw, CHILDREN) {
            self.scan_scope_spans(scope_spans?, &mut resource)?;
        }
        // During the deprecation period, some senders wrote the same spans to both fields.
        if resource.envelope.has_old_children && self.spans_seen == seen_before {
            for scope_spans in messages(raw, schema::INSTRUMENTATION_LIBRARY_SPANS) {
                self.scan_scope_spans(scope_spans?, &mut resource)?;
            }
        }
        if self.spans_seen == seen_before {
            self.note_unknown_fields(raw, &schema::RESOURCE_SPANS);
        }
        Ok(())
    }

    fn scan_scope_spans(
        &mut self,
        raw: &[u8],
        resource: &mut CheckedEnvelope,
    ) -> Result<(), WireError> {
        let mut scope = self.check_envelope(raw, &schema::SCOPE)?;
        let seen_before = self.spans_seen;
        for span in messages(raw, CHILDREN) {
            let span = span?;
            self.spans_seen += 1;
            let checked = match resource.defect.or(scope.defect) {
                Some(defect) => Err(defect),
                None => check_span(span, self.limits),
            };
            match checked {
                Ok(trace_id) => self.accept(trace_id, span, resource, &mut scope),
                Err(defect) => self.scan.rejected.add(defect.reason(), &defect),
            }
        }
        if self.spans_seen == seen_before {
            self.note_unknown_fields(raw, &schema::SCOPE_SPANS);
        }
        Ok(())
    }

    fn accept(
        &mut self,
        trace_id: TraceId,
        span: &[u8],
        resource: &mut CheckedEnvelope,
        scope: &mut CheckedEnvelope,
    ) {
        let scan = &mut self.scan;
        let resource = resource.ordinal_in(&mut scan.resources);
        let scope = scope.ordinal_in(&mut scan.scopes);
        let start = (span.as_ptr() as usize) - (scan.body.as_ptr() as usize);
        let (start, end) = (offset_to_u32(start), offset_to_u32(start + span.len()));
        scan.spans.push(ScannedSpan { trace_id, resource, scope, start, end });
    }
}

#[allow(clippy::cast_possible_truncation, reason = "the body was held to 32 bits")]
fn offset_to_u32(at: usize) -> u32 {
    at as u32
}

#[cfg(test)]
mod tests;
