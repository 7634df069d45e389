//! Encrypted connections: certificates and keys from files, for the internal port (where both sides
//! show a certificate of the cluster's authority) and for public ones.
//!
//! While connections are made, files are checked every few seconds, so renewing certificates needs
//! no restart. New files are used only if they match each other (key and certificate, and for the
//! internal port also name and authority). Otherwise, the old ones stay in use. Open connections do
//! not change.

mod expiry;
mod files;
mod handshake_error;
mod names;
mod rate_limited_log;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use clew_config::ConfigError;
use clew_runtime::{Clock, StopToken};
use parking_lot::Mutex;
use prometheus::{IntCounterVec, IntGaugeVec};
use serde::{Deserialize, Serialize};
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector, client, server};

use self::files::{RustlsConfigs, TlsFile, TlsFileContents, TlsFiles};
pub(crate) use self::handshake_error::FailedHandshake;
pub use self::names::ClientNames;
pub(crate) use self::rate_limited_log::RateLimitedLog;

/// How long what the files hold counts as known.
const LOOK_AFTER: Duration = Duration::from_secs(5);

/// How often files are looked at while nobody connects, for the sake of the metric.
const LOOK_INTERVAL: Duration = Duration::from_secs(60);

/// The files of the internal port. All three, or none: then it speaks plain text.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MutualTlsConfig {
    /// PEM file with the CA certificates that sign the certificates of the cluster's nodes, and
    /// nobody else's. Empty: no encryption.
    pub ca_file: String,
    /// PEM file with the certificate of this node, followed by any intermediate certificates.
    pub cert_file: String,
    /// PEM file with the private key of the certificate.
    pub key_file: String,
    /// Name in the certificates of all nodes, whatever their addresses.
    pub server_name: String,
}

impl Default for MutualTlsConfig {
    fn default() -> Self {
        MutualTlsConfig {
            ca_file: String::new(),
            cert_file: String::new(),
            key_file: String::new(),
            server_name: "clew".to_owned(),
        }
    }
}

impl MutualTlsConfig {
    fn files(&self) -> TlsFiles {
        const SECTION: &str = "rpc.tls";
        TlsFiles {
            port: "rpc",
            authorities: TlsFile::new(SECTION, "ca_file", &self.ca_file),
            certificate: TlsFile::new(SECTION, "cert_file", &self.cert_file),
            key: TlsFile::new(SECTION, "key_file", &self.key_file),
            peers: Some(TlsFile::new(SECTION, "server_name", &self.server_name)),
        }
    }

    /// Whether the internal port is encrypted.
    ///
    /// # Errors
    /// [`ConfigError`] when some files are named and others are not.
    pub fn is_on(&self) -> Result<bool, ConfigError> {
        self.files().are_configured()
    }

    /// What the files hold; nothing when none is named.
    ///
    /// # Errors
    /// [`ConfigError`] naming the setting whose file is missing, unreadable or does not fit.
    pub fn load(
        &self,
        clock: &Clock,
        metrics: &TlsMetrics,
    ) -> Result<Option<TlsCredentials>, ConfigError> {
        TlsCredentials::load(self.files(), clock, metrics)
    }
}

/// The files of the public ports. Certificate and key, or none: then they speak plain text.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ServerTlsConfig {
    /// PEM file with the certificate for the query API and the OTLP ports. Empty: no encryption.
    pub cert_file: String,
    /// PEM file with the private key of the certificate.
    pub key_file: String,
    /// PEM file with the CA certificates that sign client certificates. Empty: clients need no
    /// certificate.
    pub client_ca_file: String,
}

impl ServerTlsConfig {
    fn files(&self) -> TlsFiles {
        const SECTION: &str = "server.tls";
        TlsFiles {
            port: "public",
            authorities: TlsFile::new(SECTION, "client_ca_file", &self.client_ca_file),
            certificate: TlsFile::new(SECTION, "cert_file", &self.cert_file),
            key: TlsFile::new(SECTION, "key_file", &self.key_file),
            peers: None,
        }
    }

    /// Whether the public ports are encrypted.
    ///
    /// # Errors
    /// [`ConfigError`] when some files are named and others are not.
    pub fn is_on(&self) -> Result<bool, ConfigError> {
        self.files().are_configured()
    }

    /// What the files hold; nothing when none is named.
    ///
    /// # Errors
    /// [`ConfigError`] naming the setting whose file is missing, unreadable or does not fit.
    pub fn load(
        &self,
        clock: &Clock,
        metrics: &TlsMetrics,
    ) -> Result<Option<TlsCredentials>, ConfigError> {
        TlsCredentials::load(self.files(), clock, metrics)
    }
}

/// What is measured of encrypted ports.
#[derive(Debug, Clone)]
pub struct TlsMetrics {
    expiry: IntGaugeVec,
    failures: IntCounterVec,
}

impl TlsMetrics {
    /// Registers them.
    pub fn new(metrics: &clew_runtime::MetricsRegistry) -> TlsMetrics {
        TlsMetrics {
            expiry: metrics.gauges(
                "clew_tls_certificate_expiry_timestamp_seconds",
                "Unix time at which the certificate of a port expires.",
                &["port"],
            ),
            failures: metrics.counters(
                "clew_tls_handshake_failures_total",
                "Refused connections, by port and reason.",
                &["port", "reason"],
            ),
        }
    }
}

