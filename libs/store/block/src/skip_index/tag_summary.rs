//! The tag summary of a value index: the names of attributes, and the values of fields that have few,
//! each with the blocks that have it. So it answers for any subset of its blocks.
//!
//! Stored form: the version (1 byte), the directory as a frame, and a frame for each field whose values
//! are listed. A *frame* is its packed and raw length and the CRC-32C of its packed bytes (4 bytes each),
//! and then these bytes (zstd).
//!
//! - The directory: the digests of the blocks (a count, then 8 bytes each); the fields (a count; for
//!   each: scope (1 byte), name (text), blocks, and the length of its frame, or 0).
//! - The frame of a field: a count; for each value: type code and bytes of its term (bytes), blocks.
//! - Blocks are runs of ordinals: a count; for each run: the distance from the previous one, its length.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use clew_model::wire::put_varint;
use clew_traceql::plan::{AttributeScope, ScopedField};
use clew_traceql::value::Static;

use super::terms::indexed_field;
use crate::encoding::codec::{
    Compressor, Decompressor, SectionReader, put_bytes, to_u32, verify_checksum,
};
use crate::error::BlockError;
use crate::term::{DecodedTerm, decode};

const SECTION: &str = "tag summary";
const VERSION: u8 = 1;
const FRAME_HEADER_BYTES: usize = 12;
const ZSTD_LEVEL: i32 = 1;

/// The values of a field are listed unless it has more.
pub(super) const FIELD_VALUES_MAX: usize = 10_000;

/// A summary lists at most this many values in all. The fields with the most go first.
const VALUES_MAX: usize = 200_000;

/// A summary takes no further blocks if it would have more fields.
const FIELDS_MAX: usize = 32 << 10;

/// The position of a scope is its code. Intrinsics have none.
const SCOPES: [Option<AttributeScope>; 6] = {
    use AttributeScope::{Event, Instrumentation, Link, Resource, Span};
    [None, Some(Span), Some(Resource), Some(Event), Some(Link), Some(Instrumentation)]
};

/// The scope and the name of a field.
pub(super) type TagField = (Option<AttributeScope>, Box<str>);

/// Ordinals of blocks, as ascending runs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct BlockRuns(Vec<Range<u32>>);

impl BlockRuns {
    /// Appends the runs of `other`. Its ordinal `n` becomes `ranks[n]`, unless the next has the same rank.
    fn append(&mut self, other: &BlockRuns, ranks: &[u32]) {
        for run in other.renumbered(ranks) {
            match self.0.last_mut().filter(|last| last.end == run.start) {
                Some(last) => last.end = run.end,
                None => self.0.push(run),
            }
        }
    }

    fn renumbered(&self, ranks: &[u32]) -> impl Iterator<Item = Range<u32>> {
        let renumber = |run: &Range<u32>| ranks[run.start as usize]..ranks[run.end as usize];
        self.0.iter().map(renumber).filter(|run| !run.is_empty())
    }

    fn has_any(&self, ranks: &[u32]) -> bool {
        self.renumbered(ranks).next().is_some()
    }

    fn put(&self, out: &mut Vec<u8>) {
        put_varint(out, self.0.len() as u64);
        let mut end = 0;
        for run in &self.0 {
            put_varint(out, (run.start - end).into());
            put_varint(out, (run.end - run.start).into());
            end = run.end;
        }
    }

    fn read(reader: &mut SectionReader<'_>, blocks: usize) -> Result<BlockRuns, BlockError> {
        let (mut runs, mut end) = (Vec::new(), 0u32);
        for _ in 0..reader.count(2)? {
            let start = end.saturating_add(reader.varint_u32()?);
            end = start.saturating_add(reader.varint_u32()?);
            runs.push(start..end);
        }
        match end as usize <= blocks {
            true => Ok(BlockRuns(runs)),
            false => Err(reader.corrupt("it names an unknown block")),
        }
    }
}

/// For each block and for the end, `first` plus the number of selected blocks before it.
fn ranks(first: u32, blocks: &[u64], is_selected: impl Fn(u64) -> bool) -> Vec<u32> {
    let mut ranks = vec![first];
    for (at, digest) in blocks.iter().enumerate() {
        ranks.push(ranks[at] + u32::from(is_selected(*digest)));
    }
    ranks
}

