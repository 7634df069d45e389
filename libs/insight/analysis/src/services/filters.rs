//! TraceQL conditions for the spans of services, and for the spans that name a peer. They are the
//! inverse of the naming in [`clew_model::semconv`], and are made from its tables.
//!
//! Every condition can be joined to others with `&&`.

use clew_api::services::{NodeKind, ServiceNodeId, TrafficUnit};
use clew_model::semconv::PeerRole::{
    self, Address, ConnectionString, Database, DatabaseSystem, MessagingOperation, MessagingSystem,
    Port, Queue, QueueTemplate, RpcMethod, RpcService, Service, SocketAddress, SocketPort,
    Statement, TemporaryFlag, Url,
};
use clew_model::semconv::{
    CONNECT_WORDS, CountingRules, LOCAL_HOSTS, MESSAGING_OPERATIONS, MYSQL_DRIVER_SCOPE,
    MYSQL_QUERY_PREFIX, QUERY_PART_NAMES, RABBITMQ, SpanPurpose, TEMPORARY_PREFIXES,
    TEMPORARY_QUEUE, split_authority,
};
use clew_rollup::{RollupOptions, TEXT_BYTES_MAX};
use clew_traceql::Static;
use clew_traceql::conditions::{
    ANY_PORT, ENTRY_SPANS, NAMESPACE_FIELD, SERVICE_FIELD, all_of, any_of, equals, escape_regex,
    lacks, peer_fields, url_has_host,
};

use super::directory::ServiceDirectory;

const CALL_SPANS: &str = "(kind = client || kind = producer)";
pub(super) const CONSUMER_SPANS: &str = "kind = consumer";

const DATABASE_ROLES: &[PeerRole] = &[Database, DatabaseSystem];
const MESSAGING_ROLES: &[PeerRole] = &PeerRole::QUEUE_NAMES;

/// Rollups cut a name between two characters, which have up to four bytes.
const TRUNCATED_BYTES_MIN: usize = TEXT_BYTES_MAX - 3;

/// A client may call each instance of a service by its own address, and a query has a limited
/// length.
const ADDRESSES_MAX: usize = 4;

const SERVICES_LISTED_MAX: usize = 30;

/// Only a string that is not empty is a name.
fn has_name(field: &str) -> String {
    format!("{field} != \"\"")
}

fn not(condition: &str) -> String {
    format!("!({condition})")
}

fn has_no_name(fields: &[String]) -> String {
    all_of(fields.iter().map(|field| not(&has_name(field))))
}

fn starts_with(field: &str, prefixes: &[&str]) -> String {
    let prefixes = Vec::from_iter(prefixes.iter().map(|prefix| escape_regex(prefix))).join("|");
    format!("{field} =~ {}", Static::string(&format!("(?s)({prefixes}).*")))
}

fn is_named(field: &str, name: &str) -> String {
    match name.len() {
        0 => not(&has_name(field)),
        TRUNCATED_BYTES_MIN..=TEXT_BYTES_MAX => starts_with(field, &[name]),
        _ => equals(field, name),
    }
}

pub(super) fn in_service(name: &str) -> String {
    is_named(SERVICE_FIELD, name)
}

/// Narrows a query to some services, to save work. `None` if they are too many to list, or none.
pub(super) fn in_any_service<'a>(names: impl ExactSizeIterator<Item = &'a str>) -> Option<String> {
    (1..=SERVICES_LISTED_MAX).contains(&names.len()).then(|| any_of(names.map(in_service)))
}

/// The spans by which a service is judged.
pub(super) fn service_filter(name: &str, unit: TrafficUnit) -> String {
    let requests = (unit == TrafficUnit::Requests).then(|| ENTRY_SPANS.to_owned());
    all_of([in_service(name)].into_iter().chain(requests))
}

/// A span says that its messaging operation is one of these.
fn has_purpose(purposes: &[SpanPurpose]) -> String {
    let listed = MESSAGING_OPERATIONS.iter().filter(|(purpose, _)| purposes.contains(purpose));
    let pattern = Vec::from_iter(listed.flat_map(|(_, names)| *names).copied()).join("|");
    let fields = peer_fields(&[MessagingOperation], CountingRules::LATEST);
    any_of(fields.iter().map(|field| matches(field, &pattern)))
}

