//! Compares a server's span metrics, service map and SLOs with the spans of a fleet.

use std::fmt;

use clew_api::slos::{SloSource, SlosResponse};
use clew_model::otlp::view::kind;
use clew_workload::{
    GeneratedSpan, GeneratedValue, ID_NAME_PREFIX, ID_SERVICES, ServiceTopology, TraceWave, find,
    fleet_service_name,
};
use serde::Serialize;

use super::spec::{FleetSpec, SAMPLE_SERVICE};
use crate::check::promql::{EDGE_LABELS, PromqlCheck, SPAN_CALLS, TotalsByLabels};
use crate::check::{Mismatches, parse_json};
use crate::error::LoadtestError;
use crate::expect::{kind_keyword, status_keyword};
use crate::production::{CountBounds, DashboardPanel, PanelQuery, SloSet};
use crate::target::{TempoClient, TempoResponse};

/// The most series that a server returns by default.
const RESULT_SERIES_MAX: usize = 250_000;
const MESSAGE_WAIT: &str = "traces_service_graph_request_messaging_system_seconds";
const ENVIRONMENT: &str = "deployment_environment_name";
/// The labels by which spans are counted.
const SPAN_LABELS: [&str; 6] =
    ["service", "span_name", "span_kind", "status_code", ENVIRONMENT, "service_version"];
const PANELS: [DashboardPanel; 3] =
    [DashboardPanel::Errors, DashboardPanel::ServiceMap, DashboardPanel::FailedCalls];

/// What a server must report after it has received a fleet.
pub struct FleetTotals {
    spec: FleetSpec,
    topology: ServiceTopology,
    counts: CountBounds,
    span_count: u64,
    /// Spans by [`SPAN_LABELS`], with `*` for IDs.
    spans: TotalsByLabels,
    /// How many seconds each message of the sample service waited.
    waits: Vec<f64>,
}

impl FleetTotals {
    /// Regenerates all rounds of a valid `spec`, and counts them.
    pub fn compute(spec: &FleetSpec) -> FleetTotals {
        let data_set = spec.data_set();
        let topology = data_set.topology();
        let (mut counts, mut spans, mut waits) =
            (CountBounds::default(), TotalsByLabels::new(), Vec::new());
        let mut span_count = 0;
        for number in 0..data_set.waves() {
            let wave = TraceWave::new(&topology, &data_set, number);
            counts.add_wave(&topology, &wave, |_| true);
            span_count += wave.span_count() as u64;
            for trace in &wave.traces {
                for span in &trace.spans {
                    *spans.entry(span_labels(&topology, span)).or_default() += 1.0;
                }
                // A consumer follows its producer.
                for (producer, consumer) in trace.spans.iter().zip(&trace.spans[1..]) {
                    let service = topology.resources[producer.resource].service;
                    if producer.kind == kind::PRODUCER && service == SAMPLE_SERVICE {
                        waits.push((consumer.start - producer.end) as f64 / 1e9);
                    }
                }
            }
        }
        FleetTotals { spec: *spec, topology, counts, span_count, spans, waits }
    }

    /// The sums by `labels` of the series whose [`SPAN_LABELS`] are selected.
    fn sum_by(&self, labels: &[&str], is_selected: impl Fn(&[String]) -> bool) -> TotalsByLabels {
        let positions = Vec::from_iter(
            labels.iter().filter_map(|label| SPAN_LABELS.iter().position(|of| of == label)),
        );
        let mut totals = TotalsByLabels::new();
        for (key, spans) in self.spans.iter().filter(|(key, _)| is_selected(key)) {
            *totals.entry(positions.iter().map(|at| key[*at].clone()).collect()).or_default() +=
                spans;
        }
        totals
    }

    /// Server spans by service and name.
    fn operations(&self) -> TotalsByLabels {
        self.sum_by(&SPAN_LABELS[..2], |key| key[2] == "SPAN_KIND_SERVER")
    }
}

fn span_labels(topology: &ServiceTopology, span: &GeneratedSpan<'_>) -> Vec<String> {
    let resource = &topology.resources[span.resource];
    let version = match find(&resource.attributes, "service.version") {
        Some(GeneratedValue::Text(version)) => version.to_string(),
        _ => String::new(),
    };
    let has_id = span.name.starts_with(ID_NAME_PREFIX);
    vec![
        topology.service_name(span.resource).to_owned(),
        if has_id { format!("{ID_NAME_PREFIX}*") } else { span.name.to_string() },
        format!("SPAN_KIND_{}", kind_keyword(span.kind).to_uppercase()),
        format!("STATUS_CODE_{}", status_keyword(span.status).to_uppercase()),
        resource.environment.to_owned(),
        version,
    ]
}

