//! The attributes that a failure rule adds to the spans that it matches.

/// The attribute with the name of the failure rule that has set the status of a span. Such a span has
/// failed or succeeded, and is no rejection.
pub const FAILURE_RULE: &str = "clew.failure_rule";

/// The attribute with the status that such a span had: `unset`, `ok` or `error`.
pub const SENT_STATUS: &str = "clew.sent_status";
