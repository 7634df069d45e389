//! Generates waves ahead of the senders, and queues their requests in order, each with its due
//! time.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clew_model::{SpanId, TraceId, UnixNanos};
use clew_runtime::{Clock, TaskSpawner};
use clew_workload::{
    CollectorRequest, DataSet, GeneratedValue, PodExport, ServiceTopology, SimulatedCollector,
    TraceWave,
};
use futures::StreamExt;
use parking_lot::Mutex;
use tokio::sync::mpsc;

use super::pace::SendRate;
use crate::error::LoadtestError;
use crate::ledger::LedgerWriter;
use crate::production::{CountIncrement, LiveCounts, increments_by_request};
use crate::target::OtlpExporter;

/// How many waves are generated concurrently.
const WAVES_AHEAD: usize = 3;

/// When sending ends, apart from the end of the data set. No wave is cut short.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SendLimit {
    /// At the end of the data set.
    Traces,
    /// After the wave that reaches this many spans.
    Spans(u64),
    /// After this time, even if sending is behind schedule. The profile `production` is then sent
    /// in real time, on the timers of its pods.
    Time(Duration),
    /// Only the waves of one round of a fleet are sent, and of each only the request at this
    /// position.
    FleetRound { round: u64, request: usize },
}

/// A request ready to be sent.
#[derive(Debug, Clone)]
pub struct ExportBatch {
    /// Wave and position of the requests in the ledger that it carries. Empty if it repeats an
    /// earlier batch.
    pub requests: Vec<(u64, u32)>,
    /// Its number in the live counts, if a dashboard checks them.
    pub count_number: Option<usize>,
    pub tenant: u64,
    pub spans: u64,
    /// Its size before compression.
    pub bytes: u64,
    pub body: Bytes,
    /// One of its spans, to look up once the request is acknowledged.
    pub sample: Option<ProbeSpan>,
    /// When to send it, relative to the start of the run. `None` means immediately.
    pub due: Option<Duration>,
}

/// A span that a read probe can look up.
#[derive(Debug, Clone)]
pub struct ProbeSpan {
    pub trace: TraceId,
    pub span: SpanId,
    /// Its unique `request.id`.
    pub request_id: String,
}

/// The requests of one wave.
pub(super) struct EncodedWave {
    number: u64,
    spans: u64,
    /// Requests that are sent as they are.
    batches: Vec<ExportBatch>,
    /// Requests that go through the collector.
    exports: Vec<PodExport<ExportMetadata>>,
}

/// What the checks need to know about the export of a pod.
struct ExportMetadata {
    request: (u64, u32),
    sample: Option<ProbeSpan>,
    increments: Vec<CountIncrement>,
}

/// Generates and encodes waves, and feeds them to the senders.
pub(super) struct WaveGenerator {
    pub(super) topology: Arc<ServiceTopology>,
    pub(super) data_set: Arc<DataSet>,
    pub(super) otlp: Arc<OtlpExporter>,
    pub(super) ledger_writer: Arc<Mutex<LedgerWriter>>,
    pub(super) counts: Option<Arc<Mutex<LiveCounts>>>,
    pub(super) tasks: TaskSpawner,
    pub(super) clock: Clock,
    pub(super) pace: SendRate,
    pub(super) send_limit: SendLimit,
}

impl WaveGenerator {
    /// Generates all waves into memory. Only for a data set of known length.
    pub(super) async fn generate_all(&self) -> Result<Vec<EncodedWave>, LoadtestError> {
        let mut waves = Vec::new();
        let mut spans = 0;
        let mut generated = std::pin::pin!(self.generate());
        while let Some(wave) = generated.next().await {
            let wave = wave?;
            spans += wave.spans;
            waves.push(wave);
            if matches!(self.send_limit, SendLimit::Spans(limit) if spans >= limit) {
                break;
            }
        }
        Ok(waves)
    }

    /// Streams the waves in order, generating a few ahead.
    fn generate(&self) -> impl futures::Stream<Item = Result<EncodedWave, LoadtestError>> {
        let (waves, only_request) = match (self.send_limit, self.data_set.fleet) {
            (SendLimit::FleetRound { round, request }, Some(fleet)) => {
                (fleet.round_waves(&self.data_set, round), Some(request))
            }
            _ => (0..self.data_set.waves(), None),
        };
        futures::stream::iter(waves)
            .map(move |number| {
                let (topology, data_set) = (Arc::clone(&self.topology), Arc::clone(&self.data_set));
                let otlp = Arc::clone(&self.otlp);
                let tasks = self.tasks.clone();
                let is_counted = self.counts.is_some() && data_set.wave_tenant(number) == 0;
                async move {
                    let generated = tasks.compute(move || {
                        encode_wave(&topology, &data_set, &otlp, number, only_request, is_counted)
                    });
                    Ok(generated.await?)
                }
            })
            .buffered(WAVES_AHEAD)
    }

