//! Finds out what changed: reads the rollups, and the spans of services whose version they lack.

mod gate;
mod span_versions;
mod tokens;

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use clew_coordinator::{MissingSources, PartialResult};
use clew_diagnose::Cause;
use clew_diagnose::changes::{
    ChangeTimeline, Dependency, DependencyChanges, OperationChanges, PresenceChange,
    ReleaseComparison, ReleaseVerdict, ServiceCounts, ServiceOperation, ServiceRelease,
    ServiceTraffic, VersionTable, continue_canary, find_releases, find_undated_versions,
    has_more_tokens, operation_stats,
};
use clew_model::semconv::SERVICE_VERSION;
use clew_model::time::{DAY_MINUTES, HOUR_MINUTES};
use clew_rollup::{
    FamilySet, Minute, Rollup, RollupSelection, SHORT_STEP_MINUTES, SeriesFamily, ServiceIdentity,
    ServiceScope, ServiceSet, service_hash,
};
use clew_runtime::ServiceError;
use clew_runtime::memory_budget::{self, MemoryReservation};
use clew_traceql::conditions::{all_of, equals, lacks};

pub use self::gate::{ReleaseGate, ReleaseGateReport, check_release};
use self::span_versions::{SpanVersionReader, request_filter};
pub use self::tokens::find_token_causes;
use crate::reader::TenantReader;
use crate::requests::select_counts;
use crate::services::suggest;

/// Maximum number of releases in a result, of the operations of each, and of each other kind of change.
const RELEASES_MAX: usize = 100;
pub const RELEASE_OPERATIONS_MAX: usize = 50;
const CHANGES_MAX: usize = 200;

/// Services that do not fit into memory are divided into this many parts, until there are that many in all.
const PARTITIONS_GROWTH: u32 = 4;
const PARTITIONS_MAX: u32 = 64;

/// Number of services whose histograms are read at a time.
const SERVICES_AT_ONCE: usize = 25;

/// The release of a cause is looked for this many minutes before its onset, and this many after it.
const ONSET_MARGINS: (u32, u32) = (60, 30);

/// How long before the baseline the start of a canary is looked for.
const CANARY_MINUTES_MAX: u32 = 7 * DAY_MINUTES;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangesRequest {
    pub window: Range<Minute>,
    /// The minutes to compare with, if the caller chose them.
    pub baseline: Option<Range<Minute>>,
    /// If set, only this service and its dependencies in both directions count.
    pub service: Option<String>,
    pub scope: ServiceScope,
    pub has_only_releases: bool,
    /// Whether steps are at least an hour long.
    pub is_hourly: bool,
}

impl ChangesRequest {
    fn selects(&self, service: &ServiceIdentity) -> bool {
        self.scope.contains(service)
            && self.service.as_deref().is_none_or(|name| *name == *service.name)
    }
}

/// The first entries of a list.
#[derive(Debug, Clone, PartialEq)]
pub struct BoundedList<T> {
    pub entries: Vec<T>,
    /// The length of the whole list.
    pub total: usize,
}

impl<T> BoundedList<T> {
    fn new(mut entries: Vec<T>, limit: usize) -> BoundedList<T> {
        let total = entries.len();
        entries.truncate(limit);
        BoundedList { entries, total }
    }
}

pub type ComparedReleases = BoundedList<(ServiceRelease, ReleaseComparison)>;

#[derive(Debug, Clone, PartialEq)]
pub struct ChangeReport {
    pub timeline: ChangeTimeline,
    pub releases: ComparedReleases,
    pub services: BoundedList<PresenceChange<ServiceIdentity>>,
    pub dependencies: BoundedList<PresenceChange<Dependency>>,
    pub operations: BoundedList<PresenceChange<ServiceOperation>>,
    /// Whether some figures come from sampling weights.
    pub is_estimated: bool,
    pub suggestion: Option<String>,
}

