//! Loads views of any size, and keeps them current.

use std::sync::Arc;

use clew_catalog::{CatalogView, ShardId, ViewDelta};
use clew_model::ErrorKind;
use clew_proto::metastore::v1::{ViewPaging, ViewRequest, ViewResponse};
use clew_runtime::ServiceError;

use super::{MetastoreClient, decode_error};

/// How often a view is loaded if the catalog changes faster than that.
const LOADS_MAX: usize = 3;

/// Which objects a view has. Members of earlier releases ignore the shard.
#[derive(Debug, Clone, Copy, Default)]
pub struct ViewScope<'a> {
    pub tenant: Option<&'a str>,
    pub shard: Option<ShardId>,
}

impl ViewScope<'_> {
    /// The request of a reader that has the view of `known_revision`, or none if that is 0.
    pub fn request(&self, known_revision: u64) -> ViewRequest {
        self.page_request(known_revision, None)
    }

    fn page_request(&self, known_revision: u64, first_object: Option<String>) -> ViewRequest {
        ViewRequest {
            tenants: self.tenant.map(str::to_owned).into_iter().collect(),
            known_revision,
            paging: Some(ViewPaging { first_object, shard: self.shard.map(|shard| shard.0) }),
            ..ViewRequest::default()
        }
    }
}

impl MetastoreClient {
    /// The current view. Only changes are transferred if there is an earlier one of this scope.
    ///
    /// # Errors
    /// [`ServiceError`] if the metastore is unavailable or its response is malformed.
    pub async fn current_view(
        &self,
        scope: ViewScope<'_>,
        known: Option<Arc<CatalogView>>,
    ) -> Result<Arc<CatalogView>, ServiceError> {
        let request = scope.request(known.as_ref().map_or(0, |view| view.revision));
        self.complete_view(scope, known, self.read(request).await?).await
    }

    /// Turns the response to [`ViewScope::request`] into a view, and fetches the rest if it is only
    /// the first page.
    ///
    /// # Errors
    /// As [`MetastoreClient::current_view`].
    pub async fn complete_view(
        &self,
        scope: ViewScope<'_>,
        mut known: Option<Arc<CatalogView>>,
        mut response: ViewResponse,
    ) -> Result<Arc<CatalogView>, ServiceError> {
        let mut loads = 0;
        loop {
            if response.unchanged || !response.delta.is_empty() {
                let known = known.ok_or_else(|| decode_error("changes of an unknown view"))?;
                if response.unchanged {
                    return Ok(known);
                }
                let delta = ViewDelta::decode(&response.delta).map_err(decode_error)?;
                return Ok(Arc::new(known.with_delta(delta)));
            }
            let mut view = CatalogView::decode(&response.view).map_err(decode_error)?;
            if response.next_object.is_none() {
                return Ok(Arc::new(view));
            }
            if loads == LOADS_MAX {
                let message = "the catalog changes faster than it can be read";
                return Err(ServiceError::new(ErrorKind::Unavailable, "catalog_busy", message));
            }
            loads += 1;
            while let Some(first) = response.next_object {
                response = self.read(scope.page_request(0, Some(first))).await?;
                view.add_page(CatalogView::decode(&response.view).map_err(decode_error)?);
            }
            response = self.read(scope.request(view.revision)).await?;
            known = Some(Arc::new(view));
        }
    }
}
