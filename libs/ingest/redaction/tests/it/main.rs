//! Integration tests of redaction.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod presets;
mod redaction;

use clew_model::TenantId;
use clew_model::otlp::{ScanLimits, Signal, json_to_protobuf};
use clew_redaction::{RedactedRequest, RedactionRuleSet};
use serde_json::Value;

fn encode(request: &Value) -> Vec<u8> {
    json_to_protobuf(request.to_string().as_bytes(), &ScanLimits::default()).unwrap()
}

/// Redacts spans of the tenant `a`.
fn redact(rules: &RedactionRuleSet, body: &[u8]) -> RedactedRequest {
    rules.for_tenant(&TenantId::parse("a").unwrap()).unwrap().apply(body, Signal::Traces)
}