/// What was compared, and what was wrong.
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
        write!(f, "{spans} spans, {operations} operations and {edges} edges, ")?;
        writeln!(f, "checked with {queries} queries and {slos} SLOs\n{findings}")
    }
}

/// Runs all checks against a server whose tenant has no other spans.
///
/// # Errors
/// [`LoadtestError`] if the server does not respond, or refuses the SLOs. Wrong responses go into
/// the result.
pub async fn verify(
    totals: &FleetTotals,
    client: &TempoClient,
    mut progress: impl FnMut(&str),
) -> Result<FleetVerification, LoadtestError> {
    let FleetTotals { spec, topology, counts, .. } = totals;
    let mut findings = Mismatches::default();
    let mut checks = total_checks(totals);
    checks.extend(name_checks(totals).into_iter().chain(wait_checks(totals)));
    for check in &checks {
        progress(check.subject);
        let query = spec.sum_query(&check.selector, check.labels);
        let response = client.promql(0, &query, spec.query_time()).await?;
        findings.record(check.subject, &query, check.compare(response.status, &response.body));
    }
    let minutes = spec.hours().start * 60 + 1..=spec.hours().end * 60;
    let mut check_panel = async |subject, panel| {
        progress(subject);
        let query = PanelQuery { panel, minutes: minutes.clone(), topology, client };
        let (lower, upper) = (query.lower_bound(counts), query.upper_bound(counts));
        let response = query.send().await?;
        let differences = query.compare(&response, &lower, &upper, true);
        findings.record(subject, &response.uri, differences.unwrap_or_else(|reason| vec![reason]));
        Ok::<_, LoadtestError>(response)
    };
    for panel in PANELS {
        check_panel(panel.name(), panel).await?;
    }
    // SLOs are removed again, so that evaluating them does not distort later measurements.
    SloSet::Final.create(topology, client).await?;
    let listing = check_panel("SLOs", DashboardPanel::Slos(SloSet::Final)).await;
    SloSet::Final.delete(topology, client).await?;
    let listing = listing?;
    findings.record("SLOs", &listing.uri, slo_caveats(&listing));
    Ok(FleetVerification {
        spans: totals.span_count,
        operations: totals.operations().len(),
        edges: counts.edges(topology).len(),
        queries: checks.len() + PANELS.len(),
        slos: SloSet::Final.count(topology),
        findings,
    })
}

/// The SLOs that were not counted from rollups, or have a note. That their requests have stopped is
/// expected, because the fleet is in the past.
fn slo_caveats(response: &TempoResponse) -> Vec<String> {
    let listing = parse_json::<SlosResponse>(response.status, &response.body);
    let slos = listing.into_iter().flat_map(|listing| listing.slos);
    let slos = slos.filter(|slo| slo.name.starts_with(SloSet::Final.prefix()));
    slos.filter_map(|slo| match slo.note.flatten() {
        _ if slo.source != SloSource::Rollups => {
            Some(format!("{} is counted from spans", slo.name))
        }
        Some(note) if !slo.absent => Some(format!("{} has an unexpected note: {note}", slo.name)),
        _ => None,
    })
    .collect()
}

/// Queries that aggregate span names away, and so must be exact for all services.
fn total_checks(totals: &FleetTotals) -> Vec<PromqlCheck> {
    let check = |subject, labels: &'static [&'static str]| {
        exact_check(subject, SPAN_CALLS, labels, totals.sum_by(labels, |_| true))
    };
    vec![
        check("total", &[]),
        check("totals by service, kind and status", &["service", "span_kind", "status_code"]),
        check("totals by environment", &[ENVIRONMENT]),
        check(
            "totals by service, environment and version",
            &["service", ENVIRONMENT, "service_version"],
        ),
    ]
}

