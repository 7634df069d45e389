//! Looks up regular expressions in the text index of a block.
//!
//! A lookup has three steps, and each requests all parts that it needs at once: the terms, their
//! posting lists with positions, and the rows of the matching documents.

mod matcher;

use std::io;
use std::ops::Range;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use tantivy::directory::{FileHandle, FileSlice, OwnedBytes};
use tantivy::termdict::TermDictionary;
use tantivy::{HasLen, InvertedIndexReader};

use self::matcher::{DocumentMatches, LookupError, LookupOutcome, TermQuery};
use super::budget::LookupBudget;
use super::directory::{CHUNK_BYTES, KeyDocuments, TextDirectory};
use super::query::TextQuery;
use super::segment::{self, FILE_EDGE_BYTES, RESIDENT_FILES};
use super::{MatchCertainty, TextPattern};
use crate::encoding::codec::SectionReader;
use crate::error::{BlockError, contain_panic};
use crate::format::footer::SectionKind;
use crate::index::LoadedIndexParts;
use crate::rowset::row_set::{LookupResult, RowSet};

const TERMS: &str = SectionKind::TextTerms.as_str();
const LISTS: &str = SectionKind::TextLists.as_str();

/// The part of a text index that every lookup needs.
pub(crate) struct TextTerms {
    resident_files: Vec<FileSlice>,
    /// `None` if this version of tantivy cannot read it. The texts are then scanned.
    dictionary: Option<TermDictionary>,
    /// Offsets in the raw chunks: of the posting lists, of the positions, of the rows of each
    /// document, and of the end.
    offsets: Vec<usize>,
    bytes: usize,
}

impl std::fmt::Debug for TextTerms {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TextTerms").field("bytes", &self.bytes).finish_non_exhaustive()
    }
}

impl TextTerms {
    pub(crate) fn parse(raw: &[u8], directory: &TextDirectory) -> Result<TextTerms, BlockError> {
        let mut reader = SectionReader::new(TERMS, raw);
        let mut resident_files = Vec::new();
        for _ in 0..RESIDENT_FILES {
            resident_files.push(FileSlice::from(reader.bytes()?.to_vec()));
        }
        let (mut offsets, mut end) = (vec![0], 0usize);
        while reader.remaining() > 0 {
            end = end.saturating_add(reader.varint_u32()? as usize);
            offsets.push(end);
        }
        if offsets.len() < 3 || end != directory.raw_length() {
            return Err(reader.corrupt("it does not fit the text directory"));
        }
        let dictionary = contain_panic(TERMS, || segment::open_dictionary(&resident_files))?;
        let bytes = raw.len() + size_of_val(&*offsets);
        Ok(TextTerms { resident_files, dictionary, offsets, bytes })
    }

    pub(crate) const fn memory_bytes(&self) -> usize {
        self.bytes
    }

    /// Where the files with posting lists and with positions lie in the raw chunks.
    fn ranged_files(&self) -> [Range<usize>; 2] {
        [self.offsets[0]..self.offsets[1], self.offsets[1]..self.offsets[2]]
    }

    /// The number of rows of a key, from the size of their lists. Most take one byte.
    fn estimate_rows(&self, key: &KeyDocuments) -> usize {
        let offset = |document: u32| self.offsets.get(2 + document as usize).copied().unwrap_or(0);
        offset(key.documents.end).saturating_sub(offset(key.documents.start))
    }

    fn row_list(&self, document: u32) -> Result<Range<usize>, BlockError> {
        match self.offsets.get(2 + document as usize..) {
            Some([start, end, ..]) => Ok(*start..*end),
            _ => Err(BlockError::corrupt(TERMS, "a document has no rows")),
        }
    }
}

/// An expression, and what the index can look up for it.
type ParsedPattern = (TextPattern, Option<Arc<TextQuery>>);

/// The text index of a block, as far as it is loaded.
pub(crate) struct TextSearcher {
    directory: Arc<TextDirectory>,
    parts: Arc<LoadedIndexParts>,
    rows: u32,
    postings: OnceLock<Option<Arc<InvertedIndexReader>>>,
    /// A query looks up one expression under many keys, and again whenever it lacked a part.
    last_pattern: Mutex<Option<ParsedPattern>>,
}

impl std::fmt::Debug for TextSearcher {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TextSearcher").finish_non_exhaustive()
    }
}

impl TextSearcher {
    pub(crate) fn new(
        directory: Arc<TextDirectory>,
        parts: Arc<LoadedIndexParts>,
        rows: u32,
    ) -> TextSearcher {
        let (postings, last_pattern) = (OnceLock::new(), Mutex::new(None));
        TextSearcher { directory, parts, rows, postings, last_pattern }
    }

    /// The rows whose rare or long texts under a key may match. `None` if the index cannot narrow
    /// them for less than the cost of a scan.
    pub(crate) fn lookup(
        &self,
        key: u32,
        pattern: &TextPattern,
    ) -> Result<Option<LookupResult>, BlockError> {
        let incomplete = || Ok(Some(LookupResult::from_exact(RowSet::new())));
        let Some(key) = self.directory.key(key) else { return Ok(None) };
        let Some(query) = self.parse(pattern) else { return Ok(None) };
        let Some(terms) = self.parts.text_terms() else { return incomplete() };
        let Some(dictionary) = &terms.dictionary else { return Ok(None) };
        let mut budget = LookupBudget::new(terms.estimate_rows(key), self.rows as usize);
        let resolve = || TermQuery::resolve(&query, dictionary, key.key, &mut budget);
        let Some(query) = within_budget(resolve)? else { return Ok(None) };
        let mut matches = DocumentMatches::new();
        if let Some(query) = query {
            if !self.require_postings(terms, &query) {
                return incomplete();
            }
            let Some(postings) = contain_panic(TERMS, || self.postings(terms))? else {
                return Ok(None);
            };
            let Some(found) = within_budget(|| query.matches(postings, &mut budget))? else {
                return Ok(None);
            };
            matches = found;
        }
        self.rows_of(terms, key, matches).map(Some)
    }

