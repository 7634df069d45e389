//! Spans round-trip through tables and blocks, and lookups have no false negatives.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use bytes::Bytes;
use clew_block::{
    Block, BlockMeta, BlockOptions, BlockOrigin, BlockSearcher, BlockWriter, CompactionMeta,
    IndexedTagValue, LookupResult, PageEntry, ParentLocation, SearchSections, SpanPage, SpanTable,
    TablePrefix, TagValuesEnd, TraceFlags, pack, write_block,
};
use clew_model::otlp::SpanView;
use clew_model::otlp::view::kind;
use clew_model::trace::{SpanRecord, Trace, TraceSummary};
use clew_model::{TenantId, TimeInterval, TraceId};
use clew_traceql::plan::{AttributeScope, FieldCondition, Intrinsic, ScopedField};
use clew_traceql::value::Static;
use proptest::prelude::*;

use crate::conditions::{condition, field};
use crate::naive::{FieldValue, evaluate, merged, values};
use crate::spans::{Batch, bare_traces_data, batches, traces_data};

/// Small pages, so that traces spread over several.
pub(crate) const OPTIONS: BlockOptions = BlockOptions {
    page_level: 1,
    page_bytes: 700,
    rollup: Some(clew_rollup::RollupOptions::DEFAULT),
    text_index: true,
    span_types: true,
    span_sizes: true,
    nesting: true,
    verified_roots: true,
    conflict_marks: false,
};

pub(crate) fn meta() -> BlockMeta {
    BlockMeta {
        tenant: TenantId::parse("tenant").unwrap(),
        origin: BlockOrigin { shard: 1, incarnation: 2, from: 3, through: 4 },
        lineage: vec!["old".to_owned()],
        compaction_meta: CompactionMeta::default(),
    }
}

pub(crate) fn slice(block: &Bytes, range: &std::ops::Range<u64>) -> Bytes {
    block.slice(usize::try_from(range.start).unwrap()..usize::try_from(range.end).unwrap())
}

/// A block opened from its bytes, with all it holds.
pub(crate) struct OpenedBlock {
    pub(crate) block: Block,
    pub(crate) search: BlockSearcher,
    pub(crate) pages: Vec<SpanPage>,
}

pub(crate) fn open(bytes: &Bytes) -> Result<OpenedBlock, clew_block::BlockError> {
    let block = Block::open(bytes)?;
    let ranges = block.search_ranges()?;
    let sections = SearchSections {
        traces: slice(bytes, &ranges.traces),
        dictionary: slice(bytes, &ranges.dictionary),
        postings: slice(bytes, &ranges.postings),
        locator: slice(bytes, &ranges.locator),
        numbers: slice(bytes, &ranges.numbers),
        columns: slice(bytes, &ranges.columns),
        links: slice(bytes, &ranges.links),
    };
    let mut search = block.search(&sections)?;
    block.add_text_index(&mut search, &slice(bytes, &block.text_index_range()))?;
    let read_page = |(at, entry): (usize, &PageEntry)| {
        block.page(at, &slice(bytes, &entry.bytes), &slice(bytes, &entry.columns))
    };
    let pages =
        block.pages().entries().iter().enumerate().map(read_page).collect::<Result<_, _>>()?;
    Ok(OpenedBlock { block, search, pages })
}

impl OpenedBlock {
    pub(crate) fn trace(&self, id: &TraceId) -> Result<Option<Trace>, clew_block::BlockError> {
        self.block.trace(id, &self.pages[self.block.pages().pages_for_trace(id)])
    }
}

/// All values that an index has for a field, and what it leaves to the pages.
pub(crate) fn tag_values(
    search: &BlockSearcher,
    field: &ScopedField,
) -> Result<(Vec<IndexedTagValue>, TagValuesEnd), clew_block::BlockError> {
    let mut values = Vec::new();
    let end = search.tag_values(field, None, &mut |value| {
        values.push(value);
        ControlFlow::Continue(())
    })?;
    Ok((values, end))
}

pub(crate) fn build_table(buffers: &[Bytes]) -> SpanTable {
    let mut table = SpanTable::new(42);
    for buffer in buffers {
        let before = table.row_count();
        let pushed = table.push(buffer).unwrap();
        assert_eq!(pushed.rejected, 0);
        assert_eq!(pushed.rows, before..table.row_count());
    }
    table
}

pub(crate) fn encode_batches(batches: &[Batch]) -> Vec<Bytes> {
    batches.chunks(2).map(traces_data).collect()
}

