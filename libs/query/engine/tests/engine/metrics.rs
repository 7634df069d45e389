//! Compares random metrics queries with a simple count on whole traces. The spans are scattered
//! over heads and blocks, and some are sent twice.

#![allow(clippy::cast_precision_loss, clippy::cast_possible_truncation, reason = "small numbers")]

use std::collections::{BTreeMap, BTreeSet};

use clew_engine::QueryLimits;
use clew_proto::query::v1::MetricsRequest;
use clew_test_features::sampled_cases;
use clew_traceql::series::{LabelValue, SeriesLabels, StepSeries};
use clew_traceql::value::{SpanKind, SpanStatus, Static};
use proptest::prelude::*;

use super::filters::field_value;
use super::pipelines::{PipelineModel, format_value, stages, to_static};
use super::run;
use super::search::limits;
use super::spans::{AttributeValue, SpanModel, TraceModel};
use super::world::{Layout, World, layouts};

#[derive(Debug, Clone)]
enum FunctionModel {
    Count(&'static str),
    /// A function over time, and the field that it measures.
    Fold(&'static str, &'static str),
    Quantile(&'static str, f64),
    Histogram(&'static str),
}

impl FunctionModel {
    fn text(&self) -> String {
        match self {
            FunctionModel::Count(name) => format!("{name}()"),
            FunctionModel::Fold(name, field) => format!("{name}_over_time({field})"),
            FunctionModel::Quantile(field, share) => {
                format!("quantile_over_time({field}, {share:?})")
            }
            FunctionModel::Histogram(field) => format!("histogram_over_time({field})"),
        }
    }

    fn field(&self) -> Option<&'static str> {
        match self {
            FunctionModel::Count(_) => None,
            FunctionModel::Fold(_, field)
            | FunctionModel::Quantile(field, _)
            | FunctionModel::Histogram(field) => Some(field),
        }
    }
}

fn functions() -> impl Strategy<Value = FunctionModel> {
    let field = || prop::sample::select(vec!["duration", "span.b", ".a", "traceDuration"]);
    let fold = prop::sample::select(vec!["min", "max", "avg", "sum"]);
    let share = prop::sample::select(vec![0.0, 0.5, 0.9, 1.0]);
    prop_oneof![
        3 => prop::sample::select(vec!["rate", "count_over_time"]).prop_map(FunctionModel::Count),
        3 => (fold, field()).prop_map(|(fold, field)| FunctionModel::Fold(fold, field)),
        2 => (field(), share).prop_map(|(field, share)| FunctionModel::Quantile(field, share)),
        1 => field().prop_map(FunctionModel::Histogram),
    ]
}

const GROUPS: [&str; 13] = [
    "resource.service.name",
    "span.a",
    ".a",
    "resource.a",
    "span.b",
    "name",
    "status",
    "kind",
    "rootName",
    "rootServiceName",
    "parent.a",
    "any.a",
    "any.b",
];

fn span_status(span: &SpanModel) -> Static {
    Static::Status([SpanStatus::Unset, SpanStatus::Ok, SpanStatus::Error][span.status as usize])
}

fn span_kind(span: &SpanModel) -> Static {
    let kinds = [SpanKind::Unspecified, SpanKind::Internal, SpanKind::Server];
    let more = [SpanKind::Client, SpanKind::Producer, SpanKind::Consumer];
    Static::Kind([kinds, more].concat()[span.kind as usize])
}

fn group_value(field: &str, trace: &TraceModel, span: &SpanModel) -> Static {
    match field {
        "status" => span_status(span),
        "kind" => span_kind(span),
        field => field_value(field, trace, span).map_or(Static::Nil, |value| to_static(&value)),
    }
}

/// The value of a field, and its unit.
fn numeric_value(field: &str, trace: &TraceModel, span: &SpanModel) -> Option<(f64, f64)> {
    match field {
        "duration" => Some((span.duration as f64, 1e9)),
        "traceDuration" => Some(((trace.end() - trace.start()) as f64, 1e9)),
        field => match field_value(field, trace, span).map(|value| to_static(&value)) {
            Some(Static::Int(number)) => Some((number as f64, 1.0)),
            _ => None,
        },
    }
}

/// Values by step for each set of labels.
type ExpectedSeries = BTreeMap<String, Vec<Option<f64>>>;

#[derive(Debug, Clone)]
struct MetricsQueryModel {
    stages: PipelineModel,
    function: FunctionModel,
    by: Vec<&'static str>,
    after: u64,
    step: u64,
    steps: u32,
    /// If set, every span counts once. Otherwise, `attribute` may hold its weight.
    as_stored: bool,
    attribute: &'static str,
}

impl MetricsQueryModel {
    fn text(&self) -> String {
        let by = match self.by.as_slice() {
            [] => String::new(),
            fields => format!(" by ({})", fields.join(", ")),
        };
        format!("{} | {}{by}", self.stages.text(), self.function.text())
    }

    fn labels(&self, trace: &TraceModel, span: &SpanModel) -> Vec<String> {
        let values = self.by.iter().map(|field| (field, group_value(field, trace, span)));
        let present = values.filter(|(_, value)| !value.is_nil());
        present.map(|(field, value)| format!("{field}={}", format_value(&value))).collect()
    }

    /// The spans that count, each with its value and the unit of that.
    fn counted_spans<'a>(&self, trace: &'a TraceModel) -> Vec<(&'a SpanModel, (f64, f64))> {
        let until = self.after + self.step * u64::from(self.steps);
        let value = |span| match self.function.field() {
            Some(field) => numeric_value(field, trace, span),
            None => Some((0.0, 1.0)),
        };
        let spans = self.stages.spans(trace).into_iter();
        let inside = spans.filter(|span| span.start > self.after && span.start <= until);
        inside.filter_map(|span| Some((span, value(span)?))).collect()
    }

    fn expected(&self, layout: &Layout) -> ExpectedSeries {
        let mut found: BTreeMap<Vec<String>, Vec<Vec<(f64, f64)>>> = BTreeMap::new();
        for trace in &layout.traces {
            for (span, value) in self.counted_spans(trace) {
                let mut labels = self.labels(trace, span);
                if let FunctionModel::Histogram(_) = self.function {
                    let mut bucket = if value.0 > 0.0 { 1.0 } else { 0.0 };
                    while bucket < value.0 {
                        bucket *= 2.0;
                    }
                    labels.push(format!("__bucket=float {}", bucket / value.1));
                }
                let step = (span.start - self.after - 1) / self.step;
                let steps = vec![Vec::new(); self.steps as usize];
                let times = if self.as_stored { 1 } else { span.weight(self.attribute) };
                let values = &mut found.entry(labels).or_insert(steps)[step as usize];
                values.extend((0..times).map(|_| value));
            }
        }
        let counts = matches!(self.function, FunctionModel::Count(_));
        if counts && self.by.is_empty() && found.is_empty() {
            found.insert(Vec::new(), vec![Vec::new(); self.steps as usize]);
        }
        let named = |(mut labels, steps): (Vec<String>, Vec<Vec<(f64, f64)>>)| {
            if labels.is_empty() && !self.by.is_empty() {
                labels.push(format!("{}=text nil", self.by[0]));
            }
            match &self.function {
                FunctionModel::Quantile(_, share) => labels.push(format!("p=float {share}")),
                _ if labels.is_empty() => {
                    let name = self.function.text();
                    labels.push(format!("__name__=text {}", name.split('(').next().unwrap()));
                }
                _ => {}
            }
            (labels.join(" "), steps.iter().map(|values| self.value(values)).collect())
        };
        found.into_iter().map(named).collect()
    }

    fn value(&self, values: &[(f64, f64)]) -> Option<f64> {
        let unit = values.first().map_or(1.0, |value| value.1);
        let mut numbers: Vec<f64> = values.iter().map(|value| value.0).collect();
        numbers.sort_by(f64::total_cmp);
        let count = numbers.len() as f64;
        let (sum, some) = (numbers.iter().sum::<f64>(), (!numbers.is_empty()).then_some(()));
        match self.function {
            FunctionModel::Count("rate") => Some(count / (self.step as f64 / 1e9)),
            FunctionModel::Count(_) | FunctionModel::Histogram(_) => Some(count),
            FunctionModel::Fold("min", _) => numbers.first().map(|number| number / unit),
            FunctionModel::Fold("max", _) => numbers.last().map(|number| number / unit),
            FunctionModel::Fold("sum", _) => some.map(|()| sum / unit),
            FunctionModel::Fold(..) => some.map(|()| sum / unit / count),
            FunctionModel::Quantile(_, share) => {
                let rank = (share * count).ceil().max(1.0) as usize;
                numbers.get(rank - 1).map(|number| number / unit)
            }
        }
    }
}

/// The labels of a series or an exemplar as text.
fn to_text(labels: &SeriesLabels) -> Vec<String> {
    labels.iter().map(|(name, value)| format!("{name}={}", format_value(&value.0))).collect()
}

/// Exemplars are spans that count, under the labels of their series. They include the slowest one,
/// and a failed one if there are any.
fn check_exemplars(query: &MetricsQueryModel, wanted: u32, layout: &Layout, series: &[StepSeries]) {
    let traces = layout.traces.iter();
    let counted: Vec<(&TraceModel, &SpanModel)> = traces
        .flat_map(|trace| {
            query.counted_spans(trace).into_iter().map(move |(span, _)| (trace, span))
        })
        .collect();
    let mut shown = Vec::new();
    for series in series {
        for exemplar in &series.exemplars {
            let labels = to_text(&exemplar.labels);
            let is_it = |(trace, span): &&(&TraceModel, &SpanModel)| {
                let trace_id = format!("trace:id=text {}", format!("{:02x}", trace.id).repeat(16));
                let span_id = format!("span:id=text {}", format!("{:02x}", span.id).repeat(8));
                labels.contains(&trace_id) && labels.contains(&span_id)
            };
            let (trace, span) = counted.iter().find(is_it).unwrap();
            assert_eq!(exemplar.start, span.start);
            let own = query.labels(trace, span);
            assert!(to_text(&series.labels).starts_with(&own), "{own:?} in {:?}", series.labels);
            shown.push(*span);
        }
    }
    assert!(shown.len() <= wanted as usize, "{} of {wanted} exemplars", shown.len());
    let longest = |spans: &[&SpanModel]| spans.iter().map(|span| span.duration).max();
    let all: Vec<&SpanModel> = counted.iter().map(|(_, span)| *span).collect();
    assert!(wanted == 0 || longest(&shown) == longest(&all), "the slowest is shown");
    let failed = |spans: &[&SpanModel]| spans.iter().any(|span| span.status == 2);
    assert!(wanted < 3 || failed(&shown) == failed(&all), "a failed one is shown");
}

prop_compose! {
    fn queries()(
        stages in stages(),
        function in functions(),
        by in prop::sample::subsequence(GROUPS.to_vec(), 0..3),
        after in 0u64..60,
        step in 1u64..50,
        steps in 1u32..6,
        as_stored: bool,
        attribute in prop::sample::select(vec!["", "b"]),
    ) -> MetricsQueryModel {
        MetricsQueryModel { stages, function, by, after, step, steps, as_stored, attribute }
    }
}

fn to_expected_series(series: Vec<StepSeries>) -> ExpectedSeries {
    let series = series.into_iter().map(|series| {
        let labels = to_text(&series.labels);
        let value = |value: f64| value.is_finite().then_some(value);
        (labels.join(" "), series.values.into_iter().map(value).collect())
    });
    series.collect()
}

/// Quantiles may be off by 1 %. Everything else is exact except for rounding.
fn is_near(function: &FunctionModel, found: Option<f64>, expected: Option<f64>) -> bool {
    let share = if matches!(function, FunctionModel::Quantile(..)) { 0.01 } else { 1e-12 };
    match (found, expected) {
        (Some(found), Some(expected)) => (found - expected).abs() <= expected.abs() * share,
        (found, expected) => found.is_none() && expected.is_none(),
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(sampled_cases(1000)))]

