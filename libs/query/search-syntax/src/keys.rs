//! The fields that the key of `key=value` stands for.

use clew_model::logs;
use clew_model::logs::LEVEL;
use clew_model::semconv::{ErrorRole, SERVICE_NAME};
use clew_traceql::conditions::{SERVICE_FIELD, VERSION_FIELD, environment_fields};
use clew_traceql::{AttributeScope, FieldRef, parse_field};

use crate::scan::{split_column, split_function, split_quoted, split_while};
use crate::stored::{AttributeNames, may_be_path};

/// The namespaces of the semantic conventions that describe an operation or the process that runs it.
/// `db.system=redis duration>1s` asks for slow calls, not for all slow spans of traces with a call.
const SPAN_NAMESPACES: &str = "aws azure cloud code component container db deployment dns error exception \
    faas gcp gen_ai graphql grpc host http k8s messaging net network os otel peer process rpc server service \
    telemetry thread tls url";

/// Those of them that log records have, too. Reading events costs more, so others are not looked for there.
const LOGGED_NAMESPACES: &str = "code error gen_ai thread";

/// The namespaces of attributes that are usually those of events or log records.
const EVENT_NAMESPACES: [&str; 2] = ["exception.", "log."];

/// Where an attribute of the application, such as `customer.id`, is looked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AttributeReach {
    Span,
    /// On any span of the trace, with `any.name`.
    Trace,
}

/// The fields to group by or to select for a key: those that `stored` has, or else the most likely
/// one. There are none if the text is no key.
pub fn group_fields(key: &str, stored: &AttributeNames) -> Vec<FieldRef> {
    let all = stored.resolve_paths(candidate_fields(key));
    let mut found = Vec::from_iter(all.iter().filter(|field| stored.has_field(field)).cloned());
    // A span has one value of its own, but may log many.
    if found.first().is_some_and(|first| !first.is_event()) {
        found.retain(|field| !field.is_event());
    }
    if found.is_empty() { all.into_iter().take(1).collect() } else { found }
}

/// Whether the result of [`group_fields`] depends on which attributes are stored.
pub fn is_ambiguous_key(key: &str) -> bool {
    candidate_fields(key).len() > 1 || is_path_key(key)
}

/// Whether a key may lead into the value of an attribute. Short keys, such as `pod`, do not.
pub(crate) fn is_path_key(key: &str) -> bool {
    key.contains('.') && !is_short_key(key) && candidate_fields(key).iter().any(may_be_path)
}

fn candidate_fields(key: &str) -> Vec<FieldRef> {
    let key = split_column(key.trim()).filter(|(_, rest)| rest.is_empty());
    key.map(|(key, _)| fields_of_key(key, AttributeReach::Trace)).unwrap_or_default()
}

/// The fields that a key may mean, the most likely first. There is at least one.
pub(crate) fn fields_of_key(key: &str, reach: AttributeReach) -> Vec<FieldRef> {
    if let Some(fields) = known_fields(key) {
        return fields;
    }
    let own = |name: &str| FieldRef::attribute(None, name);
    let logged = |name: &str| FieldRef::attribute(Some(AttributeScope::Event), name);
    // Datadog marks attributes with an `@`, and has the older name for the status of HTTP.
    if let Some(name) = key.strip_prefix('@').filter(|name| name.starts_with(char::is_alphabetic)) {
        let mut fields = fields_of_key(name, reach);
        if ErrorRole::HttpCode.attributes().any(|code| code == name) {
            fields.extend(ErrorRole::HttpCode.attributes().filter(|code| *code != name).map(own));
        }
        fields.push(own(key));
        return fields;
    }
    let namespace = key.split('.').next().unwrap_or(key);
    let is_in = |namespaces: &str| namespaces.split_whitespace().any(|known| known == namespace);
    if key != logs::LEVEL && is_level_key(key) {
        vec![logged(logs::LEVEL), logged(key), own(key)]
    } else if key == "body" {
        vec![own(key), logged(key), logged(logs::MESSAGE)]
    } else if EVENT_NAMESPACES.iter().any(|prefix| key.starts_with(prefix))
        || [logs::LEVEL, logs::MESSAGE].contains(&key)
    {
        vec![logged(key), own(key)]
    } else if is_in(SPAN_NAMESPACES) {
        [own(key)].into_iter().chain(is_in(LOGGED_NAMESPACES).then(|| logged(key))).collect()
    } else if reach == AttributeReach::Span {
        vec![own(key), logged(key)]
    } else {
        vec![FieldRef::AnySpan(key.into()), logged(key)]
    }
}

