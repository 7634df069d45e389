//! Runs pipelines on a decoded trace.

use std::cell::RefCell;
use std::collections::BTreeMap;

use clew_traceql::EvalError;
use clew_traceql::value::Static;

use super::{CompiledPipeline, TraceSpans};
use crate::eval::structure::{SpanParent, TraceStructure};
use crate::eval::trace_view::{TraceView, span_values};

pub(crate) struct DecodedTraceSpans<'p, 'v, 'a> {
    pipeline: &'p CompiledPipeline,
    view: &'v TraceView<'a>,
    /// The results of [`TraceSpans::has_match`], which every group of the trace may ask for.
    has_match: RefCell<BTreeMap<usize, bool>>,
}

impl<'p, 'v, 'a> DecodedTraceSpans<'p, 'v, 'a> {
    pub(crate) fn new(pipeline: &'p CompiledPipeline, view: &'v TraceView<'a>) -> Self {
        DecodedTraceSpans { pipeline, view, has_match: RefCell::default() }
    }
}

impl TraceSpans for DecodedTraceSpans<'_, '_, '_> {
    fn count(&self) -> u32 {
        u32::try_from(self.view.spans().len()).unwrap_or(u32::MAX)
    }

    fn matching_spans(&self, filter: usize, spans: Option<&[u32]>) -> Result<Vec<u32>, EvalError> {
        let all: Vec<u32>;
        let spans = match spans {
            Some(spans) => spans,
            None => {
                all = (0..self.count()).collect();
                &all
            }
        };
        let Some(leaf) = self.pipeline.filters().get(filter) else { return Ok(Vec::new()) };
        if leaf.filter.is_always() {
            return Ok(spans.to_vec());
        }
        let mut passing = Vec::new();
        for span in spans {
            let Some(values) = span_values(self.view, *span as usize) else { continue };
            if leaf.filter.matches(&values)? {
                passing.push(*span);
            }
        }
        Ok(passing)
    }

    fn has_match(&self, filter: usize) -> Result<bool, EvalError> {
        if let Some(known) = self.has_match.borrow().get(&filter) {
            return Ok(*known);
        }
        let found = !self.matching_spans(filter, None)?.is_empty();
        self.has_match.borrow_mut().insert(filter, found);
        Ok(found)
    }

    fn value(&self, value: usize, span: u32) -> Result<Static, EvalError> {
        let span = span_values(self.view, span as usize);
        span.map_or(Ok(Static::Nil), |span| self.pipeline.value(value, &span))
    }

    fn structure(&self) -> &TraceStructure {
        self.view.structure()
    }

    fn parent(&self, _: u32) -> Option<SpanParent> {
        None
    }
}
