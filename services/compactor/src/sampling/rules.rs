//! Which rules hold for a tenant: those that were set for it by API or, without any, those of the
//! settings.

use clew_catalog::JobSpec;
use clew_model::TenantId;
use clew_sampling::{SamplingRuleSet, TenantSamplingRules};

/// The rules of the settings.
#[derive(Debug)]
pub(crate) struct ConfiguredRules {
    pub(crate) rules: SamplingRuleSet,
    /// What may stay of a day of each tenant, if rules leave shares to that.
    pub(crate) bytes_per_day: u64,
}

/// The rules of a tenant in a job.
#[derive(Debug)]
pub(crate) struct TenantRules {
    pub(crate) rules: TenantSamplingRules,
    pub(crate) bytes_per_day: u64,
}

impl ConfiguredRules {
    /// The rules of a tenant. Those that a later release has set and this one cannot read remove
    /// nothing.
    pub(crate) fn for_tenant(&self, spec: &JobSpec, tenant: &TenantId) -> TenantRules {
        let terms = spec.tenants.iter().find(|terms| terms.tenant == *tenant);
        let Some(own) = terms.and_then(|terms| terms.sampling.as_ref()) else {
            let (rules, bytes_per_day) = (self.rules.for_tenant(tenant), self.bytes_per_day);
            return TenantRules { rules, bytes_per_day };
        };
        let rules = SamplingRuleSet::parse(&own.rules).unwrap_or_else(|error| {
            tracing::warn!(%tenant, %error, "cannot read sampling rules, so no traces are removed");
            SamplingRuleSet::default()
        });
        let bytes_per_day = own.bytes_per_day.unwrap_or_default();
        TenantRules { rules: rules.naming(None), bytes_per_day }
    }
}
