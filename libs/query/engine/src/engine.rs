//! Runs a leaf's part of a query on its sources, within limits.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_model::Trace;
use clew_proto::query::v1::{Inspected, SearchRequest};
use clew_runtime::{Clock, TaskSpawner};

use crate::QueryError;
use crate::search::deadline::SearchDeadline;
use crate::source::SpanSource;
use crate::source::info::PROBE_BYTES_PER_SPAN;

/// Limits on the work of one query at one leaf.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueryLimits {
    /// Maximum number of bytes of spans that may be decoded.
    pub inspected_bytes_max: u64,
    /// Maximum number of spans that may be decoded.
    pub inspected_spans_max: u64,
    /// Maximum number of bytes of spans that a look-up by ID may return.
    pub fetched_bytes_max: u64,
    /// Number of sources that are read concurrently, whatever their size.
    pub sources_at_once: usize,
    /// The memory within which more sources are read at once.
    pub concurrent_bytes_max: u64,
    /// Maximum number of traces decoded in one step.
    pub batch_traces_max: usize,
    /// Maximum number of spans decoded in one step. A larger trace is still decoded as a whole.
    pub batch_spans_max: u64,
    /// Maximum number of names or values in a response, whatever the request asks for.
    pub tags_max: usize,
    /// Maximum number of bytes of names or values in a response.
    pub tags_bytes_max: u64,
    /// Maximum number of values in the series of a metrics query, over all steps.
    pub samples_max: usize,
}

impl Default for QueryLimits {
    fn default() -> QueryLimits {
        QueryLimits {
            inspected_bytes_max: 16 << 30,
            inspected_spans_max: 50_000_000,
            fetched_bytes_max: 256 << 20,
            sources_at_once: 8,
            concurrent_bytes_max: 0,
            batch_traces_max: 512,
            batch_spans_max: 50_000,
            tags_max: 100_000,
            tags_bytes_max: 1_000_000,
            samples_max: 10_000_000,
        }
    }
}

/// Probing an index takes a few small reads, so this many probes count as reading one source.
const PROBES_PER_SOURCE: usize = 8;

/// However small they are, at most this many times more sources are read at once.
const CONCURRENCY_FACTOR_MAX: usize = 32;

/// The memory for reading a source, apart from what grows with its spans.
const SOURCE_OVERHEAD_BYTES: u64 = 256 << 10;

impl QueryLimits {
    /// How many of these sources to read concurrently. A cold query mostly waits for the bucket, so
    /// it is as many as fit into memory.
    pub(crate) fn concurrency(
        &self,
        sources: &[Arc<dyn SpanSource>],
        bytes_per_span: u64,
    ) -> usize {
        let least = self.sources_at_once.max(1);
        let spans = sources.iter().map(|source| source.info().spans).max().unwrap_or(0);
        let bytes = spans.saturating_mul(bytes_per_span).saturating_add(SOURCE_OVERHEAD_BYTES);
        let fitting = usize::try_from(self.concurrent_bytes_max / bytes).unwrap_or(usize::MAX);
        fitting.clamp(least, least.saturating_mul(CONCURRENCY_FACTOR_MAX))
    }

    /// Number of sources that are opened, or whose indexes a search probes, concurrently.
    pub(crate) fn probes_at_once(&self, sources: &[Arc<dyn SpanSource>]) -> usize {
        let least = self.sources_at_once.max(1).saturating_mul(PROBES_PER_SOURCE);
        self.concurrency(sources, PROBE_BYTES_PER_SPAN).max(least)
    }

    /// Maximum number of names or values in a response, given the request's `limit` (0 for none).
    pub(crate) fn tags_max(&self, limit: u32) -> usize {
        match limit {
            0 => self.tags_max,
            limit => usize::try_from(limit).unwrap_or(usize::MAX).min(self.tags_max),
        }
    }
}

/// A source that returned nothing, or only part of its result.
#[derive(Debug, Clone)]
pub struct SourceFailure {
    pub source: Arc<str>,
    pub error: QueryError,
}

/// A response, and the sources that are missing from it. The root must report these to the user.
#[derive(Debug, Clone)]
pub struct LeafOutcome<T> {
    /// The result from the sources that could be read.
    pub response: T,
    /// The sources that failed.
    pub failed: Vec<SourceFailure>,
}

impl<T> LeafOutcome<T> {
    pub(crate) fn map<R>(self, change: impl FnOnce(T) -> R) -> LeafOutcome<R> {
        LeafOutcome { response: change(self.response), failed: self.failed }
    }
}

pub(crate) fn failures(
    sources: &[Arc<dyn SpanSource>],
    failed: BTreeMap<usize, QueryError>,
) -> Vec<SourceFailure> {
    failed
        .into_iter()
        .map(|(at, error)| SourceFailure { source: Arc::clone(&sources[at].info().name), error })
        .collect()
}

