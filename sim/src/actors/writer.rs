//! Clients that send parts of traces, and repeat what was not acknowledged.

use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use clew_runtime::StopToken;
use futures::future::join_all;
use serde_json::{Value, json};

use super::{ClientActors, NAMES, RESPONSE_TIMEOUT};
use crate::counts::CountQuery;
use crate::ledger::{
    DeletionState, LedgerTrace, SAMPLED_TENANT, SPANS_PER_TRACE, SpanAckState, TraceIndex,
};

/// Without faults, a span is in a block after this time.
pub(crate) const FLUSHED: Duration = Duration::from_secs(16);

/// After how many milliseconds a sender's queue repeats a trace: longer than the trace horizon.
const LATE_RETRY: (u64, u64) = (40_000, 120_000);

/// How often a writer sends the same bytes before it gives up.
const ATTEMPTS: u64 = 6;

/// Writes nothing else and has no sampling rules, so that the ledger knows its exact counts.
const RESENDING_TENANT: usize = 6;

/// The spans of one export request.
struct SpanBatch {
    number: u64,
    tenant: usize,
    span_refs: Vec<(TraceIndex, usize)>,
    body: Bytes,
}

impl ClientActors {
    /// Writes for a tenant until `stop`: new traces, and what is missing of earlier ones.
    pub(crate) async fn write(self, tenant: usize, pause_max: u64, stop: StopToken) {
        let clock = self.client.clock.clone();
        let mut number = self.rng.below(1_000) * 1_000_000;
        let mut open: Vec<(Duration, TraceIndex, Range<usize>)> = Vec::new();
        while stop.run_until_stopped(clock.sleep(self.next_pause(20, pause_max))).await.is_some() {
            number += 1;
            let now = clock.monotonic();
            let mut span_refs = Vec::new();
            // The halves and retries that are due, beside the first half of a new trace or two.
            open.retain(|(at, trace, spans)| {
                let is_due = *at <= now;
                if is_due {
                    span_refs.extend(spans.clone().map(|span| (*trace, span)));
                }
                !is_due
            });
            for _ in 0..=self.rng.below(2) {
                let trace = self.new_trace(tenant);
                if self.rng.below(4) == 0 {
                    span_refs.extend((0..SPANS_PER_TRACE).map(|span| (trace, span)));
                    if tenant != SAMPLED_TENANT && self.rng.below(2) == 0 {
                        let delay = self.random_millis(LATE_RETRY.0, LATE_RETRY.1);
                        open.push((now + delay, trace, 0..SPANS_PER_TRACE));
                    }
                } else {
                    span_refs.extend([(trace, 0), (trace, 1)]);
                    // Some second halves come very late.
                    if tenant != SAMPLED_TENANT || self.rng.below(2) == 0 {
                        let delay = self.random_millis(500, 45_000);
                        open.push((now + delay, trace, 2..SPANS_PER_TRACE));
                    }
                }
            }
            let body = self.encode(&span_refs);
            let batch = SpanBatch { number, tenant, span_refs, body };
            let sent = async {
                if self.bursts { self.send_burst(&batch).await } else { self.send(&batch).await }
            };
            if stop.run_until_stopped(sent).await.is_none() {
                return;
            }
            for (trace, span) in &batch.span_refs {
                if *span + 1 == SPANS_PER_TRACE && open.iter().all(|(_, other, _)| other != trace) {
                    self.ledger.record_ended(*trace, clock.now_unix().0);
                }
            }
        }
    }

    /// Sends the second halves that no writer has sent.
    pub(crate) async fn send_remaining_halves(&self) {
        let is_half = |index: &TraceIndex| {
            let LedgerTrace { tenant, ack_states, .. } = self.ledger.trace(*index);
            tenant == SAMPLED_TENANT
                && ack_states[1] == SpanAckState::Acked
                && ack_states[2] == SpanAckState::Unsent
        };
        let late: Vec<TraceIndex> = (0..self.ledger.len()).filter(is_half).collect();
        for (number, traces) in (1..).zip(late.chunks(8)) {
            let span_refs: Vec<_> = traces.iter().flat_map(|at| [(*at, 2), (*at, 3)]).collect();
            let body = self.encode(&span_refs);
            self.send(&SpanBatch { number, tenant: SAMPLED_TENANT, span_refs, body }).await;
            let now = self.client.clock.now_unix().0;
            traces.iter().for_each(|trace| self.ledger.record_ended(*trace, now));
        }
    }

    /// Sends a trace again after it was flushed, and counts its spans.
    pub(crate) async fn check_resent_counts_once(&self) {
        let tenant = RESENDING_TENANT;
        let trace = self.new_trace(tenant);
        self.send_spans(tenant, &[trace], 0..SPANS_PER_TRACE).await;
        self.client.clock.sleep(FLUSHED).await;
        self.send_spans(tenant, &[trace], 0..SPANS_PER_TRACE).await;
        let group = self.ledger.trace_group(trace);
        self.check_count(group, CountQuery::Promql, self.pick(&self.queriers)).await;
    }

