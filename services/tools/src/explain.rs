//! `clew explain`: runs a query on a server and shows its plan.

use clew_api::metrics::MetricsRangeResponse;
use clew_api::search::SearchResponse;
use clew_api::stats::{ExplainedQuery, ExplainedStep};
use reqwest::Method;

use crate::api_client::ApiClient;
use crate::cli::ExplainArgs;
use crate::query::{QueryCommandError, QueryReport, is_metrics_query, to_traceql};
use crate::terminal::escape_lines;

/// The title of a column in the table of steps, and its values.
type StepColumn = (&'static str, fn(&ExplainedStep) -> u64);

const COLUMNS: [StepColumn; 9] = [
    ("places", |step| step.places),
    ("candidates", |step| step.candidates),
    ("kept", |step| step.kept),
    ("traces", |step| step.inspected_traces),
    ("spans", |step| step.inspected_spans),
    ("bytes", |step| step.inspected_bytes),
    ("reads", |step| step.reads),
    ("read bytes", |step| step.read_bytes),
    ("micros", |step| step.micros),
];

/// Returns the plan and the steps as text.
pub async fn run(args: ExplainArgs) -> Result<QueryReport, QueryCommandError> {
    let range = args.range.resolve()?;
    let client = ApiClient::new(&args.api)?;
    let query = to_traceql(&args.api, &args.query, &range.parameters()).await?;
    let mut parameters =
        vec![("explain".to_owned(), "true".to_owned()), ("q".to_owned(), query.clone())];
    parameters.extend(clew_api::to_parameters(&args.scope.to_query()));
    let (explanation, found, partial) = if is_metrics_query(&query) == Some(true) {
        parameters.extend(range.parameters());
        let request = client.request(Method::GET, "/api/metrics/query_range", &parameters);
        let MetricsRangeResponse { explain, series, partial, .. } = client.fetch(request).await?;
        (explain, format!("{} series", series.len()), partial)
    } else {
        parameters.extend(range.closed()?.parameters());
        parameters.push(("limit".to_owned(), args.limit.to_string()));
        let request = client.request(Method::GET, "/api/search", &parameters);
        let SearchResponse { explain, traces, partial, .. } = client.fetch(request).await?;
        (explain, format!("{} traces", traces.len()), partial)
    };
    let explanation = explanation.ok_or_else(|| "this server cannot explain queries".to_owned())?;
    let mut text = format!("{}\n\n{found}\n", format_explanation(&explanation));
    text.extend(partial.missing().map(|missing| format!("PARTIAL: {missing}\n")));
    Ok(QueryReport::from_response(escape_lines(&text) + "\n", &partial))
}

fn format_explanation(explanation: &ExplainedQuery) -> String {
    let mut out = format!("{}\n\n", explanation.query);
    out.extend(explanation.plan.iter().map(|line| format!("- {line}\n")));
    out.push_str(&format!("\n{:<22}", "step"));
    out.extend(COLUMNS.map(|(title, _)| format!(" {title:>11}")));
    for step in &explanation.steps {
        out.push_str(&format!("\n{:<22}", step.step));
        out.extend(COLUMNS.map(|(_, value)| format!(" {:>11}", value(step))));
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_explanation_becomes_a_table() {
        let step = ExplainedStep {
            step: "search blocks".to_owned(),
            places: 0,
            candidates: 1,
            kept: 2,
            inspected_traces: 3,
            inspected_spans: 4,
            inspected_bytes: 5,
            reads: 6,
            read_bytes: 7,
            micros: 8,
        };
        let (query, plan) = ("{ }".to_owned(), vec!["look".to_owned()]);
        let text = format_explanation(&ExplainedQuery { query, plan, steps: vec![step] });
        assert!(text.starts_with("{ }\n\n- look\n\nstep"), "{text}");
        assert!(text.contains("search blocks                    0           1"), "{text}");
        assert!(text.replace(' ', "").ends_with("012345678"), "{text}");
    }
}
