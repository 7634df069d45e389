//! The syntax tree of a query. Its meaning is described where it is evaluated, and its notation in
//! the parser and the printer, which are inverse to each other.
//!
//! Trees are in a normal form that the parser keeps: a conjunction holds no conjunction, a minus
//! before a number literal is part of the literal, a string in the place of a condition is a phrase,
//! parentheses are not represented.

use std::sync::Arc;

use crate::field::{AttributeScope, FieldRef};
use crate::pattern::RegexPattern;
use crate::phrase::Phrase;
use crate::series::LabelValue;
use crate::value::{CompareOp, Static};

/// A whole query.
#[derive(Debug, Clone, PartialEq)]
pub struct Query {
    pub body: QueryBody,
    /// `with(name=value, ...)`; unknown ones are to be ignored.
    pub hints: Vec<QueryHint>,
}

/// The kind of a query, with its expression.
#[derive(Debug, Clone, PartialEq)]
pub enum QueryBody {
    /// Traces with spansets.
    Search(Pipeline),
    /// Time series.
    Metrics(MetricsExpr),
}

#[derive(Debug, Clone, PartialEq)]
pub struct QueryHint {
    pub name: Arc<str>,
    pub value: Static,
}

/// Stages joined by `|`; never empty.
#[derive(Debug, Clone, PartialEq)]
pub struct Pipeline {
    /// The stages in order.
    pub stages: Vec<PipelineStage>,
}

#[derive(Debug, Clone, PartialEq)]
pub enum PipelineStage {
    /// Filters and their combinations.
    Spanset(SpansetExpr),
    /// A comparison of aggregates, as in `count() > 2`.
    Scalar(ScalarFilter),
    /// `by(expr)`
    By(FieldExpr),
    /// `coalesce()`
    Coalesce,
    /// `select(field, ...)`
    Select(Vec<FieldRef>),
}

/// Spansets and what combines them.
#[derive(Debug, Clone, PartialEq)]
pub enum SpansetExpr {
    /// `{ expr }`; `{}` is the literal true.
    Filter(FieldExpr),
    /// Two spansets combined.
    Binary { op: SpansetOp, left: Box<SpansetExpr>, right: Box<SpansetExpr> },
    /// A pipeline in parentheses; never just one spanset stage.
    Pipeline(Box<Pipeline>),
}

/// How two spansets combine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum SpansetOp {
    /// `&&`
    And,
    /// `||`
    Or,
    /// A structural operator.
    Structural(Relation, StructuralForm),
}

/// What the right-side span is to the left-side span.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Relation {
    /// `>>`
    Descendant,
    /// `<<`
    Ancestor,
    /// `>`
    Child,
    /// `<`
    Parent,
    /// `~`
    Sibling,
}

/// Which spans a structural operator returns.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum StructuralForm {
    /// Right-side spans with a related left-side span.
    Plain,
    /// Right-side spans without one (`!`).
    Negated,
    /// Related spans of both sides (`&`).
    Union,
}

/// An expression over one span; a filter if it is boolean.
#[derive(Debug, Clone, PartialEq)]
pub enum FieldExpr {
    /// A constant; never an array.
    Literal(Static),
    /// A field's value.
    Field(FieldRef),
    /// `"text"` in the place of a condition: whether any text of the span contains it.
    Phrase(Phrase),
    /// `span.*`: all attributes of the scope, unless one of them is named `*`. Only as the value of
    /// a `Match`, or in a `Compare` with a literal other than nil.
    Wildcard(Option<AttributeScope>),
    /// `!e`
    Not(Box<FieldExpr>),
    /// `-e`; never of a number literal.
    Negate(Box<FieldExpr>),
    /// `e op e` with numbers.
    Arithmetic { op: ArithmeticOp, left: Box<FieldExpr>, right: Box<FieldExpr> },
    /// `e op e`
    Compare { op: CompareOp, left: Box<FieldExpr>, right: Box<FieldExpr> },
    /// `e =~ "pattern"` or `e !~ "pattern"`
    Match {
        /// Whether it is `!~`.
        negated: bool,
        /// What is matched.
        value: Box<FieldExpr>,
        /// The expression, anchored at both ends.
        pattern: RegexPattern,
    },
    /// All of at least two terms, none of them an `And`.
    And(Vec<FieldExpr>),
    /// Any of at least two terms, none of them an `Or`.
    Or(Vec<FieldExpr>),
}

