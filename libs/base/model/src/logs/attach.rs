//! Turns the records of a trace into events of its spans.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use super::dropped::is_dropped;
use super::{
    ArrivalOrder, AttachedLogs, DEFAULT_EVENT_NAME, EVENTS, SEQUENCE, SERVICE, SEVERITY_NUMBER,
    UNMATCHED_SPAN_ID, cap_records, copied_name, empty_carrier,
};
use crate::Trace;
use crate::id::to_hex;
use crate::otlp::view::{AnyValueView, EventView, KeyValueView, SpanView, messages};
use crate::otlp::writer::put_attributes;
use crate::semconv::ErrorRole;
use crate::trace::{RootRank, SpanRecord};
use crate::wire::{ProtobufReader, WireError, put_bytes_field, put_varint_field};

const DROPPED_EVENTS_COUNT: u32 = 12;
const EVENT_ATTRIBUTES: u32 = 3;

impl Trace {
    /// Adds the records of merged carriers to the events of their spans, in the order of time. A
    /// record without a span goes to the root. One that repeats an event only adds its attributes.
    pub fn attach_logs(&mut self, carriers: &Trace, records_max: usize) -> AttachedLogs {
        let mut carriers = Cow::Borrowed(carriers);
        if carriers.spans.len() > records_max {
            cap_records(carriers.to_mut(), records_max, usize::MAX);
        }
        if has_equal_times(&carriers.spans) {
            order_by_arrival(&mut carriers.to_mut().spans);
        }
        let mut total = AttachedLogs::default();
        for (at, logs) in group_by_span(&self.spans, &carriers.spans) {
            // A damaged span stays as it is, and is reported by whatever reads it.
            if let Ok(bytes) = logs.add_to(&self.spans[at].bytes) {
                self.spans[at].bytes = bytes.into();
                total.attached += (logs.own.len() + logs.unmatched.len()) as u64;
                total.dropped += logs.dropped;
            }
        }
        total
    }

    /// Adds every record as it is stored, after the events of the same spans. Filters are evaluated
    /// on this form, so that they agree with the indexes.
    pub fn append_logs(&mut self, carriers: &Trace) {
        for (at, logs) in group_by_span(&self.spans, &carriers.spans) {
            let mut bytes = self.spans[at].bytes.to_vec();
            let unmatched = logs.unmatched.iter().map(|(event, _)| event);
            for event in logs.own.iter().chain(unmatched).chain(&logs.marks) {
                put_bytes_field(&mut bytes, EVENTS, event.raw);
            }
            self.spans[at].bytes = bytes.into();
        }
    }
}

fn time_and_span(carrier: &SpanRecord) -> Option<(u64, &[u8])> {
    SpanView::parse(&carrier.bytes).ok().map(|view| (view.start_unix_nanos, view.parent_span_id))
}

fn has_equal_time(a: &SpanRecord, b: &SpanRecord) -> bool {
    time_and_span(a).zip(time_and_span(b)).is_some_and(|(a, b)| a.0 == b.0)
}

fn has_equal_times(carriers: &[SpanRecord]) -> bool {
    carriers.windows(2).any(|pair| has_equal_time(&pair[0], &pair[1]))
}

/// A merge orders records with the same time by their IDs, which are hashes.
fn order_by_arrival(carriers: &mut [SpanRecord]) {
    for tied in carriers.chunk_by_mut(has_equal_time) {
        let arrival = |carrier: &SpanRecord| ArrivalOrder::from_carrier(&carrier.bytes);
        let Some(origin) = tied.iter().find_map(arrival) else { continue };
        tied.sort_by_cached_key(|carrier| arrival(carrier).map(|order| order.since(origin)));
        // The events of one span are a list, but only an attribute can order those of several.
        if tied.windows(2).any(|pair| time_and_span(&pair[0]) != time_and_span(&pair[1])) {
            tied.iter_mut().zip(0..).for_each(|(carrier, at)| add_sequence(carrier, at));
        }
    }
}

fn add_sequence(carrier: &mut SpanRecord, sequence: i64) {
    let Some(Ok(event)) = messages(&carrier.bytes, EVENTS).next() else { return };
    let (mut event, mut bytes) = (event.to_vec(), empty_carrier(&carrier.bytes).to_vec());
    put_attributes(&mut event, EVENT_ATTRIBUTES, [(SEQUENCE, AnyValueView::Int(sequence))]);
    put_bytes_field(&mut bytes, EVENTS, &event);
    carrier.bytes = bytes.into();
}

