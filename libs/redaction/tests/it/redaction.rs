//! Rules on whole requests.

use std::sync::LazyLock;

use clew_model::TenantId;
use clew_model::otlp::{ScanLimits, json_to_protobuf};
use clew_redaction::{GROWTH_MAX, RedactionCounts, RedactionRuleError, RedactionRuleSet};
use proptest::prelude::*;
use serde_json::{Value, json};

const KEY: &str = "a key of the cluster";

fn tenant(name: &str) -> TenantId {
    TenantId::parse(name).unwrap()
}

fn request(attributes: &Value) -> Vec<u8> {
    let span = json!({
        "traceId": "0123456789abcdef0123456789abcdef", "spanId": "0123456789abcdef",
        "name": "GET", "startTimeUnixNano": "1", "endTimeUnixNano": "2", "attributes": attributes,
    });
    let request = json!({ "resourceSpans": [{ "scopeSpans": [{ "spans": [span] }] }] });
    json_to_protobuf(request.to_string().as_bytes(), &ScanLimits::default()).unwrap()
}

fn text(name: &str, value: &str) -> Value {
    json!({ "key": name, "value": { "stringValue": value } })
}

/// Compares the encoded request after redaction with the expected attributes.
fn assert_redacted(rules: &[&str], before: &Value, after: &Value, counts: RedactionCounts) {
    let rules = RedactionRuleSet::parse(rules, KEY).unwrap();
    let redacted = rules.for_tenant(&tenant("a")).unwrap().apply(&request(before)).unwrap();
    assert_eq!(redacted.body, request(after), "{before}");
    assert_eq!(redacted.counts, counts);
}

/// Redacts a single string.
fn masked(rules: &RedactionRuleSet, before: &str) -> String {
    let body = request(&json!([text("x", before)]));
    let body =
        rules.for_tenant(&tenant("a")).unwrap().apply(&body).map_or(body, |redacted| redacted.body);
    let all = String::from_utf8_lossy(&body).into_owned();
    // Skip the attribute's name, and the tags and lengths of its value.
    let start = all.rfind("\n\u{1}x\u{12}").unwrap();
    all[start..].chars().skip(7).collect()
}

#[test]
fn the_first_rule_that_matches_a_name_applies() {
    let rules = ["cut http.url to 5", "drop HTTP.*", "hash user.*", "drop user.email"];
    let before = json!([
        text("http.url", "äöüß/123"),
        text("http.header", "x"),
        text("user.email", "alice@example.com"),
        { "key": "user.id", "value": { "intValue": "-42" } },
        { "key": "user.none" },
        text("other", "http.header"),
    ]);
    let after = json!([
        text("http.url", "äöüß/…"),
        // printf %s alice@example.com | openssl dgst -sha256 -hmac 'a key of the cluster' | cut -c
        // 1-16
        text("user.email", "8b49b4ebba0b4362"),
        text("user.id", "b42c678994036886"),
        { "key": "user.none" },
        text("other", "http.header"),
    ]);
    assert_redacted(
        &rules,
        &before,
        &after,
        RedactionCounts { dropped: 1, hashed: 2, cut: 1, masked: 0 },
    );
}

#[test]
fn nested_attributes_are_redacted() {
    let list = |values: Value| json!({ "arrayValue": { "values": values } });
    let pairs = |values: Value| json!({ "kvlistValue": { "values": values } });
    let secret = json!({ "stringValue": "Bearer abc" });
    let hidden = json!({ "stringValue": "Bearer ***" });
    let number = json!({ "intValue": "1" });
    let before = json!([{ "key": "headers", "value": pairs(json!([
        text("cookie", "x"), { "key": "authorization", "value": list(json!([secret, number])) },
    ]))}]);
    let after = json!([{ "key": "headers", "value": pairs(json!([
        { "key": "authorization", "value": list(json!([hidden, number])) },
    ]))}]);
    assert_redacted(
        &["mask tokens", "drop cookie"],
        &before,
        &after,
        RedactionCounts { dropped: 1, masked: 1, ..RedactionCounts::default() },
    );
}

