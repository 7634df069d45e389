//! The SLOs of a fleet: their definitions, their expected counts, and the check against a server.

use std::time::Duration;

use clew_api::slos::{SloDefinition, SloReport, SloSource, SlosQuery, SlosResponse};
use clew_api::{ApiQuery as _, NumberOrText};
use clew_model::otlp::view::{kind, status};
use clew_runtime::Clock;
use http::Method;
use serde_json::json;

use super::status::{require_success, wait_until};
use super::topology::{ENVIRONMENTS, SAMPLE_SERVICE, operation_name, service_name};
use super::traces::{FleetSpan, MILLISECOND};
use crate::check::{Mismatches, parse_json};
use crate::error::LoadtestError;
use crate::target::TempoClient;

pub(crate) const SLOS_PATH: &str = SlosQuery::PATH;
/// How long an SLO that was set by API may take to be listed.
pub(crate) const LISTED_TIMEOUT: Duration = Duration::from_secs(60);

/// An SLO, with the requests that it must count.
#[derive(Default)]
pub(super) struct ExpectedSlo {
    name: String,
    service: u64,
    operation: Option<String>,
    environment: Option<usize>,
    faster_than_millis: Option<u64>,
    good: u64,
    total: u64,
}

/// An availability SLO and a latency SLO for each way to select requests, without counts.
pub(super) fn define_slos() -> Vec<ExpectedSlo> {
    // The last column is the latency threshold in milliseconds.
    let scopes = [
        ("service", SAMPLE_SERVICE, None, None, 500),
        ("operation", SAMPLE_SERVICE, Some(0), None, 300),
        // This service has the older attribute for its environment, and the next one the newer.
        ("production", SAMPLE_SERVICE, None, Some(0), 500),
        ("staging", SAMPLE_SERVICE + 1, None, Some(1), 300),
        ("ids", 0, None, None, 500),
    ];
    let mut slos = Vec::new();
    for (scope, service, operation, environment, millis) in scopes {
        for (indicator, faster_than_millis) in [("availability", None), ("latency", Some(millis))] {
            slos.push(ExpectedSlo {
                name: format!("fleet-{scope}-{indicator}"),
                service,
                operation: operation.map(operation_name),
                environment,
                faster_than_millis,
                ..ExpectedSlo::default()
            });
        }
    }
    slos
}

impl ExpectedSlo {
    /// Counts the span if it is one of this SLO's requests.
    pub(super) fn count(&mut self, FleetSpan { service, environment, span, .. }: &FleetSpan) {
        let is_selected = *service == self.service
            && matches!(span.kind, kind::SERVER | kind::CONSUMER)
            && self.operation.as_ref().is_none_or(|name| *name == span.name)
            && self.environment.is_none_or(|selected| selected == *environment);
        if is_selected {
            let duration = span.end - span.start;
            let is_fast = self.faster_than_millis.is_none_or(|max| duration < max * MILLISECOND);
            self.total += 1;
            self.good += u64::from(is_fast && span.status != status::ERROR);
        }
    }

    fn path(&self) -> String {
        format!("{SLOS_PATH}/{}", self.name)
    }

    fn document(&self) -> SloDefinition {
        SloDefinition {
            service: Some(service_name(self.service)),
            operation: self.operation.clone(),
            environment: self.environment.map(|at| ENVIRONMENTS[at].to_owned()),
            faster_than: self.faster_than_millis.map(|millis| format!("{millis}ms")),
            target: NumberOrText::Text("99.5".to_owned()),
            window: Some("30d".to_owned()),
            ..SloDefinition::default()
        }
    }

    fn find_in<'a>(&self, listing: &'a SlosResponse) -> Option<&'a SloReport> {
        listing.slos.iter().find(|slo| slo.name == self.name)
    }

    fn compare(&self, listing: &SlosResponse) -> Vec<String> {
        let Some(slo) = self.find_in(listing) else { return vec!["it is not listed".to_owned()] };
        let mut differences = Vec::new();
        for (key, found, expected) in
            [("good", slo.good, self.good), ("total", slo.total, self.total)]
        {
            if found != expected {
                differences.push(format!("{key} is {found}, expected {expected}"));
            }
        }
        if slo.source != SloSource::Rollups {
            differences.push("the source is spans, expected rollups".to_owned());
        }
        // The fleet is in the past, so its requests have stopped.
        let note = slo.note.clone().flatten();
        if slo.incomplete || note.is_some() && !slo.absent {
            differences.push(format!("unexpected note: {}", note.unwrap_or_default()));
        }
        differences
    }
}

/// Sets the SLOs by API and compares their counts. They are then removed, so that evaluating them
/// in the background does not distort later measurements.
pub(super) async fn verify_slos(
    slos: &[ExpectedSlo],
    client: &TempoClient,
    clock: &Clock,
    mismatches: &mut Mismatches,
) -> Result<(), LoadtestError> {
    for slo in slos {
        require_success(client.put_json(&slo.path(), &slo.document()).await?)?;
    }
    let mut listing = Err(String::new());
    let listed = wait_until(clock, "the SLOs to be listed", LISTED_TIMEOUT, async || {
        let response = client.admin(Method::GET, SLOS_PATH).await?;
        listing = parse_json::<SlosResponse>(response.status, &response.body);
        let has_all = |listing| slos.iter().all(|slo| slo.find_in(listing).is_some());
        // An error response ends the wait, and is reported as a mismatch.
        Ok(listing.as_ref().ok().is_none_or(has_all))
    })
    .await;
    for slo in slos {
        require_success(client.admin(Method::DELETE, &slo.path()).await?)?;
    }
    listed?;
    let listing = match listing {
        Ok(listing) => listing,
        Err(reason) => {
            mismatches.record("SLOs", SLOS_PATH, vec![reason]);
            return Ok(());
        }
    };
    mismatches.record("SLOs", SLOS_PATH, listing_warnings(&listing));
    for slo in slos {
        let differences = slo.compare(&listing);
        mismatches.record("SLOs", &format!("{} {}", slo.name, json!(slo.document())), differences);
    }
    Ok(())
}

/// Everything by which a listing says that it is incomplete.
pub(crate) fn listing_warnings(listing: &SlosResponse) -> Vec<String> {
    let partial = listing.partial.missing().map(|missing| format!("partial: {missing}"));
    let problem = listing.problem.iter().map(|problem| format!("problem: {problem}"));
    let listed = listing.warnings.iter().map(|warning| format!("unexpected warning: {warning}"));
    partial.into_iter().chain(problem).chain(listed).collect()
}
