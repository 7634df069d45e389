//! Log records as Clew stores them (docs/design/logs.md).
//!
//! A *carrier* is an OTLP span with one event, the record. Its ID identifies the record, and its
//! parent is the span that logged it. Carriers are kept apart from spans, but in the same types:
//! the records of a trace are a [`Trace`] of carriers, and [`Trace::merge`] removes their
//! duplicates.

mod attach;
mod dropped;
mod severity;
mod template;

use std::time::Duration;

pub use self::dropped::{
    DROPPED_MARK, cap_records, drop_orphans, empty_carrier, mark_dropped, marked_carrier, priority,
};
pub use self::severity::Severity;
pub use self::template::render_template;
use crate::otlp::view::{SpanView, status};
use crate::otlp::writer::SpanWriter;
use crate::trace::SpanRecord;
use crate::wire::{ProtobufReader, put_bytes_field, put_fixed32_field};
use crate::{SpanId, Trace, TraceId, UnixNanos};

/// The name of the event of a record without one.
pub const DEFAULT_EVENT_NAME: &str = "log";
/// The attributes that name an event if its SDK has no field for that.
pub const EVENT_NAME_ATTRIBUTES: [&str; 2] = ["event.name", "otel.event.name"];
/// The event attribute with the body of a record.
pub const MESSAGE: &str = "message";
/// The event attribute with its severity as text.
pub const LEVEL: &str = "level";
/// The event attribute with its severity as OTLP numbers it. Every logged event has it.
pub const SEVERITY_NUMBER: &str = "log.severity_number";
/// The event attribute with the name of its scope.
pub const LOGGER: &str = "log.logger";
/// On a record that is shown on another span than its own: the ID of its own, or an empty string.
pub const UNMATCHED_SPAN_ID: &str = "log.unmatched_span_id";
/// On such a record: the service that logged it.
pub const SERVICE: &str = "log.service";
/// On records of several spans that have the same time: their order, from 0.
pub const SEQUENCE: &str = "log.sequence";
/// The span attribute that marks the stand-in for a trace without spans.
pub const PLACEHOLDER: &str = "clew.placeholder";

/// The header of an HTTP response with the number of records that were filtered out.
pub const FILTERED_RECORDS_HEADER: &str = "x-clew-filtered-log-records";

/// The lowest severity number of an error.
pub const ERROR_SEVERITY: i32 = 17;

/// The most dropped records of a trace that are counted.
pub const DROPPED_COUNT_MAX: u32 = 100_000;

/// The longest name that is copied into each record, in bytes. Its scope or resource has all of it.
pub const COPIED_NAME_BYTES_MAX: usize = 256;

const PLACEHOLDER_NAME: &str = "(logs without spans)";

/// The field number of the events of a span.
const EVENTS: u32 = 11;
/// The field number of the flags of a span. A carrier has its [`ArrivalOrder`] there.
const FLAGS: u32 = 16;

/// The most records that a trace keeps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TraceLogCap(pub u32);

impl Default for TraceLogCap {
    fn default() -> TraceLogCap {
        TraceLogCap(1_000)
    }
}

/// Orders records with the same time. It counts in steps of 100 ns, and wraps every seven minutes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ArrivalOrder(u32);

impl ArrivalOrder {
    /// That of the record at `position` in its request.
    pub fn new(received: UnixNanos, position: usize) -> ArrivalOrder {
        let [a, b, c, d, ..] = (received.0 / 100).wrapping_add(position as u64).to_le_bytes();
        ArrivalOrder(u32::from_le_bytes([a, b, c, d]))
    }

    /// Of two versions of a carrier, a merge keeps the one whose bytes are greater. These are greater
    /// for the first attempt, so that a retry does not move a record.
    const fn to_flags(self) -> u32 {
        (!self.0).swap_bytes()
    }

    fn from_carrier(carrier: &[u8]) -> Option<ArrivalOrder> {
        let flags = ProtobufReader::new(carrier).map_while(Result::ok).find(|f| f.number == FLAGS);
        Some(ArrivalOrder(!flags?.fixed32().ok()?.swap_bytes()))
    }

    const fn since(self, other: ArrivalOrder) -> i32 {
        self.0.wrapping_sub(other.0).cast_signed()
    }
}

/// A log record on its way to being stored.
#[derive(Debug, Clone, Copy)]
pub struct LogCarrier<'a> {
    pub trace_id: TraceId,
    /// The same for every copy of the record.
    pub record_id: SpanId,
    /// The span that logged it.
    pub span_id: Option<SpanId>,
    /// In nanoseconds since the epoch, and never zero.
    pub time: u64,
    pub is_error: bool,
    /// Whether its trace flags say "sampled". Unless it is an error, it then has the status OK.
    pub is_sampled: bool,
    /// Without one, it comes first among the records of its time.
    pub arrival: Option<ArrivalOrder>,
    /// The record as an encoded `Span.Event`.
    pub event: &'a [u8],
}

