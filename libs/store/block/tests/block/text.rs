//! The text index finds what a plain scan finds, in heads and in flushed and merged blocks.

use std::collections::BTreeSet;
use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use clew_block::{
    Block, BlockOptions, BlockSearcher, IndexPart, LookupResult, SectionKind, SpanTable,
};
use clew_traceql::RegexPattern;
use clew_traceql::plan::{AttributeScope, FieldCondition, ScopedField, ValuePredicate};
use proptest::prelude::*;
use proptest::sample::{Index, select};

use crate::merge::merge_with;
use crate::parts::run_until_loaded;
use crate::round_trip::{OPTIONS, build_table, flush, open, slice};
use crate::spans::{AttributeValue, Batch, TestSpan, traces_data};

const SPANS: u64 = 6_000;
const START: u64 = 1_700_000_000_000_000_000;

/// The span whose text is too long for the index.
const OVERSIZED: u64 = 4_242;

const GOLDEN: &[u8] = include_bytes!("../golden/v2-text-index.block");

const WORDS: [&str; 16] = [
    "Connection",
    "connection",
    "refused",
    "reset",
    "by",
    "peer:",
    "a",
    "bad",
    "Straße",
    "ΟΔΟΣ",
    "连接被拒绝",
    "رفض",
    "v2",
    "(retry",
    "3)\n",
    "",
];

fn options(text_index: bool) -> BlockOptions {
    BlockOptions {
        page_bytes: 32 << 10,
        text_index,
        span_sizes: false,
        nesting: false,
        verified_roots: false,
        ..OPTIONS
    }
}

fn random(n: u64) -> u64 {
    let mixed = (n + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    (mixed ^ mixed >> 32).wrapping_mul(0xd6e8_feb8_6659_fd93) >> 8
}

/// The value of an attribute: rare and short under `url`, long or common under `message`.
fn value(key: &str, n: u64) -> String {
    let words = |count: u64| {
        let word = |at| WORDS[random(n % 900 * 100 + at) as usize % WORDS.len()];
        (0..count).map(word).collect::<Vec<_>>().join(" ")
    };
    match (key, n % 3) {
        ("url", 0) => format!("/v1/orders/{:x}?page={}", random(n), n % 7),
        ("url", 1) => format!("/users/{}/Cart", random(n) % 100_000),
        ("url", _) => format!("/search?q={}&token=x{:o}y{n}", words(2), random(n)),
        _ if n == OVERSIZED => "padding ".repeat(20_000) + "needle",
        (_, 0) => words(3),
        _ => format!("order {n} failed: {}", words(60)),
    }
}

fn table(spans: impl Iterator<Item = u64>) -> SpanTable {
    table_with(spans, value)
}

fn table_with(spans: impl Iterator<Item = u64>, value: fn(&str, u64) -> String) -> SpanTable {
    let span = |n: u64| TestSpan {
        trace: (n / 30) as u8,
        id: (n % 30) as u8,
        kind: 2,
        start: START + n,
        duration: 1_000,
        name: "work".to_owned(),
        attributes: ["url", "message"]
            .map(|key| (key.to_owned(), AttributeValue::Text(value(key, n))))
            .into(),
        ..TestSpan::default()
    };
    build_table(&[traces_data(&[Batch { spans: spans.map(span).collect(), ..Batch::default() }])])
}

/// The same spans in each kind of source.
struct TextSources {
    head: SpanTable,
    flushed: (Block, Bytes),
    merged: BlockSearcher,
}

static SOURCES: LazyLock<TextSources> = LazyLock::new(|| {
    let head = table(0..SPANS);
    let flushed = flush(&head, &options(true));
    // The inputs of the merge are like the blocks of earlier releases.
    let halves = [0..3_015, 3_015..SPANS].map(|spans| flush(&table(spans), &options(false)));
    let merged = open(&merge_with(&halves, |_| true, &options(true)).written).unwrap().search;
    TextSources { head, flushed: (Block::open(&flushed).unwrap(), flushed), merged }
});

fn condition(key: &str, pattern: &RegexPattern) -> FieldCondition {
    FieldCondition {
        field: ScopedField::Attribute(AttributeScope::Span, key.into()),
        test: ValuePredicate::Matches(Arc::clone(pattern.regex())),
    }
}

fn lookup_lazily(condition: &FieldCondition) -> (LookupResult, Vec<IndexPart>) {
    let (block, bytes) = &SOURCES.flushed;
    run_until_loaded((block, bytes), |search| search.lookup(condition).unwrap())
}

/// Converts rows of a block to span numbers. In the head, the row of a span is its number.
fn with_span_numbers(search: &BlockSearcher, found: &LookupResult) -> LookupResult {
    let number = |row| (search.row_start_end(row).unwrap().0 - START) as u32;
    LookupResult { rows: found.rows.iter().map(number).collect(), exact: found.exact }
}

fn lookup_everywhere(condition: &FieldCondition) -> [LookupResult; 3] {
    let TextSources { head, merged, .. } = &*SOURCES;
    // Both blocks have the same rows.
    let [flushed, merged] = [lookup_lazily(condition).0, merged.lookup(condition).unwrap()]
        .map(|found| with_span_numbers(merged, &found));
    [head.lookup(condition, u32::MAX).unwrap(), flushed, merged]
}

fn scan(key: &str, pattern: &RegexPattern) -> BTreeSet<u32> {
    (0..SPANS).filter(|n| pattern.is_match(&value(key, *n))).map(|n| n as u32).collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]

    #[test]
    fn the_index_agrees_with_a_scan(
        key in select(vec!["url", "message"]), span in 0..OVERSIZED, start: Index,
        length in 1usize..30,
        form in select(vec![
            ".*@.*", "(?i).*@.*", "@.*", ".*@", ".*(@|reset by).*", ".*@.*refused.*", ".*@\\s+a.*",
        ]),
    ) {
        let text: Vec<char> = value(key, span).chars().chain(['x']).collect();
        let literal: String = text.iter().skip(start.index(text.len())).take(length).collect();
        let pattern = RegexPattern::new(&form.replace('@', &format!("\\Q{literal}\\E"))).unwrap();
        let expected = scan(key, &pattern);
        for found in lookup_everywhere(&condition(key, &pattern)) {
            let rows = BTreeSet::from_iter(found.rows.iter());
            prop_assert!(rows.is_superset(&expected), "{pattern:?} lost rows");
            prop_assert!(!found.exact || rows == expected, "{pattern:?} has wrong rows");
        }
    }
}