fn matches(field: &str, pattern: &str) -> String {
    format!("{field} =~ {}", Static::string(pattern))
}

/// Some libraries send messages in client spans, but also receive and settle them in those.
pub(super) fn sending_spans() -> String {
    let others = has_purpose(&[SpanPurpose::Receive, SpanPurpose::Process, SpanPurpose::Auxiliary]);
    any_of(["kind = producer".to_owned(), all_of(["kind = client".to_owned(), not(&others)])])
}

/// Where some spans have the name of their queue.
#[derive(Debug)]
pub(super) enum QueueNameSource {
    Field(String),
    Constant(String),
}

/// The conditions for peers as rollups with these options name them.
#[derive(Debug, Clone)]
pub(super) struct PeerFilters(pub(super) RollupOptions);

impl PeerFilters {
    /// The spans by which a node is judged.
    pub(super) fn node(
        &self,
        ServiceNodeId { kind, name, .. }: &ServiceNodeId,
        unit: TrafficUnit,
    ) -> String {
        match kind {
            NodeKind::Service => service_filter(name, unit),
            NodeKind::Database => {
                all_of([CALL_SPANS.to_owned(), self.database(name), self.is_query()])
            }
            NodeKind::Host => self.host_calls(name),
            NodeKind::Queue if unit == TrafficUnit::MessagesConsumed => self.consumers(name),
            NodeKind::Queue => all_of([sending_spans(), self.queue(name), self.is_message()]),
        }
    }

    pub(super) fn consumers(&self, queue: &str) -> String {
        let in_client_spans = has_purpose(&[SpanPurpose::Receive, SpanPurpose::Process]);
        all_of([any_of([CONSUMER_SPANS.to_owned(), in_client_spans]), self.queue(queue)])
    }

    /// Leaves out the commands to a broker that name neither a destination nor an operation.
    fn is_message(&self) -> String {
        let is_named = self.has_any(&[Queue, QueueTemplate, Service, MessagingOperation]);
        any_of(["kind = producer".to_owned(), is_named])
    }

    /// Leaves out the spans that only accompany a query. No condition on one span can tell that a
    /// sibling repeats it.
    fn is_query(&self) -> String {
        let parts =
            Vec::from_iter(QUERY_PART_NAMES.iter().map(|name| escape_regex(name))).join("|");
        let names = format!("([^ /]*[.-])?(?i:{})|{parts}", CONNECT_WORDS.join("|"));
        let empty = self.fields(&[Statement]).into_iter().map(|field| equals(&field, ""));
        let of_driver = equals("instrumentation:name", MYSQL_DRIVER_SCOPE);
        let step = all_of([of_driver.clone(), not(&starts_with("name", &[MYSQL_QUERY_PREFIX]))]);
        // Even a step that fails is no call if it has a query above it, which fails with it.
        let systems = self.fields(&[DatabaseSystem]);
        let is_nested = any_of(systems.iter().map(|of| has_name(&format!("parent.{of}"))));
        let is_no_part = not(&all_of([of_driver, is_nested]));
        let accompanies = any_of(empty.chain([matches("name", &names), step]));
        all_of([any_of([not(&accompanies), "status = error".to_owned()]), is_no_part])
    }

    /// One span of each call: the server's if there is one. `addresses` are those to which unanswered
    /// calls went.
    pub(super) fn edge_with_addresses(
        &self,
        from: &ServiceNodeId,
        to: &ServiceNodeId,
        addresses: impl IntoIterator<Item = impl AsRef<str>>,
        directory: &ServiceDirectory,
    ) -> String {
        let spans_of = |id: &ServiceNodeId| directory.restrict(in_service(&id.name), &id.scope);
        if from.kind == NodeKind::Queue {
            return all_of([spans_of(to), self.consumers(&from.name)]);
        }
        if to.kind != NodeKind::Service {
            return all_of([spans_of(from), self.node(to, TrafficUnit::Calls)]);
        }
        let answered = all_of(
            [spans_of(to), is_named(&format!("parent.{SERVICE_FIELD}"), &from.name)]
                .into_iter()
                .chain(directory.has_namespaces.then(|| {
                    is_named(&format!("parent.{NAMESPACE_FIELD}"), &from.scope.namespace)
                })),
        );
        let unanswered = addresses.into_iter().take(ADDRESSES_MAX).map(|address| {
            all_of([
                spans_of(from),
                self.host_calls(address.as_ref()),
                "span:childCount = 0".to_owned(),
            ])
        });
        any_of([answered].into_iter().chain(unanswered))
    }

