//! A block written by the first release, which every later one must open.

use std::collections::BTreeSet;

use bytes::Bytes;
use clew_block::{Block, BlockOptions, IndexPart, ParentLocation};
use clew_model::semconv::CountingRules;
use clew_model::trace::Trace;
use clew_rollup::{Rollup, RollupOptions, RollupSelection, RollupSeries, SeriesFamily};
use clew_traceql::plan::{AttributeScope, FieldCondition, Intrinsic, ScopedField, ValuePredicate};
use clew_traceql::value::{SpanStatus, Static};

use crate::naive::merged;
use crate::round_trip::{OPTIONS, build_table, flush, open, slice};
use crate::spans::{AttributeValue, Batch, TestAttributes, TestSpan, traces_data};

/// Blocks from each revision of the writer: the first, then with external parent IDs, an index
/// directory, a rollup, plain sums in it, narrow columns, delta-encoded histograms, and span trees.
const GOLDEN: [&[u8]; 8] = [
    include_bytes!("../golden/v2.block"),
    include_bytes!("../golden/v2-absent-parents.block"),
    include_bytes!("../golden/v2-index-directory.block"),
    include_bytes!("../golden/v2-rollup.block"),
    include_bytes!("../golden/v2-plain-sums.block"),
    include_bytes!("../golden/v2-narrow-columns.block"),
    include_bytes!("../golden/v2-distances.block"),
    include_bytes!("../golden/v2-skeletons.block"),
];

const PARTITIONED: &[u8] = include_bytes!("../golden/v2-partitioned-rollup.block");
const SPAN_SIZES: &[u8] = include_bytes!("../golden/v2-span-sizes.block");
const VERSION_3: &[u8] = include_bytes!("../golden/v3.block");
const VERSION_4: &[u8] = include_bytes!("../golden/v4.block");

fn text(text: &str) -> AttributeValue {
    AttributeValue::Text(text.to_owned())
}

fn attributes(pairs: &[(&str, AttributeValue)]) -> TestAttributes {
    pairs.iter().map(|(key, value)| ((*key).to_owned(), value.clone())).collect()
}

fn span(trace: u8, id: u8, parent: u8, name: &str) -> TestSpan {
    TestSpan {
        trace,
        id,
        parent,
        kind: i32::from(id % 4),
        start: 1_700_000_000_000_000_000 + u64::from(id) * 1_000,
        duration: 5_000_000 + i64::from(id),
        name: name.to_owned(),
        status: i32::from(id == 2) * 2,
        message: if id == 2 { "it broke".to_owned() } else { String::new() },
        attributes: attributes(&[
            ("http.status_code", AttributeValue::Int(200 + i64::from(id))),
            ("http.method", text("GET")),
            ("ratio", AttributeValue::Double(0.5)),
            ("tags", AttributeValue::Array(vec![text("x"), AttributeValue::Int(7)])),
            ("long", text(&"l".repeat(300))),
        ]),
        events: vec![("exception".to_owned(), attributes(&[("message", text("no"))]))],
        links: vec![attributes(&[("why", AttributeValue::Bool(true))])],
    }
}

/// What the golden block holds.
pub(crate) fn small_batches() -> Vec<Batch> {
    let batch = |service: &str, spans| Batch {
        resource: attributes(&[("service.name", text(service)), ("pod", text("p-1"))]),
        schema_url: "https://opentelemetry.io/schemas/1.26.0".to_owned(),
        scope: (
            "lib".to_owned(),
            "1.0".to_owned(),
            attributes(&[("scope.key", AttributeValue::Int(1))]),
        ),
        spans,
    };
    vec![
        batch(
            "shop",
            vec![span(0, 0, 0, "GET /"), span(0, 1, 1, "render"), span(1, 0, 0, "GET /x")],
        ),
        batch("db", vec![span(0, 2, 1, "SELECT"), span(1, 2, 9, "SELECT")]),
    ]
}

fn write_small_batches(options: &BlockOptions) -> Bytes {
    let mut table = build_table(&[traces_data(&small_batches())]);
    table.mark_split(1);
    flush(&table, options)
}

#[test]
fn the_first_format_is_still_read() {
    GOLDEN.into_iter().chain([SPAN_SIZES, VERSION_3]).for_each(assert_readable);
}

#[test]
fn the_ids_of_absent_parents_are_there_since_they_are_written() {
    type ParentInfos = Vec<(Option<ParentLocation>, Option<[u8; 8]>)>;
    let absent: [ParentInfos; 8] = GOLDEN.map(|golden| {
        let opened = open(&Bytes::from_static(golden)).unwrap();
        let columns = opened.search.columns();
        let known = |row| (columns.parent(row), columns.absent_parent(row));
        (0..5).map(known).filter(|(parent, _)| *parent == Some(ParentLocation::Elsewhere)).collect()
    });
    let expected = |id: Option<[u8; 8]>| vec![(Some(ParentLocation::Elsewhere), id)];
    let known = expected(Some([9; 8]));
    assert_eq!(absent[0], expected(None));
    assert!(absent[1..].iter().all(|later| *later == known), "{absent:?}");
}

fn rollup_section(block: &Bytes) -> Bytes {
    slice(block, &Block::open(block).unwrap().rollup_range().unwrap())
}

fn read_rollup(golden: &'static [u8]) -> Rollup {
    let block = open(&golden.into()).unwrap().block;
    block.read_rollup(&rollup_section(&golden.into()), &RollupSelection::ALL).unwrap().0
}

#[test]
fn all_encodings_give_the_same_rollup() {
    let [first, later @ ..] = [GOLDEN[3], GOLDEN[4], GOLDEN[6], GOLDEN[7]].map(read_rollup);
    assert!(!first.is_empty());
    later.iter().for_each(|later| assert_eq!(*later, first));
}

