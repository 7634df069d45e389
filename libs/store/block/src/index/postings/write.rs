//! Writes posting lists, and packs them in frames.

use std::ops::Range;

use clew_model::wire::put_varint;

use super::read::is_dense;
use super::row_types::{RowTypes, UNTYPED};
use super::rows::{RowListEncoder, put_distances};
use crate::encoding::codec::{Compressor, to_u32};
use crate::error::BlockError;

/// A frame ends after the list that brings it to either size: as it is stored, or with the rows of its
/// types.
const FRAME_BYTES: usize = 16 << 10;
const EXPANDED_FRAME_BYTES: usize = 64 << 10;
const FRAME_LEVEL: i32 = 1;
const ROW_TYPES_LEVEL: i32 = 3;

/// A list names types if that makes it shorter by this many entries, and by a quarter. Otherwise, the
/// bytes that it saves are not worth reading the types of all rows.
const SAVED_ENTRIES_MIN: usize = 8;

/// Which sequence of lists a list belongs to. The dictionary needs those of terms without gaps.
#[derive(Debug, Clone, Copy)]
pub(crate) enum ListOwner {
    Term,
    Key,
    /// Is among the lists of keys, but never names types. A search for one rare value would have to read
    /// those of all rows, in addition to a single page.
    RareTexts,
}

impl ListOwner {
    const fn sequence(self) -> usize {
        match self {
            ListOwner::Term => 0,
            ListOwner::Key | ListOwner::RareTexts => 1,
        }
    }
}

/// Turns rows in any order into posting lists.
#[derive(Debug)]
pub(crate) struct PostingsWriter {
    rows: u32,
    encoder: RowListEncoder,
    /// `None` before format 4.
    types: Option<TypeCounter>,
    /// By [`ListOwner::sequence`].
    frames: [FrameWriter; 2],
    zstd: Compressor,
}

#[derive(Debug, Default)]
struct FrameWriter {
    /// The current frame, and where it begins in the content of all frames.
    open: Vec<u8>,
    start: usize,
    /// The size that its lists with types have as plain lists.
    expanded: usize,
    packed: Vec<u8>,
    /// The raw, packed and expanded length of each frame.
    lengths: Vec<[usize; 3]>,
}

impl FrameWriter {
    fn end_frame(&mut self, zstd: &mut Compressor, level: i32) -> Result<(), BlockError> {
        if !self.open.is_empty() {
            let packed = zstd.compress(&self.open, level)?;
            self.packed.extend_from_slice(&packed);
            self.lengths.push([self.open.len(), packed.len(), std::mem::take(&mut self.expanded)]);
            self.start += self.open.len();
            self.open.clear();
        }
        Ok(())
    }
}

/// Finds the types of which a list has all rows.
#[derive(Debug)]
struct TypeCounter {
    of_rows: Vec<u16>,
    types: Vec<TypeCount>,
    /// The type of each row of the current list, and the same without repeats.
    listed: Vec<u16>,
    touched: Vec<u16>,
}

#[derive(Debug, Clone, Copy, Default)]
struct TypeCount {
    rows: u32,
    /// How many of them the current list has.
    listed: u32,
    /// Whether any list names it.
    is_named: bool,
}

impl TypeCount {
    /// Naming a type with one row would save nothing.
    const fn is_whole(&self) -> bool {
        self.listed == self.rows && self.rows > 1
    }
}

impl TypeCounter {
    fn new(row_types: &[u32]) -> TypeCounter {
        let of_rows =
            Vec::from_iter(row_types.iter().map(|it| u16::try_from(*it).unwrap_or(UNTYPED)));
        let count = of_rows.iter().max().map_or(0, |last| usize::from(*last) + 1);
        let mut types = vec![TypeCount::default(); count];
        of_rows
            .iter()
            .filter(|it| **it != UNTYPED)
            .for_each(|it| types[usize::from(*it)].rows += 1);
        TypeCounter { of_rows, types, listed: Vec::new(), touched: Vec::new() }
    }

