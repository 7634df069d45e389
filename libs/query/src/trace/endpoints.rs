//! Where a span ran, and what it called.

use clew_model::otlp::view::{kind, resource_attributes};
use clew_model::otlp::{AnyValueView, KeyValueView, SpanView};
use clew_model::trace::ResourceRecord;
use clew_model::wire::WireError;
use clew_rollup::{PEER_ATTRIBUTES, TEXT_BYTES_MAX, peer_name};

/// The attributes of a resource that tell its clock from others, the most readable first.
const HOST_ATTRIBUTES: [&str; 7] = [
    "host.name",
    "k8s.node.name",
    "host.id",
    "k8s.pod.name",
    "service.instance.id",
    "container.id",
    "ip",
];

/// These name the peer of a span that has none of the [`PEER_ATTRIBUTES`].
const ADDRESS_ATTRIBUTES: [&str; 5] =
    ["url.full", "http.url", "http.host", "network.peer.address", "net.peer.ip"];

/// The host of a resource, or else its pod or instance.
pub(super) fn host_name(resource: &ResourceRecord) -> Option<&str> {
    let attributes = resource_attributes(&resource.bytes).map_while(Result::ok);
    attributes.filter_map(|pair| ranked(&pair, &HOST_ATTRIBUTES)).min().map(|(_, name)| cut(name))
}

/// The service, database, queue or host at the other end of a client, producer or consumer span.
pub(super) fn span_peer<'a>(
    span: &SpanView<'a>,
    service: &str,
) -> Result<Option<&'a str>, WireError> {
    if ![kind::CLIENT, kind::PRODUCER, kind::CONSUMER].contains(&span.kind) {
        return Ok(None);
    }
    let mut values = [None; PEER_ATTRIBUTES.len()];
    let mut address = None;
    for pair in span.attributes() {
        let pair = pair?;
        if let Some((key, value)) = ranked(&pair, &PEER_ATTRIBUTES) {
            values[key].get_or_insert(value);
        }
        address = address.into_iter().chain(ranked(&pair, &ADDRESS_ATTRIBUTES)).min();
    }
    let name = peer_name(&values, service).or_else(|| address.map(|(_, url)| authority(url)));
    Ok(name.filter(|name| !name.is_empty()).map(cut))
}

/// The position of an attribute in `keys` with its value, unless that is empty or false.
fn ranked<'a>(pair: &KeyValueView<'a>, keys: &[&str]) -> Option<(usize, &'a str)> {
    let rank = keys.iter().position(|key| *key == pair.key)?;
    match pair.value {
        AnyValueView::String(text) if !text.is_empty() => Some((rank, text)),
        AnyValueView::Bool(true) => Some((rank, "true")),
        _ => None,
    }
}

/// The host and port of a URL, without credentials.
fn authority(url: &str) -> &str {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
    authority.rsplit('@').next().unwrap_or_default()
}

fn cut(name: &str) -> &str {
    (0..=name.len().min(TEXT_BYTES_MAX)).rev().find_map(|end| name.get(..end)).unwrap_or_default()
}
