//! Finds out what is failing. Counts come from rollups, and the texts of the groups that are shown
//! from a few of their traces. `docs/design/errors.md` explains the design.

mod activity;
mod common_text;
mod counts;
mod examples;
mod filters;
mod log_contrast;
mod novelty;
mod ordinary;
mod peers;
mod sample;

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use clew_coordinator::{MissingSources, PartialResult};
use clew_diagnose::errors::{
    ErrorGroup, ErrorGrouper, ErrorPeriod, ErrorSite, ErrorTimeline, ErrorTrend,
};
use clew_model::semconv::{ErrorDescription, TraceFailure};
use clew_model::time::HOUR_MINUTES;
use clew_rollup::{FailureSeries, Minute, ServiceIdentity, ServiceScope};
use clew_runtime::ServiceError;
use clew_runtime::memory_budget::{self, MemoryReservation};

use self::filters::SamplingStratum;
use self::filters::group_filter;
use crate::reader::TenantReader;

/// The default baseline is as long as the window, but at least this many minutes.
const BASELINE_MINUTES_MIN: u32 = 60;

/// A longer window has steps of several minutes.
const STEPS_MAX: u32 = 150;

/// A longer period is read from hourly sums, whose cost does not depend on the number of blocks.
const BY_MINUTE_MAX: usize = 49 * HOUR_MINUTES as usize;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ErrorsRequest {
    pub window: Range<Minute>,
    /// The minutes to compare with, if the caller chose them.
    pub baseline: Option<Range<Minute>>,
    pub scope: ServiceScope,
    /// If set, only failures that began in this service count.
    pub service: Option<String>,
    /// If set, only failed calls to this database, host or queue count.
    pub peer: Option<String>,
    /// If set, only failures in traces that match this TraceQL filter count.
    pub query: Option<String>,
    /// Maximum number of groups in the response.
    pub limit: usize,
    /// Whether whole hours are counted, however short the window is.
    pub is_hourly: bool,
    /// Whether versions and entry points are left out.
    pub is_brief: bool,
    /// Whether only new and rising groups are listed.
    pub has_only_growing: bool,
}

impl ErrorsRequest {
    /// Keeps the `groups` that are listed, which must be ranked. Returns the number of the others.
    fn cut(&self, groups: &mut Vec<ReportedGroup>) -> usize {
        let is_listed = |reported: &ReportedGroup| {
            !self.has_only_growing || matches!(reported.trend, ErrorTrend::New | ErrorTrend::Rising)
        };
        groups.drain(groups.partition_point(is_listed).min(self.limit)..).len()
    }

    fn selects(&self, series: &FailureSeries) -> bool {
        self.scope.contains(&series.service)
            && self
                .service
                .as_deref()
                .is_none_or(|name| clew_rollup::truncate_text(name) == &*series.service.name)
            && self.peer.as_deref().is_none_or(|name| name == &*series.peer)
    }
}

#[derive(Debug)]
pub struct ErrorsReport {
    pub window: Range<Minute>,
    pub baseline: Range<Minute>,
    /// The minutes in a step. The groups of a single service are counted by minute nevertheless.
    pub step: u32,
    /// The failures in the window, including those of groups beyond the limit.
    pub total: f64,
    pub groups_total: usize,
    /// Whether any failures were left unread, so that some counts are estimates.
    pub is_sampled: bool,
    /// Whether some spans stand for several, because their senders sample.
    pub is_weighted: bool,
    /// New and rising groups first, then the most frequent.
    pub groups: Vec<ReportedGroup>,
    pub reservation: MemoryReservation,
}

#[derive(Debug)]
pub struct ReportedGroup {
    pub group: ErrorGroup,
    pub trend: ErrorTrend,
    /// Whether its counts are estimates.
    pub is_sampled: bool,
    /// Whether its failures are the usual rejections, such as 404s.
    pub is_ordinary: bool,
    /// The service that usually answers at the address of its peer.
    pub server: Option<ServiceIdentity>,
    /// Whether a service of the same name may fail in another namespace or environment.
    may_have_namesake: bool,
    /// The examples that were read, the newest first.
    failures: Vec<TraceFailure>,
}

