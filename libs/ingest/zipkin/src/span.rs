//! A span of Zipkin's API v2, with the names of its JSON.

use std::collections::BTreeMap;

use clew_model::otlp::view::kind;
use serde::{Deserialize, Serialize};

use crate::json::{annotations, micros, non_text, port, tags};

/// The most tags, and the most annotations, that are read of a span. This bounds memory; the
/// distributor's limits are lower.
pub(crate) const PARTS_MAX: usize = 65_536;

/// The kinds in the order of their numbers in protobuf, which start at 1.
pub(crate) const KINDS: [(&str, i32); 4] = [
    ("CLIENT", kind::CLIENT),
    ("SERVER", kind::SERVER),
    ("PRODUCER", kind::PRODUCER),
    ("CONSUMER", kind::CONSUMER),
];

/// IDs are hexadecimal, and times are microseconds, where 0 means unknown.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct ZipkinSpan {
    pub(crate) trace_id: Option<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) parent_id: Option<String>,
    pub(crate) id: Option<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) kind: Option<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) name: Option<String>,
    #[serde(deserialize_with = "micros", skip_serializing_if = "is_default")]
    pub(crate) timestamp: u64,
    #[serde(deserialize_with = "micros", skip_serializing_if = "is_default")]
    pub(crate) duration: u64,
    #[serde(deserialize_with = "non_text", skip_serializing_if = "is_default")]
    pub(crate) local_endpoint: Option<ZipkinEndpoint>,
    #[serde(deserialize_with = "non_text", skip_serializing_if = "is_default")]
    pub(crate) remote_endpoint: Option<ZipkinEndpoint>,
    #[serde(deserialize_with = "annotations", skip_serializing_if = "Vec::is_empty")]
    pub(crate) annotations: Vec<ZipkinAnnotation>,
    #[serde(deserialize_with = "tags", skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) tags: BTreeMap<String, String>,
    #[serde(deserialize_with = "non_text", skip_serializing_if = "is_default")]
    pub(crate) debug: Option<bool>,
    #[serde(deserialize_with = "non_text", skip_serializing_if = "is_default")]
    pub(crate) shared: Option<bool>,
    /// Only spans of API v1 have this.
    #[serde(skip_serializing)]
    pub(crate) binary_annotations: Option<serde::de::IgnoredAny>,
}

impl ZipkinSpan {
    /// The length of its name, tags and annotations.
    pub(crate) fn text_bytes(&self) -> usize {
        let tags = self.tags.iter().map(|(key, value)| key.len() + value.len());
        let annotations = self.annotations.iter().map(|annotation| annotation.value.len());
        self.name.iter().map(String::len).chain(tags).chain(annotations).sum()
    }
}

#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct ZipkinEndpoint {
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) service_name: Option<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) ipv4: Option<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) ipv6: Option<String>,
    #[serde(deserialize_with = "port", skip_serializing_if = "is_default")]
    pub(crate) port: u16,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ZipkinAnnotation {
    #[serde(deserialize_with = "micros")]
    pub(crate) timestamp: u64,
    pub(crate) value: String,
}

pub(crate) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
