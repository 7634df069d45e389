//! TraceQL filters for failed spans.

use clew_diagnose::errors::ErrorGroup;
use clew_rollup::id_pattern;
use clew_traceql::{Query, Static};

use super::SamplingStratum;
use super::conventions::{MESSAGE_FIELDS, all_type_conditions};

const SERVICE_FIELD: &str = "resource.service.name";

/// A regular expression for a text in which `*` stands for anything.
fn to_regex(pattern: &str) -> String {
    id_pattern(pattern).unwrap_or_else(|| escape_regex(pattern))
}

fn escape_regex(text: &str) -> String {
    let escape = |c: char| r"\.+*?()|[]{}^$".contains(c).then_some('\\');
    text.chars().flat_map(|c| escape(c).into_iter().chain([c])).collect()
}

/// A condition for a text in which `*` stands for anything.
pub(super) fn pattern_condition(field: &str, pattern: &str) -> String {
    match id_pattern(pattern) {
        Some(regex) => format!("{field} =~ {}", Static::string(&regex)),
        None => format!("{field} = {}", Static::string(pattern)),
    }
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
    let fields: Vec<&str> = group.stats.message_fields.iter().copied().collect();
    build_filter(group, group.stats.type_conditions.iter().cloned().collect(), &fields)
}

/// Finds every span that would belong to a group, whichever conventions it follows.
pub(super) fn wide_group_filter(group: &ErrorGroup) -> String {
    let types = group.site.exception_type.as_deref().map(all_type_conditions);
    let fields: &[&str] = if group.template.is_empty() { &[] } else { &MESSAGE_FIELDS };
    build_filter(group, types.unwrap_or_default(), fields)
}

fn build_filter(group: &ErrorGroup, types: Vec<String>, message_fields: &[&str]) -> String {
    let mut conditions = Vec::new();
    if !group.site.service.is_empty() {
        conditions.push(pattern_condition(SERVICE_FIELD, &group.site.service));
    }
    conditions.push(pattern_condition("name", &group.site.operation));
    conditions.push("status = error".to_owned());
    // The template is that of the first line.
    let regex = Static::string(&format!(r"\s*{}\s*(\n.*)?", to_regex(&group.template)));
    let messages = message_fields.iter().map(|field| format!("{field} =~ {regex}")).collect();
    for alternatives in [types, messages] {
        match alternatives.as_slice() {
            [] => {}
            [only] => conditions.push(only.clone()),
            _ => conditions.push(format!("({})", alternatives.join(" || "))),
        }
    }
    format!("{{ {} }}", conditions.join(" && "))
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
