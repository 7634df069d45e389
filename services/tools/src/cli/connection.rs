//! The options that say which server a command calls, and as whom.

use std::path::PathBuf;

use clap::Args;
use clew_config::Secret;
use reqwest::Url;

use crate::address::{url, without_credentials};
use crate::terminal::{escape, print_note};

pub(super) const DEFAULT_URL: &str = "http://127.0.0.1:3200";

const URL_VARIABLE: &str = "CLEW_URL";
pub(super) const TENANT_VARIABLE: &str = "CLEW_TENANT";
const TOKEN_VARIABLE: &str = "CLEW_TOKEN";
const CERTIFICATE_VARIABLE: &str = "CLEW_CLIENT_CERT";

/// These are for commands that call a server, and not settings of one.
pub(super) const CLIENT_VARIABLES: [&str; 4] =
    [URL_VARIABLE, TENANT_VARIABLE, TOKEN_VARIABLE, CERTIFICATE_VARIABLE];

/// Hides an empty variable from clap, so that `CLEW_URL= clew …` uses the default.
pub(super) fn unless_empty(variable: &'static str) -> Option<&'static str> {
    (!has_value(variable, "")).then_some(variable)
}

pub(super) fn has_value(variable: &str, value: &str) -> bool {
    std::env::var_os(variable).is_some_and(|found| found == value)
}

/// Where the query API is.
#[derive(Debug, Clone, Args)]
pub(crate) struct ServerArgs {
    /// Address of the query API
    #[arg(long, value_name = "URL", default_value = DEFAULT_URL)]
    #[arg(env = unless_empty(URL_VARIABLE), hide_env_values = true)]
    pub(crate) url: String,
}

impl ServerArgs {
    pub(crate) fn parse(&self) -> Result<Url, String> {
        url(if has_value(URL_VARIABLE, &self.url) { URL_VARIABLE } else { "--url" }, &self.url)
    }

    /// Names the server if it comes from the environment, where it is easily forgotten.
    pub(crate) fn note_inherited(&self) {
        if has_value(URL_VARIABLE, &self.url)
            && let Ok(url) = self.parse()
        {
            print_note(&format!("using {URL_VARIABLE}={}", without_credentials(&url)));
        }
    }
}

/// How to reach the query API.
#[derive(Debug, Clone, Args)]
pub(crate) struct ApiArgs {
    #[command(flatten)]
    pub(crate) server: ServerArgs,
    #[command(flatten)]
    pub(crate) caller: CallerArgs,
}

impl ApiArgs {
    /// Like [`ServerArgs::note_inherited`], and also for the tenant.
    pub(crate) fn note_inherited(&self) {
        self.server.note_inherited();
        if let Some(tenant) = &self.caller.tenant
            && has_value(TENANT_VARIABLE, tenant)
        {
            print_note(&format!("using {TENANT_VARIABLE}={}", escape(tenant)));
        }
    }
}

/// The tenant and credentials for requests.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct CallerArgs {
    /// Tenant; needed when multitenancy is enabled
    #[arg(long, value_name = "TENANT", env = unless_empty(TENANT_VARIABLE))]
    pub(crate) tenant: Option<String>,
    #[command(flatten)]
    pub(crate) login: LoginArgs,
}

/// Credentials for a server with access control.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct LoginArgs {
    /// Token from `clew token new`, if the server has access control. Use the variable where others
    /// can see your processes
    #[arg(long, value_name = "TOKEN", env = TOKEN_VARIABLE, hide_env_values = true)]
    pub(crate) token: Option<Secret>,
    /// PEM file with a client certificate and its key, if the server requires one
    #[arg(long = "client-cert", value_name = "FILE", env = CERTIFICATE_VARIABLE)]
    pub(crate) certificate: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub struct SignInArgs {
    /// Only print the address to open
    #[arg(long)]
    pub(crate) no_browser: bool,
    /// The port of this machine to which the browser returns, for `ssh -L`; default: any free one
    #[arg(long, value_name = "PORT", default_value_t = 0, hide_default_value = true)]
    pub(crate) port: u16,
    #[command(flatten)]
    pub(crate) connection: SignOutArgs,
}

#[derive(Debug, Args)]
pub struct SignOutArgs {
    #[command(flatten)]
    pub(crate) server: ServerArgs,
    /// PEM file with a client certificate and its key, if the server requires one
    #[arg(long = "client-cert", value_name = "FILE", env = CERTIFICATE_VARIABLE)]
    pub(crate) certificate: Option<PathBuf>,
}
