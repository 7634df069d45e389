//! Adds their owners to a list of services, and filters it by them.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use clew_api::ScopeQuery;
use clew_api::services::{ServiceHealth, ServiceHealthResponse};
use clew_model::TenantId;
use clew_rollup::{Minute, ServiceIdentity};
use clew_runtime::ServiceError;

use crate::state::QuerierState;

/// Unless the list is filtered by owners, it does not wait longer for them.
const OWNERS_TIMEOUT: Duration = Duration::from_secs(2);

/// Whether a parameter selects an owner, which is empty if there is none.
pub(crate) fn is_owner(wanted: &str, owner: &str) -> bool {
    owner == if wanted == ScopeQuery::NONE { "" } else { wanted }
}

pub(crate) async fn add_owners(
    api: &QuerierState,
    tenants: &[TenantId],
    minutes: Range<Minute>,
    wanted: Option<&str>,
    response: &mut ServiceHealthResponse,
) -> Result<(), ServiceError> {
    let identity = |ServiceHealth { summary, .. }: &ServiceHealth| {
        ServiceIdentity::new(&*summary.name, &*summary.scope.namespace, &*summary.scope.environment)
    };
    let services = &mut response.services;
    let read = Box::pin(async {
        for tenant in tenants {
            let unknown = services.iter().filter(|of| of.owner.is_none()).map(identity);
            let unknown = BTreeSet::from_iter(unknown);
            let mut owners = api.ruler.owners(tenant, unknown, minutes.clone()).await?;
            for service in services.iter_mut().filter(|of| of.owner.is_none()) {
                service.owner = owners.remove(&identity(service));
            }
        }
        Ok::<(), ServiceError>(())
    });
    let Some(wanted) = wanted else {
        if let Some(Err(error)) = api.deps.clock.timeout(OWNERS_TIMEOUT, read).await {
            tracing::debug!(reason = error.message, "cannot read the owners of services");
        }
        return Ok(());
    };
    read.await?;
    response.services.retain(|of| is_owner(wanted, of.owner.as_deref().unwrap_or_default()));
    if response.services.is_empty() {
        response.operations.clear();
    }
    Ok(())
}