#[test]
fn words_and_phrases_without_ids_are_decided_exactly() {
    for source in ["(?i).*/cart.*", ".*/orders/.*", ".*q=Connection refused&.*", ".*=连接被.*"] {
        let pattern = RegexPattern::new(source).unwrap();
        let expected = scan("url", &pattern);
        assert!(!expected.is_empty(), "{source}");
        for found in lookup_everywhere(&condition("url", &pattern)) {
            assert_eq!((found.rows.iter().collect(), found.exact), (expected.clone(), true));
        }
    }
}

#[test]
fn a_text_that_is_too_long_for_the_index_is_always_a_candidate() {
    let pattern = RegexPattern::new(".*needle.*").unwrap();
    for found in lookup_everywhere(&condition("message", &pattern)) {
        assert_eq!((found.rows.to_vec(), found.exact), (vec![OVERSIZED as u32], false));
    }
}

#[test]
fn a_phrase_that_fits_everywhere_is_left_to_the_scan() {
    let statement = |_: &str, n: u64| match n {
        0 => "VACUUM ".repeat(500),
        _ => format!("SELECT a WHERE id IN ({}0)", "17, ".repeat(500 + n as usize)),
    };
    let head = table_with(0..30, statement);
    let block = open(&flush(&head, &options(true))).unwrap().search;
    // Only a lookup that gives up has the statement without numbers as a candidate.
    for (phrase, expected) in [("17, ".repeat(16), (30, false)), ("id IN".to_owned(), (29, true))] {
        let condition = condition("message", &RegexPattern::new(&format!(".*{phrase}.*")).unwrap());
        for found in [head.lookup(&condition, u32::MAX).unwrap(), block.lookup(&condition).unwrap()]
        {
            assert_eq!((found.rows.len(), found.exact), expected, "{phrase}");
        }
    }
}

#[test]
fn an_absent_phrase_takes_only_the_dictionaries() {
    let pattern = RegexPattern::new("(?i).*/no/such/thing.*").unwrap();
    let (found, parts) = lookup_lazily(&condition("url", &pattern));
    assert!(found.exact && found.rows.is_empty());
    assert_eq!(parts, [IndexPart::TextTerms, IndexPart::Dictionary]);
}

#[test]
fn damage_to_the_text_index_is_noticed() {
    let intact = Bytes::from_static(GOLDEN);
    let footer = Block::open(&intact).unwrap().footer().clone();
    for kind in [SectionKind::TextTerms, SectionKind::TextLists, SectionKind::TextDirectory] {
        let mut damaged = intact.to_vec();
        damaged[footer.section_range(kind).unwrap().end as usize - 1] ^= 1;
        assert!(open(&damaged.into()).is_err(), "{kind:?}");
    }
}

/// A new version of tantivy may write other bytes. Then keep this block, and add another.
#[test]
fn the_stored_text_index_is_read_and_written_alike() {
    let (written, golden) = (flush(&table(0..9), &options(true)), Bytes::from_static(GOLDEN));
    for kind in [SectionKind::TextTerms, SectionKind::TextLists, SectionKind::TextDirectory] {
        let [written, golden] = [&written, &golden].map(|bytes| {
            slice(bytes, &Block::open(bytes).unwrap().footer().section_range(kind).unwrap())
        });
        assert_eq!(written, golden, "{kind:?}");
    }
    let search = open(&golden).unwrap().search;
    for (source, count) in [(".* failed: .*", 6), (".*failed order.*", 0)] {
        let pattern = RegexPattern::new(source).unwrap();
        let found = search.lookup(&condition("message", &pattern)).unwrap();
        assert_eq!(found.rows.len(), count, "{source}");
    }
}
