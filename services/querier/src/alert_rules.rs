//! `GET /api/alert-rules` and `/api/alert-rule-preview`: which rules fire, and when one would have.

use clew_api::ScopeQuery;
use clew_api::alert_rules::{
    AlertRuleDefinition, AlertRulePreviewQuery, AlertRulesQuery, AlertRulesResponse,
};
use clew_coordinator::PartialResult;
use clew_coordinator::request::metrics::check_range;
use clew_model::TenantId;
use clew_model::time::DAY_NANOS;
use clew_ruler::AlertRule;

use crate::documents::SEVERAL_TENANTS;
use crate::http::error::{ApiError, QueryOutcome};
use crate::http::query::QueryHandler;
use crate::http::query_string::QueryParams;
use crate::state::QuerierState;

impl QueryHandler for AlertRulesQuery {
    const ROUTE: &str = "alert_rules";

    fn parse(parameters: &QueryParams) -> Result<Self, ApiError> {
        Ok(AlertRulesQuery { name: parameters.text("name") })
    }

    async fn run(self, api: &QuerierState, tenants: &[TenantId]) -> QueryOutcome<Self::Response> {
        let [tenant] = tenants else { return Err(ApiError::bad_request(SEVERAL_TENANTS)) };
        let rules = Box::pin(api.ruler.alert_rule_reports(tenant, self.name.as_deref())).await?;
        Ok(PartialResult::complete(AlertRulesResponse { rules }))
    }
}

impl QueryHandler for AlertRulePreviewQuery {
    const ROUTE: &str = "alert_rule_preview";

    fn parse(parameters: &QueryParams) -> Result<Self, ApiError> {
        Ok(AlertRulePreviewQuery {
            query: parameters.text("query").unwrap_or_default(),
            window: parameters.text("window"),
            pending: parameters.text("for"),
            scope: parameters.scope(),
        })
    }

    async fn run(self, api: &QuerierState, tenants: &[TenantId]) -> QueryOutcome<Self::Response> {
        let [tenant] = tenants else { return Err(ApiError::bad_request(SEVERAL_TENANTS)) };
        let AlertRulePreviewQuery { query, window, pending, scope } = self;
        let ScopeQuery { environment, namespace } = scope;
        let scoped = AlertRuleDefinition { environment, namespace, ..Default::default() };
        let definition = AlertRuleDefinition { query, window, pending, ..scoped };
        let rule = AlertRule::new(definition).map_err(ApiError::bad_request)?;
        check_range(0, DAY_NANOS, &api.limits.for_tenants(tenants))?;
        Ok(Box::pin(api.ruler.preview_alert_rule(tenant, &rule)).await?)
    }
}