    /// Queues requests until the limit is reached or `stopped` returns true. The schedule begins at
    /// the monotonic time `start`.
    pub(super) async fn run(
        &self,
        generated: Option<Vec<EncodedWave>>,
        start: Duration,
        out: mpsc::Sender<ExportBatch>,
        stopped: impl Fn() -> bool,
    ) -> Result<(), LoadtestError> {
        let mut spans = 0;
        let mut collector = SimulatedCollector::new(&self.topology, &self.data_set);
        let waves = match generated {
            Some(waves) => futures::stream::iter(waves.into_iter().map(Ok)).left_stream(),
            None => self.generate().right_stream(),
        };
        let mut waves = std::pin::pin!(waves);
        let (mut queued_spans, started_at) = (0, self.clock.now_unix());
        let mut enqueue = async |mut batch: ExportBatch| {
            let due = batch.due.or_else(|| self.pace.due(queued_spans));
            // An interrupted run does not wait minutes for traces to continue.
            batch.due = due.filter(|_| !stopped());
            queued_spans += batch.spans;
            out.send(batch).await.is_ok()
        };
        while !stopped() && !self.is_limit_reached(spans, start) {
            let Some(wave) = waves.next().await else { break };
            let wave = wave?;
            let count = u32::try_from(wave.batches.len() + wave.exports.len()).unwrap_or(u32::MAX);
            self.ledger_writer.lock().begin(wave.number, count);
            spans += wave.spans;
            let collected = collector.add_wave(wave.number, wave.exports).into_iter();
            for batch in
                wave.batches.into_iter().chain(collected.map(|next| self.prepare(next, started_at)))
            {
                if !enqueue(batch).await {
                    return Ok(());
                }
            }
        }
        for request in collector.finish() {
            if !enqueue(self.prepare(request, started_at)).await {
                break;
            }
        }
        Ok(())
    }

    /// In real time, what should have arrived before `started_at` is due at once.
    fn prepare(
        &self,
        request: CollectorRequest<ExportMetadata>,
        started_at: UnixNanos,
    ) -> ExportBatch {
        let CollectorRequest { arrival_unix_nanos, tenant, body, spans, mut exports } = request;
        let arrival = arrival_unix_nanos.saturating_sub(started_at.0);
        let is_real_time = matches!(self.send_limit, SendLimit::Time(_));
        let increments = exports.iter_mut().flat_map(|export| export.increments.drain(..));
        ExportBatch {
            count_number: self
                .counts
                .as_ref()
                .map(|counts| counts.lock().enqueue(increments.collect())),
            requests: exports.iter().map(|export| export.request).collect(),
            tenant,
            spans: spans as u64,
            bytes: if exports.is_empty() { 0 } else { body.len() as u64 },
            body: self.otlp.prepare(body),
            sample: exports.into_iter().find_map(|export| export.sample),
            due: is_real_time.then(|| Duration::from_nanos(arrival)),
        }
    }

    fn is_limit_reached(&self, spans: u64, start: Duration) -> bool {
        match self.send_limit {
            SendLimit::Traces | SendLimit::FleetRound { .. } => false,
            SendLimit::Spans(limit) => spans >= limit,
            SendLimit::Time(limit) => {
                // The data set of a run in real time ends by itself.
                let is_due_later = self.data_set.production.is_none()
                    && self.pace.due(spans).is_some_and(|due| due >= limit);
                is_due_later || self.clock.monotonic().saturating_sub(start) >= limit
            }
        }
    }
}

fn encode_wave(
    topology: &ServiceTopology,
    data_set: &DataSet,
    otlp: &OtlpExporter,
    number: u64,
    only_request: Option<usize>,
    is_counted: bool,
) -> EncodedWave {
    let wave = TraceWave::new(topology, data_set, number);
    let spans = wave.span_count() as u64;
    let request = |index| (number, u32::try_from(index).unwrap_or(u32::MAX));
    if data_set.production.is_some() {
        let increments = match is_counted {
            true => increments_by_request(topology, &wave),
            false => vec![Vec::new(); wave.requests.len()],
        };
        let exports = increments.into_iter().enumerate().map(|(index, increments)| {
            let (request, sample) = (request(index), probe_span(&wave, index));
            PodExport::new(topology, &wave, index, ExportMetadata { request, sample, increments })
        });
        return EncodedWave { number, spans, batches: Vec::new(), exports: exports.collect() };
    }
    let batches = (0..wave.requests.len())
        .filter(|&index| {
            only_request.is_none_or(|only| only == index && !wave.requests[index].is_empty())
        })
        .map(|index| {
            let body = wave.encode_request(topology, index);
            ExportBatch {
                requests: vec![request(index)],
                count_number: None,
                tenant: data_set.wave_tenant(number),
                spans: wave.requests[index].len() as u64,
                bytes: body.len() as u64,
                body: otlp.prepare(body),
                sample: probe_span(&wave, index),
                due: None,
            }
        })
        .collect();
    EncodedWave { number, spans, batches, exports: Vec::new() }
}

/// The first span of a request that has a `request.id` to search for.
fn probe_span(wave: &TraceWave<'_>, request: usize) -> Option<ProbeSpan> {
    wave.requests[request].iter().find_map(|&(trace, span)| {
        let span = &wave.traces[trace].spans[span];
        let GeneratedValue::Text(id) = span.attribute("request.id")? else { return None };
        let (trace, request_id) = (wave.traces[trace].id, id.to_string());
        Some(ProbeSpan { trace, span: span.span_id, request_id })
    })
}
