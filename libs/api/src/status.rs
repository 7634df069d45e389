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
    pub multitenancy_enabled: bool,
    /// `X-Scope-OrgID` as it arrived, which a proxy may have set.
    pub tenant: Option<String>,
    /// The tenants that the credentials may read. Null if they may read all.
    pub tenants: Option<Vec<String>>,
    /// The setting `querier.logs_url`.
    pub logs_url: String,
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
