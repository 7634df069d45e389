//! The failures of a trace, as rollups count them, with their texts.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_model::otlp::SpanView;
use clew_model::otlp::view::status;
use clew_model::semconv::{
    CountingRules, ErrorDescription, ErrorSource, LogRecordDigest, SpanErrorDigest, TraceFailure,
};
use clew_model::wire::WireError;
use clew_model::{SpanId, Trace};
use clew_rollup::{
    FailureExemplar, FailureOrigin, FailureSeries, FamilySet, Minute, RollupBuilder, RollupOptions,
    RollupSelection, RollupSpan, SeriesFamily, TraceErrors,
};

use super::spans::rollup_spans;
use crate::eval::trace_view::TraceView;
use crate::select::{RowIndex, TraceRows};

/// Number of distinct log messages of its visit that a failure lists.
const VISIT_LOGS_MAX: usize = 16;

/// A failure, and where rollups count it.
#[derive(Debug, Clone)]
pub struct LocatedFailure {
    pub failure: TraceFailure,
    pub series: FailureSeries,
    pub minute: Minute,
    pub exemplar: FailureExemplar,
}

/// A failure without its texts.
#[derive(Debug, Clone)]
pub struct CountedFailure {
    /// The position of the span in its trace.
    pub span: usize,
    pub series: FailureSeries,
    pub minute: Minute,
    pub exemplar: FailureExemplar,
}

/// The log records of a visit, each with the position of its span.
type VisitRecords = BTreeMap<LogRecordDigest, (usize, ErrorDescription)>;

/// The IDs of the spans, and what the failed ones say.
pub(super) fn read_errors(
    trace: &Trace,
    view: &TraceView<'_>,
    builder: &RollupBuilder,
) -> (Vec<SpanId>, TraceErrors) {
    let mut errors = builder.new_errors(trace.id);
    for (at, span) in
        view.spans().iter().enumerate().filter(|(_, span)| span.status_code == status::ERROR)
    {
        errors.add_span(at, span, &trace.spans[at].resource.bytes);
    }
    (view.spans().iter().map(|span| span.span().unwrap_or(SpanId([0; 8]))).collect(), errors)
}

/// The same for the `spans` of a trace in an index. `None` if the failed ones are not in memory.
pub(super) fn read_indexed_errors(
    index: &dyn RowIndex,
    ordinal: u32,
    rows: &dyn TraceRows,
    spans: &[RollupSpan],
    builder: &RollupBuilder,
) -> Option<(Vec<SpanId>, TraceErrors)> {
    if spans.len() != rows.count() as usize {
        return None;
    }
    let mut errors = builder.new_errors(index.candidate(ordinal)?.id);
    for (at, _) in (0..).zip(spans).filter(|(_, span)| i32::from(span.status) == status::ERROR) {
        let record = index.span(rows.row(at))?;
        errors.add_span(at as usize, &SpanView::parse(&record.bytes).ok()?, &record.resource.bytes);
    }
    let ids = (0..rows.count()).map(|at| rows.span_id(at).map(SpanId)).collect::<Option<_>>()?;
    Some((ids, errors))
}

