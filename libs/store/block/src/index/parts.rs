//! Lazy loading of an index, so that a query reads only the parts that it needs.
//!
//! A part that is not loaded is taken from the [`PartCache`]. On a cache miss, it is recorded as
//! missing, and the lookup continues as if the part were empty. The result is then invalid: the
//! caller [supplies](LoadedIndexParts::supply) the missing parts and repeats the lookup. This way,
//! one pass discovers many parts, and lookups do no I/O.

use std::collections::BTreeSet;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use bytes::Bytes;

use super::TermDictionary;
use super::links::SpanLinkIndex;
use super::locator::{LocatorChunkSource, RareValueLocator};
use super::postings::{OpenFrame, Postings, RowTypes, TypeExpander};
use crate::columns::ColumnChunk;
use crate::columns::narrow::NarrowColumn;
use crate::columns::start_seconds::StartSecondsColumn;
use crate::error::BlockError;
use crate::format::trace_table::TraceTable;
use crate::text::TextTerms;

/// A part of a block's index that can be loaded separately.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum IndexPart {
    /// The trace table.
    Traces,
    /// A chunk of the lists of the text index, by its number.
    TextChunk(u32),
    /// The dictionary of the text index.
    TextTerms,
    /// The term dictionary.
    Dictionary,
    /// The locator of rare strings; for some blocks, only its header.
    Locator,
    /// A chunk of the locator, by its number.
    Slots(u32),
    /// Rare numbers.
    Numbers,
    /// The index of span links.
    Links,
    /// The second in which each span starts.
    Seconds,
    /// The resource of each span.
    RowResources,
    /// The quantized duration of each span.
    QuantizedDurations,
    /// The type of each span.
    RowTypes,
    /// A frame of posting lists, by its number.
    Postings(u32),
    /// The columns of a page, by its number.
    Columns(u32),
}

/// A part, verified and opened. Cheap to clone.
#[derive(Debug, Clone)]
pub struct OpenIndexPart(pub(crate) IndexPartContent);

#[derive(Debug, Clone)]
pub(crate) enum IndexPartContent {
    Traces(Arc<TraceTable>),
    TextChunk(Bytes),
    TextTerms(Arc<TextTerms>),
    Dictionary(Arc<TermDictionary>),
    Locator(Arc<RareValueLocator>),
    Slots(Bytes),
    Numbers(Bytes),
    Links(Arc<SpanLinkIndex>),
    Seconds(Arc<StartSecondsColumn>),
    RowResources(NarrowColumn),
    QuantizedDurations(NarrowColumn),
    RowTypes(Arc<RowTypes>),
    Postings(Arc<OpenFrame>),
    Columns(Arc<ColumnChunk>),
}

impl OpenIndexPart {
    /// The approximate memory use in bytes.
    pub fn memory_bytes(&self) -> usize {
        match &self.0 {
            IndexPartContent::Traces(traces) => traces.memory_bytes(),
            IndexPartContent::Dictionary(dictionary) => dictionary.memory_bytes(),
            IndexPartContent::TextTerms(terms) => terms.memory_bytes(),
            IndexPartContent::Locator(locator) => locator.memory_bytes(),
            IndexPartContent::Links(links) => links.memory_bytes(),
            IndexPartContent::Seconds(seconds) => seconds.memory_bytes(),
            IndexPartContent::RowResources(column)
            | IndexPartContent::QuantizedDurations(column) => column.memory_bytes(),
            IndexPartContent::Numbers(bytes)
            | IndexPartContent::TextChunk(bytes)
            | IndexPartContent::Slots(bytes) => bytes.len(),
            IndexPartContent::RowTypes(types) => types.memory_bytes(),
            IndexPartContent::Postings(frame) => frame.memory_bytes(),
            IndexPartContent::Columns(chunk) => chunk.memory_bytes(),
        }
    }
}

/// A cache of opened index parts.
pub trait PartCache: Send + Sync {
    fn find(&self, part: IndexPart) -> Option<OpenIndexPart>;
}

/// The number of index parts of each numbered kind.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct IndexPartCounts {
    /// Chunks of the locator.
    pub(crate) slots: usize,
    /// Frames of posting lists.
    pub(crate) frames: usize,
    /// Pages with columns.
    pub(crate) pages: usize,
    /// Chunks of the text index.
    pub(crate) text_chunks: usize,
}

