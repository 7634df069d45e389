//! An SLO has one answer, whether rollups or spans give it.

use http::StatusCode;
use serde_json::{Value, json};

use crate::spans::SpanDraft;
use crate::traffic::{START, Traffic, assert_near, items, number, row, rows, sorted, text};

/// Sets an SLO of 99 % for the service `shop`, unless `fields` say otherwise.
async fn define(traffic: &Traffic, name: &str, fields: Value) {
    let mut slo = json!({"service": "shop", "target": 99});
    slo.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    slo.as_object_mut().unwrap().retain(|_, value| !value.is_null());
    traffic.put_slo(name, &slo).await;
}

async fn status(traffic: &Traffic, name: &str) -> Value {
    let found = traffic.get("/api/slos", &[]).await;
    items(&found["slos"]).iter().find(|slo| slo["name"] == name).unwrap().clone()
}

fn request(traffic: &Traffic, minutes_ago: i64) -> SpanDraft {
    traffic.root("shop", 60 - minutes_ago).with("tier", "gold")
}

#[tokio::test]
async fn the_budget_and_the_burn_rates_follow_from_the_requests_of_the_service() {
    let traffic = Traffic::new();
    define(&traffic, "errors", json!({"window": "7d", "requests_min": 50})).await;
    define(&traffic, "speed", json!({"faster_than": "100ms", "target": 90})).await;
    assert_eq!(status(&traffic, "errors").await["sli"], Value::Null);
    // A failed call does not make its request bad.
    traffic.add_many(180, || {
        traffic.child(&traffic.add(request(&traffic, 1)), "shop").client().failed()
    });
    traffic.add_many(20, || request(&traffic, 1).ms(200));
    traffic.add_many(7, || traffic.root("bank", 59).failed());
    for _ in ["in the head", "in a block"] {
        assert_eq!(row(&status(&traffic, "errors").await, "total good budgetLeft"), "200 200 1");
        let speed = status(&traffic, "speed").await;
        assert_eq!(row(&speed, "total good sli page ticket"), "200 180 0.9 false false");
        assert!(number(&speed["budgetLeft"]).abs() < 1e-9, "{speed}");
        assert_eq!(
            rows(&speed["windows"], "window"),
            ["5m", "30m", "1h", "2h", "6h", "1d", "3d", "30d"]
        );
        assert_near(&speed["windows"][0]["burnRate"], 1.0, 1e-6);
        assert_eq!(traffic.search(&speed["query"]["bad"], START).await.len(), 20);
        traffic.flush().await;
    }
    traffic.add_many(50, || request(&traffic, 1).failed());
    let errors = status(&traffic, "errors").await;
    assert_eq!(row(&errors, "total good page ticket"), "250 200 true true");
    assert_near(&errors["windows"][2]["burnRate"], 20.0, 1e-6);
}

#[tokio::test]
async fn rollups_and_spans_agree_on_weights_thresholds_and_long_requests() {
    let traffic = Traffic::new();
    define(&traffic, "rollups", json!({"faster_than": "500ms"})).await;
    define(
        &traffic,
        "spans",
        json!({"faster_than": "500ms", "filter": "{ span.tier = \"gold\" }"}),
    )
    .await;
    traffic.add_many(100, || request(&traffic, 2).weight(4).nanos(499_500_000));
    traffic.add_many(10, || request(&traffic, 2).ms(501));
    traffic.add_many(90, || request(&traffic, 42).ms(40 * 60_000).failed());
    for _ in ["in the head", "in a block"] {
        for name in ["rollups", "spans"] {
            let fields =
                "source windows/1/good windows/1/total total page effectiveThresholdSeconds";
            assert_eq!(
                row(&status(&traffic, name).await, fields),
                format!("{name} 400 500 500 true -")
            );
            let query = format!("slo:sli_error:ratio_rate30m{{sloth_slo=\"{name}\"}}");
            let found = traffic.get("/prometheus/api/v1/query", &[("query", &query)]).await;
            assert_eq!(
                (items(&found["data"]["result"]).len(), &found["warnings"]),
                (1, &Value::Null)
            );
            let ratio: f64 = text(&found["data"]["result"][0]["value"][1]).parse().unwrap();
            assert_near(&ratio.into(), 0.2, 1e-6);
        }
        traffic.flush().await;
    }
    define(&traffic, "odd", json!({"faster_than": "750ms"})).await;
    assert_near(&status(&traffic, "odd").await["effectiveThresholdSeconds"], 0.754_974_719, 1e-6);
}