#[test]
fn all_texts_of_a_request_are_masked() {
    let attributes = json!([text("x", "secret")]);
    let request = |word: &str| {
        let attributes = json!([text("x", word)]);
        json!({ "resourceSpans": [{
            "resource": { "attributes": attributes },
            "scopeSpans": [{ "scope": { "name": "s", "attributes": attributes }, "spans": [{
                "traceId": "0123456789abcdef0123456789abcdef", "spanId": "0123456789abcdef", "name": word,
                "attributes": attributes,
                "events": [{ "name": word, "attributes": attributes }],
                "links": [{ "traceId": "0123456789abcdef0123456789abcdef", "spanId": "0123456789abcdef",
                            "attributes": attributes }],
                "status": { "message": word },
            }]}],
        }]})
    };
    assert_eq!(request("secret")["resourceSpans"][0]["resource"]["attributes"], attributes);
    let encoded = |request: Value| {
        json_to_protobuf(request.to_string().as_bytes(), &ScanLimits::default()).unwrap()
    };
    let rules = RedactionRuleSet::parse(&["mask /secret/"], "").unwrap();
    let redacted =
        rules.for_tenant(&tenant("a")).unwrap().apply(&encoded(request("secret"))).unwrap();
    assert_eq!(redacted.body, encoded(request("***")));
    assert_eq!(redacted.counts.masked, 8);
}

#[test]
fn presets_find_secrets_and_leave_the_rest() {
    for (rule, before, after) in [
        ("mask tokens", "Bearer abc", "Bearer ***"),
        ("mask tokens", "Basic dXNlcjpwYXNz", "Basic ***"),
        (
            "mask tokens",
            "sent Authorization: Bearer 0123456789abcdef0 twice",
            "sent Authorization: Bearer *** twice",
        ),
        ("mask tokens", "eyJhbGciOiJI.eyJzdWIiOiIx.c2lnbmF0dXJl!", "***!"),
        ("mask tokens", "GET /x?a=1&access_token=abc&b=2", "GET /x?a=1&access_token=***&b=2"),
        ("mask tokens", "token=abc", "token=***"),
        ("mask tokens", "key AKIAIOSFODNN7EXAMPLE.", "key ***."),
        ("mask tokens", "Basic Subscription of tokens", "Basic Subscription of tokens"),
        (
            "mask url-passwords",
            "postgres://shop:p@ss:word@db:5432/x",
            "postgres://shop:***@db:5432/x",
        ),
        ("mask url-passwords", "redis://:pass@cache", "redis://:***@cache"),
        (
            "mask url-passwords",
            "https://a.example:80/b@c?password=1&x",
            "https://a.example:80/b@c?password=***&x",
        ),
        ("mask card-numbers", "paid with 4111 1111 1111 1111, thanks", "paid with ***, thanks"),
        ("mask card-numbers", "5000 4111-1111-1111-1111 12/28", "5000 *** 12/28"),
        ("mask card-numbers", "378282246310005", "***"),
        ("mask card-numbers", "4111111111111112 is none", "4111111111111112 is none"),
        ("mask card-numbers", "order 41111111111111110000000", "order 41111111111111110000000"),
        ("mask /id=([0-9]+)|é/", "id=17 é id=x", "id=*** *** id=x"),
    ] {
        let rules = RedactionRuleSet::parse(&[rule], "").unwrap();
        assert_eq!(masked(&rules, before), after, "{rule}");
    }
}

#[test]
fn tenant_rules_add_to_the_default_rules() {
    let rules =
        RedactionRuleSet::parse(&["drop a", "cut a to 1 for shop", "drop b for shop"], "").unwrap();
    let request = request(&json!([text("a", "xyz"), text("b", "xyz")]));
    let counts = |name| rules.for_tenant(&tenant(name)).unwrap().apply(&request).unwrap().counts;
    assert_eq!(counts("other"), RedactionCounts { dropped: 1, ..RedactionCounts::default() });
    assert_eq!(
        counts("shop"),
        RedactionCounts { dropped: 1, cut: 1, ..RedactionCounts::default() }
    );
    let only = RedactionRuleSet::parse(&["drop b for shop"], "").unwrap();
    assert!(
        only.for_tenant(&tenant("other")).is_none() && only.for_tenant(&tenant("shop")).is_some()
    );
    assert!(
        RedactionRuleSet::parse::<&str>(&[], "").unwrap().for_tenant(&tenant("shop")).is_none()
    );
}