    #[test]
    fn every_span_counts_once_in_any_layout(
        layout in layouts(),
        query in queries(),
        exemplars in 0u32..9,
        small_steps: bool,
        split_by_result: bool,
    ) {
        let request = MetricsRequest {
            query: query.text(),
            after_unix_nanos: query.after,
            step_nanos: query.step,
            steps: query.steps,
            series_max: 1000,
            exemplars,
            as_stored: query.as_stored,
            split_by_result,
            weight_attribute: query.attribute.to_owned(),
            ..MetricsRequest::default()
        };
        let series = run(async {
            World::build(&layout, limits(small_steps)).await.metrics(&request).await.unwrap()
        });
        check_exemplars(&query, exemplars, &layout, &series);
        let (found, expected) = (to_expected_series(series), query.expected(&layout));
        let names = |side: &ExpectedSeries| side.keys().cloned().collect::<Vec<_>>();
        prop_assert_eq!(names(&found), names(&expected), "{}", request.query);
        for (labels, values) in &found {
            let pairs = values.iter().zip(&expected[labels]);
            let same = pairs.clone().all(|(a, b)| is_near(&query.function, *a, *b));
            prop_assert!(
                same, "{} {}: {:?} and not {:?}", request.query, labels, values, expected[labels]
            );
        }
    }
}

