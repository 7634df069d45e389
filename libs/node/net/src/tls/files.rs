//! Builds rustls configurations from PEM files. Errors name the setting.

use std::sync::Arc;

use clew_config::ConfigError;
use clew_runtime::Clock;
use rustls::client::danger::ServerCertVerifier as _;
use rustls::client::{Resumption, WebPkiServerVerifier};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::version::{TLS12, TLS13};
use rustls::{ClientConfig, RootCertStore, ServerConfig, SupportedProtocolVersion};

use super::expiry;
use super::handshake_error::describe_certificate_error;

/// The protocol of the internal port (RFC 9113 section 3.1).
const HTTP2: &[u8] = b"h2";

/// The other protocol of public ports (RFC 7301 section 6).
const HTTP1: &[u8] = b"http/1.1";

/// One file and the setting that names it.
#[derive(Debug, Clone)]
pub(super) struct TlsFile {
    key: String,
    path: String,
}

impl TlsFile {
    pub(super) fn new(section: &str, key: &str, path: &str) -> TlsFile {
        TlsFile { key: format!("{section}.{key}"), path: path.to_owned() }
    }

    fn is_given(&self) -> bool {
        !self.path.is_empty()
    }

    fn config_error(&self, message: impl std::fmt::Display) -> ConfigError {
        let message = format!("{}: {message}", self.path);
        ConfigError::Key { key: self.key.clone(), message }
    }

    fn read(&self) -> Result<Vec<u8>, ConfigError> {
        std::fs::read(&self.path)
            .map_err(|error| self.config_error(format!("cannot read it: {error}")))
    }
}

/// The files of one port.
#[derive(Debug, Clone)]
pub(super) struct TlsFiles {
    /// What the port is called in metrics and logs.
    pub(super) port: &'static str,
    /// The CAs for client certificates. Without them, clients need no certificate.
    pub(super) ca: TlsFile,
    pub(super) certificate: TlsFile,
    pub(super) key: TlsFile,
    /// The server name and its setting, if the certificate is also used for outgoing calls.
    pub(super) peers: Option<TlsFile>,
}

/// What is in the files.
#[derive(PartialEq, Eq)]
pub(super) struct TlsFileContents {
    ca: Option<Vec<u8>>,
    certificate: Vec<u8>,
    key: Vec<u8>,
}

/// The rustls configurations of one port.
#[derive(Clone)]
pub(super) struct RustlsConfigs {
    pub(super) server: Arc<ServerConfig>,
    /// The configuration for outgoing calls, and the server name to verify.
    pub(super) client: Option<(Arc<ClientConfig>, ServerName<'static>)>,
    /// The end of the certificate's validity, in Unix seconds.
    pub(super) not_after: u64,
}

impl TlsFiles {
    /// Whether TLS is configured. An incomplete set of files is an error.
    pub(super) fn are_configured(&self) -> Result<bool, ConfigError> {
        let needs_authorities = self.peers.is_some();
        let all = [&self.ca, &self.certificate, &self.key];
        if !all.iter().any(|file| file.is_given()) {
            return Ok(false);
        }
        let mut needed = all.into_iter().skip(usize::from(!needs_authorities));
        if let Some(file) = needed.find(|file| !file.is_given()) {
            let given = all.iter().find(|file| file.is_given()).map_or("", |file| &file.key);
            let message = format!("empty, but {given} is set: set both");
            return Err(ConfigError::Key { key: file.key.clone(), message });
        }
        Ok(true)
    }

    pub(super) fn read(&self) -> Result<TlsFileContents, ConfigError> {
        let ca = self.ca.is_given().then(|| self.ca.read());
        Ok(TlsFileContents {
            ca: ca.transpose()?,
            certificate: self.certificate.read()?,
            key: self.key.read()?,
        })
    }

    /// Builds the server and client configurations. Fails if the files do not match, or if nodes
    /// with the same CAs would reject them.
    pub(super) fn build_configs(
        &self,
        contents: &TlsFileContents,
        clock: &Clock,
    ) -> Result<RustlsConfigs, ConfigError> {
        let chain = parse_certificates(&self.certificate, &contents.certificate)?;
        let key = PrivateKeyDer::from_pem_slice(&contents.key).map_err(|error| {
            self.key.config_error(format!("not a private key in PEM format: {error}"))
        })?;
        let ends = chain.iter().map(|certificate| expiry::not_after(certificate));
        let ends: Option<Vec<u64>> = ends.collect();
        let not_after = ends.and_then(|ends| ends.into_iter().min());
        let not_after =
            not_after.ok_or_else(|| self.certificate.config_error("not a certificate"))?;
        let roots = match &contents.ca {
            Some(bytes) => Some(Arc::new(self.root_store(bytes)?)),
            None => None,
        };
        let client = match (&self.peers, &roots) {
            (Some(peers), Some(roots)) => {
                Some(self.client_config(peers, roots, &chain, &key, clock)?)
            }
            _ => None,
        };
        let server = Arc::new(self.server_config(roots.as_ref(), chain, key, clock)?);
        Ok(RustlsConfigs { server, client, not_after })
    }

    fn root_store(&self, bytes: &[u8]) -> Result<RootCertStore, ConfigError> {
        let mut roots = RootCertStore::empty();
        for certificate in parse_certificates(&self.ca, bytes)? {
            roots.add(certificate).map_err(|error| self.ca.config_error(error))?;
        }
        Ok(roots)
    }

