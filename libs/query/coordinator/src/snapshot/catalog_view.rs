//! Views of the catalog. The metastore confirms them for every query, and sends only what has
//! changed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use clew_catalog::CatalogView;
use clew_cluster_client::{MetastoreClient, ViewScope, is_transient};
use clew_model::{ErrorKind, TenantId};
use clew_proto::metastore::v1::ViewResponse;
use clew_runtime::{Clock, ServiceError};
use parking_lot::Mutex;

use crate::partial::missing::MissingSources;
use crate::timeout::with_timeout;

/// Delay between two attempts to reach the metastore.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Minimum timeout of an attempt, however short the wait for a leader is. Sending a large view also
/// takes time.
const ATTEMPT_MIN: Duration = Duration::from_secs(1);

/// Caches the views of recently queried tenants.
pub(crate) struct CatalogViewCache {
    client: MetastoreClient,
    clock: Clock,
    wait: Duration,
    age_max: Duration,
    objects_max: usize,
    cached: Mutex<CachedViews>,
    /// Held while a view of several pages is loaded, so that concurrent queries load it once.
    loading: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct CachedViews {
    views: BTreeMap<TenantId, CachedView>,
    objects: usize,
    /// The view of all tenants from the start of the process, and when it was confirmed. The first
    /// query of a tenant starts from it.
    preloaded: Option<(Arc<CatalogView>, Duration)>,
    /// Since when all attempts to reach the metastore have failed.
    unavailable_since: Option<Duration>,
}

#[derive(Clone)]
struct CachedView {
    view: Arc<CatalogView>,
    /// The metastore's revision for this state. It may be later than the view's own.
    revision: u64,
    confirmed_at: Duration,
    objects: usize,
}

impl CachedView {
    fn new(view: Arc<CatalogView>, revision: u64, confirmed_at: Duration) -> CachedView {
        let objects = view.block_count() + 1;
        CachedView { view, revision, confirmed_at, objects }
    }
}

fn scope(tenant: &TenantId) -> ViewScope<'_> {
    ViewScope { tenant: Some(tenant.as_str()), shard: None }
}

impl CatalogViewCache {
    pub(crate) fn new(
        client: MetastoreClient,
        clock: Clock,
        wait: Duration,
        age_max: Duration,
        objects_max: usize,
    ) -> CatalogViewCache {
        let (cached, loading) = Default::default();
        CatalogViewCache { client, clock, wait, age_max, objects_max, cached, loading }
    }

    /// Reads the catalog of all tenants, so that their first queries get an answer even if the
    /// metastore is unavailable by then. A catalog that is larger than the cache is not kept,
    /// unless it has a single tenant, whose first query would load it anyway.
    pub(crate) async fn preload(&self) -> Result<(), ServiceError> {
        let requested_at = self.clock.monotonic();
        let view = self.client.view(None).await?;
        if view.block_count() <= self.objects_max || view.tenants().nth(1).is_none() {
            self.cached.lock().preloaded = Some((Arc::new(view), requested_at));
        }
        Ok(())
    }

    /// The catalog for `tenant`, as of some time after the start of this call. If the metastore is
    /// unavailable, this returns the last known view, unless it is too old, and adds the metastore
    /// to `missing`.
    pub(crate) async fn fresh_view(
        &self,
        tenant: &TenantId,
        missing: &mut MissingSources,
    ) -> Result<Arc<CatalogView>, ServiceError> {
        let failure = match Box::pin(self.refresh(tenant)).await {
            Ok(view) => return Ok(view),
            Err(error) => error,
        };
        let usable = self.known_view(tenant).filter(|cached| self.is_recent(cached.confirmed_at));
        let Some(CachedView { view, .. }) = usable else { return Err(failure) };
        missing.add("metastore", "metastore".to_owned(), failure.message);
        Ok(view)
    }

    fn known_view(&self, tenant: &TenantId) -> Option<CachedView> {
        let cached = self.cached.lock();
        cached.views.get(tenant).cloned().or_else(|| {
            let (all, confirmed_at) = cached.preloaded.as_ref()?;
            Some(CachedView::new(Arc::new(all.for_tenant(tenant)), all.revision, *confirmed_at))
        })
    }

