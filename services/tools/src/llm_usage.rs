//! `clew llm-usage`: shows the tokens and the cost of calls to language models.

use clew_api::llm_usage::{LlmUsageGroup, LlmUsageQuery, LlmUsageResponse};
use clew_status::table::format_table;

use crate::cli::LlmUsageArgs;
use crate::comparison::fetch_report;
use crate::query::{QueryCommandError, QueryReport};
use crate::terminal::escape;

/// Returns a table, or the server's JSON.
pub async fn run(args: LlmUsageArgs) -> Result<QueryReport, QueryCommandError> {
    let LlmUsageArgs { service, trace, by, scope, range, json, api } = args;
    let range = if trace.is_some() { Default::default() } else { range.resolve()?.to_request() };
    let query =
        LlmUsageQuery { range, scope: scope.to_query(), service, trace_id: trace, q: None, by };
    fetch_report(&api, json, &query, format_usage).await
}

fn format_usage(found: &LlmUsageResponse) -> String {
    if found.groups.is_empty() {
        return "No calls to language models were found.\n".to_owned();
    }
    let row = |LlmUsageGroup { values, usage }: &LlmUsageGroup| {
        let name = Vec::from_iter(values.iter().map(|value| value.as_deref().unwrap_or("-")));
        let cost = usage.cost.map_or("-".to_owned(), |cost| format!("{cost:.6}"));
        let [calls, input, output, lacking] =
            [usage.calls, usage.input_tokens, usage.output_tokens, usage.calls_without_cost]
                .map(|of| of.to_string());
        [escape(&name.join(", ")), calls, input, output, cost, lacking]
    };
    let (by, rows) = (escape(&found.by.join(", ")), Vec::from_iter(found.groups.iter().map(row)));
    let headings = [&by, "calls", "input tokens", "output tokens", "cost", "calls without cost"];
    let table = format_table(headings, &rows);
    let cut = (found.groups_total > rows.len())
        .then(|| format!("Only {} of {} groups are shown.\n", rows.len(), found.groups_total));
    format!("{table}\nIn all: {}\n{}", found.total, cut.unwrap_or_default())
}
