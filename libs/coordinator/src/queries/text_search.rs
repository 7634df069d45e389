//! Keeps phrases and wildcards from nodes of older releases. These cannot parse a phrase, and take
//! `span.*` for a name, so their part of a result would silently be missing.

use clew_catalog::FeatureLevel;
use clew_model::ErrorKind;
use clew_runtime::ServiceError;
use clew_traceql::{parse, parse_unfinished};

use crate::coordinator::QueryCoordinator;

impl QueryCoordinator {
    /// Checks that all nodes understand the phrases and wildcards of a TraceQL query, if it has any.
    /// The query may be unfinished, as in a tag request.
    ///
    /// # Errors
    /// [`ServiceError`] if the feature level of the cluster is too low.
    pub fn check_text_search(&self, query: &str) -> Result<(), ServiceError> {
        let (level, needs) = (self.router.feature_level(), FeatureLevel::TEXT_SEARCH);
        let parsed = || parse(query).or_else(|_| parse_unfinished(query));
        if level >= needs || !parsed().is_ok_and(|query| query.uses_text_search()) {
            return Ok(());
        }
        let message = format!(
            "phrases and wildcards need feature level {needs}, but the cluster is at {level}: see \
             `clew cluster status`. Until then, name the attribute; write one that is named * as \
             span.\"*\""
        );
        Err(ServiceError::new(ErrorKind::Conflict, "feature_level", message))
    }
}
