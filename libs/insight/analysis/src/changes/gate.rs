//! The release gate: decides whether a version is worse than another, or whether that is unknown.

use clew_api::ScopeLabels;
use clew_api::changes::ReleaseCheckResult;
use clew_coordinator::{MissingSources, PartialResult};
use clew_diagnose::changes::{
    ChangeTimeline, ReleaseComparison, ReleaseVerdict, ServiceRelease, count_services_with,
    name_releases,
};
use clew_rollup::ServiceSet;
use clew_runtime::ServiceError;

use super::{ChangeReader, ChangesRequest};
use crate::reader::TenantReader;

#[derive(Debug, Clone)]
pub struct ReleaseGate {
    pub version: String,
    /// By default, the version that it has replaced.
    pub against: Option<String>,
    /// The number of comparable requests that a pass needs. A failure is significant with any number.
    pub requests_min: u64,
}

#[derive(Debug, Clone)]
pub struct ReleaseGateReport {
    pub result: ReleaseCheckResult,
    pub reason: String,
    pub releases: Vec<(ServiceRelease, ReleaseComparison)>,
}

/// Checks a version of the service of `request`. The worst environment decides. `missing` is what
/// could not be read before.
///
/// # Errors
/// [`ServiceError`] if a limit is exceeded, or if nothing can be read.
pub async fn check_release(
    reader: TenantReader<'_>,
    request: &ChangesRequest,
    gate: &ReleaseGate,
    missing: MissingSources,
) -> Result<PartialResult<ReleaseGateReport>, ServiceError> {
    let window = reader.stored_range(&request.window).await?;
    let timeline = ChangeTimeline::new(window.minutes.clone(), request.baseline.clone());
    let baseline = reader.stored_range(&timeline.baseline).await?;
    let step = timeline.step.max(window.resolution()).max(baseline.resolution());
    let timeline = ChangeTimeline::with_step(timeline.window, timeline.baseline, step);
    let mut changes = ChangeReader::new(reader, &timeline, &request.scope);
    changes.missing.merge(missing);
    changes.missing.merge(window.missing);
    let services = ServiceSet::Named(Vec::from_iter(request.service.as_deref().map(Into::into)));
    let mut versions = changes.read_versions(request, services).await?;
    changes.spans.fill_in(&mut versions, &mut changes.missing).await;
    let named = name_releases(&timeline, &versions, &gate.version, gate.against.as_deref());
    let running = count_services_with(&timeline, &versions, &gate.version);
    let releases = changes.compare_releases(named).await?;

    let (version, unknown) = (&gate.version, ReleaseCheckResult::Unknown);
    let mut verdicts = Vec::from_iter(releases.iter().map(|of| gate.judge(&of.0, &of.1)));
    if running > releases.len() {
        let other = gate.against.as_deref().unwrap_or("no other version");
        let verb = if gate.against.is_some() { "has no requests" } else { "has requests" };
        let advice = "choose an environment, or a longer time range";
        verdicts.push((unknown, format!("{other} {verb} where {version} runs: {advice}")));
    }
    let worst = verdicts.into_iter().min_by_key(|(result, _)| *result);
    let (result, reason) = match (changes.missing.message(), worst) {
        (Some(missing), _) => (unknown, format!("some spans cannot be read: {missing}")),
        (None, Some(worst)) => worst,
        (None, None) => (unknown, format!("the service has no requests of version {version}")),
    };
    let value = ReleaseGateReport { result, reason, releases };
    Ok(PartialResult { value, missing: changes.missing })
}

impl ReleaseGate {
    fn judge(
        &self,
        release: &ServiceRelease,
        comparison: &ReleaseComparison,
    ) -> (ReleaseCheckResult, String) {
        let ServiceRelease { service, version, previous_version, .. } = release;
        let name =
            ScopeLabels::new(&service.namespace, &service.environment).describe(&service.name);
        let previous = if previous_version.is_empty() { "no version" } else { previous_version };
        let requests = comparison.comparable_requests();
        let verdict = comparison.verdict;
        let (result, why) = if verdict.is_worse() {
            (ReleaseCheckResult::Failed, verdict.text().to_owned())
        } else if verdict == ReleaseVerdict::TooFewRequests || requests < self.requests_min {
            (ReleaseCheckResult::Unknown, format!("only {requests} requests can be compared"))
        } else {
            (ReleaseCheckResult::Passed, format!("{} in {requests} requests", verdict.text()))
        };
        (result, format!("{name}, {version} against {previous}: {why}"))
    }
}
