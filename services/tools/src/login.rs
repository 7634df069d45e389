//! `clew login` and `clew logout`: sign in with a browser, through the server's identity provider.

use std::collections::HashMap;
use std::net::Ipv4Addr;
use std::process::{Command, Stdio};
use std::time::Duration;

use axum::extract::Query;
use axum::http::StatusCode;
use clew_api::login::{LOGIN_PATH, LoginGrant};
use clew_client::http::{ProxyPolicy, build_client, send};
use clew_runtime::{Clock, Rng};
use oauth2::{PkceCodeChallenge, PkceCodeVerifier};
use reqwest::redirect::Policy;
use reqwest::{Client, Method, Url};
use tokio::net::TcpListener;

use crate::address::without_credentials;
use crate::api_client::join_path;
use crate::cli::{SignInArgs, SignOutArgs};
use crate::saved_login::SavedLogin;
use crate::terminal::{escape, print_note};

/// How long the user may take in the browser.
const TIMEOUT: Duration = Duration::from_secs(600);

/// How long the command stays after that, so that the browser gets its response.
const RESPONSE_TIME: Duration = Duration::from_millis(300);

fn connect(args: &SignOutArgs) -> Result<(Client, Url), String> {
    args.server.note_inherited();
    let certificate = args.certificate.as_deref();
    let client = build_client(Policy::none(), ProxyPolicy::FromEnvironment, certificate)?;
    Ok((client, without_credentials(&args.server.parse()?)))
}

/// Runs `clew login`, and returns what to print.
pub async fn sign_in(args: SignInArgs) -> Result<String, String> {
    let (client, server) = connect(&args.connection)?;
    let login = SavedLogin::new(&client, &server)?;
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, args.port)).await;
    let listener = listener.map_err(|error| format!("port {}: {error}", args.port))?;
    let port = listener.local_addr().map_err(|error| error.to_string())?.port();
    let rng = Rng::from_os();
    let random = || [(); 4].map(|()| format!("{:016x}", rng.next_u64())).concat();
    let (state, verifier) = (format!("{port}.{}", random()), PkceCodeVerifier::new(random()));
    let challenge = PkceCodeChallenge::from_code_verifier_sha256(&verifier);
    let parameters = [("state", &*state), ("code_challenge", challenge.as_str())];
    let page = join_path(&server, LOGIN_PATH, &parameters);
    // Otherwise only the browser would show that the server has no sign-in, and this would wait.
    let trial = send(client.get(page.clone()), 1 << 20).await?;
    if trial.status != StatusCode::SEE_OTHER {
        return Err(format!("{server}: {}: {}", trial.status, escape(&trial.text())));
    }
    print_note(&format!("to sign in, open {page}"));
    if !args.no_browser {
        let opener = if cfg!(target_os = "macos") { "open" } else { "xdg-open" };
        // If there is no such program, the user has the address.
        let mut open = Command::new(opener);
        open.arg(page.as_str()).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        let _ = open.spawn();
    }
    let code = Clock::system().timeout(TIMEOUT, receive_code(listener, state)).await;
    let code = code.ok_or("nobody has signed in within ten minutes")??;
    let grant = LoginGrant::Code { code, code_verifier: verifier.into_secret() };
    Ok(format!("Signed in to {server} as {}.\n", escape(&login.exchange(&grant).await?.user)))
}

/// Waits until the browser brings the provider's answer.
async fn receive_code(listener: TcpListener, state: String) -> Result<String, String> {
    let (sender, mut answers) = tokio::sync::mpsc::channel(1);
    let receive = async move |Query(mut query): Query<HashMap<String, String>>| {
        if query.get("state") != Some(&state) {
            return (StatusCode::BAD_REQUEST, "The command waits for another sign-in.");
        }
        let error = query.remove("error_description").or(query.remove("error")).unwrap_or_default();
        let refusal = format!("the identity provider refuses: {}", escape(&error));
        let _ = sender.try_send(query.remove("code").ok_or(refusal));
        (StatusCode::OK, "You can close this tab, and return to the terminal.")
    };
    let router = axum::Router::new().route("/", axum::routing::get(receive));
    let answered = async {
        let answer = answers.recv().await;
        Clock::system().sleep(RESPONSE_TIME).await;
        answer
    };
    let answer = tokio::select! {
        _ = axum::serve(listener, router).into_future() => None,
        answer = answered => answer,
    };
    answer.ok_or("cannot wait for the browser")?
}

/// Runs `clew logout`, and returns what to print.
pub async fn sign_out(args: SignOutArgs) -> Result<String, String> {
    let (client, server) = connect(&args)?;
    let login = SavedLogin::new(&client, &server)?;
    let Some(tokens) = login.read() else { return Ok(format!("Not signed in to {server}.\n")) };
    login.remove()?;
    if let Some(refresh_token) = tokens.refresh_token
        && let Err(error) = login.call(Method::DELETE, &LoginGrant::Refresh { refresh_token }).await
    {
        print_note(&format!("warning: cannot revoke the sign-in at the provider: {error}"));
    }
    Ok(format!("Signed out of {server}.\n"))
}
