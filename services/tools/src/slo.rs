//! `clew slo check`: tells a pipeline whether an SLO has enough error budget left.

use reqwest::Method;
use serde_json::Value;

use crate::cli::{ApiArgs, SloArgs, SloCheckArgs, SloCommand};
use crate::http_client;

/// Maximum size of a response, in bytes.
const RESPONSE_BYTES_MAX: usize = 64 << 20;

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
    let ApiArgs { url: addr, caller } = &args.api;
    let url = http_client::join_path(&http_client::url("--url", addr)?, "/api/slos", &[]);
    let response = http_client::send_request(Method::GET, url, caller, RESPONSE_BYTES_MAX).await;
    let response = response.map_err(|error| format!("{addr}: {error}"))?;
    if response.status != 200 {
        return Err(format!("{addr}: {}", response.describe_error(caller)));
    }
    check(&serde_json::from_slice(&response.body).unwrap_or_default(), &args)
}

fn check(response: &Value, args: &SloCheckArgs) -> Result<BudgetCheck, String> {
    let unexpected = || "unexpected response; is this a Clew server?".to_owned();
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let SloCheckArgs { name, service, budget_min, .. } = args;
    let is_named = |slo: &&Value| {
        slo["name"] == **name && service.as_ref().is_none_or(|service| slo["service"] == **service)
    };
    let all = response["slos"].as_array().ok_or_else(unexpected)?;
    let slo = match all.iter().filter(is_named).collect::<Vec<_>>()[..] {
        [slo] => slo,
        [] => {
            let problem = response["problem"].as_str().map(|problem| format!("; {problem}"));
            return Err(format!("there is no SLO {name:?}{}", problem.unwrap_or_default()));
        }
        _ => {
            return Err(format!(
                "several services have an SLO {name:?}: select one with --service"
            ));
        }
    };
    if response["status"] == "PARTIAL" {
        return Err(format!("some spans cannot be read: {}", text(&response["message"])));
    }
    if slo["incomplete"] == true || slo["absent"] == true {
        return Err(format!("the error budget of {name} is unknown: {}", text(&slo["note"])));
    }
    if slo["total"] == 0 {
        return Err(format!("the error budget of {name} is unknown: it has no requests"));
    }
    let left = slo["budgetLeft"].as_f64().ok_or_else(unexpected)?;
    let is_enough = left + TOLERANCE >= *budget_min;
    let message = format!(
        "{name}: {:.2} % of the error budget is left, {} the minimum of {:.2} %\n",
        left * 100.0,
        if is_enough { "which meets" } else { "less than" },
        budget_min * 100.0
    );
    Ok(BudgetCheck { is_enough, message })
}
