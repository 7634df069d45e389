//! Writes one file in any of the formats.

use clew_model::wire::WireError;
use clew_model::{ModelError, TenantId, TraceId};

use crate::format::ExportFormat;
use crate::json_lines::JsonLinesWriter;
use crate::options::{InvalidExportOption, TableOptions};
use crate::otlp;
use crate::parquet::ParquetWriter;
use crate::table::{self, ExportColumn, ExportValue, ExtraColumns, SpanRow};

/// A good size for the row groups of Parquet files, in bytes of memory.
pub const ROW_GROUP_BYTES: usize = 32 << 20;

/// Why a file cannot be written.
#[derive(Debug, thiserror::Error)]
pub enum ExportError {
    #[error(transparent)]
    InvalidOption(#[from] InvalidExportOption),
    #[error(
        "{column} is {value:.100} in trace {trace}, which does not fit its column type: use string or json"
    )]
    TypeMismatch { column: String, value: String, trace: TraceId },
    #[error("a span is damaged: {0}")]
    Damaged(#[from] WireError),
    #[error("cannot write OTLP: {0}")]
    Otlp(#[from] ModelError),
    #[error("cannot write OTLP: a span is larger than 4 GiB")]
    SpanTooLarge,
    #[error("cannot write CSV: {0}")]
    Csv(#[from] csv::Error),
    #[error("cannot write Parquet: {0}")]
    Parquet(#[from] parquet::errors::ParquetError),
}

/// Writes one file. After an error, the file cannot be continued.
pub struct SpanWriter {
    encoder: FormatEncoder,
    extra: ExtraColumns,
    columns: Vec<ExportColumn>,
    output: Vec<u8>,
}

enum FormatEncoder {
    Parquet(Box<ParquetWriter>),
    JsonLines(JsonLinesWriter),
    Csv,
    OtlpJson,
    OtlpProtobuf,
}

impl SpanWriter {
    /// Begins a file. OTLP has no place for `extra`, and only Parquet has row groups.
    ///
    /// # Errors
    /// [`ExportError`] if the format cannot have these columns or options.
    pub fn new(
        format: ExportFormat,
        extra: ExtraColumns,
        options: &TableOptions,
        row_group_bytes: usize,
    ) -> Result<SpanWriter, ExportError> {
        options.check(format, &extra)?;
        let (columns, mut output) = (table::columns(&extra, options), Vec::new());
        let encoder = match format {
            ExportFormat::Parquet => {
                FormatEncoder::Parquet(Box::new(ParquetWriter::new(&columns, row_group_bytes)?))
            }
            ExportFormat::JsonLines => FormatEncoder::JsonLines(JsonLinesWriter::new(&columns)),
            ExportFormat::Csv => {
                if options.has_byte_order_mark {
                    output.extend_from_slice("\u{feff}".as_bytes());
                }
                crate::csv::write_header(&columns, &mut output)?;
                FormatEncoder::Csv
            }
            ExportFormat::OtlpJson => FormatEncoder::OtlpJson,
            ExportFormat::OtlpProtobuf => FormatEncoder::OtlpProtobuf,
        };
        Ok(SpanWriter { encoder, extra, columns, output })
    }

    /// Writes one row or message from the front of `rows`, which belong to one trace, and returns
    /// its size before compression. Every row repeats its resource and scope, so the size of a
    /// trace does not bound that of all its rows.
    ///
    /// # Errors
    /// [`ExportError`] if a span is damaged, or a value does not fit its column.
    pub fn write_next(
        &mut self,
        tenant: &TenantId,
        id: TraceId,
        rows: &mut &[SpanRow],
    ) -> Result<usize, ExportError> {
        let SpanWriter { encoder, extra, columns, output } = self;
        let Some((row, rest)) = rows.split_first() else { return Ok(0) };
        let mut take_cells = || {
            *rows = rest;
            cast_cells(table::cells(tenant, row, extra)?, columns, id)
        };
        let before = output.len();
        match encoder {
            FormatEncoder::Parquet(file) => return Ok(file.write_row(&take_cells()?, output)?),
            FormatEncoder::JsonLines(lines) => lines.write_row(&take_cells()?, output),
            FormatEncoder::Csv => crate::csv::write_row(&take_cells()?, output)?,
            FormatEncoder::OtlpJson => otlp::write_json(&otlp::take_message(id, rows), output)?,
            FormatEncoder::OtlpProtobuf => {
                otlp::write_protobuf(&otlp::take_message(id, rows), output)?
            }
        }
        Ok(output.len() - before)
    }

    /// The next bytes of the file, if any are ready.
    pub fn take_output(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.output)
    }

    /// The memory of the rows that are not part of the output yet.
    pub fn buffered_bytes(&self) -> usize {
        match &self.encoder {
            FormatEncoder::Parquet(file) => file.buffered_bytes(),
            _ => 0,
        }
    }

    /// Ends the file, and returns its last bytes.
    ///
    /// # Errors
    /// [`ExportError`] if the last rows cannot be encoded.
    pub fn finish(mut self) -> Result<Vec<u8>, ExportError> {
        if let FormatEncoder::Parquet(file) = self.encoder {
            file.finish(&mut self.output)?;
        }
        Ok(self.output)
    }
}

fn cast_cells<'a>(
    mut cells: Vec<ExportValue<'a>>,
    columns: &[ExportColumn],
    trace: TraceId,
) -> Result<Vec<ExportValue<'a>>, ExportError> {
    for (cell, column) in cells.iter_mut().zip(columns) {
        if column.column_type.is_some_and(|column_type| cell.cast(column_type).is_none()) {
            let (column, value) = (column.name.clone(), cell.to_json().into_owned());
            return Err(ExportError::TypeMismatch { column, value, trace });
        }
    }
    Ok(cells)
}
