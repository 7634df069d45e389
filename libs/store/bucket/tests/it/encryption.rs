//! Checks the encryption headers that an S3 server receives.

use std::collections::BTreeMap;

use clew_bucket::{BucketConfig, Encryption};

use crate::s3::configured_store;

/// The common prefix of the encryption headers.
const PREFIX: &str = "x-amz-server-side-encryption";

/// 32 bytes of the letter k.
const KEY: &str = "a2tra2tra2tra2tra2tra2tra2tra2tra2tra2tra2s=";

/// The MD5 of those bytes.
const KEY_MD5: &str = "mT2HRsMGJ5IX5C+0rreZ8Q==";

type Headers = BTreeMap<String, String>;

/// The headers of a write and of a read.
async fn encryption_headers(change: impl FnOnce(&mut BucketConfig)) -> [Headers; 2] {
    let (store, bucket) = configured_store(change).await;
    bucket.put_new("a", "spans".into()).await.unwrap();
    assert_eq!(bucket.get_range("a", 0..5).await.unwrap(), "spans");
    let mut requests = store.requests();
    let methods = Vec::from_iter(requests.iter().map(|request| request.method.as_str()));
    assert_eq!(methods, ["PUT", "HEAD", "GET"]);
    let [put, head, get] = [0, 1, 2].map(|at| {
        requests[at].headers.retain(|name, _| name.starts_with(PREFIX));
        requests[at].headers.clone()
    });
    assert_eq!(head, get, "both need what it takes to read");
    [put, get]
}

fn headers<const N: usize>(expected: [(&str, &str); N]) -> Headers {
    expected.iter().map(|(name, value)| (format!("{PREFIX}{name}"), (*value).to_owned())).collect()
}

#[tokio::test]
async fn by_default_the_bucket_decides() {
    assert_eq!(encryption_headers(|_| {}).await, [Headers::new(), Headers::new()]);
}

#[tokio::test]
async fn sse_headers_are_sent_only_with_writes() {
    let seen = encryption_headers(|config| config.sse = Encryption::S3).await;
    assert_eq!(seen, [headers([("", "AES256")]), Headers::new()]);
    let seen = encryption_headers(|config| config.sse = Encryption::Kms).await;
    assert_eq!(seen, [headers([("", "aws:kms")]), Headers::new()]);
    let seen = encryption_headers(|config| {
        config.sse = Encryption::Kms;
        config.sse_kms_key_id = "alias/clew".to_owned();
        config.sse_bucket_key = true;
    })
    .await;
    let expected =
        [("", "aws:kms"), ("-aws-kms-key-id", "alias/clew"), ("-bucket-key-enabled", "true")];
    assert_eq!(seen, [headers(expected), Headers::new()]);
    let seen = encryption_headers(|config| {
        config.sse = Encryption::KmsDsse;
        config.sse_kms_key_id = "1234".to_owned();
    })
    .await;
    let expected = [("", "aws:kms:dsse"), ("-aws-kms-key-id", "1234")];
    assert_eq!(seen, [headers(expected), Headers::new()]);
}

#[tokio::test]
async fn a_customers_key_goes_with_every_request() {
    let seen = encryption_headers(|config| {
        config.sse = Encryption::Customer;
        config.sse_customer_key = KEY.to_owned().into();
    })
    .await;
    let expected = headers([
        ("-customer-algorithm", "AES256"),
        ("-customer-key", KEY),
        ("-customer-key-md5", KEY_MD5),
    ]);
    assert_eq!(seen, [expected.clone(), expected]);
}
