//! OTLP/gRPC, with tonic's client over a socket and with raw requests.

use std::time::Duration;

use bytes::{Buf, BufMut, Bytes};
use clew_distributor::DistributorConfig;
use clew_model::ErrorKind;
use clew_net::http_server::{ListenerLimits, serve};
use clew_net::rpc::{Channel, Dialer};
use clew_runtime::error::retry_delay;
use clew_runtime::units::{ByteSize as Size, HumanDuration};
use clew_runtime::{Clock, ServiceError, StopToken};
use http::StatusCode;
use tonic::codec::{Codec, CompressionEncoding, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::{Code, Status};

use crate::cluster::{Cluster, EXPORT_PATH, GRPC, ShardBehaviour};
use crate::encoders::{gzip, zstd};
use crate::otlp::{CODINGS, frame, partial_success, raw_span, request, span};

/// A codec that passes bytes through.
#[derive(Debug, Default, Clone)]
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
        out.put(item);
        Ok(())
    }
}

impl Decoder for RawCodec {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, source: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(source.copy_to_bytes(source.remaining())))
    }
}

async fn call(
    channel: Channel,
    coding: Option<CompressionEncoding>,
    message: Bytes,
) -> Result<Bytes, Status> {
    let mut client = tonic::client::Grpc::new(channel);
    if let Some(coding) = coding {
        client = client.send_compressed(coding);
    }
    client.ready().await.map_err(|error| Status::unknown(error.to_string()))?;
    let path = http::uri::PathAndQuery::from_static(EXPORT_PATH);
    client
        .unary(tonic::Request::new(message), path, RawCodec)
        .await
        .map(tonic::Response::into_inner)
}

#[tokio::test]
async fn a_grpc_client_is_served_over_a_socket() {
    let cluster = Cluster::single();
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let dialer = Dialer::plain(&Clock::system());
    let channel = dialer.connect(&listener.local_addr().unwrap().to_string()).unwrap();
    let stop = StopToken::new();
    let (router, tasks) = (cluster.distributor.router(), cluster.tasks.clone());
    let serving =
        serve(listener, router, ListenerLimits::default(), Clock::system(), tasks, stop.clone());
    let calling = async {
        for coding in [None, Some(CompressionEncoding::Gzip), Some(CompressionEncoding::Zstd)] {
            let message = request(&[span(1, 1, "a"), raw_span(&[1; 3], &[1; 8], "bad")]);
            let response = call(channel.clone(), coding, message).await.unwrap();
            assert_eq!(partial_success(&response).unwrap().0, 1);
            let response =
                call(channel.clone(), coding, request(&[span(1, 2, "b")])).await.unwrap();
            assert_eq!(response, "");
            let refused = call(channel.clone(), coding, Bytes::from("no protobuf")).await;
            assert_eq!(refused.unwrap_err().code(), Code::InvalidArgument);
        }
        let large: Vec<_> = (0..5_000).map(|n| span(n, 1, &"n".repeat(1_000))).collect();
        assert_eq!(call(channel, None, request(&large)).await.unwrap(), "");
        stop.stop();
    };
    tokio::join!(serving, calling);
    assert_eq!(cluster.shards.spans().len(), 5_006);
}

async fn code(cluster: &Cluster, headers: &[(&str, &str)], body: Vec<u8>) -> Code {
    let response = cluster.export(headers, body).await;
    assert_eq!(response.status, StatusCode::OK, "gRPC answers are always 200");
    assert_eq!(response.header("content-type"), Some("application/grpc"));
    response.grpc_status().code()
}

#[tokio::test]
async fn a_success_has_a_message_and_a_trailer() {
    let cluster = Cluster::single();
    let response = cluster.export(&[], frame(false, &request(&[span(1, 1, "a")]))).await;
    assert_eq!(&response.body[..], [0, 0, 0, 0, 0]);
    assert_eq!(response.trailers["grpc-status"], "0");
    assert_eq!(cluster.shards.spans().len(), 1);
}

