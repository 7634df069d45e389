//! Pinned traces outlive sampling (E1), but no deletion, even one that races with the pin (E2).

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clew_catalog::EvidenceKey;
use futures::future::join_all;
use parking_lot::Mutex;
use serde_json::json;

use crate::actors::{ClientActors, RESPONSE_TIMEOUT, SETTLED};
use crate::cluster::SimCluster;
use crate::http_client::percent_encode;
use crate::ledger::DeletionState;
use crate::run::SimOptions;

const TENANT: usize = 41;

pub(crate) const RULE: &str = "keep none after 100s for tenant-41";

const TRACES: usize = 18;
const SPAN_NAME: &str = "pinned span";

pub(crate) fn has_pins(options: &SimOptions) -> bool {
    match options.injected_bug.as_deref() {
        Some(bug) => bug == "bug::deletion_spares_evidence",
        None => options.seed % 3 == 2,
    }
}

/// The traces whose clients have finished.
pub(crate) type PinLedger = Arc<Mutex<Vec<PinnedTrace>>>;

#[derive(Debug)]
pub(crate) struct PinnedTrace {
    id: String,
    is_pin_acked: bool,
    deletion: DeletionState,
}

impl ClientActors {
    /// Pins traces at random times within `period`, and deletes two thirds of them.
    pub(crate) async fn pin_traces(self, ledger: PinLedger, period: Duration) {
        let mut clients = Vec::new();
        for number in 0..TRACES {
            let (actors, ledger) = (&self, &ledger);
            clients.push(async move {
                actors.client.clock.sleep(actors.random_millis(0, period.as_secs() * 500)).await;
                let trace = actors.pin_and_delete(number).await;
                ledger.lock().push(trace);
            });
        }
        join_all(clients).await;
    }

    async fn pin_and_delete(&self, number: usize) -> PinnedTrace {
        let clock = &self.client.clock;
        let id = format!("{:016x}{:016x}", self.rng.next_u64(), self.rng.next_u64());
        let span = json!({
            "traceId": id,
            "spanId": "0000000000000001",
            "name": format!("{SPAN_NAME} {number}"),
            "startTimeUnixNano": clock.now_unix().0,
            "endTimeUnixNano": clock.now_unix().0 + 1,
        });
        // A span without an acknowledgement may still arrive after the deletion.
        let is_acked = self.export(TENANT, &[span]).await.is_some();
        let selector = match number % 3 {
            1 if is_acked => format!("traceID={id}"),
            2 if is_acked => {
                format!("q={}", percent_encode(&format!("{{ name = `{SPAN_NAME} {number}` }}")))
            }
            _ => {
                let is_pin_acked = self.pin(&id).await;
                return PinnedTrace { id, is_pin_acked, deletion: DeletionState::None };
            }
        };
        let was_pinned = number.is_multiple_of(2) && self.pin(&id).await;
        clock.sleep(SETTLED).await;
        let racing_pin = async {
            clock.sleep(self.random_millis(0, 100)).await;
            self.pin(&id).await
        };
        let (deletion, is_pinned) =
            futures::join!(self.request_deletion(TENANT, &selector), racing_pin);
        PinnedTrace { id, is_pin_acked: was_pinned || is_pinned, deletion }
    }

    async fn pin(&self, id: &str) -> bool {
        let (path, querier) = (format!("/api/pins/traces/{id}"), self.pick(&self.queriers));
        let response =
            self.client.put(querier, &path, TENANT, Bytes::new(), RESPONSE_TIMEOUT).await;
        response.is_some_and(|response| response.status == 200)
    }

    /// Runs when sampling has removed the originals, and grace periods are over.
    pub(crate) async fn check_pins(&self, ledger: &PinLedger, cluster: &SimCluster) {
        let (traces, stored) = (std::mem::take(&mut *ledger.lock()), cluster.env.store.sizes());
        for PinnedTrace { id, is_pin_acked, deletion } in traces {
            let path = format!("/api/v2/traces/{id}");
            let get = || self.query(TENANT, &path);
            let Some(response) = self.retry_until_complete(&path, get).await else { return };
            let spans = String::from_utf8_lossy(&response.body).matches(SPAN_NAME).count();
            let has_copy = stored.keys().any(|key| key.contains(&id));
            if deletion == DeletionState::None && is_pin_acked && spans != 1 {
                self.journal
                    .violation("E1", format_args!("the pinned trace {id} has {spans} spans"));
            } else if deletion == DeletionState::Done && (spans > 0 || has_copy) {
                self.journal
                    .violation("E2", format_args!("a copy of the deleted trace {id} is left"));
            }
        }
        for key in stored.keys().filter_map(|key| EvidenceKey::parse(key)) {
            let is_live = cluster.with_newest_catalog(|state| state.evidence().contains(&key));
            if key.subject.is_pin() && is_live == Some(false) {
                self.journal.violation("P5", format_args!("{key} is in the bucket, and not live"));
            }
        }
    }
}
