//! TraceQL for whole requests, which rollups count by their root spans.

use clew_model::semconv::{CountingRules, PeerRole};
use clew_rollup::{RequestClass, ServiceIdentity, id_pattern};
use clew_traceql::Static;
use clew_traceql::conditions::{equals, is_rejected, lacks, peer_fields, service_equals};

pub(crate) const FAILED: &str = "status = error";

/// A condition for a text in which `*` stands for anything.
pub fn pattern_condition(field: &str, pattern: &str) -> String {
    match id_pattern(pattern) {
        Some(regex) => format!("{field} =~ {}", Static::string(&regex)),
        None => equals(field, pattern),
    }
}

pub(crate) fn to_spanset(conditions: &[String]) -> String {
    format!("{{ {} }}", conditions.join(" && "))
}

/// The root spans that meet some conditions.
pub(crate) fn roots(conditions: &[String]) -> String {
    to_spanset(&[conditions, &["nestedSetParent < 0".to_owned()][..]].concat())
}

pub(crate) fn duration_at_least(nanos: u64) -> String {
    format!("duration >= {}", Static::Duration(i64::try_from(nanos).unwrap_or(i64::MAX)))
}

/// Selects the root spans of the requests to an endpoint.
pub(crate) struct RequestSelector {
    /// The conditions for the span that names the requests.
    naming: Vec<String>,
    /// Whether that may be below the root, as behind a proxy that knows no routes.
    may_be_inner: bool,
}

impl RequestSelector {
    pub(crate) fn new(
        service: &ServiceIdentity,
        is_ambiguous: bool,
        operation: &str,
        may_be_inner: bool,
    ) -> RequestSelector {
        let service =
            if is_ambiguous { service.condition() } else { service_equals(&service.name) };
        let name = (!operation.is_empty()).then(|| RequestClass::operation_condition(operation));
        RequestSelector { naming: [service].into_iter().chain(name).collect(), may_be_inner }
    }

    pub(crate) fn all(&self) -> String {
        self.select(&[])
    }

    pub(crate) fn failed(&self) -> String {
        self.select(&[FAILED.to_owned()])
    }

    pub(crate) fn rejected(&self) -> String {
        self.select(&["status != error".to_owned(), is_rejected()])
    }

    pub(crate) fn select(&self, conditions: &[String]) -> String {
        let named = roots(&[&self.naming[..], conditions].concat());
        if !self.may_be_inner {
            return named;
        }
        let inner = to_spanset(&[&self.naming[..], &["kind = server".to_owned()][..]].concat());
        let routeless = lacks(&peer_fields(&[PeerRole::Route], CountingRules::LATEST));
        format!("{named} || ({inner} << {})", roots(&[conditions, &[routeless][..]].concat()))
    }
}