pub(crate) fn flush(table: &SpanTable, options: &BlockOptions) -> Bytes {
    write_block(&[TablePrefix { table, rows_max: u32::MAX }], options, meta()).unwrap().into()
}

/// Writes a block from decoded traces, of which some are marked as split.
pub(crate) fn write_traces(traces: &[Trace], split: &[TraceId], options: &BlockOptions) -> Bytes {
    let mut writer = BlockWriter::new(options, meta(), 3).unwrap();
    for trace in traces {
        let flags = TraceFlags { split: split.contains(&trace.id), ..TraceFlags::default() };
        writer.push_trace(trace, flags).unwrap();
    }
    writer.finish().unwrap().into()
}

/// The batches as a table, as a block and as merged traces.
fn store(batches: &[Batch]) -> (SpanTable, OpenedBlock, Vec<Trace>) {
    let buffers = encode_batches(batches);
    let table = build_table(&buffers);
    let opened = open(&flush(&table, &OPTIONS)).unwrap();
    (table, opened, merged(&buffers))
}

fn summarized_rows<'a>(traces: &'a [Trace], summaries: &'a [TraceSummary]) -> SummarizedRows<'a> {
    let traces = traces.iter().zip(summaries);
    traces
        .flat_map(|(trace, summary)| trace.spans.iter().map(move |span| (span, summary)))
        .collect()
}

/// Rows with their traces' summaries, in order.
type SummarizedRows<'a> = Vec<(&'a SpanRecord, &'a TraceSummary)>;

/// Whether this is the server's side of a call whose client span has the same ID. It is then the
/// child of the client span.
fn is_shared_id_server_span(
    record: &SpanRecord,
    trace: &TraceSummary,
    rows: &SummarizedRows<'_>,
) -> bool {
    let span = SpanView::parse(&record.bytes).unwrap();
    let is_client = |(other, other_trace): &(&SpanRecord, &TraceSummary)| {
        let other = SpanView::parse(&other.bytes).unwrap();
        other_trace.id == trace.id && other.span() == span.span() && other.kind == kind::CLIENT
    };
    span.kind == kind::SERVER && span.span().is_some() && rows.iter().any(is_client)
}

fn with_a_parent(record: &SpanRecord) -> SpanRecord {
    // If a singular field occurs twice, the last one wins.
    let parent = [&[4 << 3 | 2, 8][..], &[1; 8]].concat();
    SpanRecord { bytes: [&record.bytes[..], &parent].concat().into(), ..record.clone() }
}

fn check_lookup(
    found: &LookupResult,
    rows: &SummarizedRows<'_>,
    condition: &FieldCondition,
    source: &str,
) -> Result<(), TestCaseError> {
    for (row, (record, summary)) in (0..).zip(rows) {
        let child = is_shared_id_server_span(record, summary, rows).then(|| with_a_parent(record));
        let verdict = evaluate(child.as_ref().unwrap_or(record), summary, condition);
        let has = found.rows.contains(row);
        prop_assert!(has || !verdict.may_pass, "{source} lost row {row} for {condition:?}");
        prop_assert!(
            !found.exact || verdict.unknown || has == verdict.passes,
            "{source} is not exact in row {row} for {condition:?}"
        );
    }
    prop_assert!(found.rows.iter().all(|row| (row as usize) < rows.len()));
    Ok(())
}

fn collect(
    values: &mut BTreeMap<String, u64>,
) -> impl FnMut(IndexedTagValue) -> ControlFlow<()> + '_ {
    |found| {
        // The index has long root and scope names, but no other long values.
        if is_short(&found.value) {
            *values.entry(format!("{:?}", found.value)).or_default() += found.rows;
        }
        ControlFlow::Continue(())
    }
}

fn is_short(value: &Static) -> bool {
    !matches!(value, Static::String(text) if text.len() > 256)
}

