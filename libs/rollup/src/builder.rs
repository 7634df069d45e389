//! Counts traces by series.
//!
//! Names are numbers here, so the name of a service with a million spans is hashed only once.

use std::hash::{Hash, Hasher};
use std::ops::Range;
use std::sync::Arc;

use clew_model::otlp::AnyValueView;
use clew_model::otlp::view::resource_attributes;

use crate::buckets::duration_bucket;
use crate::histogram::DurationHistogram;
use crate::interner::Interner;
use crate::keys::{SeriesKey, SeriesShape};
use crate::trace::TraceWalker;
use crate::{
    CallSide, ConnectionType, FamilySet, Minute, Rollup, SeriesFamily, SeriesStats, to_minute,
    without_ids,
};

/// What to count.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct RollupSelection {
    /// Only spans that start in these minutes count.
    pub minutes: Range<Minute>,
    /// Number of minutes that are combined into one, under the first of them. All of these are
    /// multiples of this number.
    pub step: u32,
    pub families: FamilySet,
    /// The families whose histograms are needed, which are most of the work. In the others, all
    /// durations are in the lowest bucket, but their sums are right.
    pub histograms: FamilySet,
}

impl RollupSelection {
    pub const ALL: RollupSelection = RollupSelection {
        minutes: 0..Minute::MAX,
        step: 1,
        families: FamilySet::ALL,
        histograms: FamilySet::ALL,
    };

    /// The first of the combined minutes, or `None` if the minute does not count.
    #[inline]
    pub fn aligned_minute(&self, minute: Minute) -> Option<Minute> {
        // A division is slow, and this runs several times for every span.
        let first = || if self.step <= 1 { minute } else { minute - minute % self.step };
        self.minutes.contains(&minute).then(first)
    }
}

/// Names are truncated to this many bytes, as in indexes.
pub const TEXT_BYTES_MAX: usize = 256;

/// Truncates between two characters.
fn truncate_text(text: &str) -> &str {
    if text.len() <= TEXT_BYTES_MAX {
        return text;
    }
    let end = (0..=TEXT_BYTES_MAX).rev().find(|end| text.is_char_boundary(*end));
    &text[..end.unwrap_or(0)]
}

/// The number that a [`RollupBuilder`] gives to a string.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct StringId(pub(crate) u32);

/// The number that a [`RollupBuilder`] gives to a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ServiceId(pub(crate) u32);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct RequestClassId(u32);

/// A series with numbers instead of names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum InternedSeries {
    Operation { service: ServiceId, name: StringId, kind: u8, status: u8 },
    Call { client: ServiceId, server: ServiceId, connection: ConnectionType, side: CallSide },
    Request(RequestClassId),
    Own { class: RequestClassId, service: ServiceId, operation: StringId },
    Gap { class: RequestClassId, client: ServiceId, server: ServiceId, operation: StringId },
}

/// This runs several times for every span, and one write is quicker than one for each field.
impl Hash for InternedSeries {
    #[inline]
    fn hash<H: Hasher>(&self, state: &mut H) {
        let fields = match *self {
            InternedSeries::Operation { service, name, kind, status } => {
                [service.0, name.0, u32::from_le_bytes([kind, status, 0, 0]), u32::MAX]
            }
            InternedSeries::Call { client, server, connection, side } => {
                [client.0, server.0, (connection as u32) << 1 | side as u32, u32::MAX - 1]
            }
            InternedSeries::Request(class) => [class.0, 0, 0, u32::MAX - 2],
            InternedSeries::Own { class, service, operation } => {
                [class.0, service.0, operation.0, u32::MAX - 3]
            }
            InternedSeries::Gap { class, client, server, operation } => {
                [class.0, client.0, server.0, operation.0]
            }
        };
        state.write_u128(fields.into_iter().fold(0, |all, field| all << 32 | u128::from(field)));
    }
}

