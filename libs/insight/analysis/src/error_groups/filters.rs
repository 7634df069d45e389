//! TraceQL filters for failed spans.

use std::collections::BTreeSet;
use std::sync::Arc;

use clew_diagnose::errors::MessageVariation;
use clew_diagnose::pattern_condition;
use clew_model::semconv::{
    ErrorDescription, ErrorField, ErrorRole, ErrorSource, StoredErrorType, message_headline,
    spellings_of_type,
};
use clew_rollup::{OVERFLOW_NAME, ServiceScope, id_pattern};
use clew_traceql::conditions::{SERVICE_FIELD, all_of, any_of, escape_regex, service_equals};
use clew_traceql::{Query, Static};

use super::ReportedGroup;

const FAILED: &str = "status = error";

/// Services whose failures are sampled at the same rate.
#[derive(Debug, Clone)]
pub(super) enum SamplingStratum {
    Only(Arc<BTreeSet<String>>),
    AllBut(Arc<BTreeSet<String>>),
}

impl SamplingStratum {
    pub(super) fn contains(&self, service: &str) -> bool {
        match self {
            SamplingStratum::Only(services) => services.contains(service),
            SamplingStratum::AllBut(services) => !services.contains(service),
        }
    }
}

/// A regular expression for a text in which `*` stands for anything.
fn to_regex(pattern: &str) -> String {
    id_pattern(pattern).unwrap_or_else(|| escape_regex(pattern))
}

