//! The owners of services, which rarely change.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use clew_analysis::owners::find_owners;
use clew_model::TenantId;
use clew_model::time::HOUR_MINUTES;
use clew_rollup::{Minute, ServiceIdentity};
use clew_runtime::ServiceError;
use parking_lot::Mutex;

use crate::ruler::Ruler;

/// How long an owner is remembered, and how long it is that a service has none.
const OWNER_LIFETIME: Duration = Duration::from_secs(300);
const ABSENCE_LIFETIME: Duration = Duration::from_secs(60);

/// A range that ends at most so many minutes before the end of this one shows the present owners.
const PRESENT_MINUTES: u32 = 2;

/// Beyond so many services of all tenants, owners are looked up each time.
const CACHED_SERVICES_MAX: usize = 20_000;

/// The present owners. Alerts are routed by them.
#[derive(Default)]
pub(crate) struct OwnerCache(Mutex<BTreeMap<(TenantId, ServiceIdentity), CachedOwner>>);

struct CachedOwner {
    owner: Option<String>,
    /// Where the search began. If it found no owner, earlier spans may still have one.
    searched_from: Minute,
    /// The latest deletion of the tenant then. A later one may have removed the owner.
    deletion: u64,
    /// On the monotonic clock.
    expires_at: Duration,
}

impl Ruler {
    /// The last 24 hours, including this minute.
    pub(crate) fn last_day(&self) -> Range<Minute> {
        let end = self.next_minute();
        end.saturating_sub(24 * HOUR_MINUTES)..end
    }

    /// The owners of those `services` that have one, by their last spans in `minutes`.
    pub(crate) async fn read_owners(
        &self,
        tenant: &TenantId,
        services: BTreeSet<ServiceIdentity>,
        minutes: Range<Minute>,
    ) -> Result<BTreeMap<ServiceIdentity, String>, ServiceError> {
        let attribute = &self.config.incidents.owner_attribute;
        if attribute.is_empty() || services.is_empty() {
            return Ok(BTreeMap::new());
        }
        let reader = self.reader(tenant);
        Box::pin(find_owners(reader, attribute, services, minutes)).await
    }

    /// The owners of those `services` that have one, at the end of `minutes`. Present owners may be
    /// five minutes old.
    ///
    /// # Errors
    /// [`ServiceError`] if the spans of `minutes` cannot be read.
    pub async fn owners(
        &self,
        tenant: &TenantId,
        mut services: BTreeSet<ServiceIdentity>,
        minutes: Range<Minute>,
    ) -> Result<BTreeMap<ServiceIdentity, String>, ServiceError> {
        let end = self.next_minute();
        if minutes.end.saturating_add(PRESENT_MINUTES) < end || minutes.start >= end {
            return self.read_owners(tenant, services, minutes).await;
        }
        let (searched_from, minutes) = (minutes.start, minutes.start..minutes.end.min(end));
        let (now, mut owners) = (self.deps.clock.monotonic(), BTreeMap::new());
        let deletion = self.coordinator.latest_deletion(tenant);
        {
            let mut cache = self.owners.0.lock();
            cache.retain(|(of, _), cached| {
                now < cached.expires_at && (of != tenant || cached.deletion == deletion)
            });
            services.retain(|service| {
                let cached = cache.get(&(tenant.clone(), service.clone()));
                let cached =
                    cached.filter(|of| of.owner.is_some() || of.searched_from <= searched_from);
                let Some(cached) = cached else {
                    return true;
                };
                owners.extend(cached.owner.clone().map(|owner| (service.clone(), owner)));
                false
            });
        }
        let found = self.read_owners(tenant, services.clone(), minutes).await?;
        let mut cache = self.owners.0.lock();
        for service in services.into_iter().take(CACHED_SERVICES_MAX.saturating_sub(cache.len())) {
            let owner = found.get(&service).cloned();
            let expires_at = now + if owner.is_some() { OWNER_LIFETIME } else { ABSENCE_LIFETIME };
            cache.insert(
                (tenant.clone(), service),
                CachedOwner { owner, searched_from, deletion, expires_at },
            );
        }
        owners.extend(found);
        Ok(owners)
    }
}
