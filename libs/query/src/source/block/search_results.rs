//! Creates the entries of a search response from the index of a block. The trace table describes
//! the trace, and the columns and the dictionary describe its spans. Pages are read only for values
//! of shown spans that the index does not have. Partial matches of split traces are created the
//! same way, but never read pages.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use clew_block::{Block, BlockError, BlockSearcher, RowSet};
use clew_model::otlp::view::resource_attributes;
use clew_model::{Trace, TraceId, id};
use clew_proto::common::v1::AnyValue;
use clew_proto::common::v1::any_value::Value;
use clew_proto::query::v1::FoundTrace;
use clew_proto::query::v1::piece::Shown as ShownSpan;
use clew_proto::tempopb::{Span, SpanSet};
use clew_traceql::FieldRef;
use clew_traceql::plan::{AttributeScope, Intrinsic, ScopedField};
use clew_traceql::value::Static;

use super::pages::{DecodedPages, group_for_decoding};
use super::reader::BlockSource;
use super::verified::VerifiedIndex;
use super::verified_rows::VerifiedRows;
use crate::QueryError;
use crate::eval::trace_view::{
    TraceView, any_value_message, kind_from_code, span_values, status_from_code,
};
use crate::plan::{ProjectedField, SearchPlan};
use crate::search::trace_match::{
    found_trace, multiply_weight, shown_span, shown_value, to_any_value,
};
use crate::select::{PartialMatchDraft, PartialMatchDrafts, build_drafts};
use crate::source::PartialMatches;
use crate::split::partial_match::attach_summary;

/// The inputs from which the values of shown spans are looked up.
#[derive(Clone, Copy)]
struct ShownValueSource<'a> {
    block: &'a Block,
    index: &'a BlockSearcher,
    plan: &'a SearchPlan,
    /// Rare strings of the query, which the index does not have.
    texts: &'a [VerifiedRows],
}

/// A trace that matched, and which of its rows are shown.
struct MatchedTraceRows {
    ordinal: u32,
    matched: u32,
    /// The range of its shown rows in the list of all shown rows.
    shown: Range<usize>,
    /// The sample weight of the trace.
    weight: u64,
}

/// Entries with the values that the index has.
struct IndexedResults {
    traces: Vec<MatchedTraceRows>,
    /// The rows to show, in ascending order.
    rows: Vec<u32>,
    /// The spans to show, in the order of their rows.
    spans: Vec<Option<Span>>,
    /// Rows of spans that have to be read from pages.
    unknown: RowSet,
}

impl BlockSource {
    pub(super) async fn read_search_results(
        &self,
        plan: &SearchPlan,
        matches: &Arc<RowSet>,
        ordinals: &[u32],
    ) -> Result<Vec<FoundTrace>, QueryError> {
        let (block, index) = (self.open_block().await?, self.borrow_index().await?);
        let texts = self.verify_texts(&index, plan.selection()).await?.texts;
        let work = {
            let (block, plan) = (Arc::clone(&block), plan.clone());
            let (matches, ordinals) = (Arc::clone(matches), ordinals.to_vec());
            move |index: &BlockSearcher| {
                let results = build_results(
                    ShownValueSource { block: &block, index, plan: &plan, texts: &texts },
                    &matches,
                    ordinals.clone(),
                )?;
                Ok(if results.unknown.is_empty() && !index.is_missing_parts() {
                    Ok(results.into_entries(index))
                } else {
                    Err(results)
                })
            }
        };
        let mut results = match self.look_up(&index, work).await? {
            Ok(entries) => return Ok(entries),
            Err(results) => results,
        };
        let page_of = |row| block.pages().page_of_row(row);
        let wanted: BTreeSet<usize> = results.unknown.iter().filter_map(page_of).collect();
        for group in group_for_decoding(&wanted) {
            let _room = self.reserve_for_pages(&block, &group).await?;
            let pages = self.pages(&block, group).await?;
            let (block, plan) = (Arc::clone(&block), plan.clone());
            let read = move || {
                results.read_spans(&block, &pages, &plan)?;
                Ok(results)
            };
            results = self.compute(read).await?;
        }
        // These traces were accessed above, so the index parts that this needs are loaded.
        self.compute(move || Ok(results.into_entries(&index.search))).await
    }

