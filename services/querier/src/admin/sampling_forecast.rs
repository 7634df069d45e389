//! `/api/sampling/forecast`: what the current, given or proposed rules would keep. It changes nothing.

use std::sync::Arc;

use axum::body::Bytes;
use axum::extract::State;
use axum::response::Response;
use clew_analysis::TenantReader;
use clew_analysis::usage::{ForecastRequest, ForecastSubject, forecast_sampling};
use clew_api::NumberOrText;
use clew_api::sampling::{CurrentSamplingRules, SamplingRulesSource, TARGET_PERCENTS};
use clew_model::TenantId;
use clew_runtime::units::ByteSize;
use clew_sampling::SamplingRuleSet;
use http::Method;
use http::request::Parts;

use super::sampling::{SEVERAL_TENANTS, check_rules, parse_body, version_of};
use crate::http::admission::run_limited;
use crate::http::body::parse_document;
use crate::http::error::ApiError;
use crate::http::precondition::format_etag;
use crate::http::query_string::QueryParams;
use crate::http::response::serialize_json;
use crate::http::tenant::single_tenant;
use crate::services::resolve_minutes;
use crate::state::QuerierState;

/// `GET` is for the current rules or a target. `POST` has rules in its body, because proxies refuse
/// long URLs.
pub(crate) async fn handle_forecast(
    State(api): State<Arc<QuerierState>>,
    head: Parts,
    body: Bytes,
) -> Response {
    run_limited(&api, "sampling_forecast", &head.headers, async {
        let tenant = single_tenant(&head.headers, &api.config, SEVERAL_TENANTS)?;
        let parameters = QueryParams::from_url(&head.uri)?;
        let target = parameters.integer("target_percent", TARGET_PERCENTS)?;
        let subject = match (head.method.clone(), target) {
            (Method::GET, None) => ForecastSubject::Current,
            (Method::GET, Some(percent)) => ForecastSubject::Target {
                share: f64::from(percent) / 100.0,
                age: api.config.sampling_age_min(),
            },
            (Method::POST, None) => {
                let (texts, _) = parse_body(parse_document(&body, "the rules are")?)?;
                // A forecast ignores the budget, so it needs none.
                check_rules(&texts, true, api.config.trace_horizon)?;
                ForecastSubject::Rules(texts)
            }
            (Method::POST, Some(_)) => {
                return Err(ApiError::bad_request("give either rules or target_percent"));
            }
            _ => return Err(ApiError::wrong_method("GET or POST")),
        };
        let tenants = std::slice::from_ref(&tenant);
        let request = ForecastRequest {
            tenant: tenant.clone(),
            minutes: resolve_minutes(parameters.time_range()?, &api, tenants)?,
            current: current_rules(&api, &tenant).await?,
            subject,
            retention: api.config.compactor.retention,
        };
        let reader = TenantReader::new(&api.coordinator, tenants);
        let forecast = Box::pin(forecast_sampling(reader, request)).await?;
        Ok(api.finish(serialize_json(&forecast.value)?, &forecast.missing))
    })
    .await
}

/// The rules that were set by API or, without any, those of the settings that apply to the tenant.
async fn current_rules(
    api: &QuerierState,
    tenant: &TenantId,
) -> Result<CurrentSamplingRules, ApiError> {
    let settings = &api.config.compactor;
    let all = SamplingRuleSet::parse(&settings.sampling_rules).unwrap_or_default();
    let configured = all.for_tenant(tenant).iter().map(ToString::to_string).collect();
    let budget = |bytes: u64| (bytes > 0).then(|| NumberOrText::Text(ByteSize(bytes).to_string()));
    Ok(match api.coordinator.sampling(tenant).await? {
        Some(own) => CurrentSamplingRules {
            source: SamplingRulesSource::Api,
            etag: Some(format_etag(version_of(&own))),
            bytes_per_day: own.bytes_per_day.and_then(budget),
            rules: own.rules,
            overridden_rules: Some(configured),
        },
        None => CurrentSamplingRules {
            source: SamplingRulesSource::Settings,
            rules: configured,
            bytes_per_day: budget(settings.bytes_per_day),
            etag: None,
            overridden_rules: None,
        },
    })
}
