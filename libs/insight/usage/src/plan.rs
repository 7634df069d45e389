//! Chooses the traces to inspect: a uniform sample, and then samples of what that has missed.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use clew_model::otlp::round_count;
use clew_model::semconv::ErrorRole;
use clew_model::trace::SPAN_ID_CONFLICT;
use clew_redaction::is_secret_name;
use clew_rollup::{MINUTE_NANOS, ServiceIdentity, ServiceScope, without_ids};
use clew_traceql::conditions::{all_of, any_of};

use crate::rules::{attribute_condition, operation_condition, service_condition};
use crate::sample::UsageSample;
use crate::totals::{ByteSeries, ServiceSums, UsageTotals};

const UNIFORM_TRACES: usize = 5_000;

/// The traces for which an index shows a fault.
const SUSPECT_TRACES: usize = 500;

/// A quick plan has only those two samples, which are this many times smaller.
const QUICK_DIVISOR: usize = 10;

/// A service is sampled by itself unless this many of its spans were seen.
const SERVICE_SPANS_MIN: usize = 32;

/// The traces to read of an operation that was not seen at all.
const OPERATION_TRACES: usize = 8;

/// The alternatives in one filter. Each may be one of the 64 patterns that a query can have.
const CONDITIONS_MAX: usize = 60;

const SERVICE_SAMPLES_MAX: usize = 64;
const OPERATION_SAMPLES_MAX: usize = 4;

/// A sample lists all of its candidates, so it is drawn from about this many of the latest spans.
const CANDIDATE_SPANS_MAX: f64 = 1e6;

/// No further sample is drawn after this many spans.
const INSPECTED_SPANS_MAX: u64 = 300_000;

/// A sample reads as many shards as have about this many of these spans for each trace that it wants.
const CANDIDATE_SPANS_PER_TRACE: f64 = 40.0;

/// A uniform sample of the traces that match a query.
#[derive(Debug)]
pub struct SampleRequest {
    pub query: String,
    pub nanos: Range<u64>,
    pub traces_max: usize,
    /// The share of the shards that has enough of them.
    pub shard_share: f64,
    /// Whether its spans are typical of their services.
    pub is_typical: bool,
}

#[derive(Debug, Default)]
pub struct SamplePlan {
    /// The conditions that all samples have.
    scope: Vec<String>,
    samples: usize,
    services: BTreeSet<ServiceIdentity>,
    operations: BTreeSet<(ServiceIdentity, Arc<str>)>,
    operation_samples: usize,
    interrupted: Option<SampleRequest>,
    is_quick: bool,
}

impl SamplePlan {
    pub fn new(scope: &ServiceScope, service: Option<&str>) -> SamplePlan {
        let scope =
            scope.condition().into_iter().chain(service.and_then(service_condition)).collect();
        SamplePlan { scope, ..SamplePlan::default() }
    }

    /// A plan whose cost grows neither with the services nor with the range.
    #[must_use]
    pub fn quick(self) -> SamplePlan {
        SamplePlan { is_quick: true, ..self }
    }

    /// Makes a request that was not read to its end the next one. A sample ignores the traces that it has.
    pub fn repeat(&mut self, request: SampleRequest) {
        self.interrupted = Some(request);
    }

    /// What to add to the sample next, if anything.
    pub fn next_request(
        &mut self,
        totals: &UsageTotals,
        sample: &UsageSample,
    ) -> Option<SampleRequest> {
        if self.interrupted.is_some() {
            return self.interrupted.take();
        }
        if sample.spans() >= INSPECTED_SPANS_MAX
            || totals.services.iter().all(|(service, sums)| sample.has_all(service, sums))
        {
            return None;
        }
        self.samples += 1;
        let divisor = if self.is_quick { QUICK_DIVISOR } else { 1 };
        let (uniform, candidates) =
            (UNIFORM_TRACES / divisor, CANDIDATE_SPANS_MAX / divisor as f64);
        let all = || latest_spans(totals, totals.services.values(), candidates);
        match self.samples {
            1 => Some(self.request(None, all(), uniform, true)),
            // They are looked for in the same spans as the uniform sample is drawn from.
            2 => Some(SampleRequest {
                traces_max: SUSPECT_TRACES / divisor,
                ..self.request(Some(suspects(totals)), all(), uniform, false)
            }),
            _ if self.is_quick => None,
            _ => {
                self.rare_services(totals, sample).or_else(|| self.rare_operations(totals, sample))
            }
        }
    }

    fn request(
        &self,
        condition: Option<String>,
        (nanos, spans): (Range<u64>, f64),
        traces_max: usize,
        is_typical: bool,
    ) -> SampleRequest {
        let query = format!("{{ {} }}", all_of(self.scope.iter().cloned().chain(condition)));
        let shard_share = traces_max as f64 * CANDIDATE_SPANS_PER_TRACE / spans.max(1.0);
        SampleRequest { query, nanos, traces_max, shard_share, is_typical }
    }

