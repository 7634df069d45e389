//! What `mask tokens` and `mask url-passwords` find, and where.

use std::sync::LazyLock;

use clew_model::translated::zipkin;
use clew_redaction::RedactionRuleSet;
use proptest::prelude::*;
use serde_json::{Value, json};

use crate::{encode, redact};

/// The default rules, which skip most fields, and rules that look at all of them.
static RULES: LazyLock<[RedactionRuleSet; 2]> = LazyLock::new(|| {
    [Vec::new(), vec!["mask card-numbers"]]
        .map(|rules| RedactionRuleSet::parse_with_secret_masks(&rules, "").unwrap())
});

fn with_span(span: Value) -> Value {
    json!({ "resourceSpans": [{ "scopeSpans": [{ "spans": [span] }] }] })
}

fn with_attribute(key: &str, value: &str) -> Value {
    with_span(json!({ "attributes": [{ "key": key, "value": { "stringValue": value } }] }))
}

#[track_caller]
fn assert_redacted(before: &Value, after: &Value) {
    for rules in RULES.iter() {
        assert_redacted_by(rules, before, after);
    }
}

#[track_caller]
fn assert_redacted_by(rules: &RedactionRuleSet, before: &Value, after: &Value) {
    let body = encode(before);
    let redacted = redact(rules, &body).body.unwrap_or(body);
    assert_eq!(String::from_utf8_lossy(&redacted), String::from_utf8_lossy(&encode(after)));
}

/// Requests before and after masking, of a text whose secrets are marked as in `password=«x»`.
fn marked_requests(marked: &str) -> (Value, Value) {
    let parts = marked.split(['«', '»']).enumerate();
    let after: String = parts.map(|(at, part)| if at % 2 == 1 { "***" } else { part }).collect();
    let before = marked.replace(['«', '»'], "");
    (with_attribute("x", &before), with_attribute("x", &after))
}

