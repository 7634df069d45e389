//! Reads the sums and the samples from which `clew_usage` reports.

mod forecast;
mod sample_cache;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use clew_api::PartialNotice;
use clew_api::usage::{RequestUsage, UsageResponse};
use clew_coordinator::queries::export::{ExportCursor, ExportStep};
use clew_coordinator::request::SearchRequest;
use clew_coordinator::{MissingSources, PartialResult};
use clew_model::otlp::round_count;
use clew_model::{TimeRange, Trace, UnixNanos};
use clew_rollup::{
    CallSide, Minute, RequestKind, RollupSelection, RollupSeries, SHORT_STEP_MINUTES, SeriesFamily,
    ServiceIdentity, ServiceScope, ServiceSet, USER_SERVICE,
};
use clew_runtime::ServiceError;
use clew_runtime::memory_budget::{self, MemoryReservation};
pub use clew_usage::{RetentionPolicy, RuleWriter};
use clew_usage::{SamplePlan, SampleRequest, UsageReport, UsageSample, UsageTotals};

pub use self::forecast::{ForecastRequest, ForecastSubject, forecast_sampling};
pub use self::sample_cache::UsageSampleCache;
use self::sample_cache::{CachedSample, SampleOrigin};
use crate::TenantReader;
use crate::minutes::time_range;
use crate::requests::select_counts;
use crate::services::suggest;

/// A sample of large traces ends early, after this many spans.
const SAMPLE_SPANS_MAX: usize = 100_000;

/// From this length on, a quick report has steps that sums of operations are stored in.
const QUICK_MINUTES_MIN: usize = 30;

/// A quick sample comes from at most this many blocks.
const QUICK_BLOCKS_MAX: usize = 3;

/// The previous period is only used if the tenant had data by the end of its first tenth.
const OPENING_DIVISOR: u32 = 10;

type Result<T> = std::result::Result<T, ServiceError>;

#[derive(Debug, Clone)]
pub struct UsageRequest {
    pub minutes: Range<Minute>,
    pub scope: ServiceScope,
    pub service: Option<String>,
    pub limit: usize,
    /// `None` if no rules are to be suggested.
    pub rules: Option<RuleWriter>,
    /// Whether a small sample will do, if the range has many spans.
    pub is_quick: bool,
    /// That of tenants without their own.
    pub retention: RetentionPolicy,
}

/// # Errors
/// [`ServiceError`] if a limit is exceeded, or if nothing can be read.
pub async fn report_usage(
    reader: TenantReader<'_>,
    request: &UsageRequest,
    samples: &UsageSampleCache,
) -> Result<PartialResult<UsageResponse>> {
    let is_quick = request.is_quick && reader.has_many_spans(&request.minutes).await?;
    let request = &UsageRequest { is_quick, ..request.clone() };
    let (mut scan, empty) = Box::pin(UsageScan::start(reader, request)).await?;
    let minutes = empty.selection().minutes;
    let totals = scan.read_totals(empty, request.service.as_deref(), &request.scope);
    let totals = Arc::new(Box::pin(totals).await?);
    let previous = Box::pin(scan.read_previous(&minutes)).await?;
    let root_servers = Box::pin(scan.read_root_servers(&minutes)).await?;
    let sample = Box::pin(scan.find_sample(&totals, samples)).await?;
    let UsageRequest { scope, service, limit, rules, .. } = request.clone();
    let reported = Arc::clone(&totals);
    let report = move || {
        let report = UsageReport {
            totals: &reported,
            previous: previous.as_ref(),
            sample: &sample,
            root_servers: &root_servers,
            scope: &scope,
            is_of_one_service: service.is_some(),
            rules: rules.as_ref(),
            limit,
        };
        report.to_response()
    };
    let mut value = reader.compute(report).await?;
    value.quick = is_quick.then_some(true);
    value.requests = Box::pin(scan.count_requests(&minutes)).await?;
    Box::pin(scan.add_stored(&mut value, &totals)).await?;
    if value.services.is_empty() {
        value.suggestion =
            Box::pin(suggest(reader, minutes, request.service.as_deref(), &request.scope)).await?;
    }
    value.partial = PartialNotice::new(scan.missing.message());
    Ok(PartialResult { value, missing: scan.missing })
}

struct UsageScan<'a> {
    reader: TenantReader<'a>,
    request: &'a UsageRequest,
    /// When sampling ends, on the monotonic clock.
    deadline: Duration,
    missing: MissingSources,
    reservations: Vec<MemoryReservation>,
}

fn narrow(all: RollupSelection, service: Option<&str>, scope: &ServiceScope) -> RollupSelection {
    let named = service.map(|name| ServiceSet::Named(vec![name.into()]));
    let selection = RollupSelection { services: named.unwrap_or_default(), ..all };
    // A span costs the same, however many it stands for.
    RollupSelection { weights: false, ..selection.in_scope(scope) }
}