#[test]
fn errors_for_invalid_rules_name_the_fix() {
    for (rule, expected) in [
        ("", "begin with `drop`"),
        ("remove x", "begin with `drop`"),
        ("drop", "name an attribute"),
        ("drop x y", "unexpected `y`"),
        ("drop x for", "tenant"),
        ("drop x for a b", "unexpected `b`"),
        ("cut x", "how many characters"),
        ("cut x to 0", "how many characters"),
        ("mask everything", "`card-numbers`"),
        ("mask /a", "end the expression"),
        ("mask /(/", "unclosed group"),
        ("mask /a*/", "matches everywhere"),
    ] {
        let error = RedactionRuleSet::parse(&[rule], KEY).unwrap_err().to_string();
        assert!(error.contains(expected), "{rule}: {error}");
    }
    assert_eq!(RedactionRuleSet::parse(&["hash x"], "short").unwrap_err(), RedactionRuleError::Key);
    assert_eq!(
        RedactionRuleSet::parse(&["drop x"; 1_001], "").unwrap_err(),
        RedactionRuleError::TooMany(1_001)
    );
}

fn any_value() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        "[a-c*@:/ é]{0,9}".prop_map(|text| json!({ "stringValue": text })),
        any::<bool>().prop_map(|value| json!({ "boolValue": value })),
        any::<i64>().prop_map(|value| json!({ "intValue": value.to_string() })),
        Just(json!({})),
    ];
    leaf.prop_recursive(3, 12, 4, |inner| {
        let pair = ("[a-c]{0,2}", inner.clone());
        let pair = pair.prop_map(|(key, value)| json!({ "key": key, "value": value }));
        prop_oneof![
            prop::collection::vec(inner, 0..4)
                .prop_map(|values| json!({ "arrayValue": { "values": values } })),
            prop::collection::vec(pair, 0..4)
                .prop_map(|values| json!({ "kvlistValue": { "values": values } })),
        ]
    })
}

// Shared, because parsing rules takes longer than applying them.
static SOME: LazyLock<RedactionRuleSet> = LazyLock::new(|| {
    RedactionRuleSet::parse(&["hash a*", "drop b", "cut c to 1", "mask /[a-c]/"], KEY).unwrap()
});
static ALL: LazyLock<RedactionRuleSet> =
    LazyLock::new(|| RedactionRuleSet::parse(&["hash *", "mask /./"], KEY).unwrap());
static TOKENS: LazyLock<RedactionRuleSet> =
    LazyLock::new(|| RedactionRuleSet::parse(&["mask tokens"], "").unwrap());

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    #[test]
    fn a_redacted_request_is_still_valid(
        values in prop::collection::vec(("[a-c]{0,2}", any_value()), 0..6),
    ) {
        let pair = |(key, value): &(String, Value)| json!({ "key": key, "value": value });
        let body = request(&values.iter().map(pair).collect());
        let rules = SOME.for_tenant(&tenant("a")).unwrap();
        if let Some(redacted) = rules.apply(&body) {
            prop_assert!(redacted.body.len() <= GROWTH_MAX * body.len());
            let scan = |body: Vec<u8>| clew_model::otlp::scan(&body.into(), &ScanLimits::default()).unwrap();
            prop_assert_eq!(scan(redacted.body.clone()).spans.len(), scan(body).spans.len());
            // A second pass drops nothing. It may hash and mask the hashes again.
            let again = rules.apply(&redacted.body).map(|redacted| redacted.counts);
            prop_assert_eq!(again.unwrap_or_default().dropped, 0);
        }
    }

    #[test]
    fn any_bytes_are_rewritten_within_limits(body in prop::collection::vec(any::<u8>(), 0..200)) {
        if let Some(redacted) = ALL.for_tenant(&tenant("a")).unwrap().apply(&body) {
            prop_assert!(redacted.body.len() <= GROWTH_MAX * body.len());
        }
    }

    #[test]
    fn a_secret_is_masked_at_any_position(before in "[ -~é]{0,20}", after in "[ -~é]{0,20}") {
        let secret = "ghp_0123456789abcdefghijABCDEFGHIJ012345";
        let left = masked(&TOKENS, &format!("{before} {secret} {after}"));
        prop_assert!(!left.contains(secret), "{left}");
    }
}
