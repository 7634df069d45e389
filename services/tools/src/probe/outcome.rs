//! The outcomes of checks, which are the values of the metric label `outcome`.

/// The result of a check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum CheckOutcome {
    Ok,
    Missing,
    Wrong(String),
    Partial(String),
    Error(String),
    Skipped(String),
}

impl CheckOutcome {
    pub(super) const fn as_str(&self) -> &'static str {
        match self {
            CheckOutcome::Ok => "ok",
            CheckOutcome::Missing => "missing",
            CheckOutcome::Wrong(_) => "wrong",
            CheckOutcome::Partial(_) => "partial",
            CheckOutcome::Error(_) => "error",
            CheckOutcome::Skipped(_) => "skipped",
        }
    }

    pub(super) fn detail(&self) -> &str {
        match self {
            CheckOutcome::Ok | CheckOutcome::Missing => "",
            CheckOutcome::Wrong(detail)
            | CheckOutcome::Partial(detail)
            | CheckOutcome::Error(detail)
            | CheckOutcome::Skipped(detail) => detail,
        }
    }

    pub(super) const fn is_good(&self) -> bool {
        matches!(self, CheckOutcome::Ok | CheckOutcome::Skipped(_))
    }
}
