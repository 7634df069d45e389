//! Diagnoses an SLO by its own counts. It may call any request bad, such as a declined order with the
//! status 200, of which rollups know nothing.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use clew_block::StepGrid;
use clew_coordinator::{MissingSources, PartialResult};
use clew_diagnose::{
    Diagnosis, DiagnosisInput, DiagnosisQuery, FailureRule, SegmentRollup, Symptom, TimeSegment,
    diagnose,
};
use clew_model::otlp::round_count;
use clew_model::time::HOUR_MINUTES;
use clew_rollup::{
    Dimensions, Minute, RequestClass, RequestKind, Rollup, RollupSeries, ServiceIdentity,
    ServiceScope, ServiceSet,
};
use clew_runtime::ServiceError;
use clew_slo::Slo;
use clew_traceql::conditions::SERVICE_FIELD;
use futures::FutureExt;

use super::evidence::{EvidenceSampleSize, count};
use super::rollups::STEPS_MAX;
use crate::minutes::to_nanos;
use crate::reader::TenantReader;
use crate::span_counts::{count_in_steps, string_label};

/// Finds the services in which the share of bad requests has risen, and since when.
pub(super) async fn diagnose_counts(
    reader: TenantReader<'_>,
    slo: &Slo,
    query: &DiagnosisQuery,
) -> Result<PartialResult<Diagnosis>, ServiceError> {
    let deadline = reader.monotonic() + reader.timeout() / 2;
    let [_, total] = slo.conditions();
    let rule = FailureRule { slo: slo.name.clone(), total, bad: slo.bad_condition() };
    let Range { start, end } = query.window;
    let ranges = match query.baseline.clone() {
        Some(baseline) => vec![baseline, start..end],
        None => Vec::from_iter(Some(start.saturating_sub(HOUR_MINUTES)..end)),
    };
    let (mut input, mut missing) = (DiagnosisInput::default(), MissingSources::default());
    for minutes in ranges {
        let segment = TimeSegment::covering(minutes, STEPS_MAX);
        let rollup = count_requests(reader, &rule, &query.scope, &segment, &mut missing).await?;
        input.totals.push(SegmentRollup { segment, rollup });
    }
    let query = DiagnosisQuery { about: Some(Symptom::Errors), service: None, ..query.clone() };
    let mut value = reader.compute(move || diagnose(&input, &query, &ServiceSet::All)).await?;
    for mut cause in std::mem::take(&mut value.causes) {
        cause.found.query = slo.bad_filter();
        cause.rule = Some(rule.clone());
        value.causes.push(count(reader, cause, EvidenceSampleSize::FULL, deadline).boxed().await);
    }
    Ok(PartialResult { value, missing })
}

/// A rollup in which each request of the SLO is a visit, and the bad ones have failed.
async fn count_requests(
    reader: TenantReader<'_>,
    rule: &FailureRule,
    scope: &ServiceScope,
    segment: &TimeSegment,
    missing: &mut MissingSources,
) -> Result<Rollup, ServiceError> {
    let all = count_spans(reader, &rule.total, scope, segment, missing).await?;
    let bad = count_spans(reader, &rule.bad, scope, segment, missing).await?;
    let mut rollup = Rollup::default();
    for (key @ (name, minute), count) in &all {
        let service = ServiceIdentity {
            name: Arc::clone(name),
            namespace: scope.namespace.clone().unwrap_or_default(),
            environment: scope.environment.clone().unwrap_or_default(),
        };
        let (operation, dimensions) = (Arc::<str>::default(), Dimensions::default());
        let kind = RequestKind::User;
        let class =
            RequestClass { service: service.clone(), operation: Arc::clone(&operation), kind };
        let request =
            RollupSeries::Request { class: class.clone(), dimensions: dimensions.clone() };
        for series in [request, RollupSeries::Own { class, service, operation, dimensions }] {
            let stats = rollup.stats_mut(*minute, &series);
            // More spans may have arrived between the two counts.
            (stats.count, stats.errors) = (*count, *bad.get(key).unwrap_or(&0).min(count));
        }
    }
    Ok(rollup)
}

/// The spans that meet a condition, by service and by the first minute of their step.
async fn count_spans(
    reader: TenantReader<'_>,
    condition: &str,
    scope: &ServiceScope,
    TimeSegment { minutes, step }: &TimeSegment,
    missing: &mut MissingSources,
) -> Result<BTreeMap<(Arc<str>, Minute), u64>, ServiceError> {
    // Of a segment that is longer than a query may be, the last steps are counted.
    let longest = u32::try_from(reader.limits().metrics_range_max.0.as_secs() / 60).ok();
    let steps_max =
        longest.filter(|longest| *longest > 0).map_or(u32::MAX, |of| (of / step).max(1));
    let end = minutes.end.div_ceil(*step);
    let steps = end.saturating_sub(minutes.start / step).min(steps_max);
    let first = (end - steps) * step;
    let mut counts = BTreeMap::new();
    let Some(grid) = StepGrid::new(to_nanos(first), to_nanos(*step), steps) else {
        return Ok(counts);
    };
    let scope = scope.condition().map(|scope| format!(" && {scope}")).unwrap_or_default();
    let query = format!("{{ ({condition}){scope} }}");
    let counted = count_in_steps(reader, &query, Some(SERVICE_FIELD), grid).await?;
    missing.merge(counted.missing);
    for series in &counted.value {
        let name = Arc::<str>::from(string_label(series, SERVICE_FIELD).unwrap_or_default());
        let firsts = (first..).step_by(*step as usize);
        for (minute, count) in firsts.zip(&series.values).filter(|(_, count)| **count >= 1.0) {
            *counts.entry((Arc::clone(&name), minute)).or_default() += round_count(*count);
        }
    }
    Ok(counts)
}
