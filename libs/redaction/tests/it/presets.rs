//! What `mask tokens` and `mask url-passwords` find, and where.

use std::sync::LazyLock;

use clew_model::TenantId;
use clew_model::otlp::{ScanLimits, Signal, json_to_protobuf};
use clew_redaction::RedactionRuleSet;
use proptest::prelude::*;
use serde_json::{Value, json};

static RULES: LazyLock<RedactionRuleSet> = LazyLock::new(|| {
    RedactionRuleSet::parse(&["mask tokens", "mask url-passwords", "mask card-numbers"], "")
        .unwrap()
});

fn encode(request: &Value) -> Vec<u8> {
    json_to_protobuf(request.to_string().as_bytes(), &ScanLimits::default()).unwrap()
}

fn with_span(span: Value) -> Value {
    json!({ "resourceSpans": [{ "scopeSpans": [{ "spans": [span] }] }] })
}

fn with_attribute(key: &str, value: &str) -> Value {
    with_span(json!({ "attributes": [{ "key": key, "value": { "stringValue": value } }] }))
}

#[track_caller]
fn assert_redacted(before: &Value, after: &Value) {
    let body = encode(before);
    let rules = RULES.for_tenant(&TenantId::parse("a").unwrap()).unwrap();
    let redacted = rules.apply(&body, Signal::Traces).body.unwrap_or(body);
    assert_eq!(String::from_utf8_lossy(&redacted), String::from_utf8_lossy(&encode(after)));
}

/// Checks a text whose secrets are marked as in `password=«x»`.
#[track_caller]
fn assert_masked(marked: &str) {
    let parts = marked.split(['«', '»']).enumerate();
    let after: String = parts.map(|(at, part)| if at % 2 == 1 { "***" } else { part }).collect();
    let before = marked.replace(['«', '»'], "");
    assert_redacted(&with_attribute("x", &before), &with_attribute("x", &after));
}

#[test]
fn credentials_in_urls() {
    for marked in [
        "postgres://shop:«pa/ss»@db:5432/x",
        "postgres://shop:«pa#ss?w»@db/x",
        "postgres://shop:«12/34»@db/x",
        "amqp://shop:«p@ss/w#rd»@mq.example/x",
        "https://shop:«/pass»@example.org",
        "https://shop:«1234»@example.org/users/jo@example.org",
        "smtp://jo@example.org:«pa/ss»@mail",
        "mongodb://a:«b»@one:1,two:2/x?appName=a@b",
        "redis://a:«b»@one,redis://c:«d/e»@two",
        "cannot reach mysql://a:«pä/ß»@[::1]:3306/x, ask jo@example.org",
        "https://«t0ken»@github.com/a/b.git",
        "git+https://«t0ken»@example.org:8443/a",
        "https://«t0ken»:«x-oauth-basic»@github.com",
        "https://«key»:@api.example.org",
        "redis://«secret»@cache:6379",
        "https://app.example/#access_token=«abc»&state=1",
        "shop:«pa/ss@1»@tcp(db:3306)/x",
        "jdbc:oracle:thin:scott/«tiger»@db:1521/x",
    ] {
        assert_masked(marked);
    }
}

#[test]
fn passwords_in_connection_strings() {
    for marked in [
        "host=db password=«a;b&c#d» dbname=x",
        "host=db password=«a;b» dbname=x",
        r"host=db password = '«a b\' c»' dbname=x",
        "password=«abc» sslpassword=«def»",
        "Server=db; Password=«a b&c»; User Id=sa",
        "Password=«a b»;Server=db",
        "Password=«ab»;User Id=sa",
        "Server=db;PWD={«a;b}}c»};UID=sa",
        r#"Server=db;Password="«a;""b»";"#,
        "jdbc:sqlserver://db:1433;user=a@b;password=«c»",
        "AccountName=a;AccountKey=«YWJj/+==»;EndpointSuffix=x",
        "jdbc:postgresql://db:5432/x?user=a@b&password=«c#d»&ssl=true",
        "password=«abc»&client_secret=«def»",
        "run --db-password=«abc» DB_PASSWORD=«def» now",
        r#"{"user":"a","password": "«b\"c»","x":1}"#,
        "host=db password='«truncated here»",
    ] {
        assert_masked(marked);
    }
}

