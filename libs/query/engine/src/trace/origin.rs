//! Orders the failures of a trace by how well they explain why its request failed.
//!
//! Which spans are failures is decided where rollups count them, so the page of a trace never names a
//! span that the error groups lack.

use std::collections::HashMap;

use clew_model::Trace;
use clew_model::otlp::SpanView;
use clew_model::otlp::view::{kind, status};
use clew_model::semconv::{SpanError, TraceFailure, is_http_method};
use clew_model::wire::WireError;
use clew_rollup::RollupOptions;

use crate::eval::trace_view::TraceView;
use crate::rollup::locate_failures;

/// No failure is followed further up. This also ends cycles.
const LEVELS_MAX: usize = 256;

/// A span that ends this much later than its parent was not waited for.
const OVERRUN_NANOS_MAX: u64 = 2_000_000;

/// The reasons to doubt that a failure made the request fail, the weightiest first.
#[derive(Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct OriginDoubts {
    /// The root has succeeded, or a server or consumer on the way to it has kept the failure to itself.
    is_contained: bool,
    /// The request has not waited for its branch.
    ends_later: bool,
    is_tried_again: bool,
    /// The root does not repeat its error.
    is_unquoted: bool,
    /// Its branch of the root has no failed status.
    is_unmarked: bool,
    /// Its caller went on to make a successful call.
    is_followed_by_success: bool,
    /// What fails later is more likely a consequence.
    end: u64,
}

/// The spans in which the failures of a trace began. The first is where the failure of the trace began.
///
/// # Errors
/// [`WireError`] if its bytes are damaged.
pub fn failure_origins(trace: &Trace) -> Result<Vec<TraceFailure>, WireError> {
    let located = locate_failures(trace, &RollupOptions::DEFAULT)?;
    let mut failures = Vec::from_iter(located.into_iter().map(|located| located.failure));
    if failures.len() > 1 {
        let view = TraceView::new(trace)?;
        let mut siblings = LaterSiblings::new(&view);
        failures.sort_by_cached_key(|failure| siblings.doubts(failure));
    }
    Ok(failures)
}

fn has_failed(span: &SpanView<'_>) -> bool {
    span.status_code == status::ERROR
}

/// What the parents in a trace went on to do.
struct LaterSiblings<'v, 'a> {
    view: &'v TraceView<'a>,
    /// The last start of the spans with some parent and name.
    last_attempts: HashMap<(usize, &'v str), u64>,
    /// The last start of the successful calls of each parent.
    last_successes: HashMap<usize, u64>,
    /// The type and the message of the errors that were read.
    errors: HashMap<usize, (Option<String>, String)>,
}

impl<'v, 'a> LaterSiblings<'v, 'a> {
    fn new(view: &'v TraceView<'a>) -> Self {
        let (mut last_attempts, mut last_successes) = (HashMap::new(), HashMap::new());
        for (at, span) in view.spans().iter().enumerate() {
            let Some(parent) = view.parent(at) else { continue };
            let raise = |last: &mut u64| *last = span.period().start.max(*last);
            raise(last_attempts.entry((parent, span.name)).or_default());
            if span.kind == kind::CLIENT && !has_failed(span) {
                raise(last_successes.entry(parent).or_default());
            }
        }
        LaterSiblings { view, last_attempts, last_successes, errors: HashMap::new() }
    }

    fn doubts(&mut self, failure: &TraceFailure) -> OriginDoubts {
        let (view, mut at) = (self.view, failure.span);
        let spans = view.spans();
        let mut doubts = OriginDoubts { end: spans[at].period().end, ..OriginDoubts::default() };
        let mut branch = at;
        for _ in 0..LEVELS_MAX {
            let Some(parent) = view.parent(at) else { break };
            let (span, end) = (&spans[at], spans[at].period().end);
            let is_later = |start: &u64| *start >= end && *start > span.period().start;
            doubts.is_contained |=
                span.kind == kind::CONSUMER || span.kind == kind::SERVER && !has_failed(span);
            // Spans that are named after their method alone may be calls to different servers.
            doubts.is_tried_again |= !is_http_method(span.name)
                && self.last_attempts.get(&(parent, span.name)).is_some_and(is_later);
            doubts.is_followed_by_success |= self.last_successes.get(&parent).is_some_and(is_later);
            (branch, at) = (at, parent);
        }
        let (root, top) = (&spans[at], &spans[branch]);
        doubts.is_contained |= !has_failed(root);
        doubts.ends_later = top.kind != kind::SERVER
            && top.period().end > root.period().end.saturating_add(OVERRUN_NANOS_MAX);
        doubts.is_unmarked = !has_failed(top);
        doubts.is_unquoted = at == failure.span || !self.quotes(at, failure);
        doubts
    }