impl ReportedGroup {
    /// The same in every response.
    pub fn id(&self) -> u64 {
        let ErrorSite { service, operation, peer } = &self.group.site;
        let key = self.group.key.map(|key| key.to_string()).unwrap_or_default();
        let parts =
            [&*service.environment, &service.namespace, &service.name, operation, peer, &key];
        parts.iter().fold(0, |seed, part| clew_model::hash::hash(seed, part.as_bytes()))
    }

    /// The error of the newest example. `None` if no span of the group could be read.
    pub fn example(&self) -> Option<&ErrorDescription> {
        self.failures.first().map(|failure| &failure.error)
    }

    /// The same, unless the group is a sum of different errors.
    pub fn error(&self) -> Option<&ErrorDescription> {
        self.group.key.and(self.example())
    }

    /// The message, with `*` for values.
    pub fn template(&self) -> String {
        self.group.variation.generalize(self.example().map_or("", |error| &error.template))
    }

    /// TraceQL that finds its spans.
    pub fn query(&self, request: &ErrorsRequest) -> String {
        group_filter(self, request.query.as_deref())
    }
}

/// The reads of one request.
struct ErrorScan<'a> {
    reader: TenantReader<'a>,
    request: &'a ErrorsRequest,
    began: Duration,
    /// The strata whose traces were not all read.
    sampled: Vec<SamplingStratum>,
    /// Whether some failures are not in rollups.
    has_uncounted_failures: bool,
    is_weighted: bool,
    missing: MissingSources,
    /// What has expired, but is still counted.
    expired: MissingSources,
    reservation: MemoryReservation,
}

/// # Errors
/// [`ServiceError`] if the filter is invalid, a limit is exceeded, or nothing can be read.
pub async fn group_errors(
    reader: TenantReader<'_>,
    request: &ErrorsRequest,
) -> Result<PartialResult<ErrorsReport>, ServiceError> {
    let (window, resolution) = readable_period(reader, &request.window, request.is_hourly).await?;
    let request = &ErrorsRequest { window: window.clone(), ..request.clone() };
    let baseline = request.baseline.clone().unwrap_or_else(|| {
        let minutes = (window.end - window.start).max(BASELINE_MINUTES_MIN);
        window.start.saturating_sub(minutes)..window.start
    });
    let (mut baseline, baseline_resolution) =
        readable_period(reader, &baseline, request.is_hourly).await?;
    // Whole hours must not make the two overlap.
    match baseline.start <= window.start {
        true => baseline.end = baseline.end.min(window.start),
        false => baseline.start = baseline.start.max(window.end).min(baseline.end),
    }
    let step = (window.end - window.start).div_ceil(STEPS_MAX).max(1).next_multiple_of(resolution);
    let counting_step = if request.service.is_some() { resolution } else { step };
    let mut scan = ErrorScan::new(reader, request);
    let grouper = ErrorGrouper::new(window.start, counting_step, !request.is_brief);
    let (grouper, active) =
        Box::pin(scan.count_period(grouper, ErrorPeriod::Window, &window, resolution)).await?;
    let (grouper, active_before) = match grouper.is_empty() {
        true => (grouper, Vec::new()),
        false => {
            Box::pin(scan.count_period(
                grouper,
                ErrorPeriod::Baseline,
                &baseline,
                baseline_resolution,
            ))
            .await?
        }
    };
    let (grouper, history) = Box::pin(scan.read_history(grouper, &baseline)).await?;
    let mut timeline = ErrorTimeline {
        window: active,
        baseline_minutes: active_before.len(),
        is_baseline_chosen: request.baseline.is_some(),
        history_minutes: history.minutes.len(),
        step: counting_step,
        groups: 0,
    };
    let scope = request.scope.clone();
    let judge = move || (judge_groups(grouper, &mut timeline, &scope), timeline);
    let (mut groups, timeline) = reader.compute(judge).await?;
    let total = groups.iter().map(|reported| reported.group.stats.count()).sum();
    for ReportedGroup { group, is_sampled, .. } in &mut groups {
        *is_sampled = group.is_incomplete
            || scan.sampled.iter().any(|stratum| stratum.contains(&group.site.service.name));
    }
    Box::pin(scan.confirm_new_groups(&mut groups, &timeline, &baseline, &history)).await?;
    Box::pin(scan.join_by_text(&mut groups, &timeline)).await?;
    rank(&mut groups);
    let mut hidden = request.cut(&mut groups);
    Box::pin(scan.read_examples(&mut groups)).await?;
    Box::pin(scan.resolve_peers(&mut groups)).await?;
    Box::pin(scan.name_by_logs(&mut groups, &timeline)).await?;
    Box::pin(scan.mark_ordinary(&mut groups)).await?;
    rank(&mut groups);
    hidden += request.cut(&mut groups);
    let ErrorScan { sampled, is_weighted, mut missing, expired, reservation, .. } = scan;
    missing.merge(expired);
    let (groups_total, is_sampled) = (groups.len() + hidden, !sampled.is_empty());
    let value = ErrorsReport {
        window,
        baseline,
        step,
        total,
        groups_total,
        is_sampled,
        is_weighted,
        groups,
        reservation,
    };
    Ok(PartialResult { value, missing })
}

