//! What a process says about itself, its caller and the tenants.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::Uint64;

/// The caller, and the settings that the web UI needs.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct SessionResponse {
    /// The name of the credentials. Null without access control.
    pub user: Option<String>,
    /// True if the credentials are the cookies of a sign-in, and otherwise absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, ts(optional))]
    pub can_sign_out: Option<bool>,
    pub multitenancy_enabled: bool,
    /// `X-Scope-OrgID` as it arrived, which a proxy may have set.
    pub tenant: Option<String>,
    /// The tenants that the credentials may read. Null if they may read all.
    pub tenants: Option<Vec<String>>,
    /// The setting `querier.logs_url`.
    pub logs_url: String,
    /// The setting `querier.link_patterns`. Absent if it is empty.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, ts(optional))]
    pub link_patterns: Option<Vec<LinkPattern>>,
}

/// A template for links from an attribute or a stack frame to another tool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(deny_unknown_fields)]
pub struct LinkPattern {
    #[serde(rename = "type", default)]
    pub origin: LinkOrigin,
    /// The attribute that gets the link.
    #[serde(default)]
    pub key: String,
    /// Only frames whose path begins with this get the link. It is no part of `#{frame.path}`.
    #[serde(default)]
    pub prefix: String,
    /// With placeholders such as `#{k8s.pod.name}`.
    pub url: String,
    /// The label of the link, with the same placeholders. Empty: the host of the URL.
    #[serde(default)]
    pub text: String,
}

/// What a link leads away from.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "lowercase")]
pub enum LinkOrigin {
    #[default]
    // These are the types of Jaeger's `linkPatterns`.
    #[serde(alias = "process", alias = "tags", alias = "logs")]
    Attribute,
    Frame,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct BuildInfo {
    /// The version of Tempo or Prometheus whose API Clew has.
    pub version: String,
    pub revision: String,
    /// `clew-` and the version of Clew.
    pub branch: String,
    pub build_date: String,
    pub build_user: String,
    pub go_version: String,
}

/// The roles and addresses of a process.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct ProcessInfo {
    pub version: String,
    pub ready: bool,
    pub node: String,
    /// Of `distributor`, `ingester`, `metastore`, `compactor` and `querier`.
    pub roles: Vec<String>,
    pub addresses: ListenAddresses,
    pub bucket: String,
    pub multitenancy_enabled: bool,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct ListenAddresses {
    pub http: String,
    pub otlp_grpc: String,
    pub otlp_http: String,
    pub rpc: String,
}

/// What a tenant has in the bucket, and its own settings.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct TenantStatus {
    pub tenant: String,
    pub blocks: u64,
    pub spans: u64,
    pub bytes: u64,
    pub start_unix_nano: Option<Uint64>,
    pub end_unix_nano: Option<Uint64>,
    /// Null if the settings apply.
    pub retention_seconds: Option<u64>,
    /// Null if the settings apply.
    pub retention_bytes: Option<u64>,
    /// The limits that `clew tenant limit` has set, by the names of its options.
    #[serde(default)]
    pub limits: BTreeMap<String, String>,
}

#[cfg(test)]
pub(crate) fn describe(api: &mut crate::generate::ApiDescription) {
    api.body::<SessionResponse>();
    api.body::<BuildInfo>();
    api.body::<ProcessInfo>();
    api.body::<TenantStatus>();
}
