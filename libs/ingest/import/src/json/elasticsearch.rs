//! A span as Jaeger stores it in Elasticsearch or OpenSearch. It is like a span of Jaeger's API, but has its
//! own process.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::plain::to_text;
use super::raw::{RawJson, parse_span, parse_value};

/// In the names of tags that are stored as fields, this stands for a dot, unless Jaeger is told otherwise.
const DOT_REPLACEMENT: char = '@';

pub(super) fn is_span(members: &BTreeMap<&str, RawJson<'_>>) -> bool {
    ["traceID", "spanID", "operationName"].iter().all(|key| members.contains_key(key))
}

/// Why the response to a search lacks some of its hits, if it says so.
pub(super) fn missing_hits(members: &BTreeMap<&str, RawJson<'_>>) -> Option<&'static str> {
    let is_set = |key: &str| members.get(key).is_some_and(|value| value.text() == "true");
    let failed = members.get("_shards").copied().and_then(|shards| shards.get("failed"));
    let causes = [
        (failed.is_some_and(|count| count.text() != "0"), "some shards have failed"),
        (is_set("timed_out"), "the search has timed out"),
        (is_set("terminated_early"), "the search was ended early"),
    ];
    causes.into_iter().find(|(applies, _)| *applies).map(|(_, cause)| cause)
}

/// A trace with this span, in the JSON of Jaeger's API.
pub(super) fn to_jaeger_trace(members: &BTreeMap<&str, RawJson<'_>>) -> Result<String, String> {
    let mut span =
        parse_span(members.iter().map(|(key, value)| (*key, value.text())), parse_value)?;
    join_tags(&mut span);
    if let Some(process) = span.get_mut("process") {
        join_tags(process);
    }
    Ok(json!({ "spans": [span] }).to_string())
}

/// Moves the members of `tag` to the list `tags`. Binary values, which are hexadecimal here, stay so as text.
fn join_tags(owner: &mut Value) {
    let Some(owner) = owner.as_object_mut() else { return };
    let mut tags = match owner.remove("tags") {
        Some(Value::Array(tags)) => tags,
        _ => Vec::new(),
    };
    for tag in tags.iter_mut().filter(|tag| to_text(&tag["type"]) == "binary") {
        tag["type"] = "string".into();
    }
    if let Some(Value::Object(fields)) = owner.remove("tag") {
        let to_tag = |(key, value): (String, Value)| json!({ "key": key.replace(DOT_REPLACEMENT, "."), "value": value });
        tags.extend(fields.into_iter().map(to_tag));
    }
    owner.insert("tags".to_owned(), tags.into());
}
