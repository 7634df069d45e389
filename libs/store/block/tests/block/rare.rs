//! Keys whose values hardly ever repeat are indexed apart from terms; lookups see no difference.

use std::collections::BTreeSet;
use std::ops::Bound;

use clew_block::{BlockOptions, LookupResult, RowSet, SectionKind, SpanTable};
use clew_traceql::plan::{AttributeScope, FieldCondition, ScopedField, ValuePredicate};
use clew_traceql::value::Static;

use crate::round_trip::{OPTIONS, build_table, flush, open, tag_values};
use crate::spans::{
    AttributeValue, Batch, TestSpan, any_value, bare_traces_data, bytes_field, traces_data,
};
use crate::types::section_bytes;

const SPANS: u64 = 9_000;

/// Unique texts and numbers, with a few that repeat late.
fn text_value(n: u64) -> String {
    match n {
        8_000.. if n.is_multiple_of(500) => "seen twice and more".to_owned(),
        _ => format!("{:016x}", n.wrapping_mul(0x9e37_79b9_7f4a_7c15)),
    }
}

fn int_value(n: u64) -> i64 {
    if n > 8_900 { 77 } else { (n * 31) as i64 - 5_000 }
}

fn double_value(n: u64) -> f64 {
    n as f64 / 8.0 - 100.0
}

pub(crate) fn span(n: u64) -> TestSpan {
    TestSpan {
        trace: (n % 200) as u8,
        id: (n / 200) as u8,
        kind: 2,
        start: 1_700_000_000_000_000_000 + n * 1_000_000,
        duration: 1_000,
        name: "work".to_owned(),
        attributes: vec![
            ("request.id".to_owned(), AttributeValue::Text(text_value(n))),
            ("size".to_owned(), AttributeValue::Int(int_value(n))),
            ("ratio".to_owned(), AttributeValue::Double(double_value(n))),
            ("method".to_owned(), AttributeValue::Text("GET".to_owned())),
        ],
        events: vec![(
            "e".to_owned(),
            vec![("event.id".to_owned(), AttributeValue::Text(text_value(n)))],
        )],
        ..TestSpan::default()
    }
}

fn table() -> SpanTable {
    let batch = |first| Batch {
        resource: vec![("service.name".to_owned(), AttributeValue::Text("shop".to_owned()))],
        spans: (first..first + 300).map(span).collect(),
        ..Batch::default()
    };
    build_table(&Vec::from_iter((0..SPANS).step_by(300).map(|first| traces_data(&[batch(first)]))))
}

/// The numbers of the spans at these rows, derived from their start times.
pub(crate) fn numbers(rows: &RowSet, start: impl Fn(u32) -> u64) -> BTreeSet<u64> {
    rows.iter().map(|row| (start(row) - 1_700_000_000_000_000_000) / 1_000_000).collect()
}

fn attribute(name: &str) -> ScopedField {
    ScopedField::Attribute(AttributeScope::Span, name.into())
}

fn text(value: &str) -> ValuePredicate {
    ValuePredicate::Equals(Static::String(value.into()))
}

