//! Decides what a rollup knows exactly about its spans.
//!
//! A series may have lost names or dimensions, so a filter has three possible results for it. SLOs,
//! TraceQL metrics, PromQL and diagnoses all rely on this module. If the result is unknown, they read
//! spans, or say that their response is incomplete.

use std::cell::Cell;

use clew_model::semconv::{SERVICE_NAME, SERVICE_NAMESPACE};
use clew_traceql::eval::EventLinkCursor;
use clew_traceql::{
    AttributeScope, CompareOp, FieldExpr, FieldRef, Intrinsic, ScopedField, SpanFilter, SpanKind,
    SpanStatus, SpanValues, Static,
};

use crate::families::SeriesFamily;
use crate::ids::{id_pattern, without_ids};
use crate::options::RollupOptions;
use crate::selection::{RollupSelection, ServiceSet};
use crate::series::{NamePrecision, RollupSeries, TEXT_BYTES_MAX};
use crate::stats::SeriesStats;

/// What a series says about a field of its spans.
#[derive(Debug, Clone, PartialEq)]
enum FieldKnowledge<'a> {
    Exact(Static),
    /// The string was truncated to this.
    Prefix(&'a str),
    /// The string is this after its IDs are replaced.
    Pattern(&'a str),
    /// It is empty or absent.
    Blank,
    Unknown,
}

/// Names are cut at a character boundary, so a truncated name may be a few bytes shorter than the limit.
const fn is_truncated(text: &str) -> bool {
    text.len() + 4 > TEXT_BYTES_MAX
}

impl RollupSeries {
    /// The value that all spans of this series have in a field, or `None` if the rollup does not know
    /// it exactly. An absent attribute is [`Static::Nil`].
    pub fn field(&self, field: &ScopedField) -> Option<Static> {
        match self.knowledge(field) {
            FieldKnowledge::Exact(value) => Some(value),
            _ => None,
        }
    }

    /// Whether a field is empty or absent, which rollups do not tell apart.
    pub fn is_blank(&self, field: &ScopedField) -> bool {
        self.knowledge(field) == FieldKnowledge::Blank
    }

    fn knowledge(&self, field: &ScopedField) -> FieldKnowledge<'_> {
        let RollupSeries::Operation { service, name, kind, status, detail } = self else {
            return FieldKnowledge::Unknown;
        };
        let text =
            |text: &'_ std::sync::Arc<str>| FieldKnowledge::Exact(Static::String(text.clone()));
        match field {
            ScopedField::Attribute(AttributeScope::Resource, key)
                if [SERVICE_NAME, SERVICE_NAMESPACE].contains(&&**key) =>
            {
                match if **key == *SERVICE_NAME { &service.name } else { &service.namespace } {
                    value if value.is_empty() => FieldKnowledge::Blank,
                    value if is_truncated(value) => FieldKnowledge::Prefix(value),
                    value => text(value),
                }
            }
            ScopedField::Attribute(scope, key) => detail
                .dimensions
                .get(*scope, key)
                .map_or(FieldKnowledge::Unknown, FieldKnowledge::Exact),
            ScopedField::Intrinsic(Intrinsic::Name) => match detail.precision {
                NamePrecision::Exact if is_truncated(name) => FieldKnowledge::Prefix(name),
                NamePrecision::Exact => text(name),
                NamePrecision::Pattern => FieldKnowledge::Pattern(name),
                NamePrecision::Overflow => FieldKnowledge::Unknown,
            },
            ScopedField::Intrinsic(Intrinsic::Kind) => {
                let kind = SpanKind::ALL.get(usize::from(*kind)).unwrap_or(&SpanKind::Unspecified);
                FieldKnowledge::Exact(Static::Kind(*kind))
            }
            ScopedField::Intrinsic(Intrinsic::Status) => {
                let status =
                    SpanStatus::ALL.get(usize::from(*status)).unwrap_or(&SpanStatus::Unset);
                FieldKnowledge::Exact(Static::Status(*status))
            }
            ScopedField::Intrinsic(_) => FieldKnowledge::Unknown,
        }
    }
}

