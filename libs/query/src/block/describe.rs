//! Creates the entries of a search response from the index of a block. The trace table describes
//! the trace, and the columns and the dictionary describe its spans. Pages are read only for values
//! of shown spans that the index does not have. Pieces of split traces are created the same way,
//! but never read pages.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use clew_block::{Block, BlockError, BlockSearch, RowSet};
use clew_model::otlp::view::resource_attributes;
use clew_model::{Trace, TraceId, id};
use clew_proto::common::v1::AnyValue;
use clew_proto::common::v1::any_value::Value;
use clew_proto::query::v1::FoundTrace;
use clew_proto::query::v1::piece::Shown as ShownSpan;
use clew_proto::tempopb::{Span, SpanSet};
use clew_traceql::FieldRef;
use clew_traceql::plan::{Field, Intrinsic, Scope};
use clew_traceql::value::Static;

use super::pages::{Pages, groups};
use super::source::BlockSource;
use super::verified::{Verified, VerifiedIndex};
use crate::QueryError;
use crate::found::{found_trace, message_of, multiply_weight, shown_span, shown_value};
use crate::piece::say_summary;
use crate::plan::{SearchPlan, Shown};
use crate::select::{CutPiece, CutPieces, cut_pieces};
use crate::source::Pieces;
use crate::view::{TraceView, any_value_message, kind_of, span_values, status_of};

/// What the values of shown spans come from.
#[derive(Clone, Copy)]
struct Showing<'a> {
    block: &'a Block,
    index: &'a BlockSearch,
    plan: &'a SearchPlan,
    /// Rare texts of the query, which the index does not have.
    texts: &'a [Verified],
}

/// A trace that matched, and which of its rows are shown.
struct Outline {
    ordinal: u32,
    matched: u32,
    /// The range of its shown rows in the list of all shown rows.
    shown: Range<usize>,
    /// How many traces this one stands for.
    weight: u64,
}

/// Entries with the values that the index has.
struct Described {
    outlines: Vec<Outline>,
    /// The rows to show, in ascending order.
    rows: Vec<u32>,
    /// The spans to show, in the order of their rows.
    spans: Vec<Option<Span>>,
    /// Rows of spans that have to be read from pages.
    unknown: RowSet,
}

impl BlockSource {
    pub(super) async fn describe_traces(
        &self,
        plan: &SearchPlan,
        matches: &Arc<RowSet>,
        ordinals: &[u32],
    ) -> Result<Vec<FoundTrace>, QueryError> {
        let (block, index) = (self.opened().await?, self.lend_index().await?);
        let texts = self.verify_texts(&index, plan.selection()).await?.texts;
        let work = {
            let (block, plan) = (Arc::clone(&block), plan.clone());
            let (matches, ordinals) = (Arc::clone(matches), ordinals.to_vec());
            move |index: &BlockSearch| {
                let described = describe(
                    Showing { block: &block, index, plan: &plan, texts: &texts },
                    &matches,
                    ordinals.clone(),
                )?;
                Ok(if described.unknown.is_empty() && !index.lacks_parts() {
                    Ok(described.into_entries(index))
                } else {
                    Err(described)
                })
            }
        };
        let mut described = match self.look_up(&index, work).await? {
            Ok(entries) => return Ok(entries),
            Err(described) => described,
        };
        let page_of = |row| block.pages().page_of_row(row);
        let wanted: BTreeSet<usize> = described.unknown.iter().filter_map(page_of).collect();
        for group in groups(&wanted) {
            let _room = self.room_for(&block, &group).await?;
            let pages = self.pages(&block, group).await?;
            let (block, plan) = (Arc::clone(&block), plan.clone());
            let read = move || {
                described.read_spans(&block, &pages, &plan)?;
                Ok(described)
            };
            described = self.compute(read).await?;
        }
        // The traces were looked at before, so the parts that this needs are loaded.
        self.compute(move || Ok(described.into_entries(&index.search))).await
    }

