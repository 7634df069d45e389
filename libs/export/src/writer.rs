//! Writes one file in any of the formats.

use clew_model::wire::WireError;
use clew_model::{ModelError, TenantId, TraceId};

use crate::format::ExportFormat;
use crate::json_lines::JsonLinesWriter;
use crate::otlp;
use crate::parquet::ParquetWriter;
use crate::table::{self, ExtraColumns, SpanRow};

/// A good size for the row groups of Parquet files, in bytes of memory.
pub const ROW_GROUP_BYTES: usize = 32 << 20;

/// Why a file cannot be written.
#[derive(Debug, thiserror::Error)]
pub enum ExportError {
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
    /// [`ExportError`] if the format cannot have these columns.
    pub fn new(
        format: ExportFormat,
        extra: ExtraColumns,
        row_group_bytes: usize,
    ) -> Result<SpanWriter, ExportError> {
        let (columns, mut output) = (table::columns(&extra), Vec::new());
        let encoder = match format {
            ExportFormat::Parquet => {
                FormatEncoder::Parquet(Box::new(ParquetWriter::new(&columns, row_group_bytes)?))
            }
            ExportFormat::JsonLines => FormatEncoder::JsonLines(JsonLinesWriter::new(&columns)),
            ExportFormat::Csv => {
                crate::csv::write_header(&columns, &mut output)?;
                FormatEncoder::Csv
            }
            ExportFormat::OtlpJson => FormatEncoder::OtlpJson,
            ExportFormat::OtlpProtobuf => FormatEncoder::OtlpProtobuf,
        };
        Ok(SpanWriter { encoder, extra, output })
    }

    /// Adds spans of one trace.
    ///
    /// # Errors
    /// [`ExportError`] if a span is damaged.
    pub fn write_trace(
        &mut self,
        tenant: &TenantId,
        id: TraceId,
        rows: &[SpanRow],
    ) -> Result<(), ExportError> {
        let SpanWriter { encoder, extra, output } = self;
        let mut table = rows.iter().map(|row| table::cells(tenant, row, extra));
        match encoder {
            FormatEncoder::Parquet(file) => {
                table.try_for_each(|cells| Ok(file.write_row(&cells?, output)?))
            }
            FormatEncoder::JsonLines(lines) => {
                Ok(table
                    .try_for_each(|cells| cells.map(|cells| lines.write_row(&cells, output)))?)
            }
            FormatEncoder::Csv => {
                table.try_for_each(|cells| crate::csv::write_row(&cells?, output))
            }
            FormatEncoder::OtlpJson => otlp::write_json(id, rows, output),
            FormatEncoder::OtlpProtobuf => otlp::write_protobuf(id, rows, output),
        }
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
