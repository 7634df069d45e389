//! Reads what spans say in OpenTelemetry's semantic conventions: their service, environment,
//! version, route, peer, queue and error.
//!
//! Each concept has a table of attribute names, current and older ones, in the order of their
//! priority. Rollups, error groups, diagnoses, outlines and generated TraceQL all follow these
//! tables, so a further name is one more line.

mod address;
mod error;
mod failure_rule;
pub mod genai;
mod peer;
mod purpose;
mod rejection;
mod resource;
mod rules;

pub use address::{LOCAL_HOSTS, split_authority};
pub use error::{
    CONNECTION_STEP_NAMES, EXCEPTION_EVENTS, ErrorDescription, ErrorField, ErrorFingerprint,
    ErrorRole, ErrorSource, ErrorValue, LogRecordDigest, SpanError, SpanErrorDigest,
    StoredErrorType, TraceFailure, message_headline, message_template, spellings_of_type,
    truncate_name,
};
pub use failure_rule::{FAILURE_RULE, SENT_STATUS};
pub use peer::{
    PEER_ATTRIBUTES, PeerAttribute, PeerAttributes, PeerKind, PeerName, PeerNaming, PeerRole,
    RABBITMQ, TEMPORARY_PREFIXES, TEMPORARY_QUEUE, peer_attribute_position, rabbitmq_destination,
    url_authority,
};
pub use purpose::{
    CALL_STEP_NAMES, CONNECT_WORDS, MESSAGING_OPERATIONS, MYSQL_CONNECT_NAME, MYSQL_DRIVER_SCOPE,
    MYSQL_QUERY_PREFIX, QUERY_PART_NAMES, SpanPurpose, is_connect_name, is_health_check,
    is_health_check_pattern, is_http_method, names_endpoint,
};
pub use rejection::{
    HTTP_REJECTIONS, JSON_RPC_INTERNAL_ERROR, RPC_REJECTIONS, is_rejection_text, is_rejection_type,
    rpc_rejection_names,
};
pub use resource::{
    ENVIRONMENT_ATTRIBUTES, HOST_ATTRIBUTES, ResourceAttributes, SERVICE_NAME, SERVICE_NAMESPACE,
    SERVICE_VERSION, VERSION_ATTRIBUTES, VersionAttribute, version,
};
pub use rules::CountingRules;

use std::borrow::Cow;

use crate::otlp::{AnyValueView, KeyValueView, SpanView};
use crate::wire::WireError;

/// The attributes with the template of a request's path, such as `/users/{id}`.
pub const ROUTE_ATTRIBUTES: &[&str] = &["http.route"];

/// The attributes with the text of a call to a database.
pub const STATEMENT_ATTRIBUTES: &[&str] = &["db.query.text", "db.statement"];

/// The route that a span handles.
pub fn route<'a>(span: &SpanView<'a>) -> Option<&'a str> {
    AttributeList::new(span.attributes()).first_string(ROUTE_ATTRIBUTES)
}

/// Decoded attributes, up to the first damaged one. Of a repeated key, the first counts.
#[derive(Debug, Default)]
struct AttributeList<'a>(Vec<KeyValueView<'a>>);

impl<'a> AttributeList<'a> {
    fn new(pairs: impl Iterator<Item = Result<KeyValueView<'a>, WireError>>) -> AttributeList<'a> {
        AttributeList(pairs.map_while(Result::ok).collect())
    }

    fn get(&self, name: &str) -> Option<AnyValueView<'a>> {
        self.0.iter().find(|pair| pair.key == name).map(|pair| pair.value)
    }

    /// The value of the first of `names` that is a string, and not empty.
    fn first_string(&self, names: &[&str]) -> Option<&'a str> {
        names.iter().find_map(|name| match self.get(name)? {
            AnyValueView::String(text) if !text.is_empty() => Some(text),
            _ => None,
        })
    }
}

/// A string or an integer as text, unless it is blank.
fn to_text(value: AnyValueView<'_>) -> Option<Cow<'_, str>> {
    match value {
        AnyValueView::String(text) if !text.trim().is_empty() => Some(text.into()),
        AnyValueView::Int(number) => Some(number.to_string().into()),
        _ => None,
    }
}

#[cfg(test)]
mod tests;