/// The short values of a field with the number of rows that have each, by the model.
fn naive_values(rows: &SummarizedRows<'_>, field: &ScopedField) -> Option<BTreeMap<String, u64>> {
    let mut found = BTreeMap::new();
    for (record, summary) in rows {
        let mut row_values = BTreeSet::new();
        for value in values(record, summary, field)?.into_iter().flatten() {
            if let FieldValue::Comparable(value) = value
                && is_short(&value)
            {
                let value = match value {
                    Static::Float(number) => Static::Float(number + 0.0),
                    value => value,
                };
                // Empty status messages are not indexed.
                let message = *field == ScopedField::Intrinsic(Intrinsic::StatusMessage);
                if message && value == Static::String("".into()) {
                    continue;
                }
                row_values.insert(format!("{value:?}"));
            }
        }
        for value in row_values {
            *found.entry(value).or_default() += 1;
        }
    }
    Some(found)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    #[test]
    fn traces_come_back_merged(batches in batches(), split in 0usize..4) {
        let buffers = encode_batches(&batches);
        let (left, right) = buffers.split_at(split.min(buffers.len()));
        let (left, right) = (build_table(left), build_table(right));
        let rows = [&left, &right].map(|table| TablePrefix { table, rows_max: u32::MAX });
        let bytes = Bytes::from(write_block(&rows, &OPTIONS, meta()).unwrap());
        let opened = open(&bytes).unwrap();
        let traces = merged(&buffers);
        let footer = opened.block.footer();
        prop_assert_eq!(footer.traces, traces.len() as u64);
        prop_assert_eq!(footer.spans, traces.iter().map(|trace| trace.spans.len() as u64).sum::<u64>());
        prop_assert_eq!(footer.block_length(), bytes.len() as u64);
        let table = opened.search.traces();
        let (mut row, mut read_span) = (0, opened.search.span_cursor());
        for (ordinal, trace) in (0..).zip(&traces) {
            let fetched = opened.trace(&trace.id).unwrap();
            prop_assert_eq!(fetched.as_ref(), Some(trace));
            prop_assert_eq!(table.find(&trace.id), Some(ordinal));
            let entry = table.get(ordinal).unwrap();
            prop_assert_eq!(entry.summary(), trace.summary());
            prop_assert!(opened.block.filter().contains(&trace.id));
            let summary = trace.summary();
            let whole = TimeInterval { start: summary.start.0, end: summary.end.0 };
            for span in &trace.spans {
                let view = SpanView::parse(&span.bytes).unwrap();
                let period = view.period().within(whole);
                prop_assert_eq!(read_span(row), Some((view.span().unwrap().0, period)));
                prop_assert_eq!(
                    opened.search.row_start_end(row), Some((period.start, period.end)));
                prop_assert_eq!(table.trace_of_row(row), Some(ordinal));
                let page = opened.block.pages().page_of_row(row).unwrap();
                let stored = opened.pages[page].spans([row], opened.block.records()).unwrap().pop();
                prop_assert_eq!(stored.as_ref(), Some(span));
                row += 1;
            }
        }
        prop_assert_eq!(opened.trace(&TraceId([0xee; 16])).unwrap(), None);
        let starts = traces.iter().map(|trace| trace.summary().start.0).min();
        prop_assert_eq!(footer.min_start, starts.unwrap_or(0));
    }

    #[test]
    fn lookups_have_no_false_negatives(
        batches in batches(), conditions in proptest::collection::vec(condition(), 1..20),
        cut in 0u32..30,
    ) {
        let (table, opened, traces) = store(&batches);
        let summaries: Vec<TraceSummary> = traces.iter().map(Trace::summary).collect();
        let rows = summarized_rows(&traces, &summaries);
        for condition in &conditions {
            check_lookup(&opened.search.lookup(condition).unwrap(), &rows, condition, "block")?;
        }
        // A read with a row limit must ignore all later rows.
        let cut = cut.min(table.row_count());
        let spans: Vec<SpanRecord> = (0..cut).map(|row| table.span(row).unwrap()).collect();
        let parts: Vec<Trace> = (0..table.trace_count())
            .filter_map(|trace| table.fetch(trace, cut))
            .map(|trace| Trace::merge([trace]).unwrap())
            .collect();
        let summaries: BTreeMap<TraceId, TraceSummary> =
            parts.iter().map(|trace| (trace.id, trace.summary())).collect();
        let rows: SummarizedRows<'_> = spans.iter()
            .map(|span| {
                let id = SpanView::parse(&span.bytes).unwrap().trace().unwrap();
                (span, &summaries[&id])
            })
            .collect();
        for condition in &conditions {
            check_lookup(&table.lookup(condition, cut).unwrap(), &rows, condition, "table")?;
        }
    }

    #[test]
    fn tags_are_those_of_the_spans(batches in batches(), field in field(), within: u64) {
        let (table, opened, traces) = store(&batches);
        let summaries: Vec<TraceSummary> = traces.iter().map(Trace::summary).collect();
        let rows = summarized_rows(&traces, &summaries);
        let is_selected = |row: usize| row < 64 && within >> row & 1 == 1;
        let some: SummarizedRows<'_> = rows.iter().enumerate()
            .filter(|(row, _)| is_selected(*row)).map(|(_, row)| *row).collect();
        let set = (0..64u32).filter(|row| is_selected(*row as usize)).collect();
        for (rows, within) in [(&rows, None), (&some, Some(&set))] {
            let mut found = BTreeMap::new();
            let end = opened.search.tag_values(&field, within, &mut collect(&mut found)).unwrap();
            prop_assert!(!end.stopped);
            // The model also covers fields for which the index returns no values.
            if let Some(model) = naive_values(rows, &field)
                && !found.is_empty()
            {
                // A row that has a value both as a scalar and in an array is counted twice.
                prop_assert_eq!(
                    found.keys().collect::<Vec<_>>(), model.keys().collect::<Vec<_>>());
                for (value, rows) in &model {
                    prop_assert!(found[value] >= *rows);
                }
            }
        }
        let mut from_table = BTreeMap::new();
        let limit = table.row_count();
        table.tag_values(&field, limit, None, &mut collect(&mut from_table)).unwrap();
        let mut from_block = BTreeMap::new();
        opened.search.tag_values(&field, None, &mut collect(&mut from_block)).unwrap();
        for value in from_block.keys() {
            prop_assert!(from_table.contains_key(value), "the table lacks {value}");
        }
    }

    #[test]
    fn names_are_those_of_the_spans(batches in batches()) {
        let (table, opened, traces) = store(&batches);
        for scope in [AttributeScope::Span, AttributeScope::Resource, AttributeScope::Event, AttributeScope::Link, AttributeScope::Instrumentation] {
            let found: BTreeSet<String> = opened.search.tag_names(Some(scope)).unwrap().iter()
                .map(|name| name.name.to_string()).collect();
            let summary = Trace { id: TraceId([1; 16]), spans: Vec::new() }.summary();
            for key in ["k", "l", "k\u{0}", "service.name", "name"] {
                let field = ScopedField::Attribute(scope, key.into());
                let there = traces.iter().flat_map(|trace| &trace.spans)
                    .any(|span| values(span, &summary, &field).is_some_and(|found| !found.is_empty()));
                prop_assert_eq!(found.contains(key), there, "{:?} {}", scope, key);
            }
            let from_table = table.tag_names(Some(scope), table.row_count()).unwrap();
            prop_assert!(found.iter().all(|name| from_table.iter().any(|tag| *tag.name == **name)));
        }
    }

    #[test]
    fn both_writers_agree(batches in batches()) {
        let buffers = encode_batches(&batches);
        let table = build_table(&buffers);
        let from_tables = flush(&table, &OPTIONS);
        let traces = merged(&buffers);
        let from_traces = write_traces(&traces, &[], &OPTIONS);
        let kept: usize = traces.iter().map(|trace| trace.spans.len()).sum();
        if kept == table.row_count() as usize {
            prop_assert_eq!(&from_traces, &from_tables);
        }
        let (a, b) = (open(&from_traces).unwrap(), open(&from_tables).unwrap());
        let [a_traces, b_traces] = [&a, &b].map(|block| {
            let traces = block.search.traces().entries();
            Vec::from_iter(traces.map(|trace| (trace.summary(), trace.is_split(), trace.weight())))
        });
        prop_assert_eq!(a_traces, b_traces);
    }

    #[test]
    fn every_prefix_of_a_table_knows_its_traces_without_a_root(batches in batches()) {
        let (table, ..) = store(&batches);
        let (mut seen, mut with_root) = (BTreeSet::new(), BTreeSet::new());
        for row in 0..table.row_count() {
            prop_assert_eq!(table.rootless_traces(row), &seen - &with_root);
            let trace = table.trace_of_row(row).unwrap();
            seen.insert(trace);
            with_root.extend(table.row_summary(row).unwrap().is_root.then_some(trace));
        }
        prop_assert_eq!(table.rootless_traces(table.row_count()), &seen - &with_root);
    }

    #[test]
    fn parents_match_the_unshared_trace(batches in batches()) {
        let (_, opened, traces) = store(&batches);
        let mut first = 0u32;
        for mut shown in traces {
            shown.unshare_span_ids();
            let views: Vec<_> =
                shown.spans.iter().map(|span| SpanView::parse(&span.bytes).unwrap()).collect();
            for (row, view) in (first..).zip(&views) {
                let parent = opened.search.columns().parent(row).unwrap();
                match parent {
                    ParentLocation::Root => prop_assert_eq!(view.parent(), None),
                    ParentLocation::Row(parent) => prop_assert_eq!(
                        views[(parent - first) as usize].span(), view.parent()),
                    ParentLocation::Elsewhere => prop_assert!(view.parent() == view.span()
                        || views.iter().all(|other| other.span() != view.parent())),
                }
            }
            first += u32::try_from(views.len()).unwrap();
        }
    }
}

