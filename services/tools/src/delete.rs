//! `clew delete`: deletes traces or series through the query API, and shows the result.

use std::collections::BTreeSet;

use clew_api::deletions::{DeletionForm, DeletionList, DeletionResponse};
use clew_api::{Uint64, to_parameters};
use clew_model::time::format_rfc3339;
use clew_model::{TraceId, UnixNanos};
use reqwest::Method;
use reqwest::header::CONTENT_TYPE;

use crate::api_client::{ApiClient, NO_PARAMETERS};
use crate::cli::{ApiArgs, DeleteArgs, absolute_range};
use crate::errors::pluralize;
use crate::query::QueryCommandError;
use crate::terminal::{escape, print_note};

const PATH: &str = "/api/deletions";

/// Runs `clew delete` and returns what to print.
pub async fn run(delete: DeleteArgs) -> Result<String, QueryCommandError> {
    let DeleteArgs { api, trace_ids, query, scope, range, series, with_traces, dry_run, list } =
        delete;
    let range = range.resolve()?;
    if list {
        let client = ApiClient::new(&api)?;
        let list = client.fetch(client.request(Method::GET, PATH, NO_PARAMETERS)).await?;
        return Ok(format_deletions(&list));
    }
    api.note_inherited();
    if !series.is_empty() {
        return Ok(delete_series(&api, series, with_traces, dry_run).await?);
    }
    let named = BTreeSet::from_iter(trace_ids.iter().flat_map(|id| TraceId::parse_padded(id)));
    for (name, time) in [("start", range.bounds.start), ("end", range.bounds.end)] {
        let Some(time) = time else { continue };
        if range.is_relative() {
            print_note(&format!("the {name} of the time range is {}", format_rfc3339(time)));
        }
    }
    let range = absolute_range(range.bounds);
    let response = post_deletion(
        &api,
        &DeletionForm::Traces { trace_ids, q: query, scope: scope.to_query(), range, dry_run },
    )
    .await?;
    let mut text = describe_traces(&response, dry_run);
    let unknown = (named.len() as u64).saturating_sub(response.traces);
    if unknown > 0 {
        text.push_str(&format!("not found: {}\n", pluralize(unknown, "trace")));
    }
    Ok(text + &describe_deletions(&response))
}

async fn delete_series(
    api: &ApiArgs,
    names: Vec<String>,
    with_traces: bool,
    dry_run: bool,
) -> Result<String, String> {
    let response =
        post_deletion(api, &DeletionForm::Series { series: names, with_traces, dry_run }).await?;
    let mut text = match (dry_run, response.series, response.more_series) {
        (true, Some(series), Some(true)) => format!("would delete at least {series} series\n"),
        (true, Some(series), _) => format!("would delete {series} series\n"),
        (true, None, _) => "would delete the series\n".to_owned(),
        (false, ..) => {
            "deleted the series; what they counted is now under the name <deleted>\n".to_owned()
        }
    };
    if response.traces != 0 {
        if !with_traces {
            text.push_str("stored traces still have the name, so this needs --with-traces, which ");
        }
        text.push_str(&describe_traces(&response, dry_run));
    }
    Ok(text + &describe_deletions(&response))
}

fn describe_traces(response: &DeletionResponse, dry_run: bool) -> String {
    let traces = pluralize(response.traces, "trace");
    let mut text = match (dry_run, response.more) {
        (true, true) => format!("would delete more than {traces}, among them:\n"),
        (true, false) => format!("would delete {traces}:\n"),
        (false, _) => format!("deleted {traces}:\n"),
    };
    text.extend(response.trace_ids.iter().map(|id| format!("  {id}\n")));
    text
}

fn describe_deletions(response: &DeletionResponse) -> String {
    let ids: Vec<String> = response.deletions.iter().map(ToString::to_string).collect();
    let mut text = match ids.is_empty() {
        true => String::new(),
        false => format!("deletion {}: --list shows its progress\n", ids.join(", ")),
    };
    for warning in &response.warnings {
        text.push_str(&format!("warning: {}\n", escape(warning)));
    }
    text
}

fn format_deletions(list: &DeletionList) -> String {
    let mut text = String::from("ID\tREQUESTED\tDONE\tTRACES\tREMOVED\tSPANS\tQUERY\n");
    let time = |Uint64(nanos)| match nanos {
        0 => "-".to_owned(),
        _ => format_rfc3339(UnixNanos(nanos)),
    };
    for deletion in &list.deletions {
        let query = escape(match (deletion.whole_tenant, deletion.series_names) {
            (true, _) => "(the whole tenant)",
            (false, 1..) => "(series)",
            (false, 0) => &deletion.query,
        });
        text.push_str(&format!(
            "{}\t{}\t{}\t{}\t{}\t{}\t{query}\n",
            deletion.id,
            time(deletion.requested_unix_nano),
            time(deletion.done_unix_nano),
            deletion.traces_named,
            deletion.traces_removed,
            deletion.spans_removed,
        ));
    }
    text
}

/// Sends the parameters as a form, because proxies log URLs.
async fn post_deletion(api: &ApiArgs, deletion: &DeletionForm) -> Result<DeletionResponse, String> {
    let (client, mut encoded) = (ApiClient::new(api)?, api.server.parse()?);
    encoded.query_pairs_mut().clear().extend_pairs(to_parameters(deletion));
    let request = client
        .request(Method::POST, PATH, NO_PARAMETERS)
        .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
        .body(encoded.query().unwrap_or_default().to_owned());
    client.fetch(request).await
}
