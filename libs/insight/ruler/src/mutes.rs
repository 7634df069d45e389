//! Reads and changes the mute rules of a tenant: those in the settings, and those in the catalog.

use clew_api::mutes::MuteRequest;
use clew_catalog::SetMute;
use clew_incident::{Incident, MuteError, MuteRule};
use clew_model::{ErrorKind, TenantId, UnixNanos};
use clew_proto::metastore::v1::IncidentsRequest;
use clew_runtime::ServiceError;

use crate::config::{IncidentsConfig, MuteConfig};
use crate::ruler::Ruler;

impl MuteConfig {
    /// `position` is its place in the list.
    ///
    /// # Errors
    /// If it is invalid. It may be over, because settings outlive their rules.
    pub fn to_rule(&self, position: usize) -> Result<MuteRule, MuteError> {
        let MuteConfig { filter, start, end, recurrence, author, comment, .. } = self.clone();
        let (end, author) = (Some(end), Some(author));
        let request = MuteRequest {
            filter,
            start,
            end,
            recurrence,
            author,
            comment,
            ..MuteRequest::default()
        };
        let rule = MuteRule::new(format!("settings-{}", position + 1), request, UnixNanos(0))?;
        Ok(MuteRule { is_configured: true, ..rule })
    }
}

impl IncidentsConfig {
    /// The valid rules of the settings that name the tenant or, unless `named_only`, name none.
    pub(crate) fn mute_rules(&self, tenant: &TenantId, named_only: bool) -> Vec<MuteRule> {
        let applies = |mute: &MuteConfig| {
            mute.tenant.as_deref().map_or(!named_only, |name| name == tenant.as_str())
        };
        let own = self.mutes.iter().enumerate().filter(|(_, mute)| applies(mute));
        own.filter_map(|(position, mute)| mute.to_rule(position).ok()).collect()
    }

    /// Names the rules that mute nothing because a field of their filter has no value: those that
    /// apply to `tenant`, or all of them.
    pub fn mute_warnings(&self, tenant: Option<&TenantId>) -> Vec<String> {
        let applies = |mute: &MuteConfig| {
            mute.tenant.as_deref().zip(tenant).is_none_or(|(name, tenant)| name == tenant.as_str())
        };
        let warning = |(mute, number): (&MuteConfig, usize)| {
            let field = mute.filter.empty_field().filter(|_| applies(mute))?;
            Some(format!(
                "querier.incidents.mutes: rule {number} mutes nothing, because its {field} has no \
                 value: give it one, or leave it out to match all"
            ))
        };
        self.mutes.iter().zip(1..).filter_map(warning).collect()
    }
}

fn invalid(error: &impl ToString) -> ServiceError {
    ServiceError::new(ErrorKind::Invalid, "mute_refused", error.to_string())
}

/// All of these fail if the metastore is unavailable.
impl Ruler {
    /// The rules of a tenant, also those that have just ended.
    pub async fn mutes(&self, tenant: &TenantId) -> Result<Vec<MuteRule>, ServiceError> {
        let request = IncidentsRequest { tenant: tenant.to_string(), id: None, mutes_only: true };
        Ok(self.decode_mutes(tenant, &self.coordinator.stored_incidents(request).await?.mutes))
    }

    /// The `stored` rules of a tenant, and its configured ones.
    pub(crate) fn decode_mutes(&self, tenant: &TenantId, stored: &[String]) -> Vec<MuteRule> {
        let configured = self.config.incidents.mute_rules(tenant, false);
        let stored = stored.iter().filter_map(|document| serde_json::from_str(document).ok());
        let now = self.deps.clock.now_unix();
        stored.chain(configured).filter(|rule: &MuteRule| now < rule.expires_at()).collect()
    }

    /// Stores a new rule, and applies it to the open incidents.
    pub async fn add_mute(
        &self,
        tenant: &TenantId,
        request: MuteRequest,
    ) -> Result<MuteRule, ServiceError> {
        let (id, now) = (self.deps.rng.next_u64(), self.deps.clock.now_unix());
        let mut rule =
            MuteRule::new(format!("{id:016x}"), request, now).map_err(|of| invalid(&of))?;
        rule.check_end(now).map_err(|error| invalid(&error))?;
        let mut incidents = self.incidents(tenant).await?;
        if let Some(wanted) = &rule.filter.incident
            && !incidents.iter().any(|incident| incident.id.to_string() == *wanted)
        {
            let message = format!("there is no incident {wanted}");
            return Err(ServiceError::new(ErrorKind::NotFound, "incident", message));
        }
        if rule.tolerated_harm.is_some() {
            for incident in incidents.iter_mut().filter(|incident| incident.is_open()) {
                self.find_error_groups(tenant, incident, std::slice::from_ref(&rule)).await;
            }
            rule.tolerate(&incidents, now);
        }
        let document = serde_json::to_string(&rule).map_err(|error| invalid(&error))?;
        self.store_mute(SetMute {
            tenant: tenant.clone(),
            id,
            document,
            expires_at: rule.expires_at(),
        })
        .await?;
        Ok(rule)
    }

    /// Removes a stored rule, if there is one with this ID.
    pub async fn remove_mute(&self, tenant: &TenantId, id: u64) -> Result<(), ServiceError> {
        let (tenant, document) = (tenant.clone(), String::new());
        self.store_mute(SetMute { tenant, id, document, expires_at: UnixNanos(0) }).await
    }

    async fn store_mute(&self, command: SetMute) -> Result<(), ServiceError> {
        let tenant = &command.tenant.clone();
        self.coordinator.set_mute(command).await?;
        // The watcher does the same each minute.
        if let Err(error) = Box::pin(self.triage_open_incidents(tenant)).await {
            tracing::info!(%tenant, reason = error.message, "cannot apply the mute rules yet");
        }
        Ok(())
    }

    async fn triage_open_incidents(&self, tenant: &TenantId) -> Result<(), ServiceError> {
        let snapshot = self.incident_snapshot(tenant, None).await?;
        for mut read in snapshot.incidents.into_iter().filter(Incident::is_open) {
            self.find_error_groups(tenant, &mut read, &snapshot.mutes).await;
            let apply = |stored: &mut Incident| {
                for (fault, read) in stored.faults.iter_mut().zip(&read.faults) {
                    fault.error_groups.clone_from(&read.error_groups);
                }
                stored.triage(self.triage_policy(&snapshot.mutes), self.deps.clock.now_unix());
            };
            self.update_incident(tenant, read.id, apply).await?;
        }
        Ok(())
    }
}
