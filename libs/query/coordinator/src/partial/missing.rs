//! Tracks what is missing from a response: the sources that could not be read, and why.

use std::collections::{BTreeMap, BTreeSet};

use clew_bucket::bucket_failure_cause;
use clew_model::ErrorKind;
use clew_runtime::ServiceError;

/// Number of sources that a message names. The others are only counted.
const NAMED_MAX: usize = 8;

/// Maximum length of the reason for one source, in characters.
const REASON_CHARS_MAX: usize = 200;

/// The reason if retention has removed spans.
pub const EXPIRED: &str = "expired";

/// The reason if sampling has removed spans that a response needs.
pub const THINNED: &str = "thinned";

/// The reason if weights stand for the spans that sampling has removed.
pub const ESTIMATED: &str = "estimated";

/// The reasons that a retry does not change.
const LASTING_REASONS: [&str; 11] = [
    "unindexed",
    "quarantined",
    "gap",
    "overflow",
    "cut",
    "list",
    "series",
    "filtered",
    EXPIRED,
    THINNED,
    ESTIMATED,
];

/// The reasons that are no failures: a list has reached its length, the client has asked for a
/// part, or a limit, retention or sampling has removed data as it is configured to.
const INTENDED_REASONS: [&str; 8] =
    ["unindexed", "cut", "list", "series", "filtered", EXPIRED, THINNED, ESTIMATED];

/// The missing sources. If there are none, the response is complete.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MissingSources {
    sources: BTreeMap<String, String>,
    reasons: BTreeSet<&'static str>,
    /// The sources that are missing on purpose.
    intended: BTreeSet<String>,
}

impl MissingSources {
    /// Adds a source that could not be read. `reason` is a label value for metrics, and `why` is
    /// for humans.
    pub fn add(&mut self, reason: &'static str, source: String, why: impl Into<String>) {
        let why: String = why.into();
        let cause = bucket_failure_cause(&why).filter(|_| !LASTING_REASONS.contains(&reason));
        let why = cause.unwrap_or(why).chars().take(REASON_CHARS_MAX).collect();
        self.reasons.insert(reason);
        if INTENDED_REASONS.contains(&reason) {
            self.intended.insert(source.clone());
        }
        self.sources.entry(source).or_insert(why);
    }

    pub fn merge(&mut self, other: MissingSources) {
        self.reasons.extend(other.reasons);
        self.intended.extend(other.intended);
        for (source, why) in other.sources {
            self.sources.entry(source).or_insert(why);
        }
    }

    /// The sources with their causes, and the reasons, for the response of a group of shards.
    pub(crate) fn encode(self) -> (BTreeMap<String, String>, Vec<String>) {
        (self.sources, self.reasons.into_iter().map(str::to_owned).collect())
    }

    pub(crate) fn decode(sources: BTreeMap<String, String>, reasons: &[String]) -> MissingSources {
        let known = |reason: &String| {
            let mut all = ["shard", "trace", "trace_too_large"].into_iter().chain(LASTING_REASONS);
            all.find(|known| known == reason)
        };
        MissingSources {
            sources,
            reasons: reasons.iter().map(|reason| known(reason).unwrap_or("block")).collect(),
            intended: BTreeSet::new(),
        }
    }

    pub fn contains(&self, source: &str) -> bool {
        self.sources.contains_key(source)
    }

    /// Whether the response is complete.
    pub fn is_empty(&self) -> bool {
        self.sources.is_empty()
    }

    /// Whether a later query may be able to read more.
    pub fn is_temporary(&self) -> bool {
        self.temporary_reasons().next().is_some()
    }

