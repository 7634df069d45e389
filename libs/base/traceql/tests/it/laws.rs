//! Laws that hold for every query and every span.

use clew_traceql::{SpanFilter, parse, parse_unchecked, prefilter, tag_filter};
use proptest::prelude::*;

#[path = "../../../../../fuzz/src/traceql.rs"]
mod entry;
mod naive;
pub(crate) mod span;
mod tree;

/// Text that is often nearly a query.
fn token_soup() -> impl Strategy<Value = String> {
    let token = prop::sample::select(vec![
        "{",
        "}",
        "(",
        ")",
        "|",
        "||",
        "&&",
        "!",
        "-",
        "=",
        "!=",
        "=~",
        "!~",
        "<",
        ">",
        ">>",
        "~",
        "&>>",
        "!<<",
        "+",
        "*",
        "^",
        ",",
        ".a",
        "span.b",
        "event.c",
        "span.*",
        ".\"*\"",
        "\"\"",
        "parent.d",
        "parent",
        "name",
        "status",
        "trace:id",
        "duration",
        "error",
        "server",
        "true",
        "nil",
        "1",
        "2.5",
        "1h3m",
        "\"x\"",
        "`y`",
        "count()",
        "avg(",
        "by(",
        "select(",
        "coalesce()",
        "rate()",
        "topk(",
        "quantile_over_time(",
        "compare(",
        "with(",
        "with(a=1)",
        "minInt",
        "{ .a }",
        "{}",
        "({ } | rate())",
        "9223372036854775808",
        "\"",
        "\\",
        "//",
        "/*",
        "\n",
        "é",
    ]);
    prop::collection::vec(token, 0..14).prop_map(|tokens| tokens.join(" "))
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 512, ..ProptestConfig::default() })]

    #[test]
    fn a_printed_tree_parses_to_the_same_tree(query in tree::query()) {
        let printed = query.to_string();
        prop_assert_eq!(parse_unchecked(&printed), Ok(query), "{}", printed);
    }

    #[test]
    fn type_checking_does_not_change_the_tree(query in tree::query()) {
        if let Ok(checked) = parse(&query.to_string()) {
            prop_assert_eq!(checked, query);
        }
    }

    #[test]
    fn no_text_breaks_the_parser(text in any::<String>()) {
        entry::check_text(&text);
    }

    #[test]
    fn no_tokens_break_the_parser(text in token_soup()) {
        entry::check_text(&text);
        entry::check_text(&format!("{{ {text} }}"));
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 4096, ..ProptestConfig::default() })]

    #[test]
    fn filters_agree_with_the_naive_evaluator(
        expr in tree::filter(&tree::small_leaves()),
        spans in prop::collection::vec(span::any_span(), 1..4),
    ) {
        let filter = SpanFilter::new(&expr);
        let prefilter = prefilter(&expr);
        for span in &spans {
            let matches = filter.matches(span);
            if let Ok(expected) = naive::matches(&expr, span) {
                prop_assert_eq!(&matches, &Ok(expected), "{}", expr);
            }
            if matches == Ok(true) {
                prop_assert!(naive::passes(&prefilter, span), "{}: {:?}", expr, prefilter);
                prop_assert!(!filter.is_never());
            }
            if matches == Ok(false) {
                prop_assert!(!filter.is_always());
            }
        }
    }

    #[test]
    fn the_normal_form_of_a_filter_matches_the_same_spans(
        expr in tree::filter(&tree::small_leaves()),
        spans in prop::collection::vec(span::stored_span(), 1..4),
    ) {
        if parse(&format!("{{ {expr} }}")).is_ok() {
            let normal = expr.normalized();
            prop_assert_eq!(&normal.normalized(), &normal, "{}", expr);
            prop_assert!(parse(&format!("{{ {normal} }}")).is_ok(), "{} -> {}", expr, normal);
            for span in &spans {
                if let Ok(expected) = naive::matches(&expr, span) {
                    let matches = SpanFilter::new(&normal).matches(span);
                    prop_assert_eq!(matches, Ok(expected), "{} -> {}", expr, normal);
                }
            }
        }
    }

    #[test]
    fn a_tag_filter_keeps_what_the_query_matches(
        expr in tree::filter(&tree::small_leaves()),
        span in span::any_span(),
        cut in 0usize..3,
    ) {
        let unfinished = ["", " && .x = ", " && (.y ="][cut];
        let text = format!("{{ {expr}{unfinished}");
        let text = if cut == 0 { format!("{text} }}") } else { text };
        // Of an ill-typed query the wrong terms are left out, even under a `!`.
        if parse(&format!("{{ {expr} }}")).is_ok()
            && let Some(filter) = tag_filter(&text)
            && naive::matches(&expr, &span) == Ok(true)
        {
            prop_assert_eq!(naive::matches(&filter, &span), Ok(true), "{} -> {}", text, filter);
        }
    }
}
