//! PromQL over [rollups](clew_rollup): enough for Grafana's service map, its table, and panels with
//! rates, errors and durations.
//!
//! - [`Plan::new`] parses a query. If something is not supported, the error names it.
//! - A [`Reading`] lists the rollups that it [needs](Reading::wanted). It takes them one by one,
//!   and keeps only the values that the steps of the query need.
//! - [`Reading::finish`] evaluates the query.
//! - An [`Objective`] adds the series of an SLO.
//!
//! Counters are not sampled here. Their value is the sum of what happened in each minute, spread
//! evenly over it. So `rate` and `increase` are exact for whole minutes, and nothing is
//! extrapolated.

mod aggregate;
mod binary;
mod compile;
mod error;
mod eval;
mod grid;
mod guard;
mod histogram;
mod labels;
mod listing;
mod metric;
mod objective;
mod plan;
mod reading;
mod reduce;
mod row;
mod selector;
mod wanted;

pub use self::error::Error;
pub use self::grid::Grid;
pub use self::labels::{Labels, NAME};
pub use self::listing::{Listed, Listing};
pub use self::metric::{METADATA, Metadata, exposed};
pub use self::objective::{Indicator, Objective, Source};
pub use self::plan::Plan;
pub use self::reading::{Limits, Reading};
pub use self::row::{Row, Value};
pub use self::selector::{Condition, Selector};
pub use self::wanted::between as rollups_between;
