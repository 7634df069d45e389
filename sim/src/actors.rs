//! The clients of the cluster: writers that send again what was not acknowledged, readers by ID,
//! searchers, and clients that delete traces. Each compares the responses with the ledger.

pub(crate) mod writer;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use clew_runtime::{Rng, StopToken};
use parking_lot::Mutex;
use serde_json::Value;

use crate::counts::{CountQuery, DASHBOARD_MAX_AGE};
use crate::http_client::{SimHttpClient, SimHttpResponse, percent_encode};
use crate::journal::EventJournal;
use crate::ledger::{
    DeletionState, GroupIndex, LedgerTrace, SAMPLED_TENANT, SPANS_PER_TRACE, SimLedger,
    SpanAckState, TraceIndex,
};

/// How long a client waits for a response.
pub(crate) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

/// Counts of the actors' requests by outcome, for the report.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct ActorStats {
    pub(crate) batches_acked: u64,
    pub(crate) batches_given_up: u64,
    pub(crate) reads_complete: u64,
    pub(crate) reads_partial: u64,
    pub(crate) reads_failed: u64,
    pub(crate) searches_complete: u64,
    pub(crate) searches_partial: u64,
    pub(crate) searches_failed: u64,
    pub(crate) counts_complete: u64,
    pub(crate) counts_partial: u64,
    pub(crate) counts_failed: u64,
    pub(crate) deleted: u64,
    pub(crate) sampled: u64,
}

/// What all actors share. Cheap to clone.
#[derive(Clone)]
pub(crate) struct ClientActors {
    pub(crate) client: SimHttpClient,
    pub(crate) ledger: SimLedger,
    pub(crate) journal: EventJournal,
    pub(crate) rng: Rng,
    pub(crate) distributors: Vec<String>,
    pub(crate) queriers: Vec<String>,
    pub(crate) stats: Arc<Mutex<ActorStats>>,
    pub(crate) speed_up: SpeedUpFlag,
    /// See [`SimOptions::bursts`](crate::SimOptions::bursts).
    pub(crate) bursts: bool,
}

/// Whether clients do everything ten times as often, for moments in which that reveals the most.
/// Clones share the value.
#[derive(Debug, Clone, Default)]
pub(crate) struct SpeedUpFlag(Arc<AtomicBool>);

impl SpeedUpFlag {
    const FACTOR: u64 = 10;

    /// Takes effect from each client's next pause.
    pub(crate) fn set(&self, is_on: bool) {
        self.0.store(is_on, Ordering::Relaxed);
    }

    fn factor(&self) -> u64 {
        if self.0.load(Ordering::Relaxed) { SpeedUpFlag::FACTOR } else { 1 }
    }
}

/// The names of a trace's spans. The first is the parent of all others.
const NAMES: [&str; SPANS_PER_TRACE] = ["root", "first", "second", "third"];

/// The trace ended longer ago than the longest pause and the longest wait of a client, so none of
/// it can still be on its way.
pub(crate) const SETTLED: Duration = Duration::from_secs(90);

/// Traces that one deletion names at most.
const DELETED_MAX: u64 = 6;

