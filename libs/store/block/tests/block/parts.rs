//! A lazily loaded index gives the same results as a fully loaded one.

use std::sync::Arc;

use bytes::Bytes;
use clew_block::{Block, BlockSearcher, IndexPart, OpenIndexPart, PartCache, RowColumns, StepGrid};
use clew_model::otlp::writer::{NO_ATTRIBUTES, SpanWriter, encode_request};
use clew_traceql::plan::{AttributeScope, FieldCondition, Intrinsic, ScopedField, ValuePredicate};
use clew_traceql::value::Static;
use proptest::prelude::*;

use crate::conditions::{condition, field};
use crate::round_trip::{OPTIONS, OpenedBlock, build_table, flush, open, slice, tag_values};
use crate::spans::{batches, traces_data};

struct EmptyPartCache;

impl PartCache for EmptyPartCache {
    fn find(&self, _: IndexPart) -> Option<OpenIndexPart> {
        None
    }
}

/// Repeats `work` until no index part is missing. Returns its output and the parts that were
/// loaded.
pub(crate) fn run_until_loaded<R>(
    (block, bytes): (&Block, &Bytes),
    work: impl Fn(&BlockSearcher) -> R,
) -> (R, Vec<IndexPart>) {
    let search = block.search_lazily(Arc::new(EmptyPartCache)).unwrap();
    let mut needed = Vec::new();
    loop {
        let output = work(&search);
        let absent = search.take_missing_parts();
        if absent.is_empty() {
            return (output, needed);
        }
        for part in absent {
            assert!(!needed.contains(&part), "{part:?} was handed in before");
            let stored = slice(bytes, &block.part_range(part).unwrap());
            search.supply(part, block.open_part(part, &stored).unwrap());
            needed.push(part);
        }
    }
}

/// Formats the column values of all rows.
fn describe_rows(search: &BlockSearcher) -> String {
    let row = |row| {
        let columns = search.columns();
        (search.row_start_end(row), columns.parent(row), columns.span_id(row), columns.kind(row))
    };
    format!("{:?}", (0..search.row_count()).map(row).collect::<Vec<_>>())
}

fn steps_and_resources(search: &BlockSearcher) -> [Vec<u32>; 2] {
    let rows = Vec::from_iter(0..search.row_count());
    let every_second = StepGrid::new(0, 1_000_000_000, 4_000_000_000).unwrap();
    [search.steps(&rows, &every_second), search.resources(&rows)]
}

proptest! {
    #[test]
    fn lazy_and_eager_indexes_agree(
        batches in batches(), conditions in proptest::collection::vec(condition(), 1..6),
        field in field(),
    ) {
        let bytes = flush(&build_table(&[traces_data(&batches)]), &OPTIONS);
        let OpenedBlock { block, search, .. } = open(&bytes).unwrap();
        let at = (&block, &bytes);
        for condition in conditions {
            let look_up = |search: &BlockSearcher| format!("{:?}", search.lookup(&condition).unwrap());
            prop_assert_eq!(run_until_loaded(at, look_up).0, look_up(&search));
        }
        let values = |search: &BlockSearcher| {
            let values = tag_values(search, &field).unwrap();
            format!("{values:?}{:?}", search.tag_names(None).unwrap())
        };
        prop_assert_eq!(run_until_loaded(at, values).0, values(&search));
        prop_assert_eq!(run_until_loaded(at, describe_rows).0, describe_rows(&search));
        let (found, parts) = run_until_loaded(at, steps_and_resources);
        prop_assert_eq!(found, steps_and_resources(&search));
        prop_assert!(!parts.iter().any(|part| matches!(part, IndexPart::Columns(_))));
    }
}

/// A trace of one span, with links to others.
fn linking_trace(trace: u8, to: &[u8]) -> Bytes {
    let mut span = SpanWriter::new([trace; 16], [trace; 8]);
    span.times(5, 9);
    for linked in to {
        span.link([*linked; 16], [*linked; 8], NO_ATTRIBUTES);
    }
    encode_request(&[], [span.finish()]).into()
}

#[test]
fn spans_are_found_by_the_trace_that_they_link_to() {
    let links = [(1u8, &[9u8, 8][..]), (2, &[]), (3, &[9]), (4, &[7])];
    let table = build_table(&links.map(|(trace, to)| linking_trace(trace, to)));
    let bytes = flush(&table, &OPTIONS);
    let OpenedBlock { block, search, .. } = open(&bytes).unwrap();
    for (linked, rows) in [(9u8, vec![0, 2]), (8, vec![0]), (7, vec![3]), (1, vec![])] {
        let text = format!("{linked:02x}").repeat(16);
        let test = ValuePredicate::Equals(Static::String(text.into()));
        let condition =
            FieldCondition { field: ScopedField::Intrinsic(Intrinsic::LinkTraceId), test };
        let found = |search: &BlockSearcher| search.lookup(&condition).unwrap().rows.to_vec();
        assert_eq!(found(&search), rows, "{linked}");
        assert_eq!(
            run_until_loaded((&block, &bytes), found),
            (rows.clone(), vec![IndexPart::Links])
        );
        let from_table = table.lookup(&condition, 3).unwrap().rows.to_vec();
        assert_eq!(from_table, rows.into_iter().filter(|row| *row < 3).collect::<Vec<_>>());
    }
}

#[test]
fn a_value_that_is_not_there_takes_no_posting_lists() {
    let bytes = flush(&build_table(&[traces_data(&crate::golden::small_batches())]), &OPTIONS);
    let block = Block::open(&bytes).unwrap();
    let needed = |name: &str, value: &str| {
        let field = ScopedField::Attribute(AttributeScope::Span, name.into());
        let condition =
            FieldCondition { field, test: ValuePredicate::Equals(Static::String(value.into())) };
        let look_up = |search: &BlockSearcher| search.lookup(&condition).unwrap().rows.len();
        run_until_loaded((&block, &bytes), look_up)
    };
    assert_eq!(needed("http.method", "PUT"), (0, vec![IndexPart::Dictionary]));
    assert_eq!(needed("no.such.key", "PUT"), (0, vec![]));
    let there = (5, vec![IndexPart::Dictionary, IndexPart::Postings(0)]);
    assert_eq!(needed("http.method", "GET"), there);
}
