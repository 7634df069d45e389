//! The language as users know it: which queries are accepted, which are refused and why, and what
//! filters find on a few known spans. One line per statement of the specification.

use clew_traceql::eval::Highlighter;
use clew_traceql::plan::CONDITIONS_MAX;
use clew_traceql::{
    AnyFieldCondition, EvalError, Intrinsic, PATTERNS_MAX, Prefilter, QUERY_BYTES_MAX, SpanFilter,
    SpanKind, SpanStatus, Static, parse, parse_field,
};

use crate::laws::span::{Attributes, EventOrLink, Span};

fn compile(filter: &str) -> SpanFilter {
    let query = parse(filter).unwrap_or_else(|error| panic!("{filter}: {error}"));
    SpanFilter::new(query.as_filter().unwrap())
}

#[test]
fn these_queries_are_accepted() {
    let accepted = include_str!("../language/accepted.traceql");
    for text in accepted.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let query = parse(text).unwrap_or_else(|error| panic!("{text}: {error}"));
        let printed = query.to_string();
        assert_eq!(parse(&printed).as_ref(), Ok(&query), "{text} prints as {printed}");
    }
}

#[test]
fn these_queries_are_refused_with_a_reason() {
    let refused = include_str!("../language/refused.traceql");
    let mut count = 0;
    let mut wrong = Vec::new();
    for line in refused.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let (text, reason) = line.split_once("  ##  ").unwrap_or_else(|| panic!("{line}"));
        let (col, reason) = reason.split_once(' ').unwrap_or_else(|| panic!("{line}"));
        match parse(text) {
            Ok(query) => wrong.push(format!("{text} was read as {query}")),
            Err(error) => {
                let placed = (error.line, error.col) == (1, col.parse().unwrap());
                if !placed || !error.message.contains(reason) {
                    wrong.push(format!("{line}\n    {error}"));
                }
            }
        }
        count += 1;
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(count > 100);
}

#[test]
fn length_and_depth_are_bounded() {
    assert!(parse(&" ".repeat(QUERY_BYTES_MAX + 1)).is_err());
    for (open, close) in [("(", ")"), ("!", ""), ("-(", ")"), ("1 + (", ")"), ("1 ^ ", "")] {
        let text = format!("{{ {}1{} = 1 }}", open.repeat(9000), close.repeat(9000));
        let error = parse(&text).unwrap_err();
        assert!(error.message.contains("deeper than"), "{error}");
    }
    let spansets = |depth: usize| format!("{}{{}}{}", "(".repeat(depth), ")".repeat(depth));
    assert!(parse(&spansets(100)).is_ok());
    assert!(parse(&spansets(9000)).is_err());
    let sums = format!("{{ .a{} > 1 }}", " + 1".repeat(9000));
    assert!(parse(&sums).unwrap_err().message.contains("deeper than"));
    assert!(parse(&"{} >> ".repeat(9000)).is_err());
    assert!(parse(&vec!["{ .a =~ `x` }"; 100].join(" || ")).is_err());
}

#[test]
fn long_chains_of_spansets_parse_and_print() {
    for operator in [" || ", " && "] {
        let filters = Vec::from_iter((0..5_000).map(|value| format!("{{ .a = {value} }}")));
        let query = parse(&filters.join(operator)).unwrap();
        let printed = query.to_string();
        assert_eq!(printed.replace(['(', ')'], ""), filters.join(operator));
        assert_eq!(parse(&printed).unwrap(), query);
    }
    let mixed = parse("{ .a } || { .b } || { .c } && { .d }").unwrap();
    assert_eq!(mixed.to_string(), "(({ .a } || { .b }) || { .c }) && { .d }");
    let alternating = format!("{{}}{}", " || {} && {}".repeat(4_000));
    assert!(parse(&alternating).unwrap_err().message.contains("deeper than"));
}

#[test]
fn long_operator_chains_do_not_count_as_nesting() {
    let any = vec![".a = 1"; 9000].join(" || ");
    assert!(compile(&format!("{{ {any} }}")).prefilter().is_all());
    let all = vec!["span.a = 1"; 9000].join(" && ");
    assert!(compile(&format!("{{ {all} }}")).prefilter().conditions() <= CONDITIONS_MAX);
}

#[test]
fn errors_say_where() {
    let error = parse("{ .a = 1 &&\n  .b == 2 }").unwrap_err();
    assert_eq!((error.line, error.col), (2, 7));
    assert!(error.to_string().starts_with("parse error at line 2, col 7: "));
}

