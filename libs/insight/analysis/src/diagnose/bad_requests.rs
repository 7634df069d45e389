//! Diagnoses the requests that miss an SLO. Their service may have other faults at the same time, so
//! a cause only counts if the traces of these requests have it.

use std::cmp::Reverse;
use std::ops::Range;

use clew_api::diagnose::CauseReport;
use clew_coordinator::{MissingSources, PartialResult};
use clew_diagnose::{Diagnosis, DiagnosisQuery, Symptom, candidate_query};
use clew_model::{TimeRange, TraceId, UnixNanos};
use clew_proto::tempopb::TraceSearchMetadata;
use clew_rollup::{Minute, ServiceScope, ServiceSet};
use clew_runtime::ServiceError;
use clew_slo::Slo;
use futures::FutureExt;

use super::bad_counts::diagnose_counts;
use super::{DiagnoseRequest, run_diagnosis};
use crate::minutes::time_range;
use crate::reader::TenantReader;
use crate::requests::trace_search;

/// Maximum number of traces in a sample.
const TRACES_MAX: u32 = 200;

/// By this age, most traces have arrived with all their spans.
const SETTLED_NANOS: u64 = 15_000_000_000;

/// While a cause lasts, at least one in this many traces of bad requests must have it.
const TRACES_PER_MATCH_MAX: usize = 10;

/// The newest traces with requests that miss an SLO.
#[derive(Debug, Default)]
pub struct BadRequestSample {
    /// The best examples first.
    pub trace_ids: Vec<String>,
    /// In how many of them the request has failed.
    pub failed: usize,
    /// What most of them suffer from.
    pub symptom: Option<Symptom>,
    missing: MissingSources,
}

impl BadRequestSample {
    pub async fn read(
        reader: TenantReader<'_>,
        slo: &Slo,
        minutes: &Range<Minute>,
    ) -> Result<BadRequestSample, ServiceError> {
        let mut missing = MissingSources::default();
        let (failed, slow) =
            partition_bad_traces(reader, slo, slo.failed_filter(), minutes, &mut missing).await?;
        let count = failed.len();
        let (symptom, trace_ids) = match count >= slow.len() {
            true => (Symptom::Errors, [failed, slow].concat()),
            false => (Symptom::Latency, [slow, failed].concat()),
        };
        let symptom = (!trace_ids.is_empty()).then_some(symptom);
        Ok(BadRequestSample { trace_ids, failed: count, symptom, missing })
    }

    /// Finds the causes, and moves the traces that have the first one to the front of the sample.
    ///
    /// The rollups of the SLO's service come first, because they are exact even for a rare fault. If
    /// their causes miss most bad requests, all services are asked, and then a sample of the SLO's own
    /// requests, among which the fault is not lost. Last, the SLO's own counts say where and since when
    /// it is missed.
    pub async fn diagnose(
        &mut self,
        reader: TenantReader<'_>,
        slo: &Slo,
        query: DiagnosisQuery,
    ) -> Result<PartialResult<Diagnosis>, ServiceError> {
        let service = match slo.indicator().services() {
            ServiceSet::Named(names) if names.len() == 1 => Some(names[0].to_string()),
            _ => None,
        };
        let own = slo.total.scope();
        let scope = ServiceScope {
            environment: own.environment.or(query.scope.environment),
            namespace: own.namespace.or(query.scope.namespace),
        };
        let is_asked = query.about.is_some();
        let query = DiagnosisQuery { about: query.about.or(self.symptom), service, scope, ..query };
        let mut request = DiagnoseRequest { query, filter: None };
        let (from_rollups, covered) = self.find_own_causes(reader, slo, &request).await?;
        if !from_rollups.value.causes.is_empty() && 2 * covered >= self.trace_ids.len() {
            return Ok(from_rollups);
        }
        // Most bad requests have another cause, which may be of another symptom.
        let symptom = request.query.about.take().filter(|_| is_asked);
        (request.query.about, request.query.service) = (symptom, None);
        let mut best = (from_rollups, covered);
        for filter in [None, Some(slo.total.text().to_owned())] {
            if best.0.value.causes.is_empty() || 2 * best.1 < self.trace_ids.len() {
                let about = if filter.is_some() { symptom.or(self.symptom) } else { symptom };
                (request.query.about, request.filter) = (about, filter);
                let found = self.find_own_causes(reader, slo, &request).await?;
                if best.0.value.causes.is_empty() || found.1 > best.1 {
                    best = found;
                }
            }
        }
        if !self.trace_ids.is_empty() && (best.0.value.causes.is_empty() || best.1 == 0) {
            let mut counted = diagnose_counts(reader, slo, &request.query).boxed().await?;
            // Without a cause, it still has the share of bad requests, where rollups have none.
            let has_better_figure =
                best.0.value.causes.is_empty() && self.symptom == Some(Symptom::Errors);
            if !counted.value.causes.is_empty() || has_better_figure {
                let examples =
                    self.trace_ids.iter().filter_map(|id| TraceId::parse_padded(id).ok());
                for cause in counted.value.causes.iter_mut().take(1) {
                    cause.found.slow_traces = examples.clone().take(3).collect();
                }
                counted.missing.merge(self.missing.clone());
                return Ok(counted);
            }
        }
        Ok(best.0)
    }

