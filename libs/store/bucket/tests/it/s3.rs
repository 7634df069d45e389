//! Tests against a fake S3 server with the quirks of real stores.

use std::collections::BTreeMap;
use std::process::Command;
use std::sync::Arc;

use bytes::Bytes;
use clew_bucket::{Bucket, BucketConfig, BucketError, PutOutcome};
use clew_model::ErrorKind;
use clew_runtime::Deps;
use clew_runtime::units::HumanDuration;
use futures::TryStreamExt;
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

const KEY: &str = "flush/object.clew";

/// Deviations from S3.
#[derive(Debug, Clone, Default)]
struct StoreQuirks {
    /// It does not know `If-None-Match`.
    lacks_conditional_writes: bool,
    /// It sends whole objects.
    ignores_ranges: bool,
    /// The number of conditional writes that fail with a 409.
    conflicts: usize,
    /// It answers every request with this instead.
    always: Option<(&'static str, &'static str)>,
    /// The number of listings that fail.
    broken_listings: usize,
    /// A listing gives one object at a time.
    short_pages: bool,
    /// The continuation token on the last page of a listing.
    last_token: Option<&'static str>,
}

#[derive(Clone, Default)]
pub(crate) struct FakeS3(Arc<Mutex<StoreState>>);

#[derive(Default)]
struct StoreState {
    quirks: StoreQuirks,
    objects: BTreeMap<String, Vec<u8>>,
    requests: Vec<Request>,
}

#[derive(Clone)]
pub(crate) struct Request {
    pub(crate) method: String,
    path: String,
    query: String,
    pub(crate) headers: BTreeMap<String, String>,
    body: Vec<u8>,
}

async fn read_request(stream: &mut TcpStream) -> Option<Request> {
    let (mut bytes, mut part) = (Vec::new(), [0; 4_096]);
    loop {
        let length = stream.read(&mut part).await.ok()?;
        bytes.extend_from_slice(&part[..length]);
        let end = bytes.windows(4).position(|four| four == b"\r\n\r\n");
        if let Some(end) = end {
            let head = String::from_utf8(bytes[..end].to_vec()).unwrap();
            let headers = head.lines().filter_map(|line| line.split_once(": "));
            let headers: BTreeMap<String, String> =
                headers.map(|(name, value)| (name.to_lowercase(), value.to_owned())).collect();
            let wanted = headers.get("content-length").map_or(0, |length| length.parse().unwrap());
            if bytes.len() >= end + 4 + wanted {
                let mut words = head.split(' ');
                let (method, target) = (words.next()?.to_owned(), words.next()?);
                let (path, query) = target.split_once('?').unwrap_or((target, ""));
                let (path, query) = (path.to_owned(), query.to_owned());
                let body = bytes.split_off(end + 4);
                return Some(Request { method, path, query, headers, body });
            }
        }
        if length == 0 {
            return None;
        }
    }
}

fn error(status: &'static str, code: &str) -> (&'static str, String, Vec<u8>) {
    (status, String::new(), format!("<Error><Code>{code}</Code></Error>").into_bytes())
}

impl FakeS3 {
    async fn serve(self, listener: TcpListener) {
        while let Ok((mut stream, _)) = listener.accept().await {
            let Some(request) = read_request(&mut stream).await else { continue };
            let (status, headers, body) = self.respond(&request);
            let length = body.len();
            let common =
                "ETag: \"1\"\r\nLast-Modified: Wed, 01 Jan 2025 00:00:00 GMT\r\nConnection: close";
            let head = format!(
                "HTTP/1.1 {status}\r\n{common}\r\n{headers}Content-Length: {length}\r\n\r\n"
            );
            stream.write_all(head.as_bytes()).await.unwrap();
            if request.method != "HEAD" {
                stream.write_all(&body).await.unwrap();
            }
        }
    }

