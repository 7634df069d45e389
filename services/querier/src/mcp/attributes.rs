//! The tools `attribute_names` and `attribute_values`.

use serde_json::Value;

use super::call::{ToolCall, caveats, escape};
use super::report::{ReportList, ToolReport, entries};
use crate::http::error::ApiError;

pub(super) async fn list_names(call: &ToolCall) -> Result<ToolReport, ApiError> {
    let found = call.get("/api/v2/search/tags", &route_parameters(call)?).await?;
    let mut names = Vec::new();
    for scope in entries(&found["scopes"]) {
        let tags = entries(&scope["tags"]).iter().filter_map(Value::as_str);
        names.extend(tags.map(|tag| match scope["name"].as_str() {
            None | Some("intrinsic") => tag.into(),
            Some(scope) => scoped_name(scope, tag).into(),
        }));
    }
    build_report(call, "names", names, &found)
}

pub(super) async fn list_values(call: &ToolCall) -> Result<ToolReport, ApiError> {
    let name = call.arguments.text("attribute").unwrap_or_default().trim();
    // A name without a scope stands for the attribute of spans and of resources.
    let field = match clew_traceql::parse_field(name) {
        Ok(_) => name.to_owned(),
        Err(_) => scoped_name("", name),
    };
    let path = format!("/api/v2/search/tag/{}/values", escape(&field));
    let found = call.get(&path, &route_parameters(call)?).await?;
    let value = |typed: &Value| {
        let text = typed["value"].as_str().unwrap_or_default();
        match typed["type"].as_str() {
            Some("int" | "float" | "bool") => text.parse().unwrap_or_else(|_| text.into()),
            _ => text.into(),
        }
    };
    let values: Vec<Value> = entries(&found["tagValues"]).iter().map(value).collect();
    let hint = values.is_empty().then_some("No values. attribute_names lists the attributes.");
    Ok(build_report(call, "values", values, &found)?.with_notes(hint))
}

/// An attribute as TraceQL writes it.
fn scoped_name(scope: &str, name: &str) -> String {
    let is_plain = |letter: char| letter.is_alphanumeric() || "._-".contains(letter);
    match name.chars().all(is_plain) {
        true => format!("{scope}.{name}"),
        false => format!("{scope}.\"{}\"", name.replace('\\', "\\\\").replace('"', "\\\"")),
    }
}

fn route_parameters(call: &ToolCall) -> Result<Vec<(&'static str, String)>, ApiError> {
    // The routes serve editors, and so ignore the conditions that they cannot parse.
    if let Some(Err(error)) = call.arguments.query().map(|query| clew_traceql::parse(&query)) {
        return Err(ApiError::bad_request(format!("invalid query: {error}")));
    }
    Ok([call.forward(&["query"]), call.arguments.window()?.parameters()].concat())
}

fn build_report(
    call: &ToolCall,
    name: &'static str,
    mut items: Vec<Value>,
    response: &Value,
) -> Result<ToolReport, ApiError> {
    if let Some(part) = call.arguments.text("contains").map(str::to_lowercase) {
        let text = |item: &Value| item.as_str().map_or_else(|| item.to_string(), str::to_lowercase);
        items.retain(|item| text(item).contains(&part));
    }
    let (window, scope) = (call.arguments.window()?, call.forward(&["query"]));
    let list = ReportList::page(name, &items, call.arguments.offset(), Value::clone);
    let approximate = scope.is_empty().then_some("Without a query, the time range is approximate.");
    Ok(ToolReport::new(window.to_json(), call.link("search", Some(window), &scope))
        .with_list(list.with_advice("Or narrow it with contains or query."))
        .with_notes(caveats(response))
        .with_notes(approximate))
}