fn some_batches() -> Vec<Batch> {
    use proptest::strategy::ValueTree;
    let mut runner = proptest::test_runner::TestRunner::deterministic();
    loop {
        let batches = batches().new_tree(&mut runner).unwrap().current();
        if batches.len() > 4 {
            return batches;
        }
    }
}

#[test]
fn split_marks_reach_the_block() {
    let buffers = encode_batches(&some_batches());
    let mut table = build_table(&buffers);
    table.mark_split(0);
    let id = table.trace_id(0).unwrap();
    assert!(table.is_split(0) && !table.is_split(1));
    let opened = open(&flush(&table, &OPTIONS)).unwrap();
    assert_eq!(opened.block.split_ids().ids(), [id]);
    assert!(opened.block.split_ids().contains(&id));
    assert_eq!(opened.block.footer().split, 1);
    let entry = opened.search.traces().find(&id).unwrap();
    assert!(opened.search.traces().get(entry).unwrap().is_split());
}

#[test]
fn a_block_opens_from_its_tail_alone() {
    let block = flush(&build_table(&encode_batches(&some_batches())), &OPTIONS);
    let needed = match Block::open(&block.slice(block.len() - 10..)) {
        Err(clew_block::BlockError::TailTooShort { needed }) => needed,
        other => panic!("{other:?}"),
    };
    let mut tail = usize::try_from(needed).unwrap();
    let opened = loop {
        match Block::open(&block.slice(block.len() - tail..)) {
            Ok(opened) => break opened,
            Err(clew_block::BlockError::TailTooShort { needed }) => {
                assert!(needed > tail as u64);
                tail = usize::try_from(needed).unwrap();
            }
            Err(other) => panic!("{other}"),
        }
    };
    assert_eq!(tail as u64, u64::from(opened.footer().tail_length));
    assert!(tail < block.len());
}

