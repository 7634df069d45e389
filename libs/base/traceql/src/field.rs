//! Fields of spans: attributes and intrinsics, and how they are spelled.

use std::fmt::{self, Display, Write};
use std::sync::Arc;

use smallvec::SmallVec;

use crate::function::FieldFunction;

/// The name that stands for all attributes of a scope, as in `span.*`.
pub const WILDCARD: &str = "*";

/// The word before the name of a [`FieldRef::AnySpan`].
pub(crate) const ANY_SPAN: &str = "any";

/// The scope of an attribute; unscoped names are expanded into `Span` or `Resource`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum AttributeScope {
    /// `span.`
    Span,
    /// `resource.`
    Resource,
    /// `event.`
    Event,
    /// `link.`
    Link,
    /// `instrumentation.`
    Instrumentation,
}

/// A field that is not an attribute.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Intrinsic {
    /// `span:duration`
    Duration,
    /// `span:name`
    Name,
    /// `span:status`
    Status,
    /// `span:statusMessage`
    StatusMessage,
    /// `span:kind`
    Kind,
    /// `span:id`
    SpanId,
    /// `span:parentID`
    ParentId,
    /// `span:childCount`
    ChildCount,
    /// `trace:duration`
    TraceDuration,
    /// `trace:rootName`
    RootName,
    /// `trace:rootService`
    RootService,
    /// `trace:id`
    TraceId,
    /// `event:name`
    EventName,
    /// `event:timeSinceStart`
    EventTimeSinceStart,
    /// `link:traceID`
    LinkTraceId,
    /// `link:spanID`
    LinkSpanId,
    /// `instrumentation:name`
    InstrumentationName,
    /// `instrumentation:version`
    InstrumentationVersion,
    /// `nestedSetLeft`
    NestedSetLeft,
    /// `nestedSetRight`
    NestedSetRight,
    /// `nestedSetParent`
    NestedSetParent,
}

/// An intrinsic, or an attribute with a resolved scope.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum ScopedField {
    Attribute(AttributeScope, Arc<str>),
    Intrinsic(Intrinsic),
}

/// The static type of an expression.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ValueType {
    /// An attribute: any type.
    Any,
    /// The literal nil.
    Nil,
    /// An integer, a float or a duration.
    Number,
    String,
    Bool,
    /// A status word.
    Status,
    /// A kind word.
    Kind,
}

impl ValueType {
    /// The name in error messages.
    pub const fn as_str(self) -> &'static str {
        match self {
            ValueType::Any => "attribute",
            ValueType::Nil => "nil",
            ValueType::Number => "number",
            ValueType::String => "string",
            ValueType::Bool => "boolean",
            ValueType::Status => "status",
            ValueType::Kind => "kind",
        }
    }
}

impl AttributeScope {
    /// Every scope.
    pub const ALL: [AttributeScope; 5] = [
        AttributeScope::Span,
        AttributeScope::Resource,
        AttributeScope::Event,
        AttributeScope::Link,
        AttributeScope::Instrumentation,
    ];

    /// The word before the dot.
    pub const fn as_str(self) -> &'static str {
        match self {
            AttributeScope::Span => "span",
            AttributeScope::Resource => "resource",
            AttributeScope::Event => "event",
            AttributeScope::Link => "link",
            AttributeScope::Instrumentation => "instrumentation",
        }
    }

    /// The scopes to look in: the given one, or else the span and then its resource.
    pub fn expand(scope: Option<AttributeScope>) -> impl Iterator<Item = AttributeScope> {
        let fallback = scope.is_none().then_some(AttributeScope::Resource);
        std::iter::once(scope.unwrap_or(AttributeScope::Span)).chain(fallback)
    }

    pub fn from_word(word: &str) -> Option<AttributeScope> {
        Self::ALL.into_iter().find(|scope| scope.as_str() == word)
    }
}

/// One intrinsic: its scoped spelling, its short spelling, its type.
struct IntrinsicSpelling {
    intrinsic: Intrinsic,
    scoped: &'static str,
    short: &'static str,
    value: ValueType,
}

const fn spelling(
    intrinsic: Intrinsic,
    scoped: &'static str,
    short: &'static str,
    value: ValueType,
) -> IntrinsicSpelling {
    IntrinsicSpelling { intrinsic, scoped, short, value }
}

