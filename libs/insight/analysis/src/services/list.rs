//! Lists of services, of the operations of one, and of calls. They read only rollups.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use clew_api::PartialNotice;
use clew_api::services::{
    RequestHealth, ServiceHealth, ServiceHealthResponse, TrafficFigures, TrafficUnit,
};
use clew_coordinator::PartialResult;
use clew_rollup::{
    ConnectionType, FamilySet, Minute, RollupSelection, SeriesFamily, ServiceIdentity,
    ServiceScope, ServiceSet,
};
use clew_runtime::ServiceError;

use super::directory::{ServiceDirectory, labels_of, read_counts};
use super::drift::DriftFinder;
use super::filters::service_filter;
use super::health::HealthCriteria;
use super::queues::add_linked_waits;
use super::suggestion::suggest;
use super::totals::{CallKey, TrafficTotals, elapsed_seconds, named, select};
use super::traffic::RangeTraffic;
use crate::TenantReader;
use crate::expiry::StoredRange;

/// Reading spans must not hold back for long what rollups have.
pub(super) const SPAN_READ_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, Clone)]
pub struct ServiceHealthRequest {
    pub minutes: Range<Minute>,
    /// Only this service, with its operations.
    pub service: Option<String>,
    pub scope: ServiceScope,
}

/// The figures and the health of services.
///
/// # Errors
/// If a limit is exceeded, or if nothing can be read.
pub async fn service_health(
    reader: TenantReader<'_>,
    request: ServiceHealthRequest,
) -> Result<PartialResult<ServiceHealthResponse>, ServiceError> {
    let ServiceHealthRequest { minutes, service, scope } = request;
    let StoredRange { minutes, missing, .. } = reader.stored_range(&minutes).await?;
    let operations = select(&[SeriesFamily::Operations], service.as_deref());
    let selection = RollupSelection { names: service.is_some(), ..operations };
    let seconds = elapsed_seconds(&minutes, reader.now());
    let mut totals = TrafficTotals::new(minutes.clone(), &scope).read(reader, selection).await?;
    totals.missing.merge(missing);
    if !totals.consumers.is_empty() {
        let servers = ServiceSet::Named(totals.consumers.iter().cloned().collect());
        let messages = RollupSelection { servers, ..select(&[SeriesFamily::Calls], None) };
        totals = totals.read(reader, messages).await?;
        let consumers = named(service.as_deref());
        add_linked_waits_in_time(reader, &consumers, &mut totals).await;
    }
    let all = match scope.environment.is_some() || service.is_some() {
        true => Some(read_counts(reader, minutes.clone(), &[SeriesFamily::Operations]).await?),
        false => None,
    };
    let counts = all.as_ref().unwrap_or(&totals);
    let mut criteria = HealthCriteria::read(reader, counts).await?;
    let finder =
        DriftFinder { reader, minutes: &minutes, service: service.as_deref(), scope: &scope };
    criteria.drifts = finder.find_among(Some(counts)).await;
    let directory = ServiceDirectory::new(
        all.as_ref().filter(|_| scope.environment.is_some()).unwrap_or(&totals),
    );
    let suggestion = match totals.services.keys().any(|service| scope.contains(service)) {
        true => None,
        false => suggest(reader, minutes, service.as_deref(), &scope).await?,
    };
    let respond = move || {
        let selected = || totals.services.iter().filter(|(service, _)| scope.contains(service));
        let rows = selected().map(|(service, spans)| (service, None, spans.judged()));
        let services = assess(&criteria, rows, &totals.waits);
        let with_filter = |summary: RequestHealth| ServiceHealth {
            filter: directory.restrict(service_filter(&summary.name, summary.unit), &summary.scope),
            summary,
            owner: None,
        };
        let environments = directory.services.iter().map(|service| service.environment.to_string());
        let value = ServiceHealthResponse {
            seconds,
            services: services.into_iter().map(with_filter).collect(),
            operations: assess_operations(&criteria, &totals, |service| scope.contains(service)),
            environments: Vec::from_iter(BTreeSet::from_iter(
                environments.filter(|name| !name.is_empty()),
            )),
            estimated: selected().any(|(_, spans)| spans.judged().1.counts().is_estimated()),
            suggestion,
            partial: PartialNotice::new(totals.missing.message()),
        };
        PartialResult { value, missing: totals.missing }
    };
    reader.compute(respond).await
}

