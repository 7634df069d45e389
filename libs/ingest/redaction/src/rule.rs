//! Parses one rule, such as `drop http.request.header.authorization`.

use std::sync::Arc;

use clew_model::TenantId;

use crate::mask::Mask;
use crate::name_pattern::NamePattern;

/// Maximum number of rules.
pub const RULES_MAX: usize = 1_000;

/// Minimum length of the hash key, in bytes.
pub const KEY_BYTES_MIN: usize = 16;

/// Why rules are rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RedactionRuleError {
    /// A rule that cannot be parsed.
    #[error("invalid rule {rule:?}: {reason}")]
    Invalid {
        /// The text of the rule.
        rule: String,
        /// What is wrong, and what to write instead.
        reason: String,
    },
    /// More than [`RULES_MAX`] rules.
    #[error("there are {0} rules, but at most {RULES_MAX} are allowed")]
    TooMany(usize),
    /// The hash key is missing or too short. Unkeyed hashes can be reversed by guessing values.
    #[error(
        "rules with `hash` need a key of at least {KEY_BYTES_MIN} characters: set hash_key to the same \
         random text on every distributor"
    )]
    Key,
}

/// What happens to an attribute whose name matches, from the strictest action on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RedactionAction {
    Drop,
    Hash,
    /// Truncates strings to this many characters.
    Cut(usize),
}

/// The action of a rule that applies to a value. Strictest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RuleMatch {
    pub(crate) action: RedactionAction,
    /// The position of the rule among those of all tenants.
    pub(crate) rule: usize,
}

/// What a rule does.
#[derive(Debug)]
pub(crate) enum RuleEffect {
    /// Applies an action to attributes whose names match one of the patterns.
    Attribute(Vec<NamePattern>, RedactionAction),
    /// Masks substrings.
    Mask(Arc<Mask>),
}

/// A parsed redaction rule.
#[derive(Debug)]
pub(crate) struct RedactionRule {
    /// The tenant that it applies to, or `None` for all.
    pub(crate) tenant: Option<TenantId>,
    pub(crate) effect: RuleEffect,
}

impl RedactionRule {
    /// Parses `drop NAME`, `hash NAME`, `cut NAME to LENGTH` or `mask SECRETS`, optionally followed
    /// by `for TENANT`.
    pub(crate) fn parse(text: &str) -> Result<RedactionRule, RedactionRuleError> {
        let text = text.trim();
        parse_rule(text).map_err(|reason| {
            let rule = text.chars().take(200).collect();
            RedactionRuleError::Invalid { rule, reason }
        })
    }
}

fn parse_rule(text: &str) -> Result<RedactionRule, String> {
    let (verb, rest) = split_word(text);
    let (effect, rest) = match verb {
        "mask" => {
            let (mask, rest) = Mask::parse_prefix(rest)?;
            (RuleEffect::Mask(mask), rest)
        }
        "drop" | "hash" => {
            let (patterns, rest) = NamePattern::parse_prefix(rest)?;
            let action = if verb == "drop" { RedactionAction::Drop } else { RedactionAction::Hash };
            (RuleEffect::Attribute(patterns, action), rest)
        }
        "cut" => {
            let (patterns, rest) = NamePattern::parse_prefix(rest)?;
            let (length, rest) = match split_word(rest) {
                ("to", rest) => split_word(rest),
                _ => ("", rest),
            };
            let length = length.parse().ok().filter(|length| *length > 0);
            let length = length
                .ok_or("say how many characters to keep, as in `cut db.query.text to 500`")?;
            (RuleEffect::Attribute(patterns, RedactionAction::Cut(length)), rest)
        }
        _ => return Err("begin with `drop`, `hash`, `cut` or `mask`".to_owned()),
    };
    let tenant = match split_word(rest) {
        ("", _) => None,
        ("for", "") => return Err("name a tenant after `for`".to_owned()),
        ("for", rest) => match split_word(rest) {
            (tenant, "") => Some(TenantId::parse(tenant).map_err(|error| error.to_string())?),
            (_, more) => return Err(format!("unexpected `{more}` at the end")),
        },
        (more, _) => return Err(format!("unexpected `{more}`: only `for TENANT` can follow")),
    };
    Ok(RedactionRule { tenant, effect })
}

/// A rule for logs and metrics: without its regular expression, which may spell out a secret.
pub fn rule_label(text: &str) -> String {
    let text = text.trim();
    match text.split_once('/').zip(text.rsplit_once('/')) {
        Some(((verb, _), (_, rest))) if verb.trim() == "mask" => format!("mask /…/{rest}"),
        _ => text.to_owned(),
    }
}

/// The first word and what follows it.
fn split_word(text: &str) -> (&str, &str) {
    let text = text.trim_start();
    let (word, rest) = text.split_once(char::is_whitespace).unwrap_or((text, ""));
    (word, rest.trim())
}
