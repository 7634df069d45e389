//! The routes by which browsers and `clew login` sign in.
//!
//! Both go through the same callback, so that the provider needs one client with one redirect URI.
//! The command begins its `state` with a port, to which the callback passes the code on. The code is
//! useless without the PKCE verifier, which stays in the command or in a cookie of the browser.

use std::collections::HashMap;
use std::time::Duration;

use axum::Extension;
use axum::body::{Body, to_bytes};
use axum::http::header::{AUTHORIZATION, CACHE_CONTROL, X_CONTENT_TYPE_OPTIONS};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, Method, StatusCode};
use axum::response::{AppendHeaders, IntoResponse as _, Redirect, Response};
use axum::routing::{MethodFilter, MethodRouter, on};
use clew_access::{AccessRequirement, Route};
use clew_api::login::{CALLBACK_PATH, LOGIN_PATH, LoginGrant, LoginTokens, TOKEN_PATH};
use clew_querier::api_base_url;
use oauth2::{PkceCodeChallenge, PkceCodeVerifier};
use reqwest::Url;

use super::audit::{self, peer_address};
use super::cookies::{ID_TOKEN, read_cookie, write_cookie};
use super::oidc_client::{OidcClient, SignInError};
use super::{AccessControl, AccessGuard};
use crate::status::json_response;

const REFRESH_TOKEN: &str = "clew_refresh";

/// How long a user may take at the provider.
const LOGIN_SECONDS: u32 = 900;

const BODY_BYTES_MAX: usize = 64 << 10;
const BODY_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) fn routes<S: Clone + Send + Sync + 'static>() -> [Route<MethodRouter<S>>; 3] {
    let changes = MethodFilter::POST.or(MethodFilter::DELETE);
    let all = changes.or(MethodFilter::GET);
    [(LOGIN_PATH, all), (CALLBACK_PATH, MethodFilter::GET), (TOKEN_PATH, changes)].map(
        |(path, methods)| {
            let handler = move |Extension(AccessControl(guard)), head: Parts, body: Body| async move {
                let headers = [(CACHE_CONTROL, "no-store"), (X_CONTENT_TYPE_OPTIONS, "nosniff")];
                (headers, Box::pin(respond(&guard, path, &head, body)).await)
            };
            Route::new(path, AccessRequirement::Nothing, on(methods, handler))
        },
    )
}

async fn respond(
    guard: &AccessGuard,
    path: &str,
    head: &Parts,
    body: Body,
) -> Result<Response, SignInError> {
    let off = "this server has no sign-in: an operator sets it up in access.sign_in";
    let client = guard.oidc.as_ref().ok_or((StatusCode::NOT_FOUND, off.to_owned()))?;
    let base = Url::parse(&(api_base_url(head, &guard.ui_url, &guard.api_prefix) + "/"));
    let base = base.map_err(|error| invalid(&format!("invalid host: {error}")))?;
    let query = form_urlencoded::parse(head.uri.query().unwrap_or_default().as_bytes());
    let request = SignInRequest { guard, client, head, base, query: query.into_owned().collect() };
    let refresh_token = read_cookie(&head.headers, REFRESH_TOKEN);
    match (path, &head.method) {
        (CALLBACK_PATH, _) => request.finish().await,
        (LOGIN_PATH, &Method::POST) => {
            let missing = (StatusCode::UNAUTHORIZED, "sign in first".to_owned());
            let grant = LoginGrant::Refresh { refresh_token: refresh_token.ok_or(missing)? };
            let cookies = request.session_cookies(Some(&request.exchange(grant).await?));
            Ok((StatusCode::NO_CONTENT, cookies).into_response())
        }
        (LOGIN_PATH, &Method::DELETE) => {
            if let Some(token) = refresh_token
                && let Err((_, error)) = client.revoke(token).await
            {
                tracing::debug!(error, "cannot revoke a refresh token");
            }
            Ok((StatusCode::NO_CONTENT, request.session_cookies(None)).into_response())
        }
        (LOGIN_PATH, _) => request.begin().await,
        (_, method) => match (method, read_grant(guard, body).await) {
            (&Method::POST, Some(grant)) => Ok(json_response(&request.exchange(grant).await?)),
            (_, Some(LoginGrant::Refresh { refresh_token })) => {
                client.revoke(refresh_token).await.map(|()| StatusCode::NO_CONTENT.into_response())
            }
            _ => Err(invalid("send JSON with code and code_verifier, or with refresh_token")),
        },
    }
}

async fn read_grant(guard: &AccessGuard, body: Body) -> Option<LoginGrant> {
    let body = guard.clock.timeout(BODY_TIMEOUT, to_bytes(body, BODY_BYTES_MAX)).await?;
    serde_json::from_slice(&body.ok()?).ok()
}

struct SignInRequest<'a> {
    guard: &'a AccessGuard,
    client: &'a OidcClient,
    head: &'a Parts,
    /// The address of the web UI, as the client knows it.
    base: Url,
    query: HashMap<String, String>,
}