impl ClientActors {
    pub(crate) fn pick<'a>(&self, from: &'a [String]) -> &'a str {
        let at = self.rng.below(from.len() as u64);
        from.get(usize::try_from(at).unwrap_or(0)).map_or("nobody", String::as_str)
    }

    pub(crate) fn random_millis(&self, min: u64, max: u64) -> Duration {
        Duration::from_millis(min + self.rng.below(max - min + 1))
    }

    /// How long to wait before the next request, in milliseconds; shorter while clients are sped
    /// up.
    fn next_pause(&self, min: u64, max: u64) -> Duration {
        let factor = self.speed_up.factor();
        self.random_millis(min / factor, max / factor)
    }

    /// Reads traces by id until `stop`.
    pub(crate) async fn read(self, stop: StopToken) {
        while stop
            .run_until_stopped(self.client.clock.sleep(self.next_pause(100, 3_000)))
            .await
            .is_some()
        {
            let count = self.ledger.len() as u64;
            if count == 0 {
                continue;
            }
            // Half of the time one of the newest.
            let back = match self.rng.below(2) {
                0 => self.rng.below(count.min(20)),
                _ => self.rng.below(count),
            };
            let index = usize::try_from(count - 1 - back).unwrap_or(0);
            if self.rng.below(20) == 0
                && stop
                    .run_until_stopped(
                        self.check_tenant_isolation(index, self.pick(&self.queriers)),
                    )
                    .await
                    .is_none()
            {
                return;
            }
            if stop
                .run_until_stopped(self.check_read(index, self.pick(&self.queriers)))
                .await
                .is_none()
            {
                return;
            }
        }
    }

    /// Reads a trace and checks the response. Returns whether it was complete.
    pub(crate) async fn check_read(&self, index: TraceIndex, querier: &str) -> bool {
        let before = self.ledger.trace(index);
        let path = format!("/api/v2/traces/{}", before.hex());
        let response = self.client.get(querier, &path, before.tenant, RESPONSE_TIMEOUT).await;
        let after = self.ledger.trace(index);
        let is_absent =
            |response: &SimHttpResponse| response.status == 404 && before.acked_spans().is_empty();
        if before.may_be_sampled() {
            return self.check_sampled(&before, response.as_ref());
        }
        if response.as_ref().is_some_and(is_absent) {
            return true;
        }
        let Some(response) = response.filter(|response| response.status == 200) else {
            self.stats.lock().reads_failed += 1;
            return false;
        };
        let id = before.hex();
        let found = list_spans(&response.json());
        for (span, times) in &found {
            if *times > 1 {
                self.journal
                    .violation("P3", format_args!("span {span:016x} of {id} {times} times"));
            }
            let ack_state =
                after.spans.iter().position(|known| known == span).map(|at| after.ack_states[at]);
            if ack_state.is_none_or(|ack_state| ack_state == SpanAckState::Unsent) {
                self.journal.violation("P3", format_args!("nobody sent span {span:016x} of {id}"));
            }
        }
        // A deletion that was requested during the read may have taken effect.
        let acked = if after.deletion == DeletionState::None {
            before.acked_spans()
        } else {
            after.acked_spans()
        };
        if before.deletion == DeletionState::Done && !found.is_empty() && response.partial.is_none()
        {
            let count = found.len();
            self.journal.violation("D1", format_args!("{count} spans of {id} were deleted"));
        }
        let lost: Vec<_> = acked.iter().filter(|span| !found.contains_key(*span)).collect();
        let partial = response.partial.is_some();
        let (there, of) = (found.len(), acked.len());
        self.journal
            .record(format_args!("read {id} via {querier}: {there}, {of} acked, {partial}"));
        if partial {
            self.stats.lock().reads_partial += 1;
            return false;
        }
        self.stats.lock().reads_complete += 1;
        if let Some(span) = lost.first() {
            let lost = lost.len();
            self.journal.violation(
                "P2",
                format_args!("{lost} acknowledged spans of {id} are not found, as {span:016x}"),
            );
        }
        true
    }

    /// Searches until `stop`.
    pub(crate) async fn search(self, stop: StopToken) {
        while stop
            .run_until_stopped(self.client.clock.sleep(self.next_pause(1_000, 12_000)))
            .await
            .is_some()
        {
            let count = self.ledger.groups();
            if count == 0 {
                continue;
            }
            let group = self.rng.below(count as u64);
            let group = usize::try_from(group).unwrap_or(0);
            let querier = self.pick(&self.queriers);
            let kind = self.rng.below(QUERY_KINDS);
            if self.ledger.group_tenant(group) == SAMPLED_TENANT {
                continue;
            }
            if stop.run_until_stopped(self.query_group(group, kind, querier)).await.is_none() {
                return;
            }
        }
    }

    /// Queries a group and checks the response. Returns whether it was complete.
    pub(crate) async fn query_group(&self, group: GroupIndex, kind: u64, querier: &str) -> bool {
        match kind {
            COUNT => self.check_count(group, CountQuery::Group, querier).await,
            COUNT_ALL => self.check_count(group, CountQuery::Tenant, querier).await,
            kind => self.check_search(group, kind, querier).await,
        }
    }

    /// Searches for the complete traces of a group and checks the response. Returns whether the
    /// response was complete.
    async fn check_search(&self, group: GroupIndex, kind: u64, querier: &str) -> bool {
        let before = self.ledger.group(group);
        let query = search_query(kind, group);
        let path = format!("/api/search?limit=1000&spss=1&q={}", percent_encode(&query));
        let tenant = self.ledger.group_tenant(group);
        let response = self.client.get(querier, &path, tenant, RESPONSE_TIMEOUT).await;
        let after = self.ledger.group(group);
        let Some(response) = response.filter(|response| response.status == 200) else {
            self.stats.lock().searches_failed += 1;
            return false;
        };
        let partial = response.partial.is_some();
        let found = count_traces(&response);
        let there = found.len();
        self.journal
            .record(format_args!("search {query} via {querier}: {there} traces, {partial}"));
        for (id, times) in &found {
            if *times > 1 {
                self.journal
                    .violation("P3", format_args!("trace {id:032x} {times} times: {query}"));
            }
            let known = after.iter().find(|trace| trace.id == *id);
            let was_deleted =
                |trace: &LedgerTrace| trace.id == *id && trace.deletion == DeletionState::Done;
            if before.iter().any(was_deleted) && !partial {
                self.journal.violation("D1", format_args!("{id:032x} was deleted: {query}"));
            } else if !known.is_some_and(LedgerTrace::was_sent_whole) {
                let elsewhere = self.ledger.find(*id).is_some();
                self.journal.violation(
                    "P3",
                    format_args!(
                        "trace {id:032x} does not match {query}, sent at all: {elsewhere}"
                    ),
                );
            }
        }
        if partial {
            self.stats.lock().searches_partial += 1;
            return false;
        }
        self.stats.lock().searches_complete += 1;
        let is_kept =
            |(before, after): &(&LedgerTrace, &LedgerTrace)| before.is_whole() && after.is_whole();
        for (trace, _) in before.iter().zip(&after).filter(is_kept) {
            if !found.contains_key(&trace.id) {
                let id = trace.hex();
                self.journal.violation("P9", format_args!("{id} is whole and missed by {query}"));
            }
        }
        true
    }

    /// Counts the spans of a group, or of its whole tenant, by name, and compares the counts with
    /// the ledger. Returns whether the response was complete.
    pub(crate) async fn check_count(
        &self,
        group: GroupIndex,
        how: CountQuery,
        querier: &str,
    ) -> bool {
        self.check_count_since(group, how, querier, None).await
    }

    /// Refreshes a count that accepts some age. It must have what was acknowledged before that.
    pub(crate) async fn watch_dashboard(self, tenant: usize, stop: StopToken) {
        let (clock, mut history) = (&self.client.clock, VecDeque::new());
        while stop.run_until_stopped(clock.sleep(self.random_millis(2_000, 6_000))).await.is_some()
        {
            let now = clock.monotonic();
            history.push_back((now, self.ledger.tenant_traces(tenant)));
            while history.get(1).is_some_and(|(at, _)| *at + DASHBOARD_MAX_AGE <= now) {
                history.pop_front();
            }
            let group =
                (0..self.ledger.groups()).find(|of| self.ledger.group_tenant(*of) == tenant);
            let earlier = history.front().filter(|(at, _)| *at + DASHBOARD_MAX_AGE <= now);
            if let Some((group, (_, earlier))) = group.zip(earlier) {
                let querier = self.pick(&self.queriers);
                self.check_count_since(group, CountQuery::Dashboard, querier, Some(earlier)).await;
            }
        }
    }

    /// The count must have the spans that were acknowledged in `required`, or by now.
    pub(crate) async fn check_count_since(
        &self,
        group: GroupIndex,
        how: CountQuery,
        querier: &str,
        required: Option<&[LedgerTrace]>,
    ) -> bool {
        let tenant = self.ledger.group_tenant(group);
        let known = || match how {
            CountQuery::Group => self.ledger.group(group),
            _ => self.ledger.tenant_traces(tenant),
        };
        let before = known();
        let (query, path) = how.request(group, self.client.clock.now_unix().0);
        let response = self.client.get(querier, &path, tenant, RESPONSE_TIMEOUT).await;
        let after = known();
        let Some(response) = response.filter(|response| response.status == 200) else {
            self.stats.lock().counts_failed += 1;
            return false;
        };
        let partial = response.partial.is_some();
        let counts = how.read(&response.json());
        self.journal.record(format_args!("count {query} via {querier}: {counts:?}, {partial}"));
        for (at, name) in NAMES.iter().enumerate() {
            let found = counts.get(*name).copied().unwrap_or(0);
            // What was deleted before is gone; what is being deleted may be.
            // Traces that began during the query may count, too.
            let possible = after.iter().enumerate().filter(|(nth, trace)| {
                let was_deleted = |before: &LedgerTrace| before.deletion == DeletionState::Done;
                trace.ack_states[at] != SpanAckState::Unsent
                    && (partial || !before.get(*nth).is_some_and(was_deleted))
            });
            let certain =
                required.unwrap_or(&before).iter().zip(&after).filter(|(before, after)| {
                    before.ack_states[at] == SpanAckState::Acked
                        && after.deletion == DeletionState::None
                });
            let (most, least) = (possible.count(), certain.count());
            if found > most {
                let message = format_args!("{found} spans {name} where {most} were sent: {query}");
                self.journal.violation("P3", message);
            } else if found < least && !partial {
                let message =
                    format_args!("{found} spans {name} where {least} were acked: {query}");
                self.journal.violation("P2", message);
            }
        }
        let mut stats = self.stats.lock();
        match partial {
            true => stats.counts_partial += 1,
            false => stats.counts_complete += 1,
        }
        !partial
    }

    /// Deletes traces of a tenant at random intervals, until `stop`.
    pub(crate) async fn delete(self, tenant: usize, stop: StopToken) {
        while stop
            .run_until_stopped(self.client.clock.sleep(self.random_millis(5_000, 40_000)))
            .await
            .is_some()
        {
            if stop.run_until_stopped(self.delete_settled_traces(tenant)).await.is_none() {
                return;
            }
        }
    }

    /// Deletes a few traces of a tenant that ended long enough ago.
    pub(crate) async fn delete_settled_traces(&self, tenant: usize) {
        let now = self.client.clock.now_unix().0;
        let settled = u64::try_from(SETTLED.as_nanos()).unwrap_or(u64::MAX);
        let from = usize::try_from(self.rng.below(self.ledger.len().max(1) as u64)).unwrap_or(0);
        let count = usize::try_from(1 + self.rng.below(DELETED_MAX)).unwrap_or(1);
        let traces = self.ledger.settled_traces(tenant, now.saturating_sub(settled), from, count);
        if !traces.is_empty() {
            self.delete_traces(tenant, &traces).await;
        }
    }

    pub(crate) async fn delete_traces(&self, tenant: usize, traces: &[TraceIndex]) {
        let ids: Vec<String> = traces.iter().map(|at| self.ledger.trace(*at).hex()).collect();
        let path = format!("/api/deletions?traceID={}", ids.join("&traceID="));
        self.ledger.record_deletion(traces, DeletionState::Unknown);
        let querier = self.pick(&self.queriers);
        let asked = self.client.post_json(querier, &path, tenant, Bytes::new(), RESPONSE_TIMEOUT);
        let status = asked.await.map_or(0, |response| response.status);
        self.journal.record(format_args!("delete {} via {querier}: {status}", ids.join(",")));
        if status == 200 {
            self.ledger.record_deletion(traces, DeletionState::Done);
            self.stats.lock().deleted += traces.len() as u64;
        }
    }

    /// P6: requests a trace as another tenant, which must not find it.
    pub(crate) async fn check_tenant_isolation(&self, index: TraceIndex, querier: &str) {
        let trace = self.ledger.trace(index);
        let path = format!("/api/v2/traces/{}", trace.hex());
        let response = self.client.get(querier, &path, trace.tenant + 1, RESPONSE_TIMEOUT).await;
        if let Some(response) = response
            && response.status == 200
            && !list_spans(&response.json()).is_empty()
        {
            let id = trace.hex();
            self.journal.violation("P6", format_args!("{id} is shown to another tenant"));
        }
    }
}

