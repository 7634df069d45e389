//! PromQL over [rollups](clew_rollup), as in Prometheus 3.
//!
//! - [`Plan::new`] parses a query. If something is not supported, the error names it.
//! - A [`Reading`] lists the rollups that it [needs](Reading::wanted). It takes them one by one,
//!   and keeps only the values that the steps of the query need.
//! - [`Reading::finish`] evaluates the query.
//! - An [`Objective`] adds the series and the alerts of an SLO.
//! - A [`QueryBudget`] limits the work, and has the caller reserve memory before it is allocated.
//!
//! Counters are not sampled here. Their value is the sum of what happened in each minute, spread
//! evenly over it. So `rate` and `increase` are exact for whole minutes, and nothing is
//! extrapolated.

mod aggregate;
mod binary;
mod budget;
mod call;
mod compile;
mod error;
mod eval;
mod format;
mod grid;
mod guard;
mod histogram;
mod labels;
mod listing;
mod math;
mod metric;
mod objective;
mod objective_set;
mod over_time;
mod pattern;
mod plan;
mod reading;
mod reduce;
mod relabel;
mod row;
mod selector;
mod series_set;
mod sort;
mod timeline;
mod wanted;

pub use self::budget::{CancelGuard, QueryBudget};
pub use self::error::Error;
pub use self::format::format_query;
pub use self::grid::Grid;
pub use self::labels::{Labels, NAME};
pub use self::listing::{Listed, Listing};
pub use self::metric::{
    CONNECTOR_PREFIX, METADATA, Metadata, exposed, exposed_with_connector_names,
};
pub use self::objective::{AlertRule, BurnRateCondition, Indicator, Objective, Source};
pub use self::plan::Plan;
pub use self::reading::{Limits, Reading};
pub use self::row::{Row, Value, format_value};
pub use self::selector::{Condition, Selector};
pub use self::wanted::between as rollups_between;
