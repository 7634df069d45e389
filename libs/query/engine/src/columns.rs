//! Reads the values of a field from an index, for many rows at once. Filters are evaluated on these
//! columns, and metrics are grouped and measured by them.
//!
//! Every list has one entry for each selected row.

mod any_span;
mod batch;
mod computed;
mod structure;

use std::sync::Arc;

use clew_block::{BlockError, RowColumns, RowSet, ServiceDictionary, ValueRows, ValueVisitor};
use clew_model::otlp::KeyValueView;
use clew_model::otlp::view::{ScopeView, resource_attributes};
use clew_model::semconv::SERVICE_NAME;
use clew_model::wire::WireError;
use clew_traceql::FieldRef;
use clew_traceql::plan::{AttributeScope, Intrinsic, ScopedField};
use clew_traceql::series::LabelValue;
use clew_traceql::value::{SpanKind, SpanStatus, Static};
use hashbrown::HashMap;

use crate::eval::trace_view::to_static;
use crate::logs::JoinedLogs;
use crate::select::RowIndex;

pub(crate) use self::batch::ColumnBatch;

/// If fewer than one in this many rows are selected, binary search is cheaper than a vector with an
/// entry for every row of the source.
const SEARCHED_SHARE: usize = 64;

/// The selected rows, in ascending order.
#[derive(Clone, Copy)]
pub(crate) struct SelectedRows<'a> {
    pub(crate) index: &'a dyn RowIndex,
    pub(crate) columns: &'a dyn RowColumns,
    pub(crate) rows: &'a [u32],
    /// The same rows as a set, or `None` if looking at all rows is no more work.
    pub(crate) within: Option<&'a RowSet>,
    pub(crate) stored: Option<&'a dyn StoredValueSource>,
    pub(crate) logs: Option<&'a JoinedLogs>,
}

/// Has values from pages, which the index lacks.
pub(crate) trait StoredValueSource {
    /// Visits the values of `unknown` rows and removes these rows, or notes that they are missing.
    fn resolve(&self, field: &ScopedField, unknown: &mut RowSet, visit: &mut ValueVisitor<'_>);
}

/// Assigns ordinals to distinct values, in the order in which they are first seen.
#[derive(Debug, Default)]
pub(crate) struct ValueInterner {
    pub(crate) values: Vec<LabelValue>,
    existing: HashMap<LabelValue, u32>,
}

impl ValueInterner {
    pub(crate) fn intern(&mut self, value: &Static) -> u32 {
        let value = LabelValue(value.clone());
        if let Some(existing) = self.existing.get(&value) {
            return *existing;
        }
        let number = u32::try_from(self.values.len()).unwrap_or(u32::MAX);
        self.values.push(value.clone());
        self.existing.insert(value, number);
        number
    }