/// Operators on numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ArithmeticOp {
    /// `+`
    Add,
    /// `-`
    Sub,
    /// `*`
    Mul,
    /// `/`
    Div,
    /// `%`
    Rem,
    /// `^`
    Pow,
}

/// A comparison of scalars of a spanset.
#[derive(Debug, Clone, PartialEq)]
pub struct ScalarFilter {
    pub op: CompareOp,
    pub left: ScalarExpr,
    pub right: ScalarExpr,
}

/// A value of a spanset.
#[derive(Debug, Clone, PartialEq)]
pub enum ScalarExpr {
    /// A number or duration.
    Literal(Static),
    /// An aggregate of the current spanset.
    Aggregate(Aggregate),
    /// An aggregate at the end of a pipeline in parentheses.
    Pipeline(Box<Pipeline>, Aggregate),
    /// `e op e`
    Arithmetic { op: ArithmeticOp, left: Box<ScalarExpr>, right: Box<ScalarExpr> },
}

/// A function of the spans of a spanset.
#[derive(Debug, Clone, PartialEq)]
pub enum Aggregate {
    /// `count()`
    Count,
    /// `avg(e)`
    Avg(FieldExpr),
    /// `min(e)`
    Min(FieldExpr),
    /// `max(e)`
    Max(FieldExpr),
    /// `sum(e)`
    Sum(FieldExpr),
}

/// An expression whose value is a set of time series.
#[derive(Debug, Clone, PartialEq)]
pub enum MetricsExpr {
    /// `pipeline | function by(...)`
    Query(Box<MetricsQuery>),
    /// A number (int or float) as an operand.
    Number(Static),
    /// `+ - * /` between series.
    Arithmetic {
        /// The operator; never `Rem` or `Pow`.
        op: ArithmeticOp,
        left: Box<MetricsExpr>,
        right: Box<MetricsExpr>,
    },
    /// `input | topk(n)` or `| bottomk(n)`
    Rank {
        /// What is ranked.
        input: Box<MetricsExpr>,
        /// The largest rather than the smallest.
        top: bool,
        /// How many series per timestamp.
        limit: i64,
    },
    /// `input > value`
    Threshold {
        /// What is compared.
        input: Box<MetricsExpr>,
        op: CompareOp,
        /// A number or duration.
        value: Static,
    },
    /// `input | count()`: the number of series that have a value.
    Count { input: Box<MetricsExpr> },
}

/// One metrics function over the spans of a pipeline.
#[derive(Debug, Clone, PartialEq)]
pub struct MetricsQuery {
    /// What selects the spans.
    pub pipeline: Pipeline,
    pub function: MetricsFunction,
    /// The fields to group by.
    pub by: Vec<FieldRef>,
    pub fallbacks: GroupFallbacks,
}

/// Which fields of a group stand in for the one before them, as `b` does in `by (a || b)`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct GroupFallbacks(u8);

impl GroupFallbacks {
    /// The same with the field at a position. A group has fewer fields than there are bits.
    #[must_use]
    pub const fn with(self, position: usize) -> GroupFallbacks {
        if position < u8::BITS as usize { GroupFallbacks(self.0 | 1 << position) } else { self }
    }

    pub const fn contains(self, position: usize) -> bool {
        position < u8::BITS as usize && self.0 & 1 << position != 0
    }

    pub const fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// The group in which each field has the first value of itself and its fallbacks, and these have none.
    pub fn apply(self, group: &[LabelValue]) -> Vec<LabelValue> {
        let mut values = group.to_vec();
        for at in (1..values.len()).rev().filter(|at| self.contains(*at)) {
            let fallback = std::mem::replace(&mut values[at], LabelValue(Static::Nil));
            let own = std::mem::replace(&mut values[at - 1].0, Static::Nil);
            values[at - 1].0 = Self::common_value(if own.is_nil() { fallback.0 } else { own });
        }
        values
    }

    /// Attributes that stand in for each other often differ in their type. `"200"` joins the group `200`.
    pub fn common_value(value: Static) -> Static {
        let Static::String(text) = &value else { return value };
        let number = text.parse::<i64>().ok().filter(|number| number.to_string() == **text);
        number.map(Static::Int).or_else(|| text.parse().ok().map(Static::Bool)).unwrap_or(value)
    }
}

