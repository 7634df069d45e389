//! An index in parts that are read by themselves, so that a query reads what its answer depends on,
//! and not all there is.
//!
//! Whoever looks something up touches parts. One that is not loaded is taken from the [`Shelf`];
//! if that does not have it either, it is noted as absent, and the lookup goes on as if nothing
//! were in it. Its answer is then of no use: the absent parts are to be [supplied](Parts::supply)
//! and the lookup made again. That way one pass finds many parts at once, and lookups know nothing
//! of where bytes come from.

use std::collections::BTreeSet;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use bytes::Bytes;

use super::Dictionary;
use super::links::Links;
use super::locator::Locator;
use crate::columns::ColumnChunk;
use crate::narrow::Narrow;
use crate::seconds::Seconds;
use crate::traces::TraceTable;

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
pub struct OpenPart(pub(crate) Opened);

#[derive(Debug, Clone)]
pub(crate) enum Opened {
    Traces(Arc<TraceTable>),
    Dictionary(Arc<Dictionary>),
    Locator(Arc<Locator>),
    Slots(Bytes),
    Numbers(Bytes),
    Links(Arc<Links>),
    Seconds(Arc<Seconds>),
    RowResources(Narrow),
    RoughDurations(Narrow),
    Postings(Bytes),
    Columns(Arc<ColumnChunk>),
}

impl OpenPart {
    /// About how many bytes of memory it takes.
    pub fn memory_bytes(&self) -> usize {
        match &self.0 {
            Opened::Traces(traces) => traces.memory_bytes(),
            Opened::Dictionary(dictionary) => dictionary.memory_bytes(),
            Opened::Locator(locator) => locator.memory_bytes(),
            Opened::Links(links) => links.memory_bytes(),
            Opened::Seconds(seconds) => seconds.memory_bytes(),
            Opened::RowResources(column) | Opened::RoughDurations(column) => column.memory_bytes(),
            Opened::Numbers(bytes) | Opened::Postings(bytes) | Opened::Slots(bytes) => bytes.len(),
            Opened::Columns(chunk) => chunk.memory_bytes(),
        }
    }
}

/// Where opened parts are kept, such as a cache.
pub trait Shelf: Send + Sync {
    /// The part, if it is there.
    fn find(&self, part: IndexPart) -> Option<OpenPart>;
}

/// How many parts an index has of those that are numbered.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Counts {
    /// Pieces of the locator.
    pub(crate) slots: usize,
    /// Frames of posting lists.
    pub(crate) frames: usize,
    /// Pages with columns.
    pub(crate) pages: usize,
}

/// The parts of one index that are loaded.
#[derive(Default)]
pub(crate) struct Parts {
    shelf: Option<Arc<dyn Shelf>>,
    traces: OnceLock<Arc<TraceTable>>,
    dictionary: OnceLock<Arc<Dictionary>>,
    locator: OnceLock<Arc<Locator>>,
    numbers: OnceLock<Bytes>,
    links: OnceLock<Arc<Links>>,
    /// Whether the next three exist.
    pub(crate) has_narrow: bool,
    seconds: OnceLock<Arc<Seconds>>,
    row_resources: OnceLock<Narrow>,
    rough_durations: OnceLock<Narrow>,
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
                Opened::$kind(part) => Some(part),
                _ => None,
            })
        }
    )*};
}

impl Parts {
    /// No parts yet.
    pub(crate) fn new(counts: Counts, shelf: Option<Arc<dyn Shelf>>) -> Parts {
        fn cells<T>(count: usize) -> Box<[OnceLock<T>]> {
            std::iter::repeat_with(OnceLock::new).take(count).collect()
        }
        Parts {
            shelf,
            slots: cells(counts.slots),
            postings: cells(counts.frames),
            columns: cells(counts.pages),
            ..Parts::default()
        }
    }

    touched! {
        traces as Traces -> Arc<TraceTable>;
        dictionary as Dictionary -> Arc<Dictionary>;
        locator as Locator -> Arc<Locator>;
        numbers as Numbers -> Bytes;
        links as Links -> Arc<Links>;
        seconds as Seconds -> Arc<Seconds>;
        row_resources as RowResources -> Narrow;
        rough_durations as RoughDurations -> Narrow;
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
            Opened::Slots(slots) => Some(slots),
            _ => None,
        })
    }

    /// The unpacked frame of postings with that number, if it is loaded.
    pub(crate) fn frame_at_hand(&self, number: usize) -> Option<&Bytes> {
        self.postings.get(number)?.get()
    }

    /// The unpacked frame of postings with that number.
    pub(crate) fn frame(&self, number: usize) -> Option<&Bytes> {
        let part = IndexPart::Postings(u32::try_from(number).ok()?);
        self.touch(self.postings.get(number)?, part, |part| match part {
            Opened::Postings(raw) => Some(raw),
            _ => None,
        })
    }

    /// The columns of the page with that number.
    pub(crate) fn chunk(&self, page: usize) -> Option<&ColumnChunk> {
        let part = IndexPart::Columns(u32::try_from(page).ok()?);
        let chunk = self.touch(self.columns.get(page)?, part, |part| match part {
            Opened::Columns(chunk) => Some(chunk),
            _ => None,
        });
        chunk.map(Arc::as_ref)
    }

    #[inline]
    fn touch<'a, T>(
        &self,
        cell: &'a OnceLock<T>,
        part: IndexPart,
        pick: fn(Opened) -> Option<T>,
    ) -> Option<&'a T> {
        cell.get().or_else(|| self.fetch(cell, part, pick))
    }

    fn fetch<'a, T>(
        &self,
        cell: &'a OnceLock<T>,
        part: IndexPart,
        pick: fn(Opened) -> Option<T>,
    ) -> Option<&'a T> {
        let mut absent = self.absent.lock().unwrap_or_else(PoisonError::into_inner);
        if absent.contains(&part) {
            return None;
        }
        let found = self.shelf.as_ref().and_then(|shelf| shelf.find(part));
        match found.and_then(|OpenPart(part)| pick(part)) {
            Some(opened) => Some(cell.get_or_init(|| opened)),
            None => {
                absent.insert(part);
                self.has_absent.store(true, Relaxed);
                None
            }
        }
    }

    /// Puts a part in its place.
    pub(crate) fn supply(&self, part: IndexPart, OpenPart(opened): OpenPart) {
        // A part never changes, so whichever is there first may stay.
        match (part, opened) {
            (_, Opened::Traces(traces)) => drop(self.traces.set(traces)),
            (_, Opened::Dictionary(dictionary)) => drop(self.dictionary.set(dictionary)),
            (_, Opened::Locator(locator)) => drop(self.locator.set(locator)),
            (_, Opened::Numbers(numbers)) => drop(self.numbers.set(numbers)),
            (_, Opened::Links(links)) => drop(self.links.set(links)),
            (_, Opened::Seconds(seconds)) => drop(self.seconds.set(seconds)),
            (_, Opened::RowResources(resources)) => drop(self.row_resources.set(resources)),
            (_, Opened::RoughDurations(durations)) => drop(self.rough_durations.set(durations)),
            (IndexPart::Slots(piece), Opened::Slots(slots)) => {
                self.slots.get(piece as usize).map(|cell| cell.set(slots));
            }
            (IndexPart::Postings(number), Opened::Postings(raw)) => {
                self.postings.get(number as usize).map(|cell| cell.set(raw));
            }
            (IndexPart::Columns(page), Opened::Columns(chunk)) => {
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

impl std::fmt::Debug for Parts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Parts")
    }
}
