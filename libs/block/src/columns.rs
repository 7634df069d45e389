//! The columns section: what queries need of every span without reading its page, and what the page
//! therefore does not repeat. One chunk per page.
//!
//! A chunk holds the span ids (8 bytes each) and then six columns in this order: start after the
//! start of the trace, duration (both nanoseconds), resource ordinal, kind, status, parent. The
//! parent column holds 0 for a root, 1 for a span whose parent is not among the trace's spans here,
//! and otherwise 2 plus the zigzag-coded distance from the span's row back to its parent's. At the
//! end are the ids of parents that are elsewhere, so that a trace in pieces can be put together
//! without pages: their number (varint), the rows of their children counted from the page's first
//! (4 bytes each, little endian, ascending), then the ids (8 bytes each). Earlier writers left that
//! out.

use bytes::Bytes;
use clew_model::wire::put_varint;

use crate::codec::{ByteReader, narrow, verify};
use crate::error::BlockError;
use crate::grid::{Grid, NO_STEP};
use crate::index::Parts;
use crate::packed::{Column, put_column};
use crate::page::{PageDirectory, PageEntry};
use crate::rows::count_below;
use crate::seconds::Seconds;

const SECTION: &str = "columns";
const ID_BYTES: usize = 8;
const ROW_BYTES: usize = 4;

/// A column is unpacked as a whole if at least one in so many of its values is wanted.
const UNPACKED_SHARE: usize = 4;

/// All columns are about this many times as large as the narrow ones.
const NARROWER: usize = 16;

/// Where a span's parent is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Parent {
    /// It has none: the span is a root.
    Root,
    /// Not in this block.
    Elsewhere,
    /// At this row.
    Row(u32),
}

impl Parent {
    /// What the parent column holds at `row`.
    fn decode(row: u32, coded: u64) -> Option<Parent> {
        Some(match coded {
            0 => Parent::Root,
            1 => Parent::Elsewhere,
            coded => {
                let coded = coded - 2;
                let back = (coded >> 1).cast_signed() ^ -(coded & 1).cast_signed();
                Parent::Row(u32::try_from(i64::from(row).checked_sub(back)?).ok()?)
            }
        })
    }
}

/// Collects the columns of a page row by row.
#[derive(Debug, Default)]
pub(crate) struct ColumnsWriter {
    ids: Vec<u8>,
    starts: Vec<u64>,
    durations: Vec<u64>,
    resources: Vec<u64>,
    kinds: Vec<u64>,
    statuses: Vec<u64>,
    parents: Vec<u64>,
    absent: AbsentParents,
}

/// Ids of parents that are elsewhere, by the rows of their children counted from the page's first.
#[derive(Debug, Default)]
struct AbsentParents {
    rows: Vec<u8>,
    ids: Vec<u8>,
}

impl AbsentParents {
    fn finish(&mut self, out: &mut Vec<u8>) {
        put_varint(out, (self.ids.len() / ID_BYTES) as u64);
        out.append(&mut self.rows);
        out.append(&mut self.ids);
    }
}

/// A row's values.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ColumnRow {
    pub(crate) span_id: [u8; 8],
    pub(crate) start_in_trace: u64,
    pub(crate) duration: u64,
    pub(crate) resource: u32,
    pub(crate) kind: u8,
    pub(crate) status: u8,
    pub(crate) parent: Parent,
    /// The id of a parent that is elsewhere, if it is known.
    pub(crate) absent_parent: Option<[u8; 8]>,
}

impl ColumnsWriter {
    pub(crate) fn push(&mut self, row: u32, values: &ColumnRow) {
        if let (Parent::Elsewhere, Some(id)) = (values.parent, values.absent_parent) {
            self.absent.rows.extend_from_slice(&narrow(self.starts.len()).to_le_bytes());
            self.absent.ids.extend_from_slice(&id);
        }
        self.ids.extend_from_slice(&values.span_id);
        self.starts.push(values.start_in_trace);
        self.durations.push(values.duration);
        self.resources.push(u64::from(values.resource));
        self.kinds.push(u64::from(values.kind));
        self.statuses.push(u64::from(values.status));
        self.parents.push(match values.parent {
            Parent::Root => 0,
            Parent::Elsewhere => 1,
            Parent::Row(parent) => {
                let back = i64::from(row) - i64::from(parent);
                2 + ((back << 1) ^ (back >> 63)).cast_unsigned()
            }
        });
    }

