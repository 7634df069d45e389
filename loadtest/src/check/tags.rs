//! Comparison of attribute names and values with those that were sent.

use std::collections::BTreeSet;

use http::StatusCode;
use serde::Deserialize;

use super::{ResponseDifferences, parse_json};
use crate::expect::ExpectedTags;

#[derive(Deserialize)]
struct TagNamesBody {
    #[serde(default)]
    scopes: Vec<TagScopeBody>,
}

#[derive(Deserialize)]
struct TagScopeBody {
    name: String,
    #[serde(default)]
    tags: Vec<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct TagValuesBody {
    #[serde(default)]
    tag_values: Vec<TagValueBody>,
}

#[derive(Deserialize)]
struct TagValueBody {
    #[serde(rename = "type")]
    kind: String,
    #[serde(default)]
    value: String,
}

/// The differences between a response of `/api/v2/search/tags` and the expected names. With
/// `closed`, additional names are errors too.
pub fn compare_names(
    tags: &ExpectedTags,
    closed: bool,
    status: StatusCode,
    body: &[u8],
) -> Vec<String> {
    let response: TagNamesBody = match parse_json(status, body) {
        Ok(response) => response,
        Err(reason) => return vec![reason],
    };
    let mut differences = ResponseDifferences::default();
    for (scope, expected) in tags.names.iter().filter(|(_, expected)| !expected.is_empty()) {
        let found = response.scopes.iter().filter(|found| found.name == *scope);
        let found: Vec<&String> = found.flat_map(|found| &found.tags).collect();
        compare(scope, expected.iter(), &found, closed, &mut differences);
    }
    differences.into_lines()
}

/// The differences between a response of `/api/v2/search/tag/{tag}/values` and the expected values.
pub fn compare_values(
    expected: &BTreeSet<(&'static str, String)>,
    closed: bool,
    status: StatusCode,
    body: &[u8],
) -> Vec<String> {
    let response: TagValuesBody = match parse_json(status, body) {
        Ok(response) => response,
        Err(reason) => return vec![reason],
    };
    let mut differences = ResponseDifferences::default();
    let expected: Vec<String> =
        expected.iter().map(|(kind, value)| format!("{kind} {value}")).collect();
    let found: Vec<String> =
        response.tag_values.iter().map(|found| format!("{} {}", found.kind, found.value)).collect();
    let found: Vec<&String> = found.iter().collect();
    compare("values", expected.iter(), &found, closed, &mut differences);
    differences.into_lines()
}

fn compare<'a>(
    what: &str,
    expected: impl Iterator<Item = &'a String>,
    found: &[&String],
    closed: bool,
    differences: &mut ResponseDifferences,
) {
    let expected: BTreeSet<&String> = expected.collect();
    let mut seen = BTreeSet::new();
    for name in found {
        if !seen.insert(*name) {
            differences.add(format!("{what}: {name} appears more than once"));
        }
        if closed && !expected.contains(name) {
            differences.add(format!("{what}: {name} should not be there"));
        }
    }
    for name in expected.difference(&seen) {
        differences.add(format!("{what}: {name} is missing"));
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn names_are_compared_by_scope() {
        let mut tags = ExpectedTags::default();
        tags.names.insert("span", BTreeSet::from(["a".to_owned(), "b".to_owned()]));
        let compare = |names: &[&str], closed| {
            let intrinsic = json!({ "name": "intrinsic", "tags": ["duration"] });
            let body = json!({ "scopes": [{ "name": "span", "tags": names }, intrinsic] });
            compare_names(&tags, closed, StatusCode::OK, body.to_string().as_bytes())
        };
        assert_eq!(compare(&["b", "a"], true), Vec::<String>::new());
        assert_eq!(compare(&["a", "b", "c"], true).len(), 1);
        assert_eq!(compare(&["a", "b", "c"], false).len(), 0);
        assert_eq!(compare(&["a", "b", "b"], true).len(), 1);
        assert_eq!(compare(&["a"], true).len(), 1);
    }

    #[test]
    fn values_have_types() {
        let expected = BTreeSet::from([("int", "200".to_owned())]);
        let compare = |kind: &str| {
            let body = json!({ "tagValues": [{ "type": kind, "value": "200" }] });
            compare_values(&expected, true, StatusCode::OK, body.to_string().as_bytes())
        };
        assert_eq!(compare("int"), Vec::<String>::new());
        assert_eq!(compare("string").len(), 2);
        assert_eq!(compare_values(&expected, true, StatusCode::OK, b"{").len(), 1);
    }
}
