//! How a tool is described to clients. Schemas have only texts, whole numbers and booleans, because
//! some providers of models refuse all tools of a server if one schema has anything they lack.

use futures::future::BoxFuture;
use rmcp::model::{Tool, ToolAnnotations};
use serde_json::{Map, Value, json};

use self::ParameterType::{Choice, Count, Flag, Text};
use super::call::ToolCall;
use super::report::ToolReport;
use crate::http::error::ApiError;

pub(super) struct ToolDefinition {
    pub(super) name: &'static str,
    pub(super) description: &'static str,
    pub(super) parameters: &'static [ToolParameter],
    /// Further parameters, which other tools have as well.
    pub(super) shared: &'static [ToolParameter],
    pub(super) run: fn(&ToolCall) -> BoxFuture<'_, Result<ToolReport, ApiError>>,
}

pub(super) struct ToolParameter {
    pub(super) name: &'static str,
    pub(super) kind: ParameterType,
    pub(super) description: &'static str,
    pub(super) is_required: bool,
}

#[derive(Clone, Copy)]
pub(super) enum ParameterType {
    Text,
    Count,
    Flag,
    Choice(&'static [&'static str]),
}

impl ToolDefinition {
    pub(super) fn all_parameters(&self) -> impl Iterator<Item = &ToolParameter> {
        self.parameters.iter().chain(self.shared)
    }

    pub(super) fn describe(&self) -> Tool {
        let property = |parameter: &ToolParameter| {
            let mut schema = match parameter.kind {
                Text => json!({ "type": "string" }),
                Count => json!({ "type": "integer" }),
                Flag => json!({ "type": "boolean" }),
                Choice(choices) => json!({ "type": "string", "enum": choices }),
            };
            schema["description"] = parameter.description.into();
            (parameter.name, schema)
        };
        let required = self.all_parameters().filter(|it| it.is_required).map(|it| it.name);
        let schema = Map::from_iter([
            ("type".to_owned(), "object".into()),
            ("properties".to_owned(), Value::from_iter(self.all_parameters().map(property))),
            ("required".to_owned(), Value::from_iter(required)),
        ]);
        let hints = ToolAnnotations::new().read_only(true).destructive(false).open_world(false);
        Tool::new(self.name, self.description, schema).with_annotations(hints)
    }
}
