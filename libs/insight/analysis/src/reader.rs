//! All that an analysis can ask of the cluster.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use clew_block::StepGrid;
use clew_coordinator::queries::export::{ExportCursor, ExportStep};
use clew_coordinator::queries::messages::MessageSampler;
use clew_coordinator::queries::storage::BlockComposition;
use clew_coordinator::request::SearchRequest;
use clew_coordinator::request::metrics::MetricsRequest;
use clew_coordinator::{
    MetricsOutput, MissingSources, PartialResult, QueryCoordinator, SearchProgress, SearchResult,
    SearchTimeLimit, SeriesProgress, SpanCountQuery, SpanCoverage, TenantRollups,
};
use clew_engine::{PartialRollup, RollupPlan};
use clew_model::{TenantId, TimeRange, Trace, TraceId, UnixNanos};
use clew_promql::QueueWaitSample;
use clew_rollup::{
    Minute, Rollup, RollupOptions, RollupSelection, ServiceSet, TailSamplingPolicy, TailWeights,
};
use clew_runtime::{Clock, ServiceError, memory_budget};
use clew_traceql::FieldExpr;
use clew_usage::{RetentionPolicy, StoredTotals};
use futures::future::{BoxFuture, try_join_all};

type Result<T> = std::result::Result<T, ServiceError>;

/// How long a response waits for the metastore, if it can do without the retention.
const RETENTION_WAIT: Duration = Duration::from_secs(3);

/// Reads the rollups, search results and traces of some tenants, for one request. A read fails if it
/// exceeds a limit, or if nothing can be read.
#[derive(Clone, Copy)]
pub struct TenantReader<'a> {
    coordinator: &'a QueryCoordinator,
    tenants: &'a [TenantId],
    policy: Option<&'a Arc<TailSamplingPolicy>>,
}

impl<'a> TenantReader<'a> {
    pub const fn new(coordinator: &'a QueryCoordinator, tenants: &'a [TenantId]) -> Self {
        TenantReader { coordinator, tenants, policy: None }
    }

    /// A reader whose rollups have the weights that a tail sampler did not record.
    #[must_use]
    pub fn with_sampler(self, sampler: Option<&'a impl AsRef<Arc<TailSamplingPolicy>>>) -> Self {
        TenantReader { policy: sampler.map(AsRef::as_ref), ..self }
    }

    pub(crate) async fn is_bucket_down(self) -> bool {
        self.coordinator.is_bucket_down().await
    }

    /// What the sampler keeps, for the figures that do not come from rollups.
    pub(crate) const fn sampling_policy(self) -> Option<&'a Arc<TailSamplingPolicy>> {
        self.policy
    }

    pub(crate) const fn tenants(self) -> &'a [TenantId] {
        self.tenants
    }

    pub(crate) fn now(self) -> UnixNanos {
        self.coordinator.clock().now_unix()
    }

    pub(crate) fn clock(self) -> Clock {
        self.coordinator.clock().clone()
    }

    pub(crate) fn monotonic(self) -> Duration {
        self.coordinator.clock().monotonic()
    }

    pub(crate) const fn timeout(self) -> Duration {
        self.coordinator.query_timeout()
    }

    pub(crate) fn limits(self) -> &'a clew_coordinator::QueryConfig {
        self.coordinator.query_limits()
    }

    /// Runs an optional read. Returns `None` if it misses `deadline`, on the monotonic clock.
    pub(crate) async fn until<T>(self, deadline: Duration, read: BoxFuture<'_, T>) -> Option<T> {
        self.coordinator.clock().timeout(deadline.saturating_sub(self.monotonic()), read).await
    }

    /// Runs CPU-heavy work outside of the async threads.
    pub(crate) async fn compute<T: Send + 'static>(
        self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T> {
        self.coordinator.compute(work).await
    }
}

