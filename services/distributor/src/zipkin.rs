//! Zipkin's API v2 for spans, in JSON and protobuf.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::response::Response;
use axum::routing::post;
use clew_model::otlp::Signal;
use clew_zipkin::{ZipkinError, json_to_otlp, protobuf_to_otlp};

use crate::Distributor;
use crate::context::IngestContext;
use crate::error::PushError;
use crate::http::{accept_translated, cors, parse_content_type};
use crate::push::BodyFormat;
use crate::translator::SpanTranslator;

const JSON: SpanTranslator = SpanTranslator {
    protocol: "zipkin_json",
    is_text: true,
    translate: |body, max| json_to_otlp(body, max).map_err(|error| to_refusal(error, max)),
};

const PROTOBUF: SpanTranslator = SpanTranslator {
    protocol: "zipkin_protobuf",
    is_text: false,
    translate: |body, max| protobuf_to_otlp(body, max).map_err(|error| to_refusal(error, max)),
};

impl Distributor {
    /// The route for Zipkin's spans.
    pub fn zipkin_router(&self) -> Router {
        let ingest = self.handle().ingest;
        Router::new()
            .route("/api/v2/spans", cors::restrict(post(post_spans), &ingest.config.cors_origins))
            .fallback(refuse)
            .with_state(ingest)
    }
}

/// Like Zipkin, this takes any other content type for JSON, such as the default of `curl -d`.
async fn post_spans(State(ingest): State<Arc<IngestContext>>, request: Request) -> Response {
    let is_protobuf = matches!(
        parse_content_type(Signal::Traces, request.headers()),
        Ok(BodyFormat::Protobuf(_))
    );
    accept_translated(&ingest, request, Ok(if is_protobuf { PROTOBUF } else { JSON })).await
}

async fn refuse(State(ingest): State<Arc<IngestContext>>, request: Request) -> Response {
    accept_translated(&ingest, request, Err(PushError::NotZipkin)).await
}

fn to_refusal(error: ZipkinError, bytes_max: usize) -> PushError {
    match error {
        ZipkinError::TooLarge => PushError::TooLarge { form: "as OTLP", bytes_max },
        malformed => PushError::Untranslatable(malformed.to_string()),
    }
}
