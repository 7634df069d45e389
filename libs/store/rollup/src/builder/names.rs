//! What the name of a span says about it.

use clew_model::semconv::{
    CALL_STEP_NAMES, QUERY_PART_NAMES, is_connect_name, is_health_check, is_http_method,
    names_endpoint,
};

use super::RollupBuilder;
use crate::span::StringId;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum NameCategory {
    Connect,
    CallStep,
    QueryPart,
    HealthCheck,
    Endpoint,
    HttpMethod,
    #[default]
    Other,
}

impl RollupBuilder {
    #[inline]
    pub(super) fn name_category(&mut self, name: StringId) -> NameCategory {
        self.name_category.get(name.0, || match &*self.texts[name.0] {
            name if is_health_check(name) => NameCategory::HealthCheck,
            name if names_endpoint(name) => NameCategory::Endpoint,
            name if CALL_STEP_NAMES.contains(&name) => NameCategory::CallStep,
            name if is_connect_name(name) => NameCategory::Connect,
            name if QUERY_PART_NAMES.contains(&name) => NameCategory::QueryPart,
            name if is_http_method(name) => NameCategory::HttpMethod,
            _ => NameCategory::Other,
        })
    }
}
