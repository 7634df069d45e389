//! Responds to requests for views of the catalog: as a whole, in pages, or with what has changed.

use bytes::Bytes;
use clew_catalog::{CatalogState, CatalogView, ObjectKey, ShardId, ViewDelta};
use clew_model::TenantId;
use clew_proto::metastore::v1::{ViewRequest, ViewResponse};

use crate::MetastoreError;

/// Maximum number of blocks in a page or a delta, which take about 8 MB.
const PAGE_BLOCKS_MAX: usize = 1 << 16;

/// A response that is not encoded yet, so that the catalog is not locked while it is.
#[derive(Debug)]
pub enum ViewReply {
    Unchanged { revision: u64 },
    Delta { revision: u64, delta: ViewDelta },
    View { view: CatalogView, next: Option<ObjectKey> },
}

impl ViewReply {
    /// Reads what the request asks for.
    ///
    /// # Errors
    /// [`MetastoreError::BadRequest`] if a tenant or a key is invalid.
    pub fn read(state: &CatalogState, request: &ViewRequest) -> Result<ViewReply, MetastoreError> {
        let tenants = request.tenants.iter().map(|tenant| TenantId::parse(tenant));
        let tenants =
            tenants.collect::<Result<Vec<_>, _>>().map_err(MetastoreError::bad_request)?;
        let (known, revision) = (request.known_revision, state.revision());
        if known > 0 && state.changes_since(known).is_some_and(|changes| changes.is_empty()) {
            return Ok(ViewReply::Unchanged { revision });
        }
        if request.shards_only {
            return Ok(ViewReply::View { view: state.shards_view(), next: None });
        }
        let Some(paging) = &request.paging else {
            return Ok(ViewReply::View { view: state.view(&tenants), next: None });
        };
        let shard = paging.shard.map(ShardId);
        if known > 0
            && let Some(delta) = state.view_delta(&tenants, shard, known, PAGE_BLOCKS_MAX)
        {
            return Ok(ViewReply::Delta { revision, delta });
        }
        let first = paging.first_object.as_deref().map(ObjectKey::parse).transpose();
        let first = first.map_err(MetastoreError::bad_request)?;
        let (view, next) = state.view_page(&tenants, shard, first, PAGE_BLOCKS_MAX);
        Ok(ViewReply::View { view, next })
    }

    pub fn encode(self) -> ViewResponse {
        let empty = ViewResponse::default();
        match self {
            ViewReply::Unchanged { revision } => {
                ViewResponse { revision, unchanged: true, ..empty }
            }
            ViewReply::Delta { revision, delta } => {
                ViewResponse { revision, delta: Bytes::from(delta.encode()), ..empty }
            }
            ViewReply::View { view, next } => ViewResponse {
                revision: view.revision,
                view: Bytes::from(view.encode()),
                next_object: next.as_ref().map(ObjectKey::to_string),
                ..empty
            },
        }
    }
}
