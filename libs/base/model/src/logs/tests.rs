//! Records become events once each, within the cap of their trace.

use super::*;
use crate::otlp::view::{AnyValueView, EventView, messages};
use crate::otlp::writer::NO_ATTRIBUTES;

const ID: TraceId = TraceId([1; 16]);

fn trace(spans: impl IntoIterator<Item = Vec<u8>>) -> Trace {
    Trace::merge([Trace { id: ID, spans: spans.into_iter().map(SpanRecord::bare).collect() }])
        .unwrap()
}

fn span(id: u8, parent: u8) -> SpanWriter {
    let mut span = SpanWriter::new(ID.0, [id; 8]);
    span.parent([parent; 8]).times(id.into(), 50);
    span
}

fn carrier(span_id: u8, time: u8, is_error: bool, attributes: &[(&str, &str)]) -> Vec<u8> {
    let with_event = span(1, 0).event(time.into(), DEFAULT_EVENT_NAME, attributes).finish();
    let event = messages(&with_event, EVENTS).next().unwrap().unwrap();
    let (record_id, span_id) = (SpanId([time; 8]), SpanId::from_wire(&[span_id; 8]));
    let mut out = Vec::new();
    LogCarrier {
        trace_id: ID,
        record_id,
        span_id,
        time: time.into(),
        is_error,
        is_sampled: false,
        arrival: None,
        event,
    }
    .encode_into(&mut out);
    out
}

fn events(trace: &Trace, at: usize) -> Vec<EventView<'_>> {
    SpanView::parse(&trace.spans[at].bytes).unwrap().events().map(Result::unwrap).collect()
}

fn times(trace: &Trace, at: usize) -> Vec<u64> {
    events(trace, at).iter().map(|event| event.time_unix_nanos).collect()
}

fn values<'a>(event: &EventView<'a>, key: &str) -> Vec<AnyValueView<'a>> {
    event.attributes().map(Result::unwrap).filter(|a| a.key == key).map(|a| a.value).collect()
}

#[test]
fn records_become_events_and_change_nothing_else() {
    let mut spans =
        trace([span(1, 0).finish(), span(2, 1).event(20, "own", NO_ATTRIBUTES).finish()]);
    let before = spans.summary();
    let records = [(2, 99), (2, 10), (2, 10), (7, 5), (0, 6)];
    let logs = trace(records.map(|(span, time)| carrier(span, time, true, &[])));
    assert_eq!(spans.attach_logs(&logs, 4), AttachedLogs { attached: 4, dropped: 0 });
    assert_eq!((times(&spans, 0), times(&spans, 1)), (vec![5, 6], vec![10, 20, 99]));
    let unmatched = values(&events(&spans, 0)[0], UNMATCHED_SPAN_ID);
    assert_eq!(unmatched, [AnyValueView::String("0707070707070707")]);
    assert_eq!(spans.summary(), before);
}

#[test]
fn an_exception_on_the_span_and_in_a_record_shows_once() {
    let exception = |class, text| [("exception.type", class), ("exception.message", text)];
    let mut spans =
        trace([span(1, 0).event(20, "exception", exception("pay.Declined", "no")).finish()]);
    let same = [&exception("Declined", "no")[..], &[(MESSAGE, "failed")]].concat();
    let other = exception("Declined", "expired");
    spans.attach_logs(&trace([carrier(1, 10, true, &other), carrier(1, 19, true, &same)]), 9);
    assert_eq!(times(&spans, 0), [10, 20]);
    let united = events(&spans, 0)[1];
    assert_eq!(values(&united, "exception.type"), [AnyValueView::String("pay.Declined")]);
    assert_eq!(values(&united, MESSAGE), [AnyValueView::String("failed")]);
}

#[test]
fn an_equal_message_or_stack_is_the_same_exception() {
    let exception = |class, text, stack| {
        [("exception.type", class), ("exception.message", text), ("exception.stacktrace", stack)]
    };
    for (logged, shown) in [
        (exception("Error", "refused", ""), 1),
        (exception("Error", "refused: down", "at pay\ncaused by: down"), 1),
        (exception("ECONNREFUSED", "other", "at ship"), 2),
    ] {
        let own = exception("ECONNREFUSED", "refused", "at pay");
        let mut spans = trace([span(1, 0).event(20, "exception", own).finish()]);
        spans.attach_logs(&trace([carrier(1, 21, true, &logged)]), 9);
        assert_eq!(events(&spans, 0).len(), shown, "{logged:?}");
    }
}

#[test]
fn the_cap_prefers_errors_and_counts_a_retry_once() {
    let sent = trace(
        (1..=9).map(|time| carrier(1, time, time == 8, &[(MESSAGE, "longer than the mark")])),
    );
    let mut stored = sent.clone();
    cap_records(&mut stored, 3, usize::MAX);
    mark_dropped(&mut stored);
    for logs in [stored.clone(), Trace::merge([stored, sent]).unwrap()] {
        let mut spans = trace([span(1, 0).finish()]);
        assert_eq!(spans.attach_logs(&logs, 3), AttachedLogs { attached: 3, dropped: 6 });
        assert_eq!(times(&spans, 0), [1, 8, 9]);
    }
}

#[test]
fn only_errors_get_a_placeholder() {
    assert_eq!(placeholder_trace(&trace([carrier(1, 5, false, &[])])), None);
    let placeholder = placeholder_trace(&trace([carrier(1, 5, true, &[])])).unwrap().summary();
    assert_eq!((placeholder.span_count, placeholder.error_count), (1, 0));
}

#[test]
fn records_of_the_same_time_keep_their_order_despite_a_retry() {
    let record = |id: u8, span_id: u8, received: u64, position: usize| {
        let with_event = span(1, 0).event(7, "log", [(MESSAGE, id.to_string().as_str())]).finish();
        let mut out = Vec::new();
        LogCarrier {
            trace_id: ID,
            record_id: SpanId([id; 8]),
            span_id: SpanId::from_wire(&[span_id; 8]),
            time: 7,
            is_error: false,
            is_sampled: false,
            arrival: Some(ArrivalOrder::new(UnixNanos(received), position)),
            event: messages(&with_event, EVENTS).next().unwrap().unwrap(),
        }
        .encode_into(&mut out);
        out
    };
    let (first, second, retry) = (1_000_000, 2_000_000, 9_000_000_000);
    let logs = trace([
        record(9, 1, first, 0),
        record(3, 1, first, 1),
        record(8, 2, second, 0),
        record(5, 1, second, 1),
        record(9, 1, retry, 0),
        record(3, 1, retry, 1),
    ]);
    let mut spans = trace([span(1, 0).finish(), span(2, 1).finish()]);
    spans.attach_logs(&logs, 9);
    let all = |key| Vec::from_iter(events(&spans, 0).iter().flat_map(|event| values(event, key)));
    assert_eq!(all(MESSAGE), ["9", "3", "5"].map(AnyValueView::String));
    assert_eq!(all(SEQUENCE), [0, 1, 3].map(AnyValueView::Int));
}