    /// Builds the client configuration, after checking that a peer with the same files would accept
    /// the certificate.
    fn client_config(
        &self,
        peers: &TlsFile,
        roots: &Arc<RootCertStore>,
        chain: &[CertificateDer<'static>],
        key: &PrivateKeyDer<'static>,
        clock: &Clock,
    ) -> Result<(Arc<ClientConfig>, ServerName<'static>), ConfigError> {
        let name = ServerName::try_from(peers.path.clone()).map_err(|error| ConfigError::Key {
            key: peers.key.clone(),
            message: error.to_string(),
        })?;
        let provider = crypto_provider();
        let verifier = WebPkiServerVerifier::builder_with_provider(roots.clone(), provider.clone());
        let verifier = verifier.build().map_err(|error| self.ca.config_error(error))?;
        if let Some((own, above)) = chain.split_first() {
            let now = RustlsClock(clock.clone()).now();
            verifier
                .verify_server_cert(own, above, &name, &[], now)
                .map_err(|error| self.untrusted_certificate_error("server", &error))?;
            self.client_verifier(roots)?
                .verify_client_cert(own, above, now)
                .map_err(|error| self.untrusted_certificate_error("client", &error))?;
        }
        let time = Arc::new(RustlsClock(clock.clone()));
        let mut config = ClientConfig::builder_with_details(provider, time)
            .with_protocol_versions(&[&TLS13])
            .map_err(|error| self.certificate.config_error(error))?
            .with_webpki_verifier(verifier)
            .with_client_auth_cert(chain.to_vec(), key.clone_key())
            .map_err(|error| self.key_mismatch_error(&error))?;
        config.alpn_protocols = vec![HTTP2.to_vec()];
        // Connections are long-lived, and each new one must verify the certificate again.
        config.resumption = Resumption::disabled();
        Ok((Arc::new(config), name))
    }

    fn server_config(
        &self,
        roots: Option<&Arc<RootCertStore>>,
        chain: Vec<CertificateDer<'static>>,
        key: PrivateKeyDer<'static>,
        clock: &Clock,
    ) -> Result<ServerConfig, ConfigError> {
        let is_internal = self.peers.is_some();
        let versions: &[&SupportedProtocolVersion] =
            if is_internal { &[&TLS13] } else { &[&TLS13, &TLS12] };
        let time = Arc::new(RustlsClock(clock.clone()));
        let builder = ServerConfig::builder_with_details(crypto_provider(), time)
            .with_protocol_versions(versions)
            .map_err(|error| self.certificate.config_error(error))?;
        let builder = match roots {
            Some(roots) => builder.with_client_cert_verifier(self.client_verifier(roots)?),
            None => builder.with_no_client_auth(),
        };
        let config = builder.with_single_cert(chain, key);
        let mut config = config.map_err(|error| self.key_mismatch_error(&error))?;
        config.alpn_protocols = match is_internal {
            true => vec![HTTP2.to_vec()],
            false => vec![HTTP2.to_vec(), HTTP1.to_vec()],
        };
        if roots.is_some() {
            // A ticket would let a client in again without a look at its certificate.
            config.send_tls13_tickets = 0;
        }
        Ok(config)
    }

    fn client_verifier(
        &self,
        roots: &Arc<RootCertStore>,
    ) -> Result<Arc<dyn rustls::server::danger::ClientCertVerifier>, ConfigError> {
        let verifier =
            WebPkiClientVerifier::builder_with_provider(roots.clone(), crypto_provider());
        verifier.build().map_err(|error| self.ca.config_error(error))
    }

    fn untrusted_certificate_error(&self, side: &str, error: &rustls::Error) -> ConfigError {
        let why = match error {
            rustls::Error::InvalidCertificate(error) => describe_certificate_error(error),
            other => other.to_string(),
        };
        self.certificate.config_error(format!(
            "other nodes would reject it as a {side} certificate, given the CAs in {}: {why}",
            self.ca.path
        ))
    }

    fn key_mismatch_error(&self, error: &rustls::Error) -> ConfigError {
        match error {
            rustls::Error::InconsistentKeys(_) => self.key.config_error(format!(
                "does not match the certificate in {}",
                self.certificate.path
            )),
            other => self.key.config_error(other),
        }
    }
}

fn parse_certificates(
    file: &TlsFile,
    bytes: &[u8],
) -> Result<Vec<CertificateDer<'static>>, ConfigError> {
    let found = CertificateDer::pem_slice_iter(bytes).collect::<Result<Vec<_>, _>>();
    let found = found.map_err(|error| file.config_error(format!("not in PEM format: {error}")))?;
    if found.is_empty() {
        return Err(file.config_error("contains no certificate in PEM format"));
    }
    Ok(found)
}

/// The cryptography that the bucket's client uses, too.
fn crypto_provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::aws_lc_rs::default_provider())
}

/// The process's clock for rustls.
#[derive(Debug)]
struct RustlsClock(Clock);

impl RustlsClock {
    fn now(&self) -> UnixTime {
        UnixTime::since_unix_epoch(std::time::Duration::from_nanos(self.0.now_unix().0))
    }
}

impl rustls::time_provider::TimeProvider for RustlsClock {
    fn current_time(&self) -> Option<UnixTime> {
        Some(self.now())
    }
}
