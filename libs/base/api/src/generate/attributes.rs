//! The tables of the semantic conventions that the web UI needs for its facets and its span panel.

use clew_model::logs;
use clew_model::semconv::{
    CountingRules, ENVIRONMENT_ATTRIBUTES, EXCEPTION_EVENTS, ErrorRole, FAILURE_RULE, PeerRole,
    ROUTE_ATTRIBUTES, SENT_STATUS, SERVICE_NAME, SERVICE_VERSION, STATEMENT_ATTRIBUTES,
};
use serde_json::json;

pub(super) fn render() -> String {
    let constants = [
        ("SERVICE_NAME", json!(SERVICE_NAME)),
        ("SERVICE_VERSION", json!(SERVICE_VERSION)),
        ("ENVIRONMENT", json!(ENVIRONMENT_ATTRIBUTES)),
        ("ROUTE", json!(ROUTE_ATTRIBUTES)),
        ("STATEMENT", json!(STATEMENT_ATTRIBUTES)),
        ("DATABASE_SYSTEM", PeerRole::DatabaseSystem.attributes(CountingRules::LATEST).collect()),
        ("EXCEPTION_EVENTS", json!(EXCEPTION_EVENTS)),
        ("ERROR_TYPE", ErrorRole::Type.attributes().collect()),
        ("ERROR_MESSAGE", ErrorRole::Message.attributes().collect()),
        ("HTTP_CODE", ErrorRole::HttpCode.attributes().collect()),
        ("FAILURE_RULE", json!(FAILURE_RULE)),
        ("SENT_STATUS", json!(SENT_STATUS)),
        ("EVENT_NAME", json!(logs::EVENT_NAME_ATTRIBUTES)),
        ("LOG_LEVEL", json!(logs::LEVEL)),
        ("LOG_MESSAGE", json!(logs::MESSAGE)),
        ("LOG_SEVERITY", json!(logs::SEVERITY_NUMBER)),
        ("LOG_UNMATCHED", json!(logs::UNMATCHED_SPAN_ID)),
    ];
    let lines = constants.map(|(name, value)| format!("export const {name} = {value};\n"));
    format!(
        "// Written by `make generate` from clew_model::semconv. Do not edit.\n\n{}",
        lines.concat()
    )
}
