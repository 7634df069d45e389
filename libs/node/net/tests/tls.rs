//! Mutual TLS between nodes: accepted and refused peers, error messages, and certificate renewal.
#![allow(clippy::unwrap_used, clippy::panic, reason = "a test fails by panicking")]

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use clew_config::ConfigError;
use clew_model::UnixNanos;
use clew_net::http_server::{Listener, ListenerLimits, serve};
use clew_net::rpc::Dialer;
use clew_net::tls::{MutualTlsConfig, ServerTlsConfig, TlsCredentials, TlsMetrics};
use clew_runtime::clock::ManualTime;
use clew_runtime::{MetricsRegistry, StopToken, TaskSpawner};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tonic::body::Body;
use tower::ServiceExt as _;

/// After this, a new connection triggers a reload.
const RELOAD_AFTER: Duration = Duration::from_secs(5);

/// After this, the files are reloaded even without connections.
const POLL_INTERVAL: Duration = Duration::from_secs(60);

/// 2026-01-01.
const NOW: u64 = 1_767_225_600;

/// A CA, and a certificate that it signed (certificates/make.py).
struct TestCa {
    pem: &'static str,
    pair: &'static str,
}

const OURS: TestCa = TestCa {
    pem: include_str!("../../tests/certificates/ours-ca.pem"),
    pair: include_str!("../../tests/certificates/ours-2030.pem"),
};
const OTHERS: TestCa = TestCa {
    pem: include_str!("../../tests/certificates/others-ca.pem"),
    pair: include_str!("../../tests/certificates/others-2040.pem"),
};

/// A certificate and its key.
fn split(pair: &str) -> (&str, &str) {
    pair.split_at(pair.find("-----BEGIN PRIVATE").unwrap())
}

struct TestServer {
    dir: tempfile::TempDir,
    time: ManualTime,
    metrics: MetricsRegistry,
    tls: TlsMetrics,
    tasks: TaskSpawner,
    stop: StopToken,
}

impl Drop for TestServer {
    fn drop(&mut self) {
        self.stop.stop();
    }
}

fn test_server() -> TestServer {
    let metrics = MetricsRegistry::new();
    TestServer {
        dir: tempfile::tempdir().unwrap(),
        time: ManualTime::at(UnixNanos::from_seconds(NOW)),
        tls: TlsMetrics::new(&metrics),
        metrics,
        tasks: TaskSpawner::new(1),
        stop: StopToken::new(),
    }
}

impl TestServer {
    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn config(&self, node: &str) -> MutualTlsConfig {
        let file = |kind: &str| self.path(&format!("{node}.{kind}")).display().to_string();
        MutualTlsConfig {
            ca_file: file("ca"),
            cert_file: file("cert"),
            key_file: file("key"),
            ..MutualTlsConfig::default()
        }
    }

    fn write(&self, file: &str, text: &str) {
        std::fs::write(self.path(file), text).unwrap();
    }

    fn write_files(&self, node: &str, authority: &str, (certificate, key): (&str, &str)) {
        self.write(&format!("{node}.ca"), authority);
        self.write(&format!("{node}.cert"), certificate);
        self.write(&format!("{node}.key"), key);
    }

    fn load(&self, config: &MutualTlsConfig) -> Result<Option<TlsCredentials>, ConfigError> {
        config.load(&self.time.clock(), &self.tls)
    }

    fn credentials(&self, node: &str, authority: &TestCa) -> TlsCredentials {
        self.write_files(node, authority.pem, split(authority.pair));
        self.load(&self.config(node)).unwrap().unwrap()
    }

    /// A server that answers everything with success.
    async fn serve(&self, credentials: Option<TlsCredentials>) -> String {
        let socket = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = socket.local_addr().unwrap().to_string();
        let router = Router::new().fallback(|| async { "hello" });
        let listener = Listener::new(socket, credentials);
        let (clock, tasks, stop) = (self.time.clock(), self.tasks.clone(), self.stop.clone());
        self.tasks.spawn(serve(listener, router, ListenerLimits::default(), clock, tasks, stop));
        addr
    }

    /// Makes a call and returns its error message, if any.
    async fn call(&self, addr: &str, credentials: Option<TlsCredentials>) -> Result<(), String> {
        let channel = Dialer::new(&self.time.clock(), credentials).connect(addr).unwrap();
        match channel.oneshot(http::Request::new(Body::empty())).await {
            Ok(response) if response.status() == http::StatusCode::OK => Ok(()),
            Ok(response) => panic!("{response:?}"),
            Err(error) => {
                let status = error.downcast_ref::<tonic::Status>();
                Err(status.map_or_else(|| error.to_string(), |s| s.message().to_owned()))
            }
        }
    }

