//! The addresses to listen on: Tempo has hosts and ports in separate keys, Clew has them in one.

use std::net::IpAddr;

use serde_json::Value;

use super::outcome::{KeyOutcome, MigratedSection};

const INTERNAL: &str =
    "the internal port: unless Tempo names an address, only this machine can reach it";

const LISTEN_HOST: &str = "listen_host is 0.0.0.0, because Tempo's server listens on all interfaces. \
                           Without it, only this machine reaches the ports that have no address.";

/// Where Tempo's server has an address, its default port, and Clew's setting.
const SERVERS: [(&str, u16, &str, &str); 2] =
    [("http", 3200, "http_addr", ""), ("grpc", 9095, "rpc_addr", INTERNAL)];

const RECEIVERS: [(&str, &str); 2] = [("grpc", "otlp_grpc_addr"), ("http", "otlp_http_addr")];

/// The receivers that are closed by default: their place below `distributor.receivers`, the setting
/// that opens them, and that of their address. UDP comes first, so that only it is left out where Clew
/// refuses it.
const OPTIONAL_RECEIVERS: [(&str, &str, &str); 5] = [
    ("jaeger.protocols.thrift_compact", "jaeger.udp_enabled", "jaeger.thrift_compact_addr"),
    ("jaeger.protocols.thrift_binary", "jaeger.udp_enabled", "jaeger.thrift_binary_addr"),
    ("jaeger.protocols.grpc", "jaeger.enabled", "jaeger.grpc_addr"),
    ("jaeger.protocols.thrift_http", "jaeger.enabled", "jaeger.thrift_http_addr"),
    ("zipkin", "zipkin.enabled", "zipkin.addr"),
];

impl MigratedSection {
    fn add_address(
        &mut self,
        paths: &[String],
        key: &str,
        addr: Result<String, String>,
        note: &str,
    ) {
        let outcome = match addr {
            Ok(addr) => {
                self.settings.push((key.to_owned(), addr.into()));
                KeyOutcome::Set { key: key.to_owned(), note: note.to_owned() }
            }
            Err(reason) => KeyOutcome::Skipped(reason),
        };
        self.outcomes.extend(paths.iter().map(|path| (path.clone(), outcome.clone())));
    }
}

pub(super) fn listeners(tempo: &Value) -> MigratedSection {
    let mut found = MigratedSection::default();
    for (kind, default_port, key, note) in SERVERS {
        let names = ["port", "address"].map(|part| format!("{kind}_listen_{part}"));
        let [port, host] = names.each_ref().map(|name| tempo["server"][name].as_str());
        if port.is_none() && host.is_none() {
            continue;
        }
        let port = port.map_or(Ok(default_port), str::parse);
        let default_host = if key == "rpc_addr" { "127.0.0.1" } else { "" };
        let host = listen_host(host.filter(|host| !host.is_empty()).unwrap_or(default_host));
        let addr = match port {
            Ok(port) if port > 0 => Ok(format!("{host}:{port}")),
            _ => Err("invalid port".to_owned()),
        };
        found.add_address(&names.map(|name| format!("server.{name}")), key, addr, note);
    }
    let receivers = &tempo["distributor"]["receivers"]["otlp"]["protocols"];
    for (protocol, key) in RECEIVERS {
        let Some(endpoint) = receivers[protocol]["endpoint"].as_str() else { continue };
        let path = format!("distributor.receivers.otlp.protocols.{protocol}.endpoint");
        let (addr, note) = convert_endpoint(endpoint);
        found.add_address(&[path], key, addr, note);
    }
    add_optional_receivers(tempo, &mut found);
    let host = listen_host(tempo["server"]["http_listen_address"].as_str().unwrap_or_default());
    if matches!(host, "0.0.0.0" | "::" | "[::]") {
        found.settings.push(("listen_host".to_owned(), "0.0.0.0".into()));
        found.note = Some(LISTEN_HOST.to_owned());
    }
    found
}

fn add_optional_receivers(tempo: &Value, found: &mut MigratedSection) {
    for (name, switch, addr_key) in OPTIONAL_RECEIVERS {
        let path = format!("distributor.receivers.{name}");
        // In Tempo, a key without a value also opens a receiver.
        let Some(receiver) = tempo.pointer(&format!("/{}", path.replace('.', "/"))) else {
            continue;
        };
        found.settings.push((switch.to_owned(), true.into()));
        let (path, note) = match receiver["endpoint"].as_str().map(convert_endpoint) {
            None => (path, String::new()),
            Some((Ok(addr), _)) => {
                let note = format!("{addr_key} is {addr}");
                found.settings.push((addr_key.to_owned(), addr.into()));
                (format!("{path}.endpoint"), note)
            }
            Some((Err(reason), _)) => {
                (format!("{path}.endpoint"), format!("{addr_key} keeps its default: {reason}"))
            }
        };
        found.outcomes.push((path, KeyOutcome::Set { key: switch.to_owned(), note }));
    }
    if found.settings.iter().any(|(key, _)| key == "jaeger.udp_enabled") {
        found.settings.push(("jaeger.enabled".to_owned(), true.into()));
    }
}

/// The address for the `endpoint` of a receiver, and what differs.
fn convert_endpoint(endpoint: &str) -> (Result<String, String>, &'static str) {
    let parts = endpoint.rsplit_once(':').filter(|(_, port)| port.parse::<u16>().is_ok());
    let addr = parts.map(|(host, port)| format!("{}:{port}", listen_host(host)));
    let addr = addr.ok_or_else(|| format!("invalid address {endpoint:?}: use host:port"));
    let is_name = parts.is_some_and(|(host, _)| !host.is_empty() && host != listen_host(host));
    (addr, if is_name { "on all interfaces, since the name may not exist here" } else { "" })
}

/// The host to listen on. Names are those of Tempo's own container or service, which a process of
/// Clew cannot listen on.
fn listen_host(host: &str) -> &str {
    let bare = host.trim_start_matches('[').trim_end_matches(']');
    let is_here = bare.parse::<IpAddr>().is_ok() || host == "localhost";
    if is_here { host } else { "0.0.0.0" }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn hosts_and_ports_become_addresses() {
        let tempo = json!({
            "server": {"http_listen_port": "3100", "http_listen_address": "127.0.0.1",
                       "grpc_listen_port": "0"},
            "distributor": {"receivers": {"otlp": {"protocols": {
                "grpc": {"endpoint": "tempo:4317"}, "http": {"endpoint": "[::]:4318"}}}}},
        });
        let found = listeners(&tempo);
        let expected = [
            ("http_addr", "127.0.0.1:3100"),
            ("otlp_grpc_addr", "0.0.0.0:4317"),
            ("otlp_http_addr", "[::]:4318"),
        ];
        assert_eq!(found.settings, expected.map(|(key, addr)| (key.to_owned(), json!(addr))));
        let is_left =
            |(_, outcome): &&(String, KeyOutcome)| matches!(outcome, KeyOutcome::Skipped(_));
        let left: Vec<&str> =
            found.outcomes.iter().filter(is_left).map(|(path, _)| &**path).collect();
        assert_eq!(left, ["server.grpc_listen_port", "server.grpc_listen_address"]);
    }

    #[test]
    fn only_addresses_of_this_machine_are_kept() {
        for (host, expected) in [
            ("", "0.0.0.0"),
            ("tempo", "0.0.0.0"),
            ("${HOSTNAME}", "0.0.0.0"),
            ("localhost", "localhost"),
            ("[::1]", "[::1]"),
            ("10.0.0.1", "10.0.0.1"),
        ] {
            assert_eq!(listen_host(host), expected);
        }
    }
}
