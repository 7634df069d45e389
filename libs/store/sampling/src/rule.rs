//! One rule, as people write it: `keep 10% after 6h when { resource.service.name = "shop" }`.

use std::time::Duration;

use clew_model::TenantId;
use clew_model::time::parse_duration;
use clew_traceql::ast::QueryBody;
use clew_traceql::{Query, parse};

use crate::keep_ratio::KeepRatio;

/// The query for the traces with a failed span.
pub(crate) const FAILED_TRACES: &str = "{ status = error }";

/// Why sampling rules are invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SamplingRuleError {
    /// A text that is not a rule.
    #[error("invalid rule {rule:?}: {reason}")]
    Invalid {
        rule: String,
        /// What is wrong, and what to write instead.
        reason: String,
    },
    /// A rule that is shadowed by an earlier one.
    #[error(
        "the rule {rule:?} never applies, because {earlier:?} comes first: move it up, or remove it"
    )]
    Hidden {
        rule: String,
        /// The rule that shadows it.
        earlier: String,
    },
    /// A rule that removes traces before all of their parts can have arrived.
    #[error(
        "the rule {rule:?} removes traces too early: wait at least {least}, which is twice \
         trace_horizon, so that all parts of a trace have arrived"
    )]
    Early {
        rule: String,
        /// The minimum age.
        least: String,
    },
    /// A `keep some` rule without a budget.
    #[error("the rule {rule:?} needs a budget: set bytes_per_day, or write a share, as in `10%`")]
    NoBudget { rule: String },
    /// More than [`RULES_MAX`](crate::RULES_MAX) rules.
    #[error("there are {count} rules, but at most {limit} are allowed")]
    TooMany { count: usize, limit: usize },
}

/// The fraction of matching traces to keep, from some age on.
#[derive(Debug, Clone, PartialEq)]
pub struct SamplingRule {
    text: String,
    /// The keep ratio; an upper bound if the rule is budgeted.
    pub keep_ratio: KeepRatio,
    /// Whether the budget decides the ratio (`keep some`).
    pub is_budgeted: bool,
    /// The minimum age of the traces.
    pub after: Duration,
    /// `None` for all tenants without rules of their own.
    pub tenant: Option<TenantId>,
    /// Whether the rule does not apply to traces with a failed span (`except errors`).
    pub excepts_errors: bool,
    /// `None` matches all traces.
    pub when: Option<Query>,
}

impl SamplingRule {
    /// Reads `keep SHARE [after AGE] [for TENANT] [except errors] [when QUERY]`.
    ///
    /// # Errors
    /// [`SamplingRuleError::Invalid`] naming what to write instead.
    pub fn parse(text: &str) -> Result<SamplingRule, SamplingRuleError> {
        let text = text.trim();
        parse_rule(text).map_err(|reason| {
            let rule = text.chars().take(200).collect();
            SamplingRuleError::Invalid { rule, reason }
        })
    }

    /// The rule as it was written.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// The same rule as it is set by API: without `for`, and without an `after` that is ignored.
    pub(crate) fn without_tenant(&self) -> SamplingRule {
        let (head, query) = split_query(&self.text);
        let mut words = Vec::from_iter(head.split_whitespace());
        if self.after.is_zero() {
            words.truncate(2);
            words.extend(self.excepts_errors.then_some("except errors"));
        } else if let Some(at) = words.iter().position(|word| *word == "for") {
            words.drain(at..words.len().min(at + 2));
        }
        words.extend(query.into_iter().flat_map(|query| ["when", query]));
        SamplingRule { text: words.join(" "), tenant: None, ..self.clone() }
    }

    /// Whether the rule can drop traces.
    pub fn removes(&self) -> bool {
        self.keep_ratio < KeepRatio::ALL || self.is_budgeted
    }

    /// Whether the rule surely matches every trace that `other` matches, ages and tenants aside.
    pub(crate) fn covers(&self, other: &SamplingRule) -> bool {
        (self.when.is_none() || self.when == other.when)
            && (!self.excepts_errors || other.excepts_errors)
    }
}

/// The text before the word `when`, and the query after it.
fn split_query(text: &str) -> (&str, Option<&str>) {
    let split = text.match_indices("when").find_map(|(at, word)| {
        let (head, query) = (&text[..at], &text[at + word.len()..]);
        let is_word = head.ends_with(char::is_whitespace)
            && query.starts_with(|c: char| c.is_whitespace() || c == '{');
        is_word.then(|| (head, Some(query.trim())))
    });
    split.unwrap_or((text, None))
}

fn parse_rule(text: &str) -> Result<SamplingRule, String> {
    let (head, query) = split_query(text);
    let mut words = head.split_whitespace().peekable();
    let (keep_ratio, is_budgeted) = match (words.next(), words.next()) {
        (Some("keep"), Some("some")) => (KeepRatio::ALL, true),
        (Some("keep"), Some(keep_ratio)) => (parse_keep_ratio(keep_ratio)?, false),
        _ => return Err("begin with `keep all`, `keep none` or a share, as in `keep 10%`".into()),
    };
    let (mut after, mut tenant, mut excepts_errors) = (None, None, false);
    while let Some(word) = words.next() {
        let value = words.next().ok_or_else(|| format!("something is missing after `{word}`"))?;
        match word {
            "after" if after.is_none() => {
                // An age can have several words, as in `1 day 12 hours`.
                let mut age = value.to_owned();
                while let Some(more) = words.next_if(|word| {
                    let is_unit = age.ends_with(|c: char| c.is_ascii_digit())
                        && !["for", "except"].contains(word);
                    is_unit || word.starts_with(|c: char| c.is_ascii_digit())
                }) {
                    age.extend([" ", more]);
                }
                after = Some(parse_age(&age)?);
            }
            "for" if tenant.is_none() => {
                tenant = Some(TenantId::parse(value).map_err(|error| error.to_string())?);
            }
            "except" if value == "errors" => excepts_errors = true,
            "except" => return Err("only `errors` can follow `except`".into()),
            "after" | "for" => return Err(format!("`{word}` is given twice")),
            _ => {
                return Err(format!(
                    "unexpected `{word}`: use `after`, `for`, `except errors` or `when`"
                ));
            }
        }
    }
    if (keep_ratio < KeepRatio::ALL || is_budgeted) && after.is_none() {
        return Err("add the age at which traces are removed, such as `after 6h`".into());
    }
    let when = query.map(parse_query).transpose()?;
    let (text, after) = (text.to_owned(), after.unwrap_or_default());
    Ok(SamplingRule { text, keep_ratio, is_budgeted, after, tenant, excepts_errors, when })
}

