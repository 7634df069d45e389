//! The parameters `environment` and `namespace`, and how they limit a TraceQL query.

use std::sync::Arc;

use clew_api::ScopeQuery;
use clew_coordinator::request::restriction::restrict;
use clew_rollup::{ServiceScope, TEXT_BYTES_MAX, truncate_text};
use clew_traceql::{FieldExpr, ParsedQuery, Query, tag_filter};

use crate::http::error::ApiError;

pub(crate) fn resolve_scope(query: &ScopeQuery) -> Result<ServiceScope, ApiError> {
    if let Some((name, _)) = query.parameters().find(|(_, value)| value.len() > TEXT_BYTES_MAX) {
        let message = format!("invalid {name}: it has more than {TEXT_BYTES_MAX} bytes");
        return Err(ApiError::bad_request(message));
    }
    let label = |value: &str| Arc::<str>::from(if value == ScopeQuery::NONE { "" } else { value });
    Ok(ServiceScope {
        environment: query.environment.as_deref().map(label),
        namespace: query.namespace.as_deref().map(label),
    })
}

/// The name that rollups have for a service. `<none>` stands for the spans without one.
pub(crate) fn resolve_service(name: &str) -> String {
    if name == ScopeQuery::NONE { String::new() } else { truncate_text(name).to_owned() }
}

/// Limits the spans that a query matches to a scope.
pub(crate) fn restrict_query(
    query: ParsedQuery,
    scope: &ScopeQuery,
) -> Result<ParsedQuery, ApiError> {
    let Some(condition) = scope_filter(scope)? else { return Ok(query) };
    let mut query = valid_tree(&query)?.clone();
    restrict(&mut query, &condition);
    Ok(query.into())
}

/// The same for the filter of a tag lookup, which may be empty or unfinished.
pub(crate) fn restrict_tag_filter(text: String, scope: &ScopeQuery) -> Result<String, ApiError> {
    let Some(condition) = scope_filter(scope)? else { return Ok(text) };
    Ok(Query::filter(FieldExpr::and(tag_filter(&text).into_iter().chain([condition]))).to_string())
}

fn valid_tree(query: &ParsedQuery) -> Result<&Query, ApiError> {
    query.tree().map_err(|error| ApiError::bad_request(format!("invalid TraceQL query: {error}")))
}

fn scope_filter(scope: &ScopeQuery) -> Result<Option<FieldExpr>, ApiError> {
    let Some(condition) = resolve_scope(scope)?.condition() else { return Ok(None) };
    Ok(valid_tree(&format!("{{ {condition} }}").into())?.as_filter().cloned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_scope_applies_to_the_matching_spans() {
        let scope = ScopeQuery { environment: None, namespace: Some("a\"b".to_owned()) };
        for (query, expected) in [
            ("{}", "{ SCOPE }"),
            ("{ .a || .b } | count() > 1", "{ (.a || .b) && SCOPE } | count() > 1"),
            ("{ .a } !>> { .b } | by(name)", "{ .a } !>> { .b } | { SCOPE } | by(name)"),
            (
                "({ .a } | rate()) / ({} | rate())",
                "({ .a && SCOPE } | rate()) / ({ SCOPE } | rate())",
            ),
            (
                "{} | rate() | topk(1) with(sample=true)",
                "{ SCOPE } | rate() | topk(1) with(sample=true)",
            ),
        ] {
            let expected = expected.replace("SCOPE", r#"resource.service.namespace = "a\"b""#);
            let restricted = restrict_query(query.into(), &scope).unwrap();
            assert_eq!(
                restricted.tree().unwrap(),
                &clew_traceql::parse(&expected).unwrap(),
                "{query}"
            );
        }
    }
}
