//! What searches find, whatever their translation is.

use clew_search_syntax::{AttributeNames, required_environment, required_service, translate};
use clew_traceql::{AttributeScope, Intrinsic, SpanFilter, SpanValues, Static, parse};
use proptest::prelude::*;

/// A span with at most one event.
pub(crate) struct TestSpan(pub(crate) Vec<(AttributeScope, &'static str, Static)>);

impl TestSpan {
    fn get(&self, scope: AttributeScope, name: &str) -> Option<Static> {
        self.0.iter().find(|of| (of.0, of.1) == (scope, name)).map(|of| of.2.clone())
    }
}

impl SpanValues for TestSpan {
    fn attribute(&self, scope: AttributeScope, name: &str) -> Option<Static> {
        self.get(scope, name)
    }
    fn intrinsic(&self, _: Intrinsic) -> Option<Static> {
        None
    }
    fn event_count(&self) -> usize {
        self.0.iter().any(|of| of.0 == AttributeScope::Event).into()
    }
    fn event_attribute(&self, _: usize, name: &str) -> Option<Static> {
        self.get(AttributeScope::Event, name)
    }
    fn event_intrinsic(&self, _: usize, _: Intrinsic) -> Option<Static> {
        None
    }
    fn link_count(&self) -> usize {
        0
    }
    fn link_attribute(&self, _: usize, _: &str) -> Option<Static> {
        None
    }
    fn link_intrinsic(&self, _: usize, _: Intrinsic) -> Option<Static> {
        None
    }
    fn parent_attribute(&self, _: AttributeScope, _: &str) -> Option<Static> {
        None
    }
    fn visit_attributes(
        &self,
        scope: AttributeScope,
        _: usize,
        visit: &mut dyn FnMut(&str, Static),
    ) {
        self.0.iter().filter(|of| of.0 == scope).for_each(|of| visit(of.1, of.2.clone()));
    }
}

pub(crate) fn finds(text: &str, span: &TestSpan) -> bool {
    let query = translate(text, &AttributeNames::default()).unwrap().query;
    SpanFilter::new(parse(&query).unwrap().as_filter().unwrap()).matches(span).unwrap()
}

fn span(name: &'static str, value: Static) -> TestSpan {
    TestSpan(vec![(AttributeScope::Span, name, value)])
}

fn record(level: &str, number: i64) -> TestSpan {
    let fields = [
        ("level", Static::string(level)),
        ("log.severity_number", Static::Int(number)),
        ("OrderId", Static::Int(8123)),
    ];
    TestSpan(fields.map(|(name, value)| (AttributeScope::Event, name, value)).into())
}

#[test]
fn levels_are_compared_by_severity() {
    let records = [record("DEBUG", 5), record("WARN", 13), record("ERROR", 18), record("emerg", 0)];
    for (text, expected) in [
        ("level=error", [false, false, true, false]),
        ("level=WARNING", [false, true, false, false]),
        ("severity:warn", [false, true, false, false]),
        ("level>=WARN", [false, true, true, true]),
        ("level>warn", [false, false, true, true]),
        ("level<error", [true, true, false, false]),
        ("level!=debug", [false, true, true, true]),
        ("level=ERROR2", [false, false, true, false]),
        ("level=ERROR3", [false; 4]),
        ("level IN (debug, fatal)", [true, false, false, true]),
        ("OrderId=8123 level: debug", [true, false, false, false]),
        ("8123", [true; 4]),
        ("13", [false; 4]),
    ] {
        assert_eq!(records.each_ref().map(|record| finds(text, record)), expected, "{text}");
    }
}

#[test]
fn habits_from_other_products_find_numbers_and_texts() {
    for text in [
        "status>=400 status<500",
        "status:4*",
        "@http.status_code:404",
        "http.response.status_code:[400 TO 499]",
        "http.response.status_code:{399 TO 500}",
        "http.response.status_code: 404",
        "status BETWEEN 400 AND 499",
        "status in (404, 410)",
        "status NOT IN (200, 500, 4040)",
    ] {
        for (code, expected) in [(404, true), (200, false), (500, false)] {
            for value in [Static::Int(code), Static::string(&code.to_string())] {
                let span = span("http.response.status_code", value);
                assert_eq!(finds(text, &span), expected, "{text} on {code}");
            }
        }
    }
}

#[test]
fn habits_from_other_products_find_parts_of_texts() {
    let [hit, miss] =
        [span("error.type", Static::string("ReadTimeoutError")), span("a", Static::string("Read"))];
    for text in [
        "Timeout*",
        "*timeouterror",
        "Read*Error",
        "error.type:Read*",
        "_exists_:error.type",
        "error.type EXISTS",
        "error.type contains timeout",
        "error.type LIKE 'Read%Erro_'",
        "error.type ILIKE %timeout%",
        "error.type REGEXP T.me",
    ] {
        assert_eq!([finds(text, &hit), finds(text, &miss)], [true, false], "{text}");
    }
}

#[test]
fn what_is_shown_can_be_pasted() {
    let list = span("ids", Static::Array(vec![Static::string("r-77"), Static::string("r 78")]));
    assert!(finds(r#"ids=["r-77", "r 78"]"#, &list) && !finds(r#"ids=["r-77", "r-79"]"#, &list));
    for text in [
        "SELECT * FROM t WHERE id IN (1, 2) AND name NOT LIKE 'a%' AND n BETWEEN 1 AND 5",
        "duration: unknown",
        "failed to call service: timeout",
        "file contains errors",
        "listen on addr=[::1]:80",
        "point=(1, 2) is outside",
        "at shop.Cart.<init>(Cart.java:12)",
        "java.util.Map<java.lang.String, Object>",
        "expected items=[a b c] but got status={code: 5",
        "handler x => x.id failed | retry <> 3",
        "UPDATE t SET a = 'it''s' WHERE t.deleted_at IS NOT NULL AND \"b\" <> 1",
        "column \"name\" is null",
        "dial tcp 10.0.0.1:5432: call +4930123 now",
    ] {
        assert!(finds(text, &span("text", Static::string(text))), "{text}");
    }
}

#[test]
fn integers_of_64_bits_are_numbers() {
    let id = 1_790_000_000_000_000_123;
    let [hit, miss] = [id, id - 1].map(|id| span("message.id", Static::Int(id)));
    for text in ["message.id=#", "message.id:#", "message.id IN (1, #)", "message.id>=#", "#"] {
        let text = text.replace('#', &id.to_string());
        assert_eq!([finds(&text, &hit), finds(&text, &miss)], [true, false], "{text}");
    }
    assert!(finds("message.id=179*", &hit));
    for extreme in [i64::MIN, i64::MAX] {
        assert!(finds(&format!("n={extreme}"), &span("n", Static::Int(extreme))));
    }
    assert!(finds("n=18446744073709551615", &span("n", Static::string("18446744073709551615"))));
}

#[test]
fn a_key_in_quotes_may_have_any_characters() {
    let [hit, miss] = ["x", "y"].map(|value| span("first name", Static::string(value)));
    for text in
        [r#""first name" = "x""#, "`first name`=x", "`first name`:x", r#""first name" IN (x, z)"#]
    {
        assert_eq!([finds(text, &hit), finds(text, &miss)], [true, false], "{text}");
    }
}

#[test]
fn a_value_is_found_in_its_other_spellings() {
    let uuid = "0b5f1c9e-7d2a-4e61-9c3b-5a8f2e4d6c10";
    for (typed, stored) in
        [(uuid.to_uppercase(), uuid.to_owned()), (uuid.to_owned(), uuid.to_uppercase())]
    {
        let span = span("request.id", Static::string(&stored));
        assert!(finds(&format!("request.id={typed}"), &span), "{typed}");
        assert!(!finds(&format!("request.id!={typed}"), &span), "{typed}");
    }
    let url = span("url.full", Static::string("https://shop.test/?to=ann%2Bx%40example.org&a=1"));
    for text in ["A", r#""A""#, "url.full=*A*", "url.full LIKE '%A%'"] {
        assert!(finds(&text.replace('A', "ann+x@example.org"), &url), "{text}");
    }
    assert!(finds("ann%2bx%40example.org", &span("to", Static::string("ann+x@example.org"))));
}

fn stored() -> AttributeNames {
    let names = [
        (AttributeScope::Resource, "deployment.environment"),
        (AttributeScope::Span, "user.id"),
        (AttributeScope::Event, "OrderId"),
    ];
    names.into_iter().map(|(scope, name)| (scope, name.to_owned())).collect()
}

#[test]
fn a_group_has_the_attributes_that_its_key_finds() {
    let found = translate("| rate() by (env, OrderId, user.id)", &stored()).unwrap();
    assert_eq!(
        found.stages,
        "| rate() by (resource.deployment.environment, event.OrderId, any.user.id)"
    );
}

#[test]
fn the_names_of_one_key_make_one_label() {
    let names = ["deployment.environment.name", "deployment.environment"];
    let stored =
        names.map(|name| (AttributeScope::Resource, name.to_owned())).into_iter().collect();
    let stages = |text| translate(text, &stored).unwrap().stages;
    let [new, old] = names.map(|name| format!("resource.{name}"));
    assert_eq!(stages("| rate() by (env, name)"), format!("| rate() by ({new} || {old}, name)"));
    assert_eq!(stages("| select(env)"), format!("| select({new}, {old})"));
}

#[test]
fn an_unknown_key_gets_a_suggestion() {
    let text = "userId:7 user.id=7 span.OrderId=1 colour=nil -size=2 service=crat env=prd";
    let query = parse(&translate(text, &stored()).unwrap().query).unwrap();
    let filter = query.as_filter().unwrap();
    assert_eq!(
        stored().suggest_keys(filter)[..2],
        [
            "No span has the attribute userId in this time range. Did you mean user.id?",
            "No span has span.OrderId in this time range. Did you mean event.OrderId?"
        ]
    );
    assert_eq!(
        (required_service(filter), required_environment(filter)),
        (Some("crat"), Some("prd"))
    );
}

proptest! {
    #[test]
    fn a_number_compares_alike_as_text(
        value in r"-?(0|[1-9][059]{0,3})(\.[059]{1,2})?",
        bound in r"(0|[1-9][059]{0,3})(\.[059]{1,2})?",
        operator in "[<>]=?",
    ) {
        let number: f64 = value.parse().unwrap();
        prop_assume!(number != 0.0 || !value.starts_with('-'));
        let text = format!("n{operator}{bound}");
        let [as_text, as_number] = [Static::string(&value), Static::Float(number)].map(|value| span("n", value));
        prop_assert_eq!(finds(&text, &as_text), finds(&text, &as_number));
    }
}