/// The records that one span shows.
#[derive(Default)]
struct SpanLogs<'a> {
    own: Vec<EventView<'a>>,
    /// Records whose span is missing, each with the encoded event that says so.
    unmatched: Vec<(EventView<'a>, Vec<u8>)>,
    /// The events that stand for dropped records.
    marks: Vec<EventView<'a>>,
    dropped: u64,
}

/// The records by the position of their span.
fn group_by_span<'a>(
    spans: &[SpanRecord],
    carriers: &'a [SpanRecord],
) -> BTreeMap<usize, SpanLogs<'a>> {
    let mut groups: BTreeMap<usize, SpanLogs<'a>> = BTreeMap::new();
    let parse = |at: usize| Some((at, SpanView::parse(&spans[at].bytes).ok()?));
    let views: Vec<_> = (0..spans.len()).filter_map(parse).collect();
    let root = views.iter().min_by_key(|(_, view)| {
        let rank = |id| {
            RootRank::new(
                view.parent().is_none() && view.is_linked_child(),
                view.period(),
                id,
                view.kind,
            )
        };
        (view.parent().is_some(), view.span().map(|id| rank(id.0)))
    });
    let Some(&(root, _)) = root else { return groups };
    // The first and the last span with each ID. The two sides of a call may share one.
    let mut by_id = BTreeMap::new();
    for (at, view) in &views {
        by_id.entry(view.span_id).or_insert((*at, *at)).1 = *at;
    }
    // A resource may be large, so each is read once.
    let mut services = BTreeMap::new();
    let mut service_of = |record: &'a SpanRecord| {
        let name = || record.resource.service_name().map(|name| copied_name(name.as_bytes()));
        *services.entry(Arc::as_ptr(&record.resource)).or_insert_with(name)
    };
    let mut span_services = BTreeMap::new();
    let mut is_same_service = |at: usize, service| {
        let name = || spans[at].resource.service_name().map(|name| copied_name(name.as_bytes()));
        *span_services.entry(at).or_insert_with(name) == service
    };
    for carrier in carriers {
        let Ok(view) = SpanView::parse(&carrier.bytes) else { continue };
        let own = by_id.get(view.parent_span_id).map(|&(first, last)| {
            if first == last || is_same_service(first, service_of(carrier)) { first } else { last }
        });
        let logs = groups.entry(own.unwrap_or(root)).or_default();
        match view.events().next() {
            Some(Ok(event)) if is_dropped(&view) => {
                logs.marks.push(event);
                logs.dropped += 1;
            }
            Some(Ok(event)) if own.is_some() => logs.own.push(event),
            Some(Ok(event)) => {
                let (mut marked, id) = (event.raw.to_vec(), to_hex(view.parent_span_id));
                let service = String::from_utf8_lossy(service_of(carrier).unwrap_or_default());
                let marks = [(UNMATCHED_SPAN_ID, id.as_str()), (SERVICE, &*service)];
                put_attributes(&mut marked, EVENT_ATTRIBUTES, marks);
                logs.unmatched.push((event, marked));
            }
            _ => logs.dropped += 1,
        }
    }
    groups
}

impl SpanLogs<'_> {
    /// The encoded span with these records. Its own events keep their order.
    fn add_to(&self, span: &[u8]) -> Result<Vec<u8>, WireError> {
        let (mut out, mut events, mut dropped) = (Vec::with_capacity(span.len()), Vec::new(), 0);
        let (mut reader, mut rest) = (ProtobufReader::new(span), span);
        while let Some(field) = reader.next_field()? {
            match field.number {
                EVENTS => events.push(EventView::parse(field.bytes()?)?),
                DROPPED_EVENTS_COUNT => dropped = field.varint()?,
                _ => out.extend_from_slice(&rest[..rest.len() - reader.rest().len()]),
            }
            rest = reader.rest();
        }
        let repeats = find_repeats(&events, &self.own);
        let repeated: BTreeSet<usize> = repeats.iter().flatten().copied().collect();
        let others = self.own.iter().enumerate().filter(|(at, _)| !repeated.contains(at));
        let mut logged: Vec<_> = others.map(|(_, log)| (log.time_unix_nanos, log.raw)).collect();
        // A span that was exported and imported again has them already.
        let shown = events.iter().filter(|event| has_attribute(event, UNMATCHED_SPAN_ID));
        let shown = BTreeSet::from_iter(shown.map(|event| event.time_unix_nanos));
        let unmatched =
            self.unmatched.iter().map(|(log, raw)| (log.time_unix_nanos, raw.as_slice()));
        logged.extend(unmatched.filter(|(time, _)| !shown.contains(time)));
        logged.sort_by_key(|(time, _)| *time);
        let mut logged = logged.into_iter().peekable();
        for (event, repeat) in events.iter().zip(repeats) {
            while let Some((_, raw)) = logged.next_if(|(time, _)| *time < event.time_unix_nanos) {
                put_bytes_field(&mut out, EVENTS, raw);
            }
            match repeat {
                Some(at) => put_bytes_field(&mut out, EVENTS, &unite(event, &self.own[at])?),
                None => put_bytes_field(&mut out, EVENTS, event.raw),
            }
        }
        logged.for_each(|(_, raw)| put_bytes_field(&mut out, EVENTS, raw));
        let dropped = dropped.saturating_add(self.dropped).min(u32::MAX.into());
        if dropped > 0 {
            put_varint_field(&mut out, DROPPED_EVENTS_COUNT, dropped);
        }
        Ok(out)
    }
}