    /// Adds a value that rarely repeats, without looking for an equal one.
    fn push(&mut self, value: Static) -> u32 {
        self.values.push(LabelValue(value));
        u32::try_from(self.values.len() - 1).unwrap_or(u32::MAX)
    }
}

/// A dictionary-encoded column: each row has the number of its value.
#[derive(Debug, Default)]
pub(crate) struct DictionaryColumn {
    pub(crate) codes: Vec<u32>,
    pub(crate) names: ValueInterner,
    /// Rows whose value is known only from their decoded spans.
    pub(crate) unknown: RowSet,
}

impl SelectedRows<'_> {
    /// The values of a field, or `None` if they are known only from decoded spans.
    pub(crate) fn dictionary_column(
        &self,
        field: &FieldRef,
    ) -> Result<Option<DictionaryColumn>, BlockError> {
        let mut names = ValueInterner::default();
        let (codes, unknown) = match field {
            FieldRef::Parent => return Ok(None),
            FieldRef::Function(_) => return self.function_column(field),
            FieldRef::ModelCall(_) => return self.model_call_column().map(Some),
            FieldRef::AnySpan(name) => return self.any_span_column(name),
            FieldRef::Attribute { parent: true, scope, name } => {
                return self.parent_column(&FieldRef::attribute(*scope, name));
            }
            FieldRef::Attribute { scope, name, .. } => match *scope {
                // The attribute of the span or, if it has none, that of its resource.
                None => {
                    let field = ScopedField::Attribute(AttributeScope::Span, name.clone());
                    let (mut codes, unknown) = self.span_codes(&field, u32::MAX, &mut names)?;
                    let resources = self.resource_codes(name, &mut names);
                    for (code, resource) in codes.iter_mut().zip(resources) {
                        if *code == u32::MAX {
                            *code = resource;
                        }
                    }
                    (codes, unknown)
                }
                Some(AttributeScope::Resource) => {
                    (self.resource_codes(name, &mut names), RowSet::new())
                }
                Some(scope @ (AttributeScope::Span | AttributeScope::Event)) => {
                    let none = names.intern(&Static::Nil);
                    self.span_codes(&ScopedField::Attribute(scope, name.clone()), none, &mut names)?
                }
                Some(AttributeScope::Instrumentation) => {
                    self.scope_codes(&mut names, |scope| attribute_value(scope.attributes(), name))?
                }
                Some(AttributeScope::Link) => return Ok(None),
            },
            &FieldRef::Intrinsic { intrinsic, .. } => match intrinsic {
                Intrinsic::Name | Intrinsic::StatusMessage | Intrinsic::EventName => {
                    let is_of_event = intrinsic == Intrinsic::EventName;
                    let none =
                        names.intern(&if is_of_event { Static::Nil } else { Static::string("") });
                    self.span_codes(&ScopedField::Intrinsic(intrinsic), none, &mut names)?
                }
                Intrinsic::Status => {
                    let statuses = SpanStatus::ALL.map(|of| names.intern(&Static::Status(of)));
                    (enum_codes(self.columns.statuses(self.rows), &statuses), RowSet::new())
                }
                Intrinsic::Kind => {
                    let kinds = SpanKind::ALL.map(|of| names.intern(&Static::Kind(of)));
                    (enum_codes(self.columns.kinds(self.rows), &kinds), RowSet::new())
                }
                Intrinsic::Duration => (self.duration_codes(&mut names), RowSet::new()),
                Intrinsic::RootName
                | Intrinsic::RootService
                | Intrinsic::TraceDuration
                | Intrinsic::TraceId => (self.trace_codes(intrinsic, &mut names)?, RowSet::new()),
                Intrinsic::InstrumentationName => {
                    self.scope_codes(&mut names, |scope| Static::string(scope.name))?
                }
                Intrinsic::InstrumentationVersion => {
                    self.scope_codes(&mut names, |scope| Static::string(scope.version))?
                }
                _ => return Ok(self.structure_column(intrinsic)),
            },
        };
        Ok(Some(DictionaryColumn { codes, names, unknown }))
    }

    /// The numeric values of a field, with NaN for values that are not numbers, and the rows whose
    /// value is known only from their decoded spans. `None` if that applies to all rows.
    pub(crate) fn numbers(
        &self,
        field: &FieldRef,
    ) -> Result<Option<(Vec<f64>, RowSet)>, BlockError> {
        match field {
            FieldRef::Intrinsic { intrinsic: Intrinsic::Duration, .. } => {
                let durations = self.columns.durations(self.rows);
                Ok(Some((durations.into_iter().map(duration_as_f64).collect(), RowSet::new())))
            }
            FieldRef::Attribute { parent: false, scope: Some(AttributeScope::Span), name } => {
                let field = ScopedField::Attribute(AttributeScope::Span, name.clone());
                let number = |value: &Static| as_f64(value).unwrap_or(f64::NAN);
                self.map_values(&field, f64::NAN, number).map(Some)
            }
            _ => Ok(self.dictionary_column(field)?.map(
                |DictionaryColumn { codes, names, unknown }| {
                    let number = |value: &LabelValue| as_f64(&value.0).unwrap_or(f64::NAN);
                    let numbers: Vec<f64> = names.values.iter().map(number).collect();
                    let of = |code: u32| numbers.get(code as usize).copied().unwrap_or(f64::NAN);
                    (codes.into_iter().map(of).collect(), unknown)
                },
            )),
        }
    }

