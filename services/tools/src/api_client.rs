//! Requests from the command line to the public ports of a cluster. Errors are messages for users.

use clew_api::link::UiAddress;
use clew_client::http::{self, BufferedResponse};
use clew_client::port::RequiredPort;
use clew_model::TENANT_HEADER;
use reqwest::redirect::Policy;
use reqwest::{Client, Method, RequestBuilder, Url};
use serde::de::DeserializeOwned;

use crate::address::without_credentials;
use crate::cli::{ApiArgs, CallerArgs, LoginArgs};
use crate::saved_login::SavedLogin;
use crate::terminal::{escape, escape_lines};

/// Maximum size of a response, in bytes.
const RESPONSE_BYTES_MAX: usize = 1 << 30;

/// A client of the query API.
pub(crate) struct ApiClient<'a> {
    client: Client,
    base: Url,
    args: &'a ApiArgs,
    login: Option<SavedLogin>,
}

impl<'a> ApiClient<'a> {
    pub(crate) fn new(args: &'a ApiArgs) -> Result<Self, String> {
        let (base, client) = (args.server.parse()?, client(&args.caller.login)?);
        let login = SavedLogin::unless_given(&client, &base, &args.caller.login);
        Ok(ApiClient { client, base, args, login })
    }

    /// A request with the caller's tenant and token.
    pub(crate) fn request(
        &self,
        method: Method,
        path: &str,
        parameters: &[(impl AsRef<str>, impl AsRef<str>)],
    ) -> RequestBuilder {
        let pairs =
            Vec::from_iter(parameters.iter().map(|(name, value)| (name.as_ref(), value.as_ref())));
        let request = self.client.request(method, join_path(&self.base, path, &pairs));
        with_credentials(request, &self.args.caller)
    }

    /// Adds the token of `clew login`. [`ApiClient::send`] does this itself.
    pub(crate) async fn authorize(&self, request: RequestBuilder) -> RequestBuilder {
        Box::pin(SavedLogin::authorize(self.login.as_ref(), request)).await
    }

    /// The response with any status, unless it is from another port.
    pub(crate) async fn send(&self, request: RequestBuilder) -> Result<BufferedResponse, String> {
        let response = http::send(self.authorize(request).await, RESPONSE_BYTES_MAX).await;
        let response = response.map_err(|error| self.with_address(&error))?;
        RequiredPort::API.check(&response.headers).map_err(|error| self.with_address(&error))?;
        Ok(response)
    }

    /// The JSON of a successful response.
    pub(crate) fn decode<T: DeserializeOwned>(
        &self,
        response: &BufferedResponse,
    ) -> Result<T, String> {
        let decoded = match response.status {
            200 => {
                serde_json::from_slice(&response.body).map_err(|error| unexpected_response(&error))
            }
            status => Err(describe_error(status, &response.text(), &self.args.caller)),
        };
        decoded.map_err(|error| self.with_address(&error))
    }

    pub(crate) async fn fetch<T: DeserializeOwned>(
        &self,
        request: RequestBuilder,
    ) -> Result<T, String> {
        self.decode(&self.send(request).await?)
    }

    /// The body of a successful response, which may be empty.
    pub(crate) async fn fetch_text(&self, request: RequestBuilder) -> Result<String, String> {
        let response = self.send(request).await?;
        match response.status {
            200 | 204 => Ok(String::from_utf8_lossy(&response.body).into_owned()),
            status => {
                Err(self.with_address(&describe_error(status, &response.text(), &self.args.caller)))
            }
        }
    }

    pub(crate) fn with_address(&self, error: &str) -> String {
        format!("{}: {error}", without_credentials(&self.base).as_str().trim_end_matches('/'))
    }
}

/// For a request without parameters.
pub(crate) const NO_PARAMETERS: &[(&str, &str)] = &[];

pub(crate) fn unexpected_response(cause: &dyn std::fmt::Display) -> String {
    escape(&format!("unexpected response: {cause}; {}", RequiredPort::API.advice()))
}

/// Describes an error response, with a hint if the request needs a tenant or a token.
pub(crate) fn describe_error(status: u16, text: &str, caller: &CallerArgs) -> String {
    let hint = match (status, text == "no org id") {
        (401, true) if caller.tenant.is_none() => ": select a tenant with --tenant or CLEW_TENANT",
        (401, false) if caller.login.token.is_none() => {
            ": set --token or CLEW_TOKEN, or run `clew login`"
        }
        _ => "",
    };
    format!("{status}: {}{hint}", escape_lines(text))
}

pub(crate) fn client(login: &LoginArgs) -> Result<Client, String> {
    http::build_client(
        Policy::default(),
        http::ProxyPolicy::FromEnvironment,
        login.certificate.as_deref(),
    )
}

/// The address of a page of the web UI, for the caller's tenant.
pub(crate) fn ui_link(api: &ApiArgs, page: &str, parameters: &[(&str, &str)]) -> String {
    // Links are shared, so they have no credentials.
    let Ok(mut url) = api.server.parse().map(|url| without_credentials(&url)) else {
        return String::new();
    };
    url.set_query(None);
    url.set_fragment(None);
    UiAddress { url: url.into(), tenant: api.caller.tenant.clone() }.page(page, parameters)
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

/// Adds the tenant header and the token to a request.
pub(crate) fn with_credentials(request: RequestBuilder, caller: &CallerArgs) -> RequestBuilder {
    let request = match &caller.tenant {
        Some(tenant) => request.header(TENANT_HEADER, tenant),
        None => request,
    };
    // A variable that comes from a file may end with a new line.
    match caller.login.token.as_ref().map(|token| token.reveal().trim()) {
        Some(token) if !token.is_empty() => request.bearer_auth(token),
        _ => request,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_401_hints_at_the_missing_tenant_or_token() {
        let mut caller = CallerArgs::default();
        let tenant = "401: no org id: select a tenant with --tenant or CLEW_TENANT";
        assert_eq!(describe_error(401, "no org id", &caller), tenant);
        assert_eq!(
            describe_error(401, "no", &caller),
            "401: no: set --token or CLEW_TOKEN, or run `clew login`"
        );
        caller.tenant = Some("a".to_owned());
        caller.login.token = Some("t".to_owned().into());
        assert_eq!(describe_error(401, "no org id", &caller), "401: no org id");
        assert_eq!(describe_error(401, "no", &caller), "401: no");
    }

    #[test]
    fn paths_are_put_behind_a_prefix() {
        let base = Url::parse("https://traces.example/tempo/").unwrap();
        let url = join_path(&base, "/api/search", &[("q", "{ a = \"b\" }")]);
        assert_eq!(url.as_str(), "https://traces.example/tempo/api/search?q=%7B+a+%3D+%22b%22+%7D");
    }
}