    pub(super) async fn read_partial_matches(
        &self,
        plan: &SearchPlan,
        ids: &[TraceId],
    ) -> Result<PartialMatches, QueryError> {
        let block = self.open_block().await?;
        let ids: Vec<TraceId> =
            ids.iter().filter(|id| block.filter().contains(id)).copied().collect();
        if ids.is_empty() {
            return Ok(PartialMatches::default());
        }
        let index = self.borrow_index().await?;
        let verified = self.verify_texts(&index, plan.selection()).await?;
        let (deleted, plan) = (Arc::clone(&self.block.deleted), plan.clone());
        let work = move |index: &BlockSearcher| {
            let drafts =
                build_drafts(&VerifiedIndex::new(index, &verified, &deleted), &plan, &ids)?;
            build_partial_matches(
                ShownValueSource { block: &block, index, plan: &plan, texts: &verified.texts },
                drafts,
            )
        };
        self.look_up(&index, work).await
    }
}

fn build_results(
    source @ ShownValueSource { index, plan, .. }: ShownValueSource<'_>,
    matches: &RowSet,
    mut ordinals: Vec<u32>,
) -> Result<IndexedResults, BlockError> {
    ordinals.sort_unstable();
    let mut traces = Vec::with_capacity(ordinals.len());
    let mut rows: Vec<u32> = Vec::new();
    for ordinal in ordinals {
        let Some(trace) = index.traces().get(ordinal) else { continue };
        if !plan.admits_duration(trace.duration()) {
            continue;
        }
        let (mut matched, first) = (0, rows.len());
        for row in matches.range(trace.rows()) {
            matched += 1;
            if rows.len() - first < plan.spans_per_spanset() {
                rows.push(row);
            }
        }
        let weight = index.traces().weight(ordinal);
        traces.push(MatchedTraceRows { ordinal, matched, shown: first..rows.len(), weight });
    }
    let ordinals = traces.iter().map(|matched_trace| matched_trace.ordinal);
    let sampling_weights = sender_weights(index, plan, ordinals)?;
    for (matched_trace, weight) in traces.iter_mut().zip(sampling_weights) {
        matched_trace.weight = matched_trace.weight.saturating_mul(weight);
    }
    let (spans, unknown) = shown_rows(source, &rows)?;
    Ok(IndexedResults { traces, rows, spans, unknown })
}

/// The weight of each trace from sampling by its sender. Empty if all are 1.
pub(super) fn sender_weights(
    index: &BlockSearcher,
    plan: &SearchPlan,
    ordinals: impl Iterator<Item = u32>,
) -> Result<Vec<u64>, BlockError> {
    let rows = |ordinal| index.traces().get(ordinal).map(|trace| trace.rows().collect());
    plan.weight_source()
        .trace_weights(&index, ordinals.map(|ordinal| rows(ordinal).unwrap_or_default()))
}

/// Builds the spans of some rows, which are in ascending order, and returns the rows that have to
/// be read from pages.
fn shown_rows(
    source @ ShownValueSource { index, plan, .. }: ShownValueSource<'_>,
    rows: &[u32],
) -> Result<(Vec<Option<Span>>, RowSet), BlockError> {
    index.columns().require(rows);
    let set = RowSet::from_ascending(rows);
    // Only the span itself tells which of its fields matched a phrase or a wildcard.
    let mut unknown =
        if plan.highlighter().matches_max() > 0 { set.clone() } else { RowSet::new() };
    let mut values: Vec<ShownFieldValues> = plan
        .shown()
        .iter()
        .map(|shown| ShownFieldValues::look_up_field(shown, source, rows, &set, &mut unknown))
        .collect::<Result<_, _>>()?;
    if index.is_missing_parts() {
        return Ok((Vec::new(), RowSet::new()));
    }
    let mut spans: Vec<Option<Span>> = Vec::with_capacity(rows.len());
    for (at, row) in rows.iter().enumerate() {
        let existing = unknown.is_empty() || !unknown.contains(*row);
        spans.push(existing.then(|| shown_row(index, plan.shown(), &mut values, at, *row)));
    }
    Ok((spans, unknown))
}