/// The releases in a window, and what appeared or vanished in it.
///
/// # Errors
/// [`ServiceError`] if a limit is exceeded, or if nothing can be read.
pub async fn find_changes(
    reader: TenantReader<'_>,
    request: &ChangesRequest,
) -> Result<PartialResult<ChangeReport>, ServiceError> {
    let window = reader.stored_range(&request.window).await?;
    let mut timeline = ChangeTimeline::new(window.minutes.clone(), request.baseline.clone());
    let baseline = reader.stored_range(&timeline.baseline).await?;
    let resolution = match request.is_hourly {
        true => HOUR_MINUTES,
        false => window.resolution().max(baseline.resolution()),
    };
    if timeline.step < resolution {
        timeline = ChangeTimeline::with_step(window.minutes, baseline.minutes, resolution);
    }
    let mut changes = ChangeReader::new(reader, &timeline, &request.scope);
    changes.missing.merge(window.missing);
    let only: Option<Arc<str>> = request.service.as_deref().map(Arc::from);
    if request.has_only_releases {
        let releases = changes.list_releases(request).await?;
        let ChangeReader { missing, is_estimated, .. } = changes;
        let value = ChangeReport {
            releases,
            services: BoundedList::new(Vec::new(), 0),
            dependencies: BoundedList::new(Vec::new(), 0),
            operations: BoundedList::new(Vec::new(), 0),
            is_estimated,
            suggestion: None,
            timeline,
        };
        return Ok(PartialResult { value, missing });
    }
    let is_named =
        |service: &ServiceIdentity| only.as_ref().is_none_or(|only| *only == service.name);

    // Even for one service, the traffic of all tells whether it could have been seen.
    let selector = request.clone();
    let count = move |(counts, versions): &mut (ServiceCounts, VersionTable),
                      timeline: &ChangeTimeline,
                      rollup: &Rollup| {
        counts.add(timeline, rollup);
        versions.add(timeline, rollup, |service| selector.selects(service));
    };
    let (counts, versions) =
        changes.fold(version_selection(ServiceSet::All), &ServiceScope::ALL, count).await?;
    let steps = timeline.clone();
    let traffic = Arc::new(reader.compute(move || ServiceTraffic::new(&steps, counts)).await?);
    let of_calls = Arc::clone(&traffic);
    let find = move |found: &mut DependencyChanges, _: &ChangeTimeline, calls: &Rollup| {
        found.add(&of_calls, calls);
    };
    // Requests tell by which rules the calls were counted.
    let families = FamilySet::from_slice(&[SeriesFamily::Calls, SeriesFamily::Requests]);
    let calls = RollupSelection { families, ..select_counts(SeriesFamily::Calls) };
    let mut dependencies = changes.fold(calls, &request.scope, find).await?.finish(&traffic);
    dependencies.retain(|PresenceChange { subject, .. }| {
        // Peers have no namespace, so the service that uses them decides.
        let ends = [&subject.caller, &subject.service];
        let is_in_scope =
            |end: &ServiceIdentity| traffic.has_spans(end) && request.scope.contains(end);
        ends.into_iter().any(is_in_scope)
            && ends
                .into_iter()
                .any(|end| is_named(end) && (is_in_scope(end) || !traffic.has_spans(end)))
    });
    let operations = changes.find_operation_changes(only.as_ref()).await?.finish(&traffic);
    let services = traffic.changes.iter().filter(|change| request.selects(&change.subject));

    let releases = changes.compare_versions(versions).await?;
    let ChangeReader { missing, is_estimated, .. } = changes;
    let suggestion = match dependencies.is_empty()
        && !traffic.services().any(|service| request.selects(service))
    {
        true => suggest(reader, request.window.clone(), only.as_deref(), &request.scope).await?,
        false => None,
    };
    let report = ChangeReport {
        releases,
        services: BoundedList::new(services.cloned().collect(), CHANGES_MAX),
        dependencies: BoundedList::new(dependencies, CHANGES_MAX),
        operations: BoundedList::new(operations, CHANGES_MAX),
        is_estimated,
        suggestion,
        timeline,
    };
    Ok(PartialResult { value: report, missing })
}

/// The releases with which some causes may have begun, up to the minute `end`.
pub(crate) async fn releases_near(
    reader: TenantReader<'_>,
    causes: &[Cause],
    end: Minute,
    missing: &mut MissingSources,
) -> Result<Vec<ServiceRelease>, ServiceError> {
    let onsets = causes.iter().map(|cause| cause.minutes.start);
    let Some((first, last)) = onsets.clone().min().zip(onsets.max()) else { return Ok(Vec::new()) };
    let services = Vec::from_iter(causes.iter().filter_map(Cause::responsible_service).cloned());
    let window =
        first.saturating_sub(ONSET_MARGINS.0)..last.saturating_add(ONSET_MARGINS.1).min(end);
    if services.is_empty() || window.is_empty() {
        return Ok(Vec::new());
    }
    let timeline = ChangeTimeline::new(window, None);
    let scope = ServiceScope::ALL;
    let mut changes = ChangeReader::new(reader, &timeline, &scope);
    let versions = changes.count_versions(ServiceSet::Named(services), |_| true).await?;
    let (releases, _) = changes.find_releases(versions).await?;
    missing.merge(changes.missing);
    Ok(releases)
}

