//! Counts traces by series.
//!
//! Names are numbers here, so the name of a service with a million spans is hashed only once.

use std::hash::{Hash, Hasher};
use std::ops::Range;
use std::sync::Arc;

use clew_model::otlp::AnyValueView;
use clew_model::otlp::view::resource_attributes;

use crate::buckets::bucket_of;
use crate::durations::Durations;
use crate::keys::{Key, Shape};
use crate::numbers::Numbers;
use crate::trace::Walk;
use crate::{Connection, Families, Family, Figures, Minute, Rollup, Side, minute_of, without_ids};

/// What to count.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Wanted {
    /// Only spans that start in these minutes count.
    pub minutes: Range<Minute>,
    /// Number of minutes that are combined into one, under the first of them. All of these are
    /// multiples of this number.
    pub step: u32,
    pub families: Families,
    /// The families whose histograms are needed, which are most of the work. In the others, all
    /// durations are in the lowest bucket, but their sums are right.
    pub histograms: Families,
}

impl Wanted {
    pub const ALL: Wanted = Wanted {
        minutes: 0..Minute::MAX,
        step: 1,
        families: Families::ALL,
        histograms: Families::ALL,
    };

    /// The first of the combined minutes, or `None` if the minute does not count.
    #[inline]
    pub fn place_of(&self, minute: Minute) -> Option<Minute> {
        // A division is slow, and this runs several times for every span.
        let first = || if self.step <= 1 { minute } else { minute - minute % self.step };
        self.minutes.contains(&minute).then(first)
    }
}

/// Names are truncated to this many bytes, as in indexes.
pub const TEXT_BYTES_MAX: usize = 256;

/// Truncates between two characters.
fn beginning(text: &str) -> &str {
    if text.len() <= TEXT_BYTES_MAX {
        return text;
    }
    let end = (0..=TEXT_BYTES_MAX).rev().find(|end| text.is_char_boundary(*end));
    &text[..end.unwrap_or(0)]
}

/// The number that a [`Counter`] gives to a string.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct TextNumber(pub(crate) u32);

/// The number that a [`Counter`] gives to a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ServiceNumber(pub(crate) u32);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct ClassNumber(u32);

/// A series with numbers instead of names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Numbered {
    Operation { service: ServiceNumber, name: TextNumber, kind: u8, status: u8 },
    Call { client: ServiceNumber, server: ServiceNumber, connection: Connection, side: Side },
    Request(ClassNumber),
    Own { class: ClassNumber, service: ServiceNumber, operation: TextNumber },
    Gap { class: ClassNumber, client: ServiceNumber, server: ServiceNumber, operation: TextNumber },
}

/// This runs several times for every span, and one write is quicker than one for each field.
impl Hash for Numbered {
    #[inline]
    fn hash<H: Hasher>(&self, state: &mut H) {
        let fields = match *self {
            Numbered::Operation { service, name, kind, status } => {
                [service.0, name.0, u32::from_le_bytes([kind, status, 0, 0]), u32::MAX]
            }
            Numbered::Call { client, server, connection, side } => {
                [client.0, server.0, (connection as u32) << 1 | side as u32, u32::MAX - 1]
            }
            Numbered::Request(class) => [class.0, 0, 0, u32::MAX - 2],
            Numbered::Own { class, service, operation } => {
                [class.0, service.0, operation.0, u32::MAX - 3]
            }
            Numbered::Gap { class, client, server, operation } => {
                [class.0, client.0, server.0, operation.0]
            }
        };
        state.write_u128(fields.into_iter().fold(0, |all, field| all << 32 | u128::from(field)));
    }
}

impl Numbered {
    const fn family(self) -> Family {
        match self {
            Numbered::Operation { .. } => Family::Operations,
            Numbered::Call { .. } => Family::Calls,
            Numbered::Request(_) => Family::Requests,
            Numbered::Own { .. } => Family::OwnTimes,
            Numbered::Gap { .. } => Family::Gaps,
        }
    }
}

