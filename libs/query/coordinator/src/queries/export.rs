//! Runs exports: all matching spans, in batches, as slowly as the client reads them.
//!
//! An export may outlive any snapshot, so it has two phases that overlap. It *lists* the IDs of the
//! traces that may match in one snapshot, each once. It then *fetches* these traces from wherever
//! they are by then, and evaluates them. So flushes and merges neither repeat nor lose a trace, and
//! deletions apply at once. IDs are fetched source by source and in ascending order, which is the
//! order of pages, so the cost is linear.

mod fetch;
mod listing;
mod policy;

use std::collections::VecDeque;
use std::sync::Arc;

use clew_engine::{ExportPlan, ExportedSpan, envelope_bytes, traces_bytes};
use clew_model::trace::merge_traces_marking_conflicts;
use clew_model::{ErrorKind, TenantId, TimeRange, TraceId};
use clew_proto::query::v1 as query;
use clew_runtime::ServiceError;
use clew_runtime::memory_budget::{self, MemoryReservation};
use futures::future::BoxFuture;

use self::listing::TraceListing;
use self::policy::ExportPolicy;
use crate::coordinator::QueryCoordinator;
use crate::error::{ReadResult, unless_restarted};
use crate::partial::missing::MissingSources;
use crate::request::{SearchRequest, to_leaf_request};
use crate::split::fetch::{FetchedFragments, exceeds_fetch_limit};
use crate::split::logs::carriers_by_trace;

/// The size that a batch of traces should have, unless memory is scarce.
const BATCH_BYTES: u64 = 4 << 20;

/// Number of traces in the first batch, when their size is still unknown.
const FIRST_BATCH_TRACES: usize = 64;

/// Maximum size of the IDs that are listed ahead, unless memory is scarce.
const LISTED_BYTES: u64 = 16 << 20;

/// A batch and the listed IDs each take at most the memory for reads divided by this.
const MEMORY_DIVISOR: u64 = 32;

/// A batch reserves this many times its size: once for itself, once for selected values, and twice
/// for the rows that are encoded at a time.
const ENCODING_GROWTH: u64 = 4;

/// The memory of a selected value, apart from its text.
const SELECTED_VALUE_BYTES: u64 = 96;

/// How many snapshots a step takes if shards are flushed in the meantime.
const SNAPSHOTS_MAX: usize = 5;

/// The position of an export. It only moves when a step succeeds, so a failed step can be repeated.
#[derive(Debug)]
pub struct ExportCursor {
    plan: ExportPlan,
    request: query::SearchRequest,
    range: TimeRange,
    /// The tenants that have not been started.
    tenants: VecDeque<TenantId>,
    listing: Option<TraceListing>,
    /// The share of the shards that is listed.
    shard_share: f64,
    /// If set, only this many of their blocks are listed, unless they have few candidates.
    blocks_max: Option<usize>,
    batch_traces: usize,
    policy: Arc<ExportPolicy>,
}

/// The result of one step of an export.
#[derive(Debug)]
pub enum ExportStep {
    /// Traces were listed, and there is nothing to write yet.
    Listed,
    Batch(ExportBatch),
    Finished,
}

/// The exported spans of some traces.
#[derive(Debug)]
pub struct ExportBatch {
    pub tenant: TenantId,
    /// May be empty, if none of the candidates matched.
    pub traces: Vec<(TraceId, Vec<ExportedSpan>)>,
    /// The memory for the spans. Half of it is free for encoding them.
    pub reservation: MemoryReservation,
}

impl ExportCursor {
    /// The names of the selected fields, in TraceQL.
    pub fn selected_names(&self) -> Vec<String> {
        self.plan.selected().iter().map(ToString::to_string).collect()
    }

    /// The number of traces that each trace of the last batch stands for, if this is a sample.
    pub fn one_in(&self) -> u64 {
        self.listing.as_ref().map_or(1, |listing| listing.one_in)
    }