    /// The diagnosis, and how many traces of the sample have its first cause.
    async fn find_own_causes(
        &mut self,
        reader: TenantReader<'_>,
        slo: &Slo,
        request: &DiagnoseRequest,
    ) -> Result<(PartialResult<Diagnosis>, usize), ServiceError> {
        let PartialResult { mut value, mut missing } =
            run_diagnosis(reader, request).boxed().await?;
        missing.merge(self.missing.clone());
        let mut own = Vec::new();
        for cause in std::mem::take(&mut value.causes) {
            let affected = match cause.found.query.as_str() {
                "" => candidate_query(&cause),
                query => query.to_owned(),
            };
            let traces = traces_with_cause(reader, slo, &affected, &cause.minutes, &mut missing);
            let traces = traces.await?.unwrap_or_default();
            own.extend((!traces.is_empty()).then_some((cause, traces)));
        }
        // The sample has the newest bad requests, and each cause as many of its own minutes.
        let in_sample =
            |traces: &[String]| traces.iter().filter(|id| self.trace_ids.contains(id)).count();
        own.sort_by_cached_key(|(cause, traces)| {
            Reverse((in_sample(traces), !cause.is_over, traces.len()))
        });
        let covered = own.first().map_or(0, |(_, traces)| in_sample(traces));
        if let Some((_, traces)) = own.first() {
            self.trace_ids.sort_by_key(|id| !traces.contains(id));
        }
        // It divides the change of all requests, and not of those that the SLO counts.
        value.changed.breakdown = None;
        value.causes = own.into_iter().map(|(cause, _)| cause).collect();
        let explained = value.causes.iter().fold(0.0, |sum, cause| sum + cause.exclusive_share);
        value.explained = value.explained.min(explained);
        Ok((PartialResult { value, missing }, covered))
    }
}

/// Whether traces show that the bad requests of an SLO have nothing to do with these causes.
pub async fn are_unrelated(
    reader: TenantReader<'_>,
    slo: &Slo,
    causes: &[CauseReport],
    minutes: &Range<Minute>,
) -> Result<bool, ServiceError> {
    let missing = &mut MissingSources::default();
    for CauseReport { kind, query, .. } in causes {
        // Calls that are missing leave no spans to find.
        if query.is_empty()
            || kind.symptom() == Symptom::Traffic
            || traces_with_cause(reader, slo, query, minutes, missing).await?.is_some()
        {
            return Ok(false);
        }
    }
    Ok(!causes.is_empty() && missing.is_empty())
}

/// Those of the newest traces of bad requests that have the `affected` spans of a cause. `None` if
/// too many lack them.
async fn traces_with_cause(
    reader: TenantReader<'_>,
    slo: &Slo,
    affected: &str,
    minutes: &Range<Minute>,
    missing: &mut MissingSources,
) -> Result<Option<Vec<String>>, ServiceError> {
    let both = format!("({}) && ({affected})", slo.bad_filter());
    let (with, without) = partition_bad_traces(reader, slo, both, minutes, missing).await?;
    Ok((with.len() * TRACES_PER_MATCH_MAX >= with.len() + without.len()).then_some(with))
}

/// The IDs of the newest traces of bad requests, the slowest first: those that the narrower query
/// `subset` finds, too, and the others.
async fn partition_bad_traces(
    reader: TenantReader<'_>,
    slo: &Slo,
    subset: String,
    minutes: &Range<Minute>,
    missing: &mut MissingSources,
) -> Result<(Vec<String>, Vec<String>), ServiceError> {
    let whole = time_range(minutes);
    // Traces that arrive between the two searches would displace those of the first from the second.
    // So the last seconds are left out if there are enough traces without them.
    let settled = UnixNanos(reader.now().0.saturating_sub(SETTLED_NANOS));
    let mut range = TimeRange { end: whole.end.min(settled.max(whole.start)), ..whole };
    let mut all = search(reader, slo.bad_filter(), range, missing).await?;
    if all.len() < TRACES_MAX as usize && range.end < whole.end {
        range = whole;
        all = search(reader, slo.bad_filter(), range, missing).await?;
    }
    let subset = search(reader, subset, range, missing).await?;
    all.sort_by_key(|trace| Reverse(trace.duration_ms));
    let ids = all.into_iter().map(|trace| trace.trace_id);
    Ok(ids.partition(|id| subset.iter().any(|trace| trace.trace_id == *id)))
}

async fn search(
    reader: TenantReader<'_>,
    query: String,
    range: TimeRange,
    missing: &mut MissingSources,
) -> Result<Vec<TraceSearchMetadata>, ServiceError> {
    let found = reader.search(&trace_search(&query, range, TRACES_MAX)).boxed().await?;
    missing.merge(found.missing);
    Ok(found.value.response.traces)
}
