//! Every name in the tables is read, and earlier ones have priority.

use CountingRules::{V0, V1, V2};
use PeerKind::{Database, Host, Queue};

use super::*;
use crate::otlp::view::status;
use crate::otlp::writer::{SpanWriter, encode_resource};

fn pairs(attributes: &str) -> impl Iterator<Item = (&str, &str)> {
    attributes.split(' ').filter_map(|pair| pair.split_once('='))
}

/// A span whose attributes are given as `key=value`.
fn span(attributes: &str) -> SpanWriter {
    let mut span = SpanWriter::new([1; 16], [1; 8]);
    span.attributes(pairs(attributes));
    span
}

/// The peer of a span of the service `orders`.
fn peer(attributes: &str, naming: PeerNaming) -> Option<(PeerKind, String)> {
    let bytes = span(attributes).finish();
    let found = PeerAttributes::read(&SpanView::parse(&bytes).unwrap()).peer("orders", naming);
    found.map(|(kind, name)| (kind, name.into_owned()))
}

const fn under(rules: CountingRules) -> PeerNaming {
    PeerNaming { rules, prefers_address: false }
}

#[test]
fn every_peer_attribute_counts_from_its_rules_on() {
    for (at, PeerAttribute { name, role, since }) in PEER_ATTRIBUTES.iter().enumerate() {
        assert_eq!(peer_attribute_position(name.as_bytes()), Some(at));
        let (attributes, expected) = match role {
            PeerRole::TemporaryFlag => (format!("messaging.system=q {name}=true"), TEMPORARY_QUEUE),
            PeerRole::Port => (format!("server.address=localhost {name}=1"), "localhost:1"),
            PeerRole::SocketAddress => (format!("db.system=redis {name}=x"), "x"),
            PeerRole::SocketPort => {
                (format!("db.system=redis net.peer.ip=::1 {name}=1"), "redis:1")
            }
            PeerRole::ConnectionString => (format!("db.system=mysql {name}=jdbc:mysql://h/x"), "x"),
            PeerRole::RpcMethod => (format!("{name}=x/Get"), "x"),
            PeerRole::MessagingOperation
            | PeerRole::FailureRule
            | PeerRole::HttpStatus
            | PeerRole::RpcStatus
            | PeerRole::JsonRpcError
            | PeerRole::BatchSize
            | PeerRole::Statement
            | PeerRole::Route
            | PeerRole::Path => continue,
            _ => (format!("{name}=x"), "x"),
        };
        for rules in CountingRules::ALL {
            let is_read = peer(&attributes, under(rules)).is_some_and(|peer| peer.1 == expected);
            assert_eq!(is_read, rules >= *since, "{name} under {rules:?}");
        }
    }
}

/// Stored rollups were counted with these, and traces are still subtracted from them.
#[test]
fn released_rules_read_the_same_attributes() {
    let names = |rules| {
        let read = PEER_ATTRIBUTES.iter().filter(|attribute| attribute.since <= rules);
        Vec::from_iter(read.map(|attribute| attribute.name)).join(" ")
    };
    assert_eq!(
        names(V0),
        "peer.service db.namespace db.name db.system.name db.system messaging.destination.name \
         messaging.system server.address"
    );
    assert_eq!(
        names(V1),
        "service.peer.name peer.service db.namespace db.name db.system.name db.system \
         messaging.destination.template messaging.destination.name messaging.system server.address \
         net.peer.name messaging.destination.temporary messaging.destination.anonymous \
         messaging.temp_destination"
    );
}