#[tokio::test]
async fn an_environment_is_selected_from_rollups() {
    let traffic = Traffic::new();
    define(&traffic, "prod", json!({"environment": "prod"})).await;
    traffic.add_many(5, || request(&traffic, 2).resource("deployment.environment.name", "prod"));
    traffic
        .add_many(3, || request(&traffic, 2).resource("deployment.environment", "prod").failed());
    traffic.add_many(7, || request(&traffic, 2).resource("deployment.environment.name", "test"));
    traffic.add_many(9, || request(&traffic, 2));
    for _ in ["in the head", "in a block"] {
        assert_eq!(
            row(&status(&traffic, "prod").await, "source good total incomplete"),
            "rollups 5 8 false"
        );
        traffic.flush().await;
    }
}

#[tokio::test]
async fn requests_that_stop_raise_an_alert() {
    let traffic = Traffic::new();
    for (service, minutes_ago) in [
        ("shop", (20..30).step_by(1)),
        ("rare", (30..150).step_by(20)),
        ("never", (0..0).step_by(1)),
    ] {
        define(&traffic, service, json!({"service": service})).await;
        minutes_ago.for_each(|ago| traffic.add_many(2, || traffic.root(service, 60 - ago)));
    }
    let alerts = async || {
        let found = traffic.get("/prometheus/api/v1/alerts", &[]).await;
        rows(&found["data"]["alerts"], "labels/alertname labels/slo")
    };
    let slos = sorted(rows(&traffic.get("/api/slos", &[]).await["slos"], "name absent"));
    assert_eq!(slos, ["never false", "rare false", "shop true"]);
    assert_eq!(alerts().await, ["SLORequestsAbsent shop"]);
    traffic.add(request(&traffic, 2));
    assert_eq!(alerts().await, [""; 0]);
}

#[tokio::test]
async fn the_diagnosis_of_an_slo_has_only_the_causes_of_its_bad_requests() {
    let traffic = Traffic::new();
    for (minute, at) in (40..60).flat_map(|minute| (0..20).map(move |at| (minute, at))) {
        let is_faulty = minute >= 54;
        for (route, service, fails, is_slow) in [
            ("GET /products/{id}", "catalog", is_faulty && at % 3 == 0, is_faulty && at == 1),
            ("POST /checkout", "payments", is_faulty && at > 1, false),
        ] {
            let ms = if is_slow { 120 } else { 40 + traffic.random() % 51 };
            let add = |span: SpanDraft| traffic.add(span.ms(ms).failed_if(fails));
            let root = add(traffic.root("web", minute).name(route));
            let call = add(traffic.child(&root, "web").name("call").client());
            add(traffic.child(&call, service).name("handle"));
        }
    }
    let products =
        json!({"service": "web", "operation": "GET /products/{id}", "faster_than": "100ms"});
    define(&traffic, "products", products).await;
    define(
        &traffic,
        "checkout",
        json!({"service": null, "filter": "{ name = \"POST /checkout\" }"}),
    )
    .await;
    let culprits = async |parameters| {
        rows(&traffic.get("/api/diagnose", parameters).await["causes"], "service")
    };
    assert_eq!(culprits(&[("service", &"web")]).await[..2], ["payments", "catalog"]);
    assert_eq!(culprits(&[("slo", &"products"), ("service", &"web")]).await, ["catalog"]);
    assert_eq!(culprits(&[("slo", &"checkout")]).await, ["payments"]);
    let other =
        traffic.try_get("/api/diagnose", &[("slo", &"products"), ("service", &"catalog")]).await;
    assert!(other.status == StatusCode::NOT_FOUND && other.text().contains("no SLO \"products\""));
}
