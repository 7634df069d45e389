//! `clew receivers`: lists the receivers of notifications, and tests them.

use clew_api::receivers::{
    RECEIVERS_PATH, RECEIVERS_TEST_PATH, ReceiverKind, ReceiverList, ReceiverReport,
    ReceiverTestRequest, ReceiverTestResponse,
};
use clew_api::variant_name;
use clew_status::table::format_table;
use reqwest::Method;
use reqwest::header::CONTENT_TYPE;
use serde_json::json;

use crate::api_client::{ApiClient, NO_PARAMETERS};
use crate::cli::{ApiArgs, ReceiversArgs, ReceiversCommand};
use crate::health::CommandOutput;
use crate::terminal::{escape, format_pretty_json};

/// A workflow takes the request before it runs, and may fail afterwards.
const TEAMS_CAVEAT: &str =
    "accepted by the workflow, which does not prove a card: look in the channel";

/// Runs `clew receivers` and returns what to print.
pub async fn run(args: ReceiversArgs) -> Result<CommandOutput, String> {
    match args.command {
        Some(ReceiversCommand::Test { name, api }) => send_test(&api, name).await,
        None => list(&args.api, args.json).await.map(CommandOutput::from),
    }
}

async fn list(api: &ApiArgs, json: bool) -> Result<String, String> {
    let client = ApiClient::new(api)?;
    let request = client.request(Method::GET, RECEIVERS_PATH, NO_PARAMETERS);
    if json {
        return Ok(format_pretty_json(&client.fetch(request).await?));
    }
    let ReceiverList { receivers, warnings } = client.fetch(request).await?;
    let rows = Vec::from_iter(receivers.iter().map(table_row));
    let mut text = match rows.is_empty() {
        true => "there are no receivers\n".to_owned(),
        false => {
            format_table(["name", "kind", "gets", "environments", "owners", "severities"], &rows)
        }
    };
    text.extend(warnings.iter().map(|warning| format!("warning: {}\n", escape(warning))));
    Ok(text)
}

fn table_row(receiver: &ReceiverReport) -> [String; 6] {
    let list =
        |names: &[String]| if names.is_empty() { "all".to_owned() } else { names.join(", ") };
    let gets = match (receiver.incidents, receiver.slo_alerts) {
        (true, true) => "incidents, SLO alerts",
        (true, false) => "incidents",
        (false, true) => "SLO alerts",
        (false, false) => "nothing",
    };
    let severities = Vec::from_iter(receiver.severities.iter().copied().map(variant_name));
    [
        receiver.name.clone(),
        variant_name(receiver.kind),
        gets.to_owned(),
        list(&receiver.environments),
        list(&receiver.owners),
        list(&severities),
    ]
    .map(|cell| escape(&cell))
}

async fn send_test(api: &ApiArgs, name: Option<String>) -> Result<CommandOutput, String> {
    api.note_inherited();
    let client = ApiClient::new(api)?;
    let request = client.request(Method::POST, RECEIVERS_TEST_PATH, NO_PARAMETERS);
    let body = json!(ReceiverTestRequest { name }).to_string();
    let request = request.header(CONTENT_TYPE, "application/json").body(body);
    let ReceiverTestResponse { results } = client.fetch(request).await?;
    if results.is_empty() {
        return Err("there are no receivers: add them to querier.incidents.receivers".to_owned());
    }
    // The results count even if the caller may not list the receivers.
    let request = client.request(Method::GET, RECEIVERS_PATH, NO_PARAMETERS);
    let listed = client.fetch::<ReceiverList>(request).await;
    let receivers = listed.map(|list| list.receivers).unwrap_or_default();
    let is_teams =
        |name: &str| receivers.iter().any(|of| of.name == name && of.kind == ReceiverKind::Teams);
    let lines = results.iter().map(|result| match &result.reason {
        Some(reason) => format!("{}: failed: {reason}", result.name),
        None if is_teams(&result.name) => format!("{}: {TEAMS_CAVEAT}", result.name),
        None => format!("{}: accepted", result.name),
    });
    let text = lines.map(|line| escape(&line) + "\n").collect();
    let exit_code = u8::from(results.iter().any(|result| !result.accepted));
    Ok(CommandOutput { text, error: None, exit_code })
}
