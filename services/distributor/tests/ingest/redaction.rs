//! Secrets are gone before anything is stored.

use std::time::Duration;

use clew_distributor::{DistributorConfig, RedactionConfig};
use clew_runtime::StopToken;
use http::StatusCode;

use crate::cluster::{Cluster, PROTOBUF};
use crate::otlp::{request_with_resource, resource, span};

#[tokio::test]
async fn rules_in_a_file_change_while_spans_arrive() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("rules.yaml");
    std::fs::write(&path, "- drop nickname").unwrap();
    let rules = vec!["drop token".to_owned()];
    let file = path.display().to_string();
    let redaction = RedactionConfig { rules, file, ..RedactionConfig::default() };
    let cluster = Cluster::with(DistributorConfig { redaction, ..DistributorConfig::default() });
    let mut watching = cluster.distributor.run(StopToken::new());
    assert!(futures::poll!(&mut watching).is_pending());
    let mut after = async |text: &str| {
        std::fs::write(&path, text).unwrap();
        cluster.time.advance(Duration::from_secs(2));
        assert!(futures::poll!(&mut watching).is_pending());
        let attributes = [resource("nickname", "hunter2"), resource("token", "t0ken")].concat();
        let body = request_with_resource(&attributes, &[span(1, 1, "a")]);
        assert_eq!(cluster.post_protobuf(body).await.status, StatusCode::OK);
        let stored = cluster.shards.stored().pop().unwrap().traces;
        let stored = String::from_utf8_lossy(&stored).into_owned();
        [stored.contains("hunter2"), stored.contains("t0ken")]
    };
    assert_eq!(after("- drop nickname").await, [false, false]);
    assert_eq!(after("- drop nothing").await, [true, false]);
    assert_eq!(after("- drop nickname").await, [false, false]);
    // A file that is wrong or truncated changes nothing.
    for wrong in ["", "# our rules\n", "- ", "- munch nickname"] {
        assert_eq!(after(wrong).await, [false, false], "{wrong:?}");
        assert_eq!(cluster.metric("clew_distributor_redaction_file_failed"), Some(1.0));
    }
    assert_eq!(after("[]").await, [true, false]);
    assert_eq!(cluster.metric("clew_distributor_redaction_file_failed"), Some(0.0));
}

#[tokio::test]
async fn rules_apply_before_spans_are_stored() {
    let rules = ["drop nickname", "mask /secret-[0-9]+/ for a", "drop nicknmae"]
        .map(str::to_owned)
        .to_vec();
    let redaction = RedactionConfig { rules, ..RedactionConfig::default() };
    let cluster =
        Cluster::new(1, true, DistributorConfig { redaction, ..DistributorConfig::default() });
    let body =
        request_with_resource(&resource("nickname", "hunter2"), &[span(1, 1, "GET secret-17")]);
    for tenant in ["a", "b"] {
        let headers = [PROTOBUF, ("x-scope-orgid", tenant)];
        assert_eq!(cluster.post(&headers, body.clone()).await.status, StatusCode::OK);
    }
    for stored in cluster.shards.stored() {
        let (_, span) = &stored.spans[0];
        let (span, all) = (String::from_utf8_lossy(span), String::from_utf8_lossy(&stored.traces));
        assert!(!all.contains("hunter2"), "{all}");
        assert_eq!(span.contains("secret-17"), stored.tenant == "b");
        assert_eq!(span.contains("GET ***"), stored.tenant == "a");
    }
    let name = "clew_distributor_redacted_total";
    for labels in ["action=\"drop\",tenant=\"a\"", "action=\"mask\",tenant=\"a\""] {
        assert_eq!(cluster.metric(&format!("{name}{{{labels}}}")), Some(1.0));
    }
    assert_eq!(cluster.metric(&format!("{name}{{action=\"mask\",tenant=\"b\"}}")), None);
    for (rule, matches) in [("drop nickname", 2.0), ("mask /…/ for a", 1.0), ("drop nicknmae", 0.0)]
    {
        let series = format!("clew_distributor_redaction_matches_total{{rule=\"{rule}\"}}");
        assert_eq!(cluster.metric(&series), Some(matches), "{rule}");
    }
}

#[tokio::test]
async fn secrets_are_masked_unless_that_is_turned_off() {
    let off = RedactionConfig { mask_secrets: false, ..RedactionConfig::default() };
    for (redaction, password) in [(RedactionConfig::default(), "***"), (off, "hunter2")] {
        let cluster =
            Cluster::with(DistributorConfig { redaction, ..DistributorConfig::default() });
        let attributes = resource("db.url", "postgres://shop:hunter2@db");
        let body = request_with_resource(&attributes, &[span(1, 1, "a")]);
        assert_eq!(cluster.post_protobuf(body).await.status, StatusCode::OK);
        let stored = cluster.shards.stored().pop().unwrap().traces;
        let stored = String::from_utf8_lossy(&stored).into_owned();
        assert!(stored.contains(&format!("postgres://shop:{password}@db")), "{stored}");
    }
}