fn put_frame(out: &mut Vec<u8>, raw: &[u8], zstd: &mut Compressor) -> Result<(), BlockError> {
    let packed = zstd.compress(raw, ZSTD_LEVEL)?;
    let header = [to_u32(packed.len()), to_u32(raw.len()), crc32c::crc32c(&packed)];
    out.extend(header.into_iter().flat_map(u32::to_le_bytes).chain(packed));
    Ok(())
}

fn read_frame(bytes: &[u8]) -> Result<Bytes, BlockError> {
    let mut reader = SectionReader::new(SECTION, bytes);
    let (length, raw_length, checksum) = (reader.u32()?, reader.u32()?, reader.u32()?);
    let packed = reader.take(length as usize)?;
    verify_checksum(SECTION, packed, checksum)?;
    Decompressor::default().decompress(SECTION, packed, raw_length as usize)
}

/// The blocks of each value, which is the type code and the bytes of a term.
type FieldValues = BTreeMap<Box<[u8]>, BlockRuns>;

/// A summary in memory, which can be merged with others.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct TagSummary {
    blocks: Vec<u64>,
    /// The blocks with each field, and its values if they are listed.
    fields: BTreeMap<TagField, (BlockRuns, Option<FieldValues>)>,
}

impl TagSummary {
    pub(super) fn of_block(
        digest: u64,
        fields: impl Iterator<Item = (TagField, Option<impl IntoIterator<Item = Box<[u8]>>>)>,
    ) -> TagSummary {
        let only = || BlockRuns(Vec::from_iter(std::iter::once(0..1)));
        let fields = fields.map(|(field, values)| {
            let values = values.map(|all| all.into_iter().map(|it| (it, only())).collect());
            (field, (only(), values))
        });
        TagSummary { blocks: vec![digest], fields: fields.collect() }
    }

    /// # Errors
    /// As [`TagDirectory::parse`].
    pub fn parse(bytes: &[u8]) -> Result<TagSummary, BlockError> {
        let TagDirectory { blocks, fields: stored } = TagDirectory::parse(bytes)?;
        let mut fields = BTreeMap::new();
        for (field, (runs, frame)) in stored {
            let rest = |frame: Range<u64>| bytes.get(usize::try_from(frame.start).ok()?..);
            let values = frame.map(|it| read_values(rest(it).unwrap_or_default(), blocks.len()));
            fields.insert(field, (runs, values.transpose()?));
        }
        Ok(TagSummary { blocks, fields })
    }

    /// Adds some blocks of another summary, with what they have.
    pub fn append(&mut self, other: TagSummary, is_kept: impl Fn(u64) -> bool) {
        let new_fields = other.fields.keys().filter(|field| !self.fields.contains_key(*field));
        if self.fields.len() + new_fields.count() > FIELDS_MAX {
            return;
        }
        let ranks = &ranks(to_u32(self.blocks.len()), &other.blocks, &is_kept);
        self.blocks.extend(other.blocks.into_iter().filter(|digest| is_kept(*digest)));
        for (field, (runs, values)) in other.fields.into_iter().filter(|it| it.1.0.has_any(ranks)) {
            let empty = || (BlockRuns::default(), Some(FieldValues::new()));
            let (own_runs, own_values) = self.fields.entry(field).or_insert_with(empty);
            own_runs.append(&runs, ranks);
            let merged = own_values.take().zip(values).map(|(mut own, values)| {
                for (value, runs) in values.into_iter().filter(|(_, runs)| runs.has_any(ranks)) {
                    own.entry(value).or_default().append(&runs, ranks);
                }
                own
            });
            *own_values = merged.filter(|all| all.len() <= FIELD_VALUES_MAX);
        }
        let mut lists = Vec::from_iter(self.fields.values_mut().map(|(_, values)| values));
        let count = |values: &Option<FieldValues>| values.as_ref().map_or(0, BTreeMap::len);
        lists.sort_by_key(|values| count(values));
        let mut total = 0;
        for values in lists {
            total += count(values);
            values.take_if(|_| total > VALUES_MAX);
        }
    }

