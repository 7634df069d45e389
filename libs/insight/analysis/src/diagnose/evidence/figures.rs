//! Runs the queries of a cause's figures, so that each number is that of the spans behind its link.

use std::ops::Range;

use clew_api::figure::LinkedCount;
use clew_block::StepGrid;
use clew_diagnose::{AffectedRequests, Cause, CauseKind, candidate_query};
use clew_model::ErrorKind;
use clew_model::otlp::round_count;
use clew_model::time::SECOND_NANOS;
use clew_runtime::ServiceError;
use futures::FutureExt;
use futures::future::try_join_all;

use crate::reader::TenantReader;
use crate::span_counts::count_in_steps;

/// Counts the spans of queries. It fails unless it has read all of them.
#[derive(Clone, Copy)]
struct FigureCounter<'a>(TenantReader<'a>);

/// The seconds of a fault, within the whole minutes in which rollups have found it.
struct FaultSeconds {
    whole: Range<u64>,
    exact: Range<u64>,
}

/// The cause with the numbers that its own queries give.
pub(super) async fn count_figures(
    reader: TenantReader<'_>,
    mut cause: Cause,
) -> Result<Cause, ServiceError> {
    let (counter, spans) = (FigureCounter(reader), cause.affected_spans());
    let Some(spans) = spans else { return Ok(cause) };
    let (count, seconds) = counter.find_seconds(&cause, &spans).boxed().await?;
    let Range { start, end } = seconds.exact;
    cause.found.figures.spans =
        Some(LinkedCount { count: Some(round_count(count)), start, end, ..spans });
    // Sentences name whole minutes, for which the rate of a few seconds that are over would be untrue.
    let is_spike = cause.is_over && end - start < 60;
    if cause.kind == CauseKind::Error && seconds.exact != seconds.whole && !is_spike {
        counter.limit_rates(&mut cause, &seconds).boxed().await?;
    }
    if let Some(figures) = cause.headline_requests() {
        counter.count_requests(&mut cause, figures).boxed().await?;
    } else if let Some(AffectedRequests { spans: Some(all), bad_spans: Some(bad), .. }) =
        cause.failing_endpoint().filter(|_| count > 0.0).cloned()
    {
        let harmed = cause.harmed_among(&bad);
        let count = counter.count(&harmed.q, harmed.start..harmed.end).boxed().await?;
        cause.found.figures.requests = Some(all);
        cause.found.figures.harmed_requests =
            Some(LinkedCount { count: Some(round_count(count)), ..harmed });
    }
    Ok(cause)
}