    fn rare_services(
        &mut self,
        totals: &UsageTotals,
        sample: &UsageSample,
    ) -> Option<SampleRequest> {
        let pending = totals.services.iter().filter(|(service, sums)| {
            !self.services.contains(*service)
                && sample.spans_of(service) < SERVICE_SPANS_MIN as u64
                && !sample.has_all(service, sums)
        });
        let group = next_group(pending.map(|entry| (entry.1.spans.count, entry)).collect())
            .filter(|_| self.samples <= SERVICE_SAMPLES_MAX)?;
        self.services.extend(group.iter().map(|(service, _)| (*service).clone()));
        let condition =
            any_of(group.iter().filter_map(|(service, _)| totals.condition(service, true)));
        let nanos = latest_spans(totals, group.iter().map(|(_, sums)| *sums), CANDIDATE_SPANS_MAX);
        Some(self.request(Some(condition), nanos, group.len() * 2 * SERVICE_SPANS_MIN, true))
    }

    fn rare_operations(
        &mut self,
        totals: &UsageTotals,
        sample: &UsageSample,
    ) -> Option<SampleRequest> {
        if self.operation_samples == OPERATION_SAMPLES_MAX {
            return None;
        }
        self.operation_samples += 1;
        let mut pending = Vec::new();
        for (service, sums) in &totals.services {
            for (name, series) in &sums.operations {
                let operation = (service.clone(), Arc::clone(name));
                if !sample.has_operation(service, &without_ids(name))
                    && !self.operations.contains(&operation)
                {
                    pending.push((series.count, (operation, sums)));
                }
            }
        }
        let (group, sums): (Vec<_>, Vec<_>) = next_group(pending)?.into_iter().unzip();
        let condition = any_of(group.iter().filter_map(|(service, name)| {
            Some(all_of([totals.condition(service, true)?, operation_condition(name)?]))
        }));
        let traces_max = group.len() * 2 * OPERATION_TRACES;
        self.operations.extend(group);
        // Rare operations may be in any shard.
        let busiest = sums.into_iter().max_by(|a, b| a.spans.count.total_cmp(&b.spans.count));
        Some(self.request(
            Some(condition),
            (latest_spans(totals, busiest.into_iter(), CANDIDATE_SPANS_MAX).0, 0.0),
            traces_max,
            false,
        ))
    }
}

impl UsageTotals {
    /// A sample of the traces of all services.
    pub fn uniform_sample(&self, traces_max: usize) -> SampleRequest {
        let candidates = latest_spans(self, self.services.values(), CANDIDATE_SPANS_MAX);
        SamplePlan::new(&ServiceScope::ALL, None).request(None, candidates, traces_max, true)
    }

    /// The TraceQL condition for a service. If it `may_be_short`, and no other service has its name,
    /// that is all.
    pub(crate) fn condition(
        &self,
        service: &ServiceIdentity,
        may_be_short: bool,
    ) -> Option<String> {
        let mut later = self.services.range(ServiceIdentity::named(Arc::clone(&service.name))..);
        let has_namesake = later.nth(1).is_some_and(|(other, _)| other.name == service.name);
        let scope = service.scope().condition().filter(|_| has_namesake || !may_be_short);
        Some(all_of([service_condition(&service.name)?].into_iter().chain(scope)))
    }
}

/// The items with the most spans. They have about equally many, so none crowds out another in a sample.
fn next_group<T>(mut items: Vec<(f64, T)>) -> Option<Vec<T>> {
    items.sort_by(|a, b| b.0.total_cmp(&a.0));
    let most = items.first()?.0;
    let is_alike = |spans: f64| spans * 4.0 >= most || most <= OPERATION_TRACES as f64;
    let group = items.into_iter().take(CONDITIONS_MAX).take_while(|(spans, _)| is_alike(*spans));
    Some(group.map(|(_, item)| item).collect())
}

/// The condition for the faults that an index finds, however rare they are.
fn suspects(totals: &UsageTotals) -> String {
    let codes = any_of(ErrorRole::HttpCode.attributes().map(|name| format!("span.{name} >= 500")));
    let keys = totals.services.values().flat_map(|sums| sums.attributes.keys());
    let secrets = BTreeSet::from_iter(keys.filter(|(_, key)| is_secret_name(key)));
    let secrets = secrets.into_iter().filter_map(attribute_condition).take(CONDITIONS_MAX);
    let conflicts = format!("span.{SPAN_ID_CONFLICT} = true");
    any_of(secrets.chain([conflicts, all_of([codes, "status != error".to_owned()])]))
}

/// A time range with about `spans_max` of the latest spans of some services, and their number.
fn latest_spans<'a>(
    totals: &UsageTotals,
    services: impl Iterator<Item = &'a ServiceSums>,
    spans_max: f64,
) -> (Range<u64>, f64) {
    let mut counts = ByteSeries::default();
    services.for_each(|sums| counts.add_steps(&sums.span_counts, 1.0));
    let [first, last, step] =
        [totals.minutes.start, totals.minutes.end, totals.step].map(u64::from);
    let start_of = |at: usize| {
        ((first / step + at as u64) * step).clamp(first, last).saturating_mul(MINUTE_NANOS)
    };
    let (end, mut later) = (start_of(counts.steps.len()), 0.0);
    for (at, spans) in counts.steps.iter().enumerate().rev() {
        // Its beginning, because the step may not be over.
        if *spans > spans_max {
            let length = (start_of(at + 1) - start_of(at)) as f64 * spans_max / spans;
            return (start_of(at)..start_of(at) + round_count(length), spans_max);
        }
        later += spans;
        if later > spans_max {
            return (start_of(at)..end, later);
        }
    }
    (start_of(0)..end, later)
}