#[test]
fn peers_get_the_most_specific_name() {
    for (attributes, kind, name) in [
        ("db.system=redis db.namespace=0 server.address=cache-a", Database, "cache-a"),
        ("db.system=redis db.namespace=0 net.peer.name=cache-b", Database, "cache-b"),
        ("db.system=redis db.namespace=0", Database, "redis"),
        ("db.name=orders server.address=pg-1", Database, "pg-1"),
        ("db.name=orders server.address=pg-1 peer.service=orders-db", Database, "orders-db"),
        ("db.name=stock server.address=pg-1", Database, "stock"),
        ("db.system.name=mongodb", Database, "mongodb"),
        ("peer.service=old service.peer.name=new server.address=host", Host, "new"),
        ("net.peer.name=b net.peer.name=a net.peer.name=", Host, "a"),
        ("messaging.destination.name=u.7 messaging.destination.template=u.*", Queue, "u.*"),
        ("messaging.destination.name=amq.gen-Xa2", Queue, TEMPORARY_QUEUE),
        ("messaging.destination.name=r7 messaging.temp_destination=false", Queue, "r7"),
    ] {
        for rules in [V1, V2] {
            assert_eq!(peer(attributes, under(rules)), Some((kind, name.into())), "{attributes}");
        }
    }
    assert_eq!(peer("http.method=GET", PeerNaming::default()), None);
}

#[test]
fn new_names_wait_for_their_rules() {
    let cut_off = format!("http.url=http://me:{}@shop/", "x".repeat(300));
    for (attributes, before, after) in [
        ("http.url=https://me:secret@pay.example:8443/a?b=c@d", "", "pay.example"),
        ("http.url=http://[::1]:81/", "", "[::1]:81"),
        ("http.url=/login?next=http://shop/", "", ""),
        (cut_off.as_str(), "", ""),
        ("rpc.service=shop.Stock", "", "shop.Stock"),
        ("rpc.service=shop.Stock server.address=stock server.port=1", "stock", "stock"),
        ("server.address=127.0.0.1 server.port=81", "127.0.0.1", "127.0.0.1:81"),
        ("db.system=redis net.peer.name=cache-a", "redis", "cache-a"),
        ("db.system=redis net.peer.name=localhost net.peer.port=6380", "redis", "redis:6380"),
        ("messaging.system=rabbitmq messaging.destination.name=a:b:c", "a:b:c", "a:b"),
        ("messaging.system=aws.sns messaging.destination.name=a:b:c", "a:b:c", "a:b:c"),
    ] {
        let name = |rules| peer(attributes, under(rules)).map(|peer| peer.1).unwrap_or_default();
        assert_eq!([V1, V2].map(name), [before, after], "{attributes}");
    }
}

#[test]
fn health_checks_are_told_from_similar_endpoints() {
    for name in [
        "GET /health",
        "/cart/healthz?full",
        "/actuator/health/liveness",
        "/health/live",
        "GET /metrics",
        "/grpc.health.v1.Health/Check",
    ] {
        assert!(is_health_check(name), "{name}");
    }
    for name in [
        "GET /",
        "POST /orders/{id}/ready",
        "/health/plans",
        "/live",
        "/api/metrics",
        "shop.Stock/Check",
        "ping",
        "",
    ] {
        assert!(!is_health_check(name), "{name}");
    }
}

#[test]
fn settings_and_rules_select_the_order() {
    let name = |attributes, naming| peer(attributes, naming).unwrap().1;
    let tempo = PeerNaming { prefers_address: true, ..PeerNaming::default() };
    assert_eq!(name("db.name=stock server.address=pg-1", tempo), "pg-1");
    assert_eq!(name("db.namespace=0 server.address=cache peer.service=redis", under(V0)), "0");
    let queue = "messaging.system=kafka messaging.destination=mail";
    assert_eq!([V1, V2].map(|rules| name(queue, under(rules))), ["kafka", "mail"]);
}

