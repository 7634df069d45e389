//! I4: no replica purges an entry that is not in a registered object. Its watermark is at or below
//! that of the catalog.

use clew_catalog::CatalogState;
use clew_wiring::Role;

use super::invariant::Invariant;
use crate::cluster::SimCluster;
use crate::network::HostName;

pub(super) struct PurgeAfterFlush;

impl Invariant for PurgeAfterFlush {
    fn id(&self) -> &'static str {
        "I4"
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
        // Members that are down may have a higher revision than the running ones.
        let all_here = cluster.members().len() == cluster.nodes_with_role(Role::Metastore).count();
        if !is_newest || !all_here {
            return Ok(());
        }
        for node in cluster.nodes_with_role(Role::Ingester) {
            let Some(running) = cluster.running(node) else { continue };
            let Some(handle) = running.ingester() else { continue };
            for report in handle.reports() {
                let log = state.shard_log(clew_ring::ShardId(report.shard));
                let log = log.filter(|log| log.incarnation.0 == report.incarnation);
                if let Some(log) = log
                    && report.watermark > log.watermark.index
                {
                    return Err(format!(
                        "{} takes shard {} for flushed up to {}, it is up to {}",
                        node.name, report.shard, report.watermark, log.watermark.index
                    ));
                }
            }
        }
        Ok(())
    }
}
