//! One call of a tool, and the queries that the tool stands for.

use std::sync::Arc;

use clew_api::link::UiAddress;
use clew_api::search::TranslateQuery;
use clew_coordinator::PartialResult;
use clew_model::TenantId;
use http::StatusCode;
use http::request::Parts;
use serde_json::{Map, Value};

use super::arguments::{TimeWindow, ToolArguments};
use super::definition::ToolDefinition;
use super::origin::ui_base_url;
use crate::http::admission::run_admitted;
use crate::http::error::{ApiError, QueryOutcome};
use crate::http::partial::PartialResponsePolicy;
use crate::http::query::QueryHandler;
use crate::http::tenant::request_tenants;
use crate::state::QuerierState;

/// The largest response of a route that a tool reads. As a tree, it takes several times as much.
const RESPONSE_BYTES_MAX: usize = 8 << 20;

pub(super) struct ToolCall {
    pub(super) api: Arc<QuerierState>,
    pub(super) tenants: Vec<TenantId>,
    pub(super) arguments: ToolArguments,
    pub(super) partial: PartialResponsePolicy,
    ui_url: String,
}

impl ToolCall {
    pub(super) async fn new(
        api: &Arc<QuerierState>,
        head: &Parts,
        tool: &ToolDefinition,
        arguments: Map<String, Value>,
    ) -> Result<ToolCall, ApiError> {
        let mut call = ToolCall {
            api: Arc::clone(api),
            tenants: request_tenants(&head.headers, &api.config)?,
            arguments: ToolArguments::parse(tool, arguments, api.deps.clock.now_unix())?,
            partial: PartialResponsePolicy::from_headers(&head.headers, &api.config)?,
            ui_url: ui_base_url(head, &api.config.slo.ui_url, &api.config.http_api_prefix),
        };
        if let Some(text) = call.arguments.query() {
            let query = call.to_traceql(text.trim()).await?;
            call.arguments.set_query(query);
        }
        Ok(call)
    }

    /// A bare condition of TraceQL gets its braces, and the search syntax is translated.
    async fn to_traceql(&self, text: &str) -> Result<String, ApiError> {
        let wrapped = format!("{{ {text} }}");
        // In the search syntax, a minus excludes, and a text in quotes may be a key.
        let has_quoted_key = text.starts_with(['"', '`'])
            && clew_search_syntax::translate(text, &Default::default())
                .is_ok_and(|found| found.clauses.first().is_some_and(|it| it.condition.is_some()));
        if !text.starts_with('-') && !has_quoted_key && clew_traceql::parse(&wrapped).is_ok() {
            return Ok(wrapped);
        }
        if clew_search_syntax::is_traceql(text) {
            return Ok(text.to_owned());
        }
        let range = if text.contains(['|', '.']) {
            self.arguments.window()?.range()
        } else {
            Default::default()
        };
        let query = TranslateQuery { q: Some(text.to_owned()), range, suggest: None };
        Ok(self.query(query).await?.0.query)
    }

    /// Runs a query as its route does. Returns the response, and a note if it is incomplete.
    pub(super) async fn query<Q: QueryHandler>(
        &self,
        query: Q,
    ) -> Result<(Q::Response, Option<String>), ApiError> {
        self.run(Q::ROUTE, query.run(&self.api, &self.tenants)).await
    }

    /// Admits, limits and counts a query like any other request of `route`. Access control has only
    /// checked the permission `read`.
    pub(super) fn run<T>(
        &self,
        route: &'static str,
        query: impl Future<Output = QueryOutcome<T>>,
    ) -> impl Future<Output = Result<(T, Option<String>), ApiError>> {
        let query = Box::pin(query);
        let checked = async move {
            let PartialResult { value, missing } = query.await.map_err(name_arguments)?;
            self.api.count_missing(&missing);
            self.partial.check(&missing)?;
            Ok((value, missing.message().as_deref().map(incomplete_note)))
        };
        run_admitted(&self.api, route, &self.tenants, checked, |_| StatusCode::OK.as_u16())
    }

    /// A link to a page of the web UI.
    pub(super) fn link(
        &self,
        page: &str,
        window: Option<TimeWindow>,
        parameters: &[(&str, String)],
    ) -> String {
        let mut all = parameters.to_vec();
        all.extend(self.scope_parameters());
        if let Some(TimeWindow { start, end, .. }) = window {
            all.extend([("from", start.to_string()), ("to", end.to_string())]);
        }
        let tenant = self
            .api
            .config
            .multitenancy_enabled
            .then(|| Vec::from_iter(self.tenants.iter().map(TenantId::as_str)).join("|"));
        let all = Vec::from_iter(all.iter().map(|(name, value)| (*name, value.as_str())));
        UiAddress { url: self.ui_url.clone(), tenant }.page(page, &all)
    }

    pub(super) fn scope_parameters(&self) -> Vec<(&'static str, String)> {
        self.forward(&["environment", "namespace"])
    }

    /// Those of these arguments that are set, as parameters of a route or a page.
    pub(super) fn forward(&self, names: &[&'static str]) -> Vec<(&'static str, String)> {
        let parameter = |name: &&'static str| match *name {
            "query" => Some(("q", self.arguments.query()?)),
            name => Some((name, self.arguments.text(name)?.to_owned())),
        };
        names.iter().filter_map(parameter).collect()
    }
}

/// The parameter `q` of routes is the argument `query` of tools.
fn name_arguments(error: ApiError) -> ApiError {
    ApiError { message: error.message.replacen("invalid q:", "invalid query:", 1), ..error }
}

/// Refuses a response whose rows would take too much memory.
pub(super) fn check_size(response: &impl prost::Message) -> Result<(), ApiError> {
    if response.encoded_len() <= RESPONSE_BYTES_MAX {
        return Ok(());
    }
    Err(ApiError::bad_request(
        "the result is too large to summarise; narrow it with a service or a filter",
    ))
}

pub(super) fn incomplete_note(missing: &str) -> String {
    format!("The result is incomplete: {missing}")
}
