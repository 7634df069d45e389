//! The key table of a block's index: every attribute key with statistics that avoid a scan of the
//! dictionary.
//!
//! Raw form: number of keys (varint); per key its scope (1 byte), flags (1 byte), name (length and
//! bytes), number of rows and of distinct terms (varints), and where the posting list of the rows
//! that have it begins and how long it is (varints; length 0: there is none, so take the union of
//! its terms); then for each of rare texts, rare integers and rare doubles, if its flag is set, how
//! many there are, and offset and length (varints) of the posting list of the texts' rows, or of
//! the columns of the numbers. The intrinsic keys come first in their fixed order, the others
//! sorted by (scope, name), among them intrinsic ones that only some have; the position is the
//! key's ordinal in terms.

use std::ops::Range;

use clew_model::wire::put_varint;

use crate::encoding::codec::{SectionReader, put_bytes, to_u32};
use crate::encoding::hash::hash64;
use crate::error::BlockError;
use crate::term::{KeyScope, code, intrinsic};

const SECTION: &str = "keys";
const FLAG_REPEATED: u8 = 1;
const FLAG_RARE_TEXTS: u8 = 2;
const FLAG_RARE_INTS: u8 = 4;
const FLAG_RARE_FLOATS: u8 = 8;
const FLAG_NESTING: u8 = 16;
const FLAG_ONLY_ROOTS: u8 = 32;

/// The count and location of a key's rare values, which are not in the dictionary.
#[derive(Debug, Clone, PartialEq, Default)]
pub(crate) struct RareValueSummary {
    /// The number of values or, for strings, of rows that have one.
    pub(crate) count: u32,
    /// For strings, the posting list of their rows. For numbers, two columns: the delta-encoded
    /// rows and the values.
    pub(crate) range: Range<usize>,
}

/// A key of a block.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct BlockKey {
    pub(crate) scope: KeyScope,
    pub(crate) name: Box<str>,
    /// A row may have this key more than once, in which case only one value counts.
    pub(crate) repeated: bool,
    /// See [`BlockOptions::nesting`](crate::BlockOptions::nesting).
    pub(crate) has_nesting: bool,
    /// For the key of spans without a parent ID: whether all of them are known to be roots.
    pub(crate) has_only_roots: bool,
    /// The number of rows with this key. May include rows that were dropped as duplicates.
    pub(crate) rows: u32,
    /// How many terms it has.
    pub(crate) terms: u32,
    /// The posting list of all rows with this key; empty if none was written.
    pub(crate) postings: Range<usize>,
    /// Texts that the locator finds.
    pub(crate) rare_texts: Option<RareValueSummary>,
    /// Integers in columns.
    pub(crate) rare_ints: Option<RareValueSummary>,
    /// Doubles in columns.
    pub(crate) rare_floats: Option<RareValueSummary>,
}

impl BlockKey {
    pub(crate) fn new(scope: KeyScope, name: &str) -> BlockKey {
        BlockKey {
            scope,
            name: name.into(),
            repeated: false,
            has_nesting: false,
            has_only_roots: false,
            rows: 0,
            terms: 0,
            postings: 0..0,
            rare_texts: None,
            rare_ints: None,
            rare_floats: None,
        }
    }

    /// The rare numbers of a type.
    pub(crate) fn rare_numbers(&self, type_code: u8) -> Option<&RareValueSummary> {
        match type_code {
            code::INT => self.rare_ints.as_ref(),
            code::FLOAT => self.rare_floats.as_ref(),
            _ => None,
        }
    }

    /// The hash that is mixed into the locator hashes of this key's rare strings.
    pub(crate) fn hash(&self) -> u64 {
        hash64(self.scope as u64, self.name.as_bytes())
    }

    fn flags(&self) -> u8 {
        let flag = |flag, set| if set { flag } else { 0 };
        flag(FLAG_REPEATED, self.repeated)
            | flag(FLAG_NESTING, self.has_nesting)
            | flag(FLAG_ONLY_ROOTS, self.has_only_roots)
            | flag(FLAG_RARE_TEXTS, self.rare_texts.is_some())
            | flag(FLAG_RARE_INTS, self.rare_ints.is_some())
            | flag(FLAG_RARE_FLOATS, self.rare_floats.is_some())
    }
}

