//! Reads during the load. They measure how soon after its ack a span is found, by ID and by search,
//! and the latency of searches.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use clew_runtime::{Clock, TaskSpawner};
use http::StatusCode;
use parking_lot::Mutex;

use super::feed::{ExportBatch, ProbeSpan};
use crate::check::{contains_span, contains_trace};
use crate::error::LoadtestError;
use crate::measure::{ReadKind, RunStats};
use crate::target::{SecondsRange, TempoClient, TempoResponse};

/// The maximum number of reads in flight.
const IN_FLIGHT_MAX: usize = 256;
/// The first pause between attempts to find a span. It grows by half each time.
const PAUSE_MIN: Duration = Duration::from_millis(2);
/// The longest pause between attempts.
const PAUSE_MAX: Duration = Duration::from_millis(250);
/// How long to poll for a span.
const POLL_TIMEOUT: Duration = Duration::from_secs(30);

/// The reads of a run.
pub(super) struct ReadProbes {
    pub(super) tempo: TempoClient,
    pub(super) stats: Arc<RunStats>,
    pub(super) clock: Clock,
    pub(super) tasks: TaskSpawner,
    /// The time range of searches.
    pub(super) range: SecondsRange,
    /// A span found later than this after its ack is late.
    pub(super) found_within: Duration,
    /// Probes that wait for the next ack.
    pub(super) pending: Mutex<VecDeque<ReadKind>>,
    pub(super) in_flight: AtomicUsize,
}

/// The searches that run during the load.
const SEARCHES: [&str; 3] = [
    r#"{ span.http.request.method = "GET" }"#,
    r#"{ resource.service.name = "checkout" && status = error }"#,
    "{ span.http.response.status_code >= 500 }",
];

impl ReadProbes {
    /// Starts `rate` reads per second until `stopped` returns true. Half of them poll for the next
    /// acknowledged span.
    pub(super) async fn run(self: Arc<Self>, rate: f64, tenants: u64, stopped: impl Fn() -> bool) {
        let start = self.clock.monotonic();
        let mut count: u64 = 0;
        while !stopped() {
            let due = Duration::try_from_secs_f64(count as f64 / rate).unwrap_or(Duration::MAX);
            let now = self.clock.monotonic().saturating_sub(start);
            // A low rate must not keep the run from ending.
            self.clock.sleep(due.saturating_sub(now).min(Duration::from_millis(200))).await;
            if due > now + Duration::from_millis(200) {
                continue;
            }
            let turn = count / 4;
            match count % 4 {
                0 => self.enqueue(ReadKind::FoundById),
                1 => self.enqueue(ReadKind::FoundBySearch),
                _ => {
                    let index = usize::try_from(turn).unwrap_or(0) % SEARCHES.len();
                    self.start(Self::search(Arc::clone(&self), turn % tenants, SEARCHES[index]));
                }
            }
            count += 1;
        }
    }

    /// Waits for all reads in flight.
    pub(super) async fn finish(&self) {
        self.pending.lock().clear();
        while self.in_flight.load(Ordering::Relaxed) > 0 {
            self.clock.sleep(Duration::from_millis(20)).await;
        }
    }

    fn enqueue(&self, kind: ReadKind) {
        let mut pending = self.pending.lock();
        if pending.len() < IN_FLIGHT_MAX {
            pending.push_back(kind);
        } else {
            self.stats.record_read_skipped();
        }
    }

    /// Starts a pending probe, if any, for a request that was acknowledged at the monotonic time
    /// `acked`.
    pub(super) fn offer(self: &Arc<Self>, batch: &ExportBatch, acked: Duration) {
        let Some(sample) = &batch.sample else { return };
        let Some(kind) = self.pending.lock().pop_front() else { return };
        let poll =
            Self::poll_until_found(Arc::clone(self), kind, batch.tenant, sample.clone(), acked);
        self.start(poll);
    }

    fn start(self: &Arc<Self>, read: impl Future<Output = ()> + Send + 'static) {
        if self.in_flight.fetch_add(1, Ordering::Relaxed) >= IN_FLIGHT_MAX {
            self.in_flight.fetch_sub(1, Ordering::Relaxed);
            self.stats.record_read_skipped();
            return;
        }
        let probes = Arc::clone(self);
        self.tasks.spawn(async move {
            read.await;
            probes.in_flight.fetch_sub(1, Ordering::Relaxed);
        });
    }

    async fn search(self: Arc<Self>, tenant: u64, query: &'static str) {
        let response = self.tempo.search(tenant, query, 20, self.range).await;
        self.record(ReadKind::Search, response);
    }

    async fn poll_until_found(
        self: Arc<Self>,
        kind: ReadKind,
        tenant: u64,
        sample: ProbeSpan,
        acked: Duration,
    ) {
        let mut pause = PAUSE_MIN;
        loop {
            let found = match kind {
                ReadKind::FoundBySearch => self.is_found_by_search(tenant, &sample).await,
                _ => self.is_found_by_id(tenant, &sample).await,
            };
            let since = self.clock.monotonic().saturating_sub(acked);
            if found {
                self.stats.record_read(kind, since);
                if since > self.found_within {
                    self.stats.record_late(false, "");
                }
                return;
            }
            if since > POLL_TIMEOUT {
                let what = format!("never found: trace {} span {}", sample.trace, sample.span);
                self.stats.record_late(true, &what);
                return;
            }
            self.clock.sleep(pause).await;
            pause = (pause * 3 / 2).min(PAUSE_MAX);
        }
    }

    async fn is_found_by_id(&self, tenant: u64, sample: &ProbeSpan) -> bool {
        let response = self.tempo.trace(tenant, sample.trace).await;
        self.record(ReadKind::ById, response).is_some_and(|body| contains_span(&body, sample.span))
    }

    async fn is_found_by_search(&self, tenant: u64, sample: &ProbeSpan) -> bool {
        let query = format!("{{ span.request.id = \"{}\" }}", sample.request_id);
        let response = self.tempo.search(tenant, &query, 20, self.range).await;
        self.record(ReadKind::Search, response)
            .is_some_and(|body| contains_trace(&body, sample.trace))
    }

    /// Records the latency or the failure of a read, and returns the body of a response with 200.
    fn record(
        &self,
        kind: ReadKind,
        response: Result<TempoResponse, LoadtestError>,
    ) -> Option<Bytes> {
        let is_by_id = kind == ReadKind::ById;
        let reason = match response {
            Ok(TempoResponse { status, body, latency, .. })
                if status == StatusCode::OK || (is_by_id && status == StatusCode::NOT_FOUND) =>
            {
                self.stats.record_read(kind, latency);
                return (status == StatusCode::OK).then_some(body);
            }
            Ok(response) => format!("HTTP {}", response.status),
            // Without the URL, which differs every time.
            Err(LoadtestError::NoResponse { reason, .. }) => reason,
            Err(error) => error.to_string(),
        };
        let what = if is_by_id { "by id" } else { "search" };
        self.stats.record_read_failed(&format!("{what}: {reason}"));
        None
    }
}
