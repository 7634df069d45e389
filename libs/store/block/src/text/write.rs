//! Writes the text index from the templates in term stores.

use std::borrow::Cow;
use std::collections::BTreeMap;

use clew_model::wire::put_varint;

use super::directory::{KeyDocuments, TextDirectory};
use super::segment::{RESIDENT_FILES, SegmentBuilder};
use super::template::{TEMPLATE_BYTES_MAX, write_template};
use crate::encoding::codec::{put_bytes, to_u32};
use crate::error::BlockError;
use crate::index::MappedTermStore;
use crate::term::store::KeyEntry;

/// The sections of a text index.
pub(crate) struct TextSections {
    pub(crate) terms: Vec<u8>,
    pub(crate) lists: Vec<u8>,
    pub(crate) directory: Vec<u8>,
}

/// Takes the rare and long texts of one key after the other.
#[derive(Default)]
pub(crate) struct TextIndexWriter {
    /// Started with the first document, because many small blocks have none.
    segment: Option<SegmentBuilder>,
    /// The rows of each template of the current key. `None` stands for texts that are not indexed.
    templates: BTreeMap<Option<String>, Vec<u32>>,
    keys: Vec<KeyDocuments>,
    indexed_bytes: usize,
    /// The encoded row lists of all documents, concatenated.
    row_lists: Vec<u8>,
    /// The length of each row list in bytes.
    list_lengths: Vec<usize>,
}

impl TextIndexWriter {
    /// Adds the texts of the current key that a store has as rare values or long terms.
    pub(crate) fn add_stored_texts(&mut self, store: &MappedTermStore<'_>, key: &KeyEntry) {
        let Some(templates) = &key.templates else { return };
        let mut rows: Vec<Vec<u32>> = templates.templates().map(|_| Vec::new()).collect();
        templates.visit_rows((store.terms, key), store.rows_max, |template, row| {
            rows[template].extend(store.block_row(row));
        });
        for (template, rows) in templates.templates().zip(rows) {
            self.add_rows(template.map(Cow::Borrowed), &rows);
        }
    }

    /// Adds a text of the current key that is a term in a store, but rare in the block.
    pub(crate) fn add_text(&mut self, text: &[u8], rows: &[u32]) {
        let template = std::str::from_utf8(text).ok().map(|text| {
            let mut template = String::with_capacity(text.len());
            write_template(text, &mut template);
            Cow::Owned(template)
        });
        self.add_rows(template, rows);
    }

    fn add_rows(&mut self, template: Option<Cow<'_, str>>, rows: &[u32]) {
        if !rows.is_empty() {
            self.templates.entry(template.map(Cow::into_owned)).or_default().extend(rows);
        }
    }

    /// Writes the documents of the current key, which has the ordinal `key`.
    pub(crate) fn end_key(&mut self, key: u32) -> Result<(), BlockError> {
        let (mut unindexed, mut documents) = (Vec::new(), Vec::new());
        for (template, mut rows) in std::mem::take(&mut self.templates) {
            match template.filter(|text| self.indexed_bytes + text.len() <= TEMPLATE_BYTES_MAX) {
                Some(template) => {
                    self.indexed_bytes += template.len();
                    documents.push((template, rows));
                }
                None => unindexed.append(&mut rows),
            }
        }
        let (first, has_unindexed) = (to_u32(self.list_lengths.len()), !unindexed.is_empty());
        let unindexed = has_unindexed.then(|| (String::new(), unindexed));
        for (template, rows) in unindexed.into_iter().chain(documents) {
            self.put_document(key, &template, rows)?;
        }
        let documents = first..to_u32(self.list_lengths.len());
        if !documents.is_empty() {
            self.keys.push(KeyDocuments { key, documents, has_unindexed });
        }
        Ok(())
    }

    fn put_document(
        &mut self,
        key: u32,
        template: &str,
        mut rows: Vec<u32>,
    ) -> Result<(), BlockError> {
        let segment = match &mut self.segment {
            Some(segment) => segment,
            None => self.segment.insert(SegmentBuilder::new().map_err(engine_error)?),
        };
        segment.add(key, template).map_err(engine_error)?;
        rows.sort_unstable();
        rows.dedup();
        let (start, mut before) = (self.row_lists.len(), 0);
        for row in rows {
            put_varint(&mut self.row_lists, u64::from(row - before));
            before = row;
        }
        self.list_lengths.push(self.row_lists.len() - start);
        Ok(())
    }

    /// `None` if the block has no rare or long text.
    pub(crate) fn finish(self) -> Result<Option<TextSections>, BlockError> {
        let Some(segment) = self.segment else { return Ok(None) };
        let files = segment.finish().map_err(engine_error)?;
        let (resident, ranged) = files.split_at(RESIDENT_FILES);
        let mut terms = Vec::new();
        resident.iter().for_each(|file| put_bytes(&mut terms, file));
        for length in ranged.iter().map(Vec::len).chain(self.list_lengths) {
            put_varint(&mut terms, length as u64);
        }
        let mut lists = ranged.concat();
        lists.extend_from_slice(&self.row_lists);
        let (lists, directory) = TextDirectory::encode(&self.keys, &lists)?;
        Ok(Some(TextSections { terms, lists, directory }))
    }
}

fn engine_error(error: tantivy::TantivyError) -> BlockError {
    BlockError::engine("writing the text index")(std::io::Error::other(error))
}
