//! A compiled query: what to read, and how to evaluate it.

use crate::compile;
use crate::error::Error;
use crate::grid::Grid;
use crate::histogram::HistogramFunction;
use crate::labels::Labels;
use crate::math::MathFunction;
use crate::over_time::RangeFunction;
use crate::reduce::Reduce;
use crate::relabel::RelabelRule;
use crate::selector::Selector;

pub(crate) const MINUTE: i64 = 60_000;

/// A series exists at a time if anything was counted in it within this many milliseconds before.
pub(crate) const ALIVE: i64 = 15 * MINUTE;

#[derive(Debug, Clone)]
pub struct Plan {
    pub(crate) grid: Grid,
    pub(crate) root: Root,
    /// All distinct.
    pub(crate) selections: Vec<Selection>,
    /// Approximate size in memory.
    pub(crate) bytes: usize,
}

/// The outermost expression. Only here can there be a range or a string without a function.
#[derive(Debug, Clone)]
pub(crate) enum Root {
    Instant(Node),
    /// An expression, and the times at which it is sampled.
    Range(Node, Grid),
    String(String),
}

/// Series that an expression reads.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Selection {
    pub(crate) selector: Selector,
    /// The times at which they are read.
    pub(crate) grid: Grid,
    pub(crate) window: Window,
}

/// What is read from a series.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Window {
    /// The value itself. Counters start [`ALIVE`] before the first time at which the query reads
    /// any of them in this way.
    Total,
    /// The value of gauges. Counters are left out.
    Gauge,
    /// The increase of counters over this many milliseconds.
    Rise(i64),
    /// The same per second.
    Rate(i64),
}

impl Window {
    /// Whether it applies to a gauge, or to a counter.
    pub(crate) const fn reads(self, is_gauge: bool) -> bool {
        match self {
            Window::Total => true,
            Window::Gauge => is_gauge,
            Window::Rise(_) | Window::Rate(_) => !is_gauge,
        }
    }
}

#[derive(Debug, Clone)]
pub(crate) enum Node {
    Number(f64),
    /// The time of evaluation in seconds.
    Time,
    /// One of the plan's selections.
    Selected(usize),
    /// The series without the name of their metric.
    WithoutName(Box<Node>),
    /// The series of all of these.
    Union(Vec<Node>),
    /// A series without labels, from a number.
    ToVector(Box<Node>),
    /// The value of the only series.
    ToScalar(Box<Node>),
    /// Replaces each value by the time at which it was read.
    Timestamp {
        of: Box<Node>,
        times: Grid,
    },
    Math {
        function: MathFunction,
        parameters: Vec<Node>,
        of: Box<Node>,
    },
    OverTime {
        function: RangeFunction,
        parameters: Vec<Node>,
        of: Box<Node>,
        samples: Samples,
    },
    Aggregate {
        reduce: Reduce,
        parameter: Box<Node>,
        of: Box<Node>,
        grouping: Grouping,
    },
    /// Some series of each group.
    Ranked {
        ranking: Ranking,
        parameter: Box<Node>,
        of: Box<Node>,
        grouping: Grouping,
    },
    CountValues {
        label: String,
        of: Box<Node>,
        grouping: Grouping,
    },
    /// Sorts by these labels, or else by value.
    Sorted {
        descending: bool,
        labels: Option<Vec<String>>,
        of: Box<Node>,
    },
    Histogram {
        function: HistogramFunction,
        parameters: Vec<Node>,
        of: Box<Node>,
    },
    Relabel {
        target: String,
        rule: RelabelRule,
        of: Box<Node>,
    },
    Absent {
        labels: Labels,
        of: Box<Node>,
    },
    Binary {
        operator: Operator,
        left: Box<Node>,
        right: Box<Node>,
        matching: Box<Matching>,
    },
}

impl Node {
    pub(crate) fn arithmetic(arithmetic: Arithmetic, left: Node, right: Node) -> Node {
        let (operator, matching) = (Operator::Arithmetic(arithmetic), Box::default());
        Node::Binary { operator, left: Box::new(left), right: Box::new(right), matching }
    }
}

/// `topk`, `bottomk`, `limitk` and `limit_ratio`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Ranking {
    Top,
    Bottom,
    Limit,
    LimitRatio,
}

/// Values over time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Samples {
    /// The times of the samples.
    pub(crate) grid: Grid,
    /// Length of each range, in milliseconds.
    pub(crate) range: i64,
    /// The end of the range for each time of evaluation.
    pub(crate) ends: Grid,
}

/// Which labels an aggregation keeps.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Grouping {
    By(Vec<String>),
    Without(Vec<String>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Operator {
    Arithmetic(Arithmetic),
    /// Keeps values for which the comparison is true.
    Filter(Comparison),
    /// 1 if the comparison is true, or else 0.
    Truth(Comparison),
    Set(SetOperator),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Arithmetic {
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
pub(crate) enum Comparison {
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
pub(crate) struct Matching {
    /// Whether to compare only these labels (`on`), or all others (`ignoring`).
    pub(crate) on: bool,
    pub(crate) labels: Vec<String>,
    pub(crate) group: Option<Group>,
    /// The value of a series that is missing on the left side.
    pub(crate) fill_left: Option<f64>,
    pub(crate) fill_right: Option<f64>,
}

/// Many series on one side match one on the other.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Group {
    /// Whether the left side has the many.
    pub(crate) left: bool,
    /// Labels to copy from the other side.
    pub(crate) labels: Vec<String>,
}

impl Plan {
    /// Parses a query for evaluation at the times of `grid`.
    ///
    /// # Errors
    /// [`Error`] if the query is invalid or not supported.
    pub fn new(query: &str, grid: Grid) -> Result<Plan, Error> {
        compile::plan(query, grid)
    }

    pub const fn grid(&self) -> &Grid {
        &self.grid
    }

    pub fn selectors(&self) -> impl Iterator<Item = &Selector> {
        self.selections.iter().map(|selection| &selection.selector)
    }
}