/// The failures of a whole trace whose log records are attached, each in the span where it began.
///
/// # Errors
/// [`WireError`] if its bytes are damaged.
pub fn locate_failures(
    trace: &Trace,
    options: &RollupOptions,
) -> Result<Vec<LocatedFailure>, WireError> {
    let view = TraceView::new(trace)?;
    let Some((builder, origins)) = find_origins(&view, options) else { return Ok(Vec::new()) };
    let rules = failure_rules(options);
    let (records, mut logs) = (read_records(&view, &builder, rules), BTreeMap::new());
    let locate = |origin: &FailureOrigin| {
        let (visit, series) = (builder.visit_of(origin.span), builder.failure_series(origin));
        let (digest, own) = SpanErrorDigest::describe(&view.spans()[origin.span], rules);
        let record = origin.record.and_then(|record| records.get(&visit)?.get(&record));
        let error = match record.map(|(_, logged)| logged.clone()) {
            Some(logged) if logged.source == ErrorSource::LoggedMessage => ErrorDescription {
                error_type: own.error_type,
                type_field: own.type_field,
                has_failure_rule: own.has_failure_rule,
                ..logged
            },
            logged => logged.unwrap_or(own),
        };
        let failure = TraceFailure {
            span: origin.span,
            error: ErrorDescription {
                fingerprint: digest.fingerprint(origin.record.as_ref()),
                ..error
            },
            is_logged_elsewhere: record.is_some_and(|(span, _)| *span != origin.span),
            logs: Arc::clone(
                logs.entry(visit).or_insert_with(|| distinct_logs(records.get(&visit))),
            ),
        };
        LocatedFailure { failure, series, minute: origin.minute, exemplar: origin.exemplar }
    };
    Ok(origins.iter().map(locate).collect())
}

/// Like [`locate_failures`], for callers that need no texts.
///
/// # Errors
/// [`WireError`] if its bytes are damaged.
pub fn count_failures(
    trace: &Trace,
    options: &RollupOptions,
) -> Result<Vec<CountedFailure>, WireError> {
    let Some((builder, origins)) = find_origins(&TraceView::new(trace)?, options) else {
        return Ok(Vec::new());
    };
    let count = |origin: &FailureOrigin| {
        let FailureOrigin { span, minute, exemplar, .. } = *origin;
        CountedFailure { span, series: builder.failure_series(origin), minute, exemplar }
    };
    Ok(origins.iter().map(count).collect())
}

/// Rules before V2 count no failures.
fn failure_rules(options: &RollupOptions) -> CountingRules {
    options.rules.max(CountingRules::V2)
}

/// The failures of a trace, and the builder that has their names. `None` if no span has failed.
fn find_origins(
    view: &TraceView<'_>,
    options: &RollupOptions,
) -> Option<(RollupBuilder, Vec<FailureOrigin>)> {
    if view.spans().iter().all(|span| span.status_code != status::ERROR) {
        return None;
    }
    let families = FamilySet::from_slice(&[SeriesFamily::Failures]);
    let mut builder = RollupBuilder::new(RollupSelection { families, ..RollupSelection::STORED })
        .with_options(options.with_rules(failure_rules(options)));
    let spans = rollup_spans(view.trace(), view, &mut builder);
    let (ids, mut errors) = read_errors(view.trace(), view, &builder);
    for (id, span) in
        ids.iter().zip(view.spans()).filter(|(_, span)| span.status_code != status::ERROR)
    {
        errors.add_records(*id, span);
    }
    let origins = builder.add_failed_trace(&spans, &ids, &errors);
    Some((builder, origins))
}

fn read_records(
    view: &TraceView<'_>,
    builder: &RollupBuilder,
    rules: CountingRules,
) -> BTreeMap<Option<u32>, VisitRecords> {
    let mut records: BTreeMap<_, VisitRecords> = BTreeMap::new();
    for (at, span) in view.spans().iter().enumerate() {
        let described = span
            .events()
            .map_while(Result::ok)
            .filter_map(|event| LogRecordDigest::describe(&event, rules));
        records
            .entry(builder.visit_of(at))
            .or_default()
            .extend(described.map(|(digest, error)| (digest, (at, error))));
    }
    records
}

fn distinct_logs(records: Option<&VisitRecords>) -> Arc<[ErrorDescription]> {
    let mut logs: Vec<ErrorDescription> = Vec::new();
    for (_, record) in records.into_iter().flat_map(VisitRecords::values).rev() {
        if logs.len() < VISIT_LOGS_MAX
            && logs.iter().all(|known| known.fingerprint != record.fingerprint)
        {
            logs.push(record.clone());
        }
    }
    logs.into()
}
