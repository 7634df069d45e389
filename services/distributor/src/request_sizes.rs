//! Measures what only the request itself tells of its size. Batches repeat and share resources, and
//! have carriers in place of log records.

use clew_model::otlp::ScannedRequest;
use clew_model::otlp::envelope::envelope_len;
use clew_model::otlp::request::ScannedSpan;
use clew_model::wire::bytes_field_len;

/// The sizes of an accepted request, after redaction. Each comes with the offset of a span in the body.
pub(crate) struct RequestSizes {
    /// For each resource, its first span, and its bytes apart from the spans.
    envelopes: Vec<(usize, u32)>,
    /// For each carrier, the size of its record.
    records: Vec<(usize, u32)>,
}

/// All fields around spans have a tag of one byte.
const fn field_len(length: usize) -> usize {
    bytes_field_len(1, length)
}

impl RequestSizes {
    /// `growth` is [that of carriers](clew_logs::TranslatedLogs::growth), and empty for spans.
    pub(crate) fn measure(scan: &ScannedRequest, growth: &[isize]) -> RequestSizes {
        let narrow = |bytes: usize| u32::try_from(bytes).unwrap_or(u32::MAX);
        // If the scan has rejected a carrier, later ones get the growth of a neighbour, which is close.
        let records = Vec::from_iter(scan.spans.iter().zip(growth).map(|(span, growth)| {
            (span.range().start, narrow(span.range().len().saturating_add_signed(-growth)))
        }));
        let mut sizes = records.iter();
        let mut size = |span: &ScannedSpan| {
            field_len(sizes.next().map_or(span.range().len(), |(_, size)| *size as usize))
        };
        let mut envelopes = Vec::with_capacity(scan.resources.len());
        for run in scan.spans.chunk_by(|a, b| a.resource == b.resource) {
            let resource = &scan.resources[run[0].resource as usize];
            let (mut total, mut spans) = (envelope_len(&resource.message, &resource.schema_url), 0);
            for run in run.chunk_by(|a, b| a.scope == b.scope) {
                let scope = &scan.scopes[run[0].scope as usize];
                let bytes: usize = run.iter().map(&mut size).sum();
                total += field_len(envelope_len(&scope.message, &scope.schema_url) + bytes);
                spans += bytes;
            }
            envelopes.push((run[0].range().start, narrow(field_len(total) - spans)));
        }
        RequestSizes { envelopes, records }
    }

    /// Zero unless the span is the first of its resource.
    #[inline]
    pub(crate) fn envelope_bytes(&self, span: &ScannedSpan) -> u32 {
        let (first, bytes) = self.envelopes[span.resource as usize];
        if first == span.range().start { bytes } else { 0 }
    }

    /// Zero unless the span is a carrier.
    #[inline]
    pub(crate) fn record_bytes(&self, span: &ScannedSpan) -> u32 {
        let found = self.records.binary_search_by_key(&span.range().start, |(start, _)| *start);
        found.map_or(0, |at| self.records[at].1.max(1))
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        size_of_val(self.envelopes.as_slice()) + size_of_val(self.records.as_slice())
    }
}
