//! A metastore without raft: the real catalog behind the real messages.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use bytes::Bytes;
use clew_catalog::{CatalogState, CommandOutcome, DocumentKind};
use clew_model::{ErrorKind, TenantId};
use clew_net::rpc::Channel;
use clew_proto::metastore::v1::metastore_service_server::{
    MetastoreService, MetastoreServiceServer,
};
use clew_proto::metastore::v1::{
    ApplyRequest, ApplyResponse, DocumentsRequest, DocumentsResponse, StoredDocument, ViewRequest,
    ViewResponse,
};
use clew_runtime::ServiceError;
use parking_lot::Mutex;
use tonic::server::Grpc;
use tonic::service::Routes;
use tonic::{Request, Response, Status};
use tonic_prost::ProstCodec;

/// Clones share the catalog.
#[derive(Clone, Default)]
pub(crate) struct FakeMetastore {
    state: Arc<Mutex<CatalogState>>,
    /// While set, every call fails as if there were no leader.
    pub(crate) unavailable: Arc<AtomicBool>,
    /// Number of responses that contained a full view.
    pub(crate) whole_views: Arc<AtomicUsize>,
}

impl FakeMetastore {
    /// Applies a command as its leader would.
    pub(crate) fn apply_bytes(&self, command: &[u8]) -> (u64, CommandOutcome) {
        let mut state = self.state.lock();
        let revision = state.revision() + 1;
        (revision, state.apply(revision, command))
    }

    pub(crate) fn read<T>(&self, look: impl FnOnce(&CatalogState) -> T) -> T {
        look(&self.state.lock())
    }

    /// Of the service for compactors, it has only the method that lists documents. As in release 0.5.0,
    /// that ignores its request, and lists all SLOs.
    pub(crate) fn channel(&self) -> Channel {
        let metastore = self.clone();
        let list = tower::service_fn(move |_: Request<DocumentsRequest>| {
            std::future::ready(
                metastore.check_available().map(|()| Response::new(metastore.slos())),
            )
        });
        let list = axum::routing::post(async move |request: axum::extract::Request| {
            Grpc::new(ProstCodec::default()).unary(list, request).await
        });
        let routes = Routes::new(MetastoreServiceServer::new(self.clone())).into_axum_router();
        Channel::local(Routes::from(
            routes.route("/clew.metastore.v1.CompactionService/Slos", list),
        ))
    }

    fn slos(&self) -> DocumentsResponse {
        let state = self.state.lock();
        let slos = state.documents(None, DocumentKind::Slo).map(|slo| StoredDocument {
            tenant: slo.key.tenant.to_string(),
            name: slo.key.name.clone(),
            content: slo.current.content.clone(),
            ..StoredDocument::default()
        });
        let (documents, revision) = (slos.collect(), state.revision());
        DocumentsResponse { documents, revision, ..DocumentsResponse::default() }
    }

    fn check_available(&self) -> Result<(), Status> {
        if self.unavailable.load(Ordering::SeqCst) {
            return Err(ServiceError::new(ErrorKind::Unavailable, "no_leader", "no leader").into());
        }
        Ok(())
    }
}

#[tonic::async_trait]
impl MetastoreService for FakeMetastore {
    async fn apply(
        &self,
        request: Request<ApplyRequest>,
    ) -> Result<Response<ApplyResponse>, Status> {
        self.check_available()?;
        let (revision, outcome) = self.apply_bytes(&request.into_inner().command);
        let outcome = Bytes::from(outcome.encode());
        Ok(Response::new(ApplyResponse { revision, outcome }))
    }

    async fn view(&self, request: Request<ViewRequest>) -> Result<Response<ViewResponse>, Status> {
        self.check_available()?;
        let request = request.into_inner();
        let tenants: Result<Vec<TenantId>, _> =
            request.tenants.iter().map(|tenant| TenantId::parse(tenant)).collect();
        let tenants = tenants.map_err(|error| Status::invalid_argument(error.to_string()))?;
        let state = self.state.lock();
        let revision = state.revision();
        if request.known_revision == revision {
            return Ok(Response::new(ViewResponse {
                revision,
                unchanged: true,
                ..ViewResponse::default()
            }));
        }
        self.whole_views.fetch_add(1, Ordering::SeqCst);
        let view = Bytes::from(state.view(&tenants).encode());
        Ok(Response::new(ViewResponse { revision, view, ..ViewResponse::default() }))
    }
}
