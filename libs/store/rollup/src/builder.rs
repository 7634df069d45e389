//! Counts traces by series.
//!
//! Names are numbers here, so the name of a service with a million spans is hashed only once.

pub(crate) mod attributes;
mod calls;
mod counter;
pub(crate) mod dimension_cache;
pub(crate) mod failures;
pub(crate) mod idle;
mod layers;
mod messages;
mod names;
mod origins;
mod requests;
pub(crate) mod roles;
mod trace;
mod walker;
mod weights;

use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use clew_model::log_buckets::integer_bucket;
use clew_model::semconv::CountingRules;

use self::counter::{CellCounter, EventOutcome, SeriesEvent};
use self::dimension_cache::DimensionCache;
use self::names::NameCategory;
use self::walker::{RequestClassId, TraceWalker};
use crate::buckets::{duration_bucket, from_legacy_bucket};
use crate::cells::SeriesCells;
use crate::families::SeriesFamily;
use crate::histogram::DurationHistogram;
use crate::identity::{RequestKind, qualifier, split_qualifier};
use crate::ids::stored_pattern;
use crate::interner::Interner;
use crate::keys::{SeriesKey, SeriesShape};
use crate::minute::{Minute, to_minute};
use crate::options::RollupOptions;
use crate::projection::NameCache;
use crate::rollup::Rollup;
use crate::selection::{RollupSelection, ServiceSet};
use crate::series::{
    CallSide, ConnectionType, LONG_SPAN_NANOS, NamePrecision, SeriesTiming, truncate_text,
};
use crate::span::{RollupSpan, ServiceId, StringId};

/// A series with numbers instead of names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum InternedSeries {
    Operation {
        service: ServiceId,
        name: StringId,
        kind: u8,
        status: u8,
        dimensions: StringId,
        timing: SeriesTiming,
    },
    Call {
        client: ServiceId,
        server: ServiceId,
        connection: ConnectionType,
        side: CallSide,
        dimensions: StringId,
        timing: SeriesTiming,
    },
    Request {
        class: RequestClassId,
        weight: StringId,
    },
    Own {
        class: RequestClassId,
        service: ServiceId,
        operation: StringId,
        weight: StringId,
    },
    Gap {
        class: RequestClassId,
        client: ServiceId,
        server: ServiceId,
        operation: StringId,
        weight: StringId,
    },
    Peer {
        client: ServiceId,
        server: ServiceId,
        address: StringId,
    },
    /// The number of its key.
    Failure(u32),
}

/// This runs several times for every span, and one write is quicker than one for each field.
impl Hash for InternedSeries {
    #[inline]
    fn hash<H: Hasher>(&self, state: &mut H) {
        let fields = match *self {
            InternedSeries::Operation { service, name, kind, status, dimensions, timing } => [
                service.0,
                name.0,
                dimensions.0,
                u32::from_le_bytes([kind, status, timing as u8, 0xf0]),
            ],
            InternedSeries::Call { client, server, connection, side, dimensions, timing } => [
                client.0,
                server.0,
                dimensions.0,
                u32::from_le_bytes([connection as u8, side as u8, timing as u8, 0xf1]),
            ],
            InternedSeries::Request { class, weight } => [class.0, weight.0, 0, u32::MAX - 2],
            InternedSeries::Own { class, service, operation, weight } => {
                [class.0, service.0, operation.0, !weight.0]
            }
            InternedSeries::Gap { class, client, server, operation, weight } => {
                [class.0, client.0 ^ weight.0.rotate_left(16), server.0, operation.0]
            }
            InternedSeries::Peer { client, server, address } => {
                [client.0, server.0, address.0, u32::MAX - 3]
            }
            InternedSeries::Failure(key) => [key, 0, 0, u32::MAX - 4],
        };
        state.write_u128(fields.into_iter().fold(0, |all, field| all << 32 | u128::from(field)));
    }
}

impl InternedSeries {
    const fn family(self) -> SeriesFamily {
        match self {
            InternedSeries::Operation { .. } => SeriesFamily::Operations,
            InternedSeries::Call { .. } => SeriesFamily::Calls,
            InternedSeries::Peer { .. } => SeriesFamily::Peers,
            InternedSeries::Failure(_) => SeriesFamily::Failures,
            InternedSeries::Request { .. } => SeriesFamily::Requests,
            InternedSeries::Own { .. } => SeriesFamily::OwnTimes,
            InternedSeries::Gap { .. } => SeriesFamily::Gaps,
        }
    }
}

#[derive(Debug)]
pub struct RollupBuilder {
    selection: RollupSelection,
    pub(crate) options: RollupOptions,
    pub(crate) texts: Interner<Arc<str>>,
    /// Their names and [qualifiers](qualifier).
    pub(crate) services: Interner<(StringId, StringId)>,
    /// For the qualifier of a service, that of its peers.
    peer_qualifiers: NameCache<u32>,
    name_category: NameCache<NameCategory>,
    /// Whether each service is selected. Empty if all are.
    selected: Vec<bool>,
    dimensions: DimensionCache,
    classes: Interner<(ServiceId, StringId, RequestKind)>,
    failure_keys: Interner<SeriesKey>,
    cells: CellCounter,
    /// The number of the current trace.
    pub(crate) trace: u64,
    /// The rules by which the current trace counts.
    trace_rules: CountingRules,
    pub(crate) walk: TraceWalker,
}

