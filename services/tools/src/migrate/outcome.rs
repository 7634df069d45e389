//! The outcome of converting one key of Tempo's configuration.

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
