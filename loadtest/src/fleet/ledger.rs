//! The expected totals of a fleet, counted from its generated spans and calls.

use clew_model::otlp::view::{kind, status};

use super::promql::TotalsByLabels;
use super::slo::{ExpectedSlo, define_slos};
use super::spec::FleetSpec;
use super::topology::{ENVIRONMENTS, dependencies, service_name, service_version};
use super::traces::{FleetCall, FleetSpan, ID_NAME_PREFIX, generate_traffic};
use crate::expect::{kind_keyword, status_keyword};

/// What a server must report after it has received a fleet.
pub struct FleetLedger {
    pub(super) spec: FleetSpec,
    pub(super) spans: u64,
    /// Spans by service, kind and status.
    pub(super) by_status: TotalsByLabels,
    /// Failed spans by service.
    pub(super) errors: TotalsByLabels,
    /// Spans by service, environment and version.
    pub(super) by_deployment: TotalsByLabels,
    /// Spans by service and name, with `*` for IDs.
    pub(super) by_name: TotalsByLabels,
    /// Server spans by service and name, with `*` for IDs.
    pub(super) operations: TotalsByLabels,
    /// Calls by client, server and connection type, as are the following totals.
    pub(super) calls: TotalsByLabels,
    pub(super) failed_calls: TotalsByLabels,
    /// Messages whose waiting time is known, and the sum of these times.
    pub(super) waits: TotalsByLabels,
    pub(super) wait_seconds: TotalsByLabels,
    pub(super) slos: Vec<ExpectedSlo>,
}

impl FleetLedger {
    /// Regenerates all rounds of a valid `spec`, and counts them.
    pub fn compute(spec: &FleetSpec) -> FleetLedger {
        let mut ledger = FleetLedger {
            spec: *spec,
            spans: 0,
            by_status: TotalsByLabels::new(),
            errors: TotalsByLabels::new(),
            by_deployment: TotalsByLabels::new(),
            by_name: TotalsByLabels::new(),
            operations: TotalsByLabels::new(),
            calls: TotalsByLabels::new(),
            failed_calls: TotalsByLabels::new(),
            waits: TotalsByLabels::new(),
            wait_seconds: TotalsByLabels::new(),
            slos: define_slos(),
        };
        for (service, own) in (0..).zip(dependencies(spec)) {
            for round in 0..spec.rounds {
                let traffic = generate_traffic(spec, round, service, &own);
                traffic.spans.iter().for_each(|span| ledger.count_span(span));
                traffic.calls.iter().for_each(|call| ledger.count_call(call));
            }
        }
        ledger
    }

    fn count_span(&mut self, fleet_span: &FleetSpan) {
        let FleetSpan { service, environment, span, .. } = fleet_span;
        let (version, service) = (service_version(*service, *environment), service_name(*service));
        let span_kind = format!("SPAN_KIND_{}", kind_keyword(span.kind).to_uppercase());
        let status_code = format!("STATUS_CODE_{}", status_keyword(span.status).to_uppercase());
        let name = match span.name.starts_with(ID_NAME_PREFIX) {
            true => format!("{ID_NAME_PREFIX}*"),
            false => span.name.to_string(),
        };
        self.spans += 1;
        add(&mut self.by_status, &[&service, &span_kind, &status_code], 1.0);
        add(&mut self.by_deployment, &[&service, ENVIRONMENTS[*environment], &version], 1.0);
        add(&mut self.by_name, &[&service, &name], 1.0);
        if span.kind == kind::SERVER {
            add(&mut self.operations, &[&service, &name], 1.0);
        }
        if span.status == status::ERROR {
            add(&mut self.errors, &[&service], 1.0);
        }
        self.slos.iter_mut().for_each(|slo| slo.count(fleet_span));
    }

    fn count_call(&mut self, call: &FleetCall) {
        let edge = [&call.client, &call.server, call.connection_type];
        add(&mut self.calls, &edge, 1.0);
        if call.failed {
            add(&mut self.failed_calls, &edge, 1.0);
        }
        if let Some(nanos) = call.wait_nanos {
            add(&mut self.waits, &edge, 1.0);
            add(&mut self.wait_seconds, &edge, nanos as f64 / 1e9);
        }
    }
}

fn add(totals: &mut TotalsByLabels, labels: &[&str], value: f64) {
    *totals.entry(labels.iter().map(|label| (*label).to_owned()).collect()).or_default() += value;
}

#[cfg(test)]
mod tests {
    use super::super::spec::tests::small_spec;
    use super::super::topology::SAMPLE_SERVICE;
    use super::*;

    #[test]
    fn one_round_has_every_operation_and_edge() {
        for (services, edges) in [(12, 48), (13, 169), (20, 200), (101, 1234)] {
            let spec = FleetSpec { edges, rounds: 1, ..small_spec(services) };
            spec.validate().unwrap();
            let ledger = FleetLedger::compute(&spec);
            assert_eq!(ledger.calls.len() as u64, edges);
            assert_eq!(ledger.operations.len() as u64, services * spec.operations);
        }
    }

    #[test]
    fn more_rounds_multiply_the_spans_on_the_same_edges() {
        let [few, many] =
            [1, 10].map(|rounds| FleetLedger::compute(&FleetSpec { rounds, ..small_spec(20) }));
        assert_eq!(many.spans, 10 * few.spans);
        assert!(many.calls.keys().eq(few.calls.keys()));
    }

    #[test]
    fn the_traffic_of_a_service_hardly_depends_on_the_size_of_the_fleet() {
        let [small, large] = [20, 200].map(|services| {
            let totals = FleetLedger::compute(&small_spec(services)).by_name;
            let own = totals.iter().filter(|(key, _)| key[0] == service_name(SAMPLE_SERVICE));
            own.map(|(_, spans)| spans).sum::<f64>()
        });
        // Which services call it differs, by at most one call per round.
        assert!((small - large).abs() <= 2.0, "{small} and {large}");
    }
}