/// Rollups.
impl TenantReader<'_> {
    /// How new spans are counted.
    pub(crate) fn rollup_options(self) -> RollupOptions {
        self.coordinator.rollup_options()
    }

    pub(crate) async fn rollups(
        self,
        selection: &RollupSelection,
    ) -> Result<PartialResult<TenantRollups>> {
        let Some((policy, [own, requests])) =
            self.policy.cloned().zip(TailSamplingPolicy::selections(selection))
        else {
            return self.coordinator.rollups(self.tenants, selection).await;
        };
        let read = self.coordinator.rollups(self.tenants, &own).await?;
        Box::pin(self.weigh(policy, requests, read)).await
    }

    async fn weigh(
        self,
        policy: Arc<TailSamplingPolicy>,
        requests: RollupSelection,
        PartialResult { mut value, missing }: PartialResult<TenantRollups>,
    ) -> Result<PartialResult<TenantRollups>> {
        let read = match self.coordinator.rollups(self.tenants, &requests).await {
            Err(error) if memory_budget::is_too_large(&error) => None,
            read => Some(read?.value),
        };
        let weigh = move || {
            let empty = Rollup::default();
            let counted = read.as_ref().map_or(&empty, |read| &read.rollup);
            value.rollup = TailWeights::new(&policy, &requests, counted).apply(&value.rollup);
            value
        };
        let mut value = self.compute(weigh).await?;
        value.reservation.set((value.rollup.bytes() + value.peers.bytes()) as u64).await?;
        Ok(PartialResult { value, missing })
    }

    /// Reads as much of the last pending selection as fits into memory. The rest stays pending.
    pub(crate) async fn next_rollups(
        self,
        pending: &mut Vec<RollupSelection>,
    ) -> Result<Option<(RollupSelection, PartialResult<TenantRollups>)>> {
        if self.policy.is_some()
            && let Some(next) = pending.last_mut()
            && let Some([own, _]) = TailSamplingPolicy::selections(next)
        {
            *next = own;
        }
        let Some((selection, mut read)) =
            self.coordinator.next_rollups(self.tenants, pending).await?
        else {
            return Ok(None);
        };
        if let Some((policy, [_, requests])) =
            self.policy.cloned().zip(TailSamplingPolicy::selections(&selection))
        {
            read = Box::pin(self.weigh(policy, requests, read)).await?;
        }
        Ok(Some((selection, read)))
    }

    /// Counts some traces, each of which is given with the range to look in.
    pub(crate) async fn roll_up_traces(
        self,
        traces: &[(TraceId, TimeRange)],
        plan: &RollupPlan,
        missing: &mut MissingSources,
    ) -> Result<Vec<PartialRollup>> {
        let TenantReader { coordinator, tenants, .. } = self;
        let reads =
            traces.iter().map(|(id, near)| coordinator.trace(tenants, *id, Some(*near), None));
        let (mut traces, mut reservations) = (Vec::new(), Vec::new());
        for response in try_join_all(reads).await? {
            missing.merge(response.missing);
            traces.extend(response.value.trace);
            reservations.extend(response.value.reservations);
        }
        coordinator.roll_up_traces(traces, plan, missing).await
    }
}

/// The bucket.
impl TenantReader<'_> {
    pub(crate) async fn stored_totals(
        self,
        range: TimeRange,
        missing: &mut MissingSources,
    ) -> Result<StoredTotals> {
        let empty = StoredTotals::new(range, self.now());
        self.coordinator.fold_blocks(self.tenants, empty, StoredTotals::add, missing).await
    }

    /// Whether some minutes have so many spans that a first view of them should not read all.
    pub(crate) async fn has_many_spans(self, minutes: &Range<Minute>) -> Result<bool> {
        let range = crate::minutes::time_range(minutes);
        self.coordinator.has_many_spans(self.tenants, range).await
    }

    pub(crate) async fn block_composition(
        self,
        tenant: &TenantId,
        range: TimeRange,
        missing: &mut MissingSources,
    ) -> Result<BlockComposition> {
        self.coordinator.block_composition(tenant, range, missing).await
    }

    /// The tenant's own retention, or else `default`. `None` for several tenants, and if the metastore
    /// does not answer.
    pub(crate) async fn retention(self, default: RetentionPolicy) -> Option<RetentionPolicy> {
        let [tenant] = self.tenants else { return None };
        let read = Box::pin(self.coordinator.tenant_retention(tenant));
        let own = self.until(self.monotonic().saturating_add(RETENTION_WAIT), read).await?.ok()?;
        Some(RetentionPolicy {
            age: own.retention_nanos.map_or(default.age, Duration::from_nanos),
            bytes: own.retention_bytes.unwrap_or(default.bytes),
        })
    }
}

