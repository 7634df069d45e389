//! Compiles the parser's syntax tree to a plan. Anything unsupported is reported here by name.

use std::collections::HashSet;
use std::time::{Duration, SystemTime};

use clew_model::time::MINUTE_MILLIS;
use promql_parser::parser::token::{self, TokenType};
use promql_parser::parser::value::ValueType;
use promql_parser::parser::{
    AggregateExpr, AtModifier, BinModifier, BinaryExpr, Expr, LabelModifier, Offset, SubqueryExpr,
    VectorMatchCardinality, VectorSelector,
};

use crate::error::PromqlError;
use crate::grid::EvalGrid;
use crate::guard;
use crate::over_time::RangeSamples;
use crate::pattern::RegexCompiler;
use crate::plan::{
    ArithmeticOperator, BinaryOperator, ComparisonOperator, CounterWindow, GroupModifier, Grouping,
    PlanNode, PlanRoot, PromqlPlan, RankingOperator, SeriesSelection, SetOperator, VectorMatching,
};
use crate::reduce::Reducer;
use crate::schema::MetricSchema;
use crate::selector::SeriesSelector;
use crate::series_set::selected_metrics;

/// Maximum depth of nested expressions.
const DEPTH_MAX: usize = 100;

/// Maximum number of times at which an expression is evaluated.
const TIMES_MAX: usize = 100_000;

/// Approximate memory of a plan for each of its expressions.
const NODE_BYTES: usize = 512;

impl PromqlPlan {
    /// Parses a query for evaluation at the times of `grid`, with the default schema.
    ///
    /// # Errors
    /// [`PromqlError`] if the query is invalid or not supported.
    pub fn new(query: &str, grid: EvalGrid) -> Result<PromqlPlan, PromqlError> {
        PromqlPlan::with_schema(query, grid, MetricSchema::default())
    }

    /// The same with the dimensions and bounds of a schema.
    ///
    /// # Errors
    /// [`PromqlError`] if the query is invalid or not supported.
    pub fn with_schema(
        query: &str,
        grid: EvalGrid,
        schema: MetricSchema,
    ) -> Result<PromqlPlan, PromqlError> {
        PromqlPlan::slice(query, grid, grid, schema)
    }

    /// The same for a `grid` with some of the times of the `whole` query.
    ///
    /// # Errors
    /// [`PromqlError`] if the query is invalid or not supported.
    pub fn slice(
        query: &str,
        whole: EvalGrid,
        grid: EvalGrid,
        mut schema: MetricSchema,
    ) -> Result<PromqlPlan, PromqlError> {
        let expr = strip_parentheses(guard::parse(query)?);
        let is_vector = expr.value_type() == ValueType::Vector;
        let (selections, regexes) = (Vec::new(), RegexCompiler::default());
        let named_labels = HashSet::new();
        let mut compiler = PromqlCompiler {
            grid: whole,
            regexes,
            named_labels,
            selections,
            depth: 0,
            nodes: 0,
            ranks: false,
        };
        let root = match (expr.value_type(), expr) {
            (ValueType::Matrix | ValueType::String, _) if !grid.is_instant() => {
                let message = "a range query must return a number or an instant vector: use a \
                           function such as rate(), or an instant query";
                return Err(PromqlError::Syntax(message.to_owned()));
            }
            (_, Expr::StringLiteral(text)) => PlanRoot::String(text.val),
            (ValueType::Matrix, range) => {
                let (node, samples) = compiler.range(range, CounterWindow::Total, grid)?;
                PlanRoot::Range(node, samples.grid)
            }
            (_, expr) => PlanRoot::Instant(compiler.node(expr, grid)?),
        };
        let bytes = 2 * (query.len() + compiler.nodes * NODE_BYTES) + compiler.regexes.bytes();
        schema.add_default_dimensions(|label| compiler.named_labels.contains(label));
        let (selections, is_ranked_vector) = (compiler.selections, is_vector && compiler.ranks);
        Ok(PromqlPlan { grid, root, selections, schema, bytes, is_ranked_vector })
    }
}

pub(crate) struct PromqlCompiler {
    /// The times of the whole query.
    pub(crate) grid: EvalGrid,
    pub(crate) regexes: RegexCompiler,
    /// The labels whose values the query uses.
    pub(crate) named_labels: HashSet<String>,
    selections: Vec<SeriesSelection>,
    depth: usize,
    nodes: usize,
    ranks: bool,
}

