//! Writes a stored trace as Zipkin's JSON.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use clew_model::id::to_hex;
use clew_model::otlp::view::{ScopeView, kind, resource_attributes, status};
use clew_model::otlp::{AnyValueView, KeyValueView, SpanView, plain_json};
use clew_model::semconv::SERVICE_NAME;
use clew_model::trace::{SpanRecord, unshared_ids};
use clew_model::wire::WireError;
use clew_model::{SpanId, Trace};

use crate::annotation::format_event;
use crate::keys::{self, EndpointKeys};
use crate::span::{KINDS, ZipkinAnnotation, ZipkinEndpoint, ZipkinSpan, is_default};

type TagMap = BTreeMap<String, String>;

/// Writes the spans of `trace` as a JSON list. Spans that were sent as shared get back the IDs
/// that [`Trace::unshare_span_ids`] replaced.
///
/// # Errors
/// If a span is damaged, or `out` fails. Each span repeats its resource and scope, so `out` has to
/// limit the size.
pub fn write_trace_json(trace: &Trace, out: &mut impl io::Write) -> io::Result<()> {
    let views = trace.spans.iter().map(|record| SpanView::parse(&record.bytes));
    let views = views.collect::<Result<Vec<_>, _>>()?;
    let clients = find_shared_clients(&views);
    // A 64-bit ID comes back with 16 digits.
    let trace_id = to_hex(trace.id.0.strip_prefix(&[0; 8]).unwrap_or(&trace.id.0));
    let original = |id: SpanId| to_hex(&clients.get(&id).map_or(id, |client| client.id).0);
    out.write_all(b"[")?;
    for (at, (record, view)) in trace.spans.iter().zip(&views).enumerate() {
        let client = view.span().and_then(|id| clients.get(&id));
        let span = translate_span(record, view)?;
        let span = ZipkinSpan {
            trace_id: Some(trace_id.clone()),
            id: view.span().map(original),
            parent_id: client.map_or(view.parent(), |client| client.parent).map(original),
            // Like Zipkin, this adds the flag for servers that omit it.
            shared: span.shared.or(client.map(|_| true)),
            ..span
        };
        if at > 0 {
            out.write_all(b",")?;
        }
        serde_json::to_writer(&mut *out, &span)?;
    }
    out.write_all(b"]")
}

/// The client span of a call whose sides shared an ID.
struct SharedClient {
    id: SpanId,
    parent: Option<SpanId>,
}

/// The client spans, by the ID that their server span was given.
fn find_shared_clients(views: &[SpanView<'_>]) -> BTreeMap<SpanId, SharedClient> {
    let servers = views.iter().filter(|view| view.kind == kind::SERVER);
    let mut pairs: BTreeSet<_> =
        servers.filter_map(|view| view.parent().zip(view.span())).collect();
    let mut clients = BTreeMap::new();
    for view in views.iter().filter(|view| view.kind == kind::CLIENT) {
        let Some(id) = view.span() else { continue };
        let servers = unshared_ids(id).take_while(|server| pairs.remove(&(id, *server)));
        clients.extend(servers.map(|server| (server, SharedClient { id, parent: view.parent() })));
    }
    clients
}

/// Everything but the IDs.
fn translate_span(record: &SpanRecord, view: &SpanView<'_>) -> Result<ZipkinSpan, WireError> {
    let mut tags = TagMap::new();
    add_tags(&mut tags, resource_attributes(&record.resource.bytes))?;
    let service_name = tags.remove(SERVICE_NAME);
    let scope = ScopeView::parse(&record.scope.bytes)?;
    add_tags(&mut tags, scope.attributes())?;
    add_tags(&mut tags, view.attributes())?;
    for (key, value) in [(keys::SCOPE_NAME, scope.name), (keys::SCOPE_VERSION, scope.version)] {
        tags.extend(non_empty(value).map(|value| (key.to_owned(), value)));
    }
    match view.status_code {
        status::ERROR => {
            tags.insert(keys::ERROR.to_owned(), view.status_message.to_owned());
        }
        status::OK => {
            tags.entry(keys::STATUS_CODE.to_owned()).or_insert_with(|| "OK".to_owned());
        }
        _ => {}
    }
    let local = take_endpoint(&mut tags, &keys::LOCAL, service_name);
    let peer = take_field(&mut tags, keys::PEER_SERVICE, non_empty);
    let remote = take_endpoint(&mut tags, &keys::REMOTE, peer);
    let mut annotations = Vec::new();
    for event in view.events() {
        let event = event?;
        let value = format_event(event.name, &plain_json::format_attributes(event.attributes())?);
        annotations.push(ZipkinAnnotation { timestamp: event.time_unix_nanos / 1_000, value });
    }
    let nanos = view.duration_nanos();
    let is_true = |text: &str| (text == "true").then_some(true);
    Ok(ZipkinSpan {
        kind: KINDS.iter().find(|(_, kind)| *kind == view.kind).map(|kind| kind.0.to_owned()),
        name: non_empty(view.name),
        timestamp: view.start_unix_nanos / 1_000,
        // To Zipkin, a span without a duration has not ended.
        duration: take_field(&mut tags, keys::DURATION, |text| text.parse().ok())
            .unwrap_or((nanos / 1_000).max(nanos.min(1))),
        local_endpoint: local,
        remote_endpoint: remote,
        annotations,
        debug: take_field(&mut tags, keys::DEBUG, is_true),
        shared: take_field(&mut tags, keys::SHARED, is_true),
        tags,
        ..ZipkinSpan::default()
    })
}

fn add_tags<'a>(
    tags: &mut TagMap,
    attributes: impl Iterator<Item = Result<KeyValueView<'a>, WireError>>,
) -> Result<(), WireError> {
    for attribute in attributes {
        let KeyValueView { key, value } = attribute?;
        // Zipkin would show this as a failure.
        if key == keys::ERROR
            && matches!(value, AnyValueView::Bool(false) | AnyValueView::String("false"))
        {
            continue;
        }
        let text = match value {
            AnyValueView::Empty => String::new(),
            AnyValueView::String(text) => text.to_owned(),
            AnyValueView::Bytes(bytes) => BASE64.encode(bytes),
            AnyValueView::Double(number) if !number.is_finite() => number.to_string(),
            other => plain_json::format_value(other)?,
        };
        tags.insert(key.to_owned(), text);
    }
    Ok(())
}

fn take_endpoint(
    tags: &mut TagMap,
    keys: &EndpointKeys,
    service_name: Option<String>,
) -> Option<ZipkinEndpoint> {
    let is_ipv6 = |text: &str| text.parse::<Ipv6Addr>().is_ok();
    let address = take_field(tags, keys.address, |text| {
        (text.parse::<Ipv4Addr>().is_ok() || is_ipv6(text)).then(|| text.to_owned())
    });
    let (ipv4, ipv6) = match address {
        Some(address) if is_ipv6(&address) => (None, Some(address)),
        address => (address, take_field(tags, keys.ipv6, non_empty)),
    };
    let port = take_field(tags, keys.port, |text| text.parse().ok()).unwrap_or(0);
    Some(ZipkinEndpoint { service_name, ipv4, ipv6, port }).filter(|found| !is_default(found))
}

/// Removes the tag that stands for a field of the span, unless its value does not fit there.
fn take_field<T>(tags: &mut TagMap, key: &str, parse: impl Fn(&str) -> Option<T>) -> Option<T> {
    let text = tags.get(key)?.clone();
    if let Some(displaced) = tags.remove(&keys::displaced(key)) {
        return parse(&displaced);
    }
    parse(&text).inspect(|_| drop(tags.remove(key)))
}

fn non_empty(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}