    fn respond(&self, request: &Request) -> (&'static str, String, Vec<u8>) {
        let mut content = self.0.lock();
        let StoreState { quirks, objects, requests } = &mut *content;
        requests.push(request.clone());
        if let Some((status, body)) = quirks.always {
            return (status, String::new(), body.as_bytes().to_vec());
        }
        let key = request.path.trim_start_matches("/traces").trim_start_matches('/').to_owned();
        match request.method.as_str() {
            "PUT" => {
                if request.headers.contains_key("if-none-match") {
                    if quirks.lacks_conditional_writes {
                        return error("501 Not Implemented", "NotImplemented");
                    }
                    if quirks.conflicts > 0 {
                        quirks.conflicts -= 1;
                        return error("409 Conflict", "ConditionalRequestConflict");
                    }
                    if objects.contains_key(&key) {
                        return error("412 Precondition Failed", "PreconditionFailed");
                    }
                }
                objects.insert(key, request.body.clone());
                ("200 OK", String::new(), Vec::new())
            }
            "DELETE" => {
                objects.remove(&key);
                ("204 No Content", String::new(), Vec::new())
            }
            "GET" if key.is_empty() => self::list(quirks, objects, &request.query),
            "GET" | "HEAD" => {
                let Some(body) = objects.get(&key) else {
                    return error("404 Not Found", "NoSuchKey");
                };
                let range = request.headers.get("range").filter(|_| !quirks.ignores_ranges);
                let Some(range) = range.and_then(|range| range.strip_prefix("bytes=")) else {
                    return ("200 OK", String::new(), body.clone());
                };
                let (start, end) = match range.split_once('-').unwrap() {
                    ("", last) => (body.len().saturating_sub(last.parse().unwrap()), body.len()),
                    (start, end) => (start.parse().unwrap(), end.parse::<usize>().unwrap() + 1),
                };
                let end = end.min(body.len());
                if start >= end {
                    return error("416 Range Not Satisfiable", "InvalidRange");
                }
                let headers =
                    format!("Content-Range: bytes {start}-{}/{}\r\n", end - 1, body.len());
                ("206 Partial Content", headers, body[start..end].to_vec())
            }
            // Requests that delete several objects.
            _ => error("400 Bad Request", "InvalidArgument"),
        }
    }
}

fn list(
    quirks: &mut StoreQuirks,
    objects: &BTreeMap<String, Vec<u8>>,
    query: &str,
) -> (&'static str, String, Vec<u8>) {
    let given = |name: &str| {
        let mut pairs = query.split('&').filter_map(|pair| pair.split_once('='));
        pairs.find(|(key, _)| *key == name).map(|(_, value)| value.replace("%2F", "/"))
    };
    let from: usize = given("continuation-token").map_or(0, |token| token.parse().unwrap());
    if quirks.broken_listings > 0 && from > 0 {
        quirks.broken_listings -= 1;
        return error("503 Slow Down", "SlowDown");
    }
    let prefix = given("prefix").unwrap_or_default();
    let all: Vec<_> = objects.iter().filter(|(key, _)| key.starts_with(&prefix)).collect();
    let until = if quirks.short_pages { all.len().min(from + 1) } else { all.len() };
    let mut body = "<ListBucketResult>".to_owned();
    for (key, object) in &all[from..until] {
        body += &format!(
            "<Contents><Key>{key}</Key><Size>{}</Size>\
             <LastModified>2025-01-01T00:00:00.000Z</LastModified></Contents>",
            object.len()
        );
    }
    if until < all.len() {
        body += &format!("<NextContinuationToken>{until}</NextContinuationToken>");
    } else if let Some(token) = quirks.last_token {
        body += &format!("<NextContinuationToken>{token}</NextContinuationToken>");
    }
    ("200 OK", String::new(), (body + "</ListBucketResult>").into_bytes())
}

async fn store_with(quirks: StoreQuirks) -> (FakeS3, Bucket) {
    let (store, bucket) = configured_store(|_| {}).await;
    store.0.lock().quirks = quirks;
    (store, bucket)
}

pub(crate) async fn configured_store(change: impl FnOnce(&mut BucketConfig)) -> (FakeS3, Bucket) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut config = BucketConfig {
        endpoint: format!("http://{}", listener.local_addr().unwrap()),
        region: "eu-central-1".to_owned(),
        // As they come from files.
        access_key_id: "id\n".to_owned(),
        secret_access_key: "secret".to_owned().into(),
        session_token: "t0ken\r\n".to_owned().into(),
        // No hedging, so that there is one request each even on a slow machine.
        hedge_after: HumanDuration::seconds(0),
        ..BucketConfig::from_url("s3://traces")
    };
    change(&mut config);
    let (deps, store) = (Deps::system(1), FakeS3::default());
    deps.tasks.spawn(store.clone().serve(listener));
    (store, Bucket::open(&config, &deps).unwrap())
}

