//! Reads the versions that rollups lack, such as image tags, with TraceQL metrics queries. If one
//! of these fails, the response is partial.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use clew_block::StepGrid;
use clew_coordinator::request::metrics::{MetricsRequest, MetricsSampling};
use clew_coordinator::{MetricsOutput, MissingSources};
use clew_diagnose::changes::{
    ChangeTimeline, DurationDistribution, OperationStats, ReleaseComparison, RequestCounts,
    RequestStats, ServiceRelease, StepCounts, VersionTable, VersionTraffic,
};
use clew_model::ErrorKind;
use clew_model::otlp::round_count;
use clew_model::semconv::{VERSION_ATTRIBUTES, VersionAttribute};
use clew_rollup::{Minute, ServiceIdentity, ServiceScope};
use clew_runtime::ServiceError;
use clew_traceql::Static;
use clew_traceql::ast::QueryBody;
use clew_traceql::conditions::{
    ENTRY_SPANS, NAMESPACE_FIELD, SERVICE_FIELD, all_of, any_of, environment_fields, equals,
    service_equals,
};
use clew_traceql::series::StepSeries;

use crate::minutes::to_nanos;
use crate::reader::TenantReader;
use crate::span_counts::label;

/// With more services, a query counts all of them instead of naming each.
const NAMED_SERVICES_MAX: usize = 50;

const SERIES_MAX: u32 = 100_000;

/// Number of evenly spaced quantiles that stand for a distribution of durations.
const QUANTILES: u32 = 100;

/// An estimate may be this many standard deviations from the true count.
const DEVIATIONS_MAX: f64 = 4.0;

/// What a query counts where sampling has removed spans.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum CountingMode {
    /// Each stored span once.
    Stored,
    /// The stored spans with their weights.
    Weighted,
    /// All spans, if rollups have the answer.
    Rollups,
}

pub(super) struct SpanVersionReader<'a> {
    reader: TenantReader<'a>,
    timeline: &'a ChangeTimeline,
    scope: &'a ServiceScope,
    /// The TraceQL conditions that find the spans of a version of a service.
    conditions: BTreeMap<(ServiceIdentity, Arc<str>), BTreeSet<String>>,
}

