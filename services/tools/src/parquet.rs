//! Writes Parquet files: flat columns of texts and numbers in plain encoding, one row after the
//! other, so that a file may be larger than memory.
//!
//! The format is that of <https://parquet.apache.org/docs/file-format/>: row groups of column
//! chunks of data pages (version 1), then the metadata. Readers need nothing beyond its oldest
//! part. The `parquet` crate would bring nine more crates, and a reader, encodings and statistics
//! that nothing here needs.

mod thrift;

use self::thrift::{ThriftStructWriter, structure, varint};

const MAGIC: &[u8] = b"PAR1";

/// A row group is written once it takes so much memory, in bytes.
const GROUP_BYTES: usize = 32 << 20;

/// A page is finished at so many bytes of values.
const PAGE_BYTES: usize = 1 << 20;

/// A page is finished at so many rows.
const PAGE_ROWS: i32 = 20_000;

/// The `created_by` field. Readers use it to work around bugs of writers, so it only changes with
/// this module.
const WRITER: &str = "clew version 1";

/// How hard pages are compressed.
const ZSTD_LEVEL: i32 = 3;

/// Numbers of the format's enumerations.
mod code {
    pub(super) const INT64: i32 = 2;
    pub(super) const BYTE_ARRAY: i32 = 6;
    pub(super) const REQUIRED: i32 = 0;
    pub(super) const OPTIONAL: i32 = 1;
    pub(super) const UTF8: i32 = 0;
    pub(super) const JSON: i32 = 19;
    pub(super) const PLAIN: i32 = 0;
    pub(super) const RLE: i32 = 3;
    pub(super) const DATA_PAGE: i32 = 0;
}

/// What a column holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ParquetType {
    /// UTF-8.
    Text,
    /// UTF-8 that is JSON.
    Json,
    /// 64 bits, signed.
    Number,
    /// Nanoseconds since the Unix epoch.
    Timestamp,
}

/// A column of the table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ParquetColumn {
    pub(crate) name: &'static str,
    pub(crate) kind: ParquetType,
    /// Whether the column is nullable.
    pub(crate) is_optional: bool,
}

/// What a row has in a column.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ParquetValue<'a> {
    Text(&'a str),
    Number(i64),
    Missing,
}

/// How pages are compressed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ParquetCodec {
    #[cfg_attr(not(test), expect(dead_code, reason = "golden bytes must not depend on a library"))]
    Plain,
    Zstd,
}

