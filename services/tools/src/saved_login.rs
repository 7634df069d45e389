//! The tokens that `clew login` has saved for a server. They are only ever sent to that server.

use std::fs::{DirBuilder, File, TryLockError};
use std::io::Write as _;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::PathBuf;
use std::time::Duration;

use clew_api::login::{LoginGrant, LoginTokens, TOKEN_PATH};
use clew_client::http::{BufferedResponse, send};
use clew_runtime::Clock;
use reqwest::{Client, Method, RequestBuilder, Url};

use crate::api_client::join_path;
use crate::cli::LoginArgs;
use crate::terminal::{escape, print_note};

/// A token is renewed this long before it expires.
const RENEWAL_SECONDS: u64 = 30;
const TIMEOUT: Duration = Duration::from_secs(30);
const LOCK_INTERVAL: Duration = Duration::from_millis(50);
const RESPONSE_BYTES_MAX: usize = 1 << 20;

pub(crate) struct SavedLogin {
    client: Client,
    server: Url,
    directory: PathBuf,
    file: PathBuf,
}

impl SavedLogin {
    pub(crate) fn new(client: &Client, server: &Url) -> Result<SavedLogin, String> {
        let config = std::env::var_os("XDG_CONFIG_HOME").map(PathBuf::from);
        let config = config.filter(|path| path.is_absolute());
        let config = config.or_else(|| Some(std::env::home_dir()?.join(".config")));
        let directory = config.ok_or("there is no home directory")?.join("clew/logins");
        let address = server.origin().ascii_serialization() + server.path().trim_end_matches('/');
        let file = directory.join(address.replace('%', "%25").replace('/', "%2F") + ".json");
        Ok(SavedLogin { client: client.clone(), server: server.clone(), directory, file })
    }

    /// `None` if the user has given other credentials.
    pub(crate) fn unless_given(client: &Client, server: &Url, given: &LoginArgs) -> Option<Self> {
        let has_token = given.token.as_ref().is_some_and(|token| !token.reveal().trim().is_empty());
        let is_given = has_token || !server.username().is_empty() || server.password().is_some();
        SavedLogin::new(client, server).ok().filter(|_| !is_given)
    }

    pub(crate) fn read(&self) -> Option<LoginTokens> {
        serde_json::from_slice(&std::fs::read(&self.file).ok()?).ok()
    }

    pub(crate) fn remove(&self) -> Result<(), String> {
        std::fs::remove_file(&self.file).map_err(|error| self.with_path(&error))
    }

    /// Adds the saved ID token to a request, if there is one.
    pub(crate) async fn authorize(login: Option<&Self>, request: RequestBuilder) -> RequestBuilder {
        let Some((login, mut tokens)) = login.and_then(|of| Some((of, of.read()?))) else {
            return request;
        };
        if is_due(&tokens) {
            match login.renew().await {
                Ok(renewed) => tokens = renewed,
                Err(error) => print_note(&format!("cannot renew the sign-in: {error}")),
            }
        }
        request.bearer_auth(tokens.id_token)
    }

    /// One command at a time, because a provider may end a session whose refresh token is used twice.
    async fn renew(&self) -> Result<LoginTokens, String> {
        let lock = File::open(&self.directory).map_err(|error| self.with_path(&error))?;
        while matches!(lock.try_lock(), Err(TryLockError::WouldBlock)) {
            Clock::system().sleep(LOCK_INTERVAL).await;
        }
        let tokens = self.read().ok_or("run `clew login`")?;
        match tokens.refresh_token.clone().filter(|_| is_due(&tokens)) {
            Some(refresh_token) => self.exchange(&LoginGrant::Refresh { refresh_token }).await,
            None => Ok(tokens),
        }
    }

    /// Gets tokens from the server, and saves them where only this user can read them.
    pub(crate) async fn exchange(&self, grant: &LoginGrant) -> Result<LoginTokens, String> {
        let BufferedResponse { body, .. } = self.call(Method::POST, grant).await?;
        let tokens = serde_json::from_slice(&body).map_err(|_| "the server sent no tokens")?;
        let save = || {
            DirBuilder::new().recursive(true).mode(0o700).create(&self.directory)?;
            let mut file = tempfile::NamedTempFile::new_in(&self.directory)?;
            file.write_all(&body)?;
            Ok(file.persist(&self.file)?)
        };
        save().map(|_| tokens).map_err(|error| self.with_path(&error))
    }

    pub(crate) async fn call(
        &self,
        method: Method,
        grant: &LoginGrant,
    ) -> Result<BufferedResponse, String> {
        let request = self.client.request(method, join_path(&self.server, TOKEN_PATH, &[]));
        let request = request.body(serde_json::json!(grant).to_string()).timeout(TIMEOUT);
        match send(request, RESPONSE_BYTES_MAX).await? {
            response @ BufferedResponse { status: 200 | 204, .. } => Ok(response),
            response => Err(format!("{}: {}", response.status, escape(&response.text()))),
        }
    }

    fn with_path(&self, error: &std::io::Error) -> String {
        format!("{}: {error}", self.file.display())
    }
}

fn is_due(tokens: &LoginTokens) -> bool {
    tokens.expires <= Clock::system().now_unix().as_seconds() + RENEWAL_SECONDS
}
