//! Counts traces by series.
//!
//! Names are numbers here, so the name of a service with a million spans is hashed only once.

pub(crate) mod attributes;
mod calls;
pub(crate) mod dimension_cache;
pub(crate) mod failures;
mod messages;
mod names;
mod origins;
mod requests;
pub(crate) mod roles;
mod trace;
mod walker;

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use clew_model::log_buckets::integer_bucket;
use clew_model::semconv::CountingRules;

use self::dimension_cache::DimensionCache;
use self::names::NameCategory;
use self::walker::{RequestClassId, TraceWalker};
use crate::buckets::{duration_bucket, from_legacy_bucket};
use crate::families::SeriesFamily;
use crate::histogram::DurationHistogram;
use crate::identity::{RequestKind, qualifier, split_qualifier};
use crate::ids::without_ids;
use crate::interner::Interner;
use crate::keys::{SeriesKey, SeriesShape};
use crate::minute::{Minute, to_minute};
use crate::options::RollupOptions;
use crate::projection::NameCache;
use crate::rollup::Rollup;
use crate::selection::{RollupSelection, ServiceSet};
use crate::series::{
    CallSide, ConnectionType, LONG_SPAN_NANOS, NamePrecision, SeriesTiming, TEXT_BYTES_MAX,
};
use crate::span::{RollupSpan, ServiceId, StringId};
use crate::stats::SeriesStats;

/// Cuts a name where rollups do.
pub fn truncate_text(text: &str) -> &str {
    if text.len() <= TEXT_BYTES_MAX {
        return text;
    }
    let end = (0..=TEXT_BYTES_MAX).rev().find(|end| text.is_char_boundary(*end));
    &text[..end.unwrap_or(0)]
}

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

/// Durations wait until there are this many. Then they are sorted by bucket all at once, which is
/// much cheaper than inserting each into its histogram.
const WAITING_MAX: usize = 1 << 20;

/// A series in a minute.
#[derive(Debug, Default)]
struct SeriesMinute {
    stats: SeriesStats,
    /// The number of the last trace that was counted here.
    trace: u64,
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
    /// Numbers the cells.
    cell_keys: Interner<(Minute, InternedSeries)>,
    cells: Vec<SeriesMinute>,
    /// Cell and bucket of the durations that are not in histograms yet.
    waiting: Vec<(u32, u16)>,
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
            cell_keys: Interner::default(),
            cells: Vec::new(),
            waiting: Vec::new(),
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
            self.intern_text(&without_ids(name))
        } else {
            self.intern_text(name)
        }
    }

    /// The number for a string, of which only the first [`TEXT_BYTES_MAX`] bytes count.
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
        self.cells.is_empty()
    }

    /// Returns and resets what was counted. Numbers of names stay valid.
    pub fn take(&mut self) -> Rollup {
        self.fill_histograms();
        let cell_keys = std::mem::take(&mut self.cell_keys).into_all();
        let mut rollup = Rollup { without_ids: self.options.replace_ids, ..Rollup::default() };
        let keys = cell_keys.iter().map(|(_, series)| self.key(*series));
        let numbers = rollup.keys.import(self.texts.all(), keys);
        self.failure_keys = Interner::default();
        for (((minute, series), number), SeriesMinute { mut stats, .. }) in
            cell_keys.into_iter().zip(numbers).zip(std::mem::take(&mut self.cells))
        {
            if !self.selection.histograms.contains(series.family()) {
                stats.durations = DurationHistogram::count_only(stats.count);
            }
            rollup.minutes.entry(minute).or_default().push(number, stats);
        }
        rollup.project(&self.selection);
        rollup
    }

    fn fill_histograms(&mut self) {
        let histograms = DurationHistogram::build_many(self.cells.len(), &self.waiting);
        for (cell, more) in self.cells.iter_mut().zip(histograms) {
            let earlier = std::mem::replace(&mut cell.stats.durations, more);
            cell.stats.durations.merge(&earlier);
        }
        self.waiting.clear();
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
        failed: bool,
        bytes: u64,
    ) {
        if let Some(minute) = self.selected_minute(time, service) {
            let number = self.cell_keys.intern((minute, series));
            self.count_in(number, series.family(), nanos, failed, bytes);
        }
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
        let (dimensions, failed) = (self.call_dimensions(served), call.failed() || served.failed());
        self.for_each_timing(call.start, call.nanos.max(served.nanos), |builder, time, timing| {
            let Some(minute) = builder.selected_minute(time, client) else { return };
            let cell = |side| {
                (
                    minute,
                    InternedSeries::Call { client, server, connection, side, dimensions, timing },
                )
            };
            // The cell of the server's side is always the next one, which saves a search.
            let number = builder.cell_keys.intern(cell(CallSide::Client));
            if number as usize == builder.cells.len() {
                builder.cell_keys.add(cell(CallSide::Server));
            }
            builder.count_in(number, SeriesFamily::Calls, call.nanos, failed, 0);
            builder.count_in(number + 1, SeriesFamily::Calls, served.nanos, failed, 0);
        });
    }

    /// Counts how long a message waited for its consumer.
    fn count_queue_time(&mut self, producer: &RollupSpan, consumer: &RollupSpan) {
        if self.is_selected(SeriesFamily::Calls) {
            let series = InternedSeries::Call {
                client: producer.service,
                server: consumer.service,
                connection: ConnectionType::Messaging,
                side: CallSide::Queue,
                dimensions: self.call_dimensions(consumer),
                timing: SeriesTiming::Once,
            };
            let waited = consumer.start.saturating_sub(producer.end());
            self.count(consumer.start, producer.service, series, waited, false, 0);
        }
    }

    /// Counts an event in a cell, which may be the next new one.
    #[inline(always)]
    fn count_in(
        &mut self,
        number: u32,
        family: SeriesFamily,
        nanos: u64,
        failed: bool,
        bytes: u64,
    ) {
        if number as usize == self.cells.len() {
            self.cells.push(SeriesMinute::default());
        }
        let SeriesMinute { stats, trace } = &mut self.cells[number as usize];
        stats.add_to_totals(nanos, failed, bytes);
        if matches!(family, SeriesFamily::OwnTimes | SeriesFamily::Gaps) {
            stats.repeated += u64::from(std::mem::replace(trace, self.trace) == self.trace);
        }
        if self.selection.histograms.contains(family) {
            let bucket = match self.options.is_legacy() {
                true => from_legacy_bucket(integer_bucket(nanos)),
                false => duration_bucket(nanos),
            };
            self.waiting.push((number, bucket));
            if self.waiting.len() >= WAITING_MAX {
                self.fill_histograms();
            }
        }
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