    /// Appends the chunk of the page and begins the next.
    pub(crate) fn finish(&mut self, out: &mut Vec<u8>) {
        out.append(&mut self.ids);
        let Self { ids: _, starts, durations, resources, kinds, statuses, parents, absent } = self;
        for column in [starts, durations, resources, kinds, statuses, parents] {
            put_column(out, column);
            column.clear();
        }
        absent.finish(out);
    }
}

/// The columns of a page.
#[derive(Debug, Clone)]
pub(crate) struct ColumnChunk {
    first_row: u32,
    /// The stored size.
    bytes: usize,
    ids: Bytes,
    pub(crate) starts: Column,
    durations: Column,
    pub(crate) resources: Column,
    kinds: Column,
    statuses: Column,
    parents: Column,
    /// Rows and ids of [`AbsentParents`].
    absent_rows: Bytes,
    absent_ids: Bytes,
}

impl ColumnChunk {
    /// Verifies and reads the chunk of the page that `entry` describes.
    pub(crate) fn parse(bytes: &Bytes, entry: &PageEntry) -> Result<ColumnChunk, BlockError> {
        verify(SECTION, bytes, entry.columns_crc32c)?;
        let rows = entry.rows;
        let ids_length = (rows as usize).saturating_mul(ID_BYTES);
        if ids_length > bytes.len() {
            return Err(BlockError::corrupt(SECTION, "it ends too early"));
        }
        let (ids, rest) = (bytes.slice(..ids_length), bytes.slice(ids_length..));
        let (starts, rest) = Column::parse(&rest, rows)?;
        let (durations, rest) = Column::parse(&rest, rows)?;
        let (resources, rest) = Column::parse(&rest, rows)?;
        let (kinds, rest) = Column::parse(&rest, rows)?;
        let (statuses, rest) = Column::parse(&rest, rows)?;
        let (parents, rest) = Column::parse(&rest, rows)?;
        let (absent_rows, absent_ids) = parse_absent(&rest)?;
        Ok(ColumnChunk {
            first_row: entry.first_row,
            bytes: bytes.len(),
            ids,
            starts,
            durations,
            resources,
            kinds,
            statuses,
            parents,
            absent_rows,
            absent_ids,
        })
    }

    /// Unpacks the chunk into `rows`, for whoever wants every row.
    pub(crate) fn unpack(&self, rows: &mut UnpackedRows) {
        rows.first_row = self.first_row;
        rows.ids.clear();
        rows.ids.extend_from_slice(self.ids.as_chunks::<ID_BYTES>().0);
        let UnpackedRows { starts, durations, resources, kinds, statuses, parents, .. } = rows;
        let columns = [
            (&self.starts, starts),
            (&self.durations, durations),
            (&self.resources, resources),
            (&self.kinds, kinds),
            (&self.statuses, statuses),
            (&self.parents, parents),
        ];
        for (column, values) in columns {
            values.clear();
            column.unpack(values);
        }
        rows.absent.clear();
        let children = self.absent_rows.as_chunks::<ROW_BYTES>().0.iter();
        let ids = self.absent_ids.as_chunks::<ID_BYTES>().0;
        rows.absent.extend(children.map(|row| u32::from_le_bytes(*row)).zip(ids.iter().copied()));
    }

    /// About how many bytes of memory it takes.
    pub(crate) fn memory_bytes(&self) -> usize {
        size_of::<ColumnChunk>() + self.bytes
    }

    fn at(&self, row: u32) -> Option<u32> {
        row.checked_sub(self.first_row)
    }

    pub(crate) fn span_id(&self, row: u32) -> Option<[u8; 8]> {
        let from = (self.at(row)? as usize).checked_mul(ID_BYTES)?;
        self.ids.get(from..)?.first_chunk().copied()
    }

    pub(crate) fn start_in_trace(&self, row: u32) -> Option<u64> {
        self.starts.get(self.at(row)?)
    }

    pub(crate) fn duration(&self, row: u32) -> Option<u64> {
        self.durations.get(self.at(row)?)
    }

    pub(crate) fn resource(&self, row: u32) -> Option<u32> {
        u32::try_from(self.resources.get(self.at(row)?)?).ok()
    }

    pub(crate) fn kind(&self, row: u32) -> Option<u8> {
        u8::try_from(self.kinds.get(self.at(row)?)?).ok()
    }

    pub(crate) fn status(&self, row: u32) -> Option<u8> {
        u8::try_from(self.statuses.get(self.at(row)?)?).ok()
    }

    pub(crate) fn parent(&self, row: u32) -> Option<Parent> {
        Parent::decode(row, self.parents.get(self.at(row)?)?)
    }

