//! The log records of a trace as one list, from the events that they have become.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use clew_model::logs::{
    DEFAULT_EVENT_NAME, EVENT_NAME_ATTRIBUTES, LEVEL, LOGGER, MESSAGE, SEQUENCE, SERVICE,
    SEVERITY_NUMBER, render_template,
};
use clew_model::otlp::plain_json::{format_attributes, format_value};
use clew_model::otlp::{AnyValueView, EventView, SpanView};
use clew_model::semconv::ErrorRole;
use clew_model::text::shorten;
use clew_model::wire::WireError;
use clew_model::{SpanId, Trace};

/// Longer texts are cut. The event has them in full.
const MESSAGE_CHARS_MAX: usize = 2_000;
const NAME_CHARS_MAX: usize = 200;

/// A log record of a trace. Its texts are only built when they are asked for.
#[derive(Debug, Clone)]
pub struct LoggedEvent<'a> {
    /// The span that shows it.
    pub span: SpanId,
    /// As OTLP numbers it, or 0.
    pub severity: i32,
    span_service: &'a str,
    event: EventView<'a>,
}

/// The records of a trace, or of some of its spans, in the order of time.
///
/// # Errors
/// [`WireError`] if the bytes of a span are damaged.
pub fn list_logs<'a>(
    trace: &'a Trace,
    spans: Option<&[SpanId]>,
) -> Result<Vec<LoggedEvent<'a>>, WireError> {
    let spans: Option<HashSet<&SpanId>> = spans.map(HashSet::from_iter);
    let (mut logs, mut services) = (Vec::new(), HashMap::new());
    for record in &trace.spans {
        let view = SpanView::parse(&record.bytes)?;
        let is_wanted = |id: &SpanId| spans.as_ref().is_none_or(|spans| spans.contains(id));
        let Some(span) = view.span().filter(is_wanted) else { continue };
        for event in view.events() {
            let event = event?;
            let Some(severity) = log_severity(&event) else { continue };
            let span_service = *services
                .entry(Arc::as_ptr(&record.resource))
                .or_insert_with(|| record.resource.service_name().unwrap_or_default());
            logs.push(LoggedEvent { span, severity, span_service, event });
        }
    }
    logs.sort_by_cached_key(|log| (log.time(), log.sequence()));
    Ok(logs)
}

/// `None` unless the event is a log record.
pub(super) fn log_severity(event: &EventView<'_>) -> Option<i32> {
    let AnyValueView::Int(number) = attribute(event, SEVERITY_NUMBER)? else { return None };
    Some(i32::try_from(number).unwrap_or(0).max(0))
}

fn attribute<'a>(event: &EventView<'a>, name: &str) -> Option<AnyValueView<'a>> {
    event.attributes().map_while(Result::ok).find(|pair| pair.key == name).map(|pair| pair.value)
}

impl LoggedEvent<'_> {
    /// In nanoseconds since the epoch.
    pub const fn time(&self) -> u64 {
        self.event.time_unix_nanos
    }

    fn sequence(&self) -> i64 {
        match attribute(&self.event, SEQUENCE) {
            Some(AnyValueView::Int(sequence)) => sequence,
            _ => 0,
        }
    }

    pub fn service(&self) -> String {
        self.text(SERVICE, NAME_CHARS_MAX)
            .unwrap_or_else(|| shorten(self.span_service, NAME_CHARS_MAX))
    }

    pub fn level(&self) -> Option<String> {
        self.text(LEVEL, NAME_CHARS_MAX)
    }

    pub fn logger(&self) -> Option<String> {
        self.text(LOGGER, NAME_CHARS_MAX)
    }

    /// The body, with the values of its placeholders. Without one, it is the name of the event, or
    /// else the fields that were logged.
    pub fn message(&self) -> String {
        let Some(body) = self.text(MESSAGE, MESSAGE_CHARS_MAX) else {
            return self.name().or_else(|| self.own_fields()).unwrap_or_default();
        };
        let is_text = matches!(attribute(&self.event, MESSAGE), Some(AnyValueView::String(_)));
        if !is_text {
            return self.name().map(|name| format!("{name} {body}")).unwrap_or(body);
        }
        let value_of = |name: &str| {
            attribute(&self.event, name)
                .map(|_| self.text(name, MESSAGE_CHARS_MAX).unwrap_or_default())
        };
        let rendered = render_template(&body, value_of, 4 * MESSAGE_CHARS_MAX);
        rendered.map_or(body, |message| shorten(&message, MESSAGE_CHARS_MAX))
    }

    fn name(&self) -> Option<String> {
        let own = Some(self.event.name).filter(|name| *name != DEFAULT_EVENT_NAME);
        own.map(|name| shorten(name, NAME_CHARS_MAX))
            .or_else(|| EVENT_NAME_ATTRIBUTES.iter().find_map(|key| self.text(key, NAME_CHARS_MAX)))
    }

    fn own_fields(&self) -> Option<String> {
        let is_own = |key: &str| key != LEVEL && key != MESSAGE && !key.starts_with("log.");
        let own =
            self.event.attributes().filter(|pair| pair.as_ref().is_ok_and(|pair| is_own(pair.key)));
        let fields = format_attributes(own).ok().filter(|fields| fields != "{}")?;
        Some(shorten(&fields, MESSAGE_CHARS_MAX))
    }

    /// The type and the message of its exception.
    pub fn exception(&self) -> Option<String> {
        let part =
            |role: ErrorRole| role.attributes().find_map(|name| self.text(name, MESSAGE_CHARS_MAX));
        let parts =
            Vec::from_iter([ErrorRole::Type, ErrorRole::Message].into_iter().filter_map(part));
        (!parts.is_empty()).then(|| parts.join(": "))
    }

    fn text(&self, name: &str, chars_max: usize) -> Option<String> {
        match attribute(&self.event, name)? {
            AnyValueView::Empty | AnyValueView::String("") => None,
            AnyValueView::String(text) => Some(shorten(text, chars_max)),
            other => Some(shorten(&format_value(other).ok()?, chars_max)),
        }
    }
}
