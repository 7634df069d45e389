//! The keys of merged rollups in the bucket.

use std::collections::BTreeMap;

use clew_model::TenantId;

use super::period::{PERIOD_LENGTHS, RollupPeriod};
use crate::rollup_cache::object::{ObjectListing, tenant_hash};

pub(super) const PREFIX: &str = "merged-rollups";

pub(super) fn tenant_prefix(tenant: &TenantId) -> String {
    format!("{PREFIX}/{:016x}", tenant_hash(tenant))
}

/// The merged rollups among some objects, with their sizes.
pub(super) fn parse_listing(listing: &ObjectListing) -> BTreeMap<MergedRollupKey, u64> {
    listing.iter().filter_map(|(key, size)| Some((MergedRollupKey::parse(key)?, *size))).collect()
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct MergedRollupKey {
    /// A hash of the tenant, whose name may have characters that keys must not have.
    tenant: u64,
    pub(crate) period: RollupPeriod,
    fingerprint: u128,
}

impl MergedRollupKey {
    pub(crate) fn new(tenant: &TenantId, period: RollupPeriod, fingerprint: u128) -> Self {
        MergedRollupKey { tenant: tenant_hash(tenant), period, fingerprint }
    }

    /// Selects the `keys` whose period is a [part](RollupPeriod::parts) of this key's period.
    pub(super) fn parts_among<T>(
        self,
        keys: &BTreeMap<MergedRollupKey, T>,
    ) -> impl Iterator<Item = MergedRollupKey> {
        let parts = self.period.parts().filter(move |part| *part != self.period);
        parts.flat_map(move |period| {
            let key = |fingerprint| MergedRollupKey { period, fingerprint, ..self };
            keys.range(key(0)..=key(u128::MAX)).map(|(key, _)| *key)
        })
    }

    fn parse(key: &str) -> Option<MergedRollupKey> {
        let (tenant, name) = key.strip_prefix(PREFIX)?.strip_prefix('/')?.split_once('/')?;
        let [start, length, fingerprint] = *name.split('-').collect::<Vec<_>>() else {
            return None;
        };
        let length = length.parse().ok().filter(|length| PERIOD_LENGTHS.contains(length))?;
        let parsed = MergedRollupKey {
            tenant: u64::from_str_radix(tenant, 16).ok()?,
            period: RollupPeriod::containing(start.parse().ok()?, length),
            fingerprint: u128::from_str_radix(fingerprint, 16).ok()?,
        };
        (parsed.to_string() == key).then_some(parsed)
    }
}

impl std::fmt::Display for MergedRollupKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let MergedRollupKey { tenant, period: RollupPeriod { start, length }, fingerprint } = self;
        write!(f, "{PREFIX}/{tenant:016x}/{start}-{length}-{fingerprint:032x}")
    }
}

#[cfg(test)]
mod tests {
    use clew_model::time::HOUR_MINUTES;

    use super::*;

    #[test]
    fn only_keys_of_merged_rollups_are_parsed() {
        let key = MergedRollupKey::new(
            &TenantId::single(),
            RollupPeriod::containing(70, HOUR_MINUTES),
            7,
        );
        let text = key.to_string();
        assert_eq!(MergedRollupKey::parse(&text), Some(key));
        for other in [text.replace("60-60", "61-60"), text.replace("-60-", "-0-"), text + ".tmp"] {
            assert_eq!(MergedRollupKey::parse(&other), None, "{other}");
        }
    }
}