#[test]
fn every_error_field_is_read() {
    for (role, stored, expected) in [
        (ErrorRole::Type, "Declined", "Declined"),
        (ErrorRole::Message, "no funds", "no funds"),
        (ErrorRole::GrpcCode, "14", "UNAVAILABLE"),
        (ErrorRole::StatusCode, "40P01", "40P01"),
        (ErrorRole::HttpCode, "503", "HTTP 503"),
    ] {
        for field in role.fields() {
            let bytes = match field {
                ErrorField::Event(name) => span("").event(1, "error", [(name, stored)]).finish(),
                ErrorField::Span(name) => span("").attribute(name, stored).finish(),
                ErrorField::StatusMessage => span("").status(status::ERROR, stored).finish(),
            };
            let error = SpanError::read(&SpanView::parse(&bytes).unwrap());
            let found = if role == ErrorRole::Message {
                error.message().unwrap()
            } else {
                assert!(spellings_of_type(expected).contains(&(field, stored.to_owned())));
                error.error_type().unwrap()
            };
            assert_eq!((&*found.text, found.field), (expected, field));
        }
    }
}

fn error_type(span: &mut SpanWriter) -> Option<String> {
    let bytes = span.finish();
    Some(SpanError::read(&SpanView::parse(&bytes).unwrap()).error_type()?.text.into_owned())
}

#[test]
fn the_most_specific_type_counts() {
    for (attributes, expected) in [
        ("error.type=503 http.status_code=503", Some("HTTP 503")),
        ("error.type=1062 http.status_code=500", Some("1062")),
        ("error.type=_OTHER error.class=Declined", Some("Declined")),
        ("rpc.grpc.status_code=4 http.status_code=504", Some("DEADLINE_EXCEEDED")),
        ("rpc.grpc.status_code=0 rpc.response.status_code=OK http.status_code=200", None),
    ] {
        assert_eq!(error_type(&mut span(attributes)).as_deref(), expected, "{attributes}");
    }
}

#[test]
fn the_last_event_with_an_exception_counts() {
    let mut span = span("error.type=OfSpan");
    span.event(1, "exception", pairs("exception.type=Handled"))
        .event(2, "log", pairs("exception.type=Thrown"))
        .event(3, "retry", pairs("error.type=NoException"))
        .event(4, "error", pairs("level=high"));
    assert_eq!(error_type(&mut span).as_deref(), Some("Thrown"));
}

#[test]
fn every_attribute_of_the_other_tables_is_read() {
    for attribute in VERSION_ATTRIBUTES {
        let value = if matches!(attribute, VersionAttribute::Image(_)) { "cart:2" } else { "2" };
        let (of_resource, of_span) = match attribute {
            VersionAttribute::SpanTag(name) => ("other", *name),
            _ => (attribute.name(), "other"),
        };
        let (resource, bytes) =
            (encode_resource([(of_resource, value)]), span(&format!("{of_span}=2")).finish());
        let found =
            version(&ResourceAttributes::read(&resource), &SpanView::parse(&bytes).unwrap());
        assert_eq!(found.as_deref(), Some("2"));
    }
    for name in ENVIRONMENT_ATTRIBUTES {
        let resource = encode_resource([(name, "prod")]);
        assert_eq!(ResourceAttributes::read(&resource).environment(), Some("prod"));
    }
    for name in HOST_ATTRIBUTES {
        assert_eq!(ResourceAttributes::read(&encode_resource([(*name, "a")])).host(), Some("a"));
    }
    for name in ROUTE_ATTRIBUTES {
        let bytes = span(&format!("{name}=/cart")).finish();
        assert_eq!(route(&SpanView::parse(&bytes).unwrap()), Some("/cart"));
    }
    for name in PeerRole::Url.attributes(V2) {
        let bytes = span(&format!("{name}=https://me:secret@shop:8/a@b")).finish();
        assert_eq!(url_authority(&SpanView::parse(&bytes).unwrap()), Some("shop:8"));
    }
}

#[test]
fn tags_are_taken_from_images() {
    let tag = |image| VersionAttribute::Image("").parse_version(&[image]).map(str::to_owned);
    assert_eq!(tag("host:5000/shop/cart:2.3@sha256:ab").as_deref(), Some("2.3"));
    assert_eq!(["host:5000/cart", "cart@sha256:ab", "cart:"].map(tag), [None, None, None]);
    assert_eq!(VersionAttribute::Plain("").parse_version(&["latest", "2.3.1", "2"]), Some("2.3.1"));
}
