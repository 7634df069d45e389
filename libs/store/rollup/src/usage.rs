//! The series that say what services have sent (docs/design/usage.md).

use clew_model::logs::{LEVEL, LOGGER, SEVERITY_NUMBER};
use clew_model::otlp::view::messages;
use clew_model::translated::logs::SEVERITY_TEXT;
use clew_model::wire::{ProtobufReader, bytes_field_len};

use crate::histogram::DurationHistogram;
use crate::stats::SeriesStats;

/// What a series of usage counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum UsageItem {
    /// Spans, with the bytes around them: resources, scopes and lengths. Operations have their own.
    SpanEnvelopes,
    /// Log records, with their bytes and those around them.
    Logs,
    /// The spans and records whose attributes are counted under this service, with all their bytes.
    /// The attributes of the others are counted under [`OVERFLOW_NAME`](crate::OVERFLOW_NAME).
    Itemized,
    /// An estimate of the occurrences of an attribute, and of their bytes.
    Attribute(AttributeOwner),
    /// Log records without a trace ID or below the minimum severity, which were not stored.
    FilteredLogs,
}

impl UsageItem {
    /// In the order of their numbers in storage and messages.
    pub(crate) const ALL: [UsageItem; 9] = [
        UsageItem::SpanEnvelopes,
        UsageItem::Logs,
        UsageItem::Itemized,
        UsageItem::Attribute(AttributeOwner::Resource),
        UsageItem::Attribute(AttributeOwner::Span),
        UsageItem::Attribute(AttributeOwner::Event),
        UsageItem::Attribute(AttributeOwner::Link),
        UsageItem::Attribute(AttributeOwner::Log),
        UsageItem::FilteredLogs,
    ];

    pub(crate) const fn number(self) -> u64 {
        match self {
            UsageItem::SpanEnvelopes => 0,
            UsageItem::Logs => 1,
            UsageItem::Itemized => 2,
            UsageItem::Attribute(owner) => 3 + owner as u64,
            UsageItem::FilteredLogs => 8,
        }
    }
}

/// A message of OTLP that has attributes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum AttributeOwner {
    Resource,
    Span,
    Event,
    Link,
    /// A log record, in the form of an event.
    Log,
}

impl AttributeOwner {
    pub const fn as_str(self) -> &'static str {
        match self {
            AttributeOwner::Resource => "resource",
            AttributeOwner::Span => "span",
            AttributeOwner::Event => "event",
            AttributeOwner::Link => "link",
            AttributeOwner::Log => "log",
        }
    }

    /// Whether senders write such an attribute. Clew makes some from the fields of a log record.
    pub fn is_sent(self, key: &[u8]) -> bool {
        let derived = [LEVEL, LOGGER, SEVERITY_NUMBER, SEVERITY_TEXT];
        self != AttributeOwner::Log || !derived.iter().any(|name| name.as_bytes() == key)
    }

    /// Visits the key and the encoded size of each attribute in such a message, and in its events and
    /// links. It stops where the message is damaged.
    pub fn visit_sizes<'a>(
        self,
        message: &'a [u8],
        visit: &mut impl FnMut(AttributeOwner, &'a [u8], usize),
    ) {
        use AttributeOwner::{Event, Link, Log, Resource, Span};
        let key = |pair| messages(pair, 1).next().and_then(Result::ok).unwrap_or_default();
        let is_logged = |event| {
            let mut pairs = messages(event, 3).map_while(Result::ok);
            pairs.any(|pair| key(pair) == SEVERITY_NUMBER.as_bytes())
        };
        for field in ProtobufReader::new(message).map_while(Result::ok) {
            let Ok(content) = field.bytes() else { continue };
            match (self, field.number) {
                (Span, 11) if is_logged(content) => Log.visit_sizes(content, visit),
                (Span, 11) => Event.visit_sizes(content, visit),
                (Span, 13) => Link.visit_sizes(content, visit),
                (Resource, 1) | (Span, 9) | (Event | Log, 3) | (Link, 4) => {
                    let key = key(content);
                    if self.is_sent(key) {
                        visit(self, key, bytes_field_len(field.number, content.len()));
                    }
                }
                _ => {}
            }
        }
    }
}

impl SeriesStats {
    /// Adds to the stats of usage, which has no durations.
    pub fn add_usage(&mut self, count: u64, bytes: u64) {
        self.count = self.count.saturating_add(count);
        self.bytes = self.bytes.saturating_add(bytes);
        self.durations = DurationHistogram::count_only(self.count);
    }
}
