//! Without multitenancy, all data belongs to one tenant. Clients may still name one, as for Tempo.
//! The first name with which spans arrive becomes the tenant's alias, and other names are refused,
//! because their senders count on a separation that does not exist.

use axum::http::HeaderMap;
use clew_access::{AccessDenial, AccessRequirement, READ, WRITE};
use clew_catalog::{FeatureLevel, SetTenantAlias, SharedTopology};
use clew_cluster_client::MetastoreClient;
use clew_model::{TENANT_HEADER, TenantId};
use tokio::sync::watch;

/// How much of a refused name is shown, in characters.
const NAME_SHOWN_MAX: usize = 150;

/// Checks the names of tenants in requests while multitenancy is off.
pub(super) struct SingleTenantGuard {
    pub(super) topology: watch::Receiver<SharedTopology>,
    pub(super) catalog: MetastoreClient,
}

impl SingleTenantGuard {
    pub(super) async fn check(
        &self,
        requirement: AccessRequirement,
        headers: &HeaderMap,
    ) -> Result<(), AccessDenial> {
        for value in headers.get_all(TENANT_HEADER) {
            let name = String::from_utf8_lossy(value.as_bytes());
            if name.is_empty() || name == TenantId::single().as_str() {
                continue;
            }
            let named = || name.chars().take(NAME_SHOWN_MAX).collect();
            let alias = match requirement {
                // Spans without a name, and older ones with any name, belong to the same tenant.
                AccessRequirement::Tenant(_) if requirement.is_change() => {
                    return Err(AccessDenial::ChangeNamesTenant { named: named() });
                }
                WRITE => self.claim(&name).await?,
                // A query claims nothing, so that a stray one cannot lock out the senders.
                READ => self.topology.borrow().tenant_alias.clone(),
                _ => None,
            };
            if let Some(alias) = alias.filter(|alias| alias.as_str() != name) {
                return Err(AccessDenial::SecondTenant {
                    named: named(),
                    alias: alias.to_string(),
                });
            }
        }
        Ok(())
    }

    /// The alias, which is `name` if there was none.
    async fn claim(&self, name: &str) -> Result<Option<TenantId>, AccessDenial> {
        let topology = self.topology.borrow().clone();
        if topology.tenant_alias.is_some() || topology.feature_level < FeatureLevel::TENANT_ALIAS {
            return Ok(topology.tenant_alias.clone());
        }
        // No tenant could have such a name.
        let Ok(alias) = TenantId::parse(name) else { return Ok(None) };
        let claimed = self.catalog.apply(SetTenantAlias { alias, replaces: false }).await;
        claimed
            .map(Some)
            .map_err(|error| AccessDenial::AliasNotStored { reason: error.to_string() })
    }
}
