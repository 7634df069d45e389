//! Collects the terms and the tags of a block from its pages. The block's own index lacks rare values.

use bytes::Bytes;
use clew_model::otlp::AnyValueView;
use clew_model::otlp::view::{ScopeView, resource_attributes};
use clew_traceql::plan::AttributeScope;
use hashbrown::{HashMap, HashSet};

use super::tag_summary::{FIELD_VALUES_MAX, TagField, TagSummary};
use super::terms::{FieldHasher, ValueTerm, visit_grams};
use super::{IndexedBlock, SkipIndexLayout};
use crate::encoding::hash::hash64;
use crate::error::BlockError;
use crate::page::{FieldValueSink, visit_attributes, visit_page_values, visit_shared_values};
use crate::reader::Block;
use crate::term::{DecodedTerm, TermBytes, code, decode, value_terms, with_bytes};

/// A block gets grams for up to one in this many of its bytes. Encoded payloads would otherwise make
/// the index as large as the block.
const BYTES_PER_GRAM: u64 = 6;
const GRAMS_MIN: u64 = 64 << 10;
const GRAMS_MAX: u64 = 8 << 20;

/// The size of the table of recent values and grams.
const RECENT_MAX: u64 = 1 << 18;

/// A block with more fields is not summarised.
const BLOCK_FIELDS_MAX: usize = 4_096;

/// What a value index has of one block.
#[derive(Debug)]
pub struct BlockValues {
    pub block: IndexedBlock,
    /// In any order, and possibly repeated.
    pub hashes: Vec<u64>,
    pub tags: TagSummary,
}

/// Collects the [`BlockValues`] of a block, page by page.
#[derive(Debug)]
pub struct BlockValueCollector {
    block: Block,
    sink: TermSink,
    /// Whether the sink has the values that pages share.
    has_shared_values: bool,
}

#[derive(Debug)]
struct TermSink {
    layout: SkipIndexLayout,
    equalities: Vec<u64>,
    grams: Vec<u64>,
    grams_max: usize,
    /// A lossy set of hashes. Most values occur in many pages, and only need work once.
    recent: Vec<u64>,
    fields: Vec<CollectedField>,
    /// The positions in `fields`, by the hash of scope and name.
    positions: HashMap<u64, usize>,
    current: usize,
}

#[derive(Debug)]
struct CollectedField {
    field: TagField,
    /// For its recent values. With seeds that differ in few bits, similar values would have the same hash.
    seed: u64,
    hasher: FieldHasher,
    /// The type code and bytes of each term. `None` if there are too many, or one is long.
    values: Option<HashSet<Box<[u8]>>>,
}

impl BlockValueCollector {
    /// `block` has its resources.
    pub fn new(block: Block, layout: SkipIndexLayout) -> BlockValueCollector {
        let (footer, to_usize) = (block.footer(), |it| usize::try_from(it).unwrap_or(usize::MAX));
        let recent = footer.spans.saturating_mul(16).min(RECENT_MAX).next_power_of_two();
        let mut sink = TermSink {
            layout,
            equalities: Vec::new(),
            grams: Vec::new(),
            grams_max: to_usize(
                (footer.block_length() / BYTES_PER_GRAM).clamp(GRAMS_MIN, GRAMS_MAX),
            ),
            recent: vec![0; to_usize(recent)],
            fields: Vec::new(),
            positions: HashMap::new(),
            current: 0,
        };
        for resource in &block.records().resources {
            let pairs = resource_attributes(&resource.bytes);
            visit_attributes(AttributeScope::Resource, pairs, &mut sink);
        }
        for scope in block.records().scopes.iter().flat_map(|it| ScopeView::parse(&it.bytes)) {
            visit_attributes(AttributeScope::Instrumentation, scope.attributes(), &mut sink);
        }
        BlockValueCollector { block, sink, has_shared_values: false }
    }

