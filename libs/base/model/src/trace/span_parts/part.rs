//! A stored span, divided again into the fields that it had in Zipkin.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::otlp::view::{AnyValueView, EventView, ScopeView, SpanView, kind, messages, status};
use crate::trace::{ScopeRecord, SpanRecord};
use crate::translated::zipkin::{self, EndpointKeys};
use crate::wire::{
    begin_message, end_message, put_bytes_field, put_fixed64_field, put_unless_empty,
    put_varint_field,
};

const ATTRIBUTES: u32 = 9;
const EVENTS: u32 = 11;

/// An encoded `AnyValue`.
type EncodedValue<'a> = &'a [u8];

const EMPTY_STRING: EncodedValue<'static> = b"\x0a\x00";

/// The IPv4 address, the IPv6 address and the port.
type EndpointFields<'a> = [Option<EncodedValue<'a>>; 3];

/// One part of a span, or several that were joined. Whatever a part lacks has the least value of its
/// type, so that joining takes the maximum of each field.
#[derive(Default)]
pub(super) struct SpanPart<'a> {
    pub(super) records: Vec<&'a SpanRecord>,
    trace_id: &'a [u8],
    span_id: &'a [u8],
    parent_id: &'a [u8],
    name: &'a str,
    kind: Option<i32>,
    start: SpanStart,
    duration_nanos: u64,
    status: (i32, &'a str),
    service: Option<&'a str>,
    local: EndpointFields<'a>,
    remote: EndpointFields<'a>,
    peer_service: Option<EncodedValue<'a>>,
    is_shared: bool,
    tags: BTreeMap<&'a [u8], EncodedValue<'a>>,
    /// The time and the bytes of each.
    events: BTreeSet<(u64, &'a [u8])>,
}

/// What a part knows of the start, from the least to the most reliable.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum SpanStart {
    #[default]
    Unknown,
    FirstAnnotation(Reverse<u64>),
    Unfinished(Reverse<u64>),
    /// As in other protocols, the later of two equal spans stays.
    Finished {
        duration_nanos: u64,
        start: u64,
    },
}

impl<'a> SpanPart<'a> {
    /// `None` if the span is damaged, or has fields that Zipkin lacks, which joining would lose.
    pub(super) fn parse(record: &'a SpanRecord) -> Option<SpanPart<'a>> {
        let (mut tags, mut events, mut has_more) = (BTreeMap::new(), BTreeSet::new(), false);
        let view = SpanView::parse_with(&record.bytes, |field| {
            match field.number {
                ATTRIBUTES => {
                    let raw = field.bytes()?;
                    let last = |number| messages(raw, number).last().unwrap_or(Ok(&[]));
                    tags.insert(last(1)?, last(2)?);
                }
                EVENTS => {
                    let raw = field.bytes()?;
                    events.insert((EventView::parse(raw)?.time_unix_nanos, raw));
                }
                _ => has_more = true,
            }
            Ok(())
        });
        let view = view.ok().filter(|view| !has_more && view.trace_state.is_empty())?;
        let mut part = SpanPart {
            records: vec![record],
            trace_id: view.trace_id,
            span_id: view.span_id,
            parent_id: view.parent_span_id,
            name: view.name,
            kind: Some(view.kind).filter(|kind| *kind != kind::INTERNAL),
            status: (view.status_code, view.status_message),
            service: record.resource.service_name(),
            is_shared: tags.contains_key(zipkin::SHARED.as_bytes()),
            tags,
            events,
            ..SpanPart::default()
        };
        part.read_times(&view);
        part.local = part.take_endpoint(&zipkin::LOCAL);
        part.remote = part.take_endpoint(&zipkin::REMOTE);
        part.peer_service = part.take_field(zipkin::PEER_SERVICE);
        Some(part)
    }

    fn read_times(&mut self, view: &SpanView<'_>) {
        let (start, duration_nanos) = (view.period().start, view.duration_nanos());
        let key = zipkin::DURATION.as_bytes();
        let untimed_micros = match self.tags.get(key).copied().map(AnyValueView::parse) {
            Some(Ok(AnyValueView::Int(micros))) => {
                self.tags.remove(key).map(|_| micros.unsigned_abs())
            }
            _ => None,
        };
        self.duration_nanos =
            untimed_micros.map_or(duration_nanos, |micros| micros.saturating_mul(1_000));
        self.start = match (start, untimed_micros, duration_nanos) {
            (0, ..) => SpanStart::Unknown,
            (_, Some(_), _) => SpanStart::FirstAnnotation(Reverse(start)),
            (_, None, 0) => SpanStart::Unfinished(Reverse(start)),
            (_, None, _) => SpanStart::Finished { duration_nanos, start },
        };
    }

    fn take_endpoint(&mut self, keys: &EndpointKeys) -> EndpointFields<'a> {
        match [keys.address, keys.ipv6, keys.port].map(|key| self.take_field(key)) {
            [Some(address), None, port] if is_ipv6(address) => [None, Some(address), port],
            fields => fields,
        }
    }