/// The selection of a comparison as text and as a function.
type CompareCase = (&'static str, fn(&TraceModel, &SpanModel) -> bool);

const COMPARE_CASES: [CompareCase; 8] = [
    ("status = error", |_, span| span.status == 2),
    ("span.b = 1", |_, span| span.b == Some(AttributeValue::Int(1))),
    ("duration > 10ns || name = `x`", |_, span| span.duration > 10 || span.name == "x"),
    ("name =~ `x.*`", |_, span| span.name.starts_with('x')),
    ("nestedSetParent < 0", |_, span| span.parent == 0),
    ("rootName = `x`", |trace, _| trace.root().is_some_and(|root| root.name == "x")),
    ("traceDuration > 40ns", |trace, _| trace.end() - trace.start() > 40),
    ("true", |_, _| true),
];

/// The names and values of a span that a comparison counts, with each element of an array.
fn compared_attributes(span: &SpanModel) -> Vec<(&'static str, BTreeSet<String>)> {
    let values = |value: Static| match value {
        Static::Array(elements) => elements.iter().map(format_value).collect(),
        scalar => BTreeSet::from([format_value(&scalar)]),
    };
    let fields = [
        ("status", Some(span_status(span))),
        ("kind", Some(span_kind(span))),
        ("name", (!span.name.is_empty()).then(|| Static::string(&span.name))),
        ("span.a", span.a.as_ref().map(to_static)),
        ("span.b", span.b.as_ref().map(to_static)),
        ("resource.a", span.resource.a.as_ref().map(to_static)),
        ("resource.service.name", span.resource.service.as_deref().map(Static::string)),
    ];
    fields.into_iter().filter_map(|(name, value)| Some((name, values(value?)))).collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(sampled_cases(500)))]

    #[test]
    fn a_comparison_counts_every_value_on_both_sides(
        layout in layouts(),
        (selecting, selects) in prop::sample::select(COMPARE_CASES.to_vec()),
        window in prop::option::of((1u64..50, 50u64..120)),
        top in 1usize..4,
        (after, step) in (0u64..60, 1u64..50),
        split_by_result: bool,
    ) {
        let bounds = window.map_or(String::new(), |(from, to)| format!(", {from}, {to}"));
        let request = MetricsRequest {
            query: format!("{{ }} | compare({{ {selecting} }}, 1000{bounds})"),
            after_unix_nanos: after,
            step_nanos: step,
            steps: 3,
            split_by_result,
            ..MetricsRequest::default()
        };
        let mut expected: ExpectedSeries = BTreeMap::new();
        for trace in &layout.traces {
            let inside = |span: &&SpanModel| span.start > after && span.start <= after + 3 * step;
            for span in trace.spans.iter().filter(inside) {
                let inside = window.is_none_or(|(from, to)| (from..to).contains(&span.start));
                let side = if inside && selects(trace, span) { "selection" } else { "baseline" };
                for (name, values) in compared_attributes(span) {
                    let values = values.iter().map(|value| format!("{side} {name}={value}"));
                    for labels in values.chain([format!("{side}_total {name}=text nil")]) {
                        let counts = expected.entry(format!("__meta_type=text {labels}"));
                        let counts = counts.or_insert_with(|| vec![Some(0.0); 3]);
                        let at = ((span.start - after - 1) / step) as usize;
                        *counts[at].as_mut().unwrap() += 1.0;
                    }
                }
            }
        }
        let query = request.query.replace(", 1000", &format!(", {top}"));
        let (series, few) = run(async {
            let world = World::build(&layout, QueryLimits::default()).await;
            // Blocks cache their counts, which the later queries have to move to other steps.
            let earlier = MetricsRequest { after_unix_nanos: after % step, steps: 200, ..request.clone() };
            world.metrics(&earlier).await.unwrap();
            let few = world.metrics(&MetricsRequest { query, ..request.clone() }).await.unwrap();
            (world.metrics(&request).await.unwrap(), few)
        });
        let truncated = to_expected_series(most_frequent(&series, top));
        prop_assert_eq!(to_expected_series(few), truncated, "{}", request.query);
        prop_assert_eq!(to_expected_series(series), expected, "{}", request.query);
    }
}

/// Shortens a complete comparison, whose values are ranked, to `top` values per attribute and side.
fn most_frequent(all: &[StepSeries], top: usize) -> Vec<StepSeries> {
    let is_same = |a: &StepSeries, b: &StepSeries| {
        a.labels[0] == b.labels[0] && a.labels[1].0 == b.labels[1].0
    };
    let (mut shown, mut marked) = (Vec::new(), BTreeSet::new());
    for values in all.chunk_by(is_same) {
        shown.extend(values.iter().take(top).cloned());
        let name = &values[0].labels[1].0;
        if values.len() > top && marked.insert(name) {
            let error = ("__meta_error".into(), LabelValue(Static::string("__too_many_values__")));
            let labels = vec![error, (name.clone(), LabelValue(Static::Nil))];
            shown.push(StepSeries { labels, values: vec![0.0; 3], exemplars: Vec::new() });
        }
    }
    shown
}
