//! The search syntax. The property tests of `clew-search-syntax` include this file, too.

use clew_search_syntax::{AttributeNames, group_fields, is_traceql, translate};
use clew_traceql::{FieldExpr, parse};

pub(crate) const SEEDS: [&str; 9] = [
    r#"-service=a NOT (status=5xx OR key:value) AND "a \"b\u00e9" 'c d' “e”"#,
    r#"span."a b"=~x.* duration:>1.5 sec env=(a OR "b c") span:name:x error=true"#,
    "rpc error: code = Unavailable at a.B.c(B.java:12) (exit -1) http://a/b?c=d",
    "customer.id!=42 807e096af2b66744 a=/v1/* b=* | rate() by (service, user.id)",
    r#"{"error": "denied"} a=x"}||{true"#,
    r#"@code:[400 TO 499} a: b c NOT IN ('d', 5) _exists_:e f=["g", 1] level>=warn"#,
    "Read*Error Time* code:4* n<=0.25 a LIKE '%b_' c between 1 and 2 d CONTAINS e",
    r"+a:(>=1 AND NOT (b\:c OR [1 TO 2])) d!=(e, f) g:h\ é? i:/j.*/ k=>l m:n~1 | o",
    r#"WHERE "a.b" IS NOT NULL and c <> 'd''e' OR f.g LIKE '5__' h STARTS WITH i"#,
];

/// Panics if the text breaks the translation, or a value gets out of its clause.
pub(crate) fn check_text(text: &str) {
    let stored = AttributeNames::default();
    let _fields = group_fields(text, &stored);
    let translation = match translate(text, &stored) {
        Ok(_) if is_traceql(text) => return,
        Ok(translation) => translation,
        Err(error) => return assert!(error.col <= text.len() + 1 && !error.message.is_empty()),
    };
    let query = parse(&translation.query).unwrap();
    let clauses = FieldExpr::and(translation.clauses.iter().map(|clause| {
        let inside = clause.text.strip_prefix('(').and_then(|rest| rest.strip_suffix(')'));
        assert!(text.contains(inside.unwrap_or(&clause.text)));
        parse(&format!("{{ {} }}", clause.expression)).unwrap().as_filter().unwrap().clone()
    }));
    assert!(!translation.stages.is_empty() || query.as_filter() == Some(&clauses), "{query}");
}
