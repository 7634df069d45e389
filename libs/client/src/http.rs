//! HTTP and HTTPS requests. Certificates are checked with the CAs of the operating system, or those
//! in the file `SSL_CERT_FILE`.

use std::path::Path;

use reqwest::header::HeaderMap;
use reqwest::redirect::Policy;
use reqwest::{Client, Identity};
use tokio::sync::OnceCell;

/// Builds a client, which reuses its connections. `certificate` is a PEM file with a client
/// certificate and its key.
///
/// # Errors
/// A message for users.
pub fn build_client(redirects: Policy, certificate: Option<&Path>) -> Result<Client, String> {
    let mut builder = Client::builder().redirect(redirects);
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
pub struct LazyClient(OnceCell<Client>);

impl LazyClient {
    /// # Errors
    /// A message for the operator, if the client cannot be built.
    pub async fn get(&self) -> Result<&Client, String> {
        self.0.get_or_try_init(async || build_client(Policy::none(), None)).await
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

/// Sends a request and reads the response.
///
/// # Errors
/// A message for users: there is no response, or it is larger than `bytes_max`.
pub async fn send(
    request: reqwest::RequestBuilder,
    bytes_max: usize,
) -> Result<BufferedResponse, String> {
    let mut response = request.send().await.map_err(|error| causes(&error))?;
    let status = response.status().as_u16();
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(|error| causes(&error))? {
        if body.len() + chunk.len() > bytes_max {
            return Err(format!("the response is larger than {bytes_max} bytes"));
        }
        body.extend_from_slice(&chunk);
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
