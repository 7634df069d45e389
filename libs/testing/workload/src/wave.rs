//! A wave: the traces that are in flight together, and the requests that carry their spans.
//!
//! A wave is a function of the data set and its number alone, so nothing that was sent has to be
//! kept: the ledger records which waves were acknowledged, and verification regenerates them.

use std::collections::BTreeMap;

use clew_model::{TraceId, wire};

use super::attributes::AttributeGenerator;
use super::encode::put_span;
use super::long_texts::add_long_texts;
use super::production::group_by_export;
use super::rng::WorkloadRng;
use super::span::{GeneratedSpan, GeneratedTrace};
use super::topology::{ServiceTopology, scope_bytes};
use super::{DataSet, shape};

/// The mean number of spans of a request.
const REQUEST_SPANS_MEAN: usize = 345;
/// The fewest spans of a request of a full wave.
pub const REQUEST_SPANS_MIN: usize = 200;
/// The most spans of a request.
pub const REQUEST_SPANS_MAX: usize = 500;
/// One in this many traces starts in the same nanosecond as the previous one, to test how ties are
/// ordered.
const TIE_EVERY: u64 = 101;

/// Traces in flight together.
#[derive(Debug)]
pub struct TraceWave<'w> {
    pub number: u64,
    pub traces: Vec<GeneratedTrace<'w>>,
    /// For each request, the spans it carries: (trace, span) positions. In the profile
    /// `production`, these are the exports of pods, which a collector combines. A fleet has two:
    /// the second has the spans that are held back, and either may be empty.
    pub requests: Vec<Vec<(usize, usize)>>,
}