impl RollupBuilder {
    pub fn new(selection: RollupSelection) -> RollupBuilder {
        RollupBuilder {
            selection,
            options: RollupOptions::DEFAULT,
            selected: Vec::new(),
            dimensions: DimensionCache::default(),
            texts: Interner::default(),
            services: Interner::default(),
            peer_qualifiers: NameCache::default(),
            name_category: NameCache::default(),
            classes: Interner::default(),
            failure_keys: Interner::default(),
            cells: CellCounter::default(),
            trace: 0,
            trace_rules: CountingRules::LATEST,
            walk: TraceWalker::default(),
        }
    }

    #[must_use]
    pub fn with_options(self, options: RollupOptions) -> RollupBuilder {
        RollupBuilder { trace_rules: options.rules, options, ..self }
    }

    /// The number for the name of a span.
    pub fn operation(&mut self, name: &str) -> StringId {
        // Truncate the name first, because an index has no more than that.
        let name = truncate_text(name);
        if self.options.replace_ids {
            self.intern_text(&stored_pattern(name))
        } else {
            self.intern_text(name)
        }
    }

    /// The number for a string, of which only the first [`crate::TEXT_BYTES_MAX`] bytes count.
    pub fn intern_text(&mut self, text: &str) -> StringId {
        self.intern_whole(truncate_text(text))
    }

    pub(crate) fn intern_whole(&mut self, text: &str) -> StringId {
        let known = self.texts.find(text);
        StringId(known.unwrap_or_else(|| self.texts.add(Arc::from(text))))
    }

    pub fn service(&mut self, name: &str, namespace: &str) -> ServiceId {
        self.service_in(name, namespace, "")
    }

    pub fn service_in(&mut self, name: &str, namespace: &str, environment: &str) -> ServiceId {
        let environment = if self.options.rules >= CountingRules::V2 { environment } else { "" };
        let qualifier = qualifier(truncate_text(namespace), truncate_text(environment));
        let names = (self.intern_text(name), self.intern_whole(&qualifier));
        self.intern_service(names)
    }

    fn intern_service(&mut self, names: (StringId, StringId)) -> ServiceId {
        let number = self.services.intern(names);
        if self.selection.services != ServiceSet::All && number as usize == self.selected.len() {
            self.selected.push(self.selection.services.contains(&self.texts[names.0.0]));
        }
        ServiceId(number)
    }

    /// The number for something without spans, in the environment of the service that it talks to.
    fn peer_service(&mut self, name: StringId, neighbour: ServiceId) -> ServiceId {
        let own = self.service_names(neighbour).1.0;
        let of_peer = self.peer_qualifiers.get(own, || {
            let of_peer = Arc::from(qualifier("", split_qualifier(&self.texts[own]).1));
            self.texts.intern(of_peer)
        });
        self.intern_service((name, StringId(of_peer)))
    }