/// Creates partial matches of split traces, with the block's summary of each trace and the spans
/// that may be shown.
fn build_partial_matches(
    source @ ShownValueSource { index, plan, .. }: ShownValueSource<'_>,
    mut drafts: PartialMatchDrafts,
) -> Result<PartialMatches, BlockError> {
    // Rows are in the order of their traces' ordinals.
    drafts.pieces.sort_unstable_by_key(|piece| piece.ordinal);
    let rows: Vec<u32> =
        drafts.pieces.iter().flat_map(|piece| piece.shown.iter().map(|(_, row)| *row)).collect();
    let (spans, _) = shown_rows(source, &rows)?;
    let mut spans = spans.into_iter();
    let sampling_weights =
        sender_weights(index, plan, drafts.pieces.iter().map(|piece| piece.ordinal))?;
    let mut sampling_weights = sampling_weights.into_iter().chain(std::iter::repeat(1));
    let mut matches = PartialMatches {
        pieces: Vec::with_capacity(drafts.pieces.len()),
        unjudged: drafts.unjudged,
    };
    for PartialMatchDraft { ordinal, mut piece, shown } in drafts.pieces {
        let of_piece = spans.by_ref().take(shown.len());
        // Spans that would need a page read are left out. If one has to be shown, the trace is
        // fetched instead.
        let shown = shown
            .iter()
            .zip(of_piece)
            .filter_map(|((place, _), span)| Some(ShownSpan { place: *place, span: Some(span?) }));
        piece.shown = shown.collect();
        let sampling_weights = sampling_weights.next().unwrap_or(1);
        let Some(trace) = index.traces().get(ordinal) else { continue };
        attach_summary(&mut piece, &trace.summary());
        (piece.weight, piece.sender_weight) = (index.traces().weight(ordinal), sampling_weights);
        matches.pieces.push(piece);
    }
    Ok(matches)
}

/// The values that rows show for one field, in the order of the rows.
enum ShownFieldValues {
    /// Nothing, because the response has the value elsewhere.
    Nothing,
    Names(Vec<Option<AnyValue>>),
    Attributes(Vec<Option<AnyValue>>),
}

impl ShownFieldValues {
    /// Looks up the values to show for `rows`, which are also given as a set. Rows whose value is
    /// not in the index are added to `unknown`.
    fn look_up_field(
        shown: &ProjectedField,
        source @ ShownValueSource { block, index, .. }: ShownValueSource<'_>,
        rows: &[u32],
        set: &RowSet,
        unknown: &mut RowSet,
    ) -> Result<ShownFieldValues, BlockError> {
        let (name, on_span, on_resource) = match &shown.field {
            FieldRef::Attribute { parent: true, .. } | FieldRef::Parent => {
                return Ok(ShownFieldValues::Nothing);
            }
            FieldRef::Attribute { scope: None, name, .. } => (name, true, true),
            FieldRef::Attribute { scope: Some(AttributeScope::Span), name, .. } => {
                (name, true, false)
            }
            FieldRef::Attribute { scope: Some(AttributeScope::Resource), name, .. } => {
                (name, false, true)
            }
            FieldRef::Attribute { .. } => {
                unknown.union_with(set);
                return Ok(ShownFieldValues::Nothing);
            }
            FieldRef::Intrinsic { intrinsic, .. } => {
                return ShownFieldValues::look_up_intrinsic(*intrinsic, source, rows, set, unknown);
            }
        };
        let mut values = vec![None; rows.len()];
        if on_span {
            let field = ScopedField::Attribute(AttributeScope::Span, Arc::from(&**name));
            look_up(source, &field, rows, set, &mut values, unknown)?;
        }
        if on_resource && !index.is_missing_parts() {
            add_resource_values(block, index, name, rows, &mut values);
        }
        Ok(ShownFieldValues::Attributes(values))
    }

    fn look_up_intrinsic(
        intrinsic: Intrinsic,
        source: ShownValueSource<'_>,
        rows: &[u32],
        set: &RowSet,
        unknown: &mut RowSet,
    ) -> Result<ShownFieldValues, BlockError> {
        match intrinsic {
            Intrinsic::Duration
            | Intrinsic::SpanId
            | Intrinsic::TraceId
            | Intrinsic::TraceDuration
            | Intrinsic::RootName
            | Intrinsic::RootService => Ok(ShownFieldValues::Nothing),
            Intrinsic::Name => {
                let mut names = vec![None; rows.len()];
                let field = ScopedField::Intrinsic(Intrinsic::Name);
                look_up(source, &field, rows, set, &mut names, unknown)?;
                Ok(ShownFieldValues::Names(names))
            }
            Intrinsic::Status | Intrinsic::Kind => {
                let columns = source.index.columns();
                let word = |row: &u32| -> Option<AnyValue> {
                    Some(to_any_value(&match intrinsic {
                        Intrinsic::Kind => Static::Kind(kind_from_code(columns.kind(*row)?.into())),
                        _ => Static::Status(status_from_code(columns.status(*row)?.into())),
                    }))
                };
                Ok(ShownFieldValues::Attributes(rows.iter().map(word).collect()))
            }
            _ => {
                unknown.union_with(set);
                Ok(ShownFieldValues::Nothing)
            }
        }
    }
}

