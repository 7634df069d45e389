//! Compatibility of the YAML reader, its limits, and the lines in its errors.

use serde_json::{Value, json};

use super::*;

fn value(text: &str) -> Value {
    read(text).unwrap().root.to_json()
}

fn error(text: &str) -> String {
    read(text).unwrap_err().to_string()
}

#[test]
fn lines_may_end_as_on_any_system() {
    for end in ["\n", "\r\n", "\r"] {
        let text = "name: Zoë 😀\nlist:\n- 'a'\n".replace('\n', end);
        assert_eq!(value(&text), json!({"name": "Zoë 😀", "list": ["a"]}), "{end:?}");
    }
}

#[test]
fn scalars_stay_as_they_are_written() {
    let text = "a: on\nb: 0123\nc: 1.10\nd: '5'\ne: ~\nf:\ng: ''\nh: !!str null\ni: 2024-01-02\n";
    let expected = json!({"a": "on", "b": "0123", "c": "1.10", "d": "5", "e": null, "f": null,
                          "g": "", "h": "null", "i": "2024-01-02"});
    assert_eq!(value(text), expected);
    assert_eq!(value(""), Value::Null);
    assert_eq!(value("---\n# nothing\n"), Value::Null);
    assert_eq!(value("{\n\t\"a\": [1, true]\n}"), json!({"a": ["1", "true"]}));
}

#[test]
fn a_text_may_end_without_a_line_break() {
    assert_eq!(value("a: |\n  x"), json!({"a": "x\n"}));
    assert_eq!(value("a: 1"), json!({"a": "1"}));
}

#[test]
fn aliases_and_merges_are_resolved() {
    let text = "base: &base {a: 1, b: 2}\nmore: &more {b: 3, c: 4}\n\
                one: {<<: *base, b: 5}\nboth: {b: 6, <<: [*more, *base]}\nsame: *base\nplain: {'<<': 7}\n";
    let read = value(text);
    assert_eq!(read["one"], json!({"a": "1", "b": "5"}));
    assert_eq!(read["both"], json!({"a": "1", "b": "6", "c": "4"}));
    assert_eq!(read["same"], read["base"]);
    assert_eq!(read["plain"], json!({"<<": "7"}));
}

#[test]
fn of_repeated_keys_the_last_counts_and_both_lines_are_named() {
    let document = read("a: {x: 1}\nb: 2\na: {y: 3}\n").unwrap();
    assert_eq!(document.root.to_json(), json!({"a": {"y": "3"}, "b": "2"}));
    let messages: Vec<String> = document.repeated.iter().map(ToString::to_string).collect();
    assert_eq!(messages, ["\"a\" is set on line 1 and again on line 3: line 3 wins"]);
}

#[test]
fn errors_name_the_line_and_the_fix() {
    for (text, expected) in [
        ("a:\n\tb: 1\n", "line 2: indented with a tab: use spaces"),
        ("a: 1\nb:2\nc: 3\n", "put a space after `b:`"),
        ("a:\n\u{a0}\u{a0}b: 1\n", "no-break space"),
        ("a:\u{a0}1\nb: 2\n", "no-break space"),
        ("```yaml\na: 1\n```\n", "line 1: remove the ```"),
        ("a: 1\n---\nb: 1\n", "line 3: a second document"),
        ("a: !vault x\n", "line 1: the tag !vault is not supported"),
        ("a: {{ .Values.a }}\n", "placeholder"),
        ("a: &a [*a]\n", "line 1"),
        ("a: 1\nb: [1, 2\n", "line 2: a bracket or quote that opens here is not closed"),
        ("a: 1\nb: \"x\n", "line 2: a bracket or quote that opens here is not closed"),
        ("a: b: c\n", "line 1: unexpected `: `"),
        ("a: 1\n  b: 2\n", "line 2: unexpected `: `"),
        ("a:\n  b: 1\n c: 2\n", "line 3: unexpected text: check the indentation"),
        ("<<: 5\n", "`<<` takes a mapping"),
    ] {
        let error = error(text);
        assert!(error.contains(expected), "{text:?}: {error}");
    }
}

#[test]
fn a_small_text_cannot_fill_the_memory() {
    let mut bomb = "a0: &a0 [x, x, x, x, x, x, x, x, x, x]\n".to_owned();
    for level in 1..20 {
        let before = format!("*a{}", level - 1);
        let items = vec![before; 10].join(", ");
        bomb.push_str(&format!("a{level}: &a{level} [{items}]\n"));
    }
    assert!(error(&bomb).contains("too large"));
    assert!(error(&"[".repeat(100)).contains("levels deep"));
    assert!(read(&"[".repeat(100_000)).is_err());
    assert!(read(&"- ".repeat(100_000)).is_err());
}

#[test]
fn aliases_count_towards_the_depth() {
    for (open, close) in [("[", "]"), ("{k: ", "}")] {
        let nest = |levels: usize, inner: &str| open.repeat(levels) + inner + &close.repeat(levels);
        let two = |outer| format!("a: &a {}\nb: {}\n", nest(40, "x"), nest(outer, "*a"));
        assert_eq!(value(&two(23))["b"], value(&nest(63, "x")));
        assert_eq!(error(&two(24)), "line 2: nested more than 64 levels deep");
        let link = |at: usize| format!("a{at}: &a{at} {}\n", nest(60, &format!("*a{}", at - 1)));
        let chain = "a0: &a0 x\n".to_owned() + &(1..180).map(link).collect::<String>();
        assert_eq!(error(&chain), "line 3: nested more than 64 levels deep");
    }
    let merge = |at: usize| format!("a{at}: &a{at} {{k: {{<<: *a{}}}}}\n", at - 1);
    let merges = "a0: &a0 {}\n".to_owned() + &(1..500).map(merge).collect::<String>();
    assert!(error(&merges).contains("levels deep"));
}

#[test]
fn every_copy_counts_towards_the_size() {
    let long = "x".repeat(10_000);
    let fits = |text: String| match read_limited(&text, 100_000) {
        Ok(_) => true,
        Err(error) => {
            assert!(error.message.contains("too large"), "{error}");
            false
        }
    };
    let aliases = |count| format!("[&a {long}{}]", ", *a".repeat(count));
    let keys = |count| format!("[&a {{? {long} : 1}}{}]", ", {<<: *a}".repeat(count));
    let anchors = |count| "&a [".repeat(count) + &long + &"]".repeat(count);
    let tags = |count| format!("%TAG !t! tag:yaml.org,{long}\n---\n[{}]", "!t!a x,".repeat(count));
    let shapes: [&dyn Fn(usize) -> String; 4] = [&aliases, &keys, &anchors, &tags];
    for shape in shapes {
        assert!(fits(shape(3)) && !fits(shape(30)));
    }
}

#[test]
fn words_and_numbers_have_many_spellings() {
    for (text, expected) in
        [("Yes", Some(true)), ("off", Some(false)), ("TRUE", Some(true)), ("maybe", None)]
    {
        assert_eq!(as_bool(text), expected, "{text}");
    }
    for (text, expected) in [
        ("500000", json!(500_000)),
        ("500_000", json!(500_000)),
        ("5e5", json!(500_000)),
        ("-3", json!(-3)),
        ("2.0", json!(2)),
        ("0.5", json!(0.5)),
        ("0", json!(0)),
        ("18446744073709551615", json!(u64::MAX)),
    ] {
        assert_eq!(as_number(text).map(Value::Number), Some(expected), "{text}");
    }
    for text in ["", "007", "five", "inf", "nan", "1,000", "0x10", "1 2"] {
        assert_eq!(as_number(text), None, "{text}");
    }
}
