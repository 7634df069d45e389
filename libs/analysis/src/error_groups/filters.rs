//! TraceQL filters for failed spans.

use clew_diagnose::errors::{ErrorGroup, truncate_name};
use clew_model::otlp::AnyValueView;
use clew_model::semconv::{ErrorField, ErrorRole, ErrorValue, spellings_of_type};
use clew_rollup::id_pattern;
use clew_traceql::conditions::{SERVICE_FIELD, all_of, any_of, equals, escape_regex};
use clew_traceql::{Query, Static};

use super::SamplingStratum;

/// A regular expression for a text in which `*` stands for anything.
fn to_regex(pattern: &str) -> String {
    id_pattern(pattern).unwrap_or_else(|| escape_regex(pattern))
}

/// A condition for a text in which `*` stands for anything.
fn pattern_condition(field: &str, pattern: &str) -> String {
    match id_pattern(pattern) {
        Some(regex) => format!("{field} =~ {}", Static::string(&regex)),
        None => equals(field, pattern),
    }
}

/// The condition that finds a type of error in the form in which a span had it.
pub(super) fn type_condition(ErrorValue { field, stored, .. }: &ErrorValue<'_>) -> Option<String> {
    match stored {
        AnyValueView::String(text) => {
            Some(pattern_condition(&field.to_string(), &truncate_name(text)))
        }
        AnyValueView::Int(number) => Some(format!("{field} = {number}")),
        _ => None,
    }
}

/// Conditions for all ways in which a span can have this type of error.
fn all_type_conditions(error_type: &str) -> Vec<String> {
    let mut conditions = Vec::new();
    for (field, text) in spellings_of_type(error_type) {
        conditions.push(pattern_condition(&field.to_string(), &text));
        conditions.extend(text.parse::<i64>().ok().map(|number| format!("{field} = {number}")));
    }
    conditions
}

/// The failed spans of some services.
pub(super) fn stratum_filter(stratum: &SamplingStratum) -> String {
    let services = match stratum {
        SamplingStratum::AllBut(services) if services.is_empty() => {
            return "{ status = error }".to_owned();
        }
        SamplingStratum::AllBut(services) => {
            // Indexes look up ranges but not negations, and it is their candidates that are sampled.
            let compare =
                |op, name: &String| format!("{SERVICE_FIELD} {op} {}", Static::string(name));
            let gaps = services
                .iter()
                .map(|name| format!("{}) || ({}", compare("<", name), compare(">", name)));
            format!("(({}))", gaps.collect::<Vec<_>>().join(" && "))
        }
        SamplingStratum::Only(services) => {
            let names: Vec<String> = services.iter().map(|name| escape_regex(name)).collect();
            format!("{SERVICE_FIELD} =~ {}", Static::string(&names.join("|")))
        }
    };
    format!("{{ status = error && {services} }}")
}

/// Limits a filter to the traces that match `query`.
pub(super) fn within_traces(filter: String, query: Option<&str>) -> String {
    let Some(query) = query else { return filter };
    // Hints and comments cannot be put in parentheses. An invalid query fails when it is run.
    let plain = clew_traceql::parse(query).map_or_else(
        |_| query.to_owned(),
        |parsed| Query { hints: Vec::new(), ..parsed }.to_string(),
    );
    format!("{filter} && ({plain})")
}

/// Finds the spans of a group, in the fields in which they were seen to have their error.
pub(super) fn group_filter(group: &ErrorGroup) -> String {
    let fields: Vec<ErrorField> = group.stats.message_fields.iter().copied().collect();
    build_filter(group, group.stats.type_conditions.iter().cloned().collect(), &fields)
}

/// Finds every span that would belong to a group, whichever conventions it follows.
pub(super) fn wide_group_filter(group: &ErrorGroup) -> String {
    let types = group.site.exception_type.as_deref().map(all_type_conditions);
    let fields = Vec::from_iter(ErrorRole::Message.fields().filter(|_| !group.template.is_empty()));
    build_filter(group, types.unwrap_or_default(), &fields)
}

fn build_filter(group: &ErrorGroup, types: Vec<String>, message_fields: &[ErrorField]) -> String {
    let mut conditions = Vec::new();
    if !group.site.service.is_empty() {
        conditions.push(pattern_condition(SERVICE_FIELD, &group.site.service));
    }
    conditions.push(pattern_condition("name", &group.site.operation));
    conditions.push("status = error".to_owned());
    // The template is that of the first line.
    let regex = Static::string(&format!(r"\s*{}\s*(\n.*)?", to_regex(&group.template)));
    let messages = message_fields.iter().map(|field| format!("{field} =~ {regex}")).collect();
    conditions.extend([types, messages].into_iter().filter(|of| !of.is_empty()).map(any_of));
    format!("{{ {} }}", all_of(conditions))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[test]
    fn strata_are_selected_without_negations() {
        let services = Arc::new(["a.b".to_owned(), "m".to_owned()].into());
        let filter = |stratum| stratum_filter(&stratum).replace(SERVICE_FIELD, "s");
        assert_eq!(
            filter(SamplingStratum::AllBut(Arc::clone(&services))),
            r#"{ status = error && ((s < "a.b") || (s > "a.b" && s < "m") || (s > "m")) }"#
        );
        assert_eq!(
            filter(SamplingStratum::Only(services)),
            r#"{ status = error && s =~ "a\\.b|m" }"#
        );
    }
}