impl FakeS3 {
    /// The requests since the last call.
    pub(crate) fn requests(&self) -> Vec<Request> {
        std::mem::take(&mut self.0.lock().requests)
    }
}

#[tokio::test]
async fn a_store_without_conditional_writes_will_do() {
    let (store, bucket) =
        store_with(StoreQuirks { lacks_conditional_writes: true, ..StoreQuirks::default() }).await;
    assert_eq!(bucket.put_new(KEY, "spans".into()).await.unwrap(), PutOutcome::Created);
    store.requests();
    assert_eq!(bucket.put_new(KEY, "spans".into()).await.unwrap(), PutOutcome::AlreadyExists);
    assert!(store.requests().iter().all(|request| request.method != "PUT"), "it is known now");
    let other = bucket.put_new(KEY, "other".into()).await.unwrap_err();
    assert_eq!(other.kind(), ErrorKind::Conflict);
    bucket.probe("cluster/trial").await.unwrap();
}

#[tokio::test]
async fn a_conflicting_write_is_retried() {
    let (store, bucket) = store_with(StoreQuirks { conflicts: 2, ..StoreQuirks::default() }).await;
    assert_eq!(bucket.put_new(KEY, "spans".into()).await.unwrap(), PutOutcome::Created);
    assert_eq!(store.0.lock().objects[KEY], b"spans");
}

#[tokio::test]
async fn a_short_read_does_not_keep_the_buffer_of_its_connection() {
    let (_store, bucket) = store_with(StoreQuirks::default()).await;
    bucket.put_new(KEY, "some spans".into()).await.unwrap();
    let bytes = bucket.get_range(KEY, 5..10).await.unwrap();
    assert_eq!(bytes, "spans");
    assert!(bytes.is_unique());
    assert_eq!(Vec::from(bytes).capacity(), 5);
}

#[tokio::test]
async fn objects_are_deleted_one_by_one() {
    let (store, bucket) = store_with(StoreQuirks::default()).await;
    bucket.put_new(KEY, "spans".into()).await.unwrap();
    store.requests();
    bucket.delete(KEY).await.unwrap();
    let requests = store.requests().into_iter().map(|it| format!("{} {}", it.method, it.path));
    assert_eq!(Vec::from_iter(requests), [format!("DELETE /traces/{KEY}")]);
    assert!(matches!(bucket.head(KEY).await, Err(BucketError::NotFound { .. })));
}

#[tokio::test]
async fn a_missing_bucket_is_not_a_missing_object() {
    let bucket =
        store_that_answers("404 Not Found", "<Error><Code>NoSuchBucket</Code></Error>").await;
    let refused = |error: BucketError| {
        assert!(
            matches!(&error, BucketError::Refused { reason } if reason.contains("no such bucket")),
            "{error}"
        );
    };
    refused(bucket.get_range(KEY, 0..1).await.unwrap_err());
    refused(bucket.head(KEY).await.unwrap_err());
    refused(bucket.delete(KEY).await.unwrap_err());
    refused(bucket.put_new(KEY, "spans".into()).await.unwrap_err());
    let bucket = store_that_answers("404 Not Found", "default backend - 404").await;
    let error = bucket.get_range(KEY, 0..1).await.unwrap_err();
    assert!(matches!(error, BucketError::Unavailable { .. }), "{error}");
}

#[tokio::test]
async fn a_listing_goes_on_where_it_broke() {
    let quirks = StoreQuirks { short_pages: true, broken_listings: 2, ..StoreQuirks::default() };
    let (_, bucket) = store_with(quirks).await;
    for number in 0..4 {
        bucket.put_new(&format!("flush/{number}"), "spans".into()).await.unwrap();
    }
    bucket.put_new("flushed/5", "spans".into()).await.unwrap();
    let listed: Vec<_> =
        bucket.list("flush").map_ok(|object| object.key).try_collect().await.unwrap();
    assert_eq!(listed, ["flush/0", "flush/1", "flush/2", "flush/3"]);
}

#[tokio::test]
async fn an_empty_token_ends_a_listing_and_a_repeated_one_is_refused() {
    let (store, bucket) =
        store_with(StoreQuirks { last_token: Some(""), ..StoreQuirks::default() }).await;
    bucket.probe("cluster/trial").await.unwrap();
    store.0.lock().quirks.last_token = Some("0");
    let error = bucket.probe("cluster/trial").await.unwrap_err();
    assert!(error.to_string().ends_with("it repeats a continuation token"), "{error}");
}

