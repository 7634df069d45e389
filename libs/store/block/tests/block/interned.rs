//! A table keeps spans shredded and interned. However they are encoded, it returns the bytes that were
//! sent, and writes the same block as from those bytes.

use bytes::Bytes;
use clew_block::{BlockOptions, SpanTable};
use clew_model::wire::{put_fixed32_field, put_fixed64_field, put_varint_field};
use clew_test_features::sampled_cases;
use proptest::prelude::*;
use proptest::sample::select;

use crate::naive::merged;
use crate::round_trip::{OPTIONS, build_table, flush, open, write_traces};
use crate::spans::{AttributeValue, attribute_field, bare_traces_data, bytes_field, message};
use crate::typed_batch::build_typed_table;

fn varint_field(number: u32, value: u64) -> Vec<u8> {
    message(|out| put_varint_field(out, number, value))
}

fn time_field(number: u32, nanos: u64) -> Vec<u8> {
    message(|out| put_fixed64_field(out, number, nanos))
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
        bytes_field(3, b"ot=th:8"),
        bytes_field(4, &1u64.to_be_bytes()),
        bytes_field(4, &[0; 8]),
        bytes_field(4, &[9; 8]),
        bytes_field(4, b""),
        bytes_field(5, b"a"),
        bytes_field(5, b"b"),
        // A name whose length takes two bytes.
        vec![5 << 3 | 2, 0x81, 0, b'a'],
        varint_field(6, 2),
        varint_field(6, 9),
        time_field(7, 0),
        time_field(8, 1),
        varint_field(10, 300),
        bytes_field(11, b""),
        bytes_field(11, &[time_field(1, 5), bytes_field(2, b"a"), varint_field(4, 1)].concat()),
        bytes_field(11, &[bytes_field(2, b"a"), bytes_field(2, b"b")].concat()),
        bytes_field(11, &varint_field(9, 1)),
        bytes_field(13, &[bytes_field(1, &[7; 16]), attribute_field(4, "k", &values[0])].concat()),
        bytes_field(15, b""),
        bytes_field(15, &varint_field(3, 2)),
        bytes_field(15, &bytes_field(2, b"a")),
        bytes_field(15, &[bytes_field(2, b"a"), varint_field(3, 2)].concat()),
        message(|out| put_fixed32_field(out, 16, 257)),
        varint_field(99, 1),
    ];
    for value in &values {
        fields.extend([
            attribute_field(9, "k", value),
            bytes_field(11, &attribute_field(3, "k", value)),
        ]);
    }
    fields
}

/// Spans with IDs and times, 20 in a trace, each followed by some other fields.
fn build_spans(optional: impl IntoIterator<Item = Vec<u8>>) -> Vec<Vec<u8>> {
    let span = |(at, optional): (u64, Vec<u8>)| {
        let trace_id = bytes_field(1, &u128::from(at / 20 + 1).to_be_bytes());
        let span_id = bytes_field(2, &(at + 1).to_be_bytes());
        [trace_id, span_id, time_field(7, 100 + at), time_field(8, 900 + at), optional].concat()
    };
    (0..).zip(optional).map(span).collect()
}

/// Pushes the spans into a table, checks that it returns them unchanged, and writes it as a block.
fn flush_spans(spans: &[Vec<u8>], options: &BlockOptions) -> Bytes {
    let table = build_table(&[bare_traces_data(spans)]);
    for (row, span) in (0..).zip(spans) {
        assert_eq!(table.span(row).unwrap().bytes, *span);
    }
    let block = flush(&table, options);
    let typed = build_typed_table(&Vec::from_iter(spans.chunks(5_000).map(bare_traces_data)));
    assert!(flush(&typed, options) == block, "typed batches give another block");
    block
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(sampled_cases(256)))]

    #[test]
    fn fields_in_any_order_and_encoding_give_the_same_block(
        optional in prop::collection::vec(prop::collection::vec(select(optional_fields()), 0..6), 1..30),
    ) {
        let spans = build_spans(optional.iter().map(|fields| fields.concat()));
        let traces = merged(&[bare_traces_data(&spans)]);
        prop_assert_eq!(flush_spans(&spans, &OPTIONS), write_traces(&traces, &[], &OPTIONS));
    }
}

#[test]
fn spans_beyond_the_limit_of_shapes_are_kept() {
    // Each has a shape of its own.
    let keys = |at: u32| {
        let key = |key: u32| attribute_field(9, &key.to_string(), &AttributeValue::Bool(true));
        [key(at % 300), key(300 + at / 300)].concat()
    };
    assert_kept(build_spans((0..66_000).map(keys)));
}

#[test]
fn spans_beyond_the_limit_of_fields_are_kept() {
    let key = |key: u32| attribute_field(9, &key.to_string(), &AttributeValue::Int(key.into()));
    assert_kept(build_spans((0..700).map(|at| (at * 100..(at + 1) * 100).flat_map(key).collect())));
}

/// The spans arrive in another order than a block has them, so others find room in the block than in
/// the table.
fn assert_kept(mut spans: Vec<Vec<u8>>) {
    spans.reverse();
    let block = open(&flush_spans(&spans, &BlockOptions::default())).unwrap();
    let traces = merged(&[bare_traces_data(&spans)]);
    for trace in traces.iter().step_by(20).chain(traces.last()) {
        assert_eq!(block.trace(&trace.id).unwrap().as_ref(), Some(trace));
    }
}

#[test]
fn a_span_with_damaged_text_leaves_nothing_in_the_index() {
    let damaged = bytes_field(
        9,
        &[bytes_field(1, b"bad"), bytes_field(2, &bytes_field(1, b"\xff"))].concat(),
    );
    let good = attribute_field(9, "good", &AttributeValue::Int(1));
    let mut table = SpanTable::new(1);
    let pushed =
        table.push(&bare_traces_data(&build_spans([[good, damaged].concat(), Vec::new()])));
    assert_eq!(pushed.map(|pushed| (pushed.rejected, pushed.rows)).unwrap(), (1, 0..1));
    let names = table.tag_names(None, 1).unwrap();
    assert!(names.iter().all(|tag| !["good", "bad"].contains(&&*tag.name)), "{names:?}");
}