impl<'a> UsageScan<'a> {
    /// Also returns empty totals for the minutes that can be read.
    async fn start(
        reader: TenantReader<'a>,
        request: &'a UsageRequest,
    ) -> Result<(UsageScan<'a>, UsageTotals)> {
        let deadline = reader.monotonic().saturating_add(reader.timeout() / 2);
        let stored = reader.stored_range(&request.minutes).await?;
        let step_min = match request.is_quick && stored.minutes.len() >= QUICK_MINUTES_MIN {
            true => stored.resolution().max(SHORT_STEP_MINUTES),
            false => stored.resolution(),
        };
        let totals = UsageTotals::new(stored.minutes.clone(), step_min);
        let (missing, reservations) = (stored.missing, Vec::new());
        Ok((UsageScan { reader, request, deadline, missing, reservations }, totals))
    }

    async fn read_totals(
        &mut self,
        mut totals: UsageTotals,
        service: Option<&str>,
        scope: &ServiceScope,
    ) -> Result<UsageTotals> {
        let mut pending = vec![narrow(totals.selection(), service, scope)];
        let mut reservation = memory_budget::new_reservation();
        while let Some((_, PartialResult { value, missing })) =
            self.reader.next_rollups(&mut pending).await?
        {
            self.missing.merge(missing);
            let add = move || {
                totals.add(&value.rollup);
                totals
            };
            totals = self.reader.compute(add).await?;
            // The report copies the operations.
            reservation.set(2 * totals.memory_bytes() as u64).await?;
        }
        self.reservations.push(reservation);
        Ok(totals)
    }

    /// The totals of the previous period. `None` if only hourly rollups cover it, or if the data began during it.
    async fn read_previous(&mut self, minutes: &Range<Minute>) -> Result<Option<UsageTotals>> {
        let Some(start) = minutes.start.checked_sub(minutes.end - minutes.start) else {
            return Ok(None);
        };
        let before = start..minutes.start;
        if self.reader.stored_range(&before).await?.minutes != before {
            return Ok(None);
        }
        let UsageRequest { service, scope, .. } = self.request;
        let empty = |minutes| UsageTotals::new(minutes, RollupSelection::WHOLE_RANGE);
        let length = before.end - before.start;
        let opening = start..start + length.div_ceil(OPENING_DIVISOR);
        let own = self.read_totals(empty(opening.clone()), service.as_deref(), scope).await?;
        if own.spans() == 0.0 {
            // The service may be new, or quiet.
            let earlier = start.saturating_sub(length)..opening.end;
            let earlier = self.reader.stored_range(&earlier).await?.minutes;
            if self.read_totals(empty(earlier), None, &ServiceScope::ALL).await?.spans() == 0.0 {
                return Ok(None);
            }
        }
        self.read_totals(empty(before), service.as_deref(), scope).await.map(Some)
    }

    async fn count_requests(&mut self, minutes: &Range<Minute>) -> Result<Option<RequestUsage>> {
        let requests = select_counts(SeriesFamily::Requests);
        let all = RollupSelection { minutes: minutes.clone(), names: true, ..requests };
        let UsageRequest { service, scope, .. } = self.request;
        let selection = RollupSelection { weights: true, ..narrow(all, service.as_deref(), scope) };
        let read = self.reader.rollups(&selection).await?;
        self.missing.merge(read.missing);
        let (mut total, mut background) = (0.0, 0.0);
        for (series, stats) in read.value.rollup.minutes().flat_map(|(_, cells)| cells) {
            if let RollupSeries::Request { class, .. } = series
                && class.kind != RequestKind::Unclassified
            {
                let count = stats.count as f64 * series.multiplier();
                total += count;
                background += if class.kind.is_background() { count } else { 0.0 };
            }
        }
        let [total, background] = [total, background].map(round_count);
        Ok((total > 0).then_some(RequestUsage { total, background }))
    }

    /// `totals` are those of the response.
    async fn add_stored(
        &mut self,
        response: &mut UsageResponse,
        totals: &UsageTotals,
    ) -> Result<()> {
        let minutes = totals.selection().minutes;
        let stored = self.reader.stored_totals(time_range(&minutes), &mut self.missing).await?;
        // Blocks mix all services, so the share of some depends on what the others have sent.
        let is_narrowed = self.request.service.is_some() || self.request.scope != ServiceScope::ALL;
        let mut of_all = None;
        if is_narrowed && !stored.is_empty() {
            let empty = UsageTotals::new(minutes, RollupSelection::WHOLE_RANGE);
            of_all = Some(Box::pin(self.read_totals(empty, None, &ServiceScope::ALL)).await?);
        }
        let retention = self.reader.retention(self.request.retention).await;
        stored.add_to(response, of_all.as_ref().unwrap_or(totals), retention);
        Ok(())
    }

    async fn read_root_servers(
        &mut self,
        minutes: &Range<Minute>,
    ) -> Result<BTreeMap<ServiceIdentity, u64>> {
        let selection = RollupSelection {
            minutes: minutes.clone(),
            names: true,
            services: ServiceSet::Named(vec![USER_SERVICE.into()]),
            ..select_counts(SeriesFamily::Calls)
        };
        let read = self.reader.rollups(&selection.in_scope(&ServiceScope::ALL)).await?;
        self.missing.merge(read.missing);
        let mut roots = BTreeMap::new();
        for (series, stats) in read.value.rollup.minutes().flat_map(|(_, cells)| cells) {
            if let RollupSeries::Call { server, side: CallSide::Server, .. } = series {
                *roots.entry(server.clone()).or_default() += stats.count;
            }
        }
        Ok(roots)
    }

