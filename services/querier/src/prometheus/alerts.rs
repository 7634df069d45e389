//! `/api/v1/alerts`: the alerts of SLOs and of alert rules.

use std::collections::BTreeMap;

use clew_api::alert_rules::{AlertRuleReport, RuleAlert};
use clew_api::incidents::AlertSeverity;
use clew_api::variant_name;
use clew_coordinator::MissingSources;
use clew_model::TenantId;
use clew_model::time::{MINUTE_MILLIS, UnixNanos, format_rfc3339};
use clew_promql::{EvalGrid, Labels, PromqlValue, SeriesRow};
use clew_ruler::{SEVERITIES, SloStatus, absent_alert, alert_labels, prometheus_labels};
use clew_slo::Slo;
use serde_json::{Value, json};

use super::response::{LabelsJson, PrometheusResponse};
use crate::http::error::ApiError;
use crate::state::QuerierState;

/// How far back the start of an alert is searched for.
const ACTIVE_LOOKBACK: i64 = 6 * 60 * MINUTE_MILLIS;

/// The alerts that fire now.
pub(super) async fn list_alerts(
    api: &QuerierState,
    tenants: &[TenantId],
) -> Result<PrometheusResponse, ApiError> {
    let (mut alerts, mut missing, mut warnings) =
        (Vec::new(), MissingSources::default(), Vec::new());
    for tenant in tenants {
        match Box::pin(api.ruler.alert_rule_reports(tenant, None)).await {
            Ok(rules) => {
                for rule in &rules {
                    alerts.extend(
                        rule.alerts.iter().map(|of| rule_alert_json(api, tenant, rule, of)),
                    );
                    warnings.extend(rule.problem.iter().map(|why| format!("{}: {why}", rule.name)));
                }
            }
            Err(error) => warnings.push(format!("cannot read the alert rules: {}", error.message)),
        }
        let statuses = Box::pin(api.ruler.slo_statuses(std::slice::from_ref(tenant))).await?;
        missing.merge(statuses.missing);
        for SloStatus { slo, absent_since, .. } in &statuses.slos {
            if let Some(minute) = absent_since {
                let (labels, summary) = absent_alert(slo);
                let seconds = i64::from(*minute) * 60;
                alerts.push(alert_json(api, tenant, &labels, &summary, seconds, 1.0));
            }
        }
        let firing: Vec<_> = statuses.slos.iter().flat_map(firing_alerts).collect();
        if firing.is_empty() {
            continue;
        }
        let now = api.coordinator.now_millis();
        let starts = Box::pin(find_starts(api, tenant, now)).await.unwrap_or_else(|error| {
            warnings.push(format!("activeAt is the current time: {}", error.message));
            BTreeMap::new()
        });
        for FiringAlert { slo, labels, burn_rate } in firing {
            let seconds = starts.get(&alert_key(&labels)).unwrap_or(&now) / 1_000;
            let summary =
                format!("{}: the error budget of {} is burning too fast", slo.service, slo.name);
            alerts.push(alert_json(api, tenant, &labels, &summary, seconds, burn_rate));
        }
    }
    Ok(PrometheusResponse {
        missing,
        warnings,
        ..PrometheusResponse::complete(json!({"alerts": alerts}))
    })
}

/// An alert that has been active since a Unix time.
fn alert_json(
    api: &QuerierState,
    tenant: &TenantId,
    labels: &Labels,
    summary: &str,
    seconds: i64,
    value: f64,
) -> Value {
    let mut alert = json!({
        "labels": LabelsJson(labels),
        "annotations": {"summary": summary},
        "state": "firing",
        "activeAt": format_rfc3339(UnixNanos::from_seconds(seconds.try_into().unwrap_or(0))),
        "value": value.to_string(),
    });
    if api.config.multitenancy_enabled {
        alert["labels"]["tenant"] = json!(tenant.as_str());
    }
    alert
}

fn rule_alert_json(
    api: &QuerierState,
    tenant: &TenantId,
    AlertRuleReport { name, definition, .. }: &AlertRuleReport,
    alert: &RuleAlert,
) -> Value {
    let mut labels = prometheus_labels(alert);
    let own = [
        ("alertname", Some(name.clone())),
        ("rule", Some(name.clone())),
        ("severity", Some(variant_name(definition.severity.unwrap_or(AlertSeverity::Ticket)))),
        ("owner", definition.owner.clone()),
        ("tenant", api.config.multitenancy_enabled.then(|| tenant.to_string())),
    ];
    labels.extend(own.into_iter().filter_map(|(label, value)| Some((label.to_owned(), value?))));
    json!({
        "labels": labels,
        "annotations": {
            "summary": format!("{name}: {}", alert.describe()),
            "traces": alert.traces.join(" "),
        },
        "state": if alert.firing { "firing" } else { "pending" },
        "activeAt": alert.since,
        "value": alert.value.unwrap_or_default().to_string(),
    })
}

struct FiringAlert<'a> {
    slo: &'a Slo,
    labels: Labels,
    /// The highest in the long windows of its rules.
    burn_rate: f64,
}

fn firing_alerts(
    SloStatus { slo, state, .. }: &SloStatus,
) -> impl Iterator<Item = FiringAlert<'_>> {
    let all = SEVERITIES.into_iter().zip([state.burning.page, state.burning.ticket]);
    all.filter(|(_, is_firing)| *is_firing).map(move |((severity, rules), _)| {
        let burn_rates = rules.iter().map(|(long, ..)| state.rates[*long].1);
        FiringAlert {
            slo,
            labels: alert_labels(slo, severity),
            burn_rate: burn_rates.fold(0.0, f64::max),
        }
    })
}

/// What identifies an alert within a tenant.
fn alert_key(labels: &Labels) -> [String; 3] {
    ["service", "slo", "severity"].map(|name| labels.get(name).to_owned())
}

/// For each alert that was firing at the last full minute, the minute at which it started.
async fn find_starts(
    api: &QuerierState,
    tenant: &TenantId,
    now: i64,
) -> Result<BTreeMap<[String; 3], i64>, ApiError> {
    let end = now - now % MINUTE_MILLIS;
    let grid = EvalGrid::range(end - ACTIVE_LOOKBACK, end, MINUTE_MILLIS)
        .unwrap_or(EvalGrid::instant(end));
    let tenants = std::slice::from_ref(tenant);
    let (limits, query) = (api.limits.for_tenants(tenants), "ALERTS".to_owned());
    let result = api
        .coordinator
        .evaluate_promql(&*api.ruler, tenants, &limits, query, grid, |_| Ok::<_, ApiError>(()))
        .await?;
    let PromqlValue::Vector(rows) = result.value else { return Ok(BTreeMap::new()) };
    let start = |row: &SeriesRow| {
        let first = row.values.iter().rposition(Option::is_none).map_or(0, |gap| gap + 1);
        Some((alert_key(&row.labels), grid.times().nth(first)?))
    };
    Ok(rows.iter().filter_map(start).collect())
}
