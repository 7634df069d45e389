//! `clew operations`: shows where the requests to an endpoint spend their time.

use clew_api::diagnose::CauseUnit;
use clew_api::operation_tree::{
    OperationFigures, OperationNode, OperationTreeQuery, OperationTreeResponse, RequestSample,
};
use clew_api::text::format_value;

use crate::cli::OperationsArgs;
use crate::comparison::{fetch_report, resolve_periods};
use crate::query::{QueryCommandError, QueryReport};
use crate::terminal::escape;

/// Returns the tree as text, or as the server's JSON.
pub async fn run(args: OperationsArgs) -> Result<QueryReport, QueryCommandError> {
    let OperationsArgs { operation, slowest, compare, comparison: args } = args;
    let query = OperationTreeQuery {
        comparison: resolve_periods(&args)?,
        scope: args.scope.to_query(),
        service: args.service.clone().unwrap_or_default(),
        operation,
        slowest: slowest.then_some(true),
        compare: compare.then_some(true),
    };
    fetch_report(&args.api, args.json, &query, format_tree).await
}

fn format_tree(tree: &OperationTreeResponse) -> String {
    let mut lines = Vec::from_iter(tree.suggestion.clone());
    if !tree.nodes.is_empty() {
        lines.push(format!("{} {}", tree.service, tree.operation));
        lines.push(format_sample("now", &tree.sample));
        let has_baseline = tree.baseline.as_ref().is_some_and(|sample| sample.requests > 0);
        lines.extend(tree.baseline.iter().map(|sample| match has_baseline {
            true => format_sample("before", sample),
            false => "before: no requests to compare with".to_owned(),
        }));
        let before =
            if has_baseline { format!("{:>10}{:>8}", "before", "before") } else { String::new() };
        lines.push(String::new());
        lines.push(format!(
            "{:>6}{:>10}{:>8}{:>10}{before}  operation",
            "path", "waited", "calls", "mean"
        ));
        lines.extend(tree.nodes.iter().map(|node| format_node(node, has_baseline)));
        lines.push(String::new());
        lines.push(
            "path and waited: the time that a request waits for these spans themselves.".to_owned(),
        );
    } else if lines.is_empty() {
        lines.push("No such requests in this time.".to_owned());
    }
    lines.extend(
        tree.truncated.map(|_| "The time of further spans counts for their parents.".to_owned()),
    );
    lines.extend(tree.partial.missing().map(|message| format!("PARTIAL: {message}")));
    lines.iter().map(|line| escape(line) + "\n").collect()
}

fn format_ms(ms: f64) -> String {
    format_value(ms, CauseUnit::Ms)
}

fn format_sample(label: &str, sample: &RequestSample) -> String {
    let RequestSample { start, end, requests, total_requests, mean_ms, min_ms } = sample;
    let slowest = min_ms.map(|ms| format!(" of at least {}", format_ms(ms))).unwrap_or_default();
    let mean = format_ms(*mean_ms);
    format!(
        "{label}: {requests} of {total_requests} requests{slowest}, mean {mean}, {start} to {end}"
    )
}

fn format_node(node: &OperationNode, has_baseline: bool) -> String {
    let OperationFigures { critical_share, critical_ms, calls_per_request: calls, mean_ms, .. } =
        node.figures;
    let before = match node.baseline.unwrap_or_default() {
        of if has_baseline => {
            format!("{:>10}{:>8.1}", format_ms(of.critical_ms), of.calls_per_request)
        }
        _ => String::new(),
    };
    let callee = node.callee.as_ref().map(|name| format!(" -> {name}")).unwrap_or_default();
    let [waited, mean] = [critical_ms, mean_ms].map(format_ms);
    let (percent, indent) = (100.0 * critical_share, "  ".repeat(node.depth));
    format!(
        "{percent:>4.0} %{waited:>10}{calls:>8.1}{mean:>10}{before}  {indent}{}: {}{callee}",
        node.service, node.operation
    )
}
