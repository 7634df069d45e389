//! The HTTP API of Prometheus over rollups, for Grafana's data source. Requests use GET, or POST
//! with a form. Errors are JSON, and partial responses have warnings.

mod alerts;
mod ask;
mod budgeted;
mod exemplars;
mod reply;

use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, Request, State};
use axum::response::Response;
use axum::routing::any;
use clew_model::TenantId;
use clew_node::reads::{self, Hold};
use clew_promql::{
    Grid, Limits, Listed, Listing, METADATA, Plan, QueryBudget, Reading, Selector, Value,
    format_query,
};
use clew_rollup::Wanted;
use serde::Serialize;
use serde_json::json;

pub(crate) use self::alerts::alert_rules;
use self::ask::Asked;
use self::budgeted::{Budgeted, reserve};
pub(crate) use self::exemplars::{SpanExample, examples_of_spans};
use self::reply::{Data, Said, failure};
use super::Api;
use super::error::ApiError;
use super::gate::admitted;
use crate::config::QueryConfig;
use crate::limits::Limit;
use crate::root::Missing;

/// The version of Prometheus whose API this implements. Grafana uses it to decide how to request
/// label values.
const PROMETHEUS_API_VERSION: &str = "2.24.0";

/// A query that ends at most this long ago asks for the present.
const PRESENT_MILLIS: i64 = 1_000;

/// Maximum number of series, names or values in a list.
const LISTED_MAX: usize = 100_000;

#[derive(Debug, Clone, PartialEq, Eq)]
enum Call {
    Query,
    QueryRange,
    Exemplars,
    Series,
    Labels,
    Values(String),
    Metadata,
    Rules,
    Alerts,
    FormatQuery,
    BuildInfo,
}

impl Call {
    const fn route(&self) -> &'static str {
        match self {
            Call::Query => "prometheus_query",
            Call::QueryRange => "prometheus_query_range",
            Call::Exemplars => "prometheus_query_exemplars",
            Call::Series => "prometheus_series",
            Call::Labels => "prometheus_labels",
            Call::Values(_) => "prometheus_label_values",
            Call::Metadata => "prometheus_metadata",
            Call::Rules => "prometheus_rules",
            Call::Alerts => "prometheus_alerts",
            Call::FormatQuery => "prometheus_format_query",
            Call::BuildInfo => "prometheus_buildinfo",
        }
    }
}

/// The routes below the prefix of Tempo's API.
pub(super) fn routes() -> Router<Arc<Api>> {
    let calls = [
        ("query", Call::Query),
        ("query_range", Call::QueryRange),
        ("query_exemplars", Call::Exemplars),
        ("series", Call::Series),
        ("labels", Call::Labels),
        ("metadata", Call::Metadata),
        ("rules", Call::Rules),
        ("alerts", Call::Alerts),
        ("format_query", Call::FormatQuery),
        ("status/buildinfo", Call::BuildInfo),
    ];
    let values = |State(api): State<Arc<Api>>, Path(name): Path<String>, request: Request| async move {
        respond(&api, Call::Values(name), request).await
    };
    let router = Router::new().route("/prometheus/api/v1/label/{name}/values", any(values));
    calls.into_iter().fold(router, |router, (path, call)| {
        let handler = |State(api): State<Arc<Api>>, request: Request| async move {
            respond(&api, call, request).await
        };
        router.route(&format!("/prometheus/api/v1/{path}"), any(handler))
    })
}

async fn respond(api: &Arc<Api>, call: Call, request: Request) -> Response {
    // If the tenants are invalid, the request fails later with the reason.
    let tenants = super::tenants_of(request.headers(), &api.config).unwrap_or_default();
    let code_of = |response: &Response| response.status().as_u16();
    let answer = Box::pin(async {
        let mut asked = Asked::read(request, &api.config).await?;
        asked.limits = api.limits.of(&asked.tenants);
        let said = answer(api, &call, &asked).await?;
        api.count_missing(&said.missing);
        said.response(api).await
    });
    let answered = admitted(api, call.route(), &tenants, answer, code_of).await;
    answered.unwrap_or_else(failure)
}