    /// Takes the rows of whole types out of a `list` without repeats, if that pays. Returns these types in ascending order,
    /// and the number of their rows.
    fn take_types(&mut self, list: &mut Vec<u32>) -> (Vec<u16>, u32) {
        let TypeCounter { of_rows, types, touched, listed } = self;
        // In a loop of their own, the cache misses of several rows overlap.
        listed.clear();
        listed.extend(list.iter().map(|row| of_rows[*row as usize]));
        for same in listed.chunk_by(|a, b| a == b) {
            let count = &mut types[usize::from(same[0])].listed;
            if *count == 0 {
                touched.push(same[0]);
            }
            *count += to_u32(same.len());
        }
        let count = |ordinal: &u16| types[usize::from(*ordinal)];
        let mut whole = Vec::from_iter(touched.iter().copied().filter(|it| count(it).is_whole()));
        let mut rows: u32 = whole.iter().map(|it| count(it).rows).sum();
        if rows as usize - whole.len() < SAVED_ENTRIES_MIN.max(list.len() / 4) {
            (whole, rows) = (Vec::new(), 0);
        } else if rows as usize == list.len() {
            list.clear();
        } else {
            let mut listed = listed.iter();
            list.retain(|_| listed.next().is_some_and(|ordinal| !count(ordinal).is_whole()));
        }
        whole.sort_unstable();
        whole.iter().for_each(|ordinal| types[usize::from(*ordinal)].is_named = true);
        touched.drain(..).for_each(|ordinal| types[usize::from(ordinal)].listed = 0);
        (whole, rows)
    }

    /// The stored form of the rows' types, if any list names one.
    fn finish(mut self) -> Option<Vec<u8>> {
        let is_named = |ordinal: &u16| self.types[usize::from(*ordinal)].is_named;
        self.of_rows.iter_mut().filter(|it| !is_named(it)).for_each(|it| *it = UNTYPED);
        self.types.iter().any(|it| it.is_named).then(|| RowTypes::encode(&self.of_rows))
    }
}

impl PostingsWriter {
    /// For a block with that many rows, and from format 4 on with the type of each.
    pub(crate) fn new(rows: u32, row_types: Option<&[u32]>) -> PostingsWriter {
        PostingsWriter {
            rows,
            encoder: RowListEncoder::new(rows),
            types: row_types.map(TypeCounter::new),
            frames: Default::default(),
            zstd: Compressor::default(),
        }
    }

    /// Appends the rows of `list`, which may be changed. The list of a term has no row twice.
    /// Returns how many distinct rows it has, and where they are among the lists of this owner.
    pub(crate) fn put(
        &mut self,
        owner: ListOwner,
        list: &mut Vec<u32>,
    ) -> Result<(u32, Range<usize>), BlockError> {
        let start = self.position(owner);
        let frames = &mut self.frames[owner.sequence()];
        let mut count = 0;
        if let Some(counter) = &mut self.types {
            if matches!(owner, ListOwner::Key) {
                self.encoder.sort(list);
            }
            let types;
            (types, count) = match owner {
                ListOwner::Term | ListOwner::Key if list.len() > SAVED_ENTRIES_MIN => {
                    counter.take_types(list)
                }
                _ => (Vec::new(), 0),
            };
            put_varint(&mut frames.open, types.len() as u64);
            if !types.is_empty() {
                put_distances(&mut frames.open, types.into_iter().map(u32::from));
                put_varint(&mut frames.open, list.len() as u64);
                let all = count + to_u32(list.len());
                let bytes = if is_dense(all, self.rows) { self.rows / 8 } else { 2 * all };
                frames.expanded += bytes as usize;
            }
        }
        count += self.encoder.put(list, &mut frames.open)?;
        if frames.open.len() >= FRAME_BYTES || frames.expanded >= EXPANDED_FRAME_BYTES {
            frames.end_frame(&mut self.zstd, FRAME_LEVEL)?;
        }
        Ok((count, start..self.position(owner)))
    }

    /// The raw offset at which the next list of this owner will begin. The lists of keys follow those of
    /// terms.
    pub(crate) const fn position(&self, owner: ListOwner) -> usize {
        let frames = &self.frames[owner.sequence()];
        frames.start + frames.open.len()
    }

    /// Returns the section and its directory.
    pub(crate) fn finish(mut self) -> Result<(Vec<u8>, Vec<u8>), BlockError> {
        let [mut terms, mut keys] = self.frames;
        terms.end_frame(&mut self.zstd, FRAME_LEVEL)?;
        keys.end_frame(&mut self.zstd, FRAME_LEVEL)?;
        let lengths_each = if self.types.is_some() { 3 } else { 2 };
        keys.open = self.types.and_then(TypeCounter::finish).unwrap_or_default();
        keys.end_frame(&mut self.zstd, ROW_TYPES_LEVEL)?;
        let mut out = terms.packed;
        out.append(&mut keys.packed);
        let start = out.len();
        let (mut directory, mut at) = (Vec::new(), 0);
        for lengths @ [_, packed, _] in terms.lengths.into_iter().chain(keys.lengths) {
            let crc32c = crc32c::crc32c(&out[at..at + packed]);
            at += packed;
            for out in [&mut out, &mut directory] {
                lengths[..lengths_each].iter().for_each(|length| put_varint(out, *length as u64));
            }
            directory.extend_from_slice(&crc32c.to_le_bytes());
        }
        let length = to_u32(out.len() - start);
        out.extend_from_slice(&length.to_le_bytes());
        Ok((out, directory))
    }
}
