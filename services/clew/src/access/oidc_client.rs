//! Clew as a client of the identity provider: OpenID Connect's authorization code flow with PKCE.

use std::borrow::Cow;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use axum::http::{Response, StatusCode};
use clew_access::{discovery_url, parse_metadata};
use clew_api::login::LoginGrant;
use clew_client::http::{LazyClient, causes, send};
use clew_config::ConfigError;
use clew_runtime::Clock;
use clew_wiring::{AccessConfig, SignInConfig};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use oauth2::basic::{
    BasicErrorResponse, BasicRevocationErrorResponse, BasicTokenIntrospectionResponse,
    BasicTokenType,
};
use oauth2::{
    AuthUrl, AuthorizationCode, ClientId, ClientSecret, CsrfToken, EndpointMaybeSet,
    EndpointNotSet, EndpointSet, HttpRequest, HttpResponse, PkceCodeVerifier, RedirectUrl,
    RefreshToken, RequestTokenError, RevocationUrl, Scope, StandardRevocableToken,
    StandardTokenResponse, TokenResponse as _, TokenUrl,
};
use reqwest::Url;
use serde::{Deserialize, Serialize};
use tokio::sync::{OnceCell, Semaphore};

use super::keys::{is_loopback, parse_secure_url};
use crate::http_client::FileFetcher;

const USUAL_SCOPES: [&str; 3] = ["email", "profile", "offline_access"];

/// Anybody can make Clew call the provider, so these calls are limited.
const CALLS_MAX: usize = 64;
const CALL_TIMEOUT: Duration = Duration::from_secs(10);
const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// A status with a message for the user.
pub(super) type SignInError = (StatusCode, String);

/// What OpenID Connect adds to the tokens of OAuth.
#[derive(Debug, Serialize, Deserialize)]
struct IdTokenField {
    id_token: Option<String>,
}

impl oauth2::ExtraTokenFields for IdTokenField {}

type OAuthClient = oauth2::Client<
    BasicErrorResponse,
    StandardTokenResponse<IdTokenField, BasicTokenType>,
    BasicTokenIntrospectionResponse,
    StandardRevocableToken,
    BasicRevocationErrorResponse,
    EndpointSet,
    EndpointNotSet,
    EndpointNotSet,
    EndpointMaybeSet,
    EndpointSet,
>;

pub(super) struct OidcClient {
    config: SignInConfig,
    issuer: String,
    discovery: Url,
    /// With the scopes to ask for.
    discovered: OnceCell<(OAuthClient, Vec<String>)>,
    fetcher: Arc<dyn FileFetcher>,
    http: LazyClient,
    calls: Semaphore,
    clock: Clock,
}

impl OidcClient {
    /// `None` if sign-in is off.
    pub(super) fn new(
        AccessConfig { jwt, sign_in, .. }: &AccessConfig,
        fetcher: Arc<dyn FileFetcher>,
        clock: &Clock,
    ) -> Result<Option<OidcClient>, ConfigError> {
        if sign_in.client_id.is_empty() {
            return Ok(None);
        }
        let discovery = parse_secure_url(&discovery_url(&jwt.issuer), true)
            .map_err(|message| ConfigError::Key { key: "access.jwt.issuer".to_owned(), message })?;
        Ok(Some(OidcClient {
            config: sign_in.clone(),
            issuer: jwt.issuer.clone(),
            discovery,
            discovered: OnceCell::new(),
            fetcher,
            http: LazyClient::default(),
            calls: Semaphore::new(CALLS_MAX),
            clock: clock.clone(),
        }))
    }

    /// The page of the provider at which a user signs in.
    pub(super) async fn authorization_url(
        &self,
        callback: Url,
        state: String,
        challenge: &str,
    ) -> Result<Url, SignInError> {
        let (client, scopes) = self.discover().await?;
        let request = client
            .authorize_url(|| CsrfToken::new(state))
            .set_redirect_uri(Cow::Owned(RedirectUrl::from_url(callback)))
            .add_scopes(scopes.iter().cloned().map(Scope::new))
            // `set_pkce_challenge` needs the verifier, which `clew login` keeps to itself.
            .add_extra_param("code_challenge", challenge)
            .add_extra_param("code_challenge_method", "S256");
        Ok(request.url().0)
    }

