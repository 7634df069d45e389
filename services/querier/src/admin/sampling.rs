//! `/api/sampling`: sets the rules by which a tenant's traces are downsampled with age.

use std::sync::Arc;

use axum::body::Bytes as Body;
use axum::extract::State;
use axum::response::Response;
use clew_access::ChangedValues;
use clew_api::NumberOrText;
use clew_api::sampling::SamplingRules;
use clew_catalog::{SettingVersion, TenantSampling};
use clew_engine::SearchPlan;
use clew_proto::metastore::v1::SamplingResponse;
use clew_runtime::units::{ByteSize, HumanDuration};
use clew_sampling::SamplingRuleSet;
use http::request::Parts;
use http::{Method, StatusCode};
use serde_json::Value;

use crate::http::admission::run_limited;
use crate::http::body::parse_document;
use crate::http::error::ApiError;
use crate::http::precondition::{change_error, check_precondition, with_etag};
use crate::http::response::serialize_json;
use crate::http::tenant::single_tenant;
use crate::state::QuerierState;

pub(super) const SEVERAL_TENANTS: &str = "sampling rules are for one tenant";

const THE_RULES: &str = "the sampling rules";

pub(super) fn version_of(stored: &SamplingResponse) -> SettingVersion {
    SettingVersion::of_sampling(&stored.rules, stored.bytes_per_day)
}

/// The rules of a request, and their budget.
pub(super) fn parse_body(body: Value) -> Result<(Vec<String>, Option<ByteSize>), ApiError> {
    let invalid = |error| ApiError::bad_request(format!("invalid body: {error}"));
    let SamplingRules { rules, bytes_per_day, .. } =
        serde_json::from_value(body).map_err(invalid)?;
    let budget = serde_json::to_value(bytes_per_day).and_then(serde_json::from_value);
    Ok((rules, budget.map_err(invalid)?))
}

fn build_response(rules: Vec<String>, budget: Option<ByteSize>) -> SamplingRules {
    let parsed = SamplingRuleSet::parse(&rules).unwrap_or_default();
    let warnings = parsed.warnings().iter().map(ToString::to_string).collect();
    let bytes_per_day = budget.map(|bytes| NumberOrText::Text(bytes.to_string()));
    SamplingRules { rules, bytes_per_day, warnings }
}

fn describe_stored(stored: SamplingResponse) -> SamplingRules {
    build_response(stored.rules, stored.bytes_per_day.map(ByteSize))
}

/// `PUT` sets the rules of a tenant, `GET` returns them, `DELETE` removes them.
pub(crate) async fn handle_sampling(
    State(api): State<Arc<QuerierState>>,
    head: Parts,
    body: Body,
) -> Response {
    run_limited(&api, "sampling", &head.headers, async {
        let tenant = single_tenant(&head.headers, &api.config, SEVERAL_TENANTS)?;
        if head.method == Method::PUT {
            let (rules, budget) = parse_body(parse_document(&body, "the rules are")?)?;
            let sampling = validate_rules(&rules, budget, api.config.trace_horizon)?;
            let document = build_response(rules, budget);
            if !sampling.ages.is_empty() {
                check_deletions_enabled(&api, "these rules remove traces")?;
            }
            let stored = api.coordinator.sampling(&tenant).await?;
            ChangedValues::record(&head, stored.clone().map(describe_stored), &document);
            let stored = stored.as_ref().map_or(SettingVersion::UNSET, version_of);
            let replaces = check_precondition(&head.headers, stored, THE_RULES)?;
            let version = SettingVersion::of_sampling(&sampling.rules, sampling.bytes_per_day);
            let set = api.coordinator.set_sampling(&tenant, Some(sampling), replaces).await;
            set.map_err(change_error)?;
            return Ok(with_etag(serialize_json(&document)?, version));
        }
        if head.method != Method::GET && head.method != Method::DELETE {
            return Err(ApiError::wrong_method("GET, PUT or DELETE"));
        }
        let known = api.coordinator.sampling(&tenant).await?.ok_or_else(|| {
            let message = "no sampling rules were set by API: those in compactor.sampling apply";
            ApiError::new(StatusCode::NOT_FOUND, message)
        })?;
        let version = version_of(&known);
        let known = describe_stored(known);
        let response = serialize_json(&known)?;
        if head.method == Method::GET {
            return Ok(with_etag(response, version));
        }
        ChangedValues::record(&head, known, ());
        // Only the compactors know what their settings would remove.
        check_deletions_enabled(&api, "the rules in compactor.sampling would apply again")?;
        let replaces = check_precondition(&head.headers, version, THE_RULES)?;
        api.coordinator.set_sampling(&tenant, None, replaces).await.map_err(change_error)?;
        Ok(response)
    })
    .await
}

