//! Keeps newer parts of TraceQL from nodes of older releases. These cannot parse a phrase or
//! `any.name`, and take `span.*` for a name, so their part of a result would silently be missing.

use clew_catalog::FeatureLevel;
use clew_model::ErrorKind;
use clew_runtime::ServiceError;
use clew_traceql::{FieldRef, parse, parse_unfinished, referenced_fields};

use crate::coordinator::QueryCoordinator;

impl QueryCoordinator {
    /// Whether all nodes understand `any.name`.
    pub fn supports_any_span(&self) -> bool {
        self.router.feature_level() >= FeatureLevel::ANY_SPAN_FIELDS
    }

    /// Checks that all nodes understand a TraceQL query. It may be unfinished, as in a tag request.
    ///
    /// # Errors
    /// [`ServiceError`] if the feature level of the cluster is too low.
    pub fn check_query_supported(&self, query: &str) -> Result<(), ServiceError> {
        if self.supports_any_span() {
            return Ok(());
        }
        let Ok(query) = parse(query).or_else(|_| parse_unfinished(query)) else { return Ok(()) };
        let level = self.router.feature_level();
        let (what, needs, advice) = if referenced_fields(&query).iter().any(FieldRef::is_any_span) {
            ("attributes of other spans", FeatureLevel::ANY_SPAN_FIELDS, "use { a } && { b }")
        } else if level < FeatureLevel::TEXT_SEARCH && query.uses_text_search() {
            let advice = "name the attribute; write one that is named * as span.\"*\"";
            ("phrases and wildcards", FeatureLevel::TEXT_SEARCH, advice)
        } else {
            return Ok(());
        };
        let message = format!(
            "{what} need feature level {needs}, but the cluster is at {level}: see \
             `clew cluster status`. Until then, {advice}"
        );
        Err(ServiceError::new(ErrorKind::Conflict, "feature_level", message))
    }
}
