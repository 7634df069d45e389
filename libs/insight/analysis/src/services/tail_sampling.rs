//! Finds the traces that show what a tail sampler keeps, if it does not record its rate.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use clew_coordinator::request::SearchRequest;
use clew_coordinator::{MissingSources, PartialResult, SearchResult};
use clew_model::time::HOUR_MINUTES;
use clew_model::{ErrorKind, TraceId};
use clew_proto::tempopb::TraceSearchMetadata;
use clew_rollup::{
    Minute, RollupSelection, SeriesFamily, ServiceScope, TailSamplingPolicy, to_minute,
    truncate_text,
};
use clew_runtime::ServiceError;
use clew_sampling::{KeptTrace, LatestRate, SamplingScheme};
use clew_slo::{Slo, SloHistory};
use futures::future::BoxFuture;

use crate::TenantReader;
use crate::minutes::time_range;
use crate::requests::{select_counts, trace_search};

/// So many traces show a rate to within a few percent.
const TRACES: u32 = 200;

/// How many minutes before a time the traces may be that show the rate at that time.
const LOOKBACK: u32 = 360;

const SUCCESSFUL: &str = "nestedSetParent < 0 && status != error";

const TOO_SLOW: &str = "the search took too long";

/// A tail sampler whose traces have no weights: how it chooses by ID, and what it keeps. A
/// [reader](TenantReader::with_sampler) estimates the weights from it.
#[derive(Debug, Clone, PartialEq)]
pub struct DetectedSampler {
    scheme: SamplingScheme,
    policy: Arc<TailSamplingPolicy>,
}

impl AsRef<Arc<TailSamplingPolicy>> for DetectedSampler {
    fn as_ref(&self) -> &Arc<TailSamplingPolicy> {
        &self.policy
    }
}

impl DetectedSampler {
    /// Detects a tail sampler that is active at the end of `minutes`, and infers its rates in that
    /// range and in the hours before. Without a sampler, this costs one small search.
    ///
    /// # Errors
    /// If a search fails or takes too long. Shares of failed or slow requests may then be far too high.
    pub async fn find(
        reader: TenantReader<'_>,
        minutes: Range<Minute>,
    ) -> Result<Option<DetectedSampler>, ServiceError> {
        let deadline = reader.monotonic() + reader.timeout() / 2;
        if !is_sampled_by_id(reader, &minutes, deadline).await? {
            return Ok(None);
        }
        finish_by(reader, deadline, Box::pin(DetectedSampler::infer(reader, minutes))).await
    }

    /// The same for a response, which is partial if the search fails.
    pub async fn find_or_mark(
        reader: TenantReader<'_>,
        minutes: Range<Minute>,
    ) -> PartialResult<Option<DetectedSampler>> {
        let (began, timeout) = (reader.monotonic(), reader.timeout());
        let found = match is_sampled_by_id(reader, &minutes, began + timeout / 6).await {
            Ok(true) => {
                let infer = Box::pin(DetectedSampler::infer(reader, minutes));
                finish_by(reader, began + timeout / 2, infer).await
            }
            // Nothing points to a sampler, and recent sums have to stay usable while the bucket is down.
            Err(_) if Box::pin(reader.is_bucket_down()).await => Ok(None),
            other => other.map(|_| None),
        };
        let mut missing = MissingSources::default();
        if let Err(error) = &found {
            DetectedSampler::mark_unknown(error, &mut missing);
        }
        PartialResult { value: found.ok().flatten(), missing }
    }

    /// Marks a response whose weights could not be estimated.
    pub fn mark_unknown(error: &ServiceError, missing: &mut MissingSources) {
        let source = "the search for a tail sampler, which would make error rates too high";
        missing.add("sampler", source.to_owned(), error.message.as_str());
    }

    /// The minutes whose traces rule a sampler out. Ranges for which they are equal can share a search.
    pub fn searched_minutes(minutes: &Range<Minute>) -> Range<Minute> {
        minutes.start.min(minutes.end.saturating_sub(HOUR_MINUTES))..minutes.end
    }

