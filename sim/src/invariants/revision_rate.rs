//! I8: the command rate of the catalog is bounded. Failed work is retried after a pause, so even
//! with the bucket down or half of the nodes gone, the metastore is not flooded.

use std::collections::VecDeque;
use std::time::Duration;

use clew_catalog::CatalogState;

use super::invariant::Invariant;
use crate::cluster::SimCluster;
use crate::network::HostName;

/// Commands within [`WINDOW`]: several times what a cluster of this size needs on its worst days.
const COMMANDS_MAX: u64 = 600;

const WINDOW: Duration = Duration::from_secs(60);

/// When each of the last revisions was seen first.
#[derive(Default)]
pub(super) struct RevisionRateLimit(VecDeque<(Duration, u64)>);

impl Invariant for RevisionRateLimit {
    fn id(&self) -> &'static str {
        "I8"
    }

    fn sees_catalog_only(&self) -> bool {
        false
    }

    fn check(
        &mut self,
        _: &HostName,
        state: &CatalogState,
        is_newest: bool,
        cluster: &SimCluster,
    ) -> Result<(), String> {
        if !is_newest {
            return Ok(());
        }
        let now = cluster.clock.monotonic();
        while self.0.front().is_some_and(|(at, _)| *at + WINDOW < now) {
            self.0.pop_front();
        }
        self.0.push_back((now, state.revision()));
        let first = self.0.front().map_or(0, |(_, revision)| *revision);
        match state.revision().saturating_sub(first) {
            commands if commands > COMMANDS_MAX => {
                Err(format!("{commands} commands within a minute"))
            }
            _ => Ok(()),
        }
    }
}
