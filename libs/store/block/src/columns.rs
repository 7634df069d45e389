//! The columns section: the per-span fields that queries read without decoding a page. Pages do not
//! repeat them. There is one chunk per page.
//!
//! A chunk holds the span IDs (8 bytes each) and then six columns in this order: start after the
//! start of the trace, duration (both nanoseconds), resource ordinal, kind, status, parent. The
//! parent column holds 0 for a root, 1 for a span whose parent is not in this block, and otherwise
//! 2 plus the zigzag-coded distance from the span's row back to its parent's. At the end are the
//! IDs of parents outside the block, so that a split trace can be joined without reading pages:
//! their number (varint), the rows of their children counted from the page's first (4 bytes each,
//! little endian, ascending), then the IDs (8 bytes each). Earlier writers left that out.
//! One more column may follow: the size of each span as OTLP.
//! From version 3 on, the first two columns are [`times`], and the others are compressed. From version 4
//! on, the next four are stored together as [`calls`], and the sizes are a compressed stream of varints.

mod calls;
mod lazy;
pub(crate) mod narrow;
pub(crate) mod quantized_duration;
pub(crate) mod start_seconds;
pub(crate) mod step_grid;
mod times;
mod v3;

use bytes::Bytes;
use clew_model::wire::{put_varint, unzigzag, zigzag};

pub(crate) use self::calls::CallColumn;
use self::calls::{CallColumns, CallRow, put_calls};
use self::lazy::{ColumnEncoding, LazyColumn};
use self::times::{CallTrees, put_times};
use crate::encoding::bitpacking::PackedColumn;
use crate::encoding::codec::{Compressor, SectionReader, to_u32, verify_checksum};
use crate::error::BlockError;
use crate::format::footer::FormatVersion;
use crate::format::page_entry::PageEntry;

const SECTION: &str = "columns";
const ID_BYTES: usize = 8;
const ROW_BYTES: usize = 4;

/// Where a span's parent is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ParentLocation {
    /// The span has no parent.
    Root,
    Elsewhere,
    /// At this row.
    Row(u32),
}

impl ParentLocation {
    /// The value of the parent column at `row`.
    #[inline]
    fn encode(self, row: u32) -> u64 {
        match self {
            ParentLocation::Root => 0,
            ParentLocation::Elsewhere => 1,
            ParentLocation::Row(parent) => 2 + zigzag(i64::from(row) - i64::from(parent)),
        }
    }

    /// The inverse of [`ParentLocation::encode`].
    #[inline]
    fn decode(row: u32, coded: u64) -> Option<ParentLocation> {
        Some(match coded {
            0 => ParentLocation::Root,
            1 => ParentLocation::Elsewhere,
            coded => {
                let back = unzigzag(coded - 2);
                ParentLocation::Row(u32::try_from(i64::from(row).checked_sub(back)?).ok()?)
            }
        })
    }
}

/// Collects the columns of a page row by row.
#[derive(Debug)]
pub(crate) struct ColumnsWriter {
    version: FormatVersion,
    ids: Vec<u8>,
    starts: Vec<u64>,
    durations: Vec<u64>,
    calls: Vec<CallRow>,
    external_parents: ExternalParentIds,
    /// `None` if the block does not store them.
    sizes: Option<Vec<u64>>,
    zstd: Compressor,
}

/// IDs of parents outside the block, with the page-relative rows of their children.
#[derive(Debug, Default)]
struct ExternalParentIds {
    rows: Vec<u8>,
    ids: Vec<u8>,
}

impl ExternalParentIds {
    fn finish(&mut self, out: &mut Vec<u8>) {
        put_varint(out, (self.ids.len() / ID_BYTES) as u64);
        out.append(&mut self.rows);
        out.append(&mut self.ids);
    }
}

/// The column values of one row.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ColumnRow {
    pub(crate) span_id: [u8; 8],
    pub(crate) start_in_trace: u64,
    pub(crate) duration: u64,
    pub(crate) resource: u32,
    pub(crate) kind: u8,
    pub(crate) status: u8,
    pub(crate) parent: ParentLocation,
    /// The ID of a parent outside the block, if it is known.
    pub(crate) absent_parent: Option<[u8; 8]>,
    /// The size of the span as OTLP, or the mean of its page if the block does not store it.
    pub(crate) size: u64,
}

impl ColumnsWriter {
    pub(crate) fn new(version: FormatVersion, has_sizes: bool) -> ColumnsWriter {
        let (ids, starts, durations, calls, external_parents, zstd) = Default::default();
        let sizes = has_sizes.then(Vec::new);
        ColumnsWriter { version, ids, starts, durations, calls, external_parents, sizes, zstd }
    }

