//! Jaeger's data model, as all decoders produce it. Strings are bytes: the distributor repairs
//! invalid UTF-8, as it does for OTLP.

use std::borrow::Cow;

use crate::JaegerError;

/// The most tags, logs, log fields and references of one span or process. This only bounds the
/// memory of a decoder; the distributor's limits are lower.
const PARTS_MAX: usize = 1 << 16;

#[derive(Debug, Default)]
pub(crate) struct DecodedProcess<'a> {
    pub(crate) service_name: &'a [u8],
    pub(crate) tags: Vec<DecodedTag<'a>>,
}

#[derive(Debug, Default)]
pub(crate) struct DecodedSpan<'a> {
    pub(crate) trace_id: u128,
    pub(crate) span_id: u64,
    /// Zero if the parent is among the references, or there is none.
    pub(crate) parent_span_id: u64,
    pub(crate) operation_name: &'a [u8],
    pub(crate) references: Vec<DecodedReference>,
    pub(crate) flags: u64,
    pub(crate) start_nanos: i128,
    pub(crate) duration_nanos: i128,
    pub(crate) tags: Vec<DecodedTag<'a>>,
    pub(crate) logs: Vec<DecodedLog<'a>>,
}

#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct DecodedReference {
    pub(crate) ref_type: ReferenceType,
    pub(crate) trace_id: u128,
    pub(crate) span_id: u64,
}

/// How a span relates to the one that it refers to.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum ReferenceType {
    #[default]
    ChildOf,
    FollowsFrom,
}

impl ReferenceType {
    /// Thrift and protobuf use the same numbers.
    pub(crate) const fn from_number(number: u64) -> ReferenceType {
        if number == 0 { ReferenceType::ChildOf } else { ReferenceType::FollowsFrom }
    }
}

#[derive(Debug, Default)]
pub(crate) struct DecodedLog<'a> {
    pub(crate) time_nanos: i128,
    pub(crate) fields: Vec<DecodedTag<'a>>,
}

#[derive(Debug)]
pub(crate) struct DecodedTag<'a> {
    pub(crate) key: &'a [u8],
    pub(crate) value: TagValue<'a>,
}

#[derive(Debug)]
pub(crate) enum TagValue<'a> {
    String(Cow<'a, [u8]>),
    Bool(bool),
    Int(i64),
    Double(f64),
    Binary(Cow<'a, [u8]>),
}

impl TagValue<'_> {
    /// The value for a type that Jaeger does not define. The span is worth more than the tag.
    pub(crate) fn unknown(type_number: impl std::fmt::Display) -> TagValue<'static> {
        TagValue::String(format!("<unknown Jaeger tag type {type_number}>").into_bytes().into())
    }

    pub(crate) fn as_string(&self) -> Option<&[u8]> {
        match self {
            TagValue::String(text) => Some(text),
            _ => None,
        }
    }
}

/// Counts the parts of one span or process.
#[derive(Debug, Default)]
pub(crate) struct PartCounter(usize);

impl PartCounter {
    /// Appends a part to its list, unless there are too many.
    pub(crate) fn push<T>(&mut self, list: &mut Vec<T>, part: T) -> Result<(), JaegerError> {
        self.0 += 1;
        if self.0 > PARTS_MAX {
            return Err(JaegerError::malformed(format_args!(
                "a span or process has more than {PARTS_MAX} tags, logs and references"
            )));
        }
        list.push(part);
        Ok(())
    }
}
