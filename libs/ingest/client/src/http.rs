//! HTTP and HTTPS requests. Certificates are checked with the CAs of the operating system, or those
//! in the file `SSL_CERT_FILE`.

use std::path::Path;

use reqwest::header::HeaderMap;
use reqwest::redirect::Policy;
use reqwest::{Client, ClientBuilder, Identity, NoProxy, Proxy};
use tokio::sync::OnceCell;

use crate::credentials::SentCredentials;

/// The rest of an error response is dropped, so that it need not be searched for credentials.
const ERROR_BYTES_MAX: usize = 1 << 20;

/// Addresses of this machine, which mean another machine to a proxy.
const LOOPBACK: &str = "localhost,127.0.0.0/8,::1,0.0.0.0,::";

/// Whether a client uses the proxies that the environment names.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ProxyPolicy {
    /// `HTTP_PROXY`, `HTTPS_PROXY` and `ALL_PROXY` apply, except to loopback and `NO_PROXY`.
    #[default]
    FromEnvironment,
    /// For requests to Clew's own nodes.
    Direct,
}

#[allow(clippy::disallowed_methods, reason = "these variables are a convention, not settings")]
fn variable(name: &str) -> Option<String> {
    let value = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
    value(name).or_else(|| value(&name.to_ascii_lowercase()))
}

fn proxies_from_environment() -> Vec<Proxy> {
    let excluded = variable("NO_PROXY").unwrap_or_default();
    if excluded.split(',').any(|host| host.trim() == "*") {
        return Vec::new();
    }
    let excluded = NoProxy::from_string(&format!("{LOOPBACK},{excluded}"));
    let proxies = [
        variable("HTTP_PROXY").map(Proxy::http),
        variable("HTTPS_PROXY").map(Proxy::https),
        variable("ALL_PROXY").map(Proxy::all),
    ];
    proxies.into_iter().flatten().flatten().map(|proxy| proxy.no_proxy(excluded.clone())).collect()
}

/// Builds a client, which reuses its connections. `certificate` is a PEM file with a client
/// certificate and its key.
///
/// # Errors
/// A message for users.
pub fn build_client(
    redirects: Policy,
    proxies: ProxyPolicy,
    certificate: Option<&Path>,
) -> Result<Client, String> {
    let mut builder = Client::builder().redirect(redirects).no_proxy();
    if proxies == ProxyPolicy::FromEnvironment {
        builder = proxies_from_environment().into_iter().fold(builder, ClientBuilder::proxy);
    }
    if let Some(path) = certificate {
        let wrong =
            |error: &dyn std::error::Error| format!("{}: {}", path.display(), causes(error));
        let pem = std::fs::read(path).map_err(|error| wrong(&error))?;
        builder = builder.identity(Identity::from_pem(&pem).map_err(|error| wrong(&error))?);
    }
    builder.build().map_err(|error| causes(&error))
}

/// The client of a node. It is built on first use, because most nodes never need it, and follows no
/// redirects, which could take credentials elsewhere.
#[derive(Debug, Default)]
pub struct LazyClient {
    client: OnceCell<Client>,
    proxies: ProxyPolicy,
}

impl LazyClient {
    pub fn new(proxies: ProxyPolicy) -> LazyClient {
        LazyClient { client: OnceCell::new(), proxies }
    }

    /// # Errors
    /// A message for the operator, if the client cannot be built.
    pub async fn get(&self) -> Result<&Client, String> {
        self.client.get_or_try_init(async || build_client(Policy::none(), self.proxies, None)).await
    }
}

/// A response with its body.
#[derive(Debug, Default)]
pub struct BufferedResponse {
    pub status: u16,
    pub headers: HeaderMap,
    pub body: Vec<u8>,
}

impl BufferedResponse {
    /// The body as text.
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).trim().to_owned()
    }
}

/// Sends a request, and adds its credentials and those of proxies to `credentials`. Whatever is
/// quoted from the response must be redacted with them.
///
/// # Errors
/// There is no response. The URL in the error lacks its query, which may hold a token.
pub async fn execute(
    request: reqwest::RequestBuilder,
    credentials: &mut SentCredentials,
) -> Result<reqwest::Response, reqwest::Error> {
    let (client, request) = request.build_split();
    let request = request.map_err(reqwest::Error::without_url)?;
    // By now, a login in the URL has become a sensitive header.
    credentials.add_headers(request.headers());
    for proxy in ["HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY"].into_iter().filter_map(variable) {
        credentials.add_userinfo(&proxy);
    }
    client.execute(request).await.map_err(|mut error| {
        if let Some(url) = error.url_mut() {
            url.set_query(None);
        }
        error
    })
}

/// Sends a request and reads the response. Credentials are removed from the body of an error.
///
/// # Errors
/// A message for users: there is no response, or it is larger than `bytes_max`.
pub async fn send(
    request: reqwest::RequestBuilder,
    bytes_max: usize,
) -> Result<BufferedResponse, String> {
    let mut credentials = SentCredentials::default();
    let mut response = execute(request, &mut credentials).await.map_err(|error| causes(&error))?;
    let status = response.status().as_u16();
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(|error| causes(&error))? {
        if body.len() + chunk.len() > bytes_max {
            return Err(format!("the response is larger than {bytes_max} bytes"));
        }
        body.extend_from_slice(&chunk);
    }
    if !response.status().is_success() {
        body.truncate(ERROR_BYTES_MAX);
        let redacted = credentials.redact(&String::from_utf8_lossy(&body));
        body = redacted.into_bytes();
    }
    Ok(BufferedResponse { status, headers: std::mem::take(response.headers_mut()), body })
}

/// An error with its causes, which reqwest's own message omits.
pub fn causes(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(cause) = source {
        text = format!("{text}: {cause}");
        source = cause.source();
    }
    text
}
