//! Which services there are, and which of them the ends of a call are.

use std::collections::BTreeSet;
use std::ops::Range;

use clew_api::services::{NodeKind, ScopesResponse, ServiceNodeId};
use clew_api::{PartialNotice, ScopeLabels};
use clew_coordinator::PartialResult;
use clew_model::time::format_rfc3339;
use clew_rollup::{
    ConnectionType, FamilySet, Minute, PeerDirectory, RollupSelection, SeriesFamily,
    ServiceIdentity, ServiceScope,
};
use clew_runtime::ServiceError;
use clew_traceql::conditions::{all_of, environment_equals, namespace_equals};

use super::totals::{CallKey, TrafficTotals, select};
use crate::TenantReader;

/// The start and the end of an edge.
pub(super) type EdgeEnds = (ServiceNodeId, ServiceNodeId);

pub(super) fn labels_of(service: &ServiceIdentity) -> ScopeLabels {
    ScopeLabels::new(&service.namespace, &service.environment)
}

pub(super) fn node_id(kind: NodeKind, of: &ServiceIdentity) -> ServiceNodeId {
    ServiceNodeId { kind, name: of.name.to_string(), scope: labels_of(of) }
}

pub(super) fn identity_of(ServiceNodeId { name, scope, .. }: &ServiceNodeId) -> ServiceIdentity {
    ServiceIdentity::new(&**name, &*scope.namespace, &*scope.environment)
}

/// Peers have no namespace, so only services decide whether an edge is in a scope.
pub(super) fn is_in_scope(scope: &ServiceScope, (from, to): &EdgeEnds) -> bool {
    [from, to]
        .into_iter()
        .any(|end| end.kind == NodeKind::Service && scope.contains(&identity_of(end)))
}

/// The services that have spans.
#[derive(Debug)]
pub(super) struct ServiceDirectory {
    pub(super) services: BTreeSet<ServiceIdentity>,
    pub(super) has_namespaces: bool,
    has_environments: bool,
}

impl ServiceDirectory {
    pub(super) fn new(totals: &TrafficTotals) -> ServiceDirectory {
        let services = BTreeSet::from_iter(totals.services.keys().cloned());
        ServiceDirectory {
            has_namespaces: services.iter().any(|service| !service.namespace.is_empty()),
            has_environments: services.iter().any(|service| !service.environment.is_empty()),
            services,
        }
    }

    /// Limits a TraceQL condition to the services with these labels. A label that none has is left out.
    pub(super) fn restrict(&self, condition: String, labels: &ScopeLabels) -> String {
        self.restrict_to(condition, Some(&labels.namespace), &labels.environment)
    }

    /// The same for one namespace, or for all.
    pub(super) fn restrict_to(
        &self,
        condition: String,
        namespace: Option<&str>,
        environment: &str,
    ) -> String {
        let namespace = namespace.filter(|_| self.has_namespaces).map(namespace_equals);
        let environment = self.has_environments.then(|| environment_equals(environment));
        all_of([Some(condition), namespace, environment].into_iter().flatten())
    }

    /// Rollups do not say of which kind the ends of a call are.
    pub(super) fn ends_of(
        &self,
        CallKey { client, server, connection }: &CallKey,
        peers: &PeerDirectory,
    ) -> EdgeEnds {
        let service = |end| node_id(NodeKind::Service, end);
        let service_or_queue = |end: &ServiceIdentity| {
            node_id(
                if self.services.contains(end) { NodeKind::Service } else { NodeKind::Queue },
                end,
            )
        };
        let to = match connection {
            ConnectionType::Messaging => {
                return (service_or_queue(client), service_or_queue(server));
            }
            ConnectionType::Direct => service(server),
            ConnectionType::Database => node_id(NodeKind::Database, server),
            ConnectionType::Virtual if peers.addresses(client, server).next().is_some() => {
                service(server)
            }
            ConnectionType::Virtual => self
                .service_at(client, server)
                .map_or_else(|| node_id(NodeKind::Host, server), service),
        };
        (service(client), to)
    }

    /// A call that never reached a service names it as if it were a host. It means the service in the
    /// client's namespace, or else the only one of that name.
    fn service_at(
        &self,
        client: &ServiceIdentity,
        host: &ServiceIdentity,
    ) -> Option<&ServiceIdentity> {
        if !host.namespace.is_empty() {
            return self.services.get(host);
        }
        let neighbour = ServiceIdentity { namespace: client.namespace.clone(), ..host.clone() };
        let mut named = self
            .services
            .range(host..)
            .take_while(|service| service.name == host.name)
            .filter(|service| service.environment == host.environment);
        self.services.get(&neighbour).or_else(|| named.next().filter(|_| named.next().is_none()))
    }
}

/// The counts of some families for all services.
pub(super) async fn read_counts(
    reader: TenantReader<'_>,
    minutes: Range<Minute>,
    families: &[SeriesFamily],
) -> Result<TrafficTotals, ServiceError> {
    let selection = RollupSelection { histograms: FamilySet::NONE, ..select(families, None) };
    TrafficTotals::new(minutes, &ServiceScope::ALL).read(reader, selection).await
}

/// The services that have spans.
///
/// # Errors
/// If a limit is exceeded, or if nothing can be read.
pub async fn list_services(
    reader: TenantReader<'_>,
    minutes: Range<Minute>,
) -> Result<PartialResult<BTreeSet<ServiceIdentity>>, ServiceError> {
    let totals = read_counts(reader, minutes, &[SeriesFamily::Operations]).await?;
    Ok(PartialResult { value: totals.services.into_keys().collect(), missing: totals.missing })
}

/// The environments and namespaces that have spans.
///
/// # Errors
/// If a limit is exceeded, or if nothing can be read.
pub async fn list_scopes(
    reader: TenantReader<'_>,
    minutes: Range<Minute>,
    scope: &ServiceScope,
) -> Result<PartialResult<ScopesResponse>, ServiceError> {
    let stored = reader.stored_range(&minutes).await?;
    let PartialResult { value: services, missing } = list_services(reader, stored.minutes).await?;
    let scopes = BTreeSet::from_iter(
        services.iter().filter(|service| scope.contains(service)).map(labels_of),
    );
    let value = ScopesResponse {
        scopes: Vec::from_iter(scopes),
        expired_until: stored.expired_until.map(format_rfc3339),
        partial: PartialNotice::new(missing.message()),
    };
    Ok(PartialResult { value, missing })
}
