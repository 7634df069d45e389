//! Finds the spans that bring a name into rollups. Counting copies some names from attributes, and
//! makes others from parts of them, so each rule of that needs its inverse here.

use clew_engine::DeletedNames;
use clew_model::semconv::{
    CountingRules, LOCAL_HOSTS, PEER_ATTRIBUTES, PeerRole, RABBITMQ, VERSION_ATTRIBUTES,
    VersionAttribute, is_http_method, split_authority,
};
use clew_rollup::{DEFAULT_DIMENSIONS, RollupOptions, TEXT_BYTES_MAX};
use clew_traceql::conditions::{
    ANY_PORT, NAMESPACE_FIELD, SERVICE_FIELD, all_of, any_of, equals, escape_regex, peer_fields,
    url_has_host,
};
use clew_traceql::{FieldRef, ParsedQuery, Static};

/// What [`clew_rollup::stored_pattern`] replaces with `*`, and `*` itself, as a regular expression.
const ID_PATTERN: &str = r"(?:\*|[0-9]+|(?:[A-Za-z-]*[0-9]){4}[0-9A-Za-z-]*|[0-9A-Fa-f-]{8,})";

/// A TraceQL query for the spans that can bring a name into a rollup.
pub(super) fn query_for_name(name: &str, options: &RollupOptions) -> ParsedQuery {
    let text = DeletedNames::truncate_name(name);
    // Rollups truncate a longer name before the first character that does not fit completely.
    let rest = match TEXT_BYTES_MAX - text.len() {
        0 => "(?s:.*)",
        1 => r"(?s:[^\x00-\x7f].*)?",
        2 => r"(?s:[^\x00-\x{7ff}].*)?",
        3 => r"(?s:[^\x00-\x{ffff}].*)?",
        _ => "",
    };
    let name = SeriesName { text, rest };
    let mut conditions = Vec::from([SERVICE_FIELD, NAMESPACE_FIELD].map(|field| name.is_in(field)));
    conditions.extend(name.operation_conditions(options.replace_ids));
    conditions.extend(name.peer_conditions());
    conditions.extend(name.local_peer_condition());
    conditions
        .extend(VERSION_ATTRIBUTES.iter().map(|attribute| name.version_condition(*attribute)));
    let dimensions =
        DEFAULT_DIMENSIONS.into_iter().chain(options.dimensions.iter().map(|key| &**key));
    conditions.extend(
        dimensions.map(|key| name.is_value_of(&FieldRef::attribute(None, key).to_string())),
    );
    format!("{{ {} }}", any_of(conditions)).into()
}

fn matches(field: &str, pattern: &str) -> String {
    format!("{field} =~ {}", Static::string(pattern))
}

/// Some field with one of the roles meets a condition.
fn any_peer_field(roles: &[PeerRole], condition: impl Fn(&str) -> String) -> String {
    any_of(peer_fields(roles, CountingRules::LATEST).iter().map(|field| condition(field)))
}

#[derive(Clone, Copy)]
struct SeriesName<'a> {
    text: &'a str,
    /// A regular expression for what truncation may have removed.
    rest: &'a str,
}

impl SeriesName<'_> {
    fn is_in(self, field: &str) -> String {
        match self.rest {
            "" => equals(field, self.text),
            rest => matches(field, &(escape_regex(self.text) + rest)),
        }
    }

    /// The same for a field whose numbers and booleans count as text.
    fn is_value_of(self, field: &str) -> String {
        let text = self.text;
        let is_literal = text.parse::<i64>().is_ok_and(|number| number.to_string() == text)
            || text
                .parse::<f64>()
                .is_ok_and(|it| it.is_finite() && text.contains('.') && it.to_string() == text)
            || text.parse::<bool>().is_ok();
        any_of(
            [self.is_in(field)].into_iter().chain(is_literal.then(|| format!("{field} = {text}"))),
        )
    }

    /// The name of a span or, if that is only a method, the method with the route.
    fn operation_conditions(self, replaces_ids: bool) -> Vec<String> {
        let is_in = |field: &str, text: &str| match replaces_ids && text.contains('*') {
            true => {
                let pattern = Vec::from_iter(text.split('*').map(escape_regex)).join(ID_PATTERN);
                matches(field, &(pattern + self.rest))
            }
            false => SeriesName { text, ..self }.is_in(field),
        };
        let mut parts = self.text.match_indices(' ').map(|(at, _)| self.text.split_at(at));
        let routed = parts.find(|(method, _)| is_http_method(method)).map(|(method, route)| {
            let has_route = any_peer_field(&[PeerRole::Route], |field| is_in(field, &route[1..]));
            all_of([equals("name", method), has_route])
        });
        [is_in("name", self.text)].into_iter().chain(routed).collect()
    }

    fn peer_conditions(self) -> Vec<String> {
        let mut conditions = Vec::new();
        for attribute in PEER_ATTRIBUTES {
            let field = format!("span.{}", attribute.name);
            match attribute.role {
                PeerRole::Url => conditions.push(url_has_host(&field, self.text, ANY_PORT)),
                PeerRole::RpcMethod => {
                    let pattern = format!("/*{}{}/(?s:.*)", escape_regex(self.text), self.rest);
                    conditions.push(matches(&field, &pattern));
                }
                role if role.is_name() => conditions.push(self.is_value_of(&field)),
                _ => {}
            }
        }
        // A consumer appends its queue to `exchange:key`.
        if self.text.matches(':').count() == 1 {
            let with_queue = format!("{}:(?s:.*)", escape_regex(self.text));
            conditions.push(all_of([
                any_peer_field(&[PeerRole::MessagingSystem], |field| equals(field, RABBITMQ)),
                any_peer_field(&[PeerRole::Queue], |field| matches(field, &with_queue)),
            ]));
        }
        conditions
    }

    /// A server on the caller's machine is named like `localhost:8080` or `redis:6379`.
    fn local_peer_condition(self) -> Option<String> {
        let (label, port) = split_authority(self.text);
        let port = SeriesName { text: port?, rest: "" };
        let is_host = LOCAL_HOSTS.contains(&label);
        let hosts = LOCAL_HOSTS.into_iter().filter(|host| !is_host || *host == label);
        let addresses = [PeerRole::Address, PeerRole::SocketAddress];
        let at_address =
            hosts.clone().map(|host| any_peer_field(&addresses, |it| equals(it, host)));
        let at_port =
            any_peer_field(&[PeerRole::Port, PeerRole::SocketPort], |it| port.is_value_of(it));
        let in_url = hosts.map(|host| {
            any_peer_field(&[PeerRole::Url], |it| {
                url_has_host(it, host, &format!(":{}", port.text))
            })
        });
        let is_there = any_of(in_url.chain([all_of([any_of(at_address), at_port])]));
        let system = any_peer_field(&[PeerRole::DatabaseSystem], |field| equals(field, label));
        Some(if is_host { is_there } else { all_of([system, is_there]) })
    }

    fn version_condition(self, attribute: VersionAttribute) -> String {
        match attribute {
            VersionAttribute::Image(_) => {
                let tag = escape_regex(self.text) + self.rest;
                matches(&attribute.field(), &format!("(?s)([^@]*/)?[^/:@]*:{tag}(@.*)?"))
            }
            _ => self.is_value_of(&attribute.field()),
        }
    }
}