impl SignInRequest<'_> {
    fn url(&self, path: &str) -> Url {
        let mut url = self.base.clone();
        url.set_path(&format!("{}{path}", self.base.path().trim_end_matches('/')));
        url
    }

    fn parameter(&self, name: &str) -> Result<&str, SignInError> {
        self.query
            .get(name)
            .map(String::as_str)
            .ok_or_else(|| invalid(&format!("{name} is missing")))
    }

    /// Sends the browser to the provider.
    async fn begin(&self) -> Result<Response, SignInError> {
        let (state, challenge, cookies) = match self.query.get("state") {
            Some(state) => {
                command_port(state).ok_or_else(|| invalid("state must begin with a port"))?;
                (state.clone(), self.parameter("code_challenge")?.to_owned(), Vec::new())
            }
            None => {
                let random = || format!("{:016x}", self.guard.rng.next_u64());
                let verifier = PkceCodeVerifier::new([(); 4].map(|()| random()).concat());
                let challenge = PkceCodeChallenge::from_code_verifier_sha256(&verifier);
                let state = random() + &random();
                let cookies = self.verifier_cookie(&state, verifier.secret());
                (state, challenge.as_str().to_owned(), cookies)
            }
        };
        let page =
            self.client.authorization_url(self.url(CALLBACK_PATH), state, &challenge).await?;
        Ok((AppendHeaders(cookies), Redirect::to(page.as_str())).into_response())
    }

    /// Receives the browser when it returns from the provider.
    async fn finish(&self) -> Result<Response, SignInError> {
        let state = self.parameter("state")?;
        if let Some(port) = command_port(state) {
            let query = self.head.uri.query().unwrap_or_default();
            return Ok(Redirect::to(&format!("http://127.0.0.1:{port}/?{query}")).into_response());
        }
        // Only the browser that began a sign-in can finish it, so nobody can slip it their own code.
        let code_verifier =
            read_cookie(&self.head.headers, &verifier_name(state)).ok_or_else(|| {
                invalid(&format!("this sign-in has expired or began elsewhere: open {}", self.base))
            })?;
        if let Ok(error) = self.parameter("error_description").or(self.parameter("error")) {
            return Err((StatusCode::FORBIDDEN, format!("the identity provider refuses: {error}")));
        }
        let code = self.parameter("code")?.to_owned();
        let tokens = self.exchange(LoginGrant::Code { code, code_verifier }).await?;
        let mut cookies = self.session_cookies(Some(&tokens));
        cookies.0.extend(self.verifier_cookie(state, ""));
        Ok((cookies, Redirect::to(self.base.as_str())).into_response())
    }

    /// Gets tokens from the provider, and checks them as any later request will.
    async fn exchange(&self, grant: LoginGrant) -> Result<LoginTokens, SignInError> {
        let is_renewal = matches!(grant, LoginGrant::Refresh { .. });
        let (id_token, refresh_token) =
            self.client.exchange(grant, self.url(CALLBACK_PATH)).await?;
        let bearer = format!("Bearer {id_token}").try_into().ok();
        let headers = HeaderMap::from_iter(bearer.map(|value| (AUTHORIZATION, value)));
        let who = self.guard.identify(&headers, &[]).await;
        let who = who.map_err(|denial| (denial.status(), denial.to_string()))?;
        if !is_renewal {
            let peer = peer_address(self.head);
            tracing::info!(target: audit::LOG_TARGET, who = who.name, peer, "a user has signed in");
        }
        let expires = who.expires.unwrap_or_default().as_seconds();
        Ok(LoginTokens { user: who.name.clone(), id_token, expires, refresh_token })
    }

    fn verifier_cookie(&self, state: &str, verifier: &str) -> Vec<(HeaderName, String)> {
        let cookie = (&*verifier_name(state), verifier);
        write_cookie(&self.head.headers, &self.url(CALLBACK_PATH), cookie, Some(LOGIN_SECONDS))
    }

    /// Without tokens, it removes the cookies.
    fn session_cookies(
        &self,
        tokens: Option<&LoginTokens>,
    ) -> AppendHeaders<Vec<(HeaderName, String)>> {
        let id = (ID_TOKEN, tokens.map_or("", |of| &of.id_token));
        let refresh = tokens.and_then(|of| of.refresh_token.as_deref()).unwrap_or_default();
        let write =
            |scope, cookie| write_cookie(&self.head.headers, &self.url(scope), cookie, None);
        AppendHeaders([write("/", id), write(LOGIN_PATH, (REFRESH_TOKEN, refresh))].concat())
    }
}

/// Each tab that signs in has a cookie of its own.
fn verifier_name(state: &str) -> String {
    format!("clew_login_{state}")
}

/// The port on which `clew login` waits, if the state is from that command.
fn command_port(state: &str) -> Option<u16> {
    state.split_once('.')?.0.parse().ok()
}

fn invalid(message: &str) -> SignInError {
    (StatusCode::BAD_REQUEST, message.to_owned())
}
