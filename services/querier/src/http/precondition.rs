//! `ETag`, `If-Match` and `If-None-Match`, by which a client avoids overwriting somebody else's change.

use axum::response::Response;
use clew_catalog::SettingVersion;
use clew_model::ErrorKind;
use clew_runtime::ServiceError;
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header};

use super::error::ApiError;

pub(crate) fn format_etag(version: SettingVersion) -> String {
    format!("\"{:016x}\"", version.0)
}

pub(crate) fn with_etag(mut response: Response, version: SettingVersion) -> Response {
    if let Ok(value) = HeaderValue::try_from(format_etag(version)) {
        response.headers_mut().insert(header::ETAG, value);
    }
    response
}

/// Compares the conditions of a request with the `stored` version of `what` it changes. Returns the
/// version that the change has to replace, or `None` if the request has no condition.
pub(crate) fn check_precondition(
    headers: &HeaderMap,
    stored: SettingVersion,
    what: &str,
) -> Result<Option<SettingVersion>, ApiError> {
    let (exists, etag) = (stored != SettingVersion::UNSET, format_etag(stored));
    // A proxy that compresses responses makes tags weak, and a shell drops their quotes.
    let is_stored = |tag: &str| {
        let tag = tag.trim().trim_start_matches("W/").trim_matches('"');
        exists && (tag == "*" || tag == etag.trim_matches('"'))
    };
    let names_stored = |name: HeaderName| {
        let lists = headers.get_all(&name).into_iter().filter_map(|list| list.to_str().ok());
        headers.contains_key(&name).then(|| lists.flat_map(|list| list.split(',')).any(is_stored))
    };
    let change = match (names_stored(header::IF_MATCH), names_stored(header::IF_NONE_MATCH)) {
        (None, None) => return Ok(None),
        (Some(false), _) if exists => "changed",
        (Some(false), _) => "removed",
        (_, Some(true)) => "set",
        _ => return Ok(Some(stored)),
    };
    let message = format!("someone else has {change} {what}, so nothing was changed");
    Err(ApiError::new(StatusCode::PRECONDITION_FAILED, message))
}

/// The error of a change whose condition held when it was checked. The catalog checks it again.
pub(crate) fn change_error(error: ServiceError) -> ApiError {
    match error.kind {
        ErrorKind::Conflict => ApiError::new(StatusCode::PRECONDITION_FAILED, error.message),
        _ => error.into(),
    }
}