    pub fn len(&self) -> usize {
        self.cells.len()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns and resets what was counted. Numbers of names stay valid.
    pub fn take(&mut self) -> Rollup {
        let (cell_keys, stats) = std::mem::take(&mut self.cells).finish();
        let mut rollup = Rollup { without_ids: self.options.replace_ids, ..Rollup::default() };
        let keys = cell_keys.iter().map(|(_, series)| self.key(*series));
        let numbers = rollup.keys.import(self.texts.all(), keys);
        self.failure_keys = Interner::default();
        let mut lengths = BTreeMap::<Minute, usize>::new();
        cell_keys.iter().for_each(|(minute, _)| *lengths.entry(*minute).or_default() += 1);
        rollup.minutes.extend(
            lengths
                .into_iter()
                .map(|(minute, length)| (minute, SeriesCells::with_capacity(length))),
        );
        for (((minute, series), number), mut stats) in cell_keys.into_iter().zip(numbers).zip(stats)
        {
            match self.selection.histograms.contains(series.family()) {
                true => stats.durations.sort(),
                false => stats.durations = DurationHistogram::count_only(stats.count),
            }
            rollup.minutes.entry(minute).or_default().push(number, stats);
        }
        rollup.project(&self.selection);
        rollup
    }

    pub(crate) fn is_selected(&self, family: SeriesFamily) -> bool {
        self.selection.families.contains(family)
    }

    /// The minute in which an event of a service counts, if it does. `time` is in nanoseconds since
    /// 1970.
    #[inline(always)]
    fn selected_minute(&self, time: u64, service: ServiceId) -> Option<Minute> {
        let is_selected = self.selected.get(service.0 as usize).is_none_or(|selected| *selected);
        self.selection.aligned_minute(to_minute(time)).filter(|_| is_selected)
    }

    /// Counts one event of a series that is stored under `service`.
    #[inline(always)]
    fn count(
        &mut self,
        time: u64,
        service: ServiceId,
        series: InternedSeries,
        nanos: u64,
        outcome: impl Into<EventOutcome>,
        bytes: u64,
    ) {
        let Some(step) = self.selected_minute(time, service) else { return };
        let bucket = self.selection.histograms.contains(series.family()).then(|| {
            match self.options.is_legacy() {
                true => from_legacy_bucket(integer_bucket(nanos)),
                false => duration_bucket(nanos),
            }
        });
        let (cell, trace, minute) = ((step, series), self.trace, to_minute(time));
        let (outcome, rules) = (outcome.into(), self.trace_rules);
        self.cells.add(SeriesEvent { cell, trace, minute, nanos, bytes, outcome, rules, bucket });
    }

    /// Calls `count` with the times at which an event counts.
    #[inline(always)]
    fn for_each_timing(
        &mut self,
        start: u64,
        nanos: u64,
        count: impl Fn(&mut RollupBuilder, u64, SeriesTiming),
    ) {
        let is_long = nanos > LONG_SPAN_NANOS && !self.options.is_legacy();
        let long =
            [(start, SeriesTiming::AtStart), (start.saturating_add(nanos), SeriesTiming::AtEnd)];
        let short = [(start, SeriesTiming::Once)];
        for (time, timing) in if is_long { &long[..] } else { &short } {
            count(self, *time, *timing);
        }
    }

    #[inline]
    fn count_operation(&mut self, span: &RollupSpan) {
        let RollupSpan { service, name, kind, status, start, nanos, bytes, .. } = *span;
        let dimensions = self.operation_dimensions(span);
        self.for_each_timing(start, nanos, |builder, time, timing| {
            let series =
                InternedSeries::Operation { service, name, kind, status, dimensions, timing };
            builder.count(time, service, series, nanos, span.failed(), bytes);
        });
    }

    /// Counts both sides of a call, each with the duration of its span.
    fn count_call(
        &mut self,
        (client, server): (ServiceId, ServiceId),
        connection: ConnectionType,
        call: &RollupSpan,
        served: &RollupSpan,
    ) {
        if !self.is_selected(SeriesFamily::Calls) {
            return;
        }
        let dimensions = self.call_dimensions(served);
        let outcome = EventOutcome::of_call(call, served);
        self.for_each_timing(call.start, call.nanos.max(served.nanos), |builder, time, timing| {
            for (side, nanos) in [(CallSide::Client, call.nanos), (CallSide::Server, served.nanos)]
            {
                let series =
                    InternedSeries::Call { client, server, connection, side, dimensions, timing };
                builder.count(time, client, series, nanos, outcome, 0);
            }
        });
    }

    pub(crate) fn resolve_text(&self, number: StringId) -> &Arc<str> {
        &self.texts[number.0]
    }

    /// The name and the qualifier of a service.
    pub(crate) fn service_names(&self, service: ServiceId) -> (StringId, StringId) {
        self.services[service.0]
    }

    fn key(&self, series: InternedSeries) -> SeriesKey {
        let key = |shape, pairs: &[(StringId, StringId)], last: Option<StringId>| {
            let pairs = pairs.iter().flat_map(|(first, second)| [*first, *second]);
            SeriesKey::new(shape, pairs.chain(last).map(|name| name.0))
        };
        let of = |service| self.service_names(service);
        let of_request = |shape: fn(RequestKind) -> SeriesShape,
                          class: RequestClassId,
                          own: &[StringId],
                          weight| {
            let (service, operation, kind) = self.classes[class.0];
            let (name, qualifier) = of(service);
            let names =
                [name, operation].into_iter().chain(own.iter().copied()).chain([qualifier, weight]);
            SeriesKey::new(shape(kind), names.map(|name| name.0))
        };
        match series {
            InternedSeries::Failure(key) => self.failure_keys[key],
            InternedSeries::Operation { service, name, kind, status, dimensions, timing } => {
                let shape = SeriesShape::Operation {
                    kind,
                    status,
                    precision: NamePrecision::Exact,
                    timing,
                };
                let mut key = key(shape, &[of(service), (name, dimensions)], None);
                if self.options.replace_ids {
                    key.mark_pattern(self.texts.all());
                }
                key
            }
            InternedSeries::Call { client, server, connection, side, dimensions, timing } => key(
                SeriesShape::Call { connection, side, timing },
                &[of(client), of(server)],
                Some(dimensions),
            ),
            InternedSeries::Request { class, weight } => {
                of_request(SeriesShape::Request, class, &[], weight)
            }
            InternedSeries::Own { class, service, operation, weight } => {
                let (name, qualifier) = of(service);
                of_request(SeriesShape::Own, class, &[name, qualifier, operation], weight)
            }
            InternedSeries::Gap { class, client, server, operation, weight } => {
                let (client, server) = (of(client), of(server));
                of_request(
                    SeriesShape::Gap,
                    class,
                    &[client.0, client.1, server.0, server.1, operation],
                    weight,
                )
            }
            InternedSeries::Peer { client, server, address } => {
                key(SeriesShape::Peer, &[of(client), of(server)], Some(address))
            }
        }
    }
}
