//! Parses requests, from both the URL and a form in the body.

use axum::extract::Request;
use clew_api::params::{DEFAULT_LOOKBACK, TimeBounds};
use clew_coordinator::QueryConfig;
use clew_model::{TenantId, TimeRange, UnixNanos};
use clew_promql::EvalGrid;
use clew_rollup::RollupSelection;
use clew_runtime::units::HumanDuration;
use http::{Method, StatusCode, header};

use crate::config::QuerierConfig;
use crate::http::error::ApiError;
use crate::http::freshness::accept_max_age;
use crate::http::query_string::QueryParams;
use crate::http::tenant::request_tenants;

/// Maximum size of a form. Each byte of a query may be encoded as three.
const FORM_BYTES_MAX: usize = 1 << 20;

/// Maximum number of steps in a range, as in Prometheus.
const STEPS_MAX: usize = 11_000;

/// Maximum number of selectors in a request for a list.
const SELECTORS_MAX: usize = 100;

const MILLI: u64 = 1_000_000;

pub(super) struct PrometheusRequest {
    pub(super) tenants: Vec<TenantId>,
    pub(super) parameters: QueryParams,
    pub(super) limits: QueryConfig,
}

impl PrometheusRequest {
    pub(super) async fn read(
        request: Request,
        config: &QuerierConfig,
    ) -> Result<PrometheusRequest, ApiError> {
        let (parts, body) = request.into_parts();
        let tenants = request_tenants(&parts.headers, config)?;
        let mut text = String::new();
        let content_type = parts.headers.get(header::CONTENT_TYPE);
        let is_form = content_type
            .and_then(|value| value.to_str().ok())
            .is_some_and(|value| value.starts_with("application/x-www-form-urlencoded"));
        if parts.method == Method::POST && is_form {
            let body = axum::body::to_bytes(body, FORM_BYTES_MAX).await.map_err(|_| {
                let message =
                    format!("the form is incomplete, or longer than {FORM_BYTES_MAX} bytes");
                ApiError::new(StatusCode::PAYLOAD_TOO_LARGE, message)
            })?;
            text.push_str(&String::from_utf8_lossy(&body));
        }
        // Parameters in the form take precedence.
        text.push('&');
        text.push_str(parts.uri.query().unwrap_or(""));
        let parameters = QueryParams::parse(&text)?;
        accept_max_age(&parameters, &parts.headers)?;
        Ok(PrometheusRequest { tenants, parameters, limits: config.query.clone() })
    }

    pub(super) fn query(&self) -> Result<&str, ApiError> {
        let query = self.parameters.get("query");
        let query =
            query.ok_or_else(|| ApiError::bad_request("invalid query: expected a PromQL query"))?;
        self.check_length(query)?;
        Ok(query)
    }

    fn check_length(&self, text: &str) -> Result<(), ApiError> {
        let longest = self.limits.expression_bytes_max;
        if text.len() <= longest.as_usize() {
            return Ok(());
        }
        let bytes = text.len();
        Err(ApiError::bad_request(format!(
            "PromQL query is too long: {bytes} bytes, at most {longest}"
        )))
    }

    /// The time of an instant query.
    pub(super) fn instant(&self, now: UnixNanos) -> Result<EvalGrid, ApiError> {
        let time = self.parameters.time("time")?.map_or(now, |time| time.resolve(now));
        Ok(EvalGrid::instant(to_millis(time)))
    }

    /// The times of a range query.
    pub(super) fn steps(&self, now: UnixNanos) -> Result<EvalGrid, ApiError> {
        let needed = |name: &str, time: Option<UnixNanos>| {
            time.map(to_millis)
                .ok_or_else(|| ApiError::bad_request(format!("missing parameter: {name}")))
        };
        let TimeBounds { start, end } = self.parameters.time_range()?.bounds(now);
        let (start, end) = (needed("start", start)?, needed("end", end)?);
        let step = self.parameters.step()?;
        let step =
            step.and_then(|step| i64::try_from(step.as_millis()).ok()).filter(|step| *step > 0);
        let step = step.ok_or_else(|| {
            ApiError::bad_request(
                "invalid step: use seconds or a duration of at least 1ms, such as 1m",
            )
        })?;
        let grid = EvalGrid::range(start, end, step)
            .ok_or_else(|| ApiError::bad_request("invalid end: must not be before start"))?;
        if grid.count() > STEPS_MAX {
            let least = (end - start) / (STEPS_MAX as i64 - 1) / 1_000 + 1;
            return Err(ApiError::bad_request(format!(
                "invalid step: there are more than {STEPS_MAX} steps between start and end; use at least \
                 {least}s"
            )));
        }
        Ok(grid)
    }

