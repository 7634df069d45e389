//! Connects to other nodes, with or without TLS, and explains failures.

use std::sync::Arc;
use std::time::Duration;

use clew_model::ErrorKind;
use clew_runtime::{Clock, RateLimitedLog, ServiceError};
use http::Uri;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioIo;
use tonic::Status;
use tonic::transport::Endpoint;
use tower::util::BoxCloneSyncService;
use tower::{Service as _, ServiceExt};

use super::connection::{DialTarget, NodeConnection};
use super::{BoxError, Channel};
use crate::tls::TlsCredentials;

/// How long a connection may take to be made.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// How this process connects to other nodes. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Dialer {
    credentials: Option<TlsCredentials>,
    log_limiter: Arc<RateLimitedLog>,
}

impl Dialer {
    /// Connects with these certificates, or in plain text where there are none.
    pub fn new(clock: &Clock, credentials: Option<TlsCredentials>) -> Dialer {
        Dialer { credentials, log_limiter: Arc::new(RateLimitedLog::new(clock)) }
    }

    /// Connects in plain text.
    pub fn plain(clock: &Clock) -> Dialer {
        Dialer::new(clock, None)
    }

    /// A channel to `host:port`, connected on first use and again after failures.
    ///
    /// # Errors
    /// [`ErrorKind::Invalid`] if it is not an address.
    pub fn connect(&self, addr: &str) -> Result<Channel, ServiceError> {
        // The scheme is always `http`, because the connector adds TLS below it.
        let endpoint = Endpoint::from_shared(format!("http://{addr}")).map_err(|error| {
            let message = format!("invalid address {addr:?}: {error}");
            ServiceError::new(ErrorKind::Invalid, "bad_address", message)
        })?;
        let target = Arc::new(DialTarget::new(addr, self.log_limiter.clone()));
        let mut sockets = HttpConnector::new();
        sockets.set_nodelay(true);
        sockets.set_connect_timeout(Some(CONNECT_TIMEOUT));
        let (credentials, known) = (self.credentials.clone(), target.clone());
        let connector = tower::service_fn(move |uri: Uri| {
            let mut sockets = sockets.clone();
            let (credentials, target) = (credentials.clone(), known.clone());
            async move {
                let socket = sockets.ready().await?.call(uri).await?.into_inner();
                let link = NodeConnection::establish(socket, credentials.as_ref(), target).await?;
                Ok::<_, BoxError>(TokioIo::new(link))
            }
        });
        let channel = endpoint
            .connect_timeout(CONNECT_TIMEOUT)
            // Detect a broken connection and reconnect in time for an election.
            .http2_keep_alive_interval(Duration::from_secs(3))
            .keep_alive_timeout(Duration::from_secs(3))
            .keep_alive_while_idle(true)
            .connect_with_connector_lazy(connector);
        let channel = channel.map_err(move |error| match target.refusal() {
            // The error of gRPC does not say what happened below it.
            Some(refusal) => BoxError::from(Status::unavailable(refusal)),
            None => BoxError::from(error),
        });
        Ok(Channel(BoxCloneSyncService::new(channel)))
    }
}
