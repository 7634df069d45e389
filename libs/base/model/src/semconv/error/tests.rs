//! Templates, frames and fingerprints of errors as libraries and runtimes write them.

use super::stack::{ApplicationStack, innermost_exception};
use super::*;
use crate::otlp::view::status;
use crate::otlp::writer::SpanWriter;
use crate::semconv::CountingRules;

fn describe(write: impl FnOnce(&mut SpanWriter) -> &mut SpanWriter) -> ErrorDescription {
    let bytes = write(&mut SpanWriter::new([1; 16], [1; 8])).finish();
    SpanError::read(&SpanView::parse(&bytes).unwrap()).describe()
}

fn fingerprint(message: &str, stack: &str) -> ErrorFingerprint {
    let attributes = [("exception.message", message), ("exception.stacktrace", stack)];
    describe(|span| span.event(1, "exception", attributes)).fingerprint
}

#[test]
fn values_in_messages_are_masked() {
    for (message, template) in [
        ("order 8123 not found", "order * not found"),
        ("order 404 has coupon code 1234", "order * has coupon code *"),
        ("no SKU-7 in 4bf92f35-77b3-4da6-a3ce-929d0e0e4736, deadbeef", "no * in *"),
        ("dial tcp 10.0.3.7:5432: i/o timeout", "dial tcp *: i/o timeout"),
        ("connect [fe80::abcd:1]:443 failed", "connect [*]:* failed"),
        ("expired at 2026-01-31T12:00:00.5+01:00 after 1.5s", "expired at * after *"),
        ("expired Tue, 3 Feb 2026 10:00:00 GMT", "expired * GMT"),
        (r#"can't find 'O'Brien' or "a \" b""#, r#"can't find '*' or "*""#),
        ("GET https://a.example/x?y=z: mail ann.b@example.com.", "GET *: mail *."),
        ("no /assets/index-JYgJprXG.css or /index-abcdefgh.js", "no /assets/*.css or /*.js"),
        ("getUserById of XMLHttpRequest xKqPzRtW", "getUserById of XMLHttpRequest *"),
        ("GET /status/17 failed", "GET /status/* failed"),
        (r#"(1062, "Duplicate entry 'ann' for 7")"#, r#"(1062, "Duplicate entry '*' for *")"#),
        ("x509: invalid UTF-8", "x509: invalid UTF-8"),
        ("订单12345不存在", "订单*不存在"),
        ("\n boom \r\n\tat Cart.java:12", "boom"),
        (
            "[\n {\n \"code\": \"too_big\",\n \"input\": \"ann\"",
            r#"[ { "code": "too_big", "input": "*""#,
        ),
        ("", ""),
    ] {
        assert_eq!(message_template(message), template);
    }
    assert_eq!(message_template(&"é".repeat(100_000)), "é".repeat(256) + "*");
}

#[test]
fn codes_and_the_names_of_fields_stay() {
    for message in [
        "Request failed with status code 401",
        "504 Server Error: Gateway Timeout",
        "Client error '429 Too Many Requests'",
        "Error 1213 (*): Deadlock found",
        "[Errno 111] Connection refused",
        "ORA-00942: table or view does not exist",
        "Cannot read properties of undefined (reading 'coupon')",
        r#"column "stars" does not exist"#,
    ] {
        assert_eq!(message_template(message), message);
    }
}

#[test]
fn the_frames_of_the_application_are_found() {
    for (stack, frames, detail) in [
        (
            "jakarta.servlet.ServletException: failed\n\tat org.apache.A.b(A.java:1)\n\tat shop.Auth.filter(Auth.java:9)\n\
             Caused by: java.lang.NullPointerException\n\tat java.base/java.util.Objects.require(Objects.java:2)\n\
             \tat app//shop.Cart.lambda$total$12(Cart.java:41)\n\tat shop.Cart$$SpringCGLIB$$0.total(<generated>)\n\t... 9 more",
            &["shop.Cart.lambda$total$", "shop.Auth.filter"][..],
            "java.lang.NullPointerException",
        ),
        (
            "System.Exception: no\r\n   at System.Linq.First()\r\n   at Shop.Cart.<Load>d__12.MoveNext() in /src/Cart.cs:line 4",
            &["Shop.Cart.<Load>d__.MoveNext"],
            "",
        ),
        (
            "TypeError: no\n    at total (/srv/7/cart.js:3:9)\n    at Array.map (<anonymous>)\n    at async Promise.all (index 0)\n\
             at next (/srv/node_modules/express/route.js:1:2)\n    at async file:///srv/7/main.js:8:1\n    at run (node:internal/x:1:1)",
            &["total (cart.js)", "main.js"],
            "",
        ),
        (
            "Traceback (most recent call last):\n  File \"/srv/app.py\", line 3, in buy\n    pay()\n  File \"/srv/pay.py\", line 9, in pay\n    \
             post(card)\n  File \"/v/site-packages/requests/api.py\", line 1, in post\n    raise\nOSError: no",
            &["pay (pay.py)", "buy (app.py)"],
            "post(card)",
        ),
        (
            "goroutine 7 [running]:\ngo.opentelemetry.io/otel/sdk/trace.record()\n\t/go/pkg/mod/sdk@v1.2.0/span.go:5 +0x1\n\
             main.(*cart).total.func2(0xc000, {0x1})\n\t/src/main.go:8 +0x2\nnet/http.serve(0x1)\n\t/go/src/net/http/server.go:1\n\
             created by main.main in goroutine 1\n\t/src/main.go:2",
            &["main.(*cart).total.func"],
            "",
        ),
    ] {
        for rules in [CountingRules::V2, CountingRules::V3] {
            let found = ApplicationStack::parse(stack, None, rules);
            assert_eq!(found.frames, frames);
            assert_eq!(found.detail, detail);
        }
    }
}

#[test]
fn people_see_files_and_lines_but_fingerprints_do_not() {
    for (stack, locations) in [
        (
            "\tat app//shop.Cart.total(Cart.java:41) ~[app.jar:1]",
            &["shop.Cart.total (Cart.java:41)"][..],
        ),
        (
            "   at Shop.Cart.Load(Int32 id) in C:\\src\\Cart.cs:line 41",
            &["Shop.Cart.Load (Cart.cs:41)"],
        ),
        (
            "    at total (/srv/cart.js:41:9)\n    at /srv/main.js:8:1",
            &["total (cart.js:41)", "main.js:8"],
        ),
        ("  File \"/srv/pay.py\", line 41, in pay\n    post(card)", &["pay (pay.py:41)"]),
        ("main.total(0x1)\n\t/src/main.go:41 +0x2", &["main.total (main.go:41)"]),
        (
            "/app/models/cart.rb:41:in 'block in Cart#total': undefined method (NoMethodError)\n\
             \tfrom /usr/local/bundle/gems/rack-3/lib/rack.rb:7:in `call'\n\tfrom /app/web.rb:8:in `show'",
            &["Cart#total (cart.rb:41)", "show (web.rb:8)"],
        ),
        (
            "TypeError: no in /app/Cart.php:41\nStack trace:\n#0 /app/vendor/laravel/Route.php(7): App\\Cart->total(3)\n\
             #1 /app/index.php(8): Illuminate\\Route->run()\n#2 {main}",
            &["App\\Cart->total (Cart.php:41)", "index.php:8"],
        ),
        (
            "\tat Illuminate.Database.Connection.run(Connection.php:7)\n\tat App.Cart.total(Cart.php:41)",
            &["App.Cart.total (Cart.php:41)"],
        ),
    ] {
        assert_eq!(ApplicationStack::parse(stack, None, CountingRules::V3).locations, locations);
        assert_eq!(fingerprint("", stack), fingerprint("", &stack.replace("41", "52")), "{stack}");
    }
}

#[test]
fn an_unknown_library_does_not_hide_the_application() {
    let library = "at io.odd.A.a(A.java:1)\nat io.odd.A.b(A.java:2)\nat io.odd.A.c(A.java:3)\n";
    let own = "at com.shop.Cart.total(Cart.java:4)\nat com.shop.Web.get(Web.java:5)";
    let frames = |stack: &str, code, rules| ApplicationStack::parse(stack, code, rules).frames;
    let expected = ["com.shop.Cart.total", "com.shop.Web.get"];
    let plain = format!("{library}{own}");
    assert_eq!(frames(&plain, None, CountingRules::V2).len(), 3);
    assert_eq!(frames(&plain, None, CountingRules::V3)[3..], expected[..1]);
    assert_eq!(frames(&plain, Some("com.shop.Web"), CountingRules::V3), expected);
    let proxied =
        format!("{library}at jdk.proxy2/jdk.proxy2.$Proxy7.execute(Unknown Source)\n{own}");
    assert_eq!(frames(&proxied, None, CountingRules::V3), expected);
}

#[test]
fn the_innermost_exception_is_found() {
    for stack in [
        "a.Outer: no\n\tat a.B.c(B.java:1)\nCaused by: a.Middle: no\nCaused by: Denied: no access\n\t... 3 more",
        "System.Exception: no\r\n ---> Denied (0x80004005): no access\r\n   at A.B()",
        "Traceback (most recent call last):\n  File \"a.py\", line 1, in b\n    c()\nDenied: no access\n\n\
         The above exception was the direct cause of the following exception:\n\nTraceback:\nOuter: no",
        "Error: no\n    at a (b.js:1:1) {\n  [cause]: Denied: no access\n      at c (d.js:1:1)",
    ] {
        assert_eq!(innermost_exception(stack), Some(("Denied", "no access")), "{stack}");
    }
    assert_eq!(innermost_exception("a.Outer: no\n\tat a.B.c(B.java:1)"), None);
}

#[test]
fn a_word_can_be_left_out_of_a_fingerprint() {
    let [ann, bob, gone] = ["user ann is locked", "user bob is locked", "user bob is gone"]
        .map(|text| fingerprint(text, ""));
    let equal_without = |a: ErrorFingerprint, b: ErrorFingerprint| {
        Vec::from_iter((0..a.word_count()).filter(|at| a.without_word(*at) == b.without_word(*at)))
    };
    assert_eq!(
        [equal_without(ann, bob), equal_without(bob, gone), equal_without(ann, gone)],
        [vec![1], vec![3], vec![]]
    );
}

#[test]
fn fingerprints_never_change() {
    let found = fingerprint("order 7 is gone", "at shop.Cart.total(Cart.java:41)");
    assert_eq!(found.to_string(), "2c5265740eb6893e4bf3b5882c278c3025");
    assert_eq!(ErrorFingerprint::parse(&found.to_string()), Some(found));
}

#[test]
fn opentracing_logs_and_odd_statuses_are_read() {
    let logged =
        describe(|span| span.event(1, "", [("error.kind", "Timeout"), ("message", "late")]));
    assert_eq!((logged.error_type.as_deref(), &*logged.message), (Some("Timeout"), "late"));
    let expected = describe(|span| span.attribute("http.status_code", AnyValueView::Int(503)));
    assert_eq!(expected.error_type.as_deref(), Some("HTTP 503"));
    assert_eq!(
        describe(|span| span.attribute("http.status_code", AnyValueView::Double(503.0)))
            .fingerprint,
        expected.fingerprint
    );
    assert_eq!(
        describe(|span| span.attribute("http.status_code", "503.0")).fingerprint,
        expected.fingerprint
    );
    assert_eq!(
        describe(|span| span.status(status::ERROR, "503")).fingerprint,
        expected.fingerprint
    );
}

proptest::proptest! {
    #[test]
    fn any_text_has_a_fingerprint(text in r#"(at |File "|", line |, in |\.go:|\.rb:|:in |#0 |\.php| in |\$Proxy|code|é|1062|[ \n"'(){:=,|*\\])*"#) {
        let found = fingerprint(&text, &text);
        assert_eq!(ErrorFingerprint::parse(&found.to_string()), Some(found));
    }
}