    async fn infer(
        reader: TenantReader<'_>,
        minutes: Range<Minute>,
    ) -> Result<Option<DetectedSampler>, ServiceError> {
        let traces = successful(reader, "true", minutes.end).await?;
        let Some((scheme, latest)) = SamplingScheme::detect(&traces) else { return Ok(None) };
        if let Some(last) = traces.first()
            && Box::pin(has_small_weights(reader, last.start)).await?
        {
            return Ok(None);
        }
        let mut policy = scheme.describe(latest, &traces);
        // Few of these traces are slow, so a sample of longer ones shows the threshold much better.
        let mut durations = Vec::from_iter(traces.iter().map(|trace| trace.nanos));
        durations.sort_unstable();
        let median = durations.get(durations.len() / 2).copied().unwrap_or(0);
        let long = policy.slow_nanos.map_or(median.saturating_mul(4), |slow| slow / 3 * 2);
        let longer = successful(reader, &format!("trace:duration > {long}ns"), minutes.end).await?;
        policy.slow_nanos =
            scheme.slow_nanos(latest.rate, &longer).into_iter().chain(policy.slow_nanos).min();
        let failed = newest(reader, "{ status = error }".to_owned(), minutes.end).await?;
        if !scheme.is_tail_sampler(&policy, &failed) {
            return Ok(None);
        }
        let is_fast = policy.slow_nanos.map(|slow| format!("trace:duration < {slow}ns"));
        let is_fast = is_fast.unwrap_or_else(|| "true".to_owned());
        let minutes = minutes.start.saturating_sub(LOOKBACK)..minutes.end;
        policy.rates = RateSearch { reader, scheme, is_fast }.rates(latest, minutes).await?;
        policy.services = scheme.sampled_services(&policy, &traces);
        Ok(Some(DetectedSampler { scheme, policy: Arc::new(policy) }))
    }

    /// Says which figures are estimates and which are distorted, and how to end that.
    pub fn warning(&self) -> String {
        let percent = (self.policy.rate_at(Minute::MAX) * 10_000.0).round() / 100.0;
        format!(
            "These traces look tail-sampled, but do not say at what rate. Their IDs show that about \
             {percent} % are kept, apart from errors. Health, the map, changes, diagnoses and alerts \
             are estimates based on that. TraceQL and PromQL count what has arrived, so their error \
             rates and percentiles are too high. Start the sampling collector (0.162 or later) with \
             --feature-gates=processor.tailsamplingprocessor.usetracestate."
        )
    }

    /// The history of an SLO before sampling. Its rule may differ from the sampler's policies, so its
    /// good and its bad requests each get the weight that their own IDs show.
    ///
    /// # Errors
    /// If a search fails.
    pub async fn weigh_history(
        &self,
        reader: TenantReader<'_>,
        slo: &Slo,
        history: &SloHistory,
    ) -> Result<SloHistory, ServiceError> {
        let [good, _] = slo.conditions();
        let mut shares = [None; 2];
        for (share, query) in shares.iter_mut().zip([format!("{{ {good} }}"), slo.bad_filter()]) {
            *share = self
                .scheme
                .chosen_share(&self.policy, &newest(reader, query, history.until()).await?);
        }
        Ok(history.weighted(|minutes| {
            let rate = self.policy.mean_rate(minutes);
            shares.map(|share| share.map_or(1.0, |share: f64| (share / rate).max(1.0)))
        }))
    }
}

/// Whether the IDs of successful traces show a sampler. In most tenants, this is the only search.
async fn is_sampled_by_id(
    reader: TenantReader<'_>,
    minutes: &Range<Minute>,
    deadline: Duration,
) -> Result<bool, ServiceError> {
    // Any traces will do, and these are much cheaper to find than the newest.
    let recent = DetectedSampler::searched_minutes(minutes);
    let request = SearchRequest {
        exemplars_only: true,
        ..traces_request(&format!("{{ {SUCCESSFUL} }}"), recent)
    };
    // With a time limit, the traces of the heads come back even if blocks do not answer.
    let found = finish_by(reader, deadline, Box::pin(reader.search_until(&request, deadline)));
    let found = found.await?;
    if found.value.response.traces.is_empty() && found.missing.is_temporary() {
        return Err(search_error(found.missing.causes().unwrap_or_default()));
    }
    let any = unweighted(&fair_sample(found)?, true);
    reader.compute(move || SamplingScheme::detect(&any).is_some()).await
}

/// `deadline` is on the monotonic clock.
async fn finish_by<T>(
    reader: TenantReader<'_>,
    deadline: Duration,
    search: BoxFuture<'_, Result<T, ServiceError>>,
) -> Result<T, ServiceError> {
    let found = reader.until(deadline, search).await;
    found.ok_or_else(|| search_error(TOO_SLOW.to_owned()))?
}

/// Whether senders have recorded weights in a minute that search results round to 1.
async fn has_small_weights(reader: TenantReader<'_>, minute: Minute) -> Result<bool, ServiceError> {
    let selection = RollupSelection {
        minutes: minute..minute.saturating_add(1),
        step: 1,
        ..select_counts(SeriesFamily::Operations)
    };
    let read = reader.rollups(&selection.in_scope(&ServiceScope::ALL)).await?.value;
    Ok(read.rollup.series().iter().any(|of| of.multiplier() > 1.0 && of.multiplier() < 1.5))
}

fn search_error(message: String) -> ServiceError {
    ServiceError::new(ErrorKind::Unavailable, "sampler", message)
}

/// Looks for the times at which the rate of a sampler has changed.
struct RateSearch<'a> {
    reader: TenantReader<'a>,
    scheme: SamplingScheme,
    is_fast: String,
}