/// Searches.
impl TenantReader<'_> {
    pub(crate) async fn search(
        self,
        request: &SearchRequest,
    ) -> Result<PartialResult<SearchResult>> {
        self.coordinator.search(self.tenants, request, &SearchProgress::default()).await
    }

    /// A search that returns what it has found shortly before `deadline`, on the monotonic clock.
    pub(crate) async fn search_until(
        self,
        request: &SearchRequest,
        deadline: Duration,
    ) -> Result<PartialResult<SearchResult>> {
        let time_left = deadline.saturating_sub(self.monotonic());
        let limit = SearchTimeLimit::new(self.coordinator.clock(), time_left);
        let progress = SearchProgress::default();
        self.coordinator.search_within(self.tenants, request, &progress, Some(&limit)).await
    }

    pub(crate) async fn metrics(
        self,
        request: &MetricsRequest,
    ) -> Result<PartialResult<MetricsOutput>> {
        Box::pin(self.coordinator.metrics(self.tenants, request, &SeriesProgress::default())).await
    }

    /// The number of stored spans that pass a filter, and that rollups count in `grid`.
    pub(crate) async fn count_spans(
        self,
        filter: FieldExpr,
        grid: StepGrid,
        missing: &mut MissingSources,
    ) -> Result<f64> {
        let query = [SpanCountQuery { filter, as_stored: true }];
        let mut sum = 0.0;
        for tenant in self.tenants {
            let counted = self.coordinator.count_spans(tenant, &query, grid).await?;
            missing.merge(counted.missing);
            sum += counted.value.iter().flatten().sum::<f64>();
        }
        Ok(sum)
    }

    pub(crate) async fn last_deletion(self) -> Result<u64> {
        self.coordinator.last_deletion(self.tenants).await
    }

    /// Where in `range` retention has removed spans. Unlike [`Self::span_coverage`], it reads no block.
    pub(crate) async fn expired_spans(
        self,
        range: TimeRange,
        missing: &mut MissingSources,
    ) -> Result<SpanCoverage> {
        self.coordinator.expired_spans(self.tenants, range, missing).await
    }

    /// Where in `range` retention or sampling has removed spans.
    pub(crate) async fn span_coverage(
        self,
        range: TimeRange,
        missing: &mut MissingSources,
    ) -> Result<SpanCoverage> {
        self.coordinator.span_coverage(self.tenants, range, missing).await
    }
}

/// Whole traces.
impl<'a> TenantReader<'a> {
    /// What `extract` returns for each of some traces. Those that cannot be read are left out.
    pub(crate) async fn scan_traces<T: Send + 'static>(
        self,
        ids: Vec<TraceId>,
        range: TimeRange,
        extract: impl Fn(&Trace) -> Vec<T> + Send + Sync + 'static,
    ) -> Result<Vec<T>> {
        self.coordinator.scan_traces(self.tenants, ids, range, extract).await
    }

    /// The same, with the log records of the traces as events.
    pub(crate) async fn scan_traces_with_logs<T: Send + 'static>(
        self,
        ids: Vec<TraceId>,
        range: TimeRange,
        extract: impl Fn(&Trace) -> Vec<T> + Send + Sync + 'static,
    ) -> Result<Vec<T>> {
        self.coordinator.scan_traces_with_logs(self.tenants, ids, range, extract).await
    }

    /// Prepares a uniform sample of at most `traces_max` matching traces per tenant.
    pub(crate) fn start_sample(
        self,
        search: &SearchRequest,
        traces_max: usize,
    ) -> Result<ExportCursor> {
        self.coordinator.start_sample(self.tenants, search, traces_max)
    }

    pub(crate) async fn advance_sample(self, cursor: &mut ExportCursor) -> Result<ExportStep> {
        self.coordinator.advance_export(cursor).await
    }

    pub(crate) const fn message_sampler<E: Clone + Send + Sync + 'static>(
        self,
    ) -> MessageSampler<'a, E> {
        MessageSampler::new(self.coordinator, self.tenants)
    }

    /// A sample of the waits of linked messages, in a range of milliseconds since 1970.
    pub(crate) async fn queue_waits(
        self,
        consumers: &ServiceSet,
        millis: Range<i64>,
    ) -> Result<QueueWaitSample> {
        Box::pin(self.coordinator.sample_queue_waits(self.tenants, consumers, millis)).await
    }
}
