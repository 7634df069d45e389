//! Random filters, as text for the engine and as a simple evaluation on the models.

use proptest::prelude::*;
use proptest::sample::select;

use super::spans::{AttributeValue, Event, SpanModel, TraceModel, word};
use super::spellings::respelled;

#[derive(Debug, Clone)]
pub enum FilterModel {
    Test(&'static str, &'static str, AttributeValue),
    Nil(&'static str, bool),
    Status(u8),
    Kind(u8),
    Duration(&'static str, u64),
    TraceDuration(u64),
    IsRoot,
    Event(&'static str, &'static str, String),
    Not(Box<FilterModel>),
    And(Vec<FilterModel>),
    Or(Vec<FilterModel>),
    Constant(bool),
    /// A filter, and other text with the same meaning.
    Respelled(Box<FilterModel>, String),
}

pub const STATUS: [&str; 3] = ["unset", "ok", "error"];
pub const KIND: [&str; 6] = ["unspecified", "internal", "server", "client", "producer", "consumer"];

pub fn quoted(value: &AttributeValue) -> String {
    match value {
        AttributeValue::Text(text) => format!("\"{text}\""),
        AttributeValue::Int(number) => number.to_string(),
        AttributeValue::Truth(truth) => truth.to_string(),
        AttributeValue::Texts(_) => unreachable!("no literal"),
    }
}

impl FilterModel {
    pub fn text(&self) -> String {
        let joined = |parts: &[FilterModel], with: &str| {
            let parts: Vec<String> =
                parts.iter().map(|part| format!("({})", part.text())).collect();
            parts.join(with)
        };
        match self {
            FilterModel::Test(field, op, value) => format!("{field} {op} {}", quoted(value)),
            FilterModel::Nil(field, present) => {
                format!("{field} {} nil", if *present { "!=" } else { "=" })
            }
            FilterModel::Status(status) => format!("status = {}", STATUS[usize::from(*status)]),
            FilterModel::Kind(kind) => format!("kind != {}", KIND[usize::from(*kind)]),
            FilterModel::Duration(op, nanos) => format!("duration {op} {nanos}ns"),
            FilterModel::TraceDuration(nanos) => format!("trace:duration > {nanos}ns"),
            FilterModel::IsRoot => "nestedSetParent < 0".to_owned(),
            FilterModel::Event(field, op, value) => format!("{field} {op} \"{value}\""),
            FilterModel::Not(inner) => format!("!({})", inner.text()),
            FilterModel::And(parts) => joined(parts, " && "),
            FilterModel::Or(parts) => joined(parts, " || "),
            FilterModel::Constant(truth) => truth.to_string(),
            FilterModel::Respelled(_, text) => text.clone(),
        }
    }

    /// Whether the filter matches a span. If it has event conditions, any event may meet them.
    pub fn matches(&self, trace: &TraceModel, span: &SpanModel) -> bool {
        if span.events.is_empty() {
            return self.holds(trace, span, None);
        }
        span.events.iter().any(|event| self.holds(trace, span, Some(event)))
    }

    fn holds(&self, trace: &TraceModel, span: &SpanModel, event: Option<&Event>) -> bool {
        match self {
            FilterModel::Test(field @ ("any.a" | "any.b"), op, wanted) => {
                let values =
                    || trace.spans.iter().filter_map(|of| field_value(&field[3..], trace, of));
                let any = |op: &str| values().any(|value| passes(op, &value, wanted));
                any(op) && !(*op == "!=" && any("="))
            }
            FilterModel::Test(field, op, wanted) => {
                field_value(field, trace, span).is_some_and(|value| passes(op, &value, wanted))
            }
            FilterModel::Nil(field, present) => {
                field_value(field, trace, span).is_some() == *present
            }
            FilterModel::Status(status) => span.status == *status,
            FilterModel::Kind(kind) => span.kind != *kind,
            FilterModel::Duration(op, nanos) => ordered(op, span.duration, *nanos),
            FilterModel::TraceDuration(nanos) => trace.end() - trace.start() > *nanos,
            FilterModel::IsRoot => span.parent == 0,
            FilterModel::Event(field, op, wanted) => event.is_some_and(|event| {
                let value =
                    if *field == "event:name" { Some(&event.name) } else { event.e.as_ref() };
                value.is_some_and(|value| (value == wanted) == (*op == "="))
            }),
            FilterModel::Not(inner) => !inner.holds(trace, span, event),
            FilterModel::And(parts) => parts.iter().all(|part| part.holds(trace, span, event)),
            FilterModel::Or(parts) => parts.iter().any(|part| part.holds(trace, span, event)),
            FilterModel::Constant(truth) => *truth,
            FilterModel::Respelled(inner, _) => inner.holds(trace, span, event),
        }
    }
}

fn ordered<T: PartialOrd>(op: &str, left: T, right: T) -> bool {
    match op {
        "=" => left == right,
        "!=" => left != right,
        "<" => left < right,
        ">=" => left >= right,
        other => unreachable!("{other}"),
    }
}

pub fn field_value(field: &str, trace: &TraceModel, span: &SpanModel) -> Option<AttributeValue> {
    match field {
        "span.a" => span.a.clone(),
        "span.b" => span.b.clone(),
        "resource.a" => span.resource.a.clone(),
        ".a" => span.a.clone().or_else(|| span.resource.a.clone()),
        ".b" => span.b.clone(),
        "resource.service.name" => span.resource.service.clone().map(AttributeValue::Text),
        "name" => Some(AttributeValue::Text(span.name.clone())),
        "any.a" | "any.b" => {
            let lineage = std::iter::successors(Some(span), |of| find_parent(trace, of));
            let mut nearest = lineage.take(trace.spans.len()).chain(&trace.spans);
            nearest.find_map(|of| field_value(&field[3..], trace, of))
        }
        "parent.a" => field_value(".a", trace, find_parent(trace, span)?),
        "parent.span.b" | "parent.resource.service.name" => {
            field_value(&field["parent.".len()..], trace, find_parent(trace, span)?)
        }
        "rootName" => field_value("name", trace, trace.root()?),
        "rootServiceName" => Some(AttributeValue::Text(trace.root()?.service())),
        other => unreachable!("{other}"),
    }
}

pub fn find_parent<'a>(trace: &'a TraceModel, span: &SpanModel) -> Option<&'a SpanModel> {
    let parent = trace.spans.iter().find(|other| other.id == span.parent);
    parent.filter(|parent| parent.id != span.id)
}