/// An empty spelling means there is none.
const SPELLINGS: [IntrinsicSpelling; 21] = [
    spelling(Intrinsic::Duration, "span:duration", "duration", ValueType::Number),
    spelling(Intrinsic::Name, "span:name", "name", ValueType::String),
    spelling(Intrinsic::Status, "span:status", "status", ValueType::Status),
    spelling(Intrinsic::StatusMessage, "span:statusMessage", "statusMessage", ValueType::String),
    spelling(Intrinsic::Kind, "span:kind", "kind", ValueType::Kind),
    spelling(Intrinsic::SpanId, "span:id", "", ValueType::String),
    spelling(Intrinsic::ParentId, "span:parentID", "", ValueType::String),
    spelling(Intrinsic::ChildCount, "span:childCount", "", ValueType::Number),
    spelling(Intrinsic::TraceDuration, "trace:duration", "traceDuration", ValueType::Number),
    spelling(Intrinsic::RootName, "trace:rootName", "rootName", ValueType::String),
    spelling(Intrinsic::RootService, "trace:rootService", "rootServiceName", ValueType::String),
    spelling(Intrinsic::TraceId, "trace:id", "", ValueType::String),
    spelling(Intrinsic::EventName, "event:name", "", ValueType::String),
    spelling(Intrinsic::EventTimeSinceStart, "event:timeSinceStart", "", ValueType::Number),
    spelling(Intrinsic::LinkTraceId, "link:traceID", "", ValueType::String),
    spelling(Intrinsic::LinkSpanId, "link:spanID", "", ValueType::String),
    spelling(Intrinsic::InstrumentationName, "instrumentation:name", "", ValueType::String),
    spelling(Intrinsic::InstrumentationVersion, "instrumentation:version", "", ValueType::String),
    spelling(Intrinsic::NestedSetLeft, "", "nestedSetLeft", ValueType::Number),
    spelling(Intrinsic::NestedSetRight, "", "nestedSetRight", ValueType::Number),
    spelling(Intrinsic::NestedSetParent, "", "nestedSetParent", ValueType::Number),
];

impl Intrinsic {
    /// Every intrinsic.
    pub fn all() -> impl Iterator<Item = Intrinsic> {
        SPELLINGS.iter().map(|row| row.intrinsic)
    }

    /// The spelling with a scope, such as `span:name`, if it has one.
    pub fn scoped_name(self) -> Option<&'static str> {
        self.row().map(|row| row.scoped).filter(|name| !name.is_empty())
    }

    /// The spelling without a scope, such as `name`, if it has one.
    pub fn short_name(self) -> Option<&'static str> {
        self.row().map(|row| row.short).filter(|name| !name.is_empty())
    }

    /// The intrinsic of that scoped spelling.
    pub fn from_scoped(text: &str) -> Option<Intrinsic> {
        Self::all().find(|intrinsic| intrinsic.scoped_name() == Some(text))
    }

    /// The intrinsic of that short spelling.
    pub fn from_short(text: &str) -> Option<Intrinsic> {
        Self::all().find(|intrinsic| intrinsic.short_name() == Some(text))
    }

    /// The type of its values.
    pub fn value_type(self) -> ValueType {
        self.row().map_or(ValueType::Any, |row| row.value)
    }

    /// Whether the value depends on the whole trace, so that it cannot be computed from a fragment.
    pub const fn is_trace_level(self) -> bool {
        matches!(
            self,
            Intrinsic::TraceDuration
                | Intrinsic::RootName
                | Intrinsic::RootService
                | Intrinsic::ChildCount
                | Intrinsic::NestedSetLeft
                | Intrinsic::NestedSetRight
                | Intrinsic::NestedSetParent
        )
    }

    /// For an identifier, its length in hex digits: literals compared with it are padded to that.
    pub const fn hex_digits(self) -> Option<usize> {
        match self {
            Intrinsic::TraceId | Intrinsic::LinkTraceId => Some(32),
            Intrinsic::SpanId | Intrinsic::ParentId | Intrinsic::LinkSpanId => Some(16),
            _ => None,
        }
    }

    fn row(self) -> Option<&'static IntrinsicSpelling> {
        SPELLINGS.iter().find(|row| row.intrinsic == self)
    }
}

impl ScopedField {
    /// Whether a span has one value per event.
    pub const fn is_event(&self) -> bool {
        matches!(
            self,
            ScopedField::Attribute(AttributeScope::Event, _)
                | ScopedField::Intrinsic(Intrinsic::EventName | Intrinsic::EventTimeSinceStart)
        )
    }

