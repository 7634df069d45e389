//! `clew block export`: writes spans in formats that other programs read.

use clew_bucket::Bucket;
use clew_catalog::{ObjectKey, TenantBlock};
use clew_export::{ExportError, ExtraColumns, ROW_GROUP_BYTES, SpanRow, SpanWriter, TableOptions};
use clew_model::Trace;
use clew_model::otlp::{IdStyle, write_resource_spans_json_as};

use super::read::{BlockReader, object_error};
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
    let at_object = |error| object_error(key, &error);
    let mut table = match format {
        ExportFormat::OtlpJson => None,
        ExportFormat::Parquet => {
            let (format, options) = (clew_export::ExportFormat::Parquet, TableOptions::default());
            let table = SpanWriter::new(format, ExtraColumns::default(), &options, ROW_GROUP_BYTES);
            Some(table.map_err(describe)?)
        }
    };
    for block_meta in block_metas {
        let reader = BlockReader::open(bucket, key, block_meta).await.map_err(at_object)?;
        let Some(table) = &mut table else {
            write_json_lines(&reader, key, sink).await?;
            continue;
        };
        for number in reader.page_numbers() {
            for trace in reader.page(number).await.map_err(at_object)? {
                let row = |span| SpanRow { span, weight: 1.0, matched: true, selected: Vec::new() };
                let rows: Vec<_> = trace.spans.into_iter().map(row).collect();
                let mut rest = rows.as_slice();
                while !rest.is_empty() {
                    table.write_next(&block_meta.tenant, trace.id, &mut rest).map_err(describe)?;
                }
            }
            sink(&table.take_output());
        }
    }
    if let Some(table) = table {
        sink(&table.finish().map_err(describe)?);
    }
    Ok(())
}

/// Writes each trace as a line of OTLP JSON (`TracesData`).
async fn write_json_lines(
    reader: &BlockReader<'_>,
    key: ObjectKey,
    sink: &mut dyn FnMut(&[u8]),
) -> Result<(), String> {
    let mut pending: Option<Trace> = None;
    for number in reader.page_numbers() {
        for trace in reader.page(number).await.map_err(|error| object_error(key, &error))? {
            if let Some(known) = pending.as_mut().filter(|known| known.id == trace.id) {
                known.spans.extend(trace.spans);
            } else if let Some(whole) = pending.replace(trace) {
                sink(otlp_json(&whole)?.as_bytes());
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
