//! W1: a fault is one incident, also if the querier that watches crashes.
//! W2: a fault pages although another in its incident is muted.
//! B1: while the bucket hangs, recent sums are answered, and a fault opens an incident.

use std::ops::Range;
use std::time::Duration;

use clew_bucket::simulated::StorageFaultRates;
use serde_json::{Value, json};

use crate::actors::{ClientActors, RESPONSE_TIMEOUT};
use crate::cluster::SimCluster;

/// The tenant with the fault.
const TENANT: usize = 21;

/// The tenant whose fault comes while the bucket hangs.
const OUTAGE_TENANT: usize = 22;

/// The tenant whose services fail together. The first of them is muted.
const MUTED_TENANT: usize = 61;
const NEIGHBOURS: [&str; 3] = ["importer", "checkout", "search"];

const REQUESTS_PER_MINUTE: u64 = 12;

/// Enough for a lease to expire, for the next minute to be due, and for it to be judged.
const JUDGED: Duration = Duration::from_secs(120);

/// Longer than any request waits.
const HANG: Duration = Duration::from_secs(600);

/// It takes minutes, so only some runs have one.
pub(crate) const fn has_incident(seed: u64) -> bool {
    seed % 4 == 3
}

impl ClientActors {
    pub(crate) async fn check_incident(&self, cluster: &SimCluster) {
        let now = cluster.clock.now_unix().as_seconds() / 60;
        self.send_requests(cluster, (TENANT, "payments"), now - 25..now - 10, false).await;
        self.send_requests(cluster, (TENANT, "payments"), now - 10..now - 5, true).await;
        cluster.clock.sleep(JUDGED).await;
        let open = self.list_incidents(TENANT).await;
        let [(id, false)] = &open[..] else {
            return self.journal.violation("W1", format_args!("a fault has opened {open:?}"));
        };
        let watching = cluster.with_newest_catalog(|state| {
            let (_, lease) = state.leases().find(|(name, _)| *name == "incidents")?;
            cluster.present_nodes().find(|node| *node.name == *lease.holder.as_str())
        });
        let Some(watching) = watching.flatten() else {
            return self.journal.violation("W1", format_args!("no querier watches"));
        };
        cluster.crash(watching).await;
        cluster.start(watching);
        self.send_requests(cluster, (TENANT, "payments"), now - 5..now - 4, true).await;
        self.send_requests(cluster, (TENANT, "payments"), now - 4..now + 2, false).await;
        cluster.clock.sleep(JUDGED).await;
        let ended = self.list_incidents(TENANT).await;
        if ended != [(id.clone(), true)] {
            self.journal.violation("W1", format_args!("incident {id} has become {ended:?}"));
        }
    }

    pub(crate) async fn check_muted_neighbour(&self, cluster: &SimCluster) {
        let now = cluster.clock.now_unix().as_seconds() / 60;
        let rule = json!({"filter": {"service": NEIGHBOURS[0]}, "duration": "1h"});
        let (querier, body) = (self.pick(&self.queriers), rule.to_string().into());
        self.client.post_json(querier, "/api/mutes", MUTED_TENANT, body, RESPONSE_TIMEOUT).await;
        for service in NEIGHBOURS {
            self.send_requests(cluster, (MUTED_TENANT, service), now - 25..now - 8, false).await;
            self.send_requests(cluster, (MUTED_TENANT, service), now - 8..now + 2, true).await;
        }
        cluster.clock.sleep(JUDGED).await;
        let listed = self.read_json(MUTED_TENANT, "/api/incidents").await.unwrap_or_default();
        let incidents = listed["incidents"].as_array().into_iter().flatten();
        let faults = incidents.flat_map(|incident| incident["faults"].as_array()).flatten();
        let paging = faults.filter(|fault| fault["severity"] == "page" && fault["mute"].is_null());
        let mut paging =
            Vec::from_iter(paging.map(|fault| fault["service"].as_str().unwrap_or_default()));
        paging.sort_unstable();
        if paging != NEIGHBOURS[1..] {
            self.journal.violation("W2", format_args!("the services that page are {paging:?}"));
        }
    }

    pub(crate) async fn check_bucket_outage(&self, cluster: &SimCluster) {
        let now = cluster.clock.now_unix().as_seconds() / 60;
        self.send_requests(cluster, (OUTAGE_TENANT, "payments"), now - 25..now - 3, false).await;
        cluster.clock.sleep(JUDGED).await;
        let hangs = StorageFaultRates { stalls: 1_000, stall: HANG, ..StorageFaultRates::NONE };
        cluster.env.store.set_fault_rates(hangs);
        self.send_requests(cluster, (OUTAGE_TENANT, "payments"), now - 3..now + 2, true).await;
        let path = format!("/api/errors?start={}&end={}", now * 60, (now + 2) * 60);
        let errors = self.query(OUTAGE_TENANT, &path).await;
        let count = errors.and_then(|errors| errors.json()["groups"][0]["count"].as_f64());
        if count != Some(2.0 * REQUESTS_PER_MINUTE as f64) {
            self.journal.violation("B1", format_args!("the failures in memory count as {count:?}"));
        }
        cluster.clock.sleep(JUDGED).await;
        let listed = self.read_json(OUTAGE_TENANT, "/api/incidents").await.unwrap_or_default();
        if listed["total"] != 1 || listed["warning"].is_null() {
            self.journal.violation("B1", format_args!("the incidents are {listed}"));
        }
        cluster.env.store.set_fault_rates(StorageFaultRates::NONE);
    }

    pub(crate) async fn send_requests(
        &self,
        cluster: &SimCluster,
        (tenant, service): (usize, &str),
        minutes: Range<u64>,
        fail: bool,
    ) {
        let span = |number: u64| {
            json!({
                "traceId": format!("{:016x}", self.rng.next_u64().max(1)),
                "id": "1",
                "kind": "SERVER",
                "name": "pay",
                "localEndpoint": {"serviceName": service},
                "timestamp": number * 60_000_000 / REQUESTS_PER_MINUTE + 1,
                "duration": 5_000,
                "tags": if fail { json!({"error": "declined"}) } else { json!({}) },
            })
        };
        let spans =
            (minutes.start * REQUESTS_PER_MINUTE..minutes.end * REQUESTS_PER_MINUTE).map(span);
        self.send_zipkin(cluster, tenant, spans.collect()).await;
    }

    /// The ID of each incident, and whether it has ended.
    async fn list_incidents(&self, tenant: usize) -> Vec<(Value, bool)> {
        let response = self.read_json(tenant, "/api/incidents").await.unwrap_or_default();
        let incidents = response["incidents"].as_array().into_iter().flatten();
        incidents.map(|incident| (incident["id"].clone(), !incident["end"].is_null())).collect()
    }
}
