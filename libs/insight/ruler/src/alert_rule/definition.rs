//! Checks the definition of an alert rule, and makes its queries.

use std::sync::Arc;

use clew_api::ScopeQuery;
use clew_api::alert_rules::AlertRuleDefinition;
use clew_api::incidents::AlertSeverity;
use clew_api::params::parse_duration;
use clew_coordinator::request::restriction::restrict;
use clew_model::time::{DAY_MINUTES, HOUR_MINUTES};
use clew_rollup::ServiceScope;
use clew_slo::required_value;
use clew_traceql::ast::{MetricsExpr, MetricsFunction, MetricsQuery, QueryBody};
use clew_traceql::series::SeriesLabels;
use clew_traceql::{CompareOp, FieldExpr, FieldRef, ParsedQuery, Query};

/// The label of the series of the spans that lack the field which it is grouped by.
pub(super) const NIL_LABEL: &str = "nil";

/// A valid alert rule.
#[derive(Debug, Clone, PartialEq)]
pub struct AlertRule {
    pub(super) definition: AlertRuleDefinition,
    /// Limited to the environment and the namespace of the rule.
    pub(super) query: ParsedQuery,
    expr: MetricsExpr,
    /// In minutes, like `pending`.
    pub(super) window: u32,
    pub(super) pending: u32,
}

impl AlertRule {
    /// # Errors
    /// A message that names the field, and says what to write instead.
    pub fn new(definition: AlertRuleDefinition) -> Result<AlertRule, String> {
        let AlertRuleDefinition { owner, environment, namespace, .. } = &definition;
        for (name, text) in
            [("owner", owner), ("environment", environment), ("namespace", namespace)]
        {
            if text.as_ref().is_some_and(|text| text.trim().is_empty()) {
                return Err(format!("invalid {name}: give it a value, or leave it out"));
            }
        }
        let parse =
            |text: &str| clew_traceql::parse(text).map_err(|of| format!("invalid query: {of}"));
        let mut query = parse(&definition.query)?;
        let label = |text: &String| Arc::from(if text == ScopeQuery::NONE { "" } else { text });
        let scope = ServiceScope {
            environment: environment.as_ref().map(label),
            namespace: namespace.as_ref().map(label),
        };
        if let Some(condition) = scope.condition() {
            let in_scope = parse(&format!("{{ {condition} }}"))?;
            restrict(&mut query, in_scope.as_filter().unwrap_or(&FieldExpr::TRUE));
        }
        let QueryBody::Metrics(expr) = query.body.clone() else {
            return Err("invalid query: add a function and a threshold, such as \
                        `| count_over_time() > 5`"
                .to_owned());
        };
        if expr.queries().iter().any(|of| matches!(of.function, MetricsFunction::Compare { .. })) {
            return Err("invalid query: compare() cannot alert; use count_over_time()".to_owned());
        }
        let window =
            whole_minutes("window", definition.window.as_deref().unwrap_or("5m"), 1, DAY_MINUTES)?;
        let pending =
            whole_minutes("for", definition.pending.as_deref().unwrap_or("0m"), 0, HOUR_MINUTES)?;
        Ok(AlertRule { query: query.into(), expr, window, pending, definition })
    }

    pub(super) fn severity(&self) -> AlertSeverity {
        self.definition.severity.unwrap_or(AlertSeverity::Ticket)
    }

    /// Whether a series that a part of the spans gives would also be there with all of them. Missing
    /// spans lower counts and rates, so they would set off a rule that waits for a low value.
    pub(super) fn fires_on_partial_data(&self) -> bool {
        use CompareOp::{Eq, Le, Lt, Ne};
        !matches!(self.expr, MetricsExpr::Threshold { op: Lt | Le | Eq | Ne, .. })
    }

    /// Queries that count the spans which the rule looks at, if it fires when there are none.
    pub(super) fn no_data_queries(&self) -> Vec<ParsedQuery> {
        let count = |query: &MetricsQuery| {
            let all = MetricsQuery::new(FieldExpr::TRUE, MetricsFunction::CountOverTime);
            Query::metrics(MetricsQuery { pipeline: query.pipeline.clone(), ..all }).into()
        };
        let queries = self.expr.queries().into_iter();
        queries.filter(|_| self.definition.no_data == Some(true)).map(count).collect()
    }

    /// A query for the spans of one series, because the exemplars of a query go to only a few of its
    /// series. In a ratio, these are the spans of the numerator.
    pub(super) fn example_query(&self, labels: &SeriesLabels) -> Option<ParsedQuery> {
        let first = *self.expr.queries().first()?;
        let has_label = |field: &FieldRef| {
            let (_, value) = labels.iter().find(|(name, _)| **name == field.to_string())?;
            let condition = FieldExpr::compare(field.clone(), CompareOp::Eq, value.0.clone());
            (*value.text() != *NIL_LABEL).then_some(condition)
        };
        let mut query = Query::metrics(first.clone());
        restrict(&mut query, &FieldExpr::and(first.by.iter().filter_map(has_label)));
        Some(query.into())
    }

    /// The text that all spans which the rule counts have in one of the fields.
    pub(super) fn required_text(&self, fields: &[String]) -> Option<&Arc<str>> {
        let texts = self.expr.queries().into_iter().map(|query| {
            let filters = query.pipeline.filters();
            required_value(filters.last()?, fields)
        });
        texts.reduce(|first, other| first.filter(|_| first == other))?
    }
}

/// Rollups count whole minutes, and answer most rules.
fn whole_minutes(name: &str, text: &str, min: u32, max: u32) -> Result<u32, String> {
    let duration = parse_duration(name, text).map_err(|error| error.to_string())?;
    let is_whole = duration.as_nanos().is_multiple_of(60_000_000_000);
    let minutes = u32::try_from(duration.as_secs() / 60).ok();
    let valid = minutes.filter(|minutes| is_whole && (min..=max).contains(minutes));
    valid.ok_or_else(|| format!("invalid {name}: use whole minutes from {min}m to {}h", max / 60))
}

#[cfg(test)]
mod tests {
    use clew_traceql::conditions::{SERVICE_FIELD, environment_fields};
    use serde_json::{Value, json};

    use super::*;

    fn rule(definition: Value) -> Result<AlertRule, String> {
        AlertRule::new(serde_json::from_value(definition).unwrap())
    }

    #[test]
    fn errors_name_the_field_and_the_remedy() {
        for (key, value, expected) in [
            ("query", "{ .a }", "add a function"),
            ("query", "{ .a", "invalid query: parse error"),
            ("query", "{} | compare({ .a })", "cannot alert"),
            ("window", "90s", "whole minutes from 1m to 24h"),
            ("window", "2d", "whole minutes from 1m to 24h"),
            ("window", "10", "invalid window"),
            ("for", "61m", "from 0m to 1h"),
            ("owner", " ", "invalid owner"),
        ] {
            let mut definition = json!({"query": "{} | rate() > 1"});
            definition[key] = value.into();
            let error = rule(definition).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn a_rule_is_about_what_all_of_its_queries_select() {
        let query = |second: &str| {
            let count = |name: &str| format!("({{ {SERVICE_FIELD} = `{name}` }} | rate())");
            format!("{} / {} > 0.1", count("cart"), count(second))
        };
        for (second, service) in [("cart", Some("cart")), ("web", None)] {
            let rule = rule(json!({"query": query(second), "environment": "prod"})).unwrap();
            assert_eq!(rule.required_text(&[SERVICE_FIELD.to_owned()]).map(|of| &**of), service);
            assert_eq!(rule.required_text(&environment_fields()).map(|of| &**of), Some("prod"));
        }
    }
}
