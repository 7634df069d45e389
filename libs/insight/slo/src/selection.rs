//! Which spans count, as a TraceQL filter.

use std::sync::Arc;
use std::time::Duration;

use clew_rollup::{ServiceScope, id_pattern};
use clew_traceql::conditions::{
    ENTRY_SPANS, NAMESPACE_FIELD, any_of, environment_fields, equals, service_equals,
};
use clew_traceql::{CompareOp, FieldExpr, FieldRef, Intrinsic, Static};

/// A TraceQL span filter that selects requests.
#[derive(Debug, Clone)]
pub struct RequestFilter {
    text: String,
    pub(crate) expr: FieldExpr,
}

impl PartialEq for RequestFilter {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl RequestFilter {
    /// Reads a filter such as `{ resource.service.name = "shop" && kind = server }`.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn parse(text: &str) -> Result<RequestFilter, String> {
        let query = clew_traceql::parse(text).map_err(|error| error.to_string())?;
        let Some(expr) = query.as_filter() else {
            return Err("use a single filter in braces, such as { kind = server }".to_owned());
        };
        Ok(RequestFilter { text: query.to_string(), expr: expr.clone() })
    }

    /// For each comparison of the duration with a constant, the longest duration on the fast side
    /// of it, in nanoseconds.
    pub(crate) fn thresholds(&self) -> Vec<u64> {
        thresholds(&self.expr)
    }

    /// The environment and the namespace to which it is limited.
    pub fn scope(&self) -> ServiceScope {
        ServiceScope {
            environment: required_value(&self.expr, &environment_fields()).cloned(),
            namespace: required_value(&self.expr, &[NAMESPACE_FIELD.to_owned()]).cloned(),
        }
    }

    /// The filter as TraceQL.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// The filter without its braces.
    pub(crate) fn condition(&self) -> &str {
        let inner = self.text.trim().strip_prefix('{').and_then(|text| text.strip_suffix('}'));
        match inner.map(str::trim) {
            None | Some("") => "true",
            Some(inner) => inner,
        }
    }
}

/// The text that every matching span has in one of the fields.
pub fn required_value<'a>(expr: &'a FieldExpr, fields: &[String]) -> Option<&'a Arc<str>> {
    match expr {
        FieldExpr::And(terms) => terms.iter().find_map(|term| required_value(term, fields)),
        FieldExpr::Or(terms) => {
            let values = terms.iter().map(|term| required_value(term, fields));
            values.reduce(|first, other| first.filter(|_| first == other))?
        }
        FieldExpr::Compare { op: CompareOp::Eq, left, right } => match (&**left, &**right) {
            (field, FieldExpr::Literal(Static::String(text)))
            | (FieldExpr::Literal(Static::String(text)), field) => {
                fields.contains(&field.to_string()).then_some(text)
            }
            _ => None,
        },
        _ => None,
    }
}

fn thresholds(expr: &FieldExpr) -> Vec<u64> {
    use CompareOp::{Ge, Gt, Le, Lt};
    let is_duration = |expr: &FieldExpr| {
        matches!(expr, FieldExpr::Field(FieldRef::Intrinsic { intrinsic: Intrinsic::Duration, .. }))
    };
    match expr {
        FieldExpr::And(terms) | FieldExpr::Or(terms) => terms.iter().flat_map(thresholds).collect(),
        FieldExpr::Not(term) => thresholds(term),
        FieldExpr::Compare { op, left, right } => {
            let nanos = match (&**left, op, &**right) {
                (field, Le | Gt, FieldExpr::Literal(Static::Duration(nanos)))
                | (FieldExpr::Literal(Static::Duration(nanos)), Ge | Lt, field)
                    if is_duration(field) =>
                {
                    *nanos
                }
                (field, Lt | Ge, FieldExpr::Literal(Static::Duration(nanos)))
                | (FieldExpr::Literal(Static::Duration(nanos)), Gt | Le, field)
                    if is_duration(field) =>
                {
                    nanos.saturating_sub(1)
                }
                _ => return Vec::new(),
            };
            u64::try_from(nanos).into_iter().collect()
        }
        _ => Vec::new(),
    }
}

/// The spans of `filter` that have this environment, under either name of the attribute.
pub(crate) fn environment_filter(
    filter: &RequestFilter,
    environment: &str,
) -> Result<RequestFilter, String> {
    let named = any_of(environment_fields().iter().map(|field| equals(field, environment)));
    RequestFilter::parse(&format!("{{ ({}) && {named} }}", filter.condition()))
}

/// A filter that selects the spans of a service, as TraceQL.
pub(crate) fn service_filter(
    service: &str,
    namespace: Option<&str>,
    operation: Option<&str>,
) -> String {
    let mut terms = vec![service_equals(service)];
    terms.extend(namespace.map(|namespace| equals(NAMESPACE_FIELD, namespace)));
    terms.extend(operation.map(|operation| match id_pattern(operation) {
        Some(pattern) => format!("name =~ {}", Static::string(&pattern)),
        None => equals("name", operation),
    }));
    terms.push(ENTRY_SPANS.to_owned());
    format!("{{ {} }}", terms.join(" && "))
}

/// The spans of `total` that meet the condition `success`, and took no longer than `limit`.
pub(crate) fn good_filter(
    total: &RequestFilter,
    success: &str,
    limit: Option<Duration>,
) -> Result<RequestFilter, String> {
    let inner = total.condition();
    let limit = limit.map(|limit| format!(" && duration <= {}ns", limit.as_nanos()));
    RequestFilter::parse(&format!("{{ ({inner}) && {success}{} }}", limit.unwrap_or_default()))
}
