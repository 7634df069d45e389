//! Selects a tenant's rules: those set through the API or, without any, those of the settings.

use clew_catalog::JobSpec;
use clew_model::TenantId;
use clew_sampling::{SamplingRuleSet, TenantSamplingRules};

/// The rules of the settings.
#[derive(Debug)]
pub(crate) struct ConfiguredRules {
    pub(crate) rules: SamplingRuleSet,
    /// The daily budget of each tenant, for `keep some` rules.
    pub(crate) bytes_per_day: u64,
}

/// The rules of a tenant in a job.
#[derive(Debug)]
pub(crate) struct TenantRules {
    pub(crate) rules: TenantSamplingRules,
    pub(crate) bytes_per_day: u64,
}

impl ConfiguredRules {
    /// The rules of a tenant. If a later release has set rules that this one cannot parse, nothing
    /// is dropped.
    pub(crate) fn for_tenant(&self, spec: &JobSpec, tenant: &TenantId) -> TenantRules {
        let tenant_spec = spec.tenants.iter().find(|tenant_spec| tenant_spec.tenant == *tenant);
        let Some(own) = tenant_spec.and_then(|tenant_spec| tenant_spec.sampling.as_ref()) else {
            let (rules, bytes_per_day) = (self.rules.for_tenant(tenant), self.bytes_per_day);
            return TenantRules { rules, bytes_per_day };
        };
        let rules = SamplingRuleSet::parse(&own.rules).unwrap_or_else(|error| {
            tracing::warn!(%tenant, %error, "cannot read sampling rules, so no traces are removed");
            SamplingRuleSet::default()
        });
        let bytes_per_day = own.bytes_per_day.unwrap_or_default();
        TenantRules { rules: rules.declared_for(None), bytes_per_day }
    }
}