    /// Whether a span has one value per link.
    pub const fn is_link(&self) -> bool {
        matches!(
            self,
            ScopedField::Attribute(AttributeScope::Link, _)
                | ScopedField::Intrinsic(Intrinsic::LinkTraceId | Intrinsic::LinkSpanId)
        )
    }
}

/// A field of a call to a language model. Of the spans that report one call, only one has these.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ModelCallField {
    InputTokens,
    OutputTokens,
    Tokens,
    Cost,
    Model,
}

impl ModelCallField {
    pub const ALL: [ModelCallField; 5] =
        [Self::InputTokens, Self::OutputTokens, Self::Tokens, Self::Cost, Self::Model];

    pub const fn as_str(self) -> &'static str {
        match self {
            ModelCallField::InputTokens => "genai:inputTokens",
            ModelCallField::OutputTokens => "genai:outputTokens",
            ModelCallField::Tokens => "genai:tokens",
            ModelCallField::Cost => "genai:cost",
            ModelCallField::Model => "genai:model",
        }
    }
}

/// A field as the query names it.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum FieldRef {
    Attribute {
        /// Of the parent span (`parent.`).
        parent: bool,
        /// The scope written, if any.
        scope: Option<AttributeScope>,
        /// The name without scope and quotes.
        name: Arc<str>,
    },
    Intrinsic {
        intrinsic: Intrinsic,
        /// Written without its scope, as in `name`.
        short: bool,
    },
    /// `any.name`: an attribute of any span of the trace, or of its resource.
    AnySpan(Arc<str>),
    /// The word `parent` alone.
    Parent,
    /// `json(field, "path")` or `pattern(field)`.
    Function(Arc<FieldFunction>),
    ModelCall(ModelCallField),
}

impl FieldRef {
    /// An attribute of the span itself; no scope means span, then resource.
    pub fn attribute(scope: Option<AttributeScope>, name: &str) -> FieldRef {
        FieldRef::Attribute { parent: false, scope, name: Arc::from(name) }
    }

    /// An intrinsic, in its short spelling if it has one.
    pub fn intrinsic(intrinsic: Intrinsic) -> FieldRef {
        FieldRef::Intrinsic { intrinsic, short: intrinsic.short_name().is_some() }
    }

    /// The scoped fields to try, in order: span and resource for an unscoped attribute, and none
    /// for fields of other spans. A function has the fields of its argument.
    pub fn fields(&self) -> SmallVec<ScopedField, 2> {
        match self {
            FieldRef::Attribute { parent: true, .. }
            | FieldRef::AnySpan(_)
            | FieldRef::Parent
            | FieldRef::ModelCall(_) => SmallVec::new(),
            FieldRef::Function(_) => self.innermost().fields(),
            FieldRef::Attribute { scope, name, .. } => AttributeScope::expand(*scope)
                .map(|scope| ScopedField::Attribute(scope, Arc::clone(name)))
                .collect(),
            FieldRef::Intrinsic { intrinsic, .. } => [ScopedField::Intrinsic(*intrinsic)].into(),
        }
    }

    /// The key under which a search response shows the value: an attribute's name without scope, an
    /// intrinsic's shortest spelling.
    pub fn key(&self) -> &str {
        match self {
            FieldRef::Attribute { name, .. } | FieldRef::AnySpan(name) => name,
            FieldRef::Intrinsic { intrinsic, .. } => {
                intrinsic.short_name().or_else(|| intrinsic.scoped_name()).unwrap_or_default()
            }
            FieldRef::Parent => "parent",
            FieldRef::Function(function) => &function.text,
            FieldRef::ModelCall(field) => field.as_str(),
        }
    }

    /// The static type of the field.
    pub fn value_type(&self) -> ValueType {
        match self {
            FieldRef::Intrinsic { intrinsic, .. } => intrinsic.value_type(),
            FieldRef::ModelCall(ModelCallField::Model) => ValueType::String,
            FieldRef::ModelCall(_) => ValueType::Number,
            FieldRef::Function(function) if !function.is_json() => self.innermost().value_type(),
            _ => ValueType::Any,
        }
    }

    pub fn is_any_span(&self) -> bool {
        matches!(self.innermost(), FieldRef::AnySpan(_))
    }

