//! Unknown fields in messages that were expected to have spans.
//!
//! OTLP asks receivers to ignore unknown fields. If a message has such fields and no spans, the
//! sender most likely put its spans into them, and has to learn that they are not stored.

use std::fmt::Display;

use super::Signal;

/// The maximum number of fields in a warning.
const FIELDS_MAX: usize = 4;

/// The first unknown fields of messages without spans.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct IgnoredFields(Vec<String>);

impl IgnoredFields {
    pub(crate) fn add(&mut self, message: &str, field: impl Display) {
        if self.0.len() < FIELDS_MAX {
            let field = format!("{field} in {message}");
            if !self.0.contains(&field) {
                self.0.push(field);
            }
        }
    }

    /// Adds the fields that another step has ignored.
    pub fn merge(&mut self, other: IgnoredFields) {
        self.0.extend(other.0);
        self.0.truncate(FIELDS_MAX);
    }

    /// The warning for `partial_success`, if any fields were ignored.
    pub fn warning(&self, signal: Signal) -> Option<String> {
        let place = match signal {
            Signal::Traces => "spans in resourceSpans[].scopeSpans[].spans[]",
            Signal::Logs => "records in resourceLogs[].scopeLogs[].logRecords[]",
        };
        (!self.0.is_empty()).then(|| {
            format!(
                "unknown fields were ignored, and nothing in them is stored: {}. OTLP has its {place}",
                self.0.join(", ")
            )
        })
    }
}
