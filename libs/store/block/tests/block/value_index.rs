//! A value index never rules out a block that has a match, and its summary has the tags of the block.

use std::collections::BTreeSet;

use bytes::Bytes;
use clew_block::{
    Block, BlockValueCollector, BlockValues, SkipIndexLayout, SummarisedValues, TagDirectory,
    value_clauses,
};
use clew_traceql::plan::{Prefilter, ScopedField};
use clew_traceql::value::Static;
use proptest::prelude::*;

use crate::conditions::{condition, field};
use crate::naive::{evaluate, merged};
use crate::round_trip::{OPTIONS, build_table, encode_batches, flush, open, slice, tag_values};
use crate::spans::batches;

fn layout() -> SkipIndexLayout {
    SkipIndexLayout::of_values(7, 1, 1)
}

fn collect(bytes: &Bytes) -> BlockValues {
    let block = Block::open(bytes).unwrap();
    let mut collector = BlockValueCollector::new(block.clone(), layout());
    for (at, page) in block.pages().entries().iter().enumerate() {
        collector.add_page(at, &slice(bytes, &page.bytes), &slice(bytes, &page.columns)).unwrap();
    }
    collector.finish(1)
}

/// Lists of tags leave out empty intrinsics.
fn listed(field: &ScopedField, values: Vec<Static>) -> BTreeSet<String> {
    let is_listed = |value: &Static| {
        matches!(field, ScopedField::Attribute(..)) || *value != Static::string("")
    };
    values.into_iter().filter(is_listed).map(|value| format!("{value:?}")).collect()
}

proptest! {
    #[test]
    fn a_block_has_the_terms_of_its_matches(
        batches in batches(), conditions in proptest::collection::vec(condition(), 200),
    ) {
        let buffers = encode_batches(&batches);
        let values = collect(&flush(&build_table(&buffers), &OPTIONS));
        let traces = merged(&buffers);
        for condition in conditions {
            let matches = traces.iter().any(|trace| {
                trace.spans.iter().any(|span| evaluate(span, &trace.summary(), &condition).passes)
            });
            for clause in value_clauses(&Prefilter::Condition(condition.clone())) {
                let has = |term: &_| values.hashes.contains(&layout().hash_term(*term));
                prop_assert!(!matches || clause.terms.iter().any(has), "{:?}", condition);
            }
        }
    }

    #[test]
    fn a_summary_has_the_tags_of_its_block(
        batches in batches(), fields in proptest::collection::vec(field(), 20),
    ) {
        let bytes = flush(&build_table(&encode_batches(&batches)), &OPTIONS);
        let (summary, index) = (Bytes::from(collect(&bytes).tags.encode().unwrap()), open(&bytes).unwrap().search);
        let directory = TagDirectory::parse(&summary).unwrap();
        let names = index.tag_names(None).unwrap().into_iter().map(|tag| (tag.scope, tag.name.to_string()));
        prop_assert_eq!(directory.names(|_| true), Vec::from_iter(names));
        for field in fields {
            let found = match directory.find(&field, |_| true) {
                SummarisedValues::Unlisted => continue,
                SummarisedValues::Absent => Vec::new(),
                SummarisedValues::Listed(frame) => directory.values(&slice(&summary, &frame), |_| true).unwrap(),
            };
            let (expected, _) = tag_values(&index, &field).unwrap();
            let expected = expected.into_iter().map(|tag| tag.value).collect();
            prop_assert_eq!(listed(&field, found), listed(&field, expected), "{:?}", field);
        }
    }
}