impl PromqlCompiler {
    /// Compiles an expression that is evaluated at the times of `grid`.
    pub(crate) fn node(&mut self, expr: Expr, grid: EvalGrid) -> Result<PlanNode, PromqlError> {
        (self.depth, self.nodes) = (self.depth + 1, self.nodes + 1);
        if self.depth > DEPTH_MAX {
            let hint = "split it into several queries";
            return Err(PromqlError::TooLarge { what: "nested expressions", max: DEPTH_MAX, hint });
        }
        let node = match expr {
            Expr::NumberLiteral(number) => Ok(PlanNode::Number(number.val)),
            Expr::Paren(inner) => self.node(*inner.expr, grid),
            Expr::Unary(inner) => self.node(*inner.expr, grid).map(|node| {
                PlanNode::arithmetic(ArithmeticOperator::Multiply, PlanNode::Number(-1.0), node)
            }),
            Expr::VectorSelector(selector) => {
                let times = self.selector_times(&selector, grid)?;
                let selector = self.selector(&selector)?;
                Ok(self.select(selector, times, CounterWindow::Total))
            }
            Expr::Aggregate(aggregate) => self.aggregate(aggregate, grid),
            Expr::Binary(binary) => self.binary(binary, grid),
            Expr::Call(call) => self.call(call, grid),
            Expr::StringLiteral(_) | Expr::MatrixSelector(_) | Expr::Subquery(_) => {
                Err(PromqlError::Syntax("expected a number or an instant vector".to_owned()))
            }
            Expr::Extension(_) => Err(PromqlError::unsupported("this expression")),
        };
        self.depth -= 1;
        node
    }

    pub(crate) fn compile_boxed(
        &mut self,
        expr: Expr,
        grid: EvalGrid,
    ) -> Result<Box<PlanNode>, PromqlError> {
        self.node(expr, grid).map(Box::new)
    }

    pub(crate) fn selector(
        &mut self,
        selector: &VectorSelector,
    ) -> Result<SeriesSelector, PromqlError> {
        let selector = SeriesSelector::compile(selector, &mut self.regexes)?;
        self.named_labels.extend(selector.labels().map(str::to_owned));
        Ok(selector)
    }

    /// Adds a selection to the plan. Equal selections are shared, so that their series are read
    /// once.
    pub(crate) fn select(
        &mut self,
        selector: SeriesSelector,
        grid: EvalGrid,
        window: CounterWindow,
    ) -> PlanNode {
        self.add_selection(SeriesSelection { selector, grid, window, aggregation: None })
    }

    fn add_selection(&mut self, selection: SeriesSelection) -> PlanNode {
        let known = self.selections.iter().position(|known| *known == selection);
        PlanNode::Selected(known.unwrap_or_else(|| {
            self.selections.push(selection);
            self.selections.len() - 1
        }))
    }

    /// Lets the series of `input` be aggregated as they are loaded, if it is only a selection and
    /// the result stays the same. `known` is the number of selections before it was compiled.
    fn push_down(
        &mut self,
        input: PlanNode,
        known: usize,
        reduce: Reducer,
        grouping: &Grouping,
    ) -> PlanNode {
        let inner = if let PlanNode::WithoutName(inner) = &input { inner } else { &input };
        let PlanNode::Selected(position) = inner else { return input };
        let selection = &self.selections[*position];
        // Several metrics may have series with the same labels, which is an error to report.
        match (reduce, selected_metrics(selection).as_slice()) {
            (Reducer::Presence, [_]) => {}
            (Reducer::Sum, [metric]) if !metric.is_gauge() => {}
            _ => return input,
        }
        let aggregation = Some((reduce, grouping.clone()));
        let selection = SeriesSelection { aggregation, ..selection.clone() };
        self.selections.truncate(known);
        self.add_selection(selection)
    }

    pub(crate) fn selector_times(
        &self,
        selector: &VectorSelector,
        grid: EvalGrid,
    ) -> Result<EvalGrid, PromqlError> {
        self.apply_time_modifiers(grid, selector.at.as_ref(), selector.offset.as_ref())
    }

    /// The times at which series are read for the times of `grid`, given `@` and `offset`.
    fn apply_time_modifiers(
        &self,
        grid: EvalGrid,
        at: Option<&AtModifier>,
        by: Option<&Offset>,
    ) -> Result<EvalGrid, PromqlError> {
        let grid = match at {
            None => grid,
            Some(AtModifier::Start) => grid.pin_to(self.grid.first()),
            Some(AtModifier::End) => grid.pin_to(self.grid.last()),
            Some(AtModifier::At(time)) => grid.pin_to(timestamp(*time)?),
        };
        Ok(grid.shift_back(offset(by)?))
    }

