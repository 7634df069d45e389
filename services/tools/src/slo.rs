//! `clew slo check`: tells a pipeline whether an SLO has enough error budget left.

use clew_api::slos::{SloReport, SlosQuery, SlosResponse};
use clew_api::{ApiQuery as _, ScopeQuery, to_parameters};
use reqwest::Method;

use crate::api_client::ApiClient;
use crate::cli::{SloArgs, SloCheckArgs, SloCommand};
use crate::terminal::escape;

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

/// Checks the error budget. An error means that it is not known.
pub async fn run(
    SloArgs { command: SloCommand::Check(args) }: SloArgs,
) -> Result<BudgetCheck, String> {
    let client = ApiClient::new(&args.api)?;
    let parameters = to_parameters(&SlosQuery { scope: args.scope.to_query() });
    let response = client.fetch(client.request(Method::GET, SlosQuery::PATH, &parameters)).await?;
    check(&response, &args).map_err(|error| escape(&error))
}

fn check(response: &SlosResponse, args: &SloCheckArgs) -> Result<BudgetCheck, String> {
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
    if slo.incomplete || slo.absent {
        let note = slo.note.clone().flatten().unwrap_or_default();
        return Err(format!("the error budget of {name} is unknown: {note}"));
    }
    if slo.total == 0 {
        return Err(format!("the error budget of {name} is unknown: it has no requests"));
    }
    let left = slo.budget_left;
    let is_enough = left + TOLERANCE >= *budget_min;
    let mut message = format!(
        "{name}: {:.2} % of the error budget is left, {} the minimum of {:.2} %\n",
        left * 100.0,
        if is_enough { "which meets" } else { "less than" },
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