#[derive(Debug, Clone, PartialEq)]
pub enum MetricsFunction {
    /// `rate()`
    Rate,
    /// `count_over_time()`
    CountOverTime,
    /// `min_over_time(field)`
    MinOverTime(FieldRef),
    /// `max_over_time(field)`
    MaxOverTime(FieldRef),
    /// `avg_over_time(field)`
    AvgOverTime(FieldRef),
    /// `sum_over_time(field)`
    SumOverTime(FieldRef),
    /// `quantile_over_time(field, q, ...)`, each q in 0..=1
    QuantileOverTime(FieldRef, Vec<f64>),
    /// `histogram_over_time(field)`
    HistogramOverTime(FieldRef),
    /// `compare({selection}, topN, startNs, endNs)`
    Compare {
        /// The spans compared with the rest.
        selection: FieldExpr,
        /// Values per attribute, if given.
        top: Option<i64>,
        /// Unix nanoseconds the selection is limited to, if given.
        window: Option<(i64, i64)>,
    },
}

impl Query {
    pub const fn new(body: QueryBody) -> Query {
        Query { body, hints: Vec::new() }
    }

    /// `{ filter }`
    pub fn filter(filter: FieldExpr) -> Query {
        Query::new(QueryBody::Search(Pipeline::filter(filter)))
    }

    pub fn metrics(query: MetricsQuery) -> Query {
        Query::new(QueryBody::Metrics(MetricsExpr::Query(Box::new(query))))
    }

    /// The filter, if the query is nothing but `{ filter }`.
    pub fn as_filter(&self) -> Option<&FieldExpr> {
        match &self.body {
            QueryBody::Search(pipeline) => match pipeline.stages.as_slice() {
                [PipelineStage::Spanset(SpansetExpr::Filter(filter))] => Some(filter),
                _ => None,
            },
            QueryBody::Metrics(_) => None,
        }
    }

    /// The value of the last hint of that name.
    pub fn hint(&self, name: &str) -> Option<&Static> {
        self.hints.iter().rev().find(|hint| &*hint.name == name).map(|hint| &hint.value)
    }
}

impl MetricsQuery {
    /// `{ filter } | function`
    pub fn new(filter: FieldExpr, function: MetricsFunction) -> MetricsQuery {
        let (pipeline, fallbacks) = (Pipeline::filter(filter), GroupFallbacks::default());
        MetricsQuery { pipeline, function, by: Vec::new(), fallbacks }
    }
}

impl Pipeline {
    pub fn filter(filter: FieldExpr) -> Pipeline {
        Pipeline { stages: vec![PipelineStage::Spanset(SpansetExpr::Filter(filter))] }
    }

    /// The filters of its spanset stages, from left to right.
    pub fn filters(&self) -> Vec<&FieldExpr> {
        let mut found = Vec::new();
        for stage in &self.stages {
            if let PipelineStage::Spanset(spansets) = stage {
                spansets.collect_filters(&mut found);
            }
        }
        found
    }
}

impl SpansetExpr {
    fn collect_filters<'a>(&'a self, found: &mut Vec<&'a FieldExpr>) {
        match self {
            SpansetExpr::Filter(filter) => found.push(filter),
            SpansetExpr::Pipeline(pipeline) => found.extend(pipeline.filters()),
            SpansetExpr::Binary { left, right, .. } => {
                left.collect_filters(found);
                right.collect_filters(found);
            }
        }
    }
}

impl FieldExpr {
    /// The literal true: the filter `{}`.
    pub const TRUE: FieldExpr = FieldExpr::Literal(Static::Bool(true));

    /// `field op value`
    pub fn compare(field: FieldRef, op: CompareOp, value: Static) -> FieldExpr {
        let (left, right) = (FieldExpr::Field(field), FieldExpr::Literal(value));
        FieldExpr::Compare { op, left: Box::new(left), right: Box::new(right) }
    }

    /// `field = "text"`
    pub fn equals(field: FieldRef, text: &str) -> FieldExpr {
        FieldExpr::compare(field, CompareOp::Eq, Static::string(text))
    }

    /// The terms of `&&`, or else the expression itself.
    pub fn conjuncts(&self) -> &[FieldExpr] {
        match self {
            FieldExpr::And(terms) => terms,
            other => std::slice::from_ref(other),
        }
    }

    /// All of the terms, in normal form.
    pub fn and(terms: impl IntoIterator<Item = FieldExpr>) -> FieldExpr {
        let mut flat = Vec::new();
        for term in terms {
            match term {
                // The parser appends term by term, and copying the list each time would be quadratic.
                FieldExpr::And(inner) if flat.is_empty() => flat = inner,
                FieldExpr::And(inner) => flat.extend(inner),
                other => flat.push(other),
            }
        }
        collapse_terms(&mut flat, true).unwrap_or(FieldExpr::And(flat))
    }

