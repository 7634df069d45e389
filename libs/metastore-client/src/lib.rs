//! A client of the metastore, which changes and reads the catalog.

use std::time::Duration;

use bytes::Bytes;
use clew_catalog::{CommandError, Incarnation, ObjectMeta, Outcome, Request, ShardId, View};
use clew_model::ErrorKind;
use clew_node::rpc::{Channel, MESSAGE_BYTES_MAX};
use clew_node::{Clock, Problem};
use clew_proto::metastore::v1::metastore_service_client::MetastoreServiceClient;
use clew_proto::metastore::v1::{ApplyRequest, FlushesOf, ViewRequest, ViewResponse};
use tonic::{Response, Status};

/// How long to wait for a response. The metastore itself gives up earlier.
const TIMEOUT: Duration = Duration::from_secs(20);

/// Why a command was not applied.
#[derive(Debug, thiserror::Error)]
pub enum ApplyError {
    /// It is unknown whether the command was applied. It may be sent again.
    #[error("the metastore: {0}")]
    Metastore(#[from] Problem),
    #[error("the catalog refused: {0}")]
    Refused(#[from] CommandError),
}

impl ApplyError {
    pub fn kind(&self) -> ErrorKind {
        match self {
            ApplyError::Metastore(problem) => problem.kind,
            ApplyError::Refused(refusal) => refusal.kind(),
        }
    }

    /// The problem to report, with the code `refused` if the catalog refused the command.
    pub fn into_problem(self, refused: &'static str) -> Problem {
        match self {
            ApplyError::Metastore(problem) => problem,
            ApplyError::Refused(refusal) => {
                Problem::new(refusal.kind(), refused, refusal.to_string())
            }
        }
    }
}

impl From<ApplyError> for Problem {
    fn from(error: ApplyError) -> Problem {
        error.into_problem("refused")
    }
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
    pub async fn apply<R: Request>(&self, request: R) -> Result<R::Answer, ApplyError> {
        Ok(self.apply_at(request).await?.1)
    }

    /// Like [`apply`](Self::apply), but also returns the revision of the catalog after the command.
    ///
    /// # Errors
    /// The same.
    pub async fn apply_at<R: Request>(&self, request: R) -> Result<(u64, R::Answer), ApplyError> {
        let command = Bytes::from(request.into_command().encode(self.clock.now_unix()));
        let mut client = self.client.clone();
        let answer = self.limited(Box::pin(client.apply(ApplyRequest { command }))).await?;
        let outcome = Outcome::decode(&answer.outcome).map_err(unreadable)?;
        Ok((answer.revision, R::answer(outcome)?))
    }

    /// Reads a part of the catalog.
    ///
    /// # Errors
    /// [`Problem`] if the metastore is unavailable.
    pub async fn read(&self, request: ViewRequest) -> Result<ViewResponse, Problem> {
        let mut client = self.client.clone();
        self.limited(Box::pin(client.view(request))).await
    }

    /// The shards, with the blocks of one tenant, or of all tenants.
    ///
    /// # Errors
    /// [`Problem`] if the metastore is unavailable or its response is malformed.
    pub async fn view(&self, tenant: Option<&str>) -> Result<View, Problem> {
        let tenants = tenant.map(str::to_owned).into_iter().collect();
        let answer = self.read(ViewRequest { tenants, ..ViewRequest::default() }).await?;
        View::decode(&answer.view).map_err(unreadable)
    }

    /// The shards and their watermarks, without any blocks.
    ///
    /// # Errors
    /// [`Problem`] if the metastore is unavailable or its response is malformed.
    pub async fn shards(&self) -> Result<View, Problem> {
        let request = ViewRequest { shards_only: true, ..ViewRequest::default() };
        View::decode(&self.read(request).await?.view).map_err(unreadable)
    }

    /// The objects flushed from the log of a shard `within` the last time, oldest first. The
    /// metastore measures the time.
    ///
    /// # Errors
    /// [`Problem`] if the metastore is unavailable or its response is malformed.
    pub async fn flushes(
        &self,
        shard: ShardId,
        incarnation: Incarnation,
        within: Duration,
    ) -> Result<Vec<ObjectMeta>, Problem> {
        let within = u64::try_from(within.as_nanos()).unwrap_or(u64::MAX);
        let flushes_of = FlushesOf {
            shard: shard.0,
            incarnation: incarnation.0,
            since_unix_nanos: self.clock.now_unix().0.saturating_sub(within),
            within_nanos: Some(within),
        };
        let request = ViewRequest { flushes_of: Some(flushes_of), ..ViewRequest::default() };
        let answer = self.read(request).await?;
        let objects = answer.flushes.iter().map(|bytes| ObjectMeta::decode(bytes));
        objects.collect::<Result<_, _>>().map_err(unreadable)
    }

    /// Waits for the response of the metastore to any call, but not forever.
    ///
    /// # Errors
    /// [`Problem`] if the call fails or takes too long.
    pub async fn limited<T>(
        &self,
        call: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Result<T, Problem> {
        match self.clock.timeout(self.timeout, call).await {
            Some(answer) => Ok(answer?.into_inner()),
            None => Err(Problem::new(
                ErrorKind::Unavailable,
                "metastore_silent",
                "the metastore does not respond",
            )),
        }
    }
}

fn unreadable(error: impl std::fmt::Display) -> Problem {
    let message = format!("cannot read the response of the metastore: {error}");
    Problem::new(ErrorKind::Internal, "metastore_answer", message)
}