    /// Whether the error of a span has the message of a failure or, if that has none, its type.
    fn quotes(&mut self, at: usize, failure: &TraceFailure) -> bool {
        let span = &self.view.spans()[at];
        let (error_type, message) = self.errors.entry(at).or_insert_with(|| {
            let error = SpanError::read(span).describe();
            (error.error_type, error.message)
        });
        match failure.error.message.as_str() {
            "" => error_type.is_some() && *error_type == failure.error.error_type,
            text => message.contains(text),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;
    use std::sync::Arc;

    use clew_model::TraceId;
    use clew_model::otlp::writer::SpanWriter;
    use clew_model::trace::SpanRecord;

    use super::*;

    /// The name, the kind, the position of the parent, the milliseconds, and the error if any.
    type Row = (&'static str, i32, Option<u8>, Range<u64>, Option<&'static str>);

    fn origins(rows: &[Row]) -> Vec<&'static str> {
        let span = |(at, (name, kind, parent, ms, error)): (u8, &Row)| {
            let mut writer = SpanWriter::new([1; 16], [at + 1; 8]);
            writer.parent([parent.map_or(0, |at| at + 1); 8]).name(name).kind(*kind);
            writer.times((1 + ms.start) * 1_000_000, (1 + ms.end) * 1_000_000);
            if let Some(message) = error {
                writer.status(status::ERROR, message);
            }
            let bytes = writer.finish().into();
            SpanRecord { resource: Arc::default(), scope: Arc::default(), bytes }
        };
        let trace = Trace { id: TraceId([1; 16]), spans: (0..).zip(rows).map(span).collect() };
        failure_origins(&trace).unwrap().iter().map(|failure| rows[failure.span].0).collect()
    }

    const ROOT: Row = ("buy", kind::SERVER, None, 0..100, Some(""));
    const PAY: Row = ("pay", kind::CLIENT, Some(0), 10..40, Some("declined"));

    #[test]
    fn a_call_that_is_cancelled_because_of_another_is_no_origin() {
        let stock = ("stock", kind::CLIENT, Some(0), 11..41, Some("context canceled"));
        assert_eq!(origins(&[ROOT, PAY, stock.clone()]), ["pay"]);
        assert_eq!(origins(&[ROOT, stock]), ["stock"]);
    }

    #[test]
    fn a_failure_passes_through_a_span_without_a_status() {
        let step = ("step", kind::INTERNAL, Some(0), 5..50, None);
        let query = ("query", kind::CLIENT, Some(1), 10..40, Some("locked"));
        assert_eq!(origins(&[ROOT, step, query]), ["query"]);
    }

    #[test]
    fn a_later_failure_on_a_side_branch_comes_second() {
        let audit = ("audit", kind::CLIENT, Some(0), 50..60, Some("refused"));
        assert_eq!(origins(&[ROOT, audit, PAY]), ["pay", "audit"]);
    }

    #[test]
    fn an_earlier_failure_that_was_handled_comes_second() {
        let cache = ("cache", kind::CLIENT, Some(0), 1..2, Some("refused"));
        let query = ("query", kind::CLIENT, Some(0), 3..8, None);
        assert_eq!(origins(&[ROOT, cache.clone(), query, PAY]), ["pay", "cache"]);
        let root = ("buy", kind::SERVER, None, 0..100, Some("cannot buy: declined"));
        assert_eq!(origins(&[root, cache, PAY]), ["pay", "cache"]);
    }

    #[test]
    fn a_root_that_succeeds_does_not_hide_a_failure() {
        assert_eq!(origins(&[("buy", kind::SERVER, None, 0..100, None), PAY]), ["pay"]);
    }
}
