//! Log records that come early, late, twice and without spans.
//!
//! - L1: a trace shows each acknowledged record, once.
//! - L2: records go when their trace is deleted or sampled away. Without spans, only errors stay.

use std::sync::Arc;
use std::time::Duration;

use clew_runtime::StopToken;
use futures::future::join_all;
use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::SimOptions;
use crate::actors::{ClientActors, RESPONSE_TIMEOUT, SETTLED};
use crate::http_client::SimHttpResponse;
use crate::layout::HORIZON;
use crate::ledger::DeletionState;
use crate::requests::export_request;

const TENANT: usize = 30;

pub(crate) const RULES: [&str; 2] =
    ["keep all for tenant-30 when { name = `kept` }", "keep none after 100s for tenant-30"];

/// How much longer than spans the records of sampled traces take to leave the bucket.
pub(crate) const LAST_CHECK: Duration = Duration::from_secs(170);

const TRACES: usize = 36;
const ATTEMPTS: usize = 6;
const SPAN_ID: &str = "0000000000000001";

/// The bodies of the records of each trace.
const EARLY: &str = "early record";
const ERROR: &str = "error record";
const LATE: &str = "late record";

/// Logs make a run longer, so only some have them.
pub(crate) fn has_logs(options: &SimOptions) -> bool {
    match options.injected_bug.as_deref() {
        Some(bug) => matches!(bug, "bug::detached_is_orphan" | "bug::logs_outlive_deletion"),
        None => options.seed % 3 == 1,
    }
}

/// The traces whose senders have finished.
pub(crate) type LogLedger = Arc<Mutex<Vec<LoggedTrace>>>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SpanFate {
    Kept,
    Sampled,
    Unsent,
}

#[derive(Debug)]
pub(crate) struct LoggedTrace {
    id: String,
    time: u64,
    fate: SpanFate,
    acked: Vec<&'static str>,
    /// Whether its span was acknowledged within the horizon of its first records.
    is_span_in_time: bool,
    deletion: DeletionState,
}

impl LoggedTrace {
    fn path(&self) -> String {
        format!("/api/v2/traces/{}", self.id)
    }

    fn must_show(&self, record: &'static str) -> bool {
        self.acked.contains(&record)
            && self.fate != SpanFate::Sampled
            && self.deletion == DeletionState::None
            && (record == ERROR || self.is_span_in_time)
    }
}

impl ClientActors {
    /// Begins traces at random times within `period`.
    pub(crate) async fn write_logs(self, ledger: LogLedger, period: Duration, stop: StopToken) {
        let mut senders = Vec::new();
        for number in 0..TRACES {
            let (actors, ledger, stop) = (&self, &ledger, &stop);
            senders.push(async move {
                let ClientActors { client, rng, .. } = actors;
                // Those that are deleted come first, because they have to settle.
                let is_deleted = number % 4 == 0;
                let millis = period.as_secs() * if is_deleted { 100 } else { 1_000 };
                client.clock.sleep(actors.random_millis(0, millis)).await;
                let mut trace = LoggedTrace {
                    id: format!("{:016x}{:016x}", rng.next_u64(), rng.next_u64()),
                    time: client.clock.now_unix().0,
                    fate: [SpanFate::Kept, SpanFate::Sampled, SpanFate::Unsent][number % 3],
                    acked: Vec::new(),
                    is_span_in_time: false,
                    deletion: DeletionState::None,
                };
                stop.run_until_stopped(actors.send_logged_trace(&mut trace)).await;
                if is_deleted {
                    actors.delete_logged_trace(&mut trace).await;
                }
                ledger.lock().push(trace);
            });
        }
        join_all(senders).await;
    }