/// Fills in the values of a field.
fn look_up(
    ShownValueSource { index, plan, texts, .. }: ShownValueSource<'_>,
    field: &ScopedField,
    rows: &[u32],
    set: &RowSet,
    values: &mut [Option<AnyValue>],
    unknown: &mut RowSet,
) -> Result<(), BlockError> {
    let (mut rest, mut zeros) = (set.clone(), RowSet::new());
    let is_of_field = |text: &&VerifiedRows| matches!(field, ScopedField::Attribute(_, name) if *name == text.name);
    for existing in texts.iter().filter(is_of_field) {
        for at in existing.rows.iter().filter_map(|row| rows.binary_search(row).ok()) {
            values[at] = Some(to_any_value(&Static::String(Arc::clone(&existing.text))));
        }
        rest.subtract(&RowSet::from_ascending(&existing.rows));
    }
    if rest.is_empty() {
        return Ok(());
    }
    let others = index.row_values(field, &rest, plan.predicate_for(field), &mut |row, value| {
        // The index does not distinguish between 0 and -0.
        if matches!(value, Static::Float(0.0)) {
            zeros.insert(row);
        } else if let Ok(at) = rows.binary_search(&row) {
            values[at] = Some(to_any_value(value));
        }
    })?;
    unknown.union_with(&others);
    unknown.union_with(&zeros);
    Ok(())
}

/// Fills in resource attributes for rows that do not have a value yet.
fn add_resource_values(
    block: &Block,
    index: &BlockSearcher,
    name: &str,
    rows: &[u32],
    values: &mut [Option<AnyValue>],
) {
    let mut existing: BTreeMap<u32, Option<AnyValue>> = BTreeMap::new();
    for (row, value) in rows.iter().zip(values).filter(|(_, value)| value.is_none()) {
        let Some(ordinal) = index.columns().resource(*row) else { continue };
        let of_resource = existing.entry(ordinal).or_insert_with(|| {
            let resource = block.records().resources.get(ordinal as usize)?;
            let mut pairs = resource_attributes(&resource.bytes).map_while(Result::ok);
            let message = any_value_message(&pairs.find(|pair| pair.key == name)?.value).ok()?;
            message.value.is_some().then_some(message)
        });
        value.clone_from(of_resource);
    }
}

fn shown_row(
    index: &BlockSearcher,
    fields: &[ProjectedField],
    values: &mut [ShownFieldValues],
    at: usize,
    row: u32,
) -> Span {
    let (start, end) = index.row_start_end(row).unwrap_or_default();
    let mut span = Span {
        span_id: id::to_hex(&index.columns().span_id(row).unwrap_or_default()),
        start_time_unix_nano: start,
        duration_nanos: end.saturating_sub(start),
        ..Span::default()
    };
    for (shown, values) in fields.iter().zip(values) {
        match values {
            ShownFieldValues::Nothing => {}
            ShownFieldValues::Names(names) => {
                if let Some(Value::StringValue(name)) = names[at].take().and_then(|n| n.value) {
                    span.name = name;
                }
            }
            ShownFieldValues::Attributes(values) => {
                span.attributes.extend(shown_value(shown, values[at].take()));
            }
        }
    }
    span
}

impl IndexedResults {
    /// Fills in spans that the index does not have, if they are on these pages.
    fn read_spans(
        &mut self,
        block: &Block,
        pages: &DecodedPages,
        plan: &SearchPlan,
    ) -> Result<(), BlockError> {
        for (row, span) in self.rows.iter().zip(&mut self.spans).filter(|(_, span)| span.is_none())
        {
            let page = block.pages().page_of_row(*row).and_then(|page| pages.get(&page));
            let Some(page) = page else { continue };
            let Some(record) = page.span(*row, block.records())? else { continue };
            // A shown span does not depend on the rest of its trace.
            let trace = Trace { id: TraceId([0; 16]), spans: vec![record] };
            let view = TraceView::new(&trace)?;
            *span = span_values(&view, 0).map(|values| shown_span(&values, plan));
            view.check()?;
        }
        Ok(())
    }

    fn into_entries(mut self, index: &BlockSearcher) -> Vec<FoundTrace> {
        let mut entries = Vec::with_capacity(self.traces.len());
        for matched_trace in &self.traces {
            let Some(trace) = index.traces().get(matched_trace.ordinal) else { continue };
            let shown = self.spans.get_mut(matched_trace.shown.clone()).unwrap_or_default();
            let spans = shown.iter_mut().filter_map(Option::take).collect();
            let set = SpanSet { spans, matched: matched_trace.matched, attributes: Vec::new() };
            let mut entry = found_trace(&trace.summary(), vec![set]);
            multiply_weight(&mut entry, matched_trace.weight);
            entries.push(entry);
        }
        entries
    }
}
