//! A uniform sample of whole traces, on which rules are tried.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_model::TraceSummary;
use clew_rollup::RequestClass;
use clew_traceql::Query;

use crate::facts::{WholeTraceFacts, evaluate};

/// An endpoint with fewer traces in the sample is rare.
const FREQUENT_TRACES_MIN: usize = 10;

/// At most one in this many traces of an endpoint is slow.
const TRACES_PER_SLOW_TRACE: usize = 20;

/// No shorter trace is slow, in nanoseconds.
const SLOW_NANOS_MIN: u64 = 1_000_000;

/// What is known of a trace without its spans.
#[derive(Debug, Clone)]
pub struct SampledTrace {
    pub summary: TraceSummary,
    /// The size of its spans and log records, without resources, which blocks store only once.
    pub bytes: u64,
    /// `None` if its root is missing, and no entry span [stands in](crate::TopSpan) for it.
    pub class: Option<RequestClass>,
}

/// Evaluates a query on the spans of the traces at some positions. A result is `None` if the query
/// fails on that trace.
pub type SpanMatcher<'a> = &'a dyn Fn(&Query, &[usize]) -> Vec<Option<bool>>;

/// A request class in all environments and namespaces, with the service at which its traces begin.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Endpoint {
    /// `None` if the roots are missing.
    pub(crate) root_service: Option<Arc<str>>,
    pub(crate) service: Arc<str>,
    pub(crate) operation: Arc<str>,
    /// Whether its requests are health checks or polling.
    pub(crate) is_background: bool,
}

#[derive(Debug, Default)]
pub(crate) struct EndpointTraces {
    /// Their positions in the sample.
    pub(crate) positions: Vec<usize>,
    pub(crate) bytes: u64,
    /// Longer traces are slow, in nanoseconds. Rare and background endpoints have no threshold.
    pub(crate) slow_above: Option<u64>,
}

impl EndpointTraces {
    pub(crate) const fn is_frequent(&self) -> bool {
        self.positions.len() >= FREQUENT_TRACES_MIN
    }
}

/// What sets a trace apart from the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TraceCategory {
    Ordinary,
    Slow,
    Rare,
    Background,
}

pub struct TraceSample<'a> {
    pub(crate) traces: &'a [SampledTrace],
    /// One for each trace.
    pub(crate) categories: Vec<TraceCategory>,
    pub(crate) endpoints: BTreeMap<Endpoint, EndpointTraces>,
    /// The share of the stored bytes that stays whichever traces go.
    pub(crate) fixed_share: f64,
    span_matcher: SpanMatcher<'a>,
    /// By the text of the query.
    matches: BTreeMap<String, Arc<[Option<bool>]>>,
}

impl SampledTrace {
    fn endpoint(&self) -> Option<Endpoint> {
        let class = self.class.as_ref()?;
        Some(Endpoint {
            root_service: self.summary.root_service.clone(),
            service: Arc::clone(&class.service.name),
            operation: Arc::clone(&class.operation),
            is_background: class.kind.is_background(),
        })
    }
}

impl<'a> TraceSample<'a> {
    /// `fixed_share` is the share of the stored bytes that stays whichever traces go.
    pub fn new(
        traces: &'a [SampledTrace],
        fixed_share: f64,
        span_matcher: SpanMatcher<'a>,
    ) -> TraceSample<'a> {
        let mut endpoints = BTreeMap::<Endpoint, EndpointTraces>::new();
        for (at, trace) in traces.iter().enumerate() {
            let Some(endpoint) = trace.endpoint() else { continue };
            let own = endpoints.entry(endpoint).or_default();
            own.positions.push(at);
            own.bytes += trace.bytes;
        }
        let duration = |at: &usize| traces[*at].summary.duration_nanos();
        let mut categories = vec![TraceCategory::Ordinary; traces.len()];
        for (endpoint, own) in &mut endpoints {
            if own.is_frequent() && !endpoint.is_background {
                own.slow_above = slow_threshold(own.positions.iter().map(duration).collect());
            }
            for at in &own.positions {
                categories[*at] = match own.slow_above {
                    _ if endpoint.is_background => TraceCategory::Background,
                    None => TraceCategory::Rare,
                    Some(threshold) if duration(at) > threshold => TraceCategory::Slow,
                    Some(_) => TraceCategory::Ordinary,
                };
            }
        }
        let (fixed_share, matches) = (fixed_share.clamp(0.0, 1.0), BTreeMap::new());
        TraceSample { traces, categories, endpoints, fixed_share, span_matcher, matches }
    }

    /// Whether each trace matches a query; `None` where the query fails.
    pub(crate) fn matches(&mut self, query: &Query) -> Arc<[Option<bool>]> {
        let (traces, span_matcher) = (self.traces, self.span_matcher);
        let matches = self.matches.entry(query.to_string()).or_insert_with(|| {
            let by_facts = |trace: &SampledTrace| {
                evaluate(query, &WholeTraceFacts::from_summary(&trace.summary))
            };
            let mut matches = Vec::from_iter(traces.iter().map(by_facts));
            let undecided = Vec::from_iter((0..matches.len()).filter(|at| matches[*at].is_none()));
            for (at, by_spans) in undecided.iter().zip(span_matcher(query, &undecided)) {
                matches[*at] = by_spans;
            }
            matches.into()
        });
        Arc::clone(matches)
    }
}

/// The 95th percentile, rounded up to two digits so that it is easy to read in a rule.
fn slow_threshold(mut durations: Vec<u64>) -> Option<u64> {
    durations.sort_unstable_by(|a, b| b.cmp(a));
    let percentile = (*durations.get(durations.len() / TRACES_PER_SLOW_TRACE)?).max(SLOW_NANOS_MIN);
    let unit = 10u64.pow(percentile.ilog10() - 1);
    Some(percentile.div_ceil(unit).saturating_mul(unit))
}