    /// Sends some spans of each of the traces, which belong to `tenant`, in one request.
    pub(crate) async fn send_spans(
        &self,
        tenant: usize,
        traces: &[TraceIndex],
        spans: Range<usize>,
    ) {
        let of_trace = |trace: &TraceIndex| std::iter::repeat(*trace).zip(spans.clone());
        self.send_span_refs(tenant, traces.iter().flat_map(of_trace).collect()).await;
    }

    /// Sends spans, each given by its trace and its position there, in one request.
    pub(crate) async fn send_span_refs(&self, tenant: usize, span_refs: Vec<(TraceIndex, usize)>) {
        self.send(&SpanBatch { number: 0, tenant, body: self.encode(&span_refs), span_refs }).await;
    }

    pub(crate) fn new_traces(&self, tenant: usize, count: usize) -> Vec<TraceIndex> {
        (0..count).map(|_| self.new_trace(tenant)).collect()
    }

    pub(crate) fn new_trace(&self, tenant: usize) -> TraceIndex {
        let id = u128::from(self.rng.next_u64()) << 64 | u128::from(self.rng.next_u64());
        self.ledger.add(LedgerTrace {
            id,
            tenant,
            deletion: DeletionState::None,
            ended_unix_nanos: None,
            spans: std::array::from_fn(|_| self.rng.next_u64().max(1)),
            ack_states: [SpanAckState::Unsent; SPANS_PER_TRACE],
            began_unix_nanos: self.client.clock.now_unix().0,
        })
    }

    /// OTLP/JSON of the spans.
    fn encode(&self, span_refs: &[(TraceIndex, usize)]) -> Bytes {
        let span = |(index, at): &(TraceIndex, usize)| {
            let trace = self.ledger.trace(*index);
            let start = trace.half_began_unix_nanos(*at) + 1_000_000 * *at as u64;
            let name = NAMES[*at];
            let mut span = json!({
                "traceId": trace.hex(),
                "spanId": format!("{:016x}", trace.spans[*at]),
                "name": name,
                "kind": 2,
                "startTimeUnixNano": start.to_string(),
                "endTimeUnixNano": (start + 500_000).to_string(),
                "attributes": [
                    {"key": "group", "value": {"stringValue": format!("g{}", self.ledger.trace_group(*index))}},
                    {"key": "at", "value": {"intValue": at.to_string()}},
                ],
            });
            if *at > 0 {
                span["parentSpanId"] = json!(format!("{:016x}", trace.spans[0]));
            }
            span
        };
        let spans: Vec<Value> = span_refs.iter().map(span).collect();
        let resource = json!({"attributes": [
            {"key": "service.name", "value": {"stringValue": "shop"}},
        ]});
        let body = json!({"resourceSpans": [
            {"resource": resource, "scopeSpans": [{"spans": spans}]},
        ]});
        Bytes::from(body.to_string())
    }

    /// Sends each span of a batch in a request of its own, all at once to one distributor.
    async fn send_burst(&self, batch: &SpanBatch) {
        let to = self.pick(&self.distributors);
        let send_span = |span_ref: &(TraceIndex, usize)| {
            let span_refs = vec![*span_ref];
            let single = SpanBatch { body: self.encode(&span_refs), span_refs, ..*batch };
            async move { self.send_first_to(Some(to), &single).await }
        };
        join_all(batch.span_refs.iter().map(send_span)).await;
    }

    /// Sends a batch until it is acknowledged, or given up.
    async fn send(&self, batch: &SpanBatch) {
        self.send_first_to(None, batch).await;
    }

    /// As [`ClientActors::send`]. The first attempt goes to `first`, if there is one.
    async fn send_first_to(&self, mut first: Option<&str>, batch: &SpanBatch) {
        self.ledger.record_spans(&batch.span_refs, SpanAckState::Unknown);
        let post = |to| {
            let body = batch.body.clone();
            self.client.post_json(to, "/v1/traces", batch.tenant, body, RESPONSE_TIMEOUT)
        };
        let attempts = if self.rng.below(20) == 0 { 1 } else { ATTEMPTS };
        for attempt in 1..=attempts {
            let to = first.take().unwrap_or_else(|| self.pick(&self.distributors));
            let response = post(to).await;
            let status = response.as_ref().map_or(0, |response| response.status);
            let number = batch.number;
            self.journal
                .record(format_args!("write {number} via {to} attempt {attempt}: {status}"));
            match response {
                Some(response) if response.status == 200 => {
                    if response.json()["partialSuccess"]["rejectedSpans"].is_string() {
                        let text = response.text();
                        self.journal.violation("P1", format_args!("good spans refused: {text}"));
                    }
                    self.ledger.record_spans(&batch.span_refs, SpanAckState::Acked);
                    self.stats.lock().batches_acked += 1;
                    // A client that has not received the response sends everything again.
                    if self.rng.below(20) == 0 {
                        post(self.pick(&self.distributors)).await;
                    }
                    return;
                }
                Some(response) if response.status == 400 => {
                    let text = response.text();
                    self.journal.violation("P1", format_args!("a good batch is bad: {text}"));
                    return;
                }
                response => {
                    response.iter().for_each(|response| self.check_refusal(response));
                    self.client.clock.sleep(self.next_pause(100, 1_500)).await;
                }
            }
        }
        self.stats.lock().batches_given_up += 1;
    }
}
