//! What several responses have in common.

use serde::{Deserialize, Serialize};

use crate::{Double, Int64};

/// What commands and tools say about a response that is `estimated`.
pub const ESTIMATE_NOTE: &str = "The figures are estimates: only a sample of the spans was kept, and each counts with its weight.";

/// The fields with which a response says that it is incomplete.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct PartialNotice {
    /// Only in incomplete responses.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<PartialStatus>,
    /// What is missing or estimated, and why.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
}

impl PartialNotice {
    /// `missing` is `None` for a complete response.
    pub fn new(missing: Option<String>) -> PartialNotice {
        PartialNotice {
            status: missing.is_some().then_some(PartialStatus::Partial),
            message: missing,
        }
    }

    /// What a complete response says about its figures.
    pub fn warning(&self) -> Option<&str> {
        self.message.as_deref().filter(|_| self.status.is_none())
    }

    /// What is missing, unless the response is complete.
    pub fn missing(&self) -> Option<&str> {
        self.status.map(|_| self.message.as_deref().unwrap_or_default())
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "UPPERCASE")]
pub enum PartialStatus {
    Partial,
}

/// The IDs of a span, in hexadecimal. Leading zeros of the trace ID may be missing.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct SpanReference {
    pub trace_id: String,
    pub span_id: String,
}

/// An attribute of OTLP.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct KeyValue {
    pub key: String,
    #[serde(default)]
    pub value: AnyValue,
}

/// A value of OTLP. At most one of the properties is set.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
#[serde(rename_all = "camelCase")]
pub struct AnyValue {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub string_value: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bool_value: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub int_value: Option<Int64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub double_value: Option<Double>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(extend("contentEncoding" = "base64")))]
    pub bytes_value: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub array_value: Option<ArrayValue>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kvlist_value: Option<KeyValueList>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct ArrayValue {
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub values: Vec<AnyValue>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct KeyValueList {
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub values: Vec<KeyValue>,
}