    /// The distinct values of a resource attribute, and the position of each resource's value.
    pub(crate) fn resource_values(&self, name: &str) -> (Vec<LabelValue>, Vec<u32>) {
        if let Some(ServiceDictionary { names, per_resource }) = self.services(name) {
            let values = names.iter().map(|name| LabelValue(Static::String(Arc::clone(name))));
            return (values.collect(), per_resource.clone());
        }
        let (mut names, all) = (ValueInterner::default(), 0..self.columns.resource_count());
        let numbers = all.map(|at| names.intern(&self.resource_value(at, name))).collect();
        (names.values, numbers)
    }

    fn services(&self, attribute: &str) -> Option<&ServiceDictionary> {
        (attribute == SERVICE_NAME).then(|| self.columns.services()).flatten()
    }

    pub(crate) fn resource_value(&self, ordinal: u32, name: &str) -> Static {
        if let Some(service) = self.services(name).and_then(|all| all.service_name(ordinal)) {
            return Static::String(Arc::clone(service));
        }
        attribute_value(resource_attributes(self.columns.resource_message(ordinal)), name)
    }

    fn resource_codes(&self, name: &str, names: &mut ValueInterner) -> Vec<u32> {
        let mut of_resource = |ordinal| names.intern(&self.resource_value(ordinal, name));
        // Resolved lazily, because a few rows refer to only a few resources.
        let mut codes = vec![None; self.columns.resource_count() as usize];
        let code = |resource: u32| match codes.get_mut(resource as usize) {
            Some(code) => *code.get_or_insert_with(|| of_resource(resource)),
            None => of_resource(resource),
        };
        self.columns.resources(self.rows).into_iter().map(code).collect()
    }

    fn duration_codes(&self, names: &mut ValueInterner) -> Vec<u32> {
        let durations = self.columns.durations(self.rows);
        if self.index.is_missing_index_parts() {
            return vec![names.push(Static::duration(0)); durations.len()];
        }
        names.values.reserve(durations.len());
        durations.into_iter().map(|nanos| names.push(Static::duration(nanos))).collect()
    }

    /// The value of a field of each row's trace.
    fn trace_codes(
        &self,
        field: Intrinsic,
        names: &mut ValueInterner,
    ) -> Result<Vec<u32>, BlockError> {
        let traces = self.columns.traces(self.rows);
        let mut is_wanted = Vec::new();
        traces.iter().for_each(|trace| set_or_grow(&mut is_wanted, *trace, true, false));
        let (none, mut codes) = (names.intern(&Static::Nil), Vec::new());
        self.columns.visit_traces(&mut |trace, nanos, root| {
            if is_wanted.get(trace as usize) != Some(&true) {
                return;
            }
            let code = match field {
                Intrinsic::RootName => root.map(|(name, _)| names.intern(&Static::string(name))),
                Intrinsic::RootService => {
                    root.map(|(_, service)| names.intern(&Static::string(service)))
                }
                Intrinsic::TraceDuration => Some(names.push(Static::duration(nanos))),
                _ => self
                    .index
                    .candidate(trace)
                    .map(|trace| names.push(Static::string(&trace.id.to_string()))),
            };
            set_or_grow(&mut codes, trace, code.unwrap_or(none), none);
        })?;
        let of = |trace: u32| codes.get(trace as usize).copied().unwrap_or(none);
        Ok(traces.into_iter().map(of).collect())
    }

