//! Writes the attribute index from terms that are already interned: each key's terms are sorted by
//! value, each term's rows are renumbered, and both go straight into the dictionary and the posting
//! lists. No document is ever built.

use clew_model::trace::{ResourceRecord, ScopeRecord};

use super::PREFIX_BYTES;
use super::dictionary::{DictionaryWriter, PostingsRange};
use super::keys::{BlockKey, RareValueSummary};
use super::links::put_links;
use super::locator::{LocatorChunks, LocatorWriter};
use super::postings::{ListOwner, PostingsWriter};
use crate::encoding::bitpacking::put_column;
use crate::encoding::codec::{put_bytes, to_u32};
use crate::encoding::hash::hash64;
use crate::error::BlockError;
use crate::format::footer::FormatVersion;
use crate::format::page_entry::PageEntry;
use crate::format::records::{InternedRecord, RecordInterner};
use crate::lookup::stored_terms::StoredTerms;
use crate::term::store::{KeyEntry, RareValues, TermStore};
use crate::term::{KeyScope, NESTED_TEXT, SEVERAL_EVENTS, code, intrinsic, long_string_hash};
use crate::text::{TextIndexWriter, TextSections};

/// Keys with more terms than this get a posting list of their own.
const UNITED_TERMS_MAX: u32 = 32;

/// In a key with more terms than this, all numbers are rare, and so are strings that occur in only
/// one page.
const COMMON_TERMS_MAX: usize = 1024;

/// Marks a row that is not in the block.
pub(crate) const DROPPED: u32 = u32::MAX;

/// A term store with the mapping from its rows to those of the block.
pub(crate) struct MappedTermStore<'a> {
    pub(crate) terms: &'a TermStore,
    /// The block's row for each row of the store, or [`DROPPED`]; `None` if they are the same.
    pub(crate) renumbered: Option<&'a [u32]>,
    /// Rows at or above this limit are ignored.
    pub(crate) rows_max: u32,
}

impl MappedTermStore<'_> {
    /// The block's row for a row of the store.
    #[inline]
    pub(crate) fn block_row(&self, row: u32) -> Option<u32> {
        match self.renumbered {
            None => Some(row),
            Some(renumbered) => renumbered.get(row as usize).copied().filter(|row| *row != DROPPED),
        }
    }
}

/// Its terms have the rows of the store, not those of the block.
impl StoredTerms for MappedTermStore<'_> {
    fn terms(&self) -> &TermStore {
        self.terms
    }

    fn rows_max(&self) -> u32 {
        self.rows_max
    }
}

/// The sections of an index.
pub(crate) struct IndexSections {
    pub(crate) dictionary: Vec<u8>,
    pub(crate) postings: Vec<u8>,
    pub(crate) locator: Vec<u8>,
    pub(crate) numbers: Vec<u8>,
    pub(crate) links: Vec<u8>,
    /// Offsets and checksums of the postings frames and locator chunks.
    pub(crate) directory: Vec<u8>,
    pub(crate) keys: Vec<BlockKey>,
    pub(crate) text: Option<TextSections>,
}

/// A key in one of the stores.
type StoreKeyRef<'a> = (usize, &'a KeyEntry);

/// A term in one of the stores, with its sort key.
struct StoreTermRef<'a> {
    code: u8,
    value: &'a [u8],
    store: usize,
    term: u32,
}

