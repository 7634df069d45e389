//! The series that stats are recorded for.

use std::sync::Arc;

use clew_model::semconv::{ErrorFingerprint, PeerKind};

use crate::dimensions::Dimensions;
use crate::families::SeriesFamily;
use crate::identity::{RequestClass, ServiceIdentity};
use crate::stats::SeriesStats;
use crate::usage::UsageItem;

/// Names are truncated to this many bytes, as in indexes.
pub const TEXT_BYTES_MAX: usize = 256;

/// Stands for all names that were dropped to limit cardinality.
pub const OVERFLOW_NAME: &str = "<other>";

/// The client of requests that enter the system, as in Tempo's service graph.
pub const USER_SERVICE: &str = "user";

/// Spans and calls that take longer are counted at their start and at their end.
pub const LONG_SPAN_NANOS: u64 = crate::minute::MINUTE_NANOS;

/// How two services are connected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum ConnectionType {
    /// One calls the other.
    Direct = 0,
    /// One sends messages that the other receives.
    Messaging = 1,
    /// A service calls a database.
    Database = 2,
    /// The server has sent no span, and is only known from the client's.
    Virtual = 3,
}

impl From<PeerKind> for ConnectionType {
    fn from(kind: PeerKind) -> ConnectionType {
        match kind {
            PeerKind::Database => ConnectionType::Database,
            PeerKind::Queue => ConnectionType::Messaging,
            PeerKind::Host => ConnectionType::Virtual,
        }
    }
}

impl ConnectionType {
    /// The number in storage and messages.
    pub(crate) const fn number(self) -> u64 {
        self as u64
    }

    pub(crate) fn from_number(number: u64) -> Option<ConnectionType> {
        use ConnectionType::{Database, Direct, Messaging, Virtual};
        [Direct, Messaging, Database, Virtual].into_iter().find(|kind| kind.number() == number)
    }
}

/// Which side measured a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum CallSide {
    /// The caller, including network and queues.
    Client,
    /// The called service.
    Server,
    /// Neither: the time from the end of a producer's span to the start of its consumer's. It counts
    /// when the consumer starts.
    Queue,
    /// Messages from a service to a queue. This side and the following ones count messages a second time,
    /// by their queue, even if they are calls from a producer to a consumer.
    Sent,
    /// Messages from a queue to a service.
    Consumed,
    /// [`CallSide::Queue`], from a queue to a service.
    Waited,
    /// The calls between these ends that `Sent` or `Consumed` has, without durations.
    ViaQueue,
    /// The messages whose producer [waited](crate::IdlePeriods) for their consumer, with that time.
    Awaited,
}

impl CallSide {
    /// In the order of their numbers in storage and messages.
    pub(crate) const ALL: [CallSide; 8] = [
        CallSide::Client,
        CallSide::Server,
        CallSide::Queue,
        CallSide::Sent,
        CallSide::Consumed,
        CallSide::Waited,
        CallSide::ViaQueue,
        CallSide::Awaited,
    ];

    /// Whether it repeats messages that other sides have.
    pub const fn is_by_queue(self) -> bool {
        !matches!(self, CallSide::Client | CallSide::Server | CallSide::Queue)
    }
}

/// How the name of an operation relates to the names of its spans.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum NamePrecision {
    /// They are equal, up to [`TEXT_BYTES_MAX`].
    #[default]
    Exact,
    /// Each `*` may stand for an [ID](crate::without_ids).
    Pattern,
    /// The name is [`OVERFLOW_NAME`], and the spans may have any name.
    Overflow,
}

impl NamePrecision {
    /// In the order of their numbers in storage and messages.
    pub(crate) const ALL: [NamePrecision; 3] =
        [NamePrecision::Exact, NamePrecision::Pattern, NamePrecision::Overflow];
}

/// Tells apart the two series in which a [long](LONG_SPAN_NANOS) span is stored. Readers choose one
/// with a [`SpanClock`](crate::SpanClock), and then only see [`SeriesTiming::Once`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum SeriesTiming {
    #[default]
    Once,
    AtStart,
    AtEnd,
}

impl SeriesTiming {
    /// In the order of their numbers in storage and messages.
    pub(crate) const ALL: [SeriesTiming; 3] =
        [SeriesTiming::Once, SeriesTiming::AtStart, SeriesTiming::AtEnd];
}

