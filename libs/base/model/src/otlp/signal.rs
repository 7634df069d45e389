//! The signals of OTLP that are stored.

/// What an OTLP request has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Signal {
    #[default]
    Traces,
    Logs,
}

impl Signal {
    /// The path of its requests in OTLP/HTTP.
    pub const fn path(self) -> &'static str {
        match self {
            Signal::Traces => "/v1/traces",
            Signal::Logs => "/v1/logs",
        }
    }

    /// The noun for `count` of its items.
    pub const fn noun(self, count: u64) -> &'static str {
        match (self, count) {
            (Signal::Traces, 1) => "span",
            (Signal::Traces, _) => "spans",
            (Signal::Logs, 1) => "log record",
            (Signal::Logs, _) => "log records",
        }
    }
}
