//! Service level objectives over [rollups](clew_rollup): what users of a service may count on, how
//! much of the error budget is left, and how fast it burns.
//!
//! - [`read_files`]: SLOs from documents, in Clew's own form or as OpenSLO.
//! - [`History`]: good and all requests of one SLO over time, from rollups.
//! - [`Record`]: the same from spans, for SLOs that rollups cannot answer. It is stored.
//! - [`State`]: what that means.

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

pub use self::burn::{Burning, PAGE, Rule, State, TICKET, WINDOWS, Window};
pub use self::definition::Slo;
pub use self::document::read_one;
pub use self::error::Error;
#[cfg(test)]
use self::files::read;
pub use self::files::{Diagnostic, SloFile, read_files};
pub use self::history::{BySeries, History, MINUTES_MAX, Outcome, Part};
pub use self::record::Record;
pub use self::selection::Selection;
