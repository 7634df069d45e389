//! An index in parts that are read by themselves, so that a query reads what its answer depends on,
//! and not all there is.
//!
//! Whoever looks something up touches parts. One that is not loaded is taken from the [`PartCache`];
//! if that does not have it either, it is noted as absent, and the lookup goes on as if nothing
//! were in it. Its answer is then of no use: the absent parts are to be [supplied](LoadedIndexParts::supply)
//! and the lookup made again. That way one pass finds many parts at once, and lookups know nothing
//! of where bytes come from.

use std::collections::BTreeSet;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use bytes::Bytes;

use super::TermDictionary;
use super::links::ParentLinks;
use super::locator::RareValueLocator;
use crate::columns::ColumnChunk;
use crate::columns::narrow::NarrowColumn;
use crate::columns::start_seconds::StartSecondsColumn;
use crate::format::trace_table::TraceTable;

/// A part of a block's index that is read by itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum IndexPart {
    /// The trace table.
    Traces,
    /// The term dictionary.
    Dictionary,
    /// Where rare texts lie; of some blocks the head alone.
    Locator,
    /// A piece of the locator, by its number.
    Slots(u32),
    /// Rare numbers.
    Numbers,
    /// Which traces are linked to.
    Links,
    /// The second in which each span starts.
    Seconds,
    /// The resource of each span.
    RowResources,
    /// The rough duration of each span.
    RoughDurations,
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
    Dictionary(Arc<TermDictionary>),
    Locator(Arc<RareValueLocator>),
    Slots(Bytes),
    Numbers(Bytes),
    Links(Arc<ParentLinks>),
    Seconds(Arc<StartSecondsColumn>),
    RowResources(NarrowColumn),
    RoughDurations(NarrowColumn),
    Postings(Bytes),
    Columns(Arc<ColumnChunk>),
}

impl OpenIndexPart {
    /// About how many bytes of memory it takes.
    pub fn memory_bytes(&self) -> usize {
        match &self.0 {
            IndexPartContent::Traces(traces) => traces.memory_bytes(),
            IndexPartContent::Dictionary(dictionary) => dictionary.memory_bytes(),
            IndexPartContent::Locator(locator) => locator.memory_bytes(),
            IndexPartContent::Links(links) => links.memory_bytes(),
            IndexPartContent::Seconds(seconds) => seconds.memory_bytes(),
            IndexPartContent::RowResources(column) | IndexPartContent::RoughDurations(column) => {
                column.memory_bytes()
            }
            IndexPartContent::Numbers(bytes)
            | IndexPartContent::Postings(bytes)
            | IndexPartContent::Slots(bytes) => bytes.len(),
            IndexPartContent::Columns(chunk) => chunk.memory_bytes(),
        }
    }
}

/// Where opened parts are kept, such as a cache.
pub trait PartCache: Send + Sync {
    /// The part, if it is there.
    fn find(&self, part: IndexPart) -> Option<OpenIndexPart>;
}

/// How many parts an index has of those that are numbered.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct IndexPartCounts {
    /// Pieces of the locator.
    pub(crate) slots: usize,
    /// Frames of posting lists.
    pub(crate) frames: usize,
    /// Pages with columns.
    pub(crate) pages: usize,
}

/// The parts of one index that are loaded.
#[derive(Default)]
pub(crate) struct LoadedIndexParts {
    shelf: Option<Arc<dyn PartCache>>,
    traces: OnceLock<Arc<TraceTable>>,
    dictionary: OnceLock<Arc<TermDictionary>>,
    locator: OnceLock<Arc<RareValueLocator>>,
    numbers: OnceLock<Bytes>,
    links: OnceLock<Arc<ParentLinks>>,
    /// Whether the next three exist.
    pub(crate) has_narrow: bool,
    seconds: OnceLock<Arc<StartSecondsColumn>>,
    row_resources: OnceLock<NarrowColumn>,
    rough_durations: OnceLock<NarrowColumn>,
    slots: Box<[OnceLock<Bytes>]>,
    postings: Box<[OnceLock<Bytes>]>,
    columns: Box<[OnceLock<Arc<ColumnChunk>>]>,
    absent: Mutex<BTreeSet<IndexPart>>,
    /// Whether `absent` has an entry. This is asked for every posting list.
    has_absent: AtomicBool,
}