/// The parts of one index that are loaded.
#[derive(Default)]
pub(crate) struct LoadedIndexParts {
    cache: Option<Arc<dyn PartCache>>,
    traces: OnceLock<Arc<TraceTable>>,
    dictionary: OnceLock<Arc<TermDictionary>>,
    locator: OnceLock<Arc<RareValueLocator>>,
    text_terms: OnceLock<Arc<TextTerms>>,
    text_chunks: Box<[OnceLock<Bytes>]>,
    numbers: OnceLock<Bytes>,
    links: OnceLock<Arc<SpanLinkIndex>>,
    /// Whether the block has the next three columns.
    pub(crate) has_narrow_columns: bool,
    seconds: OnceLock<Arc<StartSecondsColumn>>,
    row_resources: OnceLock<NarrowColumn>,
    quantized_durations: OnceLock<NarrowColumn>,
    slots: Box<[OnceLock<Bytes>]>,
    row_types: OnceLock<Arc<RowTypes>>,
    pub(super) type_expander: TypeExpander,
    postings: Box<[OnceLock<Arc<OpenFrame>>]>,
    columns: Box<[OnceLock<Arc<ColumnChunk>>]>,
    missing: Mutex<BTreeSet<IndexPart>>,
    /// Whether `missing` has an entry. This is checked for every posting list, so it avoids the
    /// lock.
    has_missing: AtomicBool,
}

