//! Rollups: the number of spans, calls and requests in each minute, how long they took and how many
//! failed, without the spans themselves. `docs/design/rollups.md` explains the design.
//!
//! - [`RollupBuilder`] computes a rollup from the spans of traces. It sees each trace as a whole, and
//!   decides what is a call, a request, or a visit to a service. The spans may come from an index
//!   or be decoded.
//! - [`Rollup`] has the stats. The rollup of two sets of traces is the sum of their rollups, so
//!   sources can be read one by one. A trace with spans in several sources is left out everywhere,
//!   and counted once as a whole, from its [`SpanTrees`].
//! - [`Rollup::limit_cardinality`] gives up detail where a service has too many series.
//! - [`RollupSelection`] says which minutes, services and details a query needs.
//! - [`RollupFilter`] and [`RollupSeries::field`] decide what a rollup knows exactly.
//! - [`RollupWriter`] stores a rollup in chunks, and [`RollupDirectory`] finds those that a query
//!   needs. [`Rollup::encode`] is for messages.

mod buckets;
mod builder;
mod cardinality;
mod cells;
mod codec;
mod dimensions;
mod earlier_rules;
mod exemplars;
mod failures;
mod families;
mod filter;
mod histogram;
mod identity;
mod ids;
mod interner;
mod keys;
mod minute;
mod options;
mod peers;
mod projection;
mod rollup;
mod selection;
mod series;
mod span;
mod span_trees;
mod stats;
mod store;
mod subtract;
mod tail_sampling;
mod usage;

pub use buckets::effective_threshold;
pub use builder::RollupBuilder;
pub use builder::attributes::{AttributeColumns, RollupField, RollupResource};
pub use builder::dimension_cache::InternedValue;
pub use builder::failures::FailureOrigin;
pub use builder::idle::IdlePeriods;
pub use builder::roles::TraceRoles;
pub use cardinality::{CardinalityLimits, ServiceOverflow};
pub use codec::input::RollupDecodeError;
pub use dimensions::{DEFAULT_DIMENSIONS, DIMENSIONS_MAX, Dimensions};
pub use exemplars::{FailureExemplar, FailureExemplars};
pub use failures::TraceErrors;
pub use families::{FamilySet, SeriesFamily};
pub use filter::{MatchCount, RollupFilter};
pub use histogram::DurationHistogram;
pub use identity::{RequestClass, RequestKind, ServiceIdentity, ServiceScope};
pub use ids::{id_pattern, stands_for, stored_pattern, without_ids};
pub use interner::Interner;
pub use minute::{MINUTE_NANOS, Minute, to_minute};
pub use options::{RollupFormat, RollupOptions};
pub use peers::PeerDirectory;
pub use rollup::Rollup;
pub use selection::{RollupSelection, ServiceSet, SpanClock, service_hash};
pub use series::{
    CallSide, ConnectionType, FailureSeries, LONG_SPAN_NANOS, NamePrecision, OVERFLOW_NAME,
    RollupSeries, SeriesDetail, SeriesTiming, TEXT_BYTES_MAX, USER_SERVICE, truncate_text,
};
pub use span::{RollupParent, RollupSpan, ServiceId, SpanTraits, StringId, UninstrumentedPeer};
pub use span_trees::{LinkedSpan, SpanTrees};
pub use stats::SeriesStats;
pub use store::chunk::{decode_chunks, verify_chunks};
pub use store::directory::{DIRECTORY_READ_BYTES, RollupDirectory};
pub use store::table::SHORT_STEP_MINUTES;
pub use store::writer::RollupWriter;
pub use tail_sampling::{TailSamplingPolicy, TailWeights};
pub use usage::{AttributeOwner, UsageItem};
