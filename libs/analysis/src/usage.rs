//! Reads the sums and the samples from which `clew_usage` reports.

mod sample_cache;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use clew_api::PartialNotice;
use clew_api::usage::UsageResponse;
use clew_coordinator::queries::export::ExportStep;
use clew_coordinator::request::SearchRequest;
use clew_coordinator::{MissingSources, PartialResult};
use clew_model::{TimeRange, Trace, UnixNanos};
use clew_rollup::{
    CallSide, FamilySet, Minute, RollupSelection, RollupSeries, SeriesFamily, ServiceIdentity,
    ServiceScope, ServiceSet, USER_SERVICE,
};
use clew_runtime::ServiceError;
use clew_runtime::memory_budget::{self, MemoryReservation};
pub use clew_usage::RuleWriter;
use clew_usage::{SamplePlan, SampleRequest, UsageReport, UsageSample, UsageTotals};

use self::sample_cache::SampleOrigin;
pub use self::sample_cache::UsageSampleCache;
use crate::TenantReader;
use crate::services::suggest;

/// A sample of large traces ends early, after this many spans.
const SAMPLE_SPANS_MAX: usize = 100_000;

type Result<T> = std::result::Result<T, ServiceError>;

#[derive(Debug, Clone)]
pub struct UsageRequest {
    pub minutes: Range<Minute>,
    pub scope: ServiceScope,
    pub service: Option<String>,
    pub limit: usize,
    /// `None` if no rules are to be suggested.
    pub rules: Option<RuleWriter>,
}

/// # Errors
/// [`ServiceError`] if a limit is exceeded, or if nothing can be read.
pub async fn report_usage(
    reader: TenantReader<'_>,
    request: &UsageRequest,
    samples: &UsageSampleCache,
) -> Result<PartialResult<UsageResponse>> {
    let deadline = reader.monotonic().saturating_add(reader.timeout() / 2);
    let stored = reader.stored_range(&request.minutes).await?;
    let (minutes, resolution) = (stored.minutes.clone(), stored.resolution());
    let mut scan =
        UsageScan { reader, request, deadline, missing: stored.missing, reservations: Vec::new() };
    let totals =
        Arc::new(Box::pin(scan.read_totals(UsageTotals::new(minutes.clone(), resolution))).await?);
    let previous = Box::pin(scan.read_previous(&minutes)).await?;
    let root_servers = Box::pin(scan.read_root_servers(&minutes)).await?;
    let sample = Box::pin(scan.find_sample(&totals, samples)).await?;
    let UsageRequest { scope, service, limit, rules, .. } = request.clone();
    let report = move || {
        let report = UsageReport {
            totals: &totals,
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

impl UsageScan<'_> {
    async fn read_totals(&mut self, mut totals: UsageTotals) -> Result<UsageTotals> {
        let named =
            self.request.service.as_deref().map(|name| ServiceSet::Named(vec![name.into()]));
        let selection =
            RollupSelection { services: named.unwrap_or_default(), ..totals.selection() };
        // A span costs the same, however many it stands for.
        let mut pending =
            vec![RollupSelection { weights: false, ..selection.in_scope(&self.request.scope) }];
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

    /// `None` if rollups only have whole hours of the range before.
    async fn read_previous(&mut self, minutes: &Range<Minute>) -> Result<Option<UsageTotals>> {
        let Some(start) = minutes.start.checked_sub(minutes.end - minutes.start) else {
            return Ok(None);
        };
        let before = start..minutes.start;
        if self.reader.stored_range(&before).await?.minutes != before {
            return Ok(None);
        }
        self.read_totals(UsageTotals::new(before, RollupSelection::WHOLE_RANGE)).await.map(Some)
    }

    async fn read_root_servers(
        &mut self,
        minutes: &Range<Minute>,
    ) -> Result<BTreeMap<ServiceIdentity, u64>> {
        let selection = RollupSelection {
            minutes: minutes.clone(),
            step: RollupSelection::WHOLE_RANGE,
            families: FamilySet::NONE.with(SeriesFamily::Calls),
            histograms: FamilySet::NONE,
            services: ServiceSet::Named(vec![USER_SERVICE.into()]),
            ..RollupSelection::ALL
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
        if let Some(sample) = cache.get(&origin) {
            return Ok(sample);
        }
        let sample = Arc::new(self.read_samples(totals).await?);
        if !self.missing.is_temporary() && self.reader.monotonic() < self.deadline {
            cache.insert(origin, &sample);
        }
        Ok(sample)
    }

    async fn read_samples(&mut self, totals: &Arc<UsageTotals>) -> Result<UsageSample> {
        let mut plan = SamplePlan::new(&self.request.scope, self.request.service.as_deref());
        let mut sample = UsageSample::new(totals, self.reader.rollup_options(), self.reader.now());
        let mut reservation = memory_budget::new_reservation();
        while self.has_time() {
            let totals = Arc::clone(totals);
            let choose = move || (plan.next_request(&totals, &sample), plan, sample);
            let request;
            (request, plan, sample) = self.reader.compute(choose).await?;
            let Some(request) = request else { break };
            sample = self.read_sample(sample, request, &mut reservation).await?;
        }
        self.reservations.push(reservation);
        Ok(sample)
    }

    async fn read_sample(
        &mut self,
        mut sample: UsageSample,
        SampleRequest { query, nanos, traces_max, shard_share, is_typical }: SampleRequest,
        reservation: &mut MemoryReservation,
    ) -> Result<UsageSample> {
        let range = TimeRange { start: UnixNanos(nanos.start), end: UnixNanos(nanos.end) };
        let search = SearchRequest { query, range: Some(range), ..SearchRequest::default() };
        let (mut cursor, mut spans) =
            (self.reader.start_sample(&search, traces_max)?.with_shard_share(shard_share), 0);
        while spans < SAMPLE_SPANS_MAX && self.has_time() {
            reservation.set(sample.memory_bytes() as u64 + cursor.memory_bytes()).await?;
            let batch = match Box::pin(self.reader.advance_sample(&mut cursor)).await? {
                ExportStep::Listed => continue,
                ExportStep::Finished => break,
                ExportStep::Batch(batch) => batch,
            };
            spans += batch.traces.iter().map(|(_, spans)| spans.len()).sum::<usize>();
            let inspect = move || {
                for (id, spans) in batch.traces {
                    let spans = spans.into_iter().map(|span| span.span).collect();
                    sample.add(&Trace { id, spans }, is_typical);
                }
                sample
            };
            sample = self.reader.compute(inspect).await?;
        }
        self.missing.merge(cursor.take_missing());
        Ok(sample)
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