impl LogCarrier<'_> {
    /// Appends the fields of a `Span`.
    pub fn encode_into(&self, out: &mut Vec<u8>) {
        const STATUS: u32 = 15;
        const CODE_OK: [u8; 2] = [3 << 3, 1];
        const CODE_ERROR: [u8; 2] = [3 << 3, 2];
        *out = SpanWriter::after(std::mem::take(out), self.trace_id.0, self.record_id.0)
            .parent(self.span_id.map_or([0; 8], |id| id.0))
            .times(self.time, self.time)
            .finish();
        put_bytes_field(out, EVENTS, self.event);
        if self.is_error {
            put_bytes_field(out, STATUS, &CODE_ERROR);
        } else if self.is_sampled {
            put_bytes_field(out, STATUS, &CODE_OK);
        }
        if let Some(arrival) = self.arrival {
            put_fixed32_field(out, FLAGS, arrival.to_flags());
        }
    }
}

/// The start of a name that many records repeat. It ends at the border of a character.
pub fn copied_name(name: &[u8]) -> &[u8] {
    let is_border = |at: &usize| name.get(*at).is_none_or(|byte| byte & 0xC0 != 0x80);
    &name[..(0..=name.len().min(COPIED_NAME_BYTES_MAX)).rfind(is_border).unwrap_or(0)]
}

/// A trace without spans that has logged within this time may still be running, so its records
/// stay. It is a little less than the horizon, at which records are first checked: otherwise any
/// trace whose records are in two flushes would seem to be running.
pub fn pause_max(horizon: Duration) -> Duration {
    horizon / 8 * 7
}

/// Whether records may have been dropped as orphans without being counted, as below feature level 9,
/// because the trace was silent for too long before its first span ended.
pub fn may_have_lost_records(trace: &Trace, carriers: &Trace, horizon: Duration) -> bool {
    if carriers.spans.iter().any(is_sampled) {
        return false;
    }
    let periods = |trace: &Trace| {
        let views = trace.spans.iter().filter_map(|span| SpanView::parse(&span.bytes).ok());
        Vec::from_iter(views.map(|view| view.period()).filter(|period| period.is_known()))
    };
    let spans = periods(trace);
    let Some(start) = spans.iter().map(|span| span.start).min() else { return false };
    let first_end = spans.iter().map(|span| span.end).min().unwrap_or(start).max(start);
    let logged = periods(carriers).into_iter().map(|record| record.start.clamp(start, first_end));
    let mut times = Vec::from_iter(logged.chain([start, first_end]));
    times.sort_unstable();
    Duration::from_nanos(first_end - start) > horizon
        && times.windows(2).any(|pair| Duration::from_nanos(pair[1] - pair[0]) > pause_max(horizon))
}

/// Whether the record of a carrier is an error.
pub fn is_error(carrier: &SpanRecord) -> bool {
    SpanView::parse(&carrier.bytes).is_ok_and(|view| view.status_code == status::ERROR)
}

/// Whether the sender of a record has sampled its trace, so that spans are to be expected.
fn is_sampled(carrier: &SpanRecord) -> bool {
    SpanView::parse(&carrier.bytes).is_ok_and(|view| view.status_code == status::OK)
}

/// A trace to attach records to if none of their spans has arrived. `None` unless one is an error.
pub fn placeholder_trace(carriers: &Trace) -> Option<Trace> {
    let error = carriers.spans.iter().find(|carrier| is_error(carrier))?;
    let view = SpanView::parse(&error.bytes).ok()?;
    let summary = carriers.summary();
    let span = SpanWriter::new(carriers.id.0, view.parent().or(view.span())?.0)
        .name(PLACEHOLDER_NAME)
        .times(summary.start.0, summary.end.0)
        .attribute(PLACEHOLDER, crate::otlp::AnyValueView::Bool(true))
        .finish();
    Some(Trace { id: carriers.id, spans: vec![SpanRecord { bytes: span.into(), ..error.clone() }] })
}

#[cfg(test)]
mod tests;

/// What [`Trace::attach_logs`] did with the records.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct AttachedLogs {
    pub attached: u64,
    /// Records beyond the cap. From [`DROPPED_COUNT_MAX`] on, there may
    /// have been more.
    pub dropped: u64,
}