fn assert_readable(golden: &'static [u8]) {
    let opened = open(&Bytes::from_static(golden)).unwrap();
    let traces: Vec<Trace> = merged(&[traces_data(&small_batches())]);
    assert_eq!(opened.block.footer().tenant.as_str(), "tenant");
    assert_eq!(opened.block.footer().lineage, ["old"]);
    assert_eq!(opened.block.footer().origin.through, 4);
    assert_eq!(opened.block.split_ids().ids().len(), 1);
    for trace in &traces {
        assert_eq!(opened.trace(&trace.id).unwrap().as_ref(), Some(trace));
        let ordinal = opened.search.traces().find(&trace.id).unwrap();
        assert_eq!(opened.search.traces().get(ordinal).unwrap().summary(), trace.summary());
    }
    let rows = |field, test| opened.search.lookup(&FieldCondition { field, test }).unwrap().rows;
    let code = ScopedField::Attribute(AttributeScope::Span, "http.status_code".into());
    assert_eq!(rows(code, ValuePredicate::Equals(Static::Float(201.0))).len(), 1);
    let status = ScopedField::Intrinsic(Intrinsic::Status);
    assert_eq!(rows(status, ValuePredicate::Equals(Static::Status(SpanStatus::Error))).len(), 2);
    let service = ScopedField::Attribute(AttributeScope::Resource, "service.name".into());
    assert_eq!(rows(service, ValuePredicate::Equals(Static::String("db".into()))).len(), 2);
    let long = ScopedField::Attribute(AttributeScope::Span, "long".into());
    assert_eq!(rows(long, ValuePredicate::Equals(Static::String("l".repeat(300).into()))).len(), 5);
}

/// Other tests make blocks of earlier releases with these rules, so the rollups must be theirs.
#[test]
fn earlier_rules_give_the_rollups_that_were_stored() {
    let v1 = RollupOptions::DEFAULT.with_rules(CountingRules::V1);
    for (rollup, span_sizes, golden) in [
        (RollupOptions::legacy(false), false, GOLDEN[6]),
        (v1.clone(), false, PARTITIONED),
        (v1, true, SPAN_SIZES),
    ] {
        let options = BlockOptions { rollup: Some(rollup), span_sizes, nesting: false, ..OPTIONS };
        assert_eq!(rollup_section(&write_small_batches(&options)), rollup_section(&golden.into()));
    }
}

/// Fails when the format changes, and when the compressor is updated. In the second case, keep the
/// old file as a block of the previous release, and add a new one.
fn assert_same_bytes(written: &[u8], golden: &[u8]) {
    if written != golden {
        let path = concat!(env!("CARGO_TARGET_TMPDIR"), "/golden.block");
        std::fs::write(path, written).unwrap();
        panic!("the block differs from the latest in tests/golden, it was written to {path}");
    }
}

#[test]
fn version_3_has_a_value_dictionary() {
    let rollup = Some(RollupOptions::DEFAULT.with_rules(CountingRules::V2));
    let options = BlockOptions {
        text_index: false,
        rollup,
        verified_roots: false,
        span_types: false,
        ..OPTIONS
    };
    assert_same_bytes(&write_small_batches(&options), VERSION_3);
    let (block, stored) = Block::open_without_resources(&Bytes::from_static(VERSION_3)).unwrap();
    let (_, values) = block.read_resources(&stored).unwrap();
    assert!(values.memory_bytes() > 300, "every page has the attribute `long`");
    assert_eq!(read_rollup(VERSION_3).count(SeriesFamily::Operations), 5);
}

/// The same spans in many traces, so that the block has constants, and lists with types.
pub(crate) fn repeated_batches() -> Vec<Batch> {
    let copy = |number: u8| {
        let mut batches = small_batches();
        for span in batches.iter_mut().flat_map(|batch| &mut batch.spans) {
            span.trace += 2 * number;
            span.attributes.push(("user.id".to_owned(), text(&format!("user-{number}"))));
        }
        batches
    };
    (0..12).flat_map(copy).collect()
}

#[test]
fn version_4_has_span_types() {
    let (request, golden) = ([traces_data(&repeated_batches())], Bytes::from_static(VERSION_4));
    let options = BlockOptions { text_index: false, rollup: None, page_bytes: 16_000, ..OPTIONS };
    assert_same_bytes(&flush(&build_table(&request), &options), VERSION_4);
    let opened = open(&golden).unwrap();
    assert!(opened.block.part_range(IndexPart::RowTypes).is_ok());
    for trace in merged(&request) {
        assert_eq!(opened.trace(&trace.id).unwrap(), Some(trace));
    }
    let field = ScopedField::Intrinsic(Intrinsic::Name);
    let test = ValuePredicate::Equals(Static::string("SELECT"));
    assert_eq!(opened.search.lookup(&FieldCondition { field, test }).unwrap().rows.len(), 24);
}

#[test]
fn a_partitioned_rollup_has_the_same_operations() {
    assert_readable(PARTITIONED);
    let [legacy, partitioned] = [GOLDEN[7], PARTITIONED].map(|golden| {
        let rollup = read_rollup(golden);
        let cells = rollup.minutes().flat_map(|(_, series)| series);
        BTreeSet::from_iter(cells.filter_map(|(series, stats)| {
            let RollupSeries::Operation { name, .. } = series else { return None };
            Some((name.clone(), stats.count, stats.errors, stats.nanos))
        }))
    });
    assert!(!legacy.is_empty());
    assert_eq!(partitioned, legacy);
}
