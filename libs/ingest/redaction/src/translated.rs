//! Where translations from Jaeger and Zipkin put the values of tags: under other names, and into
//! fields of OTLP. A rule for the tag applies there, too. If several do, the strictest wins.

use clew_model::logs::LOGGER;
use clew_model::otlp::view::{last_field, messages};
use clew_model::semconv::SERVICE_NAME;
use clew_model::translated::{jaeger, logs, otel, zipkin};

use crate::name_pattern::AttributeScope;
use crate::rule::RuleMatch;

/// The protocol in which spans were sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SpanProtocol {
    Otlp,
    Jaeger,
    Zipkin,
}

impl SpanProtocol {
    pub(crate) fn from_schema_url(url: &[u8]) -> SpanProtocol {
        match str::from_utf8(url) {
            Ok(jaeger::SCHEMA_URL) => SpanProtocol::Jaeger,
            Ok(zipkin::SCHEMA_URL) => SpanProtocol::Zipkin,
            _ => SpanProtocol::Otlp,
        }
    }
}

/// The name that an attribute would have if it had not been taken.
pub(crate) fn original_name(name: &str) -> Option<&str> {
    if name == jaeger::SHADOWED_SERVICE_NAME {
        return Some(SERVICE_NAME);
    }
    if let Some(original) = name.strip_prefix(logs::DISPLACED_PREFIX) {
        return Some(original);
    }
    let rest = name.strip_prefix(zipkin::DISPLACED_PREFIX)?;
    let of_endpoint = [zipkin::LOCAL, zipkin::REMOTE].into_iter().find_map(|keys| {
        let is_address = rest == keys.address || rest == keys.ipv6 || name == keys.ipv6;
        if is_address { Some(keys.address) } else { (rest == keys.port).then_some(rest) }
    });
    of_endpoint.or((rest == zipkin::PEER_SERVICE).then_some(rest))
}

pub(crate) fn strictest(one: Option<RuleMatch>, other: Option<RuleMatch>) -> Option<RuleMatch> {
    one.into_iter().chain(other).min()
}

/// The actions for the tags that become fields.
#[derive(Debug, Default)]
pub(crate) struct FieldRules {
    pub(crate) scope_name: Option<RuleMatch>,
    pub(crate) scope_version: Option<RuleMatch>,
    pub(crate) trace_state: Option<RuleMatch>,
    /// The logger of a record is the name of its scope.
    pub(crate) logger: Option<RuleMatch>,
    event: Option<RuleMatch>,
    message: Option<RuleMatch>,
    error: Option<RuleMatch>,
    status_description: Option<RuleMatch>,
}

impl FieldRules {
    pub(crate) fn new(
        find: impl Fn(&str, Option<AttributeScope>) -> Option<RuleMatch>,
    ) -> FieldRules {
        let action = |name| find(name, None);
        FieldRules {
            logger: find(LOGGER, Some(AttributeScope::Log)),
            scope_name: strictest(action(otel::SCOPE_NAME), action(otel::LIBRARY_NAME)),
            scope_version: strictest(action(otel::SCOPE_VERSION), action(otel::LIBRARY_VERSION)),
            trace_state: action(jaeger::TRACE_STATE),
            event: action(jaeger::EVENT),
            message: action(jaeger::MESSAGE),
            error: action(zipkin::ERROR),
            status_description: action(otel::STATUS_DESCRIPTION),
        }
    }

    /// The action for the name of an encoded event.
    pub(crate) fn for_event_name(&self, protocol: SpanProtocol, event: &[u8]) -> Option<RuleMatch> {
        let is_copy_of = |key| has_attribute(event, 3, key, last_field(event, 2));
        let was_event = || {
            is_copy_of(jaeger::EVENT)
                || (protocol == SpanProtocol::Jaeger && !is_copy_of(jaeger::MESSAGE))
        };
        strictest(
            self.message.filter(|_| is_copy_of(jaeger::MESSAGE)),
            self.event.filter(|_| was_event()),
        )
    }

    /// The action for the status message of an encoded span.
    pub(crate) fn for_status_message(
        &self,
        protocol: SpanProtocol,
        span: &[u8],
    ) -> Option<RuleMatch> {
        let was_description = || {
            protocol == SpanProtocol::Jaeger
                || has_attribute(
                    span,
                    9,
                    otel::STATUS_DESCRIPTION,
                    last_field(last_field(span, 15), 2),
                )
        };
        strictest(
            self.status_description.filter(|_| was_description()),
            self.error.filter(|_| protocol == SpanProtocol::Zipkin),
        )
    }
}

/// Compares bytes, because invalid UTF-8 is only repaired after redaction.
fn has_attribute(message: &[u8], number: u32, key: &str, text: &[u8]) -> bool {
    let mut pairs = messages(message, number).map_while(Result::ok);
    pairs.any(|pair| {
        last_field(pair, 1) == key.as_bytes() && last_field(last_field(pair, 2), 1) == text
    })
}
