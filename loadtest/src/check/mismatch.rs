//! Collects the differences between responses and the expected results.

use std::collections::BTreeMap;
use std::fmt;

use http::StatusCode;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// How many mismatches per subject are kept in full. All are counted.
const KEPT_MAX: usize = 5;

/// A wrong response.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Mismatch {
    /// The query class.
    pub subject: String,
    /// The query or its URL.
    pub asked: String,
    /// How the response differs from the expected one.
    pub details: Vec<String>,
}

/// Wrong responses, counted by subject. The first few of each subject are kept in full.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Mismatches {
    pub counts: BTreeMap<String, u64>,
    /// The first ones of each subject.
    pub kept: Vec<Mismatch>,
}

impl Mismatches {
    /// Records a mismatch unless `details` is empty. Returns true if it is empty.
    pub fn record(&mut self, subject: &str, asked: &str, details: Vec<String>) -> bool {
        if details.is_empty() {
            return true;
        }
        let count = self.counts.entry(subject.to_owned()).or_default();
        *count += 1;
        if *count <= KEPT_MAX as u64 {
            let (subject, asked) = (subject.to_owned(), asked.to_owned());
            self.kept.push(Mismatch { subject, asked, details });
        }
        false
    }

    pub fn total(&self) -> u64 {
        self.counts.values().sum()
    }

    pub fn append(&mut self, other: Mismatches) {
        for (subject, count) in other.counts {
            *self.counts.entry(subject).or_default() += count;
        }
        self.kept.extend(other.kept);
    }

    pub(crate) fn put_list(&self, f: &mut fmt::Formatter<'_>, verdict: &str) -> fmt::Result {
        for (subject, count) in &self.counts {
            writeln!(f, "{verdict}: {count} responses to {subject}")?;
            for mismatch in self.kept.iter().filter(|mismatch| mismatch.subject == *subject) {
                writeln!(f, "  {}", mismatch.asked)?;
                mismatch.details.iter().try_for_each(|detail| writeln!(f, "    {detail}"))?;
            }
        }
        Ok(())
    }
}

impl fmt::Display for Mismatches {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.total() {
            0 => writeln!(f, "every response was right"),
            _ => self.put_list(f, "WRONG"),
        }
    }
}

/// A list of differences that keeps the first few and counts the rest.
#[derive(Default)]
pub(crate) struct ResponseDifferences {
    shown: Vec<String>,
    more: u64,
}

impl ResponseDifferences {
    const SHOWN_MAX: usize = 6;

    pub(crate) fn add(&mut self, difference: String) {
        if self.shown.len() < Self::SHOWN_MAX {
            self.shown.push(difference);
        } else {
            self.more += 1;
        }
    }

    pub(crate) fn into_lines(mut self) -> Vec<String> {
        if self.more > 0 {
            self.shown.push(format!("and {} more", self.more));
        }
        self.shown
    }
}

/// Parses a JSON response. The error is a message for the report.
pub(crate) fn parse_json<T: DeserializeOwned>(
    status: StatusCode,
    body: &[u8],
) -> Result<T, String> {
    require_ok(status, body)?;
    // Serde would also accept an array for a struct.
    if !body.trim_ascii_start().starts_with(b"{") {
        return Err(format!("the response is not a JSON object: {}", excerpt(body)));
    }
    serde_json::from_slice(body)
        .map_err(|error| format!("cannot read the response: {error}: {}", excerpt(body)))
}

pub(super) fn require_ok(status: StatusCode, body: &[u8]) -> Result<(), String> {
    if status == StatusCode::OK { Ok(()) } else { Err(format!("HTTP {status}: {}", excerpt(body))) }
}

/// The start of a body, for messages.
fn excerpt(body: &[u8]) -> String {
    String::from_utf8_lossy(&body[..body.len().min(200)]).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn findings_are_counted_and_the_first_kept() {
        let mut findings = Mismatches::default();
        assert!(findings.record("search", "a", Vec::new()));
        for _ in 0..20 {
            assert!(!findings.record("search", "a", vec!["wrong".to_owned()]));
        }
        assert!(!findings.record("by id", "b", vec!["wrong".to_owned()]));
        assert_eq!((findings.total(), findings.kept.len()), (21, KEPT_MAX + 1));
    }
}
