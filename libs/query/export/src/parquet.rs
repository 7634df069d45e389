//! Writes rows as a Parquet file, one row group at a time.
//!
//! The type of a selected field is only known after the last row, when most of the file has been
//! sent. But the schema of a Parquet file is in its footer. So such a column is written once for
//! each type that it might get, and the footer lists only the narrowest that holds all values. The
//! others are mostly nulls, which take next to no space.

use std::sync::Arc;

use clew_model::otlp::view::EXACT_INTEGER_MAX;
use parquet::basic::{Compression, LogicalType, Repetition, TimeUnit, Type as PhysicalType};
use parquet::data_type::{BoolType, ByteArray, ByteArrayType, DataType, DoubleType, Int64Type};
use parquet::errors::ParquetError;
use parquet::file::metadata::{
    FileMetaData, ParquetMetaData, ParquetMetaDataWriter, RowGroupMetaData,
};
use parquet::file::properties::{EnabledStatistics, WriterProperties};
use parquet::file::writer::{SerializedColumnWriter, SerializedFileWriter};
use parquet::schema::types::{SchemaDescriptor, Type, TypePtr};

use crate::options::TimestampUnit;
use crate::table::{ColumnType, ExportColumn, ExportValue};

/// The types that a selected field may get, narrowest first. JSON holds every value.
const CANDIDATE_TYPES: [ColumnType; 5] =
    [ColumnType::Text, ColumnType::Bool, ColumnType::Int, ColumnType::Double, ColumnType::Json];

/// The memory that a text takes apart from its bytes.
const TEXT_OVERHEAD: usize = size_of::<ByteArray>() + 16;

pub(crate) struct ParquetWriter {
    file: SerializedFileWriter<Vec<u8>>,
    /// For each column, a buffer for each type that it may get.
    columns: Vec<Vec<ColumnBuffer>>,
    buffered_bytes: usize,
    row_group_bytes: usize,
}

/// The values of one column in the current row group.
struct ColumnBuffer {
    field: TypePtr,
    column_type: ColumnType,
    /// Whether all values of the file so far had this type. If not, only nulls follow.
    holds_all: bool,
    /// 1 for each value, and 0 for each null.
    definition_levels: Vec<i16>,
    texts: Vec<ByteArray>,
    ints: Vec<i64>,
    doubles: Vec<f64>,
    bools: Vec<bool>,
}

impl ParquetWriter {
    pub(crate) fn new(
        columns: &[ExportColumn],
        row_group_bytes: usize,
    ) -> Result<ParquetWriter, ParquetError> {
        let buffers = |column: &ExportColumn| {
            let types = column.column_type.as_ref().map(std::slice::from_ref);
            let types = types.unwrap_or(&CANDIDATE_TYPES).iter();
            types.map(|column_type| ColumnBuffer::new(column, *column_type)).collect()
        };
        let columns: Vec<Vec<_>> = columns.iter().map(buffers).collect::<Result<_, _>>()?;
        // Page indexes would stay in memory until the end, for every page of the file.
        let properties = WriterProperties::builder()
            .set_compression(Compression::SNAPPY)
            .set_statistics_enabled(EnabledStatistics::Chunk)
            .set_offset_index_disabled(true)
            .build();
        let schema = schema(columns.iter().flatten())?;
        let file = SerializedFileWriter::new(Vec::new(), schema, Arc::new(properties))?;
        Ok(ParquetWriter { file, columns, buffered_bytes: 0, row_group_bytes })
    }

    pub(crate) const fn buffered_bytes(&self) -> usize {
        self.buffered_bytes
    }

    /// Returns the size of the row before compression.
    pub(crate) fn write_row(
        &mut self,
        cells: &[ExportValue<'_>],
        out: &mut Vec<u8>,
    ) -> Result<usize, ParquetError> {
        let mut bytes = 0;
        for (buffers, cell) in self.columns.iter_mut().zip(cells) {
            bytes += buffers.iter_mut().map(|b| b.push(cell)).sum::<usize>();
        }
        self.buffered_bytes += bytes;
        if self.buffered_bytes >= self.row_group_bytes {
            self.flush_row_group(out)?;
        }
        Ok(bytes)
    }

    fn flush_row_group(&mut self, out: &mut Vec<u8>) -> Result<(), ParquetError> {
        if std::mem::take(&mut self.buffered_bytes) > 0 {
            let mut group = self.file.next_row_group()?;
            for buffer in self.columns.iter_mut().flatten() {
                let mut writer = group.next_column()?.ok_or_else(|| schema_error(&buffer.field))?;
                buffer.flush(&mut writer)?;
                writer.close()?;
            }
            group.close()?;
        }
        self.file.flush()?;
        out.extend(std::mem::take(self.file.inner_mut()));
        Ok(())
    }

    /// Writes the last rows and the footer.
    pub(crate) fn finish(mut self, out: &mut Vec<u8>) -> Result<(), ParquetError> {
        self.flush_row_group(out)?;
        let (mut chosen, mut first) = (Vec::new(), 0);
        for buffers in &self.columns {
            let narrowest = buffers.iter().position(|buffer| buffer.holds_all);
            let at = narrowest.ok_or_else(|| schema_error(&buffers[0].field))?;
            chosen.push((first + at, &buffers[at]));
            first += buffers.len();
        }
        let schema = Arc::new(SchemaDescriptor::new(schema(chosen.iter().map(|(_, b)| *b))?));
        let groups = self.file.flushed_row_groups().iter().map(|group| {
            let chunks = Vec::from_iter(chosen.iter().map(|(at, _)| group.column(*at).clone()));
            RowGroupMetaData::builder(Arc::clone(&schema))
                .set_num_rows(group.num_rows())
                .set_total_byte_size(chunks.iter().map(|chunk| chunk.uncompressed_size()).sum())
                .set_column_metadata(chunks)
                .build()
        });
        let groups: Vec<_> = groups.collect::<Result<_, _>>()?;
        let properties = self.file.properties();
        let file = FileMetaData::new(
            properties.writer_version().as_num(),
            groups.iter().map(RowGroupMetaData::num_rows).sum(),
            Some(properties.created_by().to_owned()),
            None,
            schema,
            None,
        );
        ParquetMetaDataWriter::new(out, &ParquetMetaData::new(file, groups)).finish()
    }
}

fn schema<'a>(buffers: impl Iterator<Item = &'a ColumnBuffer>) -> Result<TypePtr, ParquetError> {
    let fields = buffers.map(|buffer| Arc::clone(&buffer.field)).collect();
    Type::group_type_builder("spans").with_fields(fields).build().map(Arc::new)
}