fn parse_keep_ratio(text: &str) -> Result<KeepRatio, String> {
    let percent = || text.strip_suffix('%')?.parse().ok();
    match text {
        "all" => Ok(KeepRatio::ALL),
        "none" => Ok(KeepRatio::NONE),
        _ => percent().and_then(KeepRatio::percent).ok_or_else(|| {
            format!(
                "invalid share `{text}`: use `all`, `none`, `some`, or up to 100%, as in `0.5%`"
            )
        }),
    }
}

fn parse_query(text: &str) -> Result<Query, String> {
    let query = parse(text).map_err(|error| error.to_string())?;
    match query.body {
        QueryBody::Search(_) => Ok(query),
        QueryBody::Metrics(_) => {
            Err("the query makes time series: use one that finds traces".into())
        }
    }
}

/// An age in whole seconds, such as `90m`, `1d12h` or `30 days`.
fn parse_age(text: &str) -> Result<Duration, String> {
    let is_valid =
        |age: &Duration| (1..=AGE_MAX).contains(&age.as_secs()) && age.subsec_nanos() == 0;
    let age = parse_duration(text).ok().filter(is_valid);
    age.ok_or_else(|| format!("invalid age `{text}`: use a form like `90m`, `6h` or `3d`"))
}

/// Formats an age in the syntax of [`SamplingRule::parse`].
pub fn format_age(age: Duration) -> String {
    match age.as_secs() {
        seconds if seconds % 3_600 == 0 => format!("{}h", seconds / 3_600),
        seconds if seconds % 60 == 0 => format!("{}m", seconds / 60),
        seconds => format!("{seconds}s"),
    }
}

/// The highest age in seconds: a hundred years.
const AGE_MAX: u64 = 100 * 365 * 86_400;

impl std::fmt::Display for SamplingRule {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_ratio_age_tenant_and_query() {
        let rule =
            SamplingRule::parse(" keep 10% after 1d12h for shop when { name = \"a when b\" } ")
                .unwrap();
        assert_eq!(rule.keep_ratio, KeepRatio::percent(10.0).unwrap());
        assert_eq!(rule.after, Duration::from_secs(36 * 3_600));
        assert_eq!(rule.tenant, Some(TenantId::parse("shop").unwrap()));
        assert_eq!(rule.when, Some(parse("{ name = \"a when b\" }").unwrap()));
        assert_eq!(SamplingRule::parse(rule.text()), Ok(rule));
        let rule = SamplingRule::parse("keep some after 90m").unwrap();
        assert!(rule.is_budgeted && rule.removes());
        assert_eq!(format_age(rule.after), "90m");
        let rule = SamplingRule::parse("keep all when {status=error}").unwrap();
        assert_eq!(
            (rule.keep_ratio, rule.after, rule.removes()),
            (KeepRatio::ALL, Duration::ZERO, false)
        );
    }

    #[test]
    fn ages_are_written_like_all_durations() {
        for (age, hours) in [("2.5d", 60), ("30 days", 720), ("1 day 12 hours", 36), ("1d 1h", 25)]
        {
            let rule = SamplingRule::parse(&format!("keep none after {age} for shop")).unwrap();
            assert_eq!(rule.after, Duration::from_secs(hours * 3_600), "{age}");
            assert_eq!(rule.tenant, Some(TenantId::parse("shop").unwrap()));
        }
    }

    #[test]
    fn errors_suggest_a_fix() {
        for (text, expected) in [
            ("", "begin with `keep all`"),
            ("drop 10%", "begin with `keep all`"),
            ("keep 10", "invalid share `10`"),
            ("keep 0% after 1h", "invalid share `0%`"),
            ("keep 101% after 1h", "invalid share `101%`"),
            ("keep 10%", "such as `after 6h`"),
            ("keep none", "such as `after 6h`"),
            ("keep some", "such as `after 6h`"),
            ("keep 10% after", "something is missing after `after`"),
            ("keep 10% after 6", "invalid age `6`"),
            ("keep 10% after 6h7", "invalid age `6h7`"),
            ("keep 10% after 0h", "invalid age `0h`"),
            ("keep 10% after h", "invalid age `h`"),
            ("keep 10% after 99999999999999999999d", "invalid age"),
            ("keep 10% after 1h after 2h", "`after` is given twice"),
            ("keep 10% after 1h for a/b", "unsupported character '/'"),
            ("keep 10% after 1h if {}", "unexpected `if`"),
            ("keep all when { name = }", "parse error at line 1, col 10"),
            ("keep all when {} | rate()", "use one that finds traces"),
        ] {
            let error = SamplingRule::parse(text).unwrap_err().to_string();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }
}
