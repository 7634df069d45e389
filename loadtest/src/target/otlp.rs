//! Exports spans over OTLP, with gRPC or HTTP.

use std::io::Write;
use std::time::Duration;

use bytes::Bytes;
use clap::ValueEnum;
use clew_runtime::Clock;
use flate2::write::GzEncoder;

use super::RequestOptions;
use super::compression::Compression;
use super::grpc::GrpcConnection;
use super::http::TargetHttpClient;
use super::outcome::ExportOutcome;
use crate::error::LoadtestError;

/// How spans are sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Protocol {
    /// OTLP over gRPC.
    Grpc,
    /// OTLP over HTTP, protobuf bodies.
    Http,
}

/// An OTLP client with a fixed number of connections.
#[derive(Clone)]
pub struct OtlpExporter {
    pool: OtlpConnections,
    compression: Compression,
    request_options: RequestOptions,
    clock: Clock,
}

#[derive(Clone)]
enum OtlpConnections {
    Grpc(Vec<GrpcConnection>),
    Http(Vec<TargetHttpClient>),
}

impl OtlpExporter {
    /// An exporter to `address`, `http://host:port`. Connections are opened on first use.
    ///
    /// # Errors
    /// [`LoadtestError::Address`].
    pub fn new(
        address: &str,
        protocol: Protocol,
        compression: Compression,
        connections: usize,
        request_options: RequestOptions,
        clock: Clock,
    ) -> Result<OtlpExporter, LoadtestError> {
        let pool = match protocol {
            Protocol::Grpc => OtlpConnections::Grpc(
                (0..connections)
                    .map(|_| GrpcConnection::new(address, compression))
                    .collect::<Result<_, _>>()?,
            ),
            Protocol::Http => OtlpConnections::Http(
                (0..connections)
                    .map(|_| TargetHttpClient::new(address))
                    .collect::<Result<_, _>>()?,
            ),
        };
        Ok(OtlpExporter { pool, compression, request_options, clock })
    }

    /// Turns a request into the body for [`Self::send`]. Compression takes CPU time, so it happens
    /// when requests are generated, not when they are sent.
    pub fn prepare(&self, body: Vec<u8>) -> Bytes {
        match (&self.pool, self.compression) {
            (OtlpConnections::Grpc(_), _) | (_, Compression::None) => Bytes::from(body),
            (_, Compression::Gzip) => {
                let mut encoder = GzEncoder::new(Vec::new(), flate2::Compression::fast());
                let written = encoder.write_all(&body).and_then(|()| encoder.finish());
                // Writing to memory does not fail.
                Bytes::from(written.unwrap_or_default())
            }
            (_, Compression::Zstd) => {
                Bytes::from(zstd::bulk::compress(&body, 1).unwrap_or_default())
            }
        }
    }

    /// Makes one attempt. `connection` is taken modulo the number of connections.
    pub async fn send(&self, connection: usize, tenant: u64, body: Bytes) -> ExportOutcome {
        let headers = self.request_options.headers(tenant);
        let timeout = self.request_options.timeout;
        let response = match &self.pool {
            OtlpConnections::Grpc(pool) => {
                let send = pool[connection % pool.len()].send(headers, body);
                self.clock.timeout(timeout, send).await
            }
            OtlpConnections::Http(pool) => {
                let send = self.post(&pool[connection % pool.len()], headers, body);
                self.clock.timeout(timeout, send).await
            }
        };
        response.unwrap_or_else(|| timed_out(timeout))
    }

    async fn post(
        &self,
        connection: &TargetHttpClient,
        headers: impl Iterator<Item = (String, String)>,
        body: Bytes,
    ) -> ExportOutcome {
        let own = [
            Some(("content-type".to_owned(), "application/x-protobuf".to_owned())),
            match self.compression {
                Compression::None => None,
                Compression::Gzip => Some(("content-encoding".to_owned(), "gzip".to_owned())),
                Compression::Zstd => Some(("content-encoding".to_owned(), "zstd".to_owned())),
            },
        ];
        let headers = headers.chain(own.into_iter().flatten());
        match connection.send(http::Method::POST, "/v1/traces", headers, body).await {
            Ok(response) => {
                let retry_after = response.headers().get(http::header::RETRY_AFTER);
                let retry_after = retry_after.and_then(|value| value.to_str().ok());
                ExportOutcome::from_http(response.status().as_u16(), retry_after, response.body())
            }
            Err(reason) => ExportOutcome::Unanswered { reason },
        }
    }
}

fn timed_out(timeout: Duration) -> ExportOutcome {
    ExportOutcome::Unanswered { reason: format!("no response within {timeout:?}") }
}
