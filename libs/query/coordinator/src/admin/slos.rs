//! Reads and writes the recorded request counts of SLOs.

use std::collections::BTreeMap;

use bytes::Bytes;
use clew_catalog::{DeletionId, RecordSlo};
use clew_model::TenantId;
use clew_proto::metastore::v1::DocumentsRequest;
use clew_runtime::ServiceError;

use crate::coordinator::QueryCoordinator;
use crate::partial::missing::MissingSources;

/// Up to this many blocks and spans, it is cheap to count everything that a tenant has.
const FEW_BLOCKS: usize = 32;
const FEW_SPANS: u64 = 500_000;

/// The encoded records of a tenant.
#[derive(Debug, Default)]
pub struct StoredRecords {
    pub by_key: BTreeMap<u64, Bytes>,
    /// The catalog revision at which they were read.
    pub revision: u64,
}

/// Decides how much of a tenant's history is recounted.
#[derive(Debug, Clone, Copy)]
pub struct RecountBounds {
    /// Whether the tenant is small enough to recount everything every time. Then spans of any age
    /// show up at once, such as recorded spans that are replayed to try out an SLO.
    pub is_small: bool,
    /// The latest deletion in progress.
    pub deletion: Option<DeletionId>,
}

impl QueryCoordinator {
    /// # Errors
    /// [`ServiceError`] if the metastore is unavailable.
    pub async fn stored_records(&self, tenant: &TenantId) -> Result<StoredRecords, ServiceError> {
        let request = DocumentsRequest { records_of: tenant.to_string(), ..Default::default() };
        let response = self.compaction_client().slos(request).await?.into_inner();
        Ok(StoredRecords { by_key: response.records, revision: response.revision })
    }

    /// # Errors
    /// [`ServiceError`] if the metastore is unavailable, or there are too many records.
    pub async fn store_record(&self, request: RecordSlo) -> Result<(), ServiceError> {
        self.propose(request, "slo_record_refused").await
    }

    /// # Errors
    /// [`ServiceError`] if there is no view of the catalog.
    pub async fn recount_bounds(&self, tenant: &TenantId) -> Result<RecountBounds, ServiceError> {
        // If the view is old, the queries that follow report it.
        let view =
            self.context.snapshots.views.fresh_view(tenant, &mut MissingSources::default()).await?;
        let spans = || view.blocks(tenant).map(|(_, block)| block.spans);
        let is_small = spans().nth(FEW_BLOCKS).is_none() && spans().sum::<u64>() <= FEW_SPANS;
        let own = view.deletions().filter(|deletion| deletion.tenant == *tenant);
        Ok(RecountBounds { is_small, deletion: own.map(|deletion| deletion.id).max() })
    }
}