impl RollupOptions {
    /// Whether rollups with these options have a field, unless they have lost detail.
    pub fn has_field(&self, field: &FieldRef) -> bool {
        let is_stored = |field: &ScopedField| match field {
            ScopedField::Attribute(AttributeScope::Resource, name) => {
                [SERVICE_NAME, SERVICE_NAMESPACE].contains(&&**name) || self.has_dimension(name)
            }
            ScopedField::Attribute(scope, name) => {
                *scope == AttributeScope::Span && self.lists(name)
            }
            ScopedField::Intrinsic(intrinsic) => {
                matches!(
                    intrinsic,
                    Intrinsic::Name | Intrinsic::Kind | Intrinsic::Status | Intrinsic::Duration
                )
            }
        };
        let fields = field.fields();
        !field.is_parent()
            && !field.is_computed()
            && !fields.is_empty()
            && fields.iter().all(is_stored)
    }
}

impl RollupSelection {
    /// Adds the details that are needed to know a field.
    pub fn add_field(&mut self, field: &FieldRef) {
        for field in field.fields() {
            match field {
                ScopedField::Attribute(AttributeScope::Resource, name)
                    if [SERVICE_NAME, SERVICE_NAMESPACE].contains(&&*name) => {}
                ScopedField::Attribute(_, name) => self.add_dimension(&name),
                ScopedField::Intrinsic(Intrinsic::Name) => self.names = true,
                ScopedField::Intrinsic(Intrinsic::Duration) => self.histograms = self.families,
                ScopedField::Intrinsic(_) => {}
            }
        }
    }
}

/// The spans of a cell, by the result of a filter.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct MatchCount {
    pub matching: u64,
    /// Those of which the rollup cannot tell.
    pub unknown: u64,
}

/// A TraceQL filter for the series of operations.
#[derive(Debug, Clone)]
pub struct RollupFilter {
    root: FilterTerm,
    fields: Vec<FieldRef>,
    services: ServiceSet,
}

#[derive(Debug, Clone)]
enum FilterTerm {
    All(Vec<FilterTerm>),
    Any(Vec<FilterTerm>),
    Not(Box<FilterTerm>),
    Test(Box<(FieldExpr, SpanFilter)>),
}

impl RollupFilter {
    pub fn new(expr: &FieldExpr) -> RollupFilter {
        let root = FilterTerm::new(expr);
        RollupFilter { services: root.services(), root, fields: expr.fields() }
    }

    /// Whether rollups with these options have all fields of the filter.
    pub fn is_supported(&self, options: &RollupOptions) -> bool {
        self.fields.iter().all(|field| options.has_field(field))
    }

    pub fn uses_duration(&self) -> bool {
        let is_duration = |field: &FieldRef| {
            matches!(field, FieldRef::Intrinsic { intrinsic: Intrinsic::Duration, .. })
        };
        self.fields.iter().any(is_duration)
    }

    /// Adds the details that the filter needs to a selection.
    pub fn add_fields_to(&self, selection: &mut RollupSelection) {
        self.fields.iter().for_each(|field| selection.add_field(field));
    }

    /// The services whose spans can match.
    pub fn services(&self) -> ServiceSet {
        self.services.clone()
    }

    /// Whether all spans of a series match, or none. `None` if that differs between them, or is
    /// unknown.
    pub fn matches(&self, series: &RollupSeries) -> Option<bool> {
        // Alert rules share a rollup, so most of its series are of the services of other rules.
        let is_other =
            |name: &str| !name.is_empty() && !is_truncated(name) && !self.services.contains(name);
        match series {
            RollupSeries::Operation { service, .. } if is_other(&service.name) => Some(false),
            _ if series.family() == SeriesFamily::Operations => self.root.evaluate(series, None),
            _ => Some(false),
        }
    }

    /// Counts the matching spans of a cell. A duration counts as the lowest one in its bucket: see
    /// [`effective_threshold`](crate::effective_threshold).
    pub fn count(&self, series: &RollupSeries, stats: &SeriesStats) -> MatchCount {
        let mut counts = MatchCount::default();
        let mut add = |result: Option<bool>, spans: u64| match result {
            Some(true) => counts.matching = counts.matching.saturating_add(spans),
            Some(false) => {}
            None => counts.unknown = counts.unknown.saturating_add(spans),
        };
        match self.matches(series) {
            None if self.uses_duration() => {
                for (low, _, spans) in stats.durations.buckets() {
                    add(self.root.evaluate(series, Some(low)), spans);
                }
            }
            result => add(result, stats.count),
        }
        counts
    }
}

