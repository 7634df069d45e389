//! Stores mute rules, and bounds their number and size.

use clew_model::TenantId;

use super::CatalogState;
use crate::mute::SetMute;
use crate::outcome::{CommandError, CommandOutcome};

const TENANT_MUTES_MAX: usize = 200;

/// The catalog keeps the rules of all tenants in memory.
const MUTES_MAX: usize = 4_000;

const MUTE_BYTES_MAX: usize = 4 << 10;

impl CatalogState {
    pub(super) fn set_mute(&mut self, mute: SetMute) -> Result<CommandOutcome, CommandError> {
        if mute.document.len() > MUTE_BYTES_MAX {
            let reason = format!("a mute rule must have {MUTE_BYTES_MAX} bytes or less");
            return Err(CommandError::Invalid { reason });
        }
        let (key, now) = ((mute.tenant.clone(), mute.id), self.now);
        if mute.document.is_empty() {
            let removed = self.mutes.remove(&key);
            self.record_settings_change(removed.is_some());
            return Ok(CommandOutcome::TenantSet);
        }
        let others = self.mutes.iter().filter(|(of, other)| **of != key && now < other.expires_at);
        let own = others.clone().filter(|((tenant, _), _)| *tenant == key.0);
        for (count, what, limit) in [
            (own.count(), "mute rules of a tenant", TENANT_MUTES_MAX),
            (others.count(), "mute rules", MUTES_MAX),
        ] {
            if count >= limit {
                return Err(CommandError::full(what, limit));
            }
        }
        self.record_settings_change(self.mutes.get(&key) != Some(&mute));
        self.mutes.retain(|_, other| now < other.expires_at);
        self.mutes.insert(key, mute);
        Ok(CommandOutcome::TenantSet)
    }

    /// The documents of a tenant's mute rules.
    pub fn mutes(&self, tenant: &TenantId) -> impl Iterator<Item = &str> {
        let own = self.mutes.range((tenant.clone(), 0)..=(tenant.clone(), u64::MAX));
        own.filter(|(_, mute)| self.now < mute.expires_at).map(|(_, mute)| mute.document.as_str())
    }
}

#[cfg(test)]
mod tests {
    use clew_model::UnixNanos;

    use super::*;

    fn set(state: &mut CatalogState, tenant: &str, id: u64, document: &str) -> bool {
        let (tenant, document) = (TenantId::parse(tenant).unwrap(), document.to_owned());
        let expires_at = UnixNanos(state.now.0 + 10);
        state.set_mute(SetMute { tenant, id, document, expires_at }).is_ok()
    }

    #[test]
    fn rules_are_bounded_and_expired_ones_make_room() {
        let state = &mut CatalogState::new();
        assert!((0..200).all(|id| set(state, "a", id, "{}")));
        assert!(
            !set(state, "a", 200, "{}") && set(state, "a", 7, "{}") && set(state, "b", 0, "{}")
        );
        assert!(!set(state, "b", 1, &"x".repeat(MUTE_BYTES_MAX + 1)));
        assert!(set(state, "a", 7, "") && set(state, "a", 200, "{}"));
        state.now.0 += 10;
        assert_eq!(state.mutes(&TenantId::parse("a").unwrap()).count(), 0);
        assert!(set(state, "a", 201, "{}"));
        assert_eq!(state.mutes.len(), 1);
    }
}
