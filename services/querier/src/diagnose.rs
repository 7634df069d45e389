//! `GET /api/diagnose`: why requests are slow, or fail.

use std::sync::Arc;
use std::time::Duration;

use clew_analysis::TenantReader;
use clew_analysis::changes::find_token_causes;
use clew_analysis::diagnose::{
    BadRequestSample, DiagnoseRequest, DiagnosisQuery, PreliminaryDiagnosis, begin_diagnosis,
    finish_diagnosis,
};
use clew_api::diagnose::{DEFAULT_QUANTILE, DiagnoseQuery, DiagnoseResponse, Symptom};
use clew_api::params::ParamError;
use clew_api::{PartialNotice, parse_variant};
use clew_coordinator::{PartialResult, QueryConfig};
use clew_diagnose::Cause;
use clew_diagnose::encode::build_response;
use clew_model::{TenantId, UnixNanos};
use clew_slo::Slo;
use http::StatusCode;

use crate::comparison::{ComparedPeriods, parse_comparison, validate_filter};
use crate::http::error::{ApiError, QueryOutcome};
use crate::http::query::QueryHandler;
use crate::http::query_string::QueryParams;
use crate::http::results_cache::CacheableResult;
use crate::incidents::mark_expected_causes;
use crate::markers;
use crate::scope::{resolve_scope, resolve_service};
use crate::state::QuerierState;
use crate::tail_sampler::find_sampler;

impl QueryHandler for DiagnoseQuery {
    const ROUTE: &str = "diagnose";

    fn parse(parameters: &QueryParams) -> Result<Self, ApiError> {
        Ok(DiagnoseQuery {
            comparison: parse_comparison(parameters)?,
            scope: parameters.scope(),
            service: parameters.text("service"),
            q: parameters.text("q"),
            slo: parameters.text("slo"),
            about: parameters.parse_with("about", parse_symptom)?,
            quantile: parameters.parse_with("quantile", parse_quantile)?,
            quick: Some(parameters.flag("quick")?),
        })
    }

    async fn run(self, api: &QuerierState, tenants: &[TenantId]) -> QueryOutcome<DiagnoseResponse> {
        let (slo, is_quick) = (self.slo.clone(), self.quick == Some(true));
        let scope = self.scope.clone();
        let request = resolve(self, &api.limits.for_tenants(tenants), api.deps.clock.now_unix())?;
        let reader = TenantReader::new(&api.coordinator, tenants);
        let PartialResult { value, missing } = match slo {
            None => {
                let began = api.deps.clock.monotonic();
                let of_requests = Box::pin(async {
                    let PartialResult { value, missing } =
                        begin_shared(api, tenants, &request).await?;
                    Ok::<_, ApiError>(
                        finish_diagnosis(reader, &value, missing, began, is_quick).await?,
                    )
                });
                let (diagnosis, of_tokens) =
                    futures::join!(of_requests, Box::pin(token_causes(api, reader, &request)));
                let mut diagnosis = diagnosis?;
                diagnosis.value.causes.extend(of_tokens);
                diagnosis
            }
            Some(name) => {
                let slo = find_slo(api, tenants, &name, request.query.service.as_deref()).await?;
                let sampler = find_sampler(api, tenants, &request.query.window).await?;
                let reader = reader.with_sampler(sampler.value.as_ref());
                let mut sample =
                    BadRequestSample::read(reader, &slo, &request.query.window).await?;
                let mut diagnosis = Box::pin(sample.diagnose(reader, &slo, request.query)).await?;
                diagnosis.missing.merge(sampler.missing);
                diagnosis
            }
        };
        let mut response = build_response(&value, PartialNotice::new(missing.message()));
        mark_expected_causes(api, tenants, &value.causes, &mut response.causes).await;
        markers::add_to_diagnosis(api, tenants, &scope, &mut response).await;
        Ok(PartialResult { value: response, missing })
    }
}

/// These harm no user, so a diagnosis neither waits long for them, nor fails without them.
async fn token_causes(
    api: &QuerierState,
    reader: TenantReader<'_>,
    request: &DiagnoseRequest,
) -> Vec<Cause> {
    if request.filter.is_some() || request.query.about.is_some() {
        return Vec::new();
    }
    let (time, find) =
        (api.coordinator.query_timeout() / 3, find_token_causes(reader, &request.query));
    let found = api.deps.clock.timeout(time, find).await;
    found.and_then(Result::ok).map(|found| found.value).unwrap_or_default()
}

/// Quick and full diagnoses share their first two rounds.
async fn begin_shared(
    api: &QuerierState,
    tenants: &[TenantId],
    request: &DiagnoseRequest,
) -> QueryOutcome<Arc<PreliminaryDiagnosis>> {
    let read = Box::pin(async {
        let reader = TenantReader::new(&api.coordinator, tenants);
        let sampler = find_sampler(api, tenants, &request.query.window).await?;
        let reader = reader.with_sampler(sampler.value.as_ref());
        let PartialResult { value, mut missing } = begin_diagnosis(reader, request).await?;
        missing.merge(sampler.missing);
        Ok(PartialResult { value: Arc::new(value), missing })
    });
    api.diagnoses.share(&api.deps.clock, tenants, request, read).await
}

