//! `clew sampling`: asks the query API for a forecast, or else reads the bucket.

use std::path::Path;
use std::time::Duration;

use clew_api::figure::format_percentage;
use clew_api::sampling::{FORECAST_PATH, SamplingForecast, SamplingRules, TraceCounts};
use clew_api::{PartialNotice, to_parameters};
use clew_runtime::units::HumanDuration;
use clew_status::table::format_rows;
use indicatif::BinaryBytes;
use reqwest::Method;

use crate::api_client::{ApiClient, ui_link};
use crate::blocks;
use crate::cli::{ApiArgs, SamplingArgs, SamplingCommand, ServerArgs, TryRulesArgs};
use crate::errors::pluralize;
use crate::query::{QueryCommandError, QueryReport};
use crate::terminal::{escape, format_pretty_json};

/// Runs `clew sampling`.
pub async fn run(args: SamplingArgs) -> Result<QueryReport, QueryCommandError> {
    if let SamplingCommand::Try(options) = &args.command
        && ["http://", "https://"].iter().any(|scheme| args.member.addr.starts_with(scheme))
    {
        let server = ServerArgs { url: args.member.addr.clone() };
        let api = ApiArgs { server, caller: options.caller.clone() };
        match forecast(&api, options).await? {
            Ok(report) => return Ok(report),
            // The address of the internal port may be written as a URL, too.
            Err(_) if options.file.is_some() && has_bucket(options) => {}
            Err(unreachable) => return Err(unreachable.into()),
        }
    }
    Ok(QueryReport::complete(blocks::sampling::run(args).await?))
}

fn has_bucket(options: &TryRulesArgs) -> bool {
    options.settings.clone().load().is_ok_and(|loaded| blocks::bucket(&loaded.config).is_ok())
}

/// The rules in a file: one on each line, apart from empty lines and comments.
pub(crate) fn read_rules(file: &Path) -> Result<Vec<String>, String> {
    let text = clew_config::read_text_file(file);
    Ok(split_rules(&text.map_err(|error| format!("{}: {error}", file.display()))?))
}

fn split_rules(text: &str) -> Vec<String> {
    let lines = text.lines().map(|line| line.trim().trim_start_matches("- "));
    lines.filter(|line| !line.is_empty() && !line.starts_with('#')).map(str::to_owned).collect()
}

/// The text to print. The inner error means that no query API answers at the address.
async fn forecast(
    api: &ApiArgs,
    options: &TryRulesArgs,
) -> Result<Result<QueryReport, String>, QueryCommandError> {
    let range = options.range.resolve()?;
    let mut parameters = to_parameters(&range.to_request());
    parameters.extend(options.target.map(|it| ("target_percent".to_owned(), it.to_string())));
    let client = ApiClient::new(api)?;
    let request = match &options.file {
        Some(file) => {
            let rules = SamplingRules { rules: read_rules(file)?, ..SamplingRules::default() };
            let request = client.request(Method::POST, FORECAST_PATH, &parameters);
            request.body(serde_json::json!(rules).to_string())
        }
        None => client.request(Method::GET, FORECAST_PATH, &parameters),
    };
    let response = match client.send(request).await {
        Ok(response) => response,
        Err(unreachable) => return Ok(Err(unreachable)),
    };
    let text = match options.json {
        true => format_pretty_json(&client.decode(&response)?),
        false => format_forecast(&client.decode(&response)?, api, options.file.is_none()),
    };
    Ok(Ok(QueryReport::from_response(text, &client.decode::<PartialNotice>(&response)?)))
}

fn format_forecast(found: &SamplingForecast, api: &ApiArgs, is_proposal: bool) -> String {
    let SamplingForecast { start, end, sample, .. } = found;
    let mut lines = Vec::new();
    if is_proposal {
        lines.push("Proposed rules, which are not applied:".to_owned());
        lines.extend(found.rules.iter().map(|rule| format!("  {rule}")));
        lines.push(String::new());
    }
    lines.push(format!(
        "Tried on {} with {} of {}, from {start} to {end}.",
        pluralize(sample.traces, "trace"),
        sample.spans,
        pluralize(found.spans, "span")
    ));
    if found.stages.is_empty() {
        lines.push("These rules remove nothing.".to_owned());
    } else {
        lines.extend(format_tables(found));
        lines.extend(format_bytes(found));
        lines.push(match found.keeps_failed_traces {
            true => "Every trace with an error stays.".to_owned(),
            false => "These rules can remove traces with errors.".to_owned(),
        });
    }
    lines.extend(found.warnings.iter().map(|warning| format!("Warning: {warning}.")));
    lines.push(format!("Review and apply rules in the UI: {}", ui_link(api, "sampling", &[])));
    lines.extend(found.partial.missing().map(|message| format!("PARTIAL: {message}")));
    lines.iter().map(|line| escape(line) + "\n").collect()
}

fn format_tables(found: &SamplingForecast) -> Vec<String> {
    let percent = |part: u64, all: u64| format_percentage(part as f64 / all.max(1) as f64, 1) + "%";
    let header = ["FROM AGE", "TRACES", "SPANS", "STORED BYTES", "FAILED", "SLOW", "RARE"];
    let mut stages = vec![header.map(str::to_owned)];
    for stage in &found.stages {
        let of = |count: fn(&TraceCounts) -> u64| {
            format!("{} of {}", count(&stage.kept), count(&found.sample))
        };
        stages.push([
            HumanDuration(Duration::from_secs(stage.after_seconds)).to_string(),
            percent(stage.kept.traces, found.sample.traces),
            percent(stage.kept.spans, found.sample.spans),
            format!("~{}%", format_percentage(stage.stored_share, 0)),
            of(|counts| counts.failed_traces),
            of(|counts| counts.slow_traces),
            of(|counts| counts.rare_traces),
        ]);
    }
    let mut text = format!("\nWhat stays:\n{}\n", format_rows(&stages));
    if !found.services.is_empty() {
        let mut services = vec![["SERVICE", "SPANS", "STAY"].map(str::to_owned)];
        services.extend(found.services.iter().map(|it| {
            [escape(&it.service), it.spans.to_string(), percent(it.kept_spans, it.spans)]
        }));
        text += &format!("The services that lose most:\n{}\n", format_rows(&services));
    }
    text.lines().map(str::to_owned).collect()
}

fn format_bytes(found: &SamplingForecast) -> Vec<String> {
    let [stored, kept] = [found.stored_bytes, found.kept_bytes].map(BinaryBytes);
    let now = (stored.0 > 0).then(|| format!("Of ~{stored} stored for this range, ~{kept} stay."));
    let later = found.bytes_at_retention.zip(found.kept_bytes_at_retention).map(|(all, kept)| {
        let [all, kept] = [all, kept].map(BinaryBytes);
        format!("At the retention, the bucket holds ~{kept}, instead of ~{all} without sampling.")
    });
    now.into_iter().chain(later).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_has_a_rule_on_each_line() {
        let text = "# of the shop\n\n- keep all when { status = error }\nkeep 10% after 6h\n";
        assert_eq!(split_rules(text), ["keep all when { status = error }", "keep 10% after 6h"]);
    }
}