/// What splits a series of operations or calls further.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct SeriesDetail {
    /// For calls, those of the server's span or, if there is none, of the client's.
    pub dimensions: Dimensions,
    /// Always exact for calls, which have no name.
    pub precision: NamePrecision,
    pub timing: SeriesTiming,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum RollupSeries {
    /// Spans of an operation. They count when they start.
    Operation {
        service: ServiceIdentity,
        name: Arc<str>,
        /// The kind, as a number of OTLP.
        kind: u8,
        /// The status code, as a number of OTLP.
        status: u8,
        detail: SeriesDetail,
    },
    /// Calls from one service to another, once per side. They count when they start. A call failed
    /// if it did on either side. If only one side has a span, it counts for both.
    Call {
        client: ServiceIdentity,
        server: ServiceIdentity,
        connection: ConnectionType,
        /// The side that measured the durations.
        side: CallSide,
        detail: SeriesDetail,
    },
    /// Whole requests, from the start to the end of their root span.
    Request {
        class: RequestClass,
        /// Only the sampling weight, as for visits and gaps.
        dimensions: Dimensions,
    },
    /// Visits to a service during requests, with the time spent in the service itself: from the
    /// start to the end of its entry span, without the time during which any of its calls was open.
    /// A visit failed if its entry span did although none of its calls did.
    Own {
        class: RequestClass,
        service: ServiceIdentity,
        /// The name of the entry span.
        operation: Arc<str>,
        dimensions: Dimensions,
    },
    /// The part of a call that is not spent in the called service: network, queues, connections. A
    /// gap failed if the client's span did although the server's did not. If the server is not
    /// instrumented, the whole call is a gap, so that a slow database shows up here.
    Gap {
        class: RequestClass,
        client: ServiceIdentity,
        /// The called service. Its name is empty if the client's span does not say.
        server: ServiceIdentity,
        /// The name of the server's span or, if there is none, of the client's.
        operation: Arc<str>,
        dimensions: Dimensions,
    },
    /// The calls to an address that a service answered, without their durations. They
    /// [tell](crate::PeerDirectory) whom the unanswered ones were meant for.
    Peer {
        client: ServiceIdentity,
        server: ServiceIdentity,
        /// The name that the server would have without its span.
        address: Arc<str>,
    },
    /// Failures, in the span where they began. They have exemplars, but no durations.
    Failure(Box<FailureSeries>),
    /// What a service has sent. It is measured on arrival, and cannot be counted again from spans.
    Usage {
        service: ServiceIdentity,
        item: UsageItem,
        /// The key of an attribute, and otherwise empty.
        key: Arc<str>,
    },
    /// The sum of all series of a family whose services or edges exceeded the
    /// [limits](crate::CardinalityLimits).
    Other(SeriesFamily),
}

impl RollupSeries {
    /// Whether the [rejected](SeriesStats::rejected) among its stats are among the errors, too.
    pub const fn counts_rejections_as_errors(&self) -> bool {
        matches!(self, RollupSeries::Call { .. } | RollupSeries::Gap { .. })
    }

    /// The errors in its stats that are no rejections.
    pub const fn failures(&self, stats: &SeriesStats) -> u64 {
        match self.counts_rejections_as_errors() {
            true => stats.errors.saturating_sub(stats.rejected),
            false => stats.errors,
        }
    }

    /// How many events each one stands for because its sender samples, or `None` if that is
    /// unknown.
    pub fn weight(&self) -> Option<f64> {
        match self {
            RollupSeries::Operation { detail, .. } | RollupSeries::Call { detail, .. } => {
                detail.dimensions.weight()
            }
            RollupSeries::Request { dimensions, .. }
            | RollupSeries::Own { dimensions, .. }
            | RollupSeries::Gap { dimensions, .. } => dimensions.weight(),
            RollupSeries::Failure(series) => series.dimensions.weight(),
            RollupSeries::Peer { .. } | RollupSeries::Usage { .. } | RollupSeries::Other(_) => None,
        }
    }

    /// What its stats are multiplied by to undo sampling. If the weight is unknown, they count once.
    pub fn multiplier(&self) -> f64 {
        self.weight().unwrap_or(1.0)
    }

    pub const fn family(&self) -> SeriesFamily {
        match self {
            RollupSeries::Operation { .. } => SeriesFamily::Operations,
            RollupSeries::Call { .. } => SeriesFamily::Calls,
            RollupSeries::Peer { .. } => SeriesFamily::Peers,
            RollupSeries::Usage { .. } => SeriesFamily::Usage,
            RollupSeries::Failure(_) => SeriesFamily::Failures,
            RollupSeries::Request { .. } => SeriesFamily::Requests,
            RollupSeries::Own { .. } => SeriesFamily::OwnTimes,
            RollupSeries::Gap { .. } => SeriesFamily::Gaps,
            RollupSeries::Other(family) => *family,
        }
    }
}

/// Cuts a name where rollups do.
pub fn truncate_text(text: &str) -> &str {
    clew_model::text::truncate_bytes(text, TEXT_BYTES_MAX)
}

/// Failures that began in the same operation, with the same error.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct FailureSeries {
    /// If the root of the trace is missing, the topmost span above the failure stands in for it.
    pub class: RequestClass,
    pub service: ServiceIdentity,
    pub operation: Arc<str>,
    /// The server that was called and sent no span, or empty.
    pub peer: Arc<str>,
    /// `None` if the series exceeded a limit.
    pub fingerprint: Option<ErrorFingerprint>,
    /// The version of the service, or empty.
    pub version: Arc<str>,
    /// Only the sampling weight.
    pub dimensions: Dimensions,
}

/// A fingerprint and a version as one name of a series.
pub(crate) fn error_name(fingerprint: Option<ErrorFingerprint>, version: &str) -> String {
    fingerprint
        .map(|fingerprint| format!("{fingerprint} {}", truncate_text(version)))
        .unwrap_or_default()
}

/// The [`error_name`] of the same fingerprint with an empty version.
pub(crate) fn without_version(name: &str) -> &str {
    name.split_inclusive(' ').next().unwrap_or_default()
}

pub(crate) fn split_error_name(name: &str) -> (Option<ErrorFingerprint>, &str) {
    let (fingerprint, version) = name.split_once(' ').unwrap_or_default();
    (ErrorFingerprint::parse(fingerprint), version)
}
