//! Compares a server's span metrics, service map and SLOs with the ledger of a fleet.

use std::fmt;

use clew_runtime::Clock;
use serde::Serialize;

use super::ledger::FleetLedger;
use super::promql::{
    EDGE_LABELS, GRAPH_FAILURES, GRAPH_REQUESTS, PromqlCheck, SPAN_CALLS, TotalsByLabels,
};
use super::slo::verify_slos;
use super::topology::{ID_SERVICES, SAMPLE_SERVICE, service_name};
use crate::check::Mismatches;
use crate::error::LoadtestError;
use crate::report::put_findings;
use crate::target::TempoClient;

/// The most series that a server returns by default.
const RESULT_SERIES_MAX: usize = 250_000;
const MESSAGE_WAIT: &str = "traces_service_graph_request_messaging_system_seconds";

/// What was compared with the ledger, and what was wrong.
#[derive(Debug, Serialize)]
pub struct FleetVerification {
    pub spans: u64,
    pub operations: usize,
    pub edges: usize,
    pub queries: usize,
    pub slos: usize,
    pub findings: Mismatches,
}

impl FleetVerification {
    /// Whether every response was right.
    pub fn is_clean(&self) -> bool {
        self.findings.total() == 0
    }
}

impl fmt::Display for FleetVerification {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let FleetVerification { spans, operations, edges, queries, slos, findings } = self;
        let mut text = format!(
            "{spans} spans, {operations} operations and {edges} edges, \
             checked with {queries} queries and {slos} SLOs\n"
        );
        put_findings(&mut text, findings);
        f.write_str(&text)
    }
}

/// Runs all checks against a server whose tenant has no other spans.
///
/// # Errors
/// [`LoadtestError`] if the server does not respond, or refuses the SLOs. Wrong responses go into
/// the result.
pub async fn verify(
    ledger: &FleetLedger,
    client: &TempoClient,
    clock: &Clock,
    mut progress: impl FnMut(&str),
) -> Result<FleetVerification, LoadtestError> {
    let mut findings = Mismatches::default();
    let checks: Vec<_> = [total_checks(ledger), name_checks(ledger), map_checks(ledger)]
        .into_iter()
        .flatten()
        .collect();
    for check in &checks {
        progress(check.subject);
        let query = ledger.spec.sum_query(&check.selector, check.labels);
        let response = client.promql(0, &query, ledger.spec.query_time()).await?;
        findings.record(check.subject, &query, check.compare(response.status, &response.body));
    }
    progress("SLOs");
    verify_slos(&ledger.slos, client, clock, &mut findings).await?;
    Ok(FleetVerification {
        spans: ledger.spans,
        operations: ledger.operations.len(),
        edges: ledger.calls.len(),
        queries: checks.len(),
        slos: ledger.slos.len(),
        findings,
    })
}

/// Queries that aggregate span names away, and so must be exact for all services.
fn total_checks(ledger: &FleetLedger) -> Vec<PromqlCheck> {
    const ENVIRONMENT: &str = "deployment_environment_name";
    let mut by_environment = TotalsByLabels::new();
    for (key, spans) in &ledger.by_deployment {
        *by_environment.entry(vec![key[1].clone()]).or_default() += spans;
    }
    let total = TotalsByLabels::from([(Vec::new(), ledger.spans as f64)]);
    let errors = format!(r#"{SPAN_CALLS}{{status_code="STATUS_CODE_ERROR"}}"#);
    vec![
        exact_check("total", SPAN_CALLS, &[], total),
        exact_check(
            "totals by service, kind and status",
            SPAN_CALLS,
            &["service", "span_kind", "status_code"],
            ledger.by_status.clone(),
        ),
        exact_check("errors by service", &errors, &["service"], ledger.errors.clone()),
        exact_check("totals by environment", SPAN_CALLS, &[ENVIRONMENT], by_environment),
        exact_check(
            "totals by service, environment and version",
            SPAN_CALLS,
            &["service", ENVIRONMENT, "service_version"],
            ledger.by_deployment.clone(),
        ),
    ]
}

/// Queries that need span names. Only the services with IDs in their names may lose any.
fn name_checks(ledger: &FleetLedger) -> Vec<PromqlCheck> {
    const LABELS: &[&str] = &["service", "span_name"];
    let service_check = |subject, name: &str| {
        let selector = format!(r#"{SPAN_CALLS}{{service="{name}"}}"#);
        exact_check(subject, &selector, LABELS, select(&ledger.by_name, |first| first == name))
    };
    let mut checks = vec![service_check("one service by name", &service_name(SAMPLE_SERVICE))];
    let with_ids: Vec<String> = (0..ID_SERVICES).map(service_name).collect();
    for name in &with_ids {
        let warning_about = (ledger.spec.id_names > 0).then(|| name.clone());
        checks.push(PromqlCheck { warning_about, ..service_check("names with IDs", name) });
    }
    let others = select(&ledger.operations, |first| !with_ids.iter().any(|name| name == first));
    if others.len() <= RESULT_SERIES_MAX {
        let excluded = with_ids.join("|");
        let selector =
            format!(r#"{SPAN_CALLS}{{span_kind="SPAN_KIND_SERVER", service!~"{excluded}"}}"#);
        checks.push(exact_check("all operations", &selector, LABELS, others));
    }
    checks
}

fn map_checks(ledger: &FleetLedger) -> Vec<PromqlCheck> {
    // One edge only, because the waiting times of linked consumers are estimates.
    let (client, server) = (service_name(SAMPLE_SERVICE), service_name(SAMPLE_SERVICE + 1));
    let wait_check = |suffix, totals| {
        let selector =
            format!(r#"{MESSAGE_WAIT}_{suffix}{{client="{client}", server="{server}"}}"#);
        let expected = select(totals, |first| first == client);
        exact_check("waiting time of messages", &selector, EDGE_LABELS, expected)
    };
    vec![
        exact_check("service map", GRAPH_REQUESTS, EDGE_LABELS, ledger.calls.clone()),
        exact_check(
            "failures in the service map",
            GRAPH_FAILURES,
            EDGE_LABELS,
            ledger.failed_calls.clone(),
        ),
        wait_check("count", &ledger.waits),
        // Stored times may be rounded.
        PromqlCheck { tolerance: 0.02, ..wait_check("sum", &ledger.wait_seconds) },
    ]
}

fn exact_check(
    subject: &'static str,
    selector: &str,
    labels: &'static [&'static str],
    expected: TotalsByLabels,
) -> PromqlCheck {
    let selector = selector.to_owned();
    PromqlCheck { subject, selector, labels, expected, tolerance: 0.0, warning_about: None }
}

/// The series whose first label satisfies `predicate`.
fn select(totals: &TotalsByLabels, predicate: impl Fn(&str) -> bool) -> TotalsByLabels {
    let selected = totals.iter().filter(|(key, _)| predicate(&key[0]));
    selected.map(|(key, value)| (key.clone(), *value)).collect()
}
