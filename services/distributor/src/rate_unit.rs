//! The units of rate limits.

/// What a rate limit counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RateUnit {
    Bytes,
    Spans,
    LogBytes,
}

impl std::fmt::Display for RateUnit {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            RateUnit::Bytes => "bytes",
            RateUnit::Spans => "spans",
            RateUnit::LogBytes => "log bytes",
        })
    }
}