    fn host_calls(&self, name: &str) -> String {
        all_of([
            CALL_SPANS.to_owned(),
            self.first_is(&[Service], name, Some(self.host(name))),
            self.has_none(&[DATABASE_ROLES, MESSAGING_ROLES].concat()),
        ])
    }

    /// The address, or else the URL, or else the RPC service gives this name.
    fn host(&self, name: &str) -> String {
        let (host, port) = split_authority(name);
        let is_local = LOCAL_HOSTS.contains(&host);
        let method = format!("/*{}/(?s:.*)", escape_regex(name));
        let of_method = self.fields(&[RpcMethod]).first().map(|field| matches(field, &method));
        let of_url = self.first_matches(
            &[Url],
            Some(self.first_is(&[RpcService], name, of_method)),
            |field| match port {
                _ if !is_local => url_has_host(field, name, ANY_PORT),
                Some(port) => url_has_host(field, host, &format!(":{}", escape_regex(port))),
                None => url_has_host(field, host, ""),
            },
        );
        self.first_matches(&[Address], Some(of_url), |field| match is_local {
            true => all_of([equals(field, host), self.has_port(&[Port], port)]),
            false => is_named(field, name),
        })
    }

    fn has_port(&self, roles: &[PeerRole], port: Option<&str>) -> String {
        let fields = self.fields(roles);
        match port.and_then(|port| port.parse::<u16>().ok()) {
            Some(port) => {
                any_of(fields.iter().flat_map(|field| {
                    [format!("{field} = {port}"), equals(field, &port.to_string())]
                }))
            }
            None => lacks(&fields),
        }
    }

    /// The host of a database gives this name or, if there is none, the first of the other roles.
    fn database_host(&self, name: &str, otherwise: &[PeerRole]) -> String {
        let hosts = [Address, SocketAddress];
        let as_sent = self.first_is(&[&hosts, otherwise].concat(), name, None);
        let (system, port) = split_authority(name);
        let local = port.is_some().then(|| {
            all_of([
                if LOCAL_HOSTS.contains(&system) {
                    self.has_none(&[DatabaseSystem])
                } else {
                    self.first_is(&[DatabaseSystem], system, None)
                },
                self.has_port(&[Port, SocketPort], port),
                self.first_matches(&hosts, None, |field| {
                    matches(field, &LOCAL_HOSTS.map(escape_regex).join("|"))
                }),
            ])
        });
        any_of(local.into_iter().chain([as_sent]))
    }

    fn database(&self, name: &str) -> String {
        // A number, or the caller's own name, does not identify a database.
        let is_vague = self.first_matches(&[Database], None, |field| {
            any_of([format!("{field} =~ \"[0-9]+\""), format!("{field} = {SERVICE_FIELD}")])
        });
        let mut cases = Vec::new();
        if self.0.prefers_address {
            cases.push(all_of([
                self.database_host(name, &[Database, DatabaseSystem]),
                not(&is_vague),
            ]));
        } else {
            // Indexes decide these usual cases, but no comparison of two fields.
            if !name.bytes().all(|byte| byte.is_ascii_digit()) {
                cases
                    .push(all_of([self.first_is(&[Database], name, None), not(&in_service(name))]));
            }
            cases.push(all_of([
                self.database_host(name, &[DatabaseSystem]),
                self.has_none(&[Database]),
            ]));
        }
        if !self.0.prefers_address {
            let url = format!("jdbc:[^?;]*/{}([?;].*)?", escape_regex(name));
            let in_url = self.first_matches(&[ConnectionString], None, |of| matches(of, &url));
            cases.push(all_of([in_url, self.has_none(&[Database])]));
        }
        cases.push(all_of([self.database_host(name, &[DatabaseSystem, Database]), is_vague]));
        all_of([self.first_is(&[Service], name, Some(any_of(cases))), self.has_any(DATABASE_ROLES)])
    }