/// Whether it is a name such as `service` or `level`, which rarely means anything else.
pub(crate) fn is_short_key(key: &str) -> bool {
    known_fields(key).is_some() && !key.contains('.') || key == SERVICE_NAME || is_level_key(key)
}

/// The fields of a short key, or of one that is written as in TraceQL.
pub(crate) fn known_fields(key: &str) -> Option<Vec<FieldRef>> {
    let lower = key.to_lowercase();
    let or_own = |field: &str| vec![field.to_owned(), format!(".{lower}")];
    let names = match lower.as_str() {
        "service" | SERVICE_NAME => vec![SERVICE_FIELD.to_owned()],
        "operation" => vec!["name".to_owned()],
        "servicename" | "service_name" => vec![SERVICE_FIELD.to_owned(), format!(".{key}")],
        "operation_name" | "resource_name" | "span_name" => {
            vec!["name".to_owned(), format!(".{key}")]
        }
        "status" | "kind" | "duration" => vec![lower.clone()],
        "env" | "environment" => [environment_fields(), vec![format!(".{lower}")]].concat(),
        "version" => or_own(VERSION_FIELD),
        "region" => or_own("resource.cloud.region"),
        "pod" => or_own("resource.k8s.pod.name"),
        "host" => or_own("resource.host.name"),
        "trace_id" => vec!["trace:id".to_owned()],
        "span_id" => vec!["span:id".to_owned()],
        _ => vec![key.to_owned()],
    };
    names.iter().map(|name| parse_field(name).ok()).collect()
}

/// Replaces the keys in `by (…)` and `select(…)` with the fields that `fields_of` returns. In
/// a group, these make one label.
pub(crate) fn resolve_stage_keys(
    stages: &str,
    mut fields_of: impl FnMut(&str) -> Vec<FieldRef>,
) -> String {
    let (mut resolved, mut rest, mut is_in_list) = (String::new(), stages, false);
    let mut separator = ", ";
    let is_separator = |c: char| c.is_whitespace() || "(),|\"".contains(c);
    while let Some(character) = rest.chars().next() {
        let (part, after) = match character {
            '"' => {
                rest.split_at(rest.len() - split_quoted(rest).map_or(0, |(_, after)| after.len()))
            }
            c if is_separator(c) => rest.split_at(c.len_utf8()),
            _ => split_function(rest).unwrap_or_else(|| split_while(rest, |c| !is_separator(c))),
        };
        // A scope with a name in quotes is a field already.
        let is_key = is_in_list
            && match character {
                '"' => resolved.trim_end().ends_with(['(', ',']),
                c => !is_separator(c) && !after.starts_with(['"', '(']) && !resolved.ends_with('"'),
            };
        match is_key.then(|| fields_of(part)).filter(|fields| !fields.is_empty()) {
            Some(fields) => resolved
                .push_str(&Vec::from_iter(fields.iter().map(FieldRef::to_string)).join(separator)),
            None => resolved.push_str(part),
        }
        if !is_key && matches!(part, "by" | "select") {
            separator = if part == "by" { " || " } else { ", " };
        }
        is_in_list = matches!(part, "by" | "select") || is_in_list && part != ")";
        rest = after;
    }
    resolved
}

pub(crate) fn is_level_key(key: &str) -> bool {
    const KEYS: [&str; 7] =
        [LEVEL, "log.level", "log_level", "loglevel", "severity", "severity_text", "severitytext"];
    KEYS.iter().any(|known| key.eq_ignore_ascii_case(known))
}
