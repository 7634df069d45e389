//! Sends browsers from the pages of Jaeger's UI to Clew's, so that old links keep working.

use axum::response::{IntoResponse, Redirect, Response};
use clew_model::SpanId;
use clew_model::id::from_hex;
use http::uri::Authority;
use http::{HeaderMap, Uri, header};

use super::params::{decode_path, parse_trace_id};
use crate::config::QuerierConfig;
use crate::http::error::ApiError;
use crate::http::query_string::QueryParams;

/// Where Clew's UI is.
pub(super) enum UiRedirect {
    /// At the configured URL, which has no slash at its end.
    Url(String),
    /// On another port of the host that the browser asked.
    SameHost { port: u16, prefix: String },
}

impl UiRedirect {
    pub(super) fn new(config: &QuerierConfig, port: u16) -> UiRedirect {
        match config.slo.ui_url.trim_end_matches('/') {
            "" => UiRedirect::SameHost { port, prefix: config.http_api_prefix.clone() },
            url => UiRedirect::Url(url.to_owned()),
        }
    }

    pub(super) fn respond(&self, uri: &Uri, headers: &HeaderMap) -> Response {
        let location =
            find_page(uri).and_then(|page| Ok(format!("{}/#/{page}", self.base(uri, headers)?)));
        location.map(|location| Redirect::temporary(&location)).into_response()
    }

    fn base(&self, uri: &Uri, headers: &HeaderMap) -> Result<String, ApiError> {
        match self {
            UiRedirect::Url(url) => Ok(url.clone()),
            UiRedirect::SameHost { port, prefix } => {
                let in_header = || Authority::try_from(headers.get(header::HOST)?.as_bytes()).ok();
                let authority = uri.authority().cloned().or_else(in_header);
                let authority = authority.ok_or_else(|| {
                    ApiError::bad_request("the header Host is missing or invalid")
                })?;
                // Without a scheme, because both ports have TLS or neither has.
                Ok(format!("//{}:{port}{prefix}", authority.host()))
            }
        }
    }
}

/// The page of Clew's UI that corresponds to one of Jaeger's.
fn find_page(uri: &Uri) -> Result<String, ApiError> {
    let path = decode_path(uri.path().trim_matches('/'))?;
    let Some(ids) = path.strip_prefix("trace/") else {
        return match path.as_str() {
            "" | "monitor" => Ok(String::new()),
            "search" => Ok("search".to_owned()),
            "dependencies" => Ok("map".to_owned()),
            _ => Err(ApiError::new(
                http::StatusCode::NOT_FOUND,
                "no such page; to serve Jaeger's own UI here, set jaeger.ui_dir",
            )),
        };
    };
    if let Some((first, second)) = ids.split_once("...") {
        return Ok(format!("compare/{}/{}", parse_trace_id(first)?, parse_trace_id(second)?));
    }
    // Jaeger's links to a span search for its ID.
    let parameters = QueryParams::from_url(uri)?;
    let span = parameters.get("uiFind").and_then(from_hex).and_then(|id| SpanId::from_wire(&id));
    let span = span.map(|id| format!("?span={id}")).unwrap_or_default();
    Ok(format!("trace/{}{span}", parse_trace_id(ids)?))
}
