//! Finds settings that are accepted, but will not do what was meant. They are no errors, because
//! earlier releases started with them.

use clew_api::status::{LinkOrigin, LinkPattern};
use clew_model::UnixNanos;
use clew_ruler::IncidentsConfig;

use super::QuerierConfig;

const FRAME_PLACEHOLDERS: [&str; 3] = ["frame.path", "frame.file", "frame.line"];

/// The placeholders of Jaeger that have no value here.
const JAEGER_PLACEHOLDERS: [&str; 4] =
    ["trace.traceName", "trace.startTime", "trace.endTime", "trace.duration"];

impl QuerierConfig {
    /// Warnings that do not depend on the machine.
    pub fn warnings(&self, now: UnixNanos) -> Vec<String> {
        let links =
            self.link_patterns.iter().zip(1..).filter_map(|(pattern, number): (_, usize)| {
                let problem = find_unusable_placeholder(pattern)?;
                Some(format!(
                    "querier.link_patterns: pattern {number} gives no link, because {problem}"
                ))
            });
        let mutes = self.incidents.mute_warnings(None);
        links.chain(mutes).chain(mute_mistakes(&self.incidents, now)).collect()
    }
}

fn find_unusable_placeholder(pattern: &LinkPattern) -> Option<String> {
    let starts = [&pattern.url, &pattern.text].into_iter().flat_map(|of| of.split("#{").skip(1));
    let mut names = starts.filter_map(|rest| Some(rest.split_once('}')?.0.trim()));
    names.find_map(|name| {
        if JAEGER_PLACEHOLDERS.contains(&name) {
            return Some(format!("#{{{name}}} has no value: use #{{from}} and #{{to}} for times"));
        }
        let is_misplaced =
            FRAME_PLACEHOLDERS.contains(&name) && !matches!(pattern.origin, LinkOrigin::Frame);
        is_misplaced.then(|| format!("#{{{name}}} needs type: frame"))
    })
}

fn mute_mistakes(config: &IncidentsConfig, now: UnixNanos) -> Vec<String> {
    let mut warnings = Vec::new();
    for (position, mute) in config.mutes.iter().enumerate() {
        let prefix = format!("querier.incidents.mutes: rule {}", position + 1);
        // These are compared exactly. The other fields ignore surrounding spaces.
        for (field, value) in [("tenant", &mute.tenant), ("operation", &mute.filter.operation)] {
            if value.as_ref().is_some_and(|of| of.trim() != of && !of.trim().is_empty()) {
                warnings.push(format!(
                    "{prefix} has spaces around its {field}, which must match exactly"
                ));
            }
        }
        let rule = mute.to_rule(position).ok().filter(|rule| rule.end > now.as_seconds());
        if rule.is_some_and(|rule| rule.check_end(now).is_err()) {
            warnings.push(format!(
                "{prefix} ends in more than a year, and may hide an outage when nobody remembers it"
            ));
        }
    }
    warnings
}

#[cfg(test)]
mod tests {
    use clew_config::load;

    use super::*;

    /// 2030-01-01
    const NOW: UnixNanos = UnixNanos(1_893_456_000_000_000_000);

    fn warnings_of(setting: &str) -> Vec<String> {
        let config: QuerierConfig = load(None, Vec::new(), &[setting.to_owned()]).unwrap().config;
        config.validate().unwrap();
        config.warnings(NOW)
    }

    #[test]
    fn a_placeholder_that_never_has_a_value_is_warned_of() {
        let warnings = |path| {
            warnings_of(&format!("link_patterns=[{{key: a, url: 'https://a.example/{path}'}}]"))
        };
        assert_eq!(warnings("#{a}/#{trace.traceID}/#{trace.origin}"), [""; 0]);
        assert!(warnings("#{a}/#{trace.startTime}")[0].contains("#{trace.startTime} has no value"));
        assert!(warnings("#{frame.line}")[0].contains("#{frame.line} needs type: frame"));
    }

    #[test]
    fn a_mute_with_stray_spaces_or_a_distant_end_is_warned_of() {
        let warnings = |filter, year| {
            let end = format!("'{year}-01-01T00:00:00Z'");
            warnings_of(&format!(
                "incidents.mutes=[{{filter: {{{filter}}}, author: a, end: {end}}}]"
            ))
        };
        assert_eq!(warnings("service: ' cart '", 2031), [""; 0]);
        assert_eq!(warnings("service: cart", 2029), [""; 0]);
        assert!(warnings("service: cart", 2040)[0].contains("rule 1 ends in more than a year"));
        assert!(warnings("operation: 'GET / '", 2031)[0].contains("spaces around its operation"));
    }

    #[test]
    fn a_file_of_a_receiver_that_cannot_be_read_is_warned_of() {
        let setting =
            "incidents.receivers=[{name: team, slack_url_file: /no/such/file}]".to_owned();
        let config: QuerierConfig = load(None, Vec::new(), &[setting]).unwrap().config;
        let warnings = config.incidents.file_warnings();
        assert!(
            warnings[0].contains("team") && warnings[0].contains("/no/such/file"),
            "{warnings:?}"
        );
    }
}
