//! Unusual attribute values: how they are matched and shown, which must be the same for heads and
//! blocks.

use clew_model::otlp::AnyValueView::{self, Array, Bytes, Double, Int};
use serde_json::{Value, json};

use crate::cluster::TestCluster;
use crate::spans::{SpanDraft, root, span_id};

/// Two clusters with these spans: one in a head, and one in a block.
async fn head_and_block_clusters(spans: &[SpanDraft]) -> [TestCluster; 2] {
    let place = async |flushed| {
        let cluster = TestCluster::new(1);
        cluster.append(0, spans);
        if flushed {
            cluster.shards[0].flush().await.unwrap();
        }
        cluster
    };
    [place(false).await, place(true).await]
}

/// A root span with just one attribute.
fn with(trace: u64, key: &'static str, value: AnyValueView<'static>) -> SpanDraft {
    SpanDraft { otlp_attributes: vec![(key, value)], ..root(trace, trace * 60) }
        .without_attributes()
}

/// The attributes of the first span of the first trace in a search response.
fn first_span_attributes(response: &Value) -> Value {
    response["traces"][0]["spanSets"][0]["spans"][0]["attributes"].clone()
}

fn tag_values(response: &Value) -> Vec<(String, String)> {
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let values = response["tagValues"].as_array().unwrap().iter();
    values.map(|value| (text(&value["type"]), text(&value["value"]))).collect()
}

#[tokio::test]
async fn numbers_past_the_exact_doubles_are_ordered_exactly() {
    let spans = [(1, Int(9_007_199_254_740_991)), (2, Double(1e18)), (3, Int(i64::MIN))];
    let spans = spans.map(|(trace, number)| with(trace, "a", number));
    for cluster in head_and_block_clusters(&spans).await {
        for (filter, ids) in [
            ("span.a > 9007199254740993", vec!["2"]),
            ("span.a >= 9007199254740992", vec!["2"]),
            ("span.a > 9007199254740991", vec!["2"]),
            ("span.a > 1e18", vec![]),
            ("span.a >= 1e18", vec!["2"]),
            ("span.a < 1e18", vec!["3", "1"]),
            ("span.a <= 1000000000000000000", vec!["3", "2", "1"]),
            ("span.a < -9007199254740992", vec!["3"]),
            ("span.a > -9007199254740992.0", vec!["2", "1"]),
        ] {
            let found = cluster.search(&format!("{{ {filter} }}"), "").await;
            assert_eq!(found.ids(), ids, "{filter}");
            let beside = cluster.search(&format!("{{ {filter} && span.z = nil }}"), "").await;
            assert_eq!(beside.ids(), ids, "{filter}");
        }
        let within = "%7Bspan.a%3E1e18%7D";
        let values = cluster.get(&format!("/api/v2/search/tag/span.a/values?q={within}")).await;
        assert_eq!(tag_values(&values.json()), []);
    }
}

#[tokio::test]
async fn every_suggested_number_finds_its_span() {
    let numbers = [
        Double(9_223_372_036_854_775_808.0),
        Double(-1e300),
        Double(5e-324),
        Double(1_234_567.0),
        Double(0.25),
        Double(f64::NAN),
        Double(f64::INFINITY),
        Double(f64::NEG_INFINITY),
        Int(i64::MIN),
    ];
    let spans = Vec::from_iter((1..).zip(numbers).map(|(trace, number)| with(trace, "a", number)));
    for cluster in head_and_block_clusters(&spans).await {
        let values = tag_values(&cluster.get("/api/v2/search/tag/span.a/values").await.json());
        let texts: Vec<&str> = values.iter().map(|(_, value)| value.as_str()).collect();
        assert_eq!(
            texts,
            [
                "-9223372036854775808",
                "-1e+300",
                "5e-324",
                "0.25",
                "1.234567e+06",
                "9.223372036854776e+18",
            ]
        );
        for text in texts {
            let found = cluster.search(&format!("{{ span.a = {text} }}"), "").await;
            assert_eq!(found.ids().len(), 1, "{text}");
        }
    }
}

