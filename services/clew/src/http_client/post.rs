//! Posts metrics and alerts. A request only counts as delivered if it arrived with its body, and no
//! login page answered in place of the receiver.

use std::time::{Duration, UNIX_EPOCH};

use async_trait::async_trait;
use bytes::Bytes;
use clew_client::credentials::SentCredentials;
use clew_client::http::{LazyClient, causes, execute};
use clew_querier::{HttpClient, HttpResponse};
use clew_runtime::Clock;
use http::{HeaderMap, HeaderName, StatusCode, header};
use reqwest::{Response, Url};

/// The longest text of a response that is kept.
const TEXT_BYTES_MAX: usize = 1_024;

/// More is read than kept, because a secret that is cut short may not be recognised.
const READ_BYTES_MAX: usize = 16 << 10;

const REDIRECTS_MAX: usize = 10;

const ADVICE: &str = "check the URL and the credentials";

/// Posts over HTTP and HTTPS.
pub(crate) struct ReqwestClient {
    client: LazyClient,
    clock: Clock,
}

#[async_trait]
impl HttpClient for ReqwestClient {
    async fn post(
        &self,
        url: &str,
        headers: HeaderMap,
        body: Bytes,
    ) -> Result<HttpResponse, String> {
        let url = Url::parse(url).map_err(|error| format!("invalid URL: {error}"))?;
        let mut credentials = SentCredentials::default();
        credentials.add_url_tokens(&url);
        let posted = self.deliver(url, headers, body, &mut credentials).await;
        posted.map_err(|reason| credentials.redact(&reason))
    }
}

impl ReqwestClient {
    pub(crate) fn new(clock: &Clock) -> ReqwestClient {
        ReqwestClient { client: LazyClient::default(), clock: clock.clone() }
    }

    async fn deliver(
        &self,
        mut url: Url,
        mut headers: HeaderMap,
        body: Bytes,
        credentials: &mut SentCredentials,
    ) -> Result<HttpResponse, String> {
        let client = self.client.get().await?;
        for redirects in 0..=REDIRECTS_MAX {
            let request = client.post(url.clone()).headers(headers.clone()).body(body.clone());
            let response = execute(request, credentials).await.map_err(|error| {
                format!("{}: {}", without_secrets(&url), causes(&error.without_url()))
            })?;
            if response.status().is_redirection() {
                let target = redirect_target(&url, &response)?;
                if !may_share_secrets(&url, &target) {
                    remove_sensitive(&mut headers);
                }
                url = target;
                continue;
            }
            let (status, retry_after) = (response.status(), self.retry_after(response.headers()));
            let text = read_text(response).await;
            if status.is_success() && is_web_page(truncate(&text), redirects > 0) {
                let url = without_secrets(&url);
                return Err(format!("{url} is a web page, such as a login page: {ADVICE}"));
            }
            let text = truncate(&credentials.redact(&text)).to_owned();
            return Ok(HttpResponse { status, retry_after, text });
        }
        Err(format!("more than {REDIRECTS_MAX} redirects: {ADVICE}"))
    }

    /// `Retry-After` is a number of seconds or a date.
    fn retry_after(&self, headers: &HeaderMap) -> Option<Duration> {
        let text = headers.get(header::RETRY_AFTER)?.to_str().ok()?.trim();
        if let Ok(seconds) = text.parse() {
            return Some(Duration::from_secs(seconds));
        }
        let now = UNIX_EPOCH + Duration::from_nanos(self.clock.now_unix().0);
        httpdate::parse_http_date(text).ok()?.duration_since(now).ok()
    }
}

/// Where to post instead. Only 307 and 308 ask for the same request; the others would turn it into
/// a GET without its body.
fn redirect_target(url: &Url, response: &Response) -> Result<Url, String> {
    let status = response.status();
    let location = response.headers().get(header::LOCATION);
    let target = location.and_then(|location| url.join(location.to_str().ok()?).ok());
    let target = target.ok_or_else(|| format!("{status} without a valid Location: {ADVICE}"))?;
    match status {
        StatusCode::TEMPORARY_REDIRECT | StatusCode::PERMANENT_REDIRECT => Ok(target),
        _ => Err(format!("{status}, a redirect to {}: {ADVICE}", without_secrets(&target))),
    }
}

/// Whether a redirect stays on the same server, or only switches to HTTPS.
fn may_share_secrets(from: &Url, to: &Url) -> bool {
    let is_upgrade = (from.scheme(), to.scheme()) == ("http", "https") && from.host() == to.host();
    from.origin() == to.origin() || is_upgrade
}

fn remove_sensitive(headers: &mut HeaderMap) {
    let sensitive = headers.iter().filter(|(_, value)| value.is_sensitive());
    for name in sensitive.map(|(name, _)| name.clone()).collect::<Vec<HeaderName>>() {
        headers.remove(name);
    }
}

/// Receivers accept a request with an empty body or, rarely, a word, JSON or XML. A redirect is how
/// proxies lead to their login, so any other text after one is taken for that.
fn is_web_page(text: &str, is_redirected: bool) -> bool {
    const HTML_TAGS: [&str; 7] =
        ["<!doctype html", "<html", "<head>", "<body>", "<form ", "<meta ", "<script"];
    let text = text.trim_start_matches('\u{feff}').to_ascii_lowercase();
    let is_markup = text.starts_with('<');
    let is_receipt = text.is_empty() || text.starts_with(['{', '[']) || text == "ok";
    if is_markup {
        HTML_TAGS.iter().any(|tag| text.contains(tag))
    } else {
        is_redirected && !is_receipt
    }
}

async fn read_text(mut response: Response) -> String {
    let mut text = Vec::new();
    while text.len() < READ_BYTES_MAX
        && let Ok(Some(part)) = response.chunk().await
    {
        text.extend_from_slice(&part[..part.len().min(READ_BYTES_MAX - text.len())]);
    }
    String::from_utf8_lossy(&text).trim().to_owned()
}

/// A URL without the parts that may hold credentials.
fn without_secrets(url: &Url) -> String {
    format!("{}{}", url.origin().ascii_serialization(), url.path())
}

fn truncate(text: &str) -> &str {
    clew_model::text::truncate_bytes(text, TEXT_BYTES_MAX)
}
