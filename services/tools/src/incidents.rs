//! `clew incidents`: lists incidents, shows one, or accepts one as the new normal.

use clew_api::incidents::{IncidentReport, IncidentsQuery, IncidentsResponse};
use clew_api::mutes::MuteReport;
use clew_api::text::format_minutes;
use clew_api::{ApiQuery as _, parse_variant, variant_name};
use clew_status::table::format_table;
use reqwest::Method;

use crate::api_client::{ApiClient, ui_link};
use crate::cli::{ApiArgs, IncidentsArgs};
use crate::comparison::fetch_report;
use crate::diagnose::{format_causes, format_result, format_rows};
use crate::query::{QueryCommandError, QueryReport};
use crate::terminal::{escape, escape_lines, format_pretty_json};

/// Returns the text to print.
pub async fn run(args: IncidentsArgs) -> Result<QueryReport, QueryCommandError> {
    let Some(id) = args.id else { return list(args).await };
    let (client, path) = (ApiClient::new(&args.api)?, format!("{}/{id}", IncidentsQuery::PATH));
    if args.accept {
        let owner = Vec::from_iter(args.owner.as_deref().map(|owner| ("owner", owner)));
        client.fetch_text(client.request(Method::POST, &format!("{path}/accept"), &owner)).await?;
        return Ok(QueryReport::complete(match &args.owner {
            Some(owner) => {
                format!("The faults of {} are accepted as the new normal.\n", escape(owner))
            }
            None => format!("Incident {id} is accepted as the new normal.\n"),
        }));
    }
    if args.owner.is_some() {
        return Err(QueryCommandError::Invalid("with an ID, --owner needs --accept".to_owned()));
    }
    let request = |format: &str| client.request(Method::GET, &path, &[("format", format)]);
    Ok(QueryReport::complete(match (args.markdown, args.json) {
        (true, _) => escape_lines(&client.fetch_text(request("markdown")).await?) + "\n",
        (_, true) => format_pretty_json(&client.fetch(request("json")).await?),
        _ => format_incident(&client.fetch(request("json")).await?, &args.api),
    }))
}

async fn list(args: IncidentsArgs) -> Result<QueryReport, QueryCommandError> {
    let range = args.range.resolve()?;
    let query = IncidentsQuery {
        range: range.to_request(),
        scope: args.scope.to_query(),
        service: args.service,
        slo: args.slo,
        state: args.state.as_deref().and_then(parse_variant),
        owner: args.owner,
        severity: args.severity.as_deref().and_then(parse_variant),
        muted: args.muted,
        limit: Some(args.limit),
    };
    fetch_report(&args.api, args.json, &query, format_list).await
}

/// Incidents that earlier releases recorded only have the verdict.
pub(crate) fn headline(incident: &IncidentReport) -> &str {
    if incident.headline.is_empty() { &incident.verdict } else { &incident.headline }
}

fn format_list(response: &IncidentsResponse) -> String {
    let IncidentsResponse { incidents, total, routines, warning, .. } = response;
    let header = [
        "ID",
        "STATE",
        "ONSET",
        "DURATION",
        "REQUESTS",
        "ENVIRONMENT",
        "SEVERITY",
        "OWNER",
        "VERDICT",
    ];
    let row = |incident: &IncidentReport| {
        let environment = Some(incident.environment.as_str()).filter(|name| !name.is_empty());
        let cells: [&str; 9] = [
            &incident.id,
            &variant_name(incident.state),
            &incident.onset,
            &format_minutes(incident.duration_seconds),
            &format!("~{}", incident.requests_hit),
            environment.unwrap_or("-"),
            &(variant_name(incident.severity) + incident.mute.as_ref().map_or("", |_| ",muted")),
            incident.owner.as_deref().unwrap_or("-"),
            headline(incident),
        ];
        cells.map(escape)
    };
    let table = match incidents.is_empty() {
        true => "No incidents.\n".to_owned(),
        false => format_table(header, &Vec::from_iter(incidents.iter().map(row))),
    };
    let shown = incidents.len();
    let more =
        (shown < *total).then(|| format!("{shown} of {total} incidents; --limit shows more."));
    let text =
        more.iter().chain(warning).fold(table, |text, note| text + "\n" + &escape(note) + "\n");
    let rows = Vec::from_iter(
        routines.iter().map(|of| [&of.onset, &of.headline, &of.reason].map(|cell| escape(cell))),
    );
    match rows.is_empty() {
        true => text,
        false => text + "\n" + &format_table(["LAST ONSET", "ROUTINE", "REASON"], &rows),
    }
}

fn format_incident(incident: &IncidentReport, api: &ApiArgs) -> String {
    let IncidentReport { id, verdict, causes, endpoints, timeline, .. } = incident;
    let link = |page: &str, parameters: &[(&str, &str)]| ui_link(api, page, parameters);
    let mut rows = vec![
        ("state", variant_name(incident.state)),
        ("severity", variant_name(incident.severity)),
        ("owner", incident.owner.clone().unwrap_or_default()),
        ("muted", incident.mute.as_ref().map(MuteReport::describe).unwrap_or_default()),
        ("onset", incident.onset.clone()),
        ("end", incident.end.clone().unwrap_or_default()),
        ("duration", format_minutes(incident.duration_seconds)),
        ("baseline", format!("{} to {}", incident.baseline_start, incident.baseline_end)),
        ("SLOs", incident.slos.join(", ")),
        ("hit", format!("about {} requests", incident.requests_hit)),
    ];
    rows.extend(endpoints.iter().map(|endpoint| ("", endpoint.to_string())));
    let faults = incident.faults.iter().filter(|_| incident.faults.len() > 1);
    rows.extend(faults.map(|fault| ("fault", fault.to_string())));
    let mut lines = format_result(&incident.headline, verdict, causes);
    lines.extend([String::new(), format!("Incident {id}")]);
    lines.extend(format_rows(rows));
    lines.extend(format_causes(causes, &[], &link));
    lines.extend([String::new(), "Timeline".to_owned()]);
    lines.extend(timeline.iter().map(|entry| format!("   {}  {}", entry.at, entry.text)));
    lines.push(String::new());
    lines.extend(incident.notes.iter().cloned());
    lines.push(format!("In the browser: {}", link(&format!("incidents/{id}"), &[])));
    lines.iter().map(|line| escape(line) + "\n").collect()
}
