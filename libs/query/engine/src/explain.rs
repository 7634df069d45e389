//! Explains how a query runs: what is looked up, what decides whether spans match, and how split
//! traces are handled.

use std::ops::Bound;

use clew_traceql::plan::{
    AnyFieldCondition, FieldCondition, Prefilter, ScopedField, ValuePredicate,
};
use clew_traceql::{FieldExpr, Static};

use crate::eval::pipeline::{CompiledPipeline, PipelineFilter, TraceCondition};
use crate::metrics::MetricsPlan;
use crate::plan::{SearchPlan, TraceMatcher};

/// Number of parts of a condition that are spelled out.
const PARTS_MAX: usize = 8;

impl SearchPlan {
    /// The plan, one line per step.
    pub fn explain(&self) -> Vec<String> {
        let selection = self.selection();
        let mut lines = Vec::new();
        if self.is_empty() {
            return vec!["nothing can match, so nothing is read".to_owned()];
        }
        match self.matcher() {
            TraceMatcher::Pipeline(pipeline) => lines.extend(explain_pipeline(pipeline)),
            TraceMatcher::Tags(rules) if rules.is_empty() => {
                lines.push("all traces match".to_owned());
            }
            TraceMatcher::Tags(_) => {
                for condition in &selection.conditions {
                    lines.push(format!("some span: {}", explain_prefilter(condition)));
                }
                lines.push("traces are decoded to find matches".to_owned());
            }
        }
        if selection.min_duration > 0 {
            let duration = Static::Duration(selection.min_duration.try_into().unwrap_or(i64::MAX));
            lines.push(format!("of these, the traces that last at least {duration}"));
        }
        let which = match &selection.fragment.spans {
            Prefilter::All => "all".to_owned(),
            fragment => format!("those with {}", explain_prefilter(fragment)),
        };
        lines.push(format!(
            "of the {} traces that may have spans in several sources, {which} are gathered, and evaluated as a whole",
            selection.split.ids().len(),
        ));
        let (order, limit) = (self.page().order, self.limit());
        let how = match order {
            crate::SortOrder::NEWEST_FIRST => "reading the newest blocks first",
            _ if order.sorts_spans() => "ranking candidates by the durations of their spans",
            _ => "ranking candidates by the trace tables",
        };
        lines.push(format!("return the {} {limit} traces, {how}", order.superlative()));
        lines
    }
}

impl MetricsPlan {
    /// The plan, one line per step.
    pub fn explain(&self) -> Vec<String> {
        if self.is_empty() {
            return vec!["nothing can match, so nothing is read".to_owned()];
        }
        let mut lines = explain_pipeline(self.pipeline());
        lines.push(if self.is_local() {
            "every span is counted where it is stored".to_owned()
        } else {
            "traces with spans in several sources are gathered, and counted as a whole".to_owned()
        });
        lines
    }
}

/// The lookups for the filters of a pipeline, the traces that are left, and what decides these.
fn explain_pipeline(pipeline: &CompiledPipeline) -> Vec<String> {
    let look_up = |leaf: &PipelineFilter| {
        format!("look up spans: {}", explain_prefilter(leaf.rows.prefilter()))
    };
    let mut lines = Vec::from_iter(pipeline.filters().iter().map(look_up));
    if !pipeline.is_single_filter() {
        (1..)
            .zip(&mut lines)
            .for_each(|(at, line): (usize, _)| *line = format!("filter {at}: {line}"));
        lines.push(format!("candidates: {}", explain_trace_condition(pipeline.condition())));
    }
    if pipeline.filters().iter().any(|leaf| !leaf.rows.root.is_indexed) {
        lines.push("the other conditions are evaluated on posting lists and columns".to_owned());
    }
    lines.push(
        "no span is decoded to find matches, unless they depend on values that only pages have"
            .to_owned(),
    );
    lines
}

fn explain_trace_condition(condition: &TraceCondition) -> String {
    let joined = |parts: &[TraceCondition], word: &str| {
        let parts: Vec<String> = parts.iter().map(explain_trace_condition).collect();
        format!("({})", parts.join(word))
    };
    match condition {
        TraceCondition::All => "every trace".to_owned(),
        TraceCondition::None => "no trace".to_owned(),
        TraceCondition::Has(filter) => format!("traces with filter {}", filter + 1),
        TraceCondition::And(parts) => joined(parts, " and "),
        TraceCondition::Or(parts) => joined(parts, " or "),
    }
}

