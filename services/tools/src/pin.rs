//! `clew pin`: keeps traces and incidents beyond retention.

use clew_api::pins::{PINS_PATH, PinKind, PinList, PinSummary};
use clew_api::variant_name;
use clew_model::UnixNanos;
use clew_model::time::format_rfc3339;
use clew_status::table::format_table;
use reqwest::Method;

use crate::api_client::{ApiClient, NO_PARAMETERS};
use crate::cli::{PinArgs, PinCommand, PinTargetArgs};
use crate::terminal::{escape, format_pretty_json};

/// Runs `clew pin` and returns what to print.
pub async fn run(PinArgs { command }: PinArgs) -> Result<String, String> {
    match command {
        PinCommand::Add(target) => change(Method::PUT, target).await,
        PinCommand::Remove(target) => change(Method::DELETE, target).await,
        PinCommand::List { json, api } => {
            let client = ApiClient::new(&api)?;
            let request = client.request(Method::GET, PINS_PATH, NO_PARAMETERS);
            if json {
                return Ok(format_pretty_json(&client.fetch(request).await?));
            }
            let list: PinList = client.fetch(request).await?;
            let rows = Vec::from_iter(list.pins.iter().map(table_row));
            let table = match rows.is_empty() {
                true => "nothing is pinned\n".to_owned(),
                false => format_table(["kind", "id", "pinned", "traces", "bytes", "title"], &rows),
            };
            Ok(table + &describe_quota(&list))
        }
    }
}

async fn change(method: Method, target: PinTargetArgs) -> Result<String, String> {
    let PinTargetArgs { id, incident, api } = target;
    api.note_inherited();
    let kind = variant_name(if incident { PinKind::Incident } else { PinKind::Trace });
    let (client, path) = (ApiClient::new(&api)?, format!("{PINS_PATH}/{kind}s/{id}"));
    let list: PinList = client.fetch(client.request(method, &path, NO_PARAMETERS)).await?;
    let state = if list.pins.is_empty() { "not pinned" } else { "pinned" };
    Ok(format!("{kind} {id} is {state}\n{}", describe_quota(&list)))
}

fn table_row(pin: &PinSummary) -> [String; 6] {
    [
        variant_name(pin.kind),
        escape(&pin.id),
        format_rfc3339(UnixNanos(pin.pinned_unix_nano.0)),
        pin.traces.to_string(),
        pin.bytes.to_string(),
        escape(&pin.title),
    ]
}

fn describe_quota(list: &PinList) -> String {
    match list.quota_bytes {
        0 => "pinning needs a quota (querier.incidents.pinned_bytes_max)\n".to_owned(),
        quota => format!("pins take {} of {quota} bytes\n", list.used_bytes),
    }
}