/// Why a table cannot be written.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ParquetError {
    #[error("column {0} cannot hold this type of value")]
    Mismatched(&'static str),
    #[error("a page of column {0} is too large")]
    TooLarge(&'static str),
    #[error("cannot compress a page: {0}")]
    Compression(#[from] std::io::Error),
}

/// Where the bytes of the file go.
pub(crate) type ParquetSink<'a> = &'a mut dyn FnMut(&[u8]);

/// Writes one file.
pub(crate) struct ParquetWriter {
    codec: ParquetCodec,
    chunks: Vec<ColumnChunkBuffer>,
    rows: i64,
    group_rows: i64,
    groups: Vec<RowGroupMeta>,
    /// How many bytes were written.
    length: usize,
}

/// A column of the current row group.
struct ColumnChunkBuffer {
    column: ParquetColumn,
    /// Encoded values of the current page.
    values: Vec<u8>,
    /// The definition levels of the current page, as runs of present or null values.
    runs: Vec<(bool, u64)>,
    page_rows: i32,
    /// Finished pages with their headers.
    pages: Vec<u8>,
    raw_bytes: usize,
}

/// A row group as the metadata describes it.
struct RowGroupMeta {
    rows: i64,
    chunks: Vec<ColumnChunkMeta>,
}

struct ColumnChunkMeta {
    column: ParquetColumn,
    offset: usize,
    raw_bytes: usize,
    bytes: usize,
}

impl ParquetWriter {
    /// Begins a file with these columns.
    pub(crate) fn new(
        columns: &[ParquetColumn],
        codec: ParquetCodec,
        sink: ParquetSink<'_>,
    ) -> ParquetWriter {
        sink(MAGIC);
        let chunk = |column: &ParquetColumn| ColumnChunkBuffer {
            column: *column,
            values: Vec::new(),
            runs: Vec::new(),
            page_rows: 0,
            pages: Vec::new(),
            raw_bytes: 0,
        };
        ParquetWriter {
            codec,
            chunks: columns.iter().map(chunk).collect(),
            rows: 0,
            group_rows: 0,
            groups: Vec::new(),
            length: MAGIC.len(),
        }
    }

    /// Adds a row: a cell for each column.
    pub(crate) fn row(
        &mut self,
        cells: &[ParquetValue<'_>],
        sink: ParquetSink<'_>,
    ) -> Result<(), ParquetError> {
        for (at, chunk) in self.chunks.iter_mut().enumerate() {
            chunk.push(cells.get(at).copied().unwrap_or(ParquetValue::Missing))?;
            if chunk.values.len() >= PAGE_BYTES || chunk.page_rows >= PAGE_ROWS {
                chunk.finish_page(self.codec)?;
            }
        }
        self.rows += 1;
        self.group_rows += 1;
        let held = self.chunks.iter().map(|chunk| chunk.pages.len() + chunk.values.len());
        if held.sum::<usize>() >= GROUP_BYTES {
            self.finish_group(sink)?;
        }
        Ok(())
    }

    fn finish_group(&mut self, sink: ParquetSink<'_>) -> Result<(), ParquetError> {
        if self.group_rows == 0 {
            return Ok(());
        }
        let mut chunk_metas = Vec::with_capacity(self.chunks.len());
        for chunk in &mut self.chunks {
            chunk.finish_page(self.codec)?;
            let (pages, raw_bytes) = (std::mem::take(&mut chunk.pages), chunk.raw_bytes);
            chunk.raw_bytes = 0;
            let (offset, bytes) = (self.length, pages.len());
            chunk_metas.push(ColumnChunkMeta { column: chunk.column, offset, raw_bytes, bytes });
            sink(&pages);
            self.length += bytes;
        }
        self.groups
            .push(RowGroupMeta { rows: std::mem::take(&mut self.group_rows), chunks: chunk_metas });
        Ok(())
    }

    /// Ends the file.
    pub(crate) fn finish(mut self, sink: ParquetSink<'_>) -> Result<(), ParquetError> {
        self.finish_group(sink)?;
        let metadata = self.metadata();
        sink(&metadata);
        let length = u32::try_from(metadata.len());
        sink(&length.map_err(|_| ParquetError::TooLarge("metadata"))?.to_le_bytes());
        sink(MAGIC);
        Ok(())
    }

    /// `FileMetaData`.
    fn metadata(&self) -> Vec<u8> {
        let codec = self.codec.number();
        let columns: Vec<ParquetColumn> = self.chunks.iter().map(|chunk| chunk.column).collect();
        // The root of the schema, then what is below it.
        let elements: Vec<Option<ParquetColumn>> =
            std::iter::once(None).chain(columns.iter().copied().map(Some)).collect();
        structure(|file| {
            file.i32(1, 1);
            file.structures(2, &elements, |element, s| match element {
                None => {
                    s.text(4, "spans");
                    s.i32(5, i32::try_from(columns.len()).unwrap_or(i32::MAX));
                }
                Some(column) => column.schema(s),
            });
            file.i64(3, self.rows);
            file.structures(4, &self.groups, |group, s| group.write(codec, s));
            file.text(6, WRITER);
        })
    }
}

impl ParquetColumn {
    /// `SchemaElement`.
    fn schema(&self, s: &mut ThriftStructWriter<'_>) {
        s.i32(1, self.physical_type());
        s.i32(3, if self.is_optional { code::OPTIONAL } else { code::REQUIRED });
        s.text(4, self.name);
        match self.kind {
            ParquetType::Text => {
                s.i32(6, code::UTF8);
                s.structure(10, |logical| logical.structure(1, |_| {}));
            }
            ParquetType::Json => {
                s.i32(6, code::JSON);
                s.structure(10, |logical| logical.structure(12, |_| {}));
            }
            ParquetType::Number => {}
            ParquetType::Timestamp => s.structure(10, |logical| {
                logical.structure(8, |timestamp| {
                    // Not adjusted to UTC by the reader: then nanoseconds stay, and it is UTC
                    // already.
                    timestamp.bool(1, false);
                    timestamp.structure(2, |unit| unit.structure(3, |_| {}));
                });
            }),
        }
    }

    fn physical_type(&self) -> i32 {
        match self.kind {
            ParquetType::Text | ParquetType::Json => code::BYTE_ARRAY,
            ParquetType::Number | ParquetType::Timestamp => code::INT64,
        }
    }
}

impl RowGroupMeta {
    /// `RowGroup`.
    fn write(&self, codec: i32, s: &mut ThriftStructWriter<'_>) {
        let raw: usize = self.chunks.iter().map(|chunk| chunk.raw_bytes).sum();
        s.structures(1, &self.chunks, |chunk, s| {
            s.i64(2, to_i64(chunk.offset));
            s.structure(3, |s| {
                s.i32(1, chunk.column.physical_type());
                s.numbers(2, &[code::PLAIN, code::RLE]);
                s.texts(3, &[chunk.column.name]);
                s.i32(4, codec);
                s.i64(5, self.rows);
                s.i64(6, to_i64(chunk.raw_bytes));
                s.i64(7, to_i64(chunk.bytes));
                s.i64(9, to_i64(chunk.offset));
            });
        });
        s.i64(2, to_i64(raw));
        s.i64(3, self.rows);
    }
}

impl ColumnChunkBuffer {
    fn push(&mut self, cell: ParquetValue<'_>) -> Result<(), ParquetError> {
        match (cell, self.column.kind) {
            (ParquetValue::Text(text), ParquetType::Text | ParquetType::Json) => {
                let length = u32::try_from(text.len());
                let length = length.map_err(|_| ParquetError::TooLarge(self.column.name))?;
                self.values.extend(length.to_le_bytes());
                self.values.extend(text.as_bytes());
            }
            (ParquetValue::Number(number), ParquetType::Number | ParquetType::Timestamp) => {
                self.values.extend(number.to_le_bytes());
            }
            (ParquetValue::Missing, _) if self.column.is_optional => {}
            _ => return Err(ParquetError::Mismatched(self.column.name)),
        }
        let is_present = cell != ParquetValue::Missing;
        match self.runs.last_mut() {
            Some((same, count)) if *same == is_present => *count += 1,
            _ => self.runs.push((is_present, 1)),
        }
        self.page_rows += 1;
        Ok(())
    }

    fn finish_page(&mut self, codec: ParquetCodec) -> Result<(), ParquetError> {
        if self.page_rows == 0 {
            return Ok(());
        }
        let mut body = Vec::with_capacity(self.values.len() + 16);
        if self.column.is_optional {
            let mut levels = Vec::new();
            for (is_present, count) in &self.runs {
                varint(&mut levels, count << 1);
                levels.push(u8::from(*is_present));
            }
            let length = u32::try_from(levels.len());
            let length = length.map_err(|_| ParquetError::TooLarge(self.column.name))?;
            body.extend(length.to_le_bytes());
            body.append(&mut levels);
        }
        body.append(&mut self.values);
        self.runs.clear();
        let packed = codec.pack(&body)?;
        let size = |bytes: &[u8]| {
            i32::try_from(bytes.len()).map_err(|_| ParquetError::TooLarge(self.column.name))
        };
        let (raw, compressed) = (size(&body)?, size(&packed)?);
        let rows = std::mem::take(&mut self.page_rows);
        // `PageHeader`.
        let header = structure(|s| {
            s.i32(1, code::DATA_PAGE);
            s.i32(2, raw);
            s.i32(3, compressed);
            s.structure(5, |s| {
                s.i32(1, rows);
                s.i32(2, code::PLAIN);
                s.i32(3, code::RLE);
                s.i32(4, code::RLE);
            });
        });
        self.raw_bytes += header.len() + body.len();
        self.pages.extend(header);
        self.pages.extend(packed);
        Ok(())
    }
}

impl ParquetCodec {
    const fn number(self) -> i32 {
        match self {
            ParquetCodec::Plain => 0,
            ParquetCodec::Zstd => 6,
        }
    }

    fn pack(self, raw: &[u8]) -> Result<Vec<u8>, std::io::Error> {
        match self {
            ParquetCodec::Plain => Ok(raw.to_vec()),
            ParquetCodec::Zstd => zstd::bulk::compress(raw, ZSTD_LEVEL),
        }
    }
}

fn to_i64(value: usize) -> i64 {
    i64::try_from(value).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const COLUMNS: [ParquetColumn; 3] = [
        ParquetColumn { name: "name", kind: ParquetType::Text, is_optional: false },
        ParquetColumn { name: "parent", kind: ParquetType::Text, is_optional: true },
        ParquetColumn { name: "start", kind: ParquetType::Timestamp, is_optional: false },
    ];

    fn file(rows: &[[ParquetValue<'_>; 3]], codec: ParquetCodec) -> Vec<u8> {
        let mut out = Vec::new();
        let mut sink = |bytes: &[u8]| out.extend_from_slice(bytes);
        let mut writer = ParquetWriter::new(&COLUMNS, codec, &mut sink);
        for row in rows {
            writer.row(row, &mut sink).unwrap();
        }
        writer.finish(&mut sink).unwrap();
        out
    }

    /// DuckDB read the rows of the test back from it.
    const GOLDEN: &str = concat!(
        "504152311500152415242c1506150015061506000003000000676574030000007075740000000015",
        "00153015302c15061500150615060000040000000200040104000000303066660400000030313030",
        "1500153015302c1506150015061506000001002a36fe9c9717ffffffffffffffff00000000000000",
        "001502194c48057370616e73150600150c250018046e616d6525004c1c000000150c250218067061",
        "72656e7425004c1c00000015042500180573746172746c8c121c3c00000000001606191c193c2608",
        "1c150c192500061918046e616d65150016061646164626080000264e1c150c192500061918067061",
        "72656e741500160616521652264e000026a0011c1504192500061918057374617274150016061652",
        "165226a001000016ea01160600280e636c65772076657273696f6e203100bd00000050415231",
    );

    #[test]
    fn a_file_by_example() {
        use ParquetValue::{Missing, Number, Text};
        let rows = [
            [Text("get"), Missing, Number(1_700_000_000_000_000_001)],
            [Text("put"), Text("00ff"), Number(-1)],
            [Text(""), Text("0100"), Number(0)],
        ];
        let written = file(&rows, ParquetCodec::Plain);
        let hex: String = written.iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(hex, GOLDEN);
    }

    #[test]
    fn many_rows_make_pages_and_groups() {
        let text = "x".repeat(4_000);
        let row = [ParquetValue::Text(&text), ParquetValue::Missing, ParquetValue::Number(7)];
        let written = file(&vec![row; 20_000], ParquetCodec::Plain);
        // 80 MB of texts: three groups, each with some thirty pages.
        assert!(written.len() > 80_000_000 && written.len() < 81_000_000, "{}", written.len());
        assert!(file(&vec![row; 20_000], ParquetCodec::Zstd).len() < 1_000_000);
    }

    #[test]
    fn values_of_another_kind_are_refused() {
        let mut sink = |_: &[u8]| {};
        let mut writer = ParquetWriter::new(&COLUMNS, ParquetCodec::Zstd, &mut sink);
        for row in [
            [ParquetValue::Number(1), ParquetValue::Missing, ParquetValue::Number(1)],
            [ParquetValue::Missing, ParquetValue::Missing, ParquetValue::Number(1)],
            [ParquetValue::Text(""), ParquetValue::Missing, ParquetValue::Text("")],
        ] {
            assert!(matches!(writer.row(&row, &mut sink), Err(ParquetError::Mismatched(_))));
        }
    }
}
