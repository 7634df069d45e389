//! Looks up in the index of a block what a search response shows of spans: their IDs, their times,
//! and the values of the fields in the query.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_block::{Block, BlockError, BlockSearcher, RowSet};
use clew_model::otlp::view::resource_attributes;
use clew_model::{TimeInterval, id};
use clew_proto::common::v1::AnyValue;
use clew_proto::common::v1::any_value::Value;
use clew_proto::tempopb::Span;
use clew_traceql::plan::{AttributeScope, Intrinsic, ScopedField};
use clew_traceql::value::Static;
use clew_traceql::{FieldCondition, FieldRef, ValuePredicate};

use super::verified::VerifiedRows;
use crate::eval::trace_view::{any_value_message, kind_from_code, status_from_code};
use crate::plan::{ProjectedField, SearchPlan};
use crate::search::trace_match::{shown_value, to_any_value};

/// Where to look up the field values of the spans in a search response.
#[derive(Clone, Copy)]
pub(super) struct ShownValueSource<'a> {
    pub(super) block: &'a Block,
    pub(super) index: &'a BlockSearcher,
    pub(super) plan: &'a SearchPlan,
    /// Rare strings of the query, which the index does not have.
    pub(super) texts: &'a [VerifiedRows],
}

/// Rows that are shown, with the values that the index has for them.
#[derive(Default)]
pub(super) struct ShownRows {
    /// In ascending order.
    rows: Vec<u32>,
    /// The span ID and the times of each row.
    spans: Vec<([u8; 8], TimeInterval)>,
    /// For each field that the plan shows.
    values: Vec<ShownFieldValues>,
    unknown: RowSet,
}

impl ShownRows {
    /// Looks up ascending rows. The result is empty if parts of the index have to be loaded first.
    pub(super) fn look_up(
        source @ ShownValueSource { index, plan, .. }: ShownValueSource<'_>,
        rows: Vec<u32>,
    ) -> Result<ShownRows, BlockError> {
        index.columns().require(&rows);
        let set = RowSet::from_ascending(&rows);
        // Only the span itself tells which of its fields matched a phrase or a wildcard.
        let mut unknown =
            if plan.highlighter().matches_max() > 0 { set.clone() } else { RowSet::new() };
        let values = plan
            .shown()
            .iter()
            .map(|shown| ShownFieldValues::look_up_field(shown, source, &rows, &set, &mut unknown))
            .collect::<Result<_, _>>()?;
        if index.is_missing_parts() {
            return Ok(ShownRows::default());
        }
        let mut read_span = index.span_cursor();
        let spans = rows.iter().map(|row| read_span(*row).unwrap_or_default()).collect();
        Ok(ShownRows { rows, spans, values, unknown })
    }

    /// The rows whose spans have to be read from pages.
    pub(super) const fn unknown(&self) -> &RowSet {
        &self.unknown
    }

    pub(super) fn rows(&self) -> &[u32] {
        &self.rows
    }

    /// The span of the row at position `at`, unless it is [unknown](ShownRows::unknown).
    pub(super) fn span(&self, at: usize, plan: &SearchPlan) -> Option<Span> {
        let (span_id, period) = self.spans.get(at)?;
        if !self.unknown.is_empty() && self.unknown.contains(self.rows[at]) {
            return None;
        }
        if plan.value_budget().is_exceeded() {
            return Some(Span::default());
        }
        let is_attribute =
            |field: &&ShownFieldValues| matches!(field, ShownFieldValues::Attributes(_));
        let mut span = Span {
            span_id: id::to_hex(span_id),
            name: String::new(),
            start_time_unix_nano: period.start,
            duration_nanos: period.end.saturating_sub(period.start),
            attributes: Vec::with_capacity(self.values.iter().filter(is_attribute).count()),
        };
        for (field, values) in plan.shown().iter().zip(&self.values) {
            values.copy_into(&mut span, field, at);
        }
        plan.value_budget().spend(&span.attributes);
        Some(span)
    }
}

/// An optional value for each shown row. Rows share their values, because most have the same few.
struct ValueColumn {
    values: Vec<AnyValue>,
    /// For each row, the position of its value.
    positions: Vec<Option<usize>>,
}

impl ValueColumn {
    fn new(rows: usize) -> ValueColumn {
        ValueColumn { values: Vec::new(), positions: vec![None; rows] }
    }

    /// Adds a value, and returns its position.
    fn push(&mut self, value: AnyValue) -> usize {
        self.values.push(value);
        self.values.len() - 1
    }

    /// Sets the value of the row at position `at`. It is shared if it equals the last one added.
    fn set(&mut self, at: usize, value: &Static) {
        let is_repeated = match (value, self.values.last().and_then(|last| last.value.as_ref())) {
            (Static::String(text), Some(Value::StringValue(last))) => **text == **last,
            _ => false,
        };
        let position =
            if is_repeated { self.values.len() - 1 } else { self.push(to_any_value(value)) };
        self.positions[at] = Some(position);
    }

    fn get(&self, at: usize) -> Option<&AnyValue> {
        self.positions[at].map(|position| &self.values[position])
    }
}