    pub(crate) fn absent_parent(&self, row: u32) -> Option<[u8; 8]> {
        let (row, rows) = (self.at(row)?, self.absent_rows.as_chunks::<ROW_BYTES>().0);
        let at = rows.binary_search_by_key(&row, |row| u32::from_le_bytes(*row)).ok()?;
        self.absent_ids.as_chunks::<ID_BYTES>().0.get(at).copied()
    }
}

/// The rows and the ids of parents that are elsewhere. What later versions append is not looked at.
fn parse_absent(rest: &Bytes) -> Result<(Bytes, Bytes), BlockError> {
    if rest.is_empty() {
        return Ok((Bytes::new(), Bytes::new()));
    }
    let mut reader = ByteReader::new(SECTION, rest);
    let count = reader.count(ROW_BYTES + ID_BYTES)?;
    let from = rest.len() - reader.remaining();
    let between = from + count * ROW_BYTES;
    Ok((rest.slice(from..between), rest.slice(between..between + count * ID_BYTES)))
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
    absent: Vec<(u32, [u8; ID_BYTES])>,
}

impl UnpackedRows {
    /// The values of a row, if they are such as a writer puts there.
    #[inline]
    pub(crate) fn row(&self, row: u32) -> Option<ColumnRow> {
        let offset = row.checked_sub(self.first_row)?;
        let at = offset as usize;
        let parent = Parent::decode(row, *self.parents.get(at)?)?;
        let absent_parent = match parent {
            Parent::Elsewhere => {
                let found = self.absent.binary_search_by_key(&offset, |(row, _)| *row).ok();
                found.map(|found| self.absent[found].1)
            }
            Parent::Root | Parent::Row(_) => None,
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
        })
    }
}

/// The columns of a block, as far as they are at hand.
#[derive(Debug, Clone, Copy)]
pub struct Columns<'a> {
    pages: &'a PageDirectory,
    parts: &'a Parts,
}

/// Opens the chunks of all pages from the bytes of the section.
pub(crate) fn open_chunks(
    bytes: &Bytes,
    pages: &[PageEntry],
) -> Result<Vec<ColumnChunk>, BlockError> {
    let start = pages.first().map_or(0, |page| page.columns.start);
    let chunk = |page: &PageEntry| {
        let place = |at: u64| usize::try_from(at.checked_sub(start)?).ok();
        let range = place(page.columns.start).zip(place(page.columns.end));
        let range = range.filter(|(from, to)| from <= to && *to <= bytes.len());
        let outside =
            || BlockError::corrupt(SECTION, "the columns of a page are outside the section");
        let (from, to) = range.ok_or_else(outside)?;
        ColumnChunk::parse(&bytes.slice(from..to), page)
    };
    pages.iter().map(chunk).collect()
}