/// The counts of spans by version.
fn version_selection(services: ServiceSet) -> RollupSelection {
    let dimensions = Some(vec![SERVICE_VERSION.into()]);
    RollupSelection { services, dimensions, ..select_counts(SeriesFamily::Operations) }
}

/// `None` for a few services, whose releases are compared together.
fn divide_services(services: ServiceSet) -> Option<Vec<ServiceSet>> {
    let ServiceSet::Named(mut names) = services else {
        let part = |at| services.subdivide(at, PARTITIONS_GROWTH);
        return Some((0..PARTITIONS_GROWTH).map(part).collect());
    };
    if names.len() <= SERVICES_AT_ONCE {
        return None;
    }
    // Stored rollups are in this order, so each part reads only some of their chunks.
    names.sort_by_cached_key(|name| (service_hash(name), Arc::clone(name)));
    names.dedup();
    let parts = names.chunks(names.len().div_ceil(PARTITIONS_GROWTH as usize));
    Some(parts.map(|names| ServiceSet::Named(names.to_vec())).collect())
}

/// Reads what is needed for one timeline.
struct ChangeReader<'a> {
    reader: TenantReader<'a>,
    timeline: &'a ChangeTimeline,
    scope: &'a ServiceScope,
    spans: SpanVersionReader<'a>,
    is_estimated: bool,
    missing: MissingSources,
}