async fn answer(api: &Api, call: &Call, asked: &Asked) -> Result<Said, ApiError> {
    match call {
        Call::Query => evaluate(api, asked, asked.instant(api.now())?).await,
        Call::QueryRange => evaluate(api, asked, asked.steps()?).await,
        Call::Exemplars => exemplars::answer(api, asked).await,
        Call::Series if asked.selectors()?.is_empty() => {
            Err(ApiError::bad("invalid match[]: expected at least one selector"))
        }
        Call::Series => list(api, asked, Listed::Series).await,
        Call::Labels => list(api, asked, Listed::Names).await,
        Call::Values(name) => list(api, asked, Listed::Values(name.clone())).await,
        Call::Metadata => Ok(Said::complete(metadata(asked)?)),
        Call::Rules => Ok(Said::complete(json!({"groups": []}))),
        Call::Alerts => alerts::list_alerts(api, &asked.tenants).await,
        Call::FormatQuery => {
            let query = asked.query()?.to_owned();
            let formatted = api.root.compute(move || format_query(&query)).await?;
            Ok(Said::complete(formatted.map_err(fault_of)?.into()))
        }
        Call::BuildInfo => Ok(Said::complete(json!({
            "version": PROMETHEUS_API_VERSION,
            "revision": api.version.revision,
            "branch": format!("clew-{}", api.version.version),
            "buildUser": "",
            "buildDate": api.version.build_date,
            "goVersion": "",
        }))),
    }
}

impl Api {
    /// Milliseconds since 1970.
    fn now(&self) -> i64 {
        const MILLI: u64 = 1_000_000;
        i64::try_from(self.deps.clock.now_unix().0 / MILLI).unwrap_or(i64::MAX)
    }
}

/// Evaluates a query at the times of `grid`.
async fn evaluate(api: &Api, asked: &Asked, grid: Grid) -> Result<Said, ApiError> {
    let query = asked.query()?.to_owned();
    let check = |wanted: &[Wanted]| asked.check_range(wanted);
    let Evaluated { value, missing, hold } =
        evaluated(api, &asked.tenants, &asked.limits, query, grid, check).await?;
    let data = Data::Value { value, grid };
    Ok(Said { data, missing, warnings: Vec::new(), hold })
}

/// The result of a query, what is missing from it, and the memory reserved for it.
pub(crate) struct Evaluated {
    pub(crate) value: Value,
    pub(crate) missing: Missing,
    pub(crate) hold: Hold,
}

/// Evaluates a query for any caller. `check` may reject it before anything is read.
pub(crate) async fn evaluated(
    api: &Api,
    tenants: &[TenantId],
    limits: &QueryConfig,
    query: String,
    grid: Grid,
    check: impl Fn(&[Wanted]) -> Result<(), ApiError>,
) -> Result<Evaluated, ApiError> {
    let limits = Limits {
        series_max: usize::try_from(limits.series_max).unwrap_or(usize::MAX),
        values_max: limits.samples_max,
    };
    // A query for the present has to count all of the current minute, although some time has passed.
    let now = api.now();
    let now = if (now - PRESENT_MILLIS..now).contains(&grid.last()) { grid.last() } else { now };
    let objectives = api.objectives(tenants).await;
    let plan = compile(api, query, grid).await?;
    let start = move |(): &mut (), budget: &mut QueryBudget| {
        let reading = Reading::new(&plan, &objectives, now, limits, budget)?;
        Ok((reading.wanted(), reading))
    };
    let (budgeted, (wanted, reading)) = Budgeted::new(()).run(api, start).await?;
    check(&wanted)?;
    let mut missing = Missing::default();
    let mut reading = budgeted.with_state(api.add_records(tenants, reading, &mut missing).await?);
    for wanted in wanted {
        let part = api.root.rollups(tenants, &wanted).await?;
        missing.merge(part.missing);
        let read = part.value;
        let add = move |reading: &mut Reading, budget: &mut QueryBudget| {
            // The closure owns the reservation of the rollup, too.
            let read = &read;
            reading.add(&read.rollup, wanted.step, budget)
        };
        (reading, ()) = reading.run(api, add).await?;
    }
    let (reading, value) = reading.run(api, |reading, budget| reading.finish(budget)).await?;
    let (reading, mut hold) = reading.into_parts();
    drop(reading);
    hold.shrink(value.bytes() as u64);
    Ok(Evaluated { value, missing, hold })
}

