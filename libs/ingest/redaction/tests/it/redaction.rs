//! Rules on whole requests.

use std::sync::LazyLock;

use clew_model::TenantId;
use clew_model::otlp::{ScanLimits, Signal};
use clew_redaction::{
    GROWTH_MAX, RedactionCounts, RedactionRuleError, RedactionRuleSet, quote_name,
};
use proptest::prelude::*;
use serde_json::{Value, json};

use crate::{encode, redact};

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
    encode(&request)
}

fn text(name: &str, value: &str) -> Value {
    json!({ "key": name, "value": { "stringValue": value } })
}

/// Compares the encoded request after redaction with the expected attributes.
fn assert_redacted(rules: &[&str], before: &Value, after: &Value, counts: RedactionCounts) {
    let rules = RedactionRuleSet::parse(rules, KEY).unwrap();
    let redacted = redact(&rules, &request(before));
    assert_eq!(redacted.body.unwrap(), request(after), "{before}");
    assert_eq!(redacted.counts, counts);
}

/// Redacts a single string.
fn masked(rules: &RedactionRuleSet, before: &str) -> String {
    let body = request(&json!([text("x", before)]));
    let body = redact(rules, &body).body.unwrap_or(body);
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
    let counts = RedactionCounts { dropped: 1, hashed: 2, cut: 1, masked: 0 };
    assert_redacted(&rules, &before, &after, counts);
}

/// Where `user.email` is left after a rule, and the name of the scope.
fn places_left(rule: &str, signal: Signal) -> String {
    let of = |place: &str| json!([text("user.email", &format!("<{place}>"))]);
    let request = json!({ "resourceSpans": [{
        "resource": { "attributes": of("resource") },
        "scopeSpans": [{ "scope": { "name": "<logger>", "attributes": of("scope") }, "spans": [{
            "attributes": of("span"),
            "events": [{ "attributes": of("event") }],
            "links": [{ "attributes": of("link") }],
        }]}],
    }]});
    let body = encode(&request);
    let rules = RedactionRuleSet::parse(&[rule], KEY).unwrap();
    let body = rules.for_tenant(&tenant("a")).unwrap().apply(&body, signal).body.unwrap_or(body);
    let is_left = |place: &&str| String::from_utf8_lossy(&body).contains(&format!("<{place}>"));
    let places = ["resource", "logger", "scope", "span", "event", "link"];
    Vec::from_iter(places.into_iter().filter(is_left)).join(" ")
}

