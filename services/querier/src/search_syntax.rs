//! `GET /api/search/translate`: what a text in the search syntax means in TraceQL.

use clew_analysis::TenantReader;
use clew_analysis::services::suggest;
use clew_api::ScopeQuery;
use clew_api::params::{DEFAULT_LOOKBACK, TimeRangeParams};
use clew_api::search::{
    PastedTrace, SearchClause, SearchCondition, TranslateQuery, TranslateResponse,
};
use clew_coordinator::PartialResult;
use clew_coordinator::request::TagNamesQuery;
use clew_model::{TenantId, TimeRange};
use clew_search_syntax::{
    AttributeNames, Clause, FieldComparison, TraceMention, Translation, group_fields,
    is_ambiguous_key, required_environment, required_service,
};
use clew_traceql::{AttributeScope, tag_filter};

use crate::http::error::{ApiError, QueryOutcome};
use crate::http::query::QueryHandler;
use crate::http::query_string::QueryParams;
use crate::scope::resolve_scope;
use crate::services::resolve_minutes;
use crate::state::QuerierState;

impl QueryHandler for TranslateQuery {
    const ROUTE: &str = "search_translate";

    fn parse(parameters: &QueryParams) -> Result<Self, ApiError> {
        Ok(TranslateQuery {
            q: parameters.text("q"),
            range: parameters.time_range()?,
            suggest: Some(parameters.flag("suggest")?),
        })
    }

    async fn run(
        self,
        api: &QuerierState,
        tenants: &[TenantId],
    ) -> QueryOutcome<TranslateResponse> {
        let (text, suggests) = (self.q.unwrap_or_default(), self.suggest == Some(true));
        let mut translation = translate(&text, &AttributeNames::default())?;
        // Any single word may be a key, so that is only looked up for a caller that gives a range.
        let is_key = self.range != TimeRangeParams::default() && is_ambiguous_key(&text);
        let mut stored = None;
        if translation.has_ambiguous_keys || is_key || suggests {
            stored = Box::pin(read_attribute_names(api, tenants, self.range)).await;
        }
        // With further fields, a query may have too many groups.
        if let Some(exact) = stored.as_ref().and_then(|stored| translate(&text, stored).ok()) {
            translation = exact;
        }
        let Translation { query, clauses, stages, note, trace, span, .. } = translation;
        let mut suggestions = None;
        if let Some(filter) = tag_filter(&query).filter(|_| suggests) {
            let names = (required_service(&filter), required_environment(&filter));
            let mut all =
                Vec::from_iter(Box::pin(suggest_names(api, tenants, self.range, names)).await);
            all.extend(stored.iter().flat_map(|stored| stored.suggest_keys(&filter)));
            suggestions = Some(all);
        }
        let fields = group_fields(&text, &stored.unwrap_or_default());
        let field = fields.first().map(ToString::to_string);
        let clauses = clauses.into_iter().map(encode_clause).collect();
        let (trace, span_id) = (trace.map(encode_trace), span.map(|span| span.to_string()));
        let value =
            TranslateResponse { query, clauses, stages, field, note, suggestions, trace, span_id };
        Ok(PartialResult::complete(value))
    }
}

fn translate(text: &str, stored: &AttributeNames) -> Result<Translation, ApiError> {
    clew_search_syntax::translate(text, stored)
        .map_err(|error| ApiError::bad_request(format!("invalid query: {error}")))
}

/// `None` if there are none, or not all can be read. The search itself then says why.
async fn read_attribute_names(
    api: &QuerierState,
    tenants: &[TenantId],
    range: TimeRangeParams,
) -> Option<AttributeNames> {
    let TimeRange { start, end } = range.resolve(api.deps.clock.now_unix(), DEFAULT_LOOKBACK);
    let range = Some(TimeRange { start, end });
    let request = TagNamesQuery { range, ..TagNamesQuery::default() };
    let PartialResult { value, missing } =
        api.coordinator.tag_names(tenants, &request).await.ok()?;
    let is_complete = missing.is_empty() && !value.scopes.is_empty();
    let scopes = value
        .scopes
        .into_iter()
        .filter_map(|of| Some((AttributeScope::from_word(&of.name)?, of.tags)));
    let names = scopes.flat_map(|(scope, tags)| tags.into_iter().map(move |name| (scope, name)));
    is_complete.then(|| names.collect())
}

/// What a service or an environment without spans may have meant.
async fn suggest_names(
    api: &QuerierState,
    tenants: &[TenantId],
    range: TimeRangeParams,
    (service, environment): (Option<&str>, Option<&str>),
) -> Option<String> {
    service.or(environment)?;
    let scope = ScopeQuery { environment: environment.map(str::to_owned), namespace: None };
    let (minutes, scope) =
        (resolve_minutes(range, api, tenants).ok()?, resolve_scope(&scope).ok()?);
    suggest(TenantReader::new(&api.coordinator, tenants), minutes, service, &scope).await.ok()?
}

fn encode_clause(Clause { text, expression, condition }: Clause) -> SearchClause {
    let encode = |FieldComparison { field, operator, value }| SearchCondition {
        field,
        operator: operator.to_owned(),
        value,
    };
    SearchClause { text, expression, condition: condition.map(encode) }
}

fn encode_trace(TraceMention { trace, span, is_certain }: TraceMention) -> PastedTrace {
    let span_id = span.map(|span| span.to_string());
    PastedTrace { trace_id: trace.to_string(), span_id, is_certain }
}