macro_rules! touched {
    ($($(#[$doc:meta])* $name:ident as $kind:ident -> $part:ty;)*) => {$(
        $(#[$doc])*
        pub(crate) fn $name(&self) -> Option<&$part> {
            self.touch(&self.$name, IndexPart::$kind, |part| match part {
                IndexPartContent::$kind(part) => Some(part),
                _ => None,
            })
        }
    )*};
}

impl LoadedIndexParts {
    /// No parts yet.
    pub(crate) fn new(
        counts: IndexPartCounts,
        shelf: Option<Arc<dyn PartCache>>,
    ) -> LoadedIndexParts {
        fn empty_cells<T>(count: usize) -> Box<[OnceLock<T>]> {
            std::iter::repeat_with(OnceLock::new).take(count).collect()
        }
        LoadedIndexParts {
            shelf,
            slots: empty_cells(counts.slots),
            postings: empty_cells(counts.frames),
            columns: empty_cells(counts.pages),
            ..LoadedIndexParts::default()
        }
    }

    touched! {
        traces as Traces -> Arc<TraceTable>;
        dictionary as Dictionary -> Arc<TermDictionary>;
        locator as Locator -> Arc<RareValueLocator>;
        numbers as Numbers -> Bytes;
        links as Links -> Arc<ParentLinks>;
        seconds as Seconds -> Arc<StartSecondsColumn>;
        row_resources as RowResources -> NarrowColumn;
        rough_durations as RoughDurations -> NarrowColumn;
    }

    /// Touches all parts that have values of attributes.
    pub(crate) fn require_values(&self) {
        // An index without a shelf has everything, and unpacks frames when they are needed.
        if self.shelf.is_some() {
            self.dictionary();
            self.numbers();
            for frame in 0..self.postings.len() {
                self.frame(frame);
            }
        }
    }

    /// The piece of the locator with that number.
    pub(crate) fn slots(&self, piece: usize) -> Option<&Bytes> {
        let part = IndexPart::Slots(u32::try_from(piece).ok()?);
        self.touch(self.slots.get(piece)?, part, |part| match part {
            IndexPartContent::Slots(slots) => Some(slots),
            _ => None,
        })
    }

    /// The unpacked frame of postings with that number, if it is loaded.
    pub(crate) fn loaded_frame(&self, number: usize) -> Option<&Bytes> {
        self.postings.get(number)?.get()
    }

    /// The unpacked frame of postings with that number.
    pub(crate) fn frame(&self, number: usize) -> Option<&Bytes> {
        let part = IndexPart::Postings(u32::try_from(number).ok()?);
        self.touch(self.postings.get(number)?, part, |part| match part {
            IndexPartContent::Postings(raw) => Some(raw),
            _ => None,
        })
    }

    /// The columns of the page with that number.
    pub(crate) fn chunk(&self, page: usize) -> Option<&ColumnChunk> {
        let part = IndexPart::Columns(u32::try_from(page).ok()?);
        let chunk = self.touch(self.columns.get(page)?, part, |part| match part {
            IndexPartContent::Columns(chunk) => Some(chunk),
            _ => None,
        });
        chunk.map(Arc::as_ref)
    }

    #[inline]
    fn touch<'a, T>(
        &self,
        cell: &'a OnceLock<T>,
        part: IndexPart,
        pick: fn(IndexPartContent) -> Option<T>,
    ) -> Option<&'a T> {
        cell.get().or_else(|| self.fetch(cell, part, pick))
    }

    fn fetch<'a, T>(
        &self,
        cell: &'a OnceLock<T>,
        part: IndexPart,
        pick: fn(IndexPartContent) -> Option<T>,
    ) -> Option<&'a T> {
        let mut absent = self.absent.lock().unwrap_or_else(PoisonError::into_inner);
        if absent.contains(&part) {
            return None;
        }
        let found = self.shelf.as_ref().and_then(|shelf| shelf.find(part));
        match found.and_then(|OpenIndexPart(part)| pick(part)) {
            Some(opened) => Some(cell.get_or_init(|| opened)),
            None => {
                absent.insert(part);
                self.has_absent.store(true, Relaxed);
                None
            }
        }
    }

    /// Puts a part in its place.
    pub(crate) fn supply(&self, part: IndexPart, OpenIndexPart(opened): OpenIndexPart) {
        // A part never changes, so whichever is there first may stay.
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
            (_, IndexPartContent::RoughDurations(durations)) => {
                drop(self.rough_durations.set(durations))
            }
            (IndexPart::Slots(piece), IndexPartContent::Slots(slots)) => {
                self.slots.get(piece as usize).map(|cell| cell.set(slots));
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

    pub(crate) fn has_absent(&self) -> bool {
        self.has_absent.load(Relaxed)
    }

    /// The parts that were touched since the last call and were not there.
    pub(crate) fn take_absent(&self) -> BTreeSet<IndexPart> {
        self.has_absent.store(false, Relaxed);
        std::mem::take(&mut self.absent.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl std::fmt::Debug for LoadedIndexParts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Parts")
    }
}
