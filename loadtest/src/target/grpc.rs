//! OTLP over gRPC. Requests are already encoded, so the codec passes bytes through.

use bytes::{Buf, BufMut, Bytes};
use http::uri::PathAndQuery;
use tonic::codec::{
    BufferSettings, Codec, CompressionEncoding, DecodeBuf, Decoder, EncodeBuf, Encoder,
};
use tonic::metadata::{MetadataKey, MetadataMap, MetadataValue};
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Status};

use super::compression::Compression;
use super::outcome::ExportOutcome;
use crate::error::LoadtestError;

const EXPORT: &str = "/opentelemetry.proto.collector.trace.v1.TraceService/Export";

/// A gRPC connection to the OTLP endpoint.
#[derive(Clone)]
pub(super) struct GrpcConnection(tonic::client::Grpc<Channel>);

impl GrpcConnection {
    /// A connection to `address`, opened on first use and again after failures.
    pub(super) fn new(
        address: &str,
        compression: Compression,
    ) -> Result<GrpcConnection, LoadtestError> {
        let endpoint = Endpoint::from_shared(address.to_owned())
            .map_err(|error| LoadtestError::address(address, error))?;
        let channel = endpoint
            .tcp_nodelay(true)
            .initial_stream_window_size(1 << 20)
            .initial_connection_window_size(4 << 20)
            .connect_lazy();
        let client = tonic::client::Grpc::new(channel);
        Ok(GrpcConnection(match compression {
            Compression::None => client,
            Compression::Gzip => client.send_compressed(CompressionEncoding::Gzip),
            Compression::Zstd => client.send_compressed(CompressionEncoding::Zstd),
        }))
    }

    /// Sends one encoded request.
    pub(super) async fn send(
        &self,
        headers: impl Iterator<Item = (String, String)>,
        body: Bytes,
    ) -> ExportOutcome {
        let mut request = Request::new(body);
        match to_metadata(headers) {
            Ok(metadata) => *request.metadata_mut() = metadata,
            Err(status) => return ExportOutcome::Refused { reason: status.message().to_owned() },
        }
        let mut client = self.0.clone();
        if let Err(error) = client.ready().await {
            return ExportOutcome::Unanswered { reason: format!("not connected: {error}") };
        }
        match client.unary(request, PathAndQuery::from_static(EXPORT), RawCodec).await {
            Ok(response) => ExportOutcome::from_response(response.get_ref()),
            Err(status) => ExportOutcome::from_status(&status),
        }
    }
}

pub(super) fn to_metadata(
    headers: impl Iterator<Item = (String, String)>,
) -> Result<MetadataMap, Status> {
    let mut metadata = MetadataMap::new();
    for (name, value) in headers {
        let name = MetadataKey::from_bytes(name.to_ascii_lowercase().as_bytes());
        let (Ok(name), Ok(value)) = (name, MetadataValue::try_from(value)) else {
            return Err(Status::invalid_argument("a header has invalid characters"));
        };
        metadata.insert(name, value);
    }
    Ok(metadata)
}

/// A codec that leaves messages as bytes.
struct RawCodec;

impl Codec for RawCodec {
    type Encode = Bytes;
    type Decode = Bytes;
    type Encoder = RawCodec;
    type Decoder = RawCodec;

    fn encoder(&mut self) -> RawCodec {
        RawCodec
    }

    fn decoder(&mut self) -> RawCodec {
        RawCodec
    }
}

impl Encoder for RawCodec {
    type Item = Bytes;
    type Error = Status;

    fn encode(&mut self, item: Bytes, out: &mut EncodeBuf<'_>) -> Result<(), Status> {
        out.reserve(item.len());
        out.put(item);
        Ok(())
    }

    fn buffer_settings(&self) -> BufferSettings {
        BufferSettings::new(256 << 10, 4 << 20)
    }
}

impl Decoder for RawCodec {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, from: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(from.copy_to_bytes(from.remaining())))
    }
}
