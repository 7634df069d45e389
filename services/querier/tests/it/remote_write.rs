//! Metrics by remote write: each span arrives once, whatever the receiver answers.

use std::time::Duration;

use clew_querier::QuerierConfig;
use clew_ruler::RemoteWriteConfig;
use clew_ruler::http_client::HttpResponse;
use clew_runtime::units::HumanDuration;
use http::StatusCode;
use prost::Message;

use crate::receiver::{ReceivedRequest, advance_until, response};
use crate::traffic::{END, Traffic};

const CALLS: &str = "traces_spanmetrics_calls_total";

#[derive(Message)]
struct WriteRequest {
    #[prost(message, repeated, tag = "1")]
    timeseries: Vec<TimeSeries>,
}

#[derive(Message)]
struct TimeSeries {
    #[prost(message, repeated, tag = "1")]
    labels: Vec<Label>,
    #[prost(message, repeated, tag = "2")]
    samples: Vec<Sample>,
}

#[derive(Message)]
struct Label {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(string, tag = "2")]
    value: String,
}

#[derive(Message)]
struct Sample {
    #[prost(double, tag = "1")]
    value: f64,
    #[prost(int64, tag = "2")]
    timestamp: i64,
}

/// A cluster that has five spans in the current minute, and sends the metrics of `tenant`.
fn start(tenant: Option<&'static str>, remote_write: RemoteWriteConfig) -> Traffic {
    let url = "http://receiver.example/api/v1/write".to_owned();
    let mut config = QuerierConfig {
        multitenancy_enabled: tenant.is_some(),
        remote_write: RemoteWriteConfig { url, ..remote_write },
        // The clock runs on while a query is computed.
        query_timeout: HumanDuration::seconds(86_400),
        ..QuerierConfig::default()
    };
    config.incidents.enabled = false;
    let traffic = Traffic::with(config);
    traffic.tenant.set(tenant);
    send(&traffic, 5, 60);
    traffic.cluster.share_blocks("first", &[]);
    traffic.cluster.start();
    traffic
}

fn send(traffic: &Traffic, count: usize, minute: i64) {
    traffic.append(&Vec::from_iter((0..count).map(|_| traffic.root("shop", minute))));
}

fn calls_in(request: &ReceivedRequest) -> impl Iterator<Item = TimeSeries> + use<> {
    let message = snap::raw::Decoder::new().decompress_vec(&request.body).unwrap();
    let all = WriteRequest::decode(&*message).unwrap().timeseries.into_iter();
    all.filter(|series| series.labels.iter().any(|label| label.value == CALLS))
}

/// The samples of the counter of calls that the receiver has accepted.
fn accepted(traffic: &Traffic) -> Vec<Sample> {
    let requests = traffic.cluster.receiver.requests.lock().clone();
    let series = requests.iter().filter(|request| request.is_accepted).flat_map(calls_in);
    series.flat_map(|series| series.samples).collect()
}

/// By how much the counter rose, as `increase` sees it.
fn increase(samples: &[Sample]) -> f64 {
    let rise = |pair: &[Sample]| match pair[1].value >= pair[0].value {
        true => pair[1].value - pair[0].value,
        false => pair[1].value,
    };
    samples.windows(2).map(rise).sum()
}

/// Checks the total after two further minutes, in which a span might count again.
async fn assert_counts(traffic: &Traffic, spans: f64) {
    advance_until(&traffic.cluster, || increase(&accepted(traffic)) >= spans).await;
    let count = accepted(traffic).len();
    advance_until(&traffic.cluster, || accepted(traffic).len() >= count + 2).await;
    let samples = accepted(traffic);
    assert_eq!(increase(&samples), spans, "{samples:?}");
    assert!(samples.is_sorted_by(|a, b| a.timestamp < b.timestamp), "{samples:?}");
}

