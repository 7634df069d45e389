//! Finds out what is failing: reads the traces that have failed spans, and groups their failures.
//!
//! Whether a failure began in a span depends on the rest of its trace, so whole traces are read.
//! Beyond a limit, they are sampled by ID. Services with many failed spans are sampled apart from
//! the others, so that a flood in one service does not hide a rare failure in another.

mod activity;
mod failures;
mod filters;

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use clew_block::StepGrid;
use clew_coordinator::queries::export::ExportStep;
use clew_coordinator::request::{RequestRange, SearchRequest};
use clew_coordinator::{MissingSources, PartialResult};
use clew_diagnose::errors::{ErrorGroup, ErrorGrouper, ErrorTimeline, ErrorTrend};
use clew_model::{TimeInterval, UnixNanos};
use clew_rollup::{MINUTE_NANOS, Minute};
use clew_runtime::ServiceError;
use clew_runtime::memory_budget::{self, MemoryReservation};

use self::activity::read_activity;
use self::failures::FailureReader;
use self::filters::{group_filter, wide_group_filter, within_traces};
use crate::reader::TenantReader;

/// Maximum number of traces that are read for one tenant, period and stratum.
const TRACES_MAX: usize = 20_000;

/// The default baseline is as long as the window, but at least this many minutes.
const BASELINE_MINUTES_MIN: u32 = 60;

/// Number of groups for which a search checks what a sample may have missed.
const CONFIRMATIONS_MAX: usize = 20;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ErrorsRequest {
    pub window: Range<Minute>,
    /// The minutes to compare with, if the caller chose them.
    pub baseline: Option<Range<Minute>>,
    /// If set, only failures that began in this service count.
    pub service: Option<String>,
    /// If set, only failures in traces that match this TraceQL filter count.
    pub query: Option<String>,
    /// Maximum number of groups in the response.
    pub limit: usize,
}

#[derive(Debug)]
pub struct ErrorsReport {
    pub window: Range<Minute>,
    pub baseline: Range<Minute>,
    /// The failures in the window, including those of groups beyond the limit.
    pub total: f64,
    pub groups_total: usize,
    /// Whether any failures were left unread, so that some counts are estimates.
    pub is_sampled: bool,
    /// New and rising groups first, then the most frequent.
    pub groups: Vec<ReportedGroup>,
    pub reservation: MemoryReservation,
}

#[derive(Debug)]
pub struct ReportedGroup {
    pub group: ErrorGroup,
    /// The same in every response.
    pub id: u64,
    pub trend: ErrorTrend,
    /// Whether its counts are estimates.
    pub is_sampled: bool,
    /// TraceQL that finds its spans.
    pub query: String,
}

/// Services whose failures are sampled at the same rate.
#[derive(Debug, Clone)]
enum SamplingStratum {
    Only(Arc<BTreeSet<String>>),
    AllBut(Arc<BTreeSet<String>>),
}

impl SamplingStratum {
    fn contains(&self, service: &str) -> bool {
        match self {
            SamplingStratum::Only(services) => services.contains(service),
            SamplingStratum::AllBut(services) => !services.contains(service),
        }
    }
}