/// Refuses a change that can remove traces, unless this querier allows deletions.
fn check_deletions_enabled(api: &QuerierState, consequence: &str) -> Result<(), ApiError> {
    if api.config.deletions_enabled {
        return Ok(());
    }
    let message = format!(
        "deletions are disabled (querier.deletions_enabled), and {consequence}. To keep all traces, \
         PUT {{\"rules\": []}}"
    );
    Err(ApiError::new(StatusCode::FORBIDDEN, message))
}

/// Parses rules, and refuses those that compactors cannot apply.
pub(super) fn check_rules(
    texts: &[String],
    has_budget: bool,
    horizon: HumanDuration,
) -> Result<SamplingRuleSet, ApiError> {
    let bad = |error: &dyn std::error::Error| ApiError::bad_request(format!("rules: {error}"));
    let rules = SamplingRuleSet::parse(texts).map_err(|error| bad(&error))?;
    rules.check(horizon.0, has_budget).map_err(|error| bad(&error))?;
    for rule in rules.iter() {
        let Some(query) = &rule.when else { continue };
        SearchPlan::for_single_traces(query)
            .map_err(|error| ApiError::bad_request(format!("rules: {:?}: {error}", rule.text())))?;
    }
    Ok(rules)
}

/// Validates the rules of a document, and converts them to the form that the catalog stores.
fn validate_rules(
    texts: &[String],
    budget: Option<ByteSize>,
    horizon: HumanDuration,
) -> Result<TenantSampling, ApiError> {
    let bytes_per_day = budget.map(|bytes| bytes.0).filter(|bytes| *bytes > 0);
    let rules = check_rules(texts, bytes_per_day.is_some(), horizon)?;
    if let Some(rule) = rules.iter().find(|rule| rule.tenant.is_some()) {
        let message =
            format!("rules: leave out `for` in {:?}: all are for one tenant", rule.text());
        return Err(ApiError::bad_request(message));
    }
    let ages = rules.declared_for(None).ages();
    Ok(TenantSampling { rules: texts.to_vec(), ages, bytes_per_day })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn rules_are_checked_before_they_are_kept() {
        let validate = |document| {
            let (rules, budget) = parse_body(document).map_err(|error| error.message)?;
            validate_rules(&rules, budget, HumanDuration::seconds(3_600))
                .map_err(|error| error.message)
        };
        let rules = ["keep all when { status = error }", "keep 1% after 3d", "keep some after 6h"];
        let known = validate(json!({"rules": rules, "bytes_per_day": "50GiB"})).unwrap();
        assert_eq!((known.ages.len(), known.bytes_per_day), (2, Some(50 << 30)));
        assert_eq!(validate(json!({"rules": []})), Ok(TenantSampling::default()));
        for (document, expected) in [
            (json!({}), "missing field `rules`"),
            (json!({"rules": [], "x": 1}), "unknown field `x`"),
            (json!({"rules": ["keep"]}), "begin with `keep all`"),
            (json!({"rules": ["keep 1% after 1h"]}), "wait at least 2h"),
            (json!({"rules": ["keep 1% after 9h for shop"]}), "leave out `for`"),
            (json!({"rules": ["keep some after 9h"]}), "set bytes_per_day"),
            (json!({"rules": ["keep all when { parent = nil }"]}), "rules: "),
        ] {
            let error = validate(document.clone()).unwrap_err();
            assert!(error.contains(expected), "{document}: {error}");
        }
    }
}
