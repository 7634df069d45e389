//! Counts failures by reading their traces: under a TraceQL filter, and in data from before rollups
//! counted them.
//!
//! Beyond a limit, traces are sampled. Services with many failed spans are sampled apart from
//! the others, so that a flood in one service does not hide a rare failure in another.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use clew_block::StepGrid;
use clew_coordinator::queries::export::{ExportBatch, ExportStep};
use clew_coordinator::request::SearchRequest;
use clew_diagnose::errors::{ErrorGrouper, ErrorPeriod, FailureCount};
use clew_engine::{CountedFailure, count_failures};
use clew_model::otlp::view::status;
use clew_model::{TimeInterval, Trace};
use clew_rollup::{Minute, RollupOptions, RollupSelection, RollupSeries, SeriesFamily};
use clew_runtime::ServiceError;
use clew_traceql::{CompareOp, FieldExpr, FieldRef, Intrinsic, SpanStatus, Static};

use super::ErrorScan;
use super::filters::{SamplingStratum, stratum_filter, within_traces};
use crate::minutes::{time_range, to_nanos};
use crate::requests::select_counts;

/// Maximum number of traces that are read for one tenant, period and stratum.
const TRACES_MAX: usize = 20_000;

/// Maximum number of services that are sampled apart from the others. A filter lists them.
const NOISY_SERVICES_MAX: usize = 50;

impl ErrorScan<'_> {
    /// Marks the response if failures of a period are no longer stored.
    pub(super) async fn report_removed_failures(
        &mut self,
        minutes: &Range<Minute>,
    ) -> Result<(), ServiceError> {
        let range = time_range(minutes);
        let mut coverage = self.reader.span_coverage(range, &mut self.missing).await?;
        if coverage.thinned.is_known() {
            match self.are_all_failures_stored(minutes).await? {
                true => coverage.thinned = TimeInterval::default(),
                false => self.sampled.push(SamplingStratum::AllBut(Arc::default())),
            }
        }
        coverage.report(&mut self.missing);
        Ok(())
    }

    /// Most sampling rules keep all failures. Then as many are stored as rollups have counted.
    async fn are_all_failures_stored(
        &mut self,
        minutes: &Range<Minute>,
    ) -> Result<bool, ServiceError> {
        let (start, length) = (to_nanos(minutes.start), to_nanos(minutes.end - minutes.start));
        let Some(grid) = StepGrid::new(start, length, 1) else { return Ok(false) };
        let counted: u64 = self.failed_spans_by_service(minutes).await?.values().sum();
        let status = FieldRef::intrinsic(Intrinsic::Status);
        let failed = FieldExpr::compare(status, CompareOp::Eq, Static::Status(SpanStatus::Error));
        let stored = self.reader.count_spans(failed, grid, &mut self.missing).await?;
        Ok(stored >= counted as f64)
    }

    async fn failed_spans_by_service(
        &mut self,
        minutes: &Range<Minute>,
    ) -> Result<BTreeMap<String, u64>, ServiceError> {
        let selection =
            RollupSelection { minutes: minutes.clone(), ..select_counts(SeriesFamily::Operations) };
        let read = self.reader.rollups(&selection).await?;
        self.missing.merge(read.missing);
        let mut failed = BTreeMap::new();
        for (series, stats) in read.value.rollup.minutes().flat_map(|(_, cells)| cells) {
            if let RollupSeries::Operation { service, status: code, .. } = series
                && i32::from(*code) == status::ERROR
            {
                *failed.entry(service.name.to_string()).or_default() += stats.count;
            }
        }
        Ok(failed)
    }

    pub(super) async fn count_traces(
        &mut self,
        mut grouper: ErrorGrouper,
        period: ErrorPeriod,
        minutes: &Range<Minute>,
    ) -> Result<ErrorGrouper, ServiceError> {
        let strata = match &self.request.service {
            Some(service) => vec![SamplingStratum::Only(Arc::new([service.clone()].into()))],
            None => match Arc::new(noisy_services(&self.failed_spans_by_service(minutes).await?)) {
                noisy if noisy.is_empty() => vec![SamplingStratum::AllBut(noisy)],
                noisy => {
                    vec![SamplingStratum::AllBut(Arc::clone(&noisy)), SamplingStratum::Only(noisy)]
                }
            },
        };
        for stratum in strata {
            grouper = self.count_stratum(grouper, period, minutes, stratum).await?;
        }
        Ok(grouper)
    }

    async fn count_stratum(
        &mut self,
        mut grouper: ErrorGrouper,
        period: ErrorPeriod,
        minutes: &Range<Minute>,
        stratum: SamplingStratum,
    ) -> Result<ErrorGrouper, ServiceError> {
        let name = if period == ErrorPeriod::Window { "the window" } else { "the baseline" };
        let query = within_traces(
            stratum_filter(&stratum, &self.request.scope),
            self.request.query.as_deref(),
        );
        let search = SearchRequest {
            query: query.into(),
            range: Some(time_range(minutes)),
            ..SearchRequest::default()
        };
        let mut cursor = self.reader.start_sample(&search, TRACES_MAX)?;
        let (mut one_in, mut is_complete) = (1, true);
        loop {
            if self.is_late() {
                let why = "not all failures were read in time, so counts are too low";
                self.missing.add("cut", name.to_owned(), why);
                is_complete = false;
                break;
            }
            self.reservation.set(grouper.bytes() as u64 + cursor.memory_bytes()).await?;
            let batch = match self.reader.advance_sample(&mut cursor).await? {
                ExportStep::Listed => continue,
                ExportStep::Finished => break,
                ExportStep::Batch(batch) => batch,
            };
            one_in = one_in.max(cursor.one_in());
            let options = self.reader.rollup_options();
            for (found, weight) in
                self.reader.compute(move || batch_failures(batch, &options)).await?
            {
                let CountedFailure { series, minute, exemplar, .. } = &found;
                if minutes.contains(minute)
                    && stratum.contains(&series.service.name)
                    && self.request.selects(series)
                {
                    self.is_weighted |= weight > 1.0;
                    let weight = weight * cursor.one_in() as f64;
                    let (minute, exemplars) = (*minute, &[*exemplar]);
                    grouper
                        .add(period, FailureCount { series, minute, spans: 1, weight, exemplars });
                }
            }
        }
        self.missing.merge(cursor.take_missing());
        if one_in > 1 {
            let services = match &stratum {
                SamplingStratum::Only(_) if self.request.service.is_none() => {
                    ", for the services that fail most"
                }
                SamplingStratum::AllBut(noisy) if !noisy.is_empty() => ", for all other services",
                _ => "",
            };
            let why = format!("counts are estimated from 1 in {one_in} of the failed traces");
            self.missing.add("cut", format!("{name}{services}"), why);
        }
        self.sampled.extend((one_in > 1 || !is_complete).then_some(stratum));
        Ok(grouper)
    }
}

