//! The terms of a set of rows in memory: interned keys, interned values, and for each term the rows
//! that have it.
//!
//! Keys are kept apart from values: a term costs its value's bytes once, and a key's bytes are never
//! repeated. Hashes are seeded, because keys and values come from untrusted senders.
//!
//! A key whose values hardly ever repeat (request IDs, sizes in bytes) stops interning new ones:
//! they are *rare* values, of which only row and hash are kept, or row and number. That is a tenth
//! of the memory and of the time, and nothing is lost: a lookup scans the list.

use hashbrown::{HashMap, HashTable};

use clew_model::otlp::AnyValueView;
use clew_model::semconv::{PEER_ATTRIBUTES, peer_attribute_position};

use super::peer_texts::RarePeerTexts;
use super::postings::TermPostings;
use crate::encoding::codec::to_u32;
use crate::encoding::compare::bytes_equal;
use crate::encoding::hash::{hash64, table_hash};
use crate::error::BlockError;
use crate::index::link_hash;
use crate::term::{
    KeyScope, NESTED_TEXT, SEVERAL_EVENTS, TermBytes, code, intrinsic, long_string, text_term,
};
use crate::text::{KeyTemplates, TemplateBudget};

/// Position of a key in its store.
pub(crate) type KeyOrdinal = u32;

/// Position of a term in its store.
pub(crate) type TermOrdinal = u32;

/// The maximum number of keys in a store, which bounds the cost of hostile input.
pub(crate) const KEYS_MAX: u64 = 1 << 22;

/// A key with fewer terms interns all its values.
const RARE_TERMS_MIN: usize = 2048;

/// Values are rare if a key has more than one term for this many rows.
const RARE_ROWS_PER_TERM: u64 = 3;

/// The same for a key with a new value in nearly every row. It still interns a few, so that a value
/// that becomes common gets a term.
const UNIQUE_ROWS_PER_TERM: u64 = 32;

/// The maximum total size of the values in a store, and of its keys.
const ARENA_BYTES_MAX: u64 = u32::MAX as u64;

/// An interned key, with its terms and rare values.
#[derive(Debug)]
pub(crate) struct KeyEntry {
    pub(crate) scope: KeyScope,
    offset: u32,
    length: u32,
    /// A span or an event had this key twice, so some indexed values may not count.
    pub(crate) repeated: bool,
    /// All its values are interned: rollups need them.
    interns_all_values: bool,
    /// How many rows have it.
    pub(crate) rows: u32,
    /// The first row that had it.
    pub(crate) first_row: u32,
    last_row: u32,
    /// Finds its terms by their hashes. In a table for all keys, the few terms that most rows have
    /// would be scattered among the many that occur once.
    term_index: HashTable<(u32, TermOrdinal)>,
    /// Its terms in order of appearance.
    pub(crate) terms: Vec<TermOrdinal>,
    /// Its rare texts: row and hash ([`hash64`] with seed 0), rows ascending.
    pub(crate) rare_texts: RareValues,
    /// Its rare integers: row and number as [`TermBytes::Word`] orders it.
    pub(crate) rare_ints: RareValues,
    /// Its rare doubles.
    pub(crate) rare_floats: RareValues,
    /// The templates of its rare and long texts, if it has any.
    pub(crate) templates: Option<Box<KeyTemplates>>,
    /// For a key that rollups read although its values may be rare.
    pub(crate) peer_texts: Option<Box<RarePeerTexts>>,
}

/// Values that are not interned, each with its row. Rows ascend; a row may have several.
#[derive(Debug, Default)]
pub(crate) struct RareValues {
    pub(crate) rows: Vec<u32>,
    pub(crate) values: Vec<u64>,
}

impl RareValues {
    fn push(&mut self, row: u32, value: u64) {
        self.rows.push(row);
        self.values.push(value);
    }

    /// The rows below `rows_max` with their values.
    pub(crate) fn below(&self, rows_max: u32) -> impl Iterator<Item = (u32, u64)> + Clone + '_ {
        let end = self.rows.partition_point(|row| *row < rows_max);
        self.rows[..end].iter().copied().zip(self.values.iter().copied())
    }
}

impl KeyEntry {
    /// The rare numbers of a type, if numbers of that type can be rare.
    pub(crate) fn rare_numbers(&self, type_code: u8) -> Option<&RareValues> {
        match type_code {
            code::INT => Some(&self.rare_ints),
            code::FLOAT => Some(&self.rare_floats),
            _ => None,
        }
    }

