//! Forwards requests to the leader. A client may call any member: a follower forwards the request,
//! or confirms with the leader that its own state is current.

use std::time::Duration;

use bytes::Bytes;
use clew_catalog::{CatalogCommand, CatalogRequest, CommandOutcome};
use clew_model::ErrorKind;
use clew_net::rpc::{Channel, MESSAGE_BYTES_MAX};
use clew_proto::metastore::v1::catalog_service_client::CatalogServiceClient;
use clew_proto::metastore::v1::member_service_client::MemberServiceClient;
use clew_proto::metastore::v1::metastore_service_client::MetastoreServiceClient;
use clew_proto::metastore::v1::{
    ApplyRequest, BackupRequest, BackupResponse, JoinRequest, ReadIndexRequest,
};
use clew_runtime::ServiceError;
use tonic::metadata::MetadataMap;
use tonic::{Request, Response, Status};

use crate::MetastoreError;
use crate::member::MetastoreInner;

/// Between two attempts while there is no leader.
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// The timeout of one call to the leader, after which the leader is looked up again.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);

/// Marks a request that a member sends on behalf of a client, so that none goes in circles.
const FORWARDED: &str = "clew-forwarded";

/// Whether another member sent the request.
pub(crate) fn is_forwarded(metadata: &MetadataMap) -> bool {
    metadata.contains_key(FORWARDED)
}

/// A request as a member sends it to the leader.
pub(crate) fn forwarded<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.metadata_mut().insert(FORWARDED, tonic::metadata::MetadataValue::from_static("1"));
    request
}

/// Whether the leader is this member or a remote one.
enum LeaderLocation {
    Here,
    There(Channel),
}

impl MetastoreInner {
    /// Whether this member leads, as far as it knows.
    pub(crate) fn is_leader(&self) -> bool {
        self.group.leadership().borrow().is_leader
    }

    fn leader(&self) -> Option<LeaderLocation> {
        let leadership = *self.group.leadership().borrow();
        if leadership.is_leader {
            return Some(LeaderLocation::Here);
        }
        let addr = self.group.members().voters.get(&leadership.leader?).cloned()?;
        Some(LeaderLocation::There(self.pool.get(&addr.0).ok()?))
    }

    /// Proposes a request of the metastore itself. Unless `only_as_leader`, a follower forwards it.
    pub(crate) async fn propose<R: CatalogRequest>(
        &self,
        request: R,
        only_as_leader: bool,
    ) -> Result<R::Response, MetastoreError> {
        let command = Bytes::from(request.into_command().encode(self.deps.clock.now_unix()));
        Ok(R::response(self.apply(command, only_as_leader).await?.1)?)
    }

    /// Proposes a command, here or through the leader. While there is none it waits and tries
    /// again: every command may be repeated.
    pub(crate) async fn apply(
        &self,
        command: Bytes,
        is_forwarded: bool,
    ) -> Result<(u64, CommandOutcome), MetastoreError> {
        loop {
            let error = match self.leader() {
                Some(LeaderLocation::Here) => {
                    let command = Bytes::from(CatalogCommand::stamp(&command, self.stamp()));
                    match Box::pin(self.group.propose(command, self.timeout)).await {
                        Ok(proposed) => return Ok((proposed.log_id.index, proposed.response)),
                        Err(error) => MetastoreError::Raft(error),
                    }
                }
                _ if is_forwarded => return Err(MetastoreError::NotLeader),
                Some(LeaderLocation::There(channel)) => {
                    let mut client = MetastoreServiceClient::new(channel)
                        .max_decoding_message_size(MESSAGE_BYTES_MAX)
                        .max_encoding_message_size(MESSAGE_BYTES_MAX);
                    let message = ApplyRequest { command: command.clone() };
                    match self.call_with_timeout(Box::pin(client.apply(forwarded(message)))).await {
                        Ok(response) => {
                            let outcome = CommandOutcome::decode(&response.outcome);
                            let outcome = outcome.map_err(|error| decode_error(&error))?;
                            return Ok((response.revision, outcome));
                        }
                        Err(error) => MetastoreError::Leader(error),
                    }
                }
                None => MetastoreError::NoLeader,
            };
            self.pause_before_retry(error, is_forwarded).await?;
        }
    }

