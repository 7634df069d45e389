//! The tools `attribute_names` and `attribute_values`.

use clew_proto::tempopb::TagValue;
use serde_json::Value;

use super::call::{ToolCall, check_size};
use super::report::{ReportList, ToolReport};
use crate::http::error::ApiError;
use crate::http::query_string::QueryParams;
use crate::tempo::params::{parse_tag_names, parse_tag_values};
use crate::tempo::responses::{run_tag_names_v2, run_tag_values_v2};
use crate::tempo::tag_path::TagInPath;

pub(super) async fn list_names(call: &ToolCall) -> Result<ToolReport, ApiError> {
    let (api, parameters) = (&call.api, route_parameters(call)?);
    let query = async {
        let request = parse_tag_names(&parameters, &api.config.query, api.deps.clock.now_unix())?;
        run_tag_names_v2(api, &call.tenants, &request).await
    };
    let (found, incomplete) = call.run("tag_names_v2", query).await?;
    check_size(&found)?;
    let mut names = Vec::new();
    for scope in found.scopes {
        names.extend(scope.tags.into_iter().map(|tag| match scope.name.as_str() {
            "intrinsic" => tag.into(),
            scope => scoped_name(scope, &tag).into(),
        }));
    }
    build_report(call, "names", names, incomplete)
}

pub(super) async fn list_values(call: &ToolCall) -> Result<ToolReport, ApiError> {
    let name = call.arguments.text("attribute").unwrap_or_default().trim();
    // A name without a scope stands for the attribute of spans and of resources.
    let field = match clew_traceql::parse_field(name) {
        Ok(_) => name.to_owned(),
        Err(_) => scoped_name("", name),
    };
    let (api, parameters) = (&call.api, route_parameters(call)?);
    let query = async {
        let (tag, now) = (TagInPath { tag: field, decoded_again: None }, api.deps.clock.now_unix());
        let request = parse_tag_values(&parameters, tag, &api.config.query, now)?;
        run_tag_values_v2(api, &call.tenants, &request).await
    };
    let (found, incomplete) = call.run("tag_values_v2", query).await?;
    check_size(&found)?;
    let value = |TagValue { r#type, value }| match r#type.as_str() {
        "int" | "float" | "bool" => value.parse().unwrap_or_else(|_| value.into()),
        _ => value.into(),
    };
    let values: Vec<Value> = found.tag_values.into_iter().map(value).collect();
    let hint = values.is_empty().then_some("No values. attribute_names lists the attributes.");
    Ok(build_report(call, "values", values, incomplete)?.with_notes(hint))
}

/// An attribute as TraceQL writes it.
fn scoped_name(scope: &str, name: &str) -> String {
    let is_plain = |letter: char| letter.is_alphanumeric() || "._-".contains(letter);
    match name.chars().all(is_plain) {
        true => format!("{scope}.{name}"),
        false => format!("{scope}.\"{}\"", name.replace('\\', "\\\\").replace('"', "\\\"")),
    }
}

fn route_parameters(call: &ToolCall) -> Result<QueryParams, ApiError> {
    // The routes serve editors, and so ignore the conditions that they cannot parse.
    if let Some(Err(error)) = call.arguments.query().map(|query| clew_traceql::parse(&query)) {
        return Err(ApiError::bad_request(format!("invalid query: {error}")));
    }
    let window = call.arguments.window()?.parameters();
    Ok(QueryParams::from_pairs(
        [call.forward(&["query"]), call.scope_parameters(), window].concat(),
    ))
}

fn build_report(
    call: &ToolCall,
    name: &'static str,
    mut items: Vec<Value>,
    incomplete: Option<String>,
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
        .with_notes(incomplete)
        .with_notes(approximate))
}
