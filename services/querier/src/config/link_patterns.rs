//! Checks the templates of links to other tools. The web UI fills them in.

use clew_api::status::{LinkOrigin, LinkPattern};
use clew_config::hide_password;
use http::Uri;

use super::QuerierBuildError;

const PATTERNS_MAX: usize = 100;
const PATTERN_BYTES_MAX: usize = 4 << 10;

pub(super) fn validate(patterns: &[LinkPattern]) -> Result<(), QuerierBuildError> {
    let invalid =
        |value, allowed| QuerierBuildError::Setting { key: "link_patterns", value, allowed };
    if patterns.len() > PATTERNS_MAX {
        return Err(invalid(format!("{} patterns", patterns.len()), "at most 100"));
    }
    patterns.iter().try_for_each(|pattern| match find_violation(pattern) {
        Some(allowed) => Err(invalid(format!("{:.200}", hide_password(&pattern.url)), allowed)),
        None => Ok(()),
    })
}

/// What would be allowed, if the pattern is not.
fn find_violation(
    LinkPattern { origin, key, prefix, url, text }: &LinkPattern,
) -> Option<&'static str> {
    let mut placeholders = [url, text].into_iter().flat_map(|of| of.split("#{").skip(1));
    let is_plain_name = |rest: &str| {
        rest.split_once('}').is_some_and(|(name, _)| !name.is_empty() && !name.contains(['{', '|']))
    };
    let has_origin = match origin {
        LinkOrigin::Attribute => !key.is_empty() && prefix.is_empty(),
        LinkOrigin::Frame => key.is_empty(),
    };
    let checks = [
        (key.len() + prefix.len() + url.len() + text.len() <= PATTERN_BYTES_MAX, "at most 4KiB"),
        (has_origin, "either a key, or type: frame with an optional prefix"),
        (
            has_fixed_host(url),
            "an http:// or https:// URL with no password or placeholder in its host",
        ),
        (
            placeholders.all(is_plain_name),
            "placeholders such as #{k8s.pod.name}, without functions",
        ),
    ];
    checks.into_iter().find(|(is_met, _)| !is_met).map(|(_, allowed)| allowed)
}

/// Anybody who sends spans chooses the values, and must not choose where a link leads.
fn has_fixed_host(url: &str) -> bool {
    let Some(rest) = url.strip_prefix("https://").or(url.strip_prefix("http://")) else {
        return false;
    };
    let host = rest.split(['/', '?']).next().unwrap_or_default();
    !host.contains(['#', '@']) && format!("http://{host}").parse::<Uri>().is_ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn check(patterns: serde_json::Value) -> Result<(), String> {
        let patterns: Vec<LinkPattern> = serde_json::from_value(patterns).unwrap();
        validate(&patterns).map_err(|error| error.to_string())
    }

    #[test]
    fn patterns_for_attributes_and_frames_and_those_of_jaeger_are_accepted() {
        let patterns = json!([
            {"key": "pod", "url": "http://grafana:3000/d?left={\"pod\":\"#{pod}\"}"},
            {"type": "frame", "prefix": "/app/", "url": "https://git.example/#{frame.path}#L#{frame.line}"},
            {"type": "tags", "key": "id", "url": "https://a.example?t=#{trace.traceID}", "text": "#{id}"},
        ]);
        assert_eq!(check(patterns), Ok(()));
    }

    #[test]
    fn bad_patterns_are_refused_with_the_cause() {
        let long = format!("https://a.example/{}", "x".repeat(5_000));
        for (url, cause) in [
            ("javascript:alert(1)//https://a.example/", "http:// or https://"),
            ("#{url}", "http:// or https://"),
            ("https://#{host}/", "in its host"),
            ("https://a.example#{rest}", "in its host"),
            ("https:///#{host}", "in its host"),
            ("https://\\/#{host}", "in its host"),
            ("https://me:hunter2@a.example/", "no password"),
            ("https://a.example/#{pod", "placeholders such as"),
            ("https://a.example/#{startTime | add 1}", "without functions"),
            (&long, "4KiB"),
        ] {
            let error = check(json!([{"key": "pod", "url": url}])).unwrap_err();
            assert!(error.contains("querier.link_patterns") && error.contains(cause), "{error}");
            assert!(error.len() < 400 && !error.contains("hunter2"), "{error}");
        }
        assert!(check(json!([{"url": "https://a.example/"}])).unwrap_err().contains("a key"));
        let many = vec![json!({"key": "pod", "url": "https://a.example/"}); 101];
        assert!(check(many.into()).unwrap_err().contains("at most 100"));
    }
}
