//! `clew mute`: adds, lists and removes mute rules.

use clew_api::ScopeQuery;
use clew_api::mutes::{MUTES_PATH, MuteFilter, MuteList, MuteRecurrence, MuteReport, MuteRequest};
use clew_status::table::format_table;
use reqwest::Method;
use reqwest::header::CONTENT_TYPE;
use serde_json::json;

use crate::api_client::{ApiClient, NO_PARAMETERS};
use crate::cli::{MuteArgs, MuteCommand, NewMuteArgs};
use crate::terminal::{escape, format_pretty_json, print_note};

/// Runs `clew mute` and returns what to print.
pub async fn run(MuteArgs { command }: MuteArgs) -> Result<String, String> {
    match command {
        MuteCommand::Add(args) => add(*args).await,
        MuteCommand::Remove { id, api } => {
            api.note_inherited();
            let (client, path) = (ApiClient::new(&api)?, format!("{MUTES_PATH}/{id}"));
            client.fetch_text(client.request(Method::DELETE, &path, NO_PARAMETERS)).await?;
            Ok(format!("rule {id} is removed\n"))
        }
        MuteCommand::List { json, api } => {
            let client = ApiClient::new(&api)?;
            let request = client.request(Method::GET, MUTES_PATH, NO_PARAMETERS);
            if json {
                return Ok(format_pretty_json(&client.fetch(request).await?));
            }
            let MuteList { mutes } = client.fetch(request).await?;
            let rows = Vec::from_iter(mutes.iter().map(table_row));
            Ok(match rows.is_empty() {
                true => "nothing is muted\n".to_owned(),
                false => format_table(["id", "mutes", "start", "end", "author", "comment"], &rows),
            })
        }
    }
}

async fn add(args: NewMuteArgs) -> Result<String, String> {
    let NewMuteArgs { incident, error_group, service, operation, owner, api, .. } = args;
    let ScopeQuery { environment, namespace } = args.scope.to_query();
    let rule = MuteRequest {
        filter: MuteFilter {
            incident,
            error_group,
            service,
            operation,
            namespace,
            environment,
            owner,
        },
        start: args.start,
        end: args.end,
        duration: args.duration,
        time_zone: args.time_zone.clone().filter(|_| args.between.is_none()),
        recurrence: args.between.map(|(start_time, end_time)| MuteRecurrence {
            start_time,
            end_time,
            weekdays: args.weekdays,
            time_zone: args.time_zone,
        }),
        until_worse: args.until_worse.then_some(true),
        author: args.author,
        comment: args.comment,
    };
    api.note_inherited();
    let client = ApiClient::new(&api)?;
    let request = client.request(Method::POST, MUTES_PATH, NO_PARAMETERS);
    let request = request.header(CONTENT_TYPE, "application/json").body(json!(rule).to_string());
    let added: MuteReport = client.fetch(request).await?;
    for warning in added.warnings.iter().flatten() {
        print_note(&format!("warning: {}", escape(warning)));
    }
    let (id, filter) = (&added.id, added.filter.describe());
    let next = next_period(&added).map(|period| format!("{period}\n")).unwrap_or_default();
    Ok(escape(&format!("rule {id} mutes {filter} {}", added.describe())) + "\n" + &next)
}

fn next_period(rule: &MuteReport) -> Option<String> {
    let period = rule.next_period.as_ref()?;
    Some(escape(&format!("next period: {} to {}", period.start, period.end)))
}

fn table_row(rule: &MuteReport) -> [String; 6] {
    let end = format!("{}{}", rule.end, if rule.until_worse { ", or worse" } else { "" });
    let times = rule.recurrence.as_ref().map(|of| format!(", {}", of.describe()));
    let next = next_period(rule).map(|period| format!(" ({period})"));
    let filter = rule.filter.describe() + &times.unwrap_or_default() + &next.unwrap_or_default();
    [&rule.id, &filter, &rule.start, &end, &rule.author, &rule.comment].map(|cell| escape(cell))
}
