//! Whether a client gets a partial response, or an error instead. Some clients, such as Grafana,
//! would not show that something is missing.

use axum::response::Response;
use clew_coordinator::{ESTIMATED, MissingSources};
use http::{HeaderMap, StatusCode};

use super::error::ApiError;
use super::header_choice::choose;
use crate::config::QuerierConfig;
use crate::trace_reader::TRACE_TOO_LARGE;

const ALLOW_PARTIAL_HEADER: &str = "x-clew-allow-partial";

/// The reasons that never fail a request: a list has reached its length, the client has asked for a
/// part, or weights stand for what sampling has removed.
const TOLERATED_REASONS: [&str; 4] = ["list", "series", "filtered", ESTIMATED];

/// Which requests fail if their response would be partial.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PartialResponsePolicy {
    Allow,
    FailSearches,
    FailAll,
}

impl PartialResponsePolicy {
    pub(crate) fn from_headers(
        headers: &HeaderMap,
        config: &QuerierConfig,
    ) -> Result<Self, ApiError> {
        let choices = [("true", Self::Allow), ("false", Self::FailAll)];
        Ok(match choose(headers, ALLOW_PARTIAL_HEADER, choices)? {
            Some(policy) => policy,
            None if is_from_alert_rule(headers) => Self::FailAll,
            None if config.partial_search_enabled => Self::Allow,
            None => Self::FailSearches,
        })
    }

    pub(crate) fn check(self, missing: &MissingSources) -> Result<(), ApiError> {
        match self {
            Self::Allow | Self::FailSearches => Ok(()),
            Self::FailAll => require_complete("response", missing),
        }
    }

    pub(crate) fn check_search(self, missing: &MissingSources) -> Result<(), ApiError> {
        match self {
            Self::Allow => Ok(()),
            Self::FailSearches | Self::FailAll => require_complete("search", missing),
        }
    }

    /// Checks a response that may be [marked](super::response::with_partial_header).
    pub(crate) fn check_response(self, response: Response) -> Result<Response, ApiError> {
        if let Some(missing) = response.extensions().get::<MissingSources>() {
            self.check(missing)?;
        }
        Ok(response)
    }
}

/// Whether Grafana evaluates an alert rule.
pub(crate) fn is_from_alert_rule(headers: &HeaderMap) -> bool {
    match headers.get("fromalert") {
        Some(value) => !value.as_bytes().eq_ignore_ascii_case(b"false"),
        None => headers.contains_key("x-rule-uid"),
    }
}

fn require_complete(what: &str, missing: &MissingSources) -> Result<(), ApiError> {
    let is_tolerated = missing.reasons().all(|reason| TOLERATED_REASONS.contains(&reason));
    let Some(why) = missing.message().filter(|_| !is_tolerated) else { return Ok(()) };
    let message = format!(
        "the {what} is incomplete: {why}. To get what was found, send the header \
         X-Clew-Allow-Partial: true"
    );
    Err(match missing.temporary_reasons().any(|reason| reason != TRACE_TOO_LARGE) {
        true => ApiError::unavailable(message),
        false => ApiError::new(StatusCode::UNPROCESSABLE_ENTITY, message),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_temporary_errors_are_retryable() {
        for (reason, expected) in [
            ("shard", Some((503, true))),
            ("quarantined", Some((422, false))),
            ("overflow", Some((422, false))),
            (TRACE_TOO_LARGE, Some((422, false))),
            ("list", None),
        ] {
            let mut missing = MissingSources::default();
            missing.add("filtered", "trace".to_owned(), "as requested");
            missing.add(reason, "block 7".to_owned(), "unreadable");
            assert_eq!(PartialResponsePolicy::FailSearches.check(&missing), Ok(()));
            let error = PartialResponsePolicy::FailAll.check(&missing).err();
            let outcome = error.map(|error| (error.status.as_u16(), error.retry_after.is_some()));
            assert_eq!(outcome, expected, "{reason}");
        }
    }
}
