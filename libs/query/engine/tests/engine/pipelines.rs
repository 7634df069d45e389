//! Compares pipelines, structural operators and aggregates with a second, slow and simple
//! evaluation of random queries on whole traces. The spans are scattered over heads and blocks.

#![allow(clippy::cast_precision_loss, clippy::cast_possible_wrap, reason = "small numbers")]

use std::collections::BTreeSet;

use clew_proto::query::v1::{FoundTrace, SearchRequest};
use clew_proto::tempopb::SpanSet;
use clew_test_features::sampled_cases;
use clew_traceql::value::Static;
use proptest::prelude::*;

use super::filters::{FilterModel, comparisons, field_value, filters, find_parent, texts};
use super::run;
use super::search::{admitted_traces, limits, requests};
use super::spans::{AttributeValue, SpanModel, TraceModel};
use super::world::{Layout, World, layouts};

#[derive(Debug, Clone)]
enum SpansetModel {
    Filter(FilterModel),
    Binary(&'static str, Box<SpansetModel>, Box<SpansetModel>),
    Pipeline(Vec<StageModel>),
}

#[derive(Debug, Clone)]
enum StageModel {
    Spansets(SpansetModel),
    Compare(ScalarModel, &'static str, ScalarModel),
    By(&'static str),
    Coalesce,
    Select(&'static str),
}

#[derive(Debug, Clone)]
enum ScalarModel {
    Count,
    /// An aggregate of `duration`.
    Duration(&'static str),
    /// `sum(span.b)` or another aggregate.
    Number(&'static str),
    Nanos(i64),
    Int(i64),
    /// `max(duration) - min(duration)`
    Spread,
    /// `({ filter } | count())`
    CountOf(Box<FilterModel>),
}

const STRUCTURAL: [&str; 15] =
    [">>", "<<", ">", "<", "~", "!>>", "!<<", "!>", "!<", "!~", "&>>", "&<<", "&>", "&<", "&~"];

impl SpansetModel {
    fn text(&self) -> String {
        match self {
            SpansetModel::Filter(filter) => format!("{{ {} }}", filter.text()),
            SpansetModel::Binary(op, left, right) => {
                format!("({}) {op} ({})", left.text(), right.text())
            }
            SpansetModel::Pipeline(steps) => format!("({})", to_text(steps)),
        }
    }
}

fn to_text(steps: &[StageModel]) -> String {
    let text = |step: &StageModel| match step {
        StageModel::Spansets(sets) => sets.text(),
        StageModel::Compare(left, op, right) => format!("{} {op} {}", left.text(), right.text()),
        StageModel::By(field) => format!("by({field})"),
        StageModel::Coalesce => "coalesce()".to_owned(),
        StageModel::Select(field) => format!("select({field})"),
    };
    steps.iter().map(text).collect::<Vec<_>>().join(" | ")
}

impl ScalarModel {
    fn text(&self) -> String {
        match self {
            ScalarModel::Count => "count()".to_owned(),
            ScalarModel::Duration(function) => format!("{function}(duration)"),
            ScalarModel::Number(function) => format!("{function}(span.b)"),
            ScalarModel::Nanos(nanos) => format!("{nanos}ns"),
            ScalarModel::Int(number) => number.to_string(),
            ScalarModel::Spread => "max(duration) - min(duration)".to_owned(),
            ScalarModel::CountOf(filter) => format!("({{ {} }} | count())", filter.text()),
        }
    }
}

/// Positions of spans in their trace in ascending order, and the attributes of the spanset.
#[derive(Debug, Clone, PartialEq)]
struct ExpectedSpanset {
    spans: Vec<usize>,
    attributes: Vec<(String, String)>,
}

pub fn to_static(value: &AttributeValue) -> Static {
    match value {
        AttributeValue::Text(text) => Static::string(text),
        AttributeValue::Int(number) => Static::Int(*number),
        AttributeValue::Truth(truth) => Static::Bool(*truth),
        AttributeValue::Texts(texts) => {
            Static::Array(texts.iter().map(|text| Static::string(text)).collect())
        }
    }
}

/// Formats a value like a response.
pub fn format_value(value: &Static) -> String {
    match value {
        Static::String(text) => format!("text {text}"),
        Static::Int(number) => format!("int {number}"),
        Static::Float(number) => format!("float {number}"),
        Static::Bool(truth) => format!("bool {truth}"),
        other => format!("text {other}"),
    }
}

struct ReferenceEvaluator<'a>(&'a TraceModel);

impl ReferenceEvaluator<'_> {
    fn run(&self, steps: &[StageModel]) -> Vec<ExpectedSpanset> {
        let spans = (0..self.0.spans.len()).collect();
        self.steps(steps, vec![ExpectedSpanset { spans, attributes: Vec::new() }])
    }

    fn span(&self, at: usize) -> &SpanModel {
        &self.0.spans[at]
    }

    fn parent(&self, at: usize) -> Option<usize> {
        let parent = find_parent(self.0, self.span(at))?;
        self.0.spans.iter().position(|span| span.id == parent.id)
    }

    /// The ancestors, nearest first, unless they form a cycle.
    fn ancestors(&self, at: usize) -> Option<Vec<usize>> {
        let mut chain = Vec::new();
        let mut next = at;
        while let Some(parent) = self.parent(next) {
            next = parent;
            if chain.contains(&next) {
                return None;
            }
            chain.push(next);
        }
        Some(chain)
    }

    /// Whether `b` has the relation to `a`: for example, is its descendant.
    fn is_related(&self, relation: &str, a: usize, b: usize) -> bool {
        let (Some(above_a), Some(above_b)) = (self.ancestors(a), self.ancestors(b)) else {
            return false;
        };
        match relation {
            ">>" => above_b.contains(&a),
            "<<" => above_a.contains(&b),
            ">" => above_b.first() == Some(&a),
            "<" => above_a.first() == Some(&b),
            "~" => {
                let are_roots = self.span(a).parent == 0 && self.span(b).parent == 0;
                a != b && above_a.first() == above_b.first() && (are_roots || !above_a.is_empty())
            }
            other => unreachable!("{other}"),
        }
    }

    fn matching(&self, filter: &FilterModel, of: &ExpectedSpanset) -> Vec<usize> {
        of.spans.iter().copied().filter(|at| filter.matches(self.0, self.span(*at))).collect()
    }

    fn sets(&self, sets: &SpansetModel, of: &ExpectedSpanset) -> Vec<ExpectedSpanset> {
        match sets {
            SpansetModel::Filter(filter) => non_empty_spanset(self.matching(filter, of), of),
            SpansetModel::Pipeline(steps) => self.steps(steps, vec![of.clone()]),
            SpansetModel::Binary(op, left, right) => {
                let left = union_spans(&self.sets(left, of));
                let right = union_spans(&self.sets(right, of));
                let relation = op.trim_start_matches(['!', '&']);
                let on_right = |b: usize| {
                    right.contains(&b) && left.iter().any(|a| self.is_related(relation, *a, b))
                };
                let on_left = |a: usize| {
                    left.contains(&a) && right.iter().any(|b| self.is_related(relation, a, *b))
                };
                let wanted = |at: &usize| match *op {
                    "&&" if left.is_empty() || right.is_empty() => false,
                    "&&" | "||" => left.contains(at) || right.contains(at),
                    _ if op.starts_with('!') => right.contains(at) && !on_right(*at),
                    _ if op.starts_with('&') => on_right(*at) || on_left(*at),
                    _ => on_right(*at),
                };
                let spans = of.spans.iter().copied().filter(wanted).collect();
                non_empty_spanset(spans, of)
            }
        }
    }

    fn steps(&self, steps: &[StageModel], mut sets: Vec<ExpectedSpanset>) -> Vec<ExpectedSpanset> {
        for step in steps {
            sets = match step {
                StageModel::Spansets(expr) => {
                    sets.iter().flat_map(|set| self.sets(expr, set)).collect()
                }
                StageModel::Compare(left, op, right) => {
                    sets.iter().filter_map(|set| self.compare(left, op, right, set)).collect()
                }
                StageModel::By(field) => sets.iter().flat_map(|set| self.by(field, set)).collect(),
                StageModel::Coalesce if sets.is_empty() => Vec::new(),
                StageModel::Coalesce => {
                    vec![ExpectedSpanset { spans: union_spans(&sets), attributes: Vec::new() }]
                }
                StageModel::Select(_) => sets,
            };
        }
        sets
    }

    fn by(&self, field: &str, set: &ExpectedSpanset) -> Vec<ExpectedSpanset> {
        let mut groups: Vec<(Static, ExpectedSpanset)> = Vec::new();
        for at in &set.spans {
            let value =
                field_value(field, self.0, self.span(*at)).as_ref().map_or(Static::Nil, to_static);
            let position = groups.iter().position(|(known, _)| *known == value);
            let position = position.unwrap_or_else(|| {
                let mut attributes = set.attributes.clone();
                attributes.push((format!("by({field})"), format_value(&value)));
                groups.push((value, ExpectedSpanset { spans: Vec::new(), attributes }));
                groups.len() - 1
            });
            groups[position].1.spans.push(*at);
        }
        groups.into_iter().map(|(_, set)| set).collect()
    }

    fn compare(
        &self,
        left: &ScalarModel,
        op: &str,
        right: &ScalarModel,
        set: &ExpectedSpanset,
    ) -> Option<ExpectedSpanset> {
        let mut attributes = set.attributes.clone();
        let mut whole = false;
        let mut found = BTreeSet::new();
        let mut values = Vec::new();
        for side in [left, right] {
            let (spans, parts): (Vec<usize>, Vec<(String, ScalarModel)>) = match side {
                ScalarModel::Nanos(number) | ScalarModel::Int(number) => {
                    values.push(Some(*number as f64));
                    continue;
                }
                ScalarModel::CountOf(filter) => {
                    let spans = self.matching(filter, set);
                    found.extend(spans.iter().copied());
                    (spans, vec![(canonical_text(side), ScalarModel::Count)])
                }
                ScalarModel::Spread => {
                    whole = true;
                    let part = |function: &'static str| {
                        (format!("{function}(duration)"), ScalarModel::Duration(function))
                    };
                    (set.spans.clone(), vec![part("max"), part("min")])
                }
                simple => {
                    whole = true;
                    (set.spans.clone(), vec![(simple.text(), simple.clone())])
                }
            };
            let mut numbers = Vec::new();
            for (label, part) in parts {
                let value = self.aggregate(&part, &spans);
                match attributes.iter_mut().find(|(known, _)| *known == label) {
                    Some(known) => known.1 = format_value(&value),
                    None => attributes.push((label, format_value(&value))),
                }
                numbers.push(match value {
                    Static::Int(number) | Static::Duration(number) => Some(number as f64),
                    Static::Float(number) => Some(number),
                    _ => None,
                });
            }
            values.push(match numbers.as_slice() {
                [number] => *number,
                [a, b] => a.zip(*b).map(|(a, b)| a - b),
                _ => unreachable!(),
            });
        }
        let (left, right) = (values[0]?, values[1]?);
        let holds = match op {
            ">" => left > right,
            "<=" => left <= right,
            "=" => left == right,
            "!=" => left != right,
            other => unreachable!("{other}"),
        };
        let spans = if whole { set.spans.clone() } else { Vec::from_iter(found) };
        (holds && !spans.is_empty()).then_some(ExpectedSpanset { spans, attributes })
    }

    fn aggregate(&self, scalar: &ScalarModel, spans: &[usize]) -> Static {
        let (function, numbers): (&str, Vec<i64>) = match scalar {
            ScalarModel::Duration(function) => {
                (function, spans.iter().map(|at| self.span(*at).duration as i64).collect())
            }
            ScalarModel::Number(function) => {
                let number = |at: &usize| match self.span(*at).b {
                    Some(AttributeValue::Int(number)) => Some(number),
                    _ => None,
                };
                (function, spans.iter().filter_map(number).collect())
            }
            _ => return Static::Int(spans.len() as i64),
        };
        let duration = matches!(scalar, ScalarModel::Duration(_));
        let unit =
            |number: i64| if duration { Static::Duration(number) } else { Static::Int(number) };
        if numbers.is_empty() {
            return Static::Nil;
        }
        let sum: i64 = numbers.iter().sum();
        match function {
            "min" => unit(*numbers.iter().min().unwrap()),
            "max" => unit(*numbers.iter().max().unwrap()),
            "sum" => unit(sum),
            "avg" if duration => unit(sum / numbers.len() as i64),
            "avg" => Static::Float(sum as f64 / numbers.len() as f64),
            other => unreachable!("{other}"),
        }
    }
}

/// Formats a scalar like the printer.
fn canonical_text(scalar: &ScalarModel) -> String {
    let query = clew_traceql::parse(&format!("{} > 0", scalar.text())).unwrap().to_string();
    query.trim_end_matches(" > 0").to_owned()
}

fn non_empty_spanset(spans: Vec<usize>, of: &ExpectedSpanset) -> Vec<ExpectedSpanset> {
    if spans.is_empty() {
        Vec::new()
    } else {
        vec![ExpectedSpanset { spans, attributes: of.attributes.clone() }]
    }
}

fn union_spans(sets: &[ExpectedSpanset]) -> Vec<usize> {
    BTreeSet::from_iter(sets.iter().flat_map(|set| set.spans.clone())).into_iter().collect()
}

fn spansets(depth: u32) -> BoxedStrategy<SpansetModel> {
    // Often filters that an index can decide alone, so that both code paths are tested.
    let simple = prop_oneof![
        2 => comparisons(&["resource.service.name"], &["="], texts(&["x", "y"])),
        2 => (0u8..3).prop_map(FilterModel::Status),
        1 => comparisons(&["name"], &["="], texts(&["x", "y"])),
        1 => Just(FilterModel::Constant(true)),
    ];
    let filter = prop_oneof![3 => simple, 1 => filters()].prop_map(SpansetModel::Filter);
    if depth == 0 {
        return filter.boxed();
    }
    let op = prop_oneof![
        1 => prop::sample::select(vec!["&&", "||"]),
        3 => prop::sample::select(STRUCTURAL.to_vec()),
    ];
    let inner = || spansets(depth - 1);
    prop_oneof![
        2 => filter,
        4 => (op, inner(), inner())
            .prop_map(|(op, left, right)| {
                SpansetModel::Binary(op, Box::new(left), Box::new(right))
            }),
        1 => (inner(), prop::collection::vec(step(depth - 1, false), 1..3)).prop_map(
            |(first, rest)| {
                let stages = [StageModel::Spansets(first)].into_iter().chain(rest);
                SpansetModel::Pipeline(stages.collect())
            }
        ),
    ]
    .boxed()
}

fn step(depth: u32, groups: bool) -> BoxedStrategy<StageModel> {
    let op = || prop::sample::select(vec![">", "<=", "=", "!="]);
    let function = || prop::sample::select(vec!["min", "max", "avg", "sum"]);
    let int = |end: i64| (0..end).prop_map(ScalarModel::Int).boxed();
    let nanos = |end: i64| (0..end).prop_map(ScalarModel::Nanos).boxed();
    let count = || Just(ScalarModel::Count).boxed();
    let count_of = || filters().prop_map(|filter| ScalarModel::CountOf(Box::new(filter))).boxed();
    let compare = |left: BoxedStrategy<ScalarModel>, right: BoxedStrategy<ScalarModel>| {
        (left, op(), right).prop_map(|(left, op, right)| StageModel::Compare(left, op, right))
    };
    let spans = prop_oneof![
        3 => compare(count(), int(4)),
        2 => compare(function().prop_map(ScalarModel::Duration).boxed(), nanos(40)),
        2 => compare(function().prop_map(ScalarModel::Number).boxed(), int(4)),
        1 => compare(Just(ScalarModel::Spread).boxed(), nanos(20)),
        1 => compare(count(), Just(ScalarModel::Number("avg")).boxed()),
        1 => compare(int(3), count()),
        2 => compare(count_of(), count_of()),
    ];
    let other = prop_oneof![Just(StageModel::Coalesce), Just(StageModel::Select("span.a"))];
    let by = prop::sample::select(vec!["name", "span.a", "resource.service.name"])
        .prop_map(StageModel::By);
    prop_oneof![
        3 => spansets(depth).prop_map(StageModel::Spansets),
        4 => spans,
        1 => other,
        if groups { 3 } else { 0 } => by,
    ]
    .boxed()
}

/// Stages that select spans.
#[derive(Debug, Clone)]
pub struct PipelineModel(Vec<StageModel>);

impl PipelineModel {
    pub fn text(&self) -> String {
        to_text(&self.0)
    }

    /// The distinct spans of a trace that are left.
    pub fn spans<'a>(&self, trace: &'a TraceModel) -> Vec<&'a SpanModel> {
        let left = union_spans(&ReferenceEvaluator(trace).run(&self.0));
        left.into_iter().map(|at| &trace.spans[at]).collect()
    }
}

pub fn stages() -> impl Strategy<Value = PipelineModel> {
    let one = spansets(0).prop_map(|sets| vec![StageModel::Spansets(sets)]);
    prop_oneof![one, pipelines()].prop_map(PipelineModel)
}

/// One of these filters, or two that are joined by a spanset operator.
pub fn joined_filters(filters: BoxedStrategy<FilterModel>) -> impl Strategy<Value = PipelineModel> {
    let filter = filters.prop_map(SpansetModel::Filter);
    let op = prop::sample::select([&STRUCTURAL[..], &["&&", "||"]].concat());
    let joined = (op, filter.clone(), filter.clone())
        .prop_map(|(op, left, right)| SpansetModel::Binary(op, Box::new(left), Box::new(right)));
    prop_oneof![filter, joined].prop_map(|sets| PipelineModel(vec![StageModel::Spansets(sets)]))
}

fn pipelines() -> impl Strategy<Value = Vec<StageModel>> {
    (spansets(2), prop::collection::vec(step(1, true), 0..4))
        .prop_map(|(first, rest)| [StageModel::Spansets(first)].into_iter().chain(rest).collect())
}

/// The trace, and for each spanset the number of matches, the IDs of the shown spans, and its
/// attributes.
type SpansetsEntry = (u8, Vec<(u32, Vec<String>, Vec<(String, String)>)>);

fn expected(layout: &Layout, request: &SearchRequest, steps: &[StageModel]) -> Vec<SpansetsEntry> {
    let mut found = Vec::new();
    for trace in admitted_traces(layout, request) {
        let sets = ReferenceEvaluator(trace).run(steps);
        if sets.is_empty() {
            continue;
        }
        let shown = |set: ExpectedSpanset| {
            let ids = set.spans.iter().take(request.spans_per_spanset as usize);
            let ids = ids.map(|at| format!("{:02x}", trace.spans[*at].id).repeat(8)).collect();
            (u32::try_from(set.spans.len()).unwrap(), ids, set.attributes)
        };
        found.push((trace.id, sets.into_iter().map(shown).collect()));
    }
    found.truncate(request.limit as usize);
    found
}

fn entry(found: &FoundTrace) -> SpansetsEntry {
    use clew_proto::common::v1::any_value::Value;
    let attributes = |set: &SpanSet| {
        let attributes = |pair: &clew_proto::common::v1::KeyValue| {
            let value = match pair.value.as_ref().unwrap().value.as_ref().unwrap() {
                Value::StringValue(text) => format!("text {text}"),
                Value::IntValue(number) => format!("int {number}"),
                Value::DoubleValue(number) => format!("float {number}"),
                Value::BoolValue(truth) => format!("bool {truth}"),
                other => panic!("{other:?}"),
            };
            (pair.key.clone(), value)
        };
        set.attributes.iter().map(attributes).collect()
    };
    let set = |set: &SpanSet| {
        (set.matched, set.spans.iter().map(|span| span.span_id.clone()).collect(), attributes(set))
    };
    (found.trace_id[0], found.metadata.as_ref().unwrap().span_sets.iter().map(set).collect())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(sampled_cases(600)))]

    #[test]
    fn pipelines_agree_with_the_model(
        layout in layouts(),
        steps in pipelines(),
        request in requests(),
        small_steps: bool,
    ) {
        let query = to_text(&steps);
        let request = SearchRequest { query: query.clone(), ..request };
        let found = run(async {
            World::build(&layout, limits(small_steps)).await.search(&request).await.unwrap()
        });
        let found: Vec<SpansetsEntry> = found.traces.iter().map(entry).collect();
        prop_assert_eq!(found, expected(&layout, &request, &steps), "{}", query);
    }
}
