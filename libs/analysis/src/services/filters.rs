//! TraceQL conditions for the spans of services, and for the spans that name a peer. They are the
//! inverse of the naming in [`clew_model::semconv`], and are made from its tables.
//!
//! Every condition can be joined to others with `&&`.

use clew_api::services::{NodeKind, ServiceNodeId, TrafficUnit};
use clew_model::semconv::PeerRole::{
    self, Address, Database, DatabaseSystem, MessagingSystem, Queue, QueueTemplate, Service,
    TemporaryFlag,
};
use clew_model::semconv::{SEND_OPERATIONS, TEMPORARY_PREFIXES, TEMPORARY_QUEUE};
use clew_rollup::{RollupOptions, TEXT_BYTES_MAX};
use clew_traceql::Static;
use clew_traceql::conditions::{
    ENTRY_SPANS, SERVICE_FIELD, all_of, any_of, equals, escape_regex, peer_fields,
};

const CALL_SPANS: &str = "(kind = client || kind = producer)";
pub(super) const CONSUMER_SPANS: &str = "kind = consumer";

const DATABASE_ROLES: &[PeerRole] = &[Database, DatabaseSystem];
const MESSAGING_ROLES: &[PeerRole] = &PeerRole::QUEUE_NAMES;

/// Rollups cut a name between two characters, which have up to four bytes.
const TRUNCATED_BYTES_MIN: usize = TEXT_BYTES_MAX - 3;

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

/// The spans by which a service is judged.
pub(super) fn service_filter(name: &str, unit: TrafficUnit) -> String {
    let requests = (unit == TrafficUnit::Requests).then(|| ENTRY_SPANS.to_owned());
    all_of([in_service(name)].into_iter().chain(requests))
}

/// Some libraries send messages in client spans, but also receive them in those.
pub(super) fn sending_spans() -> String {
    let field = |attribute: &str| format!("span.{attribute}");
    let mut fields = Vec::from_iter(SEND_OPERATIONS.iter().map(|(attribute, _)| field(attribute)));
    fields.dedup();
    let sends = SEND_OPERATIONS.iter().map(|(attribute, value)| equals(&field(attribute), value));
    let client = all_of(["kind = client".to_owned(), any_of(sends.chain([has_no_name(&fields)]))]);
    any_of(["kind = producer".to_owned(), client])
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
        ServiceNodeId { kind, name }: &ServiceNodeId,
        unit: TrafficUnit,
    ) -> String {
        match kind {
            NodeKind::Service => service_filter(name, unit),
            NodeKind::Database => all_of([CALL_SPANS.to_owned(), self.database(name)]),
            NodeKind::Host => self.host_calls(name),
            NodeKind::Queue if unit == TrafficUnit::MessagesConsumed => self.consumers(name),
            NodeKind::Queue => all_of([sending_spans(), self.queue(name)]),
        }
    }

    pub(super) fn consumers(&self, queue: &str) -> String {
        all_of([CONSUMER_SPANS.to_owned(), self.queue(queue)])
    }

    /// One span of each call: the server's if there is one.
    pub(super) fn edge(
        &self,
        from: &ServiceNodeId,
        to: &ServiceNodeId,
        has_unanswered: bool,
    ) -> String {
        if from.kind == NodeKind::Queue {
            return all_of([in_service(&to.name), self.consumers(&from.name)]);
        }
        if to.kind != NodeKind::Service {
            return all_of([in_service(&from.name), self.node(to, TrafficUnit::Calls)]);
        }
        let answered = all_of([
            in_service(&to.name),
            is_named(&format!("parent.{SERVICE_FIELD}"), &from.name),
        ]);
        let unanswered = has_unanswered.then(|| {
            all_of([
                in_service(&from.name),
                self.host_calls(&to.name),
                "span:childCount = 0".to_owned(),
            ])
        });
        any_of([answered].into_iter().chain(unanswered))
    }

    fn host_calls(&self, name: &str) -> String {
        all_of([
            CALL_SPANS.to_owned(),
            self.first_is(&[Service, Address], name, None),
            self.has_none(&[DATABASE_ROLES, MESSAGING_ROLES].concat()),
        ])
    }

    fn database(&self, name: &str) -> String {
        // A number, or the caller's own name, does not identify a database.
        let is_vague = self.first_matches(&[Database], None, |field| {
            any_of([format!("{field} =~ \"[0-9]+\""), format!("{field} = {SERVICE_FIELD}")])
        });
        let mut cases = Vec::new();
        if self.0.prefers_address {
            cases.push(all_of([
                self.first_is(&[Address, Database, DatabaseSystem], name, None),
                not(&is_vague),
            ]));
        } else {
            // Indexes decide these usual cases, but no comparison of two fields.
            if !name.bytes().all(|byte| byte.is_ascii_digit()) {
                cases
                    .push(all_of([self.first_is(&[Database], name, None), not(&in_service(name))]));
            }
            cases.push(all_of([
                self.first_is(&[DatabaseSystem], name, None),
                self.has_none(&[Database]),
            ]));
        }
        cases.push(all_of([
            self.first_is(&[Address, DatabaseSystem, Database], name, None),
            is_vague,
        ]));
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
