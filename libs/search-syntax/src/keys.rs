//! The fields that the key of `key=value` stands for.

use clew_model::logs;
use clew_model::semconv::SERVICE_NAME;
use clew_traceql::conditions::{SERVICE_FIELD, VERSION_FIELD, environment_fields};
use clew_traceql::{AttributeScope, FieldRef, parse_field};

use crate::lexer::{split_key, split_quoted, split_while};

/// The namespaces of the semantic conventions that describe an operation or the process that runs it.
/// `db.system=redis duration>1s` asks for slow calls, not for all slow spans of traces with a call.
const SPAN_NAMESPACES: &str = "aws azure cloud code component container db deployment dns error exception \
    faas gcp gen_ai graphql grpc host http k8s messaging net network os otel peer process rpc server service \
    telemetry thread tls url";

/// The namespaces of attributes that are usually those of events or log records.
const EVENT_NAMESPACES: [&str; 2] = ["exception.", "log."];

/// Where an attribute of the application, such as `customer.id`, is looked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AttributeReach {
    Span,
    /// On any span of the trace, with `any.name`.
    Trace,
}

/// The field to group by or to select for a key. `None` if the text is no key.
pub fn field_of_key(key: &str, reach: AttributeReach) -> Option<FieldRef> {
    let (key, _) = split_key(key.trim(), true).filter(|(_, rest)| rest.is_empty())?;
    fields_of_key(key, reach).into_iter().next()
}

/// The fields that a key may mean, the most likely first.
pub(crate) fn fields_of_key(key: &str, reach: AttributeReach) -> Vec<FieldRef> {
    if let Some(fields) = known_fields(key) {
        return fields;
    }
    let own = FieldRef::attribute(None, key);
    let namespace = key.split('.').next().unwrap_or(key);
    if EVENT_NAMESPACES.iter().any(|prefix| key.starts_with(prefix))
        || [logs::LEVEL, logs::MESSAGE].contains(&key)
    {
        vec![FieldRef::attribute(Some(AttributeScope::Event), key), own]
    } else if reach == AttributeReach::Span
        || SPAN_NAMESPACES.split(' ').any(|known| known == namespace)
    {
        vec![own]
    } else {
        vec![FieldRef::AnySpan(key.into())]
    }
}

/// The fields of a short key, or of one that is written as in TraceQL.
pub(crate) fn known_fields(key: &str) -> Option<Vec<FieldRef>> {
    let lower = key.to_lowercase();
    let or_own = |field: &str| vec![field.to_owned(), format!(".{lower}")];
    let names = match lower.as_str() {
        "service" | SERVICE_NAME => vec![SERVICE_FIELD.to_owned()],
        "operation" => vec!["name".to_owned()],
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

/// Replaces the keys in `by (…)` and `select(…)` with their fields.
pub(crate) fn resolve_stage_keys(stages: &str, reach: AttributeReach) -> String {
    let (mut resolved, mut rest, mut is_in_list) = (String::new(), stages, false);
    let is_separator = |c: char| c.is_whitespace() || "(),|\"".contains(c);
    while let Some(character) = rest.chars().next() {
        let (part, after) = match character {
            '"' => {
                rest.split_at(rest.len() - split_quoted(rest).map_or(0, |(_, after)| after.len()))
            }
            c if is_separator(c) => rest.split_at(c.len_utf8()),
            _ => split_while(rest, |c| !is_separator(c)),
        };
        // A name with quotes is a field already.
        let is_key = is_in_list
            && !is_separator(character)
            && !after.starts_with('"')
            && !resolved.ends_with('"');
        match is_key.then(|| field_of_key(part, reach)).flatten() {
            Some(field) => resolved.push_str(&field.to_string()),
            None => resolved.push_str(part),
        }
        is_in_list = matches!(part, "by" | "select") || is_in_list && part != ")";
        rest = after;
    }
    resolved
}
