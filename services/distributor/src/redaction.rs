//! The rules that remove secrets: those in the settings, and those in a file that can change while
//! the process runs.

use std::sync::Arc;

use clew_node::followed::Followed;
use clew_node::yaml::{self, Content};
use clew_node::{Clock, Metrics, Stop};
use clew_redaction::RuleSet;

use crate::config::{BuildError, RedactionConfig};

/// The rules in effect.
pub(crate) enum Redaction {
    Fixed(Arc<RuleSet>),
    File(Followed<RuleSet>),
}

impl Redaction {
    /// # Errors
    /// [`BuildError`] naming the first rule that is wrong, or why the file cannot be read.
    pub(crate) fn new(
        config: &RedactionConfig,
        metrics: &Metrics,
    ) -> Result<Redaction, BuildError> {
        let fixed = config.rules()?;
        if config.file.is_empty() {
            return Ok(Redaction::Fixed(Arc::new(fixed)));
        }
        let failed = metrics.gauge(
            "clew_distributor_redaction_file_failed",
            "Whether the changed file of redaction rules cannot be used, so that the old ones still count.",
        );
        let settings = config.clone();
        let parse = move |text: &str| {
            let mut rules = settings.rules.clone();
            rules.extend(rules_in(text)?);
            let all = RuleSet::parse(&rules, settings.hash_key.reveal());
            all.map_err(|error| error.to_string())
        };
        let file = Followed::open("distributor.redaction.file", &config.file, failed, parse);
        Ok(Redaction::File(file.map_err(|error| BuildError::File(error.to_string()))?))
    }

    pub(crate) fn current(&self) -> Arc<RuleSet> {
        match self {
            Redaction::Fixed(rules) => Arc::clone(rules),
            Redaction::File(file) => file.current(),
        }
    }

    /// Uses changed rules until `stop`.
    pub(crate) async fn keep_current(&self, clock: &Clock, stop: &Stop) {
        if let Redaction::File(file) = self {
            file.follow(clock, stop).await;
        }
    }
}

/// The texts in a YAML list.
fn rules_in(text: &str) -> Result<Vec<String>, String> {
    let items = match yaml::read(text.as_bytes()).map_err(|error| error.to_string())?.root.content {
        Content::List(items) => items,
        Content::Null => Vec::new(),
        _ => return Err("not a list of rules, such as `- mask tokens`".to_owned()),
    };
    let rules = items.into_iter().map(|item| match item.content {
        Content::Text(rule) => Ok(rule),
        _ => Err(format!("line {}: not a rule: put it in quotes", item.line)),
    });
    rules.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_are_a_list_of_texts() {
        let rules = rules_in("# ours\n- mask tokens\n- 'drop a: b'\n").unwrap();
        assert_eq!(rules, ["mask tokens", "drop a: b"]);
        assert_eq!(rules_in("# none\n"), Ok(Vec::new()));
        for (wrong, word) in [
            ("mask tokens", "not a list"),
            ("- mask tokens\n- drop a: b", "line 2"),
            ("- [", "line"),
        ] {
            let error = rules_in(wrong).unwrap_err();
            assert!(error.contains(word), "{error}");
        }
    }
}