    /// Compiles a range: the values of an expression at the steps of a subquery, or those of series
    /// at the end of each minute.
    pub(crate) fn range(
        &mut self,
        range: Expr,
        window: CounterWindow,
        grid: EvalGrid,
    ) -> Result<(PlanNode, RangeSamples), PromqlError> {
        match range {
            Expr::MatrixSelector(matrix) => {
                let ends = self.selector_times(&matrix.vs, grid)?;
                let samples = samples(ends, millis(matrix.range)?, MINUTE_MILLIS)?;
                let selector = self.selector(&matrix.vs)?;
                Ok((self.select(selector, samples.grid, window), samples))
            }
            Expr::Subquery(SubqueryExpr { expr, offset, at, range, step }) => {
                let ends = self.apply_time_modifiers(grid, at.as_ref(), offset.as_ref())?;
                let samples =
                    samples(ends, millis(range)?, step.map_or(Ok(MINUTE_MILLIS), millis)?)?;
                Ok((self.node(*expr, samples.grid)?, samples))
            }
            _ => Err(PromqlError::Syntax("a range such as [5m] is needed".to_owned())),
        }
    }

    fn aggregate(
        &mut self,
        aggregate: AggregateExpr,
        grid: EvalGrid,
    ) -> Result<PlanNode, PromqlError> {
        let AggregateExpr { op, expr, param, modifier } = aggregate;
        let grouping = modifier.map_or(Grouping::By(Vec::new()), grouping);
        if let Grouping::By(labels) = &grouping {
            self.named_labels.extend(labels.iter().cloned());
        }
        let known = self.selections.len();
        let input = self.compile_boxed(*expr, grid)?;
        let parameter = match param.map(|param| strip_parentheses(*param)) {
            Some(Expr::StringLiteral(label)) if op.id() == token::T_COUNT_VALUES => {
                return Ok(PlanNode::CountValues {
                    label: label_name(&label.val)?,
                    input,
                    grouping,
                });
            }
            Some(parameter) => self.compile_boxed(parameter, grid)?,
            None => Box::new(PlanNode::Number(0.0)),
        };
        let ranking = match op.id() {
            token::T_TOPK => RankingOperator::Top,
            token::T_BOTTOMK => RankingOperator::Bottom,
            token::T_LIMITK => RankingOperator::Limit,
            token::T_LIMIT_RATIO => RankingOperator::LimitRatio,
            _ => {
                let reduce = Reducer::from_name(&op.to_string());
                let reduce =
                    reduce.ok_or_else(|| PromqlError::unsupported(format_args!("{op}()")))?;
                let input = Box::new(self.push_down(*input, known, reduce, &grouping));
                return Ok(PlanNode::Aggregate { reduce, parameter, input, grouping });
            }
        };
        self.ranks = true;
        Ok(PlanNode::Ranked { ranking, parameter, input, grouping })
    }

    fn binary(&mut self, binary: BinaryExpr, grid: EvalGrid) -> Result<PlanNode, PromqlError> {
        let BinaryExpr { op, lhs, rhs, modifier } = binary;
        let modifier = modifier.unwrap_or_default();
        let operator = operator(op, modifier.return_bool)?;
        let matching = Box::new(matching(modifier));
        let copied = matching.group.iter().flat_map(|group| &group.labels);
        self.named_labels.extend(copied.cloned());
        if let Grouping::By(compared) = &matching.key {
            self.named_labels.extend(compared.iter().cloned());
        }
        let is_join = !matches!(operator, BinaryOperator::Set(_))
            && [&lhs, &rhs].iter().all(|side| side.value_type() == ValueType::Vector);
        if !is_join && matching.fill_left.or(matching.fill_right).is_some() {
            let message = "fill is only allowed in arithmetic and comparisons of two vectors";
            return Err(PromqlError::Syntax(message.to_owned()));
        }
        let (left, right) = (self.compile_boxed(*lhs, grid)?, self.compile_boxed(*rhs, grid)?);
        Ok(PlanNode::Binary { operator, left, right, matching })
    }
}

/// The multiples of `step` in the ranges that end at `ends`.
fn samples(ends: EvalGrid, range: i64, step: i64) -> Result<RangeSamples, PromqlError> {
    let (start, end) = (ends.first().saturating_sub(range), ends.last());
    if ends.count() == 0 {
        return Ok(RangeSamples { grid: EvalGrid::EMPTY, range, ends });
    }
    if end.abs_diff(start) / step.unsigned_abs() > TIMES_MAX as u64 {
        let hint = "use a longer step, or a shorter range";
        return Err(PromqlError::TooLarge { what: "steps in a range", max: TIMES_MAX, hint });
    }
    Ok(RangeSamples {
        grid: EvalGrid::aligned(start, end, step).unwrap_or(EvalGrid::EMPTY),
        range,
        ends,
    })
}