#[test]
fn objects_pack_tenants_in_order() {
    let table = build_table(&encode_batches(&some_batches()));
    let rows = [TablePrefix { table: &table, rows_max: u32::MAX }];
    let tenants = ["b", "a"].map(|tenant| TenantId::parse(tenant).unwrap());
    let block = |tenant: &TenantId| {
        write_block(&rows, &OPTIONS, BlockMeta { tenant: tenant.clone(), ..meta() }).unwrap()
    };
    let blocks = tenants.iter().map(|tenant| (tenant.clone(), block(tenant))).collect();
    let (object, entries) = pack(blocks).unwrap();
    let object = Bytes::from(object);
    assert_eq!(entries.iter().map(|entry| entry.tenant.as_str()).collect::<Vec<_>>(), ["a", "b"]);
    for entry in &entries {
        let end = usize::try_from(entry.offset + entry.length).unwrap();
        // A tail that reaches into the block before does no harm.
        let opened = Block::open(&object.slice(..end)).unwrap();
        assert_eq!(opened.footer().tenant, entry.tenant);
        let tail = end - entry.tail_length as usize;
        assert_eq!(Block::open(&object.slice(tail..end)).unwrap().footer(), opened.footer());
        assert_eq!(entry.spans, opened.footer().spans);
    }
    let wrong = vec![(TenantId::parse("c").unwrap(), block(&tenants[0]))];
    assert!(pack(wrong).is_err());
    assert_eq!(pack(Vec::new()).unwrap().1, []);
}

#[test]
fn damaged_spans_are_left_out_and_damaged_batches_refused() {
    let intact = some_batches()[0].spans[0].encode();
    let body = bare_traces_data(&[b"\x0a\x05x".to_vec(), Vec::new(), intact]);
    let mut table = SpanTable::new(1);
    let pushed = table.push(&body).unwrap();
    assert_eq!((pushed.rejected, pushed.rows, pushed.new_traces), (2, 0..1, 0..1));
    assert!(table.push(&body.slice(..body.len() - 1)).is_err());
    assert_eq!(table.row_count(), 1);
    assert!(table.memory_bytes() > body.len());
}

#[test]
fn traces_must_ascend() {
    let trace = &merged(&encode_batches(&some_batches()))[0];
    let mut writer = BlockWriter::new(&OPTIONS, meta(), 7).unwrap();
    writer.push_trace(trace, TraceFlags::default()).unwrap();
    assert!(writer.push_trace(trace, TraceFlags::default()).is_err());
}
