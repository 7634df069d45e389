//! Collects the trace table of a new block.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use clew_model::TraceId;
use clew_model::wire::put_varint;

use super::FLAG_SPLIT;
use crate::encoding::codec::{put_bytes, to_u32};

/// Interns the strings of a trace table.
#[derive(Debug, Default)]
pub(crate) struct StringTableBuilder {
    ordinals: BTreeMap<Arc<str>, u32>,
    texts: Vec<Arc<str>>,
}

impl StringTableBuilder {
    pub(crate) fn intern(&mut self, text: &str) -> u32 {
        if let Some(ordinal) = self.ordinals.get(text) {
            return *ordinal;
        }
        let ordinal = to_u32(self.texts.len());
        let text: Arc<str> = Arc::from(text);
        self.ordinals.insert(Arc::clone(&text), ordinal);
        self.texts.push(text);
        ordinal
    }

    pub(crate) fn get(&self, ordinal: u32) -> &str {
        self.texts.get(ordinal as usize).map_or("", |text| text)
    }
}

/// A trace to be written to the table. Strings are given as ordinals.
#[derive(Debug)]
pub(crate) struct TraceTableInput {
    pub(crate) id: TraceId,
    pub(crate) spans: u32,
    pub(crate) page: u32,
    pub(crate) start: u64,
    pub(crate) end: u64,
    /// Service and name.
    pub(crate) root: Option<(u32, u32)>,
    pub(crate) errors: u32,
    /// Service, spans, errors.
    pub(crate) services: Range<usize>,
    pub(crate) split: bool,
    pub(crate) weight: f32,
}

#[derive(Debug, Default)]
pub(crate) struct TraceTableWriter {
    pub(crate) texts: StringTableBuilder,
    pub(crate) traces: Vec<TraceTableInput>,
    pub(crate) services: Vec<(u32, u32, u32)>,
}

impl TraceTableWriter {
    pub(crate) fn finish(&self, earliest: u64) -> Vec<u8> {
        let mut out = Vec::with_capacity(self.traces.len() * 48);
        put_varint(&mut out, self.traces.len() as u64);
        for trace in &self.traces {
            out.extend_from_slice(&trace.id.0);
        }
        put_varint(&mut out, self.texts.texts.len() as u64);
        for text in &self.texts.texts {
            put_bytes(&mut out, text.as_bytes());
        }
        let mut column = |value: &dyn Fn(&TraceTableInput) -> u64| {
            for trace in &self.traces {
                put_varint(&mut out, value(trace));
            }
        };
        let coded = |text: Option<u32>| text.map_or(0, |text| u64::from(text) + 1);
        column(&|trace| u64::from(trace.spans));
        let page_before = std::cell::Cell::new(0);
        column(&|trace| u64::from(trace.page - page_before.replace(trace.page)));
        column(&|trace| trace.start.saturating_sub(earliest));
        column(&|trace| trace.end - trace.start);
        column(&|trace| coded(trace.root.map(|root| root.0)));
        column(&|trace| coded(trace.root.map(|root| root.1)));
        column(&|trace| u64::from(trace.errors));
        column(&|trace| if trace.split { FLAG_SPLIT } else { 0 });
        for trace in &self.traces {
            out.extend_from_slice(&trace.weight.to_le_bytes());
        }
        for trace in &self.traces {
            put_varint(&mut out, trace.services.len() as u64);
        }
        for trace in &self.traces {
            for (service, spans, errors) in &self.services[trace.services.clone()] {
                put_varint(&mut out, u64::from(*service));
                put_varint(&mut out, u64::from(*spans));
                put_varint(&mut out, u64::from(*errors));
            }
        }
        out
    }
}
