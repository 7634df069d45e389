//! `clew block export`: writes spans in formats that other programs read.

use clew_block::Block;
use clew_bucket::Bucket;
use clew_catalog::{ObjectKey, TenantBlock};
use clew_export::{ExportError, ExtraColumns, ROW_GROUP_BYTES, SpanRow, SpanWriter, TableOptions};
use clew_model::Trace;
use clew_model::otlp::{IdStyle, write_resource_spans_json_as};

use super::read::{object_error, open, page};
use crate::cli::ExportFormat;

/// Writes the blocks of an object in chunks.
pub(super) async fn run(
    bucket: &Bucket,
    key: ObjectKey,
    block_metas: Vec<&TenantBlock>,
    format: ExportFormat,
    sink: &mut dyn FnMut(&[u8]),
) -> Result<(), String> {
    let describe = |error: ExportError| error.to_string();
    let mut table = match format {
        ExportFormat::OtlpJson => None,
        ExportFormat::Parquet => {
            let format = clew_export::ExportFormat::Parquet;
            Some(
                SpanWriter::new(
                    format,
                    ExtraColumns::default(),
                    &TableOptions::default(),
                    ROW_GROUP_BYTES,
                )
                .map_err(describe)?,
            )
        }
    };
    for block_meta in block_metas {
        let block =
            open(bucket, key, block_meta).await.map_err(|error| object_error(key, &error))?;
        match &mut table {
            None => traces(bucket, key, block_meta, &block, sink).await?,
            Some(table) => {
                for number in 0..block.pages().entries().len() {
                    let traces = page(bucket, key, block_meta, &block, number).await;
                    for trace in traces.map_err(|error| object_error(key, &error))? {
                        let row = |span| SpanRow {
                            span,
                            weight: 1.0,
                            matched: true,
                            selected: Vec::new(),
                        };
                        let rows: Vec<_> = trace.spans.into_iter().map(row).collect();
                        let mut rest = rows.as_slice();
                        while !rest.is_empty() {
                            table
                                .write_next(&block_meta.tenant, trace.id, &mut rest)
                                .map_err(describe)?;
                        }
                    }
                    sink(&table.take_output());
                }
            }
        }
    }
    if let Some(table) = table {
        sink(&table.finish().map_err(describe)?);
    }
    Ok(())
}

/// Writes each trace as a line of OTLP JSON (`TracesData`).
async fn traces(
    bucket: &Bucket,
    key: ObjectKey,
    block_meta: &TenantBlock,
    block: &Block,
    sink: &mut dyn FnMut(&[u8]),
) -> Result<(), String> {
    let mut pending: Option<Trace> = None;
    for number in 0..block.pages().entries().len() {
        let traces = page(bucket, key, block_meta, block, number).await;
        for trace in traces.map_err(|error| object_error(key, &error))? {
            match &mut pending {
                Some(known) if known.id == trace.id => known.spans.extend(trace.spans),
                _ => {
                    if let Some(whole) = pending.replace(trace) {
                        sink(otlp_json(&whole)?.as_bytes());
                    }
                }
            }
        }
    }
    if let Some(whole) = pending {
        sink(otlp_json(&whole)?.as_bytes());
    }
    Ok(())
}

fn otlp_json(trace: &Trace) -> Result<String, String> {
    let mut out = String::from("{\"resourceSpans\":");
    write_resource_spans_json_as(trace, IdStyle::Hex, &mut out).map_err(|e| e.to_string())?;
    out.push_str("}\n");
    Ok(out)
}