/// # Errors
/// [`ServiceError`] if the filter is invalid, a limit is exceeded, or nothing can be read.
pub async fn group_errors(
    reader: TenantReader<'_>,
    request: &ErrorsRequest,
) -> Result<PartialResult<ErrorsReport>, ServiceError> {
    let window = request.window.clone();
    let baseline = request.baseline.clone().unwrap_or_else(|| {
        let minutes = (window.end - window.start).max(BASELINE_MINUTES_MIN);
        window.start.saturating_sub(minutes)..window.start
    });
    let mut scan = ErrorScan {
        reader,
        request,
        began: reader.monotonic(),
        sampled: Vec::new(),
        missing: MissingSources::default(),
        reservation: memory_budget::new_reservation(),
    };
    for minutes in [&window, &baseline] {
        Box::pin(scan.report_removed_failures(minutes)).await?;
    }
    let grouper = ErrorGrouper::new(window.clone());
    let (grouper, active) = scan.read_period(grouper, &window, "the window").await?;
    // Rollups outlive spans, so they cannot tell whether the failures of the baseline are known.
    let (grouper, active_before) = match scan.has_match("{}".to_owned(), &baseline).await? {
        true => scan.read_period(grouper, &baseline, "the baseline").await?,
        false => (grouper, Vec::new()),
    };
    let ungrouped = grouper.ungrouped();
    let timeline = ErrorTimeline {
        window: active,
        baseline_minutes: active_before.len(),
        is_baseline_chosen: request.baseline.is_some(),
    };
    let judge = move || (judge_groups(grouper, &timeline), timeline);
    let (mut groups, timeline) = reader.compute(judge).await?;
    scan.confirm_new_groups(&mut groups, &timeline, &baseline).await?;
    groups.sort_by_key(|(_, trend)| match trend {
        ErrorTrend::New => 0,
        ErrorTrend::Rising => 1,
        ErrorTrend::Steady | ErrorTrend::Falling => 2,
    });
    if ungrouped > 0.0 {
        let why = "there are too many groups; choose a service or a filter";
        scan.missing.add("cut", format!("{ungrouped:.0} failures"), why);
    }
    let total = ungrouped + groups.iter().map(|(group, _)| group.stats.count()).sum::<f64>();
    let groups_total = groups.len();
    let report_group = |(group, trend): (ErrorGroup, ErrorTrend)| ReportedGroup {
        id: group_id(&group),
        trend,
        is_sampled: scan.is_sampled(&group),
        query: within_traces(group_filter(&group), request.query.as_deref()),
        group,
    };
    let groups = groups.into_iter().take(request.limit).map(report_group).collect();
    let ErrorScan { sampled, missing, reservation, .. } = scan;
    let is_sampled = !sampled.is_empty();
    let value =
        ErrorsReport { window, baseline, total, groups_total, is_sampled, groups, reservation };
    Ok(PartialResult { value, missing })
}

/// The groups with their trends, most frequent first.
fn judge_groups(grouper: ErrorGrouper, timeline: &ErrorTimeline) -> Vec<(ErrorGroup, ErrorTrend)> {
    let counted = grouper.finish().into_iter().map(|group| (group.stats.count(), group));
    let mut groups: Vec<_> = counted.collect();
    groups.sort_by(|(a, _), (b, _)| b.total_cmp(a));
    let judge = |(_, group): (f64, ErrorGroup)| {
        let trend =
            if timeline.is_new(&group) { ErrorTrend::New } else { timeline.rate_trend(&group) };
        (group, trend)
    };
    groups.into_iter().map(judge).collect()
}

fn group_id(ErrorGroup { site, template, .. }: &ErrorGroup) -> u64 {
    let optional = [&site.peer, &site.exception_type].map(|text| text.as_deref().unwrap_or(""));
    let parts = [site.service.as_str(), &site.operation, template].into_iter().chain(optional);
    parts.fold(0, |seed, part| clew_ring::hash::hash(seed, part.as_bytes()))
}

fn time_range(minutes: &Range<Minute>) -> RequestRange {
    let [start, end] =
        [minutes.start, minutes.end].map(|at| u64::from(at).saturating_mul(MINUTE_NANOS));
    RequestRange { start: UnixNanos(start), end: UnixNanos(end.saturating_sub(1).max(1)) }
}

/// The reads of one request.
struct ErrorScan<'a> {
    reader: TenantReader<'a>,
    request: &'a ErrorsRequest,
    began: Duration,
    /// The strata whose traces were not all read.
    sampled: Vec<SamplingStratum>,
    missing: MissingSources,
    reservation: MemoryReservation,
}