    /// The time range of a list or of exemplars.
    pub(super) fn range(&self, now: UnixNanos) -> Result<(i64, i64), ApiError> {
        let TimeRange { start, end } = self.parameters.time_range()?.resolve(now, DEFAULT_LOOKBACK);
        let (start, end) = (to_millis(start), to_millis(end));
        match start <= end {
            true => Ok((start, end)),
            false => Err(ApiError::bad_request("invalid end: must not be before start")),
        }
    }

    /// Rejects queries that read more minutes than the settings allow.
    pub(super) fn check_range(&self, wanted: &[RollupSelection]) -> Result<(), ApiError> {
        let longest = self.limits.metrics_range_max;
        // Several parts may read the same minutes in different detail.
        let mut ranges: Vec<_> = wanted.iter().map(|part| part.minutes.clone()).collect();
        ranges.sort_unstable_by_key(|range| range.start);
        let (mut minutes, mut counted_until) = (0, 0);
        for range in ranges {
            minutes += u64::from(range.end.saturating_sub(range.start.max(counted_until)));
            counted_until = counted_until.max(range.end);
        }
        // A range that does not start at a full minute overlaps one more.
        if longest.0.is_zero() || minutes * 60 <= longest.0.as_secs() + 60 {
            return Ok(());
        }
        Err(ApiError::range_too_long(HumanDuration::seconds(minutes * 60), longest))
    }

    /// The selectors of a request for a list.
    pub(super) fn selectors(&self) -> Result<Vec<&str>, ApiError> {
        let given =
            self.parameters.iter().filter(|(name, text)| *name == "match[]" && !text.is_empty());
        let texts: Vec<&str> = given.map(|(_, text)| text).collect();
        if texts.len() > SELECTORS_MAX {
            return Err(ApiError::bad_request(format!(
                "invalid match[]: more than {SELECTORS_MAX} selectors"
            )));
        }
        texts.iter().try_for_each(|text| self.check_length(text))?;
        Ok(texts)
    }

    /// Maximum length of the list, or `None` for all.
    pub(super) fn limit(&self) -> Result<Option<usize>, ApiError> {
        Ok(self.parameters.integer("limit", 0..)?.filter(|limit| *limit > 0))
    }
}

fn to_millis(time: UnixNanos) -> i64 {
    i64::try_from(time.0 / MILLI).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn parse(target: &str, form: &str) -> PrometheusRequest {
        let request = http::Request::post(format!("/x?{target}"))
            .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded")
            .body(axum::body::Body::from(form.to_owned()))
            .unwrap();
        PrometheusRequest::read(request, &QuerierConfig::default()).await.unwrap()
    }

    #[tokio::test]
    async fn form_parameters_override_the_url() {
        let request = parse("query=b&time=5", "query=a%2Bb&match[]=x&match%5B%5D=y").await;
        assert_eq!(request.query().unwrap(), "a+b");
        assert_eq!(request.instant(UnixNanos(0)).unwrap(), EvalGrid::instant(5_000));
        assert_eq!(request.selectors().unwrap().len(), 2);
        assert_eq!(request.limit().unwrap(), None);
    }

    #[tokio::test]
    async fn steps_are_bounded() {
        let steps =
            async |text: &str| parse(text, "").await.steps(UnixNanos(0)).map(|grid| grid.count());
        assert_eq!(steps("start=0.5&end=60.5&step=15").await.unwrap(), 5);
        assert_eq!(steps("start=0&end=3600&step=1m").await.unwrap(), 61);
        for (query, part) in [
            ("end=5&step=1", "missing parameter: start"),
            ("start=0&end=5", "invalid step"),
            ("start=0&end=5&step=0", "invalid step"),
            ("start=0&end=5&step=-1", "invalid step"),
            ("start=6&end=5&step=1", "invalid end"),
            ("start=0&end=11000&step=1", "use at least 2s"),
            ("start=0&end=9999999999&step=0.001", "invalid step"),
        ] {
            let error = steps(query).await.unwrap_err();
            assert!(error.message.contains(part), "{query}: {}", error.message);
        }
    }
}
