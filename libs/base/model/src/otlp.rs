//! OTLP traces as bytes: borrowed views over the protobuf form (`opentelemetry-proto` 1.x,
//! `trace/v1/trace.proto`, `common/v1/common.proto`, `resource/v1/resource.proto`), checks of
//! requests, and the two JSON forms.

pub mod envelope;
pub mod json;
mod nested;
pub mod plain_json;
pub mod request;
pub mod sampled;
pub mod to_json;
pub mod to_protobuf;
pub mod view;
pub mod writer;

mod ignored;
mod schema;
mod signal;

pub use ignored::IgnoredFields;
pub use json::{json_copy_len, json_to_protobuf, transcode_json};
pub use request::{
    RejectReason, Rejections, ScanLimits, ScannedRequest, repair_utf8, scan, unwrap_trace_response,
};
pub use sampled::{
    resource_weight, round_count, round_weight, sender_weight, trace_state_for_weight,
    weight_from_attribute, weight_from_trace_state,
};
pub use signal::Signal;
pub use to_json::{IdStyle, stream_resource_spans_json, write_resource_spans_json_as};
pub use to_protobuf::encode_for_clients;
pub use view::{AnyValueView, EventView, KeyValueView, LinkView, SpanView};