#[test]
fn lookups_of_rare_values_lose_nothing_and_exact_ones_add_nothing() {
    use ValuePredicate::{Equals, Exists, Matches, NotEquals, NumberRange};
    let table = table();
    let search = open(&flush(&table, &OPTIONS)).unwrap().search;
    let check = |field: &ScopedField, test, passes: &dyn Fn(u64) -> bool| {
        let condition = FieldCondition { field: field.clone(), test };
        // Returns how many rows were found in excess.
        let compare = |found: LookupResult, start: &dyn Fn(u32) -> u64, below: u64| {
            let rows = numbers(&found.rows, start);
            let expected = BTreeSet::from_iter((0..below).filter(|n| passes(*n)));
            assert!(rows.is_superset(&expected), "{condition:?}");
            if found.exact {
                assert_eq!(rows, expected, "{condition:?}");
            }
            rows.len() - expected.len()
        };
        for (rows_max, below) in [(u32::MAX, SPANS), (8_700, 8_700)] {
            let found = table.lookup(&condition, rows_max).unwrap();
            compare(found, &|row| table.row_start_end(row).unwrap().0, below);
        }
        let found = search.lookup(&condition).unwrap();
        let excess = compare(found, &|row| search.row_start_end(row).unwrap().0, SPANS);
        // Never more than the rows of a few pages for a text that is looked up whole.
        if matches!(condition.test, Equals(Static::String(_))) {
            assert!(excess < 1_000, "{condition:?}: {excess}");
        }
    };
    let range = |low, high| NumberRange(Bound::Included(low), Bound::Excluded(high));
    let [id, size, ratio] = ["request.id", "size", "ratio"].map(attribute);
    check(&id, text("no such"), &|_| false);
    check(&id, Exists, &|_| true);
    check(&id, text("seen twice and more"), &|n| n >= 8_000 && n.is_multiple_of(500));
    check(&id, NotEquals(Static::string(&text_value(5_555))), &|n| n != 5_555);
    let seen = regex::Regex::new("^(?s:seen.*)$").unwrap();
    check(&id, Matches(seen.into()), &|n| text_value(n).starts_with("seen"));
    check(&size, Equals(Static::Int(77)), &|n| int_value(n) == 77);
    check(&size, NotEquals(Static::Int(int_value(8_999))), &|n| int_value(n) != int_value(8_999));
    check(&size, Equals(Static::Float(77.5)), &|_| false);
    check(&size, range(1_000.0, 90_000.0), &|n| (1_000..90_000).contains(&int_value(n)));
    check(&ratio, range(-50.0, 0.5), &|n| (-50.0..0.5).contains(&double_value(n)));
    let event_id = ScopedField::Attribute(AttributeScope::Event, "event.id".into());
    check(&event_id, text(&text_value(5_000)), &|n| n == 5_000);
    for n in [0, 1, 2_047, 2_048, 2_049, 5_555, 7_999, 8_999] {
        let value = text_value(n);
        check(&id, text(&value), &|m| text_value(m) == value);
        check(&ratio, Equals(Static::Float(double_value(n))), &|m| m == n);
    }
}

/// The same spans with `request.id` encoded with its value before its name, which is allowed and
/// makes pages store it as raw bytes.
fn unusual_table() -> SpanTable {
    let buffer = |n| {
        let mut span = span(n);
        let (key, value) = span.attributes.remove(0);
        let pair = [bytes_field(2, &any_value(&value)), bytes_field(1, key.as_bytes())].concat();
        bare_traces_data(&[[span.encode(), bytes_field(9, &pair)].concat()])
    };
    build_table(&Vec::from_iter((0..SPANS).map(buffer)))
}

#[test]
fn pages_know_the_rows_of_a_rare_text() {
    assert_pages_find_rare_texts(&table());
}

#[test]
fn a_rare_text_in_an_unusual_encoding_is_found() {
    assert_pages_find_rare_texts(&unusual_table());
}

fn assert_pages_find_rare_texts(table: &SpanTable) {
    let opened = open(&flush(table, &OPTIONS)).unwrap();
    let records = opened.block.records();
    for n in [3, 4_000, 8_500] {
        let value = text_value(n);
        let (mut found, mut listed) = (RowSet::new(), BTreeSet::new());
        for page in &opened.pages {
            for row in page.rows_with_text("request.id", &value, records) {
                found.insert(row);
            }
            page.visit_texts("request.id", &found, records, |text| {
                listed.insert(text.to_owned());
            });
        }
        let start = |row| opened.search.row_start_end(row).unwrap().0;
        let expected: BTreeSet<u64> = (0..SPANS).filter(|m| text_value(*m) == value).collect();
        assert_eq!(numbers(&found, start), expected);
        assert_eq!(listed, [value].into());
    }
}

#[test]
fn rare_numbers_are_values_and_rare_texts_are_named_by_their_rows() {
    let table = table();
    let opened = open(&flush(&table, &OPTIONS)).unwrap();
    let values = |name| {
        let (values, end) = tag_values(&opened.search, &attribute(name)).unwrap();
        (BTreeSet::from_iter(values.iter().map(|tag| tag.value.to_string())), end)
    };
    assert_eq!(values("size").0, (0..SPANS).map(|n| int_value(n).to_string()).collect());
    let (mut ids, end) = values("request.id");
    for page in &opened.pages {
        page.visit_texts("request.id", &end.long_values, opened.block.records(), |text| {
            ids.insert(Static::String(text.into()).to_string());
        });
    }
    let expected = (0..SPANS).map(|n| Static::String(text_value(n).into()).to_string()).collect();
    assert_eq!(ids, expected);
}

