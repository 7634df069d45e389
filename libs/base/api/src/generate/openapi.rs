//! The schemas that schemars derives, and the paths of queries, as parts of `openapi.yaml`.

use std::borrow::Cow;

use schemars::generate::SchemaSettings;
use schemars::transform::{RecursiveTransform, Transform};
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde_json::{Map, Value, json};

use crate::ApiQuery;
use crate::params::TimeExpr;

/// The errors that every query can have, with their names in `components.responses`.
const QUERY_ERRORS: [(&str, &str); 6] = [
    ("400", "BadRequest"),
    ("401", "Unauthorized"),
    ("403", "Forbidden"),
    ("429", "TooManyRequests"),
    ("503", "Unavailable"),
    ("default", "Error"),
];

/// Values that are nested more deeply take one line.
const BLOCK_DEPTH_MAX: usize = 4;

pub(super) struct OpenApiParts {
    generator: SchemaGenerator,
    paths: Map<String, Value>,
}

impl OpenApiParts {
    pub(super) fn new() -> OpenApiParts {
        let mut settings = SchemaSettings::draft2020_12().for_serialize();
        settings.definitions_path = "/components/schemas".into();
        let settings = settings
            .with_transform(RecursiveTransform(simplify))
            .with_transform(RecursiveTransform(correct_fields));
        OpenApiParts { generator: settings.into_generator(), paths: Map::new() }
    }

    pub(super) fn add_schema<T: JsonSchema>(&mut self) -> Schema {
        self.generator.subschema_for::<T>()
    }

    pub(super) fn add_query<Q>(&mut self, operation_id: &str, tag: &str)
    where
        Q: ApiQuery<Response: JsonSchema> + JsonSchema,
    {
        let mut query = self.inline_schema::<Q>();
        let mut parameters = ["Tenant", "AllowPartial", "MaxAge", "MaxAgeHeader"]
            .map(|name| reference("parameters", name))
            .to_vec();
        for (name, schema) in query["properties"].as_object_mut().into_iter().flatten() {
            let required = !remove_null(schema);
            let description = schema.as_object_mut().unwrap().shift_remove("description");
            let description = description.unwrap_or_else(|| panic!("{name} has no doc comment"));
            parameters.push(json!({
                "name": name, "in": "query", "required": required,
                "description": description, "schema": schema,
            }));
        }
        let mut responses = json!({ "200": {
            "description": self.inline_schema::<Q::Response>()["description"],
            "headers": {
                "X-Clew-Partial": reference("headers", "Partial"),
                "X-Clew-Complete-Until": reference("headers", "CompleteUntil"),
            },
            "content": { "application/json": { "schema": self.add_schema::<Q::Response>() } },
        }});
        for (status, name) in QUERY_ERRORS {
            responses[status] = reference("responses", name);
        }
        let comment = query["description"].as_str().expect("a query has a doc comment");
        let (summary, description) = comment.split_once("\n\n").unwrap_or((comment, ""));
        let operation = json!({
            "operationId": operation_id,
            "summary": summary,
            "description": description,
            "tags": [tag],
            "x-permission": "read",
            "parameters": parameters,
            "responses": responses,
        });
        self.paths.insert(Q::PATH.to_owned(), json!({ "get": operation }));
    }

    fn inline_schema<T: JsonSchema>(&mut self) -> Value {
        let mut schema = T::json_schema(&mut self.generator);
        RecursiveTransform(simplify).transform(&mut schema);
        schema.to_value()
    }

    /// Replaces the generated parts of the document.
    pub(super) fn insert_into(mut self, document: &str) -> String {
        let mut schemas = self.generator.take_definitions(true);
        schemas.sort_keys();
        let document = replace_part(document, "paths", &self.paths, 1);
        replace_part(&document, "schemas", &schemas, 2)
    }
}