fn operator(op: TokenType, truth: bool) -> Result<BinaryOperator, PromqlError> {
    let compare = |comparison| match truth {
        true => BinaryOperator::Bool(comparison),
        false => BinaryOperator::Filter(comparison),
    };
    Ok(match op.id() {
        token::T_ADD => BinaryOperator::Arithmetic(ArithmeticOperator::Add),
        token::T_SUB => BinaryOperator::Arithmetic(ArithmeticOperator::Subtract),
        token::T_MUL => BinaryOperator::Arithmetic(ArithmeticOperator::Multiply),
        token::T_DIV => BinaryOperator::Arithmetic(ArithmeticOperator::Divide),
        token::T_MOD => BinaryOperator::Arithmetic(ArithmeticOperator::Remainder),
        token::T_POW => BinaryOperator::Arithmetic(ArithmeticOperator::Power),
        token::T_ATAN2 => BinaryOperator::Arithmetic(ArithmeticOperator::Atan2),
        token::T_EQLC => compare(ComparisonOperator::Equal),
        token::T_NEQ => compare(ComparisonOperator::NotEqual),
        token::T_GTR => compare(ComparisonOperator::Greater),
        token::T_LSS => compare(ComparisonOperator::Less),
        token::T_GTE => compare(ComparisonOperator::GreaterOrEqual),
        token::T_LTE => compare(ComparisonOperator::LessOrEqual),
        token::T_LAND => BinaryOperator::Set(SetOperator::And),
        token::T_LOR => BinaryOperator::Set(SetOperator::Or),
        token::T_LUNLESS => BinaryOperator::Set(SetOperator::Unless),
        _ => return Err(PromqlError::unsupported(format_args!("the operator {op}"))),
    })
}

fn grouping(modifier: LabelModifier) -> Grouping {
    match modifier {
        LabelModifier::Include(labels) => Grouping::By(labels.labels),
        LabelModifier::Exclude(labels) => Grouping::Without(labels.labels),
    }
}

fn matching(modifier: BinModifier) -> VectorMatching {
    let key = modifier.matching.map(grouping).unwrap_or_default();
    let group = match modifier.card {
        VectorMatchCardinality::OneToOne | VectorMatchCardinality::ManyToMany => None,
        VectorMatchCardinality::ManyToOne(labels) => {
            Some(GroupModifier { left: true, labels: labels.labels })
        }
        VectorMatchCardinality::OneToMany(labels) => {
            Some(GroupModifier { left: false, labels: labels.labels })
        }
    };
    let (fill_left, fill_right) = (modifier.fill_values.lhs, modifier.fill_values.rhs);
    VectorMatching { key, group, fill_left, fill_right }
}

/// Removes parentheses around an expression.
pub(crate) fn strip_parentheses(mut expr: Expr) -> Expr {
    while let Expr::Paren(inner) = expr {
        expr = *inner.expr;
    }
    expr
}

/// Milliseconds since 1970.
fn timestamp(time: SystemTime) -> Result<i64, PromqlError> {
    let millis = match time.duration_since(SystemTime::UNIX_EPOCH) {
        Ok(after) => i64::try_from(after.as_millis()),
        Err(before) => i64::try_from(before.duration().as_millis()).map(|millis| -millis),
    };
    millis.map_err(|_| PromqlError::Syntax("the time after @ is out of range".to_owned()))
}

pub(crate) fn millis(duration: Duration) -> Result<i64, PromqlError> {
    match i64::try_from(duration.as_millis()) {
        Ok(millis) if millis > 0 => Ok(millis),
        _ => Err(PromqlError::Syntax(
            "invalid duration: it must be at least 1ms, and not thousands of years".into(),
        )),
    }
}

/// The offset in milliseconds. A positive one reads earlier samples.
fn offset(offset: Option<&Offset>) -> Result<i64, PromqlError> {
    match offset {
        None => Ok(0),
        Some(Offset::Pos(by) | Offset::Neg(by)) if by.is_zero() => Ok(0),
        Some(Offset::Pos(by)) => millis(*by),
        Some(Offset::Neg(by)) => millis(*by).map(|by| -by),
    }
}

pub(crate) fn label_name(name: &str) -> Result<String, PromqlError> {
    match name {
        "" => Err(PromqlError::InvalidArgument("the name of a label must not be empty".to_owned())),
        _ => Ok(name.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refused(query: &str) -> String {
        PromqlPlan::new(query, EvalGrid::instant(0)).unwrap_err().to_string()
    }

    #[test]
    fn unsupported_functions_are_named() {
        for (query, name) in [
            ("info(a)", "info()"),
            ("start_timestamp(a)", "start_timestamp()"),
            ("integral(a[5m])", "integral()"),
        ] {
            assert_eq!(refused(query), format!("{name} is not supported"), "{query}");
        }
    }

    #[test]
    fn large_queries_are_refused() {
        assert!(refused(&format!("a{}", "+a".repeat(200))).contains("nested expressions"));
        assert!(refused("max_over_time(a[1y:1s])").contains("steps in a range"));
        assert!(refused("rate(a[0s])").contains("duration"));
    }
}