    /// The value that `read` finds in the instrumentation scope of each row.
    fn scope_codes(
        &self,
        names: &mut ValueInterner,
        read: impl Fn(ScopeView<'_>) -> Static,
    ) -> Result<(Vec<u32>, RowSet), BlockError> {
        let mut codes = vec![names.intern(&Static::Nil); self.columns.row_count() as usize];
        let mut damaged = RowSet::new();
        self.columns.visit_scopes(&mut |message, rows| match ScopeView::parse(message) {
            Ok(scope) => {
                let code = names.intern(&read(scope));
                ValueRows::Set(&rows).for_each(|row| set_or_grow(&mut codes, row, code, code));
            }
            Err(_) => damaged.union_with(&rows),
        })?;
        Ok((self.gather_selected(codes), damaged))
    }

    /// Rows without a value get the number `none`.
    fn span_codes(
        &self,
        field: &ScopedField,
        none: u32,
        names: &mut ValueInterner,
    ) -> Result<(Vec<u32>, RowSet), BlockError> {
        let (mut codes, mut unknown) = self.map_values(field, none, |value| names.intern(value))?;
        if let Some(logs) = self.logs {
            logs.visit_values(field, |value, rows| {
                let mut code = None;
                for at in rows.filter_map(|row| self.rows.binary_search(&row).ok()) {
                    let code = *code.get_or_insert_with(|| names.intern(value));
                    // Only the decoded span can tell which of several values counts.
                    if ![none, code].contains(&std::mem::replace(&mut codes[at], code)) {
                        unknown.insert(self.rows[at]);
                    }
                }
            });
        }
        Ok((codes, unknown))
    }

    /// The value of each row, converted by `take`, and the rows whose value is known only from
    /// their decoded spans.
    fn map_values<T: Copy>(
        &self,
        field: &ScopedField,
        none: T,
        mut take: impl FnMut(&Static) -> T,
    ) -> Result<(Vec<T>, RowSet), BlockError> {
        let count = self.columns.row_count() as usize;
        let are_few = self.within.is_some() && self.rows.len() < count / SEARCHED_SHARE;
        let mut values = vec![none; if are_few { self.rows.len() } else { count }];
        let mut visit = |value: &Static, rows: ValueRows<'_>| {
            let taken = take(value);
            let mut put = |at: usize| values.get_mut(at).into_iter().for_each(|of| *of = taken);
            match are_few {
                true => rows.for_each(|row| put(self.rows.binary_search(&row).unwrap_or(count))),
                false => rows.for_each(|row| put(row as usize)),
            }
        };
        let mut unknown = self.columns.values(field, self.within, &mut visit)?;
        self.stored.inspect(|stored| stored.resolve(field, &mut unknown, &mut visit));
        Ok((self.gather_selected(values), unknown))
    }

    /// Spreads a list with an entry for each selected row over all rows of the source.
    pub(crate) fn scatter_to_rows<T: Copy>(&self, selected: Vec<T>, none: T) -> Vec<T> {
        let count = self.columns.row_count() as usize;
        if selected.len() == count {
            return selected;
        }
        let mut all = vec![none; count];
        self.rows.iter().zip(selected).for_each(|(row, value)| all[*row as usize] = value);
        all
    }

    /// Reduces a list with an entry for every row of the source to the selected rows.
    fn gather_selected<T: Copy>(&self, all: Vec<T>) -> Vec<T> {
        if all.len() == self.rows.len() {
            return all;
        }
        self.rows.iter().filter_map(|row| all.get(*row as usize)).copied().collect()
    }
}

/// The numeric value, with durations in nanoseconds.
#[allow(clippy::cast_precision_loss, reason = "series are doubles")]
pub(crate) fn as_f64(value: &Static) -> Option<f64> {
    match value {
        Static::Int(value) | Static::Duration(value) => Some(*value as f64),
        Static::Float(value) => value.is_finite().then_some(*value),
        _ => None,
    }
}

#[allow(clippy::cast_precision_loss, reason = "series are doubles")]
fn duration_as_f64(nanos: u64) -> f64 {
    i64::try_from(nanos).unwrap_or(i64::MAX) as f64
}

/// Sets an entry of a list, which grows if necessary.
fn set_or_grow<T: Copy>(list: &mut Vec<T>, position: u32, value: T, none: T) {
    let position = position as usize;
    if position >= list.len() {
        list.resize(position + 1, none);
    }
    list[position] = value;
}

/// If a key is repeated, the first value counts. A damaged record has no values; the damage is
/// reported when its spans are decoded.
fn attribute_value<'a>(
    attributes: impl Iterator<Item = Result<KeyValueView<'a>, WireError>>,
    name: &str,
) -> Static {
    let pair = attributes.filter_map(Result::ok).find(|pair| pair.key == name);
    match pair.and_then(|pair| to_static(&pair.value).ok().flatten()) {
        Some(Static::Array(elements)) if elements.is_empty() => Static::Nil,
        value => value.unwrap_or(Static::Nil),
    }
}

/// Encodes a column of an OTLP enum, given the code of each of its numbers.
fn enum_codes(column: Vec<u32>, codes: &[u32]) -> Vec<u32> {
    column.into_iter().map(|number| codes.get(number as usize).copied().unwrap_or(0)).collect()
}
