//! Turns the body of a request in another protocol into OTLP, within limits on memory.

use bytes::Bytes;
use clew_model::otlp::Rejections;
use clew_model::otlp::view::is_utf8;
use clew_model::otlp::writer::OtlpRequest;
use clew_model::utf8::repaired_len;

use crate::admission::AdmissionPermit;
use crate::error::PushError;
use crate::push::REPAIRED_FORM;

/// How many times as large as its original a translation may be. That much is reserved. The spans
/// of real clients stay below two.
const GROWTH_MAX: usize = 4;

/// What any translation may take on top of that, since tiny requests grow the most.
const SLACK_BYTES: usize = 16 << 10;

/// Translates a body to an OTLP request of at most the given size, and counts the spans that it
/// leaves out.
pub(crate) type TranslateFn = fn(&[u8], usize) -> Result<OtlpRequest, PushError>;

/// The translation from one encoding of one protocol.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SpanTranslator {
    /// The label `protocol` of metrics.
    pub(crate) protocol: &'static str,
    /// Whether the whole body is text, of which a repaired copy is made if it is not UTF-8.
    pub(crate) is_text: bool,
    pub(crate) translate: TranslateFn,
}

impl SpanTranslator {
    /// Replaces `body`, which `permit` covers, with its translation.
    pub(crate) fn rewrite(
        self,
        body: Bytes,
        bytes_max: usize,
        permit: &mut AdmissionPermit,
    ) -> Result<(Bytes, Rejections), PushError> {
        let repaired = match self.is_text && !is_utf8(&body) {
            true => repaired_len(&body, bytes_max)
                .ok_or(PushError::TooLarge { form: REPAIRED_FORM, bytes_max })?,
            false => 0,
        };
        let otlp_max = bytes_max.min(GROWTH_MAX * body.len() + SLACK_BYTES);
        // Spans are collected by resource, and then copied into the request.
        let reserved = repaired + 2 * otlp_max;
        permit.grow(reserved)?;
        let OtlpRequest { bytes: otlp, rejected } = (self.translate)(&body, otlp_max)?;
        permit.shrink((body.len() + reserved).saturating_sub(otlp.len()));
        Ok((otlp.into(), rejected))
    }
}

impl PartialEq for SpanTranslator {
    fn eq(&self, other: &SpanTranslator) -> bool {
        self.protocol == other.protocol
    }
}

impl Eq for SpanTranslator {}