#[test]
fn the_trace_filter_has_few_false_positives() {
    let opened = open(&flush(&table(), &OPTIONS)).unwrap();
    let filter = opened.block.filter();
    assert!((0..200).all(|n| filter.contains(&clew_model::TraceId(span(n).trace_id()))));
    let absent = (1..=100_000u128).map(|n| clew_model::TraceId((n << 40).to_be_bytes()));
    let passed = absent.filter(|id| filter.contains(id)).count();
    assert!(passed < 10, "{passed} of 100,000");
}

/// Longer than a term, and unique but for the one that every 500th span has.
fn long_text(n: u64) -> String {
    let id = if n.is_multiple_of(500) { "common".to_owned() } else { text_value(n) };
    format!("{} WHERE id = '{id}'", "SELECT a long list of columns, ".repeat(10))
}

const LONG_TEXTS: u64 = 3_000;

type TextTest<'a> = &'a dyn Fn(&str) -> bool;

fn long_texts_table() -> SpanTable {
    let span = |n| TestSpan {
        attributes: vec![("db.statement".to_owned(), AttributeValue::Text(long_text(n)))],
        ..span(n)
    };
    let spans = (0..LONG_TEXTS).map(span).collect();
    build_table(&[traces_data(&[Batch { spans, ..Batch::default() }])])
}

#[test]
fn lookups_of_rare_long_texts_lose_nothing() {
    use ValuePredicate::{Exists, Matches, NotEquals, StringRange};
    let (table, field, wanted) = (long_texts_table(), attribute("db.statement"), long_text(1_234));
    let pattern = regex::Regex::new(&format!("^(?s:.*{}.*)$", text_value(1_234))).unwrap();
    let above = StringRange(Bound::Excluded(wanted.as_str().into()), Bound::Unbounded);
    let cases: [(ValuePredicate, TextTest<'_>); 7] = [
        (text(&wanted), &|it| it == wanted),
        (text(&long_text(0)), &|it| it.contains("common")),
        (text(&long_text(LONG_TEXTS + 1)), &|_| false),
        (NotEquals(Static::string(&wanted)), &|it| it != wanted),
        (Matches(pattern.into()), &|it| it == wanted),
        (above, &|it| it > wanted.as_str()),
        (Exists, &|_| true),
    ];
    for text_index in [true, false] {
        let search = open(&flush(&table, &BlockOptions { text_index, ..OPTIONS })).unwrap().search;
        for (test, passes) in &cases {
            let condition = FieldCondition { field: field.clone(), test: test.clone() };
            let found = search.lookup(&condition).unwrap();
            let rows = numbers(&found.rows, |row| search.row_start_end(row).unwrap().0);
            let expected = BTreeSet::from_iter((0..LONG_TEXTS).filter(|n| passes(&long_text(*n))));
            assert!(rows.is_superset(&expected), "{condition:?}");
            assert!(!found.exact || rows == expected, "{condition:?}");
            if matches!(test, ValuePredicate::Equals(_)) {
                assert!(rows.len() < expected.len() + 20, "{condition:?}: {}", rows.len());
            }
        }
    }
}

#[test]
fn rare_long_texts_stay_out_of_the_dictionary() {
    let block = flush(&long_texts_table(), &OPTIONS);
    let dictionary = section_bytes(&block, SectionKind::Dictionary);
    assert!(dictionary < LONG_TEXTS, "{dictionary} bytes");
    let opened = open(&block).unwrap();
    let (_, end) = tag_values(&opened.search, &attribute("db.statement")).unwrap();
    let mut texts = BTreeSet::new();
    for page in &opened.pages {
        page.visit_texts("db.statement", &end.long_values, opened.block.records(), |text| {
            texts.insert(text.to_owned());
        });
    }
    assert_eq!(texts, (0..LONG_TEXTS).map(long_text).collect());
}
