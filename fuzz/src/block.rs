//! Blocks: as a whole, and their pages and their index within a block that is otherwise intact.

use std::ops::{Bound, ControlFlow, Range};
use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use clew_block::{
    Block, BlockError, BlockFooter, BlockMeta, BlockOptions, BlockOrigin, BlockSearcher,
    CompactionMeta, RowSet, SearchSections, SectionKind, SpanTable, TablePrefix, TraceFilter,
    write_block_with_logs,
};
use clew_model::TenantId;
use clew_rollup::{RollupOptions, RollupSelection};
use clew_traceql::plan::{AttributeScope, FieldCondition, Intrinsic, ScopedField, ValuePredicate};
use clew_traceql::{RegexPattern, Static};

use crate::seeds::encoded_request;

const PAGE_SECTIONS: &[SectionKind] =
    &[SectionKind::Pages, SectionKind::Columns, SectionKind::Shapes, SectionKind::PageDirectory];

const INDEX_SECTIONS: &[SectionKind] = &[
    SectionKind::Postings,
    SectionKind::Dictionary,
    SectionKind::Keys,
    SectionKind::Locator,
    SectionKind::Numbers,
    SectionKind::Links,
    SectionKind::Traces,
];

/// Rows beyond these are not read, because a damaged block may claim billions.
const ROWS_MAX: u32 = 100;

static SMALL: LazyLock<Bytes> = LazyLock::new(|| build_block(6, RollupOptions::DEFAULT));

/// Has enough rows for the encodings of long posting lists and of rare values.
static LARGE: LazyLock<Bytes> = LazyLock::new(|| build_block(200, RollupOptions::DEFAULT));

static PHRASE: LazyLock<RegexPattern> =
    LazyLock::new(|| RegexPattern::new("(?i).*rder 1 fail.*").unwrap());

fn build_block(spans: u64, rollup: RollupOptions) -> Bytes {
    let mut table = SpanTable::new(1);
    table.push(&encoded_request(spans).into()).unwrap();
    table.mark_split(1);
    let options = BlockOptions {
        page_level: 1,
        page_bytes: 20_000,
        rollup: Some(rollup),
        text_index: true,
        span_types: true,
        span_sizes: true,
        nesting: true,
        verified_roots: true,
        conflict_marks: false,
    };
    let meta = BlockMeta {
        tenant: TenantId::parse("a").unwrap(),
        origin: BlockOrigin::default(),
        lineage: vec!["old".to_owned()],
        compaction_meta: CompactionMeta::default(),
    };
    let mut logs = SpanTable::new(1);
    logs.push(&encoded_request(1).into()).unwrap();
    write_block_with_logs(
        &[TablePrefix { table: &table, rows_max: u32::MAX }],
        Some(&logs),
        None,
        &options,
        meta,
    )
    .unwrap()
    .into()
}

pub(crate) fn check(data: &[u8]) {
    let _ = TraceFilter::from_bytes(data, Some(data));
    let bytes = Bytes::copy_from_slice(data);
    if let Ok(block) = Block::open(&bytes) {
        read_pages(&block, &bytes);
        let _ = read_index(&block, &bytes);
        let _ = block.rollup_overflow(&bytes);
        if let Some(range) = block.rollup_range() {
            let _ = block.read_rollup(&slice(&bytes, &range), &RollupSelection::STORED);
        }
    }
}

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let first_format = include_bytes!("../../libs/store/block/tests/golden/v2.block");
    let legacy_rollup = build_block(6, RollupOptions::legacy(false));
    let text_index = include_bytes!("../../libs/store/block/tests/golden/v2-text-index.block");
    vec![SMALL.to_vec(), legacy_rollup.to_vec(), first_format.to_vec(), text_index.to_vec()]
}

pub(crate) fn check_pages(data: &[u8]) {
    let bytes = overwrite_sections(&SMALL, PAGE_SECTIONS, data);
    if let Ok(block) = Block::open(&bytes) {
        read_pages(&block, &bytes);
    }
}

pub(crate) fn page_seeds() -> Vec<Vec<u8>> {
    vec![extract_sections(&SMALL, PAGE_SECTIONS)]
}

pub(crate) fn check_postings(data: &[u8]) {
    let bytes = overwrite_sections(&LARGE, INDEX_SECTIONS, data);
    let _ = Block::open(&bytes).and_then(|block| read_index(&block, &bytes));
}

pub(crate) fn postings_seeds() -> Vec<Vec<u8>> {
    vec![extract_sections(&LARGE, INDEX_SECTIONS)]
}

