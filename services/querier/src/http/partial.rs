//! Whether a client gets a partial response, or an error instead. A client that would not show that
//! something is missing, such as Grafana, gets the error.

use axum::response::Response;
use clew_coordinator::{ESTIMATED, MissingSources};
use http::{HeaderMap, StatusCode};

use super::error::ApiError;
use super::header_choice::choose;
use crate::config::QuerierConfig;
use crate::tempo::client_options::ResponseFields;

const ALLOW_PARTIAL_HEADER: &str = "x-clew-allow-partial";

/// The reason if a search ran out of time, and returns the newest traces.
pub(crate) const SEARCH_TIMEOUT: &str = "timeout";

/// The reasons that never fail a request: a list has reached its length, the client has asked for a
/// part, or weights stand for what sampling has removed.
const TOLERATED_REASONS: [&str; 4] = ["list", "series", "filtered", ESTIMATED];

/// Whether a client shows that a response is partial. As an extension of a response, it overrides
/// what the headers of the request say about the client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PartialMark {
    Shown,
    Hidden,
}

impl PartialMark {
    pub(crate) fn attach(self, mut response: Response) -> Response {
        response.extensions_mut().insert(self);
        response
    }
}

/// What may be missing from a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum AllowedOmissions {
    Anything,
    /// What is removed on purpose, and the older traces of a search that ran out of time.
    NoFailures,
    /// Only [`TOLERATED_REASONS`].
    Strict,
}

/// Which requests fail if their response would be partial.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct PartialResponsePolicy {
    /// Whether the request allows partial responses, if it says so.
    is_allowed: Option<bool>,
    partial_search_enabled: bool,
    mark: PartialMark,
}

impl PartialResponsePolicy {
    pub(crate) fn from_headers(
        headers: &HeaderMap,
        config: &QuerierConfig,
    ) -> Result<Self, ApiError> {
        let chosen = choose(headers, ALLOW_PARTIAL_HEADER, [("true", true), ("false", false)])?;
        Ok(PartialResponsePolicy {
            is_allowed: chosen.or(is_from_alert_rule(headers).then_some(false)),
            partial_search_enabled: config.partial_search_enabled,
            mark: match ResponseFields::from_headers(headers)? {
                ResponseFields::Tempo => PartialMark::Hidden,
                ResponseFields::All => PartialMark::Shown,
            },
        })
    }

    /// The policy for a format that has no mark.
    pub(crate) fn without_mark(self) -> Self {
        PartialResponsePolicy { mark: PartialMark::Hidden, ..self }
    }

    /// Whether a search that runs out of time may return what it has found.
    pub(crate) fn allows_timeout(self) -> bool {
        self.search_tolerance() != AllowedOmissions::Strict
    }

    /// Whether the client takes any partial search, even an empty one.
    pub(crate) fn allows_any_search(self) -> bool {
        self.search_tolerance() == AllowedOmissions::Anything
    }

    pub(crate) fn check(self, missing: &MissingSources) -> Result<(), ApiError> {
        self.tolerance().check("response", missing)
    }

    pub(crate) fn check_search(self, missing: &MissingSources) -> Result<(), ApiError> {
        self.search_tolerance().check("search", missing)
    }

    /// Checks a response that may be [marked](super::response::with_partial_header).
    pub(crate) fn check_response(self, response: Response) -> Result<Response, ApiError> {
        if let Some(missing) = response.extensions().get::<MissingSources>() {
            let mark = response.extensions().get::<PartialMark>().copied().unwrap_or(self.mark);
            let policy = PartialResponsePolicy { mark, ..self };
            policy.check(missing)?;
        }
        Ok(response)
    }

    fn tolerance(self) -> AllowedOmissions {
        match (self.is_allowed, self.mark) {
            (Some(true), _) | (None, PartialMark::Shown) => AllowedOmissions::Anything,
            (None, PartialMark::Hidden) => AllowedOmissions::NoFailures,
            (Some(false), _) => AllowedOmissions::Strict,
        }
    }

