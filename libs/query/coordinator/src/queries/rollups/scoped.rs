//! Reads rollups [in a scope](RollupSelection::in_scope). This needs what other traces say about a
//! service or an address, so it is done on the sum.

use std::ops::Range;

use clew_model::TenantId;
use clew_model::semconv::ENVIRONMENT_ATTRIBUTES;
use clew_rollup::SeriesFamily::{self, Calls, Gaps, Operations, Peers};
use clew_rollup::{FamilySet, Minute, PeerDirectory, RollupSelection, ServiceScope, ServiceSet};
use clew_runtime::ServiceError;

use super::TenantRollups;
use crate::coordinator::QueryCoordinator;
use crate::partial::missing::{MissingSources, PartialResult};

/// For how many minutes before a range the answers of a server are remembered. Checkpoints have
/// these.
pub const PEER_LOOKBACK: u32 = 180;

/// The counts of one family over a whole range.
fn select_counts(family: SeriesFamily, minutes: Range<Minute>) -> RollupSelection {
    RollupSelection {
        minutes,
        step: RollupSelection::WHOLE_RANGE,
        families: FamilySet::NONE.with(family),
        histograms: FamilySet::NONE,
        names: false,
        environments: true,
        ..RollupSelection::ALL
    }
}

fn has_edges(selection: &RollupSelection) -> bool {
    selection.families.contains(Calls) || selection.families.contains(Gaps)
}

/// Earlier rules have the environment only as a dimension.
fn with_environment_dimensions(mut selection: RollupSelection) -> RollupSelection {
    if selection.families.contains(Operations) || selection.families.contains(Calls) {
        selection.add_label(ENVIRONMENT_ATTRIBUTES[0]);
    }
    selection
}

impl QueryCoordinator {
    pub(super) async fn scoped_rollups(
        &self,
        tenants: &[TenantId],
        selection: &RollupSelection,
        scope: &ServiceScope,
    ) -> Result<PartialResult<TenantRollups>, ServiceError> {
        let PartialResult { mut value, mut missing } =
            self.rollups_with_peers(tenants, selection).await?;
        let mut operations = None;
        if value.rollup.has_earlier_rules() {
            let counts =
                with_environment_dimensions(select_counts(Operations, selection.minutes.clone()));
            operations = Some(self.read_counted(tenants, &counts, &mut missing).await?);
        }
        let is_narrowed = *scope != ServiceScope::ALL;
        let (selection, scope) = (selection.clone(), scope.clone());
        let finish = move || {
            let mut is_complete =
                value.rollup.fill_environments_from_dimensions() || scope.environment.is_none();
            if let Some(TenantRollups { rollup: operations, .. }) = &mut operations {
                operations.fill_environments_from_dimensions();
                is_complete &= value.rollup.fill_environments_from_operations(operations);
            }
            value.peers.resolve(&mut value.rollup);
            if is_narrowed {
                value.rollup.retain_scope(&scope);
            }
            // Only of these was more read than is selected.
            if has_edges(&selection) || selection.families.contains(Operations) {
                value.rollup.project(&selection);
            }
            (value, is_complete)
        };
        let (mut value, is_complete) = self.compute(finish).await?;
        if is_narrowed && !is_complete {
            let why = "the span metrics do not have all of them, so spans without a known one \
                       are left out";
            missing.add("overflow", "environments".to_owned(), why);
        }
        value.reservation.set((value.rollup.bytes() + value.peers.bytes()) as u64).await?;
        Ok(PartialResult { value, missing })
    }

    /// Reads a superset of the selection, and who answers at the addresses in it.
    async fn rollups_with_peers(
        &self,
        tenants: &[TenantId],
        selection: &RollupSelection,
    ) -> Result<PartialResult<TenantRollups>, ServiceError> {
        let (mut wider, mut missing) =
            (with_environment_dimensions(selection.clone()), MissingSources::default());
        let Range { start, end } = selection.minutes;
        let peers_until = |end, services| RollupSelection {
            services,
            ..select_counts(Peers, start.saturating_sub(PEER_LOOKBACK)..end)
        };
        let value = match &selection.servers {
            _ if !has_edges(selection) => self.read_counted(tenants, &wider, &mut missing).await?,
            // Unanswered calls to these are stored under their addresses.
            ServiceSet::Named(names) => {
                let known = self
                    .read_counted(
                        tenants,
                        &peers_until(end, selection.services.clone()),
                        &mut missing,
                    )
                    .await?;
                wider.servers =
                    wider.servers.union(ServiceSet::Named(known.peers.addresses_of_names(names)));
                TenantRollups {
                    peers: known.peers,
                    ..self.read_counted(tenants, &wider, &mut missing).await?
                }
            }
            _ => {
                (wider.families, wider.histograms) =
                    (wider.families.with(Peers), wider.histograms.without(Peers));
                let value = self.read_counted(tenants, &wider, &mut missing).await?;
                let (clients, mut value) = self
                    .compute(move || (value.peers.clients_of_silent_peers(&value.rollup), value))
                    .await?;
                if !clients.is_empty() {
                    let earlier = peers_until(start, ServiceSet::Named(clients));
                    // What is missing there only leaves an address as it is.
                    value.peers.merge(
                        self.read_counted(tenants, &earlier, &mut MissingSources::default())
                            .await?
                            .peers,
                    );
                }
                value
            }
        };
        Ok(PartialResult { value, missing })
    }

    /// Reads a selection as it was counted, with the directory of its peers.
    async fn read_counted(
        &self,
        tenants: &[TenantId],
        selection: &RollupSelection,
        missing: &mut MissingSources,
    ) -> Result<TenantRollups, ServiceError> {
        let read = Box::pin(self.rollups_as_counted(tenants, selection)).await?;
        missing.merge(read.missing);
        let value = read.value;
        self.compute(move || TenantRollups {
            peers: PeerDirectory::from_rollup(&value.rollup),
            ..value
        })
        .await
    }
}