impl FilterTerm {
    fn new(expr: &FieldExpr) -> FilterTerm {
        match expr {
            FieldExpr::And(terms) => FilterTerm::All(terms.iter().map(FilterTerm::new).collect()),
            FieldExpr::Or(terms) => FilterTerm::Any(terms.iter().map(FilterTerm::new).collect()),
            FieldExpr::Not(term) if !matches!(**term, FieldExpr::Field(_)) => {
                FilterTerm::Not(Box::new(FilterTerm::new(term)))
            }
            _ => FilterTerm::Test(Box::new((expr.clone(), SpanFilter::new(expr)))),
        }
    }

    /// Kleene's three-valued logic.
    fn evaluate(&self, series: &RollupSeries, nanos: Option<u64>) -> Option<bool> {
        let combine = |terms: &[FilterTerm], decisive: bool| {
            let mut result = Some(!decisive);
            for term in terms {
                match term.evaluate(series, nanos) {
                    Some(value) if value == decisive => return Some(decisive),
                    Some(_) => {}
                    None => result = None,
                }
            }
            result
        };
        match self {
            FilterTerm::All(terms) => combine(terms, false),
            FilterTerm::Any(terms) => combine(terms, true),
            FilterTerm::Not(term) => term.evaluate(series, nanos).map(|matches| !matches),
            FilterTerm::Test(test) => {
                let (expr, filter) = &**test;
                let with_blank = |blank: Option<Static>| {
                    let values = SeriesValues {
                        series,
                        nanos,
                        blank,
                        is_unknown: Cell::new(false),
                        has_blank: Cell::new(false),
                    };
                    // What cannot be evaluated does not match, as in a search.
                    let matches = filter.matches(&values).unwrap_or(false);
                    ((!values.is_unknown.get()).then_some(matches), values.has_blank.get())
                };
                match with_blank(None) {
                    (None, _) => decide_partly_known(expr, series),
                    (result, true) if with_blank(Some(Static::string(""))).0 != result => None,
                    (result, _) => result,
                }
            }
        }
    }

    fn services(&self) -> ServiceSet {
        match self {
            FilterTerm::All(terms) => terms
                .iter()
                .map(FilterTerm::services)
                .find(|set| *set != ServiceSet::All)
                .unwrap_or_default(),
            FilterTerm::Any(terms) => {
                terms.iter().map(FilterTerm::services).reduce(ServiceSet::union).unwrap_or_default()
            }
            FilterTerm::Not(_) => ServiceSet::All,
            FilterTerm::Test(test) => match string_comparison(&test.0) {
                Some((
                    ScopedField::Attribute(AttributeScope::Resource, key),
                    CompareOp::Eq,
                    name,
                )) if *key == *SERVICE_NAME && name.len() <= TEXT_BYTES_MAX => {
                    ServiceSet::Named(vec![name.into()])
                }
                _ => ServiceSet::All,
            },
        }
    }
}

fn single_field(expr: &FieldExpr) -> Option<ScopedField> {
    let FieldExpr::Field(field) = expr else { return None };
    match &*field.fields() {
        [only] if !field.is_parent() && !field.is_computed() => Some(only.clone()),
        _ => None,
    }
}

/// A test of the form `field = "text"` or `field != "text"`.
fn string_comparison(expr: &FieldExpr) -> Option<(ScopedField, CompareOp, &str)> {
    let FieldExpr::Compare { op: op @ (CompareOp::Eq | CompareOp::Ne), left, right } = expr else {
        return None;
    };
    match (&**left, &**right) {
        (field, FieldExpr::Literal(Static::String(text)))
        | (FieldExpr::Literal(Static::String(text)), field) => {
            Some((single_field(field)?, *op, text))
        }
        _ => None,
    }
}