/// Writes the index of the rows that lie in `pages`.
pub(crate) fn write_index(
    stores: &[MappedTermStore<'_>],
    resources: &RecordInterner<ResourceRecord>,
    scopes: &RecordInterner<ScopeRecord>,
    pages: &[PageEntry],
    row_types: Option<Vec<u32>>,
    text: Option<TextIndexWriter>,
    has_nesting: bool,
) -> Result<IndexSections, BlockError> {
    let version = if row_types.is_some() { FormatVersion::V4 } else { FormatVersion::V3 };
    let mut writer = IndexWriter::new(version, pages, row_types, text)?;
    for (ordinal, name) in (0..).zip(intrinsic::NAMES) {
        writer.begin_key(KeyScope::Intrinsic, name);
        match ordinal {
            intrinsic::RESOURCE => writer.put_records(resources.entries())?,
            intrinsic::SCOPE => writer.put_records(scopes.entries())?,
            _ => {
                let store_keys: Vec<StoreKeyRef<'_>> = stores
                    .iter()
                    .enumerate()
                    .filter_map(|(at, store)| Some((at, store.terms.keys().get(ordinal as usize)?)))
                    .collect();
                writer.put_key(stores, &store_keys)?;
            }
        }
        writer.end_key(true);
    }
    let mut keys: Vec<(KeyScope, &[u8], StoreKeyRef<'_>)> = Vec::new();
    for (at, store) in stores.iter().enumerate() {
        for key in store.terms.keys().iter().skip(intrinsic::NAMES.len()) {
            if key.first_row < store.rows_max {
                keys.push((key.scope, store.terms.key_name(key), (at, key)));
            }
        }
    }
    keys.sort_unstable_by_key(|(scope, name, (store, _))| (*scope, *name, *store));
    for same in keys.chunk_by(|a, b| (a.0, a.1) == (b.0, b.1)) {
        let Some((scope, name, _)) = same.first() else { continue };
        let Ok(name) = std::str::from_utf8(name) else { continue };
        if !has_nesting
            && *scope == KeyScope::Intrinsic
            && [NESTED_TEXT, SEVERAL_EVENTS].contains(&name)
        {
            continue;
        }
        let store_keys: Vec<StoreKeyRef<'_>> =
            same.iter().map(|(_, _, store_key)| *store_key).collect();
        writer.begin_key(*scope, name);
        writer.put_key(stores, &store_keys)?;
        writer.end_key(false);
    }
    writer.keys.iter_mut().for_each(|key| key.has_nesting = has_nesting);
    let linked = |store: &MappedTermStore<'_>| {
        let links = store.terms.links().below(store.rows_max);
        links.filter_map(|(row, hash)| Some((store.block_row(row)?, hash))).collect::<Vec<_>>()
    };
    writer.finish(put_links(stores.iter().flat_map(linked).collect(), version))
}

struct IndexWriter {
    version: FormatVersion,
    dictionary: DictionaryWriter,
    postings: PostingsWriter,
    keys: Vec<BlockKey>,
    /// The current dictionary key; its first bytes are the attribute key's ordinal.
    term: Vec<u8>,
    /// The rows of the current term.
    rows: Vec<u32>,
    /// The rows of all values of the current key, if it gets a list of its own.
    key_rows: Vec<u32>,
    /// The hash of the current key.
    key_hash: u64,
    /// The page of each row.
    row_pages: Vec<u32>,
    pages: u32,
    locator: LocatorWriter,
    numbers: Vec<u8>,
    text: Option<TextIndexWriter>,
}

impl IndexWriter {
    fn new(
        version: FormatVersion,
        pages: &[PageEntry],
        row_types: Option<Vec<u32>>,
        text: Option<TextIndexWriter>,
    ) -> Result<IndexWriter, BlockError> {
        let mut row_pages = Vec::new();
        for (page, entry) in (0u32..).zip(pages) {
            row_pages.resize(row_pages.len() + entry.rows as usize, page);
        }
        let rows = to_u32(row_pages.len());
        Ok(IndexWriter {
            version,
            text,
            key_hash: 0,
            row_pages,
            pages: to_u32(pages.len()),
            locator: LocatorWriter::new(version),
            numbers: Vec::new(),
            dictionary: DictionaryWriter::new(),
            postings: PostingsWriter::new(rows, row_types.as_deref()),
            keys: Vec::new(),
            term: Vec::new(),
            rows: Vec::new(),
            key_rows: Vec::new(),
        })
    }

    fn begin_key(&mut self, scope: KeyScope, name: &str) {
        self.term.clear();
        self.term.extend_from_slice(&to_u32(self.keys.len()).to_be_bytes());
        self.key_rows.clear();
        let key = BlockKey::new(scope, name);
        self.key_hash = key.hash();
        self.keys.push(key);
    }

    /// Writes the terms of a key from all stores that have it.
    fn put_key(
        &mut self,
        stores: &[MappedTermStore<'_>],
        store_keys: &[StoreKeyRef<'_>],
    ) -> Result<(), BlockError> {
        let mut terms: Vec<StoreTermRef<'_>> = Vec::new();
        for (at, key) in store_keys {
            let store = stores[*at].terms;
            terms.extend(key.terms.iter().map(|&term| {
                let entry = store.term(term);
                StoreTermRef { code: entry.code, value: store.value(entry), store: *at, term }
            }));
            if let Some(entry) = self.keys.last_mut() {
                entry.repeated |= key.repeated;
            }
        }
        let has_rare = |values: fn(&KeyEntry) -> &RareValues| {
            store_keys.iter().any(|(_, key)| !values(key).rows.is_empty())
        };
        let many = terms.len() > COMMON_TERMS_MAX;
        let rare_texts = many || has_rare(|key| &key.rare_texts);
        let rare_long_texts = rare_texts && self.version >= FormatVersion::V4;
        let rare_ints = many || has_rare(|key| &key.rare_ints);
        let rare_floats = many || has_rare(|key| &key.rare_floats);
        let unite =
            terms.len() > UNITED_TERMS_MAX as usize || rare_texts || rare_ints || rare_floats;
        if rare_ints {
            let rare = self.put_numbers(stores, store_keys, code::INT, &mut terms);
            self.update_key(|key| key.rare_ints = rare);
        }
        if rare_floats {
            let rare = self.put_numbers(stores, store_keys, code::FLOAT, &mut terms);
            self.update_key(|key| key.rare_floats = rare);
        }
        terms.sort_unstable_by(|a, b| (a.code, a.value, a.store).cmp(&(b.code, b.value, b.store)));
        let mut rare = Vec::new();
        for same in terms.chunk_by(|a, b| (a.code, a.value) == (b.code, b.value)) {
            let Some(first) = same.first() else { continue };
            let mut rows = std::mem::take(&mut self.rows);
            rows.clear();
            for term in same {
                let store = &stores[term.store];
                let store_rows = store.terms.term(term.term).postings.rows(store.rows_max);
                rows.extend(store_rows.iter().filter_map(|row| store.block_row(*row)));
            }
            if unite {
                self.key_rows.extend_from_slice(&rows);
            }
            match self.common_page(&rows) {
                Some(page) if rare_texts && first.code == code::STRING => {
                    self.add_to_locator(hash64(0, first.value), page);
                    if let Some(text) = &mut self.text {
                        text.add_text(first.value, &rows);
                    }
                    rare.append(&mut rows);
                }
                // Its template is among the stored ones.
                Some(page) if rare_long_texts && first.code == code::LONG_STRING => {
                    self.add_to_locator(long_string_hash(first.value), page);
                    rare.append(&mut rows);
                }
                _ => self.put_term(first.code, first.value, &mut rows)?,
            }
            self.rows = rows;
        }
        self.put_rare_texts(stores, store_keys, rare)?;
        if let Some(text) = &mut self.text {
            store_keys.iter().for_each(|(at, key)| text.add_stored_texts(&stores[*at], key));
            text.end_key(to_u32(self.keys.len() - 1))?;
        }
        if unite { self.put_key_rows() } else { Ok(()) }
    }

    /// Adds a key's rare strings to the locator, and writes the posting list of their rows. `rows`
    /// has those collected so far.
    fn put_rare_texts(
        &mut self,
        stores: &[MappedTermStore<'_>],
        store_keys: &[StoreKeyRef<'_>],
        mut rows: Vec<u32>,
    ) -> Result<(), BlockError> {
        for (at, key) in store_keys {
            let store = &stores[*at];
            for (row, hash) in key.rare_texts.below(store.rows_max) {
                let Some(row) = store.block_row(row) else { continue };
                self.add_to_locator(hash, self.row_pages[row as usize]);
                self.key_rows.push(row);
                rows.push(row);
            }
        }
        if !rows.is_empty() {
            let (count, range) = self.postings.put(ListOwner::RareTexts, &mut rows)?;
            self.update_key(|key| key.rare_texts = Some(RareValueSummary { count, range }));
        }
        Ok(())
    }

    /// Writes the numbers of a type as columns and takes their terms out of `terms`.
    fn put_numbers<'t>(
        &mut self,
        stores: &[MappedTermStore<'t>],
        store_keys: &[StoreKeyRef<'_>],
        type_code: u8,
        terms: &mut Vec<StoreTermRef<'t>>,
    ) -> Option<RareValueSummary> {
        let mut numbers: Vec<(u32, u64)> = Vec::new();
        for (at, key) in store_keys {
            let store = &stores[*at];
            let rare = key.rare_numbers(type_code).into_iter();
            let rare = rare.flat_map(|rare| rare.below(store.rows_max));
            numbers.extend(rare.filter_map(|(row, value)| Some((store.block_row(row)?, value))));
        }
        for term in terms.iter().filter(|term| term.code == type_code) {
            let Ok(value) = term.value.try_into() else { continue };
            let (value, store) = (u64::from_be_bytes(value), &stores[term.store]);
            let rows = store.terms.term(term.term).postings.rows(store.rows_max);
            let rows = rows.iter().filter_map(|row| store.block_row(*row));
            numbers.extend(rows.map(|row| (row, value)));
        }
        terms.retain(|term| term.code != type_code);
        if numbers.is_empty() {
            return None;
        }
        numbers.sort_unstable_by_key(|(row, value)| u128::from(*row) << 64 | u128::from(*value));
        // A row lists each distinct value only once.
        numbers.dedup();
        self.key_rows.extend(numbers.iter().map(|(row, _)| *row));
        let mut before = 0;
        let distance =
            |(row, _): &(u32, u64)| u64::from(row - std::mem::replace(&mut before, *row));
        let distances: Vec<u64> = numbers.iter().map(distance).collect();
        let values: Vec<u64> = numbers.iter().map(|(_, value)| *value).collect();
        let start = self.numbers.len();
        put_column(&mut self.numbers, &distances);
        put_column(&mut self.numbers, &values);
        Some(RareValueSummary { count: to_u32(numbers.len()), range: start..self.numbers.len() })
    }

    /// Writes the rows of each record under its ordinal.
    fn put_records<R>(&mut self, entries: &[InternedRecord<R>]) -> Result<(), BlockError> {
        for (ordinal, entry) in (0u32..).zip(entries) {
            let mut rows = entry.rows(u32::MAX).to_vec();
            self.put_term(code::ORDINAL, &ordinal.to_be_bytes(), &mut rows)?;
        }
        Ok(())
    }

    fn put_term(&mut self, code: u8, value: &[u8], rows: &mut Vec<u32>) -> Result<(), BlockError> {
        if rows.is_empty() {
            return Ok(());
        }
        let (count, postings) = self.postings.put(ListOwner::Term, rows)?;
        self.term.truncate(PREFIX_BYTES - 1);
        self.term.push(code);
        self.term.extend_from_slice(value);
        let rows = PostingsRange { count, postings };
        self.dictionary.put(&self.term, &rows)?;
        if let Some(key) = self.keys.last_mut() {
            key.terms += 1;
            key.rows = key.rows.saturating_add(count);
        }
        Ok(())
    }

    /// The page that contains all of the rows, if there is one.
    fn common_page(&self, rows: &[u32]) -> Option<u32> {
        let page = |row: &u32| self.row_pages.get(*row as usize).copied();
        let first = page(rows.first()?)?;
        rows.iter().all(|row| page(row) == Some(first)).then_some(first)
    }

    fn add_to_locator(&mut self, value: u64, page: u32) {
        self.locator.add(self.key_hash, value, page);
    }

    fn put_key_rows(&mut self) -> Result<(), BlockError> {
        let mut rows = std::mem::take(&mut self.key_rows);
        if !rows.is_empty() {
            let (count, postings) = self.postings.put(ListOwner::Key, &mut rows)?;
            self.update_key(|key| (key.rows, key.postings) = (count, postings));
        }
        self.key_rows = rows;
        Ok(())
    }

    fn update_key(&mut self, change: impl FnOnce(&mut BlockKey)) {
        if let Some(key) = self.keys.last_mut() {
            change(key);
        }
    }

    /// Ends a key. One without rows is dropped, unless it has a fixed ordinal.
    fn end_key(&mut self, keep: bool) {
        self.key_rows.clear();
        if !keep && self.keys.last().is_some_and(|key| key.rows == 0) {
            self.keys.pop();
        }
    }

    fn finish(mut self, links: Vec<u8>) -> Result<IndexSections, BlockError> {
        let dictionary = self.dictionary.finish()?;
        let shift = self.postings.position(ListOwner::Term);
        let moved = |range: &mut std::ops::Range<usize>| {
            *range = range.start + shift..range.end + shift;
        };
        for key in &mut self.keys {
            if !key.postings.is_empty() {
                moved(&mut key.postings);
            }
            if let Some(rare) = &mut key.rare_texts {
                moved(&mut rare.range);
            }
        }
        let (postings, frames) = self.postings.finish()?;
        drop((self.rows, self.key_rows, self.row_pages));
        let locator = self.locator.finish(self.pages);
        let mut directory = Vec::new();
        put_bytes(&mut directory, &frames);
        LocatorChunks::encode_directory(&mut directory, &locator, self.version)?;
        Ok(IndexSections {
            dictionary,
            postings,
            directory,
            locator,
            links,
            numbers: self.numbers,
            keys: self.keys,
            text: self.text.map(TextIndexWriter::finish).transpose()?.flatten(),
        })
    }
}
