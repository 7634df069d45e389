//! Span types make blocks smaller, and change no span and no look-up.

use bytes::Bytes;
use clew_block::{
    Block, BlockOptions, BlockSearcher, FormatVersion, IndexPart, SectionKind, SpanTable,
};
use clew_model::hash::fmix64;
use clew_model::otlp::AnyValueView;
use clew_model::otlp::writer::{NO_ATTRIBUTES, SpanWriter, encode_request, encode_resource};
use clew_traceql::plan::{AttributeScope, FieldCondition, Intrinsic, ScopedField, ValuePredicate};
use clew_traceql::value::Static;
use proptest::prelude::*;

use crate::conditions::condition;
use crate::naive::merged;
use crate::parts::run_until_loaded;
use crate::round_trip::{OPTIONS, build_table, flush, open, write_traces};
use crate::spans::{batches, traces_data};

const START: u64 = 1_700_000_000_000_000_000;
const SPANS_PER_TRACE: u64 = 10;
const ROUTES: u64 = 40;
/// Too many for types, and too few to be rare values.
const USERS: u64 = 100;

fn options(span_types: bool) -> BlockOptions {
    BlockOptions { span_types, page_bytes: 512 << 10, rollup: None, ..OPTIONS }
}

/// A request with so many spans, which `describe` gives their names and attributes.
pub(crate) fn request(spans: u64, describe: impl Fn(&mut SpanWriter, u64)) -> Bytes {
    let id = |number: u64| fmix64(number + 1).to_be_bytes();
    let span = |number: u64| {
        let (trace, position) = (number / SPANS_PER_TRACE, number % SPANS_PER_TRACE);
        let mut span = SpanWriter::new(u128::from(fmix64(trace + 1)).to_le_bytes(), id(number));
        if position > 0 {
            span.parent(id(number - position));
        }
        let start = START + trace * 1_000_000 + position * 10_000;
        describe(span.times(start, start + 5_000), number);
        span.finish()
    };
    encode_request(&encode_resource([("service.name", "shop")]), (0..spans).map(span)).into()
}

fn route(number: u64) -> u64 {
    fmix64(number) % ROUTES
}

/// Most values follow from the name. The statement is long, and differs in an ID.
pub(crate) fn shop_span(span: &mut SpanWriter, number: u64) {
    let (route, user) = (route(number), fmix64(number / SPANS_PER_TRACE) % USERS);
    let columns = Vec::from_iter((0..40).map(|it| format!("c{:x}", fmix64(route + it) >> 40)));
    span.name(format!("GET /{route}"))
        .attribute("http.route", format!("/shop/{route}").as_str())
        .attribute("code.function", format!("handle_{route}").as_str())
        .attribute("server.address", format!("host-{}", route / 4).as_str())
        .attribute("server.port", AnyValueView::Int(8_000 + route.cast_signed() % 7))
        .attribute("user.id", format!("user-{user}").as_str())
        .attribute(
            "db.statement",
            format!("SELECT {} WHERE id = {number}", columns.join(", ")).as_str(),
        );
}

/// Has more than the pages that a writer holds back as its sample.
fn shop() -> (Bytes, SpanTable) {
    let request = request(20_000, shop_span);
    (request.clone(), build_table(&[request]))
}

fn equals(name: &str, value: Static) -> FieldCondition {
    let field = ScopedField::Attribute(AttributeScope::Span, name.into());
    FieldCondition { field, test: ValuePredicate::Equals(value) }
}

pub(crate) fn section_bytes(block: &Bytes, kind: SectionKind) -> u64 {
    let range = Block::open(block).unwrap().footer().section_range(kind).unwrap();
    range.end - range.start
}

fn assert_has_traces(block: &Bytes, request: Bytes) {
    let opened = open(block).unwrap();
    let stored = opened.pages.iter().flat_map(|it| it.all_traces(opened.block.records()).unwrap());
    assert!(stored.eq(merged(&[request])));
}