#[test]
fn names_are_understood_as_traceql_spells_them() {
    use Signal::{Logs, Traces};
    for (rule, signal, left) in [
        ("drop user.email", Traces, "logger"),
        (r#"drop "user.email" for a"#, Traces, "logger"),
        ("drop 'user.*'", Traces, "logger"),
        ("hash `user.email`", Traces, "logger"),
        ("drop .user.email", Traces, "logger"),
        ("drop any.user.email", Traces, "logger"),
        ("drop span.user.email", Traces, "resource logger scope event link"),
        (r#"cut span."user.email" to 1"#, Traces, "resource logger scope event link"),
        ("drop Resource.user.*", Traces, "logger scope span event link"),
        ("drop instrumentation.user.email", Traces, "resource logger span event link"),
        ("drop link.user.email", Traces, "resource logger scope span event"),
        ("drop event.user.email", Logs, "resource logger scope span link"),
        ("drop log.user.email", Logs, "resource logger scope span link"),
        ("drop log.user.email", Traces, "resource logger scope span event link"),
        (r#"drop "span.user.email""#, Traces, "resource logger scope span event link"),
        ("drop event.*", Traces, "resource logger scope span event link"),
        ("drop log.logger", Logs, "resource scope span event link"),
        ("hash event.log.logger", Logs, "resource scope span event link"),
        ("drop log.logger", Traces, "resource logger scope span event link"),
    ] {
        assert_eq!(places_left(rule, signal), left, "{rule}");
    }
}

#[test]
fn maps_and_bytes_are_cut() {
    let body = |long: &str, binary: &str, utf8: &str| {
        json!([{ "key": "message", "value": { "kvlistValue": { "values": [
            text("prompt", long),
            text("model", "m1"),
            { "key": "binary", "value": { "bytesValue": binary } },
            { "key": "utf8", "value": { "bytesValue": utf8 } },
        ]}}}])
    };
    let (before, after) =
        (body("abcdef", "////////", "YWJjZGVm"), body("abc…", "////", "YWJj4oCm"));
    let counts = RedactionCounts { cut: 3, ..RedactionCounts::default() };
    assert_redacted(&["cut message to 3"], &before, &after, counts);
}

#[test]
fn the_matches_of_each_rule_are_counted() {
    let texts = ["mask /s3cret/", "cut a to 9", "drop typo", "drop b for a", "mask /x{9}/"];
    let rules = RedactionRuleSet::parse(&texts, "").unwrap();
    let request =
        request(&json!([text("a", "1"), text("b", "2"), text("b", "3"), text("c", "s3cret")]));
    let matches = redact(&rules, &request).matches;
    assert_eq!(Vec::from_iter(matches), [(0, 1), (1, 1), (3, 2)]);
    assert_eq!(
        rules.labels(),
        ["mask /…/", "cut a to 9", "drop typo", "drop b for a", "mask /…/ (rule 5)"]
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
    let counts = RedactionCounts { dropped: 1, masked: 1, ..RedactionCounts::default() };
    assert_redacted(&["mask tokens", "drop cookie"], &before, &after, counts);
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
    let rules = RedactionRuleSet::parse(&["mask /secret/"], "").unwrap();
    let redacted = redact(&rules, &encode(&request("secret")));
    assert_eq!(redacted.body.unwrap(), encode(&request("***")));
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
    let counts =
        |name| rules.for_tenant(&tenant(name)).unwrap().apply(&request, Signal::Traces).counts;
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
fn secret_masks_add_to_the_rules_and_apply_once() {
    let texts = ["mask tokens for a", "mask  url-passwords", "hash x-api-key", "drop cookie"];
    let rules = RedactionRuleSet::parse_with_secret_masks(&texts, KEY).unwrap();
    assert_eq!(rules.labels()[texts.len()..], ["mask tokens"]);
    let before = request(&json!([
        text("x-api-key", "alice@example.com"),
        text("cookie", "sid=1"),
        text("authorization", "Bearer abc"),
        text("db.url", "postgres://shop:hunter2@db"),
    ]));
    let after = request(&json!([
        text("x-api-key", "8b49b4ebba0b4362"),
        text("authorization", "Bearer ***"),
        text("db.url", "postgres://shop:***@db"),
    ]));
    for (name, matches) in
        [("a", [(0, 1), (1, 1), (2, 1), (3, 1)]), ("b", [(1, 1), (2, 1), (3, 1), (4, 1)])]
    {
        let redacted = rules.for_tenant(&tenant(name)).unwrap().apply(&before, Signal::Traces);
        assert_eq!(redacted.body.as_ref(), Some(&after));
        assert_eq!(Vec::from_iter(redacted.matches), matches);
    }
}

#[test]
fn an_ordinary_request_is_not_parsed() {
    let rules = RedactionRuleSet::parse_with_secret_masks::<&str>(&[], "").unwrap();
    let body = request(&json!([
        text("url.full", "https://shop.example/cart?key=1"),
        text("gen_ai.usage.input_tokens", "1200"),
        text("litellm.api_key.hash", "88dc28d0"),
        text("db.query.text", r#"SELECT "secret", "api_token_id" FROM "orders""#),
    ]));
    assert!(rules.for_tenant(&tenant("a")).unwrap().prefilter(&body).is_none());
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
        ("drop {span.x}", "unexpected `{`"),
        ("drop x,y", "one attribute"),
        ("drop “x”", "unexpected `“`"),
        ("drop attributes[\"x\"]", "unexpected `\"`"),
        ("drop \"x", "end the name"),
        ("drop \"x\"y", "unexpected `y`"),
        ("drop \"\"", "name an attribute"),
        ("drop /user.+/", "no regular expression"),
        ("hash span:name", "no attribute"),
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
        if let Some(redacted) = rules.apply(&body, Signal::Traces).body {
            prop_assert!(redacted.len() <= GROWTH_MAX * body.len());
            let scan = |body: Vec<u8>| clew_model::otlp::scan(&body.into(), &ScanLimits::default()).unwrap();
            prop_assert_eq!(scan(redacted.clone()).spans.len(), scan(body).spans.len());
            // A second pass drops nothing. It may hash and mask the hashes again.
            prop_assert_eq!(rules.apply(&redacted, Signal::Traces).counts.dropped, 0);
        }
    }

    #[test]
    fn any_bytes_are_rewritten_within_limits(body in prop::collection::vec(any::<u8>(), 0..200)) {
        if let Some(redacted) = redact(&ALL, &body).body {
            prop_assert!(redacted.len() <= GROWTH_MAX * body.len());
        }
    }

    #[test]
    fn a_quoted_name_drops_just_that_attribute(key in r#"(span\.|log\.|\.|/|span:)?[a-c "'`\\,={/é]{1,6}"#) {
        let rule = format!("drop {}", quote_name(&key).unwrap());
        let others = ["x", "span.x"].map(|name| text(name, "1"));
        let before = json!([text(&key, "1"), others[0], others[1]]);
        let counts = RedactionCounts { dropped: 1, ..RedactionCounts::default() };
        assert_redacted(&[&rule], &before, &json!(others), counts);
    }

    #[test]
    fn a_secret_is_masked_at_any_position(before in "[ -~é]{0,20}", after in "[ -~é]{0,20}") {
        let secret = "ghp_0123456789abcdefghijABCDEFGHIJ012345";
        let left = masked(&TOKENS, &format!("{before} {secret} {after}"));
        prop_assert!(!left.contains(secret), "{left}");
    }
}
