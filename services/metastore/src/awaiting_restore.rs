//! A member without a catalog on its disk, while the bucket has objects of one.
//!
//! It must not create a new cluster, which would know none of the objects and would delete them as
//! orphans. So it waits for another member that has the catalog, or for an operator who restores
//! one.

use std::sync::Arc;
use std::time::Duration;

use clew_proto::metastore::v1::catalog_service_server::{CatalogService, CatalogServiceServer};
use clew_proto::metastore::v1::{BackupRequest, BackupResponse, RestoreRequest, RestoreResponse};
use clew_raft::GroupId;
use clew_runtime::Deps;
use futures::future::BoxFuture;
use futures::future::join_all;
use tokio::sync::watch;
use tonic::{Request, Response, Status};

use crate::audit::AuditedCall;
use crate::bootstrap::hello;
use crate::leader::is_forwarded;
use crate::member::{Metastore, MetastoreDeps};
use crate::restore::{
    RestoreSource, install_recovered, is_bucket_in_use, may_apply, restore_response, seed_group,
};
use crate::{MetastoreConfig, MetastoreError};

/// The interval for polling the bucket and the other members.
const POLL_INTERVAL: Duration = Duration::from_millis(300);

/// The number of failed checks after which it logs what it is waiting for; after that, it logs
/// every so many checks.
const POLLS_PER_WARNING: usize = 20;

/// How long to wait for a read barrier before concluding that the majority is lost.
const LEADER_TIMEOUT: Duration = Duration::from_secs(5);

/// A member that waits for a restore, or for a peer that has the catalog.
#[derive(Clone)]
pub struct AwaitingRestore(Arc<AwaitingRestoreInner>);

struct AwaitingRestoreInner {
    source: RestoreSource,
    parts: MetastoreDeps,
    /// Whether a restore has completed. Locked during a restore.
    done: tokio::sync::Mutex<bool>,
    restored_signal: watch::Sender<bool>,
}

impl MetastoreConfig {
    /// Checks whether this member has to wait for a catalog. Installs a recovered catalog first, if
    /// there is one.
    ///
    /// # Errors
    /// [`MetastoreError`] when the disk fails.
    pub fn check_needs_restore<'a>(
        &'a self,
        deps: &'a Deps,
        parts: &'a MetastoreDeps,
    ) -> BoxFuture<'a, Result<Option<AwaitingRestore>, MetastoreError>> {
        Box::pin(async move {
            let store = parts.host.store();
            install_recovered(&parts.data_dir, deps, store, &parts.addr).await?;
            let held = store.groups_on_disk()?;
            if held.iter().any(|(group, _)| *group == GroupId::metastore()) {
                return Ok(None);
            }
            let mut polls = 0usize;
            let is_bucket_in_use = loop {
                match is_bucket_in_use(&parts.bucket).await {
                    Ok(is_bucket_in_use) => break is_bucket_in_use,
                    Err(error) if polls.is_multiple_of(POLLS_PER_WARNING) => {
                        tracing::warn!(%error, "waiting for the bucket: a new metastore first has to \
                                            know whether it is empty");
                    }
                    Err(_) => {}
                }
                polls += 1;
                deps.clock.sleep(POLL_INTERVAL).await;
            };
            let source = RestoreSource { deps: deps.clone(), bucket: parts.bucket.clone() };
            Ok(is_bucket_in_use.then(|| {
                AwaitingRestore(Arc::new(AwaitingRestoreInner {
                    source,
                    parts: parts.clone(),
                    done: tokio::sync::Mutex::default(),
                    restored_signal: watch::Sender::new(false),
                }))
            }))
        })
    }
}

impl AwaitingRestore {
    /// The gRPC service that accepts a restore.
    pub fn server(&self) -> CatalogServiceServer<AwaitingRestore> {
        let limit = clew_net::rpc::MESSAGE_BYTES_MAX;
        CatalogServiceServer::new(self.clone())
            .max_decoding_message_size(limit)
            .max_encoding_message_size(limit)
    }

    /// Completes once there is a catalog, here or at another member.
    pub async fn wait(&self) {
        let clock = &self.0.source.deps.clock;
        let mut restored_signal = self.0.restored_signal.subscribe();
        for poll in 0usize.. {
            if *restored_signal.borrow() {
                return;
            }
            if let Some(other) = self.other_with_catalog().await {
                tracing::info!(other, "another member has the catalog");
                return;
            }
            if poll.is_multiple_of(POLLS_PER_WARNING) && poll > 0 {
                tracing::warn!(
                    "the bucket is in use, but no member has its catalog: waiting for a member \
                     that has it, or for `clew catalog restore` (for a new cluster, use an empty \
                     bucket or another prefix)"
                );
            }
            let restored = restored_signal.wait_for(|done| *done);
            if let Some(Ok(_)) = clock.timeout(POLL_INTERVAL, restored).await {
                return;
            }
        }
    }

    async fn other_with_catalog(&self) -> Option<String> {
        let MetastoreDeps { members, addr, .. } = &self.0.parts;
        let others = members.iter().filter(|member| *member != addr);
        let hellos = join_all(others.map(|other| async move {
            let hello = hello(&self.0.parts.pool, &self.0.source.deps.clock, other).await.ok()?;
            hello.belongs.then(|| other.clone())
        }));
        hellos.await.into_iter().flatten().next()
    }