#[test]
fn single_fields_are_read() {
    for text in
        [".a", "span.a", "resource.\"a b\"", "name", "span:kind", "event:name", "nestedSetLeft"]
    {
        assert_eq!(parse_field(text).unwrap().to_string(), text);
    }
    for text in ["", "a", "a.b", "trace:name", ".a .b", "{ .a }", "parent", "1"] {
        assert!(parse_field(text).is_err(), "{text}");
    }
}

fn attributes<const N: usize>(pairs: [(&str, Static); N]) -> Attributes {
    pairs.map(|(name, value)| (name.to_owned(), value)).into()
}

fn event(name: &str, attributes: Attributes) -> EventOrLink {
    EventOrLink { attributes, intrinsics: vec![(Intrinsic::EventName, Static::string(name))] }
}

fn link(trace_id: &str, attributes: Attributes) -> EventOrLink {
    EventOrLink { attributes, intrinsics: vec![(Intrinsic::LinkTraceId, Static::string(trace_id))] }
}

fn sample_span() -> Span {
    use Static::{Array, Bool, Duration, Float, Int};
    let text = Static::string;
    Span {
        span: attributes([
            ("int", Int(500)),
            ("float", Float(0.5)),
            ("text", text("hello\nworld")),
            ("yes", Bool(true)),
            ("no", Bool(false)),
            ("both", text("span")),
            ("texts", Array(vec![text("a"), text("b")])),
            ("ints", Array(vec![Int(1), Int(5)])),
            ("zero", Int(0)),
        ]),
        resource: attributes([("both", text("resource")), ("service.name", text("shop"))]),
        instrumentation: attributes([("lib", text("otel"))]),
        intrinsics: vec![
            (Intrinsic::Duration, Duration(2_000_000_000)),
            (Intrinsic::TraceDuration, Duration(4_000_000_000)),
            (Intrinsic::Name, text("GET /cart")),
            (Intrinsic::Status, Static::Status(SpanStatus::Error)),
            (Intrinsic::Kind, Static::Kind(SpanKind::Server)),
            (Intrinsic::SpanId, text("00000000000000ab")),
            (Intrinsic::TraceId, text("0000000000000000000000000000beef")),
            (Intrinsic::RootName, text("checkout")),
            (Intrinsic::RootService, text("frontend")),
            (Intrinsic::NestedSetParent, Int(-1)),
        ],
        events: vec![
            event("exception", attributes([("type", text("IO")), ("fatal", Bool(true))])),
            event("retry", attributes([("type", text("net")), ("count", Int(3))])),
        ],
        links: vec![link("000000000000000000000000000000cd", attributes([("why", text("batch"))]))],
        parent: Some((
            attributes([("int", Int(7)), ("both", text("parent span"))]),
            attributes([("both", text("parent resource")), ("service.name", text("gateway"))]),
        )),
    }
}

fn matches(filter: &str, span: &Span) -> Result<bool, EvalError> {
    compile(filter).matches(span)
}

#[test]
fn these_filters_match_the_known_span() {
    let span = sample_span();
    for (expected, text) in [
        (true, include_str!("../language/matching.traceql")),
        (false, include_str!("../language/not_matching.traceql")),
    ] {
        for filter in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
            assert_eq!(matches(filter, &span), Ok(expected), "{filter}");
        }
    }
}

#[test]
fn an_attribute_named_like_the_wildcard_hides_the_others() {
    let mut span = sample_span();
    span.resource.insert("*".to_owned(), Static::string("star"));
    span.events[0].attributes.insert("*".to_owned(), Static::Int(1));
    for (filter, expected) in [
        ("{ resource.* = `star` }", true),
        ("{ resource.* = `shop` }", false),
        ("{ resource.* != `shop` }", true),
        ("{ .* = `star` }", true),
        ("{ .* = 500 }", false),
        ("{ span.* = 500 }", true),
        ("{ event.* = `IO` }", false),
        ("{ event.* = `net` }", true),
        ("{ `shop` }", true),
    ] {
        assert_eq!(matches(filter, &span), Ok(expected), "{filter}");
    }
}

