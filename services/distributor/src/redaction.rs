//! The rules that remove secrets: those in the settings, and those in a file that can change while
//! the process runs.

use std::sync::Arc;

use clew_config::watched_file::WatchedFile;
use clew_config::yaml::{self, YamlValue};
use clew_model::tenant::check_rule_tenants;
use clew_redaction::{RedactedRequest, RedactionRuleError, RedactionRuleSet, rule_label};
use clew_runtime::{Clock, MetricsRegistry, StopToken};
use parking_lot::Mutex;
use prometheus::IntCounterVec;

use crate::config::{DistributorBuildError, RedactionConfig};

/// The rules in effect, and how often each has matched.
pub(crate) struct RedactionSource {
    rules: RuleSource,
    matches: IntCounterVec,
}

enum RuleSource {
    Fixed(Arc<RedactionRuleSet>),
    File(WatchedFile<RedactionRuleSet>),
}

impl RedactionSource {
    /// # Errors
    /// [`DistributorBuildError`] naming the first rule that is wrong, or why the file cannot be
    /// read.
    pub(crate) fn new(
        config: &RedactionConfig,
        multitenancy_enabled: bool,
        metrics: &MetricsRegistry,
    ) -> Result<RedactionSource, DistributorBuildError> {
        let fixed = parse_rule_set(config, &[])?;
        let matches = metrics.counters(
            "clew_distributor_redaction_matches_total",
            "Values that a redaction rule has matched. A rule that stays at 0 may have a misspelt name.",
            &["rule"],
        );
        if config.file.is_empty() {
            replace_series(&matches, &[], fixed.labels());
            return Ok(RedactionSource { rules: RuleSource::Fixed(Arc::new(fixed)), matches });
        }
        let failed = metrics.gauge(
            "clew_distributor_redaction_file_failed",
            "Whether the changed file of redaction rules cannot be used, so that the old ones still count.",
        );
        let (settings, series) = (config.clone(), matches.clone());
        let (in_effect, labels) = (Mutex::new(Vec::new()), Mutex::new(Vec::new()));
        let parse = move |text: &str| {
            let rules = reload(&settings, multitenancy_enabled, text, &mut in_effect.lock())?;
            let before = std::mem::replace(&mut *labels.lock(), rules.labels().to_vec());
            replace_series(&series, &before, rules.labels());
            Ok::<_, String>(rules)
        };
        let file = WatchedFile::open("distributor.redaction.file", &config.file, failed, parse);
        let file = file.map_err(|error| DistributorBuildError::File(error.to_string()))?;
        Ok(RedactionSource { rules: RuleSource::File(file), matches })
    }

    pub(crate) fn current(&self) -> Arc<RedactionRuleSet> {
        match &self.rules {
            RuleSource::Fixed(rules) => Arc::clone(rules),
            RuleSource::File(file) => file.current(),
        }
    }

    pub(crate) fn record_matches(&self, rules: &RedactionRuleSet, redacted: &RedactedRequest) {
        for (rule, count) in &redacted.matches {
            self.matches.with_label_values(&[&rules.labels()[*rule]]).inc_by(*count);
        }
    }

    /// Reloads the file when it changes, until `stop`.
    pub(crate) async fn watch(&self, clock: &Clock, stop: &StopToken) {
        if let RuleSource::File(file) = &self.rules {
            file.watch(clock, stop).await;
        }
    }
}

/// Creates the series of every rule at once, so that a rule without matches shows as 0.
fn replace_series(matches: &IntCounterVec, before: &[String], now: &[String]) {
    for label in before.iter().filter(|label| !now.contains(label)) {
        // This only fails if the series is gone already.
        let _ = matches.remove_label_values(&[label]);
    }
    now.iter().for_each(|label| matches.with_label_values(&[label]).inc_by(0));
}

/// The rules of the settings, those of the file, and the masks that apply by default.
fn parse_rule_set(
    settings: &RedactionConfig,
    file_rules: &[String],
) -> Result<RedactionRuleSet, RedactionRuleError> {
    let (rules, key) = ([&settings.rules[..], file_rules].concat(), settings.hash_key.reveal());
    match settings.mask_secrets {
        true => RedactionRuleSet::parse_with_secret_masks(&rules, key),
        false => RedactionRuleSet::parse(&rules, key),
    }
}

/// Parses the rules of the settings and of the file's new `text`. `in_effect` holds the file's
/// previous rules, and is updated.
fn reload(
    settings: &RedactionConfig,
    multitenancy_enabled: bool,
    text: &str,
    in_effect: &mut Vec<String>,
) -> Result<RedactionRuleSet, String> {
    let rules = match parse_rules(text)? {
        Some(rules) => rules,
        // A file looks like this while it is rewritten, or after its disk has run full.
        None if !in_effect.is_empty() => {
            return Err("the file is empty: write `[]` to remove all of its rules".to_owned());
        }
        None => {
            tracing::warn!(path = settings.file, "the file of redaction rules is empty");
            Vec::new()
        }
    };
    let all = parse_rule_set(settings, &rules).map_err(|error| error.to_string())?;
    check_rule_tenants(all.tenants(), multitenancy_enabled).map_err(|error| error.to_string())?;
    // A file that was cut between two rules is valid, so only the log can show what happened.
    let removed = removed_rules(in_effect, &rules);
    if !removed.is_empty() {
        tracing::warn!(
            path = settings.file,
            ?removed,
            "redaction rules were removed from the file"
        );
    }
    *in_effect = rules;
    Ok(all)
}

/// The labels of the rules that are gone.
fn removed_rules(before: &[String], now: &[String]) -> Vec<String> {
    before.iter().filter(|rule| !now.contains(rule)).map(|rule| rule_label(rule)).collect()
}

/// The texts in a YAML list, or `None` if there are only blanks and comments.
fn parse_rules(text: &str) -> Result<Option<Vec<String>>, String> {
    let items = match yaml::read(text).map_err(|error| error.to_string())?.root.content {
        YamlValue::List(items) => items,
        YamlValue::Null => return Ok(None),
        _ => return Err("not a list of rules, such as `- drop user.email`".to_owned()),
    };
    let rules = items.into_iter().map(|item| match item.content {
        YamlValue::Text(rule) => Ok(rule),
        _ => Err(format!("line {}: not a rule: put it in quotes", item.line)),
    });
    rules.collect::<Result<_, _>>().map(Some)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removed_rules_are_named_without_their_expressions() {
        let before =
            ["mask tokens", "drop a/b", "mask /jo@example.org/", "drop c"].map(String::from);
        assert_eq!(removed_rules(&before, &before[..1]), ["drop a/b", "mask /…/", "drop c"]);
    }

    #[test]
    fn rules_are_a_list_of_texts() {
        let rules = parse_rules("# ours\n- mask tokens\n- 'drop a: b'\n").unwrap().unwrap();
        assert_eq!(rules, ["mask tokens", "drop a: b"]);
        assert_eq!(parse_rules("# none\n"), Ok(None));
        assert_eq!(parse_rules("[]"), Ok(Some(Vec::new())));
        for (wrong, word) in [
            ("mask tokens", "not a list"),
            ("- mask tokens\n- drop a: b", "line 2"),
            ("- [", "line"),
        ] {
            let error = parse_rules(wrong).unwrap_err();
            assert!(error.contains(word), "{error}");
        }
    }
}