    fn parse(&self, pattern: &TextPattern) -> Option<Arc<TextQuery>> {
        let mut last = self.last_pattern.lock().unwrap_or_else(PoisonError::into_inner);
        last.take_if(|(known, _)| !known.is_same_occurrence(pattern));
        let parse = || (pattern.clone(), TextQuery::new(pattern).map(Arc::new));
        last.get_or_insert_with(parse).1.clone()
    }

    /// Requests all that tantivy will read for a query, and returns whether it is loaded.
    fn require_postings(&self, terms: &TextTerms, query: &TermQuery) -> bool {
        let files = terms.ranged_files();
        let mut ranges = Vec::new();
        for file in &files {
            let edge = FILE_EDGE_BYTES.min(file.len());
            ranges.extend([file.start..file.start + edge, file.end - edge..file.end]);
        }
        let within = |file: &Range<usize>, range: Range<usize>| {
            let [start, end] = [range.start, range.end].map(|at| file.start + at.min(file.len()));
            start..end
        };
        query.visit_terms(&mut |term, needs_positions| {
            ranges.push(within(&files[0], segment::postings_range(term)));
            if needs_positions {
                ranges.push(within(&files[1], term.positions_range.clone()));
            }
        });
        self.require(&ranges)
    }

    /// Requests ranges of the raw chunks, and returns whether all are loaded.
    fn require(&self, ranges: &[Range<usize>]) -> bool {
        let chunks = ranges.iter().flat_map(chunks_of);
        chunks.filter(|chunk| self.parts.text_chunk(*chunk).is_none()).count() == 0
    }

    fn postings(&self, terms: &TextTerms) -> Option<&InvertedIndexReader> {
        let open = || {
            let ranged = terms.ranged_files().map(|range| {
                FileSlice::new(Arc::new(ChunkedFile { parts: Arc::clone(&self.parts), range }))
            });
            segment::open_postings([&terms.resident_files[..], &ranged].concat()).ok()
        };
        self.postings.get_or_init(open).as_deref()
    }

    fn rows_of(
        &self,
        terms: &TextTerms,
        key: &KeyDocuments,
        mut matches: DocumentMatches,
    ) -> Result<LookupResult, BlockError> {
        if key.has_unindexed {
            matches.insert(key.documents.start, MatchCertainty::Possible);
        }
        let exact = matches.values().all(|certainty| *certainty == MatchCertainty::Certain);
        let lists = matches.keys().map(|document| terms.row_list(*document));
        let lists = lists.collect::<Result<Vec<_>, _>>()?;
        let mut rows = Vec::new();
        if self.require(&lists) {
            for list in lists {
                let list = read_range(&self.parts, list).map_err(unreadable)?;
                let (mut reader, mut row) = (SectionReader::new(LISTS, &list), 0u32);
                while reader.remaining() > 0 {
                    row = row.saturating_add(reader.varint_u32()?);
                    rows.push(row);
                }
                if row >= self.rows {
                    return Err(reader.corrupt("a row is outside the block"));
                }
            }
        }
        // This sort merges ascending runs.
        rows.sort();
        rows.dedup();
        Ok(LookupResult { rows: RowSet::from_ascending(&rows), exact })
    }
}

/// Runs a step of a lookup. `None` if it is too expensive.
fn within_budget<T>(step: impl FnOnce() -> LookupOutcome<T>) -> Result<Option<T>, BlockError> {
    match contain_panic(TERMS, step)? {
        Ok(value) => Ok(Some(value)),
        Err(LookupError::TooExpensive(_)) => Ok(None),
        Err(LookupError::Unreadable(error)) => Err(unreadable(error)),
    }
}

const fn chunks_of(range: &Range<usize>) -> Range<usize> {
    range.start / CHUNK_BYTES..range.end.div_ceil(CHUNK_BYTES)
}

/// Copies a range out of the raw chunks, which are loaded.
fn read_range(parts: &LoadedIndexParts, range: Range<usize>) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    for number in chunks_of(&range) {
        let offset = number * CHUNK_BYTES;
        let within = range.start.saturating_sub(offset)..CHUNK_BYTES.min(range.end - offset);
        let part = parts.text_chunk(number).and_then(|chunk| chunk.get(within));
        bytes.extend_from_slice(part.ok_or(io::ErrorKind::UnexpectedEof)?);
    }
    Ok(bytes)
}

/// A file of the segment that lies in the chunks.
#[derive(Debug)]
struct ChunkedFile {
    parts: Arc<LoadedIndexParts>,
    range: Range<usize>,
}

impl HasLen for ChunkedFile {
    fn len(&self) -> usize {
        self.range.end - self.range.start
    }
}

impl FileHandle for ChunkedFile {
    fn read_bytes(&self, range: Range<usize>) -> io::Result<OwnedBytes> {
        let start = self.range.start;
        read_range(&self.parts, start + range.start..start + range.end).map(OwnedBytes::new)
    }
}

fn unreadable(_: io::Error) -> BlockError {
    BlockError::corrupt(LISTS, "it cannot be read")
}
