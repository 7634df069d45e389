//! A small HTTP/1.1 client with a connection pool and a limit on the response size.

use bytes::Bytes;
use http::{Request, Response, Uri};
use http_body_util::{BodyExt, Full, Limited};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;

use crate::error::LoadtestError;

const RESPONSE_BYTES_MAX: usize = 1 << 30;

/// A client for one server.
#[derive(Clone)]
pub(super) struct TargetHttpClient {
    client: Client<HttpConnector, Full<Bytes>>,
    base: String,
}

impl TargetHttpClient {
    /// A client for `http://host:port` with an optional path.
    pub(super) fn new(base: &str) -> Result<TargetHttpClient, LoadtestError> {
        let base = base.trim_end_matches('/').to_owned();
        let uri: Uri = base.parse().map_err(|error| LoadtestError::address(&base, error))?;
        if uri.scheme_str() != Some("http") || uri.authority().is_none() {
            return Err(LoadtestError::address(&base, "use the form http://host:port"));
        }
        let mut connector = HttpConnector::new();
        connector.set_nodelay(true);
        let client = Client::builder(TokioExecutor::new()).build(connector);
        Ok(TargetHttpClient { client, base })
    }

    /// The address of `path` on this server.
    pub(super) fn uri(&self, path: &str) -> String {
        format!("{}{path}", self.base)
    }

    /// Sends a request and reads the whole response. The error is a message for the report.
    pub(super) async fn send(
        &self,
        method: http::Method,
        path: &str,
        headers: impl Iterator<Item = (String, String)>,
        body: Bytes,
    ) -> Result<Response<Bytes>, String> {
        let mut request = Request::builder().method(method).uri(self.uri(path));
        for (name, value) in headers {
            request = request.header(name, value);
        }
        let request = request.body(Full::new(body)).map_err(|error| error.to_string())?;
        let response = self.client.request(request).await.map_err(|error| describe(&error))?;
        let (head, body) = response.into_parts();
        let body = Limited::new(body, RESPONSE_BYTES_MAX).collect().await;
        Ok(Response::from_parts(head, body.map_err(|error| error.to_string())?.to_bytes()))
    }
}

/// Formats an error with its causes, because hyper's own message says little.
fn describe(error: &dyn std::error::Error) -> String {
    match error.source() {
        Some(cause) => format!("{error}: {}", describe(cause)),
        None => error.to_string(),
    }
}
