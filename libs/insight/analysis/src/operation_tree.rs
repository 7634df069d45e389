//! Reads a bounded sample of the requests to an endpoint, for the tree of its operations.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use clew_api::PartialNotice;
use clew_api::operation_tree::{OperationTreeResponse, RequestSample, SLOWEST_SHARE};
use clew_coordinator::queries::export::ExportStep;
use clew_coordinator::request::SearchRequest;
use clew_coordinator::{MissingSources, PartialResult};
use clew_diagnose::changes::is_entry_kind;
use clew_diagnose::encode::{rounded, time};
use clew_diagnose::operation_tree::{EndpointSelector, OperationTree, SampledPeriod};
use clew_diagnose::pattern_condition;
use clew_model::Trace;
use clew_model::otlp::round_count;
use clew_rollup::{
    FamilySet, Minute, OVERFLOW_NAME, RollupSelection, RollupSeries, SeriesFamily, SeriesStats,
    ServiceScope, ServiceSet, without_ids,
};
use clew_runtime::{ServiceError, memory_budget};
use clew_traceql::conditions::{all_of, service_equals};

use crate::TenantReader;
use crate::minutes::time_range;
use crate::requests::select_counts;
use crate::services::suggest;

/// Maximum number of traces from a period. A sample of large ones ends after the second number of spans.
const TRACES_MAX: usize = 200;
const SPANS_MAX: usize = 100_000;

/// From this many requests on, a few blocks of a long range have enough of them.
const FREQUENT_REQUESTS: u64 = 2_000;
const SAMPLED_BLOCKS_MAX: usize = 12;

#[derive(Debug, Clone)]
pub struct OperationTreeRequest {
    pub window: Range<Minute>,
    pub baseline: Option<Range<Minute>>,
    pub service: String,
    pub scope: ServiceScope,
    /// By default, the requests that take most time in all.
    pub operation: Option<String>,
    pub is_slowest: bool,
}

/// The sums of one operation of a service.
#[derive(Debug, Clone, Default)]
struct OperationTotal {
    /// Whether its spans handle requests.
    is_served: bool,
    /// By the bits of their sampling weight.
    parts: BTreeMap<u64, SeriesStats>,
}

impl OperationTotal {
    /// The sum of a field, with weights.
    fn sum(&self, field: fn(&SeriesStats) -> u64) -> f64 {
        self.parts.iter().map(|(bits, stats)| field(stats) as f64 * f64::from_bits(*bits)).sum()
    }

    /// The least duration of the slowest requests. It is the lower end of a bucket, so that a sample of
    /// equal durations is not empty.
    fn slowest_nanos(&self) -> Option<u64> {
        let mut buckets = BTreeMap::<u64, f64>::new();
        for (bits, stats) in &self.parts {
            for (low, _, count) in stats.durations.buckets() {
                *buckets.entry(low).or_default() += count as f64 * f64::from_bits(*bits);
            }
        }
        let rank = (buckets.values().sum::<f64>() * (1.0 - SLOWEST_SHARE)).floor();
        let mut seen = 0.0;
        let slowest = buckets.into_iter().find(|(_, count)| {
            seen += count;
            seen > rank
        });
        slowest.map(|(low, _)| low)
    }
}

type OperationTotals = BTreeMap<Arc<str>, OperationTotal>;

/// # Errors
/// [`ServiceError`] if a limit is exceeded, or if nothing can be read.
pub async fn read_operation_tree(
    reader: TenantReader<'_>,
    request: &OperationTreeRequest,
) -> Result<PartialResult<OperationTreeResponse>, ServiceError> {
    let mut scan = EndpointScan { reader, request, missing: MissingSources::default() };
    let totals = scan.read_totals(&request.window).await?;
    let named = totals.iter().filter(|(name, _)| ***name != *OVERFLOW_NAME);
    let longest =
        named.max_by_key(|(_, total)| (total.is_served, round_count(total.sum(|of| of.nanos))));
    let operation: Arc<str> = match &request.operation {
        Some(name) => without_ids(name).into(),
        None => longest.map(|(name, _)| Arc::clone(name)).unwrap_or_default(),
    };
    let (service, scope) = (request.service.as_str().into(), request.scope.clone());
    let tree =
        OperationTree::new(EndpointSelector { service, scope, operation: Arc::clone(&operation) });
    let (mut tree, sample) =
        scan.add_period(tree, &operation, &totals, &request.window, false).await?;
    let mut baseline = None;
    if let Some(minutes) = &request.baseline {
        let earlier = scan.read_totals(minutes).await?;
        let added = scan.add_period(tree, &operation, &earlier, minutes, true).await?;
        (tree, baseline) = (added.0, Some(added.1));
    }
    let suggestion = match longest {
        _ if sample.requests > 0 => None,
        Some((name, _)) if !totals.contains_key(&operation) => Some(format!(
            "{} has no operation {operation:?} in this time. Its busiest is {name:?}.",
            request.service
        )),
        _ => {
            suggest(reader, request.window.clone(), Some(&request.service), &request.scope).await?
        }
    };
    let value = OperationTreeResponse {
        service: request.service.clone(),
        operation: operation.to_string(),
        sample,
        baseline,
        nodes: tree.to_nodes(),
        truncated: tree.is_truncated.then_some(true),
        suggestion,
        partial: PartialNotice::new(scan.missing.message()),
    };
    Ok(PartialResult { value, missing: scan.missing })
}