#[tokio::test]
async fn counters_begin_with_the_current_minute_and_include_late_spans() {
    let traffic = start(None, RemoteWriteConfig::default());
    send(&traffic, 100, 50);
    assert_counts(&traffic, 5.0).await;
    assert_eq!(accepted(&traffic)[0].value, 0.0);
    send(&traffic, 3, 60);
    assert_counts(&traffic, 8.0).await;
}

#[tokio::test]
async fn a_request_is_repeated_until_the_receiver_is_back_and_no_minute_is_skipped() {
    let traffic = start(None, RemoteWriteConfig::default());
    let receiver = &traffic.cluster.receiver;
    let failures = [Err("connection refused".to_owned()), Ok(response(StatusCode::BAD_GATEWAY))];
    receiver.failures.lock().extend(failures.iter().cycle().take(20).cloned());
    send(&traffic, 2, 62);
    assert_counts(&traffic, 7.0).await;
    let requests = receiver.requests.lock().clone();
    assert!(requests[..21].iter().all(|request| request.body == requests[0].body));
    let values = Vec::from_iter(accepted(&traffic).iter().take(5).map(|sample| sample.value));
    assert_eq!(values, [0.0, 5.0, 5.0, 7.0, 7.0]);
}

#[tokio::test]
async fn a_receiver_that_asks_for_a_pause_gets_it() {
    let traffic = start(None, RemoteWriteConfig::default());
    let retry_after = Some(Duration::from_secs(600));
    let busy = HttpResponse { retry_after, ..response(StatusCode::TOO_MANY_REQUESTS) };
    traffic.cluster.receiver.failures.lock().push_back(Ok(busy));
    advance_until(&traffic.cluster, || !accepted(&traffic).is_empty()).await;
    assert!(traffic.cluster.time.clock().now_unix().as_seconds() >= END + 60 + 600);
    assert_counts(&traffic, 5.0).await;
}

#[tokio::test]
async fn a_refused_request_is_not_repeated() {
    let traffic = start(None, RemoteWriteConfig::default());
    let receiver = &traffic.cluster.receiver;
    receiver.failures.lock().push_back(Ok(response(StatusCode::BAD_REQUEST)));
    advance_until(&traffic.cluster, || !accepted(&traffic).is_empty()).await;
    let refused = calls_in(&receiver.requests.lock()[0]).next().unwrap().samples.pop().unwrap();
    let next = &accepted(&traffic)[0];
    assert_eq!((next.timestamp - refused.timestamp, next.value), (60_000, 5.0));
}

#[tokio::test]
async fn another_querier_goes_on_where_the_first_has_stopped() {
    let traffic = start(None, RemoteWriteConfig::default());
    assert_counts(&traffic, 5.0).await;
    let second = traffic.cluster.another_querier();
    second.share_blocks("second", &[]);
    second.start();
    assert_counts(&traffic, 5.0).await;
    traffic.cluster.stop.stop();
    let now = traffic.cluster.time.clock().now_unix().as_seconds();
    send(&traffic, 2, 60 + ((now - END) / 60).cast_signed());
    assert_counts(&traffic, 7.0).await;
}

#[tokio::test]
async fn only_the_named_tenants_are_sent_each_with_its_name() {
    let config = RemoteWriteConfig {
        tenants: vec!["a".to_owned()],
        tenant_label: "tenant".to_owned(),
        external_labels: [("cluster".to_owned(), "eu".to_owned())].into(),
        ..RemoteWriteConfig::default()
    };
    let traffic = start(Some("a"), config);
    traffic.tenant.set(Some("b"));
    send(&traffic, 9, 60);
    assert_counts(&traffic, 5.0).await;
    for request in traffic.cluster.receiver.requests.lock().iter() {
        assert_eq!(request.headers["x-scope-orgid"], "a");
        let labels = calls_in(request).next().unwrap().labels;
        let labels = Vec::from_iter(labels.iter().map(|label| (&*label.name, &*label.value)));
        assert!(
            labels.is_sorted()
                && labels.contains(&("tenant", "a"))
                && labels.contains(&("cluster", "eu"))
        );
    }
}
