//! Batches as compressed OTLP. Log records take this form, and spans do below feature level 9.

use std::cell::RefCell;

use bytes::Bytes;
use clew_model::otlp::envelope::{CHILDREN, RESOURCES, envelope_len, put_message, put_schema_url};
use clew_model::wire::{bytes_field_len, put_bytes_field, put_len_header};
use zstd::bulk::Compressor;

use super::order::{NumberedSpan, SpanSorter};

/// A low level: the distributor is CPU-bound, and higher levels gain little.
const ZSTD_LEVEL: i32 = 1;

thread_local! {
    /// Creating a context costs as much as compressing a small batch.
    static COMPRESSOR: RefCell<Option<Compressor<'static>>> = const { RefCell::new(None) };
}

pub(super) fn compress(encoded: &[u8]) -> std::io::Result<Bytes> {
    COMPRESSOR.with_borrow_mut(|compressor| {
        let compressor = match compressor {
            Some(compressor) => compressor,
            None => {
                let mut made = Compressor::new(ZSTD_LEVEL)?;
                // Checked wherever the batch is read: on the wire, in the log, on every replica.
                made.include_checksum(true)?;
                compressor.insert(made)
            }
        };
        let mut compressed = compressor.compress(encoded)?;
        // It was allocated for the worst case.
        compressed.shrink_to_fit();
        Ok(compressed.into())
    })
}

/// Encodes sorted spans as `TracesData`.
pub(super) fn encode(sorter: &SpanSorter<'_>, spans: &[NumberedSpan<'_>]) -> Vec<u8> {
    let runs = spans.chunk_by(|a, b| a.resource == b.resource);
    let runs = Vec::from_iter(runs.map(|run| (run, resource_len(sorter, run))));
    let length = runs.iter().map(|(_, length)| bytes_field_len(RESOURCES, *length));
    let mut out = Vec::with_capacity(length.sum());
    for (run, length) in runs {
        let resource = sorter.resource(&run[0]);
        put_len_header(&mut out, RESOURCES, length);
        put_message(&mut out, resource.message);
        for run in run.chunk_by(|a, b| a.scope == b.scope) {
            let scope = sorter.scope(&run[0]);
            put_len_header(&mut out, CHILDREN, scope_len(sorter, run));
            put_message(&mut out, scope.message);
            run.iter().for_each(|span| put_bytes_field(&mut out, CHILDREN, span.bytes));
            put_schema_url(&mut out, scope.schema_url);
        }
        put_schema_url(&mut out, resource.schema_url);
    }
    out
}

/// The length of the `ResourceSpans` of a run of spans with one resource.
fn resource_len(sorter: &SpanSorter<'_>, run: &[NumberedSpan<'_>]) -> usize {
    let (resource, scopes) = (sorter.resource(&run[0]), run.chunk_by(|a, b| a.scope == b.scope));
    let scopes: usize = scopes.map(|run| bytes_field_len(CHILDREN, scope_len(sorter, run))).sum();
    envelope_len(resource.message, resource.schema_url) + scopes
}

/// The length of the `ScopeSpans` of a run of spans with one scope.
fn scope_len(sorter: &SpanSorter<'_>, run: &[NumberedSpan<'_>]) -> usize {
    let scope = sorter.scope(&run[0]);
    let spans: usize = run.iter().map(|span| bytes_field_len(CHILDREN, span.bytes.len())).sum();
    envelope_len(scope.message, scope.schema_url) + spans
}