    fn metric(&self, line: &str) -> String {
        let text = self.metrics.render().unwrap();
        let found = text.lines().find_map(|l| l.strip_prefix(line));
        found.unwrap_or_else(|| panic!("no {line} in {text}")).trim().to_owned()
    }
}

const EXPIRY: &str = "clew_tls_certificate_expiry_timestamp_seconds{port=\"rpc\"}";

#[tokio::test]
async fn nodes_with_certificates_of_one_authority_talk() {
    let fixture = test_server();
    let addr = fixture.serve(Some(fixture.credentials("server", &OURS))).await;
    fixture.call(&addr, Some(fixture.credentials("client", &OURS))).await.unwrap();
    // 2030-01-01.
    assert_eq!(fixture.metric(EXPIRY), "1893456000");
}

#[tokio::test]
async fn untrusted_peers_are_refused_with_a_reason() {
    let fixture = test_server();
    let addr = fixture.serve(Some(fixture.credentials("server", &OURS))).await;
    let plain = fixture.call(&addr, None).await.unwrap_err();
    assert!(plain.contains(&addr) && plain.contains("it uses TLS"), "{plain}");
    let stranger =
        fixture.call(&addr, Some(fixture.credentials("stranger", &OTHERS))).await.unwrap_err();
    assert!(
        stranger.contains(&addr) && stranger.contains("not signed by a known CA"),
        "{stranger}"
    );
    // One who trusts the server, and has a certificate that the server does not.
    fixture.write_files("mixed", &format!("{}{}", OURS.pem, OTHERS.pem), split(OTHERS.pair));
    let mixed = fixture.load(&fixture.config("mixed")).unwrap();
    let mixed = fixture.call(&addr, mixed).await.unwrap_err();
    assert!(mixed.contains("our certificate"), "{mixed}");
    for reason in ["plain_text", "refused_by_peer", "certificate"] {
        let line = "clew_tls_handshake_failures_total{port=\"rpc\",reason=\"";
        let line = format!("{line}{reason}\"}} 1");
        // The client may hear of it first.
        while !fixture.metrics.render().unwrap().contains(&line) {
            tokio::task::yield_now().await;
        }
    }
}

#[tokio::test]
async fn plain_text_and_unreachable_servers_give_different_errors() {
    let fixture = test_server();
    let addr = fixture.serve(None).await;
    let credentials = fixture.credentials("client", &OURS);
    let plain = fixture.call(&addr, Some(credentials.clone())).await.unwrap_err();
    assert!(plain.contains("it does not speak TLS"), "{plain}");
    let away = fixture.call("127.0.0.1:1", Some(credentials)).await.unwrap_err();
    assert!(!away.contains("TLS"), "{away}");
}

#[tokio::test]
async fn a_node_that_allows_plaintext_talks_to_nodes_with_and_without_certificates() {
    let fixture = test_server();
    let strict = fixture.credentials("node", &OURS);
    let lenient = MutualTlsConfig { allow_plaintext: true, ..fixture.config("node") };
    let lenient = fixture.load(&lenient).unwrap();
    let lenient_addr = fixture.serve(lenient.clone()).await;
    for other in [None, Some(strict), lenient.clone()] {
        fixture.call(&lenient_addr, other.clone()).await.unwrap();
        fixture.call(&fixture.serve(other).await, lenient.clone()).await.unwrap();
    }
    // A wrong certificate has to show before the nodes stop allowing plain text.
    let stranger = fixture.serve(Some(fixture.credentials("stranger", &OTHERS))).await;
    let refused = fixture.call(&stranger, lenient).await.unwrap_err();
    assert!(refused.contains("not signed by a known CA"), "{refused}");
}

#[tokio::test]
async fn certificates_are_renewed_without_a_restart() {
    let fixture = test_server();
    let (server, client) =
        (fixture.credentials("server", &OURS), fixture.credentials("client", &OURS));
    let addr = fixture.serve(Some(server)).await;
    fixture.call(&addr, Some(client.clone())).await.unwrap();
    // Only the key is new, so the old files stay in use.
    fixture.write("server.key", split(OTHERS.pair).1);
    fixture.time.advance(RELOAD_AFTER);
    fixture.call(&addr, Some(client.clone())).await.unwrap();
    assert_eq!(fixture.metric(EXPIRY), "1893456000");
    // All files are new, so clients with the old ones are refused.
    fixture.write_files("server", OTHERS.pem, split(OTHERS.pair));
    fixture.time.advance(RELOAD_AFTER);
    let stale = fixture.call(&addr, Some(client.clone())).await.unwrap_err();
    assert!(stale.contains("not signed by a known CA"), "{stale}");
    // 2040-01-01.
    assert_eq!(fixture.metric(EXPIRY), "2208988800");
    fixture.write_files("client", OTHERS.pem, split(OTHERS.pair));
    fixture.time.advance(RELOAD_AFTER);
    fixture.call(&addr, Some(client)).await.unwrap();
}