    pub(crate) fn push(&mut self, row: u32, values: &ColumnRow) {
        if let (ParentLocation::Elsewhere, Some(id)) = (values.parent, values.absent_parent) {
            self.external_parents.rows.extend_from_slice(&to_u32(self.starts.len()).to_le_bytes());
            self.external_parents.ids.extend_from_slice(&id);
        }
        self.ids.extend_from_slice(&values.span_id);
        self.starts.push(values.start_in_trace);
        self.durations.push(values.duration);
        let ColumnRow { resource, kind, status, parent, .. } = *values;
        self.calls.push([resource.into(), kind.into(), status.into(), parent.encode(row)]);
        if let Some(sizes) = &mut self.sizes {
            sizes.push(values.size);
        }
    }

    /// Appends the chunk of the page and begins the next.
    pub(crate) fn finish(&mut self, out: &mut Vec<u8>) -> Result<(), BlockError> {
        out.append(&mut self.ids);
        match self.version >= FormatVersion::V4 {
            true => self.put_columns(out)?,
            false => self.put_v3_columns(out)?,
        }
        self.starts.clear();
        self.durations.clear();
        self.calls.clear();
        self.sizes.iter_mut().for_each(Vec::clear);
        Ok(())
    }

    fn put_columns(&mut self, out: &mut Vec<u8>) -> Result<(), BlockError> {
        let parents = self.call_column(CallColumn::Parents);
        let trees = CallTrees { parents: &parents, durations: &self.durations };
        put_times(out, &self.starts, Some(trees), &mut self.zstd)?;
        put_times(out, &self.durations, None, &mut self.zstd)?;
        put_calls(out, &self.calls, &mut self.zstd)?;
        self.external_parents.finish(out);
        let Some(sizes) = &self.sizes else { return Ok(()) };
        let mut varints = Vec::with_capacity(2 * sizes.len());
        sizes.iter().for_each(|size| put_varint(&mut varints, *size));
        self.zstd.put_compressed(out, &[&varints])
    }

    fn call_column(&self, column: CallColumn) -> Vec<u64> {
        self.calls.iter().map(|row| row[column as usize]).collect()
    }
}

/// The columns of a page.
#[derive(Debug, Clone)]
pub(crate) struct ColumnChunk {
    pub(crate) first_row: u32,
    /// The size of the stored bytes that it keeps.
    stored_bytes: usize,
    ids: Bytes,
    starts: LazyColumn,
    durations: LazyColumn,
    calls: CallColumns,
    /// Rows and IDs of [`ExternalParentIds`].
    external_parent_rows: Bytes,
    external_parent_ids: Bytes,
    sizes: Option<LazyColumn>,
    mean_size: u64,
}

impl ColumnChunk {
    /// Verifies the chunk of the page that `entry` describes. Its columns are decoded as they are
    /// used, so [`ColumnChunk::check`] has to follow.
    pub(crate) fn open(bytes: &Bytes, entry: &PageEntry) -> Result<ColumnChunk, BlockError> {
        let (rows, mut rest) = (entry.rows, bytes.clone());
        let ids = rest.split_to(size_of_val(read_span_ids(bytes, entry)?));
        use ColumnEncoding::{CallTimes, Compressed, Packed, Times, V3Times, Varints};
        let (starts, durations, numbers) = match entry.version {
            FormatVersion::V2 => (Packed, Packed, Packed),
            FormatVersion::V3 => (V3Times, V3Times, Compressed),
            FormatVersion::V4 => (CallTimes, Times, Varints),
        };
        let mut next = |encoding| LazyColumn::take(&mut rest, rows, encoding);
        let (starts, durations) = (next(starts)?, next(durations)?);
        let calls = match entry.version >= FormatVersion::V4 {
            true => CallColumns::take_joint(&mut rest, rows)?,
            false => CallColumns::take_apart(&mut rest, rows, numbers)?,
        };
        let (external_parent_rows, external_parent_ids, mut rest) = parse_external_parents(&rest)?;
        // Bytes after this column are ignored, for forward compatibility.
        let sizes = (!rest.is_empty()).then(|| LazyColumn::take(&mut rest, rows, numbers));
        Ok(ColumnChunk {
            first_row: entry.first_row,
            stored_bytes: bytes.len(),
            ids,
            starts,
            durations,
            calls,
            external_parent_rows,
            external_parent_ids,
            sizes: sizes.transpose()?,
            mean_size: u64::from(entry.raw_length / rows.max(1)),
        })
    }