macro_rules! part_accessors {
    ($($(#[$doc:meta])* $name:ident as $kind:ident -> $part:ty;)*) => {$(
        $(#[$doc])*
        pub(crate) fn $name(&self) -> Option<&$part> {
            self.get_or_load(&self.$name, IndexPart::$kind, |part| match part {
                IndexPartContent::$kind(part) => Some(part),
                _ => None,
            })
        }
    )*};
}

impl LoadedIndexParts {
    pub(crate) fn new(
        counts: IndexPartCounts,
        cache: Option<Arc<dyn PartCache>>,
    ) -> LoadedIndexParts {
        fn empty_cells<T>(count: usize) -> Box<[OnceLock<T>]> {
            std::iter::repeat_with(OnceLock::new).take(count).collect()
        }
        LoadedIndexParts {
            cache,
            text_chunks: empty_cells(counts.text_chunks),
            slots: empty_cells(counts.slots),
            postings: empty_cells(counts.frames),
            columns: empty_cells(counts.pages),
            ..LoadedIndexParts::default()
        }
    }

    part_accessors! {
        traces as Traces -> Arc<TraceTable>;
        dictionary as Dictionary -> Arc<TermDictionary>;
        locator as Locator -> Arc<RareValueLocator>;
        text_terms as TextTerms -> Arc<TextTerms>;
        numbers as Numbers -> Bytes;
        links as Links -> Arc<SpanLinkIndex>;
        seconds as Seconds -> Arc<StartSecondsColumn>;
        row_resources as RowResources -> NarrowColumn;
        row_types as RowTypes -> Arc<RowTypes>;
        quantized_durations as QuantizedDurations -> NarrowColumn;
    }

    /// Requests all parts that hold attribute values.
    pub(crate) fn require_values(&self, postings: &Postings) {
        // An index without a cache is fully loaded, and decompresses frames on demand.
        if self.cache.is_some() {
            self.dictionary();
            self.numbers();
            postings.require_all(self);
        }
    }

    /// Whether the frame of postings with that number is loaded. This does not request it.
    pub(crate) fn has_frame(&self, number: usize) -> bool {
        self.postings.get(number).is_some_and(|frame| frame.get().is_some())
    }

    pub(crate) fn has_row_types(&self) -> bool {
        self.row_types.get().is_some()
    }

    /// The unpacked frame of postings with that number.
    pub(crate) fn frame(&self, number: usize) -> Option<&OpenFrame> {
        let part = IndexPart::Postings(u32::try_from(number).ok()?);
        let frame = self.get_or_load(self.postings.get(number)?, part, |part| match part {
            IndexPartContent::Postings(frame) => Some(frame),
            _ => None,
        });
        frame.map(Arc::as_ref)
    }

    /// The unpacked chunk of the text index with that number.
    pub(crate) fn text_chunk(&self, number: usize) -> Option<&Bytes> {
        let part = IndexPart::TextChunk(u32::try_from(number).ok()?);
        self.get_or_load(self.text_chunks.get(number)?, part, |part| match part {
            IndexPartContent::TextChunk(raw) => Some(raw),
            _ => None,
        })
    }

    /// The columns of the page with that number.
    pub(crate) fn chunk(&self, page: usize) -> Option<&ColumnChunk> {
        let part = IndexPart::Columns(u32::try_from(page).ok()?);
        let chunk = self.get_or_load(self.columns.get(page)?, part, |part| match part {
            IndexPartContent::Columns(chunk) => Some(chunk),
            _ => None,
        });
        chunk.map(Arc::as_ref)
    }

    #[inline]
    fn get_or_load<'a, T>(
        &self,
        cell: &'a OnceLock<T>,
        part: IndexPart,
        pick: fn(IndexPartContent) -> Option<T>,
    ) -> Option<&'a T> {
        cell.get().or_else(|| self.load_from_cache(cell, part, pick))
    }

    fn load_from_cache<'a, T>(
        &self,
        cell: &'a OnceLock<T>,
        part: IndexPart,
        pick: fn(IndexPartContent) -> Option<T>,
    ) -> Option<&'a T> {
        let mut missing = self.missing.lock().unwrap_or_else(PoisonError::into_inner);
        if missing.contains(&part) {
            return None;
        }
        let found = self.cache.as_ref().and_then(|cache| cache.find(part));
        match found.and_then(|OpenIndexPart(part)| pick(part)) {
            Some(opened) => Some(cell.get_or_init(|| opened)),
            None => {
                missing.insert(part);
                self.has_missing.store(true, Relaxed);
                None
            }
        }
    }

    /// Stores a part that the caller has loaded.
    pub(crate) fn supply(&self, part: IndexPart, OpenIndexPart(opened): OpenIndexPart) {
        // Parts are immutable, so the first one to be set can stay.
        match (part, opened) {
            (_, IndexPartContent::Traces(traces)) => drop(self.traces.set(traces)),
            (_, IndexPartContent::Dictionary(dictionary)) => drop(self.dictionary.set(dictionary)),
            (_, IndexPartContent::Locator(locator)) => drop(self.locator.set(locator)),
            (_, IndexPartContent::Numbers(numbers)) => drop(self.numbers.set(numbers)),
            (_, IndexPartContent::Links(links)) => drop(self.links.set(links)),
            (_, IndexPartContent::Seconds(seconds)) => drop(self.seconds.set(seconds)),
            (_, IndexPartContent::RowResources(resources)) => {
                drop(self.row_resources.set(resources))
            }
            (_, IndexPartContent::QuantizedDurations(durations)) => {
                drop(self.quantized_durations.set(durations))
            }
            (_, IndexPartContent::RowTypes(types)) => drop(self.row_types.set(types)),
            (_, IndexPartContent::TextTerms(terms)) => drop(self.text_terms.set(terms)),
            (IndexPart::TextChunk(number), IndexPartContent::TextChunk(raw)) => {
                self.text_chunks.get(number as usize).map(|cell| cell.set(raw));
            }
            (IndexPart::Slots(chunk), IndexPartContent::Slots(slots)) => {
                self.slots.get(chunk as usize).map(|cell| cell.set(slots));
            }
            (IndexPart::Postings(number), IndexPartContent::Postings(raw)) => {
                self.postings.get(number as usize).map(|cell| cell.set(raw));
            }
            (IndexPart::Columns(page), IndexPartContent::Columns(chunk)) => {
                self.columns.get(page as usize).map(|cell| cell.set(chunk));
            }
            _ => {}
        }
    }

    pub(crate) fn check_columns(&self) -> Result<(), BlockError> {
        self.columns.iter().filter_map(OnceLock::get).try_for_each(|chunk| chunk.check())
    }

    pub(crate) fn has_missing(&self) -> bool {
        self.has_missing.load(Relaxed)
    }

    /// Returns and clears the parts that were requested but not loaded.
    pub(crate) fn take_missing_parts(&self) -> BTreeSet<IndexPart> {
        self.has_missing.store(false, Relaxed);
        std::mem::take(&mut self.missing.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl std::fmt::Debug for LoadedIndexParts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Parts")
    }
}

impl LocatorChunkSource for LoadedIndexParts {
    fn locator_chunk(&self, chunk: usize) -> Option<&Bytes> {
        let part = IndexPart::Slots(u32::try_from(chunk).ok()?);
        self.get_or_load(self.slots.get(chunk)?, part, |part| match part {
            IndexPartContent::Slots(slots) => Some(slots),
            _ => None,
        })
    }
}