    /// Any of the terms, in normal form.
    pub fn or(terms: impl IntoIterator<Item = FieldExpr>) -> FieldExpr {
        let mut flat = Vec::new();
        for term in terms {
            match term {
                FieldExpr::Or(inner) if flat.is_empty() => flat = inner,
                FieldExpr::Or(inner) => flat.extend(inner),
                other => flat.push(other),
            }
        }
        collapse_terms(&mut flat, false).unwrap_or(FieldExpr::Or(flat))
    }

    /// The negative, in normal form.
    pub fn negate(self) -> FieldExpr {
        match self {
            FieldExpr::Literal(Static::Int(value)) => {
                FieldExpr::Literal(Static::Int(value.saturating_neg()))
            }
            FieldExpr::Literal(Static::Duration(value)) => {
                FieldExpr::Literal(Static::Duration(value.saturating_neg()))
            }
            FieldExpr::Literal(Static::Float(value)) => FieldExpr::Literal(Static::Float(-value)),
            other => FieldExpr::Negate(Box::new(other)),
        }
    }
}

/// The only term, or the literal `empty` if there are none. `None` for several terms.
fn collapse_terms(terms: &mut Vec<FieldExpr>, empty: bool) -> Option<FieldExpr> {
    match terms.len() {
        0 => Some(FieldExpr::Literal(Static::Bool(empty))),
        1 => terms.pop(),
        _ => None,
    }
}

impl ArithmeticOp {
    /// Every operator.
    pub const ALL: [ArithmeticOp; 6] = [
        ArithmeticOp::Add,
        ArithmeticOp::Sub,
        ArithmeticOp::Mul,
        ArithmeticOp::Div,
        ArithmeticOp::Rem,
        ArithmeticOp::Pow,
    ];

    /// The operator as written.
    pub const fn as_str(self) -> &'static str {
        match self {
            ArithmeticOp::Add => "+",
            ArithmeticOp::Sub => "-",
            ArithmeticOp::Mul => "*",
            ArithmeticOp::Div => "/",
            ArithmeticOp::Rem => "%",
            ArithmeticOp::Pow => "^",
        }
    }
}

impl SpansetOp {
    /// Every operator with its text.
    pub const ALL: [(SpansetOp, &'static str); 17] = [
        (SpansetOp::And, "&&"),
        (SpansetOp::Or, "||"),
        (SpansetOp::Structural(Relation::Descendant, StructuralForm::Plain), ">>"),
        (SpansetOp::Structural(Relation::Descendant, StructuralForm::Negated), "!>>"),
        (SpansetOp::Structural(Relation::Descendant, StructuralForm::Union), "&>>"),
        (SpansetOp::Structural(Relation::Ancestor, StructuralForm::Plain), "<<"),
        (SpansetOp::Structural(Relation::Ancestor, StructuralForm::Negated), "!<<"),
        (SpansetOp::Structural(Relation::Ancestor, StructuralForm::Union), "&<<"),
        (SpansetOp::Structural(Relation::Child, StructuralForm::Plain), ">"),
        (SpansetOp::Structural(Relation::Child, StructuralForm::Negated), "!>"),
        (SpansetOp::Structural(Relation::Child, StructuralForm::Union), "&>"),
        (SpansetOp::Structural(Relation::Parent, StructuralForm::Plain), "<"),
        (SpansetOp::Structural(Relation::Parent, StructuralForm::Negated), "!<"),
        (SpansetOp::Structural(Relation::Parent, StructuralForm::Union), "&<"),
        (SpansetOp::Structural(Relation::Sibling, StructuralForm::Plain), "~"),
        (SpansetOp::Structural(Relation::Sibling, StructuralForm::Negated), "!~"),
        (SpansetOp::Structural(Relation::Sibling, StructuralForm::Union), "&~"),
    ];

    /// The operator as written.
    pub fn as_str(self) -> &'static str {
        Self::ALL.iter().find(|(op, _)| *op == self).map_or("", |(_, text)| text)
    }

    /// The operator of that text.
    pub fn from_text(text: &str) -> Option<SpansetOp> {
        Self::ALL.iter().find(|(_, spelled)| *spelled == text).map(|(op, _)| *op)
    }
}