/// The number of query kinds.
pub(crate) const QUERY_KINDS: u64 = COUNT_ALL + 1;

/// The kinds that count spans, of a group and of its tenant; all others search.
const COUNT: u64 = 3;
const COUNT_ALL: u64 = 4;

/// A query that only whole traces of a group match.
fn search_query(kind: u64, group: usize) -> String {
    match kind {
        0 => format!("{{ .group = \"g{group}\" }} | count() = {SPANS_PER_TRACE}"),
        1 => format!("{{ .group = \"g{group}\" && name = \"root\" }} >> {{ .at = 3 }}"),
        _ => format!("{{ .group = \"g{group}\" && .at = 1 }} && {{ name = \"third\" }}"),
    }
}

/// How often each span is in a trace.
pub(crate) fn list_spans(response: &Value) -> BTreeMap<u64, usize> {
    let mut found = BTreeMap::new();
    let list = |value: &Value| value.as_array().cloned().unwrap_or_default();
    for resource in list(&response["trace"]["resourceSpans"]) {
        for scope in list(&resource["scopeSpans"]) {
            for span in list(&scope["spans"]) {
                let id = BASE64.decode(span["spanId"].as_str().unwrap_or_default());
                let id = id.ok().and_then(|id| Some(u64::from_be_bytes(id.try_into().ok()?)));
                *found.entry(id.unwrap_or(0)).or_default() += 1;
            }
        }
    }
    found
}

/// How often each trace is among those found.
fn count_traces(response: &SimHttpResponse) -> BTreeMap<u128, usize> {
    let mut found = BTreeMap::new();
    for trace in response.json()["traces"].as_array().cloned().unwrap_or_default() {
        let id = u128::from_str_radix(trace["traceID"].as_str().unwrap_or_default(), 16);
        *found.entry(id.unwrap_or(0)).or_default() += 1;
    }
    found
}