    /// Like [`Self::fresh_view`], but fails if the metastore is unavailable.
    pub(crate) async fn refresh(
        &self,
        tenant: &TenantId,
    ) -> Result<Arc<CatalogView>, ServiceError> {
        let mut loading = None;
        loop {
            let known = self.known_view(tenant);
            let response = self.fetch(tenant, known.as_ref().map_or(0, |v| v.revision)).await?;
            if response.next_object.is_none() || loading.is_some() {
                return self.accept(tenant, known.as_ref(), response).await;
            }
            loading = self.loading.try_lock().ok();
            if loading.is_some() {
                return self.accept(tenant, known.as_ref(), response).await;
            }
            // Another query may be loading the same view, so start again when it is done.
            drop(response);
            loading = Some(self.loading.lock().await);
        }
    }

    fn is_recent(&self, confirmed_at: Duration) -> bool {
        self.clock.monotonic().saturating_sub(confirmed_at) <= self.age_max
    }

    async fn accept(
        &self,
        tenant: &TenantId,
        known: Option<&CachedView>,
        response: ViewResponse,
    ) -> Result<Arc<CatalogView>, ServiceError> {
        let (now, revision) = (self.clock.monotonic(), response.revision);
        let known = known.map(|cached| Arc::clone(&cached.view));
        let view = self.client.complete_view(scope(tenant), known, response).await;
        let view = view.map_err(|error| ServiceError { kind: ErrorKind::Unavailable, ..error })?;
        if !view.covers(tenant) {
            let message = "invalid response from the metastore: the view does not cover the tenant";
            return Err(ServiceError::new(ErrorKind::Unavailable, "metastore_answer", message));
        }
        self.insert(tenant, CachedView::new(Arc::clone(&view), revision.max(view.revision), now));
        Ok(view)
    }

    fn insert(&self, tenant: &TenantId, view: CachedView) {
        let mut cached = self.cached.lock();
        cached.unavailable_since = None;
        cached.preloaded.take_if(|(_, confirmed_at)| !self.is_recent(*confirmed_at));
        // A slower query may return with an older response.
        if cached.views.get(tenant).is_some_and(|newer| newer.revision > view.revision) {
            return;
        }
        cached.objects += view.objects;
        if let Some(old) = cached.views.insert(tenant.clone(), view) {
            cached.objects -= old.objects;
        }
        while cached.objects > self.objects_max && cached.views.len() > 1 {
            let oldest = cached.views.iter().filter(|(other, _)| *other != tenant);
            let oldest = oldest.min_by_key(|(_, view)| view.confirmed_at).map(|(t, _)| t.clone());
            let Some(gone) = oldest.and_then(|oldest| cached.views.remove(&oldest)) else { break };
            cached.objects -= gone.objects;
            // That tenant must not go back to an older view.
            cached.preloaded = None;
        }
    }

