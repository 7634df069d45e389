//! Encodes the spans of a round as OTLP requests.

use std::collections::BTreeMap;

use bytes::Bytes;
use clew_model::otlp::writer;
use clew_workload::put_span;

use super::spec::FleetSpec;
use super::topology::{dependencies, resource_attributes};
use super::traces::{FleetSpan, generate_traffic};

const REQUEST_SPANS: usize = 2000;

/// The requests of one round.
pub(super) struct EncodedRound {
    pub(super) spans: u64,
    pub(super) early: Vec<Bytes>,
    /// The remaining parts of split traces.
    pub(super) late: Vec<Bytes>,
}

pub(super) fn encode_round(spec: &FleetSpec, round: u64) -> EncodedRound {
    let (late, early): (Vec<_>, Vec<_>) = (0..)
        .zip(dependencies(spec))
        .flat_map(|(service, own)| generate_traffic(spec, round, service, &own).spans)
        .partition(|span| span.is_late);
    EncodedRound {
        spans: (early.len() + late.len()) as u64,
        early: early.chunks(REQUEST_SPANS).map(encode_request).collect(),
        late: late.chunks(REQUEST_SPANS).map(encode_request).collect(),
    }
}

/// An `ExportTraceServiceRequest` with one resource per service and environment.
fn encode_request(spans: &[FleetSpan]) -> Bytes {
    let mut by_resource: BTreeMap<(u64, usize), Vec<Vec<u8>>> = BTreeMap::new();
    for FleetSpan { trace_id, service, environment, span, .. } in spans {
        let mut encoded = Vec::new();
        put_span(&mut encoded, *trace_id, span);
        by_resource.entry((*service, *environment)).or_default().push(encoded);
    }
    let mut request = Vec::new();
    for ((service, environment), spans) in by_resource {
        let resource = writer::encode_resource(resource_attributes(service, environment));
        request.extend(writer::encode_request(&resource, spans));
    }
    request.into()
}

#[cfg(test)]
mod tests {
    use clew_model::Trace;

    use super::super::spec::tests::small_spec;
    use super::*;

    #[test]
    fn requests_decode_and_contain_every_span() {
        let round = encode_round(&small_spec(100), 0);
        let requests = round.early.iter().chain(&round.late);
        let traces = requests.flat_map(|request| Trace::decode(request).unwrap());
        assert_eq!(traces.map(|trace| trace.spans.len() as u64).sum::<u64>(), round.spans);
    }
}