#[tokio::test]
async fn a_store_that_does_not_read_ranges_is_refused() {
    let (store, bucket) =
        store_with(StoreQuirks { ignores_ranges: true, ..StoreQuirks::default() }).await;
    let error = bucket.probe("cluster/trial").await.unwrap_err();
    assert!(matches!(error, BucketError::Refused { .. }), "{error}");
    assert!(error.to_string().contains("Clew needs one that reads ranges"), "{error}");
    store.0.lock().quirks.ignores_ranges = false;
    bucket.probe("cluster/trial").await.unwrap();
    store.0.lock().quirks.always =
        Some(("403 Forbidden", "<Error><Code>AccessDenied</Code></Error>"));
    let denial = bucket.probe("cluster/trial").await.unwrap_err().denial_summary();
    assert_eq!(denial.as_deref(), Some("the object store denies put requests (AccessDenied)"));
    store.0.lock().quirks.always = Some(("503 Slow Down", "<Error><Code>SlowDown</Code></Error>"));
    let bucket = bucket.with_throttled_time_max(std::time::Duration::ZERO);
    let error = bucket.probe("cluster/trial").await.unwrap_err();
    assert!(matches!(error, BucketError::Throttled { .. }), "no answer is none: {error}");
}

#[tokio::test]
#[ignore = "run by the next test, with another endpoint in its environment"]
async fn writes_to_the_endpoint_of_the_settings() {
    let (store, bucket) = store_with(StoreQuirks::default()).await;
    bucket.put_new(KEY, Bytes::from_static(b"spans")).await.unwrap();
    assert!(store.0.lock().objects.contains_key(KEY));
}

#[test]
fn settings_override_the_environment() {
    let run = Command::new(std::env::current_exe().unwrap())
        .args(["--ignored", "--exact", "s3::writes_to_the_endpoint_of_the_settings"])
        .env("AWS_ENDPOINT_URL_S3", "http://127.0.0.1:9")
        .env("AWS_ENDPOINT_URL", "http://127.0.0.1:9")
        .output()
        .unwrap();
    let text = String::from_utf8_lossy(&run.stdout);
    assert!(run.status.success() && text.contains("1 passed"), "{text}");
}

async fn store_that_answers(status: &'static str, body: &'static str) -> Bucket {
    store_with(StoreQuirks { always: Some((status, body)), ..StoreQuirks::default() }).await.1
}

#[tokio::test]
async fn a_full_bucket_is_not_a_matter_of_credentials() {
    for (status, body) in [
        ("400 Bad Request", "<Code>XMinioAdminBucketQuotaExceeded</Code>"),
        ("507 Insufficient Storage", "<Code>XMinioStorageFull</Code>"),
        ("403 Forbidden", "<Code>QuotaExceeded</Code>"),
    ] {
        let bucket = store_that_answers(status, body).await;
        let error = bucket.probe("trial").await.unwrap_err();
        assert!(matches!(error, BucketError::Full { .. }), "{error}");
        assert!(bucket.write_failure().unwrap().is_full);
    }
}

#[tokio::test]
async fn refusals_that_need_an_operator_are_denials() {
    let expired = "<Code>ExpiredToken</Code><Message>t0ken</Message><Token-0>t0ken</Token-0>";
    for (status, body, summary) in [
        ("400 Bad Request", expired, "(ExpiredToken)"),
        ("301 Moved Permanently", "<Code>PermanentRedirect</Code>", "bucket.region"),
        ("409 Conflict", "<Code>ObjectLocked</Code>", "denies delete requests"),
    ] {
        let error = store_that_answers(status, body).await.delete(KEY).await.unwrap_err();
        assert!(error.denial_summary().is_some_and(|text| text.contains(summary)), "{error}");
        assert!(!error.to_string().contains("t0ken"), "{error}");
    }
}

#[test]
fn a_credential_with_two_lines_is_refused_without_quoting_it() {
    let config = BucketConfig {
        access_key_id: "first\nsecond".to_owned(),
        secret_access_key: "secret".to_owned().into(),
        ..BucketConfig::from_url("s3://traces")
    };
    let error = Bucket::open(&config, &Deps::system(1)).unwrap_err().to_string();
    assert!(
        error.contains("access_key_id contains a line break") && !error.contains("second"),
        "{error}"
    );
}