    /// The spans of any kind that name a queue.
    pub(super) fn queue(&self, name: &str) -> String {
        let destination = self.first_is(&[Queue, MessagingSystem], name, None);
        let otherwise = match name {
            TEMPORARY_QUEUE => Some(any_of([destination, self.is_temporary()])),
            _ if TEMPORARY_PREFIXES.iter().any(|prefix| name.starts_with(prefix)) => None,
            _ => Some(all_of([destination, not(&self.has_temporary_flag())])),
        };
        let with_queue = (name.matches(':').count() == 1).then(|| {
            all_of([
                self.first_matches(&[Queue], None, |field| {
                    starts_with(field, &[&format!("{name}:")])
                }),
                self.first_is(&[MessagingSystem], RABBITMQ, None),
            ])
        });
        let otherwise = Some(any_of(otherwise.into_iter().chain(with_queue)));
        all_of([self.first_is(&[Service, QueueTemplate], name, otherwise), self.is_messaging()])
    }

    /// Divides the spans that name a queue by where they have that name.
    pub(super) fn queue_name_sources(&self) -> Vec<(String, QueueNameSource)> {
        let (mut sources, mut remaining) = (Vec::new(), self.is_messaging());
        let mut take = |condition: String, source| {
            sources.push((format!("{condition} && {remaining}"), source));
            remaining = format!("{remaining} && {}", not(&condition));
        };
        for field in self.fields(&[Service, QueueTemplate]) {
            take(has_name(&field), QueueNameSource::Field(field));
        }
        take(self.is_temporary(), QueueNameSource::Constant(TEMPORARY_QUEUE.to_owned()));
        for field in self.fields(&[Queue, MessagingSystem]) {
            take(has_name(&field), QueueNameSource::Field(field));
        }
        sources
    }

    fn is_messaging(&self) -> String {
        all_of([self.has_any(MESSAGING_ROLES), self.has_none(DATABASE_ROLES)])
    }

    fn is_temporary(&self) -> String {
        let is_generated = |field: &str| starts_with(field, TEMPORARY_PREFIXES);
        any_of([
            self.has_temporary_flag(),
            self.first_matches(&[Queue, MessagingSystem], None, is_generated),
        ])
    }

    fn has_temporary_flag(&self) -> String {
        let flags = self.fields(&[TemporaryFlag]);
        any_of(flags.iter().flat_map(|flag| [format!("{flag} = true"), equals(flag, "true")]))
    }

    /// By priority.
    fn fields(&self, roles: &[PeerRole]) -> Vec<String> {
        peer_fields(roles, self.0.rules)
    }

    fn has_any(&self, roles: &[PeerRole]) -> String {
        any_of(self.fields(roles).iter().map(|field| has_name(field)))
    }

    fn has_none(&self, roles: &[PeerRole]) -> String {
        has_no_name(&self.fields(roles))
    }

    fn first_is(&self, roles: &[PeerRole], name: &str, otherwise: Option<String>) -> String {
        self.first_matches(roles, otherwise, |field| is_named(field, name))
    }

    /// The first of the fields that has a name meets `condition`. If none has, `otherwise` decides.
    fn first_matches(
        &self,
        roles: &[PeerRole],
        otherwise: Option<String>,
        condition: impl Fn(&str) -> String,
    ) -> String {
        let nested = self.fields(roles).iter().rfold(otherwise, |later, field| {
            let later = later.map(|later| all_of([not(&has_name(field)), later]));
            Some(any_of([condition(field)].into_iter().chain(later)))
        });
        nested.unwrap_or_else(|| "false".to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_that_rollups_have_cut_is_listed_as_a_prefix() {
        let long = "s".repeat(TEXT_BYTES_MAX + 1);
        let listed = in_any_service(["cart", clew_rollup::truncate_text(&long)].into_iter());
        let prefix = &long[..TEXT_BYTES_MAX];
        let expected =
            format!(r#"({SERVICE_FIELD} = "cart" || {SERVICE_FIELD} =~ "(?s)({prefix}).*")"#);
        assert_eq!(listed, Some(expected));
        assert_eq!(in_any_service(["cart"; SERVICES_LISTED_MAX + 1].into_iter()), None);
    }
}