/// Decides a test on a string of which only a part is known, where that is possible.
fn decide_partly_known(expr: &FieldExpr, series: &RollupSeries) -> Option<bool> {
    if let Some((field, op, text)) = string_comparison(expr) {
        let may_be_equal = match series.knowledge(&field) {
            FieldKnowledge::Prefix(prefix) => text.starts_with(prefix),
            FieldKnowledge::Pattern(pattern) => {
                text.len() > TEXT_BYTES_MAX || without_ids(text) == pattern
            }
            _ => true,
        };
        return (!may_be_equal).then_some(op == CompareOp::Ne);
    }
    let FieldExpr::Match { negated, value, pattern: regex } = expr else { return None };
    let start = match series.knowledge(&single_field(value)?) {
        FieldKnowledge::Pattern(pattern)
            if id_pattern(pattern).as_deref() == Some(regex.source()) =>
        {
            return Some(!negated);
        }
        FieldKnowledge::Pattern(pattern) => pattern.split('*').next()?,
        FieldKnowledge::Prefix(prefix) => prefix,
        _ => return None,
    };
    // The literal text with which the expression begins. A quantifier also applies to the character
    // before it, and an alternative may begin with anything.
    let source = regex.source();
    let end = source
        .find(['\\', '.', '+', '*', '?', '(', ')', '[', '{', '^', '$'])
        .unwrap_or(source.len());
    let (literal, rest) = source.split_at(end);
    if source.contains('|') || rest.starts_with(['*', '?', '{']) {
        return None;
    }
    if !start.starts_with(literal) && !literal.starts_with(start) {
        return Some(*negated);
    }
    (start.starts_with(literal) && [".*", ".+"].contains(&rest)).then_some(!negated)
}

/// Presents a series as a span, and notes if a filter reads something that is not known.
struct SeriesValues<'a> {
    series: &'a RollupSeries,
    nanos: Option<u64>,
    /// What to assume for a [blank](FieldKnowledge::Blank) field.
    blank: Option<Static>,
    is_unknown: Cell<bool>,
    has_blank: Cell<bool>,
}

impl SeriesValues<'_> {
    fn read(&self, field: &ScopedField) -> Option<Static> {
        match self.series.knowledge(field) {
            FieldKnowledge::Exact(value) => Some(value).filter(|value| *value != Static::Nil),
            FieldKnowledge::Blank => {
                self.has_blank.set(true);
                self.blank.clone()
            }
            _ => self.unknown(),
        }
    }

    fn unknown<T: Default>(&self) -> T {
        self.is_unknown.set(true);
        T::default()
    }
}

impl SpanValues for SeriesValues<'_> {
    fn attribute(&self, scope: AttributeScope, name: &str) -> Option<Static> {
        self.read(&ScopedField::Attribute(scope, name.into()))
    }

    fn intrinsic(&self, intrinsic: Intrinsic) -> Option<Static> {
        match self.nanos.filter(|_| intrinsic == Intrinsic::Duration) {
            Some(nanos) => Some(Static::Duration(i64::try_from(nanos).unwrap_or(i64::MAX))),
            None => self.read(&ScopedField::Intrinsic(intrinsic)),
        }
    }

    fn computed(&self, _: &FieldRef, _: EventLinkCursor) -> Option<Static> {
        self.unknown()
    }

    fn event_count(&self) -> usize {
        self.unknown()
    }

    fn event_attribute(&self, _: usize, _: &str) -> Option<Static> {
        self.unknown()
    }

    fn event_intrinsic(&self, _: usize, _: Intrinsic) -> Option<Static> {
        self.unknown()
    }

    fn link_count(&self) -> usize {
        self.unknown()
    }

    fn link_attribute(&self, _: usize, _: &str) -> Option<Static> {
        self.unknown()
    }

    fn link_intrinsic(&self, _: usize, _: Intrinsic) -> Option<Static> {
        self.unknown()
    }

    fn parent_attribute(&self, _: AttributeScope, _: &str) -> Option<Static> {
        self.unknown()
    }

    fn visit_attributes(&self, _: AttributeScope, _: usize, _: &mut dyn FnMut(&str, Static)) {
        self.unknown()
    }
}

#[cfg(test)]
mod tests;