/// Queries that need span names. Only the services with IDs in their names may lose any.
fn name_checks(totals: &FleetTotals) -> Vec<PromqlCheck> {
    const LABELS: &[&str] = &["service", "span_name"];
    let service_check = |subject, name: &str| {
        let selector = format!(r#"{SPAN_CALLS}{{service="{name}"}}"#);
        exact_check(subject, &selector, LABELS, totals.sum_by(LABELS, |key| key[0] == name))
    };
    let mut checks =
        vec![service_check("one service by name", &fleet_service_name(SAMPLE_SERVICE))];
    let with_ids: Vec<String> = (0..ID_SERVICES).map(fleet_service_name).collect();
    for name in &with_ids {
        let warning_about = (totals.spec.id_names > 0).then(|| name.clone());
        checks.push(PromqlCheck { warning_about, ..service_check("names with IDs", name) });
    }
    let mut others = totals.operations();
    others.retain(|key, _| !with_ids.contains(&key[0]));
    if others.len() <= RESULT_SERIES_MAX {
        let excluded = with_ids.join("|");
        let selector =
            format!(r#"{SPAN_CALLS}{{span_kind="SPAN_KIND_SERVER", service!~"{excluded}"}}"#);
        checks.push(exact_check("all operations", &selector, LABELS, others));
    }
    checks
}

fn wait_checks(totals: &FleetTotals) -> [PromqlCheck; 2] {
    let [client, server] = [SAMPLE_SERVICE, SAMPLE_SERVICE + 1].map(fleet_service_name);
    let check = |suffix, expected| {
        let selector =
            format!(r#"{MESSAGE_WAIT}_{suffix}{{client="{client}", server="{server}"}}"#);
        let edge = vec![client.clone(), server.clone(), "messaging_system".to_owned()];
        exact_check("waiting time of messages", &selector, EDGE_LABELS, [(edge, expected)].into())
    };
    // Stored times may be rounded.
    let sum = PromqlCheck { tolerance: 0.02, ..check("sum", totals.waits.iter().sum::<f64>()) };
    [check("count", totals.waits.len() as f64), sum]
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

#[cfg(test)]
mod tests {
    use clew_model::Trace;

    use super::super::spec::tests::small_spec;
    use super::*;

    #[test]
    fn one_round_has_every_operation_and_edge() {
        for (services, edges) in [(12, 48), (13, 169), (20, 200), (101, 1234)] {
            let spec = FleetSpec { edges, rounds: 1, ..small_spec(services) };
            spec.validate().unwrap();
            let totals = FleetTotals::compute(&spec);
            assert_eq!(totals.counts.edges(&totals.topology).len() as u64, edges);
            assert_eq!(totals.operations().len() as u64, services * spec.operations);
        }
    }

    #[test]
    fn more_rounds_multiply_the_spans_on_the_same_edges() {
        let [few, many] =
            [1, 10].map(|rounds| FleetTotals::compute(&FleetSpec { rounds, ..small_spec(20) }));
        assert_eq!(many.span_count, 10 * few.span_count);
        assert!(
            many.counts.edges(&many.topology).keys().eq(few.counts.edges(&few.topology).keys())
        );
    }

    #[test]
    fn the_traffic_of_a_service_does_not_depend_on_the_size_of_the_fleet() {
        let service = fleet_service_name(SAMPLE_SERVICE);
        let [small, large] = [20, 200].map(|services| {
            FleetTotals::compute(&small_spec(services)).sum_by(&[], |key| key[0] == service)
        });
        assert_eq!(small, large);
    }

    #[test]
    fn requests_are_fixed_by_seed_and_wave_and_split_some_traces() {
        let requests = |seed, number| {
            let data_set = FleetSpec { seed, ..small_spec(100) }.data_set();
            let topology = data_set.topology();
            let wave = TraceWave::new(&topology, &data_set, number);
            (wave.span_count(), [0, 1].map(|request| wave.encode_request(&topology, request)))
        };
        assert_eq!(requests(1, 0), requests(1, 0));
        assert_ne!(requests(1, 0), requests(2, 0));
        assert_ne!(requests(1, 0), requests(1, 1));
        let (spans, requests) = requests(1, 0);
        let [early, late] = requests.map(|request| Trace::decode(&request.into()).unwrap());
        assert_eq!(early.iter().chain(&late).map(|trace| trace.spans.len()).sum::<usize>(), spans);
        assert!(late.iter().filter(|late| early.iter().any(|of| of.id == late.id)).count() > 10);
    }
}