impl JsonSchema for TimeExpr {
    fn schema_name() -> Cow<'static, str> {
        "Time".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        schemars::json_schema!({
            "type": "string",
            "description": "Unix seconds, milliseconds, microseconds or nanoseconds, RFC 3339, \
                a time of day in UTC, or a duration before now.",
            "examples": ["1767225600", "2026-01-01T00:00:00Z", "02:40", "now-1h"],
        })
    }
}

fn reference(kind: &str, name: &str) -> Value {
    json!({ "$ref": format!("#/components/{kind}/{name}") })
}

/// Removes what only says something about the Rust type.
fn simplify(schema: &mut Schema) {
    let Some(schema) = schema.as_object_mut() else { return };
    if let Some(Value::String(text)) = schema.get_mut("description") {
        *text =
            Vec::from_iter(text.split("\n\n").map(|lines| lines.replace('\n', " "))).join("\n\n");
    }
    // OpenAPI has no unsigned formats, and generated clients take 32 bits without one.
    if let Some(Value::String(format)) = schema.get_mut("format")
        && format.starts_with("uint")
    {
        "int64".clone_into(format);
    }
}

/// Corrects the optional fields of a body.
fn correct_fields(schema: &mut Schema) {
    let required = schema.get("required").and_then(Value::as_array).cloned().unwrap_or_default();
    let properties = schema.get_mut("properties").and_then(Value::as_object_mut);
    for (name, property) in properties.into_iter().flatten() {
        let Some(keywords) = property.as_object_mut() else { continue };
        // `None` is either left out or null. The few fields that can be both are marked.
        let is_nullable = keywords.shift_remove("nullable").is_some();
        if required.iter().any(|required| required == name) {
            // The default only serves to read stored records; a response always has the field.
            keywords.shift_remove("default");
        } else if !is_nullable {
            remove_null(property);
        }
    }
}

/// Turns the schema of an `Option` into that of its content. Returns whether it was one.
fn remove_null(schema: &mut Value) -> bool {
    let alternatives = |keyword| schema[keyword].as_array().cloned().unwrap_or_default();
    match (&alternatives("type")[..], &alternatives("anyOf")[..]) {
        ([content, null], _) if null == "null" => schema["type"] = content.clone(),
        (_, [Value::Object(content), null]) if null["type"] == "null" => {
            let keywords = schema.as_object_mut().unwrap();
            keywords.shift_remove("anyOf");
            keywords.extend(content.clone());
        }
        _ => return false,
    }
    true
}

fn replace_part(document: &str, part: &str, entries: &Map<String, Value>, depth: usize) -> String {
    let begin = format!("# Begin of the {part} that `make generate` writes from libs/base/api.\n");
    let end = format!("{}# End of the generated {part}.\n", "  ".repeat(depth));
    let (before, rest) = document.split_once(&begin).expect(&begin);
    let (_, after) = rest.split_once(&end).expect(&end);
    [before, &begin, &to_yaml(entries, depth), &end, after].concat()
}

/// Indented keys, with JSON below them.
fn to_yaml(entries: &Map<String, Value>, depth: usize) -> String {
    let indent = "  ".repeat(depth);
    let entry = |(key, value): (&String, &Value)| {
        let value = match value {
            Value::Object(inner) if depth < BLOCK_DEPTH_MAX && !inner.is_empty() => {
                format!("\n{}", to_yaml(inner, depth + 1))
            }
            Value::Array(items) if items.iter().any(Value::is_object) => items
                .iter()
                .fold("\n".to_owned(), |text, item| format!("{text}{indent}  - {item}\n")),
            _ => format!(" {value}\n"),
        };
        // Without quotes, YAML 1.1 reads some keys as booleans or numbers.
        let is_plain = !key.starts_with(|first: char| first.is_ascii_digit())
            && !["y", "n", "yes", "no", "on", "off", "true", "false", "null"].contains(&&**key);
        let quote = if is_plain { "" } else { "\"" };
        format!("{indent}{quote}{key}{quote}:{value}")
    };
    entries.iter().map(entry).collect()
}
