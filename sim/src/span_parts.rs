//! The parts of a Zipkin span become one span, in any order, with retries, and across flushes (P3).

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::actors::ClientActors;
use crate::actors::writer::FLUSHED;
use crate::cluster::SimCluster;
use crate::counts::CountQuery;
use crate::http_client::percent_encode;

/// The tenant that sends parts, and nothing else.
const TENANT: usize = 8;
const TRACES: usize = 8;

/// No single part matches this.
const QUERY: &str = r#"{ name = "get" && status = error && span.user = "ann" }"#;

impl ClientActors {
    pub(crate) async fn check_span_parts(&self, cluster: &SimCluster) {
        let [early, late] = self.draw_span_parts();
        self.send_zipkin(cluster, TENANT, early).await;
        cluster.clock.sleep(FLUSHED).await;
        self.send_zipkin(cluster, TENANT, late).await;
        let search = format!("/api/search?q={}", percent_encode(QUERY));
        let Some(found) = self.read_json(TENANT, &search).await else { return };
        let found = found["traces"].as_array().map_or(0, Vec::len);
        if found != TRACES {
            self.journal.violation("P3", format_args!("{found} of {TRACES} spans have all parts"));
        }
        for query in [CountQuery::Tenant, CountQuery::Promql] {
            let (text, path) = query.request(0, cluster.clock.now_unix().0);
            let Some(response) = self.read_json(TENANT, &path).await else { return };
            let counts = query.read(&response);
            if counts != BTreeMap::from([("get".to_owned(), TRACES)]) {
                self.journal.violation("P3", format_args!("{text} counts parts: {counts:?}"));
            }
        }
    }

    /// Two batches. Each part is in one of them, or in both.
    fn draw_span_parts(&self) -> [Vec<Value>; 2] {
        let micros = self.client.clock.now_unix().0 / 1_000;
        let mut batches = [Vec::new(), Vec::new()];
        for _ in 0..TRACES {
            let trace_id = format!("{:016x}", self.rng.next_u64().max(1));
            for mut part in [
                json!({"kind": "SERVER", "name": "get", "timestamp": micros, "duration": 5}),
                json!({"kind": "SERVER", "tags": {"error": "500"}}),
                json!({"localEndpoint": {"serviceName": "web"}, "tags": {"user": "ann"}}),
            ] {
                part["traceId"] = json!(trace_id);
                part["id"] = json!("1");
                let skipped = self.rng.next_u64() % 3;
                for (_, batch) in (0..).zip(&mut batches).filter(|(at, _)| *at != skipped) {
                    batch.push(part.clone());
                }
            }
        }
        batches
    }
}