/// Durations wait until there are this many. Then they are sorted by bucket all at once, which is
/// much cheaper than inserting each into its histogram.
const WAITING_MAX: usize = 1 << 20;

/// A series in a minute.
#[derive(Debug, Default)]
struct Cell {
    figures: Figures,
    /// The number of the last trace that was counted here.
    trace: u64,
}

#[derive(Debug)]
pub struct Counter {
    wanted: Wanted,
    pub(crate) replaces_ids: bool,
    pub(crate) texts: Numbers<Arc<str>>,
    pub(crate) services: Numbers<(TextNumber, TextNumber)>,
    /// Caches the services that have no namespace, indexed by name number.
    plain_services: Vec<Option<ServiceNumber>>,
    classes: Numbers<(TextNumber, TextNumber)>,
    /// Numbers the cells.
    places: Numbers<(Minute, Numbered)>,
    cells: Vec<Cell>,
    /// Cell and bucket of the durations that are not in histograms yet.
    waiting: Vec<(u32, u16)>,
    /// The number of the current trace.
    pub(crate) trace: u64,
    pub(crate) walk: Walk,
}

impl Counter {
    pub fn new(wanted: Wanted) -> Counter {
        Counter {
            wanted,
            replaces_ids: false,
            texts: Numbers::default(),
            services: Numbers::default(),
            plain_services: Vec::new(),
            classes: Numbers::default(),
            places: Numbers::default(),
            cells: Vec::new(),
            waiting: Vec::new(),
            trace: 0,
            walk: Walk::default(),
        }
    }

    /// Sets whether IDs in the names of operations are [replaced](without_ids).
    #[must_use]
    pub fn replacing_ids(self, replaces_ids: bool) -> Counter {
        Counter { replaces_ids, ..self }
    }

    /// The number for the name of a span.
    pub fn operation(&mut self, name: &str) -> TextNumber {
        // Truncate the name first, because an index has no more than that.
        let name = beginning(name);
        if self.replaces_ids { self.text(&without_ids(name)) } else { self.text(name) }
    }

    /// The number for a string, of which only the first [`TEXT_BYTES_MAX`] bytes count.
    pub fn text(&mut self, text: &str) -> TextNumber {
        let text = beginning(text);
        let known = self.texts.find(text);
        TextNumber(known.unwrap_or_else(|| self.texts.add(Arc::from(text))))
    }

    pub fn service(&mut self, name: &str, namespace: &str) -> ServiceNumber {
        let names = (self.text(name), self.text(namespace));
        ServiceNumber(self.services.number(names))
    }

