//! The functions that make a field of what is inside another: `json` and `pattern`.

use std::sync::Arc;

use clew_model::json_path::JsonPath;
use clew_model::otlp::AnyValueView;

use crate::field::FieldRef;
use crate::literals::text_pattern;
use crate::value::Static;

/// A function with its arguments.
#[derive(Debug, PartialEq, Eq, Hash)]
pub struct FieldFunction {
    argument: FieldRef,
    /// `None` for `pattern`.
    path: Option<JsonPath>,
    /// As a query has it. This is also its name in results.
    pub(crate) text: String,
}

impl FieldRef {
    /// `json(self, path)`
    #[must_use]
    pub fn json(self, path: &str) -> FieldRef {
        let (text, path) = (format!("json({self}, {})", Static::string(path)), JsonPath::new(path));
        FieldRef::Function(Arc::new(FieldFunction { argument: self, path: Some(path), text }))
    }

    /// `pattern(self)`
    #[must_use]
    pub fn pattern(self) -> FieldRef {
        let text = format!("pattern({self})");
        FieldRef::Function(Arc::new(FieldFunction { argument: self, path: None, text }))
    }

    /// The field without the functions around it.
    pub fn innermost(&self) -> &FieldRef {
        match self {
            FieldRef::Function(function) => function.argument.innermost(),
            field => field,
        }
    }

    /// The same functions of another innermost field.
    #[must_use]
    pub fn with_innermost(&self, field: FieldRef) -> FieldRef {
        let FieldRef::Function(function) = self else { return field };
        let argument = function.argument.with_innermost(field);
        match &function.path {
            Some(path) => argument.json(path.as_str()),
            None => argument.pattern(),
        }
    }

    /// The value of the field, given that of the [innermost](Self::innermost) one.
    pub fn apply_functions(&self, value: Static) -> Static {
        let FieldRef::Function(function) = self else { return value };
        let mut found = Vec::new();
        function.apply(&function.argument.apply_functions(value), &mut found);
        if found.len() > 1 { Static::Array(found) } else { found.pop().unwrap_or(Static::Nil) }
    }
}

impl FieldFunction {
    pub(crate) const fn is_json(&self) -> bool {
        self.path.is_some()
    }

    fn apply(&self, value: &Static, found: &mut Vec<Static>) {
        match (value, &self.path) {
            (Static::Array(elements), _) => elements.iter().for_each(|of| self.apply(of, found)),
            (Static::String(text), None) => found.push(Static::string(&text_pattern(text))),
            (Static::String(text), Some(path)) => path.select(text, &mut |value| {
                found.extend(Static::from_scalar(&value));
            }),
            (Static::Nil, _) | (_, Some(_)) => {}
            (other, None) => found.push(other.clone()),
        }
    }
}

impl Static {
    /// The value of an attribute, if it is a text, a number or a boolean.
    pub fn from_scalar(value: &AnyValueView<'_>) -> Option<Static> {
        match *value {
            AnyValueView::String(text) => Some(Static::string(text)),
            AnyValueView::Bool(truth) => Some(Static::Bool(truth)),
            AnyValueView::Int(number) => Some(Static::Int(number)),
            AnyValueView::Double(number) => Some(Static::Float(number)),
            _ => None,
        }
    }
}