#[test]
fn what_spans_repeat_is_stored_once() {
    let (request, table) = shop();
    let [typed, untyped] = [true, false].map(|span_types| flush(&table, &options(span_types)));
    assert_has_traces(&typed, request.clone());
    assert_eq!(write_traces(&merged(&[request]), &[], &options(true)), typed);
    // The IDs in the statements take the same room in both.
    for (kind, percent) in [(SectionKind::Pages, 90), (SectionKind::Postings, 70)] {
        let [typed, untyped] = [&typed, &untyped].map(|block| section_bytes(block, kind));
        assert!(100 * typed < percent * untyped, "{kind:?}: {typed} bytes against {untyped}");
    }
}

#[test]
fn terms_find_their_rows_through_types() {
    let (_, table) = shop();
    let [typed, untyped] = [true, false].map(|span_types| flush(&table, &options(span_types)));
    let (block, reference) = (Block::open(&typed).unwrap(), open(&untyped).unwrap().search);
    let routes = (0..ROUTES).map(|it| equals("http.route", Static::string(&format!("/shop/{it}"))));
    let conditions = Vec::from_iter(routes.chain([equals("server.port", Static::Int(8_003))]));
    let find = |search: &BlockSearcher, conditions: &[FieldCondition]| {
        Vec::from_iter(conditions.iter().map(|it| search.lookup(it).unwrap().rows.to_vec()))
    };
    let expected = find(&reference, &conditions);
    assert_eq!(expected[0].len(), (0..20_000).filter(|number| route(*number) == 0).count());
    assert_eq!(find(&open(&typed).unwrap().search, &conditions), expected);
    // Few terms are found by scans, and many after sorting the rows.
    for count in [1, conditions.len()] {
        let (found, parts) =
            run_until_loaded((&block, &typed), |it| find(it, &conditions[..count]));
        assert_eq!(found, expected[..count]);
        assert!(parts.contains(&IndexPart::RowTypes));
    }
}

#[test]
fn a_term_outside_of_types_does_not_read_them() {
    let typed = flush(&shop().1, &options(true));
    let user = equals("user.id", Static::string(&format!("user-{}", fmix64(7) % USERS)));
    let block = Block::open(&typed).unwrap();
    let (rows, parts) =
        run_until_loaded((&block, &typed), |it| it.lookup(&user).unwrap().rows.len());
    assert!(rows >= SPANS_PER_TRACE && !parts.contains(&IndexPart::RowTypes), "{rows}, {parts:?}");
}

#[test]
fn a_unique_value_does_not_read_the_types() {
    let request = request(20_000, |span, number| {
        shop_span(span, number);
        span.attribute("request.id", format!("{:x}", fmix64(number)).as_str());
    });
    let typed = flush(&build_table(&[request]), &options(true));
    let id = equals("request.id", Static::string(&format!("{:x}", fmix64(77))));
    let block = Block::open(&typed).unwrap();
    let (rows, parts) = run_until_loaded((&block, &typed), |it| it.lookup(&id).unwrap().rows.len());
    assert!(rows > 0 && !parts.contains(&IndexPart::RowTypes), "{rows}, {parts:?}");
}

#[test]
fn events_near_each_other_or_the_end_take_few_bytes() {
    const SPANS: u64 = 5_000;
    let span = |number: u64| {
        let trace = u128::from(fmix64(number / SPANS_PER_TRACE + 1)).to_le_bytes();
        let mut span = SpanWriter::new(trace, fmix64(number + 1).to_be_bytes());
        let random = |part: u64, below: u64| fmix64(number << 3 | part) % below;
        let (start, end) = (START + number, START + number + 1_000_000 + random(0, 1 << 30));
        let first = start + random(1, 100);
        span.times(start, end);
        for time in [first, first + random(2, 100), end - random(3, 100)] {
            span.event(time, "step", NO_ATTRIBUTES);
        }
        if number.is_multiple_of(100) {
            for time in [0, start - 5, end + 5, u64::MAX] {
                span.event(time, "outside", NO_ATTRIBUTES);
            }
        }
        span.finish()
    };
    let request = Bytes::from(encode_request(&[], (0..SPANS).map(span)));
    let typed = flush(&build_table(std::slice::from_ref(&request)), &options(true));
    assert_has_traces(&typed, request);
    // Each span has a tenth of a trace ID. Relative to the start, the last event alone needs 4 bytes.
    let bytes = section_bytes(&typed, SectionKind::Pages);
    assert!(bytes < 6 * SPANS, "{bytes} bytes");
}

