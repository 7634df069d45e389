//! An error as its group shows it.

use super::fingerprint::ErrorFingerprint;
use super::stack::{ApplicationStack, innermost_exception};
use super::template::{MessageTemplate, truncate_name};
use super::terms::repeats_status;
use super::{ErrorField, ErrorRole, SpanError, code_text};
use crate::otlp::AnyValueView;
use crate::semconv::{CountingRules, FAILURE_RULE};

/// Only the start of a longer message is kept.
const MESSAGE_CHARS_MAX: usize = 1_000;

/// The attributes with the class of the code that a span is about.
const CODE_ATTRIBUTES: &[&str] = &["code.namespace", "code.function.name"];

/// Where the description of an error comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ErrorSource {
    /// The span has at most a status code.
    Status,
    /// A log record without an exception.
    LoggedMessage,
    /// The span has a type or a message, but no exception event.
    Attributes,
    LoggedException,
    Exception,
}

/// The value from which the type of an error was read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StoredErrorType {
    Text(String),
    Number(i64),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ErrorDescription {
    /// Such as `TypeError`, `HTTP 429` or `UNAVAILABLE`.
    pub error_type: Option<String>,
    /// As it was sent, up to 1,000 characters.
    pub message: String,
    /// The [template](super::message_template) of the message.
    pub template: String,
    /// The top frames of the application as the fingerprint has them, the innermost first.
    pub frames: Vec<String>,
    /// The same frames with their files and lines, for people.
    pub locations: Vec<String>,
    pub fingerprint: ErrorFingerprint,
    pub source: ErrorSource,
    /// Whether a failure rule says that it is a failure.
    pub has_failure_rule: bool,
    /// Where the type was found, and in which form.
    pub type_field: Option<(ErrorField, StoredErrorType)>,
    pub message_field: Option<ErrorField>,
    pub stack_field: Option<ErrorField>,
}

impl<'a> SpanError<'a> {
    pub fn describe(&self) -> ErrorDescription {
        self.describe_by(CountingRules::LATEST)
    }

    /// The type and the message of the innermost exception that this one wraps.
    pub fn root_cause(&self) -> Option<(&'a str, &'a str)> {
        innermost_exception(self.stacktrace()?.1)
    }

    pub(super) fn describe_by(&self, rules: CountingRules) -> ErrorDescription {
        let type_value = self.error_type();
        let error_type = type_value.as_ref().map(|value| truncate_name(&value.text));
        let (message, stacktrace) = (self.message(), self.stacktrace());
        let text = message.as_ref().map_or("", |message| &message.text);
        let template = MessageTemplate::new(text);
        // Without a field for the stack, programs append it to the message.
        let (stack_field, stack) = match stacktrace {
            Some((field, stack)) => (Some(field), stack),
            None => (message.as_ref().map(|message| message.field), text),
        };
        let stack = ApplicationStack::parse(stack, self.span.first_string(CODE_ATTRIBUTES), rules);
        let end =
            (text.len() > MESSAGE_CHARS_MAX).then(|| text.char_indices().nth(MESSAGE_CHARS_MAX));
        let has_message = || {
            message.is_some()
                && !self.http_code().is_some_and(|code| repeats_status(text, &code.text))
        };
        ErrorDescription {
            fingerprint: ErrorFingerprint::new(
                error_type.as_deref().unwrap_or_default(),
                &template,
                &stack,
            ),
            source: match (self.event.severity(), self.event_has_exception) {
                (Some(_), true) => ErrorSource::LoggedException,
                (Some(_), false) => ErrorSource::LoggedMessage,
                (None, true) => ErrorSource::Exception,
                _ if stacktrace.is_some() => ErrorSource::Exception,
                _ if has_message() || self.exception().is_some() => ErrorSource::Attributes,
                _ => ErrorSource::Status,
            },
            error_type,
            message: end.flatten().map_or(text, |(end, _)| &text[..end]).to_owned(),
            template: template.text,
            frames: stack.frames,
            locations: stack.locations,
            has_failure_rule: self.span.get(FAILURE_RULE).is_some(),
            type_field: type_value.and_then(|value| match value.stored {
                AnyValueView::String(text) => {
                    Some((value.field, StoredErrorType::Text(truncate_name(text))))
                }
                number => {
                    Some((value.field, StoredErrorType::Number(code_text(number)?.parse().ok()?)))
                }
            }),
            message_field: message.as_ref().map(|message| message.field),
            stack_field,
        }
    }

    fn stacktrace(&self) -> Option<(ErrorField, &'a str)> {
        self.values(ErrorRole::Stacktrace).find_map(|value| match value.stored {
            AnyValueView::String(stack) => Some((value.field, stack)),
            _ => None,
        })
    }
}
