//! Searches that are more than one filter: pipelines of spanset expressions, groups and aggregates.
//! A pipeline is compiled once, and then runs on one whole trace after the other.
//!
//! A trace is a list of spans in the order of the model, behind the trait [`Spans`], so the same
//! code evaluates decoded traces and rows of an index. Every stage maps spansets to spansets, and a
//! trace is found if any are left.

mod aggregate;
mod compile;
mod condition;
mod decoded;
mod relate;
mod result;
mod run;

use std::sync::Arc;

use clew_traceql::EvalError;
use clew_traceql::ast::{ArithmeticOp, Relation};
use clew_traceql::eval::{Cursor, Expression, Filter, SpanValues};
use clew_traceql::plan::Prefilter;
use clew_traceql::value::{CompareOp, Static};

pub(crate) use self::condition::{TraceCondition, of_fragment};
pub(crate) use self::decoded::Decoded;
pub(crate) use self::run::united;
use crate::structure::{Parent, Structure};

/// Maximum number of spansets per trace.
pub(crate) const SPANSETS_MAX: usize = 10_000;

#[derive(Debug)]
pub(crate) struct Pipeline {
    stages: Vec<Stage>,
    /// All filters, in the order of the text.
    filters: Vec<Leaf>,
    /// All expressions that have a value for each span.
    values: Vec<Expression>,
    /// What a trace must have to match, as far as an index can check it.
    condition: TraceCondition,
    /// Whether an index that looks up every filter exactly can run the pipeline.
    indexed: bool,
    /// Whether the result depends on relations between spans.
    relates: bool,
    result: ResultFilters,
}

/// The filters that the resulting spans have passed.
#[derive(Debug, Default)]
struct ResultFilters {
    filters: Vec<usize>,
    all: bool,
}

#[derive(Debug)]
pub(crate) struct Leaf {
    pub(crate) filter: Filter,
    /// True for every span that the filter matches.
    pub(crate) prefilter: Prefilter,
    /// If the filter matches a span, each of these is true for some span of the trace.
    elsewhere: Vec<Prefilter>,
}

#[derive(Debug)]
enum Stage {
    Spansets(Spansets),
    Scalar(ScalarFilter),
    By { label: Arc<str>, value: usize },
    Coalesce,
}

/// An expression over spansets. Numbers are indices into the pipeline's lists.
#[derive(Debug)]
enum Spansets {
    Filter(usize),
    Both(Box<Spansets>, Box<Spansets>),
    Either(Box<Spansets>, Box<Spansets>),
    Related { how: Related, left: Box<Spansets>, right: Box<Spansets> },
    Pipeline(Vec<Stage>),
}

#[derive(Debug, Clone, Copy)]
struct Related {
    operator: &'static str,
    relation: Relation,
    form: clew_traceql::ast::Form,
}

#[derive(Debug)]
struct ScalarFilter {
    op: CompareOp,
    left: Scalar,
    right: Scalar,
}

#[derive(Debug)]
enum Scalar {
    Literal(Static),
    /// An aggregate of the current spanset.
    Aggregate(Aggregate),
    /// An aggregate of the spans that a pipeline finds in the current spanset.
    Pipeline(Vec<Stage>, Aggregate),
    Arithmetic {
        op: ArithmeticOp,
        left: Box<Scalar>,
        right: Box<Scalar>,
    },
}

#[derive(Debug)]
struct Aggregate {
    /// The name in the response.
    label: Arc<str>,
    function: Function,
}

#[derive(Debug, Clone, Copy)]
enum Function {
    Count,
    Avg(usize),
    Min(usize),
    Max(usize),
    Sum(usize),
}

/// Some spans of a trace, by their positions in ascending order, with the results of groups and
/// aggregates.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Spanset {
    pub(crate) spans: Vec<u32>,
    pub(crate) attributes: Vec<(Arc<str>, Static)>,
}

/// The spans of one whole trace.
pub(crate) trait Spans {
    fn count(&self) -> u32;

    /// Those of `spans`, or of all spans, that pass the pipeline's filter with this number, in
    /// ascending order.
    fn passing(&self, filter: usize, spans: Option<&[u32]>) -> Result<Vec<u32>, EvalError>;

    /// The value of the pipeline's expression with this number for a span.
    fn value(&self, value: usize, span: u32) -> Result<Static, EvalError>;

    fn structure(&self) -> &Structure;

    /// The parent of a span. `None` if that is no cheaper than the whole structure.
    fn parent(&self, span: u32) -> Option<Parent>;
}

impl Leaf {
    /// If the filter matches a span, each of these is true for some span of the trace.
    pub(crate) fn elsewhere(&self) -> &[Prefilter] {
        &self.elsewhere
    }
}

impl Pipeline {
    pub(crate) fn filters(&self) -> &[Leaf] {
        &self.filters
    }

    /// What a trace must have to match.
    pub(crate) fn condition(&self) -> &TraceCondition {
        &self.condition
    }

    /// Whether an index can run the pipeline, if it looks up every filter exactly.
    pub(crate) fn is_indexed(&self) -> bool {
        self.indexed
    }

    /// Whether the result depends on relations between spans.
    pub(crate) fn relates(&self) -> bool {
        self.relates
    }

    /// Filters such that every resulting span passes one of them (none if that is unknown), and
    /// whether the result contains all spans of the trace that do.
    pub(crate) fn result(&self) -> (&[usize], bool) {
        (&self.result.filters, self.result.all)
    }

    /// The event and the link that made the filters match a span, if they refer to any.
    pub(crate) fn matched_cursor(&self, span: &dyn SpanValues) -> Cursor {
        let choosing = self.filters.iter().filter(|leaf| leaf.filter.chooses());
        // Errors were already reported when the span was evaluated.
        let matched = choosing.filter_map(|leaf| leaf.filter.place(span).ok().flatten());
        matched.fold(Cursor::default(), |first, next| Cursor {
            event: first.event.or(next.event),
            link: first.link.or(next.link),
        })
    }

    /// The value of an expression for a decoded span that the pipeline selected.
    pub(crate) fn evaluate(
        &self,
        expression: &Expression,
        span: &dyn SpanValues,
    ) -> Result<Static, EvalError> {
        let matched = expression.uses_events_or_links().then(|| self.matched_cursor(span));
        expression.value(span, matched.unwrap_or_default())
    }
}
