//! W1: a fault is one incident, also if the querier that watches crashes.

use std::ops::Range;
use std::time::Duration;

use serde_json::{Value, json};

use crate::actors::{ClientActors, RESPONSE_TIMEOUT};
use crate::cluster::SimCluster;

/// The tenant with the fault.
const TENANT: usize = 21;

const REQUESTS_PER_MINUTE: u64 = 12;

/// Enough for a lease to expire, for the next minute to be due, and for it to be judged.
const JUDGED: Duration = Duration::from_secs(120);

/// It takes minutes, so only some runs have one.
pub(crate) const fn has_incident(seed: u64) -> bool {
    seed % 4 == 3
}

impl ClientActors {
    pub(crate) async fn check_incident(&self, cluster: &SimCluster) {
        let now = cluster.clock.now_unix().as_seconds() / 60;
        self.send_requests(cluster, now - 25..now - 10, false).await;
        self.send_requests(cluster, now - 10..now - 5, true).await;
        cluster.clock.sleep(JUDGED).await;
        let open = self.list_incidents().await;
        let [(id, false)] = &open[..] else {
            return self.journal.violation("W1", format_args!("a fault has opened {open:?}"));
        };
        let holder = cluster.with_newest_catalog(|state| {
            state
                .leases()
                .find(|(name, _)| *name == "incidents")
                .map(|(_, lease)| lease.holder.clone())
        });
        let watching = holder
            .flatten()
            .and_then(|holder| cluster.present_nodes().find(|node| *node.name == *holder.as_str()));
        let Some(watching) = watching else {
            return self.journal.violation("W1", format_args!("no querier watches"));
        };
        cluster.crash(watching).await;
        cluster.start(watching);
        self.send_requests(cluster, now - 5..now - 4, true).await;
        self.send_requests(cluster, now - 4..now + 2, false).await;
        cluster.clock.sleep(JUDGED).await;
        let ended = self.list_incidents().await;
        if ended != [(id.clone(), true)] {
            self.journal.violation("W1", format_args!("incident {id} has become {ended:?}"));
        }
    }

    async fn send_requests(&self, cluster: &SimCluster, minutes: Range<u64>, fail: bool) {
        let span = |number: u64| {
            json!({
                "traceId": format!("{:016x}", self.rng.next_u64().max(1)),
                "id": "1",
                "kind": "SERVER",
                "name": "pay",
                "localEndpoint": {"serviceName": "payments"},
                "timestamp": number * 60_000_000 / REQUESTS_PER_MINUTE + 1,
                "duration": 5_000,
                "tags": if fail { json!({"error": "declined"}) } else { json!({}) },
            })
        };
        let spans =
            (minutes.start * REQUESTS_PER_MINUTE..minutes.end * REQUESTS_PER_MINUTE).map(span);
        self.send_zipkin(cluster, TENANT, spans.collect()).await;
    }

    /// The ID of each incident, and whether it has ended.
    async fn list_incidents(&self) -> Vec<(Value, bool)> {
        let path = "/api/incidents";
        let get = || self.client.get(self.pick(&self.queriers), path, TENANT, RESPONSE_TIMEOUT);
        let response =
            self.retry_until_complete(path, get).await.map(|of| of.json()).unwrap_or_default();
        let incidents = response["incidents"].as_array().into_iter().flatten();
        incidents.map(|incident| (incident["id"].clone(), !incident["end"].is_null())).collect()
    }
}