async fn compile(api: &Api, query: String, grid: Grid) -> Result<Plan, ApiError> {
    api.root.compute(move || Plan::new(&query, grid)).await?.map_err(fault_of)
}

fn fault_of(error: clew_promql::Error) -> ApiError {
    let status = match error.is_in_text() {
        true => http::StatusCode::BAD_REQUEST,
        false => http::StatusCode::UNPROCESSABLE_ENTITY,
    };
    let fault = ApiError::new(status, error.to_string());
    match error {
        clew_promql::Error::TooLarge { what: "series", .. } => fault.of_limit(Limit::Series),
        _ => fault,
    }
}

/// Lists the series in the requested range.
async fn list(api: &Api, asked: &Asked, listed: Listed) -> Result<Said, ApiError> {
    let max = asked.limit()?.unwrap_or(LISTED_MAX).min(LISTED_MAX);
    let (selectors, _reservation) = compile_selectors(api, asked).await?;
    // Ask for one more to know whether the list is complete.
    let listing = Budgeted::new(Listing::new(listed.clone(), selectors, max + 1));
    let objectives = api.objectives(&asked.tenants).await;
    let add_objectives = move |listing: &mut Listing, budget: &mut QueryBudget| {
        objectives.iter().try_for_each(|objective| listing.add_objective(objective, budget))
    };
    let (mut listing, ()) = listing.run(api, add_objectives).await?;
    let (start, end) = asked.range(api.now())?;
    let wanted = listing.state.wanted(start, end, api.now());
    asked.check_range(&wanted)?;
    let mut missing = Missing::default();
    for wanted in wanted {
        let part = api.root.rollups(&asked.tenants, &wanted).await?;
        missing.merge(part.missing);
        let read = part.value;
        let add = move |listing: &mut Listing, budget: &mut QueryBudget| {
            // The closure owns the reservation of the rollup, too.
            let read = &read;
            listing.add(&read.rollup, budget)
        };
        (listing, ()) = listing.run(api, add).await?;
    }
    let (listing, hold) = listing.into_parts();
    let is_cut = listing.is_full();
    let warnings =
        if is_cut { vec!["results truncated due to limit".to_owned()] } else { Vec::new() };
    let data = match listed {
        Listed::Series => Data::Series(listing.into_series().take(max).collect()),
        _ => Data::Json(listing.texts().take(max).collect()),
    };
    Ok(Said { data, missing, warnings, hold })
}

/// The selectors of a request for a list, and the memory reserved for them.
async fn compile_selectors(api: &Api, asked: &Asked) -> Result<(Vec<Selector>, Hold), ApiError> {
    let (mut selectors, mut reservation) = (Vec::new(), reads::hold());
    for text in asked.selectors()? {
        let text = text.to_owned();
        selectors.push(api.root.compute(move || Selector::parse(&text)).await?.map_err(fault_of)?);
        reserve(&mut reservation, selectors.iter().map(Selector::bytes).sum()).await?;
    }
    Ok((selectors, reservation))
}

/// Descriptions of all metrics.
fn metadata(asked: &Asked) -> Result<serde_json::Value, ApiError> {
    #[derive(Serialize)]
    struct Entry {
        r#type: &'static str,
        help: &'static str,
        unit: &'static str,
    }
    let wanted = asked.parameters.get("metric");
    let known = METADATA.iter().filter(|metric| wanted.is_none_or(|name| name == metric.name));
    let entry = |metric: &clew_promql::Metadata| {
        let entry = Entry { r#type: metric.kind, help: metric.help, unit: "" };
        (metric.name.to_owned(), json!([entry]))
    };
    Ok(known.take(asked.limit()?.unwrap_or(usize::MAX)).map(entry).collect())
}