#[tokio::test]
async fn the_files_are_looked_at_while_nobody_connects() {
    let fixture = test_server();
    let credentials = fixture.credentials("server", &OURS);
    let looking = credentials.watch(fixture.stop.clone());
    tokio::pin!(looking);
    assert!(futures::poll!(&mut looking).is_pending());
    fixture.write_files("server", OTHERS.pem, split(OTHERS.pair));
    fixture.time.advance(POLL_INTERVAL);
    assert!(futures::poll!(&mut looking).is_pending());
    assert_eq!(fixture.metric(EXPIRY), "2208988800");
}

#[tokio::test]
async fn public_ports_take_clients_without_a_certificate_unless_told_otherwise() {
    let fixture = test_server();
    let client = fixture.credentials("client", &OURS);
    let MutualTlsConfig { ca_file, cert_file, key_file, .. } = fixture.config("client");
    for client_ca_file in [String::new(), ca_file] {
        let is_open = client_ca_file.is_empty();
        let (cert_file, key_file) = (cert_file.clone(), key_file.clone());
        let config = ServerTlsConfig { cert_file, key_file, client_ca_file };
        let addr = fixture.serve(config.load(&fixture.time.clock(), &fixture.tls).unwrap()).await;
        fixture.call(&addr, Some(client.clone())).await.unwrap();
        let bare = connect_without_certificate(&addr).await;
        assert_eq!(bare.is_ok(), is_open, "{bare:?}");
    }
}

/// One request over HTTP/1.1 by a client that shows no certificate.
async fn connect_without_certificate(addr: &str) -> io::Result<String> {
    use rustls::pki_types::pem::PemObject as _;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    let mut roots = rustls::RootCertStore::empty();
    let root = rustls::pki_types::CertificateDer::from_pem_slice(OURS.pem.as_bytes()).unwrap();
    roots.add(root).unwrap();
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let config = rustls::ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    let socket = TcpStream::connect(addr).await?;
    let connector = TlsConnector::from(Arc::new(config));
    let mut stream = connector.connect("clew".try_into().unwrap(), socket).await?;
    stream.write_all(b"GET / HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n").await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    assert!(response.ends_with("hello"), "{response}");
    Ok(response)
}

#[test]
fn files_that_cannot_work_are_named() {
    let fixture = test_server();
    let refused = |config: &MutualTlsConfig, words: &[&str]| {
        let error = fixture.load(config).unwrap_err().to_string();
        for word in words {
            assert!(error.contains(word), "{word} is not in: {error}");
        }
    };
    let config = fixture.config("node");
    assert!(fixture.load(&MutualTlsConfig::default()).unwrap().is_none());
    let half = MutualTlsConfig { key_file: String::new(), ..config.clone() };
    refused(&half, &["rpc.tls.key_file", "set both"]);
    refused(&config, &["rpc.tls.ca_file", "node.ca", "cannot read it"]);
    let (certificate, key) = split(OURS.pair);
    fixture.write_files("node", OURS.pem, (certificate, key));
    assert!(fixture.load(&config).unwrap().is_some());
    let nameless = MutualTlsConfig { server_name: "no name".to_owned(), ..config.clone() };
    refused(&nameless, &["rpc.tls.server_name"]);
    let other_name = include_str!("../../tests/certificates/ours-other-name.pem");
    let expired = include_str!("../../tests/certificates/ours-expired.pem");
    let server_only = include_str!("../../tests/certificates/ours-server-only.pem");
    for (pair, words) in [
        (
            (certificate, split(OTHERS.pair).1),
            ["rpc.tls.key_file", "does not match the certificate"],
        ),
        ((key, certificate), ["rpc.tls.cert_file", "no certificate"]),
        ((certificate, ""), ["rpc.tls.key_file", "not a private key"]),
        (split(OTHERS.pair), ["rpc.tls.cert_file", "not signed by a known CA"]),
        (split(other_name), ["rpc.tls.cert_file", "not valid for the name clew, only for"]),
        (split(expired), ["rpc.tls.cert_file", "expired"]),
        (split(server_only), ["rpc.tls.cert_file", "extended key usage"]),
    ] {
        fixture.write_files("node", OURS.pem, pair);
        refused(&config, &words);
    }
    fixture.write("node.ca", "nonsense");
    refused(&config, &["rpc.tls.ca_file", "no certificate in PEM"]);
}