/// Runs queries. Cheap to clone. If the future of a query is dropped, no further work is started.
#[derive(Clone, Debug)]
pub struct QueryEngine {
    pub(crate) tasks: TaskSpawner,
    pub(crate) limits: Arc<QueryLimits>,
    /// Without one, the time limits of requests are ignored.
    pub(crate) clock: Option<Clock>,
}

impl QueryEngine {
    pub fn new(tasks: TaskSpawner, limits: QueryLimits) -> QueryEngine {
        QueryEngine { tasks, limits: Arc::new(limits), clock: None }
    }

    /// Makes searches stop at the time limits of their requests.
    #[must_use]
    pub fn with_clock(self, clock: Clock) -> QueryEngine {
        QueryEngine { clock: Some(clock), ..self }
    }

    /// The deadline of a request that begins now.
    pub fn deadline_for(&self, request: &SearchRequest) -> Option<SearchDeadline> {
        SearchDeadline::from_request(self.clock.as_ref()?, request.time_limit_nanos)
    }

    pub fn limits(&self) -> &QueryLimits {
        &self.limits
    }
}

/// Counts what a query reads, and enforces its limits.
pub(crate) struct QueryMeter<'a> {
    limits: &'a QueryLimits,
    sources: &'a [Arc<dyn SpanSource>],
    reads_before: (u64, u64),
    inspected: Inspected,
    /// Spans that were counted by an index. This is cheap, so it has no limit.
    counted: u64,
    decoded_traces: u64,
}

impl<'a> QueryMeter<'a> {
    pub(crate) fn new(
        limits: &'a QueryLimits,
        sources: &'a [Arc<dyn SpanSource>],
    ) -> QueryMeter<'a> {
        let reads_before = read_totals(sources);
        QueryMeter {
            limits,
            sources,
            reads_before,
            inspected: Inspected::default(),
            counted: 0,
            decoded_traces: 0,
        }
    }

    /// Records decoded traces.
    ///
    /// # Errors
    /// [`QueryError::LimitExceeded`].
    pub(crate) fn record_decoded<'t>(
        &mut self,
        traces: impl IntoIterator<Item = &'t Trace>,
    ) -> Result<(), QueryError> {
        for trace in traces {
            self.inspected.traces += 1;
            self.decoded_traces += 1;
            self.inspected.spans += trace.spans.len() as u64;
            self.inspected.bytes += trace_bytes(trace);
        }
        let limits = self.limits;
        if self.inspected.bytes > limits.inspected_bytes_max {
            let limit = limits.inspected_bytes_max;
            return Err(QueryError::LimitExceeded { what: "bytes of spans", limit });
        }
        if self.inspected.spans > limits.inspected_spans_max {
            return Err(QueryError::LimitExceeded {
                what: "spans",
                limit: limits.inspected_spans_max,
            });
        }
        Ok(())
    }

    pub(crate) const fn decoded_traces(&self) -> u64 {
        self.decoded_traces
    }

    /// Records traces whose results were built from an index, without decoding.
    pub(crate) fn record_indexed_results(&mut self, traces: usize) {
        self.inspected.traces += traces as u64;
    }

    /// Records traces that an index returned as candidates.
    pub(crate) fn record_candidates(&mut self, traces: usize) {
        self.inspected.candidates += traces as u64;
    }

    /// Records spans that were counted by an index.
    pub(crate) fn record_counted(&mut self, spans: usize) {
        self.counted = self.counted.saturating_add(spans as u64);
    }

    pub(crate) fn finish(self) -> Inspected {
        self.snapshot()
    }

    /// The totals so far.
    pub(crate) fn snapshot(&self) -> Inspected {
        let (reads, read_bytes) = read_totals(self.sources);
        Inspected {
            reads: reads.saturating_sub(self.reads_before.0),
            read_bytes: read_bytes.saturating_sub(self.reads_before.1),
            spans: self.inspected.spans.saturating_add(self.counted),
            ..self.inspected
        }
    }
}

/// The number of reads, and the bytes that they returned.
fn read_totals(sources: &[Arc<dyn SpanSource>]) -> (u64, u64) {
    let sum = |of: fn(&dyn SpanSource) -> u64| sources.iter().map(|s| of(s.as_ref())).sum();
    (sum(|source| source.reads()), sum(|source| source.read_bytes()))
}

/// The size of a trace's spans in bytes.
pub(crate) fn trace_bytes(trace: &Trace) -> u64 {
    trace.spans.iter().map(|span| span.bytes.len() as u64).sum()
}

/// Adds the totals of another leaf.
pub(crate) fn add_inspected(sum: &mut Inspected, part: &Inspected) {
    sum.traces = sum.traces.saturating_add(part.traces);
    sum.spans = sum.spans.saturating_add(part.spans);
    sum.bytes = sum.bytes.saturating_add(part.bytes);
    sum.reads = sum.reads.saturating_add(part.reads);
    sum.read_bytes = sum.read_bytes.saturating_add(part.read_bytes);
    sum.candidates = sum.candidates.saturating_add(part.candidates);
}