#[tokio::test]
async fn permanent_errors_are_not_retryable() {
    let cluster = Cluster::with(DistributorConfig {
        body_bytes_max: Size(10_000),
        decompressed_bytes_max: Size(20_000),
        ..DistributorConfig::default()
    });
    let good = request(&[span(1, 1, "a")]);
    let large = vec![0; 20_001];
    for (expected, headers, body) in [
        (Code::InvalidArgument, &[][..], vec![]),
        (Code::InvalidArgument, &[], frame(false, b"no protobuf")),
        (Code::InvalidArgument, &[], frame(true, &gzip(&good))),
        (Code::InvalidArgument, &[], frame(false, &large)),
        (Code::InvalidArgument, &[("grpc-encoding", "gzip")], frame(true, &gzip(&large))),
        (Code::InvalidArgument, &[("grpc-encoding", "zstd")], frame(true, &zstd(&large))),
        (Code::InvalidArgument, &[("grpc-encoding", "zstd")], frame(true, b"damaged")),
        (Code::Unimplemented, &[("grpc-encoding", "br")], frame(true, &good)),
        (Code::Ok, &[("grpc-encoding", "gzip")], frame(false, &good)),
        (Code::Ok, &[("grpc-encoding", "gzip")], frame(true, &gzip(&good))),
        (Code::Ok, &[("grpc-encoding", "identity")], frame(false, &good)),
    ] {
        assert_eq!(code(&cluster, headers, body).await, expected, "{headers:?}");
    }
    let response = cluster.export(&[("grpc-encoding", "br")], frame(true, &good)).await;
    let accepted = response.header("grpc-accept-encoding");
    assert_eq!(accepted, Some("gzip,zstd,deflate,snappy,lz4,identity"));
}

#[tokio::test]
async fn messages_in_every_coding_are_taken() {
    let cluster = Cluster::single();
    let good = request(&[span(1, 1, "a")]);
    for (coding, encode) in CODINGS {
        let body = frame(true, &encode(&good));
        let expected = if coding == "identity" { Code::InvalidArgument } else { Code::Ok };
        assert_eq!(code(&cluster, &[("grpc-encoding", coding)], body).await, expected, "{coding}");
    }
    assert_eq!(cluster.shards.spans().len(), CODINGS.len() - 1);
}

#[tokio::test]
async fn the_metadata_names_the_tenant() {
    let cluster = Cluster::new(1, true, DistributorConfig::default());
    let body = frame(false, &request(&[span(1, 1, "a")]));
    let id = "x-scope-orgid";
    for (expected, headers) in [
        (Code::Ok, &[(id, "shop")][..]),
        (Code::Unauthenticated, &[]),
        (Code::InvalidArgument, &[(id, "a|b")]),
        (Code::InvalidArgument, &[(id, "a"), (id, "b")]),
    ] {
        assert_eq!(code(&cluster, headers, body.clone()).await, expected, "{headers:?}");
    }
    assert_eq!(cluster.shards.stored().len(), 1);
    assert_eq!(cluster.shards.stored()[0].tenant, "shop");
}

#[tokio::test]
async fn transient_errors_carry_retry_info() {
    let cluster = Cluster::with(DistributorConfig {
        leader_wait: HumanDuration::seconds(0),
        ..DistributorConfig::default()
    });
    let delay = Duration::from_millis(700);
    let body = frame(false, &request(&[span(1, 1, "a")]));
    for (kind, code) in [
        (ErrorKind::Overloaded, Code::ResourceExhausted),
        (ErrorKind::Unavailable, Code::Unavailable),
        (ErrorKind::Internal, Code::Unavailable),
        (ErrorKind::Corrupt, Code::Unavailable),
    ] {
        let error = ServiceError::new(kind, "x", "text").retry_after(delay);
        cluster.shards.set_behaviour(0, ShardBehaviour::Refuse(error));
        let status = cluster.export(&[], body.clone()).await.grpc_status();
        assert_eq!(status.code(), code, "{kind}");
        assert!(retry_delay(status.details()).is_some(), "{kind}");
        if kind == ErrorKind::Overloaded {
            assert_eq!(retry_delay(status.details()), Some(delay));
        }
    }
}

#[tokio::test]
async fn the_clients_deadline_is_kept() {
    let cluster = Cluster::single();
    cluster.shards.set_behaviour(0, ShardBehaviour::Hang);
    let body = frame(false, &request(&[span(1, 1, "a")]));
    let pending = code(&cluster, &[("grpc-timeout", "100m")], body);
    let mut pending = cluster.shards.until_hanging(pending).await;
    cluster.time.advance(Duration::from_millis(99));
    assert!(futures::poll!(&mut pending).is_pending());
    cluster.time.advance(Duration::from_millis(1));
    assert_eq!(pending.await, Code::DeadlineExceeded);
    // The outcome was unknown; here the spans are stored after all.
    cluster.shards.release();
    cluster.tasks.finish().await;
    assert_eq!(cluster.shards.spans().len(), 1);
}

#[tokio::test]
async fn other_calls_and_content_types_are_refused() {
    let cluster = Cluster::single();
    let response = cluster.post_to("/some.other.Service/Call", &[GRPC], "").await;
    assert_eq!(response.grpc_status().code(), Code::Unimplemented);
    assert_eq!(cluster.post_to(EXPORT_PATH, &[], "").await.status, StatusCode::NOT_FOUND);
}
