//! `GET /api/diagnose`: why requests are slow, or fail.

pub(crate) mod encode;
mod evidence;
mod figures;

use std::sync::Arc;

use axum::extract::State;
use axum::response::Response;
use clew_coordinator::diagnose::{DiagnoseRequest, run_diagnosis};
use clew_coordinator::{PartialResult, QueryConfig};
use clew_diagnose::Symptom;
use clew_model::UnixNanos;
use http::{HeaderMap, Uri};

use self::encode::diagnosis_json;
use crate::comparison::{ComparisonParams, parse_filter};
use crate::http::admission::run_limited;
use crate::http::error::ApiError;
use crate::http::query_string::QueryParams;
use crate::http::response::{serialize_json, with_partial_header};
use crate::http::tenant;
use crate::state::QuerierState;

/// The default quantile of durations.
const QUANTILE: f64 = 0.99;

/// `GET /api/diagnose`
pub(crate) async fn diagnose(
    State(api): State<Arc<QuerierState>>,
    uri: Uri,
    headers: HeaderMap,
) -> Response {
    run_limited(&api, "diagnose", &headers, async {
        let tenants = tenant::request_tenants(&headers, &api.config)?;
        let parameters = QueryParams::parse(uri.query().unwrap_or(""))?;
        let request = parse_request(
            &parameters,
            &api.limits.for_tenants(&tenants),
            api.deps.clock.now_unix(),
        )?;
        let PartialResult { value, missing } =
            run_diagnosis(&api.coordinator, &tenants, &request).await?;
        api.count_missing(&missing);
        let response = serialize_json(&diagnosis_json(&value, missing.message().as_deref()))?;
        Ok(with_partial_header(response, &missing))
    })
    .await
}

fn parse_request(
    parameters: &QueryParams,
    limits: &QueryConfig,
    now: UnixNanos,
) -> Result<DiagnoseRequest, ApiError> {
    let ComparisonParams { window, baseline, service } =
        ComparisonParams::parse(parameters, limits, now)?;
    let query = parse_filter(parameters, limits)?;
    if service.is_some() && query.is_some() {
        return Err(ApiError::bad_request(
            "give either service or q; a filter can name a service: \
             q={resource.service.name=\"checkout\"}",
        ));
    }
    Ok(DiagnoseRequest {
        window,
        baseline,
        about: parse_symptom(parameters)?,
        quantile: quantile(parameters)?,
        service,
        query,
    })
}

fn parse_symptom(parameters: &QueryParams) -> Result<Option<Symptom>, ApiError> {
    match parameters.get("about") {
        None => Ok(None),
        Some("latency") => Ok(Some(Symptom::Latency)),
        Some("traffic") => Ok(Some(Symptom::Traffic)),
        Some("errors") => Ok(Some(Symptom::Errors)),
        Some(text) => {
            let text = text.escape_debug();
            Err(ApiError::bad_request(format!(
                "invalid about: \"{text}\"; use latency, errors or traffic"
            )))
        }
    }
}

fn quantile(parameters: &QueryParams) -> Result<f64, ApiError> {
    let Some(text) = parameters.get("quantile") else { return Ok(QUANTILE) };
    let quantile = text.parse::<f64>().ok().filter(|quantile| *quantile > 0.0 && *quantile < 1.0);
    quantile.ok_or_else(|| {
        let text = text.escape_debug();
        ApiError::bad_request(format!(
            "invalid quantile: \"{text}\"; use a number between 0 and 1, such as 0.99"
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: UnixNanos = UnixNanos::from_seconds(600_030);

    fn parse(query: &str) -> Result<DiagnoseRequest, ApiError> {
        parse_request(&QueryParams::parse(query).unwrap(), &QueryConfig::default(), NOW)
    }

    #[test]
    fn requests_are_read() {
        let found = parse("service=cart&start=6000&end=6200&about=errors&quantile=0.5").unwrap();
        assert_eq!((found.window, found.baseline), (100..104, None));
        assert_eq!((found.service.as_deref(), found.about), (Some("cart"), Some(Symptom::Errors)));
        assert_eq!(found.quantile, 0.5);
        let found = parse("start=6000&end=6060&baseline_start=5400&baseline_end=6030").unwrap();
        assert_eq!((found.window, found.baseline), (100..101, Some(90..100)));
        let found = parse("since=10m&q={status=error}").unwrap();
        assert_eq!(found.window, 9_990..10_001);
        assert_eq!(found.query.as_deref(), Some("{status=error}"));
    }

    #[test]
    fn errors_name_the_parameter_and_valid_values() {
        for (query, part) in [
            ("start=x", "invalid start"),
            ("start=5&end=5", "end must be greater than start"),
            ("start=1&end=999999", "more than 48 hours apart"),
            ("start=60&end=120&baseline_start=1", "both baseline_start and baseline_end"),
            ("start=600&end=700&baseline_start=9&baseline_end=8", "baseline_end must be later"),
            ("start=600&end=900&baseline_start=660&baseline_end=720", "before the fault"),
            ("about=money", "use latency, errors or traffic"),
            ("quantile=99", "between 0 and 1"),
            ("quantile=NaN", "between 0 and 1"),
            ("service=a&q={}", "either service or q"),
            ("q={", "invalid q"),
            ("q={}|rate()", "not a metrics query"),
        ] {
            let error = parse(query).expect_err(query);
            assert_eq!(error.status, http::StatusCode::BAD_REQUEST);
            assert!(error.message.contains(part), "{query}: {}", error.message);
        }
    }
}
