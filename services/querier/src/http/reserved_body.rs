//! Bodies that are built as a whole. Their memory is reserved before they are written, and until
//! the client has read them.
//!
//! Formats repeat resources and scopes, and escape text, so no estimate of their size is safe. An
//! encoder that outgrows its estimate only counts from there on. It then runs again with exactly
//! the memory that it needs, if the query may have that.

use std::io;
use std::sync::{Arc, Weak};

use axum::body::{Body, HttpBody as _, to_bytes};
use axum::response::Response;
use bytes::Bytes;
use clew_runtime::ServiceError;
use clew_runtime::memory_budget::{self, MemoryRefusal, MemoryReservation};

use super::error::ApiError;
use super::response::{encoding_error, json, protobuf};
use crate::state::QuerierState;

/// Added to every estimate, so that small responses are encoded once.
const ESTIMATE_MARGIN: u64 = 16 << 10;

/// Smaller bodies fit into the buffers that every connection has.
const UNRESERVED_BYTES_MAX: u64 = 64 << 10;

/// Bytes whose memory is reserved until they are sent.
struct ReservedBytes {
    bytes: Bytes,
    _reservation: MemoryReservation,
}

impl AsRef<[u8]> for ReservedBytes {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// The extension of a response whose body is [`ReservedBytes`].
#[derive(Clone)]
struct ReservedBodyMarker;

/// Where an encoder writes. It never grows beyond its reservation.
pub(crate) struct ResponseBuffer {
    bytes: Vec<u8>,
    reservation: MemoryReservation,
    /// Includes what did not fit.
    length: usize,
    /// Beyond this, the exact length no longer matters.
    length_max: u64,
    /// Dangles once the request has ended.
    request: Weak<()>,
}

impl ResponseBuffer {
    pub(crate) const fn length(&self) -> usize {
        self.length
    }

    /// Puts `header` before everything that has been written.
    pub(crate) fn prepend(&mut self, header: &[u8]) -> io::Result<()> {
        io::Write::write_all(self, header)?;
        if self.is_complete() {
            self.bytes.rotate_right(header.len());
        }
        Ok(())
    }

    const fn is_complete(&self) -> bool {
        self.length == self.bytes.len()
    }
}

impl io::Write for ResponseBuffer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_all(bytes).map(|()| bytes.len())
    }

    #[inline]
    fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        if self.request.strong_count() == 0 {
            return Err(io::ErrorKind::ConnectionAborted.into());
        }
        self.length = self.length.saturating_add(bytes.len());
        if self.length <= self.bytes.capacity() {
            self.bytes.extend_from_slice(bytes);
        } else if self.length as u64 > self.length_max {
            return Err(io::ErrorKind::OutOfMemory.into());
        }
        Ok(())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl QuerierState {
    /// A response with the JSON that `encode` writes, off the async threads. `encode` runs twice if
    /// that is more than the `expected` bytes.
    pub(crate) async fn encode_json(
        &self,
        expected: u64,
        encode: impl Fn(&mut ResponseBuffer) -> io::Result<()> + Send + 'static,
    ) -> Result<Response, ApiError> {
        self.encode_body(json(()), expected, Box::new(encode)).await
    }

    /// The same for protobuf.
    pub(crate) async fn encode_protobuf(
        &self,
        expected: u64,
        encode: impl Fn(&mut ResponseBuffer) -> io::Result<()> + Send + 'static,
    ) -> Result<Response, ApiError> {
        self.encode_body(protobuf(()), expected, Box::new(encode)).await
    }

    async fn encode_body(
        &self,
        response: Response,
        expected: u64,
        mut encode: BodyEncoder,
    ) -> Result<Response, ApiError> {
        let (request, mut capacity) = (Arc::new(()), expected.saturating_add(ESTIMATE_MARGIN));
        loop {
            let mut buffer = ResponseBuffer {
                reservation: reserve(capacity).await?,
                bytes: Vec::with_capacity(usize::try_from(capacity).unwrap_or(usize::MAX)),
                length: 0,
                length_max: self.deps.reads.query_limit(),
                request: Arc::downgrade(&request),
            };
            let result;
            (result, buffer, encode) =
                self.coordinator.compute(move || (encode(&mut buffer), buffer, encode)).await?;
            if buffer.is_complete() {
                result.map_err(|error| encoding_error(&error))?;
                let ResponseBuffer { mut bytes, mut reservation, .. } = buffer;
                bytes.shrink_to_fit();
                reservation.shrink(bytes.capacity() as u64);
                return Ok(with_body(response, bytes.into(), reservation));
            }
            capacity = buffer.length as u64;
        }
    }
}

type BodyEncoder = Box<dyn Fn(&mut ResponseBuffer) -> io::Result<()> + Send>;

/// Reserves the memory of a body that other limits have bounded, such as a list of names. Streams
/// keep their own reservations.
pub(super) async fn reserve_body(mut response: Response) -> Result<Response, ApiError> {
    let length = response.body().size_hint().exact().unwrap_or(0);
    if length <= UNRESERVED_BYTES_MAX || response.extensions().get::<ReservedBodyMarker>().is_some()
    {
        return Ok(response);
    }
    let reservation = reserve(length).await?;
    let bytes = to_bytes(std::mem::take(response.body_mut()), usize::MAX).await;
    Ok(with_body(response, bytes.map_err(|error| encoding_error(&error))?, reservation))
}

fn with_body(mut response: Response, bytes: Bytes, reservation: MemoryReservation) -> Response {
    *response.body_mut() =
        Body::from(Bytes::from_owner(ReservedBytes { bytes, _reservation: reservation }));
    response.extensions_mut().insert(ReservedBodyMarker);
    response
}

async fn reserve(bytes: u64) -> Result<MemoryReservation, ApiError> {
    let mut reservation = memory_budget::new_reservation();
    match reservation.grow(bytes).await {
        Ok(()) => Ok(reservation),
        Err(MemoryRefusal::TooLarge { limit }) => Err(ApiError::bad_request(format!(
            "the response needs more than {limit} of memory, which is half of read_memory_max: use \
             a smaller limit or a shorter time range, or get large traces with `clew export`"
        ))),
        Err(refusal) => Err(ServiceError::from(refusal).into()),
    }
}