#[track_caller]
fn assert_masked(marked: &str) {
    let (before, after) = marked_requests(marked);
    assert_redacted(&before, &after);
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
        let (before, after) = marked_requests(marked);
        assert_redacted_by(&RULES[1], &before, &after);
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
fn prose_code_and_identifiers_are_not_masked() {
    for text in [
        // Prose.
        "Bearer of bad news",
        "Bearer token",
        "bearer authentication/authorization is off",
        r#"Bearer realm="shop""#,
        "password: required",
        r#"{"password":"required","secret":null}"#,
        "Access denied for user 'vets'@'10.0.0.1' (using password: YES)",
        "authorization: denied",
        "failed authorization: user is not allowed to do that",
        r#"{"authorization": {"roles": []}}"#,
        "invalid api_key: please check your settings",
        "Token NotFound",
        "token RefreshTokenExpiredException was thrown",
        "cannot negotiate connection-parameters",
        "Basic AuthenticationFilter is first",
        "Rate limit reached on tokens per min (TPM): Limit 30000",
        r#"{"token":"Hello","logprob":-0.1}"#,
        "cookie: theme=dark; lang=en",
        // Pagination, and other parameters.
        "/items?page_token=CiAKGjBpNDd2Nmp2Zml2cXRwYjBpOXA&pageToken=Q2lBS0dqQnBO",
        "/b?list-type=2&continuation-token=1ueGcxLPRx1Tr&NextToken=AAEAAQ123",
        "/search?key=shoes&idempotency_key=8e03978e-40d5-43e8-bc93-6894a57f9324",
        "no method with signature=(Ljava/lang/String;)V",
        // Statements.
        "UPDATE users SET password=$1,name=$2 WHERE (token=$3)",
        r#"UPDATE "users" SET "password"=$1,"name"=$2"#,
        r#"SELECT "secret" FROM "t" WHERE ("t"."secret" = %s) LIMIT 21"#,
        "INSERT INTO u VALUES (?) ON CONFLICT (id) DO UPDATE SET password = EXCLUDED.password",
        "SELECT 1 WHERE password = :password OR pwd = @p0 OR secret = %(secret_1)s OR token=?",
        "update users set password=?,name=? where id=?",
        "SELECT 1 WHERE password = crypt($1, password)",
        // Source code, templates and values that were removed.
        "connect(user=user, password=password, token=self.token)",
        r#"password = os.environ["DB_PASSWORD"]"#,
        "if password == other:",
        r#"headers = {"Authorization": f"Bearer {token}"}"#,
        "send it as Authorization: Bearer <token>",
        "--password=${DB_PASSWORD} --secret={{vault.secret}}",
        "User(password=null, has_secret=true)",
        "<connection object; dsn: 'user=shop password=xxx', closed: 0>",
        "https://a.example/?sig=REDACTED",
        "HOME=/root PWD=/srv/shop",
        // Names, IDs and hashes.
        "clew_distributor_redaction_matches_total_by_tenant_and_rule",
        "npm_package_dependencies_express_session_store",
        "docker://registry:5000/shop@sha256:9f86d081884c7d659a2feaa0c55ad015",
        "postgres://reporting_service_user@db/shop",
        r#"{"url":"http://shop","mail":"jo@example.org"}"#,
        "{'url': 'redis://cache:6379','mail':'jo@example.org'}",
        "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01",
        "session_id=550e8400-e29b-41d4-a716-446655440000",
        "da39a3ee5e6b4b0d3255bfef95601890afd80709",
    ] {
        assert_masked(text);
    }
    for (name, value) in [
        ("gen_ai.usage.input_tokens", "1200"),
        ("litellm.api_key.hash", "88dc28d0f030c55ed4ab77ed8faf0981"),
        ("aws.s3.continuation_token", "1ueGcxLPRx1Tr"),
        ("session.id", "550e8400-e29b-41d4-a716-446655440000"),
        ("user.has_api_key", "true"),
        ("payment.authorization", "approved"),
        ("k8s.secret.name", "db-login"),
        ("k8s.secret", "db-login"),
        ("imagePullSecret", "registry"),
        ("messaging.kafka.api_key", "Produce"),
        ("password.length", "12"),
        ("page_token", "CiAKGjBpNDd2Nmp2"),
        ("idempotency_key", "8e03978e-40d5-43e8-bc93-6894a57f9324"),
        ("messaging.rabbitmq.destination.routing_key", "orders.new"),
        ("user.has_password", "False"),
        ("db.using_password", "YES"),
        ("is_secret", "0"),
        ("db.password", "[REDACTED]"),
        ("db.password", ""),
    ] {
        assert_redacted(&with_attribute(name, value), &with_attribute(name, value));
    }
}

#[test]
fn secrets_among_ordinary_texts() {
    for marked in [
        "password=«secret»",
        "password=«@dmin123» user=a",
        "password=«,a1b2»",
        "password='«none of your business»'",
        "password=null,db_password=«abc»",
        r#"["password" => "«abc»"]"#,
        r#"{"body":"{\"password\":\"«abc»\",\"a\":1}"}"#,
        r#"{"url":"/a?token=«abc»","next":"/b?password=«def»","a":1}"#,
        r#"{"token":"«9944b09199c62bcf9418ad84»","accessToken":"«abc»"}"#,
        "refused Bearer «my-very-secret-token» again",
        "X-Api-Key: «my-secret-key» is unknown",
        "OPENAI_API_KEY=«abc» run",
        "Incorrect key «sk-proj-a1B2c3D4e5F6g7H8i9J0k1L2» given",
        "/cart;jsessionid=«1A530637289A03B0»?a=1",
        "Cookie: theme=dark; sessionid=«abc»; _shop=«a1B2c3D4e5F6g7H8»\r\nHost: a",
        r#"{"set-cookie":"sid=«YQ==»","a":"b=c"}"#,
    ] {
        assert_masked(marked);
    }
}

#[test]
fn an_attribute_that_is_named_like_a_secret_loses_its_whole_text() {
    for (name, value) in [
        ("password", "hunter2"),
        ("db.password", "secret"),
        ("PGPASSWORD", "1234"),
        ("user[password]", "hunter2"),
        ("wallet.passphrase", "correct horse battery staple"),
        ("oauth.clientSecret", "a1b2"),
        ("aws.secret_access_key", "wJalrXUtnFEMI/K7MDENG"),
        ("tls.private.key", "first line\nsecond line"),
        ("api_key", "a1b2"),
        ("accessToken", "a1b2"),
    ] {
        assert_redacted(&with_attribute(name, value), &with_attribute(name, "***"));
    }
}

#[test]
fn booleans_and_numbers_stay_whatever_their_name() {
    let request = with_span(json!({ "attributes": [
        { "key": "user.reset_password", "value": { "boolValue": true } },
        { "key": "api_key", "value": { "intValue": "18" } },
    ]}));
    assert_redacted(&request, &request);
}

#[test]
fn members_of_an_annotation_are_masked_by_their_name() {
    let request = |name: &str| {
        json!({ "resourceSpans": [{ "scopeSpans": [{
            "schemaUrl": zipkin::SCHEMA_URL,
            "spans": [{ "events": [{ "name": name }] }],
        }]}]})
    };
    assert_redacted(
        &request(r#"{"private.key":"a b","has_password":true,"secret":{"name":"db"}}"#),
        &request(r#"{"private.key":"***","has_password":true,"secret":{"name":"db"}}"#),
    );
}

#[test]
fn headers_are_masked_as_arrays() {
    let request = |name: &str, value: &str| {
        let values = json!({ "arrayValue": { "values": [{ "stringValue": value }] } });
        with_span(json!({ "attributes": [{ "key": name, "value": values }] }))
    };
    for (name, before, after) in [
        ("http.request.header.authorization", "Custom abc", "Custom ***"),
        ("http.request.header.x-amz-security-token", "abc", "***"),
        ("http.request.header.cookie", "lang=en; JSESSIONID=abc", "lang=en; JSESSIONID=***"),
        (
            "http.response.header.set-cookie",
            "connect.sid=abc; Path=/; Expires=Wed, 21 Oct 2026 07:28:00 GMT",
            "connect.sid=***; Path=/; Expires=Wed, 21 Oct 2026 07:28:00 GMT",
        ),
    ] {
        assert_redacted(&request(name, before), &request(name, after));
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