    pub(super) async fn pieces_of_traces(
        &self,
        plan: &SearchPlan,
        ids: &[TraceId],
    ) -> Result<Pieces, QueryError> {
        let block = self.opened().await?;
        let ids: Vec<TraceId> =
            ids.iter().filter(|id| block.filter().contains(id)).copied().collect();
        if ids.is_empty() {
            return Ok(Pieces::default());
        }
        let index = self.lend_index().await?;
        let verified = self.verify_texts(&index, plan.selection()).await?;
        let (deleted, plan) = (Arc::clone(&self.block.deleted), plan.clone());
        let work = move |index: &BlockSearch| {
            let cut = cut_pieces(&VerifiedIndex::new(index, &verified, &deleted), &plan, &ids)?;
            pieces(Showing { block: &block, index, plan: &plan, texts: &verified.texts }, cut)
        };
        self.look_up(&index, work).await
    }
}

fn describe(
    showing @ Showing { index, plan, .. }: Showing<'_>,
    matches: &RowSet,
    mut ordinals: Vec<u32>,
) -> Result<Described, BlockError> {
    ordinals.sort_unstable();
    let mut outlines = Vec::with_capacity(ordinals.len());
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
        outlines.push(Outline { ordinal, matched, shown: first..rows.len(), weight });
    }
    let ordinals = outlines.iter().map(|outline| outline.ordinal);
    let of_senders = sender_weights(index, plan, ordinals)?;
    for (outline, weight) in outlines.iter_mut().zip(of_senders) {
        outline.weight = outline.weight.saturating_mul(weight);
    }
    let (spans, unknown) = shown_rows(showing, &rows)?;
    Ok(Described { outlines, rows, spans, unknown })
}

/// How many traces each of these stands for that were never sent; nothing if each stands for
/// itself.
fn sender_weights(
    index: &BlockSearch,
    plan: &SearchPlan,
    ordinals: impl Iterator<Item = u32>,
) -> Result<Vec<u64>, BlockError> {
    let rows = |ordinal| index.traces().get(ordinal).map(|trace| trace.rows().collect());
    plan.senders().of_traces(&index, ordinals.map(|ordinal| rows(ordinal).unwrap_or_default()))
}

/// Builds the spans of some rows, which are in ascending order, and returns the rows that have to
/// be read from pages.
fn shown_rows(
    showing @ Showing { index, plan, .. }: Showing<'_>,
    rows: &[u32],
) -> Result<(Vec<Option<Span>>, RowSet), BlockError> {
    index.columns().require(rows);
    let set = RowSet::from_ascending(rows);
    let mut unknown = RowSet::new();
    let mut values: Vec<Values> = plan
        .shown()
        .iter()
        .map(|shown| Values::of(shown, showing, rows, &set, &mut unknown))
        .collect::<Result<_, _>>()?;
    if index.lacks_parts() {
        return Ok((Vec::new(), RowSet::new()));
    }
    let mut spans: Vec<Option<Span>> = Vec::with_capacity(rows.len());
    for (at, row) in rows.iter().enumerate() {
        let known = unknown.is_empty() || !unknown.contains(*row);
        spans.push(known.then(|| shown_row(index, plan.shown(), &mut values, at, *row)));
    }
    Ok((spans, unknown))
}

