//! Posts to the receiver, and interprets its responses.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clew_model::{ErrorKind, TenantId};
use clew_runtime::ServiceError;
use http::{HeaderMap, HeaderValue, header};

use crate::http_client::{request_headers, sensitive_value};
use crate::ruler::Ruler;

/// How long a receiver may take to respond.
const TIMEOUT: Duration = Duration::from_secs(20);

/// How Prometheus, Mimir and Thanos say that a series already has a sample at or after this time.
const CONFLICT_MESSAGES: [&str; 3] = ["out of order", "out-of-order", "duplicate"];

/// Posts the metrics of a tenant to the remote write receiver.
pub(super) struct RemoteWriteClient {
    ruler: Arc<Ruler>,
    headers: HeaderMap,
}

/// The outcome of a request that must not be repeated.
pub(super) enum WriteOutcome {
    Accepted,
    /// The receiver already has samples for this time.
    Conflict(String),
    /// The receiver will never accept the request.
    Refused(String),
}

impl RemoteWriteClient {
    pub(super) fn new(ruler: &Arc<Ruler>, tenant: &TenantId) -> RemoteWriteClient {
        let config = &ruler.config.remote_write;
        let tenant = ruler.config.multitenancy_enabled.then_some(tenant);
        let mut headers = request_headers(&config.headers, &ruler.config.version, tenant);
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/x-protobuf"));
        headers.insert(header::CONTENT_ENCODING, HeaderValue::from_static("snappy"));
        headers.insert("x-prometheus-remote-write-version", HeaderValue::from_static("0.1.0"));
        if let Some(value) = sensitive_value(&config.authorization).filter(|own| !own.is_empty()) {
            headers.insert(header::AUTHORIZATION, value);
        }
        RemoteWriteClient { ruler: Arc::clone(ruler), headers }
    }

    /// Sends one request.
    ///
    /// # Errors
    /// [`ServiceError`] if it has to be sent again, with the time that the receiver asks to wait.
    pub(super) async fn write(&self, body: Bytes) -> Result<WriteOutcome, ServiceError> {
        let outcome = self.post(body).await;
        let result = match outcome {
            Ok(WriteOutcome::Accepted) => "sent",
            Ok(WriteOutcome::Conflict(_) | WriteOutcome::Refused(_)) => "refused",
            Err(_) => "failed",
        };
        self.ruler.metrics.remote_write.with_label_values(&[result]).inc();
        outcome
    }

    async fn post(&self, body: Bytes) -> Result<WriteOutcome, ServiceError> {
        let unavailable =
            |reason: String| ServiceError::new(ErrorKind::Unavailable, "receiver", reason);
        let url = &self.ruler.config.remote_write.url;
        let response =
            self.ruler.post(url, self.headers.clone(), body, TIMEOUT).await.map_err(unavailable)?;
        if response.status.is_success() {
            return Ok(WriteOutcome::Accepted);
        }
        let reason = format!("{}: {}", response.status, response.text);
        if response.is_temporary() {
            return Err(ServiceError { retry_after: response.retry_after, ..unavailable(reason) });
        }
        match CONFLICT_MESSAGES.iter().any(|words| response.text.contains(words)) {
            true => Ok(WriteOutcome::Conflict(reason)),
            false => Ok(WriteOutcome::Refused(reason)),
        }
    }
}
