//! `GET /api/operation-tree`: where the requests to an endpoint spend their time.

use clew_analysis::TenantReader;
use clew_analysis::operation_tree::{OperationTreeRequest, read_operation_tree};
use clew_api::PartialNotice;
use clew_api::operation_tree::OperationTreeQuery;
use clew_model::TenantId;
use clew_rollup::truncate_text;

use crate::comparison::{ComparedPeriods, parse_comparison};
use crate::http::error::{ApiError, QueryOutcome};
use crate::http::query::QueryHandler;
use crate::http::query_string::QueryParams;
use crate::scope::{resolve_scope, resolve_service};
use crate::state::QuerierState;
use crate::tail_sampler::find_sampler;

impl QueryHandler for OperationTreeQuery {
    const ROUTE: &str = "operation_tree";

    fn parse(parameters: &QueryParams) -> Result<Self, ApiError> {
        Ok(OperationTreeQuery {
            comparison: parse_comparison(parameters)?,
            scope: parameters.scope(),
            service: parameters.get("service").unwrap_or_default().to_owned(),
            operation: parameters.text("operation"),
            slowest: Some(parameters.flag("slowest")?),
            compare: Some(parameters.flag("compare")?),
        })
    }

    async fn run(self, api: &QuerierState, tenants: &[TenantId]) -> QueryOutcome<Self::Response> {
        if self.service.is_empty() {
            return Err(ApiError::bad_request(
                "give the name of a service, such as service=checkout",
            ));
        }
        let (limits, now) = (api.limits.for_tenants(tenants), api.deps.clock.now_unix());
        let ComparedPeriods { window, baseline } =
            ComparedPeriods::resolve(self.comparison, &limits, now)?;
        let before = window.start.saturating_sub(window.end - window.start)..window.start;
        let request = OperationTreeRequest {
            baseline: baseline
                .or((self.compare == Some(true) && !before.is_empty()).then_some(before)),
            window,
            service: resolve_service(&self.service),
            scope: resolve_scope(&self.scope)?,
            operation: self.operation.map(|name| truncate_text(&name).to_owned()),
            is_slowest: self.slowest == Some(true),
        };
        let sampler = find_sampler(api, tenants, &request.window).await?;
        let reader =
            TenantReader::new(&api.coordinator, tenants).with_sampler(sampler.value.as_ref());
        let mut tree = Box::pin(read_operation_tree(reader, &request)).await?;
        tree.missing.merge(sampler.missing);
        tree.value.partial = PartialNotice::new(tree.missing.message());
        Ok(tree)
    }
}
