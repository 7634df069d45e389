//! Encrypted connections: certificates and keys from files, for the internal port (where both sides
//! show a certificate of the cluster's CA) and for public ones.
//!
//! While connections are made, files are checked every few seconds, so renewing certificates needs
//! no restart. New files are used only if they match each other (key and certificate, and for the
//! internal port also name and CA). Otherwise, the old ones stay in use. Open connections do
//! not change.

mod expiry;
mod files;
mod handshake_error;
mod names;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use clew_config::ConfigError;
use clew_runtime::{Clock, RateLimitedLog, StopToken};
use parking_lot::Mutex;
use prometheus::{IntCounterVec, IntGaugeVec};
use serde::{Deserialize, Serialize};
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector, client, server};

use self::files::{RustlsConfigs, TlsFile, TlsFileContents, TlsFiles};
pub(crate) use self::handshake_error::{FailedHandshake, PLAIN_TEXT};
pub use self::names::ClientNames;

/// How long the loaded files are used before a new connection checks them for changes.
const RELOAD_AFTER: Duration = Duration::from_secs(5);

/// How often the files are checked without new connections, to keep the expiry metric current.
const POLL_INTERVAL: Duration = Duration::from_secs(60);

/// The first byte of every TLS connection (RFC 8446 section 5.1).
const HANDSHAKE_RECORD: u8 = 22;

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
    /// Let anybody who reaches the internal port use it without a certificate, and call nodes that
    /// have none. Only set it while a running cluster gets certificates, or in a service mesh.
    pub allow_plaintext: bool,
}

impl Default for MutualTlsConfig {
    fn default() -> Self {
        MutualTlsConfig {
            ca_file: String::new(),
            cert_file: String::new(),
            key_file: String::new(),
            server_name: "clew".to_owned(),
            allow_plaintext: false,
        }
    }
}

impl MutualTlsConfig {
    fn files(&self) -> TlsFiles {
        const SECTION: &str = "rpc.tls";
        TlsFiles {
            port: "rpc",
            ca: TlsFile::new(SECTION, "ca_file", &self.ca_file),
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

    /// Loads the files; `None` if TLS is off.
    ///
    /// # Errors
    /// [`ConfigError`] naming the setting whose file is missing, unreadable or does not fit.
    pub fn load(
        &self,
        clock: &Clock,
        metrics: &TlsMetrics,
    ) -> Result<Option<TlsCredentials>, ConfigError> {
        TlsCredentials::load(self.files(), self.allow_plaintext, clock, metrics)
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
            ca: TlsFile::new(SECTION, "client_ca_file", &self.client_ca_file),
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

    /// Loads the files; `None` if TLS is off.
    ///
    /// # Errors
    /// [`ConfigError`] naming the setting whose file is missing, unreadable or does not fit.
    pub fn load(
        &self,
        clock: &Clock,
        metrics: &TlsMetrics,
    ) -> Result<Option<TlsCredentials>, ConfigError> {
        TlsCredentials::load(self.files(), false, clock, metrics)
    }
}

/// Metrics of TLS ports.
#[derive(Debug, Clone)]
pub struct TlsMetrics {
    expiry: IntGaugeVec,
    failures: IntCounterVec,
}

impl TlsMetrics {
    /// Registers the metrics.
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

/// Certificate, key and CAs of one port, always as the files have them. Cheap to clone.
#[derive(Clone)]
pub struct TlsCredentials(Arc<TlsCredentialsInner>);

struct TlsCredentialsInner {
    files: TlsFiles,
    allows_plaintext: bool,
    clock: Clock,
    metrics: TlsMetrics,
    log_limiter: RateLimitedLog,
    loaded: Mutex<LoadedCertificates>,
}

/// The last valid set of files.
struct LoadedCertificates {
    contents: TlsFileContents,
    configs: RustlsConfigs,
    checked_at: Duration,
    /// The last reload error, so that it is logged once.
    last_error: Option<String>,
}

impl std::fmt::Debug for TlsCredentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("TlsCredentials")
    }
}

impl TlsCredentials {
    fn load(
        files: TlsFiles,
        allows_plaintext: bool,
        clock: &Clock,
        metrics: &TlsMetrics,
    ) -> Result<Option<TlsCredentials>, ConfigError> {
        if !files.are_configured()? {
            return Ok(None);
        }
        let contents = files.read()?;
        let configs = files.build_configs(&contents, clock)?;
        let inner = TlsCredentialsInner {
            loaded: Mutex::new(LoadedCertificates {
                contents,
                configs,
                checked_at: clock.monotonic(),
                last_error: None,
            }),
            log_limiter: RateLimitedLog::new(clock),
            clock: clock.clone(),
            metrics: metrics.clone(),
            files,
            allows_plaintext,
        };
        inner.update_metrics(&inner.loaded.lock().configs);
        Ok(Some(TlsCredentials(Arc::new(inner))))
    }

    /// Polls the files until `stop`.
    pub async fn watch(self, stop: StopToken) {
        while stop.run_until_stopped(self.0.clock.sleep(POLL_INTERVAL)).await.is_some() {
            self.current();
        }
    }

    /// The configuration for new connections, reloaded if it is due.
    fn current(&self) -> RustlsConfigs {
        let now = self.0.clock.monotonic();
        let mut loaded = self.0.loaded.lock();
        if now.saturating_sub(loaded.checked_at) >= RELOAD_AFTER {
            loaded.checked_at = now;
            self.0.reload(&mut loaded);
        }
        loaded.configs.clone()
    }

    /// Whether the other side may also speak plain text.
    pub(crate) fn allows_plaintext(&self) -> bool {
        self.0.allows_plaintext
    }

    /// Whether a client may speak plain text, and does.
    pub(crate) async fn admits_plaintext(&self, stream: &TcpStream, within: Duration) -> bool {
        let mut first = [HANDSHAKE_RECORD];
        if self.allows_plaintext() {
            // If nothing arrives, the handshake reports it.
            self.0.clock.timeout(within, stream.peek(&mut first)).await;
        }
        first != [HANDSHAKE_RECORD]
    }

    /// Performs the server handshake. Failures are counted and logged, and return `None`.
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
                if self.0.log_limiter.should_log(&format!("{reason} {}", peer.ip())) {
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

    /// Performs the client handshake with another node.
    ///
    /// # Errors
    /// An I/O error, which may wrap one of rustls.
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

    fn update_metrics(&self, configs: &RustlsConfigs) {
        let seconds = i64::try_from(configs.not_after).unwrap_or(i64::MAX);
        self.metrics.expiry.with_label_values(&[self.files.port]).set(seconds);
    }

    /// Reloads the files if they have changed and are valid together.
    fn reload(&self, loaded: &mut LoadedCertificates) {
        let found = self.files.read().and_then(|contents| {
            if contents == loaded.contents {
                return Ok(None);
            }
            self.files
                .build_configs(&contents, &self.clock)
                .map(|configs| Some((contents, configs)))
        });
        let port = self.files.port;
        match found {
            Ok(None) => loaded.last_error = None,
            Ok(Some((contents, configs))) => {
                tracing::info!(port, not_after = configs.not_after, "using new certificates");
                self.update_metrics(&configs);
                *loaded = LoadedCertificates {
                    contents,
                    configs,
                    checked_at: loaded.checked_at,
                    last_error: None,
                };
            }
            // This also happens between the replacement of one file and the next.
            Err(error) => {
                let text = error.to_string();
                if loaded.last_error.as_ref() != Some(&text) {
                    tracing::warn!(port, %error, "cannot load the new certificates, still using the old ones");
                    loaded.last_error = Some(text);
                }
            }
        }
    }
}
