//! `clew alerts`: lists the alert rules with their alerts.

use clew_api::alert_rules::{AlertRuleReport, AlertRulesQuery, AlertRulesResponse};
use clew_api::variant_name;

use crate::cli::AlertsArgs;
use crate::comparison::fetch_report;
use crate::query::{QueryCommandError, QueryReport};
use crate::terminal::escape;

/// Returns the rules as text, or as the server's JSON.
pub async fn run(args: AlertsArgs) -> Result<QueryReport, QueryCommandError> {
    let format = |AlertRulesResponse { rules }: &AlertRulesResponse| match rules.is_empty() {
        true => "There are no alert rules.\n".to_owned(),
        false => rules.iter().flat_map(format_rule).map(|line| escape(&line) + "\n").collect(),
    };
    fetch_report(&args.api, args.json, &AlertRulesQuery::default(), format).await
}

fn format_rule(rule: &AlertRuleReport) -> Vec<String> {
    let mut lines =
        vec![format!("{:8} {}: {}", variant_name(rule.state), rule.name, rule.definition.query)];
    lines.extend(rule.problem.iter().map(|problem| format!("  problem: {problem}")));
    for alert in &rule.alerts {
        let state = if alert.firing { "firing" } else { "pending" };
        let example =
            alert.traces.first().map(|id| format!(", as in trace {id}")).unwrap_or_default();
        lines.push(format!("  {} ({state}, since {}){example}", alert.describe(), alert.since));
    }
    lines
}
