//! `GET /api/usage`: who sends how much, and whose instrumentation is broken.

use clew_analysis::TenantReader;
use clew_analysis::usage::{RuleWriter, UsageRequest, report_usage};
use clew_api::usage::{USAGE_LIMIT, UsageQuery};
use clew_model::TenantId;
use clew_sampling::format_age;

use crate::http::error::{ApiError, QueryOutcome};
use crate::http::query::QueryHandler;
use crate::http::query_string::QueryParams;
use crate::scope::{resolve_scope, resolve_service};
use crate::services::resolve_minutes;
use crate::state::QuerierState;
use crate::tail_sampler::find_sampler;

impl QueryHandler for UsageQuery {
    const ROUTE: &str = "usage";

    fn parse(parameters: &QueryParams) -> Result<Self, ApiError> {
        Ok(UsageQuery {
            range: parameters.time_range()?,
            scope: parameters.scope(),
            service: parameters.text("service"),
            limit: Some(parameters.limit(USAGE_LIMIT)?),
            quick: Some(parameters.flag("quick")?),
        })
    }

    async fn run(self, api: &QuerierState, tenants: &[TenantId]) -> QueryOutcome<Self::Response> {
        // A rule is for one tenant or for all, so there is none for a query of several.
        let rules = (tenants.len() == 1).then(|| RuleWriter {
            tenant: tenants.first().filter(|_| api.config.multitenancy_enabled).cloned(),
            age_min: format_age(api.config.sampling_age_min()),
        });
        let request = UsageRequest {
            minutes: resolve_minutes(self.range, api, tenants)?,
            scope: resolve_scope(&self.scope)?,
            service: self.service.as_deref().map(resolve_service),
            limit: self.limit.unwrap_or(USAGE_LIMIT.default).min(USAGE_LIMIT.max),
            rules,
            is_quick: self.quick == Some(true),
            retention: api.config.compactor.retention,
        };
        let reader = TenantReader::new(&api.coordinator, tenants);
        let mut usage = report_usage(reader, &request, &api.usage_samples).await?;
        if usage.value.partial.message.is_none() {
            // Its figures are those that arrived, so they are complete even if the search fails.
            let sampler = find_sampler(api, tenants, &request.minutes).await?.value;
            usage.value.partial.message = sampler.map(|sampler| sampler.warning());
        }
        Ok(usage)
    }
}