    async fn send_logged_trace(&self, trace: &mut LoggedTrace) {
        let clock = &self.client.clock;
        let began = clock.monotonic();
        self.send_records(trace, [EARLY, ERROR]).await;
        clock.sleep(self.random_millis(0, 20_000)).await;
        if trace.fate != SpanFate::Unsent {
            let span = json!({
                "traceId": trace.id,
                "spanId": SPAN_ID,
                "name": if trace.fate == SpanFate::Kept { "kept" } else { "sampled" },
                "startTimeUnixNano": trace.time,
                "endTimeUnixNano": trace.time + 1,
            });
            let is_acked = self.post_with_retries("/v1/traces", &export_request(&[span])).await;
            trace.is_span_in_time = is_acked && clock.monotonic() < began + HORIZON * 5 / 6;
        }
        clock.sleep(self.random_millis(0, 45_000)).await;
        self.send_records(trace, [ERROR, LATE]).await;
    }

    async fn send_records(&self, trace: &mut LoggedTrace, bodies: [&'static str; 2]) {
        let records = bodies.map(|body| {
            json!({
                "traceId": trace.id,
                "spanId": SPAN_ID,
                "timeUnixNano": trace.time,
                "severityNumber": if body == ERROR { 17 } else { 9 },
                "body": {"stringValue": body},
            })
        });
        let request = json!({"resourceLogs": [{"scopeLogs": [{"logRecords": records}]}]});
        if self.post_with_retries("/v1/logs", &request).await {
            trace.acked.extend(bodies);
        }
        self.read_records(trace).await;
    }

    async fn delete_logged_trace(&self, trace: &mut LoggedTrace) {
        self.client.clock.sleep(SETTLED).await;
        trace.deletion = self.request_deletion(TENANT, &format!("traceID={}", trace.id)).await;
        self.read_records(trace).await;
    }

    /// Returns whether the request was acknowledged.
    async fn post_with_retries(&self, path: &str, request: &Value) -> bool {
        for _ in 0..ATTEMPTS {
            let (to, body) = (self.pick(&self.distributors), request.to_string().into());
            let response = self.client.post_json(to, path, TENANT, body, RESPONSE_TIMEOUT).await;
            let status = response.map_or(0, |response| response.status);
            self.journal.record(format_args!("post {request} via {to}: {status}"));
            if status == 200 {
                return true;
            }
            self.client.clock.sleep(self.random_millis(100, 1_500)).await;
        }
        false
    }

    /// Reads a trace, and checks the response if it is complete.
    async fn read_records(&self, trace: &LoggedTrace) -> Option<SimHttpResponse> {
        let response = self.query(TENANT, &trace.path()).await;
        // Records that were dropped while they waited for a late span are counted, and nothing else.
        let is_expected = |missing: &str| {
            !trace.is_span_in_time && missing.contains("trace_logs_max") && !missing.contains("; ")
        };
        let response = response
            .filter(|it| it.status == 200 && it.partial.as_deref().is_none_or(is_expected))?;
        for record in [EARLY, ERROR, LATE] {
            let times = occurrences(&response, record);
            if times > 1 || times == 0 && trace.must_show(record) {
                self.journal.violation("L1", format_args!("{record} {times} times in {trace:?}"));
            } else if times > 0 && trace.deletion == DeletionState::Done {
                self.journal.violation("L2", format_args!("{record} outlives {trace:?}"));
            }
        }
        Some(SimHttpResponse { partial: None, ..response })
    }

    pub(crate) async fn check_final_logs(&self, ledger: &LogLedger) {
        let traces = std::mem::take(&mut *ledger.lock());
        if traces.iter().all(|trace| trace.acked.is_empty()) {
            self.journal.violation("L1", format_args!("no record was acknowledged"));
        }
        for trace in &traces {
            let response =
                self.retry_until_complete(&trace.path(), || self.read_records(trace)).await;
            let shows = |text| response.as_ref().is_some_and(|it| occurrences(it, text) > 0);
            let was_sampled = trace.fate == SpanFate::Sampled && trace.is_span_in_time;
            if shows(clew_model::logs::PLACEHOLDER) && (was_sampled || shows(EARLY) || shows(LATE))
            {
                self.journal.violation("L2", format_args!("records stay without spans: {trace:?}"));
            }
        }
    }
}

fn occurrences(response: &SimHttpResponse, text: &str) -> usize {
    String::from_utf8_lossy(&response.body).matches(text).count()
}