/// Certificate, key and authorities of one port, always as the files have them. Cheap to clone.
#[derive(Clone)]
pub struct TlsCredentials(Arc<TlsCredentialsInner>);

struct TlsCredentialsInner {
    files: TlsFiles,
    clock: Clock,
    metrics: TlsMetrics,
    complaints: RateLimitedLog,
    held: Mutex<LoadedCertificates>,
}

/// What was read last and fits together.
struct LoadedCertificates {
    contents: TlsFileContents,
    sides: RustlsConfigs,
    looked_at: Duration,
    /// What is wrong with what the files hold since.
    problem: Option<String>,
}

impl std::fmt::Debug for TlsCredentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Credentials")
    }
}

impl TlsCredentials {
    fn load(
        files: TlsFiles,
        clock: &Clock,
        metrics: &TlsMetrics,
    ) -> Result<Option<TlsCredentials>, ConfigError> {
        if !files.are_configured()? {
            return Ok(None);
        }
        let contents = files.read()?;
        let sides = files.build_configs(&contents, clock)?;
        let inner = TlsCredentialsInner {
            held: Mutex::new(LoadedCertificates {
                contents,
                sides,
                looked_at: clock.monotonic(),
                problem: None,
            }),
            complaints: RateLimitedLog::new(clock),
            clock: clock.clone(),
            metrics: metrics.clone(),
            files,
        };
        inner.update_metrics(&inner.held.lock().sides);
        Ok(Some(TlsCredentials(Arc::new(inner))))
    }

    /// Looks at the files now and then until `stop`.
    pub async fn watch(self, stop: StopToken) {
        while stop.run_until_stopped(self.0.clock.sleep(LOOK_INTERVAL)).await.is_some() {
            self.current();
        }
    }

    /// What new connections are made from.
    fn current(&self) -> RustlsConfigs {
        let now = self.0.clock.monotonic();
        let mut held = self.0.held.lock();
        if now.saturating_sub(held.looked_at) >= LOOK_AFTER {
            held.looked_at = now;
            self.0.reload(&mut held);
        }
        held.sides.clone()
    }

    /// The encrypted stream with a client that has just connected; nothing if it is refused, which
    /// is counted and logged.
    pub(crate) async fn accept(
        &self,
        stream: TcpStream,
        peer: SocketAddr,
        within: Duration,
    ) -> Option<server::TlsStream<TcpStream>> {
        let acceptor = TlsAcceptor::from(self.current().server);
        let Some(accepted) = self.0.clock.timeout(within, acceptor.accept(stream)).await else {
            self.0.record_refusal("timeout");
            return None;
        };
        let error = match accepted {
            Ok(stream) => return Some(stream),
            Err(error) => error,
        };
        let port = self.0.files.port;
        match FailedHandshake::from_error(&error) {
            Some(FailedHandshake { reason, text }) => {
                self.0.record_refusal(reason);
                if self.0.complaints.is_news(&format!("{reason} {}", peer.ip())) {
                    tracing::warn!(port, %peer, reason, "refused a client: {text}");
                }
            }
            None => {
                self.0.record_refusal("closed");
                tracing::debug!(port, %peer, %error, "a client disconnected during the handshake");
            }
        }
        None
    }

    /// The encrypted stream to another node.
    ///
    /// # Errors
    /// Of the connection, or rustls's in it.
    pub(crate) async fn connect(
        &self,
        stream: TcpStream,
    ) -> io::Result<client::TlsStream<TcpStream>> {
        let Some((config, name)) = self.current().client else {
            return Err(io::Error::other("these certificates are only for servers"));
        };
        TlsConnector::from(config).connect(name, stream).await
    }
}

impl TlsCredentialsInner {
    fn record_refusal(&self, reason: &str) {
        self.metrics.failures.with_label_values(&[self.files.port, reason]).inc();
    }

    fn update_metrics(&self, sides: &RustlsConfigs) {
        let seconds = i64::try_from(sides.not_after).unwrap_or(i64::MAX);
        self.metrics.expiry.with_label_values(&[self.files.port]).set(seconds);
    }

    /// Takes over what the files hold by now, if it is new and fits together.
    fn reload(&self, held: &mut LoadedCertificates) {
        let found = self.files.read().and_then(|contents| {
            if contents == held.contents {
                return Ok(None);
            }
            self.files.build_configs(&contents, &self.clock).map(|sides| Some((contents, sides)))
        });
        let port = self.files.port;
        match found {
            Ok(None) => held.problem = None,
            Ok(Some((contents, sides))) => {
                tracing::info!(port, not_after = sides.not_after, "using new certificates");
                self.update_metrics(&sides);
                *held = LoadedCertificates {
                    contents,
                    sides,
                    looked_at: held.looked_at,
                    problem: None,
                };
            }
            // Also while one of the files is replaced and another is not yet.
            Err(error) => {
                let text = error.to_string();
                if held.problem.as_ref() != Some(&text) {
                    tracing::warn!(port, %error, "cannot load the new certificates, still using the old ones");
                    held.problem = Some(text);
                }
            }
        }
    }
}