async fn add_linked_waits_in_time(
    reader: TenantReader<'_>,
    consumers: &ServiceSet,
    totals: &mut TrafficTotals,
) {
    let deadline = reader.monotonic() + SPAN_READ_TIMEOUT;
    let read = reader.until(deadline, Box::pin(add_linked_waits(reader, consumers, totals))).await;
    if let Some(why) = failure_of(read) {
        totals.missing.add("cut", "the waits of some messages".to_owned(), why);
    }
}

/// Why spans were not read. `outcome` is `None` after a timeout.
pub(super) fn failure_of(outcome: Option<Result<(), ServiceError>>) -> Option<String> {
    match outcome {
        Some(read) => read.err().map(|error| error.to_string()),
        None => Some("reading their spans took too long; choose a shorter time range".to_owned()),
    }
}

/// The operations by which some services are judged.
pub(super) fn assess_operations(
    criteria: &HealthCriteria,
    totals: &TrafficTotals,
    is_selected: impl Fn(&ServiceIdentity) -> bool,
) -> Vec<RequestHealth> {
    let selected = totals.operations.iter().filter(|((service, _), spans)| {
        is_selected(service) && totals.services[service].judged().0 == spans.judged().0
    });
    assess(
        criteria,
        selected.map(|((service, name), spans)| (service, Some(&**name), spans.judged())),
        &totals.waits,
    )
}

/// Each row has its service, perhaps an operation, and its requests. Those that need attention come first.
pub(super) fn assess<'a>(
    criteria: &HealthCriteria,
    rows: impl Iterator<Item = (&'a ServiceIdentity, Option<&'a str>, (TrafficUnit, &'a RangeTraffic))>,
    waits: &BTreeMap<ServiceIdentity, RangeTraffic>,
) -> Vec<RequestHealth> {
    let mut rows = Vec::from_iter(rows.map(|(service, name, (unit, traffic))| {
        let whole = traffic.whole();
        let whole_service = name.is_none().then_some(service);
        let waits = whole_service.and_then(|service| waits.get(service));
        let assessment = criteria.assess(&whole.counts, Some(traffic), waits, whole_service);
        let row = RequestHealth {
            name: name.unwrap_or(&service.name).to_owned(),
            scope: labels_of(service),
            unit,
            traffic: whole.counts.figures(),
            p50_ms: whole.quantile_ms(0.5),
            p99_ms: whole.quantile_ms(0.99),
            health: assessment.health,
            slowdown: assessment.slowdown,
        };
        (assessment, row)
    }));
    rows.sort_by(|(a, _), (b, _)| a.by_concern(b));
    rows.into_iter().map(|(_, row)| row).collect()
}

/// Calls as the span metrics have them: messages may go from a producer straight to a consumer.
#[derive(Debug, Clone)]
pub struct CallSummary {
    pub client: ServiceIdentity,
    pub server: ServiceIdentity,
    pub connection: ConnectionType,
    /// As the client measured it, if that sends spans.
    pub traffic: TrafficFigures,
    pub is_estimated: bool,
}

/// All calls, or those from and to a name, in the order of their names.
///
/// # Errors
/// If a limit is exceeded, or if nothing can be read.
pub async fn list_calls(
    reader: TenantReader<'_>,
    minutes: Range<Minute>,
    name: Option<&str>,
    scope: &ServiceScope,
) -> Result<PartialResult<Vec<CallSummary>>, ServiceError> {
    let StoredRange { minutes, missing, .. } = reader.stored_range(&minutes).await?;
    let directory = ServiceDirectory::new(
        &read_counts(reader, minutes.clone(), &[SeriesFamily::Operations]).await?,
    );
    let calls =
        RollupSelection { histograms: FamilySet::NONE, ..select(&[SeriesFamily::Calls], name) };
    let mut totals = TrafficTotals::new(minutes, scope).read(reader, calls).await?;
    totals.missing.merge(missing);
    if let Some(name) = name {
        totals = totals.read_calls_to(reader, name, FamilySet::NONE).await?;
    }
    // A peer is in the scope of the service at the other end.
    let selects = |end: &ServiceIdentity, other: &ServiceIdentity| {
        name.is_none_or(|name| *name == *end.name)
            && scope.contains(if directory.services.contains(end) { end } else { other })
    };
    let calls =
        totals.calls.into_iter().filter_map(|(CallKey { client, server, connection }, of)| {
            let counts = of.at_client.counts();
            let is_listed =
                counts.spans > 0.0 && (selects(&client, &server) || selects(&server, &client));
            is_listed.then(|| CallSummary {
                client,
                server,
                connection,
                traffic: counts.figures(),
                is_estimated: counts.is_estimated(),
            })
        });
    Ok(PartialResult { value: calls.collect(), missing: totals.missing })
}
