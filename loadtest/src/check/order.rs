//! What is expected of the choice and order of search results.

use clap::ValueEnum;

/// Which traces a search returns, and how they are ordered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum SearchOrder {
    /// Exactly the newest by start time, with ties ordered by ID. Filters see whole traces, and
    /// trace summaries are exact.
    Newest,
    /// Any matching traces in any order, without comparing summaries. For servers that stop at the
    /// first matches, and evaluate only the part of a trace that is in one block.
    Any,
}
