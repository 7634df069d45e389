//! How the members of a metastore find each other. A new group is created exactly once, and a
//! member with an empty disk joins the existing group.
//!
//! A new group is created when every member of the list is up, none of them belongs to a group, and
//! the first one by name writes the first membership. So a member that returns with an empty disk
//! can never create a second group: the others already belong to one. Its ID was created together
//! with its disk, so it does not pass for the old replica, whose promises it no longer knows. The
//! leader lets it catch up, gives it a vote, and removes the vote of the old one.

use std::collections::BTreeMap;
use std::time::Duration;

use clew_model::ErrorKind;
use clew_net::rpc::ChannelPool;
use clew_proto::metastore::v1::member_service_client::MemberServiceClient;
use clew_proto::metastore::v1::{HelloRequest, HelloResponse, JoinRequest};
use clew_raft::{NodeAddr, ReplicaId};
use clew_runtime::{Clock, ServiceError};
use futures::future::BoxFuture;
use futures::future::join_all;

use crate::MetastoreError;
use crate::error::OTHER_RELEASE;
use crate::levels::{decode_feature_range, encode_feature_range};
use crate::member::Metastore;

/// The interval for polling the other members.
const POLL_INTERVAL: Duration = Duration::from_millis(300);

/// The interval for checking whether nodes of an old release still run.
const OLD_NODES_INTERVAL: Duration = Duration::from_secs(3);

/// The timeout of a `Hello` call.
const HELLO_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a member may take to catch up and be given its vote, in one attempt.
const JOIN_TIMEOUT: Duration = Duration::from_secs(60);

/// After every this many failed attempts, the member logs what it is waiting for.
const POLLS_PER_WARNING: usize = 20;