    /// Draws a sample from only about this share of the shards, if these are busy. [`Self::one_in`] then
    /// only refers to their traces.
    #[must_use]
    pub fn with_shard_share(self, shard_share: f64) -> ExportCursor {
        ExportCursor { shard_share, ..self }
    }

    /// Draws a sample from this many blocks, which are spread over the range, and from the heads. If
    /// these have few candidates, it takes more blocks, up to all.
    #[must_use]
    pub fn with_blocks_max(self, blocks_max: usize) -> ExportCursor {
        ExportCursor { blocks_max: Some(blocks_max), ..self }
    }

    /// The sources that a sample did without.
    pub fn take_missing(&self) -> MissingSources {
        self.policy.take_missing()
    }

    /// The memory that the cursor keeps between steps.
    pub fn memory_bytes(&self) -> u64 {
        self.listing.as_ref().map_or(0, TraceListing::memory_bytes)
    }
}

impl QueryCoordinator {
    /// Prepares an export of the spans that match `search` and start in its range or, with
    /// `whole_traces`, of all spans of their traces. Nothing is read yet.
    ///
    /// # Errors
    /// [`ServiceError`] if the query is invalid.
    pub fn start_export(
        &self,
        tenants: &[TenantId],
        search: &SearchRequest,
        whole_traces: bool,
    ) -> Result<ExportCursor, ServiceError> {
        let request = to_leaf_request(search, &self.context.config.query);
        Ok(ExportCursor {
            plan: ExportPlan::new(&search.query, &request, whole_traces)?,
            request,
            range: search.range.unwrap_or(TimeRange::ALL),
            tenants: tenants.iter().cloned().collect(),
            listing: None,
            shard_share: 1.0,
            blocks_max: None,
            batch_traces: FIRST_BATCH_TRACES,
            policy: Arc::new(ExportPolicy::Complete),
        })
    }

    /// Prepares an export of a uniform sample of at most `traces_max` whole traces per tenant. It
    /// skips what cannot be read.
    ///
    /// # Errors
    /// [`ServiceError`] if the query is invalid.
    pub fn start_sample(
        &self,
        tenants: &[TenantId],
        search: &SearchRequest,
        traces_max: usize,
    ) -> Result<ExportCursor, ServiceError> {
        let policy = Arc::new(ExportPolicy::Sample { traces_max, missing: Default::default() });
        // An export ignores the limit, but a search must have one.
        let search = SearchRequest { limit: 1, spans_per_spanset: 1, ..search.clone() };
        Ok(ExportCursor { policy, ..self.start_export(tenants, &search, true)? })
    }