impl<'a> SpanVersionReader<'a> {
    pub(super) const fn new(
        reader: TenantReader<'a>,
        timeline: &'a ChangeTimeline,
        scope: &'a ServiceScope,
    ) -> SpanVersionReader<'a> {
        SpanVersionReader { reader, timeline, scope, conditions: BTreeMap::new() }
    }

    /// Tries one attribute after the other for the services that still have no version.
    pub(super) async fn fill_in(&mut self, table: &mut VersionTable, missing: &mut MissingSources) {
        for &attribute in VERSION_ATTRIBUTES {
            let services = table.services_to_read(attribute);
            if services.is_empty() {
                continue;
            }
            match self.count_versions(attribute, &services, table.may_have_weights(), missing).await
            {
                Ok(found) => table.fill_in(found),
                Err(error) => {
                    let source = format!("the versions in {}", attribute.name());
                    missing.add("versions", source, error.to_string());
                }
            }
        }
    }

    async fn count_versions(
        &mut self,
        attribute: VersionAttribute,
        services: &BTreeSet<Arc<str>>,
        may_have_weights: bool,
        missing: &mut MissingSources,
    ) -> Result<BTreeMap<ServiceIdentity, VersionTraffic>, ServiceError> {
        let field = attribute.field();
        let named = (services.len() <= NAMED_SERVICES_MAX)
            .then(|| any_of(services.iter().map(|name| service_equals(name))));
        let filter = all_of(
            [Some(format!("{field} != nil")), named, self.scope.condition()].into_iter().flatten(),
        );
        let groups = format!(
            "{SERVICE_FIELD}, {NAMESPACE_FIELD}, {field}, {}",
            environment_fields().join(", ")
        );
        let mut found = BTreeMap::new();
        // A query cannot group by yet another field, so requests are counted by one of their own.
        for (kinds, are_entry_spans) in [("true", false), (ENTRY_SPANS, true)] {
            let query = format!("{{ {filter} && {kinds} }} | count_over_time() by ({groups})");
            for minutes in self.timeline.ranges() {
                for (series, weight) in
                    self.count_steps(&query, &minutes, may_have_weights, missing).await?
                {
                    let service = service_of(&series);
                    let Some(value) =
                        label(&series, &field).filter(|_| services.contains(&service.name))
                    else {
                        continue;
                    };
                    let Some(version) = self.record_version(attribute, &service, value) else {
                        continue;
                    };
                    let starts = minutes.clone().step_by(self.timeline.step as usize);
                    let counted = starts.zip(&series.values).filter(|(_, count)| **count >= 1.0);
                    let counts: StepCounts = counted
                        .filter_map(|(at, count)| {
                            Some((self.timeline.step_at(at)?, round_count(*count)))
                        })
                        .collect();
                    let traffic = found
                        .entry(service)
                        .or_insert_with(|| VersionTraffic::new(attribute, false));
                    traffic.add(&version, are_entry_spans, counts, weight);
                }
            }
            if found.is_empty() {
                break;
            }
        }
        Ok(found)
    }

    /// The series of a count in the steps of the timeline, each with the mean weight that its values lack.
    async fn count_steps(
        &self,
        query: &str,
        minutes: &Range<Minute>,
        may_have_weights: bool,
        missing: &mut MissingSources,
    ) -> Result<Vec<(StepSeries, f64)>, ServiceError> {
        let step = self.timeline.step;
        let sum =
            |series: &StepSeries| series.values.iter().filter(|count| !count.is_nan()).sum::<f64>();
        let mut output = self.run(query, minutes, step, CountingMode::Stored, missing).await?;
        let mut weighted_sums = BTreeMap::new();
        // Without weights, thinned steps seem too quiet for the absence of a version to mean anything.
        if output.coverage.thinned.is_known() {
            output = self.run(query, minutes, step, CountingMode::Weighted, missing).await?;
        } else if may_have_weights && !output.series.is_empty() {
            let weighted = self.run(query, minutes, step, CountingMode::Weighted, missing).await?;
            weighted_sums
                .extend(weighted.series.iter().map(|series| (series.labels.clone(), sum(series))));
        }
        output.coverage.report(missing);
        let with_weight = |series: StepSeries| {
            let weight = weighted_sums
                .get(&series.labels)
                .map_or(1.0, |weighted| weighted / sum(&series).max(1.0));
            (series, weight)
        };
        Ok(output.series.into_iter().map(with_weight).collect())
    }

    /// The version in a value of an attribute. The condition for its spans is kept for the comparison.
    fn record_version(
        &mut self,
        attribute: VersionAttribute,
        service: &ServiceIdentity,
        value: &Static,
    ) -> Option<Arc<str>> {
        let elements = match value {
            Static::Array(elements) => elements.iter().map(text).collect(),
            other => vec![text(other)],
        };
        let (field, version) = (attribute.field(), attribute.parse_version(&elements)?);
        let condition = match value {
            Static::Array(_) => equals(&field, version),
            other => format!("{field} = {other}"),
        };
        self.conditions.entry((service.clone(), version.into())).or_default().insert(condition);
        Some(version.into())
    }

    /// Compares the versions of a release that [`SpanVersionReader::fill_in`] found.
    pub(super) async fn compare(
        &self,
        release: &ServiceRelease,
        missing: &mut MissingSources,
    ) -> ReleaseComparison {
        let mut sides = [OperationStats::new(), OperationStats::new()];
        for (side, (version, minutes)) in sides.iter_mut().zip(release.compared_versions()) {
            match self.operation_stats(release, version, minutes, missing).await {
                Ok(stats) => *side = stats,
                Err(error) => {
                    let source = format!("the requests of {} {version}", release.service.name);
                    missing.add("versions", source, error.to_string());
                }
            }
        }
        let [old, new] = sides;
        ReleaseComparison::new(old, new)
    }

    async fn operation_stats(
        &self,
        release: &ServiceRelease,
        version: &str,
        minutes: &Range<Minute>,
        missing: &mut MissingSources,
    ) -> Result<OperationStats, ServiceError> {
        let mut stats = OperationStats::new();
        let Some(filter) = self.version_filter(release, version) else { return Ok(stats) };
        let whole = minutes.end - minutes.start;
        let query = format!("{{ {filter} }} | count_over_time() by (name, status)");
        let stored = self.run(&query, minutes, whole, CountingMode::Stored, missing).await?;
        // Rules keep failed and slow requests more often than others, which only weights make up for.
        let is_thinned = stored.coverage.thinned.is_known();
        let is_sample = is_thinned || release.is_weighted;
        let mode = if is_sample { CountingMode::Weighted } else { CountingMode::Stored };
        let stored = request_counts(&stored);
        let counts = match is_sample {
            true => request_counts(&self.run(&query, minutes, whole, mode, missing).await?),
            false => stored.clone(),
        };
        for (name, RequestCounts { successes, errors }) in counts {
            let sample = is_sample.then(|| stored.get(&name).copied().unwrap_or_default());
            let requests = successes + errors;
            stats.insert(name, RequestStats { requests, errors, sample, ..Default::default() });
        }
        let query = format!("{{ {filter} }} | quantile_over_time(duration, 0.5, 0.99) by (name)");
        for (name, seconds, series) in
            by_name(&self.run(&query, minutes, whole, mode, missing).await?)
        {
            let stats = stats.entry(name).or_default();
            let is_median = label(series, "p") == Some(&Static::Float(0.5));
            *(if is_median { &mut stats.p50_ms } else { &mut stats.p99_ms }) = Some(seconds * 1e3);
        }
        let grid = (0..QUANTILES).map(|at| (f64::from(at) + 0.5) / f64::from(QUANTILES));
        let grid = Vec::from_iter(grid.map(|quantile| quantile.to_string())).join(", ");
        let query = format!(
            "{{ {filter} && status != error }} | quantile_over_time(duration, {grid}) by (name)"
        );
        let mut durations: BTreeMap<Arc<str>, Vec<f64>> = BTreeMap::new();
        for (name, seconds, _) in by_name(&self.run(&query, minutes, whole, mode, missing).await?) {
            durations.entry(name).or_default().push(seconds * 1e3);
        }
        for (name, mut ms) in durations {
            let stats = stats.entry(Arc::clone(&name)).or_default();
            if let Some(policy) = self.reader.sampling_policy() {
                let endpoint = (&*release.service.name, &*name);
                let weight = |ms: f64| {
                    policy.success_weight(endpoint, round_count(ms * 1e6), minutes.clone())
                };
                weigh_successes(stats, &mut ms, weight);
            }
            let observed =
                stats.sample.map_or(stats.requests - stats.errors, |sample| sample.successes);
            stats.successes = DurationDistribution::from_quantiles(ms, observed);
        }
        if is_thinned {
            self.discard_biased_samples(release, minutes, &mut stats, missing).await?;
        }
        Ok(stats)
    }

    /// No weight stands for the traces that `keep none` removes. So a sample only supports a verdict if
    /// the weights of its operation, in all versions, add up to what rollups have counted.
    async fn discard_biased_samples(
        &self,
        release: &ServiceRelease,
        minutes: &Range<Minute>,
        stats: &mut OperationStats,
        missing: &mut MissingSources,
    ) -> Result<(), ServiceError> {
        let query =
            format!("{{ {} }} | count_over_time() by (name, status)", request_filter(release));
        let whole = minutes.end - minutes.start;
        let exact = self.run(&query, minutes, whole, CountingMode::Rollups, missing).await?;
        let is_exact = !exact.coverage.thinned.is_known();
        let estimated = self.run(&query, minutes, whole, CountingMode::Weighted, missing).await?;
        let [exact, estimated] = [&exact, &estimated].map(request_counts);
        for (name, stats) in stats {
            let Some(sample) = &mut stats.sample else { continue };
            let weight = stats.requests as f64 / (sample.successes + sample.errors).max(1) as f64;
            let is_close = |exact: u64, estimate: u64| {
                exact.abs_diff(estimate) as f64 <= DEVIATIONS_MAX * (exact as f64 * weight).sqrt()
            };
            let agrees =
                exact.get(name).zip(estimated.get(name)).is_some_and(|(exact, estimated)| {
                    is_close(exact.successes, estimated.successes)
                        && is_close(exact.errors, estimated.errors)
                });
            if !(is_exact && agrees) {
                *sample = RequestCounts::default();
            }
        }
        Ok(())
    }

    /// The condition for the requests that a version of the released service handled.
    pub(super) fn version_filter(&self, release: &ServiceRelease, version: &str) -> Option<String> {
        let versions = self.conditions.get(&(release.service.clone(), version.into()))?;
        let versions = any_of(versions.iter().cloned());
        Some(all_of(
            [request_filter(release), versions]
                .into_iter()
                .chain(release.service.scope().condition()),
        ))
    }

    /// Runs a query in steps of so many minutes.
    async fn run(
        &self,
        query: &str,
        minutes: &Range<Minute>,
        step: u32,
        mode: CountingMode,
        missing: &mut MissingSources,
    ) -> Result<MetricsOutput, ServiceError> {
        let invalid = |message: String| ServiceError::new(ErrorKind::Invalid, "request", message);
        let parsed = clew_traceql::parse(query);
        let parsed = parsed.map_err(|error| invalid(error.to_string()))?;
        let steps = (minutes.end - minutes.start).div_ceil(step.max(1));
        let grid = StepGrid::new(to_nanos(minutes.start), to_nanos(step), steps);
        let (QueryBody::Metrics(expr), Some(grid)) = (parsed.body, grid) else {
            return Err(invalid("there is no time to count spans in".to_owned()));
        };
        let request = MetricsRequest {
            expr,
            grid,
            window: grid.step(),
            exemplars: 0,
            series: 0,
            series_max: SERIES_MAX,
            as_stored: mode == CountingMode::Stored,
            without_rollups: mode != CountingMode::Rollups,
            sampling: MetricsSampling::Never,
        };
        let result = self.reader.metrics(&request).await?;
        missing.merge(result.missing);
        Ok(result.value)
    }
}