    /// Whether its values are computed, and not stored.
    pub const fn is_computed(&self) -> bool {
        matches!(self, FieldRef::Function(_) | FieldRef::ModelCall(_))
    }

    /// Whether the field is of the parent span.
    pub fn is_parent(&self) -> bool {
        matches!(self.innermost(), FieldRef::Parent | FieldRef::Attribute { parent: true, .. })
    }

    /// Whether its value depends on other spans of the trace.
    pub fn is_trace_level(&self) -> bool {
        match self {
            FieldRef::Intrinsic { intrinsic, .. } => intrinsic.is_trace_level(),
            FieldRef::Attribute { parent, .. } => *parent,
            FieldRef::Function(_) => self.innermost().is_trace_level(),
            FieldRef::AnySpan(_) | FieldRef::Parent | FieldRef::ModelCall(_) => true,
        }
    }
}

/// Characters that end an unquoted attribute name.
pub(crate) fn ends_name(character: char) -> bool {
    character.is_whitespace()
        || matches!(
            character,
            '{' | '}' | '(' | ')' | '=' | '~' | '!' | '<' | '>' | '&' | '|' | '^' | ','
        )
}

/// Prints the field so that it parses to the same field.
impl Display for FieldRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            FieldRef::Parent | FieldRef::Function(_) | FieldRef::ModelCall(_) => {
                f.write_str(self.key())
            }
            FieldRef::AnySpan(name) => {
                write!(f, "{ANY_SPAN}.")?;
                write_name(f, name, false)
            }
            FieldRef::Intrinsic { intrinsic, short } => {
                let spelled = if *short { intrinsic.short_name() } else { intrinsic.scoped_name() };
                f.write_str(spelled.unwrap_or_else(|| self.key()))
            }
            FieldRef::Attribute { parent, scope, name } => {
                if *parent {
                    f.write_str("parent")?;
                }
                if let Some(scope) = scope {
                    write!(f, "{}{}", if *parent { "." } else { "" }, scope.as_str())?;
                }
                f.write_char('.')?;
                write_name(f, name, *parent && scope.is_none())
            }
        }
    }
}

/// Quotes a name that the lexer would cut, or read as something else.
fn write_name(f: &mut fmt::Formatter<'_>, name: &str, after_parent: bool) -> fmt::Result {
    let cut = name.chars().any(|c| ends_name(c) || c == '"' || c == '\\');
    let number = name.starts_with(|c: char| c.is_ascii_digit());
    let scope = after_parent && (name.starts_with("span.") || name.starts_with("resource."));
    if !(cut || number || scope || name.is_empty()) {
        return f.write_str(name);
    }
    f.write_char('"')?;
    for character in name.chars() {
        if matches!(character, '"' | '\\') {
            f.write_char('\\')?;
        }
        f.write_char(character)?;
    }
    f.write_char('"')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_intrinsic_has_one_row_and_its_spellings_lead_back() {
        for intrinsic in Intrinsic::all() {
            assert_eq!(SPELLINGS.iter().filter(|row| row.intrinsic == intrinsic).count(), 1);
            assert!(intrinsic.scoped_name().is_some() || intrinsic.short_name().is_some());
            if let Some(name) = intrinsic.scoped_name() {
                assert_eq!(Intrinsic::from_scoped(name), Some(intrinsic));
            }
            if let Some(name) = intrinsic.short_name() {
                assert_eq!(Intrinsic::from_short(name), Some(intrinsic));
            }
            assert_ne!(intrinsic.value_type(), ValueType::Any);
        }
        assert_eq!(Intrinsic::from_scoped("trace:name"), None);
        assert_eq!(Intrinsic::from_short(""), None);
    }

    #[test]
    fn names_are_quoted_only_where_needed() {
        let printed = |scope, name| FieldRef::attribute(scope, name).to_string();
        assert_eq!(printed(None, "a.b-c"), ".a.b-c");
        assert_eq!(printed(Some(AttributeScope::Span), "a b"), "span.\"a b\"");
        assert_eq!(printed(None, "1a"), ".\"1a\"");
        assert_eq!(printed(None, "q\"\\"), ".\"q\\\"\\\\\"");
        assert_eq!(FieldRef::intrinsic(Intrinsic::RootService).to_string(), "rootServiceName");
        assert_eq!(FieldRef::intrinsic(Intrinsic::SpanId).to_string(), "span:id");
    }
}
