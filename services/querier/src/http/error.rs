//! A rejected or failed request, with the status and plain text that Tempo's clients expect.

use std::time::Duration;

use axum::response::{IntoResponse, Response};
use clew_api::params::{ParamError, TenantsError};
use clew_coordinator::{PartialResult, TenantLimit, is_evaluation_error};
use clew_model::{ErrorKind, TenantError};
use clew_runtime::error::http_status;
use clew_runtime::units::HumanDuration;
use clew_runtime::{ServiceError, memory_budget};
use http::{HeaderValue, Method, StatusCode, header};

/// The default for `Retry-After`.
const RETRY_AFTER_DEFAULT: Duration = Duration::from_secs(1);

/// A response, with the sources that are missing from it.
pub(crate) type QueryOutcome<T> = Result<PartialResult<T>, ApiError>;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ApiError {
    pub(crate) status: StatusCode,
    pub(crate) message: String,
    pub(crate) retry_after: Option<Duration>,
    /// The limit that the request exceeds, if it can be set per tenant.
    pub(crate) limit: Option<TenantLimit>,
    /// Whether the request did not get the memory that it needs.
    pub(crate) lacks_memory: bool,
}

impl ApiError {
    /// An error without a retry hint.
    pub(crate) fn new(status: StatusCode, message: impl Into<String>) -> ApiError {
        ApiError {
            status,
            message: message.into(),
            retry_after: None,
            limit: None,
            lacks_memory: false,
        }
    }

    /// Names the limit that caused the error.
    pub(crate) fn with_limit(self, limit: TenantLimit) -> ApiError {
        ApiError { limit: Some(limit), ..self }
    }

    /// For requests that can never succeed.
    pub(crate) fn bad_request(message: impl Into<String>) -> ApiError {
        ApiError::new(StatusCode::BAD_REQUEST, message)
    }

    /// `allowed` names the methods of the route, such as `GET or POST`.
    pub(crate) fn wrong_method(allowed: &str) -> ApiError {
        ApiError::new(StatusCode::METHOD_NOT_ALLOWED, format!("use {allowed}"))
    }

    /// For requests that may succeed in a moment.
    pub(crate) fn unavailable(message: impl Into<String>) -> ApiError {
        let error = ApiError::new(StatusCode::SERVICE_UNAVAILABLE, message);
        ApiError { retry_after: Some(RETRY_AFTER_DEFAULT), ..error }
    }

    /// For a query that reads the rollups of a longer time than its tenant may.
    pub(crate) fn range_too_long(length: HumanDuration, longest: HumanDuration) -> ApiError {
        let limit = TenantLimit::MetricsRange;
        let message = format!(
            "the query reads {length}, but the limit is {longest} ({limit}); use a shorter range"
        );
        ApiError::bad_request(message).with_limit(limit)
    }

    /// For the APIs whose errors are JSON.
    pub(crate) fn into_json_response(self, body: &serde_json::Value) -> Response {
        let content_type = [(header::CONTENT_TYPE, "application/json")];
        (content_type, ApiError { message: body.to_string(), ..self }).into_response()
    }
}

pub(crate) fn require_method(given: &Method, wanted: Method) -> Result<(), ApiError> {
    if *given == wanted { Ok(()) } else { Err(ApiError::wrong_method(wanted.as_str())) }
}

impl From<ServiceError> for ApiError {
    fn from(error: ServiceError) -> ApiError {
        let status = match is_evaluation_error(&error) {
            true => StatusCode::UNPROCESSABLE_ENTITY,
            false => http_status(error.kind),
        };
        let retryable = matches!(
            error.kind,
            ErrorKind::Unavailable | ErrorKind::Overloaded | ErrorKind::Fenced
        );
        let retry_after = retryable.then(|| error.retry_after.unwrap_or(RETRY_AFTER_DEFAULT));
        let limit = TenantLimit::exceeded_by(&error);
        let lacks_memory = memory_budget::is_refusal(&error);
        ApiError { retry_after, limit, lacks_memory, ..ApiError::new(status, error.message) }
    }
}

impl From<TenantsError> for ApiError {
    fn from(error: TenantsError) -> ApiError {
        match error {
            TenantsError::Tenant(error @ TenantError::Missing) => {
                ApiError::new(StatusCode::UNAUTHORIZED, error.to_string())
            }
            TenantsError::Tenant(error) => ApiError::bad_request(error.to_string()),
            other => ApiError::bad_request(other.to_string()),
        }
    }
}

impl From<ParamError> for ApiError {
    fn from(error: ParamError) -> ApiError {
        ApiError::bad_request(error.to_string())
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let mut response = (self.status, self.message).into_response();
        if let Some(delay) = self.retry_after {
            let part = u64::from(delay.subsec_nanos() > 0);
            let seconds = delay.as_secs().saturating_add(part);
            response.headers_mut().insert(header::RETRY_AFTER, HeaderValue::from(seconds.max(1)));
        }
        response
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn service_errors_keep_their_status_and_retry_hint() {
        let error = ServiceError::new(ErrorKind::Unavailable, "no_leader", "no leader")
            .retry_after(Duration::from_millis(1_200));
        let response = ApiError::from(error).into_response();
        assert_eq!(response.status(), StatusCode::SERVICE_UNAVAILABLE);
        assert_eq!(response.headers()[header::RETRY_AFTER], "2");
        let never =
            ServiceError::new(ErrorKind::Overloaded, "busy", "x").retry_after(Duration::MAX);
        let response = ApiError::from(never).into_response();
        assert_eq!(response.headers()[header::RETRY_AFTER], u64::MAX.to_string());
        let corrupt =
            ApiError::from(ServiceError::new(ErrorKind::Corrupt, "damaged", "x")).into_response();
        assert_eq!(corrupt.status(), StatusCode::INTERNAL_SERVER_ERROR);
        assert!(!corrupt.headers().contains_key(header::RETRY_AFTER));
    }
}
