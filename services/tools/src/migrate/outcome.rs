//! The outcome of converting the keys of Tempo's configuration.

use serde_json::Value;

/// What a key was converted to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum KeyOutcome {
    /// It became this setting.
    Set { key: String, note: String },
    /// It was skipped, for this reason.
    Skipped(String),
    /// It is not a key of Tempo that is known here.
    Unknown,
}

/// The settings for one topic, and what became of the keys that they were made from.
#[derive(Default)]
pub(super) struct MigratedSection {
    pub(super) settings: Vec<(String, Value)>,
    pub(super) outcomes: Vec<(String, KeyOutcome)>,
    /// Explains a setting that was not made from a key.
    pub(super) note: Option<String>,
}