type Describe = fn(&mut SpanWriter, u64);

/// What is unique, how many spans to test that with, and how to write them.
pub(crate) fn spans_that_repeat_nothing() -> [(&'static str, u64, Describe); 5] {
    [
        ("names", 5_000, |span, n| _ = span.name(format!("job {:x}", fmix64(n)))),
        ("keys", 5_000, |span, n| _ = span.attribute(format!("key.{n}"), "value")),
        ("numbers", 5_000, |span, n| {
            _ = span.attribute("size", AnyValueView::Int(fmix64(n).cast_signed() >> 30))
        }),
        ("huge values", 60, |span, n| {
            let words = (0..3_000).map(|it| format!("{:x} ", fmix64(n << 20 | it)));
            span.attribute("body", String::from_iter(words).as_str());
        }),
        ("combinations", 5_000, |span, n| {
            for key in 0..12 {
                span.attribute(
                    format!("flag.{key}"),
                    AnyValueView::Int(fmix64(n << 4 | key).cast_signed() & 1),
                );
            }
        }),
    ]
}

#[test]
fn spans_that_repeat_nothing_take_hardly_more_room() {
    let cases = spans_that_repeat_nothing();
    for (name, spans, describe) in cases {
        let request = request(spans, describe);
        let table = build_table(std::slice::from_ref(&request));
        let [typed, untyped] = [true, false].map(|span_types| flush(&table, &options(span_types)));
        assert!(
            5 * typed.len() <= 6 * untyped.len(),
            "{name}: {} > {}",
            typed.len(),
            untyped.len()
        );
        assert_has_traces(&typed, request);
    }
}

#[test]
fn beyond_the_limit_of_types_values_stay_in_pages() {
    // Each name is in three traces, which makes it a constant.
    const SPANS: u64 = 3 * 66_000;
    let request = request(SPANS, |span, number| {
        span.name(format!("{}", number / 30 * 10 + number % 10));
    });
    let options = BlockOptions { page_bytes: 16 << 20, text_index: false, ..options(true) };
    let typed = flush(&build_table(std::slice::from_ref(&request)), &options);
    assert_has_traces(&typed, request);
    let search = open(&typed).unwrap().search;
    for name in ["0", "33000", "65999"] {
        let (field, name) = (ScopedField::Intrinsic(Intrinsic::Name), Static::string(name));
        let found = search.lookup(&FieldCondition { field, test: ValuePredicate::Equals(name) });
        assert!(found.unwrap().rows.len() >= 3);
    }
}

proptest! {
    /// Copies of the same spans in many traces, so that their values become constants.
    #[test]
    fn both_formats_have_the_same_spans_and_find_the_same_rows(
        batches in batches(), conditions in proptest::collection::vec(condition(), 1..8),
    ) {
        let copy = |number: u8| {
            let mut batches = batches.clone();
            batches.iter_mut().flat_map(|it| &mut it.spans).for_each(|it| it.trace += 8 * number);
            traces_data(&batches)
        };
        let requests = Vec::from_iter((0..12).map(copy));
        let table = build_table(&requests);
        let [typed, untyped] = [true, false].map(|span_types| {
            open(&flush(&table, &BlockOptions { span_types, page_bytes: 9_000, ..OPTIONS })).unwrap()
        });
        prop_assert_eq!(typed.block.footer().version, FormatVersion::V4);
        prop_assert_eq!(untyped.block.footer().version, FormatVersion::V3);
        for trace in merged(&requests) {
            prop_assert_eq!(typed.trace(&trace.id).unwrap(), Some(trace.clone()));
            prop_assert_eq!(untyped.trace(&trace.id).unwrap(), Some(trace));
        }
        for condition in conditions {
            let [typed, untyped] = [&typed, &untyped].map(|it| it.search.lookup(&condition).unwrap());
            prop_assert_eq!((typed.rows, typed.exact), (untyped.rows, untyped.exact));
        }
    }
}