/// Creates pieces of split traces, with the block's summary of each trace and the spans that may be
/// shown.
fn pieces(
    showing @ Showing { index, plan, .. }: Showing<'_>,
    mut cut: CutPieces,
) -> Result<Pieces, BlockError> {
    // Rows are in the order of their traces' ordinals.
    cut.pieces.sort_unstable_by_key(|piece| piece.ordinal);
    let rows: Vec<u32> =
        cut.pieces.iter().flat_map(|piece| piece.shown.iter().map(|(_, row)| *row)).collect();
    let (spans, _) = shown_rows(showing, &rows)?;
    let mut spans = spans.into_iter();
    let of_senders = sender_weights(index, plan, cut.pieces.iter().map(|piece| piece.ordinal))?;
    let mut of_senders = of_senders.into_iter().chain(std::iter::repeat(1));
    let mut told = Pieces { pieces: Vec::with_capacity(cut.pieces.len()), unjudged: cut.unjudged };
    for CutPiece { ordinal, mut piece, shown } in cut.pieces {
        let of_piece = spans.by_ref().take(shown.len());
        // Spans that would have to be read are left out. If one has to be shown, the trace is
        // gathered instead.
        let shown = shown
            .iter()
            .zip(of_piece)
            .filter_map(|((place, _), span)| Some(ShownSpan { place: *place, span: Some(span?) }));
        piece.shown = shown.collect();
        let of_senders = of_senders.next().unwrap_or(1);
        let Some(trace) = index.traces().get(ordinal) else { continue };
        say_summary(&mut piece, &trace.summary());
        (piece.weight, piece.sender_weight) = (index.traces().weight(ordinal), of_senders);
        told.pieces.push(piece);
    }
    Ok(told)
}

/// The values that rows show for one field, in the order of the rows.
enum Values {
    /// Nothing, because the response has the value elsewhere.
    Nothing,
    Names(Vec<Option<AnyValue>>),
    Attributes(Vec<Option<AnyValue>>),
}

impl Values {
    /// Looks up the values to show for `rows`, which are also given as a set. Rows whose value is
    /// not in the index are added to `unknown`.
    fn of(
        shown: &Shown,
        showing @ Showing { block, index, .. }: Showing<'_>,
        rows: &[u32],
        set: &RowSet,
        unknown: &mut RowSet,
    ) -> Result<Values, BlockError> {
        let (name, on_span, on_resource) = match &shown.field {
            FieldRef::Attribute { parent: true, .. } | FieldRef::Parent => {
                return Ok(Values::Nothing);
            }
            FieldRef::Attribute { scope: None, name, .. } => (name, true, true),
            FieldRef::Attribute { scope: Some(Scope::Span), name, .. } => (name, true, false),
            FieldRef::Attribute { scope: Some(Scope::Resource), name, .. } => (name, false, true),
            FieldRef::Attribute { .. } => {
                unknown.unite(set);
                return Ok(Values::Nothing);
            }
            FieldRef::Intrinsic { intrinsic, .. } => {
                return Values::of_intrinsic(*intrinsic, showing, rows, set, unknown);
            }
        };
        let mut values = vec![None; rows.len()];
        if on_span {
            let field = Field::Attribute(Scope::Span, Arc::from(&**name));
            look_up(showing, &field, rows, set, &mut values, unknown)?;
        }
        if on_resource && !index.lacks_parts() {
            add_resource_values(block, index, name, rows, &mut values);
        }
        Ok(Values::Attributes(values))
    }

    fn of_intrinsic(
        intrinsic: Intrinsic,
        showing: Showing<'_>,
        rows: &[u32],
        set: &RowSet,
        unknown: &mut RowSet,
    ) -> Result<Values, BlockError> {
        match intrinsic {
            Intrinsic::Duration
            | Intrinsic::SpanId
            | Intrinsic::TraceId
            | Intrinsic::TraceDuration
            | Intrinsic::RootName
            | Intrinsic::RootService => Ok(Values::Nothing),
            Intrinsic::Name => {
                let mut names = vec![None; rows.len()];
                let field = Field::Intrinsic(Intrinsic::Name);
                look_up(showing, &field, rows, set, &mut names, unknown)?;
                Ok(Values::Names(names))
            }
            Intrinsic::Status | Intrinsic::Kind => {
                let columns = showing.index.columns();
                let word = |row: &u32| -> Option<AnyValue> {
                    Some(message_of(&match intrinsic {
                        Intrinsic::Kind => Static::Kind(kind_of(columns.kind(*row)?.into())),
                        _ => Static::Status(status_of(columns.status(*row)?.into())),
                    }))
                };
                Ok(Values::Attributes(rows.iter().map(word).collect()))
            }
            _ => {
                unknown.unite(set);
                Ok(Values::Nothing)
            }
        }
    }
}