    /// `terms` and `values` are those of the store.
    #[inline(always)]
    fn find_term(
        &self,
        hash: u32,
        terms: &[TermEntry],
        values: &[u8],
        code: u8,
        value: &[u8],
    ) -> Option<TermOrdinal> {
        let is_term = |term: &TermEntry| {
            term.code == code
                && bytes_equal(&values[term.offset as usize..][..usize::from(term.length)], value)
        };
        let found = self.term_index.find(widen_hash(hash), |(stored_hash, term)| {
            *stored_hash == hash && is_term(&terms[*term as usize])
        });
        found.map(|(_, term)| *term)
    }

    /// Whether new values of this key are stored as rare values, not as terms.
    fn is_rare(&self) -> bool {
        if self.interns_all_values || self.terms.len() < RARE_TERMS_MIN {
            return false;
        }
        let (terms, rows) = (self.terms.len() as u64, u64::from(self.rows));
        let rare = [&self.rare_texts, &self.rare_ints, &self.rare_floats];
        let new_values = terms + rare.iter().map(|rare| rare.rows.len() as u64).sum::<u64>();
        let is_unique = new_values >= rows - rows / UNIQUE_ROWS_PER_TERM;
        terms * if is_unique { UNIQUE_ROWS_PER_TERM } else { RARE_ROWS_PER_TERM } >= rows
    }

    /// Stores a rare value. Returns false if values of this type cannot be rare.
    fn add_rare(&mut self, type_code: u8, value: &[u8], row: u32) -> bool {
        match (type_code, <[u8; 8]>::try_from(value)) {
            (code::STRING, _) => self.rare_texts.push(row, hash64(0, value)),
            (code::INT, Ok(word)) => self.rare_ints.push(row, u64::from_be_bytes(word)),
            (code::FLOAT, Ok(word)) => self.rare_floats.push(row, u64::from_be_bytes(word)),
            _ => return false,
        }
        true
    }
}

/// A term and its rows.
#[derive(Debug)]
pub(crate) struct TermEntry {
    offset: u32,
    length: u16,
    /// The type code.
    pub(crate) code: u8,
    pub(crate) postings: TermPostings,
}

/// Interned terms with their rows.
#[derive(Debug)]
pub(crate) struct TermStore {
    seed: u64,
    keys: Vec<KeyEntry>,
    key_bytes: Vec<u8>,
    key_index: HashTable<(u32, KeyOrdinal)>,
    terms: Vec<TermEntry>,
    values: Vec<u8>,
    /// The whole texts of long strings, for those who [keep](TermStore::keep_text) them here.
    long_texts: HashMap<TermOrdinal, Box<[u8]>>,
    listed_rows: usize,
    rare_values: usize,
    peer_text_bytes: usize,
    /// Rows with links, and the hash of each linked trace ID.
    links: RareValues,
    template_budget: TemplateBudget,
}