/// Writes the raw table.
pub(crate) fn put_keys(keys: &[BlockKey]) -> Vec<u8> {
    let mut out = Vec::new();
    put_varint(&mut out, keys.len() as u64);
    for key in keys {
        out.push(key.scope as u8);
        out.push(key.flags());
        put_bytes(&mut out, key.name.as_bytes());
        put_varint(&mut out, u64::from(key.rows));
        put_varint(&mut out, u64::from(key.terms));
        put_range(&mut out, &key.postings);
        for rare in [&key.rare_texts, &key.rare_ints, &key.rare_floats].into_iter().flatten() {
            put_varint(&mut out, u64::from(rare.count));
            put_range(&mut out, &rare.range);
        }
    }
    out
}

fn put_range(out: &mut Vec<u8>, range: &Range<usize>) {
    put_varint(out, range.start as u64);
    put_varint(out, range.len() as u64);
}

fn read_range(reader: &mut SectionReader<'_>) -> Result<Range<usize>, BlockError> {
    let (start, length) = (reader.short_varint()?, reader.short_varint()?);
    let bounds = usize::try_from(start).ok().zip(usize::try_from(length).ok());
    let range = bounds.and_then(|(start, length)| Some(start..start.checked_add(length)?));
    range.ok_or_else(|| reader.corrupt("a number is too large"))
}

fn read_rare(reader: &mut SectionReader<'_>) -> Result<RareValueSummary, BlockError> {
    Ok(RareValueSummary { count: reader.varint_u32()?, range: read_range(reader)? })
}

#[derive(Debug, Clone)]
pub(crate) struct BlockKeys(Vec<BlockKey>);

impl BlockKeys {
    /// Reads the raw table.
    pub(crate) fn parse(raw: &[u8]) -> Result<BlockKeys, BlockError> {
        let mut reader = SectionReader::new(SECTION, raw);
        let count = reader.count(7)?;
        let mut keys = Vec::with_capacity(count);
        for _ in 0..count {
            let scope = KeyScope::from_code(reader.u8()?);
            let scope = scope.ok_or_else(|| reader.corrupt("a scope is unknown"))?;
            let flags = reader.u8()?;
            let name = reader.text()?.into();
            let (rows, terms) = (reader.varint_u32()?, reader.varint_u32()?);
            let postings = read_range(&mut reader)?;
            let mut rare = |flag| (flags & flag != 0).then(|| read_rare(&mut reader)).transpose();
            keys.push(BlockKey {
                scope,
                name,
                repeated: flags & FLAG_REPEATED != 0,
                has_nesting: flags & FLAG_NESTING != 0,
                has_only_roots: flags & FLAG_ONLY_ROOTS != 0,
                rows,
                terms,
                postings,
                rare_texts: rare(FLAG_RARE_TEXTS)?,
                rare_ints: rare(FLAG_RARE_INTS)?,
                rare_floats: rare(FLAG_RARE_FLOATS)?,
            });
        }
        reader.finish()?;
        let (fixed, sorted) = keys
            .split_at_checked(intrinsic::NAMES.len())
            .ok_or_else(|| reader.corrupt("intrinsic keys are missing"))?;
        let fixed_right = fixed
            .iter()
            .zip(intrinsic::NAMES)
            .all(|(key, name)| key.scope == KeyScope::Intrinsic && &*key.name == name);
        if !fixed_right || !sorted.is_sorted_by(|a, b| sort_key(a) < sort_key(b)) {
            return Err(reader.corrupt("its keys are not in order"));
        }
        Ok(BlockKeys(keys))
    }

    pub(crate) fn all(&self) -> &[BlockKey] {
        &self.0
    }

    pub(crate) fn get(&self, ordinal: u32) -> Option<&BlockKey> {
        self.0.get(ordinal as usize)
    }

    /// The ordinal of a key.
    pub(crate) fn find(&self, scope: KeyScope, name: &[u8]) -> Option<u32> {
        let fixed = intrinsic::NAMES.len();
        let (intrinsics, sorted) = self.0.split_at_checked(fixed)?;
        let is_fixed = |key: &BlockKey| scope == key.scope && key.name.as_bytes() == name;
        let at = match intrinsics.iter().position(is_fixed) {
            Some(at) => at,
            None => {
                fixed + sorted.binary_search_by(|key| sort_key(key).cmp(&(scope, name))).ok()?
            }
        };
        Some(to_u32(at))
    }
}

fn sort_key(key: &BlockKey) -> (KeyScope, &[u8]) {
    (key.scope, key.name.as_bytes())
}