impl<'a> ChangeReader<'a> {
    fn new(
        reader: TenantReader<'a>,
        timeline: &'a ChangeTimeline,
        scope: &'a ServiceScope,
    ) -> ChangeReader<'a> {
        let spans = SpanVersionReader::new(reader, timeline, scope);
        ChangeReader {
            reader,
            timeline,
            scope,
            spans,
            is_estimated: false,
            missing: MissingSources::default(),
        }
    }

    /// Reads the rollups of the whole timeline, with the memory that is reserved for them.
    async fn read(
        &mut self,
        selection: RollupSelection,
        scope: &ServiceScope,
    ) -> Result<(Vec<Rollup>, Vec<MemoryReservation>), ServiceError> {
        let (mut rollups, mut reservations) = (Vec::new(), Vec::new());
        for minutes in self.timeline.ranges() {
            let selection =
                RollupSelection { minutes, step: self.timeline.step, ..selection.clone() }
                    .in_scope(scope);
            let read = self.reader.rollups(&selection).await?;
            self.missing.merge(read.missing);
            if selection.families.iter().any(|family| read.value.rollup.unattributed(family) > 0) {
                let why = "there are more services or edges than rollups keep";
                self.missing.add("overflow", "the rarest services".to_owned(), why);
            }
            if scope == self.scope {
                self.is_estimated |=
                    read.value.rollup.series().iter().any(|series| series.weight() != Some(1.0));
            }
            rollups.push(read.value.rollup);
            reservations.push(read.value.reservation);
        }
        Ok((rollups, reservations))
    }

    /// Calls `add` with the whole timeline of some of the selected services at a time: of all, if they fit
    /// into memory.
    async fn fold<T: Default + Send + 'static>(
        &mut self,
        selection: RollupSelection,
        scope: &ServiceScope,
        mut add: impl FnMut(&mut T, &ChangeTimeline, &Rollup) + Send + 'static,
    ) -> Result<T, ServiceError> {
        let (mut result, mut pending) = (T::default(), vec![(selection.services.clone(), 1)]);
        while let Some((services, parts)) = pending.pop() {
            let part = RollupSelection { services: services.clone(), ..selection.clone() };
            let (rollups, _reservations) = match Box::pin(self.read(part, scope)).await {
                Err(error) if memory_budget::is_too_large(&error) && parts < PARTITIONS_MAX => {
                    let smaller = divide_services(services).ok_or(error)?.into_iter();
                    pending.extend(smaller.map(|part| (part, parts * PARTITIONS_GROWTH)));
                    continue;
                }
                read => read?,
            };
            let timeline = self.timeline.clone();
            let work = move || {
                let mut sum = Rollup::default();
                rollups.into_iter().for_each(|rollup| sum.merge(rollup));
                add(&mut result, &timeline, &sum);
                (result, add)
            };
            (result, add) = self.reader.compute(work).await?;
        }
        Ok(result)
    }

    async fn find_operation_changes(
        &mut self,
        only: Option<&Arc<str>>,
    ) -> Result<OperationChanges, ServiceError> {
        let services =
            only.map_or(ServiceSet::All, |name| ServiceSet::Named(vec![Arc::clone(name)]));
        let counts =
            RollupSelection { services, names: true, ..select_counts(SeriesFamily::Operations) };
        let changes = self.fold(counts, self.scope, OperationChanges::add).await?;
        for service in &changes.overflowed {
            let why = "there are more names than rollups keep";
            self.missing.add("overflow", format!("the operations of {}", service.name), why);
        }
        Ok(changes)
    }

    /// Reads no more than the versions of the selected services.
    async fn list_releases(
        &mut self,
        request: &ChangesRequest,
    ) -> Result<ComparedReleases, ServiceError> {
        let services = match request.service.as_deref() {
            Some(name) => ServiceSet::Named(vec![name.into()]),
            None => Box::pin(self.screen_releases(request)).await?,
        };
        let versions = self.read_versions(request, services).await?;
        self.compare_versions(versions).await
    }

    /// The services that may have a release. Of many spans, those are found in longer steps.
    async fn screen_releases(
        &mut self,
        request: &ChangesRequest,
    ) -> Result<ServiceSet, ServiceError> {
        let ChangeTimeline { window, baseline, step } = self.timeline.clone();
        if step >= SHORT_STEP_MINUTES || !self.reader.has_many_spans(&window).await? {
            return Ok(ServiceSet::All);
        }
        let timeline = ChangeTimeline::with_step(window, baseline, SHORT_STEP_MINUTES);
        let mut coarse = ChangeReader::new(self.reader, &timeline, self.scope);
        let versions = coarse.read_versions(request, ServiceSet::All).await?;
        let (releases, versions) = coarse.find_releases(versions).await?;
        let older = Box::pin(coarse.find_older_canaries(&versions, &releases)).await?;
        self.missing.merge(coarse.missing);
        let found = releases.into_iter().chain(older);
        let names = BTreeSet::from_iter(found.map(|release| release.service.name));
        Ok(ServiceSet::Named(Vec::from_iter(names)))
    }

    async fn read_versions(
        &mut self,
        request: &ChangesRequest,
        services: ServiceSet,
    ) -> Result<VersionTable, ServiceError> {
        let selector = request.clone();
        self.count_versions(services, move |service| selector.selects(service)).await
    }

    async fn count_versions(
        &mut self,
        services: ServiceSet,
        is_selected: impl Fn(&ServiceIdentity) -> bool + Send + 'static,
    ) -> Result<VersionTable, ServiceError> {
        let count = move |table: &mut VersionTable, timeline: &ChangeTimeline, rollup: &Rollup| {
            table.add(timeline, rollup, &is_selected);
        };
        self.fold(version_selection(services), self.scope, count).await
    }

    async fn compare_versions(
        &mut self,
        versions: VersionTable,
    ) -> Result<ComparedReleases, ServiceError> {
        let window = self.timeline.window.clone();
        let (mut releases, versions) = self.find_releases(versions).await?;
        let older = Box::pin(self.find_older_canaries(&versions, &releases)).await?;
        releases.extend(older);
        let cut = releases.split_off(releases.len().min(RELEASES_MAX));
        let mut entries = self.compare_releases(releases).await?;
        entries.retain(|(release, comparison)| release.matters_in(&window, comparison.verdict));
        let others = cut.iter().filter(|of| of.matters_in(&window, ReleaseVerdict::Same)).count();
        Ok(BoundedList { total: entries.len() + others, entries })
    }

    /// The releases, and the table after spans have told the versions that rollups lack.
    async fn find_releases(
        &mut self,
        mut versions: VersionTable,
    ) -> Result<(Vec<ServiceRelease>, VersionTable), ServiceError> {
        self.spans.fill_in(&mut versions, &mut self.missing).await;
        let timeline = self.timeline.clone();
        self.reader.compute(move || (find_releases(&timeline, &versions), versions)).await
    }

    /// The canaries that began before the baseline. Only the hours before it tell which of two
    /// versions is the new one.
    async fn find_older_canaries(
        &mut self,
        versions: &VersionTable,
        known: &[ServiceRelease],
    ) -> Result<Vec<ServiceRelease>, ServiceError> {
        let ChangeTimeline { baseline, window, step } = self.timeline.clone();
        let names = find_undated_versions(self.timeline, versions, known);
        if names.is_empty() || baseline.end != window.start {
            return Ok(Vec::new());
        }
        let earlier = baseline.start.saturating_sub(CANARY_MINUTES_MAX)..baseline.end;
        let timeline = ChangeTimeline::with_step(window, earlier, step.max(HOUR_MINUTES));
        let mut longer = ChangeReader::new(self.reader, &timeline, self.scope);
        let table =
            longer.count_versions(ServiceSet::Named(Vec::from_iter(names)), |_| true).await?;
        self.missing.merge(longer.missing);
        let mut found = self.reader.compute(move || find_releases(&timeline, &table)).await?;
        found.retain(|release| {
            !known.iter().any(|of| of.service == release.service && of.version == release.version)
        });
        let continued = |release| continue_canary(self.timeline, versions, release);
        Ok(found.into_iter().filter_map(continued).collect())
    }

    /// The TraceQL filter for the requests that a version of the released service served.
    fn requests(&self, release: &ServiceRelease, version: &str) -> Option<String> {
        if !release.is_in_rollups {
            return self.spans.version_filter(release, version);
        }
        let version = match version {
            "" => lacks(&[release.attribute.field()]),
            version => equals(&release.attribute.field(), version),
        };
        let scope = release.service.scope().condition();
        Some(all_of([request_filter(release), version].into_iter().chain(scope)))
    }

    async fn compare_releases(
        &mut self,
        releases: Vec<ServiceRelease>,
    ) -> Result<Vec<(ServiceRelease, ReleaseComparison)>, ServiceError> {
        let (in_rollups, in_spans): (Vec<_>, Vec<_>) =
            releases.into_iter().partition(|release| release.is_in_rollups);
        let mut compared = Vec::new();
        for releases in in_rollups.chunks(SERVICES_AT_ONCE).map(<[ServiceRelease]>::to_vec) {
            let services = releases.iter().map(|release| Arc::clone(&release.service.name));
            let counts = version_selection(ServiceSet::Named(services.collect()));
            let selection = RollupSelection { names: true, histograms: counts.families, ..counts };
            let compare_all = move |all: &mut Vec<_>, _: &ChangeTimeline, rollup: &Rollup| {
                all.extend(releases.iter().map(|release| {
                    let [old, new] = release.compared_versions().map(|(version, minutes)| {
                        operation_stats(rollup, release, version, minutes)
                    });
                    (release.clone(), ReleaseComparison::new(old, new))
                }));
            };
            compared.extend(self.fold(selection, self.scope, compare_all).await?);
        }
        for release in in_spans {
            let comparison = self.spans.compare(&release, &mut self.missing).await;
            compared.push((release, comparison));
        }
        // A canary that is older than the baseline is only compared from there on.
        let first = self.timeline.baseline.start.min(self.timeline.window.start);
        let has_calls =
            !compared.is_empty() && Box::pin(self.has_model_calls()).await.unwrap_or(false);
        for (release, comparison) in &mut compared {
            if has_calls {
                comparison.usage =
                    Box::pin(self.compare_usage(release, false)).await.unwrap_or_else(|error| {
                        self.missing.add(
                            "cut",
                            format!("the tokens of {}", release.service.name),
                            error.message,
                        );
                        None
                    });
            }
            if comparison.usage.as_ref().is_some_and(has_more_tokens) {
                comparison.verdict = comparison.verdict.min(ReleaseVerdict::MoreTokens);
            }
            if let Some(requests) = self.requests(release, &release.version) {
                let minutes = release.minutes.start.max(first)..release.minutes.end;
                comparison.link_requests(&requests, &minutes);
            }
        }
        compared.sort_by_key(|(release, _)| std::cmp::Reverse(release.minutes.start));
        Ok(compared)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_named_services_are_divided_so_that_each_is_read_once() {
        let names = |count: usize| Vec::from_iter((0..count).map(|at| Arc::from(format!("s{at}"))));
        assert_eq!(divide_services(ServiceSet::Named(names(SERVICES_AT_ONCE))), None);
        for all in [ServiceSet::Named([names(501), names(9)].concat()), ServiceSet::All] {
            let parts = divide_services(all).unwrap();
            assert_eq!(parts.len(), PARTITIONS_GROWTH as usize);
            for name in names(501) {
                assert_eq!(parts.iter().filter(|part| part.contains(&name)).count(), 1);
            }
        }
    }
}
