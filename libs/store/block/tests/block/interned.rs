//! A table keeps spans shredded and interned. However they are encoded, it returns the bytes that were
//! sent, and writes the same block as from those bytes.

use bytes::Bytes;
use clew_block::{BlockOptions, BlockWriter, SpanTable, TablePrefix, TraceFlags, write_block};
use clew_model::wire::{put_bytes_field, put_fixed32_field, put_fixed64_field, put_varint_field};
use clew_test_features::sampled_cases;
use proptest::prelude::*;
use proptest::sample::select;

use crate::naive::merged;
use crate::round_trip::{OPTIONS, meta, open};
use crate::spans::{AttributeValue, any_value, message};

fn field(number: u32, content: &[u8]) -> Vec<u8> {
    message(|out| put_bytes_field(out, number, content))
}

fn varint_field(number: u32, value: u64) -> Vec<u8> {
    message(|out| put_varint_field(out, number, value))
}

fn time_field(number: u32, nanos: u64) -> Vec<u8> {
    message(|out| put_fixed64_field(out, number, nanos))
}

fn attribute(number: u32, key: &str, value: &AttributeValue) -> Vec<u8> {
    field(number, &[field(1, key.as_bytes()), field(2, &any_value(value))].concat())
}

/// Valid fields of a span, in usual and unusual encodings.
fn optional_fields() -> Vec<Vec<u8>> {
    use AttributeValue::{Array, Bool, Double, Int, Text};
    let values = [
        Text("a".to_owned()),
        Text("long ".repeat(60)),
        Int(-1),
        Double(-0.0),
        Double(f64::NAN),
        Bool(true),
        Array(vec![Int(1), Text("a".to_owned())]),
    ];
    let mut fields = vec![
        field(3, b"ot=th:8"),
        field(4, &1u64.to_be_bytes()),
        field(4, &[0; 8]),
        field(4, &[9; 8]),
        field(4, b""),
        field(5, b"a"),
        field(5, b"b"),
        // A name whose length takes two bytes.
        vec![5 << 3 | 2, 0x81, 0, b'a'],
        varint_field(6, 2),
        varint_field(6, 9),
        time_field(7, 0),
        time_field(8, 1),
        varint_field(10, 300),
        field(11, b""),
        field(11, &[time_field(1, 5), field(2, b"a"), varint_field(4, 1)].concat()),
        field(11, &[field(2, b"a"), field(2, b"b")].concat()),
        field(11, &varint_field(9, 1)),
        field(13, &[field(1, &[7; 16]), attribute(4, "k", &values[0])].concat()),
        field(15, b""),
        field(15, &varint_field(3, 2)),
        field(15, &field(2, b"a")),
        field(15, &[field(2, b"a"), varint_field(3, 2)].concat()),
        message(|out| put_fixed32_field(out, 16, 257)),
        varint_field(99, 1),
    ];
    for value in &values {
        fields.extend([attribute(9, "k", value), field(11, &attribute(3, "k", value))]);
    }
    fields
}

/// Spans with IDs and times, 20 in a trace, each followed by some other fields.
fn build_spans(optional: impl IntoIterator<Item = Vec<u8>>) -> Vec<Vec<u8>> {
    let span = |(at, optional): (u64, Vec<u8>)| {
        let trace_id = field(1, &u128::from(at / 20 + 1).to_be_bytes());
        let span_id = field(2, &(at + 1).to_be_bytes());
        [trace_id, span_id, time_field(7, 100 + at), time_field(8, 900 + at), optional].concat()
    };
    (0..).zip(optional).map(span).collect()
}

fn traces_data(spans: &[Vec<u8>]) -> Bytes {
    let scope_spans: Vec<u8> = spans.iter().flat_map(|span| field(2, span)).collect();
    field(1, &field(2, &scope_spans)).into()
}

/// Pushes the spans into a table, checks that it returns them unchanged, and writes it as a block.
fn flush(spans: &[Vec<u8>], options: &BlockOptions) -> Bytes {
    let mut table = SpanTable::new(1);
    assert_eq!(table.push(&traces_data(spans)).unwrap().rejected, 0);
    for (row, span) in (0..).zip(spans) {
        assert_eq!(table.span(row).unwrap().bytes, *span);
    }
    let rows = TablePrefix { table: &table, rows_max: u32::MAX };
    write_block(&[rows], options, meta()).unwrap().into()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(sampled_cases(256)))]

    #[test]
    fn fields_in_any_order_and_encoding_give_the_same_block(
        optional in prop::collection::vec(prop::collection::vec(select(optional_fields()), 0..6), 1..30),
    ) {
        let spans = build_spans(optional.iter().map(|fields| fields.concat()));
        let mut writer = BlockWriter::new(&OPTIONS, meta(), 7).unwrap();
        for trace in &merged(&[traces_data(&spans)]) {
            writer.push_trace(trace, TraceFlags::default()).unwrap();
        }
        prop_assert_eq!(flush(&spans, &OPTIONS), Bytes::from(writer.finish().unwrap()));
    }
}

#[test]
fn spans_beyond_the_limit_of_shapes_are_kept() {
    // Each has a shape of its own.
    let keys = |at: u32| {
        let key = |key: u32| attribute(9, &key.to_string(), &AttributeValue::Bool(true));
        [key(at % 300), key(300 + at / 300)].concat()
    };
    assert_kept(build_spans((0..66_000).map(keys)));
}

#[test]
fn spans_beyond_the_limit_of_fields_are_kept() {
    let key = |key: u32| attribute(9, &key.to_string(), &AttributeValue::Int(key.into()));
    assert_kept(build_spans((0..700).map(|at| (at * 100..(at + 1) * 100).flat_map(key).collect())));
}

/// The spans arrive in another order than a block has them, so others find room in the block than in
/// the table.
fn assert_kept(mut spans: Vec<Vec<u8>>) {
    spans.reverse();
    let block = open(&flush(&spans, &BlockOptions::default())).unwrap();
    let traces = merged(&[traces_data(&spans)]);
    for trace in traces.iter().step_by(20).chain(traces.last()) {
        assert_eq!(block.trace(&trace.id).unwrap().as_ref(), Some(trace));
    }
}

#[test]
fn a_span_with_damaged_text_leaves_nothing_in_the_index() {
    let damaged = field(9, &[field(1, b"bad"), field(2, &field(1, b"\xff"))].concat());
    let good = attribute(9, "good", &AttributeValue::Int(1));
    let mut table = SpanTable::new(1);
    let pushed = table.push(&traces_data(&build_spans([[good, damaged].concat(), Vec::new()])));
    assert_eq!(pushed.map(|pushed| (pushed.rejected, pushed.rows)).unwrap(), (1, 0..1));
    let names = table.tag_names(None, 1).unwrap();
    assert!(names.iter().all(|tag| !["good", "bad"].contains(&&*tag.name)), "{names:?}");
}