fn explain_prefilter(prefilter: &Prefilter) -> String {
    let joined = |parts: &[Prefilter], word: &str| {
        let mut shown: Vec<String> = parts.iter().take(PARTS_MAX).map(explain_prefilter).collect();
        if parts.len() > PARTS_MAX {
            shown.push(format!("{} more", parts.len() - PARTS_MAX));
        }
        format!("({})", shown.join(word))
    };
    match prefilter {
        Prefilter::All => "every span".to_owned(),
        Prefilter::None => "no span".to_owned(),
        Prefilter::Condition(condition) => explain_condition(condition),
        Prefilter::AnyField(
            AnyFieldCondition::Phrase(phrase) | AnyFieldCondition::LoggedPhrase(phrase),
        ) => {
            format!("any text contains {}", Static::string(phrase.text()))
        }
        Prefilter::AnyField(AnyFieldCondition::Wildcard(scope, test)) => {
            explain_test(&FieldExpr::Wildcard(*scope).to_string(), test)
        }
        Prefilter::And(parts) => joined(parts, " and "),
        Prefilter::Or(parts) => joined(parts, " or "),
    }
}

fn explain_condition(condition: &FieldCondition) -> String {
    let field = match &condition.field {
        ScopedField::Attribute(scope, name) => format!("{}.{name}", scope.as_str()),
        ScopedField::Intrinsic(intrinsic) => intrinsic
            .scoped_name()
            .or_else(|| intrinsic.short_name())
            .unwrap_or_default()
            .to_owned(),
    };
    explain_test(&field, &condition.test)
}

fn explain_test(field: &str, test: &ValuePredicate) -> String {
    match test {
        ValuePredicate::Exists => format!("{field} exists"),
        ValuePredicate::Equals(value) => format!("{field} = {value}"),
        ValuePredicate::NotEquals(value) => format!("{field} != {value}"),
        ValuePredicate::NumberRange(low, high) => format!("{field} in {}", format_range(low, high)),
        ValuePredicate::StringRange(low, high) => format!("{field} in {}", format_range(low, high)),
        ValuePredicate::Contains(phrase) => {
            format!("{field} contains {}", Static::string(phrase.text()))
        }
        ValuePredicate::Matches(regex) => format!("{field} matches {regex}"),
        ValuePredicate::NotMatches(regex) => format!("{field} does not match {regex}"),
    }
}

fn format_range<T: std::fmt::Debug>(low: &Bound<T>, high: &Bound<T>) -> String {
    let low = match low {
        Bound::Included(value) => format!("[{value:?}"),
        Bound::Excluded(value) => format!("({value:?}"),
        Bound::Unbounded => "(".to_owned(),
    };
    let high = match high {
        Bound::Included(value) => format!("{value:?}]"),
        Bound::Excluded(value) => format!("{value:?})"),
        Bound::Unbounded => ")".to_owned(),
    };
    format!("{low}, {high}")
}

#[cfg(test)]
mod tests {
    use clew_proto::query::v1::{MetricsRequest, SearchRequest};

    use super::*;

    fn explain(query: &str) -> Vec<String> {
        let request =
            SearchRequest { query: query.to_owned(), limit: 20, ..SearchRequest::default() };
        SearchPlan::from_request(&request).unwrap().explain()
    }

    const NOT_DECODED: &str =
        "no span is decoded to find matches, unless they depend on values that only pages have";

    #[test]
    fn a_metrics_plan_explains_where_spans_are_counted() {
        let explain = |query: &str| {
            let request = MetricsRequest {
                query: query.to_owned(),
                step_nanos: 5,
                steps: 2,
                ..MetricsRequest::default()
            };
            MetricsPlan::from_request(&request, 10).unwrap().explain()
        };
        assert_eq!(
            explain("{ status = error } | rate() by (name)"),
            [
                "look up spans: span:status = error",
                NOT_DECODED,
                "every span is counted where it is stored",
            ]
        );
        let lines = explain("{ link.a = `x` } | compare({ rootName = `y` })");
        assert_eq!(
            lines[1..3],
            ["the other conditions are evaluated on posting lists and columns", NOT_DECODED]
        );
        assert!(lines[3].ends_with("gathered, and counted as a whole"), "{}", lines[3]);
        assert_eq!(explain("{ false } | rate()"), ["nothing can match, so nothing is read"]);
    }

    #[test]
    fn a_search_plan_explains_lookups_and_decoding() {
        let lines = explain("{ resource.service.name = `a` } >> { status = error } | count() > 1");
        assert_eq!(
            lines[..4],
            [
                "filter 1: look up spans: resource.service.name = \"a\"",
                "filter 2: look up spans: span:status = error",
                "candidates: (traces with filter 1 and traces with filter 2)",
                NOT_DECODED,
            ]
        );
        assert!(
            lines[4].contains(", those with resource.service.name = \"a\" are"),
            "{}",
            lines[4]
        );
        let lines = explain("{ duration > 5ms && .a =~ `x.*` } | by(name)");
        assert!(lines[0].contains("span:duration in (5000000.0, )"), "{}", lines[0]);
        assert_eq!(lines[1..3], ["candidates: traces with filter 1", NOT_DECODED]);
        assert_eq!(explain("{ false }"), ["nothing can match, so nothing is read"]);
    }
}
