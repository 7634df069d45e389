//! A1: a document has the same versions on every querier, also if a change is repeated.
//! A2: an alert fires, and an evaluation that fails does not end it.

use std::time::Duration;

use serde_json::{Value, json};

use crate::actors::{ClientActors, RESPONSE_TIMEOUT};
use crate::cluster::SimCluster;

const TENANT: usize = 71;

const ATTEMPTS: usize = 30;

pub(crate) const fn has_documents(seed: u64) -> bool {
    seed % 5 == 1
}

impl ClientActors {
    pub(crate) async fn check_documents(&self, cluster: &SimCluster) {
        let now = cluster.clock.now_unix().as_seconds() / 60;
        self.send_requests(cluster, (TENANT, "payments"), now - 5..now - 2, true).await;
        let firing = "{ status = error } | count_over_time() > 5";
        // This one fails, because it divides by zero.
        let failing = "{ 1 / span:childCount = 1 } | count_over_time() > 5";
        // Only the querier that has seen an alert can keep it.
        let querier = self.pick(&self.queriers);
        for (query, has_problem) in [(firing, false), (firing, false), (failing, true)] {
            self.put_rule(query).await;
            let listed =
                self.client.get(querier, "/api/alert-rules", TENANT, RESPONSE_TIMEOUT).await;
            let rule = &listed.map(|response| response.json()).unwrap_or_default()["rules"][0];
            if rule["state"] != "firing" || rule["problem"].is_string() != has_problem {
                return self.journal.violation("A2", format_args!("the rule has become {rule}"));
            }
        }
        for querier in &self.queriers {
            let path = "/api/documents?name=failures";
            let listed = self.client.get(querier, path, TENANT, RESPONSE_TIMEOUT).await;
            let listed: Value = listed.map(|response| response.json()).unwrap_or_default();
            let versions = listed["documents"][0]["versions"].as_array().into_iter().flatten();
            if Vec::from_iter(versions.map(|of| of["content"]["query"].clone()))
                != [failing, firing]
            {
                self.journal.violation("A1", format_args!("the versions are {listed}"));
            }
        }
    }

    async fn put_rule(&self, query: &str) {
        let (path, rule) = ("/api/alert-rules/failures", json!({"query": query, "window": "30m"}));
        for _ in 0..ATTEMPTS {
            let (querier, body) = (self.pick(&self.queriers), rule.to_string().into());
            let response = self.client.put(querier, path, TENANT, body, RESPONSE_TIMEOUT).await;
            if response.is_some_and(|response| response.status < 300) {
                return;
            }
            self.client.clock.sleep(Duration::from_secs(1)).await;
        }
        self.journal.violation("A1", format_args!("cannot store a rule"));
    }
}