impl Metastore {
    /// Completes once this member has a vote in its group, whose cluster exists and is at a level
    /// that this release supports. From then on, it takes part in erasures.
    ///
    /// # Errors
    /// [`MetastoreError`] when the replica fails.
    pub fn bootstrap(&self) -> BoxFuture<'_, Result<(), MetastoreError>> {
        Box::pin(async move {
            let inner = &self.0;
            self.check_not_superseded().await?;
            let mut polls = 0usize;
            // A single member initialized its group when it was opened.
            while inner.members.len() > 1
                && !inner.group.members().voters.contains_key(&inner.group.replica())
            {
                let waits_for = self.try_bootstrap().await?;
                polls += 1;
                if polls.is_multiple_of(POLLS_PER_WARNING) {
                    tracing::warn!(waits_for, "waiting for the other members of the metastore");
                }
                inner.deps.clock.sleep(POLL_INTERVAL).await;
            }
            loop {
                let mut result = self.create_cluster().await;
                if result.is_ok() {
                    result = Box::pin(self.raise_to_oldest_level()).await;
                }
                match result {
                    Ok(()) => return self.0.check_level().map(|()| self.start_erasures()),
                    Err(error) if error.is_final() => return Err(error),
                    Err(error @ MetastoreError::OldNodes { .. }) => {
                        tracing::warn!(%error, "waiting for nodes of an old release to stop");
                        inner.deps.clock.sleep(OLD_NODES_INTERVAL).await;
                    }
                    Err(error) if error.kind() == ErrorKind::Unavailable => {
                        tracing::warn!(%error, "waiting for a majority of the metastore");
                        inner.deps.clock.sleep(POLL_INTERVAL).await;
                    }
                    Err(error) => return Err(error),
                }
            }
        })
    }

    /// Fails if the other members started again from a backup or from the disk of one member. The
    /// group that this member remembers must not come to life next to theirs.
    async fn check_not_superseded(&self) -> Result<(), MetastoreError> {
        let inner = &self.0;
        if inner.group.members().voters.is_empty() {
            return Ok(());
        }
        let own = inner.inspect(|state| state.incarnation()).max(1);
        for (there, hello) in self.greet_others().await {
            if hello.is_ok_and(|hello| hello.belongs && hello.incarnation > own) {
                return Err(MetastoreError::Superseded { there: there.to_owned() });
            }
        }
        Ok(())
    }

    /// The addresses of the other members, with what they say about themselves.
    pub(crate) async fn greet_others(&self) -> Vec<(&str, Result<HelloResponse, ServiceError>)> {
        let others = self.0.members.iter().map(String::as_str).filter(|addr| *addr != self.0.addr);
        let others = Vec::from_iter(others);
        let hellos = join_all(others.iter().map(|addr| self.hello(addr))).await;
        others.into_iter().zip(hellos).collect()
    }

    /// One attempt. Returns what is still missing.
    async fn try_bootstrap(&self) -> Result<String, MetastoreError> {
        let inner = &self.0;
        let hellos = self.greet_others().await;
        let mut there = BTreeMap::from([(inner.group.replica(), NodeAddr(inner.addr.clone()))]);
        let mut absent = Vec::new();
        for (addr, hello) in hellos {
            match hello {
                Ok(hello) if hello.belongs => {
                    let joined = self.request_join(addr).await;
                    return Ok(match joined {
                        Ok(()) => "its vote".to_owned(),
                        // Retrying would not help.
                        Err(error) if error.reason == OTHER_RELEASE => {
                            return Err(MetastoreError::Leader(error));
                        }
                        Err(error) => format!("{addr} to let it in: {error}"),
                    });
                }
                Ok(hello) => {
                    there.insert(ReplicaId(hello.replica), NodeAddr(addr.to_owned()));
                }
                Err(error) => absent.push(format!("{addr} ({error})")),
            }
        }
        if !absent.is_empty() {
            return Ok(absent.join(", "));
        }
        let is_first = inner.members.iter().min() == Some(&inner.addr);
        if !is_first {
            return Ok("the first member to create the metastore".to_owned());
        }
        tracing::info!(members = inner.members.join(","), "created the metastore");
        match inner.group.initialize(there).await {
            // An earlier attempt may have initialized the group already.
            Ok(()) | Err(clew_raft::RaftGroupError::Members(_)) => Ok("an election".to_owned()),
            Err(error) => Err(error.into()),
        }
    }

    pub(crate) async fn hello(&self, addr: &str) -> Result<HelloResponse, ServiceError> {
        hello(&self.0.pool, &self.0.deps.clock, addr).await
    }

    async fn request_join(&self, addr: &str) -> Result<(), ServiceError> {
        let mut client = MemberServiceClient::new(self.0.pool.get(addr)?);
        let (replica, addr) = (self.0.group.replica().0, self.0.addr.clone());
        let join =
            JoinRequest { replica, addr, features: Some(encode_feature_range(self.0.features)) };
        self.0
            .deps
            .clock
            .timeout(JOIN_TIMEOUT, client.join(join))
            .await
            .ok_or_else(timeout_error)??;
        Ok(())
    }

    /// Gives a member with an empty disk the vote of the one that had its address. On the leader.
    pub(crate) async fn admit(&self, request: &JoinRequest) -> Result<(), MetastoreError> {
        let group = &self.0.group;
        let (replica, addr) = (ReplicaId(request.replica), NodeAddr(request.addr.clone()));
        if !self.0.members.contains(&request.addr) {
            let message = format!("{} is not in metastore.members", request.addr);
            return Err(MetastoreError::BadRequest(message));
        }
        let supported = decode_feature_range(request.features.as_ref());
        let level = self.inspect(|state| state.feature_level());
        if level > supported.newest {
            return Err(MetastoreError::Release { level, supported });
        }
        let members = group.members();
        if members.voters.contains_key(&replica) {
            return Ok(());
        }
        group.read_index().await?;
        tracing::info!(%replica, %addr, "a member is joining the metastore");
        if !members.learners.contains_key(&replica) {
            group.add_learner(replica, addr.clone()).await?;
        }
        let kept = group.members().voters.into_iter().filter(|(_, other)| *other != addr);
        let voters = kept.map(|(voter, _)| voter).chain([replica]).collect();
        group.set_voters(&voters).await?;
        tracing::info!(%replica, %addr, "the member can vote now");
        Ok(())
    }
}

pub(crate) async fn hello(
    pool: &ChannelPool,
    clock: &Clock,
    addr: &str,
) -> Result<HelloResponse, ServiceError> {
    let mut client = MemberServiceClient::new(pool.get(addr)?);
    let response = clock.timeout(HELLO_TIMEOUT, client.hello(HelloRequest {})).await;
    Ok(response.ok_or_else(timeout_error)??.into_inner())
}

fn timeout_error() -> ServiceError {
    ServiceError::new(ErrorKind::Unavailable, "metastore_silent", "no answer")
}