    /// Does a bounded amount of work on an export.
    ///
    /// # Errors
    /// [`ServiceError`] if anything cannot be read: an export is never partial.
    pub fn advance_export<'a>(
        &'a self,
        cursor: &'a mut ExportCursor,
    ) -> BoxFuture<'a, Result<ExportStep, ServiceError>> {
        Box::pin(async move {
            let memory_share = self.context.reads.limit() / MEMORY_DIVISOR;
            let Some(listing) = cursor.listing.as_mut().filter(|listing| !listing.is_finished())
            else {
                let Some(tenant) = cursor.tenants.front() else { return Ok(ExportStep::Finished) };
                let listing = self.retry_after_flushes(|| self.list_snapshot(tenant, cursor));
                cursor.listing = Some(listing.await?);
                cursor.tenants.pop_front();
                return Ok(ExportStep::Listed);
            };
            // The rate of a sample is only known once everything has been listed.
            let is_sample = cursor.policy.traces_max().is_some();
            let has_room = is_sample || listing.listed_bytes() < LISTED_BYTES.min(memory_share);
            if listing.has_blocks() && has_room {
                self.list_blocks(listing).await?;
                return Ok(ExportStep::Listed);
            }
            loop {
                let count = cursor.batch_traces.min(listing.next_ids().len());
                match self.read_batch(listing, count).await {
                    Ok((batch, bytes)) => {
                        listing.advance(count);
                        let fitting = BATCH_BYTES.min(memory_share) * count as u64 / bytes.max(1);
                        let fitting = usize::try_from(fitting).unwrap_or(usize::MAX);
                        // Growth is limited, because later traces may be larger.
                        cursor.batch_traces = fitting.clamp(1, cursor.batch_traces.max(count * 4));
                        return Ok(ExportStep::Batch(batch));
                    }
                    Err(error) if exceeds_fetch_limit(&error) && count > 1 => {
                        cursor.batch_traces = count / 2;
                    }
                    Err(error) if exceeds_fetch_limit(&error) => {
                        let id = listing.next_ids().first().map(ToString::to_string);
                        let message =
                            format!("trace {}: {}", id.unwrap_or_default(), error.message);
                        let error = ServiceError { message, ..error };
                        cursor.policy.skip_source("cut", "large traces".to_owned(), error)?;
                        listing.advance(count);
                        return Ok(ExportStep::Listed);
                    }
                    Err(error) => return Err(error),
                }
            }
        })
    }

    /// Repeats an attempt, which takes a new snapshot, while shards are flushed in the meantime.
    async fn retry_after_flushes<T, F: Future<Output = ReadResult<T>>>(
        &self,
        attempt: impl Fn() -> F,
    ) -> Result<T, ServiceError> {
        for _ in 0..SNAPSHOTS_MAX {
            if let Some(value) = unless_restarted(attempt().await)? {
                return Ok(value);
            }
            self.context.metrics.restarts.inc();
        }
        let message = "a shard was flushed during every attempt to read it";
        Err(ServiceError::new(ErrorKind::Unavailable, "not_all_readable", message))
    }

    /// The spans of the next `count` listed traces, and the size of these traces.
    async fn read_batch(
        &self,
        listing: &TraceListing,
        count: usize,
    ) -> Result<(ExportBatch, u64), ServiceError> {
        let FetchedFragments { traces, summaries, weights, reservations, .. } =
            self.fetch_listed(listing, count).await?;
        let logs = Box::pin(self.fetch_listed_logs(listing, count)).await?;
        let (plan, records_max) = (listing.plan.clone(), self.context.config.log_cap.0 as usize);
        let values = traces.iter().map(|t| t.spans.len()).sum::<usize>() * plan.selected().len();
        let mut bytes =
            traces_bytes(&traces) + envelope_bytes(&traces) + values as u64 * SELECTED_VALUE_BYTES;
        // The records are copied into their spans.
        bytes += 2 * traces_bytes(&logs.traces);
        drop((reservations, logs.reservations));
        let mut reservation = memory_budget::new_reservation();
        reservation.grow(bytes * ENCODING_GROWTH).await?;
        let (traces, carriers) = self
            .compute(move || {
                (merge_traces_marking_conflicts(traces), carriers_by_trace(logs.traces))
            })
            .await?;
        let evaluate = Arc::new(move |mut room: u64| {
            let evaluated = traces.iter().filter_map(|trace| {
                let weight = weights.get(&trace.id).copied().unwrap_or(1);
                match plan.evaluate(
                    (trace, summaries.get(&trace.id)),
                    (carriers.get(&trace.id), records_max),
                    weight,
                    &mut room,
                ) {
                    Ok(Some(spans)) if spans.is_empty() => None,
                    result => Some(result.map(|spans| Some((trace.id, spans?)))),
                }
            });
            evaluated.collect::<Result<Option<Vec<_>>, _>>()
        });
        // The size of the selected values only shows during the evaluation.
        loop {
            let evaluate = Arc::clone(&evaluate);
            if let Some(traces) = self.compute(move || evaluate(bytes)).await?? {
                let tenant = listing.snapshot.tenant.clone();
                return Ok((ExportBatch { tenant, traces, reservation }, bytes));
            }
            bytes *= 2;
            reservation.set(bytes * ENCODING_GROWTH).await?;
        }
    }
}
