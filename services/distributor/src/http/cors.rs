//! Which web pages may send spans from a browser.
//!
//! Pages send their last spans with `navigator.sendBeacon`, which always asks for credentials. The
//! browser then requires the exact origin and an explicit permission. This reveals nothing here,
//! because cookies are never used.

use std::sync::Arc;

use axum::extract::Request;
use axum::middleware::{Next, from_fn};
use axum::response::IntoResponse as _;
use axum::routing::MethodRouter;
use http::header::{ORIGIN, RETRY_AFTER};
use http::{HeaderValue, Method, StatusCode};
use tower_http::cors::{AllowCredentials, AllowHeaders, AllowOrigin, CorsLayer};

/// How long a browser may remember a preflight; Chrome caps it here.
const MAX_AGE: std::time::Duration = std::time::Duration::from_secs(7_200);

const REFUSAL: &str =
    "pages of this origin may not send spans: add the origin to distributor.cors_origins\n";

/// The origins of pages that are served by the browser's own machine.
pub(crate) fn loopback_origins() -> Vec<String> {
    let origins =
        |host| [format!("http://{host}"), format!("http://{host}:*"), format!("https://{host}:*")];
    ["localhost", "127.0.0.1", "[::1]"].into_iter().flat_map(origins).collect()
}

/// Lets only pages of these origins use a route. CORS headers alone would not do, because browsers
/// send some content types without asking.
pub(crate) fn restrict<S>(route: MethodRouter<S>, origins: &[String]) -> MethodRouter<S>
where
    S: Clone + Send + Sync + 'static,
{
    let patterns = Arc::<[String]>::from(origins);
    let refuse_others = from_fn(move |request: Request, next: Next| {
        let origin = request.headers().get(ORIGIN);
        let is_refused = origin.is_some_and(|origin| !is_allowed(&patterns, origin));
        async move {
            if is_refused {
                return (StatusCode::FORBIDDEN, REFUSAL).into_response();
            }
            next.run(request).await
        }
    });
    route.layer((layer(origins), refuse_others))
}

/// A layer that handles preflights and adds CORS headers for the allowed origins.
fn layer(origins: &[String]) -> CorsLayer {
    let (patterns, trusted) = (origins.to_vec(), origins.to_vec());
    CorsLayer::new()
        .allow_origin(AllowOrigin::predicate(move |origin, _| is_allowed(&patterns, origin)))
        .allow_credentials(AllowCredentials::predicate(move |origin, _| {
            is_allowed(&trusted, origin)
        }))
        .allow_methods([Method::POST])
        // SDKs send headers of their users' choice. A wildcard would not cover `Authorization`.
        .allow_headers(AllowHeaders::mirror_request())
        .expose_headers([RETRY_AFTER])
        .max_age(MAX_AGE)
}

fn is_allowed(patterns: &[String], origin: &HeaderValue) -> bool {
    let Ok(origin) = origin.to_str() else { return false };
    patterns.iter().any(|pattern| matches(pattern, origin))
}

/// Whether `origin` is `pattern`, in which one `*` stands for any text.
fn matches(pattern: &str, origin: &str) -> bool {
    let Some((before, after)) = pattern.split_once('*') else {
        return pattern.eq_ignore_ascii_case(origin);
    };
    let (pattern, origin) =
        ((before.to_ascii_lowercase(), after.to_ascii_lowercase()), origin.to_ascii_lowercase());
    origin.strip_prefix(&pattern.0).is_some_and(|rest| rest.ends_with(&pattern.1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_star_stands_for_any_text() {
        assert!(matches("https://*.example.com", "https://Shop.example.com"));
        assert!(!matches("https://*.example.com", "https://example.com"));
        assert!(!matches("https://*.example.com", "https://shop.example.com.evil.org"));
        assert!(!matches("https://ab*ba.org", "https://aba.org"));
        assert!(matches("https://a.org", "https://A.org"));
        assert!(!matches("https://a.org", "https://a.org:8443"));
        assert!(matches("*", "https://a.org:8443") && matches("*", "null"));
    }
}
