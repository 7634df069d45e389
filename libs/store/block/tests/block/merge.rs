//! A merge has the spans of all its inputs, however they are distributed, and its output is
//! byte-identical to a block written from those spans.

use bytes::Bytes;
use clew_block::{Block, BlockMerger, BlockOptions, BlockWriter, MergeStep, SpanTable, TraceFlags};
use clew_model::wire::{put_bytes_field, put_fixed32_field, put_fixed64_field, put_varint_field};
use clew_model::{Trace, TraceId};
use clew_test_features::sampled_cases;
use proptest::prelude::*;

use crate::naive::merged;
use crate::round_trip::{OPTIONS, encode_batches, flush, meta, open, slice, write_traces};
use crate::spans::{
    AttributeValue, attribute_field, bare_traces_data, batches, message, traces_data,
};

fn build_block(buffer: &Bytes, split: bool, options: &BlockOptions) -> Bytes {
    let mut table = SpanTable::new(1);
    let pushed = table.push(buffer).unwrap();
    if split {
        for trace in pushed.new_traces {
            table.mark_split(trace);
        }
    }
    flush(&table, options)
}

pub(crate) struct MergeOutcome {
    traces: Vec<Trace>,
    split: Vec<TraceId>,
    duplicates: u64,
    /// The number of traces that lay in a single page.
    stored: usize,
    /// The block that was written from the merge.
    pub(crate) written: Bytes,
}

/// Runs a merge, with at most two pages of each block in memory.
pub(crate) fn merge_with(
    blocks: &[Bytes],
    keep: impl Fn(&TraceId) -> bool,
    options: &BlockOptions,
) -> MergeOutcome {
    let opened = blocks.iter().map(|block| Block::open(block).unwrap()).collect();
    let mut merge = BlockMerger::new(opened);
    let mut writer = BlockWriter::new(options, meta(), 5).unwrap();
    let (mut traces, mut split) = (Vec::new(), Vec::new());
    let (mut duplicates, mut stored) = (0, 0);
    loop {
        match merge.step().unwrap() {
            MergeStep::End => {
                let written = Bytes::from(writer.finish().unwrap());
                return MergeOutcome { traces, split, duplicates, stored, written };
            }
            MergeStep::Trace(merged) => {
                let flags = TraceFlags { split: merged.split, ..TraceFlags::default() };
                writer.push_merged(&merged, flags).unwrap();
                if merged.split {
                    split.push(merged.id);
                }
                duplicates += merged.duplicates;
                stored += usize::from(merged.only_input().is_some());
                let trace = merged.trace().unwrap();
                assert_eq!((trace.id, trace.spans.len()), (merged.id, merged.spans));
                traces.push(trace);
            }
            MergeStep::Pages(requests) => {
                for request in requests {
                    let (bytes, block) =
                        (&blocks[request.input], merge.block(request.input).unwrap());
                    let entry = &block.pages().entries()[request.page];
                    let columns = slice(bytes, &entry.columns);
                    let page = block.page(request.page, &slice(bytes, &entry.bytes), &columns);
                    merge.supply(request.input, page.unwrap(), |id, _| keep(id)).unwrap();
                }
            }
        }
    }
}

fn merge(blocks: &[Bytes], keep: impl Fn(&TraceId) -> bool) -> MergeOutcome {
    merge_with(blocks, keep, &OPTIONS)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(sampled_cases(64)))]

    #[test]
    fn a_merge_holds_what_its_blocks_hold(batches in batches(), marked: u8) {
        let buffers = encode_batches(&batches);
        let is_marked = |at: usize| marked & (1 << (at % 8)) != 0;
        let blocks: Vec<Bytes> = buffers.iter().enumerate()
            .map(|(at, buffer)| build_block(buffer, is_marked(at), &OPTIONS)).collect();
        let MergeOutcome { traces, split, duplicates, .. } = merge(&blocks, |_| true);
        let expected = merged(&buffers);
        prop_assert_eq!(&traces, &expected);
        let had: usize = buffers
            .iter()
            .map(|buffer| merged(std::slice::from_ref(buffer)))
            .map(|traces| traces.iter().map(|trace| trace.spans.len()).sum::<usize>())
            .sum();
        let has: usize = traces.iter().map(|trace| trace.spans.len()).sum();
        prop_assert_eq!(duplicates, (had - has) as u64);
        let mut flags: Vec<TraceId> = blocks
            .iter()
            .flat_map(|block| Block::open(block).unwrap().split_ids().ids().to_vec())
            .collect();
        flags.sort_unstable();
        flags.dedup();
        prop_assert_eq!(split, flags);
        let mut reversed = blocks.clone();
        reversed.reverse();
        prop_assert_eq!(&merge(&reversed, |_| true).traces, &traces);
        // Merging the output again changes nothing.
        let again = write_traces(&traces, &[], &OPTIONS);
        let opened = open(&again).unwrap();
        for trace in &traces {
            let stored = opened.trace(&trace.id).unwrap();
            prop_assert_eq!(stored.as_ref(), Some(trace));
        }
        let both: Vec<Bytes> = blocks.first().cloned().into_iter().chain([again]).collect();
        prop_assert_eq!(merge(&both, |_| true).traces, traces);
    }

    #[test]
    fn filtered_traces_are_dropped(batches in batches(), which: u8) {
        let buffers = encode_batches(&batches);
        let blocks: Vec<Bytes> =
            buffers.iter().map(|buffer| build_block(buffer, false, &OPTIONS)).collect();
        let keep = |id: &TraceId| (id.0[15] ^ which) & 3 != 0;
        let mut expected = merged(&buffers);
        expected.retain(|trace| keep(&trace.id));
        prop_assert_eq!(merge(&blocks, keep).traces, expected);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(sampled_cases(256)))]

    /// With fragments, duplicates, filtered traces and different page sizes, both copying and
    /// decoding give the bytes of a fresh block, including its index.
    #[test]
    fn a_merge_writes_the_same_bytes_as_a_fresh_block(
        parts in proptest::collection::vec(batches(), 1..4), which: u8, marked: bool,
        wide_in: bool, wide_out: bool,
    ) {
        // Wide pages hold several traces.
        let options = |wide| if wide { BlockOptions { page_bytes: 6_000, ..OPTIONS } } else { OPTIONS };
        let blocks: Vec<Bytes> = parts
            .iter()
            .map(|batches| build_block(&traces_data(batches), marked, &options(wide_in)))
            .collect();
        let keep = |id: &TraceId| (id.0[15] ^ which) & 7 != 0;
        let MergeOutcome { traces, split, written, .. } = merge_with(&blocks, keep, &options(wide_out));
        let fresh = write_traces(&traces, &split, &options(wide_out));
        prop_assert!(written == fresh, "the blocks differ");
        // Merge the copied block once more.
        let MergeOutcome { written, .. } = merge_with(&[written], |_| true, &options(wide_in));
        prop_assert!(written == write_traces(&traces, &split, &options(wide_in)), "the blocks differ");
    }
}