#[tokio::test]
async fn durations_and_zeros_are_spelt_as_by_tempo() {
    let span = SpanDraft { events: vec![vec![]], nanos: 2_345_678, ..with(1, "z", Double(-0.0)) };
    for cluster in head_and_block_clusters(&[span]).await {
        let found =
            cluster.search("{ event:timeSinceStart > 1ms } | by(duration)", "").await.json();
        let text = |text: &str| json!({ "stringValue": text });
        let set = &found["traces"][0]["spanSets"][0];
        assert_eq!(
            set["attributes"],
            json!([{ "key": "by(duration)", "value": text("2.345678ms") }])
        );
        let since = json!({ "key": "event:timeSinceStart", "value": text("1.5ms") });
        assert_eq!(first_span_attributes(&found), json!([since]));
        let found = cluster.search("{ name = `GET /1` } | select(span.z)", "").await;
        assert!(found.text().contains(r#"{"doubleValue":-0.0}"#), "{}", found.text());
    }
}

#[tokio::test]
async fn the_event_that_matched_is_shown() {
    let event = |a, b| vec![("a", a), ("b", b)];
    let events = vec![event("e1", "b1"), event("e2", "b2"), vec![("b", "b3")]];
    let span = SpanDraft { events, ..root(1, 60) };
    for cluster in head_and_block_clusters(&[span]).await {
        for (query, a, b) in [
            (r#"{ event.a = "e2" } | select(event.b)"#, "e2", "b2"),
            (r#"{ event.b =~ "b2.*" } | select(event.a)"#, "e2", "b2"),
            (r#"{ event.a != nil && event:timeSinceStart > 2ms } | select(event.b)"#, "e2", "b2"),
            // An attribute that the matching event lacks is taken from the first event that has it.
            (r#"{ event.b = "b3" } | select(event.a)"#, "e1", "b3"),
            (r#"{ name != "x" } | select(event.a, event.b)"#, "e1", "b1"),
            (r#"{ event.a = "e2" } | by(name) | select(event.b)"#, "e2", "b2"),
            (r#"{ true } && { event.a = "e2" && event.b = "b2" }"#, "e2", "b2"),
        ] {
            let found = cluster.search(query, "").await.json();
            let shown = first_span_attributes(&found);
            let value = |key: &str| {
                let pair = shown.as_array().unwrap().iter().find(|pair| pair["key"] == key);
                pair.unwrap()["value"]["stringValue"].as_str().unwrap().to_owned()
            };
            assert_eq!((value("a").as_str(), value("b").as_str()), (a, b), "{query}");
        }
    }
}

#[tokio::test]
async fn attributes_absent_on_a_span_fall_back_to_its_resource() {
    let spans = [(1, Array(&[])), (2, Bytes(b"r")), (3, AnyValueView::String("s"))];
    let spans = spans.map(|(trace, own)| with(trace, "a", own).resource("a", "r"));
    for cluster in head_and_block_clusters(&spans).await {
        for (filter, ids) in [
            (r#".a = "r""#, vec!["2", "1"]),
            (r#".a != "x""#, vec!["3", "2", "1"]),
            (r#".a = "r" && span.z = nil"#, vec!["2", "1"]),
            (".a != nil", vec!["3", "2", "1"]),
            (".a = nil", vec![]),
            ("span.a = nil", vec!["2", "1"]),
            ("span.a != nil", vec!["3"]),
        ] {
            let found = cluster.search(&format!("{{ {filter} }}"), "").await;
            assert_eq!(found.ids(), ids, "{filter}");
        }
        for filter in [r#".a = "r""#, r#".a = "r" && span.z = nil"#, r#".a =~ "r.*""#] {
            let found = cluster.search(&format!("{{ {filter} }}"), "").await.json();
            assert_eq!(
                first_span_attributes(&found)[0],
                json!({ "key": "a", "value": { "stringValue": "r" } })
            );
        }
    }
}

#[tokio::test]
async fn values_in_a_range_do_not_depend_on_where_the_spans_lie() {
    let spans = [(1, 100), (2, 1_000), (3, 3_000)].map(|(n, at)| {
        SpanDraft { id: span_id(0, n), ..root(1, at) }.name("A").without_attributes().with("n", n)
    });
    for pieces in [vec![&spans[..]], vec![&spans[..1], &spans[1..2], &spans[2..]]] {
        for flushed in [false, true] {
            let cluster = TestCluster::new(1);
            for piece in &pieces {
                cluster.append(0, piece);
                if flushed {
                    cluster.shards[0].flush().await.unwrap();
                }
            }
            for filter in ["%7Bname%3D%22A%22%7D", "%7Bname%3D%22A%22%20%26%26%20.z%3Dnil%7D"] {
                let path =
                    format!("/api/v2/search/tag/span.n/values?q={filter}&start=900&end=2900");
                let values = tag_values(&cluster.get(&path).await.json());
                assert_eq!(values, [("int".to_owned(), "2".to_owned())], "{filter} {flushed}");
            }
        }
    }
}
