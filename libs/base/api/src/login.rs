//! `/api/login`: signs people in with the identity provider.

use serde::{Deserialize, Serialize};

pub const LOGIN_PATH: &str = "/api/login";

/// Where the provider sends the browser back to.
pub const CALLBACK_PATH: &str = "/api/login/callback";

/// Where `clew login` gets, renews and revokes its tokens.
pub const TOKEN_PATH: &str = "/api/login/token";

/// What is exchanged for tokens.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(untagged)]
pub enum LoginGrant {
    Code { code: String, code_verifier: String },
    Refresh { refresh_token: String },
}

/// The tokens of somebody who has signed in.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct LoginTokens {
    pub user: String,
    /// For the header `Authorization: Bearer`.
    pub id_token: String,
    /// The Unix time at which the ID token expires.
    pub expires: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refresh_token: Option<String>,
}

#[cfg(test)]
pub(crate) fn describe(api: &mut crate::generate::ApiDescription) {
    api.body::<LoginGrant>();
    api.body::<LoginTokens>();
}