impl CacheableResult for Arc<PreliminaryDiagnosis> {
    fn bytes(&self) -> usize {
        PreliminaryDiagnosis::bytes(self)
    }
}

async fn find_slo(
    api: &QuerierState,
    tenants: &[TenantId],
    name: &str,
    service: Option<&str>,
) -> Result<Slo, ApiError> {
    let [tenant] = tenants else {
        return Err(ApiError::bad_request("an SLO must belong to a single tenant"));
    };
    let mut slos = api.ruler.tenant_slos(tenant).await;
    slos.retain(|slo| slo.name == name && service.is_none_or(|service| slo.service == service));
    if slos.len() > 1 {
        let message = format!("several services have an SLO {name:?}: select one with service");
        return Err(ApiError::bad_request(message));
    }
    slos.pop()
        .ok_or_else(|| ApiError::new(StatusCode::NOT_FOUND, format!("there is no SLO {name:?}")))
}

fn resolve(
    DiagnoseQuery { comparison, scope, service, q, slo, about, quantile, .. }: DiagnoseQuery,
    limits: &QueryConfig,
    now: UnixNanos,
) -> Result<DiagnoseRequest, ApiError> {
    let ComparedPeriods { window, baseline } =
        ComparedPeriods::resolve_up_to(Duration::MAX, comparison, limits, now)?;
    let filter = validate_filter(q, limits)?;
    if slo.is_some() && filter.is_some() {
        return Err(ApiError::bad_request("give either slo or q; an SLO has its own filter"));
    }
    if service.is_some() && filter.is_some() {
        return Err(ApiError::bad_request(
            "give either service or q; a filter can name a service: \
             q={resource.service.name=\"checkout\"}",
        ));
    }
    let quantile = quantile.unwrap_or(DEFAULT_QUANTILE);
    let scope = resolve_scope(&scope)?;
    Ok(DiagnoseRequest {
        query: DiagnosisQuery {
            baseline,
            about,
            quantile,
            service: service.as_deref().map(resolve_service),
            scope,
            ..DiagnosisQuery::new(window)
        },
        filter,
    })
}

fn parse_symptom(name: &str, text: &str) -> Result<Symptom, ParamError> {
    parse_variant(text)
        .filter(|symptom| *symptom != Symptom::Tokens)
        .ok_or_else(|| ParamError::invalid(name, text, "use latency, errors or traffic"))
}

fn parse_quantile(name: &str, text: &str) -> Result<f64, ParamError> {
    let quantile = text.parse::<f64>().ok().filter(|quantile| *quantile > 0.0 && *quantile < 1.0);
    quantile.ok_or_else(|| {
        ParamError::invalid(name, text, "use a number between 0 and 1, such as 0.99")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: UnixNanos = UnixNanos::from_seconds(600_030);

    fn parse(query: &str) -> Result<DiagnoseRequest, ApiError> {
        resolve(DiagnoseQuery::parse(&QueryParams::parse(query)?)?, &QueryConfig::default(), NOW)
    }

    #[test]
    fn requests_are_read() {
        let found =
            parse("service=cart&start=6000&end=6200&about=errors&quantile=0.5").unwrap().query;
        assert_eq!((found.window, found.baseline), (100..104, None));
        assert_eq!((found.service.as_deref(), found.about), (Some("cart"), Some(Symptom::Errors)));
        assert_eq!(found.quantile, 0.5);
        let found =
            parse("start=6000&end=6060&baseline_start=5400&baseline_end=6030").unwrap().query;
        assert_eq!((found.window, found.baseline), (100..101, Some(90..100)));
        let found = parse("since=10m&q={status=error}").unwrap();
        assert_eq!(found.query.window, 9_990..10_001);
        assert_eq!(found.filter.as_deref(), Some("{status=error}"));
    }

    #[test]
    fn errors_name_the_parameter_and_valid_values() {
        for (query, part) in [
            ("start=x", "invalid start"),
            ("start=5&end=5", "end must be greater than start"),
            ("start=60&end=120&baseline_start=1", "both baseline_start and baseline_end"),
            ("start=600&end=700&baseline_start=9&baseline_end=8", "baseline_end must be later"),
            ("start=600&end=900&baseline_start=660&baseline_end=720", "before the fault"),
            ("about=money", "use latency, errors or traffic"),
            ("quantile=99", "between 0 and 1"),
            ("quantile=NaN", "between 0 and 1"),
            ("service=a&q={}", "either service or q"),
            ("slo=a&q={}", "either slo or q"),
            ("q={", "invalid q"),
            ("q={}|rate()", "not a metrics query"),
        ] {
            let error = parse(query).expect_err(query);
            assert_eq!(error.status, http::StatusCode::BAD_REQUEST);
            assert!(error.message.contains(part), "{query}: {}", error.message);
        }
    }
}
