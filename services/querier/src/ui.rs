//! The web UI: a page with its files, built from `services/web`. It uses this API like any other
//! client.

use std::sync::Arc;

use axum::Router;
use axum::extract::Path;
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::get;
use clew_access::AccessRequirement::SignIn;
use clew_access::Route;
use http::{StatusCode, header};

use crate::state::{ApiRoute, QuerierState};

/// The page refers to the files in a directory that is named after a hash of their content.
const PAGE: &str = include_str!("../../web/dist/index.html");

/// Name, type and content.
const FILES: &[(&str, &str, &str)] = include!(concat!(env!("OUT_DIR"), "/ui_files.rs"));

/// The page can neither load anything from other hosts, nor run inline scripts or styles. So even
/// if text from a span got into the page as markup, it could not do any harm.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
    connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
    require-trusted-types-for 'script'; trusted-types 'none'";

/// Browsers ask for credentials when they load the page, and send them from then on.
pub(crate) fn routes() -> Vec<ApiRoute> {
    vec![
        Route::new("/", SignIn, get(page)).ui_file(),
        Route::new("/ui/{build}/{file}", SignIn, get(file)).ui_file(),
    ]
}

/// The page is at `prefix` followed by a slash.
pub(crate) fn router(prefix: &str) -> Router<Arc<QuerierState>> {
    let files = routes().into_iter().fold(Router::new(), |router, route| {
        router.route(&format!("{prefix}{}", route.access.path), route.handler)
    });
    let Some((_, last)) = prefix.rsplit_once('/') else { return files };
    // Redirects are relative, because a proxy may add another prefix.
    let (from_top, from_prefix) = (format!("{}/", &prefix[1..]), format!("{last}/"));
    files
        .route("/", get(async move || Redirect::temporary(&from_top)))
        .route(prefix, get(async move || Redirect::temporary(&from_prefix)))
}

async fn page() -> Response {
    let headers = [
        (header::CONTENT_TYPE, "text/html; charset=utf-8"),
        (header::CACHE_CONTROL, "no-cache"),
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::REFERRER_POLICY, "no-referrer"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    (headers, PAGE).into_response()
}

async fn file(Path((build, name)): Path<(String, String)>) -> Response {
    // During an upgrade, a page of another release may request its files here. This release's files
    // must not be cached under those names.
    let is_ours = PAGE.contains(&format!("\"ui/{build}/app.js\""));
    let found = FILES.iter().find(|(file, _, _)| is_ours && *file == name);
    let Some((_, content_type, content)) = found else {
        let text = "this file belongs to another release: reload the page\n";
        return (StatusCode::NOT_FOUND, text).into_response();
    };
    let headers = [
        (header::CONTENT_TYPE, *content_type),
        (header::CACHE_CONTROL, "public, max-age=31536000, immutable"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    (headers, *content).into_response()
}