    pub fn temporary_reasons(&self) -> impl Iterator<Item = &'static str> {
        self.reasons().filter(|reason| !LASTING_REASONS.contains(reason))
    }

    /// The reasons for which something is missing that should be there.
    pub fn failure_reasons(&self) -> impl Iterator<Item = &'static str> {
        self.reasons().filter(|reason| !INTENDED_REASONS.contains(reason))
    }

    /// The label values for metrics.
    pub fn reasons(&self) -> impl Iterator<Item = &'static str> {
        self.reasons.iter().copied()
    }

    /// The message for humans, or `None` if the response is complete.
    pub fn message(&self) -> Option<String> {
        if self.is_empty() {
            return None;
        }
        let named = self.sources.iter().take(NAMED_MAX);
        let mut parts: Vec<String> =
            named.map(|(source, why)| format!("{source}: {why}")).collect();
        if let Some(more) = self.sources.len().checked_sub(NAMED_MAX).filter(|more| *more > 0) {
            parts.push(format!("and {more} more"));
        }
        Some(parts.join("; "))
    }

    /// Like [`MissingSources::message`], for errors and warnings, of which clients may show only
    /// the beginning: each cause comes before its sources, and failures come first.
    pub fn causes(&self) -> Option<String> {
        if self.is_empty() {
            return None;
        }
        let mut sources = Vec::from_iter(&self.sources);
        sources.sort_by_key(|(source, _)| self.intended.contains(source.as_str()));
        let mut groups: Vec<(&str, Vec<&str>)> = Vec::new();
        for (source, why) in sources.into_iter().take(NAMED_MAX) {
            match groups.iter().position(|group| group.0 == why.as_str()) {
                Some(at) => groups[at].1.push(source.as_str()),
                None => groups.push((why.as_str(), vec![source.as_str()])),
            }
        }
        let mut parts: Vec<String> =
            groups.iter().map(|(why, sources)| format!("{why} ({})", sources.join(", "))).collect();
        if self.sources.len() > NAMED_MAX {
            parts.push(format!("and {} more", self.sources.len() - NAMED_MAX));
        }
        Some(parts.join("; "))
    }
}

/// A response, and what is missing from it.
#[derive(Debug, Clone)]
pub struct PartialResult<T> {
    pub value: T,
    pub missing: MissingSources,
}

impl<T> PartialResult<T> {
    /// A response from which nothing is missing.
    pub fn complete(value: T) -> PartialResult<T> {
        PartialResult { value, missing: MissingSources::default() }
    }
}

/// The name of a shard in messages.
pub(crate) fn shard_name(shard: u32) -> String {
    format!("shard {shard}")
}

pub(crate) fn require_complete(missing: &MissingSources) -> Result<(), ServiceError> {
    match missing.causes() {
        None => Ok(()),
        Some(message) => {
            Err(ServiceError::new(ErrorKind::Unavailable, "not_all_readable", message))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sources_are_named_once_and_bounded() {
        let mut missing = MissingSources::default();
        assert_eq!(missing.message(), None);
        missing.add("shard", "shard 2".to_owned(), "no leader");
        missing.add("shard", "shard 2".to_owned(), "again");
        assert_eq!(missing.message().unwrap(), "shard 2: no leader");
        let mut other = MissingSources::default();
        for at in 0..9 {
            other.add("block", format!("block {at}"), "x".repeat(1_000));
        }
        missing.merge(other);
        let message = missing.message().unwrap();
        assert!(message.ends_with("and 2 more") && message.len() < 2_000, "{message}");
        assert_eq!(missing.reasons().collect::<Vec<_>>(), ["block", "shard"]);
    }

    #[test]
    fn causes_begin_with_the_first_failure() {
        let mut missing = MissingSources::default();
        assert_eq!(missing.causes(), None);
        missing.add(EXPIRED, "all of May".to_owned(), "expired");
        assert_eq!(missing.failure_reasons().count(), 0);
        for key in ["a", "b"] {
            let why = format!("cannot read {key}: the object does not exist: {key}");
            missing.add("block", format!("block {key}"), why);
        }
        assert_eq!(
            missing.causes().unwrap(),
            "the object does not exist (block a, block b); expired (all of May)"
        );
    }
}
