//! The term dictionary: a tantivy SSTable that maps each term to the byte range of its posting
//! list. The section's bytes are shared, not copied.
//!
//! Values are encoded as in tantivy's own term dictionaries. Those have a second list for each
//! term, of positions, which is always empty here.

use std::collections::VecDeque;
use std::io;
use std::ops::{Bound, ControlFlow, Range};
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use tantivy_common::file_slice::{FileHandle, FileSlice};
use tantivy_common::{HasLen, OwnedBytes, VInt};
use tantivy_sstable::value::{ValueReader, ValueWriter};
use tantivy_sstable::{SSTable, Writer};

use crate::error::{BlockError, contain_panic};

const SECTION: &str = "term dictionary";

/// The dictionary type marker that tantivy appends to an SSTable.
const KIND: [u8; 4] = 2u32.to_le_bytes();

/// A lookup decodes a whole block of terms, so they are a quarter of the usual size.
const BLOCK_BYTES: usize = 1_000;

/// The number of cached lookups. Nearly every metrics query looks up the failed spans, and the
/// panels of a dashboard share their filters.
const RECENT_MAX: usize = 4;

/// Where the posting list of a term is.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct PostingsRange {
    /// How many rows have the term.
    pub(super) count: u32,
    /// The bytes of its list.
    pub(super) postings: Range<usize>,
}

struct TermTableSchema;

impl SSTable for TermTableSchema {
    type Value = PostingsRange;
    type ValueReader = PostingsRangeReader;
    type ValueWriter = PostingsRangeWriter;
}

/// Receives a term and the location of its postings.
type DictionaryVisitor<'a> =
    dyn FnMut(&[u8], &PostingsRange) -> Result<ControlFlow<()>, BlockError> + 'a;

/// An open term dictionary whose checksum has been verified.
pub(crate) struct TermDictionary {
    terms: tantivy_sstable::Dictionary<TermTableSchema>,
    bytes: usize,
    /// Recent lookups, newest first.
    recent: Mutex<VecDeque<(Vec<u8>, Option<PostingsRange>)>>,
}

impl std::fmt::Debug for TermDictionary {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Dictionary").field("bytes", &self.bytes).finish_non_exhaustive()
    }
}

impl TermDictionary {
    /// Opens the section, whose bytes have been verified.
    pub(crate) fn open(section: Bytes) -> Result<TermDictionary, BlockError> {
        check_frame(&section)?;
        let bytes = section.len();
        let handle: Arc<dyn FileHandle> =
            Arc::new(DictionaryBytes(section.slice(..bytes - KIND.len())));
        let terms =
            contain_panic(SECTION, || tantivy_sstable::Dictionary::open(FileSlice::new(handle)))?
                .map_err(|_| BlockError::corrupt(SECTION, "it cannot be opened"))?;
        Ok(TermDictionary { terms, bytes, recent: Mutex::default() })
    }

    /// The approximate memory use in bytes.
    pub(crate) const fn memory_bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn get(&self, term: &[u8]) -> Result<Option<PostingsRange>, BlockError> {
        let recent = || self.recent.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, rows)) = recent().iter().find(|(cached_term, _)| cached_term == term) {
            return Ok(rows.clone());
        }
        let rows = contain_panic(SECTION, || self.terms.get(term))?.map_err(corrupt_dictionary)?;
        let mut recent = recent();
        recent.truncate(RECENT_MAX - 1);
        recent.push_front((term.to_vec(), rows.clone()));
        Ok(rows)
    }

    /// Visits the terms between two bounds until `visit` breaks.
    pub(super) fn visit(
        &self,
        low: &Bound<Vec<u8>>,
        high: &Bound<Vec<u8>>,
        visit: &mut DictionaryVisitor<'_>,
    ) -> Result<(), BlockError> {
        let range = self.terms.range();
        let range = match low {
            Bound::Included(low) => range.ge(low),
            Bound::Excluded(low) => range.gt(low),
            Bound::Unbounded => range,
        };
        let range = match high {
            Bound::Included(high) => range.le(high),
            Bound::Excluded(high) => range.lt(high),
            Bound::Unbounded => range,
        };
        let mut terms =
            contain_panic(SECTION, || range.into_stream())?.map_err(corrupt_dictionary)?;
        while contain_panic(SECTION, || terms.advance())? {
            let (term, rows) = contain_panic(SECTION, || (terms.key(), terms.value()))?;
            if visit(term, rows)?.is_break() {
                break;
            }
        }
        Ok(())
    }
}

fn corrupt_dictionary(_: io::Error) -> BlockError {
    BlockError::corrupt(SECTION, "it cannot be read")
}

/// Checks the SSTable's footer, which tantivy trusts: the index length, index offset, number of
/// terms and version, followed by the type marker.
fn check_frame(section: &[u8]) -> Result<(), BlockError> {
    const FRAME_BYTES: usize = 8 + 8 + 8 + 4 + KIND.len();
    let corrupt = |reason| BlockError::corrupt(SECTION, reason);
    let Some(body) = section.len().checked_sub(FRAME_BYTES) else {
        return Err(corrupt("it is too short"));
    };
    if !section.ends_with(&KIND) {
        return Err(corrupt("it is of another kind"));
    }
    let number = |at: usize| -> u64 {
        let field = section.get(body + at..).and_then(|field| field.first_chunk::<8>());
        field.map_or(u64::MAX, |field| u64::from_le_bytes(*field))
    };
    let (index_length, index_offset) = (number(0), number(8));
    if index_offset > body as u64 || index_length > body as u64 - index_offset {
        return Err(corrupt("its index is outside the section"));
    }
    Ok(())
}

