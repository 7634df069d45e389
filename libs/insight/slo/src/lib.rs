//! Service level objectives over [rollups](clew_rollup): their definitions, remaining error budgets
//! and burn rates.
//!
//! - [`read_files`]: parses SLOs, in Clew's own format or as OpenSLO.
//! - [`RollupIndicator`]: counts the requests of an SLO in a rollup.
//! - [`SloHistory`]: the request counts of one SLO over time, from rollups.
//! - [`RecordedHistory`]: the same from spans, where rollups cannot decide. It is stored.
//! - [`BudgetState`]: the error budget, burn rates and alerts that follow from a history.

mod absence;
mod burn;
mod counts;
mod definition;
mod document;
mod error;
mod files;
mod history;
mod indicator;
mod openslo;
mod record;
mod selection;
mod target;

pub use self::burn::{
    AlertSeverities, BudgetState, BurnRateRule, BurnWindow, PAGE, TICKET, WINDOWS,
};
pub use self::counts::{RequestCounts, StepCounts};
pub use self::definition::{MINUTES_MAX, Slo};
pub use self::document::{is_openslo, read_one};
pub use self::error::SloError;
#[cfg(test)]
use self::files::read;
pub use self::files::{SloFile, SloFileDiagnostic, read_files};
pub use self::history::{MinuteRange, RollupBySeries, SloHistory};
pub use self::indicator::RollupIndicator;
pub use self::record::{RecordedHistory, StoredSpanCounts};
pub use self::selection::{RequestFilter, required_value};