impl RateSearch<'_> {
    async fn rate_before(&self, end: Minute) -> Result<Option<LatestRate>, ServiceError> {
        Ok(self.scheme.latest_rate(&successful(self.reader, &self.is_fast, end).await?))
    }

    /// The last three changes in some minutes. The rate before them applies to all earlier times.
    async fn rates(
        &self,
        roughly: LatestRate,
        Range { start, mut end }: Range<Minute>,
    ) -> Result<BTreeMap<Minute, f64>, ServiceError> {
        let (mut rates, mut current) =
            (BTreeMap::new(), self.rate_before(end).await?.unwrap_or(roughly));
        while rates.len() < 3 && start < end {
            let Some(since) = self.find_start(current, start..end).await? else { break };
            let earlier = self.rate_before(since).await?.filter(|of| !of.is_near(current.rate));
            let Some(earlier) = earlier.filter(|_| since < end) else { break };
            rates.insert(since, current.rate);
            (current, end) = (earlier, since);
        }
        rates.insert(0, current.rate);
        Ok(rates)
    }

    /// When the rate at the end of some minutes began, unless that was before them.
    async fn find_start(
        &self,
        current: LatestRate,
        Range { mut start, mut end }: Range<Minute>,
    ) -> Result<Option<Minute>, ServiceError> {
        let mut since = current.since;
        if since.is_none()
            && self.rate_before(start).await?.is_some_and(|of| of.is_near(current.rate))
        {
            return Ok(None);
        }
        while since.is_none() && end - start > 1 {
            let middle = start.midpoint(end);
            match self.rate_before(middle).await?.filter(|of| of.is_near(current.rate)) {
                Some(same) => (end, since) = (middle, same.since),
                None => start = middle,
            }
        }
        Ok(since.or(Some(start)))
    }
}

/// The newest traces before a minute that have no failed span, and whose root meets a condition.
async fn successful(
    reader: TenantReader<'_>,
    condition: &str,
    end: Minute,
) -> Result<Vec<KeptTrace>, ServiceError> {
    let query = format!("{{ {SUCCESSFUL} && {condition} }}");
    Ok(unweighted(&search(reader, query, end).await?, true))
}

async fn newest(
    reader: TenantReader<'_>,
    query: String,
    end: Minute,
) -> Result<Vec<KeptTrace>, ServiceError> {
    Ok(unweighted(&search(reader, query, end).await?, false))
}

async fn search(
    reader: TenantReader<'_>,
    query: String,
    end: Minute,
) -> Result<Vec<TraceSearchMetadata>, ServiceError> {
    let request = traces_request(&query, end.saturating_sub(LOOKBACK)..end);
    fair_sample(Box::pin(reader.search(&request)).await?)
}

fn traces_request(query: &str, Range { start, end }: Range<Minute>) -> SearchRequest {
    trace_search(query, time_range(&(start..end.max(start + 1))), TRACES)
}

/// The traces of a search, unless too many may be missing. Each shard has a fair sample, so the others
/// can speak for one that is missing. The traces of a missing block may be all that there are of some time.
fn fair_sample(
    PartialResult { value, missing }: PartialResult<SearchResult>,
) -> Result<Vec<TraceSearchMetadata>, ServiceError> {
    let lacks_blocks = value.searched_after.is_some()
        || missing.temporary_reasons().any(|reason| ["block", "timeout"].contains(&reason));
    if lacks_blocks && value.response.traces.len() < TRACES as usize {
        return Err(search_error(missing.causes().unwrap_or_else(|| TOO_SLOW.to_owned())));
    }
    Ok(value.response.traces)
}

/// The traces that have no weight, the newest first.
fn unweighted(traces: &[TraceSearchMetadata], skips_failed: bool) -> Vec<KeptTrace> {
    let has_failed =
        |trace: &TraceSearchMetadata| trace.service_stats.iter().any(|of| of.stats.error_count > 0);
    let mut traces = Vec::from_iter(
        traces.iter().filter(|of| of.weight <= 1 && !(skips_failed && has_failed(of))),
    );
    traces.sort_by_key(|trace| std::cmp::Reverse(trace.start_time_unix_nano));
    let name = |text: &str| Arc::<str>::from(truncate_text(text));
    let convert = |trace: &TraceSearchMetadata| {
        Some(KeptTrace {
            id: TraceId::parse_padded(&trace.trace_id).ok()?,
            start: to_minute(trace.start_time_unix_nano),
            nanos: u64::from(trace.duration_ms) * 1_000_000,
            endpoint: (name(&trace.root_service_name), name(&trace.root_trace_name)),
            services: trace.service_stats.iter().map(|of| name(&of.name)).collect(),
        })
    };
    traces.into_iter().filter_map(convert).collect()
}