impl<'a> Columns<'a> {
    pub(crate) const fn new(pages: &'a PageDirectory, parts: &'a Parts) -> Columns<'a> {
        Columns { pages, parts }
    }

    fn chunk(&self, row: u32) -> Option<&'a ColumnChunk> {
        self.parts.chunk(self.pages.page_of_row(row)?)
    }

    /// Asks for the columns of rows that ascend, without reading a value.
    pub fn require(&self, mut rows: &[u32]) {
        while let Some(number) = rows.first().and_then(|row| self.pages.page_of_row(*row)) {
            self.parts.chunk(number);
            let page = &self.pages.entries()[number];
            let end = page.first_row.saturating_add(page.rows);
            rows = &rows[count_below(rows, end).max(1)..];
        }
    }

    /// The row's span id.
    pub fn span_id(&self, row: u32) -> Option<[u8; 8]> {
        self.chunk(row)?.span_id(row)
    }

    /// Nanoseconds from the start of the row's trace to the start of its span.
    pub fn start_in_trace(&self, row: u32) -> Option<u64> {
        self.chunk(row)?.start_in_trace(row)
    }

    /// How long the row's span lasts, in nanoseconds.
    pub fn duration(&self, row: u32) -> Option<u64> {
        self.chunk(row)?.duration(row)
    }

    /// The ordinal of the row's resource.
    pub fn resource(&self, row: u32) -> Option<u32> {
        self.chunk(row)?.resource(row)
    }

    /// The row's span kind as OTLP numbers it; unknown kinds are 0.
    pub fn kind(&self, row: u32) -> Option<u8> {
        self.chunk(row)?.kind(row)
    }

    /// The row's status code as OTLP numbers it; unknown codes are 0.
    pub fn status(&self, row: u32) -> Option<u8> {
        self.chunk(row)?.status(row)
    }

    /// Where the row's parent is. A server span that shares its id with a client span has the
    /// client span as its parent.
    pub fn parent(&self, row: u32) -> Option<Parent> {
        self.chunk(row)?.parent(row)
    }

    /// The id of the row's parent if that is elsewhere; `None` if it is not, or if whoever wrote
    /// the block left it out.
    pub fn absent_parent(&self, row: u32) -> Option<[u8; 8]> {
        self.chunk(row)?.absent_parent(row)
    }

    /// Like [`Columns::start_in_trace`], for many rows that are close to each other.
    pub(crate) fn starts_in_traces(&self) -> impl FnMut(u32) -> u64 {
        let (mut rows, mut chunk) = (0..0, None);
        move |row| {
            if !rows.contains(&row)
                && let Some(number) = self.pages.page_of_row(row)
            {
                let page = &self.pages.entries()[number];
                rows = page.first_row..page.first_row.saturating_add(page.rows);
                chunk = self.parts.chunk(number);
            }
            chunk.and_then(|chunk| chunk.start_in_trace(row)).unwrap_or(0)
        }
    }

    /// The values of a column for rows that ascend.
    fn each<T>(
        &self,
        rows: &[u32],
        column: fn(&ColumnChunk) -> &Column,
        value: impl Fn(u64) -> T,
    ) -> Vec<T> {
        let (mut rows, mut values) = (rows, Vec::with_capacity(rows.len()));
        let mut unpacked = Vec::new();
        while let Some(first) = rows.first() {
            let number = self.pages.page_of_row(*first).unwrap_or(0);
            let page = self.pages.entries().get(number);
            let end = page.map_or(u32::MAX, |page| page.first_row.saturating_add(page.rows));
            let (here, rest) = rows.split_at(count_below(rows, end).max(1));
            rows = rest;
            let Some(chunk) = self.parts.chunk(number) else {
                // Whoever asks does so again with the chunk, and never sees these.
                values.extend(here.iter().map(|_| value(0)));
                continue;
            };
            let column = column(chunk);
            if here.len() == column.len() {
                column.for_each_block(|block| values.extend(block.iter().map(|each| value(*each))));
            } else if here.len() * UNPACKED_SHARE >= column.len() {
                unpacked.clear();
                column.unpack(&mut unpacked);
                let at = |row: &u32| unpacked.get((row - chunk.first_row) as usize).copied();
                values.extend(here.iter().map(|row| value(at(row).unwrap_or(0))));
            } else {
                let at = |row: &u32| column.get(row - chunk.first_row).unwrap_or(0);
                values.extend(here.iter().map(|row| value(at(row))));
            }
        }
        values
    }

    /// Whether a narrow column of the whole block is less to read than the chunks of these rows.
    fn prefers_narrow(&self, rows: &[u32]) -> bool {
        self.parts.has_narrow && rows.len() > self.pages.entries().len() / NARROWER
    }

    /// The steps of ascending rows, unless their exact starts have to be read.
    pub(crate) fn steps(&self, rows: &[u32], grid: &Grid) -> Option<Vec<u32>> {
        let grid = Seconds::grid_of(grid).filter(|_| self.prefers_narrow(rows))?;
        Some(match self.parts.seconds() {
            Some(seconds) => seconds.steps(rows, &grid),
            None => vec![NO_STEP; rows.len()],
        })
    }

    /// Durations in nanoseconds of rows that ascend.
    pub(crate) fn durations(&self, rows: &[u32]) -> Vec<u64> {
        self.each(rows, |chunk| &chunk.durations, |value| value)
    }

    /// Ordinals of the resources of rows that ascend.
    pub(crate) fn resources(&self, rows: &[u32]) -> Vec<u32> {
        if self.prefers_narrow(rows) {
            return self
                .parts
                .row_resources()
                .map_or_else(|| vec![0; rows.len()], |all| all.of(rows));
        }
        self.each(rows, |chunk| &chunk.resources, |value| u32::try_from(value).unwrap_or(u32::MAX))
    }

    /// Kinds of rows that ascend.
    pub(crate) fn kinds(&self, rows: &[u32]) -> Vec<u32> {
        self.each(rows, |chunk| &chunk.kinds, |value| u32::try_from(value).unwrap_or(0))
    }

    /// Status codes of rows that ascend.
    pub(crate) fn statuses(&self, rows: &[u32]) -> Vec<u32> {
        self.each(rows, |chunk| &chunk.statuses, |value| u32::try_from(value).unwrap_or(0))
    }

    /// How many bytes the spans of rows that ascend take as OTLP: the mean of their pages.
    pub(crate) fn sizes(&self, rows: &[u32]) -> Vec<u64> {
        let (mut rest, mut sizes) = (rows, Vec::with_capacity(rows.len()));
        while let Some(first) = rest.first() {
            let page = self.pages.page_of_row(*first).and_then(|at| self.pages.entries().get(at));
            let end = page.map_or(u32::MAX, |page| page.first_row.saturating_add(page.rows));
            let size = page.map_or(0, |page| page.raw_length / page.rows.max(1));
            let here = rest.partition_point(|row| *row < end).max(1);
            sizes.resize(sizes.len() + here, u64::from(size));
            rest = &rest[here..];
        }
        sizes
    }

    /// Calls `visit` with every row and the duration of its span.
    pub(crate) fn for_each_duration(&self, mut visit: impl FnMut(u32, u64)) {
        for chunk in (0..self.pages.entries().len()).filter_map(|page| self.parts.chunk(page)) {
            chunk.durations.for_each(|at, duration| visit(chunk.first_row + at, duration));
        }
    }
}