    /// Makes sure that what is read here now includes everything committed before the call.
    pub(crate) async fn read_barrier(&self) -> Result<(), MetastoreError> {
        loop {
            let error = match self.leader() {
                Some(LeaderLocation::Here) => match Box::pin(self.group.read_index()).await {
                    Ok(_) => return Ok(()),
                    Err(error) => MetastoreError::Raft(error),
                },
                Some(LeaderLocation::There(channel)) => {
                    let mut client = MemberServiceClient::new(channel);
                    let call = Box::pin(client.read_index(ReadIndexRequest {}));
                    match self.call_with_timeout(call).await {
                        Ok(response) => return Ok(self.group.wait_applied(response.index).await?),
                        Err(error) => MetastoreError::Leader(error),
                    }
                }
                None => MetastoreError::NoLeader,
            };
            self.pause_before_retry(error, false).await?;
        }
    }

    /// Forwards a call to the leader, with retries. `None` if this member is the leader.
    pub(crate) async fn forward_to_leader<T, F>(
        &self,
        is_forwarded: bool,
        call: impl Fn(Channel) -> F,
    ) -> Result<Option<T>, MetastoreError>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        loop {
            let error = match self.leader() {
                Some(LeaderLocation::Here) => return Ok(None),
                _ if is_forwarded => return Err(MetastoreError::NotLeader),
                Some(LeaderLocation::There(channel)) => {
                    match self.call_with_timeout(Box::pin(call(channel))).await {
                        Ok(response) => return Ok(Some(response)),
                        Err(error) => MetastoreError::Leader(error),
                    }
                }
                None => MetastoreError::NoLeader,
            };
            self.pause_before_retry(error, is_forwarded).await?;
        }
    }

    /// Sends a newcomer's request to the leader; it may take long.
    pub(crate) async fn forward_join(&self, message: &JoinRequest) -> Result<(), MetastoreError> {
        let Some(LeaderLocation::There(channel)) = self.leader() else {
            return Err(MetastoreError::NoLeader);
        };
        let mut client = MemberServiceClient::new(channel);
        let joined = Box::pin(client.join(forwarded(message.clone()))).await;
        joined.map(|_| ()).map_err(|status| MetastoreError::Leader(ServiceError::from(status)))
    }

    /// Has the leader back the catalog up; it may take long.
    pub(crate) async fn forward_backup(&self) -> Result<BackupResponse, MetastoreError> {
        let Some(LeaderLocation::There(channel)) = self.leader() else {
            return Err(MetastoreError::NoLeader);
        };
        let mut client = CatalogServiceClient::new(channel);
        let made = Box::pin(client.backup(forwarded(BackupRequest {}))).await;
        made.map(Response::into_inner).map_err(|s| MetastoreError::Leader(ServiceError::from(s)))
    }

    async fn call_with_timeout<T>(
        &self,
        call: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Result<T, ServiceError> {
        let term = self.group.leadership().borrow().term;
        let mut leadership = self.group.leadership();
        let answered = async {
            tokio::select! {
                biased;
                response = call => Some(response),
                // A new term has begun, so the old leader may never respond.
                _ = leadership.wait_for(|now| now.term > term) => None,
            }
        };
        match self.deps.clock.timeout(ATTEMPT_TIMEOUT, answered).await.flatten() {
            Some(Ok(response)) => Ok(response.into_inner()),
            Some(Err(status)) => Err(ServiceError::from(status)),
            None => Err(ServiceError::new(
                ErrorKind::Unavailable,
                "metastore_silent",
                "the leader of the metastore does not respond",
            )),
        }
    }

    /// Fails for good if trying again would not help. The caller decides how long to continue.
    async fn pause_before_retry(
        &self,
        error: MetastoreError,
        is_forwarded: bool,
    ) -> Result<(), MetastoreError> {
        if is_forwarded || error.is_final() || error.kind() != ErrorKind::Unavailable {
            return Err(error);
        }
        self.deps.clock.sleep(RETRY_DELAY).await;
        Ok(())
    }
}

fn decode_error(error: &clew_catalog::CatalogDecodeError) -> MetastoreError {
    let message = format!("cannot read the response of the leader: {error}");
    MetastoreError::Leader(ServiceError::new(ErrorKind::Internal, "metastore_answer", message))
}