    /// Like [`ColumnChunk::open`], but decodes all columns at once.
    pub(crate) fn parse(bytes: &Bytes, entry: &PageEntry) -> Result<ColumnChunk, BlockError> {
        let mut chunk = ColumnChunk::open(bytes, entry)?;
        chunk.starts();
        let ColumnChunk { starts, durations, calls, sizes, .. } = &mut chunk;
        [starts, durations].into_iter().chain(sizes).try_for_each(LazyColumn::decode_eagerly)?;
        calls.decode_eagerly()?;
        if entry.version != FormatVersion::V2 {
            // Without these copies, a cache would keep the columns both compressed and decoded.
            chunk.stored_bytes = 0;
            for part in
                [&mut chunk.ids, &mut chunk.external_parent_rows, &mut chunk.external_parent_ids]
            {
                *part = Bytes::copy_from_slice(part);
                chunk.stored_bytes += part.len();
            }
        }
        Ok(chunk)
    }

    /// The start of each span after that of its trace.
    #[inline]
    pub(crate) fn starts(&self) -> &PackedColumn {
        self.starts.values_with(|| {
            [self.calls(CallColumn::Parents), self.durations()].map(|column| {
                let mut values = Vec::new();
                column.unpack(&mut values);
                values
            })
        })
    }

    #[inline]
    pub(crate) fn durations(&self) -> &PackedColumn {
        self.durations.values()
    }

    #[inline]
    pub(crate) fn calls(&self, column: CallColumn) -> &PackedColumn {
        self.calls.values(column)
    }

    /// Fails if one of the columns that were used is malformed.
    pub(crate) fn check(&self) -> Result<(), BlockError> {
        self.columns().try_for_each(LazyColumn::check)?;
        self.calls.check()
    }

    fn columns(&self) -> impl Iterator<Item = &LazyColumn> {
        [&self.starts, &self.durations].into_iter().chain(&self.sizes)
    }

    /// Unpacks the chunk into `rows`, for callers that need every row.
    pub(crate) fn unpack(&self, rows: &mut UnpackedRows) {
        rows.first_row = self.first_row;
        rows.ids.clear();
        rows.ids.extend_from_slice(self.ids.as_chunks::<ID_BYTES>().0);
        let UnpackedRows { starts, durations, resources, kinds, statuses, parents, .. } = rows;
        let columns = [
            (self.starts(), starts),
            (self.durations(), durations),
            (self.calls(CallColumn::Resources), resources),
            (self.calls(CallColumn::Kinds), kinds),
            (self.calls(CallColumn::Statuses), statuses),
            (self.calls(CallColumn::Parents), parents),
        ];
        for (column, values) in columns {
            values.clear();
            column.unpack(values);
        }
        rows.sizes.clear();
        match &self.sizes {
            Some(sizes) => sizes.values().unpack(&mut rows.sizes),
            None => rows.sizes.resize(rows.ids.len(), self.mean_size),
        }
        rows.external_parents.clear();
        let children = self.external_parent_rows.as_chunks::<ROW_BYTES>().0.iter();
        let ids = self.external_parent_ids.as_chunks::<ID_BYTES>().0;
        rows.external_parents
            .extend(children.map(|row| u32::from_le_bytes(*row)).zip(ids.iter().copied()));
    }

    /// The approximate memory use in bytes.
    pub(crate) fn memory_bytes(&self) -> usize {
        size_of::<ColumnChunk>()
            + self.stored_bytes
            + self.calls.decoded_bytes()
            + self.columns().map(LazyColumn::decoded_bytes).sum::<usize>()
    }

    fn row_offset(&self, row: u32) -> Option<u32> {
        row.checked_sub(self.first_row)
    }

    pub(crate) fn span_id(&self, row: u32) -> Option<[u8; 8]> {
        let from = (self.row_offset(row)? as usize).checked_mul(ID_BYTES)?;
        self.ids.get(from..)?.first_chunk().copied()
    }

    pub(crate) fn start_in_trace(&self, row: u32) -> Option<u64> {
        self.starts().get(self.row_offset(row)?)
    }

    pub(crate) fn duration(&self, row: u32) -> Option<u64> {
        self.durations.values().get(self.row_offset(row)?)
    }

    /// See [`ColumnRow::size`].
    pub(crate) fn size(&self, row: u32) -> Option<u64> {
        self.sizes
            .as_ref()
            .map_or(Some(self.mean_size), |sizes| sizes.values().get(self.row_offset(row)?))
    }

    pub(crate) fn resource(&self, row: u32) -> Option<u32> {
        u32::try_from(self.calls(CallColumn::Resources).get(self.row_offset(row)?)?).ok()
    }

    pub(crate) fn kind(&self, row: u32) -> Option<u8> {
        u8::try_from(self.calls(CallColumn::Kinds).get(self.row_offset(row)?)?).ok()
    }

