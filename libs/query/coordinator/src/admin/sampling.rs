//! Sampling rules that were set by API. The metastore keeps them, and compactors apply them.

use clew_catalog::{FeatureLevel, SetSampling, SettingVersion, TenantSampling};
use clew_model::TenantId;
use clew_proto::metastore::v1::{SamplingRequest, SamplingResponse};
use clew_runtime::ServiceError;

use crate::coordinator::QueryCoordinator;

impl QueryCoordinator {
    /// The rules that were set for a tenant, if there are any.
    ///
    /// # Errors
    /// [`ServiceError`] if the metastore is unavailable.
    pub async fn sampling(
        &self,
        tenant: &TenantId,
    ) -> Result<Option<SamplingResponse>, ServiceError> {
        let request = SamplingRequest { tenant: tenant.to_string() };
        let response = self.compaction_client().sampling(request).await?;
        Ok(Some(response.into_inner()).filter(|response| response.is_set))
    }

    /// Sets the rules of a tenant, or removes them.
    ///
    /// # Errors
    /// [`ServiceError`] if the metastore is unavailable or rejects them.
    pub async fn set_sampling(
        &self,
        tenant: &TenantId,
        sampling: Option<TenantSampling>,
        replaces: Option<SettingVersion>,
    ) -> Result<(), ServiceError> {
        let replaces = self.if_catalog_checks(replaces);
        let request = SetSampling { tenant: tenant.clone(), sampling, replaces };
        self.propose(request, "sampling_refused").await
    }

    /// During an upgrade, the caller's own comparison with the version that it has read must do.
    fn if_catalog_checks(&self, replaces: Option<SettingVersion>) -> Option<SettingVersion> {
        replaces
            .filter(|_| self.context.router.feature_level() >= FeatureLevel::CONDITIONAL_SETTINGS)
    }
}