/// The contents of the rollup of a block, and some span trees.
pub(crate) fn rollup_sections(options: RollupOptions) -> Vec<Vec<u8>> {
    let rollup =
        if options.is_legacy() { SectionKind::Rollup } else { SectionKind::PartitionedRollup };
    let content = |bytes: Bytes, kind| {
        let section = extract_sections(&bytes, &[kind]).into();
        Block::open(&bytes).unwrap().verify_section(kind, &section).unwrap().to_vec()
    };
    let with_trees = include_bytes!("../../libs/store/block/tests/golden/v2-span-sizes.block");
    vec![
        content(build_block(6, options), rollup),
        content(Bytes::from_static(with_trees), SectionKind::SpanTrees),
    ]
}

fn to_usize(range: &Range<u64>) -> Range<usize> {
    let convert = |at| usize::try_from(at).unwrap_or(usize::MAX);
    convert(range.start)..convert(range.end)
}

fn section_ranges(block: &[u8], kinds: &[SectionKind]) -> Vec<Range<usize>> {
    let footer = BlockFooter::parse(block).unwrap();
    kinds.iter().map(|kind| to_usize(&footer.section_range(*kind).unwrap())).collect()
}

/// The bytes of some sections, one after the other.
fn extract_sections(block: &[u8], kinds: &[SectionKind]) -> Vec<u8> {
    section_ranges(block, kinds).into_iter().flat_map(|range| &block[range]).copied().collect()
}

/// The block with `data` written over those sections, as far as it reaches.
fn overwrite_sections(block: &[u8], kinds: &[SectionKind], mut data: &[u8]) -> Bytes {
    let mut bytes = block.to_vec();
    for range in section_ranges(block, kinds) {
        let part = data.split_off(..range.len().min(data.len())).unwrap();
        bytes[range][..part.len()].copy_from_slice(part);
    }
    bytes.into()
}

fn slice(bytes: &Bytes, range: &Range<u64>) -> Bytes {
    bytes.slice_ref(bytes.get(to_usize(range)).unwrap_or_default())
}

fn read_pages(block: &Block, bytes: &Bytes) {
    for (at, entry) in block.pages().entries().iter().enumerate() {
        let (packed, columns) = (slice(bytes, &entry.bytes), slice(bytes, &entry.columns));
        if let Ok(page) = block.page(at, &packed, &columns) {
            let _ = page.all_traces(block.records());
            let _ = page.spans(page.rows().last(), block.records());
            page.rows_with_text("url", "postgres://shop:0@db", block.records());
        }
    }
}

fn read_index(block: &Block, bytes: &Bytes) -> Result<(), BlockError> {
    let ranges = block.search_ranges()?;
    let mut search = block.search(&SearchSections {
        traces: slice(bytes, &ranges.traces),
        dictionary: slice(bytes, &ranges.dictionary),
        postings: slice(bytes, &ranges.postings),
        locator: slice(bytes, &ranges.locator),
        numbers: slice(bytes, &ranges.numbers),
        columns: slice(bytes, &ranges.columns),
        links: slice(bytes, &ranges.links),
    })?;
    block.add_text_index(&mut search, &slice(bytes, &block.text_index_range()))?;
    let _ = search.tag_names(None);
    let rows = Vec::from_iter(0..search.row_count().min(ROWS_MAX));
    for row in &rows {
        let _ = (search.row_start_end(*row), search.columns().parent(*row));
    }
    let attributes = ["url", "message", "code", "size", "ratio", "list"];
    let attributes =
        attributes.map(|name| ScopedField::Attribute(AttributeScope::Span, name.into()));
    let intrinsics = [Intrinsic::Name, Intrinsic::Duration, Intrinsic::LinkTraceId];
    for field in attributes.into_iter().chain(intrinsics.map(ScopedField::Intrinsic)) {
        read_field(&search, &field, &RowSet::from_ascending(&rows));
    }
    Ok(())
}

fn read_field(search: &BlockSearcher, field: &ScopedField, rows: &RowSet) {
    for test in [
        ValuePredicate::Exists,
        ValuePredicate::Matches(Arc::clone(PHRASE.regex())),
        ValuePredicate::Equals(Static::string("postgres://shop:0@db")),
        ValuePredicate::Equals(Static::Int(200)),
        ValuePredicate::NumberRange(Bound::Excluded(0.1), Bound::Included(8_000.0)),
    ] {
        let _ = search.lookup(&FieldCondition { field: field.clone(), test });
    }
    let _ = search.tag_values(field, Some(rows), &mut |_| ControlFlow::Continue(()));
    let _ = search.row_values(field, rows, None, &mut |_, _| {});
}
