//! Service level objectives over [rollups](clew_rollup): what users of a service may count on, how
//! much of the error budget is left, and how fast it burns.
//!
//! - [`read_files`]: SLOs from documents, in Clew's own form or as OpenSLO.
//! - [`SloHistory`]: good and all requests of one SLO over time, from rollups.
//! - [`RecordedHistory`]: the same from spans, for SLOs that rollups cannot answer. It is stored.
//! - [`BudgetState`]: what that means.

mod burn;
mod definition;
mod document;
mod error;
mod files;
mod history;
mod openslo;
mod record;
mod selection;
mod target;

pub use self::burn::{
    AlertSeverities, BudgetState, BurnRateRule, BurnWindow, PAGE, TICKET, WINDOWS,
};
pub use self::definition::Slo;
pub use self::document::read_one;
pub use self::error::SloError;
#[cfg(test)]
use self::files::read;
pub use self::files::{SloFile, SloFileDiagnostic, read_files};
pub use self::history::{MINUTES_MAX, MinuteRange, RequestCounts, RollupBySeries, SloHistory};
pub use self::record::RecordedHistory;
pub use self::selection::RequestFilter;