/// Gives the successful requests of an operation the `weight` that a tail sampler did not record for their
/// duration. `ms` has their durations at evenly spaced quantiles, before and after.
fn weigh_successes(stats: &mut RequestStats, ms: &mut Vec<f64>, weight: impl Fn(f64) -> f64) {
    ms.sort_by(f64::total_cmp);
    let (mut total, mut ranks) = (0.0, Vec::new());
    for ms in ms.iter() {
        total += weight(*ms);
        ranks.push((total, *ms));
    }
    let points = ms.len() as f64;
    if total <= points {
        return;
    }
    let (successes, errors) = (stats.requests - stats.errors, stats.errors);
    stats.sample.get_or_insert(RequestCounts { successes, errors });
    stats.requests = errors + round_count(successes as f64 * total / points);
    let quantile =
        |share: f64| ranks.iter().find(|(rank, _)| *rank >= share * total).map(|of| of.1);
    (stats.p50_ms, stats.p99_ms) = (quantile(0.5), quantile(0.99));
    *ms = Vec::from_iter((0..ms.len()).filter_map(|at| quantile((at as f64 + 0.5) / points)));
}

/// The condition for the requests of the released service, in all versions and scopes. Rollups
/// could not answer one for an absent namespace.
pub(super) fn request_filter(release: &ServiceRelease) -> String {
    let service = service_equals(&release.service.name);
    if release.has_entry_spans { format!("{service} && {ENTRY_SPANS}") } else { service }
}