    /// # Errors
    /// [`BlockError::Engine`] if the compressor fails.
    pub fn encode(&self) -> Result<Vec<u8>, BlockError> {
        let (mut directory, mut frames, mut zstd) = (Vec::new(), Vec::new(), Compressor::default());
        put_varint(&mut directory, self.blocks.len() as u64);
        directory.extend(self.blocks.iter().flat_map(|digest| digest.to_le_bytes()));
        put_varint(&mut directory, self.fields.len() as u64);
        for ((scope, name), (runs, values)) in &self.fields {
            let start = frames.len();
            if let Some(values) = values {
                let mut raw = Vec::new();
                put_varint(&mut raw, values.len() as u64);
                for (value, runs) in values {
                    put_bytes(&mut raw, value);
                    runs.put(&mut raw);
                }
                put_frame(&mut frames, &raw, &mut zstd)?;
            }
            directory.extend((0u8..).zip(SCOPES).find(|of| of.1 == *scope).map(|of| of.0));
            put_bytes(&mut directory, name.as_bytes());
            runs.put(&mut directory);
            put_varint(&mut directory, (frames.len() - start) as u64);
        }
        let mut out = vec![VERSION];
        put_frame(&mut out, &directory, &mut zstd)?;
        out.extend(frames);
        Ok(out)
    }
}

fn read_values(frame: &[u8], blocks: usize) -> Result<FieldValues, BlockError> {
    let raw = read_frame(frame)?;
    let mut reader = SectionReader::new(SECTION, &raw);
    let count = reader.count(2)?;
    let read = |_| Ok((reader.bytes()?.into(), BlockRuns::read(&mut reader, blocks)?));
    (0..count).map(read).collect()
}

/// What a summary knows of the values that a field has in some blocks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SummarisedValues {
    /// None of them has the field.
    Absent,
    /// They have to be read from the blocks.
    Unlisted,
    /// They are in these bytes of the summary.
    Listed(Range<u64>),
}

/// The beginning of a stored summary. Its methods answer for the selected ones of its blocks.
#[derive(Debug)]
pub struct TagDirectory {
    blocks: Vec<u64>,
    fields: BTreeMap<TagField, (BlockRuns, Option<Range<u64>>)>,
}

impl TagDirectory {
    /// How many bytes [`TagDirectory::parse`] needs of the summary that begins like this.
    pub fn length(start: &[u8]) -> Option<usize> {
        let length = u32::from_le_bytes(*start.get(1..)?.first_chunk()?);
        (length as usize).checked_add(1 + FRAME_HEADER_BYTES)
    }

    /// # Errors
    /// [`BlockError::Corrupt`], or [`BlockError::UnsupportedVersion`] if it is from a later release.
    pub fn parse(start: &[u8]) -> Result<TagDirectory, BlockError> {
        let raw = read_frame(start.get(1..).unwrap_or_default())?;
        if let Some(version) = start.first().filter(|version| **version != VERSION) {
            return Err(BlockError::UnsupportedVersion { version: (*version).into() });
        }
        let mut reader = SectionReader::new(SECTION, &raw);
        let blocks: Vec<u64> =
            (0..reader.count(8)?).map(|_| reader.u64()).collect::<Result<_, _>>()?;
        let (mut fields, mut end) =
            (BTreeMap::new(), TagDirectory::length(start).unwrap_or(0) as u64);
        for _ in 0..reader.count(4)? {
            let scope = SCOPES.get(usize::from(reader.u8()?));
            let scope = *scope.ok_or_else(|| reader.corrupt("a scope is unknown"))?;
            let (name, runs) = (reader.text()?, BlockRuns::read(&mut reader, blocks.len())?);
            let frame = end..end + u64::from(reader.varint_u32()?);
            end = frame.end;
            fields.insert((scope, name.into()), (runs, (!frame.is_empty()).then_some(frame)));
        }
        reader.finish()?;
        Ok(TagDirectory { blocks, fields })
    }

    /// Whether summaries have the values of such a field.
    pub fn supports(field: &ScopedField) -> bool {
        indexed_field(field).is_some()
    }

    /// The digests of the summarised blocks.
    pub fn blocks(&self) -> &[u64] {
        &self.blocks
    }

    pub fn names(&self, is_selected: impl Fn(u64) -> bool) -> Vec<(AttributeScope, String)> {
        let ranks = ranks(0, &self.blocks, is_selected);
        let present = self.fields.iter().filter(|(_, (runs, _))| runs.has_any(&ranks));
        present.filter_map(|((scope, name), _)| Some(((*scope)?, name.to_string()))).collect()
    }

    pub fn find(&self, field: &ScopedField, is_selected: impl Fn(u64) -> bool) -> SummarisedValues {
        let Some((scope, name)) = indexed_field(field) else { return SummarisedValues::Unlisted };
        let ranks = ranks(0, &self.blocks, is_selected);
        match self.fields.get(&(scope, name.into())).filter(|(runs, _)| runs.has_any(&ranks)) {
            None => SummarisedValues::Absent,
            Some((_, None)) => SummarisedValues::Unlisted,
            Some((_, Some(frame))) => SummarisedValues::Listed(frame.clone()),
        }
    }