impl<'w> TraceWave<'w> {
    /// Generates wave `number` of `data_set`.
    pub fn new(topology: &'w ServiceTopology, data_set: &DataSet, number: u64) -> TraceWave<'w> {
        if let Some(fleet) = data_set.fleet {
            let (traces, requests) = fleet.generate_wave(topology, data_set, number);
            return TraceWave { number, traces, requests: requests.into() };
        }
        let mut rng = WorkloadRng::new(data_set.seed, number);
        let mut last_producer = None;
        let mut last_start = 0;
        let mut traces = Vec::new();
        for trace in data_set.wave_traces(number) {
            let id = TraceId(rng.id());
            let jitter = rng.below(data_set.interval_nanos);
            let mut start = data_set.base_unix_nanos + trace * data_set.interval_nanos + jitter;
            if trace % TIE_EVERY == TIE_EVERY - 1 && last_start > 0 {
                start = last_start;
            }
            last_start = start;
            let size = shape::draw_size(&mut rng);
            let wait =
                data_set.production.and_then(|traffic| traffic.draw_queue_wait(&mut rng, start));
            let nodes = shape::draw(topology, &mut rng, size, start, wait);
            let spans = AttributeGenerator::new(topology, &mut rng, id)
                .generate_spans(&nodes, &mut last_producer);
            let mut generated = GeneratedTrace { id, spans };
            if data_set.long_texts {
                add_long_texts(&mut generated);
            }
            for fault in &data_set.faults {
                fault.apply(topology, start - data_set.base_unix_nanos, &mut generated);
            }
            traces.push(generated);
        }
        let requests = match data_set.production {
            Some(_) => group_by_export(topology, &traces),
            None => distribute_spans(&mut rng, &traces),
        };
        TraceWave { number, traces, requests }
    }

    pub fn span_count(&self) -> usize {
        self.traces.iter().map(|trace| trace.spans.len()).sum()
    }

    /// The OTLP `ExportTraceServiceRequest` at position `request`.
    pub fn encode_request(&self, topology: &ServiceTopology, request: usize) -> Vec<u8> {
        self.encode(topology, &self.requests[request])
    }

    /// An OTLP `TracesData` of the spans at `positions`.
    pub fn encode(&self, topology: &ServiceTopology, positions: &[(usize, usize)]) -> Vec<u8> {
        let mut out = Vec::with_capacity(positions.len() * 640);
        let mut resource_spans = Vec::new();
        for (resource, positions) in self.group_by(positions, |span| span.resource) {
            resource_spans.clear();
            wire::put_bytes_field(&mut resource_spans, 1, &topology.resources[resource].bytes);
            self.put_scope_spans(&mut resource_spans, &positions);
            wire::put_bytes_field(&mut out, 1, &resource_spans);
        }
        out
    }

    /// Appends the spans at `positions` to a `ResourceSpans`.
    pub(crate) fn put_scope_spans(&self, out: &mut Vec<u8>, positions: &[(usize, usize)]) {
        let (mut scope_spans, mut span_bytes) = (Vec::new(), Vec::new());
        for (scope, positions) in self.group_by(positions, |span| span.scope) {
            scope_spans.clear();
            wire::put_bytes_field(&mut scope_spans, 1, &scope_bytes(scope));
            for (trace, span) in positions {
                let trace = &self.traces[trace];
                span_bytes.clear();
                put_span(&mut span_bytes, trace.id, &trace.spans[span]);
                wire::put_bytes_field(&mut scope_spans, 2, &span_bytes);
            }
            wire::put_bytes_field(out, 2, &scope_spans);
        }
    }

    fn group_by(
        &self,
        positions: &[(usize, usize)],
        key: impl Fn(&GeneratedSpan<'_>) -> usize,
    ) -> BTreeMap<usize, Vec<(usize, usize)>> {
        let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for &(trace, span) in positions {
            groups.entry(key(&self.traces[trace].spans[span])).or_default().push((trace, span));
        }
        groups
    }
}

/// Distributes the spans of all traces randomly over requests, so that a trace arrives in several
/// of them.
fn distribute_spans(
    rng: &mut WorkloadRng,
    traces: &[GeneratedTrace<'_>],
) -> Vec<Vec<(usize, usize)>> {
    let mut positions: Vec<(usize, usize)> = traces
        .iter()
        .enumerate()
        .flat_map(|(index, trace)| (0..trace.spans.len()).map(move |span| (index, span)))
        .collect();
    rng.shuffle(&mut positions);
    let total = positions.len();
    let rounded = (total + REQUEST_SPANS_MEAN / 2) / REQUEST_SPANS_MEAN;
    let count = rounded.max(total.div_ceil(REQUEST_SPANS_MAX)).max(1);
    let mean = total / count;
    // Requests come in pairs, one as much larger as the other is smaller, so that all stay in
    // range. The remainder of the division goes to the last one, which gets no more than the mean.
    let room = REQUEST_SPANS_MAX.saturating_sub(mean).min(mean.saturating_sub(REQUEST_SPANS_MIN));
    let mut requests = Vec::with_capacity(count);
    let mut rest = positions.as_slice();
    let mut offset = 0;
    for index in 0..count {
        let size = match (index % 2, index + 1 == count) {
            (_, true) => rest.len(),
            (0, _) => {
                offset = rng.index(room / 2 + 1);
                mean + offset
            }
            _ => mean - offset,
        };
        let (taken, left) = rest.split_at(size.min(rest.len()));
        let mut taken = taken.to_vec();
        taken.sort_unstable();
        requests.push(taken);
        rest = left;
    }
    requests
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use clew_model::Trace;

    use super::*;

    #[test]
    fn waves_are_fixed_by_seed_and_number() {
        let bytes = |seed, number| {
            let data_set = DataSet { seed, ..DataSet::reference(1000) };
            let topology = data_set.topology();
            let wave = TraceWave::new(&topology, &data_set, number);
            (0..wave.requests.len())
                .flat_map(|index| wave.encode_request(&topology, index))
                .collect()
        };
        let first: Vec<u8> = bytes(1, 3);
        assert_eq!(first, bytes(1, 3));
        assert_ne!(first, bytes(1, 4));
        assert_ne!(first, bytes(2, 3));
    }

    #[test]
    fn requests_carry_every_span_once_and_decode() {
        let data_set = DataSet::reference(1000);
        let topology = data_set.topology();
        for number in [0, 1, data_set.waves() - 1] {
            let wave = TraceWave::new(&topology, &data_set, number);
            let mut found = BTreeMap::new();
            for index in 0..wave.requests.len() {
                let body = Bytes::from(wave.encode_request(&topology, index));
                for trace in Trace::decode(&body).unwrap() {
                    *found.entry(trace.id).or_insert(0) += trace.spans.len();
                }
            }
            let generated: BTreeMap<_, _> =
                wave.traces.iter().map(|t| (t.id, t.spans.len())).collect();
            assert_eq!(found, generated);
        }
    }

    #[test]
    fn requests_have_200_to_500_spans() {
        let data_set = DataSet::reference(20_000);
        let topology = data_set.topology();
        for number in 0..data_set.waves() - 1 {
            for request in &TraceWave::new(&topology, &data_set, number).requests {
                assert!(
                    (REQUEST_SPANS_MIN..=REQUEST_SPANS_MAX).contains(&request.len()),
                    "wave {number}: {}",
                    request.len()
                );
            }
        }
    }
}