fn service_of(series: &StepSeries) -> ServiceIdentity {
    ServiceIdentity {
        name: label_text(series, SERVICE_FIELD).unwrap_or_default(),
        namespace: label_text(series, NAMESPACE_FIELD).unwrap_or_default(),
        environment: environment_fields()
            .iter()
            .find_map(|name| label_text(series, name))
            .unwrap_or_default(),
    }
}

/// The result of a count by name and status.
fn request_counts(output: &MetricsOutput) -> BTreeMap<Arc<str>, RequestCounts> {
    let mut all: BTreeMap<Arc<str>, RequestCounts> = BTreeMap::new();
    for (name, count, series) in by_name(output) {
        let counts = all.entry(name).or_default();
        match label_text(series, "status").as_deref() {
            Some("error") => counts.errors += round_count(count),
            _ => counts.successes += round_count(count),
        }
    }
    all
}

/// The span name and the value of each series of a query with one step.
fn by_name(output: &MetricsOutput) -> impl Iterator<Item = (Arc<str>, f64, &StepSeries)> {
    output.series.iter().filter_map(|series| {
        let value = *series.values.first().filter(|value| !value.is_nan())?;
        Some((label_text(series, "name").unwrap_or_default(), value, series))
    })
}

fn label_text(series: &StepSeries, name: &str) -> Option<Arc<str>> {
    label(series, name).map(text)
}

/// A value without the quotes of strings.
fn text(value: &Static) -> Arc<str> {
    match value {
        Static::String(text) => Arc::clone(text),
        other => other.to_string().into(),
    }
}
