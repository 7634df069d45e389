//! Tests of OpenSLO documents.

use serde_json::json;

use super::*;
use crate::files::{SloFile, read_files};

const DAY: u64 = 86_400;

fn document(kind: &str, name: &str, spec: &Value) -> Value {
    json!({"apiVersion": "openslo/v1", "kind": kind, "metadata": {"name": name}, "spec": spec})
}

/// The `spec` of an SLI whose sources have `value` under `key`.
fn sli(key: &str, value: &str) -> Value {
    let source = |query: &str| json!({"metricSource": {key: value, "spec": {"query": query}}});
    json!({"ratioMetric": {"total": source("{ kind = server }"), "bad": source("{ status = error }")}})
}

/// An SLO with only what the specification requires, and `changes` in its `spec`.
fn slo(changes: &Value) -> Value {
    let mut spec = json!({
        "service": "shop", "indicator": {"spec": sli("type", "Clew")}, "objectives": [{"target": 0.99}],
    });
    spec.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    document("SLO", "orders", &spec)
}

fn read_alone(document: Value) -> Vec<Slo> {
    crate::read(&[document]).unwrap()
}

#[test]
fn references_reach_into_other_files_and_bring_the_tenant() {
    let inline = read_alone(slo(&json!({}))).remove(0);
    assert_eq!((inline.name.as_str(), inline.target, inline.window), ("orders", 0.99, WINDOW));
    assert!(inline.good.text().contains("status = error"));
    let by_name = vec![slo(&json!({"indicator": null, "indicatorRef": "errors"}))];
    let source = json!({"type": "clew", "connectionDetails": {"tenant": "a"}});
    let shared = vec![json!([
        document("SLI", "errors", &sli("metricSourceRef", "traces")),
        document("DataSource", "traces", &source),
    ])];
    let files = read_files(&[by_name.clone(), shared.clone()], true);
    let slos = vec![Slo { tenant: Some("a".to_owned()), ..inline }];
    assert_eq!(files, [SloFile { slos, ..SloFile::default() }, SloFile::default()]);
    assert!(crate::read(&by_name).unwrap_err().contains("there is no SLI \"errors\""));
    let other = vec![document("SLI", "errors", &sli("type", "clew"))];
    let files = read_files(&[by_name, shared, other], true);
    assert!(files[0].errors[0].message.contains("differently"), "{files:?}");
}

#[test]
fn the_tenant_is_in_the_metadata() {
    for (key, value, tenant) in [
        ("labels", json!({"tenant": "a"}), Some("a")),
        ("labels", json!({"tenant": ["b"]}), Some("b")),
        ("annotations", json!({"clew/tenant": "c"}), Some("c")),
        ("labels", json!({"team": "a"}), None),
    ] {
        let mut document = slo(&json!({}));
        document["metadata"][key] = value;
        let file = read_files(&[vec![document]], true).remove(0);
        assert_eq!(file.slos.first().and_then(|slo| slo.tenant.as_deref()), tenant);
        let is_reported = file.errors.iter().any(|error| error.message.contains("{tenant: NAME}"));
        assert_eq!(is_reported, tenant.is_none());
    }
}

#[test]
fn windows_that_are_not_exact_say_so() {
    let calendar = json!({"startTime": "2020-01-21 12:30:00", "timeZone": "America/New_York"});
    for (window, days, note) in [
        (json!([{"duration": "4w", "isRolling": true}]), 28, None),
        (json!([{"duration": "2M"}]), 60, None),
        (json!({"duration": "1Q"}), 90, None),
        (json!([{"duration": "1Y", "isRolling": "True"}]), 90, Some("1Y is shortened")),
        (json!([{"duration": "1Q", "calendar": calendar}]), 90, Some("as a rolling one")),
        (json!([{"duration": "1M", "isRolling": "False"}]), 30, Some("as a rolling one")),
    ] {
        let found = read_alone(slo(&json!({"timeWindow": window}))).remove(0);
        assert_eq!(found.window.as_secs(), days * DAY, "{window}");
        assert_eq!(found.notes.len(), usize::from(note.is_some()), "{window}");
        assert!(found.notes.concat().contains(note.unwrap_or_default()), "{window}");
    }
}

#[test]
fn objectives_get_distinct_names() {
    let named = json!({"displayName": "gold", "target": 0.999});
    let composite = json!({"indicator": {"spec": sli("type", "clew")}, "target": 0.9});
    for (objectives, names) in [
        (json!([{"target": 0.99}, {"targetPercent": 99.9}]), ["orders-99", "orders-99.9"]),
        (json!([named, {"target": 0.9}]), ["orders-gold", "orders"]),
        (json!([composite, composite]), ["orders-90-1", "orders-90-2"]),
    ] {
        let found = read_alone(slo(&json!({"objectives": objectives})));
        assert_eq!(found.iter().map(|slo| slo.name.as_str()).collect::<Vec<_>>(), names);
    }
}

#[test]
fn documents_for_other_tools_are_skipped_with_a_reason() {
    let indicator = |spec: Value| slo(&json!({"indicator": {"spec": spec}, "objectives": null}));
    let mut alpha = slo(&json!({}));
    alpha["apiVersion"] = json!("openslo/v1alpha");
    for (other, reason) in [
        (indicator(sli("type", "Prometheus")), "not Prometheus"),
        (indicator(sli("metricSourceRef", "datadog")), "not Datadog"),
        (indicator(json!({"thresholdMetric": {}})), "thresholdMetric"),
        (indicator(json!({"ratioMetric": {"raw": {}}})), "raw"),
        (slo(&json!({"budgetingMethod": "Timeslices"})), "Timeslices"),
        (alpha, "only openslo/v1"),
    ] {
        let datadog = document("DataSource", "datadog", &json!({"type": "Datadog"}));
        let file = read_files(&[vec![other, datadog, slo(&json!({}))]], false).remove(0);
        assert_eq!(
            (file.slos.len(), file.errors.len(), file.warnings.len()),
            (1, 0, 1),
            "{file:?}"
        );
        let message = &file.warnings[0].message;
        assert!(
            message.starts_with("skipped SLO orders: ") && message.contains(reason),
            "{message}"
        );
    }
}
