//! The copy of a trace. It has spans and log records as they are stored, so that it merges with the
//! original like any other fragment.

use bytes::Bytes;
use clew_catalog::EvidenceObject;
use clew_engine::traces_bytes;
use clew_model::logs::{cap_records, placeholder_trace};
use clew_model::wire::ProtobufReader;
use clew_model::{ErrorKind, TenantId, TimeRange, Trace, TraceId};
use clew_runtime::ServiceError;
use clew_runtime::memory_budget::{MemoryReservation, new_reservation};
use prost::Message;

use super::{bucket_error, damage_error};
use crate::coordinator::QueryCoordinator;
use crate::error::is_request_error;
use crate::partial::missing::{MissingSources, PartialResult, require_complete};
use crate::snapshot::tenant::TenantSnapshot;
use crate::split::fetch::FetchedFragments;

const COPY_BYTES_MAX: usize = 64 << 20;

const TITLE_CHARS_MAX: usize = 200;

/// The title ends within this many bytes of the object.
const HEAD_BYTES: u64 = 1 << 10;

#[derive(Message)]
struct StoredTraceCopy {
    /// The service and name of the root. It comes first, so that lists read nothing else.
    #[prost(string, required, tag = "1")]
    title: String,
    /// OTLP's `TracesData`.
    #[prost(bytes = "bytes", tag = "2")]
    spans: Bytes,
    #[prost(bytes = "bytes", tag = "3")]
    carriers: Bytes,
    /// Whether lost or damaged blocks may have had more.
    #[prost(bool, tag = "4")]
    is_partial: bool,
}

pub(super) struct TraceCopy {
    pub(super) spans: Option<Trace>,
    pub(super) carriers: Option<Trace>,
    is_partial: bool,
    reservation: MemoryReservation,
}

impl QueryCoordinator {
    /// Encodes all that is stored of a trace, including earlier copies.
    pub(super) async fn copy_trace(
        &self,
        tenant: &TenantId,
        id: TraceId,
    ) -> Result<Vec<u8>, ServiceError> {
        let PartialResult { value: (spans, logs), missing } =
            self.trace_fragments(std::slice::from_ref(tenant), id, TimeRange::ALL).await?;
        if missing.is_temporary() {
            require_complete(&missing)?;
        }
        let (records_max, is_partial) =
            (self.context.config.log_cap.0 as usize, !missing.is_empty());
        self.compute(move || encode_copy(id, spans, logs, records_max, is_partial)).await?
    }

    /// Adds the copies of a trace to its fragments.
    pub(crate) async fn add_trace_copies(
        &self,
        snapshot: &TenantSnapshot,
        id: TraceId,
        (spans, logs): &mut (FetchedFragments, FetchedFragments),
        missing: &mut MissingSources,
    ) -> Result<(), ServiceError> {
        let evidence = snapshot.view.evidence.tenant(&snapshot.tenant);
        let (has_original, source) =
            (!spans.traces.is_empty(), || format!("the kept copy of {id}"));
        for object in Vec::from_iter(evidence.copies(id)) {
            match self.read_trace_copy(object).await {
                Ok(copy) => {
                    if copy.is_partial && !has_original {
                        missing.add(
                            "gap",
                            source(),
                            "blocks were lost or damaged when it was made",
                        );
                    }
                    spans.traces.extend(copy.spans);
                    logs.traces.extend(copy.carriers);
                    spans.inspected.bytes = spans.inspected.bytes.saturating_add(object.size);
                    spans.reservations.push(copy.reservation);
                }
                Err(error) if is_request_error(&error) => return Err(error),
                Err(error) => missing.add("block", source(), error.message),
            }
        }
        Ok(())
    }

    pub(super) async fn read_trace_copy(
        &self,
        object: &EvidenceObject,
    ) -> Result<TraceCopy, ServiceError> {
        let mut reservation = new_reservation();
        reservation.grow(object.size).await?;
        let content = self.read_evidence(object).await?;
        let decode = move || {
            let stored = StoredTraceCopy::decode(content).ok()?;
            let spans = Trace::decode(&stored.spans).ok()?.pop();
            let carriers = Trace::decode(&stored.carriers).ok()?.pop();
            Some(TraceCopy { spans, carriers, is_partial: stored.is_partial, reservation })
        };
        let mut copy = self.compute(decode).await?.ok_or_else(|| damage_error(&object.key))?;
        let decoded = traces_bytes(copy.spans.as_slice()) + traces_bytes(copy.carriers.as_slice());
        copy.reservation.set(decoded.max(object.size)).await?;
        Ok(copy)
    }

    /// The service and the name of the root of a kept trace.
    ///
    /// # Errors
    /// [`ServiceError`] if the object cannot be read.
    pub async fn trace_title(&self, object: &EvidenceObject) -> Result<String, ServiceError> {
        let range = EvidenceObject::HEADER_BYTES as u64..object.size.min(HEAD_BYTES);
        let head = self.bucket.get_range(&object.key.to_string(), range).await;
        let head = head.map_err(|error| bucket_error(&error))?;
        let title = ProtobufReader::new(&head).next().and_then(|field| field.ok()?.text().ok());
        title.map(str::to_owned).ok_or_else(|| damage_error(&object.key))
    }
}

fn encode_copy(
    id: TraceId,
    spans: FetchedFragments,
    logs: FetchedFragments,
    records_max: usize,
    is_partial: bool,
) -> Result<Vec<u8>, ServiceError> {
    let too_large = || {
        let message = format!("trace {id} is too large: a copy has at most {COPY_BYTES_MAX} bytes");
        ServiceError::new(ErrorKind::Invalid, "trace_too_large", message)
    };
    if spans.too_large || logs.too_large {
        return Err(too_large());
    }
    let merge = |fragments: Vec<Trace>| {
        Trace::merge(fragments.into_iter().filter(|part| part.id == id && !part.spans.is_empty()))
    };
    let (trace, mut carriers) = (merge(spans.traces), merge(logs.traces));
    let of_logs = || Some(placeholder_trace(carriers.as_ref()?)?.summary());
    let summary = trace.as_ref().map(Trace::summary).or_else(of_logs).ok_or_else(|| {
        ServiceError::new(ErrorKind::NotFound, "no_trace", format!("trace {id} was not found"))
    })?;
    if let Some(carriers) = &mut carriers {
        cap_records(carriers, records_max, usize::MAX);
    }
    let title = [summary.root_service, summary.root_name].map(Option::unwrap_or_default).join(" ");
    let encode = |trace: Option<Trace>| Bytes::from(trace.map(|t| t.encode()).unwrap_or_default());
    let stored = StoredTraceCopy {
        title: title.trim().chars().take(TITLE_CHARS_MAX).collect(),
        spans: encode(trace),
        carriers: encode(carriers),
        is_partial,
    };
    (stored.encoded_len() <= COPY_BYTES_MAX).then(|| stored.encode_to_vec()).ok_or_else(too_large)
}