    /// Retries until the metastore responds or the leader wait is over. If it has already been
    /// unavailable for longer than that, there is only one attempt, because a refused connection
    /// fails quickly.
    async fn fetch(
        &self,
        tenant: &TenantId,
        known_revision: u64,
    ) -> Result<ViewResponse, ServiceError> {
        let began = self.clock.monotonic();
        let since = self.cached.lock().unavailable_since.unwrap_or(began);
        let deadline = since.saturating_add(self.wait);
        loop {
            let response = self.client.read(scope(tenant).request(known_revision));
            let error = match with_timeout(&self.clock, self.wait.max(ATTEMPT_MIN), response).await
            {
                Some(Ok(response)) => return Ok(response),
                Some(Err(error)) => error,
                None => {
                    let message = "the metastore does not respond";
                    ServiceError::new(ErrorKind::Unavailable, "metastore_away", message)
                }
            };
            let over = self.clock.monotonic().saturating_add(RETRY_DELAY) >= deadline;
            if !is_transient(&error) || over {
                self.cached.lock().unavailable_since.get_or_insert(began);
                return Err(error);
            }
            self.clock.sleep(RETRY_DELAY).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use clew_catalog::CatalogState;
    use clew_net::rpc::Channel;
    use clew_proto::metastore::v1::metastore_service_server::{
        MetastoreService, MetastoreServiceServer,
    };
    use clew_proto::metastore::v1::{ApplyRequest, ApplyResponse, ViewRequest};
    use clew_runtime::clock::ManualTime;
    use tonic::{Request, Response, Status};

    use super::*;

    /// Fails every call. These tests only need what is cached.
    #[derive(Clone)]
    struct UnavailableMetastore;

    #[tonic::async_trait]
    impl MetastoreService for UnavailableMetastore {
        async fn apply(&self, _: Request<ApplyRequest>) -> Result<Response<ApplyResponse>, Status> {
            Err(Status::unavailable("nobody"))
        }

        async fn view(&self, _: Request<ViewRequest>) -> Result<Response<ViewResponse>, Status> {
            Err(Status::unavailable("nobody"))
        }
    }

    fn tenant(name: &str) -> TenantId {
        TenantId::parse(name).unwrap()
    }

    fn views(objects_max: usize) -> (CatalogViewCache, ManualTime) {
        let time = ManualTime::default();
        let channel = Channel::local(MetastoreServiceServer::new(UnavailableMetastore));
        let client = MetastoreClient::new(channel, time.clock());
        let [wait, age_max] = [3, 1_800].map(Duration::from_secs);
        (CatalogViewCache::new(client, time.clock(), wait, age_max, objects_max), time)
    }

    fn response(tenant: &TenantId, revision: u64) -> ViewResponse {
        let view = CatalogState::new().view(std::slice::from_ref(tenant)).encode().into();
        ViewResponse { revision, view, ..ViewResponse::default() }
    }

    #[tokio::test]
    async fn least_recently_used_views_are_evicted() {
        let (views, time) = views(2);
        for name in ["a", "b", "c"] {
            time.advance(Duration::from_secs(1));
            views.accept(&tenant(name), None, response(&tenant(name), 1)).await.unwrap();
        }
        let cached = views.cached.lock();
        let kept: Vec<&str> = cached.views.keys().map(TenantId::as_str).collect();
        assert_eq!((kept, cached.objects), (vec!["b", "c"], 2));
    }

    #[tokio::test]
    async fn a_late_response_does_not_replace_a_newer_view() {
        let (views, _time) = views(10);
        let a = tenant("a");
        views.accept(&a, None, response(&a, 7)).await.unwrap();
        views.accept(&a, None, response(&a, 5)).await.unwrap();
        assert_eq!(views.cached.lock().views[&a].revision, 7);
    }

    #[tokio::test]
    async fn the_preloaded_view_stands_in_until_it_is_too_old() {
        let (mut views, time) = views(10);
        views.wait = Duration::ZERO;
        let (a, mut missing) = (tenant("a"), MissingSources::default());
        assert!(views.fresh_view(&a, &mut missing).await.is_err());
        let all = Arc::new(CatalogState::new().view(&[]));
        views.cached.lock().preloaded = Some((all, views.clock.monotonic()));
        assert!(views.fresh_view(&a, &mut missing).await.is_ok());
        time.advance(views.age_max + Duration::from_secs(1));
        assert!(views.fresh_view(&a, &mut missing).await.is_err());
    }

    #[tokio::test]
    async fn invalid_responses_are_refused() {
        let (views, _time) = views(10);
        let a = tenant("a");
        let unchanged = ViewResponse { revision: 1, unchanged: true, ..ViewResponse::default() };
        assert!(views.accept(&a, None, unchanged).await.is_err());
        let garbage = ViewResponse { view: vec![0xff; 9].into(), ..response(&a, 1) };
        assert!(views.accept(&a, None, garbage).await.is_err());
        assert!(views.accept(&a, None, response(&tenant("b"), 1)).await.is_err());
        assert!(views.cached.lock().views.is_empty());
    }
}
