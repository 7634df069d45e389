//! Texts and their translations.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

#[path = "translations/dialects.rs"]
mod dialects;
#[path = "../../../../fuzz/src/search_syntax.rs"]
mod fuzz;
#[path = "translations/meanings.rs"]
mod meanings;
#[path = "translations/pasted_ids.rs"]
mod pasted_ids;

use clew_search_syntax::{AttributeNames, FieldComparison, Translation, translate};
use clew_traceql::parse;
use proptest::prelude::*;

fn translated(text: &str) -> Translation {
    translate(text, &AttributeNames::default()).unwrap_or_else(|error| panic!("{text}: {error}"))
}

#[test]
fn texts_have_the_listed_translations() {
    for line in include_str!("translations.txt").lines().filter(|line| !line.starts_with('#')) {
        let (text, expected) = line.split_once("  ##  ").unwrap();
        let expected = parse(&expected.replace("SERVICE", "resource.service.name")).unwrap();
        assert_eq!(
            parse(&translated(text).query).unwrap().to_string(),
            expected.to_string(),
            "{text}"
        );
    }
}

#[test]
fn traceql_stays_as_it_is() {
    for text in [r#"{ "a" }"#, "{ nme", "100 * ({} | rate())", "count() > 2", "/* a */ {}"] {
        assert_eq!(translated(text).query, text);
    }
}

#[test]
fn mistakes_are_refused_at_their_position() {
    for (text, col, message) in [
        ("a=1 OR", 5, "`OR` needs a condition on each side"),
        ("AND a=1", 1, "`AND` needs a condition on each side"),
        ("a=1 (b=2", 5, "`(` is not closed"),
        (&"a=1 ".repeat(2_000), 4097, "more than 1024 conditions"),
        ("a=1)", 4, "`)` has no `(`"),
        ("a=1 NOT", 5, "`NOT` needs a condition after it"),
        ("é=1 duration>soon b=2", 5, "cannot be compared"),
        ("slow name=~[ b=2", 6, "regular expression"),
        ("a=1 service:(cart OR", 5, "`service:(cart OR` is not understood: write several values"),
        ("code:(1 OR 2 3)", 1, "write several values"),
        ("code:[400..499]", 1, "[1 TO 5]"),
        ("code:[400 499] a=1", 1, "`code:[400 499]` is not understood"),
        ("code>(1 OR 2)", 1, "write several values"),
        ("duration => 5s", 1, "the operators are"),
        ("service ~= cart", 1, "the operators are"),
        ("service:!cart", 1, "the operators are"),
        ("service:cart~1", 1, "no fuzzy search"),
        ("service IN cart", 1, "IN (a, b)"),
        ("http.status_code BETWEEN 400", 1, "BETWEEN 1 AND 5"),
        ("service=a | service=b", 11, "`|` is not understood: join conditions"),
        ("slow | rate(1)", 6, "unexpected"),
        (&format!("{}a", "(".repeat(10_000)), 34, "nested deeper"),
    ] {
        let error = translate(text, &AttributeNames::default()).unwrap_err();
        assert!(error.col == col && error.message.contains(message), "{text}: {error}");
    }
}

#[test]
fn a_long_message_is_shortened_and_says_so() {
    let found =
        translated(&Vec::from_iter((0..100).map(|at| format!("word{at} (a.js:{at})"))).join("\n"));
    assert_eq!(found.clauses.len(), 32);
    assert_eq!(found.note.unwrap(), "Searched for the 32 longest of 200 words.");
}

#[test]
fn a_malformed_condition_among_words_is_text_and_says_so() {
    let note = translated("timeout service:(cart OR").note;
    assert_eq!(note.unwrap(), "Searched for `service:(cart OR` as text: it is no condition.");
}

#[test]
fn alternatives_stay_together_when_a_clause_is_added() {
    assert_eq!(translated("a=1 OR b=2").clauses[0].text, "(a=1 OR b=2)");
}

#[test]
fn a_space_beside_or_says_how_it_is_read() {
    assert!(translated("slow a=1 OR b=2").note.unwrap().starts_with("Read `slow a=1` as one"));
    assert_eq!(translated("slow AND a=1 OR b=2").note, None);
    assert_eq!(translated("slow (a=1 OR b=2)").note, None);
}

#[test]
fn clauses_have_their_text_and_condition() {
    let clauses = translated("slow  NOT kind=client AND (a=1 OR b=2)").clauses;
    let excluded =
        FieldComparison { field: "kind".to_owned(), operator: "!=", value: "client".to_owned() };
    assert_eq!(
        Vec::from_iter(
            clauses.iter().map(|clause| (clause.text.as_str(), clause.condition.as_ref()))
        ),
        [("slow", None), ("NOT kind=client", Some(&excluded)), ("(a=1 OR b=2)", None)]
    );
}

proptest! {
    #[test]
    fn spliced_texts_translate_to_valid_queries(pieces in prop::collection::vec((0..fuzz::SEEDS.len(), 0..80usize, 1..12usize), 1..8)) {
        let piece = |(seed, start, length): (usize, usize, usize)| fuzz::SEEDS[seed].chars().skip(start).take(length);
        fuzz::check_text(&String::from_iter(pieces.into_iter().flat_map(piece)));
    }
}
