//! Gives the peers of groups the names that they have on the service map.

use std::collections::BTreeSet;
use std::sync::Arc;

use clew_coordinator::PEER_LOOKBACK;
use clew_rollup::{RollupSelection, SeriesFamily, ServiceScope, ServiceSet};
use clew_runtime::ServiceError;

use super::{ErrorScan, ReportedGroup};
use crate::requests::select_counts;

impl ErrorScan<'_> {
    /// Finds the services that usually answer the failed calls. What cannot be read only leaves an
    /// address as it is.
    pub(super) async fn resolve_peers(
        &self,
        groups: &mut [ReportedGroup],
    ) -> Result<(), ServiceError> {
        let calls = groups.iter().map(|of| &of.group.site).filter(|site| !site.peer.is_empty());
        let clients = BTreeSet::from_iter(calls.map(|site| Arc::clone(&site.service.name)));
        if clients.is_empty() {
            return Ok(());
        }
        let window = &self.request.window;
        let selection = RollupSelection {
            minutes: window.start.saturating_sub(PEER_LOOKBACK)..window.end,
            names: true,
            services: ServiceSet::Named(clients.into_iter().collect()),
            ..select_counts(SeriesFamily::Peers)
        };
        let read = self.reader.rollups(&selection.in_scope(&ServiceScope::ALL)).await?;
        for ReportedGroup { group, server, .. } in groups {
            *server = read.value.peers.server(&group.site.service, &group.site.peer).cloned();
        }
        Ok(())
    }
}
