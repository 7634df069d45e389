//! A diagnosis as JSON.

use clew_diagnose::{Cause, CauseKind, CauseUnit, Diagnosis, Symptom};
use clew_rollup::Minute;
use serde_json::{Map, Value, json};

use super::evidence::add_evidence;
use super::figures::{affected_json, series_json};
use crate::tempo::encode::PARTIAL;

/// Rounds a number for humans. More digits would not be significant.
pub(crate) fn rounded(number: f64, digits: i32) -> f64 {
    let factor = 10f64.powi(digits);
    (number * factor).round() / factor
}

pub(crate) fn time(minute: Minute) -> String {
    prost_types::Timestamp { seconds: i64::from(minute) * 60, nanos: 0 }.to_string()
}

/// The diagnosis, and what is missing from it.
pub(crate) fn diagnosis_json(diagnosis: &Diagnosis, missing: Option<&str>) -> Value {
    let changed = &diagnosis.changed;
    let (about, from, to, digits) = match changed.about {
        Symptom::Latency => ("latency", "from_ms", "to_ms", 2),
        Symptom::Errors => ("errors", "from_rate", "to_rate", 4),
        Symptom::Traffic => ("traffic", "from_per_minute", "to_per_minute", 1),
    };
    let value = |value: Option<f64>| value.map(|value| rounded(value, digits));
    let causes: Vec<Value> = diagnosis.causes.iter().map(cause).collect();
    let mut response = json!({
        "start": time(diagnosis.overview.window.start),
        "end": time(diagnosis.overview.window.end),
        "changed": {
            "about": about,
            "since": time(changed.minutes.start),
            "until": time(changed.minutes.end),
            from: value(changed.before),
            to: value(changed.now),
            "quantile": changed.quantile,
            "requests": changed.requests,
        },
        "causes": causes,
        "explained": rounded(diagnosis.explained, 2),
        "verdict": diagnosis.verdict(),
    });
    let first = diagnosis.causes.first();
    if let Some(affected) = first.and_then(|first| first.affected.as_ref()) {
        response["affected"] = affected_json(affected);
    }
    if let Some(series) = first.map_or(&diagnosis.overview.series, |first| &first.series) {
        response["series"] = series_json(series);
    }
    if let Some(silence) = &diagnosis.overview.silence {
        response["silent_since"] = json!(time(silence.start));
    }
    if let (Some(message), Value::Object(response)) = (missing, &mut response) {
        response.insert("status".to_owned(), json!(PARTIAL));
        response.insert("message".to_owned(), json!(message));
    }
    response
}

fn cause(cause: &Cause) -> Value {
    let kind = match cause.kind {
        CauseKind::OwnTime => "own_time",
        CauseKind::Call => "call",
        CauseKind::MoreCalls => "more_calls",
        CauseKind::Mix => "mix",
        CauseKind::Error => "error",
        CauseKind::Queue => "queue",
        CauseKind::Wait => "wait",
        CauseKind::Traffic => "traffic",
    };
    let about = match cause.about() {
        Symptom::Latency => "latency",
        Symptom::Errors => "errors",
        Symptom::Traffic => "traffic",
    };
    let (from, to, digits) = match cause.unit {
        CauseUnit::Ms => ("from_ms", "to_ms", 2),
        CauseUnit::Calls => ("from_calls", "to_calls", 2),
        CauseUnit::Share => ("from_share", "to_share", 4),
        CauseUnit::Rate => ("from_rate", "to_rate", 4),
        CauseUnit::PerMinute => ("from_per_minute", "to_per_minute", 1),
    };
    let mut shown = Map::new();
    let mut add = |name: &str, value: Value| shown.insert(name.to_owned(), value);
    add("service", json!(&*cause.service));
    add("kind", json!(kind));
    add("operation", json!(&*cause.operation));
    add("caller", json!(&*cause.caller));
    add("about", json!(about));
    add("since", json!(time(cause.minutes.start)));
    add("until", json!(time(cause.minutes.end)));
    add("summary", json!(cause.sentence()));
    if cause.kind == CauseKind::Wait {
        add("callee", json!(&*cause.callee));
    }
    if cause.kind == CauseKind::Queue {
        add("queue", json!(&*cause.queue));
    }
    if cause.kind != CauseKind::Error {
        add("ms_per_request", json!(rounded(cause.ms_per_request, 2)));
        add("exclusive_ms_per_request", json!(rounded(cause.exclusive_ms_per_request, 2)));
    }
    add("share", json!(rounded(cause.share, 2)));
    // Rounding up could make the sum exceed 1.
    add("exclusive_share", json!((cause.exclusive_share * 100.0 + 1e-6).floor() / 100.0));
    if let Some(affected) = &cause.affected {
        add("affected", affected_json(affected));
    }
    if let Some(series) = &cause.series {
        add("series", series_json(series));
    }
    add(from, json!(rounded(cause.each.0, digits)));
    add(to, json!(rounded(cause.each.1, digits)));
    add("change", json!(cause.change()));
    if let Some(release) = &cause.release {
        add("release", crate::changes::release_json(release));
    }
    add_evidence(&mut shown, cause);
    Value::Object(shown)
}