/// The failures of whole traces, each with the weight of its span.
fn batch_failures(batch: ExportBatch, options: &RollupOptions) -> Vec<(CountedFailure, f64)> {
    let mut failures = Vec::new();
    for (id, spans) in batch.traces {
        let (spans, weights): (Vec<_>, Vec<f64>) =
            spans.into_iter().map(|span| (span.span, span.weight)).unzip();
        // The export has parsed the same bytes.
        for found in count_failures(&Trace { id, spans }, options).unwrap_or_default() {
            let weight = weights[found.span];
            failures.push((found, weight));
        }
    }
    failures
}

/// The fewest services without which the failed spans fit into one sample.
fn noisy_services(failed_spans: &BTreeMap<String, u64>) -> BTreeSet<String> {
    // No filter on names finds the spans of a service without one.
    if failed_spans.contains_key("") {
        return BTreeSet::new();
    }
    let mut services: Vec<_> = failed_spans.iter().collect();
    let mut rest: u64 = failed_spans.values().sum();
    // A filter cannot name a service whose name was truncated.
    services.retain(|(name, _)| name.len() < clew_rollup::TEXT_BYTES_MAX / 2);
    services.sort_by_key(|(_, count)| Reverse(**count));
    let mut noisy = BTreeSet::new();
    for (service, count) in services.into_iter().take(NOISY_SERVICES_MAX) {
        if rest <= TRACES_MAX as u64 {
            break;
        }
        rest -= count;
        noisy.insert(service.clone());
    }
    noisy
}