    pub(crate) fn status(&self, row: u32) -> Option<u8> {
        u8::try_from(self.calls(CallColumn::Statuses).get(self.row_offset(row)?)?).ok()
    }

    pub(crate) fn parent(&self, row: u32) -> Option<ParentLocation> {
        ParentLocation::decode(row, self.calls(CallColumn::Parents).get(self.row_offset(row)?)?)
    }

    pub(crate) fn absent_parent(&self, row: u32) -> Option<[u8; 8]> {
        let (row, rows) =
            (self.row_offset(row)?, self.external_parent_rows.as_chunks::<ROW_BYTES>().0);
        let at = rows.binary_search_by_key(&row, |row| u32::from_le_bytes(*row)).ok()?;
        self.external_parent_ids.as_chunks::<ID_BYTES>().0.get(at).copied()
    }
}

/// Verifies the chunk of a page, and returns the IDs of its spans. This decodes nothing.
///
/// # Errors
/// [`BlockError::Corrupt`].
pub fn read_span_ids<'a>(chunk: &'a [u8], entry: &PageEntry) -> Result<&'a [[u8; 8]], BlockError> {
    verify_checksum(SECTION, chunk, entry.columns_crc32c)?;
    let ids = chunk.as_chunks().0.get(..entry.rows as usize);
    ids.ok_or_else(|| BlockError::corrupt(SECTION, "it ends too early"))
}

/// Parses the rows and IDs of external parents, and returns the bytes after them.
fn parse_external_parents(rest: &Bytes) -> Result<(Bytes, Bytes, Bytes), BlockError> {
    if rest.is_empty() {
        return Ok(Default::default());
    }
    let mut reader = SectionReader::new(SECTION, rest);
    let count = reader.count(ROW_BYTES + ID_BYTES)?;
    let from = rest.len() - reader.remaining();
    let between = from + count * ROW_BYTES;
    let end = between + count * ID_BYTES;
    Ok((rest.slice(from..between), rest.slice(between..end), rest.slice(end..)))
}

/// The columns of a page with all values unpacked; reused for all pages of a block.
#[derive(Debug, Default)]
pub(crate) struct UnpackedRows {
    first_row: u32,
    ids: Vec<[u8; ID_BYTES]>,
    starts: Vec<u64>,
    durations: Vec<u64>,
    resources: Vec<u64>,
    kinds: Vec<u64>,
    statuses: Vec<u64>,
    parents: Vec<u64>,
    sizes: Vec<u64>,
    external_parents: Vec<(u32, [u8; ID_BYTES])>,
}

impl UnpackedRows {
    /// The values of a row, if they are valid.
    #[inline]
    pub(crate) fn row(&self, row: u32) -> Option<ColumnRow> {
        let offset = row.checked_sub(self.first_row)?;
        let at = offset as usize;
        let parent = ParentLocation::decode(row, *self.parents.get(at)?)?;
        let absent_parent = match parent {
            ParentLocation::Elsewhere => {
                let found =
                    self.external_parents.binary_search_by_key(&offset, |(row, _)| *row).ok();
                found.map(|found| self.external_parents[found].1)
            }
            ParentLocation::Root | ParentLocation::Row(_) => None,
        };
        Some(ColumnRow {
            span_id: *self.ids.get(at)?,
            start_in_trace: *self.starts.get(at)?,
            duration: *self.durations.get(at)?,
            resource: u32::try_from(*self.resources.get(at)?).ok()?,
            kind: u8::try_from(*self.kinds.get(at)?).ok()?,
            status: u8::try_from(*self.statuses.get(at)?).ok()?,
            parent,
            absent_parent,
            size: *self.sizes.get(at)?,
        })
    }
}

/// Opens the chunks of all pages from the bytes of the section.
pub(crate) fn open_chunks(
    bytes: &Bytes,
    pages: &[PageEntry],
) -> Result<Vec<ColumnChunk>, BlockError> {
    let start = pages.first().map_or(0, |page| page.columns.start);
    let chunk = |page: &PageEntry| {
        let to_offset = |at: u64| usize::try_from(at.checked_sub(start)?).ok();
        let range = to_offset(page.columns.start).zip(to_offset(page.columns.end));
        let range = range.filter(|(from, to)| from <= to && *to <= bytes.len());
        let outside =
            || BlockError::corrupt(SECTION, "the columns of a page are outside the section");
        let (from, to) = range.ok_or_else(outside)?;
        ColumnChunk::open(&bytes.slice(from..to), page)
    };
    pages.iter().map(chunk).collect()
}

#[cfg(test)]
mod tests;
