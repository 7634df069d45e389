//! Where a span ran, and what it called.

use clew_model::otlp::SpanView;
use clew_model::otlp::view::kind;
use clew_model::semconv::{PeerAttributes, PeerNaming, ResourceAttributes, url_authority};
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
    let peer = PeerAttributes::read(span).peer(service, PeerNaming::default());
    peer.map(|(_, name)| name).or_else(|| url_authority(span)).map(truncate_text)
}