/// Something that an event and a record have in common if they report the same thing. SDKs and
/// loggers describe an exception differently, so one of these is enough.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum EventKey<'a> {
    /// Python's stack depends on where an exception was caught, and its logger omits the module.
    Exception { simple_type: &'a str, message: &'a str },
    /// Without causes, which pino appends to both the stack and the message.
    Stack(&'a str),
    /// Node's SDK reports the code of an error as its type.
    Message(&'a str),
    /// An SDK can copy named events to their span, and an export has all records there.
    Named { name: &'a str, time: u64 },
}

const KEYS_PER_EVENT: usize = 3;

/// The keys of an event, the most reliable first.
fn event_keys<'a>(event: &EventView<'a>) -> [Option<EventKey<'a>>; KEYS_PER_EVENT] {
    let attributes: Vec<_> = event.attributes().map_while(Result::ok).collect();
    let text = |name| {
        attributes.iter().find_map(|pair| match pair.value {
            AnyValueView::String(text) if pair.key == name && !text.is_empty() => Some(text),
            _ => None,
        })
    };
    let [full_type, message, stack] = [ErrorRole::Type, ErrorRole::Message, ErrorRole::Stacktrace]
        .map(|role| role.attributes().find_map(text));
    if full_type.is_none() && message.is_none() {
        let (name, time) = (event.name, event.time_unix_nanos);
        let is_copy = name != DEFAULT_EVENT_NAME || has_attribute(event, SEVERITY_NUMBER);
        return [is_copy.then_some(EventKey::Named { name, time }), None, None];
    }
    let simple_type = full_type.and_then(|name| name.rsplit(['.', '$']).next()).unwrap_or("");
    [
        Some(EventKey::Exception { simple_type, message: message.unwrap_or("") }),
        stack.and_then(|stack| stack.split("\ncaused by: ").next()).map(EventKey::Stack),
        message.map(EventKey::Message),
    ]
}

fn has_attribute(event: &EventView<'_>, name: &str) -> bool {
    event.attributes().map_while(Result::ok).any(|pair| pair.key == name)
}

/// For each event, the position of the record that repeats it. No record is used twice.
fn find_repeats<'a>(events: &[EventView<'a>], records: &[EventView<'a>]) -> Vec<Option<usize>> {
    if events.is_empty() {
        return Vec::new();
    }
    let mut by_key: BTreeMap<EventKey<'a>, VecDeque<usize>> = BTreeMap::new();
    for (at, record) in records.iter().enumerate() {
        for key in event_keys(record).into_iter().flatten() {
            by_key.entry(key).or_default().push_back(at);
        }
    }
    let keys: Vec<_> = events.iter().map(event_keys).collect();
    let (mut repeats, mut used) = (vec![None; events.len()], BTreeSet::new());
    for rank in 0..KEYS_PER_EVENT {
        for (repeat, keys) in repeats.iter_mut().zip(&keys) {
            if repeat.is_none()
                && let Some(records) = keys[rank].and_then(|key| by_key.get_mut(&key))
            {
                *repeat = std::iter::from_fn(|| records.pop_front()).find(|at| used.insert(*at));
            }
        }
    }
    repeats
}

/// The event, with those attributes of the record that it lacks.
fn unite(event: &EventView<'_>, record: &EventView<'_>) -> Result<Vec<u8>, WireError> {
    let keys: BTreeSet<&str> = event.attributes().map_while(Result::ok).map(|a| a.key).collect();
    let mut united = event.raw.to_vec();
    for attribute in messages(record.raw, EVENT_ATTRIBUTES) {
        let attribute = attribute?;
        if !keys.contains(KeyValueView::parse(attribute)?.key) {
            put_bytes_field(&mut united, EVENT_ATTRIBUTES, attribute);
        }
    }
    Ok(united)
}