    /// The number for the service of a resource, given as an encoded message. If a key is repeated,
    /// the first one counts.
    pub fn service_of_resource(&mut self, message: &[u8]) -> ServiceNumber {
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
    pub(crate) fn service_named(&mut self, name: TextNumber) -> ServiceNumber {
        let at = name.0 as usize;
        if let Some(Some(known)) = self.plain_services.get(at) {
            return *known;
        }
        let names = (name, self.text(""));
        self.plain_services.resize(self.plain_services.len().max(at + 1), None);
        *self.plain_services[at].insert(ServiceNumber(self.services.number(names)))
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
        for (((minute, series), number), Cell { mut figures, .. }) in
            places.into_iter().zip(numbers).zip(std::mem::take(&mut self.cells))
        {
            if !self.wanted.histograms.has(series.family()) {
                figures.durations = Durations::unknown(figures.count);
            }
            rollup.minutes.entry(minute).or_default().push(number, figures);
        }
        rollup
    }

    fn fill_histograms(&mut self) {
        let histograms = Durations::of_each(self.cells.len(), &self.waiting);
        for (cell, more) in self.cells.iter_mut().zip(histograms) {
            let earlier = std::mem::replace(&mut cell.figures.durations, more);
            cell.figures.durations.absorb(&earlier);
        }
        self.waiting.clear();
    }

    pub(crate) fn is_wanted(&self, family: Family) -> bool {
        self.wanted.families.has(family)
    }

    /// Counts one event of a series. `start` is in nanoseconds since 1970.
    #[inline(always)]
    pub(crate) fn count(
        &mut self,
        start: u64,
        series: Numbered,
        nanos: u64,
        failed: bool,
        bytes: u64,
    ) {
        if let Some(minute) = self.wanted.place_of(minute_of(start)) {
            let number = self.places.number((minute, series));
            self.count_in(number, series.family(), nanos, failed, bytes);
        }
    }

    /// Counts both sides of a call, each with its own duration.
    pub(crate) fn count_call(
        &mut self,
        start: u64,
        (client, server): (ServiceNumber, ServiceNumber),
        connection: Connection,
        (of_client, of_server): (u64, u64),
        failed: bool,
    ) {
        let minute = self.wanted.place_of(minute_of(start));
        let Some(minute) = minute.filter(|_| self.is_wanted(Family::Calls)) else { return };
        let place = |side| (minute, Numbered::Call { client, server, connection, side });
        // The cell of the server's side is always the next one, which saves a search.
        let number = self.places.number(place(Side::Client));
        if number as usize == self.cells.len() {
            self.places.add(place(Side::Server));
        }
        self.count_in(number, Family::Calls, of_client, failed, 0);
        self.count_in(number + 1, Family::Calls, of_server, failed, 0);
    }

    /// Counts an event in a cell, which may be the next new one.
    #[inline(always)]
    fn count_in(&mut self, number: u32, family: Family, nanos: u64, failed: bool, bytes: u64) {
        if number as usize == self.cells.len() {
            self.cells.push(Cell::default());
        }
        let Cell { figures, trace } = &mut self.cells[number as usize];
        figures.add_to_totals(nanos, failed, bytes);
        if matches!(family, Family::OwnTimes | Family::Gaps) {
            figures.repeated += u64::from(std::mem::replace(trace, self.trace) == self.trace);
        }
        if self.wanted.histograms.has(family) {
            self.waiting.push((number, bucket_of(nanos)));
            if self.waiting.len() >= WAITING_MAX {
                self.fill_histograms();
            }
        }
    }

    pub(crate) fn class(&mut self, service: ServiceNumber, operation: TextNumber) -> ClassNumber {
        let name = self.names_of(service).0;
        ClassNumber(self.classes.number((name, operation)))
    }

    /// The class of requests whose root is missing.
    pub(crate) fn no_class(&mut self) -> ClassNumber {
        let nothing = self.text("");
        ClassNumber(self.classes.number((nothing, nothing)))
    }

    pub(crate) fn text_of(&self, number: TextNumber) -> &Arc<str> {
        &self.texts[number.0]
    }

    /// The name and the namespace of a service.
    pub(crate) fn names_of(&self, service: ServiceNumber) -> (TextNumber, TextNumber) {
        self.services[service.0]
    }

    fn key(&self, series: Numbered) -> Key {
        let key = |shape, pairs: &[(TextNumber, TextNumber)], last: Option<TextNumber>| {
            let pairs = pairs.iter().flat_map(|(first, second)| [*first, *second]);
            Key::new(shape, pairs.chain(last).map(|name| name.0))
        };
        let (of, class) = (|service| self.names_of(service), |of: ClassNumber| self.classes[of.0]);
        match series {
            Numbered::Operation { service, name, kind, status } => {
                key(Shape::Operation { kind, status }, &[of(service)], Some(name))
            }
            Numbered::Call { client, server, connection, side } => {
                key(Shape::Call { connection, side }, &[of(client), of(server)], None)
            }
            Numbered::Request(request) => key(Shape::Request, &[class(request)], None),
            Numbered::Own { class: request, service, operation } => {
                key(Shape::Own, &[class(request), of(service)], Some(operation))
            }
            Numbered::Gap { class: request, client, server, operation } => {
                key(Shape::Gap, &[class(request), of(client), of(server)], Some(operation))
            }
        }
    }
}
