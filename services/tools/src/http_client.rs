//! HTTP and HTTPS requests from the command line to a cluster's public ports. Certificates are
//! checked with the CAs of the operating system, or those in the file `SSL_CERT_FILE`.

use reqwest::{Client, Identity, Method, Url};

use crate::cli::{CallerArgs, LoginArgs};

/// A response.
pub struct ApiResponse {
    pub status: u16,
    pub body: Vec<u8>,
}

impl ApiResponse {
    /// The body as text.
    pub(crate) fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).trim().to_owned()
    }

    /// Describes an error response, with a hint if the request needs a tenant or a token.
    pub(crate) fn describe_error(&self, caller: &CallerArgs) -> String {
        let text = self.text();
        let hint = match (self.status, text == "no org id") {
            (401, true) if caller.tenant.is_none() => ": select a tenant with --tenant",
            (401, false) if caller.login.token.is_none() => ": set --token or CLEW_TOKEN",
            _ => "",
        };
        format!("{}: {text}{hint}", self.status)
    }
}

/// A client that reuses its connections.
///
/// # Errors
/// A message for users.
pub(crate) fn client(login: &LoginArgs) -> Result<Client, String> {
    let mut builder = Client::builder();
    if let Some(path) = &login.certificate {
        let wrong =
            |error: &dyn std::error::Error| format!("{}: {}", path.display(), causes(error));
        let pem = std::fs::read(path).map_err(|error| wrong(&error))?;
        builder = builder.identity(Identity::from_pem(&pem).map_err(|error| wrong(&error))?);
    }
    builder.build().map_err(|error| causes(&error))
}

/// Parses an address that was given with the option `flag`.
///
/// # Errors
/// A message for users.
pub(crate) fn url(flag: &str, text: &str) -> Result<Url, String> {
    let parsed = Url::parse(text).map_err(|error| format!("{flag}: {text:?}: {error}"))?;
    if !matches!(parsed.scheme(), "http" | "https") {
        return Err(format!("{flag}: {text:?} is not an http:// or https:// address"));
    }
    Ok(parsed)
}

/// Appends a path to an address, which may have a prefix.
pub(crate) fn join_path(base: &Url, path: &str, parameters: &[(&str, &str)]) -> Url {
    let mut url = base.clone();
    url.set_path(&format!("{}{path}", base.path().trim_end_matches('/')));
    if !parameters.is_empty() {
        url.query_pairs_mut().extend_pairs(parameters);
    }
    url
}

/// Sends a request without a body.
///
/// # Errors
/// A message for users: there is no response, or it is larger than `bytes_max`.
pub(crate) async fn send_request(
    method: Method,
    url: Url,
    caller: &CallerArgs,
    bytes_max: usize,
) -> Result<ApiResponse, String> {
    let request = client(&caller.login)?.request(method, url);
    send(with_credentials(request, caller), bytes_max).await
}

/// Adds the tenant header and the token to a request.
pub(crate) fn with_credentials(
    request: reqwest::RequestBuilder,
    caller: &CallerArgs,
) -> reqwest::RequestBuilder {
    let request = match &caller.tenant {
        Some(tenant) => request.header("x-scope-orgid", tenant),
        None => request,
    };
    // A variable that comes from a file may end with a new line.
    match caller.login.token.as_ref().map(|token| token.reveal().trim()) {
        Some(token) if !token.is_empty() => request.bearer_auth(token),
        _ => request,
    }
}

/// Sends a request and reads the response.
///
/// # Errors
/// A message for users: there is no response, or it is larger than `bytes_max`.
pub async fn send(
    request: reqwest::RequestBuilder,
    bytes_max: usize,
) -> Result<ApiResponse, String> {
    let mut response = request.send().await.map_err(|error| causes(&error))?;
    let status = response.status().as_u16();
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(|error| causes(&error))? {
        if body.len() + chunk.len() > bytes_max {
            return Err(format!("the response is larger than {bytes_max} bytes"));
        }
        body.extend_from_slice(&chunk);
    }
    Ok(ApiResponse { status, body })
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_401_hints_at_the_missing_tenant_or_token() {
        let response = |body: &str| ApiResponse { status: 401, body: body.as_bytes().to_vec() };
        let mut caller = CallerArgs::default();
        let tenant = "401: no org id: select a tenant with --tenant";
        assert_eq!(response("no org id\n").describe_error(&caller), tenant);
        assert_eq!(response("no\n").describe_error(&caller), "401: no: set --token or CLEW_TOKEN");
        caller.tenant = Some("a".to_owned());
        caller.login.token = Some("t".to_owned().into());
        assert_eq!(response("no org id\n").describe_error(&caller), "401: no org id");
        assert_eq!(response("no\n").describe_error(&caller), "401: no");
    }

    #[test]
    fn paths_are_put_behind_a_prefix() {
        let base = Url::parse("https://traces.example/tempo/").unwrap();
        let url = join_path(&base, "/api/search", &[("q", "{ a = \"b\" }")]);
        assert_eq!(url.as_str(), "https://traces.example/tempo/api/search?q=%7B+a+%3D+%22b%22+%7D");
    }

    #[test]
    fn invalid_urls_are_refused() {
        for wrong in ["", "localhost:4318", "ftp://a", "/v1/traces"] {
            assert!(url("--url", wrong).unwrap_err().starts_with("--url"), "{wrong}");
        }
        assert!(url("--url", "https://a/b").is_ok());
    }
}