/// Adapts `Bytes` to tantivy's file interface. Each read copies one block of terms.
#[derive(Debug)]
struct DictionaryBytes(Bytes);

impl HasLen for DictionaryBytes {
    fn len(&self) -> usize {
        self.0.len()
    }
}

impl FileHandle for DictionaryBytes {
    fn read_bytes(&self, range: Range<usize>) -> io::Result<OwnedBytes> {
        match self.0.get(range) {
            Some(bytes) => Ok(OwnedBytes::new(bytes.to_vec())),
            None => Err(io::ErrorKind::UnexpectedEof.into()),
        }
    }
}

/// Writes the section. Terms must be ascending, and their posting lists contiguous.
pub(super) struct DictionaryWriter(Writer<Vec<u8>, PostingsRangeWriter>);

impl DictionaryWriter {
    pub(super) fn new() -> DictionaryWriter {
        let mut writer = Writer::new(Vec::new());
        writer.set_block_len(BLOCK_BYTES);
        DictionaryWriter(writer)
    }

    pub(super) fn put(&mut self, term: &[u8], rows: &PostingsRange) -> Result<(), BlockError> {
        self.0.insert(term, rows).map_err(BlockError::engine("writing a term"))
    }

    pub(super) fn finish(self) -> Result<Vec<u8>, BlockError> {
        let mut bytes = self.0.finish().map_err(BlockError::engine("ending a term dictionary"))?;
        bytes.extend_from_slice(&KIND);
        Ok(bytes)
    }
}

/// Reads the values of a block of terms.
#[derive(Default)]
struct PostingsRangeReader(Vec<PostingsRange>);

impl ValueReader for PostingsRangeReader {
    type Value = PostingsRange;

    #[allow(clippy::indexing_slicing, reason = "the table asks for terms that it has")]
    fn value(&self, at: usize) -> &PostingsRange {
        &self.0[at]
    }

    fn load(&mut self, data: &[u8]) -> io::Result<usize> {
        let mut rest = data;
        let mut number = || VInt::deserialize_u64(&mut rest);
        let outside = || io::Error::from(io::ErrorKind::InvalidData);
        let length = |number: u64| usize::try_from(number).map_err(|_| outside());
        self.0.clear();
        let count = number()?;
        let mut start = length(number()?)?;
        let _positions = number()?;
        for _ in 0..count {
            let count = u32::try_from(number()?).map_err(|_| outside())?;
            let end = start.checked_add(length(number()?)?).ok_or_else(outside)?;
            let _positions = number()?;
            self.0.push(PostingsRange { count, postings: start..end });
            start = end;
        }
        Ok(data.len() - rest.len())
    }
}

/// Writes the values of a block of terms.
#[derive(Default)]
struct PostingsRangeWriter(Vec<PostingsRange>);

impl ValueWriter for PostingsRangeWriter {
    type Value = PostingsRange;

    fn write(&mut self, rows: &PostingsRange) {
        self.0.push(rows.clone());
    }

    fn serialize_block(&self, output: &mut Vec<u8>) {
        let mut put = |number: usize| VInt(number as u64).serialize_into_vec(output);
        put(self.0.len());
        let Some(first) = self.0.first() else { return };
        put(first.postings.start);
        put(0);
        for PostingsRange { count, postings } in &self.0 {
            put(*count as usize);
            put(postings.len());
            put(0);
        }
    }

    fn clear(&mut self) {
        self.0.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_malformed_block_of_terms_is_damage() {
        let mut writer = DictionaryWriter::new();
        writer.put(b"term", &PostingsRange { count: 1, postings: 0..1 }).unwrap();
        let mut bytes = writer.finish().unwrap();
        // The values follow the block's length and compression flag. Make them an unterminated
        // varint.
        bytes[5..15].fill(0);
        let dictionary = TermDictionary::open(bytes.into()).unwrap();
        let visit = &mut |_: &[u8], _: &PostingsRange| Ok(ControlFlow::Continue(()));
        let visited = dictionary.visit(&Bound::Unbounded, &Bound::Unbounded, visit);
        assert!(matches!(visited, Err(BlockError::Corrupt { .. })), "{visited:?}");
    }

    #[test]
    fn repeated_lookups_have_the_same_result() {
        let rows = |term: u8| {
            let start = usize::from(term / 2);
            PostingsRange { count: term.into(), postings: start..start + 1 }
        };
        let mut writer = DictionaryWriter::new();
        (0..20).step_by(2).for_each(|term| writer.put(&[term], &rows(term)).unwrap());
        let dictionary = TermDictionary::open(writer.finish().unwrap().into()).unwrap();
        // Some repeated terms are still cached, and odd terms do not exist.
        for term in [2, 3, 2, 3, 4, 6, 8, 10, 2, 3, 10] {
            assert_eq!(dictionary.get(&[term]).unwrap(), (term % 2 == 0).then(|| rows(term)));
            assert!(dictionary.recent.lock().unwrap().len() <= RECENT_MAX);
        }
    }
}