#[test]
fn credentials_in_headers() {
    for marked in [
        "Token «9944b09199c6»",
        "ApiKey «VnVhQ2ZH==»",
        "Authorization: Token «abc»",
        "sent authorization: ApiKey «abc» twice",
        "Proxy-Authorization: Custom «abc»\r\nHost: a",
        "Authorization: «a1b2» was refused",
        "Authorization: Token «token=\"abc\"»",
        "Authorization: Digest «username=\"a\", response=\"b\"»\nHost: a",
        r#"{"Authorization":["Token «abc»"],"X-Api-Key":"«def»"}"#,
        "refused ApiKey «VnVhQ2ZHY0JDZGJrUW0=» again",
        "user=a token=«abc» level=warn",
    ] {
        assert_masked(marked);
    }
    for (name, before, after) in [
        ("http.request.header.authorization", "Token abc", "Token ***"),
        ("Proxy-Authorization", "Custom a=1, b=2", "Custom ***"),
        ("http.request.header.x-api-key", "abc", "***"),
        ("authorization.result", "not allowed", "not allowed"),
    ] {
        assert_redacted(&with_attribute(name, before), &with_attribute(name, after));
    }
}

#[test]
fn tokens_in_the_paths_of_bots_and_webhooks_are_masked() {
    for marked in [
        "https://api.telegram.org/bot«123456789:AAHdqTcvCH1vGWJxfSeofSAs0K5PALDsaw»/sendMessage",
        "GET /file/bot«123456789%3AAAHdqTcvCH1vGWJxfSeofSAs0K5PALDsaw»/photo.jpg",
        "https://hooks.slack.com/services/T024BE7LD/B01ABCDEF23/«a1B2c3D4e5F6g7H8i9J0k1L2»",
        "/workflows/T024BE7LD/A01ABCDEF23/123456789012345678/«a1B2c3D4e5F6g7H8i9J0k1L2»",
        "https://discord.com/api/webhooks/123456789012345678/«a1B2c3D4-e5F6g7H8_i9J0k1L2»?wait=true",
        "/services/cart/items/0123456789abcdef0123456789abcdef",
    ] {
        assert_masked(marked);
    }
}

#[test]
fn a_decimal_fraction_is_no_card_number() {
    for marked in [
        "0.5392234688708106",
        "score=-12.5392234688708106, p=.5392234688708106 und 0,5392234688708106",
        "5392234688708106.25",
        "«5392234688708106».0",
        "Paid.«5392234688708106». Thanks",
        "ann,0,«5392234688708106»,12/28",
        "1.«5392 2346 8870 8106»",
    ] {
        assert_masked(marked);
    }
}

#[test]
fn ordinary_strings_are_not_masked() {
    for text in [
        "http://api:8080/users/jo@example.org",
        "https://example.org/@jo?mail=jo@example.org",
        "http://[::1]:80/a@b",
        "ssh://git@github.com:22/a/b",
        "postgres://shop@db/x",
        "file://C:/mail/jo@example.org",
        r#"{"url":"redis://cache:6379","mail":"jo@example.org"}"#,
        "Token expired",
        "token refresh_interval_exceeded for a user",
        "wrong password: try again",
        "SELECT 1 WHERE password = $1 OR secret = ?",
        "max_tokens=5 passwords=3",
    ] {
        assert_masked(text);
    }
}

#[test]
fn every_text_of_otlp_is_masked() {
    let request = |secret: &str, base64: &str| {
        let text = format!("token={secret}");
        let attributes = json!([{ "key": text, "value": { "kvlistValue": { "values": [
            { "key": text, "value": { "bytesValue": base64 } },
        ]}}}]);
        // The threshold has the check digit of a card number.
        let state = format!("a=1,{text},ot=th:30569309025904");
        let entity =
            json!({ "schemaUrl": text, "type": text, "idKeys": [text], "descriptionKeys": [text] });
        json!({ "resourceSpans": [{
            "schemaUrl": text,
            "resource": { "attributes": attributes, "entityRefs": [entity] },
            "scopeSpans": [{
                "schemaUrl": text,
                "scope": { "name": text, "version": text },
                "spans": [{ "traceState": state, "links": [{ "traceState": state }] }],
            }],
        }]})
    };
    assert_redacted(&request("abc", "dG9rZW49YWJj"), &request("***", "dG9rZW49Kioq"));
}

proptest! {
    #[test]
    fn a_password_in_a_url_may_have_any_characters(password in "[a-z][a-z0-9/#?%&;+!$é-]{1,12}") {
        assert_masked(&format!("postgres://shop:«{password}»@db:5432/x"));
    }
}
