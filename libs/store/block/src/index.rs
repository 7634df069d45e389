//! The attribute index of a block: a dictionary of terms, and a posting list for each term.
//!
//! A dictionary key is the ordinal of the attribute key (4 bytes, big-endian), the type code and
//! the value bytes, so the terms of a key, of a type and of a range of values each lie together.

pub(crate) mod column_reader;
mod dictionary;
pub(crate) mod keys;
mod links;
mod locator;
mod parts;
pub(crate) mod postings;
mod searcher;
pub(crate) mod span_columns;
mod terms;
mod write;

pub(crate) use self::dictionary::TermDictionary;
pub(crate) use self::links::{SpanLinkIndex, link_hash};
pub(crate) use self::locator::{LocatorChunks, RareValueLocator};
pub use self::parts::{IndexPart, OpenIndexPart, PartCache};
pub(crate) use self::parts::{IndexPartContent, IndexPartCounts, LoadedIndexParts};
pub use self::searcher::BlockSearcher;
pub(crate) use self::write::{DROPPED, IndexSections, MappedTermStore, write_index};

/// The length of the key ordinal and type code that precede the value in a dictionary key.
const PREFIX_BYTES: usize = 5;