    fn take_field(&mut self, key: &str) -> Option<EncodedValue<'a>> {
        let displaced = self.tags.remove(zipkin::displaced(key).as_bytes());
        displaced
            .or_else(|| self.tags.remove(key.as_bytes()))
            .filter(|value| *value != EMPTY_STRING)
    }

    /// What all parts of a span have in common.
    pub(super) const fn id(&self) -> (&'a [u8], bool) {
        (self.span_id, self.is_shared)
    }

    fn local_endpoint(&self) -> [Option<&'a [u8]>; 4] {
        let [ipv4, ipv6, port] = self.local;
        [self.service.map(str::as_bytes), ipv4, ipv6, port]
    }

    /// Clients come first, as in Zipkin, and parts that say little about their span last.
    pub(super) fn rank(&self) -> impl Ord + use<'a> {
        let endpoint = self.local_endpoint().map(|field| (field.is_none(), field));
        (self.kind != Some(kind::CLIENT), Reverse(self.kind), endpoint)
    }

    /// The number of equal fields in the local endpoints, or `None` for parts of different spans.
    pub(super) fn agreement(&self, other: &SpanPart<'a>) -> Option<usize> {
        if self.kind.zip(other.kind).is_some_and(|(own, other)| own != other) {
            return None;
        }
        let fields = self.local_endpoint().into_iter().zip(other.local_endpoint());
        let known = fields.filter_map(|(own, other)| own.zip(other));
        known.map(|(own, other)| (own == other).then_some(1)).sum()
    }

    pub(super) fn absorb(&mut self, other: SpanPart<'a>) {
        self.records.extend(other.records);
        self.parent_id = self.parent_id.max(other.parent_id);
        self.name = self.name.max(other.name);
        self.kind = self.kind.max(other.kind);
        self.start = self.start.max(other.start);
        self.duration_nanos = self.duration_nanos.max(other.duration_nanos);
        self.status = self.status.max(other.status);
        self.service = self.service.max(other.service);
        self.local = std::array::from_fn(|at| self.local[at].max(other.local[at]));
        self.remote = std::array::from_fn(|at| self.remote[at].max(other.remote[at]));
        self.peer_service = self.peer_service.max(other.peer_service);
        for (key, value) in other.tags {
            let own = self.tags.entry(key).or_default();
            *own = value.max(*own);
        }
        self.events.extend(other.events);
    }

    pub(super) fn encode(&self) -> SpanRecord {
        let mut out = Vec::new();
        put_bytes_field(&mut out, 1, self.trace_id);
        put_bytes_field(&mut out, 2, self.span_id);
        put_unless_empty(&mut out, 4, self.parent_id);
        put_unless_empty(&mut out, 5, self.name.as_bytes());
        let kind = self.kind.unwrap_or(kind::INTERNAL);
        put_varint_field(&mut out, 6, i64::from(kind).cast_unsigned());
        self.put_times(&mut out);
        self.put_field(&mut out, zipkin::PEER_SERVICE, self.peer_service);
        for (keys, [ipv4, ipv6, port]) in
            [(zipkin::REMOTE, self.remote), (zipkin::LOCAL, self.local)]
        {
            self.put_field(&mut out, keys.address, ipv4.or(ipv6));
            self.put_field(&mut out, keys.ipv6, ipv4.and(ipv6));
            self.put_field(&mut out, keys.port, port);
        }
        self.tags.iter().for_each(|(key, value)| put_attribute(&mut out, key, value));
        self.events.iter().for_each(|(_, event)| put_bytes_field(&mut out, EVENTS, event));
        if self.status != (status::UNSET, "") {
            let start = begin_message(&mut out, 15);
            put_unless_empty(&mut out, 2, self.status.1.as_bytes());
            put_varint_field(&mut out, 3, i64::from(self.status.0).cast_unsigned());
            end_message(&mut out, start);
        }
        let resources = self.records.iter().map(|record| &record.resource);
        let resource = resources.max_by_key(|&resource| (resource.service_name(), resource));
        let resource = resource.cloned().unwrap_or_default();
        SpanRecord { resource, scope: self.scope(), bytes: out.into() }
    }

    /// The name and the version of the scope were tags, so they may come from different parts.
    fn scope(&self) -> Arc<ScopeRecord> {
        let scopes = || self.records.iter().map(|record| &record.scope);
        let views =
            || scopes().filter_map(|scope| Some((scope, ScopeView::parse(&scope.bytes).ok()?)));
        let name = views().map(|(_, view)| view.name).max().unwrap_or_default();
        let version = views().map(|(_, view)| view.version).max().unwrap_or_default();
        let complete = views().filter(|(_, view)| (view.name, view.version) == (name, version));
        if let Some(scope) = complete.map(|(scope, _)| scope).max() {
            return Arc::clone(scope);
        }
        let mut bytes = Vec::new();
        put_unless_empty(&mut bytes, 1, name.as_bytes());
        put_unless_empty(&mut bytes, 2, version.as_bytes());
        Arc::new(ScopeRecord { bytes: bytes.into(), schema_url: zipkin::SCHEMA_URL.into() })
    }

    fn put_times(&self, out: &mut Vec<u8>) {
        let (start, is_untimed) = match self.start {
            SpanStart::Unknown => (0, self.duration_nanos > 0),
            SpanStart::FirstAnnotation(Reverse(start)) => (start, true),
            SpanStart::Unfinished(Reverse(start)) | SpanStart::Finished { start, .. } => {
                (start, false)
            }
        };
        let end = if start == 0 { 0 } else { start.saturating_add(self.duration_nanos) };
        put_fixed64_field(out, 7, start);
        put_fixed64_field(out, 8, end);
        if is_untimed {
            let mut micros = Vec::new();
            put_varint_field(&mut micros, 3, self.duration_nanos / 1_000);
            put_attribute(out, zipkin::DURATION.as_bytes(), &micros);
        }
    }

    fn put_field(&self, out: &mut Vec<u8>, key: &str, value: Option<EncodedValue<'_>>) {
        if self.tags.contains_key(key.as_bytes()) {
            put_attribute(out, zipkin::displaced(key).as_bytes(), value.unwrap_or(EMPTY_STRING));
        } else if let Some(value) = value {
            put_attribute(out, key.as_bytes(), value);
        }
    }
}

fn is_ipv6(address: EncodedValue<'_>) -> bool {
    matches!(AnyValueView::parse(address), Ok(AnyValueView::String(text)) if text.contains(':'))
}

fn put_attribute(out: &mut Vec<u8>, key: &[u8], value: EncodedValue<'_>) {
    let start = begin_message(out, ATTRIBUTES);
    put_unless_empty(out, 1, key);
    put_bytes_field(out, 2, value);
    end_message(out, start);
}
