//! `GET /api/search/translate`: what a text in the search syntax means in TraceQL.

use clew_api::search::{SearchClause, SearchCondition, TranslateQuery, TranslateResponse};
use clew_coordinator::PartialResult;
use clew_model::TenantId;
use clew_search_syntax::{AttributeReach, Clause, Condition, Translation, field_of_key};

use crate::http::error::ApiError;
use crate::http::query::{QueryHandler, QueryOutcome};
use crate::http::query_string::QueryParams;
use crate::state::QuerierState;

impl QueryHandler for TranslateQuery {
    const ROUTE: &str = "search_translate";

    fn parse(parameters: &QueryParams) -> Result<Self, ApiError> {
        Ok(TranslateQuery { q: parameters.get("q").map(str::to_owned) })
    }

    async fn run(self, api: &QuerierState, _: &[TenantId]) -> QueryOutcome<TranslateResponse> {
        let text = self.q.unwrap_or_default();
        let Translation { query, clauses, stages, note } = translate(api, &text)?;
        let clauses = clauses.into_iter().map(encode_clause).collect();
        let field = field_of_key(&text, reach(api)).map(|field| field.to_string());
        let value = TranslateResponse { query, clauses, stages, field, note };
        Ok(PartialResult { value, missing: Default::default() })
    }
}

pub(crate) fn translate(api: &QuerierState, text: &str) -> Result<Translation, ApiError> {
    clew_search_syntax::translate(text, reach(api))
        .map_err(|error| ApiError::bad_request(format!("invalid query: {error}")))
}

/// Until an upgrade is complete, all conditions are about one span.
fn reach(api: &QuerierState) -> AttributeReach {
    if api.coordinator.supports_any_span() { AttributeReach::Trace } else { AttributeReach::Span }
}

fn encode_clause(Clause { text, expression, condition }: Clause) -> SearchClause {
    let encode = |Condition { field, operator, value }| SearchCondition {
        field,
        operator: operator.to_owned(),
        value,
    };
    SearchClause { text, expression, condition: condition.map(encode) }
}
