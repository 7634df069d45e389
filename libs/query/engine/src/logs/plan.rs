//! Finds out which log records a query depends on.

use std::sync::Arc;

use clew_traceql::ast::{Query, QueryBody};
use clew_traceql::plan::{AnyFieldCondition, Prefilter, ScopedField, ValuePredicate, prefilter};
use clew_traceql::{FieldExpr, FieldRef, QueryPart};

use crate::SplitSet;
use crate::select::candidates::TraceSelection;
use crate::select::events::is_on_events;

/// What a query looks up in an index of log records.
#[derive(Debug)]
pub struct LogPlan {
    query: String,
    /// A record that fails this cannot change the result.
    pub(super) relevant: Prefilter,
    /// The single conditions of that and of all filters, each once.
    pub(super) lookups: Vec<Prefilter>,
    /// The fields of events that a metrics query groups by or measures.
    pub(super) value_fields: Vec<ScopedField>,
}

impl LogPlan {
    /// `None` if the query depends on no record.
    pub(crate) fn new(written: &Query) -> Option<Arc<LogPlan>> {
        let query = written.normalized();
        let mut plan = query.reads_events().then(|| LogPlan {
            query: written.to_string(),
            relevant: Prefilter::None,
            lookups: Vec::new(),
            value_fields: Vec::new(),
        })?;
        for part in query.parts() {
            match part {
                QueryPart::Filter(filter) => plan.add_filter(filter),
                QueryPart::Value(FieldExpr::Field(field)) | QueryPart::Field(field) => {
                    plan.add_field(field)
                }
                QueryPart::Value(value) if value.fields().iter().any(FieldRef::is_event) => {
                    plan.add_relevant(Prefilter::All)
                }
                QueryPart::Value(_) => {}
            }
        }
        if let QueryBody::Metrics(expr) = &query.body {
            let fields =
                expr.queries().into_iter().flat_map(|of| of.by.iter().chain(of.function.field()));
            plan.value_fields
                .extend(fields.flat_map(FieldRef::fields).filter(ScopedField::is_event));
        }
        Some(Arc::new(plan))
    }

    /// The text from which another process gets the same plan.
    pub fn query(&self) -> &str {
        &self.query
    }

    /// Selects the records that pass any lookup.
    pub(crate) fn selection(&self) -> TraceSelection {
        let conditions = vec![Prefilter::or(self.lookups.iter().cloned())];
        TraceSelection {
            conditions,
            ..TraceSelection::fragments(SplitSet::default(), Prefilter::None)
        }
    }

    /// Selects those of the `traces` that have a relevant record.
    pub(crate) fn fragments(&self, traces: SplitSet) -> TraceSelection {
        TraceSelection::fragments(traces, self.relevant.clone())
    }

    fn add_filter(&mut self, filter: &FieldExpr) {
        match filter {
            // Such a filter is compiled to several, which are looked up one by one.
            FieldExpr::And(terms) | FieldExpr::Or(terms) if filter.reads_any_span() => {
                terms.iter().for_each(|term| self.add_filter(term));
            }
            FieldExpr::Not(inner) if filter.reads_any_span() => self.add_filter(inner),
            _ => {
                self.add_lookups(&prefilter(filter));
                self.add_relevant(relevant_records(filter));
            }
        }
    }

    fn add_field(&mut self, field: &FieldRef) {
        for field in field.fields().into_iter().filter(ScopedField::is_event) {
            self.add_relevant(Prefilter::condition(field, ValuePredicate::Exists));
        }
    }

    fn add_relevant(&mut self, records: Prefilter) {
        self.add_lookups(&records);
        self.relevant =
            Prefilter::or([std::mem::replace(&mut self.relevant, Prefilter::None), records]);
    }

    fn add_lookups(&mut self, condition: &Prefilter) {
        if let Prefilter::And(parts) | Prefilter::Or(parts) = condition {
            parts.iter().for_each(|part| self.add_lookups(part));
        } else if let Some(lookup) =
            record_lookup(condition).filter(|new| !self.lookups.contains(new))
        {
            self.lookups.push(lookup);
        }
    }
}

/// What a single condition on spans asks of their records, if anything.
pub(super) fn record_lookup(condition: &Prefilter) -> Option<Prefilter> {
    use AnyFieldCondition::{LoggedPhrase, Phrase};
    match condition {
        Prefilter::AnyField(Phrase(phrase) | LoggedPhrase(phrase)) => {
            Some(Prefilter::AnyField(LoggedPhrase(phrase.clone())))
        }
        _ => is_on_events(condition).then(|| condition.clone()),
    }
}

/// The records that can change whether a filter matches their span.
fn relevant_records(filter: &FieldExpr) -> Prefilter {
    let has_only_events = |expr: &FieldExpr| expr.fields().iter().all(FieldRef::is_event);
    match filter {
        _ if !filter.fields().iter().any(FieldRef::is_event) => Prefilter::None,
        _ if has_only_events(filter) => prefilter(filter),
        FieldExpr::Phrase(phrase) => {
            Prefilter::AnyField(AnyFieldCondition::LoggedPhrase(phrase.clone()))
        }
        FieldExpr::Not(inner) if matches!(**inner, FieldExpr::Phrase(_)) => relevant_records(inner),
        FieldExpr::Or(terms) => Prefilter::or(terms.iter().map(relevant_records)),
        FieldExpr::And(terms) => {
            let (on_events, others): (Vec<_>, Vec<_>) =
                terms.iter().cloned().partition(has_only_events);
            Prefilter::or(others.iter().chain([&FieldExpr::and(on_events)]).map(relevant_records))
        }
        _ => Prefilter::All,
    }
}
