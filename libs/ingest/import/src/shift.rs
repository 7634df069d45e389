//! Moves spans and log records in time.

use clew_logs::LogRecordView;
use clew_model::otlp::Signal;
use clew_model::wire::{ProtobufReader, WireValue};
use clew_model::{TimeInterval, UnixNanos};

const SPAN_TIMES: [u32; 2] = [7, 8];
const SPAN_EVENTS: u32 = 11;
const EVENT_TIME: u32 = 1;

/// Nanoseconds that are added to every timestamp.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TimeShift(pub i64);

impl TimeShift {
    /// The shift after which `interval` ends at `now`, in whole milliseconds, so that timestamps
    /// keep their precision.
    pub fn ending_at(interval: TimeInterval, now: UnixNanos) -> TimeShift {
        const MILLISECOND: i128 = 1_000_000;
        if !interval.is_known() {
            return TimeShift::default();
        }
        let nanos = i128::from(now.0) - i128::from(interval.end);
        let nanos = nanos.div_euclid(MILLISECOND) * MILLISECOND;
        TimeShift(i64::try_from(nanos).unwrap_or(if nanos < 0 { i64::MIN } else { i64::MAX }))
    }

    /// A copy of a valid span or log record, with its own times and those of its events shifted.
    pub(crate) fn apply(self, signal: Signal, span: &[u8]) -> Vec<u8> {
        let mut shifted = span.to_vec();
        if self.0 == 0 {
            return shifted;
        }
        let mut shift_time = |end: usize, time: u64| {
            // Zero means that the time is unknown.
            if time != 0 {
                let time = time.saturating_add_signed(self.0).max(1);
                shifted[end - size_of::<u64>()..end].copy_from_slice(&time.to_le_bytes());
            }
        };
        let (times, events) = match signal {
            Signal::Traces => (SPAN_TIMES, Some(SPAN_EVENTS)),
            Signal::Logs => (LogRecordView::TIMES, None),
        };
        let mut fields = ProtobufReader::new(span);
        while let Ok(Some(field)) = fields.next_field() {
            let end = span.len() - fields.rest().len();
            match field.value {
                WireValue::Fixed64(time) if times.contains(&field.number) => {
                    shift_time(end, time);
                }
                WireValue::Bytes(event) if Some(field.number) == events => {
                    let mut event = ProtobufReader::new(event);
                    while let Ok(Some(field)) = event.next_field() {
                        if let (EVENT_TIME, WireValue::Fixed64(time)) = (field.number, field.value)
                        {
                            shift_time(end - event.rest().len(), time);
                        }
                    }
                }
                _ => {}
            }
        }
        shifted
    }
}
