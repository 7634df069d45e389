//! Where a span ran, and what it called.

use std::borrow::Cow;

use clew_model::otlp::SpanView;
use clew_model::otlp::view::kind;
use clew_model::semconv::{
    PeerAttributes, PeerKind, PeerNaming, PeerRole, ResourceAttributes, url_authority,
};
use clew_model::trace::ResourceRecord;
use clew_rollup::truncate_text;

/// The host of a resource, or else its pod or instance.
pub(super) fn host_name(resource: &ResourceRecord) -> Option<&str> {
    ResourceAttributes::read(&resource.bytes).host().map(truncate_text)
}

/// The service, database, queue or host at the other end of a client, producer or consumer span.
pub(super) fn span_peer<'a>(span: &SpanView<'a>, service: &str) -> Option<&'a str> {
    if ![kind::CLIENT, kind::PRODUCER, kind::CONSUMER].contains(&span.kind) {
        return None;
    }
    // Unlike a node of the map, one span can show the port, and the destination as it was sent.
    let attributes = PeerAttributes::read(span);
    let name = match attributes.peer(service, PeerNaming::default()) {
        Some((_, Cow::Borrowed(name))) => Some(name),
        Some((PeerKind::Queue, _)) => attributes.values(PeerRole::Queue).next(),
        Some((PeerKind::Database, _)) => attributes.values(PeerRole::DatabaseSystem).next(),
        _ => url_authority(span).or_else(|| attributes.values(PeerRole::Address).next()),
    };
    name.map(truncate_text)
}