#[test]
fn matches_of_phrases_and_wildcards_are_located() {
    let span = sample_span();
    for (text, expected) in [
        ("{ `WORLD` }", "span.text: world"),
        ("{ `CART` && `sho` }", "span:name: cart, resource.service.name: sho"),
        ("{ `hello` || `world` || `absent` }", "span.text: hello"),
        (
            "{ `retr` && `batch` && `otel` }",
            "event:name: retr, link.why: batch, instrumentation.lib: otel",
        ),
        ("{ !`cart` || .* = `b` }", "span.texts: b"),
        ("{ !(!`cart` || span.* != 1) }", "span:name: cart"),
        ("{ span.* =~ `.*wor.*` && 100 < .* }", "span.text: wor, span.int: 500"),
        ("{ event.* =~ `IO|net` && event.count = 3 }", "event.type: net"),
        ("{ span.text != nil }", ""),
    ] {
        let query = parse(text).unwrap();
        let filter = query.as_filter().unwrap();
        let cursor = SpanFilter::new(filter).matching_cursor(&span).unwrap().unwrap_or_default();
        let found = Highlighter::new([filter]).find_matches(&span, cursor).into_iter();
        let found = found.map(|found| format!("{}: {}", found.field, &found.text[found.range]));
        assert_eq!(found.collect::<Vec<_>>().join(", "), expected, "{text}");
    }
}

#[test]
fn phrases_count_as_regular_expressions() {
    let phrases = |count| format!("{{ {} }}", vec!["`x`"; count].join(" || "));
    assert!(parse(&phrases(PATTERNS_MAX)).is_ok());
    assert!(parse(&phrases(PATTERNS_MAX + 1)).unwrap_err().message.contains("and phrases"));
}

#[test]
fn some_filters_cannot_be_evaluated() {
    let span = sample_span();
    for (filter, error) in [
        ("{ 1 / 0 = 1 }", EvalError::DivisionByZero),
        ("{ .int / .zero = 1 }", EvalError::DivisionByZero),
        ("{ .int % 0 = 1 }", EvalError::DivisionByZero),
        ("{ .ints + 1 = 2 }", EvalError::ArrayArithmetic),
        ("{ -.ints = 2 }", EvalError::ArrayArithmetic),
    ] {
        assert_eq!(matches(filter, &span), Err(error), "{filter}");
    }
    assert_eq!(matches("{ .zero != 0 && .int / .zero = 1 }", &span), Ok(false));
}

#[test]
fn pairs_of_events_and_links_are_bounded() {
    let mut span = sample_span();
    span.events = vec![event("e", Attributes::new()); 2000];
    span.links = vec![link("1", Attributes::new()); 2000];
    let together = "{ event:name = \"x\" || link.why = \"y\" }";
    assert_eq!(
        matches(together, &span),
        Err(EvalError::TooManyPairs { events: 2000, links: 2000 })
    );
    assert_eq!(matches("{ event:name = \"x\" && link.why = \"y\" }", &span), Ok(false));
}

#[test]
fn spans_without_events_have_no_event_fields() {
    let span = Span::default();
    assert_eq!(matches("{ event.x = nil }", &span), Ok(false));
    assert_eq!(matches("{ event.x != nil }", &span), Ok(false));
    assert_eq!(matches("{ !(event.x = 1) }", &span), Ok(true));
    assert_eq!(matches("{ event.x = 1 || .a = nil }", &span), Ok(true));
}

#[test]
fn constant_filters_are_folded() {
    for text in [
        "{ false }",
        "{ 1 = 2 }",
        "{ .a && false }",
        "{ nil = nil }",
        "{ nil != nil }",
        "{ !true }",
        "{ \"a\" =~ \"b\" }",
        "{ 1 + 1 = 3 || false }",
        "{ .a = 1.0 / 0 }",
    ] {
        let filter = compile(text);
        assert!(filter.is_never(), "{text}");
        assert!(filter.prefilter().is_none(), "{text}");
    }
    for text in ["{}", "{ true }", "{ 1 < 1h }", "{ .a || 2 ^ 3 = 8 }", "{ !false }"] {
        let filter = compile(text);
        assert!(filter.is_always(), "{text}");
        assert!(filter.prefilter().is_all(), "{text}");
    }
}