impl ErrorScan<'_> {
    /// Marks the response if failures of a period are no longer stored.
    async fn report_removed_failures(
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
        let nanos = |minutes: u32| u64::from(minutes).saturating_mul(MINUTE_NANOS);
        let Some(grid) = StepGrid::new(nanos(minutes.start), nanos(minutes.end - minutes.start), 1)
        else {
            return Ok(false);
        };
        let activity = read_activity(self.reader, minutes, &mut self.missing).await?;
        let stored = self.reader.count_spans("status = error", grid, &mut self.missing).await?;
        Ok(stored >= activity.failed_spans() as f64)
    }

    /// Counts the failures of a period, and returns the minutes in which it has spans.
    async fn read_period(
        &mut self,
        mut grouper: ErrorGrouper,
        minutes: &Range<Minute>,
        name: &str,
    ) -> Result<(ErrorGrouper, Vec<Minute>), ServiceError> {
        let activity = read_activity(self.reader, minutes, &mut self.missing).await?;
        let noisy = Arc::new(activity.noisy_services(TRACES_MAX as u64));
        let strata = match &self.request.service {
            Some(service) => vec![SamplingStratum::Only(Arc::new([service.clone()].into()))],
            None if noisy.is_empty() => vec![SamplingStratum::AllBut(noisy)],
            None => vec![SamplingStratum::AllBut(Arc::clone(&noisy)), SamplingStratum::Only(noisy)],
        };
        for stratum in strata {
            grouper = self.read_stratum(grouper, minutes, name, stratum).await?;
        }
        Ok((grouper, activity.minutes))
    }

    async fn read_stratum(
        &mut self,
        mut grouper: ErrorGrouper,
        minutes: &Range<Minute>,
        period: &str,
        stratum: SamplingStratum,
    ) -> Result<ErrorGrouper, ServiceError> {
        let (reader, range) = (self.reader, time_range(minutes));
        let query = within_traces(filters::stratum_filter(&stratum), self.request.query.as_deref());
        let search = SearchRequest { query, range: Some(range), ..SearchRequest::default() };
        let mut cursor = reader.start_sample(&search, TRACES_MAX)?;
        let naming = reader.rollup_options().peer_naming();
        let failures = Arc::new(FailureReader { range, stratum: stratum.clone(), naming });
        let (mut one_in, mut is_complete) = (1, true);
        loop {
            if self.is_late() {
                let why = "not all failures were read in time, so counts are too low";
                self.missing.add("cut", period.to_owned(), why);
                is_complete = false;
                break;
            }
            self.reservation.set(grouper.bytes() as u64 + cursor.memory_bytes()).await?;
            let batch = match reader.advance_sample(&mut cursor).await? {
                ExportStep::Listed => continue,
                ExportStep::Finished => break,
                ExportStep::Batch(batch) => batch,
            };
            let (failures, weight) = (Arc::clone(&failures), cursor.one_in());
            one_in = one_in.max(weight);
            let count = move || {
                failures.count_failures(batch, weight as f64, &mut grouper);
                grouper
            };
            grouper = reader.compute(count).await?;
        }
        self.missing.merge(cursor.take_missing());
        if one_in > 1 {
            let services = match &stratum {
                SamplingStratum::Only(_) => "the services that fail most",
                SamplingStratum::AllBut(_) => "all other services",
            };
            let source = match &stratum {
                SamplingStratum::Only(_) if self.request.service.is_some() => period.to_owned(),
                SamplingStratum::AllBut(noisy) if noisy.is_empty() => period.to_owned(),
                _ => format!("{period}, for {services}"),
            };
            let why = format!("counts are estimated from 1 in {one_in} of the failed traces");
            self.missing.add("cut", source, why);
        }
        self.sampled.extend((one_in > 1 || !is_complete).then_some(stratum));
        Ok(grouper)
    }

    /// Whether it is time to respond with what has been read, before the request times out.
    fn is_late(&self) -> bool {
        let elapsed = self.reader.monotonic().saturating_sub(self.began);
        elapsed > self.reader.timeout() * 2 / 3
    }

    fn is_sampled(&self, group: &ErrorGroup) -> bool {
        self.sampled.iter().any(|stratum| stratum.contains(&group.site.service))
    }

    /// Keeps a group new only if its earlier failures cannot have been missed.
    async fn confirm_new_groups(
        &mut self,
        groups: &mut [(ErrorGroup, ErrorTrend)],
        timeline: &ErrorTimeline,
        baseline: &Range<Minute>,
    ) -> Result<(), ServiceError> {
        let mut searches = 0;
        for (group, trend) in groups.iter_mut().filter(|(_, trend)| *trend == ErrorTrend::New) {
            let mut is_new = !self.has_unknown_failures();
            if is_new && self.is_sampled(group) {
                searches += 1;
                is_new = searches <= CONFIRMATIONS_MAX && !self.is_late();
                let query = within_traces(wide_group_filter(group), self.request.query.as_deref());
                for minutes in
                    [Some(baseline.clone()), timeline.quiet_range(group)].iter().flatten()
                {
                    is_new = is_new && !self.has_match(query.clone(), minutes).await?;
                }
            }
            if !is_new || self.has_unknown_failures() {
                *trend = timeline.rate_trend(group);
            }
        }
        Ok(())
    }

    fn has_unknown_failures(&self) -> bool {
        self.missing.reasons().any(|reason| reason != "cut")
    }

    async fn has_match(
        &mut self,
        query: String,
        minutes: &Range<Minute>,
    ) -> Result<bool, ServiceError> {
        if minutes.is_empty() {
            return Ok(false);
        }
        let search = SearchRequest {
            query,
            range: Some(time_range(minutes)),
            limit: 1,
            spans_per_spanset: 1,
            ..SearchRequest::default()
        };
        let found = self.reader.search(&search).await?;
        self.missing.merge(found.missing);
        Ok(!found.value.response.traces.is_empty())
    }
}
