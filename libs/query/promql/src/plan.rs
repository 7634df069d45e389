//! A compiled query: what to read, and how to evaluate it.

use clew_model::time::MINUTE_MILLIS;

use crate::grid::EvalGrid;
use crate::histogram::HistogramFunction;
use crate::labels::{Labels, NAME};
use crate::math::MathFunction;
use crate::over_time::{RangeFunction, RangeSamples};
use crate::reduce::Reducer;
use crate::relabel::RelabelRule;
use crate::schema::MetricSchema;
use crate::selector::SeriesSelector;

/// A series exists at a time if anything was counted in it within this many milliseconds before,
/// like the lookback delta of Prometheus.
pub(crate) const LOOKBACK_DELTA: i64 = 15 * MINUTE_MILLIS;

#[derive(Debug, Clone)]
pub struct PromqlPlan {
    pub(crate) grid: EvalGrid,
    pub(crate) root: PlanRoot,
    /// Without duplicates.
    pub(crate) selections: Vec<SeriesSelection>,
    pub(crate) schema: MetricSchema,
    /// Approximate size in memory.
    pub(crate) bytes: usize,
    /// Whether the result is series, and some operator keeps only a few of its input.
    pub(crate) is_ranked_vector: bool,
}

/// The outermost expression. Only here can there be a range or a string without a function.
#[derive(Debug, Clone)]
pub(crate) enum PlanRoot {
    Instant(PlanNode),
    /// An expression, and the times at which it is sampled.
    Range(PlanNode, EvalGrid),
    String(String),
}

/// Series that an expression reads.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct SeriesSelection {
    pub(crate) selector: SeriesSelector,
    /// The times at which they are read.
    pub(crate) grid: EvalGrid,
    pub(crate) window: CounterWindow,
    /// The `sum` or `group` that is all that the query needs of the series.
    pub(crate) aggregation: Option<(Reducer, Grouping)>,
}

/// What is read from a series.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CounterWindow {
    /// The value itself. Counters start [`LOOKBACK_DELTA`] before the first time at which the query
    /// reads any of them in this way.
    Total,
    /// The value of gauges. Counters are left out.
    Gauge,
    /// The increase of counters over this many milliseconds.
    Increase(i64),
    /// The per-second rate of counters over this many milliseconds.
    Rate(i64),
}

impl CounterWindow {
    /// Whether it reads a gauge (`is_gauge`) or a counter.
    pub(crate) const fn reads(self, is_gauge: bool) -> bool {
        match self {
            CounterWindow::Total => true,
            CounterWindow::Gauge => is_gauge,
            CounterWindow::Increase(_) | CounterWindow::Rate(_) => !is_gauge,
        }
    }
}

#[derive(Debug, Clone)]
pub(crate) enum PlanNode {
    Number(f64),
    /// The time of evaluation in seconds.
    Time,
    /// One of the plan's selections.
    Selected(usize),
    /// The series without the name of their metric.
    WithoutName(Box<PlanNode>),
    /// The series of all of these.
    Union(Vec<PlanNode>),
    /// A series without labels, from a number.
    ToVector(Box<PlanNode>),
    /// The value of the only series.
    ToScalar(Box<PlanNode>),
    /// Replaces each value by the time at which it was read.
    Timestamp {
        input: Box<PlanNode>,
        times: EvalGrid,
    },
    Math {
        function: MathFunction,
        parameters: Vec<PlanNode>,
        input: Box<PlanNode>,
    },
    OverTime {
        function: RangeFunction,
        parameters: Vec<PlanNode>,
        input: Box<PlanNode>,
        samples: RangeSamples,
    },
    Aggregate {
        reduce: Reducer,
        parameter: Box<PlanNode>,
        input: Box<PlanNode>,
        grouping: Grouping,
    },
    /// Some series of each group.
    Ranked {
        ranking: RankingOperator,
        parameter: Box<PlanNode>,
        input: Box<PlanNode>,
        grouping: Grouping,
    },
    CountValues {
        label: String,
        input: Box<PlanNode>,
        grouping: Grouping,
    },
    /// Sorts by these labels, or else by value.
    Sorted {
        descending: bool,
        labels: Option<Vec<String>>,
        input: Box<PlanNode>,
    },
    Histogram {
        function: HistogramFunction,
        parameters: Vec<PlanNode>,
        input: Box<PlanNode>,
    },
    Relabel {
        target: String,
        rule: RelabelRule,
        input: Box<PlanNode>,
    },
    Absent {
        labels: Labels,
        input: Box<PlanNode>,
    },
    Binary {
        operator: BinaryOperator,
        left: Box<PlanNode>,
        right: Box<PlanNode>,
        matching: Box<VectorMatching>,
    },
}

impl PlanNode {
    pub(crate) fn arithmetic(
        arithmetic: ArithmeticOperator,
        left: PlanNode,
        right: PlanNode,
    ) -> PlanNode {
        let (operator, matching) = (BinaryOperator::Arithmetic(arithmetic), Box::default());
        PlanNode::Binary { operator, left: Box::new(left), right: Box::new(right), matching }
    }
}

/// `topk`, `bottomk`, `limitk` and `limit_ratio`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RankingOperator {
    Top,
    Bottom,
    Limit,
    LimitRatio,
}

/// Which labels an aggregation keeps.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Grouping {
    By(Vec<String>),
    Without(Vec<String>),
}

impl Default for Grouping {
    fn default() -> Grouping {
        Grouping::Without(Vec::new())
    }
}

impl Grouping {
    pub(crate) fn labels(&self, labels: &Labels) -> Labels {
        labels.filter_names(|name| self.keeps(name))
    }

    pub(crate) fn keeps(&self, label: &str) -> bool {
        match self {
            Grouping::By(names) => names.iter().any(|name| name == label),
            Grouping::Without(names) => label != NAME && names.iter().all(|name| name != label),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BinaryOperator {
    Arithmetic(ArithmeticOperator),
    /// Keeps values for which the comparison is true.
    Filter(ComparisonOperator),
    /// 1 if the comparison is true, or else 0.
    Bool(ComparisonOperator),
    Set(SetOperator),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ArithmeticOperator {
    Add,
    Subtract,
    Multiply,
    Divide,
    Remainder,
    Power,
    Atan2,
    Min,
    Max,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ComparisonOperator {
    Equal,
    NotEqual,
    Greater,
    Less,
    GreaterOrEqual,
    LessOrEqual,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SetOperator {
    And,
    Or,
    Unless,
}

/// How series of both sides are matched.
#[derive(Debug, Clone, PartialEq, Default)]
pub(crate) struct VectorMatching {
    /// The labels that are compared: `on` is like `by`, and `ignoring` like `without`.
    pub(crate) key: Grouping,
    pub(crate) group: Option<GroupModifier>,
    /// The value of a series that is missing on the left side.
    pub(crate) fill_left: Option<f64>,
    pub(crate) fill_right: Option<f64>,
}

/// Many series on one side match one on the other.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct GroupModifier {
    /// Whether the left side is the "many" side, as with `group_left`.
    pub(crate) left: bool,
    /// Labels to copy from the other side.
    pub(crate) labels: Vec<String>,
}

impl PromqlPlan {
    pub const fn grid(&self) -> &EvalGrid {
        &self.grid
    }

    /// The schema, with the default dimensions that the query names.
    pub const fn schema(&self) -> &MetricSchema {
        &self.schema
    }

    pub fn selectors(&self) -> impl Iterator<Item = &SeriesSelector> {
        self.selections.iter().map(|selection| &selection.selector)
    }
}