#[test]
fn prefilters_use_what_an_index_knows() {
    for (text, expected) in [
        ("{ span.a = 1 }", "span.a = 1"),
        ("{ 1 < span.a }", "span.a in (1, inf)"),
        ("{ span.a <= 1.5 }", "span.a in (-inf, 1.5]"),
        ("{ .a = 1 }", "(span.a = 1 or resource.a = 1)"),
        ("{ span.a != 1 }", "span.a != 1"),
        ("{ span.a !~ `x` }", r"span.a !~ \A(?s:x)\z"),
        ("{ span.a = nil }", "all"),
        ("{ span.a != nil }", "span.a exists"),
        ("{ !(span.a = nil) }", "span.a exists"),
        ("{ !(event.a = nil) }", "all"),
        ("{ span.a }", "span.a = true"),
        ("{ !span.a }", "span.a = false"),
        ("{ !(span.a = 1) }", "all"),
        ("{ span.a = span.b }", "(span.a exists and span.b exists)"),
        ("{ span.a + span.b > 1 }", "(span.a exists and span.b exists)"),
        ("{ span.a = 1 && span.b = nil }", "span.a = 1"),
        ("{ span.a = 1 || span.b = nil }", "all"),
        ("{ span.a = 1 && false }", "none"),
        ("{ `a` && span.* = 1 }", "(phrase a and any Some(Span))"),
        ("{ `a` || .* =~ `b` }", "(phrase a or any None)"),
        ("{ !`a` }", "all"),
        ("{ span.* != 1 }", "all"),
        ("{ span.\"*\" = 1 }", "span.* = 1"),
        ("{ trace:id = \"BEEF\" }", "trace:id = \"0000000000000000000000000000beef\""),
        ("{ trace:duration > 1s }", "trace:duration in (1000000000, inf)"),
        ("{ span.a > 9007199254740993 }", "span.a in [9007199254740992, inf)"),
        ("{ span.a >= \"m\" }", "span.a in [\"m\", inf)"),
    ] {
        assert_eq!(format_prefilter(&compile(text).prefilter()), expected, "{text}");
    }
}

fn format_prefilter(prefilter: &Prefilter) -> String {
    let joined = |parts: &[Prefilter], word: &str| {
        format!("({})", parts.iter().map(format_prefilter).collect::<Vec<_>>().join(word))
    };
    match prefilter {
        Prefilter::All => "all".to_owned(),
        Prefilter::None => "none".to_owned(),
        Prefilter::And(parts) => joined(parts, " and "),
        Prefilter::Or(parts) => joined(parts, " or "),
        Prefilter::Condition(condition) => format_condition(condition),
        Prefilter::AnyField(
            AnyFieldCondition::Phrase(phrase) | AnyFieldCondition::LoggedPhrase(phrase),
        ) => {
            format!("phrase {}", phrase.text())
        }
        Prefilter::AnyField(AnyFieldCondition::Wildcard(scope, _)) => format!("any {scope:?}"),
    }
}

fn format_condition(condition: &clew_traceql::FieldCondition) -> String {
    use clew_traceql::{FieldRef, ScopedField, ValuePredicate};
    let field = match &condition.field {
        ScopedField::Attribute(scope, name) => FieldRef::attribute(Some(*scope), name).to_string(),
        ScopedField::Intrinsic(intrinsic) => intrinsic.scoped_name().unwrap().to_owned(),
    };
    match &condition.test {
        ValuePredicate::Exists => format!("{field} exists"),
        ValuePredicate::Equals(value) => format!("{field} = {value}"),
        ValuePredicate::Contains(phrase) => format!("{field} contains {}", phrase.text()),
        ValuePredicate::Matches(regex) => format!("{field} =~ {regex}"),
        ValuePredicate::NotEquals(value) => format!("{field} != {value}"),
        ValuePredicate::NotMatches(regex) => format!("{field} !~ {regex}"),
        ValuePredicate::NumberRange(low, high) => {
            format!("{field} in {}", format_range(*low, *high))
        }
        ValuePredicate::StringRange(low, high) => {
            let quoted = |text: std::sync::Arc<str>| Static::String(text);
            format!(
                "{field} in {}",
                format_range(low.clone().map(quoted), high.clone().map(quoted))
            )
        }
    }
}

fn format_range<T: std::fmt::Display>(low: std::ops::Bound<T>, high: std::ops::Bound<T>) -> String {
    use std::ops::Bound;
    let low = match low {
        Bound::Included(value) => format!("[{value}"),
        Bound::Excluded(value) => format!("({value}"),
        Bound::Unbounded => "(-inf".to_owned(),
    };
    match high {
        Bound::Included(value) => format!("{low}, {value}]"),
        Bound::Excluded(value) => format!("{low}, {value})"),
        Bound::Unbounded => format!("{low}, inf)"),
    }
}
