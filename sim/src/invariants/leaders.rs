//! I10: each term of a log has one leader. A replica that forgets its vote could elect a second.

use std::collections::BTreeMap;

use clew_catalog::CatalogState;
use clew_wiring::Role;

use super::invariant::Invariant;
use crate::cluster::SimCluster;
use crate::network::HostName;

/// The leader of each term that was seen, by shard and incarnation.
#[derive(Default)]
pub(super) struct ElectionSafety(BTreeMap<(u32, u64, u64), u64>);

impl Invariant for ElectionSafety {
    fn id(&self) -> &'static str {
        "I10"
    }

    fn sees_catalog_only(&self) -> bool {
        false
    }

    fn check(
        &mut self,
        _: &HostName,
        _: &CatalogState,
        is_newest: bool,
        cluster: &SimCluster,
    ) -> Result<(), String> {
        if !is_newest {
            return Ok(());
        }
        let reports = cluster.nodes_with_role(Role::Ingester).flat_map(|node| {
            let running = cluster.running(node);
            let ingester = running.and_then(|running| running.ingester());
            ingester.map(|ingester| ingester.reports()).unwrap_or_default()
        });
        for report in reports.filter(|report| report.leads) {
            let (shard, term) = (report.shard, report.term);
            let leader = self.0.entry((shard, report.incarnation, term)).or_insert(report.replica);
            if *leader != report.replica {
                let replica = report.replica;
                return Err(format!(
                    "shard {shard} has two leaders in term {term}: {leader}, {replica}"
                ));
            }
        }
        Ok(())
    }
}