/// Expands a stored 32-bit hash to the 64 bits that the hash table uses.
#[inline]
pub(crate) fn widen_hash(hash: u32) -> u64 {
    u64::from(hash).wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

#[inline]
#[allow(clippy::cast_possible_truncation, reason = "the upper half is dropped on purpose")]
pub(crate) const fn shorten_hash(hash: u64) -> u32 {
    hash as u32
}

impl TermStore {
    /// A store with the keys of [`intrinsic`]. `seed` should not be guessable by senders.
    pub(crate) fn new(seed: u64) -> TermStore {
        let mut store = TermStore {
            seed,
            keys: Vec::new(),
            key_bytes: Vec::new(),
            key_index: HashTable::new(),
            terms: Vec::new(),
            values: Vec::new(),
            long_texts: HashMap::new(),
            listed_rows: 0,
            rare_values: 0,
            peer_text_bytes: 0,
            links: RareValues::default(),
            template_budget: TemplateBudget::default(),
        };
        for name in intrinsic::NAMES {
            store.intern_key(KeyScope::Intrinsic, name.as_bytes());
        }
        store
    }

    /// Fails if indexing `input_bytes` more bytes of spans could exceed a limit. If it succeeds,
    /// adding their terms cannot fail.
    pub(crate) fn reserve(&self, input_bytes: usize) -> Result<(), BlockError> {
        if self.keys.len() as u64 > KEYS_MAX {
            return Err(BlockError::Limit { what: "attribute keys", limit: KEYS_MAX });
        }
        // At worst, a four-byte message with a number becomes an eight-byte value. Other values do
        // not grow.
        let growth = (input_bytes as u64).saturating_mul(2);
        let longest = self.values.len().max(self.key_bytes.len()) as u64;
        if longest.saturating_add(growth) > ARENA_BYTES_MAX {
            return Err(BlockError::Limit { what: "bytes of values", limit: ARENA_BYTES_MAX });
        }
        Ok(())
    }

    /// Returns the ordinal of a key, and adds it if it is new.
    pub(crate) fn intern_key(&mut self, scope: KeyScope, name: &[u8]) -> KeyOrdinal {
        if let Some(key) = self.find_key(scope, name) {
            return key;
        }
        let ordinal = to_u32(self.keys.len());
        // Under any rules, because the feature level may rise before a head is flushed.
        let peer = peer_attribute_position(name)
            .filter(|_| scope == KeyScope::Span)
            .map(|at| PEER_ATTRIBUTES[at]);
        let fallback = peer.filter(|attribute| attribute.role.is_fallback());
        self.keys.push(KeyEntry {
            scope,
            interns_all_values: scope == KeyScope::Intrinsic
                || (peer.is_some() && fallback.is_none()),
            peer_texts: fallback.map(|attribute| Box::new(RarePeerTexts::new(attribute))),
            offset: to_u32(self.key_bytes.len()),
            length: to_u32(name.len()),
            repeated: false,
            rows: 0,
            first_row: u32::MAX,
            last_row: u32::MAX,
            term_index: HashTable::new(),
            terms: Vec::new(),
            rare_texts: RareValues::default(),
            rare_ints: RareValues::default(),
            rare_floats: RareValues::default(),
            templates: None,
        });
        self.key_bytes.extend_from_slice(name);
        let hash = self.key_hash(scope, name);
        self.key_index
            .insert_unique(widen_hash(hash), (hash, ordinal), |(hash, _)| widen_hash(*hash));
        ordinal
    }

    fn key_hash(&self, scope: KeyScope, name: &[u8]) -> u32 {
        shorten_hash(table_hash(self.seed ^ ((scope as u64) << 56), name))
    }

    /// Whether `key` is the key `name`: cheaper than [`TermStore::intern_key`] for a good guess.
    #[inline]
    pub(crate) fn key_is(&self, key: KeyOrdinal, scope: KeyScope, name: &[u8]) -> bool {
        let is_key = |key: &KeyEntry| key.scope == scope && bytes_equal(self.key_name(key), name);
        self.keys.get(key as usize).is_some_and(is_key)
    }

    /// The ordinal of a key, if it is known.
    pub(crate) fn find_key(&self, scope: KeyScope, name: &[u8]) -> Option<KeyOrdinal> {
        let hash = self.key_hash(scope, name);
        self.key_index
            .find(widen_hash(hash), |(stored_hash, key)| {
                *stored_hash == hash && self.key_is(*key, scope, name)
            })
            .map(|(_, key)| *key)
    }

    /// Notes that `row` has a value of `key`. Rows come in ascending order.
    #[inline]
    pub(crate) fn add_key_row(&mut self, key: KeyOrdinal, row: u32) {
        let entry = &mut self.keys[key as usize];
        if entry.last_row == row {
            entry.repeated |= entry.scope == KeyScope::Span;
            if key == intrinsic::EVENT_NAME {
                self.mark_several_events(row);
            }
            return;
        }
        if entry.rows == 0 {
            entry.first_row = row;
        }
        entry.last_row = row;
        entry.rows += 1;
    }

    #[inline(never)]
    fn mark_several_events(&mut self, row: u32) {
        let key = self.intern_key(KeyScope::Intrinsic, SEVERAL_EVENTS.as_bytes());
        self.add_scalar(key, (code::BOOL, TermBytes::Byte(1)), row);
    }

    /// Notes that an event has this key twice.
    pub(crate) fn mark_repeated(&mut self, key: KeyOrdinal) {
        self.keys[key as usize].repeated = true;
    }

    /// Indexes the texts in the maps and inner arrays of a value.
    pub(crate) fn add_nested_texts(&mut self, value: &AnyValueView<'_>, row: u32) {
        value.visit_nested_texts(&mut |text| {
            let key = self.intern_key(KeyScope::Intrinsic, NESTED_TEXT.as_bytes());
            self.add_scalar(key, text_term(text.as_bytes()), row);
        });
    }

    /// Adds `row` to the rows of a term. Rows come in ascending order; a row counts once. Returns
    /// the term, unless the value is rare and kept apart.
    #[inline(always)]
    pub(crate) fn add(
        &mut self,
        key: KeyOrdinal,
        code: u8,
        value: &TermBytes<'_>,
        row: u32,
    ) -> Option<TermOrdinal> {
        let bytes = match value {
            TermBytes::Borrowed(bytes) => *bytes,
            TermBytes::Word(word) => word,
            TermBytes::Byte(byte) => std::slice::from_ref(byte),
            TermBytes::Empty => &[],
            TermBytes::Long(text) => return self.add_long(key, code, text, row),
        };
        self.add_bytes(key, code, bytes, row)
    }

    /// Not inlined, to keep the buffer for the truncated text out of the hot path's stack frame.
    #[inline(never)]
    fn add_long(
        &mut self,
        key: KeyOrdinal,
        code: u8,
        text: &[u8],
        row: u32,
    ) -> Option<TermOrdinal> {
        let next = to_u32(self.terms.len());
        let term = self.add_bytes(key, code, &long_string(text), row);
        if term == Some(next) {
            let templates = self.keys[key as usize].templates.get_or_insert_default();
            templates.add_long(next, text, self.seed, &mut self.template_budget);
        }
        term
    }

    /// [`TermStore::add_key_row`] and [`TermStore::add`], for a value with one term.
    #[inline(always)]
    pub(crate) fn add_scalar(
        &mut self,
        key: KeyOrdinal,
        (code, value): (u8, TermBytes<'_>),
        row: u32,
    ) -> Option<TermOrdinal> {
        self.add_key_row(key, row);
        self.add(key, code, &value, row)
    }

    /// Notes that the span of `row` has a link to a trace. Rows come in ascending order.
    pub(crate) fn add_link(&mut self, trace: &[u8], row: u32) {
        self.links.push(row, link_hash(trace));
    }

    /// Rows with links, and the hash of each linked trace ID.
    pub(crate) const fn links(&self) -> &RareValues {
        &self.links
    }

    /// Adds `row` to a term that [`TermStore::add`] returned.
    #[inline]
    pub(crate) fn add_term_row(&mut self, term: TermOrdinal, row: u32) {
        self.listed_rows += usize::from(self.terms[term as usize].postings.add(row));
    }

    fn add_bytes(
        &mut self,
        key: KeyOrdinal,
        code: u8,
        value: &[u8],
        row: u32,
    ) -> Option<TermOrdinal> {
        let hash = self.term_hash(code, value);
        let entry = &mut self.keys[key as usize];
        if let Some(term) = entry.find_term(hash, &self.terms, &self.values, code, value) {
            self.add_term_row(term, row);
            return Some(term);
        }
        if entry.is_rare() && entry.add_rare(code, value, row) {
            self.rare_values += 1;
            if code == code::STRING {
                if let Some(texts) = &mut entry.peer_texts {
                    self.peer_text_bytes += texts.add(value, row);
                }
                let templates = entry.templates.get_or_insert_default();
                templates.add_rare(value, self.seed, &mut self.template_budget);
            }
            return None;
        }
        let ordinal = to_u32(self.terms.len());
        #[allow(clippy::cast_possible_truncation, reason = "term bytes are at most 264")]
        self.terms.push(TermEntry {
            offset: to_u32(self.values.len()),
            length: value.len() as u16,
            code,
            postings: TermPostings::new(row),
        });
        self.values.extend_from_slice(value);
        entry.terms.push(ordinal);
        entry
            .term_index
            .insert_unique(widen_hash(hash), (hash, ordinal), |(hash, _)| widen_hash(*hash));
        Some(ordinal)
    }

    #[inline]
    fn term_hash(&self, code: u8, value: &[u8]) -> u32 {
        shorten_hash(table_hash(self.seed ^ u64::from(code), value))
    }

    /// The term of that key and value, if there is one.
    pub(crate) fn find_term(&self, key: KeyOrdinal, code: u8, value: &[u8]) -> Option<TermOrdinal> {
        let hash = self.term_hash(code, value);
        self.keys.get(key as usize)?.find_term(hash, &self.terms, &self.values, code, value)
    }

    /// All keys in order of appearance, the intrinsic ones first.
    pub(crate) fn keys(&self) -> &[KeyEntry] {
        &self.keys
    }

    /// A key's bytes.
    #[inline]
    pub(crate) fn key_name(&self, key: &KeyEntry) -> &[u8] {
        &self.key_bytes[key.offset as usize..][..key.length as usize]
    }

    pub(crate) fn term_count(&self) -> u32 {
        to_u32(self.terms.len())
    }

    pub(crate) fn term(&self, term: TermOrdinal) -> &TermEntry {
        &self.terms[term as usize]
    }

    /// A term's value bytes.
    #[inline]
    pub(crate) fn value(&self, term: &TermEntry) -> &[u8] {
        &self.values[term.offset as usize..][..usize::from(term.length)]
    }

    /// Keeps the whole `text` of a long string's term. Returns false if another text has the same term.
    pub(crate) fn keep_text(&mut self, term: TermOrdinal, text: &[u8]) -> bool {
        **self.long_texts.entry(term).or_insert_with(|| text.into()) == *text
    }

    /// The value of a string's term, or the text that was kept for it.
    #[inline]
    pub(crate) fn text(&self, ordinal: TermOrdinal) -> &[u8] {
        match self.term(ordinal) {
            term if term.code == code::STRING => self.value(term),
            _ => self.long_texts.get(&ordinal).map_or(&[], |text| text),
        }
    }

    /// The approximate memory use in bytes. Kept texts are left out, because their spans count them.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.values.capacity()
            + self.key_bytes.capacity()
            + self.terms.capacity() * size_of::<TermEntry>()
            + self.keys.capacity() * size_of::<KeyEntry>()
            + self.key_index.capacity() * 10
            // Lists double as they grow; each term is also in its key's list and index.
            + self.listed_rows * 6
            + self.terms.len() * 22 + self.peer_text_bytes
            + self.rare_values * 24 + self.links.rows.len() * 18 + self.template_budget.used_bytes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::term::code;

    fn rows(store: &TermStore, key: u32, value: &[u8], rows_max: u32) -> Vec<u32> {
        let term = store.find_term(key, code::STRING, value).unwrap();
        store.term(term).postings.rows(rows_max).to_vec()
    }

    #[test]
    fn term_rows_are_deduplicated_and_cut_at_a_limit() {
        let mut store = TermStore::new(7);
        let key = store.intern_key(KeyScope::Span, b"k");
        for row in [1, 1, 4, 4, 9] {
            store.add_key_row(key, row);
            store.add(key, code::STRING, &TermBytes::Borrowed(b"v"), row);
        }
        assert_eq!(rows(&store, key, b"v", 100), [1, 4, 9]);
        assert_eq!(rows(&store, key, b"v", 9), [1, 4]);
        assert_eq!(rows(&store, key, b"v", 1), [0u32; 0]);
        let entry = &store.keys()[key as usize];
        assert_eq!((entry.rows, entry.first_row, entry.repeated), (3, 1, true));
    }

    #[test]
    fn keys_of_two_scopes_and_values_of_two_types_are_apart() {
        let mut store = TermStore::new(7);
        let span = store.intern_key(KeyScope::Span, b"a\0b");
        let event = store.intern_key(KeyScope::Event, b"a\0b");
        assert_ne!(span, event);
        assert_eq!(store.intern_key(KeyScope::Span, b"a\0b"), span);
        assert_eq!(store.find_key(KeyScope::Link, b"a\0b"), None);
        store.add(span, code::STRING, &TermBytes::Borrowed(b"x"), 1);
        store.add(span, code::STRING | code::ARRAY, &TermBytes::Borrowed(b"x"), 2);
        store.add(event, code::STRING, &TermBytes::Borrowed(b"x"), 3);
        assert_eq!(rows(&store, span, b"x", 9), [1]);
        assert_eq!(rows(&store, event, b"x", 9), [3]);
    }

    #[test]
    fn unique_values_are_hardly_interned_but_repeating_ones_are() {
        let mut store = TermStore::new(7);
        let [unique, users] = [b"a", b"b"].map(|name| store.intern_key(KeyScope::Span, name));
        let mut add = |key, value: u32, row| {
            let value = value.to_string();
            store.add_scalar(key, (code::STRING, TermBytes::Borrowed(value.as_bytes())), row)
        };
        let mut interned = 0;
        for row in 0..100_000 {
            interned += u32::from(add(unique, row, row).is_some());
            let user = add(users, row % 10_000, row);
            assert!(user.is_some() || row < 50_000, "{row}");
        }
        assert!((3_000..3_200).contains(&interned), "{interned}");
        assert!((100_000..100_040).any(|row| add(unique, u32::MAX, row).is_some()));
    }

    #[test]
    fn intrinsic_keys_have_fixed_ordinals() {
        let store = TermStore::new(1);
        for (at, name) in intrinsic::NAMES.iter().enumerate() {
            let found = store.find_key(KeyScope::Intrinsic, name.as_bytes());
            assert_eq!(found, Some(u32::try_from(at).unwrap()));
        }
    }
}