/// The values that rows show for one field.
enum ShownFieldValues {
    /// Nothing, because the response has the value elsewhere.
    Nothing,
    Names(ValueColumn),
    Attributes(ValueColumn),
}

impl ShownFieldValues {
    /// Copies the value of the row at position `at` into its span.
    fn copy_into(&self, span: &mut Span, field: &ProjectedField, at: usize) {
        match self {
            ShownFieldValues::Nothing => {}
            ShownFieldValues::Names(names) => {
                if let Some(AnyValue { value: Some(Value::StringValue(name)) }) = names.get(at) {
                    span.name.clone_from(name);
                }
            }
            ShownFieldValues::Attributes(values) => {
                span.attributes.extend(shown_value(field, values.get(at).cloned()));
            }
        }
    }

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
            FieldRef::Attribute { parent: true, .. } | FieldRef::AnySpan(_) | FieldRef::Parent => {
                return Ok(ShownFieldValues::Nothing);
            }
            FieldRef::Attribute { scope: None, name, .. } => (name, true, true),
            FieldRef::Attribute { scope: Some(AttributeScope::Span), name, .. } => {
                (name, true, false)
            }
            FieldRef::Attribute { scope: Some(AttributeScope::Resource), name, .. } => {
                (name, false, true)
            }
            FieldRef::Attribute {
                scope: Some(scope @ (AttributeScope::Event | AttributeScope::Link)),
                name,
                ..
            } => {
                let field = ScopedField::Attribute(*scope, Arc::clone(name));
                let with_key =
                    index.lookup(&FieldCondition { field, test: ValuePredicate::Exists })?;
                unknown.union_with(&set.intersection(&with_key.rows));
                return Ok(ShownFieldValues::Attributes(ValueColumn::new(rows.len())));
            }
            FieldRef::Attribute { .. } | FieldRef::Function(_) | FieldRef::ModelCall(_) => {
                unknown.union_with(set);
                return Ok(ShownFieldValues::Nothing);
            }
            FieldRef::Intrinsic { intrinsic, .. } => {
                return ShownFieldValues::look_up_intrinsic(*intrinsic, source, rows, set, unknown);
            }
        };
        let mut values = ValueColumn::new(rows.len());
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
                let mut names = ValueColumn::new(rows.len());
                let field = ScopedField::Intrinsic(Intrinsic::Name);
                look_up(source, &field, rows, set, &mut names, unknown)?;
                Ok(ShownFieldValues::Names(names))
            }
            Intrinsic::Status | Intrinsic::Kind => {
                let columns = source.index.columns();
                let word = |row: u32| {
                    Some(match intrinsic {
                        Intrinsic::Kind => Static::Kind(kind_from_code(columns.kind(row)?.into())),
                        _ => Static::Status(status_from_code(columns.status(row)?.into())),
                    })
                };
                let mut words = ValueColumn::new(rows.len());
                for (at, row) in rows.iter().enumerate() {
                    if let Some(word) = word(*row) {
                        words.set(at, &word);
                    }
                }
                Ok(ShownFieldValues::Attributes(words))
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
    values: &mut ValueColumn,
    unknown: &mut RowSet,
) -> Result<(), BlockError> {
    let (mut rest, mut zeros) = (set.clone(), RowSet::new());
    let is_of_field = |text: &&VerifiedRows| matches!(field, ScopedField::Attribute(_, name) if *name == text.name);
    for existing in texts.iter().filter(is_of_field) {
        let text = Static::String(Arc::clone(&existing.text));
        for at in existing.rows.iter().filter_map(|row| rows.binary_search(row).ok()) {
            values.set(at, &text);
        }
        rest.subtract(&RowSet::from_ascending(&existing.rows));
    }
    if rest.is_empty() {
        return Ok(());
    }
    let mut next = 0;
    let others = index.row_values(field, &rest, plan.predicate_for(field), &mut |row, value| {
        // The index does not distinguish between 0 and -0.
        if matches!(value, Static::Float(0.0)) {
            zeros.insert(row);
            return;
        }
        // The rows of a value ascend, so this one often follows the last.
        let found = if rows.get(next) == Some(&row) { Ok(next) } else { rows.binary_search(&row) };
        if let Ok(at) = found {
            values.set(at, value);
            next = at + 1;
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
    values: &mut ValueColumn,
) {
    // By the ordinal of the resource.
    let mut positions: BTreeMap<u32, Option<usize>> = BTreeMap::new();
    for (at, row) in rows.iter().enumerate() {
        if values.get(at).is_some() {
            continue;
        }
        let Some(ordinal) = index.columns().resource(*row) else { continue };
        let position = *positions.entry(ordinal).or_insert_with(|| {
            let resource = block.records().resources.get(ordinal as usize)?;
            let mut pairs = resource_attributes(&resource.bytes).map_while(Result::ok);
            let message = any_value_message(&pairs.find(|pair| pair.key == name)?.value).ok()?;
            message.value.is_some().then(|| values.push(message))
        });
        values.positions[at] = position;
    }
}
