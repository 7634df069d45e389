//! `clew slo`: lists SLOs, and tells a pipeline whether one has enough error budget left.

use clew_api::figure::format_percentage;
use clew_api::slos::{SloHealth, SloReport, SlosQuery, SlosResponse, describe_budget};
use clew_api::{ApiQuery as _, ScopeQuery, to_parameters, variant_name};
use clew_runtime::units::HumanDuration;
use clew_status::table::format_table;
use reqwest::Method;
use serde_json::json;

use crate::api_client::ApiClient;
use crate::cli::{ApiArgs, SloCheckArgs, SloListArgs};
use crate::query::{QueryCommandError, QueryReport};
use crate::terminal::{escape, format_pretty_json};

/// The exit code if there is no verdict. An invalid command line has 2.
pub const EXIT_UNKNOWN: u8 = 3;

/// The server rounds budgets to this precision.
const TOLERANCE: f64 = 1e-9;

/// The verdict on an error budget.
#[derive(Debug, PartialEq, Eq)]
pub struct BudgetCheck {
    pub is_enough: bool,
    /// A line for the user.
    pub message: String,
}

/// Returns the SLOs as a table, or as JSON.
pub async fn list(args: SloListArgs) -> Result<QueryReport, QueryCommandError> {
    let mut response = fetch(&args.api, args.scope.to_query()).await?;
    let SlosResponse { slos, partial, problem, warnings } = &mut response;
    slos.retain(|slo| args.service.as_ref().is_none_or(|service| slo.service == *service));
    slos.sort_by(|a, b| a.health.cmp(&b.health).then(a.budget_left.total_cmp(&b.budget_left)));
    if args.json {
        let text = format_pretty_json(&json!(response));
        return Ok(QueryReport::from_response(text, &response.partial));
    }
    let header =
        ["SLO", "SERVICE", "STATE", "BUDGET LEFT", "BURN RATE 1H", "GOOD", "TARGET", "WINDOW"];
    let table = match slos.is_empty() {
        true => "There are no SLOs.\n".to_owned(),
        false => format_table(header, &Vec::from_iter(slos.iter().map(table_row))),
    };
    let notes = (slos.iter())
        .filter_map(|slo| Some(format!("{}: {}", slo.name, slo.note.as_ref()?.as_ref()?)))
        .chain(partial.missing().map(|missing| format!("some spans cannot be read: {missing}")))
        .chain(problem.iter().chain(warnings.iter()).cloned());
    let text = notes.fold(table, |text, note| text + "Note: " + &escape(&note) + "\n");
    Ok(QueryReport::from_response(text, partial))
}

fn table_row(slo: &SloReport) -> [String; 8] {
    // Rounded down, so that only a perfect SLO shows 100 %.
    let percent = |share: f64| format!("{} %", ((share + TOLERANCE) * 1e5).floor() / 1e3);
    let budget = match slo.budget_left {
        left @ 0.0.. => format!("{} %", format_percentage(left, 1)),
        _ => "used up".to_owned(),
    };
    let hour = slo.windows.iter().find(|window| window.window == "1h" && window.total > 0);
    let cells = [
        Some(slo.name.clone()),
        Some(slo.scope.describe(&slo.service)),
        Some(variant_name(slo.health).replace('_', " ")),
        (slo.total > 0).then_some(budget),
        hour.map(|window| format!("{:.1}", window.burn_rate)),
        slo.sli.map(percent),
        Some(percent(slo.target)),
        Some(HumanDuration::seconds(slo.window_seconds).to_string()),
    ];
    cells.map(|cell| escape(cell.as_deref().unwrap_or("-")))
}

/// Checks the error budget. An error means that it is not known.
pub async fn check(args: SloCheckArgs) -> Result<BudgetCheck, String> {
    let response = fetch(&args.api, args.scope.to_query()).await?;
    check_budget(&response, &args).map_err(|error| escape(&error))
}

async fn fetch(api: &ApiArgs, scope: ScopeQuery) -> Result<SlosResponse, String> {
    let client = ApiClient::new(api)?;
    let parameters = to_parameters(&SlosQuery { scope });
    client.fetch(client.request(Method::GET, SlosQuery::PATH, &parameters)).await
}

fn check_budget(response: &SlosResponse, args: &SloCheckArgs) -> Result<BudgetCheck, String> {
    let SloCheckArgs { name, service, budget_min, .. } = args;
    let is_named = |slo: &&SloReport| {
        slo.name == *name && service.as_ref().is_none_or(|service| slo.service == *service)
    };
    let slo = match response.slos.iter().filter(is_named).collect::<Vec<_>>()[..] {
        [slo] => slo,
        [] => {
            let problem = response.problem.as_ref().map(|problem| format!("; {problem}"));
            return Err(format!("there is no SLO {name:?}{}", problem.unwrap_or_default()));
        }
        _ => {
            return Err(format!(
                "several services have an SLO {name:?}: select one with --service"
            ));
        }
    };
    if let Some(missing) = response.partial.missing() {
        return Err(format!("some spans cannot be read: {missing}"));
    }
    if slo.incomplete || slo.absent || slo.health == SloHealth::Silent {
        let note = slo.note.clone().flatten().unwrap_or_default();
        return Err(format!("the error budget of {name} is unknown: {note}"));
    }
    if slo.total == 0 {
        return Err(format!("the error budget of {name} is unknown: it has no requests"));
    }
    let left = slo.budget_left;
    let is_enough = left + TOLERANCE >= *budget_min;
    let mut message = format!(
        "{name}: {}, {} the minimum of {:.2} %\n",
        describe_budget(left, 2),
        match (is_enough, left < 0.0) {
            (true, _) => "which meets",
            (false, true) => "which misses",
            (false, false) => "less than",
        },
        budget_min * 100.0
    );
    // The note says if the SLO also counts requests outside the scope.
    if let Some(Some(note)) =
        slo.note.as_ref().filter(|_| args.scope.to_query() != ScopeQuery::default())
    {
        message += &format!("Note: {}\n", escape(note));
    }
    Ok(BudgetCheck { is_enough, message })
}
