//! Recovers a store's error response from an `object_store` error. That crate hides the type of
//! failed responses and classifies them only by status; everything else is in the error text.

/// The text that precedes the status and body in such an error.
const BEFORE_STATUS: &str = "Server returned non-2xx status code: ";

/// The text of an error for a redirect that cannot be followed. S3 sends one for a wrong region.
const BARE_REDIRECT: &str = "Received redirect without LOCATION";

/// Parts of the codes by which MinIO and Ceph say that there is no room.
const FULL_CODES: [&str; 2] = ["QuotaExceeded", "StorageFull"];

/// Codes with status 400 that blame the transfer or the moment, not the settings.
const PASSING_CODES: [&str; 7] =
    ["timeout", "incomplete", "digest", "mismatch", "expired", "refresh", "internal"];

/// Codes with status 400 about keys, credentials or the region.
const ACCESS_CODES: [&str; 4] = ["kms", "authorization", "token", "accesskey"];

/// An error response of a store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ErrorResponse {
    pub(crate) status: u16,
    /// The store's error code, such as `NoSuchKey`.
    pub(crate) code: Option<String>,
    has_body: bool,
}

/// What a 404 refers to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MissingResource {
    /// The object; also assumed if there is no body.
    Object,
    /// The bucket, the container or the account.
    Bucket,
    /// The response comes from a proxy in front of the store.
    Other,
}

impl ErrorResponse {
    /// The response that caused an error, if there was one.
    pub(crate) fn from_error(error: &object_store::Error) -> Option<ErrorResponse> {
        ErrorResponse::parse(&error.to_string())
    }

    pub(crate) fn parse(text: &str) -> Option<ErrorResponse> {
        if text.contains(BARE_REDIRECT) {
            return Some(ErrorResponse { status: 301, code: None, has_body: false });
        }
        let (_, response) = text.split_once(BEFORE_STATUS)?;
        let status = response.get(..3)?.parse().ok()?;
        let body = response.split_once(": ").map_or("", |(_, body)| body.trim());
        let code = xml_element(body, "Code").map(str::to_owned);
        Some(ErrorResponse { status, code, has_body: !body.is_empty() })
    }

    pub(crate) fn is_full(&self) -> bool {
        let code = self.code.as_deref().unwrap_or_default();
        self.status == 507
            || self.status != 429 && FULL_CODES.iter().any(|part| code.contains(part))
    }

    pub(crate) const fn is_redirect(&self) -> bool {
        matches!(self.status, 301 | 302 | 307 | 308)
    }

    pub(crate) fn has_expired_token(&self) -> bool {
        matches!(self.code.as_deref(), Some("ExpiredToken" | "TokenRefreshRequired"))
    }

    /// Whether the response to a delete says that the object has to stay, as under a retention policy.
    pub(crate) fn forbids_delete(&self) -> bool {
        // With this code, S3 reports a concurrent request for the same object.
        matches!(self.status, 405 | 409) && self.code.as_deref() != Some("OperationAborted")
    }

    /// Whether the store does not know a feature that the request uses.
    pub(crate) fn is_not_implemented(&self) -> bool {
        self.status == 501 || self.code.as_deref() == Some("NotImplemented")
    }

    /// Whether the store asks for fewer requests. The status has to suffice, because the response
    /// to HEAD has no body.
    pub(crate) fn is_throttling(&self) -> bool {
        // S3 passes on the throttling of KMS with status 400.
        matches!(self.status, 429 | 503)
            || self.code.as_deref().is_some_and(|code| code.contains("Throttl"))
    }

    /// Whether the store rejects the settings, although the status is not 401 or 403. Reads also
    /// get a 400 for a range beyond the end, so only known codes count for them.
    pub(crate) fn rejects_settings(&self, is_write: bool) -> bool {
        let code = self.code.as_deref().unwrap_or_default().to_ascii_lowercase();
        let has_any = |parts: &[&str]| parts.iter().any(|part| code.contains(part));
        matches!(self.status, 400 | 501)
            && !has_any(&PASSING_CODES)
            && (has_any(&ACCESS_CODES) || is_write && !code.is_empty())
    }

    /// What a 404 is about.
    pub(crate) fn missing(&self) -> MissingResource {
        let is_larger = |code: &str| {
            ["Bucket", "Container", "Account"].iter().any(|larger| code.contains(larger))
        };
        match &self.code {
            Some(code) if is_larger(code) => MissingResource::Bucket,
            Some(_) => MissingResource::Object,
            None if self.has_body => MissingResource::Other,
            None => MissingResource::Object,
        }
    }
}

/// The text of the first element with this name.
pub(crate) fn xml_element<'a>(document: &'a str, name: &str) -> Option<&'a str> {
    let (_, rest) = document.split_once(&format!("<{name}>"))?;
    Some(rest.split_once(&format!("</{name}>"))?.0.trim())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_response(status: &str, body: &str) -> ErrorResponse {
        let text =
            format!("Generic S3 error: Error performing GET http://a/b in 1ms  - {BEFORE_STATUS}");
        ErrorResponse::parse(&format!("{text}{status}: {body}")).unwrap()
    }

    #[test]
    fn a_404_is_not_always_about_the_object() {
        let missing = |body| parse_response("404 Not Found", body).missing();
        assert_eq!(missing("<Error><Code>NoSuchKey</Code></Error>"), MissingResource::Object);
        assert_eq!(missing("<Error><Code>BlobNotFound</Code></Error>"), MissingResource::Object);
        assert_eq!(missing(""), MissingResource::Object, "HEAD has no body");
        assert_eq!(missing("<Error><Code>NoSuchBucket</Code></Error>"), MissingResource::Bucket);
        assert_eq!(
            missing("<Error><Code>ContainerNotFound</Code></Error>"),
            MissingResource::Bucket
        );
        assert_eq!(missing("default backend - 404"), MissingResource::Other);
    }

    #[test]
    fn a_400_may_or_may_not_pass() {
        let rejects = |code: &str, is_write| {
            parse_response("400 Bad Request", &format!("<Code>{code}</Code>"))
                .rejects_settings(is_write)
        };
        for code in ["KMS.NotFoundException", "AuthorizationHeaderMalformed", "InvalidToken"] {
            assert!(rejects(code, false) && rejects(code, true), "{code}");
        }
        for code in ["RequestTimeout", "IncompleteBody", "ExpiredToken", "KMS.KMSInternalException"]
        {
            assert!(!rejects(code, true), "{code}");
        }
        assert!(rejects("InvalidArgument", true) && !rejects("InvalidRange", false));
        assert!(!parse_response("400 Bad Request", "from a proxy").rejects_settings(true));
    }

    #[test]
    fn not_implemented_is_detected_by_status_or_code() {
        assert!(parse_response("501 Not Implemented", "").is_not_implemented());
        let named = "<Error><Code>NotImplemented</Code><Message>A header …</Message></Error>";
        assert!(parse_response("400 Bad Request", named).is_not_implemented());
        assert!(
            !parse_response("503 Service Unavailable", "<Code>SlowDown</Code>")
                .is_not_implemented()
        );
        assert_eq!(ErrorResponse::parse("connection refused"), None);
    }
}