/// A span with every field that OTLP has, in its usual form.
fn full_span(trace: u8, id: u8) -> Vec<u8> {
    let text = |text: &str| AttributeValue::Text(text.to_owned());
    let start = 1_750_000_000_000_000_000 + u64::from(id) * 1_000;
    message(|out| {
        put_bytes_field(out, 1, &[trace; 16]);
        put_bytes_field(out, 2, &[id; 8]);
        put_bytes_field(out, 3, format!("vendor={},ot=th:{:x}", id % 3, id % 5).as_bytes());
        if id > 1 {
            put_bytes_field(out, 4, &[id - 1; 8]);
        }
        put_bytes_field(out, 5, "work".repeat(usize::from(id)).as_bytes());
        put_varint_field(out, 6, 1 + u64::from(id % 5));
        put_fixed64_field(out, 7, start);
        put_fixed64_field(out, 8, start + 70_000 * u64::from(trace));
        let attributes = [
            ("few", text(["a", "b"][usize::from(id % 2)])),
            ("many", text(&format!("{trace:02x}{id:02x}beef"))),
            ("long", text(&"l".repeat(100 + usize::from(id)))),
            ("true", AttributeValue::Bool(true)),
            ("int", AttributeValue::Int((i64::from(id) << (id % 60)).wrapping_neg())),
            ("double", AttributeValue::Double(f64::from(id) / 3.0)),
        ];
        out.extend(attributes.iter().flat_map(|(key, value)| attribute_field(9, key, value)));
        put_varint_field(out, 10, u64::from(id) * 100);
        for at in 0..id % 3 {
            let event = message(|out| {
                put_fixed64_field(out, 1, start + u64::from(at));
                put_bytes_field(out, 2, format!("event {at}").as_bytes());
                out.extend(attribute_field(3, "few", &text("in an event")));
                put_varint_field(out, 4, u64::from(at));
            });
            put_bytes_field(out, 11, &event);
        }
        put_varint_field(out, 12, u64::from(id));
        put_varint_field(out, 14, u64::from(trace));
        let status = message(|out| {
            if id.is_multiple_of(4) {
                put_bytes_field(out, 2, b"it failed");
            }
            put_varint_field(out, 3, u64::from(id % 3));
        });
        put_bytes_field(out, 15, &status);
        put_fixed32_field(out, 16, 0x100 + u32::from(id));
    })
}

#[test]
fn every_field_is_copied() {
    let block = |traces: std::ops::Range<u8>| {
        let spans = traces.flat_map(|trace| (1..40).map(move |id| full_span(trace, id)));
        build_block(&bare_traces_data(&Vec::from_iter(spans)), false, &BlockOptions::default())
    };
    let blocks = [block(1..40), block(40..80), block(80..83)];
    let options = BlockOptions { page_bytes: 64 << 10, ..BlockOptions::default() };
    let outcome = merge_with(&blocks, |_| true, &options);
    assert_eq!((outcome.stored, outcome.traces.len()), (82, 82));
    assert!(outcome.written == write_traces(&outcome.traces, &[], &options), "the blocks differ");
    for (trace, number) in outcome.traces.iter().zip(1..) {
        for (span, id) in trace.spans.iter().zip(1..) {
            assert_eq!(span.bytes, full_span(number, id));
        }
    }
}

#[test]
fn merging_empty_inputs_gives_no_traces() {
    assert!(matches!(BlockMerger::new(Vec::new()).step(), Ok(MergeStep::End)));
    let empty = write_traces(&[], &[], &OPTIONS);
    assert_eq!(merge(&[empty.clone(), empty], |_| true).traces, []);
}
