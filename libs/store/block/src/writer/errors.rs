//! Reads the errors of failed spans while they are written, because the index has no whole stack
//! trace.

use clew_model::otlp::SpanView;
use clew_model::semconv::CountingRules;
use clew_model::{Trace, TraceId};
use clew_rollup::{RollupOptions, RollupSelection, TraceErrors};

use super::parents::PositionedSpan;
use crate::error::BlockError;
use crate::page::{ColumnarFields, StoredSpan};
use crate::term::{kind_byte, status_byte};

/// The errors of the traces with failed spans.
pub(super) struct BlockErrors {
    /// The rules of the block's rollup, if that counts failures.
    rules: Option<CountingRules>,
    /// Ordered by ID.
    traces: Vec<TraceErrors>,
}

impl BlockErrors {
    pub(super) fn new(options: Option<&RollupOptions>) -> BlockErrors {
        let options = options.filter(|options| RollupSelection::STORED.counts_failures(options));
        BlockErrors { rules: options.map(|options| options.rules), traces: Vec::new() }
    }

    /// Adds the failed span at a position in the last trace, or in a new one.
    pub(super) fn add_encoded(
        &mut self,
        id: TraceId,
        position: usize,
        span: &[u8],
        resource: &[u8],
    ) -> Result<(), BlockError> {
        if let Some(rules) = self.rules {
            let mut errors = self
                .traces
                .pop_if(|last| last.trace_id == id)
                .unwrap_or(TraceErrors::new(id, rules));
            errors.add_span(position, &SpanView::parse(span)?, resource);
            self.traces.push(errors);
        }
        Ok(())
    }

    pub(super) fn add_stored(
        &mut self,
        id: TraceId,
        position: usize,
        span: &PositionedSpan<'_>,
        resource: &[u8],
    ) -> Result<(), BlockError> {
        match span.stored {
            _ if self.rules.is_none() => Ok(()),
            StoredSpan::Encoded(bytes) => self.add_encoded(id, position, bytes, resource),
            StoredSpan::Interned(interned) => {
                let bytes = interned.encode(&ColumnarFields {
                    trace_id: id.0,
                    span_id: span.span_id,
                    parent: Some(span.parent_id),
                    start: span.period.start,
                    end: span.period.end,
                    kind: kind_byte(span.kind),
                    status: status_byte(span.status),
                })?;
                self.add_encoded(id, position, &bytes, resource)
            }
        }
    }

    /// Adds the log records of the last trace. They are only read if it has a failed span.
    pub(super) fn add_logs(
        &mut self,
        id: TraceId,
        read: impl FnOnce() -> Result<Option<Trace>, BlockError>,
    ) -> Result<(), BlockError> {
        if let Some(errors) = self.traces.last_mut().filter(|last| last.trace_id == id)
            && let Some(carriers) = read()?
        {
            errors.add_carriers(&carriers);
        }
        Ok(())
    }

    pub(super) fn get(&self, id: TraceId) -> Option<&TraceErrors> {
        self.traces.get(self.traces.binary_search_by_key(&id, |errors| errors.trace_id).ok()?)
    }
}
