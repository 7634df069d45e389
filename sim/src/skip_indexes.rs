//! X1: no skip index outlives its blocks. X2: a query that value indexes narrow still sees whole traces.
//! That look-ups with trace indexes find every span is P2.

use std::collections::BTreeSet;
use std::time::Duration;

use clew_catalog::{CatalogState, SkipIndexKey, SkipIndexKind};
use serde_json::{Value, json};

use crate::actors::ClientActors;
use crate::cluster::SimCluster;
use crate::http_client::percent_encode;
use crate::time::retry;

/// The tenant that sends an order, and nothing else but filler.
const TENANT: usize = 51;

/// The rounds leave eight blocks in every shard, one for each compaction window.
const ROUNDS: usize = 16;
const ROUND: Duration = Duration::from_secs(20);
const FILLER_TRACES: usize = 24;

/// Two traces place the order in these rounds, and ship it in the next. One of them crosses a window.
const ORDER_ROUNDS: [usize; 2] = [4, 9];
const ORDER: &str = "ord-478a08146f";

const ATTEMPTS: usize = 20;

/// An index in the bucket whose tenant has no block in its shard and its range of positions.
pub(crate) fn find_unused_index<'a>(
    state: &CatalogState,
    keys: impl Iterator<Item = &'a String>,
) -> Option<SkipIndexKey> {
    let cluster = state.cluster()?;
    let mut live = BTreeSet::new();
    for object in state.objects() {
        for block in
            object.tenants.iter().flat_map(|it| [Some(it.clone()), it.log_block()]).flatten()
        {
            let seed = SkipIndexKey::tenant_seed(cluster, &block.tenant);
            let place = |kind: SkipIndexKind| {
                (kind, object.shard(), seed, kind.position(object.key, &block))
            };
            live.extend(SkipIndexKind::ALL.map(place));
        }
    }
    keys.filter_map(|key| Some(SkipIndexKey::parse(key)?.0)).find(|key| {
        let [first, last] = [key.first, key.last].map(|at| (key.kind, key.shard, key.seed, at));
        live.range(first..=last).next().is_none()
    })
}

pub(crate) const fn has_value_search(seed: u64) -> bool {
    seed % 4 == 1
}

impl ClientActors {
    /// Only the first fragment of a trace has the value that queries look for.
    pub(crate) async fn check_value_search(&self, cluster: &SimCluster) {
        let new_id = || format!("{:032x}", self.rng.next_u64().max(1));
        let orders = ORDER_ROUNDS.map(|round| (round, new_id()));
        for round in 0..ROUNDS {
            let mut spans =
                Vec::from_iter((0..FILLER_TRACES).map(|_| self.span(&new_id(), "browse", "none")));
            for (placed, id) in &orders {
                spans.extend((round == *placed).then(|| self.span(id, "place", ORDER)));
                spans.extend((round == placed + 1).then(|| self.span(id, "ship", "none")));
            }
            let export = |_| self.export(TENANT, &spans);
            if retry(&cluster.clock, ATTEMPTS, Duration::from_secs(1), export).await.is_none() {
                self.journal.violation("heal", format_args!("tenant {TENANT} cannot send spans"));
            }
            cluster.clock.sleep(ROUND).await;
        }
        let placed =
            [format!(r#"{{ span.order = "{ORDER}" }}"#), format!(r#"{{ "{}" }}"#, &ORDER[4..])];
        for query in placed.map(|placed| format!(r#"{placed} && {{ name = "ship" }}"#)) {
            let path = format!("/api/search?q={}", percent_encode(&query));
            let Some(found) = self.read_json(TENANT, &path).await else { return };
            let found = found["traces"].as_array().map_or(0, Vec::len);
            if found != orders.len() {
                self.journal.violation("X2", format_args!("{found} traces match {query}"));
            }
        }
        let Some(values) = self.read_json(TENANT, "/api/search/tag/order/values").await else {
            return;
        };
        if values["tagValues"] != json!(["none", ORDER]) {
            self.journal.violation("X2", format_args!("the orders are {}", values["tagValues"]));
        }
    }

    fn span(&self, trace_id: &str, name: &str, order: &str) -> Value {
        let now = self.client.clock.now_unix().0;
        json!({
            "traceId": trace_id,
            "spanId": format!("{:016x}", self.rng.next_u64().max(1)),
            "name": name,
            "startTimeUnixNano": (now - 1_000).to_string(),
            "endTimeUnixNano": now.to_string(),
            "attributes": [{"key": "order", "value": {"stringValue": order}}],
        })
    }
}