impl FigureCounter<'_> {
    /// The number of a figure's spans during the fault, and when that was.
    async fn find_seconds(
        self,
        cause: &Cause,
        LinkedCount { q, start, end, .. }: &LinkedCount,
    ) -> Result<(f64, FaultSeconds), ServiceError> {
        let (whole, in_seconds) = (*start..*end, |minute: u32| u64::from(minute) * 60);
        let (length, normal_end) = (end - start, in_seconds(cause.normal_minutes.end));
        let normal_start = in_seconds(cause.normal_minutes.start);
        let normal = normal_start.max(normal_end.saturating_sub(length))..normal_end;
        let last = cause.extent.bad_minutes.last().filter(|_| cause.is_over);
        let last = last.map_or(*end, |minute| in_seconds(*minute).clamp(*start, *end));
        let (all, usual, first, last) = futures::try_join!(
            self.count(q, whole.clone()).boxed(),
            self.count(q, normal.clone()).boxed(),
            self.count_per_step(q, *start..(start + 60).min(*end), 1).boxed(),
            self.count_per_step(q, last..*end, 1).boxed(),
        )?;
        let usual = usual / normal.end.saturating_sub(normal.start).max(1) as f64;
        let present = all / length.max(1) as f64;
        let before = Cause::steps_before_onset(first.iter().copied(), usual, present);
        let after = Cause::steps_before_onset(last.iter().rev().copied(), usual, present);
        if (before + after) as u64 >= length {
            return Ok((all, FaultSeconds { exact: whole.clone(), whole }));
        }
        let outside: f64 = first.iter().take(before).chain(last.iter().rev().take(after)).sum();
        Ok((
            all - outside,
            FaultSeconds { whole, exact: start + before as u64..end - after as u64 },
        ))
    }

    /// Leaves the time before and after the fault out of all failure rates.
    async fn limit_rates(
        self,
        cause: &mut Cause,
        seconds: &FaultSeconds,
    ) -> Result<(), ServiceError> {
        let site = candidate_query(cause);
        let (all, outside) = futures::try_join!(
            self.count(&site, seconds.whole.clone()).boxed(),
            self.count_outside(&site, seconds).boxed(),
        )?;
        cause.limit_rates(all, outside);
        let mut limits = Vec::new();
        for requests in cause.affected.iter_mut().chain(&mut cause.extent.endpoints) {
            limits.push(self.limit_rate(requests, seconds).boxed());
        }
        try_join_all(limits).await?;
        Ok(())
    }

    async fn limit_rate(
        self,
        requests: &mut AffectedRequests,
        seconds: &FaultSeconds,
    ) -> Result<(), ServiceError> {
        let (Some(all), Some(bad)) = (&requests.spans, &requests.bad_spans) else { return Ok(()) };
        let outside = futures::try_join!(
            self.count_outside(&all.q, seconds).boxed(),
            self.count_outside(&bad.q, seconds).boxed(),
        )?;
        requests.limit_to(&seconds.exact, outside);
        Ok(())
    }

    /// Counts the requests that the headline names. They get their own onset, because they may have
    /// started to fail later than the cause's spans.
    async fn count_requests(
        self,
        cause: &mut Cause,
        [all, bad]: [LinkedCount; 2],
    ) -> Result<(), ServiceError> {
        let (inside, seconds) = self.find_seconds(cause, &bad).boxed().await?;
        let (total, outside, bad_outside) = futures::try_join!(
            self.count(&all.q, seconds.whole.clone()).boxed(),
            self.count_outside(&all.q, &seconds).boxed(),
            self.count_outside(&bad.q, &seconds).boxed(),
        )?;
        if inside > 0.0 {
            let figures = [(all, total), (bad, inside + bad_outside)]
                .map(|(figure, count)| LinkedCount { count: Some(round_count(count)), ..figure });
            cause.found.figures.set_requests(figures, &seconds.exact, (outside, bad_outside));
        }
        Ok(())
    }

    async fn count_outside(self, q: &str, seconds: &FaultSeconds) -> Result<f64, ServiceError> {
        let FaultSeconds { whole, exact } = seconds;
        let before = self.count(q, whole.start..exact.start).await?;
        Ok(before + self.count(q, exact.end..whole.end).await?)
    }

    async fn count(self, q: &str, seconds: Range<u64>) -> Result<f64, ServiceError> {
        let step = seconds.end.saturating_sub(seconds.start);
        Ok(self.count_per_step(q, seconds, step).await?.into_iter().sum())
    }

    /// `step` is in seconds, too.
    async fn count_per_step(
        self,
        q: &str,
        seconds: Range<u64>,
        step: u64,
    ) -> Result<Vec<f64>, ServiceError> {
        let [start, end, step] = [seconds.start, seconds.end, step].map(|of| of * SECOND_NANOS);
        let steps = end.saturating_sub(start).checked_div(step).and_then(|of| of.try_into().ok());
        let Some(grid) = steps.and_then(|steps| StepGrid::new(start, step, steps)) else {
            return Ok(Vec::new());
        };
        let found = count_in_steps(self.0, q, None, grid).await?;
        if let Some(message) = found.missing.message() {
            return Err(ServiceError::new(ErrorKind::Unavailable, "incomplete", message));
        }
        let mut counts = vec![0.0; grid.count() as usize];
        for series in &found.value {
            let known = counts.iter_mut().zip(&series.values).filter(|(_, count)| !count.is_nan());
            known.for_each(|(sum, count)| *sum += count);
        }
        Ok(counts)
    }
}