/// The conditions that find a type of error in the form in which a span had it.
fn type_conditions(error: &ErrorDescription) -> Vec<String> {
    let Some((field, stored)) = &error.type_field else { return Vec::new() };
    let condition = |field: ErrorField| match stored {
        StoredErrorType::Text(text) => pattern_condition(&field.to_string(), text),
        StoredErrorType::Number(number) => format!("{field} = {number}"),
    };
    // Both conventions for HTTP are in wide use, even within a service.
    let http = ErrorRole::HttpCode.attributes().map(ErrorField::Span);
    match http.clone().any(|of| of == *field) {
        true => http.map(condition).collect(),
        false => vec![condition(*field)],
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
pub(super) fn stratum_filter(stratum: &SamplingStratum, scope: &ServiceScope) -> String {
    let failed = all_of(std::iter::once(FAILED.to_owned()).chain(scope.condition()));
    let services = match stratum {
        SamplingStratum::AllBut(services) if services.is_empty() => {
            return format!("{{ {failed} }}");
        }
        SamplingStratum::AllBut(services) => all_of(
            services.iter().map(|name| format!("{SERVICE_FIELD} != {}", Static::string(name))),
        ),
        SamplingStratum::Only(services) => {
            let names: Vec<String> = services.iter().map(|name| escape_regex(name)).collect();
            format!("{SERVICE_FIELD} =~ {}", Static::string(&names.join("|")))
        }
    };
    format!("{{ {failed} && {services} }}")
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

fn service_condition(reported: &ReportedGroup) -> Option<String> {
    let service = &reported.group.site.service;
    let mut scope = service.scope();
    // The conditions for absent attributes are long, and rarely needed.
    for part in [&mut scope.environment, &mut scope.namespace] {
        part.take_if(|name| name.is_empty() && !reported.may_have_namesake);
    }
    let conditions = std::iter::once(service_equals(&service.name)).chain(scope.condition());
    (!["", OVERFLOW_NAME].contains(&&*service.name)).then(|| all_of(conditions))
}

/// The spans of a group's operation that meet a condition.
pub(super) fn site_filter(reported: &ReportedGroup, condition: &str) -> String {
    let operation = &*reported.group.site.operation;
    let name = (operation != OVERFLOW_NAME).then(|| pattern_condition("name", operation));
    let site = service_condition(reported).into_iter().chain(name);
    format!("{{ {} }}", all_of(site.chain([condition.to_owned()])))
}

/// Finds the spans of a group, in the fields in which its examples have their error.
pub(super) fn group_filter(reported: &ReportedGroup, query: Option<&str>) -> String {
    let errors = || reported.failures.iter().map(|failure| &failure.error);
    let fields = errors().filter_map(|error| error.message_field);
    let types = errors().flat_map(type_conditions).collect();
    only_failed_spans(build_filter(reported, types, &fields.collect()), query)
}

/// Finds every span that would belong to a group, whichever conventions it follows.
pub(super) fn wide_group_filter(reported: &ReportedGroup) -> String {
    let types =
        reported.error().and_then(|error| error.error_type.as_deref()).map(all_type_conditions);
    let fields = ErrorRole::Message.fields().filter(|_| !reported.template().is_empty());
    let types = types.into_iter().flatten().collect();
    join_filters(build_filter(reported, types, &fields.collect()))
}

fn join_filters((failed, logged): (String, Option<String>)) -> String {
    Vec::from_iter([failed].into_iter().chain(logged)).join(" && ")
}

/// `&&` also returns the spans of its right side, which would be listed and counted as failures.
fn only_failed_spans((failed, logged): (String, Option<String>), query: Option<&str>) -> String {
    match within_traces(join_filters((failed.clone(), logged)), query) {
        all if all == failed => all,
        all => format!("{all} | {failed}"),
    }
}

/// The filter for the failed spans, and one for another span if that has logged their error.
fn build_filter(
    reported: &ReportedGroup,
    types: BTreeSet<String>,
    message_fields: &BTreeSet<ErrorField>,
) -> (String, Option<String>) {
    let Some(error) = reported.error() else { return (site_filter(reported, FAILED), None) };
    let regex = Static::string(&message_regex(reported, error));
    let messages = Vec::from_iter(message_fields.iter().map(|field| format!("{field} =~ {regex}")));
    let (mut of_span, mut of_error) = (vec![FAILED.to_owned()], Vec::new());
    if !types.is_empty() {
        let is_logged = error.source == ErrorSource::LoggedException;
        if is_logged { &mut of_error } else { &mut of_span }.push(any_of(types));
    }
    of_error.extend((!messages.is_empty()).then(|| any_of(messages)));
    of_error.extend(frame_condition(error));
    if of_error.is_empty() || !reported.failures.iter().any(|failure| failure.is_logged_elsewhere) {
        return (site_filter(reported, &all_of(of_span.into_iter().chain(of_error))), None);
    }
    let logged = all_of(service_condition(reported).into_iter().chain(of_error));
    (site_filter(reported, &all_of(of_span)), Some(format!("{{ {logged} }}")))
}

fn message_regex(reported: &ReportedGroup, error: &ErrorDescription) -> String {
    let regex = to_regex(&reported.template());
    let first_line = error.message.trim_start().lines().next().unwrap_or_default();
    if message_headline(&error.message) != message_headline(first_line) {
        return format!(".*{}.*", regex.replace(' ', r"\s+"));
    }
    // A generalized template has single spaces.
    let has_other_spaces = reported.group.variation != MessageVariation::Nothing
        && (first_line.contains("  ") || first_line.contains('\t'));
    format!(r"\s*{}\s*(\n.*)?", if has_other_spaces { regex.replace(' ', r"\s+") } else { regex })
}

/// The stack has the function of the top frame, with any numbers in its name.
fn frame_condition(error: &ErrorDescription) -> Option<String> {
    let function =
        error.frames.first()?.split(" (").next()?.split('*').max_by_key(|part| part.len())?;
    let words = function.split(|c: char| !c.is_ascii_alphabetic()).filter(|word| !word.is_empty());
    let regex = format!(".*{}.*", Vec::from_iter(words).join("[^A-Za-z]+"));
    Some(format!("{} =~ {}", error.stack_field?, Static::string(&regex)))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[test]
    fn strata_are_selected_by_their_services() {
        let services = Arc::new(["a.b".to_owned(), "m".to_owned()].into());
        let filter =
            |stratum| stratum_filter(&stratum, &ServiceScope::ALL).replace(SERVICE_FIELD, "s");
        assert_eq!(
            filter(SamplingStratum::AllBut(Arc::clone(&services))),
            r#"{ status = error && s != "a.b" && s != "m" }"#
        );
        assert_eq!(
            filter(SamplingStratum::Only(services)),
            r#"{ status = error && s =~ "a\\.b|m" }"#
        );
    }
}