impl InternedSeries {
    const fn family(self) -> SeriesFamily {
        match self {
            InternedSeries::Operation { .. } => SeriesFamily::Operations,
            InternedSeries::Call { .. } => SeriesFamily::Calls,
            InternedSeries::Request(_) => SeriesFamily::Requests,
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
    wanted: RollupSelection,
    pub(crate) replaces_ids: bool,
    pub(crate) texts: Interner<Arc<str>>,
    pub(crate) services: Interner<(StringId, StringId)>,
    /// Caches the services that have no namespace, indexed by name number.
    plain_services: Vec<Option<ServiceId>>,
    classes: Interner<(StringId, StringId)>,
    /// Numbers the cells.
    places: Interner<(Minute, InternedSeries)>,
    cells: Vec<SeriesMinute>,
    /// Cell and bucket of the durations that are not in histograms yet.
    waiting: Vec<(u32, u16)>,
    /// The number of the current trace.
    pub(crate) trace: u64,
    pub(crate) walk: TraceWalker,
}

impl RollupBuilder {
    pub fn new(wanted: RollupSelection) -> RollupBuilder {
        RollupBuilder {
            wanted,
            replaces_ids: false,
            texts: Interner::default(),
            services: Interner::default(),
            plain_services: Vec::new(),
            classes: Interner::default(),
            places: Interner::default(),
            cells: Vec::new(),
            waiting: Vec::new(),
            trace: 0,
            walk: TraceWalker::default(),
        }
    }

    /// Sets whether IDs in the names of operations are [replaced](without_ids).
    #[must_use]
    pub fn replacing_ids(self, replaces_ids: bool) -> RollupBuilder {
        RollupBuilder { replaces_ids, ..self }
    }

    /// The number for the name of a span.
    pub fn operation(&mut self, name: &str) -> StringId {
        // Truncate the name first, because an index has no more than that.
        let name = truncate_text(name);
        if self.replaces_ids {
            self.intern_text(&without_ids(name))
        } else {
            self.intern_text(name)
        }
    }

    /// The number for a string, of which only the first [`TEXT_BYTES_MAX`] bytes count.
    pub fn intern_text(&mut self, text: &str) -> StringId {
        let text = truncate_text(text);
        let known = self.texts.find(text);
        StringId(known.unwrap_or_else(|| self.texts.add(Arc::from(text))))
    }

    pub fn service(&mut self, name: &str, namespace: &str) -> ServiceId {
        let names = (self.intern_text(name), self.intern_text(namespace));
        ServiceId(self.services.intern(names))
    }

    /// The number for the service of a resource, given as an encoded message. If a key is repeated,
    /// the first one counts.
    pub fn service_of_resource(&mut self, message: &[u8]) -> ServiceId {
        let text = |key: &str| {
            let mut pairs = resource_attributes(message).filter_map(Result::ok);
            match pairs.find(|pair| pair.key == key).map(|pair| pair.value) {
                Some(AnyValueView::String(text)) => text,
                _ => "",
            }
        };
        self.service(text("service.name"), text("service.namespace"))
    }

    /// The number for a service without a namespace.
    pub(crate) fn service_named(&mut self, name: StringId) -> ServiceId {
        let at = name.0 as usize;
        if let Some(Some(known)) = self.plain_services.get(at) {
            return *known;
        }
        let names = (name, self.intern_text(""));
        self.plain_services.resize(self.plain_services.len().max(at + 1), None);
        *self.plain_services[at].insert(ServiceId(self.services.intern(names)))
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
        let places = std::mem::take(&mut self.places).into_all();
        let mut rollup = Rollup { without_ids: self.replaces_ids, ..Rollup::default() };
        let keys = places.iter().map(|(_, series)| self.key(*series));
        let numbers = rollup.keys.import(self.texts.all(), keys);
        for (((minute, series), number), SeriesMinute { mut stats, .. }) in
            places.into_iter().zip(numbers).zip(std::mem::take(&mut self.cells))
        {
            if !self.wanted.histograms.contains(series.family()) {
                stats.durations = DurationHistogram::count_only(stats.count);
            }
            rollup.minutes.entry(minute).or_default().push(number, stats);
        }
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

    pub(crate) fn is_wanted(&self, family: SeriesFamily) -> bool {
        self.wanted.families.contains(family)
    }

    /// Counts one event of a series. `start` is in nanoseconds since 1970.
    #[inline(always)]
    pub(crate) fn count(
        &mut self,
        start: u64,
        series: InternedSeries,
        nanos: u64,
        failed: bool,
        bytes: u64,
    ) {
        if let Some(minute) = self.wanted.aligned_minute(to_minute(start)) {
            let number = self.places.intern((minute, series));
            self.count_in(number, series.family(), nanos, failed, bytes);
        }
    }

    /// Counts both sides of a call, each with its own duration.
    pub(crate) fn count_call(
        &mut self,
        start: u64,
        (client, server): (ServiceId, ServiceId),
        connection: ConnectionType,
        (of_client, of_server): (u64, u64),
        failed: bool,
    ) {
        let minute = self.wanted.aligned_minute(to_minute(start));
        let Some(minute) = minute.filter(|_| self.is_wanted(SeriesFamily::Calls)) else { return };
        let place = |side| (minute, InternedSeries::Call { client, server, connection, side });
        // The cell of the server's side is always the next one, which saves a search.
        let number = self.places.intern(place(CallSide::Client));
        if number as usize == self.cells.len() {
            self.places.add(place(CallSide::Server));
        }
        self.count_in(number, SeriesFamily::Calls, of_client, failed, 0);
        self.count_in(number + 1, SeriesFamily::Calls, of_server, failed, 0);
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
        if self.wanted.histograms.contains(family) {
            self.waiting.push((number, duration_bucket(nanos)));
            if self.waiting.len() >= WAITING_MAX {
                self.fill_histograms();
            }
        }
    }

    pub(crate) fn class(&mut self, service: ServiceId, operation: StringId) -> RequestClassId {
        let name = self.service_names(service).0;
        RequestClassId(self.classes.intern((name, operation)))
    }

    /// The class of requests whose root is missing.
    pub(crate) fn no_class(&mut self) -> RequestClassId {
        let nothing = self.intern_text("");
        RequestClassId(self.classes.intern((nothing, nothing)))
    }

    pub(crate) fn resolve_text(&self, number: StringId) -> &Arc<str> {
        &self.texts[number.0]
    }

    /// The name and the namespace of a service.
    pub(crate) fn service_names(&self, service: ServiceId) -> (StringId, StringId) {
        self.services[service.0]
    }

    fn key(&self, series: InternedSeries) -> SeriesKey {
        let key = |shape, pairs: &[(StringId, StringId)], last: Option<StringId>| {
            let pairs = pairs.iter().flat_map(|(first, second)| [*first, *second]);
            SeriesKey::new(shape, pairs.chain(last).map(|name| name.0))
        };
        let (of, class) =
            (|service| self.service_names(service), |of: RequestClassId| self.classes[of.0]);
        match series {
            InternedSeries::Operation { service, name, kind, status } => {
                key(SeriesShape::Operation { kind, status }, &[of(service)], Some(name))
            }
            InternedSeries::Call { client, server, connection, side } => {
                key(SeriesShape::Call { connection, side }, &[of(client), of(server)], None)
            }
            InternedSeries::Request(request) => key(SeriesShape::Request, &[class(request)], None),
            InternedSeries::Own { class: request, service, operation } => {
                key(SeriesShape::Own, &[class(request), of(service)], Some(operation))
            }
            InternedSeries::Gap { class: request, client, server, operation } => {
                key(SeriesShape::Gap, &[class(request), of(client), of(server)], Some(operation))
            }
        }
    }
}