fn passes(op: &str, value: &AttributeValue, wanted: &AttributeValue) -> bool {
    match (value, wanted) {
        (AttributeValue::Text(value), AttributeValue::Text(wanted)) => match op {
            "=~" => value.starts_with(wanted.as_str()),
            "!~" => !value.starts_with(wanted.as_str()),
            op => ordered(op, value.as_str(), wanted.as_str()),
        },
        (AttributeValue::Int(value), AttributeValue::Int(wanted)) => ordered(op, *value, *wanted),
        (AttributeValue::Truth(value), AttributeValue::Truth(wanted)) => {
            ordered(op, *value, *wanted)
        }
        (AttributeValue::Texts(values), wanted) => {
            let each = |value: &String| passes(op, &AttributeValue::Text(value.clone()), wanted);
            match op {
                "!=" | "!~" => matches!(wanted, AttributeValue::Text(_)) && values.iter().all(each),
                _ => values.iter().any(each),
            }
        }
        _ => false,
    }
}

/// Comparisons of one of the fields with one of the values.
pub fn comparisons(
    fields: &'static [&'static str],
    operators: &'static [&'static str],
    values: impl Strategy<Value = AttributeValue>,
) -> impl Strategy<Value = FilterModel> {
    (select(fields), select(operators), values)
        .prop_map(|(field, op, value)| FilterModel::Test(field, op, value))
}

pub fn texts(choices: &'static [&'static str]) -> impl Strategy<Value = AttributeValue> {
    select(choices).prop_map(|text| AttributeValue::Text(text.to_owned()))
}

