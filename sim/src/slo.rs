//! O1: an SLO counts every request once, and keeps its counts when the spans are gone.

use std::time::Duration;

use bytes::Bytes;
use serde_json::json;

use crate::actors::{ClientActors, RESPONSE_TIMEOUT};
use crate::ledger::{DeletionState, LedgerTrace, SpanAckState};

const TENANT: usize = 0;

const ATTEMPTS: usize = 30;

/// Recording an SLO takes more queries than all clients together, so only some runs have one.
pub(crate) const fn has_slo(seed: u64) -> bool {
    seed.is_multiple_of(5)
}

impl ClientActors {
    /// Sets an SLO for root spans. It selects them by an attribute, so it needs a record.
    pub(crate) async fn set_slo(&self) {
        let slo = json!({"service": "shop", "filter": "{ span.at = 0 }", "target": 99});
        // A new cluster first has to reach the feature level.
        for _ in 0..ATTEMPTS {
            let (querier, body) = (self.pick(&self.queriers), Bytes::from(slo.to_string()));
            let response =
                self.client.put(querier, "/api/slos/roots", TENANT, body, RESPONSE_TIMEOUT).await;
            if response.is_some_and(|response| response.status < 300) {
                return;
            }
            self.client.clock.sleep(Duration::from_secs(1)).await;
        }
        self.journal.violation("O1", format_args!("cannot set an SLO"));
    }

    /// Checks the SLO of a healthy cluster. Deleting traces stands in for their expiry.
    pub(crate) async fn check_slo(&self) {
        let traces = self.ledger.tenant_traces(TENANT);
        let is_stored = |trace: &&LedgerTrace| {
            trace.ack_states[0] == SpanAckState::Acked && trace.deletion == DeletionState::None
        };
        let least = traces.iter().filter(is_stored).count() as u64;
        let most = traces.iter().filter(|trace| trace.ack_states[0] != SpanAckState::Unsent).count()
            as u64;
        let before = self.slo_requests(self.pick(&self.queriers)).await;
        if !before.is_some_and(|count| (least..=most).contains(&count)) {
            let message = format_args!("the SLO has {before:?} requests, not {least} to {most}");
            self.journal.violation("O1", message);
        }
        self.delete_settled_traces(TENANT).await;
        for querier in &self.queriers {
            let after = self.slo_requests(querier).await;
            if after != before {
                let message = format_args!("the SLO went from {before:?} to {after:?} requests");
                self.journal.violation("O1", message);
            }
        }
    }

    /// `None` unless the response is complete.
    async fn slo_requests(&self, querier: &str) -> Option<u64> {
        let response =
            self.client.get(querier, "/api/slos", TENANT, RESPONSE_TIMEOUT).await?.json();
        response["slos"][0]["total"].as_u64().filter(|_| response["status"] != "PARTIAL")
    }
}