    async fn do_restore(&self, request: RestoreRequest) -> Result<RestoreResponse, MetastoreError> {
        let inner = &self.0;
        let mut done = inner.done.lock().await;
        if *done {
            return Err(MetastoreError::HasCatalog("the catalog was already restored".to_owned()));
        }
        if let Some(other) = self.other_with_catalog().await {
            let message = format!("{other} has a catalog, so this member joins it");
            return Err(MetastoreError::HasCatalog(message));
        }
        let restored = inner.source.plan_restore(&request, None).await?;
        if !may_apply(&request, &restored) {
            return Ok(restore_response(&restored, false, false));
        }
        let store = inner.parts.host.store();
        seed_group(&inner.source.deps, store, &inner.parts.addr, &restored.state).await?;
        *done = true;
        inner.restored_signal.send_replace(true);
        tracing::warn!(
            revision = restored.report.revision,
            adopted = restored.report.adopted,
            gaps = restored.report.gaps.len(),
            "restored the catalog"
        );
        Ok(restore_response(&restored, true, false))
    }
}

/// Runs a restore in its own task, so that it completes even if the client disconnects.
async fn run_detached(
    deps: &Deps,
    work: impl Future<Output = Result<RestoreResponse, MetastoreError>> + Send + 'static,
) -> Result<Response<RestoreResponse>, Status> {
    Ok(Response::new(deps.tasks.run(work).await.map_err(MetastoreError::from)??))
}

#[tonic::async_trait]
impl CatalogService for AwaitingRestore {
    async fn backup(&self, _: Request<BackupRequest>) -> Result<Response<BackupResponse>, Status> {
        Err(MetastoreError::NoBackup("this member has no catalog".to_owned()).into())
    }

    async fn restore(
        &self,
        request: Request<RestoreRequest>,
    ) -> Result<Response<RestoreResponse>, Status> {
        let audited = AuditedCall::new(&request, None, "Restore");
        let (awaiting, request) = (self.clone(), request.into_inner());
        let restore = async move { awaiting.do_restore(request).await };
        AuditedCall::around(audited, Box::pin(run_detached(&self.0.source.deps, restore))).await
    }
}

impl Metastore {
    /// The service for backups, and for a member that has lost the majority of its group.
    pub fn catalog_server(&self) -> CatalogServiceServer<Metastore> {
        let limit = clew_net::rpc::MESSAGE_BYTES_MAX;
        CatalogServiceServer::new(self.clone())
            .max_decoding_message_size(limit)
            .max_encoding_message_size(limit)
    }

    /// Recovers the catalog from this member's disk, as the start of a new group.
    async fn recover(&self, request: RestoreRequest) -> Result<RestoreResponse, MetastoreError> {
        use clew_proto::metastore::v1::restore_request::Source;
        let inner = &self.0;
        if !matches!(request.source, Some(Source::OwnDisk(_))) {
            let message = "this member already has a catalog, so there is nothing to restore";
            return Err(MetastoreError::HasCatalog(message.to_owned()));
        }
        if let Some(Ok(())) = inner.deps.clock.timeout(LEADER_TIMEOUT, inner.read_barrier()).await {
            let message = "the metastore has a leader and a majority, so there is nothing to \
                           recover";
            return Err(MetastoreError::HasCatalog(message.to_owned()));
        }
        let members = self.greet_others().await.into_iter();
        let others =
            Vec::from_iter(members.filter_map(|(addr, hello)| hello.ok()?.belongs.then_some(addr)));
        if !others.is_empty() {
            let message = format!(
                "{} still has its log: bring the majority back, or empty its disk first",
                others.join(", ")
            );
            return Err(MetastoreError::HasCatalog(message));
        }
        let mut own = inner.inspect(|state| state.clone());
        // Nobody is left who knows whether these were committed, but clients may have got responses
        // for them.
        for (index, command) in inner.group.unapplied().await? {
            own.apply(index, &command);
        }
        let source = RestoreSource { deps: inner.deps.clone(), bucket: inner.bucket.clone() };
        let own = own.cluster().is_some().then_some(own);
        let restored = source.plan_restore(&request, own).await?;
        if !may_apply(&request, &restored) {
            return Ok(restore_response(&restored, false, false));
        }
        crate::restore::save_for_restart(&inner.data_dir, &inner.deps, &restored.state)?;
        tracing::warn!(
            revision = restored.report.revision,
            "exiting, so that the metastore can start again with the catalog of this member"
        );
        inner.restart.stop();
        Ok(restore_response(&restored, true, true))
    }
}

#[tonic::async_trait]
impl CatalogService for Metastore {
    /// Not subject to the request timeout, because a catalog may be large.
    async fn backup(
        &self,
        request: Request<BackupRequest>,
    ) -> Result<Response<BackupResponse>, Status> {
        Ok(Response::new(match self.0.is_leader() {
            true => self.back_up().await?,
            false if is_forwarded(request.metadata()) => {
                return Err(MetastoreError::NotLeader.into());
            }
            false => self.0.forward_backup().await?,
        }))
    }

    async fn restore(
        &self,
        request: Request<RestoreRequest>,
    ) -> Result<Response<RestoreResponse>, Status> {
        let audited = AuditedCall::new(&request, None, "Restore");
        let (metastore, request) = (self.clone(), request.into_inner());
        let recover = async move { metastore.recover(request).await };
        AuditedCall::around(audited, Box::pin(run_detached(&self.0.deps, recover))).await
    }
}