/// Fills in the values of a field.
fn look_up(
    Showing { index, plan, texts, .. }: Showing<'_>,
    field: &Field,
    rows: &[u32],
    set: &RowSet,
    values: &mut [Option<AnyValue>],
    unknown: &mut RowSet,
) -> Result<(), BlockError> {
    let (mut rest, mut zeros) = (set.clone(), RowSet::new());
    let is_of_field =
        |known: &&Verified| matches!(field, Field::Attribute(_, name) if *name == known.name);
    for known in texts.iter().filter(is_of_field) {
        for at in known.rows.iter().filter_map(|row| rows.binary_search(row).ok()) {
            values[at] = Some(message_of(&Static::String(Arc::clone(&known.text))));
        }
        rest.subtract(&RowSet::from_ascending(&known.rows));
    }
    if rest.is_empty() {
        return Ok(());
    }
    let others = index.row_values(field, &rest, plan.test_on(field), &mut |row, value| {
        // The index does not distinguish between 0 and -0.
        if matches!(value, Static::Float(0.0)) {
            zeros.insert(row);
        } else if let Ok(at) = rows.binary_search(&row) {
            values[at] = Some(message_of(value));
        }
    })?;
    unknown.unite(&others);
    unknown.unite(&zeros);
    Ok(())
}

/// Fills in resource attributes for rows that do not have a value yet.
fn add_resource_values(
    block: &Block,
    index: &BlockSearch,
    name: &str,
    rows: &[u32],
    values: &mut [Option<AnyValue>],
) {
    let mut known: BTreeMap<u32, Option<AnyValue>> = BTreeMap::new();
    for (row, value) in rows.iter().zip(values).filter(|(_, value)| value.is_none()) {
        let Some(ordinal) = index.columns().resource(*row) else { continue };
        let of_resource = known.entry(ordinal).or_insert_with(|| {
            let resource = block.records().resources.get(ordinal as usize)?;
            let mut pairs = resource_attributes(&resource.bytes).map_while(Result::ok);
            let message = any_value_message(&pairs.find(|pair| pair.key == name)?.value).ok()?;
            message.value.is_some().then_some(message)
        });
        value.clone_from(of_resource);
    }
}

fn shown_row(
    index: &BlockSearch,
    fields: &[Shown],
    values: &mut [Values],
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
            Values::Nothing => {}
            Values::Names(names) => {
                if let Some(Value::StringValue(name)) = names[at].take().and_then(|n| n.value) {
                    span.name = name;
                }
            }
            Values::Attributes(values) => {
                span.attributes.extend(shown_value(shown, values[at].take()));
            }
        }
    }
    span
}

impl Described {
    /// Fills in spans that the index does not have, if they are on these pages.
    fn read_spans(
        &mut self,
        block: &Block,
        pages: &Pages,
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

    fn into_entries(mut self, index: &BlockSearch) -> Vec<FoundTrace> {
        let mut entries = Vec::with_capacity(self.outlines.len());
        for outline in &self.outlines {
            let Some(trace) = index.traces().get(outline.ordinal) else { continue };
            let shown = self.spans.get_mut(outline.shown.clone()).unwrap_or_default();
            let spans = shown.iter_mut().filter_map(Option::take).collect();
            let set = SpanSet { spans, matched: outline.matched, attributes: Vec::new() };
            let mut entry = found_trace(&trace.summary(), vec![set]);
            multiply_weight(&mut entry, outline.weight);
            entries.push(entry);
        }
        entries
    }
}
