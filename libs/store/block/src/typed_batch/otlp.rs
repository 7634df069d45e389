//! Converts between typed batches and OTLP. The product has no need for that, but tests and benchmarks do.

use clew_model::otlp::envelope::{CHILDREN, RESOURCES, put_message, put_schema_url};
use clew_model::wire::{WireError, put_bytes_field};

use super::{BatchEncoder, DecodedBatch, DefinitionSet, EncodedBatch, TypeTable};
use crate::error::BlockError;
use crate::memtable::read_batch_layout;

impl TypeTable {
    /// Encodes the spans of a `TracesData` for a receiver that has `received` some definitions.
    ///
    /// # Errors
    /// [`BlockError::NotOtlp`] if they are damaged.
    pub fn encode_otlp(
        &mut self,
        traces_data: &[u8],
        received: &DefinitionSet,
    ) -> Result<EncodedBatch, BlockError> {
        let (frames, spans) = read_batch_layout(traces_data)?;
        let mut encoder = BatchEncoder::new(self, received, spans.len());
        for (frame, run) in frames.iter().zip(spans.chunk_by(|a, b| a.frame == b.frame)) {
            let [resource, scope] = frame.envelopes();
            encoder.push_run(resource, scope, run.iter().map(|span| span.bytes(traces_data)))?;
        }
        Ok(encoder.finish())
    }
}

impl DecodedBatch<'_> {
    /// The spans as a `TracesData`.
    ///
    /// # Errors
    /// [`BlockError::NotOtlp`] if a type is malformed.
    pub fn to_otlp(&self) -> Result<Vec<u8>, BlockError> {
        let (mut out, mut positions) = (Vec::new(), 0..);
        for runs in Vec::from_iter(self.runs()).chunk_by(|a, b| a.0[0] == b.0[0]) {
            let (mut resource_spans, (resource, resource_schema_url)) = (Vec::new(), runs[0].0[0]);
            put_message(&mut resource_spans, resource);
            for ([_, (scope, scope_schema_url)], rows) in runs {
                let mut scope_spans = Vec::new();
                put_message(&mut scope_spans, scope);
                for at in positions.by_ref().take(*rows) {
                    let span = self.span(at).to_otlp().ok_or(WireError::Truncated)?;
                    put_bytes_field(&mut scope_spans, CHILDREN, &span);
                }
                put_schema_url(&mut scope_spans, scope_schema_url.as_bytes());
                put_bytes_field(&mut resource_spans, CHILDREN, &scope_spans);
            }
            put_schema_url(&mut resource_spans, resource_schema_url.as_bytes());
            put_bytes_field(&mut out, RESOURCES, &resource_spans);
        }
        Ok(out)
    }
}
