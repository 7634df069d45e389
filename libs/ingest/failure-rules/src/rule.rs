//! Checks and compiles failure rules.

use clew_api::documents::{FailureRuleDefinition, FailureRuleStatus};
use clew_traceql::{ScopedField, SpanFilter};

use crate::values::is_known_on_arrival;

/// Gives the spans that match a filter a status.
#[derive(Debug)]
pub struct FailureRule {
    pub(crate) name: String,
    pub(crate) filter: SpanFilter,
    pub(crate) status: FailureRuleStatus,
}

impl FailureRule {
    /// # Errors
    /// What is wrong with the filter.
    pub fn new(name: &str, definition: &FailureRuleDefinition) -> Result<FailureRule, String> {
        let query = clew_traceql::parse(&definition.filter).map_err(|error| error.to_string())?;
        let example = "such as { span.http.response.status_code = 409 }";
        let expr = query.as_filter().ok_or(format!("use a single filter in braces, {example}"))?;
        let is_known = |own: &[ScopedField]| !own.is_empty() && own.iter().all(is_known_on_arrival);
        if let Some(field) = expr.fields().iter().find(|field| !is_known(&field.fields())) {
            return Err(format!(
                "a rule cannot read {field}: use the name, kind, status, duration and attributes of \
                 the span, its resource, its scope and its events"
            ));
        }
        let filter = SpanFilter::new(expr);
        if filter.is_always() {
            return Err(format!("it matches every span: add a condition, {example}"));
        }
        Ok(FailureRule { name: name.to_owned(), filter, status: definition.status })
    }
}

/// The rules of a tenant. The first one that matches a span decides.
#[derive(Debug)]
pub struct FailureRuleSet(pub(crate) Vec<FailureRule>);

impl FailureRuleSet {
    /// Compiles documents, given by name and content. They were checked when they were stored, so only
    /// one of a later release can be invalid. It is skipped.
    pub fn from_documents(documents: &[(String, String)]) -> FailureRuleSet {
        let compile = |(name, content): &(String, String)| {
            FailureRule::new(name, &serde_json::from_str(content).ok()?).ok()
        };
        FailureRuleSet(documents.iter().filter_map(compile).collect())
    }
}