#[cfg(test)]
mod tests {
    use clew_model::TraceId;

    use super::*;

    #[test]
    fn rows_come_back() {
        let rows = [
            (Parent::Root, 3u32),
            (Parent::Row(3), 4),
            (Parent::Row(7), 5),
            (Parent::Elsewhere, 6),
            (Parent::Row(3), 7),
        ];
        let mut writer = ColumnsWriter::default();
        for (parent, row) in rows {
            writer.push(
                row,
                &ColumnRow {
                    span_id: u64::from(row).to_be_bytes(),
                    start_in_trace: u64::from(row) * 10,
                    duration: u64::MAX - u64::from(row),
                    resource: row,
                    kind: 3,
                    status: 2,
                    parent,
                    absent_parent: (row == 6).then_some([9; 8]),
                },
            );
        }
        let mut bytes = Vec::new();
        writer.finish(&mut bytes);
        let entry = entry(5, &bytes);
        let columns = ColumnChunk::parse(&Bytes::from(bytes), &entry).unwrap();
        let mut unpacked = UnpackedRows::default();
        columns.unpack(&mut unpacked);
        for (parent, row) in rows {
            assert_eq!(columns.parent(row), Some(parent));
            assert_eq!(columns.span_id(row), Some(u64::from(row).to_be_bytes()));
            assert_eq!(columns.start_in_trace(row), Some(u64::from(row) * 10));
            assert_eq!(columns.duration(row), Some(u64::MAX - u64::from(row)));
            assert_eq!(columns.resource(row), Some(row));
            assert_eq!((columns.kind(row), columns.status(row)), (Some(3), Some(2)));
            let absent = (row == 6).then_some([9; 8]);
            assert_eq!(columns.absent_parent(row), absent);
            assert_eq!(unpacked.row(row).map(|row| row.absent_parent), Some(absent));
        }
        assert_eq!([columns.parent(8), columns.parent(2)], [None, None]);
    }

    #[test]
    fn columns_without_ids_of_absent_parents_are_read() {
        let mut writer = ColumnsWriter::default();
        writer.push(
            3,
            &ColumnRow {
                span_id: [1; 8],
                start_in_trace: 0,
                duration: 1,
                resource: 0,
                kind: 0,
                status: 0,
                parent: Parent::Elsewhere,
                absent_parent: None,
            },
        );
        let mut bytes = Vec::new();
        writer.finish(&mut bytes);
        // Earlier writers ended here.
        assert_eq!(bytes.pop(), Some(0));
        let columns = ColumnChunk::parse(&Bytes::from(bytes.clone()), &entry(1, &bytes)).unwrap();
        assert_eq!((columns.parent(3), columns.absent_parent(3)), (Some(Parent::Elsewhere), None));
        // A count without its rows and ids.
        bytes.push(1);
        assert!(ColumnChunk::parse(&Bytes::from(bytes.clone()), &entry(1, &bytes)).is_err());
    }

    fn entry(rows: u32, bytes: &[u8]) -> PageEntry {
        PageEntry {
            first_trace: TraceId([1; 16]),
            first_row: 3,
            rows,
            first_ordinal: 0,
            bytes: 0..0,
            columns: 0..bytes.len() as u64,
            raw_length: 0,
            crc32c: 0,
            columns_crc32c: crc32c::crc32c(bytes),
        }
    }
}