    /// Reads the bytes of [`SummarisedValues::Listed`].
    ///
    /// # Errors
    /// [`BlockError::Corrupt`].
    pub fn values(
        &self,
        frame: &[u8],
        is_selected: impl Fn(u64) -> bool,
    ) -> Result<Vec<Static>, BlockError> {
        let (ranks, mut values) = (ranks(0, &self.blocks, is_selected), Vec::new());
        for (term, runs) in read_values(frame, self.blocks.len())? {
            match term.split_first().and_then(|(code, bytes)| decode(*code, bytes)) {
                Some(DecodedTerm::Value(value)) => {
                    values.extend(runs.has_any(&ranks).then_some(value))
                }
                _ => return Err(BlockError::corrupt(SECTION, "a term is not a value")),
            }
        }
        Ok(values)
    }

    pub fn memory_bytes(&self) -> usize {
        let field = |((_, name), (runs, _)): (&TagField, &(BlockRuns, _))| {
            2 * size_of::<TagField>() + name.len() + size_of_val(runs.0.as_slice())
        };
        size_of_val(self.blocks.as_slice()) + self.fields.iter().map(field).sum::<usize>()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;
    use crate::term::code;

    fn of_block(digest: u64, values: impl IntoIterator<Item = String>) -> TagSummary {
        let terms =
            values.into_iter().map(|text| [&[code::STRING], text.as_bytes()].concat().into());
        let terms = Vec::from_iter(terms);
        let field =
            (!terms.is_empty()).then(|| ((Some(AttributeScope::Span), "a".into()), Some(terms)));
        TagSummary::of_block(digest, field.into_iter())
    }

    fn field() -> ScopedField {
        ScopedField::Attribute(AttributeScope::Span, "a".into())
    }

    proptest! {
        #[test]
        fn merged_summaries_have_the_values_of_any_blocks(
            blocks in prop::collection::vec(prop::collection::btree_set("[a-d]", 0..3), 0..8),
            kept: u8,
            selected: u8,
        ) {
            let (mut all, mut merged) = (TagSummary::default(), TagSummary::default());
            (0..).zip(&blocks).for_each(|(at, own)| all.append(of_block(at, own.clone()), |_| true));
            merged.append(TagSummary::parse(&all.encode().unwrap()).unwrap(), |at| kept >> at & 1 == 1);
            let (bytes, is_selected) = (merged.encode().unwrap(), |at: u64| selected >> at & 1 == 1);
            let directory = TagDirectory::parse(&bytes[..TagDirectory::length(&bytes).unwrap()]).unwrap();
            let found = match directory.find(&field(), is_selected) {
                SummarisedValues::Listed(frame) => {
                    let frame = &bytes[frame.start.try_into().unwrap()..frame.end.try_into().unwrap()];
                    directory.values(frame, is_selected).unwrap()
                }
                _ => Vec::new(),
            };
            let wanted = (0..).zip(&blocks).filter(|(at, _)| (kept & selected) >> at & 1 == 1);
            let wanted = BTreeSet::from_iter(wanted.flat_map(|(_, values): (u8, _)| values));
            prop_assert_eq!(directory.names(is_selected).len(), wanted.len().min(1));
            prop_assert_eq!(found, Vec::from_iter(wanted.into_iter().map(|it| Static::string(it))));
        }
    }

    #[test]
    fn a_field_with_too_many_values_keeps_only_its_name() {
        let mut summary = TagSummary::default();
        for block in 0..3 {
            let values = (0..FIELD_VALUES_MAX / 2).map(|number| format!("{block}-{number}"));
            summary.append(of_block(block, values), |_| true);
        }
        let directory = TagDirectory::parse(&summary.encode().unwrap()).unwrap();
        assert_eq!(directory.find(&field(), |_| true), SummarisedValues::Unlisted);
        assert_eq!(directory.names(|block| block == 2), [(AttributeScope::Span, "a".to_owned())]);
    }

    #[test]
    fn a_damaged_summary_is_refused() {
        let bytes = of_block(1, ["x".to_owned()]).encode().unwrap();
        for at in 0..bytes.len() {
            let mut damaged = bytes.clone();
            damaged[at] ^= 1;
            assert!(
                TagSummary::parse(&damaged).is_err() && TagSummary::parse(&bytes[..at]).is_err()
            );
        }
    }
}