    async fn find_sample(
        &mut self,
        totals: &Arc<UsageTotals>,
        cache: &UsageSampleCache,
    ) -> Result<Arc<UsageSample>> {
        let origin = SampleOrigin {
            tenants: self.reader.tenants().to_vec(),
            request: self.request.clone(),
            last_deletion: self.reader.last_deletion().await?,
            time: self.reader.monotonic(),
        };
        let unfinished = match cache.get(&origin) {
            Some(CachedSample { sample, rest: None, .. }) => return Ok(sample),
            Some(CachedSample { origin, sample, rest: Some(plan) }) => {
                Arc::into_inner(sample).map(|sample| (origin, sample, plan))
            }
            None => None,
        };
        let (origin, sample, plan) = unfinished.unwrap_or_else(|| {
            let sample = UsageSample::new(totals, self.reader.rollup_options(), self.reader.now());
            let plan = SamplePlan::new(&self.request.scope, self.request.service.as_deref());
            (origin, sample, if self.request.is_quick { plan.quick() } else { plan })
        });
        let (sample, rest) = self.read_samples(totals, sample, plan).await?;
        let sample = Arc::new(sample);
        if !self.missing.is_temporary() {
            cache.insert(CachedSample { origin, sample: Arc::clone(&sample), rest });
        }
        Ok(sample)
    }

    /// Also returns the rest of the plan, if the time has run out.
    async fn read_samples(
        &mut self,
        totals: &Arc<UsageTotals>,
        mut sample: UsageSample,
        mut plan: SamplePlan,
    ) -> Result<(UsageSample, Option<SamplePlan>)> {
        let mut reservation = memory_budget::new_reservation();
        let rest = loop {
            let totals = Arc::clone(totals);
            let choose = move || (plan.next_request(&totals, &sample), plan, sample);
            let request;
            (request, plan, sample) = self.reader.compute(choose).await?;
            let Some(request) = request else { break None };
            if self.has_time() {
                sample = self.read_sample(sample, &request, &mut reservation).await?;
            }
            if !self.has_time() {
                plan.repeat(request);
                break Some(plan);
            }
        };
        self.reservations.push(reservation);
        Ok((sample, rest))
    }

    async fn read_sample(
        &mut self,
        mut sample: UsageSample,
        request: &SampleRequest,
        reservation: &mut MemoryReservation,
    ) -> Result<UsageSample> {
        let (mut cursor, mut spans) = (self.start_sample(request)?, 0);
        while spans < SAMPLE_SPANS_MAX {
            let Some((traces, _memory)) = self.next_traces(&mut cursor).await? else { break };
            spans += traces.iter().map(|trace| trace.spans.len()).sum::<usize>();
            let is_typical = request.is_typical;
            let inspect = move || {
                traces.iter().for_each(|trace| sample.add(trace, is_typical));
                sample
            };
            sample = self.reader.compute(inspect).await?;
            reservation.set(sample.memory_bytes() as u64 + cursor.memory_bytes()).await?;
        }
        self.missing.merge(cursor.take_missing());
        Ok(sample)
    }

    fn start_sample(&self, request: &SampleRequest) -> Result<ExportCursor> {
        let SampleRequest { query, nanos, traces_max, shard_share, .. } = request;
        let range = Some(TimeRange { start: UnixNanos(nanos.start), end: UnixNanos(nanos.end) });
        let search =
            SearchRequest { query: query.as_str().into(), range, ..SearchRequest::default() };
        let cursor = self.reader.start_sample(&search, *traces_max)?.with_shard_share(*shard_share);
        Ok(if self.request.is_quick { cursor.with_blocks_max(QUICK_BLOCKS_MAX) } else { cursor })
    }

    /// The traces of the next step, which may be none, and their memory. `None` at the end of the
    /// sample or of the time.
    async fn next_traces(
        &mut self,
        cursor: &mut ExportCursor,
    ) -> Result<Option<(Vec<Trace>, MemoryReservation)>> {
        if !self.has_time() {
            return Ok(None);
        }
        Ok(match Box::pin(self.reader.advance_sample(cursor)).await? {
            ExportStep::Finished => None,
            ExportStep::Listed => Some((Vec::new(), memory_budget::new_reservation())),
            ExportStep::Batch(batch) => {
                let traces = batch.traces.into_iter().map(|(id, spans)| Trace {
                    id,
                    spans: spans.into_iter().map(|span| span.span).collect(),
                });
                Some((traces.collect(), batch.reservation))
            }
        })
    }

    /// Marks the response if there is none left.
    fn has_time(&mut self) -> bool {
        let has_time = self.reader.monotonic() < self.deadline;
        if !has_time {
            let why =
                "not all services were inspected in time: choose a service, or a shorter range";
            self.missing.add("cut", "the sample".to_owned(), why);
        }
        has_time
    }
}
