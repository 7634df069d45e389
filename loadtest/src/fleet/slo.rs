//! The SLOs of a fleet: their definitions, their expected counts, and the check against a server.

use std::time::Duration;

use clew_model::otlp::view::{kind, status};
use clew_runtime::Clock;
use http::Method;
use serde_json::{Value, json};

use super::status::{require_success, wait_until};
use super::topology::{ENVIRONMENTS, SAMPLE_SERVICE, operation_name, service_name};
use super::traces::{FleetSpan, MILLISECOND};
use crate::check::{Mismatches, parse_json};
use crate::error::LoadtestError;
use crate::target::TempoClient;

pub(crate) const SLOS_PATH: &str = "/api/slos";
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

    fn document(&self) -> Value {
        let mut document =
            json!({ "service": service_name(self.service), "target": 99.5, "window": "30d" });
        if let Some(operation) = &self.operation {
            document["operation"] = json!(operation);
        }
        if let Some(environment) = self.environment {
            document["environment"] = json!(ENVIRONMENTS[environment]);
        }
        if let Some(millis) = self.faster_than_millis {
            document["faster_than"] = json!(format!("{millis}ms"));
        }
        document
    }

    fn find_in<'a>(&self, listing: &'a Value) -> Option<&'a Value> {
        listing["slos"].as_array()?.iter().find(|slo| slo["name"] == self.name.as_str())
    }

    fn compare(&self, slo: &Value) -> Vec<String> {
        let mut differences = Vec::new();
        for (key, expected) in [("good", self.good), ("total", self.total)] {
            if slo[key].as_f64() != Some(expected as f64) {
                differences.push(format!("{key} is {}, expected {expected}", slo[key]));
            }
        }
        if slo["source"] != "rollups" {
            differences.push(format!("the source is {}, expected rollups", slo["source"]));
        }
        // The fleet is in the past, so its requests have stopped.
        if slo["incomplete"] == true || !slo["note"].is_null() && slo["absent"] != true {
            differences.push(format!("unexpected note: {}", slo["note"]));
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
        listing = parse_json::<Value>(response.status, &response.body);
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
        let differences = slo.compare(slo.find_in(&listing).unwrap_or(&Value::Null));
        mismatches.record("SLOs", &format!("{} {}", slo.name, slo.document()), differences);
    }
    Ok(())
}

/// Everything by which a listing says that it is incomplete.
pub(crate) fn listing_warnings(listing: &Value) -> Vec<String> {
    let mut warnings = Vec::new();
    if listing["status"] == "PARTIAL" {
        warnings.push(format!("partial: {}", listing["message"]));
    }
    if !listing["problem"].is_null() {
        warnings.push(format!("problem: {}", listing["problem"]));
    }
    let listed = listing["warnings"].as_array().into_iter().flatten();
    warnings.extend(listed.map(|warning| format!("unexpected warning: {warning}")));
    warnings
}