struct EndpointScan<'a> {
    reader: TenantReader<'a>,
    request: &'a OperationTreeRequest,
    missing: MissingSources,
}

impl EndpointScan<'_> {
    async fn read_totals(
        &mut self,
        minutes: &Range<Minute>,
    ) -> Result<OperationTotals, ServiceError> {
        let counts = select_counts(SeriesFamily::Operations);
        let selection = RollupSelection {
            minutes: minutes.clone(),
            names: true,
            histograms: if self.request.is_slowest { counts.families } else { FamilySet::NONE },
            services: ServiceSet::Named(vec![self.request.service.as_str().into()]),
            ..counts
        };
        let read = self.reader.rollups(&selection.in_scope(&self.request.scope)).await?;
        self.missing.merge(read.missing);
        let mut totals = OperationTotals::new();
        for (series, stats) in read.value.rollup.minutes().flat_map(|(_, cells)| cells) {
            if let RollupSeries::Operation { name, kind, .. } = series {
                let total = totals.entry(without_ids(name).into()).or_default();
                // A client's span may have the name of the request that it serves.
                if is_entry_kind(*kind) && !total.is_served {
                    *total = OperationTotal { is_served: true, parts: BTreeMap::new() };
                }
                if is_entry_kind(*kind) == total.is_served {
                    total.parts.entry(series.multiplier().to_bits()).or_default().merge(stats);
                }
            }
        }
        Ok(totals)
    }

    async fn add_period(
        &mut self,
        mut tree: OperationTree,
        operation: &str,
        totals: &OperationTotals,
        minutes: &Range<Minute>,
        is_baseline: bool,
    ) -> Result<(OperationTree, RequestSample), ServiceError> {
        let EndpointScan { reader, request, .. } = *self;
        let total = totals.get(operation).cloned().unwrap_or_default();
        let nanos_min = total.slowest_nanos().filter(|_| request.is_slowest);
        let stored: u64 = total.parts.values().map(|stats| stats.count).sum();
        let name = pattern_condition("name", operation);
        let duration = nanos_min.map(|nanos| format!("duration >= {nanos}ns"));
        let conditions = [service_equals(&request.service), name].into_iter();
        let query = format!(
            "{{ {} }}",
            all_of(conditions.chain(request.scope.condition()).chain(duration))
        );
        let range = time_range(minutes);
        let starts = range.start.0..range.end.0.saturating_add(1);
        let period = SampledPeriod {
            is_baseline,
            is_served: total.is_served,
            starts,
            nanos_min: nanos_min.unwrap_or(0),
            policy: reader.sampling_policy().cloned(),
        };
        let search =
            SearchRequest { query: query.into(), range: Some(range), ..SearchRequest::default() };
        let (mut cursor, mut spans) = (reader.start_sample(&search, TRACES_MAX)?, 0);
        if stored >= FREQUENT_REQUESTS
            && !request.is_slowest
            && reader.has_many_spans(minutes).await?
        {
            cursor = cursor.with_blocks_max(SAMPLED_BLOCKS_MAX);
        }
        let mut reservation = memory_budget::new_reservation();
        while spans < SPANS_MAX {
            reservation.set(cursor.memory_bytes()).await?;
            let batch = match reader.advance_sample(&mut cursor).await? {
                ExportStep::Listed => continue,
                ExportStep::Finished => break,
                ExportStep::Batch(batch) => batch,
            };
            spans += batch.traces.iter().map(|(_, spans)| spans.len()).sum::<usize>();
            let (period, options) = (period.clone(), reader.rollup_options());
            let add = move || {
                for (id, spans) in batch.traces {
                    // That of the span that was sampled least, as in search results.
                    let weight = spans.iter().map(|span| span.weight).reduce(f64::min);
                    let spans = spans.into_iter().map(|span| span.span).collect();
                    tree.add(&Trace { id, spans }, weight.unwrap_or(1.0), &period, &options);
                }
                tree
            };
            tree = reader.compute(add).await?;
        }
        self.missing.merge(cursor.take_missing());
        reader.span_coverage(range, &mut self.missing).await?.report(&mut self.missing);
        let (requests, mean_ms) = tree.requests(is_baseline);
        let sample = RequestSample {
            start: time(minutes.start),
            end: time(minutes.end),
            requests,
            total_requests: round_count(total.sum(|of| of.count)).max(requests),
            mean_ms,
            min_ms: nanos_min.map(|nanos| rounded(nanos as f64 / 1e6, 3)),
        };
        Ok((tree, sample))
    }
}
