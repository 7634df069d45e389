//! Finds the traces that show what a tail sampler keeps, if it does not record its rate.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use clew_coordinator::request::SearchRequest;
use clew_model::time::HOUR_MINUTES;
use clew_model::{ErrorKind, TraceId};
use clew_proto::tempopb::TraceSearchMetadata;
use clew_rollup::{Minute, TailSampler, to_minute, truncate_text};
use clew_runtime::ServiceError;
use clew_sampling::{KeptTrace, LatestRate, SamplingScheme};
use clew_slo::{Slo, SloHistory};

use crate::TenantReader;
use crate::minutes::time_range;

/// So many traces show a rate to within a few percent.
const TRACES: u32 = 200;

/// How many minutes before a time the traces may be that show the rate at that time.
const LOOKBACK: u32 = 360;

const SUCCESSFUL: &str = "nestedSetParent < 0 && status != error";

/// A tail sampler whose traces have no weights. A [reader](TenantReader::with_tail_sampling) estimates them.
#[derive(Debug, Clone, PartialEq)]
pub struct TailSampling {
    scheme: SamplingScheme,
    sampler: Arc<TailSampler>,
}

impl AsRef<Arc<TailSampler>> for TailSampling {
    fn as_ref(&self) -> &Arc<TailSampler> {
        &self.sampler
    }
}

impl TailSampling {
    /// Detects a tail sampler that is active at the end of `minutes`, and infers its rates in that
    /// range and in the hours before. Without a sampler, this costs one small search.
    ///
    /// # Errors
    /// If a search fails or takes too long.
    pub async fn find(
        reader: TenantReader<'_>,
        minutes: Range<Minute>,
    ) -> Result<Option<TailSampling>, ServiceError> {
        let (began, timeout) = (reader.monotonic(), reader.timeout());
        let too_slow = || {
            let message = "looking for a tail sampler took too long";
            ServiceError::new(ErrorKind::Unavailable, "timeout", message)
        };
        // Any traces will do to rule it out, and these are much cheaper to find than the newest.
        let recent = minutes.start.min(minutes.end.saturating_sub(HOUR_MINUTES))..minutes.end;
        let any = Box::pin(search(reader, format!("{{ {SUCCESSFUL} }}"), recent, true));
        let any = reader.until(began + timeout / 6, any).await.ok_or_else(too_slow)??;
        if SamplingScheme::detect(&unweighted(&any, true)).is_none() {
            return Ok(None);
        }
        let infer = Box::pin(TailSampling::infer(reader, minutes));
        reader.until(began + timeout / 2, infer).await.ok_or_else(too_slow)?
    }

    /// The same for an answer that is better without the weights than not given.
    pub async fn find_or_none(
        reader: TenantReader<'_>,
        minutes: Range<Minute>,
    ) -> Option<TailSampling> {
        TailSampling::find(reader, minutes).await.ok().flatten()
    }

    async fn infer(
        reader: TenantReader<'_>,
        minutes: Range<Minute>,
    ) -> Result<Option<TailSampling>, ServiceError> {
        let traces = successful(reader, "true", minutes.end).await?;
        let Some((scheme, latest)) = SamplingScheme::detect(&traces) else { return Ok(None) };
        if !scheme.spares(&newest(reader, "{ status = error }".to_owned(), minutes.end).await?) {
            return Ok(None);
        }
        let mut sampler = scheme.describe(latest, &traces);
        // Few of these traces are slow, so a sample of longer ones shows the threshold much better.
        let mut durations = Vec::from_iter(traces.iter().map(|trace| trace.nanos));
        durations.sort_unstable();
        let median = durations.get(durations.len() / 2).copied().unwrap_or(0);
        let long = sampler.slow_nanos.map_or(median.saturating_mul(4), |slow| slow / 3 * 2);
        let longer = successful(reader, &format!("trace:duration > {long}ns"), minutes.end).await?;
        sampler.slow_nanos = scheme.slow_nanos(&longer).into_iter().chain(sampler.slow_nanos).min();
        let is_fast = sampler.slow_nanos.map(|slow| format!("trace:duration < {slow}ns"));
        let is_fast = is_fast.unwrap_or_else(|| "true".to_owned());
        let minutes = minutes.start.saturating_sub(LOOKBACK)..minutes.end;
        sampler.rates = RateSearch { reader, scheme, is_fast }.rates(latest, minutes).await?;
        sampler.services = scheme.sampled_services(&sampler, &traces);
        Ok(Some(TailSampling { scheme, sampler: Arc::new(sampler) }))
    }

    /// Says which figures are estimates and which are distorted, and how to end that.
    pub fn warning(&self) -> String {
        let one_in = self.sampler.rate_at(Minute::MAX).recip();
        format!(
            "These traces look tail-sampled, but do not say at what rate. Their IDs show that about \
             one in {one_in:.0} is kept, apart from errors. Health, the map, diagnoses and alerts \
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
                .chosen_share(&self.sampler, &newest(reader, query, history.until()).await?);
        }
        Ok(history.weighted(|minutes| {
            let rate = self.sampler.mean_rate(minutes);
            shares.map(|share| share.map_or(1.0, |share: f64| (share / rate).max(1.0)))
        }))
    }
}

/// The [warning](TailSampling::warning) of a sampler in some minutes, if there is one.
pub async fn tail_sampling_warning(
    reader: TenantReader<'_>,
    minutes: Range<Minute>,
) -> Option<String> {
    Some(TailSampling::find_or_none(reader, minutes).await?.warning())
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
    Ok(unweighted(&search(reader, query, end.saturating_sub(LOOKBACK)..end, false).await?, true))
}

async fn newest(
    reader: TenantReader<'_>,
    query: String,
    end: Minute,
) -> Result<Vec<KeptTrace>, ServiceError> {
    Ok(unweighted(&search(reader, query, end.saturating_sub(LOOKBACK)..end, false).await?, false))
}

async fn search(
    reader: TenantReader<'_>,
    query: String,
    minutes: Range<Minute>,
    exemplars_only: bool,
) -> Result<Vec<TraceSearchMetadata>, ServiceError> {
    let request = SearchRequest {
        query: query.into(),
        range: Some(time_range(minutes.start, minutes.end.max(minutes.start + 1))),
        limit: TRACES,
        spans_per_spanset: 1,
        exemplars_only,
        ..SearchRequest::default()
    };
    Ok(Box::pin(reader.search(&request)).await?.value.response.traces)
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
