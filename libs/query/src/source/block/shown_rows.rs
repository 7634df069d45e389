//! Looks up in the index of a block what a search response shows of spans: their IDs, their times,
//! and the values of the fields in the query.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_block::{Block, BlockError, BlockSearcher, RowSet};
use clew_model::id;
use clew_model::otlp::view::resource_attributes;
use clew_proto::common::v1::AnyValue;
use clew_proto::common::v1::any_value::Value;
use clew_proto::tempopb::Span;
use clew_traceql::FieldRef;
use clew_traceql::plan::{AttributeScope, Intrinsic, ScopedField};
use clew_traceql::value::Static;

use super::verified_rows::VerifiedRows;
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
        Ok(ShownRows { rows, values, unknown })
    }

    /// The rows whose spans have to be read from pages.
    pub(super) const fn unknown(&self) -> &RowSet {
        &self.unknown
    }

    /// Each row with its span, unless it is [unknown](ShownRows::unknown).
    pub(super) fn into_spans(
        self,
        index: &BlockSearcher,
        plan: &SearchPlan,
    ) -> impl Iterator<Item = (u32, Option<Span>)> {
        let ShownRows { rows, mut values, unknown } = self;
        let attributes =
            values.iter().filter(|field| matches!(field, ShownFieldValues::Attributes(_))).count();
        let (mut read_span, are_all_known) = (index.span_cursor(), unknown.is_empty());
        rows.into_iter().enumerate().map(move |(at, row)| {
            if !are_all_known && unknown.contains(row) {
                return (row, None);
            }
            let (span_id, period) = read_span(row).unwrap_or_default();
            let mut span = Span {
                span_id: id::to_hex(&span_id),
                name: String::new(),
                start_time_unix_nano: period.start,
                duration_nanos: period.end.saturating_sub(period.start),
                attributes: Vec::with_capacity(attributes),
            };
            for (field, values) in plan.shown().iter().zip(&mut values) {
                values.move_into(&mut span, field, at);
            }
            (row, Some(span))
        })
    }
}

/// The values that rows show for one field, in the order of the rows.
enum ShownFieldValues {
    /// Nothing, because the response has the value elsewhere.
    Nothing,
    Names(Vec<Option<AnyValue>>),
    Attributes(Vec<Option<AnyValue>>),
}

impl ShownFieldValues {
    /// Moves the value of the row at position `at` into its span.
    fn move_into(&mut self, span: &mut Span, field: &ProjectedField, at: usize) {
        match self {
            ShownFieldValues::Nothing => {}
            ShownFieldValues::Names(names) => {
                if let Some(Value::StringValue(name)) = names[at].take().and_then(|any| any.value) {
                    span.name = name;
                }
            }
            ShownFieldValues::Attributes(values) => {
                span.attributes.extend(shown_value(field, values[at].take()));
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
