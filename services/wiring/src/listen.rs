//! Who can reach the ports of a process.

use clew_access::is_loopback_host;
use clew_config::ConfigError;

use crate::config::{Config, config_error};

impl Config {
    /// Gives `listen_host` to each public address that only has a port.
    pub fn resolve_listen_host(&mut self) {
        let Config { jaeger, zipkin, .. } = self;
        let host = self.listen_host.trim_matches(['[', ']']);
        let host = if host.contains(':') { format!("[{host}]") } else { host.to_owned() };
        for addr in [
            &mut self.http_addr,
            &mut self.otlp_grpc_addr,
            &mut self.otlp_http_addr,
            &mut jaeger.grpc_addr,
            &mut jaeger.thrift_http_addr,
            &mut jaeger.query_addr,
            &mut jaeger.thrift_compact_addr,
            &mut jaeger.thrift_binary_addr,
            &mut zipkin.addr,
        ] {
            if addr.strip_prefix(':').is_some_and(|port| port.parse::<u16>().is_ok()) {
                addr.insert_str(0, &host);
            }
        }
    }

    /// Whoever can call the internal port controls the cluster, whatever the public ports require.
    pub(crate) fn check_internal_port(&self) -> Result<(), ConfigError> {
        let tls = &self.rpc.tls;
        let is_open = self.has_internal_port() && is_exposed(&self.rpc_addr) && !tls.is_on()?;
        if !is_open || tls.allow_plaintext {
            return Ok(());
        }
        let message = format!(
            "anybody who reaches {} could read and delete all data: give the nodes a certificate in \
             rpc.tls (docs/operations/security.md, \"Between nodes\"). Only if a service mesh already \
             authenticates them, set rpc.tls.allow_plaintext",
            self.rpc_addr
        );
        Err(config_error("rpc_addr", &message))
    }
}

/// Whether other machines can reach a port that listens on `host:port`.
pub fn is_exposed(addr: &str) -> bool {
    addr.rsplit_once(':').is_some_and(|(host, _)| !host.is_empty() && !is_loopback_host(host))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn load(settings: &[&str]) -> Config {
        let settings = Vec::from_iter(settings.iter().map(ToString::to_string));
        let mut config: Config = clew_config::load(None, [], &settings).unwrap().config;
        config.resolve_listen_host();
        config
    }

    #[test]
    fn no_port_is_exposed_by_default() {
        let yaml = load(&[]).to_yaml().unwrap();
        let addresses = yaml.lines().filter_map(|line| line.split_once("addr: "));
        let addresses = Vec::from_iter(addresses.map(|(_, addr)| addr).filter(|it| *it != r#""""#));
        assert_eq!(addresses.len(), 10);
        assert!(addresses.iter().all(|addr| addr.starts_with("127.0.0.1:")), "{addresses:?}");
    }

    #[test]
    fn one_setting_opens_the_public_ports_that_name_no_host() {
        for (host, expected) in [("0.0.0.0", "0.0.0.0"), ("::", "[::]"), ("[::]", "[::]")] {
            let config = load(&[&format!("listen_host={host}"), "otlp_http_addr=[::1]:1"]);
            assert_eq!(config.http_addr, format!("{expected}:3200"));
            assert_eq!(config.zipkin.addr, format!("{expected}:9411"));
            assert_eq!([config.otlp_http_addr, config.rpc_addr], ["[::1]:1", "127.0.0.1:9095"]);
        }
    }

    #[test]
    fn an_exposed_internal_port_needs_certificates() {
        let open = "rpc_addr=0.0.0.0:9095";
        let files = ["rpc.tls.ca_file=a", "rpc.tls.cert_file=b", "rpc.tls.key_file=c"];
        for (settings, expected) in [
            (vec![open], false),
            (vec!["rpc_addr=clew-0.internal:9095"], false),
            (vec!["rpc_addr=localhost:9095"], true),
            (vec![open, "rpc.tls.allow_plaintext=true"], true),
            (
                vec![open, "roles=distributor", "metastore.members=a:1", "node.advertise_addr=b:1"],
                true,
            ),
            ([&[open][..], &files].concat(), true),
        ] {
            assert_eq!(load(&settings).check().is_ok(), expected, "{settings:?}");
        }
    }

    #[test]
    fn nodes_with_peers_need_a_shared_bucket() {
        let members = "metastore.members=127.0.0.1:9095,127.0.0.1:9096";
        let error = load(&[members]).check().unwrap_err().to_string();
        assert!(error.contains("bucket.url"), "{error}");
        load(&["metastore.members=127.0.0.1:1", "roles=querier"]).check().unwrap_err();
        load(&[members, "bucket.url=/mnt/shared"]).check().unwrap();
        load(&["metastore.members=127.0.0.1:9095"]).check().unwrap();
    }
}