#[cfg(test)]
mod tests {
    use clew_engine::{SearchPlan, count_trace, search_traces};
    use clew_model::otlp::AnyValueView;
    use clew_model::otlp::view::kind::{CLIENT, CONSUMER, SERVER};
    use clew_model::otlp::view::status;
    use clew_model::otlp::writer::{SpanWriter, encode_resource};
    use clew_model::trace::{ResourceRecord, SpanRecord};
    use clew_model::{Trace, TraceId};
    use clew_rollup::{RollupBuilder, RollupSelection};

    use super::*;

    /// Attributes are written as `key=value`, and those of the resource begin with `resource.`.
    fn failed_span(name: &str, kind: i32, attributes: &str) -> Trace {
        let pairs = attributes.split_whitespace().filter_map(|pair| pair.split_once('='));
        let pairs = pairs.map(|(key, text)| {
            (key, text.parse().map_or(AnyValueView::String(text), AnyValueView::Int))
        });
        let of_resource =
            pairs.clone().filter_map(|(key, value)| Some((key.strip_prefix("resource.")?, value)));
        let resource =
            encode_resource(of_resource.chain([("service.name", AnyValueView::String("shop"))]));
        let span = SpanWriter::new([1; 16], [1; 8])
            .name(name)
            .kind(kind)
            .times(1_000, 2_000)
            .attributes(pairs.filter(|(key, _)| !key.starts_with("resource.")))
            .status(status::ERROR, "")
            .finish();
        let resource =
            ResourceRecord { bytes: resource.into(), ..ResourceRecord::default() }.into();
        let span = SpanRecord { resource, scope: Default::default(), bytes: span.into() };
        Trace { id: TraceId([1; 16]), spans: vec![span] }
    }

    #[test]
    fn a_name_that_counting_makes_up_leads_back_to_its_span() {
        let options =
            RollupOptions { dimensions: vec!["user.id".into()], ..RollupOptions::DEFAULT };
        let cases = [
            ("GET /u/jo", "GET", SERVER, "http.route=/u/jo"),
            ("HTTP PUT /u/jo", "HTTP PUT", SERVER, "http.route=/u/jo"),
            ("GET /u/joe", "GET /u/joe", SERVER, ""),
            ("pr-jo", "x", SERVER, "resource.container.image.tag=pr-jo"),
            ("pr-ann", "x", SERVER, "resource.container.image.name=hub:5000/cart:pr-ann@sha256:0a"),
            ("77", "x", SERVER, "resource.service.version=77"),
            ("8123", "x", SERVER, "user.id=8123"),
            (
                "mail:jo",
                "x",
                CONSUMER,
                "messaging.system=rabbitmq messaging.destination.name=mail:jo:q",
            ),
            ("jo.example", "x", CLIENT, "url.full=https://jo.example:8443/a"),
            ("localhost:81", "x", CLIENT, "url.full=http://localhost:81/a"),
            ("[::1]:82", "x", CLIENT, "server.address=::1 server.port=82"),
            (
                "redis:6379",
                "x",
                CLIENT,
                "db.system=redis network.peer.address=127.0.0.1 network.peer.port=6379",
            ),
        ];
        let traces = cases.map(|(_, name, kind, attributes)| failed_span(name, kind, attributes));
        for (own, (name, ..)) in cases.iter().enumerate() {
            let query = query_for_name(name, &options);
            let plan = SearchPlan::for_single_traces(query.tree().unwrap()).unwrap();
            let names = DeletedNames::from_iter([DeletedNames::hash_name(name)]);
            for (at, trace) in traces.iter().enumerate() {
                let mut builder =
                    RollupBuilder::new(RollupSelection::STORED).with_options(options.clone());
                count_trace(trace, &mut builder).unwrap();
                let is_counted = builder.take().series().iter().any(|it| names.matches(it, false));
                let found = search_traces(std::slice::from_ref(trace), &plan).unwrap();
                assert_eq!(
                    [is_counted, !found.traces.is_empty()],
                    [at == own; 2],
                    "{name} in {:?}",
                    cases[at]
                );
            }
        }
    }
}
