//! The settings of the ports for Jaeger's and Zipkin's protocols. All are closed by default.

use clew_config::ConfigError;
use clew_model::TenantId;
use serde::{Deserialize, Serialize};

/// Jaeger's receivers, which distributors serve, and its query API, which queriers serve.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct JaegerConfig {
    /// Open the ports for Jaeger's protocols over TCP.
    pub enabled: bool,
    /// Address for spans over gRPC.
    pub grpc_addr: String,
    /// Address for spans in Thrift over HTTP.
    pub thrift_http_addr: String,
    /// Address of Jaeger's query API.
    pub query_addr: String,
    /// Directory with a build of Jaeger's web UI, to be served at `jaeger.query_addr`. Empty: links
    /// to traces lead to Clew's UI.
    pub ui_dir: String,
    /// Also receive spans over UDP, like Jaeger's agent. UDP has no acknowledgement, no encryption
    /// and no credentials: spans may be lost, and anybody who can reach the ports may write.
    pub udp_enabled: bool,
    /// UDP address for spans in Thrift's compact encoding.
    pub thrift_compact_addr: String,
    /// UDP address for spans in Thrift's binary encoding.
    pub thrift_binary_addr: String,
    /// The tenant of spans that arrive over UDP. Required with multitenancy, and with access
    /// control, which these spans bypass. Without multitenancy, use `single-tenant`.
    pub udp_tenant: String,
}

impl Default for JaegerConfig {
    fn default() -> Self {
        JaegerConfig {
            enabled: false,
            grpc_addr: ":14250".to_owned(),
            thrift_http_addr: ":14268".to_owned(),
            query_addr: ":16686".to_owned(),
            ui_dir: String::new(),
            udp_enabled: false,
            thrift_compact_addr: ":6831".to_owned(),
            thrift_binary_addr: ":6832".to_owned(),
            udp_tenant: String::new(),
        }
    }
}

impl JaegerConfig {
    /// The tenant of spans that arrive over UDP, or `None` if UDP is off. `is_protected` says
    /// whether the other ports ask for credentials or client certificates.
    pub(crate) fn udp_tenant(
        &self,
        multitenancy: bool,
        is_protected: bool,
    ) -> Result<Option<TenantId>, ConfigError> {
        let refuse = |key: &str, message: String| {
            Err(ConfigError::Key { key: format!("jaeger.{key}"), message })
        };
        if !self.udp_enabled {
            return Ok(None);
        }
        if !self.enabled {
            return refuse("udp_enabled", "this also needs jaeger.enabled".to_owned());
        }
        let (name, single) = (self.udp_tenant.as_str(), TenantId::single());
        let message = match (name.is_empty(), multitenancy) {
            (true, true) => "empty, but datagrams cannot name a tenant: set the one that gets all \
                             spans that arrive over UDP"
                .to_owned(),
            (true, false) if is_protected => format!(
                "empty, but the other ports need credentials, which UDP does not have: set it to \
                 {single} to let anybody who reaches the UDP ports write"
            ),
            (true, false) => return Ok(Some(single)),
            (false, _) => match TenantId::parse(name) {
                Ok(tenant) if multitenancy || tenant == single => return Ok(Some(tenant)),
                Ok(_) => format!(
                    "invalid value {name:?}: without multitenancy_enabled, the only tenant is \
                     {single}"
                ),
                Err(error) => format!("invalid value {name:?}: {error}"),
            },
        };
        refuse("udp_tenant", message)
    }
}

/// Zipkin's API, for spans and for queries.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ZipkinConfig {
    /// Open the port for Zipkin's API.
    pub enabled: bool,
    /// Address of Zipkin's API.
    pub addr: String,
}

impl Default for ZipkinConfig {
    fn default() -> Self {
        ZipkinConfig { enabled: false, addr: ":9411".to_owned() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn udp_needs_a_tenant_where_it_would_bypass_a_check() {
        let single = TenantId::single().to_string();
        for (name, multitenancy, is_protected, expected) in [
            ("", false, false, Some(&*single)),
            ("", false, true, None),
            ("", true, false, None),
            (&*single, false, true, Some(&*single)),
            ("shop", true, true, Some("shop")),
            ("shop", false, false, None),
            ("a/b", true, false, None),
        ] {
            let config = JaegerConfig {
                enabled: true,
                udp_enabled: true,
                udp_tenant: name.to_owned(),
                ..JaegerConfig::default()
            };
            let found = config.udp_tenant(multitenancy, is_protected).ok().flatten();
            assert_eq!(found.map(|tenant| tenant.to_string()).as_deref(), expected, "{name:?}");
        }
    }

    #[test]
    fn udp_is_an_option_of_the_jaeger_ports() {
        let config = JaegerConfig { enabled: true, ..JaegerConfig::default() };
        assert!(matches!(config.udp_tenant(true, true), Ok(None)));
        let config = JaegerConfig { udp_enabled: true, ..JaegerConfig::default() };
        assert!(config.udp_tenant(false, false).is_err());
    }
}