/// The minutes to read for a period, and the length of the steps in which they can be read.
async fn readable_period(
    reader: TenantReader<'_>,
    minutes: &Range<Minute>,
    is_hourly: bool,
) -> Result<(Range<Minute>, u32), ServiceError> {
    let stored = reader.stored_range(minutes).await?;
    let is_hourly = is_hourly || minutes.len() > BY_MINUTE_MAX;
    let resolution = if is_hourly { HOUR_MINUTES } else { stored.resolution() };
    Ok((stored.minutes.start / resolution * resolution..stored.minutes.end, resolution))
}

impl<'a> ErrorScan<'a> {
    fn new(reader: TenantReader<'a>, request: &'a ErrorsRequest) -> ErrorScan<'a> {
        ErrorScan {
            reader,
            request,
            began: reader.monotonic(),
            sampled: Vec::new(),
            has_uncounted_failures: false,
            is_weighted: false,
            missing: MissingSources::default(),
            expired: MissingSources::default(),
            reservation: memory_budget::new_reservation(),
        }
    }

    /// Whether it is time to respond with what has been read, before the request times out.
    fn is_late(&self) -> bool {
        let elapsed = self.reader.monotonic().saturating_sub(self.began);
        elapsed > self.reader.timeout() * 2 / 3
    }
}

fn judge_groups(
    grouper: ErrorGrouper,
    timeline: &mut ErrorTimeline,
    scope: &ServiceScope,
) -> Vec<ReportedGroup> {
    let groups = grouper.finish();
    timeline.groups = groups.len();
    let judge = |group: ErrorGroup| ReportedGroup {
        trend: if timeline.is_new(&group) { ErrorTrend::New } else { timeline.rate_trend(&group) },
        group,
        is_sampled: false,
        is_ordinary: false,
        server: None,
        may_have_namesake: false,
        failures: Vec::new(),
    };
    let mut groups = Vec::from_iter(groups.into_iter().map(judge));
    mark_namesakes(&mut groups, scope);
    rank(&mut groups);
    groups
}

fn mark_namesakes(groups: &mut [ReportedGroup], scope: &ServiceScope) {
    let of_services = groups.chunk_by(|a, b| a.group.site.service == b.group.site.service);
    let services = BTreeSet::from_iter(of_services.map(|of| &of[0].group.site.service));
    let pairs = services.iter().zip(services.iter().skip(1)).filter(|(a, b)| a.name == b.name);
    let repeated = BTreeSet::from_iter(pairs.map(|(service, _)| Arc::clone(&service.name)));
    for reported in groups {
        reported.may_have_namesake =
            *scope != ServiceScope::ALL || repeated.contains(&reported.group.site.service.name);
    }
}

fn rank(groups: &mut [ReportedGroup]) {
    groups.sort_by_cached_key(|reported| {
        let urgency = match reported.trend {
            _ if reported.is_ordinary => 3,
            ErrorTrend::New => 0,
            ErrorTrend::Rising => 1,
            ErrorTrend::Steady | ErrorTrend::Falling | ErrorTrend::Rare => 2,
        };
        // Positive floats are ordered like their bits.
        (urgency, std::cmp::Reverse(reported.group.stats.count().to_bits()))
    });
}
