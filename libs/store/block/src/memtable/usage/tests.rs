//! The usage of a table, compared with the bytes that went into it.

use std::collections::BTreeMap;

use clew_model::otlp::AnyValueView;
use clew_model::otlp::writer::SpanWriter;
use clew_model::wire::put_bytes_field;
use clew_rollup::AttributeOwner;

use super::*;
use crate::SpanBatch;

fn span(number: u64) -> Vec<u8> {
    let mut span = SpanWriter::new([1; 16], (number + 1).to_be_bytes());
    span.times(5, 6)
        .attribute("int", AnyValueView::Int(number.cast_signed() - 7))
        .attribute("double", AnyValueView::Double(0.5))
        .attribute("bool", AnyValueView::Bool(true));
    let (key, length) = match number {
        77 => ("rare", 200_000),
        _ if number.is_multiple_of(2) => ("even", 150),
        _ => ("odds", 150),
    };
    span.attribute(key, AnyValueView::String(&"x".repeat(length))).finish()
}

fn push(table: &mut SpanTable, spans: &[Vec<u8>], is_measured: bool) {
    let (mut scope, mut resource, mut body) = (Vec::new(), Vec::new(), Vec::new());
    spans.iter().for_each(|span| put_bytes_field(&mut scope, 2, span));
    put_bytes_field(&mut resource, 2, &scope);
    put_bytes_field(&mut body, 1, &resource);
    let mut batch = SpanBatch::parse(&body).unwrap();
    if is_measured {
        batch.set_received_sizes([(0, 1_000), (u32::MAX, 5)], &[]);
    }
    table.push_batch(&batch).unwrap();
}

fn bytes(usage: &mut Rollup, item: UsageItem, key: &str) -> u64 {
    let series = RollupSeries::Usage { service: ServiceIdentity::default(), item, key: key.into() };
    usage.stats_mut(0, &series).bytes
}

#[test]
fn attributes_are_exact_in_a_small_table_and_close_in_a_large_one() {
    for (rows, percent) in [(500, 0), (20_000, 6)] {
        let (mut table, spans) = (SpanTable::new(1), Vec::from_iter((0..rows).map(span)));
        push(&mut table, &spans, true);
        let mut sent = BTreeMap::<_, u64>::new();
        for span in &spans {
            AttributeOwner::Span.visit_sizes(span, &mut |_, key, bytes| {
                *sent.entry(str::from_utf8(key).unwrap()).or_default() += bytes as u64;
            });
        }
        assert_eq!(sent.len(), 6);
        let mut usage = table.usage(0..u32::MAX, &RollupSelection::STORED);
        for (key, sent) in sent {
            let found = bytes(&mut usage, UsageItem::Attribute(AttributeOwner::Span), key);
            assert!(found.abs_diff(sent) <= sent * percent / 100, "{key}: {found} of {sent}");
        }
    }
}

#[test]
fn only_measured_rows_below_the_limit_count() {
    let mut table = SpanTable::new(1);
    (0..3).for_each(|number| push(&mut table, &[span(number)], number > 0));
    let around = [1, 2, 3].map(|rows_max| {
        bytes(&mut table.usage(0..rows_max, &RollupSelection::STORED), UsageItem::SpanEnvelopes, "")
    });
    assert_eq!(around, [0, 1_003, 2_006]);
}
