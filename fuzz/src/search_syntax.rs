//! The search syntax. The property tests of `clew-search-syntax` include this file, too.

use clew_search_syntax::{AttributeReach, field_of_key, is_traceql, translate};
use clew_traceql::{FieldExpr, FieldRef, parse, referenced_fields};

pub(crate) const SEEDS: [&str; 5] = [
    r#"-service=a NOT (status=5xx OR key:value) AND "a \"b\u00e9" 'c d' “e”"#,
    r#"span."a b"=~x.* duration:>1.5 sec env=(a OR "b c") span:name:x error=true"#,
    "rpc error: code = Unavailable at a.B.c(B.java:12) (exit -1) http://a/b?c=d",
    "customer.id!=42 807e096af2b66744 a=/v1/* b=* | rate() by (service, user.id)",
    r#"{"error": "denied"} a=x"}||{true"#,
];

/// Panics if the text breaks the translation, or a value gets out of its clause.
pub(crate) fn check_text(text: &str) {
    for reach in [AttributeReach::Span, AttributeReach::Trace] {
        let _field = field_of_key(text, reach);
        let translation = match translate(text, reach) {
            Ok(_) if is_traceql(text) => return,
            Ok(translation) => translation,
            Err(error) => return assert!(error.col <= text.len() + 1 && !error.message.is_empty()),
        };
        let query = parse(&translation.query).unwrap();
        let reads_others = referenced_fields(&query).iter().any(FieldRef::is_any_span);
        assert!(!reads_others || reach == AttributeReach::Trace || text.contains("any."));
        let clauses = FieldExpr::and(translation.clauses.iter().map(|clause| {
            assert!(text.contains(&clause.text));
            parse(&format!("{{ {} }}", clause.expression)).unwrap().as_filter().unwrap().clone()
        }));
        assert!(!translation.stages.is_empty() || query.as_filter() == Some(&clauses), "{query}");
    }
}
