//! S3: calls and failures stay the same when different jobs remove the parts of their traces.

use std::time::Duration;

use clew_catalog::{CatalogState, TenantBlock};
use serde_json::{Value, json};

use crate::actors::ClientActors;
use crate::cluster::SimCluster;
use crate::counts::DASHBOARD_MAX_AGE;
use crate::http_client::tenant_name;

const TENANT: usize = 42;

pub(crate) const RULE: &str = "keep none after 100s for tenant-42";

const TRACES: u64 = 12;

/// Longer than a compaction window, so that no merge joins the parts.
const PAUSE: Duration = Duration::from_secs(50);

/// How often, and how many times, the catalog is checked for the end of sampling.
const POLL: Duration = Duration::from_secs(5);
const POLLS_MAX: usize = 60;

/// It takes minutes, so only some runs check this.
pub(crate) const fn has_sampled_calls(seed: u64) -> bool {
    seed % 4 == 1
}

impl ClientActors {
    /// Every request of `web` fails in `api`. Either side may be the one that arrives late.
    pub(crate) async fn check_sampled_calls(&self, cluster: &SimCluster) {
        let began = cluster.clock.now_unix();
        let (mut early, mut late) = (Vec::new(), Vec::new());
        for number in 0..TRACES {
            let id = format!("{:016x}", self.rng.next_u64().max(1));
            let span = |number: u64, kind: &str, service: &str| {
                let mut span = json!({
                    "traceId": id, "id": number.to_string(), "kind": kind, "name": "get",
                    "localEndpoint": {"serviceName": service}, "tags": {"error": "broken"},
                    "timestamp": began.0 / 1_000 + number, "duration": 100 - 10 * number,
                });
                if number > 1 {
                    span["parentId"] = json!((number - 1).to_string());
                }
                span
            };
            let (of_web, of_api) =
                if number % 2 == 0 { (&mut early, &mut late) } else { (&mut late, &mut early) };
            of_web.extend([span(1, "SERVER", "web"), span(2, "CLIENT", "web")]);
            of_api.push(span(3, "SERVER", "api"));
        }
        for spans in [early, late] {
            self.send_zipkin(cluster, TENANT, spans).await;
            cluster.clock.sleep(PAUSE).await;
        }
        let has_spans = |state: &CatalogState| {
            let is_left =
                |it: &TenantBlock| it.spans > 0 && it.tenant.as_str() == tenant_name(TENANT);
            state.objects().any(|object| object.tenants.iter().any(is_left))
        };
        for _ in
            (0..POLLS_MAX).take_while(|_| cluster.with_newest_catalog(has_spans) != Some(false))
        {
            cluster.clock.sleep(POLL).await;
        }
        let range = format!("start={}&end={}", began.as_seconds() - 60, began.as_seconds() + 120);
        self.check_failures_and_calls(&range).await;
        // The first request causes head sums, which the others read.
        for _ in 0..3 {
            let max_age = DASHBOARD_MAX_AGE.as_secs();
            self.check_failures_and_calls(&format!("{range}&max_age={max_age}s")).await;
            cluster.clock.sleep(POLL).await;
        }
    }

    async fn check_failures_and_calls(&self, range: &str) {
        let Some(errors) = self.read_json(TENANT, &format!("/api/errors?{range}")).await else {
            return;
        };
        let Some(graph) = self.read_json(TENANT, &format!("/api/service-graph?{range}")).await
        else {
            return;
        };
        let list = |items: &Value| items.as_array().cloned().unwrap_or_default().into_iter();
        let failures =
            list(&errors["groups"]).map(|it| json!([it["service"], it["count"].as_f64()]));
        let calls = list(&graph["edges"]).filter(|edge| edge["from"]["name"] == "web");
        let calls = calls.map(|edge| json!([edge["to"]["name"], edge["requests"].as_f64()]));
        let found = Value::from_iter(failures.chain(calls));
        if found != json!([["api", TRACES as f64], ["api", TRACES as f64]]) {
            self.journal
                .violation("S3", format_args!("failures and calls after sampling: {found}"));
        }
    }
}