fn schema_error(field: &Type) -> ParquetError {
    ParquetError::General(format!("column {} does not match the schema", field.name()))
}

impl ColumnBuffer {
    fn new(column: &ExportColumn, column_type: ColumnType) -> Result<ColumnBuffer, ParquetError> {
        let (physical, logical) = match column_type {
            ColumnType::Text => (PhysicalType::BYTE_ARRAY, Some(LogicalType::String)),
            ColumnType::Json => (PhysicalType::BYTE_ARRAY, Some(LogicalType::Json)),
            ColumnType::Int => (PhysicalType::INT64, None),
            ColumnType::Double => (PhysicalType::DOUBLE, None),
            ColumnType::Bool => (PhysicalType::BOOLEAN, None),
            ColumnType::Timestamp(unit) => {
                let logical = match unit {
                    TimestampUnit::Millis => LogicalType::timestamp(true, TimeUnit::MILLIS),
                    TimestampUnit::Micros => LogicalType::timestamp(true, TimeUnit::MICROS),
                    // If these were marked as UTC, DuckDB would round them to microseconds.
                    TimestampUnit::Nanos => LogicalType::timestamp(false, TimeUnit::NANOS),
                };
                (PhysicalType::INT64, Some(logical))
            }
        };
        let repetition =
            if column.is_nullable { Repetition::OPTIONAL } else { Repetition::REQUIRED };
        let field = Type::primitive_type_builder(&column.name, physical)
            .with_repetition(repetition)
            .with_logical_type(logical)
            .build()?;
        Ok(ColumnBuffer {
            field: Arc::new(field),
            column_type,
            holds_all: true,
            definition_levels: Vec::new(),
            texts: Vec::new(),
            ints: Vec::new(),
            doubles: Vec::new(),
            bools: Vec::new(),
        })
    }

    /// Adds a cell, and returns about how much memory it takes.
    fn push(&mut self, cell: &ExportValue<'_>) -> usize {
        let mut bytes = size_of::<i16>() + size_of::<i64>();
        let mut push_text = |text: &str| {
            bytes += text.len() + TEXT_OVERHEAD;
            self.texts.push(text.into());
        };
        match (self.column_type, cell) {
            _ if !self.holds_all => {}
            (_, ExportValue::Null) => {}
            (ColumnType::Text, ExportValue::Text(text)) => push_text(text),
            (ColumnType::Json, _) => push_text(&cell.to_json()),
            (ColumnType::Int, ExportValue::Int(number)) => self.ints.push(*number),
            (ColumnType::Timestamp(unit), ExportValue::Timestamp(nanos, _)) => {
                self.ints.push(unit.truncate(*nanos))
            }
            (ColumnType::Double, ExportValue::Double(number)) => self.doubles.push(*number),
            (ColumnType::Double, ExportValue::Int(number))
                if number.unsigned_abs() <= EXACT_INTEGER_MAX =>
            {
                self.doubles.push(*number as f64);
            }
            (ColumnType::Bool, ExportValue::Bool(truth)) => self.bools.push(*truth),
            _ => self.holds_all = false,
        }
        self.definition_levels.push((self.holds_all && *cell != ExportValue::Null).into());
        bytes
    }

    fn flush(&mut self, writer: &mut SerializedColumnWriter<'_>) -> Result<(), ParquetError> {
        fn write<T: DataType>(
            writer: &mut SerializedColumnWriter<'_>,
            values: &mut Vec<T::T>,
            levels: Option<&[i16]>,
        ) -> Result<(), ParquetError> {
            writer.typed::<T>().write_batch(&std::mem::take(values), levels, None).map(drop)
        }
        let levels = std::mem::take(&mut self.definition_levels);
        let levels = self.field.is_optional().then_some(levels.as_slice());
        match self.column_type {
            ColumnType::Text | ColumnType::Json => {
                write::<ByteArrayType>(writer, &mut self.texts, levels)
            }
            ColumnType::Int | ColumnType::Timestamp(_) => {
                write::<Int64Type>(writer, &mut self.ints, levels)
            }
            ColumnType::Double => write::<DoubleType>(writer, &mut self.doubles, levels),
            ColumnType::Bool => write::<BoolType>(writer, &mut self.bools, levels),
        }
    }
}
