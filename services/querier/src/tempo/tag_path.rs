//! The tag in a path such as `/api/v2/search/tag/resource.service.name/values`.

use percent_encoding::percent_decode_str;

use crate::http::error::ApiError;

/// The tag in a path, decoded once and, if it still looks encoded, twice.
///
/// Grafana encodes the name twice, because some proxies decode it. The path alone does not show
/// whether that happened, or whether the name itself contains `%20`. So both interpretations have
/// to be tried.
#[derive(Debug, PartialEq)]
pub(crate) struct TagInPath {
    pub(crate) tag: String,
    pub(crate) decoded_again: Option<String>,
}

/// Extracts the tag between `/search/tag/` and `/values`.
pub(crate) fn tag_from_path(path: &str) -> Result<TagInPath, ApiError> {
    let (_, rest) = path.split_once("/search/tag/").unwrap_or(("", ""));
    let Some(name) = rest.strip_suffix("/values").filter(|name| !name.is_empty()) else {
        return Err(ApiError::new(http::StatusCode::NOT_FOUND, "404 page not found"));
    };
    let tag = decode(name)?;
    // If the result is not valid UTF-8, the name was not encoded twice: `span.per%cent`.
    let decoded_again = if is_encoded(&tag) { decode(&tag).ok() } else { None };
    Ok(TagInPath { tag, decoded_again })
}

fn decode(text: &str) -> Result<String, ApiError> {
    percent_decode_str(text)
        .decode_utf8()
        .map(std::borrow::Cow::into_owned)
        .map_err(|_| ApiError::bad_request("the tag name is not valid UTF-8"))
}

/// Whether there are escapes, and every `%` is part of one.
fn is_encoded(text: &str) -> bool {
    let is_hex = |digits: &[u8]| digits.iter().all(u8::is_ascii_hexdigit);
    let mut escapes = text.split('%').skip(1);
    text.contains('%') && escapes.all(|rest| rest.as_bytes().get(..2).is_some_and(is_hex))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_found_and_decoded() {
        for (path, tag, again) in [
            ("/api/v2/search/tag/resource.service.name/values", "resource.service.name", None),
            ("/tempo/api/search/tag/a/values", "a", None),
            ("/api/v2/search/tag/span.a%2Fb/values", "span.a/b", None),
            ("/api/v2/search/tag/span.a/b/values", "span.a/b", None),
            ("/api/v2/search/tag/span.a%252Fb/values", "span.a%2Fb", Some("span.a/b")),
            (
                "/api/v2/search/tag/span.%2522a%2520b%2522/values",
                "span.%22a%20b%22",
                Some("span.\"a b\""),
            ),
            ("/api/v2/search/tag/.100%25/values", ".100%", None),
            ("/api/v2/search/tag/.a+b/values", ".a+b", None),
            ("/api/v2/search/tag/.per%25cent/values", ".per%cent", None),
            ("/api/v2/search/tag/.%25ff/values", ".%ff", None),
            ("/api/v2/search/tag/values/values", "values", None),
        ] {
            let found = tag_from_path(path).unwrap();
            assert_eq!(
                (found.tag.as_str(), found.decoded_again.as_deref()),
                (tag, again),
                "{path}"
            );
        }
    }

    #[test]
    fn other_paths_are_refused() {
        for (path, status) in [
            ("/api/v2/search/tag/a", 404),
            ("/api/v2/search/tag//values", 404),
            ("/api/v2/search/tag/%ff/values", 400),
        ] {
            assert_eq!(tag_from_path(path).unwrap_err().status, status, "{path}");
        }
    }
}
