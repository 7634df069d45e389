//! The burn rate rules of an SLO, as PromQL evaluates them for the series `ALERTS`.

use clew_promql::{AlertRule, BurnRateCondition, Labels};
use clew_slo::{PAGE, Slo, TICKET, WINDOWS};

/// The severities of alerts, each with its rules.
pub const SEVERITIES: [(&str, [clew_slo::BurnRateRule; 2]); 2] =
    [("page", PAGE), ("ticket", TICKET)];

/// The rules by which an SLO sends alerts to Alertmanager.
pub(crate) fn alert_rules(slo: &Slo) -> Vec<AlertRule> {
    let condition = |(long, short, factor): clew_slo::BurnRateRule| BurnRateCondition {
        long_minutes: WINDOWS[long].minutes,
        short_minutes: WINDOWS[short].minutes,
        factor,
        requests_min: slo.requests_min,
    };
    let rules = SEVERITIES.map(|(severity, rules)| AlertRule {
        labels: alert_labels(slo, severity),
        conditions: rules.map(condition).into(),
    });
    rules.into()
}

/// The labels that Alertmanager gets, and those that Sloth's dashboards select.
pub fn alert_labels(slo: &Slo, severity: &str) -> Labels {
    let id = format!("{}-{}", slo.service, slo.name);
    let pairs = [
        ("alertname", BURN_ALERT),
        ("severity", severity),
        ("service", &slo.service),
        ("slo", &slo.name),
        ("sloth_id", &id),
        ("sloth_service", &slo.service),
        ("sloth_severity", severity),
        ("sloth_slo", &slo.name),
    ];
    Labels::new(pairs.map(|(name, value)| (name.into(), value.into())))
}

/// The name of the alert that fires while the error budget of an SLO burns too fast.
pub(super) const BURN_ALERT: &str = "SLOErrorBudgetBurn";

/// The name of the alert that fires while the requests of an SLO have stopped.
pub(super) const ABSENT_ALERT: &str = "SLORequestsAbsent";

/// The labels and the summary of that alert. It cannot tell an outage from a service that is no
/// longer used, so it does not page.
pub fn absent_alert(slo: &Slo) -> (Labels, String) {
    let pairs = [
        ("alertname", ABSENT_ALERT),
        ("severity", "ticket"),
        ("service", &slo.service),
        ("slo", &slo.name),
    ];
    let summary = alert_summary(ABSENT_ALERT, &slo.service, &slo.name);
    (Labels::new(pairs.map(|(name, value)| (name.into(), value.into()))), summary)
}

/// The summary of the alert with this name, without a cause.
pub(crate) fn alert_summary(name: &str, service: &str, slo: &str) -> String {
    match name {
        ABSENT_ALERT => format!("{service}: the requests of {slo} have stopped"),
        _ => format!("{service}: the error budget of {slo} is burning too fast"),
    }
}