    /// Returns an ID token, which is not verified yet, and the refresh token if there is one.
    pub(super) async fn exchange(
        &self,
        grant: LoginGrant,
        callback: Url,
    ) -> Result<(String, Option<String>), SignInError> {
        let (client, _) = self.discover().await?;
        let (response, earlier) = match grant {
            LoginGrant::Code { code, code_verifier } => {
                let request = client
                    .exchange_code(AuthorizationCode::new(code))
                    .set_pkce_verifier(PkceCodeVerifier::new(code_verifier))
                    .set_redirect_uri(Cow::Owned(RedirectUrl::from_url(callback)));
                (self.limit(request.request_async(self).boxed()).await?, None)
            }
            LoginGrant::Refresh { refresh_token } => {
                let token = RefreshToken::new(refresh_token);
                let request = client.exchange_refresh_token(&token);
                (self.limit(request.request_async(self).boxed()).await?, Some(token))
            }
        };
        let refused = |why| (StatusCode::UNAUTHORIZED, format!("the identity provider {why}"));
        let response = response.map_err(|error| match error {
            RequestTokenError::ServerResponse(error) => refused(format!("refuses: {error}")),
            other => unavailable(&causes(&other)),
        })?;
        let id_token = response.extra_fields().id_token.clone();
        // Not all providers replace a refresh token when it is used.
        let refresh_token = response.refresh_token().cloned().or(earlier);
        let id_token = id_token.ok_or_else(|| refused("sent no ID token".to_owned()))?;
        Ok((id_token, refresh_token.map(RefreshToken::into_secret)))
    }

    /// Does nothing unless the provider has an endpoint for this, with HTTPS as RFC 7009 requires.
    pub(super) async fn revoke(&self, refresh_token: String) -> Result<(), SignInError> {
        let (client, _) = self.discover().await?;
        let token = RefreshToken::new(refresh_token).into();
        let Ok(request) = client.revoke_token(token) else { return Ok(()) };
        self.limit(request.request_async(self).boxed())
            .await?
            .map_err(|of| unavailable(&causes(&of)))
    }

    async fn discover(&self) -> Result<&(OAuthClient, Vec<String>), SignInError> {
        let discovery = self.discovered.get_or_try_init(|| async {
            let metadata = parse_metadata(&self.fetcher.get(&self.discovery).await?, &self.issuer)?;
            let parse = |url: Option<String>| {
                let url = url.ok_or("it has no endpoints for authorization and tokens")?;
                parse_secure_url(&url, is_loopback(&self.discovery))
            };
            let SignInConfig { client_id, client_secret, scopes } = &self.config;
            let revocation = parse(metadata.revocation_endpoint).ok();
            let mut client = oauth2::Client::new(ClientId::new(client_id.clone()))
                .set_auth_uri(AuthUrl::from_url(parse(metadata.authorization_endpoint)?))
                .set_token_uri(TokenUrl::from_url(parse(metadata.token_endpoint)?))
                .set_revocation_url_option(revocation.map(RevocationUrl::from_url));
            if !client_secret.reveal().is_empty() {
                client = client.set_client_secret(ClientSecret::new(client_secret.reveal().into()));
            }
            let mut usual = Vec::from(USUAL_SCOPES.map(str::to_owned));
            usual
                .retain(|of| metadata.scopes_supported.as_ref().is_none_or(|all| all.contains(of)));
            let mut scopes = if scopes.is_empty() { usual } else { scopes.clone() };
            scopes.retain(|scope| scope != "openid");
            scopes.insert(0, "openid".to_owned());
            Ok::<_, String>((client, scopes))
        });
        self.limit(discovery.boxed()).await?.map_err(|error| unavailable(&error))
    }

    async fn limit<T>(&self, call: BoxFuture<'_, T>) -> Result<T, SignInError> {
        let busy = (StatusCode::TOO_MANY_REQUESTS, "too many sign-ins at once: try again".into());
        let _permit = self.calls.try_acquire().map_err(|_| busy)?;
        let response = self.clock.timeout(CALL_TIMEOUT, call).await;
        response.ok_or_else(|| unavailable("it does not respond"))
    }

    async fn post(&self, request: HttpRequest) -> io::Result<HttpResponse> {
        let (client, (head, body)) = (self.http.get().await, request.into_parts());
        let request = client.map_err(io::Error::other)?.post(head.uri.to_string());
        let sent = send(request.headers(head.headers).body(body), RESPONSE_BYTES_MAX).await;
        let sent = sent.map_err(io::Error::other)?;
        // A provider that is down has not refused anybody.
        if sent.status >= 500 || sent.status == 429 {
            return Err(io::Error::other(format!("status {}", sent.status)));
        }
        Response::builder().status(sent.status).body(sent.body).map_err(io::Error::other)
    }
}

impl<'a> oauth2::AsyncHttpClient<'a> for OidcClient {
    type Error = io::Error;
    type Future = BoxFuture<'a, io::Result<HttpResponse>>;

    fn call(&'a self, request: HttpRequest) -> Self::Future {
        self.post(request).boxed()
    }
}

fn unavailable(reason: &str) -> SignInError {
    (StatusCode::SERVICE_UNAVAILABLE, format!("cannot use the identity provider: {reason}"))
}
