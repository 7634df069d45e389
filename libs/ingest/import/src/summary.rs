//! What an import has stored.

use std::collections::HashSet;

use clew_model::otlp::{Signal, SpanView};
use clew_model::{TimeInterval, TraceId};

use crate::SpanBatch;

/// The number of traces that are listed.
const LISTED_TRACES_MAX: usize = 20;

/// Counting traces takes memory for each of them.
const COUNTED_TRACES_MAX: usize = 400_000;

const NAME_CHARS_MAX: usize = 100;

/// One of the first traces of an import.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ImportedTrace {
    pub id: TraceId,
    /// The name of its root span, or else of its first one.
    pub name: String,
    pub interval: TimeInterval,
}

/// The spans and traces that a server has acknowledged.
#[derive(Debug, Clone, Default)]
pub struct ImportSummary {
    pub spans: u64,
    pub log_records: u64,
    pub interval: TimeInterval,
    pub first_traces: Vec<ImportedTrace>,
    /// Whether there are more traces than were counted.
    pub has_uncounted_traces: bool,
    trace_ids: HashSet<TraceId>,
}

impl ImportSummary {
    pub const fn is_empty(&self) -> bool {
        self.spans == 0 && self.log_records == 0
    }

    pub fn trace_count(&self) -> usize {
        self.trace_ids.len()
    }

    /// Counts a batch, except for the spans that the server has rejected.
    pub fn add(&mut self, batch: &SpanBatch, rejected_spans: u64) {
        let accepted = (batch.span_count() as u64).saturating_sub(rejected_spans);
        if accepted == 0 {
            return;
        }
        if batch.signal() == Signal::Logs {
            self.log_records += accepted;
            return;
        }
        self.spans += accepted;
        for span in batch.spans() {
            let (id, interval) = (span.trace_id, span.interval);
            self.interval = self.interval.covering(interval);
            if self.trace_ids.len() == COUNTED_TRACES_MAX {
                self.has_uncounted_traces |= !self.trace_ids.contains(&id);
            } else if self.trace_ids.insert(id) && self.first_traces.len() < LISTED_TRACES_MAX {
                self.first_traces.push(ImportedTrace { id, name: String::new(), interval });
            }
            if let Some(trace) = self.first_traces.iter_mut().find(|trace| trace.id == id)
                && let Ok(view) = SpanView::parse(&span.bytes)
            {
                trace.interval = trace.interval.covering(interval);
                if trace.name.is_empty() || view.parent_span_id.iter().all(|byte| *byte == 0) {
                    trace.name = view.name.chars().take(NAME_CHARS_MAX).collect();
                }
            }
        }
    }
}
