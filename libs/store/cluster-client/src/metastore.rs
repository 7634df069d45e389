//! A client of the metastore, which changes and reads the catalog.

mod views;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clew_catalog::{
    CatalogRequest, CatalogView, CommandError, CommandOutcome, Incarnation, ObjectMeta, ShardId,
};
use clew_model::ErrorKind;
use clew_net::rpc::{Channel, MESSAGE_BYTES_MAX};
use clew_proto::metastore::v1::metastore_service_client::MetastoreServiceClient;
use clew_proto::metastore::v1::{ApplyRequest, FlushesOf, ViewRequest, ViewResponse};
use clew_runtime::{Clock, ServiceError};
use tonic::{Response, Status};

pub use self::views::ViewScope;

/// How long to wait for a response. The metastore itself gives up earlier.
const TIMEOUT: Duration = Duration::from_secs(20);

/// Why a command was not applied.
#[derive(Debug, thiserror::Error)]
pub enum ApplyError {
    /// It is unknown whether the command was applied. It may be sent again.
    #[error("the metastore: {0}")]
    Metastore(#[from] ServiceError),
    #[error("the catalog refused: {0}")]
    Refused(#[from] CommandError),
}

impl ApplyError {
    pub fn kind(&self) -> ErrorKind {
        match self {
            ApplyError::Metastore(error) => error.kind,
            ApplyError::Refused(refusal) => refusal.kind(),
        }
    }

    /// Converts to a service error, with the reason `refused` if the catalog refused the command.
    pub fn into_service_error(self, refused: &'static str) -> ServiceError {
        match self {
            ApplyError::Metastore(error) => error,
            ApplyError::Refused(refusal) => {
                ServiceError::new(refusal.kind(), refused, refusal.to_string())
            }
        }
    }
}

impl From<ApplyError> for ServiceError {
    fn from(error: ApplyError) -> ServiceError {
        error.into_service_error("refused")
    }
}

/// Whether a call to the metastore may succeed if it is repeated: it did not get through, took too
/// long, or found no leader.
pub fn is_transient(error: &ServiceError) -> bool {
    error.kind.is_retryable() || matches!(error.kind, ErrorKind::Fenced | ErrorKind::Cancelled)
}

/// Cheap to clone.
#[derive(Debug, Clone)]
pub struct MetastoreClient {
    client: MetastoreServiceClient<Channel>,
    clock: Clock,
    timeout: Duration,
}

impl MetastoreClient {
    /// A client of any member of the metastore.
    pub fn new(metastore: Channel, clock: Clock) -> MetastoreClient {
        let client = MetastoreServiceClient::new(metastore)
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX);
        MetastoreClient { client, clock, timeout: TIMEOUT }
    }

    /// Sets how long to wait for a response.
    #[must_use]
    pub fn with_timeout(self, timeout: Duration) -> MetastoreClient {
        MetastoreClient { timeout, ..self }
    }

    /// Applies a command to the catalog.
    ///
    /// # Errors
    /// [`ApplyError`], which says whether the command may have been applied.
    pub async fn apply<R: CatalogRequest>(&self, request: R) -> Result<R::Response, ApplyError> {
        Ok(self.apply_at(request).await?.1)
    }

    /// Like [`apply`](Self::apply), but also returns the revision of the catalog after the command.
    ///
    /// # Errors
    /// As for [`apply`](Self::apply).
    pub async fn apply_at<R: CatalogRequest>(
        &self,
        request: R,
    ) -> Result<(u64, R::Response), ApplyError> {
        let command = Bytes::from(request.into_command().encode(self.clock.now_unix()));
        let mut client = self.client.clone();
        let response = self.call(Box::pin(client.apply(ApplyRequest { command }))).await?;
        let outcome = CommandOutcome::decode(&response.outcome).map_err(decode_error)?;
        Ok((response.revision, R::response(outcome)?))
    }

    /// Reads a part of the catalog.
    ///
    /// # Errors
    /// [`ServiceError`] if the metastore is unavailable.
    pub async fn read(&self, request: ViewRequest) -> Result<ViewResponse, ServiceError> {
        let mut client = self.client.clone();
        self.call(Box::pin(client.view(request))).await
    }

    /// The shards, with the blocks of one tenant, or of all tenants.
    ///
    /// # Errors
    /// [`ServiceError`] if the metastore is unavailable or its response is malformed.
    pub async fn view(&self, tenant: Option<&str>) -> Result<CatalogView, ServiceError> {
        self.current_view(ViewScope { tenant, shard: None }, None).await.map(Arc::unwrap_or_clone)
    }

    /// The shards and their watermarks, without any blocks.
    ///
    /// # Errors
    /// [`ServiceError`] if the metastore is unavailable or its response is malformed.
    pub async fn shards(&self) -> Result<CatalogView, ServiceError> {
        let request = ViewRequest { shards_only: true, ..ViewRequest::default() };
        CatalogView::decode(&self.read(request).await?.view).map_err(decode_error)
    }

    /// The objects flushed from the log of a shard in the last `within`, oldest first. The
    /// metastore measures the time.
    ///
    /// # Errors
    /// [`ServiceError`] if the metastore is unavailable or its response is malformed.
    pub async fn flushes(
        &self,
        shard: ShardId,
        incarnation: Incarnation,
        within: Duration,
    ) -> Result<Vec<ObjectMeta>, ServiceError> {
        let within = u64::try_from(within.as_nanos()).unwrap_or(u64::MAX);
        let flushes_of = FlushesOf {
            shard: shard.0,
            incarnation: incarnation.0,
            since_unix_nanos: self.clock.now_unix().0.saturating_sub(within),
            within_nanos: Some(within),
        };
        let request = ViewRequest { flushes_of: Some(flushes_of), ..ViewRequest::default() };
        let response = self.read(request).await?;
        let objects = response.flushes.iter().map(|bytes| ObjectMeta::decode(bytes));
        objects.collect::<Result<_, _>>().map_err(decode_error)
    }

    /// Runs any call to the metastore with the timeout of this client.
    ///
    /// # Errors
    /// [`ServiceError`] if the call fails or takes too long.
    pub async fn call<T>(
        &self,
        call: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Result<T, ServiceError> {
        match self.clock.timeout(self.timeout, call).await {
            Some(response) => Ok(response?.into_inner()),
            None => Err(ServiceError::new(
                ErrorKind::Unavailable,
                "metastore_silent",
                "the metastore does not respond",
            )),
        }
    }
}

fn decode_error(error: impl std::fmt::Display) -> ServiceError {
    let message = format!("cannot read the response of the metastore: {error}");
    ServiceError::new(ErrorKind::Internal, "metastore_answer", message)
}
