//! SLOs that were set by API, which the metastore stores.

use clew_catalog::{FeatureLevel, SetSlo};
use clew_model::TenantId;
use clew_node::Problem;
use clew_node::rpc::MESSAGE_BYTES_MAX;
use clew_proto::metastore::v1::compaction_service_client::CompactionServiceClient;
use clew_proto::metastore::v1::{SlosRequest, StoredSlo};

use super::Root;

impl Root {
    /// The SLOs of all tenants.
    ///
    /// # Errors
    /// [`Problem`] if the metastore is unavailable.
    pub(crate) async fn stored_slos(&self) -> Result<Vec<StoredSlo>, Problem> {
        if self.router.feature_level() < FeatureLevel::SLOS_ARE_SET {
            return Ok(Vec::new());
        }
        let mut client = CompactionServiceClient::new(self.metastore.clone())
            .max_decoding_message_size(MESSAGE_BYTES_MAX);
        Ok(client.slos(SlosRequest::default()).await?.into_inner().slos)
    }

    /// Sets an SLO, or removes it if the document is empty.
    ///
    /// # Errors
    /// [`Problem`] if the metastore is unavailable, or there are too many SLOs.
    pub(crate) async fn store_slo(
        &self,
        tenant: &TenantId,
        name: &str,
        document: String,
    ) -> Result<(), Problem> {
        let request = SetSlo { tenant: tenant.clone(), name: name.to_owned(), document };
        self.propose(request, "slo_refused").await
    }
}