fn presence(fields: &'static [&'static str]) -> impl Strategy<Value = FilterModel> {
    (select(fields), any::<bool>()).prop_map(|(field, present)| FilterModel::Nil(field, present))
}

fn leaf() -> impl Strategy<Value = FilterModel> {
    let attributes = &["span.a", "span.b", "resource.a", ".a", ".b", "parent.a", "parent.span.b"];
    let text_fields = &[
        "resource.service.name",
        "name",
        "rootName",
        "rootServiceName",
        "parent.resource.service.name",
        "span.a",
        ".a",
        "resource.a",
    ];
    let operators = &["=", "!=", "<", ">="];
    prop_oneof![
        6 => comparisons(text_fields, operators, word().prop_map(AttributeValue::Text)),
        3 => comparisons(attributes, operators, (0i64..4).prop_map(AttributeValue::Int)),
        1 => comparisons(attributes, &["=", "!="], any::<bool>().prop_map(AttributeValue::Truth)),
        2 => presence(attributes),
        1 => (0u8..3).prop_map(FilterModel::Status),
        1 => (0u8..6).prop_map(FilterModel::Kind),
        1 => (select(vec!["<", ">="]), 0u64..30)
            .prop_map(|(op, nanos)| FilterModel::Duration(op, nanos)),
        1 => (0u64..100).prop_map(FilterModel::TraceDuration),
        1 => Just(FilterModel::IsRoot),
        1 => any::<bool>().prop_map(FilterModel::Constant),
    ]
}

fn trace_level_filters() -> impl Strategy<Value = FilterModel> {
    prop_oneof![
        2 => comparisons(&["rootName", "rootServiceName"], &["="], texts(&["x", "y", ""])),
        1 => (10u64..90).prop_map(FilterModel::TraceDuration),
    ]
}

pub fn filters() -> impl Strategy<Value = FilterModel> {
    let filters = || prop_oneof![5 => span_filters().boxed(), 1 => any_span_filters().boxed()];
    prop_oneof![3 => filters(), 1 => respelled(filters())]
}

fn any_span_filters() -> impl Strategy<Value = FilterModel> {
    let fields = &["any.a", "any.b"];
    let test =
        comparisons(fields, &["=", "=", "!=", ">="], (0i64..4).prop_map(AttributeValue::Int));
    combinations(prop_oneof![3 => test, 1 => presence(fields), 2 => leaf()])
}

/// Event conditions are not negated, because it is a separate question what that means for spans
/// without events.
fn span_filters() -> impl Strategy<Value = FilterModel> {
    let word = select(vec!["x", "y", ""]).prop_map(str::to_owned);
    let event = (select(vec!["event:name", "event.e"]), select(vec!["=", "!="]), word)
        .prop_map(|(field, op, value)| FilterModel::Event(field, op, value));
    // Conditions on the whole trace and on a span, which a fragment alone cannot decide.
    let across =
        (trace_level_filters(), leaf()).prop_map(|(root, leaf)| FilterModel::And(vec![root, leaf]));

    prop_oneof![6 => column_filters(), 1 => event, 3 => across].prop_recursive(2, 8, 3, |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 2..4).prop_map(FilterModel::And),
            prop::collection::vec(inner, 2..4).prop_map(FilterModel::Or),
        ]
    })
}

/// Filters on the fields that have columns or posting lists.
pub fn column_filters() -> impl Strategy<Value = FilterModel> {
    combinations(leaf())
}

fn combinations(
    leaves: impl Strategy<Value = FilterModel> + 'static,
) -> impl Strategy<Value = FilterModel> {
    leaves.prop_recursive(2, 6, 3, |inner| {
        prop_oneof![
            inner.clone().prop_map(|inner| FilterModel::Not(Box::new(inner))),
            prop::collection::vec(inner.clone(), 2..4).prop_map(FilterModel::And),
            prop::collection::vec(inner, 2..4).prop_map(FilterModel::Or),
        ]
    })
}