    fn search_tolerance(self) -> AllowedOmissions {
        match self.is_allowed.is_none() && !self.partial_search_enabled {
            true => AllowedOmissions::Strict,
            false => self.tolerance(),
        }
    }
}

impl AllowedOmissions {
    fn check(self, what: &str, missing: &MissingSources) -> Result<(), ApiError> {
        let is_tolerated = match self {
            AllowedOmissions::Anything => true,
            AllowedOmissions::NoFailures => {
                missing.failure_reasons().all(|reason| reason == SEARCH_TIMEOUT)
            }
            AllowedOmissions::Strict => {
                missing.reasons().all(|reason| TOLERATED_REASONS.contains(&reason))
            }
        };
        if is_tolerated {
            return Ok(());
        }
        let message = format!(
            "{}, so the {what} is incomplete. To get what was found, send the header \
             X-Clew-Allow-Partial: true",
            missing.causes().unwrap_or_default()
        );
        Err(match missing.temporary_reasons().any(|reason| reason != TRACE_TOO_LARGE) {
            true => ApiError::unavailable(message),
            false => ApiError::new(StatusCode::UNPROCESSABLE_ENTITY, message),
        })
    }
}

/// Whether Grafana evaluates an alert rule.
pub(crate) fn is_from_alert_rule(headers: &HeaderMap) -> bool {
    match headers.get("fromalert") {
        Some(value) => !value.as_bytes().eq_ignore_ascii_case(b"false"),
        None => headers.contains_key("x-rule-uid"),
    }
}

/// The [reason](MissingSources::reasons) if a trace exceeds `trace_bytes_max`.
pub(crate) const TRACE_TOO_LARGE: &str = "trace_too_large";

#[cfg(test)]
mod tests {
    use clew_coordinator::{EXPIRED, THINNED};

    use super::*;
    use crate::http::header_map;

    const STRICT: (&str, &str) = (ALLOW_PARTIAL_HEADER, "false");
    const GRAFANA: (&str, &str) = ("x-datasource-uid", "clew");

    fn policy(pairs: &[(&str, &str)]) -> PartialResponsePolicy {
        PartialResponsePolicy::from_headers(&header_map(pairs), &QuerierConfig::default()).unwrap()
    }

    fn missing(reason: &'static str) -> MissingSources {
        let mut missing = MissingSources::default();
        missing.add("filtered", "a trace".to_owned(), "as requested");
        missing.add(reason, "block 7".to_owned(), "unreadable");
        missing
    }

    #[test]
    fn only_temporary_errors_are_retryable() {
        for (reason, expected) in [
            ("shard", Some((503, true))),
            ("quarantined", Some((422, false))),
            ("overflow", Some((422, false))),
            (TRACE_TOO_LARGE, Some((422, false))),
            ("list", None),
        ] {
            assert_eq!(policy(&[]).check(&missing(reason)), Ok(()));
            let error = policy(&[STRICT]).check(&missing(reason)).err();
            let outcome = error.map(|error| (error.status.as_u16(), error.retry_after.is_some()));
            assert_eq!(outcome, expected, "{reason}");
        }
    }

    #[test]
    fn a_client_that_shows_no_mark_gets_failures_as_errors() {
        for blind in [policy(&[GRAFANA]), policy(&[]).without_mark()] {
            for reason in ["block", "shard", "quarantined", "gap"] {
                let error = blind.check(&missing(reason)).unwrap_err();
                assert!(error.message.starts_with("unreadable (block 7)"), "{}", error.message);
            }
            for reason in [EXPIRED, THINNED, ESTIMATED, "cut", SEARCH_TIMEOUT] {
                assert_eq!(blind.check_search(&missing(reason)), Ok(()), "{reason}");
            }
        }
        let allowing = policy(&[GRAFANA, (ALLOW_PARTIAL_HEADER, "true")]).without_mark();
        assert_eq!(allowing.check(&missing("block")), Ok(()));
        assert!(policy(&[GRAFANA, STRICT]).check(&missing(EXPIRED)).is_err());
    }
}