    /// Adds a page, by its index in the directory, from its bytes and those of its columns.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`].
    pub fn add_page(
        &mut self,
        index: usize,
        packed: &[u8],
        columns: &Bytes,
    ) -> Result<(), BlockError> {
        let entry = self.block.pages().entries().get(index);
        let entry = entry.ok_or(BlockError::NotLoaded { section: "page" })?;
        if !std::mem::replace(&mut self.has_shared_values, true) {
            visit_shared_values(self.block.records(), &mut self.sink)?;
        }
        visit_page_values(packed, columns, entry, self.block.records(), &mut self.sink)
    }

    /// Returns the collected terms and tags. `digest` identifies the block in the index.
    pub fn finish(self, digest: u64) -> BlockValues {
        let TermSink { equalities: mut hashes, grams, grams_max, fields, .. } = self.sink;
        let lacks_grams = grams.len() > grams_max;
        if !lacks_grams {
            hashes.extend(grams);
        }
        let is_thinned = self.block.footer().compaction_meta.is_downsampled;
        let tags = match fields.len() <= BLOCK_FIELDS_MAX {
            true => {
                TagSummary::of_block(digest, fields.into_iter().map(|of| (of.field, of.values)))
            }
            false => TagSummary::default(),
        };
        BlockValues { block: IndexedBlock { digest, lacks_grams, is_thinned }, hashes, tags }
    }
}

/// Whether `hash` is not among the recent ones, which it then joins.
#[inline]
#[allow(clippy::cast_possible_truncation, reason = "only the lowest bits are used")]
fn is_new(recent: &mut [u64], hash: u64) -> bool {
    std::mem::replace(&mut recent[hash as usize & (recent.len() - 1)], hash) != hash
}

impl TermSink {
    fn add_grams(&mut self, text: &[u8]) {
        if self.grams.len() > self.grams_max {
            return;
        }
        visit_grams(text, |term: ValueTerm| {
            if is_new(&mut self.recent, term.0) {
                self.grams.push(self.layout.hash_term(term));
            }
        });
    }

    /// Adds a scalar, or an element of an array.
    #[inline]
    fn add_scalar(&mut self, code: u8, bytes: &[u8]) {
        let seed = self.fields[self.current].seed.wrapping_mul(2 * u64::from(code) + 1);
        if code == code::PRESENT || !is_new(&mut self.recent, hash64(seed, bytes)) {
            return;
        }
        let CollectedField { hasher, values, .. } = &mut self.fields[self.current];
        if let Some(listed) = values {
            listed.insert([&[code], bytes].concat().into());
            if listed.len() > FIELD_VALUES_MAX || code == code::LONG_STRING {
                *values = None;
            }
        }
        let hasher = *hasher;
        if [code::STRING, code::LONG_STRING].contains(&code) {
            self.equalities.push(self.layout.hash_term(hasher.text_term(bytes)));
            self.add_grams(bytes);
        } else if let Some(DecodedTerm::Value(value)) = decode(code, bytes) {
            let term = hasher.number_term(&value);
            self.equalities.extend(term.map(|term| self.layout.hash_term(term)));
        }
    }
}

impl FieldValueSink for TermSink {
    fn begin_field(&mut self, scope: Option<AttributeScope>, name: &str) {
        let hash = hash64(hash64(0, name.as_bytes()), &[scope.map_or(0, |scope| scope as u8 + 1)]);
        self.current = *self.positions.entry(hash).or_insert_with(|| {
            self.fields.push(CollectedField {
                field: (scope, name.into()),
                seed: hash,
                hasher: FieldHasher::new(name),
                values: (self.fields.len() < BLOCK_FIELDS_MAX).then(HashSet::new),
            });
            self.fields.len() - 1
        });
    }

    #[inline]
    fn add_value(&mut self, value: &AnyValueView<'_>) {
        // No query matches what comes after damage in an array.
        let _ = value_terms(value, &mut |code, term| match term {
            TermBytes::Long(text) => self.add_scalar(code::LONG_STRING, text),
            term => with_bytes(&term, |bytes| self.add_scalar(code & !code::ARRAY, bytes)),
        });
        if matches!(value, AnyValueView::Array(_) | AnyValueView::KeyValueList(_)) {
            value.visit_nested_texts(&mut |text| self.add_grams(text.as_bytes()));
        }
    }
}
