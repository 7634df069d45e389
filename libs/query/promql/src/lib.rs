//! PromQL over [rollups](clew_rollup), as in Prometheus 3.
//!
//! - [`PromqlPlan::new`] parses a query. If something is not supported, the error names it.
//! - A [`SeriesLoader`] lists the rollups that it [needs](SeriesLoader::required_reads). It takes
//!   them one by one, and keeps only the values that the steps of the query need. Series below a
//!   `sum` are added up at once, and labels that nothing depends on are not even read.
//! - [`SeriesLoader::finish`] evaluates the query.
//! - An [`SloObjective`] adds the series and the alerts of an SLO.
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
mod limits;
mod listing;
mod loader;
mod lost_detail;
mod math;
mod metric;
mod objective;
mod objective_set;
mod over_time;
mod pattern;
mod plan;
mod pushdown;
mod queue_wait;
mod reduce;
mod relabel;
mod rollup_selection;
mod row;
mod schema;
mod selector;
mod series_set;
mod slices;
mod sort;
mod timeline;

pub use self::budget::{CancelGuard, QueryBudget};
pub use self::error::PromqlError;
pub use self::format::format_query;
pub use self::grid::EvalGrid;
pub use self::labels::{Labels, NAME};
pub use self::limits::PromqlLimits;
pub use self::listing::{LabelListing, ListingKind};
pub use self::loader::{RollupRead, SeriesLoader};
pub use self::metric::{CONNECTOR_PREFIX, METADATA, MetricMetadata};
pub use self::objective::{
    AlertRule, BurnRateCondition, IndicatorCounts, ServiceLevelIndicator, SloObjective,
};
pub use self::plan::PromqlPlan;
pub use self::queue_wait::QueueWaitSample;
pub use self::rollup_selection::halve_selection;
pub use self::row::{PromqlValue, SeriesRow, format_value};
pub use self::schema::{CODES, DimensionLabel, KINDS, MetricSchema, connection_name};
pub use self::selector::{LabelMatcher, SeriesSelector};
pub use self::slices::join_slices;
